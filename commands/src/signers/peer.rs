//! What the server knows of one signer, and how it connects to it. The charter must name the
//! signer's certificate.

use super::{ClientIdentity, Limits, SignerEndpoint, TlsError, link::Link, tls::client_config};
use rustls::pki_types::ServerName;
use std::sync::Arc;
use strongroom_domain::{Digest, SignerId, State};
use strongroom_signer_connection::TLS_NAME;
use tokio::{net::TcpStream, sync::watch, time::timeout};
use tokio_rustls::TlsConnector;

#[derive(Clone)]
pub(super) enum SignerConnection {
    Disconnected {
        reason: String,
        /// What a person has to do, if the signer doesn't come back by itself.
        action: Option<&'static str>,
    },
    /// The signer has another log, or refuses ours. It gets no orders.
    OtherLog { reason: String },
    Connected {
        link: Arc<Link>,
        /// The signer has verified the log up to here.
        acknowledged: u64,
        /// The signer has seen the checkpoints up to this number.
        seen_checkpoint: u64,
    },
}

/// How far a signer must have read before it gets an order.
#[derive(Clone, Copy, Debug)]
pub(super) struct Needed {
    /// The signer must have verified the log up to this entry.
    pub(super) read: u64,
    /// The signer must have seen the checkpoints up to this number.
    pub(super) seen_checkpoint: u64,
}

impl SignerConnection {
    /// Why the signer can't be asked. `None` if it can.
    pub(super) fn reason(&self) -> Option<&str> {
        match self {
            Self::Disconnected { reason, .. } | Self::OtherLog { reason } => Some(reason),
            Self::Connected { .. } => None,
        }
    }

    /// Says why the signer isn't ready for an order: it is not connected, or hasn't read enough.
    pub(super) fn reason_not_ready(&self, needed: Needed) -> String {
        match self {
            Self::Disconnected { reason, .. } | Self::OtherLog { reason } => reason.clone(),
            Self::Connected { acknowledged, .. } if *acknowledged < needed.read => {
                let read = needed.read;
                format!("it has read the log up to {acknowledged}, {read} is needed")
            }
            Self::Connected { .. } => "it has not seen the newest checkpoint yet".to_owned(),
        }
    }
}

/// A configured signer, and its connection.
pub(super) struct Peer {
    pub(super) signer: SignerId,
    pub(super) connection: watch::Sender<SignerConnection>,
    pub(super) limits: Limits,
    address: String,
    identity: ClientIdentity,
    /// Wakes the jobs that wait for signers.
    changed: Arc<watch::Sender<u64>>,
    /// The reason why the signer seems to have another log, if it does.
    other_log: watch::Sender<Option<String>>,
}

impl Peer {
    pub(super) fn new(
        identity: &ClientIdentity,
        endpoint: SignerEndpoint,
        changed: Arc<watch::Sender<u64>>,
        limits: Limits,
    ) -> Result<Self, TlsError> {
        // A key that TLS can't use must stop the server's start, and not only each connection.
        client_config(identity, Digest::ZERO)?;
        let reason = "not tried yet".to_owned();
        Ok(Self {
            signer: endpoint.signer,
            connection: watch::Sender::new(SignerConnection::Disconnected { reason, action: None }),
            limits,
            address: endpoint.address,
            identity: identity.clone(),
            changed,
            other_log: watch::Sender::new(None),
        })
    }

    /// Records that the signer has seen another log than ours, which ends its session.
    pub(super) fn report_other_log(&self, reason: String) {
        self.other_log.send_replace(Some(reason));
    }

    /// Forgets such a report of an earlier session.
    pub(super) fn forget_other_log(&self) {
        self.other_log.send_replace(None);
    }

    /// Waits until the signer reports another log, and returns the reason.
    pub(super) async fn other_log(&self) -> String {
        let mut reports = self.other_log.subscribe();
        let reason = reports.wait_for(Option::is_some).await;
        reason.ok().and_then(|reason| reason.clone()).unwrap_or_default()
    }

    /// Wakes callers and jobs if the signer has connected or disconnected.
    pub(super) fn set_connection(&self, connection: SignerConnection) {
        let is_connected = |connection: &SignerConnection| {
            matches!(connection, SignerConnection::Connected { .. })
        };
        let now = is_connected(&connection);
        let before = self.connection.send_replace(connection);
        if is_connected(&before) != now {
            self.changed.send_modify(|count| *count = count.wrapping_add(1));
        }
    }

    /// Returns the connection once the signer is far enough. `None` if that takes longer than the
    /// limits allow.
    pub(super) async fn ready(&self, needed: Needed) -> Option<Arc<Link>> {
        let mut connection = self.connection.subscribe();
        let reconnected = connection
            .wait_for(|connection| !matches!(connection, SignerConnection::Disconnected { .. }));
        // The guard that it returns locks the sender, so it is dropped at once.
        drop(timeout(self.limits.reconnect_timeout, reconnected).await.ok()?.ok()?);
        let ready = connection.wait_for(|connection| match connection {
            SignerConnection::Connected { acknowledged, seen_checkpoint, .. } => {
                *acknowledged >= needed.read && *seen_checkpoint >= needed.seen_checkpoint
            }
            SignerConnection::Disconnected { .. } | SignerConnection::OtherLog { .. } => true,
        });
        match &*timeout(self.limits.catch_up_timeout, ready).await.ok()?.ok()? {
            SignerConnection::Connected { link, .. } => Some(Arc::clone(link)),
            SignerConnection::Disconnected { .. } | SignerConnection::OtherLog { .. } => None,
        }
    }

    /// Returns the SHA-256 of the certificate under which the charter enrols this signer.
    pub(super) fn enrolled(&self, state: &State) -> Result<Digest, String> {
        let charter = state.charter.in_force().map_err(|refusal| refusal.reason)?;
        let enrolment = charter.signers.get(&self.signer);
        let enrolment = enrolment.ok_or("the charter does not enrol it")?;
        enrolment
            .certificate()
            .ok_or_else(|| "the charter enrols it as an offline signer".to_owned())
    }

    /// Connects to the holder of the certificate with this SHA-256, including the TLS handshake.
    pub(super) async fn connect(&self, certificate: Digest) -> Result<Link, String> {
        let tls = client_config(&self.identity, certificate).map_err(|error| error.to_string())?;
        let connecting = async {
            let socket = TcpStream::connect(&self.address).await?;
            socket.set_nodelay(true)?;
            let name = ServerName::try_from(TLS_NAME).map_err(std::io::Error::other)?;
            TlsConnector::from(tls).connect(name, socket).await
        };
        match timeout(self.limits.connect, connecting).await {
            Ok(Ok(stream)) => Ok(Link::open(stream, self.limits)),
            Ok(Err(error)) => Err(format!("{}: {error}", self.address)),
            Err(_late) => Err(format!("{}: no connection in time", self.address)),
        }
    }
}
