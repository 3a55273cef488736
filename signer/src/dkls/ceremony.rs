//! The four-round DKLs23 ceremony that generates a threshold ECDSA key (DKG) or *changes* its
//! shares (a refresh or reshare). The signer drives it through the [`Round`] trait, and the server
//! relays the messages.
//!
//! Each participant picks a random polynomial, and sends every other participant one evaluation of
//! it, a *fragment*. A participant's share is the sum of its fragments. In a change, every
//! polynomial has a zero constant term and the sum is added to the old share, so the key stays the
//! same. A participant opens its commitments only after all others have committed, so none can
//! adapt its values to theirs.
//!
//! In a change, one participant may start without a complete share, because it is joining or was
//! restored from a backup. The others send it what it lacks in round 1 (the *repair*, see
//! `change.rs`), after which it takes part like any other.
//!
//! In this file, `chain` always means the BIP 32 chain code, to which every participant of a new
//! key contributes.
//!
//! Each pair of participants also sets up for signing: a shared *seed*, from which they derive
//! shares of zero, and the oblivious-transfer state for the *multiplications* of two secrets that
//! reveal neither.
//!
//! | round | broadcast | private messages |
//! |---|---|---|
//! | 1 | a contribution to the session ID | a fragment, and data for a joining participant |
//! | 2 | commitments to a proof and to a chain code contribution | a commitment to a seed |
//! | 3 | the proof and the chain code contribution | the seed, and the multiplication setup |
//! | 4 | nothing: each participant computes its new share | |

use std::{collections::BTreeMap, sync::Arc};

use dkls23_secp256k1::protocols::{
    Abort, PartiesMessage, PartyIndex,
    dkg::{
        self, KeepInitMulPhase3to4, KeepInitZeroSharePhase2to3, KeepInitZeroSharePhase3to4,
        ProofCommitment, SessionData, TransmitInitMulPhase3to4, TransmitInitZeroSharePhase3to4,
        UniqueKeepDerivationPhase2to3,
    },
};
use k256_of_dkls23::{Scalar, Secp256k1};
use rand::{RngCore, rngs::OsRng};
use sha2::{Digest, Sha256};
use strongroom_secrets::Secret;
use zeroize::{Zeroize, Zeroizing};

use super::{
    DklsShare,
    abort::{explain, proven_culprit},
    change::StartingShare,
    openings::{commitments, openings},
    public::{index, parameters},
    wire::{
        ChainCodeOpening, Commitments, Contribution, JoinerData, Openings, Round1Message,
        Round3Message, SeedCommitment, decode, encode, encode_secret,
    },
};
use crate::threshold::{
    ByParticipant, CeremonyInput, CeremonyPlan, ExpectedSenders, Round, RoundError, RoundInput,
    RoundOutcome, RoundOutput,
};

const DOMAIN: &[u8] = b"strongroom/dkls23-ceremony/v1\0";

/// One participant's state in a running ceremony.
pub(super) struct DklsCeremony {
    plan: CeremonyPlan,
    starting_share: StartingShare,
    /// This participant's last broadcast, which the server must echo back unchanged.
    sent: Vec<u8>,
    stage: Stage,
}

/// The state that a participant keeps while it waits for a round's messages.
enum Stage {
    /// Waiting for round 1. Holds this participant's fragment of its own polynomial.
    Offered(Zeroizing<Scalar>),
    /// Waiting for the commitments of round 2.
    Committed(Box<Committed>),
    /// Waiting for the openings of round 3.
    Opened(Box<Opened>),
}

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    Stage: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

struct Committed {
    session: Vec<u8>,
    /// The sum of this participant's fragments: its share, or the offset to its old share.
    fragment_sum: Scalar,
    /// The proof of knowledge of that sum, and the commitment to the proof.
    proof: ProofCommitment<Secp256k1>,
    /// This participant's contribution to each pairwise seed.
    seeds: BTreeMap<PartyIndex, KeepInitZeroSharePhase2to3>,
    /// This participant's contribution to the chain code. `None` in a change of shares.
    chain: Option<UniqueKeepDerivationPhase2to3>,
}

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    Committed: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

struct Opened {
    session: Vec<u8>,
    /// The sum of this participant's fragments: its share, or the offset to its old share.
    fragment_sum: Scalar,
    /// The broadcasts of round 2, which those of round 3 must open.
    commitments: ByParticipant<Commitments>,
    /// The private messages of round 2, which those of round 3 must open.
    seed_commitments: Vec<SeedCommitment>,
    /// This participant's contribution to each pairwise seed.
    seeds: BTreeMap<PartyIndex, KeepInitZeroSharePhase3to4>,
    /// This participant's secrets for each pairwise multiplication setup.
    multiplications: BTreeMap<PartyIndex, KeepInitMulPhase3to4<Secp256k1>>,
}

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    Opened: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

