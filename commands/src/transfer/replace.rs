//! Replaces a transaction that doesn't get confirmed.
//!
//! A signed transaction can't be recalled, so every replacement is another attempt of the same
//! transfer, and at most one payment takes effect. An attempt's `returns` gives its kind: `None` is
//! the same payment again, usually as a fee bump (RBF). A cancellation rules out the payment, and a
//! CPFP child pays for its parent. Those two pay no third party: everything except the fee returns
//! to the wallet.

use super::{
    SHORT_WAIT, Transfers,
    cpfp::next_bump,
    escalate::Stall,
    fees::Replacement,
    sign::Signing,
    wait_for_key,
    watch::{OnChain, Watching},
};
use crate::worker::{Next, StateReason, StepError};
use crate::{
    lookup::{active_wallet, key_and_participants},
    reasons,
};
use strongroom_chains::{
    Escalation, Estimate, PlanError, PlannedTx, TransferContext, check, planner,
};
use strongroom_domain::{
    Command, Network, Refusal, SignerId, State, TransferId,
    governance::Role,
    key::{ActiveKey, KeyScheme},
    needs_cancellation,
    transfer::{
        AttemptAuthorized, Attempts, AttemptsExpired, ReturnPurpose, SignedAttempt, Transfer,
    },
};
use strongroom_rpc::{PendingReason, TransactionStatus};

/// Returns whether the current attempt must be replaced by a cancellation.
pub(super) fn must_be_canceled(state: &State, transfer: &Transfer) -> bool {
    let Some(attempts) = transfer.attempts() else { return false };
    // After a reorg the current attempt may be one that is neither signed nor being signed.
    let is_in_use = attempts.signed.is_some() || matches!(transfer, Transfer::Signing(_));
    let is_canceled = is_in_use && attempts.returns == Some(ReturnPurpose::Cancellation);
    !is_canceled && needs_cancellation(state, attempts)
}

/// Returns whether failing the transfer would leave a nonce gap, which would block the wallet's
/// later transactions forever.
pub(super) fn leaves_gap(state: &State, id: TransferId, attempts: &Attempts) -> bool {
    let active_wallet = active_wallet(state, attempts.request.intent.wallet);
    active_wallet.is_ok_and(|active_wallet| active_wallet.funds.leaves_gap(id))
}

impl Transfers {
    /// See [`TransferContext::lacks_signatures`].
    pub(super) fn lacks_signatures(&self, id: TransferId) -> bool {
        self.bus.read(|state| {
            TransferContext::from_state(state, id).is_ok_and(|context| context.lacks_signatures())
        })
    }

    /// Replaces the current attempt if the transfer must be canceled, or if signers would refuse it.
    /// Also if the log has it without signatures and the network lacks it: either it was evicted, or
    /// a compromised server made it up.
    pub(super) async fn replace_if_void(
        &self,
        id: TransferId,
        transfer: &Transfer,
        on_chain: &OnChain,
        signing: &mut Signing,
    ) -> Result<Option<Next>, StepError> {
        let Some(attempts) = transfer.attempts() else { return Ok(None) };
        if self.bus.read(|state| must_be_canceled(state, transfer)) {
            return self.replace(id, attempts, Some(ReturnPurpose::Cancellation)).await.map(Some);
        }
        if let Transfer::Signing(attempts) = transfer {
            return self.replace_if_unsignable(id, attempts, signing).await;
        }
        let is_absent = matches!(on_chain, OnChain::NotSubmitted | OnChain::Rejected(_));
        if !is_absent || !self.lacks_signatures(id) {
            return Ok(None);
        }
        self.sign_again(id, attempts).await.map(Some)
    }

    /// Gets rid of an attempt that a compromised server has left, and that signers would refuse. If
    /// nothing of the transfer is signed, the transfer ends.
    async fn replace_if_unsignable(
        &self,
        id: TransferId,
        attempts: &Attempts,
        signing: &mut Signing,
    ) -> Result<Option<Next>, StepError> {
        let (now, number) = (self.bus.now(), attempts.current.attempt);
        let checked = self.bus.read(|state| {
            let context = TransferContext::from_state(state, id).ok()?;
            Some(check(&TransferContext { attempts, ..context }, now))
        });
        let Some(Err(refusal)) = checked else { return Ok(None) };
        // A later one is our own, and replacing it would only fill the log.
        if *signing.unsignable.get_or_insert(number) != number {
            return Ok(None);
        }
        let next = if attempts.can_fail() {
            self.give_up(id, attempts, refusal.reason, signing).await
        } else if attempts.complete.is_empty() {
            self.replace(id, attempts, Some(ReturnPurpose::Cancellation)).await
        } else {
            self.sign_again(id, attempts).await
        };
        next.map(Some)
    }

