//! Verifies a log from the first entry on. Stops at the first fault, because everything after it
//! depends on that entry.

use crate::{
    books::{Books, Totals},
    chain_verifier::{ChainVerifier, Checker, Expected, LogSummary, Stop},
    feed::Feed,
    finding::{Fault, LogFinding},
    nonces::Nonces,
    prepared::{Depth, Prepared, Raw},
    source::LogSource,
    stored_event::command_name,
    transactions::{self, EventSignatures},
    walk::{check_entry, check_length, check_rest, take_next},
};
use serde::Serialize;
use std::{collections::BTreeMap, num::NonZeroUsize};
use strongroom_domain::{
    Asset, Event, RecordedEntry, State, Tokens, audit::VerifiedState, governance::ActiveGovernance,
    signer::SignerEvent,
};
use strongroom_eventlog::{Digest, EntryRef, Head, TreeHead, export::RawEntry};

/// The result for a log without faults.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Verdict {
    #[serde(flatten)]
    pub whole: LogSummary,
    /// Equal for every verifier that has the same log up to the same entry.
    pub state_digest: Digest,
    /// The debits and credits of each asset.
    pub balances: BTreeMap<Asset, Totals>,
    /// The number of enclaves' proofs in the log. Only the command `enclaves` verifies them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unverified_enclave_proofs: Option<NonZeroUsize>,
    /// The tokens that the policy names, to show the balances with their decimals.
    #[serde(skip)]
    pub tokens: Tokens,
}

/// Verifies a log completely, one entry after another.
#[derive(Clone, Debug)]
pub struct Verifier {
    chain: ChainVerifier,
    verified: VerifiedState,
    books: Books,
    nonces: Nonces,
    enclave_proofs: usize,
}

impl Verifier {
    pub fn new(expected: Expected) -> Self {
        Self {
            chain: ChainVerifier::new(expected),
            verified: VerifiedState::default(),
            books: Books::default(),
            nonces: Nonces::default(),
            enclave_proofs: 0,
        }
    }

    /// The last valid entry.
    pub const fn head(&self) -> Head {
        self.chain.head()
    }

    /// The tree over all valid entries.
    pub fn tree(&self) -> TreeHead {
        self.chain.tree()
    }

    /// The state after the entries so far.
    pub const fn state(&self) -> &State {
        self.verified.state()
    }

    pub fn governance(&self) -> Result<&ActiveGovernance, LogFinding> {
        Ok(self.state().governance.in_force()?)
    }

    pub const fn books(&self) -> &Books {
        &self.books
    }

    /// Checks the next entry. Must not be called again after an error.
    pub fn extend(&mut self, entry: &[u8], payload: &[u8]) -> Result<(), LogFinding> {
        let pair = RawEntry { entry: entry.to_vec(), payload: payload.to_vec() };
        let prepared = Prepared::from_raw(Raw { stored_position: None, pair }, Depth::Rules);
        self.check(&prepared).map_err(|stop| match stop {
            Stop::Chain(error) => error.into(),
            Stop::Found(finding) => finding,
        })
    }

    fn check_rules(&mut self, prepared: &Prepared) -> Result<(), LogFinding> {
        let recorded = match &prepared.recorded {
            Some(Ok(recorded)) => recorded,
            Some(Err(error)) => return Err(error.clone().into()),
            None => {
                return Err(LogFinding::from_fault(Fault::Unreadable, "the entry was not decoded"));
            }
        };
        let mut checked = Ok(());
        let mut event_signatures = Vec::new();
        let extended =
            strongroom_chains::accept(&mut self.verified, recorded, |state, recorded_event| {
                if checked.is_ok() {
                    let booked = self.books.book_and_check(state, recorded_event);
                    checked = booked.and_then(|()| transactions::check(state, recorded_event));
                    event_signatures.extend(transactions::signatures(state, recorded_event));
                }
            });
        // Nothing was checked if a rule forbids the entry, so this is the first fault.
        checked?;
        extended.map_err(|violation| LogFinding::from_violation(&violation, self.state()))?;
        self.books.check_clearing(self.verified.state(), recorded.head.position.get())?;
        for EventSignatures { key, network, signatures } in event_signatures {
            self.nonces.add(key, network, &signatures, recorded.head.position.get())?;
        }
        self.enclave_proofs += count_enclave_proofs(recorded);
        Ok(())
    }

