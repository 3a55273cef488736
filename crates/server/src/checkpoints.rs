//! Publishes checkpoints of the log, and keeps the newest in a file. At the start, the log must contain
//! everything that this checkpoint covers.
//!
//! A second file has earlier checkpoints. They prove to a signer that was away when entries were cosigned, so that old
//! entries don't count as late.

use std::{fs, io, path::PathBuf, sync::Arc, time::Duration};

use strongroom_api::config::{CheckpointPace, Config, WitnessConfig};
use strongroom_commands::{
    Bus,
    checkpoints::{
        Board, CheckpointKeeper, CheckpointParts, Checkpoints, Settings, Witness, recall,
        recall_earlier,
    },
    signers::Signers,
    worker::Worker,
};
use strongroom_secrets::{Existing, write_durably};

use crate::{ServeError, data_directory::OpenLogKeys, witness::HttpWitness};

/// The file with the newest checkpoint that enough witnesses cosigned. It is public.
#[derive(Clone, Debug)]
pub(super) struct CheckpointFile(PathBuf);

impl CheckpointFile {
    pub(super) const fn new(path: PathBuf) -> Self {
        Self(path)
    }

    /// `None`: no checkpoint was published yet.
    fn read(&self) -> Result<Option<String>, String> {
        match fs::read_to_string(&self.0) {
            Ok(text) => Ok(Some(text)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(format!("{}: {error}", self.0.display())),
        }
    }

    /// The file with the checkpoints before the newest one, as a JSON list of signed notes.
    fn earlier(&self) -> PathBuf {
        self.0.with_extension("earlier")
    }

    /// If they are missing or damaged, signers that were away only wait longer.
    fn read_earlier(&self) -> Vec<String> {
        let read = fs::read(self.earlier()).unwrap_or_default();
        serde_json::from_slice(&read).unwrap_or_default()
    }
}

impl CheckpointKeeper for CheckpointFile {
    fn keep(&self, checkpoint: &str) -> Result<(), String> {
        write_durably(&self.0, checkpoint.as_bytes(), Existing::Replace)
            .map_err(|error| error.to_string())
    }

    fn keep_earlier(&self, checkpoints: &[&str]) -> Result<(), String> {
        let json = serde_json::to_vec(checkpoints).map_err(|error| error.to_string())?;
        write_durably(&self.earlier(), &json, Existing::Replace).map_err(|error| error.to_string())
    }
}

/// What publishing needs.
pub(super) struct Publishing {
    pub(super) board: Board,
    pub(super) file: CheckpointFile,
    pub(super) keys: Arc<OpenLogKeys>,
}

/// Reads the newest checkpoint, and compares it with the log. Reads the earlier ones, too.
pub(super) async fn recall_board(bus: &Bus, file: &CheckpointFile) -> Result<Board, ServeError> {
    let Some(text) = file.read().map_err(ServeError::CheckpointFile)? else {
        return Ok(Board::new(None));
    };
    let board = Board::new(recall(bus, &text).await?.map(Arc::new));
    Ok(board.with_earlier(recall_earlier(bus, &file.read_earlier())))
}

pub(super) fn start(
    config: &Config,
    bus: &Bus,
    signers: &Signers,
    publishing: Publishing,
    worker: &mut Worker,
) -> Result<Checkpoints, ServeError> {
    let mut witnesses = signers.witnesses(bus);
    witnesses.extend(outside_witnesses(config, bus)?);
    let CheckpointPace { every_ms, every_entries } = config.checkpoints;
    let settings = Settings {
        every: Duration::from_millis(every_ms.max(1)),
        entries: every_entries.max(1),
        ..Settings::default()
    };
    let Publishing { board, file, keys } = publishing;
    let parts = CheckpointParts {
        bus: bus.clone(),
        board,
        witnesses,
        signer: keys,
        keeper: Arc::new(file),
        settings,
    };
    Ok(Checkpoints::start(parts, worker))
}

/// The outside witnesses that are configured. The server asks only those that the charter names. So an
/// operator can configure a witness before a quorum adds it, and remove it later.
fn outside_witnesses(config: &Config, bus: &Bus) -> Result<Vec<Arc<dyn Witness>>, ServeError> {
    let named: Vec<String> = bus
        .read(|state| {
            let charter = state.charter.in_force().ok()?;
            Some(charter.witnessing.outside.iter().map(|witness| witness.name.clone()).collect())
        })
        .unwrap_or_default();
    for name in
        named.iter().filter(|name| !config.witnesses.iter().any(|witness| witness.name == **name))
    {
        tracing::warn!(
            witness = name,
            "the charter names a witness that isn't configured: add it to [[witnesses]]"
        );
    }
    let mut witnesses: Vec<Arc<dyn Witness>> = Vec::new();
    for configured in &config.witnesses {
        if !named.contains(&configured.name) {
            tracing::warn!(
                witness = configured.name,
                "a witness is configured that the charter doesn't name, so it isn't asked"
            );
        }
        witnesses.push(Arc::new(outside_witness(configured)?));
    }
    Ok(witnesses)
}

pub(super) fn outside_witness(config: &WitnessConfig) -> Result<HttpWitness, ServeError> {
    HttpWitness::new(config.name.clone(), &config.url).map_err(|error| ServeError::Witness {
        name: config.name.clone(),
        reason: error.to_string(),
    })
}
