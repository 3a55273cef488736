//! The request and response bodies of the routes under `/sandbox`.
//!
//! Assets, networks and amounts are strings, so that a route's error can list the valid values.

use serde::{Deserialize, Serialize};

use crate::deployment::Lie;

/// The body of `/sandbox/fund`.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Fund {
    /// The asset to pay.
    pub asset: String,
    /// A deposit address.
    pub address: String,
    /// The amount, in base units.
    pub amount: Option<String>,
    /// Instead of `amount`: the amount in whole units.
    pub amount_decimal: Option<String>,
    /// The number of blocks to mine. Default: enough to credit the deposit.
    pub confirmations: Option<u32>,
    /// Whether the sender is on the sanctions list.
    #[serde(default)]
    pub sanctioned: bool,
}

impl Fund {
    /// Requests a deposit that gets credited. `amount_decimal` is in whole units.
    pub fn new(asset: String, address: String, amount_decimal: &str) -> Self {
        let amount_decimal = Some(amount_decimal.to_owned());
        Self {
            asset,
            address,
            amount: None,
            amount_decimal,
            confirmations: None,
            sanctioned: false,
        }
    }
}

/// The body of `/sandbox/mine`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Mine {
    /// The network's name.
    pub network: String,
    /// The number of blocks. Default: 1.
    pub blocks: Option<u32>,
}

/// The body of `/sandbox/reorg`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Reorg {
    /// The network's name.
    pub network: String,
    /// The number of blocks to replace.
    pub depth: u32,
}

/// The body of `/sandbox/fees`.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Fees {
    /// The network's name.
    pub network: String,
    /// The fee rate, in base units per vbyte or in gwei.
    pub fee_rate: u32,
}

/// The body of `/sandbox/batching`.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Batching {
    /// The network's name.
    pub network: String,
    /// How long withdrawals wait for others to share their transaction. 0 turns batching off.
    pub batch_ms: u32,
}

/// The body of `/sandbox/settings`. An omitted setting keeps its value.
#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    /// Whether the sandbox mines blocks by itself.
    pub auto_mine: Option<bool>,
    /// Whether the bots vote by themselves.
    pub auto_approve: Option<bool>,
    /// What the custody server lies about.
    pub lie: Option<Lie>,
}

/// The response of `/sandbox/invite`: the links with which the visitor enrolls as Alice.
#[derive(Serialize, Deserialize)]
pub struct InvitationLinks {
    /// At the approval mirror, to vote.
    pub approval_url: String,
    /// At the compliance server, to review held deposits.
    pub compliance_url: String,
    /// In the custody server's console, for everything else. Like a real invitation, it leads to
    /// the other two.
    pub console_url: String,
}
