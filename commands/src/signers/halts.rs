//! Finds the emergency halts that the log lacks. A *halt* is a signed order to stop signing, which
//! can be sent straight to a signer, bypassing the server. The signer reports it to the server
//! until the log has it.

use super::Signers;
use std::collections::BTreeMap;
use strongroom_domain::{FreezeId, Reason, SignerId, freeze::SignedHalt, reasons};

/// The maximum number of halts kept from one report, because a malicious signer can fabricate them.
pub(super) const MAX_REPORTED_HALTS: usize = 64;

impl Signers {
    /// Returns the signers that a halt stops although the log lacks it, and why.
    pub(super) fn halted_signers(&self) -> BTreeMap<SignerId, Reason> {
        let halted = self.unrecorded_halts().into_keys();
        halted.map(|signer| (signer, reasons::emergency_halt_in_force())).collect()
    }

    /// Returns the halts in each signer's last report that the log lacks, by ID. Their signatures
    /// are not verified. Signers without such a halt are omitted.
    pub fn unrecorded_halts(&self) -> BTreeMap<SignerId, BTreeMap<FreezeId, SignedHalt>> {
        self.0.bus.read(|state| {
            let Ok(governance) = state.governance.in_force() else { return BTreeMap::new() };
            let by_signer = self.0.peers.iter().map(|(signer, peer)| {
                let reported = peer.reported_halts().into_iter();
                let by_id = reported.map(|signed| (signed.halt.id(governance.log), signed));
                let unrecorded = by_id.filter(|(id, _)| !state.freezes.has_recorded(*id));
                (*signer, unrecorded.collect::<BTreeMap<_, _>>())
            });
            by_signer
                .filter(|(id, halts)| governance.signers.contains_key(id) && !halts.is_empty())
                .collect()
        })
    }
}
