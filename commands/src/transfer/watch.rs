//! Looks for a transfer's signed transactions (its *attempts*, such as the original and its fee
//! bumps) on chain, and records the outcome once one is confirmed.
//!
//! Any attempt may be included, even one that was replaced. Attempts conflict with each other, so
//! rebroadcasting, signing and replacing them is safe wherever they are, and none of that depends on
//! a lookup. A step therefore has three phases:
//!
//! 1. A brief lookup (`locate`). If it finds nothing or fails, the attempts are rebroadcast
//!    (`rebroadcast`).
//! 2. The transfer's next action.
//! 3. If the transfer has to wait anyway and isn't accounted for, a full search (`follow_up`).
//!
//! `Watching` caches the node's responses to avoid needless requests.

mod claimed;
mod follow_up;
mod locate;
mod rebroadcast;

pub(super) use locate::brief_status;

use self::{
    claimed::ClaimedOutcome,
    locate::{Lookup, Tracking},
};
use super::{
    SHORT_WAIT, Transfers,
    cpfp::{PendingChild, RelayedChildren},
    escalate::Stall,
    failure::FailureCache,
    submit::{Transaction, searchable, submit},
};
use crate::worker::{Next, StateReason, StepError};
use crate::{chain_nodes::no_node, reasons};
use std::time::Duration;
use strongroom_chains::{WalletContext, family};
use strongroom_domain::{
    Amount, Command, Refusal, TransferId, WalletId, bookable_fee,
    deposit::BlockRef,
    governance::Role,
    transfer::{Attempts, CanceledOnChain, Confirmed, ReturnPurpose, SignedAttempt, Transfer},
    wallet::Utxo,
};
use strongroom_rpc::{
    BroadcastRejection, ChainNode, Inclusion, LosingAttempts, RejectionReason, TransactionStatus,
};
use tokio::{sync::Semaphore, time::Instant};

/// A transaction that waits for this many blocks is replaced, even before
/// [`super::TransferSettings::stuck_after`] is over.
const STUCK_AFTER_BLOCKS: u64 = 3;

/// For every this many blocks that a transaction has waited, the interval between lookups grows by
/// one block.
const BLOCKS_PER_BACKOFF: u64 = 20;

/// The maximum number of concurrent transaction lookups per network.
pub(super) const MAX_LOOKUPS: usize = 16;

/// How long a rejection counts after the node last repeated it. The node stops once the attempt has
/// expired. By then the cause may have been fixed, so another attempt is signed.
const REJECTION_LIFETIME: Duration = Duration::from_hours(1);

/// A transfer's in-memory state about its transactions on chain.
#[derive(Default)]
pub(super) struct Watching {
    pub(super) tracking: Tracking,
    /// The first height at which an attempt can be confirmed.
    confirmed_height: u64,
    /// The tip at which an attempt was last seen in the mempool, and when.
    in_mempool: Option<(BlockRef, Instant)>,
    /// When the newest signed attempt was first seen, and at which height.
    wait_start: Option<WaitStart>,
    /// The node's last rejection for a reason other than expiry.
    last_rejection: Option<RememberedRejection>,
    /// The CPFP child that the node rejected in the last rebroadcast, and why.
    pub(super) rejected_child: Option<(u32, BroadcastRejection)>,
    /// The last of the CPFP children that the node accepted in that rebroadcast.
    pub(super) accepted_child: Option<u32>,
    pub(super) failure: FailureCache,
    /// Set while the current attempt is stuck although it pays the market fee and is next in line.
    pub(super) stall: Option<Stall>,
    /// How often our Lightning node was found to have given up on a payment that it had accepted.
    pub(super) failed_deliveries: u32,
    /// The outcome that awaits observers.
    claimed: Option<Box<ClaimedOutcome>>,
}

struct RememberedRejection {
    attempt: u32,
    /// The transfer's max fee at the time. If it is raised, another attempt may be accepted, so the
    /// rejection is discarded.
    max_fee: Amount,
    rejection: BroadcastRejection,
    /// Whether the node rejected the previous attempt for the same reason.
    is_repeated: bool,
    /// When the node last rejected it.
    time: Instant,
}

