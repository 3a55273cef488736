//! Finds out which program this process runs, so that a quorum and snapshots can tell it from other builds.

use std::{fs::File, io, sync::OnceLock};

use sha2::{Digest, Sha256, digest::Output};

/// The file that this process was started from, also after an update has replaced it on the disk.
const EXECUTABLE: &str = "/proc/self/exe";

/// Returns the SHA-256 of the running executable, as `sha256sum` prints it. Only the first call reads the file.
pub fn own_program() -> io::Result<Output<Sha256>> {
    static PROGRAM: OnceLock<Output<Sha256>> = OnceLock::new();
    if let Some(program) = PROGRAM.get() {
        return Ok(*program);
    }
    let mut hash = Sha256::new();
    File::open(EXECUTABLE).and_then(|mut file| io::copy(&mut file, &mut hash)).map_err(
        |error| {
            io::Error::other(format!("can't read this program's own file {EXECUTABLE}: {error}"))
        },
    )?;
    Ok(*PROGRAM.get_or_init(|| hash.finalize()))
}
