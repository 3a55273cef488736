//! Tests the operator's commands of a *mirror*, a read replica that verifies the event log:
//! `check`, `api-token` and `resume`. Also tests where a mirror sends personal data.
//!
//! A mirror *halts* if the log forks. `resume` ends the halt if it was spurious, or if the operator
//! accepts a quorum's rollback of the log. The *liar* is a test proxy between the mirror and the
//! custody server, which can fake a fork.

use serde_json::json;
use strongroom_api_types::responses::MirrorState;
use strongroom_domain::Network;
use strongroom_harness::compliance::ComplianceServer;
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Client, Deployment, Lie, Mirror, Networks};
use strongroom_sandbox::journey::{TIMEOUT, text};
use strongroom_sandbox::regtest::ports::free_port;

use crate::restored::{must, refused, restore, roll_back, roll_back_log, with_backup};

const NETWORK: Network = Network::LITECOIN_REGTEST;
const LISTED: &str = "0x000000000000000000000000000000000000dEaD";

fn create_client(mirror: &Mirror, external_id: &str) -> String {
    text(&mirror.client().post("/clients", &json!({ "external_id": external_id })).ok(), "id")
}

fn check_and_tokens_work_before_and_after_the_first_start(mirror: &mut Mirror) {
    let report = String::from_utf8(mirror.command(&["check"]).output().unwrap().stdout).unwrap();
    assert!(report.contains("ok       genesis"), "{report}");
    mirror.token_file = mirror.issue_token("api", &["--role", "initiator"]);
    mirror.start();
    let me = mirror.client().get("/me").ok();
    assert_eq!(me["user"], mirror.account.as_ref().unwrap().id);
    let report = must(&mut mirror.command(&["check"]));
    assert!(report.contains("ok       expiry"), "{report}");

    let second =
        Client::new(&mirror.url(), &mirror.issue_token("second", &["--role", "initiator"]));
    let id = text(&second.get("/me").ok(), "token");
    assert!(must(&mut mirror.command(&["api-token", "list"])).contains(&id));
    let rotated = mirror.directory.join("rotated.token");
    must(mirror.command(&["api-token", "rotate", &id]).arg("--out").arg(&rotated));
    assert_eq!(second.get("/me").status, 200);
    must(&mut mirror.command(&["api-token", "revoke", &id]));
    assert_eq!(second.get("/me").status, 401);
    assert_eq!(Client::new(&mirror.url(), &rotated).get("/me").ok()["user"], me["user"]);
    let out = mirror.directory.join("approver.token");
    refused(mirror.command(&["api-token", "create", "--role", "approver", "--out"]).arg(&out));
    assert!(!out.exists());

    let config = std::fs::read_to_string(mirror.config()).unwrap();
    let genesis = mirror.status().genesis;
    std::fs::write(mirror.config(), config.replace(&genesis, &"ab".repeat(32))).unwrap();
    assert!(refused(&mut mirror.command(&["check"])).contains("FAILED   genesis"));
    std::fs::write(mirror.config(), config).unwrap();
}

fn only_a_spurious_halt_is_resumed(mirror: &mut Mirror) {
    let size = mirror.await_head();
    mirror.liar().tell(Lie::Fork);
    mirror.await_state(MirrorState::Halted);
    assert!(refused(&mut mirror.command(&["check"])).contains("FAILED   halt"));
    assert!(refused(&mut mirror.command(&["resume"])).contains("stop the mirror"));
    mirror.stop();
    let error = refused(&mut mirror.command(&["resume", "--accept-rollback", "1"]));
    assert!(error.contains("stays halted"), "{error}");
    mirror.liar().tell(Lie::None);
    must(&mut mirror.command(&["resume"]));
    let [evidence] = &evidence(mirror)[..] else { panic!("one halt has ended") };
    assert!(evidence.join("halted").exists() && !evidence.join("log.jsonl").exists());
    mirror.start();
    assert!(mirror.await_head() >= size);
}

/// Returns the directories of the halts that have ended, oldest first.
fn evidence(mirror: &Mirror) -> Vec<std::path::PathBuf> {
    let entries = std::fs::read_dir(mirror.data.join("evidence")).unwrap();
    let mut paths: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    paths
}

/// Creates a client, and waits until the endpoint has its event. Returns both IDs.
fn announce_client(mirror: &Mirror, deliveries: &str, external_id: &str) -> (String, String) {
    let client = create_client(mirror, external_id);
    let events = mirror.client().get("/events?type=client.updated&limit=100").ok();
    let mut events = events["data"].as_array().unwrap().iter();
    let event = text(events.find(|event| event["data"]["id"] == client).unwrap(), "id");
    mirror.client().wait(deliveries, TIMEOUT, |list| list.to_string().contains(&event));
    (client, event)
}

