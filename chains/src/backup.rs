//! Checks the public part of a share's backup. The share is split into shards, and the log has a
//! commitment: public points by which each officer can check their own shard. Its first point must
//! be the public share that the key's public data has for this participant. Otherwise the shards restore
//! something else.

use bitcoin::secp256k1::PublicKey;
use frost_core::keys::VerifyingShare;
use strongroom_domain::{Bytes, key::Protocol};

use crate::threshold::{
    CombineError,
    frost::{Ed25519, Suite, Taproot, read_package, verifying_share},
};

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum CommitmentError {
    #[error("point {0} of the commitment is not a compressed point on the key's curve")]
    Point(usize),
    #[error(
        "the commitment is to another share: its public point is {actual}, that of participant {participant}'s share is {expected}"
    )]
    OtherShare { participant: u16, expected: Bytes, actual: Bytes },
    #[error(transparent)]
    Public(#[from] CombineError),
}

/// Checks that all points of a commitment are on the key's curve, and that the first is the
/// participant's public share.
///
/// For a `dkls23-secp256k1/1` key it checks only the curve, because only signers can read that
/// key's public package. The number of points is checked by the command that records the backup: it
/// must be the backup's threshold, which is at least 2.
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
