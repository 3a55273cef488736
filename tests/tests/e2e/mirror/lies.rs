//! A compromised custody server lies to a *mirror*, a read replica that verifies the event log. The
//! mirror must never pass a lie on.
//!
//! The *liar* is a proxy between the two, which alters the server's responses according to the
//! current `Lie`. A mirror serves only entries that enough *witnesses* have cosigned. It is *stale*
//! while it can't prove that it has them all, and *halts* if the log forks.

use std::{
    fs,
    time::{Duration, Instant, SystemTime},
};

use serde_json::{Value, json};
use strongroom_api_types::responses::MirrorState;
use strongroom_domain::Date;
use strongroom_harness::prelude::*;
use strongroom_harness::reasons::has_code;
use strongroom_sandbox::{
    deployment::{Client, Deployment, Lie, Mirror, Networks},
    journey::{CustodyAccount, TIMEOUT, amounts},
};

use super::{NETWORK, assert_problem, create_client, list};

const MAX_STALENESS_S: u64 = 10;

#[test]
fn a_mirror_passes_on_no_lie() {
    let strongroom = Deployment::temporary(Networks::without_bitcoin());
    let destination = strongroom.allowlisted_address(NETWORK);
    let custody = strongroom.funded_wallet(NETWORK, 1);
    let mut mirror = strongroom.start_mirror(|setup| {
        setup.has_liar = true;
        setup.max_staleness_s = Some(MAX_STALENESS_S);
    });
    an_idle_log_is_never_stale(&mirror);
    false_responses_leave_the_outcome_unknown(&mirror, &custody);
    await_alert(&mirror, "response_contradicted", "/addresses");
    let payment = custody.withdrawal(&destination, 1_000_000);
    only_a_logged_refusal_is_passed_on(&mirror, &|| strongroom.staff.request(&payment));
    await_alert(&mirror, "response_contradicted", "/transactions");
    await_alert(&mirror, "order_contradicted", "");
    the_server_cannot_alter_a_signed_order(&mirror, &strongroom.staff.request(&payment));
    false_entries_are_not_published(&strongroom, &mirror, &custody);
    await_alert(&mirror, "served_entries_false", "");
    a_frozen_feed_makes_the_mirror_stale(&mirror);
    unwitnessed_entries_are_not_published(&strongroom, &mirror);
    a_fork_halts_the_mirror_for_good(&strongroom, &mut mirror);
}

/// Waits for an alert with this code, and for one that names `path`.
fn await_alert(mirror: &Mirror, code: &str, path: &str) {
    let is_open = |alerts: &Value| has_code(alerts, code) && alerts.to_string().contains(path);
    mirror.client().wait("/alerts", TIMEOUT, is_open);
}

fn position(mirror: &Mirror) -> u64 {
    mirror.status().log_position
}

fn an_idle_log_is_never_stale(mirror: &Mirror) {
    let head = mirror.await_head();
    let started = Instant::now();
    while started.elapsed().as_secs() < MAX_STALENESS_S + 3 {
        let status = mirror.status();
        assert_eq!(status.state, MirrorState::Current, "{status:?}");
        std::thread::sleep(Duration::from_millis(250));
    }
    assert_eq!(position(mirror), head, "renewing the cosignatures must take no entry");
}

fn false_responses_leave_the_outcome_unknown(mirror: &Mirror, custody: &CustodyAccount) {
    let api = mirror.client();
    mirror.liar().tell(Lie::Client);
    assert_problem(&create_client(&api), 503, "outcome_unknown");
    mirror.liar().tell(Lie::None);
    let request = json!({ "client_id": create_client(&api).ok()["id"] });
    let path = format!("/wallets/{}/addresses", custody.wallet);
    for lie in [Lie::Address, Lie::ForeignAddress] {
        mirror.liar().tell(lie);
        let response = api.post(&path, &request);
        assert_problem(&response, 503, "outcome_unknown");
        assert_eq!(response.body["reason_code"], "write_contradicted", "{lie:?}");
    }
    mirror.liar().tell(Lie::None);
    assert_eq!(api.post(&path, &request).ok()["client_id"], request["client_id"]);
}

fn only_a_logged_refusal_is_passed_on(mirror: &Mirror, new_order: &dyn Fn() -> Value) {
    let api = mirror.client();
    let today = Date::from_timestamp(SystemTime::now().into());
    let order = |date: Date, amount: &str| {
        let mut order = new_order();
        (order["order_date"], order["amount"]) = (json!(date), json!(amount));
        order
    };
    let assert_refused = |order: &Value, status, code, is_blocked: bool| {
        let response = api.post("/transactions", order);
        assert_problem(&response, status, code);
        assert_eq!(response.body["blocked"] == true, is_blocked, "{response:?}");
    };
    let dust = order(today, "1");
    assert_refused(&dust, 422, "amount_dust", true);
    mirror.liar().tell(Lie::Refusal);
    assert_refused(&dust, 422, "amount_dust", true);
    assert_refused(&order(today.plus(9), "1000000"), 422, "id_date", false);
    let payable = order(today, "1000000");
    assert_refused(&payable, 503, "outcome_unknown", false);
    assert_eq!(api.post("/transactions", &payable).ok()["state"], "pending_approval");
    mirror.liar().tell(Lie::Decoy);
    // The first decoy is canceled, and the second is blocked.
    for amount in ["1000000", "1"] {
        assert_refused(&order(today, amount), 422, "external_id_conflict", false);
    }
    mirror.liar().tell(Lie::None);
}

