//! An Ethereum wallet with a 2-of-3 threshold ECDSA key. It keeps paying while signers are killed,
//! and from the same address after one is replaced. Everything goes through REST, with real
//! processes and anvil.

use serde_json::json;
use strongroom_api_types::{TransactionDetails, TransferState};
use strongroom_domain::Network;
use strongroom_domain::key::Protocol;
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{TIMEOUT, Withdrawal, amounts, text, txid};

const NETWORK: Network = Network::ETHEREUM_DEV;

fn signers(details: &TransactionDetails) -> Vec<String> {
    details.attempts.last().unwrap().signers.iter().map(ToString::to_string).collect()
}

#[test]
#[ignore = "needs softhsm, litecoind, anvil"]
fn shares_pay_on_ethereum_after_a_signer_was_killed() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let destination = strongroom.allowlisted_address(NETWORK);
    let key = strongroom.staff.key_of(Protocol::Dkls23Secp256k1);
    let custody = strongroom.staff.open_account_with_key(key, NETWORK);
    let (deposit, _, max_fee) = amounts(NETWORK);
    strongroom.deposit(&custody, deposit);
    let amount = deposit / 10;
    let payment = Withdrawal { custody: custody.clone(), destination, amount, max_fee };
    let paid = strongroom.withdraw(&payment);
    // The chain has recovered the wallet's address from the signature.
    let sent = |details: &TransactionDetails| {
        let id = txid(details);
        let seen = strongroom.networks.ethereum.must("eth_getTransactionByHash", json!([id]));
        text(&seen, "from").to_lowercase()
    };
    assert_eq!(sent(&paid), custody.address.to_lowercase());

    // The first signer receives a request but never responds, so the third replaces it.
    let (transfer, proposal) = strongroom.staff.request_withdrawal(&payment);
    strongroom.signers[0].signal("STOP");
    strongroom.staff.approve(&proposal);
    strongroom.staff.await_state(&transfer, &[TransferState::Signing]);
    strongroom.signers[0].kill();
    let details = strongroom.settle(NETWORK, &transfer);
    assert_eq!(sent(&details), custody.address.to_lowercase());
    assert!(!signers(&details).contains(&strongroom.staff.signers[0]), "{:?}", signers(&details));

    // The first signer comes back with its share, and signs while the second is down.
    strongroom.signers[0].start();
    strongroom.signers[1].kill();
    strongroom.withdraw(&payment);
    strongroom.signers[1].start();

    // The fourth signer replaces the third in the key. The address stays the same.
    let goes = &strongroom.staff.signers[2];
    let joins = &strongroom.staff.signers[3];
    let path = format!("/keys/{}", custody.key);
    let change = json!({"dropped": [goes], "joining": joins});
    let client = strongroom.staff.initiator();
    let response = client.post(&format!("{path}/changes"), &change).ok();
    strongroom.staff.approve(&text(&response, "proposal"));
    client.wait(&path, TIMEOUT, |key| {
        key["change"].is_null() && key["proof"] != "awaited" && key["epoch"] != 1
    });
    strongroom.signers[0].kill();
    let details = strongroom.withdraw(&payment);
    assert_eq!(sent(&details), custody.address.to_lowercase());
    assert!(signers(&details).contains(joins), "{:?}", signers(&details));
    strongroom.signers[0].start();
    strongroom.audit_and_stop();
}
