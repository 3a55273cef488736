//! Notices that the log lacks entries, and gets them back from a signer (decision 0013). Both rely only on the server's
//! own signature, which each signer keeps for the last entry that it got.

use std::{
    fs::{self, File},
    io::{self, BufReader, BufWriter},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use strongroom_api::config::Config;
use strongroom_chains::InvalidEntry;
use strongroom_commands::{
    Bus,
    checkpoints::CheckpointCache,
    signers::{SignerClaim, SignerCopies},
};
use strongroom_domain::{
    Reason, Refusal, SignerId, audit::VerifiedState, governance::ActiveGovernance,
};
use strongroom_eventlog::export::{ExportError, ExportReader, ExportWriter};
use strongroom_service::clock;
use strongroom_store::{
    AppendLog, PAGE_LIMIT, Position, ReadError, Record,
    copy::{CopyError, append_export},
};
use strongroom_transport::TlsKey;

use crate::{ServeError, data_directory::DataDirectory, jobs};

/// A command gives up after this time if no signer responds. A server goes on waiting.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// Why a log is not complete, or can't be completed.
#[derive(Debug, thiserror::Error)]
pub enum LostEntriesError {
    #[error(
        "this log lacks {missing} entries that the server has sent to signer {signer}: it is a \
         restored older copy, and is not served. Nothing was changed. Get the entries back with \
         `strongroom-server log recover`"
    )]
    Missing { signer: SignerId, missing: u64 },
    #[error(
        "this log has another entry {position} than the server has sent to signer {signer}: it has \
         another history, and is not served. Nothing was changed. See docs/operate/recovery.md"
    )]
    OtherHistory { signer: SignerId, position: Position },
    #[error(
        "the log has no governance configuration, so the server doesn't know its signers: restore a backup first, \
         or add `--from` with a signer's log.jsonl"
    )]
    NoGovernance,
    #[error(
        "no signer responds, so it is unknown whether the log is complete: start them, and run \
         `strongroom-server log recover`"
    )]
    NoResponse,
    #[error("signer {signer} has entries that this log lacks, but they can't be used: {reason}")]
    Undelivered { signer: SignerId, reason: Box<DownloadError> },
    #[error("can't keep a signer's entries in the data directory: {0}")]
    Download(#[from] io::Error),
    #[error("can't read the log: {0}")]
    Read(#[from] ReadError),
    #[error(transparent)]
    Copy(#[from] CopyError),
}

/// Why the entries that a signer has could not be downloaded or verified.
#[derive(Debug, thiserror::Error)]
pub enum DownloadError {
    #[error("{path}: {error}")]
    File { path: PathBuf, error: io::Error },
    #[error(transparent)]
    Signer(Reason),
    #[error(transparent)]
    Export(#[from] ExportError),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    InvalidEntry(#[from] Box<InvalidEntry>),
    #[error(transparent)]
    Governance(#[from] Refusal),
    #[error("the last entry is not signed by this server's log key")]
    UnsignedHead,
}

/// Whether the log key that the governance configuration names has signed the claim.
fn is_proven(bus: &Bus, claim: &SignerClaim) -> bool {
    bus.read(|state| {
        state.governance.in_force().is_ok_and(|governance| claim.signed.is_valid_under(governance))
    })
}

/// Waits for the signers, and fails if one of them proves that the log lacks an entry. A server calls it before it appends
/// anything, because the missing entries would no longer fit afterwards.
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
        // The missing entries may have put the server's newest key in force, which gave the log a later name.
        let is_later = claim.signed.name_number > governance.rollbacks;
        let is_ours = claim.signed.is_valid_under(&governance)
            || (is_later && claim.signed.is_signed_by(governance.log, &newest_key));
        if is_ours {
            // A checkpoint says nothing about the history under a later name.
            let checkpoint = checkpoint_cache.newest().filter(|_| !is_later);
            let witnessed = checkpoint.map_or(0, |checkpoint| checkpoint.head.size);
            compare(bus.log().as_ref(), witnessed, &claim).await?;
        }
    }
    Ok(())
}

/// Fails unless the log has the claimed entry. Most witnesses have cosigned its first `witnessed` entries.
async fn compare(
    log: &dyn AppendLog,
    witnessed: u64,
    claim: &SignerClaim,
) -> Result<(), LostEntriesError> {
    let signer = claim.signer;
    let position = claim.signed.head.position;
    let end = log.head().position;
    if position > end {
        let missing = position.get().saturating_sub(end.get());
        return Err(LostEntriesError::Missing { signer, missing });
    }
    // A signer whose entry differs from a witnessed one was away while the log went on without its last entries. It raises
    // an alert, but must not stop every later start.
    let is_witnessed = position.get() <= witnessed;
    let leaf = log.read_from(position, 1).await?.first().map(Record::leaf);
    if leaf == Some(claim.signed.head.leaf) || is_witnessed {
        return Ok(());
    }
    Err(LostEntriesError::OtherHistory { signer, position })
}

/// Appends the entries that signers have and the log lacks. Calls `progress` with the last durable position. After a crash
/// the log has some of them, and the next call appends the others.
pub async fn recover(
    config: &Config,
    log: Arc<dyn AppendLog>,
    tls: &TlsKey,
    progress: impl FnMut(Position),
) -> Result<(), ServeError> {
    let path = DataDirectory::open(&config.data)?.download();
    let bus = Bus::open(log, clock::now).await?;
    let copies = SignerCopies::new(&bus, tls, jobs::signer_endpoints(config));
    let recovered = recover_through(&path, &bus, &copies, progress).await;
    // A file that stays is harmless, because it is emptied before each use.
    let _ = fs::remove_file(&path);
    Ok(recovered?)
}

/// Tries the signers, the one with the most entries first. The entries wait in the file at `path` until all of them are
/// verified, because a log never gives an entry back.
async fn recover_through(
    path: &Path,
    bus: &Bus,
    copies: &SignerCopies,
    progress: impl FnMut(Position),
) -> Result<(), LostEntriesError> {
    let name_number = bus.read(|state| Some(state.governance.in_force().ok()?.rollbacks));
    let name_number = name_number.ok_or(LostEntriesError::NoGovernance)?;
    let claims = tokio::time::timeout(RESPONSE_TIMEOUT, copies.claims()).await;
    let log = bus.log();
    // The claims that are proven, but whose entries didn't come.
    let mut undelivered: Vec<(SignerClaim, DownloadError)> = Vec::new();
    for claim in claims.map_err(|_late| LostEntriesError::NoResponse)? {
        // Under a later name the log may have a key that only the missing entries tell.
        let may_be_true = is_proven(bus, &claim) || claim.signed.name_number > name_number;
        if !may_be_true || claim.signed.head.position <= log.head().position {
            continue;
        }
        let governance = match download(path, bus, copies, &claim).await {
            Ok(governance) => governance,
            Err(reason) => {
                tracing::warn!(signer = %claim.signer, %reason, "a signer's entries can't be used");
                if is_proven(bus, &claim) {
                    undelivered.push((claim, reason));
                }
                continue;
            }
        };
        let entries = ExportReader::new(BufReader::new(File::open(path)?));
        append_export(entries, log.as_ref(), progress).await?;
        // These entries may have replaced the key that signed another claim.
        undelivered.retain(|(other, _)| {
            other.signed.head != claim.signed.head && other.signed.is_valid_under(&governance)
        });
        break;
    }
    undelivered.into_iter().next().map_or(Ok(()), |(claim, reason)| {
        Err(LostEntriesError::Undelivered { signer: claim.signer, reason: Box::new(reason) })
    })
}

/// Writes the missing entries to the file. Fails unless the server has signed the last of them. Returns the governance configuration that
/// is in force after them.
async fn download(
    path: &Path,
    bus: &Bus,
    copies: &SignerCopies,
    claim: &SignerClaim,
) -> Result<ActiveGovernance, DownloadError> {
    let file =
        File::create(path).map_err(|error| DownloadError::File { path: path.to_owned(), error })?;
    let mut writer = ExportWriter::new(BufWriter::new(file));
    let log = bus.log();
    copies.download(claim, log.head(), &mut writer).await.map_err(DownloadError::Signer)?;
    writer.finish()?;
    // The rules accept new log keys only with a quorum's approval, so a signer can't name a key of its own. The same key
    // may also have been replaced by these entries, and then it proves nothing any more.
    let verified = audit(log.as_ref(), path).await?;
    let governance = verified.state().governance.in_force()?;
    // Later names are tried first. With an invented one, an attacker of replaced keys would come before the honest signers.
    if claim.signed.name_number == governance.rollbacks && claim.signed.is_valid_under(governance) {
        return Ok(governance.clone());
    }
    Err(DownloadError::UnsignedHead)
}

/// Applies the rules to the log, and then to the entries in the file.
async fn audit(log: &dyn AppendLog, path: &Path) -> Result<VerifiedState, DownloadError> {
    let mut verifier = strongroom_chains::LogVerifier::default();
    let mut apply =
        |entry: &[u8], payload: &[u8]| verifier.extend(entry, payload).map(drop).map_err(Box::new);
    let mut next = Some(Position::FIRST);
    while let Some(position) = next {
        let page = log.read_from(position, PAGE_LIMIT).await?;
        page.iter().try_for_each(|record| apply(&record.bytes, &record.payload))?;
        next = page.last().and_then(|record| record.entry.position.next());
    }
    let file =
        File::open(path).map_err(|error| DownloadError::File { path: path.to_owned(), error })?;
    for pair in ExportReader::new(BufReader::new(file)) {
        let pair = pair?;
        apply(&pair.entry, &pair.payload)?;
    }
    Ok(verifier.finish())
}
