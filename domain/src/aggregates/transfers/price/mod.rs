//! Reference prices: the latest quote for each asset, used by policy rules that set limits in a
//! fiat currency.
//!
//! Each quote is signed by the price source named in the policy, so a compromised server can't
//! forge one.

use crate::aggregates::{Aggregate, Corrupt, events};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use strongroom_primitives::{Amount, Asset, Bytes, ErrorCode, Label, Refusal, Timestamp, reasons};

#[cfg(test)]
mod tests;

events! {
    PriceEvent:

    /// The policy's price source quoted a price for an asset.
    pub struct Quoted = "price.quoted" {
        /// The asset that is priced.
        pub asset: Asset,
        /// The policy's reference currency, such as `usd`.
        pub currency: Label,
        /// The price of one whole unit of the asset, in minor units (cents) of the currency.
        pub minor_units: Amount,
        /// The time of the quote, by the price source's clock.
        pub at: Timestamp,
        /// The price source's Ed25519 signature over [`crate::approval_message::price`].
        pub signature: Bytes,
    }
}

/// A [`Quoted`] price without its signature.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Quote {
    /// The asset that is priced.
    pub asset: Asset,
    /// The currency of the price, such as `usd`.
    pub currency: Label,
    /// The price of one whole unit of the asset, in minor units (cents) of the currency.
    pub minor_units: Amount,
    /// The time of the quote, by the price source's clock.
    pub at: Timestamp,
}

/// The aggregate that keeps the latest [`Quote`] for each asset.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Prices(BTreeMap<Asset, Quote>);

impl Prices {
    /// Returns the latest quote for an asset. The caller must check its age and currency.
    pub fn get(&self, asset: Asset) -> Option<&Quote> {
        self.0.get(&asset)
    }

    /// Returns the latest quote for every asset that has one.
    pub const fn newest(&self) -> &BTreeMap<Asset, Quote> {
        &self.0
    }
}

impl From<&Quoted> for Quote {
    fn from(quoted: &Quoted) -> Self {
        Self {
            asset: quoted.asset,
            currency: quoted.currency.clone(),
            minor_units: quoted.minor_units,
            at: quoted.at,
        }
    }
}

impl FromIterator<Quote> for Prices {
    fn from_iter<I: IntoIterator<Item = Quote>>(quotes: I) -> Self {
        Self(quotes.into_iter().map(|quote| (quote.asset, quote)).collect())
    }
}

impl Aggregate for Prices {
    const KIND: &'static str = "prices";
    /// Records a price. The caller has verified its signature.
    type Command = Quoted;
    type Event = PriceEvent;

    fn decide(&self, quoted: Quoted) -> Result<Vec<PriceEvent>, Refusal> {
        if quoted.minor_units.is_zero() {
            return ErrorCode::PriceInvalid.refuse(reasons::price_zero());
        }
        match self.get(quoted.asset) {
            // Recording the same quote again is idempotent.
            Some(last) if *last == Quote::from(&quoted) => Ok(Vec::new()),
            Some(last) if quoted.at <= last.at => {
                ErrorCode::PriceInvalid.refuse(reasons::price_not_newer(quoted.at, last.at))
            }
            Some(_) | None => Ok(vec![quoted.into()]),
        }
    }

    fn evolve(&mut self, event: &PriceEvent, _: Timestamp) -> Result<(), Corrupt> {
        let PriceEvent::Quoted(quoted) = event;
        if self.get(quoted.asset).is_some_and(|last| last.at >= quoted.at) {
            let aggregate = Self::KIND;
            let event = event.kind();
            return Err(Corrupt { aggregate, state: "newer", event });
        }
        self.0.insert(quoted.asset, quoted.into());
        Ok(())
    }
}
