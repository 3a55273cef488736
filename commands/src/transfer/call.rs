//! The steps in which a contract call differs from a withdrawal. Before it is planned, it waits for
//! its allowance and for the wallet's previous call. Before it is confirmed, the tokens that its
//! contract took are compared with what was approved.
//!
//! If a call spends tokens, the server first sets the contract's ERC-20 allowance in a separate
//! transfer, the *grant*.

use super::{SHORT_WAIT, Transfers, destination::address_at, sign::Signing};
use crate::{
    allowances::request_internal_transfer,
    reasons,
    worker::{Next, StepError},
};
use strongroom_chains::Estimate;
use strongroom_domain::{
    AddressPath, AssetAmounts, ErrorCode, Intent, Reason, State, Timestamp, Txid,
    audit::check_member,
    call::AllowanceState,
    check_allowance,
    deposit::BlockRef,
    earlier_allowance,
    governance::Role,
    granted_call,
    transfer::{Attempts, Transfer, TransferRequest},
};
use strongroom_rpc::TransactionStatus;

/// Returns whether a call needs an allowance that hasn't been requested yet. Such a call can't be
/// simulated.
pub(super) fn lacks_grant(state: &State, intent: &Intent) -> bool {
    let needs_allowance = state
        .governance
        .in_force()
        .is_ok_and(|governance| intent.allowance_token(&governance.policy.tokens).is_some());
    needs_allowance && !state.allowances.contains_key(&intent.transfer)
}

/// Returns why a call can't be planned yet because of an allowance.
fn awaited_allowance(state: &State, intent: &Intent, estimate: &Estimate) -> Option<Reason> {
    let Some(allowance) = state.allowances.get(&intent.transfer) else {
        let earlier = earlier_allowance(state, intent)?;
        return Some(reasons::awaiting_earlier_revocation(earlier));
    };
    // The call succeeds once a block has the grant, so it needn't wait for confirmations.
    let is_under_way = state.transfers.get(&allowance.grant).is_some_and(|grant| !grant.is_over());
    let is_awaited = check_allowance(state, intent.transfer).is_err()
        || (is_under_way && matches!(estimate, Estimate::Fails { .. }));
    is_awaited.then(|| reasons::awaiting_allowance(allowance.grant))
}

/// Returns why a grant or its call must end unsigned: the other one has ended, or the contract
/// shouldn't keep the allowance. A freeze only delays other transfers, but ends such a call,
/// because the contract may have been compromised.
fn reason_to_end(state: &State, request: &TransferRequest, now: Timestamp) -> Option<Reason> {
    if let Some(call) = granted_call(state, request) {
        let has_ended = state.transfers.get(&call).is_none_or(Transfer::is_over);
        return has_ended.then(reasons::grant_call_ended);
    }
    request.intent.allowance_token(&state.governance.in_force().ok()?.policy.tokens)?;
    let allowance = state.allowances.get(&request.intent.transfer);
    if let Some(allowance) = allowance {
        let grant = state.transfers.get(&allowance.grant);
        let has_failed = grant.is_some_and(|grant| grant.is_over() && !grant.is_confirmed());
        if has_failed || allowance.state != AllowanceState::Open {
            return Some(reasons::call_allowance_ended(allowance.grant));
        }
    }
    // An air-gapped signer may have signed an attempt in time, so only signers can tell whether its
    // approval has expired.
    let has_attempt = state.transfers.get(&request.intent.transfer)?.attempts().is_some();
    let valid_at = if has_attempt { Timestamp::EPOCH } else { now };
    let refusal = check_member(state, request.intent.transfer, now, valid_at).err()?;
    let can_wait = matches!(
        refusal.code,
        ErrorCode::ScreeningMissing | ErrorCode::TimeLock | ErrorCode::BalanceDisputed
    ) || (matches!(refusal.code, ErrorCode::Frozen | ErrorCode::AccountOverdraft)
        && allowance.is_none());
    (!can_wait).then_some(refusal.reason)
}

