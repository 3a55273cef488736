//! Offline signing sessions: the data that is exported to an air-gapped signer, and the responses
//! that key custodians bring back.
//!
//! An air-gapped signer trusts the log only as far as enough witnesses have cosigned it, so the
//! medium carries checkpoints as well as entries. The checkpoints also prove to the signer how much
//! time has passed since an approval.

use std::{
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};

use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_commands::checkpoints::CosignedCheckpoint;
use strongroom_domain::{
    Command, ErrorCode, Refusal, SignerId, State,
    governance::Role,
    key::Key,
    signer::OfflineSessionCompleted,
    transfer::{Transfer, TransferRequest},
};
use strongroom_store::Record;
use strongroom_transport::codes::{CodeError, Scan};
use utoipa::{IntoParams, ToSchema};

use super::{
    ApiError, Application, Call, Operation,
    operation::{get_with_query, post},
    views,
};
use crate::reasons;

/// Declares the operations of this module.
pub(super) fn operations() -> Vec<Operation> {
    vec![
        get_with_query(
            "export_offline_session",
            "/api/v1/signers/{id}/offline-session",
            Application::offline_session_medium,
        )
        .says(
            "Returns the checkpoints that key custodians carry to an air-gapped signer.",
            "They need the entries of the log up to the last checkpoint, too, which \
                 `/api/v1/log/entries` returns. `strongroom signer airgap export` writes both to a medium.",
        ),
        post(
            "import_offline_session",
            "/api/v1/offline-sessions",
            Application::record_offline_session,
        )
        .says(
            "Records an air-gapped signer's responses from an offline signing session.",
            "The body can also be `{\"codes\": […]}`, with the texts of the QR codes on the \
                 signer's screen, in any order. The signer has signed its responses. If they are \
                 sent twice, they are recorded once.",
        )
        .roles(&[Role::Initiator, Role::KeyCustodian])
        .body_up_to(MAX_OFFLINE_SESSION)
        .status(201),
    ]
}

/// The maximum size of a session's responses in bytes, which must fit into a log entry.
const MAX_OFFLINE_SESSION: usize = 1024 * 1024;

/// The signed responses of an air-gapped signer, or the contents of the QR codes that carry them:
/// `{"codes":["UR:…"]}`. The format of the responses is internal to the signer.
#[derive(Clone, Debug, Deserialize, ToSchema)]
#[schema(value_type = Object)]
#[serde(try_from = "Value")]
struct RecordOfflineSession(OfflineSessionCompleted);

/// Why a request body isn't a [`RecordOfflineSession`].
#[derive(Debug, thiserror::Error)]
enum SessionBodyError {
    #[error("there are more codes to scan")]
    Incomplete,
    #[error("the signer's responses exceed 1 MiB")]
    TooLarge,
    #[error(transparent)]
    Code(CodeError),
    #[error(transparent)]
    Json(serde_json::Error),
}

impl TryFrom<Value> for RecordOfflineSession {
    type Error = SessionBodyError;

    fn try_from(body: Value) -> Result<Self, SessionBodyError> {
        let completed_session = match body.get("codes") {
            Some(codes) => serde_json::from_slice(&join(codes)?),
            None => serde_json::from_value(body),
        };
        completed_session.map(Self).map_err(SessionBodyError::Json)
    }
}

/// Reassembles the payload from scanned QR codes.
fn join(codes: &Value) -> Result<Vec<u8>, SessionBodyError> {
    let mut scan = Scan::default();
    let mut last_error = SessionBodyError::Incomplete;
    for code in codes.as_array().into_iter().flatten().filter_map(Value::as_str) {
        match scan.take(code) {
            Ok(Some(data)) if data.len() > MAX_OFFLINE_SESSION => {
                return Err(SessionBodyError::TooLarge);
            }
            Ok(Some(data)) => return Ok(data),
            Ok(None) => {}
            // A later code may still complete the payload.
            Err(error) => last_error = SessionBodyError::Code(error),
        }
    }
    Err(last_error)
}

/// The medium on which key custodians carry the checkpoints.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct Medium {
    /// Begins after this entry. Default: after the last one that the signer had read at its last
    /// recorded offline session.
    after: Option<u64>,
    /// Whether the medium has little capacity, as QR codes do. It then includes only the
    /// checkpoints that open withdrawals need.
    small: Option<bool>,
}

impl Application {
    /// Returns the checkpoints to export, once enough witnesses for the signer's keys have cosigned
    /// the whole log.
    async fn offline_session_medium(
        self,
        call: Call<Medium>,
    ) -> Result<views::OfflineSessionMedium, ApiError> {
        let signer: SignerId = call.id()?;
        let medium = call.request;
        let (last_read, overlap, approval_times) = self.bus().read(|state| {
            if !state.governance.in_force()?.is_offline(signer) {
                return Err(ApiError::NotFound { what: "offline signer", id: signer.to_string() });
            }
            let offline_session =
                state.signers.get(&signer).and_then(|signer| signer.offline_session.as_ref());
            let last_read =
                offline_session.map_or(0, |offline_session| offline_session.head.position.get());
            Ok((last_read, greatest_overlap(state, signer), approval_times(state)))
        })?;
        let end = self.bus().log().head().position.get();
        // If too few witnesses remain for the most demanding key, the signer can still use its
        // other keys. Every key needs an overlap of at least 1, which is a majority of the
        // witnesses.
        if self.custody()?.checkpoints.wait_until_witnessed(end, overlap).await.is_err() {
            let covered = self.custody()?.checkpoints.wait_until_witnessed(end, 1).await;
            covered.map_err(|error| ApiError::Unavailable(error.to_string()))?;
        }
        let after = medium.after.unwrap_or(last_read);
        super::log::position_after(after)?;
        let mut checkpoints = self.custody()?.checkpoints.for_medium(after);
        if medium.small.unwrap_or_default() {
            let veto_period_s = self.bus().read(|state| {
                state.governance.in_force().map(|governance| governance.quorums.policy_delay_s)
            })?;
            let veto_start = (self.bus().now().micros() / 1_000_000).saturating_sub(veto_period_s);
            checkpoints = needed_checkpoints(&checkpoints, &approval_times, veto_start);
        }
        let checkpoints = checkpoints.iter().map(|checkpoint| checkpoint.text.clone()).collect();
        Ok(views::OfflineSessionMedium { signer: signer.to_string(), after, checkpoints })
    }

