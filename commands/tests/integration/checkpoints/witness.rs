//! An in-process witness with real keys and configurable behavior. A witness cosigns a checkpoint
//! of the event log after verifying that it extends the last one that it cosigned.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use strongroom_commands::{
    checkpoints::{CosignOutcome, Submission, Witness},
    reasons,
};
use strongroom_domain_testkit::{
    checkpoints::signer_witness,
    names::{LOG, clock},
};
use strongroom_eventlog::{
    AddCheckpoint, LogVerifier, Timestamp, TreeHead, WitnessKey, WitnessRefusal, witness,
};
use strongroom_store::BoxFuture;
use tokio::sync::watch;

/// How the witness responds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Behavior {
    Honest,
    Unreachable,
    /// Signs with a key other than the one in the governance configuration.
    WrongKey,
    /// Returns as many signatures as fit in a response.
    Flooding,
}

/// Clones share one witness.
#[derive(Clone)]
pub(crate) struct TestWitness(Arc<Inner>);

struct Inner {
    name: String,
    key: WitnessKey,
    /// A key that isn't in the governance configuration.
    false_key: WitnessKey,
    log: LogVerifier,
    /// The last tree head that it cosigned.
    last: Mutex<Option<TreeHead>>,
    behavior: watch::Sender<Behavior>,
    /// Responses wait until this is true.
    is_responding: watch::Sender<bool>,
    request_count: AtomicU64,
    /// How far its clock is behind, in seconds.
    behind: AtomicU64,
}

impl TestWitness {
    /// Creates the witness of simulated signer `number`.
    pub(crate) fn new(number: u8, log: LogVerifier) -> Self {
        let key = signer_witness(LOG, number);
        let name = key.verifier().name().clone();
        Self(Arc::new(Inner {
            name: name.to_string(),
            key,
            false_key: WitnessKey::ed25519(name, &[number; 32]).unwrap(),
            log,
            last: Mutex::new(None),
            behavior: watch::Sender::new(Behavior::Honest),
            is_responding: watch::Sender::new(true),
            request_count: AtomicU64::new(0),
            behind: AtomicU64::new(0),
        }))
    }

    pub(crate) fn set_behavior(&self, behavior: Behavior) {
        self.0.behavior.send_replace(behavior);
    }

    /// Releases or holds back the witness's responses.
    pub(crate) fn set_responding(&self, is_responding: bool) {
        self.0.is_responding.send_replace(is_responding);
    }

    /// Sets the witness's clock `seconds` behind. Zero restores the correct time.
    pub(crate) fn set_clock_back(&self, seconds: u64) {
        self.0.behind.store(seconds, Ordering::SeqCst);
    }

    /// Makes the witness act as if it had already cosigned `head`, perhaps for another server.
    pub(crate) fn has_cosigned(&self, head: TreeHead) {
        *self.0.last.lock().unwrap() = Some(head);
    }

    pub(crate) fn last(&self) -> Option<TreeHead> {
        *self.0.last.lock().unwrap()
    }

    pub(crate) fn request_count(&self) -> u64 {
        self.0.request_count.load(Ordering::SeqCst)
    }

    fn respond(&self, submission: &Submission) -> CosignOutcome {
        let behavior = *self.0.behavior.borrow();
        if behavior == Behavior::Unreachable {
            return CosignOutcome::Unavailable(reasons::signer_reports_unavailable());
        }
        let request = AddCheckpoint {
            old: submission.old,
            proof: submission.proof.clone(),
            checkpoint: submission.checkpoint.parse().unwrap(),
        };
        let mut last = self.0.last.lock().unwrap();
        match witness::accept(*last, &self.0.log, &request) {
            Ok(accepted) => {
                assert_eq!(accepted.head().size, submission.size);
                *last = Some(accepted.head());
                let key =
                    if behavior == Behavior::WrongKey { &self.0.false_key } else { &self.0.key };
                let lines = if behavior == Behavior::Flooding { 64 } else { 1 };
                let behind = self.0.behind.load(Ordering::SeqCst) * 1_000_000;
                let now = Timestamp::from_micros(clock().micros() - behind);
                let line = |second: u64| {
                    let at = now.plus_seconds(second);
                    key.cosign(&accepted, at).unwrap().to_string()
                };
                CosignOutcome::Cosigned((0..lines).map(line).collect())
            }
            Err(WitnessRefusal::Conflict { size }) => CosignOutcome::Conflict { size },
            Err(refusal @ WitnessRefusal::Inconsistent(_)) => {
                CosignOutcome::Fork(reasons::checkpoint_note_invalid().with_diagnostic(refusal))
            }
            Err(refusal) => {
                CosignOutcome::Refused(reasons::checkpoint_note_invalid().with_diagnostic(refusal))
            }
        }
    }
}

impl Witness for TestWitness {
    fn name(&self) -> &str {
        &self.0.name
    }

    fn cosign<'a>(&'a self, submission: &'a Submission) -> BoxFuture<'a, CosignOutcome> {
        Box::pin(async move {
            self.0.request_count.fetch_add(1, Ordering::SeqCst);
            self.0
                .is_responding
                .subscribe()
                .wait_for(|is_responding| *is_responding)
                .await
                .unwrap();
            self.respond(submission)
        })
    }
}
