//! Reads users and service accounts in the governance configuration, for each request again. So a change of the governance configuration counts from the next
//! request on.

use std::{collections::BTreeSet, sync::Arc};

use strongroom_domain::{
    Digest, State, UserId,
    governance::{Role, ServiceAccount},
};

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
