//! Chooses the fee rate of a stuck transfer's next transaction (*attempt*): an RBF replacement, a
//! cancellation or a CPFP child.
//!
//! The rate normally follows the market. An `Escalation` is evidence that the market rate is too
//! low: the node rejected the current attempt, or miners leave it out. The rate then doubles.
//! `StuckTransfer::returns` is set for a cancellation or a child, which return funds to the wallet.

use super::{
    BitcoinTxParams, Chain, FeeBump, SatPerKvb, UnsignedTx, multisig, replace::package_rate,
};
use crate::{Escalation, PlanError, PlannedTx, StuckTransfer, TxParams};
use strongroom_domain::{
    Amount, Bytes,
    transfer::{Attempts, ReturnPurpose},
};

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
    // Build without a limit, to report the fee that is needed. If this fails too, a higher max fee
    // won't help.
    let unlimited = build(FeeBump { max_fee: UNLIMITED, ..bump })?;
    let ancestor_fee = match stuck.returns {
        Some(ReturnPurpose::Cpfp { parent }) => stuck.attempts.package_fee(parent)?,
        Some(ReturnPurpose::Cancellation) | None => Amount::ZERO,
    };
    let needed = unlimited.fee.saturating_add(ancestor_fee);
    Err(PlanError::above_max_fee(chain.network, needed, stuck.max_fee))
}

fn target_rate(
    chain: &'static Chain,
    stuck: &StuckTransfer<'_>,
    market: SatPerKvb,
    escalation: Option<Escalation>,
) -> SatPerKvb {
    let attempts = stuck.attempts;
    let current = current_rate(chain, attempts);
    // The current attempt may be one that the node has rejected or dropped, and a child needn't
    // outbid that.
    let outbid = match stuck.returns {
        Some(ReturnPurpose::Cpfp { parent }) => rate_to_outbid(chain, attempts, parent),
        Some(ReturnPurpose::Cancellation) | None => current,
    };
    let Some(outbid) = outbid else { return market };
    let doubled = SatPerKvb(outbid.0.saturating_mul(2));
    // If it is below the market, that explains why it doesn't confirm.
    if escalation.is_some() && outbid >= market {
        return doubled;
    }
    // A child that follows a rejected replacement takes over its escalation.
    let is_child = matches!(stuck.returns, Some(ReturnPurpose::Cpfp { .. }));
    let rejected = current.filter(|_| is_child && attempts.returns.is_none());
    rejected.map_or(market, |rate| rate.min(doubled).max(market))
}

/// Returns the fee rate of the package that a new child of `parent` improves on. That ends in the
/// child that it replaces, or else in `parent`.
pub(super) fn rate_to_outbid(
    chain: &'static Chain,
    attempts: &Attempts,
    parent: u32,
) -> Option<SatPerKvb> {
    let last = attempts.highest_child(parent).map_or(parent, |child| child.attempt);
    package_rate(&parse_package(chain, attempts, last).ok()?)
}

/// Returns the current attempt's fee rate. A CPFP child counts together with its ancestors.
fn current_rate(chain: &'static Chain, attempts: &Attempts) -> Option<SatPerKvb> {
    let current = &attempts.current.unsigned;
    let Some(ReturnPurpose::Cpfp { parent }) = attempts.returns else {
        return fee_rate(chain, current);
    };
    let mut package = parse_package(chain, attempts, parent).ok()?;
    package.push(UnsignedTx::parse(chain, current.as_slice()).ok()?);
    package_rate(&package)
}

/// Parses a signed attempt and its ancestors, with the payment first.
pub(super) fn parse_package(
    chain: &'static Chain,
    attempts: &Attempts,
    attempt: u32,
) -> Result<Vec<UnsignedTx>, PlanError> {
    let package = attempts.package(attempt).map_err(|refusal| PlanError::NotYet(refusal.reason))?;
    let unsigned = package.iter().map(|signed| signed.authorized.unsigned.as_slice());
    unsigned
        .map(|raw| UnsignedTx::parse(chain, raw).map_err(PlanError::replacement_failed))
        .collect()
}

/// Returns the fee rate of any wallet's unsigned transaction.
pub(super) fn fee_rate(chain: &'static Chain, unsigned: &Bytes) -> Option<SatPerKvb> {
    // The single-key and multisig parsers each reject the other's format, so try both.
    match UnsignedTx::parse(chain, unsigned.as_slice()) {
        Ok(unsigned) => unsigned.rate(),
        Err(_) => multisig::UnsignedTx::parse(chain, unsigned.as_slice()).ok()?.rate(),
    }
}
