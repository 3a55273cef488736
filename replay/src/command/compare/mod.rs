//! The audit tool's `compare` command, which checks the server's read model (its database of
//! projections) against the event log.
//!
//! A fresh read model is rebuilt from the log and compared with the server's row by row. The same
//! code computes both, so they could share a bug. The fresh one is therefore first checked against
//! the verified state and the journal entries.

mod rows;

use super::rebuild::rebuild;
use crate::output::{CommandOutput, print_line};
use crate::pins::PinnedLog;
use clap::Args;
use serde::Serialize;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::PathBuf;
use strongroom_domain::{State, account::LedgerAccount};
use strongroom_projections::{
    ACCOUNTS, AccountRow, ColumnType, DepositRow, DepositState, HOLDINGS, HOLDS, HoldRow,
    HoldingRow, ProposalRow, QueryError, ReadOnly, SideTotals, TransferRow, TypedColumn, TypedRow,
    View, WALLETS, WalletRow, WalletState, projected_state,
};
use strongroom_replay::{Fault, LogFinding, Totals, Verifier};

#[derive(Args)]
pub(crate) struct Compare {
    #[command(flatten)]
    log: PinnedLog,
    /// The server's read model (`read.db`)
    read_model: PathBuf,
    /// Directory for a temporary read model, which needs as much space as the server's
    #[arg(long, value_name = "DIR", default_value_os_t = std::env::temp_dir())]
    scratch: PathBuf,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
struct Difference {
    subject: String,
    /// The value derived from the log, or `None` if the row shouldn't exist.
    log: Option<String>,
    /// The value in the read model, or `None` if the row is missing.
    read_model: Option<String>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
struct Comparison {
    /// The read model's last entry.
    position: u64,
    /// The hash of that entry.
    leaf: String,
    /// How many rows of the read model were compared.
    rows: usize,
    differences: Vec<Difference>,
}

/// Compares the fresh read model with the state of the verified log.
struct StateComparison {
    /// The values that the log requires, by subject. Each is removed once it is found in the read
    /// model.
    expected: BTreeMap<String, String>,
    differences: Vec<Difference>,
}

impl Compare {
    pub(crate) fn run(&self, output: &CommandOutput) -> Result<u8, LogFinding> {
        let model = ReadOnly::open(&self.read_model).map_err(LogFinding::unreadable)?;
        // A view is a single snapshot, however long it takes to read the log.
        let comparison =
            model.view(|view| Ok(self.compare(view))).map_err(LogFinding::unreadable)??;
        let Comparison { position, leaf, rows, differences } = &comparison;
        let verdict = if differences.is_empty() { "ok" } else { Fault::Differs.name() };
        output.print(&serde_json::json!({ "verdict": verdict, "comparison": comparison }), || {
            for Difference { subject, log, read_model } in differences {
                let log = log.as_deref().unwrap_or("nothing");
                let model = read_model.as_deref().unwrap_or("nothing");
                print_line(&format!(
                    "{subject}: the log has {log}, but the read model has {model}"
                ));
            }
            print_line(&format!("compared {rows} rows at {position}:{leaf}"));
            match differences.len() {
                0 => print_line("OK the read model matches the log"),
                count => print_line(&format!("FAULT {verdict}: {count} rows differ from the log")),
            }
        });
        Ok(if differences.is_empty() { 0 } else { Fault::Differs.exit_code() })
    }

