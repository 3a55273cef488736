//! Coin selection and fee calculation for Cardano: the server's [`Planner`] implementation.
//!
//! Cardano has no replace-by-fee. A transfer gets a new attempt (candidate transaction) only after
//! the earlier ones have expired, or were rejected because fees rose.
//!
//! Every output must hold a minimum amount of ADA, about 1.2 if it carries a token. Change below
//! the minimum goes to the fee, unless another UTXO can be added. The ADA that accompanies a token
//! payment counts toward the transfer's fee.

use super::{
    Cardano, Chain, address,
    token::unit_of,
    transaction::{Bundle, CardanoOutput, Input, MAX_BYTES, Transaction},
};
use crate::{
    Estimate, FeeShortfall, Payer, PlanError, PlannedTx, Planner, StuckTransfer, TransactionError,
    WalletContext, bitcoin::CHANGE, family::bad, plan::Utxos,
};
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use strongroom_domain::{
    Amount, Network, Spends, Tokens, fan_out_amounts,
    key::{ActiveKey, Protocol},
    reason::AssetAmount,
    reasons,
    transfer::{BatchWithdrawal, TransferRequest},
    wallet::{Tier, Utxo},
};

/// The current protocol fee parameters and slot, as reported by a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CardanoTxParams {
    /// The fee per transaction byte, in lovelace (`minFeeA`).
    pub per_byte: u64,
    /// The fixed fee per transaction, in lovelace (`minFeeB`).
    pub per_transaction: u64,
    /// The minimum output value per output byte, in lovelace (`coinsPerUTxOByte`).
    pub per_output_byte: u64,
    /// The slot of the latest block.
    pub slot: u64,
}

/// A transaction's time to live from the latest block, in one-second slots. Congestion has delayed
/// transactions by an hour.
const VALID_SLOTS: u64 = 2 * 3_600;

/// The maximum number of inputs per transaction. Each may need its own signature.
const MAX_INPUTS: usize = 100;

/// The maximum encoded size of an output's ADA and tokens (the protocol's `maxValueSize`).
const MAX_VALUE_BYTES: usize = 5_000;

/// The bytes that Cardano adds to an output's size when computing its minimum value.
const OUTPUT_OVERHEAD: u64 = 160;

/// The current `coinsPerUTxOByte`, for checks that run without a node.
const PER_OUTPUT_BYTE: u64 = 4_310;

/// The current fee parameters, for checks that run without a node. Only the slot's encoded size matters.
const CURRENT: CardanoTxParams = CardanoTxParams {
    per_byte: 44,
    per_transaction: 155_381,
    per_output_byte: PER_OUTPUT_BYTE,
    slot: 100_000_000,
};

/// The estimated size of a sweep with a few tokens, excluding its inputs.
const SWEEP_BYTES: u64 = 400;
/// The estimated size that each input adds.
const INPUT_BYTES: u64 = 140;

impl Planner for Cardano {
    fn plan(
        &self,
        payer: &Payer,
        request: &TransferRequest,
        estimate: &Estimate,
        tx_params: &crate::TxParams,
    ) -> Result<(PlannedTx, Spends), PlanError> {
        // There is no gas, but the node may have found that the destination would lock the funds.
        estimate.gas()?;
        let tx_params: &CardanoTxParams = &tx_params.read()?;
        let intent = &request.intent;
        let builder =
            Builder::new(&payer.key, &payer.tokens, intent.network(), payer.tier, tx_params)?;
        let utxos = Utxos::for_request(payer, request)?;
        let max_fee = lovelace(intent.max_fee);
        if request.is_fan_out() {
            return builder.fan_out(&utxos.free, max_fee);
        }
        if request.is_automatic() {
            // An automatic internal transfer also moves any tokens in its UTXOs.
            let pays = builder.pays(request, &utxos.free)?;
            return match builder.build(&utxos.free, Some(&pays), max_fee, max_fee) {
                // Its inputs are fixed, so waiting won't help.
                Err(PlanError::NotYet(reason)) => Err(PlanError::Impossible(reason)),
                built => built,
            };
        }
        let pays = builder.pays(request, &[])?;
        let needed = utxos.needed_utxos()?;
        let select = |avoids_tokens: bool| {
            let mut ranked: Vec<&Utxo> =
                utxos.free.iter().filter(|utxo| !needed.contains(utxo)).collect();
            // The UTXOs with the most of the token being paid always come first.
            ranked.sort_by_key(|utxo| {
                let token = utxo.tokens.get(&intent.asset).copied();
                let is_preferred = avoids_tokens && utxo.tokens.is_empty();
                Reverse((token, is_preferred, utxo.amount, utxo.outpoint.clone()))
            });
            builder.select(&needed, &ranked, &pays, max_fee)
        };
        let has_reserved = payer.total.iter().any(|(asset, sum)| *sum > payer.funds.free(*asset));
        // UTXOs without tokens keep the change small, but it may take too many of them.
        match select(true) {
            Err(PlanError::TooLarge(_)) => select(false),
            Err(error @ PlanError::AboveMaxFee { .. }) => select(false).or(Err(error)),
            // Only pending transfers could still return change.
            Err(PlanError::NotYet(reason)) if !has_reserved => Err(PlanError::Impossible(reason)),
            selected => selected,
        }
    }

