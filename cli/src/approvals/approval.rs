//! `strongroom approval`: lists and shows approval requests, and dispatches the votes on them.

use anyhow::{Result, ensure};
use clap::{Args, Subcommand};
use strongroom_api_types::{
    ApprovalState, SignerRow, field_name,
    objects::{Approval, Client, Wallet},
    queries::ApprovalMessageQuery,
    responses::ApprovalMessage,
};
use strongroom_domain::{
    IdOrLabel, ProposalId,
    approval_message::Vote,
    governance::{ServiceAccount, SignerChange, User, UserChange},
    key::KeyChange,
    proposal::{
        ExtendWallet, ProposedScreening, ReleaseFrozenBalance, ReleaseKey, ReleaseSigner, Subject,
        WriteOffBalance,
    },
    screening::{ScreeningCheck, ScreeningSubject},
    wallet::Rotation,
};
use strongroom_terminal::{CliOutput, Lines, Table, wait_for};

use crate::{
    AutoApproverArguments, Ballot,
    display::{amount, joined, message, optional, short_id, time, words},
    log_warnings,
    resource::ApprovalById,
    session::{EmptyBody, ListLimit, Session, filter, optional_filter, report_list, with_query},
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
            let id = session.find::<Approval>(&named.approval)?;
            let approval =
                session.post::<Approval>(&format!("/approvals/{id}/{action}"), &EmptyBody {})?;
            let (id, subject) = (short_id(approval.id), subject(session, &approval));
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
    let proposals = session.find_all::<ApprovalById>(references)?;
    wait_for(Ballot { proposals, vote, is_confirmed: yes }.cast(&session.config, stdout))
}

/// Summarizes what a request is about, such as `0.01 BTC to bc1q…` or `users: add key, anna`.
fn subject(session: &Session, approval: &Approval) -> String {
    let details = match &approval.subject {
        Subject::Transfer(transfer) => {
            let amount = amount(approval.amount_decimal.as_deref(), transfer.intent.asset);
            return format!("{amount} to {}", transfer.intent.destination);
        }
        Subject::Users(change) => user_change_details(session, change),
        Subject::Signers(SignerChange::Enroll(enrollment)) => {
            vec!["enroll".to_owned(), optional(enrollment.label.as_ref())]
        }
        Subject::Signers(SignerChange::Retire { signer }) => {
            vec!["retire".to_owned(), session.name_of::<SignerRow>(*signer)]
        }
        Subject::ReleaseSigner(ReleaseSigner { signer }) => {
            vec![session.name_of::<SignerRow>(*signer)]
        }
        Subject::KeyCeremony(ceremony) => {
            let label = ceremony.wallet.as_ref().and_then(|wallet| wallet.label.as_ref());
            vec![optional(label), short_id(ceremony.plan.key)]
        }
        Subject::ReleaseKey(ReleaseKey { key }) | Subject::ChangeKey(KeyChange { key, .. }) => {
            vec![short_id(key)]
        }
        Subject::Rotate(Rotation { wallet, .. })
        | Subject::ExtendWallet(ExtendWallet { wallet, .. })
        | Subject::ReleaseFrozenBalance(ReleaseFrozenBalance { wallet, .. })
        | Subject::WriteOffBalance(WriteOffBalance { wallet, .. }) => {
            vec![session.name_of::<Wallet>(*wallet)]
        }
        Subject::Screening(screening) => return release(screening),
        Subject::Rename(rename) => vec![rename.label.to_string()],
        Subject::BookTransfer(order) => {
            let moved =
                approval.asset.map(|asset| amount(approval.amount_decimal.as_deref(), asset));
            let payer =
                approval.client_id.map(|id| format!("from {}", session.name_of::<Client>(id)));
            vec![optional(moved), optional(payer), order.external_id.to_string()]
        }
        Subject::PolicyChange(_)
        | Subject::Reinstate(_)
        | Subject::Unfreeze(_)
        | Subject::LiftUnrecordedHalts(_)
        | Subject::RaiseMaxFee(_)
        | Subject::CancelOnChain(_)
        | Subject::ProveReserves(_)
        | Subject::ConfirmOnChain(_)
        | Subject::AcceptList(_)
        | Subject::SetClientStatus(_)
        | Subject::AdmitCounterparty(_)
        | Subject::HoldDeposit(_) => Vec::new(),
    };
    let kind = words(approval.subject.name());
    let details = joined(details.iter().filter(|detail| !detail.is_empty()));
    if details.is_empty() { kind } else { format!("{kind}: {details}") }
}

