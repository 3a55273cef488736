//! Decides whether enough witnesses cosigned a checkpoint. A governance configuration requires more than half of
//! them. So any two checkpoints that count have a common witness, and an honest one never cosigns
//! two different histories.

use crate::checkpoint::Checkpoint;
use crate::log_keys::{LogSignatureError, LogVerifier, SignedCheckpoint};
use crate::note::Note;
use crate::tree::TreeHead;
use crate::verifier_key::{KeyAlgorithm, KeyName, VerifierKey, WrongSignature};

#[cfg(test)]
mod tests;
mod text;

pub use text::PolicyTextError;

/// The limit for logs, for witnesses and for groups.
pub const POLICY_LIMIT: usize = 64;

/// The known logs, the trusted witnesses, and how many of them must cosign. C2SP calls this a
/// policy. The governance configuration's policy, which is about payments, is something else.
///
/// Created from a governance configuration ([`WitnessPolicy::majority`]) or from a C2SP tlog-policy text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WitnessPolicy {
    logs: Vec<LogVerifier>,
    witnesses: Vec<Witness>,
    groups: Vec<Group>,
    /// The witness or group that must have cosigned.
    quorum: Member,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Witness {
    label: String,
    key: VerifierKey,
    url: Option<String>,
}

/// The group counts as cosigned if `threshold` members have cosigned.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Group {
    label: String,
    threshold: usize,
    members: Vec<Member>,
}

/// A witness or a group, by its index in the policy. A group's members are defined before it, and
/// belong to no other group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Member {
    Witness(usize),
    Group(usize),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cosigner {
    pub name: KeyName,
    /// The time of its newest cosignature, in POSIX seconds.
    pub at: u64,
}

/// A checkpoint with both signatures of its log and enough cosignatures. Only a [`WitnessPolicy`]
/// creates one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WitnessedCheckpoint {
    signed: SignedCheckpoint,
    cosigners: Vec<Cosigner>,
}

/// Why keys can't form a policy.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PolicyError {
    /// Two minorities without a common witness could cosign different histories.
    #[error(
        "{threshold} of {witnesses} witnesses is not a majority: choose a threshold of more than half \
         of them, and at most {witnesses}"
    )]
    NoMajority { threshold: usize, witnesses: usize },
    #[error("a policy has at most {POLICY_LIMIT} logs, witnesses and groups each")]
    TooLong,
    #[error("{name} is not a witness's key: its type must be 0x04 or 0x06")]
    NotAWitness { name: KeyName },
    /// A witness with the same name or key as another one would count twice.
    #[error("the witness {name} has the same name or key as another witness or the log")]
    Repeated { name: KeyName },
}

/// The reasons why a note is not a [`WitnessedCheckpoint`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum WitnessedCheckpointError {
    #[error(transparent)]
    Log(#[from] LogSignatureError),
    #[error("the policy does not name the log {origin}")]
    UnknownLog { origin: String },
    #[error(transparent)]
    Wrong(#[from] WrongSignature),
    #[error(
        "the cosignatures of {} witnesses are not enough for the policy's quorum",
        .cosigners.len()
    )]
    TooFew { cosigners: Vec<Cosigner> },
}

impl WitnessPolicy {
    /// The policy of a governance configuration: `threshold` witnesses must cosign, which must be a majority.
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

    pub fn logs(&self) -> &[LogVerifier] {
        &self.logs
    }

    pub fn witnesses(&self) -> &[Witness] {
        &self.witnesses
    }

    /// Checks a checkpoint: both signatures of its log, every cosignature of a known witness, and
    /// whether there are enough. Ignores signatures of unknown keys.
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

    /// The known witnesses that cosigned a note, even if they are too few. Doesn't check the log's
    /// signatures.
    pub fn cosigners(&self, note: &Note) -> Result<Vec<Cosigner>, WrongSignature> {
        Ok(self.cosigner_of_each(note)?.into_iter().flatten().collect())
    }

    /// For each witness of the policy its cosignature, or `None`.
    fn cosigner_of_each(&self, note: &Note) -> Result<Vec<Option<Cosigner>>, WrongSignature> {
        let cosigner = |witness: &Witness| {
            // A cosignature without a time doesn't say that this was the newest tree.
            let time = witness.key.signed(note)?.filter(|time| *time > 0);
            Ok(time.map(|at| Cosigner { name: witness.key.name().clone(), at }))
        };
        self.witnesses.iter().map(cosigner).collect()
    }

    fn has_quorum(&self, cosigners: &[Option<Cosigner>]) -> bool {
        // Groups are decided in order, because their members are defined before them.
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

/// Finds the log that the note names, and verifies both signatures.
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
    pub const fn key(&self) -> &VerifierKey {
        &self.key
    }

    pub fn url(&self) -> Option<&str> {
        self.url.as_deref()
    }

    /// Checks that the key is a witness's, that neither another witness nor a log has it, and that no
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
    pub fn origin(&self) -> &str {
        self.signed.origin()
    }

    pub const fn head(&self) -> TreeHead {
        self.signed.head()
    }

    /// The note with all its signature lines, also unverified ones.
    pub const fn note(&self) -> &Note {
        self.signed.note()
    }

    pub const fn signed(&self) -> &SignedCheckpoint {
        &self.signed
    }

    pub fn cosigners(&self) -> &[Cosigner] {
        &self.cosigners
    }
}
