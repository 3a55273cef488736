//! Message signing and verification for the Bitcoin family, which prove control of an address.
//!
//! Uses the "Simple" format of BIP 322: the key signs a virtual transaction that commits to the
//! message and is invalid on every chain. Bitcoin Cash uses the legacy format (BIP 137) in
//! `cash.rs`, which is also accepted for verification on the other networks.

use super::{Bitcoin, Chain, Destination, SECP, cash, multisig};
use crate::{
    Message, MessageScheme, Sender, SigningPayload, TransactionError, family::bad, key_address,
};
use bitcoin::{
    Amount as Sats, OutPoint, ScriptBuf, Sequence, Transaction, TxIn, TxOut, Witness,
    absolute::LockTime,
    base64::prelude::{BASE64_STANDARD, Engine as _},
    consensus::encode,
    hashes::Hash as _,
    opcodes::all as op,
    script::Builder,
    sighash::{EcdsaSighashType, Prevouts, SighashCache, TapSighashType},
    transaction::Version,
};
use miniscript::{Interpreter, interpreter::KeySigPair};
use std::slice;
use strongroom_domain::{Address, Digest, Network, key::KeyScheme};

/// The prefix of a BIP 322 "Simple" signature.
const SIMPLE_PREFIX: &str = "smp";

/// The maximum length of an encoded signature, which bounds the scripts that are interpreted. It
/// leaves room for a multisig wallet with ten cosigners.
const MAX_SIGNATURE: usize = 4_000;

impl MessageScheme for Bitcoin {
    fn message(&self, sender: Sender<'_>, text: &str) -> Result<Message, TransactionError> {
        let chain = Chain::for_network(sender.network)?;
        let address = if chain.cash {
            cash::message_address(chain, sender)?
        } else {
            key_address(sender.key, sender.network, sender.from).map_err(bad)?
        };
        let hash = match sender.key.plan.protocol.scheme() {
            _ if chain.cash => cash::message_hash(text),
            KeyScheme::Threshold | KeyScheme::SingleKey => {
                key_path_hash(script(chain, &address)?, text)?
            }
            KeyScheme::Multisig => {
                // Every cosigner signs the same hash.
                let payloads = multisig::UnsignedTx::for_message(sender, text)?.payloads(0);
                payloads.first().ok_or_else(|| bad("the wallet has no cosigners"))?.digest
            }
        };
        let sign = SigningPayload::from_hash(Some(sender.from), hash);
        Ok(Message { address, exported_text: text.to_owned(), sign })
    }

    fn candidate_encodings(
        &self,
        sender: Sender<'_>,
        _: &str,
        signature: &[u8; 64],
    ) -> Vec<String> {
        if Chain::for_network(sender.network).is_ok_and(|chain| chain.cash) {
            cash::message_signatures(signature)
        } else {
            vec![encode_witness(&Witness::from_slice(&[signature]))]
        }
    }

    fn is_signed(&self, network: Network, address: &Address, text: &str, signature: &str) -> bool {
        let Ok(chain) = Chain::for_network(network) else { return false };
        let is_simple = |script| verify_simple(script, text, signature);
        // Few clients' wallets support BIP 322, so the older BIP 137 format is accepted too.
        cash::verifies_message(chain, address, text, signature)
            || (!chain.cash && script(chain, address).is_ok_and(is_simple))
    }

    fn message_standard(&self) -> &'static str {
        "BIP 322 or BIP 137"
    }
}

fn script(chain: &Chain, address: &Address) -> Result<ScriptBuf, TransactionError> {
    Ok(Destination::parse(chain, address.as_str()).map_err(bad)?.script())
}

