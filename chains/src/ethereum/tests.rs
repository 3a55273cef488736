//! Ethereum addresses and EIP-1559 transactions: compatibility with the EIPs' examples and with
//! alloy, and rejection of malformed transactions and signatures.
//!
//! Checks common to all networks are in `check/tests.rs`. The sources of the vectors are listed in
//! `tests/vectors/SOURCES.md`.

mod stuck;

use super::{
    AssembleError, BuildError, Chain, DecodeError as E, Eip1559Fields, Gas, MIN_GAS,
    SignatureWithParity, UnsignedTx, address_of, build, decode_signed, parse_address,
};
use crate::{AddressError, bitcoin::tests::intent};
use alloy_consensus::{SignableTransaction, TxEip1559, TxLegacy, transaction::RlpEcdsaEncodableTx};
use alloy_eips::eip2930::{AccessList, AccessListItem};
use alloy_primitives::{Address as Account, TxKind, U256, keccak256};
use alloy_rlp::Decodable as _;
use k256::ecdsa::{Signature, SigningKey, signature::hazmat::PrehashSigner};
use proptest::{collection::vec, prelude::*, sample::Index};
use serde::Deserialize;
use strongroom_domain::{Amount, Intent, Network, Txid};

/// The default recipient, from the examples in EIP-55.
const TO: &str = "0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed";

/// The wallet's key: the private key from the example in EIP-155.
fn key() -> SigningKey {
    SigningKey::from_slice(&[0x46; 32]).unwrap()
}

fn public_key() -> [u8; 33] {
    key().verifying_key().to_encoded_point(true).as_bytes().try_into().unwrap()
}

/// Signs deterministically (RFC 6979) and normalizes to low s.
fn sign(digest: &[u8; 32]) -> [u8; 64] {
    let signature: Signature = key().sign_prehash(digest).unwrap();
    signature.normalize_s().unwrap_or(signature).to_bytes().into()
}

fn dev() -> Chain {
    Chain::for_network(Network::ETHEREUM_DEV).unwrap()
}

/// An intent (the approved terms of a transfer) to pay `amount` wei to [`TO`].
fn payment(network: Network, amount: u128, max_fee: u128) -> Intent {
    intent(network, TO.parse().unwrap(), amount, max_fee)
}

const fn gas(max_fee_per_gas: u128, max_priority_fee: u128) -> Gas {
    Gas { limit: MIN_GAS, max_fee_per_gas, max_priority_fee }
}

/// A valid payment of 1 ETH on the dev chain, with nonce 5.
fn example() -> UnsignedTx {
    let gas = gas(2_000_000_000, 1_000_000_000);
    build(dev(), &payment(Network::ETHEREUM_DEV, 10_u128.pow(18), u128::MAX), 5, gas).unwrap()
}

/// Verifies a signed transaction, and asserts that the result agrees with the method of the other
/// chain families: extracting the signature and reassembling.
fn check_signed(
    unsigned: &UnsignedTx,
    key: &[u8; 33],
    raw: &strongroom_domain::Bytes,
) -> Option<crate::SignedTx> {
    let signatures = crate::ChainFamily::signatures(&super::Ethereum, raw);
    let assembled = signatures.and_then(|signatures| unsigned.assemble(key, &signatures[0]).ok());
    let checked = unsigned.check_signed(key, raw).ok();
    assert_eq!(checked, assembled.filter(|signed| signed.raw == *raw));
    checked
}

#[test]
fn eip_55_addresses_are_accepted_as_published() {
    for text in [
        "0x52908400098527886E0F7030069857D2E4169EE7",
        "0x8617E340B3D01FA5F11F306F4090FD50E238070D",
        "0xde709f2102306220921060314715629080e2fb77",
        "0x27b1fdb04752bbc536007a920d24acb045561c26",
        "0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed",
        "0xfB6916095ca1df60bB79Ce92cE3Ea74c37c5d359",
        "0xdbF03B407c01E7cD3CBea99509d93f8DDDC8C6FB",
        "0xD1220A0cf47c7B9Be7A2E6BA89F429762e7b9aDb",
    ] {
        assert_eq!(parse_address(Network::ETHEREUM, text).unwrap().as_str(), text);
    }
}

