//! Lightning end to end, on three lnd nodes in a row: the institution's (`ours`), one that forwards
//! payments (`router`), and one that represents the outside world (`payee`). lnd takes minutes to
//! build, so only `make test-all` runs these tests.
//!
//! The funds in the institution's node are its own, because an attacker who controls the node's
//! host can take them. Clients' Lightning balances are covered by an account of the institution,
//! called `cover` here, whose bitcoin is in an ordinary wallet. This account also pays the costs of
//! the node's channels.
//!
//! The *gate* is the service that operates the node, on *orders* that the signers have signed.

use std::time::Duration;

use serde_json::{Value, json};
use strongroom_api_types::{TransactionDetails, TransferState};
use strongroom_domain::{Amount, Network, policy::RuleEffect};
use strongroom_harness::auto_approvers::AutoApprovers;
use strongroom_harness::prelude::*;
use strongroom_harness::steps::fee_paid;
use strongroom_sandbox::deployment::{Deployment, Networks, parse};
use strongroom_sandbox::journey::{CustodyAccount, TIMEOUT, Withdrawal, amounts, text};
use strongroom_sandbox::regtest::LightningNetwork;

const NETWORK: Network = LightningNetwork::NETWORK;
const DEPOSITED: u128 = 50_000_000;
const PAID: u128 = 1_000_000;

/// A mainnet invoice from the examples in BOLT 11.
const OF_ANOTHER_NETWORK: &str = "lnbc2500u1pvjluezsp5zyg3zyg3zyg3zyg3zyg3zyg3zyg3zyg3zyg3zyg3zyg3zyg3zygspp5qqqsyqcy\
    q5rqwzqfqqqsyqcyq5rqwzqfqqqsyqcyq5rqwzqfqypqdq5xysxxatsyp3k7enxv4jsxqzpu9qrsgquk0rl77nj30yxdy8j9vdx85fkpmdla208\
    7ne0xh8nhedh8w27kyke0lp53ut353s06fv3qfegext0eh0ymjpf39tuven09sam30g4vgpfna3rh";

/// Starts a deployment whose client has deposited [`DEPOSITED`] over Lightning, with the payee's
/// node and our own on the allowlist. Returns it with the cover account and the client's account.
fn start() -> (Deployment, CustodyAccount, CustodyAccount) {
    let mut strongroom = Deployment::temporary(Networks::with(LightningNetwork::NETWORK));
    let lightning = strongroom.networks.lightning();
    let payees = [&lightning.payee, &lightning.ours].map(|node| (NETWORK, node.id()));
    strongroom.staff.allow(&payees);
    let [cover, custody] = strongroom.open_lightning_accounts();
    strongroom.deposit(&custody, DEPOSITED);
    (strongroom, cover, custody)
}

/// Requests a payment that must be refused, and returns the response.
fn refusal(
    strongroom: &Deployment,
    custody: &CustodyAccount,
    invoice: &str,
    amount: u128,
) -> String {
    let staff = &strongroom.staff;
    let request = staff.request(&custody.withdrawal(invoice, amount));
    let response = staff.initiator().post("/transactions", &request);
    response.refused();
    response.body.to_string()
}

/// Runs `strongroom lightning` for the node's wallet, and returns its output.
fn command(
    strongroom: &Deployment,
    custody: &CustodyAccount,
    name: &str,
    arguments: &[&str],
) -> Value {
    strongroom.staff.run_cli(&[&["lightning", name, &custody.wallet], arguments].concat()).unwrap()
}

/// Formats base units as the CLI expects an amount, such as `0.50000000 BTC`.
fn with_unit(units: u128) -> String {
    let number = Amount::new(units).with_decimals(NETWORK.decimals());
    format!("{number} {}", NETWORK.symbol())
}

