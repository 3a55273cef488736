//! Finds Starknet deposits in blocks, and determines the status and cost of our transactions.
//!
//! STRK, the native asset, is an ordinary token contract, so every payment is a `Transfer` event.
//! Fees are in fri, the base unit of STRK.

use super::{BLOCK_NOT_FOUND, StarknetNode, TRANSACTION_NOT_FOUND, at, felt::Felt};
use crate::{
    ExecutionFailure, NodeError, TransactionStatus,
    bisect::first_height,
    collector::PaymentCollector,
    error::ResponseError,
    funding::FundingGraph,
    moved::has_moved,
    port::{IsOurs, ScannedBlock},
};
use serde::Deserialize;
use serde_json::{Value, json};
use std::cell::LazyCell;
use strongroom_chains::{
    Payment,
    starknet::{StarknetTxParams, Word, asset_of, encode, felt, keccak},
};
use strongroom_domain::{Amount, Network, Reason, Tokens, Txid, deposit::BlockRef, reasons};

const WHOLE_BLOCK: &str = "starknet_getBlockWithReceipts";

#[derive(Deserialize)]
pub(super) struct Header {
    block_hash: Felt,
    block_number: u64,
    l1_gas_price: Price,
    l2_gas_price: Price,
    l1_data_gas_price: Price,
}

#[derive(Deserialize)]
struct Price {
    price_in_fri: Felt,
}

#[derive(Deserialize)]
struct Event {
    from_address: Felt,
    keys: Vec<Felt>,
    data: Vec<Felt>,
}

#[derive(Deserialize)]
struct Receipt {
    transaction_hash: Felt,
    actual_fee: ActualFee,
    execution_status: String,
    revert_reason: Option<String>,
    /// Absent until the transaction's block is closed.
    block_hash: Option<Felt>,
    block_number: Option<u64>,
    /// The account that the transaction deployed, if any.
    contract_address: Option<Felt>,
    events: Vec<Event>,
}

#[derive(Deserialize)]
struct ActualFee {
    amount: Felt,
}

/// One of our transactions, which has at most one call.
#[derive(Deserialize)]
struct Sent {
    nonce: Felt,
    sender_address: Option<Felt>,
    calldata: Option<Vec<Felt>>,
}

/// A block with the receipts of all its transactions.
#[derive(Deserialize)]
struct WholeBlock {
    block_hash: Felt,
    parent_hash: Felt,
    transactions: Vec<WithReceipt>,
}

#[derive(Deserialize)]
struct WithReceipt {
    transaction: Value,
    receipt: Receipt,
}

/// A decoded `Transfer` event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct TransferEvent {
    token: Felt,
    from: Felt,
    to: Felt,
    amount: Amount,
}

impl Header {
    pub(super) fn at(&self) -> BlockRef {
        BlockRef { height: self.block_number, hash: self.block_hash.id().into() }
    }

    /// Returns the block's gas prices. `None` if one exceeds 128 bits.
    pub(super) fn prices(&self) -> Option<StarknetTxParams> {
        Some(StarknetTxParams {
            l1_gas: self.l1_gas_price.price_in_fri.units()?,
            l2_gas: self.l2_gas_price.price_in_fri.units()?,
            l1_data_gas: self.l1_data_gas_price.price_in_fri.units()?,
        })
    }
}

impl Event {
    fn is_transfer(&self) -> bool {
        self.keys.first().is_some_and(|name| name.0 == keccak(b"Transfer"))
    }

    /// Decodes a fungible `Transfer` event. `None` for other events and NFT transfers. The amount
    /// saturates. Older contracts put the addresses in the data rather than the keys.
    fn moved(&self) -> Option<TransferEvent> {
        let (_, rest) = self.keys.split_first()?;
        let values = [rest, self.data.as_slice()].concat();
        let [from, to, low, high] = *values.as_slice() else { return None };
        let units = low.units().filter(|_| high == Felt([0; 32])).unwrap_or(u128::MAX);
        let moved =
            TransferEvent { token: self.from_address, from, to, amount: Amount::new(units) };
        (self.is_transfer() && !self.data.is_empty()).then_some(moved)
    }
}

impl Receipt {
    /// Returns who paid whom. The sender isn't singled out, because even a relayer logs a transfer,
    /// for the fee.
    fn funding_graph(&self) -> FundingGraph {
        let mut funding = FundingGraph::new(None, false);
        for TransferEvent { token, from, to, amount } in self.events.iter().filter_map(Event::moved)
        {
            if let [Ok(token), Ok(from), Ok(to)] = [&token.0, &from.0, &to.0].map(encode)
                && !amount.is_zero()
            {
                funding.record(Some(&token), &from, &to);
            }
        }
        funding
    }
}

