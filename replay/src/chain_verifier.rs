//! Verifies a log's structure: the entry format, the hash chain, the payload roots, the Merkle
//! tree, and the values that the auditor pinned. No custody rule is checked here.
//!
//! A *checkpoint* is the log's signed size and Merkle root, cosigned by independent *witnesses*.
//! Its *origin* is the log's name, which changes with each rollback and each replacement of the
//! log's keys.

use crate::{
    finding::{Fault, LogFinding},
    name::{LogName, Origin, Witnessed},
    prepared::Prepared,
};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use strongroom_domain::governance::{LogRolledBack, Rollback};
use strongroom_eventlog::{ChainError, Digest, Frontier, HashChain, Head, TreeHead};

/// Facts about a log that the auditor obtained out of band, and that the log must match.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Expected {
    /// The hash that entry 1 must have.
    pub genesis: Option<Digest>,
    /// An entry that the log must contain.
    pub head: Option<Head>,
    /// A witnessed checkpoint. The log must have its origin and extend its tree.
    pub seen: Option<Witnessed>,
}

/// The summary of a log whose hash chain and Merkle tree are valid.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct LogSummary {
    /// The number of entries.
    pub entries: u64,
    /// The position and hash of the last entry.
    pub head: Head,
    /// The hash of entry 1.
    pub genesis: Digest,
    /// The Merkle tree head over all entries.
    pub tree: TreeHead,
    /// The log's name in checkpoints, or `None` if entry 1 is not a genesis entry.
    pub origin: Option<String>,
    /// The log's rollbacks, in order.
    pub rolled_back: Vec<RolledBack>,
}

/// A rollback: the log resumed from an earlier entry, because all copies of the later ones were
/// lost.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct RolledBack {
    /// The position of the entry that records the rollback.
    pub position: u64,
    /// Where the log resumed, and which entries were abandoned.
    #[serde(flatten)]
    pub rollback: Rollback,
}

/// Verifies the chain and tree of a log.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ChainVerifier {
    /// A snapshot belongs to one genesis entry, and nothing else is pinned with one.
    #[serde(skip)]
    expected: Expected,
    #[serde(serialize_with = "write_head", deserialize_with = "resume")]
    chain: HashChain,
    tree: Frontier,
    genesis: Digest,
    name: LogName,
}

/// Why verification stopped at an entry.
pub(crate) enum Stop {
    /// The hash chain is broken. Later entries may help to diagnose how.
    Chain(ChainError),
    /// Any other fault, which is already diagnosed.
    Found(LogFinding),
}

/// Checks only the chain and the tree ([`ChainVerifier`]), or the custody rules too
/// ([`crate::Verifier`]).
pub(crate) trait Checker {
    /// Checks the next entry. Must not be called again after an error.
    fn check(&mut self, prepared: &Prepared) -> Result<(), Stop>;

    fn chain(&self) -> &ChainVerifier;
}

fn write_head<S: Serializer>(chain: &HashChain, serializer: S) -> Result<S::Ok, S::Error> {
    chain.head().serialize(serializer)
}

/// The chain forgets the last timestamp, but the custody rules check the next one too.
fn resume<'de, D: Deserializer<'de>>(deserializer: D) -> Result<HashChain, D::Error> {
    Head::deserialize(deserializer).map(HashChain::resume)
}

impl ChainVerifier {
    pub(crate) fn new(expected: Expected) -> Self {
        Self {
            expected,
            chain: HashChain::start(),
            tree: Frontier::new(),
            genesis: Digest::ZERO,
            name: LogName::default(),
        }
    }

    /// Returns the last valid entry.
    pub(crate) const fn head(&self) -> Head {
        self.chain.head()
    }

    /// Returns the tree head over all valid entries.
    pub(crate) fn tree(&self) -> TreeHead {
        self.tree.head()
    }

    /// Returns the log's current origin, or `None` if entry 1 is not a genesis entry.
    pub(crate) fn origin(&self) -> Option<Origin> {
        self.name.origin()
    }

    /// Checks the last entry against the auditor's pins.
    fn check_expected(&self) -> Result<(), LogFinding> {
        let Head { position, leaf } = self.chain.head();
        if let Some(expected) = self.expected.genesis.filter(|pinned| *pinned != leaf)
            && position.get() == 1
        {
            let message = format!("entry 1 has leaf {leaf}, but --genesis says {expected}");
            return Err(LogFinding::at(Fault::OtherGenesis, position, message));
        }
        if let Some(pinned) = self.expected.head
            && pinned.position == position
            && pinned.leaf != leaf
        {
            let expected = pinned.leaf;
            let message =
                format!("entry {position} has leaf {leaf}, but --expect-head says {expected}");
            return Err(LogFinding::at(Fault::OtherHead, position.get(), message));
        }
        self.check_witnessed(position.get())
    }

