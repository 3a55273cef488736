//! Converts the decimal amounts of nodes to base units, without floats.
//!
//! Bitcoin Core prints eight decimals (`0.00001000`). btcd prints the shortest form of a 64-bit
//! float, which may have an exponent (`1e-05`). Below 2^52 satoshi this form is still exact.

/// One coin has 10^8 base units.
const DECIMALS: i64 = 8;
/// More digits than any amount needs. A `u128` can hold them.
const MAX_DIGITS: usize = 30;

/// How to treat a fraction of a base unit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fraction {
    /// Refuse the number, because amounts are exact.
    Refuse,
    /// Round up, because a fee rate may be higher than needed.
    RoundUp,
}

/// Converts a JSON number of coins.
pub(super) fn base_units(number: &str, fraction: Fraction) -> Result<u64, String> {
    exact(number, fraction).ok_or_else(|| {
        let shown: String = number.chars().take(40).collect();
        format!("'{shown}' is not an amount in coins with at most 8 decimals")
    })
}

/// Calculates with the digits and the exponent, so that nothing is lost as with floats.
fn exact(number: &str, fraction: Fraction) -> Option<u64> {
    let (mantissa, exponent) = match number.split_once(['e', 'E']) {
        Some((mantissa, exponent)) => (mantissa, exponent.parse::<i16>().ok()?),
        None => (number, 0),
    };
    let (whole, decimals) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let digits = format!("{whole}{decimals}");
    let is_number = !whole.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    if !is_number || digits.len() > MAX_DIGITS {
        return None;
    }
    let digits: u128 = digits.parse().ok()?;
    if digits == 0 {
        return Some(0);
    }
    let places = i64::from(exponent).checked_add(DECIMALS)?;
    let shift = places.checked_sub(i64::try_from(decimals.len()).ok()?)?;
    let power = 10_u128.checked_pow(u32::try_from(shift.unsigned_abs()).ok()?);
    let units = if shift >= 0 {
        digits.checked_mul(power?)?
    } else {
        match (fraction, power) {
            (Fraction::Refuse, power) => {
                let power = power?;
                if !digits.is_multiple_of(power) {
                    return None;
                }
                digits / power
            }
            (Fraction::RoundUp, Some(power)) => digits.div_ceil(power),
            // The number is so small that its power of ten doesn't fit.
            (Fraction::RoundUp, None) => 1,
        }
    };
    u64::try_from(units).ok()
}

#[cfg(test)]
mod tests {
    use super::{Fraction, base_units};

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
            assert_eq!(base_units(text, Fraction::Refuse), Ok(units), "{text}");
            assert_eq!(base_units(text, Fraction::RoundUp), Ok(units), "{text}");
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
            assert!(base_units(text, Fraction::Refuse).is_err(), "{text}");
            assert!(base_units(text, Fraction::RoundUp).is_err(), "{text}");
        }
    }

    /// In fee rates it is rounded up.
    #[test]
    fn a_fraction_of_a_base_unit_is_refused_in_amounts() {
        for (text, rounded) in
            [("0.000000001", 1), ("1e-09", 1), ("1.0234567891e-05", 1024), ("1e-300", 1)]
        {
            assert!(base_units(text, Fraction::Refuse).is_err(), "{text}");
            assert_eq!(base_units(text, Fraction::RoundUp), Ok(rounded), "{text}");
        }
    }
}
