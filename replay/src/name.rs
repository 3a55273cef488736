//! Tracks the log's *origin*: its name in checkpoints, the signed Merkle roots that independent
//! witnesses cosign.
//!
//! The origin changes with each *rollback* (a quorum's decision to resume the log from an earlier
//! entry), because a witness never cosigns two histories under one origin. It also changes when the
//! log's keys are replaced, so that each origin has exactly one pair of keys.

use crate::stored_event::StoredEvent;
use serde::{Deserialize, Serialize};
use std::fmt;
use strongroom_domain::{
    LogId,
    governance::{Initialized, LogRolledBack, UserChange, UsersChanged},
};
use strongroom_eventlog::{Payload, TreeHead, export::RawEntry};

/// A log's name in checkpoints: `strongroom/<log>`, or `strongroom/<log>/<n>` after a rollback or
/// key change.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Origin {
    /// The log's ID, from its genesis entry.
    pub log: LogId,
    /// The suffix assigned by the last rollback or key change, or 0 if there was none.
    pub rollback: u32,
}

/// A string that isn't a valid [`Origin`] in canonical form.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("`{0}` is not a log's name: expected strongroom/<log> or strongroom/<log>/<rollback>")]
pub struct OriginError(String);

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.rollback {
            0 => write!(f, "strongroom/{}", self.log),
            number => write!(f, "strongroom/{}/{number}", self.log),
        }
    }
}

impl std::str::FromStr for Origin {
    type Err = OriginError;

    fn from_str(text: &str) -> Result<Self, OriginError> {
        let read = || {
            let rest = text.strip_prefix("strongroom/")?;
            let (log, number) = rest.split_once('/').unwrap_or((rest, "0"));
            let origin = Self { log: log.parse().ok()?, rollback: number.parse().ok()? };
            (origin.to_string() == text).then_some(origin)
        };
        read().ok_or_else(|| OriginError(text.to_owned()))
    }
}

/// The content of a checkpoint that witnesses cosigned.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Witnessed {
    /// The log that the checkpoint belongs to.
    pub origin: Origin,
    /// The tree size and root hash that the witnesses saw.
    pub tree: TreeHead,
}

/// An event that changes the log's origin.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum NameChange {
    Initialized(LogId),
    RolledBack(Box<LogRolledBack>),
    NewKeys,
}

/// The part of the genesis event that contains the log's ID. It can be parsed even if the rest
/// can't.
#[derive(Deserialize)]
struct InitializedFields {
    governance: GovernanceFields,
}

#[derive(Deserialize)]
struct GovernanceFields {
    log: LogId,
}

/// Returns an entry's effect on the origin. Only the genesis entry, rollbacks and key changes have
/// one.
pub(crate) fn name_change(payload: &Payload<'_>) -> Option<NameChange> {
    let is_governance_event = |element: &&&[u8]| element.starts_with(b"[\"governance\",");
    let event = StoredEvent::read(payload.elements().iter().find(is_governance_event)?)?;
    match event.kind {
        Initialized::KIND => {
            let initialized: InitializedFields = serde_json::from_str(event.fields).ok()?;
            Some(NameChange::Initialized(initialized.governance.log))
        }
        LogRolledBack::KIND => serde_json::from_str(event.fields)
            .ok()
            .map(|rolled_back| NameChange::RolledBack(Box::new(rolled_back))),
        UsersChanged::KIND => {
            let changed: UsersChanged = serde_json::from_str(event.fields).ok()?;
            matches!(changed.change, UserChange::ChangeLogKeys { .. })
                .then_some(NameChange::NewKeys)
        }
        _ => None,
    }
}

/// The log's origin after the entries so far.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub(crate) struct LogName {
    log: Option<LogId>,
    /// See [`Origin::rollback`].
    number: u32,
    /// The suffix assigned by the last key change, or 0 if there was none.
    keys_since: u32,
    rolled_back: Vec<(u64, LogRolledBack)>,
}

impl LogName {
    /// Applies the change made by the entry at `position`.
    pub(crate) fn apply(&mut self, position: u64, name_change: &NameChange) {
        match name_change {
            NameChange::Initialized(log) if position == 1 => self.log = Some(*log),
            // Only entry 1 can name the log.
            NameChange::Initialized(_) => {}
            NameChange::RolledBack(rolled_back) => {
                self.number = rolled_back.rollback.number;
                self.rolled_back.push((position, (**rolled_back).clone()));
            }
            NameChange::NewKeys => {
                self.number = self.number.saturating_add(1);
                self.keys_since = self.number;
            }
        }
    }

    /// Like [`Self::apply`], for an entry that wasn't parsed yet.
    pub(crate) fn apply_raw(&mut self, position: u64, pair: &RawEntry) {
        let payload = Payload::parse(&pair.payload).ok();
        if let Some(name_change) = payload.as_ref().and_then(name_change) {
            self.apply(position, &name_change);
        }
    }

    /// Returns the origin, or `None` if entry 1 is not a genesis entry.
    pub(crate) fn origin(&self) -> Option<Origin> {
        Some(Origin { log: self.log?, rollback: self.number })
    }

    /// Returns whether a quorum has replaced the keys that signed checkpoints under `origin`.
    pub(crate) const fn has_replaced_keys_of(&self, origin: Origin) -> bool {
        origin.rollback < self.keys_since
    }

    /// Returns all rollbacks with their positions, in order.
    pub(crate) fn rolled_back(&self) -> &[(u64, LogRolledBack)] {
        &self.rolled_back
    }
}
