//! `strongroom-signer share backup`: splits this signer's share of an MPC key into *backup shards*, one
//! mnemonic for each security officer.
//!
//! Shards are only shown on the terminal, unless `--to-files` is given. The command also writes a
//! signed *confirmation*, which the operator submits to the server so that the event log records
//! the backup, and a public [`RecoverySheet`]. An *epoch* is one generation of the key's shares.

use std::{
    collections::BTreeSet,
    io::{IsTerminal, Write, stdin, stdout},
    path::PathBuf,
};

use clap::Args;
use strongroom_chains::key_address;
use strongroom_domain::{
    AddressPath, Branch, Bytes, Command, IdOrLabel, approval_message, decide,
    key::{ActiveKey, BackedUp},
};
use strongroom_secrets::{IfExists, hd::SeedPhrase, write_durably};
use strongroom_shards::{BackupShards, RecoverySheet, SheetWallet, Split, rebuild, split, typing};
use strongroom_signer::{shard_overlap::ShardOverlap, shares::ShareName, threshold::KeyShare};

use super::{OpenedSigner, files::SignerConfigFile, now, write_json};
use crate::BoxError;

#[derive(Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    file: SignerConfigFile,
    /// The key's ID, or the label of its wallet
    #[arg(long)]
    key: IdOrLabel,
    /// The user IDs of the security officers who each get a shard, in shard order
    #[arg(long, value_delimiter = ',', required = true)]
    officers: Vec<IdOrLabel>,
    /// The number of shards required to restore the share
    #[arg(long)]
    threshold: u16,
    /// Make the backup even if some of its officers hold shards of another share of this key. Fewer
    /// officers can then rebuild the whole key, and auditors see an exception
    #[arg(long)]
    allow_shared_officers: bool,
    /// Write each shard to a file with mode 0600 in this directory instead of showing it. For
    /// ceremonies that print the files, and for tests
    #[arg(long, value_name = "DIRECTORY")]
    to_files: Option<PathBuf>,
    /// The output file for the signer's confirmation. It is not secret. Submit it with
    /// `strongroom key record-backup`. The recovery sheet is written next to it, with the
    /// extension `.sheet.json`
    #[arg(long = "out", value_name = "FILE")]
    confirmation: PathBuf,
}

/// Runs the command, which is safe while the signer runs. After a crash, destroy the shards and
/// start again.
pub(crate) fn backup(arguments: &Arguments) -> Result<(), BoxError> {
    let is_at_terminal = stdin().is_terminal() && stdout().is_terminal();
    if arguments.to_files.is_none() && !is_at_terminal {
        return Err("run this at a terminal to see the shards, or add --to-files".into());
    }
    let sheet_path = arguments.confirmation.with_extension("sheet.json");
    if sheet_path.exists() {
        return Err(format!("{} already exists: move it away", sheet_path.display()).into());
    }
    // Don't drop root privileges, because the signer's user may not be able to write to the output
    // directory.
    let opened = OpenedSigner::open(arguments.file.read()?)?;
    let active = opened.active(opened.find_key(&arguments.key)?)?;
    check_not_superseded(&opened, active)?;
    let share = opened.held_share(active)?;
    let officers = u16::try_from(arguments.officers.len()).unwrap_or(u16::MAX);
    let protocol = active.plan.protocol;
    let split = split(protocol, &share.signing_share(), officers, arguments.threshold)?;
    check_shards(&split, &*share, active, arguments.threshold)?;
    let confirmation = confirmation(&opened, arguments, &split.commitment, active.epoch)?;
    warn_before_backup(&opened, arguments, active, &confirmation)?;
    let sheet = sheet(&opened, active, share.participant(), &split.commitment)?;
    let signer = confirmation.signer;
    for (number, (shard, officer)) in (1_u16..).zip(split.shards.iter().zip(&confirmation.officers))
    {
        let title = format!(
            "Shard {number} of {officers} for officer {officer}\nkey {}\nsigner {signer}, epoch {}",
            active.plan.key, confirmation.epoch
        );
        match &arguments.to_files {
            Some(directory) => {
                let path = directory.join(format!("shard-{number}.txt"));
                let line =
                    zeroize::Zeroizing::new(format!("{number} {}\n", shard.to_text().expose()));
                write_durably(&path, line.as_bytes(), IfExists::Keep)?;
            }
            None => show(&title, shard)?,
        }
    }
    write_json(&sheet_path, &sheet)?;
    // Write the confirmation last, so that the log can't record a backup whose shards weren't all
    // handed out.
    write_json(&arguments.confirmation, &confirmation)?;
    let path = arguments.confirmation.display();
    writeln!(
        stdout(),
        "created {officers} shards, of which {} restore the share. Send the signer's confirmation \
         in {path} to the server: the backup only counts when the log contains it. Keep a copy \
         of the recovery sheet {} with each shard",
        arguments.threshold,
        sheet_path.display()
    )?;
    Ok(())
}

