//! The headline numbers that the overview and the custody report share, and their formatting.

use strongroom_domain::{Amount, Asset, Date};
use strongroom_projections::SignedAmount;

use crate::{
    escape::Markup,
    format::{MONTHS, Tone, value, with_commas},
};

/// What pages show instead of a value for which a price is missing.
pub(crate) const NO_PRICE: &str = "No price";

/// One tile of `figure-tiles.html`.
pub(crate) struct Figure {
    pub(crate) title: &'static str,
    /// `None` if the number is normal.
    pub(crate) tone: Option<Tone>,
    pub(crate) number: String,
    /// Such as `USD`. It may be empty.
    pub(crate) unit: String,
    /// The small line below the number.
    pub(crate) note: Markup,
}

impl Figure {
    pub(crate) fn new(title: &'static str, number: impl Into<String>, note: Markup) -> Self {
        Self { title, tone: None, number: number.into(), unit: String::new(), note }
    }
}

/// Returns the sign of a balance, which is shown only if negative, or of a change.
pub(crate) fn sign(amount: SignedAmount, is_change: bool) -> &'static str {
    if amount.is_negative() {
        "−"
    } else if is_change && !amount.is_zero() {
        "+"
    } else {
        ""
    }
}

/// Formats hundredths of the reference currency as whole units: `+2,647,040`.
pub(crate) fn whole_value(hundredths: SignedAmount, is_change: bool) -> String {
    format!("{}{}", sign(hundredths, is_change), value(hundredths.magnitude()))
}

/// Formats hundredths of the reference currency exactly, so that columns add up: `+2,647,040.12`.
pub(crate) fn exact_value(hundredths: SignedAmount, is_change: bool) -> String {
    let digits = hundredths.with_decimals(2);
    format!("{}{}", sign(hundredths, is_change), with_commas(digits.trim_start_matches('-')))
}

/// Formats a day as `30 Sep`.
pub(crate) fn short_day(day: Date) -> String {
    let text = day.to_string();
    let month = text.get(5..7).and_then(|month| month.parse::<usize>().ok());
    let month = month.and_then(|month| MONTHS.get(month.checked_sub(1)?)).copied();
    let day = text.get(8..).unwrap_or_default().trim_start_matches('0');
    format!("{day} {}", month.unwrap_or_default())
}

/// Formats a day as `30 Sep 2026`.
pub(crate) fn full_day(day: Date) -> String {
    format!("{} {}", short_day(day), day.to_string().get(..4).unwrap_or_default())
}

/// Returns `held` in thousandths of `owed`, rounded down, or `None` if nothing is owed.
fn permille(held: Amount, owed: Amount) -> Option<u128> {
    let [held, owed] = [held, owed].map(Amount::units);
    match held.checked_mul(1000) {
        Some(scaled) => scaled.checked_div(owed),
        None => held.checked_div(owed.div_ceil(1000)),
    }
}

/// Formats `held` as a percentage of `owed`, rounded down. Returns `None` if nothing is owed.
pub(crate) fn coverage_percent(held: Amount, owed: Amount) -> Option<String> {
    Some(format!("{} %", Amount::new(permille(held, owed)?).with_decimals(1)))
}

/// What wallets hold of an asset, and what clients are owed.
pub(crate) struct Backing {
    pub(crate) asset: Asset,
    pub(crate) held: Amount,
    pub(crate) owed: Amount,
    /// The values of `held` and `owed`, if the asset has a price.
    pub(crate) values: Option<(Amount, Amount)>,
}

/// A single percentage for the coverage of several assets.
#[derive(PartialEq, Eq, Debug)]
pub(crate) struct OverallCoverage {
    pub(crate) percent: String,
    /// The asset that the percentage is about. `None` if it is about the total value.
    pub(crate) lowest: Option<Asset>,
    pub(crate) is_short: bool,
}

impl OverallCoverage {
    /// Uses the total value only if every asset is covered and priced, because a surplus in one
    /// asset must not hide a shortfall in another. Returns `None` if clients are owed nothing.
    pub(crate) fn new(assets: &[Backing]) -> Option<Self> {
        let owed = assets.iter().filter(|backing| !backing.owed.is_zero());
        let lowest = owed.min_by_key(|backing| permille(backing.held, backing.owed))?;
        let is_short = lowest.held < lowest.owed;
        let mut values =
            assets.iter().filter(|backing| backing.values.is_some() || !backing.owed.is_zero());
        let total = values.try_fold((Amount::ZERO, Amount::ZERO), |sum, backing| {
            let (held, owed) = backing.values?;
            sum.0.checked_add(held).zip(sum.1.checked_add(owed))
        });
        let total =
            total.filter(|_| !is_short).and_then(|(held, owed)| coverage_percent(held, owed));
        Some(match total {
            Some(percent) => Self { percent, lowest: None, is_short },
            None => Self {
                percent: coverage_percent(lowest.held, lowest.owed)?,
                lowest: Some(lowest.asset),
                is_short,
            },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_surplus_in_one_asset_does_not_hide_a_shortfall_in_another() {
        let overall = |ether_held| {
            let assets =
                [("bitcoin/btc", 3_000), ("ethereum/eth", ether_held)].map(|(asset, held)| {
                    let (held, owed) = (Amount::new(held), Amount::new(1_000));
                    Backing {
                        asset: asset.parse().unwrap(),
                        held,
                        owed,
                        values: Some((held, owed)),
                    }
                });
            let overall = OverallCoverage::new(&assets).unwrap();
            (overall.percent, overall.lowest.map(Asset::symbol))
        };
        assert_eq!(overall(1_000), ("200.0 %".to_owned(), None));
        assert_eq!(overall(999), ("99.9 %".to_owned(), Some("ETH".to_owned())));
    }
}
