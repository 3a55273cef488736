//! Orders about personal data, which several compliance officers sign. The log doesn't show them, so the officers sign
//! a text instead of voting on a proposal.

use super::{Hold, Kind, NotListed, Recipient, Record, Store, StoreError};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, path::Path};
use strongroom_domain::{
    Bytes, Digest, LogId, Refusal, State, SubjectId, Timestamp, UserId, approval_key::VoteEvidence,
    governance::Role, policy::Quorums, subjects::Purpose,
};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum OfficerDirective {
    /// Keeps a subject's data although its time is over.
    Hold { subject: SubjectId, law: String, until: Timestamp },
    /// The subject isn't these listed individuals or companies, although the names are alike.
    NotListed { subject: SubjectId, entries: BTreeSet<String> },
    /// Gives records to an auditor or an authority.
    Disclose {
        records: BTreeSet<Digest>,
        to: String,
        reason: String,
        /// Whether the law forbids telling the subjects.
        is_secret: bool,
    },
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DirectiveSignature {
    pub user: UserId,
    /// Their public approval key.
    pub key: Bytes,
    /// The signature of [`OfficerDirective::text`].
    pub evidence: VoteEvidence,
}

impl OfficerDirective {
    /// The text that each officer signs.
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

    /// Checks that the governance configuration's quorum for compliance has signed.
    fn check(&self, state: &State, signatures: &[DirectiveSignature]) -> Result<(), StoreError> {
        let refused = |refusal: Refusal| StoreError::Refused(refusal.to_string());
        let governance = state.governance.in_force().map_err(refused)?;
        let mut signed = BTreeSet::new();
        for DirectiveSignature { user, key, evidence } in signatures {
            let officer = governance.require_role(*user, Role::Approver).map_err(refused)?;
            let approval_key = officer.approval_key(key);
            if approval_key
                .is_some_and(|key| key.verify(&self.text(governance.log, *user), evidence))
            {
                signed.insert(*user);
            }
        }
        let groups = governance.groups_without_auto_approvers();
        let quorums = Quorums::resolve(&governance.quorums.compliance, &groups);
        if quorums.satisfied_by(&signed) {
            return Ok(());
        }
        let reason = format!(
            "{} valid signatures aren't the governance configuration's quorum for compliance",
            signed.len()
        );
        Err(StoreError::Refused(reason))
    }

    /// Does what the officers have signed. Records that they give away are written to `out`.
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
