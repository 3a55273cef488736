//! Lightning through the whole system, on three lnd nodes in a row: the institution's (`ours`), one that forwards
//! payments (`router`), and one that stands for the outside world (`payee`). lnd takes minutes to build, so only
//! `make test-all` runs these tests.
//!
//! The money in the institution's node is its own, because whoever controls the node's machine can take it. What
//! clients have there is covered by an account of the institution, called `cover` here, whose bitcoin are in an
//! ordinary wallet. This account also pays what the node's channels cost.

use std::path::Path;
use std::time::Duration;

use serde_json::Value;
use strongroom_domain::Network;
use strongroom_sandbox::approving::ApprovingPrograms;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{Custody, Payment, TIMEOUT, amounts, text};
use strongroom_sandbox::regtest::LightningNetwork;

use super::spine::the_audit_agrees;

const NETWORK: Network = LightningNetwork::NETWORK;
const PAID: u128 = 1_000_000;

/// An example of BOLT 11 on the main network.
const OF_ANOTHER_NETWORK: &str = "lnbc2500u1pvjluezsp5zyg3zyg3zyg3zyg3zyg3zyg3zyg3zyg3zyg3zyg3zyg3zyg3zygspp5qqqsyqcy\
    q5rqwzqfqqqsyqcyq5rqwzqfqqqsyqcyq5rqwzqfqypqdq5xysxxatsyp3k7enxv4jsxqzpu9qrsgquk0rl77nj30yxdy8j9vdx85fkpmdla208\
    7ne0xh8nhedh8w27kyke0lp53ut353s06fv3qfegext0eh0ymjpf39tuven09sam30g4vgpfna3rh";

/// A deployment whose client has made one deposit over Lightning. The policy allows payments to the outside world's
/// node and to the institution's own.
struct House {
    strongroom: Deployment,
    /// The institution's own account, at its Bitcoin wallet.
    cover: Custody,
    /// The client's account, at the wallet of the Lightning node.
    custody: Custody,
    deposited: u128,
}

impl House {
    fn found(root: &Path) -> Self {
        let mut strongroom = Deployment::start(root, Networks::with_lightning());
        let lightning = strongroom.networks.lightning();
        let payees = [&lightning.payee, &lightning.ours].map(|node| (NETWORK, node.id()));
        strongroom.desk.allow(&payees);
        let [cover, custody] = strongroom.lightning_custodies();
        let (deposited, _, _) = amounts(NETWORK);
        strongroom.deposit(&custody, deposited);
        Self { strongroom, cover, custody, deposited }
    }

    fn lightning(&self) -> &LightningNetwork {
        self.strongroom.networks.lightning()
    }

    fn payment(&self, invoice: &str, amount: u128) -> Payment {
        let (_, _, fee_cap) = amounts(NETWORK);
        Payment { custody: self.custody.clone(), destination: invoice.to_owned(), amount, fee_cap }
    }

    /// Requests and approves a withdrawal.
    fn approved(&self, invoice: &str, amount: u128) -> String {
        let (transfer, proposal) = self.strongroom.desk.ask(&self.payment(invoice, amount));
        self.strongroom.desk.approve(&proposal);
        transfer
    }

    fn waits_for(&self, transfer: &str, word: &str) {
        self.strongroom.desk.waits_for(transfer, word);
    }

    fn available(&self) -> u128 {
        self.strongroom.desk.available(&self.custody.account)
    }

    /// Requests a payment that must be refused, and returns the answer.
    fn refusal(&self, invoice: &str, amount: u128) -> String {
        let desk = &self.strongroom.desk;
        let request = desk.request(&self.payment(invoice, amount));
        let answer = desk.initiator().post("/transactions", &request);
        answer.refused();
        answer.body.to_string()
    }

