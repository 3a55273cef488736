//! Tests the observer on Ethereum. An observer is a separate service that checks the event log
//! against its own node, signs what is true, and raises alerts about the rest.
//!
//! One test runs these steps in order: counting the observer's node requests, a hidden deposit, a
//! theft, a surplus that is credited as a deposit, and a false confirmation. The server and the
//! observer each reach anvil through their own proxy. The server's proxy can hide payments.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use serde_json::{Value, json};
use strongroom_api_types::TransferState;
use strongroom_domain::Network;
use strongroom_domain::attestation::AttestedFact;
use strongroom_harness::logged;
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{
    CONFIRMED_DEPTH, CustodyAccount, TIMEOUT, Withdrawal, amounts, text,
};
use strongroom_sandbox::regtest::{Anvil, serve_json};

use super::compromised_log::CompromisedLog;
use super::{AlertReceiver, await_signature, enroll_observer, wait_until};

const NETWORK: Network = Network::ETHEREUM_DEV;
/// The observer counts as idle once it has requested only the latest block this many times in a
/// row.
const IDLE_POLLS: usize = 3;

/// A proxy in front of anvil, which records all calls.
#[derive(Default)]
struct NodeProxy {
    calls: Mutex<Vec<Value>>,
    /// While this is set, blocks have no transactions.
    is_hiding: AtomicBool,
}

impl NodeProxy {
    /// Starts a proxy, and puts it in the node's place in a configuration file.
    fn insert(node: &Anvil, config: &Path) -> Arc<Self> {
        let proxy = Arc::new(Self::default());
        let serving = Arc::clone(&proxy);
        let shared_node = node.shared();
        let url = serve_json(move |call| serving.respond(&shared_node, call));
        let configuration = std::fs::read_to_string(config).unwrap();
        std::fs::write(config, configuration.replace(&node.url(), &url)).unwrap();
        proxy
    }

    fn respond(&self, node: &Anvil, call: &Value) -> Value {
        let mut response = node.forward(call);
        if is_for_whole_block(call) && self.is_hiding.load(Ordering::SeqCst) {
            response["result"]["transactions"] = json!([]);
        }
        self.calls.lock().unwrap().push(call.clone());
        response
    }

    fn calls(&self) -> Vec<Value> {
        self.calls.lock().unwrap().clone()
    }

    fn forget_calls(&self) {
        self.calls.lock().unwrap().clear();
    }

    fn await_call(&self, method: &str) {
        let is_called = || self.calls().iter().any(|call| call["method"] == method);
        wait_until(&format!("the observer has called {method}"), is_called);
    }

    fn await_idle(&self) {
        let earlier_calls = self.calls().len();
        wait_until("the observer only asks for new blocks", || {
            let calls = self.calls();
            let polls = calls[earlier_calls..].iter().rev().take_while(|call| is_for_tip(call));
            polls.count() >= IDLE_POLLS
        });
    }

    /// Prints the requests that `action` causes, except those for the latest block.
    fn count_requests(&self, cause: &str, action: impl FnOnce()) {
        self.forget_calls();
        action();
        self.await_idle();
        let (polls, others): (Vec<_>, Vec<_>) = self.calls().into_iter().partition(is_for_tip);
        let mut methods = BTreeMap::<String, usize>::new();
        for call in &others {
            *methods.entry(text(call, "method")).or_default() += 1;
        }
        println!(
            "requests for {cause}: {} {methods:?}, besides {} for the newest block",
            others.len(),
            polls.len()
        );
    }
}

fn is_for_tip(call: &Value) -> bool {
    call["method"] == "eth_getBlockByNumber" && call["params"][0] == "latest"
}

fn is_for_whole_block(call: &Value) -> bool {
    call["method"] == "eth_getBlockByNumber" && call["params"][1] == json!(true)
}

