//! Runs the `strongroom-signer` binary as a child process with its own directory, and connects to
//! it over mutual TLS.

#![allow(clippy::disallowed_methods, reason = "the test connects, not the signer")]

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use rustls::{ClientConnection, StreamOwned};
use strongroom_domain::Digest;
use strongroom_domain::governance::{Enrollment, LogPin, TlsPublicKey};
use strongroom_domain_testkit::names::clock;
use strongroom_secrets::read_secret;
use strongroom_signer::handlers::{Signer, SignerParts};
use strongroom_signer::identity::Identity;
use strongroom_signer_testkit::enrollment;
use strongroom_transport::{TLS_NAME, TlsKey, connecting};

/// Path of the signer binary, which Cargo builds for this benchmark.
const PROGRAM: &str = env!("CARGO_BIN_EXE_strongroom-signer");
const POLL: Duration = Duration::from_millis(10);

/// The server's TLS identity, which the signers pin.
pub(crate) struct Coordinator {
    key: TlsKey,
}

/// An initialized signer, running or not. Dropping it kills the process.
pub(crate) struct Process {
    directory: PathBuf,
    port: u16,
    child: Option<Child>,
}

/// A mutual TLS connection to a signer.
pub(crate) struct Link(StreamOwned<ClientConnection, TcpStream>);

impl Coordinator {
    pub(crate) fn new() -> Self {
        Self { key: TlsKey::from_seed(&rand::random()) }
    }
}

/// Runs a subcommand of the signer configured in `directory`, and asserts that it succeeds.
fn run(directory: &Path, arguments: &[&str]) {
    let mut command = Command::new(PROGRAM);
    command.args(arguments).args(["--config", "signer.toml"]).current_dir(directory);
    let done = command.output().unwrap();
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
}

impl Process {
    /// Creates a signer with its `init` command.
    pub(crate) fn make(root: &Path, number: usize) -> Self {
        let directory = std::path::absolute(root).unwrap().join(format!("signer-{number}"));
        fs::create_dir(&directory).unwrap();
        let passphrase = directory.join("passphrase");
        fs::write(&passphrase, "of a bench alone\n").unwrap();
        fs::set_permissions(&passphrase, fs::Permissions::from_mode(0o600)).unwrap();
        let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        let settings = format!(
            "listen = \"127.0.0.1:{port}\"\nhalt_listen = '127.0.0.1:0'\ndata = \"{}\"\n\
             [sealing]\npassphrase_file = \"{}\"\n",
            directory.join("data").display(),
            passphrase.display(),
        );
        fs::write(directory.join("signer.toml"), settings).unwrap();
        run(&directory, &["init", &format!("signer-{number}")]);
        Self { directory, port, child: None }
    }

    fn data(&self) -> PathBuf {
        self.directory.join("data")
    }

    /// Reads the enrollment file that `init` wrote, with the signer's ID and public keys.
    pub(crate) fn enrollment(&self) -> Enrollment {
        let file = fs::read(self.data().join("enrollment.json")).unwrap();
        enrollment(&serde_json::from_slice(&file).unwrap())
    }

    /// Pins the signer to the log's genesis hash and the coordinator's TLS key.
    pub(crate) fn pin(&self, genesis: Digest, coordinator: &Coordinator) {
        let pin = LogPin { genesis, server: TlsPublicKey(coordinator.key.public_key()) };
        run(&self.directory, &["trust", &pin.to_string()]);
    }

    /// Starts the process and connects to it.
    pub(crate) fn start(&mut self, coordinator: &Coordinator) -> Link {
        let log = fs::File::create(self.directory.join("log")).unwrap();
        let started = Command::new(PROGRAM)
            .args(["run", "--config"])
            .arg(self.directory.join("signer.toml"))
            .stdin(Stdio::null())
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .spawn();
        let child = self.child.insert(started.unwrap());
        let socket = loop {
            assert!(child.try_wait().unwrap().is_none(), "see {}/log", self.directory.display());
            if let Ok(socket) = TcpStream::connect(("127.0.0.1", self.port)) {
                break socket;
            }
            std::thread::sleep(POLL);
        };
        socket.set_nodelay(true).unwrap();
        let identity_key = self.enrollment().identity_key.array().unwrap();
        let config = connecting(&coordinator.key, identity_key).unwrap();
        let name = TLS_NAME.try_into().unwrap();
        let tls = ClientConnection::new(Arc::new(config), name).unwrap();
        Link(StreamOwned::new(tls, socket))
    }

    /// Stops the process with SIGTERM and waits for it to exit.
    pub(crate) fn stop(&mut self) {
        let Some(mut child) = self.child.take() else { return };
        let status =
            Command::new("sh").args(["-c", "kill \"$0\"", &child.id().to_string()]).status();
        assert!(status.unwrap().success());
        child.wait().unwrap();
    }

    pub(crate) fn id(&self) -> Option<u32> {
        self.child.as_ref().map(Child::id)
    }

    /// Opens this signer's data in the current process, instead of spawning a child.
    pub(crate) fn in_process(&self, genesis: Digest) -> Signer {
        let passphrase = read_secret(&self.directory.join("passphrase")).unwrap();
        let (identity, sealer) = Identity::open(&self.data(), &passphrase).unwrap();
        let directory = self.data();
        let hsm = None;
        let vault = None;
        let kms = None;
        let clock = clock;
        Signer::open(SignerParts { identity, sealer, directory, hsm, vault, kms, genesis, clock })
            .unwrap()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if let Some(mut child) = self.child.take() {
            // The process may have exited already.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

impl Link {
    /// Sends a frame: body length, request ID and body. The ID can be constant, because only one
    /// request is in flight at a time.
    pub(crate) fn send(&mut self, body: &[u8]) {
        let length = u32::try_from(body.len()).unwrap().to_be_bytes();
        let id = [7_u8; 8];
        self.0.write_all(&[length.as_slice(), &id, body].concat()).unwrap();
        self.0.flush().unwrap();
    }

    /// Reads one frame and returns its body.
    pub(crate) fn receive(&mut self) -> Vec<u8> {
        let mut header = [0; 12];
        self.0.read_exact(&mut header).unwrap();
        let length = u32::from_be_bytes(header[..4].try_into().unwrap());
        let mut body = vec![0; length.try_into().unwrap()];
        self.0.read_exact(&mut body).unwrap();
        body
    }
}
