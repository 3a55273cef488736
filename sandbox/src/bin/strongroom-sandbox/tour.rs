//! The steps of the quick start. Each asserts its result, so the first failure panics.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use strongroom_domain::{Amount, Asset, Network, attestation::AttestedFact, key::Protocol};
use strongroom_sandbox::deployment::{ComplianceServer, Deployment, FAST_OBSERVER_POLL, Networks};
use strongroom_sandbox::installed::is_installed;
use strongroom_sandbox::invitations::Newcomers;
use strongroom_sandbox::journey::{Custody, Payment, amounts, text};
use strongroom_sandbox::regtest::{COIN, LightningNetwork, ports::port_or_another};
use tokio::signal::unix::{SignalKind, signal};

use crate::{Run, configure_cli, lifecycle};

const SECURITY_PORT: u16 = 8505;
const COMPLIANCE_PORT: u16 = 8506;

/// Runs all steps. Unless the options end the deployment earlier, returns only after SIGINT or
/// SIGTERM.
pub(crate) fn run(root: &Path, options: &Run) {
    let started = Instant::now();
    println!("\n== Starting the deployment. All steps take about a minute.");
    let networks = if options.lightning { Networks::with_lightning() } else { Networks::start() };
    let mut strongroom =
        Deployment::initialize(root, networks, Some(port_or_another(options.port)), None);
    // Takes effect when the next step restarts the server. `strongroom-server check` reads it.
    let _ = strongroom.server.monitor();
    let compliance_port = port_or_another(COMPLIANCE_PORT);
    strongroom.server.link_compliance_console(compliance_port);
    strongroom.server.make_reserves_public();
    let security = strongroom.serve_security_at(port_or_another(SECURITY_PORT));
    let _prices = strongroom.follow_test_prices();
    strongroom.enroll_observer(FAST_OBSERVER_POLL);
    strongroom.observer().start();
    show("services", "a server, 3 MPC signers, an HSM signer, an observer and the chain nodes");
    show("quorum", "2 of 3 approvers");
    show("prices", "made up, in USD, and signed by `strongroom price-feed`");

    println!("== A withdrawal on Litecoin, with a 2-of-3 MPC key (FROST)");
    let (litecoin, transfer) = withdrawal(&strongroom, Network::LITECOIN_REGTEST, "Aurora Capital");
    let mut transfers = vec![transfer];
    show_refusals(&strongroom, &litecoin);
    println!("   The first withdrawal was confirmed after {} s.", started.elapsed().as_secs());
    println!("== A withdrawal on Ethereum, with an HSM key");
    let (ether, transfer) = withdrawal(&strongroom, Network::ETHEREUM_DEV, "Müller & Söhne");
    println!("== A withdrawal of an ERC-20 token, with a 2-of-3 MPC key (threshold ECDSA)");
    transfers.extend([transfer, token_withdrawal(&strongroom, &ether)]);
    println!("== A withdrawal on Bitcoin, with a 2-of-3 MPC key (FROST)");
    transfers.push(withdrawal(&strongroom, Network::BITCOIN_REGTEST, "Pension Fund 17").1);
    if options.lightning {
        transfers.push(over_lightning(&mut strongroom));
    }
    audit(&strongroom, &transfers);
    prove_reserves(&mut strongroom);
    if !options.oneshot {
        strongroom.slow_down_polling();
    }
    let compliance_server = screen_sanctions(&strongroom, &ether, compliance_port);
    let officer = &strongroom.desk.institution.approvers[1].id;
    let (officer_link, officer_secret) =
        compliance_server.invite_to_both_consoles(&strongroom.desk, officer);
    println!("== Console users");
    let waiting = Payment { amount: litecoin.amount / 4, ..litecoin };
    let newcomers = strongroom.invite_newcomers(&waiting);
    let amount = native_amount(Network::LITECOIN_REGTEST, waiting.amount);
    show("pending", &format!("a withdrawal of {amount} has 1 of 2 approvals"));
    println!("\nEvery step succeeded.");
    if let Some(directory) = &options.screenshots {
        strongroom.take_screenshots(&newcomers, &officer_link, directory);
        println!("The screenshots are in {}.", directory.display());
    } else if options.oneshot {
        let again = if is_installed() { "strongroom-sandbox --tour" } else { "make quick-start" };
        println!(
            "To explore the console and the API, run `{again}`, which leaves everything running."
        );
    } else {
        println!("\nThe deployment is running:");
        show("console", &strongroom.server.page(""));
        show("security", &security);
        show("compliance", &compliance_server.console);
        show("API", &format!("{}/api/v1/openapi.json, and /graphql", strongroom.server.url()));
        show("logs", &format!("{}/*/*.log", root.display()));
        show_next_steps(&strongroom, root, &newcomers, &officer_link, &officer_secret);
        attend_until_signal(&strongroom, options.background);
    }
    strongroom.stop();
}