    /// Authorizes a fee bump. If there can be none, a multisig wallet's cosigners sign the last signed
    /// transaction again, because the log may have it without their signatures.
    async fn sign_again(&self, id: TransferId, attempts: &Attempts) -> Result<Next, StepError> {
        let returns = attempts.returns;
        let (key, trusted) =
            match self.bus.read(|state| key_and_participants(state, attempts.current.key)) {
                Ok(loaded) => loaded,
                Err(refusal) => return Ok(wait_for_key(&refusal)),
            };
        let alike = attempts.complete.values().filter(|signed| signed.returns == returns);
        let last = alike.map(|signed| &signed.authorized).max_by_key(|signed| signed.fee);
        let Some(last) = last.filter(|_| key.plan.protocol.scheme() == KeyScheme::Multisig) else {
            return self.replace(id, attempts, returns).await;
        };
        // A Safe's transaction has no fee to raise.
        if !key.is_safe() {
            let tx_params = &self.replacement_params(attempts).await?;
            let bump = Replacement { attempts, returns, tx_params };
            if self.bus.read(|state| bump.plan(state, attempts.request.fee_limit()).is_ok()) {
                return self.replace(id, attempts, returns).await;
            }
        }
        let (attempt, signers) =
            (attempts.current.attempt.saturating_add(1), self.signers.admitted(&trusted));
        let attempt = AttemptAuthorized { attempt, signers, ..last.clone() };
        self.authorize(id, attempts, returns, attempt).await
    }

    /// Replaces the current attempt if its fee is too low. Otherwise waits for a block.
    pub(super) async fn replace_if_stuck(
        &self,
        id: TransferId,
        attempts: &Attempts,
        on_chain: OnChain,
        watching: &mut Watching,
    ) -> Result<Next, StepError> {
        // A child can't help a payment that the node has dropped, so then the payment is replaced.
        let returns = attempts.returns.filter(|returns| *returns == ReturnPurpose::Cancellation);
        match on_chain {
            OnChain::Rejected(rejection) => {
                Box::pin(self.handle_rejection(attempts, returns, &rejection, watching)).await
            }
            OnChain::InMempool { tip } => {
                if let Some(next) =
                    self.continue_without_current_child(id, attempts, watching).await?
                {
                    return Ok(next);
                }
                let is_stuck = self.is_stuck(tip, watching);
                let needs_bump = self.needs_bump(attempts, is_stuck).await?;
                let earlier_stall = watching.stall.take();
                if is_stuck && !needs_bump {
                    if let Some(wait) = self.wait_in_queue(attempts) {
                        return Ok(wait);
                    }
                    watching.stall =
                        Some(Stall::observe(earlier_stall, attempts.current.attempt, tip));
                }
                let escalates =
                    watching.stall.is_some_and(|stall| self.should_escalate(attempts, &stall, tip));
                if needs_bump || escalates {
                    let escalation = escalates.then_some(Escalation::Stalled);
                    return self.replace_with(id, attempts, next_bump(attempts), escalation).await;
                }
                let cache = &mut watching.failure;
                if let Some(next) = self.failed_while_pending(attempts, cache).await {
                    return Ok(next);
                }
                self.wait_in_mempool(attempts, watching.failed_deliveries).await
            }
            OnChain::Over(next) => Ok(next),
            OnChain::Unknown(error) => Err(error),
            OnChain::NotSubmitted | OnChain::ChildPending(_) => {
                Err(StepError::Failed(reasons::signed_transaction_missing()))
            }
        }
    }

    async fn wait_in_mempool(
        &self,
        attempts: &Attempts,
        failed_deliveries: u32,
    ) -> Result<Next, StepError> {
        let node = self.node(attempts.request.intent.network())?;
        let delay = match &attempts.signed {
            Some(signed) => node.waits_for(&signed.transaction).await?,
            None => None,
        };
        let reason = match delay {
            None => reasons::awaiting_inclusion(),
            // A search for a route can outlast the request that started it, and fail unseen.
            Some(PendingReason { reason, action: None }) if failed_deliveries > 1 => {
                return Ok(self.undeliverable(&reason));
            }
            Some(PendingReason { reason, action: None }) => {
                reasons::awaiting_own_node().with_diagnostic(reason)
            }
            Some(PendingReason { reason, action: Some(action) }) => {
                let reason = reasons::own_node_intervention_needed(&action).with_diagnostic(reason);
                return Ok(self.alert(reason, Role::SecurityOfficer));
            }
        };
        Ok(Next::Wait(self.wait(self.settings.look_every, reason)))
    }

