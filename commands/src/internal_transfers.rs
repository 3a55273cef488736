//! Requests internal transfers, which need no approval because the funds stay in our wallets:
//! sweeps, gas top-ups, UTXO consolidations and fan-outs, rotation transfers, and rebalances to a
//! colder wallet.
//!
//! Because they aren't approved individually, a compromised server could drain a wallet through
//! fees. Signers therefore accept an internal transfer only if it is worth its fee: for the native
//! asset, at least 20 times the fee must arrive, and for each token the policy sets a minimum
//! amount. A quorum limits what one deposit's gas top-ups cost, and the total fees of a day or a
//! rotation.
//!
//! The *gas station* is the institution's account that pays these fees. A *fan-out* splits one
//! large UTXO into several. After a key *rotation*, all of a wallet's funds move to its
//! *successor*. A *refill* is a transfer from a colder wallet to one that runs low.

use crate::{
    Bus, ChainNodes, CommandError,
    chain_nodes::no_node,
    issuer_freezes::{probe_destination, probe_source},
    liquidity::own_path,
    lookup::{self, active_wallet},
    reasons,
    safes::{Submitted, Submitter, safe_of},
    transfer::{estimate, try_plan},
    worker::{Job, Next, StateReason, StepError, Wakeup, after},
};
use choice::{
    Choice, Fee, GasReceiver, PlannedTransfer, TransferChooser, has_too_many_utxos, max_utxos,
};
use rejected::{ALERT_DELAY, Rejected};
use reverts::Reverts;
use simulations::Simulations;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use strongroom_chains::{Estimate, PlanError, TxParams, key_address};
use strongroom_domain::{
    Address, AddressPath, Amount, Asset, Branch, Command, ErrorCode, FeeBudget, Intent,
    InternalTransferLimits, Network, Priority, Reason, Refusal, State, Stream, Timestamp, Tokens,
    TransferId, WalletId, check_rotation_complete,
    governance::Role,
    key::ActiveKey,
    transfer::{InternalRequested, InternalTransfer, Transfer, TransferRequest},
    wallet::{ActiveWallet, AddressDerived, Funds, OutPoint, Wallet},
};
use top_up::UnfundedSweep;

mod choice;
mod fan_out;
mod rejected;
mod reverts;
mod shortage;
mod simulations;
#[cfg(test)]
mod tests;
mod tiers;
mod top_up;

pub(crate) use fan_out::is_fan_out_imminent;
pub(crate) use shortage::{needs_native_asset, too_expensive};

/// The job that requests internal transfers. Its items are the wallets that were rotated, hold
/// funds at deposit addresses, have too many UTXOs, or are outside their balance range.
///
/// | state | action |
/// |---|---|
/// | a Safe that the chain lacks | `RequestInternalTransfer` from a hot wallet, which deploys it |
/// | 64 pending internal transfers | wait for one to finish |
/// | funds that are worth moving at current fees | `RequestInternalTransfer`, which the `transfers` job executes |
/// | a token at a deposit address that lacks gas | `RequestInternalTransfer`: a gas top-up |
/// | a token whose contract would reject the transfer | move on to other funds, and simulate again with a backoff |
/// | a token whose last two transfers failed on chain | alert, move on to other funds, and retry in an hour |
/// | a hot wallet with most of its value in one UTXO | `RequestInternalTransfer` of that UTXO: a fan-out |
/// | a wallet above its max balance | `RequestInternalTransfer` to its colder wallet |
/// | a wallet that runs low, or whose withdrawals wait | `RequestRefill`, and again an hour later if that fails |
/// | the successor has no address to receive the funds | `DeriveAddress` |
/// | funds to move, but the fee exceeds the limits or can't be paid | wait, with an alert |
/// | a rotated wallet with only dust left, whose key is active | `RetireKey` |
/// | too little to cover a day's fee budget | wait, with an alert |
pub struct InternalTransfers {
    /// Records the job's requests.
    pub bus: Bus,
    /// Simulates transfers and estimates their fees.
    pub nodes: Arc<ChainNodes>,
}

