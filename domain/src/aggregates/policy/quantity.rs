//! Parses and formats the quantities in policy files, such as `2.5 litecoin-regtest/ltc`,
//! `10000.00 usd` and `20 transfers`.
//!
//! Files use decimal units, while a [`Policy`] stores integers: base units of an asset, or minor
//! units (cents) of the reference currency. Nothing is rounded; a quantity with too many decimal
//! places is rejected.

use super::{Policy, VelocityLimit};
use strongroom_primitives::{Amount, Asset, CENTS, Label, Tokens, format_amount};

/// An error in a quantity or another rule parameter of a policy file.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum QuantityError {
    /// The number is malformed or too large, or has too many decimal places.
    #[error("`{text}` is not a quantity with at most {places} decimal places")]
    Decimal { text: String, places: u8 },
    /// The unit is missing or not recognized.
    #[error(
        "`{0}` has no valid unit: expected `<quantity> <network>/<symbol>`, `<value> <currency>` or `<count> transfers`"
    )]
    Unit(String),
    /// The policy doesn't define the token, so its decimal places are unknown.
    #[error(
        "the policy has no token `{0}`: add `[tokens.\"{0}\"]`, so that its decimals are known"
    )]
    Token(Asset),
    /// The value isn't in the currency of the policy's price source.
    #[error("`{text}` is not in {currency}, the currency of the policy's prices")]
    Currency { text: String, currency: Label },
    /// An approval requirement doesn't have the form `<count> of <group>`.
    #[error(
        "`{0}` is not an approval requirement: expected `<count> of <group>`, such as `2 of treasury`"
    )]
    Requirement(String),
    /// The parameter is of the wrong kind for the rule.
    #[error("`{text}` is not {expected}")]
    Unexpected { text: String, expected: &'static str },
    /// A `tiers` rule specifies neither or both of its possible units.
    #[error("`tiers` requires exactly one of `asset = \"…\"` and `by_value = true`")]
    TierMeasure,
    /// A rule without parameters is set to `false`.
    #[error("`{0} = false` has no effect: to disable a rule, remove it")]
    Off(&'static str),
}

impl QuantityError {
    pub(super) fn expected(text: &str, expected: &'static str) -> Self {
        Self::Unexpected { text: text.to_owned(), expected }
    }
}

impl VelocityLimit {
    /// Parses an asset amount, a value in the policy's reference currency, or a number of
    /// transfers.
    pub(super) fn read(text: &str, policy: &Policy) -> Result<Self, QuantityError> {
        let unknown = || QuantityError::Unit(text.to_owned());
        let (number, unit) = text.split_once(' ').ok_or_else(unknown)?;
        if unit == "transfers" {
            let transfers = u32::try_from(parse_amount(number, 0)?.units());
            let expected = "a number of transfers below 2^32";
            let transfers = transfers.map_err(|_| QuantityError::expected(text, expected))?;
            return Ok(Self::Count { transfers });
        }
        if let Ok(asset) = unit.parse::<Asset>() {
            return Ok(Self::Amount {
                asset,
                units: parse_amount(number, decimal_places(&policy.tokens, asset)?)?,
            });
        }
        // Ids can't contain `/`, which keeps a mistyped asset from being taken for a currency.
        let is_currency = Label::try_from(unit.to_owned()).is_ok_and(|label| label.is_id());
        if !is_currency {
            return Err(unknown());
        }
        // Without a price source, any currency is accepted here, and `Policy::check` rejects the
        // rule.
        let currency = policy.prices.as_ref().map(|source| &source.currency);
        if let Some(currency) = currency.filter(|currency| currency.to_string() != unit) {
            return Err(QuantityError::Currency {
                text: text.to_owned(),
                currency: currency.clone(),
            });
        }
        Ok(Self::Value { minor_units: parse_amount(number, CENTS)? })
    }

    /// Formats the limit for a policy file.
    ///
    /// `policy` must have passed [`Policy::check`], so that it defines every token that a rule
    /// names, and a price source if a rule names a value.
    pub(super) fn write(self, policy: &Policy) -> String {
        match self {
            Self::Amount { asset, units } => {
                let places = policy.tokens.decimals(asset).unwrap_or_default();
                format!("{} {asset}", format_amount(units, places))
            }
            Self::Value { minor_units } => {
                let currency = policy.prices.as_ref().map(|source| source.currency.to_string());
                format!("{} {}", minor_units.with_decimals(CENTS), currency.unwrap_or_default())
            }
            Self::Count { transfers } => format!("{transfers} transfers"),
        }
    }
}

/// Parses an asset amount into base units, rejecting values and transfer counts.
pub(super) fn read_asset_amount(
    text: &str,
    policy: &Policy,
) -> Result<(Asset, Amount), QuantityError> {
    match VelocityLimit::read(text, policy)? {
        VelocityLimit::Amount { asset, units } => Ok((asset, units)),
        VelocityLimit::Value { .. } | VelocityLimit::Count { .. } => {
            Err(QuantityError::expected(text, "an amount of an asset"))
        }
    }
}

/// Returns the number of decimal places of an asset.
///
/// # Errors
///
/// [`QuantityError::Token`] if the asset is a token that `tokens` doesn't define.
pub fn decimal_places(tokens: &Tokens, asset: Asset) -> Result<u8, QuantityError> {
    tokens.decimals(asset).ok_or(QuantityError::Token(asset))
}

/// Parses a decimal number into the smallest unit: `2.5` with two places is 250.
///
/// # Errors
///
/// [`QuantityError::Decimal`] if `text` isn't a plain unsigned decimal, has more than `places`
/// decimal places, or overflows.
pub fn parse_amount(text: &str, places: u8) -> Result<Amount, QuantityError> {
    let refuse = || QuantityError::Decimal { text: text.to_owned(), places };
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let digits = |part: &str| part.bytes().all(|b| b.is_ascii_digit());
    let missing = usize::from(places).checked_sub(fraction.len()).ok_or_else(refuse)?;
    let has_point = text.contains('.');
    if whole.is_empty() || !digits(whole) || !digits(fraction) || has_point == fraction.is_empty() {
        return Err(refuse());
    }
    let units: u128 =
        format!("{whole}{fraction}{:0<missing$}", "").parse().map_err(|_| refuse())?;
    Ok(Amount::new(units))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::aggregates::policy::tests::inputs::{label, policy};

    #[test]
    fn quantities_are_read_to_the_last_unit() {
        let asset: Asset = "litecoin-regtest/ltc".parse().unwrap();
        let read = |text| VelocityLimit::read(text, &policy([])).unwrap();
        let units = Amount::new(250_000_000);
        assert_eq!(read("2.5 litecoin-regtest/ltc"), VelocityLimit::Amount { asset, units });
        let minor_units = Amount::new(1_000_005);
        assert_eq!(read("10000.05 usd"), VelocityLimit::Value { minor_units });
        assert_eq!(read("20 transfers"), VelocityLimit::Count { transfers: 20 });
        assert_eq!(format_amount(units, 8), "2.5");
        assert_eq!(format_amount(Amount::new(1_000), 0), "1000");
    }

    #[test]
    fn a_value_is_in_the_currency_of_the_prices() {
        let mut in_euros = policy([]);
        in_euros.prices.as_mut().unwrap().currency = label("eur");
        let value = VelocityLimit::read("10.50 eur", &in_euros).unwrap();
        assert_eq!(value.write(&in_euros), "10.50 eur");
        for wrong in ["10.50 usd", "20 transfer"] {
            let error = QuantityError::Currency { text: wrong.to_owned(), currency: label("eur") };
            assert_eq!(VelocityLimit::read(wrong, &in_euros), Err(error));
        }
    }

    #[test]
    fn a_quantity_that_would_be_rounded_is_refused() {
        let read = |text| VelocityLimit::read(text, &policy([]));
        for wrong in ["0.000000001 litecoin-regtest/ltc", "1.001 usd", "1.5 transfers"] {
            assert!(matches!(read(wrong), Err(QuantityError::Decimal { .. })), "{wrong}");
        }
        for wrong in ["5", "5 litecoin/btc", "5 USD", ""] {
            assert!(matches!(read(wrong), Err(QuantityError::Unit(_))), "{wrong}");
        }
        let wrong = read("5 polygon/usdc");
        assert!(matches!(wrong, Err(QuantityError::Token(_))), "its decimals are unknown");
        for wrong in ["-1", "1.", ".5", "1e3", "+1", "1_000", ""] {
            assert!(parse_amount(wrong, 8).is_err(), "{wrong}");
        }
    }
}
