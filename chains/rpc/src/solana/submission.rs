//! Simulates and broadcasts Solana transactions, and classifies the node's rejections. An
//! unrecognized error remains an error, and the caller retries.
//!
//! Two rejections need care. An unknown blockhash means either that the transaction has expired, or
//! that the node is behind. And each payment creates an account unique to its transfer, the
//! *receipt*: if that already exists, another attempt of the transfer has paid.

use super::{At, SolanaNode};
use crate::{
    BroadcastOutcome, NodeError, RejectionReason,
    expiry::{after_expiry, before_expiry},
    transport::shorten,
    verdict::{Verdict, interpret},
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde::Deserialize;
use serde_json::{Value, json};
use std::sync::PoisonError;
use strongroom_chains::{
    Estimate, SignedTx,
    solana::{blockhash, with_blank_signatures},
};
use strongroom_domain::{Bytes, Txid};

/// The transaction failed the preflight simulation.
const SIMULATION_FAILED: i64 = -32_002;
/// A signature is invalid, or the bytes are not a transaction.
const NO_TRANSACTION: [i64; 2] = [-32_003, -32_602];

/// Classifies a broadcast error. Matches Agave's messages, because all preflight failures share one
/// code.
fn verdict(code: i64, message: &str) -> Option<Verdict> {
    if NO_TRANSACTION.contains(&code) {
        return Some(Verdict::Rejected(RejectionReason::Invalid));
    }
    if code != SIMULATION_FAILED {
        return None;
    }
    let message = message.to_lowercase();
    let mentions = |words: &[&str]| words.iter().any(|words| message.contains(words));
    // These describe the node or the current block, not the transaction.
    if mentions(&["account in use", "would exceed max", "cluster maintenance", "program cache"]) {
        return None;
    }
    // Error 0x1 is insufficient funds. Match the whole word, because 0x11 is a frozen account.
    let mut words = message.split(|letter: char| !letter.is_alphanumeric());
    let has_code_1 = words.any(|word| word == "0x1");
    Some(if mentions(&["already been processed"]) {
        Verdict::Known
    } else if mentions(&["blockhash not found"]) {
        // The blockhash has expired, or the node is behind. `send` determines which.
        Verdict::Rejected(RejectionReason::Expired)
    } else if mentions(&["instruction 3: custom program error: 0x0"]) {
        // Instruction 3 creates the transfer's receipt. It already exists, so another attempt has
        // paid.
        Verdict::Rejected(RejectionReason::Superseded)
    } else if mentions(&["insufficient", "no record of a prior credit"]) || has_code_1 {
        Verdict::Rejected(RejectionReason::InsufficientFunds)
    } else {
        Verdict::Rejected(RejectionReason::Invalid)
    })
}

#[derive(Deserialize)]
struct Simulated {
    err: Value,
    logs: Option<Vec<String>>,
}

impl Simulated {
    fn estimate(self) -> Estimate {
        // An existing receipt isn't a failure: another attempt has paid, and the server finds it by
        // looking up the receipt.
        let has_receipt = self.err == json!({ "InstructionError": [3, { "Custom": 0 }] });
        if self.err.is_null() || has_receipt {
            return Estimate::Succeeds { gas: 0 };
        }
        let logs = self.logs.unwrap_or_default();
        let explained = logs.iter().find_map(|line| line.strip_prefix("Program log: Error: "));
        let reason = explained.map_or_else(|| self.err.to_string(), str::to_owned);
        Estimate::Fails { reason: shorten(&reason) }
    }
}

impl SolanaNode {
    /// Simulates an unsigned message, skipping signature verification and substituting the latest
    /// blockhash.
    pub(super) async fn run(&self, unsigned: &Bytes) -> Result<Estimate, NodeError> {
        let unsigned = with_blank_signatures(unsigned.as_slice());
        let options = json!({
            "encoding": "base64", "commitment": "confirmed", "sigVerify": false, "replaceRecentBlockhash": true,
        });
        let parameters = json!([STANDARD.encode(unsigned), options]);
        let simulated: At<Simulated> = self.rpc.request("simulateTransaction", parameters).await?;
        // The node chose the blockhash itself, so this doesn't concern the transaction.
        if simulated.value.err == "BlockhashNotFound" {
            return Err(self.rpc.unavailable("it doesn't know a recent block yet"));
        }
        Ok(simulated.value.estimate())
    }

    /// Implements [`ChainNode::submit`](crate::ChainNode::submit).
    pub(super) async fn send(&self, signed: &SignedTx) -> Result<BroadcastOutcome, NodeError> {
        const METHOD: &str = "sendTransaction";
        let options = json!({ "encoding": "base64", "preflightCommitment": "confirmed" });
        let request = json!([STANDARD.encode(signed.raw.as_slice()), options]);
        let response = match self.rpc.request_once::<Txid>(METHOD, request, None).await {
            Ok(id) => self.rpc.accepted(METHOD, &id, signed),
            Err(error) => interpret(error, verdict),
        };
        match self.has_expired(signed.raw.as_slice()).await {
            Some(true) => Ok(after_expiry(&self.transaction_status(&signed.id).await?)),
            Some(false) => before_expiry(&self.rpc, response?),
            // A needless replacement is safe, because both attempts create the same receipt.
            None => response,
        }
    }

    /// Returns whether the transaction's blockhash has expired, or `None` if the lookup fails.
    /// Prefers the cached height, because a lagging node also reports a new blockhash as invalid.
    pub(super) async fn has_expired(&self, raw: &[u8]) -> Option<bool> {
        let blockhash = blockhash(raw)?;
        let last = {
            let blockhashes = self.blockhashes.lock().unwrap_or_else(PoisonError::into_inner);
            blockhashes.iter().find(|(earlier, _)| *earlier == blockhash).map(|(_, last)| *last)
        };
        let options = json!({ "commitment": "confirmed" });
        if let Some(last) = last {
            let height: u64 = self.rpc.request("getBlockHeight", json!([options])).await.ok()?;
            return Some(height > last);
        }
        let is_valid: At<bool> =
            self.rpc.request("isBlockhashValid", json!([blockhash, options])).await.ok()?;
        Some(!is_valid.value)
    }
}

#[cfg(test)]
mod tests {
    use super::{Verdict, verdict};
    use crate::RejectionReason::{InsufficientFunds, Invalid, Superseded};

    #[test]
    fn an_unknown_refusal_stays_an_error() {
        let failed = |what: &str| format!("Transaction simulation failed: {what}");
        for (code, message, expected) in [
            (
                -32_002,
                failed("Blockhash not found"),
                Some(Verdict::Rejected(crate::RejectionReason::Expired)),
            ),
            (-32_002, failed("This transaction has already been processed"), Some(Verdict::Known)),
            (
                -32_002,
                failed("Error processing Instruction 3: custom program error: 0x0"),
                Some(Verdict::Rejected(Superseded)),
            ),
            (
                -32_002,
                failed("Error processing Instruction 4: custom program error: 0x1"),
                Some(Verdict::Rejected(InsufficientFunds)),
            ),
            (
                -32_002,
                failed("Error processing Instruction 5: custom program error: 0x11"),
                Some(Verdict::Rejected(Invalid)),
            ),
            (
                -32_003,
                "Transaction signature verification failure".to_owned(),
                Some(Verdict::Rejected(Invalid)),
            ),
            (-32_601, "Method not found".to_owned(), None),
            (-32_603, "Internal error".to_owned(), None),
        ] {
            assert_eq!(verdict(code, &message), expected, "{message}");
        }
    }
}
