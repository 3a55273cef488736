//! Tests for every Bitcoin-family node, run with litecoind, btcd (or bitcoind), and the Bitcoin
//! Cash node. The client doesn't use the node's wallet.
//!
//! Many nodes can't look up a transaction by its txid alone, so the client searches the blocks.
//! `since` is the height of the tip when the transaction was submitted or seen: it can't be in a
//! much older block.
//!
//! A `Spender` is a test key, derived from an arbitrary seed byte, that builds and signs
//! transactions without the code under test. Amounts are in satoshis.

use serde_json::json;
use strongroom_chains::SignedTx;
use strongroom_chains::bitcoin::BitcoinTxParams;
use strongroom_domain::{Address, Amount, Priority, Tokens};
use strongroom_harness::prelude::*;
use strongroom_harness::simulators::{CASH, CashNode};
use strongroom_harness::steps::start_bitcoin;
use strongroom_rpc::{
    BroadcastOutcome, ChainNode as _, NftCandidates, NodeError, OnChainBalance, RejectionReason,
    ScanScope, TransactionStatus,
};
use strongroom_sandbox::regtest::{BITCOIN, BitcoinRegtest, Core, LITECOIN};

use super::taproot::Spender;

fn nodes() -> [Box<dyn BitcoinRegtest>; 3] {
    [Box::new(Core::litecoind()), start_bitcoin(), Box::new(CashNode::start())]
}

