//! What the availability benchmark adds to a production deployment: a standby server, nginx with the
//! configuration that the server generates, and a choice of database.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use strongroom_sandbox::deployment::{Deployment, ServerProcess, create_directory, run};
use strongroom_sandbox::regtest::find;
use strongroom_sandbox::regtest::process::{Process, free_port, responds};
use strongroom_sandbox::timeouts::wait_for;
use strongroom_store_testkit::postgres::Cluster;

use crate::patroni::Patroni;
use crate::prelude::*;

/// Stands in for the standby's address while the proxy's configuration is generated. The generator
/// expects the same ports on another host, but here the servers have other ports on the same host.
const PEER: &str = "127.0.0.2";
/// The rest of nginx's configuration. It runs as one process, so that no worker outlives a kill.
const NGINX_MAIN: &str = "daemon off; master_process off; pid nginx.pid; error_log stderr;
events { worker_connections 1024; }
http {
  access_log off;
  client_body_temp_path temp; proxy_temp_path temp;
  fastcgi_temp_path temp; uwsgi_temp_path temp; scgi_temp_path temp;
  include strongroom.conf;
}
";

/// A standby server, and nginx in front of both servers. Dropping it kills both processes.
pub struct Redundancy {
    /// The server that starts as the standby.
    pub standby: ServerProcess,
    /// The proxy's process, if it runs.
    pub nginx: Option<Process>,
    nginx_directory: PathBuf,
}

impl Redundancy {
    /// Moves a deployment's origin to a new proxy, without TLS, and starts a standby. Call it before
    /// any service is configured, because services sign their requests for the origin.
    pub fn add(deployment: &mut Deployment) -> Self {
        let port = free_port();
        let standby = deployment.restart_server(|Deployment { server, root, .. }| {
            server.set_origin(&format!("http://localhost:{port}"));
            server.add("trusted_proxies = [\"127.0.0.1/32\"]\n");
            let standby = server.copy_to(&root.join("standby"));
            server.add_monitor();
            standby.add_monitor();
            standby
        });
        let nginx_directory = create_directory(&deployment.root.join("nginx"));
        let generated = proxy_config(&deployment.server, &standby);
        fs::write(nginx_directory.join("strongroom.conf"), generated).expect("a file");
        fs::write(nginx_directory.join("nginx.conf"), NGINX_MAIN).expect("a file");
        let mut this = Self { standby, nginx: None, nginx_directory };
        this.standby.launch();
        this.launch_nginx();
        wait_for("nginx to reach the server", || responds(port, "/readyz").then_some(()));
        this
    }

    /// Kills nginx if it runs, and starts it without waiting.
    pub fn launch_nginx(&mut self) {
        self.nginx = None;
        let mut command = Command::new(find("nginx").expect("nginx: run scripts/install nginx"));
        command.arg("-p").arg(&self.nginx_directory).args(["-c", "nginx.conf", "-e", "stderr"]);
        self.nginx = Some(Process::start(command, &self.nginx_directory, || true));
    }
}

/// Returns the output of `strongroom-server proxy-config` for these two servers.
fn proxy_config(server: &ServerProcess, standby: &ServerProcess) -> String {
    let own = fs::read_to_string(server.config()).expect("a configuration");
    fs::write(server.config(), format!("peer = {PEER:?}\n{own}")).expect("a configuration");
    let mut text = run(&server.command("proxy-config"));
    fs::write(server.config(), own).expect("a configuration");
    for (expected, actual) in
        [(server.port, standby.port), (server.monitor_port(), standby.monitor_port())]
    {
        text = text.replace(&format!("{PEER}:{expected}"), &format!("127.0.0.1:{actual}"));
    }
    text
}

/// The log's database. Dropping it kills all its processes.
pub enum Database {
    /// One PostgreSQL server, which is node 0.
    Single(Cluster),
    /// Three nodes with synchronous replication.
    Patroni(Patroni),
}

impl Database {
    /// Returns the location of a new event log. Call it only once.
    pub fn create_log(&self) -> String {
        match self {
            Self::Single(cluster) => cluster.database(),
            Self::Patroni(patroni) => patroni.location(),
        }
    }

    /// Runs SQL in the database of the log at this location, and returns the rows as plain text.
    pub fn sql(&self, log: &str, sql: &str) -> String {
        match self {
            Self::Single(cluster) => cluster.sql(log.rsplit('/').next().expect("a database"), sql),
            Self::Patroni(patroni) => patroni.sql(sql),
        }
    }

    /// Waits until the primary has all its replicas, and returns its node.
    pub fn primary(&self) -> usize {
        let Self::Patroni(patroni) = self else { return 0 };
        patroni.await_replicas();
        patroni.primary()
    }

    /// Returns a node's data directory.
    pub fn data(&self, node: usize) -> PathBuf {
        match self {
            Self::Single(cluster) => cluster.data(),
            Self::Patroni(patroni) => patroni.directory(node).join("data"),
        }
    }

    /// Returns the process ID of a node's Patroni, if it has one.
    pub fn patroni_pid(&self, node: usize) -> Option<u32> {
        let Self::Patroni(patroni) = self else { return None };
        patroni.pid(node)
    }

    /// Kills all processes of a node. Patroni's leader key is left to expire, as after a real crash.
    pub fn kill(&mut self, node: usize) {
        match self {
            Self::Single(cluster) => cluster.kill(),
            Self::Patroni(patroni) => patroni.kill_node(node),
        }
    }

    /// Starts a node that has stopped.
    pub fn start(&mut self, node: usize) {
        match self {
            Self::Single(cluster) => cluster.restart(),
            Self::Patroni(patroni) => patroni.start_node(node),
        }
    }
}
