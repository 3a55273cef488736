//! Validates the public commitment of an MPC key share's backup, before the server records it.
//!
//! A backup splits the share into shards. The commitment is a list of curve points against which
//! each security officer can verify their own shard. Its first point must equal the participant's
//! public share in the key's public package; otherwise the shards would restore a different secret.

use bitcoin::secp256k1::PublicKey;
use frost_core::keys::VerifyingShare;
use strongroom_domain::{Bytes, key::Protocol};

use crate::threshold::{
    CombineError,
    frost::{Ed25519, Suite, Taproot, read_package, verifying_share},
};

/// Why a backup's commitment is invalid.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum CommitmentError {
    /// The point at this position, counted from 1, is not on the key's curve.
    #[error("point {0} of the commitment is not a compressed point on the key's curve")]
    Point(usize),
    /// The first point (`actual`) is not the participant's public share (`expected`).
    #[error(
        "the commitment is to another share: its public point is {actual}, that of participant {participant}'s share is {expected}"
    )]
    OtherShare { participant: u16, expected: Bytes, actual: Bytes },
    /// The key's public package is unreadable, or has no share for the participant.
    #[error(transparent)]
    Public(#[from] CombineError),
}

/// Checks that every point of a commitment is on the key's curve, and that the first is the
/// participant's public share.
///
/// For a `dkls23-secp256k1/1` key, only the curve is checked, because only signers can parse its
/// public package. The command that records the backup checks the number of points, which must
/// equal the backup's threshold (at least 2).
pub fn check_commitment(
    protocol: Protocol,
    public_package: &Bytes,
    participant: u16,
    commitment: &[Bytes],
) -> Result<(), CommitmentError> {
    if protocol == Protocol::FrostSecp256k1Tr {
        check_frost::<Taproot>(public_package, participant, commitment)
    } else if protocol == Protocol::FrostEd25519 {
        check_frost::<Ed25519>(public_package, participant, commitment)
    } else {
        check_points(commitment, |point| PublicKey::from_slice(point).is_ok())
    }
}

fn check_points(
    commitment: &[Bytes],
    is_point: impl Fn(&[u8]) -> bool,
) -> Result<(), CommitmentError> {
    match (1..).zip(commitment).find(|(_, point)| !is_point(point.as_slice())) {
        Some((number, _)) => Err(CommitmentError::Point(number)),
        None => Ok(()),
    }
}

fn check_frost<C: Suite>(
    public_package: &Bytes,
    participant: u16,
    commitment: &[Bytes],
) -> Result<(), CommitmentError> {
    check_points(commitment, |point| VerifyingShare::<C>::deserialize(point).is_ok())?;
    let package = read_package::<C>(public_package.as_slice())?;
    let expected = verifying_share(&package, participant)?.serialize();
    let expected = Bytes(expected.map_err(|error| CombineError::Key(error.to_string()))?);
    let actual = commitment.first().cloned().unwrap_or_default();
    if actual == expected {
        return Ok(());
    }
    Err(CommitmentError::OtherShare { participant, expected, actual })
}
