//! Authenticates a request by its API token, session cookie or service account signature. Errors
//! don't reveal which check failed; only the server's log does.

use std::{net::IpAddr, sync::Arc};

use axum::http::{HeaderMap, request};
use ed25519_dalek::VerifyingKey;
use strongroom_credentials::{ServiceKind, TokenParts};
use strongroom_domain::governance::ServiceAccount;

use super::{
    CurrentSession, SignIn,
    request_signature::{ClaimedSignature, SignableRequest},
    site::Cookie,
};
use crate::access::{
    AuthenticationEvent, AuthenticationEventKind as Kind, CredentialUse, Method, TokenRecord,
    allows,
};
use crate::{
    authorization::token_roles,
    caller::{Caller, Credential},
    failure::{ApiError, SignatureError},
};

/// Marks a request that a page sends in the background, without any user action. It doesn't reset
/// the session's idle timeout, so an unattended screen still signs out.
const BACKGROUND_HEADER: &str = "strongroom-background";

/// The hash of an API token, and the IP address that presented it. A WebSocket keeps this in order
/// to revalidate the token.
#[derive(Clone)]
pub struct PresentedToken {
    token: Arc<TokenParts>,
    from: IpAddr,
}

impl PresentedToken {
    /// Parses an API token that was sent by `from`. Returns `None` if it is malformed.
    pub fn new(token: &str, from: IpAddr) -> Option<Self> {
        Some(Self { token: Arc::new(TokenParts::read(token)?), from })
    }

    /// Parses an `Authorization` header such as `Bearer sr1_…`. The scheme is case-insensitive (RFC
    /// 9110, section 11.1).
    pub fn bearer(field: &str, from: IpAddr) -> Option<Self> {
        let (scheme, token) = field.split_once(' ')?;
        let token = token.trim_start_matches(' ');
        if scheme.eq_ignore_ascii_case("bearer") { Self::new(token, from) } else { None }
    }
}

impl SignIn {
    /// Authenticates an API token. The caller gets those of the token's roles that its user still
    /// has.
    ///
    /// # Errors
    ///
    /// [`ApiError::Unauthenticated`] if the token is unknown, revoked or expired, is used from
    /// outside its IP ranges, or belongs to a former user.
    pub async fn by_token(&self, presented: &PresentedToken) -> Result<Caller, ApiError> {
        let from = presented.from;
        let record = self.tokens.find(&presented.token).await?;
        let Some(TokenRecord { grant, issued_at, .. }) = record else {
            self.record(Kind::InvalidToken, None, from);
            return Err(ApiError::Unauthenticated);
        };
        let token = presented.token.id.clone();
        let rejected = |kind| {
            let event = self.event(kind, Some(grant.user), from);
            self.events.record(AuthenticationEvent { token: Some(token.to_string()), ..event });
            ApiError::Unauthenticated
        };
        if grant.bounds.has_expired(self.now()) {
            tracing::warn!(%token, %from, "rejected an expired API token");
            return Err(rejected(Kind::LapsedCredential));
        }
        if !allows(&grant.bounds.networks, from) {
            tracing::warn!(%token, %from, "rejected an API token from outside its allowed IP ranges");
            return Err(rejected(Kind::OutsideAllowlist));
        }
        // A mirror (a read replica) forwards writes under its service account, so the tokens that
        // it issues belong to that account.
        let as_service_account = || {
            let account = self.governance.service_account(grant.user)?;
            (self.service == ServiceKind::Mirror).then_some(account.roles)
        };
        let roles = self.governance.roles(grant.user).or_else(as_service_account);
        let roles = roles.ok_or_else(|| rejected(Kind::LapsedCredential))?;
        let roles = token_roles(&grant.roles, &roles);
        // A token that predates a suspension may be stolen, so it is revoked when the suspension
        // ends, unless the quorum keeps it. During the suspension, it still works for recovery
        // proposals such as the user's reinstatement, because a suspended user can't create another
        // token.
        let standing = self.governance.standing(grant.user, issued_at);
        if standing.is_revoked {
            tracing::warn!(%token, %from, "rejected an API token from before its user's suspension");
            return Err(rejected(Kind::LapsedCredential));
        }
        let at = self.now();
        self.events.record_use(token.to_string(), CredentialUse { at, address: from });
        let via = Credential::Token(token);
        let clients = grant.bounds.clients;
        let caller = Caller { user: grant.user, roles, suspended_roles: None, clients, via, at };
        Ok(standing.apply(caller))
    }

