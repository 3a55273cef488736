//! Fuzz harness for the threshold protocols. Tampers with each kind of message and delivers it to a
//! real participant, or to the server's aggregation. The receiver may accept or reject it, but must
//! never panic or blame any party but the sender.
//!
//! The tampered message always comes from participant 2. All parties are honest up to that round,
//! and then only the receiver continues. In the names of message kinds, a *ceremony* is a DKG, a
//! *refresh* gives all participants new shares, and a *repair* gives one to a joining participant.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, LazyLock, Mutex},
};

use strongroom_chains::{
    frost::KeyPath,
    threshold::{CombineError, PublicKey, combine},
};
use strongroom_domain::key::Protocol;
use strongroom_secrets::Secret;
use strongroom_signer::{
    dkls::Dkls23,
    frost::{ED25519, TAPROOT},
    threshold::{
        ByParticipant, CeremonyInput, CeremonyPlan, KeyShare, Round, RoundError, RoundInput,
        RoundOutcome, RoundOutput, SigningPayload, SigningSession, ThresholdProtocol,
    },
};

/// A receiver that has completed all earlier rounds and is waiting for participant 2's message.
pub struct PreparedReceiver {
    /// The message that an honest participant 2 sends.
    honest: Vec<u8>,
    /// Returns whether the receiver accepted the message.
    receive: Box<dyn FnOnce(Vec<u8>) -> bool>,
}

impl PreparedReceiver {
    /// Delivers a tampered message and returns whether it was accepted.
    ///
    /// The first byte of `change` selects the meaning of the rest: a whole message, a byte-level
    /// patch to the honest message, or a mutation of one of its fields.
    pub fn deliver(self, change: &[u8]) -> bool {
        let Some((how, rest)) = change.split_first() else { return false };
        let message = match how % 3 {
            0 => Some(rest.to_vec()),
            1 => Some(super::patched(&self.honest, rest)),
            _ => super::dkls::with_changed_field(&self.honest, rest),
        };
        message.is_some_and(self.receive)
    }
}

/// A kind of message: its protocol, its round, and whether it is a broadcast or private.
pub struct Kind {
    pub name: &'static str,
    prepare: fn(Target) -> PreparedReceiver,
    target: Target,
}

impl Kind {
    /// Runs the protocol up to this message.
    pub fn prepare(&self) -> PreparedReceiver {
        (self.prepare)(self.target)
    }
}

/// Identifies participant 2's message within a protocol run.
#[derive(Clone, Copy)]
struct Target {
    round: usize,
    private: bool,
    receiver: u16,
}

const fn broadcast(round: usize) -> Target {
    Target { round, private: false, receiver: 1 }
}

const fn private(round: usize) -> Target {
    Target { round, private: true, receiver: 1 }
}

/// Redirects the message to participant 3, the one that joins.
const fn to_joiner(target: Target) -> Target {
    Target { receiver: 3, ..target }
}

const fn kind(name: &'static str, prepare: fn(Target) -> PreparedReceiver, target: Target) -> Kind {
    Kind { name, prepare, target }
}

