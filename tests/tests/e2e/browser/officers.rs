//! Two institutions pay each other's clients on one chain. The Travel Rule requires them to
//! exchange the identities of originator and beneficiary first, which their compliance servers do.
//! In a browser, a compliance officer stops the first withdrawal on a suspicion.

use std::path::Path;
use std::time::Instant;

use serde_json::{Value, json};
use strongroom_api_types::TransferState;
use strongroom_domain::Network;
use strongroom_harness::browser::{Browser, Window};
use strongroom_harness::compliance::{ComplianceServer, ORACLE};
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Client, Deployment, Networks};
use strongroom_sandbox::journey::{CustodyAccount, amounts, text, unowned_address};

const NETWORK: Network = Network::ETHEREUM_DEV;
/// The index of the development account that both institutions have on their own sanctions list.
const LISTED: usize = 9;
/// The review date of a client or the counterparty VASP, far in the future.
const REVIEW_BY: &str = "2100-01-01T00:00:00.000000Z";

/// Drives one institution's side of the Travel Rule exchange: its compliance server, compliance
/// officer and client.
struct Vasp<'a> {
    strongroom: &'a Deployment,
    compliance: ComplianceServer,
    custody: CustodyAccount,
    client: String,
    /// The path of a JSON file with the client's personal data.
    person: String,
    /// A user with the compliance role.
    officer: Client,
    /// The link for the officer's first sign-in.
    link: String,
}

/// Returns the officer's API client for the custody server.
pub(super) fn officer(deployment: &Deployment) -> Client {
    let staff = &deployment.staff;
    let file = deployment.root.join("compliance.token");
    let id = &staff.institution.approvers[1].id;
    let mut issue = staff.binaries.server();
    issue.args(["api-token", "create", "--user", id, "--role", "compliance", "--config"]);
    issue.arg(deployment.server.config());
    let issued = issue.arg("--out").arg(&file).output().unwrap();
    assert!(issued.status.success(), "{issued:?}");
    Client::new(&staff.url, &file)
}

impl<'a> Vasp<'a> {
    /// Starts a compliance server, and funds one client with this name.
    fn new(strongroom: &'a Deployment, lei: &str, name: &str) -> Self {
        let custody = strongroom.funded_wallet(NETWORK, 1);
        let listed = strongroom.networks.ethereum.account(LISTED).to_string();
        let compliance = ComplianceServer::start(strongroom, lei, &listed);
        let link = compliance.invite_officer(&strongroom.staff);
        // Only compliance officers' votes count in a review.
        for other in [0, 2] {
            let staff = &strongroom.staff;
            compliance.invite_as_officer(staff, &staff.institution.approvers[other].id);
        }
        let person = strongroom.root.join("person.json");
        std::fs::write(&person, json!({ "names": [name] }).to_string()).unwrap();
        strongroom.staff.label_client(&custody, "Client 17");
        let client = strongroom.staff.client_id(&custody);
        let officer = officer(strongroom);
        let person = person.display().to_string();
        Self { strongroom, compliance, custody, client, person, officer, link }
    }

    /// A compliance officer proposes something, and two others approve.
    fn agree(&self, subject: &Value) {
        self.approve(&self.officer.post("/approvals", &json!({ "subject": subject })).ok());
    }

    /// Two others approve what the compliance officer has proposed.
    fn approve(&self, proposal: &Value) {
        let staff = &self.strongroom.staff;
        for other in [0, 2] {
            let approver = &staff.institution.approvers[other];
            let agreed = staff.approve_as(approver, &text(proposal, "id"));
            agreed.unwrap_or_else(|error| panic!("{error}"));
        }
    }

    /// Makes the policy require compliance clearance for each withdrawal, and allow only active
    /// clients.
    fn require_screenings(&self, destinations: &[&str]) {
        let staff = &self.strongroom.staff;
        let mut policy = staff.policy();
        let compliance = &mut policy["compliance"];
        compliance["clients"] = json!({ "classes": ["basic"] });
        compliance["services"] = json!({
            "names": { "none": "clear", "alike": "human" },
            "oracle": { "none": "clear", "sanctioned": "refuse" },
        });
        compliance["travel_rule"] = json!({
            "proof_days": 365, "near": ["AT"], "near_days": 3, "far_days": 5, "overdue": "human",
        });
        let rules = policy["rules"].as_array_mut().unwrap();
        for (id, check) in
            [("names", "service:names"), ("oracle", "service:oracle"), ("messages", "travel_rule")]
        {
            let effect = json!({ "cleared": { "check": check, "max_age_s": 86_400 } });
            rules.push(json!({ "id": id, "effect": effect }));
        }
        let allowed = policy["destinations"].as_array_mut().unwrap();
        for (number, address) in destinations.iter().enumerate() {
            let label = format!("outside-{number}");
            allowed.push(json!({ "network": NETWORK.name(), "address": address, "label": label }));
        }
        staff.enact(policy);
    }

