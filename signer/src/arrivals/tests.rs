//! Tests how [`Arrivals`] enforces time locks by the signer's own clock, so that a compromised
//! server can't shorten them by backdating entries, and what survives a restart.
//!
//! All entries here are dated `at(0)`. One that arrives more than 60 seconds later is *late*: its
//! wait, usually 3,600 seconds, starts at its arrival instead of its date. A *mark* records that
//! all entries up to a position had arrived by a given time.

use super::*;
use strongroom_domain::{
    Command, Digest, Head, Position, governance::GovernanceQuorums, transfer::Approved,
};
use strongroom_domain_testkit::{
    TestLedger,
    genesis::{quorums, simulated_signer},
    names::{ANN, BEN, INITIATOR, LTC_WALLET, signer},
};
use uuid::Uuid;

const PAYMENT: TransferId = TransferId(Uuid::from_u128(1));
const POLICY: ProposalId = ProposalId(Uuid::from_u128(2));
const PAYMENT_WAIT: WaitStart = WaitStart::Transfer(PAYMENT);

/// Returns the time `seconds` after the entries' date.
fn at(seconds: u64) -> Timestamp {
    Timestamp::from_micros(1_795_000_000_000_000).plus_seconds(seconds)
}

static APPROVED: Event = Event::Transfer(TransferEvent::Approved(Approved {}));

/// Returns an approval as the first event of entry 7, dated `at(0)`.
fn approval() -> RecordedEvent<'static> {
    RecordedEvent {
        head: Head { position: Position::new(7).unwrap(), leaf: Digest::ZERO },
        time: at(0),
        number: 1,
        stream: Stream::Transfer(PAYMENT),
        event: &APPROVED,
    }
}

/// Starts a wait at entry 7, received `arrived_after` seconds after its date.
fn start_wait(arrivals: &mut Arrivals, start: WaitStart, arrived_after: u64) {
    let wait = arrivals.record_waiting_time(start, approval(), at(arrived_after));
    arrivals.waits.insert(start, wait);
}

/// Allowlists a destination in entry 7, received `arrived_after` seconds after its date.
fn add_destination(arrivals: &mut Arrivals, arrived_after: u64) -> (Network, Address) {
    let new = (Network::LITECOIN_REGTEST, "rltc1qexchange".parse().unwrap());
    let wait =
        arrivals.record_waiting_time(WaitStart::Listed(POLICY), approval(), at(arrived_after));
    arrivals.listed.insert(POLICY, (wait, [new.clone()].into()));
    new
}

#[test]
fn a_late_entry_starts_its_wait_when_it_arrives() {
    for (arrived_after, starts_after) in [(0, 0), (60, 0), (61, 61), (90_000, 90_000)] {
        let mut arrivals = Arrivals::default();
        start_wait(&mut arrivals, PAYMENT_WAIT, arrived_after);
        let waited = |seconds: u64| {
            arrivals.require_delays_elapsed(PAYMENT, 3_600, at(starts_after + seconds))
        };
        assert!(waited(3_599).is_err(), "{arrived_after}");
        assert_eq!(waited(3_600), Ok(()), "{arrived_after}");
    }
}

#[test]
fn a_wait_continues_after_a_restart() {
    let mut before = Arrivals::default();
    start_wait(&mut before, PAYMENT_WAIT, 1_000);
    let kept = before.unwritten();
    assert_eq!(kept, [Arrival { start: PAYMENT_WAIT, starts_at: at(1_000) }]);
    assert_eq!(before.unwritten(), []);
    let mut after = Arrivals::default()
        .merge_journal(KnownArrivals { arrivals: kept, ..KnownArrivals::default() });
    start_wait(&mut after, PAYMENT_WAIT, 4_000);
    assert_eq!(after.unwritten(), []);
    assert_eq!(after.require_delays_elapsed(PAYMENT, 3_600, at(4_600)), Ok(()));
    // If the process crashed before the journal record was written, the wait starts over.
    let mut lost = Arrivals::default().merge_journal(KnownArrivals::default());
    start_wait(&mut lost, PAYMENT_WAIT, 4_000);
    let refused =
        lost.require_delays_elapsed(PAYMENT, 3_600, at(4_600)).map_err(|refusal| refusal.code);
    assert_eq!(refused, Err(ErrorCode::TimeLock));
}

/// An entry's arrival is the earliest time of any mark at or after its position.
#[test]
fn a_mark_covers_all_entries_before_it() {
    let mark = |position, seconds| ArrivalMark { position, arrived_by: at(seconds) };
    let marks = ArrivalMarks::new([mark(5, 100), mark(9, 900), mark(9, 950), mark(20, 700)]);
    for (position, seconds) in [(1, 100), (5, 100), (6, 700), (9, 700), (10, 700), (20, 700)] {
        assert_eq!(marks.arrived_by(position), Some(at(seconds)), "{position}");
    }
    assert_eq!(marks.arrived_by(21), None);
    let journal = KnownArrivals { marks: vec![mark(9, 30)], ..KnownArrivals::default() };
    let mut restarted = Arrivals::default().merge_journal(journal);
    start_wait(&mut restarted, PAYMENT_WAIT, 90_000);
    assert_eq!(
        restarted.require_delays_elapsed(PAYMENT, 3_600, at(3_600)),
        Ok(()),
        "it was read promptly"
    );
}

