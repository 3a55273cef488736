//! Runs the commands of `docs/operate/deploy.md` on thirteen empty hosts, up to a confirmed
//! withdrawal, with a standby behind the generated nginx configuration. The active server is killed
//! twice on the way. The test starts the services itself, whereas the packages use systemd.

use std::net::TcpStream;

use serde_json::{Value, json};
use strongroom_harness::fresh_host::FreshHost;
use strongroom_harness::nginx::Nginx;
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::Client;
use strongroom_sandbox::journey::{TIMEOUT, text};
use strongroom_sandbox::regtest::process::free_port;
use strongroom_sandbox::regtest::{BitcoinRegtest as _, Core};
use strongroom_sandbox::timeouts::wait_until;
use strongroom_store_testkit::postgres::Cluster;

const GUIDE: &str = include_str!("../../../docs/operate/deploy.md");
const SIGNERS: [&str; 4] = ["zurich-1", "zurich-2", "geneva-1", "geneva-2"];
const APPROVERS: [&str; 3] = ["anna", "ben", "chloe"];
/// The addresses of the server and its standby, which use the same ports.
const SERVER_IPS: [&str; 2] = ["127.0.0.1", "127.0.0.2"];

/// Returns the guide's command that starts with `beginning`, without its comment and redirection,
/// and with this test's values.
fn command(beginning: &str, values: &[(&str, &str)]) -> String {
    let guide = GUIDE.replace("\\\n", "");
    let line = guide.lines().find(|line| line.starts_with(beginning)).expect(beginning);
    let line = line.split(['#', '>']).next().unwrap().to_owned();
    values.iter().fold(line, |line, value| line.replace(value.0, value.1))
}

fn parse_json(text: &str) -> Value {
    serde_json::from_str(text).expect(text)
}

/// The four groups of five digits that a command printed.
fn fingerprint(output: &str) -> String {
    let words = output.split(|letter: char| !letter.is_ascii_alphanumeric());
    let words: Vec<_> = words.collect();
    let is_group = |word: &&str| word.len() == 5 && word.bytes().all(|byte| byte.is_ascii_digit());
    let groups = words.windows(4).find(|groups| groups.iter().all(is_group));
    groups.expect(output).concat()
}

struct Hosts {
    server: FreshHost,
    standby: FreshHost,
    proxy_port: u16,
    signers: [FreshHost; 4],
    laptops: [FreshHost; 3],
    observer: FreshHost,
    backend: FreshHost,
    approvals: FreshHost,
    compliance: FreshHost,
}

/// Writes the node's existing password to `file`, and returns the value of `--node`.
fn log_in(host: &FreshHost, file: &str, node: &Core) -> String {
    let cookie = std::fs::read_to_string(node.cookie_file()).unwrap();
    let (user, password) = cookie.split_once(':').unwrap();
    host.write(file, password);
    format!("litecoin-regtest={}", node.url().replace("://", &format!("://{user}@")))
}

fn listens(port: u16) -> impl Fn() -> bool {
    move || TcpStream::connect(("127.0.0.1", port)).is_ok()
}

impl Hosts {
    fn url(&self) -> String {
        format!("http://localhost:{}", self.proxy_port)
    }

