//! The signer's durable record of what it may have signed or cosigned, kept in its
//! [`crate::journal`].
//!
//! It guards this signer against paying a transfer twice, and survives a log rollback. An *attempt*
//! (one candidate transaction of a transfer) is recorded durably before any key is used, and is
//! tracked while its transfer is unfinished. A second attempt of the transfer is accepted only if
//! at most one of the two can take effect on chain, or if the first has expired and the log wasn't
//! rolled back since. Only a quorum's cancellation is exempt. An *abstention* is a promise never to sign a transfer's payment.
//!
//! The journal also records the *acknowledged* head, which the log copy must reach. With it go
//! periodic *marks*, each stating that all entries up to a position had arrived by a given time
//! ([`crate::arrivals`]).

mod bans;
mod compaction;
mod halts;
mod offline_sessions;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard,
        atomic::{AtomicBool, AtomicU64},
    },
};

use serde::{Deserialize, Serialize};
use strongroom_chains::ConflictSet;
use strongroom_domain::{
    AddressPath, Bytes, Digest, ErrorCode, FreezeId, Head, Refusal, Timestamp, TransferId,
    WalletId, protocol::SignedHead, reasons, wallet::ConflictKey,
};

use crate::{
    arrivals::{Arrival, ArrivalMark, KnownArrivals},
    journal::{Journal, JournalError, OpenedJournal},
    rollback::AcceptedRollback,
    spending_limits::{Spending, SpendingUsage},
};

pub use bans::BannedParticipant;
pub use compaction::JournalArchiveSize;
pub use halts::StoredHalt;
pub use offline_sessions::FinishedOfflineSession;

/// One record of the journal. The variant names are part of the on-disk format.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum JournalRecord {
    /// The log was verified up to this entry, and the log copy is durable up to it.
    Verified(Head),
    /// This attempt may have been signed.
    MaybeSigned(MaybeSigned),
    /// The signer promised not to sign a payment of this transfer. It may still sign a
    /// cancellation.
    Abstained(TransferId),
    /// This checkpoint may have been cosigned.
    Cosigned(CosignedTree),
    /// A quorum rolled the log back to an earlier entry. Later verified and cosigned entries are
    /// abandoned, but recorded attempts and abstentions remain.
    RolledBack(AcceptedRollback),
    /// The arrival time of an entry that starts a waiting period.
    Arrived(Arrival),
    /// A participant cheated, so this signer no longer uses these shares with it.
    Banned(BannedParticipant),
    /// A security officer sent an emergency halt.
    Halted(StoredHalt),
    /// An upper bound on when entries arrived. Written before the head that it refers to.
    Marked(ArrivalMark),
    /// The marks that a compaction kept, which span up to three months. They are one record, so that
    /// their number doesn't postpone the next compaction.
    MarkedEarlier(Vec<ArrivalMark>),
    /// This air-gapped signer completed an offline session, whose responses may have left the host.
    OfflineSessionCompleted(FinishedOfflineSession),
    /// The server's signature of an entry that is durable in the log copy.
    SignedHead(SignedHead),
    /// The records before this one are the result of a compaction, and the archive has this size.
    Compacted(JournalArchiveSize),
}

/// A Merkle tree that this signer cosigned.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CosignedTree {
    /// The log's name, as it appears in checkpoints.
    pub origin: String,
    /// The number of entries in the tree.
    pub size: u64,
    /// The Merkle root of those entries.
    pub root: Digest,
}

/// What an attempt does, which decides the earlier records that can rule it out.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AttemptEffect {
    /// A payment or its CPFP child. An abstention rules it out, and so does an attempt that it doesn't
    /// exclude.
    Payment,
    /// A cancellation, which is allowed after an abstention.
    Cancellation,
    /// A cancellation that a quorum has approved. It need only exclude the attempts in the log:
    /// otherwise one that a rollback has lost would lock the transfer's new reservation for good.
    ApprovedCancellation,
}

