//! Evidence reports for auditors.
//!
//! For each control, a report lists what the control applied to in a period, its exceptions, and
//! the log entries that prove both. Anyone with the log can reproduce the report byte for byte.

mod control;
mod control_fields;
mod modules;
mod page;

pub use control::{ControlDefect, ControlError, read_controls};
pub use page::report_page;
pub use strongroom_api_types::evidence::*;

use crate::{
    DateRange, OpenError, QueryError, RunError, View,
    apply::{self, Entry},
    json_path::json_path,
    schema,
};
use rusqlite::{Connection, OptionalExtension as _};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, fs, io, path::Path};
use strongroom_domain::{
    Bytes, Digest, RecordedEntry, Timestamp, Tokens, approval_key::ApprovalKey, policy::Policy,
    reason::ReasonRenderer,
};
use strongroom_eventlog::{Frontier, TreeHead};

/// How many entries are sampled per control for an auditor to inspect.
const SAMPLES: usize = 25;

/// Topics that reports don't cover, worded as they appear in a report.
const NOT_COVERED: &[&str] = &[
    "The organization: contracts, training, buildings, suppliers, insurance.",
    "Legal title to the assets, and whether any were borrowed or pledged.",
    "Debts outside of the log.",
    "What the institution's nodes left out or made up about blockchains. An auditor's own node shows it.",
    "The certificates of HSMs and of Vault: the log only says which keys are in them, and which HSM each signer names.",
    "Names of users and clients, and Travel Rule messages. They aren't in the log.",
    "The computers on which the programs run, and whether their operators followed the documentation.",
];

/// A user's signature on a report. The signed message is
/// [`strongroom_domain::approval_message::evidence`].
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReportSignature {
    /// The user's public approval key.
    pub key: ApprovalKey,
    /// The signature over the message, which contains the report's SHA-256.
    pub signature: Bytes,
}

/// The input of [`parse_moment`] is neither a date nor a timestamp.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("invalid date `{0}`: expected a date such as 2026-01-31")]
pub struct InvalidMoment(String);

/// Parses a timestamp in the log's format, or a date such as `2026-01-31`, which means midnight UTC
/// at the start of that day.
pub fn parse_moment(text: &str) -> Result<Timestamp, InvalidMoment> {
    let day = || format!("{text}T00:00:00.000000Z").parse();
    let time = text.parse().or_else(|_| day());
    time.map_err(|_| InvalidMoment(text.to_owned()))
}

/// Builds the projections as of the end of a period, in order to run controls on them.
pub struct AuditEvidence {
    db: Connection,
    period: Period,
}

/// The exceptions that controls have in a period that has ended. See [`View::past_exceptions`].
pub struct PastExceptions {
    /// When the controls were evaluated.
    pub checked_at: Timestamp,
    /// Every control, with its exceptions.
    pub controls: Vec<(Control, Vec<ControlResult>)>,
}

impl AuditEvidence {
    /// Creates empty projections, positioned before the first entry.
    pub fn new(period: Period) -> Result<Self, OpenError> {
        Ok(Self { db: schema::temporary()?, period })
    }

    /// Applies the next entry, unless it lies after the period. The caller must have verified it.
    pub fn push(&mut self, recorded: &RecordedEntry, actor: &str) -> Result<(), RunError> {
        if recorded.time >= self.period.to {
            return Ok(());
        }
        let entry = Entry { recorded: recorded.clone(), actor: actor.to_owned() };
        apply::batch(&self.db, &[entry]).map(drop)
    }

    /// Runs `controls`, or only those that cite `standard`. The sampling `seed` defaults to the
    /// log's root hash at the end of the period.
    pub fn report(
        &self,
        controls: Vec<Control>,
        standard: Option<Standard>,
        seed: Option<String>,
    ) -> Result<EvidenceReport, QueryError> {
        let (log, _last_time) = read_log(&self.db, self.period.from)?;
        let seed = seed.unwrap_or_else(|| log.after.root.to_string());
        let is_included =
            |control: &Control| standard.is_none_or(|standard| control.belongs_to(standard));
        let controls = controls.into_iter().filter(is_included).collect();
        let report = report(&self.db, self.period, log, controls, seed)?;
        Ok(EvidenceReport { standard, ..report })
    }
}

