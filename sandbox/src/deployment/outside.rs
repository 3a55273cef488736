//! An external witness of a deployment's log, such as a regulator might run.

use serde_json::Value;

use super::{Deployment, binaries::run};
use crate::regtest::process::{Process, free_port};

/// A running witness that is not one of the signers.
pub struct OutsideWitness {
    /// Its name, algorithm and key, in the format of the governance configuration.
    pub enrollment: Value,
    _process: Process,
}

impl OutsideWitness {
    /// Starts the witness, and adds it to the server's configuration. The server uses it after its
    /// next start, and once the governance configuration names it.
    pub fn start(deployment: &Deployment, name: &str) -> Self {
        let directory = deployment.root.join("outside-witness");
        std::fs::create_dir_all(&directory).expect("a directory");
        let key = directory.join("key");
        let logs = directory.join("logs");
        let mut init = deployment.desk.binaries.replay();
        init.args(["--json", "witness", "init", "--name", name, "--key"]).arg(&key);
        let identity: Value = serde_json::from_str(&run(&init)).expect("JSON");
        std::fs::write(&logs, deployment.desk.initiator().text("/log/policy")).expect("a file");

        let listen = format!("127.0.0.1:{}", free_port());
        let mut serve = deployment.desk.binaries.replay();
        serve.args(["witness", "run", "--listen", &listen, "--key"]).arg(&key);
        serve.arg("--state").arg(directory.join("state")).arg("--log-policy").arg(&logs);
        let log = directory.join("strongroom-replay.log");
        let ready = || std::fs::read_to_string(&log).is_ok_and(|text| text.contains("listening"));
        let process = Process::start(serve, &directory, ready);
        deployment.server.ask_witness(name, &format!("http://{listen}"));
        Self { enrollment: identity["outside"].clone(), _process: process }
    }
}
