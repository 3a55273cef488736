//! Stand-ins for nodes, which implement only what the jobs request: [`ethereum_node`] has a fixed
//! chain, and [`CoreNode`] and [`EvmNode`] mine transactions into new blocks.

use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use strongroom_chains::bitcoin::{self, SignedView};
use strongroom_chains::ethereum;
use strongroom_commands::ChainNodes;
use strongroom_domain::wallet::OutPoint;
use strongroom_domain::{Address, Network};
use strongroom_rpc::{Credentials, Endpoint, connect};

pub(crate) const ETHEREUM: Network = Network::ETHEREUM_DEV;
pub(crate) const LITECOIN: Network = Network::LITECOIN_REGTEST;
pub(crate) const OPTIMISM: Network = Network::OPTIMISM_SEPOLIA;

/// Payment txids start here, and block hashes at 1.
const FIRST_PAYMENT: u64 = 98;

pub(crate) fn client(network: Network, node: SocketAddr) -> Arc<ChainNodes> {
    let endpoint = Endpoint::new(&format!("http://{node}"), Credentials::None).unwrap();
    let mut nodes = ChainNodes::new();
    nodes.add(network, connect(network, endpoint).unwrap());
    Arc::new(nodes)
}

pub(crate) fn rpc_response(request: &Value, result: &Value) -> Value {
    json!({ "jsonrpc": "2.0", "id": request["id"], "result": result })
}

/// Returns the txid of the payment in a block of [`ethereum_node`].
pub(crate) fn ethereum_payment(height: u64) -> String {
    format!("{:064x}", FIRST_PAYMENT + height)
}

fn ethereum_block(number: u64, address: &Address, is_complete: bool) -> Value {
    let hash = |number: u64| format!("0x{number:064x}");
    let id = format!("0x{}", ethereum_payment(number));
    let payment = json!({
        "hash": id, "from": format!("0x{:040x}", 7), "to": address.as_str(),
        "value": "0x5", "nonce": "0x0",
    });
    let is_paid = (2..4).contains(&number) && is_complete;
    let transactions = if is_paid { vec![payment] } else { vec![] };
    json!({
        "number": format!("{number:#x}"), "hash": hash(number + 1), "parentHash": hash(number),
        "transactions": transactions,
    })
}

/// The call trace of a transaction that makes no further call.
fn empty_trace(txid: &str) -> Value {
    json!({ "txHash": txid, "result": { "type": "CALL" } })
}

/// Responds for a chain of five blocks. Those at the heights 2 and 3 have a payment to `address`.
pub(crate) fn ethereum_node(request: &Value, address: &Address) -> Value {
    let parameter = &request["params"][0];
    let result = match request["method"].as_str().unwrap() {
        "eth_chainId" => {
            json!(format!("{:#x}", ethereum::Chain::for_network(ETHEREUM).unwrap().id))
        }
        "eth_getBlockByNumber" if parameter == "latest" => ethereum_block(4, address, false),
        "eth_getBlockByNumber" => {
            let number = parameter.as_str().unwrap().trim_start_matches("0x");
            let is_complete = request["params"][1] == json!(true);
            ethereum_block(u64::from_str_radix(number, 16).unwrap(), address, is_complete)
        }
        "eth_getBlockReceipts" => json!([]),
        "debug_traceBlockByHash" => {
            json!([2, 3].map(|height| empty_trace(&ethereum_payment(height))))
        }
        "eth_getTransactionReceipt" => {
            let id = parameter.as_str().unwrap().trim_start_matches("0x");
            // A transaction that a test has signed is in block 2.
            let height = u64::from_str_radix(id, 16).map_or(2, |id| id - FIRST_PAYMENT);
            json!({
                "transactionHash": parameter, "status": "0x1", "gasUsed": "0x5208",
                "effectiveGasPrice": "0x1", "blockNumber": format!("{height:#x}"),
                "blockHash": format!("0x{:064x}", height + 1), "logs": [],
            })
        }
        other => panic!("{other}"),
    };
    rpc_response(request, &result)
}

