//! The reasons reported by the server's own commands and jobs. None of them is stored in the log.

use strongroom_domain::{ProposalId, Timestamp, UserId};

strongroom_domain::define_reasons! {
    auto_approver_rejected(approver: UserId, proposal: ProposalId, voted_at: Timestamp) =
        "auto-approver {approver} rejected approval request {proposal} at {voted_at}, because it \
         differs from the order in your accounting system",
        next "Find the differing field in the auto-approver's log. If the order wasn't changed, the \
              server may be compromised: halt the signers (docs/integrate/automation.md)";
    no_synchronous_replica() =
        "PostgreSQL's synchronous_standby_names is empty, so a failover can lose acknowledged \
         requests",
        next "List the replicas in that setting. With Patroni, enable synchronous_mode and \
              synchronous_mode_strict";
    projections_unwritable() =
        "the projections can't be written, so reads and new orders fail. Freezes and approved \
         withdrawals still work",
        next "Free space in the server's data directory, or stop the server so that its standby \
              takes over (docs/operate/troubleshooting.md)";
    trace_export_rejected(status: u16) = "the trace collector returned HTTP {status}";
    witness_request_failed() = "the HTTP request failed";
    witness_http_status(status: u16) = "it returned HTTP {status}";
    witness_does_not_know_log() = "it doesn't know this log (HTTP 404)";
    witness_has_other_log_keys() = "it has different public keys for this log (HTTP 403)";
}
