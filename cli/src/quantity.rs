//! Amounts on the command line, which always carry their unit.

use std::str::FromStr;

use anyhow::{Context as _, Result, bail, ensure};
use serde::Deserialize;
use strongroom_api_types::responses::{AdmittedAsset, ListPage};
use strongroom_domain::{Amount, Asset, Network, policy::parse_amount};
use strongroom_terminal::sanitize;

use crate::session::Session;

/// A number of whole coins or tokens with its symbol, such as `0.5 BTC`.
#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Quantity {
    number: String,
    symbol: String,
}

impl FromStr for Quantity {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Self> {
        let parts: Vec<_> = text.split_whitespace().collect();
        let [number, symbol] = parts.as_slice() else {
            bail!("expected an amount and its unit in quotes, such as \"0.5 BTC\"");
        };
        Ok(Self { number: (*number).to_owned(), symbol: symbol.to_uppercase() })
    }
}

impl TryFrom<String> for Quantity {
    type Error = anyhow::Error;

    fn try_from(text: String) -> Result<Self> {
        text.parse()
    }
}

impl Quantity {
    /// Converts an amount that must be in the network's native asset, such as a fee, to base units.
    pub(crate) fn in_native_asset(&self, network: Network) -> Result<Amount> {
        let Self { number, symbol } = self;
        let native = network.symbol();
        ensure!(*symbol == native, "expected an amount in {native} on {network}, but got {symbol}");
        Ok(parse_amount(number, network.decimals())?)
    }

    /// Returns the asset of this symbol on `network`, and the amount in its base units.
    pub(crate) fn on(&self, network: Network, session: &Session) -> Result<(Asset, Amount)> {
        if self.symbol == network.symbol() {
            return Ok((network.native_asset(), self.in_native_asset(network)?));
        }
        let mut listed = session.get::<ListPage<AdmittedAsset>>("/assets")?.data;
        listed.retain(|asset| asset.network == network);
        // An NFT is written as its collection's symbol, `#` and its number.
        let symbol = self.symbol.split_once('#').map_or(&*self.symbol, |(symbol, _)| symbol);
        let token = listed.iter().find(|asset| asset.symbol == symbol).with_context(|| {
            let symbols: Vec<_> = listed.iter().map(|asset| sanitize(&asset.symbol)).collect();
            format!("{network} has no {symbol}: use {}", symbols.join(" or "))
        })?;
        let asset = format!("{network}/{}", self.symbol.to_lowercase()).parse()?;
        Ok((asset, parse_amount(&self.number, token.decimals)?))
    }
}

#[cfg(test)]
mod tests {
    use super::Quantity;

    #[test]
    fn an_amount_needs_the_right_unit() {
        let units = |text: &str| {
            let amount = text.parse::<Quantity>()?.in_native_asset("bitcoin".parse()?)?;
            anyhow::Ok(amount.to_string())
        };
        assert_eq!(units("0.5 btc").unwrap(), "50000000");
        for wrong in ["0.5", "50000000", "0.5 LTC", "-1 BTC", "0,5 BTC", "0.000000001 BTC", "BTC 1"]
        {
            assert!(units(wrong).is_err(), "{wrong}");
        }
    }
}
