//! The few events in the log that a security officer reviews, classified for the security monitor.

use super::lists::is_listed;
use crate::{ApplyError, DEPOSITS, FREEZES, GOVERNANCE, LoggedEvent, PROPOSALS, Row, Rows};
use rusqlite::OptionalExtension as _;
use serde_json::{Value, json};
use strongroom_domain::{
    ErrorCode, Event, Stream, UserId,
    deposit::DepositEvent,
    freeze::{FreezeEvent, Set},
    governance::{GovernanceEvent, SignerChange, UserChange},
    key::KeyEvent,
    lists::ListEvent,
    reconciliation::ReconciliationEvent,
    screening::{
        ScreeningAuthor, ScreeningEvent, ScreeningResult, ScreeningSubject, ScreeningVerdict,
    },
    signer::SignerEvent,
    transfer::TransferEvent,
};

/// An event's kind, category and severity, and its other cells.
type Classified = (&'static str, &'static str, &'static str, Value);

pub(super) fn apply(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
    let mut events = classify(rows, logged)?.into_iter().chain(deposit_matches(rows, logged)?);
    events.try_for_each(|event| insert(rows, logged, event))
}

fn insert(
    rows: &Rows<'_>,
    logged: &LoggedEvent<'_>,
    (kind, category, severity, cells): Classified,
) -> Result<(), ApplyError> {
    let mut actor = logged.actor.to_owned();
    if let Some(proposal) = cells.get("proposal").and_then(Value::as_str)
        && let Some(proposal) = rows.for_projection(&PROPOSALS).find(&[&proposal])?
    {
        actor = format!("user:{}", proposal.text("initiator"));
    }
    let mut row = json!({
        "number": logged.number, "time": logged.time, "kind": kind, "category": category,
        "severity": severity, "actor": actor, "stream": logged.stream.to_string(),
    });
    if let (Some(row), Value::Object(cells)) = (row.as_object_mut(), cells) {
        row.extend(cells);
    }
    rows.insert(row)
}

#[expect(clippy::wildcard_enum_match_arm, reason = "most events are routine")]
fn classify(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<Option<Classified>, ApplyError> {
    Ok(match logged.event {
        Event::Governance(event) => governance(rows, event)?,
        Event::Key(event) => key(event),
        Event::Signer(event) => signer(event),
        Event::Transfer(event) => transfer(event),
        Event::Screening(ScreeningEvent::ScreeningResult(result)) => screening(result),
        Event::Freeze(event) => Some(freeze(rows, event)?),
        Event::Reconciliation(ReconciliationEvent::DiscrepancyFound(found)) => {
            let details = json!({ "discrepancy": found.discrepancy, "kind": found.kind });
            Some(("discrepancy_found", "reconciliation", "high", json!({ "details": details })))
        }
        Event::Reconciliation(ReconciliationEvent::DiscrepancyResolved(resolved)) => {
            let details = json!({ "discrepancy": resolved.discrepancy });
            let cells = json!({ "note": resolved.reason, "details": details });
            Some(("discrepancy_resolved", "reconciliation", "medium", cells))
        }
        _ => None,
    })
}

fn governance(rows: &Rows<'_>, event: &GovernanceEvent) -> Result<Option<Classified>, ApplyError> {
    Ok(Some(match event {
        GovernanceEvent::Initialized(_) => return Ok(None),
        GovernanceEvent::UsersChanged(changed) => {
            let user = changed.change.user();
            let details = rights(rows, &changed.change)?;
            // The other changes concern the quorums, witnesses and keys that protect everything else.
            let severity = if user.is_some() { "medium" } else { "high" };
            let cells = json!({ "user": user, "proposal": changed.proposal, "details": details });
            (changed.change.name(), "access", severity, cells)
        }
        GovernanceEvent::UserSuspended(suspended) => {
            let cells = json!({ "user": suspended.user, "note": suspended.reason });
            ("user_suspended", "access", "high", cells)
        }
        GovernanceEvent::UserReinstated(reinstated) => {
            let cells = json!({ "user": reinstated.user, "proposal": reinstated.proposal });
            ("user_reinstated", "access", "medium", cells)
        }
        GovernanceEvent::PolicyChanged(changed) => {
            let details = json!({ "version": changed.policy.version });
            let cells = json!({ "proposal": changed.proposal, "details": details });
            ("policy_changed", "policy", "medium", cells)
        }
        GovernanceEvent::PolicyTightened(tightened) => {
            let details = json!({ "version": tightened.policy.version });
            ("policy_tightened", "policy", "medium", json!({ "details": details }))
        }
        GovernanceEvent::SignersChanged(changed) => {
            let (kind, signer) = match &changed.change {
                SignerChange::Enroll(signer) => ("signer_enrolled", signer.id),
                SignerChange::Retire { signer } => ("signer_retired", *signer),
            };
            let stream = Stream::Signer(signer).to_string();
            (kind, "keys", "medium", json!({ "proposal": changed.proposal, "stream": stream }))
        }
        GovernanceEvent::LogRolledBack(_) => ("log_rolled_back", "access", "high", json!({})),
    }))
}

/// Returns the rights that a change grants and those that it replaces, or null if it grants none.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other changes name no roles")]
fn rights(rows: &Rows<'_>, change: &UserChange) -> Result<Value, ApplyError> {
    Ok(match change {
        UserChange::Enroll(user) => json!({ "roles": user.roles, "groups": user.groups }),
        UserChange::ChangeRights { user, roles, groups } => {
            let previous = last_rights(rows, *user)?;
            let previous = |name| previous.as_ref().map(|rights| rights.texts(name));
            json!({
                "roles": roles, "previous_roles": previous("roles"),
                "groups": groups, "previous_groups": previous("groups"),
            })
        }
        UserChange::EnrollServiceAccount(account) => json!({ "roles": account.roles }),
        _ => Value::Null,
    })
}

/// Returns the `roles` and `groups` that a user was last granted, by a quorum or at genesis.
fn last_rights(rows: &Rows<'_>, user: UserId) -> Result<Option<Row>, ApplyError> {
    let user = user.to_string();
    let sql = "SELECT row FROM security_events
               WHERE category = 'access' AND user = ? AND +kind IN ('enroll', 'change_rights')
               ORDER BY row DESC LIMIT 1";
    let granted = rows.db().prepare_cached(sql)?.query_row([&user], |row| row.get(0)).optional()?;
    if let Some(number) = granted {
        return Ok(rows.numbered(number)?.map(|event| Row::from_json(event.get("details"))));
    }
    Ok(rows.for_projection(&GOVERNANCE).numbered(1)?.and_then(|genesis| {
        let users = Row::from_json(genesis.get("governance")).rows("users");
        users.into_iter().find(|initial| initial.text("id") == user)
    }))
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the other events are a ceremony's steps")]
fn key(event: &KeyEvent) -> Option<Classified> {
    let (kind, severity, cells) = match event {
        KeyEvent::Activated(_) => ("key_generated", "info", json!({})),
        KeyEvent::EpochAdvanced(_) => ("key_shares_changed", "medium", json!({})),
        KeyEvent::Retired(_) => ("key_retired", "info", json!({})),
        KeyEvent::Quarantined(event) => {
            ("key_quarantined", "high", json!({ "reason": event.reason }))
        }
        KeyEvent::Halted(event) => ("key_quarantined", "high", json!({ "note": event.reason })),
        KeyEvent::Released(event) => {
            ("key_released", "medium", json!({ "proposal": event.proposal }))
        }
        _ => return None,
    };
    Some((kind, "keys", severity, cells))
}

fn signer(event: &SignerEvent) -> Option<Classified> {
    let (kind, severity, cells) = match event {
        SignerEvent::Enrolled(_) => return None,
        SignerEvent::Reached(_) => ("signer_connected", "info", json!({})),
        SignerEvent::Lost(lost) => {
            ("signer_unreachable", "medium", json!({ "reason": lost.reason }))
        }
        SignerEvent::Quarantined(event) => {
            ("signer_quarantined", "high", json!({ "note": event.reason }))
        }
        SignerEvent::Released(event) => {
            ("signer_released", "medium", json!({ "proposal": event.proposal }))
        }
        SignerEvent::OfflineSessionCompleted(session) => {
            ("offline_session", "info", json!({ "details": { "seal": session.seal } }))
        }
    };
    Some((kind, "keys", severity, cells))
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the other events are a transfer's progress")]
fn transfer(event: &TransferEvent) -> Option<Classified> {
    let blocked = |code, reason| match code {
        ErrorCode::DestinationListed => ("sanctions_match", "sanctions", "high", json!({})),
        _ => ("withdrawal_blocked", "policy", "info", json!({ "reason": reason })),
    };
    Some(match event {
        TransferEvent::Blocked(event) => blocked(event.code, &event.reason),
        TransferEvent::Refused(event) => blocked(event.code, &event.reason),
        TransferEvent::AttemptRefused(refused) => {
            let actor = format!("signer:{}", refused.signer);
            ("signer_refused", "keys", "high", json!({ "reason": refused.reason, "actor": actor }))
        }
        TransferEvent::Stopped(stopped) => {
            ("withdrawal_stopped", "freezes", "medium", json!({ "note": stopped.reason }))
        }
        _ => return None,
    })
}

/// Returns a match for each deposit that is held for a listed source address as of this event. No event
/// records that, because every reader derives it.
fn deposit_matches(
    rows: &Rows<'_>,
    logged: &LoggedEvent<'_>,
) -> Result<Vec<Classified>, ApplyError> {
    use GovernanceEvent::{PolicyChanged, PolicyTightened};
    let candidates = match (logged.stream, logged.event) {
        (Stream::Deposit(id), Event::Deposit(DepositEvent::QueuedForScreening(_))) => {
            vec![id.to_string()]
        }
        (_, Event::List(ListEvent::ListRead(read))) if !read.added.is_empty() => {
            unmatched_deposits(rows)?
        }
        (_, Event::Governance(PolicyChanged(_) | PolicyTightened(_))) => unmatched_deposits(rows)?,
        _ => Vec::new(),
    };
    let mut matches = Vec::new();
    for id in candidates {
        let deposit = rows.for_projection(&DEPOSITS).get(&[&id])?;
        for source in deposit.texts("source_addresses") {
            let source = source.parse().map_err(|error| ApplyError::Misfit(format!("{error}")))?;
            if is_listed(rows, &source)? {
                let stream = format!("deposit-{id}");
                matches.push(("sanctions_match", "sanctions", "high", json!({ "stream": stream })));
                break;
            }
        }
    }
    Ok(matches)
}

/// Returns the IDs of the deposits that await screening and have no match yet.
fn unmatched_deposits(rows: &Rows<'_>) -> Result<Vec<String>, ApplyError> {
    let sql = "SELECT deposit FROM deposits WHERE state = 'pending_screening' AND 'deposit-' || deposit
               NOT IN (SELECT stream FROM security_events WHERE kind = 'sanctions_match') ORDER BY row";
    Ok(rows.db().prepare_cached(sql)?.query_map([], |row| row.get(0))?.collect::<Result<_, _>>()?)
}

/// The log has only the verdict. What matched, and on which list, stays on the compliance server.
fn screening(result: &ScreeningResult) -> Option<Classified> {
    let proposal = match &result.author {
        ScreeningAuthor::Server { .. } => None,
        ScreeningAuthor::Officers { proposal } => Some(proposal),
    };
    let (kind, severity) = match result.verdict {
        // This may have been a sanctions match or a random sample, which the log doesn't reveal.
        ScreeningVerdict::Clear if proposal.is_some() => ("hold_released", "high"),
        ScreeningVerdict::Refuse => ("screening_refused", "medium"),
        ScreeningVerdict::Clear | ScreeningVerdict::Waiting(_) => return None,
    };
    let stream = match &result.about {
        ScreeningSubject::Transfer(id) => Stream::Transfer(*id),
        ScreeningSubject::Deposit(id) => Stream::Deposit(*id),
        ScreeningSubject::Address { .. } => Stream::Clients,
    };
    let cells = json!({ "proposal": proposal, "stream": stream.to_string() });
    Some((kind, "sanctions", severity, cells))
}

fn freeze(rows: &Rows<'_>, event: &FreezeEvent) -> Result<Classified, ApplyError> {
    let set = |kind, set: &Set| {
        let details = json!({ "scope": set.scope, "covers": set.scope.to_string() });
        let actor = format!("user:{}", set.user);
        // No user wrote the reason of a rollback's freeze.
        let note = (set.user != UserId::SERVER).then_some(&set.reason);
        (kind, "freezes", "high", json!({ "note": note, "details": details, "actor": actor }))
    };
    Ok(match event {
        FreezeEvent::Set(event) => set("freeze_set", event),
        FreezeEvent::HaltRecorded(recorded) => set("emergency_halt", &recorded.to_freeze()),
        FreezeEvent::Lifted(lifted) => {
            let freeze = rows.for_projection(&FREEZES).get(&[&lifted.freeze])?;
            let details = json!({ "scope": freeze.get("scope"), "covers": freeze.get("covers") });
            let cells = json!({ "proposal": lifted.proposal, "details": details });
            ("freeze_lifted", "freezes", "medium", cells)
        }
    })
}
