//! Missing witnesses, the parties that cosign checkpoints of the event log. With too few of them,
//! nothing is signed even if enough of the key's participants are available. Everything else
//! continues, and the server reports what is missing. A permanently lost witness can be replaced.
//!
//! The four signers are the witnesses. The first three are the participants of these tests' MPC
//! key, and two of them sign, but only if (4 + 2) / 2 = 3 of the witnesses have cosigned the log.

use serde_json::json;
use strongroom_api_types::TransferState;
use strongroom_domain::Network;
use strongroom_harness::prelude::*;
use strongroom_harness::witnesses::ExternalWitness;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{Withdrawal, amounts};

#[test]
fn with_too_few_witnesses_only_signing_stops() {
    let network = Network::LITECOIN_REGTEST;
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let destination = strongroom.allowlisted_address(network);
    let custody = strongroom.staff.open_account(network);
    let (deposit, amount, max_fee) = amounts(network);
    // Two of the four witnesses are left, and they include two of the key's three participants.
    for gone in [0, 3] {
        strongroom.signers[gone].kill();
    }
    strongroom.deposit(&custody, deposit);
    let payment = Withdrawal { custody, destination, amount, max_fee };
    let transfer = strongroom.staff.start_withdrawal(&payment);
    let waiting = strongroom.staff.await_reason_with_params(
        &transfer,
        "cosignatures_missing",
        &json!({ "needed": 3 }),
    );
    assert_eq!(waiting.transaction.state, TransferState::Signing);
    let view = strongroom.staff.initiator().get("/log/checkpoint").ok();
    assert!(view["size"].as_u64() < view["entries"].as_u64(), "{view}");
    assert_eq!(view["silent"].as_array().unwrap().len(), 2, "{view}");
    // The signer with the HSM has no share of this key, but it is a witness.
    strongroom.signers[3].start();
    let confirmed = strongroom.settle(network, &transfer);
    assert_eq!(confirmed.transaction.state, TransferState::Confirmed);
    let (_, proven) = strongroom.receipt(&transfer, "transfer.confirmed");
    assert!(proven.contains("transfer.confirmed"), "{proven}");
    strongroom.stop();
}

#[test]
fn a_lost_witness_is_replaced_while_payments_continue() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let payment = strongroom.prepare_withdrawal(Network::LITECOIN_REGTEST, 2).divided_by(20);
    // The fourth signer has no share of the wallet's key.
    let lost = strongroom.signers[3].id.clone();
    strongroom.signers[3].kill();
    strongroom.withdraw(&payment);

    let witness = ExternalWitness::start(&strongroom, "regulator.example/strongroom");
    // The server reads the new witness's address only on startup.
    strongroom.server.stop();
    strongroom.server.start();
    let client = strongroom.staff.initiator();
    let before = client.get("/users").ok();
    // `cosignatures` has a row for each key threshold, from 1: how many witnesses must cosign, and
    // how many may be missing. The lost witness uses up the only spare.
    assert_eq!(before["cosignatures"][1], json!({"threshold": 2, "needed": 3, "spare": 1}));
    let witnessing = json!({"max_age_s": 600, "outside": [witness.enrollment]});
    strongroom.staff.change_users(&json!({"change_witnesses": witnessing}));
    strongroom.staff.retire_signer(&lost);
    assert_eq!(client.get("/users").ok()["witnessing"], witnessing);

    // With the new witness, another one may be missing.
    strongroom.signers[2].kill();
    strongroom.withdraw(&payment);
    let shown = client.get("/log/checkpoint").ok();
    let cosigners = shown["cosigned_by"].as_array().unwrap();
    assert!(cosigners.contains(&json!("regulator.example/strongroom")), "{shown}");
    strongroom.audit_and_stop();
}
