//! The program of `make quick-start` and `strongroom demo`: creates an institution, starts all processes,
//! and makes withdrawals on local Litecoin, Ethereum and Bitcoin chains. What only later steps need is installed and
//! built after the first withdrawal, so that the first result comes soon. At the end it prints links for people who
//! want to look around. Some parts can also be run alone on a deployment that is running. The HSM is SoftHSM, and the
//! prices are made up. The first failed step ends the program with an error.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "this program prints what it does")]
#![allow(
    clippy::expect_used,
    clippy::indexing_slicing,
    reason = "a failed step ends the program with an error"
)]

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant, SystemTime};

use clap::{Args, Parser, Subcommand};
use strongroom_domain::policy::{CENTS, Valuation};
use strongroom_domain::{Asset, FundsModel, Network, key::Protocol, observation::ChainFact};
use strongroom_tests::deployment::{
    ComplianceServer, Deployment, Desk, EXCHANGE_PROGRAM, Exchange, Networks, Robbery,
    port_or_another,
};
use strongroom_tests::installed::{is_installed, repository_file};
use strongroom_tests::invitations::Newcomers;
use strongroom_tests::journey::{Custody, Payment, amounts, text};
use strongroom_tests::regtest::{COIN, LightningNetwork};
use tokio::signal::unix::{SignalKind, signal};

/// Runs a complete Strongroom on this machine and makes real withdrawals on test chains.
#[derive(Parser)]
struct Arguments {
    /// Folder for all files. A new run empties it.
    #[arg(long, default_value = ".strongroom")]
    root: PathBuf,
    #[command(subcommand)]
    part: Option<Part>,
}

#[derive(Subcommand)]
enum Part {
    /// Run all steps, then keep the server running until Ctrl-C.
    Run(Run),
    /// Create a key in the HSM of a running deployment.
    SetupHsm,
    /// Add the test destinations to the allowlist of a running deployment, with the approvals that
    /// this needs.
    SetupApprovalWorkflows,
    /// Create an account, a wallet and a deposit address on each network of a running deployment.
    CreateTestWallets,
    /// Start an institution, and open a shell as root on its server (docs/audit/rob.md). Needs the repository.
    Rob {
        /// Run this command there instead of a shell.
        command: Option<String>,
    },
}

#[derive(Args)]
struct Run {
    /// Also run the example of an exchange, and then stop everything.
    #[arg(long)]
    oneshot: bool,
    /// Also make a deposit and a withdrawal over Lightning. Its nodes take minutes to build the first time.
    #[arg(long)]
    lightning: bool,
    /// Port of the custody pages and the REST interface. If it is taken, another one is used.
    #[arg(long, default_value_t = CUSTODY_PORT)]
    port: u16,
    /// When `make quick-start` began, in Unix seconds. It is used to print how long the first
    /// withdrawal took.
    #[arg(long)]
    began: Option<u64>,
    /// Take the screenshots for the documents into this folder, then stop everything.
    #[arg(long)]
    screenshots: Option<PathBuf>,
}

/// A file that marks a folder as created by the quick start, so that a new run may empty it. The
/// running quick start holds a lock on it.
const MARK: &str = ".strongroom-deployment";

const CUSTODY_PORT: u16 = 3008;
const SECURITY_PORT: u16 = 8505;
const COMPLIANCE_PORT: u16 = 8506;

fn main() {
    let Arguments { root, part } = Arguments::parse();
    let (oneshot, lightning, port, began, screenshots) = (false, false, CUSTODY_PORT, None, None);
    let run_all = Part::Run(Run { oneshot, lightning, port, began, screenshots });
    match part.unwrap_or(run_all) {
        Part::Run(request) => run(&root, request),
        Part::SetupHsm => setup_hsm(&desk(&root)),
        Part::SetupApprovalWorkflows => setup_approval_workflows(&desk(&root)),
        Part::CreateTestWallets => create_test_wallets(&desk(&root)),
        Part::Rob { command } => std::process::exit(rob(&root, command.as_deref())),
    }
}

