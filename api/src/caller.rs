//! The sender of a request. `sign_in` creates a caller for each request, with the roles that the governance configuration gives now.

use std::collections::BTreeSet;

use strongroom_domain::{ClientId, Timestamp, UserId, governance::Role};

use strongroom_credentials::ApiTokenId;

/// Before an important request, users prove again who they are (step-up). The proof counts for so many
/// seconds.
pub const STEP_UP_S: u64 = 5 * 60;

/// The user or service account that sent a request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Caller {
    pub user: UserId,
    /// Roles that both the governance configuration and the credential give. Empty while the user
    /// is suspended, so that every check of a role fails closed.
    pub roles: BTreeSet<Role>,
    /// For a suspended user, the roles that they would have. They count only for recovery proposals.
    pub suspended_roles: Option<BTreeSet<Role>>,
    /// The only clients whose data the caller may use. `None`: all.
    pub clients: Option<BTreeSet<ClientId>>,
    pub via: Credential,
    /// The time at which the request arrived.
    pub at: Timestamp,
}

/// The credential that a caller used.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Credential {
    Session {
        /// When the user last proved who they are, from the IP address that they use now.
        stepped_up_at: Option<Timestamp>,
    },
    /// The session of a user who signed in without a passkey. They can only read, and create a
    /// passkey.
    Guest,
    /// A user's API token.
    Token(ApiTokenId),
    /// A request that a service account signed.
    ServiceAccount {
        /// The only operations that the service account may use. Empty: all that its roles allow.
        scopes: BTreeSet<String>,
    },
}

impl Credential {
    /// The credential's name in refusals and in the API.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Session { .. } | Self::Guest => "session",
            Self::Token(_) => "token",
            Self::ServiceAccount { .. } => "service_account",
        }
    }
}

impl Caller {
    /// Returns the caller as a suspension leaves them.
    #[must_use]
    pub fn suspended(self) -> Self {
        Self { roles: BTreeSet::new(), suspended_roles: Some(self.roles), ..self }
    }

    /// Returns whether a user has proved within the last [`STEP_UP_S`] seconds who they are.
    pub fn stepped_up(&self) -> bool {
        match &self.via {
            Credential::Session { stepped_up_at } => {
                stepped_up_at.is_some_and(|at| self.at < at.plus_seconds(STEP_UP_S))
            }
            Credential::Guest | Credential::Token(_) | Credential::ServiceAccount { .. } => false,
        }
    }
}
