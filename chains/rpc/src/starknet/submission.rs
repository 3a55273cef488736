//! Broadcasts Starknet transactions and classifies the node's rejections. An unrecognized error
//! remains an error, and the caller retries.
//!
//! An account is a contract that must be deployed before it can pay. With an account's first
//! payment, signers therefore also sign its deployment, and a substitute that uses up nonce 0 in
//! case a third party has already deployed the account.

use super::{StarknetNode, felt::Felt};
use crate::{
    BroadcastOutcome, BroadcastRejection, NodeError, RejectionReason,
    verdict::{Verdict, interpret},
};
use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_chains::{
    SignedTx,
    starknet::{AccountDeployment, Word, submission},
};

#[derive(Deserialize)]
struct Response {
    transaction_hash: Felt,
}

/// Classifies a broadcast error by its code in the Starknet JSON-RPC specification.
const fn verdict(code: i64) -> Option<Verdict> {
    Some(match code {
        59 => Verdict::Known,
        // Invalid nonce: another transaction has used it.
        52 => Verdict::Rejected(RejectionReason::Superseded),
        // The gas limit or price is too low, or a replacement offers less than 10% more.
        53 | 64 | 65 => Verdict::Rejected(RejectionReason::FeeTooLow),
        54 => Verdict::Rejected(RejectionReason::InsufficientFunds),
        // Signature validation failed, the sender is not an account, or the version is unsupported.
        55 | 58 | 61 => Verdict::Rejected(RejectionReason::Invalid),
        _ => return None,
    })
}

impl StarknetNode {
    /// Broadcasts a payment, preceded by the account's deployment if it is the first. Nodes accept
    /// the two back to back.
    pub(super) async fn send(&self, signed: &SignedTx) -> Result<BroadcastOutcome, NodeError> {
        let Some(submission) = submission(self.network, signed.raw.as_slice()) else {
            return Err(self.rpc.malformed("submission", "cannot decode the signed transaction"));
        };
        if let Some(first) = &submission.first
            && let BroadcastOutcome::Rejected(rejection) = self.deploy(&submission.from, first).await?
            // If it is superseded, another transaction has used nonce 0, and the payment can
            // follow.
            && rejection.reason != RejectionReason::Superseded
        {
            return Ok(BroadcastOutcome::Rejected(rejection));
        }
        let submitted = self.submit_one(&submission.payment, Some(signed)).await?;
        if let BroadcastOutcome::Rejected(BroadcastRejection {
            reason: RejectionReason::Invalid,
            message,
        }) = &submitted
            && self.nonce(&submission.from, &json!("latest")).await?.is_none()
        {
            // The node hasn't executed the deployment yet, so the payment itself isn't invalid.
            let reason = format!("the account isn't deployed yet: {message}");
            return Err(self.rpc.unavailable(reason));
        }
        Ok(submitted)
    }

    /// Deploys the account, or uses up nonce 0 if a third party has deployed it.
    async fn deploy(
        &self,
        account: &Word,
        first: &AccountDeployment,
    ) -> Result<BroadcastOutcome, NodeError> {
        match self.nonce(account, &json!("latest")).await? {
            None => self.submit_one(&first.deployment, None).await,
            Some(0) => self.submit_one(&first.instead, None).await,
            Some(_) => Ok(BroadcastOutcome::AlreadyKnown),
        }
    }

    /// Broadcasts one transaction. If `signed` is given, the node must report the same txid.
    async fn submit_one(
        &self,
        transaction: &Value,
        signed: Option<&SignedTx>,
    ) -> Result<BroadcastOutcome, NodeError> {
        let (method, request) = if transaction["type"] == "DEPLOY_ACCOUNT" {
            let request = json!({ "deploy_account_transaction": transaction });
            ("starknet_addDeployAccountTransaction", request)
        } else {
            ("starknet_addInvokeTransaction", json!({ "invoke_transaction": transaction }))
        };
        match self.rpc.request_once(method, request, None).await {
            Ok(Response { transaction_hash }) => {
                let Some(signed) = signed else { return Ok(BroadcastOutcome::Accepted) };
                self.rpc.accepted(method, &transaction_hash.id().into(), signed)
            }
            Err(error) => interpret(error, |code, _| verdict(code)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Verdict, verdict};
    use crate::RejectionReason::{FeeTooLow, InsufficientFunds, Invalid, Superseded};

    #[test]
    fn an_unknown_refusal_stays_an_error() {
        for (code, expected) in [
            (59, Some(Verdict::Known)),
            (52, Some(Verdict::Rejected(Superseded))),
            (53, Some(Verdict::Rejected(FeeTooLow))),
            (64, Some(Verdict::Rejected(FeeTooLow))),
            (54, Some(Verdict::Rejected(InsufficientFunds))),
            (55, Some(Verdict::Rejected(Invalid))),
            (63, None),
            (-32603, None),
        ] {
            assert_eq!(verdict(code), expected, "{code}");
        }
    }
}
