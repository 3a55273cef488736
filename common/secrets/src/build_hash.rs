//! Hashes the running executable. The hash identifies this build: a quorum approves the builds that
//! signers may run by it, and snapshots use it to tell this build from others.

use std::{
    fs::File,
    io::{self, BufRead as _, BufReader},
    sync::{Mutex, PoisonError},
};

use ring::digest::{Context, SHA256};

/// Refers to the running executable even after an update has replaced it on disk.
const EXECUTABLE: &str = "/proc/self/exe";

/// Returns the SHA-256 of the running executable, as `sha256sum` prints it. Only the first call
/// reads the file.
pub fn own_build_hash() -> io::Result<[u8; 32]> {
    static PROGRAM: Mutex<Option<[u8; 32]>> = Mutex::new(None);
    // The lock is held while hashing, so that concurrent callers don't repeat the work.
    let mut program = PROGRAM.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(hash) = *program {
        return Ok(hash);
    }
    let hash = hash_file(EXECUTABLE).map_err(|error| {
        io::Error::other(format!("can't read this program's own file {EXECUTABLE}: {error}"))
    })?;
    Ok(*program.insert(hash))
}

/// Hashes a file with `ring`, which TLS links anyway. On a CPU without the SHA extensions it takes
/// 60% of the time of `sha2`, and every signer startup waits for this hash.
fn hash_file(path: &str) -> io::Result<[u8; 32]> {
    let mut file = BufReader::with_capacity(1 << 16, File::open(path)?);
    let mut hash = Context::new(&SHA256);
    loop {
        let chunk = file.fill_buf()?;
        if chunk.is_empty() {
            return hash.finish().as_ref().try_into().map_err(io::Error::other);
        }
        hash.update(chunk);
        let length = chunk.len();
        file.consume(length);
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    #[test]
    fn the_hash_matches_sha256sum() {
        let sum = Command::new("sha256sum").arg(std::env::current_exe().unwrap()).output().unwrap();
        assert!(sum.stdout.starts_with(hex::encode(super::own_build_hash().unwrap()).as_bytes()));
    }
}