impl Sent {
    /// Returns whether the events show the token transfer that the calldata requested. `true` if
    /// the transaction made no call.
    fn has_moved(&self, network: Network, receipt: &Receipt) -> Result<bool, ResponseError> {
        let (sender, calldata) = match (self.sender_address, &self.calldata) {
            (Some(sender), Some(calldata)) => (sender, calldata),
            // Only the deployment of an account has neither.
            (None, None) if self.nonce.units() == Some(0) => return Ok(true),
            _ => return Err(ResponseError::MissingCall),
        };
        // The calldata is: number of calls, contract, selector, number of arguments, payee, and the
        // low and high halves of the amount.
        let [_, token, _, _, to, amount, _] = *calldata.as_slice() else { return Ok(true) };
        let expected_amount = Amount::new(amount.units().ok_or(ResponseError::AmountOverflow)?);
        let moved = receipt.events.iter().filter_map(Event::moved);
        let own_movements =
            moved.filter(|movement| movement.token == token && movement.from == sender);
        let mut own_movements: Vec<TransferEvent> = own_movements.collect();
        // The last event is the network fee, which is paid in STRK. With an empty token list,
        // `asset_of` recognizes only STRK.
        let is_strk = asset_of(&Tokens::default(), network, &token.0).is_some();
        let fee = receipt.actual_fee.amount.units().map(Amount::new);
        if is_strk && own_movements.last().map(|last| last.amount) == fee {
            own_movements.pop();
        }
        has_moved(
            expected_amount,
            own_movements.into_iter().map(|movement| (movement.amount, movement.to == to)),
        )
    }
}

/// Classifies a receipt's `revert_reason`, by the messages of the sequencer.
fn revert_cause(trace: &str) -> Reason {
    if ["Insufficient max L", "Out of gas"].iter().any(|words| trace.contains(words)) {
        return reasons::execution_out_of_gas();
    }
    // The first lines concern the account, and the token's reason comes last.
    let skipped = trace.chars().count().saturating_sub(300);
    reasons::execution_rejected(&trace.chars().skip(skipped).collect::<String>())
}

impl StarknetNode {
    /// Fetches a block's header. Returns `None` if there is no such block.
    pub(super) async fn header(&self, block: &Value) -> Result<Option<Header>, NodeError> {
        let request = json!({ "block_id": block });
        self.find("starknet_getBlockWithTxHashes", request, BLOCK_NOT_FOUND).await
    }

    /// Extracts the payments to our addresses from the block at `height`. Fetches the whole block,
    /// because on some nodes an event query temporarily returns nothing for it.
    pub(super) async fn incoming_payments(
        &self,
        height: u64,
        tokens: &Tokens,
        is_ours: IsOurs<'_>,
    ) -> Result<Option<ScannedBlock>, NodeError> {
        let request = json!({ "block_id": at(height) });
        let block: Option<WholeBlock> = self.find(WHOLE_BLOCK, request, BLOCK_NOT_FOUND).await?;
        let Some(WholeBlock { block_hash, parent_hash, transactions }) = block else {
            return Ok(None);
        };
        let mut payments = PaymentCollector::new(self.network, tokens, is_ours);
        for WithReceipt { receipt, .. } in transactions {
            let funding = LazyCell::new(|| receipt.funding_graph());
            let transfers = receipt.events.iter().filter(|event| event.is_transfer());
            for (number, event) in transfers.enumerate() {
                let moved = event.moved().filter(|moved| !moved.amount.is_zero());
                let Some(TransferEvent { token, from, to, amount }) = moved else { continue };
                let Some(to) = encode(&to.0).ok().filter(|to| (payments.is_ours)(to)) else {
                    continue;
                };
                if let Some(asset) = asset_of(tokens, self.network, &token.0) {
                    let locator = format!("{}#{number}", receipt.transaction_hash.id());
                    let token = encode(&token.0).ok();
                    let source_addresses = encode(&from.0).ok().map(|from| {
                        funding.source_addresses(token.as_ref(), [from].into(), payments.is_ours)
                    });
                    payments.add(Payment { asset, to, amount }, locator, source_addresses);
                } else {
                    payments.ignored.extend(encode(&token.0));
                }
            }
        }
        let at = BlockRef { height, hash: block_hash.id().into() };
        let previous = (height > 0).then(|| parent_hash.id().into());
        Ok(Some(payments.into_block(at, previous)))
    }

