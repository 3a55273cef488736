//! Changes the shares of a key while it is used. The address stays the same, payments continue, and
//! all signers end in the same epoch even if some are killed.
//!
//! The first three signers hold the key, and two of them sign. The fourth has no share of it, but is
//! a witness like them.

mod console;
mod killed;
mod lives;
mod restored;
mod silent;
mod stolen;

use serde_json::{Value, json};
use strongroom_domain::Network;
use strongroom_sandbox::deployment::{Deployment, Networks, SignerProcess};
use strongroom_sandbox::journey::{Custody, Payment, TIMEOUT, amounts, text};
use strongroom_sandbox::logged::{LoggedEvent, events};

/// A Strongroom with a funded Litecoin wallet, and a destination that its policy allows.
pub(super) struct House {
    pub(super) strongroom: Deployment,
    pub(super) custody: Custody,
    destination: String,
    _root: tempfile::TempDir,
}

impl House {
    /// Starts the processes, creates the wallet, and makes two deposits.
    pub(super) fn furnished() -> Self {
        let root = tempfile::tempdir().unwrap();
        let network = Network::LITECOIN_REGTEST;
        let strongroom = Deployment::start(root.path(), Networks::without_bitcoin());
        let destination = strongroom.outside_address(network);
        strongroom.desk.allow(&[(network, destination.clone())]);
        let custody = strongroom.desk.custody(network);
        let (deposit, _, _) = amounts(network);
        for _ in 0..2 {
            strongroom.deposit(&custody, deposit);
        }
        Self { strongroom, custody, destination, _root: root }
    }

    pub(super) fn payment(&self) -> Payment {
        let (_, amount, fee_cap) = amounts(self.custody.network);
        let custody = self.custody.clone();
        let destination = self.destination.clone();
        Payment { custody, destination, amount: amount / 20, fee_cap }
    }

    /// Makes a complete withdrawal and returns its signers.
    pub(super) fn pay(&self) -> Vec<String> {
        let story = self.strongroom.withdraw(&self.payment());
        let attempts = story["attempts"].as_array().unwrap();
        let signed = attempts.iter().find(|attempt| attempt["raw"].is_string()).unwrap();
        strings(&signed["signers"])
    }

    pub(super) fn key(&self) -> Value {
        self.strongroom.desk.initiator().get(&format!("/keys/{}", self.custody.key)).ok()
    }

    pub(super) fn epoch(&self) -> u64 {
        self.key()["epoch"].as_u64().unwrap()
    }

    /// Requests a change and returns its proposal. `{}` renews the shares of the same holders.
    pub(super) fn ask(&self, change: &Value) -> String {
        let path = format!("/keys/{}/changes", self.custody.key);
        text(&self.strongroom.desk.initiator().post(&path, change).ok(), "proposal")
    }

    /// Waits until an approved change has ended, and returns the epoch.
    pub(super) fn changed(&self) -> u64 {
        let path = format!("/keys/{}", self.custody.key);
        let key = self.strongroom.desk.initiator();
        key.wait(&path, TIMEOUT, |key| key["change"].is_null())["epoch"].as_u64().unwrap()
    }

    /// Requests and approves a change, and waits for its end.
    pub(super) fn change(&self, change: &Value) -> u64 {
        let before = self.epoch();
        self.strongroom.desk.approve(&self.ask(change));
        let after = self.changed();
        assert!(after > before, "the change came to nothing: {}", self.key());
        after
    }

    pub(super) fn holders(&self) -> Vec<String> {
        strings(&self.key()["participants"])
    }

    /// Number of events of a kind in the key's history.
    pub(super) fn events(&self, kind: &str) -> usize {
        let stream = format!("key-{}", self.custody.key);
        let mut after = 0;
        let mut count = 0;
        loop {
            let client = self.strongroom.desk.client(&self.strongroom.desk.institution.auditor);
            let page = client.get(&format!("/events?after={after}&limit=500")).ok();
            let items = page["items"].as_array().unwrap();
            let happened = items.iter().flat_map(|item| events(text(item, "payload").as_bytes()));
            let is_own = |event: &LoggedEvent| event.kind == kind && event.stream == stream;
            count += happened.filter(is_own).count();
            match items.last() {
                Some(last) => after = last["position"].as_u64().unwrap(),
                None => return count,
            }
        }
    }

    /// Starts a signer that isn't enrolled yet, and adds it to the server's configuration. `number`
    /// names its folder. Returns its index among the signers.
    pub(super) fn arrive(&mut self, number: usize) -> usize {
        let strongroom = &mut self.strongroom;
        let mut signer =
            SignerProcess::one_more(&strongroom.desk.programs, &strongroom.root, number);
        signer.pin(&strongroom.desk.institution.genesis);
        signer.start();
        strongroom.server.reach(&signer);
        strongroom.server.stop();
        strongroom.server.start();
        strongroom.signers.push(signer);
        strongroom.signers.len() - 1
    }

    /// Waits until the server is connected to an enrolled signer.
    pub(super) fn reached(&self, signer: usize) {
        let id = self.strongroom.signers[signer].id.as_str();
        self.strongroom.desk.initiator().wait("/signers", TIMEOUT, |signers| {
            let signers = signers["items"].as_array().unwrap();
            signers.iter().any(|listed| listed["signer"] == id && listed["state"] == "active")
        });
    }

    /// Starts a new signer, enrols it by an approved proposal, and waits until the server is
    /// connected to it.
    pub(super) fn enrol(&mut self, number: usize) -> usize {
        let new = self.arrive(number);
        let strongroom = &self.strongroom;
        let enrolment = std::fs::read(strongroom.signers[new].enrolment()).unwrap();
        let enrolment: Value = serde_json::from_slice(&enrolment).unwrap();
        let value = |field: &str| enrolment[field].clone();
        let change = json!({"subject": {"signers": {"enrol": {
            "id": value("signer"),
            "identity_key": value("identity_key"),
            "sealing_key": value("sealing_key"),
            "witness_key": value("witness_key"),
        }}}});
        let answer = strongroom.desk.initiator().post("/proposals", &change).ok();
        strongroom.desk.approve(&text(&answer, "proposal"));
        self.reached(new);
        new
    }

    /// Retires a signer that holds no key, by an approved proposal.
    pub(super) fn retire(&self, signer: &str) {
        let retire = json!({"subject": {"signers": {"retire": {"signer": signer}}}});
        let answer = self.strongroom.desk.initiator().post("/proposals", &retire).ok();
        self.strongroom.desk.approve(&text(&answer, "proposal"));
    }

    /// The epochs of the key of which a signer has a share.
    pub(super) fn shares(&self, signer: usize) -> Vec<u64> {
        let data = &self.strongroom.signers[signer].data;
        let prefix = format!("share-{}-", self.custody.key);
        let names = std::fs::read_dir(data).unwrap().flatten();
        let names = names.filter_map(|entry| entry.file_name().into_string().ok());
        let mut epochs: Vec<u64> = names
            .filter_map(|name| name.strip_prefix(&prefix)?.strip_suffix(".sealed")?.parse().ok())
            .collect();
        epochs.sort_unstable();
        epochs
    }
}

pub(super) fn strings(value: &Value) -> Vec<String> {
    let items = value.as_array().unwrap_or_else(|| panic!("no list: {value}"));
    items.iter().map(|item| item.as_str().unwrap().to_owned()).collect()
}
