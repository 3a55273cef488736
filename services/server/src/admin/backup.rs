//! `strongroom-server backup` and `strongroom-server restore`.
//!
//! A backup is a complete SQLite-based data directory, regardless of the log's backend. It includes
//! the configuration, but not the passphrase.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::{Result, anyhow, bail};
use clap::Args;
use serde::Serialize;
use serde_json::json;
use strongroom_api::config::Config;
use strongroom_cli::enrollment_file::write_public;
use strongroom_secrets::{IfExists, Sealer, make_private_directory, read_secret, write_durably};
use strongroom_service::state::ServerState;
use strongroom_store::{
    AppendLog, LogLocation, OpenError, StoreOptions,
    copy::{CopyError, catch_up},
};
use strongroom_terminal::{CliOutput, Lines, counted, read_file, wait_for};

use crate::{
    admin::{
        ServerConfigFile,
        config_file::read_unless_link,
        log::verify_source,
        log_command::{RecoveryReport, progress},
    },
    data_directory::DataDirectory,
    log_backend,
    recovery::{self, RecoveryOptions},
};

/// The name of the configuration file in a backup.
const CONFIGURATION: &str = "strongroom.toml";
/// The file that `Sealer::create` writes. It is unique to each data directory and passphrase.
const SEAL: &str = "seal";
/// The file with the genesis hash and the server's TLS key, which signers pin. Its appearance makes
/// systemd start the server.
pub(super) const PIN: &str = "pin";

#[derive(Args)]
pub(super) struct BackUpServer {
    /// A new directory, or an earlier backup to update incrementally. It must be writable by the
    /// server's user.
    #[arg(long = "out", value_name = "DIRECTORY")]
    directory: PathBuf,
    #[command(flatten)]
    config: ServerConfigFile,
}

impl BackUpServer {
    /// Creates or updates the backup.
    ///
    /// Files and state are read before the log and written after it. The backup's checkpoint, scan
    /// cursors and webhook positions are therefore never ahead of its log, even after a crash, and
    /// a directory with a different history is left untouched.
    pub(super) fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        let config = self.config.read()?;
        let data = DataDirectory::open(&config.data)?;
        let sealer = Arc::new(data.sealer(&read_secret(&config.passphrase_file)?)?);
        // Decrypt the keys first, so that corrupt ones can't overwrite the only good copy.
        let (_, keys) = data.keys_with_sealer(&sealer)?;
        let mut files = data.files_to_back_up()?;
        files.insert(CONFIGURATION.to_owned(), read_file(&self.config.config)?);
        make_private_directory(&self.directory)?;
        require_same_server(&files, &self.directory, &config.data)?;
        let backup = DataDirectory::at(&self.directory);
        // A standby that missed a key renewal must not overwrite the new keys with its old ones.
        if backup.identity().is_ok_and(|identity| !keys.include(&identity)) {
            bail!(
                "{} contains log keys that this server lacks: copy them to its data directory \
                 (docs/operate/server-compromise.md)",
                self.directory.display()
            );
        }
        let (added, head) = wait_for(async {
            let mut source =
                log_backend::audit(&config.log_location(), &config.log_options()).await?;
            // The log's lock also prevents a concurrent backup to the same directory.
            let target = LogLocation::Sqlite(backup.log()).open(&StoreOptions::default()).await?;
            let before = target.head().position.get();
            let state = configured_state(&config, &sealer).await?.export().await?;
            let show = progress("Backing up the log", Some(source.head().await?));
            let head = catch_up(source.as_mut(), target.as_ref(), show).await;
            let head = head.map_err(|error| anyhow!("can't add the log to the backup: {error}"))?;
            backup_state(&backup, &sealer).await?.replace_all(&state).await?;
            for (name, content) in &files {
                write_durably(&self.directory.join(name), content, IfExists::Replace)?;
            }
            Ok((head.position.get().saturating_sub(before), head))
        })?;
        write_durably(&data.last_backup(), b"", IfExists::Replace)?;
        let (path, count) = (self.directory.display(), counted(added, "entry"));
        let text = format!("Added {count} to the backup in {path}. Its head is {head}.");
        stdout.report(
            &json!({ "backup": self.directory, "added": added, "head": head }),
            Lines::split(text),
        )
    }
}

#[derive(Args)]
pub(super) struct RestoreServer {
    /// The backup directory, as written by `strongroom-server backup`.
    directory: PathBuf,
    #[command(flatten)]
    config: ServerConfigFile,
}

/// The output of `restore`.
#[derive(Serialize)]
struct RestoreReport {
    /// The number of entries that came from the backup.
    restored: u64,
    /// What became of the server's state.
    state: &'static str,
    #[serde(flatten)]
    recovery: RecoveryReport,
}

