//! Signing sessions with air-gapped signers. In each, the custodians record the number (`seal`) on
//! the sealed bag with the signer's seed words. A changed number shows that the bag was opened.

use crate::{ApplyError, LoggedEvent, OfflineSessionRow, RefusedTransfer, Rows, cells};
use strongroom_domain::{
    Event, Reason, TransferId,
    protocol::{SignerRequest, SignerResponse},
    signer::{OfflineSessionCompleted, SignerEvent},
};

pub(super) fn apply(
    rows: &Rows<'_, OfflineSessionRow>,
    logged: &LoggedEvent<'_>,
) -> Result<(), ApplyError> {
    let Event::Signer(SignerEvent::OfflineSessionCompleted(completed_session)) = logged.event
    else {
        return Ok(());
    };
    let previous = rows.newest(OfflineSessionRow::signer, &completed_session.signer)?;
    let previous_seal = previous.map(|row| row.get(OfflineSessionRow::seal)).transpose()?;
    rows.insert(cells!(OfflineSessionRow {
        signer: completed_session.signer,
        number: completed_session.number,
        completed_at: completed_session.at,
        recorded_at: logged.time,
        custodians: completed_session.custodians.iter().copied().collect(),
        log_position: completed_session.head.position.get(),
        seal: completed_session.seal.clone(),
        seal_before: previous_seal.filter(|seal| *seal != completed_session.seal),
        signed: signed(completed_session),
        refused: refused(completed_session)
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

fn refused(completed_session: &OfflineSessionCompleted) -> Vec<RefusedTransfer<Reason>> {
    let refused = completed_session.responses.iter().filter_map(|(request, response)| {
        let SignerResponse::Refused(refusal) = response else { return None };
        Some(RefusedTransfer { transaction: transfer(request)?, reason: refusal.reason.clone() })
    });
    refused.collect()
}
