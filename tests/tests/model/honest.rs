//! An honest server on an unreliable network: the server and signers crash, requests and responses
//! are lost, and time passes. The server uses the product's own decisions, and after a crash it has
//! only the log. The model checker explores every reachable state (`network.rs`), looking for one
//! in which an approved transfer is stuck.
//!
//! A `Set` is a bit set of signers, UTXOs or transactions. Transaction 0 is the payment. An
//! *attempt* is a transaction together with the two signers chosen to sign it. A signer *abstains*
//! by promising that it hasn't signed the transfer and never will.

use crate::append::{Append, attempt, named};
use crate::fixture::{self, KEY, SIGNERS, THRESHOLD, TICKS, time};
use crate::flaw::Flaw;
use crate::log::{Log, LogId, Logs, SigningWindow};
use crate::reading::TransferEnd;
use crate::signer::SignerDisk;
use crate::transaction::{CANCELLATION, Set, TxId, bit, has, members};
use std::collections::BTreeSet;
use strongroom_commands::signers::SignerSelection;
use strongroom_commands::transfer::{
    FailedSigning, NextAttempt, SignerFailure, next_attempt, signer_failure,
};
use strongroom_domain::protocol::SignerResponse;
use strongroom_domain::transfer::Transfer;
use strongroom_domain::{ErrorCode, Refusal, SignerId, reasons};
use strongroom_testkit::repetitions::part_or_all;

/// The only transfer.
pub(crate) const ONLY_TRANSFER: u8 = 0;
/// Number of failures after which the server asks other signers. More failures change nothing.
const MAX_TRIES: u8 = 2;

/// A state of the model.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct ModelState {
    pub(crate) log: LogId,
    pub(crate) tick: u8,
    pub(crate) participants: [SignerDisk; SIGNERS as usize],
    /// Signers that are running and can be reached.
    pub(crate) up: Set,
    /// The number of consecutive failures of the attempt's signers. The server loses it in a crash
    /// (`transfer/signing_failed.rs`).
    pub(crate) tries: u8,
    /// Transactions in a node's mempool.
    pub(crate) pool: Set,
    /// Transactions in the chain.
    pub(crate) mined: Set,
    /// Whether a signer signed without a valid quorum.
    pub(crate) signed_without_quorum: bool,
}

/// What goes wrong between the server and one signer in one round.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Loss {
    None,
    Request,
    Response,
}

/// What goes wrong in a round of requests.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Round {
    /// By the index of the signer in the attempt.
    pub(crate) losses: [Loss; THRESHOLD as usize],
    /// The server crashes after it has recorded the signers' refusals.
    pub(crate) crash: bool,
}

/// A round in which nothing goes wrong.
pub(crate) const QUIET: Round = Round { losses: [Loss::None; 2], crash: false };

/// The transfer's state in the log, without its data.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Stage {
    NotApproved,
    Approved,
    Signing,
    Signed,
    Broadcast,
    Closed,
}

/// What can delay a transfer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Stops {
    Nothing,
    Freeze,
    TimeLock,
}

/// The model of an honest server.
pub(crate) struct Honest {
    pub(crate) flaw: Option<Flaw>,
    /// Whether an officer freezes the wallet and a quorum lifts the freeze.
    pub(crate) freezes: bool,
    /// Whether an approved transfer has a time lock of one tick.
    locked: bool,
    /// The last moment that is explored.
    pub(crate) last_tick: u8,
    pub(crate) logs: Logs,
}

fn ids(set: Set) -> BTreeSet<SignerId> {
    members(set).map(fixture::signer).collect()
}

fn list(set: Set) -> Vec<SignerId> {
    members(set).map(fixture::signer).collect()
}

/// Chooses two of these signers.
fn choose(up: Set) -> Option<Set> {
    SignerSelection::default().choose(&list(up), 2).map(|signers| set(&signers))
}

fn set(ids: &[SignerId]) -> Set {
    let named = (0..SIGNERS).filter(|number| ids.contains(&fixture::signer(*number)));
    named.fold(0, |set, number| set | bit(number))
}

impl ModelState {
    pub(crate) fn first() -> Self {
        Self {
            log: 0,
            tick: 0,
            participants: Default::default(),
            up: 0b111,
            tries: 0,
            pool: 0,
            mined: 0,
            signed_without_quorum: false,
        }
    }

    /// The server restarts and has lost its memory.
    pub(crate) fn crash(&self) -> Self {
        Self { tries: 0, ..self.clone() }
    }