fn show(label: &str, value: &str) {
    println!("   {label:<11}{value}");
}

/// Formats base units of a network's native asset, for example as `0.5 BTC`.
fn native_amount(network: Network, units: u128) -> String {
    let number = Amount::new(units).with_decimals(network.decimals());
    format!("{} {}", number.trim_end_matches('0').trim_end_matches('.'), network.symbol())
}

/// Creates a key and a wallet, and makes a deposit and a withdrawal. Returns the withdrawal and its
/// transfer's ID.
fn withdrawal(strongroom: &Deployment, network: Network, client: &str) -> (Payment, String) {
    let desk = &strongroom.desk;
    let destination = strongroom.outside_address(network);
    desk.allow(&[(network, destination.clone())]);
    let custody = desk.custody(network);
    desk.label_wallet(&custody, &format!("Hot {}", network.symbol()));
    desk.label_client(&custody, client);
    let (deposited, amount, max_fee) = amounts(network);
    strongroom.deposit(&custody, deposited);
    let deposited = native_amount(network, deposited);
    show("deposited", &format!("{deposited} for {client}, at {}", custody.address));

    let payment = Payment { custody, destination, amount, max_fee };
    let transaction = strongroom.withdraw(&payment)["transaction"].take();
    let txid = text(&transaction, "txid");
    assert!(strongroom.node_knows(network, &txid), "the node must know {txid}");
    show_withdrawal(&native_amount(network, amount), &transaction);
    (payment, text(&transaction, "id"))
}

/// Prints a confirmed withdrawal, with its value at the time of the request.
fn show_withdrawal(amount: &str, transaction: &Value) {
    let currency = text(transaction, "currency").to_uppercase();
    let value = text(transaction, "value_decimal");
    show("withdrew", &format!("{amount} ({value} {currency}), txid {}", text(transaction, "txid")));
}

/// Demonstrates two refusals: a withdrawal to an unknown address, and an approver's approval of
/// their own request.
fn show_refusals(strongroom: &Deployment, payment: &Payment) {
    let desk = &strongroom.desk;
    assert_eq!(refusal_to_stranger(strongroom, payment), "destination_allowlist");
    show("blocked", "a withdrawal to an address that isn't on the allowlist");
    let initiator = &desk.institution.approvers[0];
    let client = desk.client(initiator);
    let response = client.post("/transactions", &desk.request(payment)).ok();
    let refusal = desk.approve_as(initiator, &text(&response, "approval_id"));
    let refusal = refusal.expect_err("the initiator must not approve");
    assert!(refusal.contains("maker_checker"), "{refusal}");
    show("blocked", "an initiator's approval of their own withdrawal (maker-checker)");
    let transfer = text(&response, "id");
    client.post(&format!("/transactions/{transfer}/cancel"), &json!({})).ok();
}

/// Requests the same withdrawal to an unknown address, and returns the error code.
fn refusal_to_stranger(strongroom: &Deployment, payment: &Payment) -> String {
    let desk = &strongroom.desk;
    let destination = strongroom.stranger_address(payment.custody.network);
    let request = desk.request(&Payment { destination, ..payment.clone() });
    desk.initiator().post("/transactions", &request).refused().to_owned()
}

