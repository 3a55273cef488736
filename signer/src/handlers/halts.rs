//! Emergency halts: accepts them, and checks for them before every use of a key.
//!
//! A halt is a security officer's signed order to use no key until a quorum lifts it. It bypasses
//! the server, and arrives on a separate *halt port*. A *drill* only tests that path.
//!
//! A compromised server can keep the *follower* (the signer's replica of the log) locked, or stop
//! it with an invalid entry. So the halt port never touches the follower. It reads [`HaltView`], a
//! small copy of the log's state that is refreshed whenever entries are applied.

use std::{
    collections::BTreeSet,
    sync::{MutexGuard, PoisonError, atomic::Ordering},
};

use strongroom_domain::{
    ErrorCode, FreezeId, Refusal, State, approval_message,
    freeze::{
        HaltKeys, MAX_HALTS_PER_OFFICER, SignedHalt,
        halt_wire::{HALT_REQUEST_BYTES, HaltOutcome, HaltRequest, HaltResponse},
    },
    reasons,
};

use super::Signer;
use crate::{follower::Follower, signing_history::StoredHalt};

/// What the verified log says about halts.
#[derive(Default)]
pub(super) struct HaltView {
    /// `None` before the genesis entry.
    keys: Option<HaltKeys>,
    /// The halts that the log records as in force. This signer may not have received them directly.
    recorded: BTreeSet<FreezeId>,
    lifted: BTreeSet<FreezeId>,
}

impl HaltView {
    pub(super) fn new(state: &State) -> Self {
        Self {
            keys: state.governance.in_force().ok().map(HaltKeys::new),
            recorded: state.freezes.halts().collect(),
            lifted: state.freezes.lifted_halts().clone(),
        }
    }
}

impl Signer {
    /// Handles one request from the halt port. If it is an authentic halt, no later request uses a
    /// key until the log shows that a quorum has lifted it.
    pub fn respond_to_halt(&self, bytes: &[u8; HALT_REQUEST_BYTES]) -> HaltResponse {
        let request = HaltRequest::decode(bytes).ok_or(HaltOutcome::Unauthenticated);
        match request.and_then(|request| self.accept_halt(request)) {
            Ok(receipt) => HaltResponse { outcome: HaltOutcome::Accepted, receipt },
            Err(outcome) => HaltResponse::unsigned(outcome),
        }
    }

    /// Verifies and stores a halt, and returns the receipt.
    fn accept_halt(&self, request: HaltRequest) -> Result<[u8; 64], HaltOutcome> {
        let HaltRequest { is_drill, signed } = request;
        let keys = self.halt_view().keys.clone().ok_or(HaltOutcome::Unauthenticated)?;
        let verified = if is_drill { keys.verify_drill(&signed) } else { keys.verify(&signed) };
        let id = verified.map_err(|_refusal| HaltOutcome::Unauthenticated)?;
        if !is_drill {
            self.store_halt(StoredHalt { id, signed })?;
        }
        let text = approval_message::halt_receipt(keys.log, self.id, id, is_drill);
        self.identity.sign_text(&text).array().ok_or(HaltOutcome::NotStored)
    }

    fn store_halt(&self, stored: StoredHalt) -> Result<(), HaltOutcome> {
        let (id, officer) = (stored.id, stored.signed.halt.officer);
        if self.halt_view().lifted.contains(&id) {
            return Err(HaltOutcome::AlreadyLifted);
        }
        let in_force = self.stored_halts_in_force();
        let is_other_of_officer =
            |other: &&StoredHalt| other.id != id && other.signed.halt.officer == officer;
        if in_force.iter().filter(is_other_of_officer).count() >= MAX_HALTS_PER_OFFICER {
            return Err(HaltOutcome::TooMany);
        }
        self.signing_history.halt(stored).map_err(|error| {
            tracing::error!(%error, halt = %id, "can't store an emergency halt: stop this signer");
            self.has_unstored_halt.store(true, Ordering::SeqCst);
            HaltOutcome::NotStored
        })
    }

    /// Whether a halt couldn't be written to disk, so that a restart would end it.
    pub fn has_unstored_halt(&self) -> bool {
        self.has_unstored_halt.load(Ordering::SeqCst)
    }

    /// Refuses while a halt is in force, whether it came directly or through the log.
    pub(super) fn require_not_halted(&self) -> Result<(), Refusal> {
        let is_recorded = !self.halt_view().recorded.is_empty();
        if is_recorded || !self.stored_halts_in_force().is_empty() {
            return Err(Refusal::new(ErrorCode::Frozen, reasons::emergency_halt_in_force()));
        }
        Ok(())
    }

    /// Refuses to cosign a tree of `size` entries that hides a halt in force. Signers that missed the
    /// halt then run out of recent cosignatures, and stop too.
    pub(super) fn require_halts_covered(
        &self,
        follower: &Follower,
        size: u64,
    ) -> Result<(), Refusal> {
        let is_covered = self.unrecorded_halts().is_empty()
            && size >= follower.required_positions().last_halt_event();
        if is_covered { Ok(()) } else { self.require_not_halted() }
    }

    /// Returns the halts that the server has yet to record.
    pub(super) fn unrecorded_halts(&self) -> Vec<SignedHalt> {
        let mut in_force = self.stored_halts_in_force();
        let view = self.halt_view();
        in_force.retain(|stored| !view.recorded.contains(&stored.id));
        in_force.into_iter().map(|stored| stored.signed).collect()
    }

    fn stored_halts_in_force(&self) -> Vec<StoredHalt> {
        let view = self.halt_view();
        self.signing_history.halts(|id| !view.lifted.contains(&id))
    }

    pub(super) fn halt_view(&self) -> MutexGuard<'_, HaltView> {
        // The view is only ever replaced whole, so a poisoned one is still consistent.
        self.halt_view.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
