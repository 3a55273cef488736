//! Fuzz harness for the WebAuthn assertions with which passkeys sign approval messages. Only the
//! data that the passkey has signed may verify.
//!
//! The input is the authenticator data, the client data and the signature, each after a byte with
//! its length.

use std::sync::LazyLock;

use strongroom_domain::{
    Bytes,
    approval_key::{ApprovalKey, VoteEvidence},
};
use strongroom_domain_testkit::passkeys::{ORIGIN, assertion, passkey};

const MESSAGE: &str = "an approval message";

static KEY: LazyLock<ApprovalKey> = LazyLock::new(|| passkey(1));

/// The parts of the only assertion that [`KEY`] has signed.
static SIGNED: LazyLock<[Bytes; 3]> = LazyLock::new(|| match assertion(1, MESSAGE, ORIGIN) {
    VoteEvidence::Assertion { authenticator_data, client_data, signature } => {
        [authenticator_data, client_data, signature]
    }
    VoteEvidence::Signature { .. } => unreachable!(),
});

pub(super) fn verify(mut bytes: &[u8]) -> bool {
    let mut part = || {
        let length = bytes.split_off_first().map_or(0, |length| usize::from(*length));
        Bytes(bytes.split_off(..length).unwrap_or_default().to_vec())
    };
    let [authenticator_data, client_data, signature] = [part(), part(), part()];
    // ECDSA signatures are malleable, so the signature itself may differ.
    let is_signed = authenticator_data == SIGNED[0] && client_data == SIGNED[1];
    let evidence = VoteEvidence::Assertion { authenticator_data, client_data, signature };
    let is_verified = KEY.verify(MESSAGE, &evidence);
    assert!(is_signed || !is_verified);
    is_verified
}

/// Returns a seed: the valid assertion.
pub fn seed() -> Vec<u8> {
    let with_length =
        |Bytes(part): &Bytes| [&[u8::try_from(part.len()).unwrap()], &part[..]].concat();
    SIGNED.iter().flat_map(with_length).collect()
}
