//! Nodes that are down, hang, or come back with a different chain. No duration is asserted: that
//! the calls return at all shows that the timeouts work.

use std::time::Duration;

use serde_json::json;
use strongroom_chains::{SignedTx, ethereum::Chain};
use strongroom_harness::prelude::*;
use strongroom_harness::steps::start_bitcoin;
use strongroom_rpc::{
    BitcoinNode, BroadcastOutcome, Credentials, Endpoint, EthereumNode, NodeError,
};
use strongroom_sandbox::regtest::{Anvil, BitcoinRegtest, Core};

use super::taproot::Spender;

const LIMIT: Duration = Duration::from_secs(2);

fn impatient(node: &dyn BitcoinRegtest) -> BitcoinNode {
    let endpoint = node.endpoint().with_time_limit(LIMIT);
    BitcoinNode::new(endpoint, node.network().chain()).unwrap()
}

fn is_unavailable<T>(response: Result<T, NodeError>) -> bool {
    response.is_err_and(|error| error.is_unavailable())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_node_is_unavailable_and_keeps_its_chain() {
    let nodes: [Box<dyn BitcoinRegtest>; 2] = [Box::new(Core::litecoind()), start_bitcoin()];
    for mut node in nodes {
        let client = node.client();
        node.mine(3);
        let before = client.tip().await.unwrap();
        node.stop();
        assert!(is_unavailable(client.tip().await));
        let signed = SignedTx { raw: vec![1].into(), id: "01".repeat(32).into() };
        assert!(is_unavailable(client.transaction_status(&signed.id, 0).await));
        assert!(is_unavailable(client.submit(&signed, 0).await));
        node.restart();
        assert_eq!(client.tip().await.unwrap(), before);
        node.mine(1);
        node.kill();
        assert!(is_unavailable(client.tip().await));
        node.restart();
        // What was mined just before SIGKILL may be lost, but the node and the client must agree on
        // the rest.
        assert_eq!(client.tip().await.unwrap().height, node.height());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_submission_can_be_repeated_after_a_node_hung() {
    let nodes: [Box<dyn BitcoinRegtest>; 2] = [Box::new(Core::litecoind()), start_bitcoin()];
    for node in nodes {
        let client = impatient(node.as_ref());
        let spender = Spender::on(node.as_ref(), 13);
        let coin = spender.receive(node.as_ref(), 1_000_000);
        let since = node.height();
        let spend = spender.spend(&coin, &spender.script(), 990_000);
        node.signal("STOP");
        assert!(is_unavailable(client.tip().await));
        // The response is lost, and the node may or may not have read the request.
        assert!(is_unavailable(client.submit(&spend.signed(), since).await));
        node.signal("CONT");
        // No short timeout from here on, because a busy host may take a while to resume the node.
        let again = node.client().submit(&spend.signed(), since).await.unwrap();
        assert!(
            matches!(again, BroadcastOutcome::Accepted | BroadcastOutcome::AlreadyKnown),
            "{again:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_credentials_are_reported_without_the_password() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("password");
    std::fs::write(&file, "CANARY-password").unwrap();
    let node = Core::litecoind();
    let login = |file| Credentials::PasswordFile { user: "test-user".to_owned(), file };
    let endpoint = Endpoint::new(&node.url(), login(file)).unwrap().with_time_limit(LIMIT);
    let client = BitcoinNode::new(endpoint, node.network().chain()).unwrap();
    let error = client.tip().await.unwrap_err();
    assert!(error.is_unavailable());
    assert!(error.to_string().contains("credentials"), "{error}");
    assert!(!format!("{error:?}").contains("CANARY"), "{error:?}");

    let missing = directory.path().join("none");
    let endpoint = Endpoint::new(&node.url(), login(missing)).unwrap().with_time_limit(LIMIT);
    let client = BitcoinNode::new(endpoint, node.network().chain()).unwrap();
    assert!(is_unavailable(client.tip().await));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_comes_back_as_another_chain_is_refused() {
    let node = Anvil::start();
    let endpoint = node.endpoint().with_time_limit(LIMIT);
    let client = EthereumNode::new(endpoint, Chain::for_network(node.network()).unwrap()).unwrap();
    assert_eq!(client.tip().await.unwrap().height, 0);
    node.must("anvil_setChainId", json!([5]));
    node.signal("STOP");
    assert!(is_unavailable(client.tip().await));
    node.signal("CONT");
    let refusal = client.tip().await.unwrap_err();
    assert!(matches!(refusal, NodeError::WrongChain { .. }), "{refusal:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopped_anvil_returns_with_its_chain() {
    let mut node = Anvil::start();
    let client = node.client();
    let receiver = node.account(1);
    let txid = node.fund(receiver.as_str(), 5);
    node.mine(2);
    let before = client.tip().await.unwrap();
    node.stop();
    assert!(is_unavailable(client.tip().await));
    node.restart();
    assert_eq!(client.tip().await.unwrap(), before);
    let status = client.transaction_status(&txid.trim_start_matches("0x").into()).await.unwrap();
    assert!(matches!(status, strongroom_rpc::TransactionStatus::InBlock(_)), "{status:?}");
}
