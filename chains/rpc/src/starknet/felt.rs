//! Parses the numbers of nodes' responses: `0x` and hexadecimal digits, without zeros at the beginning. Starknet calls
//! them felts (field elements), and uses them for amounts, addresses and hashes.

use serde::Deserialize;
use strongroom_chains::starknet::Word;

/// At most 256 bits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct Felt(pub(super) Word);

impl TryFrom<String> for Felt {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let refuse = || format!("expected 0x and at most 64 hexadecimal digits, not '{text:.80}'");
        let digits = text.strip_prefix("0x").ok_or_else(refuse)?;
        let mut word = [0; 32];
        hex::decode_to_slice(format!("{digits:0>64}"), &mut word).map_err(|_| refuse())?;
        Ok(Self(word))
    }
}

impl Felt {
    /// `None` above 2^128, which no amount, price or nonce reaches.
    pub(super) fn units(self) -> Option<u128> {
        let ([high, low], []) = self.0.as_chunks::<16>() else { return None };
        (*high == [0; 16]).then(|| u128::from_be_bytes(*low))
    }

    /// As the log writes hashes.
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
