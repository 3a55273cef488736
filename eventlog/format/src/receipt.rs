//! Receipts (C2SP tlog-proof): self-contained proofs that an entry is in the log, for a verifier
//! that doesn't have the log.
//!
//! A receipt holds an entry, its payload (the command and its events), an inclusion proof, and a
//! checkpoint (signed tree head) cosigned by witnesses. [`Receipt::verify`] checks all of them.
//!
//! The `extra` line is the base64 of two lines: the entry and its payload. A receipt can instead
//! disclose a single *element* of the payload, the command or one event. That element then replaces
//! the payload, and is followed by its Merkle path to `payload_root`, one `left HASH` or
//! `right HASH` per line.

use std::fmt;
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::checkpoint::{base64_hash, decimal};
use crate::entry::{ENTRY_LIMIT, Entry, EntryError, PAYLOAD_LIMIT};
use crate::hash::{Digest, leaf_hash};
use crate::note::{NOTE_LIMIT, Note, NoteError};
use crate::payload::{self, Payload, PayloadError, Sibling};
use crate::policy::{WitnessPolicy, WitnessedCheckpoint, WitnessedCheckpointError};
use crate::position::Position;
use crate::tree::{MAX_PROOF_HASHES, ProofError, verify_inclusion};

const HEADER: &str = "c2sp.org/tlog-proof@v1";
/// The maximum size of a receipt in bytes: the base64 of an entry and its payload with their
/// newlines, the checkpoint, and room for the other lines.
pub const RECEIPT_LIMIT: usize =
    (ENTRY_LIMIT + PAYLOAD_LIMIT + 2).div_ceil(3) * 4 + NOTE_LIMIT + 4096;

/// A parsed but unverified receipt. See [`Self::verify`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Receipt {
    extra: Extra,
    /// The entry's leaf index in the log's tree.
    index: u64,
    /// The inclusion proof.
    path: Vec<Digest>,
    checkpoint: Note,
}

/// The decoded `extra` line: an entry, and the part of its payload that the receipt discloses.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Extra {
    entry: Vec<u8>,
    payload_or_element: Vec<u8>,
    /// The Merkle path from the element to the payload's root. Empty if the whole payload is
    /// disclosed.
    siblings: Vec<Sibling>,
}

/// A verified receipt. Only [`Receipt::verify`] creates one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CheckedReceipt {
    entry: Entry,
    elements: Vec<Vec<u8>>,
    is_fully_disclosed: bool,
    checkpoint: WitnessedCheckpoint,
}

/// Why a receipt can't be parsed or built.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ReceiptError {
    /// The receipt exceeds [`RECEIPT_LIMIT`].
    #[error("a receipt may have at most {RECEIPT_LIMIT} bytes")]
    TooLong,
    /// The first line is not the tlog-proof header.
    #[error("the first line of a receipt must be '{HEADER}'")]
    Header,
    /// The `extra` line is malformed, or the entry or payload is too long or contains a newline.
    #[error(
        "the second line of a receipt must be 'extra' and the base64 of an entry and its payload, \
    or of an entry, one payload element and its path to 'payload_root'"
    )]
    Extra,
    /// The `index` line is missing or malformed.
    #[error("the third line of a receipt must be 'index' and a decimal")]
    Index,
    /// The inclusion proof has a malformed hash, or too many hashes.
    #[error(
        "line {line} of the inclusion proof is not 32 bytes in base64, or the proof is too long"
    )]
    Path {
        /// The line number within the proof, starting at 1.
        line: usize,
    },
    /// The blank line after the inclusion proof is missing.
    #[error("an empty line must separate the inclusion proof from the checkpoint")]
    Shape,
    /// The checkpoint is not a well-formed signed note.
    #[error(transparent)]
    Note(#[from] NoteError),
}

