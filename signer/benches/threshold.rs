//! Benchmarks our threshold ECDSA rounds (DKG, signing, refresh) against calling the library
//! directly. Results are ratios, because ratios vary less between hosts than times.
//!
//! Our rounds add encoding, per-receiver encryption and validation, while the bare library passes
//! its structs by reference. Both run all parties on one thread. The benchmark also measures the
//! overhead of signing for a client's address, whose key is derived from the MPC key.
//!
//! For one size: `cargo bench -p strongroom-signer --bench threshold -- 2-of-3`

mod bare;

use std::{
    collections::{BTreeMap, BTreeSet},
    env,
    io::Write,
    sync::Arc,
    time::{Duration, Instant},
};

use strongroom_chains::frost::KeyPath;
use strongroom_secrets::Secret;
use strongroom_signer::{
    channel::{ChannelKey, MessageContext},
    dkls::Dkls23,
    threshold::{
        ByParticipant, CeremonyInput, CeremonyPlan, KeyShare, Round, RoundError, RoundInput,
        RoundOutcome, RoundOutput, SigningPayload, SigningSession, ThresholdProtocol as _,
    },
};
use uuid::Uuid;

type Outcome<T> = Result<T, Box<dyn std::error::Error>>;

const SIZES: [(u16, u16); 4] = [(2, 3), (3, 5), (5, 7), (7, 10)];
const DIGEST: [u8; 32] = [7; 32];

type Shares = BTreeMap<u16, Arc<dyn KeyShare>>;
/// Each participant's state and outgoing messages at the start of a protocol.
type Started = BTreeMap<u16, (Box<dyn Round>, RoundOutput)>;

fn main() -> Outcome<()> {
    let wanted = env::args().find(|argument| argument.contains("-of-"));
    for (threshold, participant_count) in SIZES {
        let size = format!("{threshold}-of-{participant_count}");
        if wanted.as_ref().is_some_and(|wanted| *wanted != size) {
            continue;
        }
        let keys: BTreeMap<u16, ChannelKey> = (1..=participant_count)
            .map(|participant| (participant, ChannelKey::generate()))
            .collect();
        let (ours, shares) = timed(|| make(threshold, participant_count, &keys))?;
        let (alone, parties) = timed(|| bare::make(threshold, participant_count))?;
        print_result(&size, "DKG", ours, "bare library", alone)?;
        // Take the fastest of six runs, because the first one warms the caches.
        let mut ours = Duration::MAX;
        let mut child = Duration::MAX;
        let mut alone = Duration::MAX;
        for round in 0..6_u8 {
            ours = ours.min(timed(|| sign(&shares, threshold, round, None, &keys))?.0);
            let path = Some(KeyPath { change: 0, index: 1 + u32::from(round) });
            child = child.min(timed(|| sign(&shares, threshold, 100 + round, path, &keys))?.0);
            alone = alone.min(timed(|| bare::sign(&parties, threshold, round, DIGEST))?.0);
        }
        print_result(&size, "signature", ours, "bare library", alone)?;
        print_result(&size, "signature of a client's address", child, "of the key itself", ours)?;
        let (ours, _) = timed(|| refresh(&shares, threshold, participant_count, &keys))?;
        let (alone, _) = timed(|| bare::refresh(&parties))?;
        print_result(&size, "refresh", ours, "bare library", alone)?;
    }
    Ok(())
}

/// Prints our time for an operation, the time `other` that it is compared with, and their ratio.
fn print_result(
    size: &str,
    what: &str,
    ours: Duration,
    against: &str,
    other: Duration,
) -> Outcome<()> {
    let percent = ours.as_micros().saturating_mul(100).checked_div(other.as_micros()).unwrap_or(0);
    writeln!(
        std::io::stdout(),
        "{size} {what}: ours {} us, {against} {} us, ratio {}.{:02} (all parties, one thread)",
        ours.as_micros(),
        other.as_micros(),
        percent / 100,
        percent % 100
    )?;
    Ok(())
}

fn timed<T>(run: impl FnOnce() -> Outcome<T>) -> Outcome<(Duration, T)> {
    let begun = Instant::now();
    let result = run()?;
    Ok((begun.elapsed(), result))
}

fn context(round: u16, sender: u16, receiver: u16) -> MessageContext<'static> {
    MessageContext {
        protocol: "bench",
        session: Uuid::nil(),
        round,
        sender: Uuid::from_u128(sender.into()),
        receiver: Uuid::from_u128(receiver.into()),
    }
}