/// Mines Bitcoin blocks until the response at `path` satisfies `done`.
fn mine_until(strongroom: &Deployment, path: &str, done: impl Fn(&Value) -> bool) -> Value {
    strongroom.staff.initiator().wait(path, TIMEOUT, |shown| {
        strongroom.networks.mine(Network::BITCOIN_REGTEST, 1);
        // lnd needs time for each block, and a payment in flight ends after about a hundred.
        std::thread::sleep(Duration::from_millis(400));
        done(shown)
    })
}

/// Mines until the node's on-chain operation is confirmed, and returns its cost.
fn cost(strongroom: &Deployment, transfer: &str) -> u128 {
    // While blocks arrive, lnd opens no channel.
    strongroom.staff.await_state(transfer, &[TransferState::Broadcast, TransferState::Confirmed]);
    fee_paid(&mine_until_confirmed(strongroom, transfer))
}

fn mine_until_confirmed(strongroom: &Deployment, transfer: &str) -> TransactionDetails {
    let is_confirmed = |details: &Value| {
        parse::<TransactionDetails>(details).transaction.state == TransferState::Confirmed
    };
    parse(&mine_until(strongroom, &format!("/transactions/{transfer}/details"), is_confirmed))
}

/// Refills the node from the cover account, and returns the fee.
fn refill(strongroom: &mut Deployment, cover: &CustodyAccount, amount: u128) -> u128 {
    let destination = strongroom.gate().funding.clone();
    strongroom.staff.allow(&[(cover.network, destination.clone())]);
    fee_paid(&strongroom.withdraw(&cover.withdrawal(&destination, amount)))
}

/// Mines until the cover account has this available balance.
fn await_cover(strongroom: &Deployment, cover: &CustodyAccount, available: u128) {
    let path = format!("/accounts/{}", cover.account);
    let available = available.to_string();
    mine_until(strongroom, &path, |account| account["available"] == available.as_str());
}

#[test]
#[ignore = "needs lightning"]
fn lightning_credits_in_seconds_and_charges_the_routing_fee() {
    let (mut strongroom, _, custody) = start();
    let lightning = strongroom.networks.lightning();
    strongroom.deposit(&custody, PAID);

    let invoice = lightning.invoice(PAID);
    let confirmed = strongroom.withdraw(&custody.withdrawal(&invoice, PAID));
    assert_eq!(lightning.received(&invoice), PAID);
    // The audit tool verifies the preimage, too.
    let proof = confirmed.transaction.block_hash.as_ref().unwrap().as_str();
    assert_eq!(proof, lightning.preimage(&invoice), "the log proves the payment");
    // lnd takes 1 satoshi for each payment that it forwards, and a millionth of the amount.
    assert_eq!(fee_paid(&confirmed), 2);
    assert_eq!(strongroom.staff.available(&custody.account), DEPOSITED - 2);
    assert_eq!(lightning.ours.balance(), strongroom.staff.available(&custody.account));
    strongroom.assert_reconciles(NETWORK);
    strongroom.audit_and_stop();
}

#[test]
#[ignore = "needs lightning"]
fn a_mirror_hands_out_an_invoice_that_names_the_clients_address() {
    let (mut strongroom, _, custody) = start();
    let mut mirror = strongroom.start_mirror(|_| ());
    let request = json!({ "account_id": custody.account, "amount": PAID.to_string() });
    let path = format!("/wallets/{}/addresses", custody.wallet);
    let address = mirror.client().post(&path, &request).ok();
    let invoice = text(&address["unverified"], "invoice");
    let lightning = strongroom.networks.lightning();
    assert_eq!(lightning.ours.invoiced(&invoice)["memo"], address["address"]);
    lightning.payee.pay(&invoice).unwrap();
    strongroom.staff.await_available(&custody.account, DEPOSITED + PAID);
    mirror.stop();
    strongroom.audit_and_stop();
}

