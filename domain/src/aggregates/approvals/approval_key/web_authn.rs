//! Verifies that a passkey signed an approval message (WebAuthn Level 2 §7.2).
//!
//! A passkey can't sign arbitrary text. It signs an *assertion*: authenticator data, plus client
//! data from the browser, whose challenge we set to the approval message's hash. Signature counters
//! are not checked, because synced passkeys have none. Section numbers refer to Level 2 unless
//! noted.

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use p256::ecdsa::{Signature, VerifyingKey, signature::Verifier as _};
use serde::Deserialize;
use strongroom_primitives::{Bytes, Digest, ErrorCode, Refusal, reasons};

/// Limits the client data, because the log stores it permanently.
const MAX_CLIENT_DATA_BYTES: usize = 4_096;
/// The maximum length of a credential ID (§5.8.3).
const MAX_CREDENTIAL_BYTES: usize = 1_023;
/// The maximum length of a domain name (RFC 1035 §2.3.4).
const MAX_HOST_BYTES: usize = 253;
/// The UP and UV flags (§6.1): the user was present, and the authenticator verified them.
const PRESENT_AND_VERIFIED: u8 = 0b0000_0101;
/// The AT and ED flags: attested credential data or extensions follow. We request neither.
const AT_AND_ED_FLAGS: u8 = 0b1100_0000;
const BACKUP_ELIGIBLE: u8 = 0b0000_1000;
const BACKED_UP: u8 = 0b0001_0000;

/// `CollectedClientData` (§5.8.1). Ignores unknown fields, as §5.8.1.2 requires.
#[derive(Deserialize)]
struct ClientData {
    #[serde(rename = "type")]
    kind: String,
    challenge: String,
    origin: String,
    #[serde(default, rename = "crossOrigin")]
    cross_origin: bool,
    /// Present only if the page was framed by another origin (Level 3).
    #[serde(default, rename = "topOrigin")]
    top_origin: Option<serde::de::IgnoredAny>,
}

/// Returns whether the assertion is `key`'s signature for `text`, made on a page from `origin`.
pub(super) fn verify(
    key: &VerifyingKey,
    rp_id: &str,
    origin: &str,
    text: &str,
    authenticator_data: &Bytes,
    client_data: &Bytes,
    signature: &Bytes,
) -> bool {
    if !is_client_data_valid(client_data, text, origin)
        || !is_authenticator_data_valid(authenticator_data, rp_id)
    {
        return false;
    }
    let Ok(signature) = Signature::from_der(signature.as_slice()) else { return false };
    let mut signed = authenticator_data.0.clone();
    signed.extend_from_slice(&Digest::sha256(client_data.as_slice()).0);
    key.verify(&signed, &signature).is_ok()
}

/// Returns the challenge that the page must pass to the authenticator: the base64url of the SHA-256
/// of `text`.
fn challenge(text: &str) -> String {
    URL_SAFE_NO_PAD.encode(Digest::sha256(text.as_bytes()).0)
}

/// Checks the client data (§7.2 steps 7 to 13).
fn is_client_data_valid(client_data: &Bytes, text: &str, origin: &str) -> bool {
    if client_data.as_slice().len() > MAX_CLIENT_DATA_BYTES {
        return false;
    }
    // Rejects invalid UTF-8, trailing data and duplicate fields.
    let Ok(parsed) = serde_json::from_slice::<ClientData>(client_data.as_slice()) else {
        return false;
    };
    parsed.kind == "webauthn.get"
        && parsed.challenge == challenge(text)
        && parsed.origin == origin
        && !parsed.cross_origin
        && parsed.top_origin.is_none()
}

/// Checks the authenticator data (§7.2 steps 15 to 18). It must be exactly 37 bytes: the hash of
/// the relying party ID (32), the flags (1) and the counter (4).
fn is_authenticator_data_valid(authenticator_data: &Bytes, rp_id: &str) -> bool {
    let Some(bytes) = authenticator_data.array::<37>() else { return false };
    let Some((rp_id_hash, [flags, ..])) = bytes.split_first_chunk::<32>() else { return false };
    let flags = *flags;
    *rp_id_hash == Digest::sha256(rp_id.as_bytes()).0
        && flags & PRESENT_AND_VERIFIED == PRESENT_AND_VERIFIED
        && flags & AT_AND_ED_FLAGS == 0
        // Level 3 §6.1.3: only eligible credentials can be backed up.
        && (flags & BACKED_UP == 0 || flags & BACKUP_ELIGIBLE != 0)
}

/// Checks that a passkey's credential ID, relying party ID and origin are well-formed, and that the
/// origin belongs to the relying party.
pub(super) fn check_names(credential: &Bytes, rp_id: &str, origin: &str) -> Result<(), Refusal> {
    let refuse = |reason| ErrorCode::ApprovalKeyInvalid.refuse(reason);
    if !(1..=MAX_CREDENTIAL_BYTES).contains(&credential.as_slice().len()) {
        return refuse(reasons::passkey_credential_id_invalid(MAX_CREDENTIAL_BYTES));
    }
    if !is_secure(origin) {
        return refuse(reasons::passkey_origin_not_https(origin));
    }
    let Some(host) = origin_host(origin).filter(|_| is_host(rp_id)) else {
        return refuse(reasons::passkey_origin_malformed(origin, rp_id));
    };
    let belongs = host == rp_id || host.strip_suffix(rp_id).is_some_and(|rest| rest.ends_with('.'));
    if belongs {
        Ok(())
    } else {
        refuse(reasons::passkey_origin_outside_relying_party(origin, rp_id))
    }
}

/// Returns the host of `origin`, if passkeys work there and it is spelled as browsers serialize it.
pub(crate) fn origin_host(origin: &str) -> Option<&str> {
    let (scheme, authority) = origin.split_once("://")?;
    let (host, port) = authority.split_once(':').unzip();
    let host = host.unwrap_or(authority);
    // Browsers omit the default port (RFC 6454), so an origin that has it would never match.
    let default_port = if scheme == "https" { 443 } else { 80 };
    let is_port =
        |port: &str| port.parse::<u16>().is_ok_and(|n| n != default_port && n.to_string() == port);
    (is_secure(origin) && is_host(host) && port.is_none_or(is_port)).then_some(host)
}

/// Browsers allow passkeys over plain HTTP only on localhost.
fn is_secure(origin: &str) -> bool {
    origin.starts_with("https://")
        || origin == "http://localhost"
        || origin.starts_with("http://localhost:")
}

fn is_host(host: &str) -> bool {
    let is_allowed = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-';
    let is_label = |label: &str| !label.is_empty() && label.bytes().all(is_allowed);
    host.len() <= MAX_HOST_BYTES && host.split('.').all(is_label)
}
