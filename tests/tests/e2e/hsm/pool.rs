//! The pool: two signers whose HSMs have the same key, and a wallet on Ethereum from which either
//! can pay alone. A key is created in the HSM of one, the *creator*, and its operator copies it to
//! the HSM of the other.

use std::path::PathBuf;

use strongroom_api_types::KeyRow;
use strongroom_domain::Network;
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::Deployment;
use strongroom_sandbox::journey::{Withdrawal, amounts};

pub(super) const NETWORK: Network = Network::ETHEREUM_DEV;

/// The signer whose token creates the key, and the one whose token gets a copy.
pub(super) const CREATOR: usize = 3;
pub(super) const COPY: usize = 2;

/// The directory in which SoftHSM keeps a signer's token.
pub(super) fn token(strongroom: &Deployment, signer: usize) -> PathBuf {
    strongroom_sandbox::deployment::token(&strongroom.signers[signer])
}

/// Gives the second signer an HSM with a copy of everything in the creator's, and restarts it. Keys
/// created later must be copied again.
pub(super) fn clone_hsm(strongroom: &mut Deployment) {
    let of_creator = strongroom.signers[CREATOR].hsm.clone().unwrap();
    strongroom_harness::steps::clone_hsm(&of_creator, &mut strongroom.signers[COPY]);
}

/// Creates a key that both HSMs have. The second one gets its copy only when the signer asks for
/// it.
pub(super) fn key(strongroom: &Deployment, protocol: &str) -> KeyRow {
    strongroom.staff.pool_key(protocol, [CREATOR, COPY].map(|signer| &strongroom.signers[signer]))
}

/// Sets up the pool and a funded wallet, and returns a small withdrawal from it.
pub(super) fn prepare_pool(strongroom: &mut Deployment) -> Withdrawal {
    clone_hsm(strongroom);
    let destination = strongroom.allowlisted_address(NETWORK);
    let key = key(strongroom, "pkcs11-secp256k1/1").key.to_string();
    let custody = strongroom.staff.open_account_with_key(key, NETWORK);
    let (deposit, _, _) = amounts(NETWORK);
    strongroom.deposit(&custody, deposit);
    custody.withdrawal(&destination, deposit / 50)
}

/// Completes a withdrawal, and asserts that this signer alone signed it.
pub(super) fn pays_by(strongroom: &Deployment, payment: &Withdrawal, signer: usize) {
    assert_eq!(strongroom.withdraw_and_list_signers(payment), [&*strongroom.signers[signer].id]);
}
