//! Tests deposits that contracts send: nested calls, missing traces, EIP-7708 logs, and the
//! equivalents on Tron and Starknet.
//!
//! The node is a stub with canned responses (`serve`). Its `evm_block` has a failed transaction
//! (1), a direct deposit of 5 wei (2), and a deposit of 7 token units (3), all from account
//! `0x666`. A deposit's *locator* identifies it on the chain, so a second locator would credit it
//! twice.

use super::{Responses, USDC, admitted, evm_block, evm_receipt, serve};
use crate::{ScannedBlock, TraceGap, connect};
use serde_json::{Value, json};
use strongroom_chains::{starknet, tron};
use strongroom_domain::{Address, Network, Tokens};

const OURS: u32 = 0x777;

fn account(number: u32) -> String {
    format!("0x{number:040x}")
}

fn evm_node(block: Value, receipts: Value, traces: Value) -> Responses {
    vec![
        ("eth_chainId", json!("0x1")),
        ("eth_getBlockByNumber", block),
        ("eth_getBlockReceipts", receipts),
        ("debug_traceBlockByHash", traces),
    ]
}

/// Returns the trace of a transaction of [`evm_block`]. Each transfer is `(from, to, wei)`.
fn trace(transaction: u8, transfers: &[(u32, u32, u32)]) -> Value {
    let calls = transfers.iter().map(|&(from, to, wei)| {
        json!({ "type": "CALL", "from": account(from), "to": account(to), "value": format!("{wei:#x}") })
    });
    let root = json!({ "type": "CALL", "calls": calls.collect::<Value>() });
    json!({ "txHash": format!("0x{transaction:064x}"), "result": root })
}

/// Scans [`evm_block`]. `None` stands for `traces = false`.
async fn scan(receipts: [Value; 2], traces: Option<Value>) -> ScannedBlock {
    let (_, tokens) = admitted("ethereum/usdc", &format!("erc20:{USDC}"));
    let endpoint = serve(evm_node(evm_block(), json!(receipts), json!(traces))).await;
    let node = connect(Network::ETHEREUM, endpoint.with_traces(traces.is_some())).unwrap();
    let mut is_ours = |address: &Address| address.as_str() == account(OURS);
    node.block(5, &tokens, &mut is_ours).await.unwrap().unwrap()
}

fn receipts() -> [Value; 2] {
    [2, 3].map(evm_receipt)
}

fn call(from: u32, to: u32, wei: u128, calls: &[Value]) -> Value {
    let [from, to] = [from, to].map(account);
    let mut frame = json!({ "type": "CALL", "from": from, "to": to, "value": format!("{wei:#x}") });
    if !calls.is_empty() {
        frame["calls"] = json!(calls);
    }
    frame
}

/// A proxy's call to its implementation, which repeats the value but moves nothing.
fn delegate(proxy: u32, wei: u128, calls: &[Value]) -> Value {
    let mut frame = call(proxy, 0x99, wei, calls);
    frame["type"] = json!("DELEGATECALL");
    frame
}

fn failed(error: &str, mut frame: Value) -> Value {
    frame["error"] = json!(error);
    frame
}

