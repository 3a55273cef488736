//! How Bitcoin Cash differs from Bitcoin: FORKID signatures, CashTokens, and txids that depend on
//! signatures.

use bitcoin::key::Keypair;
use bitcoin::{PublicKey, ScriptBuf};
use strongroom_domain::wallet::{ConflictKey, OutPoint};
use strongroom_domain::{Address, Amount, Bytes, Tokens};
use strongroom_harness::prelude::*;
use strongroom_harness::simulators::{CASH_HASH_TYPE, CashNode};
use strongroom_rpc::{BroadcastOutcome, ChainNode, NftCandidates, RejectionReason, ScanScope};
use strongroom_sandbox::regtest::{BitcoinRegtest, Btcd};

use super::taproot::Spender;

pub(super) fn script(key: &Keypair) -> ScriptBuf {
    ScriptBuf::new_p2pkh(&PublicKey::new(key.public_key()).pubkey_hash())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_signature_without_forkid_is_rejected() {
    let node = CashNode::start();
    let client = node.client();
    let spender = Spender::on(&node, 17);
    let coin = spender.receive(&node, 1_000_000);
    let good = spender.spend(&coin, &spender.script(), 990_000).signed();
    let mut bad = good.clone();
    // The input's script follows the version (4 bytes), a count (1), the outpoint (36) and a length
    // (1). The hash type is the last byte of the first push.
    let at = 42 + usize::from(bad.raw.0[42]);
    assert_eq!(std::mem::replace(&mut bad.raw.0[at], 0x01), CASH_HASH_TYPE);
    let response = client.submit(&bad, 0).await.unwrap();
    let BroadcastOutcome::Rejected(rejection) = response else { panic!("{response:?}") };
    assert_eq!(rejection.reason, RejectionReason::Invalid, "{}", rejection.message);
    assert_eq!(client.submit(&good, 0).await.unwrap(), BroadcastOutcome::Accepted);
}

/// Spending them as ordinary outputs would burn the tokens.
#[tokio::test(flavor = "multi_thread")]
async fn outputs_with_cashtokens_are_ignored() {
    let node = CashNode::start();
    let client = node.client();
    let address = node.network().address(&Spender::on(&node, 18).script());
    node.fund_with_tokens(&address, 10_000, 7);
    let paid = node.fund(&address, 20_000);
    node.mine(1);
    let ours: Address = address.parse().unwrap();
    let tokens = Tokens::default();
    let tip = client.tip().await.unwrap();
    let mut arrivals = Vec::new();
    for height in 1..=tip.height {
        let mut is_ours = |to: &Address| *to == ours;
        let block =
            ChainNode::block(&client, height, &tokens, &mut is_ours).await.unwrap().unwrap();
        arrivals.extend(block.arrivals);
    }
    let [arrival] = arrivals.as_slice() else { panic!("{arrivals:?}") };
    assert_eq!((&arrival.locator, arrival.amount), (&format!("{paid}:0"), Amount::new(20_000)));
    let items = NftCandidates::new();
    let on_chain_balances = client
        .on_chain_balances(ScanScope {
            addresses: &[ours],
            tokens: &tokens,
            items: &items,
            height: tip.height,
        })
        .await
        .unwrap()
        .unwrap();
    assert_eq!(on_chain_balances.at, tip);
    let [held] = on_chain_balances.held.as_slice() else { panic!("{on_chain_balances:?}") };
    assert_eq!(held.outpoint, Some(OutPoint { txid: paid.into(), vout: 0 }));
}

/// bchd's JSON shows such an output as plain coins.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs bchd"]
async fn cashtokens_are_ignored_in_the_blocks_of_bchd() {
    let node = Btcd::bchd();
    let client = node.client();
    let address = node.network().address(&Spender::on(&node, 20).script());
    node.fund_with_tokens(&address, 10_000);
    node.fund(&address, 20_000);
    node.mine(1);
    let ours: Address = address.parse().unwrap();
    let tokens = Tokens::default();
    let mut amounts = Vec::new();
    for height in 1..=node.height() {
        let mut is_ours = |to: &Address| *to == ours;
        let block =
            ChainNode::block(&client, height, &tokens, &mut is_ours).await.unwrap().unwrap();
        amounts.extend(block.arrivals.iter().map(|arrival| arrival.amount));
    }
    assert_eq!(amounts, [Amount::new(20_000)]);
}

/// Each signing of the same transaction gives it another txid. So the client looks up the confirmed
/// one by the outpoint that it spends.
#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_is_found_by_what_it_spends() {
    let node = CashNode::start();
    let client = node.client();
    let spender = Spender::on(&node, 19);
    let coin = spender.receive(&node, 1_000_000);
    let since = node.height();
    let spend = spender.spend(&coin, &spender.script(), 990_000);
    let conflict_key = ConflictKey::Output(coin.outpoint());
    assert_eq!(client.spender(&conflict_key, since).await.unwrap(), None);
    client.submit(&spend.signed(), since).await.unwrap();
    assert_eq!(client.spender(&conflict_key, since).await.unwrap(), None, "it may still be lost");
    node.mine(3);
    let spender: Option<Bytes> = client.spender(&conflict_key, since).await.unwrap();
    assert_eq!(spender, Some(spend.signed().raw));
}
