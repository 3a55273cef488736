//! The signer aggregate: what the log records about one signer.
//!
//! It tracks whether the server can reach the signer, its last offline session, the build that it
//! runs, and whether it is quarantined. Other signers depend only on the last two.
//!
//! An *offline session* is a run of an air-gapped signer: key custodians bring it the log, unlock
//! it, and carry its responses back to the server.

use super::protocol::{SignerRequest, SignerResponse};
use crate::aggregates::{Aggregate, Corrupt, events, transfers::freeze::check_reason};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use strongroom_primitives::{
    Bytes, ErrorCode, Head, Label, ProposalId, Reason, Refusal, SignerId, Timestamp, UserId,
    reasons,
};

mod build;
mod offline_session;
#[cfg(test)]
mod tests;

pub use build::{BuildReport, MAX_REPORT_AGE_S, SignerBuild};
pub use offline_session::{CUSTODIANS, OfflineWorkKind};

events! {
    SignerEvent:

    /// The signer was added to the governance configuration.
    pub struct Enrolled = "signer.enrolled" {
        /// The build stated in its enrollment file.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub running: Option<SignerBuild>,
        /// Its Ed25519 identity public key.
        pub identity_key: Bytes,
        /// Whether it is air-gapped, so that custodians must carry the log to it.
        pub offline: bool,
        /// Whether its air gap is only simulated, which bars it from wallets with real funds.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub simulated_air_gap: bool,
    }

    /// The server reached the signer, which follows this log and reported its build.
    pub struct Reached = "signer.reached" {
        /// The signer's signed report.
        pub report: BuildReport,
    }

    /// The server could not reach the signer.
    pub struct Lost = "signer.lost" {
        /// Why the connection failed.
        pub reason: Reason,
    }

    /// A security officer quarantined the signer, so other signers no longer cooperate with it.
    pub struct Quarantined = "signer.quarantined" {
        /// The officer who quarantined it.
        pub user: UserId,
        /// The explanation. Must not contain personal data, because the log can't be erased.
        pub reason: String,
    }

    /// A quorum lifted the signer's quarantine.
    pub struct Released = "signer.released" {
        /// The proposal that approved the release.
        pub proposal: ProposalId,
    }

    /// Custodians delivered the responses from an air-gapped signer's offline session.
    pub struct OfflineSessionCompleted = "signer.offline_session_completed" {
        /// The air-gapped signer.
        pub signer: SignerId,
        /// The session number, starting at 1. A number is skipped if that session's responses were
        /// lost.
        pub number: u32,
        /// The last entry that the signer had verified.
        pub head: Head,
        /// The time of the session by the signer's clock, which the custodians confirmed.
        pub at: Timestamp,
        /// The custodians who unlocked the signer.
        pub custodians: BTreeSet<UserId>,
        /// The serial number of the sealed bag that holds the signer's mnemonic, as read by the
        /// custodians.
        pub seal: Label,
        /// The build that the signer ran during the session.
        pub running: SignerBuild,
        /// The requests that the signer derived from the log, as if the server had sent them, each
        /// with its response in the [form for the log](SignerResponse::for_log).
        #[serde(deserialize_with = "offline_session::responses_for_log")]
        pub responses: Vec<(SignerRequest, SignerResponse)>,
        /// The identity key's Ed25519 signature over [`crate::approval_message::offline_session`].
        pub signature: Bytes,
    }
}

/// The state of one signer.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Signer {
    /// Whether the server can reach the signer, according to the server.
    pub reach: Reachability,
    /// The build from its last report or offline session, or else from its enrollment file. `None`
    /// if it has never reported one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub running: Option<SignerBuild>,
    /// The time of its latest recorded build report, by its own clock.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reported_at: Option<Timestamp>,
    /// The quarantine in force, if any. While it is set, other signers don't cooperate with this
    /// one, and sign nothing in which it participates.
    pub quarantine: Option<Quarantined>,
    /// The last recorded offline session of an air-gapped signer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offline_session: Option<OfflineSessionCompleted>,
    /// The serial number of the mnemonic's sealed bag in the session before `offline_session`.
    /// `None` if it is unchanged, or if there was no earlier session.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seal_before: Option<Label>,
    /// Whether a quorum has released the signer from quarantine since `offline_session`.
    ///
    /// Unless it has, the signer refuses to work if its disk has no record of that session, because
    /// a rolled-back disk lacks part of the signing history.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_released: bool,
}

/// Whether the server can reach a signer.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Reachability {
    /// Not in the governance configuration.
    #[default]
    Unknown,
    /// In the governance configuration, but not contacted yet.
    Enrolled,
    /// The server last reported the signer as reachable.
    Active,
    /// The server last reported the signer as unreachable.
    Unreachable,
}

/// A command to the [`Signer`] aggregate.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Command {
    /// Registers a new signer.
    Enroll(Enrolled),
    /// Marks the signer as reachable and records its build. The caller has verified the report's
    /// signature and age.
    Reach(BuildReport),
    /// Marks the signer as unreachable. Idempotent.
    Lose {
        /// Why the connection failed.
        reason: Reason,
    },
    /// Quarantines the signer. The caller has checked that the user is a security officer.
    Quarantine(Quarantined),
    /// Lifts the quarantine after a quorum's approval.
    Release(Released),
    /// Records an offline session. The caller has verified its signature.
    OfflineSession(OfflineSessionCompleted),
}

impl Signer {
    /// Returns the name of the signer's state: `quarantined`, or else its reachability.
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
        // Otherwise a compromised server could hide an update by replaying a report from just
        // before it.
        if let Some(newest) = self.reported_at.filter(|newest| !is_same && report.at <= *newest) {
            return ErrorCode::ReportTime
                .refuse(reasons::build_report_not_newer(report.at, newest));
        }
        Ok(vec![Reached { report }.into()])
    }

    fn record_offline_session(
        &self,
        completed_session: OfflineSessionCompleted,
    ) -> Result<Vec<SignerEvent>, Refusal> {
        match &self.offline_session {
            // Idempotent, in case the custodians scan the QR codes with the responses twice.
            Some(last) if *last == completed_session => Ok(Vec::new()),
            Some(last) if last.number >= completed_session.number => {
                ErrorCode::OfflineSessionInvalid.refuse(reasons::offline_session_superseded(
                    completed_session.number,
                    last.number,
                ))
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
                ErrorCode::SignerState.refuse(reasons::signer_wrong_state(self.name()))
            }
            (_, Command::Quarantine(quarantined)) => {
                check_reason(&quarantined.reason)?;
                match self.quarantine {
                    None => Ok(vec![quarantined.into()]),
                    Some(_) => ErrorCode::SignerState.refuse(reasons::signer_already_quarantined()),
                }
            }
            (_, Command::Release(released)) if self.quarantine.is_some() => {
                Ok(vec![released.into()])
            }
            (_, Command::Release(_)) => {
                ErrorCode::SignerState.refuse(reasons::signer_not_quarantined())
            }
            (_, Command::OfflineSession(completed_session)) => {
                completed_session.check_messages()?;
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
                self.is_released = self.offline_session.is_some();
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
                self.is_released = false;
            }
            (_, _) => return Err(corrupt),
        }
        Ok(())
    }
}