    /// See [`ChainNode::failure`](crate::ChainNode::failure).
    pub(super) async fn explain_failure(
        &self,
        id: &Txid,
    ) -> Result<Option<ExecutionFailure>, NodeError> {
        const METHOD: &str = "starknet_getTransactionReceipt";
        let hash = Felt::try_from(format!("0x{id}"));
        let hash = hash.map_err(|reason| self.rpc.malformed(METHOD, &reason))?;
        let request = || json!({ "transaction_hash": felt(&hash.0) });
        let receipt: Option<Receipt> = self.find(METHOD, request(), TRANSACTION_NOT_FOUND).await?;
        let Some(receipt) = receipt else { return Ok(None) };
        let cause = if receipt.execution_status == "SUCCEEDED" {
            let sent: Sent = self.rpc.request("starknet_getTransactionByHash", request()).await?;
            let is_unpaid = sent.has_moved(self.network, &receipt) == Ok(false);
            is_unpaid.then(reasons::execution_moved_no_tokens)
        } else {
            receipt.revert_reason.as_deref().map(revert_cause)
        };
        let fee = receipt.actual_fee.amount.units().map(Amount::new);
        Ok(cause.zip(fee).map(|(cause, fee)| ExecutionFailure { cause, fee }))
    }

    /// Implements [`ChainNode::status`](crate::ChainNode::status).
    pub(super) async fn transaction_status(
        &self,
        id: &Txid,
    ) -> Result<TransactionStatus, NodeError> {
        const METHOD: &str = "starknet_getTransactionReceipt";
        let hash = Felt::try_from(format!("0x{id}"));
        let hash = hash.map_err(|reason| self.rpc.malformed(METHOD, &reason))?;
        let request = || json!({ "transaction_hash": felt(&hash.0) });
        let receipt: Option<Receipt> = self.find(METHOD, request(), TRANSACTION_NOT_FOUND).await?;
        let Some(receipt) = receipt else {
            // A node knows the status of a transaction that it relayed before there is a receipt.
            let method = "starknet_getTransactionStatus";
            let response: Option<Value> =
                self.find(method, request(), TRANSACTION_NOT_FOUND).await?;
            let is_pending = response.is_some_and(|response| {
                response.get("finality_status").is_none_or(|status| status != "REJECTED")
            });
            let status =
                if is_pending { TransactionStatus::InMempool } else { TransactionStatus::Unknown };
            return Ok(status);
        };
        let (Some(height), Some(block)) = (receipt.block_number, receipt.block_hash) else {
            return Ok(TransactionStatus::InMempool);
        };
        let sent: Sent = self.rpc.request("starknet_getTransactionByHash", request()).await?;
        let has_moved = sent.has_moved(self.network, &receipt);
        let has_moved =
            has_moved.map_err(|reason| self.rpc.malformed(METHOD, &format!("{id}: {reason}")))?;
        let cost = self.cost(&sent, &receipt, height).await?;
        let tip = self.last_block().await?.at();
        // A reorg may have occurred since the receipt was fetched.
        let hash_now = self.header(&at(height)).await?.map(|header| header.block_hash);
        if tip.height < height || hash_now != Some(block) {
            let reason = format!("its chain changed during a search for {id}");
            return Err(self.rpc.unavailable(reason));
        }
        let succeeded = receipt.execution_status == "SUCCEEDED" && has_moved;
        let at = BlockRef { height, hash: block.id().into() };
        Ok(TransactionStatus::in_block(at, tip.height, succeeded, Some(cost)))
    }

    /// Returns the fee paid. For an account's first payment, this includes the fee of the nonce 0
    /// transaction that deployed the account.
    async fn cost(&self, sent: &Sent, receipt: &Receipt, height: u64) -> Result<Amount, NodeError> {
        let wrong = |reason: &str| self.rpc.malformed(WHOLE_BLOCK, reason);
        let fee = |receipt: &Receipt| {
            let units = receipt.actual_fee.amount.units().map(Amount::new);
            units.ok_or_else(|| wrong("a fee above 2^128 fri"))
        };
        let own = fee(receipt)?;
        let Some(account) = sent.sender_address.filter(|_| sent.nonce.units() == Some(1)) else {
            return Ok(own);
        };
        let first = self.first_block(&account.0, height).await?;
        let block: WholeBlock =
            self.rpc.request(WHOLE_BLOCK, json!({ "block_id": at(first) })).await?;
        let is_first = |candidate: &&WithReceipt| {
            let has_nonce_0 =
                candidate.transaction.get("nonce").is_some_and(|nonce| nonce == "0x0");
            let sender = candidate.transaction.get("sender_address");
            let is_sender = sender.is_some_and(|sender| *sender == felt(&account.0));
            has_nonce_0 && (is_sender || candidate.receipt.contract_address == Some(account))
        };
        let first_transaction = block.transactions.iter().find(is_first);
        let first_transaction =
            first_transaction.ok_or_else(|| wrong("it lacks the account's first transaction"))?;
        let total = own.checked_add(fee(&first_transaction.receipt)?);
        total.ok_or_else(|| wrong("fees above 2^128 fri"))
    }

