//! `strongroom signer airgap`: carries the log to air-gapped signers, on removable media or as QR codes,
//! and brings their responses back.
//!
//! An *offline session* is one such round trip. The export holds the same requests that a connected
//! signer receives, one per line: runs of log entries, each followed by the checkpoint that covers
//! it. Signers act only on entries whose checkpoint the log's witnesses have cosigned. The server
//! first has its whole log cosigned, so the export contains all work that it listed as ready.

use std::{
    collections::{BTreeSet, VecDeque},
    fs,
    io::{self, BufRead as _, Write},
    path::{Path, PathBuf},
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use clap::{Args, Subcommand};
use serde_json::{Value, json};
use strongroom_api_types::{
    OfflineSessionRow, SignerRow, field_name,
    queries::{LogEntriesQuery, MediumQuery},
    responses::{
        LogEntryPage, OfflineSessionMedium, OfflineSessionRecorded, OfflineWork, OfflineWorkItem,
        OfflineWorkState,
    },
};
use strongroom_domain::{
    IdOrLabel, SignerId,
    protocol::{LogEntry, SignerRequest},
    signer::OfflineSessionCompleted,
};
use strongroom_eventlog::{Checkpoint, Note};
use strongroom_secrets::{IfExists, terminal_size, write_durably, write_durably_by};
use strongroom_terminal::{
    CliOutput, Lines, ProgressMeter, cant_read, cant_write, counted, read_json, sanitize,
};
use strongroom_transport::{
    blocks::BlockWriter,
    codes::{Content, Scan, check_size, show, until_enter},
    media::{is_responses_file, log_file},
};

use crate::{
    display::{message, short_id, words},
    session::{Session, filter, optional_filter, with_query},
};

/// A batch is written out once it reaches this many entries or bytes. Signers accept lines of up to
/// 16 MiB.
const MAX_BATCH_ENTRIES: usize = 512;
const MAX_BATCH_BYTES: usize = 2 * 1024 * 1024;

/// The server accepts no larger responses from an offline session.
const MAX_RESPONSES_BYTES: u64 = 1024 * 1024;

/// How long a command waits for the server to prepare work, and how often it asks.
const PREPARATION_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

const README: &str = "These files are for Strongroom's air-gapped signers. They are as confidential as the log.\n\
                      On a signer's host, run: strongroom-signer airgap sign --data DATA --in THIS-DIRECTORY\n";

#[derive(Subcommand)]
pub(crate) enum AirgapCommand {
    /// Export the log for the signers that have pending work.
    ///
    /// It writes one file for each signer, and replaces that signer's earlier export.
    #[command(after_help = "Examples:\n  \
        strongroom signer airgap export --out /media/usb\n  \
        strongroom signer airgap export vault-1 --qr")]
    Export(AirgapExport),
    /// Send air-gapped signers' responses to the server.
    ///
    /// Without a path, it reads QR codes from standard input: use a handheld scanner, or pipe
    /// `zbarcam --raw` into it. Responses that are already recorded are skipped.
    #[command(after_help = "Example:\n  strongroom signer airgap import /media/usb")]
    Import {
        /// Files that `strongroom-signer airgap sign --out` wrote, or directories with such files.
        #[arg(value_name = "PATH")]
        paths: Vec<PathBuf>,
    },
}

#[derive(Args)]
pub(crate) struct AirgapExport {
    /// The signers' labels or IDs. Default: every air-gapped signer that has pending work.
    #[arg(value_name = "SIGNER")]
    signers: Vec<IdOrLabel>,
    /// The directory to write to, on the removable medium. It is created if necessary.
    #[arg(long, value_name = "DIRECTORY", required_unless_present = "qr")]
    out: Option<PathBuf>,
    /// Show QR codes for one signer instead, until Enter is pressed. Limited to 128 KiB.
    #[arg(long, conflicts_with = "out")]
    qr: bool,
    /// Start after this log entry. Default: the last entry that the signer had read at its last
    /// recorded offline session.
    #[arg(long)]
    after: Option<u64>,
}

impl AirgapCommand {
    /// Runs the subcommand.
    pub(crate) fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        match self {
            Self::Export(export) => export.run(session, stdout),
            Self::Import { paths } => import(session, paths, stdout),
        }
    }
}

