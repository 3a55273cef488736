//! Detects missing log entries and recovers them from a signer (decision 0013).
//!
//! Both steps trust only the server's own signature, which each signer keeps for the last entry it
//! received.
//!
//! A signer's report of that entry and signature is its *claim*. The signature also covers
//! `name_number`, which increases whenever a quorum rolls the log back to an earlier entry or
//! changes its keys.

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

/// How long a command waits for a signer to respond. The server waits indefinitely.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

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
         another history, and is not served. Nothing was changed. See docs/operate/recovery.md"
    )]
    OtherHistory { signer: SignerId, position: Position },
    /// The log has no genesis entry, so the signers are unknown.
    #[error(
        "the log has no governance configuration, so the server doesn't know its signers: restore a backup first, \
         or add `--from` with a signer's log.jsonl"
    )]
    NoGovernance,
    /// No signer responded in time.
    #[error(
        "no signer responds, so it is unknown whether the log is complete: start them, and run \
         `strongroom-server log recover`"
    )]
    NoResponse,
    /// `signer` proved that entries are missing, but didn't deliver usable ones, for `reason`.
    #[error("signer {signer} has entries that this log lacks, but they can't be used: {reason}")]
    Undelivered { signer: SignerId, reason: Box<DownloadError> },
    /// The file of downloaded entries can't be accessed.
    #[error("can't store a signer's entries in the data directory: {0}")]
    Download(#[from] io::Error),
    /// The local log can't be read.
    #[error("can't read the log: {0}")]
    Read(#[from] ReadError),
    /// The verified entries couldn't be appended to the log.
    #[error(transparent)]
    Copy(#[from] CopyError),
}

/// Why a signer's entries couldn't be downloaded or verified.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, thiserror::Error)]
pub enum DownloadError {
    /// Creating or opening the staging file at `path` failed with `error`.
    #[error("{path}: {error}")]
    File { path: PathBuf, error: io::Error },
    /// The download from the signer failed.
    #[error(transparent)]
    Signer(Reason),
    /// The staging file couldn't be written or parsed.
    #[error(transparent)]
    Export(#[from] ExportError),
    /// The local log can't be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// An entry failed verification.
    #[error(transparent)]
    InvalidEntry(#[from] Box<InvalidEntry>),
    /// The verified entries contain no active governance configuration.
    #[error(transparent)]
    Governance(#[from] Refusal),
    /// The last entry isn't signed by the log key that is active after it.
    #[error("the last entry is not signed by this server's log key")]
    UnsignedHead,
}

/// Returns `true` if the claim is signed by the log key in the governance configuration.
fn is_proven(bus: &Bus, claim: &SignerClaim) -> bool {
    bus.read(|state| {
        state.governance.in_force().is_ok_and(|governance| claim.signed.is_valid_under(governance))
    })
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
        // The missing entries may have activated the server's latest key, and with it a later log
        // name.
        let is_later = claim.signed.name_number > governance.rollbacks;
        let is_ours = claim.signed.is_valid_under(&governance)
            || (is_later && claim.signed.is_signed_by(governance.log, &newest_key));
        if is_ours {
            // A checkpoint proves nothing about the history under a later log name.
            let checkpoint = checkpoint_cache.newest().filter(|_| !is_later);
            let witnessed = checkpoint.map_or(0, |checkpoint| checkpoint.head.size);
            compare(bus.log().as_ref(), witnessed, &claim).await?;
        }
    }
    Ok(())
}

/// Fails unless the log contains the claimed entry. `witnessed` is the number of entries that a
/// majority of witnesses has cosigned.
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
    // If a signer's entry differs from a witnessed one, the signer was offline while the log
    // continued without its last entries. That raises an alert, but must not block every later
    // start.
    let is_witnessed = position.get() <= witnessed;
    let leaf = log.read_from(position, 1).await?.first().map(Record::leaf);
    if leaf == Some(claim.signed.head.leaf) || is_witnessed {
        return Ok(());
    }
    Err(LostEntriesError::OtherHistory { signer, position })
}

/// Recovers missing entries from the signers, calling `progress` with the last durable position.
///
/// After a crash, the log holds a prefix of the entries, and the next call appends the rest.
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
    // A leftover file is harmless, because it is truncated before each use.
    let _ = fs::remove_file(&path);
    Ok(recovered?)
}

/// Tries each signer, starting with the one that has the most entries. Entries are staged at `path`
/// until all are verified, because an appended entry can't be removed.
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
    // Proven claims whose entries couldn't be obtained.
    let mut undelivered: Vec<(SignerClaim, DownloadError)> = Vec::new();
    for claim in claims.map_err(|_late| LostEntriesError::NoResponse)? {
        // Under a later name, the log may have a key that only the missing entries reveal.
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

/// Downloads the missing entries to `path`, and returns the governance configuration that is active
/// after them. Fails unless the server signed the last entry.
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
    // New log keys are valid only with a quorum's approval, so a signer can't introduce its own.
    // These entries may also have replaced the key that signed the claim, in which case the
    // signature proves nothing.
    let verified = audit(log.as_ref(), path).await?;
    let governance = verified.state().governance.in_force()?;
    // Later names are tried first, so an attacker holding a replaced key could otherwise get ahead
    // of the honest signers by inventing one.
    if claim.signed.name_number == governance.rollbacks && claim.signed.is_valid_under(governance) {
        return Ok(governance.clone());
    }
    Err(DownloadError::UnsignedHead)
}

/// Verifies the log, followed by the entries in the file at `path`.
async fn audit(log: &dyn AppendLog, path: &Path) -> Result<VerifiedState, DownloadError> {
    let mut verifier = strongroom_chains::HistoryVerifier::default();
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
