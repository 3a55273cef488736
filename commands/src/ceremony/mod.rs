//! Runs approved key ceremonies and changes of shares. The server passes messages between signers
//! and never sees a share. A key becomes active only if all participants report the same public key.
//!
//! The log is the broadcast channel: every participant reads the others' broadcasts there, so that all
//! see the same. If a participant is restarted, it has lost its part of the protocol's state, so the
//! ceremony fails and users can request a new one. The server waits for a participant that can't be
//! reached until the approval expires.

mod change;
mod drive;
mod next;

pub use next::{Step, step};

use crate::{
    Bus,
    checkpoints::Checkpoints,
    signers::Signers,
    worker::{Job, Next, StepError, Wakeup},
};
use std::time::Duration;
use strongroom_domain::{
    KeyId, Stream,
    key::{Key, ShareChange},
};

/// The job. Its items are the keys that are being generated or whose shares change.
pub struct Ceremonies {
    pub bus: Bus,
    pub signers: Signers,
    pub checkpoints: Checkpoints,
    /// How long a change of shares waits for a participant that doesn't respond before it fails.
    pub participant_timeout: Duration,
}

impl Job for Ceremonies {
    const NAME: &'static str = "ceremonies";
    /// Enough for all rounds if signers respond to each at the last moment.
    const STEP_TIMEOUT: Duration = Duration::from_mins(5);
    type Item = KeyId;
    /// The tries of the current change of shares.
    type Scratch = change::ChangeRetries;

    fn items(&self) -> Vec<KeyId> {
        self.bus.read(|state| {
            let is_busy = |key: &Key| matches!(key, Key::Ceremony(_)) || change(key).is_some();
            state.keys.iter().filter(|(_, key)| is_busy(key)).map(|(id, _)| *id).collect()
        })
    }

    /// Keys have different signers, so each key is a dependency of its own: a signer that hangs delays only
    /// its own keys.
    fn dependency(&self, key: &KeyId) -> String {
        key.to_string()
    }

    fn woken_by(&self, wakeup: Wakeup) -> Vec<KeyId> {
        match wakeup {
            Wakeup::Entry(Stream::Key(id)) => vec![id],
            Wakeup::Signers => self.items(),
            Wakeup::Entry(_) | Wakeup::Block(_) => vec![],
        }
    }

    async fn step(
        &self,
        key: &KeyId,
        tries: &mut change::ChangeRetries,
    ) -> Result<Next, StepError> {
        let Some(state) = self.bus.read(|state| state.keys.get(key).cloned()) else {
            return Ok(Next::Done);
        };
        if let Some(change) = change(&state) {
            return self.change_shares(*key, change, tries).await;
        }
        self.generate_key(*key, step(&state)).await
    }
}

/// The key's change of shares, once its quorum has approved it.
fn change(key: &Key) -> Option<&ShareChange> {
    key.existing().ok()?.change.as_ref().filter(|change| change.approved)
}
