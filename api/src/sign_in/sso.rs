//! Single sign-on (SSO) with OpenID Connect. The provider isn't trusted with funds, so its session
//! is read-only until the user *steps up*: authenticates again with their own passkey.
//!
//! The provider redirects to the sign-in page, whose script finishes the sign-in with a same-origin
//! request. The session cookie can therefore stay `SameSite=Strict`. The script keeps the
//! *ceremony* (the encrypted state of the sign-in) in its tab's `sessionStorage`, which binds the
//! provider's response to the browser that began.

use std::net::IpAddr;

use axum::http::HeaderMap;
use serde::{Deserialize, Serialize};
use strongroom_domain::{Timestamp, UserId};
use subtle::ConstantTimeEq as _;
use utoipa::ToSchema;

use super::{
    SignIn,
    ceremony::{Ceremony, OpenCeremony},
    provider::{Provider, ProviderError},
};
use crate::{
    access::{AuthenticationEventKind as Kind, Credentials, MAX_S, Method, Session, SignedIn},
    failure::ApiError,
    reasons,
};

/// The most sessions without a step-up that a user can have from single sign-on. Without a limit, a
/// compromised provider could inflate the stored value that all of the user's requests read.
const MAX_SESSIONS: usize = 8;
/// The longest subject (OpenID Connect Core, section 2), and the longest logged error.
const MAX_SUBJECT_CHARS: usize = 255;
const MAX_LOGGED_CHARS: usize = 500;

/// Whether a service offers single sign-on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SsoMode {
    /// No provider is configured.
    Off,
    /// Users choose between the provider and their passkey.
    Optional,
    /// Every session must begin at the provider.
    Required,
}

/// The start of a single sign-on.
#[derive(Serialize, ToSchema)]
pub struct SsoRedirect {
    /// The opaque state of the sign-in. Send it back with the provider's response within five
    /// minutes.
    pub ceremony: String,
    /// The provider's page on which the user authenticates.
    #[schema(example = "https://login.example/authorize?response_type=code")]
    pub url: String,
}

/// The identity provider's response, from the query of the redirect URI.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SsoResponse {
    /// `ceremony` of the previous response.
    ceremony: String,
    /// The `state` parameter.
    #[schema(example = "q1VTZk3mXw8Yt0cWqVhZ3m")]
    state: String,
    /// The `code` parameter. Null if the provider returned an error.
    #[schema(example = "SplxlOBeZQQYbYS6WxSbIA")]
    code: Option<String>,
}

// The console's `strongroom.js` sends these fields.
strongroom_api_types::pin_fields! { SsoResponse { ceremony, state, code } }

/// The user and the time of the single sign-on that a new session rests on. It is `None` unless
/// single sign-on is required.
#[derive(Clone, Copy)]
pub(super) struct Admission(Option<(UserId, Timestamp)>);

impl Admission {
    /// Returns the [`Session::sso_at`] for a new session of `user`. Fails if the provider has
    /// authenticated another user.
    pub(super) fn sso_at(self, user: UserId) -> Result<Option<Timestamp>, ApiError> {
        match self.0 {
            Some((admitted, _)) if admitted != user => Err(ApiError::SsoRequired),
            admission => Ok(admission.map(|(_, at)| at)),
        }
    }
}

impl From<ProviderError> for ApiError {
    /// Logs the details, and gives the caller a fixed text.
    fn from(error: ProviderError) -> Self {
        let reason: String = error.to_string().chars().take(MAX_LOGGED_CHARS).collect();
        tracing::warn!(?reason, "single sign-on failed");
        if matches!(error, ProviderError::Rejected(_)) {
            return Self::SsoFailed;
        }
        let reason = "single sign-on is unavailable: try again, or ask the operator to check the server's log";
        Self::Unavailable(reason.to_owned())
    }
}

/// Makes a subject safe to show and to log: one word, without markup or invisible characters.
fn printable(subject: &str) -> String {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_.|@:=+".contains(letter);
    let letters = subject.chars().take(MAX_SUBJECT_CHARS);
    letters.map(|letter| if is_plain(letter) { letter } else { '?' }).collect()
}

impl SignIn {
    /// Returns whether single sign-on is offered or required.
    pub fn sso_mode(&self) -> SsoMode {
        match &self.provider {
            None => SsoMode::Off,
            Some(provider) if provider.config.required => SsoMode::Required,
            Some(_) => SsoMode::Optional,
        }
    }

    fn provider(&self) -> Result<&Provider, ApiError> {
        self.provider.as_deref().ok_or_else(|| ApiError::Missing(reasons::sso_not_configured()))
    }

