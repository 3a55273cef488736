//! The three-round DKLs23 signing protocol, started through `KeyShare::start_signing`.
//!
//! An ECDSA signature involves products of secrets that are shared among the signers. In rounds 1
//! and 2, each pair of signers runs a two-party multiplication over private messages, which reveals
//! neither input. In round 3, each signer returns a partial signature for the server to combine.
//!
//! A session can sign several hashes (its *inputs*). Its secrets exist only in memory, and each is
//! used once.

use std::collections::{BTreeMap, BTreeSet};

use dkls23_secp256k1::{
    Party,
    protocols::{
        PartiesMessage, PartyIndex,
        signing::{
            KeepPhase1to2, KeepPhase2to3, SignData, TransmitPhase1to2, TransmitPhase2to3,
            UniqueKeep1to2, UniqueKeep2to3,
        },
    },
};
use k256_of_dkls23::{Secp256k1, elliptic_curve::PrimeField};
use serde::{Serialize, de::DeserializeOwned};
use sha2::{Digest, Sha256};

use super::{
    DklsShare,
    abort::explain,
    public::index,
    wire::{decode, encode_secret},
};
use crate::threshold::{
    ByParticipant, ExpectedSenders, Round, RoundError, RoundInput, RoundOutcome, RoundOutput,
    SigningPayload, SigningSession,
};

/// Domain separator for the per-input signing ID.
const DOMAIN: &[u8] = b"strongroom/dkls23-sign/v1\0";

/// A signing session that is waiting for the other signers' messages.
pub(super) struct Signing {
    /// This signer's participant number.
    me: u16,
    signers: BTreeSet<u16>,
    inputs: Vec<Input>,
    stage: Stage,
}

/// A hash to sign, and the party for the (child) key that signs it.
struct Input {
    party: Party,
    data: SignData,
}

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    Input: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

/// The per-input state carried from round 1 to round 2.
type Round1State = (UniqueKeep1to2<Secp256k1>, BTreeMap<PartyIndex, KeepPhase1to2<Secp256k1>>);
/// The per-input state carried from round 2 to round 3.
type Round2State = (UniqueKeep2to3<Secp256k1>, BTreeMap<PartyIndex, KeepPhase2to3<Secp256k1>>);

/// The round whose messages are awaited, with one state per input.
enum Stage {
    Round1(Vec<Round1State>),
    Round2(Vec<Round2State>),
}

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    Stage: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

/// Outgoing messages by receiver: one per input, in input order.
type Messages<T> = ByParticipant<Vec<T>>;

impl Signing {
    /// Validates the session and returns round 1 with its private messages.
    pub(super) fn begin(
        share: &DklsShare,
        session: &SigningSession,
    ) -> Result<(Box<dyn Round>, RoundOutput), RoundError> {
        let SigningSession { id, signers, payloads, .. } = session;
        let me = share.party_number();
        let public = share.public();
        session.check(me, public.threshold(), &(1..=public.participants()).collect())?;
        let counterparties: Result<Vec<_>, _> =
            signers.iter().filter(|signer| **signer != me).map(|signer| index(*signer)).collect();
        let counterparties = counterparties?;
        let mut inputs = Vec::with_capacity(payloads.len());
        for (number, SigningPayload { message, path }) in payloads.iter().enumerate() {
            let party = share.party_at(*path)?;
            let message_hash: [u8; 32] = message.as_slice().try_into().map_err(|_length| {
                RoundError::Invalid("an ECDSA payload must be a 32-byte hash")
            })?;
            // Each input gets its own ID, so that messages for one input are invalid for another.
            let number = u64::try_from(number).unwrap_or(u64::MAX).to_be_bytes();
            let sign_id = Sha256::new_with_prefix(DOMAIN)
                .chain_update(id)
                .chain_update(number)
                .finalize()
                .to_vec();
            let counterparties = counterparties.clone();
            let data = SignData { sign_id, counterparties, message_hash };
            inputs.push(Input { party, data });
        }
        let mut states = Vec::with_capacity(inputs.len());
        let mut messages = Messages::new();
        for Input { party, data } in &inputs {
            let (unique, kept, transmit) =
                party.sign_phase1(data).map_err(|abort| explain(me, &abort))?;
            states.push((unique, kept));
            add(transmit, |message| &message.parties, &mut messages);
        }
        let output = RoundOutput { broadcast: Vec::new(), private_messages: encode(&messages)? };
        let round = Self { me, signers: signers.clone(), inputs, stage: Stage::Round1(states) };
        Ok((Box::new(round), output))
    }

    fn others(&self) -> BTreeSet<u16> {
        self.signers.iter().copied().filter(|signer| *signer != self.me).collect()
    }

