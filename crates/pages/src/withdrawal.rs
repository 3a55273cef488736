//! `/withdrawals/{id}`: one withdrawal, from its request to its end. The timeline has a step for each log entry that
//! says something new. If a signer refused a transaction, the page compares what the transaction does with what was
//! approved.

use askama::Template;
use serde::Deserialize;
use serde_json::Value;
use strongroom_api::{
    failure::Failure,
    rest::{Id, Problem, encoded},
};
use strongroom_domain::{Amount, Asset, Network, Timestamp, Tokens, TransferId, charter::Role};
use strongroom_projections::{Row, TRANSFERS};

use crate::{
    approvals::answerer,
    escape::{Markup, markup},
    format::{
        Tone, asset_name, compared_address, copyable_address, copyable_id, duration, entry,
        exact_time, explorer_link, full_amount, name, short_id, state_as, value,
    },
    frame::{Page, PageContext},
    list::endpoint,
    queue::Stop,
    withdrawals::{
        CLIENT_FROZEN, WALLET_FROZEN, covering_freezes, destination_name, is_in_progress,
        stopping_freeze, waiting,
    },
};

#[derive(Template)]
#[template(path = "withdrawal.html")]
struct Withdrawal<'a> {
    id: &'a str,
    short_id: Markup,
    amount: Markup,
    asset: String,
    includes_fee: bool,
    destination: Markup,
    destination_name: Markup,
    to_contract: bool,
    known_as: &'a str,
    /// The order's number in the accounting system, and its day. Empty if it has none.
    reference: &'a str,
    ordered: &'a str,
    owners: Markup,
    /// The fee that the network took.
    fee: Option<Markup>,
    fee_cap: Markup,
    /// The end of the first sentence, such as `is paid`.
    progress: String,
    waiting: String,
    /// The freeze that stops it, in words.
    freeze: Option<&'static str>,
    /// The proposal, if this person can answer it.
    to_answer: Option<&'a str>,
    /// The link to the form, filled in for the same client and destination.
    repeat: Option<String>,
    steps: Vec<Step>,
    entries: Vec<EntryLine<'a>>,
    stop: Option<Markup>,
    can_cancel: bool,
}

/// A log entry about the withdrawal.
struct EntryLine<'a> {
    kind: &'a str,
    link: Markup,
}

/// A step of a payment's timeline, for `steps.html`.
pub(super) struct Step {
    pub(super) tone: Tone,
    pub(super) title: String,
    /// The time and the log entry. Steps that haven't happened have none.
    pub(super) at: Option<Markup>,
    pub(super) text: String,
    /// The step's transaction, the policy's rules, or a comparison.
    pub(super) detail: Option<Markup>,
}

#[derive(Template)]
#[template(path = "payment-owners.html")]
struct PaymentOwners<'a> {
    /// Moves between our wallets have none.
    client: Option<&'a str>,
    client_name: Markup,
    is_client_frozen: bool,
    wallet: &'a str,
    wallet_name: Markup,
    is_wallet_frozen: bool,
}

/// The facts about a transfer's or a deposit's client and wallet.
pub(super) fn owners(context: &PageContext, row: &Row) -> Markup {
    let freezes = covering_freezes(context, row);
    markup(&PaymentOwners {
        client: row.get("client").as_str(),
        client_name: name(row.text("client_label"), row.text("client")),
        is_client_frozen: freezes.contains(&CLIENT_FROZEN),
        wallet: row.text("wallet"),
        wallet_name: name(row.text("wallet_label"), row.text("wallet")),
        is_wallet_frozen: freezes.contains(&WALLET_FROZEN),
    })
}

/// `Ether, now 44,880 USD`. Without a current price it is only the name.
pub(super) fn asset_and_value(context: &PageContext, amount: Amount, asset: Asset) -> String {
    match context.valuation(amount, asset) {
        Some(cents) => {
            format!("{}, now {} {}", asset_name(asset), value(cents), context.currency())
        }
        None => asset_name(asset),
    }
}