/// Why a well-formed receipt failed verification.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UnprovenReceipt {
    /// The checkpoint doesn't satisfy the witness policy.
    #[error("the receipt's checkpoint is not accepted: {0}")]
    Checkpoint(#[from] WitnessedCheckpointError),
    /// The entry is not in canonical form.
    #[error("the receipt's entry is malformed: {0}")]
    Entry(#[from] EntryError),
    /// The proof's index doesn't match the entry's position.
    #[error("the receipt's entry has position {position}, but its proof is for index {index}")]
    Position {
        /// The position stated in the entry.
        position: Position,
        /// The proof's leaf index, which must be the position minus one.
        index: u64,
    },
    /// The payload can't be split into elements.
    #[error("the receipt's payload is malformed: {0}")]
    MalformedPayload(#[from] PayloadError),
    /// The disclosed payload or element doesn't hash to the entry's `payload_root`.
    #[error("the receipt's payload has root {actual}, but its entry commits to {expected}")]
    Payload { expected: Digest, actual: Digest },
    /// The inclusion proof doesn't lead from the entry to the checkpoint's root.
    #[error("the receipt's entry is not in the checkpoint's tree: {0}")]
    Inclusion(#[from] ProofError),
}

impl Receipt {
    /// Assembles a receipt that discloses the whole payload. `index` is the entry's position minus
    /// one, and `path` is its inclusion proof.
    ///
    /// Only sizes and framing are checked here. [`Receipt::verify`] checks that the parts match.
    pub fn new(
        entry: Vec<u8>,
        payload: Vec<u8>,
        index: u64,
        path: Vec<Digest>,
        checkpoint: Note,
    ) -> Result<Self, ReceiptError> {
        let fits_line = |bytes: &[u8], limit| bytes.len() <= limit && !bytes.contains(&b'\n');
        if !fits_line(&entry, ENTRY_LIMIT) || !fits_line(&payload, PAYLOAD_LIMIT) {
            return Err(ReceiptError::Extra);
        }
        if path.len() > MAX_PROOF_HASHES {
            return Err(ReceiptError::Path { line: MAX_PROOF_HASHES + 1 });
        }
        let extra = Extra { entry, payload_or_element: payload, siblings: Vec::new() };
        Ok(Self { extra, index, path, checkpoint })
    }

    /// Returns a receipt that discloses only one payload element: the command (`number` 0) or one
    /// event (from 1).
    ///
    /// Returns `None` if there is no such element, or if this receipt already discloses only a
    /// single element.
    pub fn disclose_only(&self, number: usize) -> Option<Self> {
        if !self.extra.siblings.is_empty() {
            return None;
        }
        let payload = Payload::parse(&self.extra.payload_or_element).ok()?;
        let element = payload.elements().get(number)?.to_vec();
        let siblings = payload.path(number).filter(|siblings| !siblings.is_empty())?;
        let entry = self.extra.entry.clone();
        let extra = Extra { entry, payload_or_element: element, siblings };
        let path = self.path.clone();
        let checkpoint = self.checkpoint.clone();
        Some(Self { extra, index: self.index, path, checkpoint })
    }

    /// Parses a concatenation of one or more receipts.
    pub fn read_all(text: &str) -> Result<Vec<Self>, ReceiptError> {
        let next_header = format!("\n{HEADER}\n");
        let mut receipts = Vec::new();
        let mut rest = text;
        while let Some(end) = rest.find(&next_header) {
            let (receipt, others) = rest.split_at(end + 1);
            receipts.push(receipt.parse()?);
            rest = others;
        }
        receipts.push(rest.parse()?);
        Ok(receipts)
    }

    /// Verifies the log's and the witnesses' signatures, the entry's encoding and position, its
    /// payload, and its inclusion in the checkpoint's tree.
    pub fn verify(&self, policy: &WitnessPolicy) -> Result<CheckedReceipt, UnprovenReceipt> {
        let checkpoint = policy.witnessed_checkpoint(&self.checkpoint)?;
        let Extra { entry: entry_bytes, payload_or_element, siblings } = &self.extra;
        let entry = Entry::parse(entry_bytes)?;
        if entry.position.previous().map(Position::get) != Some(self.index) {
            let position = entry.position;
            let index = self.index;
            return Err(UnprovenReceipt::Position { position, index });
        }
        let is_fully_disclosed = siblings.is_empty();
        let elements = if is_fully_disclosed {
            Payload::parse(payload_or_element)?.elements().to_vec()
        } else {
            vec![payload_or_element.as_slice()]
        };
        let elements_root = payload::root(&elements);
        let root = siblings.iter().fold(elements_root, |node, sibling| sibling.parent(node));
        if root != entry.payload_root {
            return Err(UnprovenReceipt::Payload { expected: entry.payload_root, actual: root });
        }
        verify_inclusion(leaf_hash(entry_bytes), self.index, checkpoint.head(), &self.path)?;
        let elements = elements.into_iter().map(<[u8]>::to_vec).collect();
        Ok(CheckedReceipt { entry, elements, is_fully_disclosed, checkpoint })
    }

    /// Returns the checkpoint without verifying it.
    pub const fn checkpoint(&self) -> &Note {
        &self.checkpoint
    }
}

impl CheckedReceipt {
    /// Returns the proven entry.
    pub const fn entry(&self) -> &Entry {
        &self.entry
    }

    /// Returns the disclosed payload elements: the command and its events in order, or just one of
    /// them.
    pub fn elements(&self) -> &[Vec<u8>] {
        &self.elements
    }

    /// Returns whether the receipt discloses the command and all of its events.
    pub const fn is_fully_disclosed(&self) -> bool {
        self.is_fully_disclosed
    }

    /// Returns the entry's position in the log.
    pub const fn position(&self) -> Position {
        self.entry.position
    }

    /// Returns the checkpoint that includes the entry, with its cosigners.
    pub const fn checkpoint(&self) -> &WitnessedCheckpoint {
        &self.checkpoint
    }
}

impl FromStr for Receipt {
    type Err = ReceiptError;

    /// Accepts only the canonical form that `Display` produces.
    fn from_str(text: &str) -> Result<Self, ReceiptError> {
        if text.len() > RECEIPT_LIMIT {
            return Err(ReceiptError::TooLong);
        }
        let (header, rest) = text.split_once('\n').ok_or(ReceiptError::Header)?;
        if header != HEADER {
            return Err(ReceiptError::Header);
        }
        let (extra, rest) = rest.split_once('\n').ok_or(ReceiptError::Extra)?;
        let Extra { entry, payload_or_element, siblings } =
            parse_extra(extra).ok_or(ReceiptError::Extra)?;
        let (index, mut rest) = rest.split_once('\n').ok_or(ReceiptError::Index)?;
        let index = index.strip_prefix("index ").and_then(decimal).ok_or(ReceiptError::Index)?;
        let mut path = Vec::new();
        loop {
            let (line, after) = rest.split_once('\n').ok_or(ReceiptError::Shape)?;
            rest = after;
            if line.is_empty() {
                break;
            }
            let error = ReceiptError::Path { line: path.len() + 1 };
            if path.len() >= MAX_PROOF_HASHES {
                return Err(error);
            }
            path.push(base64_hash(line).ok_or(error)?);
        }
        let mut receipt = Self::new(entry, payload_or_element, index, path, rest.parse()?)?;
        receipt.extra.siblings = siblings;
        Ok(receipt)
    }
}

fn parse_extra(line: &str) -> Option<Extra> {
    let text = STANDARD.decode(line.strip_prefix("extra ")?).ok()?;
    let mut lines = text.strip_suffix(b"\n")?.split(|byte| *byte == b'\n');
    let entry = lines.next()?.to_vec();
    let payload_or_element = lines.next()?.to_vec();
    Some(Extra {
        entry,
        payload_or_element,
        siblings: lines.map(parse_sibling).collect::<Option<_>>()?,
    })
}

fn parse_sibling(line: &[u8]) -> Option<Sibling> {
    let (side, hash) = str::from_utf8(line).ok()?.split_once(' ')?;
    let hash = base64_hash(hash)?;
    match side {
        "left" => Some(Sibling::Left(hash)),
        "right" => Some(Sibling::Right(hash)),
        _ => None,
    }
}

impl fmt::Display for Receipt {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Extra { entry, payload_or_element, siblings } = &self.extra;
        let mut extra = [entry.as_slice(), b"\n", payload_or_element, b"\n"].concat();
        for sibling in siblings {
            let (side, hash) = match sibling {
                Sibling::Left(hash) => ("left", hash),
                Sibling::Right(hash) => ("right", hash),
            };
            extra.extend(format!("{side} {}\n", STANDARD.encode(hash.as_bytes())).bytes());
        }
        writeln!(out, "{HEADER}\nextra {}\nindex {}", STANDARD.encode(extra), self.index)?;
        for hash in &self.path {
            writeln!(out, "{}", STANDARD.encode(hash.as_bytes()))?;
        }
        write!(out, "\n{}", self.checkpoint)
    }
}
