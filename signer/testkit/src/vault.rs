//! [`TestVault`], a fixture that runs the real Vault server built from `scripts/vault`, with
//! persistent storage, unsealing, policies and TLS.
//!
//! The code under test connects with a restricted signer token. The fixture administers the server
//! over a Unix socket with the root token.

#![allow(clippy::disallowed_methods, reason = "the test connects, not the signer")]
#![allow(clippy::expect_used, reason = "a missing program fails the test with instructions")]

use std::{
    fs,
    io::{Read, Write},
    net::TcpListener,
    os::unix::{fs::PermissionsExt as _, net::UnixStream},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    thread,
    time::{Duration, Instant},
};

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use serde_json::{Value, json};
use strongroom_vault::{Vault, VaultConfig};

const READY_WITHIN: Duration = Duration::from_mins(1);

/// A Vault server that tests can stop and start again.
pub struct TestVault {
    home: tempfile::TempDir,
    port: u16,
    process: Option<Child>,
    unseal_key: String,
    /// The root token.
    root: String,
}

impl TestVault {
    /// Starts an initialized and unsealed Vault with the transit engine and the signer policy from
    /// `docs/operate/hardening.md`.
    pub fn start() -> Self {
        let home = tempfile::tempdir().unwrap();
        create_certificates(home.path());
        let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        let mut vault =
            Self { home, port, process: None, unseal_key: String::new(), root: String::new() };
        fs::create_dir(vault.home.path().join("storage")).unwrap();
        vault.run();
        let made =
            vault.must("PUT", "sys/init", &json!({ "secret_shares": 1, "secret_threshold": 1 }));
        made["keys"][0].as_str().unwrap().clone_into(&mut vault.unseal_key);
        made["root_token"].as_str().unwrap().clone_into(&mut vault.root);
        vault.unseal();
        vault.must("POST", "sys/mounts/transit", &json!({ "type": "transit" }));
        vault.must("PUT", "sys/policies/acl/strongroom-signer", &json!({ "policy": POLICY }));
        let token = json!({ "policies": ["strongroom-signer"], "ttl": "1h", "no_parent": true });
        let made = vault.must("POST", "auth/token/create", &token);
        write_private(&vault.token_file(), made["auth"]["client_token"].as_str().unwrap());
        vault
    }

    /// The file with the signer's restricted token.
    pub fn token_file(&self) -> PathBuf {
        self.home.path().join("token")
    }

    /// The certificate of the CA that issued the server's certificate.
    pub fn authority(&self) -> PathBuf {
        self.home.path().join("ca.pem")
    }

    /// The Unix socket on which the server also listens.
    pub fn socket(&self) -> PathBuf {
        self.home.path().join("vault.sock")
    }

    /// The server's HTTPS URL.
    pub fn address(&self) -> String {
        format!("https://127.0.0.1:{}", self.port)
    }

    /// The `[vault]` table of a `signer.toml`.
    pub fn table(&self) -> String {
        format!(
            "[vault]\naddress = '{}'\nca_certificate = '{}'\ntoken_file = '{}'\n",
            self.address(),
            self.authority().display(),
            self.token_file().display()
        )
    }

    /// The client configuration for HTTPS with the signer's token.
    pub fn settings(&self) -> VaultConfig {
        VaultConfig {
            address: self.address().parse().unwrap(),
            ca_certificate: Some(self.authority()),
            token_file: Some(self.token_file()),
            mount: "transit".to_owned(),
            namespace: None,
            timeout: Duration::from_secs(10),
        }
    }

    /// A client with [`Self::settings`].
    pub fn client(&self) -> Vault {
        Vault::new(self.settings()).unwrap()
    }

    /// Creates a key-encryption key (KEK), as an operator would.
    pub fn create_kek(&self, name: &str) {
        self.must("POST", &format!("transit/keys/{name}"), &json!({ "type": "aes256-gcm96" }));
    }

    /// Starts the server process and waits until it responds. Vault always starts sealed.
    pub fn run(&mut self) {
        let _ = fs::remove_file(self.socket());
        let home = self.home.path();
        let log = fs::File::options().create(true).append(true).open(home.join("log")).unwrap();
        // `--pdeathsig` keeps the server from outliving a test that is killed.
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL", "--"]).arg(program());
        command.arg("-data").arg(home.join("storage")).arg("-socket").arg(self.socket());
        command.args(["-listen", &format!("127.0.0.1:{}", self.port)]);
        command.arg("-certificate").arg(home.join("server.pem"));
        command.arg("-key").arg(home.join("server.key"));
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
        self.process = Some(command.spawn().expect("setpriv (util-linux) starts it"));
        let started = Instant::now();
        while self.try_request("GET", "sys/seal-status", &Value::Null).is_none() {
            let output = || fs::read_to_string(self.home.path().join("log")).unwrap_or_default();
            assert!(started.elapsed() < READY_WITHIN, "Vault does not start: {}", output());
            thread::sleep(Duration::from_millis(20));
        }
    }

