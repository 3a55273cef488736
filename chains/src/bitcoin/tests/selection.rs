//! Tests each rule of coin selection. Amounts are in satoshis. Unless a test overrides them,
//! `request` uses a fee rate of 2 sat/vB and no max fee.

use super::*;
use crate::bitcoin::SelectionError;

fn bitcoin() -> &'static Chain {
    Chain::for_network(Network::BITCOIN).unwrap()
}

const TO: Destination = Destination::P2wpkh([9; 20]);

#[test]
fn weights_are_those_of_known_transactions() {
    use crate::bitcoin::{WeightUnits, fee, weight};
    // One key-path input and one Taproot output: 111 vbytes, or 154 with change.
    assert_eq!(weight(1, &[34]), Some(WeightUnits(444)));
    assert_eq!(weight(1, &[34, 34]), Some(WeightUnits(616)));
    // From 253 inputs on, the input count is a 3-byte varint.
    let step = weight(253, &[34]).unwrap().0 - weight(252, &[34]).unwrap().0;
    assert_eq!(step, 230 + 8);
    for (weight, rate, expected) in [(4, 1_000, 1), (5, 1_000, 2), (561, 1_500, 212)] {
        assert_eq!(fee(WeightUnits(weight), SatPerKvb(rate)), Some(expected));
    }
    assert_eq!(fee(WeightUnits(u64::MAX), SatPerKvb(u64::MAX)), None);
}

#[test]
fn the_largest_utxos_pay_and_the_rest_returns_as_change() {
    let utxos = [utxo(1, 70_000), utxo(2, 500_000), utxo(3, 90_000)];
    let plan = select(&request(bitcoin(), TO, 300_000, &utxos)).unwrap();
    assert_eq!(plan.inputs, utxos[1..2]);
    // 142 vbytes at 2 sat/vB.
    assert_eq!(plan.fee, sats(284));
    assert_eq!(plan.change, Some(sats(199_716)));
}

#[test]
fn change_that_would_be_dust_goes_to_the_fee() {
    // 99 vbytes without change, 142 with it. The change of 500 - 284 would be dust.
    let utxos = [utxo(1, 100_500)];
    let plan = select(&request(bitcoin(), TO, 100_000, &utxos)).unwrap();
    assert_eq!((plan.change, plan.fee), (None, sats(500)));
}

#[test]
fn a_utxo_is_added_if_dust_change_would_exceed_the_max_fee() {
    let utxos = [utxo(1, 100_600), utxo(2, 50_000)];
    let mut wanted = request(bitcoin(), TO, 100_000, &utxos);
    let alone = request(bitcoin(), TO, 100_000, &utxos[..1]);
    assert_eq!(select(&alone).map(|plan| plan.fee), Ok(sats(600)));
    wanted.max_fee = sats(500);
    // Two inputs and change: 199.25 vbytes, rounded up to 200.
    assert_eq!(select(&wanted).map(|plan| (plan.inputs.len(), plan.fee)), Ok((2, sats(400))));
    wanted.utxos = &utxos[..1];
    let refused = SelectionError::AboveMaxFee { fee: sats(600), max_fee: sats(500) };
    assert_eq!(select(&wanted), Err(refused));
}

#[test]
fn the_order_of_the_utxos_does_not_matter() {
    let mut utxos: Vec<Utxo> = (1..20).map(|n| utxo(n, 10_000 + u64::from(n % 7) * 999)).collect();
    let forwards = select(&request(bitcoin(), TO, 61_000, &utxos)).unwrap();
    utxos.reverse();
    assert_eq!(select(&request(bitcoin(), TO, 61_000, &utxos)).unwrap(), forwards);
    utxos.extend_from_within(..);
    assert_eq!(select(&request(bitcoin(), TO, 61_000, &utxos)).unwrap(), forwards);
}

#[test]
fn the_error_for_insufficient_funds_contains_the_amounts() {
    let utxos = [utxo(1, 50_000), utxo(2, 30_000)];
    assert_eq!(
        select(&request(bitcoin(), TO, 80_000, &utxos)),
        Err(SelectionError::Insufficient { available: sats(80_000), needed: sats(80_314) })
    );
    assert!(matches!(
        select(&request(bitcoin(), TO, 80_000, &[])),
        Err(SelectionError::Insufficient { available: Amount::ZERO, .. })
    ));
}

