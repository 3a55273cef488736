//! Plans a Safe's transactions. They have no fee, so the only replacement is a cancellation.

use super::{Safe, SafeTx};
use crate::{
    Estimate, Payer, Payment, PlanError, PlannedTx, StuckTransfer, WalletContext,
    ethereum::{Chain, address, transfer},
};
use strongroom_domain::{Amount, Spends, reasons, transfer::TransferRequest};

/// Plans a payment with the Safe's next nonce.
pub(crate) fn plan(
    payer: &Payer,
    request: &TransferRequest,
    estimate: &Estimate,
) -> Result<(PlannedTx, Spends), PlanError> {
    let intent = &request.intent;
    let chain = Chain::for_network(intent.network)?;
    let safe = Safe::from_key(&payer.key).map_err(PlanError::build_failed)?;
    payer.check_balances(request)?;
    estimate.gas()?;
    let payment =
        Payment { asset: intent.asset, to: intent.destination.clone(), amount: intent.amount };
    let (to, value, data) = match payer.tokens.get(intent.asset) {
        Some(token) => {
            let call = transfer(&safe.address()?, token, &payment);
            let (contract, data) = call.map_err(PlanError::invalid_destination)?;
            (contract, 0, data)
        }
        None if intent.asset.is_native() => (payment.to, payment.amount.units(), Vec::new()),
        None => return Err(PlanError::Impossible(reasons::token_not_in_policy(intent.asset))),
    };
    let to =
        address::account(chain.network, to.as_str()).map_err(PlanError::invalid_destination)?;
    if to == safe.account() {
        return Err(PlanError::Impossible(reasons::safe_pays_itself()));
    }
    let nonce = payer.funds.balance()?.lowest_nonce();
    let unsigned =
        SafeTx { chain_id: chain.id, safe: safe.account(), nonce, to: to.into(), value, data };
    Ok((
        PlannedTx { unsigned: unsigned.to_bytes(), fee: Amount::ZERO },
        Spends::AccountNonce(nonce),
    ))
}

/// Plans the cancellation that uses up a transfer's nonce.
pub(crate) fn cancel(
    context: &WalletContext<'_>,
    stuck: &StuckTransfer<'_>,
) -> Result<PlannedTx, PlanError> {
    if !stuck.cancels()? {
        return Err(PlanError::NotYet(reasons::plan_nothing_to_replace()));
    }
    let chain_id = Chain::for_network(context.active_wallet.network)?.id;
    let safe = Safe::from_key(context.key).map_err(PlanError::replacement_failed)?.account();
    let nonce = stuck.nonce(context)?;
    let unsigned = SafeTx { chain_id, safe, nonce, to: safe, value: 0, data: Vec::new() };
    Ok(PlannedTx { unsigned: unsigned.to_bytes(), fee: Amount::ZERO })
}