    /// Records the signer's responses, and wakes the jobs that wait for them.
    async fn record_offline_session(
        self,
        call: Call<RecordOfflineSession>,
    ) -> Result<views::OfflineSessionRecorded, ApiError> {
        let Call { caller, request: RecordOfflineSession(completed_session), idempotency, .. } =
            call;
        let page = self.bus().log().read_from(completed_session.head.position, 1).await;
        let page = self.stop_if_corrupt(page)?;
        if page.first().map(Record::leaf) != Some(completed_session.head.leaf) {
            let head = &completed_session.head;
            let reason = reasons::offline_session_log_diverged(head.position, head.leaf);
            return Err(Refusal::new(ErrorCode::OfflineSessionInvalid, reason).into());
        }
        let response = json!({ "signer": completed_session.signer, "offline_session": completed_session.number });
        let recorded = self
            .respond(
                &caller,
                idempotency,
                Command::RecordOfflineSession(completed_session),
                response,
            )
            .await?;
        self.custody()?.signers.offline_session_recorded();
        Ok(recorded)
    }
}

/// Returns the greatest witness overlap that any of the signer's keys requires, or the minimum of 1
/// if it has no key yet.
fn greatest_overlap(state: &State, signer: SignerId) -> u16 {
    let is_its = |key: &Key| {
        key.plan().is_some_and(|plan| plan.participants.contains(&signer))
            || key.existing().is_ok_and(|key| key.index_of(signer).is_some())
    };
    let keys = state.keys.iter().filter(|(_, key)| is_its(key));
    keys.map(|(id, _)| state.overlap(*id)).max().unwrap_or(1)
}

/// Returns the approval times of the open withdrawals with a time lock, in Unix seconds.
fn approval_times(state: &State) -> Vec<u64> {
    let open = state.open_transfers.iter().filter_map(|id| state.transfers.get(id));
    let time_locked = open.filter_map(Transfer::request).filter(|request| request.delay_s > 0);
    time_locked
        .filter_map(|TransferRequest { approved_at, .. }| {
            Some(approved_at.as_ref()?.micros() / 1_000_000)
        })
        .collect()
}

/// Keeps the first checkpoint after each approval, because signers measure the withdrawal's time
/// lock from it. Also keeps all of the newest size: there can be several, which together have the
/// newest cosignature of each witness. And keeps the last one before `veto_start`, which proves that
/// the veto periods of all earlier approvals are over. Times are in Unix seconds.
fn needed_checkpoints(
    checkpoints: &[Arc<CosignedCheckpoint>],
    approval_times: &[u64],
    veto_start: u64,
) -> Vec<Arc<CosignedCheckpoint>> {
    let newest = checkpoints.last().map_or(0, |last| last.head.size);
    let veto_start = UNIX_EPOCH.checked_add(Duration::from_secs(veto_start));
    let before_veto =
        checkpoints.iter().rposition(|checkpoint| Some(checkpoint.since) < veto_start);
    let is_first = |index: usize, checkpoint: &CosignedCheckpoint| {
        approval_times.iter().any(|seconds| {
            let approved_at = UNIX_EPOCH.checked_add(Duration::from_secs(*seconds));
            let before = index.checked_sub(1).and_then(|index| checkpoints.get(index));
            // `since` is about when enough witnesses had cosigned the checkpoint.
            approved_at.is_some_and(|at| {
                checkpoint.since >= at && before.is_none_or(|before| before.since < at)
            })
        })
    };
    let needed = |(index, checkpoint): (usize, &Arc<CosignedCheckpoint>)| {
        (checkpoint.head.size == newest
            || before_veto == Some(index)
            || is_first(index, checkpoint))
        .then(|| Arc::clone(checkpoint))
    };
    checkpoints.iter().enumerate().filter_map(needed).collect()
}

#[cfg(test)]
mod tests {
    use strongroom_eventlog::TreeHead;

    use super::*;

    #[test]
    fn a_small_medium_proves_that_time_locks_and_veto_periods_are_over() {
        let checkpoints = [10, 20, 30, 40, 50, 60].map(|seconds| {
            Arc::new(CosignedCheckpoint {
                origin: String::new(),
                head: TreeHead { size: seconds, ..TreeHead::EMPTY },
                text: String::new(),
                cosigners: Vec::new(),
                since: UNIX_EPOCH + Duration::from_secs(seconds),
            })
        });
        for (veto_start, expected) in [(5, vec![20, 60]), (45, vec![20, 40, 60])] {
            let needed = needed_checkpoints(&checkpoints, &[15], veto_start);
            let sizes: Vec<_> = needed.iter().map(|checkpoint| checkpoint.head.size).collect();
            assert_eq!(sizes, expected);
        }
    }
}
