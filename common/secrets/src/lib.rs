//! Secrets in memory and at rest: types that can't be printed, files that only their owner can
//! read, encrypted files, authenticated snapshots, and key derivation from seeds. Errors
//! and logs never contain secret bytes.
//!
//! # Example
//!
//! ```
//! use strongroom_secrets::{IfExists, Sealer, Secret};
//!
//! # let temporary = tempfile::tempdir()?;
//! # let directory = temporary.path().join("data");
//! let passphrase = Secret::new(b"correct horse battery staple".to_vec());
//! let sealer = Sealer::create(&directory, &passphrase)?;
//! let file = directory.join("key-1");
//! sealer.seal_file(&file, "key:1", b"a private key", IfExists::Keep)?;
//!
//! // After a restart:
//! let sealer = Sealer::open(&directory, &passphrase)?;
//! assert_eq!(sealer.open_file(&file, "key:1")?.expose(), b"a private key");
//! // An attacker can't pass this file off as another key's.
//! assert!(sealer.open_file(&file, "key:2").is_err());
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Where to start
//!
//! - [`Secret`] and [`SecretText`]: secrets in memory.
//! - [`read_secret`]: reads a passphrase or PIN from a file.
//! - [`Sealer`]: encrypts the files of a directory.
//! - [`KeySource`]: the sealer's key, from a passphrase, an HSM or Vault.
//! - [`Reseal`]: re-encrypts the files under another key.
//! - [`harden`]: keeps other processes out of this one's memory.
//! - [`hd`]: mnemonics, seeds and derived keys.

mod build_hash;
mod confidential_url;
mod data_key;
mod durable_file;
mod envelope;
pub mod hd;
mod kek;
mod memory;
mod owner;
mod refused_pin;
mod reseal;
mod sealed;
mod secret;
mod secret_file;
mod snapshot;
mod terminal;

pub use build_hash::own_build_hash;
pub use confidential_url::confidential_url;
pub use data_key::DataKey;
pub use durable_file::{
    DurableFileError, IfExists, free_disk_bytes, remove_drafts, sync_directory, sync_inherited,
    write_durably, write_durably_by,
};
pub use kek::{
    DATA_KEY, DisposableKeys, KekKind, KeyEncryption, KeySource, WrapError, WrappingPassphrase,
    encode_random_key, is_random_key,
};
pub use memory::{Hardening, Memory, harden, hardening};
pub use owner::act_as_owner_of;
pub use refused_pin::RefusedPin;
pub use reseal::{Reseal, Resealed};
pub use sealed::{SealError, Sealer};
pub use secret::{NotText, Secret, SecretText};
pub use secret_file::{
    PrivateDirectoryError, SecretFileError, make_private_directory, read_binary_secret,
    read_new_passphrase, read_secret, read_secret_text,
};
pub use snapshot::{SnapshotError, snapshot_path};
pub use terminal::{LogOutput, NoEcho, outlive_terminal, terminal_size};

#[cfg(test)]
mod tests;
