//! [`TestLedger`]: an in-memory event log and the state derived from it, plus helpers to encode and
//! decode entries.
//!
//! A *verifier* is any reader of the log, such as a signer or an auditor, that decides each
//! recorded command again and rejects the entry if the events differ.

use crate::{builders, genesis::genesis_command};
use std::collections::BTreeMap;
use strongroom_domain::{
    Command, ErrorCode, Event, Head, ProposalId, RecordedEntry, Refusal, State, Stream, Timestamp,
    UserId,
    account::LedgerAccount,
    approval_message::Vote,
    audit::{VerifiedState, Violation},
    decide,
    governance::GovernanceConfig,
    policy::Policy,
};
use strongroom_eventlog::{EntryRef, Payload, export::RawEntry, leaf_hash};

const DEFAULT_ACTOR: &str = "operator";

/// Verifies entries without the content checks in `chains`, which placeholder addresses and
/// transactions would fail.
pub trait WithoutContentCheck {
    /// Verifies and applies the next entry.
    fn extend(&mut self, recorded: &RecordedEntry) -> Result<(), Violation>;
}

impl WithoutContentCheck for VerifiedState {
    fn extend(&mut self, recorded: &RecordedEntry) -> Result<(), Violation> {
        self.extend_each(recorded, |_, _, _, _| Ok(()), |_, _| ())
    }
}

/// An event log in memory. Cloning it forks the history.
///
/// [`Self::execute`] behaves like an honest server. It also decodes and verifies each entry as a
/// signer would (without the content checks in `chains`) and balances the ledger, so every test
/// checks those invariants too. [`Self::force`] behaves like a compromised server, and turns the
/// checks off for the rest of the log.
#[derive(Clone)]
pub struct TestLedger {
    /// The server's state.
    pub state: State,
    /// The state of a verifier that has read every entry before the first forced one.
    pub verified: VerifiedState,
    /// The decoded entries, except those of [`Self::force_payload`].
    pub history: Vec<RecordedEntry>,
    /// The entries as they are stored and sent.
    pub entries: Vec<RawEntry>,
    /// The clock that dates entries.
    pub now: Timestamp,
    /// How far the clock advances before each executed command, in microseconds. Zero by default.
    pub tick_us: u64,
    /// The actor recorded in new entries.
    pub actor: &'static str,
    /// Debits minus credits, per ledger account.
    pub(crate) balances: BTreeMap<LedgerAccount, i128>,
    /// Whether entries are verified and invariants checked. Cleared by the first forced entry.
    is_honest: bool,
}

/// Encodes the entry that follows `before`.
pub fn encode_entry(before: Head, time: Timestamp, actor: &str, payload: Vec<u8>) -> RawEntry {
    let position = before.position.next().unwrap();
    let payload_root = Payload::parse(&payload).unwrap().root();
    let entry = EntryRef { position, time, actor, payload_root, prev: before.leaf };
    RawEntry { entry: entry.encode().unwrap(), payload }
}

/// Decodes an entry as signers do.
pub fn decode_entry(RawEntry { entry, payload }: &RawEntry) -> RecordedEntry {
    let recorded =
        RecordedEntry::read(&EntryRef::parse(entry).unwrap(), leaf_hash(entry), payload).unwrap();
    let streams: Vec<_> = recorded.events.iter().map(|(stream, _)| *stream).collect();
    assert_eq!(RecordedEntry::streams(payload), Ok(streams));
    recorded
}

/// Encodes and decodes the entry that follows `before`.
pub fn entry(
    before: Head,
    time: Timestamp,
    command: &Command,
    events: &[(Stream, Event)],
) -> RecordedEntry {
    entry_with_payload(before, time, &RecordedEntry::payload(command, events).unwrap())
}

/// Like [`entry`], for an encoded payload.
pub fn entry_with_payload(before: Head, time: Timestamp, payload: &[u8]) -> RecordedEntry {
    decode_entry(&encode_entry(before, time, DEFAULT_ACTOR, payload.to_vec()))
}

impl TestLedger {
    /// A log without entries, whose clock is at a fixed time.
    pub fn empty() -> Self {
        Self {
            state: State::default(),
            verified: VerifiedState::default(),
            history: Vec::new(),
            entries: Vec::new(),
            now: "2026-11-22T12:00:00.000000Z".parse().unwrap(),
            tick_us: 0,
            actor: DEFAULT_ACTOR,
            balances: BTreeMap::new(),
            is_honest: true,
        }
    }

    /// A log without entries that never verifies itself. It is faster, and suits tests in which
    /// real signers verify it.
    pub fn unchecked(now: Timestamp) -> Self {
        Self { now, is_honest: false, ..Self::empty() }
    }

    /// A log with only its genesis entry.
    #[track_caller]
    pub fn new(governance: GovernanceConfig) -> Self {
        Self::starting_at(Self::empty().now, governance)
    }

