//! An external witness of a deployment's log, such as a regulator might run.

use std::process::Command;

use serde_json::Value;

use strongroom_sandbox::deployment::{Deployment, output, run};
use strongroom_sandbox::regtest::process::{Process, free_port, responds};
use strongroom_sandbox::regtest::tool;

use crate::prelude::*;

/// A running witness that is not one of the signers.
pub struct ExternalWitness {
    /// Its name, algorithm and key, in the format of the governance configuration.
    pub enrollment: Value,
    _process: Process,
}

impl ExternalWitness {
    /// Starts the witness, and adds it to the server's configuration. The server uses it after its
    /// next start, and once the governance configuration names it.
    pub fn start(deployment: &Deployment, name: &str) -> Self {
        let directory = deployment.root.join("outside-witness");
        std::fs::create_dir_all(&directory).expect("a directory");
        let key = directory.join("key");
        let logs = directory.join("logs");
        let mut init = deployment.staff.binaries.replay();
        init.args(["--json", "witness", "init", "--name", name, "--key"]).arg(&key);
        let identity: Value = serde_json::from_str(&run(&init)).expect("JSON");
        std::fs::write(&logs, deployment.staff.initiator().text("/log/policy")).expect("a file");

        let listen = format!("127.0.0.1:{}", free_port());
        let mut serve = deployment.staff.binaries.replay();
        serve.args(["witness", "run", "--listen", &listen, "--key"]).arg(&key);
        serve.arg("--state").arg(directory.join("state")).arg("--log-policy").arg(&logs);
        let log = directory.join("strongroom-replay.log");
        let ready = || std::fs::read_to_string(&log).is_ok_and(|text| text.contains("listening"));
        let process = Process::start(serve, &directory, ready);
        deployment.server.add_witness(name, &format!("http://{listen}"));
        Self { enrollment: identity["outside"].clone(), _process: process }
    }
}

/// litewitness, a third party's implementation of a witness (`scripts/install transparency`).
pub struct Litewitness {
    /// Its key, as `strongroom governance add-witness` takes it (C2SP signed-note).
    pub verifier_key: String,
    _process: Process,
    _ssh_agent: Process,
}

impl Litewitness {
    /// Like [`ExternalWitness::start`]. `log_key` is the log's Ed25519 verifier key.
    pub fn start(deployment: &Deployment, name: &str, log_key: &str) -> Self {
        let directory = deployment.root.join("litewitness");
        std::fs::create_dir_all(&directory).expect("a directory");
        // The socket and the database have the names that litewitness looks for by default.
        let socket = directory.join("litewitness.sock");
        let command = |program: &str, arguments: &[&str]| {
            let mut command = Command::new(tool(program));
            command.args(arguments).current_dir(&directory).env("SSH_AUTH_SOCK", &socket);
            command
        };
        let agent = command("ssh-agent", &["-D", "-a", "litewitness.sock"]);
        // `ssh-add` exits with 1 if the agent has no keys, and with 2 if it can't connect.
        let is_listening = || output(&command("ssh-add", &["-l"])).status.code() == Some(1);
        let ssh_agent = Process::start(agent, &directory, is_listening);
        run(&command("ssh-keygen", &["-t", "ed25519", "-N", "", "-f", "key"]));
        run(&command("ssh-add", &["key"]));
        let identities = run(&command("ssh-add", &["-l"]));
        let fingerprint = identities.split(' ').nth(1).expect("a fingerprint");

        let (origin, _) = log_key.split_once('+').expect("a verifier key");
        run(&command("witnessctl", &["add-log", "-origin", origin]));
        run(&command("witnessctl", &["add-key", "-origin", origin, "-key", log_key]));
        let port = free_port();
        let listen = format!("127.0.0.1:{port}");
        let serve =
            command("litewitness", &["-name", name, "-key", fingerprint, "-listen", &listen]);
        let process = Process::start(serve, &directory, || responds(port, "/"));
        deployment.server.add_witness(name, &format!("http://{listen}"));
        let log = std::fs::read_to_string(directory.join("litewitness.log")).expect("a log");
        let key = log.split_whitespace().find_map(|field| field.strip_prefix("vkey="));
        let verifier_key = key.expect("a verifier key").trim_matches('"').to_owned();
        Self { verifier_key, _process: process, _ssh_agent: ssh_agent }
    }
}