/// An institution with one wallet, and an observer.
struct ObservedWallet {
    strongroom: Deployment,
    custody: CustodyAccount,
    /// An address on the allowlist.
    destination: String,
    alerts: AlertReceiver,
    server_node: Arc<NodeProxy>,
    observer_node: Arc<NodeProxy>,
}

#[test]
fn the_observer_notices_what_the_log_lacks() {
    let mut wallet = ObservedWallet::open();
    wallet.count_requests();
    wallet.check_the_withdrawal_again();
    wallet.a_hidden_deposit_is_read_again();
    wallet.the_withdrawal_has_raised_no_alert();
    wallet.a_theft_raises_an_alert();
    wallet.strongroom.observer().move_into_compliance_server();
    wallet.a_surplus_is_credited_once_observed();
    wallet.a_false_confirmation_raises_an_alert();
    wallet.strongroom.audit_and_stop();
}

impl ObservedWallet {
    fn open() -> Self {
        let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
        let server_node = strongroom.restart_server(|stopped| {
            let config = stopped.server.directory.join("strongroom.toml");
            NodeProxy::insert(&stopped.networks.ethereum, &config)
        });
        let custody = strongroom.staff.open_account(NETWORK);
        let destination = strongroom.allowlisted_address(NETWORK);
        let alerts = enroll_observer(&mut strongroom);
        let config = strongroom.observer().config();
        let observer_node = NodeProxy::insert(&strongroom.networks.ethereum, &config);
        // The observer compares balances on startup, if the chain has a finalized block.
        strongroom.networks.mine(NETWORK, CONFIRMED_DEPTH);
        strongroom.observer().start();
        observer_node.await_call("eth_getBalance");
        observer_node.await_idle();
        Self { strongroom, custody, destination, alerts, server_node, observer_node }
    }

    fn await_available(&self, amount: u128) {
        self.strongroom.staff.await_available(&self.custody.account, amount);
    }

    /// Restarts the observer, so that it compares balances now rather than in an hour.
    fn restart_observer(&mut self) {
        self.strongroom.observer().kill();
        self.observer_node.forget_calls();
        self.strongroom.observer().start();
    }

    fn count_requests(&self) {
        let Self { strongroom, custody, observer_node, .. } = self;
        let (deposited, amount, max_fee) = amounts(NETWORK);
        let destination = self.destination.clone();
        let payment = Withdrawal { custody: custody.clone(), destination, amount, max_fee };
        observer_node.count_requests(&format!("{IDLE_POLLS} idle polls"), || ());
        observer_node.count_requests("an empty block", || strongroom.networks.mine(NETWORK, 1));
        observer_node.count_requests(
            &format!("a deposit and its {CONFIRMED_DEPTH} blocks"),
            || {
                strongroom.deposit(custody, deposited);
            },
        );
        observer_node.count_requests(
            &format!("a payment and its {CONFIRMED_DEPTH} blocks"),
            || {
                strongroom.withdraw(&payment);
            },
        );
    }

    /// Returns once the observer has looked up the confirmed payment, and the balance after it.
    fn check_the_withdrawal_again(&mut self) {
        println!("the observer looks at an honest withdrawal");
        self.restart_observer();
        self.observer_node.await_call("eth_getTransactionByHash");
        self.observer_node.await_call("eth_getBalance");
        let is_paid = |fact: &AttestedFact| matches!(fact, AttestedFact::Outcome(_));
        wait_until("the observer has signed the payment", || {
            logged::attested_facts(&self.strongroom).iter().any(is_paid)
        });
        self.observer_node.await_idle();
    }

    /// Needs no wait: such an alert would have come before the one about the hidden deposit.
    fn the_withdrawal_has_raised_no_alert(&self) {
        for subject in self.alerts.subjects() {
            let is_false =
                ["transfer", "claim", "balances"].iter().any(|kind| subject.starts_with(*kind));
            assert!(!is_false, "an honest withdrawal has raised an alert about {subject}");
        }
    }

