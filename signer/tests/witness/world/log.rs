//! Writes a log with `domain`'s rules, and has its two keys and the keys of two outside witnesses.

use std::time::SystemTime;

use ed25519_dalek::SigningKey;
use ml_dsa::Keypair as _;
use strongroom_domain::{
    AccountId, Bytes, ClientId, Command, Digest, Head, KeyId, LogId, Network, PersonId, ProposalId,
    Recorded, SignerId, State, Timestamp,
    charter::{
        Enrolment, Link, LogResumed, OutsideWitness, Resumption, ResumptionSignature, Role,
        WitnessAlgorithm, Witnessing,
    },
    decide,
    key::{CeremonyPlan, Cosigner, Protocol},
    policy::Policy,
    proposal_context,
    protocol::{LogEntry, Order},
    statement::{self, Answer},
};
use strongroom_eventlog::{
    Entry, Frontier, KeyName, LogKeys, NoteSignature, Payload, SignedCheckpoint, Tiles, TreeHead,
    WitnessKey, leaf_hash,
    tree::{consistency_tiles, prove_consistency},
};
use uuid::Uuid;

use crate::founding::{self, public, sign};

pub(crate) const MAKER: PersonId = PersonId(Uuid::from_u128(0));
/// Two of these three are the governance quorum.
pub(crate) const APPROVERS: [PersonId; 3] =
    [PersonId(Uuid::from_u128(1)), PersonId(Uuid::from_u128(2)), PersonId(Uuid::from_u128(3))];
/// Any two of them unlock an offline signer. The last one also approves payments.
pub(crate) const CUSTODIANS: [PersonId; 3] =
    [PersonId(Uuid::from_u128(4)), PersonId(Uuid::from_u128(5)), APPROVERS[0]];
pub(crate) const OFFICER: PersonId = PersonId(Uuid::from_u128(6));
const LOG: LogId = LogId(Uuid::from_u128(0x60));
/// Seeds of the log's keys.
const SEEDS: ([u8; 32], [u8; 32]) = ([61; 32], [62; 32]);

#[derive(Clone)]
pub(crate) struct Log {
    pub(crate) entries: Vec<LogEntry>,
    pub(crate) heads: Vec<Head>,
    pub(crate) state: State,
    /// The time of the next entry.
    pub(crate) time: Timestamp,
}

pub(crate) fn key_of(person: PersonId) -> SigningKey {
    SigningKey::from_bytes(&Digest::of(person.0.as_bytes()).0)
}

pub(crate) fn seconds(at: u64) -> Timestamp {
    Timestamp::EPOCH.plus_seconds(at)
}

pub(super) fn now() -> Timestamp {
    SystemTime::now().into()
}

/// The outside witnesses' keys, one for each algorithm.
fn outside() -> [WitnessKey; 2] {
    let name = |name: &str| KeyName::new(name).unwrap();
    [
        WitnessKey::ed25519(name("outside-1"), &[71; 32]).unwrap(),
        WitnessKey::ml_dsa_44(name("outside-2"), &[72; 32]).unwrap(),
    ]
}

/// The log's keys, with the name that the log has after this many resumptions.
pub(crate) fn log_keys(resumptions: u32) -> LogKeys {
    let origin = match resumptions {
        0 => format!("strongroom/{LOG}"),
        number => format!("strongroom/{LOG}/{number}"),
    };
    LogKeys::from_seeds(&KeyName::new(&origin).unwrap(), &SEEDS.0, &SEEDS.1).unwrap()
}

/// The command that founds a log with this signer and the simulated one of [`super::cold`].
pub(super) fn found(me: &strongroom_signer::identity::Enrolment) -> Command {
    let approvers = APPROVERS.map(|id| (id, key_of(id)));
    let mut people: Vec<_> =
        approvers.iter().map(|(id, key)| founding::approver(*id, key)).collect();
    people[0].roles.insert(Role::KeyCustodian);
    people.push(founding::person(MAKER, Role::Initiator));
    people.push(founding::person(OFFICER, Role::Officer));
    people.extend(CUSTODIANS[..2].iter().map(|id| founding::person(*id, Role::KeyCustodian)));
    let signer = Enrolment {
        id: SignerId(me.signer),
        identity_key: me.identity_key.parse().unwrap(),
        sealing_key: me.sealing_key.parse().unwrap(),
        link: me.link.as_ref().map_or(Link::Offline, |link| Link::Connected {
            witness_key: link.witness_key.parse().unwrap(),
        }),
        label: None,
        running: None,
    };
    let policy = Policy { proposal_lifetime_s: 86_400, ..super::cold::policy() };
    let mut charter =
        founding::charter(LOG, people, vec![signer, super::cold::other_enrolment()], policy);
    let ml_dsa = ml_dsa::SigningKey::<ml_dsa::MlDsa44>::from_seed(&SEEDS.1.into());
    charter.log_key = public(&SigningKey::from_bytes(&SEEDS.0));
    charter.log_key_ml_dsa_44 = Bytes(ml_dsa.verifying_key().encode().to_vec());
    let [ed25519, ml_dsa_44] = outside().map(|key| OutsideWitness {
        name: key.verifier().name().to_string(),
        algorithm: WitnessAlgorithm::Ed25519,
        key: Bytes(key.verifier().bytes().to_vec()),
    });
    let ml_dsa_44 = OutsideWitness { algorithm: WitnessAlgorithm::MlDsa44, ..ml_dsa_44 };
    charter.witnessing = Witnessing { max_age_s: 600, outside: vec![ed25519, ml_dsa_44] };
    founding::founded(charter, approvers.iter().map(|(id, key)| (*id, key)))
}

