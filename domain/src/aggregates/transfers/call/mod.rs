//! Smart contract calls. A *call* is a transfer that invokes a function of its destination.
//!
//! The policy's allowlist admits each function as a template ([`Function`]), and the user who
//! initiates a call fills in its open values ([`Call`]). The contract may take the transfer's
//! amount, so holds, limits and freezes apply as they do to any withdrawal. This module validates
//! templates and calls, and the `chains` crate encodes the calldata.

mod allowance;
mod function;

pub use allowance::{Allowance, AllowanceState};
pub use function::{Argument, Function, TemplateError, ValueSlot, ValueType};

use super::intent::Intent;
use crate::aggregates::approvals::message::Phrase;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use strongroom_primitives::{Amount, Asset, ErrorCode, Network, Reason, Refusal, Tokens, reasons};

/// Name prefixes of functions that transfer tokens or let another party take them, which would
/// bypass the policy's limits.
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
/// Exact names of such functions: Compound's `allow`, ERC-777's `send`, and Dai's `push` and
/// `move`.
const FORBIDDEN_NAMES: [&str; 4] = ["allow", "send", "push", "move"];

/// The contract call in a transfer's [`Intent`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Call {
    /// The function's template, exactly as it appears in the allowlist.
    pub function: Function,
    /// The values that the initiator chose, by name. Amounts are in base units.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub values: BTreeMap<String, String>,
}

/// A value that a template leaves for the call's initiator to choose.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CallParameter<'a> {
    /// The placeholder's name, which is its key in [`Call::values`].
    pub name: &'a str,
    /// The value's ABI type.
    pub value_type: ValueType,
    /// The asset, if the value is an amount.
    pub asset: Option<Asset>,
}

/// The asset that a function takes from the wallet.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CallInputAsset {
    /// The template has no `{amount}`. The native asset can be sent along, if the contract accepts
    /// it.
    OptionalNative,
    /// The template has `{token}` and names no asset, so it takes any fungible token.
    AnyToken,
    /// The template names the asset, as in `{amount in usdc}`.
    Only(Asset),
}

fn asset_named(network: Network, symbol: &str) -> Option<Asset> {
    format!("{network}/{symbol}").parse().ok()
}

impl CallInputAsset {
    /// Returns whether a call of the function may use `asset`.
    pub fn fits(self, asset: Asset) -> bool {
        match self {
            Self::OptionalNative => asset.is_native(),
            Self::AnyToken => !asset.is_native() && asset.item().is_none(),
            Self::Only(only) => asset == only,
        }
    }
}

impl Function {
    /// Finds the one function with this name or full template. If several share the name, `asset`
    /// selects among them.
    ///
    /// # Errors
    ///
    /// [`ErrorCode::DestinationAllowlist`] if none matches, and [`ErrorCode::CallInvalid`] if
    /// several do.
    pub fn find<'a>(functions: &'a [Self], name: &str, asset: Asset) -> Result<&'a Self, Refusal> {
        let is_named = |function: &&Self| function.name() == name || function.as_str() == name;
        let mut candidates: Vec<_> = functions.iter().filter(is_named).collect();
        if candidates.len() > 1 {
            candidates.retain(|function| function.takes(asset.network()).fits(asset));
        }
        // The refusals don't list the functions, because not every caller may read the policy.
        match candidates.as_slice() {
            [function] => Ok(function),
            [] => ErrorCode::DestinationAllowlist.refuse(reasons::call_function_not_found(asset)),
            _ => ErrorCode::CallInvalid.refuse(reasons::call_function_ambiguous()),
        }
    }

    /// Returns the values that the initiator chooses, in the order of the template.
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

    /// Returns the asset that the function takes. The function must come from a policy, so that its
    /// symbols have been validated.
    pub fn takes(&self, network: Network) -> CallInputAsset {
        for (_, slot) in self.slots() {
            if let ValueSlot::Amount { symbol } = slot {
                let asset = symbol.as_ref().and_then(|symbol| asset_named(network, symbol));
                return asset.map_or(CallInputAsset::AnyToken, CallInputAsset::Only);
            }
        }
        CallInputAsset::OptionalNative
    }

    /// Returns whether the initiator chooses an address. The contract could forward funds to it,
    /// bypassing the allowlist and compliance screening.
    pub(crate) fn has_chosen_address(&self) -> bool {
        self.slots()
            .iter()
            .any(|slot| matches!(slot, (ValueType::Address, ValueSlot::Chosen { .. })))
    }

    /// Returns whether the function only resets an ERC-20 allowance to 0. Users need that if a
    /// compromised server has left an allowance in place.
    pub fn is_revocation(&self) -> bool {
        matches!(self.arguments(), [Argument::Single(..), _])
            && self.as_str().starts_with("approve(address ")
            && self.as_str().ends_with(", uint256 0)")
    }

    /// Checks that a policy with these tokens may add the function to its allowlist.
    ///
    /// This rejects every `approve`. Policy validation allows a revocation on a fungible token by
    /// skipping this check for it (see [`Self::is_revocation`]).
    pub(crate) fn check_admissible(&self, network: Network, tokens: &Tokens) -> Result<(), Reason> {
        let name = self.name();
        let is_forbidden = FORBIDDEN_NAMES.contains(&name)
            || FORBIDDEN_PREFIXES.iter().any(|prefix| name.starts_with(prefix));
        // A token issuer needs `transferOwnership` when it rotates its wallet.
        if is_forbidden && name != "transferOwnership" {
            return Err(reasons::function_bypasses_limits());
        }
        for (_, slot) in self.slots() {
            if let ValueSlot::Amount { symbol: Some(symbol) }
            | ValueSlot::Chosen { symbol: Some(symbol), .. } = slot
                && !asset_named(network, symbol)
                    .is_some_and(|asset| asset.is_native() || tokens.get(asset).is_some())
            {
                return Err(reasons::function_token_not_admitted(symbol, network));
            }
        }
        let takes = self.takes(network);
        if self.has(&ValueSlot::Token) && takes.fits(network.native_asset()) {
            return Err(reasons::function_token_is_native());
        }
        // Given our wallet as the owner, a vault's `withdraw` pays out even without an `{amount}`.
        if self.has_chosen_address()
            && (takes != CallInputAsset::OptionalNative || self.has(&ValueSlot::Wallet))
        {
            return Err(reasons::function_address_not_fixed());
        }
        Ok(())
    }
}

