//! Broadcasts Tron transactions and classifies the node's rejections. An unrecognized code is
//! reported as an unavailable node, and the caller retries.
//!
//! When a transaction expires, the server creates another for the same payment. If the first could
//! still be included, the payee would be paid twice. So a transaction is reported as expired only
//! once a final block is later than its expiry.

use super::TronNode;
use crate::{
    BroadcastOutcome, NodeError, RejectionReason,
    expiry::{after_expiry, before_expiry},
    verdict::Verdict,
};
use serde::Deserialize;
use serde_json::json;
use strongroom_chains::{SignedTx, tron::expires_ms};

const METHOD: &str = "wallet/broadcasthex";
/// The message for a duplicate that is in a block, and not only in the node's cache of broadcasts.
const IN_BLOCK: &str = "Dup transaction";

#[derive(Deserialize)]
struct Response {
    #[serde(default)]
    result: bool,
    /// A `response_code` from java-tron's `api.proto`.
    #[serde(default)]
    code: String,
    #[serde(default)]
    message: String,
    #[serde(default)]
    txid: String,
}

fn verdict(code: &str, message: &str) -> Option<Verdict> {
    Some(match code {
        "DUP_TRANSACTION_ERROR" => Verdict::Known,
        // It has expired, or the node doesn't know its reference block. `send` determines which.
        "TRANSACTION_EXPIRATION_ERROR" | "TAPOS_ERROR" => {
            Verdict::Rejected(RejectionReason::Expired)
        }
        "BANDWITH_ERROR" => Verdict::Rejected(RejectionReason::InsufficientFunds),
        "CONTRACT_VALIDATE_ERROR"
            if ["not sufficient", "no OwnerAccount", "does not exist"]
                .iter()
                .any(|words| message.contains(words)) =>
        {
            Verdict::Rejected(RejectionReason::InsufficientFunds)
        }
        "SIGERROR"
        | "CONTRACT_VALIDATE_ERROR"
        | "CONTRACT_EXE_ERROR"
        | "TOO_BIG_TRANSACTION_ERROR" => Verdict::Rejected(RejectionReason::Invalid),
        // For example, the node is busy or has no peers.
        _ => return None,
    })
}

impl TronNode {
    /// Implements [`ChainNode::submit`](crate::ChainNode::submit).
    pub(super) async fn send(&self, signed: &SignedTx) -> Result<BroadcastOutcome, NodeError> {
        let request = json!({ "transaction": signed.raw });
        let response = self.rpc.request_once::<Response>(METHOD, request, None).await;
        // This outranks a lookup, which a lagging replica may serve.
        let is_mined = response.as_ref().is_ok_and(|response| response.message.contains(IN_BLOCK));
        if !is_mined && self.has_expired(signed).await == Ok(true) {
            return Ok(after_expiry(&self.transaction_status(&signed.id).await?));
        }
        before_expiry(&self.rpc, self.broadcast_outcome(signed, response?)?)
    }

    fn broadcast_outcome(
        &self,
        signed: &SignedTx,
        response: Response,
    ) -> Result<BroadcastOutcome, NodeError> {
        let Response { result, code, message, txid } = response;
        if result {
            return self.rpc.accepted(METHOD, &txid.into(), signed);
        }
        let unavailable = || self.rpc.unavailable(format!("{code}: {message}"));
        Ok(verdict(&code, &message).ok_or_else(unavailable)?.with_message(&message))
    }

    /// Returns whether a final block is later than the transaction's expiry. The wall clock won't
    /// do: if the chain halts, its time stands still, and it can include an old transaction when it
    /// resumes.
    async fn has_expired(&self, signed: &SignedTx) -> Result<bool, NodeError> {
        let last_ms = self.last_block().await?.time_ms();
        Ok(expires_ms(signed.raw.as_slice()).is_some_and(|expires_ms| expires_ms < last_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::{Verdict, verdict};
    use crate::RejectionReason::{InsufficientFunds, Invalid};

    #[test]
    fn an_unknown_refusal_stays_an_error() {
        let poor =
            "Contract validate error : Validate TransferContract error, balance is not sufficient.";
        for (code, message, expected) in [
            ("DUP_TRANSACTION_ERROR", "Dup transaction.", Some(Verdict::Known)),
            (
                "TRANSACTION_EXPIRATION_ERROR",
                "Transaction expired",
                Some(Verdict::Rejected(crate::RejectionReason::Expired)),
            ),
            (
                "TAPOS_ERROR",
                "Tapos check error.",
                Some(Verdict::Rejected(crate::RejectionReason::Expired)),
            ),
            ("CONTRACT_VALIDATE_ERROR", poor, Some(Verdict::Rejected(InsufficientFunds))),
            ("CONTRACT_VALIDATE_ERROR", "Invalid toAddress!", Some(Verdict::Rejected(Invalid))),
            ("SIGERROR", "Validate signature error", Some(Verdict::Rejected(Invalid))),
            ("SERVER_BUSY", "Server busy.", None),
            ("BLOCK_UNSOLIDIFIED", "Block unsolidified.", None),
            ("OTHER_ERROR", "Error: null", None),
        ] {
            assert_eq!(verdict(code, message), expected, "{code}: {message}");
        }
    }
}
