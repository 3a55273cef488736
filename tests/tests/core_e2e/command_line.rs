//! An operator's day and an incident, through the CLI alone and by names only.

use std::{
    fs,
    io::{BufRead as _, BufReader, Read as _, Write as _},
    process::{Child, Command, Stdio},
    thread::sleep,
    time::{Duration, Instant},
};

use serde_json::Value;
use strongroom_domain::Network;
use strongroom_harness::prelude::*;
use strongroom_sandbox::{
    deployment::{Deployment, Networks, User},
    journey::{CONFIRMED_DEPTH, TIMEOUT},
};
use uuid::Uuid;

const NETWORK: Network = Network::LITECOIN_REGTEST;
const WALLET: &str = "Hot LTC";
const CLIENT: &str = "Aurora Capital";

/// One user's shell.
struct Shell<'a> {
    strongroom: &'a Deployment,
    user: &'a User,
}

impl<'a> Shell<'a> {
    fn initiator(strongroom: &'a Deployment) -> Self {
        Self { strongroom, user: &strongroom.staff.institution.initiator }
    }

    fn start(&self, arguments: &[&str]) -> Child {
        assert!(arguments.iter().all(|word| Uuid::parse_str(word).is_err()), "{arguments:?}");
        let staff = &self.strongroom.staff;
        let mut command = staff.binaries.cli();
        command.args(arguments).env("STRONGROOM_CONFIG", self.user.config(&staff.url));
        command.current_dir(&self.strongroom.root);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
    }

    /// Returns the exit code, standard output and standard error.
    fn type_into(&self, arguments: &[&str], typed: &str) -> (i32, String, String) {
        let mut child = self.start(arguments);
        child.stdin.take().unwrap().write_all(typed.as_bytes()).unwrap();
        let output = child.wait_with_output().unwrap();
        let [stdout, stderr] =
            [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        println!("$ strongroom {}\n{stdout}{stderr}", arguments.join(" "));
        assert!(!stdout.contains('\u{1b}'), "color in a pipe");
        (output.status.code().unwrap(), stdout, stderr)
    }

    fn run(&self, arguments: &[&str]) -> String {
        let (code, stdout, stderr) = self.type_into(arguments, "");
        assert_eq!(code, 0, "{arguments:?}: {stderr}");
        stdout
    }

    fn json(&self, arguments: &[&str]) -> Value {
        serde_json::from_str(&self.run(&[arguments, &["--json"]].concat())).unwrap()
    }

    fn exit_code(&self, arguments: &[&str]) -> i32 {
        self.type_into(arguments, "").0
    }

    /// Repeats a command until its output contains `expected`, and returns that output.
    fn await_text(&self, arguments: &[&str], expected: &str) -> String {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let printed = self.run(arguments);
            if printed.contains(expected) {
                return printed;
            }
            assert!(Instant::now() < deadline, "{arguments:?} never printed {expected}");
            sleep(Duration::from_millis(250));
        }
    }

    /// Has two approvers run the command that `printed` tells them to.
    fn follow_instructions(&self, printed: &str) {
        let (_, command) = printed.split_once("Approvers run: strongroom ").unwrap();
        let arguments: Vec<_> = command.lines().next().unwrap().split(' ').collect();
        for user in &self.strongroom.staff.institution.approvers[..2] {
            let (code, stdout, _) = Self { user, ..*self }.type_into(&arguments, "approve\n");
            assert_eq!(code, 0);
            assert!(stdout.contains("APPROVE the following"), "{stdout}");
        }
    }

    /// Runs a command that opens a proposal, and has two approvers approve it.
    fn enact(&self, arguments: &[&str]) -> String {
        let printed = self.run(arguments);
        self.follow_instructions(&printed);
        printed
    }

    /// Runs a command that waits for its approval, and returns all that it prints.
    fn approve_while_waiting(&self, arguments: &[&str]) -> String {
        let mut waiting = self.start(arguments);
        let mut stdout = BufReader::new(waiting.stdout.take().unwrap());
        let mut printed = String::new();
        while !printed.contains("Approvers run") {
            assert_ne!(
                stdout.read_line(&mut printed).unwrap(),
                0,
                "{:?}",
                waiting.wait_with_output()
            );
        }
        self.follow_instructions(&printed);
        stdout.read_to_string(&mut printed).unwrap();
        let output = waiting.wait_with_output().unwrap();
        assert!(output.status.success(), "{output:?}");
        printed + &String::from_utf8(output.stderr).unwrap()
    }

