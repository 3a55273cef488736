//! Fee bumps and cancellations of stuck Ethereum transactions. Both reuse the account nonce, and
//! must raise the max fee per gas and the priority fee by at least 10%.

use super::*;
use crate::ethereum::cancel;
use strongroom_domain::Address;

/// The wallet's address.
fn wallet_address() -> Address {
    address_of(&public_key()).unwrap()
}

#[test]
fn a_replacement_offers_a_tenth_more_of_both_prices_rounded_up() {
    for (before, after) in [
        ((100, 10), (110, 11)),
        ((101, 1), (112, 2)),
        ((2_000_000_000, 0), (2_200_000_000, 1)),
        ((0, 0), (1, 1)),
    ] {
        let [before, after] = [before, after]
            .map(|(max_fee_per_gas, max_priority_fee)| gas(max_fee_per_gas, max_priority_fee));
        assert_eq!(before.bumped(), Some(after));
    }
    assert_eq!(gas(u128::MAX, 0).bumped(), None);
}

/// The lower bound is the minimum bump for a replacement. The upper bound is the transfer's
/// approved max fee.
#[test]
fn a_gas_price_follows_the_market_within_its_limits() {
    let max_fee = |per_gas: u128| Amount::new(per_gas * 21_000);
    let replaced = Some(gas(100, 10));
    for (wanted, per_gas, bump) in [
        // The market price is below the minimum for a replacement.
        (gas(50, 1), 1_000, Some(gas(110, 11))),
        (gas(300, 20), 1_000, Some(gas(300, 20))),
        // The market price would exceed the max fee.
        (gas(300, 20), 120, Some(gas(120, 20))),
        (gas(300, 200), 120, Some(gas(120, 120))),
        (gas(300, 20), 109, None),
    ] {
        let offered = Gas::within_max_fee(wanted, replaced, max_fee(per_gas));
        assert_eq!(offered.as_ref().ok(), bump.as_ref(), "{wanted:?} {per_gas}");
        assert_eq!(bump.is_none(), matches!(offered, Err(BuildError::AboveMaxFee { .. })));
    }
    assert_eq!(Gas::within_max_fee(gas(50, 1), None, max_fee(60)), Ok(gas(50, 1)));
}

/// A payment to a contract that already uses the whole max fee can still be canceled, because the
/// cancellation needs less gas.
#[test]
fn less_gas_allows_a_higher_price_within_the_same_max_fee() {
    let max_fee = Amount::new(4_200_000);
    let payment = Gas { limit: 42_000, ..gas(100, 10) };
    assert!(
        Gas::within_max_fee(payment, Some(payment), max_fee).is_err(),
        "the payment offers all of the max fee"
    );
    let cancellation = gas(50, 1);
    assert_eq!(Gas::within_max_fee(cancellation, Some(payment), max_fee), Ok(gas(110, 11)));
}

#[test]
fn a_cancellation_pays_zero_to_the_wallet_itself() {
    let payment = example();
    let gas = payment.gas().bumped().unwrap();
    let cancellation = cancel(dev(), &wallet_address(), payment.account_nonce(), gas).unwrap();
    assert_eq!(cancellation.pays(), Ok((wallet_address(), Amount::ZERO)));
    assert_eq!(cancellation.account_nonce(), payment.account_nonce());
    assert_eq!(
        UnsignedTx::parse(dev(), cancellation.to_bytes().as_slice()),
        Ok(cancellation.clone())
    );
}
