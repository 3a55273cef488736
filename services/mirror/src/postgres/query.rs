//! Runs an SQL query and prints the result as CSV, with the size and age of the log behind it.

use super::database::{Database, failed};
use crate::output::{note, write_output};
use futures::TryStreamExt as _;
use sqlx::postgres::PgConnection;
use strongroom_replay::LogFinding;

/// Selects the database's status. All columns are text, with an empty string for NULL.
const STATUS: &str = "SELECT coalesce(log_size, 0)::text, coalesce(log_root, ''),
   coalesce(complete_until::text, ''), coalesce(date_trunc('second', age)::text, ''),
   coalesce(trouble, '') FROM status";

/// Gives all statements the same snapshot, even while entries are being added.
const BEGIN: &str = "BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY";

/// Runs the query as of the entry at `position`. `None` means the newest.
pub(crate) fn write(
    database: &mut Database,
    sql: &str,
    position: Option<u64>,
    is_json: bool,
) -> Result<(), LogFinding> {
    let [size, root, until, age, trouble] = database.run(async |db| begin(db, position).await)?;
    note(&format!("{size} entries of the log, root {root}, complete until {until} ({age} ago)"));
    if !trouble.is_empty() {
        note(&format!("NOTHING NEW IS READ: {trouble}"));
    }
    database.runtime.block_on(copy(&mut database.db, sql, is_json))
}

/// Begins a transaction in which all views reflect the entry at `position`, through the
/// `strongroom.at` setting. Returns the columns of [`STATUS`].
async fn begin(db: &mut PgConnection, position: Option<u64>) -> Result<[String; 5], sqlx::Error> {
    sqlx::raw_sql(BEGIN).execute(&mut *db).await?;
    let position = position.map_or_else(String::new, |position| position.to_string());
    let set = sqlx::query("SELECT set_config('strongroom.at', $1, true)");
    set.bind(position).execute(&mut *db).await?;
    let status: (String, String, String, String, String) =
        sqlx::query_as(STATUS).fetch_one(db).await?;
    Ok(status.into())
}

async fn copy(db: &mut PgConnection, sql: &str, is_json: bool) -> Result<(), LogFinding> {
    // The rest goes on a new line, so that a trailing comment in the query can't swallow it.
    let sql = sql.trim_end_matches(|end: char| end == ';' || end.is_whitespace());
    let copy = if is_json {
        // JSON escapes control characters, so with these two as delimiters CSV never quotes it.
        let format = "FORMAT csv, DELIMITER E'\\x01', QUOTE E'\\x02'";
        format!("COPY (SELECT to_jsonb(result) FROM ({sql}\n) AS result) TO STDOUT ({format})")
    } else {
        format!("COPY ({sql}\n) TO STDOUT (FORMAT csv, HEADER)")
    };
    let mut rows = db.copy_out_raw(&copy).await.map_err(|error| failed(&error))?;
    while let Some(part) = rows.try_next().await.map_err(|error| failed(&error))? {
        write_output(&part)?;
    }
    Ok(())
}