/// Returns traces in the shapes that common contracts produce, each with the recipients and amounts
/// of its deposits. Account 1 calls contract 2, and contract 3 is wrapped ether.
fn nested_payments() -> Vec<(Value, Vec<(u32, u128)>)> {
    let root = |wei, calls: &[Value]| call(1, 2, wei, calls);
    let pay = |from, to, wei| call(from, to, wei, &[]);
    let pay_proxy = |from, to, wei| call(from, to, wei, &[delegate(to, wei, &[])]);
    let unwrap = |owner, wei| call(owner, 3, 0, &[pay(3, owner, wei)]);
    let adapter = delegate(4, 9, &[call(4, 5, 8, &[pay(5, 3, 8)]), pay_proxy(4, 6, 1)]);
    let bridge = call(2, 4, 0, &[delegate(4, 0, &[pay(4, 1, 9)])]);
    vec![
        // A withdrawal, then purchases without and with a refund.
        (root(0, &[pay(2, 1, 9)]), vec![(1, 9)]),
        (root(9, &[pay(2, 3, 9)]), vec![(3, 9)]),
        (root(9, &[pay(2, 3, 7), pay(2, 1, 2)]), vec![(3, 7), (1, 2)]),
        (root(9, &[pay(2, 3, 9), unwrap(2, 2), pay(2, 1, 2)]), vec![(3, 9), (1, 2)]),
        // Sales for more than 64 bits of wei, with a fee, and through an intermediary.
        (root(0, &[unwrap(2, 1 << 70), pay(2, 1, 1 << 70)]), vec![(1, 1 << 70)]),
        (root(0, &[unwrap(2, 9), pay(2, 4, 1), pay(2, 1, 8)]), vec![(4, 1), (1, 8)]),
        (
            root(0, &[call(2, 4, 0, &[unwrap(4, 9), pay(4, 2, 9)]), pay(2, 1, 9)]),
            vec![(4, 9), (1, 9)],
        ),
        // A marketplace pays three recipients, or one of them twice.
        (root(9, &[pay(2, 4, 6), pay(2, 5, 1), pay_proxy(2, 6, 2)]), vec![(4, 6), (5, 1), (6, 2)]),
        (root(9, &[pay(2, 4, 1), pay(2, 5, 2), pay(2, 5, 6)]), vec![(4, 1), (5, 8)]),
        // Proxies forward all or part of the value, or pay from their balance.
        (root(9, &[delegate(2, 9, &[pay_proxy(2, 4, 1)])]), vec![(4, 1)]),
        (root(9, &[delegate(2, 9, &[pay(2, 4, 8), pay_proxy(2, 5, 1)])]), vec![(4, 8), (5, 1)]),
        (root(9, &[delegate(2, 9, &[delegate(2, 9, &[pay(2, 4, 9)])])]), vec![(4, 9)]),
        (root(9, &[delegate(2, 9, &[delegate(2, 9, &[pay(2, 4, 7)])])]), vec![(4, 7)]),
        (root(9, &[call(2, 4, 9, &[adapter])]), vec![(4, 9), (5, 8), (3, 8), (6, 1)]),
        (root(0, &[delegate(2, 0, &[bridge])]), vec![(1, 9)]),
        // A revert also undoes the calls that succeeded.
        (failed("execution reverted", root(9, &[pay(2, 3, 9)])), vec![]),
        (
            failed("execution reverted", root(9, &[failed("out of gas", delegate(2, 9, &[]))])),
            vec![],
        ),
    ]
}

#[tokio::test]
async fn every_nested_contract_payment_is_a_deposit() {
    for (trace, paid) in nested_payments() {
        let id = "ab".repeat(32);
        let status = if trace["error"].is_null() { "0x1" } else { "0x0" };
        let mut block = evm_block();
        block["transactions"] = json!([{ "hash": id, "from": trace["from"], "to": trace["to"], "value": trace["value"] }]);
        let receipts = json!([{ "transactionHash": id, "blockHash": block["hash"], "status": status, "logs": [] }]);
        let responses = evm_node(block, receipts, json!([{ "txHash": id, "result": trace }]));
        let node = connect(Network::ETHEREUM, serve(responses).await).unwrap();
        let mut is_ours = |address: &Address| trace["to"] != address.as_str();
        let block = node.block(5, &Tokens::default(), &mut is_ours).await.unwrap().unwrap();
        assert_eq!((block.arrivals.len(), block.trace_gap), (paid.len(), None), "{trace}");
        for (to, wei) in paid {
            let deposit = block.arrivals.iter().find(|arrival| arrival.to.as_str() == account(to));
            assert_eq!(deposit.map(|deposit| deposit.amount.units()), Some(wei), "{to} in {trace}");
        }
    }
}

#[tokio::test]
async fn logs_and_traces_yield_the_same_deposits() {
    let direct = [(0x666, OURS, 5)];
    let nested = [(1, 2, 9), (2, OURS, 4), (3, OURS, 6)];
    let traced = scan(receipts(), Some(json!([trace(3, &nested), trace(2, &direct)]))).await;
    let [_, _, payment] = traced.arrivals.as_slice() else { panic!("{traced:?}") };
    assert_eq!(payment.locator, format!("{:064x}#{}", 3, account(OURS)));
    assert_eq!(payment.amount.units(), 10);
    assert_eq!(json!(payment.source_addresses), json!([1, 2, 3, 0x666].map(account)));

    let event = evm_receipt(3)["logs"][0]["topics"][0].take();
    let mut logged = receipts();
    for (receipt, transfers) in logged.iter_mut().zip([&direct[..], &nested]) {
        for &(from, to, wei) in transfers {
            let [from, to, data] = [from, to, wei].map(|word| format!("0x{word:064x}"));
            let system = format!("0x{}e", "f".repeat(39));
            let log = json!({ "address": system, "topics": [event, from, to], "data": data });
            receipt["logs"].as_array_mut().unwrap().insert(0, log);
        }
    }
    assert_eq!(scan(logged, None).await, traced);
}

