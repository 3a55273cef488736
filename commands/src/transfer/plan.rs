//! Plans an approved transfer: chooses signers, reserves funds and authorizes the first attempt, all in one
//! append. No signer has heard of the transfer before, so until then it can fail without any abstention.

use super::{
    SHORT_WAIT, Transfers, batch::Gathering, cosigners::plan_multisig, destination,
    signing_failed::describe_unable, trusted_participants, wait_for_key,
};
use crate::{
    ChainNodes,
    chain_nodes::no_node,
    lookup::{self, active_wallet},
    signers::builds::ADMIT_OR_UPDATE,
    worker::{Next, StateReason, StepError},
};
use futures::poll;
use std::{
    pin::pin,
    sync::{Arc, PoisonError},
    task::Poll,
};
use strongroom_chains::{Estimate, Payer, PlanError, PlannedTx, TxParams, key_address, planner};
use strongroom_domain::{
    Command, Intent, Refusal, SignerId, Spends, Tokens, TransferId, WalletId,
    governance::Role,
    key::{ActiveKey, KeyScheme},
    transfer::{Abstention, AttemptAuthorized, TransferRequest},
    wallet::AddressDerived,
};

const fn is_multisig(key: &ActiveKey) -> bool {
    matches!(key.plan.protocol.scheme(), KeyScheme::Multisig)
}

/// Whether the job `internal-transfers` would ask for the same internal transfer of a token again if this one failed. It doesn't if the node says
/// that the contract rejects the internal transfer, or if fees have risen above the max fee.
fn would_be_repeated(
    request: &TransferRequest,
    tokens: &Tokens,
    estimate: &Estimate,
    tx_params: &TxParams,
) -> bool {
    let Intent { network, asset, max_fee, .. } = request.intent;
    let fee = planner(network).ok().and_then(|planner| planner.token_sweep_fee(tx_params));
    let is_open = tokens.get(asset).is_some_and(|token| !token.closed);
    let is_rejected = matches!(estimate, Estimate::Fails { .. });
    is_open && !is_rejected && fee.is_none_or(|fee| fee <= max_fee)
}

/// Builds the transaction of the first attempt, and has the node run it before it is signed.
pub(super) async fn build_first_attempt(
    nodes: &ChainNodes,
    payer: &Payer,
    request: &TransferRequest,
    estimate: &Estimate,
    tx_params: &TxParams,
) -> Result<(PlannedTx, Spends), PlanError> {
    let network = request.intent.network();
    let planned = if is_multisig(&payer.key) {
        plan_multisig(nodes, payer, request, tx_params).await?
    } else {
        planner(network)
            .map_err(PlanError::build_failed)?
            .plan(payer, request, estimate, tx_params)?
    };
    let node = nodes
        .node(network)
        .ok_or_else(|| PlanError::NotYet(no_node(network).to_string().into()))?;
    let (PlannedTx { unsigned, .. }, _) = &planned;
    match node
        .simulate(unsigned)
        .await
        .map_err(|error| PlanError::NotYet(error.to_string().into()))?
    {
        Estimate::Succeeds { .. } => Ok(planned),
        Estimate::Fails { reason } => {
            Err(PlanError::WouldFail(strongroom_domain::reasons::plan_simulation_failed(&reason)))
        }
    }
}

