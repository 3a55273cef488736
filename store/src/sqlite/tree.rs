//! The tables with the hashes of the log's Merkle tree, so that a proof needn't read all entries.
//! `leaf_tiles` has the leaves, 256 in each row. `subtrees` has the hash over each 256 leaves, over
//! each 256², and so on. Only what is full is stored, because it never changes. The leaves after it
//! are computed from their entries. [`Audit`] compares both tables with all entries.

use rusqlite::{Connection, OptionalExtension, params};
use strongroom_ledger::{Digest, Position, Tile, Tiles, TreeHead, leaf_hash};

use crate::read::ReadError;
use crate::sql::integer;
use crate::tree::{
    CompletedHashes, LeafTile, Source, Subtree, Tree, check_width, damaged, leaf_hashes,
};

const HEAD: &str = "SELECT position, root FROM head WHERE id = 1";
const LEAF_TILE: &str = "SELECT hashes FROM leaf_tiles WHERE number = ?1";
const LEAVES: &str =
    "SELECT entry FROM entries WHERE position >= ?1 AND position < ?2 ORDER BY position";
const SUBTREES: &str = "SELECT hash FROM subtrees
  WHERE level = ?1 AND number >= ?2 AND number < ?3 ORDER BY number";

pub(crate) fn head(db: &Connection) -> Result<TreeHead, ReadError> {
    let (stored_position, root): (i64, Vec<u8>) = db
        .prepare_cached(HEAD)?
        .query_row([], |row| Ok((row.get(0)?, row.get(1)?)))
        .optional()?
        .ok_or_else(|| ReadError::corrupt(Position::START, "the head row is missing"))?;
    let position = crate::sql::position(stored_position)?;
    Ok(TreeHead { size: position.get(), root: crate::sql::hash(&root, position)? })
}

/// Must be called in the transaction that stores the entries.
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

/// The hashes of tiles in a log with `durable` entries.
pub(crate) fn tiles(
    db: &Connection,
    tiles: &[Tile],
    durable: Position,
) -> Result<Vec<Vec<Digest>>, ReadError> {
    tiles.iter().map(|tile| check_width(*tile, hashes(db, *tile, durable)?)).collect()
}

fn hashes(db: &Connection, tile: Tile, durable: Position) -> Result<Vec<Digest>, ReadError> {
    match Source::of(tile, durable)? {
        Source::LeafTile { index, width } => {
            let stored: Option<Vec<u8>> = db
                .prepare_cached(LEAF_TILE)?
                .query_row([integer(index)], |row| row.get(0))
                .optional()?;
            // If the row is missing, `check_width` reports it.
            stored.map_or(Ok(Vec::new()), |bytes| leaf_hashes(index, &bytes, width))
        }
        Source::Entries { first, width } => {
            let range = params![integer(first.get()), end(first.get(), width)];
            let mut statement = db.prepare_cached(LEAVES)?;
            let mut rows = statement.query(range)?;
            let mut hashes = Vec::with_capacity(width);
            while let Some(row) = rows.next()? {
                hashes.push(leaf_hash(row.get_ref(0)?.as_blob().map_err(rusqlite::Error::from)?));
            }
            Ok(hashes)
        }
        Source::Subtrees { level, first, width } => {
            let range = params![level, integer(first), end(first, width)];
            let mut statement = db.prepare_cached(SUBTREES)?;
            let mut rows = statement.query(range)?;
            let mut hashes = Vec::with_capacity(width);
            while let Some(row) = rows.next()? {
                let bytes = row.get_ref(0)?.as_blob().map_err(rusqlite::Error::from)?;
                hashes.push(crate::sql::hash(bytes, durable)?);
            }
            Ok(hashes)
        }
    }
}

fn end(first: u64, width: usize) -> i64 {
    integer(first.saturating_add(u64::try_from(width).unwrap_or(u64::MAX)))
}

