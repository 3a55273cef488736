//! Remembers which attempts this signer may have signed, and which checkpoints it cosigned. An
//! attempt is recorded on disk before a key is used, and stays recorded while its transfer is
//! unfinished. Two attempts of a transfer are only accepted if at most one of them can take effect.
//!
//! The same journal has *marks*, which say by when entries had arrived at this signer
//! (`crate::arrivals`). They are written now and then, together with the last verified entry.

mod bans;
mod offline_sessions;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use serde::{Deserialize, Serialize};
use strongroom_chains::ConflictSet;
use strongroom_domain::{
    Bytes, Digest, ErrorCode, Head, Refusal, Timestamp, TransferId, governance::LogRolledBack,
    protocol::SignedHead, wallet::ConflictKey,
};

use crate::{
    arrivals::{Arrival, ArrivalMark, KnownArrivals},
    journal::{Journal, JournalError},
};

pub use bans::BannedParticipant;
pub use offline_sessions::FinishedOfflineSession;

/// A line of the journal. The names are stored.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum JournalRecord {
    /// The log was verified up to this entry, and the copy is on disk.
    Verified(Head),
    /// This attempt may have been signed.
    MaybeSigned(MaybeSigned),
    /// The signer promised not to sign a payment of this transfer. It still signs a cancellation.
    Abstained(TransferId),
    /// This checkpoint may have been cosigned.
    Cosigned(CosignedTree),
    /// A quorum decided that the log continues from an earlier entry. Verified and cosigned entries
    /// after it are given up. Recorded attempts and abstentions stay.
    RolledBack(LogRolledBack),
    /// When an entry that starts a waiting time arrived.
    Arrived(Arrival),
    /// A participant cheated. This signer doesn't use these shares with it any more.
    Banned(BannedParticipant),
    /// When entries had arrived at the latest. Written before the head that it is about.
    Marked(ArrivalMark),
    /// Custodians visited this offline signer, and may have taken its responses.
    OfflineSessionCompleted(FinishedOfflineSession),
    /// The server's signature for an entry that is on disk.
    SignedHead(SignedHead),
}

/// A Merkle tree that this signer cosigned.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CosignedTree {
    /// The log's name.
    pub origin: String,
    pub size: u64,
    pub root: Digest,
}

/// An attempt that may have been signed.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MaybeSigned {
    pub transfer: TransferId,
    /// The members of a batch. The attempt counts as one of each, so that none is paid again after the log
    /// has lost the batch.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub members: Vec<TransferId>,
    pub attempt: u32,
    /// The exact bytes that may have been signed.
    pub unsigned: Bytes,
    /// The UTXOs, nonce or new account that the attempt uses. Another attempt must share one of them, or
    /// wait until this one has expired.
    pub uses: BTreeSet<ConflictKey>,
    /// `None` if the attempt never expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires: Option<Timestamp>,
}

impl MaybeSigned {
    fn transfers(&self) -> impl Iterator<Item = TransferId> {
        std::iter::once(self.transfer).chain(self.members.iter().copied())
    }

    fn conflict_set(&self) -> ConflictSet {
        ConflictSet { uses: self.uses.clone(), expires: self.expires }
    }
}

/// The signing history of unfinished transfers, and the journal with all records.
pub struct SigningHistory {
    journal: Journal,
    remembered: Mutex<Remembered>,
    cosigned: Mutex<Option<CosignedTree>>,
    rolled_back: Option<LogRolledBack>,
    known_arrivals: KnownArrivals,
    reading: Mutex<Reading>,
}

/// The shortest time between two marks, in seconds. After a crash, entries after the last mark
/// count as read at the restart, so their waiting times get longer. More marks would fill the disk.
const MARK_INTERVAL_S: u64 = 10;

/// The shortest time between two marks, in seconds, while no entry arrives that starts a waiting time or counts
/// towards a limit. Then marks only show whether the clock was set back.
const QUIET_MARK_INTERVAL_S: u64 = 3_600;

