//! Normalizes the hashes in node responses to the form used in the event log: 64 lowercase hex
//! digits, without the `0x` prefix that EVM nodes add.

use serde::Deserialize;

use crate::error::ResponseError;

/// A 32-byte hash in a response, normalized. `T` is what it identifies: a `Txid`, a `BlockHash`, or a plain string for
/// a log topic.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String", bound = "T: From<String>")]
pub(crate) struct Hash<T = String>(pub(crate) T);

impl<T: From<String>> TryFrom<String> for Hash<T> {
    type Error = ResponseError;

    fn try_from(text: String) -> Result<Self, ResponseError> {
        let digits = text.strip_prefix("0x").unwrap_or(&text);
        if digits.len() == 64 && digits.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            Ok(Self(digits.to_ascii_lowercase().into()))
        } else {
            Err(ResponseError::InvalidHash { text })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Hash, ResponseError};

    fn read(text: &str) -> Result<Hash, ResponseError> {
        Hash::try_from(text.to_owned())
    }

    #[test]
    fn both_forms_of_a_hash_are_equal() {
        let plain = "530827f38f93b43ed12af0b3ad25a288dc02ed74d6d7857862df51fc56c416f9";
        for text in [plain.to_owned(), format!("0x{plain}"), plain.to_uppercase()] {
            assert_eq!(read(&text), Ok(Hash(plain.to_owned())), "{text}");
        }
    }

    #[test]
    fn a_hash_must_have_32_bytes() {
        for text in ["", "0x", "53", "zz"] {
            assert_eq!(read(text), Err(ResponseError::InvalidHash { text: text.to_owned() }));
        }
        assert!(read(&"zz".repeat(32)).is_err());
        assert!(read(&"53".repeat(33)).is_err());
    }
}
