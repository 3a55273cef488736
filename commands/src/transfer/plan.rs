//! Plans an approved transfer: chooses signers, reserves funds and authorizes the first *attempt*
//! (an unsigned transaction and who must sign it), all in one append to the log.
//!
//! No signer is involved before that. So until then the transfer can fail without any *abstention*,
//! a signer's promise never to sign it.

use super::{
    SHORT_WAIT, TransferScratch, Transfers, batch::Gathering, cosigners::plan_multisig,
    destination, signing_failed::describe_unable, trusted_participants, wait_for_key,
};
use crate::{
    ChainNodes, CommandError,
    internal_transfers::is_fan_out_imminent,
    lookup::{self, active_wallet},
    reasons,
    worker::{Next, StateReason, StepError, after},
};
use futures::poll;
use std::{
    pin::pin,
    sync::{Arc, PoisonError},
    task::Poll,
    time::Duration,
};
use strongroom_chains::{
    Estimate, FeeShortfall, Payer, PlanError, PlannedTx, TxParams, key_address, planner,
};
use strongroom_domain::{
    Command, ErrorCode, Intent, Reason, Refusal, SignerId, Spends, Timestamp, Tokens, TransferId,
    WalletId,
    governance::Role,
    key::{ActiveKey, KeyScheme},
    transfer::{Abstention, AttemptAuthorized, TransferRequest},
    wallet::AddressDerived,
};

/// How long a withdrawal lets a fan-out go first. A fan-out splits a large UTXO into several, so
/// that withdrawals can run in parallel.
const MAX_YIELD: Duration = Duration::from_secs(30);

pub(super) const fn is_multisig(key: &ActiveKey) -> bool {
    matches!(key.plan.protocol.scheme(), KeyScheme::Multisig)
}

/// Returns whether the `internal_transfers` job would request the same token transfer again if this
/// one failed. It wouldn't if the simulation shows that the contract rejects it, or if fees have
/// risen above the max fee.
fn would_be_repeated(
    request: &TransferRequest,
    tokens: &Tokens,
    estimate: &Estimate,
    tx_params: &TxParams,
) -> bool {
    let Intent { network, asset, max_fee, .. } = request.intent;
    let Estimate::Succeeds { gas } = *estimate else { return false };
    let fee = planner(network).ok().and_then(|planner| planner.simulated_fee(gas, tx_params));
    let is_open = tokens.get(asset).is_some_and(|token| !token.closed);
    is_open && fee.is_none_or(|fee| fee <= max_fee)
}

/// Builds the first attempt's transaction, and simulates it before it is signed.
pub(super) async fn build_first_attempt(
    nodes: &ChainNodes,
    payer: &Payer,
    request: &TransferRequest,
    estimate: &Estimate,
    tx_params: &TxParams,
) -> Result<(PlannedTx, Spends), PlanError> {
    let network = request.intent.network();
    let planned = if is_multisig(&payer.key) && !payer.key.is_safe() {
        plan_multisig(nodes, payer, request, tx_params).await?
    } else {
        planner(network)
            .map_err(PlanError::build_failed)?
            .plan(payer, request, estimate, tx_params)?
    };
    let node = nodes
        .node(network)
        .ok_or_else(|| PlanError::NotYet(reasons::node_not_configured(network)))?;
    let (PlannedTx { unsigned, .. }, _) = &planned;
    match node
        .simulate(unsigned)
        .await
        .map_err(|error| PlanError::NotYet(reasons::node_request_failed().with_diagnostic(error)))?
    {
        Estimate::Succeeds { .. } => Ok(planned),
        Estimate::Fails { reason } => {
            Err(PlanError::WouldFail(reasons::plan_simulation_failed(&reason)))
        }
    }
}

