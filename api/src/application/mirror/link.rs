//! A mirror's connection to the custody server, and how current its copy of the log is.
//!
//! A *mirror* is a read replica that doesn't trust the custody server. It accepts only *witnessed*
//! entries, which are those under a checkpoint that enough witnesses have cosigned.

use std::{sync::Arc, time::Duration};

use serde_json::Value;
use strongroom_api_types::responses::MirrorState;
use strongroom_commands::checkpoints::CosignedCheckpoint;
use strongroom_domain::{Digest, Reason, Timestamp, UserId};
use strongroom_follower::{Client, RawResponse};
use strongroom_service::clock;
use tokio::{sync::watch, time::timeout};

use super::{ContradictionKind, Contradictions};
use crate::{
    failure::{ApiError, UpstreamProblem},
    reasons,
};

/// How long a forwarded request may take. With the wait for witnesses, it must stay below the
/// default request timeout.
const UPSTREAM_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a request waits until its entries are witnessed and verified.
const WITNESSED_WITHIN: Duration = Duration::from_secs(10);

/// The limit on the response to a forwarded request. Hundreds can be in flight, and parsing hostile
/// JSON takes 16 times its size.
const MAX_OBJECT_BYTES: usize = 64 << 10;

/// What a mirror's API needs besides its copy of the log.
pub struct MirrorLink {
    /// The custody server.
    pub custody: Client,
    /// The compliance server, if one is configured.
    pub compliance: Option<Client>,
    /// The service account that signs forwarded requests. `None` if the mirror is read-only.
    pub service_account: Option<UserId>,
    /// The pinned hash of the log's first entry.
    pub genesis: Digest,
    /// The age of [`MirrorStatus::as_of`] at which the mirror is stale, in seconds.
    pub max_staleness_s: u64,
    /// The progress of the task that follows the log.
    pub status: watch::Receiver<MirrorStatus>,
}

/// The progress of a mirror.
#[derive(Clone, Debug, Default)]
pub struct MirrorStatus {
    /// The largest witnessed checkpoint whose entries the mirror has.
    pub checkpoint: Option<Arc<CosignedCheckpoint>>,
    /// When the witnesses last confirmed, by their own clocks, that they had cosigned no later entry.
    pub as_of: Option<Timestamp>,
    /// Why the last attempt to follow the log failed, if it did.
    pub trouble: Option<Reason>,
    /// Why the mirror has stopped following the log until its operator resumes it.
    pub halted: Option<Reason>,
    /// The false claims that the follower and the API have detected.
    pub contradictions: Contradictions,
}

impl MirrorLink {
    /// Returns the mirror's state. It uses the host's clock, because the server sets the log's.
    pub fn state(&self) -> MirrorState {
        let status = self.status.borrow();
        let expiry = status.as_of.map(|as_of| as_of.plus_seconds(self.max_staleness_s));
        if status.halted.is_some() {
            MirrorState::Halted
        } else if expiry.is_some_and(|expiry| clock::now() <= expiry) {
            MirrorState::Current
        } else {
            MirrorState::Stale
        }
    }

    /// Waits until a checkpoint covers the entry at `position`, and returns it. Returns `None` after
    /// [`WITNESSED_WITHIN`], or if the mirror has halted before that entry.
    pub(crate) async fn checkpoint_covering(
        &self,
        position: u64,
    ) -> Option<Arc<CosignedCheckpoint>> {
        let covering = |status: &MirrorStatus| {
            status.checkpoint.clone().filter(|checkpoint| checkpoint.head.size >= position)
        };
        let mut status = self.status.clone();
        let settled =
            status.wait_for(|status| covering(status).is_some() || status.halted.is_some());
        covering(&*timeout(WITNESSED_WITHIN, settled).await.ok()?.ok()?)
    }

    /// Records a contradiction, which opens an alert.
    pub(super) fn report(&self, kind: ContradictionKind, reason: Reason) {
        tracing::error!(%kind, %reason, "detected a contradiction");
        self.status.borrow().contradictions.record(kind, reason);
    }

    /// Returns why the mirror is stale or halted, or `None` if it is current.
    pub fn outage(&self) -> Option<Reason> {
        if self.state() == MirrorState::Current {
            return None;
        }
        let MirrorStatus { trouble, halted, .. } = self.status.borrow().clone();
        let cause = trouble.unwrap_or_else(reasons::cosignatures_outdated);
        Some(halted.map_or_else(|| reasons::mirror_stale(cause), reasons::mirror_halted))
    }

    /// Fails with [`ApiError::MirrorStale`] or [`ApiError::MirrorHalted`] unless the mirror is
    /// current.
    pub fn require_current(&self) -> Result<(), ApiError> {
        let Some(reason) = self.outage() else { return Ok(()) };
        let is_halted = self.state() == MirrorState::Halted;
        Err(if is_halted { ApiError::MirrorHalted(reason) } else { ApiError::MirrorStale(reason) })
    }
}

/// An unverified response to a forwarded request.
pub(super) struct UnverifiedResponse {
    /// The body of a success. Otherwise the server's refusal, or [`ApiError::Unavailable`].
    pub(super) result: Result<Value, ApiError>,
    /// The length of the server's log after the request, or 0 if it didn't say.
    pub(super) log_position: u64,
}

impl UnverifiedResponse {
    /// Sends a GET, or with an idempotency key and a body, a POST.
    pub(super) async fn fetch(server: &Client, path: &str, post: Option<(&str, &Value)>) -> Self {
        Self::fetch_up_to(server, path, post, MAX_OBJECT_BYTES).await
    }

    /// Like [`Self::fetch`], with another limit on the size of the response.
    pub(super) async fn fetch_up_to(
        server: &Client,
        path: &str,
        post: Option<(&str, &Value)>,
        max_bytes: usize,
    ) -> Self {
        let unavailable =
            |reason: String| Self { result: Err(ApiError::Unavailable(reason)), log_position: 0 };
        match timeout(UPSTREAM_TIMEOUT, server.forward(path, post, max_bytes)).await {
            Ok(Ok(response)) => Self::read(&response),
            Ok(Err(error)) => unavailable(error.to_string()),
            Err(_elapsed) => unavailable(format!("{} doesn't respond in time", server.url())),
        }
    }

    fn read(RawResponse { status, log_position, body }: &RawResponse) -> Self {
        let body: Value = serde_json::from_slice(body).unwrap_or_default();
        let result = if (200..300).contains(status) && body.is_object() {
            Ok(body)
        } else {
            let problem = UpstreamProblem::new(*status, &body);
            // A 401 concerns the mirror's credential, not the caller's.
            Err(if (400..500).contains(status) && *status != 401 {
                ApiError::Upstream(Box::new(problem))
            } else {
                ApiError::Unavailable(format!("the server returned {status}: {}", problem.detail))
            })
        };
        Self { result, log_position: log_position.unwrap_or_default() }
    }
}
