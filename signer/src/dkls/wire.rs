//! Encodes messages and shares with postcard. Only the exact encoding of a value is accepted.
//! Buffers with secrets are wiped.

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

/// Round 1, broadcast: random, so that no two ceremonies have the same session id.
pub(super) type Contribution = [u8; 32];

/// Round 1, private: a point of the sender's polynomial, and data for a joining participant.
#[derive(Serialize, Deserialize)]
pub(super) struct Round1Message {
    pub(super) fragment: Scalar,
    pub(super) joiner_data: JoinerData,
}

/// Data for a joining participant. The encoding of the first two variants is that of an `Option`.
#[derive(Serialize, Deserialize)]
pub(super) enum JoinerData {
    Nothing,
    /// A helper's term of the participant's share.
    Term(RepairTerm<Secp256k1>),
    /// The participant has its scalar from a backup, and needs the data that all participants have.
    Common(Common),
}

/// What all participants of an epoch have besides the public key package. None of it is secret.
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

/// Round 2, broadcast: commitments to what round 3 reveals.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Commitments {
    pub(super) proof: [u8; 32],
    pub(super) chain: Option<[u8; 32]>,
}

/// Round 2, private: a commitment to the seed that round 3 reveals.
pub(super) type SeedCommitment = TransmitInitZeroSharePhase2to4;

/// Round 3, broadcast: what round 2 committed to.
#[derive(Serialize, Deserialize)]
pub(super) struct Openings {
    pub(super) proof: DLogProof<Secp256k1>,
    pub(super) chain: Option<ChainCodeOpening>,
}

/// A part of the chain code that the library mixes into its sessions. Addresses don't depend on it.
#[derive(Serialize, Deserialize)]
pub(super) struct ChainCodeOpening {
    pub(super) code: [u8; 32],
    pub(super) salt: Vec<u8>,
}

/// Round 3, private: the seed that round 2 committed to, and the set-up of the multiplications.
#[derive(Serialize, Deserialize)]
pub(super) struct Round3Message {
    pub(super) seed: TransmitInitZeroSharePhase3to4,
    pub(super) multiplication: TransmitInitMulPhase3to4<Secp256k1>,
}

impl Drop for Round3Message {
    fn drop(&mut self) {
        self.seed.seed.zeroize();
        self.seed.salt.zeroize();
        self.multiplication.seed.zeroize();
    }
}

/// Encodes public data.
pub(super) fn encode<T: Serialize>(value: &T) -> Result<Vec<u8>, RoundError> {
    postcard::to_allocvec(value).map_err(|error| RoundError::Corrupt(error.to_string()))
}

/// Encodes a secret in one buffer of the right length, so that no copy is left in memory.
pub(super) fn encode_secret<T: Serialize>(value: &T) -> Result<Secret, RoundError> {
    let corrupt = |error: postcard::Error| RoundError::Corrupt(error.to_string());
    let length = postcard::serialize_with_flavor(value, Size::default()).map_err(corrupt)?;
    let mut bytes = Zeroizing::new(vec![0; length]);
    let written = postcard::to_slice(value, &mut bytes).map_err(corrupt)?.len();
    if written != length {
        return Err(RoundError::Corrupt("the length of a message has changed".to_owned()));
    }
    Ok(Secret::new(std::mem::take(&mut *bytes)))
}

/// Accepts only what [`encode`] or [`encode_secret`] wrote.
pub(super) fn decode<T: Serialize + DeserializeOwned>(
    bytes: &[u8],
    sender: u16,
) -> Result<T, RoundError> {
    let malformed = RoundError::Malformed(sender);
    let (value, rest) = postcard::take_from_bytes::<T>(bytes).map_err(|_| malformed.clone())?;
    // Postcard accepts several encodings of a number, but only one is valid here.
    if rest.is_empty() && encode_secret(&value)?.expose() == bytes {
        Ok(value)
    } else {
        Err(malformed)
    }
}