/// A Bitcoin-family node that mines each transaction into its own block. Block 1 contains all
/// deposits of a `TestWallet`.
pub(crate) struct CoreNode {
    chain: &'static bitcoin::Chain,
    /// The transaction of each block from 2 on, parsed and raw. `None` for an empty block.
    transactions: Mutex<Vec<Option<(SignedView, String)>>>,
}

impl CoreNode {
    pub(crate) fn for_network(network: Network) -> Self {
        Self {
            chain: bitcoin::Chain::for_network(network).unwrap(),
            transactions: Mutex::default(),
        }
    }

    pub(crate) fn count(&self) -> usize {
        self.transactions.lock().unwrap().iter().flatten().count()
    }

    pub(crate) fn mine_empty_block(&self) {
        self.transactions.lock().unwrap().push(None);
    }

    /// Removes the last block's transaction, as a reorg would. The block keeps its hash.
    pub(crate) fn empty_last_block(&self) {
        *self.transactions.lock().unwrap().last_mut().unwrap() = None;
    }

    /// A block's hash.
    fn hash(&self, height: usize) -> String {
        match height.checked_sub(1) {
            None => self.chain.genesis.to_owned(),
            Some(number) => format!("{number:064x}"),
        }
    }

    pub(crate) fn respond(&self, request: &Value) -> Value {
        let transactions = &mut *self.transactions.lock().unwrap();
        let tip = transactions.len() + 1;
        let parameter = &request["params"][0];
        let refuse = |code: i64, message: &str| json!({ "id": request["id"], "error": { "code": code, "message": message } });
        let result = match request["method"].as_str().unwrap() {
            "getblockchaininfo" => json!({ "blocks": tip, "bestblockhash": self.hash(tip) }),
            "getblockhash" => json!(self.hash(parameter.as_u64().unwrap().try_into().unwrap())),
            "getblock" | "getblockheader" => {
                let height = (0..=tip).find(|height| *parameter == self.hash(*height)).unwrap();
                let transaction =
                    height.checked_sub(2).and_then(|number| transactions[number].as_ref());
                let is_whole = request["params"][1].as_u64() >= Some(2);
                let shown = |(transaction, raw): &(SignedView, String)| {
                    if is_whole { whole(transaction, raw) } else { json!(transaction.id) }
                };
                json!({
                    "hash": parameter, "height": height, "confirmations": tip - height + 1,
                    "time": 0,
                    "previousblockhash": height.checked_sub(1).map(|below| self.hash(below)),
                    "tx": transaction.map(shown).into_iter().collect::<Vec<_>>(),
                })
            }
            "getmempoolinfo" => json!({ "mempoolminfee": 0, "minrelaytxfee": 0 }),
            "estimatesmartfee" => json!({}),
            "getrawtransaction" => {
                let found = transactions.iter().enumerate().find_map(|(number, mined)| {
                    let (transaction, raw) = mined.as_ref()?;
                    (*parameter == transaction.id.as_str()).then_some((number, raw))
                });
                let Some((number, raw)) = found else { return refuse(-5, "no such transaction") };
                if request["params"][1] == json!(0) {
                    json!(raw)
                } else {
                    json!({ "blockhash": self.hash(number + 2) })
                }
            }
            "gettxout" => {
                let is_requested = |utxo: &OutPoint| {
                    *parameter == utxo.txid.as_str() && request["params"][1] == json!(utxo.vout)
                };
                let mut mined = transactions.iter().flatten();
                let is_spent = mined.any(|(mined, _)| mined.spends.iter().any(is_requested));
                if is_spent { Value::Null } else { json!({}) }
            }
            "sendrawtransaction" => {
                let raw = parameter.as_str().unwrap();
                let sent = bitcoin::decode_signed(self.chain, &hex::decode(raw).unwrap()).unwrap();
                for (transaction, _) in transactions.iter().flatten() {
                    if transaction.id == sent.id {
                        return refuse(-27, "Transaction already in block chain");
                    }
                    if transaction.spends.iter().any(|utxo| sent.spends.contains(utxo)) {
                        return refuse(-25, "Missing inputs");
                    }
                }
                let id = json!(sent.id);
                transactions.push(Some((sent, raw.to_owned())));
                id
            }
            "scantxoutset" if parameter == "status" => Value::Null,
            // Nothing is unspent.
            "scantxoutset" => json!({
                "success": true, "height": tip, "bestblock": self.hash(tip), "unspents": [],
            }),
            other => panic!("{other}"),
        };
        rpc_response(request, &result)
    }
}

