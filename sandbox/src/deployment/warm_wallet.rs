//! The warm wallet of the sample data. A cold one would need an air-gapped signer, whose offline
//! signing sessions would delay the start.
//!
//! A tier is warm only if neither hot wallets' signers nor the external cosigners reach the
//! threshold on their own, and a multisig key must survive the loss of one of its keys. The
//! smallest such key is 3-of-4, with two of each.

use bitcoin::NetworkKind;
use bitcoin::bip32::{ChildNumber, DerivationPath, Xpriv, Xpub};
use bitcoin::secp256k1::{Message, Secp256k1};
use serde_json::{Value, json};
use strongroom_chains::proof_of_possession;
use strongroom_domain::{Network, account::AccountKind, key::Protocol, wallet::Tier};

use super::{Desk, random_text};
use crate::journey::{Custody, TIMEOUT, text};

/// The account path for P2WSH multisig on testnets (BIP 48).
const ACCOUNT_PATH: &str = "48h/1h/0h/2h";

/// Stands in for a hardware wallet. Its key exists only in memory.
struct ExternalCosigner {
    name: &'static str,
    account: Xpriv,
    /// The account's public key with its origin (BIP 380).
    expression: String,
}

impl ExternalCosigner {
    fn generate(name: &'static str) -> Self {
        let curve = Secp256k1::new();
        let master = Xpriv::new_master(NetworkKind::Main, random_text().as_bytes()).expect("a key");
        let path: DerivationPath = ACCOUNT_PATH.parse().expect("a path");
        let account = master.derive_priv(&curve, &path).expect("a key");
        let (fingerprint, xpub) = (master.fingerprint(&curve), Xpub::from_priv(&curve, &account));
        Self { name, account, expression: format!("[{fingerprint}/{ACCOUNT_PATH}]{xpub}") }
    }

    /// Signs the response of `GET /keys/{id}/proof`, and returns the body to post there.
    fn prove(&self, challenge: &Value) -> Value {
        let curve = Secp256k1::new();
        let epoch: u32 = serde_json::from_value(challenge["epoch"].clone()).expect("an epoch");
        let path = proof_of_possession::path(epoch);
        let steps = [path.change, path.index].map(ChildNumber::from);
        let key = self.account.derive_priv(&curve, &steps).expect("a key").private_key;
        let digest = Message::from_digest(proof_of_possession::digest(&text(challenge, "message")));
        let signature = hex::encode(curve.sign_ecdsa(&digest, &key).serialize_compact());
        let mut cosigners = challenge["cosigners"].as_array().expect("a list").iter();
        let own = cosigners.find(|cosigner| cosigner["name"] == self.name).expect("a cosigner");
        json!({ "place": own["place"], "signature": signature })
    }
}

/// Creates a warm wallet, and returns its house account. The cosigners' keys are discarded, so it
/// can never pay.
pub(super) fn warm_wallet(desk: &Desk, network: Network) -> Custody {
    let house = desk.custody_of(AccountKind::House, Tier::Warm, warm_key(desk), network);
    desk.label_wallet(&house, &format!("Warm {}", network.symbol()));
    desk.label_client(&house, &format!("Reserves in {}", network.symbol()));
    house
}

/// Creates the multisig key, and returns its ID once all four keys have proven possession.
fn warm_key(desk: &Desk) -> String {
    let cosigners = ["vault-zurich", "vault-oslo"].map(ExternalCosigner::generate);
    let public = cosigners
        .each_ref()
        .map(|cosigner| json!({ "name": cosigner.name, "key": cosigner.expression }));
    let participants = &desk.signers[..2];
    let request = json!({
        "protocol": Protocol::MultisigP2wsh.name(), "threshold": 3,
        "participants": participants, "cosigners": public,
    });
    let key = text(&desk.post_and_approve("/keys", &request), "key");
    let client = desk.initiator();
    let await_state = |state: &str| {
        client.wait(&format!("/keys/{key}"), TIMEOUT, |shown| {
            assert!(shown["state"] != "failed", "the ceremony failed: {shown}");
            shown["state"] == state
        });
    };
    await_state("unproven");
    let path = format!("/keys/{key}/proof");
    let challenge = client.get(&path).ok();
    for cosigner in &cosigners {
        client.post(&path, &cosigner.prove(&challenge)).ok();
    }
    await_state("active");
    key
}
