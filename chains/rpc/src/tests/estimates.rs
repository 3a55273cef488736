//! Tests that a payment's gas estimate still suffices if the recipient's balance is emptied before
//! inclusion, which makes a token transfer more expensive.
//!
//! The node is a stub that returns the first canned response whose string occurs in the request.
//! The client simulates a token payment twice: to the payee, and to an empty account.

use super::{Responses, admitted, serve, tron_balances};
use crate::connect;
use serde_json::{Value, json};
use strongroom_chains::{Estimate, Payment};
use strongroom_domain::{Amount, Asset, Network, Tokens};

/// The payee, as it appears in calldata.
const PAYEE: &str = "7e5f4552091a69125d5dfcb7b8c2659029395bdf";
const EVM_PARTIES: [&str; 2] =
    ["0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed", "0x7E5F4552091A69125d5DfCb7b8C2659029395Bdf"];

async fn estimate(
    [from, to]: [&str; 2],
    asset: Asset,
    tokens: &Tokens,
    responses: Responses,
) -> Estimate {
    let node = connect(asset.network(), serve(responses).await).unwrap();
    let payment = Payment { asset, to: to.parse().unwrap(), amount: Amount::new(1) };
    node.estimate(&from.parse().unwrap(), &payment, tokens).await.unwrap()
}

fn quantity(gas: u64) -> Value {
    json!(format!("{gas:#x}"))
}

/// USDT uses 46,109 gas for a holder, and 63,209 for an empty account. The estimate is the higher
/// of the holder's gas plus a reserve of 20,000, and the empty account's.
#[tokio::test]
async fn an_evm_token_gets_the_gas_for_a_first_balance() {
    let id = "erc20:0xdAC17F958D2ee523a2206206994597C13D831ec7";
    let (asset, tokens) = admitted("ethereum/usdt", id);
    let unlisted = json!({ "code": 3, "message": "execution reverted: not allowlisted" });
    for (to_empty, gas) in
        [(quantity(63_209), 66_109), (quantity(150_000), 150_000), (unlisted, 66_109)]
    {
        let responses = vec![
            ("eth_chainId", json!("0x1")),
            ("eth_call", json!("0x")),
            (PAYEE, quantity(46_109)),
            ("eth_estimateGas", to_empty),
        ];
        let estimate = estimate(EVM_PARTIES, asset, &tokens, responses).await;
        assert_eq!(estimate, Estimate::Succeeds { gas });
    }
}

/// Above the 21,000 gas of a plain payment, the client adds a reserve of 40,000.
#[tokio::test]
async fn ether_gets_a_reserve_only_if_it_runs_code() {
    let ether = Network::ETHEREUM.native_asset();
    for (used, gas) in [(21_000, 21_000), (26_000, 66_000)] {
        let responses = vec![("eth_chainId", json!("0x1")), ("eth_estimateGas", quantity(used))];
        let estimate = estimate(EVM_PARTIES, ether, &Tokens::default(), responses).await;
        assert_eq!(estimate, Estimate::Succeeds { gas });
    }
}

/// If the token rejects the empty account, the client doubles the payee's energy instead.
#[tokio::test]
async fn a_tron_token_gets_the_energy_for_a_first_balance() {
    let (asset, tokens) = admitted("tron/usdt", "trc20:TR7NHqjeKQxGTCi8q8ZY4pL8otSzgjLj6t");
    let uses = |energy: u64| json!({ "result": { "result": true }, "energy_used": energy });
    let unlisted = json!({ "result": { "result": true, "message": "REVERT opcode executed" } });
    for (to_empty, gas) in [(uses(130_285), 130_285), (unlisted, 128_570)] {
        let mut responses = vec![(PAYEE, uses(64_285)), ("triggerconstant", to_empty)];
        responses.extend(tron_balances(""));
        let parties = ["TMVQGm1qAQYVdetCeGRRkTWYYrLXuHK2HC"; 2];
        assert_eq!(estimate(parties, asset, &tokens, responses).await, Estimate::Succeeds { gas });
    }
}
