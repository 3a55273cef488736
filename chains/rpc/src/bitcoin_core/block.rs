//! Parses `getblock` responses (verbosity 2, or 3 where supported), and extracts the payments to
//! our addresses and their source addresses for deposit scanning.
//!
//! Block contents are attacker-controlled, so an unparsable output is skipped, and the block's
//! other deposits are still credited.
//!
//! Inputs and outputs in Litecoin's extension block (MWEB) have confidential amounts and are
//! skipped too. Peg-outs from MWEB are paid by the HogEx, the last transaction of a block.

use serde::{Deserialize, de::IgnoredAny};
use serde_json::value::RawValue;
use std::collections::BTreeSet;
use strongroom_chains::bitcoin::{Chain, Destination, address_of_script, decode_signed};
use strongroom_domain::deposit::{BlockRef, DepositOrigin, MAX_SOURCE_ADDRESSES};
use strongroom_domain::wallet::OutPoint;
use strongroom_domain::{Address, Amount, BlockHash, Bytes, Rounding, Txid};

use super::amount::base_units;
use crate::error::ResponseError;
use crate::hash::Hash;
use crate::port::{self, IncomingPayment, IsOurs};

/// A block of the best chain, with its parsed transactions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Block {
    /// The block's height. The genesis block has height 0.
    pub height: u64,
    /// The block's hash.
    pub hash: BlockHash,
    /// The parent's hash. `None` for the genesis block.
    pub previous: Option<BlockHash>,
    /// The transactions in block order, starting with the coinbase.
    pub transactions: Vec<Transaction>,
}

impl Block {
    /// Returns Litecoin's HogEx, the transaction that pays all peg-outs from MWEB, if the block has
    /// one.
    ///
    /// It is the last transaction, and its first output holds the MWEB balance in a version 8
    /// witness program (`OP_8` and 32 bytes).
    pub fn hogex(&self) -> Option<&Transaction> {
        let last = self.transactions.last()?;
        let balance = &last.outputs.first()?.script_pubkey;
        (balance.len() == 34 && balance.starts_with(&[0x58, 0x20])).then_some(last)
    }

    /// Reduces the block to its nonzero outputs that pay our addresses.
    pub(super) fn incoming_payments(
        self,
        chain: &Chain,
        is_ours: IsOurs<'_>,
    ) -> port::ScannedBlock {
        let mut arrivals = Vec::new();
        let hogex = self.hogex().map(|transaction| transaction.id.clone());
        for (number, transaction) in self.transactions.iter().enumerate() {
            let origin = match number {
                0 => DepositOrigin::Coinbase,
                _ if hogex.as_ref() == Some(&transaction.id) => DepositOrigin::PegOut,
                _ => DepositOrigin::Payment,
            };
            let source_addresses = match origin {
                DepositOrigin::Coinbase => Some(BTreeSet::new()),
                DepositOrigin::Payment => transaction.paid_by(chain),
                // MWEB hides the source of a peg-out. `Balance` never occurs in a block.
                DepositOrigin::PegOut | DepositOrigin::Balance(_) => None,
            };
            for output in transaction.outputs.iter().filter(|output| output.value > 0) {
                let to = address_of_script(chain, &output.script_pubkey);
                let Some(to) = to.filter(&mut *is_ours) else { continue };
                let locator = format!("{}:{}", transaction.id, output.index);
                let asset = chain.network.native_asset();
                let amount = Amount::new(output.value.into());
                let source_addresses = source_addresses.clone();
                arrivals.push(IncomingPayment {
                    to,
                    asset,
                    amount,
                    origin,
                    locator,
                    source_addresses,
                });
            }
        }
        let at = BlockRef { height: self.height, hash: self.hash };
        port::ScannedBlock {
            at,
            previous: self.previous,
            arrivals,
            ignored: BTreeSet::new(),
            trace_gap: None,
        }
    }
}

