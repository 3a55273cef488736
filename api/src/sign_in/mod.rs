//! Authentication of users and service accounts: invitations, passkeys, recovery codes, single
//! sign-on, sessions, API tokens and signed requests. Their roles come from the governance
//! configuration.

mod callers;
mod ceremony;
mod clock;
mod enrollment;
mod entry;
mod governance_view;
mod monitor;
mod passkey;
mod peer;
mod provider;
mod recovery_code;
pub mod request_signature;
mod site;
mod sso;
mod step_up;

pub use callers::PresentedToken;
pub use ceremony::{NewPasskeyQuestion, PasskeyQuestion};
pub use clock::Clock;
pub use enrollment::Enrolled;
pub use governance_view::GovernanceView;
pub use monitor::AuthenticationMonitor;
pub use passkey::CopiedPasskeys;
pub use peer::{Peer, is_proxy};
pub use provider::ProviderError;
pub use site::{CSRF_HEADER, Site, SiteError, csrf_token};
pub use sso::{SsoMode, SsoRedirect, SsoResponse};

use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use hmac::{Hmac, KeyInit as _, Mac as _};
use ipnet::IpNet;
use sha2::Sha256;
use strongroom_credentials::{SecretId, ServiceKind};
use strongroom_domain::{Timestamp, UserId};
use strongroom_secrets::{Sealer, Secret};
use strongroom_service::state::{ServerState, StateError};
use uuid::Uuid;

use self::provider::Provider;
use crate::access::{
    ApiTokens, AuthenticationEvent, AuthenticationEventKind, AuthenticationLog, Nonces, Session,
    Users,
};
use crate::{caller::STEP_UP_S, config::SignInConfig, failure::ApiError};

