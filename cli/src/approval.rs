//! `strongroom approval`: lists and shows approval requests, and dispatches the votes on them.

use anyhow::{Result, ensure};
use clap::{Args, Subcommand};
use serde_json::{Value, json};
use strongroom_domain::{IdOrLabel, ProposalId, approval_message::Vote};
use strongroom_terminal::{CliOutput, Table, sanitize, wait_for};

use crate::{
    AutoApproverArguments, Ballot,
    fields::{Fields as _, unless_empty},
    log_warnings,
    lookup::{APPROVAL, APPROVAL_BY_ID, SIGNER, WALLET},
    session::{ListLimit, Session, report_list},
};

#[derive(Subcommand)]
pub(crate) enum ApprovalCommand {
    /// List the approval requests that await votes.
    #[command(after_help = "Example:\n  strongroom approval list")]
    List {
        /// Also list those that have been decided or have expired.
        #[arg(long)]
        all: bool,
        #[command(flatten)]
        limit: ListLimit,
    },
    /// Show an approval request, its votes and its message.
    #[command(after_help = "Example:\n  strongroom approval show c341d03f")]
    Show(ApprovalArgument),
    /// Read an approval message, and sign your approval.
    #[command(after_help = "Examples:\n  \
        strongroom approval approve c341d03f\n  \
        strongroom approval approve --waiting")]
    Approve {
        /// The request's ID. Pass several to approve up to 100
        /// transfers and book transfers with one signature.
        #[arg(value_name = "APPROVAL", required_unless_present = "waiting")]
        approvals: Vec<IdOrLabel>,
        /// Approve the 100 oldest transfers and book transfers that await your vote, with one
        /// signature.
        #[arg(long, conflicts_with_all = ["approvals", "yes"])]
        waiting: bool,
        #[command(flatten)]
        confirmation: Confirmation,
    },
    /// Read an approval message, and sign your rejection.
    #[command(after_help = "Example:\n  strongroom approval reject c341d03f")]
    Reject {
        /// The request's ID.
        approval: IdOrLabel,
        #[command(flatten)]
        confirmation: Confirmation,
    },
    /// Veto an approved change before it takes effect.
    ///
    /// Requires the security officer role.
    #[command(after_help = "Example:\n  strongroom approval veto c341d03f")]
    Veto(ApprovalArgument),
    /// Cancel an approval request that you opened.
    #[command(after_help = "Example:\n  strongroom approval cancel c341d03f")]
    Cancel(ApprovalArgument),
    /// Run an auto-approver until it is stopped.
    ///
    /// It approves each withdrawal and book transfer that matches an order in your accounting
    /// system.
    #[command(after_help = "Example:\n  \
        strongroom approval auto --orders-url https://books.example/orders")]
    Auto(AutoApproverArguments),
}

#[derive(Args)]
pub(crate) struct ApprovalArgument {
    /// The request's ID, or its withdrawal's external ID.
    approval: IdOrLabel,
}

#[derive(Args)]
pub(crate) struct Confirmation {
    /// Sign without asking. Only for scripts, and only with complete IDs.
    #[arg(long)]
    yes: bool,
}

impl ApprovalCommand {
    pub(crate) fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        let mut close = |named: &ApprovalArgument, action: &str, done: &str| {
            let id = session.find(&APPROVAL, &named.approval)?;
            let approval = session.post(&format!("/approvals/{id}/{action}"), json!({}))?;
            let (id, subject) = (approval.short_id("id"), subject(session, &approval));
            stdout.report(&approval, format_args!("{done} approval request {id}: {subject}."))
        };
        match self {
            Self::Veto(named) => close(named, "veto", "Vetoed"),
            Self::Cancel(named) => close(named, "cancel", "Canceled"),
            Self::List { all, limit } => list(session, *all, limit, stdout),
            Self::Show(named) => show(session, &named.approval, stdout),
            Self::Approve { approvals, confirmation, .. } => {
                vote(session, approvals, Vote::Approve, confirmation, stdout)
            }
            Self::Reject { approval, confirmation } => {
                vote(session, std::slice::from_ref(approval), Vote::Reject, confirmation, stdout)
            }
            Self::Auto(auto_approver) => {
                log_warnings();
                wait_for(auto_approver.run(&session.config))
            }
        }
    }
}

fn vote(
    session: &Session,
    references: &[IdOrLabel],
    vote: Vote,
    &Confirmation { yes }: &Confirmation,
    stdout: &mut CliOutput<'_>,
) -> Result<()> {
    // The server resolves a suffix, so a compromised one could substitute another request. Only a
    // human who reads the message would notice.
    ensure!(
        !yes || references.iter().all(|reference| reference.as_id::<ProposalId>().is_some()),
        "not signed: --yes requires the request's complete ID"
    );
    let proposals =
        session.find_all(&APPROVAL_BY_ID, references)?.into_iter().map(ProposalId).collect();
    wait_for(Ballot { proposals, vote, is_confirmed: yes }.cast(&session.config, stdout))
}

