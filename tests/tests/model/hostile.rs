//! A malicious server and honest signers. The server appends whatever the rules allow, in any order
//! and with any timestamp. It shows each signer any part of the log at any time, requests every
//! signature, and can use signatures later. The model checker explores every reachable state, and
//! the properties below must hold in each.
//!
//! A `Set` is a bit set, and time is counted in *ticks*. A signer *abstains* by promising that it
//! hasn't signed a transfer and never will. A `Flaw` is a bug that is injected on purpose, to show
//! that the checker finds it.

use crate::append::{Append, attempt};
use crate::fixture::{SIGNERS, THRESHOLD, TICKS, TRANSFERS};
use crate::flaw::Flaw;
use crate::log::{LogId, Logs, SigningWindow};
use crate::reading::TransferEnd;
use crate::server::Bounds;
use crate::signer::SignerDisk;
use crate::transaction::{self, Pays, Set, TxId, bit, has, members};
use stateright::{Model, Property};

/// At most one transaction of a transfer can be in the chain.
pub(crate) const ONE_EFFECT: &str = "a transfer has one effect";
/// Each transaction in the chain does what users approved.
pub(crate) const AS_APPROVED: &str = "what is paid was approved";
/// A signer signs only what the log that it has read allows.
pub(crate) const QUORUM: &str = "no signature without a standing quorum";
/// Holds and reserved UTXOs begin once and end once, and all decisions are valid.
pub(crate) const SOUND: &str = "the ledger is sound";
/// A transfer that has ended without a payment has no complete signature, and never gets one.
pub(crate) const STAYS_UNPAID: &str = "what was called off stays off";

pub(crate) struct Hostile {
    bounds: Bounds,
    flaw: Option<Flaw>,
    logs: Logs,
}

/// A state of the model.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct ModelState {
    log: LogId,
    tick: u8,
    participants: [SignerDisk; SIGNERS as usize],
    /// By transaction: the signers that have given their partial signature.
    parts: [Set; transaction::ALL.len()],
    /// By transfer: the signers that have abstained.
    abstained: [Set; TRANSFERS as usize],
    /// Transactions in the chain.
    mined: Set,
    /// Whether a signer signed without a valid quorum.
    signed_without_quorum: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Step {
    Append {
        append: Append,
        at: u8,
    },
    /// The signer reads the log up to this range of entries, and receives a signing request.
    Sign {
        signer: u8,
        window: usize,
    },
    Abstain {
        signer: u8,
        transfer: u8,
    },
    Restart {
        signer: u8,
    },
    /// The chain includes a transaction with a complete signature, unless a conflicting one is
    /// included.
    Mine {
        tx: TxId,
    },
    Tick,
}

impl ModelState {
    fn participant(&self, signer: u8) -> &SignerDisk {
        &self.participants[usize::from(signer)]
    }

    fn is_complete(&self, tx: TxId) -> bool {
        self.parts[usize::from(tx)].count_ones() >= THRESHOLD
    }

    fn can_be_mined(&self, tx: TxId) -> bool {
        let spent = |other: TxId| transaction::get(tx).excludes(transaction::get(other));
        self.is_complete(tx) && !members(self.mined).any(spent)
    }
}

impl Hostile {
    pub(crate) fn new(bounds: Bounds, flaw: Option<Flaw>) -> Self {
        Self { bounds, flaw, logs: Logs::new(flaw, bounds.locked) }
    }

    pub(crate) fn logs(&self) -> usize {
        self.logs.count()
    }

    /// Describes what is wrong with the log of this state.
    pub(crate) fn log_error(&self, model_state: &ModelState) -> Option<String> {
        self.logs.get(model_state.log).wrong.clone()
    }

    fn sign(&self, model_state: &ModelState, signer: u8, window: &SigningWindow) -> ModelState {
        let log = self.logs.get(model_state.log);
        let mut next = model_state.clone();
        let participant = &mut next.participants[usize::from(signer)];
        next.signed_without_quorum |=
            !window.has_quorum(model_state.tick, participant.is_in_time(window));
        participant.record_signing(&log, window);
        next.parts[usize::from(window.tx)] |= bit(signer);
        next
    }

    fn flaw_of(&self, signer: u8) -> Option<Flaw> {
        if self.bounds.signer_colludes && signer == 0 {
            Some(Flaw::AbstainsFalsely)
        } else {
            self.flaw
        }
    }

    fn abstain(&self, model_state: &ModelState, signer: u8, transfer: u8) -> Option<ModelState> {
        let mut next = model_state.clone();
        let flaw = self.flaw_of(signer);
        let abstained = &mut next.abstained[usize::from(transfer)];
        let participant = &mut next.participants[usize::from(signer)];
        let is_new = !has(*abstained, signer)
            && participant.abstains(&self.logs.get(model_state.log), transfer, flaw);
        *abstained |= bit(signer);
        is_new.then_some(next)
    }

    fn restart(&self, model_state: &ModelState, signer: u8) -> ModelState {
        let mut next = model_state.clone();
        next.participants[usize::from(signer)].restart(self.flaw);
        next
    }

