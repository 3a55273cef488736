//! Public keys in devices: in HSMs, which PKCS #11 calls tokens, and in Vault. Their form in the log,
//! and verification of their signatures. None of this is about tokens on a chain.
//!
//! Each signature has one valid form: ECDSA needs a low *s*, Ed25519 is checked strictly, and
//! RSA is PSS with SHA-256 and a salt of 32 bytes.

use bitcoin::secp256k1::{Message, PublicKey, ecdsa};
use p256::ecdsa::signature::hazmat::PrehashVerifier as _;
use ring::signature::{RSA_PSS_2048_8192_SHA256, RsaPublicKeyComponents};
use strongroom_domain::{Bytes, key::Protocol};

use crate::frost::SECP;

/// The start of the SubjectPublicKeyInfo (RFC 5280, section 4.1.2.7) of an RSA key with a modulus of
/// 2048 bits.
const RSA_PREFIX: [u8; 33] = [
    0x30, 0x82, 0x01, 0x22, 0x30, 0x0d, 0x06, 0x09, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01, 0x01,
    0x01, 0x05, 0x00, 0x03, 0x82, 0x01, 0x0f, 0x00, 0x30, 0x82, 0x01, 0x0a, 0x02, 0x82, 0x01, 0x01,
    0x00,
];
/// Follows the modulus: the exponent F4, 65537.
const RSA_SUFFIX: [u8; 5] = [0x02, 0x03, 0x01, 0x00, 0x01];
/// The exponent alone, as `ring` takes it.
const F4: [u8; 3] = [0x01, 0x00, 0x01];

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum DevicePublicKey {
    /// SEC 1, compressed.
    Secp256k1([u8; 33]),
    /// SEC 1, compressed.
    P256([u8; 33]),
    /// RFC 8032.
    Ed25519([u8; 32]),
    /// The modulus, big-endian. The exponent is F4.
    Rsa2048(Box<[u8; 256]>),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("these bytes are not the public key of a {} key", protocol.name())]
pub struct DevicePublicKeyError {
    pub protocol: Protocol,
}

impl DevicePublicKey {
    /// Reads the form in the log, as [`Protocol::is_public_key`] describes it. Checks that a point
    /// is on its curve.
    pub fn parse(protocol: Protocol, bytes: &Bytes) -> Result<Self, DevicePublicKeyError> {
        let slice = bytes.as_slice();
        let key = match protocol {
            Protocol::Pkcs11Secp256k1 => bytes
                .array()
                .filter(|sec1: &[u8; 33]| PublicKey::from_slice(sec1).is_ok())
                .map(Self::Secp256k1),
            Protocol::Pkcs11P256 => bytes
                .array()
                .filter(|sec1: &[u8; 33]| p256::PublicKey::from_sec1_bytes(sec1).is_ok())
                .map(Self::P256),
            Protocol::Pkcs11Ed25519 | Protocol::VaultEd25519 => bytes
                .array()
                .filter(|point| ed25519_dalek::VerifyingKey::from_bytes(point).is_ok())
                .map(Self::Ed25519),
            Protocol::Pkcs11Rsa2048 => slice
                .strip_prefix(&RSA_PREFIX)
                .and_then(|rest| rest.strip_suffix(&RSA_SUFFIX))
                .and_then(|modulus| modulus.try_into().ok())
                .and_then(Self::rsa),
            Protocol::FrostSecp256k1Tr
            | Protocol::FrostEd25519
            | Protocol::Dkls23Secp256k1
            | Protocol::MultisigP2wsh
            | Protocol::MultisigP2tr => None,
        };
        key.ok_or(DevicePublicKeyError { protocol })
    }

    /// Returns `None` unless the modulus is odd and has all of its 2048 bits.
    pub fn rsa(modulus: [u8; 256]) -> Option<Self> {
        let [first, .., last] = modulus;
        (first & 0x80 != 0 && last & 1 == 1).then(|| Self::Rsa2048(Box::new(modulus)))
    }

    /// The form in the log.
    pub fn to_bytes(&self) -> Bytes {
        Bytes(match self {
            Self::Secp256k1(sec1) | Self::P256(sec1) => sec1.to_vec(),
            Self::Ed25519(point) => point.to_vec(),
            Self::Rsa2048(modulus) => [&RSA_PREFIX[..], &modulus[..], &RSA_SUFFIX].concat(),
        })
    }

    /// Verifies a signature. For ECDSA, `message` is a digest of 32 bytes.
    pub fn verifies(&self, message: &[u8], signature: &[u8]) -> bool {
        match self {
            Self::Secp256k1(sec1) => secp256k1(sec1, message, signature).is_some(),
            Self::P256(sec1) => p256(sec1, message, signature).is_some(),
            Self::Ed25519(point) => ed25519(point, message, signature).is_some(),
            Self::Rsa2048(modulus) => RsaPublicKeyComponents { n: &modulus[..], e: &F4[..] }
                .verify(&RSA_PSS_2048_8192_SHA256, message, signature)
                .is_ok(),
        }
    }
}

fn secp256k1(sec1: &[u8; 33], digest: &[u8], signature: &[u8]) -> Option<()> {
    let digest = digest.try_into().ok()?;
    let key = PublicKey::from_slice(sec1).ok()?;
    let signature = ecdsa::Signature::from_compact(signature).ok()?;
    // libsecp256k1 accepts only a low s.
    SECP.verify_ecdsa(&Message::from_digest(digest), &signature, &key).ok()
}

fn p256(sec1: &[u8; 33], digest: &[u8], signature: &[u8]) -> Option<()> {
    let digest: &[u8; 32] = digest.try_into().ok()?;
    let key = p256::ecdsa::VerifyingKey::from_sec1_bytes(sec1).ok()?;
    let signature = p256::ecdsa::Signature::from_slice(signature).ok()?;
    if signature.normalize_s().is_some() {
        return None;
    }
    key.verify_prehash(digest, &signature).ok()
}

fn ed25519(point: &[u8; 32], message: &[u8], signature: &[u8]) -> Option<()> {
    let key = ed25519_dalek::VerifyingKey::from_bytes(point).ok()?;
    let signature = ed25519_dalek::Signature::from_slice(signature).ok()?;
    key.verify_strict(message, &signature).ok()
}

#[cfg(test)]
mod tests;
