//! A token with a time limit for each call. A call of a PKCS#11 library can't be canceled. So it
//! runs on another thread, and the caller stops waiting after the limit. While a call hangs, all
//! further calls fail at once, so that hanging threads don't pile up.
//!
//! Threads are used again, because libraries prepare each new one. On a new thread, a signature of
//! SoftHSM takes twice as long.

use std::{
    ops::Deref,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        mpsc::{self, RecvTimeoutError},
    },
    thread::{self, JoinHandle},
    time::Duration,
};

use super::{HsmError, HsmToken};

/// Clones share the same token.
#[derive(Clone)]
pub struct TimedHsm(Arc<HsmThreads>);

struct HsmThreads {
    hsm: Arc<HsmToken>,
    limit: Duration,
    /// The threads that wait for a call. There are at most as many as calls have run at the same time.
    idle: Mutex<Vec<CallThread>>,
    /// The threads of calls that exceeded the limit.
    hanging: Mutex<Vec<JoinHandle<()>>>,
}

/// A thread that runs one call after the other, and ends when `calls` is dropped.
struct CallThread {
    calls: mpsc::Sender<Box<dyn FnOnce() + Send>>,
    handle: JoinHandle<()>,
}

impl TimedHsm {
    /// Uses idle sessions every `keep_alive` until the last clone is dropped, because firewalls
    /// drop idle connections to network HSMs.
    pub fn new(hsm: Arc<HsmToken>, limit: Duration, keep_alive: Duration) -> Self {
        let threads = HsmThreads { hsm, limit, idle: Mutex::default(), hanging: Mutex::default() };
        let timed = Self(Arc::new(threads));
        let weak = Arc::downgrade(&timed.0);
        thread::spawn(move || {
            loop {
                thread::sleep(keep_alive);
                let Some(threads) = weak.upgrade() else { return };
                if let Err(error) = Self(threads).run(HsmToken::keep_alive) {
                    tracing::warn!(%error, "the token's idle sessions can't be used");
                }
            }
        });
        timed
    }

    /// Calls the token. If the call exceeds the limit, it continues alone and its result is lost.
    pub fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&HsmToken) -> Result<T, HsmError> + Send + 'static,
    ) -> Result<T, HsmError> {
        let hanging = self.hanging_calls().len();
        if hanging > 0 {
            return Err(
                self.unavailable(format!("{hanging} earlier calls of its library still hang"))
            );
        }
        let thread = self.take_thread()?;
        let (sender, receiver) = mpsc::channel();
        let hsm = Arc::clone(&self.0.hsm);
        // If the thread is gone, `sender` is dropped, which `receiver` reports below.
        let _ = thread.calls.send(Box::new(move || {
            let response = work(&hsm);
            // Dropped before the response is given: the last reference finalizes the library, which
            // must not happen here while the process ends.
            drop(hsm);
            if sender.send(response).is_err() {
                tracing::warn!("a call of the token that hung has returned");
            }
        }));
        match receiver.recv_timeout(self.0.limit) {
            Ok(response) => {
                self.0.idle_threads().push(thread);
                response
            }
            Err(RecvTimeoutError::Disconnected) => {
                Err(self.unavailable("the call panicked".into()))
            }
            Err(RecvTimeoutError::Timeout) => {
                self.hanging_calls().push(thread.handle);
                Err(self.unavailable(format!("it did not respond within {:?}", self.0.limit)))
            }
        }
    }

    /// Takes an idle thread, or starts one.
    fn take_thread(&self) -> Result<CallThread, HsmError> {
        if let Some(thread) = self.0.idle_threads().pop() {
            return Ok(thread);
        }
        let (calls, queue) = mpsc::channel::<Box<dyn FnOnce() + Send>>();
        let run_calls = move || queue.into_iter().for_each(|call| call());
        let started = thread::Builder::new().name("token".to_owned()).spawn(run_calls);
        let handle = started.map_err(|error| {
            self.unavailable(format!("can't start a thread for the call: {error}"))
        })?;
        Ok(CallThread { calls, handle })
    }

    /// Returns the calls that exceeded the limit and still run.
    fn hanging_calls(&self) -> MutexGuard<'_, Vec<JoinHandle<()>>> {
        let mut calls = self.0.hanging.lock().unwrap_or_else(PoisonError::into_inner);
        calls.retain(|call| !call.is_finished());
        calls
    }

    fn unavailable(&self, what: String) -> HsmError {
        HsmError::Unavailable { label: self.label().to_owned(), what }
    }
}

impl HsmThreads {
    fn idle_threads(&self) -> MutexGuard<'_, Vec<CallThread>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Ends the idle threads before the library is unloaded, because a thread that ends can still run its code.
impl Drop for HsmThreads {
    fn drop(&mut self) {
        for CallThread { calls, handle } in self.idle_threads().drain(..) {
            drop(calls);
            let _ = handle.join();
        }
    }
}

/// For calls without a time limit.
impl Deref for TimedHsm {
    type Target = HsmToken;

    fn deref(&self) -> &HsmToken {
        &self.0.hsm
    }
}
