//! `strongroom status`: everything that blocks or delays withdrawals, on one screen.

use std::fmt::Write as _;

use anyhow::Result;
use console::style;
use serde::Serialize;
use serde_json::Value;
use strongroom_domain::IdOrLabel;
use strongroom_terminal::{CliOutput, Failure, FailureKind, Table, counted};

use crate::{
    fields::{Fields as _, unless_empty},
    session::Session,
    signer::condition,
    transaction::{open_transactions, waiting_for},
};

/// How many of the oldest open transactions are shown.
const SHOWN_TRANSACTIONS: usize = 10;
const MAX_REASON_WIDTH: usize = 110;
/// How many open transactions are read.
const COUNTED_TRANSACTIONS: usize = 100;

/// The command's result. A part is `None` if the caller can't read it.
#[derive(Serialize)]
struct Status {
    /// Why the server isn't ready, or `None` if it is.
    not_ready: Option<String>,
    interruptions: Option<Vec<Value>>,
    alerts: Option<Vec<Value>>,
    signers: Option<Vec<Value>>,
    checkpoint: Option<Value>,
    /// The oldest transactions that have not ended, oldest first.
    open_transactions: Option<Vec<Value>>,
    has_more_transactions: bool,
    /// Why parts are missing.
    errors: Vec<String>,
}

pub(crate) fn run(session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
    // Fail early if the server is down or the API token is invalid.
    session.get("/me")?;
    let status = Status::read(session)?;
    let mut text = String::new();
    status.write_summary(&mut text)?;
    status.write_details(session, &mut text)?;
    stdout.report(&status, text)?;
    for error in &status.errors {
        stdout.hint(error);
    }
    if status.open_transactions.is_some_and(|open| !open.is_empty()) {
        stdout.hint("\nFor details, run: strongroom transaction show ID");
    }
    Ok(())
}

/// Returns a part of the status. A failure is only noted, because the other parts still help.
fn part<T>(name: &str, result: Result<T>, errors: &mut Vec<String>) -> Result<Option<T>> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(error) if Failure::kind_of(&error) == FailureKind::Unreachable => Err(error),
        Err(error) => {
            errors.push(format!("Can't read the {name}: {error}"));
            Ok(None)
        }
    }
}

/// Cuts a long reason short, because many transactions usually wait for the same one.
fn headline(reason: &str) -> String {
    console::truncate_str(reason, MAX_REASON_WIDTH, "…").into_owned()
}

impl Status {
    fn read(session: &Session) -> Result<Self> {
        let mut errors = Vec::new();
        let array = |path| session.get(path)?.parse("");
        let open = open_transactions(session, &[], COUNTED_TRANSACTIONS);
        let (open_transactions, has_more) = part("transactions", open, &mut errors)?.unzip();
        let readiness = session.call(async |server| server.check_readiness().await);
        Ok(Self {
            not_ready: readiness.err().map(|error| error.to_string()),
            interruptions: part("interruptions", array("/interruptions"), &mut errors)?,
            alerts: part("alerts", array("/alerts"), &mut errors)?,
            signers: part("signers", session.all_rows("/signers", &[]), &mut errors)?,
            checkpoint: session.get("/log/checkpoint").ok(),
            open_transactions,
            has_more_transactions: has_more == Some(true),
            errors,
        })
    }

    fn signers_in_service(&self) -> impl Iterator<Item = &Value> {
        self.signers
            .iter()
            .flatten()
            .filter(|signer| !signer.is("retired") && !signer.is("offline"))
    }

    /// Shortens a message of the server: witnesses get their signer's label, and IDs are abbreviated.
    fn readable(&self, message: &str) -> String {
        let shorten = |word: &str| {
            let name = word.trim_end_matches([':', ',', ';', '.', ')']);
            let Some(id) = name
                .get(name.len().saturating_sub(36)..)
                .filter(|id| id.len() == 36 && id.parse::<uuid::Uuid>().is_ok())
            else {
                return word.to_owned();
            };
            let signer = self.signers.iter().flatten().find(|signer| signer.at("signer") == id);
            match signer {
                Some(signer) if name.contains("/signer/") => {
                    word.replace(name, &signer.name("signer"))
                }
                _ => word.replace(id, &IdOrLabel::abbreviate(id)),
            }
        };
        message.split(' ').map(shorten).collect::<Vec<_>>().join(" ")
    }

