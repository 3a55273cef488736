//! The few events in the log that a security officer reviews, classified for the security monitor.

use super::{daily_screenings, lists::is_listed};
use crate::{
    ApplyError, Cells, DepositRow, FreezeRow, GovernanceRow, LoggedEvent, ProposalRow, Rows,
    ScreenedItem, ScreeningOutcome, SecurityCategory as Category, SecurityDetails,
    SecurityEventKind as Kind, SecurityEventRow, SecuritySeverity as Severity, cells,
};
use std::collections::BTreeSet;
use strongroom_domain::{
    ErrorCode, Event, Reason, Stream, UserId,
    deposit::DepositEvent,
    freeze::{FreezeEvent, FreezeScope, Set},
    governance::{GovernanceEvent, Role, SignerChange, UserChange},
    key::KeyEvent,
    policy::Label,
    reconciliation::ReconciliationEvent,
    sanctions_lists::ListEvent,
    screening::{
        ScreeningAuthor, ScreeningEvent, ScreeningResult, ScreeningSubject, ScreeningVerdict,
    },
    signer::SignerEvent,
    transfer::TransferEvent,
};

/// An event's kind, category and severity, and its other cells.
type Classified = (Kind, Category, Severity, Cells<SecurityEventRow>);

pub(super) fn apply(
    rows: &Rows<'_, SecurityEventRow>,
    logged: &LoggedEvent<'_>,
) -> Result<(), ApplyError> {
    let mut events = classify(rows, logged)?.into_iter().chain(deposit_matches(rows, logged)?);
    events.try_for_each(|event| insert(rows, logged, event))
}

fn insert(
    rows: &Rows<'_, SecurityEventRow>,
    logged: &LoggedEvent<'_>,
    (kind, category, severity, cells): Classified,
) -> Result<(), ApplyError> {
    let mut actor = logged.actor.to_owned();
    if let Some(proposal) = cells.get(SecurityEventRow::proposal)?
        && let Some(proposal) = rows.table::<ProposalRow>().find(&[&proposal])?
    {
        actor = format!("user:{}", proposal.get(ProposalRow::initiator)?);
    }
    let row = cells!(SecurityEventRow {
        number: logged.number,
        time: logged.time,
        kind,
        category,
        severity,
        actor,
        stream: logged.stream.to_string()
    });
    rows.insert(row.and(cells))
}

#[expect(clippy::wildcard_enum_match_arm, reason = "most events are routine")]
fn classify(
    rows: &Rows<'_, SecurityEventRow>,
    logged: &LoggedEvent<'_>,
) -> Result<Option<Classified>, ApplyError> {
    Ok(match logged.event {
        Event::Governance(event) => governance(rows, event)?,
        Event::Key(event) => key(event),
        Event::Signer(event) => signer(event),
        Event::Transfer(event) => transfer(event),
        Event::Screening(ScreeningEvent::ScreeningResult(result)) => screening(result),
        Event::Freeze(event) => Some(freeze(rows, event)?),
        Event::Reconciliation(ReconciliationEvent::DiscrepancyFound(found)) => {
            let details = SecurityDetails {
                discrepancy: Some(found.discrepancy),
                kind: Some(found.kind.clone()),
                ..SecurityDetails::default()
            };
            Some((
                Kind::DiscrepancyFound,
                Category::Reconciliation,
                Severity::High,
                cells!(SecurityEventRow { details: Some(details) }),
            ))
        }
        Event::Reconciliation(ReconciliationEvent::DiscrepancyResolved(resolved)) => {
            let details = SecurityDetails {
                discrepancy: Some(resolved.discrepancy),
                ..SecurityDetails::default()
            };
            let cells = cells!(SecurityEventRow {
                note: Some(resolved.reason.clone()),
                details: Some(details)
            });
            Some((Kind::DiscrepancyResolved, Category::Reconciliation, Severity::Medium, cells))
        }
        _ => None,
    })
}

