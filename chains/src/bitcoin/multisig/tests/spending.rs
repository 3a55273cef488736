//! Tests multisig signing end to end, by verifying the signed transactions with Bitcoin Core's
//! script interpreter (`libbitcoinconsensus`). Also checks weight estimates and size limits.
//!
//! `TestWallet::new(network, script_type, m, n)` is an m-of-n wallet with 300,000 satoshis and all
//! its cosigners' keys. Its `example` pays 259,000, with 40,000 of change and a fee of 1,000.

use super::{CHANGE, SCRIPT_TYPES, ScriptType, TestWallet};
use crate::{
    MessageScheme as _,
    bitcoin::{
        Bitcoin, CoinSelection, Destination,
        multisig::{CombineError, DecodedOutput, OutputKind, PartialSignatures, UnsignedTx, build},
        tests::{intent, sats},
    },
};
use bitcoin::{Transaction, TxOut, consensus::encode};
use bitcoinconsensus::{Utxo, VERIFY_ALL_PRE_TAPROOT, VERIFY_TAPROOT, verify_with_flags};
use strongroom_domain::{AddressPath, Branch, Bytes, Network};

/// Pairs of threshold and cosigner count: the most common configurations, and the largest supported
/// one.
const SIZES: [(usize, usize); 7] = [(2, 3), (2, 4), (3, 5), (5, 7), (6, 8), (7, 10), (9, 10)];

/// Whether Bitcoin Core accepts every input of `raw`, the signed form of `unsigned`. Taproot
/// verification needs all spent outputs, which `unsigned` supplies.
pub(super) fn consensus(unsigned: &UnsignedTx, raw: &Bytes) -> bool {
    let spent: Vec<&TxOut> = unsigned.spent.iter().map(|spent| &spent.output).collect();
    let outputs: Vec<Utxo> = spent
        .iter()
        .map(|output| Utxo {
            script_pubkey: output.script_pubkey.as_bytes().as_ptr(),
            script_pubkey_len: output.script_pubkey.len().try_into().unwrap(),
            value: output.value.to_sat().try_into().unwrap(),
        })
        .collect();
    let flags = VERIFY_ALL_PRE_TAPROOT | VERIFY_TAPROOT;
    spent.iter().enumerate().all(|(input, output)| {
        let script = output.script_pubkey.as_bytes();
        let value = output.value.to_sat();
        verify_with_flags(script, value, raw.as_slice(), Some(&outputs), input, flags).is_ok()
    })
}

#[test]
fn any_m_cosigners_can_spend() {
    for script_type in SCRIPT_TYPES {
        for (threshold, cosigners) in SIZES {
            let wallet = TestWallet::new(Network::LITECOIN, script_type, threshold, cosigners);
            let unsigned = wallet.example();
            let parts = wallet.sign_all(&unsigned);
            for first in 0..=(cosigners - threshold) {
                let mut some = parts[first..first + threshold].to_vec();
                some.reverse();
                let signed = unsigned.combine(&some).unwrap();
                assert!(
                    consensus(&unsigned, &signed.raw),
                    "{script_type:?} {threshold}/{cosigners}"
                );
                assert_eq!(unsigned.check_signed(&signed.raw).unwrap(), signed);
                assert_eq!(unsigned.without_signatures().id, signed.id);
                assert_eq!(signed.id, unsigned.id());
                let few = unsigned.combine(&some[1..]);
                assert!(matches!(few, Err(CombineError::TooFew { .. })));
            }
            // A cosigner who signs twice counts once.
            let twice: Vec<_> = vec![parts[0].clone(); threshold];
            assert!(unsigned.combine(&twice).is_err());
            assert!(
                unsigned.combine(&parts).is_ok(),
                "signatures beyond the threshold are allowed"
            );
        }
    }
}

