//! Fetches the signature of one of our Starknet transactions from the chain. The event log lacks it
//! if the transaction was signed and broadcast without the server recording that.

use super::{StarknetNode, TRANSACTION_NOT_FOUND, felt::Felt};
use crate::{AttemptQuery, FoundTransaction, NodeError};
use serde::Deserialize;
use serde_json::json;

#[derive(Deserialize)]
struct Response {
    signature: Vec<Felt>,
}

impl Response {
    fn signature(self) -> Option<FoundTransaction> {
        // The account contract takes *r* and *s* as two felts each, with the low half first.
        let half = |index: usize| Some(format!("{:032x}", self.signature.get(index)?.units()?));
        FoundTransaction::from_signature(&[half(1)?, half(0)?, half(3)?, half(2)?].concat())
    }
}

impl StarknetNode {
    /// Implements [`ChainNode::find_attempt`](crate::ChainNode::find_attempt).
    pub(super) async fn find_signature(
        &self,
        query: &AttemptQuery,
    ) -> Result<Option<FoundTransaction>, NodeError> {
        let Some(id) = &query.id else { return Ok(None) };
        let hash = format!("0x{}", id.as_str().trim_start_matches('0'));
        let request = json!({ "transaction_hash": hash });
        let response: Option<Response> =
            self.find("starknet_getTransactionByHash", request, TRANSACTION_NOT_FOUND).await?;
        Ok(response.and_then(Response::signature))
    }
}
