//! A token with a time limit for each call. A call of a PKCS#11 library can't be cancelled. So it
//! runs on its own thread, and the caller stops waiting after the limit. While a call hangs, all
//! further calls fail at once, so that hanging threads don't pile up.

use std::{
    ops::Deref,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        mpsc::{self, RecvTimeoutError},
    },
    thread::{self, JoinHandle},
    time::Duration,
};

use super::{Token, TokenError};

/// Clones share the same token.
#[derive(Clone)]
pub struct TimedToken {
    token: Arc<Token>,
    limit: Duration,
    /// The threads of calls that exceeded the limit.
    hanging: Arc<Mutex<Vec<JoinHandle<()>>>>,
}

impl TimedToken {
    /// Uses idle sessions every `keep_alive` until the last clone is dropped, because firewalls
    /// drop idle connections to network HSMs.
    pub fn new(token: Arc<Token>, limit: Duration, keep_alive: Duration) -> Self {
        let timed = Self { token, limit, hanging: Arc::default() };
        let weak = Arc::downgrade(&timed.token);
        let hanging = Arc::clone(&timed.hanging);
        thread::spawn(move || {
            loop {
                thread::sleep(keep_alive);
                let Some(token) = weak.upgrade() else { return };
                let hanging = Arc::clone(&hanging);
                if let Err(error) = (Self { token, limit, hanging }).run(Token::keep_alive) {
                    tracing::warn!(%error, "the token's idle sessions can't be used");
                }
            }
        });
        timed
    }

    /// Calls the token. If the call exceeds the limit, it continues alone and its result is lost.
    pub fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Token) -> Result<T, TokenError> + Send + 'static,
    ) -> Result<T, TokenError> {
        let hanging = self.hanging_calls().len();
        if hanging > 0 {
            return Err(
                self.unavailable(format!("{hanging} earlier calls of its library still hang"))
            );
        }
        let (sender, receiver) = mpsc::channel();
        let token = Arc::clone(&self.token);
        let started = thread::Builder::new().name("token".to_owned()).spawn(move || {
            let answer = work(&token);
            // Dropped before the answer is given: the last reference finalises the library, which
            // must not happen here while the process ends.
            drop(token);
            if sender.send(answer).is_err() {
                tracing::warn!("a call of the token that hung has returned");
            }
        });
        let call = started.map_err(|error| {
            self.unavailable(format!("can't start a thread for the call: {error}"))
        })?;
        match receiver.recv_timeout(self.limit) {
            Ok(answer) => answer,
            Err(RecvTimeoutError::Disconnected) => {
                Err(self.unavailable("the call panicked".into()))
            }
            Err(RecvTimeoutError::Timeout) => {
                self.hanging_calls().push(call);
                Err(self.unavailable(format!("it did not answer within {:?}", self.limit)))
            }
        }
    }

    /// Returns the calls that exceeded the limit and still run.
    fn hanging_calls(&self) -> MutexGuard<'_, Vec<JoinHandle<()>>> {
        let mut calls = self.hanging.lock().unwrap_or_else(PoisonError::into_inner);
        calls.retain(|call| !call.is_finished());
        calls
    }

    fn unavailable(&self, what: String) -> TokenError {
        TokenError::TokenUnavailable { label: self.token.label().to_owned(), what }
    }
}

/// For calls without a time limit.
impl Deref for TimedToken {
    type Target = Token;

    fn deref(&self) -> &Token {
        &self.token
    }
}
