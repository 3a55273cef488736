//! Sets up the sign-in for the compliance server's pages, and serves them. The pages are in [`crate::console`].

use std::{net::SocketAddr, sync::Arc};

use ipnet::IpNet;
use serde::Deserialize;
use strongroom_api::{
    config::{Limits, SignInConfig},
    connections::Serving,
    rest::{RateLimits, SignInState},
    sign_in::{GovernanceView, SignIn, SignInParts},
};
use strongroom_credentials::ServiceKind;
use strongroom_secrets::{IfExists, Sealer, Secret, write_durably};
use strongroom_service::{clock, state::ServerState};
use tokio::{net::TcpListener, sync::watch};

use super::{Config, failed};
use crate::{
    ComplianceStore, CustodyClient, Intake,
    console::{Site, router},
};
use anyhow::Result;

/// An empty file in the data directory, which shows that the pages have been served. It is outside the directory with the
/// accounts, so that the server notices if that directory is lost.
const SERVED_MARK: &str = "pages-served";

/// `[console]` in `compliance.toml`.
#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct ConsoleConfig {
    /// Where the pages are served. Default: 127.0.0.1:8506.
    pub(crate) listen: SocketAddr,
    /// The address of these pages in a browser. Its host must differ from the custody server's, so users have one
    /// passkey for each server.
    origin: Option<String>,
    /// The proxies whose `X-Forwarded-For` is believed.
    trusted_proxies: Option<Vec<IpNet>>,
}

impl Default for ConsoleConfig {
    fn default() -> Self {
        Self { listen: ([127, 0, 0, 1], 8506).into(), origin: None, trusted_proxies: None }
    }
}

/// Opens the accounts of the users who can sign in here. The governance configuration says who they are.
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
        clock: Arc::new(clock::now),
        // If the accounts are lost, so is the list of used invitations. Then `SignIn` ends all invitations.
        has_served: served_mark.try_exists()?,
    };
    let ConsoleConfig { listen, origin, trusted_proxies } = config.console.clone();
    let sign_in = SignIn::open(&SignInConfig { origin, trusted_proxies }, listen, parts).await;
    let sign_in = Arc::new(sign_in.map_err(failed)?);
    // Written after the state was first used, so that a crash in the first start ends no invitations.
    write_durably(&served_mark, b"", IfExists::Replace)?;
    // Browsers send a host's cookies to all its ports, so each server would get the other one's sessions.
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

/// Serves the pages and the requests of service accounts until `stop` is true.
pub(crate) async fn serve(
    listener: TcpListener,
    site: Site,
    intake: Intake,
    stop: watch::Receiver<bool>,
) {
    let proxies = site.sign_in_state.sign_in.proxies().to_vec();
    let (_routes, router) = watch::channel(router(site).merge(intake.router()));
    let serving = Serving { listener, router, proxies, limits: Limits::default(), tls: None };
    serving.run(stop).await;
}
