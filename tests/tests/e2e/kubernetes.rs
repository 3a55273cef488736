//! The Helm chart on a real one-node Kubernetes (`packaging/helm/test-cluster`), with the real
//! images. Signers, chain nodes and PostgreSQL run outside the cluster, as in production.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use strongroom_domain::Network;
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Client, Deployment, Networks, Staff};
use strongroom_sandbox::installed::repository_file;
use strongroom_sandbox::journey::{
    TIMEOUT, Withdrawal, new_idempotency_key, text, unowned_address,
};
use strongroom_sandbox::timeouts::wait_for;
use strongroom_secrets::read_secret;
use strongroom_store::Password;
use strongroom_store_testkit::postgres::Cluster;

const NETWORK: Network = Network::LITECOIN_REGTEST;
const SERVICES: [&str; 4] = ["server", "compliance", "observer", "mirror"];
/// The address at which pods reach the test's own processes, and the ingress controller.
const NODE: &str = "10.77.0.1";
const HOSTS: [&str; 3] = ["custody.test", "compliance.test", "mirror.test"];
const SERVERS: [&str; 2] = ["test-server-0", "test-server-1"];
/// How many withdrawals are acknowledged before, between and after the failovers.
const WITHDRAWALS_PER_PHASE: usize = 3;

#[test]
#[ignore = "needs helm"]
fn the_chart_pays_each_withdrawal_once_while_active_pods_are_deleted() {
    if std::env::var_os("STRONGROOM_CLUSTER").is_none() {
        return run_again_beside_a_cluster();
    }
    let _diagnosis = PodLogs;
    let postgres = Cluster::start();
    let location = postgres.database();
    let database = admit_pods(&postgres, &location);
    let mut strongroom =
        Deployment::temporary_with_new_genesis(Networks::without_bitcoin(), Some(&location));
    only_a_mounted_secret_may_be_read_by_a_group(&strongroom.root);
    let values = prepare_release(&mut strongroom, &postgres, &database);
    strongroom.server.stop();
    let chart = repository_file("packaging/helm/strongroom");
    run(Command::new("helm").args(["install", "test"]).arg(chart).arg("--values").arg(values));
    strongroom.staff.url = service_url("server");
    for service in ["compliance", "observer", "mirror"] {
        wait_for(service, || is_ready(&format!("test-{service}-0")).then_some(()));
    }
    let staff = &strongroom.staff;
    staff.auditor().wait("/log/head", TIMEOUT, |_| true);

    // Only the compliance server can record a list, and only the observer can release a deposit.
    kubectl(
        "exec test-compliance-0 -- strongroom-compliance sanctions import own \
             /etc/strongroom/own.csv --config /etc/strongroom/compliance.toml",
    );
    staff.require_sanctions_list("own");
    staff.auditor().wait("/lists", TIMEOUT, |lists| lists["data"][0].is_object());
    let payment = strongroom.prepare_withdrawal(NETWORK, 3).divided_by(100);
    let first = strongroom.withdraw(&payment).transaction.id.to_string();

    let mut acknowledged = withdraw_during_failovers(staff, &payment);
    acknowledged.push((first, payment.amount));
    // Their volumes are mounted again, with data in them.
    kubectl("delete pod test-compliance-0 test-observer-0 test-mirror-0");
    assert_paid_once(&strongroom, &payment, &acknowledged);
    strongroom.deposit(&payment.custody, payment.amount);
    wait_for("the compliance server", || is_ready("test-compliance-0").then_some(()));
    let mirror = mirror_client(&strongroom.root);
    for (transfer, _) in &acknowledged {
        mirror.wait(&format!("/transactions/{transfer}"), TIMEOUT, |it| it["state"] == "confirmed");
    }
    assert!(kubectl("logs test-mirror-0").contains(r#""route":"/api/v1/transactions/{id}""#));
    let genesis = &staff.institution.genesis;
    let (code, report) = staff.replay(&["verify", &location, "--genesis", genesis]);
    assert_eq!(code, 0, "{report}");
    println!("{} withdrawals were paid once each\n{}", acknowledged.len(), kubectl("get pods"));
    strongroom.stop();
}

/// Runs the current test in a new process, inside the namespaces of a new cluster.
fn run_again_beside_a_cluster() {
    let status = Command::new(repository_file("packaging/helm/test-cluster"))
        .arg(std::env::current_exe().unwrap())
        .args(["--ignored", "--nocapture", "--exact", std::thread::current().name().unwrap()])
        .status();
    assert!(status.unwrap().success(), "the test failed in the cluster: see its output above");
}

/// Prints the pods' states and output if the test fails.
struct PodLogs;

impl Drop for PodLogs {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let script = "kubectl get pods; kubectl events --types Warning; \
                kubectl logs -l app.kubernetes.io/instance=test --all-containers --prefix --tail 20";
            drop(Command::new("sh").args(["-c", script]).status());
        }
    }
}

