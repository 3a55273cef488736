//! Finds Tron deposits in blocks, and determines the status of our transactions.
//!
//! Blocks and receipts are read through the `walletsolidity` API, which serves only solidified
//! (final) blocks.

use super::{TronNode, internal::InternalTransaction};
use crate::{
    NodeError, TransactionStatus,
    abi::{IERC20, parse_topics},
    collector::PaymentCollector,
    funding::FundingGraph,
    hash::Hash,
    moved::has_moved,
    port::{IsOurs, ScannedBlock, TraceGap},
};
use alloy_sol_types::SolEvent;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use strongroom_chains::{
    Payment,
    tron::{Account, TokenMovement, asset_of, encode, moves, parse},
};
use strongroom_domain::{Address, Amount, BlockHash, Network, Tokens, Txid, deposit::BlockRef};

/// Returns a final block by number.
pub(super) const BY_NUMBER: &str = "walletsolidity/getblockbynum";

/// Returns a final block by number, or the latest one. With `detail: false` the node omits the
/// transactions.
const HEADER: &str = "walletsolidity/getblock";

#[derive(Deserialize)]
pub(super) struct Response {
    #[serde(rename = "blockID")]
    id: Hash<BlockHash>,
    block_header: Header,
    /// Absent if the block is empty, or if only its header was requested.
    #[serde(default)]
    transactions: Vec<Transaction>,
}

#[derive(Deserialize)]
struct Header {
    raw_data: HeaderData,
}

/// The header's fields. Nodes omit those whose value is 0.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct HeaderData {
    #[serde(default)]
    number: u64,
    #[serde(default)]
    timestamp: u64,
    parent_hash: Option<Hash<BlockHash>>,
    /// The Merkle root of the transactions, in hex. All zeros if there are none.
    tx_trie_root: Option<String>,
}

#[derive(Deserialize)]
struct Transaction {
    #[serde(rename = "txID")]
    id: Hash<Txid>,
    raw_data: RawData,
    #[serde(default)]
    ret: Vec<Ret>,
}

#[derive(Deserialize)]
struct Ret {
    #[serde(rename = "contractRet")]
    result: Option<String>,
}

#[derive(Deserialize)]
struct RawData {
    contract: Vec<Contract>,
}

#[derive(Deserialize)]
struct Contract {
    #[serde(rename = "type")]
    kind: String,
    parameter: Parameter,
}

#[derive(Deserialize)]
struct Parameter {
    #[serde(default)]
    value: Value,
}

/// A transaction's receipt (`TransactionInfo`).
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Outcome {
    id: Hash<Txid>,
    /// In sun (10^-6 TRX).
    #[serde(default)]
    fee: u64,
    block_number: Option<u64>,
    /// `FAILED`, or absent on success.
    result: Option<String>,
    #[serde(default)]
    log: Vec<Log>,
    #[serde(default, rename = "internal_transactions")]
    internal_transactions: Vec<InternalTransaction>,
}

/// An event log. Its address is either 20 bytes in hex, or in Base58.
#[derive(Deserialize)]
struct Log {
    address: String,
    #[serde(default)]
    topics: Vec<Hash>,
    #[serde(default)]
    data: String,
}

impl Response {
    pub(super) fn id(&self) -> &BlockHash {
        &self.id.0
    }

    /// Returns whether the header commits to transactions, but the response lists none.
    fn lacks_transactions(&self) -> bool {
        let root = self.block_header.raw_data.tx_trie_root.as_ref();
        self.transactions.is_empty()
            && root.is_some_and(|root| root.bytes().any(|digit| digit != b'0'))
    }

    pub(super) fn time_ms(&self) -> u64 {
        self.block_header.raw_data.timestamp
    }

    pub(super) fn at(&self) -> BlockRef {
        BlockRef { height: self.block_header.raw_data.number, hash: self.id.0.clone() }
    }
}

/// Parses an account in hex, with or without Tron's prefix byte `41`, or in Base58.
pub(super) fn parse_account(network: Network, text: &str) -> Option<Account> {
    let Ok(bytes) = hex::decode(text) else { return parse(network, text).ok() };
    let without_prefix = || Account::try_from(bytes.strip_prefix(&[0x41])?).ok();
    Account::try_from(bytes.as_slice()).ok().or_else(without_prefix)
}

impl Log {
    /// Decodes a TRC-20 `Transfer` event. `None` for other events. The amount saturates.
    fn moved(&self, network: Network) -> Option<TokenMovement> {
        let data: [u8; 32] = hex::decode(&self.data).ok()?.try_into().ok()?;
        // Doesn't validate the padding of address topics, which can hold Tron's prefix byte `41`.
        let event = IERC20::Transfer::decode_raw_log(parse_topics(&self.topics)?, &data).ok()?;
        Some(TokenMovement {
            contract: parse_account(network, &self.address)?,
            from: event.from.into_array(),
            to: event.to.into_array(),
            amount: Amount::new(event.value.saturating_to()),
        })
    }
}

