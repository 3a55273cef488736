//! The random 256-bit secrets behind sessions, API tokens and invitations. The server stores only
//! their hashes, so an attacker who steals its state can't sign in with it.
//!
//! The governance configuration holds a single hash for a user's invitation, but the custody
//! server, the compliance server and mirrors (read replicas) each accept a different secret. An
//! attacker who compromises one of them therefore can't replay an invitation at another.

use rand::{RngCore as _, rngs::OsRng};
use sha2::{Digest as _, Sha256};
use strongroom_domain::Digest;
use strongroom_secrets::SecretText;
use zeroize::Zeroizing;

/// A bearer secret of 64 lowercase hex digits that doubles as an identifier: its hash is the key
/// under which the session or invitation is stored.
pub struct SecretId(SecretText);

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    SecretId: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

impl SecretId {
    /// Generates a secret with the operating system's random number generator.
    pub fn generate() -> Self {
        let mut bytes = Zeroizing::new([0; 32]);
        OsRng.fill_bytes(bytes.as_mut());
        Self(SecretText::new(hex::encode(bytes.as_slice())))
    }

    /// Parses a secret, or returns `None` if `text` is malformed. Doesn't check whether the server
    /// knows it.
    pub fn read(text: &str) -> Option<Self> {
        let is_digit = |byte: u8| byte.is_ascii_digit() || (b'a'..=b'f').contains(&byte);
        (text.len() == 64 && text.bytes().all(is_digit))
            .then(|| Self(SecretText::new(text.to_owned())))
    }

    /// Returns the SHA-256 of the 64 hex digits (not of the bytes that they encode).
    pub fn hash(&self) -> Digest {
        Digest::sha256(self.0.expose().as_bytes())
    }

    /// Derives a value that only the secret's holder can know, and that doesn't reveal the secret.
    pub fn derived(&self, purpose: &str) -> [u8; 32] {
        // The zero byte separates the purpose from the secret, which keeps the encoding
        // unambiguous.
        Sha256::new_with_prefix(purpose)
            .chain_update([0])
            .chain_update(self.expose())
            .finalize()
            .into()
    }

    /// Returns the secret as 64 hex digits.
    pub fn expose(&self) -> &str {
        self.0.expose()
    }
}

/// The services where users sign in.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ServiceKind {
    /// The custody server.
    Custody,
    /// The compliance server.
    Compliance,
    /// A mirror.
    Mirror,
}

/// A user's invitation to one service.
pub struct Invitation {
    secret: SecretId,
    /// The hashes of the secrets for the other services, in the order of [`ServiceKind`].
    others: [Digest; 2],
}

impl Invitation {
    /// Returns the invitations to the custody server, to the compliance server and to a mirror.
    pub fn for_each_service() -> [Self; 3] {
        let secrets = [SecretId::generate(), SecretId::generate(), SecretId::generate()];
        let [custody, compliance, mirror] = secrets.each_ref().map(SecretId::hash);
        let [first, second, third] = secrets;
        [
            Self { secret: first, others: [compliance, mirror] },
            Self { secret: second, others: [custody, mirror] },
            Self { secret: third, others: [custody, compliance] },
        ]
    }

    /// Parses the output of [`Self::text`]. Returns `None` if `text` is malformed.
    pub fn read(text: &str) -> Option<Self> {
        let (secret, others) = text.split_at_checked(64)?;
        let (first, second) = others.split_at_checked(64)?;
        let others = [first.parse().ok()?, second.parse().ok()?];
        Some(Self { secret: SecretId::read(secret)?, others })
    }

    /// Returns the hash that the governance configuration lists: the SHA-256 of a domain prefix and
    /// the hashes of all secrets. The result only matches if this invitation is for `service`.
    pub fn hash(&self, service: ServiceKind) -> Digest {
        let (own, [first, second]) = (self.secret.hash(), self.others);
        let [custody, compliance, mirror] = match service {
            ServiceKind::Custody => [own, first, second],
            ServiceKind::Compliance => [first, own, second],
            ServiceKind::Mirror => [first, second, own],
        };
        let prefix = b"strongroom/invitation/v1\0".as_slice();
        let parts = [prefix, custody.as_bytes(), compliance.as_bytes(), mirror.as_bytes()];
        Digest::sha256(&parts.concat())
    }

    /// Returns the invitation as 192 lowercase hex digits: its own secret, followed by the hashes
    /// of the other services' secrets.
    pub fn text(&self) -> SecretText {
        let [first, second] = &self.others;
        SecretText::new(format!("{}{first}{second}", self.secret.expose()))
    }
}