/// The parts of a transaction that deposit scanning and conflict detection need.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Transaction {
    /// The transaction's ID.
    pub id: Txid,
    /// The outpoints that it spends. Omits coinbase and MWEB inputs, which have none.
    pub inputs: Vec<OutPoint>,
    /// For each input, the script of the spent output. `None` if the node didn't report it and it
    /// can't be inferred from the input.
    pub spent: Vec<Option<Destination>>,
    /// The creditable outputs. Omits MWEB, CashTokens and unparsable outputs, so use
    /// [`BitcoinOutput::index`] rather than the position in this list.
    pub outputs: Vec<BitcoinOutput>,
    /// The serialized transaction, if the node sent it. On Bitcoin Cash, always present in a
    /// [`Block`].
    pub raw: Option<Bytes>,
}

impl Transaction {
    /// Drops outputs that carry CashTokens, which bchd's JSON shows as plain outputs.
    ///
    /// In the raw transaction, tokens are a prefix of the script, which then has no address. So an
    /// output is kept only if the JSON and the raw bytes yield the same address.
    fn remove_cashtokens(&mut self, chain: &Chain) -> Result<(), ResponseError> {
        let raw = self
            .raw
            .as_ref()
            .ok_or_else(|| ResponseError::MissingRawTransaction(self.id.clone()))?;
        let Ok(signed) = decode_signed(chain, raw.as_slice()) else {
            tracing::error!(
                transaction = self.id.as_str(),
                "cannot decode transaction; its outputs are not credited"
            );
            self.outputs.clear();
            return Ok(());
        };
        self.outputs.retain(|output| {
            let paid = usize::try_from(output.index).ok().and_then(|index| signed.pays.get(index));
            paid.is_some_and(|(to, _)| *to == address_of_script(chain, &output.script_pubkey))
        });
        Ok(())
    }

    /// Returns the addresses of all inputs. `None` if any is unknown, or if there are more than
    /// [`MAX_SOURCE_ADDRESSES`].
    fn paid_by(&self, chain: &Chain) -> Option<BTreeSet<Address>> {
        let source_addresses = self.spent.iter().map(|spent| spent.as_ref()?.address(chain).ok());
        let source_addresses: Option<BTreeSet<_>> = source_addresses.collect();
        source_addresses.filter(|source_addresses| source_addresses.len() <= MAX_SOURCE_ADDRESSES)
    }
}

/// A transaction output.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BitcoinOutput {
    /// The output's position in its transaction (`vout`).
    pub index: u32,
    /// The amount in base units, such as satoshis.
    pub value: u64,
    /// The locking script.
    pub script_pubkey: Vec<u8>,
}

/// The response to `getblock`. Ignores unknown fields, because node versions add some.
#[derive(Deserialize)]
pub(super) struct Response {
    hash: Hash<BlockHash>,
    confirmations: i64,
    height: u64,
    #[serde(rename = "previousblockhash")]
    previous: Option<Hash<BlockHash>>,
    #[serde(rename = "tx")]
    core: Option<Vec<TransactionResponse>>,
    #[serde(rename = "rawtx")]
    btcd: Option<Vec<TransactionResponse>>,
}

#[derive(Deserialize)]
pub(super) struct TransactionResponse {
    txid: Hash<Txid>,
    hex: Option<String>,
    vin: Vec<InputResponse>,
    vout: Vec<OutputResponse>,
}

#[derive(Deserialize)]
struct InputResponse {
    /// `None` for coinbases, and for inputs in Litecoin's extension block.
    txid: Option<Hash<Txid>>,
    vout: Option<u32>,
    /// The spent output. Present only with verbosity 3.
    prevout: Option<SpentResponse>,
    #[serde(rename = "scriptSig")]
    script: Option<ScriptResponse>,
    #[serde(rename = "txinwitness", default)]
    witness: Vec<String>,
}

#[derive(Deserialize)]
struct SpentResponse {
    #[serde(rename = "scriptPubKey")]
    script: ScriptResponse,
}

impl InputResponse {
    /// Returns the script that this input spends, from `prevout` or else inferred from the input's
    /// own script and witness.
    fn spent(&self) -> Option<Destination> {
        if let Some(SpentResponse { script }) = &self.prevout {
            let script = hex::decode(&script.hex).ok()?;
            return Destination::from_output_script(&script);
        }
        let script = hex::decode(self.script.as_ref().map_or("", |script| &script.hex)).ok()?;
        let witness: Vec<_> =
            self.witness.iter().map(hex::decode).collect::<Result<_, _>>().ok()?;
        Destination::spent_by(&script, &witness)
    }
}

