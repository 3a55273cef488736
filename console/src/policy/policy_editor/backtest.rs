//! Backtests a draft policy: shows which of the latest withdrawals it would have decided
//! differently.
//!
//! A page can't rebuild the state at the time of each request, as the server's command does. So it
//! evaluates the policy in force and the draft on the same inputs, and any difference is due to the
//! draft.

use askama::Template;
use strongroom_api::{
    application::backtest::{PastRequest, PolicyUnderTest},
    failure::ApiError,
    op::Op,
};
use strongroom_domain::{
    governance::ActiveGovernance,
    policy::{Policy, PolicyDecision},
    usage::{CountedRequest, Usage},
};
use strongroom_projections::{TransferRow, TransferState, TransferType};

use crate::{
    escape::{Markup, markup},
    format::{self, Tone, check_name, state_as},
    frame::PageContext,
    policy::rule_summary::time_span,
};

/// How many of the latest withdrawals are tested. Each costs one read of the log.
pub(super) const MAX_WITHDRAWALS: u32 = 250;
/// How many differing results are listed.
const MAX_LISTED: usize = 20;

#[derive(Template)]
#[template(path = "policy-backtest.html")]
struct BacktestReport<'a> {
    context: &'a PageContext,
    same: usize,
    newly_blocked: usize,
    newly_allowed: usize,
    /// Allowed by both policies, but with other approvers, delays or checks.
    other_requirements: usize,
    /// Newest first: each withdrawal, with its result under the policy in force and the draft.
    differing: Vec<(&'a TransferRow, Markup, Markup)>,
    /// Whether there may be older withdrawals.
    is_partial: bool,
}

#[derive(Template)]
#[template(ext = "html", source = "<div>{{ state }}<small>{{ detail }}</small></div>")]
struct DecisionCell {
    state: Markup,
    detail: String,
}

/// Returns `true` if the user may read every withdrawal, which velocity limits need.
pub(super) fn is_available(context: &PageContext) -> bool {
    context.may(Op::ReadTransfers) && context.caller.clients.is_none()
}

pub(super) async fn run(
    context: &PageContext,
    governance: &ActiveGovernance,
    draft: &Policy,
) -> Result<Markup, ApiError> {
    let filter = TransferRow::r#type.equals(TransferType::Withdrawal);
    let rows: Vec<TransferRow> = context.newest(filter, MAX_WITHDRAWALS).await?;
    let policies = [&governance.policy, draft].map(|own| PolicyUnderTest::new(own, governance));
    let mut usage = Usage::default();
    let mut report = BacktestReport {
        context,
        same: 0,
        newly_blocked: 0,
        newly_allowed: 0,
        other_requirements: 0,
        differing: Vec::new(),
        is_partial: u32::try_from(rows.len()) == Ok(MAX_WITHDRAWALS),
    };
    for row in rows.iter().rev() {
        // A withdrawal that was refused before the policy was evaluated has no request.
        let Some(request) = context.application.past_request(row.position).await? else {
            continue;
        };
        let PastRequest { at, requested } = &request;
        let priced = requested.decision.priced.as_ref();
        // The state is locked for one request at a time, so that the backtest can't stall writes.
        let decisions = context.state(|state| {
            policies.each_ref().map(|own| own.evaluate(&request, state, &usage, priced))
        });
        if let [Some(current), Some(proposed)] = &decisions {
            report.add(row, current, proposed);
        }
        if counts_toward_limits(row.state) {
            usage.count(CountedRequest::from_event(requested, *at));
        }
    }
    report.differing.reverse();
    report.differing.truncate(MAX_LISTED);
    let html = report.render().map_err(|error| ApiError::Corrupt(error.to_string()))?;
    Ok(askama::filters::Safe(html))
}

/// Returns `true` if a withdrawal in this state still counts toward velocity limits.
const fn counts_toward_limits(state: TransferState) -> bool {
    match state {
        TransferState::PendingScreening
        | TransferState::PendingApproval
        | TransferState::Approved
        | TransferState::Signing
        | TransferState::Signed
        | TransferState::Broadcast
        | TransferState::Confirmed
        | TransferState::Failed
        | TransferState::CanceledOnChain => true,
        TransferState::Blocked
        | TransferState::Rejected
        | TransferState::Canceled
        | TransferState::Expired
        | TransferState::Stopped => false,
    }
}

impl<'a> BacktestReport<'a> {
    fn add(&mut self, row: &'a TransferRow, current: &PolicyDecision, proposed: &PolicyDecision) {
        let requires_same = current.quorums == proposed.quorums
            && current.delay_s == proposed.delay_s
            && current.checks == proposed.checks;
        match (current.allowed().is_ok(), proposed.allowed().is_ok()) {
            (true, false) => self.newly_blocked += 1,
            (false, true) => self.newly_allowed += 1,
            (true, true) if !requires_same => self.other_requirements += 1,
            _ => {
                self.same += 1;
                return;
            }
        }
        self.differing.push((row, self.cell(current), self.cell(proposed)));
    }

    fn cell(&self, decision: &PolicyDecision) -> Markup {
        if let Err(refusal) = decision.allowed() {
            let detail = self.context.presenter.message(&refusal.reason);
            return markup(&DecisionCell { state: state_as(Tone::Stopped, "Blocked"), detail });
        }
        let mut needs = vec![format!("{} approvals", decision.quorums.approvals())];
        needs.extend(
            (decision.delay_s > 0).then(|| format!("delay of {}", time_span(decision.delay_s))),
        );
        needs.extend(decision.checks.keys().map(check_name));
        markup(&DecisionCell {
            state: state_as(Tone::Success, "Allowed"),
            detail: needs.join(", "),
        })
    }

    const fn differences(&self) -> usize {
        self.newly_blocked + self.newly_allowed + self.other_requirements
    }
}
