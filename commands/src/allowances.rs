//! The background job that revokes token allowances after contract calls.
//!
//! A contract call that spends tokens takes three transactions: a *grant* of the allowance, the
//! call, and a *revocation*. This job requests the revocation either as soon as the call is signed,
//! so that it directly follows the call, or once the call can no longer be made. The `transfers`
//! job requests grants, and executes both. They are *internal transfers*: they need no approval,
//! and the institution pays their fees from a budget.

use crate::{
    Bus, ChainNodes, CommandError,
    lookup::active_wallet,
    reasons,
    transfer::estimate,
    worker::{Job, Next, StateReason, StepError, Wakeup, after},
};
use std::{sync::Arc, time::Duration};
use strongroom_chains::{Estimate, planner};
use strongroom_domain::{
    Amount, Asset, Command, ErrorCode, InternalTransferLimits, Network, Reason, Refusal, State,
    Stream, Timestamp, TransferId, WalletId,
    account::ActiveAccount,
    allowance_transfer,
    governance::Role,
    reason::AssetAmount,
    transfer::{InternalRequested, Transfer, TransferRequest},
};

/// The delay before a refused internal transfer is requested again.
const RETRY_DELAY: Duration = Duration::from_secs(30);
/// The minimum delay between two revocations of an allowance, because each failure can cost a fee.
const REPEAT_DELAY: Duration = Duration::from_mins(10);

/// The job that revokes allowances. Its items are the calls whose contracts may still have one.
pub struct Allowances {
    /// Records the revocation requests.
    pub bus: Bus,
    /// Simulates revocations and estimates their fees.
    pub nodes: Arc<ChainNodes>,
}

enum AllowanceStep {
    Done,
    Wait(Reason),
    Revoke(Network),
}

impl Job for Allowances {
    const NAME: &'static str = "allowances";
    type Item = TransferId;
    /// The time before which no further revocation is requested.
    type Scratch = Timestamp;

    fn items(&self) -> Vec<TransferId> {
        self.bus.read(|state| {
            let open = state.allowances.iter().filter(|(_, allowance)| !allowance.has_ended());
            open.map(|(call, _)| *call).collect()
        })
    }

    fn woken_by(&self, wakeup: Wakeup) -> Vec<TransferId> {
        if let Wakeup::Entry(Stream::Freezes | Stream::Governance) = wakeup {
            return self.items();
        }
        let Wakeup::Entry(Stream::Transfer(id)) = wakeup else { return Vec::new() };
        self.bus.read(|state| {
            let request = state.transfers.get(&id).and_then(Transfer::request);
            let call = request.and_then(TransferRequest::allows).unwrap_or(id);
            if state.allowances.contains_key(&call) { vec![call] } else { Vec::new() }
        })
    }

    async fn step(&self, call: &TransferId, not_before: &mut Timestamp) -> Result<Next, StepError> {
        let now = self.bus.now();
        match self.bus.read(|state| next_step(state, *call))? {
            AllowanceStep::Done => Ok(Next::Done),
            AllowanceStep::Wait(reason) => {
                Ok(Next::Wait(StateReason::new(reason).until(after(now, RETRY_DELAY))))
            }
            AllowanceStep::Revoke(_) if now < *not_before => {
                let wait = StateReason::new(reasons::revocation_failed());
                Ok(Next::Wait(wait.until(*not_before).alert(Role::SecurityOfficer)))
            }
            AllowanceStep::Revoke(network) => {
                let next =
                    request_internal_transfer(&self.bus, &self.nodes, network, *call).await?;
                if matches!(next, Next::Continue) {
                    *not_before = after(now, REPEAT_DELAY);
                }
                Ok(next)
            }
        }
    }
}

fn next_step(state: &State, call: TransferId) -> Result<AllowanceStep, Refusal> {
    let allowance = state.allowances.get(&call).filter(|allowance| !allowance.has_ended());
    let Some(allowance) = allowance else { return Ok(AllowanceStep::Done) };
    let grant = state.transfers.get(&allowance.grant);
    Ok(if allowance.revocation().is_some() {
        AllowanceStep::Wait(reasons::awaiting_revocation())
    } else if state.transfers.get(&call).is_some_and(Transfer::awaits_signature) {
        AllowanceStep::Wait(reasons::awaiting_call_signature())
    } else if grant.is_some_and(Transfer::awaits_signature) {
        AllowanceStep::Wait(reasons::awaiting_grant_signature())
    } else {
        AllowanceStep::Revoke(active_wallet(state, allowance.wallet)?.network)
    })
}

