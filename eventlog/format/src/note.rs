//! A signed note (C2SP signed-note): a text and signature lines. Signed checkpoints have this form.
//! [`Note`] doesn't verify the signatures.

use std::fmt;
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::verifier_key::{KeyName, is_name};

/// In bytes. Room for 64 of the largest signatures.
pub const NOTE_LIMIT: usize = 256 * 1024;
pub const SIGNATURES_LIMIT: usize = 64;

/// Every signature line begins with this.
const SIGNATURE_PREFIX: &str = "\u{2014} ";

/// Identifies the key that made a signature: the first four bytes of a hash.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyId(pub [u8; 4]);

impl fmt::Display for KeyId {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:08x}", u32::from_be_bytes(self.0))
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NoteSignature {
    name: String,
    id: KeyId,
    bytes: Vec<u8>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Note {
    text: String,
    signatures: Vec<NoteSignature>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NoteError {
    #[error("a note has at most {NOTE_LIMIT} bytes and {SIGNATURES_LIMIT} signatures")]
    TooLong,
    #[error("a note has no control characters but newlines")]
    Control,
    #[error("a note is a text, an empty line and at least one signature line, each with a newline")]
    Shape,
    #[error("signature line {line}: expected '\u{2014} <name> <base64 of key id and signature>'")]
    Signature {
        /// Counted from 1.
        line: usize,
    },
}

impl NoteSignature {
    /// `bytes` doesn't contain the key id.
    pub(crate) fn new(name: &KeyName, id: KeyId, bytes: Vec<u8>) -> Self {
        Self { name: name.as_str().to_owned(), id, bytes }
    }

    /// The name of the key that is said to have signed.
    pub fn name(&self) -> &str {
        &self.name
    }

    pub const fn id(&self) -> KeyId {
        self.id
    }

    /// The signature without the key id.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Reads signature lines, which are a witness's response. Each ends with a newline.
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

/// Prints the signature line with its newline.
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

    /// The signed text: everything before the empty line, with its last newline.
    pub fn text(&self) -> &str {
        &self.text
    }

    pub fn signatures(&self) -> &[NoteSignature] {
        &self.signatures
    }

    /// Adds a signature line unless the note has it. Doesn't verify it.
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

    /// Accepts only what `Display` prints.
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