    /// Kills the server. Its storage remains, so [`Self::run`] can restart it.
    pub fn kill(&mut self) {
        let mut process = self.process.take().unwrap();
        process.kill().unwrap();
        process.wait().unwrap();
    }

    /// Sends a signal to the server: `STOP` makes it hang, and `CONT` resumes it.
    pub fn signal(&self, signal: &str) {
        let id = self.process.as_ref().unwrap().id().to_string();
        let sent =
            Command::new("sh").args(["-c", "kill -s \"$1\" \"$2\"", "sh", signal, &id]).status();
        assert!(sent.is_ok_and(|status| status.success()));
        // `kill` returns at once, but threads may still respond until the kernel has stopped them.
        while signal == "STOP" && !is_stopped(&id) {
            thread::sleep(Duration::from_millis(1));
        }
    }

    /// Seals Vault, which leaves it running but unable to use any key.
    pub fn seal(&self) {
        self.must("PUT", "sys/seal", &json!({}));
    }

    /// Unseals Vault, so that it can use its keys.
    pub fn unseal(&self) {
        self.must("PUT", "sys/unseal", &json!({ "key": self.unseal_key }));
    }

    /// Sends a request with the root token, and panics unless it succeeds.
    pub fn must(&self, method: &str, path: &str, body: &Value) -> Value {
        let (status, response) = self.try_request(method, path, body).expect("a Vault that runs");
        assert!((200..300).contains(&status), "{method} {path}: {status} {response}");
        response
    }

    /// Sends a request with the root token, and returns its status and body, or `None` if the
    /// server doesn't respond. Plain HTTP/1.0 over the Unix socket needs no client library.
    fn try_request(&self, method: &str, path: &str, body: &Value) -> Option<(u16, Value)> {
        let mut stream = UnixStream::connect(self.socket()).ok()?;
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let request = format!(
            "{method} /v1/{path} HTTP/1.0\r\nHost: vault\r\nX-Vault-Token: {}\r\n\
             Content-Length: {}\r\n\r\n{body}",
            self.root,
            body.len()
        );
        stream.write_all(request.as_bytes()).ok()?;
        let mut response = String::new();
        stream.read_to_string(&mut response).ok()?;
        let (head, body) = response.split_once("\r\n\r\n")?;
        let status = head.split(' ').nth(1)?.parse().ok()?;
        Some((status, serde_json::from_str(body).unwrap_or(Value::Null)))
    }
}

impl Drop for TestVault {
    fn drop(&mut self) {
        if let Some(process) = &mut self.process {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

/// The Vault policy that `docs/operate/hardening.md` gives a signer.
const POLICY: &str = r#"
path "transit/keys/+" { capabilities = ["read", "create", "update"] }
path "transit/encrypt/+" { capabilities = ["update"] }
path "transit/decrypt/+" { capabilities = ["update"] }
path "transit/sign/+" { capabilities = ["update"] }
"#;

/// Writes a file that only its owner can read.
pub fn write_private(path: &Path, text: &str) {
    fs::write(path, format!("{text}\n")).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o600)).unwrap();
}

/// The path of the Vault binary, which `STRONGROOM_VAULTCORE` overrides.
fn program() -> PathBuf {
    let named = std::env::var_os("STRONGROOM_VAULTCORE").map(PathBuf::from);
    let ours = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../.tools/bin/vaultcore");
    let program = named.unwrap_or(ours);
    assert!(program.is_file(), "{} is missing: run scripts/install", program.display());
    program
}

/// Creates a CA, and a server certificate for 127.0.0.1 signed by it.
fn create_certificates(home: &Path) {
    let mut params = CertificateParams::new(Vec::new()).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let authority = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
    fs::write(home.join("ca.pem"), authority.pem()).unwrap();
    let key = KeyPair::generate().unwrap();
    let params = CertificateParams::new(vec!["127.0.0.1".to_owned()]).unwrap();
    let server = params.signed_by(&key, &authority).unwrap();
    fs::write(home.join("server.pem"), server.pem()).unwrap();
    write_private(&home.join("server.key"), &key.serialize_pem());
}

/// Whether the kernel has stopped every thread of the process. In `proc_pid_stat(5)`, the state
/// field follows the parenthesized name.
fn is_stopped(process: &str) -> bool {
    let threads = fs::read_dir(format!("/proc/{process}/task")).unwrap();
    threads.flatten().all(|thread| {
        let stat = fs::read_to_string(thread.path().join("stat")).unwrap_or_default();
        stat.rsplit_once(") ").is_none_or(|(_, rest)| rest.starts_with('T'))
    })
}
