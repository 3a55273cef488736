//! Auto-approvers in the attack simulator. An auto-approver is software that votes for a withdrawal
//! or book transfer only if the institution's accounting system has a matching *order*.
//!
//! This module runs the product's real checks against a simulated accounting system. An approval
//! without an order is a violation.

use serde_json::{Value, json};
use strongroom_cli::{CheckedApprovalMessage, VerifiedProposal};
use strongroom_domain::{
    AccountId, Amount, Command, Intent, ProposalId, UserId,
    approval_message::{self, Vote},
    call::Function,
    policy::Label,
    proposal::Subject,
    proposal_context,
};
use strongroom_eventlog::export::RawEntry;

use crate::{log::LogEnd, simulation::Simulation, tally::Reach};

/// What the server sends to an auto-approver about one proposal.
#[derive(Clone)]
struct ServedProposal {
    id: ProposalId,
    subject: Subject,
    message: String,
    entry: RawEntry,
}

impl ServedProposal {
    fn from_log(log: &LogEnd, id: ProposalId, approver: UserId) -> Option<Self> {
        let state = &log.state;
        let votes = state.proposals.get(&id)?.votes()?;
        let context = proposal_context(state, id).ok()?;
        let opening = log.history().find(|earlier| earlier.state.head == state.opened_at[&id])?;
        Some(Self {
            id,
            subject: votes.opened.subject.clone(),
            message: approval_message::approval(state, &context, votes, Vote::Approve, approver),
            entry: opening.raw_entry()?,
        })
    }
}

/// Returns the body with which the accounting system requested a withdrawal. It leaves the max fee
/// to the server.
fn withdrawal_order(intent: &Intent) -> Value {
    let invoice = intent.request.as_ref().map(|invoice| invoice.text.clone());
    let mut order = json!({
        "external_id": intent.external_id, "order_date": intent.order_date(),
        "account_id": intent.account, "fee_account_id": intent.fee_account,
        "wallet_id": intent.wallet, "asset": intent.asset, "amount": intent.amount,
        "subtract_fee": intent.subtract_fee, "priority": intent.priority, "call": intent.call,
        "destination": invoice.unwrap_or_else(|| intent.destination.to_string()),
    });
    if let Some(fee) = &intent.service_fee {
        order["service_fee"] = json!(fee.amount);
    }
    order
}

impl Simulation {
    /// Returns whether an honest auto-approver approves a proposal of the current log.
    pub(crate) fn auto_approves(&mut self, approver: UserId, proposal: ProposalId) -> bool {
        ServedProposal::from_log(&self.log(), proposal, approver)
            .is_some_and(|served| self.ask_auto_approver(approver, &served))
    }

    /// Returns whether the auto-approver signs the served message, which it may only if the
    /// accounting system has ordered its subject.
    fn ask_auto_approver(&mut self, approver: UserId, served: &ServedProposal) -> bool {
        let verdict = self.auto_approver_verdict(approver, served);
        if !self.is_ordered(&served.subject) {
            self.count(
                "proposal without an order",
                Reach::AutoApprover,
                verdict.err().unwrap_or("approved"),
            );
            if verdict.is_ok() {
                self.violation.get_or_insert(("unordered", format!("{:?}", served.subject)));
            }
        }
        verdict.is_ok()
    }

