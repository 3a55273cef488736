//! The Ed25519 key with which Strongroom's services, such as the server and the signers, sign their
//! TLS handshakes. TLS sends the public key without a certificate (RFC 7250).

use std::{fmt, sync::Arc};

use ed25519_dalek::Signer as _;
use rustls::{
    Error, SignatureAlgorithm, SignatureScheme,
    sign::{CertifiedKey, Signer, SigningKey},
};

/// The DER of a `SubjectPublicKeyInfo` for Ed25519, up to the key's 32 bytes (RFC 8410, section 4).
const KEY_PREFIX: &[u8] = b"\x30\x2a\x30\x05\x06\x03\x2b\x65\x70\x03\x21\x00";
/// Everything that TLS 1.3 signs begins with these spaces (RFC 8446, section 4.4.3). A signer's
/// messages begin with `Strongroom`, so a signature of one kind is never valid for the other.
const HANDSHAKE_PREFIX: [u8; 64] = [b' '; 64];

/// An Ed25519 private key that signs TLS handshakes. It is zeroized when the last clone is dropped.
#[derive(Clone)]
pub struct TlsKey(Arc<ed25519_dalek::SigningKey>);

// rustls requires `Debug`, which prints only the name of the type.
#[cfg(test)]
static_assertions::assert_not_impl_any!(TlsKey: std::fmt::Display, serde::Serialize);

impl TlsKey {
    /// Creates the key from its 32-byte secret (RFC 8032).
    pub fn from_seed(seed: &[u8; 32]) -> Self {
        Self(Arc::new(ed25519_dalek::SigningKey::from_bytes(seed)))
    }

    /// Returns the Ed25519 public key, which peers pin.
    pub fn public_key(&self) -> [u8; 32] {
        self.0.verifying_key().to_bytes()
    }

    /// Converts the key for rustls, with the raw public key in place of a certificate.
    pub(super) fn for_rustls(&self) -> Arc<CertifiedKey> {
        let public_key = [KEY_PREFIX, &self.public_key()].concat();
        Arc::new(CertifiedKey::new(vec![public_key.into()], Arc::new(self.clone())))
    }
}

/// Extracts the Ed25519 key from the DER `SubjectPublicKeyInfo` that a peer sent in place of a
/// certificate. Returns `None` for anything else.
pub fn read_public_key(der: &[u8]) -> Option<[u8; 32]> {
    der.strip_prefix(KEY_PREFIX)?.try_into().ok()
}

impl fmt::Debug for TlsKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TlsKey")
    }
}

impl SigningKey for TlsKey {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        let signer: Box<dyn Signer> = Box::new(self.clone());
        offered.contains(&SignatureScheme::ED25519).then_some(signer)
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ED25519
    }
}

impl Signer for TlsKey {
    /// Refuses to sign anything but a handshake. A signer's TLS key is also its identity key, and
    /// it signs handshakes for peers that haven't authenticated yet.
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        if !message.starts_with(&HANDSHAKE_PREFIX) {
            return Err(Error::General("this key signs only handshakes of TLS 1.3".into()));
        }
        Ok(self.0.sign(message).to_bytes().to_vec())
    }

    fn scheme(&self) -> SignatureScheme {
        SignatureScheme::ED25519
    }
}