impl TronNode {
    /// Returns the last final block, without its transactions.
    pub(super) async fn last_block(&self) -> Result<Response, NodeError> {
        self.query(HEADER, json!({ "detail": false })).await
    }

    /// Returns a block's height and hash, or `None` if it isn't final. Requests only the header, so it also works for
    /// a block with a transaction that the node can't serialize.
    pub(super) async fn block_ref(&self, height: u64) -> Result<Option<BlockRef>, NodeError> {
        let request = json!({ "id_or_num": height.to_string(), "detail": false });
        Ok(self.find_block(HEADER, request, height).await?.map(|header| header.at()))
    }

    /// Fetches a block with its transactions. Returns `None` if it isn't final or doesn't exist.
    async fn block_at(&self, height: u64) -> Result<Option<Response>, NodeError> {
        // With `visible: true`, java-tron prints user-supplied bytes as text, and fails on some mainnet blocks.
        self.find_block(BY_NUMBER, json!({ "num": height }), height).await
    }

    /// Like [`Self::find`], but checks that the response is the block at `height`.
    async fn find_block(
        &self,
        method: &str,
        params: Value,
        height: u64,
    ) -> Result<Option<Response>, NodeError> {
        let block: Option<Response> = self.find(method, params).await?;
        if let Some(block) = &block {
            self.rpc.expect_height(method, height, block.at().height)?;
        }
        Ok(block)
    }

    /// Calls a lookup method. Returns `None` for an empty object, which is how nodes report "not
    /// found".
    pub(super) async fn find<T: serde::de::DeserializeOwned>(
        &self,
        method: &str,
        params: Value,
    ) -> Result<Option<T>, NodeError> {
        let response: Value = self.query(method, params).await?;
        if response.as_object().is_some_and(serde_json::Map::is_empty) {
            return Ok(None);
        }
        let read = serde_json::from_value(response);
        read.map(Some).map_err(|error| self.rpc.malformed(method, &error.to_string()))
    }

    /// Fetches the receipts of a block that has `count` transactions.
    async fn outcomes(&self, height: u64, count: usize) -> Result<Vec<Outcome>, NodeError> {
        // Nodes have no receipts for the genesis block, which contains no payment to us.
        if count == 0 || height == 0 {
            return Ok(Vec::new());
        }
        let request = json!({ "num": height });
        let outcomes: Vec<Outcome> =
            self.query("walletsolidity/gettransactioninfobyblocknum", request).await?;
        // A node that keeps no history, or is behind, returns an empty list.
        if outcomes.len() == count {
            Ok(outcomes)
        } else {
            let reason = format!("it lacks the transaction receipts of block {height}");
            Err(self.rpc.unavailable(reason))
        }
    }

    /// Fetches the final block at `height` and extracts its payments to our addresses.
    pub(super) async fn incoming_payments(
        &self,
        height: u64,
        tokens: &Tokens,
        is_ours: IsOurs<'_>,
    ) -> Result<Option<ScannedBlock>, NodeError> {
        let Some(response) = self.block_at(height).await? else { return Ok(None) };
        if response.lacks_transactions() {
            return Err(self.rpc.malformed(BY_NUMBER, "the field `transactions` is missing"));
        }
        let outcomes = self.outcomes(height, response.transactions.len()).await?;
        let mut payments = PaymentCollector::new(self.network, tokens, is_ours);
        for transaction in &response.transactions {
            add_native_payments(&mut payments, transaction).map_err(|UnreadableField(field)| {
                let Hash(id) = &transaction.id;
                self.rpc.malformed(BY_NUMBER, &format!("transfer {id} has no valid `{field}`"))
            })?;
        }
        let transactions: BTreeMap<_, _> = response
            .transactions
            .iter()
            .map(|transaction| (&transaction.id.0, transaction))
            .collect();
        for outcome in &outcomes {
            let Hash(id) = &outcome.id;
            let mut funding = funding_graph(self.network, transactions.get(id).copied());
            add_tokens(&mut payments, outcome, &mut funding);
            if self.traces && outcome.result.is_none() {
                let internal = outcome.internal_transactions.iter();
                let transfers: Vec<_> =
                    internal.filter_map(|call| call.transfer(self.network)).collect();
                payments.add_contract_payments(id, &transfers, funding);
            }
        }
        let previous = response.block_header.raw_data.parent_hash.clone();
        let previous = previous.filter(|_| height > 0).map(|Hash(hash)| hash);
        let trace_gap = (!self.traces).then_some(TraceGap::Disabled);
        Ok(Some(ScannedBlock { trace_gap, ..payments.into_block(response.at(), previous) }))
    }

