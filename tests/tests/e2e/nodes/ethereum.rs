//! The Ethereum client with anvil, whose own accounts sign.

use serde_json::json;
use strongroom_chains::{SignedTx, ethereum::Chain, parse_address};
use strongroom_domain::{Address, Amount, Network, Priority, Spends, Token, Tokens};
use strongroom_harness::prelude::*;
use strongroom_harness::steps::{APES, SILENT_COIN, SWORDS};
use strongroom_rpc::{
    BroadcastOutcome, ChainNode, EthereumNode, NodeError, RejectionReason, TokenInspection,
    TransactionStatus,
};
use strongroom_sandbox::regtest::{Anvil, COIN};

const ETHER: u128 = 1_000_000_000_000_000_000;

/// Converts a hash to the log's format.
fn id(text: &str) -> String {
    text.trim_start_matches("0x").to_owned()
}

fn account(text: &str) -> Address {
    parse_address(Network::ETHEREUM_DEV, text).unwrap()
}

/// A signed transfer that the node doesn't know.
fn sign(node: &Anvil, from: usize, to: &Address, wei: u128) -> SignedTx {
    let txid = node.transfer(from, &to.to_string(), wei);
    let raw = node.must("eth_getRawTransactionByHash", json!([txid]));
    let raw = hex::decode(raw.as_str().unwrap().trim_start_matches("0x")).unwrap();
    node.must("anvil_dropTransaction", json!([txid]));
    SignedTx { raw: raw.into(), id: id(&txid).into() }
}

