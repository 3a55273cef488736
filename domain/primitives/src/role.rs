//! The roles of users and service accounts.

use crate::named_enum;

named_enum! {
    /// A set of permissions granted to a user or service account.
    pub enum Role {
        /// Has read-only access to everything about funds.
        Viewer = "viewer",
        /// Requests transfers, key ceremonies and changes.
        Initiator = "initiator",
        /// Votes on proposals whose quorum includes one of the user's groups.
        Approver = "approver",
        /// Can single-handedly freeze, halt, suspend, veto, tighten the policy and quarantine, but
        /// can't release anything.
        SecurityOfficer = "security_officer",
        /// Requests key ceremonies and takes part in them.
        KeyCustodian = "key_custodian",
        /// A compliance officer, who decides screening checks that need manual review and proposes
        /// policies. On a service account, marks a compliance server.
        Compliance = "compliance",
        /// Has read-only access to everything.
        Auditor = "auditor",
        /// Has read-only access to what a supervisory authority may see.
        Regulator = "regulator",
        /// Operates the system and has no control over funds. Combines only with viewer and
        /// auditor.
        Administrator = "administrator",
        /// Compares the log with its own chain nodes and attests the facts that match. Only for
        /// service accounts.
        Observer = "observer",
        /// A mirror (a read replica of the server) at which approvers vote. It follows the log, and
        /// relays their votes and new passkeys to the server. Only for service accounts, and
        /// combines only with viewer and auditor.
        Relay = "relay",
    }
}

impl Role {
    /// Returns the role's name for humans, such as `Security officer`.
    pub const fn title(self) -> &'static str {
        match self {
            Self::Viewer => "Viewer",
            Self::Initiator => "Initiator",
            Self::Approver => "Approver",
            Self::SecurityOfficer => "Security officer",
            Self::KeyCustodian => "Key custodian",
            Self::Compliance => "Compliance officer",
            Self::Auditor => "Auditor",
            Self::Regulator => "Regulator",
            Self::Administrator => "Administrator",
            Self::Observer => "Observer",
            Self::Relay => "Relay",
        }
    }
}
