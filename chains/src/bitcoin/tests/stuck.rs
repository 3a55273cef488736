//! Tests the recovery of stuck transactions: RBF fee bumps, cancellations and CPFP. The expected
//! fees are computed by hand from BIP 125 and BIP 141.
//!
//! Amounts are in satoshis. The wallet's `example` pays 60,000 from one UTXO of 100,000, with
//! change. `read` decodes a transaction as signers do: `cost` is its fee, and `takes` its inputs.

use super::*;
use crate::bitcoin::replace::package_rate;
use crate::bitcoin::{FeeBump, FeeBumpError, cancel, cpfp, fee, replace};
use std::slice::from_ref;

fn wallet() -> TestWallet {
    TestWallet::on(Network::BITCOIN)
}

/// `rate` is in satoshis per 1,000 vbytes, and `replaced` is the fee of the transaction being
/// replaced.
fn bump(rate: u64, max_fee: u64, replaced: u64) -> FeeBump {
    FeeBump { rate: SatPerKvb(rate), max_fee: sats(max_fee), replaced: Some(sats(replaced)) }
}

/// Builds an RBF replacement whose extra fee comes from the change.
fn replaced(
    wallet: &TestWallet,
    earlier: &UnsignedTx,
    bump: FeeBump,
) -> Result<UnsignedTx, FeeBumpError> {
    replace(earlier, &|a| wallet.owns(a), false, bump)
}

/// The fee of [`TestWallet::example`]: one input and two outputs, one of them P2WPKH, make 142
/// vbytes at 2 sat/vB.
const EXAMPLE_FEE: u64 = 284;

/// The inputs and the payment stay the same.
#[test]
fn a_replacement_takes_its_fee_from_the_change() {
    let wallet = wallet();
    let earlier = wallet.example();
    assert_eq!(earlier.fee(), Ok(sats(EXAMPLE_FEE)));
    let later = replaced(&wallet, &earlier, bump(10_000, 5_000, EXAMPLE_FEE)).unwrap();
    let before = wallet.read(&earlier);
    let after = wallet.read(&later);
    assert_eq!(before.payments, after.payments);
    assert_eq!(after.cost, sats(1_420));
    assert_eq!(before.takes, after.takes);
    assert_ne!(later.id(), earlier.id());
    let bytes = later.to_bytes();
    assert_eq!(UnsignedTx::parse(wallet.chain, bytes.as_slice()), Ok(later.clone()));
    later.assemble(&wallet.sign(&later)).unwrap();
}

#[test]
fn replacements_follow_bip_125_even_if_fee_rates_are_low() {
    let wallet = wallet();
    let earlier = wallet.example();
    // BIP 125 requires the replaced fee plus 1 sat/vB for the replacement's own 142 vbytes.
    for replaced_fee in [EXAMPLE_FEE, 700] {
        let later = replaced(&wallet, &earlier, bump(1_000, 5_000, replaced_fee)).unwrap();
        assert_eq!(later.fee(), Ok(sats(replaced_fee + 142)));
    }
}

#[test]
fn a_replacement_never_exceeds_the_max_fee() {
    let wallet = wallet();
    let earlier = wallet.example();
    let later = replaced(&wallet, &earlier, bump(50_000, 900, EXAMPLE_FEE)).unwrap();
    assert_eq!(later.fee(), Ok(sats(900)));
    // Nodes require at least 284 + 142.
    assert!(replaced(&wallet, &earlier, bump(50_000, 426, EXAMPLE_FEE)).is_ok());
    assert_eq!(
        replaced(&wallet, &earlier, bump(50_000, 425, EXAMPLE_FEE)),
        Err(FeeBumpError::AboveMaxFee { min: sats(426), max_fee: sats(425) })
    );
}

#[test]
fn dust_change_goes_to_the_fee_if_the_max_fee_allows_it() {
    let wallet = wallet();
    let to = Destination::P2wpkh([9; 20]);
    let utxos = [utxo(1, 61_000)];
    let plan = select(&request(wallet.chain, to, 60_000, &utxos)).unwrap();
    assert_eq!(plan.change, Some(sats(716)));
    let earlier = wallet.build(to, 60_000, &plan);
    let later = replaced(&wallet, &earlier, bump(5_000, 1_000, EXAMPLE_FEE)).unwrap();
    assert_eq!(later.fee(), Ok(sats(1_000)));
    assert_eq!(wallet.read(&later).payments[0].amount, sats(60_000));
    assert!(matches!(
        replaced(&wallet, &earlier, bump(5_000, 999, EXAMPLE_FEE)),
        Err(FeeBumpError::AboveMaxFee { .. })
    ));
    // Without change, nothing can pay for a higher fee.
    assert!(matches!(
        replaced(&wallet, &later, bump(50_000, 90_000, 1_000)),
        Err(FeeBumpError::NoChange { .. })
    ));
}

