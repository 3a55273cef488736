//! A complete Strongroom deployment of real processes, for tests and the [`demo`]: a server,
//! four signers, an HSM and chain nodes. A [`Staff`] acts as the institution's users.
//!
//! As in [`crate::regtest`], functions block, and panic on any failure.

#![allow(
    clippy::expect_used,
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::missing_panics_doc,
    clippy::unnecessary_debug_formatting,
    clippy::format_push_string,
    clippy::print_stdout,
    reason = "a failed step is a failed test; and paths in TOML must be quoted and escaped"
)]

mod airgap;
mod binaries;
mod client;
pub mod compliance;
pub mod demo;
mod gate;
mod hsm;
mod hsm_pool;
mod initialized;
mod institution;
mod liar;
mod mirror;
mod networks;
mod observer;
mod order_callback;
mod prices;
mod robbery;
mod server;
mod signers;
mod staff;

pub use airgap::AirGappedHost;
pub use binaries::{Binaries, output, run};
pub use client::{ApiResponse, Client, parse};
pub use gate::GateProcess;
pub use hsm::Hsm;
pub use hsm_pool::{replicate, token};
pub use initialized::Initialized;
pub use institution::{APPROVERS, Institution, User};
pub use liar::{Liar, LiarResponse, Lie, NodeLiar};
pub use mirror::{Mirror, MirrorAccount, MirrorCredential, MirrorSetup};
pub use networks::{BitcoinNode, ExtraNode, Networks};
pub use observer::{FAST_OBSERVER_POLL, ObserverProcess};
pub use order_callback::OrderCallback;
pub use prices::TestPrices;
pub use robbery::{Referee, Robbery};
pub use server::{FAST_SERVER_TIMING, ServerProcess};
pub use signers::{MPC_PARTICIPANTS, SignerProcess};
pub use staff::Staff;

use std::path::{Path, PathBuf};

use strongroom_api_types::responses::LogEntryPage;
use tempfile::TempDir;

use crate::regtest::process::free_port;

/// A running deployment. Dropping it kills all its processes.
pub struct Deployment {
    /// The directory with all logs, data and configurations.
    pub root: PathBuf,
    /// Acts as the institution's users.
    pub staff: Staff,
    /// The chain nodes.
    pub networks: Networks,
    /// The signers. The first three hold MPC key shares, and the fourth has the HSM.
    pub signers: Vec<SignerProcess>,
    /// The custody server.
    pub server: ServerProcess,
    /// The Lightning gate, if the networks include Lightning.
    pub gate: Option<GateProcess>,
    /// Set by [`Self::enroll_observer`].
    pub observer: Option<ObserverProcess>,
    /// Owns `root` if it is temporary. Declared last so that it outlives the processes that write
    /// to it.
    pub temp_dir: Option<TempDir>,
}

impl Deployment {
    /// Initializes a new institution in an empty directory, and starts its deployment. By default,
    /// the server listens on any free port and keeps its event log in that directory.
    pub fn initialize(
        root: &Path,
        networks: Networks,
        port: Option<u16>,
        log: Option<&str>,
    ) -> Self {
        let root = create_directory(root);
        let initialized = Initialized::anew(&Binaries::built(), &root, log, &networks.all());
        Self::start_initialized(root, initialized, networks, port, log, |_| ())
    }

    /// Starts the deployment of the institution in `root`, which must be a canonical path.
    /// `configure` can edit the server's configuration before its first start.
    pub fn start_initialized(
        root: PathBuf,
        initialized: Initialized,
        networks: Networks,
        port: Option<u16>,
        log: Option<&str>,
        configure: impl FnOnce(&ServerProcess),
    ) -> Self {
        let binaries = Binaries::built();
        let port = port.unwrap_or_else(free_port);
        let Initialized { institution, mut signers } = initialized;
        concurrently(&mut signers, SignerProcess::start);
        let server = ServerProcess::configure(&binaries, &root, &signers, &networks, port);
        if let Some(location) = log {
            server.add(&format!("\n[log_store]\nlocation = {location:?}\n"));
        }
        let lightning = networks.lightning.as_ref();
        let gate = lightning.map(|nodes| GateProcess::init(&binaries, &root, &nodes.ours));
        if let Some(gate) = &gate {
            server.add(&gate.node());
        }
        configure(&server);
        let ids = signers.iter().map(|signer| signer.id.clone()).collect();
        let on = networks.all();
        let staff = Staff { binaries, institution, url: server.url(), signers: ids, networks: on };
        staff.save(&root);
        let mut deployment =
            Self { root, staff, networks, signers, server, gate, observer: None, temp_dir: None };
        deployment.server.start();
        deployment.assert_ours();
        deployment
    }

    /// Asserts that the process on the server's port serves our log, and so isn't an unrelated one.
    fn assert_ours(&self) {
        let institution = &self.staff.institution;
        let first: LogEntryPage = self.staff.auditor().read("/log/entries?limit=1");
        assert_eq!(first.items[0].leaf, institution.genesis, "wrong server at {}", self.staff.url);
    }

    /// Returns the Lightning gate. Panics if the deployment has none.
    pub fn gate(&mut self) -> &mut GateProcess {
        self.gate.as_mut().expect("start the networks with Lightning")
    }

    /// Kills the observer, and stops the other processes gracefully.
    pub fn stop(&mut self) {
        if let Some(observer) = &mut self.observer {
            observer.kill();
        }
        self.server.stop();
        if let Some(gate) = &mut self.gate {
            gate.stop();
        }
        for signer in &mut self.signers {
            signer.stop();
        }
        self.networks.stop();
    }
}

/// Creates a directory if it is missing, and returns its canonical path.
pub fn create_directory(root: &Path) -> PathBuf {
    std::fs::create_dir_all(root).expect("the directory can be made");
    root.canonicalize().expect("a path")
}

/// Writes a file that only its owner can read, for passphrases and PINs.
pub fn write_private(path: &Path, content: impl AsRef<[u8]>) {
    use std::io::Write as _;
    use std::os::unix::fs::OpenOptionsExt as _;
    let mut options = std::fs::OpenOptions::new();
    let mut file =
        options.write(true).create(true).truncate(true).mode(0o600).open(path).expect("a file");
    file.write_all(content.as_ref()).expect("a written file");
}

/// Returns a random key for a passphrase file. Unlike a passphrase, it needs no slow derivation.
pub fn random_key() -> String {
    format!("random-key:{}", hex::encode(rand::random::<[u8; 32]>()))
}

/// Returns a random string, for PINs and other secrets.
pub fn random_text() -> String {
    uuid::Uuid::new_v4().simple().to_string()
}

/// Runs `step` on each item in a thread of its own, and returns the results in order.
fn concurrently<I: Send, R: Send>(
    items: impl IntoIterator<Item = I>,
    step: impl Fn(I) -> R + Sync,
) -> Vec<R> {
    std::thread::scope(|scope| {
        let step = &step;
        let threads: Vec<_> =
            items.into_iter().map(|item| scope.spawn(move || step(item))).collect();
        let results = threads.into_iter().map(std::thread::ScopedJoinHandle::join);
        results
            .map(|result| result.unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
            .collect()
    })
}
