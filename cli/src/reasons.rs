//! The reasons for refusals that the CLI raises locally, without contacting a server.

use strongroom_domain::{UserId, define_reasons};

define_reasons! {
    draft_lacks_approval_key(user: UserId) =
        "the draft doesn't contain this key as an approval key of user {user}",
        next "Check the user and the key in your configuration file";
    draft_not_signed(user: UserId) =
        "user {user} has signed another draft, or their signature file was altered",
        next "Unless you have created the draft again since then, find out who changed a file on its way. Then have them sign this draft";
}
