//! Compression for files that carry or archive the log.
//!
//! A stream is a sequence of independent *blocks*: length (u32, big-endian) ‖ that many bytes of zlib
//! data (RFC 1950). Each expands to at most 1 MiB, so a hostile file can't exhaust a reader's memory,
//! and a reader can start at any block.

use std::io::{self, BufRead, Cursor, Read, Write};

use miniz_oxide::{deflate::compress_to_vec_zlib, inflate::decompress_to_vec_zlib_with_limit};

/// The most data in one block, in bytes.
const MAX_DATA: usize = 1024 * 1024;
/// The data in each block that we write, in bytes. Every worker thread of a signer keeps the memory that
/// it once needed for a block, and blocks of [`MAX_DATA`] would be only 4% smaller in total.
const WRITTEN_DATA: usize = 128 * 1024;
/// The longest valid block. Incompressible data grows by far less than this.
const MAX_BLOCK: u32 = 2 * 1024 * 1024;
/// The compression level, from 1 to 10. Higher ones save only 1% more of a log.
const LEVEL: u8 = 6;

/// Compresses what is written to it. [`Write::flush`] ends the current block, and must be called at
/// the end: dropping the writer discards that block.
pub struct BlockWriter<W> {
    out: W,
    data: Vec<u8>,
}

impl<W: Write> BlockWriter<W> {
    /// Creates a writer that appends blocks to `out`.
    pub const fn new(out: W) -> Self {
        Self { out, data: Vec::new() }
    }
}

impl<W: Write> Write for BlockWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.data.len() == WRITTEN_DATA {
            self.flush()?;
        }
        let room = WRITTEN_DATA.saturating_sub(self.data.len());
        self.data.write(bytes.get(..room).unwrap_or(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        if !self.data.is_empty() {
            let block = compress_to_vec_zlib(&self.data, LEVEL);
            let length = u32::try_from(block.len()).map_err(io::Error::other)?;
            self.out.write_all(&[&length.to_be_bytes(), block.as_slice()].concat())?;
            self.data.clear();
        }
        self.out.flush()
    }
}

/// Decompresses what a [`BlockWriter`] wrote.
///
/// Reading fails with [`io::ErrorKind::UnexpectedEof`] if the input ends within a block, and with
/// [`io::ErrorKind::InvalidData`] if a block is corrupt or too large.
pub struct BlockReader<R> {
    input: R,
    data: Cursor<Vec<u8>>,
    consumed: u64,
}

impl<R: BufRead> BlockReader<R> {
    /// Creates a reader. `input` must be at the start of a block.
    pub fn new(input: R) -> Self {
        Self { input, data: Cursor::default(), consumed: 0 }
    }

    /// Returns how many bytes of the input the blocks so far take, including the current one.
    pub const fn consumed(&self) -> u64 {
        self.consumed
    }

    fn read_block(&mut self) -> io::Result<()> {
        let corrupt =
            || io::Error::new(io::ErrorKind::InvalidData, "the compressed data is corrupt");
        let mut header = [0; 4];
        self.input.read_exact(&mut header)?;
        let length = Some(u32::from_be_bytes(header)).filter(|length| *length <= MAX_BLOCK);
        let length = length.ok_or_else(corrupt)?;
        let mut block = vec![0; usize::try_from(length).map_err(io::Error::other)?];
        self.input.read_exact(&mut block)?;
        let data = decompress_to_vec_zlib_with_limit(&block, MAX_DATA).ok();
        self.data = Cursor::new(data.filter(|data| !data.is_empty()).ok_or_else(corrupt)?);
        self.consumed = self.consumed.saturating_add(4).saturating_add(length.into());
        Ok(())
    }
}

impl<R: BufRead> Read for BlockReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.fill_buf()?;
        self.data.read(buffer)
    }
}

impl<R: BufRead> BufRead for BlockReader<R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.data.fill_buf()?.is_empty() && !self.input.fill_buf()?.is_empty() {
            self.read_block()?;
        }
        self.data.fill_buf()
    }

    fn consume(&mut self, amount: usize) {
        self.data.consume(amount);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn compress(data: &[u8]) -> Vec<u8> {
        let mut writer = BlockWriter::new(Vec::new());
        writer.write_all(data).unwrap();
        writer.flush().unwrap();
        writer.out
    }

    fn expand(stream: &[u8]) -> io::Result<Vec<u8>> {
        let mut data = Vec::new();
        BlockReader::new(stream).read_to_end(&mut data).map(|_| data)
    }

    #[test]
    fn data_survives_at_the_boundaries_of_blocks() {
        for length in [0, 1, WRITTEN_DATA, WRITTEN_DATA + 1] {
            let data: Vec<u8> = (0..=250).cycle().take(length).collect();
            assert!(expand(&compress(&data)).unwrap() == data, "{length} bytes");
        }
    }

    #[test]
    fn a_stream_that_is_cut_off_or_changed_yields_no_wrong_data() {
        let data = b"an entry\nits payload\n";
        let stream = compress(data);
        for place in 1..stream.len() {
            let error = expand(&stream[..place]).unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof);
            let mut changed = stream.clone();
            changed[place] ^= 0x10;
            assert!(expand(&changed).ok().is_none_or(|read| read == data), "byte {place}");
        }
    }

    #[test]
    fn a_decompression_bomb_is_refused() {
        let bomb = compress_to_vec_zlib(&vec![0; MAX_DATA + 1], 1);
        let length = u32::try_from(bomb.len()).unwrap();
        for stream in [[&length.to_be_bytes(), bomb.as_slice()].concat(), vec![0xff; 4]] {
            assert_eq!(expand(&stream).unwrap_err().kind(), io::ErrorKind::InvalidData);
        }
    }
}