impl Drop for Committed {
    fn drop(&mut self) {
        self.fragment_sum.zeroize();
        for kept in self.seeds.values_mut() {
            kept.seed.zeroize();
            kept.salt.zeroize();
        }
    }
}

impl Drop for Opened {
    fn drop(&mut self) {
        self.fragment_sum.zeroize();
        for kept in self.seeds.values_mut() {
            kept.seed.zeroize();
        }
        for kept in self.multiplications.values_mut() {
            kept.ot_sender.s.zeroize();
            kept.ot_receiver.seed.zeroize();
            kept.nonce.zeroize();
            kept.vec_r.zeroize();
            kept.correlation.zeroize();
        }
    }
}

impl DklsCeremony {
    /// Starts a ceremony, and returns its state with the messages of round 1.
    pub(super) fn start(
        input: &CeremonyInput<'_>,
        plan: &CeremonyPlan,
    ) -> Result<(Box<dyn Round>, RoundOutput), RoundError> {
        let starting_share = StartingShare::from_input(input, plan)?;
        let fragments = Zeroizing::new(match &starting_share {
            StartingShare::New => dkg::phase1::<Secp256k1>(&session_data(plan, Vec::new())?),
            StartingShare::Participant { party, .. }
            | StartingShare::Restored { party, .. }
            | StartingShare::Joining { party, .. } => party.refresh_complete_phase1(),
        });

        let fragment_of = |participant: u16| {
            let from_zero = usize::from(participant).saturating_sub(1);
            let missing = || RoundError::Corrupt("the polynomial has no such point".to_owned());
            fragments.get(from_zero).copied().ok_or_else(missing)
        };
        let mut private_messages = ByParticipant::new();
        for receiver in plan.others() {
            let joiner_data = starting_share.data_for(plan, receiver)?;
            let message = Round1Message { fragment: fragment_of(receiver)?, joiner_data };
            private_messages.insert(receiver, encode_secret(&message)?);
        }
        let mut contribution: Contribution = [0; 32];
        OsRng.fill_bytes(&mut contribution);
        let broadcast = contribution.to_vec();
        let stage = Stage::Offered(Zeroizing::new(fragment_of(plan.own_id)?));
        let round = Self { plan: plan.clone(), starting_share, sent: broadcast.clone(), stage };
        Ok((Box::new(round), RoundOutput { broadcast, private_messages }))
    }

    fn me(&self) -> u16 {
        self.plan.own_id
    }

    fn explain(&self, abort: &Abort) -> RoundError {
        explain(self.me(), abort)
    }

    fn next_round(
        mut self,
        broadcast: Vec<u8>,
        stage: Stage,
        private_messages: ByParticipant<Secret>,
    ) -> RoundOutcome {
        self.sent.clone_from(&broadcast);
        self.stage = stage;
        RoundOutcome::Continue(Box::new(self), RoundOutput { broadcast, private_messages })
    }

    /// Derives the session ID. Every participant contributes randomness, so none can choose it.
    fn session(&self, received: &RoundInput<'_>) -> Result<Vec<u8>, RoundError> {
        let mut hash = Sha256::new_with_prefix(DOMAIN);
        hash.update(self.plan.id);
        hash.update(self.plan.threshold.to_be_bytes());
        hash.update(self.plan.count().to_be_bytes());
        for (sender, bytes) in received.broadcasts {
            let contribution: Contribution =
                bytes.as_slice().try_into().map_err(|_| RoundError::Malformed(*sender))?;
            hash.update(contribution);
        }
        Ok(hash.finalize().to_vec())
    }