/// The job's in-memory state for one wallet.
#[derive(Default)]
pub struct InternalTransferScratch {
    /// The last refill of each asset, and when it was last seen open.
    refills: BTreeMap<Asset, (TransferId, Timestamp)>,
    /// The oldest waiting withdrawal of each asset that has its funds, and since when it has been that.
    leaving: BTreeMap<Asset, (TransferId, Timestamp)>,
    /// The UTXO and time of the last fan-out, so that one which fails isn't repeated at once.
    fan_out: Option<(OutPoint, Timestamp)>,
    rejected: Rejected,
    reverts: Reverts,
    deployment: Submitted,
    /// Whether the chain was found to have the wallet's Safe.
    is_deployed: bool,
}

impl Job for InternalTransfers {
    const NAME: &'static str = "internal_transfers";
    type Item = WalletId;
    type Scratch = InternalTransferScratch;

    fn items(&self) -> Vec<WalletId> {
        let is_item = |state: &State, id: WalletId, wallet: &Wallet| {
            wallet.active().is_ok_and(|active_wallet| {
                state.is_safe(id)
                    || may_move(state, active_wallet)
                    || fan_out::candidate(state, active_wallet).is_some()
                    || tiers::is_out_of_range(state, id, active_wallet)
            })
        };
        self.bus.read(|state| {
            let items = state.wallets.iter().filter(|(id, wallet)| is_item(state, **id, wallet));
            items.map(|(id, _)| *id).collect()
        })
    }

    fn woken_by(&self, wakeup: Wakeup) -> Vec<WalletId> {
        // A new policy may add a gas station, or raise its limits.
        if matches!(wakeup, Wakeup::Entry(Stream::Governance)) {
            return self.items();
        }
        if let Wakeup::Entry(Stream::Transfer(id)) = wakeup {
            return self.bus.read(|state| {
                let request = state.transfers.get(&id).and_then(Transfer::request);
                let short = request.and_then(|request| {
                    let waiting = request.awaits_liquidity.then_some(request.intent.wallet);
                    waiting.or_else(|| request.kind.receiver().filter(|to| request.refills(*to)))
                });
                short.into_iter().collect()
            });
        }
        if let Wakeup::Entry(Stream::Wallet(id)) = wakeup { vec![id] } else { vec![] }
    }

    fn dependency(&self, wallet: &WalletId) -> String {
        let network = self.bus.read(|state| state.network_of(*wallet));
        network.map_or_else(String::new, |network| network.to_string())
    }

    async fn step(
        &self,
        wallet: &WalletId,
        scratch: &mut InternalTransferScratch,
    ) -> Result<Next, StepError> {
        if let Some(next) = Box::pin(self.deploy_safe(*wallet, scratch)).await? {
            return Ok(next);
        }
        let now = self.bus.now();
        scratch.rejected.prune(now);
        self.bus.read(|state| {
            scratch.leaving = tiers::leaving(state, *wallet, &scratch.leaving, now);
            for (asset, at) in scratch.reverts.take_repeated(state) {
                let address = address_text(active_wallet(state, *wallet)?, at);
                let reason = reasons::token_transfer_keeps_failing(asset, &address);
                scratch.rejected.suspend(asset, at, reason, now);
            }
            Ok::<_, Refusal>(())
        })?;
        let mut is_refilling = false;
        for (id, seen_open) in scratch.refills.values_mut() {
            if self.bus.read(|state| state.transfers.get(id).is_some_and(|it| !it.is_over())) {
                (is_refilling, *seen_open) = (true, now);
            }
        }
        let next = match self.advance(*wallet, None, scratch).await? {
            // The worker would drop the scratch state, and a rejected refill would return at once.
            Next::Done if is_refilling => Next::Wait(StateReason::new(reasons::awaiting_refill())),
            next @ (Next::Continue | Next::Wait(_) | Next::Done) => next,
        };
        Ok(scratch.rejected.explain(next, self.bus.now()))
    }
}

/// How long a refusal must persist before an alert opens. The ledger can change while a step waits
/// for the node, so that the chosen transfer is no longer needed. The next step then chooses anew.
const REFUSAL_ALERT_DELAY: Duration = Duration::from_secs(30);
/// How often a transfer to a Safe is requested again while that awaits observers.
const DEPLOYMENT_RECHECK: Duration = Duration::from_secs(5);