/// Every kind of message that is fuzzed. An input's first byte indexes this list.
pub const KINDS: &[Kind] = &[
    kind("frost ceremony 1", taproot_generation, broadcast(1)),
    kind("frost ceremony 2", taproot_generation, private(2)),
    kind("frost signing 1", frost_signing, broadcast(1)),
    kind("frost signing 2", frost_signing, broadcast(2)),
    kind("frost refresh 1", frost_refresh, broadcast(1)),
    kind("frost refresh 2", frost_refresh, private(2)),
    kind("frost repair 1, to all", frost_repair, broadcast(1)),
    kind("frost repair 1, to a helper", frost_repair, private(1)),
    kind("frost repair 2, to the joining participant", frost_repair, to_joiner(private(2))),
    kind("ed25519 ceremony 1", ed25519_generation, broadcast(1)),
    kind("ed25519 ceremony 2", ed25519_generation, private(2)),
    kind("ed25519 signing 1", ed25519_signing, broadcast(1)),
    kind("ed25519 signing 2", ed25519_signing, broadcast(2)),
    kind("ecdsa signing 1", dkls_signing, private(1)),
    kind("ecdsa signing 2", dkls_signing, private(2)),
    kind("ecdsa signing 3", dkls_signing, broadcast(3)),
    kind("ecdsa ceremony 1, to all", dkls_generation, broadcast(1)),
    kind("ecdsa ceremony 1, to one", dkls_generation, private(1)),
    kind("ecdsa ceremony 2, to all", dkls_generation, broadcast(2)),
    kind("ecdsa ceremony 2, to one", dkls_generation, private(2)),
    kind("ecdsa ceremony 3, to all", dkls_generation, broadcast(3)),
    kind("ecdsa ceremony 3, to one", dkls_generation, private(3)),
    kind("ecdsa repair 1, to the joining participant", dkls_repair, to_joiner(private(1))),
    kind("ecdsa refresh 3, to one", dkls_repair, private(3)),
];

/// The first byte selects the kind of message, and the rest is for [`PreparedReceiver::deliver`].
pub(super) fn deliver(bytes: &[u8]) -> bool {
    let Some((which, change)) = bytes.split_first() else { return false };
    KINDS[usize::from(*which) % KINDS.len()].prepare().deliver(change)
}

/// Returns a seed: the honest message of this kind. Cached, because ECDSA ceremonies are slow.
///
/// # Panics
/// If the receiver rejects the honest message.
pub fn message(kind: &Kind) -> Vec<u8> {
    static MADE: Mutex<BTreeMap<&str, Vec<u8>>> = Mutex::new(BTreeMap::new());
    let make = || {
        let PreparedReceiver { honest, receive } = kind.prepare();
        assert!(receive(honest.clone()), "{}: the unchanged message was refused", kind.name);
        honest
    };
    MADE.lock().unwrap().entry(kind.name).or_insert_with(make).clone()
}

/// The initial state and outgoing messages of participants 1, 2, and so on.
type Started = Vec<(Box<dyn Round>, RoundOutput)>;

/// The result of [`run`].
enum Ended {
    /// A DKG or refresh completed with these shares.
    Shares(Vec<Arc<dyn KeyShare>>),
    /// A signing session completed. Holds each round's broadcasts, ending with the partial
    /// signatures.
    Signed(Vec<ByParticipant<Vec<u8>>>),
    /// The run stopped at the target message.
    Waiting(PreparedReceiver),
}

/// Runs all participants honestly up to the target's round, or to completion if there is no target.
fn run(started: Started, target: Option<Target>) -> Ended {
    let mut participants: BTreeMap<u16, (Box<dyn Round>, RoundOutput)> =
        (1..).zip(started).collect();
    let mut history = Vec::new();
    for round in 1.. {
        let mut broadcasts = ByParticipant::new();
        let mut messages: BTreeMap<u16, ByParticipant<Secret>> = BTreeMap::new();
        let mut waiting = BTreeMap::new();
        for (id, (round, output)) in participants {
            broadcasts.insert(id, output.broadcast);
            for (receiver, message) in output.private_messages {
                messages.entry(receiver).or_default().insert(id, message);
            }
            waiting.insert(id, round);
        }
        if let Some(target) = target.filter(|target| target.round == round) {
            let receiver = waiting.remove(&target.receiver).unwrap();
            let private_messages = messages.remove(&target.receiver).unwrap_or_default();
            return Ended::Waiting(delivery(receiver, target, broadcasts, private_messages));
        }
        participants = BTreeMap::new();
        let mut shares = Vec::new();
        let mut signed = ByParticipant::new();
        for (id, receiver) in waiting {
            match finish(receiver, &broadcasts, &messages.remove(&id).unwrap_or_default()) {
                Ok(RoundOutcome::Continue(round, output)) => {
                    participants.insert(id, (round, output));
                }
                Ok(RoundOutcome::NewShare(share)) => shares.push(share),
                Ok(RoundOutcome::PartialSignatures(bytes)) => drop(signed.insert(id, bytes)),
                Err(error) => panic!("round {round}: {error}"),
            }
        }
        history.push(broadcasts);
        if !shares.is_empty() {
            return Ended::Shares(shares);
        }
        if !signed.is_empty() {
            history.push(signed);
            return Ended::Signed(history);
        }
    }
    unreachable!()
}

