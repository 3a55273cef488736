//! Everything that a signer's replica of the event log (the *follower*) derives from the entries.
//! Snapshots store it.

use serde::{Deserialize, Serialize};
use strongroom_chains::accept;
use strongroom_domain::{
    RecordedEntry, RecordedEvent, SignerId, State, Timestamp,
    audit::{VerifiedState, Violation},
};

use crate::{arrivals::Arrivals, required_positions::RequiredPositions, roots::Roots};

/// The state derived from the entries so far.
#[derive(Default, Serialize, Deserialize)]
pub struct ReplayedState {
    /// The domain's state: users, keys, transfers and so on.
    pub(super) verified: VerifiedState,
    /// The entry that witnesses must have cosigned before each kind of request is served.
    pub(super) required_positions: RequiredPositions,
    /// When this signer first knew of the entries that start a waiting period.
    pub(super) arrivals: Arrivals,
    /// The log's recent Merkle roots.
    pub(super) roots: Roots,
}

/// How thoroughly an entry is checked before it is applied.
#[derive(Clone, Copy)]
pub(super) enum Checks {
    /// The domain rules, and also addresses, transactions and their signatures.
    All,
    /// Only the domain rules, for an entry that passed all checks before this signer restarted.
    RulesOnly,
}

impl ReplayedState {
    /// Validates and applies an entry, updating the required positions and arrival times for each
    /// event.
    pub(super) fn apply(
        &mut self,
        recorded: &RecordedEntry,
        checks: Checks,
        this_signer: SignerId,
        arrived_at: Timestamp,
    ) -> Result<(), Violation> {
        let Self { verified, required_positions, arrivals, roots } = self;
        let on_event = |state: &State, event: RecordedEvent<'_>| {
            required_positions.record(event);
            arrivals.track(event, state, this_signer, arrived_at);
        };
        match checks {
            Checks::All => accept(verified, recorded, on_event)?,
            Checks::RulesOnly => verified.extend_each(recorded, |_, _, _, _| Ok(()), on_event)?,
        }
        roots.push(recorded.head.leaf);
        Ok(())
    }
}
