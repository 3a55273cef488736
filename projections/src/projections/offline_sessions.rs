//! Signing sessions with air-gapped signers.

use crate::{ApplyError, LoggedEvent, Rows};
use serde_json::{Value, json};
use strongroom_domain::{
    Event, TransferId,
    protocol::{SignerRequest, SignerResponse},
    signer::{OfflineSessionCompleted, SignerEvent},
};

pub(super) fn apply(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
    let Event::Signer(SignerEvent::OfflineSessionCompleted(completed_session)) = logged.event
    else {
        return Ok(());
    };
    let previous_offline_session = rows.newest("signer", &completed_session.signer)?;
    let previous_seal =
        previous_offline_session.map(|offline_session| offline_session.get("seal").clone());
    rows.insert(json!({
        "signer": completed_session.signer, "number": completed_session.number, "completed_at": completed_session.at,
        "recorded_at": logged.time, "custodians": completed_session.custodians,
        "log_position": completed_session.head.position, "seal": completed_session.seal,
        "seal_before": previous_seal.filter(|seal| *seal != json!(completed_session.seal)),
        "signed": signed(completed_session), "refused": refused(completed_session),
    }))
}

const fn transfer(request: &SignerRequest) -> Option<TransferId> {
    if let SignerRequest::SignAlone { transfer, .. } = request { Some(*transfer) } else { None }
}

fn signed(completed_session: &OfflineSessionCompleted) -> Vec<TransferId> {
    let signed = completed_session
        .responses
        .iter()
        .filter(|(_, response)| matches!(response, SignerResponse::Signatures { .. }));
    signed.filter_map(|(request, _)| transfer(request)).collect()
}

fn refused(completed_session: &OfflineSessionCompleted) -> Vec<Value> {
    let refused = completed_session.responses.iter().filter_map(|(request, response)| {
        let SignerResponse::Refused(refusal) = response else { return None };
        Some(json!({ "transaction": transfer(request)?, "reason": refusal.reason }))
    });
    refused.collect()
}
