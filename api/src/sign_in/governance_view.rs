//! Reads people and machines in the governance configuration, for each request again. So a change of the governance configuration counts from the next
//! request on.

use std::{collections::BTreeSet, sync::Arc};

use strongroom_domain::{
    Digest, PersonId, State,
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

    pub fn people(&self) -> Vec<PersonId> {
        let people = |state: &State| {
            let people = &state.governance.in_force().ok()?.people;
            Some(people.keys().copied().collect())
        };
        self.read(people).unwrap_or_default()
    }

    /// `None`: the governance configuration doesn't contain this person.
    pub fn roles(&self, person: PersonId) -> Option<BTreeSet<Role>> {
        self.read(|state| {
            Some(state.governance.in_force().ok()?.people.get(&person)?.roles.clone())
        })
    }

    /// Everybody's newest invitation.
    pub fn invitations(&self) -> Vec<(PersonId, Digest)> {
        let invitations = |state: &State| {
            let people = state.governance.in_force().ok()?.people.values();
            Some(people.filter_map(|person| Some((person.id, person.invitation?))).collect())
        };
        self.read(invitations).unwrap_or_default()
    }

    /// Returns the invited person. Callers hash what they received, so the time that this takes says
    /// nothing about other invitations.
    pub fn invited(&self, hash: &Digest) -> Option<PersonId> {
        self.read(|state| {
            let people = &state.governance.in_force().ok()?.people;
            let invited = people.values().find(|person| person.invitation.as_ref() == Some(hash));
            invited.map(|person| person.id)
        })
    }

    /// `None`: the governance configuration doesn't contain this machine.
    pub fn machine(&self, id: PersonId) -> Option<ServiceAccount> {
        self.read(|state| state.governance.in_force().ok()?.machines.get(&id).cloned())
    }
}