/// Requests the grant of a call's allowance, or its revocation if it was already granted. Waits
/// with an alert if the request is refused.
pub(crate) async fn request_internal_transfer(
    bus: &Bus,
    nodes: &ChainNodes,
    network: Network,
    call: TransferId,
) -> Result<Next, StepError> {
    let tx_params = nodes.tx_params(network).await?;
    let id = TransferId(bus.new_id());
    let now = bus.now();
    // A refusal is reported below, and a failing simulation when the transfer is planned.
    let mut gas = 0;
    if let Ok(requested) = bus.read(|state| allowance_transfer(state, call, id, now))
        && let Estimate::Succeeds { gas: used } =
            estimate(bus, nodes, &TransferRequest::from(&requested)).await?
    {
        gas = used;
    }
    let fee = planner(network)?.simulated_fee(gas, &tx_params).unwrap_or(Amount::new(u128::MAX));
    let refusal = match bus.read(|state| affordable_transfer(state, call, id, fee, now)) {
        Ok(requested) => match bus.record(Command::RequestInternalTransfer(requested)).await {
            Ok(_) => return Ok(Next::Continue),
            Err(CommandError::Refused(refusal)) => refusal,
            Err(error) => return Err(error.into()),
        },
        Err(refusal) => refusal,
    };
    let wait = StateReason::new(reasons::allowance_change_refused(refusal.reason));
    Ok(Next::Wait(wait.until(after(now, RETRY_DELAY)).alert(Role::Initiator)))
}

/// Returns the next grant or revocation, with a max fee that the budget, the account and the wallet
/// can all afford.
fn affordable_transfer(
    state: &State,
    call: TransferId,
    id: TransferId,
    fee: Amount,
    now: Timestamp,
) -> Result<InternalRequested, Refusal> {
    let mut requested = allowance_transfer(state, call, id, now)?;
    let room = FeeRoom::new(state, requested.intent.wallet, now)?;
    let mut funds = room.funds();
    // A grant takes only half, and none of the call's max fee, so that the call and the revocation
    // can follow.
    if let Some(Transfer::Approved(request)) = state.transfers.get(&call) {
        let left = room.in_wallet.saturating_sub(request.intent.max_fee);
        funds = Amount::new(funds.min(left).units() / 2);
    }
    requested.intent.max_fee = room.max_fee(funds, fee, reasons::allowance_fees_unaffordable)?;
    Ok(requested)
}

/// What bounds the max fee of a wallet's next automatic call, in base units of the native asset.
pub(crate) struct FeeRoom {
    native: Asset,
    limit: Amount,
    in_budget: Amount,
    in_account: Amount,
    in_wallet: Amount,
}

impl FeeRoom {
    pub(crate) fn new(state: &State, id: WalletId, now: Timestamp) -> Result<Self, Refusal> {
        let (wallet, limits) =
            (active_wallet(state, id)?, InternalTransferLimits::for_wallet(state, id, now)?);
        let native = wallet.network.native_asset();
        let account = state.accounts.get(&limits.account).and_then(|account| account.active().ok());
        Ok(Self {
            native,
            limit: limits.max_fee,
            in_budget: limits.budget.left(limits.total),
            in_account: account.map_or(Amount::ZERO, ActiveAccount::available),
            in_wallet: wallet.funds.free(native),
        })
    }

    /// Returns what the budget, the account and the wallet can all afford.
    pub(crate) fn funds(&self) -> Amount {
        self.in_budget.min(self.in_account).min(self.in_wallet)
    }

    /// Returns the highest max fee within `funds`. If that is below `fee`, `explain` gets the fee, the
    /// limit, and what the budget, the account and the wallet have.
    pub(crate) fn max_fee(
        &self,
        funds: Amount,
        fee: Amount,
        explain: fn(AssetAmount, AssetAmount, AssetAmount, AssetAmount, AssetAmount) -> Reason,
    ) -> Result<Amount, Refusal> {
        let max_fee = self.limit.min(funds);
        if max_fee >= fee {
            return Ok(max_fee);
        }
        let [fee, limit, in_budget, in_account, in_wallet] =
            [fee, self.limit, self.in_budget, self.in_account, self.in_wallet]
                .map(|units| self.native.amount(units));
        ErrorCode::Budget.refuse(explain(fee, limit, in_budget, in_account, in_wallet))
    }
}
