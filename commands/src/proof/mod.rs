//! Lets new and changed keys prove that they can sign, and records the verified signatures. Before its first proof, a
//! key can't hold anything.
//!
//! As many participants as the threshold are enough. If one of them fails, a new session with others
//! begins. It can't reuse anything, because a nonce must never be used twice.

mod cosigners;
mod drive;

pub(crate) use drive::Stop;

use crate::{Bus, checkpoints::Checkpoints, signers::Signers};
use strongroom_domain::key::{ActiveKey, Key, PossessionStatus};

/// The job. Its items are the keys whose participants haven't proven yet that they can sign.
#[derive(Clone)]
pub struct Proofs {
    pub bus: Bus,
    pub signers: Signers,
    pub checkpoints: Checkpoints,
}

/// Returns the key if its current shares have not signed a proof yet.
pub fn unproven_key(key: &Key) -> Option<&ActiveKey> {
    let Ok(active) = key.active() else { return None };
    match active.proof {
        PossessionStatus::Given { epoch } if epoch == active.epoch => None,
        PossessionStatus::Awaited | PossessionStatus::Given { .. } => Some(active),
    }
}
