//! The response types that aren't projections. In JSON, IDs, amounts and times are strings.
//!
//! Those that Rust clients read are in [`strongroom_api_types::responses`]. The others are declared
//! here, and only serialized.

use serde::Serialize;
use strongroom_domain::{Amount, Asset, Timestamp, infallible_json, policy::LimitPer};
use strongroom_projections::Balance;
use strongroom_rpc::Liquidity;
use uuid::Uuid;

use crate::caller::{Caller, Credential};

/// The unit of a velocity limit that counts transfers.
pub const COUNT_UNIT: &str = "transfers";

/// A value in the log's own JSON format.
pub type Json = serde_json::Value;

pub use strongroom_api_types::{RenderedReason as Reason, responses::*, schemas::*};

/// Declares responses. `from` adds a conversion, whose fields have their source after `=`.
macro_rules! views {
    (@one $(#[$doc:meta])* $name:ident [] {
        $($(#[$field_doc:meta])* $field:ident: $kind:ty,)*
    }) => {
        $(#[$doc])*
        #[derive(Clone, Debug, serde::Serialize, utoipa::ToSchema)]
        pub struct $name { $($(#[$field_doc])* pub $field: $kind,)* }
    };
    (@one $(#[$doc:meta])* $name:ident [$row:ty, $source:ident] {
        $($(#[$field_doc:meta])* $field:ident: $kind:ty = $value:expr,)*
    }) => {
        views! { @one $(#[$doc])* $name [] { $($(#[$field_doc])* $field: $kind,)* } }

        impl From<$row> for $name {
            fn from($source: $row) -> Self {
                Self { $($field: $value,)* }
            }
        }
    };
    ($($(#[$doc:meta])* $name:ident $(from $row:ty as $source:ident)? { $($body:tt)* })*) => {$(
        views! { @one $(#[$doc])* $name [$($row, $source)?] { $($body)* } }
    )*};
}

/// Converts a value whose serialization can't fail to JSON.
pub(super) fn json(value: &impl Serialize) -> Json {
    infallible_json::to_value(value)
}

views! {
    /// A payment to a deposit address that is still in the mempool, and may never confirm.
    UnconfirmedDeposit {
        /// The ID that the deposit will have if this transaction confirms.
        id: Uuid,
        /// Always `unconfirmed_deposit`.
        #[schema(example = "unconfirmed_deposit")]
        object: &'static str,
        /// Always `unconfirmed`.
        #[schema(example = "unconfirmed")]
        state: String,
        /// The receiving wallet.
        wallet_id: Uuid,
        /// The account that owns the address.
        account_id: Uuid,
        /// The receiving address.
        address: String,
        /// The asset being paid.
        asset: String,
        /// The amount in base units.
        amount: String,
        /// The amount in whole coins.
        #[schema(example = "0.50000000")]
        amount_decimal: Option<String>,
        /// The output, as `txid:vout`.
        locator: String,
    }
    /// The usage of a velocity limit by one group of transfers.
    LimitUsed {
        /// The rule of the policy that sets the limit.
        rule: String,
        /// The length of the time window, in seconds. It ends now.
        window_s: u64,
        /// How transfers are grouped: by `wallet`, `client`, `destination` or `initiator`, or `all`
        /// together.
        #[schema(value_type = String)]
        per: LimitPer,
        /// The ID of the wallet, client or initiator, or the destination's address.
        subject: Option<String>,
        /// The subject's label.
        label: Option<String>,
        /// The usage within the window.
        #[schema(value_type = String)]
        used: Amount,
        /// The limit.
        #[schema(value_type = String)]
        max: Amount,
        /// The unit of `used` and `max`: base units of an asset, minor units of a currency, or
        /// `transfers`.
        unit: String,
        /// Whether `used` is too low, because some transfers have no price.
        is_incomplete: bool,
    }
    /// An object that matches a search.
    SearchResult {
        /// The object's type: `transaction`, `deposit`, `proposal`, `client`, `account`, `wallet`,
        /// `key`, `signer`, `freeze`, `destination`, `user` or `service_account`.
        kind: String,
        /// The object's ID, or a destination's address.
        id: String,
        /// The object's label. A transfer or a deposit has that of its client.
        label: Option<String>,
        /// The details of a transaction or deposit, if the caller may read it.
        #[serde(skip_serializing_if = "Option::is_none")]
        movement: Option<FoundMovement>,
    }
    /// A transaction or deposit among the results of a search.
    FoundMovement {
        /// The asset that it moves.
        #[schema(value_type = String)]
        asset: Asset,
        /// The amount in base units.
        #[schema(value_type = String, example = "50000000")]
        amount: Amount,
        /// The amount in whole units. Null for a token that the policy doesn't admit.
        #[schema(example = "0.5")]
        amount_decimal: Option<String>,
        /// The `state` of the transaction or deposit.
        #[schema(example = "confirmed")]
        state: String,
        /// When the transaction was requested, or the deposit was first seen.
        #[schema(value_type = String, example = "2026-01-31T12:00:00.000000Z")]
        created_at: Timestamp,
    }
    /// The status of reconciliation with the blockchains.
    ReconciliationStatus {
        /// Funds at our addresses that the ledger lacks and that couldn't be credited, at most
        /// 1,000 per network.
        surpluses: Vec<Surplus>,
        /// The networks that have a node, and the server's own projections.
        comparisons: Vec<Comparison>,
        /// The contracts that, since the server started, have paid our addresses in tokens that the
        /// policy doesn't admit, or in NFTs for which the client has no account. No account is
        /// credited. Most are spam or scams.
        ignored_tokens: Vec<IgnoredToken>,
        /// The service accounts that compare the log with chain nodes of their own.
        observers: Vec<ObserverStatus>,
        /// How far observers have scanned each network on which the policy requires them.
        scans: Vec<NetworkScan>,
        /// The networks on which the server can't read some blocks, so that deposits may be
        /// missing.
        unread_blocks: Vec<UnreadBlocks>,
    }
    /// Funds at one of our addresses that belong to no account.
    Surplus {
        /// The wallet that owns the address.
        wallet: String,
        /// The asset held.
        asset: String,
        /// The address that holds the funds.
        address: String,
        /// The UTXO as `txid:vout`, on networks that have them.
        #[schema(example = "6f1c0f5d0f7f6a5b8c9d2e3f4a5b6c7d8e9f0a1b2c3d4e5f60718293a4b5c6d7:0")]
        utxo: Option<String>,
        /// The amount in base units.
        amount: String,
        /// Why the funds weren't credited.
        reason: Reason,
    }
    /// A service account with the observer role.
    ObserverStatus {
        /// The service account's ID.
        service_account: String,
        /// The time of its latest attestation or scan in the log.
        #[schema(value_type = Option<String>)]
        last_entry_at: Option<Timestamp>,
    }
    /// Blocks that the server can't read.
    UnreadBlocks {
        /// The blocks' network.
        network: String,
        /// The number of blocks and the first of them, or what is wrong with the node.
        reason: Reason,
    }
    /// The block that the server will rescan.
    BlockQueued {
        /// The block's network.
        network: String,
        /// The block's height.
        height: u64,
    }
    /// A token that is ignored.
    IgnoredToken {
        /// The token's network.
        network: String,
        /// The token's contract.
        contract: String,
    }
    /// The reconciliation status of one network, or of the projections.
    Comparison {
        /// The network, or `read model` for the server's own projections.
        subject: String,
        /// When the server last compared it.
        #[schema(value_type = Option<String>)]
        compared_at: Option<Timestamp>,
        /// What the next comparison is waiting for, its progress, or why it is failing.
        state_reason: Option<Reason>,
        /// Whether the next comparison is failing.
        fails: bool,
    }
    /// The two sides of accounts in double-entry bookkeeping.
    Sides from strongroom_projections::Sides as sides {
        /// The sum of all debits.
        debits: String = sides.debits.to_string(),
        /// The sum of all credits.
        credits: String = sides.credits.to_string(),
    }
    /// The trial balance of an asset.
    TrialBalance from (Asset, Balance) as asset_balance {
        /// The asset.
        asset: String = asset_balance.0.to_string(),
        /// Whether total debits equal total credits. If not, the ledger is inconsistent.
        balanced: bool = asset_balance.1.all().debits == asset_balance.1.all().credits,
        /// The sums over all accounts.
        all: Sides = asset_balance.1.all().into(),
        /// What wallets hold: debits minus credits.
        custody: Sides = asset_balance.1.custody.into(),
        /// The part of `custody` that is in warm wallets.
        warm: Sides = asset_balance.1.warm.into(),
        /// The part of `custody` that is in cold wallets.
        cold: Sides = asset_balance.1.cold.into(),
        /// What clients are owed: credits minus debits.
        clients: Sides = asset_balance.1.clients.into(),
        /// The institution's own funds in house accounts: credits minus debits.
        house: Sides = asset_balance.1.house.into(),
        /// What clients owe after a reorg has reverted their deposits: debits minus credits.
        overdraft: Sides = asset_balance.1.overdraft.into(),
        /// Network fees that the institution paid itself: debits minus credits.
        fees: Sides = asset_balance.1.fees.into(),
    }
    /// What would happen if the transfer were requested now.
    TransferPreview {
        /// The error code with which the policy would deny the transfer. Null if it could be
        /// approved.
        code: Option<String>,
        /// Why the policy would deny the transfer.
        reason: Option<Reason>,
        /// The result of each rule of the policy, who would have to approve, and how long the
        /// transfer would wait.
        #[schema(value_type = Option<PolicyDecision>)]
        decision: Option<Json>,
        /// The maximum network fee at current rates, in base units of the native asset. Null if it
        /// can't be estimated now.
        #[schema(value_type = Option<String>, example = "1540")]
        fee: Option<Amount>,
        /// Why `fee` is null.
        fee_unknown_reason: Option<Reason>,
        /// The transfer's max fee: that of the request, or the one that the server would choose
        /// now.
        #[schema(value_type = String, example = "4620")]
        max_fee: Amount,
    }
    /// The counts of failed commands and requests.
    Failures {
        /// The failed commands since the server started, by cause.
        commands: Vec<FailedCommands>,
        /// The refused requests since the server started. GraphQL fields aren't counted.
        requests: Vec<RefusedRequests>,
    }
    /// The commands that failed for one cause.
    FailedCommands {
        /// The error code, or the kind of failure, such as `conflict`.
        code: String,
        /// The number of commands.
        count: u64,
    }
    /// Refused requests with the same HTTP status.
    RefusedRequests {
        /// The HTTP status, such as 401 for an unauthenticated caller or 403 for an unauthorized
        /// one.
        status: u16,
        /// The number of requests.
        count: u64,
    }
}

impl From<&Caller> for Me {
    fn from(caller: &Caller) -> Self {
        let (token, stepped_up_at) = match &caller.via {
            Credential::Token(id) => (Some(id.to_string()), None),
            Credential::Session { stepped_up_at } => (None, stepped_up_at.map(|at| at.to_string())),
            Credential::Guest | Credential::ServiceAccount { .. } => (None, None),
        };
        Self {
            via: caller.via.name().to_owned(),
            token,
            user: caller.user,
            roles: caller.roles.iter().copied().collect(),
            suspended: caller.suspended_roles.is_some(),
            stepped_up_at,
        }
    }
}

/// Converts what a Lightning node reports to its response.
pub(super) fn node_liquidity(liquidity: Liquidity) -> NodeLiquidity {
    let Liquidity { node, funding, total, in_channels, in_limbo, can_send, can_receive } =
        liquidity;
    let (node, funding) = (node.to_string(), funding.to_string());
    NodeLiquidity { node, funding, total, in_channels, in_limbo, can_send, can_receive }
}
