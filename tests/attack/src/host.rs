//! A real signer with a simulated clock and an in-memory directory.

use std::{
    cell::Cell,
    fs,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    sync::Arc,
};
use strongroom_domain::{
    Digest, SignerId, Timestamp,
    freeze::halt_wire::{HALT_REQUEST_BYTES, HaltOutcome},
    governance::{Enrollment, LogRolledBack, SignerConnectivity},
    protocol::SignerResponse,
};
use strongroom_secrets::{KekKind, KeyEncryption, KeySource, Secret, WrapError, free_disk_bytes};
use strongroom_signer::{
    handlers::{Signer, SignerParts},
    identity::Identity,
    journal::Journal,
    latest_checkpoint::LatestCheckpoint,
    log_copy::LogCopy,
    rollback::{RollbackError, roll_back},
    spending_limits::{AIR_GAPPED_FILE, SpendingLimits},
};
use tempfile::TempDir;

thread_local! {
    static CLOCK: Cell<Timestamp> = const { Cell::new(Timestamp::EPOCH) };
}

/// The files of a signer's directory.
pub(crate) type DiskImage = Arc<Vec<(PathBuf, Vec<u8>)>>;

/// Creates a directory, in memory if there is room. A mirror stops when its disk is nearly full.
pub(crate) fn scratch_directory() -> TempDir {
    let memory = Path::new("/dev/shm");
    let has_room = free_disk_bytes(memory).is_some_and(|bytes| bytes > 1 << 30);
    let in_memory = has_room.then(|| tempfile::tempdir_in(memory).ok()).flatten();
    in_memory.unwrap_or_else(|| tempfile::tempdir().unwrap())
}

pub(crate) struct SimulatedSigner {
    home: TempDir,
    /// `None` until the next request starts it.
    running: Option<Signer>,
    /// The size that it cosigned last, as far as the server knows.
    pub(crate) cosigned: u64,
    /// Set while it may have read entries that a crash would lose.
    pub(crate) has_read: bool,
}

impl SimulatedSigner {
    pub(crate) fn from_image(image: &DiskImage) -> Self {
        let home = scratch_directory();
        let private = fs::Permissions::from_mode(0o700);
        fs::set_permissions(&home, private.clone()).unwrap();
        for (name, bytes) in image.iter() {
            let path = home.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::set_permissions(path.parent().unwrap(), private.clone()).unwrap();
            fs::write(&path, bytes).unwrap();
            fs::set_permissions(path, fs::Permissions::from_mode(0o600)).unwrap();
        }
        Self { home, running: None, cosigned: 0, has_read: false }
    }

    /// Creates a signer's files, like `strongroom-signer init`.
    pub(crate) fn create(name: &str) -> (DiskImage, Enrollment) {
        let host = Self::from_image(&DiskImage::default());
        let home = host.home.path();
        let identity = Identity::create_under(home, name, &quick_key()).unwrap();
        Journal::create(&home.join("journal")).unwrap();
        LogCopy::create(&home.join("log.jsonl")).unwrap();
        let witness_key = identity.link.unwrap().witness_key.parse().unwrap();
        let enrollment = Enrollment {
            id: SignerId(identity.signer),
            identity_key: identity.identity_key.parse().unwrap(),
            link: SignerConnectivity::Connected { witness_key },
            label: None,
            running: None,
        };
        (host.image(), enrollment)
    }

    pub(crate) fn image(&self) -> DiskImage {
        let mut files = Vec::new();
        let mut paths = vec![self.home.path().to_owned()];
        while let Some(path) = paths.pop() {
            match fs::read_dir(&path) {
                Ok(entries) => paths.extend(entries.map(|entry| entry.unwrap().path())),
                Err(_) => files.push((
                    path.strip_prefix(&self.home).unwrap().to_owned(),
                    fs::read(&path).unwrap(),
                )),
            }
        }
        Arc::new(files)
    }