    /// A running signer stops, or a stopped one starts from its disk.
    pub(crate) fn toggle(&self, signer: u8, flaw: Option<Flaw>) -> Self {
        let mut next = Self { up: self.up ^ bit(signer), ..self.clone() };
        next.participants[usize::from(signer)].restart(flaw);
        next
    }

    /// Whether the chain can include the transaction: a node has it, and no conflicting one is
    /// included.
    pub(crate) fn can_mine(&self, tx: TxId) -> bool {
        has(self.pool, tx) && self.mined == 0
    }
}

impl Honest {
    pub(crate) fn new(flaw: Option<Flaw>, stops: Stops) -> Self {
        let freezes = stops == Stops::Freeze;
        let locked = stops == Stops::TimeLock;
        let last_tick = match flaw {
            _ if freezes => 1,
            Some(_) => TICKS - 1,
            None => part_or_all(1, TICKS - 1),
        };
        Self { flaw, freezes, locked, last_tick, logs: Logs::new(flaw, locked) }
    }

    pub(crate) fn append(&self, model_state: &ModelState, append: Append) -> Option<ModelState> {
        // Timestamps matter only for time-limited entries. Using one timestamp for all others
        // yields fewer logs.
        let locked = self.locked && matches!(append, Append::Authorize { .. });
        let timed = matches!(
            append,
            Append::Request { .. }
                | Append::Vote { .. }
                | Append::Expire { .. }
                | Append::ProposeLifting
        );
        let at =
            if timed || locked { model_state.tick } else { self.logs.get(model_state.log).tick() };
        let log = self.logs.append(model_state.log, append, at)?;
        Some(ModelState { log, ..model_state.clone() })
    }

    pub(crate) fn stage(&self, model_state: &ModelState) -> Stage {
        let log = self.logs.get(model_state.log);
        match log.state().transfers.get(&fixture::transfer(ONLY_TRANSFER)) {
            None
            | Some(
                Transfer::Unknown | Transfer::PendingScreening(_) | Transfer::AwaitingApproval(_),
            ) => Stage::NotApproved,
            Some(Transfer::Approved(_)) => Stage::Approved,
            Some(Transfer::Signing(_)) => Stage::Signing,
            Some(Transfer::Signed(_)) => Stage::Signed,
            Some(Transfer::Broadcast(_)) => Stage::Broadcast,
            Some(Transfer::Confirmed(_) | Transfer::Closed(_)) => Stage::Closed,
        }
    }

    pub(crate) fn end(&self, model_state: &ModelState) -> Option<TransferEnd> {
        self.logs.get(model_state.log).reading.history(ONLY_TRANSFER).end
    }

    pub(crate) fn is_frozen(&self, model_state: &ModelState) -> bool {
        self.logs.get(model_state.log).reading.frozen
    }

    /// A quorum lifts the freeze.
    pub(crate) fn lift(&self, model_state: &ModelState) -> Option<ModelState> {
        let vote = |user| Append::Vote {
            recorded_for: fixture::LIFT,
            signed_for: fixture::LIFT,
            user,
            yes: true,
        };
        let proposed = self.append(model_state, Append::ProposeLifting)?;
        self.append(&self.append(&proposed, vote(0))?, vote(1))
    }

    /// The server's next step. Returns `None` if it waits.
    pub(crate) fn saga(&self, model_state: &ModelState, round: Round) -> Option<ModelState> {
        match self.stage(model_state) {
            // `transfer/mod.rs` asks no signer while payments are frozen.
            Stage::Approved | Stage::Signing if self.is_frozen(model_state) => None,
            Stage::NotApproved | Stage::Closed => None,
            Stage::Approved => self.authorize(model_state, 0, choose(model_state.up)?),
            Stage::Signing => self.sign(model_state, round),
            Stage::Signed => {
                let (_, tx) = attempt(self.logs.get(model_state.log).state(), ONLY_TRANSFER)?;
                let next =
                    self.append(model_state, Append::Broadcast { transfer: ONLY_TRANSFER })?;
                Some(ModelState { pool: next.pool | bit(tx), ..next })
            }
            Stage::Broadcast => {
                let (_, tx) = attempt(self.logs.get(model_state.log).state(), ONLY_TRANSFER)?;
                let end = if tx == CANCELLATION {
                    Append::CanceledOnChain { transfer: ONLY_TRANSFER }
                } else {
                    Append::Confirm { transfer: ONLY_TRANSFER }
                };
                has(model_state.mined, tx).then(|| self.append(model_state, end)).flatten()
            }
        }
    }

