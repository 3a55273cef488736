//! A pool of two signers whose HSMs have the same keys. The other tests in this directory use an
//! Ethereum key. Here keys of the other kinds are created in one HSM, copied to the other, and
//! proven.

use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks};

use super::pool::{clone_hsm, key};

#[test]
fn every_kind_of_token_key_signs_in_a_pool() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    clone_hsm(&mut strongroom);
    for protocol in ["pkcs11-p256/1", "pkcs11-ed25519/1", "pkcs11-rsa2048/1"] {
        let made = key(&strongroom, protocol);
        assert_eq!(made.protocol.name(), protocol);
        assert!(made.public_key.is_some_and(|key| key.0.len() >= 32), "{protocol}");
    }
    strongroom.audit();
}