#[test]
fn a_utxo_that_costs_more_than_its_amount_is_not_spent() {
    // At 2 sat/vB, spending an input costs 115.
    let utxos = [utxo(1, 100_300), utxo(2, 115)];
    let plan = select(&request(bitcoin(), TO, 100_000, &utxos)).unwrap();
    assert_eq!(plan.inputs, utxos[..1]);
}

#[test]
fn a_fee_over_the_max_fee_is_refused() {
    let utxos = [utxo(1, 500_000)];
    let mut wanted = request(bitcoin(), TO, 300_000, &utxos);
    wanted.max_fee = sats(283);
    assert_eq!(
        select(&wanted),
        Err(SelectionError::AboveMaxFee { fee: sats(284), max_fee: sats(283) })
    );
    wanted.max_fee = sats(284);
    assert!(select(&wanted).is_ok());
}

/// BIP 69 sorts inputs by txid (as displayed) and output index, and outputs by amount and script.
#[test]
fn the_order_of_outputs_does_not_reveal_the_change() {
    let wallet = TestWallet::on(Network::BITCOIN);
    let mut utxos: Vec<Utxo> = (0..6).map(|n| utxo(n, 50_000)).collect();
    let same = utxos[4].outpoint.txid.clone();
    utxos[5].outpoint.txid = same;
    for amount in [120_000, 200_000] {
        let mut wanted = request(wallet.chain, TO, amount, &[]);
        wanted.keep = &utxos;
        let plan = select(&wanted).unwrap();
        let unsigned = wallet.build(TO, amount, &plan);
        let spends: Vec<OutPoint> = unsigned.spends().collect();
        assert!(spends.windows(2).all(|pair| pair[0] < pair[1]));
        let paid = &unsigned.psbt.unsigned_tx.output;
        assert!(paid.len() == 2 && paid[0].value < paid[1].value);
    }
}

#[test]
fn a_payment_of_dust_is_refused() {
    let utxos = [utxo(1, 500_000)];
    assert_eq!(
        select(&request(bitcoin(), TO, 293, &utxos)),
        Err(SelectionError::Dust { amount: sats(293), min: sats(294) })
    );
    assert!(select(&request(bitcoin(), TO, 294, &utxos)).is_ok());
}

#[test]
fn exactly_the_amount_leaves_the_wallet_with_subtract_fee() {
    let utxos = [utxo(1, 100_000), utxo(2, 70_000), utxo(3, 100)];
    let paid = |amount, utxos: &[Utxo]| -> Result<_, SelectionError> {
        let mut wanted = request(bitcoin(), TO, amount, utxos);
        wanted.subtract_fee = true;
        let plan = select(&wanted)?;
        Ok((plan.inputs.len(), plan.change.map(Amount::units), plan.fee))
    };
    // 142 vbytes with change and 99 without, at 2 sat/vB.
    assert_eq!(paid(40_000, &utxos), Ok((1, Some(60_000), sats(284))));
    assert_eq!(paid(100_000, &utxos), Ok((1, None, sats(198))));
    // The remaining 200 is dust, but belongs to other clients and can't go to the fee. So another
    // UTXO is added to lift the change above the dust limit.
    assert_eq!(paid(99_800, &utxos), Ok((2, Some(70_200), sats(400))));
    let alone = SelectionError::Insufficient { available: sats(100_000), needed: sats(100_130) };
    assert_eq!(paid(99_800, &utxos[..1]), Err(alone));
    // Paying the whole balance spends every UTXO, even those worth less than their fee.
    assert_eq!(paid(170_100, &utxos).map(|(inputs, change, _)| (inputs, change)), Ok((3, None)));
}

#[test]
fn a_payment_that_would_be_dust_after_the_fee_is_refused() {
    let utxos = [utxo(1, 500)];
    let mut wanted = request(bitcoin(), TO, 500, &utxos);
    wanted.subtract_fee = true;
    let refused = SelectionError::Dust { amount: sats(293), min: sats(294) };
    wanted.rate = SatPerKvb(2_090);
    assert_eq!(select(&wanted), Err(refused));
    wanted.rate = SatPerKvb(2_000);
    assert_eq!(select(&wanted).map(|plan| plan.fee), Ok(sats(198)));
}