    /// Plans an attempt that spends the same UTXOs as the earlier ones.
    fn replace(
        &self,
        context: &WalletContext<'_>,
        stuck: &StuckTransfer<'_>,
        tx_params: &crate::TxParams,
    ) -> Result<PlannedTx, PlanError> {
        let tx_params: &CardanoTxParams = &tx_params.read()?;
        let request = &stuck.attempts.request;
        let max_fee = lovelace(stuck.max_fee);
        let intent = &request.intent;
        let tier = context.active_wallet.tier;
        let builder = Builder::new(context.key, context.tokens, intent.network(), tier, tx_params)?;
        let utxos = stuck.reserved(context)?;
        if request.is_fan_out() && !stuck.cancels()? {
            return Ok(builder.fan_out(&utxos, max_fee)?.0);
        }
        let moved_utxos = if request.is_automatic() { utxos.as_slice() } else { &[] };
        let pays = if stuck.cancels()? { None } else { Some(builder.pays(request, moved_utxos)?) };
        Ok(builder.build(&utxos, pays.as_ref(), max_fee, max_fee)?.0)
    }

    fn sweep_fee(
        &self,
        _: &ActiveKey,
        inputs: usize,
        tx_params: &crate::TxParams,
    ) -> Option<Amount> {
        let tx_params: CardanoTxParams = tx_params.read().ok()?;
        let inputs = u64::try_from(inputs).ok()?.checked_mul(INPUT_BYTES)?;
        let size = inputs.checked_add(SWEEP_BYTES)?;
        let fee = size.checked_mul(tx_params.per_byte)?.checked_add(tx_params.per_transaction)?;
        Some(Amount::new(fee.into()))
    }

    fn max_sweep_inputs(&self, _: &ActiveKey) -> usize {
        MAX_INPUTS
    }

    /// Returns those of `utxos` whose tokens fit into a single output together. That is required
    /// because signers accept only one change output, and a cancellation returns all inputs in it.
    fn combinable<'a>(&self, tokens: &Tokens, utxos: Vec<&'a Utxo>) -> Vec<&'a Utxo> {
        let mut sums = (0, Bundle::new());
        let mut other_bytes = SWEEP_BYTES;
        let fitting = utxos.into_iter().filter(|utxo| {
            let Ok(merged) = add_utxo(tokens, sums.clone(), utxo) else { return false };
            let with_input = other_bytes.saturating_add(INPUT_BYTES);
            let room = MAX_BYTES.saturating_sub(usize::try_from(with_input).unwrap_or(usize::MAX));
            let fits =
                value_size(merged.clone()).is_ok_and(|size| size <= room.min(MAX_VALUE_BYTES));
            if fits {
                (sums, other_bytes) = (merged, with_input);
            }
            fits
        });
        fitting.take(MAX_INPUTS).collect()
    }
}