    /// Sets the `[spending_limits]` tables of its next start.
    pub(crate) fn set_spending_limits(&self, tables: &str) {
        fs::write(self.home.path().join(AIR_GAPPED_FILE), tables).unwrap();
    }

    /// Kills the signer without letting it write anything.
    pub(crate) fn kill(&mut self) {
        self.running = None;
        self.has_read = false;
    }

    pub(crate) fn stop(&mut self) {
        // A signer that has stopped following the log can't write it any more.
        drop(self.running.as_ref().map(Signer::close));
        self.kill();
    }

    /// Returns the size of the latest witnessed checkpoint on the signer's disk, or 0.
    pub(crate) fn witnessed_size(&self) -> u64 {
        LatestCheckpoint::read(self.home.path()).unwrap().map_or(0, |latest| latest.size)
    }

    /// Stops the signer and applies a certificate, like `strongroom-signer rollback`.
    pub(crate) fn roll_back(
        &mut self,
        genesis: Digest,
        certificate: &LogRolledBack,
    ) -> Result<(), RollbackError> {
        self.stop();
        // The log's origin changes, and witnesses start afresh under the new one.
        self.cosigned = 0;
        roll_back(self.home.path(), genesis, certificate).map(drop)
    }

    /// Signs with the identity key, as only an attacker who controls this host can.
    pub(crate) fn sign_message(&self, text: &str) -> Vec<u8> {
        let (identity, _) = Identity::open_under(self.home.path(), &quick_key()).unwrap();
        identity.sign_message(text.as_bytes()).to_vec()
    }

    /// Delivers a request while the signer's clock shows `now`.
    pub(crate) fn respond(
        &mut self,
        order: &[u8],
        genesis: Digest,
        now: Timestamp,
    ) -> SignerResponse {
        let reply = serde_json::from_slice(&self.running_at(genesis, now).respond(order)).unwrap();
        // Either the attacker crashes it, or its operator restarts it.
        if matches!(reply, SignerResponse::Corrupt { .. }) {
            self.kill();
        }
        reply
    }

    /// Like [`Self::respond`], for a request to its halt port.
    pub(crate) fn respond_to_halt(
        &mut self,
        request: &[u8; HALT_REQUEST_BYTES],
        genesis: Digest,
        now: Timestamp,
    ) -> HaltOutcome {
        self.running_at(genesis, now).respond_to_halt(request).outcome
    }

    fn running_at(&mut self, genesis: Digest, now: Timestamp) -> &Signer {
        CLOCK.set(now);
        self.running.get_or_insert_with(|| start(self.home.path(), genesis))
    }
}

fn start(home: &Path, genesis: Digest) -> Signer {
    let (identity, sealer) = Identity::open_under(home, &quick_key()).unwrap();
    let directory = home.to_owned();
    let clock = || CLOCK.get();
    let parts = SignerParts {
        identity,
        sealer,
        directory,
        hsm: None,
        vault: None,
        kms: None,
        genesis,
        clock,
    };
    let signer = Signer::open(parts).expect("a signer starts with the files that it wrote");
    signer.with_spending_limits(SpendingLimits::from_directory(home).unwrap())
}

/// A stand-in for an HSM that holds the key to a signer's files, because deriving one from a
/// passphrase is too slow.
struct OpenToken;

fn quick_key() -> KeySource {
    KeySource::External(Arc::new(OpenToken))
}

impl KeyEncryption for OpenToken {
    fn kind(&self) -> KekKind {
        KekKind::Hsm
    }

    fn id(&self) -> [u8; 8] {
        [1; 8]
    }

    fn describe(&self) -> String {
        "a simulated token".to_owned()
    }

    fn wrap(&self, _: &[u8], key: &Secret) -> Result<Vec<u8>, WrapError> {
        Ok(key.expose().to_vec())
    }

    fn unwrap_key(&self, _: &[u8], wrapped: &[u8]) -> Result<Secret, WrapError> {
        Ok(Secret::new(wrapped.to_vec()))
    }
}
