//! The `token` command: manages API tokens, which authenticate requests as a user or service account.
//! A new token is written to a file that only its owner can read.

use std::{collections::BTreeSet, future::Future, path::PathBuf};

use anyhow::{Context as _, Result};
use clap::{Args, Subcommand};
use ipnet::IpNet;
use serde_json::{Value, json};
use strongroom_api::access::{ApiTokenScope, ApiTokens, Grant, network, role_of};
use strongroom_credentials::ApiTokenId;
use strongroom_domain::{
    Aggregate as _, ClientId, ErrorCode, Event, RecordedEntry, Refusal, Timestamp, UserId,
    governance::{Governance, Role},
};
use strongroom_eventlog::{EntryRef, leaf_hash};
use strongroom_service::{clock, state::ServerState};
use strongroom_store::RawRow;

use crate::{OutputFile, reasons};

/// The default lifetime of an API token, in days.
pub const DEFAULT_LIFETIME_DAYS: u16 = 365;

/// Returns the time `days` days from now.
pub fn days_from_now(days: u16) -> Timestamp {
    clock::now().plus_seconds(u64::from(days) * 86_400)
}

/// The options that name a host's configuration file, and access to the files that it configures.
pub trait TokenHost: Args {
    /// The content of the configuration file.
    type Config;

    /// Loads the configuration. It may drop privileges, so it is called before any thread starts.
    fn load(&self) -> Result<Self::Config>;
    /// Returns the owner of tokens that are issued without `--user`.
    fn default_owner(config: &Self::Config) -> Option<UserId>;
    /// Reads the governance configuration, or returns `None` if the host has no log yet.
    fn governance(config: &Self::Config) -> Result<Option<Governance>>;
    /// Opens the state that has the tokens. The host may be running.
    fn state(config: &Self::Config) -> impl Future<Output = Result<ServerState>>;
}

/// The subcommands of `token`.
#[derive(Subcommand)]
pub enum TokenCommand<H: TokenHost> {
    /// Issue an API token for a user or service account.
    Issue(TokenIssue<H>),
    /// Revoke an API token, with immediate effect.
    Revoke {
        /// The host that issued the token.
        #[command(flatten)]
        config: H,
        /// The token's ID: the part between the underscores.
        token: String,
    },
    /// List all API tokens, without their secrets.
    List(H),
}

/// The options of `token issue`.
#[derive(Args)]
pub struct TokenIssue<H: TokenHost> {
    #[command(flatten)]
    config: H,
    /// The ID of the user or service account. Required, except on a mirror, where the default is its
    /// service account.
    #[arg(long)]
    user: Option<UserId>,
    /// The roles that the token grants. The user must have all of them.
    #[arg(long = "role", required = true, num_args = 1.., value_parser = parse_role)]
    roles: Vec<Role>,
    /// Limit the token to the data of these clients. Default: all clients.
    #[arg(long = "client", num_args = 1..)]
    clients: Vec<ClientId>,
    /// The IP ranges from which the token can be used, such as 10.1.0.0/16. Default: any address.
    #[arg(long = "network", num_args = 1.., value_parser = network)]
    networks: Vec<IpNet>,
    /// The number of days after which the token expires.
    #[arg(long, default_value_t = DEFAULT_LIFETIME_DAYS, value_parser = clap::value_parser!(u16).range(1..))]
    days: u16,
    /// Issue a token that is valid until revoked. On the custody server, `check` warns about such
    /// tokens.
    #[arg(long, conflicts_with = "days")]
    no_expiry: bool,
    /// Where to write the token: a new file, with mode 0600.
    #[arg(long)]
    out: PathBuf,
}

fn parse_role(text: &str) -> Result<Role> {
    role_of(text).context("expected a role, such as initiator, approver or auditor")
}

impl<H: TokenHost> TokenCommand<H> {
    /// Runs the command, and returns what it prints. Must not be called from async code.
    pub fn run(&self) -> Result<Value> {
        match self {
            Self::Issue(issue) => issue.run(),
            Self::Revoke { config, token } => with_tokens::<H>(&config.load()?, async |tokens| {
                tokens.revoke(token, clock::now()).await?;
                Ok(json!({ "revoked": token }))
            }),
            Self::List(config) => {
                with_tokens::<H>(&config.load()?, async |tokens| Ok(json!(tokens.list().await?)))
            }
        }
    }
}

fn with_tokens<H: TokenHost>(
    config: &H::Config,
    work: impl AsyncFnOnce(ApiTokens) -> Result<Value>,
) -> Result<Value> {
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    runtime?.block_on(async { work(ApiTokens(H::state(config).await?)).await })
}

