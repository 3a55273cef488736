//! Tests that a verifier (a signer or an auditor) rejects a log that a compromised server has
//! rewritten.
//!
//! The attacker has the whole log and can recompute its hash chain, but holds no user's or signer's
//! key. The tests take a valid history and systematically alter, omit, replay or reorder its
//! contents.

use crate::{book_transfers, commands::*, ledger::*, names::*};
use serde_json::Value;
use std::{iter, sync::OnceLock};
use strongroom_domain::{
    Command, Event, ProposalId, RecordedEntry, Stream, Timestamp,
    audit::{VerifiedState, Violation},
    decide,
    governance::NEWEST_PROTOCOL_VERSION,
    proposal::Unfreeze,
};
use uuid::Uuid;

/// Returns a valid log with a policy change, a book transfer, a rollback, and confirmed, failed and
/// stuck transfers. It ends with an authorized attempt of transfer 5.
fn history() -> &'static [RecordedEntry] {
    static HISTORY: OnceLock<Vec<RecordedEntry>> = OnceLock::new();
    HISTORY.get_or_init(|| {
        let mut ledger = TestLedger::funded();
        let proposal = ProposalId(Uuid::from_u128(0x9a));
        crate::policy::enact(&mut ledger, proposal, |_| ());
        book_transfers::allow(&mut ledger, "board");
        book_transfers::post_book_transfer(&mut ledger, &book_transfers::sale("trades", 1_000));
        let certificate = ledger.certificate(1, &[ANN, CAT]);
        let subject = Unfreeze { freezes: [certificate.to_freeze().freeze].into() }.into();
        ledger.execute(Command::RollBackLog(certificate)).unwrap();
        let (proposal, expires_at) = (ProposalId(Uuid::from_u128(0x9b)), ledger.in_an_hour());
        ledger.run(Command::Propose { proposal, subject, initiator: INITIATOR, expires_at });
        ledger.approve(proposal, &[ANN, BEN]);
        for (n, wallet) in [(1, LTC_WALLET), (2, ETH_WALLET)] {
            ledger.start_signing(n, wallet, 500_000);
            ledger.execute(signed(n, 1)).unwrap();
            ledger.execute(broadcast(n, 1)).unwrap();
            ledger.execute(confirm(n, 1, 500_000, None)).unwrap();
        }
        for (n, wallet) in [(3, LTC_WALLET), (4, ETH_WALLET)] {
            ledger.start_signing(n, wallet, 1_000);
            ledger.execute(ledger.fail(n)).unwrap();
        }
        crate::stuck::run_scenario(&mut ledger, 0x20);
        ledger.start_signing(5, LTC_WALLET, 2_000);
        ledger.history
    })
}

/// Rechains `entries` onto the head of `before`, as the attacker would, and verifies them as a
/// signer does.
fn rechain_and_verify<'a>(
    before: &VerifiedState,
    entries: impl IntoIterator<Item = &'a RecordedEntry>,
) -> Result<VerifiedState, Violation> {
    let mut verified = before.clone();
    for RecordedEntry { time, command, events, .. } in entries {
        verified.extend(&entry(verified.head(), *time, command, events))?;
    }
    Ok(verified)
}

