//! Fuzz harness for the wire format of threshold ECDSA (DKLs23): only the canonical encoding of a
//! message or share may decode. Also provides the structure-aware mutator that [`super::rounds`]
//! uses to fuzz the protocol itself.

use dkls23_secp256k1::{
    Party, PublicKeyPackage,
    protocols::signing::{TransmitPhase1to2, TransmitPhase2to3},
};
use k256_of_dkls23::Secp256k1;
use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;
use strongroom_signer::threshold::RoundError;

#[allow(
    dead_code,
    unreachable_pub,
    reason = "the fuzzer compiles a private decoder of the signer a second time, and not all of it is used here"
)]
#[path = "../../../../signer/src/dkls/wire.rs"]
mod wire;

/// The claimed sender. A decoding error must blame this participant and no other.
const SENDER: u16 = 7;

/// Returns whether `bytes` decode as a `T`. If they do, the value must re-encode to the same bytes.
fn accepts<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> bool {
    match wire::decode::<T>(bytes, SENDER) {
        Ok(value) => {
            assert_eq!(wire::encode(&value).unwrap(), bytes);
            assert_eq!(wire::encode_secret(&value).unwrap().expose(), bytes);
            true
        }
        Err(error) => {
            assert_eq!(error, RoundError::Malformed(SENDER));
            false
        }
    }
}

/// Tries the input as every message type and as a stored share.
pub(super) fn read(bytes: &[u8]) -> bool {
    [
        accepts::<wire::Contribution>(bytes),
        accepts::<wire::Round1Message>(bytes),
        accepts::<wire::Commitments>(bytes),
        accepts::<wire::SeedCommitment>(bytes),
        accepts::<wire::Openings>(bytes),
        accepts::<wire::Round3Message>(bytes),
        accepts::<Vec<TransmitPhase1to2>>(bytes),
        accepts::<Vec<TransmitPhase2to3<Secp256k1>>>(bytes),
        accepts::<(Party, PublicKeyPackage)>(bytes),
    ]
    .contains(&true)
}

/// Mutates one field of a message, so that it still decodes and reaches the protocol's checks.
/// `change` is an operation byte, an operand byte, and the path to the field.
pub(super) fn with_changed_field(message: &[u8], change: &[u8]) -> Option<Vec<u8>> {
    changed::<wire::Round3Message>(message, change)
        .or_else(|| changed::<Vec<TransmitPhase1to2>>(message, change))
        .or_else(|| changed::<Vec<TransmitPhase2to3<Secp256k1>>>(message, change))
        .or_else(|| changed::<wire::Openings>(message, change))
        .or_else(|| changed::<wire::SeedCommitment>(message, change))
        .or_else(|| changed::<wire::Commitments>(message, change))
        .or_else(|| changed::<wire::Round1Message>(message, change))
}

/// Decodes `message` as a `T`, mutates it as a JSON tree, and re-encodes it.
fn changed<T: Serialize + DeserializeOwned>(message: &[u8], change: &[u8]) -> Option<Vec<u8>> {
    let [how, operand, path @ ..] = change else { return None };
    let mut tree = serde_json::to_value(wire::decode::<T>(message, SENDER).ok()?).unwrap();
    change_field(field_at(&mut tree, path), *how, *operand);
    // Some types borrow their strings, so they deserialize from JSON bytes but not from a `Value`.
    let changed: T = serde_json::from_slice(&serde_json::to_vec(&tree).unwrap()).ok()?;
    wire::encode(&changed).ok()
}

/// Walks the tree. Each byte of `path` selects a struct field or a list element, wrapping around.
fn field_at<'a>(tree: &'a mut Value, path: &[u8]) -> &'a mut Value {
    let Some((step, rest)) = path.split_first() else { return tree };
    let step = usize::from(*step);
    if let Some(length) = tree.as_array().map(Vec::len).filter(|length| *length > 0) {
        return field_at(&mut tree[step % length], rest);
    }
    let name = tree.as_object().and_then(|fields| fields.keys().cycle().nth(step).cloned());
    match name {
        Some(name) => field_at(&mut tree[name], rest),
        None => tree,
    }
}

/// Applies the mutation selected by `how` and the field's type. Scalars and points are hex strings.
fn change_field(field: &mut Value, how: u8, operand: u8) {
    let index = usize::from(operand);
    match (field, how % 4) {
        (Value::Array(list), 0) => list.truncate(index),
        (Value::Array(list), 1) => drop(list.pop()),
        (Value::Array(list), 2) => list.extend(list.get(index).cloned()),
        (Value::Array(list), _) => list.reverse(),
        // The scalar 0 and the two encodings of the point at infinity.
        (Value::String(digits), 0) => *digits = "0".repeat(digits.len()),
        (Value::String(digits), 1) => "00".clone_into(digits),
        // A different scalar or point. A point's first byte encodes the parity of its y coordinate.
        (Value::String(digits), 2) => {
            *digits = format!("{operand:02X}{}", digits.get(2..).unwrap_or(""));
        }
        (Value::String(digits), _) => {
            *digits = format!("{}{operand:062X}", &digits[..digits.len().saturating_sub(62)]);
        }
        (Value::Bool(flag), _) => *flag = !*flag,
        (number @ Value::Number(_), _) => *number = operand.into(),
        (optional, _) => *optional = Value::Null,
    }
}