    /// Returns a transaction's status. Until its block is final, it is reported as in the mempool.
    pub(super) async fn transaction_status(
        &self,
        id: &Txid,
    ) -> Result<TransactionStatus, NodeError> {
        const RECEIPT: &str = "walletsolidity/gettransactioninfobyid";
        let request = || json!({ "value": id });
        let Some(outcome) = self.find::<Outcome>(RECEIPT, request()).await? else {
            // In this order, a transaction that is mined between the calls isn't missed.
            for method in ["wallet/gettransactionfrompending", "wallet/gettransactionbyid"] {
                if self.find::<Value>(method, request()).await?.is_some() {
                    return Ok(TransactionStatus::InMempool);
                }
            }
            return Ok(TransactionStatus::Unknown);
        };
        // Nodes omit a 0, but the genesis block has no receipts.
        let missing = || self.rpc.malformed(RECEIPT, "the field `blockNumber` is missing");
        let height = outcome.block_number.ok_or_else(missing)?;
        let behind = || self.rpc.unavailable(format!("it lacks the block of {id}"));
        let at = self.block_ref(height).await?.ok_or_else(behind)?;
        let tip = self.last_block().await?.at().height;
        let cost = Some(Amount::new(outcome.fee.into()));
        Ok(TransactionStatus::in_block(at, tip, self.has_paid(&outcome).await?, cost))
    }

    /// Returns whether the transaction succeeded. A token transfer also needs a matching event from
    /// its contract.
    async fn has_paid(&self, outcome: &Outcome) -> Result<bool, NodeError> {
        const METHOD: &str = "walletsolidity/gettransactionbyid";
        let Hash(id) = &outcome.id;
        let response: Value = self.query(METHOD, json!({ "value": id })).await?;
        let unsigned = response.get("raw_data_hex").and_then(Value::as_str).map(hex::decode);
        let Some(Ok(unsigned)) = unsigned else {
            return Err(self.rpc.malformed(METHOD, "it has no raw_data_hex"));
        };
        let Some(wanted) = moves(&unsigned) else { return Ok(outcome.result.is_none()) };
        let logged = outcome.log.iter().filter_map(|log| log.moved(self.network));
        let own =
            logged.filter(|moved| (moved.contract, moved.from) == (wanted.contract, wanted.from));
        let has_moved =
            has_moved(wanted.amount, own.map(|moved| (moved.amount, moved.to == wanted.to)));
        let has_moved =
            has_moved.map_err(|reason| self.rpc.malformed(METHOD, &format!("{id}: {reason}")))?;
        Ok(outcome.result.is_none() && has_moved)
    }
}

