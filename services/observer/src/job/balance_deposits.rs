//! Verifies *balance deposits* against the observer's own node. Such a deposit credits a surplus at
//! an address, and is proven by the address's balance at a block instead of by a transaction.
//!
//! The domain decides how much of that balance is new when the deposit is recorded (decision 0071).
//! It can't know whether the log hides a reorg, whose returned funds would pass for a surplus. So
//! the observer checks both the balance and the [`SurplusBasis`].

use super::{ObservedLog, Observer, ObserverScratch, chain::Chain};
use crate::reasons;
use std::{collections::BTreeSet, time::Duration};
use strongroom_domain::{
    Amount, Position, State, creditable_surplus,
    deposit::{BlockRef, DepositOrigin, DepositSeen},
    transfer::Transfer,
    wallet::SpentFunds,
};
use strongroom_rpc::{PastBalance, past_balance};
use strongroom_worker::{Next, StepError};

/// The pause before another attempt to verify a balance, which can read thousands of blocks.
const RETRY_INTERVAL: Duration = Duration::from_mins(10);

/// Why one state of the log allows an uncredited balance deposit's amount.
pub(super) struct SurplusBasis {
    position: Position,
    /// The unfinalized blocks that would make the surplus smaller if they were orphaned: those of
    /// outflows up to the deposit's block, and of inflows after it.
    blocks: BTreeSet<BlockRef>,
}

impl SurplusBasis {
    /// Returns `None` if `state` doesn't allow the amount. The rules' check isn't enough, because
    /// the server can record the deposit first, and revert the orphaned transfer afterward.
    pub(super) fn from_state(state: &State, seen: &DepositSeen) -> Option<Self> {
        let DepositOrigin::Balance(balance) = seen.origin else { return None };
        let key = state.balance_key(seen.wallet, &seen.address, seen.asset)?;
        let (network, height) = (state.network_of(seen.wallet)?, seen.block.height);
        let is_here =
            |wallet, address: &_, asset| state.balance_key(wallet, address, asset) == Some(key);
        let mut blocks = BTreeSet::new();
        // The log counts this deposit by now, and inflows that the balance doesn't include yet.
        let mut balance = balance.saturating_add(seen.amount);
        for (_, later) in state.unfinalized_deposits(network, height.checked_add(1)?..=u64::MAX) {
            if is_here(later.wallet, &later.address, later.asset) {
                balance = balance.saturating_add(later.amount);
                blocks.insert(later.block.clone());
            }
        }
        for (id, block) in state.unfinalized_transfers(network) {
            let Some(Transfer::Confirmed(payment)) = state.transfers.get(&id) else { continue };
            let request = &payment.attempts.request;
            let intent = &request.intent;
            if block.height > height {
                let receiver = request.kind.receiver();
                if receiver.is_some_and(|to| is_here(to, &intent.destination, intent.asset)) {
                    balance = balance.saturating_add(payment.confirmed.paid);
                    blocks.insert(block.clone());
                }
            } else if let Some(SpentFunds::Nonce(reservation)) = &payment.spent
                && (intent.wallet, reservation.payer(key.asset)) == (key.wallet, key.path)
            {
                blocks.insert(block.clone());
            }
        }
        let surplus = creditable_surplus(state, key, balance, height..=height).ok()?;
        (seen.amount <= surplus).then_some(Self { position: state.head.position, blocks })
    }
}

impl<L: ObservedLog> Observer<L> {
    /// Returns `None` if the deposit's amount is a surplus on the observer's chain, and otherwise
    /// what to wait for. Call it after [`Self::verify_balance`].
    pub(super) async fn verify_surplus(
        &self,
        chain: &Chain,
        seen: &DepositSeen,
        basis: Option<&SurplusBasis>,
        scratch: &mut ObserverScratch,
    ) -> Result<Option<Next>, StepError> {
        let Some(SurplusBasis { position, blocks }) = basis else {
            // This is no evidence that the server lied: a new sweep to the address has this effect.
            scratch.looks = scratch.looks.saturating_add(1);
            let pause = self.settings.pause_after(scratch.looks);
            return Ok(Some(Next::Wait(self.wait(reasons::surplus_unverifiable(), pause))));
        };
        let is_known = |block: &BlockRef| {
            chain.progress().as_ref().is_some_and(|progress| progress.links(block, &seen.block))
        };
        let mut lookups: Vec<_> = blocks.iter().filter(|block| !is_known(block)).cloned().collect();
        // The deposit's block comes last, in case a reorg happens between the lookups.
        lookups.push(seen.block.clone());
        for BlockRef { height, hash } in lookups {
            if chain.block_hash(height).await? != hash {
                let cause = reasons::surplus_block_orphaned(height, hash);
                let amount = seen.asset.amount(seen.amount);
                let finding =
                    reasons::deposit_contradicted(amount, &seen.address, seen.block.height, cause);
                return Ok(Some(self.disagree(finding, scratch)));
            }
        }
        // The server could otherwise show the observer a fork in which the surplus is real, because
        // it lacks a deposit.
        let position = position.get();
        if self.custody.witnessed().await?.size < position {
            return Err(StepError::Unavailable(reasons::surplus_entry_unwitnessed(position)));
        }
        Ok(None)
    }

    /// Returns `None` if the chain confirms the `reported` balance, and otherwise what to wait for.
    pub(super) async fn verify_balance(
        &self,
        chain: &Chain,
        seen: &DepositSeen,
        reported: Amount,
        confirmations: u32,
        scratch: &mut ObserverScratch,
    ) -> Result<Option<Next>, StepError> {
        let DepositSeen { address, asset, amount, block, .. } = seen;
        // On other networks, nodes read balances at their tip, and only report final blocks.
        let has_history = chain.network.funds().has_past_balances();
        let confirmations = if has_history { confirmations } else { 1 };
        let is_confirmed = chain.confirmed_height(confirmations).await? >= Some(block.height);
        let node = chain.node().as_ref();
        let objection = if !is_confirmed {
            reasons::block_unconfirmed(confirmations)
        } else if node.block_hash(block.height).await?.as_ref() != Some(&block.hash) {
            reasons::block_hash_differs()
        } else {
            let tokens = self.custody.read_state(State::tokens);
            let later = scratch.later_inflows.get_or_insert_default();
            match past_balance(node, &tokens, seen, later).await.map_err(StepError::unavailable)? {
                PastBalance::Exactly(balance) | PastBalance::AtLeast(balance)
                    if balance >= reported =>
                {
                    return Ok(None);
                }
                PastBalance::Exactly(balance) => {
                    reasons::reported_balance_differs(asset.amount(balance), asset.amount(reported))
                }
                // This is no evidence that the server lied. An invented deposit shows up as a
                // shortfall.
                PastBalance::AtLeast(_) | PastBalance::Unknown => {
                    let reason = reasons::past_balance_unverifiable(block.height);
                    return Ok(Some(Next::Wait(self.wait(reason, RETRY_INTERVAL))));
                }
            }
        };
        let finding =
            reasons::deposit_contradicted(asset.amount(*amount), address, block.height, objection);
        Ok(Some(self.disagree(finding, scratch)))
    }
}
