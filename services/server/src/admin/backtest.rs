//! Backtests a proposed policy against past transfer requests, each evaluated with the log's state
//! at that time. Knock-on effects of a different decision aren't simulated.

use strongroom_api::application::backtest::{PastRequest, PolicyUnderTest};
use strongroom_domain::{
    RecordedEntry, State,
    policy::{Policy, PolicyDecision},
    reason::ReasonRenderer,
    transfer::Requested,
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
    let past = PastRequest::from_entry(recorded)?;
    let Requested { intent, decision: then, .. } = &past.requested;
    let under_test = PolicyUnderTest::new(policy, before.governance.in_force().ok()?);
    let proposed = under_test.evaluate(&past, before, &before.usage, None)?;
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
