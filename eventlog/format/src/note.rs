//! Signed notes (C2SP signed-note): a text, a blank line, and one line per signature. This is the
//! envelope of a signed checkpoint.
//!
//! This module only parses and formats notes. [`crate::LogVerifier`] and [`crate::WitnessPolicy`]
//! verify their signatures.

use std::fmt;
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::verifier_key::{KeyName, is_name};

/// The maximum size of a note in bytes, enough for 64 signatures of the largest type.
pub const NOTE_LIMIT: usize = 256 * 1024;
/// The maximum number of signature lines in a note.
pub const SIGNATURES_LIMIT: usize = 64;

/// The em dash and space that start every signature line.
const SIGNATURE_PREFIX: &str = "\u{2014} ";

/// Identifies the key that made a signature: the first four bytes of a hash of the key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyId(pub [u8; 4]);

impl fmt::Display for KeyId {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:08x}", u32::from_be_bytes(self.0))
    }
}

/// One unverified signature line of a [`Note`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NoteSignature {
    name: String,
    id: KeyId,
    bytes: Vec<u8>,
}

/// A text with signature lines, none of which has been verified.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Note {
    text: String,
    signatures: Vec<NoteSignature>,
}

/// Why a note can't be parsed or extended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NoteError {
    /// The note exceeds [`NOTE_LIMIT`] or [`SIGNATURES_LIMIT`].
    #[error("a note may have at most {NOTE_LIMIT} bytes and {SIGNATURES_LIMIT} signatures")]
    TooLong,
    /// The note contains a control character other than a newline.
    #[error("a note must not contain control characters other than newlines")]
    Control,
    /// The blank line, the signatures or the final newline is missing.
    #[error(
        "a note must consist of a text, an empty line and at least one signature line, each \
    ending in a newline"
    )]
    Shape,
    /// A signature line is malformed.
    #[error("signature line {line}: expected '\u{2014} <name> <base64 of key id and signature>'")]
    Signature {
        /// The number of the line among the signature lines, starting at 1.
        line: usize,
    },
}

impl NoteSignature {
    /// `bytes` is the signature alone, without the key ID prefix.
    pub(crate) fn new(name: &KeyName, id: KeyId, bytes: Vec<u8>) -> Self {
        Self { name: name.as_str().to_owned(), id, bytes }
    }

    /// Returns the name of the key that the signature is attributed to.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the ID of the key that the signature is attributed to.
    pub const fn id(&self) -> KeyId {
        self.id
    }

    /// Returns the signature without the key ID prefix.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Parses newline-terminated signature lines, such as the body of a witness's response.
    pub fn parse_lines(text: &str) -> Result<Vec<Self>, NoteError> {
        if text.len() > NOTE_LIMIT {
            return Err(NoteError::TooLong);
        }
        let lines = text.strip_suffix('\n').ok_or(NoteError::Shape)?.split('\n');
        let mut signatures = Vec::new();
        for (line, number) in lines.zip(1..) {
            if number > SIGNATURES_LIMIT {
                return Err(NoteError::TooLong);
            }
            signatures.push(Self::parse(line).ok_or(NoteError::Signature { line: number })?);
        }
        Ok(signatures)
    }

    fn parse(line: &str) -> Option<Self> {
        let (name, signature) = line.strip_prefix(SIGNATURE_PREFIX)?.split_once(' ')?;
        let decoded = STANDARD.decode(signature).ok()?;
        let (id, bytes) = decoded.split_first_chunk()?;
        let is_valid = is_name(name) && !bytes.is_empty();
        is_valid.then(|| Self { name: name.to_owned(), id: KeyId(*id), bytes: bytes.to_vec() })
    }
}

/// Formats the signature line, including its trailing newline.
impl fmt::Display for NoteSignature {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let signature = STANDARD.encode([&self.id.0, self.bytes.as_slice()].concat());
        writeln!(out, "{SIGNATURE_PREFIX}{} {signature}", self.name)
    }
}

impl Note {
    /// `text` must end with a newline.
    pub(crate) const fn new(text: String, signatures: Vec<NoteSignature>) -> Self {
        Self { text, signatures }
    }

    /// Returns the signed text: everything before the blank line, including its final newline.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Returns the signature lines in order.
    pub fn signatures(&self) -> &[NoteSignature] {
        &self.signatures
    }

    /// Appends a signature without verifying it, unless an identical one is present.
    ///
    /// # Errors
    ///
    /// [`NoteError::TooLong`] if the note already has [`SIGNATURES_LIMIT`] signatures.
    pub fn add(&mut self, signature: NoteSignature) -> Result<(), NoteError> {
        if self.signatures.contains(&signature) {
            return Ok(());
        }
        if self.signatures.len() >= SIGNATURES_LIMIT {
            return Err(NoteError::TooLong);
        }
        self.signatures.push(signature);
        Ok(())
    }
}

impl FromStr for Note {
    type Err = NoteError;

    /// Accepts only the canonical form that `Display` produces.
    fn from_str(note: &str) -> Result<Self, NoteError> {
        if note.len() > NOTE_LIMIT {
            return Err(NoteError::TooLong);
        }
        if note.contains(|c: char| c < ' ' && c != '\n') {
            return Err(NoteError::Control);
        }
        let (text, lines) = note.rsplit_once("\n\n").ok_or(NoteError::Shape)?;
        if lines.is_empty() {
            return Err(NoteError::Shape);
        }
        Ok(Self { text: format!("{text}\n"), signatures: NoteSignature::parse_lines(lines)? })
    }
}

impl fmt::Display for Note {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(out, "{}", self.text)?;
        self.signatures.iter().try_for_each(|signature| signature.fmt(out))
    }
}
