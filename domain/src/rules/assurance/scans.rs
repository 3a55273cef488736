//! Verifies observers' scans: signed statements that the log omits nothing from a range of blocks.
//!
//! What a recorded scan finalizes and prunes is in `state/finality.rs`.

use super::observers;
use crate::{
    aggregates::{
        assurance::{
            attestation::ObservedBy,
            reconciliation::ReconciliationEvent,
            scan::{MAX_GAPS, Scanned, SignedScans},
        },
        ledger::deposit::check_name,
    },
    rules::{DecisionResult, Events, approval_message},
    state::{State, Stream},
};
use std::collections::BTreeSet;
use strongroom_primitives::{ErrorCode, Network, Timestamp, reasons};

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
        if scan.gaps.ranges().len() > MAX_GAPS || !scan.gaps.is_canonical() {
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
