//! Queries the signers' copies of the log, so that a server can detect lost entries and recover
//! them.
//!
//! The server signs the last entry of each message to a signer. Only that signature and
//! witnessed checkpoints are trusted, never the signer itself.

use super::{SignerEndpoint, link::Link, peer::Peer};
use crate::{Bus, PortError, reasons};
use futures::{StreamExt as _, stream::FuturesUnordered};
use std::{sync::Arc, time::Duration};
use strongroom_domain::{
    Bytes, Head, Reason, SignerId, approval_message,
    governance::ActiveGovernance,
    protocol::{LogEntry, SignedHead, SignerRequest, SignerResponse},
};
use strongroom_transport::TlsKey;
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout_at},
};

/// How long to wait for the other signers after the first has responded.
const OTHERS_TIMEOUT: Duration = Duration::from_secs(5);
/// The delay before retrying a signer that didn't respond.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// Signs log heads with the log's Ed25519 key.
pub trait HeadSigner: Send + Sync {
    /// Signs `text`, as built by [`approval_message::head`], with the private key of `log_key`.
    fn sign_head(&self, log_key: &Bytes, text: &str) -> Result<Bytes, PortError>;
}

/// Signs a durable head under the log's current name, which changes with each rollback.
pub(super) fn sign_head(
    bus: &Bus,
    head_signer: &dyn HeadSigner,
    head: Head,
) -> Result<SignedHead, Reason> {
    let (log, name_number, log_key) = bus.read(|state| {
        let governance = state.governance.in_force().map_err(|refusal| refusal.reason)?;
        Ok::<_, Reason>((governance.log, governance.rollbacks, governance.log_key.clone()))
    })?;
    let signature = head_signer
        .sign_head(&log_key, &approval_message::head(log, name_number, head))
        .map_err(|error| reasons::head_signing_failed().with_diagnostic(error))?;
    Ok(SignedHead { name_number, head, signature })
}

/// A signer's claim about how far the log reaches. None of it is verified yet.
#[derive(Clone, Debug)]
pub struct SignerClaim {
    /// The signer that makes the claim.
    pub signer: SignerId,
    /// The last entry of its copy.
    pub head: Head,
    /// The last head that the signer received with the server's signature.
    pub signed: Option<SignedHead>,
    /// Its largest witnessed checkpoint, as a signed note.
    pub witnessed: Option<String>,
}

/// Read-only access to the log copies of the signers that are both configured and enrolled. It
/// never appends to the log or changes a signer.
pub struct SignerCopies {
    /// The bus that learns the signers' times.
    bus: Option<Bus>,
    /// Each signer, with its identity key.
    peers: Vec<(Peer, [u8; 32])>,
}

/// A connection on which a signer's entries can be read.
pub struct SignerReader(Link);

impl SignerCopies {
    /// Keeps the endpoints of the signers that the bus's log enrolls. It doesn't connect to them yet.
    pub fn new(bus: &Bus, tls_key: &TlsKey, endpoints: Vec<SignerEndpoint>) -> Self {
        let peers = bus.read(|state| match state.governance.in_force() {
            Ok(governance) => Self::for_governance(governance, tls_key, endpoints).peers,
            Err(_uninitialized) => Vec::new(),
        });
        Self { bus: Some(bus.clone()), peers }
    }

    /// Like [`Self::new`], for a history that no bus has loaded.
    pub fn for_governance(
        governance: &ActiveGovernance,
        tls_key: &TlsKey,
        endpoints: Vec<SignerEndpoint>,
    ) -> Self {
        let changed = Arc::new(watch::Sender::new(0));
        let with_key = |endpoint| {
            let peer = Peer::new(tls_key, endpoint, Arc::clone(&changed));
            peer.enrolled_in(governance).ok().map(|identity_key| (peer, identity_key))
        };
        Self { bus: None, peers: endpoints.into_iter().filter_map(with_key).collect() }
    }

    /// Returns the signers that [`Self::claims`] queries.
    pub fn signers(&self) -> impl Iterator<Item = SignerId> {
        self.peers.iter().map(|(peer, _)| peer.signer)
    }

    /// Collects the claims of all signers, with the longest copy first.
    ///
    /// Waits indefinitely for the first response, and five more seconds for the others. Returns
    /// immediately if there are no signers.
    pub async fn claims(&self) -> Vec<SignerClaim> {
        let mut responses: FuturesUnordered<_> =
            self.peers.iter().map(|(peer, key)| self.request_until_response(peer, *key)).collect();
        let mut claims: Vec<SignerClaim> = responses.next().await.into_iter().collect();
        let deadline = Instant::now() + OTHERS_TIMEOUT;
        while let Ok(Some(claim)) = timeout_at(deadline, responses.next()).await {
            claims.push(claim);
        }
        claims.sort_by_key(|claim| std::cmp::Reverse(claim.head.position));
        claims
    }

    async fn request_until_response(&self, peer: &Peer, identity_key: [u8; 32]) -> SignerClaim {
        let signer = peer.signer;
        let mut last_message = None;
        loop {
            let reason = match status(peer, identity_key).await {
                Ok(SignerResponse::Status { head, signed_head, witnessed, now, .. }) => {
                    // A starting server gets here before its first write, so even that entry can't
                    // be from the future.
                    if let Some(bus) = &self.bus {
                        bus.clock().record_signer_time(signer, now);
                    }
                    return SignerClaim { signer, head, signed: signed_head, witnessed };
                }
                Ok(_) => reasons::response_unexpected(),
                Err(reason) => reason,
            };
            let message = Some(reason.to_string());
            if message != last_message {
                tracing::warn!(%signer, %reason, "signer not reached: waiting to hear whether the log is complete");
                last_message = message;
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    /// Connects to a signer, to read its entries.
    pub async fn reader(&self, signer: SignerId) -> Result<SignerReader, Reason> {
        let found = self.peers.iter().find(|(peer, _)| peer.signer == signer);
        let (peer, identity_key) = found.ok_or_else(|| reasons::signer_address_missing(signer))?;
        Box::pin(peer.connect(*identity_key)).await.map(SignerReader)
    }
}

async fn status(peer: &Peer, identity_key: [u8; 32]) -> Result<SignerResponse, Reason> {
    let link = Box::pin(peer.connect(identity_key)).await?;
    link.request(&SignerRequest::Status).await.map_err(|error| error.reason())
}

impl SignerReader {
    /// Returns at least one of the signer's entries after position `after`, unverified.
    pub async fn entries_after(&self, after: u64) -> Result<Vec<LogEntry>, Reason> {
        match self.0.request(&SignerRequest::Read { after }).await {
            Ok(SignerResponse::Entries { entries }) if !entries.is_empty() => Ok(entries),
            Ok(_) => Err(reasons::signer_withholds_entries(after)),
            Err(error) => Err(error.reason()),
        }
    }
}
