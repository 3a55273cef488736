//! Tests the validation of untrusted PSBTs. Each test starts from a valid PSBT and tampers with one
//! thing at a time.
//!
//! There are three parsers: `PartlySigned::read` imports a PSBT given only the descriptor,
//! `UnsignedTx::partials` extracts signatures for a known transaction, and `UnsignedTx::parse`
//! accepts only the canonical form that is stored in the event log.

use super::{SCRIPT_TYPES, ScriptType, TestWallet};
use crate::bitcoin::{
    DecodeError,
    multisig::{CombineError, OutputKind, PartlySigned, ReadError, UnsignedTx},
};
use bitcoin::{
    Amount as Sats, Psbt, ScriptBuf, Sequence, Witness,
    absolute::LockTime,
    psbt::{self, PsbtSighashType, raw},
    sighash::{EcdsaSighashType, TapSighashType},
    transaction::Version,
};
use strongroom_domain::Network;

/// A 2-of-3 example transaction, and its PSBT with one cosigner's signatures for the test to
/// modify.
struct Case {
    wallet: TestWallet,
    unsigned: UnsignedTx,
    psbt: Psbt,
}

fn case(script_type: ScriptType) -> Case {
    let wallet = TestWallet::new(Network::LITECOIN_REGTEST, script_type, 2, 3);
    let unsigned = wallet.example();
    let signed = unsigned.psbt_with(&[wallet.sign(&unsigned, 1)]).unwrap();
    let psbt = Psbt::deserialize(signed.as_slice()).unwrap();
    Case { wallet, unsigned, psbt }
}

impl Case {
    /// Imports the PSBT given only the wallet's descriptor.
    fn import(&self) -> Result<PartlySigned, ReadError> {
        PartlySigned::read(self.wallet.chain, &self.wallet.descriptor, &self.psbt.serialize())
    }

    /// Asserts that importing the PSBT fails with the expected error.
    fn assert_refused(&self, is_expected: fn(&ReadError) -> bool) {
        let error = self.import().unwrap_err();
        assert!(is_expected(&error), "{error}");
    }

    /// Asserts that both importing the PSBT and extracting its signatures fail.
    fn assert_refused_by_both(&self, is_expected: fn(&ReadError) -> bool) {
        self.assert_refused(is_expected);
        let error = self.unsigned.partials(&self.psbt.serialize()).unwrap_err();
        assert!(matches!(&error, CombineError::Read(error) if is_expected(error)), "{error}");
    }
}

#[test]
fn the_signatures_of_an_unchanged_psbt_are_accepted() {
    for script_type in SCRIPT_TYPES {
        let case = case(script_type);
        let partials = case.unsigned.partials(&case.psbt.serialize()).unwrap();
        assert_eq!(partials, [case.wallet.sign(&case.unsigned, 1)]);
        let parts = [partials, vec![case.wallet.sign(&case.unsigned, 2)]].concat();
        assert!(case.unsigned.combine(&parts).is_ok());
        // The PSBT for the next cosigner carries the earlier signatures.
        let both = case.unsigned.psbt_with(&parts).unwrap();
        assert_eq!(case.unsigned.partials(both.as_slice()).unwrap(), parts);
        let none = case.unsigned.partials(case.unsigned.to_bytes().as_slice());
        assert_eq!(none, Err(CombineError::NoSignatures));
    }
}

#[test]
fn fields_that_signing_devices_omit_are_optional() {
    for script_type in SCRIPT_TYPES {
        let mut case = case(script_type);
        case.psbt.proprietary.clear();
        case.psbt.xpub.clear();
        for input in &mut case.psbt.inputs {
            input.sighash_type = None;
            input.witness_script = None;
            input.tap_merkle_root = None;
            input.tap_scripts.clear();
        }
        for output in &mut case.psbt.outputs {
            output.witness_script = None;
            output.tap_tree = None;
        }
        assert_eq!(case.unsigned.partials(&case.psbt.serialize()).unwrap().len(), 1);
    }
}

#[test]
fn another_transaction_is_refused_despite_valid_signatures() {
    for script_type in SCRIPT_TYPES {
        let mut case = case(script_type);
        for input in &mut case.psbt.inputs {
            input.partial_sigs.clear();
            input.tap_script_sigs.clear();
        }
        case.psbt.unsigned_tx.output[0].value = Sats::from_sat(1);
        let other = case.import().unwrap().unsigned;
        let signed = other.psbt_with(&[case.wallet.sign(&other, 1)]).unwrap();
        assert_eq!(
            case.unsigned.partials(signed.as_slice()),
            Err(CombineError::AnotherTransaction)
        );
    }
}

