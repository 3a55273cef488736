//! Explains why one of our EVM transactions failed.
//!
//! Receipts have no revert reason, and many nodes offer no traces. So the transaction is replayed
//! with `eth_call` on the states before and after its block. One of the two usually reproduces the
//! failure.

use super::{
    EthereumNode, RECEIPT, block::Receipt, payment::is_call_error, quantity::Quantity,
    token::TokenCall,
};
use crate::{ExecutionFailure, NodeError};
use alloy_primitives::{U64, U128};
use serde::Deserialize;
use serde_json::json;
use strongroom_domain::{Amount, Reason, Txid, reasons};

#[derive(Deserialize)]
struct SentTransaction {
    #[serde(flatten)]
    call: TokenCall,
    value: Quantity,
    gas: Quantity<u64>,
}

impl EthereumNode {
    /// See [`ChainNode::failure`](crate::ChainNode::failure).
    pub(super) async fn explain_failure(
        &self,
        id: &Txid,
    ) -> Result<Option<ExecutionFailure>, NodeError> {
        let params = json!([format!("0x{id}")]);
        let sent: Option<SentTransaction> =
            self.rpc.request("eth_getTransactionByHash", params.clone()).await?;
        let receipt: Option<Receipt> = self.rpc.request(RECEIPT, params).await?;
        let (Some(sent), Some(receipt)) = (sent, receipt) else { return Ok(None) };
        let cause = if !receipt.outcome.succeeded() {
            self.revert_cause(&sent, &receipt).await?
        } else if sent.call.has_moved(self.chain.network, &receipt.outcome.logs) == Ok(false) {
            reasons::execution_moved_no_tokens()
        } else {
            return Ok(None);
        };
        Ok(receipt.fee().map(|wei| ExecutionFailure { cause, fee: Amount::new(wei) }))
    }

    async fn revert_cause(
        &self,
        sent: &SentTransaction,
        receipt: &Receipt,
    ) -> Result<Reason, NodeError> {
        // The earlier state comes first, because the block may also revoke a call's allowance.
        let height = receipt.at().height;
        let mut replay = self.replay(sent, height.saturating_sub(1)).await;
        if matches!(replay, Ok(None)) {
            replay = self.replay(sent, height).await;
        }
        // A call that runs out of gas leaves each of its callers, such as a proxy, 1/64 of theirs
        // (EIP-150). This allows for four of them.
        let Quantity(limit) = sent.gas;
        if limit.saturating_sub(receipt.gas_used.0) > limit / 16 {
            let message = replay?;
            return Ok(message
                .as_deref()
                .map_or_else(reasons::execution_reverted, reasons::execution_rejected));
        }
        // Old contracts such as USDT reject a call with an invalid opcode or jump, which also
        // consumes all the gas.
        Ok(match replay {
            Ok(Some(message)) if message.to_lowercase().contains("invalid") => {
                reasons::execution_rejected(&message)
            }
            Ok(_) | Err(_) => reasons::execution_out_of_gas(),
        })
    }

    /// Returns the error with which the transaction fails at `height`, or `None` if it succeeds.
    async fn replay(
        &self,
        sent: &SentTransaction,
        height: u64,
    ) -> Result<Option<String>, NodeError> {
        let TokenCall { from, to, input } = &sent.call;
        let call = json!({
            "from": from, "to": to, "data": input,
            "value": U128::from(sent.value.0), "gas": U64::from(sent.gas.0),
        });
        // Without retries, so that an unavailable replay doesn't hold back what the receipt shows.
        let params = json!([call, U64::from(height)]);
        match self.rpc.request_once::<String>("eth_call", params, None).await {
            Ok(_) => Ok(None),
            Err(NodeError::Rejected { code, message, .. }) if is_call_error(code, &message) => {
                Ok(Some(message))
            }
            Err(error) => Err(error),
        }
    }
}
