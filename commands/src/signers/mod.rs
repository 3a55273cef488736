//! The server's connections to signers. The server pushes the log to each signer, and sends a
//! request only once the signer has read far enough. It also compares the head that a signer
//! reports with its own log.
//!
//! A *signer* is a separate process that holds keys or key shares, and verifies the log itself
//! before it signs. It is also a *witness*: it cosigns *checkpoints*, the log's signed size and
//! Merkle root. A log's *head* is the position and hash of its last entry.

mod builds;
mod copies;
mod error;
mod halts;
mod health;
mod link;
mod offline;
mod peer;
mod push;
mod restored;
mod selection;
pub(crate) mod session;
mod spending_limits;
mod stats;
mod witness;

pub use copies::{HeadSigner, SignerClaim, SignerCopies, SignerReader};
pub use error::SignerCallError;
pub use health::SignerHealth;
pub use restored::CosignatureRecord;
pub use selection::SignerSelection;
pub(crate) use spending_limits::spending_limit_alert;
pub use stats::{SignerStats, TimedRequest};

use self::{
    link::LinkError,
    peer::{Needed, Peer, SignerConnection},
    witness::SignerWitness,
};
use crate::{
    Bus, LogClock,
    checkpoints::{CheckpointCache, Witness},
};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::{Arc, Mutex},
};
use strongroom_domain::{
    ErrorCode, KeyId, Reason, SignerId, Timestamp,
    protocol::{SignerRequest, SignerResponse},
};
use strongroom_transport::TlsKey;
use tokio::{sync::watch, task::JoinSet, time::Instant};

/// A signer's network address. The key that authenticates its handshake comes from the governance
/// configuration.
pub struct SignerEndpoint {
    /// The signer that is expected at this address.
    pub signer: SignerId,
    /// The address, as `host:port`.
    pub address: String,
}

/// Connections to all configured signers. Clones share them, and they close when the last clone is
/// dropped.
#[derive(Clone)]
pub struct Signers(Arc<Inner>);

struct Inner {
    bus: Bus,
    clock: LogClock,
    peers: BTreeMap<SignerId, Arc<Peer>>,
    checkpoint_cache: CheckpointCache,
    /// Wakes jobs whenever the outcome of requests may have changed, such as when a signer
    /// connects.
    changed: Arc<watch::Sender<u64>>,
    /// The signers that can't use a key, and why. After a restart all count as working until a
    /// request fails.
    unusable_keys: Mutex<BTreeMap<(SignerId, KeyId), Reason>>,
    /// Each signer's last refusal because of a spending limit, and when its alert closes.
    limit_refusals: Mutex<BTreeMap<SignerId, (Reason, Timestamp)>>,
    /// The air-gapped signers whose last offline session lacked a response that the server needs,
    /// with that session's number. The next session makes the entry stale.
    awaited: Mutex<BTreeMap<SignerId, u32>>,
    /// When this process last recorded an offline session.
    session_recorded_at: Mutex<Option<Instant>>,
    /// The most recent signing requests for transfers, oldest first.
    recent_requests: Mutex<VecDeque<TimedRequest>>,
    /// Decides for each key which participants sign next.
    selection: Mutex<BTreeMap<KeyId, SignerSelection>>,
    _tasks: JoinSet<()>,
}

impl Signers {
    /// Connects to every configured signer that the governance configuration enrolls, now or later.
    /// Pushes the log and the checkpoints of `checkpoint_cache` to them. `cosignatures` is what
    /// [`Self::cosignatures`] returned before the server restarted.
    pub fn start(
        bus: &Bus,
        tls_key: &TlsKey,
        endpoints: Vec<SignerEndpoint>,
        checkpoint_cache: &CheckpointCache,
        head_signer: &Arc<dyn HeadSigner>,
        mut cosignatures: BTreeMap<SignerId, CosignatureRecord>,
    ) -> Self {
        let changed = Arc::new(watch::Sender::new(0));
        let mut peers = BTreeMap::new();
        let mut tasks = JoinSet::new();
        for endpoint in endpoints {
            let signer = endpoint.signer;
            let peer = Peer::new(tls_key, endpoint, Arc::clone(&changed));
            *peer.cosignatures() = cosignatures.remove(&signer).unwrap_or_default();
            let peer = Arc::new(peer);
            let head_signer = Arc::clone(head_signer);
            tasks.spawn(push::keep_connected(
                Arc::clone(&peer),
                bus.clone(),
                checkpoint_cache.clone(),
                head_signer,
            ));
            peers.insert(signer, peer);
        }
        Self(Arc::new(Inner {
            bus: bus.clone(),
            clock: bus.clock(),
            peers,
            checkpoint_cache: checkpoint_cache.clone(),
            changed,
            unusable_keys: Mutex::default(),
            limit_refusals: Mutex::default(),
            awaited: Mutex::default(),
            session_recorded_at: Mutex::default(),
            recent_requests: Mutex::default(),
            selection: Mutex::default(),
            _tasks: tasks,
        }))
    }

