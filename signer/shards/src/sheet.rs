//! The *recovery sheet*: the public data that makes a backup usable without the event log.
//!
//! `docs/reference/formats.md` specifies it. A sheet isn't signed, because whoever needs it may have
//! nothing left to verify a signature against. The shards verify its commitment and public key.

use serde::{Deserialize, Serialize};
use strongroom_domain::{Address, Bytes, KeyId, Network, key::Protocol};

/// Describes one backup of one participant's share. It contains no secret.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RecoverySheet {
    /// Always [`Self::FORMAT`].
    pub format: String,
    /// The key's ID, which only helps humans to match sheets and shards.
    pub key: KeyId,
    /// The key's protocol, which determines the curve.
    pub protocol: Protocol,
    /// The group public key.
    pub public_key: Bytes,
    /// The share's epoch. Only shares of the same epoch can be combined.
    pub epoch: u32,
    /// The number of shares that rebuild the key.
    pub threshold: u16,
    /// The share's participant index, at which it evaluates the key's polynomial.
    pub participant: u16,
    /// The backup's [commitment](crate::Split::commitment).
    pub commitment: Vec<Bytes>,
    /// The key's wallets at the time of the backup: the original, and then any that reuse the key
    /// on other EVM networks.
    pub wallets: Vec<SheetWallet>,
}

impl RecoverySheet {
    /// The name and version of the format.
    pub const FORMAT: &str = "strongroom-recovery-sheet/1";
}

/// A wallet on a [`RecoverySheet`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SheetWallet {
    /// The wallet's network.
    pub network: Network,
    /// The address at `0/0`, against which a reader checks its derivation.
    pub first_address: Address,
    /// One more than the highest index of a deposit address that was issued, or 0.
    pub address_count: u32,
    /// The same for change addresses.
    pub change_count: u32,
}
