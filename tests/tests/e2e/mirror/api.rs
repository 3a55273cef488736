//! Tests the public API on a mirror: every write, who may send it, and what must not get past the
//! mirror.
//!
//! A *mirror* is a read replica that verifies the event log itself, and forwards writes to the
//! custody server. An *approval mirror* forwards votes. The *liar* is a test proxy between the
//! mirror and the server, which here only records the forwarded requests.

use std::{cell::RefCell, collections::BTreeSet, fs, path::Path, thread};

use serde_json::{Value, json};
use strongroom_api::rest::public_document;
use strongroom_domain::Network;
use strongroom_harness::compliance::ComplianceServer;
use strongroom_harness::prelude::*;
use strongroom_sandbox::{
    deployment::{Client, Deployment, Mirror, MirrorCredential, MirrorSetup, Networks},
    journey::{CustodyAccount, TIMEOUT, Withdrawal, text},
    regtest::{BitcoinRegtest as _, ports::free_port},
};

use super::{
    NETWORK, Receiver, assert_problem, create_client, identical::assert_identical, list, wait_until,
};

/// The daily quota of a token that is restricted to some clients.
const RESTRICTED_QUOTA: usize = 8;

/// An integrator's backend, which remembers the routes that it has written to.
struct Integrator<'a> {
    strongroom: &'a Deployment,
    mirror: &'a Mirror,
    api: Client,
    /// The first two approvers, on an approval mirror.
    voters: Vec<Client>,
    /// A withdrawal from a funded account.
    payment: Withdrawal,
    /// Another client's account in the same wallet.
    neighbor: CustodyAccount,
    written: RefCell<BTreeSet<String>>,
}

#[test]
#[ignore = "slow"]
fn a_mirror_offers_the_whole_public_api() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    strongroom.configure_node(NETWORK, "mempool_deposits = true");
    let payment = strongroom.prepare_withdrawal(NETWORK, 2).divided_by(10);
    let neighbor = strongroom.staff.open_another_account(&payment.custody);
    let mut policy = strongroom.staff.policy();
    policy["book_transfers"] = json!([{ "approvals": 2, "group": "approvers" }]);
    strongroom.staff.enact(policy);
    let compliance_port = free_port();
    let mirror = strongroom.start_mirror(|setup: &mut MirrorSetup| {
        setup.has_liar = true;
        setup.compliance = Some(format!("http://localhost:{compliance_port}"));
        setup.webhook_origins.push("http://127.0.0.1:*".to_owned());
        setup.tables = format!(
            "[limits]\nrequests_per_second = 10000\nclient_created_per_day = {RESTRICTED_QUOTA}\n"
        );
    });
    let (_approval_mirror, voters) = start_approval_mirror(&strongroom);
    let integrator = Integrator {
        strongroom: &strongroom,
        mirror: &mirror,
        api: mirror.client(),
        voters,
        payment,
        neighbor,
        written: RefCell::default(),
    };

    let wallet = integrator.creates_wallets_clients_and_addresses();
    integrator.an_order_sent_to_two_mirrors_at_once_is_paid_once();
    integrator.cancels_and_releases_withdrawals();
    integrator.speeds_up_a_withdrawal();
    integrator.moves_funds_to(&wallet);
    integrator.receives_a_book_transfer_by_webhook();
    integrator.a_restricted_token_stays_restricted();
    integrator.a_users_token_cannot_write();
    integrator.learns_of_a_freeze();
    assert_identical(&strongroom, &mirror);
    integrator.personal_data_bypasses_the_custody_server(compliance_port);

    let mut public_writes = BTreeSet::new();
    for (path, methods) in public_document()["paths"].as_object().unwrap() {
        let writes = methods.as_object().unwrap().keys().filter(|method| *method != "get");
        let route = path.trim_start_matches("/api/v1");
        public_writes.extend(writes.map(|method| format!("{method} {route}")));
    }
    assert_eq!(integrator.written.take(), public_writes, "a mirror must handle each public write");
    strongroom.audit();
}

