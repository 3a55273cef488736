//! How Litecoin differs from Bitcoin, above all in its extension block (MWEB) with hidden amounts.
//! Funds enter it through a *peg-in*, and return to ordinary addresses through a *peg-out*, an
//! output of the block's last transaction (HogEx).

use serde_json::json;
use strongroom_domain::{Address, Tokens};
use strongroom_harness::prelude::*;
use strongroom_rpc::{BroadcastOutcome, ChainNode, TransactionStatus};
use strongroom_sandbox::regtest::{BitcoinRegtest, Core};

use super::taproot::Spender;

#[tokio::test(flavor = "multi_thread")]
async fn a_peg_out_is_an_ordinary_output() {
    let node = Core::litecoind();
    let client = node.client();
    let address = node.new_address();
    let script = node.must("getaddressinfo", json!([address]));
    let script = hex::decode(script["scriptPubKey"].as_str().unwrap()).unwrap();
    let peg_in = node.peg_out(&address, 123_456_789);
    node.mine(1);

    let tip = client.tip().await.unwrap();
    // The client can read blocks from before the activation of MWEB, too.
    for height in tip.height - 4..=tip.height {
        let hash = client.block_hash(height).await.unwrap().unwrap();
        assert_eq!(client.block(&hash).await.unwrap().unwrap().height, height);
    }
    let block = client.block(&tip.hash).await.unwrap().unwrap();
    let hogex = block.hogex().unwrap();
    assert_eq!(Some(hogex), block.transactions.last());
    let peg_out = hogex.outputs.iter().find(|output| output.script_pubkey == script);
    assert_eq!(peg_out.unwrap().value, 123_456_789);
    let status = client.transaction_status(&peg_in.as_str().into(), tip.height).await.unwrap();
    assert!(matches!(status, TransactionStatus::InBlock(_)));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reorg_replaces_a_deposit_by_a_conflicting_one() {
    let node = Core::litecoind();
    let client = node.client();
    let txid = node.fund(&node.new_address(), 70_000_000);
    node.mine(3);
    let before = client.tip().await.unwrap();
    let status = client.transaction_status(&txid.as_str().into(), before.height).await.unwrap();
    assert!(matches!(status, TransactionStatus::InBlock(at) if at.confirmations == 3));

    let rival = node.reorg_away(&txid);

    assert_eq!(client.tip().await.unwrap().height, before.height + 1);
    let gone = client.transaction_status(&txid.as_str().into(), before.height).await.unwrap();
    assert_eq!(gone, TransactionStatus::Unknown);
    let rival = client.transaction_status(&rival.as_str().into(), before.height).await.unwrap();
    assert!(matches!(rival, TransactionStatus::InBlock(at) if at.confirmations == 4));
}

/// A Taproot input doesn't reveal its address, and litecoind doesn't report which output an input
/// spent.
#[tokio::test(flavor = "multi_thread")]
async fn a_deposit_names_its_taproot_sender_if_the_node_has_an_index() {
    for (settings, is_indexed) in [("-txindex=1", true), ("-txindex=0", false)] {
        let node = Core::litecoind_with(&[settings]);
        let client = node.client();
        assert_eq!(client.missing_setting().await, Ok((!is_indexed).then_some("txindex=1")));
        let sender = Spender::on(&node, 21);
        let receiver = Spender::on(&node, 22);
        let [from, to] = [&sender, &receiver]
            .map(|owner| node.network().address(&owner.script()).parse::<Address>().unwrap());
        let coin = sender.receive(&node, 1_000_000);
        let payment = sender.spend(&coin, &receiver.script(), 990_000);
        let sent = client.submit(&payment.signed(), 0).await.unwrap();
        assert_eq!(sent, BroadcastOutcome::Accepted);
        node.mine(1);
        let mut is_ours = |address: &Address| *address == to;
        let tokens = Tokens::default();
        let block = ChainNode::block(&client, node.height(), &tokens, &mut is_ours).await;
        let arrivals = block.unwrap().unwrap().arrivals;
        let [arrival] = arrivals.as_slice() else { panic!("{arrivals:?}") };
        assert_eq!(arrival.source_addresses, is_indexed.then(|| [from].into()), "{settings}");
    }
}
