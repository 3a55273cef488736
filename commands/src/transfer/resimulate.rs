//! Simulates a payment again before it is replaced, because the gas that it needs may have changed
//! since the first attempt.

use super::{Transfers, destination::estimate, fees::Replacement};
use std::time::Duration;
use strongroom_chains::{PlanError, PlannedTx, StuckTransfer, WalletContext, planner};
use tokio::time::timeout;

/// How long a replacement waits for the simulation.
const SIMULATION_TIMEOUT: Duration = Duration::from_secs(5);

impl Transfers {
    /// Raises the gas or energy limit of a `planned` replacement if necessary. If the node returns
    /// no estimate, the replacement proceeds with the old limit.
    pub(super) async fn with_current_limit(
        &self,
        replacement: &Replacement<'_>,
        planned: Result<PlannedTx, PlanError>,
    ) -> Result<PlannedTx, PlanError> {
        let planned = planned?;
        if replacement.returns.is_some() {
            return Ok(planned);
        }
        let request = &replacement.attempts.request;
        let simulated = timeout(SIMULATION_TIMEOUT, estimate(&self.bus, &self.nodes, request));
        let Ok(Ok(estimate)) = Box::pin(simulated).await else { return Ok(planned) };
        let family = planner(request.intent.network())?;
        self.bus.read(|state| {
            let max_fee = request.fee_limit().saturating_sub(replacement.lost_fees(state)?);
            let context = WalletContext::from_state(state, request.intent.wallet)?.paying(request);
            let attempts = &replacement.base(state)?;
            let stuck = StuckTransfer { attempts, returns: None, max_fee };
            family.raise_limit(&context, &stuck, planned, &estimate, replacement.tx_params)
        })
    }
}