    /// Checks the end of the log.
    pub fn finish(&self) -> Result<Verdict, LogFinding> {
        let whole = self.chain.finish()?;
        self.books.check(self.state(), whole.entries)?;
        let state_digest = self.state_digest()?;
        let balances = self.books.assets().clone();
        let tokens = self.state().tokens();
        let unverified_enclave_proofs = NonZeroUsize::new(self.enclave_proofs);
        Ok(Verdict { whole, state_digest, balances, unverified_enclave_proofs, tokens })
    }

    /// Two parties can compare this digest to find out whether their states are equal.
    pub fn state_digest(&self) -> Result<Digest, LogFinding> {
        let digest = self.state().digest();
        digest.map_err(|error| LogFinding::unreadable(format!("the state has no digest: {error}")))
    }
}

fn count_enclave_proofs(recorded: &RecordedEntry) -> usize {
    let has_proof = |event: &Event| {
        let Event::Signer(SignerEvent::Reached(reached)) = event else { return false };
        reached.report.enclave.is_some()
    };
    recorded.events.iter().filter(|(_, event)| has_proof(event)).count()
}

impl Checker for Verifier {
    fn check(&mut self, prepared: &Prepared) -> Result<(), Stop> {
        self.chain.check(prepared)?;
        self.check_rules(prepared).map_err(Stop::Found)
    }

    fn chain(&self) -> &ChainVerifier {
        &self.chain
    }
}

/// A valid entry, and the state after it.
#[derive(Clone, Copy)]
pub struct CheckedEntry<'a> {
    pub recorded: &'a RecordedEntry,
    pub verifier: &'a Verifier,
    pair: &'a RawEntry,
}

impl CheckedEntry<'_> {
    pub const fn position(&self) -> u64 {
        self.recorded.head.position.get()
    }

    pub fn actor(&self) -> &str {
        EntryRef::parse(&self.pair.entry).map_or("", |entry| entry.actor)
    }

    pub fn command_name(&self) -> &str {
        command_name(&self.pair.payload).unwrap_or_default()
    }
}

/// Verifies the rest of a log on this thread, and reads nothing ahead.
pub fn verify(source: &mut LogSource, verifier: &mut Verifier) -> Result<Verdict, LogFinding> {
    check_rest(&mut Feed::Direct(source), verifier)?;
    verifier.finish()
}

/// Verifies a whole source. Other threads read and hash.
pub fn verify_all(source: LogSource, expected: Expected) -> Result<Verdict, LogFinding> {
    let mut verifier = Verifier::new(expected);
    check_rest(&mut Feed::threads(source, Depth::Rules), &mut verifier)?;
    verifier.finish()
}

/// Verifies only chain and tree.
pub fn chain(source: LogSource, expected: Expected) -> Result<LogSummary, LogFinding> {
    let mut chain = ChainVerifier::new(expected);
    check_rest(&mut Feed::threads(source, Depth::Chain), &mut chain)?;
    chain.finish()
}

/// Verifies a source until `until` returns true for an entry, which is not included. Calls `each`
/// for every valid entry. For the rest only chain and tree are checked, so that a pinned head or
/// checkpoint there counts too.
pub fn walk(
    source: LogSource,
    expected: Expected,
    mut until: impl FnMut(&RecordedEntry) -> bool,
    mut each: impl FnMut(CheckedEntry<'_>) -> Result<(), LogFinding>,
) -> Result<Verifier, LogFinding> {
    let mut verifier = Verifier::new(expected);
    let mut feed = Feed::threads(source, Depth::Rules);
    while let Some(prepared) = take_next(&mut feed, &verifier)? {
        if matches!(&prepared.recorded, Some(Ok(recorded)) if until(recorded)) {
            let mut chain = verifier.chain.clone();
            check_entry(&mut feed, &mut chain, &prepared)?;
            check_rest(&mut feed, &mut chain)?;
            chain.finish()?;
            return Ok(verifier);
        }
        check_entry(&mut feed, &mut verifier, &prepared)?;
        if let Some(Ok(recorded)) = &prepared.recorded {
            each(CheckedEntry { recorded, verifier: &verifier, pair: &prepared.raw.pair })?;
        }
    }
    check_length(&mut feed, &verifier)?;
    verifier.finish()?;
    Ok(verifier)
}