#[tokio::test]
async fn an_address_derived_during_a_scan_gives_a_direct_payment_no_second_locator() {
    let traces = json!([trace(2, &[(0x666, OURS, 5)]), trace(3, &[])]);
    let endpoint = serve(evm_node(evm_block(), json!(receipts()), traces)).await;
    let node = connect(Network::ETHEREUM, endpoint).unwrap();
    for unknown_for in 0..5 {
        let mut lookups = 0;
        let mut is_ours = |address: &Address| {
            lookups += i32::from(address.as_str() == account(OURS));
            address.as_str() == account(OURS) && lookups > unknown_for
        };
        let block = node.block(5, &Tokens::default(), &mut is_ours).await.unwrap().unwrap();
        assert!(block.arrivals.iter().all(|paid| !paid.locator.contains('#')), "{block:?}");
    }
}

#[tokio::test]
async fn a_missing_trace_is_reported_and_changes_no_other_deposit() {
    let complete = scan(receipts(), Some(json!([trace(3, &[(1, OURS, 4)])]))).await;
    let error = |code: i64| Some(json!({ "code": code, "message": "no" }));
    let timeout = json!({ "txHash": format!("0x{:064x}", 3), "error": "execution timeout" });
    for (traces, expected) in [
        (None, "disabled"),
        (error(-32_601), "unsupported"),
        (error(-32_000), "failed"),
        (error(-32_005), "failed"),
        (Some(Value::Null), "failed"),
        (Some(json!([timeout])), "failed"),
        (Some(json!([trace(9, &[(1, OURS, 4)])])), "failed"),
    ] {
        let block = scan(receipts(), traces.clone()).await;
        let gap = match block.trace_gap.unwrap() {
            TraceGap::Disabled => "disabled",
            TraceGap::Unsupported(_) => "unsupported",
            TraceGap::Failed(_) => "failed",
            TraceGap::MissingMetadata => "missing metadata",
            TraceGap::MissingReceipt(_) => "missing receipt",
        };
        assert_eq!((gap, &block.arrivals[..]), (expected, &complete.arrivals[..2]), "{traces:?}");
    }
}

/// The node serves no balances, so the scan would fail if it looked for unlogged tokens.
#[tokio::test]
async fn admitting_a_token_does_not_turn_a_plain_payment_into_a_call() {
    let (_, tokens) = admitted("ethereum/usdc", &format!("erc20:{USDC}"));
    let mut block = evm_block();
    block["transactions"][2]["from"] = json!(account(OURS));
    block["transactions"][2]["input"] = json!("0x");
    let endpoint = serve(evm_node(block, json!(receipts()), json!([trace(3, &[])]))).await;
    let node = connect(Network::ETHEREUM, endpoint).unwrap();
    let block = node.block(5, &tokens, &mut |address| address.as_str() == account(OURS)).await;
    assert_eq!(block.unwrap().unwrap().arrivals.len(), 2);
}

#[tokio::test]
async fn a_failed_receipt_overrules_the_trace() {
    let mut receipts = receipts();
    receipts[1]["status"] = json!("0x0");
    let block = scan(receipts, Some(json!([trace(3, &[(1, OURS, 4)])]))).await;
    assert_eq!(block.arrivals.len(), 1, "{block:?}");
}

#[tokio::test]
async fn too_many_payers_are_unknown_rather_than_truncated() {
    let mut transfers: Vec<_> = (1..300).map(|hop| (hop + 1, hop, 4)).collect();
    transfers.push((1, OURS, 4));
    let block = scan(receipts(), Some(json!([trace(3, &transfers)]))).await;
    let payment = &block.arrivals[2];
    assert_eq!((payment.amount.units(), &payment.source_addresses), (4, &None));
}

/// Asserts that block 5 has one deposit to `ours`, of 7 base units from `sources`.
async fn assert_deposit(
    network: Network,
    responses: Responses,
    ours: Address,
    sources: [Address; 2],
) {
    let node = connect(network, serve(responses).await).unwrap();
    let block = node.block(5, &Tokens::default(), &mut |address| *address == ours).await;
    let block = block.unwrap().unwrap();
    let [payment] = block.arrivals.as_slice() else { panic!("{block:?}") };
    assert_eq!((payment.amount.units(), &payment.source_addresses), (7, &Some(sources.into())));
}