/// Lets a visitor try to rob an institution. Returns the exit code of their shell.
fn rob(root: &Path, command: Option<&str>) -> i32 {
    if is_installed() {
        give_up("this needs the source: run `make rob` in the repository");
    }
    let _lock = start_clean(root).unwrap_or_else(|why| give_up(&why));
    println!("== An institution with four signers, an observer, and coins in two wallets");
    let strongroom = Deployment::found(root, Networks::without_bitcoin(), None, None);
    let robbery = Robbery::prepare(strongroom);
    println!("== You are root on its server. Make coins leave a wallet, although nobody approves.");
    println!("   rules     /source/docs/audit/rob.md, with three things to try first");
    println!("   commands  server stop, server start, api /accounts, referee, exit");
    let status = robbery.visit(command);
    println!("{}", robbery.referee.verdict());
    status.code().unwrap_or(1)
}

/// Returns what is needed to act as the people of the deployment that runs in this folder.
fn desk(root: &Path) -> Desk {
    Desk::open(root).unwrap_or_else(|why| give_up(&why))
}

/// For errors that the user can repair: one line without a backtrace.
fn give_up(why: &str) -> ! {
    eprintln!("{why}");
    std::process::exit(1)
}

fn run(root: &Path, Run { oneshot, lightning, port, began, screenshots }: Run) {
    let began = began.map(|seconds| SystemTime::UNIX_EPOCH + Duration::from_secs(seconds));
    let began = began.unwrap_or_else(SystemTime::now);
    let _lock = start_clean(root).unwrap_or_else(|why| give_up(&why));
    println!("== 1. An institution: chain nodes, HSM, four signers, log, server (about 10 s)");
    let port = port_or_another(port);
    let mut strongroom = Deployment::found(root, Networks::without_bitcoin(), Some(port), None);
    let security = strongroom.serve_security_at(port_or_another(SECURITY_PORT));
    println!("   charter   3 approvers (2 must agree), 1 initiator, 1 auditor");
    println!("   genesis   {} (pinned by every signer)", strongroom.desk.institution.genesis);
    println!("   server    {}", strongroom.server.url());
    let _prices = strongroom.follow_test_prices();
    start_observer(&mut strongroom);

    println!("== 2. A withdrawal on Litecoin (about 15 s)");
    let (payment, litecoin) = withdrawal(&strongroom, Network::LITECOIN_REGTEST, "Aurora Capital");
    let waiting = Payment { amount: payment.amount / 4, ..payment };
    let mut paid = vec![litecoin];
    let took = began.elapsed().unwrap_or_default().as_secs();
    let minutes = took / 60;
    let seconds = took % 60;
    println!("   The first withdrawal is confirmed, {minutes} min {seconds} s after the start.");
    println!("== 3. Withdrawals of ether and of a token on Ethereum (about 30 s)");
    let (payment, ether) = withdrawal(&strongroom, Network::ETHEREUM_DEV, "Müller & Söhne");
    paid.extend([ether, token_withdrawal(&strongroom, &payment)]);
    let nodes = if lightning { "Bitcoin and Lightning nodes" } else { "A Bitcoin node" };
    println!("== 4. {nodes} and the audit tool");
    if !is_installed() {
        build_the_rest(lightning);
    }
    if lightning {
        strongroom.add_lightning();
    } else {
        strongroom.add_bitcoin();
    }
    if strongroom.networks.bitcoin.is_some() {
        println!("== 5. A withdrawal on Bitcoin (about 15 s)");
        paid.push(withdrawal(&strongroom, Network::BITCOIN_REGTEST, "Pension Fund 17").1);
    } else {
        println!("== 5. No withdrawal on Bitcoin, because there is neither bitcoind nor btcd");
    }
    if lightning {
        paid.push(over_lightning(&mut strongroom));
    }
    reckoning(&strongroom);
    receipts(&strongroom, &paid);
    reserves(&mut strongroom);
    let compliance_server = compliance(&strongroom, &payment);
    let officer_link = compliance_server.invite_officer(&strongroom.desk);
    let newcomers = invitations(&strongroom, &waiting);
    let exchange = open_exchange(&strongroom, &compliance_server, &payment);
    if oneshot {
        exchange_day(&strongroom, &exchange);
    }
    println!("\nEvery step succeeded.");
    if let Some(folder) = screenshots {
        strongroom.take_screenshots(&newcomers, &officer_link, &folder);
        println!("The screenshots are in {}.", folder.display());
    } else if !oneshot {
        where_next(&strongroom, root);
        print_links(&newcomers, &officer_link);
        print_addresses(&strongroom.server.page(""), &security, &compliance_server.pages);
        attend_until_interrupt(&strongroom);
    }
    strongroom.stop();
}