/// The unfinished work in which air-gapped signers take part.
struct PendingWork {
    items: Vec<OfflineWorkItem>,
    /// The signers for which some of it is ready.
    signers: BTreeSet<SignerId>,
}

impl PendingWork {
    /// Fetches the work once the server has prepared it. Right after an approval, the log doesn't
    /// have the transaction yet, and an export would waste a trip.
    fn fetch(session: &Session) -> Result<Self> {
        let started = Instant::now();
        let items = loop {
            let OfflineWork { items } = session.get("/offline-sessions/work")?;
            let is_prepared = items.iter().all(|item| item.state != OfflineWorkState::Preparing);
            if is_prepared || started.elapsed() >= PREPARATION_TIMEOUT {
                break items;
            }
            thread::sleep(POLL_INTERVAL);
        };
        let signers = items.iter().flat_map(|item| &item.signers).copied().collect();
        Ok(Self { items, signers })
    }

    /// Describes what waits for whom, with a line for each item.
    fn describe(&self, session: &Session) -> Lines {
        if self.items.is_empty() {
            return "Nothing waits for an air-gapped signer.".into();
        }
        let lines = self.items.iter().map(|item| {
            let names = session.names_of::<SignerRow>(&item.signers);
            let status = match (item.state, item.signatures_needed) {
                (OfflineWorkState::Ready, None) => format!("waits for {names}"),
                (OfflineWorkState::Ready, Some(needed)) => {
                    format!("needs {}, and waits for {names}", counted(needed, "more signature"))
                }
                (OfflineWorkState::Blocked, _) => {
                    format!("isn't ready for a session: {}", message(item.reason.as_ref()))
                }
                (OfflineWorkState::Preparing, _) => {
                    "is still being prepared: export again in a moment".to_owned()
                }
            };
            let mut kind = words(item.kind.name());
            kind.get_mut(..1).map(str::make_ascii_uppercase);
            format!("{kind} {} {}.", short_id(&item.subject), status.trim_end_matches('.'))
        });
        lines.collect()
    }
}

/// Records all responses that are valid, and then fails if any weren't.
fn import(session: &Session, paths: &[PathBuf], stdout: &mut CliOutput<'_>) -> Result<()> {
    let (mut found, mut failures) = read_responses(paths);
    if paths.is_empty() {
        found.push(
            serde_json::from_slice(&scan(Content::Ours)?)
                .map_err(|_| anyhow!("these QR codes aren't a signer's responses"))?,
        );
    }
    let mut lines = Lines::default();
    let mut sessions = Vec::new();
    for responses in &found {
        let (name, number) = (session.name_of::<SignerRow>(responses.signer), responses.number);
        match record(session, responses) {
            Ok(is_new) => {
                let verb = if is_new { "Recorded" } else { "Already recorded" };
                lines.push(format!("{verb} session {number} of {name}."));
                sessions.push(json!({ "signer": name, "number": number, "new": is_new }));
            }
            Err(error) => {
                failures.push(error.context(format!("can't record session {number} of {name}")));
            }
        }
    }
    if !sessions.is_empty() {
        // Print this first, because it stays true if the next request fails.
        stdout.text(lines)?;
        let directory = paths.iter().find(|path| path.is_dir()).map(PathBuf::as_path);
        failures.extend(report_import(session, &sessions, directory, stdout).err());
    }
    let Some(last) = failures.pop() else { return Ok(()) };
    for failure in failures {
        stdout.hint(format_args!("error: {failure:#}"));
    }
    Err(last)
}

/// Reports whether further sessions are needed, and with whom.
fn report_import(
    session: &Session,
    recorded: &[Value],
    directory: Option<&Path>,
    stdout: &mut CliOutput<'_>,
) -> Result<()> {
    let work = PendingWork::fetch(session)?;
    let mut lines = work.describe(session);
    if !work.signers.is_empty() {
        let directory = directory.unwrap_or(Path::new("DIRECTORY")).display();
        lines.push(format!("Next: strongroom signer airgap export --out {directory}"));
    }
    let names: Vec<_> = work.signers.iter().map(|id| session.name_of::<SignerRow>(*id)).collect();
    let result = json!({ "sessions": recorded, "signers": names, "work": work.items });
    stdout.report(&result, lines)
}

