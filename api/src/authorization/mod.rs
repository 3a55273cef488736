//! Role-based access control (RBAC) for API operations. Roles are read from the governance
//! configuration on every request.
//!
//! These rules decide only who may submit a request. The policy, the quorum and freezes still apply
//! afterward, and signers enforce those. `docs/reference/permissions.md` has the resulting
//! permissions of each role.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use strongroom_domain::{ErrorCode, Refusal, governance::Role, reasons::user_suspended};

use crate::{
    caller::{Caller, Credential},
    failure::ApiError,
    op::Op,
    reasons,
};

/// Expands to the roles that may read custody data, plus any that are given.
macro_rules! readers_and {
    ($($role:expr),*) => {
        &[
            Role::Viewer,
            Role::Initiator,
            Role::Approver,
            Role::SecurityOfficer,
            Role::KeyCustodian,
            Role::Compliance,
            Role::Auditor,
            Role::Regulator,
            $($role),*
        ]
    };
}

/// The roles that may read custody data. Administrators are excluded: they operate the system, but
/// can't see funds.
pub const READERS: &[Role] = readers_and![];

/// The roles that may follow the log: the [`READERS`], observers, and mirrors that relay votes.
pub const LOG_READERS: &[Role] = readers_and![Role::Observer, Role::Relay];

/// The roles that may read the names of users. Observers are excluded, because third parties
/// operate them.
pub const NAME_READERS: &[Role] = readers_and![Role::Administrator];

/// The roles that may see alerts. Each alert is addressed to the role that can resolve it, and
/// regulators can resolve none.
pub const OPERATORS: &[Role] = &[
    Role::Viewer,
    Role::Initiator,
    Role::Approver,
    Role::SecurityOfficer,
    Role::KeyCustodian,
    Role::Compliance,
    Role::Auditor,
    Role::Administrator,
];

/// Roles whose write permissions can't be extended by another role. An administrator therefore
/// can't move funds, even if the governance configuration grants them a second role by mistake.
/// Read permissions still add up as usual.
const STRICT_ROLES: [Role; 2] = [Role::Administrator, Role::Regulator];

/// Returns the roles of a token that was granted `granted`, and whose owner now has `owners`.
///
/// A token that omits a strict role of its owner would escape that role's restriction, so it keeps
/// only `viewer`.
pub fn token_roles(granted: &BTreeSet<Role>, owners: &BTreeSet<Role>) -> BTreeSet<Role> {
    let escapes = STRICT_ROLES.iter().any(|role| owners.contains(role) && !granted.contains(role));
    let roles = granted.intersection(owners).copied();
    roles.filter(|role| !escapes || *role == Role::Viewer).collect()
}

/// Authorization settings.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct AuthorizationConfig {
    /// Whether API tokens may use the operations that require a step-up in a browser. Scripts can't
    /// step up, so disabling this excludes API tokens from those operations. Default: `true`.
    pub tokens_skip_step_up: bool,
    /// Whether unauthenticated callers may read log entries. This is copied from `[transparency]`,
    /// and can't be set here.
    #[serde(skip)]
    pub public_entries: bool,
    /// Whether unauthenticated callers may open the clients' proof-of-reserves page. This is copied
    /// from `[transparency]`, and can't be set here.
    #[serde(skip)]
    pub public_reserves: bool,
}

impl Default for AuthorizationConfig {
    fn default() -> Self {
        Self { tokens_skip_step_up: true, public_entries: false, public_reserves: false }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Who {
    Public,
    /// Any authenticated caller.
    Callers,
    /// Users with a browser session.
    Sessions,
    Roles(&'static [Role]),
    /// Any caller that may use at least one kind of the operation. Its kinds are the operations
    /// whose names have its name as a prefix.
    AnyKind,
}

/// How an operation is treated while the server is overloaded.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LoadShedding {
    /// The request is shed, and the caller must retry later.
    MayBeRefused,
    /// The request is shed only if this caller has exceeded its own limits. This is for the
    /// operations that users need to stop and approve transfers.
    BeforeOthers,
    /// The request is never shed. This is for operations that stop transfers, and for the health
    /// check, because restarting an overloaded server would only overload it again.
    NeverRefused,
}

/// Whether suspended users may use an operation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum SuspendedAccess {
    Denied,
    Allowed,
}

/// Who may use an operation, and under which conditions.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Permission {
    who: Who,
    changes: bool,
    needs_step_up: bool,
    concerns_one_client: bool,
    suspended: SuspendedAccess,
    /// The operation's priority under load.
    pub load: LoadShedding,
}

