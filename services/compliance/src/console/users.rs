//! The names of the institution's users. The log has none, so they come from the custody server,
//! unverified.

use std::collections::BTreeSet;

use strongroom_api::names::UserNames;
use strongroom_api_types::responses::{UserView, Users};
use strongroom_console::format::user;
use strongroom_domain::{State, UserId, governance::Role};

use super::Officer;

/// Names users for one reader.
pub(super) struct UserDirectory {
    names: UserNames,
    reader: UserId,
}

impl UserDirectory {
    /// Returns a user's name, or the end of their ID if they have none. The reader is marked,
    /// because the custody server could give another user their name.
    pub(super) fn name(&self, id: UserId) -> String {
        let name = self.known_name(id).unwrap_or_else(|| user(&id.to_string(), ""));
        if id == self.reader { format!("{name} (you)") } else { name }
    }

    /// Returns the name that the custody server has for a user.
    pub(super) fn known_name(&self, id: UserId) -> Option<String> {
        self.names.get(&id).map(ToString::to_string)
    }

    pub(super) fn list(&self, users: &BTreeSet<UserId>) -> String {
        users.iter().map(|id| self.name(*id)).collect::<Vec<_>>().join(", ")
    }
}

impl Officer {
    /// Fetches the users' names. There are none while the custody server is unavailable.
    pub(super) async fn users(&self) -> UserDirectory {
        let report = self.site.report::<Users>("/api/v1/users").await;
        let users = report.into_iter().flat_map(|report| report.users);
        let named = |user: UserView| Some((user.user, user.name?.try_into().ok()?));
        UserDirectory { names: users.filter_map(named).collect(), reader: self.user }
    }
}

/// Returns the users who may sign in to this console.
pub(super) fn compliance_officers(state: &State) -> BTreeSet<UserId> {
    let governance = state.governance.in_force().into_iter();
    let users = governance.flat_map(|governance| governance.users.values());
    users.filter(|user| user.roles.contains(&Role::Compliance)).map(|user| user.id).collect()
}
