//! Response types for EVM blocks and transaction receipts.
//!
//! Third-party receipts are parsed as a minimal [`Outcome`], so that an unusual one can't block the
//! deposits in its block. Receipts of our own transactions are parsed as a [`Receipt`], which adds
//! the fee. Nothing is verified here: validation is left to the node.

use serde::Deserialize;
use strongroom_chains::parse_address;
use strongroom_domain::deposit::BlockRef;
use strongroom_domain::{Address, BlockHash, Network, Txid};

use super::quantity::Quantity;
use super::token::Log;
use crate::error::ResponseError;
use crate::hash::Hash;
use crate::moved::units;

/// The sender and recipient of Polygon's state-sync transactions, which nodes list but may not trace.
pub(super) const ZERO_ADDRESS: &str = "0x0000000000000000000000000000000000000000";

/// A block of the best chain.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Block {
    pub(super) number: Quantity<u64>,
    pub(super) hash: Hash<BlockHash>,
    pub(super) parent_hash: Hash<BlockHash>,
    pub(super) transactions: Vec<Transaction>,
}

#[derive(Deserialize)]
pub(super) struct Transaction {
    pub(super) hash: Hash<Txid>,
    pub(super) from: String,
    /// `None` if it creates a contract.
    pub(super) to: Option<String>,
    /// The value in wei, as hex. It can be up to 256 bits, even if the sender can't afford that.
    value: String,
    pub(super) input: Option<String>,
}

impl Transaction {
    /// Whether this is one of Polygon's state-sync transactions, which mint bridged tokens. A third
    /// party can't imitate one, because the zero address has no key.
    pub(super) fn is_state_sync(&self) -> bool {
        self.from == ZERO_ADDRESS && self.to.as_deref() == Some(ZERO_ADDRESS)
    }

    /// Returns the wei that the transaction moves if it succeeds, saturating at 2^128 - 1.
    pub(super) fn value(&self) -> Result<u128, ResponseError> {
        let digits =
            self.value.strip_prefix("0x").filter(|digits| (1..=64).contains(&digits.len()));
        let value = digits.and_then(|digits| units(&format!("{digits:0>64}")));
        value.ok_or(ResponseError::NotHex { field: "value" })
    }
}

/// Normalizes an address, which nodes return in lowercase, to the canonical form in the event log.
pub(super) fn address(network: Network, text: &str) -> Result<Address, ResponseError> {
    parse_address(network, text)
        .map_err(|error| ResponseError::InvalidAddress { text: text.to_owned(), error })
}

/// The fields that every transaction's receipt has.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Outcome {
    transaction_hash: Hash<Txid>,
    block_hash: Hash<BlockHash>,
    /// 1 for success. `None` before Byzantium (October 2017), which predates any deposit of ours.
    status: Option<Quantity>,
    pub(super) logs: Vec<Log>,
}

impl Outcome {
    pub(super) fn id(&self) -> &Txid {
        &self.transaction_hash.0
    }

    /// Returns whether this is the receipt of `transaction` in `block`.
    pub(super) fn is_of(&self, transaction: &Txid, block: &BlockHash) -> bool {
        self.id() == transaction && self.block_hash.0 == *block
    }

    pub(super) fn succeeded(&self) -> bool {
        self.status.is_some_and(|Quantity(status)| status == 1)
    }
}

/// The receipt of one of our own transactions, including the fee.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Receipt {
    #[serde(flatten)]
    pub(super) outcome: Outcome,
    pub(super) gas_used: Quantity<u64>,
    effective_gas_price: Quantity,
    /// On Optimism, the L1 data fee in wei.
    l1_fee: Option<Quantity>,
    block_number: Quantity<u64>,
}

impl Receipt {
    /// Returns `false` if the transaction `id` reverted. Fails if the receipt belongs to another
    /// transaction, or has no valid status.
    pub(super) fn succeeded(&self, id: &Txid) -> Result<bool, ResponseError> {
        match self.outcome.status {
            _ if self.outcome.id() != id => {
                Err(ResponseError::WrongReceipt(self.outcome.id().clone()))
            }
            Some(Quantity(status @ (0 | 1))) => Ok(status == 1),
            _ => Err(ResponseError::InvalidReceiptStatus),
        }
    }

    /// Returns the gas fee plus any L1 data fee, in wei. `None` on overflow.
    pub(super) fn fee(&self) -> Option<u128> {
        let for_gas = u128::from(self.gas_used.0).checked_mul(self.effective_gas_price.0)?;
        for_gas.checked_add(self.l1_fee.map_or(0, |Quantity(fee)| fee))
    }

    pub(super) fn at(&self) -> BlockRef {
        BlockRef { height: self.block_number.0, hash: self.outcome.block_hash.0.clone() }
    }
}

#[cfg(test)]
mod tests {
    use super::Receipt;
    use serde_json::json;

    #[test]
    fn optimisms_price_of_publishing_is_part_of_the_fee() {
        let id = "ab".repeat(32);
        let mut response = json!({
            "transactionHash": format!("0x{id}"), "status": "0x1", "gasUsed": "0x5208",
            "effectiveGasPrice": "0x2", "blockNumber": "0x1", "blockHash": format!("0x{id}"),
            "logs": [],
        });
        for (published, fee) in [(None, 42_000), (Some("0x7"), 42_007)] {
            if let Some(published) = published {
                response["l1Fee"] = json!(published);
            }
            let receipt: Receipt = serde_json::from_value(response.clone()).unwrap();
            assert_eq!(receipt.fee(), Some(fee));
        }
    }
}