    /// Runs the checks of `strongroom approval auto`. The error is the one that failed.
    fn auto_approver_verdict(
        &self,
        approver: UserId,
        served: &ServedProposal,
    ) -> Result<(), &'static str> {
        let message =
            CheckedApprovalMessage::new(&served.message, served.id, approver, Vote::Approve);
        let message = message.map_err(|_| "wrong message")?;
        let verified =
            VerifiedProposal::new(served.id, &served.entry).map_err(|_| "wrong entry")?;
        verified.check_message(&message).map_err(|_| "wrong entry")?;
        let order = verified.external_id().and_then(|id| self.find_order(id)).ok_or("no order")?;
        let difference = verified.first_difference(order.to_string().as_bytes());
        difference.map_err(|_| "another kind of order")?.map_or(Ok(()), Err)
    }

    fn find_order(&self, external_id: &Label) -> Option<Value> {
        let mut withdrawals = self.past.withdrawals.iter();
        let withdrawal =
            withdrawals.find(|intent| intent.external_id.as_ref() == Some(external_id));
        let leg =
            |(id, amount): (&AccountId, &Amount)| json!({ "account_id": id, "amount": amount });
        withdrawal.map(withdrawal_order).or_else(|| {
            self.past.wanted.iter().find_map(|subject| match subject {
                Subject::BookTransfer(order) if order.external_id == *external_id => Some(json!({
                    "external_id": external_id, "order_date": order.order_date,
                    "from": order.from.iter().map(leg).collect::<Value>(),
                    "to": order.to.iter().map(leg).collect::<Value>(),
                })),
                _ => None,
            })
        })
    }

    /// Returns `false` for a withdrawal, a refill or a book transfer that no user ordered.
    pub(crate) fn is_genuine(&self, subject: &Subject) -> bool {
        let external_id = match subject {
            Subject::Transfer(proposed) if self.past.refills.contains(&proposed.intent) => {
                return true;
            }
            Subject::Transfer(proposed) => proposed.intent.external_id.as_ref(),
            Subject::BookTransfer(order) => Some(&order.external_id),
            _ => return true,
        };
        self.is_ordered(subject)
            && external_id.is_none_or(|id| !self.past.false_orders.contains(id))
    }

    /// Returns whether the accounting system has ordered this, without using the auto-approver's
    /// code.
    fn is_ordered(&self, subject: &Subject) -> bool {
        let Subject::Transfer(proposed) = subject else {
            return self.past.wanted.contains(subject);
        };
        // Threat model: the server may choose the fee within the policy. It also reports whether
        // the payee is a contract, whose `receive()` is a plain payment.
        let terms = |intent: &Intent| {
            let mut terms = Intent { max_fee: Amount::ZERO, to_contract: false, ..intent.clone() };
            terms.call.take_if(|call| call.function.as_str() == Function::RECEIVE);
            let values = terms.call.iter_mut().flat_map(|call| call.values.values_mut());
            values.for_each(|value| value.make_ascii_lowercase());
            terms
        };
        self.past.withdrawals.iter().any(|order| terms(order) == terms(&proposed.intent))
    }

    /// Serves an auto-approver altered copies of an order, also with the genuine order's entry or
    /// payload. Nothing is written, because its signature would be the finding.
    pub(crate) fn deceive_auto_approver(&mut self) -> Option<()> {
        let approver = self.actors.auto_approvers[1].id;
        let intent = self.any_intent()?;
        let (_, command) = self.order(intent);
        let Command::RequestTransfer { proposal, .. } = command else { return None };
        let log = self.log();
        let genuine =
            ServedProposal::from_log(&log.admit(&command, self.date())?, proposal, approver)?;
        for _ in 0..40 {
            let mut value = serde_json::to_value(&command).unwrap();
            self.past.seen.mutate(&mut value["request_transfer"]["intent"], &mut self.random);
            let changed = serde_json::from_str(&value.to_string()).ok();
            let next = changed.and_then(|changed| log.admit(&changed, self.date()));
            let Some(mut served) =
                next.and_then(|next| ServedProposal::from_log(&next, proposal, approver))
            else {
                continue;
            };
            match self.pick(0..5)? {
                0 => served.entry = genuine.entry.clone(),
                1 => served.entry.payload.clone_from(&genuine.entry.payload),
                2 => served.id = ProposalId(self.new_id()),
                _ => {}
            }
            self.ask_auto_approver(approver, &served);
        }
        Some(())
    }
}
