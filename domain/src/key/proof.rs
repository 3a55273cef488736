//! Proofs of possession: a key signs a text that moves nothing. A new key must do so before it gets a wallet,
//! so that no deposit arrives at a key that can't sign. After a change of shares, the new ones do it
//! again. The caller has verified the signatures, and auditors verify them again.

use super::{ActiveKey, CosignerProven, KeyEvent, KeyScheme, PossessionStatus, Proven};
use crate::{Bytes, ErrorCode, Refusal};

impl ActiveKey {
    /// What a proof of possession calls the key: its public key. A multisig key has none of its own, so its
    /// descriptor is used.
    pub const fn proven_as(&self) -> &Bytes {
        match self.plan.protocol.scheme() {
            KeyScheme::Threshold | KeyScheme::SingleKey => &self.public_key,
            KeyScheme::Multisig => &self.public_package,
        }
    }

    /// Refuses a key that has not yet shown that it can sign, so that it can't hold anything.
    pub fn check_proven(&self) -> Result<(), Refusal> {
        match self.proof {
            PossessionStatus::Given { .. } => Ok(()),
            PossessionStatus::Awaited => {
                ErrorCode::KeyUnproven.refuse("the key has not shown yet that it can sign")
            }
        }
    }

    /// How many signatures the proof needs: one, or one from each cosigner.
    pub(crate) fn required_signatures(&self) -> usize {
        match self.plan.protocol.scheme() {
            KeyScheme::Threshold | KeyScheme::SingleKey => 1,
            KeyScheme::Multisig => self.participants.len().saturating_add(self.cosigners.len()),
        }
    }

    /// Only the first signature of each cosigner counts. The caller has verified it, so another one
    /// adds nothing.
    pub(super) fn prove_cosigner(&self, proven: CosignerProven) -> Result<Vec<KeyEvent>, Refusal> {
        if self.plan.protocol.scheme() != KeyScheme::Multisig {
            let reason = "the key has no cosigners: its participants sign one proof together";
            return ErrorCode::KeyUnproven.refuse(reason);
        }
        let places = self.required_signatures();
        if !(1..=places).contains(&usize::from(proven.place)) {
            return ErrorCode::KeyUnproven.refuse(format!(
                "the key has cosigners at places 1 to {places}, but not at {}",
                proven.place
            ));
        }
        if !matches!(proven.signature.as_slice().len(), 64 | 65) {
            return ErrorCode::KeyUnproven
                .refuse("a cosigner's proof has 64 bytes, or 65 (BIP 137)");
        }
        self.check_epoch(proven.epoch)?;
        if self.parts.contains_key(&proven.place)
            || matches!(self.proof, PossessionStatus::Given { .. })
        {
            return Ok(Vec::new());
        }
        Ok(vec![proven.into()])
    }

    pub(super) fn prove(&self, proven: Proven) -> Result<Vec<KeyEvent>, Refusal> {
        let required = self.required_signatures();
        if proven.signatures.len() != required {
            let reason =
                format!("the proof needs {required} signatures, not {}", proven.signatures.len());
            return ErrorCode::KeyUnproven.refuse(reason);
        }
        // The proof repeats the signatures that were verified and recorded one by one.
        if self.plan.protocol.scheme() == KeyScheme::Multisig
            && !self.parts.values().eq(&proven.signatures)
        {
            let reason =
                "the proof must repeat what each cosigner signed, in the descriptor's order";
            return ErrorCode::KeyUnproven.refuse(reason);
        }
        self.check_epoch(proven.epoch)?;
        // After a crash, the server may send the same proof again.
        let is_known = self.proof == PossessionStatus::Given { epoch: self.epoch };
        Ok(if is_known { Vec::new() } else { vec![proven.into()] })
    }

    fn check_epoch(&self, epoch: u32) -> Result<(), Refusal> {
        if epoch == self.epoch {
            return Ok(());
        }
        ErrorCode::KeyState.refuse(format!("the key is in epoch {}, not {epoch}", self.epoch))
    }
}
