//! Makes many withdrawals over REST on real processes, for measurements. Each has a request and two
//! approvals with signatures of their own. Panics at the first error.

#![allow(
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::float_arithmetic,
    clippy::cast_precision_loss,
    clippy::as_conversions,
    clippy::format_push_string,
    clippy::missing_panics_doc,
    reason = "a measurement: it stops at the first error"
)]

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use futures::StreamExt as _;
use serde_json::{Value, json};
use strongroom_client::approval_key::ApprovalKey;
use strongroom_domain::{Asset, FundsModel, Network};
use uuid::Uuid;

use crate::approving::ApprovingPrograms;
use crate::deployment::{Deployment, Person};
use crate::journey::{Custody, FINAL, TIMEOUT, amounts, text};
use crate::logged::LogReader;
use crate::regtest::{COIN, Emulator, LightningNetwork};

/// In satoshis: the amount and the fee cap of each Lightning payment. The channels have enough for 30,000.
const OVER_LIGHTNING: u128 = 1_000;

/// A person's API token and decrypted approval key.
pub(crate) struct Speaker {
    pub(crate) id: String,
    pub(crate) token: String,
    pub(crate) key: Option<Arc<ApprovalKey>>,
}

impl Speaker {
    pub(crate) fn of(person: &Person) -> Self {
        Self {
            id: person.id.clone(),
            token: std::fs::read_to_string(&person.token_file).expect("a token").trim().to_owned(),
            key: person.key.is_some().then(|| person.approval_key()),
        }
    }
}

/// Clients of a running deployment with a funded wallet.
pub struct Withdrawals {
    http: reqwest::Client,
    url: String,
    initiator: Speaker,
    approvers: Vec<Speaker>,
    custody: Custody,
    asset: Asset,
    destination: String,
    /// On Lightning one for each withdrawal, instead of the destination.
    invoices: Mutex<Vec<String>>,
    amount: u128,
    fee_cap: u128,
}

impl Withdrawals {
    /// Creates a wallet and decrypts the approval keys. The wallet has enough for all withdrawals at once, and on
    /// networks with UTXOs one for each.
    pub fn prepare(strongroom: &mut Deployment, network: Network, count: usize) -> Self {
        let destination = strongroom.outside_address(network);
        strongroom.desk.allow(&[(network, destination.clone())]);
        let (custody, fee_cap, invoices) = if network == LightningNetwork::NETWORK {
            let custody = strongroom.lightning_custody();
            let nodes = strongroom.networks.lightning();
            let invoices = (0..count).map(|_| nodes.invoice(OVER_LIGHTNING)).collect();
            (custody, OVER_LIGHTNING, invoices)
        } else {
            let (_, _, fee_cap) = amounts(network);
            (strongroom.desk.custody(network), fee_cap, Vec::new())
        };
        let each = 4 * fee_cap;
        // The node can't send a part of what it has.
        let is_lightning = network == LightningNetwork::NETWORK;
        let stays = if is_lightning { LightningNetwork::STAYS } else { 0 };
        let funds = each * count as u128 + stays;
        match network.funds() {
            FundsModel::Outputs if network == Emulator::NETWORK => {
                for _ in 0..count {
                    strongroom.networks.cardano().fund(&custody.address, each, None);
                }
                strongroom.networks.mine(network, FINAL);
            }
            FundsModel::Outputs => {
                let each = u64::try_from(each).expect("an amount of the Bitcoin family");
                coins(strongroom, &custody, each, count);
            }
            FundsModel::Nonces | FundsModel::Expiring | FundsModel::Plain | FundsModel::Pooled => {
                strongroom.send(&custody, funds);
            }
        }
        strongroom.desk.initiator().wait(
            &format!("/accounts/{}", custody.account),
            TIMEOUT * 5,
            |account| account["account"]["available"] == funds.to_string().as_str(),
        );
        let institution = &strongroom.desk.institution;
        Self {
            http: reqwest::Client::builder().no_proxy().build().expect("a client"),
            url: strongroom.desk.url.clone(),
            initiator: Speaker::of(&institution.initiator),
            approvers: institution.approvers.iter().take(2).map(Speaker::of).collect(),
            custody,
            asset: network.native_asset(),
            destination,
            invoices: Mutex::new(invoices),
            amount: fee_cap,
            fee_cap,
        }
    }

