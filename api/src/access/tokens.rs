//! API tokens: `sr1_<id>_<secret>`. They are in the servers' state, so what the command line revokes, all servers refuse
//! at once. The server finds a token by its id, and stores only the SHA-256 of its secret. So an
//! attacker can't recover a token from what the server has stored.

use std::collections::BTreeSet;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use strongroom_credentials::{ApiTokenId, TokenParts, TokenText};
use strongroom_domain::{ClientId, Digest, Timestamp, UserId, governance::Role};
use strongroom_service::state::{LoadedValue, ServerState, StateError};
use strongroom_store::KeyValueChange;
use subtle::ConstantTimeEq as _;

const PREFIX: &str = "token/";

/// What a token allows.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Grant {
    pub user: UserId,
    /// The roles with which the token was issued. The governance configuration may have taken some away since.
    pub roles: BTreeSet<Role>,
    #[serde(flatten)]
    pub bounds: ApiTokenScope,
}

/// The limits of a token.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct ApiTokenScope {
    /// The only clients whose data the token can reach. `None`: all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clients: Option<BTreeSet<ClientId>>,
    /// The ranges of IP addresses from which the token can be used. Empty: all addresses.
    pub networks: Vec<IpNet>,
    /// The time from which the token is rejected. `None`: it never expires.
    pub expires_at: Option<Timestamp>,
}

impl ApiTokenScope {
    /// Whether the token's lifetime is over.
    pub fn has_expired(&self, now: Timestamp) -> bool {
        self.expires_at.is_some_and(|expires_at| expires_at <= now)
    }
}

/// A token without its secret.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct ListedToken {
    pub token: String,
    #[serde(flatten)]
    pub record: TokenRecord,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TokenRecord {
    #[serde(flatten)]
    pub grant: Grant,
    pub issued_at: Timestamp,
    pub revoked_at: Option<Timestamp>,
}

#[derive(Serialize, Deserialize)]
struct StoredToken {
    /// SHA-256 of the token's secret.
    hash: Digest,
    #[serde(flatten)]
    record: TokenRecord,
}

#[derive(Debug, thiserror::Error)]
pub enum ApiTokenError {
    #[error(transparent)]
    State(#[from] StateError),
    /// Refused.
    #[error("there is no token {0}, or it was revoked before")]
    Unknown(String),
    /// Refused.
    #[error("a token needs at least one role")]
    NoRole,
}

/// All tokens. Clones share them.
#[derive(Clone)]
pub struct ApiTokens(pub ServerState);

impl ApiTokens {
    /// The token's text can't be read again.
    pub async fn issue(
        &self,
        grant: Grant,
        now: Timestamp,
    ) -> Result<(TokenText, ApiTokenId), ApiTokenError> {
        if grant.roles.is_empty() {
            return Err(ApiTokenError::NoRole);
        }
        let (text, parts) = TokenText::generate();
        let record = TokenRecord { grant, issued_at: now, revoked_at: None };
        let stored = StoredToken { hash: parts.digest(), record };
        self.0.put(&key(&parts.id), &stored).await?;
        Ok((text, parts.id))
    }

    /// Accepts a token that its owner has created. A token with the same id stays as it is, also if it was revoked.
    pub async fn admit(
        &self,
        token: &TokenParts,
        grant: Grant,
        now: Timestamp,
    ) -> Result<(), StateError> {
        let record = TokenRecord { grant, issued_at: now, revoked_at: None };
        let stored = StoredToken { hash: token.digest(), record };
        self.0.write(vec![self.0.create(&key(&token.id), &stored)?]).await?;
        Ok(())
    }

    pub async fn revoke(&self, id: &str, now: Timestamp) -> Result<(), ApiTokenError> {
        let unknown = || ApiTokenError::Unknown(id.to_owned());
        let key = key(&ApiTokenId::parse(id).ok_or_else(unknown)?);
        loop {
            let loaded = self.0.get::<StoredToken>(&key).await?.ok_or_else(unknown)?;
            let revoked = self.revoked(&loaded, now)?.ok_or_else(unknown)?;
            if self.0.write(vec![revoked]).await? {
                return Ok(());
            }
        }
    }

    /// The changes that revoke all tokens of a user.
    pub async fn revoke_all(
        &self,
        user: UserId,
        now: Timestamp,
    ) -> Result<Vec<KeyValueChange>, StateError> {
        let tokens = self.0.list::<StoredToken>(PREFIX).await?;
        let own = tokens.into_iter().filter(|loaded| loaded.value.record.grant.user == user);
        own.filter_map(|loaded| self.revoked(&loaded, now).transpose()).collect()
    }

    /// `None`: the token was revoked before.
    fn revoked(
        &self,
        loaded: &LoadedValue<StoredToken>,
        now: Timestamp,
    ) -> Result<Option<KeyValueChange>, StateError> {
        let StoredToken { hash, record } = &loaded.value;
        if record.revoked_at.is_some() {
            return Ok(None);
        }
        let record = TokenRecord { revoked_at: Some(now), ..record.clone() };
        self.0.store(loaded.key(), Some(loaded), &StoredToken { hash: *hash, record }).map(Some)
    }

    /// Returns all tokens in the order in which they were issued, also revoked ones.
    pub async fn list(&self) -> Result<Vec<ListedToken>, StateError> {
        let tokens = self.0.list::<StoredToken>(PREFIX).await?.into_iter().map(|loaded| {
            let token = loaded.key().strip_prefix(PREFIX).unwrap_or_default().to_owned();
            ListedToken { token, record: loaded.value.record }
        });
        let mut tokens: Vec<_> = tokens.collect();
        tokens.sort_by_key(|token| token.record.issued_at);
        Ok(tokens)
    }

    /// `None`: the token is unknown, wrong or revoked.
    pub async fn find(&self, presented: &TokenParts) -> Result<Option<TokenRecord>, StateError> {
        let loaded = self.0.get::<StoredToken>(&key(&presented.id)).await?;
        let stored = loaded.map(|loaded| loaded.value).filter(|stored| {
            let is_right: bool = presented.digest().0.ct_eq(&stored.hash.0).into();
            is_right && stored.record.revoked_at.is_none()
        });
        Ok(stored.map(|stored| stored.record))
    }
}

fn key(id: &ApiTokenId) -> String {
    format!("{PREFIX}{id}")
}

pub fn role_of(name: &str) -> Option<Role> {
    Role::ALL.into_iter().find(|role| role.name() == name)
}
