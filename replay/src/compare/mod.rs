//! Compares the server's read model with its log. A new read model is computed from the log, and then
//! the server's is compared with it, row by row. Both could have the same mistake, because the same code
//! computes them. So the new one is first checked against the audited state and the journal entries.

mod rows;

use crate::{
    books::Totals,
    chain_verifier::Expected,
    finding::{Fault, Finding},
    rebuild::rebuild_until,
    source::Source,
    verifier::Verifier,
};
use serde::Serialize;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::Path;
use strongroom_domain::{Head, State, account::LedgerAccount};
use strongroom_projections::{
    ACCOUNTS, DEPOSITS, HOLDINGS, HOLDS, PROPOSALS, QueryError, ReadOnly, Row, Sides, TRANSFERS,
    View, WALLETS,
};

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Difference {
    pub what: String,
    /// What follows from the log; `None` if the thing should not exist.
    pub log: Option<String>,
    /// What the read model contains; `None` if it doesn't have the thing.
    pub read_model: Option<String>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Comparison {
    /// The read model's last entry.
    pub position: u64,
    /// The hash of that entry.
    pub leaf: String,
    /// How many rows of the read model were compared.
    pub rows: usize,
    pub differences: Vec<Difference>,
}

/// Compares the new read model with the state of the audited log.
struct StateComparison {
    /// The rows that the log demands, by what they are about. A row is removed when it is found in the read model.
    expected: BTreeMap<String, String>,
    differences: Vec<Difference>,
}

/// Compares a read model with the log up to the read model's last entry. The temporary read model
/// is created in the folder `scratch`.
pub fn compare(
    source: Source,
    expected: Expected,
    model: &ReadOnly,
    scratch: &Path,
    progress: impl FnMut(u64),
) -> Result<Comparison, Finding> {
    let compared = model.view(|view| Ok(compare_view(source, expected, view, scratch, progress)));
    compared.unwrap_or_else(|error| Err(unreadable(&error)))
}

fn unreadable(error: &QueryError) -> Finding {
    Finding::of(Fault::Unreadable, error.to_string())
}

/// Uses one snapshot of the read model, even if reading the log takes long.
fn compare_view(
    source: Source,
    expected: Expected,
    view: &View<'_>,
    scratch: &Path,
    progress: impl FnMut(u64),
) -> Result<Comparison, Finding> {
    let head = view.head().map_err(|error| unreadable(&error))?;
    let failed = |error: &dyn ToString| {
        Finding::of(Fault::Unreadable, format!("{}: {}", scratch.display(), error.to_string()))
    };
    let folder = tempfile::tempdir_in(scratch).map_err(|error| failed(&error))?;
    let path = folder.path().join("read.db");
    let verifier = rebuild_until(source, expected, &path, Some(head.position), progress)?;
    // Of different logs, every row would differ.
    check_head(verifier.state().head, head)?;
    let fresh = ReadOnly::open(&path).map_err(|error| failed(&error))?;
    let mut comparison =
        StateComparison { expected: expected_rows(&verifier), differences: Vec::new() };
    let compared = fresh.view(|fresh| {
        comparison.check_all(fresh)?;
        let mut differences = comparison.finish();
        let rows = rows::compare(fresh, view, &mut differences)?;
        Ok((rows, differences))
    });
    let (rows, differences) = compared.map_err(|error| unreadable(&error))?;
    Ok(Comparison { position: head.position.get(), leaf: head.leaf.to_string(), rows, differences })
}

fn check_head(log: Head, model: Head) -> Result<(), Finding> {
    if log == model {
        return Ok(());
    }
    let message = format!(
        "the read model is at entry {} with hash {}, but the log has entry {} with hash {}",
        model.position, model.leaf, log.position, log.leaf
    );
    Err(Finding::at(Fault::Differs, model.position.get(), message))
}

/// What the read model must contain, according to the state and the journal entries of the audited
/// log.
fn expected_rows(verifier: &Verifier) -> BTreeMap<String, String> {
    let State { accounts, wallets, transfers, proposals, deposits, .. } = verifier.state();
    let mut rows = BTreeMap::new();
    for (id, account) in accounts {
        let Ok(claim) = account.claim() else { continue };
        let figures =
            describe_balance(&claim.asset, &claim.total, &claim.pending(), &claim.available());
        rows.insert(format!("account {id}"), format!("{figures}, shortfall {}", claim.shortfall));
        for part in ["claim", "shortfall"] {
            rows.insert(format!("{part} of account {id}"), describe_totals(Totals::default()));
        }
        for (transfer, amount) in &claim.holds {
            rows.insert(format!("hold of account {id} for {transfer}"), amount.to_string());
        }
    }
    for id in wallets.keys() {
        rows.insert(format!("fees of wallet {id}"), describe_totals(Totals::default()));
    }
    for (asset, account, totals) in verifier.books().accounts() {
        let what = match account {
            LedgerAccount::Client(id) => format!("claim of account {id}"),
            LedgerAccount::Shortfall(id) => format!("shortfall of account {id}"),
            LedgerAccount::Custody(id) => format!("{asset} in custody of wallet {id}"),
            LedgerAccount::Fees(id) => format!("fees of wallet {id}"),
            // No report has it, because it is zero after each entry.
            LedgerAccount::Clearing => continue,
        };
        rows.insert(what, describe_totals(totals));
    }
    rows.extend(
        transfers
            .iter()
            .map(|(id, transfer)| (format!("transfer {id}"), transfer.name().to_owned())),
    );
    rows.extend(
        proposals
            .iter()
            .map(|(id, proposal)| (format!("proposal {id}"), proposal.name().to_owned())),
    );
    rows.extend(
        deposits.iter().map(|(id, deposit)| (format!("deposit {id}"), deposit.name().to_owned())),
    );
    rows
}

fn describe_balance(
    asset: &dyn Display,
    total: &dyn Display,
    pending: &dyn Display,
    available: &dyn Display,
) -> String {
    format!("{total} of {asset}, pending {pending}, available {available}")
}

fn describe_totals(totals: Totals) -> String {
    format!("debits {}, credits {}", totals.debits, totals.credits)
}

impl StateComparison {
    fn check_all(&mut self, view: &View<'_>) -> Result<(), QueryError> {
        view.each(&ACCOUNTS, |row| {
            let [asset, total, pending, available, shortfall] =
                ["asset", "total", "pending", "available", "shortfall"].map(|name| row.text(name));
            let figures = describe_balance(&asset, &total, &pending, &available);
            let account = row.text("account");
            self.check(format!("account {account}"), format!("{figures}, shortfall {shortfall}"));
            self.check(format!("claim of account {account}"), booked_totals(row, "claim_booked")?);
            self.check(
                format!("shortfall of account {account}"),
                booked_totals(row, "shortfall_booked")?,
            );
            Ok(())
        })?;
        view.each(&HOLDS, |row| {
            let account = row.text("account");
            let transfer = row.text("transaction");
            let what = format!("hold of account {account} for {transfer}");
            self.check(what, row.text("amount").to_owned());
            Ok(())
        })?;
        view.each(&WALLETS, |row| {
            self.check(
                format!("fees of wallet {}", row.text("wallet")),
                booked_totals(row, "fees")?,
            );
            Ok(())
        })?;
        view.each(&HOLDINGS, |row| {
            let asset = row.text("asset");
            let wallet = row.text("wallet");
            self.check(
                format!("{asset} in custody of wallet {wallet}"),
                booked_totals(row, "custody")?,
            );
            Ok(())
        })?;
        for (report, what, key) in [
            (&TRANSFERS, "transfer", "transaction"),
            (&PROPOSALS, "proposal", "proposal"),
            (&DEPOSITS, "deposit", "deposit"),
        ] {
            view.each(report, |row| {
                self.check(format!("{what} {}", row.text(key)), row.text("state").to_owned());
                Ok(())
            })?;
        }
        Ok(())
    }

    fn check(&mut self, what: String, read_model: String) {
        let log = self.expected.remove(&what);
        if log.as_ref() != Some(&read_model) {
            self.differences.push(Difference { what, log, read_model: Some(read_model) });
        }
    }

    /// Adds a difference for everything that the read model doesn't have.
    fn finish(mut self) -> Vec<Difference> {
        for (what, log) in self.expected {
            self.differences.push(Difference { what, log: Some(log), read_model: None });
        }
        self.differences
    }
}

fn booked_totals(row: &Row, column: &str) -> Result<String, QueryError> {
    let Sides { debits, credits } = row.read(column)?;
    Ok(describe_totals(Totals { debits, credits }))
}
