//! [`ServerHome`]: a server's directory with users, API tokens, a funded account and three active
//! keys. The real admin commands initialize it once, and each test gets a copy. Its signers are
//! simulated.

mod browser;
mod initialization;
mod ledger;
mod server;
mod users;
mod witnesses;

pub(crate) use browser::{Browser, Reply};
pub(crate) use initialization::{
    SERVER_PASSPHRASE, Template, USERS, admin, admin_text, approval_key, cli, cli_text, key_config,
    user, write_private,
};
pub(crate) use server::{ApiResponse, Running, payment};
pub(crate) use users::TestClock;
pub(crate) use witnesses::Witnesses;

use std::{
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
};

use anyhow::Result;
use ed25519_dalek::SigningKey;
use serde_json::Value;
use strongroom_api::{config::Config, sign_in::Clock};
use strongroom_server::Server;
use tempfile::TempDir;

/// One test's copy of the [`Template`] directory, from which it starts servers.
pub(crate) struct ServerHome {
    directory: TempDir,
    template: &'static Template,
}

/// Returns the shared template. Tests work on copies and never change it.
pub(crate) fn template() -> &'static Template {
    static TEMPLATE: OnceLock<Template> = OnceLock::new();
    TEMPLATE.get_or_init(|| {
        // Its bus needs its own runtime, and the test already has one.
        std::thread::spawn(Template::initialize).join().unwrap()
    })
}

impl ServerHome {
    pub(crate) fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let template = template();
        copy(template.directory.path(), directory.path());
        Self { directory, template }
    }

    /// Returns a full copy, for a second server.
    pub(crate) fn twin(&self) -> Self {
        let directory = tempfile::tempdir().unwrap();
        copy(self.directory.path(), directory.path());
        Self { directory, template: self.template }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(crate) fn token(&self, name: &str) -> String {
        std::fs::read_to_string(self.path(&format!("{name}.token"))).unwrap().trim().to_owned()
    }

    /// Runs a subcommand of `strongroom-server api-token`.
    pub(crate) fn api_token_command(&self, command: &str, arguments: &[&str]) -> Result<Value> {
        admin(&[&["api-token", command, "--config", &self.server_config()][..], arguments].concat())
    }

    /// Returns the path of the last server's configuration, writing a minimal one if there is none.
    pub(crate) fn server_config(&self) -> String {
        let path = self.path("strongroom.toml");
        if !path.exists() {
            self.write_config("");
        }
        path.to_str().unwrap().to_owned()
    }

    /// Writes a user's configuration for the server at this URL. Only Ada has the key that it
    /// names.
    pub(crate) fn user_config(&self, name: &str, url: &str) -> PathBuf {
        let config = format!(
            "server = \"{url}\"\ntoken_file = \"{name}.token\"\nuser = \"{}\"\n\
             key_file = \"{name}.key\"\npassphrase_file = \"{name}.passphrase\"\n",
            user(name)
        );
        let path = self.path(&format!("{name}.toml"));
        std::fs::write(&path, config).unwrap();
        path
    }

    /// Starts a server with the default limits.
    pub(crate) async fn serve(&self) -> Running {
        self.serve_with("").await
    }

    /// Starts a server that can create wallets and addresses on Litecoin and Ethereum.
    pub(crate) async fn serve_with_nodes(&self) -> Running {
        self.serve_with(&unreachable_nodes(&["litecoin-regtest", "ethereum-dev"])).await
    }

    /// Starts a server; `more` is added to its configuration.
    pub(crate) async fn serve_with(&self, more: &str) -> Running {
        Running::start(&self.write_config(more)).await
    }

    /// Starts a server that uses `clock` for sessions, codes and signed requests. Localhost is its
    /// trusted proxy, so that tests can claim any client address.
    pub(crate) async fn serve_at(&self, clock: &TestClock) -> Running {
        self.serve_with_at("", clock).await
    }

    /// Like [`Self::serve_at`]; `more` is added to the configuration.
    pub(crate) async fn serve_with_at(&self, more: &str, clock: &TestClock) -> Running {
        let more = format!(
            "[sign_in]\norigin = \"http://localhost:3008\"\ntrusted_proxies = [\"127.0.0.1/32\"]\n\
             [limits]\nfailures_per_minute = 1000\n{more}"
        );
        Running::start_at(&self.write_config(&more), clock.clock()).await
    }

    /// Returns the error with which a server with this configuration fails to start.
    pub(crate) async fn refused_with(&self, more: &str) -> String {
        match Config::read(&self.write_config(more)) {
            Ok(config) => {
                let sealer = Arc::clone(&self.sealer);
                let clock = Clock::system();
                Server::open_with_clock(config, sealer, clock).await.err().unwrap().to_string()
            }
            Err(error) => error.to_string(),
        }
    }

    /// Writes a minimal server configuration followed by `more`, and returns its path.
    pub(crate) fn write_config(&self, more: &str) -> PathBuf {
        let config = format!(
            "listen = \"127.0.0.1:0\"\ndata = \"data\"\npassphrase_file = \"passphrase\"\n{more}"
        );
        let path = self.path("strongroom.toml");
        std::fs::write(&path, config).unwrap();
        path
    }
}

impl std::ops::Deref for ServerHome {
    type Target = Template;

    fn deref(&self) -> &Template {
        self.template
    }
}

/// Returns the configuration of a node that is down, for each network.
pub(crate) fn unreachable_nodes(networks: &[&str]) -> String {
    let node =
        |network| format!("[[nodes]]\nnetwork = \"{network}\"\nurl = \"http://127.0.0.1:9\"\n");
    networks.iter().map(node).collect()
}

/// Returns a deterministic key.
pub(crate) fn seeded(number: u8) -> SigningKey {
    SigningKey::from_bytes(&[number; 32])
}

fn copy(from: &Path, to: &Path) {
    strongroom_secrets::make_private_directory(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy(&entry.path(), &target);
        } else {
            std::fs::copy(entry.path(), target).unwrap();
        }
    }
}
