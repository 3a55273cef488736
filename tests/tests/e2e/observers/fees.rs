//! A compromised server claims that a withdrawal was paid without a fee. The observer, which
//! independently checks the log against its own node, must raise an alert instead of attesting it.
//!
//! Nodes of UTXO networks don't report fees, so the observer takes them from the signed
//! transaction.

use serde_json::json;
use strongroom_api_types::TransferState;
use strongroom_domain::Network;
use strongroom_domain::attestation::AttestedFact;
use strongroom_domain::deposit::BlockRef;
use strongroom_harness::logged;
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{CONFIRMED_DEPTH, Withdrawal, amounts, text};
use strongroom_sandbox::regtest::BitcoinRegtest as _;

use super::compromised_log::CompromisedLog;
use super::enroll_observer;

const NETWORK: Network = Network::LITECOIN_REGTEST;

#[test]
fn a_hidden_fee_is_not_attested() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let custody = strongroom.staff.open_account(NETWORK);
    let destination = strongroom.allowlisted_address(NETWORK);
    let (deposited, amount, max_fee) = amounts(NETWORK);
    strongroom.deposit(&custody, deposited);
    let alerts = enroll_observer(&mut strongroom);
    strongroom.observer().start();
    let payment = Withdrawal { custody, destination, amount: amount / 10, max_fee };
    let honest = strongroom.staff.start_withdrawal(&payment);
    strongroom.settle(NETWORK, &honest);
    let false_fee = strongroom.staff.start_withdrawal(&payment);
    strongroom.staff.await_state(&false_fee, &[TransferState::Broadcast]);
    let [honest, false_fee] = [honest, false_fee].map(|id| id.parse().unwrap());
    strongroom.restart_server(|stopped| {
        // Without its node, the server doesn't correct the attacker's claim.
        let config = std::fs::read_to_string(stopped.server.config()).unwrap();
        let config = config.replace(&stopped.networks.litecoin.url(), "http://127.0.0.1:1");
        std::fs::write(stopped.server.config(), config).unwrap();
        stopped.networks.mine(NETWORK, 1);
        let tip = stopped.networks.litecoin.must("getblockchaininfo", json!([]));
        let (height, hash) = (tip["blocks"].as_u64().unwrap(), text(&tip, "bestblockhash").into());
        stopped.networks.mine(NETWORK, CONFIRMED_DEPTH);
        CompromisedLog::open(stopped).hide_fee(false_fee, BlockRef { height, hash });
    });

    alerts.await_alert(&format!("claim that transfer {false_fee}"));
    assert!(strongroom.observer().output().contains("its fee was"), "the alert has another cause");
    let attested = logged::attested_facts(&strongroom);
    assert!(attested.contains(&AttestedFact::Outcome(honest)));
    assert!(!attested.contains(&AttestedFact::Outcome(false_fee)));
}
