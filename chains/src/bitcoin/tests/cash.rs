//! Tests Bitcoin Cash addresses against the `CashAddr` specification, and sighashes and
//! transactions against libauth. `tests/vectors/SOURCES.md` documents the sources of the vectors.

use super::*;
use crate::{
    AddressError,
    bitcoin::{AssembleError, cash, decode_signed, fee},
    parse_address,
};
use bitcoin::{
    Script, Transaction, TxOut,
    consensus::encode::{deserialize, serialize},
    hashes::{Hash as _, sha256d},
    sighash::SighashCache,
};
use proptest::{collection::vec, prelude::*, sample::Index};
use serde::Deserialize;

const NETWORK: Network = Network::BITCOIN_CASH;

/// Decodes hex into a fixed-size array.
fn hash<const N: usize>(digits: &str) -> [u8; N] {
    hex::decode(digits).unwrap().try_into().unwrap()
}

#[test]
fn addresses_match_the_specification() {
    let short = hash("f5bf48b397dae70be82b3cca4793f8eb2b6cdac9");
    let long = hash("3173ef6623c6b48ffd1a3dcc0cc6489b0a07bb47a37f47cfef4fe69de825c060");
    for (prefix, digits, destination) in [
        ("bitcoincash", "qr6m7j9njldwwzlg9v7v53unlr4jkmx6eylep8ekg2", Destination::P2pkh(short)),
        ("bchtest", "pr6m7j9njldwwzlg9v7v53unlr4jkmx6eyvwc0uz5t", Destination::P2sh(short)),
        ("pref", "pr6m7j9njldwwzlg9v7v53unlr4jkmx6ey65nvtks5", Destination::P2sh(short)),
        (
            "bchtest",
            "pvch8mmxy0rtfrlarg7ucrxxfzds5pamg73h7370aa87d80gyhqxq7fqng6m6",
            Destination::P2sh32(long),
        ),
        (
            "pref",
            "pvch8mmxy0rtfrlarg7ucrxxfzds5pamg73h7370aa87d80gyhqxq4k9m7qf9",
            Destination::P2sh32(long),
        ),
    ] {
        let chain = Chain { hrp: prefix, ..*Chain::for_network(NETWORK).unwrap() };
        let text = format!("{prefix}:{digits}");
        assert_eq!(destination.address(&chain).unwrap().as_str(), text);
        for spelling in [text.as_str(), digits, &text.to_uppercase()] {
            assert_eq!(Destination::parse(&chain, spelling), Ok(destination), "{spelling}");
        }
    }
}

#[test]
fn a_legacy_address_is_refused_with_its_cashaddr_form() {
    for (old, right) in [
        (
            "1BpEi6DfDAUFd7GtittLSdBeYJvcoaVggu",
            "bitcoincash:qpm2qsznhks23z7629mms6s4cwef74vcwvy22gdx6a",
        ),
        (
            "16w1D5WRVKJuZUsSRzdLp9w3YGcgoxDXb",
            "bitcoincash:qqq3728yw0y47sqn6l2na30mcw6zm78dzqre909m2r",
        ),
        (
            "3CWFddi6m4ndiGyKqzYvsFYagqDLPVMTzC",
            "bitcoincash:ppm2qsznhks23z7629mms6s4cwef74vcwvn0h829pq",
        ),
    ] {
        let right = right.parse().unwrap();
        let refusal = AddressError::LegacySpelling { network: NETWORK, right };
        assert_eq!(parse_address(NETWORK, old), Err(refusal));
    }
}

#[test]
fn each_kind_of_invalid_address_has_its_own_error() {
    let right = "bitcoincash:qr6m7j9njldwwzlg9v7v53unlr4jkmx6eylep8ekg2";
    let no_address = AddressError::NotAnAddress { network: NETWORK };
    for (text, reason) in [
        (right.replace("kg2", "kg3").as_str(), AddressError::Checksum),
        (right.replace("kg2", "Kg2").as_str(), AddressError::MixedCase),
        // A token-aware (CashTokens) address, then hashes of 19 and 24 bytes.
        (
            "bitcoincash:zr6m7j9njldwwzlg9v7v53unlr4jkmx6eycnjehshe",
            AddressError::ForTokens { right: right.parse().unwrap() },
        ),
        ("bitcoincash:qpzry9x8gf2tvdw0s3jn54khce6mua7lcw20ayyn", no_address.clone()),
        ("bitcoincash:q9adhakpwzztepkpwp5z0dq62m6u5v5xtyj7j3h2ws4mr9g0", no_address.clone()),
        ("bitcoincash:", no_address),
    ] {
        assert_eq!(parse_address(NETWORK, text), Err(reason), "{text}");
    }
    for elsewhere in [
        "bchreg:qqysjzgfpyysjzgfpyysjzgfpyysjzgfpyfvdrnchd",
        "bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4",
    ] {
        let error = parse_address(NETWORK, elsewhere).unwrap_err();
        assert!(matches!(error, AddressError::WrongNetwork { .. }), "{elsewhere}: {error}");
    }
}

