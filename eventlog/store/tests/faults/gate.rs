//! A barrier that pauses the sequencer, the log's writer thread, just before it reads the database.
//!
//! Appends queued during the pause share the next batch, so the seed determines the batching rather
//! than thread scheduling. `shared_memory.rs` calls [`Gate::pass`] when SQLite takes a read lock.

use std::sync::{Arc, Condvar, Mutex};

#[derive(Default)]
struct State {
    shut: bool,
    waiting: bool,
}

#[derive(Clone, Default)]
pub(crate) struct Gate(Arc<(Mutex<State>, Condvar)>);

impl Gate {
    /// Blocks while the gate is shut. Returns immediately on any thread but the sequencer's.
    pub(crate) fn pass(&self) {
        let thread = std::thread::current();
        if !thread.name().is_some_and(|name| name.starts_with("sequencer")) {
            return;
        }
        let (state, changed) = &*self.0;
        let mut state = state.lock().unwrap();
        while state.shut {
            state.waiting = true;
            state = changed.wait(state).unwrap();
        }
        state.waiting = false;
    }

    pub(crate) fn shut(&self) {
        self.0.0.lock().unwrap().shut = true;
    }

    pub(crate) fn open(&self) {
        let (state, changed) = &*self.0;
        state.lock().unwrap().shut = false;
        changed.notify_all();
    }

    /// Whether the sequencer is waiting at the gate.
    pub(crate) fn holds(&self) -> bool {
        let state = self.0.0.lock().unwrap();
        state.shut && state.waiting
    }
}
