//! The envelope format of sealed (encrypted and authenticated) files. Parsed fields are untrusted
//! until the body is authenticated.
//!
//! `strongroom-seal1` (16 bytes: name and version) ‖ the directory's salt (16) ‖ length of the
//! context (u16) ‖ context ‖ number of slots (u8) ‖ slots ‖ nonce (24) ‖ ciphertext with tag.
//!
//! The body is encrypted with a random per-file data key. Each slot holds that key, wrapped by one
//! key-encryption key, such as one in an HSM: key kind (u8) ‖ key ID (8) ‖ length (u16) ‖ wrapped
//! data key. Integers are big-endian. The context identifies the file's purpose.
//!
//! The body is encrypted with XChaCha20-Poly1305. Its associated data is everything before the
//! nonce, so no slot, context or salt can be changed, added or removed.

use crate::{KekKind, sealed::Salt};

pub(crate) const NAME: &[u8; 16] = b"strongroom-seal1";
/// The limit on slots. A file has two while it is being resealed, and otherwise one.
const MAX_SLOTS: u8 = 4;
/// The length of the nonce and of the cipher's authentication tag.
const MIN_BODY_BYTES: usize = 24 + 16;

/// The data key, encrypted with one key-encryption key.
pub(crate) struct Slot {
    pub(crate) kind: KekKind,
    pub(crate) id: [u8; 8],
    pub(crate) wrapped: Vec<u8>,
}

pub(crate) struct Envelope<'a> {
    /// Everything before the nonce: the associated data of the body.
    pub(crate) head: &'a [u8],
    /// Everything before the slots: the associated data of the encrypted data keys.
    pub(crate) purpose: &'a [u8],
    pub(crate) salt: Salt,
    pub(crate) context: &'a str,
    pub(crate) slots: Vec<Slot>,
    /// The nonce, and the ciphertext with its tag.
    pub(crate) body: &'a [u8],
}

impl<'a> Envelope<'a> {
    /// Parses an envelope, or returns `None` if the bytes are malformed.
    pub(crate) fn parse(bytes: &'a [u8]) -> Option<Self> {
        let rest = bytes.strip_prefix(NAME)?;
        let (salt, rest) = rest.split_first_chunk::<16>()?;
        let (context, rest) = length_prefixed(rest)?;
        let context = std::str::from_utf8(context).ok()?;
        let (purpose, _) = bytes.split_at_checked(bytes.len().checked_sub(rest.len())?)?;
        let (&[count], mut rest) = rest.split_first_chunk::<1>()?;
        if count == 0 || count > MAX_SLOTS {
            return None;
        }
        let mut slots = Vec::with_capacity(usize::from(count));
        for _ in 0..count {
            let (&[code], after) = rest.split_first_chunk::<1>()?;
            let (id, after) = after.split_first_chunk::<8>()?;
            let (wrapped, after) = length_prefixed(after)?;
            slots.push(Slot {
                kind: KekKind::from_code(code)?,
                id: *id,
                wrapped: wrapped.to_vec(),
            });
            rest = after;
        }
        let (head, body) = bytes.split_at_checked(bytes.len().checked_sub(rest.len())?)?;
        let envelope = Self { head, purpose, salt: *salt, context, slots, body };
        (body.len() >= MIN_BODY_BYTES).then_some(envelope)
    }

    /// Encodes the part before the slots. Returns `None` if the context exceeds 65,535 bytes.
    pub(crate) fn purpose(salt: &Salt, context: &str) -> Option<Vec<u8>> {
        let length = u16::try_from(context.len()).ok()?.to_be_bytes();
        Some([NAME.as_slice(), salt, &length, context.as_bytes()].concat())
    }

    /// Encodes the part before the nonce.
    pub(crate) fn head(purpose: Vec<u8>, slots: &[Slot]) -> Option<Vec<u8>> {
        let mut head = purpose;
        head.push(u8::try_from(slots.len()).ok()?);
        for Slot { kind, id, wrapped } in slots {
            head.push(*kind as u8);
            head.extend_from_slice(id);
            head.extend_from_slice(&u16::try_from(wrapped.len()).ok()?.to_be_bytes());
            head.extend_from_slice(wrapped);
        }
        Some(head)
    }
}

/// Reads a length (u16) and that many bytes. Returns these bytes, and the rest.
fn length_prefixed(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_first_chunk::<2>()?;
    rest.split_at_checked(usize::from(u16::from_be_bytes(*length)))
}