#[test]
fn a_segwit_destination_has_no_address() {
    let chain = Chain::for_network(NETWORK).unwrap();
    for segwit in [Destination::P2wpkh([9; 20]), Destination::P2wsh([9; 32])] {
        assert!(segwit.address(chain).is_err());
        assert_eq!(crate::bitcoin::address_of_script(chain, segwit.script().as_bytes()), None);
    }
}

#[test]
fn the_sighash_preimage_matches_libauth() {
    let vectors = include_str!("../../../tests/vectors/bitcoin-cash.json");
    let vectors: serde_json::Value = serde_json::from_str(vectors).unwrap();
    let [transaction, spent, script, expected] = ["transaction", "spent", "script", "preimage"]
        .map(|field| hex::decode(vectors["signing"][field].as_str().unwrap()).unwrap());
    let transaction: Transaction = deserialize(&transaction).unwrap();
    let spent: Vec<TxOut> = deserialize(&spent).unwrap();
    let utxos: Vec<u8> = spent.iter().flat_map(serialize).collect();
    let mut cache = SighashCache::new(&transaction);
    let script = Script::from_bytes(&script);
    let utxos = sha256d::Hash::hash(&utxos);
    let message = cash::message(&mut cache, 1, script, spent[1].value, utxos);
    assert_eq!(message, Some(expected));
}

/// The contents of `bitcoin-cash.json`.
#[derive(Deserialize)]
struct Vectors {
    payments: Vec<PaymentVector>,
    /// The first payment, signed with kinds of signatures that we don't produce.
    others: Vec<RefusedVector>,
}

/// A payment, with the sighashes, signatures and signed transaction that libauth produced for it.
#[derive(Deserialize)]
struct PaymentVector {
    /// `key` or `script`, as in `SpendCondition`.
    lock: String,
    coins: Vec<UtxoVector>,
    to: String,
    amount: u64,
    change: u64,
    fee: u64,
    hashes: Vec<String>,
    signatures: Vec<String>,
    raw: String,
    id: String,
}

#[derive(Deserialize)]
struct UtxoVector {
    txid: String,
    vout: u32,
    amount: u64,
}

/// A signed transaction that must be refused, and a description of it.
#[derive(Deserialize)]
struct RefusedVector {
    what: String,
    raw: String,
}

impl PaymentVector {
    fn build(&self) -> UnsignedTx {
        let chain = Chain::for_network(Network::BITCOIN_CASH_REGTEST).unwrap();
        let utxo = |utxo: &UtxoVector| {
            let outpoint = OutPoint { txid: utxo.txid.as_str().into(), vout: utxo.vout };
            Utxo::new(outpoint, sats(utxo.amount), deposit(utxo.vout))
        };
        let inputs = self.coins.iter().map(utxo).collect();
        let plan = CoinSelection { inputs, change: Some(sats(self.change)), fee: sats(self.fee) };
        let to = self.to.parse().unwrap();
        let intent = intent(chain.network, to, self.amount.into(), u128::MAX);
        let lock = |path| match self.lock.as_str() {
            "key" => SpendCondition::Key(public_key(path)),
            "script" => SpendCondition::Script(public_key(deposit(0)), path),
            other => panic!("{other}"),
        };
        build(chain, &intent, &plan, CHANGE, |path| Some(lock(path))).unwrap()
    }
}

/// libauth's virtual machine accepted all of these transactions, as the script next to the vector
/// file verifies.
#[test]
fn payments_match_those_of_libauth() {
    let vectors = include_str!("../../../tests/vectors/bitcoin-cash.json");
    let vectors: Vectors = serde_json::from_str(vectors).unwrap();
    assert_eq!((vectors.payments.len(), vectors.others.len()), (2, 2));
    for vector in &vectors.payments {
        let unsigned = vector.build();
        let bytes = unsigned.to_bytes();
        assert_eq!(UnsignedTx::parse(unsigned.chain(), bytes.as_slice()).as_ref(), Ok(&unsigned));
        let hashes = unsigned.digests().unwrap().into_iter().map(hex::encode);
        assert_eq!(hashes.collect::<Vec<_>>(), vector.hashes);
        let signatures: Vec<[u8; 64]> = vector.signatures.iter().map(|text| hash(text)).collect();
        let signed = unsigned.assemble(&signatures).unwrap();
        assert_eq!(
            (signed.raw.to_string(), signed.id.as_str()),
            (vector.raw.clone(), vector.id.as_str())
        );
        assert_eq!(unsigned.check_signed(&signed.raw), Ok(signed));
    }
    let unsigned = vectors.payments[0].build();
    for RefusedVector { what, raw } in vectors.others {
        let result = unsigned.check_signed(&hex::decode(raw).unwrap().into());
        assert_eq!(result, Err(AssembleError::NotThisTransaction), "{what}");
    }
}

