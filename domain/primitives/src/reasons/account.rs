//! Refusals about client accounts, their holds and their deposits.

use crate::{AccountId, Asset, reason::AssetAmount};

crate::define_reasons! {
    account_not_found() =
        "the account does not exist";
    transfer_account_missing() =
        "this operation requires the transfer's account, but it has none",
        next "Name the account and the fee account, or use a member of the batch";
    account_overdrawn(overdraft: AssetAmount) =
        "the account is overdrawn by {overdraft}, because a reorg or a write-off removed funds that \
         it had already spent or locked",
        next "Repay the overdraft first";
    held_funds_paid_before_reorg(account: AccountId, overdraft: AssetAmount) =
        "a reorg reverted another held deposit of this client, and overdrew its account {account} by \
         {overdraft}, so these funds may have been paid out already",
        next "Cancel both accounts' open withdrawals, and repay the rest by a book transfer: from \
              this account if these are the same funds, and otherwise from a house account";
    balance_disputed(disputed: AssetAmount) =
        "{disputed} of the account's balance is locked, because the server has reported that a \
         reorg removed those deposits",
        next "Wait until observers have checked the report";
    insufficient_balance(needed: AssetAmount, available: AssetAmount) =
        "the transfer requires {needed} including any max fee, but the account has only \
         {available} available",
        next "Reduce the amount or fund the account";
    insufficient_balance_for_max_fee(needed: AssetAmount, available: AssetAmount) =
        "raising the max fee requires another {needed}, but the account has only {available} \
         available",
        next "Choose a lower max fee or fund the account";
    insufficient_balance_for_book_transfer(needed: AssetAmount, available: AssetAmount) =
        "the book transfer debits {needed}, but the account has only {available} available",
        next "Reduce the amount or fund the account";
    hold_asset_mismatch(account_asset: Asset, transfer_asset: Asset) =
        "the account holds {account_asset}, but the transfer is in {transfer_asset}";
    hold_already_placed() =
        "the account already has a hold for this transfer";
    hold_not_increased(current: AssetAmount, requested: AssetAmount) =
        "a hold can only be increased, and {requested} is not more than the current {current}";
    hold_not_found() =
        "the account has no hold for this transfer";
    account_already_exists() =
        "an account with this ID already exists";

    chain_identifier_too_long(max_bytes: usize) =
        "a block hash or a deposit's on-chain location must not exceed {max_bytes} bytes";
    deposit_too_many_source_addresses(max: usize) =
        "a deposit with more than {max} source addresses must be recorded without them";
    deposit_lacks_confirmations(confirmations: u32, required: u32) =
        "the deposit has only {confirmations} of {required} required confirmations";
    deposit_wrong_state(state: &str) =
        "this operation is not allowed in the deposit's current state ({state})";
}
