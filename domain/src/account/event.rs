//! The events of an account: what we owe a client in one asset. Only journal entries change its
//! balance. Until a transfer is paid or comes to nothing, a hold reserves what it may take.

use crate::{
    AccountId, Address, Amount, Asset, ClientId, DepositId, ProposalId, TransferId, UserId,
    WalletId, event::events, policy::Label,
};
use serde::{Deserialize, Serialize};

events! {
    AccountEvent:

    pub struct Opened = "account.opened" {
        pub client: ClientId,
        pub asset: Asset,
    }

    /// The account has money that its client doesn't get, and can pay only one address.
    pub struct Restricted = "account.restricted" {
        pub only_to: Address,
    }

    /// Money moved between accounts of the ledger, without a hold.
    pub struct Posted = "account.posted" {
        pub cause: Cause,
        pub asset: Asset,
        pub entries: Vec<JournalEntry>,
    }

    /// Part of the balance is reserved for a transfer.
    pub struct HoldPlaced = "account.hold-placed" {
        pub transfer: TransferId,
        /// Amount and max fee together. A transfer of a token has a separate hold for the max fee.
        pub amount: Amount,
    }

    /// More is reserved, because the transfer's max fee was raised.
    pub struct HoldRaised = "account.hold-raised" {
        pub transfer: TransferId,
        /// The new total: amount and raised max fee together.
        pub amount: Amount,
    }

    /// The transfer is final. What it took has moved, and the rest is available again.
    pub struct HoldPosted = "account.hold-posted" {
        pub transfer: TransferId,
        pub asset: Asset,
        /// Payment and fee. The client never pays more than the hold.
        pub entries: Vec<JournalEntry>,
    }

    /// The transfer ended without a payment, so the whole hold is available again.
    pub struct HoldVoided = "account.hold-voided" {
        pub transfer: TransferId,
    }

    /// A supervisor asked for the client's name. The institution responds outside the log.
    pub struct NameRequested = "account.name-requested" {
        pub user: UserId,
        /// For example a case number. No personal data, because the log is never erased.
        pub reason: String,
    }
}

/// The reason why money moved without a hold.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Cause {
    /// The deposit was credited, or a reorg took it back.
    Deposit(DepositId),
    /// A reorg undid the transfer's payment.
    Transfer(TransferId),
    /// A quorum approved a book transfer between accounts.
    BookTransfer { proposal: ProposalId, reference: Label },
}

/// A debit and a credit of the same amount, so that debits equal credits after every event. What our
/// wallets have (`custody`) grows by debits, and what we owe (`client`) grows by credits.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct JournalEntry {
    pub debit: LedgerAccount,
    pub credit: LedgerAccount,
    /// In base units of the account's asset.
    pub amount: Amount,
    pub purpose: Purpose,
}

/// An account in the double-entry bookkeeping, whose words are in brackets. There an asset is
/// everything that we have or that somebody owes us.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LedgerAccount {
    /// What we owe a client (a liability).
    Client(AccountId),
    /// What a wallet has on its chain (an asset).
    Custody(WalletId),
    /// What a client owes us after a reorg took back a deposit that was already spent (an
    /// asset).
    Overdraft(AccountId),
    /// Network fees of a wallet that the institution bears, because no client approved them (an
    /// expense).
    Fees(WalletId),
    /// The other side of each account's part in a book transfer. It is zero again after the book transfer's entry.
    Clearing,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Purpose {
    Deposit,
    /// A reorg undid a final deposit or payment.
    Reversal,
    /// A deposit or a book transfer first covered the client's overdraft.
    OverdraftCovered,
    Payment,
    NetworkFee,
    /// Funds moved to another wallet of ours: a successor, a colder one, or one that is refilled.
    InternalTransfer,
    /// A trade, a fee, interest or a payment between clients.
    BookTransfer,
}
