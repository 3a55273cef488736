//! Quantities in policy files, such as `2.5 litecoin-regtest/ltc`, `10000.00 usd` and `20 transfers`.
//! Nothing is rounded: too many decimal places are refused.

use super::{Label, Policy, VelocityLimit};
use crate::{Amount, Asset, Tokens};

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum QuantityError {
    #[error("`{text}` is not a quantity with at most {places} decimal places")]
    Decimal { text: String, places: u8 },
    #[error(
        "`{0}` has no unit: write `<quantity> <network>/<symbol>`, `<value> <currency>` or `<count> transfers`"
    )]
    Unit(String),
    #[error(
        "the policy has no token `{0}`: add `[tokens.\"{0}\"]`, so that its decimals are known"
    )]
    Token(Asset),
    #[error("`{text}` is not in {currency}, the currency of the policy's prices")]
    Currency { text: String, currency: Label },
    #[error(
        "`{0}` doesn't say who must approve: write `<count> of <group>`, such as `2 of treasury`"
    )]
    Requirement(String),
    #[error("`{text}` is not {wanted}")]
    Other { text: String, wanted: &'static str },
    #[error("`{0} = false` says nothing, so remove the rule")]
    Off(&'static str),
}

impl QuantityError {
    pub(super) fn wanted(text: &str, wanted: &'static str) -> Self {
        Self::Other { text: text.to_owned(), wanted }
    }
}

/// Decimal places of a currency.
pub const CENTS: u8 = 2;

impl VelocityLimit {
    /// Reads an amount of an asset, a value in the currency of the policy's prices, or a number of transfers.
    pub(super) fn read(text: &str, policy: &Policy) -> Result<Self, QuantityError> {
        let unknown = || QuantityError::Unit(text.to_owned());
        let (number, unit) = text.split_once(' ').ok_or_else(unknown)?;
        if unit == "transfers" {
            let transfers = u32::try_from(parse_amount(number, 0)?.units());
            let wanted = "a number of transfers below 2^32";
            let transfers = transfers.map_err(|_| QuantityError::wanted(text, wanted))?;
            return Ok(Self::Count { transfers });
        }
        if let Ok(asset) = unit.parse::<Asset>() {
            return Ok(Self::Amount {
                asset,
                units: parse_amount(number, places(&policy.tokens, asset)?)?,
            });
        }
        // An id has no `/`. Otherwise a mistyped asset would count as a currency.
        let is_currency = Label::try_from(unit.to_owned()).is_ok_and(|label| label.is_id());
        if !is_currency {
            return Err(unknown());
        }
        // Without a price source, `Policy::check` refuses every value.
        let currency = policy.prices.as_ref().map(|source| &source.currency);
        if let Some(currency) = currency.filter(|currency| currency.to_string() != unit) {
            return Err(QuantityError::Currency {
                text: text.to_owned(),
                currency: currency.clone(),
            });
        }
        Ok(Self::Value { minor_units: parse_amount(number, CENTS)? })
    }

    /// The policy was checked, so it has every token of which a rule names an amount, and a price source
    /// if a rule names a value.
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

/// Reads an amount of an asset, in base units.
pub(super) fn read_asset_amount(
    text: &str,
    policy: &Policy,
) -> Result<(Asset, Amount), QuantityError> {
    match VelocityLimit::read(text, policy)? {
        VelocityLimit::Amount { asset, units } => Ok((asset, units)),
        VelocityLimit::Value { .. } | VelocityLimit::Count { .. } => {
            Err(QuantityError::wanted(text, "an amount of an asset"))
        }
    }
}

/// Returns the decimal places of an asset.
pub fn places(tokens: &Tokens, asset: Asset) -> Result<u8, QuantityError> {
    tokens.decimals(asset).ok_or(QuantityError::Token(asset))
}

/// Returns smallest units.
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

/// Writes an amount without zeros at the end.
pub fn format_amount(amount: Amount, places: u8) -> String {
    let text = amount.with_decimals(places);
    if !text.contains('.') {
        return text;
    }
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::tests::inputs::{label, policy};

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
        assert!(matches!(wrong, Err(QuantityError::Token(_))), "nobody says what one is");
        for wrong in ["-1", "1.", ".5", "1e3", "+1", "1_000", ""] {
            assert!(parse_amount(wrong, 8).is_err(), "{wrong}");
        }
    }
}