impl InternalTransfers {
    /// Takes the next step toward deploying a wallet's Safe. `None` if it has none, or that is done.
    async fn deploy_safe(
        &self,
        wallet: WalletId,
        scratch: &mut InternalTransferScratch,
    ) -> Result<Option<Next>, StepError> {
        let network =
            self.bus.read(|state| state.network_of(wallet).filter(|_| state.is_safe(wallet)));
        let Some(network) = network.filter(|_| !scratch.is_deployed) else { return Ok(None) };
        let address = self.bus.read(|state| safe_of(state, wallet))?.address()?;
        let node = self.nodes.node(network).ok_or_else(|| no_node(network))?;
        scratch.is_deployed = node.safe_nonce(&address).await?.is_some();
        if scratch.is_deployed {
            return Ok(None);
        }
        let submitter = Submitter { bus: &self.bus, nodes: &self.nodes };
        submitter.deploy(wallet, &mut scratch.deployment).await.map(Some)
    }

    /// Runs a wallet's next step, fetching the network's fees first if the step depends on them.
    /// If a pending `sweep` is given, the step is toward its gas top-up.
    async fn advance(
        &self,
        wallet: WalletId,
        sweep: Option<UnfundedSweep>,
        scratch: &mut InternalTransferScratch,
    ) -> Result<Next, StepError> {
        let transfer = TransferId(self.bus.new_id());
        let mut tx_params = None;
        let mut simulations = Simulations::default();
        let (command, failure) = loop {
            let params = tx_params.as_ref();
            let command = match self.next(wallet, sweep, transfer, scratch, params, &simulations)? {
                Step::AskPrice(network) => {
                    tx_params = Some(self.nodes.tx_params(network).await?);
                    continue;
                }
                Step::Done => return Ok(Next::Done),
                Step::Wait(wait) => return Ok(Next::Wait(wait)),
                Step::Execute(command) => *command,
            };
            if let Command::RequestInternalTransfer(requested) = &command
                && simulations.begin(requested)
            {
                if self.bus.read(|state| is_unfunded_sweep(state, requested)) {
                    break (command, Some("reconciliation found a shortfall there".to_owned()));
                }
                match estimate(&self.bus, &self.nodes, &TransferRequest::from(requested)).await? {
                    Estimate::Fails { reason } => break (command, Some(reason)),
                    Estimate::Succeeds { gas } => {
                        if simulations.record(&requested.intent, gas) {
                            continue;
                        }
                    }
                }
            }
            break (command, None);
        };
        // A token's contract rejects the transfer, or the address has less than the ledger shows.
        if let Command::RequestInternalTransfer(requested) = &command
            && let Some(reason) = failure
        {
            let asset = requested.intent.asset;
            let at = requested.internal.from;
            let address = self
                .bus
                .read(|state| active_wallet(state, wallet).map(|from| address_text(from, at)))?;
            probe_source(&self.bus, &self.nodes, requested).await?;
            let reason = reasons::token_transfer_rejected(asset, &address).with_diagnostic(reason);
            scratch.rejected.add(asset, at, reason, self.bus.now());
            return Ok(Next::Continue);
        }
        self.execute(command, scratch).await
    }

    /// Records a command, unless it requests a transfer that is bound to fail.
    async fn execute(
        &self,
        command: Command,
        scratch: &mut InternalTransferScratch,
    ) -> Result<Next, StepError> {
        let mut fan_out = None;
        if let Command::RequestInternalTransfer(requested) = &command {
            let InternalRequested { intent, internal } = requested;
            if let Some(reason) = probe_destination(&self.bus, &self.nodes, requested).await? {
                scratch.rejected.add(intent.asset, internal.from, reason, self.bus.now());
                return Ok(Next::Continue);
            }
            scratch.rejected.clear(intent.asset, internal.from);
            scratch.reverts.watch(requested);
            let request = TransferRequest::from(requested);
            if request.is_fan_out() {
                fan_out = internal.utxos.first().cloned();
            } else if !internal.utxos.is_empty()
                && let Some(wait) = Box::pin(self.wait_if_unplannable(&request)).await
            {
                return Ok(Next::Wait(wait));
            }
        }
        let refill = if let Command::RequestRefill { intent, .. } = &command {
            Some((intent.asset, (intent.transfer, self.bus.now())))
        } else {
            None
        };
        match self.bus.record(command).await {
            Ok(_) => {
                // A refused refill has reached no approver, so it may be retried at once.
                scratch.refills.extend(refill);
                scratch.fan_out = fan_out.map(|utxo| (utxo, self.bus.now()));
                Ok(Next::Continue)
            }
            // The receiving Safe has no address until observers have attested its deployment.
            Err(CommandError::Refused(refusal)) if refusal.code == ErrorCode::ObserversMissing => {
                let wait = StateReason::new(reasons::internal_transfer_refused(refusal.reason));
                let wait = wait.until(after(self.bus.now(), DEPLOYMENT_RECHECK));
                Ok(Next::Wait(wait.alert(Role::Initiator).delayed(ALERT_DELAY)))
            }
            // The cause is a freeze, a quarantined key, or insufficient funds for the fees.
            Err(CommandError::Refused(refusal)) => Ok(Next::Wait(
                StateReason::new(reasons::internal_transfer_refused(refusal.reason))
                    .alert(Role::Initiator)
                    .delayed(REFUSAL_ALERT_DELAY),
            )),
            Err(error) => Err(error.into()),
        }
    }

