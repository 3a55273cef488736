//! Storage for credentials: API tokens, passkeys, sessions, used invitations and nonces. Random
//! secrets are stored only as SHA-256 hashes.
//!
//! Two terms differ from their meaning in the domain. Here, an [`Account`] is a user's sign-in
//! account, and a *network* is a range of IP addresses.

mod credentials;
mod events;
mod expiry;
mod network;
mod nonce;
mod tokens;

pub use credentials::{
    Account, Credentials, IDLE_S, MAX_S, Method, OwnPasskey, Session, SignedIn, Users,
};
pub use events::{
    AUTHENTICATION_JOB, AUTHENTICATION_RETENTION_DAYS, AuthenticationEvent,
    AuthenticationEventKind, AuthenticationLog, CredentialUse, MonitorItem, Threat,
};
pub use expiry::token_lifetimes;
pub use network::{IpRangeError, allows, network, network_of};
pub use nonce::Nonces;
pub use tokens::{ApiTokenError, ApiTokenScope, ApiTokens, Grant, ListedToken, TokenRecord};

#[cfg(test)]
mod tests;
