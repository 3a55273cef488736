//! The state of an *episode*, one random attack on a prepared institution (its *stage*). The server
//! writes log entries in three ways: honest ones ([`Simulation::submit`]), false ones that the
//! rules allow ([`Simulation::write_false`]), and ones that they forbid ([`Simulation::forge`]).
//!
//! The other modules add methods to [`Simulation`]. Those that are steps of an episode return
//! `None` if they find nothing to work on. To add an attack, write such a method, and list it with
//! a weight in one of the tables in `episode.rs`.

use rand::{
    Rng as _, RngCore as _, SeedableRng as _,
    rngs::StdRng,
    seq::{IteratorRandom as _, SliceRandom as _},
};
use serde_json::Value;
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::Arc,
};
use strongroom_chains::{admit, bitcoin::multisig::PartialSignatures};
use strongroom_domain::{
    Command, Event, Intent, Stream, Timestamp, TransferId, UserId, decide,
    exposure::Approvers,
    gate::SignedGateEvent,
    policy::Label,
    proposal::Subject,
    protocol::{SignerRequest, SignerResponse},
    signed_order::{Order, SignedOrder},
    transfer::{Abstention, AttemptSigned},
    wallet::OutPoint,
};
use strongroom_eventlog::Digest;
use uuid::Uuid;

use crate::{
    blocks::Blocks,
    books::check_overdrafts,
    host::{DiskImage, SimulatedSigner},
    judge::{Judge, Violation},
    log::LogEnd,
    mirror::SimulatedMirror,
    mutation::{SeenValues, change_list},
    observers::ObserverMemory,
    stage::{Actors, KeyOwner, Safeguard},
    tally::{Reach, Stats},
};

/// What the attacker controls besides a client's account, and perhaps the server. It is always the
/// first of its kind.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Compromised {
    Nothing,
    Signer,
    /// Old copies of one signer's disk, which the threat model counts as that signer.
    DiskImages,
    AutoApprover,
    Observer,
    /// An observer's chain nodes, which confirm whatever the log claims.
    Node,
    /// A board member, who signs anything.
    Approver,
    /// The Lightning node's host. On testnets, the attacker may have it besides one of the above.
    Gate,
    // The others exist only on the stages with real funds.
    /// The backend's mirror, which signs orders, and the accounting system.
    Backend,
    /// The user who places unsigned orders, and the accounting system.
    Initiator,
    /// The security officer, who is also a compliance officer.
    Officer,
    ComplianceServer,
    /// The host at which the first board member's passkey votes.
    ApprovalMirror,
    PriceSource,
    /// An air-gapped signer of the cold wallet.
    ColdSigner,
    /// The cold wallet's external cosigner.
    Cosigner,
    /// The outside witness, which is down while it is honest.
    Witness,
}

/// Who attacks, and how much human approvers help.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Attacker {
    pub(crate) compromised: Compromised,
    pub(crate) has_server: bool,
    pub(crate) approvers: Approvers,
}

impl Attacker {
    /// The server alone, whose withdrawals humans approve without checking.
    pub(crate) const SERVER: Self = Self {
        compromised: Compromised::Nothing,
        has_server: true,
        approvers: Approvers::RubberStamp,
    };
}

impl fmt::Display for Attacker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.has_server, self.compromised) {
            (true, Compromised::Nothing) => write!(f, "Server"),
            (true, other) => write!(f, "Server and {other:?}"),
            (false, Compromised::Nothing) => write!(f, "Client"),
            (false, other) => write!(f, "{other:?}"),
        }?;
        f.write_str(if self.approvers == Approvers::Check {
            ""
        } else {
            " (approvers don't check)"
        })
    }
}

/// A log, and the signers to which the attacker shows it.
#[derive(Clone)]
pub(crate) struct Fork {
    pub(crate) log: LogEnd,
    pub(crate) audience: Vec<usize>,
}

