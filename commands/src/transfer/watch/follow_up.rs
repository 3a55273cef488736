//! The last phase of a step of the transfers job, if the step made no progress. It does three
//! things:
//!
//! - Searches the chain for a transaction that the step's brief lookup couldn't locate.
//! - Delays the alert about a rejected broadcast until a lagging node can no longer explain it.
//! - Notices when broadcasts keep failing with an error that the node's client doesn't recognize.

use super::{
    OnChain, Watching,
    locate::{BRIEF, Discovery, Tracking, unfinished},
};
use crate::{
    reasons,
    transfer::Transfers,
    worker::{Next, StepError},
};
use std::time::Duration;
use strongroom_chains::planner;
use strongroom_domain::{Command, Network, TransferId, governance::Role, transfer::Transfer};
use strongroom_rpc::RejectionReason;
use tokio::time::Instant;

/// A search's time limit doubles up to this. It starts low, because the transfer can't react to
/// anything else meanwhile.
const MAX_SEARCH_TIME: Duration = Duration::from_mins(1);

/// A rejection must last for this many blocks' time, and for [`LAG_POLLS`] polls.
const LAG_BLOCKS: u64 = 5;
const LAG_POLLS: u32 = 3;
const MIN_LAG: Duration = Duration::from_secs(10);
const MAX_LAG: Duration = Duration::from_mins(10);

/// How long a broadcast's error counts as an outage. It ends before the worker alerts about one.
const BROADCAST_PATIENCE: Duration = Duration::from_mins(5);

impl Transfers {
    /// Returns a step's final result, given the `result` of its action.
    pub(in crate::transfer) async fn follow_up(
        &self,
        id: TransferId,
        transfer: &Transfer,
        result: Result<Next, StepError>,
        watching: &mut Watching,
    ) -> Result<Next, StepError> {
        let result =
            self.check_failing_broadcast(id, transfer, result, &mut watching.tracking).await;
        let rejection = watching.tracking.rejection;
        let is_idle = matches!(
            result,
            Ok(Next::Wait(_)) | Err(StepError::Unavailable(_) | StepError::Failed(_))
        );
        let search = if std::mem::take(&mut watching.tracking.needs_search) && is_idle {
            Box::pin(self.search_while_idle(id, transfer, watching)).await
        } else {
            Ok(None)
        };
        watching.tracking.rejection = None;
        let next = match search {
            Ok(Some(next)) => {
                watching.tracking.rejected_since = None;
                return Ok(next);
            }
            // One of our own attempts may have used the inputs or the nonce, so no user must be
            // advised to cancel.
            Err(error @ StepError::Unavailable(_))
                if rejection == Some(RejectionReason::Superseded) =>
            {
                return result.and(Err(error));
            }
            Err(StepError::Unavailable(reason)) => {
                let diagnostic = reason.diagnostic();
                tracing::warn!(transfer = %id, %reason, ?diagnostic, "can't look up the transaction");
                result?
            }
            Err(error @ (StepError::Failed(_) | StepError::Corrupt(_))) => return Err(error),
            Ok(None) => result?,
        };
        Ok(self.allow_for_lag(transfer, next, rejection, &mut watching.tracking))
    }

    /// Returns `result`, unless broadcasts keep failing although the node responds. The error may
    /// then be about the fee, so an underpriced attempt is replaced. Any other needs an operator.
    async fn check_failing_broadcast(
        &self,
        id: TransferId,
        transfer: &Transfer,
        result: Result<Next, StepError>,
        tracking: &mut Tracking,
    ) -> Result<Next, StepError> {
        let since = tracking.failing_since.take();
        let error = tracking.broadcast_error.take().filter(|error| result.as_ref() == Err(error));
        let Some(StepError::Unavailable(cause)) = error else { return result };
        let (Transfer::Signed(attempts) | Transfer::Broadcast(attempts)) = transfer else {
            return result;
        };
        let network = attempts.request.intent.network();
        let since = *tracking.failing_since.insert(since.unwrap_or_else(Instant::now));
        if since.elapsed() < BROADCAST_PATIENCE || network.has_own_node() {
            return result;
        }
        let node = self.node(network)?;
        node.tip().await?;
        let can_bump = planner(network)?.can_speed_up(network);
        if can_bump
            && (tracking.suspects_cancellation(attempts) || self.is_underpriced(attempts).await?)
        {
            return Box::pin(self.replace(id, attempts, attempts.returns)).await;
        }
        // A sequencer's outage affects all transfers alike.
        let wait = self.wait(self.settings.look_every, reasons::broadcast_keeps_failing(id, cause));
        let wait = wait.alert(Role::Administrator).shared(format!("broadcasts on {network}"));
        Ok(self.wait_in_queue(attempts).unwrap_or(Next::Wait(wait)))
    }

    /// Returns `None` unless the search changes what the transfer does next.
    async fn search_while_idle(
        &self,
        id: TransferId,
        transfer: &Transfer,
        watching: &mut Watching,
    ) -> Result<Option<Next>, StepError> {
        let Some(attempts) = transfer.attempts() else { return Ok(None) };
        // Signing needs no node, and every other action reports a missing one itself.
        let Ok(Some(chain_look)) = self.chain_look(id, attempts) else { return Ok(None) };
        let limit = watching.tracking.search_limit.unwrap_or(BRIEF);
        let search = chain_look.search(limit, &mut watching.tracking).await;
        if search.as_ref().is_err_and(|error| *error == unfinished()) {
            watching.tracking.search_limit = Some(limit.saturating_mul(2).min(MAX_SEARCH_TIME));
        }
        let Some(discovery) = search? else { return Ok(None) };
        let attempt = attempts.current.attempt;
        if matches!(transfer, Transfer::Signed(_))
            && matches!(&discovery, Discovery::Logged(found, _) if found.signed.attempt == attempt)
        {
            return self
                .execute(Command::RecordBroadcast { transfer: id, attempt })
                .await
                .map(Some);
        }
        let on_chain = chain_look.discovered(discovery, watching).await?;
        Ok(if let OnChain::Over(next) = on_chain { Some(next) } else { None })
    }

    /// Replaces the alert about a recent rejection with a plain wait. A replica that lags by a few
    /// blocks lacks the wallet's newest funds, or the transaction that another replica has mined.
    fn allow_for_lag(
        &self,
        transfer: &Transfer,
        next: Next,
        rejection: Option<RejectionReason>,
        tracking: &mut Tracking,
    ) -> Next {
        use RejectionReason::{InsufficientFunds, Invalid, Superseded};
        let since = tracking.rejected_since.take();
        let (Transfer::Signed(attempts) | Transfer::Broadcast(attempts)) = transfer else {
            return next;
        };
        let has_alert = matches!(&next, Next::Wait(wait) if wait.alert.is_some());
        if !has_alert || !matches!(rejection, Some(Superseded | InsufficientFunds | Invalid)) {
            return next;
        }
        let since = tracking.rejected_since.insert(since.unwrap_or_else(Instant::now));
        if since.elapsed() >= self.tolerated_lag(attempts.request.intent.network()) {
            return next;
        }
        Next::Wait(self.wait(self.settings.look_every, reasons::retrying_rejected_transaction()))
    }

    fn tolerated_lag(&self, network: Network) -> Duration {
        if network.has_own_node() {
            return Duration::ZERO;
        }
        let blocks = network.seconds_for(LAG_BLOCKS).map_or(MIN_LAG, Duration::from_secs);
        blocks.max(self.settings.look_every.saturating_mul(LAG_POLLS)).clamp(MIN_LAG, MAX_LAG)
    }
}