/// The last time at which entries were read. The next head in the journal gets a mark with it, if
/// one is due.
#[derive(Default)]
struct Reading {
    /// When entries were last read.
    at: Option<Timestamp>,
    /// The last entry that needs a mark.
    newest: u64,
    /// The last mark that was written.
    marked: Option<ArrivalMark>,
    /// The server's newest signature for a verified entry.
    signed_head: Option<SignedHead>,
    /// The entry of the last signature that was written.
    written_signed_head: Option<Head>,
}

/// The journal's records as far as requests need them. Requests see a change here before it is on disk.
#[derive(Default)]
struct Remembered {
    by_transfer: BTreeMap<TransferId, Vec<Kept>>,
    /// Transfers for which only a cancellation may be signed.
    abstained: BTreeSet<TransferId>,
    banned: BTreeSet<BannedParticipant>,
    /// The oldest offline session comes first.
    offline_sessions: Vec<FinishedOfflineSession>,
    /// The last verified entry. The log copy on disk must reach it.
    acknowledged: Head,
}

struct Kept {
    /// A batch and its members share it.
    maybe_signed: Arc<MaybeSigned>,
    /// Whether the attempt is on disk. Only that of [`MaybeSigned::transfer`] is kept up to date.
    durable: bool,
}

/// An attempt that other requests see already, but that isn't on disk yet. Call
/// [`SigningHistory::make_durable`] before a key is used.
#[must_use = "make it durable before anything is signed"]
pub struct PendingSigning {
    maybe_signed: MaybeSigned,
    head: Head,
    durable: bool,
}

#[derive(Debug, thiserror::Error)]
pub enum AbstainError {
    /// An attempt of the transfer is in the signing history.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The journal can't be written.
    #[error(transparent)]
    Journal(#[from] JournalError),
}

impl Remembered {
    fn find(&self, maybe_signed: &MaybeSigned) -> Option<&Kept> {
        self.by_transfer
            .get(&maybe_signed.transfer)?
            .iter()
            .find(|kept| *kept.maybe_signed == *maybe_signed)
    }

    /// Adds an attempt to its transfer and to each member, unless it is there already.
    fn keep(&mut self, maybe_signed: MaybeSigned, durable: bool) {
        if self.find(&maybe_signed).is_some() {
            return;
        }
        let maybe_signed = Arc::new(maybe_signed);
        for transfer in maybe_signed.transfers() {
            let kept = Kept { maybe_signed: Arc::clone(&maybe_signed), durable };
            self.by_transfer.entry(transfer).or_default().push(kept);
        }
    }

    /// Requests run in parallel, so older heads may come later. The acknowledged head never goes
    /// back.
    fn acknowledge(&mut self, head: Head) {
        if head.position > self.acknowledged.position {
            self.acknowledged = head;
        }
    }
}

impl SigningHistory {
    /// Reads the journal.
    pub fn open(path: &Path) -> Result<Self, JournalError> {
        let opened = Journal::open::<JournalRecord>(path)?;
        if let Some(cut) = opened.cut {
            tracing::warn!(
                bytes = cut.bytes,
                "removed an incomplete write at the end of the journal"
            );
        }
        let mut remembered = Remembered::default();
        let mut cosigned = None;
        let mut rolled_back = None;
        let mut signed_head = None;
        let mut known_arrivals = KnownArrivals::default();
        for record in opened.records {
            known_arrivals.latest = known_arrivals.latest.max(time_of(&record));
            match record {
                JournalRecord::Verified(head) => remembered.acknowledge(head),
                JournalRecord::Cosigned(tree) => cosigned = Some(tree),
                JournalRecord::SignedHead(signed) => signed_head = Some(signed),
                JournalRecord::Arrived(arrival) => known_arrivals.arrivals.push(arrival),
                JournalRecord::Marked(mark) => known_arrivals.marks.push(mark),
                JournalRecord::RolledBack(certificate) => {
                    let from = certificate.rollback.from;
                    // Other entries will follow this one, so what is known about the later ones is void.
                    // Arrivals don't say where their entries are. Without them, waiting times only get longer.
                    known_arrivals.marks.retain(|mark| mark.position <= from.position.get());
                    known_arrivals.arrivals.clear();
                    remembered.acknowledged = from;
                    cosigned = None;
                    signed_head = None;
                    rolled_back = Some(certificate);
                }
                JournalRecord::Banned(banned) => drop(remembered.banned.insert(banned)),
                JournalRecord::Abstained(transfer) => drop(remembered.abstained.insert(transfer)),
                JournalRecord::OfflineSessionCompleted(offline_session) => {
                    remembered.offline_sessions.push(offline_session)
                }
                JournalRecord::MaybeSigned(maybe_signed) => remembered.keep(maybe_signed, true),
            }
        }
        let remembered = Mutex::new(remembered);
        let cosigned = Mutex::new(cosigned);
        let written_signed_head = signed_head.as_ref().map(|signed| signed.head);
        let reading =
            Mutex::new(Reading { signed_head, written_signed_head, ..Reading::default() });
        Ok(Self {
            journal: opened.journal,
            remembered,
            cosigned,
            rolled_back,
            known_arrivals,
            reading,
        })
    }