    /// Returns a wait if no transaction can be built from the chosen UTXOs, for example because its
    /// change would be below Cardano's minimum. The transfer would fail, and be chosen again.
    async fn wait_if_unplannable(&self, request: &TransferRequest) -> Option<StateReason> {
        let error = try_plan(&self.bus, &self.nodes, request).await.ok()?.err()?;
        if !matches!(error, PlanError::Impossible(_) | PlanError::AboveMaxFee(_)) {
            return None;
        }
        let wait = StateReason::new(reasons::internal_transfer_unplannable(error.reason()));
        Some(wait.alert(Role::Initiator).delayed(ALERT_DELAY))
    }

    /// Decides a wallet's next step from the state. `tx_params` has the network's fees, once they
    /// are known.
    fn next(
        &self,
        wallet: WalletId,
        sweep: Option<UnfundedSweep>,
        transfer: TransferId,
        scratch: &InternalTransferScratch,
        tx_params: Option<&TxParams>,
        simulations: &Simulations,
    ) -> Result<Step, Refusal> {
        let now = self.bus.now();
        self.bus.read(|state| {
            let fee = |asset: Asset, key: &ActiveKey, inputs| {
                if !key.is_safe() {
                    return simulations.fee(asset, key, inputs, tx_params?);
                }
                // A Safe needs no gas. But what it sends of the native asset must be worth a submission.
                let limits = InternalTransferLimits::for_wallet(state, wallet, now).ok()?;
                Some(if asset.is_native() { limits.max_fee } else { Amount::ZERO })
            };
            let fee: Option<Fee<'_>> = if tx_params.is_some() { Some(&fee) } else { None };
            let active_wallet = active_wallet(state, wallet)?;
            let top_up_fee =
                tx_params.and_then(|params| simulations.top_up_fee(active_wallet.network, params));
            let input =
                StepInput { state, wallet, active_wallet, fee, top_up_fee, transfer, now, scratch };
            sweep.map_or_else(|| step(&input), |sweep| sweep.step(&input))
        })
    }
}

/// Everything that decides a wallet's next step.
struct StepInput<'a> {
    state: &'a State,
    wallet: WalletId,
    /// The wallet's state, including its funds.
    active_wallet: &'a ActiveWallet,
    /// `None` until the network's fees are known.
    fee: Option<Fee<'a>>,
    /// The fee of a gas top-up, once one has been simulated.
    top_up_fee: Option<Amount>,
    /// The ID for the next transfer, unless it is a gas top-up.
    transfer: TransferId,
    now: Timestamp,
    scratch: &'a InternalTransferScratch,
}

enum Step {
    /// There is nothing to move. A deposit makes the wallet an item again.
    Done,
    Wait(StateReason),
    /// Whether an internal transfer is worth its fee depends on this network's fees.
    AskPrice(Network),
    Execute(Box<Command>),
}

fn key_of<'a>(state: &'a State, wallet: &ActiveWallet) -> Result<&'a ActiveKey, Refusal> {
    lookup::key(state, wallet.key)?.existing()
}

