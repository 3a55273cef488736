//! Stores the log's Merkle tree in SQLite, so that proofs don't have to read every entry.
//!
//! A *tile* is a run of up to 256 hashes at one level of the tree. `leaf_tiles` stores 256 leaf
//! hashes per row. `subtrees` stores the root of every 256 leaves, of every 256² leaves, and so on.
//! Only complete tiles and subtrees are stored, because they never change. The remaining leaves are
//! hashed from their entries on demand.

use rusqlite::{Connection, OptionalExtension, params};
use strongroom_eventlog::{Digest, Position, Tile, Tiles, TreeHead, leaf_hash};

use crate::read::ReadError;
use crate::recent::RecentEntries;
use crate::sql::{check_last_rows, hash, integer, position, range_end};
use crate::tree::{CompletedHashes, Subtree, TileSource, Tree, check_width, leaf_hashes};

const LEAF_TILE: &str = "SELECT hashes FROM leaf_tiles WHERE number = ?1";
const LEAVES: &str =
    "SELECT entry FROM entries WHERE position >= ?1 AND position < ?2 ORDER BY position";
const SUBTREES: &str = "SELECT hash FROM subtrees
  WHERE level = ?1 AND number >= ?2 AND number < ?3 ORDER BY number";

/// Inserts newly completed tiles and subtrees. This must run in the transaction that stores their
/// entries.
pub(crate) fn store(
    db: &Connection,
    completed_hashes: &CompletedHashes,
) -> Result<(), rusqlite::Error> {
    for tile in &completed_hashes.leaf_tiles {
        db.prepare_cached("INSERT INTO leaf_tiles VALUES (?1, ?2)")?
            .execute(params![integer(tile.index), tile.bytes()])?;
    }
    for Subtree { level, index, hash } in &completed_hashes.subtrees {
        db.prepare_cached("INSERT INTO subtrees VALUES (?1, ?2, ?3)")?.execute(params![
            level,
            integer(*index),
            hash.as_bytes()
        ])?;
    }
    Ok(())
}

/// Returns the hashes of each tile, in a log whose last durable entry is at `durable`.
pub(crate) fn tiles(
    db: &Connection,
    recent: &RecentEntries,
    tiles: &[Tile],
    durable: Position,
) -> Result<Vec<Vec<Digest>>, ReadError> {
    tiles.iter().map(|tile| check_width(*tile, hashes(db, recent, *tile, durable)?)).collect()
}

fn hashes(
    db: &Connection,
    recent: &RecentEntries,
    tile: Tile,
    durable: Position,
) -> Result<Vec<Digest>, ReadError> {
    match TileSource::for_tile(tile, durable)? {
        TileSource::LeafTile { index, width } => stored_leaves(db, index, width),
        TileSource::Entries { first, width } => {
            if let Some(leaves) = recent.leaves(first, width) {
                return Ok(leaves);
            }
            let range = params![integer(first.get()), range_end(first.get(), width)];
            let mut statement = db.prepare_cached(LEAVES)?;
            let entries = statement.query_map(range, |row| row.get::<_, Vec<u8>>(0))?;
            let leaves = entries.map(|entry| Ok(leaf_hash(&entry?)));
            let leaves = leaves.collect::<Result<Vec<_>, ReadError>>()?;
            // Since `durable` was read, the tile may have been completed, and its entries sealed.
            if leaves.len() == width { Ok(leaves) } else { stored_leaves(db, tile.index, width) }
        }
        TileSource::Subtrees { level, first, width } => {
            let range = params![level, integer(first), range_end(first, width)];
            let mut statement = db.prepare_cached(SUBTREES)?;
            let hashes = statement.query_map(range, |row| row.get::<_, Vec<u8>>(0))?;
            hashes.map(|bytes| hash(&bytes?, durable)).collect()
        }
    }
}

fn stored_leaves(db: &Connection, index: u64, width: usize) -> Result<Vec<Digest>, ReadError> {
    let stored: Option<Vec<u8>> =
        db.prepare_cached(LEAF_TILE)?.query_row([integer(index)], |row| row.get(0)).optional()?;
    // If the row is missing, `check_width` reports it.
    stored.map_or(Ok(Vec::new()), |bytes| leaf_hashes(index, &bytes, width))
}

