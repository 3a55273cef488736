//! How users and service accounts show who they are: invitations, passkeys, recovery codes, sessions, API tokens and
//! signed requests. The governance configuration says what they may do.

mod callers;
mod ceremony;
mod enrollment;
mod entry;
mod governance_view;
mod passkey;
mod peer;
mod recovery_code;
pub mod request_signature;
mod site;
mod step_up;

pub use callers::PresentedToken;
pub use ceremony::{NewPasskeyQuestion, PasskeyQuestion};
pub use enrollment::Enrolled;
pub use governance_view::GovernanceView;
pub use passkey::CopiedPasskeys;
pub use peer::{Peer, is_proxy};
pub use site::{CSRF_HEADER, Site, SiteError, csrf_token};

use std::{net::SocketAddr, sync::Arc};

use hmac::{Hmac, Mac as _};
use ipnet::IpNet;
use sha2::Sha256;
use strongroom_credentials::{SecretId, ServiceKind};
use strongroom_domain::Timestamp;
use strongroom_secrets::{Sealer, Secret};
use strongroom_service::state::{ServerState, StateError};

use crate::access::{ApiTokens, Nonces, Session, Users};
use crate::{caller::STEP_UP_S, config::SignInConfig, failure::ApiError};

/// Why users can't sign in. The server doesn't start.
#[derive(Debug, thiserror::Error)]
pub enum SignInError {
    #[error(transparent)]
    State(#[from] StateError),
    #[error(transparent)]
    Site(#[from] SiteError),
}

/// Tests have their own clock.
pub type Clock = Arc<dyn Fn() -> Timestamp + Send + Sync>;

/// What signing in needs besides its configuration.
pub struct SignInParts {
    pub service: ServiceKind,
    pub state: ServerState,
    pub sealer: Arc<Sealer>,
    pub governance: GovernanceView,
    pub clock: Clock,
    /// Whether this server has served the log before. Then a new `state` replaces one that is lost.
    pub has_served: bool,
}

/// Clones share everything but the site.
#[derive(Clone)]
pub struct SignIn {
    service: ServiceKind,
    site: Arc<Site>,
    governance: GovernanceView,
    users: Users,
    tokens: ApiTokens,
    nonces: Arc<Nonces>,
    /// The key for pseudonyms of names, from which passkeys are invented, too.
    names_secret: Arc<Secret>,
    /// The public key of invented passkeys.
    nobodys_key: serde_json::Value,
    /// Encrypts the ceremonies that browsers keep.
    sealer: Arc<Sealer>,
    proxies: Vec<IpNet>,
    clock: Clock,
}

/// The session of a request.
#[derive(Clone)]
pub struct CurrentSession {
    pub secret: Arc<SecretId>,
    /// It counts as not stepped up if the request came from another address than the last proof.
    pub session: Session,
}

impl CurrentSession {
    fn stepped_up(&self, now: Timestamp) -> bool {
        self.session.stepped_up_at.is_some_and(|at| now < at.plus_seconds(STEP_UP_S))
    }
}

impl SignIn {
    pub async fn open(
        config: &SignInConfig,
        listens: SocketAddr,
        parts: SignInParts,
    ) -> Result<Self, SignInError> {
        let SignInParts { service, state, sealer, governance, clock, has_served } = parts;
        let site = Self::main_site(service, config, listens)?;
        let proxies = config.trusted_proxies.clone().unwrap_or_default();
        let users = Users(state.clone());
        // The state is new until the secret for names is created below. So after a crash, this is done again.
        if has_served && state.is_new().await? {
            enrollment::end_invitations(&users, &governance, clock()).await?;
        }
        Ok(Self {
            service,
            site: Arc::new(site),
            governance,
            nonces: Arc::new(Nonces::new(clock())),
            names_secret: Arc::new(state.secret("names").await?),
            users,
            tokens: ApiTokens(state),
            nobodys_key: passkey::nobodys_key(),
            sealer,
            proxies,
            clock,
        })
    }

    /// Checks the configuration, and returns the site that it describes.
    pub fn main_site(
        service: ServiceKind,
        config: &SignInConfig,
        listens: SocketAddr,
    ) -> Result<Site, SignInError> {
        let site = Site::new(service, config.origin.as_deref(), listens)?;
        if site.scheme() == "https" && config.trusted_proxies.is_none() {
            return Err(site.without_proxies().into());
        }
        Ok(site)
    }

    /// The same users and passkeys at another address of the server.
    pub fn at_other_address(
        &self,
        origin: Option<&str>,
        listens: SocketAddr,
    ) -> Result<Self, SignInError> {
        let site = self.site.at_other_address(origin, listens)?;
        Ok(Self { site: Arc::new(site), ..self.clone() })
    }

    pub fn site(&self) -> &Site {
        &self.site
    }

    /// The trusted proxies.
    pub fn proxies(&self) -> &[IpNet] {
        &self.proxies
    }

    pub fn now(&self) -> Timestamp {
        (self.clock)()
    }

    /// Derives a value from a name that only the log's servers can compute.
    fn pseudonym(&self, purpose: &str, name: &str) -> Result<Vec<u8>, ApiError> {
        let mut mac = Hmac::<Sha256>::new_from_slice(self.names_secret.expose())
            .map_err(|_length| ApiError::Corrupt("the key for names is corrupt".to_owned()))?;
        mac.update(purpose.as_bytes());
        mac.update(&[0]);
        mac.update(name.as_bytes());
        Ok(mac.finalize().into_bytes().to_vec())
    }
}
