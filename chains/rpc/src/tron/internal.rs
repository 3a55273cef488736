//! Extracts the TRX that contracts sent from a receipt's internal transactions.
//!
//! java-tron records them only with `vm.saveInternalTx = true`. Unlike EVM tracers, it marks the
//! descendants of a failed call as rejected too, and reports a delegated call as a call to self.

use super::block::parse_account;
use crate::collector::ValueTransfer;
use serde::Deserialize;
use strongroom_chains::tron::encode;
use strongroom_domain::{Amount, Network};

/// An operation that a contract performed. Nodes omit fields with default values.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct InternalTransaction {
    caller_address: String,
    #[serde(rename = "transferTo_address")]
    recipient: String,
    #[serde(rename = "callValueInfo")]
    values: Vec<CallValue>,
    /// The operation's name, in hex.
    note: String,
    rejected: bool,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct CallValue {
    call_value: i64,
    /// The ID of a TRC-10 token. Empty for TRX.
    token_id: String,
}

impl InternalTransaction {
    /// Returns the TRX that the operation moved, if any.
    pub(super) fn transfer(&self, network: Network) -> Option<ValueTransfer> {
        let value = self.values.iter().find(|value| value.token_id.is_empty())?;
        let sun = u128::try_from(value.call_value).ok().filter(|sun| *sun > 0 && !self.rejected)?;
        let amount = match hex::decode(&self.note).ok()?.as_slice() {
            b"call" | b"suicide" => Amount::new(sun),
            b"create" => Amount::ZERO,
            // Staking and resource delegation also have a recipient and a value, but pay nothing.
            _ => return None,
        };
        let address = |text: &str| encode(&parse_account(network, text)?).ok();
        Some(ValueTransfer {
            from: address(&self.caller_address)?,
            to: address(&self.recipient)?,
            amount,
        })
    }
}
