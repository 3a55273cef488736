//! Determines the current fees: those of EIP-1559, and what Optimism charges besides gas. The
//! transfer's max fee is applied later.

use super::{
    EthereumNode,
    quantity::{Quantity, parse_returned},
};
use crate::NodeError;
use alloy_primitives::{Bytes, U256};
use alloy_sol_types::{SolCall, sol};
use serde::Deserialize;
use serde_json::json;
use strongroom_chains::{Estimate, ethereum::EthereumTxParams};

sol! {
    /// The fee getters of Optimism's `GasPriceOracle` predeploy.
    interface IGasPriceOracle {
        /// The cost of publishing an unsigned transaction of `size` bytes on Ethereum.
        function getL1FeeUpperBound(uint256 size) returns (uint256);
        /// The operator fee for this much gas.
        function getOperatorFee(uint256 gas) returns (uint256);
    }
}

/// Optimism's contract `GasPriceOracle`.
const ORACLE: &str = "0x420000000000000000000000000000000000000F";
/// The maximum size of an unsigned payment (EIP-1559): 21 for the destination, 9 or 17 for each of
/// six numbers, 70 for the call that moves a token, and 4 for the rest. A payment of an NFT or another
/// item has up to 130 more. They aren't counted, because plans reserve twice the price of these bytes.
const UNSIGNED_BYTES: u64 = 173;

impl EthereumNode {
    /// The current fees for a confirmation in one of the next blocks.
    pub async fn fee_suggestion(&self) -> Result<EthereumTxParams, NodeError> {
        #[derive(Deserialize)]
        struct History {
            /// The base fees of the requested block and of the next one. Right after a block, anvil has only the last.
            #[serde(rename = "baseFeePerGas")]
            base_fees: Vec<Quantity>,
        }
        const METHOD: &str = "eth_feeHistory";
        let history: History = self.rpc.request(METHOD, json!(["0x1", "latest", []])).await?;
        let Some(Quantity(next_base_fee)) = history.base_fees.last().copied() else {
            return Err(self.rpc.malformed(METHOD, "no base fee for the next block"));
        };
        let Quantity(priority_fee) =
            self.rpc.request("eth_maxPriorityFeePerGas", json!([])).await?;
        let gas = plain_payment_gas(self).await?;
        let l1_fee = IGasPriceOracle::getL1FeeUpperBoundCall { size: U256::from(UNSIGNED_BYTES) };
        let publishing = ask_oracle(self, l1_fee).await?;
        let other_costs = publishing.saturating_add(operator_fee(self, gas).await?);
        Ok(EthereumTxParams { next_base_fee, priority_fee, gas, other_costs })
    }
}

/// The operator's fee for a transaction, which its receipt lacks. Uses the current price, because
/// few nodes know earlier states and the price rarely changes.
pub(super) async fn operator_fee(node: &EthereumNode, gas: u64) -> Result<u128, NodeError> {
    ask_oracle(node, IGasPriceOracle::getOperatorFeeCall { gas: U256::from(gas) }).await
}

/// Calls a function of [`ORACLE`], which only networks like Optimism have. Returns 0 on all others: gas is
/// everything that a transaction pays there, and the transaction limits it.
async fn ask_oracle(node: &EthereumNode, function: impl SolCall) -> Result<u128, NodeError> {
    const METHOD: &str = "eth_call";
    if node.chain.network.caps_costs() {
        return Ok(0);
    }
    let call = json!({ "to": ORACLE, "data": Bytes::from(function.abi_encode()) });
    let response: String = node.rpc.request(METHOD, json!([call, "latest"])).await?;
    let amount = parse_returned(&response);
    amount.ok_or_else(|| node.rpc.malformed(METHOD, "it is not an amount of at most 128 bits"))
}

/// The gas of a payment to an account without code, estimated for a payment of 0.
async fn plain_payment_gas(node: &EthereumNode) -> Result<u64, NodeError> {
    const NOBODY: &str = "0x0000000000000000000000000000000000000000";
    match node.try_call(&json!({ "from": NOBODY, "to": NOBODY, "value": "0x0" })).await? {
        Estimate::Succeeds { gas } => Ok(gas),
        Estimate::Fails { reason } => Err(node.rpc.malformed("eth_estimateGas", &reason)),
    }
}
