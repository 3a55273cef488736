//! The request bodies that both the API and the auto-approver parse.
//!
//! An auto-approver compares each proposal with the original request, as the institution's accounting system returns
//! it. Sharing these types makes a new field a compile error until that comparison covers it. Their doc comments are
//! part of the OpenAPI document.

use std::collections::BTreeMap;

use serde::Deserialize;
use strongroom_domain::{
    AccountId, Amount, Asset, Date, Priority, WalletId, policy::Label, proposal::Subject,
};
use utoipa::ToSchema;

/// The transfer to request.
#[derive(Clone, Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RequestTransaction {
    /// The order's number in your system, in 1 to 200 characters. The log keeps it for ever, so it must not name a
    /// person. An account can use it only once with the same `order_date`.
    #[schema(value_type = Option<String>, example = "withdrawal-4711")]
    pub external_id: Option<Label>,
    /// The day of the order in UTC, at most five days ago. Send it together with `external_id`.
    #[schema(value_type = Option<String>, example = "2026-12-21")]
    pub order_date: Option<Date>,
    /// The account that pays.
    #[schema(value_type = uuid::Uuid)]
    pub account: AccountId,
    /// The wallet that pays.
    #[schema(value_type = uuid::Uuid)]
    pub wallet: WalletId,
    /// What is paid: a network and a currency on it.
    #[schema(value_type = String, example = "litecoin-regtest/ltc")]
    pub asset: Asset,
    /// How much is paid, in the asset's smallest unit.
    #[schema(value_type = String, example = "50000000")]
    pub amount: Amount,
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
    /// How quickly the transfer should confirm: `low`, `medium` (the default) or `high`. It sets the fee rate on
    /// networks with a fee market, always within `max_fee`.
    #[serde(default)]
    #[schema(value_type = String, example = "medium")]
    pub priority: Priority,
    /// The account that pays the network's fee. Default: `account`, or for a token, the account that the policy
    /// names under `gas_station`. If it names none, and for a call: the account to which deposits at the wallet's address belong.
    #[schema(value_type = Option<uuid::Uuid>)]
    pub fee_account: Option<AccountId>,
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

/// The question, and how long users can vote on it.
#[derive(Clone, Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct OpenProposal {
    /// What the quorum should decide, as the log will contain it. Addresses can have their usual form. If a rotation's
    /// `fee_total` is 0, the server suggests one: twice what today's funds need if each transaction costs `max_fee`.
    /// The server also fills in the `content` of `confirm_on_chain`.
    #[schema(value_type = Object)]
    pub subject: Subject,
    /// How many seconds users have to vote. Default: the longest time that the policy allows.
    pub expires_in_s: Option<u64>,
}
