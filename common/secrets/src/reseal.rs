//! Rotates the key that encrypts a data directory. At all times, even after a crash, one of the two
//! keys decrypts every file.
//!
//! The first pass re-encrypts each file under both keys, so the old key still decrypts all of them.
//! The second re-encrypts each under the new key only. Every rewrite uses a fresh data key, so an
//! old copy of a file doesn't help to decrypt the new one. Finally, the temporary files (*drafts*)
//! that crashes left behind are removed. An interrupted reseal can simply be restarted: finished
//! files are skipped.
//!
//! The *mark* is the file that is decrypted to test whether a key opens the directory.

use std::{
    collections::VecDeque,
    fs,
    path::{Path, PathBuf},
};

use crate::{
    DurableFileError, IfExists, KeySource, SealError, Sealer,
    envelope::Envelope,
    sealed::{MARK, parse, read},
    sync_directory,
};

/// The file name suffix of sealed files.
const SUFFIX: &str = ".sealed";
/// The file name suffix of the drafts that `write_durably` creates.
const DRAFT: &str = ".draft";

/// A step of a [`Reseal`], named after its result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Resealed {
    /// Both keys decrypt this file.
    UnderBoth(PathBuf),
    /// Only the new key decrypts this file.
    UnderNew(PathBuf),
    /// Drafts that crashes left behind were removed.
    DraftsRemoved,
}

/// An in-progress rotation of a data directory's key. The signer that owns the directory must not
/// be running.
pub struct Reseal {
    directory: PathBuf,
    both: Sealer,
    new: Sealer,
    steps: VecDeque<Resealed>,
}

impl Reseal {
    /// Plans a rotation without changing anything. Fails unless one of the two keys decrypts each
    /// file.
    pub fn begin(directory: &Path, from: &KeySource, to: &KeySource) -> Result<Self, SealError> {
        let mark = directory.join(MARK);
        let salt = parse(&mark, &read(&mark)?)?.salt;
        let old = from.key(&salt)?;
        let new = to.key(&salt)?;
        let new_only = Sealer::with(salt, vec![new.clone()]);
        let both = Sealer::with(salt, vec![old, new]);
        let files = sealed_files(directory)?;
        // The mark comes last, so the new key opens the directory only when it decrypts every file.
        let first = files.iter().cloned().map(Resealed::UnderBoth);
        // The mark comes first, so the old key doesn't open the directory when it decrypts only
        // some files.
        let second = files.iter().rev().cloned().map(Resealed::UnderNew);
        let steps = first.chain(second).chain([Resealed::DraftsRemoved]).collect();
        let resealing = Self { directory: directory.to_owned(), both, new: new_only, steps };
        for file in &files {
            let bytes = read(file)?;
            resealing.both.open_bytes(file, &bytes, parse(file, &bytes)?.context)?;
        }
        Ok(resealing)
    }

    /// Performs the next step durably. Returns `None` when no steps remain.
    pub fn step(&mut self) -> Option<Result<Resealed, SealError>> {
        let step = self.steps.pop_front()?;
        let result = match &step {
            Resealed::UnderBoth(path) => self.rewrite(path, &self.both, 2),
            Resealed::UnderNew(path) => self.rewrite(path, &self.new, 1),
            Resealed::DraftsRemoved => self.remove_drafts(),
        };
        Some(result.map(|()| step))
    }

    /// Performs the first pass, after which both keys decrypt every file.
    pub fn share(&mut self) -> Result<(), SealError> {
        while matches!(self.steps.front(), Some(Resealed::UnderBoth(_))) {
            self.step().transpose()?;
        }
        Ok(())
    }

    /// Performs all remaining steps, and returns the number of files that they moved to the new
    /// key.
    pub fn finish(mut self) -> Result<usize, SealError> {
        let mut files = 0_usize;
        while let Some(done) = self.step() {
            if matches!(done?, Resealed::UnderNew(_)) {
                files = files.saturating_add(1);
            }
        }
        Ok(files)
    }

    /// Encrypts a file again with `sealer`, unless the new key already decrypts it and it has at
    /// most `slots` slots. A file has one slot for each key that decrypts it.
    fn rewrite(&self, path: &Path, sealer: &Sealer, slots: usize) -> Result<(), SealError> {
        let bytes = read(path)?;
        let Envelope { context, slots: old_slots, .. } = parse(path, &bytes)?;
        if old_slots.len() <= slots {
            match self.new.open_bytes(path, &bytes, context) {
                Ok(_) => return Ok(()),
                Err(error) if error.is_unavailable() => return Err(error),
                Err(_only_old_key_decrypts) => {}
            }
        }
        let secret = self.both.open_bytes(path, &bytes, context)?;
        sealer.seal_file(path, context, secret.expose(), IfExists::Replace)?;
        // Read the file back to verify the write.
        let written = self.new.open_file(path, context)?;
        if written == secret { Ok(()) } else { Err(SealError::Malformed { path: path.to_owned() }) }
    }

    fn remove_drafts(&self) -> Result<(), SealError> {
        let step = "remove the drafts in";
        let io_error = |source| DurableFileError::Io { step, path: self.directory.clone(), source };
        for name in names(&self.directory)? {
            if name.starts_with('.') && name.ends_with(DRAFT) {
                fs::remove_file(self.directory.join(name)).map_err(io_error)?;
            }
        }
        Ok(sync_directory(&self.directory).map_err(io_error)?)
    }
}

/// Lists the encrypted files. The mark comes last.
fn sealed_files(directory: &Path) -> Result<Vec<PathBuf>, SealError> {
    let mut files: Vec<_> =
        names(directory)?.into_iter().filter(|name| name.ends_with(SUFFIX)).collect();
    files.sort_unstable();
    files.push(MARK.to_owned());
    Ok(files.into_iter().map(|name| directory.join(name)).collect())
}

fn names(directory: &Path) -> Result<Vec<String>, SealError> {
    let io_error = |source| SealError::Io { path: directory.to_owned(), source };
    let mut names = Vec::new();
    for entry in fs::read_dir(directory).map_err(io_error)? {
        if let Ok(name) = entry.map_err(io_error)?.file_name().into_string() {
            names.push(name);
        }
    }
    Ok(names)
}