/// Returns BIP 322's `to_sign` transaction for a message, and the output of `to_spend` that it
/// spends. No block can contain `to_spend`: its only input has a null outpoint, but doesn't start
/// with the block height as a coinbase must (BIP 34).
pub(super) fn to_sign(challenge: ScriptBuf, text: &str) -> (Transaction, TxOut) {
    // A tagged hash (BIP 340).
    let tag = Digest::sha256(b"BIP0322-signed-message").0;
    let hash = Digest::sha256(&[tag.as_slice(), &tag, text.as_bytes()].concat()).0;
    let input_script =
        Builder::new().push_opcode(op::OP_PUSHBYTES_0).push_slice(hash).into_script();
    let spent = TxOut { value: Sats::ZERO, script_pubkey: challenge };
    let to_spend = transaction(OutPoint::null(), input_script, spent.clone());
    let no_payment = Builder::new().push_opcode(op::OP_RETURN).into_script();
    let paid = TxOut { value: Sats::ZERO, script_pubkey: no_payment };
    (transaction(OutPoint::new(to_spend.compute_txid(), 0), ScriptBuf::new(), paid), spent)
}

fn transaction(previous_output: OutPoint, script_sig: ScriptBuf, output: TxOut) -> Transaction {
    let sequence = Sequence::ZERO;
    let witness = Witness::new();
    Transaction {
        version: Version(0),
        lock_time: LockTime::ZERO,
        input: vec![TxIn { previous_output, script_sig, sequence, witness }],
        output: vec![output],
    }
}

/// Returns the Taproot key-path signature hash of `to_sign`.
fn key_path_hash(challenge: ScriptBuf, text: &str) -> Result<[u8; 32], TransactionError> {
    let (transaction, spent) = to_sign(challenge, text);
    let prevouts = Prevouts::All(slice::from_ref(&spent));
    let mut cache = SighashCache::new(&transaction);
    let hash = cache.taproot_key_spend_signature_hash(0, &prevouts, TapSighashType::Default);
    Ok(hash.map_err(bad)?.to_byte_array())
}

/// Encodes the witness of `to_sign` as a "Simple" signature.
pub(super) fn encode_witness(witness: &Witness) -> String {
    format!("{SIMPLE_PREFIX}{}", BASE64_STANDARD.encode(encode::serialize(witness)))
}

/// Verifies a "Simple" signature. Returns `true` only if it is a witness with which `to_sign` can
/// spend the script `challenge`.
fn verify_simple(challenge: ScriptBuf, text: &str, signature: &str) -> bool {
    if signature.len() > MAX_SIGNATURE {
        return false;
    }
    // Software that predates version 1 of the BIP omits the prefix.
    let encoded = signature.strip_prefix(SIMPLE_PREFIX).unwrap_or(signature);
    let Ok(bytes) = BASE64_STANDARD.decode(encoded) else { return false };
    let Ok(witness) = encode::deserialize::<Witness>(&bytes) else { return false };
    let (transaction, spent) = to_sign(challenge, text);
    let empty = ScriptBuf::new();
    let prevouts = Prevouts::All(slice::from_ref(&spent));
    let challenge = &spent.script_pubkey;
    let sequence = Sequence::ZERO;
    let Ok(interpreter) =
        Interpreter::from_txdata(challenge, &empty, &witness, sequence, LockTime::ZERO)
    else {
        return false;
    };
    let is_valid = |signed: &KeySigPair| {
        has_sighash_all(signed)
            && interpreter.verify_sig(&*SECP, &transaction, 0, &prevouts, signed)
    };
    let mut conditions = interpreter.iter_custom(Box::new(is_valid));
    conditions.all(|condition| condition.is_ok())
}

/// BIP 322, "Verification Process": signatures must have the sighash type `ALL`, or on Taproot the
/// default.
fn has_sighash_all(signed: &KeySigPair) -> bool {
    match signed {
        KeySigPair::Ecdsa(_, signature) => signature.sighash_type == EcdsaSighashType::All,
        KeySigPair::Schnorr(_, signature) => {
            matches!(signature.sighash_type, TapSighashType::Default | TapSighashType::All)
        }
    }
}
