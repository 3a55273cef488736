//! Validates the log's records of MPC share backups and recovery drills.
//!
//! A participant backs up its share by splitting it into *shards*, one per officer, a threshold of
//! which restore it. In a *recovery drill*, officers prove that their shards still do. The log
//! records who holds shards and when the last drill was. The shards themselves are on paper and
//! never in the log. An *epoch* numbers one generation of the key's shares.

use super::{ActiveKey, BackedUp, KeyEvent, KeyScheme, Protocol, RecoveryDrilled};
use std::collections::BTreeSet;
use strongroom_primitives::{ErrorCode, Reason, Refusal, SignerId, reasons};

/// The maximum number of shard holders for one share (docs/internals/decisions/0034-backups.md).
const MAX_OFFICERS: usize = 10;

fn refuse<T>(reason: Reason) -> Result<T, Refusal> {
    ErrorCode::KeyBackup.refuse(reason)
}

/// Returns the length in bytes of a compressed point on the protocol's curve.
const fn point_length(protocol: Protocol) -> usize {
    if matches!(protocol, Protocol::FrostEd25519) { 32 } else { 33 }
}

impl ActiveKey {
    /// Checks that this is an MPC key, that `signer` holds a share of it, and that `epoch` is
    /// current.
    fn check_share(&self, signer: SignerId, epoch: u32) -> Result<(), Refusal> {
        if self.plan.protocol.scheme() == KeyScheme::Multisig {
            return refuse(reasons::backup_of_multisig_key());
        }
        if self.plan.protocol.scheme() != KeyScheme::Threshold {
            return refuse(reasons::backup_requires_mpc_key());
        }
        if self.index_of(signer).is_none() {
            return refuse(reasons::signer_holds_no_share(signer));
        }
        if epoch != self.epoch {
            return refuse(reasons::key_epoch_not_current(self.epoch, epoch));
        }
        Ok(())
    }

    /// Validates a backup, which replaces the signer's previous one.
    pub(super) fn back_up(&self, backed_up: BackedUp) -> Result<Vec<KeyEvent>, Refusal> {
        let BackedUp { signer, epoch, threshold, officers, commitment, .. } = &backed_up;
        self.check_share(*signer, *epoch)?;
        let threshold = usize::from(*threshold);
        let distinct: BTreeSet<_> = officers.iter().collect();
        if distinct.len() != officers.len() {
            return refuse(reasons::backup_officer_duplicate());
        }
        if threshold < 2 || threshold > officers.len() || officers.len() > MAX_OFFICERS {
            return refuse(reasons::backup_threshold_invalid(
                threshold,
                officers.len(),
                MAX_OFFICERS,
            ));
        }
        let length = point_length(self.plan.protocol);
        if commitment.len() != threshold || commitment.iter().any(|point| point.0.len() != length) {
            return refuse(reasons::backup_commitment_malformed(threshold, length));
        }
        match self.backups.get(signer) {
            // A retry of the same command is a no-op.
            Some(backup) if *backup == backed_up => Ok(Vec::new()),
            // An older backup can't replace a newer one.
            Some(backup) if backup.taken_at >= backed_up.taken_at => {
                refuse(reasons::backup_not_newer(backup.taken_at))
            }
            Some(_) | None => Ok(vec![backed_up.into()]),
        }
    }

    /// Validates a recovery drill against the signer's backup of the current epoch.
    pub(super) fn drill(&self, drilled: RecoveryDrilled) -> Result<Vec<KeyEvent>, Refusal> {
        let RecoveryDrilled { signer, epoch, officers, taken_at, .. } = &drilled;
        self.check_share(*signer, *epoch)?;
        let Some(backup) = self.backups.get(signer).filter(|backup| backup.epoch == *epoch) else {
            return refuse(reasons::drill_backup_missing());
        };
        let distinct: BTreeSet<_> = officers.iter().collect();
        let have_shards = officers.iter().all(|officer| backup.officers.contains(officer));
        let are_enough = distinct.len() >= usize::from(backup.threshold);
        if !have_shards || !are_enough || distinct.len() != officers.len() {
            return refuse(reasons::drill_officers_invalid(backup.threshold));
        }
        match self.drilled.get(signer) {
            Some(last) if last == taken_at => Ok(Vec::new()),
            // Otherwise an old drill could be replayed as a new one indefinitely.
            Some(last) if last > taken_at => refuse(reasons::drill_not_newer(*last)),
            _ if *taken_at < backup.taken_at => refuse(reasons::drill_predates_backup()),
            Some(_) | None => Ok(vec![drilled.into()]),
        }
    }
}
