//! The `users` proposal: changes the governance configuration's users, service accounts, quorums,
//! witnesses, admitted signer builds, approval origins, log keys or protocol version.
//!
//! Most of this file builds the approval messages, which show both the current and the proposed
//! state.

use super::prelude::*;
use crate::aggregates::{
    approvals::message::exposure,
    approvals::message::governance::{
        describe_key, describe_service_account, describe_user, origins, quorums, witnesses,
    },
    approvals::proposal::Subject,
    governance::{ActiveGovernance, Command, UserChange, UsersChanged},
};
use crate::rules::{approvals::proposal::void, mainnet};
use std::collections::{BTreeMap, BTreeSet};
use strongroom_primitives::{Bytes, Digest, Label, ProposalId, Timestamp, UserId};

impl ProposalAction for UserChange {
    fn needs_veto_period(&self, state: &State) -> bool {
        state.governance.in_force().is_ok_and(|governance| self.extends_trust(governance))
            && state.may_have_real_funds()
    }

    fn execute(&self, state: &State, approved: &ApprovedProposal) -> DecisionResult {
        // The secret for a proof of reserves is derived from the log's key, so the key must not
        // change while a proof is open.
        if let (Self::ChangeLogKeys { .. }, Some(epoch)) = (self, state.reserves.open()) {
            return ErrorCode::ReservesState
                .refuse(reasons::log_keys_in_use_by_reserves(epoch.number));
        }
        if let Self::ChangeQuorums(quorums) = self
            && state.may_have_real_funds()
        {
            quorums.check_order(state.policy()?)?;
        }
        let changed = UsersChanged { proposal: approved.id, change: self.clone() };
        let events = state.decide_governance(Command::ChangeUsers(changed))?;
        mainnet::check(state, &state.governance.in_force()?.after(self)?)?;
        // Those proposals were judged by their difference from the old setting, and would undo this
        // change, which may be the response to a breach.
        let is_outdated = |id: &&ProposalId| {
            let subject = state.proposal(**id).votes().map(|votes| &votes.opened.subject);
            **id != approved.id
                && matches!(subject, Some(Subject::Users(other)) if self.overwrites(other))
        };
        let outdated = state.opened_at.keys().filter(is_outdated);
        let voided = outdated.map(|id| void(state, *id, &reasons::change_no_longer_valid()));
        Ok(events.and(voided.collect::<DecisionResult>()?))
    }

    fn text(&self, state: &State, _: LabelResolver<'_>) -> Message {
        state.governance.in_force().map_or_default(|governance| {
            // A change that is no longer valid can't take effect.
            let next = governance.after(self).ok();
            let moved = next.map(|next| exposure::change(governance, &next));
            describe(state, governance, self).and(moved.unwrap_or_default())
        })
    }
}

/// Builds the approval message for a change.
fn describe(state: &State, governance: &ActiveGovernance, change: &UserChange) -> Message {
    let message = Message::default();
    match change {
        UserChange::Enroll(user) => message.field("ENROLL", "a user").and(describe_user(user)),
        UserChange::Remove { user } => message
            .field("REMOVE", "a user, who has these rights today")
            .and(current_rights(governance, *user)),
        UserChange::ChangeRights { user, roles, groups } => {
            let before = governance.users.get(user);
            let (had, was_in) =
                before.map_or_default(|user| (user.roles.clone(), user.groups.clone()));
            message
                .field("CHANGE RIGHTS", phrase!("of user {}", user))
                .and(list_changes(&had, roles, |role| phrase!("role {}", role.name())))
                .and(list_changes(&was_in, groups, |group| phrase!("group {}", group)))
        }
        UserChange::AddKey { user, key } => message
            .field("ADD A KEY", phrase!("to approve with, of user {}", user))
            .and(describe_key(key)),
        UserChange::RemoveKey { user, key } => message
            .field("REMOVE A KEY", phrase!("of user {}", user))
            .line(phrase!("  public key {}", key)),
        UserChange::Invite { user, invitation } => message
            .field("INVITE", phrase!("user {} to enroll a sign-in credential", user))
            .line(phrase!("  invitation with SHA-256 {}", invitation))
            .and(current_rights(governance, *user)),
        UserChange::EnrollServiceAccount(service_account) => message
            .field("ENROLL", "a service account")
            .and(describe_service_account(service_account)),
        UserChange::RemoveServiceAccount { service_account } => {
            message.field("REMOVE", phrase!("the service account {}", service_account)).and(
                governance
                    .service_accounts
                    .get(service_account)
                    .map_or_default(describe_service_account),
            )
        }
        UserChange::RenewServiceAccounts { service_accounts, expires_at } => {
            describe_renewal(governance, service_accounts, *expires_at)
        }
        UserChange::ChangeQuorums(next) => {
            before_and_after("CHANGE WHO MUST APPROVE", quorums(&governance.quorums), quorums(next))
        }
        UserChange::ChangeWitnesses(next) => {
            let next = ActiveGovernance { witnessing: next.clone(), ..governance.clone() };
            before_and_after("CHANGE WHO COSIGNS THE LOG", witnesses(governance), witnesses(&next))
        }
        UserChange::ChangeBuilds { builds } => describe_builds(state, governance, builds),
        UserChange::ChangeApprovalOrigins { approval_origins, compliance_origins } => {
            describe_origins(governance, approval_origins, compliance_origins)
        }
        UserChange::ChangeProtocolVersion { protocol_version } => {
            describe_protocol_version(governance.protocol_version, *protocol_version)
        }
        UserChange::ChangeLogKeys { log_key, log_key_ml_dsa_44 } => before_and_after(
            "CHANGE THE KEYS THAT SIGN THE LOG",
            describe_log_keys(&governance.log_key, &governance.log_key_ml_dsa_44),
            describe_log_keys(log_key, log_key_ml_dsa_44),
        )
        .line("The log gets a new name. Its outside witnesses and auditors need its new policy."),
    }
}

