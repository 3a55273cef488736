//! `/passkey`: the key with which an officer signs decisions. It works only at this server's address, and never leaves
//! the officer's device.

use askama::Template;
use axum::Json;
use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_api::{failure::Failure, rest::Problem};
use strongroom_console::frame::Page;
use strongroom_domain::{
    PersonId, approval_key::ApprovalKey, governance::PeopleChange, proposal::Subject,
};

use super::Officer;

#[derive(Template)]
#[template(path = "passkey.html")]
struct OfficerKeys {
    person: PersonId,
    count: usize,
    /// As JSON, so that a device doesn't create a second one.
    passkeys: String,
}

/// The officer's approval keys for this server's address, as the pages' script needs them.
pub(super) fn passkeys(officer: &Officer) -> Vec<Value> {
    let own_origin = officer.site.entrance.sign_in.site().origin();
    let keys = officer.site.custody.read(|state| {
        let person = state.governance.in_force().ok()?.people.get(&officer.person)?;
        Some(person.approval_keys.clone())
    });
    let for_script = |key: ApprovalKey| {
        let ApprovalKey::WebAuthn { key, credential, rp_id, origin } = key else { return None };
        let fields =
            json!({ "key": key, "credential": credential, "rp_id": rp_id, "origin": origin });
        (origin == own_origin).then_some(fields)
    };
    keys.into_iter().flatten().filter_map(for_script).collect()
}

pub(super) async fn page(officer: Officer) -> Page {
    let keys = passkeys(&officer);
    let page = OfficerKeys {
        person: officer.person,
        count: keys.len(),
        passkeys: Value::from(keys).to_string(),
    };
    officer.page("Your key", &page, "").narrow()
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct KeyProposal {
    subject: Subject,
}

/// Asks the quorum for people to agree to the officer's new key.
pub(super) async fn propose(
    officer: Officer,
    Json(KeyProposal { subject }): Json<KeyProposal>,
) -> Result<Json<Value>, Problem> {
    // Otherwise a stolen session would be enough to propose a thief's key.
    if !officer.has_stepped_up {
        return Err(Problem(Failure::StepUpNeeded));
    }
    let refused = || Failure::Malformed("propose a passkey of your own, for this site".to_owned());
    let Subject::People(PeopleChange::AddKey { person, key }) = subject else {
        return Err(refused().into());
    };
    let ApprovalKey::WebAuthn { key, credential, rp_id, origin } = key else {
        return Err(refused().into());
    };
    if person != officer.person || origin != officer.site.entrance.sign_in.site().origin() {
        return Err(refused().into());
    }
    let passkey = json!({
        "person": person, "key": key, "credential": credential, "rp_id": rp_id, "origin": origin,
    });
    officer.submit("/api/v1/officer-passkeys", &passkey).await
}
