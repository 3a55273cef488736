//! The English wording shared by all histories that the `explain` command prints. `Narrator`
//! describes users, proposals (requests for a quorum's approval), freezes and journal entries. Each
//! description is a summary line followed by details.

use strongroom_domain::{
    Amount, Asset, Bytes, Command, Reason, State, UserId,
    account::JournalEntry,
    approval_key::{ApprovalKey, VoteEvidence},
    freeze::FreezeEvent,
    governance::ActiveGovernance,
    labels::LabelTarget,
    policy::{Quorum, Quorums},
    proposal::{Opened, ProposalEvent, ProposedTransfer, Subject, TransferAnomaly},
    reason::ReasonRenderer,
    transfer::SafeSubmission,
};
use strongroom_replay::ledger_account;

/// Describes events, using the labels, roles and tokens as of their entry.
#[derive(Clone, Copy)]
pub(super) struct Narrator<'a> {
    pub(super) state: &'a State,
    pub(super) governance: &'a ActiveGovernance,
    /// The entry's command.
    pub(super) command: &'a Command,
}

impl Narrator<'_> {
    /// Describes a user by ID and roles, because the log contains no names.
    pub(super) fn user(self, id: UserId) -> String {
        if id == UserId::SERVER {
            return "The server".to_owned();
        }
        let roles = match self.governance.users.get(&id) {
            Some(user) if user.auto_approver => "an auto-approver".to_owned(),
            Some(user) => listed(user.roles.iter().map(|role| role.name())),
            None => "no role in the governance configuration".to_owned(),
        };
        format!("User {id} ({roles})")
    }

    pub(super) fn label_and_id(self, labeled: LabelTarget) -> String {
        match self.state.labels.get(labeled) {
            Some(label) => format!("\"{label}\" ({})", labeled.id()),
            None => labeled.id(),
        }
    }

    /// Says what a hot wallet's call does for a Safe, starting with the verb.
    pub(super) fn submission(self, submission: &SafeSubmission) -> String {
        let safe = self.label_and_id(LabelTarget::Wallet(submission.safe));
        match submission.transfer {
            Some(id) => format!(
                "submits what the owners of the Safe of wallet {safe} have signed. For that run: explain {id}"
            ),
            None => format!("deploys the Safe of wallet {safe}"),
        }
    }

    pub(super) fn quantity(self, amount: Amount, asset: Asset) -> String {
        self.governance.policy.tokens.quantity(amount, asset)
    }

    /// Renders a reason without its next step, which is of no use in a history.
    pub(super) fn reason(self, reason: &Reason) -> String {
        ReasonRenderer::new(self.state).summary(reason)
    }

    pub(super) fn journal(self, heading: String, asset: Asset, entries: &[JournalEntry]) -> String {
        let lines = entries.iter().map(|entry| {
            let amount = self.quantity(entry.amount, asset);
            let debit = ledger_account(entry.debit);
            let credit = ledger_account(entry.credit);
            format!("- {amount}: debit {debit}, credit {credit} ({:?})", entry.purpose)
        });
        with_details(heading, lines)
    }

    pub(super) fn freeze(self, event: &FreezeEvent) -> String {
        match event {
            FreezeEvent::Set(set) if set.user == UserId::SERVER => "A rollback of the log froze \
                everything.\nNo signer signs until a quorum lifts the freeze."
                .to_owned(),
            FreezeEvent::Set(set) => format!(
                "{} froze {}: {:?}\nNo signer signs for it until a quorum lifts the freeze.",
                self.user(set.user),
                set.scope,
                set.reason
            ),
            FreezeEvent::HaltRecorded(recorded) => format!(
                "{} halted all signers: {:?}\n{}",
                self.user(recorded.signed.halt.officer),
                recorded.signed.halt.reason,
                if recorded.unverified_by.is_some() {
                    "The signature is not verified: a quorum recorded this halt only to lift it."
                } else {
                    "No signer uses a key until a quorum lifts the halt."
                }
            ),
            FreezeEvent::Lifted(lifted) => format!("A quorum lifted freeze {}.", lifted.freeze),
        }
    }

    pub(super) fn proposal(self, event: &ProposalEvent) -> String {
        match event {
            ProposalEvent::Opened(opened) => self.opened(opened),
            ProposalEvent::Blocked(blocked) => {
                format!("The server refused the book transfer: {}.", self.reason(&blocked.reason))
            }
            ProposalEvent::Extended(extended) => {
                format!("The approval lasts until {}.", extended.until)
            }
            ProposalEvent::Vetoed(vetoed) => format!("{} vetoed it.", self.user(vetoed.user)),
            ProposalEvent::Approved(vote) => {
                self.vote("approved", vote.approver, &vote.key, vote.evidence_in(self.command))
            }
            ProposalEvent::RejectionRecorded(vote) => {
                self.vote("rejected", vote.approver, &vote.key, Some(&vote.evidence))
            }
            ProposalEvent::QuorumReached(reached) => {
                format!("The quorum was reached by {} approvals.", reached.approvers.len())
            }
            ProposalEvent::Rejected(_) => {
                "So many users rejected it that the quorum can't be reached any more.".into()
            }
            ProposalEvent::Expired(_) => "The time to vote ran out.".into(),
            ProposalEvent::Canceled(_) => "The user who asked canceled the proposal.".into(),
            ProposalEvent::Fulfilled(_) => {
                "What was approved has happened. The approvals can't be used again.".into()
            }
            ProposalEvent::Voided(voided) => {
                format!("The approvals can't be used any more: {}.", self.reason(&voided.reason))
            }
        }
    }

    fn vote(
        self,
        verb: &str,
        approver: UserId,
        key: &Bytes,
        evidence: Option<&VoteEvidence>,
    ) -> String {
        let signature = evidence.map_or_default(|evidence| evidence.signature().to_string());
        let kind =
            match self.governance.users.get(&approver).and_then(|user| user.approval_key(key)) {
                None | Some(ApprovalKey::Ed25519 { .. }) => "Ed25519",
                Some(ApprovalKey::P256 { .. }) => "P-256",
                Some(ApprovalKey::WebAuthn { .. }) => "passkey's P-256",
            };
        format!(
            "{} {verb}.\nThe governance configuration lists {kind} key {key} for this user.\n\
             Verified signature: {signature}",
            self.user(approver)
        )
    }

    fn opened(self, opened: &Opened) -> String {
        let Opened { initiator, quorums, policy_version, expires_at, delay_s, subject, .. } =
            opened;
        let mut lines = vec![
            format!("{} opened the proposal.", self.user(*initiator)),
            needed(quorums),
            format!("Policy version {policy_version}. Votes count until {expires_at}."),
        ];
        if let Subject::Transfer(ProposedTransfer { intent, known_as, unusual, .. }) = subject {
            lines.push(format!("The destination is known as {known_as}."));

            lines.extend(unusual.iter().map(|circumstance| match circumstance {
                TransferAnomaly::FirstWithdrawal => {
                    "Unusual: the first payment to this destination.".into()
                }
                TransferAnomaly::LargestAmount { so_far } => {
                    let so_far = self.quantity(*so_far, intent.asset);
                    format!("Unusual: the largest withdrawal there so far was at most {so_far}.")
                }
                TransferAnomaly::NewDestination { since } => format!(
                    "Unusual: the destination has been on the allowlist only since {since}."
                ),
            }));
        }
        if *delay_s > 0 {
            lines.push(format!("After the approval it waits {delay_s} s, and can be stopped."));
        }
        lines.join("\n")
    }
}

/// Describes how many approvals are needed, and from which users.
pub(super) fn needed(quorums: &Quorums) -> String {
    let describe = |quorum: &Quorum| {
        let users = listed(&quorum.group);
        format!("{} of these {} users: {users}", quorum.approvals, quorum.group.len())
    };
    format!("It needs {}.", quorums.0.iter().map(describe).collect::<Vec<_>>().join(", and "))
}

pub(super) fn listed(items: impl IntoIterator<Item = impl ToString>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(", ")
}

pub(super) fn with_details(heading: String, details: impl IntoIterator<Item = String>) -> String {
    details.into_iter().fold(heading, |text, line| text + "\n" + &line)
}
