//! Drives every approved transfer to completion, as a job of the [worker](crate::worker). The log
//! holds a transfer's state, and every step is idempotent, so a crash needs no special recovery.
//!
//! An *attempt* is a transaction that the log authorizes specific signers to sign. A transfer can
//! have several, for example after a fee bump. An *abstention* is a signer's signed promise never
//! to sign the transfer. An *automatic* transfer is one that the server requests itself, such as a
//! sweep.
//!
//! | state | next step | what a crash in it leaves |
//! |---|---|---|
//! | approved, but deferred | none, until a user requests signing or the approval expires | |
//! | approved | `plan`: reserve funds and authorize the first attempt | nothing, or the attempt |
//! | approved, but its wallet is short | `liquidity`: record that it waits for a refill | nothing, or that record |
//! | approved, and its network has batches | `batch`: the same for many transfers together | nothing, or the batch and its attempt |
//! | approved, and a call that needs an allowance | `call`: request the grant, which is a transfer of its own | nothing, or the grant |
//! | signing | `sign`: request signatures, then record the signed transaction | requests that are retried |
//! | its only transaction has expired | `deadline`: end the transfer, once any observers have attested that | a lookup that is retried |
//! | signed, and its network has an energy hook | `energy`: request energy, and wait for it | a request that is repeated with the same ID |
//! | signed, and its wallet is a Safe | `safe`: have a hot wallet submit it, in a transfer of its own | nothing, or that transfer |
//! | signed | `submit`: broadcast the transaction | a transaction that the node already has |
//! | broadcast | `watch`: wait until it has enough confirmations and any observers have attested that, and record it | a lookup that is retried, or its claim |
//! | broadcast, and its fee is too low | `replace`: authorize an attempt that conflicts with the earlier ones | nothing, or the attempt |
//! | broadcast, at its max fee, and automatic | `internal_fees`: raise the max fee, after a gas top-up if necessary | nothing, the top-up or the increase |
//! | rejected for its fee, or left out of many blocks | `escalate`: the same, at twice the price | nothing, or the attempt |
//! | broadcast, at its max fee, and blocking later nonces | `fees`: have the gas station subsidize it | nothing, or the subsidy |
//!
//! **The point of no return** is when the last required signer responds to the request for its part
//! of the signature, because a complete signature may then exist. Before that, `FailTransfer` voids
//! the hold, frees the funds and uses up the approvals. Once there is an attempt, the domain
//! accepts that command only with the abstention of every signer that an attempt named. Otherwise
//! the transfer is canceled on chain.
//!
//! A transfer's attempts are mutually exclusive, so at most one takes effect. A signed transaction
//! leaves the server only after it is in the log.

mod batch;
mod call;
mod cosigners;
mod cpfp;
mod deadline;
mod destination;
mod energy;
mod escalate;
mod failure;
mod fees;
mod give_up;
mod internal_fees;
mod liquidity;
mod max_fee;
mod overdue;
mod plan;
mod queue;
mod reorg;
mod replace;
mod resimulate;
mod safe;
mod sequencer;
mod sign;
mod signing_failed;
mod speed_up;
mod spender;
mod spending_limits;
mod steady_alert;
mod submit;
mod watch;

pub use crate::lookup::trusted_participants;
pub use cosigners::{Cosigner, MultisigAttempt, PsbtError, StoredAttempt};
pub use destination::{FeeEstimate, check_payment, default_max_fee, pays_contract};
pub(crate) use destination::{estimate, try_plan};
pub use signing_failed::{FailedSigning, NextAttempt, SignerFailure, next_attempt, signer_failure};
pub use speed_up::check_speed_up;

use self::{
    batch::Gathering,
    queue::MinedTransfers,
    sign::Signing,
    steady_alert::LastAlert,
    watch::{OnChain, Watching},
};
use crate::{
    Bus, ChainNodes, CommandError,
    chain_nodes::no_node,
    checkpoints::Checkpoints,
    reasons,
    screenings::wait_for_observers,
    signers::Signers,
    worker::{Job, Next, StateReason, StepError, Wakeup, after},
};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};
use strongroom_domain::{
    Command, ErrorCode, Network, Reason, Refusal, Stream, Timestamp, TransferId, WalletId,
    attestation::AttestedFact,
    check_clients_covered, check_funded, check_issuer_freeze, check_receiving_wallet,
    check_request_frozen, check_withdrawal_fees,
    deposit::BlockRef,
    governance::Role,
    missing_observers, needs_cancellation,
    screening::{Screening, ScreeningSubject},
    screening_status,
    transfer::{ReturnPurpose, SignedAttempt, Transfer, TransferRequest},
};
use strongroom_rpc::ChainNode;
use tokio::sync::Semaphore;

