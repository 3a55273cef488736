//! [`Moto`], a fixture that runs moto, a simulator of AWS, through `moto_kms.py`.
//!
//! The code under test connects over TLS with a role's temporary credentials. moto checks each
//! request's signature, and that the documented IAM policy has its action.

use std::{
    fs,
    io::{BufRead, BufReader, Write},
    path::{Path, PathBuf},
    process::{Child, ChildStdout, Command, Stdio},
    sync::Arc,
};

use serde_json::{Value, json};
use strongroom_keystore::{Kms, KmsConfig};
use strongroom_sandbox::deployment::write_private;

/// A running moto. It exits when its standard input closes, so it can't outlive a killed test.
pub(super) struct Moto {
    home: tempfile::TempDir,
    process: Child,
    output: BufReader<ChildStdout>,
    port: u64,
    /// The JSON in [`Self::credentials_file`].
    pub(super) credentials: Value,
}

impl Moto {
    pub(super) fn start() -> Self {
        let repository = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let home = tempfile::tempdir().unwrap();
        let tls = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        fs::write(home.path().join("server.pem"), tls.cert.pem()).unwrap();
        fs::write(home.path().join("server.key"), tls.signing_key.serialize_pem()).unwrap();
        let mut process = Command::new(repository.join(".tools/moto/bin/python"))
            .arg(repository.join("tests/tests/e2e/kms/moto_kms.py"))
            .arg(home.path())
            .arg(repository.join("docs/wallets/kms.md"))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("moto is not installed: run scripts/install moto");
        let output = BufReader::new(process.stdout.take().unwrap());
        let mut moto = Self { home, process, output, port: 0, credentials: Value::Null };
        let ready = moto.read_line();
        moto.port = ready["port"].as_u64().unwrap();
        moto.credentials = ready["credentials"].clone();
        write_private(&moto.credentials_file(), moto.credentials.to_string());
        moto
    }

    fn read_line(&mut self) -> Value {
        let mut line = String::new();
        self.output.read_line(&mut line).unwrap();
        serde_json::from_str(&line).expect("moto failed: see its output above")
    }

    pub(super) fn credentials_file(&self) -> PathBuf {
        self.home.path().join("credentials.json")
    }

    /// The `[kms]` table of a `signer.toml`.
    pub(super) fn table(&self) -> String {
        format!(
            "[kms]\nregion = 'eu-central-2'\nendpoint = 'https://127.0.0.1:{}'\n\
             ca_certificate = '{}'\ncredentials_file = '{}'\ntimeout_s = 30\n",
            self.port,
            self.home.path().join("server.pem").display(),
            self.credentials_file().display()
        )
    }

    pub(super) fn settings(&self) -> KmsConfig {
        toml::from_str(self.table().strip_prefix("[kms]").unwrap()).unwrap()
    }

    /// A new client, like that of a restarted signer.
    pub(super) fn client(&self) -> Arc<Kms> {
        Arc::new(Kms::new(&self.settings()).unwrap())
    }

    /// Calls a method of boto3's KMS client as an administrator.
    pub(super) fn admin(&mut self, method: &str, arguments: &Value) -> Value {
        writeln!(self.process.stdin.as_mut().unwrap(), "{}", json!([method, arguments])).unwrap();
        self.read_line()
    }

    /// Creates a key as an administrator, and returns its ARN.
    pub(super) fn create_key(&mut self, spec: &str, origin: &str) -> String {
        let usage = if spec == "SYMMETRIC_DEFAULT" { "ENCRYPT_DECRYPT" } else { "SIGN_VERIFY" };
        let arguments = json!({ "KeySpec": spec, "KeyUsage": usage, "Origin": origin });
        self.admin("create_key", &arguments)["KeyMetadata"]["Arn"].as_str().unwrap().to_owned()
    }

    /// Returns the ARN of the key with the alias `name`.
    pub(super) fn arn(&mut self, name: &str) -> String {
        let key = self.admin("describe_key", &json!({ "KeyId": format!("alias/{name}") }));
        key["KeyMetadata"]["Arn"].as_str().unwrap().to_owned()
    }
}

impl Drop for Moto {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
