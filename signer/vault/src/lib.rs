//! A client for the transit engine of HashiCorp Vault or OpenBao. Signers use it to wrap data keys
//! and to sign with Ed25519 keys that never leave Vault.
//!
//! This is the only code in a signer that opens outbound connections. It connects only to the
//! configured address, follows no redirects, uses no proxy, and trusts only the configured CA.
//!
//! # Example
//!
//! ```no_run
//! use std::time::Duration;
//! use strongroom_secrets::Secret;
//! use strongroom_vault::{Vault, VaultConfig};
//!
//! let vault = Vault::new(VaultConfig {
//!     address: "https://vault.example:8200".parse()?,
//!     ca_certificate: Some("vault-ca.pem".into()),
//!     token_file: Some("vault-token".into()),
//!     mount: "transit".to_owned(),
//!     namespace: None,
//!     timeout: Duration::from_secs(3),
//! })?;
//! vault.create_wrapping_key("signer-1")?;
//! let data_key = Secret::new(vec![7; 32]);
//! let wrapped = vault.encrypt("signer-1", b"key:1", &data_key)?;
//! assert!(vault.decrypt("signer-1", b"key:1", &wrapped)? == data_key);
//!
//! let public_key = vault.create_ed25519("wallet-1")?;
//! let signature = vault.sign_ed25519("wallet-1", &public_key, b"a transaction")?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Where to start
//!
//! - [`VaultConfig`]: Vault's address, and how to authenticate.
//! - [`Vault`]: creates and uses keys. Its methods block.
//! - [`VaultError`]: why a request failed.

mod address;
mod connection;
mod error;
mod socket;
mod transit;

pub use address::{Address, AddressError};
pub use connection::{TokenLifetime, Vault, VaultConfig};
pub use error::VaultError;

#[cfg(test)]
mod tests;