#[derive(Template)]
#[template(ext = "html", source = "<p>{{ id }} {{ explorer }}</p>")]
struct TransactionLine {
    id: Markup,
    explorer: Markup,
}

/// A transaction's id to copy, and the link to a block explorer.
pub(super) fn transaction_line(network: Network, id: &str) -> Markup {
    markup(&TransactionLine { id: copyable_id(id), explorer: explorer_link(network, id) })
}

#[derive(Template)]
#[template(path = "refused.html")]
struct RefusedTransaction {
    lines: Vec<ComparisonLine>,
}

/// One fact about a payment. `None` if it wasn't approved, or if the transaction doesn't have it.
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

/// The amount and the address of a payment that was approved, and of one that a transaction makes.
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

#[derive(Template)]
#[template(ext = "html", source = "{{ time }} {{ entry }}")]
struct TimeAndEntry {
    time: Markup,
    entry: Markup,
}

/// The result of each rule of the policy.
#[derive(Template)]
#[template(path = "rules.html")]
struct Rules<'a> {
    passed: usize,
    rules: Vec<RuleLine<'a>>,
}

struct RuleLine<'a> {
    verdict: Markup,
    rule: &'a str,
    reason: &'a str,
}

/// `decision` is that of a transfer, as the log has it.
pub(super) fn rules(decision: &Value) -> Option<Markup> {
    let verdicts = decision.get("verdicts")?.as_array()?;
    let has_passed = |verdict: &Value| verdict.get("passed") == Some(&Value::Bool(true));
    let rules = verdicts.iter().map(|verdict| RuleLine {
        verdict: if has_passed(verdict) {
            state_as(Tone::Paid, "Passed")
        } else {
            state_as(Tone::Stopped, "Refused")
        },
        rule: text(verdict, "rule"),
        reason: text(verdict, "reason"),
    });
    let passed = verdicts.iter().filter(|verdict| has_passed(verdict)).count();
    Some(markup(&Rules { passed, rules: rules.collect() }))
}

fn text<'a>(value: &'a Value, field: &str) -> &'a str {
    value.get(field).and_then(Value::as_str).unwrap_or_default()
}

fn list<'a>(value: &'a Value, field: &str) -> &'a [Value] {
    let Some(Value::Array(values)) = value.get(field) else { return &[] };
    values
}

pub(super) async fn page(context: PageContext, Id(id): Id<TransferId>) -> Result<Page, Problem> {
    let application = &context.application;
    let caller = &context.caller;
    let details = endpoint(&TRANSFERS)?.details;
    let item = application.item(caller, &TRANSFERS, details, id.to_string()).await?;
    let row = item.get("transaction").and_then(Value::as_object).cloned().unwrap_or_default();
    let row = Row(row);
    let page = withdrawal(&context, &item, &row)?;
    Ok(context.page("Withdrawal", &page))
}

