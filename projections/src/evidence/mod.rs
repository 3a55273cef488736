//! Reports for auditors: for each control what it applied to in a period, what broke it, and which entries of the log
//! prove that. Anyone with the log can reproduce the report, byte for byte.

mod control;
mod modules;
mod page;

pub use control::{
    Clause, Control, ControlDefect, ControlError, ControlResult, Section, Standard,
    UnknownStandard, read_controls,
};
pub use modules::Module;

use crate::{
    OpenError, QueryError, RunError, View,
    apply::{self, Entry},
    schema,
};
use rusqlite::{Connection, OptionalExtension as _};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, fs, io, path::Path};
use strongroom_domain::{
    Bytes, Digest, RecordedEntry, Timestamp, Tokens, approval_key::ApprovalKey,
    reason::ReasonRenderer,
};
use strongroom_eventlog::{Frontier, TreeHead};

/// How many entries of each control an auditor is asked to look at.
const SAMPLES: usize = 25;

/// Topics about which no report says anything, as a page lists them.
const NOT_COVERED: &[&str] = &[
    "The organization: contracts, training, buildings, suppliers, insurance.",
    "Legal title to the assets, and whether any were borrowed or pledged.",
    "Debts outside of the log.",
    "What the institution's nodes left out or made up about blockchains. An auditor's own node shows it.",
    "The certificates of HSMs and of Vault: the log only says which keys are in them, and which HSM each signer names.",
    "Names of users and clients, and Travel Rule messages. They aren't in the log.",
    "The computers on which the programs run, and whether their operators followed the documentation.",
];

/// From `from` to just before `to`, by the institution's clock.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
pub struct Period {
    pub from: Timestamp,
    pub to: Timestamp,
}

/// What a user signed with their approval key: [`strongroom_domain::approval_message::evidence`].
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReportSignature {
    pub key: ApprovalKey,
    pub signature: Bytes,
}

/// The input of [`parse_moment`] is neither a date nor a timestamp.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("invalid date `{0}`: expected a date such as 2026-01-31")]
pub struct InvalidMoment(String);

/// Reads a day such as `2026-01-31`, which means its beginning in UTC, or a moment as the log writes it.
pub fn parse_moment(text: &str) -> Result<Timestamp, InvalidMoment> {
    let day = || format!("{text}T00:00:00.000000Z").parse();
    let time = text.parse().or_else(|_| day());
    time.map_err(|_| InvalidMoment(text.to_owned()))
}

/// The projections as they were at the end of a period.
pub struct AuditEvidence {
    db: Connection,
    period: Period,
}

/// A report. [`Self::json`] and [`Self::page`] say the same.
#[derive(Serialize)]
pub struct EvidenceReport {
    /// The version of Strongroom that made it.
    version: &'static str,
    pub period: Period,
    standard: Option<Standard>,
    pub log: Log,
    /// The samples of a control are the entries with the lowest SHA-256 of `seed/control/position`.
    seed: String,
    pub controls: Vec<CheckedControl>,
    modules: Vec<Module>,
    pub not_covered: &'static [&'static str],
}

/// Identifies the log, and the entries before and within the period.
#[derive(Serialize)]
pub struct Log {
    pub genesis: Digest,
    /// The Merkle tree when the period began.
    pub before: TreeHead,
    /// The tree when it ended.
    pub after: TreeHead,
}

/// A control, and what its queries returned.
#[derive(Serialize)]
pub struct CheckedControl {
    #[serde(flatten)]
    pub control: Control,
    /// How many things it applied to.
    pub size: usize,
    /// The entries that prove them, such as `7,9-12`.
    positions: String,
    pub samples: Vec<u64>,
    pub exceptions_found: Vec<ControlResult>,
}

impl AuditEvidence {
    /// Begins before the first entry of a log.
    pub fn new(period: Period) -> Result<Self, OpenError> {
        Ok(Self { db: schema::temporary()?, period })
    }

