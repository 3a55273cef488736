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
        // Invalid nonce: another transaction has used it, or an earlier one is missing.
        52 => Verdict::Rejected(RejectionReason::Superseded),
        // The gas limit or price is too low, or a replacement offers less than 10% more.
        53 | 64 | 65 => Verdict::Rejected(RejectionReason::FeeTooLow),
        54 => Verdict::Rejected(RejectionReason::InsufficientFunds),
        // Signature validation failed, the sender is not an account, or the version is unsupported.
        55 | 58 | 61 => Verdict::Rejected(RejectionReason::Invalid),
        _ => return None,
    })
}

/// Classifies an error by the sequencer's own message. Nodes pass it on under codes that don't
/// distinguish a low gas price from an invalid signature.
fn sequencer_verdict(message: &str) -> Option<Verdict> {
    const CAUSES: [(&str, RejectionReason); 4] = [
        ("is lower than the actual gas price", RejectionReason::FeeTooLow),
        ("is below the required threshold", RejectionReason::FeeTooLow),
        ("exceed balance", RejectionReason::InsufficientFunds),
        ("Invalid transaction nonce", RejectionReason::Superseded),
    ];
    let (_, reason) = CAUSES.into_iter().find(|(cause, _)| message.contains(cause))?;
    Some(Verdict::Rejected(reason))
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
            // If a first payment comes without its deployment, none will follow.
            && (submission.first.is_some() || submission.payment.get("nonce") != Some(&json!("0x1")))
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
            Err(error) => {
                interpret(error, |code, message| sequencer_verdict(message).or(verdict(code)))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{StarknetNode, Verdict, verdict};
    use crate::RejectionReason::{FeeTooLow, InsufficientFunds, Invalid, Superseded};
    use crate::tests::serve;
    use serde_json::json;
    use strongroom_domain::Network;

    #[tokio::test]
    async fn a_low_gas_price_is_recognized_under_any_code() {
        let below_block = "Resource bounds were not satisfied: Max L1Gas price (1) is lower than \
                           the actual gas price: 1000000000.";
        let below_gateway = "Transaction L2 gas price 99 is below the required threshold 100.";
        let unfunded = "Resources bounds ({ l1_gas: { max_amount: 0, max_price_per_unit: \
                        241024510421337 }, l2_gas: { max_amount: 3699036, max_price_per_unit: \
                        55263383409 }, l1_data_gas: { max_amount: 672, max_price_per_unit: \
                        975412510357 } }) exceed balance (0).";
        for (code, message, data, expected) in [
            (-1, below_block, None, FeeTooLow),
            (55, "Account validation failed", Some(below_block), FeeTooLow),
            (63, "An unexpected error occurred", Some(below_gateway), FeeTooLow),
            (55, "Account validation failed", Some(unfunded), InsufficientFunds),
            (55, "Account validation failed", Some("invalid signature"), Invalid),
        ] {
            let error = json!({ "code": code, "message": message, "data": data });
            let responses =
                vec![("starknet_chainId", json!("0x534e5f4d41494e")), ("starknet_add", error)];
            let node = StarknetNode::new(serve(responses).await, Network::STARKNET).unwrap();
            let outcome = node.submit_one(&json!({ "type": "INVOKE" }), None).await.unwrap();
            assert!(outcome.is_rejected_as(expected), "{outcome:?}");
        }
    }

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
