//! A signer, as the log knows it: whether the server reaches it, what it returned at its last offline session if
//! it is offline, what it runs, and whether users trust it. Other signers depend only on the last two.

use crate::{
    Aggregate, Bytes, Corrupt, ErrorCode, Head, ProposalId, Refusal, SignerId, Timestamp, UserId,
    event::events,
    freeze::check_reason,
    policy::Label,
    protocol::{SignerRequest, SignerResponse},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

mod build;
mod offline_session;
#[cfg(test)]
mod tests;

pub use build::{BuildReport, MAX_REPORT_AGE_S, SignerBuild};
pub use offline_session::CUSTODIANS;

events! {
    SignerEvent:

    /// The governance configuration names the signer.
    pub struct Enrolled = "signer.enrolled" {
        /// What its enrollment file says that it runs.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub running: Option<SignerBuild>,
        /// Ed25519.
        pub identity_key: Bytes,
        /// It is air-gapped, so custodians carry the log to it.
        pub offline: bool,
    }

    /// The server reached the signer, which has this log and says what it runs.
    pub struct Reached = "signer.reached" {
        pub report: BuildReport,
    }

    /// The server could not reach the signer.
    pub struct Lost = "signer.lost" {
        pub reason: String,
    }

    /// An officer quarantined the signer, so no other signer works with it.
    pub struct Quarantined = "signer.quarantined" {
        pub user: UserId,
        /// No personal data, because the log is never erased.
        pub reason: String,
    }

    /// A quorum trusts the signer again.
    pub struct Released = "signer.released" {
        pub proposal: ProposalId,
    }

    /// Custodians brought the responses of an offline signer.
    pub struct OfflineSessionCompleted = "signer.offline-session-completed" {
        pub signer: SignerId,
        /// The offline session's number, counted from 1. If an offline session's responses got lost, its number is missing.
        pub number: u32,
        /// The last entry that the signer had verified.
        pub head: Head,
        /// By the signer's clock, which the custodians confirmed.
        pub at: Timestamp,
        pub custodians: BTreeSet<UserId>,
        /// The number on the sealed bag with the signer's seed words, as the custodians read it.
        pub seal: Label,
        /// What the signer ran at this offline session.
        pub running: SignerBuild,
        /// What the signer did by itself, as if the server had ordered it.
        pub responses: Vec<(SignerRequest, SignerResponse)>,
        /// Ed25519 of the signer's identity key over [`crate::approval_message::offline_session`].
        pub signature: Bytes,
    }
}

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Signer {
    /// Whether the server reaches it, as the server says.
    pub reach: Reachability,
    /// What it runs, by its last report or offline session, or else by its enrollment file. `None` if it has never said so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub running: Option<SignerBuild>,
    /// The time of its newest recorded report, by its own clock.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reported_at: Option<Timestamp>,
    /// While this is set, other signers don't work with the signer, and sign nothing in which it
    /// has a part.
    pub quarantine: Option<Quarantined>,
    /// The last recorded offline session of an offline signer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offline_session: Option<OfflineSessionCompleted>,
    /// The number on the sealed bag with the seed words, as the offline session before `offline_session` found it. `None` if it was the
    /// same, or if there was no earlier offline session.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seal_before: Option<Label>,
    /// Whether a quorum has released the signer since that offline session. Otherwise the signer refuses to work if its
    /// disk lacks the offline session, because an older copy of a disk has forgotten what the signer signed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_pardoned: bool,
}

/// Whether the server reaches a signer.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Reachability {
    /// Not in the governance configuration.
    #[default]
    Unknown,
    /// In the governance configuration, never reached.
    Enrolled,
    Active,
    Unreachable,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Command {
    Enroll(Enrolled),
    /// The caller has checked the report's signature and age.
    Reach(BuildReport),
    Lose {
        reason: String,
    },
    /// The caller has checked that the user is an officer.
    Quarantine(Quarantined),
    Release(Released),
    /// The caller has checked the signature.
    OfflineSession(OfflineSessionCompleted),
}

impl Signer {
    pub const fn name(&self) -> &'static str {
        if self.quarantine.is_some() {
            return "quarantined";
        }
        match self.reach {
            Reachability::Unknown => "unknown",
            Reachability::Enrolled => "enrolled",
            Reachability::Active => "active",
            Reachability::Unreachable => "unreachable",
        }
    }

    fn record_report(&self, report: BuildReport) -> Result<Vec<SignerEvent>, Refusal> {
        let is_same = self.running.as_ref() == Some(&report.running);
        if is_same && self.reach == Reachability::Active {
            return Ok(Vec::new());
        }
        // Otherwise a compromised server could undo an update with a report from just before it.
        if let Some(newest) = self.reported_at.filter(|newest| !is_same && report.at <= *newest) {
            let at = report.at;
            let reason = format!("the report is of {at}, but the log has one of {newest} already");
            return ErrorCode::ReportTime.refuse(reason);
        }
        Ok(vec![Reached { report }.into()])
    }

    fn record_offline_session(
        &self,
        completed_session: OfflineSessionCompleted,
    ) -> Result<Vec<SignerEvent>, Refusal> {
        match &self.offline_session {
            // The custodians scanned the QR codes with its responses twice.
            Some(last) if *last == completed_session => Ok(Vec::new()),
            Some(last) if last.number >= completed_session.number => {
                let reason = format!(
                    "the responses are of offline session {}, but those of offline session {} are recorded already",
                    completed_session.number, last.number
                );
                ErrorCode::OfflineSessionInvalid.refuse(reason)
            }
            Some(_) | None => Ok(vec![completed_session.into()]),
        }
    }
}

