//! A real withdrawal as operators see it: in the metrics that the alert rules and the dashboard
//! use, and as a trace. The ignored tests run the real Prometheus, Alertmanager and OTLP receiver.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::mpsc;

use serde_json::{Value, json};
use strongroom_domain::Network;
use strongroom_harness::monitoring::{Alertmanager, OtlpReceiver, Prometheus};
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::installed::repository_file;
use strongroom_sandbox::journey::{TIMEOUT, text};
use strongroom_sandbox::regtest::serve_json;
use strongroom_store_testkit::postgres::Cluster;

const NETWORK: Network = Network::LITECOIN_REGTEST;
const MONITORING: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../packaging/strongroom-server/usr/share/strongroom/monitoring"
);

#[test]
fn a_withdrawal_shows_in_metrics_and_as_a_trace() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let payment = strongroom.prepare_withdrawal(NETWORK, 1);
    let (transfer, proposal) = strongroom.staff.request_withdrawal(&payment);

    // The server restarts after the request, which the trace must still include.
    let (sender, traces) = mpsc::channel();
    let receiver = serve_json(move |trace| {
        drop(sender.send(trace.clone()));
        json!({})
    });
    let monitor = strongroom.restart_server(|strongroom| {
        configure_traces(strongroom, &receiver);
        strongroom.server.monitor()
    });
    strongroom.staff.approve(&proposal);
    strongroom.settle(NETWORK, &transfer);

    let trace = traces.recv_timeout(TIMEOUT).unwrap();
    let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join("trace.json");
    std::fs::write(file, trace.to_string()).unwrap();
    assert_trace_is_complete(&trace, &transfer);

    assert!(monitor("/metrics").unwrap().contains("strongroom_backup_age_seconds +Inf\n"));
    std::fs::write(strongroom.server.data.join("last-backup"), "").unwrap();
    let metrics = monitor("/metrics").unwrap();
    assert!(!metrics.contains("+Inf"), "{metrics}");
    assert!(metrics.contains("strongroom_alerts_open{task=\"transfers\"} 0\n"), "{metrics}");
    assert_named_metrics_are_served(&metrics);
    assert_metrics_have_help(&metrics);
    let page = strongroom.staff.initiator().page("/security");
    let figures = format!("Version {}, ", env!("CARGO_PKG_VERSION"));
    assert_eq!(page.matches(&figures).count(), strongroom.signers.len(), "{page}");
    assert_eq!(page.matches("B free<").count(), strongroom.signers.len(), "{page}");
    strongroom.stop();
}

#[test]
#[ignore = "needs otlp"]
fn the_collectors_otlp_receiver_decodes_a_trace() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let payment = strongroom.prepare_withdrawal(NETWORK, 1);
    let receiver = OtlpReceiver::start(&strongroom.root);
    strongroom.restart_server(|strongroom| configure_traces(strongroom, &receiver.url));
    let transfer = strongroom.withdraw(&payment).transaction.id.to_string();
    assert_trace_is_complete(&receiver.await_trace(), &transfer);
    strongroom.stop();
}

#[test]
#[ignore = "needs prometheus"]
fn prometheus_evaluates_all_rules_and_pages_through_alertmanager() {
    let cluster = Cluster::start();
    let mut strongroom = Deployment::temporary_with_new_genesis(
        Networks::without_bitcoin(),
        Some(&cluster.database()),
    );
    let root = strongroom.root.clone();
    let mut standby = strongroom.server.copy_to(&root.join("standby"));
    let servers = [strongroom.server.add_monitor(), standby.add_monitor()];
    // Nothing mines, so this network stalls.
    strongroom.configure_node(NETWORK, "stall_after_s = 1");
    standby.stand_by();
    let mirror = strongroom.start_mirror(|_| ());
    for port in [servers[0], servers[1], mirror.monitor_port] {
        Prometheus::lint(&root, port);
    }

    let (slack, to_slack) = record_requests();
    let (pagerduty, to_pagerduty) = record_requests();
    let alertmanager = Alertmanager::start(&root, &documented_routing(&root, &slack, &pagerduty));
    let rule_files = [
        Path::new(MONITORING).join("alerts.yml"),
        repository_file(
            "packaging/strongroom-mirror/usr/share/strongroom/monitoring/mirror-alerts.yml",
        ),
    ];
    let mirrors = [mirror.monitor_port];
    let jobs = [("strongroom", servers.as_slice()), ("strongroom-mirror", mirrors.as_slice())];
    let prometheus = Prometheus::start(&root, &jobs, &rule_files, &alertmanager);
    for (query, value) in [("sum(up)", "3"), ("sum(strongroom_active)", "1")] {
        let path = format!("/query?query={query}");
        prometheus
            .api
            .wait(&path, TIMEOUT, |found| found["data"]["result"][0]["value"][1] == value);
    }

    for requests in [to_slack, to_pagerduty] {
        let mut requests = std::iter::repeat_with(|| requests.recv_timeout(TIMEOUT).unwrap());
        let stalled =
            requests.find(|request| request.contains("StrongroomChainStandsStill")).unwrap();
        assert!(stalled.contains(NETWORK.name()) && stalled.contains("its peers"), "{stalled}");
    }
    assert_rules_are_healthy(&prometheus, &rule_files);
    drop(standby);
    strongroom.stop();
}

