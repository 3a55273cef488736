//! The aggregate of display names (*labels*) for wallets, signers, clients and accounts. The labels
//! of allowlisted destinations are in the policy instead.
//!
//! Past labels are kept, because a proposal's approval message shows the labels as of its opening,
//! and must not change while approvers sign it.

use crate::aggregates::{Aggregate, Corrupt, events};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use strongroom_primitives::{
    ClientId, ErrorCode, IdOrLabel, Label, LookupError, ProposalId, Refusal, Timestamp,
    reason::LabelLookup, reasons,
};

pub use strongroom_primitives::LabelTarget;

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

impl LabelLookup for Labels {
    fn label(&self, entity: LabelTarget) -> Option<&Label> {
        self.get(entity)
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
