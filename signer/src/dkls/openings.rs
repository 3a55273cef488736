//! The commit-and-reveal step of a DKLs23 ceremony.
//!
//! Each participant commits to its values in round 2 and opens them in round 3, so it can't choose
//! them after seeing the others'. `ceremony.rs` uses this module to decode both broadcasts and pair
//! them up; the library then verifies each opening against its commitment.

use std::collections::BTreeMap;

use dkls23_secp256k1::protocols::{
    PartyIndex,
    dkg::{BroadcastDerivationPhase2to4, BroadcastDerivationPhase3to4, ProofCommitment},
};
use k256_of_dkls23::Secp256k1;

use super::{
    public::index,
    wire::{ChainCodeOpening, Commitments, Openings, decode},
};
use crate::threshold::{ByParticipant, RoundError, RoundInput};

/// All participants' openings and commitments, in the form that the library expects.
pub(super) struct AllOpenings {
    pub(super) proofs: Vec<ProofCommitment<Secp256k1>>,
    /// Commitments to the chain code contributions. Empty unless the ceremony generates a key.
    pub(super) chain_commitments: BTreeMap<PartyIndex, BroadcastDerivationPhase2to4>,
    /// The openings of `chain_commitments`.
    pub(super) chain: BTreeMap<PartyIndex, BroadcastDerivationPhase3to4>,
}

/// Decodes the round 2 broadcasts, which commit to a chain code contribution only for a new key.
pub(super) fn commitments(
    received: &RoundInput<'_>,
    is_new_key: bool,
) -> Result<ByParticipant<Commitments>, RoundError> {
    let mut commitments = ByParticipant::<Commitments>::new();
    for (sender, bytes) in received.broadcasts {
        let committed: Commitments = decode(bytes, *sender)?;
        if committed.chain.is_some() != is_new_key {
            return Err(RoundError::Malformed(*sender));
        }
        // The library's proofs aren't bound to their author, so a participant could copy the proof
        // for a share that it doesn't know. There is no telling which of the two is the copy, so
        // neither is blamed.
        if commitments.values().any(|other| other.proof == committed.proof) {
            return Err(RoundError::Failed(
                "two participants committed to the same proof".to_owned(),
            ));
        }
        commitments.insert(*sender, committed);
    }
    Ok(commitments)
}

/// Decodes the round 3 broadcasts and pairs them with their commitments.
///
/// Fails if a participant opens a chain code contribution that it didn't commit to, or vice versa.
pub(super) fn openings(
    commitments: &ByParticipant<Commitments>,
    received: &RoundInput<'_>,
) -> Result<AllOpenings, RoundError> {
    let mut all_openings = AllOpenings {
        proofs: Vec::new(),
        chain_commitments: BTreeMap::new(),
        chain: BTreeMap::new(),
    };
    for (sender, bytes) in received.broadcasts {
        let opening: Openings = decode(bytes, *sender)?;
        let sender_index = index(*sender)?;
        let missing = || RoundError::Corrupt("a commitment is missing".to_owned());
        let committed = commitments.get(sender).ok_or_else(missing)?;
        match (committed.chain, opening.chain) {
            (Some(cc_commitment), Some(ChainCodeOpening { code, salt })) => {
                let chain_commitment = BroadcastDerivationPhase2to4 { sender_index, cc_commitment };
                all_openings.chain_commitments.insert(sender_index, chain_commitment);
                let chain_opening = BroadcastDerivationPhase3to4 {
                    sender_index,
                    aux_chain_code: code,
                    cc_salt: salt,
                };
                all_openings.chain.insert(sender_index, chain_opening);
            }
            (None, None) => {}
            (Some(_), None) | (None, Some(_)) => return Err(RoundError::Malformed(*sender)),
        }
        all_openings.proofs.push(ProofCommitment {
            index: sender_index,
            proof: opening.proof,
            commitment: committed.proof,
        });
    }
    Ok(all_openings)
}
