//! Prices a replacement: its priority, and whether a fee bump is due.

use super::Transfers;
use crate::{lookup::active_wallet, worker::StepError};
use std::collections::BTreeMap;
use strongroom_chains::{
    PlanError, PlannedTx, StuckTransfer, TransferContext, TxParams, WalletContext, planner,
};
use strongroom_domain::{
    Amount, Priority, Refusal, State,
    transfer::{Attempts, ReturnPurpose},
};

/// Returns a transfer's nonce, and all unconfirmed transfers from its address by nonce. `None` on
/// networks without nonces.
fn nonce_queue<'a>(
    state: &'a State,
    attempts: &Attempts,
) -> Option<(u64, BTreeMap<u64, &'a Attempts>)> {
    let intent = &attempts.request.intent;
    let reserved = &active_wallet(state, intent.wallet).ok()?.funds.balance().ok()?.reserved;
    let own = reserved.get(&intent.transfer)?;
    let queue =
        reserved.iter().filter(|(_, other)| other.from == own.from).filter_map(|(id, other)| {
            Some((other.account_nonce?, state.transfers.get(id)?.attempts()?))
        });
    Some((own.account_nonce?, queue.collect()))
}

/// Returns the highest priority of a transfer and those behind it, which can't confirm before it.
fn inherited_priority(state: &State, attempts: &Attempts) -> Priority {
    let highest = nonce_queue(state, attempts)
        .and_then(|(nonce, queue)| queue.range(nonce..).map(|(_, later)| later.priority()).max());
    highest.unwrap_or_else(|| attempts.priority())
}

/// The inputs for planning a transfer's next attempt.
pub(super) struct Replacement<'a> {
    pub(super) attempts: &'a Attempts,
    /// `None` for a fee bump.
    pub(super) returns: Option<ReturnPurpose>,
    pub(super) tx_params: &'a TxParams,
}

impl Replacement<'_> {
    /// Returns what earlier attempts may have cost by failing, which counts toward the fee limit.
    fn lost_fees(&self, state: &State) -> Result<Amount, Refusal> {
        let context = TransferContext::from_state(state, self.attempts.request.intent.transfer)?;
        context.fees_lost_before(self.attempts.current.attempt.saturating_add(1))
    }

    /// Plans the attempt so that the transfer costs at most `limit`.
    pub(super) fn plan(&self, state: &State, limit: Amount) -> Result<PlannedTx, PlanError> {
        let Self { attempts, returns, tx_params } = *self;
        let request = &attempts.request;
        let max_fee = limit.saturating_sub(self.lost_fees(state)?);
        let context = WalletContext::from_state(state, request.intent.wallet)?.paying(request);
        let stuck = StuckTransfer { attempts, returns, max_fee };
        planner(request.intent.network())?.replace(&context, &stuck, tx_params)
    }
}

impl Transfers {
    /// Returns the current fees at the priority of the transfer's next attempt.
    pub(super) async fn replacement_params(
        &self,
        attempts: &Attempts,
    ) -> Result<TxParams, StepError> {
        let priority = self.bus.read(|state| inherited_priority(state, attempts));
        self.nodes.tx_params_for(attempts.request.intent.network(), priority).await
    }

    /// Returns whether to bump a transaction in the mempool: a user sped it up, or it `is_stuck`
    /// and pays less than the market.
    pub(super) async fn needs_bump(
        &self,
        attempts: &Attempts,
        is_stuck: bool,
    ) -> Result<bool, StepError> {
        let network = attempts.request.intent.network();
        let is_requested = attempts.is_bump_requested();
        if is_requested && planner(network)?.can_speed_up(network) {
            let tx_params = &self.replacement_params(attempts).await?;
            let bump = Replacement { attempts, returns: attempts.returns, tx_params };
            // An unaffordable bump deserves an alert only if the transaction is underpriced.
            if self.bus.read(|state| bump.plan(state, attempts.request.intent.max_fee)).is_ok() {
                return Ok(true);
            }
        }
        Ok((is_stuck || is_requested) && self.is_underpriced(attempts).await?)
    }
}