    /// Runs `strongroom lightning` for the node's wallet, and returns what it says.
    fn command(&self, name: &str, arguments: &[&str]) -> Value {
        let desk = &self.strongroom.desk;
        let mut command = desk.programs.cli();
        command.args(["lightning", name, &self.custody.wallet]).args(arguments);
        command.arg("--config").arg(desk.institution.initiator.config(&desk.url));
        let output = command.output().unwrap();
        assert!(output.status.success(), "{output:?}");
        serde_json::from_slice(&output.stdout).unwrap()
    }

    /// Mines Bitcoin blocks until the server shows what is waited for.
    fn mine_until(&self, path: &str, done: impl Fn(&Value) -> bool) -> Value {
        self.strongroom.desk.initiator().wait(path, TIMEOUT, |shown| {
            self.strongroom.networks.mine(self.cover.network, 1);
            // lnd needs time for each block, and a payment in flight ends after about a hundred.
            std::thread::sleep(Duration::from_millis(400));
            done(shown)
        })
    }

    /// Mines until what the node does on Bitcoin is confirmed, and returns its cost.
    fn cost(&self, transfer: &Value) -> u128 {
        let transfer = text(transfer, "transaction");
        // While blocks arrive, lnd opens no channel.
        self.strongroom.desk.wait_for(&transfer, &["broadcast", "confirmed"]);
        let path = format!("/transactions/{transfer}");
        fee(&self.mine_until(&path, |story| story["transaction"]["state"] == "confirmed"))
    }

    /// Pays to the node out of the institution's own account, and returns the fee.
    fn refill(&mut self, amount: u128) -> u128 {
        let (_, _, fee_cap) = amounts(NETWORK);
        let custody = self.cover.clone();
        let destination = self.strongroom.gate().funding.clone();
        self.strongroom.desk.allow(&[(custody.network, destination.clone())]);
        fee(&self.strongroom.withdraw(&Payment { custody, destination, amount, fee_cap }))
    }

    /// Mines until the institution's own account has so much available.
    fn await_cover(&self, available: u128) {
        let path = format!("/accounts/{}", self.cover.account);
        let available = available.to_string();
        self.mine_until(&path, |answer| answer["account"]["available"] == available.as_str());
    }

    fn end(mut self) {
        the_audit_agrees(&self.strongroom);
        self.strongroom.stop();
    }
}

fn fee(confirmed: &Value) -> u128 {
    text(&confirmed["transaction"], "fee").parse().unwrap()
}

#[test]
#[ignore = "needs lnd, which takes minutes to build: `make test-all`"]
fn lightning_credits_in_seconds_and_charges_the_routing_fee() {
    let root = tempfile::tempdir().unwrap();
    let mut house = House::found(root.path());
    house.strongroom.deposit(&house.custody, PAID);

    let invoice = house.lightning().invoice(PAID);
    let confirmed = house.strongroom.withdraw(&house.payment(&invoice, PAID));
    assert_eq!(house.lightning().received(&invoice), PAID);
    // The audit tool verifies the preimage, too.
    let proof = text(&confirmed["transaction"], "block_hash");
    assert_eq!(proof, house.lightning().preimage(&invoice), "the log proves the payment");
    // lnd takes 1 satoshi for each payment that it forwards, and a millionth of the amount.
    assert_eq!(fee(&confirmed), 2);
    assert_eq!(house.available(), house.deposited - 2);
    assert_eq!(house.lightning().ours.balance(), house.available());
    house.strongroom.agrees_with_its_chain(NETWORK);
    house.end();
}

