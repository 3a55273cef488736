//! Tests ABI encoding and decoding through the node clients, with valid logs, malformed logs and
//! call data.
//!
//! Topics and selectors are literals, so that these tests don't depend on the declarations that
//! they check.
//!
//! The helpers from the parent module start a stub node with canned responses (`serve`), scan its
//! block 5 (`block_5_with`), and build a token list with one token (`admitted`).

use super::{Responses, USDC, admitted, block_5_with, evm_balances, serve, tron_balances};
use crate::{IncomingPayment, NftCandidates, ScanScope, connect};
use serde_json::{Value, json};
use strongroom_chains::{Estimate, Payment};
use strongroom_domain::{Address, Amount, Asset, Network, Priority, Tokens};

// Event topics: `Transfer` of ERC-20 and ERC-721, and the two transfer events of ERC-1155.
const TRANSFER: &str = "ddf252ad1be2c89b69c2b068fc378daa952ba7f163c4a11628f55a4df523b3ef";
const TRANSFER_SINGLE: &str = "c3d58168c5ae7397731d063d5bbf3d657854427343f4c083240f7aacaa2d0f62";
const TRANSFER_BATCH: &str = "4a39dc06d4c0dbc64b70af90fd698a233a518aa5d07e595d983b8c0526c8f7fb";
/// `Approval` of ERC-20 and ERC-721.
const APPROVAL: &str = "8c5be1e5ebec7d5bd14f71427d1e84f3dd0314c0f7b2291e5b200ac8c7c3b925";

// Addresses as ABI words. `block_5_with` treats `FROM` as external and `TO` as ours.
const FROM: &str = "0000000000000000000000000000000000000000000000000000000000000666";
const TO: &str = "0000000000000000000000000000000000000000000000000000000000000777";
/// [`TO`] with nonzero padding.
const DIRTY: &str = "0000000000000000000000410000000000000000000000000000000000000777";
/// 2^128 + 7, which a truncating decoder would read as 7.
const HUGE: &str = "0000000000000000000000000000000100000000000000000000000000000007";

/// Encodes numbers as consecutive 32-byte ABI words, in hex.
fn words(numbers: &[u128]) -> String {
    numbers.iter().map(|number| format!("{number:064x}")).collect::<Vec<_>>().concat()
}

fn log(contract: u8, event: &str, indexed: &[u128], data: &str) -> Value {
    let mut topics = vec![format!("0x{event}")];
    topics.extend(indexed.iter().map(|argument| format!("0x{argument:064x}")));
    json!({ "address": format!("0x{contract:040x}"), "topics": topics, "data": format!("0x{data}") })
}

/// Returns the value and the logs of each transaction in a block. The one without logs reverts.
/// Contracts 1 and 2 are ERC-20 tokens, 3 and 4 are ERC-721, 5 is ERC-1155, and 6 is no token.
fn busy_block() -> [(u8, Vec<Value>); 7] {
    let other = &"e0".repeat(32);
    let erc20 = |token, from, to, amount| log(token, TRANSFER, &[from, to], &words(&[amount]));
    let mint = |item| [log(3, other, &[item, 11], ""), log(3, TRANSFER, &[0, 11, item], "")];
    // A router wraps ether, pays itself, trades with a pool and unwraps the rest.
    let swap = vec![
        log(2, other, &[13], &words(&[90])),
        erc20(2, 13, 13, 90),
        erc20(1, 6, 11, 40),
        erc20(2, 13, 6, 80),
        log(6, other, &[13, 11], &"ff".repeat(160)),
        log(2, other, &[13], &words(&[10])),
    ];
    // A marketplace sells an item whose ID takes all 256 bits.
    let sale = vec![
        log(6, other, &[12, 11], &words(&[1; 25])),
        log(5, TRANSFER_SINGLE, &[6, 12, 11], &("fedcba98".repeat(8) + &words(&[1]))),
    ];
    let mint_and_burn = vec![
        erc20(1, 0, 11, 1 << 70),
        log(1, other, &[12, 1, 2], &words(&[3])),
        erc20(1, 12, 0, 5),
    ];
    [
        (0, vec![erc20(1, 12, 11, 700)]),
        (90, swap),
        (0, mint_and_burn),
        (9, Vec::new()),
        (0, (21..25).flat_map(mint).collect()),
        // Only its first topic distinguishes an approval from a transfer.
        (0, vec![log(4, APPROVAL, &[12, 0, 8], ""), log(4, TRANSFER, &[12, 11, 8], "")]),
        (9, sale),
    ]
}

