//! Validation of event log entries, for both the writer and its readers.
//!
//! The server calls [`admit`] before it appends an entry, and readers call [`accept`] as they
//! replay one. Both combine the domain rules ([`decide_entry`]) with the chain-specific ones
//! ([`check_content`]), so the server, `recover`, signers and the audit tool always agree on what
//! is valid. No reader may reject an entry for any other reason: once signers have cosigned it, that
//! reader could never get past it.

use crate::check::check_content;
use strongroom_domain::{
    Command, Event, RecordedEntry, RecordedEvent, Refusal, State, Stream, Timestamp,
    UnreadableEntry,
    audit::{VerifiedState, Violation, decide_entry, verify_entry},
    decide_as_if_signed,
};
use strongroom_eventlog::{ChainError, HashChain, export::RawEntry};

/// Validates `command` and returns the events that the server may append. The list is empty if the
/// command changes nothing.
pub fn admit(
    state: &State,
    command: &Command,
    time: Timestamp,
) -> Result<Vec<(Stream, Event)>, Refusal> {
    decide_entry(state, command, time, check_content)
}

/// Like [`admit`], but doesn't require an order to be signed. The events must never be appended.
pub fn preview_order(
    state: &State,
    command: &Command,
    time: Timestamp,
) -> Result<Vec<(Stream, Event)>, Refusal> {
    let events = decide_as_if_signed(state, command.clone(), time)?;
    check_content(state, command, &events, time)?;
    Ok(events)
}

/// Applies a recorded entry, provided that [`admit`] yields the same events. Calls `after_each`
/// with the state after each event.
///
/// The caller must already have verified the hash chain. After an error, `verified` must be
/// discarded.
pub fn accept(
    verified: &mut VerifiedState,
    recorded: &RecordedEntry,
    after_each: impl FnMut(&State, RecordedEvent<'_>),
) -> Result<(), Violation> {
    verified.extend_each(recorded, check_content, after_each)
}

/// Checks an entry exactly as [`accept`] does, without applying it.
pub fn check_entry(state: &State, recorded: &RecordedEntry) -> Result<(), Violation> {
    verify_entry(state, recorded, check_content)
}

/// Verifies that an encoded entry may follow `state`, and returns it decoded. Unlike [`accept`], it
/// also checks the hash chain, and doesn't apply the entry.
pub fn verify_next(state: &State, raw: &RawEntry) -> Result<RecordedEntry, InvalidEntry> {
    let mut chain = HashChain::resume(state.head);
    let entry = chain.extend(&raw.entry, &raw.payload)?;
    let recorded = RecordedEntry::read(&entry, chain.head().leaf, &raw.payload)?;
    check_entry(state, &recorded)?;
    Ok(recorded)
}

/// Verifies a log from its first entry: the hash chain, the encoding of each entry, and every rule.
pub struct HistoryVerifier {
    chain: HashChain,
    verified: VerifiedState,
}

/// Why a [`HistoryVerifier`] rejected an entry.
#[derive(Debug, thiserror::Error)]
pub enum InvalidEntry {
    /// The entry doesn't extend the hash chain.
    #[error(transparent)]
    Chain(#[from] ChainError),
    /// The hashes are valid, but the payload can't be decoded. A newer version may have written it.
    #[error(transparent)]
    Unreadable(#[from] UnreadableEntry),
    /// The recorded events differ from those that the rules produce for the entry's command.
    #[error(transparent)]
    Violation(#[from] Violation),
}

impl Default for HistoryVerifier {
    fn default() -> Self {
        Self { chain: HashChain::start(), verified: VerifiedState::default() }
    }
}

impl HistoryVerifier {
    /// Verifies and applies the next entry. After an error, the verifier must be discarded.
    pub fn extend(&mut self, entry: &[u8], payload: &[u8]) -> Result<RecordedEntry, InvalidEntry> {
        self.extend_with(entry, payload, |_, _, _| ()).map(|(recorded, ())| recorded)
    }

    /// Like [`Self::extend`], but also returns the result of `inspect`, which receives the prior
    /// state, the entry and its actor before the rules are checked.
    pub fn extend_with<T>(
        &mut self,
        entry: &[u8],
        payload: &[u8],
        inspect: impl FnOnce(&State, &RecordedEntry, &str) -> T,
    ) -> Result<(RecordedEntry, T), InvalidEntry> {
        let entry = self.chain.extend(entry, payload)?;
        let recorded = RecordedEntry::read(&entry, self.chain.head().leaf, payload)?;
        let inspected = inspect(self.verified.state(), &recorded, entry.actor);
        accept(&mut self.verified, &recorded, |_, _| ())?;
        Ok((recorded, inspected))
    }

    /// Returns the state after the entries so far.
    pub const fn state(&self) -> &State {
        self.verified.state()
    }

    /// Returns the state after the last entry.
    pub fn finish(self) -> VerifiedState {
        self.verified
    }
}
