//! Follows a transfer through its attempts, and resolves it if it is stuck.

use serde_json::{Value, json};
use strongroom_api_types::objects::Transaction;
use strongroom_api_types::{AttemptRow, TransactionDetails};
use strongroom_sandbox::deployment::Staff;
use strongroom_sandbox::journey::Withdrawal;
use strongroom_sandbox::reasons::state_reason;

use super::governance::GovernanceSteps as _;
use crate::reasons::has_reason;

/// How far an attempt has come.
#[derive(Clone, Copy, Debug)]
pub enum AttemptStage {
    /// Signers may sign it.
    Authorized,
    /// The log has its signed transaction.
    Signed,
    /// A node has accepted it.
    Broadcast,
}

/// Waits for a transfer, or intervenes in it.
pub trait TransferSteps {
    /// Waits until an attempt has reached a stage, and returns it. Attempts are numbered from 1.
    fn await_attempt(&self, transfer: &str, number: usize, stage: AttemptStage) -> AttemptRow;

    /// Waits until a transfer's state reason, or one of its causes, has this code. Returns the
    /// transfer's details.
    fn await_reason(&self, transfer: &str, code: &str) -> TransactionDetails;

    /// Like [`Self::await_reason`], for a reason with at least these parameters.
    fn await_reason_with_params(
        &self,
        transfer: &str,
        code: &str,
        params: &Value,
    ) -> TransactionDetails;

    /// Like [`Self::await_reason`], for a reason that quotes this message from a node.
    fn await_reason_mentioning(&self, transfer: &str, fragment: &str) -> TransactionDetails;

    /// Proposes and approves a higher max fee for a stuck transfer.
    fn raise_max_fee(&self, transfer: &str, max_fee: u128);

    /// Proposes and approves the cancellation of a stuck transfer.
    fn cancel_stuck(&self, transfer: &str);

    /// Proposes and approves any fee bump or cancellation of a stuck transfer.
    fn resolve_stuck(&self, transfer: &str, action: &Value);

    /// Requests a withdrawal. Returns the IDs of the transfer and of its proposal.
    fn request_withdrawal(&self, payment: &Withdrawal) -> (String, String);
}

impl TransferSteps for Staff {
    fn await_attempt(&self, transfer: &str, number: usize, stage: AttemptStage) -> AttemptRow {
        let has_reached = |details: &TransactionDetails| {
            details.attempts.get(number - 1).is_some_and(|attempt| match stage {
                AttemptStage::Authorized => true,
                AttemptStage::Signed => attempt.signed_at.is_some(),
                AttemptStage::Broadcast => attempt.broadcast_at.is_some(),
            })
        };
        self.await_transfer(transfer, has_reached).attempts.remove(number - 1)
    }

    fn await_reason(&self, transfer: &str, code: &str) -> TransactionDetails {
        self.await_reason_with_params(transfer, code, &Value::Null)
    }

    fn await_reason_with_params(
        &self,
        transfer: &str,
        code: &str,
        params: &Value,
    ) -> TransactionDetails {
        self.await_transfer(transfer, |details| {
            has_reason(&json!(state_reason(&details.transaction)), code, params)
        })
    }

    fn await_reason_mentioning(&self, transfer: &str, fragment: &str) -> TransactionDetails {
        self.await_transfer(transfer, |details| {
            state_reason(&details.transaction)
                .is_some_and(|reason| reason.message.contains(fragment))
        })
    }

    fn raise_max_fee(&self, transfer: &str, max_fee: u128) {
        let action = json!({ "raise_max_fee": { "max_fee": max_fee.to_string() } });
        self.resolve_stuck(transfer, &action);
    }

    fn cancel_stuck(&self, transfer: &str) {
        self.resolve_stuck(transfer, &json!({ "cancel_on_chain": {} }));
    }

    fn resolve_stuck(&self, transfer: &str, action: &Value) {
        let path = format!("/transactions/{transfer}/recovery-actions");
        self.post_and_approve(&path, &json!({ "action": action }));
    }

    fn request_withdrawal(&self, payment: &Withdrawal) -> (String, String) {
        let response = self.initiator().post("/transactions", &self.request(payment));
        let Transaction { id, approval_id, .. } = response.parse();
        (id.to_string(), approval_id.expect("an approval request").to_string())
    }
}

/// Returns the fee in a finished transfer's details, in base units.
pub fn fee_paid(details: &TransactionDetails) -> u128 {
    details.transaction.fee.expect("a finished transfer").units()
}