#[test]
#[ignore = "needs lnd, which takes minutes to build: `make test-all`"]
fn bitcoin_goes_into_a_channel_and_back_to_its_wallet() {
    const REFILL: u128 = 60_000_000;
    const CHANNEL: &str = "50000000";
    let root = tempfile::tempdir().unwrap();
    let mut house = House::found(root.path());
    let (_, _, fee_cap) = amounts(NETWORK);
    let cover = house.cover.clone();
    let cap = fee_cap.to_string();
    let mut has = house.strongroom.desk.available(&cover.account);
    has -= house.refill(REFILL);
    // The node has the money, and it still belongs to the same account.
    house.await_cover(has);

    // One channel can't send all that the client has, because lnd keeps a hundredth of it.
    let payable = house.deposited - fee_cap;
    let can_pay = |node: &Value| text(node, "can_send").parse::<u128>().unwrap() > payable;
    assert!(!can_pay(&house.command("status", &[])));
    let router = house.lightning().router.id();
    let opened = house.command("open", &[&router, CHANNEL, "--fee-cap", &cap]);
    has -= house.cost(&opened);
    house.mine_until(&format!("/wallets/{}/node", house.custody.wallet), can_pay);
    let invoice = house.lightning().invoice(payable);
    let paid = house.strongroom.withdraw(&house.payment(&invoice, payable));
    assert_eq!(house.available(), fee_cap - fee(&paid));

    let channels = house.lightning().ours.channels();
    let own = channels.iter().find(|channel| channel["initiator"] == true).unwrap();
    let closed = house.command("close", &[&text(own, "channel_point"), "--fee-cap", &cap]);
    has -= house.cost(&closed);
    assert_eq!(house.lightning().ours.channels().len(), channels.len() - 1);

    let node = house.command("status", &[]);
    let [total, in_channels] =
        ["total", "in_channels"].map(|part| text(&node, part).parse::<u128>().unwrap());
    house.strongroom.desk.allow(&[(NETWORK, cover.address.clone())]);
    // lnd keeps a little to be able to close its other channel.
    let amount = (total - in_channels - fee_cap).to_string();
    let to = [&*cover.address, &amount, "--account", &cover.account, "--fee-cap", &cap];
    let returned = house.command("return", &to);
    house.strongroom.desk.approve(&text(&returned, "proposal"));
    has -= house.cost(&returned);
    house.await_cover(has);
    house.strongroom.agrees_with_its_chain(NETWORK);
    house.end();
}

#[test]
#[ignore = "needs lnd, which takes minutes to build: `make test-all`"]
fn programs_pay_only_the_invoice_that_was_ordered() {
    let root = tempfile::tempdir().unwrap();
    let house = House::found(root.path());
    let programs = ApprovingPrograms::start(&house.strongroom);
    let desk = &house.strongroom.desk;
    let invoice = || house.lightning().invoice(PAID);
    let order = || programs.order(desk.request(&house.payment(&invoice(), PAID)));
    let ask =
        |body: &Value| text(&desk.initiator().post("/transactions", body).ok(), "transaction");
    let paid = desk.wait_for(&ask(&order()), &["confirmed"]);
    // A stolen server requests another invoice of the same node, for the same amount.
    let mut changed = order();
    changed["destination"] = invoice().into();
    desk.wait_for(&ask(&changed), &["rejected"]);
    assert_eq!(house.available(), house.deposited - PAID - fee(&paid));
    drop(programs);
    house.end();
}

#[test]
#[ignore = "needs lnd, which takes minutes to build: `make test-all`"]
fn a_client_pays_another_clients_invoice_and_lnd_sends_nothing() {
    let root = tempfile::tempdir().unwrap();
    let house = House::found(root.path());
    let desk = &house.strongroom.desk;
    let other = desk.neighbour(&house.custody);
    let invoice = desk.invoice(&other, PAID);
    let confirmed = house.strongroom.withdraw(&house.payment(&invoice, PAID));
    assert_eq!(fee(&confirmed), 0);
    desk.initiator().wait(&format!("/accounts/{}", other.account), TIMEOUT, |account| {
        account["account"]["available"] == PAID.to_string().as_str()
    });
    assert_eq!(house.available(), house.deposited - PAID);
    assert_eq!(house.lightning().ours.balance(), house.deposited);
    assert!(house.lightning().ours.payments().is_empty());
    house.end();
}