/// How long the job waits before it replaces a transaction, and how often it polls nodes.
#[derive(Clone, Copy, Debug)]
pub struct TransferSettings {
    /// How often a transaction's status is polled if there is no new block.
    pub look_every: Duration,
    /// How long a transaction may wait for inclusion before it is replaced, if current fees are
    /// higher. Also how long a transfer that can't be signed waits for a silent signer's abstention
    /// before it is canceled.
    pub stuck_after: Duration,
}

impl Default for TransferSettings {
    fn default() -> Self {
        Self { look_every: Duration::from_secs(30), stuck_after: Duration::from_mins(20) }
    }
}

/// How long to wait for something that may end at any moment without a wakeup, such as change that
/// comes back.
const SHORT_WAIT: Duration = Duration::from_secs(5);

/// The job that executes transfers. Its items are the transfers that are approved and not closed.
pub struct Transfers {
    bus: Bus,
    signers: Signers,
    checkpoints: Checkpoints,
    nodes: Arc<ChainNodes>,
    settings: TransferSettings,
    /// Limits concurrent transaction lookups. Each block wakes all transfers of its network, which
    /// would otherwise all query its node at once.
    lookups: BTreeMap<Network, Semaphore>,
    /// Locked while a transfer of the wallet is planned, so that no two choose the same funds.
    planning: Mutex<BTreeMap<WalletId, Arc<tokio::sync::Mutex<Gathering>>>>,
    mined: MinedTransfers,
    queues: liquidity::QueueCache,
}

/// A transfer's in-memory state between steps. Everything that must survive a restart is in the
/// log.
#[derive(Default)]
pub struct TransferScratch {
    signing: Signing,
    watching: Watching,
    waiting: liquidity::Waiting,
    /// When the transfer stops letting a fan-out go first.
    yields_until: Option<Timestamp>,
    /// Since when a waiting withdrawal has had its funds, but no transaction could be built.
    unpayable_since: Option<Timestamp>,
    last_alert: Option<LastAlert>,
    /// Whether the payment was found outside the chain, and hasn't been found confirmed since.
    has_payment_left_chain: bool,
    /// Whether the transfer has had its one chance to obtain energy.
    has_sought_energy: bool,
    submitted: crate::safes::Submitted,
}

impl TransferScratch {
    fn observe(&mut self, on_chain: &OnChain) {
        match on_chain {
            OnChain::InMempool { .. } | OnChain::Rejected(_) => self.has_payment_left_chain = true,
            OnChain::ChildPending(_) => self.has_payment_left_chain = false,
            OnChain::Over(_) | OnChain::NotSubmitted | OnChain::Unknown(_) => {}
        }
    }
}

impl Job for Transfers {
    const NAME: &'static str = "transfers";
    /// Most steps only wait for signers or a node.
    const CONCURRENCY: usize = 512;
    /// Threshold ECDSA takes four rounds, and a slow signer may need 30 s for each.
    const STEP_TIMEOUT: Duration = Duration::from_mins(5);
    type Item = TransferId;
    type Scratch = TransferScratch;

    fn items(&self) -> Vec<TransferId> {
        self.open_transfers(|transfer| {
            let awaits_decision =
                matches!(transfer, Transfer::PendingScreening(_) | Transfer::AwaitingApproval(_));
            !transfer.is_over() && !awaits_decision
        })
    }

