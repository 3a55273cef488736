//! Sets up authentication for the compliance console, and serves it. The pages are in
//! [`crate::console`].

use std::{net::SocketAddr, sync::Arc};

use ipnet::IpNet;
use serde::Deserialize;
use strongroom_api::{
    config::{Limits, SignInConfig, SsoConfig},
    connections::Serving,
    rest::{AccessLog, RateLimits, SignInState},
    sign_in::{Clock, GovernanceView, SignIn, SignInParts},
};
use strongroom_credentials::ServiceKind;
use strongroom_secrets::{IfExists, Sealer, Secret, write_durably};
use strongroom_service::state::ServerState;
use tokio::{net::TcpListener, sync::watch};

use super::{Config, failed};
use crate::{
    ComplianceStore, CustodyClient, Intake,
    console::{Site, router},
};
use anyhow::Result;

/// An empty file that marks that the console has been served before. It is kept outside the
/// accounts directory, so that the server can detect the loss of that directory.
const SERVED_MARK: &str = "pages-served";

/// The `[console]` table: where the compliance console and the intake API are served.
#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct ConsoleConfig {
    /// The IP address and port to listen on. Default: `"127.0.0.1:8506"`.
    pub(crate) listen: SocketAddr,
    /// The console's public origin, such as `https://compliance.example`. Its host must differ from
    /// the custody server's, so users have a separate passkey for each. Default: `http://localhost`
    /// with the port of `listen`.
    origin: Option<String>,
    /// The IP ranges of the reverse proxies whose `X-Forwarded-For` header is trusted. Required if
    /// `origin` uses HTTPS. Default: none.
    trusted_proxies: Option<Vec<IpNet>>,
    /// The OpenID Connect provider for single sign-on. Default: none.
    pub(super) sso: Option<SsoConfig>,
}

impl Default for ConsoleConfig {
    fn default() -> Self {
        Self {
            listen: ([127, 0, 0, 1], 8506).into(),
            origin: None,
            trusted_proxies: None,
            sso: None,
        }
    }
}

/// Opens the console's sign-in accounts. The governance configuration determines who may sign in.
pub(super) async fn open(
    config: &Config,
    passphrase: Secret,
    custody: CustodyClient,
    store: ComplianceStore,
) -> Result<Site> {
    let directory = config.data.join("sign-in");
    let sealer = Arc::new(Sealer::open_or_create(&directory, &passphrase)?);
    let state = ServerState::in_directory(&directory, Arc::clone(&sealer)).await?;
    let log = custody.log();
    let served_mark = config.data.join(SERVED_MARK);
    let parts = SignInParts {
        service: ServiceKind::Compliance,
        state,
        sealer,
        governance: GovernanceView::new(move |see| log.read(see)),
        clock: Clock::system(),
        // If the accounts are lost, so is the list of used invitations, and `SignIn` then
        // invalidates all invitations.
        has_served: served_mark.try_exists()?,
    };
    let ConsoleConfig { listen, origin, trusted_proxies, sso } = config.console.clone();
    let sign_in = SignIn::open(&SignInConfig { origin, trusted_proxies, sso }, listen, parts).await;
    let sign_in = Arc::new(sign_in.map_err(failed)?);
    // Written after the state is first used, so that a crash during the first start doesn't
    // invalidate the invitations.
    write_durably(&served_mark, b"", IfExists::Replace)?;
    // Browsers send a host's cookies to all of its ports, so on a shared host each server would
    // receive the other's sessions.
    sign_in.site().require_other_host(&config.server).map_err(failed)?;
    let rates = Arc::new(RateLimits::new(&Limits::default()));
    let name = config.travel_rule.as_ref().map(|travel| travel.name.to_string());
    Ok(Site {
        sign_in_state: SignInState { sign_in, rates },
        custody,
        store,
        server: config.server.trim_end_matches('/').into(),
        name: name.unwrap_or_default().into(),
        list_entries: Arc::default(),
    })
}

/// Serves the console and the intake API until `stop` is `true`.
pub(crate) async fn serve(
    listener: TcpListener,
    site: Site,
    intake: Intake,
    access_log: AccessLog,
    stop: watch::Receiver<bool>,
) {
    let proxies = site.sign_in_state.sign_in.proxies().to_vec();
    let (_routes, router) = watch::channel(access_log.record(router(site).merge(intake.router())));
    let serving = Serving { listener, router, proxies, limits: Limits::default(), tls: None };
    serving.run(stop).await;
}