/// Withdraws a new token to the destination of an earlier withdrawal, and returns the transfer's
/// ID. Each client of this omnibus wallet has a deposit address, and the house account pays for
/// gas.
fn token_withdrawal(strongroom: &Deployment, earlier: &Payment) -> String {
    let desk = &strongroom.desk;
    let token: Asset = "ethereum-dev/usdx".parse().expect("an asset");
    let contract = strongroom.networks.ethereum.deploy(COIN);
    desk.admit(token, &format!("erc20:{contract}"));
    let network = earlier.custody.network;
    let house = desk.house_custody(desk.key_of(Protocol::Dkls23Secp256k1), network);
    desk.label_wallet(&house, "Hot tokens");
    desk.label_client(&house, "Own funds");
    strongroom.deposit(&house, amounts(network).0);
    desk.keep_up(&house);
    let custody = desk.in_token(&desk.neighbor(&house), token);
    desk.label_client(&custody, "Example Exchange");
    strongroom.deposit_token(&custody, &contract, 250_000_000);
    show("deposited", &format!("250 USDX for Example Exchange, at {}", custody.address));
    strongroom.collect(&house, token);
    show("swept", "250 USDX to the omnibus address, after a gas top-up");
    let payment = Payment { custody, amount: 100_000_000, ..earlier.clone() };
    let transaction = strongroom.withdraw_token(&payment, token)["transaction"].take();
    show_withdrawal("100 USDX", &transaction);
    text(&transaction, "id")
}

/// Takes a deposit from another Lightning node, and pays an invoice of that node. Returns the
/// transfer's ID.
fn over_lightning(strongroom: &mut Deployment) -> String {
    println!("== A withdrawal over Lightning. The node pays only what a 2-of-3 MPC key has signed");
    let network = LightningNetwork::NETWORK;
    let custody = strongroom.lightning_custody();
    let desk = &strongroom.desk;
    let nodes = strongroom.networks.lightning();
    desk.label_wallet(&custody, "Lightning");
    desk.label_client(&custody, "Harbour Exchange");
    desk.allow(&[(network, nodes.payee.id())]);
    let (deposited, amount, max_fee) = amounts(network);
    strongroom.deposit(&custody, deposited);
    show("deposited", &format!("{} for Harbour Exchange", native_amount(network, deposited)));

    let payment = Payment { custody, destination: nodes.invoice(amount), amount, max_fee };
    let transaction = strongroom.withdraw(&payment)["transaction"].take();
    assert_eq!(nodes.received(&payment.destination), amount, "the payee must have the money");
    let preimage = text(&transaction, "block_hash");
    show("withdrew", &format!("{}, preimage {preimage}", native_amount(network, amount)));
    try_lightning(strongroom, &payment.custody);
    text(&transaction, "id")
}

/// Prints the commands for another deposit.
fn try_lightning(strongroom: &Deployment, custody: &Custody) {
    let token = strongroom.desk.institution.initiator.token_file.display();
    let payee = &strongroom.networks.lightning().payee;
    show("try", "another deposit. This returns an invoice:");
    println!(
        "      curl {}/api/v1/wallets/{}/addresses -H \"Authorization: Bearer $(cat {token})\" \\\n        \
         -H \"Idempotency-Key: $(date +%s)\" -H 'Content-Type: application/json' \\\n        \
         -d '{{\"account_id\":\"{}\",\"amount\":\"5000\"}}'",
        strongroom.server.url(),
        custody.wallet,
        custody.account
    );
    show("", "Put it into this command, with which the other node pays:");
    println!(
        "      curl {}/v1/channels/transactions --cacert {} \\\n        \
         -H \"Grpc-Metadata-macaroon: $(od -An -vtx1 {} | tr -d ' \\n')\" \\\n        \
         -d '{{\"payment_request\":\"INVOICE\"}}'",
        payee.url(),
        payee.certificate().display(),
        payee.macaroon().display()
    );
}

/// Replays the log, and verifies a receipt for each of these transfers without the server.
fn audit(strongroom: &Deployment, transfers: &[String]) {
    println!("== An offline audit with strongroom-replay");
    let balances = strongroom.desk.initiator().get("/balances").ok();
    for balance in balances.as_array().expect("a list") {
        assert_eq!(balance["balanced"], true, "debits equal credits: {balance}");
    }
    let log = strongroom.log_file().display().to_string();
    let read = strongroom.server.data.join("read.db").display().to_string();
    let genesis = &strongroom.desk.institution.genesis;
    for arguments in [vec!["verify", &log, "--genesis", genesis], vec!["compare", &log, &read]] {
        let (code, output) = strongroom.desk.replay(&arguments);
        assert_eq!(code, 0, "strongroom-replay {arguments:?}: {output}");
    }
    show("verified", "every hash, signature, policy decision and balance in the event log");
    for transfer in transfers {
        strongroom.receipt(transfer, "transfer.confirmed");
    }
    show("verified", &format!("{} withdrawal receipts, cosigned by the signers", transfers.len()));
}