    /// Authenticates a request by its session cookie. Returns `None` if it has no valid session.
    ///
    /// Users roam between networks, so a session survives a change of IP address. The user must
    /// then step up (authenticate again with a passkey) before any sensitive operation.
    pub async fn by_session(
        &self,
        headers: &HeaderMap,
        from: IpAddr,
    ) -> Result<Option<(CurrentSession, Caller)>, ApiError> {
        let Some(Cookie { user, secret }) = self.site().presented(headers) else {
            return Ok(None);
        };
        let now = self.now();
        let session = if headers.contains_key(BACKGROUND_HEADER) {
            self.users.get(user).await?.session(&secret, now).cloned()
        } else {
            self.users.session(user, &secret, now).await?
        };
        let Some(mut session) = session else { return Ok(None) };
        let Some(roles) = self.governance.roles(session.user) else { return Ok(None) };
        let standing = self.governance.standing(session.user, session.began_at);
        if standing.predates_suspension || standing.is_revoked || !self.sso_admits(&session, now) {
            return Ok(None);
        }
        let invitation = session.invitation.filter(|_| session.method == Method::Invitation);
        if invitation.is_some_and(|hash| self.governance.invited(&hash) != Some(session.user)) {
            // A quorum has replaced the invitation, because it was lost or stolen.
            return Ok(None);
        }
        if session.address != from && session.stepped_up_at.take().is_some() {
            tracing::debug!(session = %session.id, %from, "a session is used from another address");
        }
        let via = match session.method {
            Method::Passkey => Credential::Session { stepped_up_at: session.stepped_up_at },
            Method::RecoveryCode | Method::Invitation | Method::Sso => Credential::Guest,
        };
        let caller = Caller {
            user: session.user,
            roles,
            suspended_roles: None,
            clients: None,
            via,
            at: now,
        };
        Ok(Some((CurrentSession { secret: Arc::new(secret), session }, standing.apply(caller))))
    }

    /// Authenticates a service account by its request signature. The code that reads the body must
    /// still check it against the signed digest.
    pub fn by_signature(&self, request: &request::Parts, from: IpAddr) -> Result<Caller, ApiError> {
        let now = self.now();
        let invalid = |account, error| {
            self.record(Kind::InvalidSignature, account, from);
            ApiError::RequestSignature(error)
        };
        let claimed =
            ClaimedSignature::read(&request.headers, now).map_err(|error| invalid(None, error))?;
        let account = Some(claimed.service_account);
        let refused_as = |kind, reason: &'static str| {
            tracing::warn!(service_account = %claimed.service_account, %from, reason, "refused a signed request");
            self.record(kind, account, from);
            ApiError::RequestSignature(SignatureError::Unauthorized)
        };
        let refused = |reason| refused_as(Kind::InvalidSignature, reason);
        let service_account = self.governance.service_account(claimed.service_account);
        let service_account = service_account
            .ok_or_else(|| refused("the governance configuration has no such service account"))?;
        let key = VerifyingKey::try_from(service_account.key.0.as_slice());
        let key = key.map_err(|_| refused("the service account's key can't be read"))?;
        let parts = SignableRequest {
            method: &request.method,
            scheme: self.site().scheme(),
            authority: self.site().authority(),
            uri: &request.uri,
            headers: &request.headers,
        };
        claimed.verify(&key, &parts).map_err(|error| {
            if error == SignatureError::Unauthorized {
                refused("the signature is wrong")
            } else {
                invalid(account, error)
            }
        })?;
        if now >= service_account.expires_at {
            return Err(refused_as(
                Kind::LapsedCredential,
                "the service account's key has expired",
            ));
        }
        if self.governance.standing(service_account.id, now).is_suspended {
            return Err(refused_as(Kind::LapsedCredential, "the service account is suspended"));
        }
        let ranges: Result<Vec<_>, _> =
            service_account.networks.iter().map(|text| text.parse()).collect();
        if !ranges.is_ok_and(|ranges| allows(&ranges, from)) {
            return Err(refused_as(
                Kind::OutsideAllowlist,
                "the service account may not use this address",
            ));
        }
        self.accept_signature(claimed, service_account, from)
    }

    /// Rejects a replay of a valid signature, or returns its caller. The errors can be specific,
    /// because the sender has proved that it holds the key.
    fn accept_signature(
        &self,
        claimed: ClaimedSignature,
        service_account: ServiceAccount,
        from: IpAddr,
    ) -> Result<Caller, ApiError> {
        let now = self.now();
        // Nonces are kept in memory, so a request that was signed for another process could be a
        // replay.
        if claimed.tag.as_deref() != Some(&*self.signature_tag) {
            return Err(ApiError::SignatureTagOutdated { tag: self.signature_tag.to_string() });
        }
        // This comes last, so that an attacker can't use up the service account's nonces.
        if !self.nonces.take(claimed.service_account, claimed.nonce, claimed.expires, now) {
            self.record(Kind::InvalidSignature, Some(service_account.id), from);
            return Err(ApiError::RequestSignature(SignatureError::NonceReused));
        }
        let used = CredentialUse { at: now, address: from };
        self.events.record_use(service_account.id.to_string(), used);
        let scopes = service_account.scopes.iter().map(ToString::to_string).collect();
        let via = Credential::ServiceAccount { scopes };
        Ok(Caller {
            user: claimed.service_account,
            roles: service_account.roles,
            suspended_roles: None,
            clients: None,
            via,
            at: now,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::PresentedToken;

    #[test]
    fn an_authorization_scheme_may_be_written_in_any_case() {
        let token = format!("sr1_{:016}_{:064}", 7, 7);
        let read = |before: &str| {
            PresentedToken::bearer(&format!("{before}{token}"), "192.0.2.1".parse().unwrap())
                .is_some()
        };
        for before in ["Bearer ", "bearer ", "BEARER  "] {
            assert!(read(before), "{before}");
        }
        for before in ["", "Basic ", "Bearer"] {
            assert!(!read(before), "{before}");
        }
    }
}
