//! Key rotation on real chains. Rotation transfers move all funds to the successor, including late
//! deposits, and the old wallet's key is retired. Their fees are charged to one account, up to a
//! max fee that a quorum approved. The server is killed between the steps, and the audit tool must
//! accept the whole log.

use serde_json::{Value, json};
use strongroom_domain::{FundsModel, Network};
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{CONFIRMED_DEPTH, CustodyAccount, TIMEOUT, amounts, text};

/// Returns a single-asset wallet's balance in the ledger: debits minus credits.
fn held(strongroom: &Deployment, wallet: &str) -> u128 {
    let wallet = strongroom.staff.initiator().get(&format!("/wallets/{wallet}/details")).ok();
    let holdings = wallet["holdings"].as_array().unwrap();
    let Some(holding) = holdings.first() else { return 0 };
    let side = |name: &str| text(&holding["custody"], name).parse::<u128>().unwrap();
    side("debits") - side("credits")
}

fn successor(strongroom: &Deployment, network: Network) -> (String, String) {
    let key = strongroom.staff.key(network);
    let request = json!({"network": network.name(), "key_id": key});
    let made = strongroom.staff.initiator().post("/wallets", &request).ok();
    (text(&made, "id"), key)
}

/// All rotation transfers of a wallet with their states.
fn rotation_transfers(strongroom: &Deployment, wallet: &str) -> Vec<(String, String)> {
    let path = format!("/transactions?wallet_id={wallet}");
    let page = strongroom.staff.initiator().get(&path).ok();
    let id_and_state = |item: &Value| (text(item, "id"), text(item, "state"));
    page["data"].as_array().unwrap().iter().map(id_and_state).collect()
}

/// Mines blocks until `done`, and kills the server whenever a rotation transfer has changed its
/// state.
fn follow(
    strongroom: &mut Deployment,
    custody: &CustodyAccount,
    done: impl Fn(&Deployment) -> bool,
) {
    let began = std::time::Instant::now();
    let mut seen = Vec::new();
    while !done(strongroom) {
        assert!(began.elapsed() < TIMEOUT, "nothing moves: {seen:?}");
        let now = rotation_transfers(strongroom, &custody.wallet);
        if now.iter().any(|(_, state)| state == "broadcast") {
            strongroom.networks.mine(custody.network, CONFIRMED_DEPTH);
        }
        if now != seen {
            seen = now;
            strongroom.server.kill();
            strongroom.server.start();
        }
        std::thread::sleep(std::time::Duration::from_millis(100));
    }
}

fn key_state(strongroom: &Deployment, key: &str) -> String {
    text(&strongroom.staff.initiator().get(&format!("/keys/{key}")).ok(), "state")
}

fn rotate(strongroom: &mut Deployment, network: Network) {
    let custody = strongroom.staff.open_account(network);
    let (successor, key) = successor(strongroom, network);
    rotate_to(strongroom, &custody, &successor, &key);
}

/// Rotates a funded wallet to a successor, killing the server along the way.
pub(super) fn rotate_to(
    strongroom: &mut Deployment,
    custody: &CustodyAccount,
    successor: &str,
    successor_key: &str,
) {
    let network = custody.network;
    let (amount, payment, max_fee) = amounts(network);
    strongroom.deposit(custody, amount);
    strongroom.deposit(custody, payment);
    let before = strongroom.staff.available(&custody.account);
    let client = strongroom.staff.initiator();
    let propose = |successor: &str, max_fee: u128| {
        let rotation = json!({
            "wallet": custody.wallet, "successor": successor, "fee_account": custody.account,
            "max_fee": max_fee.to_string(), "fee_total": "0",
        });
        client.post("/approvals", &json!({ "subject": { "rotate": rotation } }))
    };
    assert_eq!(propose(&custody.wallet, 1_000).refused(), "rotation_invalid");
    let proposal = text(&propose(successor, max_fee).ok(), "id");
    strongroom.staff.approve(&proposal);
    let retired = |strongroom: &Deployment| key_state(strongroom, &custody.key) == "retired";
    follow(strongroom, custody, retired);
    let left = held(strongroom, &custody.wallet);
    let owed = strongroom.staff.available(&custody.account);
    assert!(before - owed <= max_fee, "one fee, within its max fee");
    assert_eq!(held(strongroom, successor) + left, owed, "what is owed is what is held");
    // A UTXO wallet is left empty. An account-based wallet keeps at most the unused part of the
    // fee.
    assert!(if network.funds() == FundsModel::Utxo { left == 0 } else { left < max_fee });
    let client = strongroom.staff.initiator();
    let wallet = client.get(&format!("/wallets/{}", custody.wallet)).ok();
    assert_eq!(wallet["state"], "retired");
    assert_eq!(text(&wallet, "successor_id"), successor);
    let behind = &wallet["unverified"]["left_behind"][network.native_asset().to_string()];
    let behind = behind.as_str().unwrap_or("0");
    assert_eq!(behind, left.to_string(), "users can read what stays behind");
    let address = json!({"account_id": custody.account});
    let derive = format!("/wallets/{}/addresses", custody.wallet);
    let refused = client.post(&derive, &address);
    assert_eq!(refused.refused(), "wallet_rotated");
    // A late deposit at the old address belongs to the same account, and is also moved.
    // The rotation transfer's fee takes a part of it, but never half.
    let want = held(strongroom, successor) + amount / 2;
    strongroom.send(custody, amount);
    follow(strongroom, custody, |strongroom| held(strongroom, successor) > want);
    assert_eq!(key_state(strongroom, &custody.key), "retired");
    assert_eq!(key_state(strongroom, successor_key), "active");
    for (rotation_transfer, state) in rotation_transfers(strongroom, &custody.wallet) {
        assert_eq!(state, "confirmed");
        let log = strongroom.log_file().display().to_string();
        let genesis = strongroom.staff.institution.genesis.clone();
        let (code, explanation) =
            strongroom.staff.replay(&["explain", &rotation_transfer, &log, "--genesis", &genesis]);
        assert_eq!(code, 0, "{explanation}");
        assert!(explanation.contains(successor), "{explanation}");
    }
}

#[test]
#[ignore = "slow"]
fn a_litecoin_wallet_moves_to_its_successor_despite_kills() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    rotate(&mut strongroom, Network::LITECOIN_REGTEST);
    strongroom.verify_log();
}

#[test]
#[ignore = "slow"]
fn an_ethereum_wallet_moves_to_its_successor_despite_kills() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    rotate(&mut strongroom, Network::ETHEREUM_DEV);
    strongroom.verify_log();
}

#[test]
fn a_bitcoin_wallet_moves_to_its_successor_despite_kills() {
    let mut strongroom = Deployment::temporary(Networks::start());
    rotate(&mut strongroom, Network::BITCOIN_REGTEST);
    strongroom.verify_log();
}
