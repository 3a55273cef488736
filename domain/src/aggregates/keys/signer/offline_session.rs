//! Validates and looks up the responses recorded from an air-gapped signer's offline session.
//!
//! In such a session, two key custodians unlock the signer, it performs the work that its own copy
//! of the log calls for, and the custodians carry its responses to the server. The server then
//! matches its requests against those responses.

use super::OfflineSessionCompleted;
use crate::aggregates::keys::protocol::{SignerRequest, SignerResponse};
use serde::{Deserialize, Deserializer};
use strongroom_primitives::{ErrorCode, Refusal, reasons};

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

    /// Refuses the kinds of messages that no offline session records, several of which have
    /// unrestricted text.
    pub(super) fn check_messages(&self) -> Result<(), Refusal> {
        use {SignerRequest as Request, SignerResponse as Response};
        let is_recordable = |exchange: &(Request, Response)| {
            matches!(
                exchange,
                (
                    Request::BeginCeremony { .. }
                        | Request::Abstain { .. }
                        | Request::SignAlone { .. }
                        | Request::Probe { .. }
                        | Request::Step { .. },
                    Response::Confirmed { .. }
                        | Response::Abstained { .. }
                        | Response::CeremonyStepped { .. }
                        | Response::Signatures { .. }
                        | Response::Usable
                        | Response::Refused(_)
                        | Response::Corrupt { .. }
                )
            )
        };
        if self.responses.iter().all(is_recordable) {
            return Ok(());
        }
        ErrorCode::OfflineSessionInvalid.refuse(reasons::offline_session_message_unexpected())
    }
}

impl SignerResponse {
    /// Returns the response as an air-gapped signer signs it and the log stores it: without
    /// diagnostics, and with a reason that [fits in the log](crate::Reason::fits_in_log).
    #[must_use]
    pub fn for_log(mut self) -> Self {
        if let Self::Refused(Refusal { reason, .. }) | Self::Corrupt { reason, .. } = &mut self {
            *reason = reason.clone().truncated_for_log();
            reason.clear_diagnostics();
        }
        self
    }
}

/// Deserializes a session's responses, and normalizes each with [`SignerResponse::for_log`].
///
/// A session that was signed in another form then fails its signature check, and a log entry in
/// another form is rejected as not canonical. Otherwise a compromised server could add a diagnostic
/// (the text of an underlying error) to an event unnoticed, because comparisons ignore diagnostics.
pub(super) fn responses_for_log<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<(SignerRequest, SignerResponse)>, D::Error> {
    let responses = Vec::<(SignerRequest, SignerResponse)>::deserialize(deserializer)?;
    Ok(responses.into_iter().map(|(request, response)| (request, response.for_log())).collect())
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

strongroom_primitives::named_enum! {
    /// A kind of work in which air-gapped signers take part.
    pub enum OfflineWorkKind {
        /// Signing a transfer's transaction.
        Transaction = "transaction",
        /// Generating a key.
        KeyCeremony = "key_ceremony",
        /// Proving that a key can sign.
        ProofOfPossession = "proof_of_possession",
        /// Signing a wallet's part of a proof of reserves.
        ProofOfReserves = "proof_of_reserves",
        /// Showing that an idle signer still works.
        SignerTest = "signer_test",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{from_value, json};

    #[test]
    fn diagnostics_reach_the_server_but_not_the_log() {
        let cause = reasons::transaction_invalid().with_diagnostic("trailing bytes");
        let reason = reasons::signed_transaction_invalid(1, cause);
        for response in [
            SignerResponse::Refused(Refusal::new(ErrorCode::SignerIntentMismatch, reason.clone())),
            SignerResponse::Corrupt { reason, culprit: None },
        ] {
            let received: SignerResponse = from_value(json!(response)).unwrap();
            assert!(json!(received).to_string().contains("trailing bytes"));

            let parsed = responses_for_log(json!([[SignerRequest::Status, response]])).unwrap();
            let signed = json!([[SignerRequest::Status, response.for_log()]]);
            assert_eq!(json!(parsed), signed);
            assert!(!signed.to_string().contains("trailing bytes"));
        }
    }
}
