//! Recovers an [`HsmToken`]'s *connection* (its login and sessions) after a failed call.
//!
//! A lost connection is replaced immediately. If a call fails on a live connection, reinitializing
//! the PKCS#11 library may help, for example because some libraries find new keys only then. That
//! blocks all other calls, so it is subject to exponential backoff.

use std::{
    sync::PoisonError,
    time::{Duration, Instant},
};

use super::{HsmError, HsmToken, Pin, State, connection};

/// The initial pause between reinitializations. It doubles each time, up to [`MAX_PAUSE`].
const MIN_PAUSE: Duration = Duration::from_secs(10);
const MAX_PAUSE: Duration = Duration::from_mins(10);

/// The backoff state for reinitializing the library after failed calls.
pub(super) struct Restarts {
    last: Option<Instant>,
    pause: Duration,
}

impl Default for Restarts {
    fn default() -> Self {
        Self { last: None, pause: MIN_PAUSE }
    }
}

impl Restarts {
    /// Returns `true` if the library may be reinitialized at `now`, and if so updates the backoff.
    fn allow(&mut self, now: Instant) -> bool {
        let since = self.last.map(|last| now.saturating_duration_since(last));
        match since {
            Some(since) if since < self.pause => return false,
            Some(since) if since < MAX_PAUSE.saturating_mul(2) => {
                self.pause = self.pause.saturating_mul(2).min(MAX_PAUSE);
            }
            // No call has failed for a while, so treat this as a new problem and reset the backoff.
            Some(_) | None => self.pause = MIN_PAUSE,
        }
        self.last = Some(now);
        true
    }
}

impl HsmToken {
    /// Closes the connection, so that the next call reinitializes the library. Returns `false`
    /// instead during the backoff, or if there is no connection, as after a refused PIN.
    pub(super) fn disconnect_to_restart(&self) -> bool {
        let mut restarts = self.restarts.lock().unwrap_or_else(PoisonError::into_inner);
        if !restarts.allow(Instant::now()) {
            return false;
        }
        drop(restarts);
        let mut connection = self.connection.write().unwrap_or_else(PoisonError::into_inner);
        let was_up = matches!(connection.state, State::Up(_));
        if was_up {
            connection.state = State::Down;
            connection.generation = connection.generation.saturating_add(1);
        }
        was_up
    }

    /// Replaces the connection, unless another thread has done so since `generation`. Waits until
    /// no session is in use, because a logout or `C_Finalize` closes all of them.
    pub(super) fn reconnect(&self, generation: u64) -> Result<(), HsmError> {
        let mut current = self.connection.write().unwrap_or_else(PoisonError::into_inner);
        if current.generation != generation {
            return Ok(());
        }
        // The connection counts as down until the login below completes.
        let before = std::mem::replace(&mut current.state, State::Down);
        let mut pin = self.pin();
        if pin.was_modified(&self.settings.pin_file)
            && let Ok(new_pin) = Pin::read(&self.settings.pin_file, &self.refused_pin)
        {
            *pin = new_pin;
        }
        // If the file can't be read, a refused PIN stays refused.
        let connected = self.log_in(&mut pin, |pin| match before {
            State::Up(connection) => connection.renew(&self.module, &self.settings, pin),
            State::Down | State::PinRefused => {
                connection::restart(&self.module, &self.settings, pin)
            }
        });
        drop(pin);
        current.generation = current.generation.saturating_add(1);
        match connected {
            Ok(connection) => {
                current.state = State::Up(connection);
                tracing::info!(label = self.settings.label, "logged in to the HSM");
                Ok(())
            }
            Err(HsmError::PinRefused) => {
                current.state = State::PinRefused;
                Err(HsmError::PinRefused)
            }
            Err(error) => Err(HsmError::Unavailable {
                label: self.settings.label.clone(),
                what: error.to_string(),
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_library_is_restarted_ever_less_often_if_that_does_not_help() {
        let mut restarts = Restarts::default();
        let began = Instant::now();
        let starts = (0..3_600).filter(|s| restarts.allow(began + Duration::from_secs(*s)));
        let starts: Vec<_> = starts.collect();
        assert_eq!(starts, [0, 10, 30, 70, 150, 310, 630, 1_230, 1_830, 2_430, 3_030]);
        assert!(restarts.allow(began + Duration::from_hours(10)));
        assert!(restarts.allow(began + Duration::from_hours(10) + Duration::from_secs(20)));
    }
}
