//! The common part of the nodes that keep their chain in memory. Each chain family wraps it and
//! adds its own test operations.

use std::process::Command;

use serde_json::{Value, json};
use strongroom_rpc::{Credentials, Endpoint};
use strongroom_sandbox::installed::repository_file;
use strongroom_sandbox::regtest::process::{Process, ScratchDirectory, free_port};
use strongroom_sandbox::regtest::{RpcFault, rpc, tool};

use super::script_path;

/// A JSON-RPC node process with an in-memory chain, which is killed on drop.
pub struct MemoryNode {
    process: Process,
    port: u16,
    /// Removed with the node.
    _directory: ScratchDirectory,
}

impl MemoryNode {
    /// Starts the command on a free port, and waits until it responds to this call.
    pub(super) fn start(
        method: &str,
        params: &Value,
        command: impl FnOnce(u16) -> Command,
    ) -> Self {
        let port = free_port();
        let directory = ScratchDirectory::temporary();
        let ready = || rpc::call(port, None, method, params).is_ok();
        let mut command = command(port);
        command.current_dir(directory.path());
        let process = Process::start(command, directory.path(), ready);
        Self { process, port, _directory: directory }
    }

    /// Runs a script from this directory on Node.js, passing it the port and the `node_modules`
    /// path.
    pub(super) fn script(name: &str, packages: &[&str]) -> Self {
        let modules = repository_file(".tools/node_modules");
        for package in packages {
            let is_there = modules.join(package).is_dir();
            assert!(is_there, "{package} is not installed: run scripts/install");
        }
        Self::start("mine", &json!([0]), |port| {
            let mut command = Command::new(tool("node"));
            command.arg(script_path(name));
            command.arg(port.to_string()).arg(modules);
            command
        })
    }

    /// Returns the node's URL.
    pub fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    pub(super) fn endpoint(&self) -> Endpoint {
        Endpoint::new(&self.url(), Credentials::None).expect("a URL")
    }

    pub(super) fn rpc(&self, method: &str, params: &Value) -> Result<Value, RpcFault> {
        rpc::call(self.port, None, method, params)
    }

    /// Calls any method, and panics if that fails.
    pub fn must(&self, method: &str, params: Value) -> Value {
        let response = self.rpc(method, &params);
        response.unwrap_or_else(|fault| panic!("{method} {params}: {fault:?}"))
    }

    /// Mines blocks with the pending transactions. Only the Node.js nodes support this.
    pub fn mine(&self, blocks: u32) {
        self.must("mine", json!([blocks]));
    }

    /// Sends a signal by name, such as `STOP` and `CONT` to simulate a hang.
    pub fn signal(&self, signal: &str) {
        self.process.signal(signal);
    }
}
