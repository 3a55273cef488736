//! Limits on the amounts that a chain can put into the ledger, so that no balance or sum of
//! balances overflows an [`Amount`].
//!
//! A token's contract can report any amount. The limits are far above any real supply: 2^112 base
//! units are five quadrillion tokens with 18 decimals.

use crate::{
    aggregates::ledger::{
        account::{AccountEvent, HoldPosted, Posted, Purpose},
        deposit::DepositSeen,
    },
    state::{Event, State, Stream},
};
use strongroom_primitives::{Amount, ErrorCode, Refusal, reasons};

/// The largest deposit that can be credited. It is a small part of an asset's capacity, so that one
/// deposit can't crowd out the others.
pub const MAX_DEPOSIT: Amount = Amount::new(1 << 112);
/// Deposits can raise the total of an asset's accounts up to this amount.
const MAX_TOTAL: Amount = Amount::new(1 << 120);
/// Reversals have more room, because a reorg must be recorded even if deposits have reached
/// [`MAX_TOTAL`].
const MAX_AFTER_REVERSALS: Amount = Amount::new(1 << 124);

/// Checks that the ledger has room for a deposit. One that doesn't fit stays pending.
///
/// # Errors
///
/// [`ErrorCode::AmountInvalid`] if the deposit or its asset's total would be too large.
pub fn check_deposit_fits(state: &State, seen: &DepositSeen) -> Result<(), Refusal> {
    let totals = state.account_totals.get(&seen.asset.without_item());
    let total = totals.map_or(Amount::ZERO, |totals| totals.total);
    let room = MAX_TOTAL.saturating_sub(total).min(MAX_DEPOSIT);
    if seen.amount <= room {
        return Ok(());
    }
    ErrorCode::AmountInvalid.refuse(reasons::deposit_too_large(seen.asset.amount(room)))
}

/// Bounds the other postings through which a chain can grow a sum: reversals, and fees that no
/// transaction caps.
pub(in crate::rules) fn check_postings(
    state: &State,
    events: &[(Stream, Event)],
) -> Result<(), Refusal> {
    for (_, event) in events {
        let Event::Account(
            AccountEvent::Posted(Posted { asset, entries, .. })
            | AccountEvent::HoldPosted(HoldPosted { asset, entries, .. }),
        ) = event
        else {
            continue;
        };
        let totals = state.account_totals.get(&asset.without_item());
        let booked = totals.map_or(Amount::ZERO, |sums| sums.total.saturating_add(sums.overdraft));
        let room = MAX_AFTER_REVERSALS.saturating_sub(booked);
        if entries.iter().any(|entry| {
            (entry.purpose == Purpose::Reversal && entry.amount > room)
                || (entry.purpose == Purpose::NetworkFee && entry.amount > MAX_DEPOSIT)
        }) {
            return ErrorCode::AmountInvalid.refuse(reasons::amount_overflow());
        }
    }
    Ok(())
}