    fn authorize(&self, model_state: &ModelState, tx: TxId, signers: Set) -> Option<ModelState> {
        let append = Append::Authorize { transfer: ONLY_TRANSFER, tx, utxos: 0b01, signers };
        let next = self.append(model_state, append)?;
        Some(ModelState { tries: 0, ..next })
    }

    /// Sends requests to the attempt's signers. Either all sign, or the server decides how to
    /// continue.
    fn sign(&self, model_state: &ModelState, round: Round) -> Option<ModelState> {
        let log = self.logs.get(model_state.log);
        let signers = attempt_signers(&log)?;
        let mut next = model_state.clone();
        let mut faults = Vec::new();
        for (signer, loss) in members(signers).zip(round.losses) {
            let reached = has(model_state.up, signer) && loss != Loss::Request;
            let away = SignerFailure::Unavailable(reasons::connection_broken());
            let response = if reached {
                self.request_signature(&mut next, &log, signer)
            } else {
                Err(away.clone())
            };
            match response {
                Ok(()) if loss == Loss::None => {}
                Ok(()) => faults.push((signer, away)),
                Err(_) if loss == Loss::Response => faults.push((signer, away)),
                Err(trouble) => faults.push((signer, trouble)),
            }
        }
        if faults.is_empty() {
            return self.append(&next, Append::Signed { transfer: ONLY_TRANSFER });
        }
        self.setback(next, signers, &faults, round.crash)
    }

    /// What a signer with the whole log does with a request to sign.
    fn request_signature(
        &self,
        model_state: &mut ModelState,
        log: &Log,
        signer: u8,
    ) -> Result<(), SignerFailure> {
        let participant = &mut model_state.participants[usize::from(signer)];
        let window = log
            .windows
            .iter()
            .find(|window| window.transfer == ONLY_TRANSFER && window.until.is_none());
        let refused =
            |refusal| signer_failure(fixture::signer(signer), SignerResponse::Refused(refusal));
        let allows = |window: &&SigningWindow| {
            window.allows(model_state.tick, participant.is_in_time(window))
        };
        let Some(window) = window.filter(allows) else {
            let refusal = log.refusal(ONLY_TRANSFER, time(model_state.tick));
            return Err(refused(refusal.unwrap_or_else(|| {
                Refusal::new(
                    ErrorCode::SignerExpired,
                    strongroom_domain_testkit::names::any_failure(),
                )
            })));
        };
        if !participant.signs(signer, window, model_state.tick, self.flaw) {
            let reason = reasons::signer_has_abstained();
            return Err(refused(Refusal::new(ErrorCode::SignerAttemptConflict, reason)));
        }
        model_state.signed_without_quorum |=
            !window.has_quorum(model_state.tick, participant.is_in_time(window));
        participant.record_signing(log, window);
        // The signer has read the whole log whenever it acts, so its position doesn't matter.
        participant.read = 0;
        Ok(())
    }

    /// Records the signers' refusals, and continues by the product's rule, like
    /// `transfer/signing_failed.rs`.
    fn setback(
        &self,
        mut model_state: ModelState,
        current: Set,
        faults: &[(u8, SignerFailure)],
        crash: bool,
    ) -> Option<ModelState> {
        let tries = (model_state.tries + 1).min(MAX_TRIES);
        let mut suspects = 0;
        let mut has_refused = false;
        for (signer, trouble) in faults {
            match trouble {
                SignerFailure::Retry(_) if tries < MAX_TRIES => {}
                SignerFailure::Retry(_) => suspects |= current,
                SignerFailure::Unavailable(_) => suspects |= bit(*signer),
                SignerFailure::Refused(_) => {
                    let refused = Append::Refused { transfer: ONLY_TRANSFER, signer: *signer };
                    model_state = self.append(&model_state, refused).unwrap_or(model_state);
                    has_refused = true;
                }
                SignerFailure::OverLimit(reason) => panic!("no signer has limits here: {reason}"),
                SignerFailure::Suspected(reason) | SignerFailure::Cheated { reason, .. } => {
                    panic!("no signer cheats here: {reason}")
                }
            }
        }
        if crash {
            return Some(model_state.crash());
        }
        model_state.tries = tries;
        if suspects == 0 && !has_refused {
            return Some(model_state);
        }
        let log = self.logs.get(model_state.log);
        let (_, tx) = attempt(log.state(), ONLY_TRANSFER)?;
        let history = log.reading.history(ONLY_TRANSFER);
        let current = list(current);
        let mut selection = SignerSelection::default();
        selection.failed(&current, &ids(suspects));
        let next = next_attempt(FailedSigning {
            participants: &list(0b111),
            threshold: 2,
            current: &current,
            refused: &ids(history.refused),
            unable_signers: &members(0b111 & !model_state.up)
                .map(|number| (fixture::signer(number), reasons::connection_broken()))
                .collect(),
            next: selection.choose(&list(model_state.up & !history.refused), 2).as_deref(),
            failures: u32::from(tries),
            has_expired: !history.returns && log.reading.is_over(ONLY_TRANSFER, model_state.tick),
        });
        match next {
            NextAttempt::Repeat | NextAttempt::Wait(_) | NextAttempt::Blocked(_) => {
                Some(model_state)
            }
            NextAttempt::Authorize(_) if self.flaw == Some(Flaw::AsksNoOtherSigners) => {
                Some(model_state)
            }
            NextAttempt::Authorize(signers) => {
                self.authorize(&model_state, tx, set(&signers)).or(Some(model_state))
            }
            NextAttempt::Fail(_) if history.returns => Some(model_state),
            NextAttempt::Fail(_) => Some(self.give_up(model_state)),
        }
    }

