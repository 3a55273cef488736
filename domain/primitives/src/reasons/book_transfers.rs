//! Reasons for refusing a book transfer.

use crate::{AccountId, Address, Asset, Reason, reason::AssetAmount};

crate::define_reasons! {
    book_transfer_account_refused(account: AccountId, cause: Reason) =
        "account {account}: {cause}";
    book_transfer_total_overflow(asset: Asset) =
        "the total in {asset} exceeds the largest amount that the ledger can record";
    book_transfer_size_out_of_range(count: usize, limit: usize) =
        "a book transfer must involve 2 to {limit} accounts, but this one involves {count}";
    book_transfer_account_on_both_sides(account: AccountId) =
        "account {account} is both debited and credited",
        next "Book only the net amount";
    book_transfer_unbalanced(debits: AssetAmount, credits: AssetAmount) =
        "the book transfer doesn't balance: it debits {debits} and credits {credits}";
    book_transfer_amount_zero() =
        "the amount is zero",
        next "Remove the account from the book transfer";
    book_transfer_funds_held(address: &Address) =
        "the funds are held, and can be sent only to {address}";
    book_transfer_overdraft_already_repaid(account: AccountId) =
        "an earlier book transfer in the bulk approval already repays the overdraft of account \
         {account}";
    book_transfers_disabled() =
        "book transfers are disabled, because the policy names no approvers for them",
        next "Add `book_transfers` to the policy";
}
