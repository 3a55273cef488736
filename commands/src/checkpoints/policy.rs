//! Decides whether a checkpoint has enough cosignatures, according to the governance configuration.
//!
//! A *checkpoint* is the event log's signed size and Merkle root. A *witness* (an enrolled signer
//! or an outside party) cosigns one only if it extends the last one it saw. A checkpoint with
//! enough cosignatures is *witnessed*.

use crate::{Bus, reasons};
use std::{collections::BTreeSet, fmt::Display, sync::Arc, time::SystemTime};
use strongroom_domain::{Reason, State, Timestamp, governance::ActiveGovernance};
use strongroom_eventlog::{
    Checkpoint, Cosigner, LogVerifier, Note, NoteSignature, TreeHead, WitnessPolicy,
};

/// The witness policy: the log's keys, its witnesses, and how many must cosign a checkpoint. It is
/// unrelated to the institution's policy for transfers.
pub struct Policy {
    origin: String,
    /// The log's origin before its first rollback.
    first_origin: String,
    rollbacks: u32,
    /// The number of cosignatures that every checkpoint needs.
    needed: usize,
    log: LogVerifier,
    witnesses: WitnessPolicy,
}

impl Policy {
    /// Derives the policy from a governance configuration.
    ///
    /// More than half of the enrolled signers and external witnesses must cosign, including at
    /// least one signer. Any two checkpoints therefore have a witness in common, and an honest
    /// witness cosigns only one history of the log. Each key adds its own requirement.
    pub fn new(governance: &ActiveGovernance) -> Result<Self, Reason> {
        Self::with_cosignatures(governance, governance.receipt_cosignatures())
    }

    /// Returns the policy of mirrors (read replicas), which can be stricter: see
    /// [`State::mirror_cosignatures`].
    pub fn for_mirrors(state: &State) -> Result<Self, Reason> {
        let governance = state.governance.in_force().map_err(|refusal| refusal.reason)?;
        let needed = state.mirror_cosignatures().map_err(|refusal| refusal.reason)?;
        Self::with_cosignatures(governance, needed)
    }

    fn with_cosignatures(governance: &ActiveGovernance, needed: usize) -> Result<Self, Reason> {
        let log = governance.log_verifier().map_err(|refusal| refusal.reason)?;
        let witnesses = governance.policy_with(needed).map_err(|refusal| refusal.reason)?;
        Ok(Self {
            origin: governance.origin(),
            first_origin: format!("strongroom/{}", governance.log),
            rollbacks: governance.rollbacks,
            needed,
            log,
            witnesses,
        })
    }

    /// Returns the policy of the governance configuration in force. Fails on an empty log.
    pub fn current(bus: &Bus) -> Result<Self, Reason> {
        bus.read(|state| Self::new(state.governance.in_force().map_err(|refusal| refusal.reason)?))
    }

    /// Returns the log's origin, the name on the first line of its checkpoints.
    pub fn origin(&self) -> &str {
        &self.origin
    }

    pub(super) const fn log(&self) -> &LogVerifier {
        &self.log
    }

    /// Renders the policy as a file for external verifiers (C2SP tlog-policy).
    pub fn text(&self) -> String {
        self.witnesses.to_string()
    }

    /// Verifies that the log signed the checkpoint and enough witnesses cosigned it.
    pub fn verify_witnessed(&self, text: &str) -> Result<CosignedCheckpoint, Reason> {
        self.verify(&parse(text)?)
    }

    /// Returns the latest time at which enough witnesses vouch for the checkpoint.
    ///
    /// A witness never cosigns a smaller tree after a larger one, and any two checkpoints have a
    /// witness in common. So no later entry was witnessed before this time.
    pub fn as_of(&self, checkpoint: &CosignedCheckpoint) -> Timestamp {
        let mut times: Vec<_> = checkpoint.cosigners.iter().map(|cosigner| cosigner.at).collect();
        times.sort_unstable();
        let seconds = times.iter().rev().nth(self.needed.saturating_sub(1));
        Timestamp::EPOCH.plus_seconds(seconds.copied().unwrap_or_default())
    }

    /// Returns the head of a checkpoint that the log signed with both keys, whether or not
    /// witnesses cosigned it.
    pub(super) fn signed(&self, text: &str) -> Result<TreeHead, Reason> {
        Ok(self.log.verify(&parse(text)?).map_err(invalid_checkpoint)?.head())
    }

    fn verify(&self, note: &Note) -> Result<CosignedCheckpoint, Reason> {
        let verified = self.witnesses.witnessed_checkpoint(note).map_err(invalid_checkpoint)?;
        Ok(CosignedCheckpoint {
            origin: verified.origin().to_owned(),
            head: verified.head(),
            text: note.to_string(),
            cosigners: verified.cosigners().to_vec(),
            since: SystemTime::now(),
        })
    }

