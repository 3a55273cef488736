//! `/security`: whether withdrawals work, what is wrong, and who can end it. While the reports are behind the log, it
//! shows what the server has in memory, so that people can still freeze.

use std::collections::{BTreeMap, BTreeSet};

use askama::Template;
use strongroom_api::{
    application::views::{self, Interruption},
    failure::Failure,
    rest::Problem,
};
use strongroom_commands::{signers::SignerFigures, transfer::Transfers, worker::Job as _};
use strongroom_domain::{SignerId, Timestamp, charter::Role, labels::Labelled};
use strongroom_projections::{FREEZES, Filter, REFUSALS, Report, Row, SIGNERS};
use uuid::Uuid;

use crate::{
    day::{DAY_S, DayEvent, day},
    escape::Markup,
    format::{Tone, ago, count, duration, short_id, state_as, words},
    frame::{Page, PageContext},
    freezes::{Stopped, stopped},
    list::endpoint,
};

#[derive(Template)]
#[template(path = "security.html")]
struct Security<'a> {
    stops_everything: bool,
    /// The names of those whose withdrawals are stopped. Empty if all withdrawals work.
    stopped_names: String,
    /// The interruptions that `stopped` doesn't have.
    interruptions: Vec<Interruption>,
    stopped: Vec<Stopped>,
    refusal: Option<Refusal<'a>>,
    alarms: Vec<Alarm>,
    /// `None` while the reports are behind the log.
    events: Option<Vec<DayEvent>>,
    /// Empty while the reports are behind the log.
    signers: Vec<Signer>,
    log: Option<SignedLog>,
    is_officer: bool,
    /// Whether the person may read the log, and all freezes and refusals.
    can_read_history: bool,
}

/// A signer's refusal to sign for a transfer.
struct Refusal<'a> {
    transfer: &'a str,
    signer: String,
    rule: &'a str,
    reason: &'a str,
    at: Markup,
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
    /// The program and the HSM that the signer last named.
    running: String,
}

/// The newest checkpoint.
struct SignedLog {
    size: Markup,
    age: String,
    signed: usize,
    /// The names of the witnesses that signed it, and still answer.
    answering: Vec<String>,
    silent: Vec<SilentWitness>,
}

struct SilentWitness {
    name: String,
    reason: String,
}

/// The most rows of each report that are read.
const MAX_ROWS: u32 = 100;
/// The most names in the page's first line.
const MAX_NAMES: usize = 3;

pub(super) async fn page(context: PageContext) -> Result<Page, Problem> {
    let application = &context.application;
    let refusals = readable_rows(&context, &REFUSALS, Filter::default()).await?;
    let freezes = readable_rows(&context, &FREEZES, Filter::equals("state", "in-force")).await?;
    let signers = signers(&context).await?;
    let events = day(&context, &refusals, &signers).await?;
    let interruptions = application.interruptions();
    let figures = application.signer_figures();
    let in_use = signers.iter().filter(|row| row.get("retired") != true);
    let page = Security {
        stops_everything: interruptions.iter().any(|interruption| interruption.everything),
        stopped_names: stopped_names(&interruptions),
        interruptions: without_freezes(interruptions, &freezes),
        stopped: stopped(&context, &freezes, &signers).await?,
        refusal: refusals.first().and_then(|row| refusal(&context, row)),
        alarms: application.alarms().into_iter().map(|open| alarm(&context, open)).collect(),
        events: context.behind.is_none().then_some(events),
        signers: in_use.map(|row| signer(row, &figures)).collect(),
        log: application.checkpoint_view().ok().map(|newest| signed_log(&newest, &signers)),
        is_officer: context.caller.roles.contains(&Role::Officer),
        can_read_history: context.may("read-receipt"),
    };
    Ok(context.page("Security", &page))
}

/// Reads the newest rows. There are none if the person may not read them, or if the reports are behind the log.
pub(super) async fn readable_rows(
    context: &PageContext,
    report: &'static Report,
    filter: Filter,
) -> Result<Vec<Row>, Failure> {
    if context.behind.is_some() || !context.may(endpoint(report)?.action) {
        return Ok(Vec::new());
    }
    context.newest(report, filter, MAX_ROWS).await
}

/// The signer's label, or the end of its id.
pub(super) fn signer_name(row: &Row, label_column: &str) -> String {
    match row.text(label_column) {
        "" => format!("Signer …{}", short_id(row.text("signer"))),
        label => label.to_owned(),
    }
}

/// Reads the signers, sorted by name.
pub(super) async fn signers(context: &PageContext) -> Result<Vec<Row>, Failure> {
    let mut signers = readable_rows(context, &SIGNERS, Filter::default()).await?;
    signers.sort_by_cached_key(|row| signer_name(row, "label"));
    Ok(signers)
}

/// The name of the signer with this id.
pub(super) fn name_of_signer(signer: &str, signers: &[Row]) -> String {
    let row = signers.iter().find(|row| row.text("signer") == signer);
    row.map_or_else(|| short_id(signer), |row| signer_name(row, "label"))
}

/// `Baltic Mining, Ethereum hot`, or the first names and how many more there are.
fn stopped_names(interruptions: &[Interruption]) -> String {
    let mut seen = BTreeSet::new();
    let distinct = interruptions.iter().filter(|stop| seen.insert(stop.covers.clone()));
    let mut names: Vec<_> =
        distinct.map(|stop| stop.label.as_deref().unwrap_or(&stop.covers)).collect();
    let more = names.len().saturating_sub(MAX_NAMES);
    names.truncate(MAX_NAMES);
    if more == 0 { names.join(", ") } else { format!("{} and {more} more", names.join(", ")) }
}

