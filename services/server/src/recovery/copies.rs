//! Reads and verifies every copy of the log that a recovery can reach.
//!
//! Nothing is appended until all are compared, because an appended entry can't be removed. The
//! entries that the server's own log lacks wait in a staging directory, in one file for each branch.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io::{BufReader, BufWriter},
    ops::Range,
    path::{Path, PathBuf},
    time::Duration,
};

use futures::future::join_all;
use strongroom_api::config::Config;
use strongroom_chains::InvalidEntry;
use strongroom_commands::signers::{SignerClaim, SignerCopies};
use strongroom_domain::{Reason, SignerId};
use strongroom_eventlog::export::{ExportError, ExportReader, ExportWriter};
use strongroom_service::clock;
use strongroom_store::{
    AppendLog, LogLocation, OpenError, PAGE_LIMIT, Position, ReadError, StoreOptions,
};
use strongroom_transport::TlsKey;

use super::{
    branch::{Branch, BranchVerifier},
    choice::unavailable_size,
    download::{Download, SignerLogs, Turn},
};
use crate::jobs;

/// How long a command waits for a signer to respond. The server waits indefinitely.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
const TURN: Turn = Turn { time: Duration::from_secs(30), bytes: 64 << 20 };

/// Why a copy of the log couldn't be read to its end.
#[derive(Debug, thiserror::Error)]
pub enum DownloadError {
    /// A file couldn't be opened or created.
    #[error(transparent)]
    File(#[from] std::io::Error),
    /// The download from the signer failed.
    #[error(transparent)]
    Signer(#[from] Reason),
    /// An export or a staging file couldn't be written or parsed.
    #[error(transparent)]
    Export(#[from] ExportError),
    /// A database couldn't be opened.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// A database couldn't be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// An entry failed verification.
    #[error(transparent)]
    InvalidEntry(#[from] Box<InvalidEntry>),
    /// The copy belongs to another log.
    #[error("its first entry differs, so it is another log")]
    OtherGenesis,
    /// A signer's entries are valid, but differ from what it reported.
    #[error("they don't lead to entry {0}, which the signer reported")]
    OtherHead(Position),
    /// A signer was still serving entries after the others had finished.
    #[error(
        "it served only {fetched} of its {claimed} entries in time, and no witnessed checkpoint \
         needs the rest (if you trust it, run `strongroom-signer log export`, and add the result with `--from`)"
    )]
    Abandoned {
        /// The position of the last entry that it served.
        fetched: u64,
        /// The position of the last entry that it reported.
        claimed: u64,
    },
}

/// The copies that have been read so far.
pub(super) struct Copies<'a> {
    log: &'a dyn AppendLog,
    staging: &'a Path,
    /// The distinct histories. The first is the server's own log.
    pub(super) branches: Vec<Branch>,
    /// The responses of the signers.
    pub(super) claims: Vec<SignerClaim>,
    /// The configured signers that didn't respond.
    pub(super) silent: BTreeSet<SignerId>,
    /// The signers that responded, but didn't deliver the entries that they reported.
    pub(super) undelivered: BTreeMap<SignerId, DownloadError>,
}

/// A branch that is being read.
struct BranchBuilder<'a> {
    own: Option<&'a Branch>,
    verifier: BranchVerifier,
    shared: u64,
    staged: ExportWriter<BufWriter<File>>,
}

impl BranchBuilder<'_> {
    fn push(&mut self, entry: &[u8], payload: &[u8]) -> Result<(), DownloadError> {
        let head = self.verifier.push(entry, payload)?;
        if self.own.is_none_or(|own| own.contains(head)) {
            self.shared = head.position.get();
        } else {
            self.staged.write(entry, payload)?;
        }
        Ok(())
    }

    fn finish(self, is_trusted: bool) -> Result<Branch, DownloadError> {
        self.staged.finish()?;
        Ok(self.verifier.finish(self.shared, is_trusted))
    }
}

impl<'a> Copies<'a> {
    /// Verifies the server's own log. `staging` must be an existing directory.
    pub(super) async fn new(
        log: &'a dyn AppendLog,
        staging: &'a Path,
    ) -> Result<Self, DownloadError> {
        let mut copies = Self {
            log,
            staging,
            branches: Vec::new(),
            claims: Vec::new(),
            silent: BTreeSet::new(),
            undelivered: BTreeMap::new(),
        };
        let mut builder = copies.begin()?;
        each_entry(log, 0, u64::MAX, |entry, payload| builder.push(entry, payload)).await?;
        let own = builder.finish(true)?;
        copies.branches.push(own);
        Ok(copies)
    }

