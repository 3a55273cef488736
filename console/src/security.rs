//! `/security`: whether withdrawals are working, what is wrong, and who can fix it. While the
//! projections lag behind the log, the page shows the in-memory state, so that users can still
//! freeze.

use std::collections::{BTreeMap, BTreeSet};

use askama::Template;
use strongroom_api::{
    application::views::{self, Interruption},
    failure::ApiError,
    rest::Problem,
};
use strongroom_commands::{signers::SignerStats, transfer::Transfers, worker::Job as _};
use strongroom_domain::{SignerId, Timestamp, labels::LabelTarget};
use strongroom_projections::{FREEZES, Filter, Projection, REFUSALS, Row, SIGNERS};
use uuid::Uuid;

use crate::{
    approvals::approval_count,
    cells,
    day::{DAY_S, DayEvent, day},
    escape::Markup,
    format::{self, Tone, short_id, state_as, words},
    frame::{Page, PageContext},
    freezes::{OfficerFreezes, Stopped, by_officer, open_proposal, stopped},
};

#[derive(Template)]
#[template(path = "security.html")]
struct Security<'a> {
    context: &'a PageContext,
    stops_everything: bool,
    /// The names of the scopes whose withdrawals are stopped. Empty if none are.
    stopped_names: String,
    /// The interruptions that aren't already in `stopped`.
    interruptions: Vec<Interruption>,
    stopped: Vec<Stopped>,
    officer_freezes: Vec<OfficerFreezes>,
    /// The latest refusal by a signer, if it is less than a day old.
    refusal: Option<&'a Row>,
    alerts: Vec<views::Alert>,
    /// `None` while the projections are behind the log.
    events: Option<Vec<DayEvent>>,
    /// Empty while the projections are behind the log.
    signers: &'a [Row],
    in_use: Vec<&'a Row>,
    figures: BTreeMap<SignerId, SignerStats>,
    /// The newest checkpoint.
    log: Option<views::Checkpoint>,
}

/// The most rows of each projection that are read.
const MAX_ROWS: u32 = 100;
/// The most names in the page's headline.
const MAX_NAMES: usize = 3;

pub(super) async fn page(context: PageContext) -> Result<Page, Problem> {
    let application = &context.application;
    let refusals = readable_rows(&context, &REFUSALS, Filter::default()).await?;
    let freezes = readable_rows(&context, &FREEZES, Filter::equals("state", "in_force")).await?;
    let signers = signers(&context).await?;
    let events = day(&context, &refusals, &signers).await?;
    let interruptions = application.interruptions(&context.presenter);
    let is_recent = |row: &&Row| {
        row.read::<Timestamp>("refused_at").is_ok_and(|at| context.now < at.plus_seconds(DAY_S))
    };
    let page = Security {
        context: &context,
        stops_everything: interruptions.iter().any(|interruption| interruption.everything),
        stopped_names: stopped_names(&interruptions),
        interruptions: without_freezes(interruptions, &freezes),
        stopped: stopped(&context, &freezes, &signers).await?,
        officer_freezes: by_officer(&freezes),
        refusal: refusals.first().filter(is_recent),
        alerts: application.alerts(&context.presenter),
        events: context.behind.is_none().then_some(events),
        signers: &signers,
        in_use: signers.iter().filter(|row| row.get("retired") != true).collect(),
        figures: application.signer_figures(),
        log: application.checkpoint_view(&context.presenter).ok(),
    };
    context.page("Security", &page)
}

/// Reads the newest rows, or none if the user may not read them or the projections lag.
pub(super) async fn readable_rows(
    context: &PageContext,
    projection: &'static Projection,
    filter: Filter,
) -> Result<Vec<Row>, ApiError> {
    if context.behind.is_some() {
        return Ok(Vec::new());
    }
    context.readable(projection, filter, MAX_ROWS).await
}

/// Returns the signer's label, or the end of its ID.
pub(super) fn signer_name(row: &Row, label_column: &str) -> String {
    match row.text(label_column) {
        "" => format!("Signer …{}", short_id(row.text("signer"))),
        label => label.to_owned(),
    }
}

/// Reads the signers, sorted by name.
pub(super) async fn signers(context: &PageContext) -> Result<Vec<Row>, ApiError> {
    let mut signers = readable_rows(context, &SIGNERS, Filter::default()).await?;
    signers.sort_by_cached_key(|row| signer_name(row, "label"));
    Ok(signers)
}

/// Returns the name of the signer with this ID.
pub(super) fn name_of_signer(signer: &str, signers: &[Row]) -> String {
    let row = signers.iter().find(|row| row.text("signer") == signer);
    row.map_or_else(|| short_id(signer), |row| signer_name(row, "label"))
}

/// Lists the affected names, such as `Baltic Mining, Ethereum hot`, truncated with a count of the
/// rest.
fn stopped_names(interruptions: &[Interruption]) -> String {
    let mut seen = BTreeSet::new();
    let distinct = interruptions.iter().filter(|stop| seen.insert(stop.covers.clone()));
    let mut names: Vec<_> =
        distinct.map(|stop| stop.label.as_deref().unwrap_or(&stop.covers)).collect();
    let more = names.len().saturating_sub(MAX_NAMES);
    names.truncate(MAX_NAMES);
    if more == 0 { names.join(", ") } else { format!("{} and {more} more", names.join(", ")) }
}

