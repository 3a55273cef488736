//! The first stage of verifying a log: parsing, hashing and decoding an entry. It needs no other
//! entry, so it can run on any thread. The resulting `Prepared` entries are then checked in
//! order.

use crate::name::{NameChange, name_change};
use strongroom_domain::{RecordedEntry, UnreadableEntry};
use strongroom_eventlog::{
    ChainError, Digest, EntryError, EntryRef, HashChain, Head, Payload, PayloadError,
    export::RawEntry, leaf_hash,
};

/// An unverified entry, as read from a [`LogSource`](crate::LogSource).
#[derive(Debug, Default)]
pub struct Raw {
    /// The position under which a database stores it. `None` for exports.
    pub stored_position: Option<i64>,
    /// The bytes of the entry and its payload.
    pub pair: RawEntry,
}

/// How much work is done to prepare an entry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Depth {
    /// Only what is needed to verify the hash chain.
    Chain,
    /// Also the command and its events.
    Decoded,
    /// Also the rules of some entries, on a [`StateReplica`](crate::replica::StateReplica). The
    /// source must start with the first entry.
    Rules,
}

/// An entry that was parsed and hashed.
#[derive(Debug)]
pub(crate) struct Prepared {
    pub(crate) raw: Raw,
    link: Result<Link, EntryError>,
    /// The command and its events, if they were requested and the entry could be parsed. Boxed,
    /// because they would otherwise dominate the cost of moving an entry.
    pub(crate) recorded: Option<Result<Box<RecordedEntry>, UnreadableEntry>>,
    /// The entry's effect on the log's origin, its name in signed checkpoints.
    pub(crate) name_change: Option<NameChange>,
    /// Whether the entry is already known to follow the rules, provided that all earlier ones do.
    pub(crate) follows_rules: bool,
}

/// The parts of an entry that are needed to extend the hash chain.
#[derive(Debug)]
struct Link {
    /// The entry with its actor blanked, so that it borrows nothing. The chain ignores the actor.
    entry: EntryRef<'static>,
    leaf: Digest,
    payload_root: Result<Digest, PayloadError>,
}

impl Prepared {
    pub(crate) fn from_raw(raw: Raw, depth: Depth) -> Self {
        let bytes = &raw.pair.entry;
        let entry = match EntryRef::parse(bytes) {
            Ok(entry) => entry,
            Err(error) => {
                let link = Err(error);
                return Self { raw, link, recorded: None, name_change: None, follows_rules: false };
            }
        };
        let leaf = leaf_hash(bytes);
        let read = || RecordedEntry::read(&entry, leaf, &raw.pair.payload).map(Box::new);
        let recorded = (depth != Depth::Chain).then(read);
        let EntryRef { position, time, payload_root, prev, actor: _ } = entry;
        let entry = EntryRef { position, time, actor: "", payload_root, prev };
        let payload = Payload::parse(&raw.pair.payload);
        let name_change = payload.as_ref().ok().and_then(name_change);
        let payload_root = payload.map(|payload| payload.root());
        let link = Ok(Link { entry, leaf, payload_root });
        Self { raw, link, recorded, name_change, follows_rules: false }
    }

    /// Adds the entry to the chain, and returns its leaf.
    pub(crate) fn extend(&self, chain: &mut HashChain) -> Result<Digest, ChainError> {
        let expected = chain.head().position.next().unwrap_or(chain.head().position);
        let malformed = |source| ChainError::Malformed { position: expected, source };
        let Link { entry, leaf, payload_root } =
            self.link.as_ref().map_err(|error| malformed(*error))?;
        let not_an_array = |source| ChainError::Payload { position: entry.position, source };
        chain.extend_hashed(entry, *leaf, payload_root.map_err(not_an_array)?)?;
        Ok(*leaf)
    }

    /// Returns the entry's head and the previous leaf that it claims, or `None` if it is malformed.
    pub(crate) fn head_and_prev(&self) -> Option<(Head, Digest)> {
        let link = self.link.as_ref().ok()?;
        Some((Head { position: link.entry.position, leaf: link.leaf }, link.entry.prev))
    }
}
