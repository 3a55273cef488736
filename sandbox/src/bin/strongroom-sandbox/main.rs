//! A complete deployment on local chains, for integrators and for `make quick-start`. Its HSM is
//! SoftHSM.
//!
//! By default it [serves](serve) the API through a [`proxy`] that adds the sandbox's shortcuts, so
//! that no shipped service contains one (`docs/integrate/sandbox.md`). With `--tour` it walks
//! through the quick start's [`tour`] instead.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "this program prints what it does")]
#![allow(
    clippy::expect_used,
    clippy::indexing_slicing,
    reason = "a failed step ends the program with an error"
)]

mod approvers;
mod controls;
mod lifecycle;
mod problem;
mod proxy;
mod serve;
mod tour;

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use clap::{Args, Parser, Subcommand};
use strongroom_domain::Network;
use strongroom_sandbox::deployment::{Deployment, Desk, Networks, Robbery};
use strongroom_sandbox::installed::is_installed;
use strongroom_sandbox::journey::unowned_address;

use lifecycle::DeploymentDirectory;

/// Run a complete Strongroom on local chains.
///
/// It prints its URL and an API token, and runs until Ctrl-C.
#[derive(Parser)]
#[command(after_help = "Example:\n  strongroom-sandbox --detach")]
struct Arguments {
    /// Directory for all files. A new run empties it.
    #[arg(long, default_value = ".strongroom")]
    root: PathBuf,
    #[command(flatten)]
    options: Run,
    #[command(subcommand)]
    part: Option<Part>,
}

#[derive(Subcommand)]
enum Part {
    /// Stop the running deployment.
    #[command(after_help = "Example:\n  strongroom-sandbox stop")]
    Stop,
    /// Print the URL of the running deployment.
    ///
    /// Exits with 1 if there is none.
    #[command(after_help = "Example:\n  strongroom-sandbox status")]
    Status,
    /// Generate a key in the HSM of the running deployment.
    #[command(after_help = "Example:\n  strongroom-sandbox setup-hsm")]
    SetupHsm,
    /// Add test destinations to the allowlist, by quorum.
    #[command(after_help = "Example:\n  strongroom-sandbox setup-approval-workflows")]
    SetupApprovalWorkflows,
    /// Create a wallet and a deposit address on each network.
    #[command(after_help = "Example:\n  strongroom-sandbox create-test-wallets")]
    CreateTestWallets,
    /// Start a deployment, and open a root shell on its server.
    ///
    /// See docs/start/attack.md. Needs the repository.
    #[command(after_help = "Example:\n  strongroom-sandbox rob")]
    Rob {
        /// Run this command there instead of a shell.
        command: Option<String>,
    },
}

#[derive(Args)]
#[expect(clippy::struct_excessive_bools, reason = "these are command-line flags")]
struct Run {
    /// Run the quick start instead: withdrawals on Bitcoin, Litecoin and Ethereum, an audit, and
    /// links to the console.
    #[arg(long)]
    tour: bool,
    /// Stop everything after the last step.
    #[arg(long, requires = "tour")]
    oneshot: bool,
    /// Return once the deployment is ready, and leave it running until `stop`.
    #[arg(long, conflicts_with_all = ["oneshot", "screenshots"])]
    detach: bool,
    /// Marks the background process that `--detach` starts.
    #[arg(long, hide = true)]
    background: bool,
    /// Also make a deposit and a withdrawal over Lightning.
    #[arg(long, requires = "tour")]
    lightning: bool,
    /// Port of the console and the API. If it is taken, another one is used.
    #[arg(long, default_value_t = 3008)]
    port: u16,
    /// IP address to listen on, such as 0.0.0.0 in a container.
    #[arg(long, value_name = "IP", conflicts_with = "tour", default_value = "127.0.0.1")]
    bind: IpAddr,
    /// Take the screenshots for the documentation into this directory, then stop everything.
    #[arg(long, requires = "tour")]
    screenshots: Option<PathBuf>,
    /// Leave withdrawals and book transfers to two auto-approvers, which approve only what
    /// `GET URL/EXTERNAL_ID` confirms.
    #[arg(long, value_name = "URL", conflicts_with = "tour", value_parser = callback_url)]
    orders: Option<String>,
    /// File with the bearer token that the auto-approvers send to that URL.
    #[arg(long, value_name = "FILE", requires = "orders")]
    orders_token_file: Option<PathBuf>,
    /// After how many seconds without a witnessed checkpoint the mirror is stale. At least 10.
    #[arg(long, value_name = "SECONDS", conflicts_with = "tour", default_value_t = 120)]
    #[arg(value_parser = clap::value_parser!(u64).range(10..))]
    max_staleness: u64,
}

