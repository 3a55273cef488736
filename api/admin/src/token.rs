//! The `api-token` command: manages API tokens, which authenticate requests as a user or service account.
//! A new token is written to a file that only its owner can read, or to standard output.

use std::{
    collections::BTreeSet,
    future::Future,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, Result, bail};
use clap::{Args, Subcommand};
use ipnet::IpNet;
use serde_json::json;
use strongroom_api::{
    access::{ApiTokenError, ApiTokenScope, ApiTokens, Grant, ListedToken, TokenRecord, network},
    names::{self, UserNames},
    rest::AccessLog,
};
use strongroom_credentials::ApiTokenId;
use strongroom_domain::{
    ErrorCode, IdOrLabel, Refusal, Timestamp, UserId,
    governance::{Governance, Role},
    policy::Label,
};
use strongroom_service::{clock, state::ServerState};
use strongroom_terminal::{CliOutput, Table, parse_label, parse_role, wait_for};

use crate::{LogDirectory, OutputFile, reasons};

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
    /// The binary's name, for the examples in its help.
    const BINARY: &'static str;

    /// Loads the configuration. It may drop privileges, so it is called before any thread starts.
    fn load(&self) -> Result<Self::Config>;
    /// Returns the owner of tokens that are issued without `--user`.
    fn default_owner(config: &Self::Config) -> Option<UserId>;
    /// Returns the file of the host's access log, if it has one.
    fn access_log(config: &Self::Config) -> Option<&Path>;
    /// Reads the names in the log, or returns `None` if the host has no log yet.
    fn directory(config: &Self::Config) -> Result<Option<LogDirectory>>;
    /// Opens the state that has the tokens. The host may be running.
    fn state(config: &Self::Config) -> impl Future<Output = Result<ServerState>>;
}

/// The subcommands of `api-token`.
#[derive(Subcommand)]
pub enum TokenCommand<H: TokenHost> {
    /// Create an API token for a user or service account.
    #[command(after_help = example::<H>("create --user anna --role initiator --out anna.token"))]
    Create(TokenCreate<H>),
    /// Replace an API token with a new one that has the same rights.
    ///
    /// The old one keeps working while you deploy the new one. If it has leaked, revoke it instead.
    #[command(after_help = example::<H>("rotate 11900205f89e86f4 --out new.token"))]
    Rotate(TokenRotate<H>),
    /// Revoke an API token, with immediate effect.
    #[command(after_help = example::<H>("revoke 11900205f89e86f4"))]
    Revoke {
        /// The host that issued the token.
        #[command(flatten)]
        config: H,
        /// The token's ID: the part between the underscores.
        token: String,
    },
    /// List all API tokens, without their secrets.
    #[command(after_help = example::<H>("list"))]
    List(H),
}

fn example<H: TokenHost>(arguments: &str) -> String {
    format!("Example:\n  {} api-token {arguments}", H::BINARY)
}

/// The options of `api-token create`.
#[derive(Args)]
pub struct TokenCreate<H: TokenHost> {
    #[command(flatten)]
    config: H,
    /// The user or service account. Required, except on a mirror, where the default is its
    /// service account.
    #[arg(long)]
    user: Option<IdOrLabel>,
    /// What the token is for, as the console and alerts show it.
    #[arg(long, value_parser = parse_label)]
    name: Option<Label>,
    /// The roles that the token grants. The user must have all of them.
    #[arg(long = "role", required = true, num_args = 1.., value_parser = parse_role())]
    roles: Vec<Role>,
    /// Limit the token to the data of these clients. Default: all clients.
    #[arg(long = "client", num_args = 1..)]
    clients: Vec<IdOrLabel>,
    /// The IP ranges from which the token can be used, such as 10.1.0.0/16. Default: any address.
    #[arg(long = "ip-range", value_name = "CIDR", num_args = 1.., value_parser = network)]
    networks: Vec<IpNet>,
    /// The number of days after which the token expires.
    #[arg(long, default_value_t = DEFAULT_LIFETIME_DAYS, value_parser = clap::value_parser!(u16).range(1..))]
    days: u16,
    /// Issue a token that is valid until revoked. On the custody server, `check` warns about such
    /// tokens.
    #[arg(long, conflicts_with = "days")]
    no_expiry: bool,
    /// Where to write the token: a new file, with mode 0600. `-` prints it instead, for a command
    /// that runs in a container.
    #[arg(long)]
    out: PathBuf,
}

/// The options of `api-token rotate`.
#[derive(Args)]
pub struct TokenRotate<H: TokenHost> {
    #[command(flatten)]
    config: H,
    /// The old token's ID: the part between the underscores. It may have expired.
    token: String,
    /// The number of days after which the new token expires. Default: the old token's whole
    /// lifetime, or 365 if it has no expiry.
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..))]
    days: Option<u16>,
    /// The number of days for which the old token keeps working, unless it expires earlier.
    #[arg(long, value_name = "DAYS", default_value_t = 7)]
    overlap_days: u16,
    /// Where to write the new token: a new file, with mode 0600. `-` prints it instead, for a
    /// command that runs in a container.
    #[arg(long)]
    out: PathBuf,
}

