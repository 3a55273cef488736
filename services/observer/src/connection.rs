//! The connection to the custody server: a verified copy of its log, and signed requests. The server may be
//! compromised, so every entry is verified before it is used.

use crate::{copy::LogCopy, reasons};
use futures::{FutureExt as _, future::BoxFuture};
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
    ops::Deref,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::{Duration, SystemTime},
};
use strongroom_domain::{
    Bytes, Digest, LogId, Network, State, Stream, Timestamp, UserId, approval_message,
    attestation::{Attestation, AttestedFact},
    governance::ServiceAccountSignature,
    reason::ReasonRenderer,
};
use strongroom_follower::{AskError, Client, Follower, Identity, PAGE, Sign, VerifiedLog};
use strongroom_replay::LogFinding;
use strongroom_rpc::ReadState;
use strongroom_worker::{Log, StepError, Wake};
use tokio::{
    sync::{broadcast, watch},
    time::timeout,
};
use uuid::Uuid;

/// How often [`CustodyConnection::catch_up`] looks whether the whole log was read.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const FOLLOWER_STOPPED: &str = "the task that follows the log has stopped because of a bug";
/// How long the custody server has to show an entry that it says is in the log.
const ENTRY_TIMEOUT: Duration = Duration::from_secs(20);

/// Where the custody server is, and who this server is in the governance configuration.
pub struct ConnectionSettings {
    /// The directory of the copy of the log.
    pub data: PathBuf,
    /// The origin in the custody server's configuration.
    pub server: String,
    /// The hash of the log's first entry.
    pub genesis: Digest,
    /// A service account with the role compliance or observer.
    pub service_account: UserId,
    /// Signs with that service account's key.
    pub sign: Sign,
}

/// Verifies the copy of the log, which can take minutes, and returns its state. For commands.
pub fn read_copy(data: &Path, genesis: Digest) -> Result<VerifiedLog, LogFinding> {
    Ok(Follower::open(LogCopy::open(data)?, genesis)?.verified_log())
}

/// The verified log, and requests to the custody server.
///
/// `dyn` hides the parts from the compiler, which otherwise looks at all of them for each route.
#[derive(Clone)]
pub struct CustodyConnection(Arc<dyn Deref<Target = ConnectionParts> + Send + Sync>);

struct ConnectionParts {
    log: VerifiedLog,
    client: Client,
    service_account: UserId,
    sign: Sign,
    streams: broadcast::Sender<Stream>,
    /// Whether the whole log was read since the start.
    is_complete: Arc<AtomicBool>,
    /// Why the log can't be followed any more.
    stopped: watch::Receiver<Option<String>>,
}

impl CustodyConnection {
    /// Verifies the copy that is here, which can take minutes, and then follows the custody server.
    pub fn open(settings: ConnectionSettings) -> Result<Self, LogFinding> {
        let ConnectionSettings { data, server, genesis, service_account, sign } = settings;
        let copy = LogCopy::open(&data)?;
        let streams = copy.streams.clone();
        let is_complete = Arc::clone(&copy.is_complete);
        let mut follower = Follower::open(copy, genesis)?;
        // Each runtime needs connections of its own.
        let new_client = || {
            let identity =
                Identity::ServiceAccount { id: service_account, sign: Arc::clone(&sign) };
            Client::new(&server, identity).map_err(LogFinding::unreadable)
        };
        let log = follower.verified_log();
        let client = new_client()?;
        let feed = new_client()?;
        let (stop, stopped) = watch::channel(None);
        let follow = move || {
            let note = |reason: &str| tracing::warn!(reason, "the log can't be read now");
            let finding = follower.follow(&feed, note);
            stop.send_replace(Some(format!("the log is wrong: {finding}")));
        };
        let following = thread::Builder::new().name("follow".to_owned()).spawn(follow);
        following.map_err(LogFinding::unreadable)?;
        let parts =
            ConnectionParts { log, client, service_account, sign, streams, is_complete, stopped };
        Ok(Self(Arc::new(Box::new(parts))))
    }

