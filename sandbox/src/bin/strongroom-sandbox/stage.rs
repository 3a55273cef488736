//! Runs the commands of a scenario as an operator would type them, and prints them with their output.

use std::fs;
use std::process::{Command, Stdio};
use std::time::SystemTime;

use serde_json::json;
use strongroom_api_types::objects::{Transaction, Wallet};
use strongroom_api_types::{SignerRow, TransactionDetails, TransferState};
use strongroom_domain::TransferId;
use strongroom_sandbox::deployment::{Client, demo::DemoStaff};
use strongroom_sandbox::journey::unowned_address;
use strongroom_sandbox::timeouts::wait_for;

use crate::serve::ENVIRONMENT_FILE;

/// Makes a CLI command run as the security officer, instead of the initiator.
pub(crate) const AS_OFFICER: &str = "--config users/officer.toml";

/// The CLI's exit code if the server is unreachable or unavailable.
const EXIT_UNAVAILABLE: i32 = 3;

/// The states in which a transaction has ended without being paid.
const UNPAID: [TransferState; 6] = [
    TransferState::Blocked,
    TransferState::Rejected,
    TransferState::Stopped,
    TransferState::Canceled,
    TransferState::Expired,
    TransferState::Failed,
];

/// A shell in the deployment's directory. Every method panics if its step fails.
pub(crate) struct Stage<'a> {
    pub(crate) demo: &'a DemoStaff,
    /// Reads from the custody server, to check outcomes.
    pub(crate) api: Client,
    is_quiet: bool,
}

/// A withdrawal to a new external address.
#[derive(Clone, Copy)]
pub(crate) struct Order<'a> {
    /// The amount with its unit.
    pub(crate) amount: &'a str,
    pub(crate) wallet: &'a str,
    pub(crate) client: &'a str,
}

/// A transaction that a scenario follows.
pub(crate) struct TransactionRef {
    pub(crate) id: TransferId,
    /// What an operator types for it: its external ID, or the end of its ID.
    pub(crate) name: String,
}

impl From<&Transaction> for TransactionRef {
    fn from(Transaction { id, external_id, .. }: &Transaction) -> Self {
        let name = external_id.as_ref().map_or_else(|| short(id), ToString::to_string);
        Self { id: *id, name }
    }
}

/// Returns the end of a UUID, as the CLI prints and accepts it.
pub(crate) fn short(id: &impl ToString) -> String {
    let mut id = id.to_string();
    id.split_off(id.len().saturating_sub(8))
}

/// Prints a program's output under its command.
pub(crate) fn print_output(output: &str) {
    for line in output.trim_end().lines() {
        println!("{}", format!("  {line}").trim_end());
    }
}

impl<'a> Stage<'a> {
    pub(crate) fn new(demo: &'a DemoStaff) -> Self {
        Self { demo, api: demo.staff.auditor(), is_quiet: false }
    }

    /// Returns a stage that prints nothing.
    pub(crate) fn quiet(demo: &'a DemoStaff) -> Self {
        Self { is_quiet: true, ..Self::new(demo) }
    }

    fn print(&self, line: &str) {
        if !self.is_quiet {
            println!("{line}");
        }
    }

    /// Begins a step.
    pub(crate) fn step(&self, title: &str) {
        self.print(&format!("\n== {title}"));
    }

    /// Explains something that happens without a command.
    pub(crate) fn note(&self, text: &str) {
        self.print(&format!("# {text}"));
    }

    /// Checks and reports an outcome.
    pub(crate) fn check(&self, holds: bool, outcome: &str) {
        assert!(holds, "this doesn't hold: {outcome}");
        self.print(&format!("✓ {outcome}"));
    }

    /// Runs a command line that must succeed, and returns its output.
    pub(crate) fn run(&self, line: &str) -> String {
        let (has_succeeded, output) = self.execute(line);
        assert!(has_succeeded, "`{line}` failed: {output}");
        output
    }

    /// Runs a command line that must fail, and returns its output.
    pub(crate) fn run_refused(&self, line: &str) -> String {
        let (has_succeeded, output) = self.execute(line);
        assert!(!has_succeeded, "`{line}` should have failed: {output}");
        output
    }

