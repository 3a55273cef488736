//! Reads and verifies every copy of the log that a recovery can reach.
//!
//! Nothing is appended until all are compared, because an appended entry can't be removed. The
//! entries that the server's own log lacks wait in a staging directory, in one file for each branch.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
    io::{BufReader, BufWriter},
    path::{Path, PathBuf},
    time::Duration,
};

use strongroom_api::config::Config;
use strongroom_chains::InvalidEntry;
use strongroom_commands::signers::{SignerClaim, SignerCopies, SignerReader};
use strongroom_domain::{Reason, SignerId};
use strongroom_eventlog::{
    export::{ExportError, ExportReader, ExportWriter},
    leaf_hash,
};
use strongroom_service::clock;
use strongroom_store::{
    AppendLog, LogLocation, OpenError, PAGE_LIMIT, Position, ReadError, StoreOptions,
};
use strongroom_transport::TlsKey;

use super::branch::{Branch, BranchVerifier};
use crate::jobs;

/// How long a command waits for a signer to respond. The server waits indefinitely.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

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
struct Download<'a> {
    own: Option<&'a Branch>,
    verifier: BranchVerifier,
    shared: u64,
    staged: ExportWriter<BufWriter<File>>,
}

impl Download<'_> {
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
        let mut download = copies.begin()?;
        each_entry(log, 0, u64::MAX, |entry, payload| download.push(entry, payload)).await?;
        let own = download.finish(true)?;
        copies.branches.push(own);
        Ok(copies)
    }

    fn staged(&self, index: usize) -> PathBuf {
        self.staging.join(format!("{index}.jsonl"))
    }

    fn begin(&self) -> Result<Download<'_>, DownloadError> {
        let file = File::create(self.staged(self.branches.len()))?;
        Ok(Download {
            own: self.branches.first(),
            verifier: BranchVerifier::new(clock::now()),
            shared: 0,
            staged: ExportWriter::new(BufWriter::new(file)),
        })
    }

    /// Reads an SQLite log if the file's name ends in `.db`, and otherwise an export.
    pub(super) async fn read_file(&mut self, path: &Path) -> Result<(), DownloadError> {
        let mut download = self.begin()?;
        if path.extension().is_some_and(|extension| extension == "db") {
            let location = LogLocation::Sqlite(path.to_owned());
            let mut source = location.audit(&StoreOptions::default()).await?;
            let mut page = source.raw_after(0, PAGE_LIMIT).await?;
            while let Some(after) = page.last().map(|row| row.stored_position) {
                page.iter().try_for_each(|row| download.push(&row.entry, &row.payload))?;
                page = source.raw_after(after, PAGE_LIMIT).await?;
            }
        } else {
            for raw in ExportReader::new(BufReader::new(File::open(path)?)) {
                match raw {
                    Ok(raw) => download.push(&raw.entry, &raw.payload)?,
                    // A running signer may be writing its next entry.
                    Err(ExportError::Truncated { .. }) => break,
                    Err(error) => return Err(error.into()),
                }
            }
        }
        let branch = download.finish(true)?;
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
            for claim in claims.into_iter().flatten() {
                self.silent.remove(&claim.signer);
                if !self.branches.iter().any(|branch| branch.contains(claim.head))
                    && let Err(reason) = self.read_signer(&signers, &claim).await
                {
                    tracing::warn!(signer = %claim.signer, %reason, "a signer's entries can't be used");
                    self.undelivered.insert(claim.signer, reason);
                }
                self.claims.push(claim);
            }
        }
    }

    /// Downloads a signer's branch. If that fails halfway, the verified part still counts.
    async fn read_signer(
        &mut self,
        signers: &SignerCopies,
        claim: &SignerClaim,
    ) -> Result<(), DownloadError> {
        let reader = signers.reader(claim.signer).await?;
        let end = claim.head.position.get();
        let shared = self.shared_with(&reader, end).await?;
        let mut download = self.begin()?;
        each_entry(self.log, 0, shared, |entry, payload| download.push(entry, payload)).await?;
        let outcome: Result<(), DownloadError> = async {
            while download.verifier.size() < end {
                let entries = reader.entries_after(download.verifier.size()).await?;
                for next in &entries {
                    download.push(next.entry.as_bytes(), next.payload.as_bytes())?;
                }
            }
            Ok(())
        }
        .await;
        let branch = download.finish(false)?;
        let is_complete = branch.contains(claim.head);
        self.add(branch)?;
        outcome?;
        if is_complete { Ok(()) } else { Err(DownloadError::OtherHead(claim.head.position)) }
    }

    /// Returns how many of a signer's first `end` entries the server's own log has too. Each entry
    /// commits to all earlier ones, so a binary search suffices.
    async fn shared_with(&self, reader: &SignerReader, end: u64) -> Result<u64, Reason> {
        let Some(own) = self.branches.first() else { return Ok(0) };
        let (mut shared, mut at_most) = (0_u64, own.size().min(end));
        // Without a fork, the first probe is the only one.
        let mut probe = at_most;
        while shared < at_most {
            let before = probe.saturating_sub(1);
            let theirs = reader.entries_after(before).await?;
            let leaf = theirs.first().map(|first| leaf_hash(first.entry.as_bytes()));
            if leaf == own.head_at(probe).map(|head| head.leaf) {
                shared = probe;
            } else {
                at_most = before;
            }
            probe = shared.midpoint(at_most).saturating_add(1);
        }
        Ok(shared)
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
        let shared = self.branches.get(index).map_or(0, |branch| branch.shared).min(until);
        let file = File::create(path)?;
        let mut writer = ExportWriter::new(BufWriter::new(&file));
        each_entry(self.log, after, shared, |entry, payload| Ok(writer.write(entry, payload)?))
            .await?;
        let staged = ExportReader::new(BufReader::new(File::open(self.staged(index))?));
        for (_, raw) in (shared..until).zip(staged) {
            let raw = raw?;
            writer.write(&raw.entry, &raw.payload)?;
        }
        writer.finish()?;
        Ok(file.sync_all()?)
    }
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
