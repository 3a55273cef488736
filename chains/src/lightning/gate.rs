//! The messages between the server and the gate, as JSON over HTTP.
//!
//! The gate numbers everything that changes what its node has: payments that arrived, and orders that are done. To
//! the server these events are blocks with one entry each. Their hash is the preimage of the payment, by which
//! anybody can verify that it was made, or the Bitcoin transaction.

use serde::{Deserialize, Serialize};
use strongroom_domain::{Address, Amount, BlockHash, Timestamp, deposit::BlockRef};

/// Returned by `GET /status`. Amounts are in satoshis.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GateStatus {
    /// The chain under the node's channels, as in the CAIP-2 id of its network.
    pub chain: String,
    /// The own address of the wallet whose orders the gate carries out.
    pub wallet: Address,
    /// The node's public key.
    pub node: Address,
    /// The Bitcoin address by which the node gets more funds.
    pub funding: Address,
    /// The gate's clock.
    pub now: Timestamp,
    /// The newest event.
    pub last: BlockRef,
    /// The amount that the node's channels can pay now.
    pub can_send: Amount,
    pub can_receive: Amount,
}

/// Returned by `GET /events/{number}`. Their numbers begin at 1.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GateEvent {
    pub at: BlockRef,
    /// The hash of the event before.
    pub previous: BlockHash,
    /// `None` if an order is done.
    pub arrival: Option<GateDeposit>,
}

/// Event 0, before which nothing has happened.
pub fn beginning() -> BlockRef {
    BlockRef { height: 0, hash: "0".repeat(64).into() }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GateDeposit {
    /// The wallet's address for which the invoice was made, or the own one for a transaction that paid the node.
    pub to: Address,
    pub amount: Amount,
    /// The payment hash, or the output `txid:vout`.
    pub place: String,
}

/// Returned by `POST /orders`, whose body is the signed order, and by `GET /orders/{id}`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum InstructionProgress {
    /// The gate never had this order.
    Unknown,
    /// It can still take effect.
    Pending {
        /// The reason for waiting, with the latest time at which it ends.
        waits_for: String,
        /// The step that an officer must take, because lnd won't end the order by itself.
        action: Option<String>,
    },
    Done {
        at: BlockRef,
        /// The fee for routing, or for the Bitcoin transaction.
        cost: Amount,
    },
    /// The order has had no effect so far. If it is submitted again before it expires, the gate tries again.
    Failed { reason: InstructionFailure, message: String },
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum InstructionFailure {
    /// The time in the order is over, so it never takes effect.
    Expired,
    /// The node's channels can't pay so much now.
    Capacity,
    /// No route to the payee within the highest fee, or an error that may pass.
    NoRoute,
    /// The order or what it names is invalid.
    Invalid,
}

/// The body of `POST /invoices`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct InvoiceRequest {
    /// The client's address at the wallet.
    pub to: Address,
    pub amount: Amount,
}

/// Returned by `POST /invoices`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CreatedInvoice {
    pub invoice: String,
    pub expires_at: Timestamp,
}

/// Returned by `GET /funds`. Amounts are in satoshis.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GateFunds {
    /// The last event that is included.
    pub at: BlockRef,
    /// Everything that the node has, without what rounding has left over.
    pub total: Amount,
    /// The part of `total` that is in channels.
    pub in_channels: Amount,
    /// The part that comes back from channels that were closed.
    pub in_limbo: Amount,
}