    /// Consumes the messages of round 1, and produces the commitments of round 2.
    fn commit(
        mut self,
        own_fragment: &Scalar,
        received: &RoundInput<'_>,
    ) -> Result<RoundOutcome, RoundError> {
        let session = self.session(received)?;
        let mut fragments = Zeroizing::new(vec![*own_fragment]);
        let mut joiner_data = ByParticipant::new();
        for (sender, message) in received.private_messages {
            let mut decoded: Round1Message = decode(message.expose(), *sender)?;
            fragments.push(decoded.fragment);
            let data = std::mem::replace(&mut decoded.joiner_data, JoinerData::Nothing);
            joiner_data.insert(*sender, data);
        }
        // The participant that sends last could cancel out the others' fragments, leaving a share
        // unchanged.
        if fragments.iter().copied().sum::<Scalar>() == Scalar::ZERO {
            return Err(RoundError::Failed("the fragments cancel each other out".to_owned()));
        }
        // A joining or restored participant completes its share now and becomes a `Participant`, so
        // later rounds reject those two variants. `New` is only a placeholder within this
        // statement.
        self.starting_share = std::mem::replace(&mut self.starting_share, StartingShare::New)
            .completed(self.me(), joiner_data)?;
        // Only a new key needs a chain code. A change of shares keeps the old one.
        let (fragment_sum, proof, seeds, seed_commitments, chain) = match &self.starting_share {
            StartingShare::New => {
                let data = session_data(&self.plan, session.clone())?;
                let (fragment_sum, proof, seeds, seed_commitments, keep, broadcasts) =
                    dkg::phase2::<Secp256k1>(&data, &fragments);
                (
                    fragment_sum,
                    proof,
                    seeds,
                    seed_commitments,
                    Some((keep, broadcasts.cc_commitment)),
                )
            }
            StartingShare::Participant { party, .. }
            | StartingShare::Restored { party, .. }
            | StartingShare::Joining { party, .. } => {
                let (fragment_sum, proof, seeds, seed_commitments) =
                    party.refresh_complete_phase2(&session, &fragments);
                (fragment_sum, proof, seeds, seed_commitments, None)
            }
        };
        let commitments = Commitments {
            proof: proof.commitment,
            chain: chain.as_ref().map(|(_, commitment)| *commitment),
        };
        let mut private_messages = ByParticipant::new();
        for commitment in seed_commitments {
            private_messages.insert(receiver(&commitment.parties), encode_secret(&commitment)?);
        }
        let chain = chain.map(|(keep, _)| keep);
        let stage = Committed { session, fragment_sum, proof, seeds, chain };
        let stage = Stage::Committed(Box::new(stage));
        Ok(self.next_round(encode(&commitments)?, stage, private_messages))
    }

    /// Consumes the commitments of round 2 and, now that all participants have committed, produces
    /// the openings of round 3.
    fn open(
        self,
        mut kept: Committed,
        received: &RoundInput<'_>,
    ) -> Result<RoundOutcome, RoundError> {
        let commitments = commitments(received, kept.chain.is_some())?;
        // Kept until round 3, in which each sender must open what it committed to here.
        let mut seed_commitments = Vec::with_capacity(received.private_messages.len());
        for (sender, message) in received.private_messages {
            let commitment: SeedCommitment = decode(message.expose(), *sender)?;
            self.check_parties(*sender, &commitment.parties)?;
            seed_commitments.push(commitment);
        }
        // `seeds` and `multiplications` stay local, `seed_openings` and `setups` go out as private
        // messages, and `chain` is broadcast.
        let (seeds, seed_openings, multiplications, setups, chain) =
            match (&self.starting_share, &kept.chain) {
                (StartingShare::New, Some(chain)) => {
                    let data = session_data(&self.plan, kept.session.clone())?;
                    let (seeds, seed_openings, multiplications, setups, broadcasts) =
                        dkg::phase3::<Secp256k1>(&data, &kept.seeds, chain);
                    let opening = ChainCodeOpening {
                        code: broadcasts.aux_chain_code,
                        salt: broadcasts.cc_salt,
                    };
                    (seeds, seed_openings, multiplications, setups, Some(opening))
                }
                (StartingShare::Participant { party, .. }, None) => {
                    let (seeds, seed_openings, multiplications, setups) =
                        party.refresh_complete_phase3(&kept.session, &kept.seeds);
                    (seeds, seed_openings, multiplications, setups, None)
                }
                (
                    StartingShare::New
                    | StartingShare::Participant { .. }
                    | StartingShare::Restored { .. }
                    | StartingShare::Joining { .. },
                    _,
                ) => {
                    let reason = "the ceremony's state mixes a DKG with a share change".to_owned();
                    return Err(RoundError::Corrupt(reason));
                }
            };
        let private_messages = round3_messages(seed_openings, setups)?;
        let broadcasts = encode(&Openings { proof: kept.proof.proof.clone(), chain })?;
        let opened = Opened {
            session: std::mem::take(&mut kept.session),
            fragment_sum: kept.fragment_sum,
            commitments,
            seed_commitments,
            seeds,
            multiplications,
        };
        Ok(self.next_round(broadcasts, Stage::Opened(Box::new(opened)), private_messages))
    }

