//! `/withdrawals/{id}`: one withdrawal, from request to completion.
//!
//! The timeline has a step for each log entry that adds information. If a signer refused a
//! transaction, the page compares the transaction's effect with what was approved.

use askama::Template;
use serde::Deserialize;
use serde_json::Value;
use strongroom_api::{
    failure::ApiError,
    rest::{Id, Problem, encoded},
};
use strongroom_domain::{
    Amount, Asset, Network, Timestamp, Tokens, TransferId, transfer::Transfer,
};
use strongroom_projections::{Row, TRANSFERS};

use crate::{
    approvals::voter,
    calls, cells,
    escape::{Markup, markup},
    format::{
        self, Tone, asset_name, capitalized, compared_address, copyable_id, duration, entry,
        exact_time, explorer_link, full_amount, joined, plain, short_id,
    },
    frame::{Page, PageContext},
    list::endpoint,
    stuck::{self, RecoveryActions},
    withdrawals::{is_in_progress, stopping_freeze, untyped_destination_name, waiting},
};

#[derive(Template)]
#[template(path = "withdrawal.html")]
struct Withdrawal<'a> {
    context: &'a PageContext,
    row: &'a Row,
    waiting: String,
    steps: Vec<Step>,
    /// The log entries about the withdrawal.
    entries: Vec<Row>,
    can_stop: bool,
    can_cancel: bool,
    actions: RecoveryActions,
    dialogs: Markup,
    attempts: Markup,
    /// The withdrawals that wait for this one's nonce.
    queue: Markup,
}

/// A step of a withdrawal's timeline, for `steps.html`.
pub(super) struct Step {
    pub(super) tone: Tone,
    pub(super) title: String,
    /// The time and the log entry. Steps that haven't happened have none.
    pub(super) at: Option<Markup>,
    pub(super) text: String,
    /// The step's transaction, the policy's rules, or a comparison.
    pub(super) detail: Option<Markup>,
}

/// Formats an asset and an amount's value: `Ether, now 44,880 USD`. Without a current price,
/// returns only the name.
pub(super) fn asset_and_value(context: &PageContext, amount: Amount, asset: Asset) -> String {
    match context.valuation(amount, asset) {
        Some(cents) => format!("{}, now {}", asset_name(asset), context.with_currency(cents)),
        None => asset_name(asset),
    }
}

#[derive(Template)]
#[template(ext = "html", source = "<p>{{ id }} {{ explorer }}</p>")]
struct TransactionLine {
    id: Markup,
    explorer: Markup,
}

/// Renders a copyable txid and a link to a block explorer.
pub(super) fn transaction_line(network: Network, id: &str) -> Markup {
    markup(&TransactionLine { id: copyable_id(id), explorer: explorer_link(network, id) })
}

#[derive(Template)]
#[template(path = "refused.html")]
struct RefusedTransaction {
    lines: Vec<ComparisonLine>,
}

/// One fact about a withdrawal, as approved and as found in the transaction. A side that lacks the
/// fact is `None`.
struct ComparisonLine {
    what: &'static str,
    class: &'static str,
    approved: Option<Markup>,
    actual: Option<Markup>,
    differs: bool,
}

/// What an unsigned transaction does.
#[derive(Deserialize)]
struct Effect {
    payments: Vec<Payment>,
    cost: Amount,
}

#[derive(Deserialize)]
struct Payment {
    asset: Asset,
    to: String,
    amount: Amount,
}

/// Compares the amount and address of an approved payment with those of an actual one.
fn compare_payments(
    tokens: &Tokens,
    approved: Option<&Payment>,
    actual: Option<&Payment>,
) -> [ComparisonLine; 2] {
    let paid = |payment: &Payment| (payment.amount, payment.asset);
    let shown = |payment: &Payment| full_amount(tokens, payment.amount, payment.asset);
    let address = |payment: &Payment, other: Option<&Payment>| {
        compared_address(&payment.to, &other.unwrap_or(payment).to)
    };
    [
        ComparisonLine {
            what: "Amount",
            class: "",
            approved: approved.map(shown),
            actual: actual.map(shown),
            differs: approved.map(paid) != actual.map(paid),
        },
        ComparisonLine {
            what: "To",
            class: "address",
            approved: approved.map(|payment| address(payment, actual)),
            actual: actual.map(|payment| address(payment, approved)),
            differs: approved.map(|payment| &payment.to) != actual.map(|payment| &payment.to),
        },
    ]
}