#[tokio::test]
async fn a_busy_block_yields_its_token_deposits() {
    let standards = (1..).zip(["erc20", "erc20", "erc721", "erc721", "erc1155"]);
    let tokens = standards.flat_map(|(n, standard)| {
        admitted(&format!("ethereum/t{n}"), &format!("{standard}:0x{n:040x}")).1.0
    });
    let tokens = Tokens(tokens.collect());
    let hash = "ab".repeat(32);
    let (mut transactions, mut receipts) = (Vec::new(), Vec::new());
    for (n, (wei, logs)) in busy_block().into_iter().enumerate() {
        let id = format!("0x{n:064x}");
        let status = if logs.is_empty() { "0x0" } else { "0x1" };
        let [from, to] = [12, 6].map(|account| format!("0x{account:040x}"));
        transactions
            .push(json!({ "hash": id, "from": from, "to": to, "value": format!("{wei:#x}") }));
        receipts.push(
            json!({ "transactionHash": id, "blockHash": hash, "status": status, "logs": logs }),
        );
    }
    let block =
        json!({ "number": "0x5", "hash": hash, "parentHash": hash, "transactions": transactions });
    let responses = vec![
        ("eth_chainId", json!("0x1")),
        ("eth_getBlockByNumber", block),
        ("eth_getBlockReceipts", json!(receipts)),
    ];
    let node = connect(Network::ETHEREUM, serve(responses).await).unwrap();
    let block = node.block(5, &tokens, &mut |_| true).await.unwrap().unwrap();
    let describe =
        |IncomingPayment { locator, asset, amount, source_addresses, to, .. }: &IncomingPayment| {
            let from = source_addresses.as_ref().unwrap().first().unwrap();
            format!("{locator} {asset} {} {from} {to}", amount.units()).to_lowercase()
        };
    let item = "t5#115277457743973428336405465003235178034469640937552559202316152950630081411736";
    let expected = [
        (0, 0, "t1", 700, 12, 11),
        (1, 0, "t2", 90, 13, 13),
        (1, 1, "t1", 40, 6, 11),
        (1, 2, "t2", 80, 13, 6),
        (2, 0, "t1", 1_u128 << 70, 0, 11),
        (2, 1, "t1", 5, 12, 0),
        (4, 0, "t3#21", 1, 0, 11),
        (4, 1, "t3#22", 1, 0, 11),
        (4, 2, "t3#23", 1, 0, 11),
        (4, 3, "t3#24", 1, 0, 11),
        (5, 0, "t4#8", 1, 12, 11),
        (6, 0, item, 1, 12, 11),
    ]
    .map(|(transaction, index, asset, amount, from, to)| {
        format!("{transaction:064x}#{index} ethereum/{asset} {amount} 0x{from:040x} 0x{to:040x}")
    });
    let deposits = block.arrivals.iter().filter(|arrival| !arrival.asset.is_native());
    assert_eq!(deposits.map(describe).collect::<Vec<_>>(), expected);
}

/// Scans a block that contains the given log followed by a valid one. Returns the amounts that the
/// given log deposits, and asserts that the valid log is still credited.
async fn deposited(topics: &[&str], data: &str) -> Vec<u128> {
    let tokens = ["erc20", "erc721", "erc1155"]
        .map(|standard| admitted(&format!("ethereum/{standard}"), &format!("{standard}:{USDC}")));
    let tokens = Tokens(tokens.into_iter().flat_map(|(_, tokens)| tokens.0).collect());
    let hash = "ab".repeat(32);
    let transaction = json!({ "hash": hash, "from": USDC, "to": USDC, "value": "0x0" });
    let block =
        json!({ "number": "0x5", "hash": hash, "parentHash": hash, "transactions": [transaction] });
    let logs = json!([
        { "address": USDC, "topics": topics, "data": format!("0x{data}") },
        { "address": USDC, "topics": [TRANSFER, FROM, TO], "data": format!("0x{}", words(&[9])) },
    ]);
    let receipt =
        json!({ "transactionHash": hash, "blockHash": hash, "status": "0x1", "logs": logs });
    let responses = vec![
        ("eth_chainId", json!("0x1")),
        ("eth_getBlockByNumber", block),
        ("eth_getBlockReceipts", json!([receipt])),
    ];
    let mut block = block_5_with(Network::ETHEREUM, &tokens, responses).await.unwrap().unwrap();
    let valid = block.arrivals.pop().unwrap();
    // A malformed transfer log still consumes an index in the transaction.
    let index = u8::from(!topics.is_empty());
    assert_eq!((valid.locator, valid.amount.units()), (format!("{hash}#{index}"), 9));
    block.arrivals.iter().map(|arrival| arrival.amount.units()).collect()
}

