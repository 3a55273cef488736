//! Inspects a token's contract before the policy admits it.

use super::{EthereumNode, payment::is_call_error};
use crate::{
    ChainNode as _, NodeError, TokenInspection,
    error::absent_if,
    inspection::{Getter, inspect_contract},
    moved::units,
};
use alloy_primitives::{Bytes, U64};
use serde_json::json;
use strongroom_domain::{Address, Token};

impl EthereumNode {
    /// See [`ChainNode::inspect_token`](crate::ChainNode::inspect_token).
    pub(super) async fn inspect(&self, token: &Token) -> Result<TokenInspection, NodeError> {
        let contract = token.id.contract();
        if !self.has_code(contract).await? {
            return Ok(TokenInspection::Missing);
        }
        // At `latest`, a replica that lacks the contract would return nothing instead of an error,
        // which would pass for a token without `decimals`.
        let height = self.tip().await?.height;
        inspect_contract(&token.id, |getter| self.call_getter(contract, getter, height)).await
    }

    async fn call_getter(
        &self,
        contract: &Address,
        getter: Getter,
        height: u64,
    ) -> Result<Option<u128>, NodeError> {
        let data: Vec<u8> = getter.selector.into_iter().chain(getter.arguments).collect();
        let request = json!([{ "to": contract, "data": Bytes::from(data) }, U64::from(height)]);
        let returned: Option<Bytes> =
            absent_if(self.rpc.request("eth_call", request).await, is_call_error)?;
        Ok(returned.and_then(|data| units(&hex::encode(data))))
    }
}
