//! The connection to the custody server: a verified copy of its log, and signed requests. The
//! server may be compromised, so every entry is verified before it is used.

use crate::{
    ObservedLog, Witnessed,
    copy::{LogCopy, ReadOnlyCopy, stored_root},
    reasons,
};
use anyhow::Context as _;
use futures::{FutureExt as _, future::BoxFuture};
use serde::Deserialize;
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
    ops::Deref,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    thread,
    time::{Duration, Instant, SystemTime},
};
use strongroom_api_types::{
    requests::{RecordAttestation, RecordScans, ReportUnreadBlock},
    responses::ServiceStatus,
};
use strongroom_domain::{
    Bytes, Digest, LogId, Network, State, Stream, Timestamp, UserId, approval_message,
    attestation::{Attestation, AttestedFact},
    governance::ServiceAccountSignature,
    reason::ReasonRenderer,
    scan::SignedScans,
};
use strongroom_eventlog::{Note, TreeHead};
use strongroom_follower::{
    AskError, Client, Follower, FollowerSnapshots, Identity, PAGE, Sign, VerifiedLog,
};
use strongroom_replay::LogFinding;
use strongroom_rpc::ReadState;
use strongroom_worker::{Log, StepError, Wake};
use tokio::{
    sync::{broadcast, watch},
    time::timeout,
};
use uuid::Uuid;

/// How often [`CustodyConnection::catch_up`] checks whether the whole log has been read.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const FOLLOWER_STOPPED: &str = "the task that follows the log has stopped because of a bug";
/// How long the custody server has to serve an entry that it has acknowledged.
const ENTRY_TIMEOUT: Duration = Duration::from_secs(20);

/// The custody server's location, and this service's identity in the governance configuration.
pub struct ConnectionSettings {
    /// The directory that holds the log copy.
    pub data: PathBuf,
    /// The custody server's origin, as set in its own configuration.
    pub server: String,
    /// The file with the certificate of the custody server's private CA.
    pub ca_certificate: Option<PathBuf>,
    /// The hash of the log's first entry.
    pub genesis: Digest,
    /// A service account with the compliance or observer role.
    pub service_account: UserId,
    /// Signs with that service account's key.
    pub sign: Sign,
    /// Without snapshots, each start verifies the whole copy.
    pub snapshots: Option<FollowerSnapshots>,
}

/// Verifies the local log copy without contacting the server, and returns its state. This can take
/// minutes. Intended for CLI commands, which may run beside the service.
pub fn read_copy(data: &Path, genesis: Digest) -> Result<VerifiedLog, LogFinding> {
    Ok(Follower::open(ReadOnlyCopy::open(data)?, genesis)?.verified_log())
}

/// A verified, continuously updated copy of the log, and a client for signed requests to the
/// custody server. Clones share both.
///
/// `dyn` erases the inner type, which the compiler would otherwise analyze again for each route.
#[derive(Clone)]
pub struct CustodyConnection(Arc<dyn Deref<Target = ConnectionParts> + Send + Sync>);

struct ConnectionParts {
    log: VerifiedLog,
    client: Client,
    /// A clone of the client with which another thread follows the log.
    feed: Client,
    service_account: UserId,
    sign: Sign,
    streams: broadcast::Sender<Stream>,
    /// When the whole log was last read, if it has been since startup.
    current_at: watch::Receiver<Option<Instant>>,
    witnessed_size: Arc<AtomicU64>,
    stored: strongroom_store::SqliteLog,
    /// Why the log can no longer be followed.
    stopped: watch::Receiver<Option<String>>,
}

impl CustodyConnection {
    /// Verifies the local copy after its snapshot, and then follows the custody server on a
    /// background thread.
    pub fn open(settings: ConnectionSettings) -> Result<Self, LogFinding> {
        let ConnectionSettings {
            data,
            server,
            ca_certificate,
            genesis,
            service_account,
            sign,
            snapshots,
        } = settings;
        let copy = LogCopy::open(&data)?;
        let stored = copy.log.clone();
        let streams = copy.streams.clone();
        let current_at = copy.current_at.subscribe();
        let witnessed_size = Arc::clone(&copy.witnessed_size);
        let mut follower = Follower::open_with(copy, genesis, snapshots)?;
        // Each runtime needs connections of its own.
        let new_client = || {
            let identity =
                Identity::ServiceAccount { id: service_account, sign: Arc::clone(&sign) };
            Client::with_ca(&server, identity, ca_certificate.as_deref())
                .map_err(LogFinding::unreadable)
        };
        let log = follower.verified_log();
        let client = new_client()?;
        let feed = new_client()?;
        let polling = feed.clone();
        let (stop, stopped) = watch::channel(None);
        let follow = move || {
            let note = |reason: &str| tracing::warn!(reason, "the log can't be read now");
            let finding = follower.follow(&polling, note);
            stop.send_replace(Some(format!("the log is wrong: {finding}")));
        };
        let following = thread::Builder::new().name("follow".to_owned()).spawn(follow);
        following.map_err(LogFinding::unreadable)?;
        let parts = ConnectionParts {
            log,
            client,
            feed,
            service_account,
            sign,
            streams,
            current_at,
            witnessed_size,
            stored,
            stopped,
        };
        Ok(Self(Arc::new(Box::new(parts))))
    }

