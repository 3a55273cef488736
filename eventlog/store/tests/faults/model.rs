//! An in-memory reference model of the log. `history.rs` uses it to predict each append's response
//! and the log's contents after a crash.
//!
//! A *witness* stands for an outside party that remembers the latest Merkle tree head that it saw,
//! and so can detect a log that has lost entries.

use std::collections::BTreeMap;

use anyhow::bail;
use strongroom_store::eventlog::export::RawEntry;
use strongroom_store::eventlog::{Digest, EntryRef, Frontier, TreeHead};
use strongroom_store::{Append, AppendError, Appended, Head, Position, Record, StoredOutcome};
use strongroom_store_testkit::end_of;

/// The expected state of the log, plus the appends whose result is unknown.
#[derive(Default)]
pub(crate) struct Model {
    /// The entries that must be in the log.
    pub(crate) entries: Vec<RawEntry>,
    pub(crate) head: Head,
    /// Stored responses by caller and idempotency key.
    keys: BTreeMap<(String, String), StoredOutcome>,
    /// Appends that failed with [`AppendError::Stopped`]. Each was committed either entirely or not
    /// at all.
    pub(crate) unknown: Vec<Append>,
    /// Every append that had an idempotency key.
    pub(crate) keyed: Vec<Append>,
    /// The Merkle tree of the entries read so far, which an honest witness would have seen.
    tree: Frontier,
}

/// The response that the model predicts for an append.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ExpectedResponse {
    Appended(Head),
    Refused(AppendError),
}

impl Model {
    pub(crate) fn len(&self) -> u64 {
        u64::try_from(self.entries.len()).unwrap()
    }

    /// Returns the outcome stored under the append's idempotency key, if any.
    pub(crate) fn stored(&self, append: &Append) -> Option<&StoredOutcome> {
        let key = append.idempotency.as_ref()?;
        self.keys.get(&(key.caller.clone(), key.key.clone()))
    }

    /// Predicts the response. If the append is accepted, adds it to the model.
    pub(crate) fn respond(&mut self, append: &Append) -> ExpectedResponse {
        if let Some(key) = &append.idempotency
            && let Err(refused) = key.check(self.stored(append).cloned())
        {
            return ExpectedResponse::Refused(refused);
        }
        match append.entries.first().map(predecessor) {
            Some(follows) if follows != self.head => {
                ExpectedResponse::Refused(AppendError::Conflict { follows, head: self.head })
            }
            _ => ExpectedResponse::Appended(self.commit(append)),
        }
    }

    /// Adds an accepted append to the model, and returns the new head.
    fn commit(&mut self, append: &Append) -> Head {
        let position = append.entries.first().map(|_| {
            self.head = end_of(append);
            self.head.position
        });
        self.entries.extend(append.entries.iter().cloned());
        if let Some(key) = &append.idempotency {
            let request_sha256 = key.request_sha256;
            let outcome = key.outcome.clone();
            let stored = StoredOutcome { request_sha256, outcome, position };
            self.keys.insert((key.caller.clone(), key.key.clone()), stored);
        }
        self.head
    }

    /// Checks a record against the expected entry at its position. Reading the next unseen entry
    /// extends the witnessed tree.
    pub(crate) fn read(&mut self, record: &Record) -> anyhow::Result<()> {
        let position = record.entry.position.get();
        let index = usize::try_from(position - 1).unwrap();
        let Some(expected) = self.entries.get(index) else {
            bail!("position {position} holds an unexpected entry");
        };
        if record.bytes != expected.entry || record.payload != expected.payload {
            bail!("position {position} holds another entry: {:?}", record.entry);
        }
        if self.tree.size() + 1 == position {
            self.tree.push(record.leaf(), |_, _, _| {});
        }
        Ok(())
    }

    /// After a restart, determines which appends with an unknown result were committed. Returns
    /// `(committed, not committed)`, or an error if the log has entries that no append accounts
    /// for.
    pub(crate) fn resolve(&mut self, records: &[Record]) -> anyhow::Result<(u64, u64)> {
        let mut made = 0;
        let mut lost = 0;
        for append in std::mem::take(&mut self.unknown) {
            let from = self.entries.len();
            let stored = records.get(from..from + append.entries.len()).unwrap_or_default();
            let is_same = |(pair, record): (&RawEntry, &Record)| pair.entry == record.bytes;
            let is_there = stored.len() == append.entries.len() && !stored.is_empty();
            if is_there && append.entries.iter().zip(stored).all(is_same) {
                self.commit(&append);
                made += 1;
            } else {
                lost += 1;
            }
        }
        if records.len() > self.entries.len() {
            bail!("{} entries are explained, {} are there", self.entries.len(), records.len());
        }
        Ok((made, lost))
    }

    /// The latest tree head that a witness could have seen.
    pub(crate) fn witnessed(&self) -> TreeHead {
        self.tree.head()
    }

    /// Whether an actual response matches the prediction.
    pub(crate) fn matches_expected(
        expected: &ExpectedResponse,
        got: &Result<Appended, AppendError>,
    ) -> bool {
        match (expected, got) {
            (ExpectedResponse::Appended(head), Ok(appended)) => appended.head == *head,
            (ExpectedResponse::Refused(expected), Err(got)) => expected == got,
            (ExpectedResponse::Appended(_), Err(_)) | (ExpectedResponse::Refused(_), Ok(_)) => {
                false
            }
        }
    }
}

/// Returns the head that this entry claims to follow.
fn predecessor(pair: &RawEntry) -> Head {
    let entry = EntryRef::parse(&pair.entry).unwrap();
    Head { position: entry.position.previous().unwrap_or(Position::START), leaf: entry.prev }
}

/// Returns the Merkle root of the first `size` records, or `None` if there are fewer.
pub(crate) fn root_at(records: &[Record], size: u64) -> Option<Digest> {
    let first = records.get(..usize::try_from(size).unwrap())?;
    let mut tree = Frontier::new();
    for record in first {
        tree.push(record.leaf(), |_, _, _| {});
    }
    Some(tree.root())
}

pub(crate) fn head_of(records: &[Record]) -> Head {
    records
        .last()
        .map_or(Head::EMPTY, |record| Head { position: record.entry.position, leaf: record.leaf() })
}
