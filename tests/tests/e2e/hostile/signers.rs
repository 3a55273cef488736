//! Creates, starts, kills and connects to the signers of the compromised-server tests.
//!
//! Signers run in-process, which avoids a slow key derivation at startup. A test moves a signer to
//! its own process when it needs one: to kill it mid-request, to run commands on it, to connect
//! without authorization, or to give it an HSM, because a process can use only one.

use std::{
    fs::File,
    io::{Read as _, Write as _},
    net::TcpStream,
    path::{Path, PathBuf},
    sync::Arc,
};

use strongroom_domain::{
    Bytes, Digest, LogId, Timestamp,
    freeze::{
        SignedHalt,
        halt_wire::{HALT_RESPONSE_BYTES, HaltOutcome, HaltRequest, HaltResponse},
    },
    governance,
    signer::BuildReport,
};
use strongroom_domain_testkit::{builders::build_report, names::clock};
use strongroom_harness::custodian::quick_key;
use strongroom_harness::prelude::*;
use strongroom_keystore::KeyStores;
use strongroom_sandbox::deployment::{Binaries, SignerProcess};
use strongroom_signer::{
    handlers::{Signer, SignerParts},
    identity::Identity,
    journal::Journal,
    log_copy::LogCopy,
    snapshot,
    spending_limits::SpendingLimits,
    transport::PinnedServers,
};
use strongroom_signer_testkit::enrollment;
use strongroom_transport::TlsKey;

use super::link::Link;

/// Creates a signer's files, like `strongroom-signer init`.
pub(super) fn init(data: &Path, name: &str) -> governance::Enrollment {
    let identity = Identity::create_under(data, name, &quick_key()).unwrap();
    Journal::create(&data.join("journal")).unwrap();
    LogCopy::create(&data.join("log.jsonl")).unwrap();
    enrollment(&identity)
}

/// Starts an in-process signer.
pub(super) fn open(data: &Path, genesis: Digest, stores: KeyStores) -> Signer {
    // Another test may be spawning a process, which inherits the journal's lock until it calls
    // `exec`.
    let journal = File::open(data.join("journal")).unwrap();
    journal.lock().unwrap();
    journal.unlock().unwrap();
    let (identity, sealer) = Identity::open_under(data, &quick_key()).unwrap();
    let directory = data.to_owned();
    let KeyStores { hsm, vault, kms } = stores;
    Signer::open(SignerParts { identity, sealer, directory, hsm, vault, kms, genesis, clock })
        .unwrap()
        .with_spending_limits(SpendingLimits::from_directory(data).unwrap())
}

/// The server's TLS key, the only one that signers' processes accept.
pub(super) fn server_identity() -> TlsKey {
    TlsKey::from_seed(&rand::random())
}

/// A networked signer, which may be stopped.
pub(super) struct ConnectedSigner {
    root: PathBuf,
    number: usize,
    pub(super) data: PathBuf,
    pub(super) enrollment: governance::Enrollment,
    pub(super) identity: Arc<Identity>,
    host: Host,
}

enum Host {
    /// `None` while the signer is stopped.
    InProcess(Option<Arc<Signer>>),
    Process(Box<SignerProcess>),
}

impl ConnectedSigner {
    pub(super) fn init(root: &Path, number: usize) -> Self {
        let data = SignerProcess::directory(root, number).join("data");
        let enrollment = init(&data, &format!("signer-{number}"));
        let identity = Arc::new(Identity::open_under(&data, &quick_key()).unwrap().0);
        Self {
            root: root.to_owned(),
            number,
            data,
            enrollment,
            identity,
            host: Host::InProcess(None),
        }
    }

    /// Returns a function that signs this signer's report of its build, for any log and time.
    pub(super) fn reporter(&self) -> impl Fn(LogId, Timestamp) -> BuildReport + use<> {
        let id = self.enrollment.id;
        let identity = Arc::clone(&self.identity);
        move |log, at| {
            build_report(log, id, at, |text| Bytes(identity.sign_message(text.as_bytes()).to_vec()))
        }
    }

    /// Configures the genesis entry of the log that the signer will follow, and its server.
    pub(super) fn pin(&self, genesis: Digest, server: &TlsKey) {
        PinnedServers::new(&self.data)
            .replace(governance::TlsPublicKey(server.public_key()))
            .unwrap();
        std::fs::write(self.data.join("genesis"), format!("{genesis}\n")).unwrap();
    }

    pub(super) fn start(&mut self) {
        match &mut self.host {
            Host::Process(process) => process.start(),
            Host::InProcess(signer) => {
                let genesis = std::fs::read_to_string(self.data.join("genesis")).unwrap();
                let genesis = genesis.trim_end().parse().unwrap();
                *signer = Some(Arc::new(open(&self.data, genesis, KeyStores::default())));
            }
        }
    }

    /// Writes a snapshot for the next start, as `strongroom-signer prepare` does, beside an
    /// in-process signer and with a clock that has jumped a year ahead.
    pub(super) fn prepare(&self, genesis: Digest) {
        let (identity, sealer) = Identity::open_under(&self.data, &quick_key()).unwrap();
        let wrong_clock = || clock().plus_seconds(365 * 86_400);
        snapshot::prepare(&self.data, &sealer, identity.pinned(genesis), None, wrong_clock)
            .unwrap();
    }

    /// Kills the signer without letting it write anything. A process gets SIGKILL.
    pub(super) fn kill(&mut self) {
        match &mut self.host {
            Host::Process(process) => process.kill(),
            Host::InProcess(signer) => drop(signer.take()),
        }
    }

    /// Stops it cleanly.
    pub(super) fn stop(&mut self) {
        match &mut self.host {
            Host::Process(process) => process.stop(),
            Host::InProcess(signer) => {
                if let Some(signer) = signer.take() {
                    signer.close().unwrap();
                }
            }
        }
    }

    /// Restarts it as a process, unless it already is one. The fourth signer gets an HSM.
    pub(super) fn move_to_process(&mut self) {
        if matches!(self.host, Host::InProcess(_)) {
            self.stop();
            let binaries = Binaries::built();
            let process =
                SignerProcess::take_over(&binaries, &self.root, self.number, &quick_key());
            self.host = Host::Process(Box::new(process));
            self.start();
        }
    }

    pub(super) fn process(&self) -> &SignerProcess {
        match &self.host {
            Host::Process(process) => process,
            Host::InProcess(_) => panic!("move signer {} to a process first", self.number),
        }
    }

    /// Sends an emergency halt, as a security officer would.
    pub(super) fn halt(&self, halt: &SignedHalt) -> HaltOutcome {
        let request = HaltRequest { is_drill: false, signed: halt.clone() }.encode().unwrap();
        let response = match &self.host {
            Host::InProcess(signer) => signer.as_ref().unwrap().respond_to_halt(&request),
            Host::Process(process) => {
                let mut socket = TcpStream::connect(("127.0.0.1", process.halt_port)).unwrap();
                let mut response = [0; HALT_RESPONSE_BYTES];
                socket.write_all(&request).unwrap();
                socket.read_exact(&mut response).unwrap();
                HaltResponse::decode(&response).unwrap()
            }
        };
        response.outcome
    }

    pub(super) fn link(&self, identity: &TlsKey) -> Link {
        match &self.host {
            Host::Process(process) => Link::open(process, Some(identity)),
            Host::InProcess(signer) => Link::in_process(signer.as_ref().expect("a running signer")),
        }
    }
}
