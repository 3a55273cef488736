//! The messages that are signed to cosign a checkpoint (C2SP tlog-cosignature).
//!
//! Here a *cosigner* is a witness, which attests that the log has only been appended to, or the log
//! itself when it signs with its ML-DSA-44 key. It is unrelated to the cosigners of a multisig
//! wallet.

use crate::tree::TreeHead;
use crate::verifier_key::KeyName;

/// The domain separator that starts every ML-DSA-44 message.
const MESSAGE_LABEL: &[u8; 12] = b"subtree/v1\n\0";
/// The latest valid time, in POSIX seconds. Like sizes, times must fit in a signed 64-bit integer.
const MAX_TIME: u64 = i64::MAX.unsigned_abs();

/// Returns the message for an Ed25519 cosignature (`cosignature/v1`). `time` is in POSIX seconds,
/// and `text` is the checkpoint body.
pub fn cosignature_v1(time: u64, text: &str) -> Vec<u8> {
    format!("cosignature/v1\ntime {time}\n{text}").into_bytes()
}

/// Returns the message for an ML-DSA-44 cosignature (`cosigned_message`) over the whole tree, or
/// `None` if `origin` is empty or longer than 255 bytes.
pub fn cosigned_message(
    cosigner: &KeyName,
    time: u64,
    origin: &str,
    head: TreeHead,
) -> Option<Vec<u8>> {
    let mut message = MESSAGE_LABEL.to_vec();
    message.extend(length_prefixed(cosigner.as_str())?);
    message.extend_from_slice(&time.to_be_bytes());
    message.extend(length_prefixed(origin)?);
    // The format also allows subtrees. A start index of 0 denotes the whole tree.
    message.extend_from_slice(&0_u64.to_be_bytes());
    message.extend_from_slice(&head.size.to_be_bytes());
    message.extend_from_slice(head.root.as_bytes());
    Some(message)
}

/// Encodes a string with a one-byte length prefix. Returns `None` if it is empty or too long.
fn length_prefixed(text: &str) -> Option<Vec<u8>> {
    let length = u8::try_from(text.len()).ok().filter(|length| *length > 0)?;
    Some([[length].as_slice(), text.as_bytes()].concat())
}

/// Encodes a `timestamped_signature`: the big-endian time in POSIX seconds, then the signature.
pub(crate) fn encode_signature(time: u64, signature: &[u8]) -> Vec<u8> {
    [&time.to_be_bytes(), signature].concat()
}

/// Splits a `timestamped_signature` into time and signature. Returns `None` if it is too short or
/// the time is out of range.
pub(crate) fn decode_signature(bytes: &[u8]) -> Option<(u64, &[u8])> {
    let (time, signature) = bytes.split_first_chunk()?;
    let time = u64::from_be_bytes(*time);
    (time <= MAX_TIME).then_some((time, signature))
}