    fn woken_by(&self, wakeup: Wakeup) -> Vec<TransferId> {
        match wakeup {
            Wakeup::Entry(Stream::Transfer(id)) => self.bus.read(|state| {
                let request = state.transfers.get(&id).and_then(Transfer::request);
                let submitted = request.and_then(|request| request.submits()?.transfer);
                [id].into_iter().chain(submitted).chain(self.queues.woken_by(state, id)).collect()
            }),
            // A freeze was lifted, a key or signer was released, or the policy has changed.
            Wakeup::Entry(
                Stream::Freezes | Stream::Key(_) | Stream::Signer(_) | Stream::Governance,
            ) => self.items(),
            Wakeup::Entry(Stream::Wallet(id)) => {
                self.bus.read(|state| self.queues.covered(state, id))
            }
            Wakeup::Entry(Stream::Screening(id)) => {
                self.bus.read(|state| match state.screenings.get(&id).and_then(Screening::about) {
                    Some(ScreeningSubject::Transfer(transfer)) => vec![*transfer],
                    Some(ScreeningSubject::Deposit(_) | ScreeningSubject::Address { .. })
                    | None => Vec::new(),
                })
            }
            Wakeup::Entry(Stream::Reconciliation) => self.bus.read(|state| {
                let transfer = |fact| {
                    let (AttestedFact::Unpaid { transfer, .. } | AttestedFact::Outcome(transfer)) =
                        fact
                    else {
                        return None;
                    };
                    (missing_observers(state, fact) == 0).then_some(transfer)
                };
                state.reconciliation.attestations.facts().filter_map(transfer).collect()
            }),
            Wakeup::Entry(
                Stream::Proposal(_)
                | Stream::Account(_)
                | Stream::Deposit(_)
                | Stream::Prices
                | Stream::Lists
                | Stream::Clients
                | Stream::Counterparties
                | Stream::Subjects
                | Stream::Reserves
                | Stream::Labels,
            ) => Vec::new(),
            Wakeup::Block(network) => self.open_transfers(|transfer| {
                // An approved call can wait for a block with its allowance, or with an earlier
                // call.
                transfer.request().is_some_and(|request| {
                    request.intent.network() == network
                        && (transfer.attempts().is_some() || request.is_call())
                })
            }),
            Wakeup::Signers => self.open_transfers(|transfer| {
                matches!(transfer, Transfer::Approved(_) | Transfer::Signing(_))
            }),
        }
    }

    fn dependency(&self, id: &TransferId) -> String {
        let network = self.bus.read(|state| {
            let request = state.transfers.get(id).and_then(Transfer::request);
            request.map(|request| request.intent.network())
        });
        network.map_or_else(String::new, |network| network.to_string())
    }

    async fn step(
        &self,
        id: &TransferId,
        scratch: &mut TransferScratch,
    ) -> Result<Next, StepError> {
        let Some(transfer) = self.bus.read(|state| state.transfers.get(id).cloned()) else {
            return Ok(Next::Done);
        };
        // A batch member is paid by its batch's steps.
        if transfer.batch().is_some() {
            return Ok(Next::Done);
        }
        let result = self.advance(*id, &transfer, scratch).await;
        let result = self.follow_up(*id, &transfer, result, &mut scratch.watching).await;
        // A step that waits for observers would only record the same claim again.
        if let (Ok(Next::Wait(wait)), Some(attempts)) = (&result, transfer.attempts())
            && wait.reason.code() != reasons::awaiting_observers::CODE
        {
            self.withdraw_orphaned_outcome(attempts).await?;
        }
        // A raise may have been approved while the step waited for the node. Its advice would then
        // be about the old limit, such as to cancel a transfer that can now be paid.
        let fee_limit = |transfer: &Transfer| Some(transfer.request()?.fee_limit());
        if matches!(result, Ok(Next::Wait(_)))
            && self.bus.read(|state| fee_limit(state.transfers.get(id)?)) > fee_limit(&transfer)
        {
            return Ok(Next::Continue);
        }
        let next = self.keep_alert(*id, &transfer, result, &mut scratch.last_alert)?;
        // An automatic transfer has no recipient to notify.
        let payment = transfer.attempts().filter(|attempts| !attempts.request.is_automatic());
        // A reorg may have removed only a CPFP child. The recipient then remains paid.
        let unpaid = payment.filter(|attempts| {
            scratch.has_payment_left_chain
                || !attempts.complete.values().any(SignedAttempt::is_cpfp)
        });
        let undone = unpaid.and_then(|attempts| attempts.undone.as_ref());
        match (next, undone) {
            (Next::Wait(wait), Some(block)) if wait.alert.is_none() => {
                Ok(Next::Wait(undone_wait(wait, block)))
            }
            // A deferred transfer waits for its caller, so it is never overdue.
            (Next::Wait(wait), _) if !transfer.is_deferred() => {
                Ok(Next::Wait(self.alert_if_overdue(&transfer, wait)))
            }
            (next, _) => Ok(next),
        }
    }
}

