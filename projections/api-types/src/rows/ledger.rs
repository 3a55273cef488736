//! The tables of the ledger's projections: clients, their accounts, and the postings to them.
//!
//! The doc comments on columns are their API documentation. A `Sides` column holds total debits and
//! total credits.

use crate::{
    Lookup, Owner, Projection, RenderedReason, Sides, TypedRow as _,
    typed::{nested, one_of, row},
};
use strongroom_domain::{
    AccountId, Amount, Asset, ClientId, Date, DepositId, ErrorCode, PoolKind, ProposalId,
    Timestamp, TransferId, Txid, UserId, account::AccountKind, policy::Label,
};
use uuid::Uuid;

/// Client and house accounts, with their balances.
pub static ACCOUNTS: Projection = Projection {
    name: "accounts",
    row: "account",
    description: "Client accounts and house accounts. A client account is what the institution owes \
                  a client in one asset. A house account holds the institution's own funds.",
    key: &[AccountRow::account.name],
    owner: Some(Owner::Client),
    columns: AccountRow::COLUMNS,
};

row! {
    /// A row of [`ACCOUNTS`].
    pub struct AccountRow in ACCOUNTS {
        /// The account's ID.
        account: AccountId [found_by(Lookup::ShortId)],
        /// What users call the account.
        label: Option<Label> [example("Own funds"), found_by(Lookup::Part), sortable],
        /// Its first 20 earlier labels, which searches also match. Null if it never had another.
        former_labels: Option<Vec<Label>> [example(r#"["Example GmbH"]"#), found_by(Lookup::Part)],
        /// When the account was opened.
        opened_at: Timestamp [found_by(Lookup::Days)],
        /// The client whose account it is.
        client: ClientId [found_by(Lookup::Through(&CLIENTS)), filterable],
        /// What users call the client.
        client_label: Option<Label> [
            example("Example Ltd"),
            computed("SELECT label FROM clients WHERE clients.client = accounts.client")
        ],
        /// What is held: a network and a currency on it.
        asset: Asset [filterable],
        /// `client`: a liability to the client. `house`: the institution's own funds, which no
        /// proof of reserves counts as owed. It never changes.
        kind: AccountKind [filterable],
        /// Whether it contains a deposit that compliance officers hold. The client can't spend it.
        restricted: bool,
        /// The balance in base units. In a client account, what the institution owes the client.
        total: Amount,
        /// The part of `total` that is set aside for open transfers.
        locked: Amount,
        /// What the token's issuer has frozen at the client's addresses. It can't be spent. If it
        /// exceeds `total`, it locks future credits too.
        frozen: Amount,
        /// The credited deposits that the server reports as removed by a reorg. They can't be spent
        /// until observers have checked the report.
        disputed: Amount,
        /// The part of `total` that new transfers can use.
        available: Amount,
        /// What the client owes the institution. This happens if a reorg reverts a deposit that the
        /// client has spent.
        overdraft: Amount,
        /// The postings behind `total`: credits minus debits.
        claim_booked: Sides,
        /// The postings behind `overdraft`: debits minus credits.
        overdraft_booked: Sides,
        /// When the object last changed.
        updated_at: Timestamp,
        /// The position of the last log entry that changed the object.
        log_position: u64,
    }
}

/// The holds of open transfers. A row is deleted when its hold is posted or voided.
pub static HOLDS: Projection = Projection {
    name: "holds",
    row: "hold",
    description: "Money that is set aside for open transfers.",
    key: &[HoldRow::account.name, HoldRow::transaction.name],
    owner: Some(Owner::Account),
    columns: HoldRow::COLUMNS,
};

row! {
    /// A row of [`HOLDS`].
    pub struct HoldRow in HOLDS {
        /// The account that pays.
        account: AccountId [filterable],
        /// The transfer for which the money is set aside.
        transaction: TransferId,
        /// The most that the account pays for the transfer: its amount, the network's fee, or both.
        amount: Amount,
    }
}

/// The trial balance, with one row per asset.
pub static BALANCES: Projection = Projection {
    name: "balances",
    row: "balance",
    description: "Everything that was booked in each asset. All debits together equal all credits.",
    key: &[BalanceRow::asset.name],
    owner: None,
    columns: BalanceRow::COLUMNS,
};

row! {
    /// A row of [`BALANCES`].
    pub struct BalanceRow in BALANCES {
        /// What was booked: a network and a currency on it.
        asset: Asset,
        /// What wallets hold: debits minus credits.
        custody: Sides,
        /// What clients are owed: credits minus debits.
        clients: Sides,
        /// The institution's own funds: credits minus debits.
        house: Sides,
        /// What clients owe because the blockchain took a deposit back: debits minus credits.
        overdraft: Sides,
        /// Network fees that the institution paid itself: debits minus credits.
        fees: Sides,
    }
}

/// Off-chain transfers between accounts, with all of their legs.
pub static BOOK_TRANSFERS: Projection = Projection {
    name: "book_transfers",
    row: "book_transfer",
    description: "Book transfers: off-chain transfers between accounts.",
    key: &[BookTransferRow::book_transfer.name],
    owner: None,
    columns: BookTransferRow::COLUMNS,
};

row! {
    /// A row of [`BOOK_TRANSFERS`].
    pub struct BookTransferRow in BOOK_TRANSFERS {
        /// The book transfer's ID.
        book_transfer: ProposalId,
        /// When the book transfer was requested.
        created_at: Timestamp [found_by(Lookup::Days)],
        /// `pending_approval`: awaits its quorum, and locks nothing. `completed`: posted.
        /// `blocked`, `rejected`, `canceled`, `expired`, `failed`: no funds have moved, and none
        /// will.
        state: BookTransferState [filterable],
        /// The order's ID in your system.
        external_id: Label [example("trade-4711"), filterable],
        /// The day of the order, in UTC.
        order_date: Date,
        /// The approval request on which the quorum votes. Null if it is `blocked`.
        proposal: Option<ProposalId>,
        /// The accounts that are debited.
        from: Vec<LegRow>,
        /// The accounts that are credited.
        to: Vec<LegRow>,
        /// If it is `blocked`: the error code.
        code: Option<ErrorCode> [example("account_overdraw")],
        /// Why the book transfer was blocked, or failed after its approval.
        failure: Option<RenderedReason>,
        /// The user or service account that requested it.
        initiator: UserId,
        /// When it expires, unless it is approved. Null if it is `blocked`.
        expires_at: Option<Timestamp>,
        /// When the object last changed.
        updated_at: Timestamp,
        /// The position of the last log entry that changed the object.
        log_position: u64,
    }
}

one_of! {
    /// How far a book transfer has come.
    pub enum BookTransferState {
        PendingApproval = "pending_approval",
        Completed = "completed",
        Blocked = "blocked",
        Rejected = "rejected",
        Canceled = "canceled",
        Expired = "expired",
        Failed = "failed",
    }
}

nested! {
    /// One account's part in a book transfer.
    pub struct LegRow {
        /// The account's ID.
        account: AccountId,
        /// The account's asset.
        asset: Asset,
        /// The amount, in base units.
        amount: Amount,
    }
}

/// Every change to an account's balance, with the resulting balance.
pub static POSTINGS: Projection = Projection {
    name: "postings",
    row: "posting",
    description: "Changes of accounts' balances. Each balance is the account's previous one, plus `received`, minus \
                  `paid` and `fee`.",
    key: &[PostingRow::position.name, PostingRow::number.name],
    owner: Some(Owner::Account),
    columns: PostingRow::COLUMNS,
};

row! {
    /// A row of [`POSTINGS`].
    pub struct PostingRow in POSTINGS {
        /// The posting's ID.
        posting: Uuid [filterable],
        /// The event's place in the entry, starting at 1.
        number: usize,
        /// The account whose balance changed.
        account: AccountId [filterable],
        /// The client whose account it is.
        client: ClientId [filterable],
        /// What users call the client.
        client_label: Option<Label> [
            example("Example Ltd"),
            computed("SELECT clients.label FROM clients JOIN accounts ON accounts.client = clients.client
                 WHERE accounts.account = postings.account")
        ],
        /// `house`: the account holds the institution's own funds.
        account_kind: AccountKind,
        /// Whether the account contains a deposit that compliance officers hold. Don't credit it to
        /// the client.
        restricted: bool,
        /// What the account holds: a network and a currency on it.
        asset: Asset [filterable],
        /// When the balance changed.
        time: Timestamp [found_by(Lookup::Days), sortable],
        /// What was credited to the account, in base units.
        received: Amount,
        /// How much left the account, without `fee`. If the client had an overdraft,
        /// what the account receives pays that first.
        paid: Amount,
        /// What a transaction cost the account: the network fee, or else the service fee.
        fee: Amount,
        /// The service fee that this posting charges, collects or refunds. The other amounts already
        /// include it.
        service_fee: Amount,
        /// The account's balance afterwards.
        balance: Amount,
        /// What the client owes the institution afterwards, because a reorg reverted a deposit that
        /// was spent.
        overdraft: Amount,
        /// What `received`, or else `paid` and `fee`, were worth at that time, in hundredths of
        /// `currency`, rounded up. Null if there was no current price.
        value: Option<Amount>,
        /// The currency of `value`.
        currency: Option<Label> [example("usd")],
        /// `network_fee`: the account paid only a transfer's network fee. `service_fee`: it
        /// collected or refunded a service fee, or paid only that. `book_transfer`: money moved
        /// between accounts. `reversal`: a reorg undid a deposit or a withdrawal. `write_off`: funds
        /// were stolen, or their issuer destroyed them. `overdraft_covered`: funds that were no longer locked
        /// repaid an overdraft.
        purpose: PostingPurpose [filterable],
        /// The external ID of the withdrawal or book transfer.
        external_id: Option<Label> [example("withdrawal-4711"), filterable],
        /// The on-chain transaction of the deposit or the transfer, without `0x`.
        txid: Option<Txid>,
        /// The deposit that was credited or reverted.
        deposit: Option<DepositId> [filterable],
        /// The transaction that was paid or reverted.
        transaction: Option<TransferId> [filterable],
        /// The book transfer that was posted.
        book_transfer: Option<ProposalId>,
        /// The approval request of the book transfer or write-off.
        proposal: Option<ProposalId> [filterable],
        /// When the object last changed.
        updated_at: Timestamp,
        /// The position of the last log entry that changed the object.
        log_position: u64,
    }
}

one_of! {
    /// Why an account's balance changed.
    pub enum PostingPurpose {
        Deposit = "deposit",
        Withdrawal = "withdrawal",
        NetworkFee = "network_fee",
        ServiceFee = "service_fee",
        BookTransfer = "book_transfer",
        Reversal = "reversal",
        WriteOff = "write_off",
        OverdraftCovered = "overdraft_covered",
    }
}

/// Clients with their due diligence status. A client's row is created by the first event that
/// refers to it.
pub static CLIENTS: Projection = Projection {
    name: "clients",
    row: "client",
    description: "Clients of the institution. The log contains no personal names.",
    key: &[ClientRow::client.name],
    owner: Some(Owner::Client),
    columns: ClientRow::COLUMNS,
};

row! {
    /// A row of [`CLIENTS`].
    pub struct ClientRow in CLIENTS {
        /// The client's ID.
        client: ClientId [found_by(Lookup::ShortId), filterable],
        /// The client's ID in the institution's own systems. Null if it was created with its first
        /// account.
        external_id: Option<Label> [example("user-17"), filterable],
        /// What users call the client.
        label: Option<Label> [example("Example Ltd"), found_by(Lookup::Part), sortable],
        /// Its first 20 earlier labels, which searches also match. Null if it never had another.
        former_labels: Option<Vec<Label>> [example(r#"["Example GmbH"]"#), found_by(Lookup::Part)],
        /// When the client was created.
        created_at: Timestamp [found_by(Lookup::Days)],
        /// The kind of all its accounts. `house`: this ID is the institution itself. Null until it
        /// is created or has an account.
        kind: Option<AccountKind> [filterable],
        /// Which wallets hold its funds. `omnibus` (the default): those that clients share. `house`:
        /// those with only the institution's own funds. `dedicated`: wallets of its own.
        pool: PoolKind [filterable],
        /// The result of due diligence. `pending`: there is none yet, which restricts the client
        /// only if the policy requires one. `active`: it has passed. `closed`: the relationship has
        /// ended.
        status: ClientState [filterable],
        /// The client's class, to which rules of the policy can apply.
        class: Option<Label> [example("basic"), filterable],
        /// When the client must be reviewed. From then on, new transfers are refused.
        review_by: Option<Timestamp>,
        /// When the relationship ended.
        left_at: Option<Timestamp>,
        /// How many accounts the client has.
        account_count: u64 [
            computed("SELECT count(*) FROM accounts WHERE accounts.client = clients.client")
        ],
        /// The `asset` and the `total` of each account that is neither empty nor restricted.
        totals: Vec<(Asset, Amount)> [
            example(r#"[["litecoin-regtest/ltc","50000000"]]"#),
            computed("SELECT json_group_array(json_array(asset, total)) FROM accounts
             WHERE accounts.client = clients.client AND total <> '0' AND NOT restricted")
        ],
        /// When the object last changed.
        updated_at: Timestamp,
        /// The position of the last log entry that changed the object.
        log_position: u64,
    }
}

one_of! {
    /// The result of a client's due diligence.
    pub enum ClientState {
        Pending = "pending",
        Active = "active",
        Closed = "closed",
    }
}

/// Withdrawals and book transfers that repeat an external ID under another order date.
pub static REPEATED_ORDERS: Projection = Projection {
    name: "repeated_orders",
    row: "repeated_order",
    description: "Transactions and book transfers that reuse the external ID of an earlier one, which an \
                  honest server never accepts.",
    key: &[RepeatedOrderRow::position.name],
    owner: None,
    columns: RepeatedOrderRow::COLUMNS,
};

row! {
    /// A row of [`REPEATED_ORDERS`].
    pub struct RepeatedOrderRow in REPEATED_ORDERS {
        /// The ID of the later transaction or book transfer.
        repetition: Uuid,
        /// The ID of the first one with this external ID.
        original: Uuid,
        /// When the later one was recorded.
        repeated_at: Timestamp,
    }
}
