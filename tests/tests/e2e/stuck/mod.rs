//! Payments that don't confirm: too cheap, dropped, replaced, with a child transaction, or
//! cancelled. Uses real nodes with different relay rules, and kills the server between the steps.

mod batches;
mod coins;
mod expiries;
mod nonces;
mod prices;
mod receipts;

use serde_json::{Value, json};
use strongroom_domain::Network;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{Custody, FINAL, Payment, SETTLED, TIMEOUT, amounts, text};

/// A deployment with a funded wallet that treats an unconfirmed payment as stuck at once.
struct Desk {
    strongroom: Deployment,
    custody: Custody,
    destinations: Vec<String>,
}

impl Desk {
    fn found(root: &std::path::Path, networks: Networks, network: Network, deposits: u32) -> Self {
        let mut strongroom = Deployment::start(root, networks);
        let destinations: Vec<_> = (0..4).map(|_| strongroom.outside_address(network)).collect();
        let allowed: Vec<_> =
            destinations.iter().map(|address| (network, address.clone())).collect();
        strongroom.desk.allow(&allowed);
        let custody = strongroom.desk.custody(network);
        for _ in 0..deposits {
            strongroom.deposit(&custody, amounts(network).0);
        }
        // From here on the server asks the node very often and doesn't wait.
        strongroom.server.kill();
        strongroom.server.set_pace(
            "block_poll_ms = 100\nstuck_after_ms = 300\ntransaction_poll_ms = 200\nfee_cache_ms = 100",
        );
        strongroom.server.start();
        Self { strongroom, custody, destinations }
    }

    /// Makes an approved payment. The first one goes to the last destination, the next to the one before.
    fn pay(&mut self, fee_cap: u128) -> String {
        let (transfer, proposal) = self.ask(fee_cap);
        self.strongroom.desk.approve(&proposal);
        transfer
    }

    fn ask(&mut self, fee_cap: u128) -> (String, String) {
        let destination = self.destinations.pop().expect("a destination for each payment");
        let amount = amounts(self.custody.network).1 / 10;
        let custody = self.custody.clone();
        self.strongroom.desk.ask(&Payment { custody, destination, amount, fee_cap })
    }

    fn story(&self, transfer: &str, until: impl Fn(&Value) -> bool) -> Value {
        let path = format!("/transactions/{transfer}");
        self.strongroom.desk.initiator().wait(&path, TIMEOUT, until)
    }

    /// Waits until attempt `number` has the field `field`, such as `broadcast_at`.
    fn attempt(&self, transfer: &str, number: usize, field: &str) -> Value {
        let story = self.story(transfer, |story| !story["attempts"][number - 1][field].is_null());
        story["attempts"][number - 1].clone()
    }

    fn waits_for(&self, transfer: &str, words: &str) {
        self.story(transfer, |story| {
            story["transaction"]["waiting"].as_str().is_some_and(|w| w.contains(words))
        });
    }

    fn propose(&self, transfer: &str, remedy: &Value) -> String {
        let request = json!({ "remedy": remedy });
        let path = format!("/transactions/{transfer}/remedies");
        text(&self.strongroom.desk.initiator().post(&path, &request).ok(), "proposal")
    }

    fn raise(&self, transfer: &str, fee_cap: u128) {
        let remedy = json!({ "raise-fee-cap": { "fee_cap": fee_cap.to_string() } });
        self.strongroom.desk.approve(&self.propose(transfer, &remedy));
    }

    fn abandon(&self, transfer: &str) {
        self.strongroom.desk.approve(&self.propose(transfer, &json!({ "abandon": {} })));
    }

    /// Waits for an alarm with this text.
    fn alarms(&self, words: &str) {
        let is_expected =
            |alarm: &Value| alarm["reason"].as_str().is_some_and(|reason| reason.contains(words));
        let raised =
            |alarms: &Value| alarms.as_array().is_some_and(|alarms| alarms.iter().any(is_expected));
        self.strongroom.desk.initiator().wait("/alarms", TIMEOUT, raised);
    }

    /// Changes the policy with an approved proposal.
    fn change_policy(&self, change: impl FnOnce(&mut Value)) {
        let people = &self.strongroom.desk;
        let client = people.initiator();
        let mut policy = client.get("/policy").ok()["policy"].take();
        let version = policy["version"].as_u64().unwrap() + 1;
        policy["version"] = json!(version);
        change(&mut policy);
        let proposal = json!({ "subject": { "policy-change": policy } });
        let answer = client.post("/proposals", &proposal).ok();
        people.approve(&text(&answer, "proposal"));
        client.wait("/policy", TIMEOUT, |now| now["version"] == version);
    }

    fn mine(&self) {
        self.strongroom.networks.mine(self.custody.network, FINAL);
    }

    /// Mines enough blocks for a cancellation to be final.
    fn mine_until_settled(&self) {
        self.strongroom.networks.mine(self.custody.network, SETTLED);
    }

    fn signers(&self, signal: &str) {
        for signer in &self.strongroom.signers {
            signer.signal(signal);
        }
    }

    fn restart(&mut self) {
        self.strongroom.server.kill();
        self.strongroom.server.start();
    }

    fn audit(&self) {
        super::spine::the_audit_agrees(&self.strongroom);
    }
}

fn fee(story: &Value) -> u128 {
    text(&story["transaction"], "fee").parse().unwrap()
}
