//! Protocol versions of the log.
//!
//! Signers and auditors re-run `decide` on every entry, so all of them must apply the same rules to it. A release with
//! new rules therefore uses them only after a quorum has approved the next protocol version. Protocol version 1 may still change in
//! place until release 1.0; after that, release N.0 introduces protocol version N. See `docs/develop/protocol-versions.md`.

use super::{ActiveGovernance, GovernanceEvent, UserChange};
use crate::{ErrorCode, Event, Refusal, Stream};

/// The newest protocol version that this program knows, with which it also initializes new logs. It knows all earlier ones.
pub const NEWEST_PROTOCOL_VERSION: u32 = 1;

/// A protocol version whose rules this program doesn't have.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "protocol version {0} of the log needs release {0}.0 or newer, and this program knows only protocol versions up to {NEWEST_PROTOCOL_VERSION}"
)]
pub struct UnknownProtocolVersion(pub u32);

impl From<UnknownProtocolVersion> for Refusal {
    fn from(error: UnknownProtocolVersion) -> Self {
        Self::new(ErrorCode::ProtocolVersion, error.to_string())
    }
}

/// Fails if these events begin a protocol version that this program doesn't know. A proposal for one passes, so that older
/// programs can be installed again until the quorum has approved it.
pub(crate) fn check_protocol_version_is_known(
    events: &[(Stream, Event)],
) -> Result<(), UnknownProtocolVersion> {
    match events.iter().filter_map(|(_, event)| protocol_version_begun_by(event)).max() {
        Some(protocol_version) if protocol_version > NEWEST_PROTOCOL_VERSION => {
            Err(UnknownProtocolVersion(protocol_version))
        }
        _ => Ok(()),
    }
}

fn protocol_version_begun_by(event: &Event) -> Option<u32> {
    if let Event::Governance(GovernanceEvent::Initialized(initialized)) = event {
        Some(initialized.governance.protocol_version)
    } else if let Event::Governance(GovernanceEvent::UsersChanged(changed)) = event
        && let UserChange::ChangeProtocolVersion { protocol_version } = changed.change
    {
        Some(protocol_version)
    } else {
        None
    }
}

impl ActiveGovernance {
    /// Protocol versions only go up, so that nobody can bring back a rule that had a fault.
    pub(super) fn change_protocol_version(&mut self, protocol_version: u32) -> Result<(), Refusal> {
        if protocol_version <= self.protocol_version {
            let reason = format!(
                "the log has protocol version {}, so name a later one",
                self.protocol_version
            );
            return Err(Refusal::new(ErrorCode::ProtocolVersion, reason));
        }
        self.protocol_version = protocol_version;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_release_is_named_after_its_newest_protocol_version() {
        // The 0.x versions lead up to 1.0, and share its protocol version.
        let major: u32 = env!("CARGO_PKG_VERSION_MAJOR").parse().unwrap();
        assert_eq!(major.max(1), NEWEST_PROTOCOL_VERSION);
    }
}
