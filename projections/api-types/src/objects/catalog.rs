//! The types of API objects. Changing a field here changes the public API.
//!
//! `object!` declares an object as a selection of a row's columns. In it, `= column` names the
//! source column, and `[name: Unit]` adds the amount in whole units. An object's `unverified` part
//! holds the row's *live columns*, which the server computes on each read and which don't follow
//! from the log.

use crate::{
    ACCOUNTS, ADDRESSES, AccountRow, AddressRow, ApprovalState, BOOK_TRANSFERS, BookTransferRow,
    BookTransferState, CLIENTS, ClientRow, ClientState, DEPOSITS, DepositOriginKind, DepositRow,
    DepositState, ItemType, LegRow, ObjectType, POSTINGS, PROPOSALS, PostingPurpose, PostingRow,
    ProposalRow, RenderedReason, TRANSFERS, TransferRow, TransferState, TransferType, VoteRow,
    WALLETS, WalletRow, WalletState, WalletStop, typed::object,
};
use crate::{
    FreezeState, POLICY_CHANGES, PolicyChangeRow, RESTRICTIONS, RestrictionKind, RestrictionRow,
    RestrictionScope,
};
use std::collections::BTreeSet;
use strongroom_domain::{
    self as domain, AccountId, Amount, Asset, AssetAmounts, BlockHash, Branch, Bytes, ClientId,
    Date, DepositId, Digest, ErrorCode, FreezeId, KeyId, Network, Pool, PoolKind, Priority,
    ProposalId, Timestamp, TransferId, Txid, UserId, WalletId,
    account::AccountKind,
    call::Call,
    policy::{Label, Quorums},
    proposal::Subject,
    wallet::Tier,
};
use uuid::Uuid;

/// Every API object type.
pub static OBJECT_TYPES: &[&ObjectType] = &[
    &CLIENT,
    &ACCOUNT,
    &WALLET,
    &ADDRESS,
    &DEPOSIT,
    &TRANSACTION,
    &BOOK_TRANSFER,
    &APPROVAL,
    &POSTING,
    &RESTRICTION,
    &POLICY_CHANGE,
];

/// The `client` object.
pub static CLIENT: ObjectType = ObjectType {
    name: "client",
    description: "A client of the institution. It owns one account for each asset.",
    projection: &CLIENTS,
    fields: Client::FIELDS,
    unverified: &[],
    event_type: Some("client.updated"),
};

object! {
    /// A client of the institution. It owns one account for each asset.
    pub struct Client from ClientRow as CLIENT {
        id: ClientId = client,
        external_id: Option<Label>,
        state: ClientState = status,
        kind: Option<AccountKind>,
        pool: PoolKind,
        label: Option<Label>,
        former_labels: Option<Vec<Label>>,
        class: Option<Label>,
        review_by: Option<Timestamp>,
        closed_at: Option<Timestamp> = left_at,
        created_at: Timestamp,
        updated_at: Timestamp,
        log_position: u64,
    }
}

/// The `account` object. It has no events of its own: postings report changes to its balance.
pub static ACCOUNT: ObjectType = ObjectType {
    name: "account",
    description: "A client's balance in one asset.",
    projection: &ACCOUNTS,
    fields: Account::FIELDS,
    unverified: &[],
    event_type: None,
};

object! {
    /// A client's balance in one asset.
    pub struct Account from AccountRow as ACCOUNT {
        id: AccountId = account,
        client_id: ClientId = client,
        kind: AccountKind,
        restricted: bool,
        label: Option<Label>,
        former_labels: Option<Vec<Label>>,
        asset: Asset,
        total: Amount [total_decimal: Asset],
        available: Amount [available_decimal: Asset],
        locked: Amount [locked_decimal: Asset],
        frozen: Amount [frozen_decimal: Asset],
        disputed: Amount [disputed_decimal: Asset],
        overdraft: Amount [overdraft_decimal: Asset],
        created_at: Timestamp = opened_at,
        updated_at: Timestamp,
        log_position: u64,
    }
}

/// The `wallet` object.
pub static WALLET: ObjectType = ObjectType {
    name: "wallet",
    description: "An omnibus wallet: one key on one network, with all of its addresses.",
    projection: &WALLETS,
    fields: Wallet::FIELDS,
    unverified: WalletUnverified::FIELDS,
    event_type: Some("wallet.updated"),
};