    /// Replaces the journal's records with those that still matter, if at least `min_unneeded` don't. Attempts
    /// and promises always matter, because a rollback of the log can reopen every transfer.
    pub fn compact(mut self, now: Timestamp, min_unneeded: u64) -> Result<Self, JournalError> {
        self.known_arrivals.forget(now);
        let records = self.records();
        let needed = u64::try_from(records.len()).unwrap_or(u64::MAX);
        if self.journal.durable().saturating_sub(needed) >= min_unneeded {
            self.journal.replace(&records)?;
        }
        Ok(self)
    }

    /// The fewest records from which [`Self::open`] reads the same.
    fn records(&self) -> Vec<JournalRecord> {
        let remembered = self.lock();
        // A batch's record names its members, so they need none of their own.
        let maybe_signed = remembered.by_transfer.iter().flat_map(|(transfer, kept)| {
            let own = kept.iter().filter(move |kept| kept.maybe_signed.transfer == *transfer);
            own.map(|kept| MaybeSigned::clone(&kept.maybe_signed))
        });
        // The rollback comes first, because it takes back what earlier records say.
        let rolled_back = self.rolled_back.iter().cloned().map(JournalRecord::RolledBack);
        rolled_back
            .chain(remembered.banned.iter().copied().map(JournalRecord::Banned))
            .chain(remembered.abstained.iter().copied().map(JournalRecord::Abstained))
            .chain(
                remembered
                    .offline_sessions
                    .iter()
                    .cloned()
                    .map(JournalRecord::OfflineSessionCompleted),
            )
            .chain(maybe_signed.map(JournalRecord::MaybeSigned))
            .chain(self.known_arrivals.arrivals.iter().copied().map(JournalRecord::Arrived))
            .chain(self.known_arrivals.marks.iter().copied().map(JournalRecord::Marked))
            .chain(self.cosigned().clone().map(JournalRecord::Cosigned))
            .chain(self.signed_head().map(JournalRecord::SignedHead))
            .chain([JournalRecord::Verified(remembered.acknowledged)])
            .collect()
    }

    /// Takes what the journal says about when entries arrived. Only the first call returns it.
    pub(crate) fn take_known_arrivals(&mut self) -> KnownArrivals {
        std::mem::take(&mut self.known_arrivals)
    }

    /// Notes that entries were read at this time, and the last one whose arrival matters. The journal
    /// records it with the next head.
    pub fn read(&self, at: Timestamp, newest: u64) {
        let mut reading = self.reading();
        reading.at = Some(at);
        reading.newest = newest;
    }

    /// Keeps the server's signature for the last verified entry. The journal records it with the next head.
    pub(crate) fn keep_signed_head(&self, signed_head: SignedHead) {
        self.reading().signed_head = Some(signed_head);
    }

    /// The server's newest signature for a verified entry.
    pub fn signed_head(&self) -> Option<SignedHead> {
        self.reading().signed_head.clone()
    }

