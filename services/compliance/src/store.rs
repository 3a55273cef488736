//! Everything that the compliance server stores outside the log. Jobs, the console and commands all
//! use a [`ComplianceStore`], and commands can do so while the server is running.

use crate::{
    private::{Store, StoreError},
    travel::Ids,
};
use std::{
    fmt::Display,
    fs,
    io::{self, ErrorKind},
    path::{Path, PathBuf},
    str::FromStr,
    sync::Arc,
};
use strongroom_secrets::{IfExists, write_durably};

/// A shared handle to the private store and the data directory. Its methods block, except the
/// internal `run`.
#[derive(Clone)]
pub struct ComplianceStore {
    /// The encrypted personal data.
    pub private: Arc<Store>,
    /// Derives the secret IDs under which Travel Rule messages, case lists and the access log are
    /// stored.
    pub ids: Arc<Ids>,
    /// The server's data directory.
    pub directory: PathBuf,
}

impl ComplianceStore {
    /// Combines `private_store` with the data directory, creating the secret for [`Ids`] if it is
    /// missing.
    pub fn open(private_store: Store, directory: &Path) -> Result<Self, StoreError> {
        Ok(Self {
            private: Arc::new(private_store),
            ids: Arc::new(Ids::open(directory)?),
            directory: directory.to_owned(),
        })
    }

    /// Runs `work` on a blocking thread.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Self) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, StoreError> {
        let store = self.clone();
        // Boxed, so that Tokio's task code isn't compiled again for each caller.
        let work: Box<dyn FnOnce() -> _ + Send> = Box::new(move || work(&store));
        let done = tokio::task::spawn_blocking(work).await;
        done.map_err(|error| StoreError::Unavailable(error.to_string()))?
    }

    pub(crate) fn queue(&self, name: &str) -> FileQueue {
        FileQueue(self.directory.join(name))
    }
}

/// A directory with one small file per item, such as a job's pending tasks. Items survive a
/// restart, and commands can add to them.
pub(crate) struct FileQueue(pub(crate) PathBuf);

/// Builds an error that names the file, because a job retries until an operator repairs it.
fn unavailable(path: &Path, error: &io::Error) -> StoreError {
    StoreError::Unavailable(format!("{}: {error}", path.display()))
}

impl FileQueue {
    /// Adds an item durably, or replaces its text.
    pub(crate) fn put(&self, item: impl Display, text: impl Display) -> Result<(), StoreError> {
        fs::create_dir_all(&self.0).map_err(|error| unavailable(&self.0, &error))?;
        let path = self.0.join(item.to_string());
        Ok(write_durably(&path, text.to_string().as_bytes(), IfExists::Replace)?)
    }

    /// Returns an item's text, or `None` if it doesn't exist. An unreadable item is an error.
    pub(crate) fn get(&self, item: impl Display) -> Result<Option<String>, StoreError> {
        let path = self.0.join(item.to_string());
        match fs::read_to_string(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            text => text.map(Some).map_err(|error| unavailable(&path, &error)),
        }
    }

    /// Removes an item, if it is there.
    pub(crate) fn remove(&self, item: impl Display) -> Result<(), StoreError> {
        let path = self.0.join(item.to_string());
        match fs::remove_file(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed.map_err(|error| unavailable(&path, &error)),
        }
    }

    /// Lists the items. A missing directory has none, but an unreadable one is an error.
    pub(crate) fn items<T: FromStr>(&self) -> Result<Vec<T>, StoreError> {
        let files = match fs::read_dir(&self.0).and_then(Iterator::collect::<io::Result<Vec<_>>>) {
            Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
            files => files.map_err(|error| unavailable(&self.0, &error))?,
        };
        // Skips the temporary files of durable writes, whose names don't parse.
        Ok(files.iter().filter_map(|file| file.file_name().to_str()?.parse().ok()).collect())
    }

    /// Like [`FileQueue::items`], for a job's periodic scan, which can't fail. Logs the error; the
    /// next scan retries.
    pub(crate) fn scan<T: FromStr>(&self) -> Vec<T> {
        self.items().unwrap_or_else(|error| {
            tracing::error!(%error, "pending tasks can't be listed");
            Vec::new()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unreadable_queue_is_not_empty() {
        let directory = tempfile::tempdir().unwrap();
        let queue = FileQueue(directory.path().join("tasks"));
        assert!(queue.items::<u8>().unwrap().is_empty());
        fs::write(&queue.0, "not a directory").unwrap();
        assert!(matches!(queue.items::<u8>(), Err(StoreError::Unavailable(_))));
    }
}
