//! Calls of contracts. A call is a transfer that names a function of its destination. The contract
//! may take the transfer's amount, so holds, limits and freezes apply as to every payment. The network's family in
//! `chains` writes the bytes.

mod allowance;
mod function;

pub use allowance::Allowance;
pub use function::{Argument, Function, ValueSlot, ValueType};

use crate::{Amount, Asset, ErrorCode, Intent, Network, Refusal, Tokens, approval_message::Phrase};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The beginnings of the names of functions that pay somebody or let somebody take tokens. No limit would count that.
const FORBIDDEN_PREFIXES: [&str; 11] = [
    "approve",
    "authorizeOperator",
    "increaseAllowance",
    "increaseApproval",
    "permit",
    "safeBatchTransfer",
    "safeTransfer",
    "setApproval",
    "setAuthorization",
    "setOperator",
    "transfer",
];
/// The whole names of such functions: Compound's `allow`, `send` of ERC-777, and Dai's `push` and `move`.
const FORBIDDEN_NAMES: [&str; 4] = ["allow", "send", "push", "move"];

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Call {
    /// The function, as the allowlist has it.
    pub function: Function,
    /// The values that the initiator has chosen, by name. Amounts are in base units.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub values: BTreeMap<String, String>,
}

/// A value of a function that the initiator of a call chooses.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CallParameter<'a> {
    pub name: &'a str,
    pub value_type: ValueType,
    /// Set if the value is an amount.
    pub asset: Option<Asset>,
}

/// The asset that a function takes from the wallet.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CallInputAsset {
    /// It has no `{amount}`. Native coins can be sent along, if the contract accepts them.
    OptionalNative,
    /// It has `{token}`.
    AnyToken,
    Only(Asset),
}

fn asset_named(network: Network, symbol: &str) -> Option<Asset> {
    format!("{network}/{symbol}").parse().ok()
}

impl CallInputAsset {
    pub fn fits(self, asset: Asset) -> bool {
        match self {
            Self::OptionalNative => asset.is_native(),
            Self::AnyToken => !asset.is_native() && asset.item().is_none(),
            Self::Only(only) => asset == only,
        }
    }
}

impl Function {
    /// Returns the one of a contract's functions that has this name or text. The asset decides between namesakes.
    pub fn find<'a>(functions: &'a [Self], name: &str, asset: Asset) -> Result<&'a Self, Refusal> {
        let is_named = |function: &&Self| function.name() == name || function.as_str() == name;
        let mut candidates: Vec<_> = functions.iter().filter(is_named).collect();
        if candidates.len() > 1 {
            candidates.retain(|function| function.takes(asset.network()).fits(asset));
        }
        // The refusals list no functions, because not every caller may read the policy.
        match candidates.as_slice() {
            [function] => Ok(function),
            [] => ErrorCode::DestinationAllowlist.refuse(format!(
                "the destination has no such function for {asset}: a quorum must add it first"
            )),
            _ => ErrorCode::CallInvalid
                .refuse("several functions have this name, so write the whole text of one"),
        }
    }

    /// Returns the values that the initiator chooses, in the order of the text.
    pub fn parameters(&self, network: Network) -> Vec<CallParameter<'_>> {
        let mut parameters = Vec::new();
        for (value_type, slot) in self.slots() {
            if let ValueSlot::Chosen { name, symbol } = slot {
                let asset = symbol.as_ref().and_then(|symbol| asset_named(network, symbol));
                parameters.push(CallParameter { name, value_type, asset });
            }
        }
        parameters
    }

    /// Returns the asset that the function takes. The function must be a policy's, whose symbols were checked.
    pub fn takes(&self, network: Network) -> CallInputAsset {
        for (_, slot) in self.slots() {
            if let ValueSlot::Amount { symbol } = slot {
                let asset = symbol.as_ref().and_then(|symbol| asset_named(network, symbol));
                return asset.map_or(CallInputAsset::AnyToken, CallInputAsset::Only);
            }
        }
        CallInputAsset::OptionalNative
    }

    /// Returns whether the initiator chooses an address. The contract could pass money on to it, although neither the
    /// allowlist nor compliance has seen it.
    pub(crate) fn has_chosen_address(&self) -> bool {
        self.slots()
            .iter()
            .any(|slot| matches!(slot, (ValueType::Address, ValueSlot::Chosen { .. })))
    }

    /// Returns whether it only sets an allowance of ERC-20 to 0. Users need that if a compromised server has left one.
    pub fn is_revocation(&self) -> bool {
        matches!(self.arguments(), [Argument::Single(..), _])
            && self.as_str().starts_with("approve(address ")
            && self.as_str().ends_with(", uint256 0)")
    }

    /// Checks that a policy with these tokens can admit the function.
    pub(crate) fn check_admissible(&self, network: Network, tokens: &Tokens) -> Result<(), String> {
        let name = self.name();
        let is_forbidden = FORBIDDEN_NAMES.contains(&name)
            || FORBIDDEN_PREFIXES.iter().any(|prefix| name.starts_with(prefix));
        // An issuer needs `transferOwnership` when it replaces its wallet.
        if is_forbidden && name != "transferOwnership" {
            return Err("it pays or gives an allowance, and no limit would count that".to_owned());
        }
        for (_, slot) in self.slots() {
            if let ValueSlot::Amount { symbol: Some(symbol) }
            | ValueSlot::Chosen { symbol: Some(symbol), .. } = slot
                && !asset_named(network, symbol)
                    .is_some_and(|asset| asset.is_native() || tokens.get(asset).is_some())
            {
                return Err(format!("the policy admits no fungible token `{symbol}` on {network}"));
            }
        }
        let takes = self.takes(network);
        if self.has(&ValueSlot::Token) && takes.fits(network.native_asset()) {
            return Err("native assets have no contract that `{token}` could name".to_owned());
        }
        // With the wallet as the owner, a vault's `withdraw` pays also without `{amount}`.
        if self.has_chosen_address()
            && (takes != CallInputAsset::OptionalNative || self.has(&ValueSlot::Wallet))
        {
            return Err(
                "it could pay, so nobody may choose an address: write `{wallet}` or a fixed one"
                    .to_owned(),
            );
        }
        Ok(())
    }
}