struct WaitStart {
    attempts: usize,
    time: Instant,
    height: u64,
}

impl Watching {
    /// Records that a new transaction was broadcast, so its wait for inclusion starts now.
    pub(super) fn submitted(&mut self, tip: BlockRef) {
        self.seen_in_mempool(tip);
        self.wait_start = None;
        self.last_rejection = None;
        self.rejected_child = None;
        self.accepted_child = None;
    }

    /// Notes that the mempool has an attempt. Rejections still count, because it may be an earlier
    /// attempt while the node rejects the newest.
    fn seen_in_mempool(&mut self, tip: BlockRef) {
        self.in_mempool = Some((tip, Instant::now()));
    }

    /// Makes the next step look up the attempts again. Returns whether one was thought to be in the
    /// mempool.
    pub(super) fn forget_mempool(&mut self) -> bool {
        self.in_mempool.take().is_some()
    }

    /// Returns the rejection if the node has rejected this payment and the previous attempt for the
    /// same reason, so that signing another would be pointless. Cancellations continue regardless,
    /// because nothing else ends their transfer.
    pub(super) fn rejected_again(
        &mut self,
        attempts: &Attempts,
        rejection: &BroadcastRejection,
    ) -> Option<BroadcastRejection> {
        let attempt = attempts.current.attempt;
        let max_fee = attempts.request.fee_limit();
        self.last_rejection =
            remember_rejection(self.last_rejection.take(), attempt, max_fee, rejection);
        let last = self.last_rejection.as_ref().filter(|last| last.is_repeated);
        let last = last.filter(|last| last.attempt == attempt && attempts.returns.is_none());
        last.map(|last| last.rejection.clone())
    }

    /// Returns whether too few blocks have passed since the lookup at `seen_at` for another. On a
    /// fast chain, a fee spike would otherwise cost a request per second for each waiting
    /// transaction.
    fn backs_off(&self, seen_at: u64, tip: u64) -> bool {
        let start = self.wait_start.as_ref().map_or(seen_at, |wait_start| wait_start.height);
        tip.saturating_sub(seen_at) < seen_at.saturating_sub(start) / BLOCKS_PER_BACKOFF
    }
}

/// Updates the remembered rejection. An attempt can expire after it was rejected, which adds no
/// information.
fn remember_rejection(
    last: Option<RememberedRejection>,
    attempt: u32,
    max_fee: Amount,
    rejection: &BroadcastRejection,
) -> Option<RememberedRejection> {
    let last =
        last.filter(|last| last.max_fee == max_fee && last.time.elapsed() < REJECTION_LIFETIME);
    if !matches!(
        rejection.reason,
        RejectionReason::FeeTooLow | RejectionReason::InsufficientFunds | RejectionReason::Invalid
    ) {
        return last;
    }
    let is_repeated = last.is_some_and(|last| {
        let is_same = last.rejection.reason == rejection.reason;
        is_same && (last.is_repeated || last.attempt < attempt)
    });
    let rejection = rejection.clone();
    Some(RememberedRejection { attempt, max_fee, rejection, is_repeated, time: Instant::now() })
}

/// The on-chain status of a transfer's signed attempts.
pub(super) enum OnChain {
    /// An attempt has determined the transfer's outcome, or soon will, so the step ends.
    Over(Next),
    /// A payment is confirmed, but its CPFP child is in no block.
    ChildPending(PendingChild),
    /// Nothing was submitted yet.
    NotSubmitted,
    /// An attempt is waiting for inclusion.
    InMempool { tip: u64 },
    /// The node no longer accepts any attempt.
    Rejected(BroadcastRejection),
    /// No attempt was located, accepted or rejected, for this reason.
    Unknown(StepError),
}

/// An attempt that has enough confirmations.
struct ConfirmedAttempt<'a> {
    attempt: &'a SignedAttempt,
    transaction: Transaction,
    block: Inclusion,
}

impl ConfirmedAttempt<'_> {
    fn number(&self) -> u32 {
        self.attempt.authorized.attempt
    }

    /// Returns the fee that the transaction actually paid.
    fn cost(&self) -> Amount {
        self.block.cost.unwrap_or(self.attempt.authorized.fee)
    }
}

