//! The errors if a signer gives no response to a request. A signer's refusal is a response, never an error.

use strongroom_domain::SignerId;

/// The reason why a request has no response. If the signer was asked, it may have carried out the request. So the
/// caller must repeat the request, or continue without this signer.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum SignerCallError {
    /// No address is configured for the signer, so it was not called.
    #[error("signer {signer} has no address in the server's configuration")]
    Unknown { signer: SignerId },
    /// The signer could not be reached, or has not read the log far enough yet. It was not asked.
    #[error("signer {signer} is not reachable: {reason}")]
    Unreachable { signer: SignerId, reason: String },
    /// The signer is air-gapped, and its last offline session brought no response to this request.
    #[error("offline signer {signer} must be visited: {reason}")]
    NeedsOfflineSession { signer: SignerId, reason: String },
    /// The signer was asked, and the response did not arrive.
    #[error("signer {signer} did not respond: {reason}")]
    Lost { signer: SignerId, reason: String },
    /// The signer's response doesn't follow our protocol.
    #[error("signer {signer} gave a response that can't be read: {reason}")]
    Malformed { signer: SignerId, reason: String },
    /// The signer has another log, or refuses ours, so it was not asked. A human must find out why.
    #[error("signer {signer} holds another log: {reason}")]
    OtherLog { signer: SignerId, reason: String },
}
