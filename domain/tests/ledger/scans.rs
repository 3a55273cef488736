//! Tests that only observers' scans finalize and prune, never the server's heights or counts
//! (decision 0084).
//!
//! A *scan* is an observer's signed statement that the log omits no deposit and no reorg from a
//! range of blocks, except in its *gaps*. The blocks that enough scans cover form the *cursor*. The
//! fixtures enroll three observers and require two.

use crate::{
    commands::*,
    gas_station::total,
    golden::same_text,
    governance::proposal_id,
    institution::suspend,
    ledger::*,
    names::*,
    observers::{observed_ledger, see},
    policy::enact,
    rules::tightened,
};
use strongroom_domain::{
    Command, DepositId, ErrorCode, Network, Position, RETENTION_S, approval_message,
    attestation::{AttestedFact, ObservedBy},
    deposit::{Deposit, DepositSeen},
    reasons,
    scan::{Heights, MAX_CURSOR_RANGES, MAX_GAPS, Scan, ScanCursor, SignedScans},
};
use strongroom_domain_testkit::observers::{
    FIRST, SECOND, THIRD, record_scans, scan_up_to, sign_scans,
};

/// A UTXO network, on which no balance deposit could recover a deposit that is refused.
const NETWORK: Network = Network::LITECOIN_REGTEST;
/// The client's balance in the fixtures, from deposits in blocks 1 to 3.
const FUNDED: u128 = 1_800_000;
/// The amount of every [`payment`].
const AMOUNT: u128 = 5_000;

/// Payment `n` to the client's address, in the block at `height`.
fn payment(n: u8, height: u64) -> DepositSeen {
    let mut payment = seen(LTC_WALLET, n, AMOUNT).1;
    payment.block.height = height;
    payment
}

fn report(seen: DepositSeen) -> Command {
    Command::SeeDeposit { deposit: DepositId::derive(NETWORK, &seen.locator), seen }
}

/// Reports and credits a deposit, with the highest count of confirmations that a server can claim.
fn credit(ledger: &mut TestLedger, seen: DepositSeen) -> DepositId {
    let deposit = see(ledger, seen);
    ledger.run_attested(Command::CreditDeposit { deposit, confirmations: u32::MAX });
    assert!(matches!(ledger.state.deposits[&deposit], Deposit::Credited(_)));
    deposit
}

fn is_finalized(ledger: &TestLedger, deposit: DepositId) -> bool {
    ledger.state.deposits[&deposit] == Deposit::Finalized
}

fn cursor(ledger: &TestLedger) -> Option<ScanCursor> {
    ledger.state.reconciliation.scans.cursor(NETWORK).cloned()
}

fn heights(heights: &[u64]) -> Heights {
    heights.iter().map(|height| *height..=*height).collect()
}

/// Scans up to `height`, and again once the finalized deposits are due for pruning.
fn scan_and_prune(ledger: &mut TestLedger, height: u64) {
    ledger.scan(NETWORK, height);
    ledger.wait(RETENTION_S + 3_600);
    ledger.scan(NETWORK, height);
}

/// Credits one deposit a day for 30 days, each 1 000 blocks after the last. `scan` returns what
/// observers then record, given that day's height.
fn credit_for_a_month(ledger: &mut TestLedger, scan: impl Fn(u64) -> Option<Scan>) {
    for day in 1..=30 {
        ledger.wait(86_400);
        let height = 1_000 * u64::from(day);
        credit(ledger, payment(50 + day, height));
        if let Some(scan) = scan(height) {
            ledger.scan_by(NETWORK, &scan, &[FIRST, SECOND]);
        }
    }
}

/// Confirms withdrawal 1, and returns the command that finalizes it and the height of its block.
fn confirm_withdrawal(ledger: &mut TestLedger) -> (Command, u64) {
    ledger.approve_transfer(1, LTC_WALLET, 500_000);
    // Some fixtures have a time lock.
    ledger.wait(600);
    ledger.run(ledger.attempt(1, 1));
    ledger.run(signed(1, 1));
    ledger.run(broadcast(1, 1));
    ledger.run_attested(confirm(1, 1, 500_000, Some(7_000)));
    let (transfer, block) = ledger.state.unfinalized_transfers(NETWORK).next().unwrap();
    (Command::FinalizeTransfers([transfer].into()), block.height)
}