/// Starts an observer, without whose signature no deposit is credited. It asks the nodes as often as the server does.
fn start_observer(strongroom: &mut Deployment) {
    strongroom.enrol_observer("poll_ms = 200");
    strongroom.observer().start();
    println!(
        "   observer  another program, which must see each deposit on its chain (observers:1)"
    );
}

/// Calls `make`, which knows how to build the programs of the later steps.
fn build_the_rest(lightning: bool) {
    let minutes = if lightning { 5 } else { 2 };
    println!("   building  them, which takes about {minutes} min the first time");
    let mut make = Command::new("make");
    make.args(["--no-print-directory", "quick-start-rest"]).env_remove("MAKEFLAGS");
    if lightning {
        make.arg("LIGHTNING=1");
    }
    make.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(".."));
    if !make.status().is_ok_and(|status| status.success()) {
        give_up("`make quick-start-rest` failed; what it said is above");
    }
}

/// Empties the folder if an earlier run created it, and returns the lock that the caller must keep.
/// The mark is deleted last, so that the next run may empty the folder even if this one is killed
/// here.
fn start_clean(root: &Path) -> Result<File, String> {
    let describe = |error: std::io::Error| format!("{}: {error}", root.display());
    std::fs::create_dir_all(root).map_err(describe)?;
    let mark = root.join(MARK);
    let mut entries = root.read_dir().map_err(describe)?;
    if !mark.exists() && entries.next().is_some() {
        return Err(format!(
            "{} contains files that no quick start has created, so nothing was deleted: move them \
             away, or choose another folder with --root",
            root.display()
        ));
    }
    let lock = File::create(&mark).map_err(describe)?;
    lock.try_lock().map_err(|_held| format!("another quick start runs in {}", root.display()))?;
    for entry in root.read_dir().map_err(describe)? {
        let path = entry.map_err(describe)?.path();
        if path == mark {
            continue;
        }
        let is_folder = path.symlink_metadata().map_err(describe)?.is_dir();
        let removed =
            if is_folder { std::fs::remove_dir_all(&path) } else { std::fs::remove_file(&path) };
        removed.map_err(describe)?;
    }
    Ok(lock)
}

/// Makes a key, a wallet and a confirmed payment. Returns the payment and the transfer's id.
fn withdrawal(strongroom: &Deployment, network: Network, client: &str) -> (Payment, String) {
    let desk = &strongroom.desk;
    let destination = strongroom.outside_address(network);
    desk.allow(&[(network, destination.clone())]);
    println!("   allowed   {destination}, by a quorum");
    let custody = desk.custody(network);
    desk.label_wallet(&custody, &format!("Hot {}", network.symbol()));
    desk.label_client(&custody, client);
    let how = match network.funds() {
        FundsModel::Outputs => "2-of-3 FROST shares, made by three signers",
        FundsModel::Plain | FundsModel::Expiring | FundsModel::Pooled => {
            unreachable!("no test runs there")
        }
        FundsModel::Nonces => "made in the HSM, not extractable",
    };
    println!("   key       {} ({how})", custody.key);
    println!("   address   {}", custody.address);
    let (deposited, amount, fee_cap) = amounts(network);
    strongroom.deposit(&custody, deposited);
    println!("   credited  {deposited} base units after their confirmations");

    let payment = |destination| Payment { custody: custody.clone(), destination, amount, fee_cap };
    let stranger = payment(strongroom.stranger_address(network));
    let refused = desk.initiator().post("/transactions", &desk.request(&stranger));
    assert_eq!(refused.refused(), "destination-allowlist");
    println!("   refused   to a stranger: {}", refused.refused());
    own_request(strongroom, &payment(destination.clone()));
    let payment = payment(destination);
    let confirmed = strongroom.withdraw(&payment);
    let transaction = text(&confirmed["transaction"], "txid");
    assert!(strongroom.node_knows(network, &transaction), "the node must know {transaction}");
    println!("   confirmed {transaction}");
    print_value(&confirmed["transaction"]);
    (payment, text(&confirmed["transaction"], "transaction"))
}

