//! The X25519MLKEM768 key exchange (draft-ietf-tls-ecdhe-mlkem, section 4). Recorded traffic stays
//! secret unless both halves are broken. rustls only provides it with `aws-lc-rs`, so this module
//! combines `ml-kem` with ring's X25519.
//!
//! The ML-KEM part comes first in both key shares and in the shared secret.

use ml_kem::{
    Decapsulate as _, DecapsulationKey, Encapsulate as _, EncapsulationKey, Kem as _,
    KeyExport as _, MlKem768, TryKeyInit as _,
};
use rustls::{
    Error, NamedGroup, PeerMisbehaved, ProtocolVersion,
    crypto::{
        ActiveKeyExchange, CompletedKeyExchange, SharedSecret, SupportedKxGroup,
        ring::kx_group::X25519,
    },
};
use zeroize::Zeroizing;

const X25519_BYTES: usize = 32;
const INVALID_SHARE: Error = Error::PeerMisbehaved(PeerMisbehaved::InvalidKeyShare);

#[derive(Debug)]
pub(super) struct X25519MlKem768;

impl SupportedKxGroup for X25519MlKem768 {
    /// Performs the client's first step.
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        let (ml_kem, encapsulation_key) = MlKem768::generate_keypair();
        let x25519 = X25519.start()?;
        let share = [encapsulation_key.to_bytes().as_slice(), x25519.pub_key()].concat();
        Ok(Box::new(StartedExchange { ml_kem, x25519, share }))
    }

    /// Performs the server's only step.
    fn start_and_complete(&self, client_share: &[u8]) -> Result<CompletedKeyExchange, Error> {
        let (key_bytes, x25519_share) = split(client_share)?;
        // This also checks the key's coefficients (FIPS 203, section 7.2).
        let key = EncapsulationKey::<MlKem768>::new_from_slice(key_bytes);
        let key = key.map_err(|_invalid| INVALID_SHARE)?;
        let x25519 = X25519.start_and_complete(x25519_share)?;
        let (ciphertext, secret) = key.encapsulate();
        Ok(CompletedKeyExchange {
            group: self.name(),
            pub_key: [ciphertext.as_slice(), &x25519.pub_key].concat(),
            secret: join(&Zeroizing::new(secret.into()), &x25519.secret),
        })
    }

    fn name(&self) -> NamedGroup {
        NamedGroup::X25519MLKEM768
    }

    fn usable_for_version(&self, version: ProtocolVersion) -> bool {
        version == ProtocolVersion::TLSv1_3
    }
}

/// The client's ephemeral secrets, held until the server's share arrives.
struct StartedExchange {
    ml_kem: DecapsulationKey<MlKem768>,
    x25519: Box<dyn ActiveKeyExchange>,
    share: Vec<u8>,
}

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    StartedExchange: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

impl ActiveKeyExchange for StartedExchange {
    fn complete(self: Box<Self>, server_share: &[u8]) -> Result<SharedSecret, Error> {
        let (ciphertext, x25519_share) = split(server_share)?;
        let ciphertext = ciphertext.try_into().map_err(|_length| INVALID_SHARE)?;
        let secret = Zeroizing::new(self.ml_kem.decapsulate(ciphertext).into());
        Ok(join(&secret, &self.x25519.complete(x25519_share)?))
    }

    fn pub_key(&self) -> &[u8] {
        &self.share
    }

    fn group(&self) -> NamedGroup {
        NamedGroup::X25519MLKEM768
    }
}

fn split(share: &[u8]) -> Result<(&[u8], &[u8; X25519_BYTES]), Error> {
    share.split_last_chunk().ok_or(INVALID_SHARE)
}

fn join(ml_kem: &Zeroizing<[u8; 32]>, x25519: &SharedSecret) -> SharedSecret {
    [ml_kem.as_slice(), x25519.secret_bytes()].concat().into()
}