    /// Returns what each signer has cosigned. The server persists it, to notice a signer that is
    /// restored from an old image while the server is down.
    pub fn cosignatures(&self) -> BTreeMap<SignerId, CosignatureRecord> {
        self.0.peers.iter().map(|(id, peer)| (*id, peer.cosignatures().clone())).collect()
    }

    /// Returns the signers that are connected.
    pub fn connected_signers(&self) -> BTreeSet<SignerId> {
        self.positions().into_keys().collect()
    }

    /// Returns the configured signers that aren't connected, and why.
    pub fn disconnected_signers(&self) -> BTreeMap<SignerId, Reason> {
        let reason = |peer: &Peer| peer.connection.borrow().reason().cloned();
        self.0.peers.iter().filter_map(|(id, peer)| Some((*id, reason(peer)?))).collect()
    }

    /// Returns the position of the last entry that each connected signer has verified.
    pub fn positions(&self) -> BTreeMap<SignerId, u64> {
        let verified = |peer: &Peer| match *peer.connection.borrow() {
            SignerConnection::Connected { acknowledged, .. } => Some(acknowledged),
            SignerConnection::Disconnected { .. } | SignerConnection::OtherLog { .. } => None,
        };
        self.0.peers.iter().filter_map(|(id, peer)| Some((*id, verified(peer)?))).collect()
    }

    /// Returns a channel that is notified whenever a signer's availability changes, such as when it
    /// connects or disconnects.
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.0.changed.subscribe()
    }

    /// Returns the configured signers as witnesses, under their names in the governance
    /// configuration.
    pub fn witnesses(&self, bus: &Bus) -> Vec<Arc<dyn Witness>> {
        let name = |signer: SignerId| {
            bus.read(|state| {
                state.governance.in_force().ok().map(|governance| governance.witness_name(signer))
            })
        };
        let peers = self.0.peers.values();
        let witness = |peer: &Arc<Peer>| -> Option<Arc<dyn Witness>> {
            Some(Arc::new(SignerWitness { name: name(peer.signer)?, peer: Arc::clone(peer) }))
        };
        peers.filter_map(witness).collect()
    }

    /// Sends a request and waits for the response.
    ///
    /// First waits until the signer has verified the log up to `at_least`, the entry that the
    /// request depends on, and has seen the newest checkpoints. If the signer requires more or
    /// newer cosignatures, get them from [`crate::checkpoints::Checkpoints`] and retry.
    ///
    /// Nothing is sent to an air-gapped signer: its last offline session must contain the response.
    pub async fn request(
        &self,
        signer: SignerId,
        request: &SignerRequest,
        at_least: u64,
    ) -> Result<SignerResponse, SignerCallError> {
        if let Some(result) = self.response_from_offline_session(signer, request) {
            return result.inspect(|response| self.remember_limit_refusal(signer, response));
        }
        let peer = self.0.peers.get(&signer).ok_or(SignerCallError::Unknown { signer })?;
        let needed = Needed { read: at_least, seen_checkpoint: self.0.checkpoint_cache.last() };
        let link = peer.ready(needed).await?;
        let began = self.0.clock.now();
        let response = link.request(request).await;
        self.remember_request(signer, request, began);
        let response = response.map_err(|error| match error {
            LinkError::Closed(reason) => SignerCallError::Lost { signer, reason },
            LinkError::Late => SignerCallError::Lost { signer, reason: error.reason() },
            LinkError::Unsendable(reason) => SignerCallError::Unreachable { signer, reason },
            LinkError::Malformed(reason) => SignerCallError::Malformed { signer, reason },
        })?;
        if matches!(&response, SignerResponse::Refused(refusal) if wants_checkpoint(refusal.code)) {
            self.0.checkpoint_cache.outdated(needed.seen_checkpoint);
        }
        self.remember_limit_refusal(signer, &response);
        Ok(response)
    }
}

/// Returns whether a signer may accept the same request later, for example because it is behind the
/// log, has restarted, needs a newer checkpoint, or has a newer state than the server's.
pub(crate) const fn is_temporary(code: ErrorCode) -> bool {
    wants_checkpoint(code)
        || matches!(
            code,
            ErrorCode::SignerLogBehind
                | ErrorCode::SignerProtocol
                | ErrorCode::SignerClock
                | ErrorCode::TransferState
                | ErrorCode::AttemptState
                // A quorum may release this signer. Other signers are used meanwhile.
                | ErrorCode::SignerQuarantined
                // Other custodians can hold its next offline session.
                | ErrorCode::CustodianApproved
                // The signer read about the freeze before the server did, or its clock is behind.
                // It signs once the freeze is lifted or the time lock is over.
                | ErrorCode::Frozen
                | ErrorCode::TimeLock
                // The compliance server renews its screening results before they become too old.
                | ErrorCode::ScreeningMissing
                // Observers attest the reorg, or the scanner withdraws its claim.
                | ErrorCode::BalanceDisputed
        )
}

/// Returns whether a signer refuses only because it needs more or newer cosignatures, in which case
/// the same request can be retried.
pub(crate) const fn wants_checkpoint(code: ErrorCode) -> bool {
    matches!(code, ErrorCode::SignerNotWitnessed | ErrorCode::SignerCheckpointStale)
}
