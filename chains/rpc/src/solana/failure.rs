//! Finds out why one of our Solana transactions failed, and what that cost.

use super::{ANY_VERSION, At, SolanaNode, receipt::Wanted};
use crate::{ExecutionFailure, LosingOutcome, NodeError, transport::shorten};
use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_chains::solana::{blockhash, receipt, with_blank_signatures};
use strongroom_domain::{Amount, Bytes, Reason, Txid, reasons};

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
    /// Returns what an attempt cost that didn't take effect: its fee if it failed in a finalized
    /// block, and nothing if it expired unmined. Implements
    /// [`ChainNode::losing_outcome`](crate::ChainNode::losing_outcome).
    ///
    /// The server can withhold a signature, which is also the txid. So this searches the history of
    /// the transfer's receipt for the message, which the chain executes at most once.
    pub(super) async fn find_lost_fee(&self, unsigned: &Bytes) -> Result<LosingOutcome, NodeError> {
        let raw = with_blank_signatures(unsigned.as_slice());
        // Signers sign nothing that lacks a receipt.
        let Some(account) = receipt(&raw) else { return Ok(LosingOutcome::Excluded) };
        // Expiry is read first, so that the history has every block that could include the attempt.
        let expired_at = self.final_expiry(&raw).await?;
        let wanted = Wanted::Failure(unsigned.clone());
        if let Some(failed) = self.search_receipt(&account, &wanted, expired_at).await? {
            return Ok(LosingOutcome::Charged { height: failed.slot, fee: failed.fee });
        }
        Ok(if expired_at.is_some() { LosingOutcome::Excluded } else { LosingOutcome::Pending })
    }

    /// Returns a finalized slot after which no block can include the transaction, if there is one.
    async fn final_expiry(&self, raw: &[u8]) -> Result<Option<u64>, NodeError> {
        let validity = |commitment: &'static str| {
            let request = json!([blockhash(raw), { "commitment": commitment }]);
            self.rpc.request::<At<bool>>("isBlockhashValid", request)
        };
        // A blockhash is also invalid in the blocks before its own, so the newest block comes first.
        if validity("processed").await?.value || self.has_expired(raw).await != Some(true) {
            return Ok(None);
        }
        let At { context, value: is_valid } = validity("finalized").await?;
        Ok((!is_valid).then_some(context.slot))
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