impl Transfers {
    /// Authorizes the first attempt. After a crash either nothing has happened, or the attempt is
    /// in the log.
    pub(super) async fn plan(
        &self,
        id: TransferId,
        request: &TransferRequest,
        scratch: &mut TransferScratch,
    ) -> Result<Next, StepError> {
        let TransferScratch { yields_until, unpayable_since, .. } = scratch;
        let network = request.intent.network();
        let wallet = request.intent.wallet;
        if let Some(next) = self.wait_for_turn(request).await? {
            *unpayable_since = None;
            return Ok(next);
        }
        // Neither response depends on the wallet's funds, so other transfers of the wallet needn't
        // wait for them.
        let tx_params = self.nodes.tx_params_for(network, request.intent.priority).await?;
        if let Some(next) = self.gather(id, request, &tx_params).await? {
            return Ok(next);
        }
        let mut estimate = match destination::estimate(&self.bus, &self.nodes, request).await {
            Ok(estimate) => estimate,
            // A node may reject the simulation of more than the wallet has.
            Err(error) => return self.join_queue(request).await?.ok_or(error),
        };
        // From here until the attempt is authorized, no other transfer can choose the same funds.
        let lock = self.planning_lock(wallet);
        let planning_guard = lock.lock().await;
        if let Some(next) = self.wait_before_call(request, &estimate).await? {
            return Ok(next);
        }
        // The wallet's previous call may only just have been included, which can change the gas
        // that this one needs.
        if request.is_call() {
            estimate = destination::estimate(&self.bus, &self.nodes, request).await?;
        }
        let loaded = self.bus.read(|state| {
            let payer = Payer::from_state(state, request)?;
            Ok::<_, Refusal>((trusted_participants(state, &payer.key), payer))
        });
        let (participants, payer) = match loaded {
            Ok(loaded) => loaded,
            Err(refusal) => return Ok(wait_for_key(&refusal)),
        };
        let wait = self.too_few_admitted(&payer.key, &participants);
        if let Some(wait) =
            wait.or_else(|| self.yield_to_fan_out(request, &tx_params, yields_until))
        {
            return Ok(Next::Wait(wait));
        }
        let signers = self.first_signers(&payer.key, &participants)?;
        if request.has_change()
            && let Some(next) = self.derive_change_address(wallet).await?
        {
            return Ok(next);
        }
        let planned =
            build_first_attempt(&self.nodes, &payer, request, &estimate, &tx_params).await;
        let (PlannedTx { unsigned, fee }, spends) = match planned {
            Ok(planned) => planned,
            Err(plan_error) => {
                drop(planning_guard);
                let would_be_repeated =
                    would_be_repeated(request, &payer.tokens, &estimate, &tx_params);
                return self
                    .not_planned(request, would_be_repeated, plan_error, unpayable_since)
                    .await;
            }
        };
        if let Some(next) = self.request_grant(&request.intent).await? {
            return Ok(next);
        }
        let attempt =
            AttemptAuthorized { attempt: 1, unsigned, fee, key: payer.key.plan.key, signers };
        let command = Command::AuthorizeAttempt { transfer: id, attempt, spends };
        self.record_first_attempt(command, planning_guard).await
    }

    /// Records a first attempt, and releases the wallet's planning lock as early as possible.
    async fn record_first_attempt(
        &self,
        command: Command,
        planning_guard: tokio::sync::MutexGuard<'_, Gathering>,
    ) -> Result<Next, StepError> {
        let mut executing = pin!(self.bus.record(command));
        // The first poll decides the command, so the state already shows the reservation. The
        // wallet's next transfer can be planned while this entry is written.
        let decided = poll!(executing.as_mut());
        drop(planning_guard);
        let executed = match decided {
            Poll::Ready(executed) => executed,
            Poll::Pending => executing.await,
        };
        match executed {
            // Another withdrawal took the rest of the fee budget or the funds, so the next step waits.
            Err(CommandError::Refused(refusal))
                if refusal.code == ErrorCode::Budget
                    || refusal.reason.code()
                        == strongroom_domain::reasons::awaiting_liquidity::CODE => {}
            other => drop(other?),
        }
        Ok(Next::Continue)
    }

    /// Lets an imminent fan-out reserve its UTXO first. A withdrawal yields for at most
    /// [`MAX_YIELD`], so a fan-out that can't start doesn't starve it.
    fn yield_to_fan_out(
        &self,
        request: &TransferRequest,
        tx_params: &TxParams,
        until: &mut Option<Timestamp>,
    ) -> Option<StateReason> {
        let now = self.bus.now();
        let wallet = request.intent.wallet;
        let yields = !request.is_internal()
            && self.bus.read(|state| is_fan_out_imminent(state, wallet, tx_params, now))
            && now < *until.get_or_insert_with(|| after(now, MAX_YIELD));
        yields.then(|| self.wait(SHORT_WAIT, reasons::awaiting_fan_out()))
    }

    /// Waits with an alert if some participants run a build that isn't admitted, and the others are
    /// too few to sign.
    pub(super) fn too_few_admitted(
        &self,
        key: &ActiveKey,
        participants: &[SignerId],
    ) -> Option<StateReason> {
        let admitted = self.signers.admitted(participants).len();
        let needed = usize::from(key.plan.threshold).saturating_sub(key.cosigners.len());
        if admitted == participants.len() || admitted >= needed {
            return None;
        }
        let reason = reasons::too_few_admitted_builds(needed, admitted);
        let wait = self.wait(self.settings.look_every, reason);
        let cause = format!("the builds of the participants of key {}", key.plan.key);
        Some(wait.alert(Role::Administrator).shared(cause))
    }

    /// Returns the signers of the first attempt. A multisig wallet names all of its signers,
    /// because any `threshold` of them and the other cosigners will do.
    pub(super) fn first_signers(
        &self,
        key: &ActiveKey,
        participants: &[SignerId],
    ) -> Result<Vec<SignerId>, StepError> {
        let id = key.plan.key;
        let threshold = usize::from(key.plan.threshold);
        let signers = if is_multisig(key) {
            let possible_signers = participants.len().saturating_add(key.cosigners.len());
            (possible_signers >= threshold).then(|| self.signers.admitted(participants))
        } else {
            self.signers.choose(id, participants, threshold)
        };
        signers.ok_or_else(|| {
            StepError::Unavailable(reasons::too_few_signers_available(
                threshold,
                participants.len(),
                describe_unable(participants, &self.signers.unable_signers(id)),
            ))
        })
    }

