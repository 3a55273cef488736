//! Raises an alert once a network's withdrawals have spent half of their daily fee budget, so that
//! operators can react before withdrawals have to wait.

use crate::{
    Bus, reasons,
    worker::{Job, Next, StateReason, StepError, Wakeup},
};
use strongroom_domain::{Amount, Network, Stream, governance::Role};

/// The job that watches the fee budgets for withdrawals. Its items are the networks that have one.
pub struct WithdrawalFees(pub Bus);

impl Job for WithdrawalFees {
    const NAME: &'static str = "withdrawal_fees";
    type Item = Network;
    type Scratch = ();

    fn items(&self) -> Vec<Network> {
        self.0.read(|state| {
            let Ok(governance) = state.governance.in_force() else { return Vec::new() };
            governance.policy.withdrawal_fees_per_day.keys().copied().collect()
        })
    }

    fn woken_by(&self, wakeup: Wakeup) -> Vec<Network> {
        if matches!(wakeup, Wakeup::Entry(Stream::Governance)) { self.items() } else { Vec::new() }
    }

    async fn step(&self, network: &Network, (): &mut ()) -> Result<Next, StepError> {
        let now = self.0.now();
        // Max fees in flight don't count here, or the alert would come and go with each burst.
        let usage = self.0.read(|state| {
            let budget =
                *state.governance.in_force().ok()?.policy.withdrawal_fees_per_day.get(network)?;
            Some((state.withdrawal_fees.get(network)?.spent_on(now), budget))
        });
        let is_half_spent = |(spent, budget): &(Amount, Amount)| spent.saturating_mul(2) >= *budget;
        let Some((spent, budget)) = usage.filter(is_half_spent) else { return Ok(Next::Done) };
        let native = network.native_asset();
        let reason =
            reasons::withdrawal_fees_high(*network, native.amount(spent), native.amount(budget));
        Ok(Next::Wait(StateReason::new(reason).until(now.plus_seconds(60)).alert(Role::Initiator)))
    }
}