#[test]
fn a_deposit_that_is_withheld_for_30_days_is_credited_once() {
    let scans: [fn(u64) -> Option<Scan>; 4] = [
        // Observers list its block as a gap.
        |height| Some(scan_up_to(height, &[10])),
        // They stop before its block.
        |_| Some(scan_up_to(9, &[])),
        // They were started after its block.
        |height| Some(Scan { first: 11, ..scan_up_to(height, &[]) }),
        // The server withholds their scans too.
        |_| None,
    ];
    for scan in scans {
        let mut ledger = observed_ledger();
        credit_for_a_month(&mut ledger, scan);
        let deposit = credit(&mut ledger, payment(10, 10));
        assert_eq!(ledger.execute(report(payment(10, 10))), Ok(vec![]));
        scan_and_prune(&mut ledger, 30_000);
        // Each entry prunes a bounded number of items.
        ledger.scan(NETWORK, 30_000);
        assert!(!ledger.state.deposits.contains_key(&deposit));
        ledger.refused(report(payment(10, 10)), ErrorCode::DepositState);
        assert_eq!(total(&ledger, LTC_ACCOUNT), FUNDED + 31 * AMOUNT);
    }
}

#[test]
fn a_gap_delays_no_other_block_and_keeps_its_own_deposits() {
    let mut ledger = observed_ledger();
    let [in_gap, after_gap] = [10, 11].map(|n| credit(&mut ledger, payment(n, n.into())));
    credit_for_a_month(&mut ledger, |height| Some(scan_up_to(height, &[10])));
    assert!(!ledger.state.deposits.contains_key(&after_gap), "it is pruned");
    ledger.refused(report(payment(11, 11)), ErrorCode::DepositState);
    let unfinalized = ledger.state.unfinalized_deposits(NETWORK, 0..=u64::MAX);
    assert_eq!(unfinalized.map(|(id, _)| id).collect::<Vec<_>>(), [in_gap]);
    assert_eq!(ledger.execute(report(payment(10, 10))), Ok(vec![]));
    assert_eq!(total(&ledger, LTC_ACCOUNT), FUNDED + 32 * AMOUNT);
}

/// Otherwise the server could revert a deposit, and keep it out of the log until its block is pruned.
#[test]
fn the_server_cannot_erase_an_attested_deposit() {
    let mut ledger = observed_ledger();
    let credited = credit(&mut ledger, payment(10, 10));
    let attested = see(&mut ledger, payment(11, 11));
    ledger.attest(AttestedFact::Deposit(attested));
    for deposit in [credited, attested] {
        ledger.refused(Command::RevertDeposit { deposit }, ErrorCode::ObserversMissing);
    }
    credit_for_a_month(&mut ledger, |height| Some(scan_up_to(height, &[])));
    ledger.refused(Command::RevertDeposit { deposit: attested }, ErrorCode::ObserversMissing);
    assert_eq!(credit(&mut ledger, payment(11, 11)), attested);
    assert_eq!(total(&ledger, LTC_ACCOUNT), FUNDED + 32 * AMOUNT);
}

/// Otherwise the server could hold back the scans that vouch for the deposit, revert it, and then
/// record them. Its block would be pruned without it.
#[test]
fn the_server_cannot_erase_a_deposit_that_was_credited_before_observers_were_required() {
    let mut ledger = TestLedger::funded();
    let deposit = credit(&mut ledger, payment(10, 10));
    let mut ledger = ledger.with_observers();
    ledger.refused(Command::RevertDeposit { deposit }, ErrorCode::ObserversMissing);
    ledger.run_attested(Command::RevertDeposit { deposit });
    assert_eq!(total(&ledger, LTC_ACCOUNT), FUNDED);
}

