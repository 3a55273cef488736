//! Runs threshold protocols in tests, with all participants in one process. Between two rounds, a
//! test can change the messages on the wire. So it can act as a cheating participant, or as a
//! server that alters broadcasts.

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
pub(crate) type Shares = BTreeMap<u16, Arc<dyn KeyShare>>;
pub(crate) type Results<T> = BTreeMap<u16, Result<T, RoundError>>;
pub(crate) type Started = BTreeMap<u16, (Box<dyn Round>, RoundOutput)>;

/// What all participants send in a round.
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

    pub(crate) fn copy(&self) -> Self {
        let copy = |message: &Secret| Secret::new(message.expose().to_vec());
        let messages = self.private_messages.iter().map(|(receiver, messages)| {
            let messages = messages.iter().map(|(sender, message)| (*sender, copy(message)));
            (*receiver, messages.collect())
        });
        Self { broadcasts: self.broadcasts.clone(), private_messages: messages.collect() }
    }

    /// Changes a private message, as only its sender could.
    pub(crate) fn forge(&mut self, sender: u16, receiver: u16, change: impl FnOnce(&mut Vec<u8>)) {
        let messages = self.private_messages.get_mut(&receiver).unwrap();
        let mut bytes = messages[&sender].expose().to_vec();
        change(&mut bytes);
        messages.insert(sender, Secret::new(bytes));
    }
}

pub(crate) enum Ended {
    Share(Arc<dyn KeyShare>),
    PartialSignatures(Vec<u8>),
}

/// Runs all participants until the protocol is over for one of them. Before a round's messages are
/// received, `tamper` gets its number, from 1, and may change them. Returns the broadcasts of each round
/// too.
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

/// Changes no message, for tests in which everybody is honest.
pub(crate) fn honest(_: usize, _: &mut Wire) {}

pub(crate) fn successes<T>(results: Results<T>) -> BTreeMap<u16, T> {
    results.into_iter().map(|(id, result)| (id, result.unwrap())).collect()
}

pub(crate) fn plan(own_id: u16, participants: &[u16], threshold: u16) -> CeremonyPlan {
    let participants = participants.iter().copied().collect();
    let joining = None;
    let helpers = BTreeSet::new();
    CeremonyPlan { id: [1; 32], own_id, participants, threshold, joining, helpers }
}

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

/// The shares of a key that is made once for all tests, because an ECDSA ceremony takes a second.
pub(crate) fn two_of_three(protocol: Protocol) -> Shares {
    static MADE: Mutex<BTreeMap<&str, ByParticipant<Secret>>> = Mutex::new(BTreeMap::new());
    let mut made = MADE.lock().unwrap();
    let stored = made.entry(protocol.protocol().name()).or_insert_with(|| {
        let shares = successes(generate(protocol, 2, 3, honest));
        shares.into_iter().map(|(id, share)| (id, share.to_bytes().unwrap())).collect()
    });
    stored.iter().map(|(id, bytes)| (*id, protocol.load_share(bytes).unwrap())).collect()
}

/// Who holds the key after a change, and who gets a share.
#[derive(Clone)]
pub(crate) struct Change {
    pub(crate) participants: Vec<u16>,
    pub(crate) joining: Option<u16>,
    /// Empty if the joining participant has a restored scalar.
    pub(crate) helpers: Vec<u16>,
}

impl Change {
    pub(crate) fn refresh(participants: impl IntoIterator<Item = u16>) -> Self {
        let participants = participants.into_iter().collect();
        Self { participants, joining: None, helpers: Vec::new() }
    }

    /// The first participants help.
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

pub(crate) fn change(
    protocol: Protocol,
    threshold: u16,
    old: &Shares,
    change: &Change,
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

pub(crate) fn session(signers: &[u16], id: u8, payloads: &[SigningPayload]) -> SigningSession {
    let signers = signers.iter().copied().collect();
    SigningSession { id: [id; 32], signers, payloads: payloads.to_vec(), verifies_own_part: true }
}

/// Runs a signing session. Returns what the server combines, or each signer's error.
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

/// The signatures that the server makes of a session.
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

pub(crate) fn name(participant: u16, epoch: u32) -> ShareName {
    ShareName { key: Uuid::from_u128(1), signer: Uuid::from_u128(participant.into()), epoch }
}
