//! Manages the *sealing* key, which encrypts the signer's files at rest.
//!
//! `strongroom-signer reseal` re-encrypts the files under another key, and `hsm create-wrapping-key` creates a
//! sealing key in the HSM. At startup, the signer waits in [`unlock`] until the key is available.

use std::{path::PathBuf, thread, time::Duration};

use clap::Args;
use serde_json::json;
use strongroom_keystore::{KeyStores, Sealing};
use strongroom_secrets::{Reseal, Sealer};
use strongroom_signer::{
    config::Config,
    identity::{Identity, IdentityError},
    signing_history::SigningHistory,
};

use super::{ResultPrinter, files::SignerConfigFile};
use crate::BoxError;

/// The pause between attempts while the key is unavailable.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Args)]
pub(crate) struct ResealArguments {
    #[command(flatten)]
    file: SignerConfigFile,
    /// The new `signer.toml`, whose `[sealing]` names the new key
    #[arg(long, value_name = "FILE")]
    new_config: PathBuf,
}

/// A difference between two configurations that one run of `reseal` can't bridge.
#[derive(Debug, thiserror::Error)]
enum IncompatibleConfigs {
    #[error(
        "the two configurations have different data directories: {} and {}",
        from.display(), to.display()
    )]
    DataDirectory { from: PathBuf, to: PathBuf },
    #[error("the configurations name two HSMs: reseal to a passphrase, then to the new HSM")]
    Hsm,
    #[error("the configurations name two Vaults: reseal to a passphrase, then to the new Vault")]
    Vault,
}

/// Re-encrypts the signer's files under the new key. After a crash, each file decrypts with one of
/// the two keys, and rerunning the command resumes.
pub(crate) fn reseal(arguments: &ResealArguments, printer: ResultPrinter) -> Result<(), BoxError> {
    let to = Config::read(&arguments.new_config)?;
    let from = arguments.file.read_as_owner()?;
    to.sealing.check_new()?;
    check_compatible(&from, &to)?;
    // Hold the journal lock throughout, so that no running signer can write files under the old
    // key.
    let _lock = SigningHistory::open(&from.data.join("journal"))?;
    let hsm = from.hsm.as_ref().or(to.hsm.as_ref());
    let vault = from.vault.as_ref().or(to.vault.as_ref());
    let stores = KeyStores::open(&from.data, hsm, vault)?;
    let old_key = stores.clone().with_kms(from.kms.as_ref())?.source(&from.sealing)?;
    let new_key = stores.with_kms(to.kms.as_ref())?.source(&to.sealing)?;
    let files = Reseal::begin(&from.data, &old_key, &new_key)?.finish()?;
    let to = arguments.new_config.display();
    let text = format!("encrypted {files} files with the new key. Start the signer with {to} now");
    printer.print(&json!({ "files": files }), &text)
}

/// Checks that one process can use both configurations: the same data directory, and at most one
/// HSM and one Vault.
fn check_compatible(from: &Config, to: &Config) -> Result<(), IncompatibleConfigs> {
    let resolved = |path: &std::path::Path| path.canonicalize().unwrap_or_else(|_| path.to_owned());
    if resolved(&from.data) != resolved(&to.data) {
        return Err(IncompatibleConfigs::DataDirectory {
            from: from.data.clone(),
            to: to.data.clone(),
        });
    }
    if let (Some(old), Some(new)) = (&from.hsm, &to.hsm)
        && (old.module != new.module || old.label != new.label)
    {
        return Err(IncompatibleConfigs::Hsm);
    }
    if let (Some(old), Some(new)) = (&from.vault, &to.vault)
        && old.address != new.address
    {
        return Err(IncompatibleConfigs::Vault);
    }
    Ok(())
}

/// Generates the AES-256 key that `hsm_key` in `[sealing]` names.
pub(crate) fn create_wrapping_key(
    file: &SignerConfigFile,
    printer: ResultPrinter,
) -> Result<(), BoxError> {
    let config = file.read_as_owner()?;
    let Sealing::Hsm(label) = &config.sealing else {
        return Err("signer.toml has no hsm_key in [sealing]".into());
    };
    let stores = config.key_stores()?;
    let Some(hsm) = stores.hsm else { return Err("signer.toml has no [hsm]".into()) };
    let name = label.clone();
    let created = hsm.run(move |hsm| hsm.create_wrapping_key(&name))?;
    let text = format!("created the AES-256 key \"{label}\" with the id {}", created.id);
    printer.print(&json!({ "label": label, "id": created.id.to_string() }), &text)
}

/// Decrypts the signer's identity, and returns it with the sealer for its other files. Retries
/// while the key is unavailable, so that the signer recovers without a restart once a sealed Vault
/// is unsealed.
pub(crate) fn unlock(config: &Config, stores: &KeyStores) -> Result<(Identity, Sealer), BoxError> {
    let source = stores.source(&config.sealing)?;
    let mut reported = None;
    loop {
        let problem = match Identity::open_under(&config.data, &source) {
            Err(IdentityError::Seal(error)) if error.is_unavailable() => error.to_string(),
            opened => return Ok(opened?),
        };
        if reported.as_ref() != Some(&problem) {
            tracing::warn!("waiting for the key that encrypts this signer's files: {problem}");
            reported = Some(problem);
        }
        thread::sleep(RETRY_INTERVAL);
    }
}
