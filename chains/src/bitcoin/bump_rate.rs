//! Chooses the fee rate of a replacement, cancellation or CPFP child.

use super::{BitcoinTxParams, Chain, FeeBump, SatPerKvb, UnsignedTx, multisig};
use crate::{Escalation, PlanError, PlannedTx, StuckTransfer, TxParams};
use strongroom_domain::{
    Amount, Bytes,
    transfer::{AttemptAuthorized, Attempts, ReturnPurpose},
};

/// Where nodes reject replacements, a CPFP child can't be bumped. So it raises its parent's fee rate
/// at least this many times, as far as the max fee allows.
const ONLY_CHILD_FACTOR: u64 = 10;
const UNLIMITED: Amount = Amount::new(u128::MAX);

/// Prices the next attempt of `stuck`, and has `build` create its transaction.
pub(super) fn plan_bump(
    chain: &'static Chain,
    stuck: &StuckTransfer<'_>,
    tx_params: &TxParams,
    build: impl Fn(FeeBump) -> Result<PlannedTx, PlanError>,
) -> Result<PlannedTx, PlanError> {
    let BitcoinTxParams { per_kvb, floor_per_kvb } = tx_params.read()?;
    let escalation = tx_params.escalation();
    let market = SatPerKvb(per_kvb.max(floor_per_kvb));
    let rate = target_rate(chain, stuck, market, escalation);
    let bump = FeeBump { rate, max_fee: stuck.max_fee, replaced: stuck.attempts.highest_fee() };
    let parent = parent(stuck.attempts, stuck.returns);
    if let Some(parent) = parent.filter(|_| !chain.rbf)
        && stuck.attempts.cpfp_children(parent.attempt).next().is_none()
        && let Some(paid) = fee_rate(chain, &parent.unsigned)
    {
        // A child that pays too little would make a higher max fee useless, so it waits for one.
        let enough = if paid < market { market } else { rate };
        let child = build(FeeBump { rate: enough, max_fee: UNLIMITED, ..bump })?;
        let needed = child.fee.saturating_add(parent.fee);
        if needed > stuck.max_fee {
            return Err(PlanError::above_max_fee(chain.network, needed, stuck.max_fee));
        }
        let with_headroom = SatPerKvb(paid.0.saturating_mul(ONLY_CHILD_FACTOR));
        return build(FeeBump { rate: rate.max(with_headroom), ..bump });
    }
    let planned = build(bump);
    if !matches!(planned, Err(PlanError::AboveMaxFee(_))) {
        return planned;
    }
    // BIP 125's minimum increase doesn't apply if the mempool has nothing to replace.
    if escalation.is_some_and(Escalation::is_rejection)
        && let Ok(last) = build(FeeBump { replaced: None, ..bump })
        && Some(last.fee) > bump.replaced
        && fee_rate(chain, &last.unsigned) >= Some(SatPerKvb(floor_per_kvb))
    {
        return Ok(last);
    }
    // If this fails too, a higher max fee won't help.
    let unlimited = build(FeeBump { max_fee: UNLIMITED, ..bump })?;
    let parent_fee = parent.map_or(Amount::ZERO, |paid| paid.fee);
    let needed = unlimited.fee.saturating_add(parent_fee);
    Err(PlanError::above_max_fee(chain.network, needed, stuck.max_fee))
}

fn target_rate(
    chain: &'static Chain,
    stuck: &StuckTransfer<'_>,
    market: SatPerKvb,
    escalation: Option<Escalation>,
) -> SatPerKvb {
    // If the attempt is below the market, that explains why it doesn't confirm.
    let Some(current) = current_rate(chain, stuck.attempts).filter(|rate| *rate >= market) else {
        return market;
    };
    if escalation.is_some() {
        return SatPerKvb(current.0.saturating_mul(2));
    }
    // A child that follows a rejected replacement aims for the same rate.
    if matches!(stuck.returns, Some(ReturnPurpose::Cpfp { .. })) { current } else { market }
}

/// Returns the current attempt's fee rate. A CPFP child counts together with its parent.
fn current_rate(chain: &'static Chain, attempts: &Attempts) -> Option<SatPerKvb> {
    let parse = |attempt: &AttemptAuthorized| UnsignedTx::parse(chain, attempt.unsigned.as_slice());
    match parent(attempts, attempts.returns) {
        Some(payment) => parse(payment).ok()?.package_rate(&parse(&attempts.current).ok()?),
        None => fee_rate(chain, &attempts.current.unsigned),
    }
}

/// Returns the payment that `returns` names as a CPFP child's parent.
fn parent(attempts: &Attempts, returns: Option<ReturnPurpose>) -> Option<&AttemptAuthorized> {
    let Some(ReturnPurpose::Cpfp { parent }) = returns else { return None };
    attempts.complete.get(&parent).map(|signed| &signed.authorized)
}

/// Returns the fee rate of any wallet's unsigned transaction.
pub(super) fn fee_rate(chain: &'static Chain, unsigned: &Bytes) -> Option<SatPerKvb> {
    // The single-key and multisig parsers each reject the other's format, so try both.
    match UnsignedTx::parse(chain, unsigned.as_slice()) {
        Ok(unsigned) => unsigned.rate(),
        Err(_) => multisig::UnsignedTx::parse(chain, unsigned.as_slice()).ok()?.rate(),
    }
}
