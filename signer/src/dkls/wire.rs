//! The wire format of DKLs23 ceremony messages, and the postcard codec for all DKLs23 messages and
//! shares.
//!
//! A *broadcast* goes to every participant; a *private* message is encrypted for one. Only the
//! canonical encoding of a value is accepted, and buffers that hold secrets are zeroized.

use dkls23_secp256k1::{
    protocols::{
        dkg::{
            TransmitInitMulPhase3to4, TransmitInitZeroSharePhase2to4,
            TransmitInitZeroSharePhase3to4,
        },
        repair::RepairTerm,
    },
    utilities::proofs::DLogProof,
};
use k256_of_dkls23::{Scalar, Secp256k1};
use postcard::ser_flavors::Size;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use strongroom_secrets::Secret;
use zeroize::{Zeroize, Zeroizing};

use crate::threshold::RoundError;

/// Round 1, broadcast: random bytes that make the ceremony's session ID unique.
pub(super) type Contribution = [u8; 32];

/// Round 1, private: the sender's polynomial evaluated at the receiver, plus any repair data.
#[derive(Serialize, Deserialize)]
pub(super) struct Round1Message {
    pub(super) fragment: Scalar,
    pub(super) joiner_data: JoinerData,
}

// It is serialized to be encrypted for its receiver.
#[cfg(test)]
static_assertions::assert_not_impl_any!(Round1Message: std::fmt::Debug, std::fmt::Display);

/// Repair data for a participant that joins without a complete share. The first two variants encode
/// like an `Option`.
#[derive(Serialize, Deserialize)]
pub(super) enum JoinerData {
    /// The receiver isn't joining, or the sender isn't one of its helpers.
    Nothing,
    /// A helper's summand of the joining participant's share.
    Term(RepairTerm<Secp256k1>),
    /// For a participant that restored its scalar from a backup and lacks only the common data.
    Common(Common),
}

/// Non-secret data that all holders of the same generation (epoch) of shares have in addition to
/// the public key package.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Common {
    pub(super) session_id: Vec<u8>,
    pub(super) chain_code: [u8; 32],
}

impl Drop for Round1Message {
    fn drop(&mut self) {
        self.fragment.zeroize();
    }
}

/// Round 2, broadcast: commitments to the [`Openings`] of round 3.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Commitments {
    pub(super) proof: [u8; 32],
    /// The commitment to a chain code contribution. Present only for a new key.
    pub(super) chain: Option<[u8; 32]>,
}

/// Round 2, private: a commitment to the zero-sharing seed that round 3 reveals.
pub(super) type SeedCommitment = TransmitInitZeroSharePhase2to4;

/// Round 3, broadcast: the values behind the [`Commitments`] of round 2.
#[derive(Serialize, Deserialize)]
pub(super) struct Openings {
    pub(super) proof: DLogProof<Secp256k1>,
    pub(super) chain: Option<ChainCodeOpening>,
}

/// A contribution to the chain code that the library mixes into its sessions. Addresses don't
/// depend on it.
#[derive(Serialize, Deserialize)]
pub(super) struct ChainCodeOpening {
    pub(super) code: [u8; 32],
    pub(super) salt: Vec<u8>,
}

/// Round 3, private: the seed committed to in round 2, and the pairwise multiplication setup.
#[derive(Serialize, Deserialize)]
pub(super) struct Round3Message {
    pub(super) seed: TransmitInitZeroSharePhase3to4,
    pub(super) multiplication: TransmitInitMulPhase3to4<Secp256k1>,
}

// It is serialized to be encrypted for its receiver.
#[cfg(test)]
static_assertions::assert_not_impl_any!(Round3Message: std::fmt::Debug, std::fmt::Display);

impl Drop for Round3Message {
    fn drop(&mut self) {
        self.seed.seed.zeroize();
        self.seed.salt.zeroize();
        self.multiplication.seed.zeroize();
    }
}

/// Encodes public data. Use [`encode_secret`] for anything secret.
pub(super) fn encode<T: Serialize>(value: &T) -> Result<Vec<u8>, RoundError> {
    postcard::to_allocvec(value).map_err(|error| RoundError::Corrupt(error.to_string()))
}

/// Encodes a secret into an exactly sized buffer, so that no reallocation leaves a copy in memory.
pub(super) fn encode_secret<T: Serialize>(value: &T) -> Result<Secret, RoundError> {
    let corrupt = |error: postcard::Error| RoundError::Corrupt(error.to_string());
    let length = postcard::serialize_with_flavor(value, Size::default()).map_err(corrupt)?;
    let mut bytes = Zeroizing::new(vec![0; length]);
    let written = postcard::to_slice(value, &mut bytes).map_err(corrupt)?.len();
    if written != length {
        return Err(RoundError::Corrupt("a message's length changed during encoding".to_owned()));
    }
    Ok(Secret::new(std::mem::take(&mut *bytes)))
}

/// Decodes the canonical encoding written by [`encode`] or [`encode_secret`]. Anything else is
/// [`RoundError::Malformed`], blaming `sender`.
pub(super) fn decode<T: Serialize + DeserializeOwned>(
    bytes: &[u8],
    sender: u16,
) -> Result<T, RoundError> {
    let malformed = RoundError::Malformed(sender);
    let (value, rest) = postcard::take_from_bytes::<T>(bytes).map_err(|_| malformed.clone())?;
    // Postcard accepts non-minimal varints, so re-encode to enforce the canonical form.
    if rest.is_empty() && encode_secret(&value)?.expose() == bytes {
        Ok(value)
    } else {
        Err(malformed)
    }
}