fn before_and_after(title: &'static str, before: Message, after: Message) -> Message {
    Message::default().line(title).line("today:").and(before).line("from then on:").and(after)
}

/// Shows the new expiry, and each service account as it is today.
fn describe_renewal(
    governance: &ActiveGovernance,
    ids: &BTreeSet<UserId>,
    expires_at: Timestamp,
) -> Message {
    let mut message = Message::default()
        .field("RENEW", phrase!("these service accounts until {}", Phrase::time(expires_at)))
        .line("today:");
    for id in ids {
        let unknown =
            || Message::default().line(phrase!("service account {}, which is not enrolled", id));
        let is_suspended = governance.suspensions.get(*id).is_some();
        message = message
            .and(governance.service_accounts.get(id).map_or_else(unknown, describe_service_account))
            .lines(is_suspended.then_some("  suspended, which the renewal doesn't change"));
    }
    message
        .line("Their keys and rights stay the same, and any that has expired works again.")
        .line("Reject if one is no longer needed, or if its key may have leaked.")
}

/// Shows both lists, and warns about approvers who would be left without a usable key.
fn describe_origins(
    governance: &ActiveGovernance,
    approval: &BTreeSet<String>,
    compliance: &BTreeSet<String>,
) -> Message {
    let next = ActiveGovernance {
        approval_origins: approval.clone(),
        compliance_origins: compliance.clone(),
        ..governance.clone()
    };
    let locked_out = governance
        .users
        .values()
        .filter(|user| governance.is_able_approver(user) && !next.is_able_approver(user))
        .map(|user| phrase!("WARNING: user {} will have no key to vote with.", user.id));
    let before = origins(&governance.approval_origins, &governance.compliance_origins);
    before_and_after("CHANGE WHERE PASSKEYS MAY SIGN", before, origins(approval, compliance))
        .line("The host of each of these origins chooses what its passkeys sign.")
        .line("Votes that other passkeys have signed will no longer count.")
        .lines(locked_out)
}

fn describe_protocol_version(current: u32, next: u32) -> Message {
    let protocol_version =
        |number: u32| Message::default().line(phrase!("  protocol version {}", number));
    before_and_after("CHANGE THE RULES OF THE LOG", protocol_version(current), protocol_version(next))
        .line("There is no way back. Every server, observer, audit tool and signer, air-gapped ones included,")
        .line("needs a release that supports this protocol version. Its changelog lists the rules that change.")
}

/// Lists the admitted builds with the number of signers running each, and warns about signers that
/// would get no new work.
fn describe_builds(
    state: &State,
    governance: &ActiveGovernance,
    next: &BTreeMap<Digest, Label>,
) -> Message {
    // A compromised signer could report a different build every few seconds, so that each approval
    // message is stale before it is signed. Ignoring quarantined signers lets an officer stop that.
    let signers = governance.signers.keys().filter_map(|id| state.signers.get(id));
    let trusted: Vec<_> = signers.filter(|signer| signer.quarantine.is_none()).collect();
    let running: Vec<Digest> =
        trusted.iter().filter_map(|signer| Some(signer.running.as_ref()?.build)).collect();
    let total = trusted.len();
    let list = |builds: &BTreeMap<Digest, Label>| {
        let mut message = Message::default().lines(builds.is_empty().then_some("  any build"));
        for (build, name) in builds {
            let count = running.iter().filter(|other| *other == build).count();
            message = message.line(phrase!("  SHA-256 {}", build)).line(phrase!(
                "    {}, run by {} of {} signers",
                name,
                count,
                total
            ));
        }
        message
    };
    let title = "CHANGE WHICH BUILDS SIGNERS MAY RUN";
    let message = before_and_after(title, list(&governance.builds), list(next));
    let admitted = running.iter().filter(|build| next.contains_key(build)).count();
    if next.is_empty() || admitted == total {
        return message;
    }
    if admitted == 0 {
        return message
            .line("WARNING: no signer runs one of these builds, so all transfers will wait.");
    }
    let others = phrase!("{} of {} signers", total.saturating_sub(admitted), total);
    message.line(phrase!("WARNING: {} run none of these builds, and will get no new work.", others))
}

fn describe_log_keys(ed25519: &Bytes, ml_dsa_44: &Bytes) -> Message {
    Message::default()
        .line(phrase!("  ed25519 {}", ed25519))
        .line(phrase!("  ml-dsa-44 SHA-256 {}", Digest::sha256(ml_dsa_44.as_slice())))
}

/// Lists the removed (`-`), added (`+`) and unchanged items.
fn list_changes<T: Ord>(
    before: &BTreeSet<T>,
    after: &BTreeSet<T>,
    name: impl Fn(&T) -> Phrase,
) -> Message {
    Message::default()
        .lines(before.difference(after).map(|gone| phrase!("  - {}", name(gone))))
        .lines(after.difference(before).map(|new| phrase!("  + {}", name(new))))
        .lines(after.intersection(before).map(|kept| phrase!("    {}", name(kept))))
}

fn current_rights(governance: &ActiveGovernance, user: UserId) -> Message {
    let unknown = || Message::default().line(phrase!("user {}, who is not enrolled", user));
    governance.users.get(&user).map_or_else(unknown, describe_user)
}
