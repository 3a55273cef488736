//! A load generator, which makes many withdrawals over REST against a real deployment. Each has a
//! request and two approvals, signed individually or in bulk. Panics at the first error.

#![allow(
    clippy::float_arithmetic,
    clippy::cast_precision_loss,
    clippy::as_conversions,
    clippy::format_push_string,
    reason = "a measurement: it stops at the first error"
)]

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use futures::{Stream, StreamExt as _};
use serde_json::{Value, json};
use strongroom_api_types::objects::Account;
use strongroom_credentials::approval_key::ApprovalKey;
use strongroom_domain::{Asset, FundsModel, Network};
use tokio::sync::mpsc;
use uuid::Uuid;

use crate::auto_approvers::AutoApprovers;
use crate::logged::LogReader;
use crate::prelude::*;
use crate::simulators::Emulator;
use strongroom_sandbox::deployment::{Deployment, User};
use strongroom_sandbox::journey::{CONFIRMED_DEPTH, CustodyAccount, TIMEOUT, amounts, text};
use strongroom_sandbox::regtest::{COIN, LightningNetwork};

/// The amount and the max fee of each Lightning payment, in satoshis. The channels can carry 30,000
/// such payments.
const OVER_LIGHTNING: u128 = 1_000;

/// How long a proposal waits for others to join its bulk approval.
const GATHER_TIMEOUT: Duration = Duration::from_millis(40);
/// The maximum number of bulk approvals in flight.
const MAX_PARALLEL_LISTS: usize = 8;

/// A user's API token and decrypted approval key.
pub(crate) struct UserCredentials {
    pub(crate) id: String,
    pub(crate) token: String,
    pub(crate) key: Option<Arc<ApprovalKey>>,
}

impl UserCredentials {
    pub(crate) fn new(user: &User) -> Self {
        Self {
            id: user.id.clone(),
            token: std::fs::read_to_string(&user.token_file).expect("a token").trim().to_owned(),
            key: user.key.is_some().then(|| user.approval_key()),
        }
    }
}

/// A load generator for one funded wallet of a running deployment.
pub struct Withdrawals {
    http: reqwest::Client,
    url: String,
    initiator: UserCredentials,
    approvers: Vec<UserCredentials>,
    custody: CustodyAccount,
    asset: Asset,
    destination: String,
    /// On Lightning, one invoice per withdrawal, which replaces the destination.
    invoices: Mutex<Vec<String>>,
    amount: u128,
    max_fee: u128,
}

impl Withdrawals {
    /// Creates a wallet and decrypts the approval keys. The wallet can fund `count` concurrent
    /// withdrawals, with one UTXO for each on UTXO networks.
    pub fn prepare(strongroom: &mut Deployment, network: Network, count: usize) -> Self {
        let destination = strongroom.external_address(network);
        strongroom.staff.allow(&[(network, destination.clone())]);
        let (custody, max_fee, invoices) = if network == LightningNetwork::NETWORK {
            let custody = strongroom.open_lightning_account();
            let nodes = strongroom.networks.lightning();
            let invoices = (0..count).map(|_| nodes.invoice(OVER_LIGHTNING)).collect();
            (custody, OVER_LIGHTNING, invoices)
        } else {
            let (_, _, max_fee) = amounts(network);
            (strongroom.staff.open_account(network), max_fee, Vec::new())
        };
        let each = 4 * max_fee;
        // A Lightning node can't spend its channel reserve.
        let is_lightning = network == LightningNetwork::NETWORK;
        let stays = if is_lightning { LightningNetwork::STAYS } else { 0 };
        let funds = each * count as u128 + stays;
        match network.funds() {
            FundsModel::Utxo if network == Emulator::NETWORK => {
                for _ in 0..count {
                    strongroom.networks.cardano().fund(&custody.address, each, None);
                }
                strongroom.networks.mine(network, CONFIRMED_DEPTH);
            }
            FundsModel::Utxo => {
                let each = u64::try_from(each).expect("an amount of the Bitcoin family");
                coins(strongroom, &custody, each, count);
            }
            FundsModel::AccountWithNonce
            | FundsModel::AccountWithExpiry
            | FundsModel::AccountWithMarker
            | FundsModel::NodeBalance => {
                strongroom.send(&custody, funds);
            }
        }
        strongroom.staff.initiator().wait_within(
            &format!("/accounts/{}", custody.account),
            TIMEOUT * 5,
            |account: &Account| account.available.units() == funds,
        );
        let institution = &strongroom.staff.institution;
        Self {
            http: reqwest::Client::builder().no_proxy().build().expect("a client"),
            url: strongroom.staff.url.clone(),
            initiator: UserCredentials::new(&institution.initiator),
            approvers: institution.approvers.iter().take(2).map(UserCredentials::new).collect(),
            custody,
            asset: network.native_asset(),
            destination,
            invoices: Mutex::new(invoices),
            amount: max_fee,
            max_fee,
        }
    }

