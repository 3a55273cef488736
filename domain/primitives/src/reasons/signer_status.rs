//! Refusals about a signer's build reports, offline signing sessions and quarantine.

use crate::{Timestamp, TimeSpan};

crate::define_reasons! {
    build_report_clock_skew(reported_at: Timestamp, log_time: Timestamp, max_skew: TimeSpan) =
        "the signer's build report is dated {reported_at}, which is {max_skew} or more from the \
         log's time of {log_time}",
        next "Synchronize the clocks of the signer and the server";
    remote_attestation_too_large(max_bytes: usize) =
        "the enclave's remote attestation exceeds {max_bytes} bytes";

    build_report_not_newer(reported_at: Timestamp, latest: Timestamp) =
        "the build report dated {reported_at} is not newer than the recorded one, dated {latest}";
    offline_session_message_unexpected() =
        "the offline session contains a kind of message that air-gapped signers never record",
        next "Have a security officer investigate the signer";
    offline_session_superseded(session: u32, latest: u32) =
        "the responses are from offline signing session {session}, but session {latest} is \
         already recorded";
    signer_wrong_state(state: &str) =
        "this operation is not allowed in the signer's current state ({state})";
    signer_already_quarantined() =
        "the signer is already quarantined";
    signer_not_quarantined() =
        "the signer is not quarantined";
}