#[test]
fn a_malformed_address_or_wrong_checksum_is_refused() {
    let wrong = TO.replace("aA", "Aa");
    assert_eq!(parse_address(Network::ETHEREUM, &wrong), Err(AddressError::Checksum));
    for text in
        ["", "0x", &TO[2..], &TO[..41], &format!("{TO}0"), "bc1qxyz", &TO.replace("0x", "0X")]
    {
        let network = Network::ETHEREUM;
        assert_eq!(parse_address(network, text), Err(AddressError::NotAnAddress { network }));
    }
}

/// A payment from `eip1559-payments.json`. `payload` is its signing hash.
#[derive(Deserialize)]
struct Vector {
    chain_id: u64,
    nonce: u64,
    value: String,
    max_fee: String,
    max_priority_fee: String,
    to: String,
    unsigned: String,
    payload: String,
    r: String,
    s: String,
    raw: String,
    id: Txid,
}

#[test]
fn payments_match_those_of_an_independent_program() {
    let vectors: Vec<Vector> =
        serde_json::from_str(include_str!("../../tests/vectors/eip1559-payments.json")).unwrap();
    assert_eq!(vectors.len(), 3);
    for vector in vectors {
        let mut chains =
            Network::ALL.into_iter().filter_map(|network| Chain::for_network(network).ok());
        let chain = chains.find(|chain| chain.id == vector.chain_id).unwrap();
        let number = |text: &str| text.parse::<u128>().unwrap();
        let to = vector.to.parse().unwrap();
        let wanted = intent(chain.network, to, number(&vector.value), u128::MAX);
        let gas = gas(number(&vector.max_fee), number(&vector.max_priority_fee));
        let unsigned = build(chain, &wanted, vector.nonce, gas).unwrap();
        assert_eq!(unsigned.to_bytes().to_string(), vector.unsigned);
        let digest = unsigned.signing_hash();
        assert_eq!(hex::encode(digest), vector.payload);
        let signature = sign(&digest);
        assert_eq!(hex::encode(signature), [vector.r, vector.s].concat());
        let signed = unsigned.assemble(&public_key(), &signature).unwrap();
        assert_eq!(signed.raw.to_string(), vector.raw);
        assert_eq!(signed.id, vector.id);
    }
}

#[test]
fn keys_payloads_and_signatures_match_eip_155() {
    let address = address_of(&public_key()).unwrap();
    assert_eq!(address.as_str(), "0x9d8A62f656a8d1615C1294fd71e9CFb3E4855A4F");
    let legacy = TxLegacy {
        chain_id: Some(1),
        nonce: 9,
        gas_price: 20_000_000_000,
        gas_limit: 21_000,
        to: TxKind::Call(Account::from([0x35; 20])),
        value: U256::from(10_u128.pow(18)),
        input: alloy_primitives::Bytes::new(),
    };
    let digest = keccak256(legacy.encoded_for_signing()).0;
    assert_eq!(
        hex::encode(digest),
        "daf5a779ae972f972197303d7b574746c7ef83eadac0f2791ad23db92e4c8e53"
    );
    let signature = sign(&digest);
    let (r, s) = signature.split_at(32);
    let signature =
        alloy_primitives::Signature::new(U256::from_be_slice(r), U256::from_be_slice(s), false);
    let mut raw = Vec::new();
    legacy.rlp_encode_signed(&signature, &mut raw);
    assert_eq!(
        hex::encode(raw),
        "f86c098504a817c800825208943535353535353535353535353535353535353535880de0b6b3a76400008025a0\
         28ef61340bd939bc2195fe537567866003e1a15d3c71ff63e1590620aa636276a067cbe9d8997f761aecb70330\
         4b3800ccf555c9f3dc64214b297fb1966a3b6d83"
    );
}

/// Applies `change` to [`example`] and parses the result as a signer would.
fn read(change: impl FnOnce(&mut TxEip1559)) -> Result<UnsignedTx, E> {
    let mut payment = TxEip1559::decode(&mut &example().to_bytes().0[1..]).unwrap();
    change(&mut payment);
    UnsignedTx::parse(dev(), &payment.encoded_for_signing())
}

