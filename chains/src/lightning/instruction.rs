//! Orders, which signers sign for the gate, the program beside the institution's Lightning node. The gate carries
//! out nothing else.

use crate::{DevicePublicKey, TransactionError, family::bad};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use strongroom_domain::{Address, Amount, Timestamp, TransferId, wallet::OutPoint};

/// Separates the signatures of orders from all others of the same key.
const DOMAIN: &[u8] = b"strongroom/lightning-order/1\0";

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GateInstruction {
    pub transfer: TransferId,
    /// The gate doesn't begin the order later. Once begun, it can take a week.
    pub start_before: Timestamp,
    pub act: GateAction,
}

/// Amounts are in satoshis.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum GateAction {
    /// Pays an invoice (BOLT 11).
    Pay { invoice: String, max_fee: Amount },
    /// Opens a channel to a node. Nothing is pushed to it.
    Open { peer: Address, amount: Amount, max_fee: Amount },
    /// Closes a channel together with its peer. Our part returns to the node's own funds.
    Close { channel: OutPoint, max_fee: Amount },
    /// Pays a Bitcoin address out of the node's own funds.
    Return { to: Address, amount: Amount, max_fee: Amount },
}

/// An order with the signature of the wallet's key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SignedGateInstruction {
    pub order: GateInstruction,
    /// The hash of the order, without its signature.
    pub id: String,
}

impl GateInstruction {
    pub fn encode(&self) -> Result<Vec<u8>, TransactionError> {
        serde_json::to_vec(self).map_err(bad)
    }

    /// Refuses a second encoding of the same order.
    pub fn parse(bytes: &[u8]) -> Result<Self, TransactionError> {
        let order: Self = serde_json::from_slice(bytes)
            .map_err(|error| bad(format!("not an order for a Lightning node: {error}")))?;
        if order.encode()? == bytes {
            Ok(order)
        } else {
            Err(bad("the order is not written as Strongroom writes it"))
        }
    }
}

impl GateAction {
    pub const fn max_fee(&self) -> Amount {
        match self {
            Self::Pay { max_fee, .. }
            | Self::Open { max_fee, .. }
            | Self::Close { max_fee, .. }
            | Self::Return { max_fee, .. } => *max_fee,
        }
    }
}

/// The message that the wallet's key signs for an order.
pub(super) fn message(order: &[u8]) -> Vec<u8> {
    [DOMAIN, order].concat()
}

pub(super) fn id(order: &[u8]) -> String {
    hex::encode(Sha256::digest(order))
}

impl SignedGateInstruction {
    /// Reads an order, and verifies that the wallet with this public key has signed it.
    pub fn read(key: &[u8; 32], raw: &[u8]) -> Result<Self, TransactionError> {
        let (signature, order) =
            raw.split_first_chunk::<64>().ok_or_else(|| bad("the order has no signature"))?;
        if DevicePublicKey::Ed25519(*key).verifies(&message(order), signature) {
            Ok(Self { order: GateInstruction::parse(order)?, id: id(order) })
        } else {
            Err(bad("the wallet's key has not signed this order"))
        }
    }
}