fn withdrawal<'a>(
    context: &PageContext,
    item: &'a Value,
    row: &'a Row,
) -> Result<Withdrawal<'a>, Failure> {
    let asset: Asset = row.read("asset")?;
    let fee_asset = asset.network().native_asset();
    let full = |amount: Amount, asset| full_amount(&context.tokens, amount, asset);
    let paid: Amount = row.read("amount")?;
    let fee: Option<Amount> = row.read("fee")?;
    let proposal = row.get("proposal").as_str();
    let waits_for_me = |id: &&str| context.to_answer.contains(*id);
    let can_stop = row.text("state") == "approved" && context.caller.roles.contains(&Role::Officer);
    let is_early = ["checking", "awaiting-approval", "approved"].contains(&row.text("state"));
    let can_repeat = !row.get("client").is_null() && context.may("request-transfer");
    let entries = list(item, "entries")
        .iter()
        .map(|entry| EntryLine { kind: text(entry, "kind"), link: context.entry(position(entry)) });
    let name_of = |id: &str| context.person(id);
    let now = context.now;
    let cosigned = context.cosigned;
    let tokens = &context.tokens;
    let timeline = Timeline { item, row, name: &name_of, now, cosigned, tokens };
    let waiting = waiting(context, row)?;
    Ok(Withdrawal {
        id: row.text("transaction"),
        short_id: copyable_id(row.text("transaction")),
        amount: full(paid, asset),
        asset: asset_and_value(context, paid, asset),
        includes_fee: row.get("includes_fee") == true,
        destination: copyable_address(row.text("destination")),
        destination_name: destination_name(row),
        to_contract: row.get("to_contract") == true,
        known_as: row.text("destination_label"),
        reference: row.text("reference"),
        ordered: row.text("ordered"),
        owners: owners(context, row),
        fee: fee.map(|fee| full(fee, fee_asset)),
        fee_cap: full(row.read("fee_cap")?, fee_asset),
        progress: progress(row.text("state")),
        freeze: stopping_freeze(context, row),
        repeat: can_repeat.then(|| repeat_link(row)),
        steps: timeline.steps(&waiting),
        waiting,
        to_answer: proposal.filter(waits_for_me),
        entries: entries.collect(),
        stop: can_stop.then(|| markup(&Stop { transfer: row.text("transaction") })),
        can_cancel: is_early && row.text("maker") == context.me(),
    })
}

fn progress(state: &str) -> String {
    match state {
        "checking" => "is being checked".to_owned(),
        "awaiting-approval" => "is awaiting approval".to_owned(),
        "signing" => "is being signed".to_owned(),
        "broadcast" => "is sent".to_owned(),
        "confirmed" => "is paid".to_owned(),
        "approved" | "signed" => format!("is {state}"),
        "failed" | "expired" => format!("has {state}"),
        _ => format!("was {state}"),
    }
}

/// Leaves the amount out, so that nobody pays the same twice with two clicks.
fn repeat_link(row: &Row) -> String {
    let parameters = ["account", "wallet", "destination"]
        .map(|column| format!("{column}={}", encoded(row.text(column))));
    format!("/withdrawals/new?{}", parameters.join("&"))
}

fn position(row: &Value) -> u64 {
    row.get("position").and_then(Value::as_u64).unwrap_or_default()
}

/// The data from which the timeline's steps are made.
struct Timeline<'a> {
    /// The transfer with its details, as the API returns it.
    item: &'a Value,
    row: &'a Row,
    /// What the page calls a person with this id.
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
        Self { at: Some(markup(&TimeAndEntry { time, entry })), ..self }
    }
}

