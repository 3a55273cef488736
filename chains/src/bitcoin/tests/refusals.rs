//! Tests each reason for which a single-signature transaction is refused when it is decoded,
//! assembled or built.
//!
//! Signers don't trust the PSBT that the server sends, so most tests tamper with a valid one and
//! assert on the exact error.
//!
//! The wallet's `example` pays 60,000 satoshis from one UTXO of 100,000, with change and a fee of
//! 284. `E` is `DecodeError`.

use super::*;
use crate::bitcoin::{AssembleError, BuildError, DecodeError as E, decode_signed};
use bitcoin::{
    Amount as Sats, Psbt, ScriptBuf, Sequence, TapSighashType, TxOut, absolute::LockTime,
    psbt::raw, transaction::Version,
};

fn wallet() -> TestWallet {
    TestWallet::on(Network::LITECOIN_REGTEST)
}

/// Applies `change` to the example PSBT, then parses and decodes it as a signer would.
fn read(change: impl FnOnce(&mut Psbt)) -> Result<DecodedTx, E> {
    let wallet = wallet();
    let mut psbt = wallet.example().psbt;
    change(&mut psbt);
    let unsigned = UnsignedTx::parse(wallet.chain, &psbt.serialize())?;
    unsigned.decode(&|address| wallet.owns(address))
}

fn tx_out(units: u64, destination: Destination) -> TxOut {
    TxOut { value: Sats::from_sat(units), script_pubkey: destination.script() }
}

/// Returns a raw PSBT key of type `kind`.
fn field(kind: u8) -> raw::Key {
    raw::Key { type_value: kind, key: vec![1] }
}

#[test]
fn the_example_itself_is_accepted() {
    let decoded = read(|_| {}).unwrap();
    let to = "rltc1qpyysjzgfpyysjzgfpyysjzgfpyysjzgfarjn3s".parse().unwrap();
    let asset = strongroom_domain::Network::LITECOIN_REGTEST.native_asset();
    assert_eq!(decoded.payments, [Payment { asset, to, amount: sats(60_000) }]);
    assert_eq!(decoded.cost, sats(284));
}

#[test]
fn another_version_lock_time_or_sequence_is_refused() {
    assert_eq!(read(|p| p.unsigned_tx.version = Version(1)), Err(E::Version { actual: 1 }));
    assert_eq!(
        read(|p| p.unsigned_tx.lock_time = LockTime::from_consensus(1)),
        Err(E::LockTime { actual: 1 })
    );
    for actual in [0, 1, 0xffff_fffe, 0xffff_ffff] {
        let change = |p: &mut Psbt| p.unsigned_tx.input[0].sequence = Sequence(actual);
        assert_eq!(read(change), Err(E::Sequence { input: 0, actual }));
    }
}

#[test]
fn another_sighash_type_is_refused() {
    for kind in [TapSighashType::Default, TapSighashType::All, TapSighashType::NonePlusAnyoneCanPay]
    {
        let change = |p: &mut Psbt| p.inputs[0].sighash_type = Some(kind.into());
        assert_eq!(read(change), Err(E::SighashType { input: 0 }));
    }
}

#[test]
fn a_field_that_we_do_not_write_is_refused() {
    let proprietary = || raw::ProprietaryKey { prefix: vec![1], subtype: 0, key: vec![] };
    let changes: [&dyn Fn(&mut Psbt); 8] = [
        &|p| drop(p.unknown.insert(field(0x42), vec![])),
        &|p| drop(p.proprietary.insert(proprietary(), vec![])),
        &|p| drop(p.inputs[0].unknown.insert(field(0x42), vec![])),
        &|p| drop(p.inputs[0].proprietary.insert(proprietary(), vec![])),
        &|p| p.inputs[0].witness_script = Some(ScriptBuf::new()),
        &|p| p.inputs[0].non_witness_utxo = Some(p.unsigned_tx.clone()),
        &|p| drop(p.outputs[0].unknown.insert(field(0x42), vec![])),
        &|p| p.outputs[1].tap_internal_key = p.inputs[0].tap_internal_key,
    ];
    for change in changes {
        assert_eq!(read(change), Err(E::UnknownField));
    }
}

