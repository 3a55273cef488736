//! Balance scans on anvil, with and without the real Multicall3 contract.

use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use strongroom_domain::{Address, Amount, Asset, Network, Token, Tokens};
use strongroom_harness::prelude::*;
use strongroom_rpc::{ChainNode as _, NftCandidates, ScanScope};
use strongroom_sandbox::regtest::{Anvil, COIN};
use strongroom_testkit::data::multicall3_code;

const MULTICALL3: &str = "0xca11bde05977b3631167028862be2a173976ca11";

/// Returns 1 if a contract calls it, and otherwise 0: `CALLER != ORIGIN`.
const REVEALS_CALLER: &str = "0x3332141560005260206000f3";
/// Returns 1, but reverts for the owner `0x1001`.
const REVERTS_ONCE: &str = "0x60043561100114601457600160005260206000f35b60206000fd";
/// Like [`REVERTS_ONCE`], but consumes all gas instead.
const BURNS_GAS_ONCE: &str = "0x60043561100114601457600160005260206000f35bfe";

fn asset(symbol: &str) -> Asset {
    format!("ethereum-dev/{symbol}").parse().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broken_token_affects_no_other_balance() {
    let node = Anvil::start();
    let addresses: Vec<Address> =
        (0x1000..0x100c).map(|n| format!("0x{n:040x}").parse().unwrap()).collect();
    let coin = node.deploy(COIN);
    node.pay_token(&coin, addresses[3].as_str(), 700);
    node.fund(addresses[11].as_str(), 900);
    let mut contracts = vec![("coin", coin)];
    let codes = [
        ("via", REVEALS_CALLER),
        ("revert", REVERTS_ONCE),
        ("burn", BURNS_GAS_ONCE),
        ("gone", "0x"),
        // Returns 1, followed by two more words.
        ("padded", "0x600160005260606000f3"),
    ];
    for ((symbol, code), n) in codes.into_iter().zip(0x2000..) {
        let contract = format!("0x{n:040x}");
        node.must("anvil_setCode", json!([contract, code]));
        contracts.push((symbol, contract));
    }
    let tokens = contracts.into_iter().map(|(symbol, contract)| {
        let id = format!("erc20:{contract}").parse().unwrap();
        (asset(symbol), Token { id, decimals: 6, min_sweep: Amount::new(1), closed: false })
    });
    let tokens = Tokens(tokens.collect());
    let client = node.client();
    // The client uses Multicall3 only if the code hash matches. A trailing byte changes the hash,
    // which forces direct calls. `batched` is the total of the token `via`: 1 for each of the 12
    // addresses whose balance was read through Multicall3.
    for (suffix, batched) in [("00", 0), ("", 12)] {
        let code = format!("0x{}{suffix}", multicall3_code());
        node.must("anvil_setCode", json!([MULTICALL3, code]));
        node.mine(1);
        let height = client.tip().await.unwrap().height;
        let items = &NftCandidates::new();
        let scope = ScanScope { addresses: &addresses, tokens: &tokens, items, height };
        let balances = client.on_chain_balances(scope).await.unwrap().unwrap();
        let mut totals = BTreeMap::<Asset, u128>::new();
        for held in &balances.held {
            *totals.entry(held.asset).or_default() += held.amount.units();
        }
        assert_eq!(totals[&Network::ETHEREUM_DEV.native_asset()], 900);
        let token_totals =
            ["coin", "via", "revert", "burn", "padded"].map(|symbol| totals[&asset(symbol)]);
        assert_eq!(token_totals, [700, batched, 11, 11, 12]);
        let paid = balances.held.iter().find(|held| held.amount.units() == 700).unwrap();
        assert_eq!(paid.address, addresses[3]);
        assert_eq!(balances.unreadable, BTreeSet::from(["revert", "burn", "gone"].map(asset)));
    }
}
