//! Key and signer changes through the CLI. Each refusal must name the error code, the signer or
//! user concerned, and the remedy.

use super::{ThresholdKey, add_signer, enroll_signer, start};
use serde_json::{Value, json};
use std::path::Path;
use strongroom_domain::Network;
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, User};
use strongroom_sandbox::journey::{CONFIRMED_DEPTH, TIMEOUT, text};

/// The output of a command: its JSON response (null if it printed none), and its error text.
struct CommandOutput {
    response: Value,
    stderr: String,
    succeeded: bool,
}

impl CommandOutput {
    fn proposal(&self) -> String {
        assert!(self.succeeded, "{}", self.stderr);
        let response = &self.response;
        // The response to a key change isn't an approval request, but names one.
        text(response, if response["object"] == "approval" { "id" } else { "proposal" })
    }

    /// Checks that the command failed and its error contains all these texts.
    fn assert_fails_with(&self, parts: &[&str]) {
        assert!(!self.succeeded, "{}", self.response);
        for part in parts {
            assert!(self.stderr.contains(part), "no {part} in {}", self.stderr);
        }
    }
}

fn run_cli(strongroom: &Deployment, user: &User, arguments: &[&str]) -> CommandOutput {
    run_cli_at(strongroom, &strongroom.staff.url, user, arguments)
}

fn run_cli_at(
    strongroom: &Deployment,
    server: &str,
    user: &User,
    arguments: &[&str],
) -> CommandOutput {
    let mut command = strongroom.staff.binaries.cli();
    command.args(arguments).args(["--json", "--config"]).arg(user.config(server));
    let output = command.output().unwrap();
    let printed = Some(&output.stdout).filter(|stdout| !stdout.is_empty());
    let response = printed.map_or(Value::Null, |json| serde_json::from_slice(json).unwrap());
    let stderr = String::from_utf8(output.stderr).unwrap();
    CommandOutput { response, stderr, succeeded: output.status.success() }
}

/// Runs a command as the initiator and approves its proposal.
fn agreed(strongroom: &Deployment, arguments: &[&str]) {
    let user = &strongroom.staff.institution.initiator;
    strongroom.staff.approve(&run_cli(strongroom, user, arguments).proposal());
}

/// Runs a command that changes the key's shares, approves it, and waits for the new epoch.
fn changed_by(strongroom: &Deployment, key: &ThresholdKey, arguments: &[&str]) {
    let before = key.epoch();
    agreed(strongroom, arguments);
    assert!(key.await_change() > before, "{arguments:?} came to nothing: {}", key.details());
}

/// Runs a command as the initiator. It must fail, with an error that contains all these texts.
fn refused(strongroom: &Deployment, arguments: &[&str], parts: &[&str]) {
    let user = &strongroom.staff.institution.initiator;
    run_cli(strongroom, user, arguments).assert_fails_with(parts);
}