/// An attempt that may have been signed.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MaybeSigned {
    /// The transfer that the attempt belongs to, which may be a batch.
    pub transfer: TransferId,
    /// For a batch, its member transfers. The attempt counts as an attempt of each, so that none is
    /// paid again if the log loses the batch.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub members: Vec<TransferId>,
    /// The attempt's number within its transfer.
    pub attempt: u32,
    /// The exact bytes that may have been signed.
    pub unsigned: Bytes,
    /// The UTXOs, nonce or new account that the attempt uses. Another attempt must share one of
    /// them, or wait until this one has expired.
    pub uses: BTreeSet<ConflictKey>,
    /// The wallet and address whose nonce is in `uses`. `None` on networks without account nonces.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nonce_owner: Option<(WalletId, AddressPath)>,
    /// When the attempt can no longer take effect. `None` if it never expires, or if the log was
    /// rolled back after it was recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires: Option<Timestamp>,
    /// What covers the attempt in the [spending limits](crate::spending_limits), even if an earlier
    /// attempt was counted for it. Empty if the signer has no limits.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub spending: Vec<Spending>,
}

impl MaybeSigned {
    /// Returns the transfer itself and any batch members.
    fn transfers(&self) -> impl Iterator<Item = TransferId> {
        std::iter::once(self.transfer).chain(self.members.iter().copied())
    }

    fn conflict_set(&self) -> ConflictSet {
        ConflictSet { uses: self.uses.clone(), expires: self.expires }
    }
}

/// The journal, with an in-memory index of the records that requests are checked against.
pub struct SigningHistory {
    path: PathBuf,
    /// Locked exclusively only for compaction.
    journal: RwLock<Journal>,
    /// The number of records at which the journal needs compaction.
    compact_at: AtomicU64,
    compaction_failed: AtomicBool,
    /// The archive's size when the journal was opened.
    archived: JournalArchiveSize,
    index: Mutex<HistoryIndex>,
    cosigned: Mutex<Option<CosignedTree>>,
    spending_usage: Mutex<SpendingUsage>,
    rolled_back: Option<AcceptedRollback>,
    known_arrivals: KnownArrivals,
    reading: Mutex<HeadMetadata>,
}

/// The minimum interval between marks, in seconds.
///
/// After a crash, entries past the last mark count as arriving at the restart, which lengthens
/// their waiting periods. More frequent marks would fill the disk.
const MARK_INTERVAL_S: u64 = 10;

/// The minimum interval between marks, in seconds, while no new entry starts a waiting period or
/// counts toward a limit. Marks then serve only to detect a clock that was set back.
const QUIET_MARK_INTERVAL_S: u64 = 3_600;

/// The state that decides which mark and server signature are journaled with the next head.
#[derive(Default)]
struct HeadMetadata {
    /// When entries were last received.
    at: Option<Timestamp>,
    /// The position of the last entry whose arrival time matters.
    newest: u64,
    /// The last mark that was written.
    marked: Option<ArrivalMark>,
    /// The server's latest signature of a verified entry.
    signed_head: Option<SignedHead>,
    /// The entry whose signature was last written to the journal.
    written_signed_head: Option<Head>,
}

/// The in-memory index of the journal. Changes can be visible here before they are durable.
#[derive(Default)]
struct HistoryIndex {
    /// The attempts that may have been signed, under their transfer and each batch member.
    by_transfer: BTreeMap<TransferId, Vec<RecordedAttempt>>,
    /// Transfers for which only a cancellation may be signed.
    abstained: BTreeSet<TransferId>,
    banned: BTreeSet<BannedParticipant>,
    halts: BTreeMap<FreezeId, StoredHalt>,
    /// Oldest first.
    offline_sessions: Vec<FinishedOfflineSession>,
    /// The last verified entry. The log copy on disk must reach it.
    acknowledged: Head,
}

/// An attempt in the in-memory index.
struct RecordedAttempt {
    /// Shared between a batch and its members.
    maybe_signed: Arc<MaybeSigned>,
    /// Whether the attempt is on disk. Only kept up to date under [`MaybeSigned::transfer`], not
    /// under the members.
    durable: bool,
}

/// An attempt that is visible to other requests but may not be on disk yet. Pass it to
/// [`SigningHistory::make_durable`] before using a key.
#[must_use = "make it durable before anything is signed"]
pub struct PendingSigning {
    maybe_signed: MaybeSigned,
    head: Head,
    durable: bool,
}