    pub(super) const fn rollbacks(&self) -> u32 {
        self.rollbacks
    }

    /// Returns how many times the log had been rolled back when this checkpoint was made, according
    /// to its origin. Returns `None` if the checkpoint belongs to another log.
    pub(super) fn rollbacks_named_in(&self, text: &str) -> Option<u32> {
        let note: Note = text.parse().ok()?;
        let checkpoint: Checkpoint = note.text().parse().ok()?;
        match checkpoint.origin().strip_prefix(&self.first_origin)? {
            "" => Some(0),
            number => number.strip_prefix('/')?.parse().ok(),
        }
    }

    /// Begins to collect cosignatures for a checkpoint that the log signed.
    pub(super) fn begin(self: Arc<Self>, note: &str) -> Result<CosignatureCollector, Reason> {
        let note = parse(note)?;
        self.log.verify(&note).map_err(invalid_checkpoint)?;
        Ok(CosignatureCollector { policy: self, note, cosigners: BTreeSet::new() })
    }

    pub(super) fn names(&self) -> BTreeSet<String> {
        self.witnesses.witnesses().iter().map(|witness| witness.key().name().to_string()).collect()
    }

    pub(super) const fn needed(&self) -> usize {
        self.needed
    }
}

fn invalid_checkpoint(error: impl Display) -> Reason {
    reasons::checkpoint_note_invalid().with_diagnostic(error)
}

fn invalid_cosignature(error: impl Display) -> Reason {
    reasons::cosignature_invalid().with_diagnostic(error)
}

fn parse(note: &str) -> Result<Note, Reason> {
    note.parse::<Note>().map_err(invalid_checkpoint)
}

/// A checkpoint and the cosignatures verified so far.
pub(super) struct CosignatureCollector {
    pub(super) policy: Arc<Policy>,
    note: Note,
    cosigners: BTreeSet<String>,
}

impl CosignatureCollector {
    /// Verifies a witness's signature lines, and adds the newest one. Ignores lines from keys that
    /// aren't in the governance configuration.
    pub(super) fn add(&mut self, name: &str, lines: &str) -> Result<(), Reason> {
        let lines = NoteSignature::parse_lines(lines).map_err(invalid_cosignature)?;
        let keys = self.policy.witnesses.witnesses().iter().map(strongroom_eventlog::Witness::key);
        let key = keys.into_iter().find(|key| key.name().as_str() == name);
        let key = key.ok_or_else(reasons::witness_not_in_governance)?;
        let mut newest = None;
        for line in lines.into_iter().filter(|line| key.is_named_by(line)) {
            let time = key.verify(self.note.text(), &line).map_err(invalid_cosignature)?;
            if time == 0 {
                return Err(reasons::cosignature_lacks_timestamp());
            }
            if newest.as_ref().is_none_or(|(newest_time, _)| *newest_time < time) {
                newest = Some((time, line));
            }
        }
        let (_, line) = newest.ok_or_else(reasons::cosignature_key_mismatch)?;
        // Add only one line per witness, because a note's size is limited.
        if self.cosigners.contains(name) {
            return Ok(());
        }
        self.note.add(line).map_err(invalid_cosignature)?;
        self.cosigners.insert(name.to_owned());
        Ok(())
    }

    /// Returns the checkpoint once it has enough cosignatures.
    pub(super) fn checkpoint(&self) -> Option<CosignedCheckpoint> {
        if self.cosigners.len() < self.policy.needed {
            return None;
        }
        let log_bug =
            |reason: &Reason| tracing::error!(%reason, "bug: verified cosignatures are refused");
        self.policy.verify(&self.note).inspect_err(log_bug).ok()
    }

    pub(super) fn count(&self) -> usize {
        self.cosigners.len()
    }
}

/// A checkpoint that enough witnesses have cosigned. Only [`Policy`] creates it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CosignedCheckpoint {
    /// The log's name, which changes with each rollback.
    pub origin: String,
    /// The size and root hash of the Merkle tree.
    pub head: TreeHead,
    /// The signed note: both signatures of the log, then the cosignatures.
    pub text: String,
    /// The witnesses whose cosignatures were verified: more than half of all witnesses.
    pub cosigners: Vec<Cosigner>,
    /// When this server verified the checkpoint. For an earlier checkpoint loaded from disk, the
    /// time of its newest cosignature.
    pub since: SystemTime,
}

impl CosignedCheckpoint {
    pub(crate) fn has_same_head(&self, other: &Self) -> bool {
        self.origin == other.origin && self.head == other.head
    }
}
