//! `strongroom status`: the deployment's components, and everything that blocks or delays
//! withdrawals.

use anyhow::Result;
use console::Color;
use serde::{Deserialize, Serialize};
use strongroom_api_types::{
    SignerCondition, SignerRow,
    objects::{Client, Transaction},
    responses::{
        Alert, Checkpoint, Component, ComponentState, Interruption, ListPage, Me, NetworkScan,
    },
};
use strongroom_terminal::{CliOutput, Failure, FailureKind, Lines, Table, counted, sanitize};

use crate::{
    Received,
    display::{amount, joined, label_or_id, optional, short_id, time, words},
    keys::signer::describe_condition,
    session::Session,
    transfers::transaction::{open_transactions, waiting_for},
};

/// How many of the oldest open transactions are shown.
const SHOWN_TRANSACTIONS: usize = 10;
/// How many of a network's gaps are shown.
const SHOWN_GAPS: usize = 3;
const MAX_REASON_WIDTH: usize = 110;
/// How many open transactions are read.
const COUNTED_TRANSACTIONS: usize = 100;

/// The command's result. A part is `None` if the caller can't read it.
#[derive(Serialize)]
struct Status {
    /// Why the server isn't ready, or `None` if it is.
    not_ready: Option<String>,
    interruptions: Option<Vec<Received<Interruption>>>,
    alerts: Option<Vec<Received<Alert>>>,
    signers: Option<Vec<Received<SignerRow>>>,
    components: Option<Vec<Received<Component>>>,
    checkpoint: Option<Received<Checkpoint>>,
    scans: Option<Vec<Received<NetworkScan>>>,
    /// The oldest transactions that have not ended, oldest first.
    open_transactions: Option<Vec<Received<Transaction>>>,
    has_more_transactions: bool,
    /// Why parts are missing.
    errors: Vec<String>,
}

/// The part of `GET /reconciliation` that is shown.
#[derive(Deserialize)]
struct Reconciliation {
    scans: Vec<Received<NetworkScan>>,
}

