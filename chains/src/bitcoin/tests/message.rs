//! Tests BIP 322 message signatures against the published vectors, and checks that a signed message
//! can't pass as a payment.

use super::{deposit, public_key};
use crate::{
    MessageScheme as _,
    bitcoin::{
        Bitcoin, Chain, DecodeError, Destination, UnsignedTx,
        address::internal_key,
        message::{encode_witness, to_sign},
    },
    parse_address,
};
use bitcoin::{OutPoint, Psbt, Witness};
use proptest::{collection::vec, prelude::*, sample::select};
use serde_json::Value;
use strongroom_domain::{Digest, Network};

fn published() -> Value {
    serde_json::from_str(include_str!("../../../tests/vectors/bip322.json")).unwrap()
}

/// Whether `signature` is valid for the vector's address and message.
fn is_signed(vector: &Value, signature: &Value) -> bool {
    let [address_text, text] = ["address", "message"].map(|name| vector[name].as_str().unwrap());
    let address = parse_address(Network::BITCOIN, address_text).unwrap();
    Bitcoin.check_message(Network::BITCOIN, &address, text, signature.as_str().unwrap()).is_ok()
}

#[test]
fn bip_322_signatures_verify_as_published() {
    let vectors = published();
    let mut count = 0;
    for vector in vectors["simple"].as_array().unwrap() {
        for signature in vector["signatures"].as_array().unwrap() {
            assert!(is_signed(vector, signature), "{vector}");
            count += 1;
        }
    }
    for vector in vectors["refused"].as_array().unwrap() {
        assert!(!is_signed(vector, &vector["signature"]), "{vector}");
        count += 1;
    }
    assert_eq!(count, 26);
}

#[test]
fn bip_322_transactions_have_the_published_ids() {
    for vector in published()["hashes"].as_array().unwrap() {
        let field = |name: &str| vector[name].as_str().unwrap();
        let chain = Chain::for_network(Network::BITCOIN).unwrap();
        let script = Destination::parse(chain, field("address")).unwrap().script();
        let (transaction, _) = to_sign(script, field("message"));
        assert_eq!(transaction.compute_txid().to_string(), field("to_sign_tx_hash"));
        let spent = OutPoint::new(field("to_spend_tx_hash").parse().unwrap(), 0);
        assert_eq!(transaction.input[0].previous_output, spent);
    }
}

/// BIP 322's virtual transaction has version 0, so signers refuse it even if a compromised server
/// presents it as a payment.
#[test]
fn a_bip_322_transaction_is_refused_as_a_payment() {
    let chain = Chain::for_network(Network::BITCOIN).unwrap();
    let key = public_key(deposit(0));
    let (transaction, spent) = to_sign(Destination::p2tr(&key).unwrap().script(), "text");
    let mut psbt = Psbt::from_unsigned_tx(transaction).unwrap();
    psbt.inputs[0].witness_utxo = Some(spent);
    psbt.inputs[0].tap_internal_key = Some(internal_key(&key).unwrap());
    let refused = UnsignedTx::parse(chain, &psbt.serialize());
    assert_eq!(refused, Err(DecodeError::Version { actual: 0 }));
}

/// Opcodes that wallet scripts commonly use: constants, branches, hashes, time locks and signature
/// checks.
const OPCODES: &[u8] = &[
    0x00, 0x51, 0x52, 0x63, 0x64, 0x67, 0x68, 0x69, 0x73, 0x76, 0x82, 0x87, 0x88, 0x92, 0x93, 0x9b,
    0xa8, 0xac, 0xae, 0xb2,
];

proptest! {
    /// The submitter of a signature controls the witness script in it, so no script may cause a
    /// panic.
    #[test]
    fn verifying_an_arbitrary_witness_script_never_panics(
        items in vec(vec(any::<u8>(), 0..3), 0..4),
        script in vec(select(OPCODES), 0..12),
    ) {
        let chain = Chain::for_network(Network::BITCOIN).unwrap();
        let address = Destination::P2wsh(Digest::sha256(&script).0).address(chain).unwrap();
        let items: Vec<_> = items.into_iter().chain([script]).collect();
        let signature = encode_witness(&Witness::from_slice(&items));
        // Only the absence of a panic matters. Some scripts need no key, so the signature may be
        // valid.
        let _ = Bitcoin.check_message(chain.network, &address, "text", &signature);
    }
}
