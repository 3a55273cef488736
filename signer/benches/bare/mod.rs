//! Baseline for the threshold ECDSA benchmarks: runs the `dkls23` library directly, with all
//! parties on one thread and no message encoding.
//!
//! The code only routes each phase's outputs to the next phase. In variable names, `dealt` is the
//! polynomial fragments, `zero` the zero-sharing setup (random values that sum to zero), `mul` and
//! `setups` the pairwise multiplication setup, and `chain` the BIP 32 chain code. A numeric suffix
//! is the phase that produced the value.

use std::collections::BTreeMap;

use dkls23_secp256k1::{
    Party,
    protocols::{
        Parameters, PartyIndex,
        dkg::{self, SessionData},
        signing::SignData,
    },
};
use k256_of_dkls23::Secp256k1;

type Outcome<T> = Result<T, Box<dyn std::error::Error>>;

fn index(number: u16) -> Outcome<PartyIndex> {
    Ok(PartyIndex::new(number.try_into()?).map_err(|error| error.to_string())?)
}

fn abort_message(abort: &dkls23_secp256k1::protocols::Abort) -> String {
    abort.description()
}

/// Runs the four DKG phases and returns each party's key share.
pub(super) fn make(threshold: u16, participants: u16) -> Outcome<Vec<Party>> {
    let parameters = Parameters::new(threshold.try_into()?, participants.try_into()?)?;
    let data: Vec<SessionData> = (1..=participants)
        .map(|participant| {
            let parameters = parameters.clone();
            let party_index = index(participant)?;
            Ok(SessionData { parameters, party_index, session_id: vec![1; 32] })
        })
        .collect::<Outcome<_>>()?;
    let dealt: Vec<_> = data.iter().map(dkg::phase1::<Secp256k1>).collect();
    let second: Vec<_> = (0..data.len())
        .zip(&data)
        .map(|(place, data)| {
            let fragments: Vec<_> =
                dealt.iter().filter_map(|points| points.get(place).copied()).collect();
            dkg::phase2::<Secp256k1>(data, &fragments)
        })
        .collect();
    let third: Vec<_> = data
        .iter()
        .zip(&second)
        .map(|(data, (_, _, zero, _, chain, _))| dkg::phase3::<Secp256k1>(data, zero, chain))
        .collect();
    let proofs: Vec<_> = second.iter().map(|(_, proof, ..)| proof.clone()).collect();
    let chain_2: BTreeMap<_, _> =
        second.iter().map(|(.., broadcast)| (broadcast.sender_index, broadcast.clone())).collect();
    let chain_3: BTreeMap<_, _> =
        third.iter().map(|(.., broadcast)| (broadcast.sender_index, broadcast.clone())).collect();
    let mut parties = Vec::new();
    for ((data, (point, ..)), (zero, _, mul, _, _)) in data.iter().zip(&second).zip(&third) {
        let me = data.party_index;
        let zero_2: Vec<_> = second
            .iter()
            .flat_map(|(_, _, _, private_messages, ..)| private_messages)
            .filter(|private_message| private_message.parties.receiver == me)
            .cloned()
            .collect();
        let zero_3: Vec<_> = third
            .iter()
            .flat_map(|(_, private_messages, ..)| private_messages)
            .filter(|private_message| private_message.parties.receiver == me)
            .cloned()
            .collect();
        let setups: Vec<_> = third
            .iter()
            .flat_map(|(_, _, _, private_messages, _)| private_messages)
            .filter(|private_message| private_message.parties.receiver == me)
            .cloned()
            .collect();
        let made = dkg::phase4::<Secp256k1>(
            data,
            point,
            &proofs,
            zero,
            &zero_2,
            &zero_3,
            mul,
            &setups,
            &chain_2,
            &chain_3,
            |_| String::new(),
        );
        parties.push(made.map_err(|abort| abort_message(&abort))?.0);
    }
    Ok(parties)
}

