//! An external witness (C2SP tlog-witness). It cosigns a checkpoint only if a consistency proof
//! shows that the log extends the last checkpoint that it cosigned.
//!
//! A *checkpoint* is a log's signed size and Merkle root, and its *origin* is the log's name.

mod key;
mod server;

pub use key::{WitnessKind, create_witness_key, read_witness_key};
pub use server::serve;

use crate::finding::LogFinding;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::SystemTime;
use strongroom_eventlog::{
    AcceptedCheckpoint, AddCheckpoint, Checkpoint, Digest, LogVerifier, Note, NoteSignature,
    TreeHead, WitnessKey, WitnessPolicy, WitnessRefusal,
    witness::{SIZE_CONTENT_TYPE, accept},
};
use strongroom_secrets::{IfExists, write_durably};

/// The maximum number of requests that are kept as possible evidence of a fork.
const EVIDENCE_LIMIT: usize = 32;

/// A witness: its signing key, and the last checkpoint of each log that it watches.
pub struct Witness {
    directory: PathBuf,
    key: WitnessKey,
    logs: BTreeMap<String, Mutex<WatchedLog>>,
    /// Locks the directory, because two processes that share it could cosign different histories.
    lock: File,
}

impl Drop for Witness {
    /// Unlocks explicitly. Closing the file isn't enough, because a child process that another
    /// thread is spawning shares the lock until it calls exec (flock(2)).
    fn drop(&mut self) {
        // If this fails, the lock is released when the last descriptor is closed.
        let _ = self.lock.unlock();
    }
}

struct WatchedLog {
    verifier: LogVerifier,
    /// The last checkpoint that the witness cosigned or was about to cosign, if any.
    last: Option<TreeHead>,
    /// The newest checkpoint, with the witness's cosignature.
    cosigned: Option<String>,
    /// Set when a write failed, leaving the state on disk unknown. The witness signs nothing more
    /// for this log until it restarts and rereads the file.
    is_failed: bool,
}

/// A witness's HTTP response, independent of any server framework.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct WitnessResponse {
    /// The HTTP status code.
    pub status: u16,
    /// The value of the `Content-Type` header.
    pub content_type: &'static str,
    /// A cosignature, a checkpoint, or the reason for a refusal.
    pub body: String,
}

impl WitnessResponse {
    fn text(status: u16, body: impl Into<String>) -> Self {
        Self { status, content_type: "text/plain; charset=utf-8", body: body.into() }
    }
}

/// Returns the name of a log's file in the witness's directory.
fn file_name(origin: &str, extension: &str) -> String {
    format!("{}.{extension}", Digest::sha256(origin.as_bytes()))
}

impl Witness {
    /// Opens and locks the state directory, to witness the logs in `policy`. The policy's witnesses
    /// are ignored.
    ///
    /// # Errors
    ///
    /// Fails if another witness is using the directory, or a stored checkpoint is unreadable or
    /// corrupt.
    pub fn open(
        directory: &Path,
        key: WitnessKey,
        policy: &WitnessPolicy,
    ) -> Result<Self, LogFinding> {
        let path = directory.join("lock");
        let lock = File::create(&path).map_err(|error| LogFinding::io(&path, error))?;
        let in_use = "another witness uses this directory: stop it first";
        lock.try_lock().map_err(|_| LogFinding::io(&path, in_use))?;
        let mut logs = BTreeMap::new();
        for verifier in policy.logs() {
            let origin = verifier.origin().as_str().to_owned();
            let last = last_cosigned(directory, verifier)?;
            let cosigned =
                std::fs::read_to_string(directory.join(file_name(&origin, "cosigned"))).ok();
            let log = WatchedLog { verifier: verifier.clone(), last, cosigned, is_failed: false };
            logs.insert(origin, Mutex::new(log));
        }
        Ok(Self { directory: directory.to_owned(), key, logs, lock })
    }

    /// Handles `POST add-checkpoint`. Requests for the same log are serialized, because each is
    /// checked against what the previous one stored.
    pub fn add_checkpoint(&self, body: &str) -> WitnessResponse {
        let request: AddCheckpoint = match body.parse() {
            Ok(request) => request,
            Err(error) => return WitnessResponse::text(400, format!("{error}\n")),
        };
        let origin = request.origin().unwrap_or_default();
        let Some(log) = self.logs.get(origin) else {
            let refusal = WitnessRefusal::UnknownOrigin { origin: origin.to_owned() };
            return WitnessResponse::text(refusal.status(), refusal.body());
        };
        // After a panic, the stored state is unknown, so it is treated as a failed write.
        let Ok(mut log) = log.lock() else { return failed_write() };
        if log.is_failed {
            return failed_write();
        }
        match accept(log.last, &log.verifier, &request) {
            Ok(accepted) => self.cosign(&mut log, &accepted),
            Err(refusal) => {
                if matches!(refusal, WitnessRefusal::Inconsistent(_)) {
                    self.keep_evidence(&log, &request);
                }
                let content_type = if matches!(refusal, WitnessRefusal::Conflict { .. }) {
                    SIZE_CONTENT_TYPE
                } else {
                    "text/plain; charset=utf-8"
                };
                WitnessResponse { status: refusal.status(), content_type, body: refusal.body() }
            }
        }
    }

