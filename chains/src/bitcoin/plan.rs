//! Transaction planning for the Bitcoin family: the server's [`Planner`] implementation.
//!
//! An *attempt* is one candidate transaction for a transfer. `plan` runs coin selection for the
//! first attempt. The event log then reserves the selected UTXOs, and rejects the plan if another
//! transfer took them in the meantime. If the payment doesn't confirm, `replace` plans a fee bump
//! (RBF, BIP 125), a cancellation or a CPFP child.

use super::{
    Bitcoin, BuildError, Chain, CoinSelection, Destination, FeeBump, FeeBumpError, KEY_PATH_INPUT,
    Ownership, SatPerKvb, SelectionError, SelectionRequest, SpendCondition, UnsignedTx,
    WeightUnits, build, build_batch,
    bump_rate::{fee_rate, parse_package, plan_bump, rate_to_outbid},
    cancel, cash, cpfp, fan_out, fee,
    fee::{CHANGE_SCRIPT, MAX_STANDARD},
    multisig::{self, ScriptType},
    replace,
    replace::package_rate,
    select,
    selection::check_bumpable,
    weight_with,
};
use crate::{
    Escalation, Estimate, Payer, PlanError, PlannedTx, Planner, StuckTransfer, WalletContext,
    plan::Utxos, threshold::MAX_ECDSA_HASHES,
};
use serde::{Deserialize, Serialize};
use strongroom_domain::{
    Address, AddressPath, Amount, Branch, Bytes, Network, Reason, Spends,
    key::{ActiveKey, KeyScheme, Protocol},
    reasons,
    transfer::{AttemptAuthorized, ReturnPurpose, TransferRequest},
    wallet::Tier,
};

/// Current fee rates, in base units per 1000 virtual bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BitcoinTxParams {
    /// The estimated rate for prompt confirmation. Never below `floor_per_kvb`.
    pub per_kvb: u64,
    /// The lowest rate that the node currently relays.
    pub floor_per_kvb: u64,
}

/// The path of a wallet's only change address.
///
/// A fresh address per transfer would cost an extra log entry and gain little privacy, because
/// transfers link the wallet's UTXOs anyway.
pub const CHANGE: AddressPath = AddressPath { branch: Branch::Change, index: 0 };

/// Returns a function that derives the spend condition of `key`'s address at a path.
fn key_of(
    chain: &'static Chain,
    key: &ActiveKey,
) -> impl Fn(AddressPath) -> Option<SpendCondition> {
    move |path| SpendCondition::at(chain, key.plan.protocol, key.public_key.as_slice(), path).ok()
}

/// Returns the weight of one input signed by `key`, or `None` if such a key can't back a wallet in
/// this family.
fn input_weight(key: &ActiveKey) -> Option<WeightUnits> {
    match key.plan.protocol {
        Protocol::FrostSecp256k1Tr => Some(KEY_PATH_INPUT),
        // Only Bitcoin Cash has wallets with these keys.
        Protocol::Dkls23Secp256k1 => Some(cash::KEY_INPUT),
        Protocol::Pkcs11Secp256k1 | Protocol::AwsKmsSecp256k1 => Some(cash::SCRIPT_INPUT),
        Protocol::MultisigP2wsh | Protocol::MultisigP2tr => {
            Some(multisig::CosignerSet::from_key(key).ok()?.descriptor.input_weight())
        }
        Protocol::FrostEd25519
        | Protocol::Pkcs11P256
        | Protocol::Pkcs11Ed25519
        | Protocol::Pkcs11Rsa2048
        | Protocol::VaultEd25519
        | Protocol::MultisigSafe => None,
    }
}

/// The input limit for single keys. An HSM takes about 250 ms per input, while the server waits.
const MAX_DEVICE_INPUTS: usize = 100;

