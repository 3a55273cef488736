//! lnd, a Lightning node, on regtest. It follows btcd as a light client (Neutrino), because it
//! would require TLS for btcd's RPC.

#![allow(clippy::indexing_slicing, reason = "a missing member is null")]

use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{anyhow, bail};
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};

use super::bitcoin_regtest::text;
use super::process::{Process, ScratchDirectory, free_port};
use super::{Btcd, find};

/// Longer than lnd's payment timeout.
const TIMEOUT: Duration = Duration::from_mins(2);

/// An lnd process. A stopped or killed node keeps its directory and ports until it is dropped.
pub struct Lnd {
    /// The running process, if any. Dropping it kills the process.
    pub process: Option<Process>,
    arguments: Vec<String>,
    /// The P2P address.
    pub(super) address: String,
    rest_port: u16,
    http: reqwest::Client,
    /// Runs the requests of [`Self::request`].
    pub runtime: tokio::runtime::Runtime,
    directory: ScratchDirectory,
}

impl Lnd {
    /// Returns the arguments for a node that follows the chain of `btcd`.
    pub(super) fn arguments(btcd: &Btcd, more: &[&str]) -> Vec<String> {
        let chain = format!("--neutrino.connect={}", btcd.peer_address());
        let usual = [
            "--bitcoin.active",
            "--bitcoin.regtest",
            "--bitcoin.node=neutrino",
            "--noseedbackup",
            "--nobootstrap",
            "--protocol.wumbo-channels",
            // Otherwise, channel announcements take 90 seconds to propagate.
            "--trickledelay=50",
            "--db.batch-commit-interval=10ms",
        ];
        usual.into_iter().chain(more.iter().copied()).map(str::to_owned).chain([chain]).collect()
    }

    /// Starts the node in a temporary directory, and waits until it has synced.
    pub(super) fn start(mut arguments: Vec<String>) -> Self {
        let directory = ScratchDirectory::temporary();
        let rest_port = free_port();
        let address = format!("127.0.0.1:{}", free_port());
        arguments.push(format!("--listen={address}"));
        arguments.push(format!("--rpclisten=127.0.0.1:{}", free_port()));
        arguments.push(format!("--restlisten=127.0.0.1:{rest_port}"));
        // lnd presents a CA certificate, which rustls doesn't accept from a server.
        let http = reqwest::Client::builder().danger_accept_invalid_certs(true).no_proxy();
        // Idle connections aren't pooled. The runtime runs only during a call, so it would notice
        // too late that lnd has closed one.
        let http = http.pool_max_idle_per_host(0).timeout(TIMEOUT).build().expect("a client");
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.expect("a runtime");
        let process = None;
        let mut node = Self { process, arguments, address, rest_port, http, runtime, directory };
        node.restart();
        node
    }

    /// Restarts the node with the same directory and ports.
    pub fn restart(&mut self) {
        self.process = None;
        let program = find("lnd").expect(
            "lnd is not installed: run `scripts/install lightning`, which takes a few minutes",
        );
        let mut command = Command::new(program);
        command.arg(format!("--lnddir={}", self.data().display())).args(&self.arguments);
        // lnd rejects peer requests until its server is active.
        let is = |path: &str, name: &str, value: Value| {
            self.call(path, None).is_ok_and(|response| response[name] == value)
        };
        let is_ready = || {
            is("/v1/state", "state", "SERVER_ACTIVE".into())
                && is("/v1/getinfo", "synced_to_chain", true.into())
        };
        self.process = Some(Process::start(command, self.directory.path(), is_ready));
    }

    /// Returns the node's data directory.
    pub fn data(&self) -> PathBuf {
        self.directory.path().join("data")
    }

    /// Returns the base URL of the REST API.
    pub fn url(&self) -> String {
        format!("https://127.0.0.1:{}", self.rest_port)
    }

    /// Returns the path of the node's TLS certificate.
    pub fn certificate(&self) -> PathBuf {
        self.data().join("tls.cert")
    }

    /// Returns the path of the admin macaroon, a binary credential that allows everything.
    pub fn macaroon(&self) -> PathBuf {
        self.data().join("data/chain/bitcoin/regtest/admin.macaroon")
    }

    /// Returns a request to the REST API with the admin macaroon, without sending it.
    pub fn request(&self, method: Method, path: &str) -> anyhow::Result<RequestBuilder> {
        let macaroon = hex::encode(std::fs::read(self.macaroon())?);
        let request = self.http.request(method, format!("{}{path}", self.url()));
        Ok(request.header("Grpc-Metadata-macaroon", macaroon))
    }

    /// Calls the REST API, with POST if there is a body. For a stream, returns the last response.
    pub fn call(&self, path: &str, body: Option<&Value>) -> anyhow::Result<Value> {
        let request = match body {
            Some(body) => self.request(Method::POST, path)?.json(body),
            None => self.request(Method::GET, path)?,
        };
        let response = self.runtime.block_on(async { request.send().await?.text().await })?;
        let last = response.lines().last().unwrap_or_default();
        let mut last: Value =
            serde_json::from_str(last).map_err(|error| anyhow!("{error}: {response}"))?;
        // Streams wrap their responses. An error has a `code`, which a stream nests under `error`.
        if last["error"].is_object() || last["code"].is_number() {
            bail!("{last}");
        }
        let streamed = last.get_mut("result").map(Value::take);
        Ok(streamed.unwrap_or(last))
    }

    /// Like [`Self::call`], but panics if the call fails.
    pub fn must(&self, path: &str, body: Option<&Value>) -> Value {
        self.call(path, body).unwrap_or_else(|error| panic!("{path} {body:?}: {error}"))
    }

    /// Returns the node's ID, which is its public key.
    pub fn id(&self) -> String {
        text(&self.must("/v1/getinfo", None)["identity_pubkey"])
    }

    /// Creates an invoice that expires after `valid_s` seconds. With 0 satoshis, it has no amount.
    pub fn invoice(&self, satoshis: u128, valid_s: u64) -> String {
        let request = json!({ "value": satoshis.to_string(), "expiry": valid_s.to_string() });
        text(&self.must("/v1/invoices", Some(&request))["payment_request"])
    }

    /// Looks up one of the node's own invoices.
    pub fn invoiced(&self, invoice: &str) -> Value {
        let hash = text(&self.must(&format!("/v1/payreq/{invoice}"), None)["payment_hash"]);
        self.must(&format!("/v1/invoice/{hash}"), None)
    }

    /// Pays an invoice. Returns lnd's reason if it can't.
    pub fn pay(&self, invoice: &str) -> anyhow::Result<()> {
        let request = json!({
            "payment_request": invoice,
            "timeout_seconds": 60,
            "fee_limit_sat": "100000",
            "no_inflight_updates": true,
        });
        let ended = self.call("/v2/router/send", Some(&request))?;
        if ended["status"] == "SUCCEEDED" {
            Ok(())
        } else {
            Err(anyhow!(text(&ended["failure_reason"])))
        }
    }
}

/// Polls until `is_done` returns true. Panics after two minutes.
pub(super) fn until(what: &str, mut is_done: impl FnMut() -> bool) {
    let started = Instant::now();
    while !is_done() {
        assert!(started.elapsed() < TIMEOUT, "timed out waiting until {what}");
        std::thread::sleep(Duration::from_millis(50));
    }
}
