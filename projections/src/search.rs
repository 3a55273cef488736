//! Text search. Finds rows by an ID or its suffix, the start of an address or a txid, or any substring of a label
//! or external ID. Each column's [`Lookup`] determines how it is matched.

use crate::{
    ACCOUNTS, CLIENTS, Column, DEPOSITS, FREEZES, Filter, KEYS, Lookup, PROPOSALS, Projection, Row,
    SIGNERS, TRANSFERS, View, WALLETS, column::StoredColumn as _, error::QueryError,
    fold_for_search,
};
use rusqlite::{Connection, params_from_iter, types::Value as Cell};
use std::{borrow::Cow, collections::BTreeSet};
use strongroom_domain::ClientId;

/// The number of trailing characters of an ID that the console displays.
const SHORT_ID_LENGTH: usize = 8;
/// The substring index consists of trigrams, so it can't match fewer characters.
const MIN_PART_LENGTH: usize = 3;
/// The shortest prefix by which an address or a txid is found.
const MIN_PREFIX_LENGTH: usize = 8;
/// The length of an EVM address after its `0x`.
const EVM_ADDRESS_DIGITS: usize = 40;
/// No label or external ID is longer.
const MAX_PART_LENGTH: usize = 200;

/// The projections that are searched by their own ID and text columns. Those with labels come
/// first.
static SEARCHED: [&Projection; 9] =
    [&CLIENTS, &WALLETS, &ACCOUNTS, &SIGNERS, &TRANSFERS, &DEPOSITS, &PROPOSALS, &KEYS, &FREEZES];

/// Additional queries that return IDs of a projection's rows. `?1` to `?3` are a [`prefix_range`].
static BY_TEXT: [(&Projection, &str); 5] = [
    (
        &WALLETS,
        "SELECT wallet FROM addresses WHERE address >= ?1 AND address < ?2 AND address LIKE ?3",
    ),
    (
        &ACCOUNTS,
        "SELECT account FROM addresses WHERE address >= ?1 AND address < ?2 AND address LIKE ?3
         AND +account IS NOT NULL",
    ),
    (
        &TRANSFERS,
        "SELECT [transaction] FROM attempts WHERE txid >= ?1 AND txid < ?2 AND txid LIKE ?3",
    ),
    (
        &DEPOSITS,
        "SELECT deposit FROM deposits WHERE locator >= ?1 AND locator < ?2 AND locator LIKE ?3",
    ),
    (
        &TRANSFERS,
        "SELECT [transaction] FROM transfers WHERE destination >= ?1 AND destination < ?2
         AND destination LIKE ?3 ORDER BY destination DESC, row DESC",
    ),
];

/// Returns a half-open range and a `LIKE` pattern, which together match the strings that start with
/// `text`, or only `text` itself if it is too short to be a prefix. Lists abbreviate an address as
/// `start…end`, and then both must match.
fn prefix_range(text: &str) -> Vec<Cell> {
    let (start, end) = text.split_once('…').unwrap_or((text, ""));
    let hex =
        start.strip_prefix("0x").filter(|hex| hex.bytes().all(|byte| byte.is_ascii_hexdigit()));
    let bounds = match hex {
        _ if start.len() < MIN_PREFIX_LENGTH => {
            [text.to_owned(), format!("{text}\u{1}"), "%".to_owned()]
        }
        // The case of an EVM address is a checksum (EIP-55), which a prefix doesn't determine. All of
        // its spellings sort between these two.
        Some(hex) if hex.len() < EVM_ADDRESS_DIGITS => [
            format!("0x{}", hex.to_ascii_uppercase()),
            format!("0x{}{}", hex.to_ascii_lowercase(), char::MAX),
            format!("{start}%{end}"),
        ],
        _ => [start.to_owned(), format!("{start}{}", char::MAX), format!("%{end}")],
    };
    bounds.map(Cell::Text).into()
}

/// Returns the name of the undeclared column that holds a text's [folded form](fold_for_search), if
/// searches need it. It is null for ASCII text, which SQLite can fold itself.
pub(crate) fn folded_column(column: &Column) -> Option<String> {
    matches!(column.lookup, Some(Lookup::Part)).then(|| format!("{}_folded", column.name))
}