impl RestoreServer {
    /// Restores the backup. Each step only adds what is missing, so the command can be repeated
    /// after a crash or an error.
    pub(super) fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        self.restore_configuration()?;
        // `self.config.read()` switches to the directory's owner, so the directory must exist.
        make_private_directory(&Config::read(&self.config.config)?.data)?;
        let config = self.config.read()?;
        let backup = DataDirectory::open(&self.directory)?;
        let sealer = Arc::new(backup.sealer(&read_secret(&config.passphrase_file)?)?);
        backup.keys_with_sealer(&sealer)?;
        let mut files = backup.files_to_back_up()?;
        let pin: BTreeMap<_, _> = files.remove_entry(PIN).into_iter().collect();
        require_same_server(&files, &config.data, &self.directory)?;
        let report = wait_for(async {
            let location = config.log_location();
            let log = match log_backend::open(&location, &config.log_options()).await {
                // The active server holds the log's lock, so this host becomes a standby and needs
                // only the files.
                Err(OpenError::Locked { .. }) if !matches!(location, LogLocation::Sqlite(_)) => {
                    add_missing_files(&files, &config.data)?;
                    // On KurrentDB, each server has its own state.
                    let state = restore_state(&config, &backup, &sealer).await?;
                    return Ok(json!({ "log": "another server has it", "state": state }));
                }
                log => log?,
            };
            let restored = restore_log(&backup, log.as_ref()).await?;
            let state = restore_state(&config, &backup, &sealer).await?;
            // The files come after the log and state, because a server can start as soon as it has
            // its keys.
            add_missing_files(&files, &config.data)?;
            let (tls, _) = DataDirectory::open(&config.data)?.keys_with_sealer(&sealer)?;
            let (options, show) =
                (RecoveryOptions::default(), progress("Recovering the log", None));
            let recovered = recovery::recover(&config, log.as_ref(), &tls, &options, show).await?;
            let recovery = RecoveryReport::new(recovered);
            Ok(serde_json::to_value(RestoreReport { restored, state, recovery })?)
        })?;
        add_missing_files(&pin, &config.data)?;
        stdout.report_fields(&report)
    }

    fn restore_configuration(&self) -> Result<()> {
        let path = &self.config.config;
        if !path.try_exists()? {
            // World-readable, because the server's user must read it and it contains no secrets.
            write_public(
                path,
                &read_unless_link(&self.directory.join(CONFIGURATION))?,
                IfExists::Keep,
            )?;
        }
        Ok(())
    }
}

/// Appends the backup's entries that are missing from the log, and returns how many there were.
async fn restore_log(backup: &DataDirectory, log: &dyn AppendLog) -> Result<u64> {
    let mut source = LogLocation::Sqlite(backup.log()).audit(&StoreOptions::default()).await?;
    verify_source(source.as_mut()).await?;
    let before = log.head().position.get();
    let show = progress("Restoring the log", Some(source.head().await?));
    match catch_up(source.as_mut(), log, show).await {
        Ok(head) => Ok(head.position.get().saturating_sub(before)),
        Err(CopyError::Behind { .. }) => Ok(0),
        Err(error) => Err(error.into()),
    }
}

/// Restores the server state unless one exists, and returns a note on the outcome for the operator.
async fn restore_state(
    config: &Config,
    backup: &DataDirectory,
    sealer: &Arc<Sealer>,
) -> Result<&'static str> {
    let state = configured_state(config, sealer).await?;
    let is_restored = state.fill_if_new(&backup_state(backup, sealer).await?).await?;
    Ok(if is_restored {
        "restored: tokens, sessions, recovery codes and invitations that were revoked or used \
         since the backup work again"
    } else {
        "kept as it was"
    })
}

async fn configured_state(config: &Config, sealer: &Arc<Sealer>) -> Result<ServerState> {
    let file = DataDirectory::at(&config.data).state();
    let sealer = Arc::clone(sealer);
    Ok(ServerState::open(&config.log_location(), &config.log_options(), &file, sealer).await?)
}

async fn backup_state(backup: &DataDirectory, sealer: &Arc<Sealer>) -> Result<ServerState> {
    let log = LogLocation::Sqlite(backup.log());
    Ok(ServerState::open(&log, &StoreOptions::default(), &backup.state(), Arc::clone(sealer))
        .await?)
}

/// Fails if `target` is the same directory as `source`, or holds the keys of a different server
/// than `files` does.
fn require_same_server(
    files: &BTreeMap<String, Vec<u8>>,
    target: &Path,
    source: &Path,
) -> Result<()> {
    if fs::canonicalize(target)? == fs::canonicalize(source)? {
        bail!(
            "{} is the server's data directory: specify a separate backup directory",
            target.display()
        );
    }
    let seal = target.join(SEAL);
    if seal.try_exists()? && files.get(SEAL) != Some(&read_file(&seal)?) {
        bail!(
            "{} has the keys of another server, or another passphrase: use an empty directory",
            target.display()
        );
    }
    Ok(())
}

/// Writes those of `files` that `directory` lacks.
pub(super) fn add_missing_files(files: &BTreeMap<String, Vec<u8>>, directory: &Path) -> Result<()> {
    for (name, content) in files {
        let path = directory.join(name);
        if !path.try_exists()? {
            write_durably(&path, content, IfExists::Keep)?;
        }
    }
    Ok(())
}