impl<H: TokenHost> TokenCommand<H> {
    /// Runs the command. Must not be called from async code.
    pub fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        match self {
            Self::Create(create) => create.run(stdout),
            Self::Rotate(rotate) => rotate.run(stdout),
            Self::Revoke { config, token } => {
                let config = config.load()?;
                wait_for(async {
                    Ok(ApiTokens(H::state(&config).await?).revoke(token, clock::now()).await?)
                })?;
                // Opened last, so that a broken access log can't prevent a revocation.
                AccessLog::open(H::access_log(&config), &[])
                    .context("the token is revoked, but that wasn't logged")?
                    .record_token("token_revoked", token);
                stdout.report(
                    &json!({ "revoked": token }),
                    format_args!("Revoked API token {token}."),
                )
            }
            Self::List(config) => {
                let config = config.load()?;
                let (tokens, names) = wait_for(async {
                    let state = H::state(&config).await?;
                    Ok((ApiTokens(state.clone()).list().await?, names::read(&state).await?))
                })?;
                stdout.report(&tokens, token_table(&tokens, &names))
            }
        }
    }
}

/// Returns a user's name, or else their abbreviated ID.
pub fn user_name(names: &UserNames, user: UserId) -> String {
    names.get(&user).map_or_else(|| IdOrLabel::abbreviate(user), ToString::to_string)
}

fn token_table(tokens: &[ListedToken], names: &UserNames) -> Table {
    let mut table = Table::new(&["ID", "NAME", "OWNER", "ROLES", "CLIENTS", "STATE"]);
    for ListedToken { token, record } in tokens {
        let Grant { user, roles, bounds } = &record.grant;
        let state = match (record.revoked_at, bounds.expires_at) {
            (Some(at), _) => format!("revoked on {:.10}", at.to_string()),
            (None, Some(at)) if at <= clock::now() => format!("expired on {:.10}", at.to_string()),
            (None, Some(at)) => format!("valid until {:.10}", at.to_string()),
            (None, None) => "valid until revoked".to_owned(),
        };
        let successor = record.replaced_by.iter().map(|id| format!("replaced by {id}"));
        let state = [state].into_iter().chain(successor).collect::<Vec<_>>().join(", ");
        let roles: Vec<_> = roles.iter().map(|role| role.name()).collect();
        let clients =
            bounds.clients.as_ref().map_or_else(|| "all".to_owned(), |ids| ids.len().to_string());
        let name = record.name.as_ref().map_or_default(ToString::to_string);
        table.row([token.clone(), name, user_name(names, *user), roles.join(", "), clients, state]);
    }
    table
}

impl<H: TokenHost> TokenCreate<H> {
    fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        let Issuance { out, config, access_log, directory } =
            Issuance::open(&self.config, &self.out)?;
        let is_printed = out.is_none();
        let deliver = |line: &[u8]| deliver(out, line, stdout);
        let (id, user, names) = wait_for(async {
            let state = H::state(&config).await?;
            let names = names::read(&state).await?;
            let grant = self.grant(H::default_owner(&config), directory.as_ref(), &names)?;
            let user = grant.user;
            Ok((hand_out(&ApiTokens(state), grant, self.name.clone(), deliver).await?, user, names))
        })?;
        access_log.record_token("token_created", id.as_str());
        if is_printed {
            return Ok(());
        }
        let result = json!({ "token": id.as_str(), "user": user, "file": self.out });
        let (owner, file) = (user_name(&names, user), self.out.display());
        stdout.report(&result, format_args!("Wrote API token {id} for {owner} to {file}."))
    }

    /// Resolves the names in the arguments. Without a log, they must be complete IDs.
    fn grant(
        &self,
        default_owner: Option<UserId>,
        log: Option<&LogDirectory>,
        names: &UserNames,
    ) -> Result<Grant> {
        let empty = LogDirectory::default();
        let directory = log.unwrap_or(&empty);
        let enrolled = directory.governance.in_force().ok().into_iter();
        let users = enrolled
            .flat_map(|enrolled| enrolled.users.keys().chain(enrolled.service_accounts.keys()));
        let user = match &self.user {
            Some(user) => user.resolve("user", users.map(|id| (*id, names.get(id))))?,
            None => default_owner.context("the token needs an owner: name one with `--user`")?,
        };
        let roles: BTreeSet<Role> = self.roles.iter().copied().collect();
        if log.is_some() {
            check_roles(&directory.governance, user, &roles)?;
        }
        let clients = self.clients.iter().map(|client| directory.find_client(client));
        let clients = Some(clients.collect::<Result<BTreeSet<_>>>()?).filter(|ids| !ids.is_empty());
        let expires_at = (!self.no_expiry).then(|| days_from_now(self.days));
        Ok(Grant {
            user,
            roles,
            bounds: ApiTokenScope { clients, networks: self.networks.clone(), expires_at },
        })
    }
}