#[tokio::test]
async fn trons_internal_transactions_count_only_if_they_moved_trx() {
    let [payer, contract, ours] = ["01", "02", "03"].map(|byte| format!("41{}", byte.repeat(20)));
    let internal = [
        ("call", json!([{ "callValue": 3 }]), false),
        ("suicide", json!([{ "callValue": 4 }]), false),
        ("call", json!([{ "callValue": 10 }]), true),
        ("call", json!([{}, { "callValue": 20, "tokenId": "1002000" }]), false),
        ("delegateResourceOfEnergy", json!([{ "callValue": 40 }]), false),
    ];
    let internal = internal.map(|(note, values, rejected)| {
        json!({
            "caller_address": contract, "transferTo_address": ours, "callValueInfo": values,
            "note": hex::encode(note), "rejected": rejected,
        })
    });
    let id = "ab".repeat(32);
    let parameter = json!({ "value": { "owner_address": payer, "call_value": 7 } });
    let call = json!({ "type": "TriggerSmartContract", "parameter": parameter });
    let block = json!({
        "blockID": format!("{:0>64}", "2b6653dc"), "block_header": { "raw_data": { "number": 5 } },
        "transactions": [{ "txID": id, "raw_data": { "contract": [call] } }],
    });
    let receipts = json!([{ "id": id, "internal_transactions": internal }]);
    let [payer, contract, ours] = [1, 2, 3].map(|byte| tron::encode(&[byte; 20]).unwrap());
    let responses = vec![("getblockbynum", block), ("infobyblocknum", receipts)];
    assert_deposit(Network::TRON, responses, ours, [payer, contract]).await;
}

#[tokio::test]
async fn a_forwarded_starknet_payment_names_its_payer() {
    let strk = starknet::contract(Network::STARKNET.native_asset(), &Tokens::default()).unwrap();
    let events = [(1, 2), (2, 3), (4, 5)].map(|(from, to)| {
        let keys =
            [starknet::keccak(b"Transfer"), [from; 32], [to; 32]].map(|key| starknet::felt(&key));
        json!({ "from_address": starknet::felt(&strk), "keys": keys, "data": ["0x7", "0x0"] })
    });
    let receipt = json!({
        "transaction_hash": "0x6", "actual_fee": { "amount": "0x7" },
        "execution_status": "SUCCEEDED", "events": events,
    });
    let transactions = json!([{ "transaction": {}, "receipt": receipt }]);
    let block = json!({ "block_hash": "0x5", "parent_hash": "0x4", "transactions": transactions });
    let [payer, forwarder, ours] = [1, 2, 3].map(|byte| starknet::encode(&[byte; 32]).unwrap());
    let responses = vec![("starknet_chainId", json!("0x534e5f4d41494e")), ("WithReceipts", block)];
    assert_deposit(Network::STARKNET, responses, ours, [payer, forwarder]).await;
}

#[tokio::test]
async fn a_missing_state_sync_receipt_delays_only_its_own_deposits() {
    let (_, tokens) = admitted("ethereum/usdc", &format!("erc20:{USDC}"));
    let error = json!({ "code": -32_000, "message": "block has less receipts than expected" });
    // The sender and receipt of a token deposit, the amounts found, and whether the block is retried.
    for (sender, receipt, expected) in [
        (0, Value::Null, Some((vec![5], true))),
        (0, error, Some((vec![5], true))),
        (0, evm_receipt(9), Some((vec![5], true))),
        (0, evm_receipt(3), Some((vec![5, 7], false))),
        (0x666, Value::Null, None),
    ] {
        let mut block = evm_block();
        block["transactions"][2]["from"] = json!(account(sender));
        block["transactions"][2]["to"] = json!(account(0));
        let mut responses = evm_node(block, json!([evm_receipt(2)]), json!([]));
        responses.push(("eth_getTransactionReceipt", receipt));
        let node = connect(Network::ETHEREUM, serve(responses).await).unwrap();
        let mut is_ours = |address: &Address| address.as_str() == account(OURS);
        let found = node.block(5, &tokens, &mut is_ours).await.unwrap().map(|block| {
            let amounts: Vec<_> = block.arrivals.iter().map(|paid| paid.amount.units()).collect();
            (amounts, block.trace_failure().is_some())
        });
        assert_eq!(found, expected);
    }
}
