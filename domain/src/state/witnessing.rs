//! Derives from the keys in use how many witnesses must cosign a checkpoint.
//!
//! A *checkpoint* is a signed size and Merkle root of the event log. A *witness* cosigns it only if
//! it extends the last one that the witness saw. If any two accepted checkpoints share enough
//! witnesses, the server can't show different histories to different readers.

use crate::{
    aggregates::{
        keys::key::{Ceremony, Key, KeyRequest},
        ledger::wallet::ParticipantCounts,
    },
    state::State,
};
use std::collections::BTreeSet;
use strongroom_primitives::{KeyId, Refusal};

impl State {
    /// Returns how many witnesses any two checkpoints must share before signers use this key.
    ///
    /// [`crate::governance::ActiveGovernance::cosignatures`] converts this to a number of cosignatures. For an unknown
    /// or failed key the result is `u16::MAX`, which no checkpoint satisfies.
    pub fn required_witness_overlap(&self, key: KeyId) -> u16 {
        let Ok(governance) = self.governance.in_force() else { return u16::MAX };
        let (needed, signers, external_cosigners) = match self.key(key) {
            Key::Requested(KeyRequest { plan, cosigners, .. })
            | Key::Ceremony(Ceremony { plan, cosigners, .. }) => {
                (plan.threshold, plan.participants.iter().copied().collect(), cosigners)
            }
            Key::Active(active) | Key::Quarantined(active) => {
                (active.plan.threshold, active.all_signers(), &active.cosigners)
            }
            Key::Unknown | Key::Failed => return u16::MAX,
        };
        // The overlap doesn't depend on which signers are hot.
        let participants = ParticipantCounts::new(
            governance,
            needed,
            external_cosigners.len(),
            &signers,
            &BTreeSet::new(),
        );
        u16::try_from(participants.overlap(governance.witnesses())).unwrap_or(u16::MAX)
    }

    /// Returns how many cosignatures a mirror (a read replica that verifies the log) requires
    /// before it publishes an entry.
    ///
    /// Its checkpoint must share [`Self::required_witness_overlap`] witnesses with any on which
    /// signers would use a wallet's key. Showing a mirror one history and paying on another is then
    /// as hard as paying on two.
    pub fn mirror_cosignatures(&self) -> Result<usize, Refusal> {
        let governance = self.governance.in_force()?;
        let keys = self
            .keys
            .iter()
            .filter(|(_, key)| key.existing().is_ok_and(|key| !key.wallets.is_empty()));
        let overlap = keys.map(|(id, _)| self.required_witness_overlap(*id)).max().unwrap_or(1);
        let witnesses = governance.witnesses();
        let spare = witnesses.saturating_sub(governance.cosignatures(overlap));
        let needed = spare.saturating_add(overlap.into()).min(witnesses);
        Ok(needed.max(governance.receipt_cosignatures()))
    }
}
