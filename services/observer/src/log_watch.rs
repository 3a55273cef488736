//! Follows the custody server's log, starts the observer (the job that checks the log against
//! independent chain nodes), and sends alerts to the service's own webhooks. `strongroom-observer`
//! does only this, while the compliance server adds its other jobs. Alerts never pass through the
//! custody server, because it may be compromised.

use std::{collections::BTreeMap, future::ready, io, sync::Arc, time::Duration};

use anyhow::{Result, anyhow, ensure};
use strongroom_api_types::responses::ServiceStatus;
use strongroom_credentials::approval_key::ApprovalKey;
use strongroom_domain::{Network, governance::Role};
use strongroom_expiry::{Expiries, Source, TlsEndpoint, service_accounts};
use strongroom_follower::FollowerSnapshots;
use strongroom_rpc::{NodeConfig, NodeConfigErrorKind, NodePool};
use strongroom_secrets::{Sealer, Secret, make_private_directory, outlive_terminal, read_secret};
use strongroom_service::{clock, state::ServerState, stop_signal};
use strongroom_webhooks::{
    ALERT_UPDATED, Endpoint, Outbox, Webhooks,
    alerts::{Alert, AlertBoard},
};
use strongroom_worker::Worker;
use tokio::{
    runtime::Runtime,
    time::{sleep, timeout},
};

use crate::{
    ConnectionSettings, CustodyConnection, Observer, ObserverConfig,
    findings::Findings,
    monitor::Monitor,
    node_probes::{NodeProbes, NodeStatuses},
    reasons,
    staleness::Staleness,
    witnessing::Witnessing,
};

/// The subdirectory of `data` that holds the open alerts and the webhook outbox.
const ALERTS_DIRECTORY: &str = "alerts";
/// The subdirectory of `data` that holds the snapshots of the verified log.
const SNAPSHOTS_DIRECTORY: &str = "snapshots";
/// How long webhooks get to accept the final alert. If one is unavailable, the next start retries.
const LAST_ALERT_TIMEOUT: Duration = Duration::from_secs(30);
/// How often to check whether the final alert has been delivered.
const DELIVERY_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// An observer's resources: the verified log, the nodes to check it against, and the means to raise
/// alerts.
pub struct LogWatch<'a> {
    config: &'a ObserverConfig,
    /// The verified log.
    pub custody: CustodyConnection,
    nodes: BTreeMap<Network, Arc<NodePool>>,
    /// Encrypts the stored alerts. `None` if no webhook is configured.
    sealer: Option<Arc<Sealer>>,
    monitor: Option<Monitor>,
}

/// Runs only the observer, until SIGTERM or SIGINT.
pub fn observe(config: &ObserverConfig) -> Result<()> {
    ensure!(
        !config.nodes.is_empty(),
        "an observer needs chain nodes of its own: add [[nodes]] to its configuration"
    );
    let log_watch = LogWatch::open(config, &read_secret(&config.passphrase_file)?)?;
    ensure!(
        log_watch.is_observer(),
        "the governance configuration doesn't give service account {} the role observer",
        config.service_account
    );
    Runtime::new()?.block_on(observe_until_stopped(&log_watch))
}

async fn observe_until_stopped(log_watch: &LogWatch<'_>) -> Result<()> {
    let stop_requested = stop_signal()?;
    let worker = log_watch.start(Vec::new()).await?;
    let handle = worker.handle();
    let ended = tokio::select! {
        reason = handle.failed() => Err(anyhow!(reason)),
        () = stop_requested => Ok(()),
    };
    log_watch.stop(worker).await;
    ended
}

/// Creates the clients of the configured nodes.
fn node_clients(config: &ObserverConfig) -> Result<BTreeMap<Network, Arc<NodePool>>> {
    for node in &config.nodes {
        ensure!(
            !node.network.has_own_node(),
            "[[nodes]] {}: only the institution's own node knows its payments, so it can't be observed: remove it",
            node.network
        );
    }
    let pin = |_| Err(NodeConfigErrorKind::GateUnsupported);
    Ok(NodeConfig::clients(&config.nodes, pin)?)
}

impl<'a> LogWatch<'a> {
    /// Validates the configuration, initializes logging, and blocks until it has read the custody
    /// server's whole log. `passphrase` decrypts the service account's key.
    pub fn open(config: &'a ObserverConfig, passphrase: &Secret) -> Result<Self> {
        config.log.init();
        outlive_terminal()?;
        let nodes = node_clients(config)?;
        let monitor = config.monitor.map(Monitor::listen).transpose()?;
        make_private_directory(&config.data)?;
        let data = config.data.clone();
        let sealer = if Endpoint::all(&config.webhooks, &[ALERT_UPDATED])?.is_empty() {
            None
        } else {
            Some(Arc::new(Sealer::open_or_create(&data.join(ALERTS_DIRECTORY), passphrase)?))
        };
        let key = ApprovalKey::open(&config.key, passphrase)?;
        let sign = Arc::new(move |text: &str| key.sign(text));
        let server = config.server.clone();
        let genesis = config.genesis;
        let service_account = config.service_account;
        let snapshots =
            FollowerSnapshots::open(&data.join(SNAPSHOTS_DIRECTORY), passphrase, genesis)
                .inspect_err(
                    |error| tracing::warn!(%error, "can't use snapshots: delete their directory"),
                )
                .ok();
        let custody = CustodyConnection::open(ConnectionSettings {
            data,
            server,
            ca_certificate: config.ca_certificate.clone(),
            genesis,
            service_account,
            sign,
            snapshots,
        })?;
        let log_watch = Self { config, custody, nodes, sealer, monitor };
        if let Err(finding) = log_watch.custody.catch_up() {
            Runtime::new()?.block_on(log_watch.raise_last_alert(finding.to_string()));
            return Err(finding.into());
        }
        Ok(log_watch)
    }

