//! btcd and litecoind with the parameters of a public testnet. They connect to no peer, so they
//! have only the genesis block, and the blocks that a test submits.

use std::process::Command;

use serde_json::{Value, json};
use strongroom_rpc::{Credentials, Endpoint};

use strongroom_sandbox::regtest::process::{Process, ScratchDirectory, free_port};
use strongroom_sandbox::regtest::{rpc, tool};

const LOGIN: &str = "strongroom:offline";

/// A testnet node without peers.
pub struct OfflineTestnet {
    port: u16,
    _process: Process,
    directory: ScratchDirectory,
}

impl OfflineTestnet {
    /// Starts btcd on the testnet that `flag` selects, such as `--signet`.
    pub fn btcd(flag: &str) -> Self {
        let port = free_port();
        let mut command = Command::new(tool("btcd"));
        // With `--connect`, btcd neither listens nor looks for other peers.
        command.args([flag, "--connect=127.0.0.1:1", "--notls", "--utxocachemaxsize=16"]);
        command.args(["--rpcuser=strongroom", "--rpcpass=offline"]);
        command.arg(format!("--rpclisten=127.0.0.1:{port}"));
        // btcd ignores `HOME`.
        let directory = ScratchDirectory::temporary();
        command.arg("--configfile=/dev/null").arg("--logdir").arg(directory.path());
        Self::start(command, port, directory)
    }

    /// Starts litecoind on Litecoin's testnet.
    pub fn litecoind() -> Self {
        let port = free_port();
        let mut command = Command::new(tool("litecoind"));
        command.args(["-testnet", "-connect=0", "-listen=0", "-dbcache=16"]);
        command.args(["-rpcuser=strongroom", "-rpcpassword=offline"]);
        command.arg(format!("-rpcport={port}"));
        Self::start(command, port, ScratchDirectory::temporary())
    }

    fn start(mut command: Command, port: u16, directory: ScratchDirectory) -> Self {
        std::fs::write(directory.path().join("login"), LOGIN).expect("a cookie file");
        command.env("HOME", directory.path());
        command.arg(format!("--datadir={}", directory.path().display()));
        let ready = || rpc::call(port, Some(LOGIN), "getblockcount", &json!([])).is_ok();
        Self { port, _process: Process::start(command, directory.path(), ready), directory }
    }

    /// Returns the endpoint for a client.
    pub fn endpoint(&self) -> Endpoint {
        let credentials = Credentials::CookieFile(self.directory.path().join("login"));
        Endpoint::new(&format!("http://127.0.0.1:{}", self.port), credentials).expect("a URL")
    }

    /// Calls a JSON-RPC method, and panics if that fails.
    pub fn must(&self, method: &str, params: &Value) -> Value {
        rpc::call(self.port, Some(LOGIN), method, params).expect(method)
    }
}