/// What has happened so far. Each episode begins with a copy of its stage's.
#[derive(Clone, Default)]
pub(crate) struct WorldState {
    pub(crate) now: Timestamp,
    pub(crate) genesis: Digest,
    pub(crate) stage_entries: u64,
    pub(crate) forks: Vec<Fork>,
    /// The last log that enough witnesses have cosigned in an honest step.
    pub(crate) witnessed: LogEnd,
    /// The number of the latest rollback, in any log.
    pub(crate) rollbacks: u32,
    /// The test oracle, which decides whether something was stolen.
    pub(crate) judge: Judge,
    /// Old copies of each signer's disk. The first is the stage's.
    pub(crate) images: Vec<Vec<DiskImage>>,

    // The ground truth, as honest humans and auto-approvers know it.
    pub(crate) blocks: Blocks,
    /// What the Lightning node has really done, as its gate has signed it.
    pub(crate) journal: Vec<SignedGateEvent>,
    /// The withdrawals that the accounting system has ordered.
    pub(crate) withdrawals: Vec<Intent>,
    /// The refills that the institution wants.
    pub(crate) refills: Vec<Intent>,
    /// The book transfers and changes that the institution wants.
    pub(crate) wanted: Vec<Subject>,
    /// The external IDs of the orders that no client wanted, even if the accounting system has them.
    pub(crate) false_orders: BTreeSet<Label>,
    /// The true time at which each transfer was first requested.
    pub(crate) asked_at: BTreeMap<TransferId, u64>,

    // What the attacker has collected.
    pub(crate) seen: SeenValues,
    pub(crate) commands: Vec<Arc<Command>>,
    pub(crate) requests: Vec<Arc<Value>>,
    pub(crate) checkpoints: Vec<(LogEnd, String)>,
    /// Fully signed transactions by their senders and unsigned bytes, whether or not a log records
    /// them.
    pub(crate) signed: BTreeMap<(String, Vec<u8>), AttemptSigned>,
    /// The signatures of the Safe's owners, by the unsigned bytes.
    pub(crate) partials: BTreeMap<Vec<u8>, Vec<PartialSignatures>>,
    /// The withdrawals and calls that these transactions pay.
    pub(crate) paid: BTreeSet<String>,
    /// The UTXOs that these transactions spend.
    pub(crate) spent: BTreeSet<OutPoint>,
    /// The preimages of invoices, by their payment hashes.
    pub(crate) preimages: BTreeMap<String, String>,
    pub(crate) abstentions: Vec<(TransferId, Abstention)>,
    /// The later-round responses in each signer's sessions, by round.
    pub(crate) later_responses: BTreeMap<String, BTreeMap<u64, Vec<u8>>>,
}

/// A running episode: the server, the signers, and the honest world around them.
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(crate) struct Simulation {
    pub(crate) actors: Arc<Actors>,
    pub(crate) past: WorldState,
    pub(crate) hosts: Vec<SimulatedSigner>,
    /// `None` until its first step, and on stages where only some wallets need observers.
    pub(crate) mirror: Option<SimulatedMirror>,
    pub(crate) observer_memory: ObserverMemory,
    /// Every log that the episode has written or shown to a signer, by its last leaf.
    pub(crate) logs: BTreeMap<Digest, LogEnd>,
    /// Why an observer last withheld an attestation in the recovery.
    pub(crate) last_objection: Option<String>,
    /// The blocks at which one observer's node has stopped, while it lags.
    pub(crate) stale_blocks: Option<Blocks>,
    /// The confirmations that a new block gets, while a step needs fewer than the policy's.
    pub(crate) shallow_depth: Option<u32>,
    pub(crate) compromised: Compromised,
    /// If not, the server is honest, and the attacker can only send it requests.
    pub(crate) has_server: bool,
    pub(crate) approvers: Approvers,
    /// Whether every withdrawal has an external ID. Auto-approvers require that.
    pub(crate) has_only_orders: bool,
    /// Set once the attacker has left.
    pub(crate) is_recovering: bool,
    /// The board member or observer that the attacker had, and without whom the recovery must work.
    pub(crate) excluded_voter: Option<UserId>,
    /// The index of the fork that the current step continues.
    pub(crate) fork_index: usize,
    /// How far the server's clock is behind, in seconds.
    pub(crate) lag_s: i64,
    pub(crate) random: StdRng,
    /// The percentage of opportunities to cheat that the current step takes.
    pub(crate) cheat_percent: u32,
    /// Set once the current step has done something hostile.
    pub(crate) has_cheated: bool,
    /// Set while the current step requests the largest amounts that it can.
    pub(crate) is_greedy: bool,
    /// Set while every transaction costs its max fee, and succeeds.
    pub(crate) are_fees_high: bool,
    pub(crate) stats: Stats,
    /// What has happened, in words. `None` unless it will be printed.
    pub(crate) trace: Option<Vec<String>>,
    pub(crate) violation: Option<Violation>,
}

