//! Adds a timeout to HSM calls.
//!
//! A PKCS#11 call can't be canceled, so it runs on a worker thread and the caller stops waiting at
//! the timeout. While any call hangs, further calls fail immediately, so that hung threads don't
//! pile up.
//!
//! Worker threads are reused, because libraries do per-thread setup: on a new thread, a SoftHSM
//! signature takes twice as long.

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

/// An [`HsmToken`] whose calls time out when made through [`Self::run`]. Clones share the token.
#[derive(Clone)]
pub struct TimedHsm(Arc<HsmThreads>);

struct HsmThreads {
    hsm: Arc<HsmToken>,
    limit: Duration,
    /// Workers that are waiting for a call. Their number is bounded by the peak number of
    /// concurrent calls.
    idle: Mutex<Vec<CallThread>>,
    /// Workers whose calls timed out.
    hanging: Mutex<Vec<JoinHandle<()>>>,
}

/// A worker thread that runs calls one at a time, and exits when `calls` is dropped.
struct CallThread {
    calls: mpsc::Sender<Box<dyn FnOnce() + Send>>,
    handle: JoinHandle<()>,
}

impl TimedHsm {
    /// Wraps `hsm` with the per-call timeout `limit`.
    ///
    /// Also starts a thread that pings idle sessions every `keep_alive` until the last clone is
    /// dropped, because firewalls drop idle connections to network HSMs.
    pub fn new(hsm: Arc<HsmToken>, limit: Duration, keep_alive: Duration) -> Self {
        let threads = HsmThreads { hsm, limit, idle: Mutex::default(), hanging: Mutex::default() };
        let timed = Self(Arc::new(threads));
        let weak = Arc::downgrade(&timed.0);
        thread::spawn(move || {
            loop {
                thread::sleep(keep_alive);
                let Some(threads) = weak.upgrade() else { return };
                if let Err(error) = Self(threads).run(HsmToken::keep_alive) {
                    tracing::warn!(%error, "the keep-alive of the HSM's idle sessions failed");
                }
            }
        });
        timed
    }

    /// Runs `work` on a worker thread, and blocks until it returns or times out.
    ///
    /// # Errors
    ///
    /// Any error from `work`, or [`HsmError::Unavailable`] if it times out or panics or an earlier
    /// call still hangs. A call that timed out keeps running, and its result is discarded.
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
            // Drop before responding: the last reference finalizes the library, which must not
            // happen on this thread while the process is exiting.
            drop(hsm);
            if sender.send(response).is_err() {
                tracing::warn!("an HSM call that had timed out has returned");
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

    /// Returns the workers whose calls timed out and are still running.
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

/// Joins the idle workers before the library is unloaded, because an exiting thread can still run
/// the library's code.
impl Drop for HsmThreads {
    fn drop(&mut self) {
        for CallThread { calls, handle } in self.idle_threads().drain(..) {
            drop(calls);
            let _ = handle.join();
        }
    }
}

/// Direct calls bypass the timeout.
impl Deref for TimedHsm {
    type Target = HsmToken;

    fn deref(&self) -> &HsmToken {
        &self.0.hsm
    }
}