    /// Searches for the block, at or below `height`, that contains an account's first
    /// transaction.
    async fn first_block(&self, account: &Word, height: u64) -> Result<u64, NodeError> {
        let has_sent = |height: u64| async move {
            let nonce = self.nonce(account, &at(height)).await;
            nonce.map(|nonce| nonce.is_some_and(|nonce| nonce > 0))
        };
        first_height(height, has_sent).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use strongroom_chains::starknet::contract;

    fn event(keys: &[&str], data: &[&str]) -> Event {
        let event = json!({ "from_address": "0x7", "keys": keys, "data": data });
        serde_json::from_value(event).unwrap()
    }

    #[test]
    fn a_transfer_is_read_in_both_forms_and_nothing_else_is() {
        let name = felt(&keccak(b"Transfer"));
        let name = name.as_str();
        let [token, from, to] = [7, 1, 2].map(|last| {
            let mut word = [0; 32];
            word[31] = last;
            Felt(word)
        });
        let moved = Some(TransferEvent { token, from, to, amount: Amount::new(9) });
        let saturated = Some(TransferEvent { token, from, to, amount: Amount::new(u128::MAX) });
        for (keys, data, expected) in [
            (&[name, "0x1", "0x2"][..], &["0x9", "0x0"][..], moved),
            (&[name], &["0x1", "0x2", "0x9", "0x0"], moved),
            (&[name, "0x1", "0x2"], &["0x9", "0x1"], saturated),
            (&[name, "0x1", "0x2", "0x9", "0x0"], &[], None),
            (&["0x5", "0x1", "0x2"], &["0x9", "0x0"], None),
            (&[], &[], None),
        ] {
            assert_eq!(event(keys, data).moved(), expected);
        }
    }

    /// Without calldata, any payment would look paid. Without a sender, any would look unpaid.
    #[test]
    fn only_a_deployment_may_lack_its_sender_and_calldata() {
        let receipt = json!({
            "transaction_hash": "0x6", "actual_fee": { "amount": "0x4" },
            "execution_status": "", "events": [],
        });
        let receipt: Receipt = serde_json::from_value(receipt).unwrap();
        let has_moved = |sent: Value| {
            serde_json::from_value::<Sent>(sent).unwrap().has_moved(Network::STARKNET, &receipt)
        };
        assert_eq!(has_moved(json!({ "nonce": "0x0" })), Ok(true));
        for incomplete in [
            json!({ "nonce": "0x1" }),
            json!({ "nonce": "0x1", "sender_address": "0x1" }),
            json!({ "nonce": "0x1", "calldata": ["0x0"] }),
        ] {
            assert_eq!(has_moved(incomplete), Err(ResponseError::MissingCall));
        }
    }

    /// Every receipt contains the fee as another transfer by the payer.
    #[test]
    fn the_fee_is_not_a_part_of_what_a_payment_of_strk_moved() {
        let strk = felt(&contract(Network::STARKNET.native_asset(), &Tokens::default()).unwrap());
        let moved = |token: &str, to: &str, units: &str| {
            let keys = [felt(&keccak(b"Transfer")), "0x1".to_owned(), to.to_owned()];
            json!({ "from_address": token, "keys": keys, "data": [units, "0x0"] })
        };
        let paid = |token: &str, events: &[Value]| {
            let calldata = ["0x1", token, "0x5", "0x3", "0x2", "0x9", "0x0"];
            let sent = json!({ "nonce": "0x1", "sender_address": "0x1", "calldata": calldata });
            let receipt = json!({
                "transaction_hash": "0x6", "actual_fee": { "amount": "0x4" },
                "execution_status": "", "events": events,
            });
            let sent: Sent = serde_json::from_value(sent).unwrap();
            sent.has_moved(Network::STARKNET, &serde_json::from_value(receipt).unwrap())
        };
        let fee = moved(&strk, "0x1000", "0x4");
        for token in [strk.as_str(), "0x7"] {
            let payment = moved(token, "0x2", "0x9");
            assert_eq!(paid(token, &[payment, fee.clone()]), Ok(true), "{token}");
            assert_eq!(
                paid(token, std::slice::from_ref(&fee)),
                Ok(false),
                "{token}: it was reverted"
            );
        }
    }
}
