//! Starts the compliance server: its jobs, the pages of compliance officers, and the port for counterparty VASPs.

mod config;
mod site;
pub mod travel;

pub(crate) use config::{Config, TravelConfig};

use std::{fmt::Display, net::SocketAddr, time::Duration};

use anyhow::{Result, anyhow};
use strongroom_observer::LogWatch;
use strongroom_secrets::{read_secret, read_secret_text};
use strongroom_service::stop_signal;
use tokio::{net::TcpListener, runtime::Runtime, sync::watch, task::JoinSet, time::timeout};

use self::config::ServiceConfig;
use crate::{
    CustodyClient, Intake, Lists, NameIndex, NameWatch, PersonalDataJob,
    console::Site,
    screening::{Adapter, ListedNames, SanctionsOracle, Screening, ScreeningService},
};

/// How long requests can continue when the server stops.
const FINISH_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a service may take to respond.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// The services that the configuration names, and the comparison with sanctions lists.
fn services(config: &Config, index: NameIndex) -> Result<Vec<Box<dyn ScreeningService>>> {
    let http = strongroom_http::direct_builder().timeout(RESPONSE_TIMEOUT).build()?;
    let oracle = SanctionsOracle { http: http.clone(), networks: config.oracle.clone() };
    let mut services: Vec<Box<dyn ScreeningService>> =
        vec![Box::new(ListedNames(index)), Box::new(oracle)];
    for ServiceConfig { name, url, token_file, gets_names } in config.services.clone() {
        let token = token_file.as_deref().map(read_secret_text).transpose()?;
        services.push(Box::new(Adapter { http: http.clone(), name, url, token, gets_names }));
    }
    Ok(services)
}

pub(crate) fn serve(config: &Config) -> Result<()> {
    let passphrase = read_secret(&config.passphrase_file)?;
    // The log says what was erased, so it is read before the private store is opened. Otherwise a restored backup would
    // bring erased data back.
    let observer_config = config.observer_config();
    let log_watch = LogWatch::open(&observer_config, &passphrase).map_err(failed)?;
    let custody = CustodyClient::open(log_watch.custody.clone(), &config.data).map_err(failed)?;
    // Connections to databases have runtimes of their own, which must not end inside the one below. So the
    // store is created first, and dropped last.
    let store = config.store(Some(&custody.log()))?;
    let runtime = Runtime::new()?;
    let site = runtime.block_on(site::open(config, passphrase, custody, store.clone()))?;
    runtime.block_on(run(config, &log_watch, site))
}

async fn listen(address: SocketAddr) -> Result<TcpListener> {
    let listener = TcpListener::bind(address).await;
    listener.map_err(|error| failed(format!("{address}: {error}")))
}

/// Runs the jobs, and serves until a signal comes or something fails.
async fn run(config: &Config, log_watch: &LogWatch<'_>, site: Site) -> Result<()> {
    let stop_requested = stop_signal()?;
    let Site { sign_in_state, custody, store, .. } = site.clone();
    // Everything that the configuration names is read before the first job starts.
    let directory = config.lists()?;
    let download = config.download_lists.then(reqwest::Client::new);
    let index = NameIndex::new(custody.log(), directory.clone());
    let services = services(config, index.clone())?;
    let travel = config.travel_rule.as_ref();
    let travel_service =
        travel.map(|travel| travel.service(&custody, &store, &index)).transpose()?;
    let mut worker = log_watch.start().await.map_err(failed)?;
    worker.start(Lists { custody: custody.clone(), directory, download });
    worker.start(PersonalDataJob { custody: custody.clone(), store: store.clone() });
    let new_names =
        worker.start(NameWatch { custody: custody.clone(), index, store: store.clone() });
    worker.start(Screening { custody: custody.clone(), store: store.clone(), services });
    let (stop, stopping) = watch::channel(false);
    let mut serving = JoinSet::new();
    let mut travel_tasks = None;
    if let Some((travel, service)) = travel.zip(travel_service) {
        let listener = listen(travel.listen).await?;
        let tasks = worker.start(service.clone());
        travel_tasks = Some(tasks.clone());
        serving.spawn(travel::serve(listener, service, tasks, stopping.clone()));
    }
    let intake = Intake { sign_in_state, custody, store, new_names, travel_tasks };
    let address = config.console.listen;
    let listener = listen(address).await?;
    tracing::info!(%address, "serving the console for compliance officers");
    serving.spawn(async move {
        site::serve(listener, site, intake, stopping).await;
        Ok(())
    });
    let handle = worker.handle();
    let ended = tokio::select! {
        reason = handle.failed() => Err(failed(reason)),
        Some(ended) = serving.join_next() => Err(match ended {
            Ok(Ok(())) => failed("a listener stopped unexpectedly"),
            Ok(Err(error)) => failed(error),
            Err(error) => failed(error),
        }),
        () = stop_requested => Ok(()),
    };
    stop.send_replace(true);
    // Open requests have some seconds.
    let _ = timeout(FINISH_TIMEOUT, async { while serving.join_next().await.is_some() {} }).await;
    // The worker stops last, because open requests can still give it tasks.
    log_watch.stop(worker).await;
    ended
}

pub(crate) fn failed(reason: impl Display) -> anyhow::Error {
    anyhow!("the compliance server: {reason}")
}
