//! Signing and verifying checkpoints (signed tree heads) with the log's two keys.
//!
//! A checkpoint is valid only with both an Ed25519 and an ML-DSA-44 signature. Ed25519 is what
//! existing tools can verify. The post-quantum ML-DSA-44 signature is there because receipts are
//! kept for decades, and an attacker who later breaks Ed25519 could otherwise backdate them.

use crate::checkpoint::{Checkpoint, CheckpointError};
use crate::note::Note;
use crate::signing::{SEED_BYTES, SignError, SigningKey};
use crate::timestamp::Timestamp;
use crate::tree::TreeHead;
use crate::verifier_key::KeyName;
use crate::verifier_key::{KeyAlgorithm, KeyError, VerifierKey, WrongSignature};

/// The log's private keys. They can't be printed or serialized, and are zeroized on drop.
pub struct LogKeys {
    ed25519: SigningKey,
    ml_dsa_44: SigningKey,
}

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    LogKeys: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

/// The log's name and public keys, which verify its checkpoints.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogVerifier {
    ed25519: VerifierKey,
    ml_dsa_44: VerifierKey,
}

/// A checkpoint with valid signatures by both of its log's keys.
///
/// Only [`LogVerifier::verify`] and [`LogKeys::sign`] create one. Witness cosignatures have not
/// been checked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SignedCheckpoint {
    checkpoint: Checkpoint,
    note: Note,
    signed_at: u64,
}

/// Why a note is not a validly signed checkpoint of this log.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LogSignatureError {
    /// The note's text is not a checkpoint.
    #[error("the note is not a checkpoint: {0}")]
    Malformed(#[from] CheckpointError),
    /// The checkpoint belongs to a different log.
    #[error("the checkpoint belongs to the log {actual}, not to {expected}")]
    Origin { expected: KeyName, actual: String },
    /// The checkpoint has extension lines, which the ML-DSA-44 signature doesn't cover.
    #[error(
        "the checkpoint has extension lines, which the log's ML-DSA-44 signature does not cover"
    )]
    Extensions,
    /// A signature attributed to one of the log's keys is invalid.
    #[error(transparent)]
    Wrong(#[from] WrongSignature),
    /// One of the two signatures is absent, or the ML-DSA-44 signature has no timestamp.
    #[error("the checkpoint lacks the signature of the log's key {name} ({id}): both are needed")]
    Missing { name: KeyName, id: crate::KeyId },
}

impl LogKeys {
    /// Derives both keys from their seeds, for the log named `origin`.
    pub fn from_seeds(
        origin: &KeyName,
        ed25519: &[u8; SEED_BYTES],
        ml_dsa_44: &[u8; SEED_BYTES],
    ) -> Result<Self, KeyError> {
        let key = |algorithm, seed| SigningKey::new(origin.clone(), algorithm, seed);
        Ok(Self {
            ed25519: key(KeyAlgorithm::Ed25519, ed25519)?,
            ml_dsa_44: key(KeyAlgorithm::MlDsa44Cosignature, ml_dsa_44)?,
        })
    }

    /// Returns the log's name.
    pub const fn origin(&self) -> &KeyName {
        self.ed25519.verifier().name()
    }

    /// Returns the corresponding public keys.
    pub fn verifier(&self) -> LogVerifier {
        LogVerifier {
            ed25519: self.ed25519.verifier().clone(),
            ml_dsa_44: self.ml_dsa_44.verifier().clone(),
        }
    }

    /// Signs a tree head with both keys.
    ///
    /// The caller must never sign two inconsistent heads, because together they are proof of
    /// equivocation.
    pub fn sign(&self, head: TreeHead, at: Timestamp) -> Result<SignedCheckpoint, SignError> {
        let checkpoint = Checkpoint::new(self.origin(), head);
        let signatures =
            vec![self.ed25519.sign(&checkpoint, at)?, self.ml_dsa_44.sign(&checkpoint, at)?];
        let note = Note::new(checkpoint.to_string(), signatures);
        Ok(SignedCheckpoint { checkpoint, note, signed_at: at.micros() / 1_000_000 })
    }
}

impl LogVerifier {
    /// Creates a verifier from raw public keys: 32 bytes for Ed25519, and 1,312 for ML-DSA-44.
    pub fn new(origin: &KeyName, ed25519: &[u8], ml_dsa_44: &[u8]) -> Result<Self, KeyError> {
        let key = |algorithm, bytes| VerifierKey::new(origin.clone(), algorithm, bytes);
        Ok(Self {
            ed25519: key(KeyAlgorithm::Ed25519, ed25519)?,
            ml_dsa_44: key(KeyAlgorithm::MlDsa44Cosignature, ml_dsa_44)?,
        })
    }

    /// Pairs two keys given in either order. Returns `None` unless they have the same name and
    /// there is one of each algorithm.
    pub(crate) fn from_keys(first: VerifierKey, second: VerifierKey) -> Option<Self> {
        let (ed25519, ml_dsa_44) = if first.algorithm() == KeyAlgorithm::Ed25519 {
            (first, second)
        } else {
            (second, first)
        };
        let is_pair = ed25519.algorithm() == KeyAlgorithm::Ed25519
            && ml_dsa_44.algorithm() == KeyAlgorithm::MlDsa44Cosignature
            && ed25519.name() == ml_dsa_44.name();
        is_pair.then_some(Self { ed25519, ml_dsa_44 })
    }

    /// Returns the log's name.
    pub const fn origin(&self) -> &KeyName {
        self.ed25519.name()
    }

    /// Returns the Ed25519 key, then the ML-DSA-44 key.
    pub const fn keys(&self) -> [&VerifierKey; 2] {
        [&self.ed25519, &self.ml_dsa_44]
    }

    /// Verifies that `note` is a checkpoint of this log, signed by both keys. Signatures by other
    /// keys are ignored.
    pub fn verify(&self, note: &Note) -> Result<SignedCheckpoint, LogSignatureError> {
        let checkpoint: Checkpoint = note.text().parse()?;
        if checkpoint.origin() != self.origin().as_str() {
            return Err(LogSignatureError::Origin {
                expected: self.origin().clone(),
                actual: checkpoint.origin().to_owned(),
            });
        }
        if !checkpoint.extensions().is_empty() {
            return Err(LogSignatureError::Extensions);
        }
        let missing = |key: &VerifierKey| LogSignatureError::Missing {
            name: key.name().clone(),
            id: key.id(),
        };
        self.ed25519.signed(note)?.ok_or_else(|| missing(&self.ed25519))?;
        // A time of 0 makes no claim that this was the latest tree. Our logs never sign that.
        let time = self.ml_dsa_44.signed(note)?.filter(|time| *time > 0);
        let signed_at = time.ok_or_else(|| missing(&self.ml_dsa_44))?;
        Ok(SignedCheckpoint { checkpoint, note: note.clone(), signed_at })
    }
}

impl SignedCheckpoint {
    /// Returns the log's name.
    pub fn origin(&self) -> &str {
        self.checkpoint.origin()
    }

    /// Returns the tree size and root hash.
    pub const fn head(&self) -> TreeHead {
        self.checkpoint.head()
    }

    /// Returns the signing time that the log claims, in POSIX seconds.
    pub const fn signed_at(&self) -> u64 {
        self.signed_at
    }

    /// Returns the checkpoint body.
    pub const fn checkpoint(&self) -> &Checkpoint {
        &self.checkpoint
    }

    /// Returns the note with all of its signature lines, including unverified ones.
    pub const fn note(&self) -> &Note {
        &self.note
    }
}
