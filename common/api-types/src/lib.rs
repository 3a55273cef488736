//! The request bodies that both the API and the auto-approver parse.
//!
//! An auto-approver compares each proposal with the original request, as the institution's accounting system returns
//! it. Sharing these types makes a new field a compile error until that comparison covers it. Their doc comments are
//! part of the OpenAPI document.

use std::collections::BTreeMap;

use serde::Deserialize;
use strongroom_domain::{
    AccountId, Amount, Asset, ClientId, Date, Priority, WalletId, policy::Label,
};
use utoipa::ToSchema;

/// The transfer to request.
#[derive(Clone, Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RequestTransaction {
    /// The order's ID in your system, in 1 to 200 characters. The log keeps it forever, so it must not be personal
    /// data. It is unique per client: an identical request returns the original transaction, and a different one is
    /// refused with `external_id_conflict`.
    #[schema(value_type = String, example = "withdrawal-4711")]
    pub external_id: Label,
    /// The day of the order in UTC, at most five days ago. Default: today. Auto-approvers require it.
    #[schema(value_type = Option<String>, example = "2026-12-21")]
    pub order_date: Option<Date>,
    /// The client that pays, from its account in `asset`. Send this or `account_id`.
    #[schema(value_type = Option<uuid::Uuid>)]
    pub client_id: Option<ClientId>,
    /// The account that pays. Required if the client has several in `asset`, and by auto-approvers.
    #[schema(value_type = Option<uuid::Uuid>)]
    pub account_id: Option<AccountId>,
    /// The wallet that pays.
    #[schema(value_type = uuid::Uuid)]
    pub wallet_id: WalletId,
    /// What is paid: a network and a currency on it.
    #[schema(value_type = String, example = "litecoin-regtest/ltc")]
    pub asset: Asset,
    /// How much is paid, in the asset's base unit. Send this or `amount_decimal`. Auto-approvers require this one.
    #[schema(value_type = Option<String>, example = "50000000")]
    pub amount: Option<Amount>,
    /// How much is paid, in whole coins or tokens. More decimal places than the asset has are an error.
    #[schema(example = "0.5")]
    pub amount_decimal: Option<String>,
    /// Whether the network's fee comes out of `amount`, for example to pay out a whole balance. Default: the
    /// fee is added to it. On EVM networks, what the network doesn't take of the fee stays in the account.
    #[serde(default)]
    pub subtract_fee: bool,
    /// The address that is paid, or the payee's invoice on Lightning.
    pub destination: String,
    /// Calls a contract, which may take `amount` of `asset`. For a function that takes nothing, name 0 of the network's
    /// own currency.
    pub call: Option<RequestedCall>,
    /// The most that the network may take for the transfer, in the network's own currency. Default: three times the
    /// estimated fee, and with UTXOs at least a quarter of what the policy allows. Without an estimate: all of that. It
    /// is lowered to what the account has, and to the policy's limit.
    #[schema(value_type = Option<String>, example = "10000")]
    pub max_fee: Option<Amount>,
    /// An alternative to `max_fee`, in whole coins.
    #[schema(example = "0.0001")]
    pub max_fee_decimal: Option<String>,
    /// How quickly the transfer should confirm: `low`, `medium` (the default) or `high`. It sets the fee rate on
    /// networks with a fee market, always within `max_fee`.
    #[serde(default)]
    #[schema(value_type = String, example = "medium")]
    pub priority: Priority,
    /// The account that pays the network's fee. Default: the account that pays the amount, or for a token, the account that the policy
    /// names under `gas_station`. If it names none, and for a call: the account to which deposits at the wallet's address belong.
    #[schema(value_type = Option<uuid::Uuid>)]
    pub fee_account_id: Option<AccountId>,
    /// Whether signing starts by itself after the approval. Default: true. If false, it also waits for
    /// `POST /transactions/{id}/sign`.
    pub auto_sign: Option<bool>,
    /// How many seconds users have to vote. Default: the longest time that the policy allows.
    pub expires_in_s: Option<u64>,
}

/// A function of the contract at `destination`.
#[derive(Clone, Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RequestedCall {
    /// The function's name. If the allowlist has several with this name for the asset, or if auto-approvers approve: its
    /// whole text.
    #[schema(example = "exactInputSingle")]
    pub function: String,
    /// The values of its placeholders, by name, except `amount`, `token` and `wallet`. Amounts are in base units.
    #[serde(default)]
    pub values: BTreeMap<String, String>,
}

/// The book transfer to create. For each asset, both sides must add up to the same amount.
#[derive(Clone, Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateBookTransfer {
    /// The order's ID in your system, in 1 to 200 characters. The log keeps it forever, so it must not be personal
    /// data. It is unique among book transfers.
    #[schema(value_type = String, example = "trade-4711")]
    pub external_id: Label,
    /// The day of the order in UTC, at most five days ago. Default: today. Auto-approvers require it.
    #[schema(value_type = Option<String>, example = "2026-12-21")]
    pub order_date: Option<Date>,
    /// The accounts to debit.
    pub from: Vec<BookTransferLeg>,
    /// The accounts to credit. Both sides together can have 1,000 accounts, and none twice.
    pub to: Vec<BookTransferLeg>,
    /// How many seconds approvers have to vote. Default: the longest time that the policy allows.
    pub expires_in_s: Option<u64>,
}

/// One account's part in a book transfer.
#[derive(Clone, Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BookTransferLeg {
    /// The account.
    #[schema(value_type = uuid::Uuid)]
    pub account_id: AccountId,
    /// The amount in base units of the account's asset. Send this or `amount_decimal`. Auto-approvers require this one.
    #[schema(value_type = Option<String>, example = "50000000")]
    pub amount: Option<Amount>,
    /// The amount in whole coins or tokens.
    #[schema(example = "0.5")]
    pub amount_decimal: Option<String>,
}
