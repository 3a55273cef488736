//! Full verification of an event log from its first entry: hashes, custody rules, signatures and
//! balances.
//!
//! Verification stops only at an entry that signers would reject too. Other problems, such as a
//! reused signing nonce, are collected in [`AuditFindings`].

use crate::{
    audit_findings::{AuditFindings, FindingKind},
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
use std::{
    collections::BTreeMap,
    io::{self, BufRead as _, BufReader, Read, Write},
    num::NonZeroUsize,
};
use strongroom_domain::{
    Asset, Event, RecordedEntry, State, Tokens, audit::Violation, governance::ActiveGovernance,
    signer::SignerEvent, snapshot,
};
use strongroom_eventlog::{Digest, EntryRef, Head, TreeHead, export::RawEntry};

/// The result of verifying a valid log.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Verdict {
    /// The log's size, hashes and origin.
    #[serde(flatten)]
    pub whole: LogSummary,
    /// The digest of the final state. It is equal for all verifiers of the same log up to the same
    /// entry.
    pub state_digest: Digest,
    /// The debits and credits of each asset.
    pub balances: BTreeMap<Asset, Totals>,
    /// What the checks beyond the custody rules have found.
    pub findings: AuditFindings,
    /// The number of remote attestations in the log, if any. Only the `enclaves` command verifies
    /// them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unverified_enclave_proofs: Option<NonZeroUsize>,
    /// The tokens that the policy defines, for displaying balances with their decimals.
    #[serde(skip)]
    pub tokens: Tokens,
}

/// An incremental verifier of everything in a log: hashes, custody rules, signatures, transactions
/// and balances.
#[derive(Clone, Debug)]
pub struct Verifier {
    chain: ChainVerifier,
    state: State,
    books: Books,
    nonces: Nonces,
    findings: AuditFindings,
    enclave_proofs: usize,
}

impl Verifier {
    /// Creates a verifier, positioned before the first entry, for a log that must match `expected`.
    pub fn new(expected: Expected) -> Self {
        Self {
            chain: ChainVerifier::new(expected),
            state: State::default(),
            books: Books::default(),
            nonces: Nonces::default(),
            findings: AuditFindings::default(),
            enclave_proofs: 0,
        }
    }

    /// Writes everything that later entries are checked against, except what was `expected`.
    ///
    /// # Errors
    ///
    /// Fails only if `out` does.
    pub fn write_snapshot(&self, out: &mut dyn Write) -> io::Result<()> {
        let Self { chain, state, books, nonces, findings, enclave_proofs } = self;
        serde_json::to_writer(&mut *out, &(chain, books, nonces, findings, enclave_proofs))?;
        out.write_all(b"\n")?;
        Ok(snapshot::write(out, state)?)
    }

    /// Reads the output of [`Self::write_snapshot`], which the caller must authenticate.
    ///
    /// # Errors
    ///
    /// Fails if `input` does, or isn't a snapshot.
    pub fn read_snapshot(input: &mut dyn Read) -> io::Result<Self> {
        let (mut input, mut line) = (BufReader::new(input), String::new());
        input.read_line(&mut line)?;
        let (chain, books, nonces, findings, enclave_proofs) = serde_json::from_str(&line)?;
        let state = snapshot::read_state(&mut input)?;
        Ok(Self { chain, state, books, nonces, findings, enclave_proofs })
    }

    /// Returns the last valid entry.
    pub const fn head(&self) -> Head {
        self.chain.head()
    }

    /// Returns the Merkle tree head over all valid entries.
    pub fn tree(&self) -> TreeHead {
        self.chain.tree()
    }

    /// Returns the state after the entries so far.
    pub const fn state(&self) -> &State {
        &self.state
    }

    /// Returns the governance configuration in force. Fails before the genesis entry.
    pub fn governance(&self) -> Result<&ActiveGovernance, LogFinding> {
        Ok(self.state().governance.in_force()?)
    }

    /// Returns the ledger that was built independently from the journal entries so far.
    pub const fn books(&self) -> &Books {
        &self.books
    }

    /// Returns the findings in the entries so far.
    pub const fn findings(&self) -> &AuditFindings {
        &self.findings
    }

    /// Verifies and applies the next entry, and returns it decoded. Must not be called again after
    /// an error.
    pub fn extend(&mut self, entry: &[u8], payload: &[u8]) -> Result<RecordedEntry, LogFinding> {
        let pair = RawEntry { entry: entry.to_vec(), payload: payload.to_vec() };
        let prepared = Prepared::from_raw(Raw { stored_position: None, pair }, Depth::Decoded);
        self.check(&prepared).map_err(|stop| match stop {
            Stop::Chain(error) => error.into(),
            Stop::Found(finding) => finding,
        })?;
        Ok(*prepared.recorded.ok_or_else(not_decoded)??)
    }

