//! The third-party software that monitors a deployment: Prometheus and Alertmanager (`scripts/install
//! prometheus`), and the OpenTelemetry Collector's receiver (`scripts/install otlp`).

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use strongroom_sandbox::deployment::{Client, run};
use strongroom_sandbox::installed::repository_file;
use strongroom_sandbox::journey::TIMEOUT;
use strongroom_sandbox::regtest::process::{Process, free_port, responds};
use strongroom_sandbox::regtest::tool;

/// Returns a path below `/usr` in Debian's packages, which `scripts/install` only unpacks.
fn unpacked(path: &str) -> PathBuf {
    let path = repository_file(".tools/prometheus/usr").join(path);
    assert!(path.exists(), "{} is missing: run scripts/install prometheus", path.display());
    path
}

/// A running Alertmanager, which is killed on drop.
pub struct Alertmanager {
    port: u16,
    _process: Process,
}

impl Alertmanager {
    /// Checks the configuration with `amtool`, and starts Alertmanager with it.
    pub fn start(directory: &Path, config: &str) -> Self {
        let file = directory.join("alertmanager.yml");
        fs::write(&file, config).expect("a file");
        run(Command::new(unpacked("bin/amtool")).arg("check-config").arg(&file));
        let port = free_port();
        // Debian's build reads its default templates from /usr/share, and no option changes that.
        let mut command = Command::new("unshare");
        command
            .args(["--map-root-user", "--mount", "sh", "-c"])
            .arg(r#"mount --bind "$0" /usr/share && exec "$@""#)
            .args([unpacked("share"), unpacked("bin/prometheus-alertmanager")])
            .arg(format!("--config.file={}", file.display()))
            .arg(format!("--storage.path={}", directory.join("alertmanager").display()))
            .arg(format!("--web.listen-address=127.0.0.1:{port}"))
            .arg("--cluster.listen-address=");
        Self { port, _process: Process::start(command, directory, || responds(port, "/-/ready")) }
    }
}

/// A running Prometheus, which is killed on drop.
pub struct Prometheus {
    /// A client for its HTTP API, which is below `/api/v1` like ours.
    pub api: Client,
    _process: Process,
}

impl Prometheus {
    /// Starts Prometheus. Every second, it scrapes the loopback ports of each job and evaluates the
    /// rules.
    pub fn start(
        directory: &Path,
        jobs: &[(&str, &[u16])],
        rule_files: &[PathBuf],
        alertmanager: &Alertmanager,
    ) -> Self {
        let targets = |ports: &[u16]| {
            let targets: Vec<_> = ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
            json!([{ "targets": targets }])
        };
        let job = |(name, ports): &(&str, &[u16])| json!({ "job_name": name, "static_configs": targets(ports) });
        // JSON is also YAML.
        let config = json!({
            "global": { "scrape_interval": "1s", "evaluation_interval": "1s" },
            "rule_files": rule_files,
            "scrape_configs": jobs.iter().map(job).collect::<Vec<_>>(),
            "alerting": { "alertmanagers": [{ "static_configs": targets(&[alertmanager.port]) }] },
        });
        let file = directory.join("prometheus.yml");
        fs::write(&file, config.to_string()).expect("a file");
        let port = free_port();
        let mut command = Command::new(unpacked("bin/prometheus"));
        command
            .arg(format!("--config.file={}", file.display()))
            .arg(format!("--storage.tsdb.path={}", directory.join("prometheus").display()))
            .arg(format!("--web.listen-address=127.0.0.1:{port}"));
        let process = Process::start(command, directory, || responds(port, "/-/ready"));
        // Prometheus needs no token.
        let api = Client::new(&format!("http://127.0.0.1:{port}"), Path::new("/dev/null"));
        Self { api, _process: process }
    }

    /// Asserts that `promtool check metrics` has no complaint about the metrics on a loopback port.
    pub fn lint(directory: &Path, port: u16) {
        let client = Client::new(&format!("http://127.0.0.1:{port}"), Path::new("/dev/null"));
        let file = directory.join("metrics.txt");
        fs::write(&file, client.page("/metrics")).expect("a file");
        let mut command = Command::new(tool("promtool"));
        command.args(["check", "metrics"]).stdin(File::open(&file).expect("a file"));
        let output = command.output().expect("promtool");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }
}

/// The OpenTelemetry Collector's OTLP receiver, which is killed on drop.
pub struct OtlpReceiver {
    /// Its base URL.
    pub url: String,
    log: PathBuf,
    _process: Process,
}

impl OtlpReceiver {
    /// Starts the receiver, with its output in `directory`.
    pub fn start(directory: &Path) -> Self {
        let address = format!("127.0.0.1:{}", free_port());
        let mut command = Command::new(tool("otlp-receiver"));
        command.arg(&address);
        let log = directory.join("otlp-receiver.log");
        let ready = || fs::read_to_string(&log).is_ok_and(|text| text.contains("listening"));
        let process = Process::start(command, directory, ready);
        Self { url: format!("http://{address}"), log, _process: process }
    }

    /// Waits for the first trace, and returns what the receiver decoded of it, as OTLP/JSON.
    pub fn await_trace(&self) -> Value {
        let started = Instant::now();
        loop {
            let output = fs::read_to_string(&self.log).expect("a log");
            if let Some(trace) = output.lines().find_map(|line| serde_json::from_str(line).ok()) {
                return trace;
            }
            assert!(started.elapsed() < TIMEOUT, "the receiver has no trace: {output}");
            std::thread::sleep(Duration::from_millis(100));
        }
    }
}