impl Transfers {
    /// Creates the job. Start it on a worker to run it.
    pub fn new(
        bus: Bus,
        signers: Signers,
        checkpoints: Checkpoints,
        nodes: Arc<ChainNodes>,
        settings: TransferSettings,
    ) -> Self {
        let lookups = |network| (network, Semaphore::new(watch::MAX_LOOKUPS));
        Self {
            bus,
            signers,
            checkpoints,
            lookups: nodes.networks().into_iter().map(lookups).collect(),
            nodes,
            settings,
            planning: Mutex::default(),
            mined: MinedTransfers::default(),
            queues: liquidity::QueueCache::default(),
        }
    }

    async fn advance(
        &self,
        id: TransferId,
        transfer: &Transfer,
        scratch: &mut TransferScratch,
    ) -> Result<Next, StepError> {
        // Any attempt that was ever signed can be in a block, even one that was later replaced, so
        // check the chain before anything else.
        let on_chain = self.check_chain(id, transfer, &mut scratch.watching).await?;
        self.mined.set(id, matches!(on_chain, OnChain::Over(_)));
        scratch.observe(&on_chain);
        if let OnChain::Over(next) = on_chain {
            return Ok(next);
        }
        if let OnChain::ChildPending(pending) = on_chain {
            return self.complete_child(id, transfer, pending, scratch).await;
        }
        if let Some(next) = self.end_call_or_grant(transfer, &mut scratch.signing).await? {
            return Ok(next);
        }
        if let Some(next) = self.end_unsigned_after_deadline(id, transfer).await? {
            return Ok(next);
        }
        if let Some(next) = self.end_unfunded(id, transfer, &mut scratch.signing).await? {
            return Ok(next);
        }
        if let Some(next) = self.end_denied(transfer, &mut scratch.waiting).await? {
            return Ok(next);
        }
        if let Some(wait) = self.blocked(transfer) {
            if let Some(attempts) = transfer.attempts()
                && let Some(next) = self.dissolve_batch(id, attempts, &mut scratch.signing).await?
            {
                return Ok(next);
            }
            // A signer that was silent may abstain later.
            if transfer.request().is_some_and(TransferRequest::is_batch) {
                return Ok(Next::Wait(wait.until(after(self.bus.now(), self.settings.look_every))));
            }
            return Ok(Next::Wait(wait));
        }
        if let Some(next) = self.fund_stranded_sweep(transfer).await? {
            return Ok(next);
        }
        let replacing = self.replace_if_void(id, transfer, &on_chain, &mut scratch.signing);
        if let Some(next) = Box::pin(replacing).await? {
            return Ok(next);
        }
        match transfer {
            Transfer::Approved(request) => self.start(id, request, scratch).await,
            Transfer::Signing(attempts) => self.sign(id, attempts, scratch).await,
            Transfer::Signed(attempts) | Transfer::Broadcast(attempts)
                if self.bus.read(|state| state.is_safe(attempts.request.intent.wallet)) =>
            {
                Box::pin(self.submit_for_safe(transfer, attempts, on_chain, scratch)).await
            }
            // A CPFP child can't be submitted while the node rejects every payment.
            Transfer::Signed(attempts)
                if matches!(attempts.returns, Some(ReturnPurpose::Cpfp { .. }))
                    && matches!(on_chain, OnChain::Rejected(_)) =>
            {
                self.replace_if_stuck(id, attempts, on_chain, &mut scratch.watching).await
            }
            Transfer::Signed(attempts) => {
                Box::pin(self.submit_with_energy(id, attempts, scratch)).await
            }
            Transfer::Broadcast(attempts) => {
                self.replace_if_stuck(id, attempts, on_chain, &mut scratch.watching).await
            }
            // The `blocks` job watches confirmed transfers for reorgs.
            Transfer::Unknown
            | Transfer::PendingScreening(_)
            | Transfer::AwaitingApproval(_)
            | Transfer::Confirmed(_) => Ok(Next::Done),
            Transfer::Closed(_) => Ok(self.report_late_failure(&scratch.watching.failure)),
        }
    }

