//! Decides when a transfer must wait because a reorg has reverted it, or removed one of its inputs,
//! and withdraws the claim of an outcome whose block a reorg has replaced.
//!
//! A transfer's *attempts* are its signed transactions. `attempts.undone` is set if one was
//! confirmed and then reverted by a reorg. A *package* is a payment together with its CPFP
//! children.

use super::{SHORT_WAIT, Transfers};
use crate::{
    lookup::active_wallet,
    reasons,
    screenings::wait_for_observers,
    worker::{Next, StateReason, StepError, after},
};
use strongroom_domain::{
    Command, ErrorCode, Intent, Refusal, State, WalletId,
    attestation::{AttestedFact, ChainClaim},
    deposit::Deposit,
    transfer::{Attempts, ReturnPurpose, SignedAttempt, Transfer},
    wallet::{OutPoint, UtxoSet},
};

fn utxo_sets(state: &State) -> impl Iterator<Item = &UtxoSet> {
    state.wallets.values().filter_map(|wallet| wallet.active().ok()?.funds.utxos().ok())
}

/// Returns an output of a reverted transfer that another of our transfers spends.
pub(super) fn spent_output<'a>(state: &'a State, attempts: &Attempts) -> Option<&'a OutPoint> {
    attempts.undone.as_ref()?;
    utxo_sets(state).flat_map(|utxos| &utxos.gone).find(|outpoint| {
        attempts.complete.values().any(|attempt| attempt.signed.transaction == outpoint.txid)
    })
}

/// Returns whether a claimed reorg would change the wallet's funds.
fn disputes_funds(state: &State, claim: &ChainClaim, wallet: WalletId) -> bool {
    match claim {
        ChainClaim::DepositOrphaned(id) => {
            state.deposits.get(id).and_then(Deposit::seen).is_some_and(|seen| seen.wallet == wallet)
        }
        ChainClaim::PaymentOrphaned(id) => {
            let attempts = state.transfers.get(id).and_then(Transfer::unfinalized_attempts);
            attempts.is_some_and(|Attempts { request, .. }| {
                request.intent.wallet == wallet || request.kind.receiver() == Some(wallet)
            })
        }
        ChainClaim::Outcome(_) => false,
    }
}

impl Transfers {
    /// Returns the wait for observers, if a reorg that they have yet to attest affects the funds of
    /// the paying wallet.
    pub(super) fn wait_for_disputed_funds(&self, intent: &Intent) -> Option<StateReason> {
        let network = intent.network();
        let is_disputed = self.bus.read(|state| {
            let mut claims = state.reorg_claims(network);
            claims.any(|(claim, _)| disputes_funds(state, claim, intent.wallet))
        });
        is_disputed.then(|| {
            let reason = reasons::awaiting_reorg_attestation(network);
            let wait = wait_for_observers(Refusal::new(ErrorCode::ObserversMissing, reason));
            wait.until(after(self.bus.now(), SHORT_WAIT))
        })
    }

    /// Withdraws the transfer's claimed outcome if the node has another block at its height.
    /// Observers would otherwise keep an alert open until the transfer ends.
    ///
    /// A missing transaction isn't enough: the node may only be behind, and withdrawing voids the
    /// claim's attestations and any proposal to confirm it.
    pub(super) async fn withdraw_orphaned_outcome(
        &self,
        attempts: &Attempts,
    ) -> Result<(), StepError> {
        let intent = &attempts.request.intent;
        let claimed = self.bus.read(|state| {
            Some(state.reconciliation.attestations.claimed_outcome(intent.transfer)?.block.clone())
        });
        let Some(block) = claimed else { return Ok(()) };
        // A failed lookup must not delay the transfer, and the next step repeats it.
        if let Ok(Some(hash)) = self.node(intent.network())?.resolve_block_hash(block.height).await
            && hash != block.hash
        {
            let fact = AttestedFact::Outcome(intent.transfer);
            self.bus.record(Command::WithdrawClaim { fact }).await?;
        }
        Ok(())
    }

    /// Returns whether rebroadcasting `attempt` could invalidate another transfer, which spends an
    /// output of the attempt that a reorg has reverted.
    pub(super) fn endangers_spender(&self, attempts: &Attempts, attempt: &SignedAttempt) -> bool {
        let spent = self.bus.read(|state| spent_output(state, attempts).cloned());
        let Some(OutPoint { txid, .. }) = spent else { return false };
        // Any fee bump outside its package conflicts with it. A child of such a bump adds no danger,
        // because it can't confirm without its parent.
        attempt.signed.transaction != txid
            && attempt.returns != Some(ReturnPurpose::Cancellation)
            && attempts.complete.iter().any(|(number, kept)| {
                kept.signed.transaction == txid
                    && !attempts.is_in_package(attempt.authorized.attempt, *number)
                    && attempt.parent().is_none_or(|parent| attempts.is_in_package(parent, *number))
            })
    }

    /// Returns the wait for a reverted transfer that must not be replaced by an attempt of the
    /// kind `returns`.
    pub(super) fn wait_after_reorg(
        &self,
        attempts: &Attempts,
        returns: Option<ReturnPurpose>,
    ) -> Option<Next> {
        let cancels = returns == Some(ReturnPurpose::Cancellation);
        let may_cancel =
            attempts.is_cancellation_approved() || (cancels && attempts.can_be_canceled());
        if attempts.undone.is_none() || may_cancel {
            return None;
        }
        // A mined payment can't end without its child, so no reorg bars that one's bump.
        let bumps_child =
            matches!(returns, Some(ReturnPurpose::Cpfp { parent }) if attempts.bumps_child(parent));
        let reason = if cancels || (attempts.is_barred_by_reorg() && !bumps_child) {
            reasons::stuck_after_reorg()
        } else {
            // A fee bump would invalidate that transfer for good, because its inputs can't change.
            self.bus.read(|state| spent_output(state, attempts).map(reasons::stuck_output_spent))?
        };
        Some(Next::Wait(self.wait(self.settings.look_every, reason)))
    }

    /// Returns the wait for an input that a reorg has removed. That normally confirms again, so
    /// there is no alert until the transfer is overdue.
    pub(super) fn wait_for_reverted_input(&self, attempts: &Attempts) -> Option<Next> {
        let intent = &attempts.request.intent;
        let reason = self.bus.read(|state| {
            let utxos = active_wallet(state, intent.wallet).ok()?.funds.utxos().ok()?;
            let mut inputs = utxos.reserved.get(&intent.transfer)?.keys();
            inputs.find(|input| utxos.gone.contains(*input)).map(reasons::awaiting_reverted_input)
        })?;
        Some(Next::Wait(self.wait(self.settings.look_every, reason)))
    }
}
