//! Requests independent confirmation for commands that need it, such as reverting a deposit after a
//! reorg.
//!
//! The server first writes a *claim* to the log: its own statement about what happened on chain.
//! *Observers*, independently operated services with their own nodes, check the claim and sign
//! *attestations*. The command is accepted only once enough of them have.

use crate::{Bus, CommandError, Request};
use strongroom_domain::{Actor, ChainEvidence, Command, ErrorCode, Refusal, decide, evidence_for};

impl Bus {
    /// Opens the claim that observers must attest before `command` can be recorded. Returns what
    /// the command is waiting for, or `None` if it needs no claim or has its attestations.
    ///
    /// Repeating this is harmless, so a crash leaves nothing to repair.
    pub(crate) async fn claim(&self, command: &Command) -> Result<Option<Refusal>, CommandError> {
        let waiting = self.read(|state| {
            let ChainEvidence::AttestedClaim(claim) = evidence_for(state, command) else {
                return None;
            };
            let refusal = decide(state, command.clone(), state.time).err()?;
            (refusal.code == ErrorCode::ObserversMissing).then_some((claim, refusal))
        });
        let Some((claim, refusal)) = waiting else { return Ok(None) };
        self.execute(Request::new(Command::RecordClaim(claim), Actor::Watcher)).await?;
        Ok(Some(refusal))
    }
}
