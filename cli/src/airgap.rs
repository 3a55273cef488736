//! `strongroom signer airgap`: carries the log to air-gapped signers, on removable media or as QR codes,
//! and brings their responses back.
//!
//! The export holds the same requests that a connected signer receives, one per line: log entries,
//! each run followed by the checkpoint that covers it. It ends at the latest checkpoint, so newer
//! entries wait for the next offline session.

use std::{
    collections::VecDeque,
    fs::File,
    io::{self, BufRead as _, BufWriter, Write},
    path::{Path, PathBuf},
};

use anyhow::{Context as _, Result, anyhow, ensure};
use clap::{Args, Subcommand};
use serde_json::{Value, json};
use strongroom_domain::{
    IdOrLabel,
    protocol::{LogEntry, SignerRequest},
};
use strongroom_eventlog::{Checkpoint, Note};
use strongroom_secrets::terminal_size;
use strongroom_terminal::{CliOutput, ProgressMeter, cant_write, counted};
use strongroom_transport::{
    codes::{Content, Scan, check_size, show, until_enter},
    media::log_file,
};

use crate::{fields::Fields as _, lookup::SIGNER, session::Session};

/// A batch is written out once it reaches this many entries or bytes. Signers accept lines of up to
/// 16 MiB.
const MAX_BATCH_ENTRIES: usize = 512;
const MAX_BATCH_BYTES: usize = 2 * 1024 * 1024;

const README: &str = "This medium is for an offline signer of Strongroom. It is as confidential as the log.\n\
                      At the signer's host: strongroom-signer airgap sign --data DIRECTORY --in THIS-MEDIUM\n\
                      Leave it there afterwards. The responses come out as QR codes.\n";

#[derive(Subcommand)]
pub(crate) enum AirgapCommand {
    /// Export the log to removable media or as QR codes.
    #[command(after_help = "Example:\n  strongroom signer airgap export vault-1 --out /media/usb")]
    Export(AirgapExport),
    /// Send an air-gapped signer's responses to the server.
    ///
    /// Scan its QR codes with a handheld scanner, or pipe `zbarcam --raw` into this command.
    #[command(after_help = "Example:\n  strongroom signer airgap import")]
    Import,
}

#[derive(Args)]
pub(crate) struct AirgapExport {
    /// The signer's label or ID.
    signer: IdOrLabel,
    /// The directory to write to, on the removable medium.
    #[arg(long, required_unless_present = "qr")]
    out: Option<PathBuf>,
    /// Show QR codes instead, until Enter is pressed. Limited to 128 KiB.
    #[arg(long, conflicts_with = "out")]
    qr: bool,
    /// Start after this log entry. Default: the last entry that the signer had read at its last
    /// recorded offline session.
    #[arg(long)]
    after: Option<u64>,
}

impl AirgapCommand {
    /// Runs the subcommand. An import reads QR codes from standard input until it has all parts.
    pub(crate) fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        match self {
            Self::Export(export) => export.run(session, stdout),
            Self::Import => {
                let completed_session = serde_json::from_slice(&scan(Content::Ours)?)?;
                let recorded = session.post("/offline-sessions", completed_session)?;
                let signer = session.name_of(&SIGNER, recorded.at("signer"));
                stdout.report(&recorded, format_args!("Recorded the responses of signer {signer}."))
            }
        }
    }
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
        let Some(directory) = &self.out else {
            check_size(Content::Ours, terminal_size())?;
            let mut data = Vec::new();
            self.write(session, Path::new("QR codes"), &mut data)?;
            return Ok(show((Content::Ours, &data), &mut io::stdout(), until_enter())?);
        };
        let path = directory.join(log_file(session.find(&SIGNER, &self.signer)?));
        let failed = |source| cant_write(&path, source);
        let mut out = BufWriter::new(File::create_new(&path).map_err(failed)?);
        let written = self
            .write(session, &path, &mut out)
            .and_then(|entries| out.flush().map(|()| entries).map_err(failed));
        if written.is_err() {
            // A partial file would block the next attempt, which never overwrites.
            let _ = std::fs::remove_file(&path);
        }
        let entries = written?;
        let file = out.into_inner().map_err(|error| failed(error.into_error()))?;
        file.sync_all().map_err(failed)?;
        std::fs::write(directory.join("README.txt"), README).map_err(failed)?;
        let text = format!(
            "Wrote {} for {} to {}.",
            counted(entries, "entry"),
            self.signer,
            path.display()
        );
        stdout.report(&json!({ "file": path, "entries": entries }), text)
    }

    /// Writes the export to `out`, and returns the number of entries in it. `path` is only for
    /// errors.
    fn write(&self, session: &Session, path: &Path, out: &mut impl Write) -> Result<u64> {
        let signer = session.find(&SIGNER, &self.signer)?;
        let after = self.after.map_or_else(String::new, |after| format!("&after={after}"));
        let path_and_query = format!("/signers/{signer}/offline-session?small={}{after}", self.qr);
        let response = session.get(&path_and_query)?;
        let after = response.parse("after")?;
        let checkpoints: Vec<String> = response.parse("checkpoints")?;
        let due = checkpoints.into_iter().map(|text| {
            let note: Note = text.parse().ok()?;
            let checkpoint: Checkpoint = note.text().parse().ok()?;
            Some((checkpoint.head().size, text))
        });
        let due = due
            .collect::<Option<VecDeque<_>>>()
            .context("the server sent a malformed checkpoint")?;
        let total = due.back().map(|(size, _)| size.saturating_sub(after));
        let progress = ProgressMeter::start("Exporting the log", "entries", total);
        let mut medium = Medium { out, due, entries: Vec::new(), bytes: 0, position: after };
        let failed = |error| cant_write(path, error);
        medium.write_due_checkpoints().map_err(failed)?;
        while !medium.due.is_empty() {
            let entries = format!("/log/entries?limit=500&after={}", medium.position);
            let page = session.get(&entries)?;
            let items: Vec<Value> = page.parse("items")?;
            ensure!(!items.is_empty(), "the server's log ends before its last checkpoint");
            for item in items {
                if medium.due.is_empty() {
                    break;
                }
                progress.advance(1);
                let entry = item.parse("entry")?;
                medium.add(LogEntry { entry, payload: item.parse("payload")? }).map_err(failed)?;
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
    use super::*;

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