/// The result of each rule of the policy.
#[derive(Template)]
#[template(path = "rules.html")]
struct Rules {
    passed: usize,
    verdicts: Vec<Row>,
}

/// Renders the rules' verdicts in a transfer's `decision`, as the log stores it.
pub(super) fn rules(decision: &Value) -> Option<Markup> {
    decision.get("verdicts")?;
    let verdicts = Row::from_json(decision).rows("verdicts");
    let passed = verdicts.iter().filter(|verdict| verdict.get("passed") == true).count();
    Some(markup(&Rules { passed, verdicts }))
}

pub(super) async fn page(context: PageContext, Id(id): Id<TransferId>) -> Result<Page, Problem> {
    let application = &context.application;
    let caller = &context.caller;
    let details = endpoint(&TRANSFERS)?.details;
    let item = application.item(caller, &TRANSFERS, details, id.to_string()).await?;
    let item = Row::from_json(&item);
    let row = Row::from_json(item.get("transaction"));
    let queue = stuck::queue(&context, &row).await?;
    let timeline = Timeline {
        item: &item,
        row: &row,
        name: &|id| context.untyped_user(id),
        now: context.now,
        cosigned: context.cosigned,
        tokens: &context.tokens,
    };
    let waiting = capitalized(&waiting(&context, &row)?);
    let is_early =
        ["pending_screening", "pending_approval", "approved"].contains(&row.text("state"));
    let actions = RecoveryActions::new(&context, &row);
    let page = Withdrawal {
        context: &context,
        row: &row,
        steps: timeline.steps(&waiting),
        waiting,
        entries: item.rows("entries"),
        can_stop: row.text("state") == "approved" && context.is_officer(),
        dialogs: stuck::dialogs(&context, &row, &actions)?,
        attempts: stuck::attempts(&context, &row, item.rows("attempts"))?,
        queue,
        actions,
        can_cancel: is_early && row.text("initiator") == context.untyped_me(),
    };
    context.page("Withdrawal", &page)
}

/// Returns `true` if the user can release a withdrawal that was created with `auto_sign: false`.
fn can_release(context: &PageContext, row: &Row) -> bool {
    let Ok(id) = row.read::<TransferId>("transaction") else { return false };
    context.may("sign_transfer")
        && context.state(|state| state.transfers.get(&id).is_some_and(Transfer::is_deferred))
}

/// Renders a fee, which is in the network's native asset.
fn fee(context: &PageContext, row: &Row, column: &str) -> Result<Markup, ApiError> {
    let native_asset = row.read::<Asset>("asset")?.network().native_asset();
    Ok(full_amount(&context.tokens, row.read(column)?, native_asset))
}

fn progress(row: &Row) -> String {
    let state = row.text("state");
    match state {
        "pending_screening" => "is being checked".to_owned(),
        "pending_approval" => "is awaiting approval".to_owned(),
        "signing" => "is being signed".to_owned(),
        "broadcast" => "is sent".to_owned(),
        "confirmed" if !row.get("call").is_null() => "is carried out".to_owned(),
        "confirmed" => "is paid".to_owned(),
        "approved" | "signed" => format!("is {state}"),
        "failed" | "expired" => format!("has {state}"),
        _ => format!("was {state}"),
    }
}

/// Returns a link to a prefilled withdrawal form. It omits the amount, so that a user can't repeat
/// a withdrawal with two clicks.
fn repeat_link(row: &Row) -> String {
    let parameters = ["account", "wallet", "destination"]
        .map(|column| format!("{column}={}", encoded(row.text(column))));
    format!("/withdrawals/new?{}", parameters.join("&"))
}

/// Returns the row that an entry created, or an empty row.
fn row_at(rows: Vec<Row>, position: u64) -> Row {
    rows.into_iter().find(|row| row.position() == position).unwrap_or_default()
}

/// The data from which the timeline's steps are made.
struct Timeline<'a> {
    /// The transfer with its details, as the API returns it.
    item: &'a Row,
    row: &'a Row,
    /// Returns the display name for a user ID.
    name: &'a dyn Fn(&str) -> String,
    now: Timestamp,
    cosigned: u64,
    tokens: &'a Tokens,
}

impl Step {
    pub(super) fn new(tone: Tone, title: impl Into<String>, text: impl Into<String>) -> Self {
        Self { tone, title: title.into(), at: None, text: text.into(), detail: None }
    }