/// The name of a field of a `TransferContract` that is missing or invalid.
struct UnreadableField(&'static str);

/// Adds the transaction if it pays TRX to us. Fails if it may do so but can't be parsed, because ignoring it would
/// lose the deposit without an alert.
fn add_native_payments(
    payments: &mut PaymentCollector<'_>,
    transaction: &Transaction,
) -> Result<(), UnreadableField> {
    let Transaction { id: Hash(id), raw_data, ret } = transaction;
    let has_failed = |ret: &Ret| ret.result.as_ref().is_some_and(|result| result != "SUCCESS");
    let [Contract { kind, parameter }] = raw_data.contract.as_slice() else { return Ok(()) };
    if kind != "TransferContract" || ret.iter().any(has_failed) {
        return Ok(());
    }
    let network = payments.network;
    let address = |field: &str| -> Option<Address> {
        encode(&parse_account(network, parameter.value.get(field)?.as_str()?)?).ok()
    };
    let to = address("to_address").ok_or(UnreadableField("to_address"))?;
    if (payments.is_ours)(&to) {
        let sun = parameter.value.get("amount").and_then(Value::as_u64);
        let amount = Amount::new(sun.ok_or(UnreadableField("amount"))?.into());
        let source_addresses = address("owner_address").map(|sender| [sender].into());
        payments.add(
            Payment { asset: network.native_asset(), to, amount },
            id.to_string(),
            source_addresses,
        );
    }
    Ok(())
}

/// Starts a transaction's funding graph with its sender and the TRX that it carries.
fn funding_graph(network: Network, transaction: Option<&Transaction>) -> FundingGraph {
    let contract = transaction.and_then(|transaction| transaction.raw_data.contract.first());
    let field = |path: &str| contract?.parameter.value.pointer(path);
    let sender = field("/owner_address").and_then(|owner| parse_account(network, owner.as_str()?));
    let value = field("/call_value").or_else(|| field("/new_contract/call_value"));
    let has_value = value.and_then(Value::as_u64).is_some_and(|sun| sun > 0);
    FundingGraph::new(sender.and_then(|sender| encode(&sender).ok()), has_value)
}

/// Adds a successful transaction's TRC-20 transfers to our addresses.
fn add_tokens(payments: &mut PaymentCollector<'_>, outcome: &Outcome, funding: &mut FundingGraph) {
    if outcome.result.is_some() {
        return;
    }
    let mut received = Vec::new();
    for (number, log) in outcome.log.iter().enumerate() {
        let Some(moved) = log.moved(payments.network).filter(|moved| !moved.amount.is_zero())
        else {
            continue;
        };
        let [Ok(contract), Ok(from), Ok(to)] =
            [&moved.contract, &moved.from, &moved.to].map(encode)
        else {
            continue;
        };
        funding.record(Some(&contract), &from, &to);
        if !(payments.is_ours)(&to) {
            continue;
        }
        match asset_of(payments.tokens, payments.network, &moved.contract) {
            Some(asset) => {
                received.push((
                    number,
                    contract,
                    from,
                    Payment { asset, to, amount: moved.amount },
                ));
            }
            None => drop(payments.ignored.insert(contract)),
        }
    }
    for (number, contract, from, paid) in received {
        let sources = funding.source_addresses(Some(&contract), [from].into(), payments.is_ours);
        payments.add(paid, format!("{}#{number}", outcome.id.0), Some(sources));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use strongroom_domain::Token;

    const TRANSFER: &str = "ddf252ad1be2c89b69c2b068fc378daa952ba7f163c4a11628f55a4df523b3ef";
    const OWN: &str = "TMVQGm1qAQYVdetCeGRRkTWYYrLXuHK2HC";
    const TETHER: &str = "TR7NHqjeKQxGTCi8q8ZY4pL8otSzgjLj6t";

    fn log(units: &str) -> Log {
        let own = "0000000000000000000000007e5f4552091a69125d5dfcb7b8c2659029395bdf";
        let address = "a614f803b6fd780986a42c78ec9c7f77e6ded13c".to_owned();
        let topics = [TRANSFER, own, own].map(|topic| Hash(topic.to_owned())).to_vec();
        Log { address, topics, data: units.to_owned() }
    }

    #[test]
    fn an_address_topic_may_have_trons_prefix() {
        let mut prefixed = log(&format!("{:064x}", 7));
        prefixed.topics[2].0.replace_range(22..24, "41");
        let moved = prefixed.moved(Network::TRON).unwrap();
        assert_eq!(encode(&moved.to).unwrap().as_str(), OWN);
    }

    #[test]
    fn a_log_with_extra_data_or_topics_is_skipped() {
        assert!(log(&format!("{:064x}00", 7)).moved(Network::TRON).is_none());
        let mut extra_topic = log(&format!("{:064x}", 7));
        extra_topic.topics.push(Hash("00".repeat(32)));
        assert!(extra_topic.moved(Network::TRON).is_none());
    }

    #[test]
    fn a_deposit_of_a_token_is_what_its_contract_logged() {
        let units = format!("{:064x}", 7);
        let too_much = format!("01{}", &units[2..]);
        let logs = || vec![log(&too_much), log(""), log(&units)];
        let outcome = |result: Option<&str>| Outcome {
            id: Hash("0a".repeat(32).into()),
            fee: 0,
            block_number: Some(1),
            result: result.map(str::to_owned),
            log: logs(),
            internal_transactions: Vec::new(),
        };
        let usdt = "tron/usdt".parse().unwrap();
        let id = format!("trc20:{TETHER}").parse().unwrap();
        let token = Token { id, decimals: 6, min_sweep: Amount::new(1), closed: false };
        let admitted = Tokens([(usdt, token)].into());
        let deposits = |tokens: &Tokens, outcome: Outcome| {
            let mut is_ours = |address: &Address| address.as_str() == OWN;
            let network = Network::TRON;
            let mut payments = PaymentCollector::new(network, tokens, &mut is_ours);
            add_tokens(&mut payments, &outcome, &mut FundingGraph::new(None, false));
            let arrivals = payments.arrivals.into_iter();
            let arrivals =
                arrivals.map(|arrival| (arrival.asset, arrival.amount.units(), arrival.locator));
            (arrivals.collect::<Vec<_>>(), payments.ignored.len())
        };
        let locator = |index| format!("{}#{index}", "0a".repeat(32));
        let expected = vec![(usdt, u128::MAX, locator(0)), (usdt, 7, locator(2))];
        assert_eq!(deposits(&admitted, outcome(None)), (expected, 0));
        assert_eq!(deposits(&Tokens::default(), outcome(None)), (vec![], 1));
        assert_eq!(deposits(&admitted, outcome(Some("FAILED"))), (vec![], 0));
    }
}
