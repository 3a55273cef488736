//! End-to-end test of signers that use HashiCorp Vault, to encrypt their key shares at rest or to
//! hold a signing key. It runs a real Vault, nodes and processes.
//!
//! A sealed Vault neither decrypts nor signs, and nothing needs a restart once it is unsealed. A
//! signer's own `[sealing]` settings are unrelated to that: they select the key that encrypts its
//! files, and `reseal` encrypts them with a new one.

use std::fs;

use serde_json::json;
use strongroom_api_types::TransferState;
use strongroom_domain::Network;
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{TIMEOUT, Withdrawal, amounts, text};
use strongroom_signer_testkit::vault::TestVault;

const NETWORK: Network = Network::LITECOIN_REGTEST;
const SOLANA: Network = Network::SOLANA_DEVNET;

#[test]
#[ignore = "needs vault"]
fn shares_encrypted_with_vault_pay_and_so_does_a_key_in_vault() {
    let vault = TestVault::start();
    let mut strongroom = Deployment::temporary(Networks::with_solana());
    let [destination, on_solana] =
        [NETWORK, SOLANA].map(|network| strongroom.external_address(network));
    strongroom.staff.allow(&[(NETWORK, destination.clone()), (SOLANA, on_solana.clone())]);
    let custody = strongroom.staff.open_account(NETWORK);
    let (deposit, _, max_fee) = amounts(NETWORK);
    strongroom.deposit(&custody, deposit);
    let payment = Withdrawal { custody, destination, amount: deposit / 10, max_fee };
    strongroom.withdraw(&payment);

    // All three participants encrypt their files with Vault, each with its own key.
    for (number, signer) in strongroom.signers.iter_mut().take(3).enumerate() {
        let key = format!("signer-{number}");
        vault.create_kek(&key);
        signer.stop();
        signer.reseal(&format!("[sealing]\nvault_key = {key:?}\n{}", vault.table()));
        signer.start();
    }
    strongroom.withdraw(&payment);

    // Vault is sealed before the signers have decrypted their shares. Two of them restart, and the
    // third waits for Vault from its start.
    strongroom.signers[0].stop();
    strongroom.signers[1].stop();
    strongroom.signers[2].stop();
    strongroom.signers[0].start();
    strongroom.signers[1].start();
    vault.seal();
    strongroom.signers[2].launch();
    let transfer = strongroom.staff.start_withdrawal(&payment);
    strongroom.staff.await_state(&transfer, &[TransferState::Signing]);
    let first_log = || fs::read_to_string(strongroom.signers[0].log()).unwrap_or_default();
    let third_log = || fs::read_to_string(strongroom.signers[2].log()).unwrap_or_default();
    until(|| first_log().contains("can't use this signer's key share"), &first_log);
    until(|| third_log().contains("waiting for the key"), &third_log);
    vault.unseal();
    strongroom.settle(NETWORK, &transfer);

    // Requests a key in Vault while Vault is sealed. It is generated and proven once Vault is
    // unsealed.
    vault.seal();
    let client = strongroom.staff.initiator();
    let request = json!({
        "protocol": "vault-ed25519/1", "threshold": 1, "participants": [strongroom.signers[0].id]
    });
    let response = client.post("/keys", &request).ok();
    strongroom.staff.approve(&text(&response, "proposal"));
    let key = text(&response, "key");
    until(|| first_log().contains("can't be used now"), &first_log);
    assert_ne!(text(&client.get(&format!("/keys/{key}")).ok(), "state"), "active");
    vault.unseal();
    client.wait(&format!("/keys/{key}"), TIMEOUT, |key| {
        assert!(key["state"] != "failed", "the ceremony failed: {key}");
        key["state"] == "active" && key["proof"] != "awaited"
    });
    let custody = strongroom.staff.open_account_with_key(key, SOLANA);
    let (deposit, amount, max_fee) = amounts(SOLANA);
    strongroom.deposit(&custody, deposit);
    strongroom.withdraw(&Withdrawal { custody, destination: on_solana.clone(), amount, max_fee });
    assert_eq!(strongroom.networks.solana().balance(&on_solana), amount);
    strongroom.audit_and_stop();
}

/// Polls until `holds` returns `true`. After `TIMEOUT`, panics with the text of `log`.
pub(crate) fn until(holds: impl Fn() -> bool, log: &dyn Fn() -> String) {
    let started = std::time::Instant::now();
    while !holds() {
        assert!(started.elapsed() < TIMEOUT, "{}", log());
        std::thread::sleep(std::time::Duration::from_millis(50));
    }
}
