//! One round of publishing a checkpoint.
//!
//! A *checkpoint* is a signed statement of the log's size and Merkle root. A *witness* cosigns it
//! only if it extends the last one that the witness cosigned (C2SP tlog-witness), which keeps the
//! server from showing different histories to different parties.
//!
//! [`run`] takes these steps:
//!
//! 1. Sign a checkpoint of the log's head.
//! 2. Submit it to all witnesses concurrently, each with a consistency proof from the size that
//!    this witness last cosigned.
//! 3. Once a quorum has cosigned, publish the checkpoint and return.
//! 4. In the background, publish it again with each late cosignature.
//!
//! Rounds can therefore overlap. A witness gets one submission at a time, and skips the rounds that
//! were superseded while it was busy.

use super::{
    CosignOutcome, CosignedCheckpoint, Shared, Submission, Witness,
    health::describe_missing,
    policy::{CosignatureCollector, Policy},
    publish::Item,
};
use crate::{jobs::blocking, reasons};
use futures::{StreamExt as _, stream::FuturesUnordered};
use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};
use strongroom_domain::Reason;
use strongroom_eventlog::Digest;
use strongroom_store::{ReadError, consistency, tree_head};
use tokio::{
    sync::{Mutex, mpsc},
    time::timeout,
};

/// The timeout for reading our own log. Without it, a read that hangs would block all further
/// submissions to its witness.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// A witness, and the size that it cosigned last as far as the server knows.
pub(super) struct TrackedWitness {
    witness: Arc<dyn Witness>,
    /// Locked for the duration of a submission.
    last_size: Mutex<u64>,
}

impl TrackedWitness {
    pub(super) fn new(witness: Arc<dyn Witness>) -> Self {
        Self { witness, last_size: Mutex::new(0) }
    }
}

/// Why a witness gave no cosignature.
struct WitnessFailure {
    reason: Reason,
    /// Whether the witness has seen a different history of this log.
    is_fork: bool,
}

impl WitnessFailure {
    const fn fork(reason: Reason) -> Self {
        Self { reason, is_fork: true }
    }
}

impl From<Reason> for WitnessFailure {
    fn from(reason: Reason) -> Self {
        Self { reason, is_fork: false }
    }
}

/// Runs one round for the log's head. Returns the checkpoint's size once a quorum of witnesses has
/// cosigned it.
pub(super) async fn run(shared: &Arc<Shared>, policy: Arc<Policy>) -> Result<u64, Reason> {
    let size = shared.bus.log().head().position.get();
    let checkpoint = sign_checkpoint(shared, &policy, size).await?;
    // This supersedes all earlier rounds.
    let number = shared.last_round.fetch_add(1, Ordering::Relaxed).wrapping_add(1);
    let cosignatures = policy.begin(&checkpoint).map_err(reasons::own_checkpoint_invalid)?;
    let round =
        Round { shared: Arc::clone(shared), number, size, checkpoint, proofs: Mutex::default() };

    let (on_quorum, mut quorum) = mpsc::unbounded_channel();
    let collecting = tokio::spawn(round.collect_cosignatures(cosignatures, on_quorum));
    if quorum.recv().await.is_some() {
        return Ok(size);
    }
    // The channel is closed, so the task has ended without a quorum.
    Err(collecting.await.unwrap_or_else(|panic| reasons::step_panicked().with_diagnostic(panic)))
}

/// Signs a checkpoint of the first `size` entries with the log's keys.
async fn sign_checkpoint(shared: &Shared, policy: &Policy, size: u64) -> Result<String, Reason> {
    // The log's keys must not sign the entry that replaces them, which may have been appended since
    // the policy was read. Such an entry changes the origin (the log's name in checkpoints).
    if shared.origin().as_deref() != Some(policy.origin()) {
        return Err(reasons::log_keys_just_changed());
    }
    let head = tree_head(shared.bus.log().as_ref(), size).await.map_err(log_unreadable)?;
    let signer = Arc::clone(&shared.signer);
    let verifier = policy.log().clone();
    blocking(move || signer.sign(&verifier, head))
        .await
        .map_err(|error| reasons::checkpoint_signing_failed().with_diagnostic(error))
}

/// A round whose checkpoint is signed and awaits cosignatures.
struct Round {
    shared: Arc<Shared>,
    /// The round is superseded once `shared.last_round` differs from this.
    number: u64,
    /// The number of entries that the checkpoint covers.
    size: u64,
    /// The checkpoint's text, with only the log's own signatures.
    checkpoint: String,
    /// A cache of consistency proofs by their old size. Witnesses usually need the same one.
    proofs: Mutex<BTreeMap<u64, Vec<Digest>>>,
}

