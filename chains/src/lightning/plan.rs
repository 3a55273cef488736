//! Plans orders for the gate. One that didn't succeed in its time is followed by another, until the invoice expires.
//!
//! The approved destination says what to order. If it came with an invoice, the node pays that. Otherwise it can be a
//! node, with which a channel is opened, the output of a channel, which is closed, or a Bitcoin address, which gets some
//! of the node's own funds.

use super::{GateAction, GateInstruction, Lightning, node};
use crate::{
    ConflictSet, Estimate, Payer, PlanError, PlannedTx, Planner, StuckTransfer, WalletContext,
    plan::all_attempts,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use strongroom_domain::{
    Amount, Intent, Spends, Timestamp, key::ActiveKey, transfer::TransferRequest,
};

/// The gate's response about the present, from which orders are planned.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LightningTxParams {
    /// The gate's clock.
    pub now: Timestamp,
}

/// The gate must begin an order within this many seconds. They are few, because a freeze can't stop a signed order.
const START_WITHIN_S: u64 = 300;

impl Planner for Lightning {
    fn plan(
        &self,
        payer: &Payer,
        request: &TransferRequest,
        _: &Estimate,
        tx_params: &crate::TxParams,
    ) -> Result<(PlannedTx, Spends), PlanError> {
        let tx_params: &LightningTxParams = &tx_params.read()?;
        payer.check_balances(request, false)?;
        let planned = order(&request.intent, request.intent.max_fee, tx_params)?;
        Ok((planned, Spends::Balance { own_pays_fee: false }))
    }

    /// Plans the next order after one that came to nothing. The node makes the payment at most once, so it needn't
    /// wait.
    fn replace(
        &self,
        _: &WalletContext<'_>,
        stuck: &StuckTransfer<'_>,
        tx_params: &crate::TxParams,
    ) -> Result<PlannedTx, PlanError> {
        let tx_params: &LightningTxParams = &tx_params.read()?;
        let attempts = stuck.attempts;
        let obstacle = if stuck.cancels()? {
            PlanError::not_yet("nobody can take a Lightning payment back")
        } else {
            match order(&attempts.request.intent, stuck.max_fee, tx_params) {
                Ok(planned) => return Ok(planned),
                Err(reason) => reason,
            }
        };
        // The transfer has expired when the gate can't begin any of its orders any more.
        let mut expires = None;
        for attempt in all_attempts(attempts) {
            let order =
                GateInstruction::parse(attempt.unsigned.as_slice()).map_err(PlanError::not_yet)?;
            expires = expires.max(Some(order.start_before));
        }
        let last = ConflictSet { uses: BTreeSet::new(), expires };
        match last.final_expiry() {
            Some(final_expiry) if tx_params.now < final_expiry => Err(PlanError::not_yet(format!(
                "{obstacle}. Its money is available again at {final_expiry}"
            ))),
            Some(_) | None => Err(PlanError::Expired),
        }
    }

    /// Nothing has to be swept, because all of a wallet's addresses share one balance.
    fn sweep_fee(&self, _: &ActiveKey, _: usize, _: &crate::TxParams) -> Option<Amount> {
        None
    }
}

/// Plans an order that does what was approved.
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
            let expires_at = request.expires_at;
            return Err(PlanError::impossible(format!(
                "the invoice expired at {expires_at} before it was paid"
            )));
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