    /// Returns the fingerprint of each enrollment file.
    fn create_enrollment_files(&self, node: &Core) -> Vec<String> {
        let mut all_fingerprints = Vec::new();
        let mut create = |host: &FreshHost, name: &str, line: &str| {
            all_fingerprints.push(fingerprint(&host.run(line)));
            let enrollment_file = format!("{name}.enrollment");
            self.server
                .write(&format!("enrollments/{enrollment_file}"), &host.read(&enrollment_file));
        };
        for (signer, name) in self.signers.iter().zip(SIGNERS) {
            let address = format!("127.0.0.1:{}", signer.port);
            let values = [("zurich-1", name), ("10.0.0.11:3010", address.as_str())];
            let setup = command("strongroom-signer init", &values);
            create(
                signer,
                name,
                &format!("{setup} --halt-address 127.0.0.1:{}", signer.second_port),
            );
        }
        let url = self.url();
        for (laptop, name) in self.laptops.iter().zip(APPROVERS) {
            let values = [("anna", name), ("https://custody.example", url.as_str())];
            create(laptop, name, &command("strongroom user init", &values));
        }
        let node = log_in(&self.observer, "etc/observer.litecoin-regtest.password", node);
        let values = [("bitcoin=http://127.0.0.1:8332", node.as_str())];
        create(&self.observer, "observer-1", &command("strongroom-observer init", &values));
        let origin = |host: &FreshHost| format!("http://localhost:{}", host.port);
        for (mirror, name) in [(&self.backend, "backend"), (&self.approvals, "approvals")] {
            let values = [("https://approve.example", &*origin(mirror))];
            let init = command(&format!("strongroom-mirror init {name}"), &values);
            let FreshHost { port, second_port, .. } = mirror;
            let ports = format!("--listen 127.0.0.1:{port} --monitor 127.0.0.1:{second_port}");
            create(mirror, name, &format!("{init} {ports}"));
        }
        let values = [("https://compliance.example", &*origin(&self.compliance))];
        let init = command("strongroom-compliance init", &values);
        let init = format!("{init} --listen 127.0.0.1:{}", self.compliance.port);
        create(&self.compliance, "compliance", &init);
        all_fingerprints
    }

    fn set_up_server(&self, node: &Core, cluster: &Cluster, destination: &str) {
        let server = &self.server;
        let network = log_in(server, "etc/litecoin-regtest.password", node);
        let database = cluster.url("strongroom", "eventlog");
        let origin = self.url();
        let values = [
            ("bitcoin=http://10.0.0.5:8332", network.as_str()),
            ("https://custody.example", origin.as_str()),
            ("postgres://strongroom@db1/eventlog", database.as_str()),
        ];
        let setup = command("strongroom-server init", &values);
        let setup = format!(
            "{setup} --listen 127.0.0.1:{} --monitor 127.0.0.1:{} --standby {}",
            server.port, server.second_port, SERVER_IPS[1]
        );
        server.write("database.sql", &server.run(&setup));
        let script = server.directory.join("database.sql");
        cluster.program("psql", &["-X", "-f", script.to_str().unwrap(), "postgres"]);
        let policy = format!(
            "{}[[destination]]\nlabel = \"broker\"\nnetwork = \"litecoin-regtest\"\n\
             address = \"{destination}\"\n",
            server.read("etc/policy.toml")
        );
        server.write("etc/policy.toml", &policy);
        server.run(&setup);
        assert_eq!(server.read("etc/policy.toml"), policy, "a second run keeps what users wrote");
    }

    /// Returns the deployment file's fingerprint, as the approvers see it.
    fn sign_genesis(&self, all_fingerprints: &[String]) -> String {
        self.server.run(&command("strongroom-server genesis draft", &[]));
        let settings = self.server.read("etc/strongroom.toml");
        assert!(!settings.contains("birth_height = 0"), "{settings}");
        let sign = command("strongroom genesis sign", &[]);
        let mut deployment = String::new();
        for (laptop, name) in self.laptops.iter().zip(APPROVERS) {
            laptop.write("draft.json", &self.server.read("draft.json"));
            let shown = laptop.run(&format!("{sign} --yes"));
            let lines =
                shown.lines().skip_while(|line| !line.starts_with("Compare these fingerprints"));
            let shown_fingerprints: Vec<_> =
                lines.skip(1).take(all_fingerprints.len()).map(fingerprint).collect();
            assert!(
                all_fingerprints.iter().all(|expected| shown_fingerprints.contains(expected)),
                "{shown}"
            );
            let signature = format!("{name}.signature");
            self.server.write(&signature, &laptop.read(&signature));
            shown.split_whitespace().last().unwrap().clone_into(&mut deployment);
        }
        deployment
    }

