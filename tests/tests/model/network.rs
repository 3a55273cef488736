//! The steps of the honest server model (`honest.rs`): everything that users, signers, the network
//! and time can do to it. The model checker tries them in every order, looking for a state that
//! violates one of the properties below.

use crate::append::Append;
use crate::fixture::{self, SIGNERS};
use crate::honest::{Honest, Loss, ModelState, ONLY_TRANSFER, QUIET, Round, Stage};
use crate::transaction::{CANCELLATION, TxId, bit};
use stateright::{Model, Property};

pub(crate) const ENDS: &str = "no approved transfer is stuck while two signers run";
/// With all three signers running, the transfer terminates, whatever has happened before.
pub(crate) const ENDS_AT_LAST: &str = "no approved transfer is stuck while all signers run";
/// The log and the chain agree on what is paid.
pub(crate) const TRUE: &str = "what is confirmed is in the chain, and what failed never is";
pub(crate) const QUORUM: &str = "no signature without a standing quorum";
pub(crate) const SOUND: &str = "the ledger is sound";

/// Limits the explored attempts. Checking that a transfer ends may need more.
const ATTEMPTS: u8 = 2;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Step {
    /// Users request, vote and cancel.
    Users(Append),
    /// A quorum lifts the freeze.
    Lift,
    /// The server closes an expired proposal.
    Expire,
    /// The server's next step, and what goes wrong in it.
    Saga(Round),
    ServerCrash,
    /// A signer stops or starts.
    Toggle {
        signer: u8,
    },
    Mine {
        tx: TxId,
    },
    Tick,
}

fn rounds() -> impl Iterator<Item = Round> {
    let losses = [Loss::None, Loss::Request, Loss::Response];
    let pairs = losses.into_iter().flat_map(move |a| losses.map(|b| [a, b]));
    pairs.flat_map(|losses| [false, true].map(|crash| Round { losses, crash }))
}

impl Honest {
    fn users(&self, model_state: &ModelState) -> Vec<Append> {
        let log = self.logs.get(model_state.log);
        let history = log.reading.history(ONLY_TRANSFER);
        if !history.requested {
            return vec![Append::Request { transfer: ONLY_TRANSFER }];
        }
        let proposal = log.state().proposals.get(&fixture::proposal(ONLY_TRANSFER));
        let Some(votes) = proposal.and_then(|proposal| proposal.votes()) else {
            return Vec::new();
        };
        let user = u8::try_from(votes.approvals.len() + votes.rejections.len()).unwrap();
        let vote = |yes| Append::Vote {
            recorded_for: ONLY_TRANSFER,
            signed_for: ONLY_TRANSFER,
            user,
            yes,
        };
        if self.freezes {
            return vec![vote(true)];
        }
        vec![vote(true), vote(false), Append::Cancel { transfer: ONLY_TRANSFER }]
    }

    fn is_approved(&self, model_state: &ModelState) -> bool {
        !matches!(self.stage(model_state), Stage::NotApproved | Stage::Closed)
    }
}

impl Model for Honest {
    type State = ModelState;
    type Action = Step;

    fn init_states(&self) -> Vec<ModelState> {
        vec![ModelState::first()]
    }

    fn actions(&self, model_state: &ModelState, steps: &mut Vec<Step>) {
        if self.logs.get(model_state.log).wrong.is_some() || model_state.signed_without_quorum {
            return;
        }
        steps.extend(self.users(model_state).into_iter().map(Step::Users));
        steps.push(Step::Expire);
        if self.is_frozen(model_state) {
            steps.push(Step::Lift);
        } else if self.freezes && self.is_approved(model_state) {
            steps.push(Step::Users(Append::Freeze));
        }
        match self.stage(model_state) {
            Stage::Signing => steps.extend(rounds().map(Step::Saga)),
            Stage::NotApproved
            | Stage::Approved
            | Stage::Signed
            | Stage::Broadcast
            | Stage::Closed => {
                steps.push(Step::Saga(QUIET));
            }
        }
        steps.push(Step::ServerCrash);
        steps.extend((0..SIGNERS).map(|signer| Step::Toggle { signer }));
        let ready = [0, CANCELLATION].into_iter().filter(|tx| model_state.can_mine(*tx));
        steps.extend(ready.map(|tx| Step::Mine { tx }));
        // Freezes are explored only while the approval is valid.
        if model_state.tick < self.last_tick {
            steps.push(Step::Tick);
        }
    }

    fn next_state(&self, model_state: &ModelState, step: Step) -> Option<ModelState> {
        let next = match step {
            Step::Users(append) => self.append(model_state, append)?,
            Step::Lift => self.lift(model_state)?,
            Step::Expire => {
                // `expiry.rs` only expires transfers that no signer was asked about.
                let early = matches!(self.stage(model_state), Stage::NotApproved | Stage::Approved);
                let expired = early
                    .then(|| self.append(model_state, Append::Expire { transfer: ONLY_TRANSFER }));
                expired.flatten()?
            }
            Step::Saga(round) => self.saga(model_state, round)?,
            Step::ServerCrash => model_state.crash(),
            Step::Toggle { signer } => model_state.toggle(signer, self.flaw),
            Step::Mine { tx } => {
                ModelState { mined: model_state.mined | bit(tx), ..model_state.clone() }
            }
            Step::Tick => ModelState { tick: model_state.tick + 1, ..model_state.clone() },
        };
        (next != *model_state).then_some(next)
    }

    fn within_boundary(&self, model_state: &ModelState) -> bool {
        let max = if self.freezes { 1 } else { ATTEMPTS };
        self.logs.get(model_state.log).reading.history(ONLY_TRANSFER).attempts <= max
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(ENDS, |model, model_state: &ModelState| {
                model_state.up.count_ones() < 2
                    || !model.is_approved(model_state)
                    || model.terminates(model_state)
            }),
            Property::always(ENDS_AT_LAST, |model, model_state: &ModelState| {
                let all_up = ModelState { up: 0b111, ..model_state.clone() };
                !model.is_approved(model_state) || model.terminates(&all_up)
            }),
            Property::always(TRUE, Self::is_true),
            Property::always(QUORUM, |_, model_state: &ModelState| {
                !model_state.signed_without_quorum
            }),
            Property::always(SOUND, |model, model_state: &ModelState| {
                model.logs.get(model_state.log).wrong.is_none()
            }),
        ]
    }
}