/// Summarizes what a request is about, such as `0.01 BTC to bc1q…` or `users: add key, anna`.
fn subject(session: &Session, approval: &Value) -> String {
    let kind = approval.text("kind");
    if kind == "transfer" {
        return format!("{} to {}", approval.amount("amount"), approval.text("destination"));
    }
    let mut details = approval.at("subject").at(&kind);
    let mut parts = Vec::new();
    let change = details.as_object().and_then(|fields| fields.iter().next());
    if let Some((name, inner)) = change.filter(|_| kind == "users" || kind == "signers") {
        parts.push(sanitize(name).replace('_', " "));
        details = inner;
    }
    parts.extend([
        session.user_name(details.at("user")),
        session.name_of(&SIGNER, details.at("signer")),
        session.name_of(&WALLET, details.at("wallet")),
        details.text("label") + &details.text("wallet.label"),
        details.text("roles"),
        if details.at("roles").is_null() && kind != "users" {
            details.short_id("key")
        } else {
            String::new()
        },
    ]);
    parts.retain(|part| !part.is_empty());
    approval.words("kind") + &unless_empty(&parts.join(", "), |parts| format!(": {parts}"))
}

/// Returns a phrase such as `1 of 2 approvals`.
pub(crate) fn tally(approval: &Value) -> String {
    let count = approval.items("votes").iter().filter(|vote| vote.at("vote") == "approve").count();
    let lapsed = match approval.items("unverified.lapsed_voter_ids").len() {
        0 => String::new(),
        lapsed => format!(", of which {lapsed} no longer valid"),
    };
    let needed = approval.text("approvals_needed");
    unless_empty(&needed, |needed| format!("{count} of {needed} approvals{lapsed}"))
}

fn list(session: &Session, all: bool, limit: &ListLimit, stdout: &mut CliOutput<'_>) -> Result<()> {
    let state = (!all).then(|| "pending".to_owned());
    let rows = session.newest_rows("/approvals", &[("state", state)], limit, stdout)?;
    let headings = ["ID", "SUBJECT", "EXTERNAL ID", "INITIATOR", "STATE", "VOTES", "EXPIRES"];
    report_list(stdout, &rows, "approval requests", headings, |approval| {
        [
            approval.short_id("id"),
            subject(session, approval),
            approval.text("external_id"),
            session.user_name(approval.at("initiator_id")),
            approval.text("state"),
            tally(approval),
            approval.time("expires_at"),
        ]
    })
}

fn show(session: &Session, reference: &IdOrLabel, stdout: &mut CliOutput<'_>) -> Result<()> {
    let (id, approval) = session.fetch(&APPROVAL, reference)?;
    let votes = approval.items("votes");
    let eligible = approval.items("approver_ids").iter();
    let silent: Vec<_> =
        eligible.filter(|id| votes.iter().all(|vote| vote.at("approver_id") != *id)).collect();
    let fields = [
        ("ID", id.to_string()),
        ("Subject", subject(session, &approval)),
        ("State", format!("{}, {}", approval.text("state"), tally(&approval))),
        ("Failure", approval.text("failure.message")),
        ("Transaction", approval.short_id("transaction_id")),
        ("Initiator", session.user_name(approval.at("initiator_id"))),
        ("Expires", approval.time("expires_at")),
        (
            "No vote from",
            silent.iter().map(|id| session.user_name(id)).collect::<Vec<_>>().join(", "),
        ),
    ];
    let votes = votes.iter().map(|vote| {
        let name = if vote.at("vote") == "approve" { "Approved by" } else { "Rejected by" };
        (
            name,
            format!("{}, {}", session.user_name(vote.at("approver_id")), vote.time("created_at")),
        )
    });
    let mut text = Table::fields(fields.into_iter().chain(votes)).to_string();
    // Every approver's message has the same content below its opening lines.
    if let Some(approver) = silent.first().and_then(|id| id.parse::<uuid::Uuid>("").ok()) {
        let path = format!("/approvals/{id}/message?vote=approve&approver_id={approver}");
        let response = session.get_for_display(&path);
        let message = response.at("message").as_str().unwrap_or_default();
        if let Some(content) = message.splitn(3, "\n\n").nth(2) {
            text.push('\n');
            text.extend(content.lines().map(|line| sanitize(line) + "\n"));
        }
    }
    stdout.report(&approval, text)
}
