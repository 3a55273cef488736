//! Builds receipts (C2SP tlog-proof) from the database alone, so this works even if the
//! institution's server is gone.
//!
//! An entry's inclusion proof is assembled from *tiles*: runs of up to 256 adjacent hashes on one
//! level of the Merkle tree. The lowest level holds the hashes of entries.

use super::database::{Database, integer};
use strongroom_eventlog::{
    Digest, NoteError, PolicyTextError, Receipt, Tile, Tiles, WitnessPolicy, leaf_hash,
    tree::{TILE_WIDTH, inclusion_tiles, prove_inclusion},
};
use strongroom_replay::{Fault, LogFinding};

/// Selects the smallest checkpoint of this log that covers an entry, with its witness policy.
const CHECKPOINT: &str = "SELECT c.size, c.note, c.policy FROM log.checkpoints c
   JOIN log.entries e ON e.position = c.size AND e.root = c.root
   WHERE c.size >= $1 ORDER BY c.size LIMIT 1";
const SUBTREES: &str = "SELECT hash FROM log.subtrees
   WHERE level = $1 AND number >= $2 AND number < $3 ORDER BY number";

/// Builds and verifies the receipt of the entry at `position`.
pub(crate) fn for_position(database: &mut Database, position: u64) -> Result<Receipt, LogFinding> {
    let missing = |what: &str| LogFinding::at(Fault::NotThere, position, what);
    let bad = |error: &dyn ToString| LogFinding::at(Fault::BadReceipt, position, error.to_string());
    let unknown = || missing("the database has no such entry");
    let index = position.checked_sub(1).ok_or_else(unknown)?;
    let (entry, payload) = database.entries(index, 1)?.pop().ok_or_else(unknown)?;
    let query = sqlx::query_as(CHECKPOINT).bind(integer(position));
    let checkpoint: Option<(i64, String, String)> =
        database.run(async |db| query.fetch_optional(db).await)?;
    let advice = "no checkpoint covers the entry yet: run `postgres follow`, or `postgres read --checkpoint`";
    let (size, note, policy) = checkpoint.ok_or_else(|| missing(advice))?;
    let size = size.unsigned_abs();
    let mut tiles = Tiles::new();
    for tile in inclusion_tiles(index, size) {
        tiles.insert(tile, database.tile(tile)?);
    }
    let path = prove_inclusion(index, size, &tiles).map_err(|error| bad(&error))?;
    let note = note.parse().map_err(|error: NoteError| bad(&error))?;
    let receipt = Receipt::new(entry.into_bytes(), payload.into_bytes(), index, path, note);
    let receipt = receipt.map_err(|error| bad(&error))?;
    let policy: WitnessPolicy = policy.parse().map_err(|error: PolicyTextError| bad(&error))?;
    receipt.verify(&policy).map_err(|error| bad(&error))?;
    Ok(receipt)
}

impl Database {
    fn tile(&mut self, tile: Tile) -> Result<Vec<Digest>, LogFinding> {
        let first = tile.index.saturating_mul(TILE_WIDTH.into());
        if tile.level == 0 {
            let entries = self.entries(first, tile.width.into())?;
            return Ok(entries.iter().map(|(entry, _)| leaf_hash(entry.as_bytes())).collect());
        }
        let end = first.saturating_add(tile.width.into());
        let query = sqlx::query_scalar(SUBTREES)
            .bind(i16::from(tile.level))
            .bind(integer(first))
            .bind(integer(end));
        let hashes: Vec<Vec<u8>> = self.run(async |db| query.fetch_all(db).await)?;
        Ok(hashes.into_iter().filter_map(|hash| hash.try_into().ok().map(Digest)).collect())
    }
}
