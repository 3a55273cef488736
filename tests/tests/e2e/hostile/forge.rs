//! Writes honest and false logs. `run` writes what the domain's rules decide, as an honest server does;
//! `force` and `write` add what no rule allows. Entries are always correctly chained; tests for broken
//! chains break them. Approvals are signed with the approvers' real keys.

use ed25519_dalek::SigningKey;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::SystemTime;
use strongroom_domain::charter::{CharterText, Enrolment, Person, Role};
use strongroom_domain::policy::{Destination, Policy};
use strongroom_domain::proposal::{Approved, Proposal, ProposalEvent};
use strongroom_domain::protocol::{LogEntry, Order};
use strongroom_domain::signer::ProgramReport;
use strongroom_domain::statement::{self, Answer};
use strongroom_domain::transfer::{MoveRequested, TransferEvent};
use strongroom_domain::{
    Address, Bytes, Command, Digest, Event, Head, LogId, Network, PersonId, ProposalId, Recorded,
    SignerId, State, Stream, Timestamp, decide, proposal_context,
};
use strongroom_eventlog::{EntryRef, Note, Payload, Position, leaf_hash};
use strongroom_signer::identity::Identity;
use uuid::Uuid;

use super::founding::{self, evidence, label, public};
use super::notary::Notary;

/// The networks of these tests.
pub(super) const NETWORKS: [Network; 2] = [Network::LITECOIN_REGTEST, Network::ETHEREUM_DEV];

pub(super) struct Approver {
    pub(super) id: PersonId,
    pub(super) key: SigningKey,
}

/// The people of the charter, and the destinations of their policy.
pub(super) struct People {
    /// Requests payments.
    pub(super) maker: PersonId,
    /// Can stop payments.
    pub(super) officer: PersonId,
    /// Unlock the offline signer.
    pub(super) custodians: [PersonId; 2],
    /// The first three are the board, of whom two must approve; the fourth is in no group. The
    /// first can also request payments.
    pub(super) approvers: Vec<Approver>,
    pub(super) destinations: BTreeMap<Network, Address>,
    pub(super) notary: Notary,
}

/// A log under construction.
#[derive(Clone)]
pub(super) struct Forge {
    pub(super) people: Arc<People>,
    /// The connected signers' keys, to write the reports that they would give at any time.
    pub(super) identities: BTreeMap<SignerId, Arc<Identity>>,
    pub(super) state: State,
    pub(super) entries: Vec<LogEntry>,
    /// The time of the next entry.
    pub(super) time: Timestamp,
}

pub(super) fn clock() -> Timestamp {
    SystemTime::now().into()
}

/// A random compressed secp256k1 point without a known private key.
pub(super) fn point() -> [u8; 33] {
    let key = k256::ecdsa::SigningKey::random(&mut rand::rngs::OsRng);
    key.verifying_key().to_encoded_point(true).as_bytes().try_into().unwrap()
}

/// An address that belongs to nobody in these tests.
pub(super) fn strange_address(network: Network) -> Address {
    strongroom_chains::address_of(network, &point()).unwrap()
}

impl Approver {
    fn new() -> Self {
        let key = SigningKey::generate(&mut rand::rngs::OsRng);
        Self { id: PersonId(Uuid::now_v7()), key }
    }
}

impl People {
    fn new(signers: usize) -> Self {
        let destinations = NETWORKS.map(|network| (network, strange_address(network))).into();
        let approvers = (0..4).map(|_| Approver::new()).collect();
        let notary = Notary::new(signers);
        Self {
            maker: PersonId(Uuid::now_v7()),
            officer: PersonId(Uuid::now_v7()),
            custodians: [(); 2].map(|()| PersonId(Uuid::now_v7())),
            approvers,
            destinations,
            notary,
        }
    }

    /// The group that approves everything.
    pub(super) fn board(&self) -> BTreeSet<PersonId> {
        self.approvers[..3].iter().map(|approver| approver.id).collect()
    }