/// Returns a transaction as a verbose block lists it, without its outputs.
fn whole(transaction: &SignedView, raw: &str) -> Value {
    let inputs = transaction
        .spends
        .iter()
        .map(|utxo| json!({ "txid": utxo.txid.as_str(), "vout": utxo.vout }));
    json!({ "txid": transaction.id, "vin": inputs.collect::<Vec<_>>(), "vout": [], "hex": raw })
}

/// An EVM node that mines each transaction into its own block, at a gas price of 1 wei. Block 1
/// contains all deposits of a `TestWallet`.
pub(crate) struct EvmNode {
    chain: ethereum::Chain,
    /// The transactions in the blocks from 2 on.
    transactions: Mutex<Vec<ethereum::SignedView>>,
    /// Tokens can't leave these addresses.
    frozen: Mutex<BTreeSet<Address>>,
}

/// Encodes an address as an ABI word.
fn word(address: &Address) -> String {
    format!("{:0>64}", address.as_str().trim_start_matches("0x").to_lowercase())
}

impl EvmNode {
    pub(crate) fn for_network(network: Network) -> Self {
        let chain = ethereum::Chain::for_network(network).unwrap();
        Self { chain, transactions: Mutex::default(), frozen: Mutex::default() }
    }

    pub(crate) fn freeze(&self, address: Address) {
        self.frozen.lock().unwrap().insert(address);
    }

    fn is_frozen(&self, address: &Value) -> bool {
        let frozen = self.frozen.lock().unwrap();
        frozen.iter().any(|frozen| address.as_str() == Some(frozen.as_str()))
    }

    pub(crate) fn count(&self) -> usize {
        self.transactions.lock().unwrap().len()
    }

    /// The hash of block 1 is 0, as in `TestWallet::deposit`.
    fn hash(height: usize) -> String {
        height.checked_sub(1).map_or_else(|| "f".repeat(64), |number| format!("{number:064x}"))
    }

    fn transaction(transaction: &ethereum::SignedView, height: usize) -> Value {
        let (payee, amount) = transaction.unsigned.pays().unwrap();
        let units = amount.units();
        let (to, value, input) = match transaction.unsigned.token().unwrap() {
            None => (payee, units, "0x".to_owned()),
            Some((contract, _)) => (contract, 0, format!("0xa9059cbb{}{units:064x}", word(&payee))),
        };
        json!({
            "hash": format!("0x{}", transaction.id),
            "blockHash": format!("0x{}", Self::hash(height)),
            "from": transaction.sender, "to": to, "value": format!("{value:#x}"), "input": input,
            "nonce": format!("{:#x}", transaction.unsigned.account_nonce()),
        })
    }

    fn receipt(transaction: &ethereum::SignedView, height: usize) -> Value {
        json!({
            "transactionHash": format!("0x{}", transaction.id),
            "status": "0x1", "gasUsed": "0x5208",
            "effectiveGasPrice": "0x1", "blockNumber": format!("{height:#x}"),
            "blockHash": format!("0x{}", Self::hash(height)), "logs": Self::logs(transaction),
        })
    }

    /// Returns the events that a token contract emits for this transaction.
    fn logs(transaction: &ethereum::SignedView) -> Vec<Value> {
        let Some((contract, transfer)) = transaction.unsigned.token().unwrap() else {
            return vec![];
        };
        let event = "0xddf252ad1be2c89b69c2b068fc378daa952ba7f163c4a11628f55a4df523b3ef".to_owned();
        let accounts =
            [&transaction.sender, &transfer.to].map(|account| format!("0x{}", word(account)));
        let topics: Vec<_> = [event].into_iter().chain(accounts).collect();
        vec![json!({
            "address": contract, "topics": topics,
            "data": format!("0x{:064x}", transfer.amount.units()),
        })]
    }

