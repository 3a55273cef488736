//! Witness policies, which decide whether enough witnesses have cosigned a checkpoint.
//!
//! A *checkpoint* is the log's signed tree head. A *witness* cosigns one only if it is consistent
//! with those it cosigned before. Strongroom's governance requires a majority of the witnesses, so
//! any two accepted checkpoints share a witness, and an honest witness never cosigns two forks.

use crate::checkpoint::Checkpoint;
use crate::log_keys::{LogSignatureError, LogVerifier, SignedCheckpoint};
use crate::note::Note;
use crate::tree::TreeHead;
use crate::verifier_key::{KeyAlgorithm, KeyName, VerifierKey, WrongSignature};

#[cfg(test)]
mod tests;
mod text;

pub use text::PolicyTextError;

/// The maximum number of logs, of witnesses and of groups in a policy, each counted separately.
pub const POLICY_LIMIT: usize = 64;

/// The known logs, the trusted witnesses, and the quorum of witnesses that must cosign.
///
/// Build one from the governance configuration with [`WitnessPolicy::majority`], or parse it from
/// C2SP tlog-policy text. It is unrelated to the governance policy for withdrawals.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WitnessPolicy {
    logs: Vec<LogVerifier>,
    witnesses: Vec<Witness>,
    groups: Vec<Group>,
    /// The witness or group that must have cosigned.
    quorum: Member,
}

/// A witness that a [`WitnessPolicy`] trusts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Witness {
    /// The name by which the policy text refers to this witness.
    label: String,
    key: VerifierKey,
    url: Option<String>,
}

/// A group of witnesses or nested groups. It has cosigned once `threshold` of its members have.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Group {
    label: String,
    threshold: usize,
    members: Vec<Member>,
}

/// A witness or group, by its index in the policy. A group's members are defined before it and
/// belong to no other group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Member {
    Witness(usize),
    Group(usize),
}

/// A witness whose cosignature on a checkpoint has been verified.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cosigner {
    /// The name of the witness's key.
    pub name: KeyName,
    /// The time of its newest cosignature, in POSIX seconds.
    pub at: u64,
}

/// A checkpoint with both of its log's signatures and a quorum of witness cosignatures. Only a
/// [`WitnessPolicy`] creates one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WitnessedCheckpoint {
    signed: SignedCheckpoint,
    cosigners: Vec<Cosigner>,
}

/// Why a set of keys can't form a policy.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PolicyError {
    /// The threshold is unreachable, or so low that two disjoint sets of witnesses could cosign
    /// different forks.
    #[error(
        "{threshold} of {witnesses} witnesses is not a majority: choose a threshold of more than half \
         of them, and at most {witnesses}"
    )]
    NoMajority { threshold: usize, witnesses: usize },
    /// The policy exceeds [`POLICY_LIMIT`].
    #[error("a policy has at most {POLICY_LIMIT} logs, witnesses and groups each")]
    TooLong,
    /// The key is a plain Ed25519 key rather than a cosignature key.
    #[error("{name} is not a witness's key: its type must be 0x04 or 0x06")]
    NotAWitness { name: KeyName },
    /// A witness has the name or key of another witness, and would count twice, or it has a log's
    /// key.
    #[error("the witness {name} has the same name or key as another witness or the log")]
    Repeated { name: KeyName },
}

/// Why a note is not a [`WitnessedCheckpoint`].
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum WitnessedCheckpointError {
    /// The checkpoint is malformed, or its log's signatures are missing or invalid.
    #[error(transparent)]
    Log(#[from] LogSignatureError),
    /// The checkpoint belongs to a log that the policy doesn't list.
    #[error("the policy does not name the log {origin}")]
    UnknownLog { origin: String },
    /// A cosignature attributed to a known witness is invalid.
    #[error(transparent)]
    Wrong(#[from] WrongSignature),
    /// The valid cosignatures, listed in `cosigners`, don't reach the quorum.
    #[error(
        "the cosignatures of {} witnesses are not enough for the policy's quorum",
        .cosigners.len()
    )]
    TooFew { cosigners: Vec<Cosigner> },
}

impl WitnessPolicy {
    /// Creates a policy for one log that requires `threshold` of `witnesses`, as the governance
    /// configuration does.
    ///
    /// # Errors
    ///
    /// Fails if `threshold` is not a majority, if there are too many witnesses, or if a key is
    /// repeated or is not a cosignature key.
    pub fn majority(
        log: LogVerifier,
        witnesses: Vec<VerifierKey>,
        threshold: usize,
    ) -> Result<Self, PolicyError> {
        let count = witnesses.len();
        if count > POLICY_LIMIT {
            return Err(PolicyError::TooLong);
        }
        if threshold > count || threshold <= count / 2 {
            return Err(PolicyError::NoMajority { threshold, witnesses: count });
        }
        let mut trusted: Vec<Witness> = Vec::new();
        for (key, number) in witnesses.into_iter().zip(1..) {
            let witness = Witness { label: format!("w{number}"), key, url: None };
            witness.check(&trusted, std::slice::from_ref(&log))?;
            trusted.push(witness);
        }
        let members = (0..count).map(Member::Witness).collect();
        let group = Group { label: "witnesses".to_owned(), threshold, members };
        let quorum = Member::Group(0);
        Ok(Self { logs: vec![log], witnesses: trusted, groups: vec![group], quorum })
    }

