//! `compliance.toml`, and the files and databases that it names.

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::Result;
use serde::Deserialize;
use strongroom_cli::{cant_read, read_file};
use strongroom_domain::{Asset, Digest, Network, UserId, governance::Role, policy::Label};
use strongroom_follower::VerifiedLog;
use strongroom_keystore::{HsmConfig, KeyStores, Sealing, VaultConfig};
use strongroom_observer::{ObserverConfig, ObserverSettings, read_copy};
use strongroom_rpc::NodeConfig;
use strongroom_secrets::{DisposableKeys, make_private_directory, read_secret};
use strongroom_service::{Logging, clock};
use strongroom_store::LogLocation;
use strongroom_webhooks::WebhookConfig;

use super::{failed, site::ConsoleConfig};
use crate::{
    ComplianceStore, CustodyClient, NameIndex,
    private::{Store, open_tables},
    screening::OracleConfig,
    travel::{Institution, TravelRuleService, TrpClient},
};

/// `compliance.toml`. `data`, `key`, `passphrase_file`, and the files of nodes and webhooks can be relative to its directory.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Config {
    /// The directory for the copy of the log, lists and personal data. It is created.
    pub(super) data: PathBuf,
    /// The custody server's origin.
    pub(super) server: String,
    /// The hash of the log's first entry.
    pub(super) genesis: Digest,
    /// This server's id in the governance configuration: a service account with the role compliance, observer, or both.
    pub(super) service_account: UserId,
    /// The directory of its key, which `strongroom key new` created.
    pub(super) key: PathBuf,
    /// File with the key's passphrase. Its mode must be 0600.
    pub(super) passphrase_file: PathBuf,
    /// The database for personal data: a file, or postgres://user@host/database. Default: `private.db` in `data`.
    pub(super) private: Option<String>,
    /// What encrypts personal data. The program creates and destroys keys whose names begin with the one here.
    /// Default: this server's passphrase, which can't be destroyed.
    pub(super) sealing: Option<Sealing>,
    /// The PKCS#11 token, if `sealing` names a key in one.
    pub(super) hsm: Option<HsmConfig>,
    /// The same for Vault.
    pub(super) vault: Option<VaultConfig>,
    /// Screening services, through small programs of the institution.
    #[serde(default, rename = "service")]
    pub(super) services: Vec<ServiceConfig>,
    /// Where Chainalysis' sanctions oracle is, by network.
    #[serde(default)]
    pub(super) oracle: BTreeMap<Network, OracleConfig>,
    /// Whether to download lists. Otherwise users import them.
    #[serde(default)]
    pub(super) download_lists: bool,
    /// Messages to and from counterparty VASPs. Without it, none are exchanged.
    pub(crate) travel_rule: Option<TravelConfig>,
    /// The observer's own node for each network, as in `strongroom.toml`. Without any, no observer runs.
    #[serde(default)]
    pub(super) nodes: Vec<NodeConfig>,
    #[serde(default)]
    pub(super) observer: ObserverSettings,
    /// The receivers of this program's alerts, as in `strongroom.toml`. They get no events of the log.
    #[serde(default)]
    pub(super) webhooks: Vec<WebhookConfig>,
    #[serde(default)]
    pub(super) console: ConsoleConfig,
    #[serde(default)]
    pub(super) log: Logging,
}

#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ServiceConfig {
    /// As in the policy, without `service:`.
    pub(super) name: String,
    pub(super) url: String,
    /// File with a bearer token. Its mode must be 0600.
    pub(super) token_file: Option<PathBuf>,
    /// Whether it also receives personal names.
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
        for path in own.into_iter().chain(travel.into_iter().flatten()) {
            *path = directory.join(&*path);
        }
        for node in &mut config.nodes {
            node.below(directory);
        }
        for webhook in &mut config.webhooks {
            webhook.below(directory);
        }
        Ok(config)
    }

    /// The settings for following the log, observing chains and sending alerts.
    pub(super) fn observer_config(&self) -> ObserverConfig {
        ObserverConfig {
            data: self.data.clone(),
            server: self.server.clone(),
            genesis: self.genesis,
            service_account: self.service_account,
            key: self.key.clone(),
            passphrase_file: self.passphrase_file.clone(),
            nodes: self.nodes.clone(),
            observer: self.observer,
            webhooks: self.webhooks.clone(),
            log: self.log.clone(),
        }
    }

    /// The directory with everything that this server stores.
    pub(crate) fn directory(&self) -> Result<PathBuf> {
        make_private_directory(&self.data)?;
        Ok(self.data.clone())
    }

    /// The directory with the lists' files.
    pub(crate) fn lists(&self) -> Result<PathBuf> {
        let directory = self.directory()?.join("lists");
        make_private_directory(&directory)?;
        Ok(directory)
    }

    /// The state of the verified copy of the log.
    pub(crate) fn log_copy(&self) -> Result<VerifiedLog> {
        Ok(read_copy(&self.directory()?, self.genesis)?)
    }

    /// As [`Self::log_copy`], for a user who wants to read personal data. They need the role
    /// compliance, as on the
    /// pages.
    pub(crate) fn log_for(&self, user: UserId) -> Result<VerifiedLog> {
        let log_copy = self.log_copy()?;
        log_copy.read(|state| state.governance.in_force()?.may(user, &[Role::Compliance]))?;
        Ok(log_copy)
    }

    /// Where personal data is.
    pub(crate) fn private(&self) -> Result<LogLocation> {
        match &self.private {
            Some(place) => Ok(place.parse()?),
            None => Ok(LogLocation::Sqlite(self.directory()?.join("private.db"))),
        }
    }

    /// The keys that encrypt personal data.
    pub(crate) fn wrapping(&self) -> Result<Arc<dyn DisposableKeys>> {
        let stores = KeyStores::open(&self.data, self.hsm.as_ref(), self.vault.as_ref())?;
        let own = Sealing::Passphrase(self.passphrase_file.clone());
        let sealing = self.sealing.as_ref().unwrap_or(&own);
        Ok(stores.disposable(sealing)?)
    }

    /// Opens the private store. With a log, all that it says was erased is erased again before the first record is used,
    /// because the database may have been restored from a backup. Whatever shows or gives away records must pass one.
    pub(crate) fn store(&self, log: Option<&VerifiedLog>) -> Result<ComplianceStore> {
        let erased = log.map(|log| log.read(|state| state.subjects.erased().collect()));
        let tables = open_tables(&self.private()?)?;
        let private_store =
            Store::open(tables, self.wrapping()?, erased.unwrap_or_default(), clock::now());
        Ok(ComplianceStore::open(private_store, &self.directory()?)?)
    }
}

/// `[travel_rule]` in `compliance.toml`. The paths can be relative to its directory.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct TravelConfig {
    /// Where messages of counterparty VASPs arrive.
    pub(crate) listen: SocketAddr,
    /// How others reach that address: a host, and a port if it isn't 443.
    pub(crate) host: String,
    /// This institution, as in its commercial register.
    pub(crate) name: Label,
    /// Its Legal Entity Identifier.
    pub(crate) lei: Label,
    /// Where it is registered, such as AT.
    pub(crate) country: Label,
    /// Its TLS certificate (PEM). Others know its key.
    pub(crate) certificate: PathBuf,
    /// The certificate's key (PEM). Its mode must be 0600.
    pub(crate) key: PathBuf,
    /// The digital token identifiers (ISO 24165) of tokens.
    #[serde(default)]
    tokens: BTreeMap<Asset, Label>,
}

impl TravelConfig {
    /// Opens the service that exchanges messages with counterparty VASPs. It shares the log, the private store and the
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