pub(crate) fn run(session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
    // Fail early if the server is down or the API token is invalid.
    session.get::<Me>("/me")?;
    let status = Status::read(session)?;
    stdout.report(&status, status.summary().and(status.details(session)))?;
    for error in &status.errors {
        stdout.hint(error.as_str());
    }
    if status.open_transactions.is_some_and(|open| !open.is_empty()) {
        stdout.hint(Lines::blank().and("For details, run: strongroom transaction show ID"));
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
    // Truncation would skip escape sequences, which the table shows.
    console::truncate_str(&sanitize(reason), MAX_REASON_WIDTH, "…").into_owned()
}

impl Status {
    fn read(session: &Session) -> Result<Self> {
        let mut errors = Vec::new();
        let open = open_transactions(session, &[], COUNTED_TRANSACTIONS);
        let (open_transactions, has_more) = part("transactions", open, &mut errors)?.unzip();
        let alerts = session.get("/alerts").map(|ListPage { data, .. }| data);
        let readiness = session.call(async |server| server.check_readiness().await);
        Ok(Self {
            not_ready: readiness.err().map(|error| error.to_string()),
            interruptions: part("interruptions", session.get("/interruptions"), &mut errors)?,
            alerts: part("alerts", alerts, &mut errors)?,
            signers: part("signers", session.all_rows("/signers", &[]), &mut errors)?,
            // A mirror tracks no components.
            components: session.get("/components").ok(),
            checkpoint: session.get("/log/checkpoint").ok(),
            scans: session.get("/reconciliation").ok().map(|Reconciliation { scans }| scans),
            open_transactions,
            has_more_transactions: has_more == Some(true),
            errors,
        })
    }

    fn signers_in_service(&self) -> impl Iterator<Item = &Received<SignerRow>> {
        self.signers.iter().flatten().filter(|signer| !signer.retired && !signer.offline)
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
            let signer =
                self.signers.iter().flatten().find(|signer| signer.signer.to_string() == id);
            match signer {
                Some(signer) if name.contains("/signer/") => {
                    word.replace(name, &label_or_id(signer.label.as_ref(), id))
                }
                _ => word.replace(id, &short_id(id)),
            }
        };
        message.split(' ').map(shorten).collect::<Vec<_>>().join(" ")
    }

    fn summary(&self) -> Lines {
        let mut lines = Lines::default();
        let mut line = |name: &str, is_fine: bool, text: &str| {
            let color = if is_fine { Color::Green } else { Color::Red };
            lines.push(Lines::colored(color, [&format!("{:<14}", format!("{name}:")), text, ""]));
        };
        let readiness = self.not_ready.as_ref().map(|reason| format!("not ready: {reason}"));
        line("Server", readiness.is_none(), readiness.as_deref().unwrap_or("ready"));
        if let Some(interruptions) = &self.interruptions {
            // *Blocked* is the state of a single withdrawal that the policy forbids.
            let text = match interruptions.iter().any(|cause| cause.everything) {
                true => "ALL INTERRUPTED",
                false if interruptions.is_empty() => "running",
                false => "partly interrupted",
            };
            line("Withdrawals", interruptions.is_empty(), text);
        }
        if self.signers.is_some() {
            let total = self.signers_in_service().count();
            let count = |wanted: SignerCondition| {
                self.signers_in_service().filter(|signer| signer.condition(None) == wanted).count()
            };
            let fine = count(SignerCondition::Active);
            let text = match count(SignerCondition::Halted) {
                0 => format!("{fine} of {total} are active"),
                halted => format!("{halted} of {total} are halted, {fine} active"),
            };
            line("Signers", fine == total, &text);
        }
        if self.components.is_some() {
            let down = self.components_in(ComponentState::Down).count();
            let up = self.components_in(ComponentState::Up).count();
            line("Components", down == 0, &format!("{up} up, {down} down"));
            let watchers = self.components_in(ComponentState::Up).filter(|it| it.watches_server);
            let watchers = joined(watchers.map(|it| format!("{} {}", it.kind.words(), it.name)));
            let text = if watchers.is_empty() { "no mirror or observer" } else { &watchers };
            line("Watched by", !watchers.is_empty(), &sanitize(text));
        }
        if let Some(checkpoint) = &self.checkpoint {
            let text =
                format!("{} of {} entries are witnessed", checkpoint.size, checkpoint.entries);
            line("Log", checkpoint.trouble.is_none(), &text);
        }
        if let Some(alerts) = &self.alerts {
            line("Alerts", alerts.is_empty(), &format!("{} open", alerts.len()));
        }
        if let Some(open) = &self.open_transactions {
            let more = if self.has_more_transactions { "more than " } else { "" };
            lines.push(format_args!("In progress:  {more}{}", counted(open.len(), "transaction")));
        }
        lines
    }

    fn components_in(&self, state: ComponentState) -> impl Iterator<Item = &Received<Component>> {
        self.components.iter().flatten().filter(move |component| component.state == state)
    }

    fn components(&self) -> Table {
        let mut table = Table::new(&[
            "COMPONENT",
            "NAME",
            "STATE",
            "VERSION",
            "LAG",
            "LAST CONTACT",
            "NEXT EXPIRY",
        ]);
        for component in self.components.iter().flatten() {
            let trouble = component.signer_trouble(self.signers.iter().flatten().map(|it| &**it));
            table.row([
                component.kind.words(),
                component.name.clone(),
                trouble
                    .map_or_else(|| component.state.words(), |trouble| trouble.words().to_owned()),
                optional(component.version.as_ref()),
                optional(component.lag.map(|lag| format!("{lag} {}", component.kind.lag_unit()))),
                optional(component.last_contact_at.map(time)),
                optional(component.expires_at.map(time)),
            ]);
        }
        table
    }

    /// Lists how far observers have scanned each network that requires them.
    fn scans(&self) -> Table {
        let mut table = Table::new(&["NETWORK", "LAST FINAL BLOCK SCANNED", "SCANNED AT", "GAPS"]);
        let none_yet = || "none yet".to_owned();
        for scan in self.scans.iter().flatten() {
            let more = if scan.gaps.len() > SHOWN_GAPS { ", …" } else { "" };
            table.row([
                scan.network.clone(),
                scan.blocks.map_or_else(none_yet, |blocks| blocks.last.to_string()),
                scan.scanned_at.map_or_else(none_yet, time),
                joined(scan.gaps.iter().take(SHOWN_GAPS)) + more,
            ]);
        }
        table
    }

    fn details(&self, session: &Session) -> Lines {
        let mut interrupted = Table::new(&["INTERRUPTED", "NAME", "CAUSE"]);
        for cause in self.interruptions.iter().flatten() {
            interrupted.row([
                self.readable(&cause.covers),
                optional(cause.label.as_ref()),
                self.readable(&cause.reason.message),
            ]);
        }
        let mut signers = Table::new(&["SIGNER", "PROBLEM"]);
        for signer in self.signers_in_service() {
            if signer.condition(None) != SignerCondition::Active {
                signers.row([
                    label_or_id(signer.label.as_ref(), signer.signer),
                    describe_condition(signer),
                ]);
            }
        }
        let mut alerts = Table::new(&["ALERT SINCE", "PROBLEM"]);
        for alert in self.alerts.iter().flatten() {
            let details = &alert.unverified;
            let label = optional(details.label.as_ref().map(|label| format!("{label}: ")));
            let since = time(alert.created_at);
            alerts.row([since, label + &self.readable(&details.reason.message)]);
            alerts.row([String::new(), format!("Next: {}", details.action)]);
        }
        let mut open =
            Table::new(&["TRANSACTION", "CREATED", "AMOUNT", "CLIENT", "STATE", "WAITING FOR"]);
        for transaction in self.open_transactions.iter().flatten().take(SHOWN_TRANSACTIONS) {
            open.row([
                short_id(transaction.id),
                time(transaction.created_at),
                amount(transaction.amount_decimal.as_deref(), transaction.asset),
                session.names_of::<Client>(transaction.client_id.as_slice()),
                words(transaction.state),
                headline(&self.readable(&optional(waiting_for(session, transaction)))),
            ]);
        }
        let tables =
            [self.components(), interrupted, signers, alerts, self.scans(), open].into_iter();
        let mut lines = tables.fold(Lines::default(), Lines::and_paragraph);
        if self.open_transactions.as_ref().is_some_and(|open| open.len() > SHOWN_TRANSACTIONS) {
            lines.push("These are the oldest. `strongroom transaction list --open` shows more.");
        }
        lines
    }
}
