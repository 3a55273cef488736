//! `strongroom compliance case`: adds files to a case, gives it to an authority, and compares the journal with the log.

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::Result;
use clap::Subcommand;
use serde_json::json;
use strongroom_api::clock;
use strongroom_client::{Say, approval_key::ApprovalKey, cant_read, read_file};
use strongroom_domain::{Digest, PersonId};
use strongroom_ledger::export::Writer;
use strongroom_secrets::{Existing, make_private_folder, read_secret, write_durably};
use uuid::Uuid;

use super::ConfigPlace;
use crate::{
    cases::{CaseEvent, Cases},
    entries_of, journal,
    server::{Config, failed},
    travel::Ids,
};

#[derive(Subcommand)]
pub enum CaseCommand {
    /// Add a file to a case. Only people who are assigned to the case can see it.
    Attach {
        /// The case, as its page shows it.
        case: Uuid,
        /// The file.
        file: PathBuf,
        /// Your id in the charter. You must be assigned to the case.
        #[arg(long)]
        person: PersonId,
        #[command(flatten)]
        config: ConfigPlace,
    },
    /// Write a case to a new folder, for an authority: its timeline, the client's data, and their log entries.
    Export {
        /// The case, as its page shows it.
        case: Uuid,
        /// Your id in the charter. You must be assigned to the case.
        #[arg(long)]
        person: PersonId,
        /// The new folder.
        #[arg(long)]
        out: PathBuf,
        #[command(flatten)]
        config: ConfigPlace,
    },
    /// Check that nobody has altered the journal, which says who read personal data.
    CheckJournal {
        #[command(flatten)]
        config: ConfigPlace,
    },
}

impl CaseCommand {
    pub(super) fn run(&self, say: &mut Say<'_>) -> Result<()> {
        match self {
            Self::Attach { case, file, person, config } => {
                let config = config.read()?;
                let store = config.store(Vec::new())?;
                let ids = Ids::open(&config.folder()?)?;
                let cases = Cases { store: &store, ids: &ids, person: *person, now: clock::now() };
                let name = file.file_name().unwrap_or_default().to_string_lossy();
                let record = cases.attach(*case, &name, read_file(file)?)?;
                say.json(&json!({ "record": record }))
            }
            Self::Export { case, person, out, config } => {
                export(&config.read()?, *case, *person, out, say)
            }
            Self::CheckJournal { config } => {
                let config = config.read()?;
                let log_copy = config.log_copy()?;
                let store = config.store(Vec::new())?;
                let ids = Ids::open(&config.folder()?)?;
                let days = log_copy.read(|state| journal::check(&store, &ids, state))?;
                say.json(&json!({ "days": days }))
            }
        }
    }
}

/// Writes the case's folder, and signs the hashes of its files last. So a folder without a signature isn't complete:
/// delete it and start again.
fn export(
    config: &Config,
    case_id: Uuid,
    person: PersonId,
    out: &Path,
    say: &mut Say<'_>,
) -> Result<()> {
    let data_folder = config.folder()?;
    let now = clock::now();
    let log_copy = config.log_copy()?;
    let store = config.store(log_copy.read(|state| state.subjects.erased().collect()))?;
    let ids = Ids::open(&data_folder)?;
    let case = Cases { store: &store, ids: &ids, person, now }.read(case_id)?;
    make_private_folder(out)?;
    let write_file =
        |name: &str, bytes: &[u8]| write_durably(&out.join(name), bytes, Existing::Keep);
    write_file("case.json", &serde_json::to_vec_pretty(&case)?)?;
    for (_at, _commitment, entry) in &case.entries {
        if let CaseEvent::Attached { document, .. } = &entry.what
            && let Some(record) = store.find(*document)?
        {
            write_file(&format!("{document}.document"), &record.content)?;
        }
    }

    // Each subject whose data is kept with the client's gets a folder, with its documents as files and the messages
    // about its payments.
    let client = store.of_client(case.client)?;
    for subject in &client {
        store.export_for_authority(*subject, &out.join(subject.to_string()))?;
    }

    // Everything about other clients is replaced by hashes, with which the authority can
    // still verify the entries.
    let entries = entries_of(&data_folder, case.client);
    let entries = entries.map_err(failed)?;
    let mut log = Writer::new(Vec::new());
    for pair in &entries {
        log.write(&pair.entry, &pair.payload)?;
    }
    write_file("log.jsonl", &log.finish()?)?;

    // The signature shows the authority that nobody has altered a file since.
    let hashes = hash_files(out, out)?;
    let key = ApprovalKey::open(&config.key, &read_secret(&config.passphrase_file)?)?;
    let signature = key.sign(&hashes);
    write_file("hashes.txt", hashes.as_bytes())?;
    write_file("hashes.signature", hex::encode(signature.as_slice()).as_bytes())?;
    say.json(&json!({ "entries": entries.len(), "subjects": client.len() }))
}

/// Returns the SHA-256 of each file in a folder and its subfolders, as `sha256sum` writes them. The names
/// begin at `root`.
fn hash_files(folder: &Path, root: &Path) -> Result<String> {
    let unreadable = |error: std::io::Error| cant_read(folder, error);
    let mut files = fs::read_dir(folder)
        .map_err(unreadable)?
        .collect::<Result<Vec<_>, _>>()
        .map_err(unreadable)?;
    files.sort_by_key(fs::DirEntry::path);
    let mut text = String::new();
    for file in files {
        let path = file.path();
        if path.is_dir() {
            text += &hash_files(&path, root)?;
            continue;
        }
        let bytes = fs::read(&path).map_err(unreadable)?;
        let name = path.strip_prefix(root).unwrap_or(&path).display().to_string();
        text += &[&Digest::of(&bytes).to_string(), "  ", &name, "\n"].concat();
    }
    Ok(text)
}
