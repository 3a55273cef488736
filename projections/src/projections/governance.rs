//! The governance configuration at genesis, the current protocol version, and the builds that
//! signers may currently run.

use crate::{ApplyError, GovernanceRow, LoggedEvent, Rows, cells};
use strongroom_domain::{
    Event,
    governance::{GovernanceEvent, UserChange},
};

pub(super) fn apply(
    rows: &Rows<'_, GovernanceRow>,
    logged: &LoggedEvent<'_>,
) -> Result<(), ApplyError> {
    if let Event::Governance(GovernanceEvent::UsersChanged(changed)) = logged.event
        && let UserChange::ChangeBuilds { builds } = &changed.change
    {
        // The table has a single row, and this event doesn't contain its key.
        rows.db()
            .execute("UPDATE governance SET builds = ?", [serde_json::json!(builds).to_string()])?;
    }
    if let Event::Governance(GovernanceEvent::UsersChanged(changed)) = logged.event
        && let UserChange::ChangeProtocolVersion { protocol_version } = changed.change
    {
        rows.db().execute("UPDATE governance SET protocol_version = ?", [protocol_version])?;
    }
    let Event::Governance(GovernanceEvent::Initialized(initialized)) = logged.event else {
        return Ok(());
    };
    rows.insert(cells!(GovernanceRow {
        genesis: logged.head.leaf,
        initialized_at: logged.time,
        governance: (*initialized.governance).clone(),
        builds: [].into(),
        protocol_version: initialized.governance.protocol_version
    }))
}
