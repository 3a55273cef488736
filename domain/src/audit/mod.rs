//! Reads a log for signers and auditors, who don't trust its writer. They decide the command of
//! each entry again, on everything before it, and accept the entry only if the same events follow.
//! They can't see blockchains: for deposits they count the signatures of observers.

mod authorization;

pub use authorization::{AuthorizedMember, SignableAttempt, check_member};

use crate::{
    Command, Corrupt, ErrorCode, Event, Head, Position, RecordedEntry, RecordedEvent, Refusal,
    State, Stream, Timestamp, TransferId, decide, usage::LateRequests,
};
use serde::{Deserialize, Serialize};

/// The state of a log whose every entry was checked against the rules. It can only be built from
/// the first entry on, or read from a snapshot, which the reader must have made itself.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct VerifiedState {
    state: State,
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Violation {
    /// The entries before make an event impossible.
    #[error("entry {position}: {error}")]
    Corrupt { position: Position, error: Corrupt },
    /// A rule forbids the command, or other events follow from it.
    #[error("entry {position} breaks a rule: {refusal}")]
    Unlawful { position: Position, refusal: Refusal },
    #[error("entry {position} follows entry {head}: an entry is missing or out of place")]
    Order { position: Position, head: Position },
}

/// Checks what the rules can't read in a command and its events: addresses, transactions and their signatures. It gets
/// the state before the entry, and the entry's date. The crate `chains` provides it.
pub type ContentCheck = fn(&State, &Command, &[(Stream, Event)], Timestamp) -> Result<(), Refusal>;

/// Returns the events of the entry that may follow `state` with this command and date. There are none if the command
/// changes nothing.
///
/// This is the only definition of a valid entry. The server writes what it returns, and every reader compares an entry
/// with it, so an honest server can't write an entry that signers refuse.
pub fn decide_entry(
    state: &State,
    command: &Command,
    time: Timestamp,
    check_content: ContentCheck,
) -> Result<Vec<(Stream, Event)>, Refusal> {
    // Time locks are counted from the dates of entries.
    if time < state.time {
        let reason = format!("the entry is dated before the last one, which is of {}", state.time);
        return ErrorCode::SignerClock.refuse(reason);
    }
    if (state.head.position == Position::START) != matches!(command, Command::Initialize(_)) {
        return ErrorCode::GovernanceState
            .refuse("a log begins with its genesis entry, and has only one");
    }
    let events = decide(state, command.clone(), time)?;
    if !events.is_empty() {
        check_content(state, command, &events, time)?;
    }
    Ok(events)
}

impl VerifiedState {
    pub const fn state(&self) -> &State {
        &self.state
    }

    pub const fn head(&self) -> Head {
        self.state.head
    }

    /// Applies an entry if [`decide_entry`] returns the same events, and calls `after_each` with the state after each
    /// event. The caller has verified the entry's bytes and the hash chain. After an error this state must not be used
    /// any more, because it may have applied a part of the entry.
    pub fn extend_each(
        &mut self,
        recorded: &RecordedEntry,
        check_content: ContentCheck,
        after_each: impl FnMut(&State, RecordedEvent<'_>),
    ) -> Result<(), Violation> {
        let position = recorded.head.position;
        let unlawful = |refusal| Violation::Unlawful { position, refusal };
        if Some(position) != self.state.head.position.next() {
            return Err(Violation::Order { position, head: self.state.head.position });
        }
        let events = decide_entry(&self.state, &recorded.command, recorded.time, check_content)
            .map_err(unlawful)?;
        if events.is_empty() || events != recorded.events {
            let reason = "other events follow from this command";
            return Err(unlawful(Refusal::new(ErrorCode::LogUnlawful, reason)));
        }
        let evolved = self.state.evolve_each(recorded, after_each);
        evolved.map_err(|error| Violation::Corrupt { position, error })
    }

    /// Returns the attempt if a quorum approved what it does and a signer may sign it. `now` is the
    /// signer's own clock.
    pub fn authorized(
        &self,
        transfer: TransferId,
        attempt: u32,
        now: Timestamp,
    ) -> Result<SignableAttempt<'_>, Refusal> {
        authorization::authorized(&self.state, transfer, attempt, now, false)
    }

    /// As [`Self::authorized`], for a signer that has already signed these bytes, or others that
    /// they exclude. The approval may have expired since.
    pub fn authorized_again(
        &self,
        transfer: TransferId,
        attempt: u32,
        now: Timestamp,
    ) -> Result<SignableAttempt<'_>, Refusal> {
        authorization::authorized(&self.state, transfer, attempt, now, true)
    }

    /// Judges the transfer by the reader's own clock, besides the log's dates: as if it had been
    /// requested at `arrived_at`, and together with the other requests in `late`. `arrived_at` is
    /// `None` if the request wasn't late, so that its date counts. Returns how many seconds the
    /// transfer must wait after its approval.
    pub fn required_delay_by_own_clock(
        &self,
        transfer: TransferId,
        arrived_at: Option<Timestamp>,
        late: &LateRequests,
    ) -> Result<u64, Refusal> {
        authorization::required_delay_by_own_clock(&self.state, transfer, arrived_at, late)
    }
}
