//! Reasons for refusing a request for a withdrawal or a contract call, other than the policy's
//! rules.

use crate::{AccountId, Address, Asset, ClientId, Network, Reason, TransferId, WalletId, reason::AssetAmount};

crate::define_reasons! {
    pending_transfer_limit_reached(client: ClientId, limit: usize) =
        "client {client} has reached the limit of {limit} transfers pending approval",
        next "Approve or cancel some of them first";
    amount_differs_from_invoice(invoiced: AssetAmount, requested: AssetAmount) =
        "the invoice is for {invoiced}, but the withdrawal is for {requested}",
        next "Request exactly the invoiced amount";
    amount_below_relay_minimum(amount: AssetAmount, minimum: AssetAmount) =
        "the recipient would receive {amount}, which is below the network's dust limit",
        next "Send at least {minimum} after fees";
    call_target_not_deployed(address: &Address) =
        "the node reports no contract at {address}",
        next "Correct the address in the allowlist";
    call_value_not_an_address(name: &str) = "the call's value {name} is not a valid address";
    client_has_no_account_in_asset(asset: Asset) =
        "the client has no account in {asset}",
        next "Check `client_id` and `asset`";
    requested_call_would_fail(cause: Reason) =
        "the contract call would fail: {cause}",
        next "Check its arguments and amount";
    requested_withdrawal_would_fail(cause: Reason) =
        "the withdrawal would fail: {cause}",
        next "Ask the recipient to accept it, or change the destination or amount";
    requested_max_fee_too_low(cause: Reason, sufficient_max_fee: AssetAmount) =
        "{cause}",
        next "Set a max fee of {sufficient_max_fee}, or wait for lower fees";
    requested_max_fee_capped(cause: Reason, limit: AssetAmount, sufficient_max_fee: AssetAmount) =
        "{cause}, and this transfer's max fee can't exceed {limit}",
        next "Wait for lower fees, or propose a policy that allows a max fee of \
         {sufficient_max_fee}. With subtract_fee, the amount must also cover it";
    requested_withdrawal_too_large(cause: Reason) =
        "{cause}",
        next "Split it into several smaller withdrawals";
    requested_withdrawal_impossible(cause: Reason) =
        "the wallet can't make this withdrawal now: {cause}";
    call_values_invalid() =
        "the call's values don't fit its function",
        next "Preview the transaction to see why";
    max_fee_zero() =
        "the max fee is zero, but every network charges a fee",
        next "Set a higher max fee";
    wallet_on_other_network(wallet: WalletId, network: Network) =
        "wallet {wallet} is on {network}, which doesn't match the transfer's network or asset";
    invoice_required() =
        "a withdrawal to a Lightning node requires an invoice, because it would otherwise open a \
         channel",
        next "Request an invoice from the payee";
    allowlist_wildcard_requires_invoice() =
        "on this network, the allowlist's wildcard applies only to invoices",
        next "Pay an invoice, or add the destination to the allowlist";
    invoice_already_used(transfer: TransferId) =
        "transfer {transfer} already pays this invoice",
        next "To pay again, request a new invoice from the payee";
    invoice_fee_subtracted() =
        "the fee can't be subtracted, because an invoice fixes the amount that the payee receives";
    destination_is_token_contract() =
        "the destination is a token's contract, where the tokens would be lost",
        next "Check the destination address";
    destination_burns_funds(destination: &Address) =
        "{destination} is a burn or system address, where the funds would be lost",
        next "Check the destination address";
    destination_is_change(destination: &Address) =
        "{destination} is the change address of one of our wallets, where no account would be credited",
        next "Check the destination address";
    destination_is_sender(destination: &Address) =
        "{destination} is the address that would pay the withdrawal",
        next "Use a book transfer";
    fee_account_must_be_payer() =
        "a withdrawal of a native asset must pay its fee from the same account";
    fee_account_wrong_asset(network: Network, asset: Asset) =
        "the fee account holds {asset}, which can't pay fees on {network}",
        next "Use an account in the network's native asset";
    fee_account_of_other_client(account: AccountId, network: Network) =
        "fee account {account} belongs to another client",
        next "Use an account of the same client, or the gas station account for {network}";
    allowance_fee_unfunded(cause: Reason) =
        "the call needs an allowance, whose fee the gas station must pay: {cause}";
    call_with_held_funds() =
        "held funds can't be used in a contract call";
    call_requires_omnibus_owner() =
        "only the client that owns the wallet's omnibus address can call contracts",
        next "Create a dedicated wallet for this client";
    allowance_not_needed() =
        "the transfer doesn't need an allowance";
    allowance_not_revoked(call: TransferId) =
        "the contract's allowance for the earlier call {call} has not been revoked yet";
    allowance_mismatch() =
        "an allowance must match its call's token, contract and amount, and its revocation must \
         reset it to zero";
    allowance_ended() =
        "the call's allowance has ended or is being revoked";
    allowance_grant_unsigned(grant: TransferId) =
        "the call is waiting for its allowance, transfer {grant}, to be signed";
    allowance_required() =
        "the call's allowance must be granted first";
    nonce_not_after_allowance() =
        "the nonce must be higher than that of the transaction that grants the allowance";
}