/// Why [`SigningHistory::abstain`] failed.
#[derive(Debug, thiserror::Error)]
pub enum AbstainError {
    /// An attempt of the transfer may already have been signed.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The journal couldn't be written.
    #[error(transparent)]
    Journal(#[from] JournalError),
}

impl HistoryIndex {
    fn find(&self, maybe_signed: &MaybeSigned) -> Option<&RecordedAttempt> {
        self.by_transfer
            .get(&maybe_signed.transfer)?
            .iter()
            .find(|kept| *kept.maybe_signed == *maybe_signed)
    }

    /// Indexes an attempt under its transfer and each member, unless it is already present.
    fn keep(&mut self, maybe_signed: MaybeSigned, durable: bool) {
        if self.find(&maybe_signed).is_some() {
            return;
        }
        let maybe_signed = Arc::new(maybe_signed);
        for transfer in maybe_signed.transfers() {
            let kept = RecordedAttempt { maybe_signed: Arc::clone(&maybe_signed), durable };
            self.by_transfer.entry(transfer).or_default().push(kept);
        }
    }

    /// Makes every recorded attempt block unrelated ones even after it has expired. Only the log
    /// shows whether it confirmed in time, and a rollback may have abandoned those entries.
    fn clear_expiries(&mut self) {
        let attempts = self.by_transfer.values_mut().flatten();
        for kept in attempts.filter(|kept| kept.maybe_signed.expires.is_some()) {
            Arc::make_mut(&mut kept.maybe_signed).expires = None;
        }
    }

    /// Advances the acknowledged head. It never moves back, although concurrent requests may report
    /// heads out of order.
    fn acknowledge(&mut self, head: Head) {
        if head.position > self.acknowledged.position {
            self.acknowledged = head;
        }
    }
}

impl SigningHistory {
    /// Opens and locks the journal at `path`, and replays its records.
    pub fn open(path: &Path) -> Result<Self, JournalError> {
        Self::replay(path, Journal::open(path)?).with_archive()
    }

    /// Like [`Self::open`], but works while the signer runs. Nothing can be recorded in the result,
    /// so it can never permit a signature.
    pub fn open_read_only(path: &Path) -> Result<Self, JournalError> {
        Self::replay(path, Journal::open_read_only(path)?).with_archive()
    }

    fn replay(path: &Path, opened: OpenedJournal<JournalRecord>) -> Self {
        if let Some(cut) = opened.cut {
            tracing::warn!(
                bytes = cut.bytes,
                "removed an incomplete write at the end of the journal"
            );
        }
        let mut index = HistoryIndex::default();
        let mut cosigned = None;
        let mut rolled_back = None;
        let mut signed_head = None;
        let mut known_arrivals = KnownArrivals::default();
        let mut spending_usage = SpendingUsage::default();
        let (mut compacted, mut archived) = (0, JournalArchiveSize::default());
        for (record, number) in opened.records.into_iter().zip(1..) {
            known_arrivals.latest = known_arrivals.latest.max(time_of(&record));
            match record {
                JournalRecord::Verified(head) => index.acknowledge(head),
                JournalRecord::Cosigned(tree) => cosigned = Some(tree),
                JournalRecord::SignedHead(signed) => signed_head = Some(signed),
                JournalRecord::Arrived(arrival) => known_arrivals.arrivals.push(arrival),
                JournalRecord::Marked(mark) => known_arrivals.marks.push(mark),
                JournalRecord::MarkedEarlier(marks) => known_arrivals.marks.extend(marks),
                JournalRecord::RolledBack(accepted) => {
                    let kept = accepted.kept;
                    // Different entries will follow `kept`, so discard what is known about the
                    // later ones. Arrivals carry no position, so all are dropped, which can only
                    // lengthen waiting periods.
                    known_arrivals.marks.retain(|mark| mark.position <= kept.position.get());
                    known_arrivals.arrivals.clear();
                    index.acknowledged = kept;
                    index.clear_expiries();
                    cosigned = None;
                    signed_head = None;
                    rolled_back = Some(accepted);
                }
                JournalRecord::Compacted(size) => (compacted, archived) = (number, size),
                JournalRecord::Banned(banned) => drop(index.banned.insert(banned)),
                JournalRecord::Halted(stored) => drop(index.halts.insert(stored.id, stored)),
                JournalRecord::Abstained(transfer) => drop(index.abstained.insert(transfer)),
                JournalRecord::OfflineSessionCompleted(offline_session) => {
                    index.offline_sessions.push(offline_session);
                }
                JournalRecord::MaybeSigned(maybe_signed) => {
                    spending_usage.add(&maybe_signed.spending);
                    index.keep(maybe_signed, true);
                }
            }
        }
        let written_signed_head = signed_head.as_ref().map(|signed| signed.head);
        let reading = HeadMetadata { signed_head, written_signed_head, ..HeadMetadata::default() };
        Self {
            path: path.to_owned(),
            journal: RwLock::new(opened.journal),
            compact_at: AtomicU64::new(compaction::next_compaction(compacted)),
            compaction_failed: AtomicBool::new(false),
            archived,
            index: Mutex::new(index),
            cosigned: Mutex::new(cosigned),
            spending_usage: Mutex::new(spending_usage),
            rolled_back,
            known_arrivals,
            reading: Mutex::new(reading),
        }
    }

