//! Runs `peer.py`, a counterparty VASP that sends whatever a test tells it to, including messages
//! that the Travel Rule protocol forbids. It reads outgoing messages from stdin and prints incoming
//! ones, each as a line of JSON.

use crate::vasp::VaspServers;
use serde_json::{Value, json};
use std::{
    io::{BufRead as _, BufReader, Lines, Write as _},
    process::{Child, ChildStdout, Command, Stdio},
};
use strongroom_domain::{
    Address,
    counterparties::{Counterparty, Ivms101Version, TrpAmountUnit, TrpVersion},
};
use strongroom_domain_testkit::names::label;
use tempfile::TempDir;

/// A counterparty VASP. Its methods block.
pub(crate) struct Peer {
    process: Child,
    lines: Lines<BufReader<ChildStdout>>,
    /// The lines that it printed while a test waited for another one.
    pub(crate) unread: Vec<Value>,
    /// Its host, TLS key and travel address.
    pub(crate) own: Value,
    _directory: TempDir,
}

impl Drop for Peer {
    fn drop(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }
}

impl Peer {
    /// Starts a counterparty that trusts the VASP's certificate.
    pub(crate) fn start(vasp: &VaspServers) -> Self {
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/compliance/peer.py");
        let mut python = Command::new("python3");
        python.arg(script);
        Self::run(python, vasp)
    }

    /// Starts a counterparty that is built on TRISA's library, and approves payments to `address`.
    pub(crate) fn start_trisa(vasp: &VaspServers, address: &Address) -> Self {
        let mut trisa =
            Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../.tools/bin/trisa-peer"));
        trisa.arg(address.as_str());
        Self::run(trisa, vasp)
    }

    fn run(mut command: Command, vasp: &VaspServers) -> Self {
        let directory = tempfile::tempdir().unwrap();
        command.arg(directory.path()).arg(&vasp.certificate);
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let lines = BufReader::new(process.stdout.take().unwrap()).lines();
        let mut peer =
            Self { process, lines, unread: Vec::new(), own: Value::Null, _directory: directory };
        peer.own = peer.next_line_with("host");
        peer
    }

    /// Returns the peer as the VASP's compliance officers register it.
    pub(crate) fn known_as(&self) -> Counterparty {
        Counterparty {
            lei: label("506700T7Z685VUOZL877"),
            name: label("Peer Bank Ltd"),
            country: label("GB"),
            host: label(self.own["host"].as_str().unwrap()),
            tls_key: self.own["tls_key"].as_str().unwrap().parse().unwrap(),
            protocol: TrpVersion::V3_2,
            form: Ivms101Version::Of2020,
            amounts: TrpAmountUnit::Whole,
            review_by: "2100-01-01T00:00:00.000000Z".parse().unwrap(),
        }
    }

    /// Waits for the next request that the VASP sends to the peer: its `path`, its `body` and the
    /// names in it.
    pub(crate) fn next_request(&mut self) -> Value {
        self.next_line_with("path")
    }

    /// Waits for the next line that has this field.
    fn next_line_with(&mut self, field: &str) -> Value {
        if let Some(place) = self.unread.iter().position(|line| line.get(field).is_some()) {
            return self.unread.remove(place);
        }
        loop {
            let line: Value = serde_json::from_str(&self.lines.next().unwrap().unwrap()).unwrap();
            if line.get(field).is_some() {
                return line;
            }
            self.unread.push(line);
        }
    }

    /// Sends a message to a URL or travel address, and returns the response.
    pub(crate) fn send(&mut self, to: &str, body: &Value) -> Value {
        self.send_as(&json!({ "to": to, "say": body }))
    }

    /// Like [`Self::send`], with the script's other fields.
    pub(crate) fn send_as(&mut self, message: &Value) -> Value {
        writeln!(self.process.stdin.as_mut().unwrap(), "{message}").unwrap();
        self.next_line_with("status")
    }
}
