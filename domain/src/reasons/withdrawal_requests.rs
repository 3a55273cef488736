//! Reasons for refusing a request for a withdrawal or a contract call, other than the policy's
//! rules.

use crate::{AccountId, Address, Asset, ClientId, Network, Reason, TransferId, WalletId};

crate::define_reasons! {
    pending_transfer_limit_reached(client: ClientId, limit: usize) =
        "client {client} has reached the limit of {limit} transfers pending approval",
        next "Approve or cancel some of them first";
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
