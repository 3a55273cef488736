//! `/passkey`: the passkey with which a compliance officer signs decisions. It is bound to this
//! server's origin and never leaves the officer's device.

use askama::Template;
use axum::Json;
use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_api::{application::PasskeyToUse, failure::ApiError, rest::Problem};
use strongroom_api_types::requests::RelayPasskey;
use strongroom_console::frame::Page;
use strongroom_domain::{
    UserId, approval_key::ApprovalKey, governance::UserChange, proposal::Subject,
};

use super::Officer;

#[derive(Template)]
#[template(path = "passkey.html")]
struct OfficerKeys {
    user: UserId,
    count: usize,
    /// The existing passkeys as JSON, so that a device doesn't create a duplicate.
    passkeys: String,
}

/// Returns the officer's approval keys for this origin, in the format that the console's script
/// expects.
pub(super) fn passkeys(officer: &Officer) -> Vec<Value> {
    let own_origin = officer.site.sign_in_state.sign_in.site().origin();
    let keys = officer.site.custody.read(|state| {
        let user = state.governance.in_force().ok()?.users.get(&officer.user)?;
        Some(user.approval_keys.clone())
    });
    let for_script = |key: ApprovalKey| {
        let ApprovalKey::WebAuthn { key, credential, rp_id, origin } = key else { return None };
        (origin == own_origin).then(|| json!(PasskeyToUse { key, credential, rp_id, origin }))
    };
    keys.into_iter().flatten().filter_map(for_script).collect()
}

pub(super) async fn page(officer: Officer) -> Page {
    let keys = passkeys(&officer);
    let page = OfficerKeys {
        user: officer.user,
        count: keys.len(),
        passkeys: Value::from(keys).to_string(),
    };
    officer.page("Approval keys", &page, "").narrow()
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct KeyProposal {
    subject: Subject,
}

// The console's `strongroom.js` sends this field.
strongroom_api_types::pin_fields! { KeyProposal { subject } }

/// Proposes the officer's new passkey to the `users` quorum.
pub(super) async fn propose(
    officer: Officer,
    Json(KeyProposal { subject }): Json<KeyProposal>,
) -> Result<Json<Value>, Problem> {
    // Otherwise a stolen session would be enough to propose an attacker's key.
    if !officer.has_stepped_up {
        return Err(Problem(ApiError::StepUpNeeded));
    }
    let refused = || ApiError::Malformed("propose a passkey of your own, for this site".to_owned());
    let Subject::Users(UserChange::AddKey { user, key }) = subject else {
        return Err(refused().into());
    };
    let ApprovalKey::WebAuthn { key, credential, rp_id, origin } = key else {
        return Err(refused().into());
    };
    if user != officer.user || origin != officer.site.sign_in_state.sign_in.site().origin() {
        return Err(refused().into());
    }
    let passkey = json!(RelayPasskey { user, key, credential, rp_id, origin });
    officer.submit("/api/v1/approval-passkeys", &passkey).await
}
