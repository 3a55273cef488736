//! Proves that a stored log contains an entry, or that it continues a shorter one. Such a proof is
//! a list of hashes of the log's Merkle tree. They follow from tiles, rows of up to 256 hashes,
//! which every backend provides. Each proof is verified before it is returned, so corrupt tiles are
//! found here.

use strongroom_eventlog::tree::{
    TILE_WIDTH, consistency_tiles, inclusion_tiles, prove_consistency, prove_inclusion, root,
    root_tiles, verify_consistency, verify_inclusion,
};
use strongroom_eventlog::{Digest, Position, Tile, Tiles, TreeHead};

use crate::log::ReadLog;
use crate::read::ReadError;
use crate::tree::{corrupt, no_proof};

/// The tree over the first `size` entries. Fails with [`ReadError::Unavailable`] if the log is
/// shorter.
pub async fn tree_head(log: &dyn ReadLog, size: u64) -> Result<TreeHead, ReadError> {
    check_size(log, size)?;
    let tiles = read_tiles(log, root_tiles(size)).await?;
    head_of(size, &tiles)
}

/// The audit path of the entry at `position` in the tree of the first `size` entries. Fails with
/// [`ReadError::Unavailable`] if the entry isn't among them.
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

/// Proves that the tree of the first `new` entries begins with the tree of the first `old`. Fails
/// with [`ReadError::Unavailable`] if `new` is less than `old`, or more than the log has.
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
