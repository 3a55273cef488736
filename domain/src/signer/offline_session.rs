//! Looks up the responses recorded from an air-gapped signer's offline session.
//!
//! In such a session, two key custodians unlock the signer, it performs the work that its own copy
//! of the log calls for, and the custodians carry its responses to the server. The server then
//! matches its requests against those responses.

use super::OfflineSessionCompleted;
use crate::protocol::{SignerRequest, SignerResponse};

/// The number of custodians required to unlock an air-gapped signer. One would give no dual
/// control, and requiring three would make lockouts more frequent.
pub const CUSTODIANS: usize = 2;

impl OfflineSessionCompleted {
    /// Returns the recorded response to a request, or `None` if the request must wait for the next
    /// offline session.
    pub fn response_to(&self, request: &SignerRequest) -> Option<&SignerResponse> {
        self.responses
            .iter()
            .find(|(recorded, _)| is_same(recorded, request))
            .map(|(_, response)| response)
    }
}

/// Returns whether two requests are equivalent. Protocol steps are compared only by purpose and
/// round: the server's session id and relayed broadcasts don't affect the rounds in which an
/// air-gapped signer participates.
fn is_same(recorded: &SignerRequest, request: &SignerRequest) -> bool {
    match (recorded, request) {
        (
            SignerRequest::Step { work: before, round: earlier, .. },
            SignerRequest::Step { work: now, round: later, .. },
        ) => before == now && earlier == later,
        (recorded, request) => recorded == request,
    }
}
