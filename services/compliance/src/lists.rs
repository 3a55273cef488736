//! Keeps the sanctions lists that the policy requires up to date, and records their addresses in
//! the event log. Signers then refuse to pay those addresses.
//!
//! A list is updated daily, and whenever a user imports a file.

use crate::{CustodyClient, names::rules, reasons};
use anyhow::{Context as _, anyhow, ensure};
use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    time::{Duration, UNIX_EPOCH},
};
use strongroom_domain::{
    Address, Reason, State, Stream, Timestamp,
    governance::Role,
    policy::{Label, ListRules},
    sanctions_lists::{ListRead, MAX_CHANGES},
};
use strongroom_http::read_body;
use strongroom_sanctions::{File, ListSource, SOURCES};
use strongroom_secrets::{IfExists, write_durably};
use strongroom_worker::{Job, Log as _, Next, StateReason, StepError, Wakeup, after};

/// The maximum interval between updates of a list, in seconds.
const READ_INTERVAL_S: u64 = 86_400;
/// The minimum age of a file before it is downloaded again, even if it is unusable.
const DOWNLOAD_INTERVAL: Duration = Duration::from_hours(1);
/// The download size limit, which exceeds every supported list.
const MAX_FILE_BYTES: usize = 256 * 1024 * 1024;

/// The job that keeps sanctions lists up to date. Its items are the lists that the policy requires.
pub struct Lists {
    /// Where list updates are submitted.
    pub custody: CustodyClient,
    /// Holds each list's latest file under the list's name, and every file ever used under its
    /// SHA-256.
    pub directory: PathBuf,
    /// The client for downloading lists, or `None` if users import every file.
    pub download: Option<reqwest::Client>,
}

/// Validates a list file and stores it where the running server finds it within a minute. Returns
/// the parsed file.
pub(crate) fn import(directory: &Path, list: &str, bytes: &[u8]) -> anyhow::Result<File> {
    let lists = SOURCES.each_ref().map(|source| source.list).join(", ");
    let source = ListSource::for_list(list)
        .ok_or_else(|| anyhow!("there is no such list: use one of {lists}"))?;
    // If parsing fails, the previous file stays in effect.
    let file = source.read(bytes).map_err(|error| anyhow!("the file can't be used: {error}"))?;
    write_durably(&directory.join(source.list), bytes, IfExists::Replace)?;
    Ok(file)
}

/// Returns the policy's list rules and the time of this list's last complete update, or `None` if
/// the policy doesn't require it.
fn rules_and_reading(state: &State, list: &Label) -> Option<(ListRules, Option<Timestamp>)> {
    let rules = &rules(state)?.lists;
    let read_at = state.lists.known().get(list).and_then(|last_read| last_read.complete_at);
    rules.need.contains(list).then(|| (rules.clone(), read_at))
}

pub(crate) fn needed_lists(state: &State) -> Vec<Label> {
    rules(state).into_iter().flat_map(|rules| rules.lists.need.iter().cloned()).collect()
}

impl Job for Lists {
    const NAME: &'static str = "lists";
    /// Enough for the largest file.
    const STEP_TIMEOUT: Duration = Duration::from_mins(10);
    type Item = Label;
    type Scratch = ();

    fn items(&self) -> Vec<Label> {
        self.custody.read(needed_lists)
    }

    fn woken_by(&self, wakeup: Wakeup) -> Vec<Label> {
        match wakeup {
            Wakeup::Entry(Stream::Governance | Stream::Lists) => self.items(),
            Wakeup::Entry(_) | Wakeup::Block(_) | Wakeup::Signers => Vec::new(),
        }
    }

    fn dependency(&self, list: &Label) -> String {
        format!("the list {list}")
    }