    fn is_observer(&self) -> bool {
        let id = self.config.service_account;
        self.custody.read(|state| {
            let governance = state.governance.in_force();
            governance.is_ok_and(|governance| {
                governance.observers().any(|service_account| service_account.id == id)
            })
        })
    }

    /// Starts a worker whose alerts go to the webhooks. It runs the observer if there are nodes.
    /// `expiring` is what the service watches for expiry, besides what every observer does.
    pub async fn start(&self, expiring: Vec<Source>) -> Result<Worker> {
        let mut worker = Worker::new(&self.custody);
        if let Some(sealer) = &self.sealer {
            let (_, board) = self.start_webhooks(sealer, &mut worker).await?;
            worker.start(board);
        }
        if let Some(monitor) = &self.monitor {
            monitor.show(&self.custody, worker.handle());
        }
        worker.start(Findings(self.custody.log()));
        worker.start(Staleness(self.custody.clone()));
        let expiries = self.watch_expiry(expiring, &mut worker);
        self.report_status(expiries, &mut worker);
        if self.nodes.is_empty() {
            return Ok(worker);
        }
        if !self.is_observer() {
            tracing::warn!(
                service_account = %self.config.service_account,
                "the governance configuration doesn't give this service account the role observer, so it can only raise alerts"
            );
        }
        worker.start(Witnessing(self.custody.clone()));
        let settings = self.config.observer;
        let (mut observer, requested) =
            Observer::new(self.custody.clone(), self.nodes.clone(), settings);
        for node in &self.config.nodes {
            observer.set_birth_height(node.network, node.birth_height);
        }
        worker.start_with(observer, requested);
        tracing::info!(networks = self.nodes.len(), "observing");
        Ok(worker)
    }

    /// Starts the alerts for the expiry of this service's own account, and of the certificates that
    /// it depends on.
    fn watch_expiry(&self, mut sources: Vec<Source>, worker: &mut Worker) -> Expiries {
        let (custody, own) = (self.custody.clone(), self.config.service_account);
        let log = Source::local("log", move || {
            ready(custody.read(|state| {
                let governance = state.governance.in_force().map_err(io::Error::other)?;
                Ok(service_accounts(governance, |id| id == own))
            }))
        });
        let nodes = self.config.nodes.iter().flat_map(NodeConfig::unpinned_urls);
        let urls = nodes.chain([self.config.server.clone()]);
        let endpoints = urls.filter_map(|url| TlsEndpoint::from_url(&url)).collect();
        sources.push(log);
        sources.extend(self.config.ca_certificate.as_deref().map(Source::ca_file));
        Expiries::start(worker, sources, endpoints)
    }

    /// Starts to tell the custody server about this service's nodes, and what expires next.
    fn report_status(&self, expiries: Expiries, worker: &mut Worker) {
        let (pools, nodes) = (self.nodes.clone(), NodeStatuses::default());
        worker.start(NodeProbes { pools, statuses: nodes.clone(), worker: worker.handle() });
        let server = TlsEndpoint::from_url(&self.config.server);
        self.custody.report_status(move || {
            let (expires_at, due_expires_at) =
                expiries.next_own_ends(server.as_ref(), clock::now());
            ServiceStatus { expires_at, due_expires_at, nodes: nodes.list() }
        });
    }

    /// Stops the jobs. If a log error is forcing the process to exit, webhooks are notified only
    /// afterwards, so that no job acts on an invalid log in the meantime.
    pub async fn stop(&self, worker: Worker) {
        let handle = worker.handle();
        worker.stop().await;
        if let Some(reason) = handle.fatal_error() {
            self.raise_last_alert(reason).await;
        }
    }

    async fn start_webhooks(
        &self,
        sealer: &Arc<Sealer>,
        worker: &mut Worker,
    ) -> Result<(Webhooks, AlertBoard)> {
        let directory = self.config.data.join(ALERTS_DIRECTORY);
        let state = ServerState::in_directory(&directory, Arc::clone(sealer)).await?;
        let outbox = Outbox::open(&directory.join("webhooks.db"))?;
        let webhooks =
            Webhooks::new(Endpoint::all(&self.config.webhooks, &[ALERT_UPDATED])?, outbox);
        webhooks.start_without_events(worker);
        let board = AlertBoard::open(worker.handle(), webhooks.clone(), state).await;
        Ok((webhooks, board))
    }

    /// Notifies the webhooks that the log can no longer be followed. A failure is only logged,
    /// because the process exits with the reason anyway.
    async fn raise_last_alert(&self, error: String) {
        let Some(sealer) = &self.sealer else { return };
        let reason = reasons::log_verification_stopped().with_diagnostic(error);
        let subject = "the log is wrong, or can't be copied";
        let alert = Alert::new("log", subject, reason, clock::now(), Role::SecurityOfficer);
        match timeout(LAST_ALERT_TIMEOUT, self.deliver(sealer, alert)).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::error!(%error, "the last alert can't be sent"),
            Err(_elapsed) => tracing::error!("timed out delivering the last alert to a webhook"),
        }
    }

    /// Raises an alert on a separate worker, and waits until the outbox is empty.
    async fn deliver(&self, sealer: &Arc<Sealer>, alert: Alert) -> Result<()> {
        let mut worker = Worker::new(&self.custody);
        let (webhooks, board) = self.start_webhooks(sealer, &mut worker).await?;
        board.raise(alert).await?;
        for endpoint in webhooks.endpoints() {
            while webhooks.outbox().queue_status(&endpoint.id)?.pending > 0 {
                sleep(DELIVERY_POLL_INTERVAL).await;
            }
        }
        worker.stop().await;
        Ok(())
    }
}