    /// Stores the client's identity, and activates them.
    fn admit_client(&self) {
        let add = ["data", "add", &self.client, "--purpose", "identity", "--person", &self.person];
        let record = text(&self.compliance.run(&add), "record");
        let status = json!({ "active": { "class": "basic", "review_by": REVIEW_BY } });
        let request = json!({ "clients": [self.client], "status": status, "record": record });
        self.agree(&json!({ "set_client_status": request }));
    }

    /// Admits the other institution as a counterparty VASP.
    fn admit(&self, other: &Self) {
        let mut counterparty = other.compliance.known_as.clone();
        counterparty["review_by"] = json!(REVIEW_BY);
        self.agree(&json!({ "admit_counterparty": counterparty }));
    }

    /// Declares the client's payee. The payee got a travel address from the counterparty VASP,
    /// which receives messages about the payment there, and gave it to the client.
    fn name_payee(&self, other: &Self) {
        let at = ["--network", NETWORK.name(), "--address", &other.custody.address];
        let create_address = [["travel-rule", "address", &other.client].as_slice(), &at].concat();
        let to = text(&other.compliance.run(&create_address), "travel_address");
        let who = ["--person", &other.person, "--travel-address", &to];
        let named = [["travel-rule", "payee", &self.client].as_slice(), &at, &who].concat();
        self.compliance.run(&named);
    }

    /// Requests a withdrawal to the other VASP's client. Returns it with its proposal once the
    /// counterparty VASP has approved.
    fn ask(&self, other: &Self, amount: u128) -> (String, String) {
        let staff = &self.strongroom.staff;
        let began = Instant::now();
        let (transfer, proposal) =
            staff.request_withdrawal(&self.custody.withdrawal(&other.custody.address, amount));
        staff.await_state(&transfer, &[TransferState::PendingApproval]);
        println!("`pending_screening` added {} ms to the payment", began.elapsed().as_millis());
        (transfer, proposal)
    }

    /// Has the payment approved, and waits until the counterparty VASP has credited its client.
    fn pay(&self, transfer: &str, proposal: &str, other: &Self, amount: u128) {
        let to = &other.strongroom.staff;
        let wanted = to.available(&other.custody.account).checked_add(amount).unwrap();
        self.strongroom.staff.approve(proposal);
        self.strongroom.settle(NETWORK, transfer);
        to.await_available(&other.custody.account, wanted);
    }

    /// An officer opens a case in the browser, and stops the payment. The quorum for compliance
    /// clears it again.
    fn suspect(&self, transfer: &str) {
        let console = &self.compliance.console;
        let browser = Browser::open(Window::DESKTOP);
        let _authenticator = browser.authenticator();
        browser.enroll(&self.link, "olga");
        let open = |path: &str| {
            browser.goto(&format!("{console}{path}"));
            browser.await_shown("h1");
            browser.assert_fits();
            browser.assert_accessible();
        };
        let client = format!("/clients/{}", self.client);
        for path in ["/reviews", "/messages", "/clients", &client, "/passkey", "/cases"] {
            open(path);
        }
        browser.click_on("Find a client");
        browser.fill("Name or external ID", "client 1");
        browser.click_on("Find");
        browser.await_text("main", "Client 17");
        browser.click_on("Smith, Alice");
        browser.click_on("Open a case…");
        browser.fill("Reason", "pays in circles");
        browser.click_on("Open the case");
        browser.click_on("Hold a transaction…");
        browser.click_on("Withdrawal of");
        browser.assert_accessible();
        browser.click_on("Hold it");
        browser.await_text(".steps", "Withdrawal held");
        complete_case(&browser);

        open(&format!("{client}?until=2100-01-01"));
        browser.await_text("#transactions", "Past");
        browser.await_text("main", "Deposit");
        browser.click_on("Withdrawal");
        browser.await_text("main", "Including those of the chosen transaction");
        browser.await_shown("a[href^='/records/']").click();
        browser.await_text("h1", "Record");
        browser.assert_accessible();
        open(&format!("/reviews/{transfer}"));
        browser.await_text("h1", "Held withdrawal");
        browser.await_text(".facts", "Smith, Alice");
        browser.await_text(".facts", "Jones, Bob");
        browser.await_text("#usually", "No withdrawal before.");
        browser.click_on("Release it");
        browser.fill("Reason", "we know the payee");
        browser.click_on("Continue");
        browser.await_text("#signed", "0 of 2 approvals");
        browser.await_text("main", "we know the payee");
        browser.assert_accessible();
        let proposals = self.officer.get("/approvals?state=pending&kind=screening").ok();
        self.approve(&proposals["data"][0]);
        browser.close(&[]);
    }