/// Refuses a share that a refresh or reshare may have replaced since this signer's copy of the log
/// ends. The log would reject its backup, but only after the officers had got shards that never expire.
fn check_not_superseded(opened: &OpenedSigner, active: &ActiveKey) -> Result<(), BoxError> {
    let Some(change) = &active.change else { return Ok(()) };
    // A change can't complete until each of its participants has stored its new share.
    let next = ShareName { epoch: change.epoch, ..opened.share_name(active) };
    if change.index_of(opened.id()).is_some() && !next.path(&opened.config.data).exists() {
        return Ok(());
    }
    Err(format!(
        "a refresh or reshare is replacing this signer's share of epoch {}, so no shard was \
         created. Run this again when `strongroom key show` has no open change, and the running \
         signer has caught up with the log",
        active.epoch
    )
    .into())
}

/// Collects what `strongroom-recover` needs besides the shards.
fn sheet(
    opened: &OpenedSigner,
    active: &ActiveKey,
    participant: u16,
    commitment: &[Bytes],
) -> Result<RecoverySheet, BoxError> {
    let logged = active.wallets.iter().filter_map(|id| opened.verified.state().wallets.get(id));
    let mut logged: Vec<_> = logged.filter_map(|wallet| wallet.active().ok()).collect();
    logged.sort_by_key(|wallet| wallet.sibling.is_some());
    let mut wallets = Vec::new();
    for wallet in logged {
        let count = |branch| {
            let paths = wallet.addresses.values().map(|derived| derived.path);
            let last = paths.filter(|path| path.branch == branch).map(|path| path.index).max();
            last.map_or(0, |last| last.saturating_add(1))
        };
        wallets.push(SheetWallet {
            network: wallet.network,
            first_address: key_address(active, wallet.network, AddressPath::OMNIBUS)?,
            address_count: count(Branch::Deposit),
            change_count: count(Branch::Change),
        });
    }
    Ok(RecoverySheet {
        format: RecoverySheet::FORMAT.to_owned(),
        key: active.plan.key,
        protocol: active.plan.protocol,
        public_key: active.public_key.clone(),
        epoch: active.epoch,
        threshold: active.plan.threshold,
        participant,
        commitment: commitment.to_vec(),
        wallets,
    })
}

/// Warns the operator about who could rebuild the key, before any shard leaves this process. A
/// shard can't be revoked, so a known overlap is an error unless the operator has allowed it.
fn warn_before_backup(
    opened: &OpenedSigner,
    arguments: &Arguments,
    active: &ActiveKey,
    planned: &BackedUp,
) -> Result<(), BoxError> {
    let recorded = opened.backups.get(&active.plan.key).map_or_default(Vec::as_slice);
    let mut warnings = Vec::new();
    if let Some(overlap) = ShardOverlap::find(planned, recorded) {
        let overlap = describe_overlap(&overlap, active.plan.threshold);
        if !arguments.allow_shared_officers {
            let advice = "No shard was created. Choose other officers, or accept the risk with \
                          --allow-shared-officers";
            return Err(format!("{overlap} {advice}").into());
        }
        warnings.push(overlap);
    }
    // Confirmations are carried to the server by hand, and a compromised server can withhold them,
    // so the absence of an overlap in the log proves little.
    warnings.push(format!(
        "the shards of {} shares rebuild the whole key, without any signer or approval. This \
         signer only knows the backups in its copy of the log. Ask each officer, and stop if one \
         holds a shard of another signer's share of this key, or operates another signer.",
        active.plan.threshold
    ));
    let epochs = recorded.iter().map(|backup| backup.epoch);
    for epoch in epochs.filter(|epoch| *epoch != active.epoch).collect::<BTreeSet<_>>() {
        warnings.push(format!(
            "the shards of epoch {epoch} never expire. Destroy any that remain once the current \
             shares are backed up."
        ));
    }
    let mut out = stdout();
    for warning in warnings {
        writeln!(out, "warning: {warning}")?;
    }
    if arguments.to_files.is_none() {
        writeln!(out, "Press Enter to continue, or Ctrl-C to stop.")?;
        out.flush()?;
        typing::line()?.ok_or("the backup was canceled, and no shard was shown")?;
    }
    Ok(())
}