/// The on-chain status of one transaction.
#[derive(Clone, PartialEq, Eq, Debug)]
enum Finality {
    Confirmed(Inclusion),
    /// It is in a block, and can be confirmed at this height.
    InBlock {
        confirmed_height: u64,
    },
    InMempool,
    Missing,
}

/// Classifies a node's status. A transaction is confirmed once it has `required` confirmations.
fn finality(status: TransactionStatus, required: u32) -> Finality {
    match status {
        TransactionStatus::Unknown => Finality::Missing,
        TransactionStatus::InMempool => Finality::InMempool,
        TransactionStatus::InBlock(block) if block.confirmations < u64::from(required) => {
            let more = u64::from(required).saturating_sub(1);
            Finality::InBlock { confirmed_height: block.at.height.saturating_add(more) }
        }
        TransactionStatus::InBlock(block) => Finality::Confirmed(block),
    }
}

impl Transfers {
    /// Locates the attempts that may have been broadcast, and rebroadcasts them if that fails.
    pub(super) async fn check_chain(
        &self,
        id: TransferId,
        transfer: &Transfer,
        watching: &mut Watching,
    ) -> Result<OnChain, StepError> {
        let Some(attempts) = transfer.attempts() else { return Ok(OnChain::NotSubmitted) };
        if let Some(next) = self.book_claimed(id, watching).await? {
            return Ok(OnChain::Over(next));
        }
        // Skip the current attempt if the next step, `submit`, has yet to broadcast it. Anyone can
        // submit a Safe's.
        let is_safe = self.bus.read(|state| state.is_safe(attempts.request.intent.wallet));
        let is_signed = matches!(transfer, Transfer::Signed(_)) && !self.lacks_signatures(id);
        let unsubmitted = (is_signed && !is_safe).then_some(attempts.current.attempt);
        let submitted = attempts.complete.values();
        let submitted = submitted.filter(|signed| Some(signed.authorized.attempt) != unsubmitted);
        let (cpfp_children, submitted): (Vec<_>, Vec<_>) =
            submitted.partition(|signed| signed.is_cpfp());
        if submitted.is_empty() {
            watching.tracking.needs_search = true;
            return Ok(OnChain::NotSubmitted);
        }
        let network = attempts.request.intent.network();
        let Some(chain_look) = self.chain_look(id, attempts)? else {
            let reason = reasons::confirmations_not_configured(network);
            let wait = StateReason::new(reason).alert(Role::Compliance);
            return Ok(OnChain::Over(Next::Wait(wait)));
        };
        let tip = chain_look.tip.clone();
        // An attempt is in a block, but can't be confirmed yet.
        if tip.height < watching.confirmed_height
            && chain_look.is_still_included(&mut watching.tracking).await
        {
            return Ok(OnChain::Over(self.in_block(chain_look.node, attempts, watching).await));
        }
        if is_safe {
            return Box::pin(chain_look.find_execution(&submitted, watching)).await;
        }
        // Development chains mine on demand, so the next block may never come.
        let is_public_chain = network.has_public_chain();
        if let Some((seen_at, time)) = &watching.in_mempool
            && (*seen_at == tip
                || (is_public_chain && watching.backs_off(seen_at.height, tip.height)))
            && time.elapsed() < self.settings.look_every
        {
            return Ok(OnChain::InMempool { tip: tip.height });
        }
        let is_broadcast = matches!(transfer, Transfer::Broadcast(_));
        Box::pin(chain_look.run(&submitted, &cpfp_children, is_broadcast, watching)).await
    }