impl Aggregate for Signer {
    const KIND: &'static str = "signer";
    type Command = Command;
    type Event = SignerEvent;

    fn decide(&self, command: Command) -> Result<Vec<SignerEvent>, Refusal> {
        match (self.reach, command) {
            (Reachability::Unknown, Command::Enroll(enrolled)) => Ok(vec![enrolled.into()]),
            (Reachability::Unknown, _) | (_, Command::Enroll(_)) => {
                ErrorCode::SignerState.refuse(format!("the signer is {}", self.name()))
            }
            (_, Command::Quarantine(quarantined)) => {
                check_reason(&quarantined.reason)?;
                match self.quarantine {
                    None => Ok(vec![quarantined.into()]),
                    Some(_) => ErrorCode::SignerState.refuse("the signer is already quarantined"),
                }
            }
            (_, Command::Release(released)) if self.quarantine.is_some() => {
                Ok(vec![released.into()])
            }
            (_, Command::Release(_)) => {
                ErrorCode::SignerState.refuse("the signer is not quarantined")
            }
            (_, Command::OfflineSession(completed_session)) => {
                self.record_offline_session(completed_session)
            }
            (_, Command::Reach(report)) => self.record_report(report),
            (Reachability::Enrolled | Reachability::Active, Command::Lose { reason }) => {
                Ok(vec![Lost { reason }.into()])
            }
            // Nothing has changed.
            (Reachability::Unreachable, Command::Lose { .. }) => Ok(Vec::new()),
        }
    }

    fn evolve(&mut self, event: &SignerEvent, _: Timestamp) -> Result<(), Corrupt> {
        use SignerEvent as E;
        let corrupt = Corrupt { aggregate: Self::KIND, state: self.name(), event: event.kind() };
        match (self.reach, event) {
            (Reachability::Unknown, E::Enrolled(enrolled)) => {
                self.reach = Reachability::Enrolled;
                self.running.clone_from(&enrolled.running);
            }
            (
                Reachability::Enrolled | Reachability::Active | Reachability::Unreachable,
                E::Reached(reached),
            ) => {
                self.reach = Reachability::Active;
                self.running = Some(reached.report.running.clone());
                self.reported_at = self.reported_at.max(Some(reached.report.at));
            }
            (Reachability::Enrolled | Reachability::Active, E::Lost(_)) => {
                self.reach = Reachability::Unreachable;
            }
            (
                Reachability::Enrolled | Reachability::Active | Reachability::Unreachable,
                E::Quarantined(quarantined),
            ) if self.quarantine.is_none() => {
                self.quarantine = Some(quarantined.clone());
            }
            (_, E::Released(_)) if self.quarantine.is_some() => {
                self.quarantine = None;
                self.is_pardoned = self.offline_session.is_some();
            }
            (
                Reachability::Enrolled | Reachability::Active | Reachability::Unreachable,
                E::OfflineSessionCompleted(completed_session),
            ) => {
                let before = self
                    .offline_session
                    .replace(completed_session.clone())
                    .map(|before| before.seal);
                self.seal_before = before.filter(|before| *before != completed_session.seal);
                self.running = Some(completed_session.running.clone());
                self.is_pardoned = false;
            }
            (_, _) => return Err(corrupt),
        }
        Ok(())
    }
}
