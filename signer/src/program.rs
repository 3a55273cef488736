//! Finds out which program this process runs, so that a quorum can tell it from other builds.

use std::{
    fs::File,
    io::{self, BufRead as _, BufReader},
    sync::OnceLock,
};

use sha2::{Digest as _, Sha256};
use strongroom_domain::Digest;

/// The file that this process was started from, also after an update has replaced it on the disk.
const EXECUTABLE: &str = "/proc/self/exe";
const BUFFER_BYTES: usize = 256 * 1024;

#[derive(Debug, thiserror::Error)]
#[error("can't read this program's own file {EXECUTABLE}: {0}")]
pub struct OwnProgramError(#[from] io::Error);

/// Returns the SHA-256 of the running executable, as `sha256sum` prints it. Only the first call reads the file.
pub(crate) fn own_program() -> Result<Digest, OwnProgramError> {
    static PROGRAM: OnceLock<Digest> = OnceLock::new();
    if let Some(program) = PROGRAM.get() {
        return Ok(*program);
    }
    let mut reader = BufReader::with_capacity(BUFFER_BYTES, File::open(EXECUTABLE)?);
    let mut hasher = Sha256::new();
    loop {
        let bytes = reader.fill_buf()?;
        let count = bytes.len();
        if count == 0 {
            return Ok(*PROGRAM.get_or_init(|| Digest(hasher.finalize().into())));
        }
        hasher.update(bytes);
        reader.consume(count);
    }
}
