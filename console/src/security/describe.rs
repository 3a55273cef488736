//! Describes the entries of the event log and of the authentication log in the same form, for the
//! `/security` page: a title, a detail, an actor and a link.

use std::collections::BTreeSet;

use strongroom_api::{
    access::{AuthenticationEvent, AuthenticationEventKind as Kind},
    application::ApiTokenView,
    failure::ApiError,
    op::Op,
};
use strongroom_domain::{KeyId, Stream, TextError, Timestamp, UserId, labels::LabelTarget};
use strongroom_projections::{
    SecurityCategory, SecurityDetails, SecurityEventKind, SecurityEventRow,
    SecuritySeverity::{self, High, Info, Medium},
};

use crate::{
    assurance::reconciliation,
    format::{short_id, words},
    frame::PageContext,
    security::freezes::frozen_name,
};

/// The titles of the kinds of events whose names don't read well as they are.
const TITLES: &[(SecurityEventKind, &str)] = &[
    (SecurityEventKind::AddKey, "Approval key added"),
    (SecurityEventKind::ChangeApprovalOrigins, "Approval origins changed"),
    (SecurityEventKind::ChangeBuilds, "Admitted signer builds changed"),
    (SecurityEventKind::ChangeLogKeys, "Log keys changed"),
    (SecurityEventKind::ChangeProtocolVersion, "Protocol version changed"),
    (SecurityEventKind::ChangeQuorums, "Governance quorums changed"),
    (SecurityEventKind::ChangeRights, "Rights changed"),
    (SecurityEventKind::ChangeWitnesses, "Witnesses changed"),
    (SecurityEventKind::Enroll, "User invited"),
    (SecurityEventKind::EnrollServiceAccount, "Service account added"),
    (SecurityEventKind::Invite, "User invited again"),
    (SecurityEventKind::Remove, "User removed"),
    (SecurityEventKind::RemoveKey, "Approval key removed"),
    (SecurityEventKind::RemoveServiceAccount, "Service account removed"),
    (SecurityEventKind::RenewServiceAccounts, "Service accounts renewed"),
    (SecurityEventKind::SignerRefused, "Signer refused to sign"),
];

/// A line of the security monitor. Texts are unescaped, and empty if there is nothing to show.
pub(super) struct SecurityEvent {
    pub(super) time: Timestamp,
    /// The position of its log entry. `None` for an authentication event.
    pub(super) position: Option<u64>,
    pub(super) severity: SecuritySeverity,
    pub(super) title: String,
    /// How often it happened within the hour.
    pub(super) count: u64,
    pub(super) detail: String,
    /// The label and path of the page with more about it.
    pub(super) link: Option<(&'static str, String)>,
    pub(super) actor: String,
    pub(super) address: String,
}

impl SecurityEvent {
    /// Returns the color of the severity's badge.
    pub(super) const fn color(&self) -> &'static str {
        match self.severity {
            High => "red",
            Medium => "amber",
            Info => "",
        }
    }
}

/// Describes an event of the event log.
pub(super) fn logged(
    context: &PageContext,
    row: &SecurityEventRow,
) -> Result<SecurityEvent, ApiError> {
    let title = TITLES.iter().find(|(kind, _)| *kind == row.kind);
    let mut title = title.map_or_else(|| words(row.kind.name()), |(_, title)| (*title).to_owned());
    let stream: Stream =
        row.stream.parse().map_err(|error: TextError| ApiError::Corrupt(error.to_string()))?;
    if row.category == SecurityCategory::Sanctions {
        title += if matches!(stream, Stream::Transfer(_)) {
            " on a withdrawal"
        } else if matches!(stream, Stream::Deposit(_)) {
            " on a deposit"
        } else {
            " on an address"
        };
    }
    let approvers: Vec<_> = row.approvers.iter().map(|id| context.name(id)).collect();
    let parts = [
        about(context, row, stream),
        row.reason.as_ref().map(|reason| reason.message.clone()),
        row.note.as_ref().filter(|note| !note.is_empty()).map(|note| format!("“{note}”")),
        (!approvers.is_empty()).then(|| format!("approved by {}", approvers.join(", "))),
    ];
    let parts: Vec<_> = parts.into_iter().flatten().collect();
    Ok(SecurityEvent {
        time: row.time,
        position: Some(row.position),
        severity: row.severity,
        title,
        count: 1,
        detail: parts.join(" · "),
        link: link(context, row, stream),
        actor: context.actor(&row.actor),
        address: String::new(),
    })
}

/// Names what an event concerns.
fn about(context: &PageContext, row: &SecurityEventRow, stream: Stream) -> Option<String> {
    let none = SecurityDetails::default();
    let details = row.details.as_ref().unwrap_or(&none);
    if let Some(user) = row.user {
        let roles = [&details.roles, &details.previous_roles].map(Option::as_ref);
        let groups = [&details.groups, &details.previous_groups].map(Option::as_ref);
        let roles = rights("roles", roles, |role| role.name());
        Some(context.name(user) + &roles + &rights("groups", groups, |group| group.as_str()))
    } else if let Some(kind) = &details.kind {
        Some(reconciliation::summary(context, kind))
    } else if let Some(version) = details.version {
        Some(format!("Version {version}"))
    } else if let Some(scope) = &details.scope {
        // The title already says whether it is an emergency halt.
        Some(frozen_name(context, scope, false))
    } else if let Stream::Signer(id) = stream {
        Some(context.actor(&format!("signer:{id}")))
    } else if let Stream::Key(id) = stream {
        Some(key_name(context, id))
    } else {
        None
    }
}