fn describe_overlap(overlap: &ShardOverlap, key_threshold: u16) -> String {
    let mut sentences = vec!["some officers would hold shards of several shares.".to_owned()];
    for (officer, signers) in &overlap.officers {
        sentences.extend(signers.iter().map(|signer| {
            format!("Officer {officer} already has a shard of the share of signer {signer}.")
        }));
    }
    sentences.push(if overlap.restorable_shares >= usize::from(key_threshold) {
        "The officers of this backup could rebuild the WHOLE KEY among themselves.".to_owned()
    } else {
        "Fewer officers would have to collude to rebuild the whole key.".to_owned()
    });
    sentences.join(" ")
}

/// Checks that the first `threshold` shards restore the share, and that the commitment matches the
/// share's public point.
fn check_shards(
    split: &Split,
    share: &dyn KeyShare,
    active: &ActiveKey,
    threshold: u16,
) -> Result<(), BoxError> {
    let first = (1..=threshold).zip(&split.shards).map(|(number, shard)| (number, shard.to_text()));
    let shards: BackupShards = first.collect();
    let restored = rebuild(active.plan.protocol, &split.commitment, &shards)?;
    let public = split.commitment.first().map(Bytes::as_slice);
    if restored == share.signing_share() && public == Some(share.verifying_share().as_slice()) {
        return Ok(());
    }
    Err("the shards don't restore the share, so none was given out".into())
}

/// Builds and signs the confirmation of the backup, and checks that the log would accept it.
fn confirmation(
    opened: &OpenedSigner,
    arguments: &Arguments,
    commitment: &[Bytes],
    epoch: u32,
) -> Result<BackedUp, BoxError> {
    let state = opened.verified.state();
    let governance = state.governance.in_force()?;
    let officers = arguments.officers.iter().map(|officer| opened.find_user(officer));
    let officers = officers.collect::<Result<Vec<_>, _>>()?;
    if let Some(unknown_user) = officers.iter().find(|id| !governance.users.contains_key(id)) {
        return Err(format!("user {unknown_user} is not in the governance configuration").into());
    }
    let key = opened.find_key(&arguments.key)?;
    let mut backup = BackedUp {
        signer: opened.id(),
        epoch,
        taken_at: now(),
        threshold: arguments.threshold,
        officers,
        commitment: commitment.to_vec(),
        signature: Bytes::default(),
    };
    let text = approval_message::backup(governance.log, key, &backup);
    backup.signature = opened.identity.sign_text(&text);
    // Dry-run the command now. The server would reject an invalid backup (say, one officer with two
    // shards) only after the shards were handed out.
    let record = Command::BackUpKey { key, backed_up: backup.clone() };
    decide(state, record, backup.taken_at)?;
    Ok(backup)
}

/// Shows a shard on the terminal's alternate screen until its officer presses Enter.
fn show(title: &str, shard: &SeedPhrase) -> Result<(), BoxError> {
    let _screen = typing::AlternateScreen::open()?;
    let mut out = stdout();
    writeln!(out, "{title}\n\nWrite these words down. Keep them secret:\n")?;
    let text = shard.to_text();
    for (number, word) in (1_u16..).zip(text.expose().split(' ')) {
        write!(out, "{number:>4} {word:<10}")?;
        if number.is_multiple_of(4) {
            writeln!(out)?;
        }
    }
    writeln!(out, "\nPress Enter after you have written them down and compared them.")?;
    out.flush()?;
    drop(typing::line()?);
    Ok(())
}
