//! Describes the events of both logs in the same terms: a title, a detail, an actor and a link.

use strongroom_api::{
    access::{AuthenticationEvent, AuthenticationEventKind as Kind},
    application::ApiTokenView,
    failure::ApiError,
};
use strongroom_domain::{
    KeyId, Timestamp, UserId, labels::LabelTarget, reconciliation::DiscrepancyKind,
};
use strongroom_projections::Row;

use crate::{
    cells,
    format::{short_id, words},
    frame::PageContext,
    freezes::frozen_name,
    reconciliation,
};

/// The titles of the kinds of events whose names don't read well as they are.
const TITLES: &[(&str, &str)] = &[
    ("add_key", "Approval key added"),
    ("change_approval_origins", "Approval origins changed"),
    ("change_builds", "Admitted signer builds changed"),
    ("change_log_keys", "Log keys changed"),
    ("change_protocol_version", "Protocol version changed"),
    ("change_quorums", "Governance quorums changed"),
    ("change_rights", "Rights changed"),
    ("change_witnesses", "Witnesses changed"),
    ("enroll", "User invited"),
    ("enroll_service_account", "Service account added"),
    ("invite", "User invited again"),
    ("remove", "User removed"),
    ("remove_key", "Approval key removed"),
    ("remove_service_account", "Service account removed"),
    ("signer_refused", "Signer refused to sign"),
];

/// A line of the security monitor. Texts are unescaped, and empty if there is nothing to show.
pub(super) struct SecurityEvent {
    pub(super) time: Timestamp,
    /// The position of its log entry. `None` for an authentication event.
    pub(super) position: Option<u64>,
    /// `high`, `medium` or `info`.
    pub(super) severity: String,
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
    pub(super) fn color(&self) -> &'static str {
        match self.severity.as_str() {
            "high" => "red",
            "medium" => "amber",
            _ => "",
        }
    }
}

/// Describes a row of `SECURITY_EVENTS`.
pub(super) fn logged(context: &PageContext, row: &Row) -> Result<SecurityEvent, ApiError> {
    let kind = row.text("kind");
    let title = TITLES.iter().find(|(name, _)| *name == kind);
    let mut title = title.map_or_else(|| words(kind), |(_, title)| (*title).to_owned());
    let (object, id) = row.text("stream").split_once('-').unwrap_or_default();
    if row.text("category") == "sanctions" {
        title += match object {
            "transfer" => " on a withdrawal",
            "deposit" => " on a deposit",
            _ => " on an address",
        };
    }
    let approvers: Vec<_> =
        row.texts("approvers").iter().map(|id| context.untyped_name(id)).collect();
    let parts = [
        about(context, row, object, id),
        cells::untyped_reason(row, "reason").to_owned(),
        if row.text("note").is_empty() {
            String::new()
        } else {
            format!("“{}”", row.text("note"))
        },
        if approvers.is_empty() {
            String::new()
        } else {
            format!("approved by {}", approvers.join(", "))
        },
    ];
    let parts: Vec<_> = parts.into_iter().filter(|part| !part.is_empty()).collect();
    Ok(SecurityEvent {
        time: row.read("time")?,
        position: Some(row.position()),
        severity: row.text("severity").to_owned(),
        title,
        count: 1,
        detail: parts.join(" · "),
        link: link(context, row, object, id),
        actor: context.actor(row.text("actor")),
        address: String::new(),
    })
}

/// Names what an event concerns. `object` and `id` are the parts of its stream's name.
fn about(context: &PageContext, row: &Row, object: &str, id: &str) -> String {
    let details = Row::from_json(row.get("details"));
    if !row.text("user").is_empty() {
        let name = context.untyped_name(row.text("user"));
        return name + &rights(&details, "roles") + &rights(&details, "groups");
    }
    if let Ok(kind) = details.read::<DiscrepancyKind>("kind") {
        return reconciliation::summary(context, &kind);
    }
    if let Some(version) = details.get("version").as_u64() {
        return format!("Version {version}");
    }
    if !details.text("covers").is_empty() {
        return frozen_name(context, &details);
    }
    match object {
        "signer" => context.actor(&format!("signer:{id}")),
        "key" => id.parse().map(|key| key_name(context, key)).unwrap_or_default(),
        _ => String::new(),
    }
}

