//! The payload of a log entry: a JSON array of a command followed by the events that it produced.
//!
//! The entry commits to the root of a Merkle tree over the stored bytes of the array's elements. A
//! [`crate::Receipt`] can therefore prove one event without disclosing the others.

use crate::hash::{Digest, leaf_hash, node_hash};
use crate::tree::TreeHead;

/// The initial capacity of the element list, which few payloads exceed.
const USUAL_ELEMENTS: usize = 8;

/// A payload split into the raw bytes of its elements.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Payload<'a>(Vec<&'a [u8]>);

/// A payload is not a non-empty JSON array.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("byte {offset} of the payload: expected {expected}")]
pub struct PayloadError {
    /// The zero-based byte offset of the problem.
    pub offset: usize,
    /// A description of what should be at that offset.
    pub expected: &'static str,
}

impl<'a> Payload<'a> {
    /// Splits a compact JSON array into its elements. The elements are not validated; that is left
    /// to the code that decodes them.
    ///
    /// Splitting is injective: two different payloads never yield the same elements, or both would
    /// match the same entry.
    pub fn parse(bytes: &'a [u8]) -> Result<Self, PayloadError> {
        let expect = |offset, expected| PayloadError { offset, expected };
        let content = bytes.strip_prefix(b"[").ok_or_else(|| expect(0, "["))?;
        let end = bytes.len().saturating_sub(1);
        let content = content.strip_suffix(b"]").ok_or_else(|| expect(end, "]"))?;
        let mut elements = Vec::with_capacity(USUAL_ELEMENTS);
        let mut start = 0;
        let mut depth = 0_usize;
        let mut offset = 0;
        while let Some(byte) = content.get(offset) {
            match byte {
                b'"' => {
                    let closing = closing_quote(content, offset);
                    offset = closing.ok_or_else(|| expect(end, "the end of an element"))?;
                }
                b'[' | b'{' => depth += 1,
                b']' | b'}' => {
                    depth = depth.checked_sub(1).ok_or_else(|| expect(offset + 1, "an element"))?;
                }
                b',' if depth == 0 => {
                    elements.push(element(content, start, offset)?);
                    start = offset + 1;
                }
                _ => {}
            }
            offset += 1;
        }
        if depth > 0 {
            return Err(expect(end, "the end of an element"));
        }
        elements.push(element(content, start, content.len())?);
        Ok(Self(elements))
    }

    /// Returns the elements, of which there is at least one.
    pub fn elements(&self) -> &[&'a [u8]] {
        &self.0
    }

    /// Returns the root of the Merkle tree whose leaves are the elements (RFC 6962, section 2.1).
    pub fn root(&self) -> Digest {
        root(&self.0)
    }

    /// Returns the Merkle path from the element at `index` up to the root, or `None` if `index` is
    /// out of range.
    pub(crate) fn path(&self, mut index: usize) -> Option<Vec<Sibling>> {
        self.0.get(index)?;
        let mut elements = self.0.as_slice();
        let mut path = Vec::new();
        while elements.len() > 1 {
            let (left, right) = split(elements);
            if index < left.len() {
                path.push(Sibling::Right(root(right)));
                elements = left;
            } else {
                path.push(Sibling::Left(root(left)));
                elements = right;
                index -= left.len();
            }
        }
        path.reverse();
        Some(path)
    }
}

/// Computes the RFC 6962 Merkle tree hash of `elements`.
pub(crate) fn root(elements: &[&[u8]]) -> Digest {
    match elements {
        [] => TreeHead::EMPTY.root,
        [element] => leaf_hash(element),
        _ => {
            let (left, right) = split(elements);
            node_hash(root(left), root(right))
        }
    }
}

/// Splits at the largest power of two below the length, as RFC 6962 specifies.
fn split<T>(elements: &[T]) -> (&[T], &[T]) {
    elements.split_at(elements.len().next_power_of_two() / 2)
}

/// One step of a Merkle path: the sibling's hash, and the side it is on.
///
/// Other Merkle proofs derive the sides from an index and a tree size. An entry doesn't commit to
/// its payload's element count, so here those numbers could be false.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sibling {
    Left(Digest),
    Right(Digest),
}

