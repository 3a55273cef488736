//! Looks up users and service accounts in the governance configuration. Nothing is cached, so a
//! governance change applies from the next request on.

use std::{collections::BTreeSet, sync::Arc};

use strongroom_domain::{
    Digest, Refusal, State, Timestamp, UserId,
    governance::{Role, ServiceAccount},
};

use crate::caller::Caller;

/// How suspensions affect one credential of a user.
#[derive(Clone, Copy, Default)]
pub(super) struct Standing {
    pub(super) is_suspended: bool,
    /// Whether the credential predates the current suspension.
    pub(super) predates_suspension: bool,
    /// Whether the credential was revoked when an earlier suspension ended.
    pub(super) is_revoked: bool,
}

impl Standing {
    /// Marks the caller as suspended, if their user is.
    pub(super) fn apply(self, caller: Caller) -> Caller {
        if self.is_suspended { caller.suspended() } else { caller }
    }
}

/// Calls a closure once with the current state. It returns nothing, because a trait object can't be
/// generic; [`GovernanceView::read`] captures the result instead.
type ReadState = dyn Fn(&mut dyn FnMut(&State)) + Send + Sync;

/// Read access to the users and service accounts of the governance configuration in force.
#[derive(Clone)]
pub struct GovernanceView(Arc<ReadState>);

impl GovernanceView {
    /// Creates a view. `read_state` must call its argument once, with the current state.
    pub fn new(read_state: impl Fn(&mut dyn FnMut(&State)) + Send + Sync + 'static) -> Self {
        Self(Arc::new(read_state))
    }

    fn read<T>(&self, query: impl FnOnce(&State) -> Option<T>) -> Option<T> {
        let mut query = Some(query);
        let mut result = None;
        (self.0)(&mut |state| result = query.take().and_then(|query| query(state)));
        result
    }

    /// Returns the IDs of all users. It is empty if no governance configuration is in force.
    pub fn users(&self) -> Vec<UserId> {
        let users = |state: &State| {
            let users = &state.governance.in_force().ok()?.users;
            Some(users.keys().copied().collect())
        };
        self.read(users).unwrap_or_default()
    }

    /// Returns a user's roles, or `None` if the governance configuration has no such user.
    pub fn roles(&self, user: UserId) -> Option<BTreeSet<Role>> {
        self.read(|state| Some(state.governance.in_force().ok()?.users.get(&user)?.roles.clone()))
    }

    /// Fails if the user is suspended. This keeps an attacker from adding credentials that would
    /// outlast the suspension.
    pub(super) fn check_not_suspended(&self, user: UserId) -> Result<(), Refusal> {
        let check = |state: &State| Some(state.governance.in_force().ok()?.suspensions.check(user));
        self.read(check).unwrap_or(Ok(()))
    }

    /// Returns the standing of a credential that was issued to `user` at `issued_at`.
    pub(super) fn standing(&self, user: UserId, issued_at: Timestamp) -> Standing {
        let standing = |state: &State| {
            let suspensions = &state.governance.in_force().ok()?.suspensions;
            let since = suspensions.get(user).map(|suspension| suspension.since);
            Some(Standing {
                is_suspended: since.is_some(),
                predates_suspension: since.is_some_and(|since| issued_at <= since),
                is_revoked: suspensions.revoked_until(user).is_some_and(|until| issued_at <= until),
            })
        };
        self.read(standing).unwrap_or_default()
    }

    /// Returns the hash of each user's latest invitation.
    pub fn invitations(&self) -> Vec<(UserId, Digest)> {
        let invitations = |state: &State| {
            let users = state.governance.in_force().ok()?.users.values();
            Some(users.filter_map(|user| Some((user.id, user.invitation?))).collect())
        };
        self.read(invitations).unwrap_or_default()
    }

    /// Returns the user whose invitation has this hash. Only hashes are compared, so the timing
    /// reveals nothing about other invitations.
    pub fn invited(&self, hash: &Digest) -> Option<UserId> {
        self.read(|state| {
            let users = &state.governance.in_force().ok()?.users;
            let invited = users.values().find(|user| user.invitation.as_ref() == Some(hash));
            invited.map(|user| user.id)
        })
    }

    /// Returns a service account, or `None` if the governance configuration has none with this ID.
    pub fn service_account(&self, id: UserId) -> Option<ServiceAccount> {
        self.read(|state| state.governance.in_force().ok()?.service_accounts.get(&id).cloned())
    }
}
