//! Refusals about tokens that their issuer has frozen.

use crate::{AccountId, Address, Asset, reason::AssetAmount};

crate::define_reasons! {
    balance_frozen_by_issuer(frozen: AssetAmount, available: AssetAmount) =
        "the token's issuer has frozen {frozen} at the client's addresses, so the account has only \
         {available} available",
        next "Reduce the amount, or wait until the issuer lifts the freeze";
    held_deposit_may_be_frozen(frozen: AssetAmount) =
        "the token's issuer has frozen {frozen} at the client's addresses, which may include this \
         held deposit",
        next "Cancel the withdrawal, or wait until the freeze is lifted or written off";
    withdrawals_exceed_unfrozen(frozen: AssetAmount) =
        "the token's issuer has frozen {frozen} at the client's addresses, and the rest of the \
         balance doesn't cover the account's pending withdrawals",
        next "Cancel withdrawals until it does, or wait until the issuer lifts the freeze";
    destination_frozen_by_issuer(address: &Address, asset: Asset) =
        "the issuer of {asset} has frozen the receiving address {address}",
        next "Contact the issuer, or rotate the receiving wallet";
    nothing_to_freeze(address: &Address, asset: Asset) =
        "{asset} is not a fungible token that address {address} holds";
    address_not_frozen(address: &Address, asset: Asset) =
        "the log has no issuer freeze of {asset} at address {address}";
    nothing_to_write_off(address: &Address, asset: Asset) =
        "{asset} is neither frozen nor missing at {address}",
        next "Check the address, or wait until reconciliation reports its shortfall";
    write_off_height_ahead(last: u64) =
        "a write-off can name at most height {last}, up to which the chain has been compared with \
         the log. On Lightning, a height is the number of one of the gate's events",
        next "Check the height. If it is right, wait until that block is final";
    write_off_out_of_range(max: AssetAmount) =
        "a write-off must be greater than zero and at most {max}, the frozen or missing amount";
    write_off_reserved(free: AssetAmount) =
        "the ledger has only {free} at this address that no transfer has reserved",
        next "Cancel the address's pending transfers first";
    write_off_superseded() = "another proposal has written off this loss";
    write_off_unfunded(account: AccountId, amount: AssetAmount) =
        "account {account} doesn't own the address, and doesn't have {amount} available",
        next "Choose an account in this asset that has the amount";
    write_off_blocked_by_holds(account: AccountId) =
        "pending withdrawals of account {account} have reserved the funds to write off",
        next "Cancel them first";
}