    /// Fails the transfer if all named signers abstain, like `transfer/give_up.rs`. Otherwise it is
    /// canceled at once, because a stopped signer may never come back.
    fn give_up(&self, mut model_state: ModelState) -> ModelState {
        let log = self.logs.get(model_state.log);
        let named = named(log.state(), ONLY_TRANSFER);
        let mut abstained = 0;
        for signer in members(named & model_state.up) {
            let participant = &mut model_state.participants[usize::from(signer)];
            if participant.abstains(&log, ONLY_TRANSFER, self.flaw) {
                abstained |= bit(signer);
            }
            participant.read = 0;
        }
        let next = match self.flaw {
            Some(Flaw::NeverGivesUp) => None,
            Some(Flaw::FailsWithoutAbstentions) => self.append(
                &model_state,
                Append::FailWithoutAbstentions { transfer: ONLY_TRANSFER, release: true },
            ),
            _ if abstained == named => {
                self.append(&model_state, Append::Fail { transfer: ONLY_TRANSFER, abstained })
            }
            _ => choose(model_state.up)
                .and_then(|signers| self.authorize(&model_state, CANCELLATION, signers)),
        };
        next.unwrap_or(model_state)
    }

    /// Returns whether the transfer terminates from here if nothing else goes wrong and no stopped
    /// signer comes back. Users lift freezes, time locks end, and the chain includes what a node
    /// has. Otherwise time doesn't advance.
    pub(crate) fn terminates(&self, model_state: &ModelState) -> bool {
        let mut now = model_state.clone();
        for _ in 0..40 {
            if self.end(&now).is_some() {
                return true;
            }
            let mut next = if self.is_frozen(&now) {
                self.lift(&now).unwrap_or_else(|| now.clone())
            } else if self.is_locked(&now) {
                ModelState { tick: now.tick + 1, ..now.clone() }
            } else {
                self.saga(&now, QUIET).unwrap_or_else(|| now.clone())
            };
            if next.mined == 0 {
                next.mined |= members(next.pool).next().map_or(0, bit);
            }
            if next == now {
                return false;
            }
            now = next;
        }
        false
    }

    fn is_locked(&self, model_state: &ModelState) -> bool {
        let log = self.logs.get(model_state.log);
        let Some(transfer) = log.state().transfers.get(&fixture::transfer(ONLY_TRANSFER)) else {
            return false;
        };
        let released_at =
            transfer.request().and_then(strongroom_domain::transfer::TransferRequest::released_at);
        released_at.is_some_and(|released_at| time(model_state.tick) < released_at)
    }

    /// Whether a transfer that is confirmed in the log is in the chain, without a conflicting
    /// transaction.
    pub(crate) fn is_true(&self, model_state: &ModelState) -> bool {
        match self.end(model_state) {
            Some(TransferEnd::Confirmed) => has(model_state.mined, 0),
            Some(TransferEnd::CanceledOnChain) => has(model_state.mined, CANCELLATION),
            Some(TransferEnd::Failed | TransferEnd::Aborted) => {
                let given = model_state
                    .participants
                    .iter()
                    .filter(|participant| participant.holds(0))
                    .count();
                model_state.pool == 0 && model_state.mined == 0 && given < 2
            }
            None => true,
        }
    }
}

fn attempt_signers(log: &Log) -> Option<Set> {
    let transfer = log.state().transfers.get(&fixture::transfer(ONLY_TRANSFER))?;
    let current = &transfer.attempts()?.current;
    assert_eq!(current.key, KEY);
    Some(set(&current.signers))
}