    /// Blocks until the whole log has been read, and fails if the follower stops first. Until then,
    /// a copy that was restored from a backup doesn't reflect later erasures.
    pub fn catch_up(&self) -> Result<(), LogFinding> {
        while self.staleness().is_none() {
            // If the follower thread panicked, it left no reason.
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

    /// Returns how long ago the copy last had the whole log, or `None` if it hasn't since startup.
    pub(crate) fn staleness(&self) -> Option<Duration> {
        self.0.current_at.borrow().map(|at| at.elapsed())
    }

    /// Returns the size of the largest witnessed checkpoint that the server has presented.
    pub(crate) fn witnessed_size(&self) -> u64 {
        self.0.witnessed_size.load(Ordering::Relaxed)
    }

    /// Verifies a checkpoint's signatures, and returns its tree and the latest time at which enough
    /// witnesses vouch for it.
    fn verify_checkpoint(&self, note: &str) -> anyhow::Result<(TreeHead, Timestamp)> {
        let (policy, needed) = self.read(|state| {
            let governance = state.governance.in_force()?;
            anyhow::Ok((governance.witness_policy()?, governance.receipt_cosignatures()))
        })?;
        let checkpoint = policy.witnessed_checkpoint(&note.parse::<Note>()?)?;
        let mut times: Vec<_> = checkpoint.cosigners().iter().map(|cosigner| cosigner.at).collect();
        times.sort_unstable();
        let seconds = times.iter().rev().take(needed).min().context("it has no cosignatures")?;
        Ok((checkpoint.head(), Timestamp::EPOCH.plus_seconds(*seconds)))
    }

    /// Waits until the copy has stored `size` entries, and returns their Merkle root.
    async fn await_root(&self, size: u64) -> Result<Digest, LogFinding> {
        let mut streams = self.0.streams.subscribe();
        loop {
            if let Some(root) = stored_root(&self.0.stored, size).await? {
                return Ok(root);
            }
            drop(streams.recv().await);
            // Entries are stored in batches, so the other waiting events would add nothing.
            streams = streams.resubscribe();
        }
    }

    /// Sends the result of `read` with each poll of the log.
    pub(crate) fn report_status(&self, read: impl Fn() -> ServiceStatus + Send + Sync + 'static) {
        self.0.feed.report_status(read);
    }

    /// Returns a handle to the verified part of the log.
    pub fn log(&self) -> VerifiedLog {
        self.0.log.clone()
    }

    /// Calls `read` with the state after the latest verified entry.
    pub fn read<T>(&self, read: impl FnOnce(&State) -> T) -> T {
        self.0.log.read(read)
    }

    /// Waits until the state meets a condition.
    pub async fn until(&self, condition: impl Fn(&State) -> bool + Send + Sync) {
        let mut streams = self.0.streams.subscribe();
        while !self.read(&condition) {
            // Lagging behind the channel is harmless, because the condition is checked again.
            drop(streams.recv().await);
        }
    }

    /// Waits until the copy has every entry that the custody server has now. The caller must apply
    /// a timeout.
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

    /// Returns this service's ID in the governance configuration.
    pub fn service_account(&self) -> UserId {
        self.0.service_account
    }

    /// Returns the log's ID, and a signature record with this service account and the current time
    /// for [`Self::sign`] to complete.
    pub fn unsigned(&self) -> Result<(LogId, ServiceAccountSignature), StepError> {
        let log = self.read(|state| state.governance.in_force().map(|governance| governance.log));
        let log = log.map_err(|refusal| StepError::Unavailable(refusal.reason))?;
        let service_account = self.0.service_account;
        let at = Log::now(self);
        Ok((log, ServiceAccountSignature { service_account, at, signature: Bytes::default() }))
    }

    /// Signs `text` with this service account's key, and returns `unsigned` with the signature.
    pub fn sign(&self, unsigned: &ServiceAccountSignature, text: &str) -> ServiceAccountSignature {
        ServiceAccountSignature { signature: (self.0.sign)(text), ..*unsigned }
    }

    /// Fetches JSON from the custody server. Unlike the log, the response is not verified.
    pub async fn report(&self, path: &str) -> Result<Value, AskError> {
        self.0.client.get(path).await
    }

    /// Like [`Self::submit`], but discards the response.
    pub async fn record(&self, path: &str, body: &Value) -> Result<(), StepError> {
        self.submit(path, body).await.map(drop)
    }

    /// Posts a request, and returns the response once the resulting entry is in the local copy, so
    /// that the next step sees it.
    pub async fn submit(&self, path: &str, body: &Value) -> Result<Value, StepError> {
        let before = self.read(|state| state.head.position.get());
        let response = self.0.client.post(path, &Uuid::now_v7().to_string(), body).await;
        let response = response.map_err(request_failed)?;
        // If the log already contained the change, the position is old or missing. That counts as an
        // error, so that the job backs off.
        let missing = || StepError::Unavailable(reasons::acknowledged_entry_missing());
        let entry = Acknowledgment::deserialize(&response).map_err(|_| missing())?;
        let position = entry.log_position.or(entry.position).ok_or_else(missing)?;
        let is_here = self.until(|state| state.head.position.get() >= position);
        // Otherwise a server that withholds entries could make jobs spin.
        if position <= before || timeout(ENTRY_TIMEOUT, is_here).await.is_err() {
            return Err(missing());
        }
        Ok(response)
    }
}

fn request_failed(error: AskError) -> StepError {
    match error {
        AskError::Unavailable(_) => {
            StepError::Unavailable(reasons::custody_server_unavailable().with_diagnostic(error))
        }
        AskError::Refused(_) => {
            StepError::Failed(reasons::custody_server_refused().with_diagnostic(error))
        }
    }
}

impl ReadState for CustodyConnection {
    fn read_state<T>(&self, read: impl FnOnce(&State) -> T) -> T {
        self.read(read)
    }
}

impl ObservedLog for CustodyConnection {
    fn now(&self) -> Timestamp {
        Log::now(self)
    }

    fn service_account(&self) -> UserId {
        self.0.service_account
    }

    async fn observe(&self, contents: &BTreeMap<AttestedFact, Digest>) -> Result<(), StepError> {
        let (log, unsigned) = self.unsigned()?;
        let signed = self.sign(&unsigned, &approval_message::attestation(log, &unsigned, contents));
        let attestation = Attestation { facts: contents.keys().copied().collect(), signed };
        self.record("/api/v1/attestations", &json!(RecordAttestation { attestation })).await
    }

    async fn witnessed(&self) -> Result<Witnessed, StepError> {
        let note = self.0.client.next_checkpoint(0, 0).await.map_err(request_failed)?;
        // If the witnesses have just changed, the copy may lack that entry.
        let (head, as_of) = self.verify_checkpoint(&note).map_err(|error| {
            StepError::Unavailable(reasons::custody_checkpoint_invalid().with_diagnostic(error))
        })?;
        let size = head.size;
        let root = timeout(ENTRY_TIMEOUT, self.await_root(size)).await;
        let missing = || StepError::Unavailable(reasons::custody_entries_missing(size));
        if root.map_err(|_| missing())?.map_err(StepError::unavailable)? != head.root {
            return Err(StepError::Failed(reasons::custody_log_forked(size)));
        }
        Ok(Witnessed { size, as_of })
    }

    fn signature(&self, message: &str) -> Bytes {
        (self.0.sign)(message)
    }

    async fn record_scans(&self, scans: SignedScans) -> Result<(), StepError> {
        self.record("/api/v1/scans", &json!(RecordScans { scans })).await
    }

    async fn report_unread(&self, network: Network, height: u64) -> Result<(), AskError> {
        let body = json!(ReportUnreadBlock { network, height });
        let key = Uuid::now_v7().to_string();
        self.0.client.post("/api/v1/unread-blocks", &key, &body).await.map(drop)
    }
}

/// The part of any response to a command that locates its entry.
#[derive(Deserialize)]
struct Acknowledgment {
    /// Set in API objects.
    log_position: Option<u64>,
    /// Set in other responses.
    position: Option<u64>,
}

impl Log for CustodyConnection {
    fn now(&self) -> Timestamp {
        SystemTime::now().into()
    }

    /// Completes immediately, because requests only return once their entries are in the local
    /// copy.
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
                    // Jobs that miss an entry rescan all of their items within a minute.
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
