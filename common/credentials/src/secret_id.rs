//! The random secrets of sessions, tokens and invitations, with 256 bits. The server stores only
//! their hashes, so an attacker can't sign in with what the server has stored.
//!
//! The governance configuration has one hash for a user's invitation, but custody server and compliance server accept different secrets.
//! So an attacker who has compromised one server can't sign in at the other with what users showed
//! it.

use rand::{RngCore as _, rngs::OsRng};
use sha2::{Digest as _, Sha256};
use strongroom_domain::Digest;
use strongroom_secrets::SecretText;
use zeroize::Zeroizing;

/// 64 hexadecimal digits in lower case. It is both an id and a secret: its bearer has the session
/// or invitation that is stored with its hash.
pub struct SecretId(SecretText);

impl SecretId {
    pub fn generate() -> Self {
        let mut bytes = Zeroizing::new([0; 32]);
        OsRng.fill_bytes(bytes.as_mut());
        Self(SecretText::new(hex::encode(bytes.as_slice())))
    }

    /// `None` if `text` can't be such a secret. Doesn't check whether the server knows it.
    pub fn read(text: &str) -> Option<Self> {
        let is_digit = |byte: u8| byte.is_ascii_digit() || (b'a'..=b'f').contains(&byte);
        (text.len() == 64 && text.bytes().all(is_digit))
            .then(|| Self(SecretText::new(text.to_owned())))
    }

    /// SHA-256 of the 64 digits.
    pub fn hash(&self) -> Digest {
        Digest::sha256(self.0.expose().as_bytes())
    }

    /// Derives a value that only the secret's holder can know, and that doesn't reveal the secret.
    pub fn derived(&self, purpose: &str) -> [u8; 32] {
        // The zero separates the purpose from the secret, so that no two inputs are hashed alike.
        Sha256::new_with_prefix(purpose)
            .chain_update([0])
            .chain_update(self.expose())
            .finalize()
            .into()
    }

    pub fn expose(&self) -> &str {
        self.0.expose()
    }
}

/// The services where users sign in.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ServiceKind {
    Custody,
    Compliance,
}

/// A user's invitation to one service.
pub struct Invitation {
    secret: SecretId,
    /// The hash of the secret for the other service.
    other: Digest,
}

impl Invitation {
    /// Returns the invitations to the custody server and to the compliance server.
    pub fn pair() -> [Self; 2] {
        let secrets = [SecretId::generate(), SecretId::generate()];
        let [custody, compliance] = secrets.each_ref().map(SecretId::hash);
        let [first, second] = secrets;
        [Self { secret: first, other: compliance }, Self { secret: second, other: custody }]
    }

    /// Reads 128 hexadecimal digits in lower case.
    pub fn read(text: &str) -> Option<Self> {
        let (secret, other) = text.split_at_checked(64)?;
        Some(Self { secret: SecretId::read(secret)?, other: other.parse().ok()? })
    }

    /// The hash in the governance configuration: SHA-256 of a prefix and the hashes of both secrets. It is another one if the invitation
    /// is to the other service.
    pub fn hash(&self, service: ServiceKind) -> Digest {
        let own = self.secret.hash();
        let [custody, compliance] = match service {
            ServiceKind::Custody => [own, self.other],
            ServiceKind::Compliance => [self.other, own],
        };
        let prefix = b"strongroom/invitation/v1\0".as_slice();
        Digest::sha256(&[prefix, custody.as_bytes(), compliance.as_bytes()].concat())
    }

    pub fn text(&self) -> SecretText {
        SecretText::new(format!("{}{}", self.secret.expose(), self.other))
    }
}
