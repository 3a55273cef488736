//! The events of an account, and the double-entry journal entries that they carry.
//!
//! An account is what the institution owes one client in one asset. Only journal entries change its
//! balance. A *hold* reserves the most that a transfer can cost until the transfer is paid or ends
//! unpaid. A *book transfer* moves funds between accounts without an on-chain transaction.

use super::AccountKind;
use crate::aggregates::{events, ledger::deposit::HeldOutcome};
use serde::{Deserialize, Serialize};
use strongroom_primitives::{
    AccountId, Address, Amount, Asset, ClientId, DepositId, Label, ProposalId, TransferId, UserId,
    WalletId,
};

events! {
    AccountEvent:

    /// The account was opened with a zero balance.
    pub struct Opened = "account.opened" {
        /// The client that owns the account.
        pub client: ClientId,
        /// The account's only asset.
        pub asset: Asset,
        /// Whose funds the account holds. Always stored, so that this event's receipt proves it.
        pub kind: AccountKind,
    }

    /// The account contains a deposit that compliance is holding from its client, and can pay only
    /// one address.
    pub struct Restricted = "account.restricted" {
        /// The only permitted destination, such as the deposit's sender or an authority.
        pub only_to: Address,
        /// The held deposit.
        pub deposit: DepositId,
        /// Whether that payment returns it, or hands it to an authority.
        pub ending: HeldOutcome,
    }

    /// Journal entries were posted without a hold.
    pub struct Posted = "account.posted" {
        /// Why the funds moved.
        pub cause: Cause,
        /// The account's asset, in which the entries are denominated.
        pub asset: Asset,
        /// The entries to apply.
        pub entries: Vec<JournalEntry>,
    }

    /// Part of the balance was reserved for a transfer.
    pub struct HoldPlaced = "account.hold_placed" {
        /// The transfer that the hold is for.
        pub transfer: TransferId,
        /// The transfer's amount plus its max fee. A token transfer has a separate hold for the max
        /// fee, on its fee account.
        pub amount: Amount,
    }

    /// A hold was increased, because the transfer's max fee was raised.
    pub struct HoldRaised = "account.hold_raised" {
        /// The transfer that the hold is for.
        pub transfer: TransferId,
        /// The hold's new total, including the raised max fee.
        pub amount: Amount,
    }

    /// The transfer confirmed. Its actual cost was debited, and the rest of the hold was released.
    pub struct HoldPosted = "account.hold_posted" {
        /// The transfer that the hold was for.
        pub transfer: TransferId,
        /// The account's asset, in which the entries are denominated.
        pub asset: Asset,
        /// The entries for the payment and the fee. Only after a reorg can they exceed the hold.
        pub entries: Vec<JournalEntry>,
    }

    /// The transfer ended without a payment, so its whole hold was released.
    pub struct HoldVoided = "account.hold_voided" {
        /// The transfer that the hold was for.
        pub transfer: TransferId,
    }

    /// The amount that a token's issuer has frozen at the client's addresses changed.
    pub struct FrozenChanged = "account.frozen_changed" {
        /// The new total, which the account can't spend.
        pub frozen: Amount,
    }

    /// A supervisory authority requested the client's name. The institution responds outside the
    /// log.
    pub struct NameRequested = "account.name_requested" {
        /// The user who made the request.
        pub user: UserId,
        /// The justification, such as a case number. Must not contain personal data, because the
        /// log is never erased.
        pub reason: String,
    }
}

/// Why funds moved without a hold.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Cause {
    /// The deposit was credited, or a reorg reverted it.
    Deposit(DepositId),
    /// The transfer paid its service fee, or a reorg reverted its payment.
    Transfer(TransferId),
    /// The quorum of this proposal wrote off tokens that their issuer burned or seized.
    WriteOff(ProposalId),
    /// A hold was released while the account was overdrawn, so its funds repaid the overdraft.
    Overdraft,
    /// A quorum approved a book transfer between accounts.
    BookTransfer {
        /// The proposal that approved it.
        proposal: ProposalId,
        /// Its external ID in the institution's accounting system.
        external_id: Label,
    },
}

/// A debit and a credit of the same amount, so the ledger balances after every event.
///
/// Debits increase what our wallets hold ([`LedgerAccount::Custody`]), and credits increase what we
/// owe ([`LedgerAccount::Client`]).
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct JournalEntry {
    /// The account that is debited.
    pub debit: LedgerAccount,
    /// The account that is credited.
    pub credit: LedgerAccount,
    /// The amount, in base units of the account's asset.
    pub amount: Amount,
    /// What the entry is for.
    pub purpose: Purpose,
}

/// An account in the double-entry ledger.
///
/// Each variant gives its accounting type in parentheses. There, *asset* has its accounting
/// meaning: something that we own or are owed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LedgerAccount {
    /// What we owe a client (a liability), or the balance of a house account (equity).
    Client(AccountId),
    /// What a wallet holds on chain (an asset).
    Custody(WalletId),
    /// What a client owes us after a reorg or a write-off took funds that they had already spent
    /// (an asset).
    Overdraft(AccountId),
    /// A wallet's network fees that the institution bears, because no client approved them (an
    /// expense).
    Fees(WalletId),
    /// The contra account for each leg of a book transfer or a service fee. It nets to zero within
    /// each log entry.
    Clearing,
}

/// What a [`JournalEntry`] is for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Purpose {
    /// A confirmed deposit was credited.
    Deposit,
    /// A reorg reverted a confirmed deposit or transfer.
    Reversal,
    /// Part of a deposit, a book transfer or a released hold repaid the client's overdraft.
    OverdraftCovered,
    /// The amount that a transfer delivered to its destination.
    Withdrawal,
    /// The fee that the network charged for a transfer.
    NetworkFee,
    /// The institution's fee for a withdrawal, or its refund after a reorg.
    ServiceFee,
    /// Funds moved to another of our wallets: a successor in a key rotation, a colder wallet, or a
    /// wallet being refilled.
    InternalTransfer,
    /// An off-chain movement between accounts, such as a trade, a fee, interest or a payment
    /// between clients.
    BookTransfer,
    /// A token's issuer burned or seized frozen funds.
    WriteOff,
}