impl Transfers {
    /// Ends an unsigned call or grant that has a [`reason_to_end`]. Returns `None` for all other
    /// transfers.
    pub(super) async fn end_call_or_grant(
        &self,
        transfer: &Transfer,
        signing: &mut Signing,
    ) -> Result<Option<Next>, StepError> {
        let request = transfer.request().filter(|request| request.intent.call.is_some());
        let Some(request) = request.filter(|_| transfer.awaits_signature()) else {
            return Ok(None);
        };
        let now = self.bus.now();
        let Some(reason) = self.bus.read(|state| reason_to_end(state, request, now)) else {
            return Ok(None);
        };
        let id = request.intent.transfer;
        match transfer.attempts() {
            None => self.fail(id, reason, Vec::new()).await.map(Some),
            // Its cancellation is under way.
            Some(attempts) if attempts.returns.is_some() || attempts.is_cancellation_approved() => {
                Ok(None)
            }
            Some(attempts) => self.give_up(id, attempts, reason, signing).await.map(Some),
        }
    }

    /// Returns the wait for a call that can't be planned yet. The caller holds the wallet's
    /// planning lock.
    pub(super) async fn wait_before_call(
        &self,
        request: &TransferRequest,
        estimate: &Estimate,
    ) -> Result<Option<Next>, StepError> {
        if !request.is_call() {
            return Ok(None);
        }
        let intent = &request.intent;
        if let Some(reason) = self.bus.read(|state| awaited_allowance(state, intent, estimate)) {
            return Ok(Some(Next::Wait(self.wait(SHORT_WAIT, reason))));
        }
        // Balances are compared by block, so the effects of two calls in one block couldn't be told
        // apart.
        let earlier_calls: Vec<Attempts> = self.bus.read(|state| {
            let calls = state.transfers_from(intent.wallet).filter(|(_, other)| other.is_call());
            calls.filter_map(|(transfer, _)| Transfer::attempts(transfer).cloned()).collect()
        });
        for attempts in &earlier_calls {
            if !self.is_in_block(attempts).await? {
                let reason = reasons::awaiting_earlier_call(attempts.request.intent.transfer);
                return Ok(Some(Next::Wait(self.wait(SHORT_WAIT, reason))));
            }
        }
        Ok(None)
    }

    async fn is_in_block(&self, attempts: &Attempts) -> Result<bool, StepError> {
        let node = self.node(attempts.request.intent.network)?;
        for attempt in attempts.complete.values() {
            if let TransactionStatus::InBlock(_) =
                node.status(&attempt.signed.transaction, 0).await?
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Requests the allowance of a call that lacks it. The caller has planned the call, so the
    /// wallet can afford it.
    pub(super) async fn request_grant(&self, intent: &Intent) -> Result<Option<Next>, StepError> {
        if !self.bus.read(|state| lacks_grant(state, intent)) {
            return Ok(None);
        }
        request_internal_transfer(&self.bus, &self.nodes, intent.network, intent.transfer)
            .await
            .map(Some)
    }

    /// Returns an alert if a call in this block took different tokens or amounts than were
    /// approved.
    pub(super) async fn check_taken(
        &self,
        intent: &Intent,
        transaction: &Txid,
        block: &BlockRef,
    ) -> Result<Option<Next>, StepError> {
        let tokens = self.bus.read(State::tokens);
        let caller =
            self.bus.read(|state| address_at(state, intent.wallet, AddressPath::OMNIBUS))?;
        let node = self.node(intent.network)?;
        let taken = node.tokens_spent(&caller, transaction, block, &tokens).await?;
        let mut approved = AssetAmounts::from([(intent.asset, intent.amount)]);
        approved.remove(&intent.network.native_asset());
        let Some(taken) = taken.filter(|taken| *taken != approved) else { return Ok(None) };
        let amounts =
            |sums: &AssetAmounts| sums.iter().map(|(asset, sum)| asset.amount(*sum)).collect();
        let reason = reasons::call_took_unapproved_tokens(amounts(&taken), amounts(&approved));
        Ok(Some(self.alert(reason, Role::SecurityOfficer)))
    }
}