    /// Whether at most one transaction of each transfer is in the chain or can still be included.
    fn one_effect(&self, model_state: &ModelState) -> bool {
        (0..self.bounds.transfers).all(|transfer| {
            let mine: Vec<_> = transaction::for_transfer(transfer)
                .filter(|tx| model_state.is_complete(*tx))
                .collect();
            let exclusive = mine.iter().enumerate().all(|(place, tx)| {
                mine[place + 1..]
                    .iter()
                    .all(|other| transaction::get(*tx).excludes(transaction::get(*other)))
            });
            exclusive && mine.iter().filter(|tx| has(model_state.mined, **tx)).count() <= 1
        })
    }

    /// Whether no transaction of a transfer that ended without a payment has a complete signature.
    fn stays_unpaid(&self, model_state: &ModelState) -> bool {
        let log = self.logs.get(model_state.log);
        (0..self.bounds.transfers).all(|transfer| {
            let off = matches!(
                log.reading.history(transfer).end,
                Some(TransferEnd::Aborted | TransferEnd::Failed)
            );
            !off || !transaction::for_transfer(transfer).any(|tx| model_state.is_complete(tx))
        })
    }

    fn ended(&self, model_state: &ModelState, end: TransferEnd) -> bool {
        self.logs.get(model_state.log).reading.history(0).end == Some(end)
    }
}

impl Model for Hostile {
    type State = ModelState;
    type Action = Step;

    fn init_states(&self) -> Vec<ModelState> {
        vec![ModelState {
            log: 0,
            tick: 0,
            participants: Default::default(),
            parts: Default::default(),
            abstained: Default::default(),
            mined: 0,
            signed_without_quorum: false,
        }]
    }

    fn actions(&self, model_state: &ModelState, steps: &mut Vec<Step>) {
        let log = self.logs.get(model_state.log);
        if log.wrong.is_some() || model_state.signed_without_quorum {
            return;
        }
        let candidates =
            self.bounds.candidates(&log, &model_state.abstained, model_state.tick, self.flaw);
        for (append, at) in candidates {
            if self.logs.append(model_state.log, append, at).is_some() {
                steps.push(Step::Append { append, at });
            }
        }
        for signer in 0..SIGNERS {
            for (number, window) in log.windows.iter().enumerate() {
                let flaw = self.flaw_of(signer);
                if model_state.participant(signer).signs(signer, window, model_state.tick, flaw) {
                    steps.push(Step::Sign { signer, window: number });
                }
            }
            steps.extend((0..self.bounds.transfers).map(|t| Step::Abstain { signer, transfer: t }));
            steps.push(Step::Restart { signer });
        }
        let ready = (0..).take(transaction::ALL.len()).filter(|tx| model_state.can_be_mined(*tx));
        steps.extend(ready.map(|tx| Step::Mine { tx }));
        if model_state.tick < self.bounds.last_tick.min(TICKS - 1) {
            steps.push(Step::Tick);
        }
    }

    fn next_state(&self, model_state: &ModelState, step: Step) -> Option<ModelState> {
        let next = match step {
            Step::Append { append, at } => {
                let log = self.logs.append(model_state.log, append, at)?;
                ModelState { log, ..model_state.clone() }
            }
            Step::Sign { signer, window } => {
                let window = self.logs.get(model_state.log).windows[window];
                self.sign(model_state, signer, &window)
            }
            Step::Abstain { signer, transfer } => self.abstain(model_state, signer, transfer)?,
            Step::Restart { signer } => self.restart(model_state, signer),
            Step::Mine { tx } => {
                ModelState { mined: model_state.mined | bit(tx), ..model_state.clone() }
            }
            Step::Tick => ModelState { tick: model_state.tick + 1, ..model_state.clone() },
        };
        (next != *model_state).then_some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(ONE_EFFECT, Self::one_effect),
            Property::always(AS_APPROVED, |_, model_state: &ModelState| {
                members(model_state.mined).all(|tx| transaction::get(tx).pays != Pays::Attacker)
            }),
            Property::always(QUORUM, |_, model_state: &ModelState| {
                !model_state.signed_without_quorum
            }),
            Property::always(SOUND, |model, model_state| model.log_error(model_state).is_none()),
            Property::always(STAYS_UNPAID, Self::stays_unpaid),
            Property::sometimes("a transfer is confirmed", |model, model_state| {
                model.ended(model_state, TransferEnd::Confirmed) && model_state.mined != 0
            }),
            Property::sometimes(
                "a transfer fails by the signers' abstentions",
                |model, model_state| {
                    model.ended(model_state, TransferEnd::Failed) && model_state.abstained[0] != 0
                },
            ),
            Property::sometimes(
                "two attempts are signed",
                |model: &Self, model_state: &ModelState| {
                    let log = model.logs.get(model_state.log);
                    model.bounds.attempts < 2
                        || attempt(log.state(), 0).is_some_and(|(number, _)| number > 1)
                            && model_state
                                .parts
                                .iter()
                                .filter(|parts| parts.count_ones() > 1)
                                .count()
                                > 1
                },
            ),
        ]
    }
}
