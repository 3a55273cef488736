//! Estimates the fees for planning an EVM transaction: EIP-1559 gas prices, plus Optimism's L1 data
//! fee and operator fee.
//!
//! The transfer's max fee is not applied here, but later, during planning.

use super::{
    EthereumNode,
    quantity::{Quantity, parse_returned},
};
use crate::{NodeError, transport::ChainIdCheck};
use alloy_primitives::{Bytes, U256};
use alloy_sol_types::{SolCall, sol};
use serde::Deserialize;
use serde_json::json;
use strongroom_chains::{Estimate, ethereum::EthereumTxParams};
use strongroom_domain::{Network, NetworkClass, Priority};

sol! {
    /// The fee getters of Optimism's `GasPriceOracle` predeploy.
    interface IGasPriceOracle {
        /// The cost of publishing an unsigned transaction of `size` bytes on Ethereum.
        function getL1FeeUpperBound(uint256 size) returns (uint256);
        /// The operator fee for this much gas.
        function getOperatorFee(uint256 gas) returns (uint256);
    }
}

/// The address of Optimism's `GasPriceOracle` predeploy.
const ORACLE: &str = "0x420000000000000000000000000000000000000F";
/// The maximum size of an unsigned EIP-1559 transfer: 21 bytes for the destination, 9 or 17 for
/// each of six integers, 70 for the token calldata, and 4 for the rest.
///
/// An ERC-721 or ERC-1155 transfer takes up to 130 more. Those aren't counted, because planning
/// reserves twice the cost of this size.
const UNSIGNED_BYTES: u64 = 173;
/// The gas for which the operator fee is estimated. The sender must afford that fee for the whole
/// gas limit, so this is the limit of a token transfer.
const OPERATOR_FEE_GAS: u64 = 100_000;

/// The number of recent blocks whose tips are sampled.
const TIP_BLOCKS: usize = 20;
/// The percentiles of a block's tips, weighted by gas, for low, medium and high priority.
const TIP_PERCENTILES: [u8; 3] = [10, 50, 90];

/// Returns the median of the recent blocks' tips for `priority`, so that a few blocks with extreme
/// tips change nothing. `None` if most blocks are empty or pay no tips, which leaves nothing to outbid.
fn market_tip(blocks: &[Vec<Quantity>], priority: Priority) -> Option<u128> {
    let [low, medium, high] = [0, 1, 2].map(|column: usize| {
        let mut tips: Vec<u128> =
            blocks.iter().filter_map(|tips| Some(tips.get(column)?.0)).collect();
        tips.sort_unstable();
        tips.into_iter().nth_back(TIP_BLOCKS / 2).filter(|tip| *tip > 0)
    });
    let medium = medium?;
    Some(match priority {
        // Block builders include their own transactions without a tip, but wouldn't include ours.
        Priority::Low => low.unwrap_or(medium),
        Priority::Medium => medium,
        Priority::High => high.unwrap_or(medium),
    })
}

impl EthereumNode {
    /// Returns the current fee parameters for a transaction of this priority.
    pub async fn fee_suggestion(&self, priority: Priority) -> Result<EthereumTxParams, NodeError> {
        #[derive(Deserialize)]
        struct History {
            /// The base fees of the requested blocks and the next. Right after a block, anvil
            /// returns only the latter.
            #[serde(rename = "baseFeePerGas")]
            base_fees: Vec<Quantity>,
            /// For each block, the tips at [`TIP_PERCENTILES`].
            reward: Option<Vec<Vec<Quantity>>>,
        }
        const METHOD: &str = "eth_feeHistory";
        let params = json!([format!("{TIP_BLOCKS:#x}"), "latest", TIP_PERCENTILES]);
        let history: History = self.rpc.request(METHOD, params).await?;
        let Some(Quantity(next_base_fee)) = history.base_fees.last().copied() else {
            return Err(self.rpc.malformed(METHOD, "no base fee for the next block"));
        };
        let priority_fee = match market_tip(&history.reward.unwrap_or_default(), priority) {
            Some(tip) => tip,
            None => self.rpc.request::<Quantity>("eth_maxPriorityFeePerGas", json!([])).await?.0,
        };
        let gas = plain_payment_gas(self).await?;
        let l1_fee = IGasPriceOracle::getL1FeeUpperBoundCall { size: U256::from(UNSIGNED_BYTES) };
        let publishing = call_oracle(self, l1_fee, "latest").await?;
        let operating = operator_fee(self, OPERATOR_FEE_GAS, "latest").await?;
        let other_costs = publishing.saturating_add(operating);
        Ok(EthereumTxParams { next_base_fee, priority_fee, gas, other_costs })
    }
}