/// Summarizes a compliance release, such as `release deposit …1a2b3c4d from a sanctions hold`.
fn release(ProposedScreening { about, check, .. }: &ProposedScreening) -> String {
    let about = match about {
        ScreeningSubject::Deposit(id) => format!("deposit {}", short_id(id)),
        ScreeningSubject::Transfer(id) => format!("withdrawal {}", short_id(id)),
        ScreeningSubject::Address { address, .. } => format!("withdrawals to {address}"),
    };
    let hold = match check {
        ScreeningCheck::Lists => "a sanctions hold",
        ScreeningCheck::TravelRule => "a Travel Rule hold",
        ScreeningCheck::Ownership | ScreeningCheck::Service(_) => "a screening hold",
    };
    format!("release {about} from {hold}")
}

/// Returns the kind of a change, the enrolled user whom it affects, and the roles that it grants.
fn user_change_details(session: &Session, change: &UserChange) -> Vec<String> {
    let (user, roles) = match change {
        UserChange::Enroll(User { roles, .. })
        | UserChange::EnrollServiceAccount(ServiceAccount { roles, .. }) => (None, Some(roles)),
        UserChange::ChangeRights { user, roles, .. } => (Some(*user), Some(roles)),
        UserChange::Remove { user }
        | UserChange::AddKey { user, .. }
        | UserChange::RemoveKey { user, .. }
        | UserChange::Invite { user, .. } => (Some(*user), None),
        UserChange::RemoveServiceAccount { .. }
        | UserChange::RenewServiceAccounts { .. }
        | UserChange::ChangeQuorums(_)
        | UserChange::ChangeWitnesses(_)
        | UserChange::ChangeBuilds { .. }
        | UserChange::ChangeApprovalOrigins { .. }
        | UserChange::ChangeLogKeys { .. }
        | UserChange::ChangeProtocolVersion { .. } => (None, None),
    };
    let user = optional(user.map(|user| session.user_name(user)));
    vec![words(change.name()), user, joined(roles.into_iter().flatten().map(|role| role.name()))]
}

/// Returns a phrase such as `1 of 2 approvals`.
pub(crate) fn tally(approval: &Approval) -> String {
    let count = approval.votes.iter().filter(|vote| vote.vote == Vote::Approve).count();
    let lapsed = match approval.unverified.as_ref().map(|live| live.lapsed_voter_ids.len()) {
        None | Some(0) => String::new(),
        Some(lapsed) => format!(", of which {lapsed} no longer valid"),
    };
    format!("{count} of {} approvals{lapsed}", approval.approvals_needed)
}

fn list(session: &Session, all: bool, limit: &ListLimit, stdout: &mut CliOutput<'_>) -> Result<()> {
    let state =
        optional_filter(field_name!(Approval.state), (!all).then_some(ApprovalState::Pending));
    let rows = session.newest_rows::<Approval>("/approvals", &[state], limit, stdout)?;
    let headings = ["ID", "SUBJECT", "EXTERNAL ID", "INITIATOR", "STATE", "VOTES", "EXPIRES"];
    report_list(stdout, &rows, "approval requests", headings, |approval| {
        [
            short_id(approval.id),
            subject(session, approval),
            optional(approval.external_id.as_ref()),
            session.user_name(approval.initiator_id),
            approval.state.to_string(),
            tally(approval),
            time(approval.expires_at),
        ]
    })
}

fn show(session: &Session, reference: &IdOrLabel, stdout: &mut CliOutput<'_>) -> Result<()> {
    let (id, approval) = session.fetch::<Approval>(reference)?;
    let mut silent = approval.approver_ids.clone();
    silent.retain(|id| approval.votes.iter().all(|vote| vote.approver_id != *id));
    let fields = [
        ("ID", id.to_string()),
        ("Subject", subject(session, &approval)),
        ("State", format!("{}, {}", approval.state, tally(&approval))),
        ("Failure", message(approval.failure.as_ref())),
        ("Transaction", optional(approval.transaction_id.map(short_id))),
        ("Initiator", session.user_name(approval.initiator_id)),
        ("Expires", time(approval.expires_at)),
        ("No vote from", joined(silent.iter().map(|id| session.user_name(*id)))),
    ];
    let votes = approval.votes.iter().map(|vote| {
        let name = match vote.vote {
            Vote::Approve => "Approved by",
            Vote::Reject => "Rejected by",
        };
        (name, format!("{}, {}", session.user_name(vote.approver_id), time(vote.created_at)))
    });
    let mut text = Lines::from(Table::fields(fields.into_iter().chain(votes)));
    // Every approver's message has the same content below its opening lines.
    let message = silent.first().and_then(|approver| {
        let query = [
            filter(field_name!(ApprovalMessageQuery.vote), "approve"),
            filter(field_name!(ApprovalMessageQuery.approver_id), approver),
        ];
        let path = with_query(&format!("/approvals/{id}/message"), &query);
        session.get_for_display::<ApprovalMessage>(&path)?.message
    });
    if let Some(content) = message.as_ref().and_then(|message| message.splitn(3, "\n\n").nth(2)) {
        text = text.and_paragraph(Lines::split(content));
    }
    stdout.report(&approval, text)
}