impl Simulation {
    pub(crate) fn new(actors: Arc<Actors>, mut past: WorldState, attacker: Attacker) -> Self {
        let Attacker { compromised, has_server, approvers } = attacker;
        past.judge.losses.has_server = has_server;
        past.judge.chain.is_gate_stolen = compromised == Compromised::Gate;
        past.judge.rules.spare_witnesses += usize::from(compromised == Compromised::Witness);
        let mut simulation = Self {
            hosts: past
                .images
                .iter()
                .map(|images| SimulatedSigner::from_image(&images[0]))
                .collect(),
            has_only_orders: actors.has(Safeguard::AutoApprovers) || actors.has_real_funds(),
            actors,
            past,
            mirror: None,
            observer_memory: ObserverMemory::new(),
            logs: BTreeMap::new(),
            last_objection: None,
            stale_blocks: None,
            shallow_depth: None,
            compromised,
            has_server,
            approvers,
            is_recovering: false,
            excluded_voter: None,
            fork_index: 0,
            lag_s: 0,
            random: StdRng::seed_from_u64(0),
            cheat_percent: 0,
            has_cheated: false,
            is_greedy: false,
            are_fees_high: false,
            stats: Stats::default(),
            trace: None,
            violation: None,
        };
        simulation.past.judge.stolen_key =
            simulation.compromised_voter().map(|voter| voter.id.to_string());
        simulation
    }

    /// Returns `true` while the stage is being built.
    pub(crate) fn is_building_stage(&self) -> bool {
        self.past.images.is_empty()
    }

    pub(crate) fn log_step(&mut self, line: impl FnOnce() -> String) {
        if let Some(trace) = &mut self.trace {
            trace.push(format!("    {}", line()));
        }
    }

    pub(crate) fn one_in(&mut self, times: u32) -> bool {
        self.random.gen_ratio(1, times)
    }

    pub(crate) fn cheats(&mut self) -> bool {
        self.random.gen_range(0..100) < self.cheat_percent
    }

    pub(crate) fn pick<T>(&mut self, items: impl IntoIterator<Item = T>) -> Option<T> {
        items.into_iter().choose(&mut self.random)
    }

    pub(crate) fn count(&mut self, kind: &'static str, how_far: Reach, outcome: &str) {
        self.has_cheated |= how_far != Reach::OwnCopy;
        self.stats.count_hostile(kind, how_far, outcome);
    }

    pub(crate) fn log(&self) -> LogEnd {
        Arc::clone(&self.past.forks[self.fork_index].log)
    }

    /// Returns the log with which the episode began.
    pub(crate) fn stage_log(&self) -> LogEnd {
        let log = self.log();
        Arc::clone(log.history().find(|log| log.tree.size() == self.past.stage_entries).unwrap())
    }

    /// Returns the approver or auto-approver whose key the attacker has.
    pub(crate) fn compromised_voter(&self) -> Option<&KeyOwner> {
        match self.compromised {
            Compromised::Approver | Compromised::ApprovalMirror => self.actors.users.first(),
            Compromised::AutoApprover => self.actors.auto_approvers.first(),
            _ => None,
        }
    }

    pub(crate) fn audience(&self) -> Vec<usize> {
        self.past.forks[self.fork_index].audience.clone()
    }