#[test]
fn transactions_that_are_not_plain_payments_are_refused() {
    assert_eq!(read(|_| {}), Ok(example()));
    assert_eq!(read(|p| p.chain_id = 1), Err(E::ChainId { actual: 1, expected: 31_337 }));
    assert_eq!(read(|p| p.gas_limit = 20_999), Err(E::GasLimit { actual: 20_999 }));
    assert_eq!(read(|p| p.gas_limit = u64::MAX).unwrap().gas().limit, u64::MAX);
    assert_eq!(read(|p| p.to = TxKind::Create), Err(E::NoRecipient));
    assert_eq!(read(|p| p.input = vec![0].into()).unwrap().pays(), Err(E::CallData { actual: 1 }));
    let item = AccessListItem { address: Account::ZERO, storage_keys: vec![] };
    assert_eq!(read(|p| p.access_list = AccessList(vec![item])), Err(E::AccessList));
    assert_eq!(
        read(|p| p.max_priority_fee_per_gas = 2_000_000_001),
        Err(E::PriorityFee { priority: 2_000_000_001, max: 2_000_000_000 })
    );
    assert_eq!(read(|p| p.nonce = u64::MAX), Err(E::AccountNonce));
    assert_eq!(read(|p| p.max_fee_per_gas = u128::MAX), Err(E::Money));
    assert_eq!(read(|p| p.value = U256::from(u128::MAX) + U256::from(1)), Err(E::Money));
}

#[test]
fn trailing_bytes_and_other_transaction_types_are_refused() {
    let bytes = example().to_bytes().0;
    let tail = [bytes.as_slice(), &[0x80]].concat();
    assert_eq!(UnsignedTx::parse(dev(), &tail), Err(E::NotCanonical));
    let refused =
        |bytes: &[u8]| matches!(UnsignedTx::parse(dev(), bytes), Err(E::NotEip1559 { .. }));
    assert!(refused(b""));
    assert!(refused(&[1]));
    assert!(refused(&bytes[1..]), "without the type byte");
    assert!(refused(&[&[1], &bytes[1..]].concat()), "EIP-2930");
    assert!(refused(&[&[2], bytes.as_slice()].concat()));
    let signed = example().assemble(&public_key(), &sign(&example().signing_hash()));
    assert!(refused(signed.unwrap().raw.as_slice()), "already signed");
}

#[test]
fn signatures_in_hex_are_read_as_alloy_reads_them() {
    for v in 0..=u8::MAX {
        let digits = format!("{}{v:02x}", "1B".repeat(64));
        for text in [format!("0x{digits}"), format!("{digits}00"), digits] {
            let ours = SignatureWithParity::parse(&text);
            let ours = ours.map(|signature| format!("0x{}", hex::encode(signature.to_bytes())));
            let theirs = text.parse::<alloy_primitives::Signature>().ok();
            assert_eq!(ours, theirs.map(|signature| signature.to_string()), "{text}");
        }
    }
}

#[test]
fn a_signed_transaction_has_one_encoding() {
    let signature = SignatureWithParity { r_and_s: [1; 64], is_odd: false };
    let raw = example().payment.encode_signed(&signature);
    // The third byte is the RLP list's length, and `s` (33 bytes encoded) is its last item.
    let ending_with = |end: &[u8]| {
        let mut changed = [&raw[..raw.len() - 33], end].concat();
        changed[2] = u8::try_from(changed.len() - 3).unwrap();
        Eip1559Fields::decode_signed(&changed).map(drop)
    };
    assert_eq!(ending_with(&[0x82, 1, 1]), Ok(()));
    assert_eq!(ending_with(&[0x82, 0, 1]), Err(E::NotCanonical), "a leading zero");
    assert_eq!(ending_with(&[0x82, 1, 1, 0x80]), Err(E::NotCanonical), "a further field");
    let too_long = [[0xa1].as_slice(), &[1; 33]].concat();
    assert_eq!(ending_with(&too_long), Err(E::NotCanonical), "33 bytes");
}