/// Starts a stand-in for a notification service. Returns its URL and the bodies of its requests.
fn record_requests() -> (String, mpsc::Receiver<String>) {
    let (sender, requests) = mpsc::channel();
    let url = serve_json(move |request| {
        drop(sender.send(request.to_string()));
        json!({ "ok": true })
    });
    (url, requests)
}

/// Returns the guide's Alertmanager configuration, with these URLs for Slack and `PagerDuty`.
fn documented_routing(directory: &Path, slack: &str, pagerduty: &str) -> String {
    let guide = std::fs::read_to_string(repository_file("docs/operate/monitoring.md")).unwrap();
    let config =
        guide.split("```").find_map(|block| block.strip_prefix("yaml\n# alertmanager.yml"));
    let config = config.unwrap().replace("/etc/prometheus", directory.to_str().unwrap());
    std::fs::write(directory.join("slack.url"), slack).unwrap();
    std::fs::write(directory.join("pagerduty.key"), "key").unwrap();
    format!("global: {{pagerduty_url: {pagerduty:?}}}{config}")
}

fn assert_rules_are_healthy(prometheus: &Prometheus, files: &[PathBuf]) {
    let count = |file| std::fs::read_to_string(file).unwrap().matches("- alert: ").count();
    let response = prometheus.api.get("/rules").ok();
    let groups = response["data"]["groups"].as_array().unwrap().iter();
    let rules: Vec<_> = groups.flat_map(|group| group["rules"].as_array().unwrap()).collect();
    assert_eq!(rules.len(), files.iter().map(count).sum::<usize>());
    for rule in rules {
        assert_eq!(rule["health"], "ok", "{rule}");
    }
}

fn assert_metrics_have_help(metrics: &str) {
    for line in metrics.lines().filter(|line| line.starts_with("strongroom_")) {
        let prefix = format!("# HELP {} ", line.split(['{', ' ']).next().unwrap());
        let help = metrics.lines().find_map(|line| line.strip_prefix(&prefix));
        assert!(help.is_some_and(|help| !help.is_empty()), "no help text for {line}");
    }
}

fn configure_traces(strongroom: &Deployment, receiver: &str) {
    let path = strongroom.server.directory.join("strongroom.toml");
    let before = std::fs::read_to_string(&path).unwrap();
    std::fs::write(path, format!("{before}\n[traces]\nurl = \"{receiver}/v1/traces\"\n")).unwrap();
}

fn assert_trace_is_complete(trace: &Value, transfer: &str) {
    let spans = trace["resourceSpans"][0]["scopeSpans"][0]["spans"].as_array().unwrap();
    let (whole, parts) = spans.split_first().unwrap();
    assert_eq!(whole["attributes"][0]["value"]["stringValue"], "transfer.confirmed");
    let names: Vec<_> = parts.iter().map(|span| text(span, "name")).collect();
    for name in ["request_transfer", "cast_vote", "record_signed", "sign round 1"] {
        assert!(names.iter().any(|present| present == name), "no {name} in {names:?}");
    }
    let ids: BTreeSet<_> = spans.iter().map(|span| text(span, "spanId")).collect();
    assert_eq!(ids.len(), spans.len(), "{trace}");
    let start = |span: &Value| text(span, "startTimeUnixNano").parse::<u64>().unwrap();
    let end = |span: &Value| text(span, "endTimeUnixNano").parse::<u64>().unwrap();
    for span in parts {
        assert_eq!(text(span, "traceId"), transfer.replace('-', ""));
        assert_eq!(span["parentSpanId"], whole["spanId"]);
        assert!([start(whole), start(span), end(span), end(whole)].is_sorted(), "{span}");
    }
}

/// An alert about a metric that doesn't exist would never fire.
fn assert_named_metrics_are_served(metrics: &str) {
    let mut served: BTreeSet<_> =
        metrics.lines().filter_map(|line| line.split(['{', ' ']).next()).collect();
    // Only a standby server exports this metric. The tests in `backends` check it there.
    served.insert("strongroom_standby_entries_behind");
    for file in ["alerts.yml", "dashboard.json"] {
        let content = std::fs::read_to_string(Path::new(MONITORING).join(file)).unwrap();
        let words = content.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
        let named: BTreeSet<_> = words.filter(|word| word.starts_with("strongroom_")).collect();
        assert!(named.len() > 5, "{file} names only {named:?}");
        let missing: Vec<_> = named.difference(&served).collect();
        assert!(missing.is_empty(), "{file} names {missing:?}, but the server has {metrics}");
    }
}
