//! Detects missing log entries at startup, and recovers the log from its copies (decision 0013).
//!
//! No signer is trusted. Its *claim* counts only with the server's own signature, which it keeps for
//! the last entry that it received, or with a witnessed checkpoint. The signature also covers
//! `name_number`, which increases whenever a quorum rolls the log back or changes its keys.
//!
//! | Module | Purpose |
//! |---|---|
//! | `copies` | Reads the server's log, the operator's files and the signers |
//! | `download` | Fetches a signer's entries in turns, so that a malicious one can't stall the rest |
//! | `branch` | Verifies one of those histories |
//! | `choice` | Chooses among them |
//! | `recover` | Completes the server's log, and drafts a rollback |

mod branch;
mod choice;
mod copies;
mod download;
mod recover;

use std::{
    io,
    path::{Path, PathBuf},
};

use strongroom_api::config::Config;
use strongroom_commands::{Bus, checkpoints::CheckpointCache, signers::SignerCopies};
use strongroom_domain::{Head, SignerId, Timestamp};
use strongroom_store::{AppendLog, Position, ReadError, Record, copy::CopyError};
use strongroom_transport::TlsKey;

pub use copies::DownloadError;
pub(crate) use recover::{Recovered, RecoveryOptions, recover};

use crate::{ServeError, data_directory::DataDirectory, jobs};