fn governance(
    rows: &Rows<'_, SecurityEventRow>,
    event: &GovernanceEvent,
) -> Result<Option<Classified>, ApplyError> {
    Ok(Some(match event {
        GovernanceEvent::Initialized(_) => return Ok(None),
        GovernanceEvent::UsersChanged(changed) => {
            let user = changed.change.user();
            let granted = rights(rows, &changed.change)?;
            // The other changes concern the quorums, witnesses and keys that protect everything else.
            let is_routine =
                user.is_some() || matches!(changed.change, UserChange::RenewServiceAccounts { .. });
            let severity = if is_routine { Severity::Medium } else { Severity::High };
            let cells = cells!(SecurityEventRow {
                user,
                proposal: Some(changed.proposal),
                details: granted
            });
            (user_change_kind(&changed.change), Category::Access, severity, cells)
        }
        GovernanceEvent::UserSuspended(suspended) => {
            let cells = cells!(SecurityEventRow {
                user: Some(suspended.user),
                note: Some(suspended.reason.clone())
            });
            (Kind::UserSuspended, Category::Access, Severity::High, cells)
        }
        GovernanceEvent::UserReinstated(reinstated) => {
            let cells = cells!(SecurityEventRow {
                user: Some(reinstated.user),
                proposal: Some(reinstated.proposal)
            });
            (Kind::UserReinstated, Category::Access, Severity::Medium, cells)
        }
        GovernanceEvent::PolicyChanged(changed) => {
            let details = SecurityDetails {
                version: Some(changed.policy.version),
                ..SecurityDetails::default()
            };
            let cells = cells!(SecurityEventRow {
                proposal: Some(changed.proposal),
                details: Some(details)
            });
            (Kind::PolicyChanged, Category::Policy, Severity::Medium, cells)
        }
        GovernanceEvent::PolicyTightened(tightened) => {
            let details = SecurityDetails {
                version: Some(tightened.policy.version),
                ..SecurityDetails::default()
            };
            (
                Kind::PolicyTightened,
                Category::Policy,
                Severity::Medium,
                cells!(SecurityEventRow { details: Some(details) }),
            )
        }
        GovernanceEvent::SignersChanged(changed) => {
            let (kind, signer) = match &changed.change {
                SignerChange::Enroll(signer) => (Kind::SignerEnrolled, signer.id),
                SignerChange::Retire { signer } => (Kind::SignerRetired, *signer),
            };
            let stream = Stream::Signer(signer).to_string();
            (
                kind,
                Category::Keys,
                Severity::Medium,
                cells!(SecurityEventRow { proposal: Some(changed.proposal), stream }),
            )
        }
        GovernanceEvent::LogRolledBack(_) => {
            (Kind::LogRolledBack, Category::Access, Severity::High, Cells::default())
        }
    }))
}

const fn user_change_kind(change: &UserChange) -> Kind {
    match change {
        UserChange::Enroll(_) => Kind::Enroll,
        UserChange::Remove { .. } => Kind::Remove,
        UserChange::ChangeRights { .. } => Kind::ChangeRights,
        UserChange::AddKey { .. } => Kind::AddKey,
        UserChange::RemoveKey { .. } => Kind::RemoveKey,
        UserChange::Invite { .. } => Kind::Invite,
        UserChange::EnrollServiceAccount(_) => Kind::EnrollServiceAccount,
        UserChange::RemoveServiceAccount { .. } => Kind::RemoveServiceAccount,
        UserChange::RenewServiceAccounts { .. } => Kind::RenewServiceAccounts,
        UserChange::ChangeQuorums(_) => Kind::ChangeQuorums,
        UserChange::ChangeWitnesses(_) => Kind::ChangeWitnesses,
        UserChange::ChangeBuilds { .. } => Kind::ChangeBuilds,
        UserChange::ChangeApprovalOrigins { .. } => Kind::ChangeApprovalOrigins,
        UserChange::ChangeLogKeys { .. } => Kind::ChangeLogKeys,
        UserChange::ChangeProtocolVersion { .. } => Kind::ChangeProtocolVersion,
    }
}

/// Returns the rights that a change grants and those that it replaces, or `None` if it grants none.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other changes name no roles")]
fn rights(
    rows: &Rows<'_, SecurityEventRow>,
    change: &UserChange,
) -> Result<Option<SecurityDetails>, ApplyError> {
    Ok(match change {
        UserChange::Enroll(user) => Some(granted(&user.roles, Some(&user.groups))),
        UserChange::ChangeRights { user, roles, groups } => {
            let previous = last_rights(rows, *user)?.unwrap_or_default();
            Some(SecurityDetails {
                previous_roles: previous.roles,
                previous_groups: previous.groups,
                ..granted(roles, Some(groups))
            })
        }
        UserChange::EnrollServiceAccount(account) => Some(granted(&account.roles, None)),
        _ => None,
    })
}