impl Round {
    /// Requests every witness's cosignature, and notifies `on_quorum` once there are enough.
    ///
    /// Ends when all witnesses have responded or failed. Returns which cosignatures are missing,
    /// which is the round's error if there was no quorum.
    async fn collect_cosignatures(
        self,
        mut cosignatures: CosignatureCollector,
        on_quorum: mpsc::UnboundedSender<()>,
    ) -> Reason {
        let names = cosignatures.policy.names();
        self.shared.health.retain_witnesses(&names);
        let mut responses = FuturesUnordered::new();
        for name in &names {
            let round = &self;
            responses.push(async move { (name, round.request_cosignature(name).await) });
        }
        let mut missing = BTreeMap::new();
        while let Some((name, response)) = responses.next().await {
            let verified = response.and_then(|lines| Ok(cosignatures.add(name, &lines)?));
            if let Err(failure) = verified {
                self.report_failure(name, &failure);
                missing.insert(name.clone(), failure.reason);
                continue;
            }
            self.shared.health.cosigned(name, self.size);
            if let Some(witnessed) = cosignatures.checkpoint() {
                self.publish(witnessed);
                // Fails if `run` has already returned.
                let _ = on_quorum.send(());
            }
        }
        describe_missing(cosignatures.count(), cosignatures.policy.needed(), &missing)
    }

    /// Records a witness's failure, and schedules the task that shows it to operators.
    fn report_failure(&self, name: &str, failure: &WitnessFailure) {
        self.shared.health.silent(name, &failure.reason, failure.is_fork);
        self.shared.request(Item::Witness(name.to_owned()));
    }

    /// Makes a witnessed checkpoint available to signers, and schedules writing it to disk.
    fn publish(&self, checkpoint: CosignedCheckpoint) {
        // A slow witness can respond after the log's keys have changed. Its checkpoint must not
        // replace one under the new keys.
        if self.shared.origin().as_ref() == Some(&checkpoint.origin) {
            self.shared.checkpoint_cache.post(&Arc::new(checkpoint));
            self.shared.request(Item::Save);
        }
    }

    /// Waits until the witness has responded to earlier rounds, and then requests its cosignature.
    /// Returns its signature lines, unverified.
    async fn request_cosignature(&self, name: &str) -> Result<String, WitnessFailure> {
        // A witness without a configured address counts as failing, so that operators notice.
        let tracked = self.shared.witnesses.iter().find(|tracked| tracked.witness.name() == name);
        let tracked = tracked.ok_or_else(reasons::witness_address_missing)?;
        let mut last_size = tracked.last_size.lock().await;
        if self.shared.last_round.load(Ordering::Relaxed) != self.number {
            return Err(reasons::checkpoint_superseded().into());
        }
        self.submit(tracked.witness.as_ref(), &mut last_size).await
    }

    /// Submits the checkpoint to a witness, and updates `last_size` from the response.
    ///
    /// If `last_size` is wrong, as after a restart, the witness responds with the right size, and
    /// this retries once.
    async fn submit(
        &self,
        witness: &dyn Witness,
        last_size: &mut u64,
    ) -> Result<String, WitnessFailure> {
        let mut can_retry = true;
        loop {
            let old = *last_size;
            if old > self.size {
                // Reset the size, because the witness may report a different one next time.
                *last_size = 0;
                return Err(self.diagnose_witness_ahead(old));
            }
            let proof = self.consistency_proof(old).await?;
            let submission =
                Submission { old, proof, size: self.size, checkpoint: self.checkpoint.clone() };
            match witness.cosign(&submission).await {
                CosignOutcome::Cosigned(lines) => {
                    *last_size = self.size;
                    return Ok(lines);
                }
                CosignOutcome::Conflict { size } => {
                    *last_size = size;
                    if !can_retry || size == old {
                        return Err(reasons::witness_size_conflict(size).into());
                    }
                    can_retry = false;
                }
                CosignOutcome::Unavailable(cause) => {
                    return Err(reasons::witness_unavailable(cause).into());
                }
                CosignOutcome::Refused(cause) => {
                    return Err(reasons::witness_refused(cause).into());
                }
                CosignOutcome::Fork(cause) => {
                    return Err(WitnessFailure::fork(reasons::witness_saw_fork(cause)));
                }
            }
        }
    }

    /// Returns the proof that the checkpoint extends the log's first `old_size` entries.
    async fn consistency_proof(&self, old_size: u64) -> Result<Vec<Digest>, Reason> {
        if old_size == 0 || old_size == self.size {
            return Ok(Vec::new());
        }
        match timeout(READ_TIMEOUT, self.cached_proof(old_size)).await {
            Ok(proof) => proof.map_err(log_unreadable),
            Err(_elapsed) => Err(reasons::own_log_unresponsive()),
        }
    }

    /// Holds the cache's lock while reading the log, so that each proof is computed only once.
    async fn cached_proof(&self, old_size: u64) -> Result<Vec<Digest>, ReadError> {
        let mut proofs = self.proofs.lock().await;
        if let Some(proof) = proofs.get(&old_size) {
            return Ok(proof.clone());
        }
        let proof = consistency(self.shared.bus.log().as_ref(), old_size, self.size).await?;
        proofs.insert(old_size, proof.clone());
        Ok(proof)
    }

    /// Classifies a witness that has cosigned more entries than this checkpoint covers. If the log
    /// has that many by now, the round is merely outdated. Otherwise the log has lost entries.
    fn diagnose_witness_ahead(&self, cosigned_size: u64) -> WitnessFailure {
        let log_size = self.shared.bus.log().head().position.get();
        if cosigned_size <= log_size {
            return reasons::witness_size_conflict(cosigned_size).into();
        }
        WitnessFailure::fork(reasons::witness_ahead_of_log(cosigned_size, log_size))
    }
}

fn log_unreadable(error: ReadError) -> Reason {
    reasons::own_log_unreadable().with_diagnostic(error)
}
