//! Backtests a proposed policy against past transfer requests, each evaluated with the log's state
//! at that time. Knock-on effects of a different decision aren't simulated.

use std::collections::BTreeMap;

use strongroom_domain::{
    Event, RecordedEntry, State,
    policy::{AllowlistDates, Policy, PolicyContext, PolicyDecision, PolicyInput},
    reason::ReasonRenderer,
    transfer::{Requested, TransferEvent},
};

/// The result of re-evaluating one past request.
#[derive(serde::Serialize)]
pub(crate) struct BacktestResult {
    /// A description of the request: its entry, amount, destination and transfer.
    pub(crate) request: String,
    /// One sentence for each difference between the two decisions.
    pub(crate) differences: Vec<String>,
}

/// Re-evaluates a transfer request under `policy`, given the state `before` its entry. Returns
/// `None` if the entry isn't a transfer request.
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
        // Use the latest price known at that time.
        priced: None,
        refills: *refills,
        context: PolicyContext {
            groups: &groups,
            destinations_since: &since,
            usage: &before.usage,
            // Only signers count usage by their own clock.
            late: None,
            prices: &before.prices,
            wallets: &before.wallets,
        },
    });
    // The proposed policy may list a token that the active policy doesn't.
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

/// Returns when each of the proposed policy's destinations was allowlisted. New ones count as
/// listed from the start, because their cooling-off period would otherwise deny every past request
/// to them.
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
        (false, true) => return vec!["was refused, would have been allowed".to_owned()],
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
        differences.push(format!("would have required {after} approvals instead of {before}"));
    } else if then.quorums != proposed.quorums {
        differences.push("would have required different approvers".to_owned());
    }
    differences
}
