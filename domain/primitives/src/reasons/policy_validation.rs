//! Why a policy is invalid. Settings are named by their keys in a policy file.

use crate::{Address, Asset, Network, Reason, TokenId, WalletId, Label, TimeSpan};

crate::define_reasons! {
    too_many_policy_rules(max: usize) =
        "a policy can have at most {max} rules";
    duplicate_rule_id(rule: &Label) =
        "two rules have the ID {rule}",
        next "Rename one of them";
    rule_destination_unknown(rule: &Label, label: &Label) =
        "rule {rule} refers to the destination {label}, but no allowlist entry on its networks has \
         that label",
        next "Correct the label, or remove it from the rule";
    policy_rule_invalid(rule: &Label, cause: Reason) =
        "rule {rule} is invalid: {cause}";
    destination_cannot_have_calls(label: &Label) =
        "destination {label} can't have `calls`, because it isn't a single contract on an EVM \
         network";
    duplicate_allowlisted_function(label: &Label) =
        "destination {label} lists the same function twice";
    allowlisted_function_invalid(label: &Label, function: &str, cause: Reason) =
        "destination {label} can't allow the function {function}: {cause}";
    book_transfer_quorum_invalid(cause: Reason) =
        "the quorum in `book_transfers` is invalid: {cause}";
    policy_too_large(bytes: usize, max_bytes: usize, destinations: usize, rules: usize) =
        "the policy would take {bytes} bytes in the log, and the limit is {max_bytes}",
        next "Remove some of its {destinations} destinations and {rules} rules";
    any_destination_unlimited(network: Network) =
        "the allowlist has `any` on {network}, but no velocity limit covers all transfers there",
        next "Add a `velocity` rule that limits their amount or value, per wallet or in total";
    duplicate_allowlist_address(address: &Address) =
        "{address} is on the allowlist twice";
    destination_label_reserved(label: &Label) =
        "the destination label {label} is reserved and would mislead approvers",
        next "Choose another label";
    duplicate_destination_label(network: Network, label: &Label) =
        "two destinations on {network} have the label {label}",
        next "Rename one of them";
    too_many_policy_networks(max: usize) =
        "a policy can admit at most {max} networks";
    duplicate_chain_id(network: Network, other: Network) =
        "{network} has the same chain ID as {other}",
        next "Keep only one of them in `confirmations`";
    network_has_wallets(network: Network) =
        "{network} has wallets, so it can't be removed from `confirmations`",
        next "To stop withdrawals on it, add a `forbid` rule";
    zero_confirmations() =
        "`confirmations` must be at least 1 for every network";
    finalized_before_confirmed() =
        "a network's `finalized_after` requires its `confirmations`, and can't be lower than them";
    own_node_confirmations_not_one() =
        "`confirmations` and `finalized_after` must be 1 on Lightning, where payments are final \
         immediately";
    observed_network_not_admitted(network: Network) =
        "`observers` lists {network}, which the policy doesn't admit",
        next "Add the network to `confirmations`, or remove it from `observers`";
    own_node_has_observers(network: Network) =
        "observers can't see payments on {network}, whose gate signs its events instead",
        next "Remove the network from `observers`";
    observer_count_out_of_range(network: Network, max: u8) =
        "`observers` must be 1 to {max} for {network}",
        next "To require none, remove the network from `observers`";
    fee_budget_network_not_admitted(network: Network) =
        "`withdrawal_fees_per_day` lists {network}, which the policy doesn't admit",
        next "Add the network to `confirmations`, or remove it from `withdrawal_fees_per_day`";
    withdrawal_fee_budget_zero(network: Network) =
        "`withdrawal_fees_per_day` must be greater than zero for {network}",
        next "To stop withdrawals, add a `forbid` rule instead";
    gas_station_limits_invalid() =
        "a gas station's `max_fee` must be greater than zero and at most its `per_day`";
    gas_station_node_unsupported() =
        "a gas station can have a `node` only on a Lightning network";
    reserves_interval_too_short(min: TimeSpan) =
        "`prove_reserves_every` must be at least {min}";
    duration_out_of_range(setting: &str, value: TimeSpan, min: TimeSpan, max: TimeSpan) =
        "`{setting}` must be between {min} and {max}, not {value}";
    price_currency_invalid(currency: &Label) =
        "{currency} is not a valid currency for prices",
        next "Use a lowercase code such as `usd`";
    price_source_key_invalid(key: &str) =
        "the price source's key {key} is not an Ed25519 public key";
    too_many_policy_tokens(max: usize) =
        "a policy can admit at most {max} tokens";
    token_is_native_asset(asset: Asset) =
        "{asset} is the network's native asset, not a token",
        next "Remove it from `tokens`";
    policy_names_single_nft(item: Asset, collection: Asset) =
        "{item} is a single NFT, but a policy can refer only to whole collections",
        next "Use {collection} instead";
    collection_has_decimals(asset: Asset) =
        "{asset} must have 0 decimals, because NFTs are indivisible";
    duplicate_token_contract(asset: Asset) =
        "{asset} has the same contract as another token";
    too_many_token_decimals(asset: Asset, max: u8) =
        "{asset} can have at most {max} decimals";
    zero_min_sweep(asset: Asset) =
        "the `min_sweep` of {asset} must be greater than zero";
    token_redefined(asset: Asset, id: &TokenId, decimals: u8) =
        "{asset} must remain {id} with {decimals} decimals, because an account or an open contract \
         call uses it",
        next "To stop using it, set `closed = true`";
    token_contract_replaced(asset: Asset) =
        "the contract of {asset} can't be replaced in a single policy change",
        next "Remove the token first, or admit the new contract under another name";
    rule_class_unknown(class: &Label) =
        "the class {class} is not defined in `compliance.clients`";
    permit_omits_higher_classes() =
        "it must also apply to all higher client classes, so that lowering a client's class never \
         allows more";
    rule_omits_lower_classes() =
        "it must also apply to all lower client classes, so that lowering a client's class never \
         allows more";
    identifier_invalid(name: &Label) =
        "{name} is not a valid identifier",
        next "Use 1 to 40 of the characters a-z, 0-9, - and _";
    rule_id_reserved() =
        "its ID is reserved for a built-in rule",
        next "Choose another ID";
    permit_has_threshold() =
        "a permit can't have `over`, because smaller transfers would then be denied";
    rule_token_unknown(asset: Asset) =
        "it specifies an amount of {asset}, which the policy doesn't admit",
        next "Add the token to `tokens`";
    sanctions_list_name_invalid(list: &Label) =
        "{list} is not a valid name for a sanctions list",
        next "Use 1 to 40 of the characters a-z, 0-9, - and _";
    name_match_threshold_invalid() =
        "`compliance.lists.names_at` must be between 50 and 100 percent";
    zero_review_sample() =
        "`compliance.sample` must be at least 1",
        next "To disable sampling, remove the setting";
    proof_days_out_of_range() =
        "`compliance.travel_rule.proof_days` must be between 1 and 366";
    near_country_invalid() =
        "`compliance.travel_rule.near` must contain two-letter uppercase country codes, such as \
         AT";
    overdue_outcome_is_clear() =
        "`compliance.travel_rule.overdue` can't be `clear`, because a missing response must not \
         clear a transfer";
    client_classes_invalid() =
        "`compliance.clients.classes` must list one or more distinct names, each of 1 to 40 \
         of the characters a-z, 0-9, - and _";
    rule_scope_unsupported(allowed: &[&str]) =
        "this kind of rule can be scoped only by {allowed}",
        next "Remove its other conditions";
    approvals_list_empty() =
        "it must require approvals from at least one group";
    duplicate_approver_group() =
        "it lists the same group twice";
    approval_count_out_of_range() =
        "it must require 1 to 10 approvals from each group";
    zero_max_balance() =
        "`max` must be greater than zero",
        next "To block all transfers, use a `forbid` rule";
    balance_levels_out_of_order() =
        "`low` must be less than `keep`, and `keep` must be at most `max`";
    colder_wallet_in_scope(wallet: WalletId) =
        "wallet {wallet} can't be its own colder wallet";
    lists_check_in_rule() =
        "sanctions lists apply to every transfer, so a rule can't require the `lists` check",
        next "Name the required lists in `compliance.lists` instead";
    book_velocity_grouping_unsupported() =
        "book transfers have no wallet or destination",
        next "Set `per` to `client`, `initiator` or `all`";
    book_velocity_by_count() =
        "a count is no limit, because one book transfer can move any amount",
        next "Limit the amount or the value instead";
    tier_count_out_of_range(max: usize) =
        "it must have 1 to {max} tiers";
    tiers_out_of_order() =
        "each tier's `up_to` must be higher than the previous one";
    velocity_limit_too_high() =
        "the limit is so high that it could never be exceeded";
    allowed_hours_invalid() =
        "it needs at least one day, `from` between 00:00 and 23:59, and `to` between 00:00 and \
         24:00";
    allowed_hours_empty() =
        "`from` and `to` must differ",
        next "For a whole day, use 00:00 to 24:00";
}