#[test]
fn a_higher_number_keeps_the_cursor_and_applies_to_what_is_not_finalized() {
    let mut ledger = observed_ledger();
    let deposit = credit(&mut ledger, payment(10, 10));
    ledger.scan(NETWORK, 9);
    let before = cursor(&ledger);
    ledger.run(tightened(&ledger, |policy| policy.observers.extend([(NETWORK, 3)])));
    ledger.scan(NETWORK, 10);
    assert_eq!((cursor(&ledger), is_finalized(&ledger, deposit)), (before, false));
    ledger.scan_by(NETWORK, &scan_up_to(10, &[]), &[THIRD]);
    assert!(is_finalized(&ledger, deposit));
}

/// Otherwise a later reorg would leave a shortfall, because a finalized deposit can't be reverted.
#[test]
fn a_fabricated_count_of_confirmations_finalizes_nothing() {
    for mut ledger in [TestLedger::funded(), observed_ledger()] {
        let deposit = credit(&mut ledger, payment(10, 10));
        credit(&mut ledger, payment(11, 1 << 40));
        ledger.run_attested(Command::RevertDeposit { deposit });
        assert_eq!(total(&ledger, LTC_ACCOUNT), FUNDED + AMOUNT);
    }
}

/// Only scans of their blocks can finalize these deposits. If one were pruned, every real height
/// would be refused as too old.
#[test]
fn fabricated_heights_weeks_apart_prune_nothing() {
    for mut ledger in [TestLedger::funded(), TestLedger::funded().with_observers()] {
        for week in 1..=3 {
            let invented = credit(&mut ledger, payment(10 + week, (1 << 40) + u64::from(week)));
            if ledger.state.required_scans(NETWORK) > 0 {
                scan_and_prune(&mut ledger, 1_000);
            }
            ledger.wait(RETENTION_S + 3_600);
            assert!(!is_finalized(&ledger, invented));
        }
        credit(&mut ledger, payment(20, 10));
        assert_eq!(total(&ledger, LTC_ACCOUNT), FUNDED + 4 * AMOUNT);
    }
}

#[test]
fn a_deposit_is_finalized_by_enough_scans_of_its_block() {
    let mut ledger = observed_ledger();
    let [deposit, later] = [10, 11].map(|n| credit(&mut ledger, payment(n, n.into())));
    ledger.scan_by(NETWORK, &scan_up_to(11, &[]), &[FIRST, FIRST]);
    ledger.scan_by(NETWORK, &scan_up_to(9, &[]), &[SECOND]);
    assert!(!is_finalized(&ledger, deposit));
    ledger.scan_by(NETWORK, &scan_up_to(10, &[]), &[THIRD]);
    assert!(is_finalized(&ledger, deposit));
    assert_eq!(ledger.execute(report(payment(10, 10))), Ok(vec![]));
    ledger.refused(Command::RevertDeposit { deposit }, ErrorCode::DepositState);
    ledger.run_attested(Command::RevertDeposit { deposit: later });
}

#[test]
fn a_transfer_is_finalized_by_enough_scans_of_its_block() {
    let mut ledger = observed_ledger();
    let (finalization, height) = confirm_withdrawal(&mut ledger);
    let reason = |ledger: &mut TestLedger| ledger.execute(finalization.clone()).unwrap_err().reason;
    assert_eq!(reason(&mut ledger), reasons::scans_missing(height, 2));
    ledger.scan_by(NETWORK, &scan_up_to(height, &[]), &[FIRST]);
    ledger.scan(Network::ETHEREUM_DEV, height);
    for scan in [scan_up_to(height - 1, &[]), scan_up_to(height + 1, &[height])] {
        ledger.scan_by(NETWORK, &scan, &[SECOND]);
        assert_eq!(reason(&mut ledger), reasons::scans_missing(height, 1));
    }
    // An observer that was started later still checks the blocks of open transfers.
    ledger.scan_by(NETWORK, &Scan { first: height + 1, ..scan_up_to(height + 1, &[]) }, &[SECOND]);
    ledger.run(finalization);
    assert!(ledger.state.open_transfers.is_empty());
}