/// The tree of an existing log, compared with the root in the head row.
pub(crate) fn reopen(db: &Connection) -> Result<Tree, ReadError> {
    let head = head(db)?;
    check_last_rows(db, head.size)?;
    let needed = Tree::needed(head.size);
    let durable = crate::sql::position(integer(head.size))?;
    let hashes = tiles(db, &needed, durable)?;
    Tree::reopen(head, &needed.into_iter().zip(hashes).collect::<Tiles>())
}

/// Checks that the tables end where the tree of `size` entries does. A missing or additional row
/// would stop a later append.
fn check_last_rows(db: &Connection, size: u64) -> Result<(), ReadError> {
    let last_tile: Option<i64> =
        db.query_row("SELECT max(number) FROM leaf_tiles", [], |row| row.get(0))?;
    let mut statement = db.prepare("SELECT max(number) FROM subtrees WHERE level = ?1")?;
    for level in 1..=8_u8 {
        // A full subtree of this level has 256^level leaves.
        let expected = size.checked_shr(u32::from(level) * 8).unwrap_or(0).checked_sub(1);
        let expected = expected.map(integer);
        let last_subtree: Option<i64> = statement.query_row([level], |row| row.get(0))?;
        if last_subtree != expected {
            let reason =
                format!("the last subtree of level {level} is {last_subtree:?}, not {expected:?}");
            return Err(damaged(size, &reason));
        }
        // Each subtree of level 1 has the 256 leaves of a leaf tile.
        if level == 1 && last_tile != expected {
            let reason = format!("the last leaf tile is {last_tile:?}, not {expected:?}");
            return Err(damaged(size, &reason));
        }
    }
    Ok(())
}

/// Compares the tree's tables with the entries.
pub(crate) struct Audit<'a> {
    db: &'a Connection,
    tree: Tree,
    /// The number of full leaf tiles so far.
    leaf_tiles: i64,
    /// The number of full subtrees so far.
    subtrees: i64,
}

impl<'a> Audit<'a> {
    pub(crate) fn new(db: &'a Connection) -> Self {
        Self { db, tree: Tree::new(), leaf_tiles: 0, subtrees: 0 }
    }

    /// Adds the next entry's leaf, and compares what it completes with the tables.
    pub(crate) fn push(&mut self, leaf: Digest) -> Result<(), ReadError> {
        self.tree.push(leaf);
        let CompletedHashes { leaf_tiles, subtrees } = self.tree.take_completed_hashes();
        leaf_tiles.iter().try_for_each(|tile| self.check_leaf_tile(tile))?;
        subtrees.iter().try_for_each(|subtree| self.check_subtree(*subtree))
    }

    fn check_leaf_tile(&mut self, tile: &LeafTile) -> Result<(), ReadError> {
        self.leaf_tiles += 1;
        let stored: Option<Vec<u8>> = self
            .db
            .prepare_cached(LEAF_TILE)?
            .query_row([integer(tile.index)], |row| row.get(0))
            .optional()?;
        if stored.as_deref() == Some(tile.bytes().as_slice()) {
            return Ok(());
        }
        let reason = format!("leaf tile {} doesn't match the entries", tile.index);
        Err(damaged(self.tree.head().size, &reason))
    }

    fn check_subtree(&mut self, subtree: Subtree) -> Result<(), ReadError> {
        self.subtrees += 1;
        let Subtree { level, index, hash } = subtree;
        let stored: Option<Vec<u8>> = self
            .db
            .prepare_cached("SELECT hash FROM subtrees WHERE level = ?1 AND number = ?2")?
            .query_row(params![level, integer(index)], |row| row.get(0))
            .optional()?;
        if stored.as_deref() == Some(hash.as_bytes().as_slice()) {
            return Ok(());
        }
        let reason = format!("subtree {index} of level {level} doesn't match the entries");
        Err(damaged(self.tree.head().size, &reason))
    }