    /// Takes the arrival times that were read from the journal. Later calls return nothing.
    pub(crate) fn take_known_arrivals(&mut self) -> KnownArrivals {
        std::mem::take(&mut self.known_arrivals)
    }

    /// Notes that entries were received at `at`, for the mark that is journaled with the next head.
    /// `newest` is the position of the last entry whose arrival time matters.
    pub fn record_receipt_time(&self, at: Timestamp, newest: u64) {
        let mut reading = self.reading();
        reading.at = Some(at);
        reading.newest = newest;
    }

    /// Keeps the server's signature of the last verified entry, to be journaled with the next head.
    pub(crate) fn keep_signed_head(&self, signed_head: SignedHead) {
        self.reading().signed_head = Some(signed_head);
    }

    /// Returns the server's latest signature of a verified entry.
    pub fn signed_head(&self) -> Option<SignedHead> {
        self.reading().signed_head.clone()
    }

    /// Durably records that witnesses had cosigned the marked entries by the mark's time. Losing it
    /// in a crash only lengthens waiting periods.
    pub(crate) fn record_mark(&self, mark: ArrivalMark) -> Result<(), JournalError> {
        self.journal().append_durable(&[JournalRecord::Marked(mark)])
    }

    /// Returns the records that acknowledge `head`: a mark if one is due, the server's signature if
    /// it is new, and the head itself. `is_last` is set at shutdown, and skips the wait for the
    /// next mark.
    fn head_records(&self, head: Head, is_last: bool) -> Vec<JournalRecord> {
        let mut reading = self.reading();
        let mark = reading
            .at
            .map(|read_at| ArrivalMark { position: head.position.get(), arrived_by: read_at });
        let is_due = |mark: &ArrivalMark| {
            reading.marked.is_none_or(|last| {
                // A clock that was set back also needs a new mark.
                let set_back = mark.arrived_by < last.arrived_by;
                let every_s = if last.position < reading.newest {
                    MARK_INTERVAL_S
                } else {
                    QUIET_MARK_INTERVAL_S
                };
                last.position < mark.position
                    && (is_last
                        || set_back
                        || last.arrived_by.plus_seconds(every_s) <= mark.arrived_by)
            })
        };
        let mark = mark.filter(is_due);
        reading.marked = mark.or(reading.marked);
        let mut records = mark.map(JournalRecord::Marked).into_iter().collect::<Vec<_>>();
        // Skip a signature of an entry after `head`, which may not be on disk yet. After a crash,
        // this signer would then demand an entry that it can't supply.
        if let Some(signed) = reading.signed_head.clone()
            && signed.head.position <= head.position
            && reading.written_signed_head != Some(signed.head)
        {
            reading.written_signed_head = Some(signed.head);
            records.push(JournalRecord::SignedHead(signed));
        }
        records.push(JournalRecord::Verified(head));
        records
    }

    /// Durably records arrival times. Losing them in a crash can lengthen waiting periods, but
    /// never shorten them.
    pub(crate) fn record_arrivals(&self, arrivals: Vec<Arrival>) -> Result<(), JournalError> {
        if arrivals.is_empty() {
            return Ok(());
        }
        let records: Vec<_> = arrivals.into_iter().map(JournalRecord::Arrived).collect();
        self.journal().append_durable(&records)
    }

