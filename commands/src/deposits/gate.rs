//! Follows the *gate*, the service in front of our Lightning node, in place of a block scan.
//!
//! The log records the gate's signed events in sequence, so the job needs no cursor of its own, and
//! there are no reorgs. Each payment then becomes a deposit by itself, so one that exceeds the
//! node's max balance delays no other.

use super::{Blocks, MAX_PARALLEL_COMMANDS};
use crate::{
    CommandError, Request, reasons,
    worker::{Next, StateReason, StepError, Wakeup, after},
};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use strongroom_domain::{
    Actor, Command, Network, Reason, State, decide,
    deposit::{BlockRef, Deposit},
    governance::Role,
};
use strongroom_rpc::ChainNode;

/// The maximum number of events that one step records, so that their deposits don't wait for a long
/// backlog.
const MAX_EVENTS_PER_STEP: u64 = 100;

impl Blocks {
    /// Records the gate's events up to `tip`, and what follows from them.
    pub(super) async fn follow_gate(
        &self,
        network: Network,
        node: &dyn ChainNode,
        tip: &BlockRef,
    ) -> Result<Next, StepError> {
        let last_event = || {
            self.bus.read(|state| Some(state.reconciliation.gates.last(state.gate_key(network)?)))
        };
        let problem = match last_event() {
            Some(last) => self.record_events(network, node, &last, tip).await?,
            None => None,
        };
        let behind = last_event().map_or(0, |last| tip.height.saturating_sub(last.height));
        self.nodes.set_blocks_behind(network, behind);
        if problem.is_some() {
            // Transfers wait too, because their outcomes couldn't be recorded.
            self.nodes.forget_tip(network);
        } else if self.nodes.set_tip(network, tip) || behind > 0 {
            self.worker.notify(Wakeup::Block(network));
        }
        // One at a time and oldest first, because they compete for the room below the max balance.
        for (deposit, seen, _) in self.bus.read(|state| state.gate_deposits(network)) {
            self.record_if_allowed(Command::SeeDeposit { deposit, seen }).await?;
        }
        let due = self.bus.read(|state| due_commands(state, network));
        let recording: Vec<_> =
            due.into_iter().map(|command| self.record_if_allowed(command)).collect();
        let _: Vec<()> =
            stream::iter(recording).buffered(MAX_PARALLEL_COMMANDS).try_collect().await?;
        // Balance deposits need no watching here.
        self.nodes.take_unwatched(network);
        let wait = if let Some(reason) = problem {
            StateReason::new(reason).alert(Role::Administrator)
        } else if behind > 0 {
            return Ok(Next::Continue);
        } else {
            self.nodes.set_recorded(network);
            StateReason::new(reasons::awaiting_block(tip.height.saturating_add(1)))
        };
        Ok(Next::Wait(wait.until(after(self.bus.now(), self.interval))))
    }

    /// Records some of the events after `last`. Returns the problem if an operator must intervene.
    async fn record_events(
        &self,
        network: Network,
        node: &dyn ChainNode,
        last: &BlockRef,
        tip: &BlockRef,
    ) -> Result<Option<Reason>, StepError> {
        if tip.height <= last.height {
            return Ok((tip != last).then(|| reasons::gate_journal_differs(network, last.height)));
        }
        let end = tip.height.min(last.height.saturating_add(MAX_EVENTS_PER_STEP));
        for number in last.height.saturating_add(1)..=end {
            let missing = || StepError::Unavailable(reasons::node_lacks_block(network, number));
            let signed = node.gate_event(number).await?.ok_or_else(missing)?;
            let request = Request::new(Command::RecordGateEvent(signed), Actor::Watcher);
            match self.bus.execute(request).await {
                Ok(_) => {}
                Err(CommandError::Refused(refusal)) => {
                    return Ok(Some(reasons::gate_event_refused(network, refusal.reason)));
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(None)
    }

    /// Records a command unless the domain refuses it. The next step then tries again, and
    /// reconciliation reports a payment that stays uncredited.
    async fn record_if_allowed(&self, command: Command) -> Result<(), StepError> {
        if self.bus.read(|state| decide(state, command.clone(), state.time).is_err()) {
            return Ok(());
        }
        match self.bus.execute(Request::new(command, Actor::Watcher)).await {
            Ok(_) | Err(CommandError::Refused(_)) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }
}

/// Returns the commands that credit the network's new deposits, and finalize its confirmed
/// transfers. The `screenings` job credits deposits that are pending screening.
fn due_commands(state: &State, network: Network) -> Vec<Command> {
    let deposits = state.uncredited_deposits().filter(|(key, id, _)| {
        state.network_of(key.wallet) == Some(network)
            && matches!(state.deposits.get(id), Some(Deposit::Confirming(_)))
    });
    let credits =
        deposits.map(|(_, deposit, _)| Command::CreditDeposit { deposit, confirmations: 1 });
    let transfers = state.unfinalized_transfers(network);
    credits
        .chain(transfers.map(|(transfer, _)| Command::FinalizeTransfers([transfer].into())))
        .collect()
}