fn run(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn kubectl(arguments: &str) -> String {
    run(Command::new("kubectl").args(arguments.split_whitespace()))
}

fn is_ready(pod: &str) -> bool {
    let ready = "jsonpath={.status.containerStatuses[0].ready}";
    kubectl(&format!("get pod {pod} --ignore-not-found -o {ready}")) == "true"
}

/// Returns the URL of a Service's cluster IP, which kube-proxy routes.
fn service_url(service: &str) -> String {
    let address = "jsonpath=http://{.spec.clusterIP}:{.spec.ports[0].port}";
    kubectl(&format!("get service test-{service} -o {address}"))
}

/// Checks both readers of secret files against each way in which a file can differ from a Secret's.
fn only_a_mounted_secret_may_be_read_by_a_group(root: &Path) {
    let [writable, mounted] = ["writable", "mounted"].map(|name| root.join(name));
    fs::create_dir(&writable).unwrap();
    fs::create_dir(&mounted).unwrap();
    run(Command::new("mount").args(["-t", "tmpfs", "tmpfs"]).arg(&writable));
    run(Command::new("mount").args(["-o", "bind,ro"]).args([&writable, &mounted]));
    let file = writable.join("secret");
    fs::write(&file, "secret").unwrap();
    let accepted = |directory: &Path| {
        let path = directory.join("secret");
        [read_secret(&path).is_ok(), Password::read(&path).is_ok()]
    };
    for (user, group, mode, is_accepted) in [
        (1, 0, 0o640, false),
        (0, 1, 0o640, false),
        (0, 0, 0o644, false),
        (0, 0, 0o660, false),
        (0, 0, 0o440, true),
        (0, 0, 0o640, true),
    ] {
        chown(&file, Some(user), Some(group)).unwrap();
        fs::set_permissions(&file, Permissions::from_mode(mode)).unwrap();
        assert_eq!(accepted(&mounted), [is_accepted; 2], "{user}:{group} {mode:o}");
    }
    assert_eq!(accepted(&writable), [false; 2]);
    run(Command::new("setfacl").args(["-m", "u:1:r"]).arg(&file));
    assert_eq!(accepted(&mounted), [false; 2]);
    run(Command::new("umount").args([&mounted, &writable]));
}

/// Makes PostgreSQL accept passwords from pods, and returns the URL at which they reach `location`.
fn admit_pods(postgres: &Cluster, location: &str) -> String {
    postgres.sql("postgres", "ALTER SYSTEM SET listen_addresses = '*'");
    let rules = "local all all trust\nhost all all 10.78.0.0/24 scram-sha-256\n";
    fs::write(postgres.data().join("pg_hba.conf"), rules).unwrap();
    postgres.kill();
    postgres.restart();
    format!("postgres://strongroom@{NODE}/{}", location.rsplit('/').next().unwrap())
}

/// Makes the images with `scripts/package`, and imports them into the node.
fn import_images(strongroom: &Deployment) {
    let images = strongroom.root.join("images");
    let server = PathBuf::from(strongroom.staff.binaries.server().get_program());
    run(Command::new(repository_file("scripts/package"))
        .arg("--images")
        .args([server.parent().unwrap(), images.as_path()])
        .args(SERVICES.map(|name| format!("strongroom-{name}"))));
    for image in fs::read_dir(images).unwrap() {
        let import = ["--namespace", "k8s.io", "images", "import"];
        run(Command::new("ctr").args(import).arg(image.unwrap().path()));
    }
}

/// Creates the Secrets that all services share, in a namespace that admits only restricted pods.
fn prepare_namespace(strongroom: &Deployment, postgres: &Cluster) {
    kubectl("label namespace default pod-security.kubernetes.io/enforce=restricted");
    let root = strongroom.root.display();
    let tls = rcgen::generate_simple_self_signed(HOSTS.map(String::from)).unwrap();
    let password = new_idempotency_key();
    let roles = "strongroom_sequencer, strongroom_reader";
    let login = format!("CREATE ROLE strongroom LOGIN PASSWORD '{password}' IN ROLE {roles}");
    postgres.sql("postgres", &login);
    fs::create_dir(strongroom.root.join("shared")).unwrap();
    for (name, content) in [
        ("tls.key", tls.signing_key.serialize_pem()),
        ("shared/ca.pem", tls.cert.pem()),
        ("shared/database.password", password),
        ("shared/cookie", fs::read_to_string(strongroom.networks.litecoin.cookie_file()).unwrap()),
        ("shared/own.csv", format!("address,reason\n{},an example\n", unowned_address(NETWORK))),
    ] {
        fs::write(strongroom.root.join(name), content).unwrap();
    }
    kubectl(&format!("create secret tls tls --cert {root}/shared/ca.pem --key {root}/tls.key"));
    kubectl(&format!("create secret generic shared --from-file {root}/shared"));
}

/// Enrolls the service accounts, creates the images and the Secrets, and returns the values file.
fn prepare_release(strongroom: &mut Deployment, postgres: &Cluster, database: &str) -> PathBuf {
    import_images(strongroom);
    prepare_namespace(strongroom, postgres);
    strongroom.enroll_observer("");
    let observer = fs::read_to_string(strongroom.observer().config()).unwrap();
    let observer: Value = toml::from_str(&observer).unwrap();
    let mirror = strongroom.configure_mirror(|_| ()).account.clone().unwrap();
    let compliance = strongroom.root.join("compliance");
    let compliance = strongroom.staff.enroll_service(&compliance, &["compliance"]);

    let server = fs::read_to_string(strongroom.server.config()).unwrap();
    let cookie = strongroom.networks.litecoin.cookie_file().display().to_string();
    let server = server.replace("127.0.0.1", NODE).replace(&cookie, "cookie");
    let tables = |first| &server[server.find(first).unwrap()..server.find("[controls]").unwrap()];
    let mut values = json!({
        "genesis": strongroom.staff.institution.genesis,
        "trustedProxies": ["10.77.0.1/32", "10.78.0.1/32"],
        "hostAliases": [{ "ip": NODE, "hostnames": HOSTS }],
        "env": [{ "name": "SSL_CERT_FILE", "value": "/etc/strongroom/ca.pem" }],
        "ingress": { "enabled": true, "tlsSecret": "tls" },
        "networkPolicy": { "enabled": true, "httpFrom": [{ "ipBlock": { "cidr": "10.76.0.0/14" } }] },
        "server": { "host": HOSTS[0], "database": database, "config": tables("[[signers]]") },
        "compliance": { "host": HOSTS[1], "serviceAccountId": compliance },
        "observer": { "serviceAccountId": observer["service_account"], "config": tables("[[nodes]]") },
        "mirror": { "host": HOSTS[2], "serviceAccountId": mirror.id, "config": "access_log = \"/dev/stderr\"" },
    });
    for name in SERVICES {
        let directory = format!("--from-file {}", strongroom.root.join(name).display());
        let server_keys = [
            "seal",
            "log-key.sealed",
            "log-key-ml-dsa-44.sealed",
            "server-key.sealed",
            "server.json",
        ];
        let keys = match name {
            "server" => server_keys.map(|file| format!("{directory}/data/{file}")).join(" "),
            _ => format!("{directory}/key"),
        };
        kubectl(&format!("create secret generic {name}-keys {keys}"));
        kubectl(&format!("create secret generic {name} {directory}/passphrase"));
        let service = &mut values[name];
        service["enabled"] = json!(true);
        service["image"] =
            json!(format!("localhost/strongroom-{name}:{}", env!("CARGO_PKG_VERSION")));
        service["keySecret"] = json!(format!("{name}-keys"));
        service["secrets"] = json!([name, "shared"]);
    }
    let file = strongroom.root.join("values.json");
    fs::write(&file, values.to_string()).unwrap();
    file
}

/// Requests and approves withdrawals through the Service, while each server in turn is deleted as
/// the active one. Returns the ID and the unique amount of each withdrawal.
fn withdraw_during_failovers(staff: &Staff, payment: &Withdrawal) -> Vec<(String, u128)> {
    let acknowledged = Mutex::new(Vec::new());
    let await_withdrawals = || {
        let count = || acknowledged.lock().unwrap().len();
        let enough = count() + WITHDRAWALS_PER_PHASE;
        wait_for("acknowledged withdrawals", || (count() >= enough).then_some(()));
    };
    std::thread::scope(|scope| {
        let operator = scope.spawn(|| {
            for _ in SERVERS {
                let (active, standby) = await_hot_standby();
                await_withdrawals();
                let deleted_at = Instant::now();
                kubectl(&format!("delete pod {active} --wait=false"));
                wait_for("the takeover", || is_ready(standby).then_some(()));
                println!("{standby} was ready {:.1?} after the deletion", deleted_at.elapsed());
                // Until then, the deleted pod can still be reported as ready.
                wait_for("the old pod's end", || (!is_ready(active)).then_some(()));
            }
            await_withdrawals();
        });
        let mut amount = payment.amount;
        while !operator.is_finished() {
            amount += 1;
            let transfer = withdraw_persistently(staff, &payment.with_amount(amount));
            acknowledged.lock().unwrap().push((transfer, amount));
            std::thread::sleep(Duration::from_secs(1));
        }
    });
    acknowledged.into_inner().unwrap()
}

/// Waits until one server is active and the other has caught up. Returns them in that order.
fn await_hot_standby() -> (&'static str, &'static str) {
    wait_for("a hot standby", || {
        let [first, second] = SERVERS;
        let (active, standby) = if is_ready(first) { (first, second) } else { (second, first) };
        let path = format!("/api/v1/namespaces/default/pods/{standby}:3009/proxy/metrics");
        let metrics = Command::new("kubectl").args(["get", "--raw", &path]).output().unwrap();
        let metrics = String::from_utf8_lossy(&metrics.stdout);
        metrics.contains("\nstrongroom_standby_entries_behind 0\n").then_some((active, standby))
    })
}

/// Requests and approves a withdrawal as a client should: it repeats each call, with the same
/// idempotency key, until a server responds. A refusal fails the test.
fn withdraw_persistently(staff: &Staff, payment: &Withdrawal) -> String {
    let post = |client: &Client, path: &str, body: &Value| {
        let key = new_idempotency_key();
        let send = || client.try_post_with_key(path, body, &key).ok();
        wait_for("a response", || send().filter(|response| response.status < 500)).ok()
    };
    let transfer = post(&staff.initiator(), "/transactions", &staff.request(payment));
    let path = format!("/approvals/{}", text(&transfer, "approval_id"));
    for approver in &staff.institution.approvers[..2] {
        let (client, key) = (staff.client(approver), approver.approval_key());
        let message = text(&client.wait(&format!("{path}/message"), TIMEOUT, |_| true), "message");
        let vote =
            json!({ "vote": "approve", "key": key.public_key(), "signature": key.sign(&message) });
        post(&client, &path, &vote);
    }
    text(&transfer, "id")
}

/// Mines until all withdrawals are confirmed, and compares them with the destination's outputs on
/// chain.
fn assert_paid_once(strongroom: &Deployment, payment: &Withdrawal, withdrawals: &[(String, u128)]) {
    let client = strongroom.staff.initiator();
    for (transfer, _) in withdrawals {
        client.wait(&format!("/transactions/{transfer}"), TIMEOUT, |transfer| {
            // Even if it isn't broadcast, it may be waiting for the change of one that is.
            let is_confirmed = transfer["state"] == "confirmed";
            if !is_confirmed {
                strongroom.networks.mine(NETWORK, 1);
                std::thread::sleep(Duration::from_secs(1));
            }
            is_confirmed
        });
    }
    let outputs = json!([0, 9_999_999, [payment.destination]]);
    let outputs = strongroom.networks.utxo(NETWORK).must("listunspent", outputs);
    let base_units = |output: &Value| {
        let coins = format!("{:.8}", output["amount"].as_f64().unwrap());
        coins.replace('.', "").parse::<u128>().unwrap()
    };
    let mut paid: Vec<_> = outputs.as_array().unwrap().iter().map(base_units).collect();
    let mut ordered: Vec<_> = withdrawals.iter().map(|(_, amount)| *amount).collect();
    paid.sort_unstable();
    ordered.sort_unstable();
    assert_eq!(paid, ordered);
}

/// Issues an API token as docs/operate/kubernetes.md describes, and returns a client of the
/// mirror's Service.
fn mirror_client(root: &Path) -> Client {
    wait_for("the mirror", || is_ready("test-mirror-0").then_some(()));
    let token = kubectl(
        "exec test-mirror-0 -- strongroom-mirror api-token create --role initiator \
                         --out - --config /etc/strongroom/mirror.toml",
    );
    let file = root.join("mirror.token");
    fs::write(&file, token).unwrap();
    Client::new(&service_url("mirror"), &file)
}