/// A txid that no transaction has.
fn unknown_txid(digits: &str) -> String {
    digits.repeat(32)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deposit_is_seen_exactly_and_its_confirmations_are_counted() {
    for node in nodes() {
        let client = node.client();
        let spender = Spender::on(node.as_ref(), 7);
        // These amounts, such as 0.1 coins, have no exact representation as a float.
        let amounts = [10_000_000, 123_456_789, 3_301, 29_000_000];
        node.mine(110);
        let since = client.tip().await.unwrap().height;
        let paid: Vec<String> = amounts
            .iter()
            .map(|value| node.fund(&node.network().address(&spender.script()), *value))
            .collect();
        for txid in &paid {
            let status = client.transaction_status(&txid.as_str().into(), since).await.unwrap();
            assert_eq!(status, TransactionStatus::InMempool);
        }
        node.mine(1);
        let tip = client.tip().await.unwrap();
        let block = client.block(&tip.hash).await.unwrap().unwrap();
        assert_eq!((block.height, &block.hash), (tip.height, &tip.hash));
        assert_eq!(block.previous, client.block_hash(tip.height - 1).await.unwrap());
        for (txid, value) in paid.iter().zip(amounts) {
            let transaction = block
                .transactions
                .iter()
                .find(|transaction| transaction.id.as_str() == txid)
                .unwrap();
            assert!(!transaction.inputs.is_empty());
            let script = spender.script().to_bytes();
            let output = transaction.outputs.iter().find(|output| output.script_pubkey == script);
            assert_eq!(output.unwrap().value, value);
        }
        node.mine(2);
        for confirmations in 3..5 {
            let status = client.transaction_status(&paid[0].as_str().into(), since).await.unwrap();
            let TransactionStatus::InBlock(inclusion) = status else { panic!("{status:?}") };
            assert_eq!(inclusion.confirmations, confirmations);
            assert_eq!(inclusion.at, tip);
            assert!(inclusion.succeeded);
            node.mine(1);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bitcoin_transaction_can_be_submitted_again() {
    for node in nodes() {
        let client = node.client();
        let spender = Spender::on(node.as_ref(), 8);
        let coin = spender.receive(node.as_ref(), 50_000_000);
        let since = node.height();
        let spend = spender.spend(&coin, &spender.script(), 49_990_000);
        let submit = async || client.submit(&spend.signed(), since).await.unwrap();
        let status = async || client.transaction_status(&spend.id().into(), since).await.unwrap();

        assert_eq!(status().await, TransactionStatus::Unknown);
        assert_eq!(submit().await, BroadcastOutcome::Accepted);
        assert!(matches!(
            submit().await,
            BroadcastOutcome::Accepted | BroadcastOutcome::AlreadyKnown
        ));
        assert_eq!(status().await, TransactionStatus::InMempool);
        node.mine(1);
        assert_eq!(submit().await, BroadcastOutcome::AlreadyKnown);
        let next = spender.spend(&spend.coin(), &spender.script(), 49_980_000);
        let accepted = client.submit(&next.signed(), since).await.unwrap();
        assert_eq!(accepted, BroadcastOutcome::Accepted);
        node.mine(1);
        // All outputs are spent, so the node itself doesn't know the transaction any more.
        assert_eq!(submit().await, BroadcastOutcome::AlreadyKnown);
        assert!(matches!(status().await, TransactionStatus::InBlock(at) if at.confirmations == 2));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_utxo_is_found_until_a_block_spends_it() {
    for node in nodes() {
        let client = node.client();
        let [spender, payee] = [12, 13].map(|seed| Spender::on(node.as_ref(), seed));
        let coin = spender.receive(node.as_ref(), 50_000_000);
        let outpoints = [coin.outpoint()];
        let ours: [Address; 1] = [node.network().address(&spender.script()).parse().unwrap()];
        let held = async || {
            let tip = client.tip().await.unwrap();
            let tokens = Tokens::default();
            let items = NftCandidates::new();
            let on_chain_balances = match client.look_up(&outpoints).await.unwrap() {
                Some(on_chain_balances) => on_chain_balances,
                None => client
                    .on_chain_balances(ScanScope {
                        addresses: &ours,
                        tokens: &tokens,
                        items: &items,
                        height: tip.height,
                    })
                    .await
                    .unwrap()
                    .unwrap(),
            };
            assert_eq!(on_chain_balances.at, tip);
            on_chain_balances.held
        };
        let expected = OnChainBalance {
            address: ours[0].clone(),
            asset: node.network().chain().network.native_asset(),
            amount: Amount::new(50_000_000),
            outpoint: Some(outpoints[0].clone()),
            confirmations: 1,
        };
        assert_eq!(held().await, std::slice::from_ref(&expected));
        let spend = spender.spend(&coin, &payee.script(), 49_990_000);
        assert_eq!(client.submit(&spend.signed(), 0).await.unwrap(), BroadcastOutcome::Accepted);
        assert_eq!(held().await, [expected], "the transaction is only in the memory pool");
        node.mine(1);
        assert_eq!(held().await, []);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rejected_transaction_comes_with_its_reason() {
    for node in nodes() {
        let client = node.client();
        let spender = Spender::on(node.as_ref(), 9);
        let coin = spender.receive(node.as_ref(), 50_000_000);
        let since = node.height();
        let first = spender.spend(&coin, &spender.script(), 49_900_000);
        let mut unsigned = spender.spend(&coin, &spender.script(), 49_800_000);
        unsigned.corrupt_signature();
        let reason = async |signed: SignedTx| {
            let response = client.submit(&signed, since).await.unwrap();
            let BroadcastOutcome::Rejected(rejection) = response else { panic!("{response:?}") };
            assert!(!rejection.message.is_empty());
            rejection.reason
        };

        let garbage = SignedTx { raw: vec![2, 0, 0, 0, 1].into(), id: first.id().into() };
        assert_eq!(reason(garbage).await, RejectionReason::Invalid);
        assert_eq!(reason(unsigned.signed()).await, RejectionReason::Invalid);
        let free = spender.spend(&coin, &spender.script(), 50_000_000);
        assert_eq!(reason(free.signed()).await, RejectionReason::FeeTooLow);
        let first_sent = client.submit(&first.signed(), since).await.unwrap();
        assert_eq!(first_sent, BroadcastOutcome::Accepted);
        let rival = spender.spend(&coin, &spender.script(), 49_950_000);
        // litecoind doesn't allow replacements by default, and Bitcoin Cash never does, although
        // both signal RBF.
        let expected = if node.network() == BITCOIN {
            RejectionReason::FeeTooLow
        } else {
            RejectionReason::Conflicting
        };
        assert_eq!(reason(rival.signed()).await, expected);
        node.mine(1);
        assert_eq!(reason(rival.signed()).await, RejectionReason::Superseded);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replacement_must_offer_more_and_excludes_what_it_replaced() {
    let litecoind = Core::litecoind_with(&["-mempoolreplacement=1"]);
    let nodes: [Box<dyn BitcoinRegtest>; 2] = [Box::new(litecoind), start_bitcoin()];
    for node in nodes {
        let client = node.client();
        let spender = Spender::on(node.as_ref(), 14);
        let coin = spender.receive(node.as_ref(), 50_000_000);
        let since = node.height();
        let attempts = [49_900_000, 49_950_000, 49_700_000]
            .map(|value| spender.spend(&coin, &spender.script(), value));
        let mut responses = Vec::new();
        for attempt in &attempts {
            responses.push(client.submit(&attempt.signed(), since).await.unwrap());
        }
        assert_eq!(responses[0], BroadcastOutcome::Accepted);
        let cheaper = RejectionReason::FeeTooLow;
        let refused =
            matches!(&responses[1], BroadcastOutcome::Rejected(no) if no.reason == cheaper);
        assert!(refused, "{responses:?}");
        assert_eq!(responses[2], BroadcastOutcome::Accepted);
        node.mine(1);
        let replaced = client.transaction_status(&attempts[0].id().into(), since).await.unwrap();
        assert_eq!(replaced, TransactionStatus::Unknown);
        let late = client.submit(&attempts[0].signed(), since).await.unwrap();
        let superseded = RejectionReason::Superseded;
        assert!(matches!(late, BroadcastOutcome::Rejected(no) if no.reason == superseded));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn submitting_bytes_of_another_transaction_fails() {
    for node in nodes() {
        let client = node.client();
        let spender = Spender::on(node.as_ref(), 10);
        let coin = spender.receive(node.as_ref(), 1_000_000);
        let spend = spender.spend(&coin, &spender.script(), 990_000);
        let other = SignedTx { id: unknown_txid("09").into(), ..spend.signed() };
        let response = client.submit(&other, 0).await;
        assert!(matches!(response, Err(NodeError::Malformed { .. })), "{response:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reorg_shows_as_another_hash_at_the_same_height() {
    for node in nodes() {
        let client = node.client();
        node.mine(5);
        let before = client.block_hash(4).await.unwrap().unwrap();
        let below = client.block_hash(3).await.unwrap();
        assert!(client.block(&before).await.unwrap().is_some());

        node.take_back(2);
        assert_eq!(client.tip().await.unwrap().height, 3);
        assert_eq!(client.block_hash(4).await.unwrap(), None);
        node.mine(3);

        assert_eq!(client.block_hash(3).await.unwrap(), below);
        assert_ne!(client.block_hash(4).await.unwrap().as_ref(), Some(&before));
        assert_eq!(client.block(&before).await.unwrap(), None, "no longer on the best chain");
        assert_eq!(client.tip().await.unwrap().height, 6);
        assert_eq!(client.block_hash(7).await.unwrap(), None, "above the tip");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_is_found_after_a_reorg_moved_it() {
    for node in nodes() {
        let client = node.client();
        let spender = Spender::on(node.as_ref(), 11);
        node.mine(101);
        let txid = node.fund(&node.network().address(&spender.script()), 1_000_000);
        node.mine(3);
        let since = node.height();
        node.take_back(3);
        assert_eq!(
            client.transaction_status(&txid.as_str().into(), since).await.unwrap(),
            TransactionStatus::InMempool
        );
        node.mine(4);
        let status = client.transaction_status(&txid.as_str().into(), since).await.unwrap();
        assert!(matches!(status, TransactionStatus::InBlock(at) if at.confirmations == 4));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_search_without_an_index_reads_100_blocks() {
    for (settings, is_indexed) in [("-txindex=0", false), ("-txindex=1", true)] {
        let node = Core::litecoind_with(&[settings]);
        let client = node.client();
        let spender = Spender::on(&node, 16);
        let coin = spender.receive(&node, 1_000_000);
        let spend = spender.spend(&coin, &spender.script(), 990_000);
        client.submit(&spend.signed(), 0).await.unwrap();
        node.mine(1);
        let at = node.height();
        node.mine(110);
        for (since, is_found) in [(0, true), (at, true), (at + 100, true), (at + 101, is_indexed)] {
            let status = client.transaction_status(&spend.id().into(), since).await.unwrap();
            let is_confirmed = matches!(
                &status,
                TransactionStatus::InBlock(transaction) if transaction.at.height == at
            );
            assert_eq!(is_confirmed, is_found, "{settings}, since {since}: {status:?}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_that_was_never_broadcast_is_unknown() {
    for node in nodes() {
        node.mine(3);
        let client = node.client();
        assert_eq!(client.missing_setting().await, Ok(None));
        let status = client.transaction_status(&unknown_txid("03").into(), 0).await;
        assert_eq!(status.unwrap(), TransactionStatus::Unknown);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_fee_rate_without_an_estimate_is_the_fallback() {
    for node in nodes() {
        let BitcoinTxParams { per_kvb, floor_per_kvb } =
            node.client().fee_rate(Priority::Medium).await.unwrap();
        // Bitcoin Cash has no fee estimation, so the fallback is twice the minimum.
        assert_eq!(per_kvb, if node.network() == CASH { 2_000 } else { 10_000 });
        // 1000 on litecoind and btcd, and a tenth of it since Bitcoin Core 30.
        assert!([100, 1_000].contains(&floor_per_kvb), "{floor_per_kvb}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_of_another_chain_is_refused_whatever_is_asked() {
    for node in nodes() {
        let other = if node.network() == LITECOIN { BITCOIN } else { LITECOIN };
        let endpoint = node.endpoint();
        let client = strongroom_rpc::BitcoinNode::new(endpoint, other.chain()).unwrap();
        let signed = SignedTx { raw: vec![1].into(), id: unknown_txid("01").into() };
        let refusals = [
            client.tip().await.unwrap_err(),
            client.fee_rate(Priority::Medium).await.unwrap_err(),
            client.submit(&signed, 0).await.unwrap_err(),
        ];
        for refusal in refusals {
            assert_eq!(
                refusal,
                NodeError::WrongChain {
                    node: node.endpoint().name(),
                    expected: other.genesis.to_owned(),
                    actual: node.network().genesis.to_owned(),
                }
            );
        }
        assert!(node.rpc("getblockcount", json!([])).is_ok());
    }
}