    /// Consumes the openings of round 3, and computes the new share.
    fn finish_ceremony(
        self,
        kept: &Opened,
        received: &RoundInput<'_>,
    ) -> Result<RoundOutcome, RoundError> {
        let opened = openings(&kept.commitments, received)?;
        let mut messages = Vec::with_capacity(received.private_messages.len());
        for (sender, message) in received.private_messages {
            let decoded: Round3Message = decode(message.expose(), *sender)?;
            self.check_parties(*sender, &decoded.seed.parties)?;
            self.check_parties(*sender, &decoded.multiplication.parties)?;
            messages.push(decoded);
        }
        // Copy only once all messages are valid, because an early return would leave the copies
        // unzeroized.
        let mut received_seeds: Vec<_> =
            messages.iter().map(|message| message.seed.clone()).collect();
        let mut setups: Vec<_> =
            messages.iter().map(|message| message.multiplication.clone()).collect();
        let new_share = match &self.starting_share {
            StartingShare::New => {
                session_data(&self.plan, kept.session.clone()).and_then(|data| {
                    dkg::phase4::<Secp256k1>(
                        &data,
                        &kept.fragment_sum,
                        &opened.proofs,
                        &kept.seeds,
                        &kept.seed_commitments,
                        &received_seeds,
                        &kept.multiplications,
                        &setups,
                        &opened.chain_commitments,
                        &opened.chain,
                        // The library stores an address with the share, which we never read.
                        |_| String::new(),
                    )
                    .map_err(|abort| self.explain(&abort))
                })
            }
            StartingShare::Participant { party, public } => {
                let party = party.refresh_complete_phase4(
                    &kept.session,
                    &kept.fragment_sum,
                    &opened.proofs,
                    &kept.seeds,
                    &kept.seed_commitments,
                    &received_seeds,
                    &kept.multiplications,
                    &setups,
                );
                party.map_err(|abort| self.explain(&abort)).and_then(|party| {
                    let package = public.package().refresh(&kept.session, &opened.proofs);
                    package.map(|package| (party, package)).map_err(|reason| {
                        match proven_culprit(&reason) {
                            Some(culprit) => {
                                RoundError::Culprit { culprit, reason: reason.to_string() }
                            }
                            None => RoundError::Failed(reason.to_string()),
                        }
                    })
                })
            }
            StartingShare::Restored { .. } | StartingShare::Joining { .. } => {
                Err(RoundError::Corrupt("a joining participant has no share".to_owned()))
            }
        };
        // Zeroize before propagating any error, because the seeds are secret.
        for seed in &mut received_seeds {
            seed.seed.zeroize();
            seed.salt.zeroize();
        }
        for set_up in &mut setups {
            set_up.seed.zeroize();
        }
        let (party, package) = new_share?;
        Ok(RoundOutcome::NewShare(Arc::new(DklsShare::new(party, package)?)))
    }

    /// Checks that the sender and receiver named inside a message match how it was delivered.
    fn check_parties(&self, sender: u16, parties: &PartiesMessage) -> Result<(), RoundError> {
        if parties.sender == index(sender)? && parties.receiver == index(self.me())? {
            Ok(())
        } else {
            Err(RoundError::Malformed(sender))
        }
    }
}

impl Round for DklsCeremony {
    fn expected_senders(&self) -> ExpectedSenders {
        let broadcasts = self.plan.participants.clone();
        ExpectedSenders { broadcasts, private_messages: self.plan.others() }
    }

    fn finish(mut self: Box<Self>, received: &RoundInput<'_>) -> Result<RoundOutcome, RoundError> {
        self.expected_senders().check(received)?;
        if received.broadcasts.get(&self.me()) != Some(&self.sent) {
            return Err(RoundError::OwnMessageAltered);
        }
        // Every round either sets the next stage or ends the ceremony, so this placeholder is never
        // used.
        let stage = std::mem::replace(&mut self.stage, Stage::Offered(Zeroizing::default()));
        match stage {
            Stage::Offered(own_fragment) => self.commit(&own_fragment, received),
            Stage::Committed(kept) => self.open(*kept, received),
            Stage::Opened(kept) => self.finish_ceremony(&kept, received),
        }
    }
}

/// Pairs each receiver's seed opening with its multiplication setup, and encodes them as its round
/// 3 message.
fn round3_messages(
    seeds: Vec<TransmitInitZeroSharePhase3to4>,
    setups: Vec<TransmitInitMulPhase3to4<Secp256k1>>,
) -> Result<ByParticipant<Secret>, RoundError> {
    let mut seeds: BTreeMap<u16, _> =
        seeds.into_iter().map(|seed| (receiver(&seed.parties), seed)).collect();
    let mut messages = ByParticipant::new();
    for multiplication in setups {
        let to = receiver(&multiplication.parties);
        let missing = || RoundError::Corrupt("a seed is missing for a participant".to_owned());
        let seed = seeds.remove(&to).ok_or_else(missing)?;
        messages.insert(to, encode_secret(&Round3Message { seed, multiplication })?);
    }
    Ok(messages)
}

fn receiver(parties: &PartiesMessage) -> u16 {
    parties.receiver.as_u8().into()
}

fn session_data(plan: &CeremonyPlan, session_id: Vec<u8>) -> Result<SessionData, RoundError> {
    Ok(SessionData {
        parameters: parameters(plan.threshold, plan.count())?,
        party_index: index(plan.own_id)?,
        session_id,
    })
}
