//! Converts the decimal amounts in Bitcoin RPC responses to base units, without floating point.
//!
//! Bitcoin Core prints eight decimals (`0.00001000`). btcd prints the shortest representation of an
//! `f64`, which may have an exponent (`1e-05`) and is exact below 2^52 satoshis.

use strongroom_domain::{Amount, Rounding};

use crate::error::ResponseError;

/// One coin has 10^8 base units.
const DECIMALS: u8 = 8;

/// Converts a JSON number of whole coins to base units. Amounts must be exact
/// ([`Rounding::Refuse`]); fee rates may be rounded up.
pub(super) fn base_units(number: &str, rounding: Rounding) -> Result<u64, ResponseError> {
    let amount = Amount::from_json_number(number, DECIMALS, rounding);
    amount
        .and_then(|amount| u64::try_from(amount.units()).ok())
        .ok_or_else(|| ResponseError::InvalidAmount { text: number.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::{Rounding, base_units};

    #[test]
    fn decimal_amounts_convert_exactly() {
        for (text, units) in [
            ("0", 0),
            ("0.00000000", 0),
            ("0e-99", 0),
            ("0.1", 10_000_000),
            ("0.10000000", 10_000_000),
            ("0.00000001", 1),
            ("1e-08", 1),
            ("1E-8", 1),
            ("1.23e-06", 123),
            ("1e+2", 10_000_000_000),
            ("50", 5_000_000_000),
            ("49.89998590", 4_989_998_590),
            // With a float, each of these would be off by one.
            ("0.29", 29_000_000),
            ("1.1", 110_000_000),
            ("4.35", 435_000_000),
            ("20999999.9769", 2_099_999_997_690_000),
            ("83999999.99999999", 8_399_999_999_999_999),
            ("0.1000000000000", 10_000_000),
            ("184467440737.09551615", u64::MAX),
        ] {
            assert_eq!(base_units(text, Rounding::Refuse), Ok(units), "{text}");
            assert_eq!(base_units(text, Rounding::Up), Ok(units), "{text}");
        }
    }

    #[test]
    fn an_invalid_amount_is_refused() {
        for text in [
            "",
            "-1",
            "-0.1",
            "+1",
            ".5",
            "1.5.5",
            "e5",
            "1e",
            "1e99",
            "0x10",
            "\"1\"",
            "null",
            "NaN",
            "1_000",
            " 1",
            "184467440737.09551616",
            "9999999999999999999999999999999",
        ] {
            assert!(base_units(text, Rounding::Refuse).is_err(), "{text}");
            assert!(base_units(text, Rounding::Up).is_err(), "{text}");
        }
    }

    /// Fee rates round the fraction up instead.
    #[test]
    fn a_fraction_of_a_base_unit_is_refused_in_amounts() {
        for (text, rounded) in
            [("0.000000001", 1), ("1e-09", 1), ("1.0234567891e-05", 1024), ("1e-300", 1)]
        {
            assert!(base_units(text, Rounding::Refuse).is_err(), "{text}");
            assert_eq!(base_units(text, Rounding::Up), Ok(rounded), "{text}");
        }
    }
}
