//! Ceremonies, in which signers generate a key. A quorum approves the plan. Then the participants
//! exchange messages in rounds, and each confirms the public key that it has computed. The key can
//! be used only if all have confirmed the same one.

use super::{
    Events, check_programs, check_trusted, custody,
    proposal::{self, NewProposal},
    signers, tiers,
};
use crate::{
    Aggregate as _, KeyId, PersonId, Refusal, Rule, State, Stream, Timestamp,
    aggregate::existing_or_new,
    key::{
        self, Ceremony, CeremonyPlan, Confirmed, CosignerProven, Custody, Halted, Key, KeyEvent,
        KeyRequest, Proven, Quarantined, RoundPublished,
    },
    proposal::{Fulfilled, KeyCeremony, ProposalEvent, Subject},
    statement,
};

pub(super) fn request(
    state: &State,
    request: KeyRequest,
    maker: PersonId,
    expires_at: Timestamp,
    now: Timestamp,
) -> Result<Events, Refusal> {
    let charter = state.charter.in_force()?;
    let plan = request.plan.clone();
    let new_proposal = NewProposal { id: request.proposal, maker, expires_at };
    let cosigners = request.cosigners.clone();
    if let Some(stranger) = plan.participants.iter().find(|id| !charter.signers.contains_key(id)) {
        let reason = format!("signer {stranger} is not in the charter");
        return Err(Refusal::new(Rule::SignerState, reason));
    }
    check_trusted(state, &plan.participants)?;
    check_programs(state, &plan.participants)?;
    tiers::check_participants(charter, plan.protocol, &plan.participants)?;
    tiers::check_witnesses(charter, &plan, cosigners.len())?;
    let id = plan.key;
    let key = existing_or_new(&state.keys, &id);
    let requested = key.decide(key::Command::Request { request, maker })?;
    check_derived_keys(state, &plan)?;
    // The quorum approves the cosigners' keys too, so its approval holds for no others.
    let subject = Subject::from(KeyCeremony { plan, cosigners });
    let quorums = subject.quorums(state)?;
    let opened = proposal::open(state, new_proposal, subject, quorums, now)?;
    Ok(Events::default()
        .with(Stream::Key(id), requested)
        .with(Stream::Proposal(new_proposal.id), opened))
}

/// Refuses a multisig key for which offline signers would derive the same keys as for another one. Both
/// wallets would have the same addresses, so the funds of the cold one could be spent by the rules of a
/// hot one.
fn check_derived_keys(state: &State, plan: &CeremonyPlan) -> Result<(), Refusal> {
    let is_multisig = |other: &CeremonyPlan| other.protocol.custody() == Custody::Cosigners;
    let mut others = state.keys.values().filter_map(Key::plan);
    let conflicting =
        others.find(|other| is_multisig(other) && other.key.account() == plan.key.account());
    match conflicting.filter(|_| is_multisig(plan)) {
        None => Ok(()),
        Some(CeremonyPlan { key, .. }) => {
            let reason = format!(
                "its id ends with the same 31 bits as key {key}, so offline signers would derive \
                 the same keys: choose another id"
            );
            Err(Refusal::new(Rule::IdTaken, reason))
        }
    }
}

pub(super) fn publish_round(
    state: &State,
    id: KeyId,
    published: RoundPublished,
) -> Result<Events, Refusal> {
    check_trusted(state, [&published.signer])?;
    let events = custody::key(state, id)?.decide(key::Command::PublishRound(published))?;
    Ok(Events::default().with(Stream::Key(id), events))
}

pub(super) fn prove(state: &State, id: KeyId, proven: Proven) -> Result<Events, Refusal> {
    let events = custody::key(state, id)?.decide(key::Command::Prove(proven))?;
    Ok(Events::default().with(Stream::Key(id), events))
}

pub(super) fn prove_cosigner(
    state: &State,
    id: KeyId,
    proven: CosignerProven,
) -> Result<Events, Refusal> {
    let events = custody::key(state, id)?.decide(key::Command::ProveCosigner(proven))?;
    Ok(Events::default().with(Stream::Key(id), events))
}

/// Checks that a signer confirmed the key with the identity key that the charter lists.
fn check_confirmation(state: &State, id: KeyId, confirmed: &Confirmed) -> Result<(), Refusal> {
    let charter = state.charter.in_force()?;
    let Confirmed { signer, public_key, public_package, signature } = confirmed;
    let text = statement::confirmation(charter.log, id, *signer, public_key, public_package);
    let key = custody::key(state, id)?;
    let protocol = match key {
        Key::Requested(KeyRequest { plan, .. }) | Key::Ceremony(Ceremony { plan, .. }) => {
            plan.protocol
        }
        Key::Active(active) | Key::Quarantined(active) => active.plan.protocol,
        Key::Unknown | Key::Failed => {
            return Err(Refusal::new(Rule::KeyState, format!("the key is {}", key.name())));
        }
    };
    if !protocol.is_public_key(public_key)
        || !signers::has_signed(state, *signer, &text, signature)?
    {
        let reason = format!("signer {signer} did not sign this confirmation");
        return Err(Refusal::new(Rule::CeremonySignature, reason));
    }
    Ok(())
}

pub(super) fn confirm(state: &State, id: KeyId, confirmed: Confirmed) -> Result<Events, Refusal> {
    check_confirmation(state, id, &confirmed)?;
    check_trusted(state, [&confirmed.signer])?;
    let key = custody::key(state, id)?;
    let events = key.decide(key::Command::Confirm(confirmed))?;
    let active = events.iter().any(|event| matches!(event, KeyEvent::Activated(_)));
    let mut decision = Events::default().with(Stream::Key(id), events);
    if let (true, Key::Ceremony(ceremony)) = (active, key) {
        let fulfilled = ProposalEvent::from(Fulfilled {});
        decision.add(Stream::Proposal(ceremony.proposal), vec![fulfilled]);
    }
    Ok(decision)
}

pub(super) fn fail(state: &State, id: KeyId, reason: String) -> Result<Events, Refusal> {
    let key = custody::key(state, id)?;
    let proposal = match key {
        Key::Ceremony(ceremony) => Some(ceremony.proposal),
        // Otherwise its proposal could not be answered or cancelled any more.
        Key::Requested(_) => {
            let reason = "the ceremony awaits its approval: cancel its proposal instead";
            return Err(Refusal::new(Rule::KeyState, reason));
        }
        Key::Unknown | Key::Active(_) | Key::Failed | Key::Quarantined(_) => None,
    };
    let events = key.decide(key::Command::Fail { reason: reason.clone() })?;
    let mut decision = Events::default().with(Stream::Key(id), events);
    if let Some(id) = proposal {
        let burnt = proposal::find(state, id)?.decide(crate::proposal::Command::Burn { reason })?;
        decision.add(Stream::Proposal(id), burnt);
    }
    Ok(decision)
}

pub(super) fn quarantine(
    state: &State,
    id: KeyId,
    quarantined: Quarantined,
) -> Result<Events, Refusal> {
    let events = custody::key(state, id)?.decide(key::Command::Quarantine(quarantined))?;
    Ok(Events::default().with(Stream::Key(id), events))
}

/// Lets one officer quarantine a key at once.
pub(super) fn halt(state: &State, id: KeyId, halted: Halted) -> Result<Events, Refusal> {
    state.charter.in_force()?.require_role(halted.person, crate::charter::Role::Officer)?;
    let events = custody::key(state, id)?.decide(key::Command::Halt(halted))?;
    Ok(Events::default().with(Stream::Key(id), events))
}
