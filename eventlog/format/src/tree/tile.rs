//! Tiles (C2SP tlog-tiles): rows of up to 256 hashes from the log's Merkle tree, so that building a
//! proof reads a few tiles instead of every leaf.
//!
//! Tiles contain only the hashes of full subtrees, so a full tile never changes. The last tile of
//! each level can be partial, and grows with the log.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use crate::hash::Digest;

/// The number of hashes in a full tile.
pub const TILE_WIDTH: u16 = 256;
/// The number of tree levels that one tile spans.
pub(crate) const TILE_HEIGHT: u32 = 8;
/// The number of tile levels in a tree of up to 2^64-1 leaves.
const LEVELS: u8 = 8;

/// The coordinates of a tile of `width` hashes, each covering `256^level` leaves. Its first hash is
/// that of subtree `index * 256` on its level.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tile {
    /// The tile level, 0 to 7. Level 0 holds the leaf hashes.
    pub level: u8,
    /// The tile's zero-based index within its level.
    pub index: u64,
    /// The number of hashes, 1 to 256.
    pub width: u16,
}

/// A string is not a canonical tile path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "a tile is named <level>/<index>[.p/<width>]: level 0 to 7, index in groups of three digits \
     (x001/x234/067), width 1 to 255"
)]
pub struct TileError;

impl Tile {
    /// Returns the tile at `level` and `index` with its width in a tree of `size` leaves, or `None`
    /// if it would be empty.
    pub fn in_tree(level: u8, index: u64, size: u64) -> Option<Self> {
        let hashes = size.checked_shr(TILE_HEIGHT.checked_mul(u32::from(level))?)?;
        let first = index.checked_mul(u64::from(TILE_WIDTH))?;
        let remaining = hashes.checked_sub(first)?.min(u64::from(TILE_WIDTH));
        let width = u16::try_from(remaining).ok().filter(|width| *width > 0)?;
        Some(Self { level, index, width })
    }

    /// Returns whether the tile has all [`TILE_WIDTH`] hashes, and so will never change.
    pub const fn is_full(self) -> bool {
        self.width == TILE_WIDTH
    }

    /// Returns the half-open range of leaf indexes that the tile covers, or `None` if it overflows
    /// a `u64`.
    pub fn leaves(self) -> Option<(u64, u64)> {
        let leaves_per_hash = 1_u64.checked_shl(TILE_HEIGHT.checked_mul(u32::from(self.level))?)?;
        let first = self.index.checked_mul(u64::from(TILE_WIDTH))?;
        let end = first.checked_add(u64::from(self.width))?;
        Some((first.checked_mul(leaves_per_hash)?, end.checked_mul(leaves_per_hash)?))
    }
}

/// Formats the tile as `<level>/<index>[.p/<width>]`, the path after `/tile/` in C2SP tlog-tiles.
impl fmt::Display for Tile {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut groups = vec![self.index % 1000];
        let mut rest = self.index / 1000;
        while rest > 0 {
            groups.push(rest % 1000);
            rest /= 1000;
        }
        write!(out, "{}", self.level)?;
        for (group_number, group) in groups.iter().enumerate().rev() {
            write!(out, "/{}{group:03}", if group_number == 0 { "" } else { "x" })?;
        }
        if self.is_full() { Ok(()) } else { write!(out, ".p/{}", self.width) }
    }
}

impl FromStr for Tile {
    type Err = TileError;

    /// Accepts only the canonical form that `Display` produces.
    fn from_str(text: &str) -> Result<Self, TileError> {
        let parse = || {
            let (level, rest) = text.split_once('/')?;
            let (path, width) = match rest.split_once(".p/") {
                Some((path, width)) => (path, width.parse().ok()?),
                None => (rest, TILE_WIDTH),
            };
            let mut index = 0_u64;
            for group in path.split('/') {
                let digits: u64 = group.strip_prefix('x').unwrap_or(group).parse().ok()?;
                index = index.checked_mul(1000)?.checked_add(digits)?;
            }
            let tile = Self { level: level.parse().ok()?, index, width };
            tile.leaves()?;
            (tile.level < LEVELS && (1..=TILE_WIDTH).contains(&width)).then_some(tile)
        };
        // The parser above is lenient, so require a round trip to reject non-canonical input.
        parse().filter(|tile| tile.to_string() == text).ok_or(TileError)
    }
}

/// The hashes of a set of tiles, loaded into memory to build a proof.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tiles(BTreeMap<Tile, Vec<Digest>>);

impl Tiles {
    /// Creates an empty set.
    pub const fn new() -> Self {
        Self(BTreeMap::new())
    }

    /// Adds or replaces a tile. The number of hashes is not checked until a proof uses the tile.
    pub fn insert(&mut self, tile: Tile, hashes: Vec<Digest>) {
        self.0.insert(tile, hashes);
    }

    /// Returns exactly `tile.width` hashes, or `None` if they are not loaded.
    ///
    /// A wider tile with the same level and index also satisfies the lookup, because tiles only
    /// grow.
    pub fn hashes(&self, tile: Tile) -> Option<&[Digest]> {
        let widest = Tile { width: TILE_WIDTH, ..tile };
        let (_, hashes) = self.0.range(tile..=widest).next()?;
        hashes.get(..usize::from(tile.width))
    }
}

impl FromIterator<(Tile, Vec<Digest>)> for Tiles {
    fn from_iter<I: IntoIterator<Item = (Tile, Vec<Digest>)>>(tiles: I) -> Self {
        Self(tiles.into_iter().collect())
    }
}
