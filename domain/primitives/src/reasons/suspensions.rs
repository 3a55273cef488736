//! Refusals about suspended users.

use crate::{SuspensionId, UserId};

crate::define_reasons! {
    user_suspended(user: UserId) =
        "{user} is suspended, and can only propose and vote on reinstatements and on the removal \
         of the suspending officer",
        next "Ask a quorum to reinstate them";
    user_already_suspended(user: UserId) =
        "{user} is already suspended";
    suspension_id_taken() =
        "this ID belongs to another suspension";
    suspension_not_in_force(suspension: SuspensionId) =
        "suspension {suspension} does not exist or has already been lifted";
    reinstatement_empty() =
        "a reinstatement must name at least one suspension";
    recovery_proposal_limit_reached(user: UserId, limit: usize) =
        "{user} already has {limit} open recovery proposals",
        next "Vote on one of those instead";
}