/// Rebuilds the in-memory tree of an existing log, and verifies it against `head` from the `head`
/// row.
pub(crate) fn reopen(db: &Connection, head: TreeHead) -> Result<Tree, ReadError> {
    let last_tile = db.query_row("SELECT max(number) FROM leaf_tiles", [], |row| row.get(0))?;
    let mut statement = db.prepare("SELECT level, max(number) FROM subtrees GROUP BY level")?;
    let last_subtrees = statement.query_map([], |row| row.try_into())?;
    check_last_rows(head.size, last_tile, last_subtrees.collect::<Result<_, _>>()?)?;
    let needed = Tree::needed(head.size);
    let durable = position(integer(head.size))?;
    let hashes = tiles(db, &RecentEntries::default(), &needed, durable)?;
    Tree::reopen(head, &needed.into_iter().zip(hashes).collect::<Tiles>())
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use rusqlite::Connection;
    use strongroom_eventlog::{Position, TreeHead};
    use tempfile::TempDir;

    use crate::append::ENTRIES_LIMIT;
    use crate::conformance::{BlockingLog as _, append_after};
    use crate::log::{AppendLog, ReadLog};
    use crate::open::OpenError;
    use crate::proof::{consistency, inclusion, tree_head};
    use crate::read::ReadError;
    use crate::sqlite::SqliteLog;

    /// Creates and closes a log with `entries` entries, and returns its path and tree head.
    async fn log_of(entries: usize) -> (TempDir, PathBuf, TreeHead) {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("log.db");
        let log = SqliteLog::open(&path).unwrap();
        for texts in vec!["a"; entries].chunks(ENTRIES_LIMIT) {
            log.append(append_after(log.head(), texts)).await.unwrap();
        }
        let tree = tree_head(&log, log.head().position.get()).await.unwrap();
        (directory, path, tree)
    }

    /// Modifies the file directly, as an attacker with access to it could.
    fn tamper(path: &PathBuf, sql: &str) {
        let raw = Connection::open(path).unwrap();
        raw.execute_batch(
            "DROP TRIGGER leaf_tiles_stay; DROP TRIGGER leaf_tiles_remain;
         DROP TRIGGER subtrees_stay; DROP TRIGGER subtrees_remain;",
        )
        .unwrap();
        raw.execute_batch(sql).unwrap();
    }

    fn is_corruption(error: &ReadError) -> bool {
        matches!(error, ReadError::Corrupt { reason, .. } if reason.contains("its tree"))
    }

    /// Returns SQL that changes one byte of `column`. Bytes are counted from 1.
    fn flip(column: &str, byte: usize) -> String {
        format!(
            "CAST(substr({column}, 1, {before}) AS BLOB)
         || CASE substr({column}, {byte}, 1) WHEN x'00' THEN x'01' ELSE x'00' END
         || substr({column}, {byte} + 1)",
            before = byte - 1
        )
    }

    #[tokio::test]
    async fn a_tree_that_does_not_match_is_found_when_a_log_is_opened() {
        for sql in [
            format!("UPDATE head SET root = CAST({} AS BLOB)", flip("root", 7)),
            format!(
                "UPDATE subtrees SET hash = CAST({} AS BLOB) WHERE number = 1",
                flip("hash", 32)
            ),
            "DELETE FROM subtrees WHERE number = 0".to_owned(),
            "INSERT INTO subtrees VALUES (1, 2, zeroblob(32))".to_owned(),
            "INSERT INTO subtrees VALUES (2, 0, zeroblob(32))".to_owned(),
            "INSERT INTO leaf_tiles VALUES (2, zeroblob(8192))".to_owned(),
            "DELETE FROM leaf_tiles WHERE number = 1".to_owned(),
        ] {
            let (_directory, path, _) = log_of(600).await;
            tamper(&path, &sql);
            let opened = SqliteLog::open(&path).map(drop);
            let Err(OpenError::Corrupt(corruption)) = opened else { panic!("{sql}: {opened:?}") };
            assert!(is_corruption(&corruption), "{sql}: {corruption}");
        }
    }

    #[tokio::test]
    async fn a_corrupt_tile_is_found_by_an_audit_and_before_a_proof() {
        let (_directory, path, _) = log_of(600).await;
        for byte in [1, 32, 33, 8192] {
            tamper_tile(&path, byte);
            let log = SqliteLog::open(&path).unwrap();
            assert!(is_corruption(&log.verify_all().unwrap_err()));
            let first = Position::FIRST;
            assert!(is_corruption(&inclusion(&log, first, 600).await.unwrap_err()));
            assert!(is_corruption(&consistency(&log, 7, 600).await.unwrap_err()));
            assert!(inclusion(&log, Position::new(300).unwrap(), 600).await.is_ok());
            drop(log);
            let raw = Connection::open(&path).unwrap();
            let sql = "UPDATE leaf_tiles SET hashes = (SELECT hashes FROM kept) WHERE number = 0";
            raw.execute_batch(sql).unwrap();
            raw.execute_batch("DROP TABLE kept").unwrap();
        }
    }

    /// Corrupts tile 0, saving its original contents in the table `kept`.
    fn tamper_tile(path: &PathBuf, byte: usize) {
        let raw = Connection::open(path).unwrap();
        raw.execute_batch(&format!(
            "DROP TRIGGER IF EXISTS leaf_tiles_stay;
         CREATE TABLE kept AS SELECT hashes FROM leaf_tiles WHERE number = 0;
         UPDATE leaf_tiles SET hashes = CAST({} AS BLOB) WHERE number = 0;",
            flip("hashes", byte)
        ))
        .unwrap();
    }

    #[tokio::test]
    async fn the_tree_cannot_be_changed_or_removed_by_accident() {
        let (_directory, path, _) = log_of(257).await;
        let raw = Connection::open(&path).unwrap();
        raw.execute_batch("PRAGMA recursive_triggers = ON").unwrap();
        for sql in [
            "UPDATE leaf_tiles SET hashes = zeroblob(8192)",
            "DELETE FROM leaf_tiles",
            "REPLACE INTO leaf_tiles SELECT * FROM leaf_tiles",
            "UPDATE subtrees SET hash = zeroblob(32)",
            "DELETE FROM subtrees",
            "REPLACE INTO subtrees SELECT * FROM subtrees",
        ] {
            let error = raw.execute(sql, []).unwrap_err().to_string();
            assert!(error.contains("append-only"), "{sql}: {error}");
        }
    }
}
