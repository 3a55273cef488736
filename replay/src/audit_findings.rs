//! Problems that an auditor's additional checks find in a log that follows every custody rule, such
//! as a reused signing nonce.
//!
//! These findings are collected, and never stop verification. Signers accept such entries, so they
//! stay in the log. If readers stopped at one, a single entry would permanently disable every
//! service that follows the log.

use crate::finding::Fault;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};
use std::fmt;

/// The most findings that are kept of each kind, because a compromised server can cause any number.
const MAX_PER_KIND: usize = 100;

/// The kind of an [`AuditFinding`], from the least to the most severe.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum FindingKind {
    /// An unsigned transaction or partial signature is invalid. Signers refuse to use it.
    InvalidAttempt,
    /// A key share's backup is invalid, so the key's funds may be unrecoverable.
    BadKeyBackup,
    /// The independent ledger disagrees with the log's balances.
    Unbalanced,
    /// A key signed twice with the same nonce.
    NonceReused,
}

impl FindingKind {
    /// Every kind.
    pub const ALL: [Self; 4] =
        [Self::InvalidAttempt, Self::BadKeyBackup, Self::Unbalanced, Self::NonceReused];

    /// Returns the fault that an audit ends with, or `None` if no funds are at risk.
    pub const fn fault(self) -> Option<Fault> {
        match self {
            Self::InvalidAttempt => None,
            Self::BadKeyBackup => Some(Fault::BadKeyBackup),
            Self::Unbalanced => Some(Fault::Unbalanced),
            Self::NonceReused => Some(Fault::NonceReused),
        }
    }
}

impl fmt::Display for FindingKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.fault().map_or("invalid_attempt", Fault::name))
    }
}

impl<'de> Deserialize<'de> for FindingKind {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let name = String::deserialize(deserializer)?;
        let kind = Self::ALL.into_iter().find(|kind| kind.to_string() == name);
        kind.ok_or_else(|| D::Error::custom(format!("`{name}` is no kind of finding")))
    }
}

impl Serialize for FindingKind {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// A problem with an entry that breaks no rule.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AuditFinding {
    /// The kind of problem.
    pub kind: FindingKind,
    /// The entry's position.
    pub position: u64,
    /// What was expected and what was found.
    pub message: String,
}

impl fmt::Display for AuditFinding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} in entry {}: {}", self.kind, self.position, self.message)
    }
}

/// The findings of a log.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct AuditFindings {
    /// The findings in log order. Of a frequent kind, only the first ones and the latest are listed.
    pub listed: Vec<AuditFinding>,
    /// The number of findings that aren't listed.
    pub omitted: u64,
}

impl AuditFindings {
    /// Records a finding if `checked` is an error.
    pub(crate) fn record(
        &mut self,
        kind: FindingKind,
        position: u64,
        checked: Result<(), impl fmt::Display>,
    ) {
        let Err(error) = checked else { return };
        let mut same_kind = self.listed.iter().enumerate().filter(|(_, other)| other.kind == kind);
        if let Some((latest, _)) = same_kind.nth(MAX_PER_KIND - 1) {
            self.listed.remove(latest);
            self.omitted = self.omitted.saturating_add(1);
        }
        self.listed.push(AuditFinding { kind, position, message: error.to_string() });
    }

    /// Returns the latest finding of a kind.
    pub fn latest(&self, kind: FindingKind) -> Option<&AuditFinding> {
        self.listed.iter().rfind(|finding| finding.kind == kind)
    }

    /// Returns the fault of the most severe finding, or `None` if no funds are at risk.
    pub fn fault(&self) -> Option<Fault> {
        self.listed.iter().map(|finding| finding.kind).max()?.fault()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_of_findings_hides_neither_the_latest_nor_another_kind() {
        let mut findings = AuditFindings::default();
        for position in 1..=300 {
            let kind = if position == 200 {
                FindingKind::NonceReused
            } else {
                FindingKind::InvalidAttempt
            };
            findings.record(kind, position, Err("wrong"));
        }
        assert_eq!((findings.listed.len(), findings.omitted), (101, 199));
        assert_eq!(findings.latest(FindingKind::InvalidAttempt).unwrap().position, 300);
        assert_eq!(findings.fault(), Some(Fault::NonceReused));
    }
}
