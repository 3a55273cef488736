//! One checkpoint round: the server signs the log's head, submits it to all witnesses concurrently,
//! and posts the checkpoint as soon as enough have cosigned it. It keeps adding late cosignatures
//! until the next round starts.
//!
//! Each submission includes a consistency proof from the size that the witness cosigned last, so
//! the server tracks that size.

use super::{
    CosignOutcome, Shared, Submission, Witness,
    health::describe_missing,
    policy::{CosignatureCollector, Policy},
    publish::Item,
};
use crate::{jobs::blocking, reasons};
use futures::{StreamExt as _, stream::FuturesUnordered};
use std::{
    collections::{BTreeMap, btree_map::Entry},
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
    last_size: Mutex<u64>,
}

impl TrackedWitness {
    pub(super) fn new(witness: Arc<dyn Witness>) -> Self {
        Self { witness, last_size: Mutex::new(0) }
    }
}

/// Why a witness gave no cosignature.
struct Silence {
    reason: Reason,
    /// Whether the witness has seen a different history of this log.
    is_fork: bool,
}

impl From<Reason> for Silence {
    fn from(reason: Reason) -> Self {
        Self { reason, is_fork: false }
    }
}

/// A checkpoint that the log has signed and that awaits cosignatures.
struct Draft {
    shared: Arc<Shared>,
    size: u64,
    note: String,
    /// The number of this draft's round.
    round: u64,
    /// The consistency proofs so far, by their old size. Witnesses usually need the same one.
    proofs: Mutex<BTreeMap<u64, Vec<Digest>>>,
}

/// Runs one round for the log's head. Returns the checkpoint's size, or why it isn't witnessed.
pub(super) async fn run(shared: &Arc<Shared>, policy: Arc<Policy>) -> Result<u64, Reason> {
    let log = shared.bus.log();
    let size = log.head().position.get();
    // The log's keys must not sign the entry that replaces them, which may have been appended since
    // the policy was read.
    if shared.origin().as_deref() != Some(policy.origin()) {
        return Err(reasons::log_keys_just_changed());
    }
    let head = tree_head(log.as_ref(), size).await;
    let head = head.map_err(|error| reasons::own_log_unreadable().with_diagnostic(error))?;
    let signer = Arc::clone(&shared.signer);
    let verifier = policy.log().clone();
    let note = blocking(move || signer.sign(&verifier, head)).await;
    let note = note.map_err(|error| reasons::checkpoint_signing_failed().with_diagnostic(error))?;
    // From here on, drafts of earlier rounds are stale and aren't submitted to any more witnesses.
    let round = shared.last_round.fetch_add(1, Ordering::Relaxed).wrapping_add(1);
    let cosigned = policy.begin(&note).map_err(reasons::own_checkpoint_invalid)?;
    let (posted, mut posts) = mpsc::unbounded_channel();
    let draft = Draft { shared: Arc::clone(shared), size, note, round, proofs: Mutex::default() };
    // The task outlives the first post, to add the cosignatures of slow witnesses.
    let collecting = tokio::spawn(draft.collect(cosigned, posted));
    match posts.recv().await {
        Some(()) => Ok(size),
        None => Err(collecting
            .await
            .unwrap_or_else(|panic| reasons::step_panicked().with_diagnostic(panic))),
    }
}

impl Draft {
    /// Submits the draft concurrently to all witnesses in the governance configuration, and waits
    /// for every response. Notifies `posted` of each checkpoint with enough cosignatures. Returns a
    /// description of the missing ones.
    async fn collect(
        self,
        mut cosigned: CosignatureCollector,
        posted: mpsc::UnboundedSender<()>,
    ) -> Reason {
        let shared = &self.shared;
        let names = cosigned.policy.names();
        shared.health.retain_witnesses(&names);
        let mut responses = FuturesUnordered::new();
        for name in &names {
            let draft = &self;
            responses.push(async move { (name, draft.request(name).await) });
        }
        let mut missing = BTreeMap::new();
        while let Some((name, response)) = responses.next().await {
            let added = response.and_then(|lines| Ok(cosigned.add(name, &lines)?));
            if let Err(Silence { reason, is_fork }) = added {
                shared.health.silent(name, &reason, is_fork);
                shared.request(Item::Witness(name.clone()));
                missing.insert(name.clone(), reason);
                continue;
            }
            shared.health.cosigned(name, self.size);
            let Some(checkpoint) = cosigned.checkpoint() else { continue };
            // A slow witness can respond after the log's keys have changed. Its checkpoint must not
            // replace one under the new keys.
            if shared.origin().as_ref() == Some(&checkpoint.origin) {
                shared.checkpoint_cache.post(&Arc::new(checkpoint));
                shared.request(Item::Keep);
            }
            // Fails once the round is over.
            let _ = posted.send(());
        }
        describe_missing(cosigned.count(), cosigned.policy.needed(), &missing)
    }

    /// Requests a witness's signature lines, without verifying them. Retries once if the witness
    /// requires a proof from a different size.
    async fn request(&self, name: &str) -> Result<String, Silence> {
        // A witness without an address counts as silent, so that users notice.
        let tracked = self.shared.witnesses.iter().find(|tracked| tracked.witness.name() == name);
        let TrackedWitness { witness, last_size } =
            tracked.ok_or_else(reasons::witness_address_missing)?;
        // Waits until a slow witness has responded to the previous round.
        let mut last_size = last_size.lock().await;
        if self.shared.last_round.load(Ordering::Relaxed) != self.round {
            return Err(reasons::checkpoint_superseded().into());
        }
        let mut can_retry = true;
        loop {
            let old = *last_size;
            if old > self.size {
                // Reset the size, because the witness may report a different one next time.
                *last_size = 0;
                return Err(self.witness_is_ahead(old));
            }
            let proof = self.proof(old).await?;
            let submission =
                Submission { old, proof, size: self.size, checkpoint: self.note.clone() };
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
                    let reason = reasons::witness_saw_fork(cause);
                    return Err(Silence { reason, is_fork: true });
                }
            }
        }
    }

    /// Returns the consistency proof that the log's first `old` entries are unchanged.
    async fn proof(&self, old: u64) -> Result<Vec<Digest>, Reason> {
        if old == 0 || old == self.size {
            return Ok(Vec::new());
        }
        let log = self.shared.bus.log();
        let proving = async {
            let mut proofs = self.proofs.lock().await;
            Ok::<_, ReadError>(match proofs.entry(old) {
                Entry::Occupied(proof) => proof.get().clone(),
                Entry::Vacant(slot) => {
                    slot.insert(consistency(log.as_ref(), old, self.size).await?).clone()
                }
            })
        };
        let proof = timeout(READ_TIMEOUT, proving).await;
        let proof = proof.map_err(|_late| reasons::own_log_unresponsive())?;
        proof.map_err(|error| reasons::own_log_unreadable().with_diagnostic(error))
    }

    /// Handles a witness that has cosigned more entries than the draft has. If our log is also
    /// shorter than that, it has been truncated.
    fn witness_is_ahead(&self, cosigned: u64) -> Silence {
        let end = self.shared.bus.log().head().position.get();
        if cosigned <= end {
            return reasons::witness_size_conflict(cosigned).into();
        }
        let reason = reasons::witness_ahead_of_log(cosigned, end);
        Silence { reason, is_fork: true }
    }
}