    fn staged(&self, index: usize) -> PathBuf {
        self.staging.join(format!("{index}.jsonl"))
    }

    fn begin(&self) -> Result<BranchBuilder<'_>, DownloadError> {
        let file = File::create(self.staged(self.branches.len()))?;
        Ok(BranchBuilder {
            own: self.branches.first(),
            verifier: BranchVerifier::new(clock::now()),
            shared: 0,
            staged: ExportWriter::new(BufWriter::new(file)),
        })
    }

    /// Reads an SQLite log if the file's name ends in `.db`, and otherwise an export.
    pub(super) async fn read_file(&mut self, path: &Path) -> Result<(), DownloadError> {
        let mut builder = self.begin()?;
        if path.extension().is_some_and(|extension| extension == "db") {
            let location = LogLocation::Sqlite(path.to_owned());
            let mut source = location.audit(&StoreOptions::default()).await?;
            let mut page = source.raw_after(0, PAGE_LIMIT).await?;
            while let Some(after) = page.last().map(|row| row.stored_position) {
                page.iter().try_for_each(|row| builder.push(&row.entry, &row.payload))?;
                page = source.raw_after(after, PAGE_LIMIT).await?;
            }
        } else {
            for raw in ExportReader::new(BufReader::new(File::open(path)?)) {
                match raw {
                    Ok(raw) => builder.push(&raw.entry, &raw.payload)?,
                    // A running signer may be writing its next entry.
                    Err(ExportError::Truncated { .. }) => break,
                    Err(error) => return Err(error.into()),
                }
            }
        }
        let branch = builder.finish(true)?;
        self.add(branch)
    }

    /// Adds a branch, unless it has another genesis, which could name any witnesses.
    fn add(&mut self, branch: Branch) -> Result<(), DownloadError> {
        let genesis = self.branches.iter().find_map(|known| known.head_at(1));
        if genesis.zip(branch.head_at(1)).is_some_and(|(known, first)| known != first) {
            return Err(DownloadError::OtherGenesis);
        }
        self.branches.push(branch);
        Ok(())
    }

    /// Reads every configured signer that some branch enrolls, including the branches of signers.
    pub(super) async fn read_signers(&mut self, config: &Config, tls: &TlsKey) {
        let mut asked = BTreeSet::new();
        for index in 0_usize.. {
            let Some(branch) = self.branches.get(index) else { break };
            let Some(governance) = &branch.governance else { continue };
            let mut endpoints = jobs::signer_endpoints(config);
            endpoints.retain(|endpoint| !asked.contains(&endpoint.signer));
            let signers = SignerCopies::for_governance(governance, tls, endpoints);
            asked.extend(signers.signers());
            self.silent.extend(signers.signers());
            let claims = tokio::time::timeout(RESPONSE_TIMEOUT, signers.claims()).await;
            self.read_claims(&signers, claims.unwrap_or_else(|_silent| Vec::new()), TURN).await;
        }
    }

    /// Reads the claimed entries that no branch has yet.
    ///
    /// Once a single signer or a minority is left, they get one more turn, in which they fetch only
    /// what the others lacked. They get further ones only for the entries of a witnessed checkpoint.
    /// So a malicious signer costs one turn's time and space more than the honest ones need.
    async fn read_claims(&mut self, logs: &impl SignerLogs, claims: Vec<SignerClaim>, turn: Turn) {
        self.silent.retain(|signer| claims.iter().all(|claim| claim.signer != *signer));
        self.claims.extend(claims.iter().cloned());
        let unknown = claims.into_iter().filter(|claim| !self.has(claim));
        let mut pending: Vec<_> = unknown.map(|claim| Download::new(claim, self.staging)).collect();
        while !pending.is_empty() {
            let is_minority = pending.len() == 1 || pending.len() * 2 < self.claims.len();
            let needed = unavailable_size(&self.branches, &self.claims);
            let branches = &self.branches;
            let turns = pending.into_iter().map(|mut download| async move {
                let is_last = is_minority && download.fetched >= needed;
                let mut outcome = download.take_turn(logs, branches, turn).await;
                if is_last && !download.is_complete() {
                    let (fetched, claimed) = (download.fetched, download.claim.head.position.get());
                    outcome = outcome.and(Err(DownloadError::Abandoned { fetched, claimed }));
                }
                (download, outcome)
            });
            pending = Vec::new();
            for (download, outcome) in join_all(turns).await {
                if outcome.is_err() || download.is_complete() {
                    self.conclude(&download, outcome).await;
                } else {
                    let (signer, entry) = (download.claim.signer, download.fetched);
                    tracing::info!(%signer, entry, "still reading a signer's entries");
                    pending.push(download);
                }
            }
            pending.retain(|download| !self.has(&download.claim));
        }
    }

    fn has(&self, claim: &SignerClaim) -> bool {
        self.branches.iter().any(|branch| branch.contains(claim.head))
    }

    /// Adds the branch of a download that has ended, and records why it is incomplete, if it is.
    async fn conclude(&mut self, download: &Download, outcome: Result<(), DownloadError>) {
        let SignerClaim { signer, head, .. } = download.claim;
        if !self.has(&download.claim) {
            let verified = if download.fetched > 0 { self.verify(download).await } else { Ok(()) };
            if !self.has(&download.claim) {
                let failure = outcome.and(verified).err();
                let reason = failure.unwrap_or(DownloadError::OtherHead(head.position));
                tracing::warn!(%signer, %reason, "a signer's entries can't be used");
                self.undelivered.insert(signer, reason);
            }
        }
        // A leftover file goes with the staging directory.
        drop(fs::remove_file(&download.file));
    }

    /// Verifies a signer's branch. If that fails halfway, the verified part still counts.
    async fn verify(&mut self, download: &Download) -> Result<(), DownloadError> {
        let mut builder = self.begin()?;
        let mut push = |entry: &[u8], payload: &[u8]| builder.push(entry, payload);
        self.each_in_branch(download.base, 0, download.shared, &mut push).await?;
        let outcome = each_in_export(&download.file, download.shared..download.fetched, push);
        let branch = builder.finish(false)?;
        self.add(branch)?;
        outcome
    }

    /// Calls `each` with a branch's entries after position `after`, up to position `until`. `after`
    /// must not exceed what the branch shares with the server's own log.
    async fn each_in_branch(
        &self,
        index: usize,
        after: u64,
        until: u64,
        mut each: impl FnMut(&[u8], &[u8]) -> Result<(), DownloadError>,
    ) -> Result<(), DownloadError> {
        let shared = self.branches.get(index).map_or(0, |branch| branch.shared).min(until);
        each_entry(self.log, after, shared, &mut each).await?;
        each_in_export(&self.staged(index), shared..until, each)
    }

    /// Writes a branch's entries after position `after`, up to position `until`, as an export.
    /// `after` must not exceed what the branch shares with the server's own log.
    pub(super) async fn export(
        &self,
        index: usize,
        after: u64,
        until: u64,
        path: &Path,
    ) -> Result<(), DownloadError> {
        let file = File::create(path)?;
        let mut writer = ExportWriter::new(BufWriter::new(&file));
        self.each_in_branch(
            index,
            after,
            until,
            |entry, payload| Ok(writer.write(entry, payload)?),
        )
        .await?;
        writer.finish()?;
        Ok(file.sync_all()?)
    }
}

/// Calls `each` with the first entries of an export, one for each number in `positions`.
fn each_in_export(
    path: &Path,
    positions: Range<u64>,
    mut each: impl FnMut(&[u8], &[u8]) -> Result<(), DownloadError>,
) -> Result<(), DownloadError> {
    for (_, raw) in positions.zip(ExportReader::new(BufReader::new(File::open(path)?))) {
        let raw = raw?;
        each(&raw.entry, &raw.payload)?;
    }
    Ok(())
}

/// Calls `each` with the log's entries after position `after`, up to position `until`.
async fn each_entry(
    log: &dyn AppendLog,
    mut after: u64,
    until: u64,
    mut each: impl FnMut(&[u8], &[u8]) -> Result<(), DownloadError>,
) -> Result<(), DownloadError> {
    while after < until
        && let Some(next) = Position::new(after).and_then(Position::next)
    {
        let page = log.read_from(next, PAGE_LIMIT).await?;
        if page.is_empty() {
            break;
        }
        for record in page.iter().take_while(|record| record.entry.position.get() <= until) {
            each(&record.bytes, &record.payload)?;
            after = record.entry.position.get();
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
