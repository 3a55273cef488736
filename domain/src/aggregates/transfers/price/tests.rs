//! Tests of the `Prices` aggregate, which keeps the latest quote for each asset. Only a newer quote
//! replaces it.

use super::*;
use crate::tests::scenario::given;
use strongroom_primitives::{Bytes, Network};

/// An LTC price of `minor_units` cents, quoted at `seconds`, with a dummy signature.
fn quoted(minor_units: u128, seconds: u64) -> Quoted {
    Quoted {
        asset: Network::LITECOIN_REGTEST.native_asset(),
        currency: Label::try_from("usd".to_owned()).unwrap(),
        minor_units: Amount::new(minor_units),
        at: Timestamp::default().plus_seconds(seconds),
        signature: Bytes(vec![7; 64]),
    }
}

#[test]
fn a_newer_price_replaces_the_last_one() {
    let prices = given::<Prices>([quoted(9_000, 1).into()])
        .when(quoted(9_100, 2))
        .then([quoted(9_100, 2).into()]);
    let quote = quoted(9_100, 2);
    assert_eq!(prices.get(quote.asset), Some(&Quote::from(&quote)));
    assert_eq!(prices.newest().len(), 1);
}

#[test]
fn an_older_price_is_refused_and_a_repeated_one_changes_nothing() {
    let with = || given::<Prices>([quoted(9_000, 5).into()]);
    with().when(quoted(9_000, 5)).then_nothing();
    with().when(quoted(9_500, 5)).then_refused(ErrorCode::PriceInvalid);
    with().when(quoted(9_500, 4)).then_refused(ErrorCode::PriceInvalid);
}

#[test]
fn a_price_of_zero_is_refused() {
    given::<Prices>([]).when(quoted(0, 1)).then_refused(ErrorCode::PriceInvalid);
}

#[test]
fn a_log_with_an_older_price_after_a_newer_one_is_corrupt() {
    given::<Prices>([quoted(9_000, 5).into()]).cannot_be_followed_by(quoted(9_000, 4));
}
