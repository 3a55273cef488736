//! Kills the server after every step of a withdrawal, and each signer while it signs. After a
//! restart, each transfer must be on chain exactly once.
//!
//! If another process would take the next step immediately, it is paused with SIGSTOP. This
//! guarantees that the server is killed before that step, without any test hooks in the product.
//!
//! An *attempt* is the transaction that the server builds for a transfer.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::{Value, json};
use strongroom_api_types::TransferState;
use strongroom_domain::{FundsModel, Network};
use strongroom_harness::prelude::*;
use strongroom_harness::simulators::{Devnet, Emulator};
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{
    CONFIRMED_DEPTH, CustodyAccount, TIMEOUT, Withdrawal, amounts, text,
};
use strongroom_sandbox::regtest::LightningNetwork;

/// Kills the server between the steps of withdrawals, and tracks what must survive each crash. Each
/// withdrawal has a distinct destination.
struct CrashWalk {
    strongroom: Deployment,
    custody: CustodyAccount,
    destinations: Vec<String>,
    paid: Vec<(String, u128)>,
    transfers: Vec<String>,
    /// The log head that the server reported before it was killed. `None` while it runs.
    acknowledged: Option<Value>,
}

impl CrashWalk {
    fn start(network: Network, steps: usize) -> Self {
        let mut strongroom = Deployment::temporary(Networks::with(network));
        let destinations = strongroom.allowlisted_addresses(network, steps);
        let custody = if network == LightningNetwork::NETWORK {
            strongroom.open_lightning_account()
        } else {
            strongroom.staff.open_account(network)
        };
        let (deposit, _, _) = amounts(network);
        // Two UTXOs, so that a withdrawal doesn't wait for the previous one's change.
        for _ in 0..2 {
            strongroom.deposit(&custody, deposit);
        }
        let paid = Vec::new();
        let transfers = Vec::new();
        Self { strongroom, custody, destinations, paid, transfers, acknowledged: None }
    }

    /// Requests the next withdrawal. Returns the IDs of the transfer and its proposal.
    fn ask(&mut self) -> (String, String) {
        let mut destination = self.destinations.pop().expect("a destination for each step");
        let (_, amount, max_fee) = amounts(self.custody.network);
        let amount = amount / 10;
        if self.custody.network == LightningNetwork::NETWORK {
            destination = self.strongroom.networks.lightning().invoice(amount);
        }
        let payment = Withdrawal { custody: self.custody.clone(), destination, amount, max_fee };
        self.paid.push((payment.destination.clone(), amount));
        let (transfer, proposal) = self.strongroom.staff.request_withdrawal(&payment);
        self.transfers.push(transfer.clone());
        (transfer, proposal)
    }

    fn settle(&self, transfer: &str) {
        self.strongroom.settle(self.custody.network, transfer);
    }

    fn restart_server(&mut self) {
        self.kill_server();
        self.start_server();
    }

    fn kill_server(&mut self) {
        self.acknowledged = Some(self.strongroom.staff.initiator().get("/log/head").ok());
        self.strongroom.server.kill();
    }

    /// Checks that the log still has what the server acknowledged before it was killed.
    fn start_server(&mut self) {
        self.strongroom.server.start();
        let client = self.strongroom.staff.initiator();
        let head = self.acknowledged.take().expect("it was killed before");
        let before = head["position"].as_u64().unwrap() - 1;
        let page = client.get(&format!("/log/entries?after={before}&limit=1")).ok();
        let entry = &page["items"][0];
        assert_eq!((&entry["position"], &entry["leaf"]), (&head["position"], &head["leaf"]));
        for transfer in &self.transfers {
            client.get(&format!("/transactions/{transfer}")).ok();
        }
    }

    /// Sends a signal to the chain's node. On Lightning it goes to the gate, the service through
    /// which the server reaches the node.
    fn node(&self, signal: &str) {
        match self.custody.network.funds() {
            FundsModel::AccountWithMarker => self.strongroom.networks.solana().signal(signal),
            FundsModel::AccountWithExpiry => self.strongroom.networks.tron().signal(signal),
            FundsModel::NodeBalance => self.strongroom.gate.as_ref().unwrap().signal(signal),
            FundsModel::AccountWithNonce if self.custody.network == Devnet::NETWORK => {
                self.strongroom.networks.starknet().signal(signal);
            }
            FundsModel::AccountWithNonce => self.strongroom.networks.ethereum.signal(signal),
            FundsModel::Utxo if self.custody.network == Emulator::NETWORK => {
                self.strongroom.networks.cardano().signal(signal);
            }
            FundsModel::Utxo => {
                self.strongroom.networks.utxo(self.custody.network).signal(signal);
            }
        }
    }