    /// Returns the export that the client receives on a data access request.
    fn export(&self, directory: &Path) -> String {
        let out = directory.display().to_string();
        let officer = &self.strongroom.staff.institution.approvers[1].id;
        self.compliance.run(&["data", "export", &self.client, "--user", officer, "--out", &out]);
        std::fs::read_to_string(directory.join("subject.json")).unwrap()
    }
}

/// Uses the remaining forms of a case's page, and closes the case.
fn complete_case(browser: &Browser) {
    browser.fill("New note", "asked the counterparty");
    browser.click_on("Add the note");
    browser.await_text(".steps", "asked the counterparty");
    browser.click_on("Change…");
    browser.click_on("Save");
    browser.await_text(".steps > li:last-child", "Assigned");
    browser.click_on("Record a report…");
    browser.fill("Authority", "The FIU");
    browser.click_on("Record the report");
    browser.await_text(".steps", "The FIU");
    browser.click_on("Close the case…");
    browser.fill("Reason", "reported");
    browser.click_on("Close the case");
    browser.await_text("h1", "Closed");
}

/// Deploys a sanctions oracle that lists one address.
fn sanction(on: &Deployment, address: &str) {
    // CALLDATALOAD(4) == address, then MSTORE at 0 and RETURN of 32 bytes.
    let code = format!("0x60043573{}1460005260206000f3", address.trim_start_matches("0x"));
    on.networks.ethereum.must("anvil_setCode", json!([ORACLE, code]));
}

#[test]
#[ignore = "slow"]
fn two_institutions_pay_each_other_by_the_travel_rule() {
    let networks = Networks::without_bitcoin();
    let ethereum = networks.ethereum.shared();
    // The two institutions must not share users or keys.
    let first = Deployment::temporary_with_new_genesis(networks, None);
    let alices_bank = Vasp::new(&first, "529900T8BM49AURSDO55", "Smith, Alice");
    let networks = Networks { ethereum, ..Networks::without_bitcoin() };
    let second = Deployment::temporary_with_new_genesis(networks, None);
    let bobs_bank = Vasp::new(&second, "5493001KJTIIGC8Y1R12", "Jones, Bob");
    let sanctioned = unowned_address(NETWORK);
    sanction(&first, &sanctioned);
    for (bank, peer) in [(&alices_bank, &bobs_bank), (&bobs_bank, &alices_bank)] {
        bank.require_screenings(&[&peer.custody.address, &sanctioned]);
        bank.admit_client();
        bank.admit(peer);
    }

    let staff = &alices_bank.strongroom.staff;
    let amount = amounts(NETWORK).1;
    let listed = alices_bank.strongroom.networks.ethereum.account(LISTED).to_string();
    let refused = staff
        .initiator()
        .post("/transactions", &staff.request(&alices_bank.custody.withdrawal(&listed, amount)));
    assert_eq!(refused.refused(), "destination_listed");
    let monitor = staff.auditor().get("/security-events?kind=sanctions_match").ok();
    assert_eq!(monitor["data"][0]["severity"], "high", "{monitor}");
    let (refused, _) =
        staff.request_withdrawal(&alices_bank.custody.withdrawal(&sanctioned, amount));
    staff.await_state(&refused, &[TransferState::Blocked]);

    alices_bank.name_payee(&bobs_bank);
    bobs_bank.name_payee(&alices_bank);
    let (transfer, proposal) = alices_bank.ask(&bobs_bank, amount);
    alices_bank.suspect(&transfer);
    alices_bank.pay(&transfer, &proposal, &bobs_bank, amount);
    let back = amount / 2;
    let (transfer, proposal) = bobs_bank.ask(&alices_bank, back);
    bobs_bank.pay(&transfer, &proposal, &alices_bank, back);

    let printed = alices_bank.export(&alices_bank.strongroom.root.join("export"));
    assert!(printed.contains("Smith, Alice") && !printed.contains("circles"), "{printed}");
    for bank in [&alices_bank, &bobs_bank] {
        bank.strongroom.audit();
        let lists = bank.strongroom.root.join("compliance/data/lists").display().to_string();
        let log = bank.strongroom.log_file().display().to_string();
        let (code, report) = bank.strongroom.staff.replay(&["lists", &lists, &log]);
        assert_eq!(code, 0, "{report}");
    }
}
