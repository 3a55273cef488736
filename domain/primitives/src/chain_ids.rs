//! Identifiers of on-chain transactions and blocks.
//!
//! They are opaque strings in this crate, because their format depends on the network. The
//! Lightning *gate* is the service that runs beside the institution's Lightning node.

use serde::{Deserialize, Serialize, Serializer};
use std::{fmt, sync::Arc};

/// The ID of an on-chain transaction.
///
/// | Chain family | Format |
/// |---|---|
/// | Bitcoin | 64 lowercase hex digits, in the byte order that nodes display |
/// | Cardano, Ethereum, Starknet, Tron | 64 lowercase hex digits, with leading zeros and without `0x` |
/// | Solana | the transaction's first signature, in base58 |
/// | Lightning | the SHA-256 of the unsigned gate instruction, in lowercase hex (not the payment hash) |
///
/// The format depends on the network, so conversions neither validate nor normalize it. A `Txid` is compared,
/// formatted and serialized exactly like its string. Clones share one allocation, because every
/// [`OutPoint`](crate::OutPoint) contains a `Txid` and a wallet can have a million UTXOs.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize)]
#[serde(from = "String")]
pub struct Txid(Arc<str>);

impl Txid {
    /// Returns the ID as it appears in the event log.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl From<String> for Txid {
    fn from(txid: String) -> Self {
        Self(txid.into())
    }
}

impl From<&str> for Txid {
    fn from(txid: &str) -> Self {
        Self(txid.into())
    }
}

impl fmt::Display for Txid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self.as_str(), f)
    }
}

impl fmt::Debug for Txid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.as_str(), f)
    }
}

impl Serialize for Txid {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

/// The hash of a block. `BlockRef` pairs it with the block's height.
///
/// | Chain family | Format |
/// |---|---|
/// | Bitcoin | 64 lowercase hex digits, in the byte order that nodes display |
/// | Cardano, Ethereum, Starknet, Tron | 64 lowercase hex digits, with leading zeros and without `0x` |
/// | Solana | base58; a skipped slot has the hash of the preceding block |
/// | Lightning | 64 hex digits |
///
/// Lightning has no blocks, so the gate presents each of its events as one. The hash is then the preimage that proves
/// a payment, or the ID of the Bitcoin transaction that moved the node's funds. At height 0 it is all zeros.
///
/// As with [`Txid`], conversions neither validate nor normalize the format, and a `BlockHash` is compared, formatted
/// and serialized exactly like its string.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct BlockHash(String);

impl BlockHash {
    /// Returns the hash as it appears in the event log.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl From<String> for BlockHash {
    fn from(hash: String) -> Self {
        Self(hash)
    }
}

impl From<&str> for BlockHash {
    fn from(hash: &str) -> Self {
        Self(hash.to_owned())
    }
}

impl fmt::Display for BlockHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self.as_str(), f)
    }
}

impl fmt::Debug for BlockHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.as_str(), f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde::de::DeserializeOwned;

    fn assert_behaves_like_a_string<T>()
    where
        T: From<&'static str> + fmt::Display + fmt::Debug + Eq + Serialize + DeserializeOwned,
    {
        for string in ["", "ab01", "0xAB", "two\nlines"] {
            let value = T::from(string);
            assert_eq!(format!("{value} {value:?}"), format!("{string} {string:?}"));
            let json = serde_json::to_string(string).unwrap();
            assert_eq!(serde_json::to_string(&value).unwrap(), json);
            assert_eq!(serde_json::from_str::<T>(&json).unwrap(), value);
        }
    }

    #[test]
    fn both_types_are_formatted_and_serialized_like_strings() {
        assert_behaves_like_a_string::<Txid>();
        assert_behaves_like_a_string::<BlockHash>();
    }
}