impl Permission {
    const fn new(who: Who) -> Self {
        Self {
            who,
            changes: false,
            needs_step_up: false,
            concerns_one_client: false,
            suspended: SuspendedAccess::Denied,
            load: LoadShedding::MayBeRefused,
        }
    }

    /// Creates a permission that requires no authentication.
    pub const fn public() -> Self {
        Self::new(Who::Public)
    }

    /// Creates a permission for any authenticated caller, including service accounts.
    pub const fn callers() -> Self {
        Self { concerns_one_client: true, ..Self::new(Who::Callers) }
    }

    /// Creates a permission for users with a browser session, who use it to manage their own
    /// sessions, passkeys and recovery codes.
    pub const fn sessions() -> Self {
        Self::new(Who::Sessions)
    }

    /// Creates the permission of a read-only operation, which requires one of `roles`.
    pub const fn reading(roles: &'static [Role]) -> Self {
        Self::new(Who::Roles(roles))
    }

    /// Creates the permission of a write operation, which requires one of `roles`. For an
    /// administrator or a regulator, that role itself must be listed.
    pub const fn changing(roles: &'static [Role]) -> Self {
        Self { changes: true, ..Self::new(Who::Roles(roles)) }
    }

    /// Creates the permission of a request whose kinds have separate permissions. The kind's
    /// permission must also be checked, once the body has been read.
    pub const fn any_kind() -> Self {
        Self { changes: true, ..Self::new(Who::AnyKind) }
    }

    /// Requires users to have stepped up within the last few minutes.
    #[must_use]
    pub const fn after_step_up(self) -> Self {
        Self { needs_step_up: true, ..self }
    }

    /// Admits callers that are restricted to specific clients. The operation must then read and
    /// change only those clients' data.
    #[must_use]
    pub const fn for_one_client(self) -> Self {
        Self { concerns_one_client: true, ..self }
    }

    /// Admits suspended users, who need the operation to vote on recovery proposals, such as their
    /// reinstatement.
    #[must_use]
    pub const fn while_suspended(self) -> Self {
        Self { suspended: SuspendedAccess::Allowed, ..self }
    }

    /// Sets the operation's priority under load.
    #[must_use]
    pub const fn under_load(self, load: LoadShedding) -> Self {
        Self { load, ..self }
    }

    fn admits_roles(&self, roles: &BTreeSet<Role>) -> bool {
        let Who::Roles(sufficient) = self.who else { return true };
        let is_sufficient = |role: &Role| sufficient.contains(role);
        let mut strict = STRICT_ROLES.iter().filter(|role| roles.contains(*role)).peekable();
        // Every strict role must allow the write, regardless of the caller's other roles.
        if self.changes && strict.peek().is_some() {
            return strict.all(is_sufficient);
        }
        roles.iter().any(is_sufficient)
    }
}

/// The permissions of all operations.
pub struct Authorization {
    settings: AuthorizationConfig,
    permissions: BTreeMap<Op, Permission>,
}

impl Authorization {
    /// Creates the table from each operation's permission. Any operation that isn't listed
    /// is denied.
    pub fn new(
        settings: AuthorizationConfig,
        permissions: impl IntoIterator<Item = (Op, Permission)>,
    ) -> Self {
        let mut permissions: BTreeMap<_, _> = permissions.into_iter().collect();
        if settings.public_entries {
            permissions.insert(Op::ReadEntryBundle, Permission::public());
        }
        if settings.public_reserves {
            permissions.insert(Op::ReadPublishedReserves, Permission::public());
        }
        Self { settings, permissions }
    }