#[test]
fn with_subtract_fee_a_replacement_takes_its_fee_from_the_payment() {
    let wallet = wallet();
    let to = Destination::P2wpkh([9; 20]);
    let owns = |a: &Address| wallet.owns(a);
    // The first amount leaves change, which the bump must not touch. The second leaves none.
    for amount in [60_000, 100_000] {
        let utxos = [utxo(1, 100_000)];
        let mut wanted = request(wallet.chain, to, amount, &utxos);
        wanted.subtract_fee = true;
        let plan = select(&wanted).unwrap();
        let intent = wallet.intent(to, amount, u64::MAX);
        let intent = Intent { subtract_fee: true, ..intent };
        let key = |path| Some(public_key(path));
        let earlier = build(wallet.chain, &intent, &plan, CHANGE, key).unwrap();
        let fee = u64::try_from(plan.fee.units()).unwrap();
        let later = replace(&earlier, &owns, true, bump(10_000, 5_000, fee)).unwrap();
        let before = wallet.read(&earlier);
        let after = wallet.read(&later);
        assert!(after.cost > before.cost);
        for decoded in [&before, &after] {
            let arrives = intent.amount_after_fee(decoded.cost).unwrap();
            assert_eq!(
                decoded.payments,
                [Payment { amount: arrives, ..super::expected_payment(&intent) }]
            );
        }
        let change = |decoded: &DecodedTx| decoded.change.values().copied().collect::<Vec<_>>();
        assert_eq!(change(&before), change(&after));
        assert_eq!(before.takes, after.takes);
        // The fee may never consume the whole payment.
        let whole_payment = replace(&earlier, &owns, true, bump(1_000_000_000, 10_000_000, fee));
        assert!(matches!(whole_payment, Err(FeeBumpError::NoChange { .. })));
    }
}

#[test]
fn a_cancellation_returns_all_utxos_to_the_wallet() {
    let wallet = wallet();
    let utxos = [utxo(1, 100_000), utxo(2, 50_000)];
    let plan = select(&request(wallet.chain, Destination::P2wpkh([9; 20]), 140_000, &utxos));
    let payment = wallet.build(Destination::P2wpkh([9; 20]), 140_000, &plan.unwrap());
    let key = |path| Some(public_key(path));
    let cancellation = cancel(wallet.chain, &utxos, CHANGE, key, bump(3_000, 5_000, 400)).unwrap();
    // Two inputs and one output make 169 vbytes. The fee rate requires 507, but BIP 125 requires
    // 400 + 169.
    let decoded = wallet.read(&cancellation);
    assert_eq!((decoded.payments, decoded.cost), (vec![], sats(569)));
    assert!(share_an_input(&cancellation, &payment));
    cancellation.assemble(&wallet.sign(&cancellation)).unwrap();
    let short = cancel(wallet.chain, &utxos[..1], CHANGE, key, bump(1_000, 200_000, 99_800));
    assert!(matches!(short, Err(FeeBumpError::NoChange { .. })));
}

#[test]
fn a_cpfp_child_raises_the_package_fee_rate_and_makes_no_payment() {
    let wallet = wallet();
    let owns = |a: &Address| wallet.owns(a);
    let parent = wallet.example();
    let key = |path| Some(public_key(path));
    let fee_bump = FeeBump { rate: SatPerKvb(10_000), max_fee: sats(5_000), replaced: None };
    let cpfp_transaction = cpfp(from_ref(&parent), &owns, CHANGE, key, fee_bump).unwrap();
    // Parent and child weigh 565 and 444, together 253 vbytes. The child pays 10 sat/vB for both,
    // minus the parent's fee.
    let decoded = wallet.read(&cpfp_transaction);
    assert_eq!((decoded.payments, decoded.cost), (vec![], sats(2_530 - EXAMPLE_FEE)));
    assert_eq!(decoded.takes, wallet.read(&parent).change);
    cpfp_transaction.assemble(&wallet.sign(&cpfp_transaction)).unwrap();
    // The max fee applies to both transactions together.
    let capped =
        cpfp(from_ref(&parent), &owns, CHANGE, key, FeeBump { max_fee: sats(1_000), ..fee_bump })
            .unwrap();
    assert_eq!(capped.fee(), Ok(sats(1_000 - EXAMPLE_FEE)));
    // The child's 111 vbytes pay at least the parent's 2 sat/vB.
    let min = EXAMPLE_FEE + 222;
    assert!(
        cpfp(from_ref(&parent), &owns, CHANGE, key, FeeBump { max_fee: sats(min), ..fee_bump })
            .is_ok()
    );
    assert_eq!(
        cpfp(from_ref(&parent), &owns, CHANGE, key, FeeBump { max_fee: sats(min - 1), ..fee_bump }),
        Err(FeeBumpError::AboveMaxFee { min: sats(min), max_fee: sats(min - 1) })
    );
    // A second child of the same parent conflicts with the first, so it must pay a higher fee.
    let replacement = cpfp(
        from_ref(&parent),
        &owns,
        CHANGE,
        key,
        FeeBump { replaced: Some(sats(2_246)), ..fee_bump },
    );
    let replacement = replacement.unwrap();
    assert!(
        share_an_input(&replacement, &cpfp_transaction)
            && replacement.fee().unwrap() > cpfp_transaction.fee().unwrap()
    );
}

