//! Tiles: rows of 256 hashes of the tree (C2SP tlog-tiles). Whoever makes a proof reads a few tiles,
//! and not all leaves. They contain only hashes of full subtrees, so a full tile never changes. The
//! last tile of a level can have fewer hashes, and grows with the log.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use crate::hash::Digest;

/// Hashes in a full tile.
pub const TILE_WIDTH: u16 = 256;
/// Levels of the tree that a tile spans.
pub(crate) const TILE_HEIGHT: u32 = 8;
/// Levels of tiles in a tree with at most 2^64-1 leaves.
const LEVELS: u8 = 8;

/// Names a tile of `width` hashes, each over `256^level` leaves. The first hash is the subtree
/// `index * 256` of that level.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tile {
    /// 0 to 7. At level 0 the hashes are leaves.
    pub level: u8,
    pub index: u64,
    /// The number of hashes, 1 to 256.
    pub width: u16,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "a tile is named <level>/<index>[.p/<width>]: level 0 to 7, index in groups of three digits \
     (x001/x234/067), width 1 to 255"
)]
pub struct TileError;

impl Tile {
    /// The tile in a tree of `size` leaves. `None` if that tree has no hash in it.
    pub fn in_tree(level: u8, index: u64, size: u64) -> Option<Self> {
        let hashes = size.checked_shr(TILE_HEIGHT.checked_mul(u32::from(level))?)?;
        let first = index.checked_mul(u64::from(TILE_WIDTH))?;
        let remaining = hashes.checked_sub(first)?.min(u64::from(TILE_WIDTH));
        let width = u16::try_from(remaining).ok().filter(|width| *width > 0)?;
        Some(Self { level, index, width })
    }

    pub const fn is_full(self) -> bool {
        self.width == TILE_WIDTH
    }

    /// The range of leaves that the tile covers: the first, and the one after the last. `None` if
    /// no tree has such a tile.
    pub fn leaves(self) -> Option<(u64, u64)> {
        let leaves_per_hash = 1_u64.checked_shl(TILE_HEIGHT.checked_mul(u32::from(self.level))?)?;
        let first = self.index.checked_mul(u64::from(TILE_WIDTH))?;
        let end = first.checked_add(u64::from(self.width))?;
        Some((first.checked_mul(leaves_per_hash)?, end.checked_mul(leaves_per_hash)?))
    }
}

/// `<level>/<index>[.p/<width>]`, the part after `/tile/` in C2SP tlog-tiles.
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

    /// Accepts only what `Display` prints.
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
        // The parsing above also accepts other spellings, so compare with the printed one.
        parse().filter(|tile| tile.to_string() == text).ok_or(TileError)
    }
}

/// Tiles in memory.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tiles(BTreeMap<Tile, Vec<Digest>>);

impl Tiles {
    pub const fn new() -> Self {
        Self(BTreeMap::new())
    }

    /// Adds or replaces a tile. A wrong number of hashes is reported when a proof uses the tile.
    pub fn insert(&mut self, tile: Tile, hashes: Vec<Digest>) {
        self.0.insert(tile, hashes);
    }

    /// Returns exactly `tile.width` hashes. A wider tile at the same place works too, because tiles only grow.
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