/// A token's issuer can fake such a payment in every block.
#[test]
fn an_unaccounted_payment_holds_up_no_transfer_in_its_block() {
    let mut ledger = observed_ledger();
    let (finalization, height) = confirm_withdrawal(&mut ledger);
    let scan = Scan { unaccounted: heights(&[height]), ..scan_up_to(height + 1, &[]) };
    ledger.scan_by(NETWORK, &scan, &[FIRST, SECOND]);
    ledger.run(finalization);
    assert_eq!(cursor(&ledger).unwrap().gaps, heights(&[height]));
}

#[test]
fn a_network_without_observers_finalizes_transfers_and_prunes_no_deposit() {
    let mut ledger = TestLedger::funded().with_observers_on([Network::ETHEREUM_DEV]);
    let (finalization, _) = confirm_withdrawal(&mut ledger);
    ledger.run(finalization);
    let before = total(&ledger, LTC_ACCOUNT);
    credit_for_a_month(&mut ledger, |height| Some(scan_up_to(height, &[])));
    assert_eq!((cursor(&ledger), ledger.state.closed.deposits), (None, 0));
    assert_eq!(ledger.execute(report(payment(51, 1_000))), Ok(vec![]));
    credit(&mut ledger, payment(10, 1));
    assert_eq!(total(&ledger, LTC_ACCOUNT), before + 31 * AMOUNT);
}

#[test]
fn the_cursor_grows_by_what_enough_scans_cover_and_never_shrinks() {
    let mut ledger = observed_ledger();
    ledger.scan_by(NETWORK, &Scan { first: 5, ..scan_up_to(30, &[10]) }, &[FIRST]);
    assert_eq!(cursor(&ledger), None);
    ledger.scan_by(NETWORK, &scan_up_to(20, &[12]), &[SECOND]);
    assert_eq!(
        cursor(&ledger),
        Some(ScanCursor { first: 5, height: 20, gaps: heights(&[10, 12]) })
    );
    ledger.scan_by(NETWORK, &scan_up_to(1 << 40, &[10]), &[THIRD]);
    let advanced = Some(ScanCursor { first: 0, height: 30, gaps: heights(&[10]) });
    assert_eq!(cursor(&ledger), advanced);
    ledger.scan_by(NETWORK, &scan_up_to(8, &[6]), &[FIRST, SECOND]);
    ledger.run(suspend(OLA, THIRD));
    assert_eq!(cursor(&ledger), advanced);
}

#[test]
fn one_observer_cannot_fragment_the_cursor_without_limit() {
    let mut ledger = observed_ledger();
    ledger.scan_by(NETWORK, &scan_up_to(100_000, &[]), &[FIRST]);
    for first in (0..20_000).step_by(1_000) {
        let gaps: Vec<u64> = (first + 1..).step_by(2).take(MAX_GAPS).collect();
        ledger.scan_by(NETWORK, &Scan { first, ..scan_up_to(first + 600, &gaps) }, &[SECOND]);
    }
    assert!(cursor(&ledger).unwrap().covered().ranges().len() <= MAX_CURSOR_RANGES);
    ledger.scan_by(NETWORK, &scan_up_to(100_000, &[]), &[THIRD]);
    let whole = ScanCursor { first: 0, height: 100_000, gaps: Heights::default() };
    assert_eq!(cursor(&ledger), Some(whole));
}

