//! Changes who holds a key's shares, or renews them.

use super::prelude::*;
use crate::{
    key::{ActiveKey, ChangeCommand, Command, KeyChange},
    transfer,
};

impl Question for KeyChange {
    /// Begins the change. If one of its signers was quarantined since it was proposed, this still succeeds, and the
    /// first round fails.
    fn carry_out(&self, state: &State, _: &ApprovedProposal<'_>) -> Decided {
        state.ask_key(self.key, Command::Change(ChangeCommand::Approve))
    }

    fn stays_approved(&self) -> bool {
        true
    }

    fn call_off(&self, state: &State, _: transfer::Command, reason: &str) -> Decided {
        state.ask_key(self.key, Command::Change(ChangeCommand::Fail { reason: reason.to_owned() }))
    }

    fn text(&self, state: &State, names: Names<'_>) -> String {
        let mut text = format!("CHANGE SHARES of key {}, whose public key stays\n", self.key);
        if let Ok(active) = state.key(self.key).existing() {
            // Writing to a String doesn't fail.
            let _ = write!(
                text,
                "Protocol:     {}\nPublic key:   {}\nTo sign:      {} holders, as before\n{}",
                active.plan.protocol.name(),
                active.public_key,
                active.plan.threshold,
                list_holders(names, active, self),
            );
        }
        text + "Useless then: every share and backup of before, theirs who stay too\n"
    }
}

/// Lists who stays, who goes and who joins.
fn list_holders(names: Names<'_>, active: &ActiveKey, change: &KeyChange) -> String {
    let mut text = String::new();
    for signer in active.holders.values() {
        let word = if change.dropped.contains(signer) { "No longer:" } else { "Stays:" };
        let _ = writeln!(text, "{word:<14}signer {}", names.id(Labelled::Signer(*signer)));
    }
    if let Some(joining) = change.joining {
        let joins = names.id(Labelled::Signer(joining.signer));
        let _ = writeln!(text, "Joins:        signer {joins}");
        if change.helpers.is_empty() {
            let lost = active.holders.get(&joining.index);
            let backup = lost.and_then(|lost| active.backups.get(lost));
            let needed = backup.map_or(0, |backup| backup.threshold);
            let _ = writeln!(text, "Its share:    from a backup, of {needed} officers' pieces");
        }
    }
    text
}