    /// Decodes the other signers' private messages and groups them by input.
    fn decode_messages<T: Serialize + DeserializeOwned>(
        &self,
        received: &RoundInput<'_>,
        parties: impl Fn(&T) -> &PartiesMessage,
    ) -> Result<Vec<Vec<T>>, RoundError> {
        let mut by_input: Vec<Vec<T>> = self.inputs.iter().map(|_| Vec::new()).collect();
        for (sender, message) in received.private_messages {
            let messages: Vec<T> = decode(message.expose(), *sender)?;
            let from = index(*sender)?;
            let to = index(self.me)?;
            let addressed = |message: &T| {
                let parties = parties(message);
                parties.sender == from && parties.receiver == to
            };
            // An honest sender may have taken different inputs or participant numbers from a log
            // that was since rolled back. No secret has been used yet, so it is safe not to blame
            // the sender.
            if messages.len() != by_input.len() || !messages.iter().all(addressed) {
                let reason = format!(
                    "participant {sender} is signing different inputs or with different signers"
                );
                return Err(RoundError::Failed(reason));
            }
            for (input, message) in by_input.iter_mut().zip(messages) {
                input.push(message);
            }
        }
        Ok(by_input)
    }

    /// Consumes the round 1 messages and produces those of round 2.
    fn finish_round1(
        self,
        states: Vec<Round1State>,
        received: &RoundInput<'_>,
    ) -> Result<RoundOutcome, RoundError> {
        let received =
            self.decode_messages(received, |message: &TransmitPhase1to2| &message.parties)?;
        let mut next_states = Vec::with_capacity(states.len());
        let mut messages = Messages::new();
        for ((input, (unique, kept)), received) in self.inputs.iter().zip(states).zip(&received) {
            let Input { party, data } = input;
            let (unique, kept, transmit) = party
                .sign_phase2(data, unique, kept, received)
                .map_err(|abort| explain(self.me, &abort))?;
            next_states.push((unique, kept));
            add(transmit, |message| &message.parties, &mut messages);
        }
        let output = RoundOutput { broadcast: Vec::new(), private_messages: encode(&messages)? };
        let next = Self { stage: Stage::Round2(next_states), ..self };
        Ok(RoundOutcome::Continue(Box::new(next), output))
    }

    /// Consumes the round 2 messages and returns one partial signature per input: the nonce point's
    /// x-coordinate followed by the terms `u` and `w`. A signer can't verify it on its own.
    fn finish_round2(
        self,
        states: Vec<Round2State>,
        received: &RoundInput<'_>,
    ) -> Result<RoundOutcome, RoundError> {
        let received = self
            .decode_messages(received, |message: &TransmitPhase2to3<Secp256k1>| &message.parties)?;
        let mut partial_signatures = Vec::new();
        for ((input, (unique, kept)), received) in self.inputs.iter().zip(states).zip(&received) {
            let Input { party, data } = input;
            let (nonce_x_hex, sums) = party
                .sign_phase3(data, unique, kept, received)
                .map_err(|abort| explain(self.me, &abort))?;
            let mut nonce_x = [0; 32];
            hex::decode_to_slice(nonce_x_hex, &mut nonce_x)
                .map_err(|error| RoundError::Corrupt(error.to_string()))?;
            partial_signatures.extend_from_slice(&nonce_x);
            partial_signatures.extend_from_slice(&sums.u.to_repr());
            partial_signatures.extend_from_slice(&sums.w.to_repr());
        }
        Ok(RoundOutcome::PartialSignatures(partial_signatures))
    }
}

impl Round for Signing {
    fn expected_senders(&self) -> ExpectedSenders {
        ExpectedSenders { broadcasts: BTreeSet::new(), private_messages: self.others() }
    }

    fn finish(mut self: Box<Self>, received: &RoundInput<'_>) -> Result<RoundOutcome, RoundError> {
        self.expected_senders().check(received)?;
        match std::mem::replace(&mut self.stage, Stage::Round2(Vec::new())) {
            Stage::Round1(states) => self.finish_round1(states, received),
            Stage::Round2(states) => self.finish_round2(states, received),
        }
    }
}

/// Appends each of an input's messages to its receiver's list.
fn add<T>(
    messages: Vec<T>,
    parties: impl Fn(&T) -> &PartiesMessage,
    by_receiver: &mut Messages<T>,
) {
    for message in messages {
        let receiver = parties(&message).receiver.as_u8().into();
        by_receiver.entry(receiver).or_default().push(message);
    }
}

fn encode<T: Serialize>(
    messages: &Messages<T>,
) -> Result<ByParticipant<strongroom_secrets::Secret>, RoundError> {
    messages.iter().map(|(receiver, messages)| Ok((*receiver, encode_secret(messages)?))).collect()
}
