//! Connects to the signers. The server pushes the log to each of them, and sends a request only once
//! the signer has read far enough. It compares the head that a signer reports with its own log.

mod builds;
mod copies;
mod error;
mod halts;
mod health;
mod link;
mod offline;
mod peer;
mod push;
mod selection;
pub(crate) mod session;
mod stats;
mod witness;

pub use copies::{HeadSigner, SignerClaim, SignerCopies};
pub use error::SignerCallError;
pub use health::SignerHealth;
pub use selection::SignerSelection;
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
    ErrorCode, KeyId, Reason, SignerId,
    protocol::{SignerRequest, SignerResponse},
};
use strongroom_transport::TlsKey;
use tokio::{sync::watch, task::JoinSet};

/// The address of a signer. The governance configuration has the key with which it must sign the handshake.
pub struct SignerEndpoint {
    pub signer: SignerId,
    /// `host:port`.
    pub address: String,
}

/// Connections to all configured signers. Clones share them, and they end with the last clone.
#[derive(Clone)]
pub struct Signers(Arc<Inner>);

struct Inner {
    bus: Bus,
    clock: LogClock,
    peers: BTreeMap<SignerId, Arc<Peer>>,
    checkpoint_cache: CheckpointCache,
    /// Changes whenever requests may succeed or fail that didn't before, such as when a signer connects. Wakes jobs.
    changed: Arc<watch::Sender<u64>>,
    /// The signers that can't use a key, and why. After a restart all count as working until a request fails.
    unusable_keys: Mutex<BTreeMap<(SignerId, KeyId), Reason>>,
    /// The offline signers from which the server needs a response that their last offline session didn't bring, with the number of
    /// that offline session. After the next offline session the number is outdated.
    awaited: Mutex<BTreeMap<SignerId, u32>>,
    /// The last requests to sign for transfers, the oldest first.
    recent_requests: Mutex<VecDeque<TimedRequest>>,
    /// Decides for each key which participants sign next.
    selection: Mutex<BTreeMap<KeyId, SignerSelection>>,
    _tasks: JoinSet<()>,
}

impl Signers {
    /// Connects to every configured signer that the governance configuration enrolls, now or later. Pushes the log
    /// and the checkpoints of `checkpoint_cache` to them.
    pub fn start(
        bus: &Bus,
        tls_key: &TlsKey,
        endpoints: Vec<SignerEndpoint>,
        checkpoint_cache: &CheckpointCache,
        head_signer: &Arc<dyn HeadSigner>,
    ) -> Self {
        let changed = Arc::new(watch::Sender::new(0));
        let mut peers = BTreeMap::new();
        let mut tasks = JoinSet::new();
        for endpoint in endpoints {
            let signer = endpoint.signer;
            let peer = Peer::new(tls_key, endpoint, Arc::clone(&changed));
            let peer = Arc::new(peer);
            let head_signer = Arc::clone(head_signer);
            tasks.spawn(push::keep(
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
            awaited: Mutex::default(),
            recent_requests: Mutex::default(),
            selection: Mutex::default(),
            _tasks: tasks,
        }))
    }

    /// Returns the signers that are connected.
    pub fn connected_signers(&self) -> BTreeSet<SignerId> {
        self.positions().into_keys().collect()
    }

    /// Returns the signers that can't be asked, and why.
    pub fn disconnected_signers(&self) -> BTreeMap<SignerId, Reason> {
        let reason = |peer: &Peer| peer.connection.borrow().reason().cloned();
        self.0.peers.iter().filter_map(|(id, peer)| Some((*id, reason(peer)?))).collect()
    }

    /// The last entry that each connected signer has verified.
    pub fn positions(&self) -> BTreeMap<SignerId, u64> {
        let verified = |peer: &Peer| match *peer.connection.borrow() {
            SignerConnection::Connected { acknowledged, .. } => Some(acknowledged),
            SignerConnection::Disconnected { .. } | SignerConnection::OtherLog { .. } => None,
        };
        self.0.peers.iter().filter_map(|(id, peer)| Some((*id, verified(peer)?))).collect()
    }

    /// Changes whenever a signer connects or disconnects.
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.0.changed.subscribe()
    }

    /// The configured signers as witnesses, under the names that the governance configuration gives them.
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

    /// Sends a request and waits for the response. Before that, waits until the signer has verified the log up to
    /// `at_least`, the entry that the request depends on, and has seen the newest checkpoints. If the signer wants
    /// more or newer cosignatures, get them from [`crate::checkpoints::Checkpoints`] and repeat the request. An
    /// offline signer is not asked: its last offline session must have the response.
    pub async fn request(
        &self,
        signer: SignerId,
        request: &SignerRequest,
        at_least: u64,
    ) -> Result<SignerResponse, SignerCallError> {
        if let Some(result) = self.response_from_offline_session(signer, request) {
            return result;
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
        Ok(response)
    }
}

/// Whether a signer may accept the same request later. It is behind the log, has restarted or wants a
/// newer checkpoint, or its state is newer than the server's.
pub(crate) const fn is_temporary(code: ErrorCode) -> bool {
    wants_checkpoint(code)
        || matches!(
            code,
            ErrorCode::SignerLogBehind
                | ErrorCode::SignerProtocol
                | ErrorCode::SignerClock
                | ErrorCode::TransferState
                | ErrorCode::AttemptState
                // Meanwhile other signers are asked. A quorum may release this one.
                | ErrorCode::SignerQuarantined
                // Other custodians can visit it.
                | ErrorCode::CustodianApproved
                // The signer read about the freeze before the server did, or its clock is behind.
                // It signs once the freeze is lifted or the time lock is over.
                | ErrorCode::Frozen
                | ErrorCode::TimeLock
                // The compliance server responds again before its responses become too old.
                | ErrorCode::ScreeningMissing
        )
}

/// Whether a signer refuses only because it needs more or newer cosignatures. Then the same request
/// can be repeated.
pub(crate) const fn wants_checkpoint(code: ErrorCode) -> bool {
    matches!(code, ErrorCode::SignerNotWitnessed | ErrorCode::SignerCheckpointStale)
}
