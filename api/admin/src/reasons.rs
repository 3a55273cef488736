//! Why an admin command is refused. None of them is ever stored in the log.

use std::collections::BTreeSet;

use strongroom_domain::{UserId, governance::Role};

strongroom_domain::define_reasons! {
    api_token_owner_unknown(user: UserId) =
        "the governance configuration has no user or service account {user}";
    api_token_roles_exceed_owner(user: UserId, requested: &BTreeSet<Role>, held: &BTreeSet<Role>) =
        "an API token for {user} can't have the roles {requested}, because its owner only has \
         {held}";
    governance_replay_failed() = "the governance configuration could not be rebuilt from the log";
}