    /// Switches to withdrawals of a new ERC-20 token, on an EVM network. Fees are still paid in the
    /// native asset.
    #[must_use]
    pub fn with_token(self, strongroom: &Deployment) -> Self {
        let contract = strongroom.networks.ethereum.deploy(COIN);
        let token = format!("{}/usdx", self.custody.network).parse().expect("an asset");
        strongroom.staff.admit(token, &format!("erc20:{contract}"));
        let custody = strongroom.staff.open_token_account(&self.custody, token);
        let amount = 1_000_000;
        strongroom.deposit_token(&custody, &contract, amount * 1_000_000);
        Self { custody, asset: token, amount, ..self }
    }

    /// Makes `count` withdrawals with this number of clients. Returns when the last one is
    /// approved.
    pub async fn make(&self, count: usize, clients: usize) {
        self.make_paced(count, clients, None).await;
    }

    /// Like [`Self::make`], with at most `per_second` requests per second.
    pub async fn make_paced(&self, count: usize, clients: usize, per_second: Option<u32>) {
        turns(count, per_second)
            .for_each_concurrent(clients, |()| self.request_and_approve())
            .await;
    }

    /// Like [`Self::make_paced`], with bulk approvals of up to `bulk` proposals. Clients continue
    /// with their next request, unless the approvers have fallen behind.
    pub async fn make_in_bulk(
        &self,
        count: usize,
        clients: usize,
        per_second: Option<u32>,
        bulk: usize,
    ) {
        let (sender, receiver) = mpsc::channel(bulk);
        let requesting = async move {
            let sender = &sender;
            let request = |()| async move {
                sender.send(self.request_withdrawal().await).await.expect("approvers");
            };
            turns(count, per_second).for_each_concurrent(clients, request).await;
        };
        let lists = futures::stream::unfold(receiver, |mut receiver| async move {
            let list = next_list(&mut receiver, bulk).await?;
            Some((list, receiver))
        });
        let approving = lists.for_each_concurrent(MAX_PARALLEL_LISTS, |list| async move {
            let approvals =
                self.approvers.iter().map(|approver| self.approve_list(&list, approver));
            futures::future::join_all(approvals).await;
        });
        futures::future::join(requesting, approving).await;
    }

    async fn approve_list(&self, proposals: &[String], approver: &UserCredentials) {
        let path = "/approvals/bulk";
        let url = format!("{}/api/v1{path}?proposals={}", self.url, proposals.join(","));
        let shown = self.send(self.http.get(url), approver).await;
        let key = approver.key.as_ref().expect("an approver");
        let body = json!({
            "proposals": proposals,
            "key": key.public_key().to_string(),
            "signature": key.sign(&text(&shown, "approval_message")).to_string(),
        });
        let response = self.post(path, &body, approver).await;
        assert_eq!(response["left_out"], json!([]), "every approval must count");
    }

    /// Orders and requests `count` withdrawals with this number of clients, so that the
    /// auto-approvers approve them.
    pub async fn request(&self, auto_approvers: &AutoApprovers, count: usize, clients: usize) {
        let request = |_| async move {
            let order = auto_approvers.order(self.next_request());
            self.post("/transactions", &order, &self.initiator).await;
        };
        futures::stream::iter(0..count).for_each_concurrent(clients, request).await;
    }

