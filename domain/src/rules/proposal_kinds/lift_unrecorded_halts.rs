//! The `lift_unrecorded_halts` proposal: lifts emergency halts that signers have stored, but that
//! the log refuses to record.
//!
//! An emergency halt is a security officer's signed order, sent straight to the signers, to stop
//! signing. The log refuses it if the officer's key was removed before the server learned of the
//! halt. Without this proposal, such a halt would stop those signers forever. Recorded halts are
//! freezes, which [`Unfreeze`](crate::proposal::Unfreeze) lifts.

use super::prelude::*;
use crate::aggregates::{
    approvals::proposal::LiftUnrecordedHalts,
    transfers::freeze::{FreezeEvent, HaltKeys, HaltRecorded, Lifted, SignedHalt},
};
use std::collections::BTreeMap;

impl ProposalAction for LiftUnrecordedHalts {
    fn check(&self, state: &State, _: &ApprovedProposal) -> Result<(), Refusal> {
        let count = self.halts.len();
        if !(1..=Self::MAX_HALTS).contains(&count) {
            return ErrorCode::CountLimit
                .refuse(reasons::halt_count_out_of_range(count, Self::MAX_HALTS));
        }
        let log = state.governance.in_force()?.log;
        self.halts.iter().try_for_each(|signed| {
            signed.check_size()?;
            let id = signed.halt.id(log);
            if state.freezes.has_recorded(id) {
                return ErrorCode::FreezeState.refuse(reasons::halt_already_recorded(id));
            }
            Ok(())
        })
    }

    /// Skips halts that have been recorded meanwhile: their signatures are then known to be
    /// authentic, which the approvers didn't know.
    fn execute(&self, state: &State, approved: &ApprovedProposal) -> DecisionResult {
        let log = state.governance.in_force()?.log;
        let mut by_id: BTreeMap<_, _> =
            self.halts.iter().map(|signed| (signed.halt.id(log), signed.clone())).collect();
        by_id.retain(|id, _| !state.freezes.has_recorded(*id));
        let proposal = approved.id;
        let events = by_id.into_iter().flat_map(|(freeze, signed)| {
            let recorded = HaltRecorded { freeze, signed, unverified_by: Some(proposal) };
            [FreezeEvent::from(recorded), Lifted { freeze, proposal }.into()]
        });
        Ok(events.map(|event| Events::one(Stream::Freezes, event)).collect())
    }

    fn text(&self, state: &State, _: LabelResolver<'_>) -> Message {
        let Ok(governance) = state.governance.in_force() else { return Message::default() };
        let keys = HaltKeys::new(governance);
        Message::default()
            .line("LIFT EMERGENCY HALTS that the log has not recorded, so that signers sign again")
            .line("WARNING: a compromised server may be hiding them. Ask each officer why.")
            .and(self.halts.iter().map(|signed| describe(&keys, signed)).collect())
    }
}

fn describe(keys: &HaltKeys, SignedHalt { halt, signature }: &SignedHalt) -> Message {
    // The warning can't depend on whether the signature is valid, because the server can replace
    // the signature without changing the halt's ID.
    let suspicious = "still an officer: unless their key was replaced, the server hides this halt";
    Message::default()
        .field("Halt:", halt.id(keys.log))
        .field("Set by:", phrase!("officer {}", halt.officer))
        .fields("SUSPICIOUS:", keys.has_officer(halt.officer).then_some(suspicious))
        .field("Signed at:", halt.signed_at)
        .field("Because:", &halt.reason)
        .field("Signature:", phrase!("{}, not verified", signature))
}
