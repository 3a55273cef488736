//! What amounts are worth, at the signed prices that the policy uses.

use strongroom_domain::{Amount, Asset};

use crate::{format::value, frame::PageContext};

impl PageContext {
    /// The reference currency, such as `USD`. Empty if the policy names no source of prices: then pages show no values.
    pub(super) fn currency(&self) -> String {
        self.application.bus().read(|state| {
            let charter = state.charter.in_force().ok();
            let source = charter.and_then(|charter| charter.policy.prices.as_ref());
            source.map(|source| source.reference.to_string().to_uppercase()).unwrap_or_default()
        })
    }

    /// The value in hundredths of the currency. `None` without a current price.
    pub(super) fn valuation(&self, amount: Amount, asset: Asset) -> Option<Amount> {
        self.application.bus().read(|state| {
            let policy = &state.charter.in_force().ok()?.policy;
            Some(policy.worth(asset, amount, &state.prices, self.now)?.value)
        })
    }

    /// The value of several amounts, in hundredths. `None` if one has no current price, because unknown is never 0.
    pub(super) fn total(
        &self,
        amounts: impl IntoIterator<Item = (Asset, Amount)>,
    ) -> Option<Amount> {
        let mut total = Amount::ZERO;
        for (asset, amount) in amounts {
            total = total.checked_add(self.valuation(amount, asset)?)?;
        }
        Some(total)
    }

    /// The value for a column whose title is the currency: `28,864`, or `no price`.
    pub(super) fn value(&self, amount: Amount, asset: Asset) -> String {
        self.valuation(amount, asset).map_or_else(|| "no price".to_owned(), value)
    }
}