/// Returns whether a wallet may have something to move: it was rotated, has too many UTXOs, or has
/// funds at deposit addresses.
fn may_move(state: &State, wallet: &ActiveWallet) -> bool {
    let has_funds_to_move = || match &wallet.funds {
        Funds::Utxos(utxos) => {
            key_of(state, wallet).is_ok_and(|key| has_too_many_utxos(wallet, utxos, key))
        }
        Funds::Balance(balance) => {
            balance.assets().any(|asset| balance.total(asset) > balance.balance_in(asset).amount)
        }
    };
    wallet.rotation.is_some() || has_funds_to_move()
}

/// Suggests the total fee budget for a wallet's rotation: twice what moving its current funds costs
/// at `max_fee` per transfer, to leave room for late deposits, plus any budget authorized earlier.
pub fn suggested_total(state: &State, wallet: WalletId, max_fee: Amount) -> Amount {
    let moves = active_wallet(state, wallet).and_then(|from| match &from.funds {
        Funds::Utxos(utxos) => {
            let utxos_per_transfer = max_utxos(from, key_of(state, from)?);
            Ok(utxos.free.len().div_ceil(utxos_per_transfer))
        }
        Funds::Balance(balance) => Ok(balance.moves()),
    });
    let moves = u128::try_from(moves.unwrap_or(1).max(1)).unwrap_or(u128::MAX);
    let cost = Amount::new(max_fee.units().saturating_mul(moves).saturating_mul(2));
    let earlier =
        state.rotation_fee_budgets.get(&wallet).map_or(Amount::ZERO, FeeBudget::authorized);
    cost.checked_add(earlier).unwrap_or(cost)
}

/// The maximum number of concurrent internal transfers per wallet. Each reserves its max fee in the
/// daily budget until it finishes.
///
/// Each waits for its confirmations, so this limits the rate of sweeps. A higher value would put more
/// gas top-ups ahead of a withdrawal's nonce than the 64 that Geth queues for an account.
const MAX_PENDING: usize = 64;

/// Decides a wallet's next step.
fn step(input: &StepInput<'_>) -> Result<Step, Refusal> {
    match tiers::step(input)? {
        None => step_within_wallet(input),
        // While a rebalance or refill waits, the wallet still sweeps deposits.
        Some(Step::Wait(wait)) => {
            let step = step_within_wallet(input)?;
            Ok(if matches!(step, Step::Done) { Step::Wait(wait) } else { step })
        }
        Some(step) => Ok(step),
    }
}

/// Decides the next step within a wallet, or to its successor. A fan-out comes last.
fn step_within_wallet(input: &StepInput<'_>) -> Result<Step, Refusal> {
    Ok(match sweep_step(input)? {
        Step::Done => fan_out::step(input)?,
        // Dust that isn't worth consolidating must not prevent a fan-out.
        Step::Wait(wait) => match fan_out::step(input)? {
            Step::Done => Step::Wait(wait),
            Step::Wait(_) if wait.alert.is_some() => Step::Wait(wait),
            step @ (Step::Wait(_) | Step::AskPrice(_) | Step::Execute(_)) => step,
        },
        step @ (Step::AskPrice(_) | Step::Execute(_)) => step,
    })
}