    /// Prepares a pass of lookups. Returns `None` if the policy sets no confirmations.
    fn chain_look<'a>(
        &'a self,
        id: TransferId,
        attempts: &'a Attempts,
    ) -> Result<Option<AttemptLookup<'a>>, StepError> {
        let network = attempts.request.intent.network();
        let node = self.node(network)?;
        let lookups = self.lookups.get(&network).ok_or_else(|| no_node(network))?;
        let tip = self.tip(network)?;
        let depths = self.bus.read(|state| {
            let policy = &state.governance.in_force().ok()?.policy;
            Some((policy.confirmations.get(&network).copied()?, policy.finalized_after(network)))
        });
        let Some((required, finalized)) = depths else { return Ok(None) };
        Ok(Some(AttemptLookup {
            transfers: self,
            node,
            lookups,
            id,
            attempts,
            required,
            finalized,
            tip,
        }))
    }

    async fn in_block(
        &self,
        node: &dyn ChainNode,
        attempts: &Attempts,
        watching: &mut Watching,
    ) -> Next {
        if let Some(next) = self.failed_in_block(node, attempts, &mut watching.failure).await {
            return next;
        }
        let height = watching.confirmed_height;
        if attempts.returns == Some(ReturnPurpose::Cancellation) {
            let reason = reasons::awaiting_cancellation_outcome(height);
            return Next::Wait(self.wait(self.settings.look_every, reason).block(height));
        }
        Next::Wait(self.await_confirmations(height))
    }

    fn await_confirmations(&self, confirmed_height: u64) -> StateReason {
        let reason = reasons::awaiting_confirmations(confirmed_height);
        self.wait(self.settings.look_every, reason).block(confirmed_height)
    }

    /// Returns whether the newest attempt has waited too long for inclusion.
    pub(super) fn is_stuck(&self, tip: u64, watching: &Watching) -> bool {
        watching.wait_start.as_ref().is_some_and(|wait_start| {
            wait_start.time.elapsed() >= self.settings.stuck_after
                || tip.saturating_sub(wait_start.height) >= STUCK_AFTER_BLOCKS
        })
    }
}

/// One pass of lookups for all of a transfer's attempts.
struct AttemptLookup<'a> {
    transfers: &'a Transfers,
    node: &'a dyn ChainNode,
    lookups: &'a Semaphore,
    id: TransferId,
    attempts: &'a Attempts,
    /// The number of confirmations at which a payment is confirmed.
    required: u32,
    /// The number of confirmations after which no reorg is expected.
    finalized: u32,
    tip: BlockRef,
}

