//! Checks that this signer may sign an *attempt*: one candidate transaction for a transfer, such as
//! the original, a fee bump or a cancellation.
//!
//! The input is a [`SignableAttempt`], which the signer's own copy of the event log has authorized.
//! [`chains::check`] verifies that the transaction does exactly what was approved.

use strongroom_chains::{
    self as chains, ConflictSet, Sender, SignedTx, SigningPayload, TransactionError,
    TransferContext,
};
use strongroom_domain::{
    AddressPath, Bytes, ErrorCode, KeyId, Network, Refusal, SignerId, Timestamp, TransferId,
    WalletId, audit::SignableAttempt, key::ActiveKey, reasons, transfer::ReturnPurpose,
};

use crate::signing_history::AttemptEffect;

/// An approved attempt whose transaction does exactly what was approved. Obtain it only from
/// [`check`].
pub struct CheckedAttempt {
    /// The transfer that this attempt belongs to.
    pub transfer: TransferId,
    /// The member withdrawals, if the transfer is a batch.
    ///
    /// This is also set for a cancellation, which unlocks their funds and so must conflict with
    /// anything else that may have paid them, unless a quorum has approved it.
    pub members: Vec<TransferId>,
    /// The attempt's number within the transfer.
    pub attempt: u32,
    /// The network that the transaction is for.
    pub network: Network,
    /// The paying wallet.
    pub wallet: WalletId,
    /// The signers selected for this attempt, including this one.
    pub signers: Vec<SignerId>,
    /// The key that signs.
    pub key: KeyId,
    /// The key's state according to the log.
    pub active: ActiveKey,
    /// The derivation path of the sending address, on account-based networks.
    pub from: AddressPath,
    /// The unsigned transaction.
    pub bytes: Bytes,
    /// The messages that this signer signs.
    pub payloads: Vec<SigningPayload>,
    /// Determines which other attempts are mutually exclusive with this one on chain.
    pub conflict_set: ConflictSet,
    /// Whether it pays or cancels.
    pub effect: AttemptEffect,
}

/// Checks an attempt that the log authorizes. `me` is this signer, and `now` is the time on its own
/// clock.
///
/// # Errors
///
/// [`ErrorCode::SignerNotInSet`] if the attempt is for other signers, or the refusal from
/// [`chains::check`].
pub fn check(
    authorized: &SignableAttempt<'_>,
    me: SignerId,
    now: Timestamp,
) -> Result<CheckedAttempt, Refusal> {
    let attempt = authorized.attempt();
    if !attempt.signers.contains(&me) {
        return Err(Refusal::new(ErrorCode::SignerNotInSet, reasons::signer_not_in_attempt()));
    }
    let chains::CheckedTx { sign, conflict_set } =
        chains::check(&TransferContext::from(authorized), now)?;
    let request = &authorized.attempts().request;
    Ok(CheckedAttempt {
        transfer: authorized.intent().transfer,
        members: request.withdrawals().iter().map(|withdrawal| withdrawal.transfer).collect(),
        attempt: attempt.attempt,
        network: authorized.intent().network(),
        wallet: authorized.intent().wallet,
        signers: attempt.signers.clone(),
        key: attempt.key,
        active: authorized.key().clone(),
        from: request.sender(),
        bytes: attempt.unsigned.clone(),
        payloads: sign,
        conflict_set,
        effect: match (
            authorized.attempts().returns,
            authorized.attempts().is_cancellation_approved(),
        ) {
            (Some(ReturnPurpose::Cancellation), true) => AttemptEffect::ApprovedCancellation,
            (Some(ReturnPurpose::Cancellation), false) => AttemptEffect::Cancellation,
            (Some(ReturnPurpose::Cpfp { .. }) | None, _) => AttemptEffect::Payment,
        },
    })
}

impl CheckedAttempt {
    /// Verifies each signature, and combines them with the unsigned transaction.
    pub fn assemble(&self, signatures: &[[u8; 64]]) -> Result<SignedTx, TransactionError> {
        let sender = Sender { network: self.network, key: &self.active, from: self.from };
        chains::family(self.network)?.assemble(sender, &self.bytes, signatures)
    }
}
