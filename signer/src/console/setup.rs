//! `strongroom-signer setup` and `pin`: the two commands that prepare a signer for its first start.

use std::{
    fs::{self, File, Permissions},
    io::{self, Write, stdout},
    os::unix::fs::{MetadataExt, PermissionsExt, lchown},
    path::{Path, PathBuf},
};

use clap::Args;
use serde_json::json;
use strongroom_domain::governance::{LogPin, TlsPublicKey};
use strongroom_secrets::{IfExists, Secret, make_private_directory, write_durably};
use strongroom_signer::{
    identity::{ENROLLMENT_FILE, Identity, check_name},
    journal::Journal,
    log_copy::LogCopy,
    transport::PinnedServers,
};
use zeroize::Zeroizing;

use super::files::{DEFAULT_CONFIG, SignerConfigFile, SignerDirectory};
use crate::{Failure, GENESIS_FILE, pinned_genesis};

const DEFAULT_DATA: &str = "/var/lib/strongroom-signer";
const DEFAULT_PORT: u16 = 3010;

#[derive(Args)]
pub(crate) struct SetupArguments {
    /// A name for humans, such as zurich-1
    name: String,
    /// The address at which the server reaches this signer. Default: this host's name
    #[arg(long, value_name = "HOST:PORT")]
    address: Option<String>,
    #[command(flatten)]
    file: SignerConfigFile,
}

#[derive(Args)]
pub(crate) struct PinArguments {
    /// The pin that `strongroom-server genesis apply` printed. Get it from the initial approvers, not through the
    /// server
    #[arg(required_unless_present = "server", conflicts_with_all = ["server", "only"])]
    pin: Option<LogPin>,
    /// Accept the server's new key for TLS. Older ones count until the server has
    /// connected with this one. Works while the signer runs
    #[arg(long, value_name = "KEY")]
    server: Option<TlsPublicKey>,
    /// Refuse the older keys at once, also on open connections
    #[arg(long, requires = "server")]
    only: bool,
    #[command(flatten)]
    directory: SignerDirectory,
}

/// Creates the enrollment file first, so that no identity is made whose enrollment file can't be written.
pub(crate) fn setup(arguments: &SetupArguments) -> Result<(), Failure> {
    check_name(&arguments.name)?;
    let path = format!("{}.enrollment", arguments.name);
    // A run that fails as the signer's user can't remove its empty enrollment file.
    if fs::symlink_metadata(&path).is_ok_and(|file| file.is_file() && file.len() == 0) {
        fs::remove_file(&path)?;
    }
    let enrollment_file =
        File::create_new(&path).map_err(|error| format!("can't create {path}: {error}"))?;
    let fingerprint = create_signer(arguments, enrollment_file).inspect_err(|_| {
        // The first error is the one to report.
        let _ = fs::remove_file(&path);
    })?;
    writeln!(
        stdout(),
        "enrollment file: {path}\nfingerprint: {fingerprint}\n\
         Give the enrollment file to the server's operator, and tell the approvers its fingerprint by telephone."
    )?;
    Ok(())
}

/// Creates the signer's files, writes its enrollment file, and returns the enrollment file's fingerprint.
fn create_signer(arguments: &SetupArguments, mut enrollment_file: File) -> Result<String, Failure> {
    let port = arguments.address.as_deref().map_or(Ok(DEFAULT_PORT), port_of)?;
    if !arguments.file.config.try_exists()? {
        write_configuration(&arguments.file.config, port)?;
    }
    let config = arguments.file.read_as_owner()?;
    let address = match &arguments.address {
        Some(address) => address.clone(),
        None => format!("{}:{}", host_name()?, config.listen.port()),
    };
    config.sealing.check_new()?;
    let source = config.key_stores()?.source(&config.sealing)?;
    let enrollment = Identity::create_under(&config.data, &arguments.name, &source)?;
    create_records(&config.data)?;
    writeln!(enrollment_file, "{:#}", json!({ "signer": enrollment, "address": address }))?;
    enrollment_file.sync_all()?;
    Ok(enrollment.fingerprint()?)
}

/// Creates the journal and the copy of the log, without which a signer doesn't start. After a crash
/// here, empty the directory and begin again.
pub(crate) fn create_records(data: &Path) -> Result<(), Failure> {
    Journal::create(&data.join("journal"))?;
    Ok(LogCopy::create(&data.join("log.jsonl"))?)
}