#[test]
fn a_fee_above_the_max_fee_is_not_built() {
    let gas = gas(100, 1);
    let make = |max_fee| build(dev(), &payment(Network::ETHEREUM_DEV, 1, max_fee), 0, gas);
    assert!(make(2_100_000).is_ok());
    let fee = Amount::new(2_100_000);
    let max_fee = Amount::new(2_099_999);
    assert_eq!(make(2_099_999), Err(BuildError::AboveMaxFee { fee, max_fee }));
    let elsewhere = payment(Network::ETHEREUM, 1, u128::MAX);
    assert!(matches!(build(dev(), &elsewhere, 0, gas), Err(BuildError::Network { .. })));
}

#[test]
fn a_contract_gets_more_gas_and_the_max_fee_counts_all_of_it() {
    let gas = Gas { limit: 40_000, ..gas(100, 1) };
    let make = |max_fee| build(dev(), &payment(Network::ETHEREUM_DEV, 1, max_fee), 0, gas);
    let built = make(4_000_000).unwrap();
    assert_eq!((built.gas(), built.fee()), (gas, Ok(Amount::new(4_000_000))));
    assert!(matches!(make(3_999_999), Err(BuildError::AboveMaxFee { .. })));
}

#[test]
fn an_amount_that_includes_the_fee_arrives_reduced_by_it() {
    let make = |amount| {
        let intent = payment(Network::ETHEREUM_DEV, amount, u128::MAX);
        build(dev(), &Intent { subtract_fee: true, ..intent }, 0, gas(100, 1))
    };
    let (_, arrives) = make(10_000_000).unwrap().pays().unwrap();
    assert_eq!(arrives, Amount::new(7_900_000));
    assert!(matches!(make(2_100_000), Err(BuildError::Refused(_))), "nothing would arrive");
}

#[test]
fn only_the_wallets_low_s_signature_is_accepted() {
    let unsigned = example();
    let signature = sign(&unsigned.signing_hash());
    let signed = unsigned.assemble(&public_key(), &signature).unwrap();
    assert_eq!(check_signed(&unsigned, &public_key(), &signed.raw), Some(signed.clone()));
    let view = decode_signed(dev(), signed.raw.as_slice()).unwrap();
    assert_eq!((view.sender, view.id), (address_of(&public_key()).unwrap(), signed.id));

    let parsed = Signature::from_slice(&signature).unwrap();
    let (r, s) = parsed.split_scalars();
    let high = Signature::from_scalars(r, -s).unwrap();
    let result = unsigned.assemble(&public_key(), &high.to_bytes().into());
    assert_eq!(result, Err(AssembleError::HighS));

    let foreign_key = SigningKey::from_slice(&[0x47; 32]).unwrap();
    let foreign_key = foreign_key.verifying_key().to_encoded_point(true);
    let foreign_key = foreign_key.as_bytes().try_into().unwrap();
    assert_eq!(unsigned.assemble(&foreign_key, &signature), Err(AssembleError::BadSignature));
    assert_eq!(check_signed(&unsigned, &foreign_key, &signed.raw), None);
    assert_eq!(unsigned.assemble(&public_key(), &[0; 64]), Err(AssembleError::BadSignature));
}