#[test]
#[ignore = "needs lightning"]
fn a_payment_above_the_max_balance_waits_for_room_and_delays_no_other() {
    let (mut strongroom, _, custody) = start();
    let staff = &strongroom.staff;
    let set_max_balance = |units: u128| {
        staff.change_policy(|policy| {
            let rules = policy.rules.iter_mut();
            for rule in rules.filter(|rule| rule.scope.networks.contains(&NETWORK)) {
                if let RuleEffect::MaxBalance(limit) = &mut rule.effect {
                    (limit.max, limit.keep) = (Amount::new(units), Amount::new(units));
                }
            }
        });
    };
    let invoices = [3 * PAID, PAID].map(|amount| staff.invoice(&custody, amount));
    set_max_balance(DEPOSITED + 2 * PAID);
    for invoice in &invoices {
        strongroom.networks.lightning().payee.pay(invoice).unwrap();
    }
    staff.await_available(&custody.account, DEPOSITED + PAID);
    set_max_balance(LightningNetwork::CAPACITY);
    staff.await_available(&custody.account, DEPOSITED + 4 * PAID);
    strongroom.assert_reconciles(NETWORK);
    strongroom.audit_and_stop();
}

#[test]
#[ignore = "needs lightning"]
fn deposits_wait_while_the_policy_names_another_gate() {
    let (mut strongroom, _, custody) = start();
    let genuine = strongroom.gate().key.clone();
    let staff = &strongroom.staff;
    let set_gate_key = |key: &str| {
        staff.change_policy(|policy| {
            let node = policy.gas_station.get_mut(&NETWORK).unwrap().node.as_mut().unwrap();
            node.gate_key = key.parse().unwrap();
        });
    };
    // RFC 8032, section 7.1, test 1.
    set_gate_key("d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a");
    strongroom.send(&custody, PAID);
    staff.await_alert("gate_signature_invalid");
    assert_eq!(staff.available(&custody.account), DEPOSITED);
    // The sequence continues where it was, so the first deposit isn't credited again.
    set_gate_key(&genuine);
    staff.await_available(&custody.account, DEPOSITED + PAID);
    strongroom.assert_reconciles(NETWORK);
    strongroom.audit_and_stop();
}

#[test]
#[ignore = "needs lightning"]
fn bitcoin_goes_into_a_channel_and_back_to_its_wallet() {
    const REFILL: u128 = 60_000_000;
    const CHANNEL: u128 = 50_000_000;
    let (mut strongroom, cover, custody) = start();
    let (_, _, max_fee) = amounts(NETWORK);
    let max_fee_arg = with_unit(max_fee);
    let mut has = strongroom.staff.available(&cover.account);
    has -= refill(&mut strongroom, &cover, REFILL);
    // The node has the money, and it still belongs to the same account.
    await_cover(&strongroom, &cover, has);

    // One channel can't send the client's whole balance, because lnd reserves 1% of it.
    let payable = DEPOSITED - max_fee;
    let can_pay = |node: &Value| text(node, "can_send").parse::<u128>().unwrap() > payable;
    assert!(!can_pay(&command(&strongroom, &custody, "status", &[])));
    let router = strongroom.networks.lightning().router.id();
    let opened = command(
        &strongroom,
        &custody,
        "open",
        &[&router, &with_unit(CHANNEL), "--max-fee", &max_fee_arg],
    );
    has -= cost(&strongroom, &text(&opened, "transaction"));
    mine_until(&strongroom, &format!("/wallets/{}/node", custody.wallet), can_pay);
    let invoice = strongroom.networks.lightning().invoice(payable);
    let paid = strongroom.withdraw(&custody.withdrawal(&invoice, payable));
    assert_eq!(strongroom.staff.available(&custody.account), max_fee - fee_paid(&paid));

    let channels = strongroom.networks.lightning().ours.channels();
    let own = channels.iter().find(|channel| channel["initiator"] == true).unwrap();
    let closed = command(
        &strongroom,
        &custody,
        "close",
        &[&text(own, "channel_point"), "--max-fee", &max_fee_arg],
    );
    has -= cost(&strongroom, &text(&closed, "transaction"));
    assert_eq!(strongroom.networks.lightning().ours.channels().len(), channels.len() - 1);

    let node = command(&strongroom, &custody, "status", &[]);
    let [total, in_channels] =
        ["total", "in_channels"].map(|part| text(&node, part).parse::<u128>().unwrap());
    strongroom.staff.allow(&[(NETWORK, cover.address.clone())]);
    // lnd keeps a little to be able to close its other channel.
    let amount = with_unit(total - in_channels - max_fee);
    let to = [&*amount, "--to", &cover.address, "--account", &cover.account];
    let terms = ["--max-fee", &max_fee_arg, "--external-id", "return-1"];
    let returned = command(&strongroom, &custody, "return", &[&to[..], &terms].concat());
    strongroom.staff.approve(&text(&returned, "approval_id"));
    has -= cost(&strongroom, &text(&returned, "id"));
    await_cover(&strongroom, &cover, has);
    strongroom.assert_reconciles(NETWORK);
    strongroom.audit_and_stop();
}

