//! The server's [`Planner`] for Lightning, which plans instructions (*orders*) for the *gate*, the
//! service that fronts the institution's node. An instruction that doesn't succeed in time is
//! followed by another, until the invoice expires.
//!
//! The approved destination determines the action:
//!
//! - an invoice: pay it
//! - a node's public key: open a channel to it
//! - a channel outpoint: close the channel
//! - a Bitcoin address: pay it from the node's on-chain funds

use super::{GateAction, GateInstruction, Lightning, node};
use crate::{
    ConflictSet, Estimate, Payer, PlanError, PlannedTx, Planner, StuckTransfer, WalletContext,
    plan::all_attempts,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use strongroom_domain::{
    Amount, Intent, Spends, Timestamp, key::ActiveKey, reasons, transfer::TransferRequest,
};

/// The gate's current state, as far as planning needs it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LightningTxParams {
    /// The gate's clock.
    pub now: Timestamp,
}

/// How long the gate has to start an instruction, in seconds. Kept short because a freeze can't
/// stop an instruction that is already signed.
pub const START_WITHIN_S: u64 = 300;

impl Planner for Lightning {
    fn plan(
        &self,
        payer: &Payer,
        request: &TransferRequest,
        _: &Estimate,
        tx_params: &crate::TxParams,
    ) -> Result<(PlannedTx, Spends), PlanError> {
        let tx_params: &LightningTxParams = &tx_params.read()?;
        payer.check_balances(request)?;
        let planned = order(&request.intent, request.intent.max_fee, tx_params)?;
        Ok((planned, Spends::Balance))
    }

    /// Plans the next instruction after an unsuccessful one. It doesn't have to wait for the
    /// earlier ones to expire, because the node pays at most once.
    fn replace(
        &self,
        _: &WalletContext<'_>,
        stuck: &StuckTransfer<'_>,
        tx_params: &crate::TxParams,
    ) -> Result<PlannedTx, PlanError> {
        let tx_params: &LightningTxParams = &tx_params.read()?;
        let attempts = stuck.attempts;
        let obstacle = if stuck.cancels()? {
            reasons::plan_lightning_not_cancelable()
        } else {
            match order(&attempts.request.intent, stuck.max_fee, tx_params) {
                Ok(planned) => return Ok(planned),
                Err(error) => error.reason(),
            }
        };
        // The transfer expires once the gate can no longer start any of its instructions.
        let mut expires = None;
        for attempt in all_attempts(attempts) {
            let order = GateInstruction::parse(attempt.unsigned.as_slice())
                .map_err(PlanError::replacement_failed)?;
            expires = expires.max(Some(order.start_before));
        }
        let last = ConflictSet { uses: BTreeSet::new(), expires };
        match last.final_expiry() {
            Some(final_expiry) if tx_params.now < final_expiry => {
                Err(PlanError::NotYet(reasons::plan_awaiting_expiry(obstacle, final_expiry)))
            }
            Some(_) | None => Err(PlanError::Expired),
        }
    }

    /// There is nothing to sweep, because all of a wallet's addresses share one balance.
    fn sweep_fee(&self, _: &ActiveKey, _: usize, _: &crate::TxParams) -> Option<Amount> {
        None
    }
}

/// Plans the instruction that carries out `intent`.
pub(super) fn order(
    intent: &Intent,
    max_fee: Amount,
    tx_params: &LightningTxParams,
) -> Result<PlannedTx, PlanError> {
    let to = intent.destination.clone();
    let amount = intent.amount_after_fee(max_fee)?;
    let mut start_before = tx_params.now.plus_seconds(START_WITHIN_S);
    let act = if let Some(request) = &intent.request {
        if tx_params.now >= request.expires_at {
            return Err(PlanError::Impossible(reasons::plan_invoice_expired(request.expires_at)));
        }
        start_before = start_before.min(request.expires_at);
        GateAction::Pay { invoice: request.text.clone(), max_fee }
    } else if node(to.as_str()).is_some() {
        GateAction::Open { peer: to, amount, max_fee }
    } else if let Ok(channel) = to.as_str().parse() {
        GateAction::Close { channel, max_fee }
    } else {
        GateAction::Return { to, amount, max_fee }
    };
    let order = GateInstruction { transfer: intent.transfer, start_before, act };
    Ok(PlannedTx { unsigned: order.encode()?.into(), fee: max_fee })
}
