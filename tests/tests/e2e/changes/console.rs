//! Changes of keys and signers by the command line. Each refusal must name the rule, the signer or
//! person it is about, and what would be right.

use super::House;
use serde_json::{Value, json};
use std::path::Path;
use strongroom_sandbox::deployment::Person;
use strongroom_sandbox::journey::{FINAL, TIMEOUT, text};

/// The output of a command: its JSON answers, and its error text.
struct CommandOutput {
    answers: Vec<Value>,
    complaint: String,
    went_well: bool,
}

impl CommandOutput {
    fn proposal(&self) -> String {
        assert!(self.went_well, "{}", self.complaint);
        text(&self.answers[0], "proposal")
    }

    /// Checks that the command failed and its error contains all these texts.
    fn complains(&self, parts: &[&str]) {
        assert!(!self.went_well, "{:?}", self.answers);
        for part in parts {
            assert!(self.complaint.contains(part), "no {part} in {}", self.complaint);
        }
    }
}

impl House {
    fn console(&self, person: &Person, arguments: &[&str]) -> CommandOutput {
        let url = self.strongroom.desk.url.clone();
        self.console_at(&url, person, arguments)
    }

    fn console_at(&self, server: &str, person: &Person, arguments: &[&str]) -> CommandOutput {
        let mut command = self.strongroom.desk.programs.cli();
        command.args(arguments).arg("--config").arg(person.config(server));
        let output = command.output().unwrap();
        let answers = serde_json::Deserializer::from_slice(&output.stdout).into_iter();
        let answers = answers.collect::<Result<_, _>>().unwrap();
        let complaint = String::from_utf8(output.stderr).unwrap();
        CommandOutput { answers, complaint, went_well: output.status.success() }
    }

    /// Runs a command as the initiator and approves its proposal.
    fn agreed(&self, arguments: &[&str]) {
        let person = self.strongroom.desk.institution.initiator.clone();
        self.strongroom.desk.approve(&self.console(&person, arguments).proposal());
    }

    /// Runs a command that changes the key's shares, approves it, and waits for the new epoch.
    fn changed_by(&self, arguments: &[&str]) {
        let before = self.epoch();
        self.agreed(arguments);
        assert!(self.changed() > before, "{arguments:?} came to nothing: {}", self.key());
    }

    /// Runs a command as the initiator. It must fail, with an error that contains all these texts.
    fn refused(&self, arguments: &[&str], parts: &[&str]) {
        let person = self.strongroom.desk.institution.initiator.clone();
        self.console(&person, arguments).complains(parts);
    }
}

#[test]
fn holders_are_changed_by_commands_with_clear_errors() {
    let mut house = House::furnished();
    let key = house.custody.key.clone();
    let ids: Vec<String> =
        house.strongroom.signers.iter().map(|signer| signer.id.clone()).collect();
    let institution = house.strongroom.desk.institution.clone();

    house.changed_by(&["key", "refresh", &key]);
    // Requests without the right role, for an unknown signer, and with a wrong state.
    let asks = ["key", "refresh", &key];
    house.console(&institution.auditor, &asks).complains(&["403"]);
    let nobody = house.console_at("http://127.0.0.1:9", &institution.initiator, &asks);
    nobody.complains(&["http://127.0.0.1:9", "refused"]);
    house.refused(&["key", "add", &key, "--signer", &ids[0]], &["rule ", &ids[0]]);
    house.refused(&["key", "refresh", "not-a-key"], &["not-a-key"]);
    let stranger = uuid::Uuid::now_v7().to_string();
    house.refused(&["key", "add", &key, "--signer", &stranger], &["rule ", &stranger]);

    // A signer is new. A wrong enrolment file is tried before the right one.
    let new = house.arrive(5);
    let joins = house.strongroom.signers[new].id.clone();
    let file = enrolment(&house, new);
    let genesis = house.strongroom.signers[new].data.join("genesis").display().to_string();
    house.refused(&["signer", "enrol", &genesis], &[&genesis]);
    house.agreed(&["signer", "enrol", &file]);
    house.reached(new);
    house.changed_by(&["key", "add", &key, "--signer", &joins]);
    assert_eq!(house.holders().len(), 4);
    house.strongroom.signers[1].kill();
    house.refused(&["key", "replace", &key, "--old", &ids[1], "--new", &joins], &["rule ", &joins]);
    house.changed_by(&["key", "refresh", &key, "--without", &ids[1]]);
    house.strongroom.signers[1].start();
    house.changed_by(&["key", "replace", &key, "--old", &joins, "--new", &ids[1]]);
    assert!(house.holders().contains(&ids[1]) && !house.holders().contains(&joins));
    house.pay();

    // One signer is quarantined and released, and another retires.
    let why = ["signer", "quarantine", &ids[0], "--reason", "a drill"];
    house.refused(&why, &["403"]);
    assert!(house.console(&institution.officer, &why).went_well);
    house.refused(&["key", "refresh", &key], &["signer-quarantined", &ids[0]]);
    house.agreed(&["signer", "release", &ids[0]]);
    house.refused(&["signer", "release", &ids[0]], &["rule "]);
    house.refused(&["signer", "retire", &ids[0]], &["rule ", &key]);
    house.agreed(&["signer", "retire", &joins]);
    house.strongroom.desk.initiator().wait("/signers", TIMEOUT, |page| {
        let mut signers = page["items"].as_array().unwrap().iter();
        signers.any(|signer| signer["signer"] == joins.as_str() && signer["retired"] == true)
    });
    house.pay();
    crate::spine::the_audit_agrees(&house.strongroom);
    house.strongroom.stop();
}

