//! The pool: two signers whose HSMs have the same key, and a wallet on Ethereum from which either can pay alone. A key
//! is created in the HSM of one, the *maker*, and its operator copies it to the HSM of the other.

use std::path::PathBuf;

use serde_json::{Value, json};
use strongroom_domain::Network;
use strongroom_sandbox::deployment::{Deployment, Networks, replicate};
use strongroom_sandbox::journey::{Custody, Payment, TIMEOUT, amounts, text};

pub(super) const NETWORK: Network = Network::ETHEREUM_DEV;

/// The signer whose token creates the key, and the one whose token gets a copy.
pub(super) const MAKER: usize = 3;
pub(super) const COPY: usize = 2;

pub(super) struct HsmPool {
    pub(super) strongroom: Deployment,
    pub(super) payment: Payment,
    // The folder is removed at the end of the test.
    _root: tempfile::TempDir,
}

/// The folder in which SoftHSM keeps a signer's token.
pub(super) fn token(strongroom: &Deployment, signer: usize) -> PathBuf {
    strongroom_sandbox::deployment::token(&strongroom.signers[signer])
}

/// Gives the second signer an HSM with a copy of all that the maker's has, and restarts it. Keys that the maker creates
/// later must be copied again.
pub(super) fn give_twin(strongroom: &mut Deployment) {
    let of_maker = strongroom.signers[MAKER].hsm.clone().unwrap();
    strongroom_sandbox::deployment::give_twin(&of_maker, &mut strongroom.signers[COPY]);
}

/// Creates a key that both HSMs have. The second one gets its copy only when the signer asks for it.
pub(super) fn key(strongroom: &Deployment, protocol: &str) -> Value {
    let desk = &strongroom.desk;
    let client = desk.initiator();
    let holders = [&desk.signers[MAKER], &desk.signers[COPY]];
    let request = json!({"protocol": protocol, "threshold": 1, "participants": holders});
    let answer = client.post("/keys", &request).ok();
    desk.approve(&text(&answer, "proposal"));
    let path = format!("/keys/{}", text(&answer, "key"));
    // The maker has confirmed. The other signer says what its operator must do, and the ceremony
    // waits.
    client.wait(&path, TIMEOUT, |key| {
        let waiting = key["waiting"].as_str().unwrap_or_default();
        waiting.contains("copy it from the token") && waiting.contains(holders[1].as_str())
    });
    replicate(&token(strongroom, MAKER), &token(strongroom, COPY));
    client.wait(&path, TIMEOUT, |key| {
        assert!(key["state"] != "failed", "the ceremony failed: {key}");
        key["state"] == "active" && key["proof"] != "awaited"
    })
}

impl HsmPool {
    pub(super) fn found() -> Self {
        let root = tempfile::tempdir().unwrap();
        let mut strongroom = Deployment::start(root.path(), Networks::without_bitcoin());
        give_twin(&mut strongroom);
        let destination = strongroom.outside_address(NETWORK);
        strongroom.desk.allow(&[(NETWORK, destination.clone())]);
        let key = text(&key(&strongroom, "pkcs11-secp256k1/1"), "key");
        let client = strongroom.desk.initiator();
        let asset = NETWORK.native_asset().to_string();
        let account = text(&client.post("/accounts", &json!({"asset": asset})).ok(), "account");
        let request = json!({"network": NETWORK.name(), "key": key});
        let wallet = text(&client.post("/wallets", &request).ok(), "wallet");
        let path = format!("/wallets/{wallet}/addresses");
        let address = text(&client.post(&path, &json!({"account": account})).ok(), "address");
        let custody = Custody { network: NETWORK, key, wallet, account, address };
        let (deposit, _, fee_cap) = amounts(NETWORK);
        strongroom.deposit(&custody, deposit);
        let payment = Payment { custody, destination, amount: deposit / 50, fee_cap };
        Self { strongroom, payment, _root: root }
    }

    /// Makes a withdrawal and returns the signer.
    pub(super) fn pay(&self) -> String {
        let story = self.strongroom.withdraw(&self.payment);
        let last = story["attempts"].as_array().unwrap().last().unwrap();
        let signers = last["signers"].as_array().unwrap();
        assert_eq!(signers.len(), 1, "{story}");
        signers[0].as_str().unwrap().to_owned()
    }

    /// Makes a withdrawal that this signer must have signed.
    pub(super) fn pays_by(&self, signer: usize) {
        assert_eq!(self.pay(), self.strongroom.desk.signers[signer]);
    }
}
