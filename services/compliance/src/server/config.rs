//! Loads `compliance.toml`, and opens the files and databases that it names.

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::Result;
use serde::Deserialize;
use strongroom_domain::{Asset, Digest, Network, UserId, governance::Role, policy::Label};
use strongroom_follower::VerifiedLog;
use strongroom_keystore::{HsmConfig, KeyStores, Sealing, VaultConfig};
use strongroom_observer::{ObserverConfig, ObserverSettings, read_copy};
use strongroom_rpc::NodeConfig;
use strongroom_secrets::{DisposableKeys, make_private_directory, read_secret};
use strongroom_service::{Logging, clock};
use strongroom_store::LogLocation;
use strongroom_terminal::{cant_read, read_file};
use strongroom_webhooks::WebhookConfig;

use super::{failed, site::ConsoleConfig};
use crate::{
    ComplianceStore, CustodyClient, NameIndex,
    private::{Store, open_tables},
    screening::OracleConfig,
    travel::{Institution, TravelRuleService, TrpClient},
};

/// `compliance.toml`: the compliance server's configuration. `data`, `key`, `passphrase_file` and
/// the paths in `[travel_rule]`, `[[nodes]]` and `[[webhooks]]` can be relative to this file's
/// directory.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Config {
    /// The data directory, which holds the copy of the log, sanctions lists and personal data. It
    /// is created if necessary.
    pub(super) data: PathBuf,
    /// The custody server's origin, such as `https://custody.example`.
    pub(super) server: String,
    /// The file with the certificate (PEM) of the private CA that issued the custody server's TLS
    /// certificate. It is trusted for nothing else. Default: none.
    pub(super) ca_certificate: Option<PathBuf>,
    /// The genesis hash: the hash of the log's first entry, in hex.
    pub(super) genesis: Digest,
    /// The ID of this server's service account, which needs the role `compliance`, `observer`, or
    /// both.
    pub(super) service_account: UserId,
    /// The directory of the service account's key, as created by `init`.
    pub(super) key: PathBuf,
    /// The file that holds the key's passphrase, with mode 0600.
    pub(super) passphrase_file: PathBuf,
    /// The IP address and port for `/healthz`, `/readyz` and `/metrics`, which require no
    /// authentication. Default: none.
    pub(super) monitor: Option<SocketAddr>,
    /// The database for personal data: the path of an SQLite file, or
    /// `postgres://user@host/database`. Default: the file `private.db` in the data directory.
    pub(super) private: Option<String>,
    /// The key that encrypts personal data. In an HSM or Vault, the server creates and destroys
    /// keys whose names start with the name given here. A passphrase can't be destroyed, so erased
    /// data then stays recoverable from older backups. Default: the passphrase in
    /// `passphrase_file`.
    pub(super) sealing: Option<Sealing>,
    /// The HSM to use. Required if `sealing` names an HSM key. Default: none.
    pub(super) hsm: Option<HsmConfig>,
    /// The Vault server to use. Required if `sealing` names a Vault key. Default: none.
    pub(super) vault: Option<VaultConfig>,
    /// The external screening services, one `[[service]]` table each. Default: `[]`.
    #[serde(default, rename = "service")]
    pub(super) services: Vec<ServiceConfig>,
    /// The Chainalysis sanctions oracle, one `[oracle.NETWORK]` table per network. Default: none.
    #[serde(default)]
    pub(super) oracle: BTreeMap<Network, OracleConfig>,
    /// Whether to download sanctions lists from their publishers. Otherwise, import them with
    /// `strongroom-compliance sanctions import`. Default: `false`.
    #[serde(default)]
    pub(super) download_lists: bool,
    /// The settings for exchanging Travel Rule messages with counterparty VASPs. Without this
    /// table, no messages are exchanged. Default: none.
    pub(crate) travel_rule: Option<TravelConfig>,
    /// The observer's own node for each network, in the same format as in `strongroom.toml`.
    /// Without any nodes, no observer runs. Default: `[]`.
    #[serde(default)]
    pub(super) nodes: Vec<NodeConfig>,
    /// The observer's polling intervals and alert delay.
    #[serde(default)]
    pub(super) observer: ObserverSettings,
    /// The endpoints that receive this server's alerts, in the same format as in `strongroom.toml`.
    /// They receive no log events. Default: `[]`.
    #[serde(default)]
    pub(super) webhooks: Vec<WebhookConfig>,
    /// Where the compliance console and the intake API are served.
    #[serde(default)]
    pub(super) console: ConsoleConfig,
    /// The format and filter of the process log.
    #[serde(default)]
    pub(super) log: Logging,
    /// The file to which each HTTP request is appended as a line of JSON, for a SIEM. Default: none.
    pub(super) access_log: Option<PathBuf>,
}