/// Returns the names and values to write: those of `cells`, and of each one's [`folded_column`].
pub(crate) fn with_folded(
    projection: &Projection,
    cells: Vec<(&'static str, Cell)>,
) -> (Vec<Cow<'static, str>>, Vec<Cell>) {
    let (mut names, mut values) = (Vec::new(), Vec::new());
    for (name, cell) in cells {
        if let Some(folded_name) = projection.column(name).and_then(folded_column) {
            names.push(Cow::Owned(folded_name));
            if let Cell::Text(text) = &cell
                && !text.is_ascii()
            {
                values.push(Cell::Text(fold_for_search(text)));
            } else {
                values.push(Cell::Null);
            }
        }
        names.push(Cow::Borrowed(name));
        values.push(cell);
    }
    (names, values)
}

/// Returns the cells of a new row that are searched by substring, as [`index_texts`] takes them.
pub(crate) fn searchable_texts(
    projection: &Projection,
    cells: &[(&'static str, Cell)],
) -> Vec<(&'static str, String)> {
    let searchable = |(name, cell): &(&'static str, Cell)| {
        let Cell::Text(text) = cell else { return None };
        let is_searched = matches!(projection.column(name)?.lookup, Some(Lookup::Part));
        // The triggers must later remove exactly this string.
        is_searched
            .then(|| (*name, if text.is_ascii() { text.clone() } else { fold_for_search(text) }))
    };
    cells.iter().filter_map(searchable).collect()
}

/// Adds the row that was just inserted to the substring index of each of these columns.
///
/// A trigger would cost far more: SQLite copies each page that a statement with triggers changes, and
/// FTS5 writes a new segment at each such statement rather than at the commit.
pub(crate) fn index_texts(
    db: &Connection,
    table: &str,
    texts: Vec<(&str, String)>,
) -> rusqlite::Result<()> {
    let row = db.last_insert_rowid();
    for (column, text) in texts {
        let sql = format!("INSERT INTO {table}_{column}_parts (rowid, text) VALUES (?, ?)");
        db.prepare_cached(&sql)?.execute((row, text))?;
    }
    Ok(())
}

/// Returns the SQL that creates the index for a column's lookup, if it needs one of its own.
pub(crate) fn create_index(table: &str, column: &Column) -> String {
    let name = column.name;
    match column.lookup {
        Some(Lookup::ShortId) => format!(
            "CREATE INDEX [{table}_by_short_{name}] ON [{table}] (substr([{name}], -{SHORT_ID_LENGTH}));\n"
        ),
        // See <https://sqlite.org/fts5.html>, sections 4.3.4 (trigrams) and 4.4.1 (contentless
        // tables). New rows are added by `index_texts`.
        Some(Lookup::Part) => {
            let parts = format!("{table}_{name}_parts");
            let add = format!(
                "INSERT INTO {parts} (rowid, text)
                 SELECT new.row, ifnull(new.{name}_folded, new.[{name}]) WHERE new.[{name}] NOT NULL;"
            );
            let remove = format!(
                "INSERT INTO {parts} ({parts}, rowid, text)
                 SELECT 'delete', old.row, ifnull(old.{name}_folded, old.[{name}]) WHERE old.[{name}] NOT NULL;"
            );
            format!(
                "CREATE VIRTUAL TABLE {parts} USING fts5(text, content='', columnsize=0, tokenize='trigram');
                 CREATE INDEX {table}_by_{name}_folded ON [{table}] ({name}_folded) WHERE {name}_folded NOT NULL;
                 CREATE TRIGGER {parts}_remove AFTER DELETE ON [{table}] BEGIN {remove} END;
                 CREATE TRIGGER {parts}_change AFTER UPDATE OF [{name}] ON [{table}] BEGIN {remove} {add} END;\n"
            )
        }
        Some(Lookup::Whole | Lookup::Through(_) | Lookup::Among(_) | Lookup::Days) | None => {
            String::new()
        }
    }
}

/// One way in which a search string can match a projection's rows.
struct TextMatch {
    /// A query that finds the matching row numbers in an index.
    query: String,
    /// The equivalent condition for testing a single row.
    condition: String,
    /// The parameters, which are the same for `query` and `condition`.
    values: Vec<Cell>,
}

/// Returns all the ways in which `text` can match a column.
fn text_matches(projection: &Projection, column: &Column, text: &str) -> Vec<TextMatch> {
    let table = projection.name;
    let name = column.name;
    let by_condition = |condition: String, values: Vec<Cell>| TextMatch {
        query: format!("SELECT row FROM [{table}] WHERE {condition}"),
        condition,
        values,
    };
    let starts_with = format!("[{name}] >= ? AND [{name}] < ? AND [{name}] LIKE ?");
    let folded = fold_for_search(text);
    let has_trigrams =
        folded.chars().count() >= MIN_PART_LENGTH && text.chars().count() <= MAX_PART_LENGTH;
    match column.lookup {
        // SQLite would truncate the string at a NUL, and no stored value contains one.
        _ if folded.is_empty() || text.contains('\0') => Vec::new(),
        // Quoting prevents the string from being parsed as FTS5 operators.
        Some(Lookup::Part) if has_trigrams => {
            vec![TextMatch {
                query: format!(
                    r#"SELECT rowid FROM {table}_{name}_parts
                   WHERE text MATCH '"' || replace(?, '"', '""') || '"' ORDER BY rowid DESC"#
                ),
                condition: format!("instr(ifnull({name}_folded, lower([{name}])), ?)"),
                values: vec![Cell::Text(folded)],
            }]
        }
        // Must use the same expression as the label's index, or SQLite scans the whole table.
        Some(Lookup::Part) if column.sortable => {
            let keys = [column.sort_key(&format!("[{name}]")), format!("{name}_folded")];
            let end = Cell::Text(format!("{folded}{}", char::MAX));
            let bounds = [Cell::Text(folded), end];
            keys.map(|key| by_condition(format!("{key} >= ? AND {key} < ?"), bounds.to_vec()))
                .into()
        }
        Some(Lookup::ShortId) => {
            let id = Cell::Text(text.trim_start_matches(['…', '.']).to_ascii_lowercase());
            let condition = format!(
                "substr([{name}], -{SHORT_ID_LENGTH}) = substr(?, -{SHORT_ID_LENGTH}) AND instr([{name}], ?)"
            );
            vec![by_condition(condition, vec![id.clone(), id])]
        }
        Some(Lookup::Whole) => vec![by_condition(starts_with, prefix_range(text))],
        Some(Lookup::Through(other)) => {
            let keys = format!("SELECT [{name}] FROM [{}]", other.name);
            let inner_matches =
                other.columns.iter().flat_map(|inner| text_matches(other, inner, text));
            let through = |inner: TextMatch| {
                by_condition(
                    format!("[{name}] IN ({keys} WHERE row IN ({}))", inner.query),
                    inner.values,
                )
            };
            inner_matches.map(through).collect()
        }
        Some(Lookup::Among(children)) => {
            let key = projection.key.join("], [");
            let keys = format!("SELECT [{key}] FROM [{}] WHERE {starts_with}", children.name);
            vec![by_condition(format!("([{key}]) IN ({keys})"), prefix_range(text))]
        }
        Some(Lookup::Part | Lookup::Days) | None => Vec::new(),
    }
}

/// Conditions that are added to a query on top of its filter's cells.
#[derive(Default)]
pub(crate) struct Narrowing {
    pub(crate) sql: String,
    pub(crate) values: Vec<Cell>,
    /// Whether so few rows match that SQLite should fetch them by row number, without an index.
    pub(crate) is_few: bool,
}

impl View<'_> {
    /// Returns the condition for rows that match any of `texts`. If fewer than `max_rows` match, it
    /// lists their row numbers. Otherwise SQLite fills a page faster by testing rows in page order.
    pub(crate) fn narrow_to_texts(
        &self,
        projection: &Projection,
        texts: &[String],
        max_rows: usize,
    ) -> Result<Narrowing, QueryError> {
        let mut matches = Vec::new();
        for text in texts {
            matches.extend(
                projection.columns.iter().flat_map(|column| text_matches(projection, column, text)),
            );
        }
        let mut numbers: Vec<i64> = Vec::new();
        for TextMatch { query, values, .. } in &matches {
            let left = max_rows.saturating_sub(numbers.len());
            let limit = Cell::Integer(i64::try_from(left).unwrap_or(i64::MAX));
            let mut statement = self.db().prepare_cached(&format!("{query} LIMIT ?"))?;
            let mut rows = statement.query(params_from_iter(values.iter().chain([&limit])))?;
            while let Some(row) = rows.next()? {
                numbers.push(row.get(0)?);
            }
        }
        if numbers.len() < max_rows {
            let sql = " AND row IN (SELECT value FROM json_each(?))".to_owned();
            let values = vec![Cell::Text(serde_json::Value::from(numbers).to_string())];
            return Ok(Narrowing { sql, values, is_few: true });
        }
        let conditions: Vec<_> = matches.iter().map(|way| way.condition.as_str()).collect();
        // The unary plus stops SQLite from first collecting all matching rows from the indexes.
        let sql = format!(" AND +({})", conditions.join(" OR "));
        let values = matches.into_iter().flat_map(|way| way.values).collect();
        Ok(Narrowing { sql, values, is_few: false })
    }

    /// Searches across projections and returns at most `limit` matching rows, each with its
    /// projection. If `clients` is given, only their rows are returned.
    pub fn search(
        &self,
        text: &str,
        clients: Option<&BTreeSet<ClientId>>,
        limit: usize,
    ) -> Result<Vec<(&'static Projection, Row)>, QueryError> {
        let mut ids: Vec<(&'static Projection, String)> = Vec::new();
        for projection in SEARCHED {
            ids.extend(
                self.own_ids(projection, text, limit)?.into_iter().map(|id| (projection, id)),
            );
        }
        if !text.is_empty() {
            for (projection, sql) in BY_TEXT {
                ids.extend(self.ids(sql, text, limit)?.into_iter().map(|id| (projection, id)));
            }
        }
        let mut results = Vec::new();
        let mut seen = BTreeSet::new();
        for (projection, id) in ids {
            if results.len() >= limit || !seen.insert((projection.name, id.clone())) {
                continue;
            }
            let key = projection.key.first().copied().unwrap_or_default();
            let filter = Filter::equals(key, id).for_clients(clients.cloned());
            results.extend(self.find(projection, &filter)?.map(|row| (projection, row)));
        }
        Ok(results)
    }

    /// Returns the IDs of rows that match by their own ID or text, ignoring references to other
    /// rows.
    fn own_ids(
        &self,
        projection: &Projection,
        text: &str,
        limit: usize,
    ) -> Result<Vec<String>, QueryError> {
        let table = projection.name;
        let key = projection.key.first().copied().unwrap_or_default();
        let is_own =
            |column: &&Column| column.name == key || matches!(column.lookup, Some(Lookup::Part));
        let columns = projection.columns.iter().filter(is_own);
        let mut ids = Vec::new();
        for TextMatch { query, values, .. } in
            columns.flat_map(|column| text_matches(projection, column, text))
        {
            let sql = format!(
                "SELECT [{key}] FROM [{table}] WHERE row IN ({query} LIMIT {limit}) ORDER BY row DESC"
            );
            let mut statement = self.db().prepare_cached(&sql)?;
            for id in statement.query_map(params_from_iter(values), |row| row.get(0))? {
                ids.push(id?);
            }
        }
        Ok(ids)
    }

    fn ids(&self, sql: &str, text: &str, limit: usize) -> Result<Vec<String>, QueryError> {
        let sql = format!("{sql} LIMIT {limit}");
        let mut statement = self.db().prepare_cached(&sql)?;
        let ids = statement.query_map(params_from_iter(prefix_range(text)), |row| row.get(0))?;
        Ok(ids.collect::<Result<_, _>>()?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{PROJECTIONS, schema};

    #[test]
    fn a_search_reads_no_whole_table() {
        let db = schema::temporary().unwrap();
        let mut queries: Vec<_> = BY_TEXT.map(|(_, sql)| sql.to_owned()).into();
        for projection in PROJECTIONS {
            for column in projection.columns {
                let matches = ["x", "xyz"].map(|text| text_matches(projection, column, text));
                queries.extend(matches.into_iter().flatten().map(|way| way.query));
            }
        }
        for sql in queries {
            let mut statement = db.prepare(&format!("EXPLAIN QUERY PLAN {sql}")).unwrap();
            let values = vec!["x"; statement.parameter_count()];
            let steps = statement
                .query_map(params_from_iter(values), |step| step.get::<_, String>("detail"));
            for step in steps.unwrap().map(Result::unwrap) {
                // SQLite reports an FTS5 lookup as a scan too, but marks it with `M`.
                assert!(!step.contains("SCAN") || step.contains(":M"), "{sql}: {step}");
            }
        }
    }

    #[test]
    fn any_part_of_the_current_name_finds_a_client() {
        let db = schema::temporary().unwrap();
        db.execute_batch(
            "INSERT INTO clients (position, client, label, pool, created_at, status, updated_at, log_position)
             VALUES (1, '00000000-0000-4000-8000-00000a7f3c21', 'Former', 'omnibus', '', '', '', 1),
                    (2, 'b', 'Other', 'omnibus', '', '', '', 2);
             INSERT INTO clients_label_parts (rowid, text) SELECT row, label FROM clients;
             UPDATE clients SET label = 'Müller & Söhne', label_folded = 'muller & sohne' WHERE position = 1",
        )
        .unwrap();
        let view = View::new(&db);
        let count = |text: &str, max_rows: usize| {
            let narrowing = view.narrow_to_texts(&CLIENTS, &[text.to_owned()], max_rows).unwrap();
            let condition = format!(" WHERE TRUE{}", narrowing.sql);
            view.select(&CLIENTS, &condition, narrowing.values).unwrap().len()
        };
        for text in ["LLER &", "muller", "MÜLLER", "mü", "MU", "…0A7F3C21"] {
            assert_eq!([count(text, 10), count(text, 1)], [1, 1], "{text}");
        }
        assert_eq!(view.search("SÖHNE", None, 10).unwrap().len(), 1);
        for text in ["Former", "%", "\" OR \"Other", "abc\0", ""] {
            assert_eq!(count(text, 10), 0, "{text}");
        }
    }
}