    fn policy(&self) -> Policy {
        let allow = |(number, (network, address)): (usize, (&Network, &Address))| Destination {
            network: *network,
            address: address.clone(),
            label: label(&format!("known-{number}")),
            calls: Vec::new(),
        };
        let assets = NETWORKS.map(Network::native_asset);
        Policy {
            destinations: self.destinations.iter().enumerate().map(allow).collect(),
            confirmations: NETWORKS.map(|network| (network, 3)).into(),
            proposal_lifetime_s: 86_400,
            ..founding::policy(assets.into_iter().zip([100_000, 10_000_000_000_000_000]))
        }
    }

    fn charter(&self, signers: Vec<Enrolment>) -> CharterText {
        let mut people: Vec<Person> = self
            .approvers
            .iter()
            .map(|approver| founding::approver(approver.id, &approver.key))
            .collect();
        people[0].roles.insert(Role::Initiator);
        people[3].groups.clear();
        people.push(founding::person(self.maker, Role::Initiator));
        people.push(founding::person(self.officer, Role::Officer));
        people.extend(self.custodians.map(|id| founding::person(id, Role::KeyCustodian)));
        let (log_key, log_key_ml_dsa_44) = self.notary.log_keys();
        CharterText {
            log_key,
            log_key_ml_dsa_44,
            witnessing: self.notary.witnessing(),
            ..founding::charter(self.notary.log, people, signers, self.policy())
        }
    }
}

impl Forge {
    /// Creates a log whose first entry has the time `time`.
    pub(super) fn found(signers: Vec<Enrolment>, time: Timestamp) -> Self {
        let witnesses = signers.iter().filter(|signer| signer.witness_key().is_some());
        let people = Arc::new(People::new(witnesses.count()));
        let charter = people.charter(signers);
        let approvers = people.approvers.iter().map(|approver| (approver.id, &approver.key));
        let founded = founding::founded(charter, approvers);
        let mut forge = Self {
            people,
            identities: BTreeMap::new(),
            state: State::default(),
            entries: Vec::new(),
            time,
        };
        forge.run(founded);
        forge
    }

    pub(super) fn head(&self) -> Head {
        self.state.head
    }

    /// The signer's report of its program, for this log and the time of the next entry.
    pub(super) fn report(&self, signer: SignerId) -> ProgramReport {
        self.report_for(self.people.notary.log, signer)
    }

    pub(super) fn report_for(&self, log: LogId, signer: SignerId) -> ProgramReport {
        let identity = &self.identities[&signer];
        let sign_text = |text: &str| Bytes(identity.sign_statement(text.as_bytes()).to_vec());
        founding::report(log, signer, self.time, sign_text)
    }

    /// The leaf hash of entry 1.
    pub(super) fn genesis(&self) -> Digest {
        leaf_hash(self.entries[0].entry.as_bytes())
    }

    pub(super) fn after(&self, position: Position) -> &[LogEntry] {
        &self.entries[usize::try_from(position.get()).unwrap()..]
    }

    fn resumptions(&self) -> u32 {
        self.state.charter.in_force().unwrap().resumptions
    }

    /// A checkpoint of the whole log with cosignatures of all outside witnesses, which signers
    /// accept.
    pub(super) fn counting(&self) -> String {
        self.people.notary.counting(&self.entries, self.resumptions())
    }

    /// A checkpoint of the whole log with cosignatures of some outside witnesses.
    pub(super) fn witnessed(&self, witnesses: std::ops::Range<usize>) -> Note {
        self.people.notary.witnessed(&self.entries, self.resumptions(), witnesses)
    }

    /// A checkpoint of the first `size` entries, which some outside witnesses cosigned at `time`.
    pub(super) fn witnessed_then(
        &self,
        size: u64,
        witnesses: std::ops::Range<usize>,
        time: Timestamp,
    ) -> Order {
        let entries = &self.entries[..usize::try_from(size).unwrap()];
        let note = self.people.notary.witnessed_at(entries, self.resumptions(), witnesses, time);
        Order::Checkpoint { checkpoint: note.to_string() }
    }

    /// An order to cosign the whole log. `old` is the size that the signer cosigned last.
    pub(super) fn cosign(&self, old: u64) -> Order {
        self.people.notary.cosign(&self.entries, self.resumptions(), old)
    }

    /// Writes a command with the events that the domain's rules decide.
    #[track_caller]
    pub(super) fn run(&mut self, command: Command) {
        let events = self.decide(command.clone());
        // Like the server, which writes no entry if nothing changes.
        if !events.is_empty() {
            self.write(command, events);
        }
    }

