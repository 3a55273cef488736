//! Proofs of possession, in which a key signs a message that moves no funds.
//!
//! A new key must give one before it is assigned to a wallet, so that no deposit can reach a key
//! that can't sign. The proof is repeated after each refresh or reshare. This module only tracks
//! the proofs: `chains` verifies their signatures for every reader of the log.

use super::{ActiveKey, CosignerProven, KeyEvent, KeyScheme, PossessionStatus, Proven};
use strongroom_primitives::{Bytes, ErrorCode, Refusal, reasons};

impl ActiveKey {
    /// Returns the bytes that identify this key in a proof of possession: its public key, or the
    /// descriptor for a multisig key, which has no single public key.
    pub const fn proof_identity(&self) -> &Bytes {
        match self.plan.protocol.scheme() {
            KeyScheme::Threshold | KeyScheme::SingleKey => &self.public_key,
            KeyScheme::Multisig => &self.public_package,
        }
    }

    /// Checks that the key has proven possession, which it must before it can hold funds.
    ///
    /// # Errors
    ///
    /// [`ErrorCode::KeyUnproven`] if it has not.
    pub fn check_proven(&self) -> Result<(), Refusal> {
        match self.proof {
            PossessionStatus::Given { .. } => Ok(()),
            PossessionStatus::Awaited => {
                ErrorCode::KeyUnproven.refuse(reasons::key_possession_unproven())
            }
        }
    }

    /// Returns how many signatures the proof needs: one, or for a multisig key one from each
    /// cosigner.
    pub(crate) fn required_signatures(&self) -> usize {
        match self.plan.protocol.scheme() {
            KeyScheme::Threshold | KeyScheme::SingleKey => 1,
            KeyScheme::Multisig => self.participants.len().saturating_add(self.cosigners.len()),
        }
    }

    /// Records one multisig cosigner's signature. Only the first from each cosigner is kept: the
    /// caller has verified it, so another adds nothing.
    pub(super) fn prove_cosigner(&self, proven: CosignerProven) -> Result<Vec<KeyEvent>, Refusal> {
        if self.plan.protocol.scheme() != KeyScheme::Multisig {
            return ErrorCode::KeyUnproven.refuse(reasons::possession_proof_not_multisig());
        }
        let places = self.required_signatures();
        if !(1..=places).contains(&usize::from(proven.cosigner)) {
            return ErrorCode::KeyUnproven
                .refuse(reasons::cosigner_position_invalid(proven.cosigner, places));
        }
        if proven.signature.as_slice().len() != 64 {
            return ErrorCode::KeyUnproven.refuse(reasons::possession_signature_malformed());
        }
        self.check_epoch(proven.epoch)?;
        if self.parts.contains_key(&proven.cosigner)
            || matches!(self.proof, PossessionStatus::Given { .. })
        {
            return Ok(Vec::new());
        }
        Ok(vec![proven.into()])
    }

    /// Records the complete proof for the current epoch.
    pub(super) fn prove(&self, proven: Proven) -> Result<Vec<KeyEvent>, Refusal> {
        let required = self.required_signatures();
        if proven.signatures.len() != required {
            return ErrorCode::KeyUnproven.refuse(reasons::possession_signature_count_invalid(
                required,
                proven.signatures.len(),
            ));
        }
        // A multisig proof must repeat the signatures that were verified and recorded individually.
        if self.plan.protocol.scheme() == KeyScheme::Multisig
            && !self.parts.values().eq(&proven.signatures)
        {
            return ErrorCode::KeyUnproven.refuse(reasons::possession_signatures_mismatch());
        }
        self.check_epoch(proven.epoch)?;
        // Idempotent, because the server may resend the proof after a crash.
        let is_known = self.proof == PossessionStatus::Given { epoch: self.epoch };
        Ok(if is_known { Vec::new() } else { vec![proven.into()] })
    }

    fn check_epoch(&self, epoch: u32) -> Result<(), Refusal> {
        if epoch == self.epoch {
            return Ok(());
        }
        ErrorCode::KeyState.refuse(reasons::key_epoch_not_current(self.epoch, epoch))
    }
}