/// Why the log is incomplete or couldn't be recovered.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, thiserror::Error)]
pub enum LostEntriesError {
    /// The log lacks the last `missing` entries that the server sent to `signer`.
    #[error(
        "this log lacks {missing} entries that the server has sent to signer {signer}: it is a \
         restored older copy, and is not served. Nothing was changed. Get the entries back with \
         `strongroom-server log recover`"
    )]
    Missing { signer: SignerId, missing: u64 },
    /// The entry at `position` differs from the one that the server sent to `signer`.
    #[error(
        "entry {position} of this log differs from the one sent to signer {signer}: it has \
         another history, and is not served. Nothing was changed. Run \
         `strongroom-server log recover`"
    )]
    OtherHistory { signer: SignerId, position: Position },
    /// The log has no genesis entry, so the signers are unknown.
    #[error(
        "the log has no governance configuration, so the server doesn't know its signers: restore a backup first, \
         or add `--from` with the result of `strongroom-signer log export`"
    )]
    NoGovernance,
    /// No signer responded in time.
    #[error(
        "no signer responds, so it is unknown whether the log is complete: start them, and run \
         `strongroom-server log recover`"
    )]
    NoResponse,
    /// A rollback is needed, but this signer didn't respond.
    #[error(
        "a rollback is needed, but signer {0} doesn't respond, and may have signed for entries that \
         it would abandon. Nothing was changed. Start it, or if it is lost, remove it from [[signers]]"
    )]
    Silent(SignerId),
    /// `signer` proved that entries are missing, but didn't deliver usable ones, for `reason`.
    #[error(
        "signer {signer} has entries that this log lacks, but they can't be used: {reason}. Nothing \
         was changed. Restart that signer, or remove it from [[signers]]"
    )]
    Undelivered { signer: SignerId, reason: String },
    /// `origin` has a checkpoint of `size` entries, but the usable copies end at `head`.
    #[error(
        "{origin} shows that witnesses have cosigned {size} entries, but no copy has them all. \
         Nothing was changed. Add a copy with `--from`. If there is none, a quorum must override the \
         witnesses: add `--abandon-witnessed-after {}`", head.position
    )]
    Unavailable { origin: String, size: u64, head: Head },
    /// The witnessed entry at `position` is dated `time`. The usable entries end at `head`.
    #[error(
        "witnesses have cosigned entry {position}, which is dated {time}, so signers refuse it until \
         then. Nothing was changed. Check this host's clock. Then wait, or have a quorum override the \
         witnesses: add `--abandon-witnessed-after {}`", head.position
    )]
    Future { position: Position, time: Timestamp, head: Head },
    /// `origin` has a checkpoint of `size` entries that contradicts a larger one.
    #[error(
        "{origin} shows that witnesses have cosigned {size} entries of one history, but they have \
         also cosigned another. Nothing was changed. Halt the signers, and see docs/operate/recovery.md"
    )]
    TwoHistories { origin: String, size: u64 },
    /// Only the log's first `kept` entries are in the chosen history, which was exported to `path`.
    #[error(
        "the entries after {kept} in this log must be abandoned, but a log never drops an entry, so \
         it is unchanged. Move it aside, and run this command again with `--from {}`", path.display()
    )]
    Diverged { kept: u64, path: PathBuf },
    /// The server's own log is unreadable or breaks a rule.
    #[error("this log can't be used: {0}. Move it aside, and restore a backup")]
    OwnLog(Box<DownloadError>),
    /// The operator's file at `path` is unreadable or invalid, for `reason`.
    #[error("{} can't be used: {reason}. Nothing was imported: use another copy", path.display())]
    InvalidFile { path: PathBuf, reason: Box<DownloadError> },
    /// The operator's file doesn't verify under the witnesses of any copy.
    #[error(
        "{} isn't a witnessed checkpoint of any copy of the log. Nothing was changed. Add the log \
         that it belongs to with `--from`", .0.display()
    )]
    NotWitnessed(PathBuf),
    /// A file in the data directory can't be accessed.
    #[error("can't use a file in the data directory: {0}")]
    Download(#[from] io::Error),
    /// The local log can't be read.
    #[error("can't read the log: {0}")]
    Read(#[from] ReadError),
    /// The verified entries couldn't be appended to the log.
    #[error(transparent)]
    Copy(#[from] CopyError),
}

impl LostEntriesError {
    fn own_log(reason: DownloadError) -> Self {
        Self::OwnLog(Box::new(reason))
    }

    fn invalid_file(path: &Path, reason: DownloadError) -> Self {
        Self::InvalidFile { path: path.to_owned(), reason: Box::new(reason) }
    }

    fn staging(reason: DownloadError) -> Self {
        Self::Download(io::Error::other(reason))
    }
}

/// Waits for the signers, and fails if one of them proves that the log lacks an entry. Call it
/// before appending anything, because the missing entries could no longer be appended afterwards.
pub(super) async fn require_complete_log(
    config: &Config,
    bus: &Bus,
    tls: &TlsKey,
    checkpoint_cache: &CheckpointCache,
) -> Result<(), ServeError> {
    let governance = bus.read(|state| state.governance.in_force().ok().cloned());
    let governance = governance.ok_or(ServeError::NoGovernance)?;
    let newest_key = DataDirectory::open(&config.data)?.identity()?.log_key;
    for claim in SignerCopies::new(bus, tls, jobs::signer_endpoints(config)).claims().await {
        let Some(signed) = claim.signed else { continue };
        // The missing entries may have activated the server's latest key, and with it a later log
        // name.
        let is_later = signed.name_number > governance.rollbacks;
        let is_ours = signed.is_valid_under(&governance)
            || (is_later && signed.is_signed_by(governance.log, &newest_key));
        if is_ours {
            // A checkpoint proves nothing about the history under a later log name.
            let checkpoint = checkpoint_cache.newest().filter(|_| !is_later);
            let witnessed = checkpoint.map_or(0, |checkpoint| checkpoint.head.size);
            compare(bus.log().as_ref(), witnessed, claim.signer, signed.head).await?;
        }
    }
    Ok(())
}

/// Fails unless the log contains the claimed entry. `witnessed` is the number of entries that
/// enough witnesses have cosigned.
async fn compare(
    log: &dyn AppendLog,
    witnessed: u64,
    signer: SignerId,
    claimed: Head,
) -> Result<(), LostEntriesError> {
    let position = claimed.position;
    let end = log.head().position;
    if position > end {
        let missing = position.get().saturating_sub(end.get());
        return Err(LostEntriesError::Missing { signer, missing });
    }
    // If a signer's entry differs from a witnessed one, the signer was offline while the log
    // continued without its last entries. That raises an alert, but must not block every later
    // start.
    let is_witnessed = position.get() <= witnessed;
    let leaf = log.read_from(position, 1).await?.first().map(Record::leaf);
    if leaf == Some(claimed.leaf) || is_witnessed {
        return Ok(());
    }
    Err(LostEntriesError::OtherHistory { signer, position })
}
