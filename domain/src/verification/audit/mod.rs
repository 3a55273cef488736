//! Verified replay of the event log, for signers and auditors, who don't trust the server that
//! writes it.
//!
//! [`VerifiedState`] decides each entry's command again against the preceding state, and accepts
//! the entry only if that produces the same events. Signers then use it to check whether they may
//! sign a transaction.
//!
//! Replay has no chain access. For attested facts such as deposits, it relies on the signatures of
//! *observers*, which run their own chain nodes.

mod authorization;

pub use crate::rules::transfers::signable::{AuthorizedMember, check_member};
pub use authorization::SignableAttempt;

use crate::{
    aggregates::{Corrupt, transfers::usage::LateRequests},
    rules::decide,
    state::{Command, Event, RecordedEntry, RecordedEvent, State, Stream},
};
use serde::{Deserialize, Serialize};
use strongroom_primitives::{ErrorCode, Head, Position, Refusal, Timestamp, TransferId, reasons};

/// The state of a log in which every entry has been checked against the rules.
///
/// Build it by replaying from the first entry. Deserializing it checks nothing, so a reader must
/// load only snapshots that it wrote itself.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct VerifiedState {
    state: State,
}

/// Why a log entry failed verification.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Violation {
    /// One of the entry's events is impossible after the preceding entries.
    #[error("entry {position}: {error}")]
    Corrupt { position: Position, error: Corrupt },
    /// A rule refuses the entry's command, or the command produces different events.
    #[error("entry {position} breaks a rule: {refusal}")]
    Unlawful { position: Position, refusal: Refusal },
    /// The entry at `position` does not directly follow `head`, the last verified position.
    #[error("entry {position} follows entry {head}: an entry is missing or out of place")]
    Order { position: Position, head: Position },
}

/// A callback that validates the chain-specific content of a command and its events: addresses,
/// transactions and their signatures.
///
/// It receives the state before the entry and the entry's timestamp. The `chains` crate implements
/// it.
pub type ContentCheck = fn(&State, &Command, &[(Stream, Event)], Timestamp) -> Result<(), Refusal>;

/// Returns the events of the entry that may follow `state` with this command and timestamp. They
/// are empty if the command changes nothing.
///
/// This is the only definition of a valid entry. The server writes what it returns and every reader
/// verifies against it, so an honest server can't write an entry that signers reject.
pub fn decide_entry(
    state: &State,
    command: &Command,
    time: Timestamp,
    check_content: ContentCheck,
) -> Result<Vec<(Stream, Event)>, Refusal> {
    // Timestamps must not go backwards, because time locks are measured from them.
    if time < state.time {
        return ErrorCode::SignerClock.refuse(reasons::entry_time_went_backwards(time, state.time));
    }
    if (state.head.position == Position::START) != matches!(command, Command::Initialize(_)) {
        return ErrorCode::GovernanceState.refuse(reasons::genesis_entry_misplaced());
    }
    let events = decide(state, command.clone(), time)?;
    if !events.is_empty() {
        check_content(state, command, &events, time)?;
    }
    Ok(events)
}

/// Checks that `recorded` may follow `state`, with [`decide_entry`]. The caller must already have
/// verified the entry's bytes and the hash chain.
pub fn verify_entry(
    state: &State,
    recorded: &RecordedEntry,
    check_content: ContentCheck,
) -> Result<(), Violation> {
    let position = recorded.head.position;
    let unlawful = |refusal| Violation::Unlawful { position, refusal };
    if Some(position) != state.head.position.next() {
        return Err(Violation::Order { position, head: state.head.position });
    }
    let events =
        decide_entry(state, &recorded.command, recorded.time, check_content).map_err(unlawful)?;
    if events.is_empty() || events != recorded.events {
        let reason = reasons::entry_events_mismatch();
        return Err(unlawful(Refusal::new(ErrorCode::LogUnlawful, reason)));
    }
    Ok(())
}

impl VerifiedState {
    /// Returns the state after the last verified entry.
    pub const fn state(&self) -> &State {
        &self.state
    }

    /// Returns the position and hash of the last verified entry.
    pub const fn head(&self) -> Head {
        self.state.head
    }

    /// Verifies the next entry with [`verify_entry`] and applies it, calling `after_each` with the
    /// state after each event.
    ///
    /// The caller must already have verified the entry's bytes and the hash chain.
    ///
    /// # Errors
    ///
    /// After a [`Violation`], discard this state: the entry may have been partly applied.
    pub fn extend_each(
        &mut self,
        recorded: &RecordedEntry,
        check_content: ContentCheck,
        after_each: impl FnMut(&State, RecordedEvent<'_>),
    ) -> Result<(), Violation> {
        verify_entry(&self.state, recorded, check_content)?;
        let position = recorded.head.position;
        let evolved = self.state.evolve_each(recorded, after_each);
        evolved.map_err(|error| Violation::Corrupt { position, error })
    }

    /// Returns a transfer's attempt if it is approved and a signer may sign it. `now` must come
    /// from the signer's own clock.
    pub fn authorized(
        &self,
        transfer: TransferId,
        attempt: u32,
        now: Timestamp,
    ) -> Result<SignableAttempt<'_>, Refusal> {
        authorization::authorized(&self.state, transfer, attempt, now, false)
    }

    /// Like [`Self::authorized`], for a signer that has already signed this transaction or one that
    /// conflicts with it. Accepts an approval that has expired since.
    pub fn authorized_again(
        &self,
        transfer: TransferId,
        attempt: u32,
        now: Timestamp,
    ) -> Result<SignableAttempt<'_>, Refusal> {
        authorization::authorized(&self.state, transfer, attempt, now, true)
    }

    /// Evaluates the policy for a transfer using the reader's own clock, in case the server
    /// backdated entries. Returns the time lock: the seconds to wait after approval.
    ///
    /// The transfer counts as requested at `arrived_at`, together with the other late requests in
    /// `late`. Pass `None` if its request arrived on time, so that the log's timestamp applies.
    pub fn required_delay_by_own_clock(
        &self,
        transfer: TransferId,
        arrived_at: Option<Timestamp>,
        late: &LateRequests,
    ) -> Result<u64, Refusal> {
        authorization::required_delay_by_own_clock(&self.state, transfer, arrived_at, late)
    }
}
