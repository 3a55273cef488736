//! The signer's role as a witness: it cosigns checkpoints of the log and collects the other
//! witnesses' cosignatures.
//!
//! A *checkpoint* is the log's signed size and Merkle root. The signer cosigns only trees that its
//! own replica of the log (the *follower*) has verified and that extend the last one it cosigned,
//! and records each durably before returning the cosignature. It tracks the other witnesses because
//! it uses its keys only for entries that enough of them have seen.

use std::sync::{MutexGuard, PoisonError, RwLockWriteGuard};

use strongroom_domain::{
    ErrorCode, Refusal, governance::ActiveGovernance, protocol::SignerResponse, reasons,
};
use strongroom_eventlog::{
    AddCheckpoint, Digest, KeyName, Note, Timestamp, TreeHead, WitnessRefusal, WitnessedCheckpoint,
    witness::accept,
};

use super::{Signer, SignerRequestError, corrupt, refuse, unavailable};
use crate::{
    arrivals::ArrivalMark, follower::Follower, latest_checkpoint::LatestCheckpoint,
    signing_history::CosignedTree,
};

impl Signer {
    /// Cosigns a checkpoint that extends the last cosigned one. `proof` is the Merkle consistency
    /// proof from the tree of size `old`.
    pub(super) fn cosign(
        &self,
        old: u64,
        proof: &[Digest],
        checkpoint: &str,
    ) -> Result<SignerResponse, SignerRequestError> {
        let request = AddCheckpoint { old, proof: proof.to_vec(), checkpoint: note(checkpoint)? };
        // Held until the end, so that two requests can't both be checked against the same previous
        // tree.
        let mut last_cosigned = self.signing_history.cosigned();
        let mut follower = self.follower_mut();
        // The entries must be durable before this signer vouches for them.
        let head = follower.commit()?;
        let follower = RwLockWriteGuard::downgrade(follower);
        let governance = current_governance(&follower)?;
        let origin = governance.origin();
        let previous = last_cosigned.as_ref().filter(|cosigned| cosigned.origin == origin);
        let previous =
            previous.map(|cosigned| TreeHead { size: cosigned.size, root: cosigned.root });
        let log = governance.log_verifier().map_err(invalid_governance_key)?;
        let accepted = match accept(previous, &log, &request) {
            Ok(accepted) => accepted,
            Err(WitnessRefusal::Conflict { size }) => {
                return Ok(SignerResponse::WitnessConflict { size });
            }
            // Both of the log's keys signed it, but its history differs from this signer's.
            Err(error @ WitnessRefusal::Inconsistent(_)) if is_fork(&follower, &request) => {
                let reason = reasons::signer_checkpoint_inconsistent().with_diagnostic(error);
                return refuse(ErrorCode::SignerLogFork, reason);
            }
            Err(error) => return Err(invalid_checkpoint(error).into()),
        };
        require_own_tree(&follower, accepted.head())?;
        self.require_halts_covered(&follower, accepted.head().size)?;
        let name = governance.witness_name(self.id);
        drop(follower);
        let key = self
            .identity
            .witness(KeyName::new(&name).map_err(invalid_governance_key)?)
            .map_err(invalid_governance_key)?;
        let TreeHead { size, root } = accepted.head();
        let cosigned = CosignedTree { origin, size, root };
        self.signing_history.cosign(&mut last_cosigned, cosigned, head)?;
        let signature = key
            .cosign(&accepted, self.now())
            .map_err(|error| corrupt(reasons::signer_cosigning_failed().with_diagnostic(error)))?;
        Ok(SignerResponse::Cosigned { signature: signature.to_string() })
    }

    /// Returns the size of the last cosigned checkpoint, by which the server notices a restored
    /// disk.
    pub(super) fn cosigned_size(&self) -> u64 {
        self.signing_history.cosigned().as_ref().map_or(0, |tree| tree.size)
    }

    /// Records the witnesses' cosignatures of a checkpoint, so that later requests can rely on its
    /// entries. Halts the follower if the checkpoint reveals a fork.
    pub(super) fn accept_checkpoint(
        &self,
        checkpoint: &str,
    ) -> Result<SignerResponse, SignerRequestError> {
        let note = note(checkpoint)?;
        let mut follower = self.follower_mut();
        let policy =
            current_governance(&follower)?.minimum_policy().map_err(invalid_governance_key)?;
        let witnessed = policy.witnessed_checkpoint(&note).map_err(invalid_checkpoint)?;
        let tree = witnessed.head();
        let cosigned_at = majority_time(&follower, &witnessed)?;
        match follower.roots().at(tree.size) {
            Some(root) if root == tree.root => {}
            // A majority of witnesses saw a different history, so nothing in this one can be
            // trusted.
            Some(root) => {
                let reason = reasons::signer_log_forked(tree.size, tree.root, root);
                follower.stop(reason.clone());
                return Err(corrupt(reason));
            }
            None => require_own_tree(&follower, tree)?,
        }
        self.store_checkpoint(&mut follower, &note, tree.size)?;
        let size = follower.accept_checkpoint(&witnessed, self.now())?;
        // The entries existed by `cosigned_at`, even if this signer received them later, so their
        // waiting periods may have begun earlier than it assumed.
        let mark = ArrivalMark { position: tree.size, arrived_by: cosigned_at };
        let is_earlier = follower.record_witnessed_arrival(mark, self.now());
        if self.require_not_halted().is_ok() {
            self.destroy_old_shares(&follower);
        }
        drop(follower);
        if is_earlier {
            self.signing_history.record_mark(mark)?;
        }
        Ok(SignerResponse::Witnessed { size })
    }

