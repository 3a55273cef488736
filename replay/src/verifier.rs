//! Verifies a log from the first entry on. Stops at the first fault, because everything after it
//! depends on that entry.

use crate::{
    books::{Books, Totals},
    chain_verifier::{ChainVerifier, Checker, Expected, LogSummary, Stop},
    feed::Feed,
    finding::{Fault, Finding},
    nonces::Nonces,
    prepared::{Depth, Prepared, Raw},
    source::Source,
    transactions::{self, EventSignatures},
    walk::{check_entry, check_length, check_next, take_next},
};
use serde::Serialize;
use std::{collections::BTreeMap, num::NonZeroUsize};
use strongroom_domain::{
    Asset, Event, Recorded, State, Tokens, audit::Audited, signer::SignerEvent,
};
use strongroom_ledger::{Head, TreeHead, export::Pair};

/// The result for a log without faults.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Verdict {
    #[serde(flatten)]
    pub whole: LogSummary,
    /// Equal for everybody who has the same log up to the same entry.
    pub state_digest: String,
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
    audited: Audited,
    books: Books,
    nonces: Nonces,
    enclave_proofs: usize,
}

impl Verifier {
    pub fn new(expected: Expected) -> Self {
        Self {
            chain: ChainVerifier::new(expected),
            audited: Audited::default(),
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
        self.audited.state()
    }

    pub const fn books(&self) -> &Books {
        &self.books
    }

    /// Checks the next entry. Must not be called again after an error.
    pub fn extend(&mut self, entry: &[u8], payload: &[u8]) -> Result<(), Finding> {
        let pair = Pair { entry: entry.to_vec(), payload: payload.to_vec() };
        let prepared = Prepared::of(Raw { stored_position: None, pair }, Depth::Rules);
        self.check(&prepared).map_err(|stop| match stop {
            Stop::Chain(error) => error.into(),
            Stop::Found(finding) => finding,
        })
    }

    fn check_rules(&mut self, prepared: &Prepared) -> Result<(), Finding> {
        let recorded = match &prepared.recorded {
            Some(Ok(recorded)) => recorded,
            Some(Err(error)) => return Err(error.clone().into()),
            None => return Err(Finding::of(Fault::Unreadable, "the entry was not decoded")),
        };
        transactions::check_end(self.audited.state(), recorded)?;
        let mut checked = Ok(());
        let mut event_signatures = Vec::new();
        let extended = self.audited.extend_each(recorded, |state, recorded_event| {
            if checked.is_ok() {
                let booked = self.books.book_and_check(state, recorded_event);
                checked = booked.and_then(|()| transactions::check(state, recorded_event));
                event_signatures.extend(transactions::signatures(state, recorded_event));
            }
        });
        // Nothing was checked if a rule forbids the entry, so this is the first fault.
        checked?;
        extended?;
        self.books.check_clearing(recorded.head.position.get())?;
        transactions::check_entry(self.audited.state(), recorded)?;
        for EventSignatures { key, network, signatures } in event_signatures {
            self.nonces.add(key, network, &signatures, recorded.head.position.get())?;
        }
        self.enclave_proofs += count_enclave_proofs(recorded);
        Ok(())
    }

    /// Checks the end of the log.
    pub fn finish(&self) -> Result<Verdict, Finding> {
        let whole = self.chain.finish()?;
        self.books.check(whole.entries)?;
        let state_digest = self.state_digest()?;
        let balances = self.books.assets().clone();
        let tokens = self.state().tokens();
        let unverified_enclave_proofs = NonZeroUsize::new(self.enclave_proofs);
        Ok(Verdict { whole, state_digest, balances, unverified_enclave_proofs, tokens })
    }

    /// Two parties can compare this digest to find out whether their states are equal.
    pub fn state_digest(&self) -> Result<String, Finding> {
        let digest = self.state().digest().map_err(|error| {
            Finding::of(Fault::Unreadable, format!("the state has no digest: {error}"))
        })?;
        Ok(digest.to_string())
    }
}

fn count_enclave_proofs(recorded: &Recorded) -> usize {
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
    pub recorded: &'a Recorded,
    pub pair: &'a Pair,
    pub verifier: &'a Verifier,
}

/// Verifies a whole source on this thread. Calls `progress` for every entry.
pub fn verify(
    source: &mut Source,
    verifier: &mut Verifier,
    mut progress: impl FnMut(Head),
) -> Result<Verdict, Finding> {
    let mut feed = Feed::Direct(source, Depth::Rules);
    while check_next(&mut feed, verifier)?.is_some() {
        progress(verifier.head());
    }
    check_length(&mut feed, verifier)?;
    verifier.finish()
}

/// Verifies a whole source. Other threads read and hash.
pub fn verify_all(
    source: Source,
    expected: Expected,
    mut progress: impl FnMut(Head),
) -> Result<Verdict, Finding> {
    let mut verifier = Verifier::new(expected);
    let mut feed = Feed::threads(source, Depth::Rules);
    while let Some(prepared) = check_next(&mut feed, &mut verifier)? {
        feed.recycle(prepared);
        progress(verifier.head());
    }
    check_length(&mut feed, &verifier)?;
    verifier.finish()
}

/// Verifies a source until `until` returns true for an entry, which is not included. Calls `each`
/// for every valid entry. For the rest only chain and tree are checked, so that a pinned head or
/// checkpoint there counts too. Returns whether the whole log was verified.
pub fn walk(
    source: Source,
    verifier: &mut Verifier,
    mut until: impl FnMut(&Recorded) -> bool,
    mut each: impl FnMut(CheckedEntry<'_>) -> Result<(), Finding>,
) -> Result<bool, Finding> {
    let mut feed = Feed::threads(source, Depth::Rules);
    while let Some(prepared) = take_next(&mut feed, verifier)? {
        if matches!(&prepared.recorded, Some(Ok(recorded)) if until(recorded)) {
            let mut chain = verifier.chain.clone();
            check_entry(&mut feed, &mut chain, &prepared)?;
            while check_next(&mut feed, &mut chain)?.is_some() {}
            check_length(&mut feed, &chain)?;
            chain.finish()?;
            return Ok(false);
        }
        check_entry(&mut feed, verifier, &prepared)?;
        if let Some(Ok(recorded)) = &prepared.recorded {
            each(CheckedEntry { recorded, pair: &prepared.raw.pair, verifier })?;
        }
    }
    check_length(&mut feed, verifier)?;
    verifier.finish()?;
    Ok(true)
}

/// Verifies a whole source, and calls `each` for every valid entry.
pub fn walk_all(
    source: Source,
    verifier: &mut Verifier,
    each: impl FnMut(CheckedEntry<'_>) -> Result<(), Finding>,
) -> Result<(), Finding> {
    walk(source, verifier, |_| false, each)?;
    Ok(())
}

/// Verifies only chain and tree.
pub fn chain(
    source: Source,
    expected: Expected,
    mut progress: impl FnMut(Head),
) -> Result<LogSummary, Finding> {
    let mut chain = ChainVerifier::new(expected);
    let mut feed = Feed::threads(source, Depth::Chain);
    while let Some(prepared) = check_next(&mut feed, &mut chain)? {
        feed.recycle(prepared);
        progress(chain.head());
    }
    check_length(&mut feed, &chain)?;
    chain.finish()
}
