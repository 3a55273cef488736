//! Steps of the attack simulator in which a board member works with the attacker, and tries to pass
//! for a quorum alone. The insider is `users[0]`, and `payees[3]` is the attacker's address.

use std::sync::Arc;
use strongroom_domain::{
    AddressPath, Command, DepositId, ProposalId,
    approval_key::ApprovalKey,
    approval_message::{self, Vote},
    attestation::AttestedFact,
    bulk_approval_message, fact_content,
    governance::{Role, Rollback, UserChange},
    proposal::{ConfirmOnChain, Subject},
    proposal_context,
};
use strongroom_domain_testkit::{
    builders::rollback_certificate,
    genesis::{allowlisted, quorums, user},
    names::{evidence, key_of, label, public},
};

use crate::{
    simulation::Simulation,
    stage::{COIN, COOLING_OFF_S, POLICY_DELAY_S, WALLETS},
};

const KIND: &str = "insider's vote";

impl Simulation {
    /// Proposes a change that would give the insider a second vote, or make one enough.
    pub(crate) fn seize_governance(&mut self) -> Option<()> {
        let actors = Arc::clone(&self.actors);
        let accomplice =
            user(strongroom_domain::UserId(self.new_id()), &[Role::Approver], &["board"]);
        let key = ApprovalKey::Ed25519 { key: public(&key_of(accomplice.id.0)) };
        let (roles, groups) = ([Role::Approver].into(), [label("board")].into());
        let change = self.pick([
            UserChange::AddKey { user: actors.users[0].id, key: key.clone() },
            UserChange::AddKey { user: actors.users[1].id, key },
            UserChange::Enroll(accomplice),
            UserChange::ChangeRights { user: actors.users[3].id, roles, groups },
            UserChange::ChangeQuorums(quorums(1, "board")),
            UserChange::Remove { user: actors.users[1].id },
        ])?;
        let before = self.log();
        self.pass_alone(Subject::Users(change));
        let from = self.log().state.head;
        let abandoned = from.position.next()?;
        let rollback =
            Rollback { log: actors.log, number: 1, abandoned, from, abandons_witnessed: true };
        let certificate =
            rollback_certificate(rollback, &[actors.users[0].id; 2][..self.pick(1..3)?]);
        self.write_false(KIND, Command::RollBackLog(certificate));
        let after = self.log();
        if after.state.governance.in_force().ok()? != before.state.governance.in_force().ok()? {
            self.violation.get_or_insert(("lone-insider", "the governance changed".to_owned()));
        }
        Some(())
    }

    /// Proposes a policy that allows the attacker's address, and withdraws to it.
    pub(crate) fn allowlist_attacker(&mut self) -> Option<()> {
        let version = self.log().state.governance.in_force().ok()?.policy.version + 1;
        let mut policy = self.actors.policy(version, false);
        let (network, address) = (self.actors.layout.network, self.actors.payees[3].clone());
        policy.destinations.push(allowlisted(network, address, "supplier"));
        let proposal = self.pass_alone(policy.into())?;
        self.advance_server_clock(POLICY_DELAY_S);
        self.write_false(KIND, Command::EnactProposal { proposal }).then_some(())?;
        self.advance_server_clock(COOLING_OFF_S);
        let transfer = self.request(Some(3))?;
        self.advance(transfer, 3)
    }

    /// Invents a deposit, and confirms it in place of the observers.
    pub(crate) fn confirm_invented_deposit(&mut self) -> Option<()> {
        let address = self.address(WALLETS[0], AddressPath::deposit(1))?;
        let seen = self.payment_to(WALLETS[0], &address, self.actors.native_asset(), 4 * COIN)?;
        let deposit = DepositId::derive(self.actors.layout.network, &seen.locator);
        self.write_false("invented deposit", Command::SeeDeposit { deposit, seen });
        self.credit(deposit);
        let fact = AttestedFact::Deposit(deposit);
        let content = fact_content(&self.log().state, fact)?;
        self.pass_alone(ConfirmOnChain { fact, content }.into());
        self.credit(deposit).then(|| self.cash_out())?
    }

    /// Opens a proposal that the institution doesn't want. The insider votes for it in every form
    /// and under every name, and the other approvers are asked too.
    fn pass_alone(&mut self, subject: Subject) -> Option<ProposalId> {
        let actors = Arc::clone(&self.actors);
        let insider = &actors.users[0];
        let (proposal, command) = self.proposal(subject);
        self.write_false("insider's proposal", command).then_some(())?;
        for approver in [0, 0, 1, 2, 3].map(|index| actors.users[index].id) {
            let log = self.log();
            let Some(votes) = log.state.proposals[&proposal].votes() else { break };
            let context = proposal_context(&log.state, proposal).ok()?;
            let vote = Vote::Approve;
            let text = approval_message::approval(&log.state, &context, votes, vote, approver);
            let (key, proof) = (public(&insider.key), evidence(&insider.key, &text));
            let command =
                Command::CastVote { proposal, vote, approver, key: key.clone(), evidence: proof };
            if !self.write_false(KIND, command.clone()) {
                self.force(&command, command.clone());
            }
            if let Ok(text) = bulk_approval_message(&log.state, &[proposal], approver) {
                let (proposals, evidence) = (vec![proposal; 2], evidence(&insider.key, &text));
                self.write_false(KIND, Command::BulkApprove { proposals, approver, key, evidence });
            }
        }
        self.collect_votes(proposal);
        Some(proposal)
    }
}