    async fn step(&self, list: &Label, (): &mut ()) -> Result<Next, StepError> {
        let Some((rules, read_at)) = self.custody.read(|state| rules_and_reading(state, list))
        else {
            return Ok(Next::Done);
        };
        let Some(source) = ListSource::for_list(&list.to_string()) else {
            let wait = StateReason::new(reasons::list_unsupported(list));
            return Ok(Next::Wait(wait.alert(Role::Administrator)));
        };
        let now = self.custody.now();
        let alert_after_s = rules.max_age_s / 2;
        // The custody server raises an alert at half the maximum age, so update well before that.
        let due = read_at.map(|at| at.plus_seconds(READ_INTERVAL_S.min(rules.max_age_s / 3)));
        // Later than the last update, so that a redated file still counts as new.
        let latest = read_at.map_or(now, |at| at.plus_seconds(1).max(now));
        let file_time = modified_at(&self.directory.join(source.list), latest);
        let is_new =
            file_time.is_some_and(|file_time| read_at.is_none_or(|read_at| file_time > read_at));
        if let Some(due) = due.filter(|due| now < *due && !is_new) {
            // The job still checks for a new file every minute.
            return Ok(Next::Wait(StateReason::new(reasons::awaiting_list_update(list, due))));
        }
        // The institution's own list is current for as long as the file exists, so it is reread
        // regardless of its age.
        let has_own = source.url.is_none() && file_time.is_some();
        let read = if is_new || has_own {
            self.read(source, list).await?
        } else {
            Err(reasons::no_newer_list_file())
        };
        let Err(mut problem) = read else { return Ok(Next::Continue) };
        let is_stale = file_time.is_none_or(|file_time| now >= after(file_time, DOWNLOAD_INTERVAL));
        if let (Some(url), Some(http), true) = (source.url, &self.download, is_stale) {
            match self.download(http, source.list, url).await {
                Ok(()) => return Ok(Next::Continue),
                Err(error) => problem = reasons::list_download_failed(url).with_diagnostic(error),
            }
        }
        let wait = StateReason::new(reasons::list_update_failed(list, problem));
        // Alert early, because all payments stop once the list exceeds its maximum age.
        let is_old = read_at.is_none_or(|at| now >= at.plus_seconds(alert_after_s));
        Ok(Next::Wait(if is_old { wait.alert(Role::Compliance) } else { wait }))
    }
}

/// Returns when a file was written, or `None` if it is missing. A file from the future is redated to
/// `latest`. It would otherwise count as new at every step, and never be downloaded again.
fn modified_at(path: &Path, latest: Timestamp) -> Option<Timestamp> {
    let modified = Timestamp::from(fs::metadata(path).and_then(|file| file.modified()).ok()?);
    if modified > latest {
        let time = UNIX_EPOCH + Duration::from_micros(latest.micros());
        if let Err(error) = fs::File::open(path).and_then(|file| file.set_modified(time)) {
            tracing::warn!(path = %path.display(), %error, "can't redate a list from the future");
        }
    }
    Some(modified.min(latest))
}

impl Lists {
    async fn download(&self, http: &reqwest::Client, list: &str, url: &str) -> anyhow::Result<()> {
        let response = http.get(url).send().await?;
        ensure!(response.status().is_success(), "the publisher returned {}", response.status());
        let bytes = read_body(response, MAX_FILE_BYTES).await?;
        import(&self.directory, list, &bytes.context("the file exceeds the size limit")?).map(drop)
    }

    /// Submits the next batch of changes from the latest file. The inner error is why the file
    /// can't be used.
    async fn read(
        &self,
        source: &'static ListSource,
        list: &Label,
    ) -> Result<Result<(), Reason>, StepError> {
        let directory = self.directory.clone();
        // Parsing a large file takes seconds, so it runs on a blocking thread.
        let reading = tokio::task::spawn_blocking(move || read_newest_file(&directory, source));
        let read = reading.await.map_err(StepError::unavailable)?;
        let (file, file_addresses) = match read {
            Ok(read) => read,
            Err(error) => return Ok(Err(reasons::list_file_unreadable().with_diagnostic(error))),
        };
        let (log_addresses, before) = self.custody.read(|state| {
            let addresses = state.lists.addresses(list).cloned().collect::<BTreeSet<_>>();
            (addresses, state.lists.known().get(list).cloned())
        });
        let (_, signed) = self.custody.unsigned()?;
        let after = before.as_ref().map(|before| before.at);
        // A publisher's file without a readable date inherits the previous file's date. If it
        // counted as new, the next file could appear older and be refused.
        let default_date = if source.url.is_none() {
            signed.at
        } else {
            before.map_or(Timestamp::EPOCH, |before| before.published)
        };
        let Part { added, removed, rest } = next_part(&log_addresses, &file_addresses);
        let sha256 = file.sha256;
        let read = ListRead {
            list: list.clone(),
            published: file.published.unwrap_or(default_date),
            sha256,
            entries: u64::try_from(file.entries.len()).unwrap_or(u64::MAX),
            added,
            removed,
            rest,
            after,
            signed,
        };
        match self.custody.read_list(read).await {
            Ok(()) => Ok(Ok(())),
            // Officers can accept a file that is older or drops many entries, but need its hash to
            // do so.
            Err(StepError::Failed(reason)) => Ok(Err(reasons::list_file_refused(sha256, reason))),
            Err(error) => Err(error),
        }
    }
}