impl Timeline<'_> {
    fn steps(&self, waiting: &str) -> Vec<Step> {
        let entries = list(self.item, "entries").iter();
        let mut steps: Vec<_> = entries.filter_map(|entry| self.step(entry)).collect();
        if is_in_progress(self.row) {
            if !waiting.is_empty() {
                steps.push(Step::new(Tone::Going, format!("Waiting for {waiting}"), ""));
            }
            steps.push(Step::new(Tone::Waits, "Paid, once the blockchain confirms it", ""));
        }
        steps
    }

    /// `None` for entries that only repeat what another one says.
    fn step(&self, logged: &Value) -> Option<Step> {
        let at = position(logged);
        let kind = text(logged, "kind");
        let mut step = self.step_of_kind(kind, at)?;
        let time = exact_time(text(logged, "time").parse().unwrap_or_default(), self.now);
        if kind == "transfer.requested" {
            step.detail = rules(self.row.get("decision"));
        }
        if ["transfer.attempt-broadcast", "transfer.confirmed", "transfer.abandoned"]
            .contains(&kind)
        {
            step.detail = self.transaction(at);
        }
        Some(step.logged(time, entry(at, self.cosigned)))
    }

    /// The row has only the newest transaction, so earlier steps, which may be about another one, show none.
    fn transaction(&self, at: u64) -> Option<Markup> {
        let newer_kinds = ["transfer.attempt-signed", "transfer.confirmed", "transfer.abandoned"];
        let is_newer =
            |logged: &Value| position(logged) > at && newer_kinds.contains(&text(logged, "kind"));
        if list(self.item, "entries").iter().any(is_newer) {
            return None;
        }
        Some(transaction_line(
            self.row.read("network").ok()?,
            self.row.get("transaction_id").as_str()?,
        ))
    }

    fn step_of_kind(&self, kind: &str, at: u64) -> Option<Step> {
        let row = self.row;
        let done = |title: &str| Step::new(Tone::Paid, title, "");
        let ended = |title: &str| Step::new(Tone::Stopped, title, row.text("reason"));
        Some(match kind {
            "transfer.requested" => {
                done(&format!("Requested by {}", (self.name)(row.text("maker"))))
            }
            "transfer.move-requested" => done("Started by the server, within an approved limit"),
            "transfer.refused" => ended("Refused"),
            "transfer.cleared" => done("Cleared by compliance"),
            "proposal.approved" => Step::new(Tone::Paid, self.answer(at, "Approved"), ""),
            "proposal.declined" => Step::new(Tone::Stopped, self.answer(at, "Declined"), ""),
            "transfer.approved" => {
                let lock = row.get("delay_s").as_u64().unwrap_or_default();
                let lock = if lock == 0 { "no".to_owned() } else { duration(lock) };
                Step::new(Tone::Paid, "Approved", format!("Time lock: {lock}"))
            }
            "transfer.attempt-authorised" => done("Signers asked to sign the payment"),
            "transfer.return-authorised" => done("Signers asked to sign a replacement"),
            "transfer.attempt-refused" => self.refusal(at),
            "transfer.partially-signed" => done("Signed by a cosigner"),
            "transfer.attempt-signed" => done("Signed"),
            "transfer.attempt-found" => done("Found on the blockchain"),
            "transfer.attempt-broadcast" => done("Sent"),
            "transfer.fee-cap-raised" => done("Higher fee approved"),
            "transfer.abandonment-approved" => done("Cancellation approved"),
            "transfer.confirmed" => {
                Step::new(Tone::Paid, "Confirmed", format!("In block {}", row.get("block_height")))
            }
            "transfer.settled" => done("Final"),
            "transfer.reorganised" => {
                Step::new(Tone::Held, "No longer confirmed", "A reorganisation removed its block.")
            }
            "transfer.abandoned" => ended("Cancelled on the blockchain"),
            "transfer.lapsed" => ended("Expired before the blockchain took it"),
            "transfer.failed" => Step::new(Tone::Held, "Failed", row.text("reason")),
            "transfer.stopped" => ended("Stopped by an officer"),
            "transfer.rejected" => ended("Rejected"),
            "transfer.cancelled" => ended("Cancelled by its maker"),
            "transfer.expired" => ended("Expired"),
            _ => return None,
        })
    }

    /// Who gave the answer that the entry records.
    fn answer(&self, at: u64, did: &str) -> String {
        let proposal = self.item.get("proposal").unwrap_or(&Value::Null);
        let answer = list(proposal, "answers").iter().find(|answer| position(answer) == at);
        format!("{did} by {}", answerer(answer.unwrap_or(&Value::Null), self.name))
    }

    /// Which signer refused, and why.
    fn refusal(&self, at: u64) -> Step {
        let refusal = list(self.item, "refusals").iter().find(|refusal| position(refusal) == at);
        let field = |name| refusal.map_or("", |refusal| text(refusal, name));
        let title = format!("Refused by signer …{}", short_id(field("signer")));
        let reason = format!("{} ({})", field("reason"), field("rule"));
        let refused = refusal.and_then(|refusal| self.compare_refused(refusal));
        Step { detail: refused, ..Step::new(Tone::Stopped, title, reason) }
    }

    /// What the refused transaction does, beside what was approved. Only for the first refusal of an attempt, and
    /// `None` if nobody approved the transfer or the transaction can't be read.
    fn compare_refused(&self, refusal: &Value) -> Option<Markup> {
        let row = self.row;
        let tokens = self.tokens;
        let number = refusal.get("attempt");
        let is_same = |value: &&Value| value.get("attempt") == number;
        let first = list(self.item, "refusals").iter().find(is_same)?;
        if position(first) != position(refusal) || row.get("maker").is_null() {
            return None;
        }
        let attempt = list(self.item, "attempts").iter().find(is_same)?;
        let Effect { mut payments, cost } =
            serde_json::from_value(attempt.get("effect")?.clone()).ok()?;
        let fee: Amount = text(attempt, "fee").parse().ok()?;
        let asset: Asset = row.read("asset").ok()?;
        let fee_cap: Amount = row.read("fee_cap").ok()?;
        let requested: Amount = row.read("amount").ok()?;
        let expected_amount =
            if row.get("includes_fee") == true { requested.checked_sub(fee)? } else { requested };
        let to = row.text("destination").to_owned();
        // First what was approved. Other payments are then shown beside nothing.
        payments.sort_by_key(|payment| payment.to != to);
        // Cancellations and children (CPFP) must pay nobody.
        let mut approved = (text(attempt, "purpose") == "payment").then_some(Payment {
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
        let shown = |fee| Some(full_amount(tokens, fee, asset.network().native_asset()));
        lines.push(ComparisonLine {
            what: "Highest fee",
            class: "",
            approved: shown(fee_cap),
            actual: shown(cost),
            differs: cost > fee_cap,
        });
        Some(markup(&RefusedTransaction { lines }))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::format::person;

    #[test]
    fn the_timeline_says_who_did_what_and_why_it_ended() {
        let time = "2026-11-26T02:20:04.000000Z";
        let entry =
            |position: u64, kind: &str| json!({ "position": position, "kind": kind, "time": time });
        let decision = json!({ "verdicts": [
            { "rule": "<b>", "passed": true, "reason": "the destination is on the allowlist" },
        ]});
        let row = json!({
            "state": "failed", "maker": "maker-1", "reason": "<script>", "decision": decision,
            "delay_s": 600,
        });
        let item = json!({
            "entries": [
                entry(1, "transfer.requested"), entry(2, "proposal.opened"),
                entry(3, "proposal.approved"), entry(4, "transfer.approved"),
                entry(5, "transfer.attempt-refused"), entry(6, "transfer.failed"),
            ],
            "proposal": { "answers": [{ "position": 3, "approver": "ada" }] },
            "refusals": [
                { "position": 5, "signer": "oslo", "rule": "signer-expired", "reason": "too late" },
            ],
        });
        let row = Row(row.as_object().unwrap().clone());
        let now = time.parse().unwrap();
        let name = |id: &str| person(id, "ada");
        let tokens = Tokens::default();
        let timeline =
            Timeline { item: &item, row: &row, name: &name, now, cosigned: 4, tokens: &tokens };
        let steps = timeline.steps("");
        let texts: Vec<_> =
            steps.iter().map(|step| (step.title.as_str(), step.text.as_str())).collect();
        assert_eq!(
            texts,
            [
                ("Requested by person …maker-1", ""),
                ("Approved by you", ""),
                ("Approved", "Time lock: 10 min"),
                ("Refused by signer …oslo", "too late (signer-expired)"),
                ("Failed", "<script>"),
            ]
        );
        let rules = steps[0].detail.as_ref().unwrap();
        assert!(rules.0.contains("&lt;b&gt;") && !rules.0.contains("<b>"), "{}", rules.0);
    }

    #[test]
    fn what_signers_refused_is_shown_beside_what_was_approved() {
        let row = json!({
            "maker": "maker-1", "asset": "litecoin/ltc", "amount": "85000000", "fee_cap": "5000",
            "destination": "ltc1qgood", "includes_fee": false,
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