/// Returns whether all of `utxos` fit into one transaction and its one output, and have enough ADA to
/// carry their tokens there.
pub(super) fn can_return(context: &WalletContext<'_>, utxos: &[&Utxo]) -> bool {
    let WalletContext { active_wallet: wallet, key, tokens, .. } = *context;
    let owned: Vec<_> = utxos.iter().copied().cloned().collect();
    Cardano.combinable(tokens, utxos.to_vec()).len() == utxos.len()
        && Builder::new(key, tokens, wallet.network, wallet.tier, &CURRENT)
            .is_ok_and(|builder| builder.can_return_tokens(&owned))
}

/// Adds a UTXO to sums of lovelace and tokens. Fails if one exceeds the 64 bits that an output has.
fn add_utxo(
    tokens: &Tokens,
    (lovelace, mut bundle): (u64, Bundle),
    utxo: &Utxo,
) -> Result<(u64, Bundle), TransactionError> {
    let add = |sum: u64, more: Amount| {
        let more = u64::try_from(more.units()).ok();
        more.and_then(|more| sum.checked_add(more)).ok_or_else(amount_overflow)
    };
    for (asset, amount) in &utxo.tokens {
        let sum = bundle.entry(unit_of(tokens, *asset)?).or_default();
        *sum = add(*sum, *amount)?;
    }
    Ok((add(lovelace, utxo.amount)?, bundle))
}

/// Returns the size that counts toward [`MAX_VALUE_BYTES`].
fn value_size((lovelace, tokens): (u64, Bundle)) -> Result<usize, TransactionError> {
    // The output's array header and its empty address take one byte each.
    Ok(CardanoOutput { to: Vec::new(), lovelace, tokens }.size()?.saturating_sub(2))
}

/// Returns the minimum ADA payment to an address, in lovelace. A token payment carries as much in
/// addition to the token.
pub(super) fn min_payment(to: &[u8]) -> Result<u64, TransactionError> {
    let output =
        CardanoOutput { to: to.to_vec(), lovelace: u32::MAX.into(), tokens: Bundle::new() };
    min_lovelace(&output, PER_OUTPUT_BYTE)
}

/// Returns the minimum value of `output`, in lovelace (CIP-55).
pub fn min_lovelace(output: &CardanoOutput, per_byte: u64) -> Result<u64, TransactionError> {
    let size = u64::try_from(output.size()?).unwrap_or(u64::MAX);
    size.saturating_add(OUTPUT_OVERHEAD).checked_mul(per_byte).ok_or_else(amount_overflow)
}

/// Converts an amount to lovelace, saturating at `u64::MAX`, which no wallet can hold.
fn lovelace(amount: Amount) -> u64 {
    u64::try_from(amount.units()).unwrap_or(u64::MAX)
}

fn amount_overflow() -> TransactionError {
    reasons::plan_amount_out_of_range().into()
}

fn too_large() -> PlanError {
    PlanError::TooLarge(reasons::plan_too_many_utxos())
}

/// The outputs that pay a transfer's recipients.
struct PaymentOutputs {
    /// Only a batch has more than one.
    outputs: Vec<CardanoOutput>,
    /// Whether the fee is subtracted from the payment.
    subtract_fee: bool,
    /// The ADA that must accompany a token payment. It counts toward the fee.
    lovelace_with_token: u64,
}

/// Builds transactions for one wallet at the current protocol parameters.
struct Builder<'a> {
    network: Network,
    tier: Tier,
    protocol: Protocol,
    key: &'a [u8],
    tokens: &'a Tokens,
    tx_params: &'a CardanoTxParams,
    /// The bytes of the change address.
    change: Vec<u8>,
}

impl<'a> Builder<'a> {
    fn new(
        key: &'a ActiveKey,
        tokens: &'a Tokens,
        network: Network,
        tier: Tier,
        tx_params: &'a CardanoTxParams,
    ) -> Result<Self, PlanError> {
        Chain::for_network(network)?;
        let protocol = key.plan.protocol;
        let key = key.public_key.as_slice();
        let change =
            address::at(network, protocol, key, CHANGE).map_err(PlanError::build_failed)?;
        let change = address::parse(network, change.as_str()).map_err(PlanError::build_failed)?;
        Ok(Self { network, tier, protocol, key, tokens, tx_params, change })
    }

