//! The runbook for a deposit on the wrong EVM network, with one anvil for each network.
//!
//! A client sends tokens on Polygon to an Ethereum deposit address. A quorum extends the wallet to
//! Polygon, which creates a *sibling* wallet with the same key. *Mirroring* an address registers it
//! in the sibling, so that its funds are credited and can be withdrawn.

use serde_json::json;
use strongroom_domain::{Asset, Network, key::Protocol};
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{CONFIRMED_DEPTH, CustodyAccount, amounts, text};
use strongroom_sandbox::regtest::{Anvil, COIN};

const HOME: Network = Network::ETHEREUM_DEV;
const OTHER: Network = Network::POLYGON_AMOY;
const MISDIRECTED: u128 = 250_000_000;

#[test]
#[ignore = "slow"]
fn a_token_on_the_wrong_network_is_credited_once_and_withdrawn() {
    let other_evm = vec![Anvil::start_as(OTHER)];
    let mut strongroom =
        Deployment::temporary(Networks { other_evm, ..Networks::without_bitcoin() });
    let (staff, node) = (&strongroom.staff, strongroom.networks.evm(OTHER));
    let (ether, ..) = amounts(HOME);
    let house = staff.open_account_with_key(staff.key_of(Protocol::Dkls23Secp256k1), HOME);
    strongroom.deposit(&house, ether);
    let [earlier, client] = [(); 2].map(|()| staff.open_another_account(&house));
    let contract = node.deploy(COIN);
    node.pay_token(&contract, &client.address, MISDIRECTED);
    node.mine(CONFIRMED_DEPTH);

    let token: Asset = format!("{OTHER}/usdx").parse().unwrap();
    staff.admit(token, &format!("erc20:{contract}"));
    let to_tron = json!({ "extend_wallet": { "wallet": house.wallet, "network": "tron-nile" } });
    let refused = staff.initiator().post("/approvals", &json!({ "subject": to_tron }));
    assert_eq!(refused.refused(), "wallet_state");
    let proposed =
        staff.run_cli(&["wallet", "extend", &house.wallet, "--network", OTHER.name()]).unwrap();
    staff.approve(&text(&proposed["approval"], "id"));
    let sibling = text(&proposed, "sibling_id");
    let mirror = |custody: &CustodyAccount| {
        let address = custody.address.to_lowercase();
        let mirrored = staff.run_cli(&["wallet", "mirror", &sibling, &address]).unwrap();
        let account = text(&mirrored, "account_id");
        CustodyAccount { network: OTHER, wallet: sibling.clone(), account, ..custody.clone() }
    };
    let tokens = staff.open_token_account(&client, token);
    let tokens = CustodyAccount { account: tokens.account, ..mirror(&client) };
    staff.await_available(&tokens.account, MISDIRECTED);

    let gas_station = mirror(&house);
    // An address can't be mirrored into the account of another owner.
    let theft = json!({ "address": earlier.address, "account_id": gas_station.account });
    let refused = staff.initiator().post(&format!("/wallets/{sibling}/mirrored-addresses"), &theft);
    assert_eq!(refused.refused(), "address_state");

    strongroom.deposit(&gas_station, ether);
    staff.set_gas_station(&gas_station);
    strongroom.await_sweep(&gas_station, token);
    let destination = strongroom.allowlisted_address(OTHER);
    strongroom.withdraw_token(&tokens.withdrawal(&destination, MISDIRECTED), token);
    assert_eq!(node.token_balance(&contract, &destination), MISDIRECTED);

    // One key signs for both of its wallets.
    strongroom.prove_reserves();
    let staff = &strongroom.staff;
    assert_eq!([&tokens, &house].map(|custody| staff.available(&custody.account)), [0, ether]);
    strongroom.audit_and_stop();
}
