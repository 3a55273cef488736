//! Finds out why one of our Solana transactions failed, and what that cost.

use super::{ANY_VERSION, At, SolanaNode};
use crate::{ExecutionFailure, LosingOutcome, NodeError, transport::shorten};
use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_chains::{SignedTx, solana::blockhash};
use strongroom_domain::{Amount, Reason, Txid, reasons};

#[derive(Deserialize)]
struct Response {
    meta: Meta,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Meta {
    err: Value,
    /// In lamports.
    fee: u64,
    log_messages: Option<Vec<String>>,
}

impl Meta {
    fn cause(&self) -> Reason {
        let error = self.err.to_string();
        let logs = || self.log_messages.iter().flatten();
        if error.contains("ComputationalBudgetExceeded")
            || logs().any(|line| line.contains("exceeded CUs meter"))
        {
            return reasons::execution_out_of_compute_units();
        }
        let explained = logs().find_map(|line| line.strip_prefix("Program log: Error: "));
        reasons::execution_rejected(&shorten(explained.unwrap_or(&error)))
    }
}

impl SolanaNode {
    /// Returns what a signed transaction cost that didn't take effect: its fee if it failed in a
    /// finalized block, and nothing if it expired unmined. Implements
    /// [`ChainNode::losing_outcome`](crate::ChainNode::losing_outcome).
    pub(super) async fn find_lost_fee(
        &self,
        signed: &SignedTx,
    ) -> Result<LosingOutcome, NodeError> {
        const METHOD: &str = "isBlockhashValid";
        let request = json!([blockhash(signed.raw.as_slice()), { "commitment": "confirmed" }]);
        let is_valid: At<bool> = self.rpc.request(METHOD, request).await?;
        let At { context, value: status } = self.signature_status(&signed.id).await?;
        let Some(status) = status else {
            // A lagging replica lacks the transaction's block, and reports a new blockhash as invalid.
            let is_excluded = !is_valid.value
                && context.slot >= is_valid.context.slot
                && self.has_expired(signed).await == Some(true);
            return Ok(if is_excluded { LosingOutcome::Excluded } else { LosingOutcome::Pending });
        };
        if status.err.is_null() || status.confirmation_status.as_deref() != Some("finalized") {
            return Ok(LosingOutcome::Pending);
        }
        let (_, meta) = self.finalized_transaction(&signed.id).await?;
        Ok(LosingOutcome::Charged { height: status.slot, fee: Amount::new(meta.fee.into()) })
    }

    /// See [`ChainNode::failure`](crate::ChainNode::failure).
    pub(super) async fn explain_failure(
        &self,
        id: &Txid,
    ) -> Result<Option<ExecutionFailure>, NodeError> {
        let options = json!({
            "commitment": "confirmed", "encoding": "base64",
            "maxSupportedTransactionVersion": ANY_VERSION,
        });
        let response: Option<Response> =
            self.rpc.request("getTransaction", json!([id, options])).await?;
        let failed = response.map(|response| response.meta).filter(|meta| !meta.err.is_null());
        Ok(failed.map(|meta| ExecutionFailure {
            cause: meta.cause(),
            fee: Amount::new(meta.fee.into()),
        }))
    }
}
