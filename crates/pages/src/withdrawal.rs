//! `/withdrawals/{id}`: one withdrawal, from its request to its end. The timeline has a step for each log entry that
//! says something new, and a bar shows how long each phase took. If a signer refused a transaction, the page compares
//! what the transaction does with what was approved.

use askama::Template;
use serde::Deserialize;
use serde_json::Value;
use strongroom_api::{
    failure::Failure,
    rest::{Id, Problem},
};
use strongroom_domain::{Amount, Asset, Timestamp, Tokens, TransferId, charter::Role};
use strongroom_projections::{Row, TRANSFERS};

use crate::{
    approvals::{Button, answerer},
    escape::{Markup, markup},
    format::{
        address, amount, badge, compared_address, duration, entry, exact_time, full_amount, name,
        percent, seconds_between, short_address, short_id, words,
    },
    frame::{Page, PageContext},
    list::endpoint,
    queue::Stop,
    withdrawals::{is_in_progress, waiting},
};

#[derive(Template)]
#[template(path = "withdrawal.html")]
struct Withdrawal<'a> {
    id: &'a str,
    amount: Markup,
    worth: Markup,
    phases: Option<Markup>,
    includes_fee: bool,
    destination: Markup,
    short_destination: Markup,
    to_contract: bool,
    known_as: &'a str,
    /// The order's number in the accounting system, and its day. Empty if it has none.
    reference: &'a str,
    ordered: &'a str,
    client: Option<&'a str>,
    client_name: Markup,
    wallet: &'a str,
    wallet_name: Markup,
    /// What the network took.
    fee: Option<Markup>,
    fee_cap: Markup,
    state: String,
    waiting: String,
    /// The proposal, if this person can answer it.
    to_answer: Option<&'a str>,
    steps: Vec<Step>,
    entries: Vec<EntryLine<'a>>,
    stop: Option<Markup>,
    cancel: Option<Markup>,
}

/// A log entry about the withdrawal.
struct EntryLine<'a> {
    kind: &'a str,
    link: Markup,
}

/// A step of the timeline.
struct Step {
    shape: &'static str,
    class: &'static str,
    title: String,
    /// The time and the log entry. Steps that haven't happened have none.
    at: Option<Markup>,
    text: String,
    /// The transaction's id on the blockchain, if the step is about one.
    transaction: String,
    rules: Option<Markup>,
    /// What a refused transaction does, beside what was approved.
    refused: Option<Markup>,
}

#[derive(Template)]
#[template(path = "phases.html")]
struct Phases {
    phases: Vec<Phase>,
}

/// A phase of the withdrawal, drawn as a part of a bar.
struct Phase {
    name: &'static str,
    class: &'static str,
    place: String,
    width: String,
    lasts: String,
    is_open: bool,
}

/// How long each phase took. `None` if everything happened at once.
fn phases(item: &Value, row: &Row, now: Timestamp) -> Result<Option<Markup>, Failure> {
    let is_open = is_in_progress(row);
    let end = if is_open { now } else { row.read("changed_at")? };
    let requested: Timestamp = row.read("requested_at")?;
    let delay_s: u64 = row.read("delay_s")?;
    let approved: Option<Timestamp> = row.read("approved_at")?;
    let time = |value: &Value, field| text(value, field).parse::<Timestamp>().ok();
    // People are asked at once, unless compliance must clear it first.
    let proposed = item.get("proposal").and_then(|proposal| time(proposal, "opened_at"));
    let signed =
        list(item, "attempts").iter().filter_map(|attempt| time(attempt, "signed_at")).min();
    let begins = [
        ("Compliance", "check", Some(requested)),
        ("Approvals", "ask", proposed),
        ("Time lock", "lock", approved.filter(|_| delay_s > 0)),
        ("Signing", "sign", approved.map(|at| at.plus_seconds(delay_s))),
        ("Confirmations", "chain", signed),
    ];
    let begun = begins.into_iter().filter_map(|(name, class, at)| Some((name, class, at?)));
    let begun: Vec<_> = begun.filter(|(_, _, at)| *at <= end).collect();
    let ends = begun.iter().skip(1).map(|(_, _, next)| *next).chain([end]);
    let total_s = seconds_between(requested, end);
    let phases = begun.iter().zip(ends).map(|(&(name, class, at), until)| Phase {
        name,
        class,
        place: percent(seconds_between(requested, at), total_s),
        width: percent(seconds_between(at, until), total_s),
        lasts: duration(seconds_between(at, until)),
        is_open: is_open && until == end,
    });
    let phases = phases.filter(|phase| phase.is_open || phase.lasts != duration(0)).collect();
    Ok((total_s > 0).then(|| markup(&Phases { phases })))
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
    let shown = |payment: &Payment| amount(tokens, payment.amount, payment.asset);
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
    rules: Vec<RuleLine<'a>>,
}

