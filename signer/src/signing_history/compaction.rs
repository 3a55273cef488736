//! Keeps the journal short, so that a signer's start doesn't take longer as it ages.
//!
//! *Compaction* drops obsolete records. The attempts and abstentions of ended transfers are never
//! obsolete, because a log rollback can reopen any transfer, but nothing else needs them. So they move
//! to the journal's *archive*, from which a rollback restores them.

use std::{
    io::{self, BufRead as _, Write as _},
    sync::{PoisonError, atomic::Ordering},
};

use serde::{Deserialize, Serialize};
use strongroom_domain::{Timestamp, TransferId};

use super::{JournalRecord, MaybeSigned, SigningHistory};
use crate::{archive_file, journal::JournalError, rollback::AcceptedRollback};

/// A journal is compacted once it has doubled, and grown by this many more records (about 3 MB).
const MIN_GROWTH: u64 = 10_000;

/// How much of the journal's archive is valid.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct JournalArchiveSize {
    /// The number of records.
    pub records: u64,
    /// The file's length after them.
    pub bytes: u64,
}

/// Returns the number of records at which a journal that had `records` is compacted next.
pub(super) const fn next_compaction(records: u64) -> u64 {
    records.saturating_mul(2).saturating_add(MIN_GROWTH)
}

impl SigningHistory {
    /// Returns whether the journal has grown enough since its last compaction.
    pub fn needs_compaction(&self) -> bool {
        self.journal().durable() >= self.compact_at.load(Ordering::Relaxed)
    }

    /// Returns whether the last compaction since the journal was opened has failed.
    pub fn has_compaction_failed(&self) -> bool {
        self.compaction_failed.load(Ordering::Relaxed)
    }

    /// Compacts the journal, and archives the records of each transfer that `has_ended`. Only a
    /// rollback may be able to reopen those, so they must have ended by the acknowledged head.
    ///
    /// A crash leaves the old journal or the new one, and the archive has what either refers to.
    ///
    /// # Errors
    ///
    /// Fails if a file can't be read or written. The journal remains usable unless
    /// [`Self::check_writable`] fails too.
    pub fn compact(
        &self,
        now: Timestamp,
        has_ended: impl Fn(TransferId) -> bool,
    ) -> Result<(), JournalError> {
        let result = self.try_compact(now, has_ended);
        self.compaction_failed.store(result.is_err(), Ordering::Relaxed);
        result
    }

    fn try_compact(
        &self,
        now: Timestamp,
        has_ended: impl Fn(TransferId) -> bool,
    ) -> Result<(), JournalError> {
        let evicted_at = self.spending_usage().evicted_at();
        let mut journal = self.journal.write().unwrap_or_else(PoisonError::into_inner);
        // If this fails, as on a full disk, don't try again with each request.
        self.compact_at.store(next_compaction(journal.durable()), Ordering::Relaxed);
        // The index in memory lacks the ended transfers, and has attempts that aren't durable.
        let mut stored = Self::replay(&self.path, journal.reread()?);
        stored.known_arrivals.prune(now);
        let is_over = |attempt: &MaybeSigned| {
            attempt.transfers().all(&has_ended)
                && !attempt.spending.iter().any(|spending| spending.counts_at(evicted_at))
        };
        let (ended, mut kept): (Vec<_>, Vec<_>) =
            stored.records().into_iter().partition(|record| {
                matches!(record, JournalRecord::MaybeSigned(attempt) if is_over(attempt))
                    || matches!(record, JournalRecord::Abstained(transfer) if has_ended(*transfer))
            });
        kept.push(JournalRecord::Compacted(stored.archive(&ended)?));
        journal.replace(&kept)?;
        self.compact_at.store(next_compaction(journal.durable()), Ordering::Relaxed);
        Ok(())
    }

    /// Durably records a log rollback, and restores the archived records with it. The caller must have
    /// verified the certificate, and must then truncate the log copy, drop this, and reopen both
    /// files.
    ///
    /// # Errors
    ///
    /// Fails without a change if the archive is missing or corrupt.
    pub fn roll_back(&self, accepted: &AcceptedRollback) -> Result<(), JournalError> {
        let mut records = vec![JournalRecord::Compacted(JournalArchiveSize::default())];
        self.read_archive(|record| records.push(record))
            .map_err(self.archive_error("restore the archive of"))?;
        // Last, because it applies to the attempts before it.
        records.push(JournalRecord::RolledBack(accepted.clone()));
        self.journal().append_durable(&records)
    }