impl Log {
    pub(super) fn empty() -> Self {
        Self { entries: Vec::new(), heads: Vec::new(), state: State::default(), time: now() }
    }

    pub(crate) fn run(&mut self, command: Command) {
        let events = decide(&self.state, command.clone(), self.time).unwrap();
        let payload = Recorded::payload(&command, &events).unwrap();
        let head = self.write(String::from_utf8(payload).unwrap());
        self.state.evolve(&Recorded { head, time: self.time, command, events }).unwrap();
    }

    /// Writes an entry with any payload, without applying it.
    pub(crate) fn write(&mut self, payload: String) -> Head {
        let before = self.state.head;
        let position = before.position.next().unwrap();
        let entry = Entry {
            position,
            time: self.time,
            actor: "founders".to_owned(),
            payload_root: Payload::parse(payload.as_bytes()).unwrap().root(),
            prev: before.leaf,
        };
        let bytes = entry.encode().unwrap();
        let head = Head { position, leaf: leaf_hash(&bytes) };
        self.heads.push(head);
        self.entries.push(LogEntry { entry: String::from_utf8(bytes).unwrap(), payload });
        head
    }

    /// Adds entries that have no effect on the tests.
    pub(crate) fn grow(&mut self, entries: u8) {
        for _ in 0..entries {
            let account = AccountId(Uuid::now_v7());
            let client = ClientId(Uuid::now_v7());
            let asset = Network::BITCOIN.native_asset();
            self.run(Command::OpenAccount { account, client, asset, person: MAKER });
        }
    }

    pub(crate) fn size(&self) -> u64 {
        self.state.head.position.get()
    }

    fn leaves(&self) -> Vec<Digest> {
        self.heads.iter().map(|head| head.leaf).collect()
    }

    pub(crate) fn tree(&self, size: u64) -> TreeHead {
        let mut frontier = Frontier::new();
        for leaf in self.leaves().iter().take(size.try_into().unwrap()) {
            frontier.push(*leaf, |_, _, _| {});
        }
        frontier.head()
    }

    pub(crate) fn proof(&self, old: u64, new: u64) -> Vec<Digest> {
        let leaves = self.leaves();
        let tiles = consistency_tiles(old, new).into_iter().map(|tile| {
            assert_eq!((tile.level, tile.index), (0, 0), "the tests' logs are short");
            (tile, leaves[..tile.width.into()].to_vec())
        });
        let tiles: Tiles = tiles.collect();
        prove_consistency(old, new, &tiles).unwrap()
    }

    /// The log's signed checkpoint at its head.
    pub(crate) fn signed(&self) -> SignedCheckpoint {
        let resumptions = self.state.charter.in_force().unwrap().resumptions;
        log_keys(resumptions).sign(self.tree(self.size()), seconds(1_800_000_000)).unwrap()
    }

    /// The order to cosign the head, with a consistency proof from size `old`.
    pub(crate) fn cosign(&self, old: u64) -> Order {
        let proof = self.proof(old, self.size());
        let checkpoint = self.signed().note().to_string();
        Order::Cosign { old, proof, checkpoint }
    }

    /// A checkpoint of the head with cosignatures of this many outside witnesses, dated now.
    pub(crate) fn witnessed(&self, witnesses: usize) -> String {
        self.witnessed_at(&vec![now(); witnesses])
    }

    /// A checkpoint of the head that outside witnesses cosigned at these times.
    pub(crate) fn witnessed_at(&self, times: &[Timestamp]) -> String {
        let signed = self.signed();
        let mut note = signed.note().clone();
        for (key, at) in outside().iter().zip(times) {
            note.add(cosign_outside(key, &signed, *at)).unwrap();
        }
        note.to_string()
    }

