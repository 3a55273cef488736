//! [`Bytes`], the type for non-secret binary data in events and signed messages.
//!
//! It is formatted and serialized as lowercase hex. Parsing accepts only that form, so that each
//! value has one encoding and therefore one hash.

use crate::{TextError, as_text};
use base16ct::lower;
use std::{fmt, str::FromStr};

/// Non-secret bytes, such as a public key, a signature or a transaction.
///
/// Never use it for secrets, because `Debug` and `Display` print the contents.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Bytes(pub Vec<u8>);

impl Bytes {
    /// Returns the bytes as a slice.
    pub fn as_slice(&self) -> &[u8] {
        &self.0
    }

    /// Returns the bytes as an array, or `None` if there are not exactly `N`.
    pub fn array<const N: usize>(&self) -> Option<[u8; N]> {
        self.0.as_slice().try_into().ok()
    }
}

impl From<Vec<u8>> for Bytes {
    fn from(bytes: Vec<u8>) -> Self {
        Self(bytes)
    }
}

impl fmt::Display for Bytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&lower::encode_string(&self.0))
    }
}

impl fmt::Debug for Bytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for Bytes {
    type Err = TextError;

    fn from_str(text: &str) -> Result<Self, TextError> {
        lower::decode_vec(text)
            .map(Self)
            .map_err(|_| TextError("expected an even number of lowercase hex digits".to_owned()))
    }
}

as_text!(Bytes);

/// Serializes [`Bytes`] as padded base64 (RFC 4648, section 4), for large values. Like hex, it has
/// one accepted encoding for each value.
pub mod as_base64 {
    use super::Bytes;
    use base64::{Engine as _, engine::general_purpose::STANDARD};
    use serde::{Deserialize as _, Deserializer, Serializer, de::Error as _};

    /// Serializes the bytes as a Base64 string.
    pub fn serialize<S: Serializer>(bytes: &Bytes, out: S) -> Result<S::Ok, S::Error> {
        out.serialize_str(&STANDARD.encode(&bytes.0))
    }

    /// Parses a Base64 string.
    pub fn deserialize<'de, D: Deserializer<'de>>(input: D) -> Result<Bytes, D::Error> {
        let bytes = STANDARD.decode(String::deserialize(input)?);
        bytes.map(Bytes).map_err(|_| D::Error::custom("expected padded base64"))
    }
}

#[cfg(test)]
mod tests {
    use super::Bytes;

    #[test]
    fn bytes_have_one_spelling() {
        for (text, bytes) in [("", vec![]), ("00ff", vec![0, 255]), ("0a", vec![10])] {
            let read: Bytes = serde_json::from_str(&format!("\"{text}\"")).unwrap();
            assert_eq!(read, Bytes(bytes));
            assert_eq!(serde_json::to_string(&read).unwrap(), format!("\"{text}\""));
            assert_eq!(read.to_string(), text);
        }
    }

    #[test]
    fn any_other_spelling_is_refused() {
        for text in ["0", "0A", "0x0a", "0xa", "0X0a", " 0a", "0a ", "0g", "\u{e9}\u{e9}", "0\u{0}"]
        {
            assert!(text.parse::<Bytes>().is_err(), "{text}");
            let json = serde_json::to_string(text).unwrap();
            let refused = serde_json::from_str::<Bytes>(&json).unwrap_err().to_string();
            assert!(refused.contains("lowercase hex"), "{refused}");
        }
        assert!(serde_json::from_str::<Bytes>("[1, 2]").is_err());
    }
}