fn refuse(reason: Reason) -> Result<(), Refusal> {
    ErrorCode::CallInvalid.refuse(reason)
}

impl Call {
    /// Checks that the intent and the chosen values are valid for the template.
    pub(crate) fn check(&self, intent: &Intent) -> Result<(), Refusal> {
        self.check_payment(intent)?;
        let parameters = self.function.parameters(intent.network);
        let is_unknown =
            |name: &&String| parameters.iter().all(|parameter| parameter.name != *name);
        if let Some(name) = self.values.keys().find(is_unknown) {
            return refuse(reasons::call_value_unknown(self.function.as_str(), name));
        }
        for CallParameter { name, value_type, asset } in parameters {
            let Some(value) = self.values.get(name) else {
                return refuse(reasons::call_value_missing(name));
            };
            if let Err(cause) = value_type.read(value) {
                return refuse(reasons::call_value_invalid(name, value_type.to_string(), cause));
            }
            if asset.is_some() && value.parse::<Amount>().is_err() {
                return refuse(reasons::call_value_too_large(name));
            }
        }
        Ok(())
    }

    /// Checks that the intent's asset and amount account for what the function takes.
    fn check_payment(&self, intent: &Intent) -> Result<(), Refusal> {
        let name = self.function.name();
        let takes = self.function.takes(intent.network);
        if !takes.fits(intent.asset) {
            let mismatch = |expected| reasons::call_asset_mismatch(name, expected, intent.asset);
            return refuse(match takes {
                CallInputAsset::OptionalNative => mismatch(intent.network.native_asset()),
                CallInputAsset::AnyToken => {
                    reasons::call_requires_fungible_token(name, intent.asset)
                }
                CallInputAsset::Only(asset) => mismatch(asset),
            });
        }
        if intent.subtract_fee || intent.request.is_some() {
            return refuse(reasons::call_option_unsupported());
        }
        if intent.amount.is_zero() {
            if takes != CallInputAsset::OptionalNative
                || self.function.as_str() == Function::RECEIVE
            {
                return refuse(reasons::call_amount_required(name));
            }
        } else if self.function.has_chosen_address() {
            return refuse(reasons::call_amount_not_allowed(name));
        }
        for (value_type, slot) in self.function.slots() {
            if let ValueSlot::Amount { .. } = slot
                && value_type.read(&intent.amount.to_string()).is_err()
            {
                return refuse(reasons::call_amount_too_large(
                    intent.asset.amount(intent.amount),
                    value_type.to_string(),
                ));
            }
        }
        Ok(())
    }

    /// Returns the name of each chosen value, with the value formatted for users.
    pub fn readable_values(&self, network: Network, tokens: &Tokens) -> Vec<(&str, String)> {
        let values = self.value_phrases(network, tokens).into_iter();
        values.map(|(name, value)| (name, value.to_string())).collect()
    }

    /// Like [`Self::readable_values`], but returns phrases for an approval message.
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
