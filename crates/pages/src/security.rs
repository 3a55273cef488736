//! `/security`: whether withdrawals work, what is wrong, and who can end it. While the reports are behind the log, it
//! shows what the server has in memory, so that people can still freeze.

use std::collections::BTreeMap;

use askama::Template;
use strongroom_api::{
    application::views::{self, Interruption},
    failure::Failure,
    rest::Problem,
};
use strongroom_commands::{signers::SignerFigures, transfer::Transfers, worker::Job as _};
use strongroom_domain::{SignerId, Timestamp, charter::Role};
use strongroom_projections::{FREEZES, Filter, POLICIES, REFUSALS, Report, Row, SIGNERS};
use uuid::Uuid;

use crate::{
    day::{DAY_S, DayEvent, day},
    escape::Markup,
    format::{badge, count, duration, short_id, time, words},
    frame::{Page, PageContext},
};

#[derive(Template)]
#[template(path = "security.html")]
struct Security<'a> {
    stops_everything: bool,
    interruptions: Vec<Interruption>,
    refusal: Option<Refusal<'a>>,
    alarms: Vec<Alarm>,
    /// `None` while the reports are behind the log.
    day: Option<Markup>,
    /// Empty while the reports are behind the log.
    signers: Vec<Signer>,
    log: Option<SignedLog>,
    is_officer: bool,
}

/// A signer's refusal to sign for a transfer.
struct Refusal<'a> {
    transfer: &'a str,
    short_transfer: String,
    signer: String,
    rule: &'a str,
    reason: &'a str,
    at: Markup,
    entry: Markup,
}

struct Alarm {
    reason: String,
    /// The background job, and what waits.
    about: String,
    action: String,
    /// `You`, or the role of the people who can do it.
    who: String,
    since: Markup,
    items: u64,
    /// The transfer that waits, if it is one.
    transfer: Option<String>,
}

struct Signer {
    name: String,
    state: Markup,
    note: String,
    behind: Option<Markup>,
    /// The version and the free disk space. Empty if the signer isn't connected.
    figures: String,
}

/// The newest checkpoint.
struct SignedLog {
    size: Markup,
    age: String,
    signed: usize,
    witnesses: Vec<Witness>,
}

struct Witness {
    name: String,
    has_signed: bool,
    note: String,
}

/// The most rows of each report that are read.
const ROWS: u32 = 100;

pub(super) async fn page(context: PageContext) -> Result<Page, Problem> {
    let refusals = newest(&context, &REFUSALS, "read-refusals").await?;
    let freezes = newest(&context, &FREEZES, "read-freezes").await?;
    let policies = newest(&context, &POLICIES, "read-policy").await?;
    let signers = newest(&context, &SIGNERS, "read-signers").await?;
    let reports: [(&[Row], DescribeRow); 4] = [
        (&refusals, refusal_event),
        (&freezes, freeze_event),
        (&signers, connection_event),
        (&policies, policy_event),
    ];
    let happened = reports.iter().flat_map(|(rows, describe)| {
        rows.iter().filter_map(|row| describe(&context, row)).collect::<Vec<_>>()
    });
    let interruptions = context.application.interruptions();
    let figures = context.application.signer_figures();
    let page = Security {
        stops_everything: interruptions.iter().any(|interruption| interruption.everything),
        interruptions,
        refusal: refusals.first().and_then(|row| refusal(&context, row)),
        alarms: context
            .application
            .alarms()
            .into_iter()
            .map(|open_alarm| alarm(&context, open_alarm))
            .collect(),
        day: context.behind.is_none().then(|| day(happened.collect(), context.now)),
        signers: signers
            .iter()
            .filter(|row| row.get("retired") != true)
            .map(|row| signer(row, &figures))
            .collect(),
        log: context.application.checkpoint_view().ok().map(|newest| signed_log(&newest, &signers)),
        is_officer: context.caller.roles.contains(&Role::Officer),
    };
    Ok(context.page("Security", &page))
}

/// No rows if the person may not read them, or if the reports are behind the log.
async fn newest(
    context: &PageContext,
    report: &'static Report,
    operation: &str,
) -> Result<Vec<Row>, Failure> {
    if context.behind.is_some() || !context.may(operation) {
        return Ok(Vec::new());
    }
    context.newest(report, Filter::default(), ROWS).await
}

/// The signer's label, or the end of its id.
pub(super) fn signer_name(row: &Row, label_column: &str) -> String {
    match row.text(label_column) {
        "" => format!("Signer …{}", short_id(row.text("signer"))),
        label => label.to_owned(),
    }
}

/// Reads the signers for [`name_of_signer`].
pub(super) async fn signers(context: &PageContext) -> Result<Vec<Row>, Failure> {
    context.newest(&SIGNERS, Filter::default(), ROWS).await
}

/// The name of the signer with this id.
pub(super) fn name_of_signer(signer: &str, signers: &[Row]) -> String {
    let row = signers.iter().find(|row| row.text("signer") == signer);
    row.map_or_else(|| short_id(signer), |row| signer_name(row, "label"))
}

/// Describes a row of a report as an event of the last day. A row knows only the entry that created it, so later
/// events, such as the end of a freeze, have no link to theirs.
type DescribeRow = fn(&PageContext, &Row) -> Option<DayEvent>;

fn read_time(row: &Row, column: &str) -> Option<Timestamp> {
    row.text(column).parse().ok()
}

fn refusal_event(context: &PageContext, row: &Row) -> Option<DayEvent> {
    Some(DayEvent {
        at: read_time(row, "refused_at")?,
        lane: "Refusals by signers",
        badge: ("stop", "no"),
        what: format!("{} refused to sign", signer_name(row, "signer_label")),
        reason: row.text("reason").to_owned(),
        entry: Some(context.entry(row.position())),
    })
}

