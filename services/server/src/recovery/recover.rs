//! `strongroom-server log recover`: compares all copies of the log, completes the server's own, and
//! drafts a rollback for the signers that are on another branch.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::{self, BufReader},
    path::{Path, PathBuf},
};

use clap::Args;
use serde::Serialize;
use strongroom_api::config::Config;
use strongroom_domain::{Head, SignerId, governance::Rollback};
use strongroom_eventlog::export::ExportReader;
use strongroom_secrets::{IfExists, write_durably};
use strongroom_store::{AppendLog, Position, copy::append_export};
use strongroom_transport::TlsKey;

use super::{
    LostEntriesError,
    branch::Branch,
    choice::{Choice, OfferedCheckpoint, choose},
    copies::Copies,
};
use crate::{ServeError, data_directory::DataDirectory};

/// What a recovery reads besides the signers, and how it drafts a rollback.
#[derive(Args, Default)]
pub(crate) struct RecoveryOptions {
    /// Another copy of the log: the server's or a signer's export, or a mirror's or backup's
    /// `log.db`. Required if the log is empty.
    #[arg(long = "from", value_name = "FILE", num_args = 1..)]
    copies: Vec<PathBuf>,
    /// The `checkpoint` file of a mirror or an air-gapped signer, whose entries must be kept.
    #[arg(long = "checkpoint", value_name = "FILE", num_args = 1..)]
    checkpoints: Vec<PathBuf>,
    /// Draft a rollback even if no signer needs one, for an outside witness on another branch.
    #[arg(long)]
    rollback: bool,
    /// Draft an override, which abandons the entries after this position even if they are
    /// witnessed. Withdrawals in them can then be paid twice.
    #[arg(long, value_name = "POSITION")]
    abandon_witnessed_after: Option<u64>,
    /// The rollback's number. Only needed if a signer refuses the default as too low.
    #[arg(long)]
    number: Option<u32>,
}

/// The outcome of [`recover`].
#[derive(Serialize)]
pub(crate) struct Recovered {
    /// The number of entries that were appended.
    #[serde(rename = "recovered")]
    appended: u64,
    /// The log's last entry.
    head: Head,
    /// The number of entries that are proven to be witnessed.
    witnessed: u64,
    /// The enrolled signers that didn't take part, including air-gapped ones.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    signers_not_read: BTreeSet<SignerId>,
    /// The signers with entries that the log lacks. They need the rollback's certificate.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    signers_to_roll_back: BTreeSet<SignerId>,
    /// The draft of a rollback, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    draft: Option<PathBuf>,
    /// What the operator does next.
    next: &'static str,
}

/// Continues the log with the longest witnessed history, calling `progress` with the last durable
/// position.
///
/// After a crash, the log holds a prefix of that history, and the next call appends the rest.
pub(crate) async fn recover(
    config: &Config,
    log: &dyn AppendLog,
    tls: &TlsKey,
    options: &RecoveryOptions,
    progress: impl FnMut(Position),
) -> Result<Recovered, ServeError> {
    let directory = DataDirectory::open(&config.data)?;
    let staging = directory.download();
    let recovered = async {
        fs::create_dir_all(&staging)?;
        // An earlier draft may continue from another entry.
        ignore_missing(fs::remove_file(directory.rollback_draft()))?;
        let mut copies = Copies::new(log, &staging).await.map_err(LostEntriesError::own_log)?;
        for path in &options.copies {
            let read = copies.read_file(path).await;
            read.map_err(|reason| LostEntriesError::invalid_file(path, reason))?;
        }
        copies.read_signers(config, tls).await;
        let choice = options.choose(&copies, &directory)?;
        options.continue_with(&copies, &choice, log, &directory, progress).await
    }
    .await;
    // Leftover files are harmless, because each is truncated before its next use.
    let _ = fs::remove_dir_all(&staging);
    Ok(recovered?)
}

impl RecoveryOptions {
    /// Chooses a history. Unless this is an override, it has every entry that is proven to exist.
    fn choose(
        &self,
        copies: &Copies<'_>,
        directory: &DataDirectory,
    ) -> Result<Choice, LostEntriesError> {
        if copies.claims.is_empty() && !copies.silent.is_empty() {
            return Err(LostEntriesError::NoResponse);
        }
        let checkpoints = self.offered_checkpoints(copies, &directory.checkpoint())?;
        let max_size = self.abandon_witnessed_after.unwrap_or(u64::MAX);
        let choice = choose(&copies.branches, &copies.claims, &checkpoints, max_size);
        let mut choice = choice.ok_or(LostEntriesError::NoGovernance)?;
        if self.abandon_witnessed_after.is_some() {
            return Ok(choice);
        }
        let governance = chosen(copies, &choice)?.governance.as_ref();
        for claim in &copies.claims {
            if let Some((reason, signed)) =
                copies.undelivered.get(&claim.signer).zip(claim.signed.as_ref())
                && governance.is_some_and(|governance| signed.is_valid_under(governance))
                && !copies.branches.iter().any(|branch| branch.contains(signed.head))
            {
                let (signer, reason) = (claim.signer, reason.to_string());
                return Err(LostEntriesError::Undelivered { signer, reason });
            }
        }
        choice.loss.take().map_or(Ok(choice), Err)
    }