/// A `[[service]]` table: an external screening service, reached through an HTTP adapter that you
/// run.
#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ServiceConfig {
    /// The service's name in the policy, without the `service:` prefix.
    pub(super) name: String,
    /// The URL to which screening requests are posted as JSON.
    pub(super) url: String,
    /// The file that holds the service's bearer token, with mode 0600. Default: none.
    pub(super) token_file: Option<PathBuf>,
    /// Whether the service also receives clients' identity data, such as names, in addition to
    /// addresses and deposits. Default: `false`.
    #[serde(default)]
    pub(super) gets_names: bool,
}

impl Config {
    pub(crate) fn read(path: &Path) -> Result<Self> {
        let mut config: Self =
            toml::from_slice(&read_file(path)?).map_err(|error| cant_read(path, error))?;
        let directory = path.parent().unwrap_or(Path::new(""));
        let travel = config.travel_rule.as_mut();
        let travel = travel.map(|travel| [&mut travel.certificate, &mut travel.key]);
        let own = [&mut config.data, &mut config.key, &mut config.passphrase_file];
        let tokens = config.services.iter_mut().filter_map(|service| service.token_file.as_mut());
        for path in own
            .into_iter()
            .chain(travel.into_iter().flatten())
            .chain(tokens)
            .chain(&mut config.access_log)
            .chain(&mut config.ca_certificate)
        {
            *path = directory.join(&*path);
        }
        if let Some(LogLocation::Sqlite(file)) =
            config.private.as_deref().map(str::parse).transpose()?
        {
            config.private = Some(directory.join(file).display().to_string());
        }
        config.sealing.iter_mut().for_each(|sealing| sealing.resolve_paths(directory));
        config.console.sso.iter_mut().for_each(|sso| sso.resolve_paths(directory));
        config.hsm.iter_mut().for_each(|hsm| hsm.resolve_paths(directory));
        config.vault.iter_mut().for_each(|vault| vault.resolve_paths(directory));
        for node in &mut config.nodes {
            node.resolve_paths(directory);
        }
        for webhook in &mut config.webhooks {
            webhook.resolve_paths(directory);
        }
        Ok(config)
    }

    /// Returns the settings for following the log, observing chains and sending alerts.
    pub(super) fn observer_config(&self) -> ObserverConfig {
        ObserverConfig {
            data: self.data.clone(),
            server: self.server.clone(),
            ca_certificate: self.ca_certificate.clone(),
            genesis: self.genesis,
            service_account: self.service_account,
            key: self.key.clone(),
            passphrase_file: self.passphrase_file.clone(),
            monitor: self.monitor,
            nodes: self.nodes.clone(),
            observer: self.observer,
            webhooks: self.webhooks.clone(),
            log: self.log.clone(),
        }
    }

    /// Returns the data directory, creating it if necessary.
    pub(crate) fn directory(&self) -> Result<PathBuf> {
        make_private_directory(&self.data)?;
        Ok(self.data.clone())
    }

    /// Returns the directory of sanctions list files, creating it if necessary.
    pub(crate) fn lists(&self) -> Result<PathBuf> {
        let directory = self.directory()?.join("lists");
        make_private_directory(&directory)?;
        Ok(directory)
    }

