//! The quick start as a new user runs it: the tour, the dashboards, every scenario, and the other
//! `make` targets.

use std::{
    io::{BufRead as _, BufReader},
    net::TcpListener,
    path::{Path, PathBuf},
    process::{Command, Output, Stdio},
    time::{Duration, Instant},
};

use serde::Deserialize;
use serde_json::json;
use strongroom_api_types::{
    KeyRow, TransferState,
    objects::{Account, Approval, Transaction},
    responses::{ExposureReport, ExposureTerm},
};
use strongroom_domain::{
    account::AccountKind, check_mainnet_rules, governance::GovernanceConfig, key::Waiver,
};
use strongroom_harness::{
    browser::{Browser, Window},
    prelude::*,
    steps::current_controls,
};
use strongroom_sandbox::{
    deployment::{
        Binaries,
        demo::{COLD_SAFE, DemoStaff},
    },
    journey::{TIMEOUT, text},
    timeouts::wait_until,
};

/// The controls that need certified hardware, or that no wallet with an HSM key passes.
const UNPASSABLE_CONTROLS: [&str; 2] =
    ["keys-are-in-validated-modules", "keys-need-several-signers"];

/// Of the 100 lines that `make quick-start` may print, this leaves 25 to the installation and the
/// build.
const MAX_LINES: usize = 75;

/// The directory of a quick start. Dropping it stops the deployment.
struct QuickStart(PathBuf);

