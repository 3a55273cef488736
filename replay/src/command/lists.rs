//! `lists`: audits sanctions lists. The log records the hash of each list that the server imported,
//! and the addresses on it. This command extracts the addresses from the original files again, so
//! that the server can't omit one unnoticed.

use crate::output::{CommandOutput, print_line, warn_if_unpinned};
use crate::pins::PinnedLog;
use clap::Args;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use strongroom_domain::{
    Address, Digest, Event, Timestamp,
    sanctions_lists::{ListEvent, ListRead},
};
use strongroom_replay::{Fault, LogFinding};

#[derive(Args)]
pub(crate) struct Lists {
    /// Directory with the list files, each named by its SHA-256. The compliance server keeps them
    /// in `lists`
    directory: PathBuf,
    #[command(flatten)]
    log: PinnedLog,
}

/// A sanctions list whose files match the log.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
struct ProvenList {
    published: Timestamp,
    /// The hash of the newest file.
    sha256: Digest,
    entries: u64,
    addresses: BTreeSet<Address>,
    /// How many files were compared with the log.
    files: u64,
}

/// Why a list's file doesn't confirm what the log records.
#[derive(Debug, thiserror::Error)]
enum ListError {
    #[error("this build doesn't support the list")]
    UnknownList,
    #[error("{}: {error}", path.display())]
    Io { path: PathBuf, error: std::io::Error },
    #[error(transparent)]
    Invalid(#[from] strongroom_sanctions::InvalidFile),
    #[error("the file has SHA-256 {0}")]
    Hash(Digest),
    #[error("the log records a different publication time, {0}")]
    Published(Timestamp),
    #[error("the file has {file} entries, but the log records {log}")]
    EntryCount { file: usize, log: u64 },
    #[error("address {0} is in the file, but missing from the log")]
    OnlyInFile(Address),
    #[error("address {0} is in the log, but missing from the file")]
    OnlyInLog(Address),
}

impl Lists {
    pub(crate) fn run(&self, output: &CommandOutput) -> Result<u8, LogFinding> {
        let mut lists = BTreeMap::new();
        self.log.walk_all(|checked| {
            for (_, event) in &checked.recorded.events {
                let Event::List(ListEvent::ListRead(read)) = event else { continue };
                let previous = lists.remove(&read.list);
                let list = apply_reading(previous, read, &self.directory).map_err(|reason| {
                    let message = format!("the list {}, file {}: {reason}", read.list, read.sha256);
                    LogFinding::at(Fault::BadList, checked.position(), message)
                })?;
                lists.insert(read.list.clone(), list);
            }
            Ok(())
        })?;
        output.print(&lists, || {
            for (label, ProvenList { published, entries, addresses, files, .. }) in &lists {
                print_line(&format!(
                    "{label}  published {published}, entries {entries}, addresses {}, files {files}",
                    addresses.len()
                ));
            }
            warn_if_unpinned(&self.log.pins);
            print_line("OK the files list exactly the addresses that the log records");
        });
        Ok(0)
    }
}

/// Applies one import event to the `previous` state of a list. A large file's changes span several
/// entries. After the last of them, whose `rest` is 0, the list must match the file.
fn apply_reading(
    previous: Option<ProvenList>,
    read: &ListRead,
    directory: &Path,
) -> Result<ProvenList, ListError> {
    let is_same_file = previous.as_ref().is_some_and(|previous| previous.sha256 == read.sha256);
    let (mut addresses, files) =
        previous.map_or_else(Default::default, |list| (list.addresses, list.files));
    addresses.extend(read.added.iter().cloned());
    addresses.retain(|address| !read.removed.contains(address));
    let mut list = ProvenList {
        published: read.published,
        sha256: read.sha256,
        entries: read.entries,
        addresses,
        files,
    };
    // The server imports each list daily, and an unchanged file has already been compared.
    let has_changed = !is_same_file || !read.added.is_empty() || !read.removed.is_empty();
    if read.rest == 0 && has_changed {
        compare(&list, read, directory)?;
        list.files = files.saturating_add(1);
    }
    Ok(list)
}

fn compare(list: &ProvenList, read: &ListRead, directory: &Path) -> Result<(), ListError> {
    let name = read.list.to_string();
    let source = strongroom_sanctions::ListSource::for_list(&name).ok_or(ListError::UnknownList)?;
    let path = directory.join(read.sha256.to_string());
    let bytes = std::fs::read(&path).map_err(|error| ListError::Io { path, error })?;
    let file = source.read(&bytes)?;
    if file.sha256 != read.sha256 {
        return Err(ListError::Hash(file.sha256));
    }
    if file.published.is_some_and(|published| published != read.published) {
        return Err(ListError::Published(read.published));
    }
    if u64::try_from(file.entries.len()) != Ok(read.entries) {
        return Err(ListError::EntryCount { file: file.entries.len(), log: read.entries });
    }
    let file_addresses = file.addresses();
    let difference = file_addresses.symmetric_difference(&list.addresses).next();
    match difference.cloned() {
        None => Ok(()),
        Some(address) if file_addresses.contains(&address) => Err(ListError::OnlyInFile(address)),
        Some(address) => Err(ListError::OnlyInLog(address)),
    }
}
