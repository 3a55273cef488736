//! Software passkeys. All have the same relying party, so that only their origins tell them apart.

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use p256::ecdsa::{Signature, SigningKey, signature::Signer as _};
use strongroom_domain::{
    Bytes, Command, Digest, ProposalId, State, UserId,
    approval_key::{ApprovalKey, VoteEvidence},
    approval_message::Vote,
    bulk_approval_message,
    governance::UserChange,
};

use crate::builders::approval_message;

/// The custody server's origin.
pub const ORIGIN: &str = "https://custody.example";
/// The origin of a *mirror*, a separate server that verifies the log and on which users can
/// approve.
pub const MIRROR_ORIGIN: &str = "https://approve.custody.example";

/// Returns the deterministic P-256 private key `n`.
pub fn secret(n: u8) -> SigningKey {
    SigningKey::from_slice(&Digest::sha256(&[n]).0).unwrap()
}

/// Returns the public key of [`secret`] `n`, as a compressed SEC 1 point.
pub fn point(n: u8) -> Bytes {
    Bytes(secret(n).verifying_key().to_encoded_point(true).as_bytes().to_vec())
}

/// Returns the passkey for [`ORIGIN`] whose private key is [`secret`] `n`.
pub fn passkey(n: u8) -> ApprovalKey {
    passkey_for(n, ORIGIN)
}

/// Returns the passkey for `origin` whose private key is [`secret`] `n`.
pub fn passkey_for(n: u8, origin: &str) -> ApprovalKey {
    ApprovalKey::WebAuthn {
        key: point(n),
        credential: Bytes(vec![n; 16]),
        rp_id: "custody.example".to_owned(),
        origin: origin.to_owned(),
    }
}

fn sha256(bytes: &[u8]) -> [u8; 32] {
    Digest::sha256(bytes).0
}

/// Builds the assertion that passkey `n` produces for `text` on a page at `origin`.
pub fn assertion(n: u8, text: &str, origin: &str) -> VoteEvidence {
    let challenge = URL_SAFE_NO_PAD.encode(sha256(text.as_bytes()));
    let client_data = format!(
        r#"{{"type":"webauthn.get","challenge":"{challenge}","origin":"{origin}","crossOrigin":false}}"#
    );
    let mut authenticator_data = sha256(b"custody.example").to_vec();
    // The flags (user present, user verified), then a signature counter of 1.
    authenticator_data.extend([0b0000_0101, 0, 0, 0, 1]);
    let mut signed = authenticator_data.clone();
    signed.extend(sha256(client_data.as_bytes()));
    let signature: Signature = secret(n).sign(&signed);
    VoteEvidence::Assertion {
        authenticator_data: Bytes(authenticator_data),
        client_data: Bytes(client_data.into_bytes()),
        signature: Bytes(signature.to_der().as_bytes().to_vec()),
    }
}

/// Builds the approval that `approver` signs with passkey `n` on a page at `origin`.
pub fn passkey_vote(
    state: &State,
    proposal: ProposalId,
    approver: UserId,
    n: u8,
    origin: &str,
) -> Command {
    let vote = Vote::Approve;
    let evidence = assertion(n, &approval_message(state, proposal, approver, vote), origin);
    Command::CastVote { proposal, vote, approver, key: point(n), evidence }
}

/// Like [`passkey_vote`], but as a bulk approval.
pub fn passkey_bulk_vote(
    state: &State,
    proposal: ProposalId,
    approver: UserId,
    n: u8,
    origin: &str,
) -> Command {
    let text = bulk_approval_message(state, &[proposal], approver).unwrap();
    let evidence = assertion(n, &text, origin);
    Command::BulkApprove { proposals: vec![proposal], approver, key: point(n), evidence }
}

/// Builds the change that sets `approval_origins` and `compliance_origins`.
pub fn list_origins(approval: &[&str], compliance: &[&str]) -> UserChange {
    let set = |origins: &[&str]| origins.iter().map(|origin| (*origin).to_owned()).collect();
    UserChange::ChangeApprovalOrigins {
        approval_origins: set(approval),
        compliance_origins: set(compliance),
    }
}