fn the_server_cannot_alter_a_signed_order(mirror: &Mirror, order: &Value) {
    let api = mirror.client();
    mirror.liar().tell(Lie::AlteredOrder);
    assert_problem(&api.post("/transactions", order), 503, "outcome_unknown");
    mirror.liar().tell(Lie::None);
    // The altered order left no record, or this one would conflict with it.
    assert_eq!(api.post("/transactions", order).ok()["state"], "pending_approval");
}

fn false_entries_are_not_published(
    strongroom: &Deployment,
    mirror: &Mirror,
    custody: &CustodyAccount,
) {
    let server = strongroom.staff.initiator();
    let postings = || list(&mirror.client(), "/postings");
    for lie in [Lie::Amount, Lie::HiddenEntry, Lie::InventedEntry] {
        let before = mirror.await_head();
        mirror.liar().tell(lie);
        if lie == Lie::Amount {
            strongroom.deposit(custody, amounts(NETWORK).0);
        } else {
            for _ in 0..2 {
                create_client(&server).ok();
            }
        }
        mirror.client().wait("/mirror", TIMEOUT, |status| status["problem"].is_string());
        assert_eq!(position(mirror), before, "{lie:?}");
        mirror.liar().tell(Lie::None);
        mirror.await_head();
        mirror.client().wait("/mirror", TIMEOUT, |status| status["problem"].is_null());
        assert_eq!(postings(), list(&server, "/postings"), "{lie:?}");
    }
    assert!(list(&mirror.client(), "/clients?external_id=invented").is_empty());
}

fn a_frozen_feed_makes_the_mirror_stale(mirror: &Mirror) {
    let api = mirror.client();
    mirror.liar().tell(Lie::Frozen);
    mirror.await_state(MirrorState::Stale);
    assert_problem(&api.get("/deposits"), 503, "mirror_stale");
    let forwarded = mirror.liar().subscribe();
    assert_problem(&create_client(&api), 503, "mirror_stale");
    assert_eq!(forwarded.try_recv().ok(), None);
    assert_eq!(mirror.monitor("/readyz"), None);
    assert!(mirror.monitor("/metrics").unwrap().contains("\nstrongroom_mirror_stale 1\n"));
    api.wait("/alerts", TIMEOUT, |alerts| has_code(alerts, "mirror_stale"));

    mirror.liar().tell(Lie::None);
    mirror.await_state(MirrorState::Current);
    api.wait("/alerts", TIMEOUT, |alerts| !has_code(alerts, "mirror_stale"));
    create_client(&api).ok();
    assert!(mirror.monitor("/readyz").is_some());
}

fn unwitnessed_entries_are_not_published(strongroom: &Deployment, mirror: &Mirror) {
    let api = mirror.client();
    let before = mirror.await_head();
    strongroom.signal_signers("STOP");
    let request = json!({ "external_id": "unwitnessed" });
    let response = api.post("/clients", &request);
    assert_problem(&response, 503, "outcome_unknown");
    let path = "/clients?external_id=unwitnessed";
    assert_eq!(list(&strongroom.staff.initiator(), path).len(), 1);
    assert_eq!(position(mirror), before);
    strongroom.signal_signers("CONT");
    api.wait(path, TIMEOUT, |clients| clients["data"][0].is_object());
}

fn a_fork_halts_the_mirror_for_good(strongroom: &Deployment, mirror: &mut Mirror) {
    let api = mirror.client();
    let before = mirror.await_head();
    let posting = list(&api, "/postings")[0]["log_position"].clone();
    mirror.liar().tell(Lie::Fork);
    mirror.await_state(MirrorState::Halted);
    api.wait("/alerts", TIMEOUT, |alerts| has_code(alerts, "mirror_halted"));

    // Neither an honest server nor a restart ends the halt.
    mirror.liar().tell(Lie::None);
    create_client(&strongroom.staff.initiator()).ok();
    mirror.kill();
    mirror.start();
    assert_problem(&api.get("/deposits"), 503, "mirror_halted");
    assert_problem(&create_client(&api), 503, "mirror_halted");
    a_receipt_verifies(strongroom, mirror, &posting);
    assert_eq!(position(mirror), before);
}

fn a_receipt_verifies(strongroom: &Deployment, mirror: &Mirror, position: &Value) {
    let auditor = &strongroom.staff.institution.auditor.id;
    let token = mirror.issue_token("auditor", &["--role", "auditor", "--user", auditor]);
    let api = Client::new(&mirror.url(), &token);
    let save = |name: &str, route: &str| {
        let file = strongroom.root.join(name);
        fs::write(&file, api.text(route)).unwrap();
        file.display().to_string()
    };
    let receipt = save("posting.receipt", &format!("/receipts/{position}"));
    let policy = save("witnesses.policy", "/log/policy");
    let (code, report) = strongroom.staff.replay(&["receipt", &receipt, "--policy", &policy]);
    assert_eq!(code, 0, "{report}");
}