/// Lists the `roles` or `groups` that an event grants, and the previous ones if they differ.
fn rights(details: &Row, name: &str) -> String {
    let list = |column: &str| match details.texts(column).as_slice() {
        [] => "none".to_owned(),
        items => items.join(", ").replace('_', " "),
    };
    let previous = format!("previous_{name}");
    if !details.get(&previous).is_null() && details.get(&previous) != details.get(name) {
        format!(" · {name}: {} (previously {})", list(name), list(&previous))
    } else if details.texts(name).is_empty() {
        String::new()
    } else {
        format!(" · {name}: {}", list(name))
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
    label.unwrap_or_else(|| format!("Key …{}", short_id(&key.to_string())))
}

fn link(
    context: &PageContext,
    row: &Row,
    object: &str,
    id: &str,
) -> Option<(&'static str, String)> {
    let proposal = row.text("proposal");
    let discrepancy = Row::from_json(row.get("details")).text("discrepancy").to_owned();
    let (label, url, operation) = match object {
        "transfer" => ("Review", format!("/withdrawals/{id}"), "read_transfer"),
        "deposit" => ("Review", format!("/deposits/{id}"), "read_deposits"),
        _ if !proposal.is_empty() => {
            ("Approval", format!("/approvals/{proposal}"), "read_proposals")
        }
        "key" => ("View key", format!("/security/keys/{id}"), "read_key"),
        _ if row.text("kind") == "discrepancy_found" => (
            "Investigate",
            format!("/reconciliation#discrepancy-{discrepancy}"),
            "read_discrepancies",
        ),
        _ => return None,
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
    let name = |user: UserId| context.untyped_name(&user.to_string());
    let user = event.user.map_or_else(|| "an unknown name".to_owned(), name);
    let token = event.token.as_ref().map(|id| {
        let name =
            tokens.iter().find(|token| token.id == *id).and_then(|token| token.name.as_ref());
        format!("API token {}", name.unwrap_or(id))
    });
    let credential = token
        .as_ref()
        .map_or_else(|| format!("The key of {user}"), |token| format!("{token} of {user}"));
    let targeted = if event.user.is_some() { "high" } else { "medium" };
    let (title, severity, detail) = match event.kind {
        Kind::SignedIn => ("Signed in", "info", String::new()),
        Kind::RecoveryCodeUsed => ("Signed in with a recovery code", "high", String::new()),
        Kind::InvitationUsed => ("Signed in with an invitation", "medium", String::new()),
        Kind::SsoUsed => ("Signed in with single sign-on", "info", String::new()),
        Kind::PasskeyAdded => ("Sign-in passkey added", "medium", String::new()),
        Kind::WrongPasskey => ("Failed sign-in", targeted, format!("Wrong passkey for {user}")),
        Kind::WrongRecoveryCode => {
            ("Failed sign-in", targeted, format!("Wrong recovery code for {user}"))
        }
        Kind::WrongInvitation => {
            ("Failed sign-in", "medium", "Unknown or used invitation".to_owned())
        }
        Kind::SsoRejected => ("Failed sign-in", targeted, format!("Single sign-on as {user}")),
        Kind::InvalidToken => ("Invalid API token", "medium", "Unknown or revoked".to_owned()),
        Kind::InvalidSignature => {
            ("Invalid request signature", "medium", format!("Signed as {user}"))
        }
        Kind::LapsedCredential => ("Expired or disabled credential", "medium", credential),
        Kind::OutsideAllowlist => ("Used from outside its IP allowlist", "high", credential),
        Kind::TokenCreated => ("API token created", "medium", token.unwrap_or_default()),
        Kind::TokenRevoked => ("API token revoked", "medium", token.unwrap_or_default()),
        Kind::AlertAcknowledged => {
            ("Alert acknowledged", "info", "Failed authentications".to_owned())
        }
    };
    SecurityEvent {
        time: event.time,
        position: None,
        severity: severity.to_owned(),
        title: title.to_owned(),
        count: event.count,
        detail,
        link: None,
        actor: if event.kind.is_failure() { "Unauthenticated".to_owned() } else { user },
        address: event.address.map(|address| address.to_string()).unwrap_or_default(),
    }
}
