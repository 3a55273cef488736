//! Tests where Polygon and Arbitrum differ from Ethereum. Their node software couldn't be installed, so the
//! responses follow the documentation of Bor and Nitro. `contract_payments` has Polygon's state syncs.

use super::{Responses, evm_block, serve};
use crate::{
    BroadcastOutcome, ChainNode, EthereumNode, RejectionReason, ScannedBlock, TransactionStatus,
};
use serde_json::{Value, json};
use strongroom_chains::{SignedTx, ethereum::Chain};
use strongroom_domain::{Address, Amount, Network, Priority, Tokens};

const GWEI: u128 = 1_000_000_000;
const OURS: u32 = 0x777;
/// The sender and recipient of the internal transaction that starts each of Arbitrum's blocks.
const ARB_OS: u32 = 0xa4b05;
/// The precompile to which a retryable ticket is submitted.
const ARB_RETRYABLE_TX: u32 = 0x6e;

fn account(number: u32) -> String {
    format!("0x{number:040x}")
}

fn word(number: u32) -> String {
    format!("0x{number:064x}")
}

async fn node(network: Network, mut responses: Responses) -> EthereumNode {
    responses.push(("eth_chainId", json!(format!("{:#x}", network.chain_id().unwrap()))));
    EthereumNode::new(serve(responses).await, Chain::for_network(network).unwrap()).unwrap()
}

/// Scans a block of successful transactions, each given as its type, sender, recipient and wei. All
/// have these logs, and a trace with these fields.
async fn scan(
    network: Network,
    transactions: &[(u8, u32, u32, u32)],
    logs: &Value,
    trace: &Value,
) -> ScannedBlock {
    let mut block = evm_block();
    let (mut listed, mut receipts, mut traces) = (Vec::new(), Vec::new(), Vec::new());
    for (&(kind, from, to, wei), id) in transactions.iter().zip((1..).map(word)) {
        listed.push(json!({
            "hash": id, "type": format!("{kind:#x}"), "from": account(from), "to": account(to),
            "value": format!("{wei:#x}"), "v": "0x0", "r": "0x0", "s": "0x0",
        }));
        receipts.push(json!({ "transactionHash": id, "blockHash": block["hash"], "status": "0x1", "logs": logs }));
        traces.push(json!({ "txHash": id, "result": trace }));
    }
    block["transactions"] = json!(listed);
    let responses = vec![
        ("eth_getBlockByNumber", block),
        ("eth_getBlockReceipts", json!(receipts)),
        ("debug_traceBlockByHash", json!(traces)),
    ];
    let mut is_ours = |address: &Address| address.as_str() == account(OURS);
    let node = node(network, responses).await;
    node.block(5, &Tokens::default(), &mut is_ours).await.unwrap().unwrap()
}

fn amounts(block: &ScannedBlock) -> Vec<u128> {
    assert_eq!(block.trace_gap, None);
    block.arrivals.iter().map(|payment| payment.amount.units()).collect()
}

/// Nitro's tracer also lists what ArbOS moves outside the EVM, such as a ticket's escrow and fees.
/// Counting those would credit a redeemed ticket twice.
#[tokio::test]
async fn arbitrums_system_transactions_credit_each_bridged_payment_once() {
    let outside =
        json!([{ "purpose": "escrow", "from": null, "to": account(OURS), "value": "0x9" }]);
    let inside =
        json!([{ "type": "INVALID", "from": account(1), "to": account(OURS), "value": "0x9" }]);
    let trace = json!({
        "beforeEVMTransfers": outside, "afterEVMTransfers": outside, "type": "CALL", "calls": inside,
    });
    // The start of the block, a deposit from Ethereum, and a ticket's submission and redemption.
    let transactions = [
        (0x6a, ARB_OS, ARB_OS, 0),
        (0x64, 1, OURS, 5),
        (0x69, 1, ARB_RETRYABLE_TX, 0),
        (0x68, 1, OURS, 9),
    ];
    let block = scan(Network::ARBITRUM, &transactions, &json!([]), &trace).await;
    assert_eq!(amounts(&block), [5, 9]);
}