#[test]
fn a_cancellation_must_return_everything_to_the_change_address() {
    let wallet = wallet();
    let utxos = [utxo(1, 100_000)];
    // An output to a deposit address would credit a client, so it decodes as a payment.
    let key = |path| Some(public_key(path));
    let fee_bump = bump(2_000, 5_000, 0);
    let cancellation = cancel(wallet.chain, &utxos, deposit(3), key, fee_bump).unwrap();
    assert_eq!(wallet.read(&cancellation).payments.len(), 1);
}

#[test]
fn a_built_transaction_has_the_planned_weight() {
    let wallet = wallet();
    let earlier = wallet.example();
    let weight = earlier.weight().unwrap();
    assert_eq!(fee(weight, SatPerKvb(2_000)), Some(EXAMPLE_FEE));
    let signed = earlier.assemble(&wallet.sign(&earlier)).unwrap();
    let raw: bitcoin::Transaction = bitcoin::consensus::deserialize(signed.raw.as_slice()).unwrap();
    assert_eq!(raw.weight().to_wu(), weight.0);
}

proptest::proptest! {
    /// A replacement makes the same payment from the same inputs, at a higher fee within the max
    /// fee. A CPFP child and a cancellation make no payment, and also stay within the max fee.
    #[test]
    fn a_replacement_makes_the_same_payment_within_the_max_fee(
        utxos in 60_500u64..200_000, rate in 1_000u64..60_000, max_fee in 0u64..20_000,
    ) {
        let wallet = wallet();
        let owns = |a: &Address| wallet.owns(a);
        let to = Destination::P2wpkh([9; 20]);
        let utxos = [utxo(1, utxos)];
        let Ok(plan) = select(&request(wallet.chain, to, 60_000, &utxos)) else { return Ok(()) };
        let earlier = wallet.build(to, 60_000, &plan);
        let fee = earlier.fee().unwrap();
        let fee_bump = FeeBump { rate: SatPerKvb(rate), max_fee: sats(max_fee), replaced: Some(fee) };
        if let Ok(later) = replaced(&wallet, &earlier, fee_bump) {
            let (before, after) = (wallet.read(&earlier), wallet.read(&later));
            proptest::prop_assert_eq!(before.payments, after.payments);
            proptest::prop_assert!(after.cost > fee && after.cost <= sats(max_fee));
            proptest::prop_assert_eq!(before.takes, after.takes);
        }
        let key = |path| Some(public_key(path));
        let cpfp_bump = FeeBump { replaced: None, ..fee_bump };
        if let Ok(cpfp_transaction) = cpfp(from_ref(&earlier), &owns, CHANGE, key, cpfp_bump) {
            let decoded = wallet.read(&cpfp_transaction);
            let total_cost = decoded.cost.checked_add(fee).unwrap();
            proptest::prop_assert!(total_cost <= sats(max_fee) && decoded.payments.is_empty());
            proptest::prop_assert_eq!(decoded.takes, wallet.read(&earlier).change);
        }
        if let Ok(cancellation) = cancel(wallet.chain, &utxos, CHANGE, key, fee_bump) {
            let decoded = wallet.read(&cancellation);
            proptest::prop_assert!(decoded.cost > fee && decoded.cost <= sats(max_fee));
            proptest::prop_assert!(decoded.payments.is_empty() && share_an_input(&cancellation, &earlier));
        }
    }
}

#[test]
fn a_child_reaches_the_target_rate_or_pays_what_the_change_allows() {
    let wallet = TestWallet::on(Network::BITCOIN);
    let parent = wallet.example();
    let child_at = |rate| {
        let bump = FeeBump { rate: SatPerKvb(rate), max_fee: sats(1_000_000), replaced: None };
        cpfp(
            from_ref(&parent),
            &|address| wallet.owns(address),
            CHANGE,
            |path| Some(public_key(path)),
            bump,
        )
        .unwrap()
    };
    // Rounding down would make the server bump the child again in a calm market.
    for rate in [9_000, 9_001, 33_333] {
        assert!(
            package_rate(&[parent.clone(), child_at(rate)]).unwrap() >= SatPerKvb(rate),
            "{rate}"
        );
    }
    // The change is 39,716, and the dust limit 330.
    assert_eq!(child_at(500_000).fee(), Ok(sats(39_386)));
}
