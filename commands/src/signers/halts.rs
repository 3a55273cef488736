//! The emergency halts that signers received directly, and report until the log has them.

use super::Signers;
use std::collections::BTreeMap;
use strongroom_domain::{FreezeId, SignerId, freeze::SignedHalt};

/// The most halts that are kept from one report, because a malicious signer can invent them.
pub(super) const MAX_REPORTED_HALTS: usize = 64;

impl Signers {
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