    /// Creates `count` clients, each with an account and a deposit address in `wallet`.
    pub async fn create_clients(&self, wallet: &str, count: usize, concurrency: usize) {
        let path = &format!("/wallets/{wallet}/addresses");
        let create = |number| async move {
            let request = json!({ "external_id": format!("user-{number}") });
            let client = self.post("/clients", &request, &self.initiator).await;
            self.post(path, &json!({ "client_id": client["id"] }), &self.initiator).await;
        };
        futures::stream::iter(0..count).for_each_concurrent(concurrency, create).await;
    }

    /// Returns the wallet and account that the withdrawals are paid from.
    pub const fn custody(&self) -> &CustodyAccount {
        &self.custody
    }

    async fn send(&self, request: reqwest::RequestBuilder, caller: &UserCredentials) -> Value {
        let response = request.bearer_auth(&caller.token).send().await.expect("a response");
        let status = response.status();
        let body: Value = response.json().await.expect("JSON");
        assert!(status.is_success(), "{status}: {body}");
        body
    }

    async fn post(&self, path: &str, body: &Value, caller: &UserCredentials) -> Value {
        let request = self.http.post(format!("{}/api/v1{path}", self.url));
        let key = Uuid::now_v7().to_string();
        self.send(request.header("Idempotency-Key", key).json(body), caller).await
    }

    /// Requests a withdrawal and sends both approvals.
    pub async fn request_and_approve(&self) {
        let proposal = self.request_withdrawal().await;
        for approver in &self.approvers {
            self.approve(&proposal, approver).await;
        }
    }

    /// Requests `count` withdrawals, and then measures the first approver's votes on all of them,
    /// from the request to the durable event. `per_second` limits how many votes are sent per
    /// second.
    pub async fn first_approvals(
        &self,
        count: usize,
        clients: usize,
        per_second: Option<u32>,
    ) -> Vec<Duration> {
        let proposals =
            futures::stream::iter(0..count).map(|_| self.request_withdrawal()).buffer_unordered(32);
        let proposals: Vec<String> = proposals.collect().await;
        let responses = turns(count, per_second).zip(futures::stream::iter(&proposals));
        let responses = responses.map(|((), proposal)| self.approve(proposal, &self.approvers[0]));
        responses.buffer_unordered(clients).collect().await
    }

    /// Requests a withdrawal, and returns its proposal's ID.
    async fn request_withdrawal(&self) -> String {
        let transaction = self.post("/transactions", &self.next_request(), &self.initiator).await;
        text(&transaction, "approval_id")
    }

    fn next_request(&self) -> Value {
        let invoice = self.invoices.lock().unwrap_or_else(PoisonError::into_inner).pop();
        json!({
            "external_id": Uuid::now_v7().to_string(),
            "account_id": self.custody.account,
            "wallet_id": self.custody.wallet,
            "asset": self.asset.to_string(),
            "amount": self.amount.to_string(),
            "destination": invoice.as_ref().unwrap_or(&self.destination),
            "max_fee": self.max_fee.to_string(),
        })
    }

    /// Reads the approval message and signs it. Returns how long the vote took.
    async fn approve(&self, proposal: &str, approver: &UserCredentials) -> Duration {
        let path = format!("/approvals/{proposal}");
        let shown = self.http.get(format!("{}/api/v1{path}/message", self.url));
        let shown = shown.query(&[("approver_id", approver.id.as_str()), ("vote", "approve")]);
        let shown = self.send(shown, approver).await;
        let key = approver.key.as_ref().expect("an approver");
        let signature = key.sign(&text(&shown, "message"));
        let body = json!({
            "vote": "approve",
            "key": key.public_key().to_string(),
            "signature": signature.to_string(),
        });
        let started = Instant::now();
        self.post(&path, &body, approver).await;
        started.elapsed()
    }
}

/// Returns a stream of `count` ticks, with at most `per_second` per second.
fn turns(count: usize, per_second: Option<u32>) -> impl Stream<Item = ()> {
    let started = tokio::time::Instant::now();
    futures::stream::iter((0_u32..).take(count)).then(move |number| async move {
        if let Some(rate) = per_second {
            tokio::time::sleep_until(started + Duration::from_secs(1) * number / rate.max(1)).await;
        }
    })
}

