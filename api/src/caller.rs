//! The authenticated sender of a request. `sign_in` builds a [`Caller`] for every request, with the
//! roles that the governance configuration currently grants.

use std::collections::BTreeSet;

use strongroom_domain::{ClientId, Timestamp, UserId, governance::Role};

use strongroom_credentials::ApiTokenId;

/// How long a step-up (re-authentication with a passkey) remains valid, in seconds. Sensitive
/// operations require one.
pub const STEP_UP_S: u64 = 5 * 60;

/// The user or service account that sent a request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Caller {
    /// The ID of the user or service account.
    pub user: UserId,
    /// The roles granted by both the governance configuration and the credential. Empty while the
    /// user is suspended, so that every role check fails closed.
    pub roles: BTreeSet<Role>,
    /// For a suspended user, the roles that they would otherwise have. These apply only to
    /// *recovery proposals*: a reinstatement, or the removal or demotion of the officer who
    /// suspended them.
    pub suspended_roles: Option<BTreeSet<Role>>,
    /// The clients whose data the caller may access, or `None` for all clients.
    pub clients: Option<BTreeSet<ClientId>>,
    /// The credential that authenticated the request.
    pub via: Credential,
    /// The time at which the request arrived.
    pub at: Timestamp,
}

/// The credential with which a caller authenticated.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Credential {
    /// A browser session that was authenticated with a passkey.
    Session {
        /// When the user last authenticated with a passkey from their current IP address.
        stepped_up_at: Option<Timestamp>,
    },
    /// The session of a user who signed in with an invitation, a recovery code or single sign-on,
    /// and hasn't presented a passkey. It can only read data. The first two can register a passkey.
    Guest,
    /// A user's API token.
    Token(ApiTokenId),
    /// A request signed by a service account.
    ServiceAccount {
        /// The operations to which the service account is restricted. If empty, it may use all that
        /// its roles allow.
        scopes: BTreeSet<String>,
    },
}

impl Credential {
    /// Returns the name of this kind of credential, as shown in refusals and API responses.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Session { .. } | Self::Guest => "session",
            Self::Token(_) => "token",
            Self::ServiceAccount { .. } => "service_account",
        }
    }
}

impl Caller {
    /// Marks the caller as suspended, which moves their roles to [`Self::suspended_roles`].
    #[must_use]
    pub fn suspended(self) -> Self {
        Self { roles: BTreeSet::new(), suspended_roles: Some(self.roles), ..self }
    }

    /// Returns whether the caller is a user who has stepped up within the last [`STEP_UP_S`]
    /// seconds.
    pub fn stepped_up(&self) -> bool {
        match &self.via {
            Credential::Session { stepped_up_at } => {
                stepped_up_at.is_some_and(|at| self.at < at.plus_seconds(STEP_UP_S))
            }
            Credential::Guest | Credential::Token(_) | Credential::ServiceAccount { .. } => false,
        }
    }
}