    /// Checks that the log has the checkpoint's origin and extends its tree.
    fn check_witnessed(&self, position: u64) -> Result<(), LogFinding> {
        let Some(Witnessed { origin, tree }) = self.expected.seen else { return Ok(()) };
        if position == 1
            && let Some(own) = self.name.origin()
            && own.log != origin.log
        {
            let message = format!(
                "the checkpoint belongs to {origin}, but this log is {own}: use a checkpoint of this \
                 log"
            );
            return Err(LogFinding::from_fault(Fault::BadCheckpoint, message));
        }
        // Computing a root takes several hashes, so it is done only at the checkpoint's size.
        if tree.size != position {
            return Ok(());
        }
        let root = self.tree.root();
        if root == tree.root {
            return self.require_keys_in_force(origin);
        }
        self.require_same_history(origin)?;
        let message = format!(
            "the tree over the first {position} entries has root {root}, but the checkpoint's \
             witnesses saw {}: this log has another history",
            tree.root
        );
        Err(LogFinding::at(Fault::Forked, position, message))
    }

    /// Rejects a checkpoint whose signing keys were replaced in an entry that it covers, because an
    /// attacker may hold the old keys.
    fn require_keys_in_force(&self, origin: Origin) -> Result<(), LogFinding> {
        if !self.name.has_replaced_keys_of(origin) {
            return Ok(());
        }
        let message = format!(
            "the checkpoint belongs to {origin}, whose keys were replaced in an entry that it covers: \
             use the log's new policy, and a checkpoint by its new keys"
        );
        Err(LogFinding::from_fault(Fault::BadCheckpoint, message))
    }

    /// Rejects a checkpoint from the other side of a rollback. Its root differs because a quorum
    /// abandoned entries, which isn't evidence of a fork.
    fn require_same_history(&self, origin: Origin) -> Result<(), LogFinding> {
        let own_rollback = self.name.origin().map_or(0, |own| own.rollback);
        let rolled_back = self.name.rolled_back();
        let later_rollback =
            rolled_back.iter().find(|(_, event)| event.rollback.number > origin.rollback);
        let message = if let Some((position, LogRolledBack { rollback, .. })) = later_rollback {
            format!(
                "the checkpoint belongs to {origin}, before rollback {} in entry {position}, which \
                 abandoned the entries after {}: use a newer checkpoint",
                rollback.number, rollback.from.position
            )
        } else if own_rollback < origin.rollback {
            let last = self.head().position;
            format!(
                "the checkpoint belongs to {origin}, but this log has no such rollback up to entry \
                 {last}: the log may be the history that was abandoned"
            )
        } else {
            return Ok(());
        };
        Err(LogFinding::from_fault(Fault::BadCheckpoint, message))
    }

    /// Runs the checks that need the whole log, and returns its summary.
    pub(crate) fn finish(&self) -> Result<LogSummary, LogFinding> {
        let head = self.head();
        if head.position.get() == 0 {
            let message = "the log has no entries: expected a genesis entry";
            return Err(LogFinding::from_fault(Fault::Truncated, message));
        }
        if let Some(pinned) = self.expected.head.filter(|pinned| pinned.position > head.position) {
            return Err(LogFinding::truncated(head, format!("entry {}", pinned.position)));
        }
        let entries = head.position.get();
        if let Some(seen) = self.expected.seen.filter(|seen| seen.tree.size > entries) {
            // If a quorum abandoned entries that the checkpoint covers, the checkpoint is outdated
            // and the log isn't truncated.
            if self.name.origin().is_some_and(|own| own.rollback > seen.origin.rollback) {
                self.require_same_history(seen.origin)?;
            }
            let message = format!(
                "the log ends at entry {entries}, but the checkpoint's witnesses saw {}: it was \
                 truncated or rolled back",
                seen.tree.size
            );
            return Err(LogFinding::at(Fault::Truncated, entries, message));
        }
        let rolled_back = self.name.rolled_back().iter().map(|(position, event)| RolledBack {
            position: *position,
            rollback: event.rollback.clone(),
        });
        Ok(LogSummary {
            entries,
            head,
            genesis: self.genesis,
            tree: self.tree(),
            origin: self.name.origin().map(|origin| origin.to_string()),
            rolled_back: rolled_back.collect(),
        })
    }
}

impl Checker for ChainVerifier {
    fn check(&mut self, prepared: &Prepared) -> Result<(), Stop> {
        let leaf = prepared.extend(&mut self.chain).map_err(Stop::Chain)?;
        self.tree.push(leaf, |_level, _index, _hash| {});
        if self.chain.head().position.get() == 1 {
            self.genesis = leaf;
        }
        if let Some(name_change) = &prepared.name_change {
            self.name.apply(self.chain.head().position.get(), name_change);
        }
        self.check_expected().map_err(Stop::Found)
    }

    fn chain(&self) -> &ChainVerifier {
        self
    }
}
