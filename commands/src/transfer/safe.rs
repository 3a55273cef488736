//! The steps of a Safe's transfer once its owners have signed: a hot wallet submits the call, and the
//! transfer ends when the Safe has used its nonce, in any account's submission.
//!
//! A submission that reverts leaves the nonce unused, and its signatures public and valid. So it ends
//! nothing, and only a cancellation can release the funds.

use super::{SHORT_WAIT, TransferScratch, Transfers, watch::OnChain};
use crate::{
    reasons,
    safes::{Submitter, open_submission, safe_of},
    worker::{Next, StepError},
};
use strongroom_chains::ethereum::safe::SafeTx;
use strongroom_domain::{
    Command, TransferId,
    governance::Role,
    transfer::{Attempts, SafeSubmission, Transfer},
};
use strongroom_rpc::TransactionStatus;

impl Transfers {
    /// Takes the next step toward executing a signed attempt that no block has.
    pub(super) async fn submit_for_safe(
        &self,
        transfer: &Transfer,
        attempts: &Attempts,
        on_chain: OnChain,
        scratch: &mut TransferScratch,
    ) -> Result<Next, StepError> {
        if let OnChain::Unknown(error) = on_chain {
            return Err(error);
        }
        let intent = &attempts.request.intent;
        let (id, wallet) = (intent.transfer, intent.wallet);
        // After a reorg, the current attempt may be one that was never signed.
        let Some(newest) = attempts.complete.values().next_back() else {
            return Err(StepError::Failed(reasons::signed_transaction_missing()));
        };
        let nonce = SafeTx::parse(&newest.authorized.unsigned)?.nonce;
        let address = self.bus.read(|state| safe_of(state, wallet))?.address()?;
        let call =
            SafeSubmission { safe: wallet, transfer: Some(id), data: newest.signed.raw.clone() };
        let is_public = self.bus.read(|state| {
            let submission = open_submission(state, &call).and_then(|id| state.transfers.get(&id));
            matches!(submission, Some(Transfer::Broadcast(_)))
        });
        if is_public && matches!(transfer, Transfer::Signed(_)) {
            let attempt = attempts.current.attempt;
            return self.execute(Command::RecordBroadcast { transfer: id, attempt }).await;
        }
        let submitter = Submitter { bus: &self.bus, nodes: &self.nodes };
        match self.node(intent.network)?.safe_nonce(&address).await? {
            // A reorg has removed the deployment.
            None => submitter.deploy(wallet, &mut scratch.submitted).await,
            Some(next) if next < nonce => {
                Ok(Next::Wait(self.wait(SHORT_WAIT, reasons::awaiting_safe_nonce(next))))
            }
            Some(next) if next > nonce => self.nonce_was_used(id, attempts).await,
            Some(_) => submitter.submit(&address, &call, &mut scratch.submitted).await,
        }
    }

    /// Finds out what has used the transfer's nonce since its attempts were last looked up.
    async fn nonce_was_used(&self, id: TransferId, attempts: &Attempts) -> Result<Next, StepError> {
        let node = self.node(attempts.request.intent.network)?;
        for attempt in attempts.complete.values() {
            if node.attempt_status(attempt, 0).await? != TransactionStatus::Unknown {
                return Ok(Next::Continue);
            }
        }
        if let Some(command) = self.find_unlogged(id, attempts).await? {
            return self.execute(command).await;
        }
        // A provider's replicas can briefly disagree about the nonce.
        let wait = self.wait(SHORT_WAIT, reasons::foreign_transaction_confirmed());
        Ok(Next::Wait(wait.alert(Role::SecurityOfficer).delayed(self.settings.look_every)))
    }
}