    /// Loads the local verified copy of the log.
    pub(crate) fn log_copy(&self) -> Result<VerifiedLog> {
        Ok(read_copy(&self.directory()?, self.genesis)?)
    }

    /// Like [`Self::log_copy`], for a user who is about to read personal data. As in the console,
    /// they need the compliance role.
    pub(crate) fn log_for(&self, user: UserId) -> Result<VerifiedLog> {
        let log_copy = self.log_copy()?;
        log_copy.read(|state| state.governance.in_force()?.may(user, &[Role::Compliance]))?;
        Ok(log_copy)
    }

    /// Returns the location of the personal data database.
    pub(crate) fn private(&self) -> Result<LogLocation> {
        match &self.private {
            Some(place) => Ok(place.parse()?),
            None => Ok(LogLocation::Sqlite(self.directory()?.join("private.db"))),
        }
    }

    /// Opens the wrapping keys that protect personal data.
    pub(crate) fn wrapping(&self) -> Result<Arc<dyn DisposableKeys>> {
        let stores = KeyStores::open(&self.data, self.hsm.as_ref(), self.vault.as_ref())?;
        let own = Sealing::Passphrase(self.passphrase_file.clone());
        let sealing = self.sealing.as_ref().unwrap_or(&own);
        Ok(stores.disposable(sealing)?)
    }

    /// Opens the private store. If `log` is given, its erasures are reapplied before the first
    /// record is accessed, because the database may have been restored from a backup. Any caller
    /// that shows or discloses records must pass it.
    pub(crate) fn store(&self, log: Option<&VerifiedLog>) -> Result<ComplianceStore> {
        let erased = log.map(|log| log.read(|state| state.subjects.erased().collect()));
        let tables = open_tables(&self.private()?)?;
        let private_store =
            Store::open(tables, self.wrapping()?, erased.unwrap_or_default(), clock::now());
        Ok(ComplianceStore::open(private_store, &self.directory()?)?)
    }
}

/// The `[travel_rule]` table: this institution's identity and endpoint for the Travel Rule Protocol
/// (TRP).
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct TravelConfig {
    /// The IP address and port on which to accept messages from counterparty VASPs.
    pub(crate) listen: SocketAddr,
    /// The public host name of that listener, followed by the port unless it is 443.
    pub(crate) host: String,
    /// This institution's legal name, as in its commercial register.
    pub(crate) name: Label,
    /// This institution's Legal Entity Identifier (LEI).
    pub(crate) lei: Label,
    /// The country of registration, as an ISO 3166-1 alpha-2 code such as `AT`.
    pub(crate) country: Label,
    /// The path of the TLS certificate (PEM), whose public key counterparty VASPs pin.
    /// `strongroom-compliance travel-rule certificate` generates it.
    pub(crate) certificate: PathBuf,
    /// The path of the certificate's private key (PEM), with mode 0600.
    pub(crate) key: PathBuf,
    /// The digital token identifier (DTI, ISO 24165) of each asset that has no SLIP-44 coin type of
    /// its own, such as a token. Default: `{}`.
    #[serde(default)]
    tokens: BTreeMap<Asset, Label>,
}

impl TravelConfig {
    /// Creates the Travel Rule service. It shares the log, the private store and the sanctions
    /// lists with the rest of the server.
    pub(crate) fn service(
        &self,
        custody: &CustodyClient,
        store: &ComplianceStore,
        names: &NameIndex,
    ) -> Result<TravelRuleService> {
        let trp_client = TrpClient::new(&read_file(&self.certificate)?, &read_secret(&self.key)?);
        let name = self.name.clone();
        Ok(TravelRuleService {
            custody: custody.clone(),
            store: store.clone(),
            names: names.clone(),
            institution: Institution { name, lei: self.lei.clone(), country: self.country.clone() },
            host: self.host.clone(),
            trp_client: Arc::new(trp_client.map_err(failed)?),
            identifiers: self.tokens.clone(),
            inquiry_lock: Arc::default(),
        })
    }
}