/// Decides the next sweep, consolidation or rotation transfer.
fn sweep_step(input: &StepInput<'_>) -> Result<Step, Refusal> {
    let StepInput { state, wallet, active_wallet: from, now, .. } = *input;
    let rejected = &input.scratch.rejected;
    if !may_move(state, from) {
        return Ok(Step::Done);
    }
    let limits = match InternalTransferLimits::for_wallet(state, wallet, now) {
        Ok(limits) => limits,
        // Without a gas station in the policy, only withdrawals consolidate UTXOs.
        Err(_) if from.funds.utxos().is_ok() => return Ok(Step::Done),
        Err(refusal) => return Ok(not_allowed(&refusal)),
    };
    let pending = Pending::from_state(state, wallet, from);
    let max_pending = if from.funds.utxos().is_ok() { 1 } else { MAX_PENDING };
    let under_way = || StateReason::new(reasons::awaiting_internal_transfers());
    if pending.moving.len() >= max_pending {
        return Ok(wait_with_gas_alert(state, from, &limits, under_way()));
    }
    let above_limits = |cost| Step::Wait(too_expensive(state, wallet, from.network, &limits, cost));
    let tokens = state.tokens();
    let native = from.network.native_asset();
    let choice = if is_empty(from) {
        Choice::TooLittle
    } else {
        let Some(fee) = input.fee else { return Ok(Step::AskPrice(from.network)) };
        let chooser = TransferChooser {
            active_wallet: from,
            key: key_of(state, from)?,
            tokens: &tokens,
            limits: &limits,
            fee,
            top_up_fee: input.top_up_fee,
            busy: &pending.moving,
            rejected,
        };
        chooser.next()
    };
    match choice {
        // Users have approved transfers for which no funds are reserved yet, and an internal
        // transfer could take what they need.
        Choice::Move(_) if limits.rotation.is_some() && pending.approved => {
            Ok(wait(reasons::awaiting_approved_withdrawals()))
        }
        Choice::Move(planned)
            if !pending.moving.is_empty() && starves_subsidies(&limits, &planned) =>
        {
            Ok(wait_with_gas_alert(state, from, &limits, under_way()))
        }
        Choice::Move(planned) => request_internal_transfer(input, &limits, planned),
        // The top-up's simulation has failed, which raises its own alert if it lasts.
        Choice::Needs(_) if rejected.contains(native, AddressPath::OMNIBUS) => {
            Ok(wait(reasons::awaiting_gas_top_up()))
        }
        Choice::Needs(amount) => Ok(Step::Wait(needs_native_asset(wallet, from, amount))),
        // Pending transfers release most of their share of the budget when they confirm.
        Choice::TooExpensive(cost) if !pending.moving.is_empty() && cost <= limits.max_fee => {
            Ok(wait_with_gas_alert(state, from, &limits, under_way()))
        }
        Choice::TooExpensive(cost) => Ok(above_limits(cost)),
        Choice::TooLittle if !pending.moving.is_empty() => {
            Ok(wait_with_gas_alert(state, from, &limits, under_way()))
        }
        Choice::TooLittle if limits.rotation.is_none() => {
            let wait = StateReason::new(reasons::remainder_not_worth_fee());
            Ok(wait_with_gas_alert(state, from, &limits, wait.until(after(now, RETRY_INTERVAL))))
        }
        Choice::TooLittle if is_left_behind(from, &tokens) => Ok(retire_key(input, &pending)),
        Choice::TooLittle if !rejected.is_empty() => Ok(wait(reasons::awaiting_blocked_tokens())),
        // The remainder would be worth the rotation's max fee, but isn't worth the current fee.
        Choice::TooLittle => {
            let key = key_of(state, from)?;
            let cost = input.fee.and_then(|fee| fee(native, key, 1));
            Ok(above_limits(cost.unwrap_or(Amount::new(u128::MAX))))
        }
    }
}

/// Whether `planned` would reserve so much of the daily budget that no fee subsidy fits. A sweep or
/// gas top-up that queues behind a stuck nonce could then never release its reservation.
fn starves_subsidies(limits: &InternalTransferLimits, planned: &PlannedTransfer) -> bool {
    let gas = if planned.gas_for.is_some() { planned.amount } else { Amount::ZERO };
    let left = limits.budget.left(limits.total).saturating_sub(planned.max_fee.saturating_add(gas));
    planned.asset.network().funds().has_nonces()
        && limits.rotation.is_none()
        && left < limits.max_fee
}

/// Returns whether a wallet has nothing to move, regardless of fees.
fn is_empty(from: &ActiveWallet) -> bool {
    match &from.funds {
        Funds::Utxos(utxos) => utxos.free.is_empty(),
        Funds::Balance(balance) => balance.moves() == 0,
    }
}

/// Returns whether everything left in a rotated wallet is dust that isn't worth moving.
fn is_left_behind(from: &ActiveWallet, tokens: &Tokens) -> bool {
    let mut assets = from.tokens().into_iter().chain([from.network.native_asset()]);
    assets.all(|asset| from.rotation_dust(asset, tokens).is_some())
}

/// Waits with an alert, because the policy sets no fee limits for this wallet's internal transfers.
fn not_allowed(refusal: &Refusal) -> Step {
    let reason = reasons::sweeps_need_gas_station(&refusal.reason);
    Step::Wait(StateReason::new(reason).alert(Role::Compliance))
}

