//! Test harness that runs a threshold (MPC) protocol with all participants in one process.
//!
//! Between rounds, a `tamper` callback may modify the messages in flight. A test can thus play a
//! malicious participant, or a relaying server that alters broadcasts. Participants are numbered
//! from 1. A *ceremony* is a run that produces shares: a DKG, a refresh or a reshare.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
};

use strongroom_chains::threshold::{CombineError, PublicKey, combine};
use strongroom_secrets::Secret;
use uuid::Uuid;

use crate::shares::ShareName;
use crate::threshold::{
    ByParticipant, CeremonyInput, CeremonyPlan, KeyShare, Round, RoundError, RoundInput,
    RoundOutcome, RoundOutput, SigningPayload, SigningSession, ThresholdProtocol,
};

pub(crate) type Protocol = &'static dyn ThresholdProtocol;
/// Each participant's key share.
pub(crate) type Shares = BTreeMap<u16, Arc<dyn KeyShare>>;
/// The outcome for each participant that finished or failed.
pub(crate) type Results<T> = BTreeMap<u16, Result<T, RoundError>>;
/// Each participant's first round, and the messages that it sends in it.
pub(crate) type Started = BTreeMap<u16, (Box<dyn Round>, RoundOutput)>;

/// The messages that all participants send in one round.
#[derive(Default)]
pub(crate) struct Wire {
    pub(crate) broadcasts: ByParticipant<Vec<u8>>,
    /// By receiver, then by sender.
    pub(crate) private_messages: BTreeMap<u16, ByParticipant<Secret>>,
}

impl Wire {
    fn add(&mut self, sender: u16, output: RoundOutput) {
        self.broadcasts.insert(sender, output.broadcast);
        for (receiver, message) in output.private_messages {
            self.private_messages.entry(receiver).or_default().insert(sender, message);
        }
    }

    /// Returns a deep copy, including the secret messages.
    pub(crate) fn copy(&self) -> Self {
        let copy = |message: &Secret| Secret::new(message.expose().to_vec());
        let messages = self.private_messages.iter().map(|(receiver, messages)| {
            let messages = messages.iter().map(|(sender, message)| (*sender, copy(message)));
            (*receiver, messages.collect())
        });
        Self { broadcasts: self.broadcasts.clone(), private_messages: messages.collect() }
    }

    /// Modifies a private message. Those are authenticated in production, so this models a
    /// malicious sender.
    pub(crate) fn forge(&mut self, sender: u16, receiver: u16, change: impl FnOnce(&mut Vec<u8>)) {
        let messages = self.private_messages.get_mut(&receiver).unwrap();
        let mut bytes = messages[&sender].expose().to_vec();
        change(&mut bytes);
        messages.insert(sender, Secret::new(bytes));
    }
}

/// What a participant holds after a successful run.
pub(crate) enum Ended {
    Share(Arc<dyn KeyShare>),
    PartialSignatures(Vec<u8>),
}

/// Runs rounds until at least one participant finishes or fails. Returns those participants'
/// outcomes, and the broadcasts of each round.
///
/// `tamper` is called with the round number (from 1) before that round's messages are delivered.
pub(crate) fn run(
    started: Started,
    mut tamper: impl FnMut(usize, &mut Wire),
) -> (Results<Ended>, Vec<ByParticipant<Vec<u8>>>) {
    let mut rounds = BTreeMap::new();
    let mut wire = Wire::default();
    for (id, (round, output)) in started {
        rounds.insert(id, round);
        wire.add(id, output);
    }
    let mut ended = BTreeMap::new();
    let mut history = Vec::new();
    while ended.is_empty() {
        tamper(history.len() + 1, &mut wire);
        let sent = std::mem::take(&mut wire);
        for (id, round) in std::mem::take(&mut rounds) {
            let no_broadcasts = ByParticipant::new();
            let no_messages = ByParticipant::new();
            let has_no_broadcasts = round.expected_senders().broadcasts.is_empty();
            let received = RoundInput {
                broadcasts: if has_no_broadcasts { &no_broadcasts } else { &sent.broadcasts },
                private_messages: sent.private_messages.get(&id).unwrap_or(&no_messages),
            };
            match round.finish(&received) {
                Ok(RoundOutcome::Continue(round, output)) => {
                    rounds.insert(id, round);
                    wire.add(id, output);
                }
                Ok(RoundOutcome::NewShare(share)) => {
                    ended.insert(id, Ok(Ended::Share(share)));
                }
                Ok(RoundOutcome::PartialSignatures(bytes)) => {
                    ended.insert(id, Ok(Ended::PartialSignatures(bytes)));
                }
                Err(error) => drop(ended.insert(id, Err(error))),
            }
        }
        history.push(sent.broadcasts);
    }
    (ended, history)
}