    /// Returns the payment outputs for `request`. An ADA payment also carries any tokens in
    /// `moved_utxos`.
    fn pays(
        &self,
        request: &TransferRequest,
        moved_utxos: &[Utxo],
    ) -> Result<PaymentOutputs, PlanError> {
        if request.is_batch() {
            let output = |withdrawal: &BatchWithdrawal| {
                let to =
                    address::parse(self.network, withdrawal.destination.as_str()).map_err(bad)?;
                let lovelace =
                    u64::try_from(withdrawal.amount.units()).map_err(|_| amount_overflow())?;
                Ok::<_, TransactionError>(CardanoOutput { to, lovelace, tokens: Bundle::new() })
            };
            let outputs = request.withdrawals().iter().map(output).collect::<Result<_, _>>()?;
            return Ok(PaymentOutputs { outputs, subtract_fee: false, lovelace_with_token: 0 });
        }
        let intent = &request.intent;
        let to = address::parse(self.network, intent.destination.as_str())
            .map_err(PlanError::invalid_destination)?;
        let amount = u64::try_from(intent.amount.units()).map_err(|_| amount_overflow())?;
        let subtract_fee = intent.subtract_fee;
        if intent.asset.is_native() {
            let (_, tokens) = self.sums(moved_utxos)?;
            let output = CardanoOutput { to, lovelace: amount, tokens };
            return Ok(PaymentOutputs {
                outputs: vec![output],
                subtract_fee,
                lovelace_with_token: 0,
            });
        }
        let unit = unit_of(self.tokens, intent.asset)?;
        // A placeholder with the same encoded size as the real amount.
        let lovelace = u32::MAX.into();
        let output = CardanoOutput { to, lovelace, tokens: [(unit, amount)].into() };
        let lovelace_with_token = min_lovelace(&output, self.tx_params.per_output_byte)?;
        let output = CardanoOutput { lovelace: lovelace_with_token, ..output };
        Ok(PaymentOutputs { outputs: vec![output], subtract_fee, lovelace_with_token })
    }

    fn ada(&self, lovelace: u64) -> AssetAmount {
        self.network.native_asset().amount(Amount::new(lovelace.into()))
    }

    /// Sums the lovelace and tokens in `utxos`.
    fn sums(&self, utxos: &[Utxo]) -> Result<(u64, Bundle), TransactionError> {
        utxos.iter().try_fold((0, Bundle::new()), |sums, utxo| add_utxo(self.tokens, sums, utxo))
    }

    /// Returns whether a cancellation could return any tokens in `utxos`, which takes ADA.
    fn can_return_tokens(&self, utxos: &[Utxo]) -> bool {
        let offline = Builder { tx_params: &CURRENT, change: self.change.clone(), ..*self };
        utxos.iter().all(|utxo| utxo.tokens.is_empty())
            || offline.build(utxos, None, u64::MAX, 0).is_ok()
    }

    /// Builds a transaction that spends `needed`, and as few of `ranked` as possible, in that order.
    fn select(
        &self,
        needed: &[Utxo],
        ranked: &[&Utxo],
        pays: &PaymentOutputs,
        max_fee: u64,
    ) -> Result<(PlannedTx, Spends), PlanError> {
        let candidates = needed.iter().chain(ranked.iter().copied()).collect();
        let mut others = Cardano.combinable(self.tokens, candidates);
        others.retain(|utxo| !needed.contains(utxo));
        others.reverse();
        let has_skipped = others.len() < ranked.len();
        let mut chosen = needed.to_vec();
        loop {
            // While other UTXOs remain, adding one is cheaper than losing small change to the fee.
            let max_lost_change = if others.is_empty() { max_fee } else { 0 };
            match self.build(&chosen, Some(pays), max_fee, max_lost_change) {
                Err(PlanError::NotYet(reason)) => match others.pop() {
                    Some(utxo) => chosen.push(utxo.clone()),
                    None if has_skipped => return Err(too_large()),
                    None => return Err(PlanError::NotYet(reason)),
                },
                built => return built,
            }
        }
    }