    /// The same of a token, on an EVM network. The fees come out of the native coins.
    #[must_use]
    pub fn of_token(self, strongroom: &Deployment) -> Self {
        let contract = strongroom.networks.ethereum.deploy(COIN);
        let token = format!("{}/usdx", self.custody.network).parse().expect("an asset");
        strongroom.desk.admit(token, &format!("erc20:{contract}"));
        let custody = strongroom.desk.in_token(&self.custody, token);
        let amount = 1_000_000;
        strongroom.deposit_token(&custody, &contract, amount * 1_000_000);
        Self { custody, asset: token, amount, ..self }
    }

    /// Makes `count` withdrawals with this number of clients. Returns when the last one is
    /// approved.
    pub async fn make(&self, count: usize, clients: usize) {
        let work = futures::stream::iter(0..count);
        work.for_each_concurrent(clients, |_| self.ask_and_approve()).await;
    }

    /// Orders and requests `count` withdrawals with this number of clients, so that the programs approve them.
    pub async fn request(&self, programs: &ApprovingPrograms, count: usize, clients: usize) {
        let request = |_| async move {
            let order = programs.order(self.next_request());
            self.post("/transactions", &order, &self.initiator).await;
        };
        futures::stream::iter(0..count).for_each_concurrent(clients, request).await;
    }

    pub const fn custody(&self) -> &Custody {
        &self.custody
    }

    async fn send(&self, request: reqwest::RequestBuilder, speaker: &Speaker) -> Value {
        let response = request.bearer_auth(&speaker.token).send().await.expect("an answer");
        let status = response.status();
        let body: Value = response.json().await.expect("JSON");
        assert!(status.is_success(), "{status}: {body}");
        body
    }

    async fn post(&self, path: &str, body: &Value, speaker: &Speaker) -> Value {
        let request = self.http.post(format!("{}/api/v1{path}", self.url));
        let key = Uuid::now_v7().to_string();
        self.send(request.header("Idempotency-Key", key).json(body), speaker).await
    }

    /// Requests a withdrawal and sends both approvals.
    pub async fn ask_and_approve(&self) {
        let proposal = self.ask().await;
        for approver in &self.approvers {
            self.approve(&proposal, approver).await;
        }
    }

    /// Requests `count` withdrawals, and then measures the first approver's answers to all of them,
    /// from the request to the durable event. `per_second` limits how many answers are sent per
    /// second.
    pub async fn first_approvals(
        &self,
        count: usize,
        clients: usize,
        per_second: Option<u32>,
    ) -> Vec<Duration> {
        let proposals = futures::stream::iter(0..count).map(|_| self.ask()).buffer_unordered(32);
        let proposals: Vec<String> = proposals.collect().await;
        let started = tokio::time::Instant::now();
        let answers = futures::stream::iter(proposals.into_iter().zip(0_u32..));
        let answer = |(proposal, number): (String, u32)| async move {
            if let Some(rate) = per_second {
                let turn = Duration::from_secs(1) * number / rate.max(1);
                tokio::time::sleep_until(started + turn).await;
            }
            self.approve(&proposal, &self.approvers[0]).await
        };
        answers.map(answer).buffer_unordered(clients).collect().await
    }

    /// Returns the proposal's id.
    async fn ask(&self) -> String {
        text(&self.post("/transactions", &self.next_request(), &self.initiator).await, "proposal")
    }

    fn next_request(&self) -> Value {
        let invoice = self.invoices.lock().unwrap_or_else(PoisonError::into_inner).pop();
        json!({
            "account": self.custody.account,
            "wallet": self.custody.wallet,
            "asset": self.asset.to_string(),
            "amount": self.amount.to_string(),
            "destination": invoice.as_ref().unwrap_or(&self.destination),
            "fee_cap": self.fee_cap.to_string(),
        })
    }

