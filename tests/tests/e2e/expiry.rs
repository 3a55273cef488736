//! An approval that expires while its transfer is being signed. No signer has signed yet, because all
//! of them hang. So they abstain once they continue, the transfer fails, and its hold is released.

use std::time::Duration;

use serde_json::json;
use strongroom_domain::Network;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{Payment, TIMEOUT, amounts, text};

#[test]
fn an_unsigned_transfer_that_expires_releases_its_hold() {
    let root = tempfile::tempdir().unwrap();
    let mut strongroom = Deployment::start(root.path(), Networks::without_bitcoin());
    for network in [Network::LITECOIN_REGTEST, Network::ETHEREUM_DEV] {
        let destination = strongroom.outside_address(network);
        strongroom.desk.allow(&[(network, destination.clone())]);
        let custody = strongroom.desk.custody(network);
        let (deposit, amount, fee_cap) = amounts(network);
        strongroom.deposit(&custody, deposit);
        let payment = Payment { custody: custody.clone(), destination, amount, fee_cap };
        let mut request = strongroom.desk.request(&payment);
        request["expires_in_s"] = json!(6);
        for signer in &strongroom.signers {
            signer.signal("STOP");
        }
        let answer = strongroom.desk.initiator().post("/transactions", &request).ok();
        strongroom.desk.approve(&text(&answer, "proposal"));
        let transfer = text(&answer, "transaction");
        strongroom.desk.wait_for(&transfer, &["signing"]);
        std::thread::sleep(Duration::from_secs(7));
        for signer in &strongroom.signers {
            signer.signal("CONT");
        }
        let failed = strongroom.desk.wait_for(&transfer, &["failed"]);
        assert!(failed["transaction"]["txid"].is_null(), "{failed}");
        let path = format!("/accounts/{}", custody.account);
        let given_back = |account: &serde_json::Value| {
            account["account"]["available"] == deposit.to_string().as_str()
        };
        strongroom.desk.initiator().wait(&path, TIMEOUT, given_back);
        // The funds are free again, so the next payment can use them.
        strongroom.withdraw(&payment);
    }
    super::spine::the_audit_agrees(&strongroom);
    strongroom.stop();
}
