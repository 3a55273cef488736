//! The contents of a standby's export, and their encoding.
//!
//! The file is [`HEADER`], followed by the encryption of a [`Manifest`] as one line of JSON and the
//! contents of the files that it lists. Those stay out of the JSON so that they can be zeroized.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, SocketAddr},
    path::{Path, PathBuf},
};

use anyhow::{Context as _, Result, bail, ensure};
use serde::{Deserialize, Serialize};
use strongroom_api::config::Config;
use strongroom_secrets::{DataKey, Secret};
use strongroom_store::LogLocation;
use strongroom_terminal::{read_file, read_text};
use toml::{Spanned, Value};

use crate::{
    admin::{backup::PIN, config_file::replace_values, proxy::require_pair_addresses},
    data_directory::DataDirectory,
};

/// The first line of an export.
pub(super) const HEADER: &[u8] = b"strongroom/standby-export/v1\n";
/// Each host has its own copy of this directory.
const SYSTEM_CERTIFICATES: &str = "/etc/ssl/certs";

/// Everything that a standby needs.
pub(super) struct Bundle {
    /// The standby's `strongroom.toml`.
    pub(super) configuration: String,
    /// The files that it names, by their paths as written there.
    pub(super) files: Vec<(PathBuf, Secret)>,
    /// The data directory's encrypted keys, pin and checkpoints, by name.
    pub(super) data: BTreeMap<String, Vec<u8>>,
}

#[cfg(test)]
static_assertions::assert_not_impl_any!(Bundle: std::fmt::Debug, std::fmt::Display, Serialize);

/// A [`Bundle`], with the lengths of its files instead of their contents.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Manifest {
    configuration: String,
    files: Vec<(PathBuf, usize)>,
    data: BTreeMap<String, Vec<u8>>,
}

impl Bundle {
    /// Reads the files of the server whose `config` was read from `config_file`.
    pub(super) fn collect(config_file: &Path, config: &Config) -> Result<Self> {
        let LogLocation::Postgres(url) = config.log_location() else {
            bail!("a standby needs the log on PostgreSQL (docs/operate/ha.md)");
        };
        require_pair_addresses(config)?;
        let data = DataDirectory::open(&config.data)?.files_to_back_up()?;
        ensure!(data.contains_key(PIN), "run `strongroom-server genesis apply` first");
        let text = read_text(config_file)?;
        let mut paths: BTreeSet<_> = database_certificate(&url).into_iter().collect();
        add_named_files(&Value::Table(toml::from_str(&text)?), &mut paths);
        paths.retain(|path| !path.starts_with(SYSTEM_CERTIFICATES));
        let read = |path: PathBuf| {
            let content = read_file(&config_file.with_file_name("").join(&path))?;
            Ok((path, Secret::new(content)))
        };
        let files = paths.into_iter().map(read).collect::<Result<_>>()?;
        Ok(Self { configuration: swap_addresses(text)?, files, data })
    }

    /// Returns the contents of the export file.
    pub(super) fn seal(self, key: &DataKey) -> Result<Vec<u8>> {
        let Self { configuration, files, data } = self;
        let lengths = files.iter().map(|(path, content)| (path.clone(), content.len())).collect();
        let manifest = serde_json::to_vec(&Manifest { configuration, files: lengths, data })?;
        let mut parts = vec![manifest.as_slice(), b"\n"];
        parts.extend(files.iter().map(|(_, content)| content.expose()));
        let sealed = key.encrypt(HEADER, Secret::new(parts.concat()).expose());
        Ok([HEADER, &sealed.context("the export is too large to encrypt")?].concat())
    }

    /// Decrypts an export file. Fails if it was modified.
    pub(super) fn open(file: &[u8], key: &DataKey) -> Result<Self> {
        let sealed = file.strip_prefix(HEADER).context("the file isn't a standby's export")?;
        let plain = key.decrypt(HEADER, sealed).context(
            "the key is another export's, or the file is corrupt: run `strongroom-server standby \
             export` again",
        )?;
        let mut parts = plain.expose().splitn(2, |byte| *byte == b'\n');
        let (manifest, mut rest) = parts.next().zip(parts.next()).context("the export is empty")?;
        let Manifest { configuration, files: lengths, data } = serde_json::from_slice(manifest)?;
        let mut files = Vec::new();
        for (path, length) in lengths {
            let (content, after) =
                rest.split_at_checked(length).context("the export is incomplete")?;
            files.push((path, Secret::new(content.to_vec())));
            rest = after;
        }
        Ok(Self { configuration, files, data })
    }
}

/// Adds the value of every setting that is named `…_file` or `ca_certificate`. Relying on that
/// convention covers each section's secrets and certificates, including those added later.
fn add_named_files(value: &Value, paths: &mut BTreeSet<PathBuf>) {
    for element in value.as_array().into_iter().flatten() {
        add_named_files(element, paths);
    }
    for (key, value) in value.as_table().into_iter().flatten() {
        // A node replaces its cookie at each start.
        if (key.ends_with("_file") && key != "cookie_file") || key == "ca_certificate" {
            paths.extend(value.as_str().map(PathBuf::from));
        }
        add_named_files(value, paths);
    }
}

/// Returns the `sslrootcert` of a PostgreSQL URL, if that is an absolute path.
fn database_certificate(url: &str) -> Option<PathBuf> {
    LogLocation::Postgres(url.to_owned()).ca_file().filter(|path| path.is_absolute())
}

/// The settings in which the two servers of a pair differ.
#[derive(Deserialize)]
struct HostSettings {
    listen: Spanned<SocketAddr>,
    monitor: Spanned<SocketAddr>,
    peer: Spanned<IpAddr>,
    #[serde(default)]
    console: ConsoleSettings,
}

#[derive(Default, Deserialize)]
struct ConsoleSettings {
    security: Option<SectionSettings>,
    compliance: Option<SectionSettings>,
}

#[derive(Deserialize)]
struct SectionSettings {
    listen: Spanned<SocketAddr>,
}

/// Turns one server's `strongroom.toml` into its peer's.
fn swap_addresses(text: String) -> Result<String> {
    let HostSettings { listen, monitor, peer, console } = toml::from_str(&text)?;
    let own = listen.get_ref().ip();
    let sections = console.security.into_iter().chain(console.compliance);
    let listeners = [listen, monitor].into_iter().chain(sections.map(|section| section.listen));
    let mut values = vec![(peer.span(), format!("\"{own}\""))];
    for listener in listeners.filter(|listener| listener.get_ref().ip() == own) {
        let moved = SocketAddr::new(*peer.get_ref(), listener.get_ref().port());
        values.push((listener.span(), format!("\"{moved}\"")));
    }
    Ok(replace_values(text, values))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_private_ca_of_the_database_is_exported() {
        let url = "postgres://user@db1,db2/log?sslmode=verify-full&sslrootcert=/etc/ca.pem";
        assert_eq!(database_certificate(url), Some("/etc/ca.pem".into()));
        assert_eq!(database_certificate("postgres://user@db1/log"), None);
    }
}
