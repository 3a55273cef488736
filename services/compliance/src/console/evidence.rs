//! The evidence about a payment under review, which only this server has: list entries, findings,
//! officers' reasons and cases.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use strongroom_console::escape::Markup;
use strongroom_domain::{
    Digest, ProposalId, Timestamp, UserId, screening::ScreeningCheck, subjects::Purpose,
};

use super::{
    Site,
    background::{ListedAddress, listed_address},
    reviews::{WaitingPayment, check_name, client_name, readable},
};
use crate::{
    cases::{Case, Cases},
    payment::{Payment, topic_of},
    private::{Dated, Kind, StoreError},
};

/// What only this server knows about a payment.
pub(super) struct PaymentFindings {
    pub(super) client: Markup,
    /// A withdrawal's beneficiary, as declared by the client.
    pub(super) payee: Option<String>,
    pub(super) listed: Vec<ListedAddress>,
    /// The list entries whose names resemble the client's.
    pub(super) similar_names: Vec<String>,
    pub(super) checks: Vec<OpenCheck>,
    /// Oldest first.
    pub(super) reasons: Vec<Dated<OfficerReason>>,
    /// The reader's own cases about the client. Other cases are secret even from an approver.
    pub(super) cases: Vec<Case>,
}

pub(super) struct OpenCheck {
    pub(super) check: ScreeningCheck,
    pub(super) name: String,
    /// The check's findings. Empty if there is no record.
    pub(super) evidence: String,
}

/// The content of a [`Kind::Reason`] record. Every compliance officer can read it, so it must not
/// refer to a case.
#[derive(Serialize, Deserialize)]
pub(super) struct OfficerReason {
    pub(super) reason: String,
    pub(super) author: UserId,
    /// The commitments of the checks' findings at that time.
    pub(super) evidence: Vec<Digest>,
    /// The proposal that the author rejected for this reason.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) rejects: Option<ProposalId>,
}

/// Extracts the matches from a finding of the `names` service.
fn similar_names(finding: &[u8]) -> Vec<String> {
    let lines = finding.split(|byte| *byte == b'\n');
    let matches = lines.filter_map(|line| serde_json::from_slice::<Vec<Value>>(line).ok());
    let describe = |similar: Value| {
        let entry = similar.get("entry")?.as_str()?;
        Some(format!("{entry} · {}", similar.get("listed")?.as_str()?))
    };
    matches.flatten().filter_map(describe).collect()
}

/// Collects this server's evidence about a payment, and logs the access. Blocks.
pub(super) fn read_findings(
    site: &Site,
    payment: &WaitingPayment,
    reader: UserId,
    now: Timestamp,
) -> Result<PaymentFindings, StoreError> {
    // Log before showing anything, so that a crash can't hide the access.
    site.store.note_names(reader, &BTreeSet::from([payment.details.client.into()]))?;
    let what = format!("the records of {} about {}", payment.details.client, payment.about);
    site.store.note_read(reader, what, Purpose::TravelRule)?;
    let mut similar = Vec::new();
    let mut checks = Vec::new();
    for (check, commitment) in &payment.checks {
        let record =
            commitment.map(|commitment| site.store.private.find(commitment)).transpose()?;
        // Case records appear only on the case's page, to its assignees.
        let record = record.flatten().filter(|record| record.head.purpose != Purpose::Case);
        let content = record.map(|record| record.content).unwrap_or_default();
        similar.extend(similar_names(&content));
        let evidence = readable(&content);
        checks.push(OpenCheck { check: check.clone(), name: check_name(check), evidence });
    }
    let Payment { client, network, address, outside_addresses, .. } = &payment.details;
    let payee = if payment.is_deposit() {
        None
    } else {
        site.store.payee_name((*client, *network, address))?
    };
    Ok(PaymentFindings {
        client: client_name(site, *client)?,
        payee,
        listed: outside_addresses
            .iter()
            .filter_map(|address| listed_address(site, address))
            .collect(),
        similar_names: similar,
        checks,
        reasons: site.store.private.contents(
            (*client).into(),
            Purpose::TravelRule,
            topic_of(&payment.about),
            Kind::Reason,
        )?,
        cases: Cases { store: &site.store, user: reader, now }.about(*client)?,
    })
}