/// Sends a session's responses to the server, and returns whether they were new to it.
fn record(session: &Session, responses: &OfflineSessionCompleted) -> Result<bool> {
    let error = match session.post::<OfflineSessionRecorded>("/offline-sessions", responses) {
        Ok(recorded) => return Ok(recorded.position.is_some()),
        Err(error) => error,
    };
    // The server recognizes only a signer's latest session, but old media can have earlier ones.
    let is_same = |row: &OfflineSessionRow| {
        row.number == responses.number && row.completed_at == responses.at
    };
    let rows = session.all_rows(
        "/offline-sessions",
        &[filter(field_name!(OfflineSessionRow.signer), responses.signer)],
    );
    if rows.is_ok_and(|rows| rows.iter().any(is_same)) { Ok(false) } else { Err(error) }
}

/// Reads the responses in these files and directories, each signer's oldest first. Also returns an
/// error for each path that it couldn't use.
fn read_responses(paths: &[PathBuf]) -> (Vec<OfflineSessionCompleted>, Vec<anyhow::Error>) {
    let mut found = Vec::new();
    let mut failures = Vec::new();
    for path in paths {
        let results: Vec<Result<OfflineSessionCompleted>> = match responses_files(path) {
            Ok(files) => files.iter().map(|file| read_responses_file(file)).collect(),
            Err(error) => vec![Err(error)],
        };
        for result in results {
            match result {
                Ok(responses) => found.push(responses),
                // Errors quote the names and contents of untrusted files.
                Err(error) => failures.push(anyhow::Error::msg(sanitize(&error.to_string()))),
            }
        }
    }
    found.sort_by_key(|responses| (responses.signer, responses.number));
    (found, failures)
}

fn responses_files(path: &Path) -> Result<Vec<PathBuf>> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let mut files = Vec::new();
    for entry in fs::read_dir(path).map_err(|error| cant_read(path, error))? {
        let entry = entry.map_err(|error| cant_read(path, error))?;
        if entry.file_name().to_str().is_some_and(is_responses_file) {
            files.push(entry.path());
        }
    }
    ensure!(
        !files.is_empty(),
        "{} has no responses: run `strongroom-signer airgap sign` with --out first",
        path.display()
    );
    Ok(files)
}

fn read_responses_file(path: &Path) -> Result<OfflineSessionCompleted> {
    let metadata = fs::metadata(path).map_err(|error| cant_read(path, error))?;
    if !metadata.is_file() || metadata.len() > MAX_RESPONSES_BYTES {
        return Err(cant_read(path, "a signer's responses are a regular file of at most 1 MiB"));
    }
    read_json(path)
}

/// Reads scanned QR codes from standard input, one per line, until the payload is complete.
pub(super) fn scan(content: Content) -> Result<Vec<u8>> {
    let mut scan = Scan::new(content);
    let unreadable = |error: io::Error| anyhow!("can't read standard input: {error}");
    for line in io::stdin().lock().lines() {
        match scan.take(&line.map_err(unreadable)?) {
            Ok(Some(data)) => return Ok(data),
            Ok(None) => {}
            // Keep scanning, because the next code may be valid.
            Err(error) => writeln!(io::stderr(), "{error}")?,
        }
    }
    Err(unreadable(io::ErrorKind::UnexpectedEof.into()))
}

