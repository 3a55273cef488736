//! The subset of the Protocol Buffers wire format that Tron transactions need: varints and
//! length-delimited fields.
//!
//! A field's *tag* is its field number times 8 plus its wire type, which is 0 for a varint and 2
//! for a length-delimited field.

/// Encodes the fields of a message in the order of the calls.
#[derive(Default)]
pub(super) struct Writer(pub(super) Vec<u8>);

impl Writer {
    /// Appends a varint field. Omits a zero, because nodes would drop it when they re-encode the
    /// transaction, which would change the txid.
    pub(super) fn number(mut self, tag: u64, number: u64) -> Self {
        if number != 0 {
            self.varint(tag);
            self.varint(number);
        }
        self
    }

    /// Appends a length-delimited field.
    pub(super) fn bytes(mut self, tag: u64, bytes: &[u8]) -> Self {
        self.varint(tag);
        self.varint(u64::try_from(bytes.len()).unwrap_or(u64::MAX));
        self.0.extend(bytes);
        self
    }

    /// Appends a varint: seven bits per byte, least significant first, with the high bit set if
    /// more bytes follow.
    fn varint(&mut self, mut number: u64) {
        loop {
            let [low, ..] = number.to_le_bytes();
            number >>= 7;
            if number == 0 {
                self.0.push(low);
                return;
            }
            self.0.push(low | 0x80);
        }
    }
}

/// Decodes the fields of a message in a known order. It accepts non-canonical encodings, so callers
/// must re-encode the result with [`Writer`] and compare.
pub(super) struct Reader<'a>(pub(super) &'a [u8]);

impl<'a> Reader<'a> {
    /// Reads a varint field. Returns `None` if the next field has a different tag or is malformed.
    pub(super) fn number(&mut self, tag: u64) -> Option<u64> {
        let actual_tag = self.varint()?;
        if actual_tag == tag { self.varint() } else { None }
    }

    /// Reads a length-delimited field. Returns `None` if the next field has a different tag or is
    /// malformed.
    pub(super) fn bytes(&mut self, tag: u64) -> Option<&'a [u8]> {
        let length = usize::try_from(self.number(tag)?).ok()?;
        let (taken, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(taken)
    }

    fn varint(&mut self) -> Option<u64> {
        let mut number = 0;
        for shift in (0..u64::BITS).step_by(7) {
            let (byte, rest) = self.0.split_first()?;
            self.0 = rest;
            number |= u64::from(byte & 0x7f).checked_shl(shift)?;
            if byte & 0x80 == 0 {
                return Some(number);
            }
        }
        None
    }
}