#[test]
#[ignore = "needs lnd, which takes minutes to build: `make test-all`"]
fn a_wrong_or_used_invoice_is_refused_with_the_reason() {
    let root = tempfile::tempdir().unwrap();
    let house = House::found(root.path());
    let payee = &house.lightning().payee;
    let expired = payee.invoice(PAID, 1);
    let right = house.lightning().invoice(PAID);
    let (start, last) = right.split_at(right.len() - 1);
    let changed = format!("{start}{}", if last == "q" { "p" } else { "q" });
    std::thread::sleep(Duration::from_secs(2));
    for (invoice, reason) in [
        (expired, "expired at"),
        (payee.invoice(PAID, 30), "before anybody can approve it"),
        (payee.invoice(0, 3_600), "names no amount"),
        (payee.invoice(PAID + 1, 3_600), "asks for 1000001"),
        (OF_ANOTHER_NETWORK.to_owned(), "lnbcrt"),
        (changed, "checksum"),
        (payee.id(), "no invoice"),
    ] {
        let refusal = house.refusal(&invoice, PAID);
        assert!(refusal.contains(reason), "{invoice}: {refusal}");
    }

    // Two requests at the same moment.
    let desk = &house.strongroom.desk;
    let request = desk.request(&house.payment(&right, PAID));
    let ask = || desk.initiator().post("/transactions", &request);
    let mut answers = std::thread::scope(|scope| {
        let both = [scope.spawn(ask), scope.spawn(ask)];
        both.map(|answer| answer.join().unwrap())
    });
    answers.sort_by_key(|answer| answer.status);
    let [taken, refused] = answers;
    let taken = taken.ok();
    let first = text(&taken, "transaction");
    assert_eq!(refused.refused(), "payment-request");
    assert!(refused.body.to_string().contains(&first), "{}", refused.body);
    desk.approve(&text(&taken, "proposal"));
    house.strongroom.settle(NETWORK, &first);
    assert!(house.refusal(&right, PAID).contains(&first), "also after it was paid");
    house.end();
}

#[test]
#[ignore = "needs lnd, which takes minutes to build: `make test-all`"]
fn a_held_lightning_payment_is_made_once_despite_kills() {
    let root = tempfile::tempdir().unwrap();
    let mut house = House::found(root.path());
    let (_, _, fee_cap) = amounts(NETWORK);
    for is_settled_meanwhile in [false, true] {
        let before = house.available();
        // The payee leaves the payment in flight until it settles the invoice. At a certain Bitcoin block the payment
        // would return.
        let held = house.lightning().hold_invoice(PAID);
        let transfer = house.approved(&held.invoice, PAID);
        house.lightning().await_payment(&held);
        house.waits_for(&transfer, "Bitcoin block");
        assert_eq!(house.available(), before - PAID - fee_cap, "the hold stays");

        let strongroom = &mut house.strongroom;
        strongroom.server.kill();
        strongroom.gate().kill();
        strongroom.networks.lightning_mut().ours.kill();
        strongroom.signers[0].kill();
        if is_settled_meanwhile {
            strongroom.networks.lightning().settle(&held);
        }
        strongroom.signers[0].start();
        strongroom.networks.lightning_mut().ours.restart();
        strongroom.gate().start();
        strongroom.server.start();
        if !is_settled_meanwhile {
            house.waits_for(&transfer, "Bitcoin block");
            house.lightning().settle(&held);
        }
        let confirmed = house.strongroom.desk.wait_for(&transfer, &["confirmed"]);
        assert_eq!(house.lightning().received(&held.invoice), PAID);
        assert_eq!(house.available(), before - PAID - fee(&confirmed));
    }
    let sent = house.lightning().ours.payments();
    assert_eq!(sent.len(), 2, "{sent:?}");
    assert_eq!(house.lightning().ours.balance(), house.available());
    house.end();
}