fn refuse(reason: impl Into<String>) -> Result<(), Refusal> {
    ErrorCode::CallInvalid.refuse(reason)
}

impl Call {
    /// Checks that the transfer and the chosen values fill in the function.
    pub(crate) fn check(&self, intent: &Intent) -> Result<(), Refusal> {
        self.check_payment(intent)?;
        let parameters = self.function.parameters(intent.network);
        let is_unknown =
            |name: &&String| parameters.iter().all(|parameter| parameter.name != *name);
        if let Some(name) = self.values.keys().find(is_unknown) {
            return refuse(format!("`{}` has no value `{}`", self.function, name.escape_debug()));
        }
        for CallParameter { name, value_type, asset } in parameters {
            let Some(value) = self.values.get(name) else {
                return refuse(format!("the value `{name}` is missing"));
            };
            if let Err(reason) = value_type.read(value) {
                return refuse(format!("the value `{name}`: {reason}"));
            }
            if asset.is_some() && value.parse::<Amount>().is_err() {
                return refuse(format!(
                    "the value `{name}` is more than the ledger can count (2^128)"
                ));
            }
        }
        Ok(())
    }

    /// Checks that the transfer counts what the function takes.
    fn check_payment(&self, intent: &Intent) -> Result<(), Refusal> {
        let name = self.function.name();
        let takes = self.function.takes(intent.network);
        if !takes.fits(intent.asset) {
            let expected = match takes {
                CallInputAsset::OptionalNative => intent.network.native_asset().to_string(),
                CallInputAsset::AnyToken => "a fungible token".to_owned(),
                CallInputAsset::Only(asset) => asset.to_string(),
            };
            return refuse(format!("`{name}` needs {expected} as its asset, not {}", intent.asset));
        }
        if intent.subtract_fee || intent.request.is_some() {
            return refuse("a call has no invoice, and its fee can't come out of the amount");
        }
        if intent.amount.is_zero() {
            if takes != CallInputAsset::OptionalNative
                || self.function.as_str() == Function::RECEIVE
            {
                return refuse(format!("`{name}` needs an amount of more than zero"));
            }
        } else if self.function.has_chosen_address() {
            return refuse(format!(
                "`{name}` has an address that the initiator chooses, so its amount must be 0"
            ));
        }
        for (value_type, slot) in self.function.slots() {
            if let ValueSlot::Amount { .. } = slot
                && let Err(reason) = value_type.read(&intent.amount.to_string())
            {
                return refuse(format!("the amount: {reason}"));
            }
        }
        Ok(())
    }

    /// Returns the name of each chosen value, and the value as humans read it.
    pub fn readable_values(&self, network: Network, tokens: &Tokens) -> Vec<(&str, String)> {
        let values = self.value_phrases(network, tokens).into_iter();
        values.map(|(name, value)| (name, value.to_string())).collect()
    }

    pub(crate) fn value_phrases(&self, network: Network, tokens: &Tokens) -> Vec<(&str, Phrase)> {
        let mut phrases = Vec::new();
        for CallParameter { name, asset, .. } in self.function.parameters(network) {
            let value = self.values.get(name).map_or("", String::as_str);
            let quantity =
                asset.and_then(|asset| Some(Phrase::quantity(tokens, value.parse().ok()?, asset)));
            phrases.push((name, quantity.unwrap_or_else(|| Phrase::untrusted(value))));
        }
        phrases
    }
}