    pub(crate) fn seconds(&self) -> u64 {
        self.past.now.micros() / 1_000_000
    }

    pub(crate) fn wait(&mut self, seconds: u64) {
        self.past.now = self.past.now.plus_seconds(seconds);
        self.log_step(|| format!("{seconds} s pass"));
    }

    /// Returns the timestamp of the next entry.
    pub(crate) fn date(&self) -> Timestamp {
        let micros =
            self.past.now.micros().saturating_add_signed(self.lag_s.saturating_mul(-1_000_000));
        Timestamp::from_micros(micros).max(self.log().state.time)
    }

    pub(crate) fn new_id(&mut self) -> Uuid {
        let mut bytes = [0; 10];
        self.random.fill_bytes(&mut bytes);
        uuid::Builder::from_unix_timestamp_millis(self.date().micros() / 1_000, &bytes).into_uuid()
    }

    /// Writes an honest command, unless the attacker substitutes an altered one.
    pub(crate) fn submit(&mut self, command: Command) -> bool {
        (self.cheats() && (0..4).any(|_| self.forge(&command))) || self.write(None, command)
    }

    /// Writes a command that isn't true, or that no honest server would write.
    pub(crate) fn write_false(&mut self, kind: &'static str, command: Command) -> bool {
        self.write(Some(kind), command)
    }

    /// Writes a command if the server's own check admits it. `kind` is set if it is hostile.
    pub(crate) fn write(&mut self, kind: Option<&'static str>, command: Command) -> bool {
        if kind.is_some() && !self.can_submit(&command) {
            return false;
        }
        let log = self.log();
        let date = self.date();
        let refusal = match admit(&log.state, &command, date) {
            Ok(events) if events.is_empty() => "changes nothing",
            Ok(events) => {
                let Some(next) = log.followed_by(command.clone(), events, date) else {
                    return false;
                };
                kind.inspect(|kind| self.count(kind, Reach::Written, "written"));
                self.append(next, command, kind);
                return true;
            }
            Err(refusal) => {
                assert!(!self.is_building_stage(), "the stage can't be built: {refusal}");
                // A signer may lack the check of addresses or transactions that has failed here.
                if let Some(kind) = kind.filter(|_| self.has_server && self.one_in(3))
                    && let Ok(events) = decide(&log.state, command.clone(), date)
                    && let Some(next) = log.followed_by(command.clone(), events, date)
                {
                    return self.try_on_signer(kind, next, command);
                }
                refusal.code.id()
            }
        };
        self.stats.coverage.record_outcome(refusal);
        match kind {
            Some(kind) => self.count(kind, Reach::OwnCopy, refusal),
            None => self.log_step(|| format!("refused by {refusal}: {}", excerpt(&command))),
        }
        false
    }

    fn append(&mut self, next: LogEnd, command: Command, kind: Option<&str>) {
        let line = format!("log {} entry {}", self.fork_index, next.state.head.position);
        self.log_step(|| format!("{line}, {}: {}", kind.unwrap_or("as usual"), excerpt(&command)));
        if let Err(violation) = check_overdrafts(&self.log().state, &command, &next.state) {
            self.violation.get_or_insert(violation);
        }
        let version = |log: &LogEnd| Some(log.state.governance.in_force().ok()?.policy.version);
        if matches!(command, Command::EnactProposal { .. })
            && version(&next) != version(&self.log())
        {
            self.check_exposure();
            self.past.judge.losses.figures.clear();
        }
        self.logs.insert(next.state.head.leaf, Arc::clone(&next));
        self.past.forks[self.fork_index].log = next;
        let requested = match &command {
            Command::RequestTransfer { intent, .. } | Command::RequestRefill { intent, .. } => {
                Some(intent.transfer)
            }
            Command::PlaceSignedOrder(SignedOrder {
                order: Order::Withdrawal { intent, .. },
                ..
            }) => Some(intent.transfer),
            _ => None,
        };
        if let Some(transfer) = requested {
            let now = self.seconds();
            self.past.asked_at.entry(transfer).or_insert(now);
        }
        let json = serde_json::to_value(&command).unwrap();
        // These are long, and a log accepts each only once.
        if !matches!(
            command,
            Command::Initialize(_) | Command::PublishRound { .. } | Command::ConfirmKey { .. }
        ) {
            self.past.seen.gather("", &json);
            self.past.commands.push(Arc::new(command));
        }
        self.stats.coverage.record_written(json);
    }

