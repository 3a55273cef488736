//! Raises an alert for each client with an overdraft, which arises when a reorg or a write-off takes
//! funds that the client has already spent.

use crate::{
    Bus, reasons,
    worker::{Job, Next, StateReason, StepError, Wakeup},
};
use strongroom_domain::{AccountId, Stream, governance::Role};

/// The job that alerts on overdrafts. Its items are the overdrawn accounts.
pub struct Overdrafts(pub Bus);

impl Job for Overdrafts {
    const NAME: &'static str = "overdrafts";
    type Item = AccountId;
    type Scratch = ();

    fn items(&self) -> Vec<AccountId> {
        self.0.read(|state| state.overdrawn_accounts.iter().copied().collect())
    }

    fn woken_by(&self, wakeup: Wakeup) -> Vec<AccountId> {
        // Not only overdrawn accounts, because a repayment must close the alert.
        if let Wakeup::Entry(Stream::Account(id)) = wakeup { vec![id] } else { vec![] }
    }

    async fn step(&self, id: &AccountId, (): &mut ()) -> Result<Next, StepError> {
        let owed = self.0.read(|state| {
            let account = state.accounts.get(state.overdrawn_accounts.get(id)?)?.active().ok()?;
            Some((account.client, account.asset.amount(account.overdraft)))
        });
        let Some((client, overdraft)) = owed else { return Ok(Next::Done) };
        let reason = reasons::client_owes_overdraft(client, overdraft);
        Ok(Next::Wait(StateReason::new(reason).alert(Role::Initiator)))
    }
}