    /// Fails if the archive is missing or too short. Otherwise only a rollback would notice, which
    /// happens in an emergency.
    pub(super) fn with_archive(self) -> Result<Self, JournalError> {
        let path = self.path.with_extension("archive");
        let length = path.metadata().map_or(0, |metadata| metadata.len());
        if length < self.archived.bytes {
            let offset = usize::try_from(length).unwrap_or(usize::MAX);
            return Err(JournalError::Corrupt {
                path,
                offset,
                what: "the rest of the file is missing",
            });
        }
        // A compacted journal is one write, so cutting it off anywhere looks like a torn first write.
        if length > 0 && self.journal().durable() == 0 {
            let what = "it is empty, although it has an archive";
            return Err(JournalError::Corrupt { path: self.path, offset: 0, what });
        }
        Ok(self)
    }

    /// Reads the whole archive, which otherwise only a rollback does.
    ///
    /// # Errors
    ///
    /// Fails if it is missing or corrupt.
    pub fn verify_archive(&self) -> Result<(), JournalError> {
        self.read_archive(drop).map_err(self.archive_error("verify the archive of"))
    }

    /// Appends records to the archive, and returns its new size.
    fn archive(&self, records: &[JournalRecord]) -> Result<JournalArchiveSize, JournalError> {
        if records.is_empty() {
            return Ok(self.archived);
        }
        let path = self.path.with_extension("archive");
        let bytes = archive_file::append(&path, self.archived.bytes, |out| {
            records.iter().try_for_each(|record| {
                serde_json::to_writer(&mut *out, record)?;
                out.write_all(b"\n")
            })
        });
        Ok(JournalArchiveSize {
            records: self.archived.records.saturating_add(records.len() as u64),
            bytes: bytes.map_err(self.archive_error("append to the archive of"))?,
        })
    }

    fn read_archive(&self, mut each: impl FnMut(JournalRecord)) -> io::Result<()> {
        if self.archived.records == 0 {
            return Ok(());
        }
        let mut archive = archive_file::read_from(&self.path.with_extension("archive"), 0)?;
        let mut line = String::new();
        for _ in 0..self.archived.records {
            line.clear();
            archive.read_line(&mut line)?;
            each(serde_json::from_str(&line)?);
        }
        if archive.consumed() != self.archived.bytes {
            return Err(io::Error::other("it doesn't have the recorded length"));
        }
        Ok(())
    }

    fn archive_error(&self, step: &'static str) -> impl FnOnce(io::Error) -> JournalError {
        move |source| JournalError::Io { step, path: self.path.clone(), source }
    }

    /// Returns the minimal records from which [`Self::open`] rebuilds the same state.
    fn records(&self) -> Vec<JournalRecord> {
        let index = self.lock();
        // A batch's record lists its members, so they need no records of their own.
        let maybe_signed = index.by_transfer.iter().flat_map(|(transfer, kept)| {
            let own = kept.iter().filter(move |kept| kept.maybe_signed.transfer == *transfer);
            own.map(|kept| MaybeSigned::clone(&kept.maybe_signed))
        });
        // The rollback must come first, because replaying it discards the state of earlier records.
        let rolled_back = self.rolled_back.iter().cloned().map(JournalRecord::RolledBack);
        rolled_back
            .chain(index.banned.iter().copied().map(JournalRecord::Banned))
            .chain(index.halts.values().cloned().map(JournalRecord::Halted))
            .chain(index.abstained.iter().copied().map(JournalRecord::Abstained))
            .chain(
                index.offline_sessions.iter().cloned().map(JournalRecord::OfflineSessionCompleted),
            )
            .chain(maybe_signed.map(JournalRecord::MaybeSigned))
            .chain(self.known_arrivals.arrivals.iter().copied().map(JournalRecord::Arrived))
            .chain([JournalRecord::MarkedEarlier(self.known_arrivals.marks.clone())])
            .chain(self.cosigned().clone().map(JournalRecord::Cosigned))
            .chain(self.signed_head().map(JournalRecord::SignedHead))
            .chain([JournalRecord::Verified(index.acknowledged)])
            .collect()
    }
}
