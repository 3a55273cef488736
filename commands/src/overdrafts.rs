//! Tells users which clients owe us something, because a reorg took back deposits that they had already
//! used.

use crate::{
    Bus, reasons,
    worker::{Job, Next, StateReason, StepError, Wakeup},
};
use strongroom_domain::{AccountId, Stream, governance::Role};

/// The job. Its items are the accounts that owe us something.
pub struct Overdrafts(pub Bus);

impl Job for Overdrafts {
    const NAME: &'static str = "overdrafts";
    type Item = AccountId;
    type Scratch = ();

    fn items(&self) -> Vec<AccountId> {
        self.0.read(|state| state.overdrawn_accounts.iter().copied().collect())
    }

    fn woken_by(&self, wakeup: Wakeup) -> Vec<AccountId> {
        match wakeup {
            Wakeup::Entry(Stream::Account(id))
                if self.0.read(|state| state.overdrawn_accounts.contains(&id)) =>
            {
                vec![id]
            }
            Wakeup::Entry(_) | Wakeup::Block(_) | Wakeup::Signers => vec![],
        }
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
