//! Labels by which users know wallets, signers, clients and accounts. The policy has the labels of
//! destinations.
//!
//! Former labels are kept, because the statement of a proposal has the labels of the time when it was
//! opened, and must stay the same while users sign it.

use crate::{
    AccountId, Aggregate, ClientId, Corrupt, ErrorCode, ProposalId, Refusal, SignerId, TextError,
    Timestamp, WalletId, event::events, policy::Label, text::as_text,
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, fmt, str::FromStr};

events! {
    LabelEvent:

    /// Something has its first label, or another one.
    pub struct LabelChanged = "label.changed" {
        pub labeled: LabelTarget,
        /// Never a person's name, because the log is never erased.
        pub label: Label,
        /// `None` if it needed no quorum.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub proposal: Option<ProposalId>,
    }
}

/// What can have a label. Its text is `wallet-<id>`, and so on.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum LabelTarget {
    Wallet(WalletId),
    Signer(SignerId),
    Client(ClientId),
    Account(AccountId),
}

impl LabelTarget {
    pub const fn kind(self) -> &'static str {
        match self {
            Self::Wallet(_) => "wallet",
            Self::Signer(_) => "signer",
            Self::Client(_) => "client",
            Self::Account(_) => "account",
        }
    }

    /// Its id, without the kind.
    pub fn id(self) -> String {
        match self {
            Self::Wallet(id) => id.to_string(),
            Self::Signer(id) => id.to_string(),
            Self::Client(id) => id.to_string(),
            Self::Account(id) => id.to_string(),
        }
    }

    /// Whether approvers rely on its label. Then only a quorum changes it, and no two in use have the same.
    pub(crate) const fn is_relied_on(self) -> bool {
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
                "`{text}` can't have a label: expected `wallet-`, `signer-`, `client-` or `account-`, and an id"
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

/// All present and former labels.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Labels {
    /// By the number of the change that gave the label, counted from 1.
    given: BTreeMap<LabelTarget, BTreeMap<u64, Label>>,
    /// The number of changes so far.
    changes: u64,
}

impl Labels {
    /// The present label.
    pub fn get(&self, labeled: LabelTarget) -> Option<&Label> {
        self.given.get(&labeled)?.last_key_value().map(|(_, label)| label)
    }

    /// Everything that has a label, with the present one. Wallets and signers come first.
    pub fn all(&self) -> impl Iterator<Item = (LabelTarget, &Label)> {
        self.given.iter().filter_map(|(labeled, labels)| {
            let (_, present) = labels.last_key_value()?;
            Some((*labeled, present))
        })
    }

    /// The number of the last change. `None` if nothing has a label.
    pub(crate) fn last_change(&self) -> Option<u64> {
        (self.changes > 0).then_some(self.changes)
    }

    /// The label that something had after this change.
    pub fn after(&self, change: Option<u64>, labeled: LabelTarget) -> Option<&Label> {
        self.given.get(&labeled)?.range(..=change?).next_back().map(|(_, label)| label)
    }
}

impl Aggregate for Labels {
    const KIND: &'static str = "labels";
    /// The caller has checked that the thing exists.
    type Command = LabelChanged;
    type Event = LabelEvent;

    fn decide(&self, changed: LabelChanged) -> Result<Vec<LabelEvent>, Refusal> {
        let labeled = changed.labeled;
        let label = &changed.label;
        let before = self.get(labeled);
        if before == Some(label) {
            return match changed.proposal {
                // A client of the API repeats its request if the response got lost.
                None => Ok(Vec::new()),
                Some(_) => ErrorCode::LabelState.refuse(format!("{label} is its label already")),
            };
        }
        match (before, changed.proposal) {
            (Some(before), None) if labeled.is_relied_on() => {
                ErrorCode::LabelState.refuse(format!(
                    "approvers know this {} as {before}: a quorum must approve another label",
                    labeled.kind()
                ))
            }
            (Some(_) | None, _) => Ok(vec![changed.into()]),
        }
    }

    fn evolve(
        &mut self,
        LabelEvent::LabelChanged(changed): &LabelEvent,
        _: Timestamp,
    ) -> Result<(), Corrupt> {
        self.changes = self.changes.saturating_add(1);
        self.given.entry(changed.labeled).or_default().insert(self.changes, changed.label.clone());
        Ok(())
    }
}