    /// Creates the wallet and the client, and deposits 2 LTC.
    fn fund_new_wallet(&self) {
        let create = ["wallet", "create", WALLET, "--network", NETWORK.name()];
        let printed = self.approve_while_waiting(&create);
        assert!(
            printed.contains("Wallet Hot LTC is active.") && printed.contains("0 of 2 approvals"),
            "{printed}"
        );
        self.run(&create);
        assert_eq!(
            self.json(&["wallet", "list"]).as_array().unwrap().len(),
            1,
            "it is safe to repeat"
        );

        self.run(&["client", "create", CLIENT]);
        let address = self.run(&["wallet", "address", WALLET, "--client", CLIENT]);
        self.strongroom.networks.utxo(NETWORK).fund(address.trim(), 200_000_000);
        self.strongroom.networks.mine(NETWORK, CONFIRMED_DEPTH);
        self.await_text(&["client", "show", CLIENT], "2 LTC");
    }

    fn allowlist_cold_desk(&self) {
        let address = self.strongroom.external_address(NETWORK);
        let policy = self.run(&["policy", "show"]);
        let entry = format!(
            "[[destination]]\nnetwork = \"{NETWORK}\"\naddress = \"{address}\"\nlabel = \"cold-desk\"\n"
        );
        fs::write(self.strongroom.root.join("policy.toml"), format!("{policy}\n{entry}")).unwrap();
        self.enact(&["policy", "propose", "policy.toml"]);
        self.await_text(&["policy", "show"], "cold-desk");
    }
}

fn withdraw<'a>(amount: &'a str, external_id: &'a str) -> Vec<&'a str> {
    let mut arguments = vec!["transaction", "create", amount, "--to", "cold-desk"];
    arguments.extend(["--wallet", WALLET, "--client", CLIENT, "--external-id", external_id]);
    arguments
}

/// Returns the word after `before`, without punctuation.
fn word_after<'a>(text: &'a str, before: &str) -> &'a str {
    let (_, rest) = text.split_once(before).unwrap();
    rest.split([' ', '\n', ',', '.', ':']).next().unwrap()
}

#[test]
#[ignore = "needs softhsm, litecoind, anvil"]
fn from_status_to_a_freeze_without_curl_or_a_uuid() {
    let strongroom = Deployment::temporary(Networks::without_bitcoin());
    let operator = Shell::initiator(&strongroom);
    let officer = Shell { user: &strongroom.staff.institution.officer, ..operator };
    operator.await_text(&["status"], "4 of 4 are active");
    operator.await_text(&["status"], "running");
    operator.await_text(&["status"], " up, 0 down");
    operator.fund_new_wallet();
    operator.allowlist_cold_desk();

    let payout = [withdraw("0.01 LTC", "payout-1"), vec!["--priority", "low"]].concat();
    let created = operator.run(&payout);
    assert!(operator.run(&payout).starts_with("Nothing was created"));
    assert_eq!(operator.exit_code(&withdraw("0.02 LTC", "payout-1")), 1);
    assert_eq!(operator.json(&["transaction", "list"]).as_array().unwrap().len(), 1);
    assert!(operator.run(&["status"]).contains("0 of 2 approvals"));
    assert!(operator.run(&["approval", "show", "payout-1"]).contains("cold-desk"));
    operator.follow_instructions(&created);

    operator.await_text(&["transaction", "list", "--open"], "broadcast");
    operator.run(&["transaction", "speed-up", word_after(&created, "withdrawal ")]);
    operator.await_text(&["transaction", "show", "payout-1"], "2: payment");
    operator.enact(&["transaction", "raise-max-fee", "payout-1", "0.009 LTC"]);

    // The incident: an approved withdrawal must not leave, and no new one may enter.
    let second = operator.run(&withdraw("0.02 LTC", "payout-2"));
    let freeze = ["freeze", "create", "--client", CLIENT, "--reason", "Account takeover"];
    assert_eq!(operator.exit_code(&freeze), 4);
    let frozen = officer.run(&freeze);
    assert_eq!(operator.exit_code(&withdraw("0.03 LTC", "payout-3")), 5);
    operator.follow_instructions(&second);
    let status = officer.run(&["status"]);
    assert!(status.contains("partly interrupted") && status.contains(CLIENT), "{status}");
    assert!(officer.run(&["client", "show", CLIENT]).contains("Account takeover"));
    officer.run(&["transaction", "stop", "payout-2", "--reason", "Not ordered"]);
    officer.enact(&["freeze", "lift", word_after(&frozen, "The freeze is ")]);
    officer.await_text(&["status"], "running");
    strongroom.networks.mine(NETWORK, CONFIRMED_DEPTH);
    operator.await_text(&["transaction", "list", "--state", "confirmed"], "payout-1");

    a_txid_leads_to_its_withdrawal(&operator);
    a_moved_label_captures_nothing(&operator, &officer);
    let refreshed = operator.approve_while_waiting(&["key", "refresh", WALLET, "--wait"]);
    assert!(refreshed.contains("epoch 2"), "{refreshed}");
    every_read_prints_text_and_json(&operator);
    the_hosts_commands_use_names(&strongroom);
    strongroom.audit();
}