/// Returns copies of `value` with one mutation each, paired with its JSON path (prefixed by
/// `path`).
///
/// A mutation changes one string, number or boolean without changing its type, or drops an array's
/// last element.
pub(crate) fn changes(value: &Value, path: &str) -> Vec<(String, Value)> {
    let within = |key: &str, inner: &Value, put: &dyn Fn(Value) -> Value| {
        changes(inner, &format!("{path}/{key}"))
            .into_iter()
            .map(|(path, changed)| (path, put(changed)))
            .collect::<Vec<_>>()
    };
    match value {
        Value::Object(fields) => fields
            .iter()
            .flat_map(|(key, inner)| {
                within(key, inner, &|changed| {
                    let mut fields = fields.clone();
                    fields[key] = changed;
                    Value::Object(fields)
                })
            })
            .collect(),
        Value::Array(items) => {
            let mut changed_arrays: Vec<_> = items
                .iter()
                .enumerate()
                .flat_map(|(n, inner)| {
                    within(&n.to_string(), inner, &|changed| {
                        let mut items = items.clone();
                        items[n] = changed;
                        Value::Array(items)
                    })
                })
                .collect();
            if let [rest @ .., _] = items.as_slice() {
                changed_arrays.push((format!("{path}/-"), Value::Array(rest.to_vec())));
            }
            changed_arrays
        }
        Value::String(text) => {
            let mut other: Vec<char> = text.chars().collect();
            if let Some(last) = other.iter_mut().rev().find(|c| c.is_ascii_alphanumeric()) {
                *last = if *last == '1' { '2' } else { '1' };
            }
            vec![(path.to_owned(), Value::String(other.into_iter().collect()))]
        }
        Value::Number(number) => {
            vec![(path.to_owned(), Value::from(number.as_u64().unwrap() + 1))]
        }
        Value::Bool(flag) => vec![(path.to_owned(), Value::Bool(!flag))],
        Value::Null => vec![],
    }
}

/// Returns each mutation of `command` that still deserializes, with the path of the mutated field.
fn altered(command: &Command) -> impl Iterator<Item = (String, Command)> {
    let changes = changes(&serde_json::to_value(command).unwrap(), "").into_iter();
    changes.filter_map(|(path, value)| {
        Some((path, serde_json::from_slice(value.to_string().as_bytes()).ok()?))
    })
}

/// Asserts that no field of the commands selected by `is_chosen` can be altered undetected.
///
/// Each mutated command is paired with the events that `decide` produces for it, so the entry is
/// self-consistent. Verification must still fail, on a signature in that entry or in a later one.
pub(crate) fn check_cannot_be_altered(history: &[RecordedEntry], is_chosen: fn(&Command) -> bool) {
    let mut before = VerifiedState::default();
    for (place, recorded) in history.iter().enumerate() {
        let chosen = Some(&recorded.command).filter(|command| is_chosen(command));
        for (path, command) in chosen.into_iter().flat_map(altered) {
            let decided = decide(before.state(), command.clone(), recorded.time);
            let Ok(events) = decided else { continue };
            let forged = RecordedEntry { command, events, ..recorded.clone() };
            let read =
                rechain_and_verify(&before, iter::once(&forged).chain(&history[place + 1..]));
            assert!(read.is_err(), "another {path} passed: {:?}", forged.command);
        }
        before.extend(recorded).unwrap();
    }
}

/// The control case: rechaining alone doesn't make verification fail.
#[test]
fn the_unchanged_log_is_accepted() {
    let verified = rechain_and_verify(&VerifiedState::default(), history()).unwrap();
    let now = history().last().unwrap().time;
    assert!(verified.authorized(transfer(5), 1, now).is_ok());
}

#[test]
fn what_users_and_signers_decide_cannot_be_altered() {
    check_cannot_be_altered(history(), |command| {
        matches!(
            command,
            Command::Initialize(_)
                | Command::RollBackLog(_)
                | Command::Propose { .. }
                | Command::EnactProposal { .. }
                | Command::RequestKey { .. }
                | Command::ConfirmKey { .. }
                | Command::RequestTransfer { .. }
                | Command::CastVote { .. }
        )
    });
}

/// An altered command that keeps the original events is accepted only if `decide` produces exactly
/// those events for it.
#[test]
#[ignore = "exhaustive"]
fn an_altered_command_must_match_its_events() {
    check_altered_commands(history());
}

fn check_altered_commands(history: &[RecordedEntry]) {
    let mut verified = VerifiedState::default();
    for recorded in history {
        let RecordedEntry { time, command, events, .. } = recorded;
        for (path, other) in altered(command) {
            let forged = entry(verified.head(), *time, &other, events);
            let is_accepted = verified.clone().extend(&forged).is_ok();
            let follow = decide(verified.state(), other, *time);
            assert_eq!(is_accepted, follow.as_ref() == Ok(events), "{path} of {command:?}");
        }
        verified.extend(recorded).unwrap();
    }
}