/// Prints what a withdrawal was worth when it was requested.
fn print_value(transaction: &serde_json::Value) {
    let priced = transaction["decision"]["priced"].clone();
    let priced: Valuation = serde_json::from_value(priced).expect("a withdrawal must have a value");
    println!("   worth     {} {}", priced.value.with_decimals(CENTS), priced.currency);
}

/// Pays a new token to the destination of an earlier payment. Clients share this wallet's key,
/// which is in shares, but each has an address of their own. `house` is the institution's own account
/// there, which pays the fees.
fn token_withdrawal(strongroom: &Deployment, earlier: &Payment) -> String {
    let desk = &strongroom.desk;
    let token: Asset = "ethereum-dev/usdx".parse().expect("an asset");
    let contract = strongroom.networks.ethereum.deploy(COIN);
    desk.admit(token, &format!("erc20:{contract}"));
    println!("   admitted  {token}, by a quorum: contract {contract}");
    let network = earlier.custody.network;
    let house = desk.custody_with(desk.key_of(Protocol::Dkls23Secp256k1), network);
    println!("   key       {} (2-of-3 ECDSA shares, made by three signers)", house.key);
    desk.label_wallet(&house, "Hot tokens");
    desk.label_client(&house, "Own funds");
    strongroom.deposit(&house, amounts(network).0);
    desk.keep_up(&house);
    println!("   upkeep    account {} pays for moves within wallets", house.account);
    let custody = desk.in_token(&desk.neighbour(&house), token);
    desk.label_client(&custody, "Example Exchange");
    strongroom.deposit_token(&custody, &contract, 250_000_000);
    println!("   credited  250 USDX at the client's address {}", custody.address);
    strongroom.collect(&house, token);
    println!("   moved     250 USDX to the wallet's own address, without approval");
    let payment = Payment { custody, amount: 100_000_000, ..earlier.clone() };
    let confirmed = strongroom.withdraw_token(&payment, token);
    let transaction = &confirmed["transaction"];
    println!("   confirmed {}", text(transaction, "txid"));
    print_value(transaction);
    println!("   paid      100 USDX by account {}", payment.custody.account);
    println!("             and the fee by account {}", text(transaction, "fees_from"));
    text(transaction, "transaction")
}