impl View<'_> {
    /// Runs `controls` on everything in this snapshot since `from`. Given the same entries,
    /// [`AuditEvidence`] produces the same report.
    pub fn evidence(
        &self,
        from: Timestamp,
        now: Timestamp,
        controls: Vec<Control>,
    ) -> Result<EvidenceReport, QueryError> {
        let (log, last_time) = read_log(self.db(), from)?;
        // The period must include the last entry, even if that was written after `now`.
        let to = now.max(Timestamp::from_micros(last_time.micros().saturating_add(1)));
        let seed = log.after.root.to_string();
        report(self.db(), Period { from, to }, log, controls, seed)
    }

    /// Finds the exceptions of a period that has ended, without replaying the log.
    ///
    /// A control on a standing condition, such as a missing backup, sees this snapshot's state
    /// rather than that at the period's end. Only [`AuditEvidence`] is exact in that respect.
    pub fn past_exceptions(
        &self,
        range: DateRange,
        now: Timestamp,
        controls: Vec<Control>,
    ) -> Result<PastExceptions, QueryError> {
        let period = Period { from: range.first.start(), to: range.end() };
        let last_entry = self.last_entry_before(period.to)?;
        let tokens = tokens_in_force(self.db())?;
        let renderer = ReasonRenderer::default().with_tokens(&tokens);
        let mut checked = Vec::new();
        for control in controls {
            let mut found = control::run_query(self.db(), &control.exceptions, period, renderer)?;
            found.retain(|exception| exception.position <= last_entry);
            checked.push((control, found));
        }
        Ok(PastExceptions { checked_at: now, controls: checked })
    }
}

/// Computes the tree heads over all applied entries and over those before `from`. Also returns
/// the last entry's time.
fn read_log(db: &Connection, from: Timestamp) -> Result<(Log, Timestamp), QueryError> {
    let mut tree = Frontier::new();
    let mut before = TreeHead::EMPTY;
    let mut genesis = Digest::ZERO;
    let mut last_time = Timestamp::EPOCH;
    // The table has one row per event, so each entry is represented by its first.
    let sql = "SELECT time, leaf FROM entries WHERE number = 1 ORDER BY row";
    let mut entries = db.prepare(sql)?;
    let mut entries = entries.query([])?;
    while let Some(entry) = entries.next()? {
        let (time, leaf): (String, String) = (entry.get(0)?, entry.get(1)?);
        let corrupt = || QueryError::Corrupt("an entry has no time or hash".to_owned());
        let time: Timestamp = time.parse().map_err(|_| corrupt())?;
        let leaf: Digest = leaf.parse().map_err(|_| corrupt())?;
        if tree.size() == 0 {
            genesis = leaf;
        }
        tree.push(leaf, |_level, _index, _hash| {});
        if time < from {
            before = tree.head();
        }
        last_time = last_time.max(time);
    }
    Ok((Log { genesis, before, after: tree.head() }, last_time))
}

fn report(
    db: &Connection,
    period: Period,
    log: Log,
    controls: Vec<Control>,
    seed: String,
) -> Result<EvidenceReport, QueryError> {
    let tokens = tokens_in_force(db)?;
    let renderer = ReasonRenderer::default().with_tokens(&tokens);
    let controls =
        controls.into_iter().map(|control| run_control(db, period, control, &seed, renderer));
    Ok(EvidenceReport {
        version: env!("CARGO_PKG_VERSION").to_owned(),
        period,
        standard: None,
        log,
        controls: controls.collect::<Result<_, _>>()?,
        seed,
        modules: modules::all(),
        not_covered: NOT_COVERED.iter().map(ToString::to_string).collect(),
    })
}

