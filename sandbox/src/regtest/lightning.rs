//! A line of three Lightning nodes on regtest: the institution's, a router, and a counterparty that
//! tests use to send and receive payments.

#![allow(clippy::indexing_slicing, reason = "a missing member is null")]

use std::{any::Any, thread};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::{Value, json};
use strongroom_domain::Network;

use super::Btcd;
use super::bitcoin_regtest::{BitcoinRegtest as _, text};
use super::lnd::{Lnd, until};

/// The capacity of each channel, in satoshis. lnd keeps a 1% reserve on each side.
const CAPACITY: u64 = 200_000_000;

/// The number of confirmations after which a channel is announced.
const ANNOUNCED: u32 = 6;

/// The expiry of invoices, in seconds.
const VALID_S: u64 = 3_600;

/// Three lnd nodes, connected by two channels through the router.
pub struct LightningNetwork {
    /// The institution's node. It starts without funds, so it must receive before it can pay.
    pub ours: Lnd,
    /// Forwards payments between the other two.
    pub router: Lnd,
    /// The outside world. It can pay and receive.
    pub payee: Lnd,
    /// A resource of the caller's that must outlive the nodes. It is declared last, and so is
    /// dropped after them.
    pub guard: Option<Box<dyn Any + Send + Sync>>,
}

impl LightningNetwork {
    /// The network that the nodes run on.
    pub const NETWORK: Network = Network::LIGHTNING_REGTEST;

    /// The channel capacity in satoshis, which exceeds what our node can receive.
    pub const CAPACITY: u128 = CAPACITY as u128;

    /// Starts the nodes on the chain of `btcd`, and opens their channels.
    pub fn start(btcd: &Btcd) -> Self {
        // Light clients don't sync to a chain with an old tip, and the genesis block is dated 2011.
        btcd.mine(1);
        // Our node forwards nothing for others, as the operators' guide requires.
        let [ours, router, payee] =
            [["--rejecthtlc"].as_slice(), &[], &[]].map(|more| Lnd::arguments(btcd, more));
        let [ours, router, payee] = thread::scope(|scope| {
            let started = [ours, router, payee].map(|with| scope.spawn(move || Lnd::start(with)));
            started.map(|node| node.join().expect("lnd starts"))
        });
        open_channels(btcd, &router, [(&ours, 0), (&payee, CAPACITY / 4 * 3)]);
        for node in [&ours, &router, &payee] {
            until("a node knows both channels", || knows_channels(node));
        }
        Self { ours, router, payee, guard: None }
    }

    /// Creates an invoice at the payee.
    pub fn invoice(&self, satoshis: u128) -> String {
        self.payee.invoice(satoshis, VALID_S)
    }

    /// Returns the amount that the payee has received for an invoice, in satoshis.
    pub fn received(&self, invoice: &str) -> u128 {
        text(&self.payee.invoiced(invoice)["amt_paid_sat"]).parse().expect("satoshis")
    }
}

/// Opens a channel from the router to each node, pushing the given satoshis to that node.
fn open_channels(btcd: &Btcd, router: &Lnd, to: [(&Lnd, u64); 2]) {
    let funds = text(&router.must("/v1/newaddress", None)["address"]);
    for _ in to {
        btcd.fund(&funds, 2 * CAPACITY);
    }
    btcd.mine(1);
    for (node, gets) in to {
        let id = node.id();
        let peer = json!({ "addr": { "pubkey": id, "host": node.address }, "perm": true });
        router.must("/v1/peers", Some(&peer));
        let channel = json!({
            "node_pubkey": STANDARD.encode(hex::decode(id).expect("a key")),
            "local_funding_amount": CAPACITY.to_string(),
            "push_sat": gets.to_string(),
            "sat_per_vbyte": "2",
        });
        // Fails until both nodes have synced the latest blocks.
        until("a channel is opened", || router.call("/v1/channels", Some(&channel)).is_ok());
    }
    let waiting = || btcd.must("getrawmempool", json!([])).as_array().map_or(0, Vec::len);
    until("btcd has the channels' transactions", || waiting() == to.len());
    btcd.mine(ANNOUNCED);
    for (node, _) in to {
        let path = "/v1/channels?active_only=true";
        until("a channel is active", || node.must(path, None)["channels"][0].is_object());
    }
}

/// Returns whether a node could route through both channels.
fn knows_channels(node: &Lnd) -> bool {
    let graph = node.must("/v1/graph", None);
    let is_usable = |edge: &&Value| {
        ["node1_policy", "node2_policy"].iter().all(|policy| edge[policy].is_object())
    };
    let edges = graph["edges"].as_array().map_or(0, |edges| edges.iter().filter(is_usable).count());
    edges == 2
}
