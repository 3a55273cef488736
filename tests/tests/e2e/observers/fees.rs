//! Nodes of UTXO networks don't report fees, so the observer takes them from the signed transaction.

use strongroom_domain::Network;
use strongroom_domain::attestation::AttestedFact;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{Payment, amounts};

use super::stolen_log::StolenLog;
use super::{await_signature, enroll_observer};

const NETWORK: Network = Network::LITECOIN_REGTEST;

#[test]
fn a_hidden_fee_is_not_attested() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let custody = strongroom.desk.custody(NETWORK);
    let destination = strongroom.allowlisted_address(NETWORK);
    let (deposited, amount, max_fee) = amounts(NETWORK);
    strongroom.deposit(&custody, deposited);
    let alerts = enroll_observer(&mut strongroom);
    let payment = Payment { custody, destination, amount: amount / 10, max_fee };
    let [honest, false_fee] = [(); 2].map(|()| {
        let transfer = strongroom.desk.start_withdrawal(&payment);
        strongroom.settle(NETWORK, &transfer);
        transfer.parse().unwrap()
    });
    strongroom.restart_server(|stopped| StolenLog::open(stopped).hide_fee(false_fee));

    strongroom.observer().start();
    await_signature(&strongroom, AttestedFact::Paid(honest));
    alerts.await_alert(&format!("transfer {false_fee}"));
    assert!(strongroom.observer().output().contains("its fee was"), "the alert has another cause");
    assert!(!strongroom.attested_facts().contains(&AttestedFact::Paid(false_fee)));
}