fn prove_reserves(strongroom: &mut Deployment) {
    println!("== A proof of reserves");
    let (public, file) = strongroom.prove_reserves();
    let facts = strongroom.attested_facts();
    let deposits = facts.iter().filter(|fact| matches!(fact, AttestedFact::Deposit(_))).count();
    let wallets = facts.iter().filter(|fact| matches!(fact, AttestedFact::Reserve { .. })).count();
    assert!(deposits > 0 && wallets > 0, "the observer must have signed: {facts:?}");
    show(
        "attested",
        &format!("{deposits} deposits and {wallets} wallet balances, by the observer"),
    );
    check_as_client(&public, &file);
    strongroom.publish_reserves();
    let page = strongroom.server.page("/proof-of-reserves");
    show("published", &format!("{page}, which checks {}", file.display()));
}

/// Checks a client's file with the script in the published directory.
fn check_as_client(public: &Path, file: &Path) {
    let mut check = Command::new("python3");
    check.arg(public.join("check.py")).arg(file).arg(public.join("epoch.receipt"));
    let output = check.output().expect("python3 must be installed");
    assert!(output.status.success(), "{output:?}");
    show("verified", "that a client's balance is in the published total, with check.py");
}

/// Demonstrates what a sanctions list blocks. The compliance server runs until the returned handle
/// is dropped.
fn screen_sanctions(strongroom: &Deployment, payment: &Payment, port: u16) -> ComplianceServer {
    println!("== Sanctions screening");
    let from = 9;
    let listed = strongroom.networks.ethereum.account(from).to_string();
    let server = ComplianceServer::start_at(port, strongroom, "529900T8BM49AURSDO55", &listed);
    let desk = &strongroom.desk;
    let to_listed = Payment { destination: listed.clone(), ..payment.clone() };
    let refused = desk.initiator().post("/transactions", &desk.request(&to_listed));
    assert_eq!(refused.refused(), "destination_listed");
    show("blocked", &format!("a withdrawal to the listed address {listed}"));
    strongroom.held_deposit(&payment.custody, from);
    show("held", "a deposit from it, until compliance officers decide");
    server
}

fn show_next_steps(
    strongroom: &Deployment,
    root: &Path,
    newcomers: &Newcomers,
    officer_link: &str,
    officer_secret: &str,
) {
    println!("\nTry next. Each link works until you have created a passkey with it.");
    println!("   Approve the pending withdrawal  {}", newcomers.approver);
    println!("   Review the held deposit         {officer_link}");
    let custody_link = strongroom.server.page(&format!("/enroll#{officer_secret}"));
    println!("     and that user's other pages   {custody_link}");
    println!("   Look around, read-only          {}", newcomers.viewer);
    println!("   Use the CLI                     {}", configure_cli(&strongroom.desk).1);
    println!("   List withdrawals through the API:");
    let token = root.join("users/auditor.token");
    let url = strongroom.server.url();
    println!(
        "      curl -H \"Authorization: Bearer $(cat {})\" {url}/api/v1/transactions",
        token.display()
    );
    if !is_installed() {
        println!("   Add destinations and wallets:");
        println!("      make setup-approval-workflows create-test-wallets");
    }
}

/// Plays the other approvers and the miners while the user explores, until SIGINT or SIGTERM.
fn attend_until_signal(strongroom: &Deployment, is_background: bool) {
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let (mut interrupt, mut terminate) = runtime.block_on(async {
        let signals = |kind| signal(kind).expect("signals");
        (signals(SignalKind::interrupt()), signals(SignalKind::terminate()))
    });
    if is_background {
        println!("\nStop everything with: make stop");
        lifecycle::release_caller();
    } else {
        println!("\nStop everything with Ctrl-C.");
    }
    let mut last_problem = None;
    loop {
        let is_over = runtime.block_on(async {
            tokio::select! {
                _ = interrupt.recv() => true,
                _ = terminate.recv() => true,
                () = tokio::time::sleep(Duration::from_secs(1)) => false,
            }
        });
        if is_over {
            return;
        }
        if let Err(problem) = strongroom.attend().map_err(|error| error.to_string())
            && last_problem.as_ref() != Some(&problem)
        {
            eprintln!("{problem}");
            last_problem = Some(problem);
        }
    }
}