object! {
    /// An omnibus wallet: one key on one network, with all of its addresses.
    pub struct Wallet from WalletRow as WALLET {
        id: WalletId = wallet,
        state: WalletState,
        label: Option<Label>,
        network: Network,
        tier: Tier,
        pool: Pool,
        key_id: KeyId = key,
        approval_id: Option<ProposalId> = proposal,
        successor_id: Option<WalletId> = successor,
        original_id: Option<WalletId> = original,
        failure: Option<RenderedReason>,
        created_at: Timestamp,
        updated_at: Timestamp,
        log_position: u64,
    }
    unverified: WalletUnverified
}

object! {
    /// The live columns of [`Wallet`].
    pub struct WalletUnverified from WalletRow {
        stopped: Option<WalletStop>,
        state_reason: Option<RenderedReason>,
        left_behind: Option<AssetAmounts>,
    }
}

/// The `address` object.
pub static ADDRESS: ObjectType = ObjectType {
    name: "address",
    description: "A deposit address or change address of a wallet.",
    projection: &ADDRESSES,
    fields: Address::FIELDS,
    unverified: AddressUnverified::FIELDS,
    event_type: None,
};

object! {
    /// A deposit address or change address of a wallet.
    pub struct Address from AddressRow as ADDRESS {
        id: Uuid,
        address: domain::Address,
        wallet_id: WalletId = wallet,
        client_id: Option<ClientId> = client,
        account_id: Option<AccountId> = account,
        branch: Branch,
        path: String,
        used: bool,
        beyond_gap: bool,
        created_at: Timestamp = derived_at,
        updated_at: Timestamp,
        log_position: u64,
    }
    unverified: AddressUnverified
}

object! {
    /// The live columns of [`Address`].
    pub struct AddressUnverified from AddressRow {
        full_path: String,
        invoice: Option<String>,
        invoice_expires_at: Option<Timestamp>,
    }
}

/// The `deposit` object.
pub static DEPOSIT: ObjectType = ObjectType {
    name: "deposit",
    description: "A payment to one of the institution's addresses.",
    projection: &DEPOSITS,
    fields: Deposit::FIELDS,
    unverified: DepositUnverified::FIELDS,
    event_type: Some("deposit.updated"),
};

object! {
    /// A payment to one of the institution's addresses.
    pub struct Deposit from DepositRow as DEPOSIT {
        id: DepositId = deposit,
        state: DepositState,
        disputed: bool,
        client_id: ClientId = client,
        account_id: AccountId = account,
        wallet_id: WalletId = wallet,
        asset: Asset,
        amount: Amount [amount_decimal: Asset],
        value: Option<Amount> [value_decimal: Currency],
        currency: Option<Label>,
        address: domain::Address,
        source_addresses: Option<BTreeSet<domain::Address>>,
        origin: DepositOriginKind,
        txid: Option<Txid>,
        index: Option<u32> = output_index,
        locator: String,
        block_height: u64,
        block_hash: BlockHash,
        attestations: usize,
        created_at: Timestamp = seen_at,
        updated_at: Timestamp,
        log_position: u64,
    }
    unverified: DepositUnverified
}

object! {
    /// The live columns of [`Deposit`].
    pub struct DepositUnverified from DepositRow {
        state_reason: Option<RenderedReason>,
        confirmations: Option<u64> = confirmations_so_far,
        required_confirmations: Option<u64> = confirmations_needed,
        confirmed_in_s: Option<u64>,
    }
}

/// The `transaction` object, which is a transfer in the log.
pub static TRANSACTION: ObjectType = ObjectType {
    name: "transaction",
    description: "A withdrawal, a contract call, or an internal transfer such as a sweep.",
    projection: &TRANSFERS,
    fields: Transaction::FIELDS,
    unverified: TransactionUnverified::FIELDS,
    event_type: Some("transaction.updated"),
};

