//! Tracks the log entry that each kind of signer request depends on.
//!
//! The signer updates [`RequiredPositions`] as it applies entries to its copy of the log. Before
//! serving a request, [`crate::handlers`] requires that enough witnesses (independent parties that
//! cosign the log's Merkle root) have cosigned the entry at that position, such as a transfer's
//! latest attempt. A compromised server therefore can't fabricate the entry for this signer alone.
//!
//! Position 0 means that there is no such entry. In that case the state doesn't justify the request
//! either, and the handler refuses it. A *share change* is a refresh or reshare of an MPC key.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use strongroom_domain::{
    Event, KeyId, RecordedEvent, Stream, TransferId,
    freeze::{FreezeEvent, HaltRecorded, Lifted},
    key::KeyEvent,
    reserves::ReservesEvent,
    transfer::TransferEvent,
};

/// For each kind of request, the position of the log entry that must be witnessed first.
#[derive(Default, Serialize, Deserialize)]
pub struct RequiredPositions {
    /// Per open transfer: its latest attempt, or other event that affects what may be signed.
    transfers: BTreeMap<TransferId, u64>,
    /// Per key whose generation ceremony is in progress.
    ceremonies: BTreeMap<KeyId, Ceremony>,
    /// Per key whose share change is in progress.
    changes: BTreeMap<KeyId, Ceremony>,
    /// Per key: the entry that activated its current shares or ended its quarantine. A new proof of
    /// possession depends on it.
    proofs: BTreeMap<KeyId, u64>,
    /// Per key: the latest entry that started or ended a share change, or retried its DKG.
    shares: BTreeMap<KeyId, u64>,
    /// Per key: its latest proof of possession.
    proven: BTreeMap<KeyId, u64>,
    /// The latest entry in which a proof of reserves fixes the client liabilities or the blocks.
    reserves: u64,
    /// The latest entry that recorded or lifted an emergency halt.
    halts: u64,
}

/// The positions that the rounds of a ceremony depend on.
#[derive(Default, Serialize, Deserialize)]
struct Ceremony {
    /// The position of the entry that requested or approved the ceremony.
    begun: u64,
    /// The position of the latest broadcast, or [`Self::begun`] if there is none. Broadcasts go
    /// through the log so that all participants see the same ones.
    dealt: u64,
}

impl RequiredPositions {
    /// Updates the positions for one event of a verified entry.
    pub fn record(&mut self, recorded: RecordedEvent<'_>) {
        let position = recorded.head.position.get();
        if let (Stream::Transfer(id), Event::Transfer(event)) = (recorded.stream, recorded.event) {
            self.record_transfer(id, event, position);
        }
        if let (Stream::Key(id), Event::Key(event)) = (recorded.stream, recorded.event) {
            self.record_key(id, event, position);
        }
        if let Event::Reserves(ReservesEvent::Committed(_) | ReservesEvent::Counted(_)) =
            recorded.event
        {
            self.reserves = position;
        }
        if let Event::Freeze(
            FreezeEvent::HaltRecorded(HaltRecorded { freeze, .. })
            | FreezeEvent::Lifted(Lifted { freeze, .. }),
        ) = recorded.event
            && freeze.is_halt()
        {
            self.halts = position;
        }
    }

    fn record_transfer(&mut self, id: TransferId, event: &TransferEvent, position: u64) {
        match event {
            TransferEvent::Requested(_)
            | TransferEvent::InternalRequested(_)
            | TransferEvent::BatchFormed(_)
            | TransferEvent::Batched(_)
            | TransferEvent::Unbatched(_)
            | TransferEvent::Cleared(_)
            | TransferEvent::Approved(_)
            | TransferEvent::LiquidityAwaited(_)
            | TransferEvent::MaxFeeRaised(_)
            | TransferEvent::FeeSubsidized(_)
            | TransferEvent::Unfunded(_)
            | TransferEvent::CancellationApproved(_)
            | TransferEvent::ReturnAuthorized(_)
            | TransferEvent::AttemptAuthorized(_)
            | TransferEvent::Reverted(_) => {
                self.transfers.insert(id, position);
            }
            TransferEvent::AttemptRefused(_)
            | TransferEvent::PartiallySigned(_)
            | TransferEvent::AttemptSigned(_)
            | TransferEvent::AttemptFound(_)
            | TransferEvent::SpedUp(_)
            | TransferEvent::SigningDeferred(_)
            | TransferEvent::SigningRequested(_)
            | TransferEvent::AttemptBroadcast(_) => {}
            TransferEvent::Refused(_)
            | TransferEvent::Blocked(_)
            | TransferEvent::Confirmed(_)
            | TransferEvent::Finalized(_)
            | TransferEvent::CanceledOnChain(_)
            | TransferEvent::AttemptsExpired(_)
            | TransferEvent::Failed(_)
            | TransferEvent::Rejected(_)
            | TransferEvent::Canceled(_)
            | TransferEvent::Expired(_)
            | TransferEvent::Stopped(_) => {
                self.transfers.remove(&id);
            }
        }
    }

