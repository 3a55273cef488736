//! Tests RBF fee bumps and cancellations of a multisig wallet's payments. Both spend the original
//! payment's UTXOs, so at most one of the transactions can confirm.

use super::{CHANGE, SCRIPT_TYPES, ScriptType, TestWallet, spending::consensus};
use crate::{
    ChainFamily as _, Payment,
    bitcoin::{
        CoinSelection, Destination, FeeBump, FeeBumpError, SatPerKvb,
        multisig::{UnsignedTx, build, cancel, replace},
        tests::{intent, sats},
    },
};
use strongroom_domain::{Intent, Network};

/// `rate` is in satoshis per 1,000 vbytes, and `replaced` is the fee of the transaction being
/// replaced.
fn bump(rate: u64, max_fee: u64, replaced: Option<u64>) -> FeeBump {
    FeeBump { rate: SatPerKvb(rate), max_fee: sats(max_fee), replaced: replaced.map(sats) }
}

/// Asserts that the cosigners can sign the transaction, that the result is consensus-valid, and
/// that its fee meets the minimum relay rate of 1 sat/vB.
fn assert_signable(wallet: &TestWallet, unsigned: &UnsignedTx) {
    assert_eq!(UnsignedTx::parse(wallet.chain, unsigned.to_bytes().as_slice()).unwrap(), *unsigned);
    let parts = wallet.sign_all(unsigned);
    let signed = unsigned.combine(&parts).unwrap();
    assert!(consensus(unsigned, &signed.raw));
    let extracted = crate::bitcoin::Bitcoin.signatures(&signed.raw).unwrap();
    let expected_count = unsigned.spends().count() * 2;
    assert_eq!(extracted.len(), expected_count, "both signatures of every input are extracted");
    assert!(
        extracted
            .iter()
            .all(|signature| parts.iter().any(|part| part.signatures.contains(signature)))
    );
    let weight = u128::from(unsigned.weight().unwrap().0.div_ceil(4));
    assert!(unsigned.fee().unwrap().units() >= weight, "the fee is below the minimum relay fee");
}

/// Asserts that the transactions share an input, so that only one of them can confirm.
fn assert_conflict(first: &UnsignedTx, other: &UnsignedTx) {
    assert!(first.spends().any(|utxo| other.spends().any(|spent| spent == utxo)));
}

#[test]
fn a_replacement_takes_the_extra_fee_only_from_the_change() {
    for script_type in SCRIPT_TYPES {
        let wallet = TestWallet::new(Network::LITECOIN, script_type, 2, 3);
        let earlier = wallet.example();
        let owns = |address: &_| wallet.owns(address);
        let before = wallet.read(&earlier);
        let replace = |bump| replace(&earlier, &owns, CHANGE, false, bump);
        let bumped = replace(bump(5_000, 20_000, Some(1_000))).unwrap();
        let after = wallet.read(&bumped);
        assert_eq!(before.payments, after.payments);
        assert!(after.cost > before.cost && after.cost <= sats(20_000));
        assert_signable(&wallet, &bumped);
        assert_conflict(&earlier, &bumped);
        // The whole change goes to the fee if the remainder would be dust.
        let spends_change = replace(bump(1_000_000, 41_000, Some(1_000))).unwrap();
        assert_eq!(spends_change.fee().unwrap(), sats(41_000));
        assert_signable(&wallet, &spends_change);
        let over = replace(bump(5_000, 1_001, Some(1_000))).unwrap_err();
        assert!(matches!(over, FeeBumpError::AboveMaxFee { .. }), "{over}");
    }
}

#[test]
fn a_cancellation_returns_all_funds_to_the_wallet() {
    for script_type in SCRIPT_TYPES {
        let wallet = TestWallet::new(Network::BITCOIN, script_type, 2, 3);
        let earlier = wallet.example();
        let cancellation = cancel(&earlier, CHANGE, bump(2_000, 20_000, Some(1_000))).unwrap();
        assert_eq!(wallet.read(&cancellation).payments, []);
        assert_signable(&wallet, &cancellation);
        assert_conflict(&earlier, &cancellation);
    }
}

/// With `subtract_fee`, the payee bears the fee of both the payment and its replacement.
#[test]
fn the_whole_balance_can_be_paid_and_bumped_with_subtract_fee() {
    for script_type in SCRIPT_TYPES {
        let wallet = TestWallet::new(Network::LITECOIN, script_type, 2, 3);
        let to = Destination::P2wpkh([5; 20]).address(wallet.chain).unwrap();
        let total = wallet.utxos.iter().map(|utxo| utxo.amount.units()).sum::<u128>();
        let intent = intent(wallet.chain.network, to, total, u128::MAX);
        let intent = Intent { subtract_fee: true, ..intent };
        let plan = CoinSelection { inputs: wallet.utxos.clone(), change: None, fee: sats(1_000) };
        let build_with_proofs = |previous: bool| {
            build(wallet.chain, &wallet.descriptor, &intent, &plan, CHANGE, |utxo| {
                wallet.previous.get(utxo.txid.as_str()).filter(|_| previous).cloned()
            })
        };
        let first = build_with_proofs(true).unwrap();
        let owns = |address: &_| wallet.owns(address);
        let bumped = bump(4_000, 20_000, Some(1_000));
        let replacement = replace(&first, &owns, CHANGE, true, bumped).unwrap();
        assert!(replacement.fee().unwrap() > first.fee().unwrap());
        for unsigned in [&first, &replacement] {
            let decoded = wallet.read(unsigned);
            let to = intent.destination.clone();
            let amount = intent.amount_after_fee(decoded.cost).unwrap();
            assert_eq!(decoded.payments, [Payment { asset: intent.asset, to, amount }]);
            assert_signable(&wallet, unsigned);
        }
        assert_conflict(&first, &replacement);
        // Only P2WSH needs the previous transactions to prove the input amounts.
        assert_eq!(build_with_proofs(false).is_err(), script_type == ScriptType::P2wsh);
    }
}
