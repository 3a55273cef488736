//! Three PostgreSQL nodes on loopback, with Patroni, etcd and synchronous replication
//! (`scripts/install patroni`).

use std::path::Path;
use std::process::Command;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::json;

use strongroom_sandbox::installed::repository_file;
use strongroom_sandbox::regtest::find;
use strongroom_sandbox::regtest::process::{
    Process, ScratchDirectory, free_port, request, responds,
};
use strongroom_sandbox::timeouts::wait_for;
use strongroom_store_testkit::postgres::{Cluster, programs};

/// The number of PostgreSQL nodes: one primary and two replicas.
pub const NODES: usize = 3;
/// The key in etcd that names the primary.
const LEADER_KEY: &str = "/service/ledger/leader";
const MISSING: &str = "Patroni and etcd: run scripts/install patroni";

/// A running Patroni cluster. Dropping it kills all its processes and removes their files.
pub struct Patroni {
    nodes: Vec<PatroniNode>,
    etcd_port: u16,
    _etcd: Process,
    _etcd_directory: ScratchDirectory,
}

struct PatroniNode {
    /// `None` while the node is down. Dropped before the database, which Patroni would otherwise
    /// restart.
    patroni: Option<Process>,
    database: Cluster,
    port: u16,
    rest_port: u16,
}

impl Patroni {
    /// Starts all nodes, and waits until the primary has its replicas.
    pub fn start() -> Self {
        Self::start_placed(|_, _| ())
    }

    /// Like [`Self::start`], but first passes the directory and the ports of etcd and of each node
    /// to `place`, which can [give it a host](crate::hosts::Hosts::add).
    pub fn start_placed(mut place: impl FnMut(&Path, &[u16])) -> Self {
        let directory = ScratchDirectory::temporary();
        let (etcd_port, peer_port) = (free_port(), free_port());
        place(directory.path(), &[etcd_port, peer_port]);
        let url = format!("http://127.0.0.1:{etcd_port}");
        let mut command = Command::new(find("etcd").expect(MISSING));
        command.arg("--data-dir").arg(directory.path().join("data"));
        command.args(["--listen-client-urls", &url, "--advertise-client-urls", &url]);
        command.arg("--listen-peer-urls").arg(format!("http://127.0.0.1:{peer_port}"));
        let etcd = Process::start(command, directory.path(), || responds(etcd_port, "/health"));
        let nodes: Vec<_> = (0..NODES).map(|_| PatroniNode::configure(etcd_port)).collect();
        for node in &nodes {
            place(node.database.socket(), &[node.port, node.rest_port]);
        }
        let mut patroni = Self { nodes, etcd_port, _etcd: etcd, _etcd_directory: directory };
        for node in 0..NODES {
            patroni.start_node(node);
        }
        patroni.await_replicas();
        patroni
    }

    /// Returns the multi-host URL of the `postgres` database, for use as an event log's location.
    pub fn location(&self) -> String {
        let hosts: Vec<_> =
            self.nodes.iter().map(|node| format!("127.0.0.1:{}", node.port)).collect();
        format!("postgres://postgres@{}/postgres", hosts.join(","))
    }

    /// Waits until a node is the primary, and returns its index.
    pub fn primary(&self) -> usize {
        wait_for("a primary", || {
            self.nodes.iter().position(|node| responds(node.rest_port, "/primary"))
        })
    }

    /// Waits until a node is the synchronous replica, and returns its index.
    pub fn synchronous_replica(&self) -> usize {
        wait_for("a synchronous replica", || {
            self.nodes.iter().position(|node| responds(node.rest_port, "/sync"))
        })
    }

    /// Returns the directory with a node's configuration, data and output.
    pub fn directory(&self, index: usize) -> &Path {
        self.nodes[index].database.socket()
    }

    /// Returns the process ID of a node's Patroni, unless the node was killed.
    pub fn pid(&self, index: usize) -> Option<u32> {
        self.nodes[index].patroni.as_ref().map(Process::id)
    }

    /// Runs SQL on the primary, and returns the rows as plain text.
    pub fn sql(&self, sql: &str) -> String {
        self.nodes[self.primary()].database.sql("postgres", sql)
    }

