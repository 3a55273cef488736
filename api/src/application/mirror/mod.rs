//! Serves the API on a *mirror*: a read replica that verifies the log instead of trusting the
//! custody server (decision 0082). It is *stale* while it can't prove that it has all entries, and
//! *halted* once it has seen a fork or an invalid entry.
//!
//! Each operation declares its behavior as an [`OnMirror`]. Most reads run the same handlers as on
//! the custody server, against the mirror's own copy of the log. Integrators' writes are forwarded,
//! and their responses come from that copy too: see `writes.rs`.

mod behavior;
mod claims;
mod contradictions;
mod link;
mod orders;
mod personal_data;
mod votes;
mod writes;

pub(crate) use behavior::{OnMirror, WriteKind};
pub use contradictions::{ContradictionKind, Contradictions};
pub use link::{MirrorLink, MirrorStatus};

use strongroom_api_types::responses::MirrorReport;
use strongroom_domain::{ErrorCode, Refusal, governance::Role};

use self::writes::Write;
use super::{ApiError, Application, Call, Caller, Host, Operation, operation::get};
use crate::{
    caller::Credential,
    op::{Audience, Op},
    reasons,
};

/// Declares the operations of this module.
pub(super) fn operations() -> Vec<Operation> {
    vec![
        get(
            Op::ReadMirrorStatus,
            "/api/v1/mirror",
            Audience::Public,
            OnMirror::EvenIfStale,
            |application, _| async move { application.mirror_report() },
        )
        .describe(
            "Returns whether this mirror is up to date.",
            "The custody server responds with 404, so a client can use this to check that it is \
             connected to a mirror.",
        )
        .roles(&Role::ALL)
        .for_one_client(),
    ]
}

impl Application {
    /// Returns the link to the custody server, or `None` if this is the custody server.
    pub fn mirror(&self) -> Option<&MirrorLink> {
        match &self.0.parts.host {
            Host::Custody(_) => None,
            Host::Mirror(link) => Some(link),
        }
    }

    /// Fails if this is a mirror that doesn't serve operations with this behavior, or not while it
    /// is stale or halted.
    pub(crate) fn admit(&self, on_mirror: OnMirror) -> Result<(), ApiError> {
        let Some(link) = self.mirror() else { return Ok(()) };
        match on_mirror {
            OnMirror::NotServed => Err(not_mirrored()),
            OnMirror::EvenIfStale => Ok(()),
            OnMirror::Verified
            | OnMirror::Local
            | OnMirror::ServerClaim
            | OnMirror::Forward(..) => link.require_current(),
        }
    }

    /// Runs an operation for an authorized caller, and returns its response as JSON.
    pub(crate) async fn run(
        self,
        operation: &'static Operation,
        call: Call<Vec<u8>>,
    ) -> Result<Vec<u8>, ApiError> {
        let Some(link) = self.mirror() else { return (operation.run)(self, call).await };
        let is_restricted = call.caller.clients.is_some();
        let mut result = match operation.on_mirror {
            OnMirror::Verified | OnMirror::EvenIfStale | OnMirror::Local => {
                if operation.method != "GET" {
                    require_token(&call.caller, operation.op)?;
                }
                return (operation.run)(self, call).await;
            }
            OnMirror::ServerClaim => self.fetch_claim(link, operation, call).await,
            OnMirror::Forward(kind, forwarder) => {
                let write = Write::new(link, operation, call)?;
                self.check_forwarding(&write, kind)?;
                let confirmed = forwarder(&self, &write).await;
                confirmed.inspect_err(|error| report_contradiction(link, operation, error))
            }
            OnMirror::NotServed => Err(not_mirrored()),
        };
        match &mut result {
            Ok(claim) if is_restricted && matches!(operation.on_mirror, OnMirror::ServerClaim) => {
                claims::strip_labels(claim);
            }
            Err(ApiError::Upstream(problem)) if is_restricted => {
                problem.detail =
                    problem.reason_code.clone().unwrap_or_else(|| problem.detail.clone());
            }
            Ok(_) | Err(_) => {}
        }
        Ok(result?.to_string().into_bytes())
    }

    fn mirror_report(&self) -> Result<MirrorReport, ApiError> {
        let link = self.mirror().ok_or_else(|| ApiError::Missing(reasons::not_a_mirror()))?;
        let MirrorStatus { as_of, trouble, halted, .. } = link.status.borrow().clone();
        Ok(MirrorReport {
            object: "mirror".to_owned(),
            state: link.state(),
            genesis: link.genesis.to_string(),
            log_position: self.bus().log().head().position.get(),
            as_of,
            problem: halted.or(trouble).map(|reason| reason.to_string()),
        })
    }
}

/// Refuses a write to the mirror's own state unless it comes with an API token, which only the
/// mirror's operator can issue. The custody server's console generates invitations, so that server
/// may hold a session here.
fn require_token(caller: &Caller, op: Op) -> Result<(), Refusal> {
    if matches!(caller.via, Credential::Token(_)) {
        return Ok(());
    }
    let reason = reasons::operation_denied_for_credential(op.name(), caller.via.name());
    Err(Refusal::new(ErrorCode::RoleMissing, reason))
}

/// Opens an alert if a forwarded write failed because the log contradicts the server or the order.
fn report_contradiction(link: &MirrorLink, operation: &Operation, error: &ApiError) {
    if matches!(error, ApiError::OutcomeUnknown(reason) if reason.code() == reasons::write_contradicted::CODE)
    {
        link.report(ContradictionKind::Response, reasons::response_contradicted(operation.path));
    } else if let Some(Refusal { code: ErrorCode::ExternalIdConflict, reason }) = error.refusal() {
        // The server can log its version while it claims an outage, so that only the retry finds it.
        // The mirror can't tell that from a caller who reuses an external ID.
        link.report(ContradictionKind::Order, reasons::order_contradicted(reason.clone()));
    }
}

/// The error of an operation that only the custody server offers.
pub(super) fn not_mirrored() -> ApiError {
    ApiError::Missing(reasons::operation_not_mirrored())
}