#[test]
#[ignore = "needs lightning"]
fn auto_approvers_pay_only_the_invoice_that_was_ordered() {
    let (mut strongroom, _, custody) = start();
    let auto_approvers = AutoApprovers::start(&strongroom);
    let staff = &strongroom.staff;
    let invoice = || strongroom.networks.lightning().invoice(PAID);
    let order = || auto_approvers.order(staff.request(&custody.withdrawal(&invoice(), PAID)));
    let ask = |body: &Value| text(&staff.initiator().post("/transactions", body).ok(), "id");
    let paid = staff.await_state(&ask(&order()), &[TransferState::Confirmed]);
    // A compromised server requests another invoice of the same node, for the same amount.
    let mut changed = order();
    changed["destination"] = invoice().into();
    staff.await_state(&ask(&changed), &[TransferState::Rejected]);
    assert_eq!(strongroom.staff.available(&custody.account), DEPOSITED - PAID - fee_paid(&paid));
    drop(auto_approvers);
    strongroom.audit_and_stop();
}

#[test]
#[ignore = "needs lightning"]
fn a_client_pays_another_clients_invoice_and_lnd_sends_nothing() {
    let (mut strongroom, _, custody) = start();
    let lightning = strongroom.networks.lightning();
    let staff = &strongroom.staff;
    let other = staff.open_another_account(&custody);
    let invoice = staff.invoice(&other, PAID);
    let confirmed = strongroom.withdraw(&custody.withdrawal(&invoice, PAID));
    assert_eq!(fee_paid(&confirmed), 0);
    staff.await_available(&other.account, PAID);
    assert_eq!(strongroom.staff.available(&custody.account), DEPOSITED - PAID);
    assert_eq!(lightning.ours.balance(), DEPOSITED);
    assert!(lightning.ours.payments().is_empty());
    strongroom.audit_and_stop();
}

