//! `strongroom-signer share restore` and `drill`: rebuild an MPC key share from the security officers'
//! backup shards, or test that the shards would rebuild it.
//!
//! A restored share never signs. It only lets the signer join a reshare (a *change*), which gives
//! all participants new shares and starts a new *epoch*. Normally other participants, the
//! *helpers*, compute the share of a joining signer. A change without helpers means that the share
//! comes from a backup.

use std::{
    io::{Write, stdout},
    path::PathBuf,
};

use clap::Args;
use strongroom_domain::{
    Bytes, IdOrLabel, UserId, approval_message,
    key::{ActiveKey, BackedUp, Protocol, RecoveryDrilled},
};
use strongroom_shards::{BackupShards, rebuild, typing};
use strongroom_signer::{shares::ShareError, signing_history::SigningHistory, threshold};

use super::{OpenedSigner, files::SignerConfigFile, now, write_json};
use crate::BoxError;

#[derive(Args)]
pub(crate) struct RestoreArguments {
    #[command(flatten)]
    file: SignerConfigFile,
    /// The key's ID, or the label of its wallet
    #[arg(long)]
    key: IdOrLabel,
}

#[derive(Args)]
pub(crate) struct DrillArguments {
    #[command(flatten)]
    file: SignerConfigFile,
    /// The key's ID, or the label of its wallet
    #[arg(long)]
    key: IdOrLabel,
    /// The output file for the signer's confirmation. It is not secret. Submit it with
    /// `strongroom key record-drill`
    #[arg(long = "out", value_name = "FILE")]
    confirmation: PathBuf,
}

/// Restores the scalar of a share of the current epoch. A quorum must have approved a reshare that
/// this signer joins without helpers, which then creates new shares.
pub(crate) fn restore(arguments: &RestoreArguments) -> Result<(), BoxError> {
    let opened = OpenedSigner::open(arguments.file.read_as_owner()?)?;
    // Taking the journal lock ensures that the signer isn't running.
    let _journal = SigningHistory::open(&opened.config.data.join("journal"))?;
    let key = opened.find_key(&arguments.key)?;
    let active = opened.active(key)?;
    let (backup, participant) = approved_backup(&opened, active)?;
    let name = opened.share_name(active);
    let protocol = active.plan.protocol;
    // Nothing to do if the share was already restored, or was never lost.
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
    let shards = typed_shards(protocol, backup)?;
    let scalar = rebuild(protocol, &backup.commitment, &shards)?;
    // Verify the scalar before storing it, because from then on this signer counts as holding the
    // share.
    let implementation = threshold::protocol(protocol).ok_or(ShareError::Unsupported(protocol))?;
    implementation.check_signing_share(active.public_package.as_slice(), participant, &scalar)?;
    name.store_restored(&opened.sealer, &opened.config.data, &scalar)?;
    writeln!(
        stdout(),
        "restored share {participant} of key {key}, epoch {}. Start the signer: the approved change then \
         creates new shares for all participants",
        active.epoch
    )?;
    Ok(())
}

/// Returns the backup whose restore a quorum has approved, and the participant index that this
/// signer takes over.
fn approved_backup<'a>(
    opened: &OpenedSigner,
    active: &'a ActiveKey,
) -> Result<(&'a BackedUp, u16), BoxError> {
    let me = opened.id();
    let change = active.change.as_ref().filter(|change| change.approved);
    let joining = change
        .filter(|change| change.request.helpers.is_empty())
        .and_then(|change| change.request.joining)
        .filter(|joining| joining.signer == me);
    let Some(joining) = joining else {
        return Err(
            "according to this signer's log, no quorum has approved restoring its share from a \
            backup. If one has, start the signer briefly to update its log"
                .into(),
        );
    };
    let lost = active.participants.get(&joining.index);
    let backup = lost.and_then(|lost| active.backups.get(lost));
    let backup = backup.filter(|backup| backup.epoch == active.epoch);
    Ok((backup.ok_or("the log contains no backup of that share")?, joining.index))
}

/// Runs a recovery drill, which is safe while the signer runs. It writes nothing but the signer's
/// confirmation.
pub(crate) fn drill(arguments: &DrillArguments) -> Result<(), BoxError> {
    // Don't drop root privileges, because the signer's user may not be able to write to the output
    // directory.
    let opened = OpenedSigner::open(arguments.file.read()?)?;
    let key = opened.find_key(&arguments.key)?;
    let active = opened.active(key)?;
    let me = opened.id();
    let backup = active.backups.get(&me).filter(|backup| backup.epoch == active.epoch);
    let backup =
        backup.ok_or("the log contains no backup of this signer's share of the current epoch")?;
    let share = opened.held_share(active)?;
    let shards = typed_shards(active.plan.protocol, backup)?;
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
        officers: officers(backup, &shards),
        signature: Bytes::default(),
    };
    let log = opened.verified.state().governance.in_force()?.log;
    let text = approval_message::drill(log, key, &drill);
    drill.signature = opened.identity.sign_text(&text);
    write_json(&arguments.confirmation, &drill)?;
    let path = arguments.confirmation.display();
    writeln!(stdout(), "the shards restore the share. The signer's confirmation is in {path}")?;
    Ok(())
}

/// Reads a threshold of the backup's shards from standard input.
fn typed_shards(protocol: Protocol, backup: &BackedUp) -> Result<BackupShards, BoxError> {
    let officers = (1_u16..).zip(&backup.officers).map(|(number, id)| format!("  {number}  {id}"));
    let officers = officers.collect::<Vec<_>>().join("\n");
    let heading = format!("Officers and their shards:\n\n{officers}");
    typing::shards(protocol, &backup.commitment, &heading)
}

/// Returns the officers to whom these shards were issued.
fn officers(backup: &BackedUp, shards: &BackupShards) -> Vec<UserId> {
    let numbered = (1_u16..).zip(&backup.officers);
    numbered.filter(|(number, _)| shards.contains_key(number)).map(|(_, id)| *id).collect()
}
