//! Verification of proofs of possession for each signing protocol.
//!
//! A proof of possession is a signature over a message that names the log, the key and its *epoch*
//! (the generation of its shares). It shows that the key can sign. The message-signing tests reuse
//! the fixed test keys defined here.

use bitcoin::{
    key::{Keypair, TapTweak as _},
    secp256k1::{Message, Scalar, Secp256k1, SecretKey},
};
use std::collections::BTreeMap;
use strongroom_domain::{
    Bytes, KeyId, LogId, ProposalId, SignerId, approval_message,
    key::{ActiveKey, CeremonyPlan, PossessionStatus, Protocol},
};

use super::{ProofOfPossessionError, digest, path, verify_proof};
use crate::frost::{GroupKey, KeyPath};

fn id<T: std::str::FromStr<Err: std::fmt::Debug>>(n: u8) -> T {
    format!("01900000-0000-7000-8000-0000000000{n:02x}").parse().unwrap()
}

fn key() -> KeyId {
    id(1)
}

/// A key with a single participant, at epoch 1 and still awaiting its proof.
pub(crate) fn active(protocol: Protocol, public_key: Vec<u8>) -> ActiveKey {
    let signer = id::<SignerId>(2);
    let participants = vec![signer];
    ActiveKey {
        plan: CeremonyPlan { key: key(), protocol, threshold: 1, participants, waivers: [].into() },
        public_key: Bytes(public_key),
        public_package: Bytes::default(),
        epoch: 1,
        former: BTreeMap::new(),
        joiners: BTreeMap::new(),
        last_epoch_allocated: 1,
        change: None,
        retired: false,
        participants: [(1, signer)].into(),
        cosigners: Vec::new(),
        expressions: BTreeMap::new(),
        parts: BTreeMap::new(),
        proof: PossessionStatus::Awaited,
        wallets: [].into(),
        backups: BTreeMap::new(),
        drilled: BTreeMap::new(),
        proposal: id::<ProposalId>(3),
    }
}

/// The message that the proof for `key` and `epoch` must sign.
fn text(key: KeyId, epoch: u32, active: &ActiveKey) -> String {
    approval_message::proof_of_possession(id::<LogId>(4), key, epoch, &active.public_key)
}

fn secret() -> SecretKey {
    SecretKey::from_slice(&[7; 32]).unwrap()
}

pub(crate) fn public() -> Vec<u8> {
    secret().public_key(&Secp256k1::new()).serialize().to_vec()
}

/// The private key of the child at `path`, or the root key for `None`.
fn secret_at(path: Option<KeyPath>) -> SecretKey {
    let Some(path) = path else { return secret() };
    let child = GroupKey::from_bytes(&public()).unwrap().child(path).unwrap();
    secret().add_tweak(&Scalar::from_be_bytes(child.offset()).unwrap()).unwrap()
}

/// Makes a BIP 340 signature with the Taproot-tweaked key at `path`.
pub(crate) fn schnorr_at(path: Option<KeyPath>, digest: [u8; 32]) -> [u8; 64] {
    let secp = Secp256k1::new();
    let pair = Keypair::from_secret_key(&secp, &secret_at(path));
    let pair = pair.tap_tweak(&secp, None).to_keypair();
    secp.sign_schnorr_no_aux_rand(&Message::from_digest(digest), &pair).serialize()
}

/// Makes a compact ECDSA signature with the key at `path`.
pub(crate) fn ecdsa_at(path: Option<KeyPath>, digest: [u8; 32]) -> [u8; 64] {
    let message = Message::from_digest(digest);
    Secp256k1::new().sign_ecdsa(&message, &secret_at(path)).serialize_compact()
}

/// A FROST key's proof, signed by the child that is reserved for `epoch`.
fn schnorr(epoch: u32, digest: [u8; 32]) -> Bytes {
    Bytes(schnorr_at(Some(path(epoch)), digest).to_vec())
}

/// An ECDSA key's proof, signed by the root key.
fn ecdsa(digest: [u8; 32]) -> Bytes {
    Bytes(ecdsa_at(None, digest).to_vec())
}

#[test]
fn a_group_key_signs_proofs_of_possession_with_the_child_of_the_epoch() {
    let active = active(Protocol::FrostSecp256k1Tr, public());
    for epoch in [1, 2, 9] {
        let text = text(key(), epoch, &active);
        let proof = [schnorr(epoch, digest(&text))];
        assert_eq!(verify_proof(&active, epoch, &text, &proof), Ok(()));
        let other = schnorr(epoch + 1, digest(&text));
        assert_eq!(
            verify_proof(&active, epoch, &text, &[other]),
            Err(ProofOfPossessionError::Signature { place: 1 })
        );
    }
}

#[test]
fn a_proof_of_possession_of_another_key_or_epoch_is_refused() {
    for protocol in [Protocol::FrostSecp256k1Tr, Protocol::Pkcs11Secp256k1] {
        let active = active(protocol, public());
        let proof_for = |key, epoch| {
            let digest = digest(&text(key, epoch, &active));
            if protocol == Protocol::FrostSecp256k1Tr {
                schnorr(epoch, digest)
            } else {
                ecdsa(digest)
            }
        };
        let message = text(key(), 2, &active);
        assert_eq!(verify_proof(&active, 2, &message, &[proof_for(key(), 2)]), Ok(()));
        for wrong in [proof_for(key(), 1), proof_for(id(9), 2)] {
            assert_eq!(
                verify_proof(&active, 2, &message, &[wrong]),
                Err(ProofOfPossessionError::Signature { place: 1 })
            );
        }
    }
}

#[test]
fn an_ed25519_key_signs_the_digest_itself() {
    use ed25519_dalek::Signer as _;
    let secret = ed25519_dalek::SigningKey::from_bytes(&[3; 32]);
    for protocol in [Protocol::VaultEd25519, Protocol::Pkcs11Ed25519, Protocol::FrostEd25519] {
        let active = active(protocol, secret.verifying_key().to_bytes().to_vec());
        let text = text(key(), 1, &active);
        let signature = Bytes(secret.sign(&digest(&text)).to_bytes().to_vec());
        assert_eq!(verify_proof(&active, 1, &text, &[signature]), Ok(()));
        let over_text = Bytes(secret.sign(text.as_bytes()).to_bytes().to_vec());
        assert!(verify_proof(&active, 1, &text, &[over_text]).is_err());
    }
}

#[test]
fn a_proof_of_possession_of_a_single_key_has_one_signature() {
    let active = active(Protocol::Pkcs11Secp256k1, public());
    let text = text(key(), 1, &active);
    let signature = ecdsa(digest(&text));
    for wrong in [vec![], vec![signature.clone(), signature]] {
        assert!(matches!(
            verify_proof(&active, 1, &text, &wrong),
            Err(ProofOfPossessionError::Count { expected: 1, .. })
        ));
    }
}

#[test]
fn the_digest_is_domain_separated() {
    use sha2::{Digest as _, Sha256};
    let mut bytes = b"strongroom/proof-of-possession/v1".to_vec();
    bytes.push(0);
    bytes.extend_from_slice(b"text");
    assert_eq!(digest("text"), <[u8; 32]>::from(Sha256::digest(bytes)));
    // Proofs use a derivation branch that no address uses.
    let used = [strongroom_domain::Branch::Deposit, strongroom_domain::Branch::Change];
    assert!(used.iter().all(|branch| branch.number() != path(1).change));
}
