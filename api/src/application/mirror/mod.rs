//! What differs when a mirror serves the API (decision 0082).
//!
//! Reads run the same handlers as on the custody server, against the mirror's own copy of the log.
//! Writes are forwarded, and their responses come from that copy too: see `writes.rs`.

mod claims;
mod contradictions;
mod link;
mod orders;
mod personal_data;
mod votes;
mod writes;

pub use contradictions::{ContradictionKind, Contradictions};
pub use link::{MirrorLink, MirrorState, MirrorStatus};

use serde::Serialize;
use strongroom_domain::{ErrorCode, Refusal, Timestamp, governance::Role};
use utoipa::ToSchema;

use super::{ApiError, Application, Call, Host, Operation, operation::get};
use crate::{caller::Credential, reasons};

/// The reads that report on the custody server's own process, nodes or files.
const CUSTODY_READS: &[&str] = &[
    "export_offline_session",
    "read_api_tokens",
    "read_authentication_events",
    "read_contacts",
    "read_controls",
    "read_failures",
    "read_halts",
    "read_interruptions",
    "read_node",
    "read_offline_work",
    "read_reconciliation",
];

/// The writes that change only the mirror's own state.
const LOCAL_WRITES: &[&str] = &[
    "create_webhook_endpoint",
    "delete_webhook_endpoint",
    "resend_event",
    "resend_failed_events",
    "rotate_webhook_secret",
    "set_contact",
];

/// The operations that a stale or halted mirror still serves: those with which operators find out
/// why, and proofs, which don't expire.
const SERVED_WHILE_STALE: &[&str] = &[
    // Each field is admitted separately.
    "ask_graphql",
    "end_session",
    "read_alerts",
    "read_entry_bundle",
    "read_log_checkpoint",
    "read_log_entries",
    "read_log_head",
    "read_me",
    "read_mirror_status",
    "read_receipt",
    "read_session",
    "read_witness_policy",
];

/// Declares the operations of this module.
pub(super) fn operations() -> Vec<Operation> {
    vec![
        get("read_mirror_status", "/api/v1/mirror", |application, _| async move {
            application.mirror_report()
        })
        .says(
            "Returns whether this mirror is up to date.",
            "The custody server responds with 404, so a client can use this to check that it is \
             connected to a mirror.",
        )
        .roles(&Role::ALL)
        .for_one_client(),
    ]
}

/// The status of a mirror.
#[derive(Serialize, ToSchema)]
struct MirrorReport {
    /// Always `mirror`.
    #[schema(example = "mirror")]
    object: &'static str,
    /// `current`, `stale` or `halted`. Unless it is `current`, most routes respond with 503.
    #[schema(value_type = String, example = "current")]
    state: MirrorState,
    /// The pinned genesis hash, in hex.
    genesis: String,
    /// The number of entries that the mirror has verified and published.
    log_position: u64,
    /// When witnesses last confirmed that they had cosigned no later entry.
    #[schema(value_type = Option<String>, format = DateTime)]
    as_of: Option<Timestamp>,
    /// Why the mirror has halted, or why its last attempt to follow the log failed.
    problem: Option<String>,
}

impl Application {
    /// Returns the link to the custody server, or `None` if this is the custody server.
    pub fn mirror(&self) -> Option<&MirrorLink> {
        match &self.0.parts.host {
            Host::Custody(_) => None,
            Host::Mirror(link) => Some(link),
        }
    }

    /// Fails if this is a mirror that doesn't serve the operation, or is stale or halted.
    pub fn admit(&self, operation: &str) -> Result<(), ApiError> {
        let Some(link) = self.mirror() else { return Ok(()) };
        if CUSTODY_READS.contains(&operation) {
            return Err(not_mirrored());
        }
        if SERVED_WHILE_STALE.contains(&operation) { Ok(()) } else { link.require_current() }
    }

    /// Runs an operation for an authorized caller, and returns its response as JSON.
    pub(crate) async fn run(
        self,
        operation: &'static Operation,
        call: Call<Vec<u8>>,
    ) -> Result<Vec<u8>, ApiError> {
        let Some(link) = self.mirror() else { return (operation.run)(self, call).await };
        let is_restricted = call.caller.clients.is_some();
        let mut result = if claims::is_claim(operation) {
            self.fetch_claim(link, operation, call).await
        } else if operation.method == "GET" {
            return (operation.run)(self, call).await;
        } else if LOCAL_WRITES.contains(&operation.name) {
            // The custody server's console generates invitations, so that server may hold a session
            // here. Only the mirror's operator can issue a token.
            if !matches!(call.caller.via, Credential::Token(_)) {
                let credential = call.caller.via.name();
                let reason = reasons::operation_denied_for_credential(operation.name, credential);
                return Err(Refusal::new(ErrorCode::RoleMissing, reason).into());
            }
            return (operation.run)(self, call).await;
        } else {
            let forwarded = self.forward(link, operation, call).await;
            forwarded.inspect_err(|error| report_contradiction(link, operation, error))
        };
        match &mut result {
            Ok(claim) if is_restricted && claims::is_claim(operation) => {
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
            object: "mirror",
            state: link.state(),
            genesis: link.genesis.to_string(),
            log_position: self.bus().log().head().position.get(),
            as_of,
            problem: halted.or(trouble).map(|reason| reason.to_string()),
        })
    }
}

/// Opens an alert if a forwarded write failed because the log contradicts the server or the order.
fn report_contradiction(link: &MirrorLink, operation: &Operation, error: &ApiError) {
    if matches!(error, ApiError::OutcomeUnknown(reason) if reason.code() == "write_contradicted") {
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

#[cfg(test)]
mod tests {
    use super::{CUSTODY_READS, LOCAL_WRITES, SERVED_WHILE_STALE};
    use crate::rest::operations::TABLE;

    #[test]
    fn every_listed_operation_exists() {
        for name in [CUSTODY_READS, LOCAL_WRITES, SERVED_WHILE_STALE].concat() {
            assert!(TABLE.iter().any(|operation| operation.name == name), "{name}");
        }
    }
}