    /// Adds the next entry of a log that the caller has verified, unless it is from after the period.
    pub fn push(&mut self, recorded: &RecordedEntry, actor: &str) -> Result<(), RunError> {
        if recorded.time >= self.period.to {
            return Ok(());
        }
        let entry = Entry { recorded: recorded.clone(), actor: actor.to_owned() };
        apply::batch(&self.db, &[entry]).map(drop)
    }

    /// Runs the controls, or only those of a standard. Without a seed, the log's root at the end of the period chooses
    /// the samples.
    pub fn report(
        &self,
        controls: Vec<Control>,
        standard: Option<Standard>,
        seed: Option<String>,
    ) -> Result<EvidenceReport, QueryError> {
        let (log, _last_time) = Log::read(&self.db, self.period.from)?;
        let seed = seed.unwrap_or_else(|| log.after.root.to_string());
        let is_included =
            |control: &Control| standard.is_none_or(|standard| control.belongs_to(standard));
        let controls = controls.into_iter().filter(is_included).collect();
        let report = report(&self.db, self.period, log, controls, seed)?;
        Ok(EvidenceReport { standard, ..report })
    }
}

impl View<'_> {
    /// Runs the controls on everything since `from` that these projections contain. [`AuditEvidence`] makes the same report from
    /// as many entries of the log.
    pub fn evidence(
        &self,
        from: Timestamp,
        now: Timestamp,
        controls: Vec<Control>,
    ) -> Result<EvidenceReport, QueryError> {
        let (log, last_time) = Log::read(self.db(), from)?;
        // The period ends after the last entry, also if that was written since `now`.
        let to = now.max(Timestamp::from_micros(last_time.micros().saturating_add(1)));
        let seed = log.after.root.to_string();
        report(self.db(), Period { from, to }, log, controls, seed)
    }
}

impl Log {
    /// Computes the tree of all entries in the projections, and of those before `from`. Also returns the last entry's time.
    fn read(db: &Connection, from: Timestamp) -> Result<(Self, Timestamp), QueryError> {
        let mut tree = Frontier::new();
        let mut before = TreeHead::EMPTY;
        let mut genesis = Digest::ZERO;
        let mut last_time = Timestamp::EPOCH;
        // This table has a row for each event, and the first one stands for its entry.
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
        Ok((Self { genesis, before, after: tree.head() }, last_time))
    }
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
        version: env!("CARGO_PKG_VERSION"),
        period,
        standard: None,
        log,
        controls: controls.collect::<Result<_, _>>()?,
        seed,
        modules: modules::all(),
        not_covered: NOT_COVERED,
    })
}

/// Returns the tokens of the newest policy, or none if the period ends before the log begins.
fn tokens_in_force(db: &Connection) -> Result<Tokens, QueryError> {
    let sql = "SELECT policy -> 'tokens' FROM policies ORDER BY version DESC LIMIT 1";
    let json: Option<String> = db.query_row(sql, [], |row| row.get(0)).optional()?.flatten();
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

impl EvidenceReport {
    /// The SHA-256 of this text is what a user signs.
    pub fn json(&self) -> Result<String, serde_json::Error> {
        let mut report = serde_json::to_value(self)?;
        // Without this, the order depends on a feature of serde_json that other crates can enable.
        report.sort_all_objects();
        Ok(format!("{report}\n"))
    }

    /// Writes both files to a new directory. Returns the SHA-256 of the first one.
    pub fn write(&self, directory: &Path) -> io::Result<Digest> {
        let json = self.json()?;
        let page = self.page().map_err(io::Error::other)?;
        fs::create_dir(directory)?;
        fs::write(directory.join("report.json"), &json)?;
        fs::write(directory.join("report.html"), page)?;
        Ok(Digest::sha256(json.as_bytes()))
    }
}

/// Writes positions briefly: `7,9-12` for 7, 9, 10, 11 and 12.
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
