//! Audit controls, each defined by a TOML file with two SQL queries. The first returns the
//! control's *population* (everything that it applies to), and the second its *exceptions* (the
//! violations).

use super::{Control, ControlResult, Period};
use crate::{OpenError, PROJECTIONS, View, projection::stored_number, schema};
use rusqlite::{Connection, OptionalExtension as _, Row, Statement};
use std::{
    fs, io,
    path::{Path, PathBuf},
};
use strongroom_domain::{Asset, Timestamp, reason::ReasonRenderer};

/// The columns that the population query must return.
const POPULATION: &[&str] = &["position", "subject"];
/// The columns that the exceptions query must return.
const EXCEPTIONS: &[&str] = &["position", "subject", "reason"];
/// Nondeterministic SQL, which would make the report irreproducible.
///
/// Without arguments, SQLite's date functions return the current time. `time()` also matches
/// `datetime()`. The list is meant to catch mistakes, not every possible spelling.
const UNREPEATABLE_SQL: &[&str] =
    &["'now'", "current_", "random", "date()", "time()", "unixepoch()", "julianday()"];
/// Words that a control must not contain, because only a human auditor can make such a claim.
const FORBIDDEN_CLAIMS: &[&str] = &["compliant", "certified"];

/// Why a file can't be used as a control.
#[derive(Debug, thiserror::Error)]
#[error("{file}: {defect}")]
pub struct ControlError {
    /// The path of the file, or of the directory if the defect concerns that.
    pub file: String,
    /// What is wrong with it.
    pub defect: ControlDefect,
}

