//! Exports personal data: to data subjects (GDPR, articles 15 and 20), to authorities for a case,
//! and as individual records that auditors can verify against the log.
//!
//! The event log refers to a record by its salted hash, called its *commitment*.

use super::{Disclosure, Kind, Record, RecordHead, Store, StoreError};
use serde::Serialize;
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};
use strongroom_domain::{Digest, SubjectId, Timestamp, UserId, data_subjects::Purpose};
use strongroom_secrets::{IfExists, make_private_directory, write_durably};

/// A record in a data subject's export, which names the subject only once.
#[derive(Serialize)]
struct ExportedRecord {
    /// The record's commitment.
    record: Digest,
    purpose: Purpose,
    kind: Kind,
    at: Timestamp,
    #[serde(skip_serializing_if = "Option::is_none")]
    file: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    service_account: Option<UserId>,
    content: Value,
}

/// The recipient of a disclosure, such as an auditor or an authority.
#[derive(Clone, Copy)]
pub struct Recipient<'a> {
    /// The recipient's name.
    pub to: &'a str,
    /// Why the records are disclosed.
    pub reason: &'a str,
    /// Whether the law forbids telling the subject.
    pub is_secret: bool,
}

/// These records would tip clients off that they are under investigation.
const HIDDEN: [Kind; 2] = [Kind::Hold, Kind::Reason];

impl Store {
    /// Exports a subject's data to a new directory, as `subject.json` plus one file per document.
    /// Returns the number of records.
    ///
    /// `kept` describes the retention period for each purpose. Legal holds and officers' reasons
    /// are omitted, because nothing may reveal whether a case exists.
    pub fn export(
        &self,
        subject: SubjectId,
        kept: &BTreeMap<Purpose, String>,
        out: &Path,
    ) -> Result<usize, StoreError> {
        let (files, count) = self.export_files(subject, kept, &HIDDEN)?;
        write_export(out, &files)?;
        Ok(count)
    }

    /// Like [`Self::export`], for an authority that is investigating the client. It includes the
    /// records that are hidden from the client, but no cases.
    pub fn files_for_authority(&self, subject: SubjectId) -> Result<ExportFiles, StoreError> {
        Ok(self.export_files(subject, &BTreeMap::new(), &[])?.0)
    }

    /// Returns the files of an export, and the number of records in them.
    fn export_files(
        &self,
        subject: SubjectId,
        kept: &BTreeMap<Purpose, String>,
        hidden: &[Kind],
    ) -> Result<(ExportFiles, usize), StoreError> {
        let mut files = Vec::new();
        let mut records = Vec::new();
        for purpose in Purpose::ALL.into_iter().filter(|purpose| *purpose != Purpose::Case) {
            let mut purpose_records = self.records(subject, purpose)?;
            purpose_records.retain(|(_, record)| !hidden.contains(&record.head.kind));
            purpose_records.sort_by_key(|(commitment, record)| (record.head.at, *commitment));
            for (commitment, record) in purpose_records {
                let content = content(&record, commitment, &mut files)?;
                let RecordHead { subject: _, purpose, kind, at, file, service_account } =
                    record.head;
                records.push(ExportedRecord {
                    record: commitment,
                    purpose,
                    kind,
                    at,
                    file,
                    service_account,
                    content,
                });
            }
        }
        let export = json!({ "subject": subject, "kept": kept, "records": records });
        files.push(("subject.json".to_owned(), format!("{export:#}").into_bytes()));
        Ok((files, records.len()))
    }

    /// Writes records, including their random salt, to `out`, each named after its commitment.
    /// `strongroom-replay records` verifies them against the log.
    ///
    /// Each disclosure is recorded in the subject's data or, if it must stay hidden, with their
    /// case records.
    pub fn disclose(
        &self,
        records: &BTreeSet<Digest>,
        Recipient { to, reason, is_secret }: Recipient<'_>,
        out: &Path,
        now: Timestamp,
    ) -> Result<(), StoreError> {
        make_private_directory(out).map_err(|error| StoreError::Unavailable(error.to_string()))?;
        for commitment in records {
            let gone = || StoreError::Refused(format!("there is no record {commitment} any more"));
            let bytes = self.bytes_of(*commitment)?.ok_or_else(gone)?;
            let head = super::read(&bytes)?.head;
            let client = self.client_of(head.subject)?.ok_or_else(|| {
                StoreError::Refused(format!(
                    "record {commitment} is about no client, so it can't be disclosed"
                ))
            })?;
            let disclosure =
                Disclosure { to: to.to_owned(), reason: reason.to_owned(), record: *commitment };
            // Record the disclosure before writing the file, so that a crash can leave a spurious
            // record but never a missing one.
            let is_hidden = is_secret || HIDDEN.contains(&head.kind);
            let purpose = if is_hidden { Purpose::Case } else { head.purpose };
            let note = Record::json(head.subject, purpose, Kind::Disclosure, now, &disclosure)?;
            self.add(client, &note, now)?;
            let path = out.join(commitment.to_string());
            write_durably(&path, bytes.expose(), IfExists::Replace)?;
        }
        Ok(())
    }
}

/// Returns a record's content for `subject.json`. Documents become files.
fn content(
    record: &Record,
    commitment: Digest,
    files: &mut ExportFiles,
) -> Result<Value, StoreError> {
    // A screening service's responses are stored as they came, and needn't be JSON.
    if record.head.kind == Kind::Finding {
        return Ok(String::from_utf8_lossy(&record.content).into());
    }
    if record.head.kind != Kind::Document {
        return record.read();
    }
    let name = document_path(commitment, record);
    files.push((name.clone(), record.content.clone()));
    Ok(json!({ "file": name }))
}

/// Returns a document's relative path in an export: its commitment, and a safe form of its own name.
pub(crate) fn document_path(commitment: Digest, record: &Record) -> String {
    let name = record.head.file.as_deref().unwrap_or_default().trim_matches('.');
    let is_safe = |c: char| c.is_alphanumeric() || ".-_".contains(c);
    let name: String = name.chars().take(60).map(|c| if is_safe(c) { c } else { '_' }).collect();
    format!("{commitment}/{}", if name.is_empty() { "document" } else { &name })
}

/// The files of an export, each with its relative path. The last one is the index.
pub type ExportFiles = Vec<(String, Vec<u8>)>;

/// Writes an export to the directory `out`, which is incomplete until it has the index. An existing
/// index is never replaced.
pub fn write_export(out: &Path, files: &ExportFiles) -> Result<(), StoreError> {
    for (name, content) in files {
        let is_index = name == "case.json" || name.ends_with("subject.json");
        let path = out.join(name);
        make_private_directory(path.parent().unwrap_or(out))
            .map_err(|error| StoreError::Unavailable(error.to_string()))?;
        write_durably(&path, content, if is_index { IfExists::Keep } else { IfExists::Replace })?;
    }
    Ok(())
}
