//! API tokens, which have the form `sr1_<id>_<secret>`.
//!
//! They live in the servers' shared state, so a revocation on the command line takes effect on all
//! servers at once. The server looks a token up by its ID and stores only the SHA-256 of its
//! secret, so an attacker can't recover a token from storage.

use std::collections::BTreeSet;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use strongroom_credentials::{ApiTokenId, TokenParts, TokenText};
use strongroom_domain::{ClientId, Digest, Timestamp, UserId, governance::Role, policy::Label};
use strongroom_service::state::{LoadedValue, ServerState, StateError};
use strongroom_store::KeyValueChange;
use subtle::ConstantTimeEq as _;

const PREFIX: &str = "token/";

/// The access that an API token grants.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Grant {
    /// The user on whose behalf the token acts.
    pub user: UserId,
    /// The roles with which the token was issued. The user may have lost some of them since.
    pub roles: BTreeSet<Role>,
    /// The token's restrictions.
    #[serde(flatten)]
    pub bounds: ApiTokenScope,
}

/// The restrictions on an API token, beyond its roles.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct ApiTokenScope {
    /// The clients whose data the token can access, or `None` for all clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clients: Option<BTreeSet<ClientId>>,
    /// The IP ranges from which the token can be used. If empty, any address is allowed.
    pub networks: Vec<IpNet>,
    /// When the token expires, or `None` if it never does.
    pub expires_at: Option<Timestamp>,
}

impl ApiTokenScope {
    /// Returns whether the token has expired at `now`.
    pub fn has_expired(&self, now: Timestamp) -> bool {
        self.expires_at.is_some_and(|expires_at| expires_at <= now)
    }
}

/// An API token as it is listed, without its secret.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct ListedToken {
    /// The token's ID.
    pub token: String,
    /// The token's grant and lifecycle.
    #[serde(flatten)]
    pub record: TokenRecord,
}

/// The stored metadata of an API token.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TokenRecord {
    /// The access that the token grants.
    #[serde(flatten)]
    pub grant: Grant,
    /// What the token is for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<Label>,
    /// When the token was issued.
    pub issued_at: Timestamp,
    /// When the token was revoked, if it was.
    pub revoked_at: Option<Timestamp>,
    /// The ID of the token that succeeds it, if it was rotated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaced_by: Option<String>,
}

#[derive(Serialize, Deserialize)]
struct StoredToken {
    /// SHA-256 of the token's secret.
    hash: Digest,
    #[serde(flatten)]
    record: TokenRecord,
}

/// Why an API token couldn't be issued or revoked.
#[derive(Debug, thiserror::Error)]
pub enum ApiTokenError {
    /// The server's state can't be read or written.
    #[error(transparent)]
    State(#[from] StateError),
    /// No token has this ID, or it is already revoked.
    #[error("there is no token {0}, or it was revoked before")]
    Unknown(String),
    /// The grant has no roles.
    #[error("a token needs at least one role")]
    NoRole,
}

/// The store of all API tokens. Clones share it.
#[derive(Clone)]
pub struct ApiTokens(pub ServerState);

impl ApiTokens {
    /// Issues a token, and returns it with its ID. The secret isn't stored, so it can't be
    /// retrieved later.
    pub async fn issue(
        &self,
        grant: Grant,
        name: Option<Label>,
        now: Timestamp,
    ) -> Result<(TokenText, ApiTokenId), ApiTokenError> {
        if grant.roles.is_empty() {
            return Err(ApiTokenError::NoRole);
        }
        let (text, parts) = TokenText::generate();
        let record =
            TokenRecord { grant, name, issued_at: now, revoked_at: None, replaced_by: None };
        let stored = StoredToken { hash: parts.digest(), record };
        self.0.put(&key(&parts.id), &stored).await?;
        Ok((text, parts.id))
    }

    /// Registers a token that its owner has generated. An existing token with the same ID is left
    /// unchanged, even if it was revoked.
    pub async fn admit(
        &self,
        token: &TokenParts,
        grant: Grant,
        now: Timestamp,
    ) -> Result<(), StateError> {
        let record =
            TokenRecord { grant, name: None, issued_at: now, revoked_at: None, replaced_by: None };
        let stored = StoredToken { hash: token.digest(), record };
        self.0.write(vec![self.0.create(&key(&token.id), &stored)?]).await?;
        Ok(())
    }

    /// Revokes a token. Fails with [`ApiTokenError::Unknown`] if it doesn't exist or is already
    /// revoked.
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

    /// Records that `successor` replaces a token, which then expires at `until` at the latest.
    /// Returns when it expires. Fails with [`ApiTokenError::Unknown`] if it doesn't exist or is
    /// revoked.
    pub async fn retire(
        &self,
        id: &str,
        successor: &ApiTokenId,
        until: Timestamp,
    ) -> Result<Timestamp, ApiTokenError> {
        let unknown = || ApiTokenError::Unknown(id.to_owned());
        let key = key(&ApiTokenId::parse(id).ok_or_else(unknown)?);
        loop {
            let loaded = self.0.get::<StoredToken>(&key).await?;
            let loaded = loaded.filter(|loaded| loaded.value.record.revoked_at.is_none());
            let loaded = loaded.ok_or_else(unknown)?;
            let mut record = loaded.value.record.clone();
            let expires_at = record.grant.bounds.expires_at.map_or(until, |at| at.min(until));
            record.grant.bounds.expires_at = Some(expires_at);
            record.replaced_by = Some(successor.to_string());
            let stored = StoredToken { hash: loaded.value.hash, record };
            if self.0.write(vec![self.0.store(&key, Some(&loaded), &stored)?]).await? {
                return Ok(expires_at);
            }
        }
    }

    /// Returns the changes that revoke all of a user's tokens. The caller must write them.
    pub async fn revoke_all(
        &self,
        user: UserId,
        now: Timestamp,
    ) -> Result<Vec<KeyValueChange>, StateError> {
        let tokens = self.0.list::<StoredToken>(PREFIX).await?;
        let own = tokens.into_iter().filter(|loaded| loaded.value.record.grant.user == user);
        own.filter_map(|loaded| self.revoked(&loaded, now).transpose()).collect()
    }

    /// Returns the change that revokes a token, or `None` if it is already revoked.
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

    /// Returns all tokens, including revoked ones, in the order in which they were issued.
    pub async fn list(&self) -> Result<Vec<ListedToken>, StateError> {
        let tokens = self.0.list::<StoredToken>(PREFIX).await?.into_iter().map(|loaded| {
            let token = loaded.key().strip_prefix(PREFIX).unwrap_or_default().to_owned();
            ListedToken { token, record: loaded.value.record }
        });
        let mut tokens: Vec<_> = tokens.collect();
        tokens.sort_by_key(|token| token.record.issued_at);
        Ok(tokens)
    }

    /// Returns the record of the token with this ID, or `None` if there is none or it is revoked.
    pub async fn unrevoked(&self, id: &str) -> Result<Option<TokenRecord>, StateError> {
        let Some(id) = ApiTokenId::parse(id) else { return Ok(None) };
        let loaded = self.0.get::<StoredToken>(&key(&id)).await?;
        Ok(loaded.map(|loaded| loaded.value.record).filter(|record| record.revoked_at.is_none()))
    }

    /// Returns the record of a presented token, or `None` if it is unknown, has the wrong secret or
    /// is revoked. The [`ApiTokenScope`] isn't checked.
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