/// A threshold of cosigners can sign a BIP 322 message, whose virtual transaction never passes as a
/// payment.
#[test]
fn a_threshold_of_cosigners_can_sign_a_bip_322_message() {
    for script_type in SCRIPT_TYPES {
        for (threshold, cosigners) in SIZES {
            let wallet = TestWallet::new(Network::BITCOIN, script_type, threshold, cosigners);
            let chain = wallet.chain;
            let descriptor = &wallet.descriptor;
            let path = AddressPath::OMNIBUS;
            let message = UnsignedTx::for_text(chain, descriptor.clone(), path, "text").unwrap();
            let parts = wallet.sign_all(&message);
            let some = &parts[cosigners - threshold..];
            assert!(consensus(&message, &message.combine(some).unwrap().raw), "{script_type:?}");
            let address = descriptor.address(chain, path).unwrap();
            let signature = message.combine_message(some).unwrap();
            let is_valid = |text: &str| {
                Bitcoin.check_message(chain.network, &address, text, &signature).is_ok()
            };
            assert!(
                is_valid("text") && !is_valid("other"),
                "{script_type:?} {threshold}/{cosigners}"
            );
            assert!(message.combine_message(&some[1..]).is_err());
            // Signers parse every payment with this function, so they would refuse it.
            assert!(UnsignedTx::parse(chain, message.to_bytes().as_slice()).is_err());
        }
    }
}

#[test]
fn consensus_rejects_a_missing_signature_or_an_altered_output() {
    for script_type in SCRIPT_TYPES {
        let wallet = TestWallet::new(Network::BITCOIN, script_type, 2, 3);
        let unsigned = wallet.example();
        let parts = wallet.sign_all(&unsigned);
        let signed = unsigned.combine(&parts).unwrap();
        let spends: Transaction = encode::deserialize(signed.raw.as_slice()).unwrap();
        let is_valid_spend = |transaction: &Transaction| {
            consensus(&unsigned, &encode::serialize(transaction).into())
        };
        assert!(is_valid_spend(&spends));
        let mut short = spends.clone();
        let mut items = short.input[0].witness.to_vec();
        let filled = items.iter().position(|item| item.len() >= 64).unwrap();
        items[filled].clear();
        short.input[0].witness = bitcoin::Witness::from_slice(&items);
        assert!(!is_valid_spend(&short), "{script_type:?}: one signature is missing");
        let mut altered_amount = spends.clone();
        altered_amount.output[0].value = bitcoin::Amount::from_sat(1);
        assert!(!is_valid_spend(&altered_amount), "{script_type:?}: another amount");
        for changed in [short, altered_amount] {
            assert!(unsigned.check_signed(&encode::serialize(&changed).into()).is_err());
        }
    }
}

#[test]
fn each_input_may_have_signatures_of_different_cosigners() {
    for script_type in SCRIPT_TYPES {
        let wallet = TestWallet::new(Network::BITCOIN, script_type, 2, 3);
        let unsigned = wallet.example();
        let parts = wallet.sign_all(&unsigned);
        let read = |partials: &[PartialSignatures]| -> Transaction {
            encode::deserialize(unsigned.combine(partials).unwrap().raw.as_slice()).unwrap()
        };
        let mut mixed = read(&parts[..2]);
        let other = read(&parts[1..]);
        assert!(mixed.input.len() > 1);
        mixed.input[1].witness = other.input[1].witness.clone();
        let raw: Bytes = encode::serialize(&mixed).into();
        assert!(consensus(&unsigned, &raw), "{script_type:?}: it must be consensus-valid");
        assert_eq!(unsigned.check_signed(&raw).unwrap().raw, raw);
        // The signature of another input is invalid.
        mixed.input[1].witness = mixed.input[0].witness.clone();
        assert!(unsigned.check_signed(&encode::serialize(&mixed).into()).is_err());
    }
}