/// Rejects a URL that the auto-approvers would refuse only after the sandbox has started.
fn callback_url(text: &str) -> Result<String, &'static str> {
    let url = strongroom_secrets::confidential_url::<reqwest::Url>(text);
    url.map(|_| text.to_owned()).ok_or("it must begin with https://, or with http:// on this host")
}

fn main() {
    let Arguments { root, options, part } = Arguments::parse();
    let Some(part) = part else { return start(&root, &options) };
    match part {
        Part::Stop => lifecycle::stop(&root),
        Part::Status => {
            let server = desk(&root).url;
            println!("{}", serve::saved_url(&root).unwrap_or(server));
        }
        Part::SetupHsm => setup_hsm(&desk(&root)),
        Part::SetupApprovalWorkflows => setup_approval_workflows(&desk(&root)),
        Part::CreateTestWallets => create_test_wallets(&desk(&root)),
        Part::Rob { command } => std::process::exit(rob(&root, command.as_deref())),
    }
}

/// Runs the sandbox or the tour, in this process or in the background.
fn start(root: &Path, options: &Run) {
    if options.detach && !options.background {
        return lifecycle::detach();
    }
    if options.background {
        lifecycle::exit_with_caller();
    }
    let run: fn(&Path, &Run) = if options.tour { tour::run } else { serve::run };
    DeploymentDirectory::lock(root).run(|| run(root, options));
}

/// Lets the user attack a deployment from a root shell on its server. Returns the shell's exit
/// code.
fn rob(root: &Path, command: Option<&str>) -> i32 {
    if is_installed() {
        give_up("this needs the source: run `make rob` in the repository");
    }
    let directory = DeploymentDirectory::lock(root);
    directory.empty();
    println!("== A deployment with four signers, an observer and two funded wallets");
    let strongroom = Deployment::initialize(root, Networks::without_bitcoin(), None, None);
    let robbery = Robbery::prepare(strongroom);
    println!("== You are root on its server. Try to move funds without approval.");
    println!("   rules     /source/docs/start/attack.md, with three things to try first");
    println!("   commands  server stop, server start, api /accounts, referee, exit");
    let status = robbery.visit(command);
    println!("{}", robbery.referee.verdict());
    status.code().unwrap_or(1)
}

/// Writes the users' CLI configurations. Returns the path of the initiator's, and a command line
/// that runs `strongroom status` with it.
fn configure_cli(desk: &Desk) -> (PathBuf, String) {
    let config = desk.institution.write_cli_configs(&desk.url);
    let cli = desk.binaries.cli();
    let binary = Path::new(if is_installed() { "strongroom".as_ref() } else { cli.get_program() });
    let here = std::env::current_dir().unwrap_or_default();
    // A shell would look a bare file name up in its `PATH`.
    let shorten = |path: &Path| {
        let relative = path.strip_prefix(&here).ok().filter(|rest| rest.components().count() > 1);
        shell_word(relative.unwrap_or(path))
    };
    let status = format!("{} status --config {}", shorten(binary), shorten(&config));
    (config, status)
}

/// Quotes a path if a shell would otherwise split or expand it.
fn shell_word(path: &Path) -> String {
    let text = path.display().to_string();
    if text.chars().all(|letter| letter.is_alphanumeric() || "/._-".contains(letter)) {
        return text;
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}

/// Loads the users of the deployment that is running in this directory.
fn desk(root: &Path) -> Desk {
    Desk::open(root).unwrap_or_else(|error| give_up(&error.to_string()))
}

/// Exits with a one-line message and no backtrace, for errors that the user can fix.
fn give_up(why: &str) -> ! {
    eprintln!("{why}");
    std::process::exit(1)
}

fn setup_hsm(desk: &Desk) {
    let key = desk.key(Network::ETHEREUM_DEV);
    println!("Generated key {key} in the deployment's HSM, after 2 of 3 approvals.");
}

fn setup_approval_workflows(desk: &Desk) {
    let destinations: Vec<_> =
        desk.networks.iter().map(|network| (*network, unowned_address(*network))).collect();
    desk.allow(&destinations);
    let version = desk.initiator().get("/policy").ok()["version"].take();
    println!(
        "Policy version {version} is in force, after 2 of 3 approvals. It adds to the allowlist:"
    );
    for (network, address) in destinations {
        println!("   {:<18} {address}", network.name());
    }
    println!("A withdrawal to these addresses needs 2 of 3 approvers, other than its initiator.");
    println!(
        "The console shows all rules at {}/policy",
        desk.url.replace("127.0.0.1", "localhost")
    );
}

fn create_test_wallets(desk: &Desk) {
    // A Lightning node has only one wallet.
    for network in desk.networks.iter().copied().filter(|network| !network.has_own_node()) {
        let custody = desk.custody(network);
        println!("{network}");
        println!("   wallet           {}", custody.wallet);
        println!("   account          {}", custody.account);
        println!("   deposit address  {}", custody.address);
    }
}