    /// Fails if an earlier write to the journal has failed.
    pub fn check_writable(&self) -> Result<(), JournalError> {
        self.journal().check_writable()
    }

    /// Returns the last head in the journal, which the log copy must reach.
    pub fn acknowledged(&self) -> Head {
        self.lock().acknowledged
    }

    /// Records an attempt in memory, so that no concurrent request can record a conflicting one.
    ///
    /// The caller must hold the follower's lock, and call [`Self::make_durable`] after releasing
    /// it. `head` and `now` are the log head and the time at which the attempt was checked.
    ///
    /// # Errors
    ///
    /// Refuses a payment after an abstention, and any attempt that could take effect in addition to
    /// an earlier one, except for an [`AttemptEffect::ApprovedCancellation`].
    pub fn reserve_attempt(
        &self,
        maybe_signed: MaybeSigned,
        effect: AttemptEffect,
        head: Head,
        now: Timestamp,
    ) -> Result<PendingSigning, Refusal> {
        let mut index = self.lock();
        if effect == AttemptEffect::Payment
            && maybe_signed.transfers().any(|id| index.abstained.contains(&id))
        {
            let reason = reasons::signer_has_abstained();
            return Err(Refusal::new(ErrorCode::SignerAttemptConflict, reason));
        }
        let is_acknowledged = index.acknowledged.position >= head.position;
        let ids =
            maybe_signed.transfers().filter(|_| effect != AttemptEffect::ApprovedCancellation);
        let earlier = ids.filter_map(|id| index.by_transfer.get(&id));
        // A batch's members share its earlier attempts, so compare each attempt only once.
        let mut compared = BTreeSet::new();
        for RecordedAttempt { maybe_signed: other, .. } in earlier.flatten() {
            let is_same_sender = other.nonce_owner == maybe_signed.nonce_owner;
            let is_repeated = is_same_sender && other.unsigned == maybe_signed.unsigned;
            if compared.insert(Arc::as_ptr(other)) && !is_repeated {
                let mut earlier = other.conflict_set();
                // After a rollback, the same transfer can be requested from another wallet. Equal
                // nonces of different addresses or networks don't exclude each other.
                if !is_same_sender {
                    earlier.uses.clear();
                }
                maybe_signed.conflict_set().check_excludes(other.attempt, &earlier, now)?;
            }
        }
        // Don't write an attempt twice, so that repeated requests can't fill the disk.
        let durable = is_acknowledged && index.find(&maybe_signed).is_some_and(|kept| kept.durable);
        index.keep(maybe_signed.clone(), false);
        Ok(PendingSigning { maybe_signed, head, durable })
    }

    /// Writes an attempt to the journal, along with the head at which it was checked.
    ///
    /// If the signer crashes before this returns, nothing has been signed, and the request can be
    /// retried.
    pub fn make_durable(&self, pending: PendingSigning) -> Result<(), JournalError> {
        let PendingSigning { maybe_signed, head, durable } = pending;
        if durable {
            return Ok(());
        }
        let mut records = self.head_records(head, false);
        records.push(JournalRecord::MaybeSigned(maybe_signed.clone()));
        self.journal().append_durable(&records)?;
        let mut index = self.lock();
        index.acknowledge(head);
        let transfer_history = index.by_transfer.get_mut(&maybe_signed.transfer);
        // The attempt is gone if the transfer has ended in the meantime.
        if let Some(kept) =
            transfer_history.into_iter().flatten().find(|kept| *kept.maybe_signed == maybe_signed)
        {
            kept.durable = true;
        }
        Ok(())
    }

    /// Locks and returns what counts toward the spending limits. It includes ended transfers, and
    /// those that a rollback has abandoned.
    pub fn spending_usage(&self) -> MutexGuard<'_, SpendingUsage> {
        self.spending_usage.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Locks and returns the last cosigned tree. No other request can cosign while the guard is
    /// held.
    pub fn cosigned(&self) -> MutexGuard<'_, Option<CosignedTree>> {
        // The value only changes after the journal was written, so a poisoned lock is still usable.
        self.cosigned.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Durably records that a checkpoint is being cosigned. Call it before releasing the
    /// cosignature.
    ///
    /// `last` is the guard from [`Self::cosigned`], and `head` is the last verified entry.
    pub fn cosign(
        &self,
        last: &mut MutexGuard<'_, Option<CosignedTree>>,
        cosigned: CosignedTree,
        head: Head,
    ) -> Result<(), JournalError> {
        // A repeated request must not fill the disk.
        if last.as_ref() == Some(&cosigned) {
            return Ok(());
        }
        let mut records = self.head_records(head, false);
        records.push(JournalRecord::Cosigned(cosigned.clone()));
        self.journal().append_durable(&records)?;
        self.lock().acknowledge(head);
        **last = Some(cosigned);
        Ok(())
    }