    /// Records that witnesses had cosigned these entries by then. If it is lost in a crash, waiting
    /// times get longer.
    pub(crate) fn record_mark(&self, mark: ArrivalMark) -> Result<(), JournalError> {
        self.journal.append_durable(&[JournalRecord::Marked(mark)])
    }

    /// Returns a mark if one is due, the server's signature if it is new, and then the verified head.
    /// With `is_last` the signer is being
    /// closed, so its last entries get a mark at once.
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
        // A later entry may not be on disk. After a crash this signer would require an entry that it can't deliver.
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

    /// Records further arrival times. If they are lost in a crash, waiting times get longer, never
    /// shorter.
    pub(crate) fn record_arrivals(&self, arrivals: Vec<Arrival>) -> Result<(), JournalError> {
        if arrivals.is_empty() {
            return Ok(());
        }
        let records: Vec<_> = arrivals.into_iter().map(JournalRecord::Arrived).collect();
        self.journal.append_durable(&records)
    }

    /// Fails if a write to the journal has failed.
    pub fn check_writable(&self) -> Result<(), JournalError> {
        self.journal.running()
    }

    /// The last head in the journal. The log copy must reach it.
    pub fn acknowledged(&self) -> Head {
        self.lock().acknowledged
    }

    /// Records an attempt in memory, so that no other request can record a conflicting
    /// one. The caller must hold the log's lock, and call [`Self::make_durable`] after releasing
    /// it. `head` is the last entry and `now` the time when the attempt was checked. With `cancels`
    /// the attempt is a cancellation, which is allowed after an abstention.
    pub fn note(
        &self,
        maybe_signed: MaybeSigned,
        cancels: bool,
        head: Head,
        now: Timestamp,
    ) -> Result<PendingSigning, Refusal> {
        let mut remembered = self.lock();
        if !cancels && maybe_signed.transfers().any(|id| remembered.abstained.contains(&id)) {
            let reason = "this signer has promised not to sign a payment of this transfer: it only \
                           signs a cancellation";
            return Err(Refusal::new(ErrorCode::SignerAttemptConflict, reason));
        }
        let is_acknowledged = remembered.acknowledged.position >= head.position;
        let earlier = maybe_signed.transfers().filter_map(|id| remembered.by_transfer.get(&id));
        // The members of a batch share its earlier attempts, and each is compared only once.
        let mut compared = BTreeSet::new();
        for Kept { maybe_signed: other, .. } in earlier.flatten() {
            if compared.insert(Arc::as_ptr(other)) && other.unsigned != maybe_signed.unsigned {
                maybe_signed.conflict_set().check_excludes(
                    other.attempt,
                    &other.conflict_set(),
                    now,
                )?;
            }
        }
        // A repeated request must not fill the disk, so what is there already isn't written again.
        let durable =
            is_acknowledged && remembered.find(&maybe_signed).is_some_and(|kept| kept.durable);
        remembered.keep(maybe_signed.clone(), false);
        Ok(PendingSigning { maybe_signed, head, durable })
    }

    /// Writes an attempt to the journal, with the head at which it was checked. After a crash
    /// before this returns, nothing was signed, and the same request works again.
    pub fn make_durable(&self, pending: PendingSigning) -> Result<(), JournalError> {
        let PendingSigning { maybe_signed, head, durable } = pending;
        if durable {
            return Ok(());
        }
        let mut records = self.head_records(head, false);
        records.push(JournalRecord::MaybeSigned(maybe_signed.clone()));
        self.journal.append_durable(&records)?;
        let mut remembered = self.lock();
        remembered.acknowledge(head);
        let transfer_history = remembered.by_transfer.get_mut(&maybe_signed.transfer);
        // The entry is gone if the transfer has ended meanwhile.
        if let Some(kept) =
            transfer_history.into_iter().flatten().find(|kept| *kept.maybe_signed == maybe_signed)
        {
            kept.durable = true;
        }
        Ok(())
    }

