//! The JSON-over-HTTP protocol between the server and the Lightning *gate*, the service that fronts
//! the institution's lnd node and executes signed [instructions](super::GateInstruction). The wire
//! format calls instructions *orders*.
//!
//! The gate numbers its events, such as incoming payments and completed instructions.
//! `GET /events/{number}` returns one as a [`strongroom_domain::gate::SignedGateEvent`].

use serde::{Deserialize, Serialize};
use strongroom_domain::{Address, Amount, Bytes, Timestamp, TransferId, deposit::BlockRef};

/// The response to `GET /status`. Amounts are in satoshis.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GateStatus {
    /// The blockchain underlying the node's channels, as named in the network's CAIP-2 ID.
    pub chain: String,
    /// The omnibus address of the wallet whose instructions the gate executes.
    pub wallet: Address,
    /// The node's public key.
    pub node: Address,
    /// The Bitcoin address for funding the node.
    pub funding: Address,
    /// The gate's clock.
    pub now: Timestamp,
    /// The latest event.
    pub last: BlockRef,
    /// The channels' current outbound capacity.
    pub can_send: Amount,
    /// The channels' current inbound capacity.
    pub can_receive: Amount,
}

/// The response to `GET /info`, which is only for monitoring.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GateInfo {
    /// The gate's version.
    pub version: String,
    /// lnd's version, such as `0.18.3-beta`.
    pub lnd_version: String,
    /// lnd's TLS certificate (DER), which the gate pins.
    pub lnd_certificate: Bytes,
    /// When the gate's macaroon expires, if it was baked with a timeout.
    pub macaroon_expires_at: Option<Timestamp>,
}

/// The state of an instruction: the response to `POST /orders`, whose body is the signed
/// instruction, and to `GET /orders/{id}`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum InstructionProgress {
    /// The gate has never received this instruction.
    Unknown,
    /// The instruction can still take effect.
    Pending {
        /// What the instruction is waiting for, including the latest time at which the wait ends.
        waits_for: String,
        /// The manual step required, if lnd won't resolve the instruction by itself.
        action: Option<String>,
    },
    /// The instruction has taken effect.
    Done {
        /// The event that records its completion.
        at: BlockRef,
        /// The routing fee or on-chain fee, in satoshis.
        cost: Amount,
    },
    /// The instruction has had no effect so far. The gate retries it if it is resubmitted before it
    /// expires.
    Failed {
        /// The category of the failure.
        reason: InstructionFailure,
        /// A human-readable explanation.
        message: String,
    },
}

/// Why the gate couldn't execute an instruction.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum InstructionFailure {
    /// The instruction's deadline has passed, so it will never take effect.
    Expired,
    /// The node's channels currently lack the outbound capacity.
    Capacity,
    /// There is no route to the recipient within the max fee, or a possibly transient error
    /// occurred.
    NoRoute,
    /// The instruction, or something that it refers to, is invalid.
    Invalid,
}

/// The body of `POST /failures`, which asks the gate to end a transfer without a payment. The
/// response is its latest event's number and hash.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FailureRequest {
    /// The transfer, whose instructions must all have expired.
    pub transfer: TransferId,
    /// The number of the last event in the log. If a later one reports the failure already, the gate
    /// adds none.
    pub after: u64,
}

/// The body of `POST /invoices`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct InvoiceRequest {
    /// The client's deposit address in the wallet. It becomes the invoice's description.
    pub to: Address,
    /// The amount to request, in satoshis.
    pub amount: Amount,
}

/// The response to `POST /invoices`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CreatedInvoice {
    /// The encoded invoice (BOLT 11).
    pub invoice: String,
    /// When the invoice expires.
    pub expires_at: Timestamp,
}

/// The node's balances: the response to `GET /funds`. Amounts are in satoshis.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GateFunds {
    /// The latest event that these balances reflect.
    pub at: BlockRef,
    /// The node's total balance, excluding rounding remainders.
    pub total: Amount,
    /// The part of `total` that is in channels.
    pub in_channels: Amount,
    /// The part that is still returning from closed channels.
    pub in_limbo: Amount,
}