fn port_of(address: &str) -> Result<u16, String> {
    let parts = address.rsplit_once(':').filter(|(host, _)| !host.is_empty());
    let port = parts.and_then(|(_, port)| port.parse().ok());
    port.ok_or_else(|| format!("{address} is not an address: write HOST:PORT"))
}

fn host_name() -> Result<String, String> {
    let name = fs::read_to_string("/proc/sys/kernel/hostname")
        .map_err(|error| format!("can't read this host's name ({error}): add --address"))?;
    Ok(name.trim_end().to_owned())
}

/// Writes a random passphrase, and then the configuration that names it. After a crash between the
/// two, the next run uses that passphrase.
fn write_configuration(path: &Path, port: u16) -> Result<(), Failure> {
    let path = std::path::absolute(path)?;
    let is_default = path == Path::new(DEFAULT_CONFIG);
    let data = if is_default { PathBuf::from(DEFAULT_DATA) } else { path.with_file_name("data") };
    // A new passphrase wouldn't open the files of a signer whose configuration was lost.
    if data.join(ENROLLMENT_FILE).exists() {
        let reason = format!("{} already has a signer: restore {}", data.display(), path.display());
        return Err(reason.into());
    }
    fs::create_dir_all(path.parent().ok_or("--config must name a file")?)?;
    make_private_directory(&data)?;
    let passphrase_file = path.with_file_name("signer.passphrase");
    if !passphrase_file.exists() {
        let passphrase = Zeroizing::new(hex::encode(Secret::random(32).expose()));
        write_durably(&passphrase_file, passphrase.as_bytes(), IfExists::Keep)?;
    }
    give_to_owner_of(&data, &passphrase_file)?;
    // TOML has the quotes and escapes of JSON, so a signer needs no library that writes it.
    let text = format!(
        "# The server connects to this address. Let no other host reach it.\n\
         listen = \"0.0.0.0:{port}\"\n\
         data = {}\n\n\
         # The key that encrypts the signer's files. Whoever has both has its key shares, so keep\n\
         # them apart in backups. docs/operate/at-rest.md shows how to use an HSM or Vault instead.\n\
         [sealing]\n\
         passphrase_file = {}\n",
        serde_json::to_string(&data)?,
        serde_json::to_string(&passphrase_file)?,
    );
    write_durably(&path, text.as_bytes(), IfExists::Keep)?;
    Ok(fs::set_permissions(&path, Permissions::from_mode(0o644))?)
}

/// Gives a file to the owner of the signer's directory. A package creates that directory for the service's user.
fn give_to_owner_of(data: &Path, file: &Path) -> io::Result<()> {
    let directory = fs::metadata(data)?;
    if fs::symlink_metadata(file)?.uid() == directory.uid() {
        return Ok(());
    }
    lchown(file, Some(directory.uid()), Some(directory.gid()))
}

pub(crate) fn pin(arguments: &PinArguments) -> Result<(), Failure> {
    let data = arguments.directory.enter_as_owner()?;
    if !data.join(ENROLLMENT_FILE).exists() {
        let data = data.display();
        return Err(format!("{data} has no signer: run `strongroom-signer setup` first").into());
    }
    match (arguments.pin, arguments.server) {
        (Some(pin), _) => pin_log(&data, pin),
        (None, Some(key)) => pin_server(&data, key, arguments.only),
        (None, None) => Err("add the pin, or --server".into()),
    }
}

/// A log is pinned only once. So an old pin can't bring back a key that was shut out.
fn pin_log(data: &Path, pin: LogPin) -> Result<(), Failure> {
    let genesis_file = data.join(GENESIS_FILE);
    if genesis_file.try_exists()? {
        let genesis = pinned_genesis(data)?;
        let reason = format!(
            "this signer already follows the log {genesis}. For a new key of its server, \
             use `pin --server KEY`"
        );
        return Err(reason.into());
    }
    PinnedServers::new(data).replace(pin.server)?;
    // Written last, because systemd starts the signer when this file appears. After a crash before
    // that, the command can be repeated.
    write_durably(&genesis_file, format!("{}\n", pin.genesis).as_bytes(), IfExists::Keep)?;
    writeln!(stdout(), "pinned {pin}")?;
    Ok(())
}

fn pin_server(data: &Path, key: TlsPublicKey, is_only: bool) -> Result<(), Failure> {
    pinned_genesis(data)?;
    let servers = PinnedServers::new(data);
    if is_only {
        servers.replace(key)?;
    } else {
        servers.add(key)?;
    }
    for pinned in servers.read()? {
        writeln!(stdout(), "accepts the server's key {pinned}")?;
    }
    Ok(())
}