/// Removes the interruptions that the page shows as freezes. An interruption's reason ends with that of its freeze.
fn without_freezes(mut interruptions: Vec<Interruption>, freezes: &[Row]) -> Vec<Interruption> {
    interruptions.retain(|stop| {
        !freezes.iter().any(|row| {
            row.text("covers") == stop.covers && stop.reason.ends_with(row.text("reason"))
        })
    });
    interruptions
}

/// `None` if it is older than a day.
fn refusal<'a>(context: &PageContext, row: &'a Row) -> Option<Refusal<'a>> {
    let at: Timestamp = row.text("refused_at").parse().ok()?;
    (context.now < at.plus_seconds(DAY_S)).then(|| Refusal {
        transfer: row.text("transaction"),
        signer: signer_name(row, "signer_label"),
        rule: row.text("rule"),
        reason: row.text("reason"),
        at: ago(at, context.now),
    })
}

fn alarm(context: &PageContext, alarm: views::Alarm) -> Alarm {
    let is_mine = context.caller.roles.iter().any(|role| role.name() == alarm.role);
    let is_transfer = alarm.job == Transfers::NAME && Uuid::parse_str(&alarm.subject).is_ok();
    let subject = context.application.bus().read(|state| {
        let label = |id| state.labels.of(Labelled::Signer(id)).map(ToString::to_string);
        readable_subject(&alarm.subject, label)
    });
    Alarm {
        about: format!("{}: {subject}", words(&alarm.job)),
        reason: alarm.reason,
        action: alarm.action,
        who: if is_mine { "You".to_owned() } else { words(&alarm.role) },
        since: ago(alarm.since.parse().unwrap_or_default(), context.now),
        items: alarm.items,
        transfer: is_transfer.then_some(alarm.subject),
    }
}

/// Replaces each id by its signer's label, or by its end. The rest stays, because two alarms about one signer can
/// differ only in a key's id.
fn readable_subject(subject: &str, signer_label: impl Fn(SignerId) -> Option<String>) -> String {
    let mut text = subject.to_owned();
    for word in subject.split([' ', ',', '/']) {
        let Ok(id) = Uuid::parse_str(word) else { continue };
        let name = signer_label(SignerId(id)).unwrap_or_else(|| format!("…{}", short_id(word)));
        text = text.replace(word, &name);
    }
    text
}

fn describe_figures(figures: &SignerFigures) -> String {
    let version = &figures.version;
    match figures.free_bytes.map(|bytes| bytes / 1_000_000) {
        None => format!("Version {version}"),
        Some(megabytes @ ..10_000) => format!("Version {version}, {megabytes} MB free"),
        Some(megabytes) => format!("Version {version}, {} GB free", megabytes / 1_000),
    }
}

fn describe_running(row: &Row) -> String {
    let program = match (row.text("program_name"), row.text("program").get(..12)) {
        ("", None) => "unknown".to_owned(),
        ("", Some(hash_start)) => format!("{hash_start}…"),
        (name, _) => name.to_owned(),
    };
    let warning = if row.get("admitted") == false { ", not admitted" } else { "" };
    match row.text("hsm") {
        "" => format!("Program {program}{warning}"),
        hsm => format!("Program {program}{warning}. HSM: {hsm}"),
    }
}

fn signer(row: &Row, figures: &BTreeMap<SignerId, SignerFigures>) -> Signer {
    let id: Option<SignerId> = row.text("signer").parse().ok();
    let behind = row.get("behind").as_u64();
    let unusable = row.get("unusable").as_array().map_or(0, Vec::len);
    let (tone, word, note) = match (row.get("quarantined_by").is_null(), behind) {
        (false, _) => (Tone::Stopped, "Quarantined", row.text("quarantined_reason")),
        (true, _) if row.get("offline") == true => (Tone::Paid, "Visited by custodians", ""),
        (true, None) => (Tone::Held, "Offline", row.text("reason")),
        (true, Some(_)) if row.get("admitted") == false => (Tone::Held, "Gets no new work", ""),
        (true, Some(_)) if unusable > 0 => (Tone::Held, "Can’t use a key", ""),
        (true, Some(0)) => (Tone::Paid, "Ready", ""),
        (true, Some(_)) => (Tone::Going, "Reading the log", ""),
    };
    Signer {
        name: signer_name(row, "label"),
        state: state_as(tone, word),
        note: note.to_owned(),
        behind: behind.map(count),
        running: describe_running(row),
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
    // A witness that signed the newest checkpoint can have been silent since. Then it is shown only as silent.
    let has_answered =
        |witness: &&String| newest.silent.iter().all(|silent| silent.name != **witness);
    let answering = newest.cosigned_by.iter().filter(has_answered).map(String::as_str).map(name);
    let silent = newest
        .silent
        .iter()
        .map(|silent| SilentWitness { name: name(&silent.name), reason: silent.reason.clone() });
    SignedLog {
        size: count(newest.size),
        age: duration(newest.age_s),
        signed: newest.cosigned_by.len(),
        answering: answering.collect(),
        silent: silent.collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alarms_about_two_keys_of_one_signer_differ() {
        let signer = SignerId(Uuid::from_u128(1));
        let subject = |key: u128| {
            let subject = format!("{signer} {}", Uuid::from_u128(key));
            readable_subject(&subject, |id| (id == signer).then(|| "Zurich 1".to_owned()))
        };
        assert_eq!(subject(2), "Zurich 1 …00000002");
        assert_eq!(subject(3), "Zurich 1 …00000003");
    }
}