    /// Waits until both replicas follow the primary, and Patroni would promote one of them.
    pub fn await_replicas(&self) {
        // A node that is still taking its base backup also streams, but under another name.
        let streaming = "SELECT count(*) FROM pg_stat_replication
          WHERE state = 'streaming' AND application_name LIKE 'node%'";
        wait_for("two replicas", || {
            let has_candidate = self.nodes.iter().any(|node| responds(node.rest_port, "/sync"));
            (has_candidate && self.sql(streaming) == "2").then_some(())
        });
    }

    /// Lets the primary commit without a replica.
    pub fn end_synchronous_mode(&self) {
        let port = self.nodes[self.primary()].rest_port;
        request(port, "PATCH", "/config", r#"{"synchronous_mode":false}"#).expect("a change");
        let is_empty = "SELECT current_setting('synchronous_standby_names') = ''";
        wait_for("no synchronous replica", || (self.sql(is_empty) == "t").then_some(()));
    }

    /// Starts Patroni on a node, without waiting until it has joined the cluster.
    pub fn start_node(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        let directory = node.database.socket();
        let program = repository_file(".tools/patroni/bin/patroni");
        assert!(program.is_file(), "{MISSING}");
        let mut command = node.database.as_owner(&program);
        command.arg(directory.join("patroni.yml")).current_dir(directory);
        node.patroni = Some(Process::start(command, directory, || true));
    }

    /// Kills Patroni and PostgreSQL on a node, like a power cut.
    pub fn kill_node(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        node.patroni = None;
        node.database.kill();
    }

    /// Kills the primary, and returns its index.
    ///
    /// The others would wait `ttl` seconds for its leader key in etcd to expire, so the key is
    /// deleted. A short `ttl` isn't an option: recent versions of Patroni require at least 20
    /// seconds, and with less, a busy host would cause spurious failovers.
    pub fn kill_primary(&mut self) -> usize {
        let primary = self.primary();
        self.kill_node(primary);
        let key = json!({"key": STANDARD.encode(LEADER_KEY)}).to_string();
        request(self.etcd_port, "POST", "/v3/kv/deleterange", &key).expect("a deleted key");
        primary
    }
}

impl PatroniNode {
    /// Writes `patroni.yml`. JSON is also YAML.
    fn configure(etcd_port: u16) -> Self {
        let port = free_port();
        let rest_port = free_port();
        let database = Cluster::empty(port);
        let directory = database.socket();
        let address = format!("127.0.0.1:{port}");
        let rest_address = format!("127.0.0.1:{rest_port}");
        let shared_settings = json!({
            "ttl": 30, "loop_wait": 1, "retry_timeout": 10,
            "synchronous_mode": true, "synchronous_mode_strict": true,
            // Lets a test promote a replica that is missing commits.
            "maximum_lag_on_failover": 1_000_000_000,
            "postgresql": {"use_pg_rewind": true, "parameters": {"wal_keep_size": "1GB"}},
        });
        let postgresql = json!({
            "listen": address, "connect_address": address,
            "bin_dir": programs(), "data_dir": database.data(), "pgpass": directory.join("pgpass"),
            "basebackup": ["no-sync", {"checkpoint": "fast"}],
            "pg_hba": [
                "local all all trust",
                "host all all 127.0.0.1/32 trust",
                "host replication all 127.0.0.1/32 trust",
            ],
            "parameters": {"unix_socket_directories": directory, "shared_buffers": "32MB"},
            "authentication": {
                "superuser": {"username": "postgres"}, "replication": {"username": "replicator"},
            },
        });
        let settings = json!({
            "scope": "ledger", "name": format!("node{port}"),
            "restapi": {"listen": rest_address, "connect_address": rest_address},
            "etcd3": {"host": format!("127.0.0.1:{etcd_port}")},
            "bootstrap": {
                "dcs": shared_settings, "initdb": ["no-sync", {"encoding": "UTF8"}, {"locale": "C"}],
            },
            "postgresql": postgresql,
        });
        std::fs::write(directory.join("patroni.yml"), settings.to_string()).expect("a file");
        Self { patroni: None, database, port, rest_port }
    }
}
