//! Tests Bitcoin- and Ethereum-family nodes through [`ChainNode`], the interface (port) through
//! which the server uses every network's nodes. Other families are covered by full-deployment
//! tests.

use strongroom_chains::SignedTx;
use strongroom_harness::prelude::*;
use strongroom_harness::steps::start_bitcoin;
use strongroom_rpc::{BroadcastOutcome, ChainNode, TransactionStatus};
use strongroom_sandbox::regtest::{Anvil, BitcoinRegtest, Core};

#[tokio::test(flavor = "multi_thread")]
async fn nodes_of_both_families_respond_through_the_port() {
    let litecoin = Core::litecoind();
    let bitcoin = start_bitcoin();
    let ethereum = Anvil::start();
    litecoin.mine(2);
    bitcoin.mine(2);
    ethereum.mine(2);
    let nodes: [Box<dyn ChainNode>; 3] =
        [Box::new(litecoin.client()), Box::new(bitcoin.client()), Box::new(ethereum.client())];
    for node in nodes {
        let tip = node.tip().await.unwrap();
        assert_eq!(tip.height, 2);
        assert_eq!(node.block_hash(2).await.unwrap(), Some(tip.hash));
        assert_eq!(node.block_hash(3).await.unwrap(), None);
        let missing = strongroom_rpc::missing_calls(node.as_ref(), 1).await.unwrap();
        assert!(missing.iter().all(|call| !call.is_required), "{missing:?}");
        let garbage = SignedTx { raw: vec![0].into(), id: "07".repeat(32).into() };
        assert_eq!(node.status(&garbage.id, 0).await.unwrap(), TransactionStatus::Unknown);
        let response = node.submit(&garbage, 0).await.unwrap();
        assert!(matches!(response, BroadcastOutcome::Rejected(_)), "{response:?}");
    }
}