    /// Collects the checkpoints of the server, the signers and the operator. Only the operator's must
    /// be valid, or else a malicious signer could stop the recovery.
    fn offered_checkpoints(
        &self,
        copies: &Copies<'_>,
        saved: &Path,
    ) -> Result<Vec<OfferedCheckpoint>, LostEntriesError> {
        let offer =
            |source, text: &str| Some(OfferedCheckpoint { source, note: text.parse().ok()? });
        let from_signers = copies.claims.iter().filter_map(OfferedCheckpoint::from_claim);
        let mut offered: Vec<_> = from_signers.collect();
        let own = ignore_missing(fs::read_to_string(saved))?;
        offered.extend(own.and_then(|text| offer(saved.display().to_string(), &text)));
        let is_witnessed = |checkpoint: &OfferedCheckpoint| {
            copies.branches.iter().any(|branch| branch.verify_witnessed(&checkpoint.note).is_some())
        };
        for path in &self.checkpoints {
            let text = fs::read_to_string(path);
            let text = text.map_err(|error| LostEntriesError::invalid_file(path, error.into()))?;
            let checkpoint = offer(path.display().to_string(), &text).filter(is_witnessed);
            offered.push(checkpoint.ok_or_else(|| LostEntriesError::NotWitnessed(path.clone()))?);
        }
        Ok(offered)
    }

    /// Appends the entries that the log lacks, and drafts a rollback if one is needed.
    async fn continue_with(
        &self,
        copies: &Copies<'_>,
        choice: &Choice,
        log: &dyn AppendLog,
        directory: &DataDirectory,
        progress: impl FnMut(Position),
    ) -> Result<Recovered, LostEntriesError> {
        let (branch, head) = (chosen(copies, choice)?, choice.head);
        let governance = branch.governance.as_ref().ok_or(LostEntriesError::NoGovernance)?;
        let diverged = copies
            .claims
            .iter()
            .filter(|claim| !branch.contains(claim.head) || claim.head.position > head.position);
        let signers_to_roll_back: BTreeSet<_> = diverged.map(|claim| claim.signer).collect();
        let abandons_witnessed = self.abandon_witnessed_after.is_some();
        let has_draft = self.rollback || abandons_witnessed || !signers_to_roll_back.is_empty();
        // The silent signer may be the only one that has a later checkpoint, and has signed for it.
        if let Some(signer) = copies.silent.first().filter(|_| has_draft) {
            return Err(LostEntriesError::Silent(*signer));
        }

        let (before, size) = (log.head().position.get(), head.position.get());
        let kept = branch.shared.min(size);
        if kept < before {
            let path = directory.recovered_log();
            copies.export(choice.index, 0, size, &path).await.map_err(LostEntriesError::staging)?;
            return Err(LostEntriesError::Diverged { kept, path });
        }
        let missing = directory.download().join("missing.jsonl");
        copies
            .export(choice.index, before, size, &missing)
            .await
            .map_err(LostEntriesError::staging)?;
        append_export(ExportReader::new(BufReader::new(File::open(missing)?)), log, progress)
            .await?;

        let draft = has_draft.then(|| directory.rollback_draft());
        if let Some(path) = &draft {
            let (number, abandoned) = (self.rollback_number(copies), abandoned(copies, head));
            let log = governance.log;
            let rollback = Rollback { log, number, abandoned, from: head, abandons_witnessed };
            let json = serde_json::to_vec_pretty(&rollback).map_err(io::Error::from)?;
            write_durably(path, &json, IfExists::Replace).map_err(io::Error::other)?;
        }
        let is_unread = |id: &SignerId| copies.claims.iter().all(|claim| claim.signer != *id);
        Ok(Recovered {
            appended: size.saturating_sub(before),
            head,
            witnessed: choice.witnessed,
            signers_not_read: governance.signers.keys().copied().filter(is_unread).collect(),
            signers_to_roll_back,
            draft,
            next: if has_draft {
                "keep the server stopped, and have the quorum run `strongroom log rollback sign` on \
                 the draft"
            } else {
                "start the server"
            },
        })
    }

    /// Returns a number that no branch has had in its name.
    fn rollback_number(&self, copies: &Copies<'_>) -> u32 {
        let used = copies.branches.iter().filter_map(|branch| branch.governance.as_ref());
        let highest = used.map(|governance| governance.rollbacks).fold(0, u32::max);
        self.number.unwrap_or(highest.saturating_add(1))
    }
}

fn chosen<'a>(copies: &'a Copies<'_>, choice: &Choice) -> Result<&'a Branch, LostEntriesError> {
    copies.branches.get(choice.index).ok_or(LostEntriesError::NoGovernance)
}

/// Returns a position after `from` that no copy goes beyond.
fn abandoned(copies: &Copies<'_>, from: Head) -> Position {
    let read = copies.branches.iter().filter_map(|branch| Position::new(branch.size()));
    let reported = copies.claims.iter().map(|claim| claim.head.position);
    read.chain(reported).fold(from.position.next().unwrap_or(Position::LAST), Position::max)
}

fn ignore_missing<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}
