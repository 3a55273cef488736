//! Keys that a PKCS#11 token or Vault holds, and that never leave it. Signers keep transaction keys
//! there. They and the compliance server encrypt their files with such keys.
//!
//! # Example
//!
//! The key that encrypts a program's files is in Vault, which an agent on this host reaches:
//!
//! ```
//! use std::path::Path;
//! use strongroom_keystore::{KeyStores, Sealing, VaultConfig};
//!
//! let vault = VaultConfig {
//!     address: "http://127.0.0.1:8200".parse()?,
//!     ca_certificate: None,
//!     token_file: None,
//!     mount: "transit".to_owned(),
//!     namespace: None,
//!     timeout: std::time::Duration::from_secs(3),
//! };
//! // Connects only when a key is used.
//! let stores = KeyStores::open(Path::new("data"), None, Some(&vault))?;
//! let key = stores.source(&Sealing::Vault("signer-1".to_owned()))?;
//! assert_eq!(key.describe(), r#"the key "signer-1" of Vault at http://127.0.0.1:8200"#);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! [`Sealer::create_under`](strongroom_secrets::Sealer::create_under) encrypts files with this key.
//!
//! # Where to start
//!
//! - [`KeyStores`]: opens the token and the Vault that the configuration names.
//! - [`Sealing`], [`HsmConfig`] and [`VaultConfig`]: that configuration.
//! - [`pkcs11`]: transaction keys in a token.
//! - [`HsmKek`] and [`VaultKek`]: keys that encrypt other keys.

mod config;
mod kek;
pub mod pkcs11;
mod stores;

pub use config::{HsmConfig, Sealing};
pub use kek::{HsmKek, VaultKek};
pub use stores::{KeyStores, KeyStoresError};
pub use strongroom_vault::VaultConfig;
