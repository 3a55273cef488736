//! Queries the signers' copies of the log, so that a server can detect lost entries and recover
//! them.
//!
//! The server signs the last entry of each message to a signer. Only that signature is trusted,
//! never the signer itself.

use super::{SignerEndpoint, link::Link, peer::Peer};
use crate::{Bus, PortError, reasons};
use futures::{StreamExt as _, stream::FuturesUnordered};
use std::{io::Write, sync::Arc, time::Duration};
use strongroom_domain::{
    Bytes, Head, Reason, SignerId, approval_message,
    protocol::{SignedHead, SignerRequest, SignerResponse},
};
use strongroom_eventlog::{HashChain, export::ExportWriter};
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

/// A signer's claim about how far the log reaches. Its signature isn't verified yet.
#[derive(Clone, Debug)]
pub struct SignerClaim {
    /// The signer that makes the claim.
    pub signer: SignerId,
    /// The last head that the signer received, with the server's signature.
    pub signed: SignedHead,
}

/// Read-only access to the log copies of the signers that are both configured and enrolled. It
/// never appends to the log or changes a signer.
pub struct SignerCopies {
    bus: Bus,
    peers: Vec<Peer>,
}

impl SignerCopies {
    /// Keeps the endpoints of enrolled signers. It doesn't connect to them yet.
    pub fn new(bus: &Bus, tls_key: &TlsKey, endpoints: Vec<SignerEndpoint>) -> Self {
        let changed = Arc::new(watch::Sender::new(0));
        let mut peers = Vec::new();
        for endpoint in endpoints {
            let peer = Peer::new(tls_key, endpoint, Arc::clone(&changed));
            if bus.read(|state| peer.enrolled(state).is_ok()) {
                peers.push(peer);
            }
        }
        Self { bus: bus.clone(), peers }
    }

    /// Collects the claims of all signers, with the one that reaches furthest first.
    ///
    /// Waits indefinitely for the first response, and five more seconds for the others. Returns
    /// immediately if there are no signers.
    pub async fn claims(&self) -> Vec<SignerClaim> {
        let mut responses: FuturesUnordered<_> =
            self.peers.iter().map(|peer| self.request_until_response(peer)).collect();
        let mut claims: Vec<SignerClaim> = responses.next().await.flatten().into_iter().collect();
        let deadline = Instant::now() + OTHERS_TIMEOUT;
        while let Ok(Some(claim)) = timeout_at(deadline, responses.next()).await {
            claims.extend(claim);
        }
        claims.sort_by_key(|claim| (claim.signed.name_number, claim.signed.head.position));
        claims.reverse();
        claims
    }

    /// Retries until the signer responds. Returns `None` if it has no head signed by the server.
    async fn request_until_response(&self, peer: &Peer) -> Option<SignerClaim> {
        let signer = peer.signer;
        let mut last_message = None;
        loop {
            let reason = match self.status(peer).await {
                Ok(SignerResponse::Status { signed_head, now, .. }) => {
                    // A starting server gets here before its first write, so even that entry can't
                    // be from the future.
                    self.bus.clock().record_signer_time(signer, now);
                    return signed_head.map(|head| SignerClaim { signer, signed: head });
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

    async fn status(&self, peer: &Peer) -> Result<SignerResponse, Reason> {
        let link = self.connect(peer).await?;
        link.request(&SignerRequest::Status).await.map_err(|error| error.reason())
    }

    async fn connect(&self, peer: &Peer) -> Result<Link, Reason> {
        let identity_key = self.bus.read(|state| peer.enrolled(state))?;
        Box::pin(peer.connect(identity_key)).await
    }

    /// Downloads the signer's entries after `last`, up to the claimed head, into `out`.
    ///
    /// Fails unless they form a hash chain from `last` to that head. After an error, the caller
    /// must discard everything that was written.
    pub async fn download(
        &self,
        claim: &SignerClaim,
        last: Head,
        out: &mut ExportWriter<impl Write>,
    ) -> Result<(), Reason> {
        let peer = self.peers.iter().find(|peer| peer.signer == claim.signer);
        let link = self
            .connect(peer.ok_or_else(|| reasons::signer_address_missing(claim.signer))?)
            .await?;
        let claimed = claim.signed.head;
        let mut chain = HashChain::resume(last);
        while chain.head().position < claimed.position {
            let after = chain.head().position.get();
            let entries = match link.request(&SignerRequest::Read { after }).await {
                Ok(SignerResponse::Entries { entries }) if !entries.is_empty() => entries,
                Ok(_) => return Err(reasons::signer_withholds_entries(after)),
                Err(error) => return Err(error.reason()),
            };
            for log_entry in &entries {
                if chain.head().position == claimed.position {
                    break;
                }
                let entry = log_entry.entry.as_bytes();
                let payload = log_entry.payload.as_bytes();
                chain
                    .extend(entry, payload)
                    .map_err(|error| reasons::signer_copy_diverges().with_diagnostic(error))?;
                out.write(entry, payload).map_err(|error| {
                    reasons::recovered_entry_unwritable().with_diagnostic(error)
                })?;
            }
        }
        if chain.head() == claimed {
            return Ok(());
        }
        Err(reasons::signer_copy_misses_head(claimed.position))
    }
}