#[test]
#[ignore = "slow"]
fn participants_are_changed_by_commands_with_clear_errors() {
    let (mut strongroom, payment, key) = start();
    let ids: Vec<String> = strongroom.signers.iter().map(|signer| signer.id.clone()).collect();
    let institution = strongroom.staff.institution.clone();

    changed_by(&strongroom, &key, &["key", "refresh", &key.id]);
    // Requests without the right role, for an unknown signer, and with a wrong state.
    let asks = ["key", "refresh", &key.id];
    run_cli(&strongroom, &institution.auditor, &asks).assert_fails_with(&["code role_missing"]);
    let unreachable = run_cli_at(&strongroom, "http://127.0.0.1:9", &institution.initiator, &asks);
    unreachable.assert_fails_with(&["http://127.0.0.1:9", "refused"]);
    refused(&strongroom, &["key", "reshare", &key.id, "--add", &ids[0]], &["code ", "signer-1"]);
    refused(&strongroom, &["key", "refresh", "not-a-key"], &["not-a-key"]);
    let stranger = uuid::Uuid::now_v7().to_string();
    refused(&strongroom, &["key", "reshare", &key.id, "--add", &stranger], &["code ", &stranger]);

    // Adds a new signer. A wrong enrollment file is tried before the right one.
    let new = add_signer(&mut strongroom);
    let joins = strongroom.signers[new].id.clone();
    let file = enrollment(&strongroom, new);
    let genesis = strongroom.signers[new].data.join("genesis").display().to_string();
    refused(&strongroom, &["signer", "enroll", &genesis], &[&genesis]);
    agreed(&strongroom, &["signer", "enroll", &file]);
    strongroom.staff.await_signer(&joins);
    changed_by(&strongroom, &key, &["key", "reshare", &key.id, "--add", &joins]);
    assert_eq!(key.participants().len(), 4);
    strongroom.signers[1].kill();
    refused(
        &strongroom,
        &["key", "reshare", &key.id, "--remove", &ids[1], "--add", &joins],
        &["code ceremony_plan", "signer-5"],
    );
    changed_by(&strongroom, &key, &["key", "reshare", &key.id, "--remove", &ids[1]]);
    strongroom.signers[1].start();
    changed_by(
        &strongroom,
        &key,
        &["key", "reshare", &key.id, "--remove", &joins, "--add", &ids[1]],
    );
    assert!(key.participants().contains(&ids[1]) && !key.participants().contains(&joins));
    strongroom.withdraw(&payment);

    // One signer is quarantined and released, and another retires.
    let why = ["signer", "quarantine", &ids[0], "--reason", "a drill"];
    refused(&strongroom, &why, &["code role_missing"]);
    assert!(run_cli(&strongroom, &institution.officer, &why).succeeded);
    refused(&strongroom, &["key", "refresh", &key.id], &["signer_quarantined", "signer-1"]);
    agreed(&strongroom, &["signer", "release", &ids[0]]);
    refused(&strongroom, &["signer", "release", &ids[0]], &["code "]);
    refused(&strongroom, &["signer", "retire", &ids[0]], &["code ", &key.id]);
    agreed(&strongroom, &["signer", "retire", &joins]);
    strongroom.staff.initiator().wait("/signers", TIMEOUT, |page| {
        let mut signers = page["data"].as_array().unwrap().iter();
        signers.any(|signer| signer["signer"] == joins.as_str() && signer["retired"] == true)
    });
    strongroom.withdraw(&payment);
    strongroom.audit_and_stop();
}

fn enrollment(strongroom: &Deployment, signer: usize) -> String {
    strongroom.signers[signer].enrollment_file().display().to_string()
}

/// Creates a Litecoin wallet with its own key. Returns the IDs of both.
fn wallet(strongroom: &Deployment, participants: &[&str]) -> (String, String) {
    let client = strongroom.staff.initiator();
    let request =
        json!({"protocol": "frost-secp256k1-tr/1", "threshold": 2, "participants": participants});
    let response = client.post("/keys", &request).ok();
    strongroom.staff.approve(&text(&response, "proposal"));
    let key = text(&response, "key");
    client.wait(&format!("/keys/{key}"), TIMEOUT, |key| key["state"] == "active");
    let request = json!({"network": Network::LITECOIN_REGTEST.name(), "key_id": key});
    (text(&client.post("/wallets", &request).ok(), "id"), key)
}

/// Writes a file that names the successor of each wallet, and returns its path.
fn plan(path: &Path, fee_account: &str, successors: &[(&str, &str)]) -> String {
    let entry = |(wallet, successor): &(&str, &str)| {
        format!(
            "[[rotation]]\nwallet = {wallet:?}\nsuccessor = {successor:?}\n\
             fee_account = {fee_account:?}\nmax_fee = \"0.005 LTC\"\n"
        )
    };
    std::fs::write(path, successors.iter().map(entry).collect::<String>()).unwrap();
    path.display().to_string()
}