#[test]
fn a_signature_is_valid_only_with_its_fields_and_parity() {
    let unsigned = example();
    let signed = unsigned.assemble(&public_key(), &sign(&unsigned.signing_hash())).unwrap();
    let (fields, signature) = super::Eip1559Fields::decode_signed(signed.raw.as_slice()).unwrap();
    let flipped = super::SignatureWithParity { is_odd: !signature.is_odd, ..signature };
    let other_fields = super::Eip1559Fields { nonce: fields.nonce + 1, ..fields.clone() };
    for raw in [fields.encode_signed(&flipped), other_fields.encode_signed(&signature)] {
        assert_eq!(check_signed(&unsigned, &public_key(), &raw.into()), None);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    #[test]
    fn built_transactions_match_their_intent(
        to in any::<[u8; 20]>(),
        amount in any::<u128>(),
        nonce in 0..u64::MAX,
        max_fee_per_gas in 0..u128::MAX / 21_000,
        priority in any::<Index>(),
    ) {
        let to = super::address::encode(to).unwrap();
        let wanted = intent(Network::ETHEREUM_DEV, to, amount, u128::MAX);
        let capped = usize::try_from(max_fee_per_gas).unwrap_or(usize::MAX - 1);
        let gas = gas(max_fee_per_gas, priority.index(capped + 1) as u128);
        let unsigned = build(dev(), &wanted, nonce, gas).unwrap();
        let bytes = unsigned.to_bytes();
        prop_assert_eq!(&UnsignedTx::parse(dev(), bytes.as_slice()).unwrap(), &unsigned);
        prop_assert_eq!(unsigned.pays(), Ok((wanted.destination, wanted.amount)));
        prop_assert_eq!(unsigned.fee().unwrap().units(), max_fee_per_gas * 21_000);
        let signature = sign(&unsigned.signing_hash());
        let signed = unsigned.assemble(&public_key(), &signature).unwrap();
        prop_assert_eq!(check_signed(&unsigned, &public_key(), &signed.raw), Some(signed));
    }

    #[test]
    fn transactions_and_addresses_are_written_as_alloy_does(
        to in any::<[u8; 20]>(),
        value in any::<u128>(),
        input in vec(any::<u8>(), 0..200),
        r in vec(any::<u8>(), 0..=32),
        s in vec(any::<u8>(), 0..=32),
        is_odd in any::<bool>(),
    ) {
        let mut theirs = TxEip1559::decode(&mut &example().to_bytes().0[1..]).unwrap();
        theirs.to = TxKind::Call(Account::from(to));
        theirs.value = U256::from(value);
        theirs.input = input.clone().into();
        let ours = Eip1559Fields { to, value, input, ..example().payment };
        prop_assert_eq!(ours.encode(), theirs.encoded_for_signing());

        let signature = alloy_primitives::Signature::new(
            U256::from_be_slice(&r),
            U256::from_be_slice(&s),
            is_odd,
        );
        let mut raw: Vec<u8> = Vec::new();
        theirs.eip2718_encode(&signature, &mut raw);
        let our_signature = SignatureWithParity::parse(&signature.to_string()).unwrap();
        prop_assert_eq!(Eip1559Fields::decode_signed(&raw), Ok((ours, our_signature)));

        let address = super::address::encode(to).unwrap();
        prop_assert_eq!(String::from(address), Account::from(to).to_checksum(None));
    }

    #[test]
    fn decoders_refuse_invalid_bytes_without_a_panic(
        noise in vec(any::<u8>(), 0..300),
        changes in vec((any::<Index>(), any::<u8>()), 0..6),
        cut in any::<Index>(),
        text in ".{0,60}",
    ) {
        let unsigned = example();
        let signature = sign(&unsigned.signing_hash());
        let signed = unsigned.assemble(&public_key(), &signature).unwrap();
        let typed = [&[2], noise.as_slice()].concat();
        for mut bytes in [noise.clone(), typed, unsigned.to_bytes().0, signed.raw.0] {
            for (at, byte) in &changes {
                if !bytes.is_empty() {
                    let at = at.index(bytes.len());
                    bytes[at] = *byte;
                }
            }
            bytes.truncate(cut.index(bytes.len() + 1).max(bytes.len() / 2));
            if let Ok(read) = UnsignedTx::parse(dev(), &bytes) {
                let _ = read.pays();
            }
            let _ = decode_signed(dev(), &bytes);
            let _ = check_signed(&unsigned, &public_key(), &bytes.into());
        }
        let _ = parse_address(Network::ETHEREUM, &text);
    }
}

/// Flipping any bit either makes parsing fail or changes the signing hash, so no part of the
/// encoding escapes the signature.
#[test]
fn every_changed_bit_is_refused_or_changes_the_signed_hash() {
    let before = example();
    let bytes = before.to_bytes().0;
    let mut read = 0;
    for at in 0..bytes.len() {
        for bit in 0..8 {
            let mut changed = bytes.clone();
            changed[at] ^= 1 << bit;
            let Ok(other) = UnsignedTx::parse(dev(), &changed) else { continue };
            read += 1;
            assert_ne!(other.signing_hash(), before.signing_hash(), "byte {at}, bit {bit}");
        }
    }
    assert!(read > 0, "amounts and the destination can be changed to other valid ones");
}