/// Returns the maximum number of inputs that signers can sign at once. Taproot keys are bounded
/// only by the relay size limit.
fn max_inputs(key: &ActiveKey) -> usize {
    if key.plan.protocol == Protocol::Dkls23Secp256k1 {
        let others = usize::from(key.plan.threshold).saturating_sub(1);
        return MAX_ECDSA_HASHES.checked_div(others).unwrap_or(MAX_ECDSA_HASHES);
    }
    if key.plan.protocol.scheme() == KeyScheme::SingleKey { MAX_DEVICE_INPUTS } else { usize::MAX }
}

/// Returns whether `key` can sign a standard transaction with this many inputs and one output.
pub(super) fn can_spend_together(key: &ActiveKey, inputs: usize) -> bool {
    let is_standard = |input| {
        weight_with(input, inputs, &[CHANGE_SCRIPT]).is_some_and(|weight| weight <= MAX_STANDARD)
    };
    inputs <= max_inputs(key) && input_weight(key).is_none_or(is_standard)
}

impl Planner for Bitcoin {
    /// Plans the first attempt for a single-key or threshold wallet.
    fn plan(
        &self,
        payer: &Payer,
        request: &TransferRequest,
        _: &Estimate,
        tx_params: &crate::TxParams,
    ) -> Result<(PlannedTx, Spends), PlanError> {
        let tx_params: BitcoinTxParams = tx_params.read()?;
        let chain = Chain::for_network(request.intent.network())?;
        if request.is_fan_out() {
            return plan_fan_out(chain, payer, request, tx_params);
        }
        let input_weight = input_weight(&payer.key)
            .ok_or_else(|| PlanError::Impossible(reasons::plan_key_unsupported(chain.network)))?;
        let selected = select_utxos(payer, request, input_weight, tx_params)?;
        let key_of = key_of(chain, &payer.key);
        let unsigned = if request.is_batch() {
            build_batch(chain, request.withdrawals(), &selected, CHANGE, key_of)
        } else {
            build(chain, &request.intent, &selected, CHANGE, key_of)
        };
        let unsigned =
            unsigned.map_err(|error| PlanError::Impossible(build_reason(error)))?.to_bytes();
        Ok((PlannedTx { unsigned, fee: selected.fee }, spends(selected)))
    }

    /// Plans a fee bump (RBF), a cancellation or a CPFP child.
    fn replace(
        &self,
        context: &WalletContext<'_>,
        stuck: &StuckTransfer<'_>,
        tx_params: &crate::TxParams,
    ) -> Result<PlannedTx, PlanError> {
        let chain = Chain::for_network(context.active_wallet.network)
            .map_err(PlanError::replacement_failed)?;
        // Bitcoin Cash has neither RBF nor CPFP, but a payment that was rejected needs neither.
        let is_retry =
            stuck.returns.is_none() && tx_params.escalation().is_some_and(Escalation::is_rejection);
        if chain.cash && !is_retry && stuck.returns != Some(ReturnPurpose::Cancellation) {
            return Err(PlanError::NotYet(reasons::plan_fee_bump_unsupported(chain.network)));
        }
        // The log's paths needn't be verified here, because signers rederive the addresses.
        let owns = |address: &Address| Some(context.active_wallet.addresses.get(address)?.path);
        plan_bump(chain, stuck, tx_params, |bump| match context.key.plan.protocol.scheme() {
            KeyScheme::Threshold | KeyScheme::SingleKey => {
                bump_single_key(chain, context, stuck, &owns, bump)
            }
            KeyScheme::Multisig => bump_multisig(chain, stuck, &owns, bump),
        })
    }

    fn has_fee_market(&self) -> bool {
        true
    }

    fn can_speed_up(&self, network: Network) -> bool {
        Chain::for_network(network).is_ok_and(|chain| !chain.cash)
    }

    fn needs_cpfp(&self, network: Network) -> bool {
        Chain::for_network(network).is_ok_and(|chain| !chain.rbf)
    }