/// Like [`run`], for a ceremony.
fn new_shares(
    started: Started,
    tamper: impl FnMut(usize, &mut Wire),
) -> Results<Arc<dyn KeyShare>> {
    let share = |ended| match ended {
        Ended::Share(share) => share,
        Ended::PartialSignatures(_) => panic!("a ceremony ended with signatures"),
    };
    let (ended, _) = run(started, tamper);
    ended.into_iter().map(|(id, result)| (id, result.map(share))).collect()
}

/// The `tamper` callback that leaves all messages unchanged.
pub(crate) fn honest(_: usize, _: &mut Wire) {}

/// Unwraps each participant's result.
pub(crate) fn successes<T>(results: Results<T>) -> BTreeMap<u16, T> {
    results.into_iter().map(|(id, result)| (id, result.unwrap())).collect()
}

/// A ceremony plan for participant `own_id`, with no joining participant.
pub(crate) fn plan(own_id: u16, participants: &[u16], threshold: u16) -> CeremonyPlan {
    let participants = participants.iter().copied().collect();
    let joining = None;
    let helpers = BTreeSet::new();
    CeremonyPlan { id: [1; 32], own_id, participants, threshold, joining, helpers }
}

/// Runs a DKG for a `threshold`-of-`count` key.
pub(crate) fn generate(
    protocol: Protocol,
    threshold: u16,
    count: u16,
    tamper: impl FnMut(usize, &mut Wire),
) -> Results<Arc<dyn KeyShare>> {
    let participants: Vec<u16> = (1..=count).collect();
    let start = |id: &u16| {
        let plan = plan(*id, &participants, threshold);
        (*id, protocol.start_ceremony(CeremonyInput::NewKey, &plan).unwrap())
    };
    new_shares(participants.iter().map(start).collect(), tamper)
}

/// Returns the shares of a 2-of-3 key. It is generated once per protocol and shared by all tests,
/// because an ECDSA DKG takes about a second.
pub(crate) fn two_of_three(protocol: Protocol) -> Shares {
    static MADE: Mutex<BTreeMap<&str, ByParticipant<Secret>>> = Mutex::new(BTreeMap::new());
    let mut made = MADE.lock().unwrap();
    let stored = made.entry(protocol.protocol().name()).or_insert_with(|| {
        let shares = successes(generate(protocol, 2, 3, honest));
        shares.into_iter().map(|(id, share)| (id, share.to_bytes().unwrap())).collect()
    });
    stored.iter().map(|(id, bytes)| (*id, protocol.load_share(bytes).unwrap())).collect()
}

/// Describes a refresh or reshare.
#[derive(Clone)]
pub(crate) struct ShareChangeSpec {
    /// The participants afterwards, including the joining one.
    pub(crate) participants: Vec<u16>,
    /// The participant that has no share yet, or only a secret scalar restored from a backup.
    pub(crate) joining: Option<u16>,
    /// The participants that compute a share for the joining one. Empty if its scalar was restored.
    pub(crate) helpers: Vec<u16>,
}

impl ShareChangeSpec {
    /// Gives new shares to these existing participants, and drops any others.
    pub(crate) fn refresh(participants: impl IntoIterator<Item = u16>) -> Self {
        let participants = participants.into_iter().collect();
        Self { participants, joining: None, helpers: Vec::new() }
    }