#[test]
#[ignore = "needs lightning"]
fn a_wrong_or_used_invoice_is_refused_with_the_reason() {
    let (mut strongroom, _, custody) = start();
    let lightning = strongroom.networks.lightning();
    let payee = &lightning.payee;
    let expired = payee.invoice(PAID, 1);
    let right = lightning.invoice(PAID);
    let (start, last) = right.split_at(right.len() - 1);
    let changed = format!("{start}{}", if last == "q" { "p" } else { "q" });
    std::thread::sleep(Duration::from_secs(2));
    for (invoice, reason) in [
        (expired, "invoice_expired"),
        (payee.invoice(PAID, 30), "invoice_expires_before_approval"),
        (payee.invoice(0, 3_600), "names no amount"),
        (payee.invoice(PAID + 1, 3_600), "amount_differs_from_invoice"),
        (OF_ANOTHER_NETWORK.to_owned(), "lnbcrt"),
        (changed, "checksum"),
        (payee.id(), "no invoice"),
    ] {
        let body = refusal(&strongroom, &custody, &invoice, PAID);
        assert!(body.contains(reason), "{invoice}: {body}");
    }

    // Two requests at the same moment.
    let staff = &strongroom.staff;
    let withdrawal = custody.withdrawal(&right, PAID);
    let ask = || staff.initiator().post("/transactions", &staff.request(&withdrawal));
    let mut responses = std::thread::scope(|scope| {
        let both = [scope.spawn(ask), scope.spawn(ask)];
        both.map(|response| response.join().unwrap())
    });
    responses.sort_by_key(|response| response.status);
    let [taken, refused] = responses;
    let taken = taken.ok();
    let first = text(&taken, "id");
    assert_eq!(refused.refused(), "payment_request");
    assert!(refused.body.to_string().contains(&first), "{}", refused.body);
    staff.approve(&text(&taken, "approval_id"));
    strongroom.settle(NETWORK, &first);
    assert!(
        refusal(&strongroom, &custody, &right, PAID).contains(&first),
        "also after it was paid"
    );
    strongroom.audit_and_stop();
}

#[test]
#[ignore = "needs lightning"]
fn a_held_lightning_payment_is_made_once_despite_kills() {
    let (mut strongroom, _, custody) = start();
    let (_, _, max_fee) = amounts(NETWORK);
    for is_settled_meanwhile in [false, true] {
        let before = strongroom.staff.available(&custody.account);
        // The payee leaves the payment in flight until it settles the invoice. At a certain block
        // height, the payment would time out.
        let held = strongroom.networks.lightning().hold_invoice(PAID);
        let transfer = strongroom.staff.start_withdrawal(&custody.withdrawal(&held.invoice, PAID));
        strongroom.networks.lightning().await_payment(&held);
        strongroom.staff.await_reason_mentioning(&transfer, "Bitcoin block");
        assert_eq!(
            strongroom.staff.available(&custody.account),
            before - PAID - max_fee,
            "the hold stays"
        );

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
            strongroom.staff.await_reason_mentioning(&transfer, "Bitcoin block");
            strongroom.networks.lightning().settle(&held);
        }
        let confirmed = strongroom.staff.await_state(&transfer, &[TransferState::Confirmed]);
        assert_eq!(strongroom.networks.lightning().received(&held.invoice), PAID);
        assert_eq!(
            strongroom.staff.available(&custody.account),
            before - PAID - fee_paid(&confirmed)
        );
    }
    let sent = strongroom.networks.lightning().ours.payments();
    assert_eq!(sent.len(), 2, "{sent:?}");
    assert_eq!(
        strongroom.networks.lightning().ours.balance(),
        strongroom.staff.available(&custody.account)
    );
    strongroom.audit_and_stop();
}

#[test]
#[ignore = "needs lightning"]
fn a_force_closed_channel_changes_no_clients_balance() {
    let (mut strongroom, _, custody) = start();
    let lightning = strongroom.networks.lightning();
    let held = lightning.hold_invoice(PAID);
    let transfer = strongroom.staff.start_withdrawal(&custody.withdrawal(&held.invoice, PAID));
    lightning.await_payment(&held);
    lightning.force_close();
    lightning.settle(&held);
    // The peer claims the payment from the closed channel, which reveals the preimage on chain.
    let confirmed = mine_until_confirmed(&strongroom, &transfer);
    assert_eq!(
        strongroom.staff.available(&custody.account),
        DEPOSITED - PAID - fee_paid(&confirmed)
    );

    // The institution must replace what this has cost its node.
    strongroom.reconcile();
    let discrepancies = mine_until(&strongroom, "/discrepancies", |discrepancies| {
        discrepancies["data"][0].is_object()
    });
    let balance = &discrepancies["data"][0]["kind"]["balance"];
    let [chain, ledger] =
        ["chain", "ledger"].map(|side| text(balance, side).parse::<u128>().unwrap());
    assert!(chain < ledger, "{discrepancies}");
    assert_eq!(
        strongroom.staff.available(&custody.account),
        DEPOSITED - PAID - fee_paid(&confirmed)
    );
    strongroom.audit_and_stop();
}