/// Returns the address, or its derivation path if the log lacks it.
/// Returns whether a sweep's address is known to lack funds. Not every node's simulation notices
/// that, and the sweep would reserve the funds that a quorum needs to write off.
fn is_unfunded_sweep(state: &State, requested: &InternalRequested) -> bool {
    let (Intent { wallet, asset, network, .. }, from) =
        (&requested.intent, requested.internal.from);
    let address = active_wallet(state, *wallet).ok().and_then(|it| it.addresses.at(from));
    !network.funds().has_utxos()
        && from != AddressPath::OMNIBUS
        && address.is_some_and(|it| state.reconciliation.is_short_at(*wallet, *asset, it))
}

fn address_text(from: &ActiveWallet, at: AddressPath) -> String {
    from.address_at(at).map_or_else(|| at.to_string(), |(address, _)| address.to_string())
}

fn wait(reason: Reason) -> Step {
    Step::Wait(StateReason::new(reason))
}

/// A wallet's unfinished outgoing transfers.
struct Pending {
    /// The addresses with a pending internal transfer out of them, or a pending gas top-up.
    moving: BTreeSet<AddressPath>,
    /// Whether users have approved a transfer for which no funds are reserved yet.
    approved: bool,
    /// Whether there is any transfer.
    any: bool,
}

impl Pending {
    fn from_state(state: &State, wallet: WalletId, from: &ActiveWallet) -> Self {
        let mut pending = Self { moving: BTreeSet::new(), approved: false, any: false };
        // The recipient of a gas top-up, or the sender of any other internal transfer.
        let address = |request: &TransferRequest, receiver: WalletId| {
            let to = from.addresses.get(&request.intent.destination).map(|derived| derived.path);
            let is_gas = receiver == wallet && request.sender() == AddressPath::OMNIBUS;
            to.filter(|_| is_gas).unwrap_or(request.sender())
        };
        for (transfer, request) in state.transfers_from(wallet) {
            pending.any = true;
            match request.kind.receiver() {
                Some(to) => drop(pending.moving.insert(address(request, to))),
                None => {
                    pending.approved |= matches!(transfer, Transfer::Approved(_))
                        && !request.deferred
                        && !request.awaits_liquidity;
                }
            }
        }
        pending
    }
}

/// The delay before retrying funds that couldn't be moved. Fees or the token's contract may have
/// changed by then.
const RETRY_INTERVAL: Duration = Duration::from_hours(1);

/// Waits, and raises an alert if the gas station's account or the address that funds gas holds less
/// than the daily fee budget.
fn wait_with_gas_alert(
    state: &State,
    from: &ActiveWallet,
    limits: &InternalTransferLimits,
    wait: StateReason,
) -> Step {
    let native = from.network.native_asset();
    let active_account =
        state.accounts.get(&limits.account).and_then(|account| account.active().ok());
    let in_account =
        active_account.map_or(Amount::ZERO, strongroom_domain::account::ActiveAccount::available);
    let free = from.funds.free(native);
    let budget = native.amount(limits.total);
    let low = if limits.rotation.is_some() {
        None
    } else if in_account < limits.total {
        Some(reasons::gas_account_low(limits.account, native.amount(in_account), budget))
    } else if from.funds.balance().is_ok() && free < limits.total {
        from.address_at(AddressPath::OMNIBUS)
            .map(|(address, _)| reasons::gas_address_low(address, native.amount(free), budget))
    } else {
        None
    };
    let Some(reason) = low else { return Step::Wait(wait) };
    Step::Wait(StateReason { reason, ..wait }.alert(Role::Initiator))
}

/// Retires the key of a wallet that was emptied, once nothing needs the key.
fn retire_key(input: &StepInput<'_>, pending: &Pending) -> Step {
    let StepInput { state, wallet, active_wallet: from, now, .. } = *input;
    let key = state.keys.get(&from.key).and_then(|key| key.active().ok());
    let left = from.funds.total(from.network.native_asset());
    match key {
        None => {
            let wait = StateReason::new(reasons::rotated_key_quarantined());
            Step::Wait(wait.alert(Role::SecurityOfficer))
        }
        Some(key) if key.retired && left.is_zero() => Step::Done,
        Some(key) if key.retired => {
            let reason = reasons::rotation_left_dust(from.network.native_asset().amount(left));
            Step::Wait(StateReason::new(reason).until(after(now, RETRY_INTERVAL)))
        }
        Some(_) if pending.any || from.funds.has_reservations() => {
            wait(reasons::awaiting_outgoing_transfers())
        }
        Some(key) => wait_for_siblings(state, key, wallet)
            .map_or_else(|| Step::Execute(Box::new(Command::RetireKey { wallet })), Step::Wait),
    }
}

