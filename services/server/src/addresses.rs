//! The server's listeners and their routes. The main listener serves everything except the console
//! sections that are configured with their own address.

use std::{iter::once, net::SocketAddr, sync::Arc, time::Duration};

use axum::{Router, routing::get};
use strongroom_api::{
    application::Application,
    config::Config,
    connections::Serving,
    failure::ApiError,
    rest::{self, AccessLog, Problem, ServerAddress, Shared},
    sign_in::SignIn,
};
use strongroom_console::site::{graph, router};
use strongroom_store::Position;
use tokio::{net::TcpListener, sync::watch, task::JoinHandle};

use crate::ServeError;

/// How long in-flight requests may continue during shutdown.
const FINISH_TIMEOUT: Duration = Duration::from_secs(10);

/// All addresses on which the server listens.
pub(super) struct ListeningAddresses {
    /// Serves everything that has no dedicated address.
    main: ListeningAddress,
    sections: Vec<Section>,
    /// Connections close when this is set to `true` or dropped.
    stop: watch::Sender<bool>,
}

/// A console section with its own address.
struct Section {
    /// The section's name in the navigation.
    name: &'static str,
    /// The configured origin, if any.
    origin: Option<String>,
    listening: ListeningAddress,
}

struct ListeningAddress {
    address: SocketAddr,
    /// The current routes, which are replaced once the server has replayed its log.
    routes: watch::Sender<Router>,
    serving: JoinHandle<()>,
}

impl ListeningAddress {
    async fn listen(
        address: SocketAddr,
        config: &Config,
        routes: Router,
        stopping: watch::Receiver<bool>,
    ) -> Result<Self, ServeError> {
        let failed = |source| ServeError::Listen { address, source };
        let listener = TcpListener::bind(address).await.map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?;
        if !address.ip().is_loopback() {
            tracing::warn!(%address, "listening without TLS on a non-loopback address, so credentials are sent in cleartext: put a TLS proxy in front");
        }
        let (routes, current_routes) = watch::channel(routes);
        let proxies = config.sign_in.trusted_proxies.clone().unwrap_or_default();
        let limits = config.limits.clone();
        let serving = Serving { listener, router: current_routes, proxies, limits, tls: None };
        Ok(Self { address, routes, serving: tokio::spawn(serving.run(stopping)) })
    }
}

impl ListeningAddresses {
    /// Binds all addresses. Each serves `routes` until [`Self::open`] is called.
    pub(super) async fn listen(config: &Config, routes: &Router) -> Result<Self, ServeError> {
        let (stop, stopping) = watch::channel(false);
        let listen =
            |address| ListeningAddress::listen(address, config, routes.clone(), stopping.clone());
        let main = listen(config.listen).await?;
        let mut sections = Vec::new();
        let console = &config.console;
        for (name, section) in
            [("Security", &console.security), ("Compliance", &console.compliance)]
        {
            let Some(section) = section else { continue };
            let origin = section.origin.clone();
            let listening = listen(section.listen).await?;
            sections.push(Section { name, origin, listening });
        }
        Ok(Self { main, sections, stop })
    }

    /// Returns the address of the main listener.
    pub(super) const fn address(&self) -> SocketAddr {
        self.main.address
    }

    /// Installs the full routes on every listener. Call it once the server has replayed its log.
    pub(super) fn open(
        &self,
        application: Application,
        sign_in: Arc<SignIn>,
        config: &Config,
    ) -> Result<(), ServeError> {
        let mut sections = Vec::new();
        for Section { name, origin, listening } in &self.sections {
            let sign_in = sign_in.at_other_address(origin.as_deref(), listening.address)?;
            let origin = sign_in.site().origin();
            tracing::info!(address = %listening.address, origin, "serving only {name}");
            sections.push((*name, &listening.routes, sign_in));
        }
        // Pages link to sections at other addresses, so each listener needs every origin.
        let others = sections.iter().map(|(name, _, sign_in)| (*name, sign_in));
        let origins = once(("", &*sign_in)).chain(others);
        let origins = origins.map(|(name, sign_in)| (name, sign_in.site().origin().to_owned()));
        let address = ServerAddress {
            origins: Arc::new(origins.collect()),
            compliance_server: config.console.compliance_server.as_deref().map(Arc::from),
            ..ServerAddress::only(strongroom_console::offers)
        };
        let shared = Shared {
            institution: config.institution.as_deref().map(Arc::from),
            ..Shared::new(application, sign_in, address, &config.limits)
        };
        let graph = graph(&shared, &config.limits);
        let access_log = AccessLog::open(config.access_log.as_deref(), shared.sign_in.proxies())?;
        let router = |shared| access_log.record(router(shared, graph.clone(), &config.limits));
        for (section, routes, sign_in) in sections {
            let address = ServerAddress { section, ..shared.address.clone() };
            let shared = Shared { sign_in: Arc::new(sign_in), address, ..shared.clone() };
            drop(routes.send_replace(router(shared)));
        }
        drop(self.main.routes.send_replace(router(shared)));
        Ok(())
    }

    /// Stops listening and waits for in-flight requests to finish.
    pub(super) async fn close(self) {
        let Self { main, sections, stop } = self;
        stop.send_replace(true);
        let finished = async {
            for listening in sections.into_iter().map(|section| section.listening).chain([main]) {
                let _ = listening.serving.await;
            }
        };
        // Subscriptions never end on their own, so they are cut off after the timeout.
        if tokio::time::timeout(FINISH_TIMEOUT, finished).await.is_err() {
            tracing::warn!("shutdown timed out: closing the remaining connections");
        }
    }
}

/// Returns the routes to serve while the log is being replayed. `/healthz` succeeds, and every
/// other path returns 503 with the replay progress.
pub(super) fn starting(head: Position, progress: watch::Receiver<Position>) -> Router {
    let wait = move || {
        let reason =
            format!("the server is starting: it has read {} of {head} entries", *progress.borrow());
        async move { Problem(ApiError::Unavailable(reason)) }
    };
    Router::new().route("/healthz", get(rest::system::healthz)).fallback(wait)
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::{body::Body, extract::Request};
    use tower::ServiceExt as _;

    #[tokio::test]
    async fn a_server_that_reads_its_log_says_how_far_it_is() {
        let (reached, progress) = watch::channel(Position::START);
        let router = starting(Position::new(9).unwrap(), progress);
        reached.send_replace(Position::new(4).unwrap());
        for (path, status, text) in [
            ("/healthz", 200, "ok"),
            ("/readyz", 503, "it has read 4 of 9 entries"),
            ("/api/v1/wallets", 503, "it has read 4 of 9 entries"),
        ] {
            let request = Request::get(path).body(Body::empty()).unwrap();
            let response = router.clone().oneshot(request).await.unwrap();
            assert_eq!(response.status().as_u16(), status, "{path}");
            let body = axum::body::to_bytes(response.into_body(), 10_000).await.unwrap();
            let body = String::from_utf8(body.to_vec()).unwrap();
            assert!(body.contains(text), "{path}: {body}");
        }
    }
}
