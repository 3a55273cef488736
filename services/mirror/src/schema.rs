//! The tables: those of `docs/audit/regulator.sql`, and a table with all versions of its rows for each report.
//!
//! A version is true from the entry `since` on, and not any more from the entry `until` on. So each view can answer for
//! any earlier entry. The SQL function `log.asked()` returns the one that the reader chose, or the newest.

use std::fmt::Write as _;
use strongroom_projections::{Column, Kind, Projection, REPORTS};

const SCHEMA: &str = include_str!("../../../docs/audit/regulator.sql");
/// The line in [`SCHEMA`] that the tables of reports replace.
const REPORTS_MARKER: &str = "-- Here `strongroom-regulator` creates a table in `history` and a view in `reports` for \
                    each report.\n";
/// The value of `until` in a row that is still true.
pub(crate) const STILL: i64 = i64::MAX;

/// Everything that a new database needs.
pub(crate) fn schema() -> String {
    // Without the line, the views after it have nothing to read, and PostgreSQL refuses them.
    let (before, after) = SCHEMA.split_once(REPORTS_MARKER).unwrap_or((SCHEMA, ""));
    let reports: String = REPORTS.iter().map(|report| report_sql(report)).collect();
    format!("{before}{reports}{after}")
}

/// Creates a report's table with all versions of its rows, and its view.
fn report_sql(report: &Projection) -> String {
    let name = report.name;
    let stored = || report.columns.iter().filter(|column| column.is_stored());
    let mut table = String::new();
    let mut view = String::new();
    // Writing to a String doesn't fail.
    for Column { name, kind, .. } in stored() {
        let _ = write!(table, ", \"{name}\" {}", sql_type(*kind));
        let _ = write!(view, ", \"{name}\"");
    }
    let mut sql = format!(
        "CREATE TABLE history.\"{name}\" (\"row\" bigint NOT NULL, position bigint NOT NULL,
           since bigint NOT NULL, until bigint NOT NULL{table}, PRIMARY KEY (\"row\", since));
         CREATE INDEX ON history.\"{name}\" (until);
         CREATE VIEW reports.\"{name}\" AS SELECT \"row\", position, since AS entry{view}
           FROM history.\"{name}\"
           WHERE since <= (SELECT log.asked()) AND until > (SELECT log.asked());
         COMMENT ON VIEW reports.\"{name}\" IS {};
         COMMENT ON COLUMN reports.\"{name}\".\"row\" IS 'Numbers the rows in their order.';
         COMMENT ON COLUMN reports.\"{name}\".position IS 'The entry that created the row.';
         COMMENT ON COLUMN reports.\"{name}\".entry IS 'The entry that last changed the row.';\n",
        quoted(report.description)
    );
    if report.key != ["position"] {
        let _ = writeln!(
            sql,
            "CREATE INDEX ON history.\"{name}\" (\"{}\");",
            report.key.join("\", \"")
        );
    }
    for column in stored() {
        if column.filterable {
            let _ = writeln!(sql, "CREATE INDEX ON history.\"{name}\" (\"{}\");", column.name);
        }
        let comment = quoted(column.description);
        let _ =
            writeln!(sql, "COMMENT ON COLUMN reports.\"{name}\".\"{}\" IS {comment};", column.name);
    }
    sql
}

const fn sql_type(kind: Kind) -> &'static str {
    match kind {
        Kind::Id => "uuid",
        Kind::Ids => "uuid[]",
        Kind::Text | Kind::OneOf(_) => "text",
        Kind::Amount => "numeric",
        Kind::Time => "timestamptz",
        Kind::Integer => "bigint",
        Kind::Boolean => "boolean",
        Kind::Json | Kind::Object(_) | Kind::Objects(_) | Kind::Rows(_) => "jsonb",
    }
}

fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}