    /// Adds when the step happened, and the link to its log entry.
    pub(super) fn logged(self, time: Markup, entry: Markup) -> Self {
        Self { at: Some(joined(&[time, plain(" "), entry])), ..self }
    }
}

impl Timeline<'_> {
    fn steps(&self, waiting: &str) -> Vec<Step> {
        let entries = self.item.rows("entries");
        let mut steps: Vec<_> = entries.iter().filter_map(|entry| self.step(entry)).collect();
        if is_in_progress(self.row) && stuck::has_failed_in_block(self.row) {
            steps.push(Step::new(Tone::Held, "Failed in its block", waiting));
        } else if is_in_progress(self.row) {
            if !waiting.is_empty() {
                steps.push(Step::new(Tone::Going, waiting, ""));
            }
            steps.push(Step::new(Tone::Waits, "Paid, once the blockchain confirms it", ""));
        }
        steps
    }

    /// Builds the step for a log entry. Returns `None` for entries that only repeat another.
    fn step(&self, logged: &Row) -> Option<Step> {
        let at = logged.position();
        let kind = logged.text("kind");
        let mut step = self.step_of_kind(kind, at)?;
        let time = exact_time(logged.text("time").parse().unwrap_or_default(), self.now);
        if kind == "transfer.requested" {
            step.detail = rules(self.row.get("decision"));
        }
        if ["transfer.attempt_broadcast", "transfer.confirmed", "transfer.canceled_on_chain"]
            .contains(&kind)
        {
            step.detail = self.transaction(at);
        }
        Some(step.logged(time, entry(at, self.cosigned)))
    }

    /// Renders the transaction of the step at `at`. The row has only the newest txid, so earlier
    /// steps, which may concern another transaction, show none.
    fn transaction(&self, at: u64) -> Option<Markup> {
        let newer_kinds =
            ["transfer.attempt_signed", "transfer.confirmed", "transfer.canceled_on_chain"];
        let is_newer =
            |logged: &Row| logged.position() > at && newer_kinds.contains(&logged.text("kind"));
        if self.item.rows("entries").iter().any(is_newer) {
            return None;
        }
        Some(transaction_line(self.row.read("network").ok()?, self.row.get("txid").as_str()?))
    }

    fn step_of_kind(&self, kind: &str, at: u64) -> Option<Step> {
        let row = self.row;
        let done = |title: &str| Step::new(Tone::Paid, title, "");
        let ended =
            |title: &str| Step::new(Tone::Stopped, title, cells::untyped_reason(row, "reason"));
        Some(match kind {
            "transfer.requested" => {
                done(&format!("Requested by {}", (self.name)(row.text("initiator"))))
            }
            "transfer.internal_requested" => {
                done("Started by the server, within an approved limit")
            }
            "transfer.batch_formed" => done("Formed by the server, to pay several withdrawals"),
            "transfer.batched" => Step::new(Tone::Paid, "Joined a batch", row.text("batch")),
            "transfer.unbatched" => done("Its batch failed, so it is paid alone"),
            "transfer.refused" | "transfer.blocked" => ended("Refused"),
            "transfer.cleared" => done("Cleared by compliance"),
            "proposal.approved" => Step::new(Tone::Paid, self.vote(at, "Approved"), ""),
            "proposal.rejection_recorded" => {
                Step::new(Tone::Stopped, self.vote(at, "Rejected"), "")
            }
            "transfer.approved" => {
                let lock = row.get("delay_s").as_u64().unwrap_or_default();
                let lock = if lock == 0 { "no".to_owned() } else { duration(lock) };
                Step::new(Tone::Paid, "Approved", format!("Time lock: {lock}"))
            }
            "transfer.attempt_authorized" => done("Signers asked to sign the transaction"),
            "transfer.return_authorized" => done("Signers asked to sign a replacement"),
            "transfer.attempt_refused" => self.refusal(at),
            "transfer.partially_signed" => done("Signed by a cosigner"),
            "transfer.attempt_signed" => done("Signed"),
            "transfer.attempt_found" => done("Found on the blockchain"),
            "transfer.attempt_broadcast" => done("Sent"),
            "transfer.max_fee_raised" => done("Max fee raised"),
            "transfer.fee_subsidized" => done("Fee subsidized by the gas station"),
            "transfer.signing_deferred" => done("To be signed only on request"),
            "transfer.signing_requested" => done("Signing requested"),
            "transfer.sped_up" => done("Sped up"),
            "transfer.unfunded" => done("Being canceled because of an overdraft"),
            "transfer.cancellation_approved" => done("Cancellation approved"),
            "transfer.confirmed" => {
                // A reorg has removed the block if the row has none.
                let block =
                    row.get("block_height").as_u64().map(|height| format!("In block {height}"));
                Step::new(Tone::Paid, "Confirmed", block.unwrap_or_default())
            }
            "transfer.finalized" => done("Finalized"),
            "transfer.reverted" => {
                Step::new(Tone::Held, "No longer confirmed", "A reorg removed its block.")
            }
            "transfer.canceled_on_chain" => ended("Canceled on the blockchain"),
            "transfer.attempts_expired" => ended("Expired before the blockchain took it"),
            "transfer.failed" => {
                Step::new(Tone::Held, "Failed", cells::untyped_reason(row, "reason"))
            }
            "transfer.stopped" => ended("Stopped by an officer"),
            "transfer.rejected" => ended("Rejected"),
            "transfer.canceled" => ended("Canceled by its initiator"),
            "transfer.expired" => ended("Expired"),
            _ => return None,
        })
    }

    /// Describes who cast the vote that the entry records.
    fn vote(&self, at: u64, did: &str) -> String {
        let vote = row_at(Row::from_json(self.item.get("proposal")).rows("votes"), at);
        let name = (self.name)(vote.text("approver"));
        format!("{did} by {}", vote.parse().map_or(name.clone(), |vote| voter(&vote, name)))
    }

    /// Builds the step that shows which signer refused, and why.
    fn refusal(&self, at: u64) -> Step {
        let refusal = row_at(self.item.rows("refusals"), at);
        let title = format!("Refused by signer …{}", short_id(refusal.text("signer")));
        let reason =
            format!("{} ({})", cells::untyped_reason(&refusal, "reason"), refusal.text("code"));
        Step { detail: self.compare_refused(&refusal), ..Step::new(Tone::Stopped, title, reason) }
    }

    /// Renders the refused transaction's effect next to what was approved. Returns `None` for all
    /// but an attempt's first refusal, if the transfer has no approvals, or if the transaction
    /// can't be read.
    fn compare_refused(&self, refusal: &Row) -> Option<Markup> {
        let row = self.row;
        let tokens = self.tokens;
        let number = refusal.get("attempt");
        let is_same = |value: &Row| value.get("attempt") == number;
        let first = self.item.rows("refusals").into_iter().find(is_same)?;
        if first.position() != refusal.position() || row.get("initiator").is_null() {
            return None;
        }
        let attempt = self.item.rows("attempts").into_iter().find(is_same)?;
        let Effect { mut payments, cost } =
            serde_json::from_value(attempt.get("effect").clone()).ok()?;
        let fee: Amount = attempt.text("fee").parse().ok()?;
        let asset: Asset = row.read("asset").ok()?;
        let max_fee: Amount = row.read("max_fee").ok()?;
        let requested: Amount = row.read("amount").ok()?;
        let expected_amount = if row.get("subtract_fee") == true {
            requested.checked_sub(fee.min(max_fee))?
        } else {
            requested
        };
        let to = row.text("destination").to_owned();
        // The approved payment comes first, so that any others are compared with nothing.
        payments.sort_by_key(|payment| payment.to != to);
        // Cancellations and children (CPFP) must pay no third party.
        let mut approved = (attempt.text("purpose") == "payment").then_some(Payment {
            asset,
            to,
            amount: expected_amount,
        });
        let mut lines = Vec::new();
        for payment in &payments {
            lines.extend(compare_payments(tokens, approved.take().as_ref(), Some(payment)));
        }
        if approved.is_some() {
            lines.extend(compare_payments(tokens, approved.as_ref(), None));
        }
        let max_fee = max_fee.saturating_add(row.read("fee_subsidy").unwrap_or_default());
        let shown = |fee| Some(full_amount(tokens, fee, asset.network().native_asset()));
        lines.push(ComparisonLine {
            what: "Highest fee",
            class: "",
            approved: shown(max_fee),
            actual: shown(cost),
            differs: cost > max_fee,
        });
        Some(markup(&RefusedTransaction { lines }))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::format::user;

    #[test]
    fn the_timeline_says_who_did_what_and_why_it_ended() {
        let time = "2026-11-26T02:20:04.000000Z";
        let entry =
            |position: u64, kind: &str| json!({ "position": position, "kind": kind, "time": time });
        let decision = json!({ "verdicts": [
            { "rule": "<b>", "passed": true, "reason": { "message": "<b> is allowed" } },
        ]});
        let row = json!({
            "state": "failed", "initiator": "ian-1", "reason": { "message": "<script>" }, "decision": decision,
            "delay_s": 600,
        });
        let item = json!({
            "entries": [
                entry(1, "transfer.requested"), entry(2, "proposal.opened"),
                entry(3, "proposal.approved"), entry(4, "transfer.approved"),
                entry(5, "transfer.attempt_refused"), entry(6, "transfer.failed"),
            ],
            "proposal": { "votes": [{ "position": 3, "approver": "ada" }] },
            "refusals": [
                { "position": 5, "signer": "oslo", "code": "signer_expired", "reason": { "message": "too late" } },
            ],
        });
        let row = Row(row.as_object().unwrap().clone());
        let item = Row::from_json(&item);
        let now = time.parse().unwrap();
        let name = |id: &str| user(id, "ada");
        let tokens = Tokens::default();
        let timeline =
            Timeline { item: &item, row: &row, name: &name, now, cosigned: 4, tokens: &tokens };
        let steps = timeline.steps("");
        let texts: Vec<_> =
            steps.iter().map(|step| (step.title.as_str(), step.text.as_str())).collect();
        assert_eq!(
            texts,
            [
                ("Requested by user …ian-1", ""),
                ("Approved by you", ""),
                ("Approved", "Time lock: 10 min"),
                ("Refused by signer …oslo", "too late (signer_expired)"),
                ("Failed", "<script>"),
            ]
        );
        let rules = steps[0].detail.as_ref().unwrap();
        assert!(rules.0.contains("&lt;b&gt;") && !rules.0.contains("<b>"), "{}", rules.0);
    }

    #[test]
    fn a_confirmation_that_a_reorg_undid_names_no_block() {
        let (row, name, tokens) = (&Row::default(), &|_: &str| String::new(), &Tokens::default());
        let timeline =
            Timeline { item: row, row, name, now: Timestamp::EPOCH, cosigned: 0, tokens };
        assert_eq!(timeline.step_of_kind("transfer.confirmed", 1).unwrap().text, "");
    }

    #[test]
    fn what_signers_refused_is_shown_beside_what_was_approved() {
        let row = json!({
            "initiator": "ian-1", "asset": "litecoin/ltc", "amount": "85000000", "max_fee": "5000",
            "destination": "ltc1qgood", "subtract_fee": false,
        });
        let pays = |to: &str| json!({ "asset": "litecoin/ltc", "to": to, "amount": "85000000" });
        let item = |payments: &[Value], cost: &str| {
            let effect = json!({ "payments": payments, "cost": cost });
            json!({
                "refusals": [{ "position": 5, "attempt": 1 }, { "position": 6, "attempt": 1 }],
                "attempts": [
                    { "attempt": 1, "purpose": "payment", "fee": "4000", "effect": effect },
                ],
            })
        };
        let row = Row(row.as_object().unwrap().clone());
        let name = |_: &str| String::new();
        let tokens = Tokens::default();
        let refused = |item: &Value, at| {
            let now = Timestamp::EPOCH;
            let tokens = &tokens;
            let item = &Row::from_json(item);
            let timeline = Timeline { item, row: &row, name: &name, now, cosigned: 0, tokens };
            timeline.refusal(at).detail.map(|shown| shown.0)
        };
        let other = item(&[pays("ltc1qevil")], "4000");
        let shown = refused(&other, 5).unwrap();
        assert_eq!(shown.matches(">differs<").count(), 1, "only the address: {shown}");
        assert!(shown.contains("<span>ltc1</span><span class=\"differs\">qevi</span>"), "{shown}");
        assert!(refused(&other, 6).is_none(), "the first refusal of the attempt shows it");
        let differences = |payments: &[Value], cost| {
            refused(&item(payments, cost), 5).unwrap().matches(">differs<").count()
        };
        assert_eq!(differences(&[pays("ltc1qgood")], "4000"), 0);
        assert_eq!(
            differences(&[pays("ltc1qgood")], "5001"),
            1,
            "it can cost more than its entry says"
        );
        let two = [pays("ltc1qevil"), pays("ltc1qgood")];
        assert_eq!(
            differences(&two, "4000"),
            2,
            "only the amount and address of the other payment"
        );
        assert!(refused(&json!({ "refusals": [{ "position": 5, "attempt": 1 }] }), 5).is_none());
    }
}