    /// Returns how much an external address has received, according to the node.
    fn received(&self, address: &str) -> u128 {
        match self.custody.network.funds() {
            FundsModel::AccountWithMarker => self.strongroom.networks.solana().balance(address),
            FundsModel::AccountWithExpiry => self.strongroom.networks.tron().balance(address),
            FundsModel::NodeBalance => self.strongroom.networks.lightning().received(address),
            FundsModel::AccountWithNonce if self.custody.network == Devnet::NETWORK => {
                self.strongroom.networks.starknet().balance(address)
            }
            FundsModel::AccountWithNonce => {
                let balance = self
                    .strongroom
                    .networks
                    .ethereum
                    .must("eth_getBalance", json!([address, "latest"]));
                u128::from_str_radix(balance.as_str().unwrap().trim_start_matches("0x"), 16)
                    .unwrap()
            }
            FundsModel::Utxo if self.custody.network == Emulator::NETWORK => {
                self.strongroom.networks.cardano().balance(address, "lovelace")
            }
            FundsModel::Utxo => {
                let node = self.strongroom.networks.utxo(self.custody.network);
                let received = node.must("getreceivedbyaddress", json!([address, 1]));
                let text = received.to_string();
                let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
                format!("{whole}{fraction:0<8}").parse().unwrap()
            }
        }
    }

    fn each_payee_was_paid_once(&self) {
        for (destination, amount) in &self.paid {
            assert_eq!(self.received(destination), *amount, "{destination}");
        }
        self.no_attempt_was_signed_twice();
        self.strongroom.audit();
    }

    /// Checks that all signers recorded the same transaction for each transfer.
    fn no_attempt_was_signed_twice(&self) {
        let mut unsigned: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for signer in &self.strongroom.signers {
            for maybe_signed in signing_history(&signer.directory) {
                let transactions = unsigned.entry(text(&maybe_signed, "transfer")).or_default();
                transactions.insert(text(&maybe_signed, "unsigned"));
            }
        }
        for transfer in &self.transfers {
            let maybe_signed = unsigned.get(transfer).map_or(0, BTreeSet::len);
            assert_eq!(maybe_signed, 1, "transactions recorded for {transfer}: {unsigned:?}");
        }
    }
}

/// Returns the transactions that a signer has recorded in its journal, which it does before it
/// signs one. A line has a checksum, a sequence number, a batch, the remaining count, and JSON.
fn signing_history(directory: &std::path::Path) -> Vec<Value> {
    let journal = std::fs::read_to_string(directory.join("data/journal")).expect("a journal");
    // The signer may be writing the last line at this moment.
    let whole = journal.rsplit_once('\n').map_or("", |(whole, _)| whole);
    let record = |line: &str| -> Value {
        let json = line.splitn(5, ' ').nth(4).unwrap_or_else(|| panic!("no record: {line}"));
        serde_json::from_str(json).unwrap_or_else(|error| panic!("{error}: {line}"))
    };
    whole
        .lines()
        .map(record)
        .map(|mut record| record["maybe_signed"].take())
        .filter(Value::is_object)
        .collect()
}

/// Whether a signer's journal has a recorded attempt of this transfer.
fn has_recorded(directory: &std::path::Path, transfer: &str) -> bool {
    signing_history(directory).iter().any(|maybe_signed| maybe_signed["transfer"] == transfer)
}

fn until(what: &str, done: impl Fn() -> bool) {
    let started = Instant::now();
    while !done() {
        assert!(started.elapsed() < TIMEOUT, "{what} did not happen");
        std::thread::sleep(Duration::from_millis(5));
    }
}