/// The server could hold back an attestation until a reorg has removed its block and observers have
/// scanned past it.
#[test]
fn a_scan_finalizes_nothing_that_was_booked_after_it_was_signed() {
    let mut ledger = observed_ledger();
    let held = [FIRST, SECOND].map(|by| ledger.signed_scan(by, NETWORK, scan_up_to(1_000, &[])));
    let deposit = credit(&mut ledger, payment(10, 10));
    let (finalization, _) = confirm_withdrawal(&mut ledger);
    for scans in held {
        ledger.run(record_scans(scans));
    }
    assert!(cursor(&ledger).unwrap().covers(10) && !is_finalized(&ledger, deposit));
    ledger.refused(finalization.clone(), ErrorCode::ObserversMissing);
    ledger.scan(NETWORK, 1_000);
    assert!(is_finalized(&ledger, deposit));
    ledger.run(finalization);
}

#[test]
fn a_scan_from_before_a_reorg_does_not_finalize_the_deposit_after_it() {
    let mut ledger = observed_ledger();
    let deposit = credit(&mut ledger, payment(10, 10));
    ledger.scan_by(NETWORK, &scan_up_to(10, &[]), &[FIRST]);
    ledger.run_attested(Command::RevertDeposit { deposit });
    credit(&mut ledger, payment(10, 10));
    ledger.scan_by(NETWORK, &scan_up_to(10, &[]), &[SECOND]);
    assert!(!is_finalized(&ledger, deposit));
}

/// Mirrors alert if scans stop, so an old one must not pass for a new one.
#[test]
fn a_replayed_or_held_back_scan_is_no_sign_of_life() {
    let mut ledger = observed_ledger();
    let overtaken = ledger.signed_scan(FIRST, NETWORK, scan_up_to(20, &[]));
    ledger.wait(600);
    let held = ledger.signed_scan(FIRST, NETWORK, scan_up_to(30, &[]));
    ledger.wait(86_400);
    ledger.run(record_scans(held.clone()));
    // This discards the scan, but not its time.
    ledger.run(suspend(OLA, THIRD));
    for replayed in [&overtaken, &held] {
        assert_eq!(ledger.execute(record_scans(replayed.clone())), Ok(vec![]));
    }
    let times: Vec<_> = ledger.state.reconciliation.scans.signing_times(NETWORK).collect();
    assert_eq!(times, [(ObservedBy::Observer(FIRST), held.signed.at)]);
}

#[test]
fn only_the_scans_of_active_observers_count() {
    let mut ledger = observed_ledger();
    let scan = scan_up_to(10, &[]);
    let by_approver = ledger.signed_scan(ANN, NETWORK, scan.clone());
    ledger.refused(record_scans(by_approver), ErrorCode::RoleMissing);
    ledger.scan_by(NETWORK, &scan, &[FIRST]);
    ledger.run(suspend(OLA, FIRST));
    let by_suspended = ledger.signed_scan(FIRST, NETWORK, scan.clone());
    ledger.refused(record_scans(by_suspended), ErrorCode::UserSuspended);
    ledger.scan_by(NETWORK, &scan, &[SECOND]);
    assert_eq!(cursor(&ledger), None);
}

#[test]
fn the_signature_covers_every_field_the_depths_and_the_history() {
    let mut ledger = TestLedger::funded().with_observers();
    let signed = ledger.signed_scan(FIRST, NETWORK, scan_up_to(20, &[10]));
    let of_scan: [fn(&mut Scan); 5] = [
        |scan| scan.first = 1,
        |scan| scan.block.height = 21,
        |scan| scan.block.hash = "other".into(),
        |scan| scan.gaps = Heights::default(),
        |scan| scan.unaccounted = heights(&[11]),
    ];
    let mut altered = Vec::from(of_scan.map(|change| {
        let mut altered = signed.clone();
        change(altered.scans.get_mut(&NETWORK).unwrap());
        altered
    }));
    let scans = [(Network::ETHEREUM_DEV, signed.scans[&NETWORK].clone())].into();
    altered.push(SignedScans { scans, ..signed.clone() });
    altered.push(SignedScans { log: Position::FIRST, ..signed.clone() });
    let mut later = signed.clone();
    later.signed.at = later.signed.at.plus_seconds(1);
    altered.push(later);
    let mut ledgers = [ledger.clone(), ledger.clone()];
    enact(&mut ledgers[0], proposal_id(1), |policy| {
        policy.finalized_after.extend([(NETWORK, 101)]);
    });
    let certificate = ledger.certificate(1, &[ANN, BEN]);
    ledgers[1].run(Command::RollBackLog(certificate));
    let invalid = |ledger: &mut TestLedger, scans| {
        let refusal = ledger.execute(record_scans(scans)).unwrap_err();
        assert_eq!(refusal.reason, reasons::scan_signature_invalid());
    };
    for scans in altered {
        invalid(&mut ledger, scans);
    }
    for changed in &mut ledgers {
        invalid(changed, signed.clone());
    }
    ledger.run(record_scans(signed));
}

