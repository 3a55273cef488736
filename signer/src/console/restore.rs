//! `strongroom-signer restore` and `drill`: restore a share from officers' shards, or test that the
//! shards would restore it.
//!
//! A restored share never signs. It lets the signer join a change that gives all participants new shares.
//! Usually helpers, which are other participants, compute a share for a signer that joins. A change
//! without helpers is one in which a backup is restored.

use std::{
    io::{Write, stdout},
    path::PathBuf,
};

use clap::Args;
use strongroom_domain::{
    Bytes, KeyId, approval_message,
    key::{ActiveKey, BackedUp, RecoveryDrilled},
};
use strongroom_signer::{
    backup::rebuild, shares::ShareError, signing_history::SigningHistory, threshold,
};

use super::{OpenedSigner, files::SignerConfigFile, now, typing, write_confirmation};
use crate::Failure;

#[derive(Args)]
pub(crate) struct RestoreArguments {
    #[command(flatten)]
    file: SignerConfigFile,
    /// The key's id
    #[arg(long)]
    key: KeyId,
}

#[derive(Args)]
pub(crate) struct DrillArguments {
    #[command(flatten)]
    file: SignerConfigFile,
    /// The key's id
    #[arg(long)]
    key: KeyId,
    /// The output file with the signer's confirmation. It is public, and belongs to `POST
    /// /api/v1/keys/{key}/drills`
    #[arg(long)]
    confirmation: PathBuf,
}

/// Restores the scalar of a share of the epoch in use. A quorum must have approved a change in
/// which this signer joins without helpers. That change then creates new shares.
pub(crate) fn restore(arguments: &RestoreArguments) -> Result<(), Failure> {
    let opened = OpenedSigner::open(arguments.file.read_as_owner()?)?;
    // Locks the journal, so the signer can't be running.
    let _journal = SigningHistory::open(&opened.config.data.join("journal"))?;
    let active = opened.active(arguments.key)?;
    let (backup, participant) = approved_backup(&opened, active)?;
    let name = opened.share_name(active);
    let protocol = active.plan.protocol;
    // The share was restored before, or never lost.
    if name.load_scalar(&opened.sealer, &opened.config.data, protocol).is_ok() {
        writeln!(stdout(), "this signer already has that share")?;
        return Ok(());
    }
    let path = name.path(&opened.config.data);
    if path.exists() {
        let path = path.display();
        let reason = format!("{path} exists but can't be opened: move it away, and restore again");
        return Err(reason.into());
    }
    let shards = typing::shards(protocol, backup)?;
    let scalar = rebuild(protocol, &backup.commitment, &shards)?;
    // The scalar is checked before it is stored, because from then on this signer counts as having it.
    let implementation = threshold::protocol(protocol).ok_or(ShareError::Unsupported(protocol))?;
    implementation.check_signing_share(active.public_package.as_slice(), participant, &scalar)?;
    name.store_restored(&opened.sealer, &opened.config.data, &scalar)?;
    writeln!(
        stdout(),
        "restored share {participant} of key {}, epoch {}. Start the signer: the approved change then \
         creates new shares for all participants",
        arguments.key,
        active.epoch
    )?;
    Ok(())
}

/// The backup that a quorum decided to restore, and this signer's number as a participant.
fn approved_backup<'a>(
    opened: &OpenedSigner,
    active: &'a ActiveKey,
) -> Result<(&'a BackedUp, u16), Failure> {
    let me = opened.id();
    let change = active.change.as_ref().filter(|change| change.approved);
    let joining = change
        .filter(|change| change.request.helpers.is_empty())
        .and_then(|change| change.request.joining)
        .filter(|joining| joining.signer == me);
    let Some(joining) = joining else {
        return Err(
            "in this signer's log no quorum has approved that its share is restored from a \
                    backup. If one has, start the signer for a moment to update its log"
                .into(),
        );
    };
    let lost = active.participants.get(&joining.index);
    let backup = lost.and_then(|lost| active.backups.get(lost));
    let backup = backup.filter(|backup| backup.epoch == active.epoch);
    Ok((backup.ok_or("the log contains no backup of that share")?, joining.index))
}

/// Works while the signer runs. Stores nothing but the signer's confirmation.
pub(crate) fn drill(arguments: &DrillArguments) -> Result<(), Failure> {
    // Root stays root, because the output goes to a directory that the signer's user may not write to.
    let opened = OpenedSigner::open(arguments.file.read()?)?;
    let active = opened.active(arguments.key)?;
    let me = opened.id();
    let backup = active.backups.get(&me).filter(|backup| backup.epoch == active.epoch);
    let backup =
        backup.ok_or("the log contains no backup of this signer's share of the current epoch")?;
    let share = opened.held_share(active)?;
    let shards = typing::shards(active.plan.protocol, backup)?;
    let scalar = rebuild(active.plan.protocol, &backup.commitment, &shards)?;
    if scalar != share.signing_share() {
        return Err(
            "the shards match their backup, but not this signer's share: create a new backup"
                .into(),
        );
    }
    drop(scalar);
    let mut drill = RecoveryDrilled {
        signer: me,
        epoch: active.epoch,
        taken_at: now(),
        officers: typing::officers(backup, &shards),
        signature: Bytes::default(),
    };
    let log = opened.audited.state().governance.in_force()?.log;
    let text = approval_message::drill(log, arguments.key, &drill);
    drill.signature = opened.identity.sign_text(&text);
    write_confirmation(&arguments.confirmation, &drill)?;
    let path = arguments.confirmation.display();
    writeln!(stdout(), "the shards restore the share. The signer's confirmation is in {path}")?;
    Ok(())
}