#[test]
fn non_canonical_encodings_and_trailing_bytes_are_refused() {
    let wallet = wallet();
    let bytes = wallet.example().to_bytes().0;
    assert_eq!(UnsignedTx::parse(wallet.chain, &bytes), Ok(wallet.example()));
    let tail = [bytes.as_slice(), &[0]].concat();
    assert_eq!(UnsignedTx::parse(wallet.chain, &tail), Err(E::NotCanonical));
    // BIP 174 allows an explicit version field with the default value. Insert one after the
    // unsigned transaction, which follows the magic (5 bytes), key length, key type and value
    // length.
    let global = 5 + 1 + 1 + 1 + wallet.example().psbt.unsigned_tx.base_size();
    let (head, rest) = bytes.split_at(global);
    let version = [1, 0xfb, 4, 0, 0, 0, 0];
    let longer = [head, &version, rest].concat();
    assert!(
        Psbt::deserialize(&longer).is_ok(),
        "the library must accept this encoding, or the test proves nothing"
    );
    assert_eq!(UnsignedTx::parse(wallet.chain, &longer), Err(E::NotCanonical));
    let long = vec![0; 1_000_001];
    assert_eq!(UnsignedTx::parse(wallet.chain, &long), Err(E::TooLong { actual: 1_000_001 }));
    assert!(matches!(UnsignedTx::parse(wallet.chain, b""), Err(E::NotAPsbt { .. })));
}

#[test]
fn an_input_that_does_not_belong_to_the_wallet_is_refused() {
    let foreign = |p: &mut Psbt| {
        let key = super::super::address::internal_key(&public_key(deposit(99))).unwrap();
        p.inputs[0].tap_internal_key = Some(key);
        p.inputs[0].witness_utxo = Some(tx_out(100_000, Destination::p2tr_internal(key)));
    };
    assert_eq!(read(foreign), Err(E::ForeignInput { input: 0 }));
    let old = |p: &mut Psbt| {
        p.inputs[0].witness_utxo = Some(tx_out(100_000, Destination::P2wpkh([1; 20])));
    };
    assert_eq!(read(old), Err(E::NotKeyPath { input: 0 }));
    assert_eq!(read(|p| p.inputs[0].tap_internal_key = None), Err(E::Incomplete { input: 0 }));
    assert_eq!(read(|p| p.inputs[0].witness_utxo = None), Err(E::Incomplete { input: 0 }));
}

#[test]
fn a_transaction_without_inputs_or_with_duplicates_is_refused() {
    let nothing = |p: &mut Psbt| {
        p.unsigned_tx.input.clear();
        p.inputs.clear();
    };
    assert_eq!(read(nothing), Err(E::NoInputs));
    let twice = |p: &mut Psbt| {
        p.unsigned_tx.input.push(p.unsigned_tx.input[0].clone());
        p.inputs.push(p.inputs[0].clone());
    };
    assert_eq!(read(twice), Err(E::SameUtxoTwice { utxo: utxo(1, 0).outpoint }));
}

/// Returns a mutation that adds an output, funded from the payment. Outputs are sorted by amount
/// (BIP 69), so the payment follows the change.
fn with_output(script_pubkey: ScriptBuf) -> impl FnOnce(&mut Psbt) {
    move |p| {
        p.unsigned_tx.output[1].value -= Sats::from_sat(10_000);
        p.unsigned_tx.output.push(TxOut { value: Sats::from_sat(10_000), script_pubkey });
        p.outputs.push(bitcoin::psbt::Output::default());
    }
}

#[test]
fn every_output_is_a_payment_or_change_or_is_refused() {
    let own = |path| Destination::p2tr(&public_key(path)).unwrap().script();
    let foreign = Destination::P2wsh([4; 32]).script();
    // Only the change branch counts as change, so an output to a deposit address is a payment.
    for script in [foreign, own(deposit(0))] {
        assert_eq!(read(with_output(script)).unwrap().payments.len(), 2);
    }
    assert_eq!(read(with_output(own(CHANGE))).unwrap().change_amounts.len(), 2);
    let off_the_curve = ScriptBuf::from_hex(&format!("5120{}", "ff".repeat(32))).unwrap();
    for script in [
        ScriptBuf::new_op_return([1, 2, 3]),
        ScriptBuf::new(),
        ScriptBuf::from_hex("51024e73").unwrap(),
        ScriptBuf::from_hex(&format!("5220{}", "11".repeat(32))).unwrap(),
        off_the_curve,
    ] {
        assert_eq!(read(with_output(script)), Err(E::UnknownScript { output: 2 }));
    }
    let only_change = |p: &mut Psbt| {
        p.unsigned_tx.output.pop();
        p.outputs.pop();
    };
    assert_eq!(read(only_change).unwrap().payments, []);
}

