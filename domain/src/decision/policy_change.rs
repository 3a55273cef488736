//! Policies come into force after their quorum and delay, unless an officer vetoes them. One
//! officer can put a stricter policy in force at once.

use super::{
    Events,
    proposal::{answers_unless_closed, find, is_void},
};
use crate::{
    Aggregate as _, PersonId, ProposalId, Refusal, Rule, State, Stream, Timestamp,
    charter::{self, PolicyChanged, PolicyTightened, Role},
    policy::Policy,
    proposal::{self, Answers, Proposal, Subject},
};

fn policy_of(state: &State, id: ProposalId) -> Result<(&Proposal, &Answers, &Policy), Refusal> {
    let proposal = find(state, id)?;
    let answers = answers_unless_closed(proposal)?;
    let Subject::PolicyChange(policy) = &answers.opened.subject else {
        return Err(Refusal::new(Rule::ProposalKind, "the proposal isn't about a policy"));
    };
    Ok((proposal, answers, policy))
}

/// Puts an approved policy in force once its delay is over. Voids the approvals instead if the
/// policy can't come into force any more, and without waiting if too few of them still count.
pub(super) fn enact(state: &State, id: ProposalId, now: Timestamp) -> Result<Events, Refusal> {
    let (proposal, answers, policy) = policy_of(state, id)?;
    let Some(approved_at) = answers.approved_at else {
        return Err(Refusal::new(Rule::PolicyDelay, "too few have approved it"));
    };
    let in_force_at = approved_at.plus_seconds(answers.opened.delay_s);
    if now < in_force_at && !is_void(state, proposal) {
        let reason = format!("any officer can veto it until {in_force_at}");
        return Err(Refusal::new(Rule::PolicyDelay, reason));
    }
    match decide_enactment(state, id, proposal, policy) {
        Ok(events) => {
            let mut decision = Events::default().with(Stream::Charter, events);
            let fulfilled = proposal.decide(proposal::Command::Fulfil)?;
            decision.add(Stream::Proposal(id), fulfilled);
            Ok(decision)
        }
        Err(refusal) => {
            let burn = proposal::Command::Burn { reason: refusal.to_string() };
            let burnt = proposal.decide(burn)?;
            Ok(Events::default().with(Stream::Proposal(id), burnt))
        }
    }
}

fn decide_enactment(
    state: &State,
    id: ProposalId,
    proposal: &Proposal,
    policy: &Policy,
) -> Result<Vec<charter::CharterEvent>, Refusal> {
    if is_void(state, proposal) {
        let reason = "of those who agreed, too few are approvers any more";
        return Err(Refusal::new(Rule::PolicyDelay, reason));
    }
    let changed = PolicyChanged { proposal: id, policy: policy.clone() };
    state.charter.decide(charter::Command::EnactPolicy(changed))
}

/// Lets an officer stop an approved policy before it comes into force.
pub(super) fn veto(state: &State, id: ProposalId, officer: PersonId) -> Result<Events, Refusal> {
    state.charter.in_force()?.require_role(officer, Role::Officer)?;
    let (proposal, ..) = policy_of(state, id)?;
    let events = proposal.decide(proposal::Command::Veto { person: officer })?;
    Ok(Events::default().with(Stream::Proposal(id), events))
}

/// Lets an officer put a policy in force that allows nothing which the last one forbade.
pub(super) fn tighten(state: &State, policy: Policy, officer: PersonId) -> Result<Events, Refusal> {
    let tightened = PolicyTightened { person: officer, policy };
    let events = state.charter.decide(charter::Command::Tighten(tightened))?;
    Ok(Events::default().with(Stream::Charter, events))
}
