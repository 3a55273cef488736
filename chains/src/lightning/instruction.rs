//! Gate instructions, Lightning's equivalent of transactions.
//!
//! The *gate* is the service that fronts the institution's Lightning node. It executes only
//! instructions signed by the wallet's key. An instruction is encoded as canonical JSON, and its
//! signed form is a 64-byte Ed25519 signature followed by that JSON. The gate's API calls
//! instructions *orders*.

use crate::{DevicePublicKey, TransactionError, family::bad};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use strongroom_domain::{Address, Amount, Timestamp, TransferId, wallet::OutPoint};

/// The domain separator for instruction signatures.
const DOMAIN: &[u8] = b"strongroom/lightning-order/1\0";

/// An unsigned instruction for the gate: one action on behalf of a transfer.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GateInstruction {
    /// The transfer that the instruction belongs to.
    pub transfer: TransferId,
    /// The deadline for the gate to start the instruction. Once started, it can take a week to
    /// resolve.
    pub start_before: Timestamp,
    /// The action to perform.
    pub act: GateAction,
}

/// An action of the Lightning node. Amounts are in satoshis, and `max_fee` caps the routing or
/// on-chain fee.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum GateAction {
    /// Pays an invoice (BOLT 11).
    Pay { invoice: String, max_fee: Amount },
    /// Opens a channel to `peer`, with no push amount.
    Open { peer: Address, amount: Amount, max_fee: Amount },
    /// Closes a channel cooperatively. Our balance returns to the node's on-chain funds.
    Close { channel: OutPoint, max_fee: Amount },
    /// Pays a Bitcoin address from the node's on-chain funds.
    Return { to: Address, amount: Amount, max_fee: Amount },
}

/// An instruction whose signature by the wallet's key has been verified.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SignedGateInstruction {
    /// The parsed instruction.
    pub order: GateInstruction,
    /// The hex-encoded SHA-256 of the instruction, excluding its signature.
    pub id: String,
}

impl GateInstruction {
    /// Serializes the instruction as canonical JSON.
    pub fn encode(&self) -> Result<Vec<u8>, TransactionError> {
        serde_json::to_vec(self).map_err(bad)
    }

    /// Parses an instruction. Rejects any encoding other than that of [`Self::encode`].
    pub fn parse(bytes: &[u8]) -> Result<Self, TransactionError> {
        let order: Self = serde_json::from_slice(bytes)
            .map_err(|error| bad(format!("not a Lightning gate instruction: {error}")))?;
        if order.encode()? == bytes {
            Ok(order)
        } else {
            Err(bad("the instruction is not canonically encoded"))
        }
    }
}

impl GateAction {
    /// Returns the action's fee limit, in satoshis.
    pub const fn max_fee(&self) -> Amount {
        match self {
            Self::Pay { max_fee, .. }
            | Self::Open { max_fee, .. }
            | Self::Close { max_fee, .. }
            | Self::Return { max_fee, .. } => *max_fee,
        }
    }
}

/// Returns the message that the wallet's key signs for an encoded instruction.
pub(super) fn message(order: &[u8]) -> Vec<u8> {
    [DOMAIN, order].concat()
}

/// Returns the ID of an encoded instruction, which serves as its txid.
pub(super) fn id(order: &[u8]) -> String {
    hex::encode(Sha256::digest(order))
}

impl SignedGateInstruction {
    /// Parses a signed instruction, after verifying its signature under the wallet's public `key`.
    pub fn read(key: &[u8; 32], raw: &[u8]) -> Result<Self, TransactionError> {
        let (signature, order) =
            raw.split_first_chunk::<64>().ok_or_else(|| bad("the instruction has no signature"))?;
        if DevicePublicKey::Ed25519(*key).verifies(&message(order), signature) {
            Ok(Self { order: GateInstruction::parse(order)?, id: id(order) })
        } else {
            Err(bad("the wallet's key has not signed this instruction"))
        }
    }
}
