//! Reads a log for signers and auditors, who don't trust its writer. They decide the command of
//! each entry again, on everything before it, and accept the entry only if the same events follow.
//! They can't see blockchains: for deposits they count the signatures of observers.

mod standing;

pub use standing::{Authorised, AuthorisedMember, check_member};

use crate::{
    Command, Corrupt, Head, Position, Recorded, RecordedEvent, Refusal, Rule, State, Timestamp,
    TransferId, decide, usage::Late,
};
use serde::{Deserialize, Serialize};

/// The state of a log whose every entry was checked against the rules. It can only be built from
/// the first entry on, or read from a snapshot, which the reader must have made itself.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Audited {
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

impl Audited {
    pub const fn state(&self) -> &State {
        &self.state
    }

    pub const fn head(&self) -> Head {
        self.state.head
    }

    /// Decides an entry's command again, and applies its events if they are the same. The caller has verified the
    /// entry's bytes and the hash chain. After an error this state must not be used any more, because it may have
    /// applied a part of the entry.
    pub fn extend(&mut self, recorded: &Recorded) -> Result<(), Violation> {
        self.extend_each(recorded, |_, _| ())
    }

    /// Like [`Self::extend`], and calls `after_each` with the state after each event.
    pub fn extend_each(
        &mut self,
        recorded: &Recorded,
        after_each: impl FnMut(&State, RecordedEvent<'_>),
    ) -> Result<(), Violation> {
        let position = recorded.head.position;
        let unlawful = |refusal| Violation::Unlawful { position, refusal };
        if Some(position) != self.state.head.position.next() {
            return Err(Violation::Order { position, head: self.state.head.position });
        }
        self.check_start_and_date(recorded).map_err(unlawful)?;
        let events =
            decide(&self.state, recorded.command.clone(), recorded.time).map_err(unlawful)?;
        if events.is_empty() || events != recorded.events {
            let reason = "other events follow from this command";
            return Err(unlawful(Refusal::new(Rule::LogUnlawful, reason)));
        }
        let evolved = self.state.evolve_each(recorded, after_each);
        evolved.map_err(|error| Violation::Corrupt { position, error })
    }

    /// Checks that the log begins with its charter, and that its dates never go back, because time locks
    /// are counted from them.
    fn check_start_and_date(&self, recorded: &Recorded) -> Result<(), Refusal> {
        let is_founding = matches!(recorded.command, Command::Found(_));
        if (recorded.head.position == Position::FIRST) != is_founding {
            return Rule::CharterState.refuse("a log begins with its charter, and has only one");
        }
        if recorded.time < self.state.time {
            let reason =
                format!("the entry is dated before the last one, which is of {}", self.state.time);
            return Rule::SignerClock.refuse(reason);
        }
        Ok(())
    }

    /// Returns the attempt if a quorum approved what it does and a signer may sign it. `now` is the
    /// signer's own clock.
    pub fn authorised(
        &self,
        transfer: TransferId,
        attempt: u32,
        now: Timestamp,
    ) -> Result<Authorised<'_>, Refusal> {
        standing::authorised(&self.state, transfer, attempt, now, false)
    }

    /// As [`Self::authorised`], for a signer that has already signed these bytes, or others that
    /// they exclude. The approval may have expired since.
    pub fn authorised_again(
        &self,
        transfer: TransferId,
        attempt: u32,
        now: Timestamp,
    ) -> Result<Authorised<'_>, Refusal> {
        standing::authorised(&self.state, transfer, attempt, now, true)
    }

    /// Judges the transfer by the reader's own clock, besides the log's dates: as if it had been
    /// requested at `arrived_at`, and together with the other requests in `late`. `arrived_at` is
    /// `None` if the request wasn't late, so that its date counts. Returns how many seconds the
    /// transfer must wait after its approval.
    pub fn demand_by_own_clock(
        &self,
        transfer: TransferId,
        arrived_at: Option<Timestamp>,
        late: &Late,
    ) -> Result<u64, Refusal> {
        standing::demand_by_own_clock(&self.state, transfer, arrived_at, late)
    }
}
