//! Offline signing sessions: the data that is exported to an air-gapped signer, and the responses
//! that key custodians bring back.
//!
//! An air-gapped signer trusts the log only as far as enough witnesses have cosigned it, so the
//! *medium* that custodians carry to it holds checkpoints as well as entries. The checkpoints also
//! prove to the signer how much time has passed since an approval. A *small* medium, such as QR
//! codes, holds only the checkpoints that the signer needs.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use serde::Deserialize;
use serde_json::Value;
use strongroom_api_types::{queries::MediumQuery, responses::OfflineWorkState};
use strongroom_commands::{
    checkpoints::CosignedCheckpoint,
    offline_work::{self, Readiness},
};
use strongroom_domain::{
    Command, ErrorCode, Refusal, SignerId, State, Timestamp, governance::Role, key::Key,
    proposal::Proposal, signer::OfflineSessionCompleted,
};
use strongroom_store::Record;
use strongroom_transport::codes::{CodeError, Scan};
use utoipa::ToSchema;

use crate::{
    application::{
        ApiError, Application, Call, OnMirror, Operation, ReasonPresenter,
        operation::{get, get_with_query, post},
        views,
    },
    op::{Audience, Op},
    reasons,
};

/// Declares the operations of this module.
pub(in crate::application) fn operations() -> Vec<Operation> {
    vec![
        get(
            Op::ReadOfflineWork,
            "/api/v1/offline-sessions/work",
            Audience::Admin,
            OnMirror::NotServed,
            |application, call| async move {
                application.offline_work(&application.presenter(&call.caller).await)
            },
        )
        .describe("Lists the work that waits for air-gapped signers.", ""),
        get_with_query(
            Op::ExportOfflineSession,
            "/api/v1/signers/{id}/offline-session",
            Audience::Admin,
            OnMirror::NotServed,
            Application::offline_session_medium,
        )
        .describe(
            "Returns the checkpoints that key custodians carry to an air-gapped signer.",
            "They need the entries of the log up to the last checkpoint, too, which \
             `/api/v1/log/entries` returns. `strongroom signer airgap export` writes both to a medium.",
        ),
        post(
            Op::ImportOfflineSession,
            "/api/v1/offline-sessions",
            Audience::Admin,
            OnMirror::NotServed,
            Application::record_offline_session,
        )
        .describe(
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

/// A request body, as far as it consists of QR codes.
#[derive(Deserialize)]
struct Scanned {
    codes: Option<Vec<String>>,
}

// The console's `strongroom.js` sends this field.
strongroom_api_types::pin_fields! { Scanned { codes } }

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
        let Scanned { codes } = Scanned::deserialize(&body).map_err(SessionBodyError::Json)?;
        let completed_session = match codes {
            Some(codes) => serde_json::from_slice(&join(&codes)?),
            None => serde_json::from_value(body),
        };
        completed_session.map(Self).map_err(SessionBodyError::Json)
    }
}

/// Reassembles the payload from scanned QR codes.
fn join(codes: &[String]) -> Result<Vec<u8>, SessionBodyError> {
    let mut scan = Scan::default();
    let mut last_error = SessionBodyError::Incomplete;
    for code in codes {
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

impl Application {
    /// Returns the unfinished work in which air-gapped signers take part. Fails on a mirror.
    pub fn offline_work(
        &self,
        presenter: &ReasonPresenter,
    ) -> Result<views::OfflineWork, ApiError> {
        let all = offline_work::list(self.bus(), &self.custody()?.signers, self.worker());
        let items = all.into_iter().map(|work| {
            let (state, signers, needed, reason) = match work.readiness {
                Readiness::Preparing => (OfflineWorkState::Preparing, Vec::new(), None, None),
                Readiness::Blocked(reason) => {
                    (OfflineWorkState::Blocked, Vec::new(), None, Some(reason))
                }
                Readiness::Ready { signers, signatures_needed } => {
                    (OfflineWorkState::Ready, signers, signatures_needed, None)
                }
            };
            views::OfflineWorkItem {
                kind: work.kind,
                subject: work.subject,
                state,
                signers,
                signatures_needed: needed.and_then(|needed| u16::try_from(needed).ok()),
                reason: reason.map(|reason| presenter.view(&reason)),
            }
        });
        Ok(views::OfflineWork { items: items.collect() })
    }

    /// Returns the checkpoints to export, once enough witnesses for the signer's keys have cosigned
    /// the whole log.
    async fn offline_session_medium(
        self,
        call: Call<MediumQuery>,
    ) -> Result<views::OfflineSessionMedium, ApiError> {
        let signer: SignerId = call.id()?;
        let medium = call.request;
        let (last_read, overlap) = self.bus().read(|state| {
            if !state.governance.in_force()?.is_offline(signer) {
                return Err(ApiError::NotFound { what: "offline signer", id: signer.to_string() });
            }
            let offline_session =
                state.signers.get(&signer).and_then(|signer| signer.offline_session.as_ref());
            let last_read =
                offline_session.map_or(0, |offline_session| offline_session.head.position.get());
            Ok((last_read, greatest_overlap(state, signer)))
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
        crate::application::assurance::log::position_after(after)?;
        let mut checkpoints = self.custody()?.checkpoints.for_air_gapped_signer(after);
        if medium.small.unwrap_or_default() {
            let now = self.bus().now();
            let needed = self.bus().read(|state| NeededTimes::new(state, signer, now))?;
            checkpoints = needed.select(&checkpoints);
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
        let response = views::OfflineSessionRecorded {
            signer: completed_session.signer.to_string(),
            offline_session: completed_session.number,
            position: None,
        };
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

/// Returns whether the signer has a part in the key, or is about to.
fn participates(key: &Key, signer: SignerId) -> bool {
    key.plan().is_some_and(|plan| plan.participants.contains(&signer))
        || key.existing().is_ok_and(|key| key.index_of(signer).is_some())
}

/// Returns the greatest witness overlap that any of the signer's keys requires, or the minimum of 1
/// if it has no key yet. The overlap is how many witnesses any two checkpoints must have in common,
/// so a greater one needs more cosignatures.
fn greatest_overlap(state: &State, signer: SignerId) -> u16 {
    let keys = state.keys.iter().filter(|(_, key)| participates(key, signer));
    keys.map(|(id, _)| state.required_witness_overlap(*id)).max().unwrap_or(1)
}

/// The times near which a small medium needs a checkpoint. A signer dates each entry by the first
/// checkpoint that covers it, so without these it would restart periods that are long over.
struct NeededTimes {
    /// When open withdrawals were requested and approved, and when the running veto and cooling-off
    /// periods began. The next checkpoint proves it, and no later medium carries that one.
    starts: Vec<SystemTime>,
    /// Entries before these times are past a veto period, a cooling-off period or a velocity window.
    /// The previous checkpoint proves it.
    cutoffs: Vec<SystemTime>,
}

impl NeededTimes {
    fn new(state: &State, signer: SignerId, now: Timestamp) -> Result<Self, Refusal> {
        let governance = state.governance.in_force()?;
        let policy = &governance.policy;
        let before = |time: Timestamp, seconds: u64| {
            UNIX_EPOCH
                + Duration::from_micros(time.micros()).saturating_sub(Duration::from_secs(seconds))
        };
        let cooling_off_s = policy.cooling_off_s();
        let periods = [governance.quorums.policy_delay_s, cooling_off_s];
        let periods = periods.iter().chain(&governance.earlier_veto_periods_s);
        let cutoffs = periods.map(|seconds| before(now, *seconds)).collect();

        let changes = state.proposals.values().filter_map(Proposal::votes);
        let changes = changes.filter(|votes| votes.opened.has_veto_period());
        let listed = governance.destinations_since.values().flat_map(BTreeMap::values).copied();
        let cooling_off = listed.filter(|since| since.plus_seconds(cooling_off_s) > now);
        let starts = changes.filter_map(|votes| votes.approved_at).chain(cooling_off);
        let mut needed = Self { starts: starts.map(|at| before(at, 0)).collect(), cutoffs };

        let key = |wallet| state.keys.get(&state.wallets.get(wallet)?.active().ok()?.key);
        for request in
            state.open_transfers.iter().filter_map(|id| state.transfers.get(id)?.request())
        {
            if !key(&request.intent.wallet).is_some_and(|key| participates(key, signer)) {
                continue;
            }
            let ordered_at = request.kind.order().map(|order| order.at);
            // Even without a time lock: signers apply the current policy, which may also limit hours.
            needed
                .starts
                .extend(ordered_at.iter().chain(&request.approved_at).map(|at| before(*at, 0)));
            if let Some(at) = ordered_at {
                needed.cutoffs.extend(policy.velocity_windows_s().map(|window| before(at, window)));
            }
        }
        Ok(needed)
    }

    /// Keeps the checkpoints for these times, and all of the newest size: there can be several, which
    /// together have the newest cosignature of each witness.
    fn select(&self, checkpoints: &[Arc<CosignedCheckpoint>]) -> Vec<Arc<CosignedCheckpoint>> {
        let newest = checkpoints.last().map_or(0, |last| last.head.size);
        // `since` is about when enough witnesses had cosigned the checkpoint.
        let times = || checkpoints.iter().map(|checkpoint| checkpoint.since);
        let after = self.starts.iter().filter_map(|at| times().position(|time| time >= *at));
        let before = self.cutoffs.iter().filter_map(|at| times().rposition(|time| time < *at));
        let needed: BTreeSet<_> = after.chain(before).collect();
        let kept = checkpoints
            .iter()
            .enumerate()
            .filter(|(index, checkpoint)| checkpoint.head.size == newest || needed.contains(index));
        kept.map(|(_, checkpoint)| Arc::clone(checkpoint)).collect()
    }
}

#[cfg(test)]
mod tests {
    use strongroom_domain::{
        governance::{GovernanceQuorums, UserChange},
        policy::{Allowlist, LimitPer, Policy, Velocity, VelocityLimit},
        proposal::Subject,
    };
    use strongroom_domain_testkit::{
        genesis::{allowlisted, rule},
        institution::*,
        ledger::TestLedger,
        names::*,
    };
    use strongroom_eventlog::TreeHead;

    use super::*;

    const HOUR_S: u64 = 3_600;

    /// Creates one checkpoint for each of the last 100 hours, one second after the full hour.
    /// Returns the ages, in hours, of those that are selected for the signer's small medium.
    fn ages_on_medium(ledger: &TestLedger, signer: SignerId) -> Vec<u64> {
        let now = UNIX_EPOCH + Duration::from_micros(ledger.now.micros());
        let checkpoints = (1..=100).map(|size| {
            Arc::new(CosignedCheckpoint {
                origin: String::new(),
                head: TreeHead { size, ..TreeHead::EMPTY },
                text: String::new(),
                cosigners: Vec::new(),
                since: now + Duration::from_secs(1) - Duration::from_hours(100 - size),
            })
        });
        let needed = NeededTimes::new(&ledger.state, signer, ledger.now).unwrap();
        let kept = needed.select(&checkpoints.collect::<Vec<_>>());
        kept.iter().map(|checkpoint| 100 - checkpoint.head.size).collect()
    }

    #[test]
    fn a_small_medium_proves_that_every_waiting_period_is_over() {
        let mut config = governance_with_officers();
        config.quorums.policy_delay_s = 48 * HOUR_S;
        let shorter = GovernanceQuorums { policy_delay_s: 5 * HOUR_S, ..config.quorums.clone() };
        let max = VelocityLimit::Count { transfers: 9 };
        let daily = Velocity { window_s: 24 * HOUR_S, per: LimitPer::Wallet, max };
        config.policy.rules.push(rule("daily", daily));
        let mut ledger = TestLedger::new(config).create_wallets().fund();
        let (proposal, expires_at) = (transfer_proposal(9), ledger.in_an_hour());
        let subject = Subject::Users(UserChange::ChangeQuorums(shorter));
        ledger.run(Command::Propose { proposal, subject, initiator: INITIATOR, expires_at });
        ledger.approve(proposal, &[ANN, BEN]);
        ledger.run(ledger.request(1, LTC_WALLET, 1_000));
        ledger.approve(transfer_proposal(1), &[ANN, BEN]);
        ledger.wait(10 * HOUR_S);

        let (old_veto, window, time_lock, veto, cooling_off) = (49, 35, 10, 6, 2);
        let all = [old_veto, window, time_lock, veto, cooling_off, 0];
        assert_eq!(ages_on_medium(&ledger, signer(1)), all);
        assert_eq!(ages_on_medium(&ledger, signer(9)), [old_veto, veto, cooling_off, 0]);
    }

    #[test]
    fn a_small_medium_proves_when_running_periods_began() {
        let mut config = governance_with_officers();
        config.quorums.policy_delay_s = 24 * HOUR_S;
        config.policy.rules.push(rule("cool", Allowlist { cooling_off_s: 48 * HOUR_S }));
        let mut policy = Policy { version: 2, ..config.policy.clone() };
        policy.destinations.push(allowlisted(LTC.network(), address("rltc1qnew"), "new"));
        let mut ledger = TestLedger::new(config);
        let (proposal, expires_at) = (transfer_proposal(9), ledger.in_an_hour());
        let subject = Subject::PolicyChange(policy);
        ledger.run(Command::Propose { proposal, subject, initiator: INITIATOR, expires_at });
        ledger.approve(proposal, &[ANN, BEN]);
        ledger.wait(23 * HOUR_S);
        assert_eq!(ages_on_medium(&ledger, signer(1)), [49, 25, 23, 0]);
        ledger.wait(HOUR_S);
        ledger.run(Command::EnactProposal { proposal });
        ledger.wait(3 * HOUR_S);
        assert_eq!(ages_on_medium(&ledger, signer(1)), [49, 25, 3, 0]);
    }
}