    /// Durably stores a checkpoint and its entries, unless one that covers them is already stored.
    /// Until then no request may rely on it, so a crash loses only a checkpoint that had no effect.
    fn store_checkpoint(
        &self,
        follower: &mut Follower,
        note: &Note,
        size: u64,
    ) -> Result<(), SignerRequestError> {
        let mut latest = self.latest_checkpoint();
        // A later origin doesn't suffice, because witnesses start afresh under it, at any size.
        if latest.as_ref().is_none_or(|latest| latest.size < size) {
            follower.commit()?;
            *latest = Some(LatestCheckpoint::write(&self.directory, note).map_err(unavailable)?);
        }
        Ok(())
    }

    pub(super) fn latest_checkpoint(&self) -> MutexGuard<'_, Option<LatestCheckpoint>> {
        // The value only changes after the file was written, so a poisoned lock is still usable.
        self.latest_checkpoint.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the time by which a majority of witnesses had cosigned.
///
/// It can be too early only if all of that majority lie, because the entries existed when the first
/// honest one cosigned.
fn majority_time(
    follower: &Follower,
    witnessed: &WitnessedCheckpoint,
) -> Result<Timestamp, SignerRequestError> {
    let mut times: Vec<_> = witnessed.cosigners().iter().map(|cosigner| cosigner.at).collect();
    times.sort_unstable();
    let majority_index = current_governance(follower)?.cosignatures(1).saturating_sub(1);
    let seconds = times.get(majority_index).copied().unwrap_or(u64::MAX);
    Ok(Timestamp::EPOCH.plus_seconds(seconds))
}

/// Parses a checkpoint as a signed note.
fn note(checkpoint: &str) -> Result<Note, SignerRequestError> {
    let note: Result<Note, _> = checkpoint.parse();
    Ok(note.map_err(invalid_checkpoint)?)
}

/// Returns the governance configuration in force. Fails until a pending rollback entry has been
/// applied, because it changes the log's name (the checkpoint origin).
fn current_governance(follower: &Follower) -> Result<&ActiveGovernance, SignerRequestError> {
    let governance = follower.verified()?.state().governance.in_force()?;
    if follower.awaits_rollback() {
        return refuse(ErrorCode::SignerLogBehind, reasons::signer_log_lacks_rollback());
    }
    Ok(governance)
}

/// Requires that this signer's copy of the log has the same root at the tree's size.
fn require_own_tree(follower: &Follower, tree: TreeHead) -> Result<(), SignerRequestError> {
    let TreeHead { size, root } = tree;
    let own_size = follower.roots().head().size;
    match follower.roots().at(size) {
        Some(own) if own == root => Ok(()),
        Some(own) => {
            let reason = reasons::signer_checkpoint_root_mismatch(size, root, own);
            refuse(ErrorCode::SignerLogFork, reason)
        }
        None if size > own_size => {
            refuse(ErrorCode::SignerLogBehind, reasons::signer_checkpoint_ahead(size, own_size))
        }
        None => {
            refuse(ErrorCode::SignerCheckpoint, reasons::signer_checkpoint_too_old(size, own_size))
        }
    }
}

/// Returns whether the checkpoint's root contradicts this signer's log, regardless of the
/// consistency proof.
fn is_fork(follower: &Follower, request: &AddCheckpoint) -> bool {
    let checkpoint: Result<strongroom_eventlog::Checkpoint, _> = request.checkpoint.text().parse();
    checkpoint.is_ok_and(|checkpoint| {
        let TreeHead { size, root } = checkpoint.head();
        follower.roots().at(size).is_some_and(|own| own != root)
    })
}

/// Converts an invalid-key error, which shouldn't occur because governance rules reject invalid
/// keys.
fn invalid_governance_key(error: impl std::fmt::Display) -> SignerRequestError {
    corrupt(reasons::signer_governance_key_invalid().with_diagnostic(error))
}

fn invalid_checkpoint(error: impl std::fmt::Display) -> Refusal {
    let reason = reasons::signer_checkpoint_invalid().with_diagnostic(error);
    Refusal::new(ErrorCode::SignerCheckpoint, reason)
}
