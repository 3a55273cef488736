//! Runs approved key ceremonies, refreshes and reshares. The server relays messages between signers
//! and never sees a share. A key becomes active only if all participants report the same public
//! key.
//!
//! The log is the broadcast channel, which guarantees that all participants see the same
//! broadcasts. A participant that restarts loses its protocol state, so the server retries the
//! ceremony under a new epoch. It waits for an unreachable participant until the approval expires.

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

/// How many times a DKG, refresh or reshare is retried, each time under a new epoch, before it
/// fails.
const MAX_TRIES: u32 = 20;

/// The job that runs key ceremonies. Its items are the keys that are being generated, refreshed or
/// reshared.
pub struct Ceremonies {
    /// Records broadcasts, confirmations and failures.
    pub bus: Bus,
    /// The connections to the participants.
    pub signers: Signers,
    /// Waits for the cosignatures that signers require before each round.
    pub checkpoints: Checkpoints,
    /// How long a refresh or reshare waits for an unresponsive participant before it fails.
    pub participant_timeout: Duration,
}

impl Job for Ceremonies {
    const NAME: &'static str = "ceremonies";
    /// Enough for all rounds, even if signers respond to each just before its timeout.
    const STEP_TIMEOUT: Duration = Duration::from_mins(5);
    type Item = KeyId;
    /// The retry state of the current refresh or reshare.
    type Scratch = change::ChangeRetries;

    fn items(&self) -> Vec<KeyId> {
        self.bus.read(|state| {
            let is_busy = |key: &Key| matches!(key, Key::Ceremony(_)) || change(key).is_some();
            state.keys.iter().filter(|(_, key)| is_busy(key)).map(|(id, _)| *id).collect()
        })
    }

    /// Keys have different signers, so each key is its own dependency: a signer that hangs delays
    /// only its own keys.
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
        self.generate_key(*key, &state).await
    }
}

/// Returns the key's pending refresh or reshare, once its quorum has approved it.
fn change(key: &Key) -> Option<&ShareChange> {
    key.existing().ok()?.change.as_ref().filter(|change| change.approved)
}