    fn initialize(&self, fingerprint: &str) {
        let server = &self.server;
        let line = command("strongroom-server genesis apply", &[]);
        // The courier of Anna's signature can't get an API token in her name.
        let signature = server.read("anna.signature");
        let mut forged = parse_json(&signature);
        forged["token"]["sha256"] = json!("07".repeat(32));
        server.write("anna.signature", &forged.to_string());
        let refusal = String::from_utf8(server.try_run(&line).stderr).unwrap();
        assert!(refusal.contains("has not signed this API token"), "{refusal}");
        server.write("anna.signature", &signature);
        let draft = server.read("draft.json");
        let mut foreign_draft = parse_json(&draft);
        foreign_draft["governance"]["log_key"] = json!("07".repeat(32));
        server.write("draft.json", &foreign_draft.to_string());
        let stderr = String::from_utf8(server.try_run(&line).stderr).unwrap();
        assert!(stderr.contains("another server's keys"), "{stderr}");
        server.write("draft.json", &draft);
        assert!(server.run(&line).contains(fingerprint));
        let again = parse_json(&server.run(&format!("{line} --json")));
        assert_eq!(text(&again, "fingerprint"), fingerprint, "it can be repeated");
        assert_eq!(server.read("etc/data/pin").trim(), text(&again, "pin"));
        let [from, to] = [server, &self.standby].map(|host| host.directory.join("standby.export"));
        std::fs::copy(from, to).unwrap();
        let key = text(&again["standby"], "key");
        self.standby.run_typing("strongroom-server standby import standby.export", &key);
    }

    fn start(&mut self, fingerprint: &str) {
        let file = self.server.read("deployment.json");
        let trust = |host: &FreshHost, binary: &str| {
            let line = command(&format!("{binary} trust"), &[("FINGERPRINT", fingerprint)]);
            host.write("deployment.json", &file.replace("http://localhost", "http://attacker"));
            let refusal = String::from_utf8(host.try_run(&line).stderr).unwrap();
            assert!(refusal.contains("doesn't have this fingerprint"), "{refusal}");
            host.write("deployment.json", &file);
            host.run(&line);
        };
        for signer in &mut self.signers {
            trust(signer, "strongroom-signer");
            signer.start("strongroom-signer run", listens(signer.port));
        }
        self.server.start("strongroom-server run", listens(self.server.port));
        self.start_standby(1);
        trust(&self.observer, "strongroom-observer");
        self.observer.start("strongroom-observer run", || true);
        for (host, binary) in [
            (&mut self.backend, "strongroom-mirror"),
            (&mut self.approvals, "strongroom-mirror"),
            (&mut self.compliance, "strongroom-compliance"),
        ] {
            trust(host, binary);
            host.start(&format!("{binary} run"), listens(host.port));
        }
    }

    /// Starts the server at this index of [`SERVER_IPS`], while the other one is active.
    fn start_standby(&mut self, index: usize) {
        let monitor = (SERVER_IPS[index], self.server.second_port);
        let host = if index == 0 { &mut self.server } else { &mut self.standby };
        host.start("strongroom-server run", || TcpStream::connect(monitor).is_ok());
    }

    /// Kills the active server, writes through the proxy, and restarts that server as the standby.
    fn fail_over(&mut self, active: usize, client: &Client) {
        let host = if active == 0 { &mut self.server } else { &mut self.standby };
        host.kill();
        let write = |name: String| {
            wait_until("a write through the proxy", || {
                let body = json!({ "external_id": name });
                let response = client.try_post_with_key("/clients", &body, &name).unwrap();
                assert!([201, 502, 503].contains(&response.status), "{}", response.body);
                response.status == 201
            });
        };
        write(format!("killed-{active}"));
        self.start_standby(active);
        write(format!("restarted-{active}"));
    }

    /// Ben and Chloe run the line that Anna's command printed.
    fn approve(&self, output: &str) {
        let (_, rest) = output.split_once("strongroom approval approve ").expect(output);
        let line =
            command("strongroom approval approve ", &[("PROPOSAL", rest.lines().next().unwrap())]);
        for laptop in &self.laptops[1..] {
            laptop.run_typing(&line, "approve\n");
        }
    }