    /// Compares the root after the last entry, and checks that the tables have no additional rows.
    pub(crate) fn finish(self) -> Result<(), ReadError> {
        let computed = self.tree.head();
        let row = head(self.db)?;
        if row != computed {
            let reason = format!(
                "the head row has root {}, but the entries give {}",
                row.root, computed.root
            );
            return Err(damaged(computed.size, &reason));
        }
        let counts = "SELECT (SELECT count(*) FROM leaf_tiles), (SELECT count(*) FROM subtrees)";
        let (leaf_tiles, subtrees): (i64, i64) =
            self.db.query_row(counts, [], |row| Ok((row.get(0)?, row.get(1)?)))?;
        if leaf_tiles != self.leaf_tiles || subtrees != self.subtrees {
            let reason = format!(
                "{leaf_tiles} leaf tiles and {subtrees} subtrees are stored, but the entries give {} \
                 and {}",
                self.leaf_tiles, self.subtrees
            );
            return Err(damaged(computed.size, &reason));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use rusqlite::Connection;
    use strongroom_ledger::{Position, TreeHead};
    use tempfile::TempDir;

    use crate::append::ENTRIES_LIMIT;
    use crate::conformance::append_after;
    use crate::log::{AppendLog, ReadLog};
    use crate::open::OpenError;
    use crate::proof::{consistency, inclusion, tree_head};
    use crate::read::ReadError;
    use crate::sqlite::SqliteLog;
    use crate::sqlite::audit::SqliteAudit;

    /// A closed log with `entries` entries, and its tree.
    async fn log_of(entries: usize) -> (TempDir, PathBuf, TreeHead) {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("log.db");
        let log = SqliteLog::open(&path).unwrap();
        for texts in vec!["a"; entries].chunks(ENTRIES_LIMIT) {
            log.append(append_after(log.head(), texts)).await.unwrap();
        }
        let tree = tree_head(&log, log.head().position.get()).await.unwrap();
        (folder, path, tree)
    }

    /// Changes the file like an attacker with access to it.
    fn tamper(path: &PathBuf, sql: &str) {
        let raw = Connection::open(path).unwrap();
        raw.execute_batch(
            "DROP TRIGGER leaf_tiles_stay; DROP TRIGGER leaf_tiles_remain;
         DROP TRIGGER subtrees_stay; DROP TRIGGER subtrees_remain;",
        )
        .unwrap();
        raw.execute_batch(sql).unwrap();
    }

    fn is_damage(error: &ReadError) -> bool {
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
            let (_folder, path, _) = log_of(600).await;
            tamper(&path, &sql);
            let opened = SqliteLog::open(&path).map(drop);
            let Err(OpenError::Damaged(damage)) = opened else { panic!("{sql}: {opened:?}") };
            assert!(is_damage(&damage), "{sql}: {damage}");
            let audit = SqliteAudit::open_read_only(&path).unwrap().verify_all().unwrap_err();
            assert!(is_damage(&audit), "{sql}: {audit}");
        }
    }

    #[tokio::test]
    async fn a_damaged_tile_is_found_by_an_audit_and_before_a_proof() {
        let (_folder, path, _) = log_of(600).await;
        for byte in [1, 32, 33, 8192] {
            tamper_tile(&path, byte);
            let log = SqliteLog::open(&path).unwrap();
            assert!(is_damage(&log.verify_all().unwrap_err()));
            let first = Position::FIRST;
            assert!(is_damage(&inclusion(&log, first, 600).await.unwrap_err()));
            assert!(is_damage(&consistency(&log, 7, 600).await.unwrap_err()));
            assert!(inclusion(&log, Position::new(300).unwrap(), 600).await.is_ok());
            drop(log);
            let raw = Connection::open(&path).unwrap();
            let sql = "UPDATE leaf_tiles SET hashes = (SELECT hashes FROM kept) WHERE number = 0";
            raw.execute_batch(sql).unwrap();
            raw.execute_batch("DROP TABLE kept").unwrap();
        }
    }

    /// Damages tile 0, and keeps its original contents in a table.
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
        let (_folder, path, _) = log_of(257).await;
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