/// Takes a deposit from another Lightning node, and pays an invoice of that node. Returns the transfer's id.
fn over_lightning(strongroom: &mut Deployment) -> String {
    println!("== 5b. A deposit and a withdrawal over Lightning (about 30 s)");
    let network = LightningNetwork::NETWORK;
    let custody = strongroom.lightning_custody();
    let desk = &strongroom.desk;
    let nodes = strongroom.networks.lightning();
    desk.label_wallet(&custody, "Lightning");
    desk.label_client(&custody, "Harbour Exchange");
    println!("   our node  {}", nodes.ours.id());
    println!(
        "   key       {} (2-of-3 FROST shares). The node pays only what it signs",
        custody.key
    );
    let payee = nodes.payee.id();
    desk.allow(&[(network, payee.clone())]);
    println!("   allowed   {payee}, somebody else's node, by a quorum");

    let (deposited, amount, fee_cap) = amounts(network);
    let started = Instant::now();
    strongroom.deposit(&custody, deposited);
    let took = started.elapsed().as_secs_f32();
    println!("   credited  {deposited} satoshis, {took:.1} s after the request for an invoice");

    let destination = nodes.invoice(amount);
    let payment = Payment { custody, destination, amount, fee_cap };
    let started = Instant::now();
    let confirmed = strongroom.withdraw(&payment);
    let took = started.elapsed().as_secs_f32();
    let transaction = &confirmed["transaction"];
    assert_eq!(nodes.received(&payment.destination), amount, "the payee must have the money");
    println!("   confirmed {amount} satoshis, {took:.1} s after the request, with two approvals");
    println!("   fee       {} satoshis, as much as the route took", text(transaction, "fee"));
    println!("   preimage  {}, which proves the payment", text(transaction, "block_hash"));
    try_lightning(strongroom, &payment.custody);
    text(transaction, "transaction")
}

/// Prints the commands for another deposit.
fn try_lightning(strongroom: &Deployment, custody: &Custody) {
    let token = strongroom.desk.institution.initiator.token_file.display();
    let payee = &strongroom.networks.lightning().payee;
    println!("   try       another deposit. This returns an invoice:");
    println!(
        "      curl {}/api/v1/wallets/{}/addresses -H \"Authorization: Bearer $(cat {token})\" \\\n        \
         -H \"Idempotency-Key: $(date +%s)\" -H 'Content-Type: application/json' \\\n        \
         -d '{{\"account\":\"{}\",\"amount\":\"5000\"}}'",
        strongroom.server.url(),
        custody.wallet,
        custody.account
    );
    println!("             Put it into this command, with which the other node pays:");
    println!(
        "      curl {}/v1/channels/transactions --cacert {} \\\n        \
         -H \"Grpc-Metadata-macaroon: $(od -An -vtx1 {} | tr -d ' \\n')\" \\\n        \
         -d '{{\"payment_request\":\"INVOICE\"}}'",
        payee.url(),
        payee.certificate().display(),
        payee.macaroon().display()
    );
}

/// Lets an approver request a withdrawal and try to approve it.
fn own_request(strongroom: &Deployment, payment: &Payment) {
    let desk = &strongroom.desk;
    let maker = &desk.institution.approvers[0];
    let client = desk.client(maker);
    let answer = client.post("/transactions", &desk.request(payment)).ok();
    let refusal = desk.approve_as(maker, &text(&answer, "proposal"));
    let refusal = refusal.expect_err("the maker must not approve");
    assert!(refusal.contains("maker-checker"), "{refusal}");
    println!("   refused   the maker's own approval: maker-checker");
    let transfer = text(&answer, "transaction");
    client.post(&format!("/transactions/{transfer}/cancel"), &serde_json::json!({})).ok();
}

fn reckoning(strongroom: &Deployment) {
    println!("== 6. The audit tool replays the log");
    let balances = strongroom.desk.initiator().get("/balances").ok();
    for balance in balances.as_array().expect("a list") {
        assert_eq!(balance["balanced"], true, "debits equal credits: {balance}");
        println!(
            "   {:<22} debits {} = credits {}",
            text(balance, "asset"),
            text(&balance["all"], "debits"),
            text(&balance["all"], "credits")
        );
    }
    let log = strongroom.log_file().display().to_string();
    let read = strongroom.server.data.join("read.db").display().to_string();
    let genesis = &strongroom.desk.institution.genesis;
    for arguments in [vec!["verify", &log, "--genesis", genesis], vec!["compare", &log, &read]] {
        let (code, output) = strongroom.desk.replay(&arguments);
        assert_eq!(code, 0, "strongroom-replay {arguments:?}: {output}");
        println!("   strongroom-replay {}", arguments[0]);
        for line in output.lines() {
            println!("      {line}");
        }
    }
}