/// Why authentication couldn't be set up. The server doesn't start without it.
#[derive(Debug, thiserror::Error)]
pub enum SignInError {
    /// The server's state can't be read or written.
    #[error(transparent)]
    State(#[from] StateError),
    /// The origin or proxy configuration is invalid.
    #[error(transparent)]
    Site(#[from] SiteError),
    /// The single sign-on configuration is invalid.
    #[error(transparent)]
    Sso(#[from] ProviderError),
}

/// The dependencies of [`SignIn`], other than its configuration.
pub struct SignInParts {
    /// The service that users sign in to.
    pub service: ServiceKind,
    /// The store for credentials, sessions and API tokens.
    pub state: ServerState,
    /// Encrypts the WebAuthn ceremonies that are handed to browsers.
    pub sealer: Arc<Sealer>,
    /// The source of users, roles and service accounts.
    pub governance: GovernanceView,
    /// The clock against which sessions, API tokens and signatures expire.
    pub clock: Clock,
    /// Whether this server has served the log before. If so, a new `state` means that the previous
    /// one was lost.
    pub has_served: bool,
}

/// Authenticates users and service accounts at one [`Site`]. Clones share everything but the site.
#[derive(Clone)]
pub struct SignIn {
    service: ServiceKind,
    site: Arc<Site>,
    governance: GovernanceView,
    users: Users,
    tokens: ApiTokens,
    events: AuthenticationLog,
    nonces: Arc<Nonces>,
    /// The random value that request signatures must have as their `tag`. Only this process has
    /// it, so `nonces` has every nonce that was ever accepted with it.
    signature_tag: Arc<str>,
    /// The HMAC key for the pseudonyms of user names, from which decoy passkeys are also derived.
    names_secret: Arc<Secret>,
    /// The public key of the decoy passkeys.
    decoy_public_key: serde_json::Value,
    /// Encrypts the ceremonies that are handed to browsers.
    sealer: Arc<Sealer>,
    /// The identity provider for single sign-on.
    provider: Option<Arc<Provider>>,
    proxies: Vec<IpNet>,
    clock: Clock,
}

/// The session that authenticated a request.
#[derive(Clone)]
pub struct CurrentSession {
    /// The secret from the session cookie.
    pub secret: Arc<SecretId>,
    /// The stored session. Its step-up (a recent authentication with a passkey) is cleared if the
    /// request came from a different IP address than the last authentication.
    pub session: Session,
}

impl CurrentSession {
    fn stepped_up(&self, now: Timestamp) -> bool {
        self.session.stepped_up_at.is_some_and(|at| now < at.plus_seconds(STEP_UP_S))
    }
}

impl SignIn {
    /// Sets up authentication for a server that listens on `listens`. If the server's state was
    /// lost, this also invalidates all existing invitations.
    pub async fn open(
        config: &SignInConfig,
        listens: SocketAddr,
        parts: SignInParts,
    ) -> Result<Self, SignInError> {
        let SignInParts { service, state, sealer, governance, clock, has_served } = parts;
        let site = Self::main_site(service, config, listens)?;
        let proxies = config.trusted_proxies.clone().unwrap_or_default();
        let users = Users(state.clone());
        // A new state on a server that has run before means that the old one was lost. The state
        // counts as new until `names_secret` is created below, so this step is repeated after a
        // crash.
        if has_served && state.is_new().await? {
            enrollment::end_invitations(&users, &governance, clock.now()).await?;
        }
        Ok(Self {
            service,
            site: Arc::new(site),
            governance,
            nonces: Arc::default(),
            signature_tag: Uuid::new_v4().simple().to_string().into(),
            names_secret: Arc::new(state.secret("names").await?),
            users,
            events: AuthenticationLog::open(state.clone(), clock.now()).await?,
            tokens: ApiTokens(state),
            decoy_public_key: passkey::decoy_public_key(),
            sealer,
            provider: config.sso.as_ref().map(Provider::new).transpose()?.map(Arc::new),
            proxies,
            clock,
        })
    }

    /// Validates the configuration, and returns the site that it describes.
    pub fn main_site(
        service: ServiceKind,
        config: &SignInConfig,
        listens: SocketAddr,
    ) -> Result<Site, SignInError> {
        let site = Site::new(service, config.origin.as_deref(), listens)?;
        if site.scheme() == "https" && config.trusted_proxies.is_none() {
            return Err(site.without_proxies().into());
        }
        config.sso.as_ref().map(Provider::new).transpose()?;
        Ok(site)
    }

    /// Returns a copy for another listen address of the same server, with the same users and
    /// passkeys.
    pub fn at_other_address(
        &self,
        origin: Option<&str>,
        listens: SocketAddr,
    ) -> Result<Self, SignInError> {
        let site = self.site.at_other_address(origin, listens)?;
        Ok(Self { site: Arc::new(site), ..self.clone() })
    }

    /// Returns the site at which this instance authenticates callers.
    pub fn site(&self) -> &Site {
        &self.site
    }

    /// Returns the IP ranges of the trusted proxies.
    pub fn proxies(&self) -> &[IpNet] {
        &self.proxies
    }

    /// Returns the current time of the configured [`Clock`].
    pub fn now(&self) -> Timestamp {
        self.clock.now()
    }

    /// Returns the log of sign-ins and rejected credentials.
    pub const fn authentication_log(&self) -> &AuthenticationLog {
        &self.events
    }

    /// Returns an event that is happening now. It names `user` only if they are enrolled, so that
    /// strangers can't fill the authentication log with IDs of their choice.
    fn event(
        &self,
        kind: AuthenticationEventKind,
        user: Option<UserId>,
        from: IpAddr,
    ) -> AuthenticationEvent {
        let is_enrolled = |user: &UserId| {
            self.governance.roles(*user).is_some()
                || self.governance.service_account(*user).is_some()
        };
        let event = AuthenticationEvent::new(kind, self.now());
        AuthenticationEvent { user: user.filter(is_enrolled), address: Some(from), ..event }
    }

    /// Records an event in the authentication log.
    pub(crate) fn record(&self, kind: AuthenticationEventKind, user: Option<UserId>, from: IpAddr) {
        self.events.record(self.event(kind, user, from));
    }

    /// Returns an HMAC of a name, which only the servers of this log can compute.
    fn pseudonym(&self, purpose: &str, name: &str) -> Result<Vec<u8>, ApiError> {
        let mut mac = Hmac::<Sha256>::new_from_slice(self.names_secret.expose())
            .map_err(|_length| ApiError::Corrupt("the key for names is corrupt".to_owned()))?;
        mac.update(purpose.as_bytes());
        mac.update(&[0]);
        mac.update(name.as_bytes());
        Ok(mac.finalize().into_bytes().to_vec())
    }
}
