//! Refusals about contract calls and their function templates.

use crate::{Address, Asset, Network, Reason, reason::AssetAmount};

crate::define_reasons! {
    abi_fixed_bytes_invalid(value: String, length: u16) =
        "{value} is not 0x followed by {length} bytes in hex";
    abi_integer_invalid(value: String, bits: u16) =
        "{value} is not a non-negative integer below 2^{bits} without leading zeros";
    abi_bool_invalid(value: String) =
        "{value} is neither true nor false";
    abi_bytes_invalid(value: String) =
        "{value} is not 0x followed by bytes in hex";

    allowance_spender_invalid(spender: &Address) =
        "an allowance can't be granted to {spender}";
    call_function_not_found(asset: Asset) =
        "this function is not allowlisted for the destination and {asset}",
        next "Propose a policy that adds it";
    call_function_ambiguous() =
        "several allowlisted functions have this name",
        next "Specify the function's full template";
    function_bypasses_limits() =
        "the function transfers tokens or grants an allowance, which would bypass the policy's \
         limits";
    function_token_not_admitted(symbol: &str, network: Network) =
        "the policy does not admit a fungible token {symbol} on {network}";
    function_token_is_native() =
        "the `token` placeholder can't be used with a native asset, which has no contract \
         address";
    function_address_not_fixed() =
        "the function can move funds, so the initiator must not be able to choose an address",
        next "Use the `wallet` placeholder or a fixed address";
    call_value_unknown(function: &str, name: &str) =
        "function {function} has no parameter named {name}";
    call_value_missing(name: &str) =
        "the call has no value for parameter {name}";
    call_value_invalid(name: &str, abi_type: String, cause: Reason) =
        "the value for parameter {name} is not a valid {abi_type}: {cause}";
    call_value_too_large(name: &str) =
        "the value for parameter {name} exceeds the largest amount that the ledger can record";
    call_asset_mismatch(function: &str, expected: Asset, actual: Asset) =
        "function {function} takes {expected}, not {actual}";
    call_requires_fungible_token(function: &str, actual: Asset) =
        "function {function} takes a fungible token, not {actual}";
    call_option_unsupported() =
        "a contract call can't pay an invoice or subtract the fee from its amount";
    call_amount_required(function: &str) =
        "function {function} requires an amount greater than zero";
    call_amount_not_allowed(function: &str) =
        "the amount must be zero, because function {function} lets the initiator choose an \
         address";
    call_amount_too_large(amount: AssetAmount, abi_type: String) =
        "the amount of {amount} does not fit in the function's {abi_type} parameter";
}