    fn is_underpriced(
        &self,
        network: Network,
        unsigned: &Bytes,
        tx_params: &crate::TxParams,
    ) -> Option<bool> {
        let chain = Chain::for_network(network).ok()?;
        let rate = fee_rate(chain, unsigned);
        Some(rate? < SatPerKvb(tx_params.read::<BitcoinTxParams>().ok()?.per_kvb))
    }

    fn is_package_underpriced(
        &self,
        network: Network,
        package: &[&Bytes],
        tx_params: &crate::TxParams,
    ) -> Option<bool> {
        let chain = Chain::for_network(network).ok()?;
        let parse = |unsigned: &&Bytes| UnsignedTx::parse(chain, unsigned.as_slice()).ok();
        let rate = package_rate(&package.iter().map(parse).collect::<Option<Vec<_>>>()?)?;
        Some(rate < SatPerKvb(tx_params.read::<BitcoinTxParams>().ok()?.per_kvb))
    }

    fn sweep_fee(
        &self,
        key: &ActiveKey,
        inputs: usize,
        tx_params: &crate::TxParams,
    ) -> Option<Amount> {
        let tx_params: BitcoinTxParams = tx_params.read().ok()?;
        let weight = weight_with(input_weight(key)?, inputs, &[SWEEP_SCRIPT])?;
        Some(Amount::new(fee(weight, SatPerKvb(tx_params.per_kvb))?.into()))
    }

    fn max_sweep_inputs(&self, key: &ActiveKey) -> usize {
        match multisig::script_type(key.plan.protocol) {
            Some(ScriptType::P2wsh) => MAX_SWEPT_BY_P2WSH_MULTISIG,
            Some(ScriptType::P2tr) => MAX_SWEPT_BY_P2TR_MULTISIG,
            None => MAX_SWEPT.min(max_inputs(key)),
        }
    }
}

/// Plans the first attempt of a fan-out, which splits a large UTXO into several. It never pays less
/// than the market rate, because most of the wallet is unavailable until it confirms.
fn plan_fan_out(
    chain: &'static Chain,
    payer: &Payer,
    request: &TransferRequest,
    tx_params: BitcoinTxParams,
) -> Result<(PlannedTx, Spends), PlanError> {
    let utxos = Utxos::for_request(payer, request)?.free;
    if utxos.is_empty() {
        return Err(PlanError::Impossible(reasons::plan_utxos_below_amount()));
    }
    let bump = FeeBump {
        rate: SatPerKvb(tx_params.per_kvb),
        max_fee: request.intent.amount,
        replaced: None,
    };
    let unsigned = fan_out(chain, &utxos, CHANGE, key_of(chain, &payer.key), bump)
        .map_err(PlanError::build_failed)?;
    let fee = unsigned.fee().map_err(PlanError::build_failed)?;
    if fee > request.intent.max_fee {
        return Err(PlanError::above_max_fee(chain.network, fee, request.intent.max_fee));
    }
    Ok((
        PlannedTx { unsigned: unsigned.to_bytes(), fee },
        Spends::Utxos(unsigned.spends().collect()),
    ))
}

/// Returns the UTXOs that the event log must reserve for a selection.
pub(super) fn spends(selected: CoinSelection) -> Spends {
    Spends::Utxos(selected.inputs.into_iter().map(|utxo| utxo.outpoint).collect())
}

/// The multiple of the market fee rate that a cold wallet pays, because collecting all its
/// signatures can take weeks.
const COLD_WALLET_FACTOR: u64 = 3;