    /// Returns the logs whose checkpoints this policy accepts.
    pub fn logs(&self) -> &[LogVerifier] {
        &self.logs
    }

    /// Returns the trusted witnesses.
    pub fn witnesses(&self) -> &[Witness] {
        &self.witnesses
    }

    /// Verifies a checkpoint: both of its log's signatures, every cosignature by a known witness,
    /// and the quorum. Signatures by unknown keys are ignored.
    pub fn witnessed_checkpoint(
        &self,
        note: &Note,
    ) -> Result<WitnessedCheckpoint, WitnessedCheckpointError> {
        let signed = verify_log(&self.logs, note)?;
        let by_witness = self.cosigner_of_each(note)?;
        let has_quorum = self.has_quorum(&by_witness);
        let cosigners = by_witness.into_iter().flatten().collect();
        if has_quorum {
            return Ok(WitnessedCheckpoint { signed, cosigners });
        }
        Err(WitnessedCheckpointError::TooFew { cosigners })
    }

    /// Returns the known witnesses that cosigned `note`, even if they are not a quorum. Does not
    /// verify the log's signatures.
    pub fn cosigners(&self, note: &Note) -> Result<Vec<Cosigner>, WrongSignature> {
        Ok(self.cosigner_of_each(note)?.into_iter().flatten().collect())
    }

    /// Returns one item per witness, in policy order: its verified cosignature, or `None`.
    fn cosigner_of_each(&self, note: &Note) -> Result<Vec<Option<Cosigner>>, WrongSignature> {
        let cosigner = |witness: &Witness| {
            // A cosignature with time 0 makes no claim that this was the latest tree, so it doesn't
            // count.
            let time = witness.key.signed(note)?.filter(|time| *time > 0);
            Ok(time.map(|at| Cosigner { name: witness.key.name().clone(), at }))
        };
        self.witnesses.iter().map(cosigner).collect()
    }

    fn has_quorum(&self, cosigners: &[Option<Cosigner>]) -> bool {
        // One pass in order suffices, because a group's members are defined before it.
        let mut group_results = Vec::with_capacity(self.groups.len());
        let has_cosigned = |group_results: &[bool], member: Member| match member {
            Member::Witness(index) => cosigners.get(index).is_some_and(Option::is_some),
            Member::Group(index) => group_results.get(index).copied().unwrap_or(false),
        };
        for group in &self.groups {
            let count = group
                .members
                .iter()
                .filter(|member| has_cosigned(&group_results, **member))
                .count();
            group_results.push(count >= group.threshold);
        }
        has_cosigned(&group_results, self.quorum)
    }
}

/// Looks up the log that the note names, and verifies both of its signatures.
fn verify_log(
    logs: &[LogVerifier],
    note: &Note,
) -> Result<SignedCheckpoint, WitnessedCheckpointError> {
    let checkpoint: Checkpoint = note.text().parse().map_err(LogSignatureError::Malformed)?;
    let log = logs.iter().find(|log| log.origin().as_str() == checkpoint.origin());
    let unknown =
        || WitnessedCheckpointError::UnknownLog { origin: checkpoint.origin().to_owned() };
    Ok(log.ok_or_else(unknown)?.verify(note)?)
}

impl Witness {
    /// Returns the key that verifies this witness's cosignatures.
    pub const fn key(&self) -> &VerifierKey {
        &self.key
    }

    /// Returns the witness's URL, if the policy text gave one.
    pub fn url(&self) -> Option<&str> {
        self.url.as_deref()
    }

    /// Checks that the key is a cosignature key, that no other witness or log uses it, and that no
    /// other witness has its name.
    fn check(&self, others: &[Self], logs: &[LogVerifier]) -> Result<(), PolicyError> {
        let key = &self.key;
        let name = || key.name().clone();
        match key.algorithm() {
            KeyAlgorithm::Ed25519 => return Err(PolicyError::NotAWitness { name: name() }),
            KeyAlgorithm::Ed25519Cosignature | KeyAlgorithm::MlDsa44Cosignature => (),
        }
        let mut log_keys = logs.iter().flat_map(LogVerifier::keys);
        let repeated = others.iter().any(|other| other.key.name() == key.name())
            || others.iter().any(|other| other.key.bytes() == key.bytes())
            || log_keys.any(|log| log.bytes() == key.bytes());
        if repeated { Err(PolicyError::Repeated { name: name() }) } else { Ok(()) }
    }
}

impl WitnessedCheckpoint {
    /// Returns the log's name.
    pub fn origin(&self) -> &str {
        self.signed.origin()
    }

    /// Returns the tree size and root hash.
    pub const fn head(&self) -> TreeHead {
        self.signed.head()
    }

    /// Returns the note with all of its signature lines, including unverified ones.
    pub const fn note(&self) -> &Note {
        self.signed.note()
    }

    /// Returns the underlying log-signed checkpoint.
    pub const fn signed(&self) -> &SignedCheckpoint {
        &self.signed
    }

    /// Returns the witnesses whose cosignatures were verified.
    pub fn cosigners(&self) -> &[Cosigner] {
        &self.cosigners
    }
}
