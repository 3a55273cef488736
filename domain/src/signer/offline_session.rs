//! A signing session with an offline signer. Two custodians unlocked it, it did what its own copy of the log
//! asked of it, and they brought its responses to the server.

use super::OfflineSessionCompleted;
use crate::protocol::{SignerRequest, SignerResponse};

/// How many custodians it takes to unlock an offline signer. One isn't enough, and three would be locked out more
/// often.
pub const CUSTODIANS: usize = 2;

impl OfflineSessionCompleted {
    /// Returns the signer's response to a request. `None` if it has to be asked at its next offline session.
    pub fn response_to(&self, request: &SignerRequest) -> Option<&SignerResponse> {
        self.responses
            .iter()
            .find(|(recorded, _)| is_same(recorded, request))
            .map(|(_, response)| response)
    }
}

/// Whether both requests ask for the same. The server chooses a session and repeats broadcasts, which
/// change nothing in the rounds that an offline signer takes part in.
fn is_same(recorded: &SignerRequest, request: &SignerRequest) -> bool {
    match (recorded, request) {
        (
            SignerRequest::Step { work: before, round: earlier, .. },
            SignerRequest::Step { work: now, round: later, .. },
        ) => before == now && earlier == later,
        (recorded, request) => recorded == request,
    }
}
