//! The entities that can have a label (a display name).

use crate::{AccountId, ClientId, SignerId, TextError, WalletId, as_text};
use std::{fmt, str::FromStr};

/// An entity that can have a label. Formatted as `<kind>-<id>`, such as `wallet-<id>`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum LabelTarget {
    /// A wallet. Changing its existing label requires a quorum.
    Wallet(WalletId),
    /// A signer. Changing its existing label requires a quorum.
    Signer(SignerId),
    /// A client. Its label can change without a quorum.
    Client(ClientId),
    /// An account. Its label can change without a quorum.
    Account(AccountId),
}

impl LabelTarget {
    /// Returns the kind of entity, such as `wallet`.
    pub const fn kind(self) -> &'static str {
        match self {
            Self::Wallet(_) => "wallet",
            Self::Signer(_) => "signer",
            Self::Client(_) => "client",
            Self::Account(_) => "account",
        }
    }

    /// Returns the entity's ID, without the kind prefix.
    pub fn id(self) -> String {
        match self {
            Self::Wallet(id) => id.to_string(),
            Self::Signer(id) => id.to_string(),
            Self::Client(id) => id.to_string(),
            Self::Account(id) => id.to_string(),
        }
    }

    /// Whether approvers rely on this entity's label. If so, only a quorum can change it, and it
    /// must be unique among those in use.
    pub const fn needs_quorum_to_edit(self) -> bool {
        match self {
            Self::Wallet(_) | Self::Signer(_) => true,
            Self::Client(_) | Self::Account(_) => false,
        }
    }
}

impl fmt::Display for LabelTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.kind(), self.id())
    }
}

impl FromStr for LabelTarget {
    type Err = TextError;

    fn from_str(text: &str) -> Result<Self, TextError> {
        let refuse = || {
            TextError(format!(
                "invalid label target `{text}`: expected `wallet-`, `signer-`, `client-` or \
                 `account-`, followed by an ID"
            ))
        };
        let (kind, id) = text.split_once('-').ok_or_else(refuse)?;
        match kind {
            "wallet" => id.parse().map(Self::Wallet).map_err(|_| refuse()),
            "signer" => id.parse().map(Self::Signer).map_err(|_| refuse()),
            "client" => id.parse().map(Self::Client).map_err(|_| refuse()),
            "account" => id.parse().map(Self::Account).map_err(|_| refuse()),
            _ => Err(refuse()),
        }
    }
}

as_text!(LabelTarget);
