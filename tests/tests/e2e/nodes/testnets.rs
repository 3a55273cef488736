//! The constants of public testnets and custom networks, checked against real nodes without peers.

use serde_json::json;
use strongroom_chains::bitcoin::{Chain, Destination};
use strongroom_domain::Network;
use strongroom_harness::offline_testnet::OfflineTestnet;
use strongroom_harness::prelude::*;
use strongroom_rpc::{Endpoint, NodeError, connect};
use strongroom_sandbox::regtest::Anvil;

/// Block 1 of the default signet.
const SIGNET_BLOCK: &str = "\
    00000020f61eee3b63a380a477a063af32b2bbc97c9ff9f01f2c4225e973988108000000f575c83235984e7dc4afc1\
    f30944c170462e84437ab6f2d52e16878a79e4678bd1914d5fae77031eccf407000101000000000101000000000000\
    0000000000000000000000000000000000000000000000000000ffffffff025151feffffff0200f2052a0100000016\
    00149243f727dd5343293eb83174324019ec16c2630f0000000000000000776a24aa21a9ede2f61c3f71d1defd3fa9\
    99dfa36953755c690689799962b48bebd836974e8cf94c4fecc7daa2490047304402205e423a8754336ca99dbe1650\
    9b877ef1bf98d008836c725005b3c787c41ebe46022047246e4467ad7cc7f1ad98662afcaf14c115e0095a227c7b05\
    c5182591c23e7e01000120000000000000000000000000000000000000000000000000000000000000000000000000";

async fn height(network: Network, endpoint: Endpoint) -> Result<u64, NodeError> {
    Ok(connect(network, endpoint).unwrap().tip().await?.height)
}

/// Checks that the node passes the chain check of `network` only, and encodes addresses as we do.
async fn assert_serves_only(node: &OfflineTestnet, network: Network) {
    height(network, node.endpoint()).await.unwrap();
    for other in Chain::ALL.into_iter().filter(|other| other.network != network) {
        let result = height(other.network, node.endpoint()).await;
        assert!(matches!(result, Err(NodeError::WrongChain { .. })), "{other:?}: {result:?}");
    }
    let chain = Chain::for_network(network).unwrap();
    for destination in
        [Destination::P2pkh([7; 20]), Destination::P2sh([7; 20]), Destination::P2tr([7; 32])]
    {
        let decoded = node.must("decodescript", &json!([destination.script().to_hex_string()]));
        assert_eq!(decoded["addresses"], json!([destination.address(chain).unwrap()]));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn testnet4_and_litecoins_testnet_match_their_nodes() {
    assert_serves_only(&OfflineTestnet::btcd("--testnet4"), Network::BITCOIN_TESTNET4).await;
    assert_serves_only(&OfflineTestnet::litecoind(), Network::LITECOIN_TESTNET).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_signet_node_needs_block_1_of_the_default_signet() {
    let node = OfflineTestnet::btcd("--signet");
    height(Network::BITCOIN_SIGNET, node.endpoint()).await.unwrap_err();
    assert_eq!(node.must("submitblock", &json!([SIGNET_BLOCK])), json!(null));
    assert_serves_only(&node, Network::BITCOIN_SIGNET).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_evm_node_must_have_the_networks_chain_id_and_fee_model() {
    for names in [
        ["ethereum-sepolia", "ethereum-hoodi"],
        ["evm-777-tst", "op-777-tst"],
        ["op-777-tst", "evm-777-tst"],
    ] {
        let [network, other] = names.map(|name| name.parse::<Network>().unwrap());
        let node = Anvil::start_as(network);
        height(network, node.endpoint()).await.unwrap();
        let result = height(other, node.endpoint()).await;
        assert!(matches!(result, Err(NodeError::WrongChain { .. })), "{other}: {result:?}");
    }
}