    /// Authorizes another attempt after one has expired. An automatic transfer on our Lightning
    /// node, such as a channel order, is canceled instead, and the initiator can request it again.
    /// Otherwise its funds would stay reserved while a peer is offline.
    pub(super) async fn replace_expired(
        &self,
        id: TransferId,
        attempts: &Attempts,
        returns: Option<ReturnPurpose>,
    ) -> Result<Next, StepError> {
        let network = attempts.request.intent.network();
        self.nodes.forget_tx_params(network).await;
        let ends_transfer = network.has_own_node() && attempts.request.is_automatic();
        let returns = if ends_transfer { Some(ReturnPurpose::Cancellation) } else { returns };
        self.replace_with(id, attempts, returns, self.escalation_after_expiry(id)).await
    }

    /// Authorizes a fee bump, a cancellation or a CPFP child. After a crash here, either nothing
    /// has happened or the attempt is in the log.
    pub(super) async fn replace(
        &self,
        id: TransferId,
        attempts: &Attempts,
        returns: Option<ReturnPurpose>,
    ) -> Result<Next, StepError> {
        self.replace_with(id, attempts, returns, None).await
    }

    /// Like [`Self::replace`], but an `escalation` takes the price above the market.
    pub(super) async fn replace_with(
        &self,
        id: TransferId,
        attempts: &Attempts,
        returns: Option<ReturnPurpose>,
        escalation: Option<Escalation>,
    ) -> Result<Next, StepError> {
        if self.deadline(id).is_some() {
            return self.end_at_deadline(id, attempts).await;
        }
        if let Some(wait) = self.frozen_or_unfunded(&attempts.request, returns) {
            return Ok(self.cancel_unfunded(id, attempts).await?.unwrap_or(Next::Wait(wait)));
        }
        let cancels = returns == Some(ReturnPurpose::Cancellation);
        // A cancellation pays the wallet's change address. Internal transfers need none, so a
        // rotated wallet may lack it.
        if cancels
            && let Some(next) = self.derive_change_address(attempts.request.intent.wallet).await?
        {
            return Ok(next);
        }
        let is_required = matches!(returns, Some(ReturnPurpose::Cpfp { parent }) if attempts.lacks_signed_child(parent));
        if !is_required && let Some(next) = self.wait_after_reorg(attempts, returns) {
            return Ok(next);
        }
        if let Some(wait) = self.must_expire(id)? {
            return Ok(Next::Wait(wait));
        }
        let network = attempts.request.intent.network();
        let tx_params = &self.replacement_params(attempts).await?.with_escalation(escalation);
        let next_number = attempts.current.attempt.saturating_add(1);
        let replacement = Replacement { attempts, returns, tx_params };
        let planned = self.bus.read(|state| {
            let active_wallet = active_wallet(state, attempts.request.intent.wallet)?;
            let participants = key_and_participants(state, active_wallet.key)?;
            Ok::<_, Refusal>((replacement.plan(state, attempts.request.fee_limit()), participants))
        });
        let (planned, (key, participants)) = match planned {
            Ok(planned) => planned,
            Err(refusal) => return Ok(wait_for_key(&refusal)),
        };
        let planned = self.with_current_limit(&replacement, planned).await;
        if let Some(next) = self.extend_fee_limit(&replacement, &planned).await? {
            return Ok(next);
        }
        let signers = self.signers_of_replacement(attempts, &key, &participants);
        let PlannedTx { unsigned, fee } = match planned {
            Ok(planned) => planned,
            Err(plan_error) => return self.not_replaced(id, attempts, plan_error).await,
        };
        // Without this simulation, signers would keep signing attempts that the node then rejects.
        let node = self.node(network)?;
        if let Estimate::Fails { reason } = node.simulate(&unsigned).await? {
            let reason = reasons::plan_simulation_failed(&reason);
            return self.not_replaced(id, attempts, PlanError::WouldFail(reason)).await;
        }
        if let Some(wait) = self.too_few_admitted(&key, &participants) {
            return Ok(Next::Wait(wait));
        }
        let too_few = || StepError::Unavailable(reasons::replacement_lacks_signers());
        let attempt = AttemptAuthorized {
            attempt: next_number,
            unsigned,
            fee,
            key: attempts.current.key,
            signers: signers.ok_or_else(too_few)?,
        };
        tracing::info!(transfer = %id, attempt = next_number, ?returns, %fee, "replaced");
        self.authorize(id, attempts, returns, attempt).await
    }

    /// Waits with an alert that explains the options, or ends the transfer if all of its
    /// transactions have expired.
    async fn not_replaced(
        &self,
        id: TransferId,
        attempts: &Attempts,
        plan_error: PlanError,
    ) -> Result<Next, StepError> {
        let reason = match plan_error {
            PlanError::Expired => {
                return self.expire_attempts(id, attempts.request.intent.network()).await;
            }
            PlanError::AboveMaxFee(shortfall) => {
                return Ok(self.wait_at_max_fee(attempts, &shortfall, None));
            }
            PlanError::WouldFail(reason) => reasons::stuck_replacement_would_fail(reason),
            PlanError::NotYet(reason)
            | PlanError::TooLarge(reason)
            | PlanError::Impossible(reason) => reasons::stuck_not_replaceable(reason),
        };
        Ok(self.alert(reason, Role::Initiator))
    }

