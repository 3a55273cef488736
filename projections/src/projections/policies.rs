//! The current policy and all earlier versions.

use crate::{ApplyError, LoggedEvent, Rows};
use serde_json::{Value, json};
use strongroom_domain::{Event, governance::GovernanceEvent, policy::Policy};

pub(super) fn apply(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
    let Some((policy, proposal, officer)) = new_policy(logged.event) else { return Ok(()) };
    rows.insert(json!({
        "version": policy.version, "in_force_since": logged.time, "policy": policy,
        "proposal": proposal, "officer": officer,
    }))
}

/// Returns the policy that an event puts into force, with the values for the `proposal` and
/// `officer` columns.
pub(super) fn new_policy(event: &Event) -> Option<(&Policy, Value, Value)> {
    let Event::Governance(event) = event else { return None };
    match event {
        GovernanceEvent::Initialized(initialized) => {
            Some((&initialized.governance.policy, Value::Null, Value::Null))
        }
        GovernanceEvent::PolicyChanged(changed) => {
            Some((&changed.policy, json!(changed.proposal), Value::Null))
        }
        GovernanceEvent::PolicyTightened(tightened) => {
            Some((&tightened.policy, Value::Null, json!(tightened.user)))
        }
        GovernanceEvent::UsersChanged(_)
        | GovernanceEvent::UserSuspended(_)
        | GovernanceEvent::UserReinstated(_)
        | GovernanceEvent::SignersChanged(_)
        | GovernanceEvent::LogRolledBack(_) => None,
    }
}