/// Returns the check that a custom network's name has the right fee model. With the wrong one, every
/// transaction would cost more than was planned, or none could be planned.
pub(super) fn fee_model_check(network: Network) -> Option<ChainIdCheck> {
    fn fee_model(has_oracle: bool) -> String {
        format!("fee model `{}`", if has_oracle { "op" } else { "evm" })
    }
    (network.class() == NetworkClass::Custom).then(|| ChainIdCheck {
        method: "eth_getCode",
        params: json!([ORACLE, "latest"]),
        read: |code| Some(fee_model(code.as_str()? != "0x")),
        expected: fee_model(!network.caps_costs()),
    })
}

/// Returns the operator fee that Optimism charged for `gas` at `height`, which receipts omit.
///
/// A later, higher price would overstate the fee, and the excess would be credited as a surplus. So
/// if the node has pruned the block's state, this fails unless the current operator fee is zero.
pub(super) async fn paid_operator_fee(
    node: &EthereumNode,
    gas: u64,
    height: u64,
) -> Result<u128, NodeError> {
    match operator_fee(node, gas, &format!("{height:#x}")).await {
        Err(error @ NodeError::Rejected { .. }) => {
            if operator_fee(node, gas, "latest").await? == 0 { Ok(0) } else { Err(error) }
        }
        fee => fee,
    }
}

async fn operator_fee(node: &EthereumNode, gas: u64, block: &str) -> Result<u128, NodeError> {
    call_oracle(node, IGasPriceOracle::getOperatorFeeCall { gas: U256::from(gas) }, block).await
}

/// Calls a fee getter of [`ORACLE`], which exists only on networks like Optimism. Returns 0
/// elsewhere, where gas is the only cost and the transaction itself caps it.
async fn call_oracle(
    node: &EthereumNode,
    function: impl SolCall,
    block: &str,
) -> Result<u128, NodeError> {
    const METHOD: &str = "eth_call";
    if node.chain.network.caps_costs() {
        return Ok(0);
    }
    let call = json!({ "to": ORACLE, "data": Bytes::from(function.abi_encode()) });
    let response: String = node.rpc.request(METHOD, json!([call, block])).await?;
    let amount = parse_returned(&response);
    amount.ok_or_else(|| node.rpc.malformed(METHOD, "it is not an amount of at most 128 bits"))
}

/// Estimates the gas of a cancellation, by simulating a zero-value self-send.
async fn plain_payment_gas(node: &EthereumNode) -> Result<u64, NodeError> {
    const ZERO_ADDRESS: &str = "0x0000000000000000000000000000000000000000";
    match node
        .estimate_gas(&json!({ "from": ZERO_ADDRESS, "to": ZERO_ADDRESS, "value": "0x0" }))
        .await?
    {
        Estimate::Succeeds { gas } => Ok(gas),
        Estimate::Fails { reason } => Err(node.rpc.malformed("eth_estimateGas", &reason)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::serve;
    use strongroom_chains::ethereum::Chain;

    /// Returns the tips for each priority if `count` blocks have the `usual` ones, and the rest
    /// have extreme ones.
    fn tips(usual: [u128; 3], count: usize) -> [Option<u128>; 3] {
        let mut blocks = vec![usual.map(Quantity).to_vec(); count];
        blocks.resize(TIP_BLOCKS, vec![Quantity(u128::MAX); 3]);
        [Priority::Low, Priority::Medium, Priority::High].map(|level| market_tip(&blocks, level))
    }

    #[test]
    fn each_priority_pays_the_median_of_its_percentile() {
        assert_eq!(tips([1, 5, 9], 10), [Some(1), Some(5), Some(9)]);
        assert_eq!(tips([0, 5, 9], 20), [Some(5), Some(5), Some(9)]);
        assert_eq!(tips([0, 0, 0], 10), [None; 3]);
        assert_eq!(market_tip(&[], Priority::High), None);
    }

    #[tokio::test]
    async fn a_paid_operator_fee_is_never_priced_at_a_later_block() {
        let word = |wei: u8| json!(format!("0x{wei:064x}"));
        let pruned = json!({ "code": -32_000, "message": "missing trie node" });
        for (then, now, expected) in
            [(word(3), 9, Some(3)), (pruned.clone(), 0, Some(0)), (pruned, 9, None)]
        {
            let responses =
                vec![("eth_chainId", json!("0xa")), ("latest", word(now)), ("eth_call", then)];
            let chain = Chain::for_network(Network::OPTIMISM).unwrap();
            let node = EthereumNode::new(serve(responses).await, chain).unwrap();
            assert_eq!(paid_operator_fee(&node, 21_000, 5).await.ok(), expected);
        }
    }
}