/// Lists the roles or groups that an event grants, and the previous ones if they differ.
fn rights<T: Ord>(
    title: &str,
    [granted, previous]: [Option<&BTreeSet<T>>; 2],
    name: impl Fn(&T) -> &str,
) -> String {
    let list = |set: Option<&BTreeSet<T>>| {
        let names: Vec<_> = set.into_iter().flatten().map(&name).collect();
        if names.is_empty() { "none".to_owned() } else { names.join(", ").replace('_', " ") }
    };
    if previous.is_some() && previous != granted {
        format!(" · {title}: {} (previously {})", list(granted), list(previous))
    } else if granted.is_none_or(BTreeSet::is_empty) {
        String::new()
    } else {
        format!(" · {title}: {}", list(granted))
    }
}

/// Names a key after its first wallet.
fn key_name(context: &PageContext, key: KeyId) -> String {
    let wallet = context.state(|state| {
        let mut wallets = state.wallets.iter();
        let (id, _) =
            wallets.find(|(_, wallet)| wallet.active().is_ok_and(|own| own.key == key))?;
        Some(*id)
    });
    let label = wallet.and_then(|wallet| context.label(LabelTarget::Wallet(wallet)));
    label.unwrap_or_else(|| format!("Key …{}", short_id(key)))
}

fn link(
    context: &PageContext,
    row: &SecurityEventRow,
    stream: Stream,
) -> Option<(&'static str, String)> {
    // Only a newly found discrepancy has a `kind`.
    let found = row.details.as_ref().filter(|details| details.kind.is_some());
    let discrepancy = found.and_then(|details| details.discrepancy);
    let (label, url, operation) = match (stream, row.proposal, discrepancy) {
        (Stream::Transfer(id), ..) => ("Review", format!("/withdrawals/{id}"), Op::ReadTransfer),
        (Stream::Deposit(id), ..) => ("Review", format!("/deposits/{id}"), Op::ReadDeposits),
        (_, Some(id), _) => ("Approval", format!("/approvals/{id}"), Op::ReadProposals),
        (Stream::Key(id), ..) => ("View key", format!("/security/keys/{id}"), Op::ReadKey),
        (_, _, Some(id)) => {
            ("Investigate", format!("/reconciliation#discrepancy-{id}"), Op::ReadDiscrepancies)
        }
        (_, None, None) => return None,
    };
    context.may(operation).then_some((label, url))
}

/// Returns whether an event is an ordinary sign-in.
pub(super) fn is_routine(event: &AuthenticationEvent) -> bool {
    matches!(event.kind, Kind::SignedIn | Kind::SsoUsed)
}

/// Describes an event of the authentication log. `tokens` provides the names of API tokens.
pub(super) fn authentication(
    context: &PageContext,
    tokens: &[ApiTokenView],
    event: &AuthenticationEvent,
) -> SecurityEvent {
    let name = |user: UserId| context.name(user);
    let user = event.user.map_or_else(|| "an unknown name".to_owned(), name);
    let token = event.token.as_ref().map(|id| {
        let name =
            tokens.iter().find(|token| token.id == *id).and_then(|token| token.name.as_ref());
        format!("API token {}", name.unwrap_or(id))
    });
    let credential = token
        .as_ref()
        .map_or_else(|| format!("The key of {user}"), |token| format!("{token} of {user}"));
    let targeted = if event.user.is_some() { High } else { Medium };
    let (title, severity, detail) = match event.kind {
        Kind::SignedIn => ("Signed in", Info, String::new()),
        Kind::RecoveryCodeUsed => ("Signed in with a recovery code", High, String::new()),
        Kind::InvitationUsed => ("Signed in with an invitation", Medium, String::new()),
        Kind::SsoUsed => ("Signed in with single sign-on", Info, String::new()),
        Kind::PasskeyAdded => ("Sign-in passkey added", Medium, String::new()),
        Kind::WrongPasskey => ("Failed sign-in", targeted, format!("Wrong passkey for {user}")),
        Kind::WrongRecoveryCode => {
            ("Failed sign-in", targeted, format!("Wrong recovery code for {user}"))
        }
        Kind::WrongInvitation => {
            ("Failed sign-in", Medium, "Unknown or used invitation".to_owned())
        }
        Kind::SsoRejected => ("Failed sign-in", targeted, format!("Single sign-on as {user}")),
        Kind::InvalidToken => ("Invalid API token", Medium, "Unknown or revoked".to_owned()),
        Kind::InvalidSignature => {
            ("Invalid request signature", Medium, format!("Signed as {user}"))
        }
        Kind::LapsedCredential => ("Expired or disabled credential", Medium, credential),
        Kind::OutsideAllowlist => ("Used from outside its IP allowlist", High, credential),
        Kind::TokenCreated => ("API token created", Medium, token.unwrap_or_default()),
        Kind::TokenRevoked => ("API token revoked", Medium, token.unwrap_or_default()),
        Kind::AlertAcknowledged => {
            ("Alert acknowledged", Info, "Failed authentications".to_owned())
        }
    };
    SecurityEvent {
        time: event.time,
        position: None,
        severity,
        title: title.to_owned(),
        count: event.count,
        detail,
        link: None,
        actor: if event.kind.is_failure() { "Unauthenticated".to_owned() } else { user },
        address: event.address.map_or_default(|address| address.to_string()),
    }
}