    fn record_key(&mut self, id: KeyId, event: &KeyEvent, position: u64) {
        if let KeyEvent::Activated(_) | KeyEvent::EpochAdvanced(_) | KeyEvent::Released(_) = event {
            self.proofs.insert(id, position);
        }
        if let KeyEvent::ChangeRequested(_)
        | KeyEvent::ChangeApproved(_)
        | KeyEvent::ChangeRetried(_)
        | KeyEvent::CeremonyRetried(_)
        | KeyEvent::EpochAdvanced(_)
        | KeyEvent::ChangeFailed(_) = event
        {
            self.shares.insert(id, position);
        }
        match event {
            KeyEvent::CeremonyRequested(_)
            | KeyEvent::CeremonyApproved(_)
            | KeyEvent::CeremonyRetried(_) => {
                self.ceremonies.insert(id, Ceremony { begun: position, dealt: position });
            }
            KeyEvent::RoundPublished(_) if self.changes.contains_key(&id) => {
                self.changes.entry(id).or_default().dealt = position;
            }
            KeyEvent::RoundPublished(_) => {
                self.ceremonies.entry(id).or_default().dealt = position;
            }
            KeyEvent::ChangeRequested(_)
            | KeyEvent::ChangeApproved(_)
            | KeyEvent::ChangeRetried(_) => {
                self.changes.insert(id, Ceremony { begun: position, dealt: position });
            }
            KeyEvent::EpochAdvanced(_) | KeyEvent::ChangeFailed(_) => {
                self.changes.remove(&id);
            }
            // These events, such as other participants' confirmations, don't affect this signer's
            // rounds.
            KeyEvent::Confirmed(_)
            | KeyEvent::EpochConfirmed(_)
            | KeyEvent::Released(_)
            | KeyEvent::BackedUp(_)
            | KeyEvent::Retired(_)
            | KeyEvent::WalletAbandoned(_)
            | KeyEvent::RecoveryDrilled(_)
            | KeyEvent::CosignerProven(_) => {}
            KeyEvent::Proven(_) => {
                self.proven.insert(id, position);
            }
            KeyEvent::Activated(_)
            | KeyEvent::CeremonyFailed(_)
            | KeyEvent::Quarantined(_)
            | KeyEvent::Halted(_)
            | KeyEvent::Assigned(_) => {
                self.ceremonies.remove(&id);
            }
        }
    }

    /// Returns the position that signing for a transfer depends on, or `None` if there is nothing to
    /// sign.
    pub fn for_transfer(&self, id: TransferId) -> Option<u64> {
        self.transfers.get(&id).copied()
    }

    /// Returns the position that a new proof of possession depends on.
    pub(crate) fn for_proof_of_possession(&self, id: KeyId) -> u64 {
        self.proofs.get(&id).copied().unwrap_or_default()
    }

    /// Returns the position of the latest entry that recorded or lifted an emergency halt.
    pub(crate) const fn last_halt_event(&self) -> u64 {
        self.halts
    }

    /// Returns the position that a key's signature in a proof of reserves depends on.
    pub(crate) const fn for_reserves(&self) -> u64 {
        self.reserves
    }

    /// Returns the position that round 1 of a key generation depends on.
    pub(crate) fn for_ceremony_start(&self, id: KeyId) -> u64 {
        self.ceremonies.get(&id).map_or(0, |ceremony| ceremony.begun)
    }

    /// Returns the position that the later rounds of a key generation depend on.
    pub(crate) fn for_ceremony_rounds(&self, id: KeyId) -> u64 {
        self.ceremonies.get(&id).map_or(0, |ceremony| ceremony.dealt)
    }

    /// Returns the position of the latest entry that started or ended a share change of the key.
    pub(crate) fn last_share_change(&self, id: KeyId) -> Option<u64> {
        self.shares.get(&id).copied()
    }

    /// Returns the position of the key's latest proof of possession.
    pub(crate) fn last_proof_of_possession(&self, id: KeyId) -> Option<u64> {
        self.proven.get(&id).copied()
    }

    /// Returns the position that the given round of a share change depends on.
    pub(crate) fn for_change(&self, id: KeyId, round: u16) -> u64 {
        let position = |change: &Ceremony| if round <= 1 { change.begun } else { change.dealt };
        self.changes.get(&id).map_or(0, position)
    }
}