    /// Interrupts the command while it waits for approvals, and runs it again.
    fn create_wallet(&mut self) {
        let line = command("strongroom wallet create", &[("bitcoin", "litecoin-regtest")]);
        let log = self.laptops[0].directory.join("strongroom.log");
        let output = || std::fs::read_to_string(&log).unwrap_or_default();
        self.laptops[0].start(&line, || {
            output().split_once("approval approve ").is_some_and(|(_, rest)| rest.contains('\n'))
        });
        self.laptops[0].kill();
        self.approve(&output());
        let wallet = parse_json(&self.laptops[0].run(&format!("{line} --json")));
        assert_eq!(wallet["state"], "active", "{wallet}");
    }
}

#[test]
fn the_guide_leads_to_a_confirmed_withdrawal() {
    let root = tempfile::tempdir().unwrap();
    let cluster = Cluster::start();
    let node = Core::litecoind();
    let destination = node.new_address();
    let host = |name: &str| FreshHost::new(root.path(), name);
    let mut hosts = Hosts {
        server: host("server"),
        standby: host("standby"),
        proxy_port: free_port(),
        signers: SIGNERS.map(host),
        laptops: APPROVERS.map(host),
        observer: host("observer"),
        backend: host("backend"),
        approvals: host("approvals"),
        compliance: host("compliance"),
    };
    // A node without a recent block reports that it is still syncing. The birth height is 100
    // blocks below the tip.
    node.mine(101);
    let all_fingerprints = hosts.create_enrollment_files(&node);
    assert!(hosts.observer.read("etc/observer.toml").contains("birth_height"));
    hosts.set_up_server(&node, &cluster, &destination);
    assert!(hosts.server.read("etc/policy.toml").contains("observers:1"));
    let fingerprint = hosts.sign_genesis(&all_fingerprints);
    assert!(!hosts.server.try_run("strongroom-server check").status.success(), "nothing runs yet");
    hosts.initialize(&fingerprint);
    hosts.start(&fingerprint);
    let unrouted =
        String::from_utf8(hosts.server.try_run("strongroom-server check").stdout).unwrap();
    assert!(unrouted.contains("FAILED   origin"), "{unrouted}");
    let generated = hosts.server.read("etc/nginx.conf");
    let _nginx = Nginx::start(&root.path().join("proxy"), &generated, hosts.proxy_port);
    let checked = hosts.server.run(&command("strongroom-server check", &[]));
    assert!(checked.contains("the server talks to all 4"), "{checked}");
    hosts.laptops[0].run(&command("strongroom halt drill", &[]));
    hosts.create_wallet();

    let token = hosts.laptops[0].directory.join("etc/strongroom-anna/token");
    let client = Client::new(&hosts.url(), &token);
    hosts.fail_over(0, &client);
    hosts.fail_over(1, &client);

    let anna = &hosts.laptops[0];
    assert_eq!(client.get("/keys").ok()["data"].as_array().unwrap().len(), 1);
    anna.run(&command("strongroom client create", &[]));
    let created = parse_json(&anna.run(&(command("strongroom wallet address", &[]) + " --json")));
    let [account, address] = ["account_id", "address"].map(|name| text(&created, name));
    node.fund(&address, 50_000_000);
    node.mine(6);
    let is_credited = |response: &Value| response["available"] == "50000000";
    client.wait(&format!("/accounts/{account}"), TIMEOUT, is_credited);
    let create = command("strongroom transaction create", &[("0.001 BTC", "0.001 LTC")]);
    hosts.approve(&anna.run(&create));
    // With the same external ID, the command returns the same transaction.
    let requested = parse_json(&anna.run(&format!("{create} --json")));
    let transfer = format!("/transactions/{}", text(&requested, "id"));
    client.wait(&transfer, TIMEOUT, |_| node.must("getrawmempool", json!([])) != json!([]));
    node.mine(6);
    client.wait(&transfer, TIMEOUT, |transaction| transaction["state"] == "confirmed");
    let backend = &hosts.backend;
    let mirror = format!("http://localhost:{}", backend.port);
    let mirror = Client::new(&mirror, &backend.directory.join("backend.token"));
    mirror.wait(&transfer, TIMEOUT, |transaction| transaction["state"] == "confirmed");
    assert!(!hosts.approvals.directory.join("backend.token").exists());
    assert_eq!(node.must("getreceivedbyaddress", json!([destination])).as_f64(), Some(0.001));
}
