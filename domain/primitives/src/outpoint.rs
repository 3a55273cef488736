//! References to transaction outputs on UTXO networks.

use crate::{TextError, Txid, as_text};
use std::{fmt, str::FromStr};

/// A reference to a transaction output, written as `txid:vout`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct OutPoint {
    /// The transaction ID. Parsing an outpoint requires it to be 64 lowercase hex digits.
    pub txid: Txid,
    /// The index of the output in the transaction.
    pub vout: u32,
}

impl fmt::Display for OutPoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.txid, self.vout)
    }
}

impl FromStr for OutPoint {
    type Err = TextError;

    fn from_str(text: &str) -> Result<Self, TextError> {
        let refuse =
            || TextError(format!("invalid outpoint `{text}`: expected `<64 hex digits>:<index>`"));
        let (txid, vout) = text.split_once(':').ok_or_else(refuse)?;
        let is_hex_digit = |byte: u8| byte.is_ascii_digit() || (b'a'..=b'f').contains(&byte);
        let number: u32 = vout.parse().map_err(|_| refuse())?;
        let is_canonical =
            txid.len() == 64 && txid.bytes().all(is_hex_digit) && number.to_string() == vout;
        if is_canonical { Ok(Self { txid: txid.into(), vout: number }) } else { Err(refuse()) }
    }
}

as_text!(OutPoint);
