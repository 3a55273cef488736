//! End-to-end tests of key changes (refresh and reshare) while the key is in use. The address stays
//! the same, payments continue, and all signers end in the same *epoch* (generation of shares) even
//! if some are killed.
//!
//! The first three signers hold the key, and two of them sign. The fourth has no share of it, but
//! like them it is a *witness*, which cosigns the log's checkpoints.

mod cli;
mod killed;
mod lifecycle;
mod restored;
mod silent;
mod stolen;

use serde_json::{Value, json};
use strongroom_domain::Network;
use strongroom_harness::logged::{LoggedEvent, events};
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks, SignerProcess, Staff};
use strongroom_sandbox::journey::{TIMEOUT, Withdrawal, text};

/// Starts a deployment with a funded Litecoin wallet. Returns it with a small withdrawal and the
/// wallet's key.
fn start() -> (Deployment, Withdrawal, ThresholdKey) {
    let strongroom = Deployment::temporary(Networks::without_bitcoin());
    let payment = strongroom.prepare_withdrawal(Network::LITECOIN_REGTEST, 2).divided_by(20);
    let key = ThresholdKey { staff: strongroom.staff.clone(), id: payment.custody.key.clone() };
    (strongroom, payment, key)
}

/// Refreshes, reshares and inspects one threshold key.
struct ThresholdKey {
    staff: Staff,
    id: String,
}

impl ThresholdKey {
    fn details(&self) -> Value {
        self.staff.initiator().get(&format!("/keys/{}", self.id)).ok()
    }

    fn epoch(&self) -> u64 {
        self.details()["epoch"].as_u64().unwrap()
    }

    fn participants(&self) -> Vec<String> {
        serde_json::from_value(self.details()["participants"].take()).unwrap()
    }

    /// Proposes a reshare, or a refresh if `change` is `{}`. Returns the proposal's ID.
    fn propose_change(&self, change: &Value) -> String {
        let path = format!("/keys/{}/changes", self.id);
        text(&self.staff.initiator().post(&path, change).ok(), "proposal")
    }

    /// Waits until the approved change has succeeded or failed, and returns the epoch.
    fn await_change(&self) -> u64 {
        let path = format!("/keys/{}", self.id);
        let key = self.staff.initiator().wait(&path, TIMEOUT, |key| key["change"].is_null());
        key["epoch"].as_u64().unwrap()
    }

    /// Proposes and approves a change, asserts that it succeeds, and returns the new epoch.
    fn change(&self, change: &Value) -> u64 {
        let before = self.epoch();
        self.staff.approve(&self.propose_change(change));
        let after = self.await_change();
        assert!(after > before, "the change failed: {}", self.details());
        after
    }

    /// Returns the number of events of a kind in the key's history.
    fn events(&self, kind: &str) -> usize {
        let stream = format!("key-{}", self.id);
        let mut after = 0;
        let mut count = 0;
        loop {
            let client = self.staff.auditor();
            let page = client.get(&format!("/log/entries?after={after}&limit=500")).ok();
            let items = page["items"].as_array().unwrap();
            let logged = items.iter().flat_map(|item| events(text(item, "payload").as_bytes()));
            let is_own = |event: &LoggedEvent| event.kind == kind && event.stream == stream;
            count += logged.filter(is_own).count();
            match items.last() {
                Some(last) => after = last["position"].as_u64().unwrap(),
                None => return count,
            }
        }
    }

    /// Returns the epochs of the key in which a signer holds a share.
    fn shares(&self, signer: &SignerProcess) -> Vec<u64> {
        let prefix = format!("share-{}-", self.id);
        let names = std::fs::read_dir(&signer.data).unwrap().flatten();
        let names = names.filter_map(|entry| entry.file_name().into_string().ok());
        let mut epochs: Vec<u64> = names
            .filter_map(|name| name.strip_prefix(&prefix)?.strip_suffix(".sealed")?.parse().ok())
            .collect();
        epochs.sort_unstable();
        epochs
    }
}

/// Starts another signer and adds it to the server's configuration, without enrolling it. Returns
/// its index.
fn add_signer(strongroom: &mut Deployment) -> usize {
    let index = strongroom.signers.len();
    let mut signer =
        SignerProcess::init_additional(&strongroom.staff.binaries, &strongroom.root, index + 1);
    signer.pin(&strongroom.staff.institution.genesis);
    signer.start();
    strongroom.restart_server(|stopped| stopped.server.add_signer(&signer));
    strongroom.signers.push(signer);
    index
}

/// Like [`add_signer`], but also enrolls the signer and waits until the server is connected to it.
fn enroll_signer(strongroom: &mut Deployment) -> usize {
    let new = add_signer(strongroom);
    let enrollment = std::fs::read(strongroom.signers[new].enrollment()).unwrap();
    let enrollment: Value = serde_json::from_slice(&enrollment).unwrap();
    let value = |field: &str| enrollment[field].clone();
    let change = json!({"subject": {"signers": {"enroll": {
        "id": value("signer"),
        "identity_key": value("identity_key"),
        "witness_key": value("witness_key"),
    }}}});
    strongroom.staff.post_and_approve("/approvals", &change);
    strongroom.staff.await_signer(&strongroom.signers[new].id);
    new
}
