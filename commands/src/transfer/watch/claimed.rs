//! Holds a transfer's outcome while *observers*, independent services with their own nodes, attest
//! the server's *claim* of it. Blocks and log entries wake the transfer meanwhile, which would
//! otherwise repeat its lookups each time.

use super::Watching;
use crate::{
    reasons,
    screenings::wait_for_observers,
    transfer::Transfers,
    worker::{Next, StateReason, StepError, after},
};
use std::time::Duration;
use strongroom_domain::{
    Command, ErrorCode, Refusal, State, TransferId, WalletId,
    attestation::{AttestedFact, ChainClaim},
    missing_observers,
    transfer::Attempts,
};
use tokio::time::Instant;

/// How soon a claimed outcome is looked up again on a development chain, where reorgs are made on
/// demand. Observers normally attest it sooner.
const DEVELOPMENT_RECHECK: Duration = Duration::from_secs(10);

/// The reasons for which a transfer waits for its wallet's other transfers to be booked.
const WAITS_FOR_OUTCOMES: [&str; 7] = [
    reasons::plan_balance_insufficient::CODE,
    reasons::plan_utxos_insufficient::CODE,
    reasons::plan_utxos_below_amount::CODE,
    reasons::plan_cancellation_output_unavailable::CODE,
    reasons::awaiting_allowance::CODE,
    reasons::awaiting_earlier_call::CODE,
    reasons::awaiting_earlier_revocation::CODE,
];

/// An outcome that the node has shown, and that the log has as a claim.
pub(super) struct ClaimedOutcome {
    /// The command that books it.
    command: Command,
    /// When to look it up again, in case the node was wrong or a reorg has changed it.
    recheck_at: Instant,
}

/// Returns the wait for observers, unless they have attested the transfer's outcome.
fn unattested(state: &State, id: TransferId) -> Option<StateReason> {
    let fact = AttestedFact::Outcome(id);
    let missing = missing_observers(state, fact);
    (missing > 0).then(|| {
        let reason = reasons::attestations_missing(fact, missing);
        wait_for_observers(Refusal::new(ErrorCode::ObserversMissing, reason))
    })
}

/// Returns the wait for observers, if they hold up a transfer from or to the wallet.
fn unattested_in_wallet(state: &State, wallet: WalletId) -> Option<StateReason> {
    state.reconciliation.attestations.claims().find_map(|claim| {
        let ChainClaim::Outcome(outcome) = claim else { return None };
        let request = state.transfers.get(&outcome.transfer)?.request()?;
        if request.intent.wallet != wallet && request.kind.receiver() != Some(wallet) {
            return None;
        }
        unattested(state, outcome.transfer)
    })
}

impl Transfers {
    /// Executes the `command` that books an outcome, or claims the outcome if observers must attest
    /// it first.
    pub(super) async fn book_outcome(
        &self,
        attempts: &Attempts,
        command: Command,
        watching: &mut Watching,
    ) -> Result<Next, StepError> {
        let next = self.execute(command.clone()).await?;
        let Next::Wait(wait) = next else { return Ok(next) };
        let mut delay = self.settings.look_every;
        if !attempts.request.intent.network().has_public_chain() {
            delay = delay.min(DEVELOPMENT_RECHECK);
        }
        let recheck_at = Instant::now() + delay;
        watching.claimed = Some(Box::new(ClaimedOutcome { command, recheck_at }));
        Ok(Next::Wait(wait.until(after(self.bus.now(), delay))))
    }

    /// Books a recently claimed outcome, or waits for its attestations. Returns `None` if the
    /// transfer must be looked up instead.
    pub(super) async fn book_claimed(
        &self,
        id: TransferId,
        watching: &mut Watching,
    ) -> Result<Option<Next>, StepError> {
        let Some(claimed) = watching.claimed.take() else { return Ok(None) };
        let left = claimed.recheck_at.saturating_duration_since(Instant::now());
        let (is_open, wait) = self.bus.read(|state| {
            (state.reconciliation.attestations.claimed_outcome(id).is_some(), unattested(state, id))
        });
        if !is_open || left.is_zero() {
            return Ok(None);
        }
        let Some(wait) = wait else {
            return Box::pin(self.execute(claimed.command)).await.map(Some);
        };
        watching.claimed = Some(claimed);
        Ok(Some(Next::Wait(wait.until(after(self.bus.now(), left)))))
    }

    /// Replaces a wait for funds, such as change, with the wait for the observers who hold them up.
    /// An outage then opens one alert, instead of one for each wallet.
    pub(in crate::transfer) fn blame_observers(
        &self,
        wallet: WalletId,
        wait: StateReason,
    ) -> StateReason {
        if !WAITS_FOR_OUTCOMES.contains(&wait.reason.code()) {
            return wait;
        }
        match self.bus.read(|state| unattested_in_wallet(state, wallet)) {
            Some(observers) => StateReason { until: wait.until, ..observers },
            None => wait,
        }
    }
}