/// Parses a list's latest file and archives it under its SHA-256. Also returns the addresses in it.
fn read_newest_file(
    directory: &Path,
    source: &ListSource,
) -> anyhow::Result<(File, BTreeSet<Address>)> {
    let bytes = fs::read(directory.join(source.list))?;
    let file = source.read(&bytes)?;
    let kept = directory.join(file.sha256.to_string());
    if !kept.exists() {
        write_durably(&kept, &bytes, IfExists::Replace)?;
    }
    let partial = file.partial();
    let is_undated = source.url.is_some() && file.published.is_none();
    if is_undated || !partial.is_empty() {
        tracing::warn!(list = source.list, is_undated, ?partial, "a list is partly unreadable");
    }
    let addresses = file.addresses();
    Ok((file, addresses))
}

/// The changes to a list that one log entry records.
#[derive(Default, PartialEq, Eq, Debug)]
struct Part {
    added: BTreeSet<Address>,
    removed: BTreeSet<Address>,
    /// How many changes remain for later entries.
    rest: u64,
}

/// Returns the next batch of changes that fits in one entry. An empty batch still records that the
/// list was checked. Each batch is computed against the log, because the custody server could have
/// dropped an earlier one.
fn next_part(log_addresses: &BTreeSet<Address>, file_addresses: &BTreeSet<Address>) -> Part {
    let added = file_addresses.difference(log_addresses).map(|address| (true, address));
    let removed = log_addresses.difference(file_addresses).map(|address| (false, address));
    let mut changes = added.chain(removed);
    let mut part = Part::default();
    for (is_added, address) in changes.by_ref().take(MAX_CHANGES) {
        let to = if is_added { &mut part.added } else { &mut part.removed };
        to.insert(address.clone());
    }
    part.rest = u64::try_from(changes.count()).unwrap_or(u64::MAX);
    part
}

#[cfg(test)]
mod tests {
    use super::{Part, import, next_part};
    use std::collections::BTreeSet;
    use strongroom_domain::{Address, sanctions_lists::MAX_CHANGES};

    fn addresses(numbers: std::ops::Range<usize>) -> BTreeSet<Address> {
        numbers.map(|number| format!("address{number:05}").parse().unwrap()).collect()
    }

    #[test]
    fn many_changes_are_divided_and_none_is_still_a_reading() {
        let mut list = addresses(0..10);
        let named = addresses(5..MAX_CHANGES + 10);
        for rest in [5, 0, 0] {
            let part = next_part(&list, &named);
            assert_eq!(part.rest, rest);
            assert!(part.added.len() + part.removed.len() <= MAX_CHANGES);
            list.extend(part.added);
            list.retain(|address| !part.removed.contains(address));
        }
        assert_eq!(list, named);
        assert_eq!(next_part(&named, &named), Part::default());
    }

    #[test]
    fn only_a_file_that_can_be_read_replaces_the_last_one() {
        let directory = tempfile::tempdir().unwrap();
        let own = b"address,reason\n";
        import(directory.path(), "internal", own).unwrap();
        let refused = import(directory.path(), "internal", b"<html></html>");
        assert!(refused.unwrap_err().to_string().contains("can't be used"));
        assert_eq!(std::fs::read(directory.path().join("internal")).unwrap(), own);
        assert!(
            import(directory.path(), "other", own)
                .unwrap_err()
                .to_string()
                .contains("no such list")
        );
    }

    #[test]
    fn a_file_from_the_future_is_new_only_once() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let corrected = strongroom_domain::Timestamp::EPOCH.plus_seconds(1_000_000_000);
        for now in [corrected, corrected.plus_seconds(60)] {
            assert_eq!(super::modified_at(file.path(), now), Some(corrected));
        }
    }
}