impl QuickStart {
    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Binaries::built().sandbox();
        command.arg("--root").arg(&self.0).args(arguments);
        command
    }

    fn output(&self, arguments: &[&str]) -> Output {
        self.command(arguments).output().unwrap()
    }

    /// Kills a scenario once it has printed `marker`.
    fn interrupt(&self, scenario: &str, marker: &str) {
        let mut child = self.command(&["demo", scenario]).stdout(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        assert!(lines.any(|line| line.unwrap().contains(marker)));
        child.kill().unwrap();
        child.wait().unwrap();
    }

    fn succeeds(&self, arguments: &[&str]) -> String {
        let Output { status, stdout, stderr } = self.output(arguments);
        let [stdout, stderr] = [stdout, stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        assert!(status.success() && stderr.is_empty(), "{arguments:?}: {stderr}{stdout}");
        stdout
    }

    fn scenarios(&self) -> Vec<String> {
        let listing = self.succeeds(&["demo"]);
        let lines = listing.lines().take_while(|line| !line.is_empty());
        lines.map(|line| line.split(' ').next().unwrap().to_owned()).collect()
    }

    /// Plays scenarios, which check their own outcomes, and follows their two links.
    fn play(&self, scenarios: impl IntoIterator<Item = String>) {
        let demo = DemoStaff::open(&self.0).unwrap();
        for name in scenarios {
            let output = self.succeeds(&["demo", &name]);
            let link = |label: &str| {
                output.rsplit_once(label).unwrap().1.split_whitespace().next().unwrap()
            };
            demo.staff.auditor().page(link(&format!("\nConsole  {}", demo.origin)));
            let guide = link("\nGuide").split('#').next().unwrap();
            assert!(Path::new("../..").join(guide).is_file(), "{guide}");
        }
    }
}

impl Drop for QuickStart {
    fn drop(&mut self) {
        self.output(&["stop"]);
    }
}

/// Binds the first signer's port after the quick start has chosen it, and before the signer starts.
fn take_a_signers_port(root: &Path) -> TcpListener {
    let started = Instant::now();
    loop {
        let config = std::fs::read_to_string(root.join("zurich-1/signer.toml")).unwrap_or_default();
        if let Some((address, _)) =
            config.strip_prefix("listen = \"").and_then(|rest| rest.split_once('"'))
        {
            return TcpListener::bind(address).unwrap();
        }
        assert!(started.elapsed() < TIMEOUT, "the signer is never configured");
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// The README's excerpt must be the tour's output, up to each txid.
fn the_readme_quotes(output: &str) {
    let (_, excerpt) = include_str!("../../../README.md").split_once("```text\n").unwrap();
    for line in excerpt.lines().take_while(|line| *line != "```").filter(|line| *line != "…") {
        let stable = line.split("txid").next().unwrap().split("http").next().unwrap();
        assert!(output.contains(stable), "{line}");
    }
}

fn the_configuration_is_exemplary(demo: &DemoStaff) {
    let mut check = demo.staff.binaries.server();
    check.args(["check", "--config"]).arg(demo.root.join("server/strongroom.toml"));
    let report = String::from_utf8(check.output().unwrap().stdout).unwrap();
    assert!(report.contains("ok       policy") && report.contains("ok       keys"), "{report}");
    // Only the HSM's key exposes more than a limit, and no party can take a fifth of an asset.
    let exposure: ExposureReport = demo.staff.auditor().read("/exposure");
    for figure in &exposure.alone {
        let is_limited = |term: &ExposureTerm| term.is_limited || term.cause == "whole_key";
        assert!(figure.terms.iter().all(is_limited), "{figure:?}");
        assert!(figure.per_day.amount.saturating_mul(5) < figure.balance, "{figure:?}");
    }
    most_ether_and_tokens_are_in_the_safe(demo, &exposure);
    let controls = current_controls(demo);
    let controls = controls.as_array().unwrap().iter();
    let failed: Vec<_> =
        controls.filter(|control| control["exceptions_found"] != json!([])).collect();
    let ids: Vec<_> = failed.iter().map(|control| text(control, "id")).collect();
    assert_eq!(ids, UNPASSABLE_CONTROLS, "{failed:?}");
}

fn most_ether_and_tokens_are_in_the_safe(demo: &DemoStaff, exposure: &ExposureReport) {
    let safe = Some(demo.wallet(COLD_SAFE).id);
    let mut moved = demo.staff.auditor().list::<Transaction>("/transactions?type=rebalance");
    moved.retain(|rebalance| rebalance.to_wallet_id == safe);
    assert_eq!(moved.len(), 2);
    for Transaction { asset, amount, .. } in moved {
        let total = exposure.alone.iter().find(|figure| figure.asset == asset).unwrap().balance;
        assert!(total < amount.saturating_mul(2), "{asset}");
    }
}

/// The file that the initial approvers have signed.
#[derive(Deserialize)]
struct GenesisDraft {
    governance: GovernanceConfig,
}

/// The demo's chains are local, so its signers don't enforce these rules.
fn the_configuration_would_meet_the_mainnet_rules(demo: &DemoStaff) {
    let api = demo.staff.auditor();
    let draft = std::fs::read(demo.root.join("users/draft.json")).unwrap();
    let GenesisDraft { mut governance } = serde_json::from_slice(&draft).unwrap();
    assert_eq!(governance.approval_origins, [demo.approval_origin.clone()].into());
    assert_ne!(demo.approval_origin, demo.origin);

    // `check_mainnet_rules` knows neither accounts nor keys.
    let mut policy = demo.staff.current_policy();
    for station in std::mem::take(&mut policy.gas_station).values() {
        let account: Account = api.read(&format!("/accounts/{}", station.account));
        assert_eq!(account.kind, AccountKind::House);
    }
    for KeyRow { key, threshold, waivers, .. } in api.list("/keys") {
        assert!(
            threshold > 1 || waivers.unwrap_or_default().contains(&Waiver::SingleSigner),
            "{key}"
        );
    }
    let on_mainnets = json!(policy).to_string().replace("-regtest", "").replace("-dev", "");
    governance.policy = serde_json::from_str(&on_mainnets).unwrap();
    assert!(governance.policy.admits_real_funds());
    assert_eq!(check_mainnet_rules(&governance), Ok(()));
}

/// Returns the link that follows `label` in the output.
fn printed_link<'a>(output: &'a str, label: &str) -> &'a str {
    output.split_once(label).unwrap().1.split_whitespace().next().unwrap()
}

/// Opens the printed links without signing in.
fn a_guest_sees_the_dashboards(output: &str) {
    let browser = Browser::open(Window::DESKTOP);
    for (name, expected) in [
        ("Custody dashboard", "Assets under custody"),
        ("Security monitor", "vault-oslo"),
        ("Compliance reports", "Custody report"),
    ] {
        browser.goto(printed_link(output, name));
        browser.await_text("main", expected);
        browser.await_text(".test-banner a", "invitation");
    }
    let write = |path: &str, body: &str| {
        browser.evaluate(&format!(
            "return fetch('{path}', {{ method: 'POST', body: JSON.stringify({body}), \
             headers: {{ 'Content-Type': 'application/json' }} }}).then(response => response.json())"
        ))
    };
    assert_eq!(write("/api/v1/clients", "{}")["status"], 401);
    assert_eq!(write("/sandbox/invite", "{}")["status"], 401);
    let mutation =
        write("/graphql", "{ query: 'mutation { createClient(externalId: \"a\") { id } }' }");
    assert_eq!(mutation["errors"][0]["extensions"]["status"], 403, "{mutation}");
    browser.close(&["401"]);
}

/// Alice is the approver whom the human visitor plays. The demo's bots never vote as her.
fn alice_has_not_voted(demo: &DemoStaff) {
    let (api, alice) = (demo.staff.auditor(), &demo.staff.institution.approvers[2]);
    for Approval { id, votes, .. } in api.list("/approvals") {
        assert!(votes.iter().all(|vote| vote.approver_id.to_string() != alice.id), "{id}");
    }
}

/// Follows the quickstart's steps: approves the tour's last withdrawal at the approval mirror, and
/// enrolls at the other two origins.
fn the_visitor_votes_with_passkeys(demo: &DemoStaff, output: &str) {
    let browser = Browser::open(Window::DESKTOP);
    let _authenticator = browser.authenticator();
    browser.goto(printed_link(output, "REST and GraphQL:"));
    browser.click_on("Sign in as Alice");
    let [at_mirror, at_compliance, at_console] = [1, 2, 3].map(|place| {
        browser.await_shown(&format!("#invited p:nth-child({place}) a")).attribute("href").unwrap()
    });
    let key = browser.enroll_with_key(&at_mirror);

    let pending: &Transaction =
        &demo.staff.auditor().list("/transactions?state=pending_approval")[0];
    browser.goto(printed_link(output, "Approval mirror"));
    browser.click_on("Start with the first");
    browser.await_text("main", "Approval bot 1 approved");
    browser.click_on("Approve with passkey");
    browser.await_text("#result.good", "The quorum is reached.");
    browser.click_on("Follow it");
    browser.await_text(".steps", "Alice Novak");
    assert_eq!(browser.url(), format!("{}/withdrawals/{}", demo.origin, pending.id));
    demo.staff.await_state(&pending.id.to_string(), &[TransferState::Confirmed]);

    browser.enroll_with_key(&at_compliance);
    browser.enroll(&at_console, "alice");
    browser.goto(&format!("{}/passkey", demo.origin));
    browser.click_on(&format!("Create yours at {}", demo.approval_origin));
    browser.await_text("main", &key);
    one_invitation_enrolls_a_colleague_at_every_site(demo, &browser);
    browser.close(&["pubKeyCredParams"]);
}

/// Invites an approver who is also a compliance officer, and follows their single link.
fn one_invitation_enrolls_a_colleague_at_every_site(demo: &DemoStaff, inviter: &Browser) {
    inviter.goto(&format!("{}/users", demo.origin));
    inviter.fill("Name", "Ines Almeida");
    for role in ["approver", "compliance"] {
        inviter.await_shown(&format!("[type='checkbox'][value='{role}']")).click();
    }
    inviter.click_on("Propose");
    let link = inviter.await_text("#invitation-link", "/enroll#");
    wait_until("the bots' approval", || {
        demo.staff.auditor().text("/users").contains("Ines Almeida")
    });

    let colleague = Browser::open(Window::PHONE);
    let _authenticator = colleague.authenticator();
    colleague.enroll(&link, "ines");
    let [at_mirror, at_compliance] = [1, 2].map(|place| {
        colleague
            .await_shown(&format!("#further li:nth-child({place}) a"))
            .attribute("href")
            .unwrap()
    });
    for (link, page, title) in [
        (at_mirror, format!("{}/approvals", demo.approval_origin), "Approvals"),
        (at_compliance, format!("{}/cases", demo.compliance_origin), "Cases"),
    ] {
        colleague.enroll(&link, "ines");
        colleague.goto(&page);
        colleague.await_text("h1", title);
    }
    colleague.close(&[]);
}

#[test]
fn a_new_user_sees_the_whole_system_after_the_quick_start() {
    let directory = tempfile::tempdir().unwrap();
    let quick_start = QuickStart(directory.path().join("deployment"));
    let (output, _taken) = std::thread::scope(|scope| {
        let taking = scope.spawn(|| take_a_signers_port(&quick_start.0));
        (quick_start.succeeds(&["--tour", "--detach"]), taking.join().unwrap())
    });
    println!("{output}");
    assert!(output.contains("Another process took port"));
    assert!(output.lines().count() <= MAX_LINES);
    assert!(!quick_start.output(&["--tour", "--detach"]).status.success(), "it is running");
    the_readme_quotes(&output);
    let demo = DemoStaff::open(&quick_start.0).unwrap();
    a_guest_sees_the_dashboards(&output);
    the_configuration_is_exemplary(&demo);
    the_configuration_would_meet_the_mainnet_rules(&demo);

    quick_start.play(quick_start.scenarios());
    for part in ["setup-hsm", "setup-approval-workflows", "create-test-wallets"] {
        quick_start.succeeds(&[part]);
    }
    alice_has_not_voted(&demo);
    the_visitor_votes_with_passkeys(&demo, &output);
    quick_start.succeeds(&["stop"]);
    assert!(!quick_start.output(&["status"]).status.success());
}

#[test]
#[ignore = "slow"]
fn the_scenarios_can_be_repeated_reordered_and_interrupted() {
    let directory = tempfile::tempdir().unwrap();
    let sandbox = QuickStart(directory.path().join("deployment"));
    sandbox.succeeds(&["--detach"]);
    sandbox.play(sandbox.scenarios().into_iter().rev().flat_map(|name| [name.clone(), name]));

    sandbox.interrupt("halt", "== A security officer");
    sandbox.interrupt("hsm-failure", "Paid by the HSM");
    sandbox.interrupt("cold-withdrawal", "== 1.");
    // A cold withdrawal needs two offline signing sessions. The user has held one of them by hand.
    let demo = DemoStaff::open(&sandbox.0).unwrap();
    demo.staff.hold_offline_sessions(&demo.vaults[..1], &directory.path().join("usb"));
    sandbox.play(["key-rotation", "cold-withdrawal"].map(String::from));
}
