//! The evidence about a payment under review, which only this server has: list entries, findings,
//! officers' reasons and cases.
//!
//! These are records of the private store, and the event log refers to each by its hash, or
//! *commitment*.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use strongroom_console::{escape::Markup, format::check_name};
use strongroom_domain::{
    Address, Digest, ProposalId, Timestamp, UserId, data_subjects::Purpose, deposit::HeldOutcome,
    proposal::Subject, screening::ScreeningCheck,
};

use super::{
    Site,
    background::{ListedAddress, listed_address},
    records::readable,
    reviews::{WaitingPayment, client_name},
};
use crate::{
    cases::{Case, Cases},
    names::Match,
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
    /// What the author proposed. The custody server opens the proposal, and could attach the
    /// record's commitment to another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) proposes: Option<ChosenDecision>,
    /// The proposal that the author rejected for this reason.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) rejects: Option<ProposalId>,
}

/// The content of a proposal that decides on a payment.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum ChosenDecision {
    /// Clears this check.
    Clear(ScreeningCheck),
    /// Sets a deposit aside, payable only to this address.
    Hold(HeldOutcome, Address),
}

impl ChosenDecision {
    /// Returns what a proposal decides, and the commitment of its reason.
    pub(super) fn from_subject(subject: &Subject) -> Option<(Self, Digest)> {
        if let Subject::HoldDeposit(hold) = subject {
            return Some((Self::Hold(hold.ending, hold.to.clone()), hold.record));
        }
        let Subject::Screening(screening) = subject else { return None };
        Some((Self::Clear(screening.check.clone()), screening.record))
    }
}

/// Returns the reason with the commitment `record`, if its author chose `decision`, and no officer
/// has rejected a proposal since. `reasons` are oldest first.
pub(super) fn reason_for<'a>(
    reasons: &'a [Dated<OfficerReason>],
    decision: &ChosenDecision,
    record: Digest,
) -> Option<&'a OfficerReason> {
    let mut standing = reasons.iter().rev().take_while(|(.., reason)| reason.rejects.is_none());
    let (.., reason) = standing.find(|(commitment, ..)| *commitment == record)?;
    (reason.proposes.as_ref() == Some(decision)).then_some(reason)
}

/// Extracts the matches from a finding of the `names` service.
fn similar_names(finding: &[u8]) -> Vec<String> {
    let lines = finding.split(|byte| *byte == b'\n');
    let matches = lines.filter_map(|line| serde_json::from_slice::<Vec<Match>>(line).ok());
    matches.flatten().map(|Match { entry, listed }| format!("{entry} · {listed}")).collect()
}

/// Collects this server's evidence about a payment, and logs the access. Blocks.
pub(super) fn read_findings(
    site: &Site,
    payment: &WaitingPayment,
    reader: UserId,
    now: Timestamp,
) -> Result<PaymentFindings, StoreError> {
    // Log before showing anything, so that a crash can't hide the access.
    site.store.log_names_read(reader, &BTreeSet::from([payment.details.client.into()]))?;
    let what = format!("the records of {} about {}", payment.details.client, payment.about);
    site.store.log_read(reader, what, Purpose::TravelRule)?;
    let mut similar = Vec::new();
    let mut checks = Vec::new();
    for (check, commitment) in &payment.checks {
        let record =
            commitment.map(|commitment| site.store.private.find(commitment)).transpose()?;
        // Case records appear only on the case's page, to its assignees.
        let record = record.flatten().filter(|record| record.head.purpose != Purpose::Case);
        let content = record.map_or_default(|record| record.content);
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

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    #[test]
    fn a_reason_vouches_only_for_its_own_decision() {
        let returned = |to: &str| ChosenDecision::Hold(HeldOutcome::Returned, to.parse().unwrap());
        let stored = |record, proposes, rejects| {
            let (reason, author, evidence) = (String::new(), UserId(Uuid::nil()), Vec::new());
            (
                record,
                Timestamp::EPOCH,
                OfficerReason { reason, author, evidence, proposes, rejects },
            )
        };
        let record = Digest::sha256(b"reason");
        let mut reasons = vec![stored(record, Some(returned("sender")), None)];
        assert!(reason_for(&reasons, &returned("sender"), record).is_some());
        for other in [returned("attacker"), ChosenDecision::Clear(ScreeningCheck::Lists)] {
            assert!(reason_for(&reasons, &other, record).is_none(), "{other:?}");
        }
        reasons.push(stored(Digest::ZERO, None, Some(ProposalId(Uuid::nil()))));
        assert!(reason_for(&reasons, &returned("sender"), record).is_none());
    }
}