/// A segwit v0 signature commits only to the amount of its own input, so P2WSH inputs need the full
/// previous transaction.
#[test]
fn an_unproven_amount_is_refused() {
    let mut case = case(ScriptType::P2wsh);
    case.psbt.inputs[1].non_witness_utxo = None;
    case.assert_refused(|error| matches!(error, ReadError::NoPrevious { .. }));
    let mut case = self::case(ScriptType::P2wsh);
    case.psbt.inputs[1].non_witness_utxo.as_mut().unwrap().output[1].value = Sats::from_sat(7);
    case.assert_refused(|error| matches!(error, ReadError::WrongPrevious { .. }));
    let mut case = self::case(ScriptType::P2wsh);
    case.psbt.inputs[1].witness_utxo.as_mut().unwrap().value = Sats::from_sat(7);
    case.assert_refused(|error| matches!(error, ReadError::WrongPrevious { .. }));
    // Taproot signatures commit to the amount, so a wrong amount makes them invalid.
    let mut case = self::case(ScriptType::P2tr);
    case.psbt.inputs[1].witness_utxo.as_mut().unwrap().value = Sats::from_sat(99_999);
    case.assert_refused(|error| matches!(error, ReadError::Signature { .. }));
}

#[test]
fn signatures_must_cover_the_whole_transaction() {
    let mut case = case(ScriptType::P2wsh);
    case.psbt.inputs[0].sighash_type = Some(EcdsaSighashType::None.into());
    case.assert_refused(|error| matches!(error, ReadError::Sighash { .. }));
    let mut case = self::case(ScriptType::P2wsh);
    let signature = case.psbt.inputs[0].partial_sigs.values_mut().next().unwrap();
    signature.sighash_type = EcdsaSighashType::AllPlusAnyoneCanPay;
    case.assert_refused_by_both(|error| matches!(error, ReadError::Sighash { .. }));
    let mut case = self::case(ScriptType::P2tr);
    case.psbt.inputs[0].sighash_type = Some(PsbtSighashType::from(TapSighashType::Single));
    case.assert_refused(|error| matches!(error, ReadError::Sighash { .. }));
    let mut case = self::case(ScriptType::P2tr);
    let signature = case.psbt.inputs[0].tap_script_sigs.values_mut().next().unwrap();
    signature.sighash_type = TapSighashType::All;
    case.assert_refused_by_both(|error| matches!(error, ReadError::Sighash { .. }));
}

#[test]
fn an_invalid_signature_is_refused_in_every_field() {
    for script_type in SCRIPT_TYPES {
        // A signature copied from another input.
        let mut case = case(script_type);
        let first = case.psbt.inputs[0].clone();
        let second = &mut case.psbt.inputs[1];
        second.partial_sigs = first.partial_sigs;
        second.tap_script_sigs = first.tap_script_sigs;
        case.assert_refused_by_both(|error| matches!(error, ReadError::Signature { .. }));
        // A signature attributed to a key that is not a cosigner's.
        let mut case = self::case(script_type);
        let input = &mut case.psbt.inputs[0];
        let foreign_key = super::fixed_secret(99).public_key(&super::SIGNING);
        if let Some((_, signature)) = input.partial_sigs.pop_first() {
            input.partial_sigs.insert(bitcoin::PublicKey::new(foreign_key), signature);
        }
        if let Some(((_, leaf), signature)) = input.tap_script_sigs.pop_first() {
            input.tap_script_sigs.insert((foreign_key.x_only_public_key().0, leaf), signature);
        }
        case.assert_refused_by_both(|error| matches!(error, ReadError::Signature { .. }));
        // An invalid signature in a finalized witness.
        let mut case = self::case(script_type);
        case.psbt.inputs[0].final_script_witness = Some(Witness::from_slice(&[[1]; 3]));
        case.assert_refused_by_both(|error| matches!(error, ReadError::Signature { .. }));
    }
}

#[test]
fn fields_of_other_software_are_ignored() {
    for script_type in SCRIPT_TYPES {
        let mut case = case(script_type);
        let before = case.import().unwrap();
        let key = raw::Key { type_value: 0x77, key: vec![1] };
        case.psbt.unknown.insert(key.clone(), vec![1]);
        case.psbt.inputs[2].unknown.insert(key.clone(), vec![1]);
        case.psbt.outputs[0].unknown.insert(key, vec![1]);
        assert_eq!(case.import().unwrap(), before);
    }
}

#[test]
fn a_script_that_differs_from_the_descriptor_is_refused() {
    let mut case = case(ScriptType::P2wsh);
    case.psbt.inputs[0].redeem_script = Some(ScriptBuf::new());
    case.assert_refused(|error| matches!(error, ReadError::Script { .. }));
    let mut case = self::case(ScriptType::P2wsh);
    case.psbt.inputs[0].witness_script = Some(ScriptBuf::from_bytes(vec![0x51]));
    case.assert_refused(|error| matches!(error, ReadError::Script { .. }));
}

