//! The bytes that a cosigner signs (C2SP tlog-cosignature). Here a cosigner is a witness, or the
//! log itself with its ML-DSA-44 key, and nobody who holds a key of a multisig wallet.

use crate::tree::TreeHead;
use crate::verifier_key::KeyName;

/// Every ML-DSA-44 message begins with these bytes.
const MESSAGE_LABEL: &[u8; 12] = b"subtree/v1\n\0";
/// In POSIX seconds. Like sizes, times must fit into signed 64-bit integers.
const MAX_TIME: u64 = i64::MAX.unsigned_abs();

/// The message for Ed25519 (`cosignature/v1`). `time` is in POSIX seconds, `text` is the
/// checkpoint's text.
pub fn cosignature_v1(time: u64, text: &str) -> Vec<u8> {
    format!("cosignature/v1\ntime {time}\n{text}").into_bytes()
}

/// The message for ML-DSA-44 (`cosigned_message`), which covers the whole tree. `None` if the
/// origin is empty or longer than 255 bytes.
pub fn cosigned_message(
    cosigner: &KeyName,
    time: u64,
    origin: &str,
    head: TreeHead,
) -> Option<Vec<u8>> {
    let mut message = MESSAGE_LABEL.to_vec();
    push_text(&mut message, cosigner.as_str())?;
    message.extend_from_slice(&time.to_be_bytes());
    push_text(&mut message, origin)?;
    // The format also allows subtrees. This one starts at leaf 0, so it is the whole tree.
    message.extend_from_slice(&0_u64.to_be_bytes());
    message.extend_from_slice(&head.size.to_be_bytes());
    message.extend_from_slice(head.root.as_bytes());
    Some(message)
}

/// Adds a text after its length in one byte. `None` if it is empty or too long for that.
fn push_text(message: &mut Vec<u8>, text: &str) -> Option<()> {
    let length = u8::try_from(text.len()).ok().filter(|length| *length > 0)?;
    message.push(length);
    message.extend_from_slice(text.as_bytes());
    Some(())
}

/// Encodes a `timestamped_signature`: a time in POSIX seconds, and the signature.
pub(crate) fn encode_signature(time: u64, signature: &[u8]) -> Vec<u8> {
    [&time.to_be_bytes(), signature].concat()
}

/// Decodes a `timestamped_signature`.
pub(crate) fn decode_signature(bytes: &[u8]) -> Option<(u64, &[u8])> {
    let (time, signature) = bytes.split_first_chunk()?;
    let time = u64::from_be_bytes(*time);
    (time <= MAX_TIME).then_some((time, signature))
}
