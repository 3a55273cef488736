//! Compares how a proposed policy would have decided past requests, with the state of the log at that
//! time. It doesn't follow what a different decision would have changed later.

use std::collections::BTreeMap;

use serde::Serialize;
use strongroom_domain::{
    Event, Recorded, State, TransferId,
    policy::{AllowlistDates, Case, Facts, Policy, PolicyDecision},
    transfer::{Requested, TransferEvent},
};

#[derive(Debug, Serialize)]
pub struct Rehearsed {
    pub transfer: TransferId,
    /// The log entry that requested the transfer.
    pub position: u64,
    /// Amount and destination.
    pub what: String,
    /// How the two policies differ about this request. Empty: they don't.
    pub differences: Vec<Difference>,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case", tag = "difference")]
pub enum Difference {
    /// The request was allowed, and the proposed policy refuses it.
    Refused { reason: Vec<String> },
    /// The request was refused, and the proposed policy allows it.
    Allowed,
    /// The time lock has another length.
    Delay {
        /// In seconds.
        then: u64,
        /// In seconds.
        proposed: u64,
    },
    /// Another number of people must approve.
    Approvals { then: usize, proposed: usize },
    /// The same number of people must approve, but from other groups.
    OtherPeople,
}

/// Returns `None` if the entry doesn't request a transfer. `before` is the state before the entry.
pub fn rehearse(policy: &Policy, before: &State, recorded: &Recorded) -> Option<Rehearsed> {
    let requested = recorded.events.iter().find_map(|(_, event)| {
        let Event::Transfer(TransferEvent::Requested(requested)) = event else { return None };
        Some(requested)
    })?;
    let Requested { intent, maker, client, refills, decision: then, .. } = requested;
    let charter = before.charter.in_force().ok()?;
    let wallet_tier = before.wallets.get(&intent.wallet)?.holding().ok()?.tier;
    let groups = charter.groups();
    let since = since(policy, &charter.destinations_since);
    let proposed = policy.evaluate(&Case {
        intent,
        maker: *maker,
        client: *client,
        class: policy.class(&before.clients, *client),
        wallet_tier,
        at: recorded.time,
        // The newest price of that time counts.
        priced: None,
        refills: *refills,
        facts: Facts {
            groups: &groups,
            destinations_since: &since,
            usage: &before.usage,
            // Only signers count by their own clock.
            late: None,
            prices: &before.prices,
            wallets: &before.wallets,
        },
    });
    // The proposed policy may name the token, and the one in force not.
    let amount = policy.tokens.brief(intent.amount, intent.asset);
    Some(Rehearsed {
        transfer: intent.transfer,
        position: recorded.head.position.get(),
        what: format!("{amount} to {}", intent.destination),
        differences: differences(then, &proposed),
    })
}

/// Destinations that only the proposed policy lists count as listed since the beginning. Otherwise their cooling-off
/// would refuse all past requests to them.
fn since(policy: &Policy, in_force: &AllowlistDates) -> AllowlistDates {
    let mut since: AllowlistDates = BTreeMap::new();
    for destination in &policy.destinations {
        let listed = in_force.get(&destination.network);
        let listed = listed.and_then(|addresses| addresses.get(&destination.address)).copied();
        since
            .entry(destination.network)
            .or_default()
            .insert(destination.address.clone(), listed.unwrap_or_default());
    }
    since
}

fn differences(then: &PolicyDecision, proposed: &PolicyDecision) -> Vec<Difference> {
    let denied = |decision: &PolicyDecision| -> Vec<String> {
        let denied = decision.verdicts.iter().filter(|verdict| !verdict.passed);
        denied.map(|verdict| format!("{}: {}", verdict.rule, verdict.reason)).collect()
    };
    let refused_then = !denied(then).is_empty();
    let reason = denied(proposed);
    match (refused_then, !reason.is_empty()) {
        (true, true) => Vec::new(),
        (true, false) => vec![Difference::Allowed],
        (false, true) => vec![Difference::Refused { reason }],
        (false, false) => {
            let mut differences = Vec::new();
            if then.delay_s != proposed.delay_s {
                let then = then.delay_s;
                let proposed = proposed.delay_s;
                differences.push(Difference::Delay { then, proposed });
            }
            let before = then.quorums.approvals();
            let after = proposed.quorums.approvals();
            if before != after {
                differences.push(Difference::Approvals { then: before, proposed: after });
            } else if then.quorums != proposed.quorums {
                differences.push(Difference::OtherPeople);
            }
            differences
        }
    }
}