/// Fetches the files with which a client can prove a withdrawal without the server.
fn receipts(strongroom: &Deployment, paid: &[String]) {
    println!("== 7. Receipts, checked offline");
    for transfer in paid {
        let (file, report) = strongroom.receipt(transfer, "transfer.confirmed");
        println!("   receipt   {}", file.display());
        let witnesses = report.lines().filter(|line| line.starts_with("witness ")).count();
        println!(
            "      {}, cosigned by {witnesses} witnesses",
            report.lines().last().unwrap_or_default()
        );
    }
    let folder = strongroom.root.join("receipts");
    println!(
        "   check     strongroom-replay receipt FILE --policy {}",
        folder.join("policy").display()
    );
}

/// Fetches the files with which a client can prove that their balance is part of the published
/// total.
fn reserves(strongroom: &mut Deployment) {
    println!("== 8. A proof of reserves, checked by a client with Python (about 20 s)");
    let (folder, file) = strongroom.prove_reserves();
    report_observations(strongroom);
    check_as_client(&folder, &file);
}

/// Checks a client's file with the script in the folder that everybody gets.
fn check_as_client(folder: &Path, file: &Path) {
    println!("   folder    {}", folder.display());
    let mut check = Command::new("python3");
    check.arg(folder.join("check.py")).arg(file).arg(folder.join("epoch.receipt"));
    let output = check.output().unwrap_or_else(|error| give_up(&format!("python3: {error}")));
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{report}{}", String::from_utf8_lossy(&output.stderr));
    println!("   check     python3 check.py {}", file.display());
    report.lines().for_each(|line| println!("      {line}"));
}

/// Says what the observer has signed, according to the log.
fn report_observations(strongroom: &Deployment) {
    let facts = strongroom.observed_facts();
    let deposits = facts.iter().filter(|fact| matches!(fact, ChainFact::Deposit(_))).count();
    let wallets = facts.iter().filter(|fact| matches!(fact, ChainFact::Reserve { .. })).count();
    assert!(deposits > 0 && wallets > 0, "the observer must have signed: {facts:?}");
    println!("   observer  confirmed {deposits} deposits, and the reserves of {wallets} wallets");
}

/// Shows what a sanctions list stops. The compliance server runs as long as its handle exists.
fn compliance(strongroom: &Deployment, payment: &Payment) -> ComplianceServer {
    println!("== 9. A compliance server with a small list (about 7 s)");
    let from = 9;
    let listed = strongroom.networks.ethereum.account(from).to_string();
    let port = port_or_another(COMPLIANCE_PORT);
    let server = ComplianceServer::start_at(port, strongroom, "529900T8BM49AURSDO55", &listed);
    println!("   listed    {listed}");
    let desk = &strongroom.desk;
    let to_listed = Payment { destination: listed, ..payment.clone() };
    let refused = desk.initiator().post("/transactions", &desk.request(&to_listed));
    assert_eq!(refused.refused(), "destination-listed");
    println!("   refused   a withdrawal to it: {}", refused.refused());
    let held = strongroom.held_deposit(&payment.custody, from);
    println!(
        "   held      its deposit {}, until compliance officers decide",
        text(&held, "deposit")
    );
    server
}

fn invitations(strongroom: &Deployment, waiting: &Payment) -> Newcomers {
    println!("== 10. Two invitations, and a withdrawal that waits for an approval (about 5 s)");
    let newcomers = strongroom.invite_newcomers(waiting);
    println!("   waiting   {}: 1 of 2 approvers agreed", newcomers.transfer);
    println!("   accepted  both invitations, by the server");
    newcomers
}

/// Lets programs approve payouts to anybody, but not from the wallet of an earlier payment.
fn open_exchange(
    strongroom: &Deployment,
    compliance_server: &ComplianceServer,
    earlier: &Payment,
) -> Exchange {
    println!("== 11. Programs that approve, for an exchange (about 20 s)");
    let exchange = Exchange::open(strongroom, compliance_server);
    println!("   wallets   {} and {}", exchange.litecoin.wallet, exchange.ether.wallet);
    println!("   policy    two programs approve bookings, and these wallets' payouts to anybody");
    let desk = &strongroom.desk;
    let destination = strongroom.stranger_address(earlier.custody.network);
    let to_stranger = Payment { destination, ..earlier.clone() };
    let refused = desk.initiator().post("/transactions", &desk.request(&to_stranger));
    assert_eq!(refused.refused(), "policy");
    println!("   refused   to a stranger from another wallet: {}", refused.refused());
    exchange
}