impl AirgapExport {
    fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        let mut signers = session.find_all::<SignerRow>(&self.signers)?;
        let work = PendingWork::fetch(session)?;
        if signers.is_empty() {
            signers.extend(&work.signers);
        }
        let names: Vec<_> = signers.iter().map(|id| session.name_of::<SignerRow>(*id)).collect();
        let mut lines = work.describe(session);
        let mut files = Vec::new();
        match (&self.out, signers.as_slice()) {
            (_, []) => {}
            (None, [signer]) => return self.show_codes(session, *signer),
            (None, _) => bail!("QR codes are for one signer: name one of {}", names.join(", ")),
            (Some(directory), _) => {
                fs::create_dir_all(directory).map_err(|error| cant_write(directory, error))?;
                for (signer, name) in signers.iter().zip(&names) {
                    let path = directory.join(log_file(signer));
                    let entries = counted(self.write_file(session, *signer, &path)?, "entry");
                    lines.push(format!("Wrote {entries} for {name} to {}.", directory.display()));
                    files.push(path.display().to_string());
                }
                let readme = directory.join("README-strongroom.txt");
                write_durably(&readme, README.as_bytes(), IfExists::Replace)?;
                let directory = directory.display();
                lines.push(format!(
                    "Next, on each signer's host: strongroom-signer airgap sign --data DATA --in {directory}"
                ));
                lines.push(format!(
                    "Add `--out {directory}` to get its responses as a file instead of QR codes."
                ));
            }
        }
        let result = json!({ "signers": names, "files": files, "work": work.items });
        stdout.report(&result, lines)
    }

    fn show_codes(&self, session: &Session, signer: SignerId) -> Result<()> {
        check_size(Content::Ours, terminal_size())?;
        let mut data = Vec::new();
        self.write(session, signer, Path::new("QR codes"), &mut data)?;
        show((Content::Ours, &data), &mut io::stdout(), until_enter())?;
        let import = "zbarcam --raw | strongroom signer airgap import";
        Ok(writeln!(io::stderr(), "Next, when the session is over: {import}")?)
    }

    /// Replaces the file at `path` atomically, and returns the number of entries in it.
    fn write_file(&self, session: &Session, signer: SignerId, path: &Path) -> Result<u64> {
        // Kept apart from I/O errors, because the server's errors determine the exit code.
        let mut exported: Result<u64> = Ok(0);
        let written = write_durably_by(path, IfExists::Replace, |file| {
            let mut out = BlockWriter::new(file);
            exported = self.write(session, signer, path, &mut out);
            if exported.is_ok() { out.flush() } else { Err(io::ErrorKind::Other.into()) }
        });
        let entries = exported?;
        // The message already includes its source.
        written.map_err(|error| anyhow!("{error}"))?;
        Ok(entries)
    }

    /// Writes the export to `out`, and returns the number of entries in it. `path` is only for
    /// errors.
    fn write(
        &self,
        session: &Session,
        signer: SignerId,
        path: &Path,
        out: &mut impl Write,
    ) -> Result<u64> {
        let query = [
            filter(field_name!(MediumQuery.small), self.qr),
            optional_filter(field_name!(MediumQuery.after), self.after),
        ];
        let path_and_query = with_query(&format!("/signers/{signer}/offline-session"), &query);
        let OfflineSessionMedium { after, checkpoints, .. } = session.get(&path_and_query)?;
        let due = checkpoints.into_iter().map(|text| {
            let note: Note = text.parse().ok()?;
            let checkpoint: Checkpoint = note.text().parse().ok()?;
            Some((checkpoint.head().size, text))
        });
        let due = due
            .collect::<Option<VecDeque<_>>>()
            .context("the server sent a malformed checkpoint")?;
        let is_in_log = due.back().is_some_and(|(size, _)| *size >= after);
        ensure!(is_in_log || self.after.is_none(), "the log has no entry {after}: lower --after");
        let total = due.back().map(|(size, _)| size.saturating_sub(after));
        let progress = ProgressMeter::start("Exporting the log", "entries", total);
        let mut medium = Medium { out, due, entries: Vec::new(), bytes: 0, position: after };
        let failed = |error| cant_write(path, error);
        medium.write_due_checkpoints().map_err(failed)?;
        while !medium.due.is_empty() {
            let query = [
                filter(field_name!(LogEntriesQuery.limit), 500),
                filter(field_name!(LogEntriesQuery.after), medium.position),
            ];
            let entries = with_query("/log/entries", &query);
            let LogEntryPage { items, .. } = session.get(&entries)?;
            ensure!(!items.is_empty(), "the server's log ends before its last checkpoint");
            for item in items {
                if medium.due.is_empty() {
                    break;
                }
                progress.advance(1);
                medium
                    .add(LogEntry { entry: item.entry, payload: item.payload })
                    .map_err(failed)?;
            }
        }
        Ok(medium.position.saturating_sub(after))
    }
}