    /// Begins a single sign-on, and returns where to send the browser.
    pub async fn begin_sso(&self) -> Result<SsoRedirect, ApiError> {
        let (url, request) = self.provider()?.authorize(self.site.sign_in_page()).await?;
        Ok(SsoRedirect { ceremony: self.begin_ceremony(Ceremony::Sso(request))?, url: url.into() })
    }

    /// Verifies the response to [`Self::begin_sso`], and starts a read-only session.
    pub async fn finish_sso(
        &self,
        response: SsoResponse,
        from: IpAddr,
    ) -> Result<SignedIn, ApiError> {
        let provider = self.provider()?;
        let rejected = |user, error: ApiError| {
            if !matches!(error, ApiError::Unavailable(_)) {
                self.record(Kind::SsoRejected, user, from);
            }
            error
        };
        let subject = self.verified_subject(provider, response).await;
        let subject = subject.map_err(|error| rejected(None, error.into()))?;
        let mapped = provider.subjects()?.remove(&subject);
        // Service accounts and former users have no roles.
        let Some(user) = mapped.filter(|user| self.governance.roles(*user).is_some()) else {
            let subject = printable(&subject);
            tracing::warn!(subject, %from, "single sign-on failed: the subject belongs to no user");
            return Err(rejected(mapped, ApiError::SsoSubjectUnknown { subject }));
        };
        self.governance.check_not_suspended(user).map_err(|refusal| {
            tracing::warn!(%user, %from, "single sign-on failed: the user is suspended");
            rejected(Some(user), refusal.into())
        })?;
        let now = self.now();
        let begin = |credentials: &mut Credentials| {
            let mut earlier = credentials.sessions(now);
            earlier.retain(|session| session.method == Method::Sso);
            let evicted = earlier.get(MAX_SESSIONS - 1..).unwrap_or_default();
            credentials.end_sessions(|session| evicted.contains(session));
            let sso_at = Some(now);
            Ok::<_, ApiError>(credentials.begin_session(user, Method::Sso, None, sso_at, from, now))
        };
        let signed_in = self.users.change(user, now, begin).await?;
        self.record(Kind::SsoUsed, Some(user), from);
        tracing::info!(%user, session = %signed_in.session.id, %from, "signed in with single sign-on");
        Ok(signed_in)
    }

    /// Returns the subject that the provider has authenticated. A replayed response fails, because
    /// the provider redeems a code only once (RFC 6749, section 4.1.2).
    async fn verified_subject(
        &self,
        provider: &Provider,
        response: SsoResponse,
    ) -> Result<String, ProviderError> {
        let rejected = |reason: &str| ProviderError::Rejected(reason.to_owned());
        let Some(OpenCeremony { ceremony: Ceremony::Sso(request), .. }) =
            self.open_ceremony(&response.ceremony)
        else {
            return Err(rejected("this browser began no sign-in in the last five minutes"));
        };
        if !bool::from(request.state.secret().as_bytes().ct_eq(response.state.as_bytes())) {
            return Err(rejected("the response belongs to another sign-in"));
        }
        let code = response.code.ok_or_else(|| rejected("the provider returned no code"))?;
        provider.redeem(request, code).await
    }

    /// Fails if every session must begin at the provider.
    pub(super) fn require_optional_sso(&self) -> Result<(), ApiError> {
        if self.sso_mode() == SsoMode::Required { Err(ApiError::SsoRequired) } else { Ok(()) }
    }

    /// Returns whether the current settings admit a session, which may have begun under others.
    pub(super) fn sso_admits(&self, session: &Session, now: Timestamp) -> bool {
        match self.sso_mode() {
            // Removing a compromised provider must disable its sessions.
            SsoMode::Off => session.method != Method::Sso,
            SsoMode::Optional => true,
            // Counting from the single sign-on keeps a user from prolonging it with recovery codes.
            SsoMode::Required => session.sso_at.is_some_and(|at| now < at.plus_seconds(MAX_S)),
        }
    }

    /// Checks a request that presents an invitation or a recovery code. If single sign-on is
    /// required, the request must already have a session.
    pub(super) async fn admission(
        &self,
        headers: &HeaderMap,
        from: IpAddr,
    ) -> Result<Admission, ApiError> {
        if self.sso_mode() != SsoMode::Required {
            return Ok(Admission(None));
        }
        let (current, _) = self.by_session(headers, from).await?.ok_or(ApiError::SsoRequired)?;
        Ok(Admission(current.session.sso_at.map(|at| (current.session.user, at))))
    }
}
