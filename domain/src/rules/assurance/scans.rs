//! Verifies observers' scans: signed statements that the log omits nothing from a range of blocks.
//!
//! The deposits that a recorded scan finalizes and prunes are in `state/finality.rs`.

use super::observers;
use crate::{
    aggregates::{
        assurance::{
            attestation::{AttestedFact, ObservedBy},
            reconciliation::ReconciliationEvent,
            scan::{Heights, MAX_GAPS, Scan, Scanned, SignedScans},
        },
        ledger::deposit::check_name,
        transfers::transfer::Transfer,
    },
    rules::{DecisionResult, Events, approval_message},
    state::{State, Stream},
};
use std::collections::BTreeSet;
use strongroom_primitives::{
    ErrorCode, Network, Position, Refusal, Timestamp, TransferId, UserId, reasons,
};

/// Verifies an observer's scans, and records those that are newer than its last, except for the
/// `skipped` networks and those that need none. A replayed or overtaken scan changes nothing.
pub(in crate::rules) fn record(
    state: &State,
    signed_scans: SignedScans,
    skipped: &BTreeSet<Network>,
    now: Timestamp,
) -> DecisionResult {
    let SignedScans { mut scans, log, signed } = signed_scans;
    let observer = observers::signing_observer(state, &signed, now)?;
    if log > state.head.position {
        return ErrorCode::AttestationInvalid.refuse(reasons::scan_ahead_of_log(log));
    }
    for scan in scans.values() {
        check_name(scan.block.hash.as_str())?;
        let is_valid = |gaps: &Heights| gaps.ranges().len() <= MAX_GAPS && gaps.is_canonical();
        if !is_valid(&scan.gaps) || !is_valid(&scan.unaccounted) {
            return ErrorCode::AttestationInvalid.refuse(reasons::scan_gaps_invalid(MAX_GAPS));
        }
    }
    let text = approval_message::scans(state.governance.in_force()?, &signed, &scans, log);
    if !approval_message::verify(&observer.key, &text, &signed.signature) {
        return ErrorCode::AttestationInvalid.refuse(reasons::scan_signature_invalid());
    }
    let author = ObservedBy::Observer(observer.id);
    scans.retain(|network, _| {
        !skipped.contains(network)
            && state.required_scans(*network) > 0
            && state.reconciliation.scans.is_new(*network, author, signed.at)
    });
    if scans.is_empty() {
        return Ok(Events::default());
    }
    let scanned = Scanned { author, scans, log, signed_at: signed.at };
    Ok(Events::one(Stream::Reconciliation, ReconciliationEvent::from(scanned)))
}

/// Checks that as many observers as must attest a reorg of a confirmed transfer have scanned its
/// block since it was booked. Any other transfer passes, and so does one that needs no observers.
///
/// # Errors
///
/// [`ErrorCode::ObserversMissing`] while scans are missing.
pub fn check_transfer_scanned(state: &State, id: TransferId) -> Result<(), Refusal> {
    let Transfer::Confirmed(payment) = state.transfer(id) else { return Ok(()) };
    let required = observers::required(state, AttestedFact::PaymentOrphaned(id)).unwrap_or(0);
    let network = payment.attempts.request.intent.network();
    let height = payment.confirmed.block.height;
    let scans = &state.reconciliation.scans;
    let count = scans.count(network, payment.booked_at, |scan| scan.covers_transfers(height));
    match usize::from(required).saturating_sub(count) {
        0 => Ok(()),
        missing => ErrorCode::ObserversMissing.refuse(reasons::scans_missing(height, missing)),
    }
}

/// Returns whether `scan` would bring a deposit or transfer closer to being finalized: it covers
/// one that needs more scans, and that the observer's latest scan doesn't vouch for.
pub fn awaits_scan(state: &State, network: Network, observer: UserId, scan: &Scan) -> bool {
    let mut latest = state.reconciliation.scans.latest(network);
    let own = latest.find(|(author, ..)| *author == ObservedBy::Observer(observer));
    let is_news = |height: u64, booked_at: Position, covers: fn(&Scan, u64) -> bool| {
        covers(scan, height)
            && own.is_none_or(|(_, own, log)| log < booked_at || !covers(own, height))
    };
    let blocks = state.unfinalized.get(&network).filter(|_| scan.first <= scan.block.height);
    let blocks = blocks.map(|blocks| blocks.range(scan.first..=scan.block.height));
    let has_deposit = blocks.into_iter().flatten().any(|(height, deposits)| {
        deposits.iter().any(|(_, booked_at)| is_news(*height, *booked_at, Scan::covers_deposits))
    });
    has_deposit
        || state.unfinalized_transfers(network).any(|(id, block)| {
            let Transfer::Confirmed(payment) = state.transfer(id) else { return false };
            is_news(block.height, payment.booked_at, Scan::covers_transfers)
                && check_transfer_scanned(state, id).is_err()
        })
}