#[test]
#[ignore = "needs lightning"]
fn a_payment_that_the_node_cannot_make_says_why() {
    // The last order may take effect until ten minutes after its end.
    const ENDS_WITHIN: Duration = Duration::from_mins(15);
    let (mut strongroom, _, custody) = start();
    let (_, _, max_fee) = amounts(NETWORK);
    // lnd reserves 1% of the channel. Any route costs more than 1.
    let too_much = DEPOSITED - PAID;
    let failing =
        [(too_much, max_fee, "too little capacity"), (PAID / 2, 1, "no route to the payee")];
    let failing = failing.map(|(amount, max_fee, reason)| {
        let invoice = strongroom.networks.lightning().payee.invoice(amount, 120);
        let payment = Withdrawal { max_fee, ..custody.withdrawal(&invoice, amount) };
        let transfer = strongroom.staff.start_withdrawal(&payment);
        strongroom.staff.await_reason_mentioning(&transfer, reason);
        (invoice, transfer)
    });
    strongroom.networks.lightning_mut().end_turn();
    let client = strongroom.staff.initiator();
    strongroom.staff.await_alert("own_node_payment_undeliverable");
    assert_eq!(
        strongroom.staff.available(&custody.account),
        PAID / 2 - max_fee - 1,
        "both holds stay"
    );
    for (invoice, transfer) in failing {
        client.wait(&format!("/transactions/{transfer}"), ENDS_WITHIN, |transaction| {
            transaction["state"] == "failed"
        });
        assert_eq!(strongroom.networks.lightning().received(&invoice), 0);
    }
    assert_eq!(strongroom.staff.available(&custody.account), DEPOSITED);
    strongroom.audit_and_stop();
}

#[test]
#[ignore = "needs lightning"]
fn withdrawals_are_paid_although_the_only_router_keeps_raising_its_fee() {
    let (mut strongroom, _, custody) = start();
    // lnd ignores gossip after ten updates, so each payment starts with a stale fee. The second
    // such failure puts a penalty on the router's channels.
    for fee_rates in [100..120, 200..201, 300..301] {
        for fee_rate in fee_rates {
            let policy = json!({ "global": true, "fee_rate_ppm": fee_rate, "time_lock_delta": 80 });
            strongroom.networks.lightning().router.must("/v1/chanpolicy", Some(&policy));
            // Updates within one gossip batch would count as one.
            std::thread::sleep(Duration::from_millis(300));
        }
        let invoice = strongroom.networks.lightning().invoice(PAID / 4);
        strongroom.withdraw(&custody.withdrawal(&invoice, PAID / 4));
    }
    strongroom.audit_and_stop();
}

#[test]
#[ignore = "needs lightning"]
fn a_gate_refuses_to_work_with_an_older_copy_of_lnds_data() {
    let (mut strongroom, _, custody) = start();
    let node = &mut strongroom.networks.lightning_mut().ours;
    node.stop();
    node.copy_data();
    node.restart();
    let invoice = strongroom.networks.lightning().invoice(PAID);
    strongroom.withdraw(&custody.withdrawal(&invoice, PAID));

    strongroom.gate().stop();
    let node = &mut strongroom.networks.lightning_mut().ours;
    node.stop();
    node.restore_copy();
    node.restart();
    strongroom.gate().start();
    let invoice = strongroom.networks.lightning().invoice(PAID);
    let transfer = strongroom.staff.start_withdrawal(&custody.withdrawal(&invoice, PAID));
    strongroom.staff.await_reason_mentioning(&transfer, "lnd's data is older");
    assert_eq!(strongroom.networks.lightning().received(&invoice), 0);
    strongroom.audit_and_stop();
}
