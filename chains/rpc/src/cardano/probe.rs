//! Checks that a server implements the parts of the Blockfrost API that the client needs.
//!
//! A missing route and a missing resource both return 404, so each route is called with something
//! that is known to exist. That isn't possible for `/scripts`.

use super::{BlockResponse, CardanoNode};
use crate::{ChainNode as _, NodeError, hash::Hash};
use serde_json::{Value, json};
use strongroom_domain::Priority;

/// How many blocks are searched for a transaction. Without one, its routes aren't probed.
const MAX_BLOCKS: usize = 50;

impl CardanoNode {
    /// Calls each required route, and returns the first error.
    pub(super) async fn probe_routes(&self) -> Result<(), NodeError> {
        const SUBMIT: &str = "tx/submit";
        self.tx_params(Priority::Medium).await?;
        let (status, _) = self.rpc.post(SUBMIT, "application/cbor", Vec::new()).await?;
        if matches!(status, 404 | 405 | 501) {
            return Err(self.rpc.rejected(SUBMIT, status.into(), "not implemented"));
        }
        let (tip, _) = self.last_block().await?;
        self.require(&format!("blocks/{}", tip.hash)).await?;
        for height in (0..=tip.height).rev().take(MAX_BLOCKS) {
            let BlockResponse { hash: Hash(hash), .. } =
                self.rpc.request(&format!("blocks/{height}"), json!({})).await?;
            let involved = self.require(&format!("blocks/{hash}/addresses")).await?;
            if let Some(id) = involved.pointer("/0/transactions/0/tx_hash").and_then(Value::as_str)
            {
                return self.probe_transaction(id).await;
            }
        }
        Ok(())
    }

    async fn probe_transaction(&self, id: &str) -> Result<(), NodeError> {
        self.require(&format!("txs/{id}")).await?;
        let contents = self.require(&format!("txs/{id}/utxos")).await?;
        if let Some(address) = contents.pointer("/outputs/0/address").and_then(Value::as_str) {
            self.require(&format!("addresses/{address}/utxos")).await?;
        }
        Ok(())
    }

    /// Fetches a resource that must exist.
    async fn require(&self, path: &str) -> Result<Value, NodeError> {
        self.rpc.request(path, json!({})).await
    }
}

#[cfg(test)]
mod tests {
    use crate::{CardanoNode, NodeError, tests::serve};
    use serde_json::json;
    use strongroom_domain::Network;

    #[tokio::test]
    async fn each_missing_route_is_named() {
        let block = json!({ "hash": "ab".repeat(32), "height": 5, "slot": 1 });
        let routes = [
            ("parameters", json!({ "min_fee_a": 1, "min_fee_b": 1, "coins_per_utxo_size": "1" })),
            ("tx/submit", json!({ "bare_status": 400 })),
            ("ab/addresses", json!([{ "transactions": [{ "tx_hash": "cd" }] }])),
            ("blocks/latest", block.clone()),
            ("blocks/5", block.clone()),
            ("blocks/ab", block),
            ("txs/cd/utxos", json!({ "outputs": [{ "address": "addr1" }] })),
            ("txs/cd", json!({})),
            ("addresses/addr1/utxos", json!([])),
        ];
        for missing in routes.iter().map(|(route, _)| Some(*route)).chain([None]) {
            let mut responses = vec![("/genesis", json!({ "network_magic": 764_824_073 }))];
            responses.extend(missing.map(|route| (route, json!({ "bare_status": 404 }))));
            responses.extend(routes.clone());
            let node = CardanoNode::new(serve(responses).await, Network::CARDANO).unwrap();
            match (node.probe_routes().await, missing) {
                (Err(NodeError::Rejected { method, .. }), Some(route)) => {
                    assert!(method.contains(route), "{method}");
                }
                other => assert_eq!(other, (Ok(()), None)),
            }
        }
    }
}
