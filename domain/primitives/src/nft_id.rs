//! The token ID of an NFT within its collection (ERC-721, ERC-1155).
//!
//! It is a 256-bit integer, wider than any of Rust's, so this module implements the decimal parsing
//! and formatting by hand.

use std::fmt;

/// An NFT's token ID within its contract, as a big-endian 256-bit integer. Formatted in decimal.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NftId(pub [u8; 32]);

impl NftId {
    /// Parses a canonical decimal number. Returns `None` for leading zeros, non-digits, or more
    /// than 256 bits.
    pub fn read(text: &str) -> Option<Self> {
        if text.is_empty() || (text.starts_with('0') && text != "0") {
            return None;
        }
        let mut number = [0_u8; 32];
        for digit in text.bytes() {
            let mut carry = digit.checked_sub(b'0').filter(|digit| *digit < 10)?;
            // number = number * 10 + digit
            for byte in number.iter_mut().rev() {
                let product = u16::from(*byte).saturating_mul(10).saturating_add(u16::from(carry));
                [carry, *byte] = product.to_be_bytes();
            }
            if carry > 0 {
                return None;
            }
        }
        Some(Self(number))
    }

    /// Returns the number of significant bits: 0 for zero.
    pub fn bits(self) -> u32 {
        let mut bytes = self.0.into_iter().skip_while(|byte| *byte == 0);
        let highest_bits =
            bytes.next().map_or(0, |byte| u8::BITS.saturating_sub(byte.leading_zeros()));
        bytes.fold(highest_bits, |bits, _| bits.saturating_add(u8::BITS))
    }
}

impl fmt::Display for NftId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut rest = self.0;
        let mut digits = Vec::new();
        while digits.is_empty() || rest.iter().any(|byte| *byte > 0) {
            let mut remainder = 0;
            for byte in &mut rest {
                let part = u16::from_be_bytes([remainder, *byte]);
                [_, *byte] = (part / 10).to_be_bytes();
                [_, remainder] = (part % 10).to_be_bytes();
            }
            digits.push(remainder);
        }
        digits.iter().rev().try_for_each(|digit| write!(f, "{digit}"))
    }
}

impl fmt::Debug for NftId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// 2^256 - 1.
    const HIGHEST: &str =
        "115792089237316195423570985008687907853269984665640564039457584007913129639935";

    #[test]
    fn a_number_has_one_spelling_and_at_most_256_bits() {
        let mut small = [0; 32];
        (small[30], small[31]) = (0x1e, 0x7c);
        assert_eq!(NftId::read("7804"), Some(NftId(small)));
        assert_eq!(NftId::read(HIGHEST), Some(NftId([0xff; 32])));
        let above = HIGHEST.replace("935", "936");
        for wrong in ["", "-1", "+1", "007", "1.0", "0x1", "a", " 1", &above, &format!("{above}0")]
        {
            assert_eq!(NftId::read(wrong), None, "{wrong}");
        }
    }

    proptest! {
        #[test]
        fn every_number_is_read_as_it_is_written(bytes in any::<[u8; 32]>(), zeros in 0..=32_usize) {
            let mut number = bytes;
            number[..zeros].fill(0);
            prop_assert_eq!(NftId::read(&NftId(number).to_string()), Some(NftId(number)));
        }
    }
}
