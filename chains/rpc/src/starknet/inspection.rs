//! Checks a token's contract before the policy admits it, and our account class before a wallet
//! uses it.

use super::{
    CONTRACT_NOT_FOUND, StarknetNode,
    account::{CALL, CONTRACT_FAILS},
    at,
    felt::Felt,
};
use crate::{NodeError, TokenInspection};
use serde_json::{Map, Value, json};
use strongroom_chains::starknet::{account_class, felt, keccak};
use strongroom_domain::Token;

const CLASS_HASH_NOT_FOUND: i64 = 28;

impl StarknetNode {
    /// See [`ChainNode::inspect_token`](crate::ChainNode::inspect_token).
    pub(super) async fn inspect(&self, token: &Token) -> Result<TokenInspection, NodeError> {
        let contract = self.word(token.id.contract())?;
        let height = self.last_block().await?.at().height;
        let call = json!({
            "contract_address": felt(&contract),
            "entry_point_selector": felt(&keccak(b"decimals")),
            "calldata": [],
        });
        let request = json!({ "request": call, "block_id": at(height) });
        let returned = match self.find::<Vec<Felt>>(CALL, request, CONTRACT_NOT_FOUND).await {
            Ok(Some(returned)) => returned,
            Ok(None) => return Ok(TokenInspection::Missing),
            Err(NodeError::Rejected { code, .. }) if CONTRACT_FAILS.contains(&code) => Vec::new(),
            Err(error) => return Err(error),
        };
        let decimals = returned.first().copied().and_then(Felt::units);
        // The decimals are required, because an ERC-721 collection has the same `balance_of`.
        if decimals.is_none()
            || self.balance(token.id.contract(), &contract, height).await?.is_none()
        {
            return Ok(TokenInspection::OtherStandard);
        }
        Ok(TokenInspection::Found { decimals })
    }

    /// See [`ChainNode::missing_account_class`](crate::ChainNode::missing_account_class).
    pub(super) async fn undeclared_account_class(&self) -> Result<Option<String>, NodeError> {
        let hash = felt(&account_class(self.network));
        let request = json!({ "block_id": "latest", "class_hash": hash });
        let class: Option<Map<String, Value>> =
            self.find("starknet_getClass", request, CLASS_HASH_NOT_FOUND).await?;
        Ok(class.is_none().then_some(hash))
    }
}