    /// Builds a transaction that spends all of `utxos`. If `pays` is `None`, everything returns to
    /// the wallet, which makes it a cancellation.
    ///
    /// Change below the minimum output value goes to the fee, up to `max_lost_change`. Fails with
    /// [`PlanError::NotYet`] only if more UTXOs would help.
    fn build(
        &self,
        utxos: &[Utxo],
        pays: Option<&PaymentOutputs>,
        max_fee: u64,
        max_lost_change: u64,
    ) -> Result<(PlannedTx, Spends), PlanError> {
        let paid = pays.map_or_default(|pays| pays.outputs.clone());
        let sums = self.sums(utxos)?;
        if value_size(sums.clone())? > MAX_VALUE_BYTES {
            return Err(too_large());
        }
        let (left, tokens) = paid
            .iter()
            .try_fold(sums, |(left, tokens), output| subtract_payment(left, tokens, output))?;
        let change = CardanoOutput { to: self.change.clone(), lovelace: left, tokens };
        let draft = self.draft(utxos, paid)?;
        let lovelace_with_token = pays.map_or(0, |pays| pays.lovelace_with_token);
        let transaction = match pays {
            Some(PaymentOutputs { subtract_fee: true, .. }) => {
                self.pay_fee_from_payment(draft, change)?
            }
            Some(_) | None => self.pay_fee_from_change(
                draft,
                change,
                max_lost_change.saturating_sub(lovelace_with_token),
            )?,
        };
        // The log refuses a reservation that no cancellation could spend.
        if pays.is_some() && !self.can_return_tokens(utxos) {
            return Err(PlanError::NotYet(reasons::plan_surplus_too_small(self.ada(left))));
        }
        let cost = transaction.fee.checked_add(lovelace_with_token).ok_or_else(amount_overflow)?;
        self.finish(&transaction, utxos, cost, max_fee)
    }

    /// Builds a fan-out of `utxos`, which must hold no tokens.
    fn fan_out(&self, utxos: &[Utxo], max_fee: u64) -> Result<(PlannedTx, Spends), PlanError> {
        let split = |total: u64| {
            let output = |share| CardanoOutput {
                to: self.change.clone(),
                lovelace: lovelace(share),
                tokens: Bundle::new(),
            };
            Vec::from(fan_out_amounts(Amount::new(total.into())).map(output))
        };
        let (total, _) = self.sums(utxos)?;
        let draft = self.draft(utxos, split(total))?;
        let fee = self.fee(&draft)?;
        let rest = total
            .checked_sub(fee)
            .ok_or_else(|| PlanError::Impossible(reasons::plan_utxos_below_amount()))?;
        self.finish(&Transaction { outputs: split(rest), fee, ..draft }, utxos, fee, max_fee)
    }

    /// Encodes a complete transaction that spends `utxos`, unless its `cost` exceeds the max fee.
    fn finish(
        &self,
        transaction: &Transaction,
        utxos: &[Utxo],
        cost: u64,
        max_fee: u64,
    ) -> Result<(PlannedTx, Spends), PlanError> {
        if cost > max_fee {
            let cause = reasons::plan_above_max_fee(self.ada(cost), self.ada(max_fee));
            let needed = Amount::new(cost.into());
            return Err(PlanError::AboveMaxFee(FeeShortfall { cause, needed }));
        }
        let unsigned = transaction.unsigned()?.into();
        let fee = Amount::new(cost.into());
        let spends = utxos.iter().map(|utxo| utxo.outpoint.clone()).collect();
        Ok((PlannedTx { unsigned, fee }, Spends::Utxos(spends)))
    }

    /// Builds a transaction with a placeholder fee and no change output.
    fn draft(&self, utxos: &[Utxo], outputs: Vec<CardanoOutput>) -> Result<Transaction, PlanError> {
        let inputs = utxos
            .iter()
            .map(|utxo| Input::from_outpoint(&utxo.outpoint))
            .collect::<Option<Vec<_>>>();
        let mut inputs =
            inputs.ok_or_else(|| bad("the id of a UTXO's transaction has 32 bytes"))?;
        inputs.sort_unstable();
        let key = |utxo: &Utxo| {
            address::spending_key(self.protocol, self.key, utxo.path).map(|(key, _)| key)
        };
        let mut keys = utxos.iter().map(key).collect::<Result<Vec<_>, _>>().map_err(bad)?;
        keys.sort_unstable();
        keys.dedup();
        // Offline signing for a cold wallet takes days, so its transactions never expire.
        let expires = self.tier != Tier::Cold;
        let ttl = expires.then(|| self.tx_params.slot.saturating_add(VALID_SLOTS));
        // A placeholder with the same encoded size as the real fee.
        Ok(Transaction { inputs, outputs, fee: u32::MAX.into(), ttl, keys })
    }

