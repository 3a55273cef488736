//! Looks a native token up before the policy admits it.

use super::CardanoNode;
use crate::{NodeError, TokenInspection};
use serde_json::{Map, Value};
use strongroom_domain::Token;

impl CardanoNode {
    /// See [`ChainNode::inspect_token`](crate::ChainNode::inspect_token).
    pub(super) async fn inspect(&self, token: &Token) -> Result<TokenInspection, NodeError> {
        let path = format!("assets/{}", token.id.contract());
        let asset: Option<Map<String, Value>> = self.find(&path).await?;
        let Some(asset) = asset else { return Ok(TokenInspection::Missing) };
        // The ledger has no decimals. Issuers publish them in the token registry (CIP-26), or in a
        // datum (CIP-68).
        let published = |source: &str| asset.get(source)?.get("decimals")?.as_u64();
        let decimals = published("metadata").or_else(|| published("onchain_metadata"));
        Ok(TokenInspection::Found { decimals: decimals.map(u128::from) })
    }
}