impl AttemptLookup<'_> {
    async fn run(
        &self,
        submitted: &[&SignedAttempt],
        cpfp_children: &[&SignedAttempt],
        is_broadcast: bool,
        watching: &mut Watching,
    ) -> Result<OnChain, StepError> {
        // A new signed attempt has its own time to get into a block.
        let count = self.attempts.complete.len();
        if watching.wait_start.as_ref().is_none_or(|wait_start| wait_start.attempts != count) {
            let time = Instant::now();
            let height = self.tip.height;
            watching.wait_start = Some(WaitStart { attempts: count, time, height });
        }
        watching.in_mempool = None;
        // Unless attempts conflict, a new one is safe only if no earlier one has paid. And a
        // Lightning node retries a payment that is submitted again.
        let has_own_node = self.attempts.request.intent.network().has_own_node();
        let lookup = if let Some(completed) = self.completed_by_gate(submitted) {
            Ok(completed)
        } else if has_own_node || (!is_broadcast && self.relies_on_expiry()) {
            let _permit = self.lookups.acquire().await;
            Ok(self.look_up(submitted, None).await?)
        } else {
            self.look_up_briefly(submitted, &mut watching.tracking).await
        };
        let on_chain = if let Ok(Lookup::Found(attempt, status)) = lookup {
            if is_broadcast && status == TransactionStatus::InMempool {
                self.restore_replacement(attempt, watching).await;
            }
            self.found(attempt, status, watching).await?
        } else {
            let has_failed = has_own_node && !self.attempts.request.is_automatic();
            watching.failed_deliveries =
                watching.failed_deliveries.saturating_add(has_failed.into());
            self.recover(submitted, &lookup, watching).await?
        };
        // The node may have lost the child. If it rejects them all, the parent can still confirm.
        if matches!(on_chain, OnChain::InMempool { .. }) && !self.attempts.is_cancellation_decided()
        {
            let payments = submitted.iter().map(|signed| signed.authorized.attempt).collect();
            match self.submit_children(payments, cpfp_children, watching).await {
                Ok(RelayedChildren { accepted, rejected }) => {
                    (watching.accepted_child, watching.rejected_child) = (accepted, rejected);
                }
                Err(error) => {
                    tracing::warn!(transfer = %self.id, ?error, "can't rebroadcast a CPFP child");
                }
            }
        }
        Ok(on_chain)
    }

    /// Looks up a Safe's attempts, which are either in a block or nowhere.
    async fn find_execution(
        &self,
        signed: &[&SignedAttempt],
        watching: &mut Watching,
    ) -> Result<OnChain, StepError> {
        for attempt in signed.iter().rev() {
            match self.node.attempt_status(attempt, 0).await {
                Ok(TransactionStatus::Unknown) => {}
                Ok(status) => return self.found(attempt, status, watching).await,
                // Signing a cancellation needs no node.
                Err(error) => return Ok(OnChain::Unknown(error.into())),
            }
        }
        watching.tracking.needs_search = self.attempts.signed.is_none();
        Ok(OnChain::NotSubmitted)
    }

    /// Returns the attempt whose completion the log has from a Lightning gate. That still counts if
    /// the gate has been replaced since.
    fn completed_by_gate<'a>(&self, submitted: &[&'a SignedAttempt]) -> Option<Lookup<'a>> {
        self.transfers.bus.read(|state| {
            let (instruction, at, cost) = state.reconciliation.gates.completion(self.id)?;
            let mut attempts = submitted.iter().copied();
            let attempt = attempts.find(|attempt| attempt.signed.transaction == *instruction)?;
            let inclusion = Inclusion {
                at: at.clone(),
                confirmations: 1,
                succeeded: true,
                cost: Some(cost),
                executed_in: None,
            };
            Some(Lookup::Found(attempt, TransactionStatus::InBlock(inclusion)))
        })
    }

    /// Handles an attempt that the node has, in its mempool or in a block.
    async fn found(
        &self,
        attempt: &SignedAttempt,
        status: TransactionStatus,
        watching: &mut Watching,
    ) -> Result<OnChain, StepError> {
        watching.tracking.located(attempt, &status, &self.tip);
        watching.failure.observe(attempt, &status);
        match self.classify(attempt, status) {
            Finality::Confirmed(block) => {
                watching.confirmed_height = 0;
                if self.attempts.request.intent.network().has_own_node()
                    && self.completed_by_gate(&[attempt]).is_none()
                {
                    let wait = self.transfers.wait(SHORT_WAIT, reasons::awaiting_gate_event());
                    return Ok(OnChain::Over(Next::Wait(wait)));
                }
                if let Some(pending) = self.pending_child(attempt, watching).await? {
                    return Ok(pending);
                }
                let transaction = self.transaction(attempt, watching);
                let losers = self
                    .transfers
                    .bus
                    .read(|state| LosingAttempts::new(state, self.attempts, attempt))?;
                let mut outcome = ConfirmedAttempt { attempt, transaction, block };
                let Some(fee) = losers.total_fee(self.node, outcome.cost()).await? else {
                    let wait = self.transfers.wait(SHORT_WAIT, reasons::awaiting_losing_attempts());
                    return Ok(OnChain::Over(Next::Wait(wait)));
                };
                outcome.block.cost = Some(fee);
                self.record_outcome(&outcome, watching).await.map(OnChain::Over)
            }
            Finality::InBlock { confirmed_height: height } => {
                watching.confirmed_height = height;
                // If it seems to be pending again, a lagging replica is no reason for a fee bump.
                watching.wait_start = None;
                Ok(OnChain::Over(self.transfers.in_block(self.node, self.attempts, watching).await))
            }
            Finality::InMempool | Finality::Missing => {
                watching.seen_in_mempool(self.tip.clone());
                Ok(OnChain::InMempool { tip: self.tip.height })
            }
        }
    }

    /// Submits the `children` of any of `parents`, newest first, until the node has one. Then does
    /// the same with that one's children, and so on.
    async fn submit_children(
        &self,
        mut parents: Vec<u32>,
        children: &[&SignedAttempt],
        watching: &mut Watching,
    ) -> Result<RelayedChildren, StepError> {
        let mut relayed = RelayedChildren::default();
        while !parents.is_empty() {
            let generation: Vec<_> = std::mem::take(&mut parents)
                .into_iter()
                .flat_map(|parent| self.attempts.cpfp_children(parent))
                .map(|child| child.authorized.attempt)
                .collect();
            for child in children.iter().rev() {
                let number = child.authorized.attempt;
                if !generation.contains(&number) || self.is_withheld(child) {
                    continue;
                }
                let Some(rejection) = submit(self.node, &self.transaction(child, watching)).await?
                else {
                    relayed = RelayedChildren { accepted: Some(number), rejected: None };
                    parents.push(number);
                    break;
                };
                relayed.rejected.get_or_insert((number, rejection));
            }
        }
        Ok(relayed)
    }

    fn transaction(&self, attempt: &SignedAttempt, watching: &mut Watching) -> Transaction {
        searchable(&attempt.signed, self.tip.height, watching)
    }

    async fn status(
        &self,
        attempt: &SignedAttempt,
        watching: &mut Watching,
    ) -> Result<(Finality, Transaction), StepError> {
        let transaction = self.transaction(attempt, watching);
        let node_status = self.node.status(&transaction.signed.id, transaction.search_from).await?;
        Ok((self.classify(attempt, node_status), transaction))
    }

    fn classify(&self, attempt: &SignedAttempt, node_status: TransactionStatus) -> Finality {
        // The funds of a canceled or reverted payment can be spent again immediately, so that
        // outcome must be finalized first.
        let gives_back = attempt.returns == Some(ReturnPurpose::Cancellation)
            || matches!(&node_status, TransactionStatus::InBlock(block) if !block.succeeded);
        let required = if gives_back { self.finalized } else { self.required };
        finality(node_status, required)
    }

    async fn record_outcome(
        &self,
        outcome: &ConfirmedAttempt<'_>,
        watching: &mut Watching,
    ) -> Result<Next, StepError> {
        let id = self.id;
        let transaction = &outcome.transaction.signed.id;
        let command = if outcome.attempt.returns == Some(ReturnPurpose::Cancellation) {
            // It pays no third party, so it doesn't matter whether it succeeded.
            let canceled_on_chain = CanceledOnChain {
                attempt: outcome.number(),
                transaction: transaction.clone(),
                block: outcome.block.at.clone(),
                fee: self.bookable(outcome.cost()),
            };
            let change = self.change(self.attempts.request.intent.wallet, &outcome.transaction)?;
            Command::ConfirmCancellation { transfer: id, canceled_on_chain, change }
        } else if outcome.block.succeeded {
            let request = &self.attempts.request;
            // Nothing else could end a call that took unapproved tokens, so its alert lasts for
            // `finalized_after` blocks, and then reconciliation takes over.
            if request.is_call()
                && outcome.block.confirmations
                    < u64::from(self.required.saturating_add(self.finalized))
                && let Some(alert) = self
                    .transfers
                    .check_taken(&request.intent, transaction, &outcome.block.at)
                    .await?
            {
                return Ok(alert);
            }
            let Some(command) = self.confirm_command(outcome, watching).await? else {
                let reason = reasons::awaiting_cpfp_child();
                let look_every = self.transfers.settings.look_every;
                return Ok(Next::Wait(self.transfers.wait(look_every, reason)));
            };
            command
        } else {
            let cost = outcome.cost();
            Command::FailTransferOnChain {
                transfer: id,
                attempt: outcome.number(),
                block: outcome.block.at.clone(),
                fee: self.bookable(cost),
                reason: watching
                    .failure
                    .finalize(self.node, self.attempts, transaction, cost)
                    .await,
            }
        };
        tracing::info!(transfer = %id, transaction = transaction.as_str(), "recording the outcome");
        Box::pin(self.transfers.book_outcome(self.attempts, command, watching)).await
    }

    /// Rebroadcasts a confirmed payment's CPFP children. Returns `None` if it has none, or if a whole
    /// package is confirmed.
    async fn pending_child(
        &self,
        payment: &SignedAttempt,
        watching: &mut Watching,
    ) -> Result<Option<OnChain>, StepError> {
        let signed: Vec<_> = self.attempts.complete.values().collect();
        let mut mined = payment.authorized.attempt;
        let mut wait = None;
        'generations: loop {
            let children: Vec<_> = self.attempts.cpfp_children(mined).collect();
            if !self.attempts.has_child(mined) {
                return Ok(wait.map(|wait| OnChain::Over(Next::Wait(wait))));
            }
            let relayed = self.submit_children(vec![mined], &signed, watching).await?;
            for &child in children.iter().rev() {
                match self.status(child, watching).await?.0 {
                    Finality::InMempool | Finality::Missing => continue,
                    Finality::InBlock { confirmed_height } => {
                        wait = Some(self.transfers.await_confirmations(confirmed_height));
                    }
                    Finality::Confirmed(_) => {}
                }
                mined = child.authorized.attempt;
                continue 'generations;
            }
            let pending = PendingChild { mined, relayed, tip: self.tip.height };
            return Ok(Some(OnChain::ChildPending(pending)));
        }
    }

    /// Returns the command that records a confirmed payment, or `None` while its CPFP child isn't
    /// confirmed.
    async fn confirm_command(
        &self,
        payment: &ConfirmedAttempt<'_>,
        watching: &mut Watching,
    ) -> Result<Option<Command>, StepError> {
        let mut cpfp = None;
        let mut children: Vec<_> = self.attempts.complete.values().collect();
        children.retain(|last| {
            last.is_cpfp()
                && self.attempts.completes_package(payment.number(), last.authorized.attempt)
        });
        // Children's fees are part of the payment's cost, so the payment waits until the last one
        // is confirmed.
        for &attempt in children.iter().rev() {
            if let (Finality::Confirmed(block), transaction) =
                self.status(attempt, watching).await?
            {
                cpfp = Some(ConfirmedAttempt { attempt, transaction, block });
                break;
            }
        }
        if cpfp.is_none() && !children.is_empty() {
            return Ok(None);
        }
        let mut fee = match &cpfp {
            Some(last) => self.attempts.package_fee(last.number())?,
            None => payment.cost(),
        };
        // A channel's peer can insist on a higher fee for closing it. The rest becomes a
        // discrepancy.
        if self.attempts.request.intent.network().has_own_node() {
            fee = fee.min(payment.attempt.authorized.fee);
        }
        let paid = self.attempts.request.intent.amount_after_fee(payment.attempt.authorized.fee);
        // Each child spends its parent's change, so only the last one's is left. Its block is also
        // the first that a reorg removes.
        let last = cpfp.as_ref().unwrap_or(payment);
        let confirmed = Confirmed {
            attempt: payment.number(),
            cpfp: cpfp.as_ref().map(ConfirmedAttempt::number),
            transaction: payment.transaction.signed.id.clone(),
            executed_in: payment.block.executed_in.clone(),
            vout: self.own_output_number(&payment.transaction)?,
            block: last.block.at.clone(),
            paid: paid?,
            fee: self.bookable(fee),
        };
        let change = self.change(self.attempts.request.intent.wallet, &last.transaction)?;
        Ok(Some(Command::ConfirmTransfer { transfer: self.id, confirmed, change }))
    }

    fn bookable(&self, fee: Amount) -> Amount {
        self.transfers.bus.read(|state| bookable_fee(state, self.id, fee))
    }

    /// Returns the outputs that pay a wallet's change address.
    fn change(&self, to: WalletId, transaction: &Transaction) -> Result<Vec<Utxo>, StepError> {
        let family = family(self.attempts.request.intent.network())?;
        let change = self.transfers.bus.read(|state| {
            let wallet = WalletContext::from_state(state, to)?;
            Ok::<_, Refusal>(family.change(&wallet, &transaction.signed.raw))
        });
        Ok(change??)
    }

    /// Returns the index of the output that pays another of our wallets.
    fn own_output_number(&self, transaction: &Transaction) -> Result<u32, StepError> {
        let request = &self.attempts.request;
        let Some(to) = request.kind.receiver().filter(|_| !request.is_all_change()) else {
            return Ok(0);
        };
        let utxos = self.change(to, transaction)?;
        Ok(utxos.first().map_or(0, |utxo| utxo.outpoint.vout))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn in_block(confirmations: u64, succeeded: bool) -> Inclusion {
        let at = BlockRef { height: 100, hash: "01".repeat(32).into() };
        Inclusion { at, confirmations, succeeded, cost: None, executed_in: None }
    }

    #[test]
    fn the_same_rejection_of_two_attempts_is_repeated() {
        use RejectionReason::{Expired, FeeTooLow, Invalid};
        let is_repeated = |rejections: &[(u32, u128, RejectionReason)]| {
            let last = rejections.iter().fold(None, |last, (attempt, max_fee, reason)| {
                let rejection = BroadcastRejection { reason: *reason, message: String::new() };
                remember_rejection(last, *attempt, Amount::new(*max_fee), &rejection)
            });
            last.is_some_and(|last| last.is_repeated)
        };
        assert!(is_repeated(&[(1, 9, Invalid), (1, 9, Expired), (2, 9, Invalid), (2, 9, Expired)]));
        assert!(is_repeated(&[(1, 9, FeeTooLow), (2, 9, FeeTooLow), (2, 9, FeeTooLow)]));
        for once in [
            &[(1, 9, Invalid), (1, 9, Invalid)],
            &[(1, 9, Expired), (2, 9, Expired)],
            &[(1, 9, FeeTooLow), (2, 9, Invalid)],
            &[(1, 9, FeeTooLow), (2, 10, FeeTooLow)],
        ] {
            assert!(!is_repeated(once), "{once:?}");
        }
    }

    /// The wallet may since have received the funds that it lacked.
    #[tokio::test(start_paused = true)]
    async fn a_rejection_is_forgotten_an_hour_after_it_expired() {
        use RejectionReason::{Expired, InsufficientFunds};
        let add = |last: Option<RememberedRejection>, attempt: u32, reason: RejectionReason| {
            let rejection = BroadcastRejection { reason, message: String::new() };
            remember_rejection(last, attempt, Amount::new(9), &rejection)
        };
        let last = add(add(None, 1, InsufficientFunds), 2, InsufficientFunds);
        let last = add(last, 2, Expired);
        assert!(last.as_ref().is_some_and(|last| last.is_repeated));
        tokio::time::advance(REJECTION_LIFETIME).await;
        assert!(add(last, 2, Expired).is_none());
    }

    #[test]
    fn only_a_new_transaction_in_the_mempool_ends_a_rejection() {
        let reason = RejectionReason::FeeTooLow;
        let message = String::new();
        let last =
            remember_rejection(None, 2, Amount::new(9), &BroadcastRejection { reason, message });
        let mut watching = Watching { last_rejection: last, ..Watching::default() };
        let tip = in_block(1, true).at;
        watching.seen_in_mempool(tip.clone());
        assert!(watching.last_rejection.is_some());
        watching.submitted(tip);
        assert!(watching.last_rejection.is_none());
    }

    #[test]
    fn lookups_become_rarer_while_a_transaction_waits() {
        let wait_start = Some(WaitStart { attempts: 1, time: Instant::now(), height: 100 });
        let watching = Watching { wait_start, ..Watching::default() };
        assert!(!watching.backs_off(139, 140));
        assert!(watching.backs_off(1_100, 1_149));
        assert!(!watching.backs_off(1_100, 1_150));
    }

    #[test]
    fn a_transaction_is_confirmed_only_with_the_required_confirmations() {
        assert_eq!(finality(TransactionStatus::Unknown, 1), Finality::Missing);
        assert_eq!(finality(TransactionStatus::InMempool, 1), Finality::InMempool);
        for succeeded in [true, false] {
            for (required, confirmations) in [(1, 1), (6, 6), (6, 7)] {
                let block = in_block(confirmations, succeeded);
                let node_status = TransactionStatus::InBlock(block.clone());
                assert_eq!(finality(node_status, required), Finality::Confirmed(block));
            }
            // A transaction that reverted in a block that may still be reorged hasn't failed yet.
            let block = TransactionStatus::InBlock(in_block(5, succeeded));
            assert_eq!(finality(block, 6), Finality::InBlock { confirmed_height: 105 });
        }
    }
}
