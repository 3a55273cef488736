//! Finds the sandbox's files, in the repository or in the package `strongroom-sandbox`.

use std::path::{Path, PathBuf};

/// The package's directory. `scripts/package` puts files at the same places in it as in the repository.
const PACKAGE_DIRECTORY: &str = "/usr/lib/strongroom-sandbox";

/// Returns true if this program runs from the package, so that nothing can or must be built.
pub fn is_installed() -> bool {
    std::env::current_exe().is_ok_and(|program| program.starts_with(PACKAGE_DIRECTORY))
}

/// Returns the place of a file or directory, given its path in the repository.
pub fn repository_file(path: &str) -> PathBuf {
    if is_installed() {
        Path::new(PACKAGE_DIRECTORY).join(path)
    } else {
        Path::new(env!("CARGO_MANIFEST_DIR")).with_file_name(path)
    }
}