/// Completes a participant's round, passing it the broadcasts only if it expects any.
fn finish(
    receiver: Box<dyn Round>,
    broadcasts: &ByParticipant<Vec<u8>>,
    private_messages: &ByParticipant<Secret>,
) -> Result<RoundOutcome, RoundError> {
    let none = ByParticipant::new();
    let expects_no_broadcasts = receiver.expected_senders().broadcasts.is_empty();
    let broadcasts = if expects_no_broadcasts { &none } else { broadcasts };
    receiver.finish(&RoundInput { broadcasts, private_messages })
}

/// Captures a receiver and its inputs, so that participant 2's message can be substituted later.
fn delivery(
    receiver: Box<dyn Round>,
    target: Target,
    mut broadcasts: ByParticipant<Vec<u8>>,
    mut private_messages: ByParticipant<Secret>,
) -> PreparedReceiver {
    let honest = if target.private {
        private_messages[&2].expose().to_vec()
    } else {
        broadcasts[&2].clone()
    };
    let receive = move |message| {
        if target.private {
            private_messages.insert(2, Secret::new(message));
        } else {
            broadcasts.insert(2, message);
        }
        let Err(error) = finish(receiver, &broadcasts, &private_messages) else { return true };
        assert_eq!(error.culprit().unwrap_or(2), 2, "an honest participant is blamed: {error}");
        false
    };
    PreparedReceiver { honest, receive: Box::new(receive) }
}

fn run_until(started: Started, target: Target) -> PreparedReceiver {
    match run(started, Some(target)) {
        Ended::Waiting(delivery) => delivery,
        Ended::Shares(_) | Ended::Signed(_) => panic!("over before round {}", target.round),
    }
}

fn plan(own_id: u16, count: u16) -> CeremonyPlan {
    let participants = (1..=count).collect();
    let helpers = BTreeSet::new();
    CeremonyPlan { id: [1; 32], own_id, participants, threshold: 2, joining: None, helpers }
}

fn started_ceremony(protocol: &dyn ThresholdProtocol, count: u16) -> Started {
    let begin = |id| protocol.start_ceremony(CeremonyInput::NewKey, &plan(id, count)).unwrap();
    (1..=count).map(begin).collect()
}

fn taproot_generation(target: Target) -> PreparedReceiver {
    run_until(started_ceremony(&TAPROOT, 2), target)
}

fn ed25519_generation(target: Target) -> PreparedReceiver {
    run_until(started_ceremony(&ED25519, 2), target)
}

fn dkls_generation(target: Target) -> PreparedReceiver {
    run_until(started_ceremony(&Dkls23, 2), target)
}

/// Runs an honest DKG and returns the shares.
fn shares(protocol: &dyn ThresholdProtocol, count: u16) -> Vec<Arc<dyn KeyShare>> {
    match run(started_ceremony(protocol, count), None) {
        Ended::Shares(shares) => shares,
        Ended::Signed(_) | Ended::Waiting(_) => panic!("a ceremony without shares"),
    }
}

static FROST: LazyLock<Vec<Arc<dyn KeyShare>>> = LazyLock::new(|| shares(&TAPROOT, 3));
static ED: LazyLock<Vec<Arc<dyn KeyShare>>> = LazyLock::new(|| shares(&ED25519, 2));
static DKLS: LazyLock<Vec<Arc<dyn KeyShare>>> = LazyLock::new(|| shares(&Dkls23, 2));