#[derive(Deserialize)]
struct OutputResponse {
    value: Option<Box<RawValue>>,
    n: Option<u32>,
    #[serde(rename = "scriptPubKey")]
    script: Option<ScriptResponse>,
    /// Whether the output is in MWEB, and therefore has no visible amount.
    #[serde(default)]
    ismweb: bool,
    /// Present if the output carries CashTokens.
    #[serde(rename = "tokenData")]
    tokens: Option<IgnoredAny>,
}

impl OutputResponse {
    fn read(self) -> Option<BitcoinOutput> {
        let value = base_units(self.value?.get(), Rounding::Refuse).ok()?;
        let script_pubkey = hex::decode(&self.script?.hex).ok()?;
        Some(BitcoinOutput { index: self.n?, value, script_pubkey })
    }
}

#[derive(Deserialize)]
pub(super) struct ScriptResponse {
    pub(super) hex: String,
}

/// Validates and converts the `getblock` response for the block `expected`. Returns `None` if the
/// block is not on the best chain, for which Bitcoin Core reports -1 confirmations.
pub(super) fn read(
    response: Response,
    expected: &BlockHash,
    chain: &Chain,
) -> Result<Option<Block>, ResponseError> {
    let Hash(hash) = response.hash;
    if hash != *expected {
        return Err(ResponseError::WrongBlock { expected: expected.clone(), actual: hash });
    }
    if response.confirmations < 1 {
        return Ok(None);
    }
    let listed = response.core.or(response.btcd).ok_or(ResponseError::MissingTransactions)?;
    let mut transactions: Vec<_> = listed.into_iter().map(transaction).collect();
    if chain.cash {
        for transaction in &mut transactions {
            transaction.remove_cashtokens(chain)?;
        }
    }
    let previous = response.previous.map(|hash| hash.0);
    Ok(Some(Block { height: response.height, hash, previous, transactions }))
}

/// Converts a transaction, skipping unparsable outputs. Otherwise an attacker could halt all
/// deposits with a single such output.
pub(super) fn transaction(response: TransactionResponse) -> Transaction {
    let Hash(id) = response.txid;
    let spent = response.vin.iter().map(InputResponse::spent).collect();
    let inputs = response.vin.into_iter().filter_map(|input| {
        let Hash(txid) = input.txid?;
        Some(OutPoint { txid, vout: input.vout? })
    });
    let mut outputs = Vec::with_capacity(response.vout.len());
    for output in response.vout {
        if output.ismweb || output.tokens.is_some() {
            continue;
        }
        if let Some(output) = output.read() {
            outputs.push(output);
        } else {
            tracing::error!(transaction = id.as_str(), "cannot parse output; it is not credited");
        }
    }
    let raw = response.hex.and_then(|text| hex::decode(text).ok()).map(Bytes);
    Transaction { id, inputs: inputs.collect(), spent, outputs, raw }
}

#[cfg(test)]
mod tests {
    use super::{Block, Chain, Response, ResponseError};
    use serde_json::json;
    use strongroom_domain::Network;

    const HASH: &str = "6958dce1e800ad1ae807a6d54e2d954cae1bd347b255eb7f53d33b88d7cd172b";

    fn read(response: Response, expected: &str) -> Result<Option<Block>, ResponseError> {
        super::read(
            response,
            &expected.into(),
            Chain::for_network(Network::LITECOIN_REGTEST).unwrap(),
        )
    }

