//! Why a policy rule allows or denies a transfer.
//!
//! Passing verdicts are stored with every withdrawal, so they omit what the request itself records.
//! A [`ReasonParam`] is a quantity in the rule's own unit: an amount, a fiat value or a count.

use crate::{
    Address, Asset, ClientId, Label, Network, Reason, ScreeningCheck, TimeSpan, Timestamp, UserId,
    WalletId,
    reason::{AssetAmount, IntoReasonParam, ReasonParam},
};

crate::define_reasons! {
    denied_by_rule(rule: &Label, kind: impl IntoReasonParam, cause: Reason) =
        "transfer denied by the {kind} rule \"{rule}\": {cause}";
    refills_own_wallet(wallet: WalletId) =
        "it refills our own wallet {wallet}";
    own_address_in_successor() =
        "the destination is the account's own address in the successor wallet";
    function_not_allowlisted() =
        "the function is not on the allowlist for this contract",
        next "Propose a policy change that adds it";
    destination_requires_call() =
        "the destination is a contract that is allowlisted only for function calls",
        next "Call one of its allowlisted functions instead";
    destination_allowlisted(label: &Label) =
        "the destination is on the allowlist as {label}";
    destination_not_allowlisted(address: &Address, network: Network) =
        "{address} on {network} is not on the allowlist",
        next "Propose a policy change that adds it";
    token_not_transferable(asset: Asset) =
        "the policy doesn't admit the token {asset}, or has closed it";
    permitted() =
        "the policy permits this transfer";
    no_permit_rule() =
        "no rule permits this transfer, and the policy denies by default",
        next "Add a `permit` rule that covers it";
    fee_limited() =
        "a rule limits the network fee";
    fee_limited_only_by_class() =
        "the network fee is limited only by rules for specific client classes",
        next "Add a `max_fee` rule that applies to all classes";
    no_max_fee_rule() =
        "no rule limits this transfer's network fee",
        next "Add a `max_fee` rule that covers it";
    enough_other_approvers() =
        "the quorum can be reached without the initiator";
    too_few_other_approvers() =
        "the quorum can't be reached without the initiator, who may not approve their own request",
        next "Have a user outside the approver groups request it, or enroll more approvers";
    no_approval_rule() =
        "no approval rule covers this transfer",
        next "Add an `approvals` or `tiers` rule that covers it";
    approval_rule_inapplicable(cause: Reason) =
        "no approval rule covers this transfer, because {cause}";
    total_approvals(count: usize) =
        "it requires {count} approvals in total";
    quorum_depends_on_class(cause: Reason) =
        "the rules that apply to all client classes don't require a valid quorum on their own: \
         {cause}",
        next "Add an `approvals` rule that applies to all classes";
    quorum_group_invalid(approvals: usize, members: usize) =
        "a quorum of {approvals} of {members} is invalid: a group needs 2 to 10 members, and must \
         require between one and all of them";
    quorum_too_small(approvals: usize) =
        "a quorum must require at least 2 approvals, not {approvals}";
    quorum_groups_overlap() =
        "the groups have too few distinct members to reach the quorum, because each user counts \
         toward only one group";
    no_price_source() =
        "the policy has no price source to value transfers with",
        next "Add `[prices]` to the policy";
    value_overflow(amount: AssetAmount) =
        "the value of {amount} is too large to compute";
    price_unavailable(asset: Asset, currency: &Label) =
        "there is no price for {asset} in {currency}",
        next "Check that the price source is publishing quotes, then try again";
    price_stale(asset: Asset, priced_at: Timestamp, max_age: TimeSpan) =
        "the price of {asset} dates from {priced_at}, which is more than {max_age} before the \
         request",
        next "Check that the price source is publishing quotes, then try again";
    forbidden_by_policy() =
        "the policy forbids this transfer";
    within_fee_limit(limit: AssetAmount) =
        "the max fee is within the limit of {limit}";
    fee_limit_exceeded(max_fee: AssetAmount, limit: AssetAmount) =
        "the max fee of {max_fee} exceeds the limit of {limit}",
        next "Request a lower max fee";
    approvals_from_group(approvals: usize, group: &Label) =
        "{approvals} of {group}";
    requires_approvals(approvals: &[impl IntoReasonParam + Clone]) =
        "it requires approval by {approvals}";
    maker_checker_enforced() =
        "the initiator can never approve their own request";
    wallet_only_refills() =
        "this wallet may only refill our other wallets",
        next "Withdraw from another wallet";
    within_max_balance(limit: AssetAmount) =
        "the amount is within the wallet's max balance of {limit}";
    amount_above_max_balance(amount: AssetAmount, wallet: WalletId, limit: AssetAmount) =
        "{amount} is more than wallet {wallet} may hold, and therefore send: its max balance is \
         {limit}",
        next "Request a smaller amount, or use another wallet";
    destination_would_cool_off(label: &Label, period: TimeSpan) =
        "destination {label} would be new on the allowlist, with a cooling-off period of {period}";
    destination_cooled_off(label: &Label) =
        "destination {label} is on the allowlist and past its cooling-off period";
    destination_cooling_off(label: &Label, since: Timestamp, until: Timestamp) =
        "destination {label} was allowlisted at {since}, and its cooling-off period lasts until \
         {until}",
        next "Request the transfer again after that time";
    requires_screening(check: &ScreeningCheck) =
        "it must pass the {check} before approval";
    requires_delay(delay: TimeSpan) =
        "it is time-locked for {delay} after approval";
    within_tier(up_to: ReasonParam, approvals: &[impl IntoReasonParam + Clone], delay: TimeSpan) =
        "it is in the tier up to {up_to} (approvals: {approvals}; time lock: {delay})";
    above_highest_tier(amount: ReasonParam, limit: ReasonParam) =
        "{amount} exceeds the highest approval tier, which ends at {limit}",
        next "Request a smaller amount, or propose a policy with a higher tier";
    within_allowed_hours() =
        "it was requested within the allowed hours";
    outside_allowed_hours(at: Timestamp, day: &str, days: Vec<&str>, from: &str, to: &str) =
        "it was requested at {at} ({day}), outside the allowed hours of {from} to {to} UTC \
         ({days})",
        next "Request the transfer again during those hours";
    within_velocity_limit(total: ReasonParam, window: TimeSpan, limit: ReasonParam) =
        "it brings the transfers of the last {window} to {total}, within the limit of {limit}";
    velocity_limit_exceeded(
        per: impl IntoReasonParam,
        total: ReasonParam,
        window: TimeSpan,
        limit: ReasonParam,
    ) =
        "it would bring this {per}'s transfers in the last {window} to {total}, and the limit is \
         {limit}",
        next "Wait for earlier transfers to leave the window, or propose a higher limit";
    book_velocity_limit_exceeded(total: ReasonParam, window: TimeSpan, limit: ReasonParam) =
        "book transfers would debit {total} within {window}, and the limit is {limit}",
        next "Wait for earlier transfers to leave the window, or propose a higher limit";
    limit_for_client(client: ClientId, cause: Reason) =
        "for client {client}, {cause}";
    limit_for_initiator(initiator: UserId, cause: Reason) =
        "for initiator {initiator}, {cause}";
}
