//! The `monitor` listener, for Prometheus and health checks. It also responds while the server
//! waits for the log, when `listen` is closed so that no load balancer picks this server (decision
//! 0010).
//!
//! Only this listener serves `/metrics`, because they would reveal the signers' labels, versions
//! and disk space to an attacker. It also serves `/active`, with which a proxy finds the active
//! server. Unlike `/readyz`, that reads nothing, so a busy server still gets its requests to freeze.

use std::net::SocketAddr;

use axum::{Router, http::StatusCode, routing::get};
use strongroom_api::{
    config::Config,
    connections::Serving,
    failure::ApiError,
    rest::{Problem, system},
};
use tokio::{net::TcpListener, sync::watch};

use crate::{ServeError, Server, standby::LagSender};

/// The listener for health checks and metrics. Dropping it closes the socket.
pub struct Monitor {
    address: Option<SocketAddr>,
    routes: watch::Sender<Router>,
    /// Feeds the gauge `strongroom_standby_entries_behind`.
    pub(crate) standby_lag: LagSender,
    _stop: watch::Sender<bool>,
}

impl Monitor {
    /// Binds the `monitor` address, if one is configured. The server is reported as not ready until
    /// [`Self::show`] is called.
    pub async fn listen(config: &Config) -> Result<Self, ServeError> {
        let (standby_lag, lag) = watch::channel(None);
        let (next_routes, router) = watch::channel(waiting_routes(lag));
        let (stop, stopping) = watch::channel(false);
        let mut bound_address = None;
        if let Some(address) = config.monitor {
            let failed = |source| ServeError::Listen { address, source };
            let listener = TcpListener::bind(address).await.map_err(failed)?;
            bound_address = Some(listener.local_addr().map_err(failed)?);
            let limits = config.limits.clone();
            let proxies = config.sign_in.trusted_proxies.clone().unwrap_or_default();
            let serving = Serving { listener, router, proxies, limits, tls: None };
            tokio::spawn(serving.run(stopping));
        }
        Ok(Self { address: bound_address, routes: next_routes, standby_lag, _stop: stop })
    }

    /// Returns the bound address, or `None` if `monitor` isn't configured.
    pub const fn address(&self) -> Option<SocketAddr> {
        self.address
    }

    /// Starts serving the health and metrics of `server`.
    pub fn show(&self, server: &Server) {
        let routes = system::monitor_routes(server.application.clone());
        drop(self.routes.send_replace(routes.route("/active", get(StatusCode::NO_CONTENT))));
    }
}

impl Drop for Monitor {
    /// Releases the application immediately, because it keeps the log open.
    fn drop(&mut self) {
        drop(self.routes.send_replace(Router::new()));
    }
}

fn waiting_routes(standby_lag: watch::Receiver<Option<u64>>) -> Router {
    let readyz = || async {
        Problem(ApiError::Unavailable(
            "the server is waiting for the log or still replaying it".to_owned(),
        ))
    };
    let metrics =
        move || async move { system::metrics_response(waiting_metrics(*standby_lag.borrow())) };
    Router::new()
        .route("/healthz", get(system::healthz))
        .route("/readyz", get(readyz))
        .route("/active", get(StatusCode::SERVICE_UNAVAILABLE))
        .route("/metrics", get(metrics))
}

fn waiting_metrics(entries_behind: Option<u64>) -> String {
    let gauge =
        |name, help, value| format!("# HELP {name} {help}\n# TYPE {name} gauge\n{name} {value}\n");
    let help = "Log entries that this standby has yet to apply.";
    let behind =
        entries_behind.map(|entries| gauge("strongroom_standby_entries_behind", help, entries));
    gauge("strongroom_active", "1 on the active server, 0 on a standby.", 0)
        + &behind.unwrap_or_default()
}