#[test]
fn a_rate_below_the_minimum_relay_fee_is_refused() {
    let utxos = [utxo(1, 500_000)];
    let mut wanted = request(bitcoin(), TO, 300_000, &utxos);
    wanted.rate = SatPerKvb(999);
    assert_eq!(select(&wanted), Err(SelectionError::RateTooLow { rate: 999, min: 1_000 }));
}

#[test]
fn an_amount_above_the_total_supply_is_refused() {
    let max_money = bitcoin().max_money;
    let utxos = [utxo(1, 500_000)];
    assert_eq!(
        select(&request(bitcoin(), TO, max_money + 1, &utxos)),
        Err(SelectionError::OutOfRange)
    );
    let mut wanted = request(bitcoin(), TO, 300_000, &utxos);
    wanted.rate = SatPerKvb(u64::MAX);
    assert!(matches!(
        select(&wanted),
        Err(SelectionError::OutOfRange | SelectionError::Insufficient { .. })
    ));
}

#[test]
fn a_transaction_above_the_standard_size_is_refused() {
    let utxos: Vec<Utxo> = (0..1_800).map(|n| utxo(n, 1_000)).collect();
    // The payment needs 1,741 UTXOs, but a standard transaction has room for 1,738.
    let inputs = select(&request(bitcoin(), TO, 1_540_000, &utxos)).map(|plan| plan.inputs.len());
    assert_eq!(inputs, Err(SelectionError::TooLarge));
}

#[test]
fn a_payment_has_no_more_inputs_than_its_signers_can_sign() {
    let utxos: Vec<Utxo> = (0..10).map(|number| utxo(number, 10_000)).collect();
    let request_for =
        |amount| SelectionRequest { max_inputs: 3, ..request(bitcoin(), TO, amount, &utxos) };
    assert_eq!(select(&request_for(25_000)).unwrap().inputs.len(), 3);
    assert_eq!(select(&request_for(35_000)), Err(SelectionError::TooLarge));
}

#[test]
fn the_smallest_sufficient_utxo_is_added_to_fund_fee_bumps() {
    let utxos = [utxo(1, 100_000), utxo(2, 50_000), utxo(3, 9_000), utxo(4, 2_000)];
    let spent = |amount, adjust: fn(&mut SelectionRequest<'_>)| {
        let mut wanted = request(bitcoin(), TO, amount, &utxos);
        wanted.max_fee = sats(5_000);
        adjust(&mut wanted);
        select(&wanted).unwrap().inputs.iter().map(|utxo| utxo.amount.units()).sum::<u128>()
    };
    // The change must stay above the dust limit of 330 at 20 times the fee of 284, and at the max
    // fee.
    assert_eq!(spent(93_990, |_| ()), 100_000);
    assert_eq!(spent(93_991, |_| ()), 109_000);
    assert_eq!(spent(89_670, |wanted| wanted.max_fee = sats(10_000)), 100_000);
    assert_eq!(spent(89_671, |wanted| wanted.max_fee = sats(10_000)), 102_000);
    assert_eq!(spent(99_700, |_| ()), 109_000);
    // It is only a preference, so it never makes a selection fail.
    assert_eq!(spent(99_700, |wanted| wanted.max_inputs = 1), 100_000);
    assert_eq!(spent(99_700, |wanted| wanted.max_fee = sats(399)), 100_000);
    assert_eq!(spent(99_700, |wanted| wanted.max_fee = sats(60_000)), 109_000);
    assert_eq!(spent(99_000, |wanted| wanted.subtract_fee = true), 100_000);
}

#[test]
fn several_utxos_or_the_last_one_fund_fee_bumps_but_tiny_ones_do_not() {
    let inputs = |count: u32, units: u64| {
        let others = (1..=count).map(|number| utxo(number, units));
        let utxos: Vec<Utxo> = others.chain([utxo(0, 100_000)]).collect();
        let mut wanted = request(bitcoin(), TO, 99_000, &utxos);
        wanted.max_fee = sats(5_000);
        select(&wanted).unwrap().inputs.len()
    };
    assert_eq!([inputs(9, 2_000), inputs(1, 50_000), inputs(9, 500)], [4, 2, 1]);
}