/// Runs all participants to completion, encrypting and decrypting each private message. Returns the
/// new shares, or none for a signing session.
fn run(started: Started, keys: &BTreeMap<u16, ChannelKey>) -> Outcome<Shares> {
    let mut waiting = BTreeMap::new();
    let mut sent = BTreeMap::new();
    for (id, (round, output)) in started {
        waiting.insert(id, round);
        sent.insert(id, output);
    }
    let mut shares = Shares::new();
    for number in 1_u16.. {
        let mut broadcasts: ByParticipant<Vec<u8>> = ByParticipant::new();
        let mut messages: BTreeMap<u16, ByParticipant<Secret>> = BTreeMap::new();
        for (sender, output) in std::mem::take(&mut sent) {
            broadcasts.insert(sender, output.broadcast);
            for (receiver, message) in output.private_messages {
                let from = key(keys, sender)?;
                let to = key(keys, receiver)?;
                let context = context(number, sender, receiver);
                let sealed = from.seal(&to.public(), &context, &message)?;
                let opened = to.open(&from.public(), &context, &sealed)?;
                messages.entry(receiver).or_default().insert(sender, opened);
            }
        }
        let nothing = ByParticipant::new();
        for (id, round) in std::mem::take(&mut waiting) {
            let expects_no_broadcasts = round.expected_senders().broadcasts.is_empty();
            let private_messages = &messages.remove(&id).unwrap_or_default();
            let broadcasts = if expects_no_broadcasts { &nothing } else { &broadcasts };
            match round.finish(&RoundInput { broadcasts, private_messages })? {
                RoundOutcome::Continue(round, output) => {
                    waiting.insert(id, round);
                    sent.insert(id, output);
                }
                RoundOutcome::NewShare(share) => drop(shares.insert(id, share)),
                RoundOutcome::PartialSignatures(_) => {}
            }
        }
        if waiting.is_empty() {
            break;
        }
    }
    Ok(shares)
}

fn key(keys: &BTreeMap<u16, ChannelKey>, participant: u16) -> Outcome<&ChannelKey> {
    keys.get(&participant).ok_or_else(|| "a participant without a key".into())
}

fn plan(own_id: u16, threshold: u16, participant_count: u16) -> CeremonyPlan {
    let participants = (1..=participant_count).collect();
    let helpers = BTreeSet::new();
    CeremonyPlan { id: [1; 32], own_id, participants, threshold, joining: None, helpers }
}

/// Runs the DKG.
fn make(
    threshold: u16,
    participant_count: u16,
    keys: &BTreeMap<u16, ChannelKey>,
) -> Outcome<Shares> {
    let start = |id| {
        let plan = plan(id, threshold, participant_count);
        Dkls23.start_ceremony(CeremonyInput::NewKey, &plan).map(|started| (id, started))
    };
    run((1..=participant_count).map(start).collect::<Result<_, _>>()?, keys)
}

/// Signs with the first `threshold` shares, for the child key at `path` or else the MPC key itself.
fn sign(
    shares: &Shares,
    threshold: u16,
    session: u8,
    path: Option<KeyPath>,
    keys: &BTreeMap<u16, ChannelKey>,
) -> Outcome<Shares> {
    let payloads = vec![SigningPayload { path, message: DIGEST.to_vec() }];
    let id = [session; 32];
    let session = SigningSession {
        id,
        signers: (1..=threshold).collect(),
        payloads,
        verifies_own_part: false,
    };
    let signers = shares.iter().take(threshold.into());
    let started = signers.map(|(id, share)| Ok((*id, share.start_signing(&session)?)));
    run(started.collect::<Result<_, RoundError>>()?, keys)
}

fn refresh(
    shares: &Shares,
    threshold: u16,
    participant_count: u16,
    keys: &BTreeMap<u16, ChannelKey>,
) -> Outcome<Shares> {
    let start = |(id, share): (&u16, &Arc<dyn KeyShare>)| {
        let bytes = share.to_bytes()?;
        let plan = plan(*id, threshold, participant_count);
        Ok((*id, Dkls23.start_ceremony(CeremonyInput::Share(&bytes), &plan)?))
    };
    run(shares.iter().map(start).collect::<Result<_, RoundError>>()?, keys)
}
