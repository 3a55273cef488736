//! Starts the compliance server: its jobs, the pages of compliance officers, and the port for other institutions.

mod config;
mod log_watch;
mod site;
pub mod travel;

pub(crate) use config::{Config, TravelConfig};
pub(crate) use log_watch::observe;

use std::{fmt::Display, net::SocketAddr, sync::Arc, time::Duration};

use anyhow::{Result, anyhow};
use reqwest::redirect::Policy;
use strongroom_api::connections::stop_signal;
use strongroom_secrets::{read_secret, read_secret_text};
use tokio::{net::TcpListener, sync::watch, task::JoinSet, time::timeout};

use self::{config::ServiceConfig, log_watch::LogWatch, site::SiteParts};
use crate::{
    Intake, Lists, NameIndex, NameWatch, PersonalDataJob,
    pages::Site,
    screening::{Adapter, ListedNames, SanctionsOracle, Screening, ScreeningService},
    travel::{TravelRule, TravelRuleService},
};

/// How long requests can continue when the server stops.
const FINISH_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a service may take to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);

/// The services that the configuration names, and the comparison with sanctions lists.
fn services(config: &Config, index: NameIndex) -> Result<Vec<Box<dyn ScreeningService>>> {
    // Redirects would get the questions, which can contain names, so none are followed.
    let http = reqwest::Client::builder().redirect(Policy::none()).timeout(ANSWER_TIMEOUT).build();
    let http = http.map_err(failed)?;
    let networks = config.oracle.iter();
    let networks =
        networks.map(|(network, oracle)| (*network, (oracle.url.clone(), oracle.contract.clone())));
    let oracle = SanctionsOracle { http: http.clone(), networks: networks.collect() };
    let mut services: Vec<Box<dyn ScreeningService>> =
        vec![Box::new(ListedNames(index)), Box::new(oracle)];
    for ServiceConfig { name, url, token_file, gets_names } in &config.services {
        let token = token_file.as_deref().map(read_secret_text).transpose()?;
        let name = name.clone();
        let url = url.clone();
        let gets_names = *gets_names;
        services.push(Box::new(Adapter { http: http.clone(), name, url, token, gets_names }));
    }
    Ok(services)
}

/// The background jobs of the compliance server.
struct Jobs {
    lists: Lists,
    personal_data: PersonalDataJob,
    names: NameWatch,
    screening: Screening,
}

pub(crate) fn serve(config: &Config) -> Result<()> {
    let folder = config.lists()?;
    let passphrase = read_secret(&config.passphrase_file)?;
    let download = config.download_lists.then(reqwest::Client::new);
    // The log says what was erased, so it is read before the private store is opened. Otherwise a restored backup would
    // bring erased data back.
    let log_watch = LogWatch::open(config, &passphrase).map_err(failed)?;
    let custody = log_watch.custody.clone();
    // Connections to databases have runtimes of their own, which must not end inside the one below. So the
    // store is created first, and dropped last.
    let store = Arc::new(config.store(custody.read(|state| state.subjects.erased().collect()))?);
    let data = config.data.clone();
    let personal_data = PersonalDataJob {
        custody: custody.clone(),
        store: Arc::clone(&store),
        folder: data.clone(),
    };
    let index = NameIndex::new(custody.log(), folder.clone());
    let screening = Screening {
        custody: custody.clone(),
        store: Arc::clone(&store),
        services: services(config, index.clone())?,
    };
    let travel = config.travel_rule.as_ref().map(|travel| {
        let office = travel.office(&custody, Arc::clone(&store), index.clone(), &data)?;
        anyhow::Ok((travel.listen, office))
    });
    let travel = travel.transpose()?;
    let name = config.travel_rule.as_ref().map(TravelConfig::name).unwrap_or_default();
    let runtime =
        tokio::runtime::Builder::new_multi_thread().enable_all().build().map_err(failed)?;
    let parts = SiteParts {
        data: &data,
        passphrase: &passphrase,
        custody: &custody,
        store: &store,
        server: &config.server,
        name: &name,
    };
    let site = runtime.block_on(config.pages.open(parts));
    let site = site.map_err(failed)?;
    drop(passphrase);
    let names =
        NameWatch { index, custody: custody.clone(), store: Arc::clone(&store), folder: data };
    let lists = Lists { custody, folder, download };
    let jobs = Jobs { lists, personal_data, names, screening };
    runtime.block_on(run(&log_watch, jobs, travel, config.pages.listen, site))
}

async fn listen(address: SocketAddr) -> Result<TcpListener> {
    let listener = TcpListener::bind(address).await;
    listener.map_err(|error| failed(format!("{address}: {error}")))
}

async fn run(
    log_watch: &LogWatch<'_>,
    jobs: Jobs,
    travel: Option<(SocketAddr, TravelRuleService)>,
    address: SocketAddr,
    site: Site,
) -> Result<()> {
    let stop_requested = stop_signal().map_err(failed)?;
    let Jobs { lists, personal_data, names, screening } = jobs;
    let mut worker = log_watch.start().await.map_err(failed)?;
    worker.start(lists);
    worker.start(personal_data);
    let new_names = worker.start(names);
    worker.start(screening);
    let (stop, stopping) = watch::channel(false);
    let mut serving = JoinSet::new();
    let mut travel_tasks = None;
    if let Some((address, office)) = travel {
        let listener = listen(address).await?;
        let tasks = worker.start(TravelRule(office.clone()));
        travel_tasks = Some(tasks.clone());
        serving.spawn(travel::serve(listener, office, tasks, stopping.clone()));
    }
    let Site { entrance, custody, store, ids, folder, .. } = site.clone();
    let intake = Intake { entrance, custody, store, ids, folder, new_names, travel_tasks };
    let listener = listen(address).await?;
    tracing::info!(%address, "serving pages for compliance officers");
    serving.spawn(async move {
        site::serve(listener, site, intake, stopping).await;
        Ok(())
    });
    let handle = worker.handle();
    let ended = tokio::select! {
        reason = handle.failed() => Err(failed(reason)),
        Some(ended) = serving.join_next() => {
            let reason = ended.map_err(|error| error.to_string()).and_then(|ended| ended).err();
            Err(failed(reason.unwrap_or_default()))
        }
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
