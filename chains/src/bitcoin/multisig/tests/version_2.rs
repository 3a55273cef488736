//! Tests PSBT version 2 against BIP 370's vectors, and checks that a PSBT means the same in both
//! versions.

use super::{SCRIPT_TYPES, ScriptType, TestWallet};
use crate::bitcoin::{
    DecodeError,
    multisig::{
        CombineError, PartlySigned, ReadError, UnsignedTx,
        psbt_version::{PsbtVersion, decode, v0_to_v2},
    },
};
use bitcoin::{
    Amount, OutPoint, Psbt, Sequence, Transaction, TxIn, TxOut, Txid, absolute::LockTime,
    hashes::Hash as _, transaction::Version,
};
use proptest::{collection::vec, prelude::*, sample::Index};
use strongroom_domain::{Digest, Network};

/// Returns the expected result, bytes and description of each of BIP 370's vectors.
fn published() -> Vec<(&'static str, Vec<u8>, &'static str)> {
    let lines = include_str!("../../../../tests/vectors/bip370.tsv").lines();
    let vector = |line: &'static str| {
        let [expected, case, bytes] = line.split('\t').collect::<Vec<_>>().try_into().unwrap();
        (expected, hex::decode(bytes).unwrap(), case)
    };
    lines.map(vector).collect()
}

#[test]
fn bip_370_vectors_decode_as_published() {
    assert_eq!(published().len(), 48);
    for (expected, bytes, case) in published() {
        let decoded = decode(&bytes);
        if expected == "invalid" {
            let error = decoded.unwrap_err().to_string();
            let field = case.split([' ', '.']).rfind(|word| word.starts_with("PSBT_")).unwrap();
            let field = field.replace("PSBT_GLOBAL_VERSION", "PSBT_GLOBAL_UNSIGNED_TX");
            assert!(error.contains(&field), "{case}: {error}");
        } else if expected == "no lock time" {
            assert!(decoded.unwrap_err().to_string().contains("by height"), "{case}");
        } else {
            let (psbt, version) = decoded.expect(case);
            assert_eq!(version, PsbtVersion::V2, "{case}");
            if expected != "valid" {
                assert_eq!(psbt.unsigned_tx.lock_time.to_string(), expected, "{case}");
            }
        }
    }
}

#[test]
fn both_conversions_match_independent_encodings() {
    let case = "PSBTv2, with PSBT_IN_SEQUENCE.";
    let (_, v2, _) = published().into_iter().find(|vector| vector.2.ends_with(case)).unwrap();
    let v0 = decode(&v2).unwrap().0.serialize();
    // The SHA-256 of the same vector, converted to version 0 by libwally 1.5.6.
    let libwally = "4a5f00ee8a2f71ff31a61c6dedff37d729209ab4b2c07cd3fe68bbe8d17207d8";
    assert_eq!(hex::encode(Digest::sha256(&v0).0), libwally);
    // We also write the fallback lock time when it is 0, and order the keys differently.
    let ours = hex::encode(v0_to_v2(&v0).unwrap()).replacen("01030400000000", "", 1);
    let mut ours = hex::decode(ours).unwrap();
    assert_eq!(decode(&ours), decode(&v2));
    let mut theirs = v2;
    ours.sort_unstable();
    theirs.sort_unstable();
    assert_eq!(ours, theirs);
}

#[test]
fn a_cosigner_returns_a_psbt_in_the_version_that_it_was_given() {
    for script_type in SCRIPT_TYPES {
        let wallet = TestWallet::new(Network::BITCOIN, script_type, 2, 3);
        let unsigned = wallet.example();
        let parts = [wallet.sign(&unsigned, 0), wallet.sign(&unsigned, 2)];
        let v0 = unsigned.psbt_with(&parts[..1]).unwrap().0;
        for (given, version) in [(v0_to_v2(&v0).unwrap(), PsbtVersion::V2), (v0, PsbtVersion::V0)] {
            let offered = PartlySigned::read(wallet.chain, &wallet.descriptor, &given).unwrap();
            assert_eq!((&offered.unsigned, offered.signatures.len()), (&unsigned, 1));
            let returned = offered.psbt_with(&parts).unwrap();
            assert_eq!(decode(returned.as_slice()).unwrap().1, version);
            assert_eq!(unsigned.partials(returned.as_slice()).unwrap(), parts);
        }
    }
}