    /// Returns the events that the domain's rules decide, without writing them.
    #[track_caller]
    pub(super) fn decide(&self, command: Command) -> Vec<(Stream, Event)> {
        decide(&self.state, command, self.time).unwrap()
    }

    /// Writes a command that the rules forbid, with this event.
    pub(super) fn force(&mut self, command: Command, stream: Stream, event: impl Into<Event>) {
        self.write(command, vec![(stream, event.into())]);
    }

    /// Writes a move that the rules forbid.
    pub(super) fn force_move(&mut self, requested: MoveRequested) {
        let stream = Stream::Transfer(requested.intent.transfer);
        let event = TransferEvent::from(requested.clone());
        self.force(Command::RequestMove(requested), stream, event);
    }

    /// Writes a command that the rules allow, with one event more than follows from it.
    #[track_caller]
    pub(super) fn run_and_add(
        &mut self,
        command: Command,
        stream: Stream,
        event: impl Into<Event>,
    ) {
        let mut events = self.decide(command.clone());
        events.push((stream, event.into()));
        self.write(command, events);
    }

    /// Writes an entry without checking any rule.
    pub(super) fn write(&mut self, command: Command, events: Vec<(Stream, Event)>) {
        let payload = Recorded::payload(&command, &events).unwrap();
        let time = self.time;
        let head = self.write_payload(String::from_utf8(payload).unwrap());
        // Impossible events are written too.
        let _ = self.state.evolve(&Recorded { head, time, command, events });
    }

    /// Writes an entry with any payload. Returns the new head.
    pub(super) fn write_payload(&mut self, payload: String) -> Head {
        let last = self.state.head;
        let position = last.position.next().unwrap();
        let payload_root = Payload::parse(payload.as_bytes()).unwrap().root();
        let time = self.time;
        let prev = last.leaf;
        let entry = EntryRef { position, time, actor: "founders", payload_root, prev };
        let entry = entry.encode().unwrap();
        self.state.head = Head { position, leaf: leaf_hash(&entry) };
        self.entries.push(LogEntry { entry: String::from_utf8(entry).unwrap(), payload });
        self.time = Timestamp::from_micros(time.micros() + 1);
        self.state.head
    }

    /// The statement that this person would sign.
    pub(super) fn statement(&self, id: ProposalId, answer: Answer, person: PersonId) -> String {
        let answers = self.state.proposals[&id].answers().unwrap();
        let stands = proposal_context(&self.state, id).unwrap();
        statement::approval(&self.state, &stands, answers, answer, person)
    }

    /// The approval of this approver.
    pub(super) fn approval(&self, proposal: ProposalId, number: usize) -> Command {
        let approver = &self.people.approvers[number];
        let answer = Answer::Approve;
        let text = self.statement(proposal, answer, approver.id);
        let evidence = evidence(&approver.key, &text);
        let key = public(&approver.key);
        let approver = approver.id;
        Command::AnswerProposal { proposal, answer, approver, key, evidence }
    }

    #[track_caller]
    pub(super) fn approve(&mut self, proposal: ProposalId, number: usize) {
        self.run(self.approval(proposal, number));
    }

    /// Writes an approval without checking it. It names one key, and another one can have signed any text.
    pub(super) fn forge_approval(
        &mut self,
        proposal: ProposalId,
        approver: PersonId,
        named: &SigningKey,
        signed: &SigningKey,
        text: &str,
    ) {
        let answer = Answer::Approve;
        let key = public(named);
        let evidence = evidence(signed, text);
        let shown = key.clone();
        let proof = evidence.clone();
        let event = Approved { approver, key: shown, evidence: Some(proof), program: false };
        let command = Command::AnswerProposal { proposal, answer, approver, key, evidence };
        self.force(command, Stream::Proposal(proposal), ProposalEvent::from(event));
    }

    /// Approves with as many of the group as the proposal needs. The first approver is left out, because
    /// that person can be the maker.
    #[track_caller]
    pub(super) fn agree(&mut self, proposal: ProposalId) {
        for number in 1..=3 {
            if matches!(self.state.proposals.get(&proposal), Some(Proposal::Open(_))) {
                self.approve(proposal, number);
            }
        }
    }
}