/// Runs coin selection for a transfer. `input_weight` is the weight of a single input.
///
/// If the fee at the market rate would exceed the max fee, retries at the highest rate that fits,
/// provided that nodes still relay it.
pub(super) fn select_utxos(
    payer: &Payer,
    request: &TransferRequest,
    input_weight: WeightUnits,
    tx_params: BitcoinTxParams,
) -> Result<CoinSelection, PlanError> {
    let intent = &request.intent;
    let chain = Chain::for_network(intent.network())?;
    let payees = request.withdrawals().iter().map(|withdrawal| &withdrawal.destination);
    let payees = payees.chain((!request.is_batch()).then_some(&intent.destination));
    let destinations: Result<Vec<_>, _> =
        payees.map(|payee| Destination::parse(chain, payee.as_str())).collect();
    let destinations = destinations.map_err(PlanError::invalid_destination)?;
    let min_rate = SatPerKvb(tx_params.floor_per_kvb).max(chain.relay_rate);
    let utxos = Utxos::for_request(payer, request)?;
    let keep = utxos.needed_utxos()?;
    let selection = |rate| SelectionRequest {
        chain,
        destinations: destinations.clone(),
        amount: intent.amount,
        subtract_fee: intent.subtract_fee,
        max_fee: intent.max_fee,
        rate,
        input: input_weight,
        max_inputs: max_inputs(&payer.key),
        utxos: &utxos.free,
        keep: &keep,
    };
    let market_rate = match payer.tier {
        Tier::Hot | Tier::Warm => tx_params.per_kvb,
        Tier::Cold => tx_params.per_kvb.saturating_mul(COLD_WALLET_FACTOR),
    };
    let rate = SatPerKvb(market_rate).max(min_rate);
    let selected = match select(&selection(rate)) {
        Err(SelectionError::AboveMaxFee { fee, max_fee }) => {
            let scaled = u128::from(rate.0).checked_mul(max_fee.units());
            let lower =
                scaled.and_then(|scaled| u64::try_from(scaled.checked_div(fee.units())?).ok());
            let lower = lower.map(SatPerKvb).filter(|lower| *lower >= min_rate);
            let over = SelectionError::AboveMaxFee { fee, max_fee };
            match lower.map(|lower| select(&selection(lower))) {
                // The error names the fee at the market rate, which a new max fee must cover.
                None | Some(Err(SelectionError::AboveMaxFee { .. })) => Err(over),
                Some(selected) => selected,
            }
        }
        selected => selected,
    };
    let total = payer.total.get(&intent.asset).copied().unwrap_or_default();
    let market = selection(SatPerKvb(tx_params.per_kvb).max(min_rate));
    // A cold wallet that can't afford its higher rate pays the market's.
    let selected = selected.or_else(|error| select(&market).map_err(|_| error));
    let selected = selected.and_then(|selected| check_bumpable(&market, selected, total));
    let classify = |error: SelectionError| selection_error(chain.network, &error, total);
    let selected = selected.map_err(classify);
    // If the transfer is impossible only at today's fee rate, it waits for lower fees. An automatic
    // transfer fails instead, because the server will request it again.
    if let Err(PlanError::Impossible(cause)) = &selected
        && !request.is_automatic()
    {
        let cheapest = select(&selection(chain.relay_rate)).map_err(classify);
        if !matches!(cheapest, Err(PlanError::Impossible(_))) {
            return Err(PlanError::NotYet(reasons::plan_awaiting_lower_fees(cause.clone())));
        }
    }
    selected
}

/// Classifies a coin selection failure. `total` includes funds that may become spendable later; if
/// even that is insufficient, waiting won't help.
fn selection_error(network: Network, error: &SelectionError, total: Amount) -> PlanError {
    let native = |amount| network.native_asset().amount(amount);
    match *error {
        SelectionError::Insufficient { needed, available } => {
            let reason = reasons::plan_utxos_insufficient(native(needed), native(available));
            if total < needed { PlanError::Impossible(reason) } else { PlanError::NotYet(reason) }
        }
        SelectionError::AboveMaxFee { fee, max_fee } => {
            PlanError::above_max_fee(network, fee, max_fee)
        }
        SelectionError::TooLarge => PlanError::TooLarge(reasons::plan_too_many_utxos()),
        SelectionError::RateTooLow { rate, min } => {
            let [rate, min] = [rate, min].map(|rate| native(Amount::new(rate.into())));
            PlanError::NotYet(reasons::plan_fee_rate_too_low(rate, min))
        }
        SelectionError::Dust { amount, min } => {
            PlanError::Impossible(reasons::plan_amount_below_dust(native(amount), native(min)))
        }
        SelectionError::OutOfRange => PlanError::out_of_range(),
    }
}