#[tokio::test]
async fn a_malformed_log_is_skipped_without_blocking_the_block() {
    let seven = words(&[7]);
    // Each case has the log's topics, its data, and the expected deposits.
    let cases: &[(&[&str], String, &[u128])] = &[
        (&[], seven.clone(), &[]),
        (&[TRANSFER, FROM, TO], seven.clone(), &[7]),
        (&[TRANSFER, FROM, TO], format!("{seven}ff"), &[7]),
        (&[TRANSFER, FROM, TO], words(&[7, 0]), &[]),
        (&[TRANSFER, FROM, TO], String::new(), &[]),
        (&[TRANSFER, FROM, TO], "07".to_owned(), &[]),
        (&[TRANSFER, FROM, TO], "zz".repeat(32), &[]),
        (&[TRANSFER, FROM, TO], words(&[u128::MAX]), &[u128::MAX]),
        (&[TRANSFER, FROM, TO], HUGE.to_owned(), &[u128::MAX]),
        (&[TRANSFER, FROM, DIRTY], seven.clone(), &[]),
        (&[TRANSFER, DIRTY, TO], seven.clone(), &[]),
        // CryptoKitties indexes no argument.
        (&[TRANSFER], format!("{FROM}{TO}{seven}"), &[]),
        (&[TRANSFER, FROM, TO, HUGE], String::new(), &[1]),
        (&[TRANSFER, FROM, TO, HUGE], "ff".to_owned(), &[1]),
        (&[TRANSFER, FROM, TO, HUGE], seven.clone(), &[]),
        (&[TRANSFER, FROM, DIRTY, HUGE], String::new(), &[]),
        (&[TRANSFER, FROM, TO, HUGE, HUGE], String::new(), &[]),
        (&[TRANSFER_SINGLE, FROM, FROM, TO], words(&[1, 7]), &[7]),
        (&[TRANSFER_SINGLE, DIRTY, FROM, TO], words(&[1, 7]), &[7]),
        (&[TRANSFER_SINGLE, FROM, FROM, DIRTY], words(&[1, 7]), &[]),
        (&[TRANSFER_SINGLE, FROM, FROM, TO], words(&[1, 7, 0]), &[]),
        (&[TRANSFER_SINGLE, FROM, FROM, TO], seven.clone(), &[]),
        (&[TRANSFER_SINGLE, FROM, FROM, TO], format!("{seven}{HUGE}"), &[]),
        (&[TRANSFER_BATCH, DIRTY, FROM, TO], words(&[64, 128, 1, 1, 1, 7]), &[7]),
        (&[TRANSFER_BATCH, FROM, DIRTY, TO], words(&[64, 128, 1, 1, 1, 7]), &[]),
    ];
    for (topics, data, expected) in cases {
        assert_eq!(deposited(topics, data).await, *expected, "{topics:?} {data}");
    }
}

/// The data of `TransferBatch` is two offsets, followed by the length-prefixed arrays of IDs and
/// amounts.
#[tokio::test]
async fn a_batch_may_have_any_layout_within_its_data() {
    let cases: &[(String, &[u128])] = &[
        (words(&[64, 160, 2, 1, 2, 2, 7, 8]), &[7, 8]),
        // Arrays in reverse order, at the same offset, with a gap, and with trailing data.
        (words(&[128, 64, 1, 7, 1, 1]), &[7]),
        (words(&[64, 64, 1, 7]), &[7]),
        (words(&[96, 160, 0, 1, 1, 1, 7]), &[7]),
        (words(&[64, 128, 1, 1, 1, 7, 0]) + "ff", &[7]),
        // An oversized amount doesn't affect the other entries.
        (format!("{}{HUGE}{}", words(&[64, 160, 2, 1, 2, 2]), words(&[8])), &[8]),
        // Arrays of different lengths, then an offset and lengths that are out of bounds.
        (words(&[64, 160, 2, 1, 2, 1, 7]), &[]),
        (words(&[64, 4096, 1, 1, 1, 7]), &[]),
        (words(&[64, 64, 1 << 40, 7]), &[]),
        (words(&[64, 64, u64::MAX.into(), 7]), &[]),
        (words(&[64, 64]) + HUGE + &words(&[7; 7]), &[]),
        // Both arrays start in the middle of a word.
        (format!("{}00{}", words(&[65, 65]), words(&[1, 7])), &[]),
        (words(&[65, 65, 1, 7]), &[]),
    ];
    for (data, expected) in cases {
        assert_eq!(deposited(&[TRANSFER_BATCH, FROM, FROM, TO], data).await, *expected, "{data}");
    }
}

/// Stubs an Ethereum node that returns `result` for exactly this call data, and an empty result for
/// any other.
fn evm_call(data: &str, result: &str) -> Responses {
    let mut responses = evm_balances(json!("0x"));
    responses.insert(0, (format!("\"0x{data}\"").leak(), json!(format!("0x{result}"))));
    responses
}