    /// Returns the minimum fee that nodes accept for `transaction`. Fails if it exceeds the size
    /// limit.
    fn fee(&self, transaction: &Transaction) -> Result<u64, PlanError> {
        let size = transaction.unsigned()?.len();
        if size > MAX_BYTES {
            return Err(too_large());
        }
        let CardanoTxParams { per_byte, per_transaction, .. } = *self.tx_params;
        let size = u64::try_from(size).unwrap_or(u64::MAX);
        let fee = size.checked_mul(per_byte).and_then(|fee| fee.checked_add(per_transaction));
        Ok(fee.ok_or_else(amount_overflow)?)
    }

    /// Completes `draft`, paying the fee from the change.
    fn pay_fee_from_change(
        &self,
        draft: Transaction,
        change: CardanoOutput,
        max_lost_change: u64,
    ) -> Result<Transaction, PlanError> {
        let left = change.lovelace;
        let has_tokens = !change.tokens.is_empty();
        let minimum = min_lovelace(&change, self.tx_params.per_output_byte)?;
        let fee = self.fee(&add_output(&draft, change.clone()))?;
        if let Some(lovelace) = left.checked_sub(fee).filter(|lovelace| *lovelace >= minimum) {
            return Ok(Transaction {
                fee,
                ..add_output(&draft, CardanoOutput { lovelace, ..change })
            });
        }
        let min_fee = self.fee(&draft)?;
        if has_tokens || draft.outputs.is_empty() || left < min_fee || left > max_lost_change {
            return Err(PlanError::NotYet(reasons::plan_surplus_too_small(self.ada(left))));
        }
        Ok(Transaction { fee: left, ..draft })
    }

    /// Completes `draft`, paying the fee from the payment. The change belongs to other clients, so
    /// it is left intact.
    fn pay_fee_from_payment(
        &self,
        draft: Transaction,
        change: CardanoOutput,
    ) -> Result<Transaction, PlanError> {
        let transaction = if change.lovelace == 0 && change.tokens.is_empty() {
            draft
        } else if change.lovelace >= min_lovelace(&change, self.tx_params.per_output_byte)? {
            add_output(&draft, change)
        } else {
            return Err(PlanError::NotYet(reasons::plan_change_too_small()));
        };
        let fee = self.fee(&transaction)?;
        let mut outputs = transaction.outputs;
        if let Some(payment) = outputs.first_mut() {
            let arrives = payment.lovelace.checked_sub(fee);
            let min_lovelace = min_lovelace(payment, self.tx_params.per_output_byte)?;
            payment.lovelace =
                arrives.filter(|arrives| *arrives >= min_lovelace).ok_or_else(|| {
                    let (fee, minimum) = (self.ada(fee), self.ada(min_lovelace));
                    PlanError::Impossible(reasons::plan_amount_after_fee_too_small(fee, minimum))
                })?;
        }
        Ok(Transaction { outputs, fee, ..transaction })
    }
}

fn add_output(to: &Transaction, output: CardanoOutput) -> Transaction {
    let outputs = to.outputs.iter().cloned().chain([output]).collect();
    Transaction { outputs, ..to.clone() }
}

/// Returns the lovelace and tokens that remain after funding the output `paid`.
fn subtract_payment(
    lovelace: u64,
    mut tokens: Bundle,
    paid: &CardanoOutput,
) -> Result<(u64, Bundle), PlanError> {
    let short = || PlanError::NotYet(reasons::plan_utxos_below_amount());
    let left = lovelace.checked_sub(paid.lovelace).ok_or_else(short)?;
    for (unit, amount) in &paid.tokens {
        let left_of_token = tokens.get_mut(unit).ok_or_else(short)?;
        *left_of_token = left_of_token.checked_sub(*amount).ok_or_else(short)?;
    }
    tokens.retain(|_, amount| *amount > 0);
    Ok((left, tokens))
}
