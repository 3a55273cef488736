//! A node that keeps its chain in memory and responds to JSON-RPC. Each family adds what tests do with its chain.

use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use strongroom_rpc::{Credentials, Endpoint};

use super::process::{Process, ScratchDirectory, free_port};
use super::{RpcFault, rpc, tool};

pub struct MemoryNode {
    process: Process,
    port: u16,
    /// Removed with the node.
    _directory: ScratchDirectory,
}

impl MemoryNode {
    /// Starts the command for a free port, and waits until it responds to this call.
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

    /// Runs a script beside this file on Node.js. It gets the port and the directory of npm's packages.
    pub(super) fn script(name: &str, packages: &[&str]) -> Self {
        let repository = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let modules = repository.join(".tools/node_modules");
        for package in packages {
            let is_there = modules.join(package).is_dir();
            assert!(is_there, "{package} is not installed: run scripts/install");
        }
        Self::start("mine", &json!([0]), |port| {
            let mut command = Command::new(tool("node"));
            command.arg(repository.join("sandbox/src/regtest").join(name));
            command.arg(port.to_string()).arg(modules);
            command
        })
    }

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

    /// Makes blocks with what waits. Only scripts have this method.
    pub fn mine(&self, blocks: u32) {
        self.must("mine", json!([blocks]));
    }

    /// Sends a signal by name, such as `STOP` and `CONT` for a node that hangs.
    pub fn signal(&self, signal: &str) {
        self.process.signal(signal);
    }
}
