//! The `change_key` proposal: refreshes the shares of a threshold key, or reshares it among
//! different participants. The public key stays the same.

use super::{
    key_ceremony::{no_spare_holder, sealing_waivers},
    prelude::*,
};
use crate::aggregates::{
    keys::key::{ActiveKey, ChangeCommand, Command, Joining, KeyChange},
    transfers::transfer,
};
use strongroom_primitives::{Reason, SignerId};

impl ProposalAction for KeyChange {
    /// Starts the change. If a participant has been quarantined since the proposal was opened, this
    /// still succeeds, and the first protocol round fails.
    fn execute(&self, state: &State, _: &ApprovedProposal) -> DecisionResult {
        state.decide_key(self.key, Command::Change(ChangeCommand::Approve))
    }

    fn stays_approved(&self) -> bool {
        true
    }

    fn on_abort(&self, state: &State, _: transfer::Command, reason: &Reason) -> DecisionResult {
        state.decide_key(self.key, Command::Change(ChangeCommand::Fail { reason: reason.clone() }))
    }

    fn text(&self, state: &State, names: LabelResolver<'_>) -> Message {
        let mut message = Message::default()
            .field("CHANGE SHARES", phrase!("of key {}, whose public key is unchanged", self.key));
        if let Ok(active) = state.key(self.key).existing() {
            let staying = active.signers().into_iter().filter(|id| !self.dropped.contains(id));
            let participants: Vec<_> =
                staying.chain(self.joining.map(|joining| joining.signer)).collect();
            message = message
                .field("Protocol:", active.plan.protocol.name())
                .field("Public key:", &active.public_key)
                .field("To sign:", phrase!("{} participants, as before", active.plan.threshold))
                .and(list_participants(names, active, self))
                .and(no_spare_holder(active.plan.threshold, participants.len()))
                .and(sealing_waivers(state, names, participants));
        }
        message.field(
            "Old shares:",
            "don't combine with new ones, but enough old shares or backup shards can still recover the key: destroy them",
        )
    }
}

/// Lists the signers that stay, leave, help and join, for the approval message.
fn list_participants(names: LabelResolver<'_>, active: &ActiveKey, change: &KeyChange) -> Message {
    let KeyChange { key: _, dropped, joining, helpers } = change;
    let signer = |id: &SignerId| phrase!("signer {}", names.id(LabelTarget::Signer(*id)));
    let staying = active.participants.values().filter(|participant| !dropped.contains(participant));
    let message = Message::default()
        .fields("Stays:", staying.map(signer))
        .fields("No longer:", dropped.iter().map(signer))
        .fields("Helps:", helpers.iter().map(signer));
    let Some(Joining { signer: joins, index }) = joining else { return message };
    let replaced = active.participants.get(index);
    let backup = replaced.and_then(|lost| active.backups.get(lost)).filter(|_| helpers.is_empty());
    let restored = backup
        .map(|it| phrase!("from its backup, by {} of these officers, and no other", it.threshold));
    let officers = backup.into_iter().flat_map(|it| &it.officers).map(|id| phrase!("user {}", id));
    message
        .field("Joins:", signer(joins))
        .fields("Takes over:", replaced.map(|id| phrase!("the share of {}", signer(id))))
        .fields("Restored:", restored)
        .fields("  officer:", officers)
        .field("As number:", index)
        .field(
            "CHECK FIRST:",
            "that the joining signer's host and operator never had another of the current shares",
        )
}
