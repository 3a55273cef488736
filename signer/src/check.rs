//! Decides whether this signer may sign an attempt. [`chains::check`] checks what the transaction
//! does.

use strongroom_chains::{
    self as chains, ConflictSet, Sender, SignedTx, SigningPayload, TransactionError,
    TransferContext,
};
use strongroom_domain::{
    AddressPath, Bytes, ErrorCode, KeyId, Network, Refusal, SignerId, Timestamp, TransferId,
    audit::SignableAttempt, key::ActiveKey, transfer::ReturnPurpose,
};

/// An attempt that was approved, and whose transaction does exactly what was approved. Only
/// [`check`] creates this type.
pub struct CheckedAttempt {
    pub transfer: TransferId,
    /// The members if it is a batch's, also for a cancellation. That frees their money, so it must exclude whatever else
    /// may have paid them.
    pub members: Vec<TransferId>,
    pub attempt: u32,
    pub network: Network,
    pub signers: Vec<SignerId>,
    pub key: KeyId,
    /// The key's state in the log.
    pub active: ActiveKey,
    /// On account networks, the wallet's address that pays.
    pub from: AddressPath,
    /// The unsigned transaction.
    pub bytes: Bytes,
    /// The messages that this signer signs.
    pub payloads: Vec<SigningPayload>,
    /// Shows which other attempts can't take effect together with this one.
    pub conflict_set: ConflictSet,
    /// Whether the attempt is a cancellation.
    pub cancels: bool,
}

/// Checks an attempt that the log authorizes. `me` is this signer, and `now` the time on its clock.
pub fn check(
    authorized: &SignableAttempt<'_>,
    me: SignerId,
    now: Timestamp,
) -> Result<CheckedAttempt, Refusal> {
    let attempt = authorized.attempt();
    if !attempt.signers.contains(&me) {
        return Err(Refusal::new(ErrorCode::SignerNotInSet, "this attempt is for other signers"));
    }
    let chains::CheckedTx { sign, conflict_set } =
        chains::check(&TransferContext::from(authorized), now)?;
    let request = &authorized.attempts().request;
    Ok(CheckedAttempt {
        transfer: authorized.intent().transfer,
        members: request.withdrawals().iter().map(|withdrawal| withdrawal.transfer).collect(),
        attempt: attempt.attempt,
        network: authorized.intent().network(),
        signers: attempt.signers.clone(),
        key: attempt.key,
        active: authorized.key().clone(),
        from: request.sender(),
        bytes: attempt.unsigned.clone(),
        payloads: sign,
        conflict_set,
        cancels: authorized.attempts().returns == Some(ReturnPurpose::Cancellation),
    })
}

impl CheckedAttempt {
    /// Adds the key's signatures to the transaction, and verifies each one.
    pub fn assemble(&self, signatures: &[[u8; 64]]) -> Result<SignedTx, TransactionError> {
        let sender = Sender { network: self.network, key: &self.active, from: self.from };
        chains::family(self.network)?.assemble(sender, &self.bytes, signatures)
    }
}
