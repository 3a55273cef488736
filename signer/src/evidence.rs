//! Remembers which log entry each request relies on, such as the last one about a transfer. Enough
//! witnesses must have cosigned it before the request is carried out, so that a compromised server can't
//! invent it for this signer alone.
//!
//! Position 0 means that there is no such entry. Then the log's state has no reason for the request
//! either, and `crate::handlers` refuses it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use strongroom_chains::proof_of_possession::{ProofOfPossessionError, check_proven};
use strongroom_domain::{
    Event, KeyId, RecordedEvent, State, Stream, TransferId, key::KeyEvent, reserves::ReservesEvent,
    transfer::TransferEvent,
};

/// For each kind of request: the position of the entry that it relies on.
#[derive(Default, Serialize, Deserialize)]
pub struct RequiredPositions {
    /// For each open transfer: its last attempt or other change.
    transfers: BTreeMap<TransferId, u64>,
    ceremonies: BTreeMap<KeyId, Ceremony>,
    /// For each key whose shares are changing.
    changes: BTreeMap<KeyId, Ceremony>,
    /// For each key: the entry with which its shares came into use or its quarantine ended. A new
    /// proof of possession relies on it.
    proofs: BTreeMap<KeyId, u64>,
    /// For each key whose shares were ever changed: the last entry about a change.
    shares: BTreeMap<KeyId, u64>,
    /// For each key: its last valid proof of possession.
    proven: BTreeMap<KeyId, u64>,
    /// The last entry in which a proof of reserves names what clients are owed, or blocks.
    reserves: u64,
}

#[derive(Default, Serialize, Deserialize)]
struct Ceremony {
    /// The position of the entry that requested or approved the ceremony.
    begun: u64,
    /// The position of the last broadcast in the log, or [`Self::begun`]. Broadcasts go through the
    /// log, so that all participants get the same ones.
    dealt: u64,
}

impl RequiredPositions {
    /// Reads an event of a verified entry. `state` is the one after it.
    pub fn note(&mut self, recorded: RecordedEvent<'_>, state: &State) {
        let position = recorded.head.position.get();
        if let (Stream::Transfer(id), Event::Transfer(event)) = (recorded.stream, recorded.event) {
            self.note_transfer(id, event, position);
        }
        if let (Stream::Key(id), Event::Key(event)) = (recorded.stream, recorded.event) {
            self.note_key(id, event, position);
            if let KeyEvent::Proven(proven) = event {
                self.note_proof_of_possession(id, check_proven(state, id, proven), position);
            }
        }
        if let Event::Reserves(ReservesEvent::Committed(_) | ReservesEvent::Counted(_)) =
            recorded.event
        {
            self.reserves = position;
        }
    }

    fn note_proof_of_possession(
        &mut self,
        id: KeyId,
        verified: Result<(), ProofOfPossessionError>,
        position: u64,
    ) {
        match verified {
            Ok(()) => {
                self.proven.insert(id, position);
            }
            Err(error) => {
                // An older proof was made with other shares.
                self.proven.remove(&id);
                tracing::error!(key = %id, position, %error, "the log contains an invalid proof of possession");
            }
        }
    }

    fn note_transfer(&mut self, id: TransferId, event: &TransferEvent, position: u64) {
        match event {
            TransferEvent::Requested(_)
            | TransferEvent::InternalRequested(_)
            | TransferEvent::BatchFormed(_)
            | TransferEvent::Batched(_)
            | TransferEvent::Unbatched(_)
            | TransferEvent::Cleared(_)
            | TransferEvent::Approved(_)
            | TransferEvent::MaxFeeRaised(_)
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
            | TransferEvent::AttemptBroadcast(_) => {}
            TransferEvent::Refused(_)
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

    fn note_key(&mut self, id: KeyId, event: &KeyEvent, position: u64) {
        if let KeyEvent::Activated(_) | KeyEvent::EpochAdvanced(_) | KeyEvent::Released(_) = event {
            self.proofs.insert(id, position);
        }
        if let KeyEvent::ChangeRequested(_)
        | KeyEvent::ChangeApproved(_)
        | KeyEvent::ChangeRetried(_)
        | KeyEvent::EpochAdvanced(_)
        | KeyEvent::ChangeFailed(_) = event
        {
            self.shares.insert(id, position);
        }
        match event {
            KeyEvent::CeremonyRequested(_) | KeyEvent::CeremonyApproved(_) => {
                self.ceremonies.insert(id, Ceremony { begun: position, dealt: position });
            }
            KeyEvent::RoundPublished(published) if published.epoch > 1 => {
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
            // Confirmations of other participants don't matter for this signer's part.
            KeyEvent::Confirmed(_)
            | KeyEvent::EpochConfirmed(_)
            | KeyEvent::Released(_)
            | KeyEvent::BackedUp(_)
            | KeyEvent::Retired(_)
            | KeyEvent::RecoveryDrilled(_)
            | KeyEvent::CosignerProven(_)
            | KeyEvent::Proven(_) => {}
            KeyEvent::Activated(_)
            | KeyEvent::CeremonyFailed(_)
            | KeyEvent::Quarantined(_)
            | KeyEvent::Halted(_)
            | KeyEvent::Assigned(_) => {
                self.ceremonies.remove(&id);
            }
        }
    }

    /// The last entry about a transfer, or 0 if there is nothing to sign.
    pub fn for_transfer(&self, id: TransferId) -> u64 {
        self.transfers.get(&id).copied().unwrap_or_default()
    }

    /// The entry that a proof of possession relies on.
    pub(crate) fn for_proof_of_possession(&self, id: KeyId) -> u64 {
        self.proofs.get(&id).copied().unwrap_or_default()
    }

    /// The entry that a key's signature in a proof of reserves relies on.
    pub(crate) const fn for_reserves(&self) -> u64 {
        self.reserves
    }

    /// The entry that the first round of a ceremony relies on.
    pub(crate) fn for_ceremony_start(&self, id: KeyId) -> u64 {
        self.ceremonies.get(&id).map_or(0, |ceremony| ceremony.begun)
    }

    /// The entry that the later rounds of a ceremony rely on.
    pub(crate) fn for_ceremony_rounds(&self, id: KeyId) -> u64 {
        self.ceremonies.get(&id).map_or(0, |ceremony| ceremony.dealt)
    }

    /// The last entry about a change of the key's shares. `None` if they never changed.
    pub(crate) fn last_share_change(&self, id: KeyId) -> Option<u64> {
        self.shares.get(&id).copied()
    }

    /// The last valid proof of possession of a key.
    pub(crate) fn last_proof_of_possession(&self, id: KeyId) -> Option<u64> {
        self.proven.get(&id).copied()
    }

    /// The entry that a round of a change of shares relies on.
    pub(crate) fn for_change(&self, id: KeyId, round: u16) -> u64 {
        let position = |change: &Ceremony| if round <= 1 { change.begun } else { change.dealt };
        self.changes.get(&id).map_or(0, position)
    }
}
