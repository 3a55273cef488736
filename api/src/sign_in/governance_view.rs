//! Reads users and service accounts in the governance configuration, for each request again. So a change of the governance configuration counts from the next
//! request on.

use std::{collections::BTreeSet, sync::Arc};

use strongroom_domain::{
    Digest, Refusal, State, Timestamp, UserId,
    governance::{Role, ServiceAccount},
};

use crate::caller::Caller;

/// What suspensions mean for one credential of a user.
#[derive(Clone, Copy, Default)]
pub(super) struct Standing {
    pub(super) is_suspended: bool,
    /// Whether the credential is from before the suspension that is in force.
    pub(super) predates_suspension: bool,
    /// Whether it is from before the end of an earlier suspension.
    pub(super) is_revoked: bool,
}

impl Standing {
    pub(super) fn apply(self, caller: Caller) -> Caller {
        if self.is_suspended { caller.suspended() } else { caller }
    }
}

/// Calls a function once, with the newest state of the log. It returns nothing, because a trait object can't be
/// generic: [`GovernanceView::read`] gets the result from the function.
type ReadState = dyn Fn(&mut dyn FnMut(&State)) + Send + Sync;

#[derive(Clone)]
pub struct GovernanceView(Arc<ReadState>);

impl GovernanceView {
    pub fn new(read_state: impl Fn(&mut dyn FnMut(&State)) + Send + Sync + 'static) -> Self {
        Self(Arc::new(read_state))
    }

    fn read<T>(&self, query: impl FnOnce(&State) -> Option<T>) -> Option<T> {
        let mut query = Some(query);
        let mut result = None;
        (self.0)(&mut |state| result = query.take().and_then(|query| query(state)));
        result
    }

    pub fn users(&self) -> Vec<UserId> {
        let users = |state: &State| {
            let users = &state.governance.in_force().ok()?.users;
            Some(users.keys().copied().collect())
        };
        self.read(users).unwrap_or_default()
    }

    /// `None`: the governance configuration doesn't contain this user.
    pub fn roles(&self, user: UserId) -> Option<BTreeSet<Role>> {
        self.read(|state| Some(state.governance.in_force().ok()?.users.get(&user)?.roles.clone()))
    }

    /// Keeps an attacker from adding credentials that would outlast the user's suspension.
    pub(super) fn check_not_suspended(&self, user: UserId) -> Result<(), Refusal> {
        let check = |state: &State| Some(state.governance.in_force().ok()?.suspensions.check(user));
        self.read(check).unwrap_or(Ok(()))
    }

    /// Returns the standing of a credential that `user` got at `issued_at`.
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

    /// Each user's newest invitation.
    pub fn invitations(&self) -> Vec<(UserId, Digest)> {
        let invitations = |state: &State| {
            let users = state.governance.in_force().ok()?.users.values();
            Some(users.filter_map(|user| Some((user.id, user.invitation?))).collect())
        };
        self.read(invitations).unwrap_or_default()
    }

    /// Returns the invited user. Callers hash what they received, so the time that this takes says
    /// nothing about other invitations.
    pub fn invited(&self, hash: &Digest) -> Option<UserId> {
        self.read(|state| {
            let users = &state.governance.in_force().ok()?.users;
            let invited = users.values().find(|user| user.invitation.as_ref() == Some(hash));
            invited.map(|user| user.id)
        })
    }

    /// `None`: the governance configuration doesn't contain this service account.
    pub fn service_account(&self, id: UserId) -> Option<ServiceAccount> {
        self.read(|state| state.governance.in_force().ok()?.service_accounts.get(&id).cloned())
    }
}
