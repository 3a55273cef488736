//! Parses the felts (field elements) in Starknet responses, which represent amounts, addresses and
//! hashes. Nodes encode them as `0x` and hex digits, without leading zeros.

use serde::Deserialize;
use strongroom_chains::starknet::Word;

use crate::error::ResponseError;

/// A big-endian value of at most 256 bits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct Felt(pub(super) Word);

impl TryFrom<String> for Felt {
    type Error = ResponseError;

    fn try_from(text: String) -> Result<Self, ResponseError> {
        let invalid = || ResponseError::InvalidFelt { text: text.clone() };
        let digits = text.strip_prefix("0x").ok_or_else(invalid)?;
        let mut word = [0; 32];
        hex::decode_to_slice(format!("{digits:0>64}"), &mut word).map_err(|_| invalid())?;
        Ok(Self(word))
    }
}

impl Felt {
    /// Converts to an integer. `None` if it exceeds 128 bits, which no amount, price or nonce does.
    pub(super) fn units(self) -> Option<u128> {
        let ([high, low], []) = self.0.as_chunks::<16>() else { return None };
        (*high == [0; 16]).then(|| u128::from_be_bytes(*low))
    }

    /// Formats the value as a hash in the event log's form: 64 hex digits without a prefix.
    pub(super) fn id(self) -> String {
        hex::encode(self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::Felt;

    #[test]
    fn numbers_are_read_exactly() {
        let read = |text: &str| Felt::try_from(text.to_owned()).ok();
        for (text, units) in [("0x0", 0), ("0x1f", 31), ("0x00ff", 255)] {
            assert_eq!(read(text).unwrap().units(), Some(units), "{text}");
        }
        let large = format!("0x1{}", "0".repeat(32));
        assert_eq!(read(&large).unwrap().units(), None);
        assert_eq!(read(&large).unwrap().id(), format!("{:0>64}", &large[2..]));
        for wrong in ["", "12", "0xg", "0x-1", &format!("0x{}", "1".repeat(65))] {
            assert_eq!(read(wrong), None, "{wrong}");
        }
    }
}