fn a_rollback_is_resumed_once_accepted(strongroom: &mut Deployment, mirror: &mut Mirror) {
    // Nothing listens there, so the messages stay in the outbox.
    let url = format!("http://127.0.0.1:{}/", free_port());
    let endpoint = json!({ "url": url, "events": ["client.updated"] });
    let endpoint = text(&mirror.client().post("/webhook-endpoints", &endpoint).ok(), "id");
    let deliveries = format!("/webhook-endpoints/{endpoint}/deliveries");
    let (kept, _) = announce_client(mirror, &deliveries, "kept");
    with_backup(strongroom, "backup");
    let (abandoned, abandoned_event) = announce_client(mirror, &deliveries, "abandoned");
    strongroom.server.stop();
    restore(strongroom);
    let certificate = roll_back_log(strongroom);
    for signer in 0..strongroom.signers.len() {
        strongroom.signers[signer].stop();
        must(&mut roll_back(strongroom, signer, &certificate));
        strongroom.signers[signer].start();
    }
    strongroom.server.start();
    mirror.await_state(MirrorState::Halted);
    mirror.stop();

    let description = refused(&mut mirror.command(&["resume"]));
    assert!(description.contains("--accept-rollback 1"), "{description}");
    assert!(description.contains(&strongroom.staff.institution.approvers[0].id), "{description}");
    refused(&mut mirror.command(&["resume", "--accept-rollback", "2"]));
    must(&mut mirror.command(&["resume", "--accept-rollback", "1"]));
    let ended = evidence(mirror).pop().unwrap();
    let old_log = ended.join("log.jsonl");
    assert!(std::fs::read_to_string(&old_log).unwrap().contains("\"abandoned\""));
    let (code, report) = strongroom.staff.replay(&["verify", old_log.to_str().unwrap()]);
    assert_eq!(code, 0, "{report}");

    mirror.start();
    mirror.await_head();
    mirror.client().get(&format!("/clients/{kept}")).ok();
    assert_eq!(mirror.client().get(&format!("/clients/{abandoned}")).status, 404);
    announce_client(mirror, &deliveries, "later");
    assert!(!mirror.client().get(&deliveries).ok().to_string().contains(&abandoned_event));

    // What the worst moment for a crash leaves: the old log is deleted, and the new one is missing.
    mirror.stop();
    std::fs::copy(ended.join("halted"), mirror.data.join("halted")).unwrap();
    std::fs::remove_dir_all(mirror.data.join("snapshots")).unwrap();
    for name in ["read-model.db", "log.db"] {
        std::fs::remove_file(mirror.data.join(name)).unwrap();
    }
    must(&mut mirror.command(&["resume"]));
    mirror.start();
    mirror.await_head();
    announce_client(mirror, &deliveries, "last");
}

fn personal_data_reaches_only_the_compliance_server(strongroom: &Deployment, mirror: &mut Mirror) {
    let (client, other) = (create_client(mirror, "user-17"), create_client(mirror, "user-18"));
    let (identity, payees) =
        (format!("/clients/{client}/identity"), format!("/clients/{client}/payees"));
    let person = json!({ "names": ["Byron, Ada"], "country": "GB" });
    let posts = mirror.liar().subscribe();
    let reason = |api: &Client| api.post(&identity, &person).body["reason_code"].clone();
    assert_eq!(reason(&strongroom.staff.initiator()), "personal_data_not_accepted");
    assert_eq!(reason(&mirror.client()), "compliance_server_not_configured");

    let compliance = ComplianceServer::start(strongroom, "529900T8BM49AURSDO55", LISTED);
    mirror.stop();
    let config = std::fs::read_to_string(mirror.config()).unwrap();
    std::fs::write(mirror.config(), format!("compliance = {:?}\n{config}", compliance.console))
        .unwrap();
    mirror.start();
    mirror.await_head();
    assert!(must(&mut mirror.command(&["check"])).contains("ok       compliance"));
    let limited = mirror.issue_token("limited", &["--role", "initiator", "--client", &other]);
    assert_eq!(Client::new(&mirror.url(), &limited).post(&identity, &person).status, 404);
    let user = &strongroom.staff.institution.initiator.id;
    let foreign = mirror.issue_token("foreign", &["--role", "initiator", "--user", user]);
    assert_eq!(reason(&Client::new(&mirror.url(), &foreign)), "forwarding_requires_mirror_token");

    let stored = mirror.client().post(&identity, &person).ok();
    assert!(stored["record"].is_string() && stored["admitted"].is_boolean(), "{stored}");
    let replaced = mirror.client().post(&identity, &json!({ "names": ["Other, Name"] }));
    assert_eq!(replaced.refused(), "subject_invalid");
    let address = strongroom.networks.utxo(NETWORK).must("getnewaddress", json!([]));
    let payee = json!({ "network": NETWORK, "address": address, "own": true });
    assert!(mirror.client().post(&payees, &payee).ok()["record"].is_string());
    let seen = format!("{:?}{}", posts.try_iter().collect::<Vec<_>>(), mirror.output());
    assert!(!seen.contains("Byron") && !seen.contains("/payees"));
}

#[test]
#[ignore = "slow"]
fn an_operator_runs_a_mirror() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let mut mirror = strongroom.configure_mirror(|setup| {
        setup.has_liar = true;
        setup.allow_local_webhooks();
    });
    check_and_tokens_work_before_and_after_the_first_start(&mut mirror);
    only_a_spurious_halt_is_resumed(&mut mirror);
    personal_data_reaches_only_the_compliance_server(&strongroom, &mut mirror);
    a_rollback_is_resumed_once_accepted(&mut strongroom, &mut mirror);
    mirror.stop();
    strongroom.stop();
}
