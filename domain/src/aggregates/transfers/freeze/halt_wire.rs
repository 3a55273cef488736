//! The wire format of a signer's halt port: one request and one response per TCP connection.
//!
//! Both have a fixed size and layout, so a signer allocates and parses next to nothing before it
//! has verified the officer's signature. They need no TLS: each is signed, and neither is secret.
//!
//! | request | bytes |
//! |---|---|
//! | `SRHALT1`, then `H` for a halt or `D` for a drill | 8 |
//! | the officer's UUID | 16 |
//! | `signed_at`, in microseconds since 1970, big-endian | 8 |
//! | the officer's signature | 64 |
//! | the reason's length, big-endian | 2 |
//! | the reason in UTF-8, padded with zeros | 500 |
//!
//! A response is one [`HaltOutcome`] byte and 64 bytes that are the signer's receipt if it accepted
//! the request, and zeros otherwise.

use super::{Halt, MAX_REASON, SignedHalt};
use strongroom_primitives::{Bytes, Timestamp, UserId};
use uuid::Uuid;

/// The size of every request.
pub const HALT_REQUEST_BYTES: usize = 98 + MAX_REASON;
/// The size of every response.
pub const HALT_RESPONSE_BYTES: usize = 65;

const HALT: [u8; 8] = *b"SRHALT1H";
const DRILL: [u8; 8] = *b"SRHALT1D";

/// A request to a signer's halt port.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct HaltRequest {
    /// Whether it only tests the path. The signer verifies a drill, but doesn't halt.
    pub is_drill: bool,
    /// The halt. A drill's signature is over [`crate::approval_message::halt_drill`].
    pub signed: SignedHalt,
}

/// What a signer did with a [`HaltRequest`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum HaltOutcome {
    /// The halt is in force and on disk, or the drill succeeded.
    Accepted,
    /// The request is malformed, or no security officer that this signer knows has signed it.
    Unauthenticated,
    /// A quorum has already lifted this halt.
    AlreadyLifted,
    /// The signer is already halted by [`MAX_HALTS_PER_OFFICER`](super::MAX_HALTS_PER_OFFICER)
    /// halts of this officer.
    TooMany,
    /// The halt is in force, but could not be written to disk, so a restart would end it.
    NotStored,
}

/// A signer's response to a [`HaltRequest`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct HaltResponse {
    /// What the signer did. Only [`HaltOutcome::Accepted`] is authenticated.
    pub outcome: HaltOutcome,
    /// The identity key's signature of [`crate::approval_message::halt_receipt`].
    pub receipt: [u8; 64],
}

impl HaltRequest {
    /// Returns the request's bytes, or `None` if the signature or the reason doesn't fit.
    pub fn encode(&self) -> Option<[u8; HALT_REQUEST_BYTES]> {
        let SignedHalt { halt: Halt { officer, signed_at, reason }, signature } = &self.signed;
        let padding = vec![0; MAX_REASON.checked_sub(reason.len())?];
        let fields: [&[u8]; 7] = [
            if self.is_drill { &DRILL } else { &HALT },
            officer.0.as_bytes(),
            &signed_at.micros().to_be_bytes(),
            &signature.array::<64>()?,
            &u16::try_from(reason.len()).ok()?.to_be_bytes(),
            reason.as_bytes(),
            &padding,
        ];
        fields.concat().try_into().ok()
    }

    /// Parses a request. Returns `None` unless `bytes` are exactly what [`Self::encode`] writes.
    pub fn decode(bytes: &[u8; HALT_REQUEST_BYTES]) -> Option<Self> {
        let (magic, rest) = bytes.split_first_chunk()?;
        let is_drill = match *magic {
            HALT => false,
            DRILL => true,
            _ => return None,
        };
        let (officer, rest) = rest.split_first_chunk()?;
        let (micros, rest) = rest.split_first_chunk()?;
        let (signature, rest) = rest.split_first_chunk::<64>()?;
        let (length, rest) = rest.split_first_chunk()?;
        let (reason, padding) = rest.split_at_checked(u16::from_be_bytes(*length).into())?;
        let micros = u64::from_be_bytes(*micros);
        if micros > Timestamp::MAX.micros() || padding.iter().any(|byte| *byte != 0) {
            return None;
        }
        let halt = Halt {
            officer: UserId(Uuid::from_bytes(*officer)),
            signed_at: Timestamp::from_micros(micros),
            reason: str::from_utf8(reason).ok()?.to_owned(),
        };
        Some(Self { is_drill, signed: SignedHalt { halt, signature: Bytes(signature.to_vec()) } })
    }
}

impl HaltOutcome {
    const fn byte(self) -> u8 {
        match self {
            Self::Accepted => 1,
            Self::Unauthenticated => 2,
            Self::AlreadyLifted => 3,
            Self::TooMany => 4,
            Self::NotStored => 5,
        }
    }
}

impl HaltResponse {
    /// Returns a response without a receipt.
    pub const fn unsigned(outcome: HaltOutcome) -> Self {
        Self { outcome, receipt: [0; 64] }
    }

    /// Returns the response's bytes.
    pub fn encode(&self) -> [u8; HALT_RESPONSE_BYTES] {
        let mut bytes = [0; HALT_RESPONSE_BYTES];
        let [outcome, receipt @ ..] = &mut bytes;
        *outcome = self.outcome.byte();
        *receipt = self.receipt;
        bytes
    }

    /// Parses a response. Returns `None` if its outcome is unknown.
    pub fn decode(bytes: &[u8; HALT_RESPONSE_BYTES]) -> Option<Self> {
        use HaltOutcome as O;
        let [first, receipt @ ..] = *bytes;
        let all = [O::Accepted, O::Unauthenticated, O::AlreadyLifted, O::TooMany, O::NotStored];
        let outcome = all.into_iter().find(|outcome| outcome.byte() == first)?;
        Some(Self { outcome, receipt })
    }
}
