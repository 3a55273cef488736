//! Refusals about approval keys and the votes that they sign.

use crate::UserId;

crate::define_reasons! {
    approval_key_not_ed25519(key: String) =
        "{key} is not a valid Ed25519 public key";
    approval_key_not_p256(key: String) =
        "{key} is not a valid P-256 public key in compressed form (33 bytes)";

    passkey_credential_id_invalid(max_bytes: usize) =
        "the passkey's credential ID must be 1 to {max_bytes} bytes long";
    passkey_origin_not_https(origin: &str) =
        "the passkey's origin {origin} must use HTTPS (plain HTTP is allowed only on localhost)";
    passkey_origin_malformed(origin: &str, rp_id: &str) =
        "the passkey's origin {origin} or its relying party ID {rp_id} is malformed",
        next "Use lowercase host names, and an origin of the form https://host or \
              https://host:port, omitting the default port";
    passkey_origin_outside_relying_party(origin: &str, rp_id: &str) =
        "the passkey's origin {origin} is not within the domain of its relying party {rp_id}";
    passkey_origin_not_listed(origin: &str) =
        "the governance configuration doesn't let passkeys for {origin} sign this",
        next "Create a passkey at one of its approval origins, or use another approval key";
    approval_origin_malformed(origin: &str) =
        "{origin} is not an origin at which passkeys work",
        next "Use the form https://host or https://host:port, in lowercase, omitting the default \
              port";
    too_many_approval_origins(max: usize) =
        "the governance configuration can list at most {max} approval and compliance origins";
    compliance_origins_invalid() =
        "compliance origins require at least one approval origin, and must differ from all of them";
    approval_origins_unchanged() =
        "exactly these approval origins are already in force";

    vote_key_not_enrolled(key: String, approver: UserId) =
        "approval key {key} is not enrolled for user {approver}",
        next "Sign with an enrolled key";
    vote_signature_invalid() =
        "the signature does not match this key, this vote and the proposal's current approval \
         message",
        next "Fetch the approval message again and sign it";
}