/// Removes the interruptions that the page shows as freezes.
fn without_freezes(mut interruptions: Vec<Interruption>, freezes: &[Row]) -> Vec<Interruption> {
    interruptions.retain(|stop| {
        !freezes.iter().any(|row| {
            row.text("covers") == stop.covers
                && stop.reason.params.get("note") == Some(row.get("reason"))
        })
    });
    interruptions
}

/// Names an alert's background job and the item that is waiting.
fn alert_subject(context: &PageContext, alert: &views::Alert) -> String {
    let subject = readable_subject(&alert.subject, |id| context.label(LabelTarget::Signer(id)));
    format!("{}: {subject}", words(&alert.job))
}

/// Returns `You`, or the role that can resolve the alert.
fn alert_owner(context: &PageContext, alert: &views::Alert) -> String {
    let is_mine = context.caller.roles.iter().any(|role| role.name() == alert.role);
    if is_mine { "You".to_owned() } else { words(&alert.role) }
}

fn is_about_transfer(alert: &views::Alert) -> bool {
    alert.job == Transfers::NAME && Uuid::parse_str(&alert.subject).is_ok()
}

/// Returns whether the alert's transfer has an attempt that the user can speed up or cancel.
fn is_stuck(context: &PageContext, alert: &views::Alert) -> bool {
    let Ok(id) = alert.subject.parse() else { return false };
    context.may("speed_up_transfer")
        && context.state(|state| {
            state.transfers.get(&id).is_some_and(|transfer| transfer.attempts().is_some())
        })
}

fn can_quarantine(context: &PageContext, signer: &Row) -> bool {
    context.may("quarantine_signer") && signer.get("quarantined_by").is_null()
}

/// Replaces each ID with its signer's label, or shortens it. Nothing is dropped, because two alerts
/// about one signer may differ only in a key's ID.
fn readable_subject(subject: &str, signer_label: impl Fn(SignerId) -> Option<String>) -> String {
    let mut text = subject.to_owned();
    for word in subject.split([' ', ',', '/']) {
        let Ok(id) = Uuid::parse_str(word) else { continue };
        let name = signer_label(SignerId(id)).unwrap_or_else(|| format!("…{}", short_id(word)));
        text = text.replace(word, &name);
    }
    text
}

/// Describes a signer's version and free disk space. Returns `None` if it isn't connected.
fn describe_figures(row: &Row, connected: &BTreeMap<SignerId, SignerStats>) -> Option<String> {
    let figures = connected.get(&row.read("signer").ok()?)?;
    let version = &figures.version;
    Some(match figures.free_bytes.map(|bytes| bytes / 1_000_000) {
        None => format!("Version {version}"),
        Some(megabytes @ ..10_000) => format!("Version {version}, {megabytes} MB free"),
        Some(megabytes) => format!("Version {version}, {} GB free", megabytes / 1_000),
    })
}

fn describe_running(row: &Row) -> String {
    let build = match (row.text("build_name"), row.text("build").get(..12)) {
        ("", None) => "unknown".to_owned(),
        ("", Some(hash_start)) => format!("{hash_start}…"),
        (name, _) => name.to_owned(),
    };
    let warning = if row.get("admitted") == false { ", not admitted" } else { "" };
    match row.text("hsm") {
        "" => format!("Build {build}{warning}"),
        hsm => format!("Build {build}{warning}. HSM: {hsm}"),
    }
}

/// Returns the signer's state, and the reason for it if the log has one.
fn signer_state(row: &Row) -> (Markup, &str) {
    let behind = row.get("behind").as_u64();
    let unusable = row.get("unusable").as_array().map_or(0, Vec::len);
    let (tone, word, note) = match (row.get("quarantined_by").is_null(), behind) {
        (false, _) => (Tone::Stopped, "Quarantined", cells::reason(row, "quarantined_reason")),
        (true, _) if row.get("offline") == true => (Tone::Paid, "Visited by custodians", ""),
        (true, None) => (Tone::Held, "Offline", cells::reason(row, "reason")),
        (true, Some(_)) if row.get("admitted") == false => (Tone::Held, "Gets no new work", ""),
        (true, Some(_)) if unusable > 0 => (Tone::Held, "Can’t use a key", ""),
        (true, Some(0)) => (Tone::Paid, "Ready", ""),
        (true, Some(_)) => (Tone::Going, "Reading the log", ""),
    };
    (state_as(tone, word), note)
}

fn witness_name(witness: &str, signers: &[Row]) -> String {
    // A signer's witness name ends with its ID.
    let id = witness.rsplit('/').next().unwrap_or(witness);
    let signer = signers.iter().find(|row| row.text("signer") == id);
    signer.map_or_else(|| id.to_owned(), |row| signer_name(row, "label"))
}

/// Names the witnesses that signed the newest checkpoint, except those that have since stopped
/// responding.
fn responding_witnesses(newest: &views::Checkpoint, signers: &[Row]) -> Vec<String> {
    let responds = |witness: &&String| newest.silent.iter().all(|silent| silent.name != **witness);
    newest
        .cosigned_by
        .iter()
        .filter(responds)
        .map(|witness| witness_name(witness, signers))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alerts_about_two_keys_of_one_signer_differ() {
        let signer = SignerId(Uuid::from_u128(1));
        let subject = |key: u128| {
            let subject = format!("{signer} {}", Uuid::from_u128(key));
            readable_subject(&subject, |id| (id == signer).then(|| "Zurich 1".to_owned()))
        };
        assert_eq!(subject(2), "Zurich 1 …00000002");
        assert_eq!(subject(3), "Zurich 1 …00000003");
    }
}