/// Converts a build failure. Those that indicate a bug share one code.
pub(super) fn build_reason(error: BuildError) -> Reason {
    match error {
        BuildError::Refused(refusal) => refusal.reason,
        BuildError::Destination(error) => {
            reasons::plan_destination_invalid().with_diagnostic(error)
        }
        BuildError::OutOfRange => reasons::plan_amount_out_of_range(),
        BuildError::NoPrevious { utxo } => reasons::plan_previous_transaction_missing(&utxo),
        BuildError::TooLarge { utxos, actual } => {
            reasons::plan_psbt_too_large(utxos, actual, multisig::MAX_LOGGED_BYTES)
        }
        BuildError::Network { .. }
        | BuildError::NoKey { .. }
        | BuildError::Key(_)
        | BuildError::Unbalanced
        | BuildError::OutPoint { .. }
        | BuildError::Malformed(_)
        | BuildError::Unreadable(_) => reasons::plan_build_failed().with_diagnostic(error),
    }
}

/// Builds the next transaction for a stuck transfer of a single-key or threshold wallet: a fee bump
/// (RBF), a cancellation or a CPFP child.
fn bump_single_key(
    chain: &'static Chain,
    context: &WalletContext<'_>,
    stuck: &StuckTransfer<'_>,
    owns: Ownership<'_>,
    bump: FeeBump,
) -> Result<PlannedTx, PlanError> {
    let parse = |attempt: &AttemptAuthorized| {
        UnsignedTx::parse(chain, attempt.unsigned.as_slice()).map_err(PlanError::replacement_failed)
    };
    // `returns` is `None` for a fee bump. The other two return the funds to the wallet.
    let unsigned = match stuck.returns {
        None if stuck.attempts.request.is_fan_out() => {
            let bump = bumped(bump, parse(stuck.payment()?)?.rate());
            fan_out(chain, &stuck.reserved(context)?, CHANGE, key_of(chain, context.key), bump)
        }
        None => {
            let earlier = parse(stuck.payment()?)?;
            replace(&earlier, owns, stuck.subtracts_fee(), bumped(bump, earlier.rate()))
        }
        Some(ReturnPurpose::Cancellation) => {
            // It must also outbid the payment's descendants, whose fees are unknown. Raising the
            // rate geometrically gets there in a few attempts.
            let earlier = stuck.last_return().map(parse).transpose()?;
            let bump = bumped(bump, earlier.and_then(|earlier| earlier.rate()));
            // Double-spends the payment's inputs to our change address, so only one can confirm.
            cancel(chain, &stuck.reserved(context)?, CHANGE, key_of(chain, context.key), bump)
        }
        Some(ReturnPurpose::Cpfp { parent }) => {
            let ancestors = parse_package(chain, stuck.attempts, parent)?;
            // The child conflicts only with earlier children of this parent, so it needs to beat
            // only their fees.
            let replaced = stuck.attempts.highest_child(parent).map(|child| child.fee);
            let bump = FeeBump { replaced, ..bump };
            let rate = rate_to_outbid(chain, stuck.attempts, parent);
            let increase = if ancestors.len() > 1 { CHAINED_INCREASE } else { MIN_INCREASE };
            let bump = bumped_by(increase, bump, rate);
            cpfp(&ancestors, owns, CHANGE, key_of(chain, context.key), bump)
        }
    };
    let unsigned = unsigned.map_err(|error| fee_bump_error(chain.network, error))?;
    Ok(PlannedTx {
        unsigned: unsigned.to_bytes(),
        fee: unsigned.fee().map_err(PlanError::replacement_failed)?,
    })
}