struct RuleLine<'a> {
    verdict: Markup,
    rule: &'a str,
    reason: &'a str,
}

/// `decision` is that of a transfer, as the log has it.
pub(super) fn rules(decision: &Value) -> Option<Markup> {
    let verdicts = decision.get("verdicts")?.as_array()?.iter();
    let rules = verdicts.map(|verdict| {
        let passed = verdict.get("passed").and_then(Value::as_bool).unwrap_or_default();
        let (shape, class, word) =
            if passed { ("done", "", "Passed") } else { ("stop", "no", "Refused") };
        let rule = text(verdict, "rule");
        let reason = text(verdict, "reason");
        RuleLine { verdict: badge(shape, class, word), rule, reason }
    });
    Some(markup(&Rules { rules: rules.collect() }))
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
    let can_cancel = is_early && row.text("maker") == context.me();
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
        amount: full(paid, asset),
        worth: context.worth(paid, asset),
        phases: phases(item, row, now)?,
        includes_fee: row.get("includes_fee") == true,
        destination: address(row.text("destination")),
        short_destination: short_address(row.text("destination")),
        to_contract: row.get("to_contract") == true,
        known_as: row.text("destination_label"),
        reference: row.text("reference"),
        ordered: row.text("ordered"),
        client: row.get("client").as_str(),
        client_name: name(row.text("client_label"), row.text("client")),
        wallet: row.text("wallet"),
        wallet_name: name(row.text("wallet_label"), row.text("wallet")),
        fee: fee.map(|fee| full(fee, fee_asset)),
        fee_cap: full(row.read("fee_cap")?, fee_asset),
        state: words(row.text("state")).to_lowercase(),
        steps: timeline.steps(&waiting),
        waiting,
        to_answer: proposal.filter(waits_for_me),
        entries: entries.collect(),
        stop: can_stop.then(|| markup(&Stop { transfer: row.text("transaction") })),
        cancel: can_cancel.then(|| {
            markup(&Button {
                path: format!("/api/v1/transactions/{}/cancel", row.text("transaction")),
                does: "Cancel this withdrawal",
                done: "Cancelled. It won’t be paid.",
            })
        }),
    })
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
    fn new(shape: &'static str, title: impl Into<String>, text: impl Into<String>) -> Self {
        let title = title.into();
        let text = text.into();
        let class = if shape == "look" { "warn" } else { "" };
        let transaction = String::new();
        let rules = None;
        let refused = None;
        Self { shape, class, title, at: None, text, transaction, rules, refused }
    }
}