/// Waits for a proposal, and then briefly for more. Returns `None` after the last one.
async fn next_list(proposals: &mut mpsc::Receiver<String>, max: usize) -> Option<Vec<String>> {
    let mut list = vec![proposals.recv().await?];
    let deadline = tokio::time::Instant::now() + GATHER_TIMEOUT;
    while list.len() < max
        && let Ok(Some(proposal)) = tokio::time::timeout_at(deadline, proposals.recv()).await
    {
        list.push(proposal);
    }
    Some(list)
}

/// Restarts the server with a higher rate limit. Three API tokens send all of the load, which would
/// exceed the default limit per API token.
pub fn raise_limit(strongroom: &mut Deployment, requests_per_second: u32) {
    let path = strongroom.server.directory.join("strongroom.toml");
    let mut text = std::fs::read_to_string(&path).expect("a configuration");
    text.push_str(&format!("\n[limits]\nrequests_per_second = {requests_per_second}\n"));
    strongroom.server.stop();
    std::fs::write(&path, text).expect("a configuration");
    strongroom.server.start();
}

/// Deposits `count` confirmed UTXOs, each to its own address, in transactions of up to 500 outputs.
pub(crate) fn coins(strongroom: &Deployment, custody: &CustodyAccount, each: u64, count: usize) {
    let client = strongroom.staff.initiator();
    let path = format!("/wallets/{}/addresses", custody.wallet);
    let request = json!({"account_id": custody.account});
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
        // The node accepts only a short chain of such unconfirmed transactions. Mining also matures
        // more coinbases.
        node.mine(1);
    }
    strongroom.networks.mine(custody.network, CONFIRMED_DEPTH);
}

/// Waits until `count` transfers are signed. Returns for each the times of its authorization and
/// its signature in the log, in microseconds.
pub fn signings(strongroom: &Deployment, count: usize) -> Vec<(u64, u64)> {
    times(strongroom, count, "transfer.attempt_authorized", &["transfer.attempt_signed"])
}

/// Waits until `count` withdrawals are broadcast. Returns for each the times of its request and its
/// broadcast in the log, in microseconds.
pub fn broadcasts(strongroom: &Deployment, count: usize) -> Vec<(u64, u64)> {
    // A fast chain can confirm a transaction before the server has recorded its broadcast.
    let ends = ["transfer.attempt_broadcast", "transfer.confirmed"];
    times(strongroom, count, "transfer.requested", &ends)
}

/// Waits until `count` withdrawals are confirmed. Returns for each the times of its request and its
/// confirmation in the log, in microseconds.
pub fn confirmations(strongroom: &Deployment, count: usize) -> Vec<(u64, u64)> {
    times(strongroom, count, "transfer.requested", &["transfer.confirmed"])
}

/// Waits until the log has one of the `ends` of `count` transfers. Returns the times of `first` and
/// of that event.
fn times(strongroom: &Deployment, count: usize, first: &str, ends: &[&str]) -> Vec<(u64, u64)> {
    let mut log = LogReader::open(&strongroom.log_file());
    let mut begun = BTreeMap::new();
    let mut ended = BTreeMap::new();
    let mut batches = std::collections::BTreeSet::new();
    let started = Instant::now();
    while ended.len() < count {
        log.read_new(|time, event| {
            if event.kind == first {
                begun.entry(event.stream).or_insert(time);
            } else if event.kind == "transfer.batch_formed" {
                batches.insert(event.stream);
            } else if ends.contains(&event.kind.as_str()) && !batches.contains(&event.stream) {
                ended.entry(event.stream).or_insert(time);
            }
        });
        let so_far = ended.len();
        assert!(started.elapsed() < TIMEOUT * 5, "only {so_far} of {count} reached {ends:?}");
        std::thread::sleep(Duration::from_millis(10));
    }
    ended.into_iter().map(|(transfer, time)| (begun[&transfer], time)).collect()
}