    /// Returns whether an unauthenticated caller may use the operation.
    pub fn is_public(&self, operation: Op) -> bool {
        self.permissions.get(&operation).is_some_and(|permission| permission.who == Who::Public)
    }

    /// Returns whether the caller may use the operation now, without another step-up.
    pub fn permits(&self, caller: &Caller, operation: Op) -> bool {
        let Some(permission) = self.permissions.get(&operation) else { return false };
        if permission.who == Who::Public {
            return true;
        }
        if permission.who == Who::AnyKind {
            let prefix = format!("{operation}_");
            let mut kinds = self.permissions.keys().filter(|kind| kind.name().starts_with(&prefix));
            return kinds.any(|kind| self.permits(caller, *kind));
        }
        let in_session = matches!(caller.via, Credential::Session { .. } | Credential::Guest);
        let (may_act, is_in_scope) = match &caller.via {
            Credential::Session { .. } | Credential::Guest => (caller.stepped_up(), true),
            Credential::Token(_) => (self.settings.tokens_skip_step_up, true),
            Credential::ServiceAccount { scopes } => {
                (true, scopes.is_empty() || scopes.contains(operation.name()))
            }
        };
        // Guests are limited to what viewers may do, because viewers can't change anything.
        let is_guest = caller.via == Credential::Guest;
        (permission.who != Who::Sessions || in_session)
            && (caller.suspended_roles.is_none()
                || permission.suspended == SuspendedAccess::Allowed)
            && permission.admits_roles(caller.suspended_roles.as_ref().unwrap_or(&caller.roles))
            && (!is_guest || permission.admits_roles(&BTreeSet::from([Role::Viewer])))
            && is_in_scope
            && (may_act || !permission.needs_step_up)
            && (caller.clients.is_none() || permission.concerns_one_client)
    }

    /// Refuses the request if the caller may not use the operation. Fails with
    /// [`ApiError::StepUpNeeded`] if they could use it after a step-up.
    pub fn require(&self, caller: &Caller, operation: Op) -> Result<(), ApiError> {
        if self.permits(caller, operation) {
            return Ok(());
        }
        if self.permits(&after_step_up(caller), operation) {
            return Err(ApiError::StepUpNeeded);
        }
        if caller.suspended_roles.is_some() {
            return Err(Refusal::new(ErrorCode::UserSuspended, user_suspended(caller.user)).into());
        }
        let roles = self.sufficient_roles(caller, operation);
        let reason = if roles.is_empty() {
            reasons::operation_denied_for_credential(operation.name(), caller.via.name())
        } else {
            reasons::operation_requires_role(operation.name(), roles)
        };
        Err(Refusal::new(ErrorCode::RoleMissing, reason).into())
    }

    /// Returns the roles that would allow the caller to use the operation, after a step-up if
    /// necessary.
    fn sufficient_roles(&self, caller: &Caller, operation: Op) -> Vec<Role> {
        let stepped_up = after_step_up(caller);
        let is_sufficient = |role: &Role| {
            self.permits(&Caller { roles: [*role].into(), ..stepped_up.clone() }, operation)
        };
        Role::ALL.into_iter().filter(is_sufficient).collect()
    }

    /// Returns how the operation is treated while the server is overloaded.
    pub fn load(&self, operation: Op) -> LoadShedding {
        self.permissions
            .get(&operation)
            .map_or(LoadShedding::MayBeRefused, |permission| permission.load)
    }
}

/// Returns the caller as they would be after a step-up. API tokens and service accounts can't step
/// up, so they are unchanged.
fn after_step_up(caller: &Caller) -> Caller {
    let via = match &caller.via {
        Credential::Session { .. } | Credential::Guest => {
            Credential::Session { stepped_up_at: Some(caller.at) }
        }
        via @ (Credential::Token(_) | Credential::ServiceAccount { .. }) => via.clone(),
    };
    Caller { via, ..caller.clone() }
}

#[cfg(test)]
mod tests;
