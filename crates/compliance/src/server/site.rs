//! Sets up the sign-in for the compliance server's pages, and serves them. The pages are in [`crate::pages`].

use std::{net::SocketAddr, path::Path, sync::Arc};

use ipnet::IpNet;
use serde::Deserialize;
use strongroom_api::{
    access::Program,
    clock,
    config::{Limits, SignInConfig},
    connections::Serving,
    rest::{Entrance, RateLimits},
    sign_in::{CharterFacts, SignIn, SignInParts},
    state::ServerState,
};
use strongroom_secrets::{Existing, Sealer, Secret, write_durably};
use strongroom_store::{LogLocation, Options};
use tokio::{net::TcpListener, sync::watch};

use crate::{
    Custody, Intake,
    pages::{Site, router},
    private::Store,
    travel::Ids,
};

/// An empty file in the data directory, which shows that the pages have been served. It is outside the folder with the
/// accounts, so that the server notices if that folder is lost.
const SERVED_MARK: &str = "pages-served";

/// `[pages]` in `compliance.toml`.
#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct PagesConfig {
    /// Where the pages are served. Default: 127.0.0.1:8506.
    pub(crate) listen: SocketAddr,
    /// The address of these pages in a browser. Its host must differ from the custody server's, so people have one
    /// passkey for each server.
    origin: Option<String>,
    /// The proxies whose `X-Forwarded-For` is believed.
    trusted_proxies: Option<Vec<IpNet>>,
}

impl Default for PagesConfig {
    fn default() -> Self {
        Self { listen: ([127, 0, 0, 1], 8506).into(), origin: None, trusted_proxies: None }
    }
}

/// What the pages share with the rest of the compliance server.
#[derive(Clone, Copy)]
pub(crate) struct SiteParts<'a> {
    pub(crate) data: &'a Path,
    pub(crate) passphrase: &'a Secret,
    pub(crate) custody: &'a Custody,
    pub(crate) store: &'a Arc<Store>,
    /// The custody server's origin.
    pub(crate) server: &'a str,
    /// The institution's name.
    pub(crate) name: &'a str,
}

impl PagesConfig {
    /// Opens the accounts of the people who can sign in here. The charter says who they are.
    pub(crate) async fn open(&self, parts: SiteParts<'_>) -> Result<Site, String> {
        let SiteParts { data, passphrase, custody, store, server, name } = parts;
        let failed = |error: &dyn ToString| error.to_string();
        let folder = data.join("sign-in");
        let sealer = Sealer::open_or_create(&folder, passphrase);
        let sealer = Arc::new(sealer.map_err(|error| failed(&error))?);
        let config = SignInConfig {
            origin: self.origin.clone(),
            trusted_proxies: self.trusted_proxies.clone(),
        };
        // The location only tells `ServerState` to use SQLite. This server writes no log, so `log.db` is never opened.
        let location = LogLocation::Sqlite(folder.join("log.db"));
        let file = folder.join("state.db");
        let options = Options::default();
        let state = ServerState::open(&location, &options, &file, Arc::clone(&sealer)).await;
        let state = state.map_err(|error| failed(&error))?;
        let log = custody.log();
        let served_mark = data.join(SERVED_MARK);
        let parts = SignInParts {
            program: Program::Compliance,
            state,
            sealer,
            charter: CharterFacts::new(move |see| log.read(see)),
            clock: Arc::new(clock::now),
            // If the accounts are lost, so is the list of used invitations. Then `SignIn` ends all invitations.
            has_served: served_mark.try_exists().map_err(|error| failed(&error))?,
        };
        let sign_in = SignIn::open(&config, self.listen, parts).await;
        let sign_in = Arc::new(sign_in.map_err(|error| failed(&error))?);
        // Written after the state was first used, so that a crash in the first start ends no invitations.
        write_durably(&served_mark, b"", Existing::Replace).map_err(|error| failed(&error))?;
        // Browsers send a host's cookies to all its ports, so each server would get the other one's sessions.
        sign_in.site().require_other_host(server).map_err(|error| failed(&error))?;
        let rates = Arc::new(RateLimits::new(&Limits::default()));
        Ok(Site {
            entrance: Entrance { sign_in, rates },
            custody: custody.clone(),
            store: Arc::clone(store),
            ids: Arc::new(Ids::open(data).map_err(|error| failed(&error))?),
            folder: data.to_owned(),
            server: server.trim_end_matches('/').into(),
            name: name.into(),
            list_entries: Arc::default(),
        })
    }
}

/// Serves the pages and the requests of machines until `stop` is true.
pub(crate) async fn serve(
    listener: TcpListener,
    site: Site,
    intake: Intake,
    stop: watch::Receiver<bool>,
) {
    let proxies = site.entrance.sign_in.proxies().to_vec();
    let (_routes, router) = watch::channel(router(site).merge(intake.router()));
    let serving = Serving { listener, router, proxies, limits: Limits::default(), tls: None };
    serving.run(stop).await;
}
