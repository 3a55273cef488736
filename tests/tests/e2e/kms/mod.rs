//! Signers whose shares are encrypted with keys in AWS KMS, and a wallet key in KMS itself. Uses
//! real nodes and processes, and moto in place of AWS.

mod client;
mod moto;

use std::fs;

use serde_json::json;
use strongroom_domain::Network;
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{TIMEOUT, amounts, text};

use crate::at_rest::until;
use moto::Moto;

const LITECOIN: Network = Network::LITECOIN_REGTEST;
const ETHEREUM: Network = Network::ETHEREUM_DEV;

#[test]
fn shares_encrypted_with_kms_pay_and_so_does_a_key_in_kms() {
    let mut moto = Moto::start();
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let [on_litecoin, on_ethereum] =
        [LITECOIN, ETHEREUM].map(|network| strongroom.external_address(network));
    strongroom.staff.allow(&[(LITECOIN, on_litecoin.clone()), (ETHEREUM, on_ethereum.clone())]);
    let custody = strongroom.staff.open_account(LITECOIN);
    let (deposit, _, _) = amounts(LITECOIN);
    strongroom.deposit(&custody, deposit);

    // All three participants encrypt their files with KMS, each with its own key. A signer whose
    // key is disabled waits for it.
    for signer in strongroom.signers.iter_mut().take(3) {
        let arn = moto.create_key("SYMMETRIC_DEFAULT", "AWS_KMS");
        signer.stop();
        signer.reseal(&format!("[sealing]\nkms_key = {arn:?}\n{}", moto.table()));
        moto.admin("disable_key", &json!({ "KeyId": arn }));
        signer.launch();
        let log = || fs::read_to_string(signer.log()).unwrap_or_default();
        until(|| log().contains("is disabled or pending deletion"), &log);
        moto.admin("enable_key", &json!({ "KeyId": arn }));
    }
    strongroom.withdraw(&custody.withdrawal(&on_litecoin, deposit / 10));

    // A pool of two signers shares a key in KMS, and proves that it can sign.
    let pool = [strongroom.signers[0].id.clone(), strongroom.signers[1].id.clone()];
    let client = strongroom.staff.initiator();
    let request =
        json!({ "protocol": "aws-kms-secp256k1/1", "threshold": 1, "participants": pool });
    let response = client.post("/keys", &request).ok();
    strongroom.staff.approve(&text(&response, "proposal"));
    let key = text(&response, "key");
    client.wait(&format!("/keys/{key}"), TIMEOUT, |key| {
        assert!(key["state"] != "failed", "the ceremony failed: {key}");
        key["state"] == "active" && key["proof"] != "awaited"
    });
    let custody = strongroom.staff.open_account_with_key(key, ETHEREUM);
    let (deposit, _, _) = amounts(ETHEREUM);
    strongroom.deposit(&custody, deposit);
    let withdrawal = custody.withdrawal(&on_ethereum, deposit / 50);
    strongroom.withdraw(&withdrawal);

    // The member that didn't create the key signs with it too.
    strongroom.signers[0].stop();
    assert_eq!(strongroom.withdraw_and_list_signers(&withdrawal), [pool[1].as_str()]);
    strongroom.signers[0].start();

    for signer in &strongroom.signers {
        let log = fs::read_to_string(signer.log()).unwrap();
        for secret in ["SecretAccessKey", "SessionToken"] {
            assert!(!log.contains(moto.credentials[secret].as_str().unwrap()));
        }
    }
    strongroom.audit_and_stop();
}