impl Timeline<'_> {
    fn steps(&self, waiting: &str) -> Vec<Step> {
        let entries = list(self.item, "entries").iter();
        let mut steps: Vec<_> = entries.filter_map(|entry| self.step(entry)).collect();
        if is_in_progress(self.row) {
            let text = if waiting.is_empty() { "" } else { "Waiting for " };
            let now = Step::new("half", words(self.row.text("state")), format!("{text}{waiting}"));
            steps.push(Step { class: "act", ..now });
        }
        steps
    }

    /// `None` for entries that only repeat what another one says.
    fn step(&self, logged: &Value) -> Option<Step> {
        let at = position(logged);
        let kind = text(logged, "kind");
        let mut step = self.step_of_kind(kind, at)?;
        let time = exact_time(text(logged, "time").parse().unwrap_or_default(), self.now);
        step.at = Some(markup(&TimeAndEntry { time, entry: entry(at, self.cosigned) }));
        if kind == "transfer.requested" {
            step.rules = rules(self.row.get("decision"));
        }
        if ["transfer.attempt-broadcast", "transfer.confirmed"].contains(&kind) {
            self.row.text("transaction_id").clone_into(&mut step.transaction);
        }
        Some(step)
    }

    fn step_of_kind(&self, kind: &str, at: u64) -> Option<Step> {
        let row = self.row;
        let done = |title: &str| Step::new("done", title, "");
        let ended = |title: &str| Step::new("stop", title, row.text("reason"));
        Some(match kind {
            "transfer.requested" => {
                done(&format!("Requested by {}", (self.name)(row.text("maker"))))
            }
            "transfer.move-requested" => done("Started by the server, within an approved limit"),
            "transfer.refused" => ended("Refused"),
            "transfer.cleared" => done("Cleared by compliance"),
            "proposal.approved" => Step::new("done", self.answer(at, "Approved"), ""),
            "proposal.declined" => Step::new("stop", self.answer(at, "Declined"), ""),
            "transfer.approved" => {
                let lock = row.get("delay_s").as_u64().unwrap_or_default();
                let lock = if lock == 0 { "no".to_owned() } else { duration(lock) };
                Step::new("done", "Approved", format!("Time lock: {lock}"))
            }
            "transfer.attempt-authorised" => done("Signers asked to sign the payment"),
            "transfer.return-authorised" => done("Signers asked to sign a replacement"),
            "transfer.attempt-refused" => self.refusal(at),
            "transfer.partially-signed" => done("Signed by a cosigner"),
            "transfer.attempt-signed" => done("Signed"),
            "transfer.attempt-found" => done("Found on the blockchain"),
            "transfer.attempt-broadcast" => done("Broadcast"),
            "transfer.fee-cap-raised" => done("Higher fee approved"),
            "transfer.abandonment-approved" => done("Cancellation approved"),
            "transfer.confirmed" => {
                Step::new("done", "Confirmed", format!("In block {}", row.get("block_height")))
            }
            "transfer.settled" => done("Final"),
            "transfer.reorganised" => {
                Step::new("look", "No longer confirmed", "A reorganisation removed its block.")
            }
            "transfer.abandoned" => ended("Cancelled on the blockchain"),
            "transfer.lapsed" => ended("Expired before the blockchain took it"),
            "transfer.failed" => Step::new("look", "Failed", row.text("reason")),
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
        Step { class: "no", refused, ..Step::new("stop", title, reason) }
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
        let shown = |fee| Some(amount(tokens, fee, asset.network().native_asset()));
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
        let rules = steps[0].rules.as_ref().unwrap();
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
            timeline.refusal(at).refused.map(|shown| shown.0)
        };
        let other = item(&[pays("ltc1qevil")], "4000");
        let shown = refused(&other, 5).unwrap();
        assert_eq!(shown.matches("</svg>differs").count(), 1, "only the address: {shown}");
        assert!(shown.contains("<span>ltc1</span><span class=\"differs\">qevi</span>"), "{shown}");
        assert!(refused(&other, 6).is_none(), "the first refusal of the attempt shows it");
        let differences = |payments: &[Value], cost| {
            refused(&item(payments, cost), 5).unwrap().matches("</svg>differs").count()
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

    #[test]
    fn a_withdrawal_says_how_long_each_phase_took() {
        let shown = |state: &str, now: &str| {
            let proposal = json!({ "opened_at": "2026-11-26T02:20:00.000000Z" });
            let row = json!({
                "state": state, "requested_at": "2026-11-26T02:20:00.000000Z", "delay_s": 600,
                "approved_at": "2026-11-26T02:31:00.000000Z",
                "changed_at": "2026-11-26T03:41:04.000000Z",
            });
            let attempts = json!([{ "signed_at": "2026-11-26T02:41:04.000000Z" }]);
            let item = json!({ "proposal": proposal, "attempts": attempts });
            let row = Row(row.as_object().unwrap().clone());
            phases(&item, &row, now.parse().unwrap()).unwrap().unwrap().0
        };
        let open = shown("broadcast", "2026-11-26T03:12:04.000000Z");
        for phase in [
            "Approvals <b>11 min</b>",
            "Time lock <b>10 min</b>",
            "Signing <b>4 s</b>",
            "Confirmations <b>31 min so far</b>",
        ] {
            assert!(open.contains(phase), "{phase}: {open}");
        }
        let over = shown("confirmed", "2026-11-27T03:12:04.000000Z");
        assert!(over.contains("Confirmations <b>1 h 0 min</b>"), "{over}");
        let refused = json!({
            "state": "refused", "requested_at": "2026-11-26T02:20:00.000000Z", "delay_s": 600,
            "approved_at": null, "changed_at": "2026-11-26T04:20:00.000000Z",
        });
        let refused = Row(refused.as_object().unwrap().clone());
        let shown = phases(&json!({ "proposal": null }), &refused, Timestamp::EPOCH).unwrap();
        let shown = shown.unwrap().0;
        assert!(shown.contains("Compliance <b>2 h 0 min</b>"), "nobody was asked yet: {shown}");
    }
}
