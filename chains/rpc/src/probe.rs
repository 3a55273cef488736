//! Tries every call that Strongroom makes against a node, to find those that its provider withholds.
//!
//! Most calls are sent without arguments. A node that has the method complains about those, which
//! differs from how it rejects an unknown or forbidden one. So nothing is ever broadcast.

use crate::{ChainNode, NodeError, transport::Transport};
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use strongroom_domain::{Priority, Tokens, deposit::BlockRef};

/// A call that a node doesn't serve.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MissingCall {
    /// The method, or a task such as `reading a block`.
    pub call: &'static str,
    /// What doesn't work without it, such as `withdrawals`.
    pub needed_for: &'static str,
    /// Whether every deployment needs it. Otherwise only one feature does, or there is a fallback.
    pub is_required: bool,
    /// The node's response.
    pub error: NodeError,
}

/// What depends on a group of methods.
#[derive(Clone, Copy)]
pub(crate) enum Need {
    Required(&'static str),
    Optional(&'static str),
}

use Need::{Optional, Required};

impl Need {
    pub(crate) const fn unmet(self, call: &'static str, error: NodeError) -> MissingCall {
        let (Required(needed_for) | Optional(needed_for)) = self;
        MissingCall { call, needed_for, is_required: matches!(self, Required(_)), error }
    }
}

/// "Invalid params" (JSON-RPC 2.0).
const INVALID_PARAMS: i64 = -32_602;

const DEPOSITS: Need = Required("deposits");
const WITHDRAWALS: Need = Required("withdrawals");
const RECONCILIATION: Need = Required("reconciliation");
const CONTRACT_DEPOSITS: Need =
    Optional("deposits from contracts, until reconciliation finds them");

/// A family's methods, separated by spaces and grouped by what needs them. It omits those that
/// [`missing_calls`] exercises by reading the tip, a block and the fees.
pub(crate) type Methods = &'static [(Need, &'static str)];

pub(crate) const BITCOIN: Methods = &[
    (DEPOSITS, "getrawtransaction"),
    (WITHDRAWALS, "sendrawtransaction getblockheader gettxout"),
    (Optional("`mempool_deposits`"), "getrawmempool"),
    (Optional("finding funds that the ledger doesn't know"), "scantxoutset"),
];

const ETHEREUM: Methods = &[
    (DEPOSITS, "eth_getTransactionReceipt"),
    (WITHDRAWALS, "eth_sendRawTransaction eth_getTransactionByHash eth_getCode"),
    (WITHDRAWALS, "eth_maxPriorityFeePerGas"),
];

pub(crate) const SOLANA: Methods = &[
    (DEPOSITS, "getBlocksWithLimit"),
    (WITHDRAWALS, "sendTransaction simulateTransaction getTransaction getSignatureStatuses"),
    (WITHDRAWALS, "getSignaturesForAddress getBlockHeight getBlockTime isBlockhashValid"),
    (RECONCILIATION, "getMultipleAccounts"),
];

pub(crate) const TRON: Methods = &[
    (DEPOSITS, "walletsolidity/gettransactioninfobyblocknum"),
    (WITHDRAWALS, "wallet/broadcasthex wallet/getcontract wallet/triggerconstantcontract"),
    (WITHDRAWALS, "wallet/gettransactionbyid wallet/gettransactionfrompending"),
    (WITHDRAWALS, "wallet/gettransactioninfobyid walletsolidity/gettransactionbyid"),
    (WITHDRAWALS, "walletsolidity/gettransactioninfobyid"),
    (RECONCILIATION, "walletsolidity/getaccount walletsolidity/triggerconstantcontract"),
    (Optional("the energy hook"), "wallet/getaccountresource"),
];

pub(crate) const STARKNET: Methods = &[
    (WITHDRAWALS, "starknet_addInvokeTransaction starknet_addDeployAccountTransaction"),
    (WITHDRAWALS, "starknet_simulateTransactions starknet_getNonce starknet_getClass"),
    (WITHDRAWALS, "starknet_getTransactionByHash starknet_getTransactionReceipt"),
    (WITHDRAWALS, "starknet_getTransactionStatus"),
    (RECONCILIATION, "starknet_call"),
];

