//! Limits the steps of SQLite's virtual machine that a query may take.
//!
//! A connection's progress handler can't be replaced while a snapshot borrows it. So each connection
//! keeps one, which reads the limit of the thread that runs the query.

use rusqlite::Connection;
use std::cell::Cell;

thread_local! {
    static THOUSAND_STEPS_LEFT: Cell<Option<u32>> = const { Cell::new(None) };
}

/// Makes a connection obey [`StepLimit`].
pub(crate) fn enforce(db: &mut Connection) -> rusqlite::Result<()> {
    let is_exhausted = || {
        THOUSAND_STEPS_LEFT.update(|left| left.map(|left| left.saturating_sub(1)));
        THOUSAND_STEPS_LEFT.get() == Some(0)
    };
    db.progress_handler(1_000, Some(is_exhausted))
}

/// Until it is dropped, interrupts this thread's queries once they have taken too many steps in all.
pub(crate) struct StepLimit(());

impl StepLimit {
    pub(crate) fn new(thousand_steps: u32) -> Self {
        THOUSAND_STEPS_LEFT.set(Some(thousand_steps));
        Self(())
    }
}

impl Drop for StepLimit {
    fn drop(&mut self) {
        THOUSAND_STEPS_LEFT.set(None);
    }
}
