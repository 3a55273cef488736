//! A receipt (C2SP tlog-proof): an entry with its payload, and a proof that it is in a log that
//! witnesses cosigned. [`Receipt::verify`] checks all of it.
//!
//! The line `extra` is the base64 of these lines: the entry, and its payload. If the receipt shows
//! only the command or one event, this stands there instead of the payload. Then follow the hashes
//! that lead from it to `payload_root`, each as `left HASH` or `right HASH`.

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
/// In bytes: the base64 of an entry and its payload with their newlines, the checkpoint, and room
/// for the other lines.
pub const RECEIPT_LIMIT: usize =
    (ENTRY_LIMIT + PAYLOAD_LIMIT + 2).div_ceil(3) * 4 + NOTE_LIMIT + 4096;

/// An unverified receipt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Receipt {
    extra: Extra,
    index: u64,
    path: Vec<Digest>,
    checkpoint: Note,
}

/// The content of the line `extra`: an entry, and as much of its payload as the receipt shows.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Extra {
    entry: Vec<u8>,
    payload_or_element: Vec<u8>,
    /// The hashes that lead from the element to the payload's root. Empty if the receipt shows the
    /// whole payload.
    siblings: Vec<Sibling>,
}

/// A verified receipt. Only [`Receipt::verify`] creates one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CheckedReceipt {
    entry: Entry,
    elements: Vec<Vec<u8>>,
    is_whole: bool,
    checkpoint: WitnessedCheckpoint,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ReceiptError {
    #[error("a receipt has at most {RECEIPT_LIMIT} bytes")]
    TooLong,
    #[error("the first line of a receipt is '{HEADER}'")]
    Header,
    #[error(
        "the second line of a receipt is 'extra' and the base64 of an entry and its payload, or of \
         one element of it and the hashes that lead to 'payload_root'"
    )]
    Extra,
    #[error("the third line of a receipt is 'index' and a decimal")]
    Index,
    #[error("line {line} of the inclusion proof is not the base64 of 32 bytes, or one too many")]
    Path {
        /// Counted from 1.
        line: usize,
    },
    #[error("an empty line stands between the inclusion proof and the checkpoint")]
    Shape,
    #[error(transparent)]
    Note(#[from] NoteError),
}

/// What is wrong with a receipt.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UnprovenReceipt {
    #[error("the receipt's checkpoint does not count: {0}")]
    Checkpoint(#[from] WitnessedCheckpointError),
    #[error("the receipt's entry is malformed: {0}")]
    Entry(#[from] EntryError),
    #[error("the receipt's entry has the position {position}, its proof is of index {index}")]
    Position {
        position: Position,
        /// Must be the position minus one.
        index: u64,
    },
    #[error("the receipt's payload is malformed: {0}")]
    MalformedPayload(#[from] PayloadError),
    #[error("the receipt's payload has root {actual}, its entry says {expected}")]
    Payload { expected: Digest, actual: Digest },
    #[error("the receipt's entry is not in the checkpoint's tree: {0}")]
    Inclusion(#[from] ProofError),
}

impl Receipt {
    /// `index` is the entry's position minus one. [`Receipt::verify`] checks whether the parts
    /// match.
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

    /// The same receipt, but of the payload it shows only the command (`number` 0) or one event
    /// (from 1). `None` if this receipt doesn't show it together with others.
    pub fn showing_only(&self, number: usize) -> Option<Self> {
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

    /// Reads a file with one receipt after the other.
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

    /// Checks the signatures of log and witnesses, the entry and its position, its payload, and
    /// that it is in the tree.
    pub fn verify(&self, policy: &WitnessPolicy) -> Result<CheckedReceipt, UnprovenReceipt> {
        let checkpoint = policy.witnessed_checkpoint(&self.checkpoint)?;
        let Extra { entry: entry_bytes, payload_or_element, siblings } = &self.extra;
        let entry = Entry::parse(entry_bytes)?;
        if entry.position.previous().map(Position::get) != Some(self.index) {
            let position = entry.position;
            let index = self.index;
            return Err(UnprovenReceipt::Position { position, index });
        }
        let is_whole = siblings.is_empty();
        let elements = if is_whole {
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
        Ok(CheckedReceipt { entry, elements, is_whole, checkpoint })
    }

    /// Unverified.
    pub const fn checkpoint(&self) -> &Note {
        &self.checkpoint
    }
}

impl CheckedReceipt {
    pub const fn entry(&self) -> &Entry {
        &self.entry
    }

    /// The command and its events, in order, or only one of them.
    pub fn elements(&self) -> &[Vec<u8>] {
        &self.elements
    }

    /// Whether the receipt shows the command with all its events.
    pub const fn is_whole(&self) -> bool {
        self.is_whole
    }

    pub const fn position(&self) -> Position {
        self.entry.position
    }

    /// The checkpoint that covers the entry, with its cosigners.
    pub const fn checkpoint(&self) -> &WitnessedCheckpoint {
        &self.checkpoint
    }
}

impl FromStr for Receipt {
    type Err = ReceiptError;

    /// Accepts only what `Display` prints.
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