    /// Returns whether a command line succeeded, and its output.
    pub(crate) fn execute(&self, line: &str) -> (bool, String) {
        self.print(&format!("$ {line}"));
        let mut shell = Command::new("sh");
        shell.args(["-ec", &format!("exec 2>&1; . ./{ENVIRONMENT_FILE}; {line}")]);
        shell.current_dir(&self.demo.root).stdin(Stdio::null());
        // On a busy host the server can be unavailable, and an operator would repeat the command.
        let ended = wait_for(line, || {
            let ended = shell.output().expect("sh");
            (!line.starts_with("strongroom ") || ended.status.code() != Some(EXIT_UNAVAILABLE))
                .then_some(ended)
        });
        let output = String::from_utf8_lossy(&ended.stdout).into_owned();
        if !self.is_quiet {
            print_output(&output);
        }
        (ended.status.success(), output)
    }

    /// Creates or empties a directory in the deployment's.
    pub(crate) fn empty_directory(&self, name: &str) {
        let directory = self.demo.root.join(name);
        drop(fs::remove_dir_all(&directory));
        fs::create_dir_all(directory).expect("a directory");
    }

    /// Has the faucet deposit an amount for the order's client, in the order's wallet.
    pub(crate) fn deposit(&self, Order { wallet, client, .. }: Order<'_>, amount: &str) {
        self.note(&format!("{client} deposits {amount}."));
        self.demo.fund(&self.demo.deposit_address(wallet, client), amount);
    }

    /// Returns the command that requests a withdrawal, and its external ID, which starts with `prefix`.
    pub(crate) fn withdrawal_command(&self, order: Order<'_>, prefix: &str) -> (String, String) {
        let Order { amount, wallet, client } = order;
        let Wallet { network, label, .. } = self.demo.wallet(wallet);
        let wallet = String::from(label.expect("a label"));
        let now = SystemTime::UNIX_EPOCH.elapsed().expect("a time after 1970");
        let name = format!("{prefix}{}", short(&now.as_millis()));
        let command = format!(
            "strongroom transaction create {amount:?} --wallet {wallet:?} --client {client:?} \\\n    \
             --to {} --external-id {name}",
            unowned_address(network)
        );
        (command, name)
    }

    /// Requests a withdrawal, with further options of `transaction create`.
    pub(crate) fn request(&self, order: Order<'_>, options: &str) -> TransactionRef {
        let (command, name) = self.withdrawal_command(order, "order-");
        self.run(format!("{command} {options}").trim_end());
        self.transaction(&name)
    }

    /// Returns the transaction with this external ID.
    pub(crate) fn transaction(&self, external_id: &str) -> TransactionRef {
        (&self.api.list::<Transaction>(&format!("/transactions?external_id={external_id}"))[0])
            .into()
    }

    /// Waits until `is_reached` accepts a transaction, and returns it. Fails at once if it ends unpaid.
    pub(crate) fn follow(
        &self,
        transaction: &TransactionRef,
        is_reached: impl Fn(&Transaction) -> bool,
    ) -> Transaction {
        self.api.wait_for(&format!("/transactions/{}", transaction.id), |row: &Transaction| {
            let Transaction { state, failure, .. } = row;
            let has_ended = UNPAID.contains(state);
            assert!(
                !has_ended || is_reached(row),
                "{} is {state}: {}",
                transaction.name,
                json!(failure)
            );
            is_reached(row)
        })
    }

    /// Like [`Self::follow`], until the transaction is in this state.
    pub(crate) fn await_state(
        &self,
        transaction: &TransactionRef,
        state: TransferState,
    ) -> Transaction {
        self.follow(transaction, |row| row.state == state)
    }

    /// Waits until a transaction is confirmed, and an observer has seen it on its node.
    pub(crate) fn await_paid(&self, transaction: &TransactionRef) -> Transaction {
        self.follow(transaction, |row| {
            row.state == TransferState::Confirmed && row.attestations != 0
        })
    }

    /// Pays a withdrawal, and returns the names of the signers that signed it.
    pub(crate) fn pay(&self, order: Order<'_>) -> Vec<&'static str> {
        let transaction = self.request(order, "");
        self.note("The two approval bots approve it.");
        self.await_paid(&transaction);
        let details: TransactionDetails =
            self.api.read(&format!("/transactions/{}/details", transaction.id));
        let signed = details.attempts.iter().rfind(|attempt| attempt.raw.is_some());
        signed
            .expect("an attempt")
            .signers
            .iter()
            .filter_map(|id| self.demo.signer_name(*id))
            .collect()
    }

    /// Waits until `is_reached` accepts the signer with this name.
    pub(crate) fn await_signer(&self, name: &str, is_reached: impl Fn(&SignerRow) -> bool) {
        self.api.wait_for_item("/signers", |row: &SignerRow| {
            self.demo.signer_name(row.signer) == Some(name) && is_reached(row)
        });
    }
}
