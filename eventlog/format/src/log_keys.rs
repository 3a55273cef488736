//! The log's two keys, Ed25519 and ML-DSA-44. A checkpoint needs the signatures of both. Every tool
//! reads Ed25519. But receipts are kept for decades, and whoever breaks Ed25519 could backdate them
//! if they didn't need ML-DSA-44, too.

use crate::checkpoint::{Checkpoint, CheckpointError};
use crate::note::Note;
use crate::signing::{SEED_BYTES, SignError, SigningKey};
use crate::timestamp::Timestamp;
use crate::tree::TreeHead;
use crate::verifier_key::KeyName;
use crate::verifier_key::{KeyAlgorithm, KeyError, VerifierKey, WrongSignature};

/// The private keys. They can't be printed or serialized, and are wiped on drop.
pub struct LogKeys {
    ed25519: SigningKey,
    ml_dsa_44: SigningKey,
}

/// The public keys and the log's name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogVerifier {
    ed25519: VerifierKey,
    ml_dsa_44: VerifierKey,
}

/// A checkpoint that both keys of its log signed. Only [`LogVerifier::verify`] and
/// [`LogKeys::sign`] create one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SignedCheckpoint {
    checkpoint: Checkpoint,
    note: Note,
    signed_at: u64,
}

/// Why a note is not a checkpoint of this log.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LogSignatureError {
    #[error("the note is not a checkpoint: {0}")]
    Malformed(#[from] CheckpointError),
    #[error("the checkpoint is of {actual}, not of {expected}")]
    Origin { expected: KeyName, actual: String },
    #[error(
        "the checkpoint has extension lines, which the log's ML-DSA-44 signature does not cover"
    )]
    Extensions,
    #[error(transparent)]
    Wrong(#[from] WrongSignature),
    #[error("the checkpoint lacks the signature of the log's key {name} ({id}): both are needed")]
    Missing { name: KeyName, id: crate::KeyId },
}

impl LogKeys {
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

    /// The name of the log.
    pub const fn origin(&self) -> &KeyName {
        self.ed25519.verifier().name()
    }

    pub fn verifier(&self) -> LogVerifier {
        LogVerifier {
            ed25519: self.ed25519.verifier().clone(),
            ml_dsa_44: self.ml_dsa_44.verifier().clone(),
        }
    }

    /// Signs a tree head with both keys. The caller must never have two heads signed that
    /// contradict each other, because together they prove a fork.
    pub fn sign(&self, head: TreeHead, at: Timestamp) -> Result<SignedCheckpoint, SignError> {
        let checkpoint = Checkpoint::new(self.origin(), head);
        let signatures =
            vec![self.ed25519.sign(&checkpoint, at)?, self.ml_dsa_44.sign(&checkpoint, at)?];
        let note = Note::new(checkpoint.to_string(), signatures);
        Ok(SignedCheckpoint { checkpoint, note, signed_at: at.micros() / 1_000_000 })
    }
}

impl LogVerifier {
    /// `ed25519` has 32 bytes, `ml_dsa_44` has 1312.
    pub fn new(origin: &KeyName, ed25519: &[u8], ml_dsa_44: &[u8]) -> Result<Self, KeyError> {
        let key = |algorithm, bytes| VerifierKey::new(origin.clone(), algorithm, bytes);
        Ok(Self {
            ed25519: key(KeyAlgorithm::Ed25519, ed25519)?,
            ml_dsa_44: key(KeyAlgorithm::MlDsa44Cosignature, ml_dsa_44)?,
        })
    }

    /// `None` unless the keys have the same name and are one of each type.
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

    pub const fn origin(&self) -> &KeyName {
        self.ed25519.name()
    }

    /// The Ed25519 key, then the ML-DSA-44 key.
    pub const fn keys(&self) -> [&VerifierKey; 2] {
        [&self.ed25519, &self.ml_dsa_44]
    }

    /// Checks that a note is a checkpoint of this log and has the signatures of both keys. Ignores
    /// other signatures.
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
        // Time 0 would mean that this may not be the newest tree. Our logs don't sign that.
        let time = self.ml_dsa_44.signed(note)?.filter(|time| *time > 0);
        let signed_at = time.ok_or_else(|| missing(&self.ml_dsa_44))?;
        Ok(SignedCheckpoint { checkpoint, note: note.clone(), signed_at })
    }
}

impl SignedCheckpoint {
    pub fn origin(&self) -> &str {
        self.checkpoint.origin()
    }

    pub const fn head(&self) -> TreeHead {
        self.checkpoint.head()
    }

    /// The time that the log states, in POSIX seconds.
    pub const fn signed_at(&self) -> u64 {
        self.signed_at
    }

    pub const fn checkpoint(&self) -> &Checkpoint {
        &self.checkpoint
    }

    /// The note with all its signature lines, also unverified ones.
    pub const fn note(&self) -> &Note {
        &self.note
    }
}