#[test]
fn a_built_transaction_decodes_to_its_payment_and_change() {
    for script_type in SCRIPT_TYPES {
        let wallet = TestWallet::new(Network::LITECOIN_REGTEST, script_type, 2, 3);
        let unsigned = wallet.example();
        let decoded = wallet.read(&unsigned);
        let paid: Vec<_> = decoded.payments.iter().map(|payment| payment.amount.units()).collect();
        assert_eq!((paid, decoded.cost.units()), (vec![259_000], 1_000));
        let outputs = unsigned.outputs().unwrap();
        let own = |output: &&DecodedOutput| output.kind == OutputKind::Own(super::CHANGE);
        assert_eq!(outputs.iter().filter(own).count(), 1);
        assert_eq!(outputs.len(), 2);
        assert!(unsigned.decode(&|_| None).is_err(), "foreign inputs must be refused");
    }
}

/// The estimate is exact for Taproot. For P2WSH it may be up to two bytes per signature too high,
/// because DER signatures vary in length.
#[test]
fn the_estimated_weight_of_an_input_is_never_too_low() {
    for script_type in SCRIPT_TYPES {
        for (threshold, cosigners) in SIZES {
            let wallet = TestWallet::new(Network::BITCOIN, script_type, threshold, cosigners);
            let unsigned = wallet.example();
            let signed = unsigned.combine(&wallet.sign_all(&unsigned)).unwrap();
            let signed: Transaction = encode::deserialize(signed.raw.as_slice()).unwrap();
            let inputs = u64::try_from(signed.input.len()).unwrap();
            let bare = unsigned.transaction.weight().to_wu();
            // Isolate the inputs' weight: each has 41 non-witness bytes, and the segwit marker and
            // flag add 2 weight units to the signed transaction only.
            let real = signed.weight().to_wu() - (bare - inputs * 4 * 41) - 2;
            let estimated = wallet.descriptor.input_weight().0 * inputs;
            let tolerance = match script_type {
                ScriptType::P2wsh => inputs * u64::try_from(threshold).unwrap() * 2,
                ScriptType::P2tr => 0,
            };
            assert!(
                real <= estimated && estimated - real <= tolerance,
                "{real} {estimated} {script_type:?}"
            );
        }
    }
}

/// Builds a payment of the wallet's whole balance, minus the fee, to one destination.
fn spend_all(wallet: &TestWallet) -> Result<UnsignedTx, crate::bitcoin::BuildError> {
    let paid = wallet.utxos.iter().map(|utxo| utxo.amount.units()).sum::<u128>() - 1_000;
    let plan = CoinSelection { inputs: wallet.utxos.clone(), change: None, fee: sats(1_000) };
    let to = Destination::P2wpkh([9; 20]).address(wallet.chain).unwrap();
    let intent = intent(wallet.chain.network, to, paid, u128::MAX);
    build(wallet.chain, &wallet.descriptor, &intent, &plan, CHANGE, |utxo| {
        wallet.previous.get(utxo.txid.as_str()).cloned()
    })
}

/// A P2WSH PSBT embeds the previous transaction of each input, whose size the depositor controls.
/// The PSBT must still fit into one event-log entry.
#[test]
fn previous_transactions_of_spent_utxos_must_fit_into_the_log() {
    let mut wallet = TestWallet::new(Network::LITECOIN_REGTEST, ScriptType::P2wsh, 7, 10);
    wallet.utxos.clear();
    for index in 0..5 {
        wallet.fund_from(AddressPath { branch: Branch::Deposit, index }, 100_000, 99_000);
    }
    let five = spend_all(&wallet).unwrap();
    assert!(UnsignedTx::parse(wallet.chain, five.to_bytes().as_slice()).is_ok());
    wallet.fund_from(AddressPath { branch: Branch::Deposit, index: 5 }, 100_000, 99_000);
    let error = spend_all(&wallet).unwrap_err();
    assert!(matches!(error, crate::bitcoin::BuildError::TooLarge { utxos: 6, .. }), "{error}");
}

#[test]
fn the_largest_taproot_sweep_fits_into_the_log() {
    let mut wallet = TestWallet::new(Network::LITECOIN_REGTEST, ScriptType::P2tr, 7, 10);
    wallet.utxos.clear();
    for index in 0..250 {
        wallet.fund(AddressPath { branch: Branch::Deposit, index }, 100_000);
    }
    assert!(spend_all(&wallet).is_ok());
}
