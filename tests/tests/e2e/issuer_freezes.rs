//! A token's issuer freezes two clients' addresses on anvil. It unfreezes one, and destroys the
//! tokens at the other.

use serde_json::{Value, json};
use strongroom_domain::{Asset, Network, key::Protocol};
use strongroom_harness::{
    prelude::*,
    real_contracts::{deploy_usdc, execute},
    steps::FINALIZED_DEPTH,
};
use strongroom_sandbox::{
    deployment::{Deployment, Networks},
    journey::{CONFIRMED_DEPTH, TIMEOUT, amounts, text},
    regtest::{COIN, word},
};

const NETWORK: Network = Network::ETHEREUM_DEV;
const DEPOSITED: u128 = 100_000_000;

/// The wallet has no gas station (the account that pays for sweeps) at first, so no failed sweep
/// reveals the freezes.
#[test]
fn frozen_tokens_are_locked_until_a_sweep_or_a_write_off() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let (staff, node) = (&strongroom.staff, &strongroom.networks.ethereum);
    let token: Asset = "ethereum-dev/usdx".parse().unwrap();
    let contract = node.deploy(COIN);
    staff.admit(token, &format!("erc20:{contract}"));
    let destination = strongroom.allowlisted_address(NETWORK);
    let house = staff.open_account_with_key(staff.key_of(Protocol::Dkls23Secp256k1), NETWORK);
    strongroom.deposit(&house, amounts(NETWORK).0);
    strongroom.deposit_token(&staff.open_token_account(&house, token), &contract, DEPOSITED);
    let await_figures = |account: &str, expected: [u128; 3]| {
        staff.initiator().wait(&format!("/accounts/{account}"), TIMEOUT, |response| {
            let figures = ["total", "frozen", "available"].map(|name| text(response, name));
            figures == expected.map(|units| units.to_string())
        });
    };
    let [thawed, seized] = [(); 2].map(|()| {
        let client = staff.open_token_account(&staff.open_another_account(&house), token);
        node.freeze(&contract, &client.address);
        node.pay_token(&contract, &client.address, DEPOSITED);
        node.mine(CONFIRMED_DEPTH);
        await_figures(&client.account, [DEPOSITED, DEPOSITED, 0]);
        client
    });
    let is_reported =
        |alerts: &Value| alerts.to_string().matches("deposit_address_frozen").count() >= 2;
    staff.initiator().wait("/alerts", TIMEOUT, is_reported);

    node.unfreeze(&contract, &thawed.address);
    staff.set_gas_station(&house);
    let request = staff.request_token(&seized.withdrawal(&destination, 95_000_000), token);
    assert_eq!(staff.initiator().post("/transactions", &request).refused(), "account_overdraw");
    // A deposit wakes the sweeps, which a policy change doesn't.
    node.fund(&house.address, 1);
    strongroom.await_sweep(&house, token);
    node.mine(FINALIZED_DEPTH);
    await_figures(&thawed.account, [DEPOSITED, 0, DEPOSITED]);

    node.destroy_balance(&contract, &seized.address);
    node.mine(1);
    let height = node.must("eth_blockNumber", json!([]));
    let height = u64::from_str_radix(&height.as_str().unwrap()[2..], 16).unwrap();
    let write_off = json!({ "write_off_balance": {
        "wallet": house.wallet, "address": seized.address.to_lowercase(), "asset": token,
        "amount": DEPOSITED.to_string(), "height": height, "account": seized.account,
    } });
    let opened = staff.initiator().post("/approvals", &json!({ "subject": write_off })).ok();
    staff.approve(&text(&opened, "id"));
    await_figures(&seized.account, [0; 3]);
    strongroom.audit_and_stop();
}

/// Circle's own code refuses transfers from and to a blacklisted address, and all of them while paused.
#[test]
#[ignore = "slow; needs usdc"]
fn usdc_is_locked_while_blacklisted_and_paid_after_a_pause() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let (staff, node) = (&strongroom.staff, &strongroom.networks.ethereum);
    let (token, usdc): (Asset, _) = ("ethereum-dev/usdc".parse().unwrap(), deploy_usdc(node));
    let as_issuer = |function, account: Option<&String>| {
        execute(node, &usdc, function, account.map(|address| word(address)).as_slice());
    };
    staff.admit(token, &format!("erc20:{usdc}"));
    let destination = strongroom.allowlisted_address(NETWORK);
    let house = staff.open_account_with_key(staff.key_of(Protocol::Dkls23Secp256k1), NETWORK);
    strongroom.deposit(&house, amounts(NETWORK).0);
    let client = staff.open_token_account(&staff.open_another_account(&house), token);
    let await_frozen = |units: u128| {
        let path = format!("/accounts/{}", client.account);
        let expected = [DEPOSITED, units].map(|units| units.to_string());
        staff
            .initiator()
            .wait(&path, TIMEOUT, |it| [text(it, "total"), text(it, "frozen")] == expected);
    };
    node.pay_token(&usdc, &client.address, DEPOSITED);
    as_issuer("blacklist(address)", Some(&client.address));
    node.mine(CONFIRMED_DEPTH);
    await_frozen(DEPOSITED);

    as_issuer("unBlacklist(address)", Some(&client.address));
    staff.set_gas_station(&house);
    node.fund(&house.address, 1);
    strongroom.await_sweep(&house, token);
    node.mine(FINALIZED_DEPTH);
    await_frozen(0);

    let order = || staff.request_token(&client.withdrawal(&destination, DEPOSITED / 4), token);
    as_issuer("blacklist(address)", Some(&destination));
    assert_eq!(staff.initiator().post("/transactions", &order()).refused(), "destination_rejects");
    as_issuer("unBlacklist(address)", Some(&destination));

    let requested = staff.initiator().post("/transactions", &order()).ok();
    as_issuer("pause()", None);
    staff.approve(&text(&requested, "approval_id"));
    staff.await_reason_mentioning(&text(&requested, "id"), "paused");
    await_frozen(0);
    as_issuer("unpause()", None);
    strongroom.settle(NETWORK, &text(&requested, "id"));
    assert_eq!(node.token_balance(&usdc, &destination), DEPOSITED / 4);
    strongroom.assert_reconciles(NETWORK);
    strongroom.audit_and_stop();
}
