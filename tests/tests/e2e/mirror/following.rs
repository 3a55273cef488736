//! Tests that mirrors (read replicas that verify the event log) keep following the log through
//! reorgs, restarts, new keys, and changes of its *witnesses*, the parties that cosign its
//! checkpoints.

use std::{collections::BTreeMap, fs};

use serde_json::{Value, json};
use strongroom_harness::prelude::*;
use strongroom_harness::witnesses::ExternalWitness;
use strongroom_sandbox::deployment::{Client, Deployment, Mirror, MirrorCredential, Networks};
use strongroom_sandbox::journey::{CONFIRMED_DEPTH, TIMEOUT, Withdrawal, text};

use super::{NETWORK, create_client, list, wait_until};
use crate::renewal::{propose_and_approve, renew_and_pin};

#[test]
#[ignore = "slow"]
fn mirrors_follow_the_log_through_reorgs_restarts_and_new_keys() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let payment = strongroom.prepare_withdrawal(NETWORK, 1).divided_by(10);
    let mut mirror = strongroom.start_mirror(|_| ());
    let downstream = start_downstream(&strongroom, &mirror);
    books_match_the_statements(&strongroom, &mut mirror, &payment);
    another_log_is_refused(&strongroom, &mut mirror);

    // The new checkpoints lack a majority of the witnesses that the stopped mirror knows.
    mirror.stop();
    let witness = ExternalWitness::start(&strongroom, "regulator.example/strongroom");
    strongroom.restart_server(renew_and_pin);
    let witnessing = json!({ "max_age_s": 600, "outside": [witness.enrollment] });
    strongroom.staff.change_users(&json!({ "change_witnesses": witnessing }));
    strongroom.staff.retire_signer(&strongroom.signers[3].id);
    strongroom.signers[3].kill();
    strongroom.signers[2].kill();
    create_client(&strongroom.staff.initiator()).ok();
    mirror.start();
    mirror.await_head();
    strongroom.signers[2].start();

    propose_and_approve(&strongroom);
    let client = text(&create_client(&mirror.client()).ok(), "id");
    downstream.client().wait(&format!("/clients/{client}"), TIMEOUT, |_| true);
    let policy = strongroom.staff.auditor().text("/log/policy");
    assert_eq!(downstream.client().text("/log/policy"), policy);
    assert_eq!(create_client(&downstream.client()).status, 403);
}

/// Starts a read-only mirror that follows `upstream` instead of the custody server.
fn start_downstream(strongroom: &Deployment, upstream: &Mirror) -> Mirror {
    let auditor = &strongroom.staff.institution.auditor;
    let as_auditor = ["--role", "auditor", "--user", &auditor.id];
    let token = upstream.issue_token("downstream", &as_auditor);
    let mut mirror = strongroom.configure_mirror(|setup| {
        setup.credential = MirrorCredential::AuditorToken;
        setup.server = upstream.url();
    });
    edit_config(&mirror, auditor.token_file.to_str().unwrap(), token.to_str().unwrap());
    mirror.start();
    mirror.token_file = mirror.issue_token("api", &as_auditor);
    mirror
}

fn edit_config(mirror: &Mirror, old: &str, new: &str) {
    let config = fs::read_to_string(mirror.config()).unwrap();
    assert!(config.contains(old), "{config}");
    fs::write(mirror.config(), config.replace(old, new)).unwrap();
}

/// An exchange's books, which it keeps from `posting.created` alone.
#[derive(Default)]
struct Books {
    cursor: String,
    /// The change of the balance in each posting, by account.
    changes: BTreeMap<String, Vec<i128>>,
}

impl Books {
    fn catch_up(&mut self, mirror: &Mirror) {
        mirror.await_head();
        let api = mirror.client();
        loop {
            let path = format!("/events?type=posting.created&limit=2&cursor={}", self.cursor);
            let page = api.get(&path).ok();
            for posting in page["data"].as_array().unwrap().iter().map(|event| &event["data"]) {
                let [received, paid, fee] =
                    ["received", "paid", "fee"].map(|at| amount(posting, at));
                let changes = self.changes.entry(text(posting, "account_id")).or_default();
                changes.push(received - paid - fee);
            }
            self.cursor = text(&page, "next_cursor");
            if page["has_more"] == false {
                return;
            }
        }
    }

    fn assert_match(&self, api: &Client) {
        for (account, changes) in &self.changes {
            let statement = api.get(&format!("/accounts/{account}/statement")).ok();
            assert_eq!(statement["data"].as_array().unwrap().len(), changes.len(), "{statement}");
            assert_eq!(amount(&statement, "closing"), changes.iter().sum::<i128>(), "{statement}");
        }
    }
}

fn amount(object: &Value, field: &str) -> i128 {
    text(object, field).parse().unwrap()
}

fn books_match_the_statements(strongroom: &Deployment, mirror: &mut Mirror, payment: &Withdrawal) {
    let staff = &strongroom.staff;
    let mut books = Books::default();
    strongroom.withdraw(payment);
    books.catch_up(mirror);
    let victim = staff.open_another_account(&payment.custody);
    let txid = strongroom.networks.utxo(NETWORK).fund(&victim.address, 70_000_000);
    strongroom.networks.mine(NETWORK, CONFIRMED_DEPTH);
    staff.await_available(&victim.account, 70_000_000);
    books.catch_up(mirror);

    mirror.kill();
    strongroom.networks.litecoin.reorg_away(&txid);
    staff.await_available(&victim.account, 0);
    mirror.start();
    assert!(replayed(mirror) > 0, "a killed mirror replays the entries after its snapshot");
    books.catch_up(mirror);

    mirror.stop();
    strongroom.deposit(&victim, 30_000_000);
    mirror.start();
    assert_eq!(replayed(mirror), 0, "a stopped mirror starts from its snapshot");
    books.catch_up(mirror);

    assert_eq!(books.changes[&victim.account], [70_000_000, -70_000_000, 30_000_000]);
    books.assert_match(&mirror.client());
    books.assert_match(&staff.initiator());
    assert_eq!(list(&mirror.client(), "/events"), list(&staff.initiator(), "/events"));
}

/// Returns how many entries the mirror replayed at its last start.
fn replayed(mirror: &Mirror) -> u64 {
    let output = mirror.output();
    let line = output.lines().rfind(|line| line.contains("opened the log")).unwrap();
    let (_, rest) = line.split_once("replayed").unwrap();
    rest.split(|c: char| !c.is_ascii_digit())
        .find(|digits| !digits.is_empty())
        .unwrap()
        .parse()
        .unwrap()
}

fn another_log_is_refused(strongroom: &Deployment, mirror: &mut Mirror) {
    let (genesis, other) = (&strongroom.staff.institution.genesis, "ab".repeat(32));
    // A data directory belongs to one log.
    mirror.stop();
    edit_config(mirror, genesis, &other);
    let output = mirror.command(&["run"]).output().unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && errors.contains("another log"), "{errors}");
    edit_config(mirror, &other, genesis);
    mirror.start();

    // A new mirror keeps waiting for its own log, and serves nothing meanwhile.
    let mut stranger = strongroom.configure_mirror(|setup| {
        setup.credential = MirrorCredential::AuditorToken;
        setup.genesis = other;
    });
    stranger.launch();
    wait_until("the mirror reports the other log", || stranger.output().contains(genesis));
    let api = Client::new(&stranger.url(), &strongroom.staff.institution.auditor.token_file);
    assert_eq!(api.get("/clients").status, 503);
}