    /// The last cosigned checkpoint. While the caller holds the lock, nobody else can cosign.
    pub fn cosigned(&self) -> MutexGuard<'_, Option<CosignedTree>> {
        // The value only changes after the journal was written, so a poisoned lock is still usable.
        self.cosigned.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records on disk that a checkpoint is being cosigned. Call it before the signature leaves.
    /// `head` is the last verified entry.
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
        self.journal.append_durable(&records)?;
        self.lock().acknowledge(head);
        **last = Some(cosigned);
        Ok(())
    }

    /// The last rollback that this signer's operator accepted.
    pub const fn rolled_back(&self) -> Option<&LogRolledBack> {
        self.rolled_back.as_ref()
    }

    /// Records on disk that the log continues from an earlier entry. The caller has checked the
    /// certificate. Afterwards it must truncate the log copy and open everything again.
    pub fn roll_back(self, certificate: &LogRolledBack) -> Result<(), JournalError> {
        self.journal.append_durable(&[JournalRecord::RolledBack(certificate.clone())])
    }

    /// Records how far the log was verified.
    pub fn acknowledge(&self, head: Head) -> Result<(), JournalError> {
        self.journal.append_durable(&self.head_records(head, true))?;
        self.lock().acknowledge(head);
        Ok(())
    }

    /// Promises on disk never to sign a payment of a transfer. Refuses if an attempt is in the signing history,
    /// because then a signature may exist.
    pub fn abstain(&self, transfer: TransferId) -> Result<(), AbstainError> {
        {
            let mut remembered = self.lock();
            if remembered.by_transfer.get(&transfer).is_some_and(|kept| !kept.is_empty()) {
                let reason = "an attempt of the transfer is in the signing history, so a signature may exist";
                return Err(Refusal::new(ErrorCode::SignerAttemptConflict, reason).into());
            }
            // Inserted before it is on disk, so that parallel requests see it.
            remembered.abstained.insert(transfer);
        }
        self.journal.append_durable(&[JournalRecord::Abstained(transfer)])?;
        Ok(())
    }

    /// Whether exactly these bytes were recorded for the transfer and may have been signed.
    pub(crate) fn may_have_signed(&self, transfer: TransferId, unsigned: &Bytes) -> bool {
        let remembered = self.lock();
        let kept = remembered.by_transfer.get(&transfer);
        kept.into_iter()
            .flatten()
            .any(|kept| kept.durable && kept.maybe_signed.unsigned == *unsigned)
    }

    /// Forgets transfers that have ended.
    pub fn forget(&self, transfers: impl IntoIterator<Item = TransferId>) {
        let mut remembered = self.lock();
        for transfer in transfers {
            remembered.by_transfer.remove(&transfer);
            remembered.abstained.remove(&transfer);
        }
    }

    /// Forgets all transfers except those that are `alive`.
    pub fn retain(&self, alive: impl Fn(TransferId) -> bool) {
        let mut remembered = self.lock();
        remembered.by_transfer.retain(|transfer, _| alive(*transfer));
        remembered.abstained.retain(|transfer| alive(*transfer));
    }

    fn reading(&self) -> MutexGuard<'_, Reading> {
        self.reading.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock(&self) -> MutexGuard<'_, Remembered> {
        // Code under the lock can't leave it half changed, so a poisoned lock is still usable.
        self.remembered.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// When the record was written, at the earliest.
const fn time_of(record: &JournalRecord) -> Timestamp {
    match record {
        JournalRecord::Arrived(arrival) => arrival.starts_at,
        JournalRecord::Marked(mark) => mark.arrived_by,
        JournalRecord::OfflineSessionCompleted(offline_session) => offline_session.at,
        JournalRecord::Verified(_)
        | JournalRecord::MaybeSigned(_)
        | JournalRecord::Abstained(_)
        | JournalRecord::Cosigned(_)
        | JournalRecord::RolledBack(_)
        | JournalRecord::SignedHead(_)
        | JournalRecord::Banned(_) => Timestamp::EPOCH,
    }
}

#[cfg(test)]
mod tests;
