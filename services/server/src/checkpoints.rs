//! Publishes checkpoints of the log and saves the latest one to a file. At startup, the log must
//! contain every entry that this checkpoint covers.
//!
//! A second file holds earlier checkpoints. They show a signer that has been offline when each
//! entry was cosigned, so that it doesn't treat old entries as late.

use std::{fs, io, path::PathBuf, sync::Arc};

use strongroom_api::config::Config;
use strongroom_commands::{
    Bus, PortError,
    checkpoints::{
        CheckpointCache, CheckpointParts, CheckpointSettings, CheckpointStore, Checkpoints,
        Witness, load_saved, load_saved_earlier,
    },
    signers::Signers,
    worker::Worker,
};
use strongroom_secrets::{IfExists, write_durably};

use crate::{ServeError, data_directory::OpenLogKeys, witness::HttpWitness};

/// The file with the latest witnessed checkpoint. Its contents are public.
#[derive(Clone, Debug)]
pub(super) struct CheckpointFile(pub(super) PathBuf);

impl CheckpointFile {
    /// Returns the path of the earlier checkpoints, which are stored as a JSON array of signed
    /// notes.
    fn earlier(&self) -> PathBuf {
        self.0.with_extension("earlier")
    }
}

impl CheckpointStore for CheckpointFile {
    fn save(&self, checkpoint: &str) -> Result<(), PortError> {
        write_durably(&self.0, checkpoint.as_bytes(), IfExists::Replace).map_err(PortError::from)
    }

    fn save_earlier(&self, checkpoints: &[&str]) -> Result<(), PortError> {
        let json = serde_json::to_vec(checkpoints)?;
        write_durably(&self.earlier(), &json, IfExists::Replace).map_err(PortError::from)
    }
}

/// What the checkpoint job needs to sign, cache and save checkpoints.
pub(super) struct Publishing {
    pub(super) checkpoint_cache: CheckpointCache,
    pub(super) file: CheckpointFile,
    pub(super) keys: Arc<OpenLogKeys>,
}

/// Loads the saved checkpoints, and verifies the latest one against the log.
pub(super) async fn load_checkpoint_cache(
    bus: &Bus,
    file: &CheckpointFile,
) -> Result<CheckpointCache, ServeError> {
    let text = match fs::read_to_string(&file.0) {
        Ok(text) => text,
        // No checkpoint has been published yet.
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Ok(CheckpointCache::new(None));
        }
        Err(error) => {
            let reason = format!("can't read the newest checkpoint: {}: {error}", file.0.display());
            return Err(ServeError::Setting(reason));
        }
    };
    let checkpoint_cache = CheckpointCache::new(load_saved(bus, &text).await?.map(Arc::new));
    // Losing the earlier checkpoints only makes signers that were offline wait longer.
    let earlier = fs::read(file.earlier()).unwrap_or_default();
    let earlier: Vec<String> = serde_json::from_slice(&earlier).unwrap_or_default();
    Ok(checkpoint_cache.with_earlier(load_saved_earlier(bus, &earlier)))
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
    let Publishing { checkpoint_cache, file, keys } = publishing;
    let parts = CheckpointParts {
        bus: bus.clone(),
        checkpoint_cache,
        witnesses,
        signer: keys,
        store: Arc::new(file),
        settings: CheckpointSettings::default(),
    };
    Ok(Checkpoints::start(parts, worker))
}

/// Returns the configured external witnesses. The server contacts only those that the governance
/// configuration names, so an operator can configure a witness before a quorum adds it, and remove
/// it afterwards.
fn outside_witnesses(config: &Config, bus: &Bus) -> Result<Vec<Arc<dyn Witness>>, ServeError> {
    let named: Vec<String> = bus.read(|state| {
        let governance = state.governance.in_force().into_iter();
        governance
            .flat_map(|governance| &governance.witnessing.outside)
            .map(|witness| witness.name.clone())
            .collect()
    });
    for name in
        named.iter().filter(|name| !config.witnesses.iter().any(|witness| witness.name == **name))
    {
        tracing::warn!(
            witness = name,
            "the governance configuration names a witness that isn't configured: add it to [[witnesses]]"
        );
    }
    let mut witnesses: Vec<Arc<dyn Witness>> = Vec::new();
    for configured in &config.witnesses {
        if !named.contains(&configured.name) {
            tracing::warn!(
                witness = configured.name,
                "a witness is configured that the governance configuration doesn't name, so it isn't used"
            );
        }
        witnesses.push(Arc::new(HttpWitness::new(configured)?));
    }
    Ok(witnesses)
}