/// Returns the fixture's Taproot public key and its public key package.
pub(super) fn public() -> (Vec<u8>, Vec<u8>) {
    (FROST[0].public_key(), FROST[0].public_key_package())
}

/// Returns seeds for the `package` target: public key packages and public keys.
pub fn packages() -> Vec<Vec<u8>> {
    let (key, package) = public();
    vec![package, key, DKLS[0].public_key_package(), ED[0].public_key()]
}

/// Prepares a receiver in a signing session. In the last round the messages are partial signatures,
/// so the receiver is the server's `combine` instead of a participant.
fn signing(
    protocol: Protocol,
    shares: &[Arc<dyn KeyShare>],
    path: Option<KeyPath>,
    target: Target,
) -> PreparedReceiver {
    let payloads = vec![SigningPayload { path, message: vec![7; 32] }];
    let session =
        SigningSession { id: [9; 32], signers: [1, 2].into(), payloads, verifies_own_part: true };
    let begin = |share: &Arc<dyn KeyShare>| share.start_signing(&session).unwrap();
    let started = shares.iter().take(2).map(begin).collect();
    let last = if protocol == Protocol::Dkls23Secp256k1 { 3 } else { 2 };
    if target.round < last {
        return run_until(started, target);
    }
    let Ended::Signed(mut rounds) = run(started, None) else { panic!() };
    let honest = rounds.last().unwrap()[&2].clone();
    let key = shares[0].public_key();
    let package = shares[0].public_key_package();
    let receive = move |message| {
        rounds.last_mut().unwrap().insert(2, message);
        let public = PublicKey { protocol, key: &key, package: &package };
        let combined = combine(public, &session.payloads, &rounds);
        if let Err(CombineError::Culprit { participant, .. }) = &combined {
            assert_eq!(*participant, 2, "an honest participant is blamed");
        }
        combined.is_ok()
    };
    PreparedReceiver { honest, receive: Box::new(receive) }
}

fn frost_signing(target: Target) -> PreparedReceiver {
    let path = Some(KeyPath { change: 0, index: 0 });
    signing(Protocol::FrostSecp256k1Tr, &FROST, path, target)
}

fn ed25519_signing(target: Target) -> PreparedReceiver {
    signing(Protocol::FrostEd25519, &ED, None, target)
}

fn dkls_signing(target: Target) -> PreparedReceiver {
    signing(Protocol::Dkls23Secp256k1, &DKLS, None, target)
}

/// Prepares a receiver in a refresh among `count` participants. If `held` has fewer shares than
/// that, the last participant joins through a repair, with participants 1 and 2 as helpers.
fn change(
    protocol: &dyn ThresholdProtocol,
    held: &[Arc<dyn KeyShare>],
    count: u16,
    target: Target,
) -> PreparedReceiver {
    let package = held[0].public_key_package();
    let joining = (held.len() < usize::from(count)).then_some(count);
    let helpers: BTreeSet<u16> = if joining.is_some() { [1, 2].into() } else { [].into() };
    let begin = |id: u16| {
        let plan = CeremonyPlan { joining, helpers: helpers.clone(), ..plan(id, count) };
        let own = held.get(usize::from(id) - 1).map(|share| share.to_bytes().unwrap());
        let joining = CeremonyInput::Joining { public_key_package: &package };
        let input = own.as_ref().map_or(joining, CeremonyInput::Share);
        protocol.start_ceremony(input, &plan).unwrap()
    };
    run_until((1..=count).map(begin).collect(), target)
}

fn frost_refresh(target: Target) -> PreparedReceiver {
    change(&TAPROOT, &FROST, 3, target)
}

fn frost_repair(target: Target) -> PreparedReceiver {
    change(&TAPROOT, &FROST[..2], 3, target)
}

fn dkls_repair(target: Target) -> PreparedReceiver {
    change(&Dkls23, &DKLS, 3, target)
}