#[tokio::test]
async fn each_token_standard_has_its_own_balance_call() {
    let id = words(&[5]);
    // The selectors are ERC-20's `balanceOf`, ERC-1155's `balanceOf` and ERC-721's `ownerOf`.
    for (standard, item, data, result, expected) in [
        ("erc20", "", format!("70a08231{TO}"), words(&[7]), 7),
        ("erc1155", "#5", format!("00fdd58e{TO}{id}"), words(&[7]), 7),
        ("erc721", "#5", format!("6352211e{id}"), TO.to_owned(), 1),
        ("erc721", "#5", format!("6352211e{id}"), FROM.to_owned(), 0),
        ("erc721", "#5", format!("6352211e{id}"), DIRTY.to_owned(), 0),
        ("erc721", "#5", format!("6352211e{id}"), format!("{TO}00"), 1),
        ("erc721", "#5", format!("6352211e{id}"), String::new(), 0),
    ] {
        let (_, tokens) = admitted("ethereum/token", &format!("{standard}:{USDC}"));
        let asset: Asset = format!("ethereum/token{item}").parse().unwrap();
        let owner: Address = format!("0x{:040x}", 0x777).parse().unwrap();
        let items = NftCandidates::from([(
            owner.clone(),
            asset.item().map(|_| asset).into_iter().collect(),
        )]);
        let node = connect(Network::ETHEREUM, serve(evm_call(&data, &result)).await).unwrap();
        let scope = ScanScope { addresses: &[owner], tokens: &tokens, items: &items, height: 5 };
        let on_chain_balances = node.on_chain_balances(scope).await.unwrap().unwrap();
        let held = on_chain_balances.held.iter().find(|held| held.asset == asset);
        assert_eq!(held.map_or(0, |held| held.amount.units()), expected, "{standard} {result}");
    }
}

#[tokio::test]
async fn each_kind_of_rebasing_token_is_detected() {
    let (asset, tokens) = admitted("ethereum/usdc", &format!("erc20:{USDC}"));
    for selector in ["f5eb42dc", "1da24f3e", "f9854bfc", "ce7c2ac2"] {
        let responses = evm_call(&format!("{selector}{}", words(&[1])), &words(&[0]));
        let node = connect(Network::ETHEREUM, serve(responses).await).unwrap();
        let reason = node.unsupported_reason(tokens.get(asset).unwrap()).await.unwrap();
        assert!(reason.is_some(), "{selector}");
    }
}

#[tokio::test]
async fn optimisms_fees_come_from_its_gas_price_oracle() {
    let mut responses = vec![
        ("eth_chainId", json!("0xa")),
        ("eth_feeHistory", json!({ "baseFeePerGas": ["0x1"] })),
        ("eth_maxPriorityFeePerGas", json!("0x1")),
        ("eth_estimateGas", json!("0x5208")),
    ];
    for (selector, argument, fee) in [("f1c7a58b", 173, 500), ("275aedd2", 100_000, 7)] {
        let data = format!("\"0x{selector}{}\"", words(&[argument]));
        responses.push((data.leak(), json!(format!("0x{}", words(&[fee])))));
    }
    let chain = strongroom_chains::ethereum::Chain::for_network(Network::OPTIMISM).unwrap();
    let node = crate::EthereumNode::new(serve(responses).await, chain).unwrap();
    assert_eq!(node.fee_suggestion(Priority::Medium).await.unwrap().other_costs, 507);
}

/// The stub succeeds only if the request contains the expected string: first the function
/// signature, then the arguments without a selector.
#[tokio::test]
async fn tron_calls_carry_the_signature_and_bare_arguments() {
    let (asset, tokens) = admitted("tron/usdt", "trc20:TR7NHqjeKQxGTCi8q8ZY4pL8otSzgjLj6t");
    let to: Address = "TMVQGm1qAQYVdetCeGRRkTWYYrLXuHK2HC".parse().unwrap();
    let arguments = format!("{:0>64}{}", "7e5f4552091a69125d5dfcb7b8c2659029395bdf", words(&[7]));
    let payment = Payment { asset, to: to.clone(), amount: Amount::new(7) };
    // Matching by arguments fails the simulation for an empty account, which doubles the estimate.
    for (expected, gas) in [("transfer(address,uint256)", 9), (arguments.as_str(), 18)] {
        let mut responses = tron_balances("");
        let result = json!({ "result": { "result": true }, "energy_used": 9 });
        responses.insert(0, (format!("\"{expected}\"").leak(), result));
        let node = connect(Network::TRON, serve(responses).await).unwrap();
        let estimate = node.estimate(&to, &payment, &tokens).await;
        assert_eq!(estimate, Ok(Estimate::Succeeds { gas }), "{expected}");
    }
}
