//! An institution whose log has only its genesis entry. Initializing one takes 30 commands, so a
//! test binary does it once and gives each test a copy of the files.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use strongroom_domain::Network;

use super::{Binaries, Institution, SignerProcess, institution::test_governance, write_private};

/// The users and the signers, which aren't started yet.
pub(super) struct Initialized {
    pub(super) institution: Institution,
    pub(super) signers: Vec<SignerProcess>,
}

/// The files of the institution that all tests in this binary start from.
struct Original {
    /// The directory in which it was initialized. Some files contain this path.
    root: PathBuf,
    /// Each file's path relative to `root`, and its content.
    files: Vec<(PathBuf, Vec<u8>)>,
    institution: Institution,
}

impl Initialized {
    /// Initializes an institution with Strongroom's own commands. `log` is the location of an
    /// external event log.
    pub(super) fn anew(
        binaries: &Binaries,
        root: &Path,
        log: Option<&str>,
        networks: &[Network],
    ) -> Self {
        let signers = SignerProcess::init_all(binaries, root);
        let approvers = ["approver-1", "approver-2", "approver-3"];
        let institution = Institution::initialize(binaries, root, log, approvers, |institution| {
            test_governance(institution, &signers, networks)
        });
        for signer in &signers {
            signer.pin(&institution.genesis);
        }
        Self { institution, signers }
    }

    /// Copies the institution that all tests in this binary share, with the same users, keys and
    /// genesis entry.
    pub(super) fn copy(binaries: &Binaries, root: &Path) -> Self {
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
        Self {
            institution: serde_json::from_str(&institution).expect("an institution"),
            signers: SignerProcess::open_all(binaries, root),
        }
    }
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
