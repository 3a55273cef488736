//! Parses and validates the `[spending_limits]` tables.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::ErrorKind,
    path::Path,
};

use serde::Deserialize;
use strongroom_chains::{parse_address, parse_token};
use strongroom_domain::{Address, Asset, Network, policy::parse_amount};

use super::{AssetLimit, NetworkLimits, SpendingLimits};
use crate::BoxError;

/// The file in an air-gapped signer's data directory that holds its `[spending_limits]` tables.
pub const AIR_GAPPED_FILE: &str = "spending-limits.toml";

/// The spending limits of one network.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NetworkLimitsConfig {
    /// The most that the signer signs away of the native asset in any 24 hours, including fees,
    /// such as `"2.5 BTC"`.
    pub per_day: String,
    /// The limits of tokens and NFT collections. The signer refuses to pay any other.
    #[serde(default)]
    pub tokens: Vec<TokenLimitConfig>,
    /// Addresses to which payments don't count, such as a cold wallet's.
    #[serde(default)]
    pub exempt: Vec<String>,
    /// The contracts whose functions the signer may call. The limits don't bound what a call takes
    /// from a position in such a contract.
    #[serde(default)]
    pub callable: Vec<String>,
}

/// The spending limit of one token or NFT collection.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TokenLimitConfig {
    /// The token's standard and contract, as in the policy, such as `"erc20:0xA0b8…eB48"`.
    pub id: String,
    /// The token's number of decimal places, or 0 for a collection.
    pub decimals: u8,
    /// The most that the signer signs away in any 24 hours, such as `"500000 USDC"`.
    pub per_day: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct LimitsFile {
    spending_limits: BTreeMap<Network, NetworkLimitsConfig>,
}

impl SpendingLimits {
    /// Validates the tables. An error names the table and the key.
    pub fn new(tables: &BTreeMap<Network, NetworkLimitsConfig>) -> Result<Self, BoxError> {
        let mut limits = BTreeMap::new();
        for (&network, table) in tables {
            let parsed = table.parse(network);
            let parsed = parsed.map_err(|error| format!("[spending_limits.{network}]: {error}"))?;
            limits.insert(network, parsed);
        }
        Ok(Self(limits))
    }

    /// Reads [`AIR_GAPPED_FILE`] in a data directory. Without that file, there are no limits.
    pub fn from_directory(data: &Path) -> Result<Self, BoxError> {
        let path = data.join(AIR_GAPPED_FILE);
        let limits = match std::fs::read_to_string(&path) {
            Ok(text) => Self::parse(&text),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Self::default()),
            Err(error) => Err(error.into()),
        };
        limits.map_err(|error| format!("{}: {error}", path.display()).into())
    }

    pub(super) fn parse(text: &str) -> Result<Self, BoxError> {
        Self::new(&toml::from_str::<LimitsFile>(text)?.spending_limits)
    }
}

impl NetworkLimitsConfig {
    fn parse(&self, network: Network) -> Result<NetworkLimits, BoxError> {
        let (asset, decimals) = (network.native_asset(), network.decimals());
        let symbol = asset.symbol();
        let Some((number, _)) = self.per_day.split_once(' ').filter(|(_, unit)| *unit == symbol)
        else {
            return Err(
                format!("per_day needs a number and {symbol}, as in \"2.5 {symbol}\"").into()
            );
        };
        let per_day =
            parse_amount(number, decimals).map_err(|error| format!("per_day: {error}"))?;
        let native = AssetLimit { asset, token: None, decimals, per_day };
        let mut tokens = BTreeMap::new();
        for token in &self.tokens {
            let parsed = token.parse(network);
            let (contract, limit) =
                parsed.map_err(|error| format!("token {}: {error}", token.id))?;
            if tokens.insert(contract, limit).is_some() {
                return Err(format!("token {} is listed twice", token.id).into());
            }
        }
        let exempt = addresses(network, "exempt", &self.exempt)?;
        let callable = addresses(network, "callable", &self.callable)?;
        Ok(NetworkLimits { native, tokens, exempt, callable })
    }
}

impl TokenLimitConfig {
    /// Returns the token's contract in canonical form, and its limit.
    fn parse(&self, network: Network) -> Result<(Address, AssetLimit), BoxError> {
        let id = parse_token(network, &self.id.parse()?)?;
        let named = self.per_day.split_once(' ').and_then(|(number, symbol)| {
            let asset: Asset = format!("{network}/{}", symbol.to_lowercase()).parse().ok()?;
            (!asset.is_native() && asset.item().is_none()).then_some((number, asset))
        });
        let (number, asset) =
            named.ok_or("per_day needs a number and the token's symbol, as in \"500000 USDC\"")?;
        let decimals = self.decimals;
        let per_day =
            parse_amount(number, decimals).map_err(|error| format!("per_day: {error}"))?;
        Ok((id.contract().clone(), AssetLimit { asset, token: Some(id), decimals, per_day }))
    }
}

fn addresses(network: Network, key: &str, texts: &[String]) -> Result<BTreeSet<Address>, BoxError> {
    let parse = |text: &String| {
        parse_address(network, text).map_err(|error| format!("{key}: {text}: {error}").into())
    };
    texts.iter().map(parse).collect()
}