#[test]
fn an_output_to_a_deposit_address_of_the_wallet_is_a_payment() {
    let wallet = wallet();
    let to = Destination::p2tr(&public_key(deposit(3))).unwrap();
    let plan = select(&request(wallet.chain, to, 60_000, &[utxo(1, 100_000)])).unwrap();
    let decoded = wallet.read(&wallet.build(to, 60_000, &plan));
    assert_eq!(decoded.payments, [expected_payment(&wallet.intent(to, 60_000, 0))]);
}

#[test]
fn outputs_worth_more_than_the_inputs_are_refused() {
    // The example's fee is 284, so this exceeds the inputs by one satoshi.
    assert_eq!(read(|p| p.unsigned_tx.output[1].value += Sats::from_sat(285)), Err(E::Money));
    assert_eq!(read(|p| p.unsigned_tx.output[1].value = Sats::MAX), Err(E::Money));
    let max = Sats::from_sat(u64::MAX);
    assert_eq!(read(|p| p.inputs[0].witness_utxo.as_mut().unwrap().value = max), Err(E::Money));
}

#[test]
fn an_invalid_signature_is_refused() {
    let wallet = wallet();
    let unsigned = wallet.example();
    let good = wallet.sign(&unsigned);
    let signed = unsigned.assemble(&good).unwrap();
    assert_eq!(unsigned.check_signed(&signed.raw), Ok(signed.clone()));
    assert_eq!(signed.id, unsigned.id());
    let mut bad = good.clone();
    bad[0][63] ^= 1;
    assert_eq!(unsigned.assemble(&bad), Err(AssembleError::BadSignature { input: 0 }));
    assert_eq!(unsigned.assemble(&[]), Err(AssembleError::Count { actual: 0, expected: 1 }));
    let view = decode_signed(wallet.chain, signed.raw.as_slice()).unwrap();
    assert_eq!(view.spends, [utxo(1, 0).outpoint]);
    let tail = [signed.raw.as_slice(), &[0]].concat();
    assert!(decode_signed(wallet.chain, &tail).is_err());
    assert_eq!(unsigned.check_signed(&tail.into()), Err(AssembleError::NotThisTransaction));
}

#[test]
fn a_wrong_network_or_an_unbalanced_plan_is_not_built() {
    let wallet = wallet();
    let to = Destination::P2wpkh([9; 20]);
    let plan = select(&request(wallet.chain, to, 60_000, &[utxo(1, 100_000)])).unwrap();
    let make = |intent: &Intent, plan: &CoinSelection| {
        build(wallet.chain, intent, plan, CHANGE, |path| Some(public_key(path)))
    };
    let elsewhere = TestWallet::on(Network::BITCOIN).intent(to, 60_000, 0);
    assert!(matches!(make(&elsewhere, &plan), Err(BuildError::Network { .. })));
    assert_eq!(make(&wallet.intent(to, 60_001, 0), &plan), Err(BuildError::Unbalanced));
    let nothing = CoinSelection { inputs: vec![], change: None, fee: Amount::ZERO };
    assert!(make(&wallet.intent(to, 60_000, 0), &nothing).is_err());
    let mut nowhere = plan.clone();
    nowhere.inputs[0].outpoint.txid = "no id".into();
    let refused = make(&wallet.intent(to, 60_000, 0), &nowhere);
    assert!(matches!(refused, Err(BuildError::OutPoint { .. })));
    let none = |_| None::<[u8; 33]>;
    let keyless = build(wallet.chain, &wallet.intent(to, 60_000, 0), &plan, CHANGE, none);
    assert!(matches!(keyless, Err(BuildError::NoKey { .. })));
}