/// What is wrong with a control. `query` is `population` or `exceptions`.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, thiserror::Error)]
pub enum ControlDefect {
    /// The file or directory couldn't be read.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The file isn't a valid control definition in TOML.
    #[error(transparent)]
    Toml(#[from] Box<toml::de::Error>),
    /// The temporary database for validating the queries couldn't be created.
    #[error(transparent)]
    Database(#[from] OpenError),
    /// The directory contains no `.toml` files.
    #[error("the directory contains no controls: specify the `controls` directory")]
    NoControls,
    /// The file isn't named after the control's `id`.
    #[error("the file name must match the control's id: rename it to {id}.toml")]
    FileName { id: String },
    /// The control cites no clause.
    #[error("the control must cite at least one clause")]
    NoClauses,
    /// The text contains `word`, a claim that only an auditor can make.
    #[error("remove the word `{word}`: only an auditor can make that claim")]
    ForbiddenClaim { word: &'static str },
    /// SQLite rejected the query with `error`.
    #[error("{query}: {error}")]
    InvalidSql { query: &'static str, error: rusqlite::Error },
    /// The query would modify the database.
    #[error("{query}: the query must be read-only")]
    NotReadOnly { query: &'static str },
    /// The query doesn't return the required `column`.
    #[error("{query}: the column {column} is missing")]
    MissingColumn { query: &'static str, column: &'static str },
    /// The query has a parameter that has no value.
    #[error("{query}: unknown parameter {name}: use :from, :to, or one such as :votes_before")]
    UnknownParameter { query: &'static str, name: String },
    /// The query contains the nondeterministic fragment `sql`.
    #[error("{query}: {sql} makes the result irreproducible: use :from and :to")]
    Irreproducible { query: &'static str, sql: &'static str },
}

/// The file name and content of each control in `packaging/controls/`.
const STANDARD_CONTROLS: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/controls.rs"));

/// Reads the controls in `directory`, or without one the standard controls that are built in.
/// Returns the valid ones, sorted by section and ID, and an error for each invalid one.
pub fn read_controls(directory: Option<&Path>) -> (Vec<Control>, Vec<ControlError>) {
    let wrong = |file: &Path, defect: ControlDefect| ControlError {
        file: file.display().to_string(),
        defect,
    };
    let files = match directory {
        Some(directory) => match control_files(directory) {
            Ok(files) => files,
            Err(defect) => return (Vec::new(), vec![wrong(directory, defect)]),
        },
        None => {
            STANDARD_CONTROLS.iter().map(|&(name, text)| (name.into(), Ok(text.into()))).collect()
        }
    };
    let db = match schema::temporary() {
        Ok(db) => db,
        Err(error) => return (Vec::new(), vec![wrong(Path::new("controls"), error.into())]),
    };
    let mut controls = Vec::new();
    let mut errors = Vec::new();
    for (path, text) in files {
        match text.map_err(ControlDefect::from).and_then(|text| parse_control(&path, &text, &db)) {
            Ok(control) => controls.push(control),
            Err(defect) => errors.push(wrong(&path, defect)),
        }
    }
    controls.sort_by(|left, right| (left.section, &left.id).cmp(&(right.section, &right.id)));
    (controls, errors)
}

/// Returns the path and content of each TOML file in `directory`. There must be at least one.
fn control_files(directory: &Path) -> Result<Vec<(PathBuf, io::Result<String>)>, ControlDefect> {
    let mut files = Vec::new();
    for file in fs::read_dir(directory)? {
        let path = file?.path();
        if path.extension().is_some_and(|kind| kind == "toml") {
            let text = fs::read_to_string(&path);
            files.push((path, text));
        }
    }
    if files.is_empty() { Err(ControlDefect::NoControls) } else { Ok(files) }
}

fn parse_control(path: &Path, text: &str, db: &Connection) -> Result<Control, ControlDefect> {
    let control: Control = toml::from_str(text).map_err(Box::new)?;
    if path.file_stem().is_none_or(|name| name != control.id.as_str()) {
        return Err(ControlDefect::FileName { id: control.id });
    }
    check(&control, db)?;
    Ok(control)
}

fn check(control: &Control, db: &Connection) -> Result<(), ControlDefect> {
    if control.clauses.is_empty() {
        return Err(ControlDefect::NoClauses);
    }
    let texts = [&control.requires, &control.finding, &control.remediation]
        .into_iter()
        .chain(&control.not_shown);
    for text in texts.map(|text| text.to_lowercase()) {
        if let Some(claim) = FORBIDDEN_CLAIMS.iter().find(|claim| text.contains(**claim)) {
            return Err(ControlDefect::ForbiddenClaim { word: claim });
        }
    }
    for (query, sql, columns) in [
        ("population", &control.population, POPULATION),
        ("exceptions", &control.exceptions, EXCEPTIONS),
    ] {
        let statement =
            db.prepare(sql).map_err(|error| ControlDefect::InvalidSql { query, error })?;
        if !statement.readonly() {
            return Err(ControlDefect::NotReadOnly { query });
        }
        if let Some(missing) = columns.iter().find(|name| !has_column(&statement, name)) {
            return Err(ControlDefect::MissingColumn { query, column: missing });
        }
        if let Some((_, name)) =
            parameters(&statement).find(|(_, name)| Parameter::parse(name).is_none())
        {
            return Err(ControlDefect::UnknownParameter { query, name });
        }
        let text = sql.to_lowercase();
        if let Some(word) = UNREPEATABLE_SQL.iter().find(|word| text.contains(**word)) {
            return Err(ControlDefect::Irreproducible { query, sql: word });
        }
    }
    Ok(())
}

fn has_column(statement: &Statement<'_>, column: &str) -> bool {
    statement.column_names().any(|name| name == column)
}

/// A parameter that a control's query can use.
enum Parameter {
    /// `:from`, the start of the period.
    From,
    /// `:to`, the end of the period, which it excludes.
    To,
    /// `:<table>_before`, the number of the table's last row that was created before the period, or 0.
    /// It lets a query skip the history of a table that has no index on time.
    LastRowBefore(&'static str),
}

impl Parameter {
    fn parse(name: &str) -> Option<Self> {
        match name.strip_prefix(':')? {
            "from" => Some(Self::From),
            "to" => Some(Self::To),
            other => {
                let table = other.strip_suffix("_before")?;
                let projection = PROJECTIONS.iter().find(|projection| projection.name == table)?;
                Some(Self::LastRowBefore(projection.name))
            }
        }
    }
}

/// Returns the index and name of each of a statement's parameters.
fn parameters(statement: &Statement<'_>) -> impl Iterator<Item = (usize, String)> + use<> {
    let name = |index| (index, statement.parameter_name(index).unwrap_or("?").to_owned());
    let named: Vec<_> = (1..=statement.parameter_count()).map(name).collect();
    named.into_iter()
}

/// Returns the number of the last row of `table` that an entry before `time` created, or 0. Rows are
/// numbered in the order of their entries, so a binary search needs no index.
fn last_row_before(db: &Connection, table: &str, time: Timestamp) -> rusqlite::Result<i64> {
    let last_entry = stored_number(View::new(db).last_entry_before(time)?);
    let last_row = format!("SELECT ifnull(max(row), 0) FROM [{table}]");
    let (mut low, mut high): (i64, i64) = (0, db.query_row(&last_row, [], |row| row.get(0))?);
    // Deleted rows leave gaps, so this reads the next row that exists.
    let mut next =
        db.prepare(&format!("SELECT position FROM [{table}] WHERE row > ? ORDER BY row LIMIT 1"))?;
    while low < high {
        let middle = i64::midpoint(low, high);
        let position: Option<i64> = next.query_row([middle], |row| row.get(0)).optional()?;
        if position.is_some_and(|position| position <= last_entry) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    Ok(low)
}

/// Runs one of a control's queries, binding each [`Parameter`] that it uses. The results are sorted
/// here, so their order doesn't depend on the query.
pub(super) fn run_query(
    db: &Connection,
    sql: &str,
    period: Period,
    renderer: ReasonRenderer<'_>,
) -> rusqlite::Result<Vec<ControlResult>> {
    let mut statement = db.prepare(sql)?;
    for (index, name) in parameters(&statement) {
        match Parameter::parse(&name).ok_or(rusqlite::Error::InvalidParameterName(name))? {
            Parameter::From => statement.raw_bind_parameter(index, period.from.to_string())?,
            Parameter::To => statement.raw_bind_parameter(index, period.to.to_string())?,
            Parameter::LastRowBefore(table) => {
                statement.raw_bind_parameter(index, last_row_before(db, table, period.from)?)?;
            }
        }
    }
    let optional_columns =
        ["reason", "owner", "remediation"].map(|name| has_column(&statement, name).then_some(name));
    let position_column = statement.column_index("position")?;
    let mut rows = statement.raw_query();
    let mut results = Vec::new();
    while let Some(row) = rows.next()? {
        let text =
            |name: Option<&str>| name.map_or(Ok(None), |name| row.get::<_, Option<String>>(name));
        let [reason, owner, remediation] = optional_columns;
        let position: i64 = row.get(position_column)?;
        results.push(ControlResult {
            position: u64::try_from(position)
                .map_err(|_| rusqlite::Error::IntegralValueOutOfRange(position_column, position))?,
            subject: row.get("subject")?,
            reason: text(reason)?.map(|reason| fill_placeholders(&reason, row, renderer)),
            owner: text(owner)?,
            remediation: text(remediation)?,
        });
    }
    results.sort_by_cached_key(|row| (row.position, row.subject.clone(), row.reason.clone()));
    Ok(results)
}

/// Replaces each `{column}` in an exception's reason with that column's rendered value, because SQL
/// can format neither amounts nor stored reasons. Anything else in braces is left unchanged.
fn fill_placeholders(template: &str, row: &Row<'_>, renderer: ReasonRenderer<'_>) -> String {
    let text = |column: &str| row.get::<_, String>(column).ok();
    let render = |column: &str| {
        let value = text(column)?;
        if let Ok(amount) = value.parse() {
            let asset: Asset = text("asset")?.parse().ok()?;
            return Some(renderer.amount(asset.amount(amount)));
        }
        Some(renderer.summary(&serde_json::from_str(&value).ok()?))
    };
    let fill = |part: &str| {
        let (before, column) = part.strip_suffix('}')?.rsplit_once('{')?;
        Some(format!("{before}{}", render(column)?))
    };
    template
        .split_inclusive('}')
        .map(|part| fill(part).unwrap_or_else(|| part.to_owned()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use strongroom_domain::reasons;

    #[test]
    fn placeholders_render_amounts_and_stored_reasons() {
        let sql = r#"SELECT 1 AS position, 'x' AS subject, '{owed}, {cause}, {other}' AS reason,
            '250000' AS owed, 'litecoin/ltc' AS asset, '{"code":"canceled_on_chain"}' AS cause"#;
        let db = Connection::open_in_memory().unwrap();
        let period = Period { from: Timestamp::EPOCH, to: Timestamp::EPOCH };
        let results = run_query(&db, sql, period, ReasonRenderer::default()).unwrap();
        let expected = format!("0.0025 LTC, {}, {{other}}", reasons::canceled_on_chain());
        assert_eq!(results.first().unwrap().reason, Some(expected));
    }
}