    fn response(vin: &str, vout: &str, confirmations: i64) -> Response {
        serde_json::from_str(&format!(
            r#"{{"hash":"{HASH}","confirmations":{confirmations},"height":2,
                "tx":[{{"txid":"{HASH}","vin":[{vin}],"vout":[{vout}]}}]}}"#
        ))
        .unwrap()
    }

    #[test]
    fn confidential_inputs_and_outputs_are_ignored() {
        let vin = r#"{"ismweb":true,"output_id":"e1"}"#;
        let vout = r#"{"ismweb":true,"output_id":"e1"},
            {"ismweb":false,"value":1e-08,"n":1,"scriptPubKey":{"hex":"51"}}"#;
        let block = read(response(vin, vout, 1), HASH).unwrap().unwrap();
        let [transaction] = block.transactions.as_slice() else { panic!("one transaction") };
        assert!(transaction.inputs.is_empty());
        assert_eq!(transaction.outputs.len(), 1);
        assert_eq!((transaction.outputs[0].index, transaction.outputs[0].value), (1, 1));
        assert_eq!(transaction.outputs[0].script_pubkey, [0x51]);
    }

    #[test]
    fn an_output_with_cashtokens_is_ignored() {
        let output =
            |more: &str| format!(r#"{{"value":1,"n":0,"scriptPubKey":{{"hex":"51"}}{more}}}"#);
        let tokens = format!(r#","tokenData":{{"category":"{HASH}","amount":"9"}}"#);
        for (more, count) in [("", 1), (tokens.as_str(), 0)] {
            let block = read(response("", &output(more), 1), HASH).unwrap().unwrap();
            assert_eq!(block.transactions[0].outputs.len(), count, "{more}");
        }
    }

    #[test]
    fn cashtokens_that_bchd_hides_are_found_in_the_bytes() {
        let script = format!("76a914{}88ac", "75".repeat(20));
        let input = format!("01{HASH}0000000000ffffffff");
        let coin = "00e1f50500000000";
        let raw = format!("02000000{input}02{coin}3cef{HASH}1007{script}{coin}19{script}00000000");
        let vout = [0, 1].map(|n| json!({ "value": 1, "n": n, "scriptPubKey": { "hex": script } }));
        let indexes = |raw: Option<&str>| {
            let transaction = json!({ "txid": HASH, "hex": raw, "vin": [], "vout": vout });
            let block =
                json!({ "hash": HASH, "confirmations": 1, "height": 2, "rawtx": [transaction] });
            let chain = Chain::for_network(Network::BITCOIN_CASH_REGTEST).unwrap();
            let response = serde_json::from_str(&block.to_string()).unwrap();
            let block = super::read(response, &HASH.into(), chain).ok()?.unwrap();
            Some(
                block.transactions[0].outputs.iter().map(|output| output.index).collect::<Vec<_>>(),
            )
        };
        assert_eq!(indexes(Some(&raw)), Some(vec![1]));
        assert_eq!(indexes(Some("00")), Some(vec![]));
        assert_eq!(indexes(None), None);
    }

    #[test]
    fn only_the_last_transaction_can_be_the_hogex() {
        let output =
            |script: &str| format!(r#"{{"value":1,"n":0,"scriptPubKey":{{"hex":"{script}"}}}}"#);
        let is_hogex = |script: &str| {
            let block = read(response("", &output(script), 1), HASH).unwrap().unwrap();
            block.hogex().is_some()
        };
        assert!(is_hogex(&format!("5820{}", "ab".repeat(32))));
        for other in [format!("5120{}", "ab".repeat(32)), "5820".to_owned(), "51".to_owned()] {
            assert!(!is_hogex(&other), "{other}");
        }
    }

    #[test]
    fn a_block_that_is_not_on_the_best_chain_is_ignored() {
        assert_eq!(read(response("", "", -1), HASH), Ok(None));
    }

    #[test]
    fn the_response_for_another_block_is_refused() {
        let result = read(response("", "", 1), &format!("00{}", &HASH[2..]));
        assert!(matches!(result, Err(ResponseError::WrongBlock { .. })));
    }

    #[test]
    fn an_odd_output_concerns_only_itself() {
        for odd in [
            "{}",
            r#"{"value":1,"n":0}"#,
            r#"{"value":-1,"n":0,"scriptPubKey":{"hex":"51"}}"#,
            r#"{"value":"1","n":0,"scriptPubKey":{"hex":"51"}}"#,
            r#"{"value":1,"n":0,"scriptPubKey":{"hex":"5"}}"#,
        ] {
            let vout = format!(r#"{odd},{{"value":2,"n":1,"scriptPubKey":{{"hex":"51"}}}}"#);
            let block = read(response("{}", &vout, 1), HASH).unwrap().unwrap();
            let [output] = block.transactions[0].outputs.as_slice() else { panic!("{odd}") };
            assert_eq!((output.index, output.value), (1, 200_000_000), "{odd}");
        }
    }
}
