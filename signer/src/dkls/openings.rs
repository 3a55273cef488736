//! Puts the openings of round 3 beside the commitments of round 2, so that the library can compare
//! them. Each participant commits to its values before it sees those of others, so that it can't choose
//! its own to fit.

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

/// The openings and commitments of all participants, as the library expects them.
pub(super) struct AllOpenings {
    pub(super) proofs: Vec<ProofCommitment<Secp256k1>>,
    /// For the parts of the chain code. Empty unless the ceremony generates a key.
    pub(super) chain_commitments: BTreeMap<PartyIndex, BroadcastDerivationPhase2to4>,
    pub(super) chain: BTreeMap<PartyIndex, BroadcastDerivationPhase3to4>,
}

/// Decodes the broadcasts of round 2. Only those for a new key commit to a part of the chain code.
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
        // The library's proofs don't name their author, so a participant could copy one for a share that
        // it doesn't know. Nobody can tell which of the two is the copy.
        if commitments.values().any(|other| other.proof == committed.proof) {
            return Err(RoundError::Failed(
                "two participants committed to the same proof".to_owned(),
            ));
        }
        commitments.insert(*sender, committed);
    }
    Ok(commitments)
}

/// Fails if a participant opens a part of the chain code without a commitment, or the other way round.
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