    fn a_hidden_deposit_is_read_again(&self) {
        println!("the server's node hides a deposit");
        let strongroom = &self.strongroom;
        let (deposited, _, _) = amounts(NETWORK);
        let balance = strongroom.staff.available(&self.custody.account);
        let tip = strongroom.networks.ethereum.must("eth_blockNumber", json!([]));
        let digits = tip.as_str().unwrap().trim_start_matches("0x");
        let height = u64::from_str_radix(digits, 16).unwrap() + 1;
        self.server_node.is_hiding.store(true, Ordering::SeqCst);
        strongroom.send(&self.custody, deposited);
        self.alerts.await_alert(&format!("block {height} of {NETWORK}"));

        // By itself the server reads a block only once.
        let number = format!("{height:#x}");
        let is_reading = |call: &Value| is_for_whole_block(call) && call["params"][0] == number;
        wait_until("the server has read the block again", || {
            self.server_node.calls().into_iter().filter(is_reading).count() > 1
        });
        assert_eq!(strongroom.staff.available(&self.custody.account), balance);
        self.server_node.is_hiding.store(false, Ordering::SeqCst);
        self.await_available(balance + deposited);
    }

    /// The funds are returned at the end, so that the log and the chain agree again.
    fn a_theft_raises_an_alert(&mut self) {
        println!("money leaves the wallet without an entry in the log");
        let balance = self.strongroom.staff.available(&self.custody.account);
        self.set_balance(balance - 4_321);
        self.restart_observer();
        self.alerts.await_alert(&format!("balances on {NETWORK}"));
        let output = self.strongroom.observer().output();
        let shortfall = "shortfall of 0.000000000000004321 ETH";
        assert!(output.contains(shortfall), "the alert names another gap");
        self.set_balance(balance);
    }

    fn a_false_confirmation_raises_an_alert(&mut self) {
        println!("the log claims a payment that no block has");
        let (_, amount, max_fee) = amounts(NETWORK);
        let staff = &self.strongroom.staff;
        let destination = self.destination.clone();
        let payment =
            Withdrawal { custody: self.custody.clone(), destination, amount: amount / 10, max_fee };
        let transfer = staff.start_withdrawal(&payment);
        staff.await_state(&transfer, &[TransferState::Broadcast]);
        self.strongroom.restart_server(|stopped| {
            CompromisedLog::open(stopped).claim_confirmed(transfer.parse().unwrap());
        });
        self.alerts.await_alert(&format!("claim that transfer {transfer}"));
    }

    fn set_balance(&self, wei: u128) {
        self.strongroom.networks.ethereum.set_balance(&self.custody.address, wei);
        self.strongroom.networks.mine(NETWORK, CONFIRMED_DEPTH);
    }

    /// The wallet's balance grows without a transaction, so only reconciliation finds the surplus.
    /// It is credited as a deposit once the observer has attested it.
    fn a_surplus_is_credited_once_observed(&mut self) {
        println!("the chain has more than the log");
        let (surplus, _, _) = amounts(NETWORK);
        let balance = self.strongroom.staff.available(&self.custody.account);
        self.strongroom.observer().kill();
        self.set_balance(balance + surplus);
        self.strongroom.reconcile();
        let officer = self.strongroom.staff.security_officer();
        let page = officer.wait("/deposits?state=pending_screening", TIMEOUT, |page| {
            page["data"][0]["unverified"]["state_reason"]["code"] == "awaiting_observers"
        });
        assert_eq!(page["data"][0]["origin"], "balance", "{page}");
        assert_eq!(self.strongroom.staff.available(&self.custody.account), balance);
        self.strongroom.observer().start();
        let deposit = text(&page["data"][0], "id").parse().unwrap();
        await_signature(&self.strongroom, AttestedFact::Deposit(deposit));
        self.await_available(balance + surplus);
    }
}
