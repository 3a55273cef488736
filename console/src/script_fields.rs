//! The API's fields that the console's scripts read or send by name.
//!
//! If this module fails to compile, rename the field in the script too. Types that are private to
//! another crate are pinned beside their definitions.

use strongroom_api::{
    application::{PasskeyToUse, PublishedProof, WebhookEndpoint},
    sign_in::{NewPasskeyQuestion, PasskeyQuestion, SsoRedirect},
};
use strongroom_api_types::{
    RenderedReason,
    objects::{Approval, Client, Wallet},
    pin_fields,
    requests::{
        BulkApprove, CastVote, Freezing, OpenProposal, RelayPasskey, SetContact, SetFreeze,
    },
    responses::{
        BulkApprovalResult, FreezeSet, LeftOutProposal, ListPage, Me, OfflineSessionRecorded,
        ProblemDocument,
    },
};
use strongroom_domain::{
    approval_key::{ApprovalKey, VoteEvidence},
    governance::{Enrollment, SignerChange, User, UserChange},
    reserves::{Remarked, Sealed, Total},
};

// tools/verify/check_reserves.html
pin_fields! {
    PublishedProof { receipts, policy, decimals }
    Remarked { epoch, remark, reason }
    Sealed { epoch, totals, root }
    Total { owed, held, frozen }
}

// server.js
pin_fields! {
    ProblemDocument { kind, title, detail, code }
}

// passkey.js
pin_fields! {
    ApprovalKey::WebAuthn { key, credential, rp_id, origin }
    PasskeyToUse { key, credential, rp_id, origin }
    VoteEvidence::Assertion { authenticator_data, client_data, signature }
}

// strongroom.js
pin_fields! {
    Approval { id, state, log_position }
    BulkApprovalResult { approved, quorums_reached, left_out }
    BulkApprove { proposals, key, evidence }
    CastVote { vote, key, evidence }
    Client { id, label }
    Enrollment { id, label, identity_key, running }
    FreezeSet { covers, position }
    Freezing::Client {}
    Freezing::Everything {}
    Freezing::Wallet {}
    LeftOutProposal { proposal, reason }
    ListPage<()> { data }
    Me { roles }
    NewPasskeyQuestion { ceremony, passkey }
    OfflineSessionRecorded { offline_session }
    OpenProposal { subject }
    PasskeyQuestion { ceremony, passkey }
    RelayPasskey { user, key, credential, rp_id, origin }
    RenderedReason { message }
    SetContact { name, email }
    SetFreeze { scope, reason }
    SignerChange::Enroll {}
    SsoRedirect { ceremony, url }
    User { id, roles, groups, approval_keys, invitation }
    UserChange::AddKey { user, key }
    UserChange::Enroll {}
    UserChange::Invite { user, invitation }
    Wallet { id, label }
    WebhookEndpoint { secret }
}
const _: () = assert!(matches!(UserChange::PROPOSAL_KIND.as_bytes(), b"users"));
