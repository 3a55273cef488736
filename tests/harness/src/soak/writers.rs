//! Checks that the writes which several servers acknowledged form one history with one writer at a
//! time.

use std::collections::BTreeMap;

use strongroom_store::RawOutcome;

use super::payer::Acknowledgment;

/// Returns the violations. The log has one outcome per idempotency key, with the position of its
/// entry, and the writer must change exactly once per takeover.
pub(super) fn violations(
    acknowledgments: &[Acknowledgment],
    outcomes: &[RawOutcome],
    takeovers: usize,
) -> Vec<String> {
    let positions: BTreeMap<_, _> =
        outcomes.iter().map(|stored| (stored.idempotency.key.as_str(), stored.position)).collect();
    let mut violations = Vec::new();
    // For a retry, the server that responded isn't necessarily the one that wrote.
    let mut written = Vec::new();
    for write in acknowledgments {
        match positions.get(write.key.as_str()) {
            None => violations.push(format!("acknowledged, but not in the log: {write:?}")),
            Some(Some(position)) if write.is_first_delivery => written.push((*position, write)),
            Some(_) => {}
        }
    }
    written.sort_by_key(|(position, _)| *position);
    let mut last_sent = None;
    for (position, write) in &written {
        if last_sent > Some(write.received) {
            violations.push(format!("entry {position} follows one that was requested after it"));
        }
        last_sent = last_sent.max(Some(write.sent));
    }
    let changes = written.windows(2).filter(|pair| pair[0].1.server != pair[1].1.server).count();
    if changes != takeovers {
        violations.push(format!("the writer changed {changes} times in {takeovers} takeovers"));
    }
    violations
}
