//! One round: the server signs the log's head, asks all witnesses at once, and shows the checkpoint
//! as soon as enough have cosigned it. It adds later cosignatures until the next round begins.

use super::{
    CosignedCheckpoint, Shared,
    health::describe_missing,
    policy::Policy,
    publish::Item,
    tracked_witness::{Response, TrackedWitness},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use strongroom_ledger::{Digest, TreeHead};
use strongroom_store::{AppendLog, consistency, tree_head};
use tokio::{
    sync::{Mutex, mpsc, oneshot},
    time::timeout,
};

/// A longer read of our own log is cancelled. Otherwise one that hangs would prevent its witness
/// from being asked again.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// A checkpoint that the log has signed and that witnesses are asked to cosign.
pub(super) struct Draft {
    pub(super) head: TreeHead,
    pub(super) note: String,
    log: Arc<dyn AppendLog>,
    /// The number of this draft's round.
    round: u64,
    /// The number of the last round that has begun.
    last_round: Arc<AtomicU64>,
    /// The proofs for witnesses, by the size that they begin at. Most witnesses need the same one.
    proofs: Mutex<BTreeMap<u64, Arc<Vec<Digest>>>>,
}

impl Draft {
    /// Whether another round has begun.
    pub(super) fn is_stale(&self) -> bool {
        self.last_round.load(Ordering::Relaxed) != self.round
    }

    pub(super) fn end_of_log(&self) -> u64 {
        self.log.head().position.get()
    }

    /// Proves that the log's first `old` entries were not changed.
    pub(super) async fn proof(&self, old: u64) -> Result<Arc<Vec<Digest>>, String> {
        let mut proofs = self.proofs.lock().await;
        if let Some(proof) = proofs.get(&old) {
            return Ok(Arc::clone(proof));
        }
        let proof = if old == 0 || old == self.head.size {
            Vec::new()
        } else {
            let proof = timeout(READ_TIMEOUT, consistency(self.log.as_ref(), old, self.head.size));
            let proof = proof.await.map_err(|_late| "our own log does not respond".to_owned())?;
            proof.map_err(|error| format!("our own log: {error}"))?
        };
        let proof = Arc::new(proof);
        proofs.insert(old, Arc::clone(&proof));
        Ok(proof)
    }
}

/// Runs one round for the log's head. Returns the size of the checkpoint, or why it doesn't count.
pub(super) async fn run(shared: &Arc<Shared>, policy: Arc<Policy>) -> Result<u64, String> {
    let log = shared.bus.log();
    let size = log.head().position.get();
    // Keys must not sign the entry that replaces them, which may have come since the policy was read.
    if shared.origin().as_deref() != Some(policy.origin()) {
        return Err("the log has just got new keys".to_owned());
    }
    let head = tree_head(log.as_ref(), size).await;
    let head = head.map_err(|error| format!("our own log: {error}"))?;
    let signer = Arc::clone(&shared.signer);
    let verifier = policy.log().clone();
    let signing = tokio::task::spawn_blocking(move || signer.sign(&verifier, head)).await;
    let note = signing.map_err(|_died| "the task that signs panicked".to_owned())??;
    // From here on, drafts of earlier rounds are stale, and no further witness is asked to cosign
    // them.
    let round = shared.last_round.fetch_add(1, Ordering::Relaxed).wrapping_add(1);
    let last_round = Arc::clone(&shared.last_round);
    let draft =
        Arc::new(Draft { head, note, log, round, last_round, proofs: Mutex::new(BTreeMap::new()) });
    let (result_sender, result_receiver) = oneshot::channel();
    // Runs on after the round, to add the cosignatures of slow witnesses.
    tokio::spawn(collect(Arc::clone(shared), policy, draft, result_sender));
    result_receiver
        .await
        .unwrap_or_else(|_died| Err("the task that collects cosignatures panicked".to_owned()))
}

/// Asks all witnesses and collects their cosignatures until all have answered. Sends the round's result as
/// soon as enough have cosigned, or at the end if too few have.
async fn collect(
    shared: Arc<Shared>,
    policy: Arc<Policy>,
    draft: Arc<Draft>,
    result_sender: oneshot::Sender<Result<u64, String>>,
) {
    let mut result_sender = Some(result_sender);
    let mut cosigned = match Arc::clone(&policy).begin(&draft.note) {
        Ok(begun) => begun,
        Err(reason) => {
            return finish(&mut result_sender, Err(format!("our own checkpoint: {reason}")));
        }
    };
    let named = policy.names();
    shared.health.retain_witnesses(&named);
    // A witness without an address in the configuration can't be asked. It counts as silent, so
    // that people notice.
    let mut missing = BTreeMap::new();
    for name in &named {
        if !shared.witnesses.iter().any(|tracked| tracked.witness.name() == name) {
            let reason = "the server's configuration has no address for it";
            shared.health.witness(name, Some(reason));
            shared.request(Item::Witness(name.clone()));
            missing.insert(name.clone(), reason.to_owned());
        }
    }
    let mut responses = ask_all(&shared, &named, &draft);
    while let Some((tracked, response)) = responses.recv().await {
        let name = tracked.witness.name();
        let reason = match response {
            Response::Lines(lines) => match cosigned.add(name, &lines) {
                Ok(()) => {
                    shared.health.witness(name, None);
                    if let Some(checkpoint) = cosigned.checkpoint() {
                        post(&shared, &mut result_sender, checkpoint);
                    }
                    continue;
                }
                Err(reason) => reason,
            },
            Response::None(reason) => reason,
            Response::Fork(reason) => {
                shared.health.fork(name, &reason);
                shared.request(Item::Witness(name.to_owned()));
                missing.insert(name.to_owned(), reason);
                continue;
            }
        };
        shared.health.witness(name, Some(&reason));
        shared.request(Item::Witness(name.to_owned()));
        missing.insert(name.to_owned(), reason);
    }
    finish(&mut result_sender, Err(describe_missing(cosigned.count(), policy.needed(), &missing)));
}

/// Puts a checkpoint with enough cosignatures on the board, which ends the round.
fn post(
    shared: &Shared,
    result_sender: &mut Option<oneshot::Sender<Result<u64, String>>>,
    checkpoint: CosignedCheckpoint,
) {
    let size = checkpoint.head.size;
    // A slow witness can answer after the log got new keys. Its checkpoint must not replace theirs.
    if shared.origin().as_ref() == Some(&checkpoint.origin) {
        shared.board.post(&Arc::new(checkpoint));
        shared.request(Item::Keep);
    }
    finish(result_sender, Ok(size));
}

/// Sends the round's result unless it was sent before.
fn finish(
    result_sender: &mut Option<oneshot::Sender<Result<u64, String>>>,
    result: Result<u64, String>,
) {
    if let Some(result_sender) = result_sender.take() {
        // Fails only if the publisher was stopped.
        let _ = result_sender.send(result);
    }
}

/// Asks all witnesses that the charter names at once, and sends each response as it arrives.
fn ask_all(
    shared: &Shared,
    named: &BTreeSet<String>,
    draft: &Arc<Draft>,
) -> mpsc::UnboundedReceiver<(Arc<TrackedWitness>, Response)> {
    let (sender, responses) = mpsc::unbounded_channel();
    let named = shared.witnesses.iter().filter(|tracked| named.contains(tracked.witness.name()));
    for tracked in named.map(Arc::clone) {
        let sender = sender.clone();
        let draft = Arc::clone(draft);
        tokio::spawn(async move {
            let response = tracked.cosign(&draft).await;
            // Fails only if the publisher was stopped.
            let _ = sender.send((tracked, response));
        });
    }
    responses
}
