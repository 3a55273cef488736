//! The reasons that the worker itself reports, and those that suit any job.

use std::time::Duration;
use strongroom_domain::Reason;

strongroom_domain::define_reasons! {
    awaiting_next_run() = "waiting for the next scheduled run";
    awaiting_new_entries() = "waiting for new log entries";
    service_unavailable() = "a required service is unavailable";
    node_request_failed() = "a node request failed";
    step_failed() = "the operation failed";
    step_panicked() = "the job panicked, which is a bug";
    step_timed_out(timeout: Duration) = "the operation timed out after {timeout}";
    prolonged_outage(cause: Reason) = "{cause}", next "Restore the unavailable service";
    prolonged_wait(cause: &Reason, duration: Duration) =
        "no progress for more than {duration}: {cause}",
        next "Find out why, because this normally resolves by itself (docs/operate/problems.md)";
    repeated_failure(cause: Reason, retry_interval: Duration) =
        "{cause}", next "Fix the cause. The job retries every {retry_interval}";
}
