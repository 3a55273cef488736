//! Directives about personal data, which a quorum of compliance officers signs. They must not
//! appear in the log, so the officers sign a text instead of voting on a proposal.

use super::{Hold, Kind, NotListed, Recipient, Record, Store, StoreError};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, path::Path};
use strongroom_domain::{
    Bytes, Digest, LogId, Refusal, State, SubjectId, Timestamp, UserId,
    approval_key::VoteEvidence,
    data_subjects::Purpose,
    governance::{Role, SignaturePurpose},
    policy::Quorums,
};

/// An action on personal data that requires the signatures of the compliance quorum.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum OfficerDirective {
    /// Places a legal hold, which retains a subject's data beyond its retention period.
    Hold {
        /// The subject whose data is retained.
        subject: SubjectId,
        /// The law or official order that requires the hold.
        law: String,
        /// When the hold ends.
        until: Timestamp,
    },
    /// Dismisses sanctions list matches as false positives.
    NotListed {
        /// The subject whose name matched.
        subject: SubjectId,
        /// The dismissed list entries, such as `ofac-sdn/7157`.
        entries: BTreeSet<String>,
    },
    /// Discloses records to an auditor or an authority.
    Disclose {
        /// The commitments of the records to disclose.
        records: BTreeSet<Digest>,
        /// The recipient's name.
        to: String,
        /// Why the records are disclosed.
        reason: String,
        /// Whether the law forbids telling the subjects.
        is_secret: bool,
    },
}

/// One compliance officer's signature on an [`OfficerDirective`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DirectiveSignature {
    /// The officer who signed.
    pub user: UserId,
    /// The officer's public approval key.
    pub key: Bytes,
    /// The signature of [`OfficerDirective::text`].
    pub evidence: VoteEvidence,
}

impl OfficerDirective {
    /// Returns the text that the officer `user` signs.
    pub fn text(&self, log: LogId, user: UserId) -> String {
        let order = match self {
            Self::Hold { subject, law, until } => {
                format!("KEEP          {subject}\nUntil:        {until}\nLaw:          {law:?}\n")
            }
            Self::NotListed { subject, entries } => {
                let lines: Vec<_> =
                    entries.iter().map(|entry| format!("Is not:       {entry:?}\n")).collect();
                format!("NOT LISTED    {subject}, although the names are alike\n{}", lines.concat())
            }
            Self::Disclose { records, to, reason, is_secret } => {
                let subjects = if *is_secret { "must not be told" } else { "are told if they ask" };
                let lines: Vec<_> =
                    records.iter().map(|record| format!("Record:       {record}\n")).collect();
                format!(
                    "GIVE          {} records\nTo:           {to:?}\nBecause:      {reason:?}\n\
                     Subjects:     {subjects}\n{}",
                    records.len(),
                    lines.concat()
                )
            }
        };
        format!(
            "Strongroom order about personal data, version 1\n\n{order}Officer:      {user}\n\
             Log:          {log}\n"
        )
    }

    /// Checks that the signatures satisfy the compliance quorum.
    fn check(&self, state: &State, signatures: &[DirectiveSignature]) -> Result<(), StoreError> {
        let refused = |refusal: Refusal| StoreError::Refused(refusal.to_string());
        let governance = state.governance.in_force().map_err(refused)?;
        let mut signed = BTreeSet::new();
        for DirectiveSignature { user, key, evidence } in signatures {
            let officer = governance.require_role(*user, Role::Approver).map_err(refused)?;
            let approval_key = governance.signing_key(officer, key, SignaturePurpose::Compliance);
            if approval_key.is_ok_and(|key| key.verify(&self.text(governance.log, *user), evidence))
            {
                signed.insert(*user);
            }
        }
        let groups = governance.groups_without_auto_approvers();
        let quorums = Quorums::resolve(&governance.quorums.compliance, &groups);
        if quorums.satisfied_by(&signed) {
            return Ok(());
        }
        let reason =
            format!("{} valid signatures don't satisfy the compliance quorum", signed.len());
        Err(StoreError::Refused(reason))
    }

    /// Verifies that `signatures` satisfy the compliance quorum, then executes the directive.
    /// Disclosed records are written to `out`.
    pub fn execute(
        &self,
        store: &Store,
        state: &State,
        signatures: &[DirectiveSignature],
        out: &Path,
        now: Timestamp,
    ) -> Result<(), StoreError> {
        self.check(state, signatures)?;
        match self {
            Self::Disclose { records, to, reason, is_secret } => {
                let to = Recipient { to, reason, is_secret: *is_secret };
                store.disclose(records, to, out, now)
            }
            Self::Hold { subject, law, until } => {
                let legal_hold = Hold { law: law.clone(), until: *until };
                add_record(store, *subject, Kind::Hold, &legal_hold, now)
            }
            Self::NotListed { subject, entries } => {
                let not_listed = NotListed { entries: entries.clone() };
                add_record(store, *subject, Kind::NotListed, &not_listed, now)
            }
        }
    }
}

/// Stores a record about a subject's identity.
fn add_record(
    store: &Store,
    subject: SubjectId,
    kind: Kind,
    content: &impl Serialize,
    now: Timestamp,
) -> Result<(), StoreError> {
    let client = store.client_of(subject)?;
    let unknown_subject = || StoreError::Refused(format!("nothing is known about {subject}"));
    let record = Record::json(subject, Purpose::Identity, kind, now, content)?;
    store.add(client.ok_or_else(unknown_subject)?, &record, now).map(drop)
}