    /// Like [`Self::new`], with the clock at `now`.
    #[track_caller]
    pub fn starting_at(now: Timestamp, governance: GovernanceConfig) -> Self {
        let mut ledger = Self { now, ..Self::empty() };
        ledger.run(genesis_command(governance));
        ledger
    }

    /// Decides a command and appends its events. Like the server, it appends no entry if there are
    /// none.
    pub fn execute(&mut self, command: Command) -> Result<Vec<Event>, Refusal> {
        let events = self.write(command)?;
        if self.is_honest {
            self.check_totals();
        }
        Ok(events)
    }

    /// Executes a command that must succeed.
    #[track_caller]
    pub fn run(&mut self, command: Command) {
        self.execute(command).unwrap();
    }

    /// Like [`Self::execute`], without checking every account, which is too slow for thousands of
    /// entries.
    pub fn write(&mut self, command: Command) -> Result<Vec<Event>, Refusal> {
        self.now = Timestamp::from_micros(self.now.micros() + self.tick_us);
        let events = decide(&self.state, command.clone(), self.now)?;
        if !events.is_empty() {
            let payload = RecordedEntry::payload(&command, &events).unwrap();
            if self.is_honest {
                self.apply(encode_entry(self.state.head, self.now, self.actor, payload));
            } else {
                let head = self.force_payload(payload);
                let recorded =
                    RecordedEntry { head, time: self.now, command, events: events.clone() };
                self.state.evolve(&recorded).unwrap();
                self.history.push(recorded);
            }
        }
        Ok(events.into_iter().map(|(_, event)| event).collect())
    }

    /// Appends an encoded entry, which must be valid and follow the head.
    pub fn apply(&mut self, entry: RawEntry) {
        let recorded = decode_entry(&entry);
        if self.is_honest {
            self.verified.extend(&recorded).unwrap();
            for (stream, event) in &recorded.events {
                self.balance(*stream, event);
            }
        }
        self.state.evolve(&recorded).unwrap();
        self.history.push(recorded);
        self.entries.push(entry);
    }

    /// Appends a correctly chained entry without checking any rule. The state follows as far as the
    /// events can be applied.
    pub fn force(&mut self, command: Command, events: Vec<(Stream, Event)>) {
        let head = self.force_payload(RecordedEntry::payload(&command, &events).unwrap());
        let recorded = RecordedEntry { head, time: self.now, command, events };
        let _ = self.state.evolve(&recorded);
        self.history.push(recorded);
    }

    /// Appends a correctly chained entry with any payload, and returns the new head. The rest of
    /// the state is unchanged.
    pub fn force_payload(&mut self, payload: Vec<u8>) -> Head {
        let before = self.state.head;
        let pair = encode_entry(before, self.now, self.actor, payload);
        self.state.head =
            Head { position: before.position.next().unwrap(), leaf: leaf_hash(&pair.entry) };
        self.entries.push(pair);
        self.is_honest = false;
        self.state.head
    }

    /// Asserts that a command is refused with this error code.
    #[track_caller]
    pub fn refused(&mut self, command: Command, code: ErrorCode) {
        match self.execute(command.clone()) {
            Err(refusal) => assert_eq!(refusal.code, code, "{refusal}"),
            Ok(events) => panic!("{command:?} was not refused but gave {events:?}"),
        }
    }

    /// Returns whether a verifier would accept an entry with this command and these events. Appends
    /// nothing.
    pub fn verify_forged(
        &self,
        command: &Command,
        events: &[(Stream, Event)],
    ) -> Result<(), Violation> {
        let forged = entry(self.state.head, self.now, command, events);
        self.verified.clone().extend(&forged)
    }

    /// Advances the ledger's clock.
    pub fn wait(&mut self, seconds: u64) {
        self.now = self.now.plus_seconds(seconds);
    }

    /// A convenient expiry for proposals.
    pub fn in_an_hour(&self) -> Timestamp {
        self.now.plus_seconds(3_600)
    }

    /// See [`builders::vote`].
    pub fn vote(&self, proposal: ProposalId, who: UserId, vote: Vote) -> Command {
        builders::vote(&self.state, proposal, who, vote)
    }

    /// See [`builders::approval_message`].
    pub fn approval_message(&self, proposal: ProposalId, who: UserId, vote: Vote) -> String {
        builders::approval_message(&self.state, proposal, who, vote)
    }

    /// Records an approval from each of these users.
    #[track_caller]
    pub fn approve(&mut self, proposal: ProposalId, who: &[UserId]) {
        for user in who {
            self.execute(self.vote(proposal, *user, Vote::Approve)).unwrap();
        }
    }
}

/// The policy in force.
pub fn active_policy(ledger: &TestLedger) -> Policy {
    ledger.state.governance.in_force().unwrap().policy.clone()
}
