//! Protocol versions of the log.
//!
//! Signers and auditors re-run `decide` on every entry, so all of them must apply the same rules to
//! it. A release with new rules therefore uses them only after a quorum has approved the next
//! protocol version. Version 1 may still change in place until release 1.0; after that, release N.0
//! introduces version N. See `docs/internals/protocol-versions.md`.

use super::ActiveGovernance;
use strongroom_primitives::{ErrorCode, Refusal, reasons};

/// The newest protocol version that this build supports, and the one that new logs start with. All
/// earlier versions are supported too.
pub const NEWEST_PROTOCOL_VERSION: u32 = 1;

/// The log requires a protocol version that this build does not support.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{}", reasons::protocol_version_unsupported(*.0, NEWEST_PROTOCOL_VERSION))]
pub struct UnknownProtocolVersion(pub u32);

impl From<UnknownProtocolVersion> for Refusal {
    fn from(error: UnknownProtocolVersion) -> Self {
        let reason = reasons::protocol_version_unsupported(error.0, NEWEST_PROTOCOL_VERSION);
        Self::new(ErrorCode::ProtocolVersion, reason)
    }
}

impl ActiveGovernance {
    /// Upgrades the protocol version. Downgrades are refused, so that an attacker can't reinstate a
    /// rule that had a bug.
    pub(super) fn change_protocol_version(&mut self, protocol_version: u32) -> Result<(), Refusal> {
        if protocol_version <= self.protocol_version {
            let reason = reasons::protocol_version_not_newer(self.protocol_version);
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