#[test]
fn a_signature_of_another_key_or_message_is_refused() {
    let wallet = TestWallet::on(NETWORK);
    let to = Destination::P2pkh([9; 20]);
    let coins = [utxo(1, 100_000), utxo(2, 100_000)];
    let plan = select(&request(wallet.chain, to, 150_000, &coins)).unwrap();
    let unsigned = wallet.build(to, 150_000, &plan);
    let mut signatures = wallet.sign(&unsigned);
    unsigned.assemble(&signatures).unwrap();
    signatures.swap(0, 1);
    let refusal = AssembleError::BadSignature { input: 0 };
    assert_eq!(unsigned.assemble(&signatures), Err(refusal));
    // Without segwit, the txid depends on the signatures. So the decoded transaction has no ID yet,
    // and no change that a CPFP child could spend.
    let decoded = wallet.read(&unsigned);
    assert!(decoded.id.is_none() && decoded.change.is_empty() && decoded.payments.len() == 1);
}

fn any_destination() -> impl Strategy<Value = Destination> {
    prop_oneof![
        any::<[u8; 20]>().prop_map(Destination::P2pkh),
        any::<[u8; 20]>().prop_map(Destination::P2sh),
        any::<[u8; 32]>().prop_map(Destination::P2sh32),
    ]
}

proptest! {
    /// Addresses round-trip, and a single wrong character never produces another valid address.
    #[test]
    fn every_address_parses_unless_it_has_a_typing_error(
        to in any_destination(),
        at in any::<Index>(),
        typed in proptest::char::range('0', 'z'),
    ) {
        let chain = Chain::for_network(NETWORK).unwrap();
        let address = to.address(chain).unwrap();
        prop_assert_eq!(Destination::parse(chain, address.as_str()), Ok(to));
        prop_assert_eq!(Destination::from_script(&to.script()), Some(to));
        let mut text: Vec<char> = address.as_str().chars().collect();
        let at = at.index(text.len());
        prop_assume!(text[at] != typed);
        text[at] = typed;
        let text: String = text.into_iter().collect();
        prop_assert!(Destination::parse(chain, &text).is_err(), "{text}");
    }

    /// Selects UTXOs, builds and signs. The result matches the intent and pays at least the
    /// requested fee rate.
    #[test]
    fn built_transactions_match_the_intent(
        to in any_destination(),
        coins in vec(1u64..2_000_000, 1..9),
        amount in 6_000u64..3_000_000,
        rate in 1_000u64..30_000,
    ) {
        let wallet = TestWallet::on(NETWORK);
        let coins: Vec<Utxo> = (0..).zip(coins).map(|(n, units)| utxo(n, units)).collect();
        let wanted = SelectionRequest { rate: SatPerKvb(rate), ..request(wallet.chain, to, amount, &coins) };
        let Ok(plan) = select(&wanted) else { return Ok(()) };
        prop_assert!(plan.change.is_none_or(|change| change >= sats(546)));
        let unsigned = wallet.build(to, amount, &plan);
        let decoded = wallet.read(&unsigned);
        let intent = wallet.intent(to, amount, u64::MAX);
        prop_assert_eq!((decoded.payments, decoded.cost), (vec![super::expected_payment(&intent)], plan.fee));
        let signed = unsigned.assemble(&wallet.sign(&unsigned)).unwrap();
        let view = decode_signed(wallet.chain, signed.raw.as_slice()).unwrap();
        prop_assert_eq!(view.id, signed.id);
        // A DER signature can be shorter than estimated.
        let size = u64::try_from(signed.raw.0.len()).unwrap();
        let estimated = unsigned.weight().unwrap().0.div_ceil(4);
        prop_assert!(size <= estimated && estimated <= size + 1 + 4 * plan.inputs.len() as u64);
        prop_assert!(plan.fee >= sats(fee(unsigned.weight().unwrap(), SatPerKvb(rate)).unwrap()));
    }
}