/// Bor logs each payment of POL, and each fee, in the name of the contract at `0x1010`.
#[tokio::test]
async fn polygons_logs_of_native_payments_are_no_second_deposit() {
    let log = |topic: &str| {
        let data = format!("0x{}", word(5).trim_start_matches("0x").repeat(5));
        json!({ "address": account(0x1010), "topics": [topic, word(0x1010), word(1), word(OURS)], "data": data })
    };
    let logs = json!([
        log("0xe6497e3ee548a3372136af2fcb0696db31fc6cf20260707645068bd3fe97f3c4"),
        log("0x4dfe1bbbcf077ddc3e01291eea2d5c70c2b422b415d95645b9adcfd678cb1d63"),
    ]);
    let block = scan(Network::POLYGON, &[(2, 1, OURS, 5)], &logs, &json!({ "type": "CALL" })).await;
    assert_eq!(amounts(&block), [5]);
}

/// `gasUsed` already includes `gasUsedForL1`, and the price is the base fee whatever the tip.
#[tokio::test]
async fn arbitrums_l1_gas_is_charged_once() {
    let (block, id) = (evm_block(), word(1));
    let receipt = json!({
        "transactionHash": id, "blockHash": block["hash"], "blockNumber": "0x5", "status": "0x1",
        "logs": [], "gasUsed": "0x7530", "gasUsedForL1": "0x2328", "effectiveGasPrice": "0xa",
        "l1BlockNumber": "0x1",
    });
    let transaction = json!({
        "blockHash": block["hash"], "from": account(OURS), "to": account(1), "input": "0x", "gasPrice": "0x63",
    });
    let responses = vec![
        ("eth_getTransactionByHash", transaction),
        ("eth_getTransactionReceipt", receipt),
        ("eth_getBlockByNumber", block),
    ];
    let node = node(Network::ARBITRUM, responses).await;
    let status = node.transaction_status(&format!("{:064x}", 1).into()).await.unwrap();
    let TransactionStatus::InBlock(mined) = status else { panic!("{status:?}") };
    assert_eq!(mined.cost, Some(Amount::new(300_000)));
}

/// Arbitrum's sequencer takes no tips, and a plain payment needs more than 21,000 gas. Polygon's nodes
/// require 25 gwei, even while their blocks are empty.
#[tokio::test]
async fn the_planned_tip_and_gas_follow_each_networks_node() {
    for (network, tip, gas) in
        [(Network::ARBITRUM, 0, 30_000), (Network::POLYGON, 25 * GWEI, 21_000)]
    {
        let history = json!({ "baseFeePerGas": ["0x1e"], "reward": vec![["0x0"; 3]; 20] });
        let responses = vec![
            ("eth_feeHistory", history),
            ("eth_maxPriorityFeePerGas", json!(format!("{tip:#x}"))),
            ("eth_estimateGas", json!(format!("{gas:#x}"))),
        ];
        let planned = node(network, responses).await.fee_suggestion(Priority::Low).await.unwrap();
        assert_eq!((planned.priority_fee, planned.other_costs), (tip, 0), "{network}");
        assert!(planned.gas >= gas, "{network}: {planned:?}");
    }
}

#[tokio::test]
async fn a_tip_below_polygons_minimum_calls_for_a_fee_bump() {
    for message in [
        "transaction gas price below minimum: gas tip cap 1, minimum needed 25000000000",
        "transaction underpriced: tip needed 25000000000, tip permitted 1",
    ] {
        let error = json!({ "code": -32_000, "message": message });
        let node = node(Network::POLYGON, vec![("eth_sendRawTransaction", error)]).await;
        let outcome =
            node.submit(&SignedTx { raw: vec![2].into(), id: "ab".repeat(32).into() }).await;
        let Ok(BroadcastOutcome::Rejected(rejection)) = outcome else { panic!("{outcome:?}") };
        assert_eq!(rejection.reason, RejectionReason::FeeTooLow, "{message}");
    }
}

/// Arbitrum's sequencer can replace blocks until Ethereum has finalized them, which takes about 15
/// minutes. Polygon's milestones finalize a block within seconds, and once took a minute.
#[test]
fn the_default_confirmations_outlast_each_networks_finality() {
    for (network, finality_s) in [(Network::ARBITRUM, 900), (Network::POLYGON, 60)] {
        let waited_s = network.seconds_for(network.default_confirmations().into());
        assert!(waited_s >= Some(finality_s), "{network}: {waited_s:?}");
    }
}
