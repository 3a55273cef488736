//! How an entry gets into the log, and into the state of its readers. Both functions are [`decide_entry`] with
//! [`check_content`], so the server, `recover`, signers and the audit tool can't disagree about what is valid.

use crate::check_content;
use strongroom_domain::{
    Command, Event, RecordedEntry, RecordedEvent, Refusal, State, Stream, Timestamp,
    UnreadableEntry,
    audit::{VerifiedState, Violation, decide_entry},
};
use strongroom_eventlog::{ChainError, HashChain};

/// Returns the events that the server may append for a command. There are none if it changes nothing.
pub fn admit(
    state: &State,
    command: &Command,
    time: Timestamp,
) -> Result<Vec<(Stream, Event)>, Refusal> {
    decide_entry(state, command, time, check_content)
}

/// Applies an entry if [`admit`] returns the same events, and calls `after_each` with the state after each event.
/// The caller has verified the hash chain. After an error, `audited` must not be used any more.
pub fn accept(
    audited: &mut VerifiedState,
    recorded: &RecordedEntry,
    after_each: impl FnMut(&State, RecordedEvent<'_>),
) -> Result<(), Violation> {
    audited.extend_each(recorded, check_content, after_each)
}

/// Verifies a log from its first entry: the hash chain, the encoding of each entry, and every rule.
pub struct LogVerifier {
    chain: HashChain,
    audited: VerifiedState,
}

/// Why a [`LogVerifier`] rejected an entry.
#[derive(Debug, thiserror::Error)]
pub enum InvalidEntry {
    /// It doesn't continue the hash chain.
    #[error(transparent)]
    Chain(#[from] ChainError),
    /// Its hashes are right, but its payload can't be decoded. A newer version may have written it.
    #[error(transparent)]
    Unreadable(#[from] UnreadableEntry),
    /// Its events aren't those that the rules decide for its command.
    #[error(transparent)]
    Violation(#[from] Violation),
}

impl Default for LogVerifier {
    fn default() -> Self {
        Self { chain: HashChain::start(), audited: VerifiedState::default() }
    }
}

impl LogVerifier {
    /// Verifies and applies the next entry. After an error, the verifier must not be used any more.
    pub fn extend(&mut self, entry: &[u8], payload: &[u8]) -> Result<RecordedEntry, InvalidEntry> {
        self.extend_with(entry, payload, |_, _, _| ()).map(|(recorded, ())| recorded)
    }

    /// Like [`Self::extend`], and also returns the result of `inspect`. That gets the state before the entry, the
    /// entry and its actor, when the rules have not been checked yet.
    pub fn extend_with<T>(
        &mut self,
        entry: &[u8],
        payload: &[u8],
        inspect: impl FnOnce(&State, &RecordedEntry, &str) -> T,
    ) -> Result<(RecordedEntry, T), InvalidEntry> {
        let entry = self.chain.extend(entry, payload)?;
        let recorded = RecordedEntry::read(&entry, self.chain.head().leaf, payload)?;
        let inspected = inspect(self.audited.state(), &recorded, entry.actor);
        accept(&mut self.audited, &recorded, |_, _| ())?;
        Ok((recorded, inspected))
    }

    /// Returns the state after the last entry.
    pub fn finish(self) -> VerifiedState {
        self.audited
    }
}
