//! Addresses and their derivation paths, as the log writes them. `chains` checks whether an address
//! is valid on its network.

use serde::{Deserialize, Serialize};
use std::{fmt, str::FromStr, sync::Arc};

/// An address in its network's canonical spelling: bech32 and CashAddr in lower case, EIP-55 in
/// mixed case. Copies share the text, because several indexes have it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Address(Arc<str>);

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "an address is 1 to 128 ASCII letters, digits, colons and underscores; found {0} characters or \
     another sign"
)]
pub struct AddressError(usize);

impl Address {
    /// On an allowlist, this stands for everybody on the network.
    pub const ANY: &str = "any";

    pub fn as_str(&self) -> &str {
        &self.0
    }

    pub fn is_any(&self) -> bool {
        self.as_str() == Self::ANY
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl FromStr for Address {
    type Err = AddressError;

    fn from_str(text: &str) -> Result<Self, AddressError> {
        Self::try_from(text.to_owned())
    }
}

impl TryFrom<String> for Address {
    type Error = AddressError;

    fn try_from(text: String) -> Result<Self, AddressError> {
        let is_length_valid = (1..=128).contains(&text.len());
        // CashAddr has a colon, and a testnet of Cardano an underscore.
        if is_length_valid
            && text.bytes().all(|b| b.is_ascii_alphanumeric() || b == b':' || b == b'_')
        {
            Ok(Self(text.into()))
        } else {
            Err(AddressError(text.chars().count()))
        }
    }
}

impl From<Address> for String {
    fn from(address: Address) -> Self {
        address.as_str().to_owned()
    }
}

/// Identifies one of a wallet's addresses: the non-hardened BIP 32 path `branch/index` below its
/// key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AddressPath {
    pub branch: Branch,
    /// Counted from 0, below 2^31.
    pub index: u32,
}

impl AddressPath {
    /// The first deposit address. On networks with accounts the wallet pays all transfers from it.
    pub const OMNIBUS: Self = Self::deposit(0);

    pub const fn deposit(index: u32) -> Self {
        Self { branch: Branch::Deposit, index }
    }
}

/// Other wallet software stops looking for payments after so many unused addresses in a row (BIP
/// 44, "Address gap limit"). Strongroom can derive more, because clients need addresses before they
/// pay.
pub const GAP_LIMIT: u32 = 20;

/// BIP 44's split between addresses that receive payments and those that receive change.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Branch {
    Deposit,
    Change,
}

impl Branch {
    /// The number in a BIP 44 path.
    pub const fn number(self) -> u32 {
        match self {
            Self::Deposit => 0,
            Self::Change => 1,
        }
    }
}

impl fmt::Display for AddressPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.branch.number(), self.index)
    }
}
