//! Finds the quick start's files, in the repository or in the package `strongroom-demo`.

use std::path::{Path, PathBuf};

/// The package's directory. `scripts/package` puts files at the same places in it as in the repository.
const DEMO_DIRECTORY: &str = "/usr/lib/strongroom-demo";

/// Returns true if this program runs from the package, so that nothing can or must be built.
pub fn is_installed() -> bool {
    std::env::current_exe().is_ok_and(|program| program.starts_with(DEMO_DIRECTORY))
}

/// Returns the place of a file or directory, given its path in the repository.
pub fn repository_file(path: &str) -> PathBuf {
    if is_installed() {
        Path::new(DEMO_DIRECTORY).join(path)
    } else {
        Path::new(env!("CARGO_MANIFEST_DIR")).with_file_name(path)
    }
}
