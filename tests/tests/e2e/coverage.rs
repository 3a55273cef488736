//! Missing witnesses. With too few of them, nothing is signed even if enough holders are there.
//! Everything else continues, and the server says what is missing. A witness that is lost for good
//! can be replaced.
//!
//! The four signers are the witnesses. The first three hold the key of these tests in shares, and two
//! of them sign. They do so only if (4 + 2) / 2 = 3 of the witnesses have cosigned the log.

use crate::changes::House;
use serde_json::json;
use strongroom_domain::Network;
use strongroom_sandbox::deployment::{Deployment, Networks, OutsideWitness};
use strongroom_sandbox::journey::{Payment, TIMEOUT, amounts, text};

#[test]
fn with_too_few_witnesses_only_signing_stops() {
    let network = Network::LITECOIN_REGTEST;
    let root = tempfile::tempdir().unwrap();
    let mut strongroom = Deployment::start(root.path(), Networks::without_bitcoin());
    let destination = strongroom.outside_address(network);
    strongroom.desk.allow(&[(network, destination.clone())]);
    let custody = strongroom.desk.custody(network);
    let (deposit, amount, fee_cap) = amounts(network);
    // Two of the four witnesses are left, and they include two of the key's three holders.
    for gone in [0, 3] {
        strongroom.signers[gone].kill();
    }
    strongroom.deposit(&custody, deposit);
    let payment = Payment { custody, destination, amount, fee_cap };
    let (transfer, proposal) = strongroom.desk.ask(&payment);
    strongroom.desk.approve(&proposal);
    let path = format!("/transactions/{transfer}");
    let waiting = strongroom.desk.initiator().wait(&path, TIMEOUT, |story| {
        story["transaction"]["waiting"]
            .as_str()
            .is_some_and(|reason| reason.contains("of 3 cosignatures"))
    });
    assert_eq!(waiting["transaction"]["state"], "signing");
    let view = strongroom.desk.initiator().get("/log/checkpoint").ok();
    assert!(view["size"].as_u64() < view["entries"].as_u64(), "{view}");
    assert_eq!(view["silent"].as_array().unwrap().len(), 2, "{view}");
    // The signer with the HSM has no share of this key, but it is a witness.
    strongroom.signers[3].start();
    let confirmed = strongroom.settle(network, &transfer);
    assert_eq!(text(&confirmed["transaction"], "state"), "confirmed");
    let (_, proven) = strongroom.receipt(&transfer, "transfer.confirmed");
    assert!(proven.contains("transfer.confirmed"), "{proven}");
    strongroom.stop();
}

#[test]
fn a_lost_witness_is_replaced_while_payments_continue() {
    // Starts a Strongroom with a funded wallet.
    let mut house = House::furnished();
    // The fourth signer has no share of the wallet's key.
    let lost = house.strongroom.signers[3].id.clone();
    house.strongroom.signers[3].kill();
    house.pay();

    let witness = OutsideWitness::start(&house.strongroom, "regulator.example/strongroom");
    // The server reads only at its start where the new witness is.
    house.strongroom.server.stop();
    house.strongroom.server.start();
    let client = house.strongroom.desk.initiator();
    let before = client.get("/people").ok();
    // The list has a line for each number of signers that a key can need, from 1. The lost witness is
    // the only one that may be missing.
    assert_eq!(before["cosignatures"][1], json!({"threshold": 2, "needed": 3, "spare": 1}));
    let witnessing = json!({"max_age_s": 600, "outside": [witness.enrolment]});
    house.strongroom.desk.change_people(&json!({"change-witnesses": witnessing}));
    house.retire(&lost);
    assert_eq!(client.get("/people").ok()["witnessing"], witnessing);

    // With the new witness, another one may be missing.
    house.strongroom.signers[2].kill();
    house.pay();
    let shown = client.get("/log/checkpoint").ok();
    let cosigners = shown["cosigned_by"].as_array().unwrap();
    assert!(cosigners.contains(&json!("regulator.example/strongroom")), "{shown}");
    crate::spine::the_audit_agrees(&house.strongroom);
    house.strongroom.stop();
}