    /// Waits until the whole log was read. Before that, a copy that was restored from a backup doesn't say what was
    /// erased since. Blocks.
    pub fn catch_up(&self) -> Result<(), LogFinding> {
        while !self.0.is_complete.load(Ordering::Acquire) {
            // There is no reason if the thread that follows the log has panicked.
            let is_gone = self.0.stopped.has_changed().is_err();
            let reason = self.0.stopped.borrow().clone();
            let reason = reason.or_else(|| is_gone.then(|| FOLLOWER_STOPPED.to_owned()));
            if let Some(reason) = reason {
                return Err(LogFinding::unreadable(reason));
            }
            thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    /// The log as far as it was verified.
    pub fn log(&self) -> VerifiedLog {
        self.0.log.clone()
    }

    /// Reads the state after the newest entry that was verified.
    pub fn read<T>(&self, read: impl FnOnce(&State) -> T) -> T {
        self.0.log.read(read)
    }

    /// Waits until the state meets a condition.
    pub async fn until(&self, condition: impl Fn(&State) -> bool + Send + Sync) {
        let mut streams = self.0.streams.subscribe();
        while !self.read(&condition) {
            // Being late is no error here.
            drop(streams.recv().await);
        }
    }

    /// Waits until the copy has every entry that the custody server has now. The caller must limit the time.
    pub async fn refresh(&self) -> Result<(), AskError> {
        loop {
            let before = self.read(|state| state.head.position.get());
            let missing = self.0.client.entries(before, 0).await?.len();
            let newest = before.saturating_add(missing as u64);
            self.until(|state| state.head.position.get() >= newest).await;
            if missing < PAGE {
                return Ok(());
            }
        }
    }

    /// This program's id in the governance configuration.
    pub fn service_account(&self) -> UserId {
        self.0.service_account
    }

    /// Signs that our own nodes show these facts, and has it recorded. Each comes with the hash of what the log said
    /// about it when it was compared with the chain.
    pub(crate) async fn observe(
        &self,
        contents: &BTreeMap<AttestedFact, Digest>,
    ) -> Result<(), StepError> {
        let (log, unsigned) = self.unsigned()?;
        let signed = self.sign(&unsigned, &approval_message::attestation(log, &unsigned, contents));
        let attestation = Attestation { facts: contents.keys().copied().collect(), signed };
        self.record("/api/v1/attestations", &json!({ "attestation": attestation })).await
    }

    /// Asks the custody server to read a block again, because the log lacks a deposit in it.
    pub(crate) async fn report_unread(
        &self,
        network: Network,
        height: u64,
    ) -> Result<(), AskError> {
        let body = json!({ "network": network, "height": height });
        let key = Uuid::now_v7().to_string();
        self.0.client.post("/api/v1/unread-blocks", &key, &body).await.map(drop)
    }

    /// Returns the log's id, and who signs when. The signature is still missing.
    pub fn unsigned(&self) -> Result<(LogId, ServiceAccountSignature), StepError> {
        let log = self.read(|state| state.governance.in_force().map(|governance| governance.log));
        let log = log.map_err(|refusal| StepError::Unavailable(refusal.reason))?;
        let service_account = self.0.service_account;
        let at = self.now();
        Ok((log, ServiceAccountSignature { service_account, at, signature: Bytes::default() }))
    }

    /// Signs `text` with this service account's key, and returns `unsigned` with the signature.
    pub fn sign(&self, unsigned: &ServiceAccountSignature, text: &str) -> ServiceAccountSignature {
        ServiceAccountSignature { signature: (self.0.sign)(text), ..*unsigned }
    }

    /// Reads a report of the custody server. Nothing proves what it says.
    pub async fn report(&self, path: &str) -> Result<Value, AskError> {
        self.0.client.get(path).await
    }

    /// Like [`Self::submit`], but discards the response.
    pub async fn record(&self, path: &str, body: &Value) -> Result<(), StepError> {
        self.submit(path, body).await.map(drop)
    }

    /// Sends a request. Returns the response once the entry is in the log here, so that the next step sees it.
    pub async fn submit(&self, path: &str, body: &Value) -> Result<Value, StepError> {
        let before = self.read(|state| state.head.position.get());
        let response = self.0.client.post(path, &Uuid::now_v7().to_string(), body).await;
        let response = response.map_err(|error| match error {
            AskError::Unavailable(_) => {
                StepError::Unavailable(reasons::custody_server_unavailable().with_diagnostic(error))
            }
            AskError::Refused(_) => {
                StepError::Failed(reasons::custody_server_refused().with_diagnostic(error))
            }
        })?;
        // An API object has `log_position`, and any other response `position`. If the log has this already, it is old or
        // missing. That counts as an error below, so that the job pauses.
        let position = response.get("log_position").or_else(|| response.get("position"));
        let position = position.and_then(Value::as_u64).unwrap_or_default();
        let is_here = self.until(|state| state.head.position.get() >= position);
        // Otherwise a server that hides entries would let jobs repeat their steps without a pause.
        if position <= before || timeout(ENTRY_TIMEOUT, is_here).await.is_err() {
            return Err(StepError::Unavailable(reasons::acknowledged_entry_missing()));
        }
        Ok(response)
    }
}

impl ReadState for CustodyConnection {
    fn read_state<T>(&self, read: impl FnOnce(&State) -> T) -> T {
        self.read(read)
    }
}

impl Log for CustodyConnection {
    fn now(&self) -> Timestamp {
        SystemTime::now().into()
    }

    /// Requests return once their entries are here.
    fn durable(&self) -> BoxFuture<'_, ()> {
        std::future::ready(()).boxed()
    }

    fn with_renderer(&self, render: &mut dyn FnMut(ReasonRenderer<'_>)) {
        self.read(|state| render(ReasonRenderer::new(state)));
    }

    fn follow(&self, wake: Wake) -> BoxFuture<'static, String> {
        let mut streams = self.0.streams.subscribe();
        let mut stopped = self.0.stopped.clone();
        let follow = async move {
            loop {
                tokio::select! {
                    // Jobs that miss an entry look at all of their items within a minute.
                    stream = streams.recv() => if let Ok(stream) = stream { wake(stream) },
                    reason = stopped.wait_for(Option::is_some) => {
                        let reason = reason.ok().and_then(|reason| reason.clone());
                        return reason.unwrap_or_else(|| FOLLOWER_STOPPED.to_owned());
                    }
                }
            }
        };
        follow.boxed()
    }
}