/// This includes the txid that the fee bump replaced.
fn a_txid_leads_to_its_withdrawal(operator: &Shell<'_>) {
    let shown = operator.run(&["transaction", "show", "payout-1"]);
    let line = |with: &str| shown.lines().find(|line| line.contains(with)).unwrap().trim_end();
    assert_eq!(line("Approved by:").matches("approver-").count(), 2, "{shown}");
    assert!(line("Signed by:").contains("signer-"), "{shown}");
    for attempt in ["1: payment", "Txid:"] {
        let (_, txid) = line(attempt).rsplit_once(' ').unwrap();
        assert!(operator.run(&["transaction", "list", "--search", txid]).contains("payout-1"));
        assert!(operator.run(&["transaction", "show", txid]).contains("payout-1"));
    }
}

/// An attacker with the initiator's API token hands a client's label to their own client.
fn a_moved_label_captures_nothing(operator: &Shell<'_>, officer: &Shell<'_>) {
    operator.run(&["client", "create", "Pension Fund", "--external-id", "crm-17"]);
    assert_eq!(operator.exit_code(&["client", "create", "pension fund"]), 1);
    operator.run(&["client", "rename", "crm-17", "Closed"]);
    let mallory = r#"{"external_id": "mallory", "label": "Pension Fund"}"#;
    operator.run(&["api", "POST", "/clients", mallory]);
    let freeze = ["freeze", "create", "--client", "Pension Fund", "--reason", "Takeover"];
    let (code, _, error) = officer.type_into(&freeze, "");
    assert!(code == 1 && error.contains("crm-17") && error.contains("mallory"), "{error}");
    assert_eq!(operator.exit_code(&["wallet", "address", WALLET, "--client", "Pension Fund"]), 1);

    // The ledger would accept another client's order with the same external ID.
    let mut again = withdraw("0.01 LTC", "payout-1");
    again.iter_mut().filter(|word| **word == CLIENT).for_each(|word| *word = "crm-17");
    assert!(operator.type_into(&again, "").2.contains("another client"));
}

fn every_read_prints_text_and_json(operator: &Shell<'_>) {
    let account = CLIENT;
    let deposit = word_after(&operator.run(&["deposit", "list"]), "…").to_owned();
    for (arguments, expected) in [
        (&["wallet", "list"][..], "LTC"),
        (&["wallet", "show", WALLET], "signer-1"),
        (&["key", "list"], WALLET),
        (&["key", "show", WALLET], "signer-1"),
        (&["signer", "list"], "signer-4"),
        (&["client", "list"], CLIENT),
        (&["account", "show", account], CLIENT),
        (&["account", "statement", account], "payout-1"),
        (&["deposit", "show", &deposit], "2 LTC"),
        (&["approval", "list", "--all"], "initiator"),
        (&["freeze", "list", "--all"], CLIENT),
        (&["user", "list"], "approver-1"),
        (&["user", "show", "approver-1"], "Ed25519"),
        (&["governance", "show"], "Protocol version"),
        (&["report", "generate"], "transfers-are-approved"),
        (&["reserves", "status"], ""),
        (&["discrepancy", "list"], ""),
        (&["exposure"], "PER 24 HOURS"),
        (&["api", "GET", "/api/v1/me"], "initiator"),
        (&["status"], "ready"),
    ] {
        assert!(operator.run(arguments).contains(expected), "{arguments:?}");
        operator.json(arguments);
    }
}

