//! The server's view of one signer, and how it connects to it. The governance configuration must
//! contain the signer's identity key.

use super::{
    SignerCallError, SignerEndpoint, builds::HeardBuild, halts::MAX_REPORTED_HALTS, link::Link,
    restored::CosignatureRecord,
};
use crate::reasons;
use rustls::pki_types::ServerName;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use strongroom_domain::{
    Reason, SignerId, State, freeze::SignedHalt, governance::ActiveGovernance,
};
use strongroom_transport::{TLS_NAME, TlsKey, connecting, explain_handshake};
use tokio::{
    net::TcpStream,
    sync::{Notify, watch},
    time::{Instant, timeout, timeout_at},
};
use tokio_rustls::TlsConnector;

/// The time limit for connecting and the TLS handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a request waits for a signer that is not connected.
const RECONNECT_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a request waits until a connected signer has read the log.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Clone)]
pub(super) enum SignerConnection {
    Disconnected {
        reason: Reason,
        /// Whether the signer stays disconnected until an operator takes the reason's next step.
        needs_human: bool,
    },
    /// The signer has a different log, or refuses ours. It gets no requests.
    OtherLog { reason: Reason },
    Connected {
        link: Arc<Link>,
        /// The signer has verified the log up to here.
        acknowledged: u64,
        /// The signer has seen the checkpoints up to this number.
        seen_checkpoint: u64,
    },
}

/// How far a signer must have read before it gets a request.
#[derive(Clone, Copy, Debug)]
pub(super) struct Needed {
    /// The signer must have verified the log up to this entry.
    pub(super) read: u64,
    /// The signer must have seen the checkpoints up to this number.
    pub(super) seen_checkpoint: u64,
}

impl SignerConnection {
    /// Returns why the signer can't take requests, or `None` if it can.
    pub(super) fn reason(&self) -> Option<&Reason> {
        match self {
            Self::Disconnected { reason, .. } | Self::OtherLog { reason } => Some(reason),
            Self::Connected { .. } => None,
        }
    }
}

/// A configured signer, and its connection.
pub(super) struct Peer {
    pub(super) signer: SignerId,
    pub(super) connection: watch::Sender<SignerConnection>,
    address: String,
    tls_key: TlsKey,
    /// Wakes the jobs that wait for signers.
    changed: Arc<watch::Sender<u64>>,
    /// Why the signer appears to have a different log, if it does.
    other_log: watch::Sender<Option<Reason>>,
    heard_build: Mutex<HeardBuild>,
    cosignatures: Mutex<CosignatureRecord>,
    /// The emergency halts in the signer's last status.
    reported_halts: watch::Sender<Vec<SignedHalt>>,
    /// Whether the signer's last status reported that it can't compact its journal.
    compaction_failed: watch::Sender<bool>,
    /// Notified if a caller waits for entries that the signer lacks.
    entries_needed: Notify,
}

impl Peer {
    pub(super) fn new(
        tls_key: &TlsKey,
        endpoint: SignerEndpoint,
        changed: Arc<watch::Sender<u64>>,
    ) -> Self {
        let reason = reasons::connection_not_attempted();
        Self {
            signer: endpoint.signer,
            connection: watch::Sender::new(SignerConnection::Disconnected {
                reason,
                needs_human: false,
            }),
            address: endpoint.address,
            tls_key: tls_key.clone(),
            changed,
            other_log: watch::Sender::new(None),
            heard_build: Mutex::default(),
            cosignatures: Mutex::default(),
            reported_halts: watch::Sender::default(),
            compaction_failed: watch::Sender::new(false),
            entries_needed: Notify::new(),
        }
    }

    pub(super) fn heard_build(&self) -> MutexGuard<'_, HeardBuild> {
        self.heard_build.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn cosignatures(&self) -> MutexGuard<'_, CosignatureRecord> {
        self.cosignatures.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn reported_halts(&self) -> Vec<SignedHalt> {
        self.reported_halts.borrow().clone()
    }

    /// Stores the halts in the signer's status, and wakes the jobs if they have changed. Drops
    /// those that no signer could have accepted.
    pub(super) fn report_halts(&self, mut halts: Vec<SignedHalt>) {
        halts.retain(|signed| signed.check_size().is_ok());
        halts.truncate(MAX_REPORTED_HALTS);
        if self.reported_halts.send_replace(halts.clone()) != halts {
            self.wake_jobs();
        }
    }

    pub(super) fn has_compaction_failed(&self) -> bool {
        *self.compaction_failed.borrow()
    }

    /// Stores whether the signer's last compaction failed, and wakes the jobs if that has changed.
    pub(super) fn report_compaction(&self, has_failed: bool) {
        if self.compaction_failed.send_replace(has_failed) != has_failed {
            self.wake_jobs();
        }
    }

    /// Wakes the jobs that wait for signers.
    pub(super) fn wake_jobs(&self) {
        self.changed.send_modify(|count| *count = count.wrapping_add(1));
    }

    /// Records that the signer has seen a different log than ours, which ends its session.
    pub(super) fn report_other_log(&self, reason: Reason) {
        self.other_log.send_replace(Some(reason));
    }

    /// Clears an earlier session's report of a different log.
    pub(super) fn forget_other_log(&self) {
        self.other_log.send_replace(None);
    }