    /// Plans an approved transfer, unless its receiver, its Safe or its token's issuer now rules that
    /// out.
    async fn start(
        &self,
        id: TransferId,
        request: &TransferRequest,
        scratch: &mut TransferScratch,
    ) -> Result<Next, StepError> {
        if let Some(next) = self.yield_to_refill(request, &mut scratch.waiting) {
            return Ok(next);
        }
        let is_wanted = self.bus.read(|state| {
            request
                .submits()
                .map_or(Ok(()), |call| strongroom_domain::check_submission(state, call))?;
            check_receiving_wallet(state, request)
        });
        if let Err(refusal) = is_wanted {
            return self.fail(id, refusal.reason, Vec::new()).await;
        }
        match self.bus.read(|state| check_issuer_freeze(state, request)) {
            Ok(()) => self.plan(id, request, scratch).await,
            // Otherwise it would occupy the fee budget for as long as the freeze lasts.
            Err(refusal) if request.is_automatic() => {
                self.fail(id, refusal.reason, Vec::new()).await
            }
            Err(refusal) => Ok(self.alert(refusal.reason, Role::Initiator)),
        }
    }

    fn open_transfers(&self, filter: impl Fn(&Transfer) -> bool) -> Vec<TransferId> {
        self.bus.read(|state| {
            let open = state.open_transfers.iter().copied();
            let is_wanted = |transfer: &Transfer| transfer.batch().is_none() && filter(transfer);
            open.filter(|id| state.transfers.get(id).is_some_and(is_wanted)).collect()
        })
    }

    /// Returns the wait for the end of a freeze, an overdraft or a dispute that stops the attempt.
    fn frozen_or_unfunded(
        &self,
        request: &TransferRequest,
        returns: Option<ReturnPurpose>,
    ) -> Option<StateReason> {
        if let Err(refusal) = self.bus.read(|state| check_request_frozen(state, request, returns)) {
            let frozen = reasons::transfer_frozen(refusal.reason);
            return Some(StateReason::new(frozen).alert(Role::Initiator));
        }
        let refusal = self.bus.read(|state| check_funded(state, request, returns)).err()?;
        // Only observers can end a dispute, so it shares their alert.
        if refusal.code == ErrorCode::BalanceDisputed {
            let reason = refusal.reason.clone();
            let wait = StateReason { reason, ..wait_for_observers(refusal) };
            return Some(wait.until(after(self.bus.now(), SHORT_WAIT)));
        }
        let reason = if refusal.code == ErrorCode::AccountOverdraft {
            reasons::transfer_unfunded(refusal.reason)
        } else {
            refusal.reason
        };
        Some(self.wait(self.settings.look_every, reason).alert(Role::Initiator))
    }

    /// Returns the wait for a screening result that has become too old or is no longer clear. A
    /// batch waits for its members' results. A cancellation needs none.
    fn uncleared(
        &self,
        request: &TransferRequest,
        returns: Option<ReturnPurpose>,
    ) -> Option<StateReason> {
        if returns == Some(ReturnPurpose::Cancellation) || request.is_internal() {
            return None;
        }
        let members = request.withdrawals().iter().map(|withdrawal| withdrawal.transfer);
        let now = self.bus.now();
        let reason = self.bus.read(|state| {
            let waiting =
                |id| screening_status(state, &ScreeningSubject::Transfer(id), now).ok()?.waiting();
            members.chain([request.intent.transfer]).find_map(waiting)
        })?;
        Some(self.wait(SHORT_WAIT, reason))
    }

