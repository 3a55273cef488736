//! Decodes gzip response bodies (RFC 1952). Blocks, receipts and traces are repetitive JSON, which
//! compresses well.

use crc::{CRC_32_ISO_HDLC, Crc};
use miniz_oxide::inflate::{TINFLStatus, decompress_to_vec_with_limit};

static CHECKSUM: Crc<u32> = Crc::<u32>::new(&CRC_32_ISO_HDLC);

// The header's flags for its optional fields.
const FHCRC: u8 = 2;
const FEXTRA: u8 = 4;
const FNAME: u8 = 8;
const FCOMMENT: u8 = 16;

/// Why a body could not be decoded.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum GzipError {
    TooLarge,
    Corrupt,
}

/// Decompresses a body of one gzip member. Stops at `limit` bytes of output, so that a small
/// response can't exhaust memory.
pub(super) fn decompress(body: &[u8], limit: usize) -> Result<Vec<u8>, GzipError> {
    let parts = skip_header(body).and_then(<[u8]>::split_last_chunk::<8>);
    let (deflated, trailer) = parts.ok_or(GzipError::Corrupt)?;
    match decompress_to_vec_with_limit(deflated, limit) {
        Ok(bytes) if trailer.starts_with(&CHECKSUM.checksum(&bytes).to_le_bytes()) => Ok(bytes),
        Err(error) if error.status == TINFLStatus::HasMoreOutput => Err(GzipError::TooLarge),
        Ok(_) | Err(_) => Err(GzipError::Corrupt),
    }
}

fn skip_header(body: &[u8]) -> Option<&[u8]> {
    let ([0x1f, 0x8b, 8, flags, ..], mut rest) = body.split_first_chunk::<10>()? else {
        return None;
    };
    if flags & FEXTRA != 0 {
        let (length, extra) = rest.split_first_chunk()?;
        rest = extra.get(usize::from(u16::from_le_bytes(*length))..)?;
    }
    for flag in [FNAME, FCOMMENT] {
        if flags & flag != 0 {
            rest = rest.splitn(2, |byte| *byte == 0).nth(1)?;
        }
    }
    if flags & FHCRC == 0 { Some(rest) } else { rest.get(2..) }
}