/// Returns the wait for another wallet of `key` that still needs it, if there is one.
fn wait_for_siblings(state: &State, key: &ActiveKey, wallet: WalletId) -> Option<StateReason> {
    let mut others = key.wallets.iter().copied().filter(|other| *other != wallet);
    let is_unrotated =
        |id: &WalletId| active_wallet(state, *id).is_ok_and(|other| other.rotation.is_none());
    if let Some(other) = others.clone().find(is_unrotated) {
        return Some(StateReason::new(reasons::sibling_not_rotated(other)).alert(Role::Initiator));
    }
    let other = others.find(|other| check_rotation_complete(state, *other).is_err())?;
    Some(StateReason::new(reasons::awaiting_sibling_rotation(other)))
}

/// Derives the address at which a wallet receives internal transfers. On an account-based network
/// this is its omnibus address, which is assigned to the same account as the rotated wallet's.
fn derive_address(
    state: &State,
    from: &ActiveWallet,
    wallet: WalletId,
    path: AddressPath,
) -> Result<Step, Refusal> {
    let to = active_wallet(state, wallet)?;
    let address = key_address(key_of(state, to)?, to.network, path).map_err(|error| {
        Refusal::new(
            ErrorCode::KeyState,
            reasons::wallet_address_underivable().with_diagnostic(error),
        )
    })?;
    let account = match path.branch {
        Branch::Change => None,
        Branch::Deposit => from.address_at(path).and_then(|(_, account)| account),
    };
    let derived = AddressDerived { address, path, account };
    Ok(Step::Execute(Box::new(Command::DeriveAddress { wallet, derived })))
}

/// Requests an internal transfer, or first derives its destination address if that is missing.
fn request_internal_transfer(
    input: &StepInput<'_>,
    limits: &InternalTransferLimits,
    planned: PlannedTransfer,
) -> Result<Step, Refusal> {
    let StepInput { state, wallet, active_wallet: from, .. } = *input;
    let PlannedTransfer { asset, utxos, amount, max_fee, gas_for, .. } = planned;
    let (transfer, to, path) = match gas_for {
        Some(GasReceiver { address, deposit }) => {
            (TransferId::for_gas(deposit, input.now), wallet, address)
        }
        None => (input.transfer, limits.to, own_path(from.network)),
    };
    let Some((destination, _)) = active_wallet(state, to)?.address_at(path) else {
        return derive_address(state, from, to, path);
    };
    let subtract_fee = asset.is_native() && gas_for.is_none();
    let max_fee = if state.is_safe(wallet) { Amount::ZERO } else { max_fee };
    let intent = Intent {
        transfer,
        subtract_fee,
        max_fee,
        ..own_intent(input, limits, asset, amount, destination)
    };
    let internal = InternalTransfer {
        from: planned.from,
        to,
        rotation: limits.rotation,
        utxos,
        allows: None,
        submits: None,
    };
    let requested = InternalRequested { intent, internal };
    Ok(Step::Execute(Box::new(Command::RequestInternalTransfer(requested))))
}

/// Builds the intent of a transfer to one of our addresses. The gas station's account pays its fee.
fn own_intent(
    input: &StepInput<'_>,
    limits: &InternalTransferLimits,
    asset: Asset,
    amount: Amount,
    destination: &Address,
) -> Intent {
    Intent {
        transfer: input.transfer,
        account: Some(limits.account),
        wallet: input.wallet,
        network: asset.network(),
        asset,
        amount,
        subtract_fee: false,
        destination: destination.clone(),
        request: None,
        call: None,
        to_contract: false,
        priority: Priority::Medium,
        external_id: None,
        fee_account: Some(limits.account),
        max_fee: limits.max_fee,
        service_fee: None,
    }
}