    fn write_summary(&self, out: &mut String) -> std::fmt::Result {
        let mut line = |name: &str, is_fine: bool, text: String| {
            let text = if is_fine { style(text).green() } else { style(text).red() };
            writeln!(out, "{:<14}{text}", format!("{name}:"))
        };
        let readiness = self.not_ready.as_ref().map(|reason| format!("not ready: {reason}"));
        line("Server", readiness.is_none(), readiness.unwrap_or_else(|| "ready".to_owned()))?;
        if let Some(interruptions) = &self.interruptions {
            let text = match interruptions.iter().any(|cause| cause.is("everything")) {
                true => "ALL BLOCKED",
                false if interruptions.is_empty() => "not blocked",
                false => "partly blocked",
            };
            line("Withdrawals", interruptions.is_empty(), text.to_owned())?;
        }
        if self.signers.is_some() {
            let total = self.signers_in_service().count();
            let count = |state: &str| {
                self.signers_in_service().filter(|signer| condition(signer) == state).count()
            };
            let fine = count("active");
            let text = match count("halted") {
                0 => format!("{fine} of {total} are active"),
                halted => format!("{halted} of {total} are halted, {fine} active"),
            };
            line("Signers", fine == total, text)?;
        }
        if let Some(checkpoint) = &self.checkpoint {
            let trouble = checkpoint.text("trouble.message");
            let (size, entries) = (checkpoint.text("size"), checkpoint.text("entries"));

            line("Log", trouble.is_empty(), format!("{size} of {entries} entries are witnessed"))?;
        }
        if let Some(alerts) = &self.alerts {
            line("Alerts", alerts.is_empty(), format!("{} open", alerts.len()))?;
        }
        if let Some(open) = &self.open_transactions {
            let more = if self.has_more_transactions { "more than " } else { "" };
            writeln!(out, "In progress:  {more}{}", counted(open.len(), "transaction"))?;
        }
        Ok(())
    }

    fn write_details(&self, session: &Session, out: &mut String) -> std::fmt::Result {
        let readable = |text: String| self.readable(&text);
        let mut blocked = Table::new(&["BLOCKED", "NAME", "CAUSE"]);
        for cause in self.interruptions.iter().flatten() {
            blocked.row([
                readable(cause.text("covers")),
                cause.text("label"),
                readable(cause.text("reason.message")),
            ]);
        }
        let mut signers = Table::new(&["SIGNER", "PROBLEM"]);
        for signer in self.signers_in_service().filter(|signer| condition(signer) != "active") {
            signers.row([signer.name("signer"), condition(signer)]);
        }
        let mut alerts = Table::new(&["ALERT SINCE", "PROBLEM"]);
        for alert in self.alerts.iter().flatten() {
            let label = unless_empty(&alert.text("unverified.label"), |label| format!("{label}: "));
            let problem = label + &readable(alert.text("unverified.reason.message"));
            alerts.row([alert.time("created_at"), problem]);
            alerts.row([String::new(), format!("Next: {}", alert.text("unverified.action"))]);
        }
        let mut open =
            Table::new(&["TRANSACTION", "CREATED", "AMOUNT", "CLIENT", "STATE", "WAITING FOR"]);
        for transaction in self.open_transactions.iter().flatten().take(SHOWN_TRANSACTIONS) {
            open.row([
                transaction.short_id("id"),
                transaction.time("created_at"),
                transaction.amount("amount"),
                session.name_of(&crate::lookup::CLIENT, transaction.at("client_id")),
                transaction.words("state"),
                headline(&readable(waiting_for(session, transaction))),
            ]);
        }
        for table in [blocked, signers, alerts, open].iter().filter(|table| !table.is_empty()) {
            write!(out, "\n{table}")?;
        }
        if self.open_transactions.as_ref().is_some_and(|open| open.len() > SHOWN_TRANSACTIONS) {
            writeln!(
                out,
                "These are the oldest. `strongroom transaction list --open` shows more."
            )?;
        }
        Ok(())
    }
}