impl<H: TokenHost> TokenRotate<H> {
    fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        let Issuance { out, config, access_log, directory } =
            Issuance::open(&self.config, &self.out)?;
        let is_printed = out.is_none();
        let deliver = |line: &[u8]| deliver(out, line, stdout);
        let old = self.token.as_str();
        let (id, until) = wait_for(async {
            let tokens = ApiTokens(H::state(&config).await?);
            let record = tokens.unrevoked(old).await?;
            let record = record.ok_or_else(|| ApiTokenError::Unknown(old.to_owned()))?;
            let grant = self.successor(&record)?;
            if let Some(directory) = &directory {
                check_roles(&directory.governance, grant.user, &grant.roles)?;
            }
            let id = hand_out(&tokens, grant, record.name, deliver).await?;
            access_log.record_token("token_created", id.as_str());
            // Last, so that a crash leaves the old token untouched, and its alert open.
            let until = tokens.retire(old, &id, days_from_now(self.overlap_days)).await;
            let until =
                until.with_context(|| format!("issued API token {id}, but {old} is unchanged"))?;
            Ok((id, until))
        })?;
        access_log.record_token("token_rotated", old);
        let time = format!("{:.16} UTC", until.to_string().replace('T', " "));
        let overlap = format!("The old token, {old}, is valid until {time}.");
        if is_printed {
            stdout.hint(overlap);
            return Ok(());
        }
        let result = json!({
            "token": id.as_str(), "file": self.out, "replaces": old, "overlap_ends_at": until,
        });
        let file = self.out.display();
        stdout.report(&result, format_args!("Wrote API token {id} to {file}. {overlap}"))
    }

    /// Returns the grant of the token that replaces `old`.
    fn successor(&self, old: &TokenRecord) -> Result<Grant> {
        if let Some(successor) = &old.replaced_by {
            bail!("API token {} was already replaced: rotate {successor} instead", self.token);
        }
        let same_lifetime = old.grant.bounds.expires_at.map(|end| {
            let lifetime = end.micros().saturating_sub(old.issued_at.micros());
            clock::now().plus_seconds(lifetime.div_ceil(1_000_000))
        });
        let expires_at = self.days.map(days_from_now).or(same_lifetime);
        let mut grant = old.grant.clone();
        grant.bounds.expires_at =
            Some(expires_at.unwrap_or_else(|| days_from_now(DEFAULT_LIFETIME_DAYS)));
        Ok(grant)
    }
}

/// What must be usable before a token is issued.
struct Issuance<H: TokenHost> {
    /// The file for the new token, or `None` if it is to be printed.
    out: Option<OutputFile>,
    config: H::Config,
    access_log: AccessLog,
    directory: Option<LogDirectory>,
}

impl<H: TokenHost> Issuance<H> {
    fn open(host: &H, out: &Path) -> Result<Self> {
        // First, because loading the configuration may drop privileges.
        let out = (out != Path::new("-")).then(|| OutputFile::create(out)).transpose()?;
        let config = host.load()?;
        let access_log = AccessLog::open(H::access_log(&config), &[])?;
        Ok(Self { out, access_log, directory: H::directory(&config)?, config })
    }
}

/// Writes a new token to its file, or else prints it.
fn deliver(out: Option<OutputFile>, line: &[u8], stdout: &mut CliOutput<'_>) -> Result<()> {
    let Some(out) = out else {
        let secret = str::from_utf8(line)?.trim_end();
        return stdout.report(&json!({ "secret": secret }), secret);
    };
    out.write(line)
}

/// Issues a token with the default lifetime on a host that has no log yet, so the role isn't
/// checked until the token is used. Must not be called from async code.
pub fn issue_first_token<H: TokenHost>(
    host: &H,
    user: UserId,
    role: Role,
    out: OutputFile,
) -> Result<ApiTokenId> {
    let config = host.load()?;
    let access_log = AccessLog::open(H::access_log(&config), &[])?;
    let expires_at = Some(days_from_now(DEFAULT_LIFETIME_DAYS));
    let bounds = ApiTokenScope { expires_at, ..ApiTokenScope::default() };
    let grant = Grant { user, roles: [role].into(), bounds };
    let id = wait_for(async {
        hand_out(&ApiTokens(H::state(&config).await?), grant, None, |line| out.write(line)).await
    })?;
    access_log.record_token("token_created", id.as_str());
    Ok(id)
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

/// Issues a token and passes it to `write`. A crash in between leaves a valid token that was never
/// delivered, which `api-token list` shows.
async fn hand_out(
    tokens: &ApiTokens,
    grant: Grant,
    name: Option<Label>,
    write: impl FnOnce(&[u8]) -> Result<()>,
) -> Result<ApiTokenId> {
    let (text, id) = tokens.issue(grant, name, clock::now()).await?;
    let line = zeroize::Zeroizing::new(format!("{}\n", text.expose()));
    if let Err(error) = write(line.as_bytes()) {
        // The token was never delivered, so it must not stay valid.
        tokens.revoke(id.as_str(), clock::now()).await?;
        return Err(error);
    }
    Ok(id)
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
        assert!(
            hand_out(&tokens, grant, None, |_| Err(anyhow!("the disk is full"))).await.is_err()
        );
        let listed = tokens.list().await.unwrap();
        assert_eq!(listed.len(), 1);
        assert!(listed[0].record.revoked_at.is_some());
    }
}