impl<H: TokenHost> TokenIssue<H> {
    fn run(&self) -> Result<Value> {
        let out = OutputFile::create(&self.out)?;
        let config = self.config.load()?;
        let user = self.user.or_else(|| H::default_owner(&config));
        let user = user.context("the token needs an owner: name one with `--user`")?;
        let roles: BTreeSet<Role> = self.roles.iter().copied().collect();
        if let Some(governance) = H::governance(&config)? {
            check_roles(&governance, user, &roles)?;
        }
        let clients: BTreeSet<ClientId> = self.clients.iter().copied().collect();
        let clients = (!clients.is_empty()).then_some(clients);
        let expires_at = (!self.no_expiry).then(|| days_from_now(self.days));
        let bounds = ApiTokenScope { clients, networks: self.networks.clone(), expires_at };
        let grant = Grant { user, roles: roles.clone(), bounds };
        with_tokens::<H>(&config, async |tokens| {
            let id = hand_out(&tokens, grant, |line| out.write(line)).await?;
            Ok(
                json!({ "token": id.as_str(), "user": user, "roles": roles, "expires_at": expires_at }),
            )
        })
    }
}

/// Fails if the user lacks one of the roles. The host checks roles on every request, so this only
/// gives the operator early feedback.
fn check_roles(governance: &Governance, user: UserId, roles: &BTreeSet<Role>) -> Result<()> {
    let governance = governance.in_force()?;
    let service_account = governance.service_accounts.get(&user).map(|account| &account.roles);
    let reason = match governance.users.get(&user).map(|user| &user.roles).or(service_account) {
        Some(held) if roles.is_subset(held) => return Ok(()),
        Some(held) => reasons::api_token_roles_exceed_owner(user, roles, held),
        None => reasons::api_token_owner_unknown(user),
    };
    Err(Refusal::new(ErrorCode::RoleMissing, reason).into())
}

/// Applies the governance events of a stored entry, without verifying it.
pub fn replay_governance(governance: &mut Governance, row: &RawRow) -> Result<()> {
    let Some(entry) = read_entry(row) else { return Ok(()) };
    for (_, event) in &entry.events {
        let Event::Governance(event) = event else { continue };
        governance.evolve(event, entry.time).map_err(|error| {
            let reason = reasons::governance_replay_failed().with_diagnostic(error);
            Refusal::new(ErrorCode::GovernanceState, reason)
        })?;
    }
    Ok(())
}

/// Issues a token and passes it to `write`. A crash in between leaves a valid token that was never
/// delivered, which `token list` shows.
async fn hand_out(
    tokens: &ApiTokens,
    grant: Grant,
    write: impl FnOnce(&[u8]) -> Result<()>,
) -> Result<ApiTokenId> {
    let (text, id) = tokens.issue(grant, clock::now()).await?;
    let line = zeroize::Zeroizing::new(format!("{}\n", text.expose()));
    if let Err(error) = write(line.as_bytes()) {
        // The token was never delivered, so it must not stay valid.
        tokens.revoke(id.as_str(), clock::now()).await?;
        return Err(error);
    }
    Ok(id)
}

/// Decodes an entry, or returns `None` if this build can't. Skipping it is safe, because the host
/// checks the roles anyway.
fn read_entry(row: &RawRow) -> Option<RecordedEntry> {
    let entry = EntryRef::parse(&row.entry).ok()?;
    RecordedEntry::read(&entry, leaf_hash(&row.entry), &row.payload).ok()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use anyhow::anyhow;
    use strongroom_secrets::{Sealer, Secret};
    use strongroom_store::{LogLocation, StoreOptions};

    use super::*;

    #[tokio::test]
    async fn a_token_that_cannot_be_written_is_revoked() {
        let directory = tempfile::tempdir().unwrap();
        let sealer =
            Sealer::create(directory.path(), &Secret::new(b"passphrase".to_vec())).unwrap();
        let log = LogLocation::Sqlite(directory.path().join("log.db"));
        let file = directory.path().join("state.db");
        let state =
            ServerState::open(&log, &StoreOptions::default(), &file, Arc::new(sealer)).await;
        let tokens = ApiTokens(state.unwrap());
        let roles = BTreeSet::from([Role::Auditor]);
        let grant =
            Grant { user: UserId(uuid::Uuid::nil()), roles, bounds: ApiTokenScope::default() };
        assert!(hand_out(&tokens, grant, |_| Err(anyhow!("the disk is full"))).await.is_err());
        let listed = tokens.list().await.unwrap();
        assert_eq!(listed.len(), 1);
        assert!(listed[0].record.revoked_at.is_some());
    }
}
