//! Reads the log's Merkle tree from PostgreSQL, so that proofs don't have to read every entry.
//!
//! A *tile* is a run of up to 256 hashes at one level of the tree. `leaf_tiles` stores 256 leaf
//! hashes per row. `subtrees` stores the root of every 256 leaves, of every 256² leaves, and so on.
//! Only complete tiles and subtrees are stored, because they never change. The remaining leaves are
//! hashed from their entries on demand.

use sqlx::postgres::PgConnection;
use strongroom_eventlog::{Digest, Position, Tile, Tiles, TreeHead, leaf_hash};

use crate::read::ReadError;
use crate::recent::RecentEntries;
use crate::sql::{check_last_rows, hash, integer, position, range_end};
use crate::tree::{TileSource, Tree, check_width, leaf_hashes};

/// Returns the hashes of each tile, in a log whose last durable entry is at `durable`.
pub(crate) async fn tiles(
    db: &mut PgConnection,
    recent: &RecentEntries,
    tiles: &[Tile],
    durable: Position,
) -> Result<Vec<Vec<Digest>>, ReadError> {
    let mut tile_hashes = Vec::with_capacity(tiles.len());
    for tile in tiles {
        tile_hashes.push(check_width(*tile, hashes(db, recent, *tile, durable).await?)?);
    }
    Ok(tile_hashes)
}

async fn hashes(
    db: &mut PgConnection,
    recent: &RecentEntries,
    tile: Tile,
    durable: Position,
) -> Result<Vec<Digest>, ReadError> {
    match TileSource::for_tile(tile, durable)? {
        TileSource::LeafTile { index, width } => {
            let sql = "SELECT hashes FROM strongroom_log.leaf_tiles WHERE number = $1";
            let stored: Option<Vec<u8>> =
                sqlx::query_scalar(sql).bind(integer(index)).fetch_optional(db).await?;
            // If the row is missing, `check_width` reports it.
            stored.map_or(Ok(Vec::new()), |bytes| leaf_hashes(index, &bytes, width))
        }
        TileSource::Entries { first, width } => {
            if let Some(leaves) = recent.leaves(first, width) {
                return Ok(leaves);
            }
            // `durable` can be outdated, so the entries may have moved from `tail` into the packed
            // rows of `segments` in the meantime.
            let entries: Vec<(Vec<u8>,)> = sqlx::query_as(
                "SELECT entry FROM (SELECT position, entry FROM strongroom_log.tail
                   UNION ALL SELECT first + number - 1, coalesce(entry, '')
                   FROM strongroom_log.segments, unnest(entries) WITH ORDINALITY AS sealed (entry, number)
                   WHERE last >= $1 AND last < $1 + 256) AS rows
                 WHERE position >= $1 AND position < $2 ORDER BY position",
            )
            .bind(integer(first.get()))
            .bind(range_end(first.get(), width))
            .fetch_all(db)
            .await?;
            Ok(entries.iter().map(|(entry,)| leaf_hash(entry)).collect())
        }
        TileSource::Subtrees { level, first, width } => {
            let stored: Vec<(Vec<u8>,)> = sqlx::query_as(
                "SELECT hash FROM strongroom_log.subtrees
                 WHERE level = $1 AND number >= $2 AND number < $3 ORDER BY number",
            )
            .bind(i16::from(level))
            .bind(integer(first))
            .bind(range_end(first, width))
            .fetch_all(db)
            .await?;
            stored.iter().map(|(bytes,)| hash(bytes, durable)).collect()
        }
    }
}

/// Rebuilds the in-memory tree of an existing log, and verifies it against `head` from the `head`
/// row.
pub(crate) async fn reopen(db: &mut PgConnection, head: TreeHead) -> Result<Tree, ReadError> {
    let last_tile = sqlx::query_scalar("SELECT max(number) FROM strongroom_log.leaf_tiles");
    let last_tile = last_tile.fetch_one(&mut *db).await?;
    let last_subtrees =
        sqlx::query_as("SELECT level, max(number) FROM strongroom_log.subtrees GROUP BY level");
    check_last_rows(head.size, last_tile, last_subtrees.fetch_all(&mut *db).await?)?;
    let needed = Tree::needed(head.size);
    let hashes =
        tiles(db, &RecentEntries::default(), &needed, position(integer(head.size))?).await?;
    Tree::reopen(head, &needed.into_iter().zip(hashes).collect::<Tiles>())
}