/// Witness cosignatures prove that an entry existed before this signer read it, which moves the
/// start of the wait back, but never before the entry's date.
#[test]
fn cosignatures_shorten_a_wait_to_the_entrys_date_at_most() {
    let mut arrivals = Arrivals::default();
    start_wait(&mut arrivals, PAYMENT_WAIT, 90_000);
    let mark = |position, seconds| ArrivalMark { position, arrived_by: at(seconds) };
    assert!(
        !arrivals.apply_witnessed_mark(mark(6, 10), at(90_000)),
        "the mark covers only earlier entries"
    );
    assert!(
        !arrivals.apply_witnessed_mark(mark(7, 90_001), at(90_000)),
        "the signer had read the entry earlier"
    );
    assert!(arrivals.apply_witnessed_mark(mark(7, 5_000), at(90_000)));
    assert!(
        !arrivals.apply_witnessed_mark(mark(7, 5_000), at(90_000)),
        "a repeated mark changes nothing"
    );
    assert!(arrivals.require_delays_elapsed(PAYMENT, 3_600, at(8_599)).is_err());
    assert_eq!(arrivals.require_delays_elapsed(PAYMENT, 3_600, at(8_600)), Ok(()));
    assert!(arrivals.apply_witnessed_mark(mark(90, 20), at(90_000)));
    assert!(arrivals.require_delays_elapsed(PAYMENT, 3_600, at(3_599)).is_err());
    assert_eq!(arrivals.require_delays_elapsed(PAYMENT, 3_600, at(3_600)), Ok(()));
}

#[test]
fn a_policy_that_arrives_late_takes_effect_after_its_own_delay() {
    let mut arrivals = Arrivals::default();
    let wait = arrivals.record_waiting_time(WaitStart::Change(POLICY), approval(), at(5_000));
    arrivals.enacted.push(VetoPeriod { wait, delay_s: 60, adds_witnesses: false });
    assert!(arrivals.require_delays_elapsed(PAYMENT, 0, at(5_059)).is_err());
    assert_eq!(arrivals.require_delays_elapsed(PAYMENT, 0, at(5_060)), Ok(()));
}

#[test]
fn a_late_destination_cools_off_from_its_arrival() {
    let mut arrivals = Arrivals::default();
    let (network, address) = add_destination(&mut arrivals, 5_000);
    let other = "rltc1qother".parse().unwrap();
    let cooled = |arrivals: &Arrivals, address, seconds| {
        arrivals
            .require_cooling_off_elapsed(network, address, 3_600, at(seconds))
            .map_err(|refusal| refusal.code)
    };
    assert_eq!(cooled(&arrivals, &address, 8_599), Err(ErrorCode::TimeLock));
    assert_eq!(cooled(&arrivals, &address, 8_600), Ok(()));
    assert_eq!(cooled(&arrivals, &other, 5_000), Ok(()));
    assert!(
        arrivals.apply_witnessed_mark(ArrivalMark { position: 7, arrived_by: at(30) }, at(90_000))
    );
    assert_eq!(cooled(&arrivals, &address, 30), Ok(()), "the entry is no longer late");
}

/// A newly enrolled signer trusts the dates of earlier policies and allowlist entries, but still
/// enforces the time locks of pending transfers by its own clock.
#[test]
fn a_new_signer_waits_for_transfers_but_not_for_the_policy() {
    let mut arrivals = Arrivals::default();
    start_wait(&mut arrivals, PAYMENT_WAIT, 5_000);
    start_wait(&mut arrivals, WaitStart::Change(POLICY), 5_000);
    let (network, address) = add_destination(&mut arrivals, 5_000);
    let wait = arrivals.waits[&PAYMENT_WAIT];
    arrivals.enacted.push(VetoPeriod { wait, delay_s: 4_000, adds_witnesses: false });
    arrivals.trust_dates_until(8);
    assert!(arrivals.require_delays_elapsed(PAYMENT, 3_600, at(8_599)).is_err());
    assert_eq!(arrivals.require_delays_elapsed(PAYMENT, 3_600, at(8_600)), Ok(()));
    assert_eq!(arrivals.require_cooling_off_elapsed(network, &address, 3_600, at(5_000)), Ok(()));
    assert!(!arrivals.waits.contains_key(&WaitStart::Change(POLICY)));
}

