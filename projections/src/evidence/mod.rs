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
    DateRange, OpenError, Projections, QueryError, RunError, View,
    apply::{self, Entry},
    json_path::json_path,
    schema,
    totals::parse,
};
use rusqlite::{Connection, OptionalExtension as _};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, fs, io, path::Path, sync::Arc};
use strongroom_domain::{
    Bytes, Digest, RecordedEntry, Timestamp, Tokens, approval_key::ApprovalKey, policy::Policy,
    reason::ReasonRenderer,
};
use strongroom_eventlog::{Frontier, TreeHead};
use strongroom_store::{ReadError, ReadLog, tree_head};
use tokio::runtime::Handle;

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
    /// The Merkle tree over the applied entries.
    tree: Frontier,
    /// The tree's head at the start of the period, once an entry of the period was applied.
    before: Option<TreeHead>,
}

/// Why a server couldn't evaluate the controls.
#[derive(Debug, thiserror::Error)]
pub enum EvidenceError {
    /// A query of the read model failed.
    #[error(transparent)]
    Query(#[from] QueryError),
    /// The log's Merkle tree couldn't be read.
    #[error(transparent)]
    Log(#[from] ReadError),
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
        Ok(Self { db: schema::temporary()?, period, tree: Frontier::new(), before: None })
    }

    /// Applies the next entry, unless it lies after the period. The caller must have verified it.
    pub fn push(&mut self, recorded: &RecordedEntry, actor: &str) -> Result<(), RunError> {
        if recorded.time >= self.period.to {
            return Ok(());
        }
        let entry = Entry { recorded: recorded.clone(), actor: actor.to_owned() };
        apply::batch(&self.db, &[entry])?;
        if recorded.time >= self.period.from && self.before.is_none() {
            self.before = Some(self.tree.head());
        }
        self.tree.push(recorded.head.leaf, |_level, _index, _hash| {});
        Ok(())
    }

    /// Runs `controls`, or only those that cite `standard`. The sampling `seed` defaults to the
    /// log's root hash at the end of the period.
    pub fn report(
        &self,
        controls: Vec<Control>,
        standard: Option<Standard>,
        seed: Option<String>,
    ) -> Result<EvidenceReport, QueryError> {
        let after = self.tree.head();
        let log = Log { genesis: genesis(&self.db)?, before: self.before.unwrap_or(after), after };
        let seed = seed.unwrap_or_else(|| log.after.root.to_string());
        let is_included =
            |control: &Control| standard.is_none_or(|standard| control.belongs_to(standard));
        let controls = controls.into_iter().filter(is_included).collect();
        let report = report(&self.db, self.period, log, controls, seed)?;
        Ok(EvidenceReport { standard, ..report })
    }
}

impl Projections {
    /// Runs `controls` on everything that was committed since `from`. `log` must be the log that
    /// the projections follow. Given the same entries, [`AuditEvidence`] produces the same report.
    pub async fn evidence(
        &self,
        log: Arc<dyn ReadLog>,
        from: Timestamp,
        now: Timestamp,
        controls: Vec<Control>,
    ) -> Result<EvidenceReport, EvidenceError> {
        let runtime = Handle::current();
        let head_at = move |size| runtime.block_on(tree_head(&*log, size));
        self.read(move |view| Ok(view.evidence(from, now, controls, head_at))).await?
    }
}

impl View<'_> {
    /// `head_at` returns the head of the tree over that many entries.
    fn evidence(
        &self,
        from: Timestamp,
        now: Timestamp,
        controls: Vec<Control>,
        head_at: impl Fn(u64) -> Result<TreeHead, ReadError>,
    ) -> Result<EvidenceReport, EvidenceError> {
        let log = Log {
            genesis: genesis(self.db())?,
            before: head_at(self.last_entry_before(from).map_err(QueryError::from)?)?,
            after: head_at(self.head()?.position.get())?,
        };
        // The period must include the last entry, even if that was written after `now`.
        let to = now.max(Timestamp::from_micros(last_time(self.db())?.micros().saturating_add(1)));
        let seed = log.after.root.to_string();
        Ok(report(self.db(), Period { from, to }, log, controls, seed)?)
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

/// Returns the first entry's hash, or zeros if none was applied.
fn genesis(db: &Connection) -> Result<Digest, QueryError> {
    let sql = "SELECT leaf FROM entries ORDER BY row LIMIT 1";
    let leaf: Option<String> = db.query_row(sql, [], |row| row.get(0)).optional()?;
    leaf.map_or(Ok(Digest::ZERO), |leaf| parse(&leaf))
}

/// Returns the time of the last entry that was applied, or the Unix epoch.
fn last_time(db: &Connection) -> Result<Timestamp, QueryError> {
    let time: Option<String> =
        db.query_row("SELECT max(time) FROM entries", [], |row| row.get(0))?;
    time.map_or(Ok(Timestamp::EPOCH), |time| parse(&time))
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

    /// Returns the steps of a query's plan, each with whether it is in a subquery that runs for each row.
    fn plan(db: &Connection, sql: &str) -> Vec<(String, bool)> {
        let mut plan = db.prepare(&format!("EXPLAIN QUERY PLAN {sql}")).unwrap();
        let mut rows = plan.raw_query();
        let mut correlated = BTreeSet::<i64>::new();
        let mut steps = Vec::new();
        while let Some(row) = rows.next().unwrap() {
            let (id, parent, _, step): (i64, i64, i64, String) = row.try_into().unwrap();
            if step.starts_with("CORRELATED") {
                correlated.insert(id);
            }
            steps.push((step, correlated.contains(&parent)));
        }
        steps
    }

    /// Lists the steps of the standard controls for which `is_slow` returns `true`, given the query,
    /// the step, and whether it runs for each row.
    fn slow_steps(is_slow: impl Fn(&str, &str, bool) -> bool) -> Vec<String> {
        let db = schema::temporary().unwrap();
        let mut found = Vec::new();
        for control in read_controls(None).0 {
            for sql in [&control.population, &control.exceptions] {
                let steps = plan(&db, sql).into_iter();
                let slow = steps.filter(|(step, is_repeated)| is_slow(sql, step, *is_repeated));
                found.extend(slow.map(|(step, _)| format!("{}: {step}", control.id)));
            }
        }
        found
    }

    /// SQLite has no statistics here, so it can pick the index of a column with few distinct values.
    /// In a subquery that runs for each row, that takes quadratic time.
    #[test]
    fn no_control_rereads_a_table_for_each_row() {
        const FEW_VALUES: [&str; 5] = ["vote", "verdict", "checked", "kind", "state"];
        let rereads = |step: &str| {
            FEW_VALUES.iter().any(|column| step.ends_with(&format!("({column}=?)")))
                || (step.starts_with("SCAN ")
                    && !step.contains("VIRTUAL TABLE")
                    && step != "SCAN certificates")
        };
        assert_eq!(slow_steps(|_, step, is_repeated| is_repeated && rereads(step)), [""; 0]);
    }

    #[test]
    fn no_control_reads_the_history_before_its_period() {
        const GROWING: [&str; 8] = [
            "attempts",
            "deposits",
            "entries",
            "proposals",
            "refusals",
            "screenings",
            "transfers",
            "votes",
        ];
        /// A search starts at a lower bound, or looks up the rows of one thing.
        const BOUNDS: [&str; 7] = [
            ">?",
            "address=?",
            "deposit=?",
            "position=?",
            "proposal=?",
            "stream=?",
            "transaction=?",
        ];
        let reads_history = |sql: &str, step: &str, _| {
            let mut words = step.split(' ');
            let (Some("SCAN" | "SEARCH"), Some(name)) = (words.next(), words.next()) else {
                return false;
            };
            let sql = sql.replace([',', '\n'], " ") + " ";
            let is_named =
                |table: &&str| *table == name || sql.contains(&format!(" {table} {name} "));
            GROWING.iter().any(is_named) && !BOUNDS.iter().any(|bound| step.contains(bound))
        };
        assert_eq!(slow_steps(reads_history), [""; 0]);
    }
}
