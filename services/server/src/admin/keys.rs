//! `strongroom-server keys`: rotates the server's keys or passphrase while keeping its log, and
//! copies the keys to a standby. The procedure after a breach is in docs/operate/server-compromise.md.

use std::path::{Path, PathBuf};

use anyhow::Result;
use clap::Subcommand;
use serde_json::json;
use strongroom_api::config::Config;
use strongroom_domain::Digest;
use strongroom_secrets::{KeySource, Reseal, read_new_passphrase, read_secret};
use strongroom_terminal::{CliOutput, Lines, counted};

use crate::{admin::config_file::ServerConfigFile, data_directory::DataDirectory};

#[derive(Subcommand)]
pub(crate) enum KeysCommand {
    /// Generate new log keys and a new TLS key.
    ///
    /// The server uses the new TLS key from its next start, so signers must trust it first. It uses
    /// the new log keys once a quorum has approved them: see `strongroom governance set-log-keys`.
    #[command(after_help = "Example:\n  strongroom-server keys rotate")]
    Rotate(ServerConfigFile),
    /// Re-encrypt the server's keys with a new passphrase.
    ///
    /// Stop the server first. Existing API tokens, sessions and sign-in passkeys become unreadable:
    /// see docs/operate/server-compromise.md.
    #[command(after_help = "Example:\n  \
        strongroom-server keys reseal --new-passphrase-file /run/strongroom/passphrase")]
    Reseal {
        /// File with the new passphrase. Its mode must be 0600.
        #[arg(long, value_name = "FILE")]
        new_passphrase_file: PathBuf,
        #[command(flatten)]
        server: ServerConfigFile,
    },
    /// Copy another server's keys into the data directory.
    ///
    /// The Helm chart runs it before each start. Stop this server first. The keys stay
    /// encrypted, and a log key that the source lacks is never replaced.
    #[command(after_help = "Example:\n  strongroom-server keys import /var/tmp/keys")]
    Import {
        /// Directory with that server's `seal`, `*.sealed` and `server.json`. It must be private to the
        /// server's user.
        directory: PathBuf,
        #[command(flatten)]
        server: ServerConfigFile,
    },
}

impl KeysCommand {
    pub(crate) fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        match self {
            Self::Rotate(server) => renew(&server.read()?, stdout),
            Self::Reseal { new_passphrase_file, server } => {
                reseal(&server.read()?, new_passphrase_file, stdout)
            }
            Self::Import { directory, server } => import(&server.read()?, directory, stdout),
        }
    }
}

/// Generates new keys. Prints the TLS key for signer operators to pin, and the log keys for
/// approvers to compare with their approval message.
fn renew(config: &Config, stdout: &mut CliOutput<'_>) -> Result<()> {
    let passphrase = read_secret(&config.passphrase_file)?;
    let identity = DataDirectory::open(&config.data)?.renew(&passphrase)?;
    stdout.report_fields(&json!({
        "log_key": identity.log_key,
        "log_key_ml_dsa_44_sha256": Digest::sha256(identity.log_key_ml_dsa_44.as_slice()),
        "tls_public_key": identity.tls_public_key,
    }))
}

/// Re-encrypts the keys. After a crash, rerunning the command completes the change.
fn reseal(config: &Config, new_passphrase_file: &Path, stdout: &mut CliOutput<'_>) -> Result<()> {
    let old_key = KeySource::passphrase(&read_secret(&config.passphrase_file)?);
    let new_key = KeySource::passphrase(&read_new_passphrase(new_passphrase_file)?);
    let files = Reseal::begin(&config.data, &old_key, &new_key)?.finish()?;
    let text = format!(
        "Re-encrypted {}. Now set `passphrase_file` to the new file.",
        counted(files, "file")
    );
    stdout.report(&json!({ "files": files }), Lines::split(text))
}

/// Imports the keys in `source`. The Helm chart runs this before each start.
fn import(config: &Config, source: &Path, stdout: &mut CliOutput<'_>) -> Result<()> {
    let passphrase = read_secret(&config.passphrase_file)?;
    let imported =
        DataDirectory::at(&config.data).import_keys(&DataDirectory::open(source)?, &passphrase)?;
    let text = if imported { "Imported the keys." } else { "The server already has these keys." };
    stdout.report(&json!({ "imported": imported }), Lines::split(text))
}