#[test]
#[ignore = "slow"]
fn one_wallet_or_all_of_a_signer_are_rotated_by_commands() {
    let (mut strongroom, payment, key) = start();
    let new = enroll_signer(&mut strongroom);
    let ids: Vec<String> = strongroom.signers.iter().map(|signer| signer.id.clone()).collect();
    let old = payment.custody.wallet.clone();
    let account = payment.custody.account.clone();
    let initiator = strongroom.staff.institution.initiator.clone();
    // The retiring signer has shares of three wallets, but not of the fourth.
    let (second, second_key) = wallet(&strongroom, &[&ids[0], &ids[1], &ids[2]]);
    let (third, third_key) = wallet(&strongroom, &[&ids[0], &ids[1], &ids[2]]);
    let (safe, _) = wallet(&strongroom, &[&ids[1], &ids[2], &ids[new]]);

    let to_itself =
        ["wallet", "rotate", &second, "--successor", &second, "--fee-account", &account];
    refused(
        &strongroom,
        &[&to_itself[..], &["--max-fee", "0.005 LTC"]].concat(),
        &["rotation_invalid"],
    );
    let to_safe = ["wallet", "rotate", &second, "--successor", &safe, "--fee-account", &account];
    agreed(&strongroom, &[&to_safe[..], &["--max-fee", "0.005 LTC"]].concat());
    retired(&strongroom, &second_key);

    let path = strongroom.root.join("plan.toml");
    let short = plan(&path, &account, &[(&old, &safe)]);
    let rotate_all = ["wallet", "rotate-all", "--signer", &ids[0], "--plan", &short];
    let abbreviated = strongroom_domain::IdOrLabel::abbreviate(&third);
    refused(&strongroom, &rotate_all, &["must also contain", &abbreviated]);
    std::fs::write(&path, "[[rotation]]\n").unwrap();
    refused(&strongroom, &rotate_all, &[&short, "wallet"]);
    // A wallet that can't be rotated doesn't block the others. Repeating the command retries only
    // the failed one.
    let wrong = plan(&path, &account, &[(&third, &third), (&old, &safe)]);
    let output = run_cli(&strongroom, &initiator, &rotate_all);
    output.assert_fails_with(&["1 of 2 wallets"]);
    let response_for = |output: &CommandOutput, wallet: &str| {
        output
            .response
            .as_array()
            .unwrap()
            .iter()
            .find(|outcome| outcome["wallet_id"] == wallet)
            .unwrap()
            .clone()
    };
    assert!(text(&response_for(&output, &third), "error").contains("rotation_invalid"), "{wrong}");
    strongroom.staff.approve(&text(&response_for(&output, &old)["approval"], "id"));
    plan(&path, &account, &[(&third, &safe), (&old, &safe)]);
    let output = run_cli(&strongroom, &initiator, &rotate_all);
    assert!(
        output.succeeded && output.response.as_array().unwrap().len() == 1,
        "{}",
        output.stderr
    );
    strongroom.staff.approve(&text(&response_for(&output, &third)["approval"], "id"));
    retired(&strongroom, &third_key);
    retired(&strongroom, &key.id);
    let output = run_cli(&strongroom, &initiator, &rotate_all);
    assert_eq!(output.response, json!([]), "{}", output.stderr);

    // The audit tool shows the whole history.
    let log = strongroom.log_file().display().to_string();
    let (code, printed) = strongroom.staff.replay(&["explain", &format!("wallet-{old}"), &log]);
    assert_eq!(code, 0, "{printed}");
    for part in [safe.as_str(), "rotated the wallet", "fee", "retired", "approved"] {
        assert!(printed.contains(part), "no {part} in {printed}");
    }
    strongroom.audit_and_stop();
}

/// Mines blocks until a key is retired.
fn retired(strongroom: &Deployment, key: &str) {
    let client = strongroom.staff.initiator();
    client.wait(&format!("/keys/{key}"), TIMEOUT, |key| {
        strongroom.networks.mine(Network::LITECOIN_REGTEST, CONFIRMED_DEPTH);
        key["state"] == "retired"
    });
}