    /// Reads the statement and signs it. Returns how long the answer took.
    async fn approve(&self, proposal: &str, approver: &Speaker) -> Duration {
        let path = format!("/approvals/{proposal}");
        let shown = self.http.get(format!("{}/api/v1{path}", self.url));
        let shown = shown.query(&[("approver", approver.id.as_str()), ("answer", "approve")]);
        let shown = self.send(shown, approver).await;
        let key = approver.key.as_ref().expect("an approver");
        let signature = key.sign(&text(&shown, "statement"));
        let body = json!({
            "answer": "approve",
            "key": key.public_key().to_string(),
            "signature": signature.to_string(),
        });
        let started = Instant::now();
        self.post(&path, &body, approver).await;
        started.elapsed()
    }
}

/// Three API tokens send all requests here, which the usual limit for one token wouldn't allow.
pub fn raise_limit(strongroom: &mut Deployment, requests_per_second: u32) {
    let path = strongroom.server.folder.join("strongroom.toml");
    let mut text = std::fs::read_to_string(&path).expect("a configuration");
    text.push_str(&format!("\n[limits]\nrequests_per_second = {requests_per_second}\n"));
    strongroom.server.stop();
    std::fs::write(&path, text).expect("a configuration");
    strongroom.server.start();
}

/// Pays `count` final UTXOs, each to an address of its own, in transactions of 500 outputs.
pub(crate) fn coins(strongroom: &Deployment, custody: &Custody, each: u64, count: usize) {
    let client = strongroom.desk.initiator();
    let path = format!("/wallets/{}/addresses", custody.wallet);
    let request = json!({"account": custody.account});
    let addresses: Vec<_> =
        (0..count).map(|_| text(&client.post(&path, &request).ok(), "address")).collect();
    let node = strongroom.networks.utxo(custody.network);
    // This makes the node mine the coins that it needs.
    node.fund(&addresses[0], each);
    let whole = each as f64 / 100_000_000.0;
    for some in addresses[1..].chunks(500) {
        let outputs: serde_json::Map<String, Value> =
            some.iter().map(|address| (address.clone(), json!(whole))).collect();
        node.must("sendmany", json!(["", outputs]));
    }
    strongroom.networks.mine(custody.network, FINAL);
}

/// Waits until `count` transfers are signed. Returns for each the times of its authorisation and
/// its signature in the log, in microseconds.
pub fn signings(strongroom: &Deployment, count: usize) -> Vec<(u64, u64)> {
    times(strongroom, count, ["transfer.attempt-authorised", "transfer.attempt-signed"])
}

/// Waits until `count` withdrawals are confirmed. Returns for each the times of its request and its confirmation in
/// the log, in microseconds.
pub fn confirmations(strongroom: &Deployment, count: usize) -> Vec<(u64, u64)> {
    times(strongroom, count, ["transfer.requested", "transfer.confirmed"])
}

/// Waits until the log has the second event of `count` transfers. Returns the times of both events.
fn times(strongroom: &Deployment, count: usize, [first, second]: [&str; 2]) -> Vec<(u64, u64)> {
    let mut log = LogReader::open(&strongroom.log_file());
    let mut begun = BTreeMap::new();
    let mut ended = BTreeMap::new();
    let started = Instant::now();
    while ended.len() < count {
        log.read_new(|time, event| {
            if event.kind == first {
                begun.entry(event.stream).or_insert(time);
            } else if event.kind == second {
                ended.insert(event.stream, time);
            }
        });
        let so_far = ended.len();
        assert!(started.elapsed() < TIMEOUT * 5, "{so_far} of {count} came to {second}");
        std::thread::sleep(Duration::from_millis(10));
    }
    ended.into_iter().map(|(transfer, time)| (begun[&transfer], time)).collect()
}
