//! `~/.config/strongroom.toml`: the server that a user uses, their API token, and their approval key. Secrets are in
//! files of their own.

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, Result, bail};
use clap::{Args, Subcommand};
use serde::Deserialize;
use strongroom_domain::UserId;
use strongroom_secrets::{RefusedPin, read_secret, read_secret_text};

use crate::{
    HaltConfig, OpenApprovalKey, ServerClient, cant_read, hsm_key::HsmApprovalKey, wait_for,
};
use serde_json::{Value, json};
use strongroom_credentials::approval_key::ApprovalKey;

// The option of each command that talks to a server, or signs.
#[derive(Args)]
pub struct UserConfigFile {
    /// Your configuration, which names the server, your API token and your key. Default: `~/.config/strongroom.toml`.
    #[arg(long, global = true, value_name = "FILE")]
    pub config: Option<PathBuf>,
}

// A group of commands that all have that option.
#[derive(Args)]
pub struct WithUserConfig<C: Subcommand> {
    #[command(flatten)]
    pub config: UserConfigFile,
    #[command(subcommand)]
    pub command: C,
}

// The same option for a command whose `--config` is another file.
#[derive(Args)]
pub struct ExtraUserConfigFile {
    /// Your configuration, which names the server, your API token and your key. Default: `~/.config/strongroom.toml`.
    #[arg(long, value_name = "FILE")]
    user_config: Option<PathBuf>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UserConfig {
    /// The server's URL.
    #[serde(default = "default_server")]
    pub server: String,
    /// The file with the API token. Its mode must be 0600.
    pub token_file: Option<PathBuf>,
    /// The user's id in the governance configuration.
    pub user: Option<UserId>,
    /// The approval key, as `strongroom key new` created it.
    pub key_file: Option<PathBuf>,
    /// The file with the passphrase of `key_file`. Its mode must be 0600.
    pub passphrase_file: Option<PathBuf>,
    /// An approval key in a PKCS#11 token, instead of `key_file`.
    pub pkcs11: Option<Pkcs11KeyConfig>,
    /// The signers that `strongroom halt` stops.
    pub halt: Option<HaltConfig>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Pkcs11KeyConfig {
    /// The token's PKCS#11 library.
    pub module: PathBuf,
    pub token_label: String,
    /// The label of the key pair. The key must be Ed25519 or P-256.
    pub key_label: String,
    /// The file with the token's PIN. Its mode must be 0600.
    pub pin_file: PathBuf,
}

fn default_server() -> String {
    "http://127.0.0.1:3008".to_owned()
}

impl UserConfigFile {
    pub fn path(&self) -> Result<PathBuf> {
        let default = || Some(std::env::home_dir()?.join(".config/strongroom.toml"));
        let path = self.config.clone().or_else(default);
        path.context("this user has no home directory: name your configuration with --config")
    }

    pub fn read(&self) -> Result<UserConfig> {
        let path = self.path()?;
        let text = fs::read_to_string(&path).map_err(|error| {
            cant_read(&path, format!("{error}. See docs/operate/configuration.md"))
        })?;
        // The error's whole text would repeat the line, which may contain a secret.
        let config: UserConfig =
            toml::from_str(&text).map_err(|error| cant_read(&path, error.message()))?;
        Ok(config.below(path.parent().unwrap_or(Path::new("."))))
    }

    /// Reads the file for a command that only sends requests.
    pub fn connect(&self) -> Result<ServerClient> {
        self.read()?.connect()
    }

    /// Sends one request, and waits for the response.
    pub(crate) fn get(&self, path: &str) -> Result<Value> {
        wait_for(self.connect()?.get(path))
    }

    /// Like [`Self::get`], for a change.
    pub(crate) fn post(&self, path: &str, body: &Value) -> Result<Value> {
        wait_for(self.connect()?.post(path, body))
    }

    /// Asks a quorum to decide about a subject.
    pub fn propose(&self, subject: &Value) -> Result<Value> {
        self.post("/approvals", &json!({ "subject": subject }))
    }
}

impl ExtraUserConfigFile {
    pub fn read(&self) -> Result<UserConfig> {
        UserConfigFile { config: self.user_config.clone() }.read()
    }
}

impl UserConfig {
    /// Makes relative paths begin at `base`.
    fn below(mut self, base: &Path) -> Self {
        let resolve = |path: &mut PathBuf| *path = base.join(&*path);
        let paths = [&mut self.token_file, &mut self.key_file, &mut self.passphrase_file];
        paths.into_iter().flatten().for_each(resolve);
        if let Some(pkcs11) = &mut self.pkcs11 {
            resolve(&mut pkcs11.module);
            resolve(&mut pkcs11.pin_file);
        }
        self
    }

    pub fn connect(&self) -> Result<ServerClient> {
        let token_file = self.token_file.as_ref();
        let token_file = token_file
            .context("your configuration lacks `token_file`, the file with your API token")?;
        ServerClient::new(&self.server, read_secret_text(token_file)?)
    }

    pub fn user_id(&self) -> Result<UserId> {
        self.user
            .context("your configuration lacks `user`, your id in the governance configuration")
    }

    /// Slow if the key has a passphrase, to resist brute-force guessing.
    pub fn approval_key(&self) -> Result<OpenApprovalKey> {
        match (&self.key_file, &self.passphrase_file, &self.pkcs11) {
            (Some(key_file), Some(passphrase_file), None) => {
                let key = ApprovalKey::open(key_file, &read_secret(passphrase_file)?)?;
                Ok(OpenApprovalKey::File(Box::new(key)))
            }
            (None, None, Some(pkcs11)) => Ok(OpenApprovalKey::Token(Box::new(pkcs11.open()?))),
            _ => bail!(
                "your configuration must name one approval key: set either `key_file` and \
                 `passphrase_file`, or `[pkcs11]`"
            ),
        }
    }
}

impl Pkcs11KeyConfig {
    fn open(&self) -> Result<HsmApprovalKey> {
        // Most tokens lock after a few wrong PINs, so a refused one isn't sent again.
        let refused = RefusedPin::new(RefusedPin::default_file(&self.pin_file), &self.token_label);
        HsmApprovalKey::open(self, &read_secret_text(&self.pin_file)?, &refused)
    }
}

#[cfg(test)]
mod tests {
    use super::{Result, UserConfig, UserConfigFile};

    fn read(text: &str) -> Result<UserConfig> {
        let directory = tempfile::tempdir()?;
        let path = directory.path().join("strongroom.toml");
        std::fs::write(&path, text)?;
        UserConfigFile { config: Some(path) }.read()
    }

    #[test]
    fn an_unknown_setting_is_refused_without_its_value() {
        let error = read("token = 'hunter2'").unwrap_err().to_string();
        assert!(error.contains("token_file") && !error.contains("hunter2"), "{error}");
    }

    #[test]
    fn two_approval_keys_are_refused() {
        let text = "key_file = 'key'\npassphrase_file = 'passphrase'\n[pkcs11]\nmodule = 'token.so'\n\
                    token_label = 'anna'\nkey_label = 'approval'\npin_file = 'pin'\n";
        let error = read(text).unwrap().approval_key().err().unwrap().to_string();
        assert!(error.contains("one approval key"), "{error}");
    }
}