/// Writes entries in batches, and each checkpoint right after the last entry that it covers.
struct Medium<W> {
    out: W,
    /// The tree size and text of each checkpoint still to be written, smallest first.
    due: VecDeque<(u64, String)>,
    /// The buffered entries.
    entries: Vec<LogEntry>,
    /// The total size of the buffered entries.
    bytes: usize,
    /// The position of the last entry added, whether written or buffered.
    position: u64,
}

impl<W: Write> Medium<W> {
    fn add(&mut self, entry: LogEntry) -> io::Result<()> {
        let length = entry.entry.len().saturating_add(entry.payload.len());
        self.bytes = self.bytes.saturating_add(length);
        self.entries.push(entry);
        self.position = self.position.saturating_add(1);
        if self.entries.len() >= MAX_BATCH_ENTRIES || self.bytes >= MAX_BATCH_BYTES {
            self.write_entries()?;
        }
        self.write_due_checkpoints()
    }

    /// Writes every checkpoint whose entries have all been added.
    fn write_due_checkpoints(&mut self) -> io::Result<()> {
        while let Some((_, checkpoint)) = self.due.pop_front_if(|(size, _)| *size <= self.position)
        {
            self.write_entries()?;
            self.write_request(&SignerRequest::Checkpoint { checkpoint })?;
        }
        Ok(())
    }

    fn write_entries(&mut self) -> io::Result<()> {
        let entries = std::mem::take(&mut self.entries);
        self.bytes = 0;
        if entries.is_empty() {
            Ok(())
        } else {
            self.write_request(&SignerRequest::Extend { entries, signed_head: None })
        }
    }

    fn write_request(&mut self, request: &SignerRequest) -> io::Result<()> {
        serde_json::to_writer(&mut self.out, request)?;
        self.out.write_all(b"\n")
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    #[test]
    fn a_bad_file_does_not_hide_the_others() {
        let directory = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| fs::write(directory.path().join(name), text).unwrap();
        let hash = "ab".repeat(32);
        for (name, number) in [("responses-a.json", 2), ("responses-c.json", 1)] {
            let responses = json!({
                "signer": Uuid::from_u128(1), "number": number, "at": "2026-01-31T12:00:00.000000Z",
                "head": { "position": 1, "leaf": hash }, "running": { "build": hash },
                "custodians": [], "seal": "004417", "responses": [], "signature": hash,
            });
            write(name, &responses.to_string());
        }
        write("responses-b\x1b.json", "{");
        write(&log_file("a"), "not responses");
        let (found, failures) =
            read_responses(&[directory.path().join("missing"), directory.path().to_owned()]);
        assert_eq!(found.iter().map(|responses| responses.number).collect::<Vec<_>>(), [1, 2]);
        assert_eq!(failures.len(), 2, "{failures:?}");
        assert!(failures[1].to_string().contains("responses-b?.json"), "{failures:?}");
    }

    #[test]
    fn a_checkpoint_follows_its_last_entry() {
        let due = [(2, "a"), (4, "b"), (5, "c")].map(|(size, text)| (size, text.to_owned()));
        let mut out = Vec::new();
        let mut medium =
            Medium { out: &mut out, due: due.into(), entries: Vec::new(), bytes: 0, position: 2 };
        medium.write_due_checkpoints().unwrap();
        for number in 3..=5 {
            let entry = LogEntry { entry: number.to_string(), payload: String::new() };
            medium.add(entry).unwrap();
        }
        assert!(medium.due.is_empty());
        let lines = String::from_utf8(out).unwrap();
        let requests =
            lines.lines().map(|line| serde_json::from_str::<SignerRequest>(line).unwrap());
        let written = requests.map(|request| {
            if let SignerRequest::Checkpoint { checkpoint } = request {
                return checkpoint;
            }
            let SignerRequest::Extend { entries, .. } = request else { panic!("{request:?}") };
            entries.into_iter().map(|entry| entry.entry).collect()
        });
        assert_eq!(written.collect::<Vec<String>>(), ["a", "34", "b", "5", "c"]);
    }
}