/// Signs `digest` with the first `threshold` parties. The session ID is derived from `round`.
pub(super) fn sign(
    parties: &[Party],
    threshold: u16,
    round: u8,
    digest: [u8; 32],
) -> Outcome<Vec<String>> {
    let signers: Vec<_> = parties.iter().take(threshold.into()).collect();
    let mut data = Vec::new();
    for party in &signers {
        let others = signers.iter().map(|other| other.party_index);
        let counterparties = others.filter(|other| *other != party.party_index).collect();
        let sign_id = vec![round; 32];
        data.push(SignData { sign_id, counterparties, message_hash: digest });
    }
    let mut kept = Vec::new();
    let mut private_messages = Vec::new();
    for (party, data) in signers.iter().zip(&data) {
        let (unique, keep, sent) =
            party.sign_phase1(data).map_err(|abort| abort_message(&abort))?;
        kept.push((unique, keep));
        private_messages.extend(sent);
    }
    let mut kept_2 = Vec::new();
    let mut private_messages_2 = Vec::new();
    for ((party, data), (unique, keep)) in signers.iter().zip(&data).zip(kept) {
        let mine: Vec<_> = private_messages
            .iter()
            .filter(|private_message| private_message.parties.receiver == party.party_index)
            .cloned()
            .collect();
        let (unique, keep, sent) =
            party.sign_phase2(data, unique, keep, &mine).map_err(|abort| abort_message(&abort))?;
        kept_2.push((unique, keep));
        private_messages_2.extend(sent);
    }
    let mut x_coords = Vec::new();
    let mut sums = Vec::new();
    for ((party, data), (unique, keep)) in signers.iter().zip(&data).zip(kept_2) {
        let mine: Vec<_> = private_messages_2
            .iter()
            .filter(|private_message| private_message.parties.receiver == party.party_index)
            .cloned()
            .collect();
        let (x_coord, sum) =
            party.sign_phase3(data, unique, keep, &mine).map_err(|abort| abort_message(&abort))?;
        x_coords.push(x_coord);
        sums.push(sum);
    }
    let mut signatures = Vec::new();
    for ((party, data), x_coord) in signers.iter().zip(&data).zip(&x_coords) {
        let (signature, _) =
            party.sign_phase4(data, x_coord, &sums, true).map_err(|abort| abort_message(&abort))?;
        signatures.push(signature);
    }
    Ok(signatures)
}

/// Refreshes all parties' shares.
pub(super) fn refresh(parties: &[Party]) -> Outcome<Vec<Party>> {
    let session = [3; 32];
    let dealt: Vec<_> = parties.iter().map(Party::refresh_complete_phase1).collect();
    let second: Vec<_> = parties
        .iter()
        .enumerate()
        .map(|(place, party)| {
            let fragments: Vec<_> =
                dealt.iter().filter_map(|points| points.get(place).copied()).collect();
            party.refresh_complete_phase2(&session, &fragments)
        })
        .collect();
    let third: Vec<_> = parties
        .iter()
        .zip(&second)
        .map(|(party, (_, _, zero, _))| party.refresh_complete_phase3(&session, zero))
        .collect();
    let proofs: Vec<_> = second.iter().map(|(_, proof, ..)| proof.clone()).collect();
    let mut renewed = Vec::new();
    for ((party, (point, ..)), (zero, _, mul, _)) in parties.iter().zip(&second).zip(&third) {
        let me = party.party_index;
        let zero_2: Vec<_> = second
            .iter()
            .flat_map(|(_, _, _, private_messages)| private_messages)
            .filter(|private_message| private_message.parties.receiver == me)
            .cloned()
            .collect();
        let zero_3: Vec<_> = third
            .iter()
            .flat_map(|(_, private_messages, ..)| private_messages)
            .filter(|private_message| private_message.parties.receiver == me)
            .cloned()
            .collect();
        let setups: Vec<_> = third
            .iter()
            .flat_map(|(.., private_messages)| private_messages)
            .filter(|private_message| private_message.parties.receiver == me)
            .cloned()
            .collect();
        let made = party.refresh_complete_phase4(
            &session, point, &proofs, zero, &zero_2, &zero_3, mul, &setups,
        );
        renewed.push(made.map_err(|abort| abort_message(&abort))?);
    }
    Ok(renewed)
}