impl Transfers {
    /// Authorizes the first attempt. After a crash either nothing has happened, or the attempt is in the log.
    pub(super) async fn plan(
        &self,
        id: TransferId,
        request: &TransferRequest,
    ) -> Result<Next, StepError> {
        let network = request.intent.network();
        let wallet = request.intent.wallet;
        // Neither response depends on the wallet's funds, so other transfers of the wallet needn't wait for them.
        let tx_params = self.nodes.tx_params(network).await?;
        if let Some(next) = self.gather(id, request, &tx_params).await? {
            return Ok(next);
        }
        let mut estimate = destination::estimate(&self.bus, &self.nodes, request).await?;
        // From here until the attempt is authorized, no other transfer can choose the same funds.
        let lock = self.planning_lock(wallet);
        let planning_guard = lock.lock().await;
        if let Some(next) = self.wait_before_call(request, &estimate).await? {
            return Ok(next);
        }
        // The wallet's last call may have reached its block only now, and can change the gas that this one needs.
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
        if let Some(wait) = self.too_few_admitted(&payer.key, &participants) {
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
                return self.not_planned(id, request, would_be_repeated, plan_error).await;
            }
        };
        if let Some(next) = self.request_grant(&request.intent).await? {
            return Ok(next);
        }
        let attempt =
            AttemptAuthorized { attempt: 1, unsigned, fee, key: payer.key.plan.key, signers };
        let command = Command::AuthorizeAttempt { transfer: id, attempt, spends };
        let mut executing = pin!(self.bus.record(command));
        // The first poll decides, and the state shows the reservation at once. So the next transfer of the
        // wallet is planned while the disk writes.
        let decided = poll!(executing.as_mut());
        drop(planning_guard);
        match decided {
            Poll::Ready(executed) => executed?,
            Poll::Pending => executing.await?,
        };
        Ok(Next::Continue)
    }

    /// Waits with an alert if some participants run a build that isn't admitted, and the others are too few to sign.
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
        let reason = format!(
            "{needed} of the key's participants must sign, but only {admitted} run an admitted build"
        );
        let wait = self.wait(self.settings.look_every, reason);
        let cause = format!("the builds of the participants of key {}", key.plan.key);
        Some(wait.alert_with(Role::Administrator, ADMIT_OR_UPDATE).shared(cause))
    }

    /// Returns the signers of the first attempt. A multisig wallet names all of its signers, because any
    /// `threshold` of them and the other cosigners will do.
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
            let able_signers = self.signers.able_signers(id);
            let count = participants.iter().filter(|id| able_signers.contains(id)).count();
            StepError::Unavailable(format!(
                "{threshold} of the key's {} participants must sign, {count} can be reached; waits for {}",
                participants.len(),
                describe_unable(participants, &self.signers.unable_signers(id))
            ).into())
        })
    }

    pub(super) fn planning_lock(&self, wallet: WalletId) -> Arc<tokio::sync::Mutex<Gathering>> {
        let mut locks = self.planning.lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(locks.entry(wallet).or_default())
    }

    /// Fails the transfer, or tries again every few seconds while that may help. `would_be_repeated` as in
    /// [`would_be_repeated`].
    async fn not_planned(
        &self,
        id: TransferId,
        request: &TransferRequest,
        would_be_repeated: bool,
        plan_error: PlanError,
    ) -> Result<Next, StepError> {
        let is_payment = !request.is_automatic();
        // Gas with which one of the wallet's addresses can pay for moving its tokens. An allowance waits in the same way.
        let brings_gas =
            !is_payment && request.intent.asset.is_native() && !request.intent.subtract_fee;
        let would_fail = |reason| format!("the node expects the payment to fail: {reason}").into();
        let (reason, role, action) = match plan_error {
            PlanError::NotYet(reason) => return Ok(Next::Wait(self.wait(SHORT_WAIT, reason))),
            // Only replacements can expire, and this is the first attempt.
            PlanError::Expired => return Err(StepError::Failed(plan_error.to_string().into())),
            PlanError::TooLarge(reason) => {
                let action = "cancel it and pay in several smaller transfers, or name the network under \
                              `gas-station` in the policy, so that small UTXOs are joined";
                (reason, Role::Initiator, action)
            }
            PlanError::WouldFail(reason) if request.allows().is_some() => {
                let action = "ask the token's issuer, who may have paused it: the server tries again by itself";
                (
                    format!("the node expects the token to reject the allowance: {reason}").into(),
                    Role::Officer,
                    action,
                )
            }
            PlanError::WouldFail(reason) if request.is_call() => {
                let action =
                    "cancel the call, or remove the cause: the server tries again by itself";
                (
                    format!("the node expects the call to fail: {reason}").into(),
                    Role::Initiator,
                    action,
                )
            }
            PlanError::WouldFail(reason) if is_payment => {
                let action = "ask the payee to accept it, or cancel the transfer";
                (would_fail(reason), Role::Initiator, action)
            }
            PlanError::AboveMaxFee(reason) if is_payment => {
                (reason, Role::Initiator, "propose a higher max fee, or cancel the transfer")
            }
            // No other transfer can bring gas for the same deposit.
            PlanError::WouldFail(reason)
            | PlanError::AboveMaxFee(reason)
            | PlanError::Impossible(reason)
                if brings_gas =>
            {
                let action =
                    "wait for lower fees, or pay the native asset to the wallet's omnibus address";
                (reason, Role::Initiator, action)
            }
            // The job `internal-transfers` doesn't simulate internal transfers, so it would ask for the same one again.
            PlanError::WouldFail(reason) if request.intent.asset.is_native() => {
                let action = "find out why: the server tries the internal transfer again by itself";
                (would_fail(reason), Role::Officer, action)
            }
            PlanError::WouldFail(reason) | PlanError::AboveMaxFee(reason) if would_be_repeated => {
                let action = "wait for lower fees, or close the token in the policy";
                (reason, Role::Officer, action)
            }
            // The job `internal-transfers` asks for another one that is worth the new fees and doesn't fail.
            PlanError::WouldFail(reason)
            | PlanError::AboveMaxFee(reason)
            | PlanError::Impossible(reason) => {
                return self.fail(id, reason.into(), Vec::new()).await;
            }
        };
        Ok(self.alert(reason, role, action))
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
            StepError::Failed(format!("there is no change address: {error}").into())
        })?;
        let derived = AddressDerived { address, path, account: None };
        self.execute(Command::DeriveAddress { wallet, derived }).await.map(Some)
    }

    /// Ends the transfer: its hold is voided, its funds are free again and its approvals are used up.
    pub(super) async fn fail(
        &self,
        transfer: TransferId,
        reason: String,
        abstentions: Vec<Abstention>,
    ) -> Result<Next, StepError> {
        tracing::warn!(%transfer, reason, "the transfer fails");
        self.execute(Command::FailTransfer { transfer, reason: reason.into(), abstentions }).await
    }
}