/// Tries every call of a node's chain family, and returns those that fail. It changes nothing on
/// the chain. Blocks and balances are read `depth` blocks below the tip, as reconciliation does.
///
/// # Errors
///
/// Fails if the node can't even report its tip, or is on another chain.
pub async fn missing_calls(
    node: &dyn ChainNode,
    depth: u64,
) -> Result<Vec<MissingCall>, NodeError> {
    let tip = node.tip().await?;
    // The genesis block has neither receipts nor traces.
    let height = tip.height.saturating_sub(depth).max(tip.height.min(1));
    let mut missing = Vec::new();
    let scanned = node.block(height, &Tokens::default(), &mut |_| false).await;
    missing.extend(scanned.err().map(|error| DEPOSITS.unmet("reading a block", error)));
    missing.extend(
        node.tx_params(Priority::Medium)
            .await
            .err()
            .map(|error| WITHDRAWALS.unmet("reading the fees", error)),
    );
    let at = match node.block_hash(height).await {
        Ok(hash) => hash.map_or(tip, |hash| BlockRef { height, hash }),
        Err(error) => {
            missing.push(DEPOSITS.unmet("reading a block's hash", error));
            tip
        }
    };
    missing.extend(node.probe(&at).await);
    Ok(missing)
}

/// Calls each method without arguments.
pub(crate) async fn methods(
    rpc: &Transport,
    methods: Methods,
    no_arguments: Value,
) -> Vec<MissingCall> {
    let mut missing = Vec::new();
    for (need, names) in methods {
        for name in names.split(' ') {
            let error = rpc.request::<IgnoredAny>(name, no_arguments.clone()).await.err();
            missing.extend(error.filter(is_withheld).map(|error| need.unmet(name, error)));
        }
    }
    missing
}

/// Also reads the state and the trace of the block `at`, which providers sell as archive access.
pub(crate) async fn ethereum(rpc: &Transport, at: &BlockRef, traces: bool) -> Vec<MissingCall> {
    let (account, block) = (format!("0x{:040x}", 0xdead), format!("{:#x}", at.height));
    let safes = Optional("Safe wallets");
    let mut calls = vec![
        (RECONCILIATION, "eth_getBalance", json!([account, block])),
        (RECONCILIATION, "eth_call", json!([{ "to": account }, block])),
        (WITHDRAWALS, "eth_getTransactionCount", json!([account, block])),
        (Optional("scanning a block in one request"), "eth_getBlockReceipts", json!([block])),
        (safes, "eth_getStorageAt", json!([account, "0x0", "latest"])),
        (
            safes,
            "eth_getLogs",
            json!([{ "address": account, "fromBlock": block, "toBlock": block }]),
        ),
    ];
    if traces && at.height > 0 {
        let params = json!([format!("0x{}", at.hash), { "tracer": "callTracer" }]);
        calls.push((CONTRACT_DEPOSITS, "debug_traceBlockByHash", params));
    }
    let mut missing = methods(rpc, ETHEREUM, json!([])).await;
    for (need, method, params) in calls {
        let error = rpc.request::<IgnoredAny>(method, params).await.err();
        missing.extend(error.map(|error| need.unmet(method, error)));
    }
    missing
}

/// Returns whether an error is anything but a complaint about the missing arguments. Providers deny
/// a method in too many ways to list.
fn is_withheld(error: &NodeError) -> bool {
    let NodeError::Rejected { code, message, .. } = error else { return true };
    let mentions =
        |words: &[&str]| words.iter().any(|words| message.to_lowercase().contains(words));
    // Bitcoin Core responds with the method's help, which may contain anything.
    if *code == -1 {
        return mentions(&["unimplemented"]);
    }
    let is_about_arguments = *code == INVALID_PARAMS || mentions(&["param", "argument"]);
    !is_about_arguments
        || mentions(&["allow", "whitelist", "disabled", "available", "support", "plan"])
}