    /// A quorum's certificate that the log continues from entry `from`, and that the entries up to
    /// `abandoned` are given up.
    pub(crate) fn certificate(&self, from: u64, abandoned: Head) -> LogResumed {
        let number = self.state.charter.in_force().unwrap().resumptions + 1;
        self.numbered(number, from, abandoned)
    }

    /// Like [`Self::certificate`], with any number for the resumption.
    pub(crate) fn numbered(&self, number: u32, from: u64, abandoned: Head) -> LogResumed {
        let from = self.heads[usize::try_from(from).unwrap() - 1];
        let resumption = Resumption { log: LOG, number, abandoned, from };
        let signature = |person: &PersonId| {
            let key = key_of(*person);
            let text = statement::resumption(&resumption, *person);
            ResumptionSignature { person: *person, key: public(&key), signature: sign(&key, &text) }
        };
        LogResumed { signatures: APPROVERS[..2].iter().map(signature).collect(), resumption }
    }

    /// The same log with only its first `size` entries.
    pub(crate) fn rewound(&self, size: u64) -> Self {
        let mut log = Self { time: self.time, ..Self::empty() };
        for (entry, head) in self.entries.iter().zip(&self.heads).take(size.try_into().unwrap()) {
            let recorded = read(entry, *head);
            log.state.evolve(&recorded).unwrap();
            log.entries.push(entry.clone());
            log.heads.push(*head);
        }
        log
    }

    /// Requests a token key that this signer holds alone, and approves the request.
    pub(crate) fn request_key(&mut self, me: SignerId) -> KeyId {
        let key = KeyId(Uuid::now_v7());
        let protocol = Protocol::Pkcs11Secp256k1;
        let plan = CeremonyPlan { key, protocol, threshold: 1, participants: vec![me] };
        self.request(plan, Vec::new())
    }

    /// Like [`Self::request_key`], but for a multisig key. This signer and two devices hold it, and
    /// two of them sign.
    pub(crate) fn request_multisig(&mut self, me: SignerId) -> KeyId {
        let key = KeyId(Uuid::now_v7());
        let protocol = Protocol::MultisigP2wsh;
        let plan = CeremonyPlan { key, protocol, threshold: 2, participants: vec![me] };
        let device = |name: &str| Cosigner { name: founding::label(name), key: name.to_owned() };
        self.request(plan, vec![device("vault-1"), device("vault-2")])
    }

    pub(crate) fn request(&mut self, plan: CeremonyPlan, cosigners: Vec<Cosigner>) -> KeyId {
        let key = plan.key;
        let proposal = ProposalId(Uuid::now_v7());
        let expires_at = self.time.plus_seconds(3_600);
        self.run(Command::RequestKey { proposal, plan, cosigners, maker: MAKER, expires_at });
        self.approve(proposal);
        key
    }

    /// Lets the quorum approve a proposal.
    pub(crate) fn approve(&mut self, proposal: ProposalId) {
        for approver in &APPROVERS[..2] {
            let answers = self.state.proposals[&proposal].answers().unwrap();
            let context = proposal_context(&self.state, proposal).unwrap();
            let text =
                statement::approval(&self.state, &context, answers, Answer::Approve, *approver);
            let key = key_of(*approver);
            self.run(Command::AnswerProposal {
                proposal,
                answer: Answer::Approve,
                approver: *approver,
                key: public(&key),
                evidence: strongroom_domain::approval_key::Evidence::Signature {
                    signature: sign(&key, &text),
                },
            });
        }
    }
}

fn cosign_outside(key: &WitnessKey, signed: &SignedCheckpoint, at: Timestamp) -> NoteSignature {
    let verifier = log_verifier(signed.origin());
    let request = strongroom_eventlog::witness::AddCheckpoint {
        old: 0,
        proof: Vec::new(),
        checkpoint: signed.note().clone(),
    };
    let accepted = strongroom_eventlog::witness::accept(None, &verifier, &request).unwrap();
    key.cosign(&accepted, at).unwrap()
}

fn log_verifier(origin: &str) -> strongroom_eventlog::LogVerifier {
    LogKeys::from_seeds(&KeyName::new(origin).unwrap(), &SEEDS.0, &SEEDS.1).unwrap().verifier()
}

fn read(entry: &LogEntry, head: Head) -> Recorded {
    let parsed = strongroom_eventlog::EntryRef::parse(entry.entry.as_bytes()).unwrap();
    Recorded::read(&parsed, head.leaf, entry.payload.as_bytes()).unwrap()
}
