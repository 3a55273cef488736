//! The types of API objects. Changing a field here changes the public API.

use super::{
    Field, ItemType, ObjectType,
    Unit::{Asset, Currency, NativeAsset},
};
use crate::{
    ACCOUNTS, ADDRESSES, BOOK_TRANSFERS, CLIENTS, DEPOSITS, POSTINGS, PROPOSALS, TRANSFERS, WALLETS,
};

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
];

const UPDATED_AT: Field = Field::new(super::UPDATED_AT.name);
const LOG_POSITION: Field = Field::new(super::LOG_POSITION.name);

/// The `client` object.
pub static CLIENT: ObjectType = ObjectType {
    name: "client",
    description: "A client of the institution. It owns one account for each asset.",
    projection: &CLIENTS,
    fields: &[
        Field::renamed("id", "client"),
        Field::new("external_id"),
        Field::renamed("state", "status"),
        Field::new("kind"),
        Field::new("label"),
        Field::new("former_labels"),
        Field::new("class"),
        Field::new("review_by"),
        Field::renamed("closed_at", "left_at"),
        Field::new("created_at"),
        UPDATED_AT,
        LOG_POSITION,
    ],
    event_type: Some("client.updated"),
};

/// The `account` object. It has no events of its own: postings report changes to its balance.
pub static ACCOUNT: ObjectType = ObjectType {
    name: "account",
    description: "A client's balance in one asset.",
    projection: &ACCOUNTS,
    fields: &[
        Field::renamed("id", "account"),
        Field::renamed("client_id", "client"),
        Field::new("kind"),
        Field::new("restricted"),
        Field::new("label"),
        Field::new("former_labels"),
        Field::new("asset"),
        Field::amount("total", Asset),
        Field::amount("available", Asset),
        Field::amount("locked", Asset),
        Field::amount("frozen", Asset),
        Field::amount("overdraft", Asset),
        Field::renamed("created_at", "opened_at"),
        UPDATED_AT,
        LOG_POSITION,
    ],
    event_type: None,
};

/// The `wallet` object.
pub static WALLET: ObjectType = ObjectType {
    name: "wallet",
    description: "An omnibus wallet: one key on one network, with all of its addresses.",
    projection: &WALLETS,
    fields: &[
        Field::renamed("id", "wallet"),
        Field::new("state"),
        Field::new("label"),
        Field::new("network"),
        Field::new("tier"),
        Field::renamed("key_id", "key"),
        Field::renamed("approval_id", "proposal"),
        Field::renamed("successor_id", "successor"),
        Field::renamed("original_id", "original"),
        Field::new("failure"),
        Field::new("created_at"),
        UPDATED_AT,
        LOG_POSITION,
    ],
    event_type: Some("wallet.updated"),
};

/// The `address` object.
pub static ADDRESS: ObjectType = ObjectType {
    name: "address",
    description: "A deposit address or change address of a wallet.",
    projection: &ADDRESSES,
    fields: &[
        Field::new("id"),
        Field::new("address"),
        Field::renamed("wallet_id", "wallet"),
        Field::renamed("client_id", "client"),
        Field::renamed("account_id", "account"),
        Field::new("branch"),
        Field::new("path"),
        Field::new("used"),
        Field::new("beyond_gap"),
        Field::renamed("created_at", "derived_at"),
        UPDATED_AT,
        LOG_POSITION,
    ],
    event_type: None,
};

/// The `deposit` object.
pub static DEPOSIT: ObjectType = ObjectType {
    name: "deposit",
    description: "A payment to one of the institution's addresses.",
    projection: &DEPOSITS,
    fields: &[
        Field::renamed("id", "deposit"),
        Field::new("state"),
        Field::renamed("client_id", "client"),
        Field::renamed("account_id", "account"),
        Field::renamed("wallet_id", "wallet"),
        Field::new("asset"),
        Field::amount("amount", Asset),
        Field::amount("value", Currency),
        Field::new("currency"),
        Field::new("address"),
        Field::new("source_addresses"),
        Field::new("origin"),
        Field::new("txid"),
        Field::renamed("index", "output_index"),
        Field::new("locator"),
        Field::new("block_height"),
        Field::new("block_hash"),
        Field::new("attestations"),
        Field::renamed("created_at", "seen_at"),
        UPDATED_AT,
        LOG_POSITION,
    ],
    event_type: Some("deposit.updated"),
};