    /// Returns the last rollback that this signer's operator accepted.
    pub const fn rolled_back(&self) -> Option<&AcceptedRollback> {
        self.rolled_back.as_ref()
    }

    /// Durably records that the log was verified up to `head`. Called at shutdown, and before
    /// compaction.
    pub fn acknowledge(&self, head: Head) -> Result<(), JournalError> {
        self.journal().append_durable(&self.head_records(head, true))?;
        self.lock().acknowledge(head);
        Ok(())
    }

    /// Durably records a promise never to sign a payment of the transfer.
    ///
    /// # Errors
    ///
    /// [`AbstainError::Refused`] if an attempt is in the signing history, because a signature may
    /// then exist.
    pub fn abstain(&self, transfer: TransferId) -> Result<(), AbstainError> {
        {
            let mut index = self.lock();
            if index.by_transfer.get(&transfer).is_some_and(|kept| !kept.is_empty()) {
                let reason = reasons::signer_history_has_attempt();
                return Err(Refusal::new(ErrorCode::SignerAttemptConflict, reason).into());
            }
            // Inserted before it is durable, so that concurrent requests see it.
            index.abstained.insert(transfer);
        }
        self.journal().append_durable(&[JournalRecord::Abstained(transfer)])?;
        Ok(())
    }

    /// Returns whether exactly these bytes are durably recorded as an attempt of the transfer.
    pub(crate) fn may_have_signed(&self, transfer: TransferId, unsigned: &Bytes) -> bool {
        let index = self.lock();
        let kept = index.by_transfer.get(&transfer);
        kept.into_iter()
            .flatten()
            .any(|kept| kept.durable && kept.maybe_signed.unsigned == *unsigned)
    }

    /// Evicts ended transfers from memory. Their records stay on disk.
    pub fn evict(&self, transfers: impl IntoIterator<Item = TransferId>) {
        let mut index = self.lock();
        for transfer in transfers {
            index.by_transfer.remove(&transfer);
            index.abstained.remove(&transfer);
        }
    }

    /// Evicts from memory every transfer for which `alive` returns `false`.
    pub fn retain(&self, alive: impl Fn(TransferId) -> bool) {
        let mut index = self.lock();
        index.by_transfer.retain(|transfer, _| alive(*transfer));
        index.abstained.retain(|transfer| alive(*transfer));
    }

    fn journal(&self) -> RwLockReadGuard<'_, Journal> {
        // A compaction that panics has replaced either the whole file or nothing.
        self.journal.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn reading(&self) -> MutexGuard<'_, HeadMetadata> {
        self.reading.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock(&self) -> MutexGuard<'_, HistoryIndex> {
        // Code under the lock can't leave the state inconsistent, so a poisoned lock is still
        // usable.
        self.index.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns a lower bound on when the record was written.
fn time_of(record: &JournalRecord) -> Timestamp {
    match record {
        JournalRecord::Arrived(arrival) => arrival.starts_at,
        JournalRecord::Marked(mark) => mark.arrived_by,
        JournalRecord::MarkedEarlier(marks) => {
            marks.iter().map(|mark| mark.arrived_by).fold(Timestamp::EPOCH, Ord::max)
        }
        JournalRecord::OfflineSessionCompleted(offline_session) => offline_session.at,
        JournalRecord::Verified(_)
        | JournalRecord::MaybeSigned(_)
        | JournalRecord::Abstained(_)
        | JournalRecord::Cosigned(_)
        | JournalRecord::RolledBack(_)
        | JournalRecord::SignedHead(_)
        | JournalRecord::Compacted(_)
        | JournalRecord::Halted(_)
        | JournalRecord::Banned(_) => Timestamp::EPOCH,
    }
}

#[cfg(test)]
mod tests;