/// Returns the tokens of the newest policy, or none if the period ends before the log begins.
fn tokens_in_force(db: &Connection) -> Result<Tokens, QueryError> {
    let sql = "SELECT policy -> ? FROM policies ORDER BY version DESC LIMIT 1";
    let path = json_path!(Policy.tokens);
    let json: Option<String> = db.query_row(sql, [path], |row| row.get(0)).optional()?.flatten();
    let Some(json) = json else { return Ok(Tokens::default()) };
    serde_json::from_str(&json)
        .map_err(|error| QueryError::Corrupt(format!("the policy's tokens: {error}")))
}

fn run_control(
    db: &Connection,
    period: Period,
    control: Control,
    seed: &str,
    renderer: ReasonRenderer<'_>,
) -> rusqlite::Result<CheckedControl> {
    let population = control::run_query(db, &control.population, period, renderer)?;
    let exceptions_found = control::run_query(db, &control.exceptions, period, renderer)?;
    let positions: BTreeSet<u64> = population.iter().map(|result| result.position).collect();
    // The samples are the entries with the lowest hashes, which can't be predicted without the
    // seed.
    let mut hashed: Vec<_> = positions
        .iter()
        .map(|position| {
            (Digest::sha256(format!("{seed}/{}/{position}", control.id).as_bytes()), *position)
        })
        .collect();
    hashed.sort_unstable();
    let mut samples: Vec<_> =
        hashed.into_iter().take(SAMPLES).map(|(_, position)| position).collect();
    samples.sort_unstable();
    let size = population.len();
    let positions = format_ranges(positions);
    Ok(CheckedControl { control, size, positions, samples, exceptions_found })
}

/// Creates `directory` and writes `report.json` and `report.html` to it. Returns the SHA-256 of
/// `report.json`.
pub fn write_report(report: &EvidenceReport, directory: &Path) -> io::Result<Digest> {
    let json = report.json()?;
    let page = report_page(report).map_err(io::Error::other)?;
    fs::create_dir(directory)?;
    fs::write(directory.join("report.json"), &json)?;
    fs::write(directory.join("report.html"), page)?;
    Ok(Digest::sha256(json.as_bytes()))
}

/// Formats positions as ranges: `7,9-12` for 7, 9, 10, 11 and 12.
fn format_ranges(positions: BTreeSet<u64>) -> String {
    let mut ranges: Vec<(u64, u64)> = Vec::new();
    for position in positions {
        match ranges.last_mut() {
            Some((_, last)) if last.checked_add(1) == Some(position) => *last = position,
            Some(_) | None => ranges.push((position, position)),
        }
    }
    let text = |(first, last): &(u64, u64)| {
        if first == last { first.to_string() } else { format!("{first}-{last}") }
    };
    ranges.iter().map(text).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// SQLite has no statistics here, so it can pick the index of a column with few distinct values.
    /// In a subquery that runs for each row, that takes quadratic time.
    #[test]
    fn no_control_rereads_a_table_for_each_row() {
        const FEW_VALUES: [&str; 5] = ["vote", "verdict", "checked", "kind", "state"];
        let db = schema::temporary().unwrap();
        let rereads = |step: &str| {
            FEW_VALUES.iter().any(|column| step.ends_with(&format!("({column}=?)")))
                || (step.starts_with("SCAN ")
                    && !step.contains("VIRTUAL TABLE")
                    && step != "SCAN certificates")
        };
        for control in read_controls(None).0 {
            for sql in [&control.population, &control.exceptions] {
                let mut plan = db.prepare(&format!("EXPLAIN QUERY PLAN {sql}")).unwrap();
                let mut steps = plan.raw_query();
                let mut correlated = BTreeSet::<i64>::new();
                while let Some(row) = steps.next().unwrap() {
                    let (id, parent, _, step): (i64, i64, i64, String) = row.try_into().unwrap();
                    if step.starts_with("CORRELATED") {
                        correlated.insert(id);
                    }
                    assert!(
                        !(correlated.contains(&parent) && rereads(&step)),
                        "{}: {step}",
                        control.id
                    );
                }
            }
        }
    }
}
