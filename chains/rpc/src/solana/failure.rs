//! Explains why one of our Solana transactions failed, as soon as a confirmed block has it.

use super::{ANY_VERSION, SolanaNode};
use crate::{ExecutionFailure, NodeError, transport::shorten};
use serde::Deserialize;
use serde_json::{Value, json};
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