/// Starts a mirror that relays votes, and returns it with clients for the first two approvers.
fn start_approval_mirror(strongroom: &Deployment) -> (Mirror, Vec<Client>) {
    let relay = MirrorCredential::NewAccount(vec!["relay"]);
    let mut mirror = strongroom.configure_mirror(|setup| setup.credential = relay);
    mirror.start();
    let voters = strongroom.staff.institution.approvers[..2].iter().map(|user| {
        let token = mirror.issue_token(&user.name, &["--role", "approver", "--user", &user.id]);
        Client::new(&mirror.url(), &token)
    });
    let voters = voters.collect();
    (mirror, voters)
}

impl Integrator<'_> {
    /// Posts to a route, with `id` in place of `{id}`. The request must succeed.
    fn post_to(&self, route: &str, id: &str, body: &Value) -> Value {
        self.written.borrow_mut().insert(format!("post {route}"));
        let response = self.api.post(&route.replace("{id}", id), body);
        assert!(response.status < 300, "{route}: {response:?}");
        response.body
    }

    fn post(&self, route: &str, body: &Value) -> Value {
        self.post_to(route, "", body)
    }

    fn order(&self) -> Value {
        self.strongroom.staff.request(&self.payment)
    }

    fn await_state(&self, collection: &str, object: &Value, state: &str) -> Value {
        let path = format!("/{collection}/{}", text(object, "id"));
        self.api.wait(&path, TIMEOUT, |object| object["state"] == state)
    }

    /// Approves an object's approval request with two votes on the approval mirror.
    fn approve(&self, object: &Value) {
        let path = format!("/approvals/{}", text(object, "approval_id"));
        for (approver, api) in self.strongroom.staff.institution.approvers.iter().zip(&self.voters)
        {
            let shown = api.wait(&format!("{path}/message"), TIMEOUT, |_| true);
            let key = approver.approval_key();
            let signature = key.sign(&text(&shown, "message"));
            let vote =
                json!({ "vote": "approve", "key": key.public_key(), "signature": signature });
            api.post(&path, &vote).ok();
        }
        self.written.borrow_mut().insert("post /approvals/{id}".to_owned());
    }

    /// Returns the new wallet's ID.
    fn creates_wallets_clients_and_addresses(&self) -> String {
        let wallet = self.post("/wallets", &json!({ "network": NETWORK, "label": "Hot" }));
        assert_eq!(wallet["state"], "pending_approval");
        self.approve(&wallet);
        let wallet = text(&self.await_state("wallets", &wallet, "active"), "id");
        for (external_id, kind) in [("house", "house"), ("user-17", "client")] {
            let request = json!({ "external_id": external_id, "kind": kind });
            let client = self.post("/clients", &request)["id"].take();
            assert_eq!(self.post("/clients", &request)["id"], client);
            let request = json!({ "client_id": client });
            let address = self.post_to("/wallets/{id}/addresses", &wallet, &request);
            assert_eq!(address["client_id"], client);
            let asset = Network::ETHEREUM_DEV.native_asset();
            let request = json!({ "client_id": client, "asset": asset });
            let account = self.post("/accounts", &request);
            assert_eq!([&account["client_id"], &account["kind"]], [&client, &json!(kind)]);
            assert_eq!(self.post("/accounts", &request)["id"], account["id"]);
        }
        let client = text(&create_client(&self.api).ok(), "id");
        self.post("/labels", &json!({ "labeled": format!("client-{client}"), "label": "Acme" }));
        assert_eq!(self.api.get(&format!("/clients/{client}")).ok()["label"], "Acme");
        let mutation = r#"mutation { createClient(externalId: "user-18") { externalId } }"#;
        assert_eq!(self.api.graphql(mutation)["createClient"]["externalId"], "user-18");
        // The server's refusal of anything but an order is passed on, and marked.
        let conflict = self.api.post("/clients", &json!({ "external_id": "house" }));
        assert_eq!((conflict.status, &conflict.body["unverified"]), (422, &json!(true)));
        wallet
    }

    fn moves_funds_to(&self, wallet: &str) {
        let from = &self.payment.custody;
        let staff = &self.strongroom.staff;
        let station = staff.open_house_account(staff.key(NETWORK), NETWORK);
        self.strongroom.deposit(&station, 10 * self.payment.max_fee);
        staff.set_gas_station(&station);
        self.mirror.await_head();
        let amount = self.payment.amount.to_string();
        let order =
            json!({ "to_wallet_id": wallet, "asset": NETWORK.native_asset(), "amount": amount });
        let transfer = self.post_to("/wallets/{id}/transfers", &from.wallet, &order);
        self.post_to("/transactions/{id}/cancel", &text(&transfer, "id"), &json!({}));
        self.await_state("transactions", &transfer, "canceled");
    }

    fn an_order_sent_to_two_mirrors_at_once_is_paid_once(&self) {
        let account = MirrorCredential::Account(self.mirror.account.clone().unwrap());
        let twin = self.strongroom.start_mirror(|setup| setup.credential = account);
        let order = self.order();
        assert!(self.post("/transactions/preview", &order)["code"].is_null());
        let clients = [self.mirror, &twin, self.mirror, &twin].map(Mirror::client);
        let responses = thread::scope(|scope| {
            let sending =
                clients.each_ref().map(|api| scope.spawn(|| api.post("/transactions", &order)));
            sending.map(|sent| sent.join().unwrap().ok())
        });
        let id = text(&responses[0], "id");
        assert!(responses.iter().all(|response| response["id"] == id), "{responses:?}");
        self.approve(&responses[0]);
        self.strongroom.settle(NETWORK, &id);
        self.await_state("transactions", &responses[0], "confirmed");
        assert_eq!(self.post("/transactions", &order)["state"], "confirmed");

        let mut changed = order;
        changed["amount"] = json!("5000");
        let conflict = twin.client().post("/transactions", &changed);
        assert_problem(&conflict, 422, "external_id_conflict");
        assert!(conflict.body["blocked"].is_null(), "{conflict:?}");
        assert_eq!(list(&self.api, "/transactions").len(), 1);
        let node = &self.strongroom.networks.litecoin;
        let received = node.must("getreceivedbyaddress", json!([self.payment.destination, 0]));
        assert_eq!(received, json!(0.2));
    }

    fn learns_of_a_freeze(&self) {
        let is_open = || list(&self.api, "/assets").iter().all(|it| it["withdrawals_open"] == true);
        assert!(is_open());
        let freeze = json!({ "scope": "everything", "reason": "A drill" });
        self.strongroom.staff.security_officer().post("/freezes", &freeze).ok();
        let event: Value = self.api.wait_for_item("/events?type=restriction.updated", |_| true);
        assert_eq!(event["data"]["scope"], "everything");
        assert!(!is_open());
    }

    fn cancels_and_releases_withdrawals(&self) {
        let unwanted = text(&self.post("/transactions", &self.order()), "id");
        let canceled = self.post_to("/transactions/{id}/cancel", &unwanted, &json!({}));
        assert_eq!(canceled["state"], "canceled");
        assert_eq!(self.post_to("/transactions/{id}/cancel", &unwanted, &json!({})), canceled);
        let approval = text(&self.post("/transactions", &self.order()), "approval_id");
        let canceled = self.post_to("/approvals/{id}/cancel", &approval, &json!({}));
        assert_eq!(canceled["state"], "canceled");

        let mut order = self.order();
        order["auto_sign"] = json!(false);
        let deferred = self.post("/transactions", &order);
        self.approve(&deferred);
        // Only the server knows what it is waiting for.
        let path = format!("/transactions/{}", text(&deferred, "id"));
        self.api.wait(&path, TIMEOUT, |transaction| {
            transaction["unverified"]["state_reason"]["code"] == "transfer_signing_deferred"
        });
        self.post_to("/transactions/{id}/sign", &text(&deferred, "id"), &json!({}));
        self.strongroom.settle(NETWORK, &text(&deferred, "id"));
    }

    /// Litecoin's nodes accept no replacements, so this uses Ethereum.
    fn speeds_up_a_withdrawal(&self) {
        let network = Network::ETHEREUM_DEV;
        let payment = self.strongroom.prepare_withdrawal(network, 1);
        let mut order = self.strongroom.staff.request(&payment.with_max_fee(payment.max_fee / 4));
        order["priority"] = json!("low");
        self.mirror.await_head();
        let transaction = self.post("/transactions", &order);
        self.approve(&transaction);
        let id = text(&self.await_state("transactions", &transaction, "broadcast"), "id");
        let route = "/transactions/{id}/speed-up";
        assert_eq!(self.post_to(route, &id, &json!({}))["priority"], "high");
        let raise = json!({ "max_fee": (payment.max_fee / 2).to_string() });
        let approval = self.post_to(route, &id, &raise)["recovery_approval_id"].take();
        self.approve(&json!({ "approval_id": approval }));
        let action = json!({ "raise_max_fee": { "max_fee": payment.max_fee.to_string() } });
        let route = "/transactions/{id}/recovery-actions";
        let approval = self.post_to(route, &id, &json!({ "action": action }));
        self.approve(&json!({ "approval_id": approval["id"] }));
        self.api.wait(&format!("/transactions/{id}"), TIMEOUT, |transaction| {
            self.strongroom.networks.mine(network, 1);
            transaction["state"] == "confirmed"
        });
    }

    fn receives_a_book_transfer_by_webhook(&self) {
        let receiver = Receiver::start();
        let unlisted = json!({ "url": receiver.url.replace("127.0.0.1", "localhost") });
        let refused = self.api.post("/webhook-endpoints", &unlisted);
        assert_eq!((refused.status, &refused.body["params"]["field"]), (400, &json!("url")));
        let request = json!({ "url": receiver.url, "events": ["book_transfer.updated"] });
        let endpoint = text(&self.post("/webhook-endpoints", &request), "id");
        self.post_to("/webhook-endpoints/{id}/rotate-secret", &endpoint, &json!({}));
        let server = self.strongroom.staff.initiator();
        assert!(list(&server, "/webhook-endpoints").is_empty());

        let leg = |account: &str| json!([{ "account_id": account, "amount": "1000" }]);
        let (from, to) = (leg(&self.payment.custody.account), leg(&self.neighbor.account));
        let order = json!({ "external_id": "b-1", "from": from, "to": to });
        let book_transfer = self.post("/book-transfers", &order);
        self.approve(&book_transfer);
        self.await_state("book-transfers", &book_transfer, "completed");
        let events = list(&server, "/events?type=book_transfer.updated");
        wait_until("the events are delivered", || receiver.events().len() >= events.len());
        assert_eq!(receiver.events(), events);

        let request = json!({ "webhook_endpoint_id": endpoint });
        self.post_to("/events/{id}/resend", &text(&events[0], "id"), &request);
        wait_until("an event is resent", || receiver.events().get(events.len()) == events.first());
        self.api.delete(&format!("/webhook-endpoints/{endpoint}")).ok();
        self.written.borrow_mut().insert("delete /webhook-endpoints/{id}".to_owned());
    }

    /// The custody server sees only the mirror's credential, which isn't restricted.
    fn a_restricted_token_stays_restricted(&self) {
        let staff = &self.strongroom.staff;
        let (own, other) = (&self.neighbor, &self.payment.custody);
        let (own_client, other_client) = (staff.client_id(own), staff.client_id(other));
        let options = ["--role", "initiator", "--client", &own_client];
        let api = Client::new(&self.mirror.url(), &self.mirror.issue_token("restricted", &options));
        for custody in [own, other] {
            self.strongroom.networks.utxo(NETWORK).fund(&custody.address, 1_000_000);
        }
        let unconfirmed = "/unconfirmed-deposits";
        self.api.wait(unconfirmed, TIMEOUT, |list| list["data"][1].is_object());
        for path in [unconfirmed, "/accounts", "/postings"] {
            let objects = list(&api, path);
            let is_own = |object: &Value| {
                object["account_id"] == own.account.as_str() || object["id"] == own.account.as_str()
            };
            assert!(!objects.is_empty() && objects.iter().all(is_own), "{path}: {objects:?}");
        }
        assert!(list(&api, &format!("{unconfirmed}?account_id={}", other.account)).is_empty());
        // Only the server knows that there is no proof yet, and only the own client's request gets
        // there.
        for (client, is_forwarded) in [(&own_client, true), (&other_client, false)] {
            let response = api.get(&format!("/clients/{client}/reserves-proof"));
            assert_eq!(response.status, 404);
            assert_eq!(response.body["unverified"] == true, is_forwarded, "{response:?}");
        }

        let foreign = text(&self.post("/transactions", &self.order()), "id");
        let addresses = format!("/wallets/{}/addresses", own.wallet);
        let forwarded = self.mirror.liar().subscribe();
        for (path, body) in [
            ("/transactions", self.order()),
            ("/transactions/preview", self.order()),
            (&format!("/transactions/{foreign}/cancel"), json!({})),
            (&format!("/transactions/{foreign}/sign"), json!({})),
            (&addresses, json!({ "client_id": other_client })),
            (&addresses, json!({ "account_id": other.account })),
            ("/accounts", json!({ "client_id": other_client, "asset": NETWORK.native_asset() })),
            (&format!("/clients/{other_client}/identity"), json!({ "names": ["Eve"] })),
            ("/clients", json!({ "external_id": "accomplice" })),
        ] {
            let response = api.post(path, &body);
            assert!([403, 404].contains(&response.status), "{path}: {response:?}");
        }
        assert_eq!(forwarded.try_recv().ok(), None);

        let mut statuses = (0..=RESTRICTED_QUOTA)
            .map(|_| api.post(&addresses, &json!({ "client_id": own_client })).status);
        assert_eq!(statuses.next(), Some(201));
        assert!(statuses.any(|status| status == 429), "the token's daily quota doesn't apply");
    }

    /// The log would name the mirror as the initiator, so the user could approve their own request.
    fn a_users_token_cannot_write(&self) {
        let user = &self.strongroom.staff.institution.approvers[0];
        let token = self.mirror.issue_token("user", &["--role", "initiator", "--user", &user.id]);
        let api = Client::new(&self.mirror.url(), &token);
        api.get("/transactions").ok();
        let refused = api.post("/transactions", &self.order());
        assert_eq!(refused.body["reason_code"], "forwarding_requires_mirror_token", "{refused:?}");
        // The server's tokens mean nothing to the mirror, and the other way around.
        assert_eq!(Client::new(&self.mirror.url(), &user.token_file).get("/clients").status, 401);
        assert_eq!(Client::new(&self.strongroom.staff.url, &token).get("/clients").status, 401);
    }

    fn personal_data_bypasses_the_custody_server(&self, compliance_port: u16) {
        const NAMES: [&str; 2] = ["Byronesque, Ada", "Babbagesque, Charles"];
        let posts = self.mirror.liar().subscribe();
        let strongroom = self.strongroom;
        let listed = strongroom.unlisted_address(NETWORK);
        let lei = "529900T8BM49AURSDO55";
        let _compliance = ComplianceServer::start_at(compliance_port, strongroom, lei, &listed);
        let client = strongroom.staff.client_id(&self.neighbor);
        let invalid = json!({ "names": [NAMES[0]], "country": "Britain" });
        let refused = self.api.post(&format!("/clients/{client}/identity"), &invalid);
        assert_eq!(refused.status, 400, "{refused:?}");
        let identity = json!({ "names": [NAMES[0]], "country": "GB" });
        let stored = self.post_to("/clients/{id}/identity", &client, &identity);
        assert!(stored["record"].is_string(), "{stored}");
        let payee = json!({
            "network": NETWORK, "address": self.payment.destination, "person": { "names": [NAMES[1]] },
        });
        self.post_to("/clients/{id}/payees", &client, &payee);

        let forwarded = json!(posts.try_iter().collect::<Vec<_>>()).to_string();
        for name in NAMES.map(|name| name.split(',').next().unwrap()) {
            assert!(!forwarded.contains(name), "{forwarded}");
            assert_nowhere(&strongroom.server.directory, name);
            assert_nowhere(&self.mirror.directory, name);
        }
        let path = format!("/clients/{client}/identity");
        let direct = strongroom.staff.initiator().post(&path, &json!({ "names": ["Eve"] }));
        assert_eq!(direct.status, 404, "{direct:?}");
    }
}

/// Asserts that no file below `directory` contains `secret`.
fn assert_nowhere(directory: &Path, secret: &str) {
    for path in fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            assert_nowhere(&path, secret);
        } else if let Ok(bytes) = fs::read(&path) {
            assert!(!String::from_utf8_lossy(&bytes).contains(secret), "{}", path.display());
        }
    }
}