    fn check_rules(&mut self, prepared: &Prepared) -> Result<(), LogFinding> {
        let recorded = match &prepared.recorded {
            Some(Ok(recorded)) => recorded,
            Some(Err(error)) => return Err(error.clone().into()),
            None => return Err(not_decoded()),
        };
        if !prepared.follows_rules {
            strongroom_chains::check_entry(&self.state, recorded)
                .map_err(|violation| LogFinding::from_violation(&violation, &self.state))?;
        }
        let position = recorded.head.position;
        let Self { state, books, nonces, findings, .. } = self;
        let evolved = state.evolve_each(recorded, |state, event| {
            findings.record(
                FindingKind::Unbalanced,
                position.get(),
                books.book_and_check(state, event),
            );
            transactions::check(state, event, findings);
            if let Some(EventSignatures { key, network, signatures }) =
                transactions::signatures(state, event)
            {
                let added = nonces.add(key, network, &signatures, position.get());
                findings.record(FindingKind::NonceReused, position.get(), added);
            }
        });
        evolved.map_err(|error| {
            LogFinding::from_violation(&Violation::Corrupt { position, error }, state)
        })?;
        let cleared = books.check_clearing(state, position.get());
        findings.record(FindingKind::Unbalanced, position.get(), cleared);
        self.enclave_proofs += count_enclave_proofs(recorded);
        Ok(())
    }

    /// Runs the checks that need the whole log, such as for truncation, and returns the verdict.
    pub fn finish(&self) -> Result<Verdict, LogFinding> {
        let whole = self.chain.finish()?;
        let mut findings = self.findings.clone();
        let checked = self.books.check(self.state(), whole.entries);
        findings.record(FindingKind::Unbalanced, whole.entries, checked);
        let state_digest = self.state_digest()?;
        let balances = self.books.assets().clone();
        let tokens = self.state().tokens();
        let unverified_enclave_proofs = NonZeroUsize::new(self.enclave_proofs);
        Ok(Verdict { whole, state_digest, balances, findings, unverified_enclave_proofs, tokens })
    }

    /// Returns a digest of the state, which two parties can compare to confirm that they agree.
    pub fn state_digest(&self) -> Result<Digest, LogFinding> {
        let digest = self.state().digest();
        digest.map_err(|error| LogFinding::unreadable(format!("the state has no digest: {error}")))
    }
}

fn not_decoded() -> LogFinding {
    LogFinding::from_fault(Fault::Unreadable, "the entry was not decoded")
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
    /// The decoded entry, with its command and events.
    pub recorded: &'a RecordedEntry,
    /// The verifier, which has just applied the entry.
    pub verifier: &'a Verifier,
    pair: &'a RawEntry,
}

impl CheckedEntry<'_> {
    /// Returns the entry's position in the log, starting at 1.
    pub const fn position(&self) -> u64 {
        self.recorded.head.position.get()
    }

    /// Returns who issued the entry's command.
    pub fn actor(&self) -> &str {
        EntryRef::parse(&self.pair.entry).map_or("", |entry| entry.actor)
    }

    /// Returns the command's name as it appears in the payload.
    pub fn command_name(&self) -> &str {
        command_name(&self.pair.payload).unwrap_or_default()
    }
}

/// Verifies the rest of a log on the calling thread, without reading ahead.
pub fn verify(source: &mut LogSource, verifier: &mut Verifier) -> Result<Verdict, LogFinding> {
    check_rest(&mut Feed::Direct(source), verifier)?;
    verifier.finish()
}

/// Verifies a whole log. Worker threads read, hash and decode the entries, and check the rules of
/// half of them.
pub fn verify_all(source: LogSource, expected: Expected) -> Result<Verdict, LogFinding> {
    let mut verifier = Verifier::new(expected);
    check_rest(&mut Feed::threads(source, Depth::Rules), &mut verifier)?;
    verifier.finish()
}

/// Verifies only the hash chain, the Merkle tree and `expected`. No custody rule is checked.
pub fn chain(source: LogSource, expected: Expected) -> Result<LogSummary, LogFinding> {
    let mut chain = ChainVerifier::new(expected);
    check_rest(&mut Feed::threads(source, Depth::Chain), &mut chain)?;
    chain.finish()
}

/// Verifies a log up to, but not including, the first entry for which `until` returns `true`, and
/// calls `each` for every valid entry. Returns the verifier at that point.
///
/// The hash chain and Merkle tree of the remaining entries are still checked, so that a head or
/// checkpoint pinned there takes effect.
pub fn walk(
    source: LogSource,
    expected: Expected,
    mut until: impl FnMut(&RecordedEntry) -> bool,
    mut each: impl FnMut(CheckedEntry<'_>) -> Result<(), LogFinding>,
) -> Result<Verifier, LogFinding> {
    let mut verifier = Verifier::new(expected);
    let mut feed = Feed::threads(source, Depth::Decoded);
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
