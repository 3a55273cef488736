//! Creates the secrets, IDs and public files that every `init` command needs.

use std::{
    fmt::Display,
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt as _,
    path::Path,
};

use anyhow::Result;
use strongroom_credentials::SecretId;
use strongroom_domain::UserId;
use strongroom_secrets::{IfExists, write_durably};
use strongroom_terminal::cant_write;

/// Writes 256 random bits in hex to a new file with mode 0600.
pub fn write_random_secret(path: &Path) -> Result<()> {
    Ok(write_durably(path, SecretId::generate().expose().as_bytes(), IfExists::Keep)?)
}

/// Durably writes a non-secret file that other users must be able to read (mode 0644).
pub fn write_public(path: &Path, bytes: &[u8], existing: IfExists) -> Result<()> {
    write_durably(path, bytes, existing)?;
    fs::set_permissions(path, Permissions::from_mode(0o644))
        .map_err(|error| cant_write(path, error))
}

/// Generates a random user ID (UUIDv4), which reveals nothing about the user.
pub fn random_user() -> UserId {
    UserId(uuid::Builder::from_random_bytes(rand::random()).into_uuid())
}

/// Quotes a TOML string.
pub fn quoted(text: impl Display) -> String {
    toml::Value::String(text.to_string()).to_string()
}
