//! Plans transactions: the block that they name, when they expire, and what a token's contract may use.
//!
//! Nothing replaces or cancels a transaction, and two for the same transfer would both pay. So another attempt is
//! planned only after all earlier ones have expired. It doesn't offer more, because the network sets all prices.
//!
//! Fees are in sun, of which a TRX has a million. A contract's work is measured in energy, as Ethereum's is in gas.

use super::{
    Tron, account, address, token,
    transaction::{Call, LENGTH_COST, NATIVE_COST, Transaction, mark},
};
use crate::{
    Estimate, Payer, PlanError, PlannedTx, Planner, Sender, StuckTransfer, WalletContext,
    plan::all_attempts,
};
use serde::{Deserialize, Serialize};
use strongroom_domain::{
    Amount, BlockHash, Intent, Spends, Tokens, key::ActiveKey, transfer::TransferRequest,
};

/// A node's response about the present, from which transactions are planned.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TronTxParams {
    /// The id of the last final block, which begins with its number: 64 hexadecimal digits.
    pub block: BlockHash,
    /// When that block was made, in milliseconds since 1970.
    pub time_ms: u64,
    /// The price of a unit of energy, in sun.
    pub energy_price: u64,
}

/// A transaction expires this many milliseconds after the last final block. Signers would allow 24 hours, but a payment
/// that fails to get into a block can only be tried again after the expiry.
const VALID_FOR_MS: u64 = 3_600_000;

/// More energy than a payment of nearly every token uses: one of USDT takes 130 000 if the payee has none yet.
const TRANSFER_ENERGY: u64 = 150_000;

impl Planner for Tron {
    fn plan(
        &self,
        payer: &Payer,
        request: &TransferRequest,
        estimate: &Estimate,
        tx_params: &crate::TxParams,
    ) -> Result<(PlannedTx, Spends), PlanError> {
        let tx_params: &TronTxParams = &tx_params.read()?;
        payer.check_balances(request, false)?;
        let energy = estimate.gas()?;
        let intent = &request.intent;
        // A contract's state can change before the payment arrives. Energy that isn't used isn't paid.
        let energy_cost = energy.saturating_mul(tx_params.energy_price);
        let budget = intent.max_fee.checked_sub(Amount::new(LENGTH_COST.into()));
        let budget = budget.and_then(|sun| u64::try_from(sun.units()).ok()).unwrap_or_default();
        let fee_limit = energy_cost.saturating_add(energy_cost.div_ceil(2)).min(budget);
        // The limit also covers energy that the account has rented, so 0 would allow no call.
        if !intent.asset.is_native() && fee_limit < energy_cost.max(1) {
            return Err(PlanError::AboveMaxFee(format!(
                "the token's contract uses {energy_cost} sun, and up to {LENGTH_COST} are charged for the length: the \
             max fee is {}, and must have room for rented energy, too",
                intent.max_fee
            )));
        }
        let max_fees = MaxFees { contract: fee_limit, total: intent.max_fee };
        let sender = Sender { network: intent.network(), key: &payer.key, from: request.sender() };
        let planned = pay(sender, intent, &payer.tokens, max_fees, tx_params)?;
        Ok((planned, Spends::Balance { own_pays_fee: false }))
    }

    /// Plans an attempt after all earlier ones have expired.
    fn replace(
        &self,
        context: &WalletContext<'_>,
        stuck: &StuckTransfer<'_>,
        tx_params: &crate::TxParams,
    ) -> Result<PlannedTx, PlanError> {
        let tx_params: &TronTxParams = &tx_params.read()?;
        let intent = &stuck.attempts.request.intent;
        let earlier = all_attempts(stuck.attempts);
        let earlier = earlier.map(|attempt| Transaction::parse(attempt.unsigned.as_slice()));
        let earlier = earlier.collect::<Result<Vec<_>, _>>().map_err(PlanError::not_yet)?;
        // Nodes compare the expiry with the time of the chain. If the chain halts, that stands still, and an old attempt
        // can still pay afterwards. So only a final block after the expiry shows that it is over.
        if earlier.iter().any(|earlier| earlier.expires_ms >= tx_params.time_ms) {
            return Err(PlanError::not_yet(
                "no final block is later than the expiry of an earlier attempt",
            ));
        }
        // Only the first attempt had an estimate of the energy, so its limit is kept.
        let limits = earlier.iter().filter_map(|earlier| earlier.token).map(|call| call.fee_limit);
        let max_fees = MaxFees { contract: limits.max().unwrap_or_default(), total: stuck.max_fee };
        if stuck.cancels()? {
            return Err(PlanError::Expired);
        }
        pay(context.sender(), intent, context.tokens, max_fees, tx_params)
    }

    fn sweep_fee(&self, _: &ActiveKey, _: usize, _: &crate::TxParams) -> Option<Amount> {
        Some(Amount::new(NATIVE_COST.into()))
    }

    fn token_sweep_fee(&self, tx_params: &crate::TxParams) -> Option<Amount> {
        let tx_params: TronTxParams = tx_params.read().ok()?;
        let energy = TRANSFER_ENERGY.saturating_mul(tx_params.energy_price);
        Some(Amount::new(energy.saturating_add(LENGTH_COST).into()))
    }
}

#[derive(Clone, Copy)]
struct MaxFees {
    /// For a token's contract, in sun.
    contract: u64,
    /// For the whole transaction.
    total: Amount,
}

fn pay(
    sender: Sender<'_>,
    intent: &Intent,
    tokens: &Tokens,
    max_fees: MaxFees,
    tx_params: &TronTxParams,
) -> Result<PlannedTx, PlanError> {
    let network = intent.network();
    let token = if intent.asset.is_native() {
        None
    } else {
        let contract = tokens.get(intent.asset).and_then(|token| token::contract(network, token));
        let unknown = || PlanError::impossible(format!("the policy has no token {}", intent.asset));
        Some(Call { contract: contract.ok_or_else(unknown)?, fee_limit: max_fees.contract })
    };
    let draft = Transaction {
        block: block(tx_params)
            .ok_or_else(|| PlanError::not_yet("the node's block has no valid id"))?,
        expires_ms: tx_params.time_ms.saturating_add(VALID_FOR_MS),
        mark: mark(intent.transfer),
        from: account(sender)?,
        to: address::parse(network, intent.destination.as_str()).map_err(PlanError::impossible)?,
        amount: Amount::ZERO,
        token,
    };
    let fee = draft.cost();
    let max_fee = max_fees.total;
    if fee > max_fee {
        let reason =
            format!("a payment costs up to {fee} sun, and {max_fee} are left of the max fee");
        return Err(PlanError::AboveMaxFee(reason));
    }
    let paid = Transaction { amount: intent.amount_after_fee(fee)?, ..draft };
    Ok(PlannedTx { unsigned: paid.encode()?.into(), fee })
}

/// The reference to a block in a transaction: the last two bytes of its number, and eight bytes of its id.
fn block(tx_params: &TronTxParams) -> Option<([u8; 2], [u8; 8])> {
    let mut id = [0; 32];
    hex::decode_to_slice(tx_params.block.as_str(), &mut id).ok()?;
    let (number, rest) = id.split_first_chunk::<8>()?;
    let [.., high, low] = *number;
    Some(([high, low], *rest.first_chunk()?))
}