object! {
    /// A withdrawal, a contract call, or an internal transfer such as a sweep.
    pub struct Transaction from TransferRow as TRANSACTION {
        id: TransferId = transaction,
        r#type: TransferType,
        state: TransferState,
        awaiting_liquidity: bool,
        external_id: Option<Label>,
        order_date: Option<Date>,
        client_id: Option<ClientId> = client,
        account_id: Option<AccountId> = account,
        wallet_id: WalletId = wallet,
        to_wallet_id: Option<WalletId> = to_wallet,
        approval_id: Option<ProposalId> = proposal,
        recovery_approval_id: Option<ProposalId> = recovery_proposal,
        network: Network,
        asset: Asset,
        amount: Amount [amount_decimal: Asset],
        paid: Option<Amount> [paid_decimal: Asset],
        service_fee: Option<Amount> [service_fee_decimal: Asset],
        charged_service_fee: Option<Amount> [charged_service_fee_decimal: Asset],
        value: Option<Amount> [value_decimal: Currency],
        currency: Option<Label>,
        destination: domain::Address,
        invoice: Option<String>,
        call: Option<Call>,
        max_fee: Amount [max_fee_decimal: NativeAsset],
        requested_max_fee: Amount [requested_max_fee_decimal: NativeAsset],
        fee: Option<Amount> [fee_decimal: NativeAsset],
        fee_account_id: Option<AccountId> = fee_account,
        subtract_fee: bool,
        priority: Priority,
        requested_priority: Priority,
        auto_sign: bool,
        batch_id: Option<TransferId> = batch,
        txid: Option<Txid>,
        block_height: Option<u64>,
        block_hash: Option<BlockHash>,
        attestations: usize,
        failure_code: Option<ErrorCode> = code,
        failure: Option<RenderedReason> = reason,
        initiator_id: Option<UserId> = initiator,
        expires_at: Option<Timestamp>,
        approved_at: Option<Timestamp>,
        released_at: Option<Timestamp>,
        finalized_at: Option<Timestamp>,
        created_at: Timestamp = requested_at,
        updated_at: Timestamp,
        log_position: u64,
    }
    unverified: TransactionUnverified
}

object! {
    /// The live columns of [`Transaction`].
    pub struct TransactionUnverified from TransferRow {
        state_reason: Option<RenderedReason>,
        allowance_state_reason: Option<RenderedReason>,
        confirmations: Option<u64> = confirmations_so_far,
        required_confirmations: Option<u64> = confirmations_needed,
        confirmed_in_s: Option<u64>,
    }
}

static LEG: ItemType = ItemType {
    name: "Leg",
    description: "One account's part in a book transfer.",
    fields: Leg::FIELDS,
};

object! {
    /// One account's part in a book transfer.
    pub struct Leg from LegRow {
        account_id: AccountId = account,
        asset: Asset,
        amount: Amount [amount_decimal: Asset],
    }
}

/// The `book_transfer` object.
pub static BOOK_TRANSFER: ObjectType = ObjectType {
    name: "book_transfer",
    description: "An off-chain transfer between accounts. All of its legs are posted together, or none.",
    projection: &BOOK_TRANSFERS,
    fields: BookTransfer::FIELDS,
    unverified: &[],
    event_type: Some("book_transfer.updated"),
};

object! {
    /// An off-chain transfer between accounts. All of its legs are posted together, or none.
    pub struct BookTransfer from BookTransferRow as BOOK_TRANSFER {
        id: ProposalId = book_transfer,
        state: BookTransferState,
        external_id: Label,
        order_date: Date,
        approval_id: Option<ProposalId> = proposal,
        from: Vec<Leg> { LEG },
        to: Vec<Leg> { LEG },
        failure_code: Option<ErrorCode> = code,
        failure: Option<RenderedReason>,
        initiator_id: UserId = initiator,
        expires_at: Option<Timestamp>,
        created_at: Timestamp,
        updated_at: Timestamp,
        log_position: u64,
    }
}

static VOTE: ItemType = ItemType {
    name: "Vote",
    description: "A vote, signed with the approver's own key.",
    fields: Vote::FIELDS,
};

object! {
    /// A vote, signed with the approver's own key.
    pub struct Vote from VoteRow {
        approver_id: UserId = approver,
        vote: domain::approval_message::Vote,
        auto_approver: bool,
        key: Bytes,
        signature: Bytes,
        bulk_size: Option<usize>,
        created_at: Timestamp = voted_at,
        log_position: u64,
    }
}

/// The `approval` object, which is a proposal in the log.
pub static APPROVAL: ObjectType = ObjectType {
    name: "approval",
    description: "An approval request: something that takes effect only if a quorum signs for it.",
    projection: &PROPOSALS,
    fields: Approval::FIELDS,
    unverified: ApprovalUnverified::FIELDS,
    event_type: Some("approval.updated"),
};