    /// Compares a read model with the log up to the read model's last entry.
    fn compare(&self, live: &View<'_>) -> Result<Comparison, LogFinding> {
        let head = live.head().map_err(LogFinding::unreadable)?;
        let position = head.position.get();
        let directory = tempfile::tempdir_in(&self.scratch);
        let directory = directory.map_err(|error| LogFinding::io(&self.scratch, error))?;
        let path = directory.path().join("read.db");
        let verifier = rebuild(&self.log, &path, head.position)?;
        // If the logs differ, comparing rows would only produce noise.
        if verifier.head() != head {
            let message =
                format!("the read model is at entry {head}, but the log has {}", verifier.head());
            return Err(LogFinding::at(Fault::Differs, position, message));
        }
        let mut comparison =
            StateComparison { expected: expected_rows(&verifier), differences: Vec::new() };
        let fresh = ReadOnly::open(&path).map_err(|error| LogFinding::io(&path, error))?;
        let compared = fresh.view(|fresh| {
            comparison.check_all(fresh)?;
            let mut differences = comparison.finish();
            let rows = rows::compare(fresh, live, &mut differences)?;
            Ok(Comparison { position, leaf: head.leaf.to_string(), rows, differences })
        });
        compared.map_err(LogFinding::unreadable)
    }
}

/// Returns what the read model must contain, according to the verified log's state and journal
/// entries. Each key describes a row, and each value its contents. An account's *claim* is its
/// ledger account, which records what the institution owes the client.
fn expected_rows(verifier: &Verifier) -> BTreeMap<String, String> {
    let State { accounts, wallets, transfers, proposals, deposits, .. } = verifier.state();
    let mut rows = BTreeMap::new();
    for (id, account) in accounts {
        let Ok(active_account) = account.active() else { continue };
        let figures = describe_balance(
            &active_account.asset,
            &active_account.total,
            &active_account.locked(),
            &active_account.available(),
        );
        rows.insert(
            format!("account {id}"),
            format!("{figures}, overdraft {}", active_account.overdraft),
        );
        for part in ["claim", "overdraft"] {
            rows.insert(format!("{part} of account {id}"), describe_totals(Totals::default()));
        }
        for (transfer, amount) in &active_account.holds {
            rows.insert(format!("hold of account {id} for {transfer}"), amount.to_string());
        }
    }
    for id in wallets.keys() {
        rows.insert(format!("fees of wallet {id}"), describe_totals(Totals::default()));
    }
    for (asset, account, totals) in verifier.books().accounts() {
        let subject = match account {
            LedgerAccount::Client(id) => format!("claim of account {id}"),
            LedgerAccount::Overdraft(id) => format!("overdraft of account {id}"),
            LedgerAccount::Custody(id) => format!("{asset} in custody of wallet {id}"),
            LedgerAccount::Fees(id) => format!("fees of wallet {id}"),
            // No projection stores clearing, because it nets to zero after each entry.
            LedgerAccount::Clearing => continue,
        };
        rows.insert(subject, describe_totals(totals));
    }
    for (id, transfer) in transfers {
        rows.insert(format!("transfer {id}"), projected_state(transfer.name()).to_owned());
    }
    // A blocked proposal only reserves the ID of a refused off-chain transfer, and has no row.
    for (id, proposal) in proposals.iter().filter(|(_, proposal)| proposal.name() != "blocked") {
        rows.insert(format!("proposal {id}"), projected_state(proposal.name()).to_owned());
    }
    for (id, deposit) in deposits {
        rows.insert(format!("deposit {id}"), deposit.name().to_owned());
    }
    rows
}

/// Maps a row's state to the name that the log's state has for it. There, a returned or seized
/// deposit is one that was credited to its restricted account.
fn name_in_state(name: String) -> String {
    let is_held = [DepositState::Returned, DepositState::Seized].iter().any(|it| it.name() == name);
    if is_held { DepositState::Credited.name().to_owned() } else { name }
}

fn describe_balance(
    asset: &dyn Display,
    total: &dyn Display,
    locked: &dyn Display,
    available: &dyn Display,
) -> String {
    format!("{total} of {asset}, locked {locked}, available {available}")
}

fn describe_totals(totals: Totals) -> String {
    format!("debits {}, credits {}", totals.debits, totals.credits)
}

impl StateComparison {
    fn check_all(&mut self, view: &View<'_>) -> Result<(), QueryError> {
        view.each(&ACCOUNTS, |row| {
            let AccountRow { account, asset, total, locked, available, overdraft, .. } =
                row.clone().parse()?;
            let figures = describe_balance(&asset, &total, &locked, &available);
            self.check(format!("account {account}"), format!("{figures}, overdraft {overdraft}"));
            for (part, column) in
                [("claim", AccountRow::claim_booked), ("overdraft", AccountRow::overdraft_booked)]
            {
                self.check(
                    format!("{part} of account {account}"),
                    booked_totals(row.cell(column)?),
                );
            }
            Ok(())
        })?;
        view.each(&HOLDS, |row| {
            let HoldRow { account, transaction, amount, .. } = row.clone().parse()?;
            self.check(format!("hold of account {account} for {transaction}"), amount.to_string());
            Ok(())
        })?;
        view.each(&WALLETS, |row| {
            let subject = format!("fees of wallet {}", row.cell(WalletRow::wallet)?);
            // A wallet has no ledger accounts until its key exists.
            if matches!(
                row.cell(WalletRow::state)?,
                WalletState::Active | WalletState::Retired | WalletState::Archived
            ) {
                self.check(subject, booked_totals(row.cell(WalletRow::fees)?));
            }
            Ok(())
        })?;
        view.each(&HOLDINGS, |row| {
            let subject = format!(
                "{} in custody of wallet {}",
                row.cell(HoldingRow::asset)?,
                row.cell(HoldingRow::wallet)?
            );
            self.check(subject, booked_totals(row.cell(HoldingRow::custody)?));
            Ok(())
        })?;
        self.check_states(view, "transfer", TransferRow::transaction, TransferRow::state)?;
        self.check_states(view, "proposal", ProposalRow::proposal, ProposalRow::state)?;
        self.check_states(view, "deposit", DepositRow::deposit, DepositRow::state)
    }

    fn check_states<R: TypedRow>(
        &mut self,
        view: &View<'_>,
        noun: &str,
        id: TypedColumn<R, impl ColumnType<Stored: Display>>,
        state: TypedColumn<R, impl ColumnType<Stored: Display>>,
    ) -> Result<(), QueryError> {
        view.each(R::PROJECTION, |row| {
            // The state prunes items a week after they finish. The row-by-row comparison still
            // covers them.
            let subject = format!("{noun} {}", row.cell(id)?);
            if self.expected.contains_key(&subject) {
                self.check(subject, name_in_state(row.cell(state)?.to_string()));
            }
            Ok(())
        })
    }

    fn check(&mut self, subject: String, read_model: String) {
        let log = self.expected.remove(&subject);
        if log.as_ref() != Some(&read_model) {
            self.differences.push(Difference { subject, log, read_model: Some(read_model) });
        }
    }

    /// Adds a difference for each expected row that the read model lacks.
    fn finish(mut self) -> Vec<Difference> {
        for (subject, log) in self.expected {
            self.differences.push(Difference { subject, log: Some(log), read_model: None });
        }
        self.differences
    }
}

fn booked_totals(SideTotals { debits, credits }: SideTotals) -> String {
    describe_totals(Totals { debits: debits.0, credits: credits.0 })
}
