//! On-chain addresses and their derivation paths, as stored in the event log.
//!
//! [`Address`] checks only length and character set. The `chains` crate checks that an address is
//! valid on its network, and converts it to canonical form.

use crate::{
    is_hidden,
    reason::{IntoReasonParam, ReasonParam},
};
use serde::{Deserialize, Serialize};
use std::{fmt, ops::RangeInclusive, str::FromStr, sync::Arc};

/// An address in its network's canonical form: lowercase for bech32 and CashAddr, mixed case for
/// EIP-55.
///
/// Clones share the string, because several indexes hold the same address.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Address(Arc<str>);

/// A string has the wrong length or characters for an [`Address`]. Positions start at 1.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum AddressError {
    /// The string is empty or too long, with `length` characters.
    #[error("an address has 1 to 128 characters, but this has {length}: copy it again")]
    Length { length: usize },
    /// The character at `position`, with this `code_point`, is whitespace or invisible.
    #[error(
        "the address has whitespace or an invisible character (U+{code_point:04X}) at position \
         {position}: remove it"
    )]
    Invisible { position: usize, code_point: u32 },
    /// The character at `position`, with this `code_point`, is in no network's addresses.
    #[error(
        "no address has the character at position {position} (U+{code_point:04X}): copy the whole \
         address again, without a link or other text around it"
    )]
    Character { position: usize, code_point: u32 },
}

impl Address {
    /// The allowlist wildcard, which matches every address on the network.
    pub const ANY: &str = "any";

    /// Returns the address as a string.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns whether this is the allowlist wildcard, [`Self::ANY`].
    pub fn is_any(&self) -> bool {
        self.as_str() == Self::ANY
    }

    /// Returns whether both addresses are equal, or differ only in a part that doesn't affect who
    /// can spend from them. Blocklists must compare with this, and allowlists must not.
    pub fn has_same_spender(&self, other: &Self) -> bool {
        self == other || self.payment_part().is_some_and(|own| Some(own) == other.payment_part())
    }

    /// Returns a range that contains every address with [the same spender](Self::has_same_spender).
    pub fn spender_range(&self) -> RangeInclusive<Self> {
        match self.payment_part() {
            Some((prefix, _)) => {
                Self(format!("{prefix}1").into())..=Self(format!("{prefix}2").into())
            }
            None => self.clone()..=self.clone(),
        }
    }

    /// Returns the prefix and payment credential of a CIP-19 address, whose stake part is arbitrary.
    ///
    /// The credential is bits 8 to 231 of the data. At five bits each, characters 2 to 45 hold 220
    /// of its 224 bits and nothing else, so they identify it without decoding.
    fn payment_part(&self) -> Option<(&str, &str)> {
        let (prefix, data) = self.0.split_once('1')?;
        matches!(prefix, "addr" | "addr_test").then_some((prefix, data.get(2..46)?))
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
        // CashAddr addresses contain a colon, and Cardano testnet addresses an underscore.
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || c == ':' || c == '_';
        if let Some((character, position)) = text.chars().zip(1..).find(|(c, _)| !is_allowed(*c)) {
            let code_point = u32::from(character);
            return Err(if character == ' ' || is_hidden(character) {
                AddressError::Invisible { position, code_point }
            } else {
                AddressError::Character { position, code_point }
            });
        }
        match text.len() {
            1..=128 => Ok(Self(text.into())),
            length => Err(AddressError::Length { length }),
        }
    }
}

impl From<Address> for String {
    fn from(address: Address) -> Self {
        address.as_str().to_owned()
    }
}

/// Identifies one of a wallet's addresses by the non-hardened BIP 32 path `branch/index` below the
/// wallet's key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AddressPath {
    /// Whether the address receives deposits or change.
    pub branch: Branch,
    /// The zero-based index within the branch. Below 2^31.
    pub index: u32,
}

impl AddressPath {
    /// The omnibus address, which is the first deposit address. On account-based networks, the
    /// wallet pays withdrawals from it.
    pub const OMNIBUS: Self = Self::deposit(0);

    /// Returns the path of the deposit address with this index.
    pub const fn deposit(index: u32) -> Self {
        Self { branch: Branch::Deposit, index }
    }
}

/// The number of consecutive unused addresses after which other wallet software stops scanning (BIP
/// 44, "Address gap limit").
///
/// Strongroom can exceed it, because clients need their addresses before they deposit.
pub const GAP_LIMIT: u32 = 20;

/// The `change` level of a BIP 44 path.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Branch {
    /// The external chain, which receives payments.
    Deposit,
    /// The internal chain, which receives change.
    Change,
}

impl Branch {
    /// Returns the branch's number in a BIP 44 path.
    pub const fn number(self) -> u32 {
        match self {
            Self::Deposit => 0,
            Self::Change => 1,
        }
    }
}

impl IntoReasonParam for AddressPath {
    fn into_param(self) -> ReasonParam {
        self.to_string().into_param()
    }
}

impl fmt::Display for AddressPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.branch.number(), self.index)
    }
}
