//! Fuzz harnesses for the JSON messages between server and signer: requests, responses and rollback
//! certificates. Any value that decodes must survive a round trip.

use serde::{Serialize, de::DeserializeOwned};
use strongroom_domain::{
    governance::LogRolledBack,
    protocol::{SignerRequest, SignerResponse},
};

/// Returns whether the bytes decode. Panics if encoding and decoding the value again changes it.
fn round_trips<T: Serialize + DeserializeOwned + PartialEq>(bytes: &[u8]) -> bool {
    let Ok(read) = serde_json::from_slice::<T>(bytes) else { return false };
    let written = serde_json::to_vec(&read).unwrap();
    assert!(
        serde_json::from_slice::<T>(&written).unwrap() == read,
        "the value changed when it was read again"
    );
    // Encoding is deterministic.
    assert_eq!(
        serde_json::to_vec(&serde_json::from_slice::<T>(&written).unwrap()).unwrap(),
        written
    );
    true
}

pub(super) fn request(bytes: &[u8]) -> bool {
    round_trips::<SignerRequest>(bytes)
}

pub(super) fn response(bytes: &[u8]) -> bool {
    round_trips::<SignerResponse>(bytes)
}

/// Decodes a rollback certificate: a quorum's authorization to continue the log from an earlier
/// entry.
pub(super) fn certificate(bytes: &[u8]) -> bool {
    round_trips::<LogRolledBack>(bytes)
}
