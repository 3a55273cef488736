//! Raises an alert if entries in the observer's copy of the log stay *unwitnessed*: not covered by
//! a checkpoint that enough witnesses have cosigned.
//!
//! Mirrors (read replicas) publish only witnessed entries, whereas observers, which check the log
//! against the chains, read all of them. Without this check, a compromised server could satisfy the
//! observers with a deposit's reversal, and hide it from every mirror by never having it cosigned.

use std::time::Duration;

use strongroom_domain::governance::Role;
use strongroom_worker::{Job, Log as _, Next, StateReason, StepError, after};
use tokio::time::Instant;

use crate::{CustodyConnection, reasons};

/// How long an entry may stay unwitnessed. The copy fetches a checkpoint only every 20 seconds.
const ALERT_AFTER: Duration = Duration::from_mins(3);
const INTERVAL: Duration = Duration::from_secs(20);

/// The job that compares the copy with the latest witnessed checkpoint. It has one item.
pub(crate) struct Witnessing(pub(crate) CustodyConnection);

/// The position that a checkpoint must cover next, and since when the copy has had it.
#[derive(Default)]
pub(crate) struct AwaitedEntry(Option<(u64, Instant)>);

impl AwaitedEntry {
    /// Returns the awaited position if it is overdue. `head` is the length of the copy, and
    /// `witnessed` that of its largest checkpoint.
    fn overdue(&mut self, head: u64, witnessed: u64, now: Instant) -> Option<u64> {
        self.0 = self.0.filter(|(position, _)| *position > witnessed);
        if head <= witnessed {
            return None;
        }
        let (position, since) = *self.0.get_or_insert((head, now));
        (now.duration_since(since) >= ALERT_AFTER).then_some(position)
    }
}

impl Job for Witnessing {
    const NAME: &'static str = "witnessing";
    type Item = &'static str;
    type Scratch = AwaitedEntry;

    fn items(&self) -> Vec<&'static str> {
        vec!["checkpoints"]
    }

    async fn step(&self, _: &&'static str, awaited: &mut AwaitedEntry) -> Result<Next, StepError> {
        let head = self.0.read(|state| state.head.position.get());
        let wait = match awaited.overdue(head, self.0.witnessed_size(), Instant::now()) {
            Some(position) => {
                StateReason::new(reasons::entry_unwitnessed(position)).alert(Role::SecurityOfficer)
            }
            None => StateReason::new(reasons::entries_witnessed()),
        };
        Ok(Next::Wait(wait.until(after(self.0.now(), INTERVAL))))
    }
}

#[cfg(test)]
mod tests {
    use super::{ALERT_AFTER, AwaitedEntry, Instant};

    #[test]
    fn an_entry_is_overdue_only_if_checkpoints_never_reach_it() {
        let (mut awaited, start) = (AwaitedEntry::default(), Instant::now());
        let at = |periods: u32| start + ALERT_AFTER * periods;
        // On a busy log, checkpoints always trail the head.
        assert_eq!(awaited.overdue(10, 8, at(0)), None);
        assert_eq!(awaited.overdue(20, 18, at(1)), None);
        // Cosigning a few more entries doesn't restart the wait.
        assert_eq!(awaited.overdue(30, 19, at(2)), Some(20));
        assert_eq!(awaited.overdue(30, 30, at(3)), None);
        assert_eq!(awaited.overdue(31, 30, at(9)), None);
    }
}