    /// Returns the wait for the expiry of earlier transactions, if nothing else excludes them.
    pub(super) fn must_expire(&self, id: TransferId) -> Result<Option<StateReason>, StepError> {
        let now = self.bus.now();
        let next_at = self.bus.read(|state| TransferContext::from_state(state, id)?.next_at())?;
        Ok(next_at.filter(|next_at| now < *next_at).map(|next_at| {
            let reason = reasons::awaiting_transaction_expiry(next_at);
            StateReason::new(reason).until(next_at)
        }))
    }

    /// Ends a transfer whose transactions have all expired, unless the chain has one of them.
    pub(super) async fn expire_attempts(
        &self,
        id: TransferId,
        network: Network,
    ) -> Result<Next, StepError> {
        let node = self.node(network)?;
        let block = node.tip().await?;
        let attempts =
            self.bus.read(|state| TransferContext::from_state(state, id)?.decode_all())?;
        // The planner's time may be from another node. Only one that is past the expiry itself can
        // rule out that a block has the transaction.
        let expiry = attempts.values().filter_map(|decoded| decoded.expires).max();
        if node.finalized_time().await?.is_some_and(|time| Some(time) <= expiry) {
            let height = block.height.saturating_add(1);
            return Err(StepError::Unavailable(reasons::node_lacks_block(network, height)));
        }
        let transactions =
            attempts.into_iter().filter_map(|(number, decoded)| Some((number, decoded.id?)));
        for (attempt, transaction) in transactions {
            if node.status(&transaction, block.height).await? != TransactionStatus::Unknown {
                // The log may lack its signature, for example if it was restored from a backup.
                let reason = reasons::expired_attempt_on_chain(attempt, &transaction);
                return Ok(self.alert(reason, Role::SecurityOfficer));
            }
        }
        // Only its gate can report that our Lightning node hasn't paid.
        let last_event = self.bus.read(|state| {
            let gates = &state.reconciliation.gates;
            let gate = state.gate_key(network).filter(|gate| !gates.has_failed(*gate, id))?;
            Some(gates.last(gate).height)
        });
        if let Some(last_event) = last_event {
            node.fail_transfer(id, last_event).await?;
            return Ok(Next::Wait(self.wait(SHORT_WAIT, reasons::awaiting_gate_event())));
        }
        tracing::warn!(transfer = %id, "all of the transfer's transactions have expired");
        self.execute(Command::ExpireAttempts { transfer: id, expired: AttemptsExpired { block } })
            .await
    }

    /// Chooses a replacement's signers. Prefers the previous ones, because they still sign after
    /// the approval has expired. A multisig wallet names all of its signers.
    fn signers_of_replacement(
        &self,
        attempts: &Attempts,
        key: &ActiveKey,
        participants: &[SignerId],
    ) -> Option<Vec<SignerId>> {
        if matches!(key.plan.protocol.scheme(), KeyScheme::Multisig) {
            return Some(self.signers.admitted(participants));
        }
        let threshold = usize::from(key.plan.threshold);
        let reachable = self.signers.able_signers(attempts.current.key);
        let current_signers = &attempts.current.signers;
        let can_sign = |id: &SignerId| reachable.contains(id) && participants.contains(id);
        if current_signers.len() == threshold && current_signers.iter().all(can_sign) {
            return Some(current_signers.clone());
        }
        self.signers.choose(attempts.current.key, participants, threshold)
    }

    /// Returns whether the newest signed attempt pays less than the market rate. A CPFP child
    /// counts together with its ancestors.
    pub(super) async fn is_underpriced(&self, attempts: &Attempts) -> Result<bool, StepError> {
        // After a reorg, the current attempt may be one that was never signed.
        let Some((&number, newest)) = attempts.complete.last_key_value() else { return Ok(false) };
        let package = if newest.is_cpfp() { attempts.package(number)? } else { vec![newest] };
        self.are_underpriced(attempts, &package).await
    }

    /// Returns whether the attempts of `package` together pay less than the market rate.
    pub(super) async fn are_underpriced(
        &self,
        attempts: &Attempts,
        package: &[&SignedAttempt],
    ) -> Result<bool, StepError> {
        let network = attempts.request.intent.network();
        let tx_params = self.replacement_params(attempts).await?;
        let package: Vec<_> = package.iter().map(|signed| &signed.authorized.unsigned).collect();
        let is_underpriced = match package.as_slice() {
            [only] => planner(network)?.is_underpriced(network, only, &tx_params),
            package => planner(network)?.is_package_underpriced(network, package, &tx_params),
        };
        Ok(is_underpriced == Some(true))
    }
}