fn enrolment(house: &House, signer: usize) -> String {
    house.strongroom.signers[signer].card().display().to_string()
}

/// Creates a Litecoin wallet with a key of its own. Returns the ids of both.
fn wallet(house: &House, holders: &[&str]) -> (String, String) {
    let client = house.strongroom.desk.initiator();
    let request =
        json!({"protocol": "frost-secp256k1-tr/1", "threshold": 2, "participants": holders});
    let answer = client.post("/keys", &request).ok();
    house.strongroom.desk.approve(&text(&answer, "proposal"));
    let key = text(&answer, "key");
    client.wait(&format!("/keys/{key}"), TIMEOUT, |key| key["state"] == "active");
    let request = json!({"network": house.custody.network.name(), "key": key});
    (text(&client.post("/wallets", &request).ok(), "wallet"), key)
}

/// Writes a file that names the successor of each wallet, and returns its path.
fn plan(path: &Path, house: &House, successors: &[(&str, &str)]) -> String {
    let entry = |(wallet, successor): &(&str, &str)| {
        json!({"wallet": wallet, "successor": successor, "fees_from": house.custody.account,
            "fee_cap": "500000"})
    };
    let plan: Vec<Value> = successors.iter().map(entry).collect();
    std::fs::write(path, serde_json::to_vec(&plan).unwrap()).unwrap();
    path.display().to_string()
}

#[test]
fn one_wallet_or_all_of_a_signer_are_given_up_by_commands() {
    let mut house = House::furnished();
    let new = house.enrol(5);
    let ids: Vec<String> =
        house.strongroom.signers.iter().map(|signer| signer.id.clone()).collect();
    let old = house.custody.wallet.clone();
    let account = house.custody.account.clone();
    let initiator = house.strongroom.desk.institution.initiator.clone();
    // The retiring signer has shares of three wallets, but not of the fourth.
    let (second, second_key) = wallet(&house, &[&ids[0], &ids[1], &ids[2]]);
    let (third, third_key) = wallet(&house, &[&ids[0], &ids[1], &ids[2]]);
    let (safe, _) = wallet(&house, &[&ids[1], &ids[2], &ids[new]]);

    let to_itself = ["wallet", "rotate", &second, "--successor", &second, "--fees-from", &account];
    house.refused(&[&to_itself[..], &["--fee-cap", "500000"]].concat(), &["rotation-invalid"]);
    let to_safe = ["wallet", "rotate", &second, "--successor", &safe, "--fees-from", &account];
    house.agreed(&[&to_safe[..], &["--fee-cap", "500000"]].concat());
    retired(&house, &second_key);

    let path = house.strongroom.root.join("plan.json");
    let short = plan(&path, &house, &[(&old, &safe)]);
    let rotate_all = ["wallet", "rotate-all", "--signer", &ids[0], "--plan", &short];
    house.refused(&rotate_all, &["must also contain", &third]);
    std::fs::write(&path, "[{}]").unwrap();
    house.refused(&rotate_all, &[&short, "wallet"]);
    // A wallet that can't be given up doesn't keep the others from it. Repeating the command tries
    // only the failed one.
    let wrong = plan(&path, &house, &[(&third, &third), (&old, &safe)]);
    let output = house.console(&initiator, &rotate_all);
    output.complains(&["1 of 2 wallets"]);
    let answer_for = |output: &CommandOutput, wallet: &str| {
        output.answers.iter().find(|answer| answer["wallet"] == wallet).unwrap().clone()
    };
    assert!(
        text(&answer_for(&output, &third), "not_asked").contains("rotation-invalid"),
        "{wrong}"
    );
    house.strongroom.desk.approve(&text(&answer_for(&output, &old)["asked"], "proposal"));
    plan(&path, &house, &[(&third, &safe), (&old, &safe)]);
    let output = house.console(&initiator, &rotate_all);
    assert!(output.went_well && output.answers.len() == 1, "{}", output.complaint);
    house.strongroom.desk.approve(&text(&answer_for(&output, &third)["asked"], "proposal"));
    retired(&house, &third_key);
    retired(&house, &house.custody.key);
    let output = house.console(&initiator, &rotate_all);
    assert_eq!(output.answers, [json!({"wallets": []})], "{}", output.complaint);

    // The audit tool shows the whole history.
    let log = house.strongroom.log_file().display().to_string();
    let (code, told) = house.strongroom.desk.replay(&["explain", &format!("wallet-{old}"), &log]);
    assert_eq!(code, 0, "{told}");
    for part in [safe.as_str(), "gave the wallet up", "fee", "retired", "approved"] {
        assert!(told.contains(part), "no {part} in {told}");
    }
    crate::spine::the_audit_agrees(&house.strongroom);
    house.strongroom.stop();
}

/// Mines blocks until a key is retired.
fn retired(house: &House, key: &str) {
    let client = house.strongroom.desk.initiator();
    client.wait(&format!("/keys/{key}"), TIMEOUT, |key| {
        house.strongroom.networks.mine(house.custody.network, FINAL);
        key["state"] == "retired"
    });
}
