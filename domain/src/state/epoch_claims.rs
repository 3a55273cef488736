//! Recovers the liabilities of the latest proof of reserves (*epoch*) by replaying the log.
//!
//! Clients' proof files are both generated and verified from this result, so auditors get the same
//! data as the institution.

use super::claims::Claims;
use crate::{
    aggregates::assurance::reserves::ReservesEvent,
    state::{Event, RecordedEntry, State},
};
use strongroom_eventlog::{Frontier, reserves::EpochFacts};
use strongroom_primitives::{Digest, Timestamp};

/// Follows a log from its first entry to capture the [`Claims`] of the latest epoch: what each
/// client was owed when it opened.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct EpochClaims {
    /// The right edge of the log's Merkle tree, from which its root is computed.
    log: Frontier,
    /// The log's size, root and timestamp at the entry that opened the latest epoch.
    opened: Option<(u64, Digest, Timestamp)>,
    /// `None` between the opening of an epoch and the copying of its claims.
    found: Option<(EpochFacts, Claims)>,
}

impl EpochClaims {
    /// Processes the next entry. `state` must consistently be the state either before or after each
    /// entry.
    pub fn track(&mut self, state: &State, recorded: &RecordedEntry) {
        // Only the log's size and root are needed, so completed subtrees aren't kept.
        self.log.push(recorded.head.leaf, |_level, _index, _hash| ());
        for (_, event) in &recorded.events {
            let Event::Reserves(event) = event else { continue };
            if let ReservesEvent::Opened(_) = event {
                self.opened = Some((self.log.size(), self.log.root(), recorded.time));
                self.found = None;
            }
            let Some((size, root, time)) = self.opened else { continue };
            // If `state` precedes the entry, the epoch appears in it only at the epoch's second
            // event. That is early enough: until the trees are committed, the epoch retains the
            // opening balances.
            let has_claims = state.reserves.open().is_some_and(|epoch| epoch.trees.is_empty());
            if self.found.is_none() && has_claims {
                let facts = state.reserves.facts(size, root, time);
                self.found = facts.map(|facts| (facts, Claims::from_state(state)));
            }
        }
    }

    /// Returns the latest epoch's claims, with the facts that are bound into every hash of its
    /// trees.
    pub fn found(&self) -> Option<&(EpochFacts, Claims)> {
        self.found.as_ref()
    }
}