/// The `transaction` object, which is a transfer in the log.
pub static TRANSACTION: ObjectType = ObjectType {
    name: "transaction",
    description: "A withdrawal, a contract call, or an internal transfer such as a sweep.",
    projection: &TRANSFERS,
    fields: &[
        Field::renamed("id", "transaction"),
        Field::new("type"),
        Field::new("state"),
        Field::new("external_id"),
        Field::new("order_date"),
        Field::renamed("client_id", "client"),
        Field::renamed("account_id", "account"),
        Field::renamed("wallet_id", "wallet"),
        Field::renamed("approval_id", "proposal"),
        Field::renamed("recovery_approval_id", "recovery_proposal"),
        Field::new("network"),
        Field::new("asset"),
        Field::amount("amount", Asset),
        Field::amount("paid", Asset),
        Field::amount("value", Currency),
        Field::new("currency"),
        Field::new("destination"),
        Field::new("invoice"),
        Field::new("call"),
        Field::amount("max_fee", NativeAsset),
        Field::amount("requested_max_fee", NativeAsset),
        Field::amount("fee", NativeAsset),
        Field::renamed("fee_account_id", "fee_account"),
        Field::new("subtract_fee"),
        Field::new("priority"),
        Field::new("requested_priority"),
        Field::new("auto_sign"),
        Field::renamed("batch_id", "batch"),
        Field::new("txid"),
        Field::new("block_height"),
        Field::new("block_hash"),
        Field::new("attestations"),
        Field::renamed("failure_code", "code"),
        Field::renamed("failure", "reason"),
        Field::renamed("initiator_id", "initiator"),
        Field::new("expires_at"),
        Field::new("approved_at"),
        Field::new("released_at"),
        Field::new("finalized_at"),
        Field::renamed("created_at", "requested_at"),
        UPDATED_AT,
        LOG_POSITION,
    ],
    event_type: Some("transaction.updated"),
};

static LEG: ItemType = ItemType {
    name: "Leg",
    description: "One account's part in a book transfer.",
    fields: &[
        Field::renamed("account_id", "account"),
        Field::new("asset"),
        Field::amount("amount", Asset),
    ],
};

/// The `book_transfer` object.
pub static BOOK_TRANSFER: ObjectType = ObjectType {
    name: "book_transfer",
    description: "An off-chain transfer between accounts. All of its legs are posted together, or none.",
    projection: &BOOK_TRANSFERS,
    fields: &[
        Field::renamed("id", "book_transfer"),
        Field::new("state"),
        Field::new("external_id"),
        Field::new("order_date"),
        Field::renamed("approval_id", "proposal"),
        Field::list("from", &LEG),
        Field::list("to", &LEG),
        Field::renamed("failure_code", "code"),
        Field::new("failure"),
        Field::renamed("initiator_id", "initiator"),
        Field::new("expires_at"),
        Field::new("created_at"),
        UPDATED_AT,
        LOG_POSITION,
    ],
    event_type: Some("book_transfer.updated"),
};

static VOTE: ItemType = ItemType {
    name: "Vote",
    description: "A vote, signed with the approver's own key.",
    fields: &[
        Field::renamed("approver_id", "approver"),
        Field::new("vote"),
        Field::new("auto_approver"),
        Field::new("key"),
        Field::new("signature"),
        Field::new("bulk_size"),
        Field::renamed("created_at", "voted_at"),
        LOG_POSITION,
    ],
};

/// The `approval` object, which is a proposal in the log.
pub static APPROVAL: ObjectType = ObjectType {
    name: "approval",
    description: "An approval request: something that takes effect only if a quorum signs for it.",
    projection: &PROPOSALS,
    fields: &[
        Field::renamed("id", "proposal"),
        Field::new("kind"),
        Field::new("state"),
        Field::new("subject"),
        Field::renamed("transaction_id", "transaction"),
        Field::renamed("client_id", "client"),
        Field::renamed("wallet_id", "wallet"),
        Field::new("external_id"),
        Field::new("asset"),
        Field::amount("amount", Asset),
        Field::amount("value", Currency),
        Field::new("currency"),
        Field::new("destination"),
        Field::renamed("initiator_id", "initiator"),
        Field::new("approvals_needed"),
        Field::renamed("approver_ids", "group"),
        Field::new("quorums"),
        Field::new("vote_count"),
        Field::list("votes", &VOTE),
        Field::new("policy_version"),
        Field::new("delay_s"),
        Field::new("leaf"),
        Field::renamed("failure", "reason"),
        Field::new("expires_at"),
        Field::renamed("created_at", "opened_at"),
        UPDATED_AT,
        LOG_POSITION,
    ],
    event_type: Some("approval.updated"),
};

/// The `posting` object.
pub static POSTING: ObjectType = ObjectType {
    name: "posting",
    description: "A change of an account's balance. It is immutable: a reorg adds a reversal.",
    projection: &POSTINGS,
    fields: &[
        Field::renamed("id", "posting"),
        Field::new("purpose"),
        Field::renamed("client_id", "client"),
        Field::renamed("account_id", "account"),
        Field::new("account_kind"),
        Field::new("restricted"),
        Field::new("asset"),
        Field::amount("received", Asset),
        Field::amount("paid", Asset),
        Field::amount("fee", Asset),
        Field::amount("balance", Asset),
        Field::amount("overdraft", Asset),
        Field::new("external_id"),
        Field::renamed("deposit_id", "deposit"),
        Field::renamed("transaction_id", "transaction"),
        Field::renamed("book_transfer_id", "book_transfer"),
        Field::renamed("approval_id", "proposal"),
        Field::renamed("created_at", "time"),
        UPDATED_AT,
        LOG_POSITION,
    ],
    event_type: Some("posting.created"),
};