    /// Adds a joining participant, with the first `threshold` existing ones as its helpers.
    pub(crate) fn joining(mut self, joining: u16, threshold: u16) -> Self {
        self.helpers = self.participants.iter().copied().take(threshold.into()).collect();
        self.joining = Some(joining);
        self.participants.push(joining);
        self.participants.sort_unstable();
        self
    }

    pub(crate) fn plan(&self, own_id: u16, threshold: u16) -> CeremonyPlan {
        CeremonyPlan {
            joining: self.joining,
            helpers: self.helpers.iter().copied().collect(),
            ..plan(own_id, &self.participants, threshold)
        }
    }
}

/// Runs a refresh or reshare of the `old` shares.
pub(crate) fn change(
    protocol: Protocol,
    threshold: u16,
    old: &Shares,
    change: &ShareChangeSpec,
    tamper: impl FnMut(usize, &mut Wire),
) -> Results<Arc<dyn KeyShare>> {
    let package = old.values().next().unwrap().public_key_package();
    let start = |id: &u16| {
        let plan = change.plan(*id, threshold);
        let own = old.get(id);
        let started = match own {
            Some(share) if change.joining != Some(*id) => {
                let bytes = share.to_bytes().unwrap();
                protocol.start_ceremony(CeremonyInput::Share(&bytes), &plan)
            }
            // Joining without helpers: the old share's scalar stands in for a restored backup.
            Some(share) if change.helpers.is_empty() => {
                let public_key_package = package.as_slice();
                let scalar = share.signing_share();
                let signing_share = &scalar;
                let input = CeremonyInput::Restored { public_key_package, signing_share };
                protocol.start_ceremony(input, &plan)
            }
            _ => {
                let input = CeremonyInput::Joining { public_key_package: &package };
                protocol.start_ceremony(input, &plan)
            }
        };
        (*id, started.unwrap())
    };
    new_shares(change.participants.iter().map(start).collect(), tamper)
}

/// A signing session whose ID is the byte `id`, repeated.
pub(crate) fn session(signers: &[u16], id: u8, payloads: &[SigningPayload]) -> SigningSession {
    let signers = signers.iter().copied().collect();
    SigningSession { id: [id; 32], signers, payloads: payloads.to_vec(), verifies_own_part: true }
}

/// Runs a signing session. Returns the broadcasts of each round followed by the partial signatures,
/// which is the input of [`combined`], or else the errors of the signers that failed.
pub(crate) fn sign(
    shares: &Shares,
    session: &SigningSession,
    tamper: impl FnMut(usize, &mut Wire),
) -> Result<Vec<ByParticipant<Vec<u8>>>, BTreeMap<u16, RoundError>> {
    let start = |id: &u16| (*id, shares[id].start_signing(session).unwrap());
    let (ended, mut history) = run(session.signers.iter().map(start).collect(), tamper);
    let mut partial_signatures = ByParticipant::new();
    let mut errors = BTreeMap::new();
    for (id, result) in ended {
        match result {
            Ok(Ended::PartialSignatures(bytes)) => drop(partial_signatures.insert(id, bytes)),
            Ok(Ended::Share(_)) => panic!("a session ended with a share"),
            Err(error) => drop(errors.insert(id, error)),
        }
    }
    history.push(partial_signatures);
    if errors.is_empty() { Ok(history) } else { Err(errors) }
}

/// Combines a session's messages into signatures, as the server does.
pub(crate) fn combined(
    protocol: Protocol,
    shares: &Shares,
    session: &SigningSession,
    broadcasts: &[ByParticipant<Vec<u8>>],
) -> Result<Vec<[u8; 64]>, CombineError> {
    let share = shares.values().next().unwrap();
    let key = share.public_key();
    let package = share.public_key_package();
    let public = PublicKey { protocol: protocol.protocol(), key: &key, package: &package };
    combine(public, &session.payloads, broadcasts)
}

/// The name under which a participant stores its share of a fixed test key.
pub(crate) fn name(participant: u16, epoch: u32) -> ShareName {
    ShareName { key: Uuid::from_u128(1), signer: Uuid::from_u128(participant.into()), epoch }
}