/// Returns forged variants of `events`, each with one event omitted, duplicated, moved to another
/// stream or mutated in one field.
fn forged_events(events: &[(Stream, Event)]) -> Vec<Vec<(Stream, Event)>> {
    let mut others = Vec::new();
    for (place, (stream, event)) in events.iter().enumerate() {
        let with = |instead: &[(Stream, Event)]| {
            [&events[..place], instead, &events[place + 1..]].concat()
        };
        others.push(with(&[]));
        others.push(with(&[(*stream, event.clone()), (*stream, event.clone())]));
        let elsewhere = if *stream == Stream::Prices { Stream::Lists } else { Stream::Prices };
        others.push(with(&[(elsewhere, event.clone())]));
        let fields = serde_json::from_slice(&event.encode().unwrap()).unwrap();
        for (path, changed) in changes(&fields, "") {
            // An entry with a future protocol version can't even be decoded. `golden.rs` tests that
            // case.
            let protocol_version = changed["governance"]["protocol_version"].as_u64();
            if path.ends_with("protocol_version")
                && protocol_version > Some(NEWEST_PROTOCOL_VERSION.into())
            {
                continue;
            }
            let changed = Event::decode(event.kind(), changed.to_string().as_bytes());
            let changed = changed.ok().filter(|changed| changed != event);
            others.extend(changed.map(|changed| with(&[(*stream, changed)])));
        }
    }
    others
}

#[test]
#[ignore = "exhaustive"]
fn the_events_of_a_command_cannot_be_changed() {
    check_forged_events(history());
}

fn check_forged_events(history: &[RecordedEntry]) {
    let mut verified = VerifiedState::default();
    for recorded in history {
        let RecordedEntry { time, command, events, .. } = recorded;
        for others in forged_events(events) {
            let forged = entry(verified.head(), *time, command, &others);
            assert!(verified.clone().extend(&forged).is_err(), "{command:?} gave {others:?}");
        }
        verified.extend(recorded).unwrap();
    }
}

#[test]
fn no_entry_can_be_left_out() {
    let mut before = VerifiedState::default();
    // Skip the last entry: omitting it only truncates the log, leaving no attempt to sign.
    for (place, left_out) in history().iter().enumerate().take(history().len() - 1) {
        let read = rechain_and_verify(&before, &history()[place + 1..]);
        assert!(read.is_err(), "the log verifies without {:?}", left_out.command);
        before.extend(left_out).unwrap();
    }
}

#[test]
#[ignore = "exhaustive"]
fn no_entry_can_be_replayed() {
    check_replays(history());
}

fn check_replays(history: &[RecordedEntry]) {
    let mut verified = VerifiedState::default();
    for (place, recorded) in history.iter().enumerate() {
        verified.extend(recorded).unwrap();
        for RecordedEntry { command, events, .. } in &history[..=place] {
            let twice = entry(verified.head(), recorded.time, command, events);
            let read = verified.clone().extend(&twice);
            assert!(read.is_err(), "{command:?} again after entry {}", place + 1);
        }
    }
}

/// A sample of the three exhaustive tests above.
#[test]
fn the_first_entries_cannot_be_forged_or_replayed() {
    let first = &history()[..10];
    check_altered_commands(first);
    check_forged_events(first);
    check_replays(first);
}

#[test]
fn entries_come_in_order_and_time_never_runs_backwards() {
    let mut verified = VerifiedState::default();
    verified.extend(&history()[0]).unwrap();
    let skipped = verified.clone().extend(&history()[2]);
    let first = history()[0].head.position;
    let third = history()[2].head.position;
    assert_eq!(skipped, Err(Violation::Order { position: third, head: first }));
    let mut early = history()[1].clone();
    early.time = Timestamp::from_micros(early.time.micros() - 1);
    assert!(
        matches!(verified.extend(&early), Err(Violation::Unlawful { position, .. }) if position == early.head.position)
    );
}