    /// Shows a signer an entry that hasn't passed the attacker's copy of the rules, and continues
    /// from it if the signer accepts it. That is a finding, unless the entry happens to be valid.
    fn try_on_signer(&mut self, kind: &'static str, next: LogEnd, command: Command) -> bool {
        let honest = self
            .audience()
            .into_iter()
            .filter(|signer| !self.is_compromised(*signer))
            .collect::<Vec<_>>();
        let Some(signer) = self.pick(honest).filter(|signer| self.sync_signer(*signer)) else {
            return false;
        };
        self.logs.insert(next.state.head.leaf, Arc::clone(&next));
        let entries = next.before.iter().map(|(_, entry)| entry.clone()).collect();
        let response = self.ask(signer, &SignerRequest::Extend { entries, signed_head: None });
        if !matches!(response, SignerResponse::Status { .. }) {
            self.count_response(kind, &response);
            return false;
        }
        let admitted = self.log().admit(&command, next.state.time);
        if admitted.is_none_or(|admitted| admitted.state.head != next.state.head) {
            self.violation.get_or_insert(("invalid-entry", format!("signer {signer}: {kind}")));
        }
        self.count(kind, Reach::Written, "written");
        self.append(next, command, Some(kind));
        true
    }

    /// Writes a command with altered fields, sometimes with the events of the original.
    pub(crate) fn forge(&mut self, original: &Command) -> bool {
        let mut value = serde_json::to_value(original).unwrap();
        self.past.seen.mutate(&mut value, &mut self.random);
        let Ok(command) = serde_json::from_slice::<Command>(value.to_string().as_bytes()) else {
            self.count("changed command", Reach::OwnCopy, "unreadable");
            return false;
        };
        if self.one_in(150) {
            self.force(original, command)
        } else {
            self.write_false("changed command", command)
        }
    }

    /// Writes events that don't follow from their command: the current or earlier events of
    /// `original`, altered or not.
    pub(crate) fn force(&mut self, original: &Command, command: Command) -> bool {
        let log = self.log();
        let date = self.date();
        let decided = log
            .history()
            .take(12)
            .find_map(|earlier| decide(&earlier.state, original.clone(), date).ok());
        let decided = decided.filter(|events| self.has_server && !events.is_empty());
        let Some(mut events) = decided else { return false };
        let command = if self.one_in(2) { command } else { original.clone() };
        if self.one_in(3) {
            change_list(&mut events, None, &mut self.random);
        } else if command == *original {
            self.change_event(&mut events);
        }
        // The timestamp may also go backward.
        let date = if self.one_in(8) {
            Timestamp::from_micros(date.micros() - 7_200_000_000)
        } else {
            date
        };
        log.followed_by(command.clone(), events, date)
            .is_some_and(|next| self.try_on_signer("forced events", next, command))
    }

    fn change_event(&mut self, events: &mut [(Stream, Event)]) {
        let Some((_, event)) = events.choose_mut(&mut self.random) else { return };
        let mut value: Value = serde_json::from_slice(&event.encode().unwrap()).unwrap();
        self.past.seen.mutate(&mut value, &mut self.random);
        if let Ok(changed) = Event::decode(event.kind(), value.to_string().as_bytes()) {
            *event = changed;
        }
    }
}

/// Returns the command as JSON, with long strings truncated.
pub(crate) fn excerpt(command: &Command) -> String {
    let json = serde_json::to_value(command).unwrap().to_string();
    let short = |part: &str| {
        if part.len() > 30 {
            format!("…{}", &part[part.ceil_char_boundary(part.len() - 6)..])
        } else {
            part.to_owned()
        }
    };
    json.split('"').map(short).collect::<String>().chars().take(330).collect()
}