    pub(super) fn planning_lock(&self, wallet: WalletId) -> Arc<tokio::sync::Mutex<Gathering>> {
        let mut locks = self.planning.lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(locks.entry(wallet).or_default())
    }

    /// Handles a planning error: fails the transfer, or keeps retrying while that may help.
    /// `would_be_repeated` is the result of [`would_be_repeated`].
    async fn not_planned(
        &self,
        request: &TransferRequest,
        would_be_repeated: bool,
        plan_error: PlanError,
        unpayable_since: &mut Option<Timestamp>,
    ) -> Result<Next, StepError> {
        // A short wallet can also fail the simulation, so every error is a reason to check.
        if let Some(next) = self.join_queue(request).await? {
            return Ok(next);
        }
        if self.must_give_way(request, &plan_error, unpayable_since) {
            let reason = reasons::unpayable_withdrawal_gave_way(plan_error.reason());
            return self.fail(request.intent.transfer, reason, Vec::new()).await;
        }
        let is_payment = !request.is_automatic();
        let (reason, role) = match plan_error {
            PlanError::NotYet(reason) => return Ok(Next::Wait(self.wait(SHORT_WAIT, reason))),
            // Only replacements can expire, and this is the first attempt.
            PlanError::Expired => return Err(StepError::Failed(plan_error.reason())),
            PlanError::TooLarge(reason) => (reasons::transfer_too_large(reason), Role::Initiator),
            // Another party may have made the call. If not, the Safe's own transfer raises the alert.
            PlanError::WouldFail(reason) if request.submits().is_some() => {
                return self.fail(request.intent.transfer, reason, Vec::new()).await;
            }
            PlanError::WouldFail(reason) if reason.next_step_template().is_some() => {
                (reason, Role::Initiator)
            }
            PlanError::WouldFail(reason) if request.allows().is_some() => {
                (reasons::allowance_would_fail(reason), Role::SecurityOfficer)
            }
            PlanError::WouldFail(reason) if request.is_call() => {
                (reasons::call_would_fail(reason), Role::Initiator)
            }
            PlanError::WouldFail(reason) if is_payment => {
                (reasons::withdrawal_would_fail(reason), Role::Initiator)
            }
            PlanError::AboveMaxFee(shortfall) if is_payment => {
                (self.max_fee_too_low(request, shortfall).await?, Role::Initiator)
            }
            PlanError::AboveMaxFee { .. } if request.allows().is_some() => {
                return self.raise_allowance_max_fee(request, plan_error.reason()).await;
            }
            // A failed grant would end its call.
            PlanError::Impossible(reason) if request.allows().is_some() => {
                (reasons::gas_funding_blocked(reason), Role::Initiator)
            }
            // The `internal_transfers` job doesn't simulate the built transaction, so it could
            // request the same one again.
            PlanError::WouldFail(reason) if request.intent.asset.is_native() => {
                (reasons::internal_transfer_would_fail(reason), Role::SecurityOfficer)
            }
            PlanError::WouldFail(reason)
            | PlanError::AboveMaxFee(FeeShortfall { cause: reason, .. })
                if would_be_repeated =>
            {
                (reasons::token_sweep_blocked(reason), Role::SecurityOfficer)
            }
            // The `internal_transfers` job requests another one that is worth the new fees and
            // doesn't fail.
            PlanError::WouldFail(reason)
            | PlanError::AboveMaxFee(FeeShortfall { cause: reason, .. })
            | PlanError::Impossible(reason) => {
                return self.fail(request.intent.transfer, reason, Vec::new()).await;
            }
        };
        Ok(self.alert(reason, role))
    }

    /// Derives the wallet's change address, unless the log has it or the network has no change.
    pub(super) async fn derive_change_address(
        &self,
        wallet: WalletId,
    ) -> Result<Option<Next>, StepError> {
        let address = self.bus.read(|state| {
            let active_wallet = active_wallet(state, wallet)?;
            let path = planner(active_wallet.network)
                .ok()
                .and_then(strongroom_chains::ChainFamily::change_path);
            let Some(path) = path.filter(|path| active_wallet.addresses.at(*path).is_none()) else {
                return Ok(None);
            };
            let key = lookup::key(state, active_wallet.key)?.active()?;
            Ok::<_, Refusal>(Some((path, key_address(key, active_wallet.network, path))))
        });
        let Some((path, address)) = address? else { return Ok(None) };
        let address = address.map_err(|error| {
            StepError::Failed(reasons::wallet_address_underivable().with_diagnostic(error))
        })?;
        let derived = AddressDerived { address, path, account: None };
        self.execute(Command::DeriveAddress { wallet, derived }).await.map(Some)
    }

    /// Ends the transfer: its hold is voided, its funds are free again and its approvals are used
    /// up.
    pub(super) async fn fail(
        &self,
        transfer: TransferId,
        reason: Reason,
        abstentions: Vec<Abstention>,
    ) -> Result<Next, StepError> {
        tracing::warn!(%transfer, %reason, "failing the transfer");
        self.execute(Command::FailTransfer { transfer, reason, abstentions }).await
    }
}