fn freeze_event(context: &PageContext, row: &Row) -> Option<DayEvent> {
    let is_lifted = row.text("state") == "lifted";
    let (column, did, badge, entry) = if is_lifted {
        ("lifted_at", "Unfrozen", ("done", ""), None)
    } else {
        ("set_at", "Frozen", ("stop", "no"), Some(context.entry(row.position())))
    };
    Some(DayEvent {
        at: read_time(row, column)?,
        lane: "Freezes",
        badge,
        what: format!("{did}: {}", row.text("covers")),
        reason: row.text("reason").to_owned(),
        entry,
    })
}

fn connection_event(_: &PageContext, row: &Row) -> Option<DayEvent> {
    let (did, badge) = match row.text("state") {
        "active" => ("is connected", ("done", "")),
        "unreachable" => ("went offline", ("lost", "warn")),
        _ => return None,
    };
    Some(DayEvent {
        at: read_time(row, "changed_at")?,
        lane: "Signers",
        badge,
        what: format!("{} {did}", signer_name(row, "label")),
        reason: row.text("reason").to_owned(),
        entry: None,
    })
}

fn policy_event(context: &PageContext, row: &Row) -> Option<DayEvent> {
    Some(DayEvent {
        at: read_time(row, "in_force_since")?,
        lane: "Policy",
        badge: ("done", ""),
        what: format!("Policy {} came into force", row.get("version")),
        reason: String::new(),
        entry: Some(context.entry(row.position())),
    })
}

/// `None` if it is older than a day.
fn refusal<'a>(context: &PageContext, row: &'a Row) -> Option<Refusal<'a>> {
    let at = read_time(row, "refused_at")?;
    (context.now < at.plus_seconds(DAY_S)).then(|| Refusal {
        transfer: row.text("transaction"),
        short_transfer: short_id(row.text("transaction")),
        signer: signer_name(row, "signer_label"),
        rule: row.text("rule"),
        reason: row.text("reason"),
        at: time(at, context.now),
        entry: context.entry(row.position()),
    })
}

fn alarm(context: &PageContext, alarm: views::Alarm) -> Alarm {
    let is_mine = context.caller.roles.iter().any(|role| role.name() == alarm.role);
    let is_transfer = alarm.job == Transfers::NAME && Uuid::parse_str(&alarm.subject).is_ok();
    Alarm {
        about: format!("{} {}", words(&alarm.job), alarm.label.as_ref().unwrap_or(&alarm.subject)),
        reason: alarm.reason,
        action: alarm.action,
        who: if is_mine { "You".to_owned() } else { words(&alarm.role) },
        since: time(alarm.since.parse().unwrap_or_default(), context.now),
        items: alarm.items,
        transfer: is_transfer.then_some(alarm.subject),
    }
}

fn describe_figures(figures: &SignerFigures) -> String {
    let version = &figures.version;
    match figures.free_bytes.map(|bytes| bytes / 1_000_000) {
        None => format!("Version {version}"),
        Some(megabytes @ ..10_000) => format!("Version {version}, {megabytes} MB free"),
        Some(megabytes) => format!("Version {version}, {} GB free", megabytes / 1_000),
    }
}

fn signer(row: &Row, figures: &BTreeMap<SignerId, SignerFigures>) -> Signer {
    let id: Option<SignerId> = row.text("signer").parse().ok();
    let behind = row.get("behind").as_u64();
    let unusable = row.get("unusable").as_array().map_or(0, Vec::len);
    let (state, note) = match (row.get("quarantined_by").is_null(), behind) {
        (false, _) => (badge("stop", "no", "Quarantined"), row.text("quarantined_reason")),
        (true, _) if row.get("offline") == true => (badge("done", "", "Visited by custodians"), ""),
        (true, None) => (badge("lost", "warn", "Offline"), row.text("reason")),
        (true, Some(_)) if unusable > 0 => (badge("look", "warn", "Can’t use a key"), ""),
        (true, Some(0)) => (badge("done", "", "Up to date"), ""),
        (true, Some(_)) => (badge("half", "", "Reading the log"), ""),
    };
    Signer {
        name: signer_name(row, "label"),
        state,
        note: note.to_owned(),
        behind: behind.map(count),
        figures: id.and_then(|id| figures.get(&id)).map(describe_figures).unwrap_or_default(),
    }
}

fn signed_log(newest: &views::Checkpoint, signers: &[Row]) -> SignedLog {
    let name = |witness: &str| {
        // A signer's name as a witness ends with its id.
        let id = witness.rsplit('/').next().unwrap_or(witness);
        let signer = signers.iter().find(|row| row.text("signer") == id);
        signer.map_or_else(|| id.to_owned(), |row| signer_name(row, "label"))
    };
    let age = |witness: &String| {
        let last = newest.answers.iter().find(|answer| answer.name == *witness);
        last.map_or_else(String::new, |last| format!("{} ago", duration(last.age_s)))
    };
    // A witness that signed the newest checkpoint can have been silent since. Then it is shown only as silent.
    let has_answered =
        |witness: &&String| newest.silent.iter().all(|silent| silent.name != **witness);
    let signed = newest.cosigned_by.iter().filter(has_answered).map(|witness| Witness {
        name: name(witness),
        has_signed: true,
        note: age(witness),
    });
    let silent = newest.silent.iter().map(|silent| Witness {
        name: name(&silent.name),
        has_signed: false,
        note: silent.reason.clone(),
    });
    SignedLog {
        size: count(newest.size),
        age: duration(newest.age_s),
        signed: newest.cosigned_by.len(),
        witnesses: signed.chain(silent).collect(),
    }
}