    /// Waits until the signer reports a different log, and returns the reason.
    pub(super) async fn other_log(&self) -> Reason {
        let mut reports = self.other_log.subscribe();
        let reason = reports.wait_for(Option::is_some).await;
        reason
            .ok()
            .and_then(|reason| reason.clone())
            .unwrap_or_else(reasons::connection_closed_by_server)
    }

    /// Updates the connection state and wakes callers. Also wakes jobs if the signer has connected
    /// or disconnected.
    pub(super) fn set_connection(&self, connection: SignerConnection) {
        let is_connected = |connection: &SignerConnection| {
            matches!(connection, SignerConnection::Connected { .. })
        };
        let now = is_connected(&connection);
        let before = self.connection.send_replace(connection);
        if is_connected(&before) != now {
            self.wake_jobs();
        }
    }

    /// Lets new entries accumulate until `end`, or until a caller needs them. Never returns if
    /// `end` is `None`.
    pub(super) async fn gather_entries(&self, end: Option<Instant>) {
        let Some(end) = end else { return std::future::pending().await };
        let _ = timeout_at(end, self.entries_needed.notified()).await;
    }

    /// Returns the connection once the signer has caught up to `needed`, or why it can't take the
    /// request.
    pub(super) async fn ready(&self, needed: Needed) -> Result<Arc<Link>, SignerCallError> {
        if let Some(link) = self.wait_until_ready(needed).await {
            return Ok(link);
        }
        let signer = self.signer;
        let reason = match self.connection.borrow().clone() {
            SignerConnection::OtherLog { reason } => {
                return Err(SignerCallError::OtherLog { signer, reason });
            }
            SignerConnection::Disconnected { reason, .. } => reason,
            SignerConnection::Connected { acknowledged, .. } if acknowledged < needed.read => {
                reasons::signer_catching_up(acknowledged, needed.read)
            }
            SignerConnection::Connected { .. } => reasons::signer_awaits_checkpoint(),
        };
        Err(SignerCallError::Unreachable { signer, reason })
    }

    /// Returns the connection once the signer has caught up to `needed`, or `None` on timeout.
    async fn wait_until_ready(&self, needed: Needed) -> Option<Arc<Link>> {
        let mut connection = self.connection.subscribe();
        let reconnected = connection
            .wait_for(|connection| !matches!(connection, SignerConnection::Disconnected { .. }));
        // The returned guard locks the sender, so drop it immediately.
        drop(timeout(RECONNECT_TIMEOUT, reconnected).await.ok()?.ok()?);
        if let SignerConnection::Connected { acknowledged, .. } = *connection.borrow()
            && acknowledged < needed.read
        {
            self.entries_needed.notify_one();
        }
        let ready = connection.wait_for(|connection| match connection {
            SignerConnection::Connected { acknowledged, seen_checkpoint, .. } => {
                *acknowledged >= needed.read && *seen_checkpoint >= needed.seen_checkpoint
            }
            SignerConnection::Disconnected { .. } | SignerConnection::OtherLog { .. } => true,
        });
        match &*timeout(CATCH_UP_TIMEOUT, ready).await.ok()?.ok()? {
            SignerConnection::Connected { link, .. } => Some(Arc::clone(link)),
            SignerConnection::Disconnected { .. } | SignerConnection::OtherLog { .. } => None,
        }
    }

    /// Returns the identity key under which the governance configuration enrolls this signer.
    pub(super) fn enrolled(&self, state: &State) -> Result<[u8; 32], Reason> {
        self.enrolled_in(state.governance.in_force().map_err(|refusal| refusal.reason)?)
    }

    /// Like [`Self::enrolled`], for any governance configuration.
    pub(super) fn enrolled_in(&self, governance: &ActiveGovernance) -> Result<[u8; 32], Reason> {
        let enrollment = governance.signers.get(&self.signer);
        let enrollment = enrollment.ok_or_else(|| reasons::signer_not_enrolled(self.signer))?;
        if enrollment.is_offline() {
            return Err(reasons::signer_enrolled_as_air_gapped());
        }
        enrollment.identity_key.array().ok_or_else(reasons::signer_identity_key_malformed)
    }

    /// Connects to the signer and completes the TLS handshake, pinned to `identity_key`.
    pub(super) async fn connect(&self, identity_key: [u8; 32]) -> Result<Link, Reason> {
        let tls = connecting(&self.tls_key, identity_key)
            .map_err(|error| reasons::connect_failed(&self.address).with_diagnostic(error))?;
        let handshake = async {
            let socket = TcpStream::connect(&self.address).await?;
            socket.set_nodelay(true)?;
            let name = ServerName::try_from(TLS_NAME).map_err(std::io::Error::other)?;
            TlsConnector::from(Arc::new(tls)).connect(name, socket).await.map_err(explain_handshake)
        };
        match timeout(CONNECT_TIMEOUT, handshake).await {
            Ok(Ok(stream)) => Ok(Link::open(stream)),
            Ok(Err(error)) => Err(reasons::connect_failed(&self.address).with_diagnostic(error)),
            Err(_late) => Err(reasons::connect_timed_out(&self.address)),
        }
    }
}