object! {
    /// An approval request: something that takes effect only if a quorum signs for it.
    pub struct Approval from ProposalRow as APPROVAL {
        id: ProposalId = proposal,
        kind: String,
        state: ApprovalState,
        subject: Subject,
        transaction_id: Option<TransferId> = transaction,
        client_id: Option<ClientId> = client,
        wallet_id: Option<WalletId> = wallet,
        external_id: Option<Label>,
        asset: Option<Asset>,
        amount: Option<Amount> [amount_decimal: Asset],
        value: Option<Amount> [value_decimal: Currency],
        currency: Option<Label>,
        destination: Option<domain::Address>,
        initiator_id: UserId = initiator,
        approvals_needed: u64,
        approver_ids: Vec<UserId> = group,
        quorums: Quorums,
        vote_count: u64,
        votes: Vec<Vote> { VOTE },
        policy_version: u32,
        delay_s: u64,
        leaf: Digest,
        leaf_position: u64,
        failure: Option<RenderedReason> = reason,
        expires_at: Timestamp,
        created_at: Timestamp = opened_at,
        updated_at: Timestamp,
        log_position: u64,
    }
    unverified: ApprovalUnverified
}

object! {
    /// The live columns of [`Approval`].
    pub struct ApprovalUnverified from ProposalRow {
        lapsed_voter_ids: Vec<UserId> = lapsed_voters,
    }
}

/// The `posting` object.
pub static POSTING: ObjectType = ObjectType {
    name: "posting",
    description: "A change of an account's balance. It is immutable: a reorg adds a reversal.",
    projection: &POSTINGS,
    fields: Posting::FIELDS,
    unverified: &[],
    event_type: Some("posting.created"),
};

object! {
    /// A change of an account's balance. It is immutable: a reorg adds a reversal.
    pub struct Posting from PostingRow as POSTING {
        id: Uuid = posting,
        purpose: PostingPurpose,
        client_id: ClientId = client,
        account_id: AccountId = account,
        account_kind: AccountKind,
        restricted: bool,
        asset: Asset,
        received: Amount [received_decimal: Asset],
        paid: Amount [paid_decimal: Asset],
        fee: Amount [fee_decimal: Asset],
        service_fee: Amount [service_fee_decimal: Asset],
        balance: Amount [balance_decimal: Asset],
        overdraft: Amount [overdraft_decimal: Asset],
        value: Option<Amount> [value_decimal: Currency],
        currency: Option<Label>,
        external_id: Option<Label>,
        txid: Option<Txid>,
        deposit_id: Option<DepositId> = deposit,
        transaction_id: Option<TransferId> = transaction,
        book_transfer_id: Option<ProposalId> = book_transfer,
        approval_id: Option<ProposalId> = proposal,
        created_at: Timestamp = time,
        updated_at: Timestamp,
        log_position: u64,
    }
}

/// The `restriction` object.
pub static RESTRICTION: ObjectType = ObjectType {
    name: "restriction",
    description: "A freeze, an emergency halt, or the suspension of a user or service account.",
    projection: &RESTRICTIONS,
    fields: Restriction::FIELDS,
    unverified: &[],
    event_type: Some("restriction.updated"),
};

object! {
    /// A freeze, an emergency halt, or the suspension of a user or service account.
    pub struct Restriction from RestrictionRow as RESTRICTION {
        id: Uuid = restriction,
        kind: RestrictionKind,
        state: FreezeState,
        scope: RestrictionScope,
        wallet_id: Option<WalletId> = wallet,
        client_id: Option<ClientId> = client,
        network: Option<Network>,
        destination: Option<domain::Address>,
        user_id: Option<UserId> = user,
        freeze_id: Option<FreezeId> = freeze,
        created_at: Timestamp,
        updated_at: Timestamp,
        log_position: u64,
    }
}

/// The `policy_change` object. Only events carry it.
pub static POLICY_CHANGE: ObjectType = ObjectType {
    name: "policy_change",
    description: "A new version of the policy, which may have changed the assets and their limits.",
    projection: &POLICY_CHANGES,
    fields: PolicyChange::FIELDS,
    unverified: &[],
    event_type: Some("policy_change.created"),
};

object! {
    /// A new version of the policy, which may have changed the assets and their limits.
    pub struct PolicyChange from PolicyChangeRow as POLICY_CHANGE {
        id: Uuid = policy_change,
        version: u32,
        approval_id: Option<ProposalId> = proposal,
        created_at: Timestamp,
        updated_at: Timestamp,
        log_position: u64,
    }
}