fn the_server_is_killed_at_every_step(network: Network) {
    let mut walk = CrashWalk::start(network, 9);

    // After the request.
    let (transfer, proposal) = walk.ask();
    walk.restart_server();
    walk.strongroom.staff.approve(&proposal);
    walk.settle(&transfer);

    // After one of two approvals.
    let (transfer, proposal) = walk.ask();
    let first = walk.strongroom.staff.institution.approvers[0].clone();
    walk.strongroom.staff.approve_as(&first, &proposal).unwrap();
    walk.restart_server();
    let second = walk.strongroom.staff.institution.approvers[1].clone();
    walk.strongroom.staff.approve_as(&second, &proposal).unwrap();
    walk.settle(&transfer);

    // After both approvals. The node hangs, so no transaction is built.
    let (transfer, proposal) = walk.ask();
    walk.node("STOP");
    walk.strongroom.staff.approve(&proposal);
    walk.kill_server();
    walk.node("CONT");
    walk.start_server();
    walk.settle(&transfer);

    // After the authorization, before any signer has received a request.
    let (transfer, proposal) = walk.ask();
    walk.strongroom.signal_signers("STOP");
    walk.strongroom.staff.approve(&proposal);
    walk.strongroom.staff.await_state(&transfer, &[TransferState::Signing]);
    walk.kill_server();
    walk.strongroom.signal_signers("CONT");
    walk.start_server();
    walk.settle(&transfer);

    // After a signer has recorded the attempt, before the server reads the response.
    let (transfer, proposal) = walk.ask();
    walk.strongroom.staff.approve(&proposal);
    let directories: Vec<_> = walk.strongroom.signers.iter().map(|s| s.directory.clone()).collect();
    until("a recorded attempt", || {
        directories.iter().any(|directory| has_recorded(directory, &transfer))
    });
    walk.restart_server();
    walk.settle(&transfer);

    signed_and_later(&mut walk);
    walk.each_payee_was_paid_once();
    walk.strongroom.stop();
}

fn signed_and_later(walk: &mut CrashWalk) {
    let network = walk.custody.network;
    // After the signature. The node hangs, so nothing is broadcast.
    let transfer = signed_but_not_broadcast(walk);
    walk.kill_server();
    walk.node("CONT");
    walk.start_server();
    walk.settle(&transfer);

    // After the broadcast, before the log has it: the node's response is lost.
    let transfer = signed_but_not_broadcast(walk);
    let shown =
        walk.strongroom.staff.initiator().get(&format!("/transactions/{transfer}/details")).ok();
    let raw = text(&shown["attempts"][0], "raw");
    walk.kill_server();
    walk.node("CONT");
    match network.funds() {
        FundsModel::AccountWithExpiry => walk.strongroom.networks.tron().submit(&raw),
        // The gate takes orders only from the server.
        FundsModel::NodeBalance => {}
        FundsModel::AccountWithMarker => {
            let raw = STANDARD.encode(hex::decode(&raw).unwrap());
            walk.strongroom.networks.solana().must("sendTransaction", json!([raw]));
        }
        FundsModel::AccountWithNonce if network == Devnet::NETWORK => {
            walk.strongroom.networks.starknet().submit(&raw);
        }
        FundsModel::AccountWithNonce => {
            let raw = format!("0x{raw}");
            walk.strongroom.networks.ethereum.must("eth_sendRawTransaction", json!([raw]));
        }
        FundsModel::Utxo if network == Emulator::NETWORK => {
            walk.strongroom.networks.cardano().submit(&raw);
        }
        FundsModel::Utxo => {
            walk.strongroom.networks.utxo(network).must("sendrawtransaction", json!([raw]));
        }
    }
    walk.start_server();
    walk.settle(&transfer);

    // After the broadcast is in the log.
    let (transfer, proposal) = walk.ask();
    walk.strongroom.staff.approve(&proposal);
    walk.strongroom
        .staff
        .await_state(&transfer, &[TransferState::Broadcast, TransferState::Confirmed]);
    walk.restart_server();
    walk.settle(&transfer);

    // The payment becomes final while the server is stopped.
    let (transfer, proposal) = walk.ask();
    walk.strongroom.staff.approve(&proposal);
    walk.strongroom
        .staff
        .await_state(&transfer, &[TransferState::Broadcast, TransferState::Confirmed]);
    walk.kill_server();
    walk.strongroom.networks.mine(network, CONFIRMED_DEPTH);
    walk.start_server();
    walk.strongroom.staff.await_state(&transfer, &[TransferState::Confirmed]);
}

/// Takes a withdrawal as far as its signature, and leaves the node paused.
fn signed_but_not_broadcast(walk: &mut CrashWalk) -> String {
    let (transfer, proposal) = walk.ask();
    walk.strongroom.signal_signers("STOP");
    walk.strongroom.staff.approve(&proposal);
    walk.strongroom.staff.await_state(&transfer, &[TransferState::Signing]);
    walk.node("STOP");
    walk.strongroom.signal_signers("CONT");
    walk.strongroom.staff.await_state(&transfer, &[TransferState::Signed]);
    transfer
}

#[test]
#[ignore = "needs softhsm, litecoind, anvil"]
fn a_server_killed_at_any_step_pays_once_on_litecoin() {
    the_server_is_killed_at_every_step(Network::LITECOIN_REGTEST);
}