#[test]
fn the_event_log_holds_only_version_0() {
    let wallet = TestWallet::new(Network::BITCOIN, ScriptType::P2wsh, 2, 3);
    let v2 = v0_to_v2(wallet.example().to_bytes().as_slice()).unwrap();
    assert_eq!(UnsignedTx::parse(wallet.chain, &v2), Err(DecodeError::NotCanonical.into()));
}

#[test]
fn a_required_lock_time_is_checked_like_any_other() {
    let wallet = TestWallet::new(Network::BITCOIN, ScriptType::P2wsh, 2, 3);
    let unsigned = wallet.example();
    let signed = unsigned.psbt_with(&[wallet.sign(&unsigned, 0)]).unwrap();
    let sequence = "011004fdffffff";
    let v2 = hex::encode(v0_to_v2(signed.as_slice()).unwrap());
    // Insert `PSBT_IN_REQUIRED_TIME_LOCKTIME` (0x11) after the first input's sequence field.
    let locked = v2.replacen(sequence, &format!("{sequence}0111048c8dc462"), 1);
    let locked = hex::decode(locked).unwrap();
    let read = PartlySigned::read(wallet.chain, &wallet.descriptor, &locked);
    assert_eq!(read, Err(ReadError::Waits { input: 0 }));
    assert_eq!(unsigned.partials(&locked), Err(CombineError::AnotherTransaction));
}

#[test]
fn malformed_containers_are_refused() {
    let (_, valid, _) = published().into_iter().find(|vector| vector.0 == "valid").unwrap();
    let valid = hex::encode(valid);
    let with = |from, to| decode(&hex::decode(valid.replacen(from, to, 1)).unwrap());
    assert_eq!(with("01fb0402", "01fb0401"), Err(ReadError::Version { actual: 1 }));
    for (from, to) in [
        // Input counts that are too high, and a duplicate one.
        ("01040101", "01040102"),
        ("01040101", "010405feffffff01"),
        ("01040101", "010409ffffffffffffffffff"),
        ("01040101", "0104010101040101"),
        // An output count that leaves a map over.
        ("01050102", "01050101"),
    ] {
        assert!(with(from, to).is_err(), "{to}");
    }
}

proptest! {
    #[test]
    fn any_transaction_survives_conversion(
        version: i32,
        lock_time: u32,
        inputs in vec(any::<([u8; 32], u32, u32)>(), 0..4),
        outputs in vec(any::<(u64, Vec<u8>)>(), 0..4),
    ) {
        let input = |(txid, vout, sequence)| TxIn {
            previous_output: OutPoint::new(Txid::from_byte_array(txid), vout),
            sequence: Sequence(sequence),
            ..TxIn::default()
        };
        let output = |(value, script): (u64, Vec<u8>)| {
            TxOut { value: Amount::from_sat(value), script_pubkey: script.into() }
        };
        let psbt = Psbt::from_unsigned_tx(Transaction {
            version: Version(version),
            lock_time: LockTime::from_consensus(lock_time),
            input: inputs.into_iter().map(input).collect(),
            output: outputs.into_iter().map(output).collect(),
        })
        .unwrap();
        let converted = v0_to_v2(&psbt.serialize()).unwrap();
        prop_assert_eq!(decode(&converted), Ok((psbt, PsbtVersion::V2)));
    }

    #[test]
    fn a_corrupt_vector_is_refused_or_converts_losslessly(
        which: Index,
        changes in vec(any::<(Index, u8)>(), 1..4),
    ) {
        let mut bytes = which.get(&published()).1.clone();
        for (at, byte) in changes {
            *at.get_mut(&mut bytes) = byte;
        }
        if let Ok((psbt, _)) = decode(&bytes) {
            let converted = v0_to_v2(&psbt.serialize()).unwrap();
            prop_assert_eq!(decode(&converted), Ok((psbt, PsbtVersion::V2)));
        }
    }
}
