//! Keys, the steps of their ceremonies, and the backups of their shares.

use crate::{
    ApplyError, Cells, KeyBackupHistoryRow, KeyBackupRow, KeyProofState, KeyRow, KeyState,
    KeyStepKind, KeyStepRow, LoggedEvent, Rows, cells,
};
use strongroom_domain::{
    Event, KeyId, Stream, WalletId,
    key::{BackedUp, CeremonyRequested, KeyEvent as E},
    reasons,
};

pub(super) fn apply(rows: &Rows<'_, KeyRow>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
    let (Stream::Key(id), Event::Key(event)) = (logged.stream, logged.event) else {
        return Ok(());
    };
    // Also changes `changed_at`.
    let set = |changes: Cells<KeyRow>| {
        rows.update(&[&id], cells!(KeyRow { changed_at: logged.time }))?;
        rows.update(&[&id], changes)
    };
    let quarantine = |reason, culprit| {
        set(cells!(KeyRow { state: KeyState::Quarantined, reason: Some(reason), culprit }))
    };
    let end_change = |reason| cells!(KeyRow { change: None, change_reason: reason });
    match event {
        E::CeremonyRequested(requested) => insert(rows, logged, requested),
        E::CeremonyApproved(_) => set(cells!(KeyRow { state: KeyState::Generating })),
        E::CeremonyRetried(retried) => set(cells!(KeyRow { epoch: retried.epoch })),
        E::CeremonyFailed(failed) => {
            set(cells!(KeyRow { state: KeyState::Failed, reason: Some(failed.reason.clone()) }))
        }
        E::Activated(activated) => set(cells!(KeyRow {
            state: KeyState::Unproven,
            public_key: Some(activated.public_key.clone())
        })),
        E::Proven(_) => {
            set(cells!(KeyRow { proof: KeyProofState::Given }))?;
            // A quarantined key stays quarantined.
            rows.change(&[&id], |row| {
                if row.get(KeyRow::state)? == KeyState::Unproven {
                    row.set(KeyRow::state, KeyState::Active);
                }
                Ok(())
            })
        }
        E::Assigned(assigned) => {
            // A new sibling wallet puts a retired key back in use.
            set(cells!(KeyRow { state: KeyState::Active }))?;
            add_wallet(rows, id, assigned.wallet)
        }
        E::Retired(_) => set(cells!(KeyRow { state: KeyState::Retired })),
        // A security officer's quarantine blames no signer.
        E::Halted(halted) => {
            quarantine(reasons::quarantined_by_security_officer(halted.user, &halted.reason), None)
        }
        E::Quarantined(quarantined) => quarantine(quarantined.reason.clone(), quarantined.culprit),
        E::Released(_) => {
            set(cells!(KeyRow { reason: None, culprit: None }))?;
            rows.change(&[&id], |row| {
                let is_proven = row.get(KeyRow::proof)? == KeyProofState::Given;
                let state = if is_proven { KeyState::Active } else { KeyState::Unproven };
                row.set(KeyRow::state, state);
                Ok(())
            })
        }
        E::ChangeRequested(requested) => {
            set(cells!(KeyRow { change: Some(requested.change.clone()) }))
        }
        E::ChangeRetried(retried) => {
            set(cells!(KeyRow { change_reason: Some(retried.reason.clone()) }))
        }
        E::ChangeFailed(failed) => set(end_change(Some(failed.reason.clone()))),
        E::EpochAdvanced(advanced) => {
            let participants: Vec<_> = advanced.participants.values().copied().collect();
            set(cells!(KeyRow { epoch: advanced.epoch, participants }))?;
            set(cells!(KeyRow { refreshed_at: Some(logged.time) }))?;
            set(end_change(None))
        }
        E::ChangeApproved(_) | E::CosignerProven(_) => set(Cells::default()),
        E::RoundPublished(_)
        | E::Confirmed(_)
        | E::EpochConfirmed(_)
        | E::WalletAbandoned(_)
        | E::BackedUp(_)
        | E::RecoveryDrilled(_) => Ok(()),
    }
}

fn insert(
    rows: &Rows<'_, KeyRow>,
    logged: &LoggedEvent<'_>,
    requested: &CeremonyRequested,
) -> Result<(), ApplyError> {
    rows.insert(cells!(KeyRow {
        key: requested.plan.key,
        requested_at: logged.time,
        protocol: requested.plan.protocol,
        threshold: requested.plan.threshold,
        participants: requested.plan.participants.clone(),
        waivers: Some(requested.plan.waivers.clone()).filter(|waivers| !waivers.is_empty()),
        proposal: requested.proposal,
        initiator: requested.initiator,
        state: KeyState::AwaitingApproval,
        epoch: 1,
        wallets: Vec::new(),
        proof: KeyProofState::Awaited,
        changed_at: logged.time
    }))
}

fn add_wallet(rows: &Rows<'_, KeyRow>, key: KeyId, wallet: WalletId) -> Result<(), ApplyError> {
    rows.change(&[&key], |row| {
        let mut wallets = row.get(KeyRow::wallets)?;
        wallets.push(wallet);
        row.set(KeyRow::wallets, wallets);
        Ok(())
    })
}

pub(super) fn apply_step(
    rows: &Rows<'_, KeyStepRow>,
    logged: &LoggedEvent<'_>,
) -> Result<(), ApplyError> {
    let (id, signer, step) = match (logged.stream, logged.event) {
        (Stream::Key(id), Event::Key(E::RoundPublished(round))) => {
            (id, round.signer, KeyStepKind::Round)
        }
        (Stream::Key(id), Event::Key(E::Confirmed(share))) => {
            (id, share.signer, KeyStepKind::Confirmed)
        }
        (Stream::Key(id), Event::Key(E::EpochConfirmed(share))) => {
            (id, share.signer, KeyStepKind::EpochConfirmed)
        }
        _ => return Ok(()),
    };
    rows.insert(cells!(KeyStepRow { key: id, taken_at: logged.time, signer, step }))
}

pub(super) fn apply_backup(
    rows: &Rows<'_, KeyBackupRow>,
    logged: &LoggedEvent<'_>,
) -> Result<(), ApplyError> {
    match (logged.stream, logged.event) {
        (Stream::Key(id), Event::Key(E::BackedUp(backup))) => {
            // Only the latest backup of each signer's share is kept here.
            rows.take(&[&id, &backup.signer])?;
            let BackedUp { signer, epoch, threshold, taken_at, .. } = *backup;
            rows.table().insert(cells!(KeyBackupHistoryRow {
                key: id,
                signer,
                epoch,
                threshold,
                officers: backup.officers.clone(),
                taken_at
            }))?;
            rows.insert(cells!(KeyBackupRow {
                key: id,
                signer,
                epoch,
                threshold,
                officers: backup.officers.clone(),
                taken_at
            }))
        }
        (Stream::Key(id), Event::Key(E::RecoveryDrilled(drill))) => rows.update(
            &[&id, &drill.signer],
            cells!(KeyBackupRow { drilled_at: Some(drill.taken_at) }),
        ),
        _ => Ok(()),
    }
}
