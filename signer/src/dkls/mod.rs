//! Threshold ECDSA on secp256k1 (Doerner, Kondi, Lee, shelat 2023). Nothing is signed in advance,
//! and no nonce outlives its session. Child keys are those of
//! [`strongroom_chains::frost::GroupKey`], not of the library.
//!
//! `dkls23-core` computes, and this module decides who may send what and when
//! (docs/decisions/0029-threshold-ecdsa.md). The library uses `k256` 0.14 and the rest of the code
//! 0.13, so only bytes are passed between them.

mod abort;
mod ceremony;
mod change;
mod openings;
mod public;
mod share;
mod signing;
mod wire;

pub use public::DklsPublic;

use std::sync::Arc;

use strongroom_domain::key::Protocol;
use strongroom_secrets::Secret;

use self::{ceremony::DklsCeremony, share::DklsShare, signing::Signing};
use crate::threshold::{
    CeremonyInput, CeremonyPlan, KeyShare, Round, RoundError, RoundOutput, ThresholdProtocol,
};

#[cfg(test)]
mod tests;

/// `dkls23-secp256k1/1`.
pub struct Dkls23;

impl ThresholdProtocol for Dkls23 {
    fn protocol(&self) -> Protocol {
        Protocol::Dkls23Secp256k1
    }

    fn start_ceremony(
        &self,
        input: CeremonyInput<'_>,
        plan: &CeremonyPlan,
    ) -> Result<(Box<dyn Round>, RoundOutput), RoundError> {
        DklsCeremony::start(&input, plan)
    }

    fn load_share(&self, bytes: &Secret) -> Result<Arc<dyn KeyShare>, RoundError> {
        Ok(Arc::new(DklsShare::from_bytes(bytes)?))
    }

    fn check_signing_share(
        &self,
        public_key_package: &[u8],
        participant: u16,
        signing_share: &Secret,
    ) -> Result<(), RoundError> {
        let public = DklsPublic::from_bytes(public_key_package)?;
        share::restored_scalar(&public, participant, signing_share).map(drop)
    }
}
