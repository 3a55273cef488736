//! The aggregate of display names (*labels*) for wallets, signers, clients and accounts. The labels
//! of allowlisted destinations are in the policy instead.
//!
//! Past labels are kept, because a proposal's approval message shows the labels as of its opening,
//! and must not change while approvers sign it.

use crate::{
    AccountId, Aggregate, ClientId, Corrupt, ErrorCode, IdOrLabel, LookupError, ProposalId,
    Refusal, SignerId, TextError, Timestamp, WalletId, event::events, policy::Label, reasons,
    text::as_text,
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, fmt, str::FromStr};

events! {
    LabelEvent:

    /// A label was set for the first time, or replaced.
    pub struct LabelChanged = "label.changed" {
        /// The labeled entity.
        pub labeled: LabelTarget,
        /// The new label. Must not be a person's name, because the log is never erased.
        pub label: Label,
        /// The proposal that approved the change, or `None` if it needed no quorum.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub proposal: Option<ProposalId>,
    }
}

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
    pub(crate) const fn needs_quorum_to_edit(self) -> bool {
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

/// All current and past labels.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Labels {
    /// Each entity's label history, keyed by the global, 1-based sequence number of the change.
    given: BTreeMap<LabelTarget, BTreeMap<u64, Label>>,
    /// The number of changes so far.
    changes: u64,
}

/// Collects current labels, for a client of the API that renders reasons itself.
impl FromIterator<(LabelTarget, Label)> for Labels {
    fn from_iter<I: IntoIterator<Item = (LabelTarget, Label)>>(labels: I) -> Self {
        let given = labels.into_iter().map(|(entity, label)| (entity, [(1, label)].into()));
        Self { given: given.collect(), changes: 1 }
    }
}

impl Labels {
    /// Returns the entity's current label, if it has one.
    pub fn get(&self, labeled: LabelTarget) -> Option<&Label> {
        self.given.get(&labeled)?.last_key_value().map(|(_, label)| label)
    }

    /// Returns every labeled entity with its current label, wallets and signers first.
    pub fn all(&self) -> impl Iterator<Item = (LabelTarget, &Label)> {
        self.given.iter().filter_map(|(labeled, labels)| {
            let (_, present) = labels.last_key_value()?;
            Some((*labeled, present))
        })
    }

    /// Returns the one client that `reference` names, among the labeled ones and `others`.
    pub fn find_client(
        &self,
        reference: &IdOrLabel,
        others: impl IntoIterator<Item = ClientId>,
    ) -> Result<ClientId, LookupError> {
        let labeled = self.all().filter_map(|(entity, label)| {
            let LabelTarget::Client(id) = entity else { return None };
            Some((id, Some(label)))
        });
        reference.resolve("client", labeled.chain(others.into_iter().map(|id| (id, None))))
    }

    /// Returns a copy that has only these entities' labels.
    #[must_use]
    pub fn subset(&self, entities: impl IntoIterator<Item = LabelTarget>) -> Self {
        let history = |entity: LabelTarget| Some((entity, self.given.get(&entity)?.clone()));
        Self { given: entities.into_iter().filter_map(history).collect(), changes: self.changes }
    }

    /// Returns the sequence number of the latest change, for use with [`Self::after`]. `None` if no
    /// label was ever set.
    pub(crate) fn last_change(&self) -> Option<u64> {
        (self.changes > 0).then_some(self.changes)
    }

    /// Returns the entity's label as of the change with this sequence number. A `change` of `None`
    /// means before the first one.
    pub fn after(&self, change: Option<u64>, labeled: LabelTarget) -> Option<&Label> {
        self.given.get(&labeled)?.range(..=change?).next_back().map(|(_, label)| label)
    }
}

impl Aggregate for Labels {
    const KIND: &'static str = "labels";
    /// The caller has checked that the entity exists.
    type Command = LabelChanged;
    type Event = LabelEvent;

    fn decide(&self, changed: LabelChanged) -> Result<Vec<LabelEvent>, Refusal> {
        let labeled = changed.labeled;
        let label = &changed.label;
        let before = self.get(labeled);
        if before == Some(label) {
            return match changed.proposal {
                // Idempotent, because an API caller retries if the response was lost.
                None => Ok(Vec::new()),
                Some(_) => ErrorCode::LabelState.refuse(reasons::label_unchanged(label)),
            };
        }
        match (before, changed.proposal) {
            (Some(before), None) if labeled.needs_quorum_to_edit() => ErrorCode::LabelState
                .refuse(reasons::label_change_requires_quorum(labeled.kind(), before)),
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