/// Without the sandbox's proxy, anvil deadlocks here.
#[test]
fn anvil_traces_blocks_while_it_mines() {
    let node = Anvil::start();
    node.fund(node.account(1).as_str(), 5);
    node.mine(1);
    let trace = json!(["0x1", { "tracer": "callTracer" }]);
    std::thread::scope(|scope| {
        scope.spawn(|| (0..40).for_each(|_| node.mine(10)));
        for _ in 0..3 {
            scope.spawn(|| {
                (0..300).for_each(|_| drop(node.must("debug_traceBlockByNumber", trace.clone())));
            });
        }
    });
    assert_eq!(node.must("eth_blockNumber", json!([])), format!("{:#x}", 401));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_contract_passes_only_for_its_own_standard() {
    let node = Anvil::start();
    let client = node.client();
    let inspect = async |standard: &str, contract: &str| {
        let id = format!("{standard}:{contract}").parse().unwrap();
        let token = Token { id, decimals: 0, min_sweep: Amount::new(1), closed: false };
        client.inspect_token(&token).await.unwrap()
    };
    for (code, own, decimals) in [
        (COIN, "erc20", Some(6)),
        (SILENT_COIN, "erc20", None),
        (APES, "erc721", None),
        (SWORDS, "erc1155", None),
    ] {
        let contract = node.deploy(code);
        for standard in ["erc20", "erc721", "erc1155"] {
            let found = TokenInspection::Found { decimals };
            let expected = if standard == own { found } else { TokenInspection::OtherStandard };
            assert_eq!(inspect(standard, &contract).await, expected, "{own} as {standard}");
        }
        assert_eq!(inspect(own, node.account(1).as_str()).await, TokenInspection::Missing);
    }
}

/// stETH tracks shares, so the amount that arrives can be one wei less than its event reports.
#[tokio::test(flavor = "multi_thread")]
async fn a_token_that_keeps_shares_is_recognized() {
    let node = Anvil::start();
    let client = node.client();
    let shares = account(&format!("0x{}", "5a".repeat(20)));
    // Returns a number if `sharesOf(address)` is called, and reverts otherwise.
    let code = "0x60003560e01c63f5eb42dc1460145760006000fd5b60206000f3";
    node.must("anvil_setCode", json!([shares, code]));
    let coin = account(&node.deploy(COIN));
    for (contract, is_refused) in [(shares, true), (coin, false)] {
        let id = format!("erc20:{contract}").parse().unwrap();
        let token = Token { id, decimals: 18, min_sweep: Amount::new(1), closed: false };
        let why = ChainNode::unsupported_reason(&client, &token).await.unwrap();
        assert_eq!(why.is_some(), is_refused, "{contract}: {why:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deposit_is_seen_exactly_and_its_confirmations_are_counted() {
    let node = Anvil::start();
    let client = node.client();
    let receiver = account(&format!("0x{}", "ab".repeat(20)));
    // More than 64 bits, and with an odd last digit.
    let wei = 100 * ETHER + 1;
    let txid = id(&node.fund(&receiver.to_string(), wei));
    let status = async || client.transaction_status(&txid.as_str().into()).await.unwrap();
    assert_eq!(status().await, TransactionStatus::InMempool);
    let sender = node.account(0);
    let is_spent = async |height| {
        client.is_spent(&sender, &Spends::AccountNonce(0), height).await.unwrap().is_some()
    };
    assert!(!is_spent(client.tip().await.unwrap().height).await);
    node.mine(1);

    let tip = client.tip().await.unwrap();
    assert!(is_spent(tip.height).await);
    let tokens = Tokens::default();
    let mut is_ours = |address: &Address| *address == receiver;
    let block = client.block(tip.height, &tokens, &mut is_ours).await.unwrap().unwrap();
    assert_eq!(block.at, tip);
    assert_eq!(block.previous, client.block_hash(tip.height - 1).await.unwrap());
    let [deposit] = block.arrivals.as_slice() else { panic!("one payment") };
    assert_eq!((&deposit.locator, deposit.amount), (&txid, Amount::new(wei)));
    assert_eq!(
        (&deposit.to, &deposit.source_addresses),
        (&receiver, &Some([sender.clone()].into()))
    );
    assert_eq!(client.balance(&receiver, tip.height).await.unwrap(), wei);
    let fee = 10_000 * ETHER - wei - client.balance(&sender, tip.height).await.unwrap();
    assert!(fee > 0 && fee.is_multiple_of(21_000), "{fee}");
    for confirmations in 1..4 {
        let status = status().await;
        let TransactionStatus::InBlock(inclusion) = status else { panic!("{status:?}") };
        assert_eq!(inclusion.confirmations, confirmations);
        assert_eq!(inclusion.at, tip);
        assert_eq!(inclusion.cost, Some(Amount::new(fee)));
        assert!(inclusion.succeeded);
        node.mine(1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_ethereum_transaction_can_be_submitted_again() {
    let node = Anvil::start();
    let client = node.client();
    let transfer = sign(&node, 0, &node.account(1), ETHER);
    assert_eq!(client.transaction_status(&transfer.id).await.unwrap(), TransactionStatus::Unknown);
    let submit = async || client.submit(&transfer).await.unwrap();
    assert_eq!(submit().await, BroadcastOutcome::Accepted);
    assert_eq!(submit().await, BroadcastOutcome::AlreadyKnown);
    node.mine(1);
    assert_eq!(submit().await, BroadcastOutcome::AlreadyKnown);
    node.mine(2);
    assert_eq!(submit().await, BroadcastOutcome::AlreadyKnown);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rejected_transaction_comes_with_its_reason() {
    let node = Anvil::start();
    let client = node.client();
    let reason = async |transfer: &SignedTx| {
        let response = client.submit(transfer).await.unwrap();
        let BroadcastOutcome::Rejected(rejection) = response else { panic!("{response:?}") };
        assert!(!rejection.message.is_empty());
        rejection.reason
    };
    let garbage = SignedTx { raw: vec![2, 1].into(), id: "01".repeat(32).into() };
    assert_eq!(reason(&garbage).await, RejectionReason::Invalid);

    // The same account nonce but other content, so only one of the two can be included.
    let first = sign(&node, 0, &node.account(1), 1);
    let second = sign(&node, 0, &node.account(1), 2);
    assert_eq!(client.submit(&first).await.unwrap(), BroadcastOutcome::Accepted);
    assert_eq!(reason(&second).await, RejectionReason::FeeTooLow, "a replacement must pay more");
    node.mine(1);
    assert_eq!(reason(&second).await, RejectionReason::Superseded);

    let last_coins = sign(&node, 2, &node.account(1), 9_000 * ETHER);
    node.set_balance(&node.account(2).to_string(), ETHER);
    assert_eq!(reason(&last_coins).await, RejectionReason::InsufficientFunds);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reverted_transaction_is_included_but_did_not_succeed() {
    let node = Anvil::start();
    let client = node.client();
    let contract = "0x00000000000000000000000000000000000c0de5";
    // PUSH1 0 PUSH1 0 REVERT
    node.must("anvil_setCode", json!([contract, "0x60006000fd"]));
    let transaction = json!({
        "from": node.account(0).to_string(), "to": contract, "value": "0x1", "gas": "0xc350",
    });
    let txid = id(node.must("eth_sendTransaction", json!([transaction])).as_str().unwrap());
    node.mine(1);
    let status = client.transaction_status(&txid.as_str().into()).await.unwrap();
    assert!(matches!(&status, TransactionStatus::InBlock(at) if !at.succeeded), "{status:?}");
    let height = client.tip().await.unwrap().height;
    assert_eq!(client.balance(&account(contract), height).await.unwrap(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reorg_takes_its_transactions_away() {
    let node = Anvil::start();
    let client = node.client();
    node.mine(3);
    let txid = id(&node.fund(&node.account(1).to_string(), 1));
    node.mine(2);
    let below = client.block_hash(3).await.unwrap();
    let before = client.block_hash(4).await.unwrap();
    assert!(before.is_some());

    node.reorg(2);
    node.mine(1);

    assert_eq!(client.block_hash(3).await.unwrap(), below);
    assert_ne!(client.block_hash(4).await.unwrap(), before);
    assert_eq!(client.block_hash(7).await.unwrap(), None, "above the tip");
    assert_eq!(
        client.transaction_status(&txid.as_str().into()).await.unwrap(),
        TransactionStatus::Unknown
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_fee_suggestion_is_enough_for_the_next_block() {
    let node = Anvil::start();
    let client = node.client();
    node.mine(1);
    let suggestion = client.fee_suggestion(Priority::Medium).await.unwrap();
    assert!(suggestion.priority_fee > 0);
    assert_eq!((suggestion.gas, suggestion.other_costs), (21_000, 0));
    node.mine(1);
    let block = node.must("eth_getBlockByNumber", json!(["latest", false]));
    let base_fee = block["baseFeePerGas"].as_str().unwrap().trim_start_matches("0x");
    let base_fee = u128::from_str_radix(base_fee, 16).unwrap();
    assert_eq!(suggestion.next_base_fee, base_fee);
    assert_eq!(suggestion.max_fee_per_gas(), Some(2 * base_fee + suggestion.priority_fee));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_of_another_chain_is_refused_whatever_is_asked() {
    let node = Anvil::start();
    let client =
        EthereumNode::new(node.endpoint(), Chain::for_network(Network::ETHEREUM).unwrap()).unwrap();
    let signed = SignedTx { raw: vec![1].into(), id: "01".repeat(32).into() };
    for refusal in [client.tip().await.unwrap_err(), client.submit(&signed).await.unwrap_err()] {
        let NodeError::WrongChain { expected, actual, .. } = refusal else { panic!("{refusal:?}") };
        assert_eq!((expected.as_str(), actual.as_str()), ("1", "31337"));
    }
}
