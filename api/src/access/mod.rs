//! How callers prove who they are: API tokens, users' passkeys and sessions, invitations and nonces. Random secrets
//! are stored as their SHA-256.
//!
//! Two words mean something else here than in the domain. An [`Account`] is what a user signs in with, and a
//! network is a range of IP addresses.

mod credentials;
mod network;
mod nonce;
mod tokens;

pub use credentials::{
    Account, Credentials, IDLE_S, MAX_S, Method, OwnPasskey, Session, SignedIn, Users,
};
pub use network::{IpRangeError, allows, network, network_of};
pub use nonce::Nonces;
pub use tokens::{ApiTokenError, ApiTokenScope, ApiTokens, Grant, TokenRecord, role_of};

#[cfg(test)]
mod tests;
