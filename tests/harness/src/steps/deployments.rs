//! Starts a deployment for a test. Initializing an institution takes 30 commands, so a test binary
//! does it once and gives each test a copy of the files.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use strongroom_domain::Network;
use strongroom_sandbox::deployment::{
    Binaries, Deployment, Initialized, Institution, Networks, create_directory, write_private,
};

use super::signers::open_signers;

/// Starts a deployment for a test.
pub trait DeploymentSetups {
    /// Like [`Self::start`], in a temporary directory that is removed when the deployment is
    /// dropped.
    fn temporary(networks: Networks) -> Self;

    /// Like [`Self::temporary`], but with its own users, keys and genesis entry, which is slower.
    /// `log` is the location of an external event log.
    fn temporary_with_new_genesis(networks: Networks, log: Option<&str>) -> Self;

    /// Starts a deployment in an empty directory, with a copy of the institution that all tests in
    /// this binary share.
    fn start(root: &Path, networks: Networks) -> Self;
}

impl DeploymentSetups for Deployment {
    fn temporary(networks: Networks) -> Self {
        in_temp_dir(|root| Self::start(root, networks))
    }

    fn temporary_with_new_genesis(networks: Networks, log: Option<&str>) -> Self {
        in_temp_dir(|root| Self::initialize(root, networks, None, log))
    }

    fn start(root: &Path, networks: Networks) -> Self {
        let root = create_directory(root);
        let initialized = copy_institution(&Binaries::built(), &root);
        Self::start_initialized(root, initialized, networks, None, None, |_| ())
    }
}

/// Starts a deployment in a temporary directory, which the deployment then owns.
pub(super) fn in_temp_dir(start: impl FnOnce(&Path) -> Deployment) -> Deployment {
    let temp_dir = tempfile::tempdir().expect("a temporary directory");
    let mut deployment = start(temp_dir.path());
    deployment.temp_dir = Some(temp_dir);
    deployment
}

/// Copies the institution that all tests in this binary share, with the same users, keys and
/// genesis entry.
fn copy_institution(binaries: &Binaries, root: &Path) -> Initialized {
    static ORIGINAL: OnceLock<Original> = OnceLock::new();
    let original = ORIGINAL.get_or_init(|| Original::initialize(binaries));
    let old_root = original.root.to_str().expect("a path in UTF-8");
    let new_root = root.to_str().expect("a path in UTF-8");
    for (path, content) in &original.files {
        let path = root.join(path);
        strongroom_secrets::make_private_directory(path.parent().expect("a directory"))
            .expect("a directory");
        match std::str::from_utf8(content) {
            Ok(text) => write_private(&path, text.replace(old_root, new_root)),
            Err(_binary) => write_private(&path, content),
        }
    }
    let institution = serde_json::to_string(&original.institution).expect("JSON");
    let institution = institution.replace(old_root, new_root);
    Initialized {
        institution: serde_json::from_str(&institution).expect("an institution"),
        signers: open_signers(binaries, root),
    }
}

/// The files of the institution that all tests in this binary start from.
struct Original {
    /// The directory in which it was initialized. Some files contain this path.
    root: PathBuf,
    /// Each file's path relative to `root`, and its content.
    files: Vec<(PathBuf, Vec<u8>)>,
    institution: Institution,
}

impl Original {
    fn initialize(binaries: &Binaries) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let root = directory.path().canonicalize().expect("a path");
        let Initialized { institution, .. } =
            Initialized::anew(binaries, &root, None, &Network::ALL);
        let mut files = Vec::new();
        let mut directories = vec![root.clone()];
        while let Some(directory) = directories.pop() {
            for entry in directory.read_dir().expect("a directory").flatten() {
                let path = entry.path();
                if path.is_dir() {
                    directories.push(path);
                } else {
                    let content = std::fs::read(&path).expect("a file");
                    files.push((
                        path.strip_prefix(&root).expect("a path below").to_owned(),
                        content,
                    ));
                }
            }
        }
        Self { root, files, institution }
    }
}