impl Sibling {
    /// Returns the hash of the parent of `node` and this sibling.
    pub(crate) fn parent(self, node: Digest) -> Digest {
        match self {
            Self::Left(left) => node_hash(left, node),
            Self::Right(right) => node_hash(node, right),
        }
    }
}

/// Returns the offset of the quote that closes the JSON string starting at `opening`.
fn closing_quote(content: &[u8], opening: usize) -> Option<usize> {
    let mut offset = opening + 1;
    loop {
        offset += find_quote_or_backslash(content.get(offset..)?)?;
        if content.get(offset) == Some(&b'"') {
            return Some(offset);
        }
        // Skip the backslash and the escaped character, which can't close the string.
        offset += 2;
    }
}

/// Returns the offset of the first quote or backslash. Scans eight bytes at a time, because most of
/// a payload is strings.
fn find_quote_or_backslash(bytes: &[u8]) -> Option<usize> {
    let repeated = |byte| u64::from_le_bytes([byte; 8]);
    // Sets the high bit of the first zero byte, and no bit before it (Hacker's Delight, section
    // 6-1).
    let mark_zero = |word: u64| word.wrapping_sub(repeated(1)) & !word & repeated(0x80);
    let (words, rest) = bytes.as_chunks();
    for (index, word) in words.iter().enumerate() {
        let word = u64::from_le_bytes(*word);
        let marks = mark_zero(word ^ repeated(b'"')) | mark_zero(word ^ repeated(b'\\'));
        if marks != 0 {
            return Some(index * 8 + usize::try_from(marks.trailing_zeros() / 8).ok()?);
        }
    }
    Some(words.len() * 8 + rest.iter().position(|byte| matches!(byte, b'"' | b'\\'))?)
}

fn element(content: &[u8], start: usize, end: usize) -> Result<&[u8], PayloadError> {
    let element = content.get(start..end).filter(|element| !element.is_empty());
    element.ok_or(PayloadError { offset: start + 1, expected: "an element" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn elements_are_found_whatever_they_contain() {
        let text = r#"[{"a":"],\\"},["b\",","{",[1,2]],3]"#;
        let payload = Payload::parse(text.as_bytes()).unwrap();
        let elements = payload.elements().iter().map(|element| str::from_utf8(element).unwrap());
        let expected = [r#"{"a":"],\\"}"#, r#"["b\",","{",[1,2]]"#, "3"];
        assert_eq!(elements.collect::<Vec<_>>(), expected);
    }

    #[test]
    fn quotes_and_backslashes_are_found_among_any_bytes() {
        for filler in 0..=u8::MAX {
            for wanted in *b"\"\\#" {
                for offset in 0..19 {
                    let mut bytes = [filler; 19];
                    bytes[offset] = wanted;
                    let expected = bytes.iter().position(|byte| matches!(byte, b'"' | b'\\'));
                    assert_eq!(find_quote_or_backslash(&bytes), expected, "{bytes:?}");
                }
            }
        }
    }

    #[test]
    fn a_payload_that_is_no_array_is_refused() {
        for text in [
            "", "[", "]", "[]", "{}", "[1,]", "[,1]", "[1}", "[1]]", "[[1]", "[\"]", "[1] ",
            "[\"\\\"]",
        ] {
            assert!(Payload::parse(text.as_bytes()).is_err(), "{text}");
        }
    }

    #[test]
    fn the_root_of_one_element_is_its_leaf() {
        let payload = Payload::parse(b"[1]").unwrap();
        assert_eq!(payload.root(), leaf_hash(b"1"));
    }
    #[test]
    fn each_element_leads_to_the_root() {
        for count in 1..=20 {
            let text = format!("[{}]", vec!["1"; count].join(","));
            let payload = Payload::parse(text.as_bytes()).unwrap();
            for index in 0..count {
                let path = payload.path(index).unwrap();
                let root = path.iter().fold(leaf_hash(b"1"), |node, sibling| sibling.parent(node));
                assert_eq!(root, payload.root(), "element {index} of {count}");
            }
            assert_eq!(payload.path(count), None);
        }
    }
}
