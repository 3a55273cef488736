//! Strict parsing of EIP-1474 quantities. Rejects more than 128 bits, which no amount of wei needs.
//!
//! Requests use alloy's integers, but responses can't: alloy reads `""` and `"0x"` as 0 and accepts decimal, so a
//! faulty node's empty response would pass for a zero balance or a failed transaction.

use serde::Deserialize;

/// An EIP-1474 quantity: `0x` followed by hex digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Quantity<Number = u128>(pub(super) Number);

impl<'de, Number: TryFrom<u128>> Deserialize<'de> for Quantity<Number> {
    fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let text = String::deserialize(from)?;
        let number = parse(&text).and_then(|number| Number::try_from(number).ok());
        let reason = || format!("'{text:.80}' is not a hexadecimal number, or is too large");
        number.map(Self).ok_or_else(|| serde::de::Error::custom(reason()))
    }
}

/// Parses a quantity. Returns `None` if it is malformed or exceeds 128 bits.
pub(super) fn parse(text: &str) -> Option<u128> {
    let digits = text.strip_prefix("0x")?;
    // `from_str_radix` would accept a sign.
    if !digits.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return None;
    }
    u128::from_str_radix(digits, 16).ok()
}

/// Parses the integer returned by `eth_call`. Empty return data, as from an address without code,
/// counts as 0.
pub(super) fn parse_returned(text: &str) -> Option<u128> {
    if text == "0x" { Some(0) } else { parse(text) }
}

#[cfg(test)]
mod tests {
    use super::{parse, parse_returned};

    #[test]
    fn quantities_are_read_exactly_up_to_128_bits() {
        for (text, number) in [
            ("0x0", Some(0)),
            ("0x16345785d8a0000", Some(100_000_000_000_000_000)),
            ("0xffffffffffffffffffffffffffffffff", Some(u128::MAX)),
            ("0x100000000000000000000000000000000", None),
            ("0x", None),
            ("16", None),
            ("0x-1", None),
            ("0x+1", None),
            ("0x1_0", None),
            ("0X1", None),
            ("0b1", None),
            ("", None),
        ] {
            assert_eq!(parse(text), number, "{text}");
        }
    }

    #[test]
    fn a_missing_contract_returns_zero() {
        for (text, number) in [
            ("0x".to_owned(), Some(0)),
            (format!("0x{:064x}", 21_000), Some(21_000)),
            (format!("0x{}", "f".repeat(64)), None),
            (String::new(), None),
        ] {
            assert_eq!(parse_returned(&text), number, "{text}");
        }
    }
}