/// The server and the signers are running meanwhile.
fn the_hosts_commands_use_names(strongroom: &Deployment) {
    let run = |mut command: Command, config: std::path::PathBuf, arguments: &[&str]| {
        let output = command.args(arguments).arg("--config").arg(config).output().unwrap();
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        println!("$ {}\n{printed}", arguments.join(" "));
        assert!(output.status.success(), "{printed}");
        printed
    };
    let binaries = &strongroom.staff.binaries;
    let server = |arguments: &[&str]| run(binaries.server(), strongroom.server.config(), arguments);
    let checked = server(&["check"]);
    for name in ["signer signer-1", WALLET, "signed by officer"] {
        assert!(checked.contains(name), "{name}");
    }
    assert!(checked.split([' ', ':']).all(|word| Uuid::parse_str(word).is_err()), "{checked}");
    assert!(server(&["rescan", NETWORK.name(), "--from", "1"]).contains("has rescanned"));
    let token = strongroom.root.join("client.token").display().to_string();
    server(&[
        "api-token",
        "create",
        "--user",
        "auditor",
        "--role",
        "auditor",
        "--client",
        CLIENT,
        "--out",
        &token,
    ]);
    assert!(server(&["api-token", "list"]).contains("approver-1"));

    strongroom.staff.await_log_copy(&strongroom.signers[0].data);
    let config = strongroom.root.join("signer-1/signer.toml");
    let signer = |arguments: &[&str]| run(binaries.signer(), config.clone(), arguments);
    let status: Value = serde_json::from_str(&signer(&["status", "--json"])).unwrap();
    assert!(status["cosigned"]["size"].as_u64().unwrap() > 1, "{status}");
    signer(&["verify-address", "--wallet", WALLET, "--index", "0"]);
}

#[test]
#[ignore = "needs softhsm, litecoind, anvil"]
fn governance_changes_need_no_json() {
    let strongroom = Deployment::temporary(Networks::without_bitcoin());
    let operator = Shell::initiator(&strongroom);
    strongroom_sandbox::deployment::write_private(
        &strongroom.root.join("passphrase"),
        "a long enough passphrase",
    );
    let new_key = |name: &str| {
        let create = ["approval-key", "create", "--out", name, "--passphrase-file", "passphrase"];
        operator.run(&create).trim().to_owned()
    };

    let printed = operator.enact(&[
        "service-account",
        "add",
        "--role",
        "observer",
        "--key",
        &new_key("observer"),
    ]);
    let observer = &word_after(&printed, "service account ")[28..];
    assert!(operator.run(&["user", "list"]).contains("observer"));
    operator.enact(&["service-account", "renew", observer, "--days", "730"]);
    operator.enact(&["service-account", "remove", observer]);

    let (lost, replacement) = (new_key("lost"), new_key("replacement"));
    operator.enact(&[
        "user",
        "add",
        "dora",
        "--role",
        "approver",
        "--group",
        "approvers",
        "--key",
        &lost,
    ]);
    operator.enact(&["user", "add-key", "dora", &replacement]);
    operator.enact(&["user", "remove-key", "dora", &lost[56..]]);
    let shown = operator.run(&["user", "show", "dora"]);
    assert!(shown.contains(&replacement) && !shown.contains(&lost), "{shown}");
    operator.enact(&[
        "user",
        "set-roles",
        "dora",
        "--role",
        "approver",
        "--role",
        "viewer",
        "--group",
        "approvers",
    ]);
    operator.enact(&["user", "invite", "dora", "--out", "dora.invitation"]);
    operator.enact(&["user", "remove", "dora"]);

    change_builds_witnesses_and_quorums(&operator);
    strongroom.audit();
}

fn change_builds_witnesses_and_quorums(operator: &Shell<'_>) {
    let strongroom = operator.strongroom;
    let signers = operator.json(&["signer", "list"]);
    let build = signers[0]["build"].as_str().unwrap();
    operator.enact(&["governance", "admit-build", build, "--name", "this build"]);
    operator.await_text(&["signer", "list"], "this build");
    operator.enact(&["governance", "remove-build", "this build"]);
    operator.enact(&["signer", "rename", "signer-1", "zurich-1"]);

    let key = strongroom.root.join("witness.key").display().to_string();
    let (_, witness) = strongroom.staff.replay(&[
        "witness",
        "init",
        "--key",
        &key,
        "--name",
        "regulator.example/w",
    ]);
    operator.enact(&["governance", "add-witness", witness.trim()]);
    assert!(operator.run(&["governance", "show"]).contains("regulator.example/w"));
    operator.enact(&["governance", "remove-witness", "regulator.example/w"]);
    operator.enact(&["governance", "set-cosignature-age", "300"]);
    operator.enact(&["governance", "set-approval-origins", "https://approve.example"]);
    let quorums = fs::read_to_string(strongroom.root.join("server/governance.toml")).unwrap();
    fs::write(
        strongroom.root.join("quorums.toml"),
        quorums.replace("policy_delay_s = 0", "policy_delay_s = 60"),
    )
    .unwrap();
    operator.enact(&["governance", "set-quorums", "quorums.toml"]);
    // No later version exists yet, so the ledger must be what refuses this.
    let (_, _, error) = operator.type_into(&["governance", "upgrade", "2"], "");
    assert!(error.contains("code protocol_version"), "{error}");
}
