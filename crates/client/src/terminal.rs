//! What every command needs: files that people name, standard output, and a runtime.
//!
//! A command's error is only printed. Its text contains paths, ids and reasons, but no secrets.

use std::{fmt::Display, fs, io::Write, path::Path};

use anyhow::{Result, anyhow};
use serde::{Serialize, de::DeserializeOwned};
use strongroom_domain::policy::{Label, LabelError};

/// Writes answers to standard output. Logs go to standard error.
pub struct Say<'a>(&'a mut dyn Write);

impl<'a> Say<'a> {
    pub fn to(out: &'a mut dyn Write) -> Self {
        Self(out)
    }

    pub fn text(&mut self, text: &str) -> Result<()> {
        let written = self.0.write_all(text.as_bytes()).and_then(|()| self.0.flush());
        written.map_err(|error| anyhow!("can't write to standard output: {error}"))
    }

    /// Fields are sorted by their names, so that their order doesn't depend on how the program was built.
    pub fn json(&mut self, value: &impl Serialize) -> Result<()> {
        let mut value = serde_json::to_value(value)?;
        value.sort_all_objects();
        let text = serde_json::to_string_pretty(&value)?;
        self.text(&format!("{text}\n"))
    }
}

/// Runs asynchronous work to its end.
pub fn wait_for<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    runtime.map_err(|error| anyhow!("can't start the runtime: {error}"))?.block_on(work)
}

pub fn parse_label(text: &str) -> Result<Label, LabelError> {
    Label::try_from(text.to_owned())
}

pub fn read_file(path: &Path) -> Result<Vec<u8>> {
    fs::read(path).map_err(|error| cant_read(path, error))
}

pub fn read_json<T: DeserializeOwned>(path: &Path) -> Result<T> {
    serde_json::from_slice(&read_file(path)?).map_err(|error| cant_read(path, error))
}

pub fn cant_read(path: &Path, reason: impl Display) -> anyhow::Error {
    anyhow!("can't read {}: {reason}", path.display())
}

pub fn cant_write(path: &Path, reason: impl Display) -> anyhow::Error {
    anyhow!("can't write {}: {reason}", path.display())
}