    /// Returns the wait for whatever must end before signatures may be requested. Signers enforce
    /// the same conditions themselves.
    fn blocked(&self, transfer: &Transfer) -> Option<StateReason> {
        let needs_signers = matches!(transfer, Transfer::Approved(_) | Transfer::Signing(_));
        let request = transfer.request().filter(|_| needs_signers)?;
        if request.deferred {
            return Some(StateReason::new(strongroom_domain::reasons::transfer_signing_deferred()));
        }
        // The next attempt of a canceled transfer is a cancellation, whatever the current one is.
        let returns = transfer.attempts().and_then(|attempts| {
            let is_canceled = self.bus.read(|state| needs_cancellation(state, attempts));
            is_canceled.then_some(ReturnPurpose::Cancellation).or(attempts.returns)
        });
        if let Some(wait) =
            self.frozen_or_unfunded(request, returns).or_else(|| self.uncleared(request, returns))
        {
            return Some(wait);
        }
        // The wallet still counts the funds in the replaced blocks, so a plan could select them.
        if transfer.attempts().is_none()
            && let Some(wait) = self.wait_for_disputed_funds(&request.intent)
        {
            return Some(wait);
        }
        let is_locked = |end: &Timestamp| request.delay_s > 0 && self.bus.now() < *end;
        if let Some(end) = request.released_at().filter(is_locked) {
            return Some(StateReason::new(reasons::awaiting_time_lock(end)).until(end));
        }
        if transfer.attempts().is_some() {
            return None;
        }
        if let Err(refusal) = self.bus.read(|state| check_clients_covered(state, request)) {
            return Some(
                self.wait(self.settings.look_every, refusal.reason).alert(Role::Initiator),
            );
        }
        self.over_fee_budget(request)
    }

    /// Returns the wait for room in the daily budget for withdrawal fees. A network's withdrawals
    /// share its alert.
    fn over_fee_budget(&self, request: &TransferRequest) -> Option<StateReason> {
        let (network, now) = (request.intent.network(), self.bus.now());
        let checked = self.bus.read(|state| check_withdrawal_fees(state, network, [request], now));
        let wait = self.wait(SHORT_WAIT, checked.err()?.reason);
        Some(wait.alert(Role::Initiator).shared(format!("the withdrawal fees on {network}")))
    }

    /// Executes a command, or waits if it needs observers' attestations first. The next step reads
    /// the new state.
    async fn execute(&self, command: Command) -> Result<Next, StepError> {
        if let Some(refusal) = self.bus.claim(&command).await? {
            return Ok(Next::Wait(wait_for_observers(refusal)));
        }
        match self.bus.record(command).await {
            Ok(_) => Ok(Next::Continue),
            Err(CommandError::Refused(refusal)) if refusal.code == ErrorCode::ObserversMissing => {
                Ok(Next::Wait(wait_for_observers(refusal)))
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Waits at most `delay` for something that resolves without the server.
    fn wait(&self, delay: Duration, reason: Reason) -> StateReason {
        StateReason::new(reason).until(after(self.bus.now(), delay))
    }

    /// Waits with an alert, and periodically rechecks the cause.
    fn alert(&self, reason: Reason, role: Role) -> Next {
        Next::Wait(self.wait(self.settings.look_every, reason).alert(role))
    }

    fn node(&self, network: Network) -> Result<&dyn ChainNode, StepError> {
        Ok(self.nodes.node(network).ok_or_else(|| no_node(network))?.as_ref())
    }

    /// Returns the last tip that the `blocks` job saw. Fails while the node is behind, because it
    /// would lack our transactions and their inputs, and so reject them.
    fn tip(&self, network: Network) -> Result<BlockRef, StepError> {
        let unknown = || {
            let reason = reasons::node_tip_unknown(network);
            StepError::Unavailable(reason)
        };
        self.nodes.last_tip(network).ok_or_else(unknown)
    }
}

/// Extends a wait with an alert that a reorg has reverted the transfer, and that the recipient must
/// be notified.
fn undone_wait(wait: StateReason, block: &BlockRef) -> StateReason {
    let BlockRef { height, hash } = block;
    let reason = reasons::confirmation_reverted(hash, *height, wait.reason);
    StateReason { reason, ..wait }.alert(Role::Initiator)
}

/// Waits until a quorum decides whether a quarantined key is used again.
fn wait_for_key(refusal: &Refusal) -> Next {
    Next::Wait(
        StateReason::new(reasons::transfer_key_unusable(&refusal.reason)).alert(Role::Initiator),
    )
}
