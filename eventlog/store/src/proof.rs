//! Merkle inclusion and consistency proofs for a stored log, on any backend.
//!
//! An inclusion proof shows that the log contains an entry, and a consistency proof that it extends
//! an earlier version of itself. Both are computed from *tiles*: runs of up to 256 hashes at one
//! level of the tree. Each proof is verified before it is returned, which is where corrupt tiles
//! are detected.

use strongroom_eventlog::tree::{
    TILE_WIDTH, consistency_tiles, inclusion_tiles, prove_consistency, prove_inclusion, root,
    root_tiles, verify_consistency, verify_inclusion,
};
use strongroom_eventlog::{Digest, Frontier, Position, Tile, Tiles, TreeHead};

use crate::log::ReadLog;
use crate::read::ReadError;
use crate::tree::{corrupt, no_proof};

/// Returns the size and root hash of the Merkle tree over the first `size` entries.
///
/// # Errors
///
/// [`ReadError::Unavailable`] if the log has fewer entries.
pub async fn tree_head(log: &dyn ReadLog, size: u64) -> Result<TreeHead, ReadError> {
    check_size(log, size)?;
    let tiles = read_tiles(log, root_tiles(size)).await?;
    head_of(size, &tiles)
}

/// Returns the frontier of the tree over all durable entries, from which a replica computes the
/// roots of longer trees.
pub async fn frontier(log: &dyn ReadLog) -> Result<Frontier, ReadError> {
    let size = log.head().position.get();
    let tiles = read_tiles(log, root_tiles(size)).await?;
    Frontier::from_tiles(size, &tiles).map_err(|error| no_proof(size, error))
}

/// Returns the inclusion proof (audit path) for the entry at `position` in the tree over the first
/// `size` entries.
///
/// # Errors
///
/// [`ReadError::Unavailable`] if the entry is not in that tree or the log has fewer than `size`
/// entries. [`ReadError::Corrupt`] if the stored hashes yield no valid proof.
pub async fn inclusion(
    log: &dyn ReadLog,
    position: Position,
    size: u64,
) -> Result<Vec<Digest>, ReadError> {
    check_size(log, size)?;
    let index = position.previous().map(Position::get).filter(|index| *index < size);
    let index = index.ok_or_else(|| ReadError::Unavailable {
        reason: format!("entry {position} is not among the first {size}"),
    })?;
    let tile_of_leaf = leaf_tile(index, size)?;
    let mut needed = inclusion_tiles(index, size);
    needed.push(tile_of_leaf);
    needed.extend(root_tiles(size));
    let tiles = read_tiles(log, needed).await?;
    let path = prove_inclusion(index, size, &tiles).map_err(|error| no_proof(size, error))?;
    let index_in_tile = usize::try_from(index % u64::from(TILE_WIDTH)).unwrap_or_default();
    let leaf = tiles.hashes(tile_of_leaf).and_then(|leaves| leaves.get(index_in_tile)).copied();
    let leaf = leaf.ok_or_else(|| corrupt(size, "a leaf is missing"))?;
    verify_inclusion(leaf, index, head_of(size, &tiles)?, &path)
        .map_err(|error| no_proof(size, error))?;
    Ok(path)
}

/// Returns the proof that the tree over the first `new` entries extends the tree over the first
/// `old`.
///
/// # Errors
///
/// [`ReadError::Unavailable`] if `new` is less than `old` or exceeds the length of the log.
/// [`ReadError::Corrupt`] if the stored hashes yield no valid proof.
pub async fn consistency(log: &dyn ReadLog, old: u64, new: u64) -> Result<Vec<Digest>, ReadError> {
    check_size(log, new)?;
    if old > new {
        return Err(ReadError::Unavailable {
            reason: format!("a log of {old} entries cannot become one of {new}"),
        });
    }
    let mut needed = consistency_tiles(old, new);
    needed.extend(root_tiles(old));
    needed.extend(root_tiles(new));
    let tiles = read_tiles(log, needed).await?;
    let proof = prove_consistency(old, new, &tiles).map_err(|error| no_proof(new, error))?;
    verify_consistency(head_of(old, &tiles)?, head_of(new, &tiles)?, &proof)
        .map_err(|error| no_proof(new, error))?;
    Ok(proof)
}

fn head_of(size: u64, tiles: &Tiles) -> Result<TreeHead, ReadError> {
    let root = root(size, tiles).map_err(|error| no_proof(size, error))?;
    Ok(TreeHead { size, root })
}

/// Returns the tile that contains leaf `index` in a tree of `size` leaves.
fn leaf_tile(index: u64, size: u64) -> Result<Tile, ReadError> {
    Tile::in_tree(0, index / u64::from(TILE_WIDTH), size)
        .ok_or_else(|| corrupt(size, "a leaf has no tile"))
}

/// Fails if the log has fewer than `size` entries.
fn check_size(log: &dyn ReadLog, size: u64) -> Result<(), ReadError> {
    let durable = log.head().position.get();
    if size <= durable {
        return Ok(());
    }
    Err(ReadError::Unavailable {
        reason: format!("the log has {durable} entries, but a tree of {size} was requested"),
    })
}

/// Reads each tile once, with the largest width needed.
async fn read_tiles(log: &dyn ReadLog, mut needed: Vec<Tile>) -> Result<Tiles, ReadError> {
    needed.sort_unstable();
    needed.reverse();
    needed.dedup_by_key(|tile| (tile.level, tile.index));
    let hashes = log.tiles(&needed).await?;
    if hashes.len() != needed.len() {
        return Err(corrupt(0, "tiles are missing"));
    }
    Ok(needed.into_iter().zip(hashes).collect())
}
