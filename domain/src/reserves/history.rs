//! Finds in a log what clients were owed at the opening of its last epoch. The files for clients are
//! made and checked from that, so auditors get the same as the institution.

use super::{Claims, ReservesEvent};
use crate::{Digest, Event, RecordedEntry, State, Timestamp};
use strongroom_eventlog::{Frontier, reserves::EpochFacts};

/// Follows a log from its first entry, to find the claims of the last epoch.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct EpochClaims {
    log: Frontier,
    /// Size and root of the log at the entry that opened the last epoch, and that entry's date.
    opened: Option<(u64, Digest, Timestamp)>,
    /// `None` from the opening of an epoch until its claims are copied.
    found: Option<(EpochFacts, Claims)>,
}

impl EpochClaims {
    /// Takes the next entry. `state` is the log either always before or always after the entry.
    pub fn note(&mut self, state: &State, recorded: &RecordedEntry) {
        // Only the log's size and root are needed, so completed subtrees aren't kept.
        self.log.push(recorded.head.leaf, |_level, _index, _hash| ());
        for (_, event) in &recorded.events {
            let Event::Reserves(event) = event else { continue };
            if let ReservesEvent::Opened(_) = event {
                self.opened = Some((self.log.size(), self.log.root(), recorded.time));
                self.found = None;
            }
            let Some((size, root, time)) = self.opened else { continue };
            // If `state` is from before the entry, it has the epoch only when the epoch's second event comes. That is
            // early enough: until the trees are committed, the epoch has what accounts had at its opening.
            let has_claims = state.reserves.open().is_some_and(|epoch| epoch.trees.is_empty());
            if self.found.is_none() && has_claims {
                let facts = state.reserves.facts(size, root, time);
                self.found = facts.map(|facts| (facts, Claims::from_state(state)));
            }
        }
    }

    /// The last epoch's claims, and what every hash of its trees contains.
    pub fn found(&self) -> Option<&(EpochFacts, Claims)> {
        self.found.as_ref()
    }
}