#[test]
fn a_scan_of_a_longer_log_or_with_malformed_gaps_is_refused() {
    let mut ledger = observed_ledger();
    let mut longer = ledger.clone();
    credit(&mut longer, payment(10, 10));
    let ahead = longer.signed_scan(FIRST, NETWORK, scan_up_to(20, &[]));
    let refusal = ledger.execute(record_scans(ahead)).unwrap_err();
    assert_eq!(refusal.reason, reasons::scan_ahead_of_log(longer.state.head.position));
    let too_many: Heights = (0..).step_by(2).take(MAX_GAPS + 1).map(|gap: u64| gap..=gap).collect();
    let unsorted: Heights = serde_json::from_str("[[7,8],[1,2]]").unwrap();
    let with_gaps = |gaps| Scan { gaps, ..scan_up_to(1_000, &[]) };
    for gaps in [too_many.clone(), unsorted] {
        let scans = ledger.signed_scan(FIRST, NETWORK, with_gaps(gaps));
        let refusal = ledger.execute(record_scans(scans)).unwrap_err();
        assert_eq!(refusal.reason, reasons::scan_gaps_invalid(MAX_GAPS));
    }
    ledger.scan_by(NETWORK, &with_gaps(too_many.coarsened_to(MAX_GAPS)), &[FIRST]);
}

/// The server skips a network whose node is behind.
#[test]
fn a_skipped_network_delays_no_other() {
    let mut ledger = observed_ledger();
    let both = [NETWORK, Network::ETHEREUM_DEV].map(|network| (network, scan_up_to(20, &[])));
    for observer in [FIRST, SECOND] {
        let scans = sign_scans(&ledger.state, observer, ledger.now, both.clone().into());
        ledger.run(Command::RecordScans { scans, skipped: [NETWORK].into() });
    }
    let cursor_of = |network| ledger.state.reconciliation.scans.cursor(network).is_some();
    assert_eq!([NETWORK, Network::ETHEREUM_DEV].map(cursor_of), [false, true]);
}

/// A compromised server reports a pruned deposit in a recent block or in a gap, reverts it, and
/// reports it again in its real block. Observers would attest that last report because it is true,
/// so the domain must refuse it.
#[test]
fn a_pruned_deposit_is_not_credited_again_through_a_reorg() {
    let mut ledger = observed_ledger();
    let deposit = credit(&mut ledger, payment(10, 10));
    credit_for_a_month(&mut ledger, |height| Some(scan_up_to(height, &[5])));
    for invented in [5, 40_000] {
        ledger.run(report(payment(10, invented)));
        ledger.run(Command::RevertDeposit { deposit });
        let refusal = ledger.execute(report(payment(10, 10))).unwrap_err();
        assert_eq!(refusal.reason, reasons::deposit_block_pruned(10));
    }
}

#[test]
fn golden_scan_message_matches_its_golden_file() {
    let ledger = observed_ledger();
    let scans =
        [(NETWORK, scan_up_to(20, &[4, 5, 9])), (Network::ETHEREUM_DEV, scan_up_to(30, &[]))];
    let SignedScans { scans, log, signed } =
        sign_scans(&ledger.state, FIRST, ledger.now, scans.into());
    let governance = ledger.state.governance.in_force().unwrap();
    same_text("scan.v1.txt", &approval_message::scans(governance, &signed, &scans, log));
}