fn granted(roles: &BTreeSet<Role>, groups: Option<&BTreeSet<Label>>) -> SecurityDetails {
    SecurityDetails {
        roles: Some(roles.clone()),
        groups: groups.cloned(),
        ..SecurityDetails::default()
    }
}

/// Returns the `roles` and `groups` that a user was last granted, by a quorum or at genesis.
fn last_rights(
    rows: &Rows<'_, SecurityEventRow>,
    user: UserId,
) -> Result<Option<SecurityDetails>, ApplyError> {
    let sql = "SELECT row FROM security_events
               WHERE category = 'access' AND user = ? AND +kind IN (?, ?)
               ORDER BY row DESC LIMIT 1";
    let user_id = user.to_string();
    let parameters = [user_id.as_str(), Kind::Enroll.name(), Kind::ChangeRights.name()];
    if let Some(event) = rows.query(sql, parameters)? {
        return Ok(event.get(SecurityEventRow::details)?);
    }
    let Some(genesis) = rows.table().query("SELECT row FROM governance", [])? else {
        return Ok(None);
    };
    let users = genesis.get(GovernanceRow::governance)?.users;
    let initial = users.iter().find(|initial| initial.id == user);
    Ok(initial.map(|initial| granted(&initial.roles, Some(&initial.groups))))
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the other events are a ceremony's steps")]
fn key(event: &KeyEvent) -> Option<Classified> {
    let (kind, severity, cells) = match event {
        KeyEvent::Activated(_) => (Kind::KeyGenerated, Severity::Info, Cells::default()),
        KeyEvent::EpochAdvanced(_) => (Kind::KeySharesChanged, Severity::Medium, Cells::default()),
        KeyEvent::Retired(_) => (Kind::KeyRetired, Severity::Info, Cells::default()),
        KeyEvent::Quarantined(event) => (
            Kind::KeyQuarantined,
            Severity::High,
            cells!(SecurityEventRow { reason: Some(event.reason.clone()) }),
        ),
        KeyEvent::Halted(event) => (
            Kind::KeyQuarantined,
            Severity::High,
            cells!(SecurityEventRow { note: Some(event.reason.clone()) }),
        ),
        KeyEvent::Released(event) => (
            Kind::KeyReleased,
            Severity::Medium,
            cells!(SecurityEventRow { proposal: Some(event.proposal) }),
        ),
        _ => return None,
    };
    Some((kind, Category::Keys, severity, cells))
}

fn signer(event: &SignerEvent) -> Option<Classified> {
    let (kind, severity, cells) = match event {
        SignerEvent::Enrolled(_) => return None,
        SignerEvent::Reached(_) => (Kind::SignerConnected, Severity::Info, Cells::default()),
        SignerEvent::Lost(lost) => (
            Kind::SignerUnreachable,
            Severity::Medium,
            cells!(SecurityEventRow { reason: Some(lost.reason.clone()) }),
        ),
        SignerEvent::Quarantined(event) => (
            Kind::SignerQuarantined,
            Severity::High,
            cells!(SecurityEventRow { note: Some(event.reason.clone()) }),
        ),
        SignerEvent::Released(event) => (
            Kind::SignerReleased,
            Severity::Medium,
            cells!(SecurityEventRow { proposal: Some(event.proposal) }),
        ),
        SignerEvent::OfflineSessionCompleted(session) => {
            let details =
                SecurityDetails { seal: Some(session.seal.clone()), ..SecurityDetails::default() };
            (
                Kind::OfflineSession,
                Severity::Info,
                cells!(SecurityEventRow { details: Some(details) }),
            )
        }
    };
    Some((kind, Category::Keys, severity, cells))
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the other events are a transfer's progress")]
fn transfer(event: &TransferEvent) -> Option<Classified> {
    let blocked = |code, reason: &Reason| match code {
        ErrorCode::DestinationListed => {
            (Kind::SanctionsMatch, Category::Sanctions, Severity::High, Cells::default())
        }
        _ => (
            Kind::WithdrawalBlocked,
            Category::Policy,
            Severity::Info,
            cells!(SecurityEventRow { reason: Some(reason.clone()) }),
        ),
    };
    Some(match event {
        TransferEvent::Blocked(event) => blocked(event.code, &event.reason),
        TransferEvent::Refused(event) => blocked(event.code, &event.reason),
        TransferEvent::AttemptRefused(refused) => {
            let actor = format!("signer:{}", refused.signer);
            (
                Kind::SignerRefused,
                Category::Keys,
                Severity::High,
                cells!(SecurityEventRow { reason: Some(refused.reason.clone()), actor }),
            )
        }
        TransferEvent::Stopped(stopped) => (
            Kind::WithdrawalStopped,
            Category::Freezes,
            Severity::Medium,
            cells!(SecurityEventRow { note: Some(stopped.reason.clone()) }),
        ),
        _ => return None,
    })
}

/// Returns a `sanctions_match` for each deposit that this event causes to be held, because one of
/// its source addresses is on a sanctions list. The log has no event for such a hold: every reader
/// derives it.
fn deposit_matches(
    rows: &Rows<'_, SecurityEventRow>,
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
        let deposit = rows.table::<DepositRow>().get(&[&id])?;
        for source in deposit.get(DepositRow::source_addresses)?.into_iter().flatten() {
            if is_listed(rows, &source)? {
                daily_screenings::count(
                    &rows.table(),
                    logged,
                    ScreenedItem::Deposit,
                    ScreeningOutcome::Held,
                )?;
                let stream = format!("deposit-{id}");
                matches.push((
                    Kind::SanctionsMatch,
                    Category::Sanctions,
                    Severity::High,
                    cells!(SecurityEventRow { stream }),
                ));
                break;
            }
        }
    }
    Ok(matches)
}

/// Returns the IDs of the deposits that await screening and have no match yet.
fn unmatched_deposits(rows: &Rows<'_, SecurityEventRow>) -> Result<Vec<String>, ApplyError> {
    let sql =
        "SELECT deposit FROM deposits WHERE state = 'pending_screening' AND 'deposit-' || deposit
               NOT IN (SELECT stream FROM security_events WHERE kind = ?) ORDER BY row";
    let mut statement = rows.db().prepare_cached(sql)?;
    let ids = statement.query_map([Kind::SanctionsMatch.name()], |row| row.get(0))?;
    Ok(ids.collect::<Result<_, _>>()?)
}

/// The log has only the verdict. What matched, and on which list, stays on the compliance server.
fn screening(result: &ScreeningResult) -> Option<Classified> {
    let proposal = match &result.author {
        ScreeningAuthor::Server { .. } => None,
        ScreeningAuthor::Officers { proposal } => Some(*proposal),
    };
    let (kind, severity) = match result.verdict {
        // This may have been a sanctions match or a random sample, which the log doesn't reveal.
        ScreeningVerdict::Clear if proposal.is_some() => (Kind::HoldReleased, Severity::High),
        ScreeningVerdict::Refuse => (Kind::ScreeningRefused, Severity::Medium),
        ScreeningVerdict::Clear | ScreeningVerdict::Waiting(_) => return None,
    };
    let stream = match &result.about {
        ScreeningSubject::Transfer(id) => Stream::Transfer(*id),
        ScreeningSubject::Deposit(id) => Stream::Deposit(*id),
        ScreeningSubject::Address { .. } => Stream::Clients,
    };
    let cells = cells!(SecurityEventRow { proposal, stream: stream.to_string() });
    Some((kind, Category::Sanctions, severity, cells))
}

fn freeze(
    rows: &Rows<'_, SecurityEventRow>,
    event: &FreezeEvent,
) -> Result<Classified, ApplyError> {
    let frozen = |scope: FreezeScope| SecurityDetails {
        covers: Some(scope.to_string()),
        scope: Some(scope),
        ..SecurityDetails::default()
    };
    let set = |kind, set: &Set| {
        let details = frozen(set.scope.clone());
        let actor = format!("user:{}", set.user);
        // No user wrote the reason of a rollback's freeze.
        let note = (set.user != UserId::SERVER).then(|| set.reason.clone());
        (
            kind,
            Category::Freezes,
            Severity::High,
            cells!(SecurityEventRow { note, details: Some(details), actor }),
        )
    };
    Ok(match event {
        FreezeEvent::Set(event) => set(Kind::FreezeSet, event),
        FreezeEvent::HaltRecorded(recorded) => set(Kind::EmergencyHalt, &recorded.to_freeze()),
        FreezeEvent::Lifted(lifted) => {
            let freeze = rows.table::<FreezeRow>().get(&[&lifted.freeze])?;
            let details = frozen(freeze.get(FreezeRow::scope)?);
            let cells = cells!(SecurityEventRow {
                proposal: Some(lifted.proposal),
                details: Some(details)
            });
            (Kind::FreezeLifted, Category::Freezes, Severity::Medium, cells)
        }
    })
}