/// Builds a fee bump (RBF) or a cancellation for a multisig wallet. CPFP is not supported.
fn bump_multisig(
    chain: &'static Chain,
    stuck: &StuckTransfer<'_>,
    owns: Ownership<'_>,
    bump: FeeBump,
) -> Result<PlannedTx, PlanError> {
    let parse = |attempt: &AttemptAuthorized| {
        multisig::UnsignedTx::parse(chain, attempt.unsigned.as_slice())
            .map_err(PlanError::replacement_failed)
    };
    let unsigned = if stuck.cancels()? {
        let earlier = stuck.last_return().map(parse).transpose()?;
        let bump = bumped(bump, earlier.and_then(|earlier| earlier.rate()));
        multisig::cancel(&parse(&stuck.attempts.current)?, CHANGE, bump)
    } else {
        let earlier = parse(stuck.payment()?)?;
        multisig::replace(
            &earlier,
            owns,
            CHANGE,
            stuck.subtracts_fee(),
            bumped(bump, earlier.rate()),
        )
    };
    let unsigned = unsigned.map_err(|error| fee_bump_error(chain.network, error))?;
    Ok(PlannedTx {
        unsigned: unsigned.to_bytes(),
        fee: unsigned.fee().map_err(PlanError::replacement_failed)?,
    })
}

/// Classifies a failed fee bump. None is permanent, because the earlier attempt can still confirm.
fn fee_bump_error(network: Network, error: FeeBumpError) -> PlanError {
    let native = |amount| network.native_asset().amount(amount);
    match error {
        FeeBumpError::AboveMaxFee { min, max_fee } => {
            PlanError::above_max_fee(network, min, max_fee)
        }
        FeeBumpError::NoChange { spare, needed } => {
            PlanError::NotYet(reasons::plan_fee_bump_unfunded(native(needed), native(spare)))
        }
        FeeBumpError::OutOfRange => PlanError::NotYet(reasons::plan_replacement_out_of_range()),
        FeeBumpError::Build(error) => PlanError::NotYet(build_reason(error)),
        FeeBumpError::Decode(error) => PlanError::replacement_failed(error),
    }
}

/// The minimum fee rate increase, in percent. A smaller bump isn't worth another signing round.
const MIN_INCREASE: u64 = 25;

/// The same for the child of a child. Mempools take chains of only 25 transactions, and by doubling
/// the rate, a chain reaches its max fee long before that.
const CHAINED_INCREASE: u64 = 100;

/// Returns `market` with its rate raised to at least [`MIN_INCREASE`] percent above `earlier_rate`.
fn bumped(market: FeeBump, earlier_rate: Option<SatPerKvb>) -> FeeBump {
    bumped_by(MIN_INCREASE, market, earlier_rate)
}

fn bumped_by(percent: u64, market: FeeBump, earlier_rate: Option<SatPerKvb>) -> FeeBump {
    let earlier = earlier_rate.map_or(0, |rate| rate.0);
    let raised = earlier.saturating_add(earlier.saturating_mul(percent) / 100);
    FeeBump { rate: market.rate.max(SatPerKvb(raised)), ..market }
}

/// The script length assumed for a sweep's destination: P2TR or P2WSH. P2PKH and P2SH are shorter.
const SWEEP_SCRIPT: usize = 34;

/// The maximum number of UTXOs in a sweep. Nodes relay transactions of up to 100,000 virtual bytes
/// (BIP 141), and a signed input takes 58, or up to 160 on Bitcoin Cash.
const MAX_SWEPT: usize = 500;

/// The sweep limit for P2TR multisig, where every input lists all keys. This many ten-key inputs
/// fit in one log entry.
const MAX_SWEPT_BY_P2TR_MULTISIG: usize = 250;

/// The sweep limit for P2WSH multisig, where every input carries its full previous transaction.
/// Each can be 100,000 bytes, and a log entry has room for 515,000.
const MAX_SWEPT_BY_P2WSH_MULTISIG: usize = 5;