#[test]
#[ignore = "slow"]
fn a_server_killed_at_any_step_pays_once_on_ethereum() {
    the_server_is_killed_at_every_step(Network::ETHEREUM_DEV);
}

#[test]
#[ignore = "e2e; nightly"]
fn a_server_killed_at_any_step_pays_once_on_solana() {
    the_server_is_killed_at_every_step(Network::SOLANA_DEVNET);
}

#[test]
#[ignore = "e2e; nightly"]
fn a_server_killed_at_any_step_pays_once_on_tron() {
    the_server_is_killed_at_every_step(Network::TRON_NILE);
}

#[test]
#[ignore = "e2e; nightly"]
fn a_server_killed_at_any_step_pays_once_on_cardano() {
    the_server_is_killed_at_every_step(Network::CARDANO_PREPROD);
}

#[test]
#[ignore = "needs lightning"]
fn a_server_killed_at_any_step_pays_once_on_lightning() {
    the_server_is_killed_at_every_step(Network::LIGHTNING_REGTEST);
}

#[test]
#[ignore = "needs starknet"]
fn a_server_killed_at_any_step_pays_once_on_starknet() {
    the_server_is_killed_at_every_step(Network::STARKNET_DEV);
}

/// Kills each signer before it reads a request, and again after it has written the recorded attempt
/// to disk.
fn each_signer_is_killed_while_it_signs(network: Network, signers: &[usize]) {
    let mut walk = CrashWalk::start(network, signers.len() * 2);
    for signer in signers {
        // With one of three participants down, both others must sign. The signer with the HSM signs
        // alone.
        let other = (signers.len() > 1).then(|| (signer + 1) % signers.len());
        let away = |walk: &mut CrashWalk| {
            if let Some(gone) = other {
                walk.strongroom.signers[gone].kill();
            }
        };
        let back = |walk: &mut CrashWalk| {
            walk.strongroom.signers[*signer].kill();
            for back in other.into_iter().chain([*signer]) {
                walk.strongroom.signers[back].start();
            }
        };
        // If the signer were stopped before the server has reconnected, signing would never begin.
        walk.strongroom.staff.initiator().wait("/signers", TIMEOUT, |signers| {
            signers["data"]
                .as_array()
                .unwrap()
                .iter()
                .all(|signer| signer["state"] != "unreachable")
        });
        away(&mut walk);
        let (transfer, proposal) = walk.ask();
        walk.strongroom.signers[*signer].signal("STOP");
        walk.strongroom.staff.approve(&proposal);
        walk.strongroom.staff.await_state(&transfer, &[TransferState::Signing]);
        back(&mut walk);
        walk.settle(&transfer);

        away(&mut walk);
        let (transfer, proposal) = walk.ask();
        walk.strongroom.staff.approve(&proposal);
        let directory = walk.strongroom.signers[*signer].directory.clone();
        until("its recorded attempt", || has_recorded(&directory, &transfer));
        back(&mut walk);
        walk.settle(&transfer);
    }
    walk.each_payee_was_paid_once();
    walk.strongroom.stop();
}

#[test]
#[ignore = "e2e"]
fn a_participant_killed_while_it_signs_signs_nothing_twice() {
    each_signer_is_killed_while_it_signs(Network::LITECOIN_REGTEST, &[0, 1, 2]);
}

#[test]
#[ignore = "e2e"]
fn an_hsm_signer_killed_while_it_signs_signs_nothing_twice() {
    each_signer_is_killed_while_it_signs(Network::ETHEREUM_DEV, &[3]);
}

#[test]
#[ignore = "e2e"]
fn two_of_three_signers_sign_and_one_alone_waits() {
    let mut walk = CrashWalk::start(Network::LITECOIN_REGTEST, 2);

    walk.strongroom.signers[0].kill();
    let (transfer, proposal) = walk.ask();
    walk.strongroom.staff.approve(&proposal);
    walk.settle(&transfer);

    walk.strongroom.signers[1].kill();
    let (transfer, proposal) = walk.ask();
    walk.strongroom.staff.approve(&proposal);
    let path = "/signers";
    let client = walk.strongroom.staff.initiator();
    client.wait(path, TIMEOUT, |signers| {
        let lost = signers["data"].as_array().unwrap().iter();
        lost.filter(|signer| signer["state"] == "unreachable").count() == 2
    });
    let waiting = walk
        .strongroom
        .staff
        .await_state(&transfer, &[TransferState::Approved, TransferState::Signing]);
    assert_eq!(waiting.transaction.txid, None);
    walk.strongroom.signers[0].start();
    walk.settle(&transfer);
    walk.each_payee_was_paid_once();
    walk.strongroom.stop();
}