fn exchange_day(strongroom: &Deployment, exchange: &Exchange) {
    println!("== 12. A day of that exchange, and a proof of reserves after it (about 1 min)");
    print_exchange_command(&exchange.settings);
    exchange.run_day().lines().for_each(|line| println!("   {line}"));
    let (folder, file) = exchange.prove_reserves(strongroom);
    println!("   proven    each client's balances after the trades");
    check_as_client(&folder, &file);
}

fn print_exchange_command(settings: &Path) {
    println!("   python3 {} {}", repository_file(EXCHANGE_PROGRAM).display(), settings.display());
}

fn where_next(strongroom: &Deployment, root: &Path) {
    let url = strongroom.server.url();
    let token = &strongroom.desk.institution.auditor.token_file;
    println!("\nIt keeps serving; Ctrl-C stops everything. Where to look next:");
    println!(
        "   REST      curl -H \"Authorization: Bearer $(cat {})\" {url}/api/v1/transactions",
        token.display()
    );
    println!("   OpenAPI   {url}/api/v1/openapi.json");
    println!("   GraphQL   {url}/graphql");
    println!("   log       {}", strongroom.log_file().display());
    println!(
        "   logs      {}, {}/signer-*/strongroom-signer.log",
        strongroom.server.log().display(),
        strongroom.root.display()
    );
    println!("\nRun a day of an exchange in another terminal (docs/integrate/exchange.md):");
    print_exchange_command(&root.join("exchange.json"));
}

fn print_links(newcomers: &Newcomers, officer_link: &str) {
    println!(
        "\nOpen these links in a browser. Each works until you have created a passkey with it."
    );
    println!("   look around                     {}", newcomers.viewer);
    println!("   approve the waiting withdrawal  {}", newcomers.approver);
    println!("   decide about the held deposit   {officer_link}");
}

fn print_addresses(custody: &str, security: &str, compliance: &str) {
    println!(
        "\nEach of the first two links opens custody and security. The third opens compliance."
    );
    println!("   custody     {custody}");
    println!("   security    {security}");
    println!("   compliance  {compliance}");
}

/// Does what others do while somebody tries the pages, until Ctrl-C.
fn attend_until_interrupt(strongroom: &Deployment) {
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let (mut interrupt, mut terminate) = runtime.block_on(async {
        let signals = |kind| signal(kind).expect("signals");
        (signals(SignalKind::interrupt()), signals(SignalKind::terminate()))
    });
    let mut told = String::new();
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
        if let Err(problem) = strongroom.attend()
            && problem != told
        {
            eprintln!("{problem}");
            told = problem;
        }
    }
}

fn setup_hsm(desk: &Desk) {
    let key = desk.key(Network::ETHEREUM_DEV);
    println!("key {key} made in the HSM after its quorum agreed, and confirmed by its signer");
}

fn setup_approval_workflows(desk: &Desk) {
    let destinations: Vec<_> = desk
        .networks
        .iter()
        .map(|network| (*network, strongroom_tests::journey::address_of_nobody(*network)))
        .collect();
    desk.allow(&destinations);
    let policy = desk.initiator().get("/policy").ok();
    println!("policy version {} in force:", policy["version"]);
    println!("{}", serde_json::to_string_pretty(&policy).expect("JSON"));
}

fn create_test_wallets(desk: &Desk) {
    // A node of one's own has only one wallet.
    for network in desk.networks.iter().copied().filter(|network| !network.has_own_node()) {
        let custody = desk.custody(network);
        println!("wallet {} on {network}: {}", custody.wallet, custody.address);
    }
}
