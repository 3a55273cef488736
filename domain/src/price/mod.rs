//! Reference prices, by which limits in a currency count: the newest price of each asset. The policy's
//! price source signs each one, so the server can't make one up.

use crate::{
    Aggregate, Amount, Asset, Bytes, Corrupt, ErrorCode, Refusal, Timestamp, event::events,
    policy::Label,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[cfg(test)]
mod tests;

events! {
    PriceEvent:

    /// The policy's price source said what an asset is worth.
    pub struct Quoted = "price.quoted" {
        pub asset: Asset,
        /// The currency that the policy names, such as `usd`.
        pub currency: Label,
        /// Minor units (cents) of the currency for one whole unit of the asset.
        pub minor_units: Amount,
        /// The price's date, by the source's clock.
        pub at: Timestamp,
        /// Ed25519 by the policy's price source, over [`crate::approval_message::price`].
        pub signature: Bytes,
    }
}

/// A price without its signature.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Quote {
    pub asset: Asset,
    pub currency: Label,
    /// Minor units (cents) of the currency for one whole unit of the asset.
    pub minor_units: Amount,
    /// The price's date, by the source's clock.
    pub at: Timestamp,
}

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Prices(BTreeMap<Asset, Quote>);

impl Prices {
    /// The newest price of an asset, whatever its age and currency.
    pub fn get(&self, asset: Asset) -> Option<&Quote> {
        self.0.get(&asset)
    }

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
            return ErrorCode::PriceInvalid.refuse("a price of nothing would let every limit pass");
        }
        match self.get(quoted.asset) {
            // The server can record the same price again, which changes nothing.
            Some(last) if *last == Quote::from(&quoted) => Ok(Vec::new()),
            Some(last) if quoted.at <= last.at => {
                let reason = format!(
                    "the last price is from {}, and this one from {}: use a newer one",
                    last.at, quoted.at
                );
                ErrorCode::PriceInvalid.refuse(reason)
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
