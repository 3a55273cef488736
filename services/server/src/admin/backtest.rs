//! Compares how a proposed policy would have decided past requests, with the state of the log at that
//! time. It doesn't follow what a different decision would have changed later.

use std::collections::BTreeMap;

use strongroom_domain::{
    Event, RecordedEntry, State,
    policy::{AllowlistDates, Policy, PolicyContext, PolicyDecision, PolicyInput},
    reason::ReasonRenderer,
    transfer::{Requested, TransferEvent},
};

/// A past request, decided again.
pub(crate) struct BacktestResult {
    /// The request's entry, amount, destination and transfer.
    pub(crate) request: String,
    /// A sentence for each difference between the two policies.
    pub(crate) differences: Vec<String>,
}

/// Returns `None` if the entry doesn't request a transfer. `before` is the state before the entry.
pub(crate) fn backtest(
    policy: &Policy,
    before: &State,
    recorded: &RecordedEntry,
) -> Option<BacktestResult> {
    let requested = recorded.events.iter().find_map(|(_, event)| {
        let Event::Transfer(TransferEvent::Requested(requested)) = event else { return None };
        Some(requested)
    })?;
    let Requested { intent, initiator, client, refills, decision: then, .. } = requested;
    let governance = before.governance.in_force().ok()?;
    let wallet_tier = before.wallets.get(&intent.wallet)?.active().ok()?.tier;
    let groups = governance.groups();
    let since = since(policy, &governance.destinations_since);
    let proposed = policy.evaluate(&PolicyInput {
        intent,
        initiator: *initiator,
        client: *client,
        class: policy.class(&before.clients, *client),
        wallet_tier,
        at: recorded.time,
        // The newest price of that time counts.
        priced: None,
        refills: *refills,
        context: PolicyContext {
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
    let amount = policy.tokens.display_amount(intent.amount, intent.asset);
    let position = recorded.head.position;
    let call = intent.call.as_ref().map(|call| format!("call {} of ", call.function.name()));
    let request = format!(
        "entry {position}: {amount} to {}{} (transfer {})",
        call.unwrap_or_default(),
        intent.destination,
        intent.transfer
    );
    let renderer = ReasonRenderer::new(before).with_tokens(&policy.tokens);
    Some(BacktestResult { request, differences: differences(then, &proposed, &renderer) })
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

fn differences(
    then: &PolicyDecision,
    proposed: &PolicyDecision,
    renderer: &ReasonRenderer<'_>,
) -> Vec<String> {
    let refusals = proposed.verdicts.iter().filter(|verdict| !verdict.passed);
    let refusals = refusals.map(|verdict| {
        format!("would have been refused: {}: {}", verdict.rule, renderer.summary(&verdict.reason))
    });
    let mut differences: Vec<_> = refusals.collect();
    match (then.verdicts.iter().all(|verdict| verdict.passed), differences.is_empty()) {
        (false, false) => return Vec::new(),
        (false, true) => return vec!["was refused, would have been let through".to_owned()],
        (true, false) => return differences,
        (true, true) => {}
    }
    if then.delay_s != proposed.delay_s {
        let delay_s = proposed.delay_s;
        differences.push(format!("would have waited {delay_s} s instead of {} s", then.delay_s));
    }
    let before = then.quorums.approvals();
    let after = proposed.quorums.approvals();
    if before != after {
        differences.push(format!("would have asked for {after} approvals instead of {before}"));
    } else if then.quorums != proposed.quorums {
        differences.push("would have asked other users".to_owned());
    }
    differences
}
