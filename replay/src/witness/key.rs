//! Creates and reads the private key file of a *witness*, a third party that cosigns the log's
//! signed Merkle roots. The file is a single line, readable only by its owner.

use crate::finding::LogFinding;
use clap::ValueEnum;
use rand::{RngCore as _, rngs::OsRng};
use std::path::Path;
use strongroom_eventlog::{KeyName, SEED_BYTES, VerifierKey, WitnessKey};
use strongroom_secrets::{IfExists, read_secret_text, write_durably};
use zeroize::Zeroizing;

/// The first word of the file.
const FORMAT: &str = "strongroom-witness-key/1";

/// The algorithm of a witness's signatures.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub enum WitnessKind {
    /// cosignature/v1 (type 0x04).
    Ed25519,
    /// Post-quantum (type 0x06), which C2SP tlog-witness recommends.
    #[value(name = "ml-dsa-44")]
    MlDsa44,
}

impl WitnessKind {
    /// Returns the name used in key files and governance configurations.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Ed25519 => "ed25519",
            Self::MlDsa44 => "ml-dsa-44",
        }
    }

    /// Derives the key from its seed. `path` is used in error messages.
    fn key(
        self,
        path: &Path,
        name: &str,
        seed: &[u8; SEED_BYTES],
    ) -> Result<WitnessKey, LogFinding> {
        let name = KeyName::new(name).map_err(|error| LogFinding::io(path, error))?;
        let key = match self {
            Self::Ed25519 => WitnessKey::ed25519(name, seed),
            Self::MlDsa44 => WitnessKey::ml_dsa_44(name, seed),
        };
        key.map_err(|error| LogFinding::io(path, error))
    }
}

/// Generates a key, writes it to a new file with mode 0600, and returns the public key.
pub fn create_witness_key(
    path: &Path,
    name: &str,
    kind: WitnessKind,
) -> Result<VerifierKey, LogFinding> {
    let mut seed = Zeroizing::new([0; SEED_BYTES]);
    OsRng.fill_bytes(seed.as_mut());
    let key = kind.key(path, name, &seed)?;
    let line = key_line(kind, name, &seed);
    let written = write_durably(path, line.as_bytes(), IfExists::Keep);
    written.map_err(|error| LogFinding::io(path, error))?;
    Ok(key.verifier().clone())
}

/// Formats the key file's line. The seed is written digit by digit into reserved capacity, so that
/// no reallocation leaves a copy of it in memory.
fn key_line(kind: WitnessKind, name: &str, seed: &[u8; SEED_BYTES]) -> Zeroizing<String> {
    let mut line = Zeroizing::new(format!("{FORMAT} {} {name} ", kind.name()));
    // Two digits per byte, plus the newline.
    line.reserve_exact(SEED_BYTES.saturating_mul(2).saturating_add(1));
    for byte in seed {
        line.extend(
            [byte >> 4, byte & 15].iter().filter_map(|digit| char::from_digit((*digit).into(), 16)),
        );
    }
    line.push('\n');
    line
}

/// Reads a file written by [`create_witness_key`]. Fails if anyone but the owner can read it.
pub fn read_witness_key(path: &Path) -> Result<WitnessKey, LogFinding> {
    let text = read_secret_text(path).map_err(|error| LogFinding::io(path, error))?;
    let refuse = || LogFinding::io(path, "not a witness key: create one with `witness init`");
    let words: Vec<_> = text.expose().trim_end().split(' ').collect();
    let [FORMAT, kind, name, seed] = words[..] else { return Err(refuse()) };
    let kind = WitnessKind::from_str(kind, false).map_err(|_| refuse())?;
    let seed = unhex(seed).ok_or_else(refuse)?;
    kind.key(path, name, &seed)
}

fn unhex(text: &str) -> Option<Zeroizing<[u8; SEED_BYTES]>> {
    let mut seed = Zeroizing::new([0; SEED_BYTES]);
    if text.len() != SEED_BYTES.saturating_mul(2) {
        return None;
    }
    for (byte, digits) in seed.iter_mut().zip(text.as_bytes().as_chunks::<2>().0) {
        *byte = u8::from_str_radix(str::from_utf8(digits).ok()?, 16).ok()?;
    }
    Some(seed)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A reallocation would leave the old buffer unzeroized.
    #[test]
    fn a_line_with_a_seed_never_moves() {
        let line = key_line(WitnessKind::Ed25519, "w", &[0xab; SEED_BYTES]);
        let seed = "ab".repeat(SEED_BYTES);
        assert_eq!(*line, format!("strongroom-witness-key/1 ed25519 w {seed}\n"));
        assert_eq!(line.capacity(), line.len());
    }
}