    /// Stores the checkpoint, then cosigns it. After a crash in between, the log retries and gets
    /// the signature.
    fn cosign(&self, log: &mut WatchedLog, accepted: &AcceptedCheckpoint) -> WitnessResponse {
        let origin = log.verifier.origin().as_str().to_owned();
        let note = own_note(&origin, accepted.note(), None);
        let path = self.directory.join(file_name(&origin, "checkpoint"));
        if write_durably(&path, note.as_bytes(), IfExists::Replace).is_err() {
            log.is_failed = true;
            return failed_write();
        }
        log.last = Some(accepted.head());
        let Ok(signature) = self.key.cosign(accepted, SystemTime::now().into()) else {
            return WitnessResponse::text(500, "this witness can't sign\n");
        };
        let cosigned = own_note(&origin, accepted.note(), Some(&signature));
        // Only monitors read this file. If the write fails, they see an older checkpoint.
        let path = self.directory.join(file_name(&origin, "cosigned"));
        let _ = write_durably(&path, cosigned.as_bytes(), IfExists::Replace);
        log.cosigned = Some(cosigned);
        WitnessResponse::text(200, signature.to_string())
    }

    /// Keeps a request whose consistency proof failed, which may show that the log signed two
    /// histories.
    ///
    /// Anyone can resubmit a public checkpoint with a false proof. So that this can't use up the
    /// room for evidence, each checkpoint is kept once, and the last cosigned one never. Another root
    /// at the same size is a certain fork, for which further room is reserved.
    fn keep_evidence(&self, log: &WatchedLog, request: &AddCheckpoint) {
        let Ok(signed) = log.verifier.verify(&request.checkpoint) else { return };
        let limit = match log.last {
            Some(last) if last == signed.head() => return,
            Some(last) if last.size == signed.head().size => 2 * EVIDENCE_LIMIT,
            Some(_) | None => EVIDENCE_LIMIT,
        };
        let directory = self.directory.join("evidence");
        let has_room = std::fs::create_dir_all(&directory)
            .and_then(|()| std::fs::read_dir(&directory))
            .is_ok_and(|files| files.count() < limit);
        if has_room {
            let checkpoint = Digest::sha256(request.checkpoint.text().as_bytes());
            let path = directory.join(format!("{checkpoint}.request"));
            let _ = write_durably(&path, request.to_string().as_bytes(), IfExists::Keep);
        }
    }

    /// Handles `GET <origin hash>/checkpoint`, returning the latest checkpoint that the witness
    /// cosigned.
    pub fn checkpoint(&self, hash: &str) -> WitnessResponse {
        let watched = self
            .logs
            .iter()
            .find(|(origin, _)| Digest::sha256(origin.as_bytes()).to_string() == hash);
        let log = watched.and_then(|(_, log)| log.lock().ok());
        match log.and_then(|log| log.cosigned.clone()) {
            Some(note) => WitnessResponse::text(200, note),
            None => WitnessResponse::text(404, "this witness has no checkpoint for this log\n"),
        }
    }
}

fn failed_write() -> WitnessResponse {
    let reason = "this witness can't write to its disk, so it signs nothing: restart it\n";
    WitnessResponse::text(503, reason)
}

/// Returns the checkpoint with only the log's own signatures and this witness's cosignature.
fn own_note(origin: &str, note: &Note, cosignature: Option<&NoteSignature>) -> String {
    let log = note.signatures().iter().filter(|signature| signature.name() == origin);
    let lines: String = log.chain(cosignature).map(ToString::to_string).collect();
    format!("{}\n{lines}", note.text())
}

/// Returns the last checkpoint that the witness in `directory` cosigned for each log. Safe to call
/// while the witness is running.
pub fn last_seen(directory: &Path) -> Result<Vec<Checkpoint>, LogFinding> {
    let files = std::fs::read_dir(directory).map_err(|error| LogFinding::io(directory, error))?;
    let mut seen = Vec::new();
    for file in files {
        let path = file.map_err(|error| LogFinding::io(directory, error))?.path();
        if path.extension().is_none_or(|extension| extension != "checkpoint") {
            continue;
        }
        let text = std::fs::read_to_string(&path).map_err(|error| LogFinding::io(&path, error))?;
        let note = text.parse::<Note>().map_err(|error| LogFinding::io(&path, error))?;
        let checkpoint = note.text().parse::<Checkpoint>();
        seen.push(checkpoint.map_err(|error| LogFinding::io(&path, error))?);
    }
    Ok(seen)
}

/// Returns the tree head that the witness last cosigned. The result is `None` only if the file
/// doesn't exist; an unreadable file is an error.
fn last_cosigned(directory: &Path, verifier: &LogVerifier) -> Result<Option<TreeHead>, LogFinding> {
    let path = directory.join(file_name(verifier.origin().as_str(), "checkpoint"));
    let text = match std::fs::read_to_string(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(LogFinding::io(&path, error)),
    };
    let corrupt = |error: &dyn Display| {
        let advice =
            "the witness's last checkpoint is corrupt, so create a new key and a new directory";
        LogFinding::io(&path, format!("{advice}: {error}"))
    };
    let note: Note =
        text.parse().map_err(|error: strongroom_eventlog::NoteError| corrupt(&error))?;
    let signed = verifier.verify(&note).map_err(|error| corrupt(&error))?;
    Ok(Some(signed.head()))
}