#[test]
#[ignore = "needs lnd, which takes minutes to build: `make test-all`"]
fn a_force_closed_channel_changes_no_clients_balance() {
    let root = tempfile::tempdir().unwrap();
    let mut house = House::found(root.path());
    let held = house.lightning().hold_invoice(PAID);
    let transfer = house.approved(&held.invoice, PAID);
    house.lightning().await_payment(&held);
    house.lightning().force_close();
    house.lightning().settle(&held);
    // The peer takes the payment out of the closed channel, and shows the preimage on the chain.
    let is_paid = |story: &Value| story["transaction"]["state"] == "confirmed";
    let confirmed = house.mine_until(&format!("/transactions/{transfer}"), is_paid);
    assert_eq!(house.available(), house.deposited - PAID - fee(&confirmed));

    // The institution must replace what this has cost its node.
    house.strongroom.reconcile();
    let differences =
        house.mine_until("/differences", |differences| differences["items"][0].is_object());
    let balance = &differences["items"][0]["kind"]["balance"];
    let [chain, ledger] =
        ["chain", "ledger"].map(|side| text(balance, side).parse::<u128>().unwrap());
    assert!(chain < ledger, "{differences}");
    assert_eq!(house.available(), house.deposited - PAID - fee(&confirmed));
    house.end();
}

#[test]
#[ignore = "needs lnd, which takes minutes to build: `make test-all`"]
fn a_payment_that_the_node_cannot_make_says_why() {
    // The last order may take effect until ten minutes after its end.
    const ENDS_WITHIN: Duration = Duration::from_mins(15);
    let root = tempfile::tempdir().unwrap();
    let mut house = House::found(root.path());
    let (_, _, fee_cap) = amounts(NETWORK);
    // lnd keeps a hundredth of the channel. Any route costs more than 1.
    let too_much = house.deposited - PAID;
    let failing =
        [(too_much, fee_cap, "too little capacity"), (PAID / 2, 1, "no route to the payee")];
    let failing = failing.map(|(amount, fee_cap, reason)| {
        let invoice = house.lightning().payee.invoice(amount, 120);
        let payment = Payment { fee_cap, ..house.payment(&invoice, amount) };
        let (transfer, proposal) = house.strongroom.desk.ask(&payment);
        house.strongroom.desk.approve(&proposal);
        house.waits_for(&transfer, reason);
        (invoice, transfer)
    });
    house.strongroom.networks.lightning_mut().end_turn();
    let client = house.strongroom.desk.initiator();
    let is_told = |alarms: &Value| alarms.to_string().contains("open a channel");
    client.wait("/alarms", TIMEOUT, is_told);
    assert_eq!(house.available(), PAID / 2 - fee_cap - 1, "both holds stay");
    for (invoice, transfer) in failing {
        client.wait(&format!("/transactions/{transfer}"), ENDS_WITHIN, |story| {
            story["transaction"]["state"] == "failed"
        });
        assert_eq!(house.lightning().received(&invoice), 0);
    }
    assert_eq!(house.available(), house.deposited);
    house.end();
}

#[test]
#[ignore = "needs lnd, which takes minutes to build: `make test-all`"]
fn a_gate_refuses_to_work_with_an_older_copy_of_lnds_data() {
    let root = tempfile::tempdir().unwrap();
    let mut house = House::found(root.path());
    let node = &mut house.strongroom.networks.lightning_mut().ours;
    node.stop();
    node.copy_data();
    node.restart();
    let invoice = house.lightning().invoice(PAID);
    house.strongroom.withdraw(&house.payment(&invoice, PAID));

    house.strongroom.gate().stop();
    let node = &mut house.strongroom.networks.lightning_mut().ours;
    node.stop();
    node.restore_copy();
    node.restart();
    house.strongroom.gate().start();
    let invoice = house.lightning().invoice(PAID);
    let transfer = house.approved(&invoice, PAID);
    house.waits_for(&transfer, "lnd's data is older");
    assert_eq!(house.lightning().received(&invoice), 0);
    house.end();
}