#[test]
fn only_outputs_that_derive_from_the_descriptor_are_change() {
    // The first forgery marks the payment as change. The second removes the key paths from the real
    // change.
    let forgeries: [fn(&mut [psbt::Output]); 2] =
        [|outputs| outputs.swap(0, 1), |outputs| outputs.fill(psbt::Output::default())];
    for (script_type, forge) in
        SCRIPT_TYPES.into_iter().flat_map(|script_type| forgeries.map(|forge| (script_type, forge)))
    {
        let mut case = case(script_type);
        forge(&mut case.psbt.outputs);
        // Unverified change counts as a payment, so users see it.
        let outputs = case.import().unwrap().unsigned.outputs().unwrap();
        assert!(outputs.iter().all(|output| output.kind == OutputKind::Payment));
    }
}

#[test]
fn foreign_utxos_are_refused_even_with_our_key_paths() {
    for script_type in SCRIPT_TYPES {
        let case = case(script_type);
        let other = TestWallet::new(Network::LITECOIN_REGTEST, script_type, 2, 4);
        let bytes = case.psbt.serialize();
        assert!(PartlySigned::read(case.wallet.chain, &other.descriptor, &bytes).is_err());
        let mut case = self::case(script_type);
        case.psbt.inputs[0].bip32_derivation.clear();
        case.psbt.inputs[0].tap_key_origins.clear();
        case.assert_refused(|error| matches!(error, ReadError::Foreign { .. }));
        let mut case = self::case(script_type);
        let (derivation, origins) = {
            let second = &case.psbt.inputs[1];
            (second.bip32_derivation.clone(), second.tap_key_origins.clone())
        };
        case.psbt.inputs[0].bip32_derivation = derivation;
        case.psbt.inputs[0].tap_key_origins = origins;
        case.assert_refused(|error| matches!(error, ReadError::Foreign { .. }));
    }
}

#[test]
fn time_locks_and_malformed_transactions_are_refused() {
    for script_type in SCRIPT_TYPES {
        let mut case = case(script_type);
        case.psbt.unsigned_tx.input[0].sequence = Sequence::from_height(9);
        case.assert_refused(|error| matches!(error, ReadError::Waits { .. }));
        let mut case = self::case(script_type);
        case.psbt.unsigned_tx.lock_time = LockTime::from_time(1_700_000_000).unwrap();
        case.assert_refused(|error| matches!(error, ReadError::Waits { .. }));
        let mut case = self::case(script_type);
        case.psbt.unsigned_tx.output[0].value = Sats::from_sat(900_000);
        case.assert_refused(|error| matches!(error, ReadError::Decode(DecodeError::Money)));
        let mut long = case.psbt.serialize();
        long.push(0);
        assert!(PartlySigned::read(case.wallet.chain, &case.wallet.descriptor, &long).is_err());
        assert!(PartlySigned::read(case.wallet.chain, &case.wallet.descriptor, b"psbt").is_err());
        let huge = vec![0; 5_000_000];
        assert!(PartlySigned::read(case.wallet.chain, &case.wallet.descriptor, &huge).is_err());
    }
}

#[test]
fn logged_transactions_must_be_canonical() {
    for script_type in SCRIPT_TYPES {
        let case = case(script_type);
        let chain = case.wallet.chain;
        let ours = case.unsigned.to_bytes();
        assert_eq!(UnsignedTx::parse(chain, ours.as_slice()).unwrap(), case.unsigned);
        assert!(UnsignedTx::is_multisig(ours.as_slice()));
        let change = |change: &dyn Fn(&mut Psbt)| {
            let mut psbt = Psbt::deserialize(ours.as_slice()).unwrap();
            change(&mut psbt);
            UnsignedTx::parse(chain, &psbt.serialize()).unwrap_err()
        };
        assert_eq!(change(&|psbt| psbt.proprietary.clear()), ReadError::NoDescriptor);
        let not_canonical = ReadError::Decode(DecodeError::NotCanonical);
        assert_eq!(change(&|psbt| psbt.inputs[0].sighash_type = None), not_canonical);
        assert_eq!(change(&|psbt| psbt.xpub.clear()), not_canonical);
        assert_eq!(change(&|psbt| psbt.outputs.reverse()), not_canonical);
        assert_eq!(
            change(&|psbt| psbt.unsigned_tx.version = Version::ONE),
            ReadError::Decode(DecodeError::Version { actual: 1 })
        );
        assert_eq!(
            change(&|psbt| psbt.unsigned_tx.lock_time = LockTime::from_height(9).unwrap()),
            ReadError::Decode(DecodeError::LockTime { actual: 9 })
        );
        assert_eq!(
            change(&|psbt| psbt.unsigned_tx.input[0].sequence = Sequence::MAX),
            ReadError::Decode(DecodeError::Sequence { input: 0, actual: u32::MAX })
        );
        let signed = case.psbt.serialize();
        assert!(
            UnsignedTx::parse(chain, &signed).is_err(),
            "the logged PSBT must have no signatures"
        );
    }
}