    fn block(transactions: &[ethereum::SignedView], height: usize) -> Value {
        let included = height.checked_sub(2).and_then(|number| transactions.get(number));
        let included = included.map(|transaction| Self::transaction(transaction, height));
        let parent = height.checked_sub(1).map_or_else(|| "0".repeat(64), Self::hash);
        json!({
            "number": format!("{height:#x}"), "hash": format!("0x{}", Self::hash(height)),
            "parentHash": format!("0x{parent}"),
            "transactions": included.into_iter().collect::<Vec<_>>(),
        })
    }

    pub(crate) fn respond(&self, request: &Value) -> Value {
        let transactions = &mut *self.transactions.lock().unwrap();
        let tip = transactions.len() + 1;
        let parameter = &request["params"][0];
        let find = |id: &Value| {
            let has_id =
                |transaction: &ethereum::SignedView| *id == format!("0x{}", transaction.id);
            transactions.iter().position(has_id)
        };
        let result = match request["method"].as_str().unwrap() {
            "eth_chainId" => json!(format!("{:#x}", self.chain.id)),
            "eth_getBlockByNumber" if parameter == "latest" => Self::block(transactions, tip),
            "eth_getBlockByNumber" => {
                let number = parameter.as_str().unwrap().trim_start_matches("0x");
                let height = usize::from_str_radix(number, 16).unwrap();
                if height > tip { Value::Null } else { Self::block(transactions, height) }
            }
            "eth_getBlockReceipts" => {
                let number = parameter.as_str().unwrap().trim_start_matches("0x");
                let height = usize::from_str_radix(number, 16).unwrap();
                let included = height.checked_sub(2).and_then(|number| transactions.get(number));
                let receipt = included.map(|transaction| Self::receipt(transaction, height));
                json!(receipt.into_iter().collect::<Vec<_>>())
            }
            "debug_traceBlockByHash" => transactions
                .iter()
                .map(|transaction| empty_trace(transaction.id.as_str()))
                .collect(),
            "eth_getTransactionByHash" => match find(parameter) {
                Some(number) => Self::transaction(&transactions[number], number + 2),
                None => Value::Null,
            },
            "eth_getTransactionReceipt" => match find(parameter) {
                Some(number) => Self::receipt(&transactions[number], number + 2),
                None => Value::Null,
            },
            "eth_getTransactionCount" => {
                let block = request["params"][1].as_str().unwrap().trim_start_matches("0x");
                let height = usize::from_str_radix(block, 16).unwrap_or(tip);
                let mined = transactions.iter().take(height.saturating_sub(1));
                let count = mined.filter(|sent| *parameter == sent.sender.as_str()).count();
                json!(format!("{count:#x}"))
            }
            "eth_feeHistory" => json!({ "baseFeePerGas": ["0x1", "0x1"] }),
            "eth_maxPriorityFeePerGas" => json!("0x1"),
            "eth_estimateGas" | "eth_call" if self.is_frozen(&parameter["from"]) => {
                let error = json!({ "code": 3, "message": "execution reverted: frozen" });
                return json!({ "jsonrpc": "2.0", "id": request["id"], "error": error });
            }
            "eth_estimateGas" => json!("0x5208"),
            // What `transfer` returns.
            "eth_call" => json!(format!("0x{:064x}", 1)),
            "eth_sendRawTransaction" => {
                let raw = parameter.as_str().unwrap().trim_start_matches("0x");
                let raw = hex::decode(raw).unwrap();
                let sent = ethereum::decode_signed(self.chain, &raw).unwrap();
                let id = json!(format!("0x{}", sent.id));
                if find(&id).is_some() {
                    let error = json!({ "code": -32000, "message": "already known" });
                    return json!({ "jsonrpc": "2.0", "id": request["id"], "error": error });
                }
                transactions.push(sent);
                id
            }
            other => panic!("{other}"),
        };
        rpc_response(request, &result)
    }
}
