//! Speeds up verification by checking the custody rules of every second entry ahead of the
//! [`Verifier`](crate::Verifier), on another thread with its own copy of the state.
//!
//! Checking an entry, with its signatures, takes about ten times as long as applying it, and only
//! reads the state. Two threads that both apply every entry can therefore share the checks. Each
//! further copy would cost as much memory again, so there is only one.
//!
//! The replica applies the other entries unchecked, so a forged one can corrupt its state. That is
//! harmless: the verifier rejects that entry, and never uses a later result.

use crate::prepared::Prepared;
use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use strongroom_chains::check_entry;
use strongroom_domain::State;

/// The state after all entries that the workers have prepared so far.
#[derive(Default)]
pub(crate) struct StateReplica(Box<State>);

impl StateReplica {
    /// Applies the next entries, and sets [`Prepared::follows_rules`] on those that it has checked.
    /// Returns `None` at the first fault, which it leaves for the verifier to find and report.
    pub(crate) fn check(self, entries: &mut VecDeque<Prepared>) -> Option<Self> {
        // A state that forged entries have built can break any invariant. A panic must not lose
        // the batch, or the forgery would be reported as a read error.
        catch_unwind(AssertUnwindSafe(|| self.check_each(entries))).ok()?
    }

    fn check_each(mut self, entries: &mut VecDeque<Prepared>) -> Option<Self> {
        for prepared in entries {
            let recorded = prepared.recorded.as_ref()?.as_ref().ok()?;
            if recorded.head.position.get().is_multiple_of(2) {
                check_entry(&self.0, recorded).ok()?;
                prepared.follows_rules = true;
            }
            self.0.evolve(recorded).ok()?;
        }
        Some(self)
    }
}