/// The journal's arrivals and marks are needed only while the log is replayed at startup.
#[test]
fn recorded_arrivals_are_freed_after_the_log_copy_was_read() {
    let arrivals = (0..10_000).map(|number| {
        let start = WaitStart::Transfer(TransferId(Uuid::from_u128(number)));
        Arrival { start, starts_at: at(0) }
    });
    let marks = (0..10_000).map(|position| ArrivalMark { position, arrived_by: at(position) });
    let arrivals = arrivals.collect();
    let marks = marks.collect();
    let journal = KnownArrivals { arrivals, marks, ..KnownArrivals::default() };
    let mut arrivals = Arrivals::default().merge_journal(journal);
    assert_eq!(arrivals.record_count(), 20_000);
    start_wait(&mut arrivals, PAYMENT_WAIT, 0);
    arrivals.finish_replay();
    assert_eq!(arrivals.record_count(), 1, "only the late entry is kept");
    let state = State::default();
    arrivals.track(approval(), &state, SignerId(Uuid::nil()), at(0));
    assert_eq!(arrivals.record_count(), 1, "prompt entries are not kept");
}

/// A signer comes back after a day, and receives every later entry promptly.
#[test]
fn late_requests_are_pruned_even_if_no_other_is_ever_late() {
    let mut ledger = TestLedger::funded();
    ledger.run(ledger.request(1, LTC_WALLET, 10_000));
    let back_at = ledger.now.plus_seconds(86_400);
    ledger.wait(86_400 + usage::MAX_LOOKBACK_S + 1);
    ledger.run(ledger.request(2, LTC_WALLET, 10_000));

    let (mut arrivals, mut state) = (Arrivals::default(), State::default());
    let mut late = Vec::new();
    for entry in &ledger.history {
        let now = entry.time.max(back_at);
        state
            .evolve_each(entry, |state, event| arrivals.track(event, state, signer(1), now))
            .unwrap();
        late.push(arrivals.late().len());
    }
    assert!(late.ends_with(&[1, 0]), "{late:?}");
}

#[test]
fn the_journals_encoding_does_not_change() {
    let id = "00000000-0000-0000-0000-000000000002";
    for (start, name) in
        [(WaitStart::Change(POLICY), "change"), (WaitStart::Listed(POLICY), "listed")]
    {
        let arrival = Arrival { start, starts_at: at(0) };
        let text = serde_json::to_string(&arrival).unwrap();
        let golden =
            format!(r#"{{"start":{{"{name}":"{id}"}},"starts_at":"2026-11-18T11:06:40.000000Z"}}"#);
        assert_eq!(text, golden);
        assert_eq!(serde_json::from_str::<Arrival>(&text).unwrap(), arrival);
    }
    let mark = ArrivalMark { position: 7, arrived_by: at(0) };
    let golden = r#"{"position":7,"arrived_by":"2026-11-18T11:06:40.000000Z"}"#;
    assert_eq!(serde_json::to_string(&mark).unwrap(), golden);
    assert_eq!(serde_json::from_str::<ArrivalMark>(golden).unwrap(), mark);
}

/// A first proposal sets a veto period of an hour. A second change is then approved and enacted,
/// but the signer receives the whole log only at the end, so it waits another hour. Cosignatures
/// from the time of the approval end that wait, unless the change itself added a witness.
#[test]
fn a_backdated_change_waits_and_new_witnesses_cannot_vouch_for_it() {
    let set_period = |policy_delay_s| {
        let quorums = GovernanceQuorums { policy_delay_s, ..quorums(2, "board") };
        Subject::from(UserChange::ChangeQuorums(quorums))
    };
    let new_witness = SignerChange::Enroll(simulated_signer(9)).into();
    for (change, is_provable) in [(set_period(0), true), (new_witness, false)] {
        let mut ledger = TestLedger::on(Network::ETHEREUM);
        let (dated, expires_at) = (ledger.now, ledger.in_an_hour());
        for (proposal, subject) in [(ProposalId(PAYMENT.0), set_period(3_600)), (POLICY, change)] {
            ledger.run(Command::Propose { proposal, subject, initiator: INITIATOR, expires_at });
            ledger.approve(proposal, &[ANN, BEN]);
        }
        ledger.wait(3_600);
        ledger.run(Command::EnactProposal { proposal: POLICY });

        let (mut arrivals, mut state, now) = (Arrivals::default(), State::default(), ledger.now);
        for entry in &ledger.history {
            state
                .evolve_each(entry, |state, event| arrivals.track(event, state, signer(1), now))
                .unwrap();
        }
        assert!(arrivals.require_delays_elapsed(PAYMENT, 0, now.plus_seconds(3_599)).is_err());
        assert_eq!(arrivals.require_delays_elapsed(PAYMENT, 0, now.plus_seconds(3_600)), Ok(()));
        arrivals.apply_witnessed_mark(
            ArrivalMark { position: state.head.position.get(), arrived_by: dated },
            now,
        );
        assert_eq!(arrivals.require_delays_elapsed(PAYMENT, 0, now).is_ok(), is_provable);
    }
}
