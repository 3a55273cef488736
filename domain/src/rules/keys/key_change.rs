//! Rules for changing a threshold key's shares: a *refresh* keeps the participants, and a *reshare*
//! adds or drops some.
//!
//! Every participant gets a new share of the same key, so addresses don't change, and a dropped
//! participant's share no longer combines with the others. A quorum approves the change, and the
//! old shares stay in use until every new participant has confirmed its own. *Helpers* are the
//! existing participants that compute a joining signer's share.

use super::{signers, tiers};
use crate::{
    aggregates::{
        approvals::proposal::Subject,
        keys::key::{
            ActiveKey, ChangeCommand, Command, EpochConfirmed, Joining, KeyChange, KeyEvent,
        },
        policy::OnCompromise,
    },
    rules::{
        DecisionResult, approval_message,
        approvals::proposal::{self, NewProposal},
    },
    state::{Event, State},
};
use std::collections::BTreeSet;
use strongroom_primitives::{ErrorCode, KeyId, Reason, Refusal, SignerId, Timestamp, reasons};

/// Plans a change that drops the signers in `dropped` and adds `joining`.
///
/// The helpers are the first `threshold` remaining participants that are not quarantined.
pub fn planned_change(
    state: &State,
    key: KeyId,
    dropped: BTreeSet<SignerId>,
    joining: Option<SignerId>,
) -> Result<KeyChange, Refusal> {
    let active = state.key(key).existing()?;
    let mut helpers: Vec<SignerId> = active.signers();
    helpers.retain(|id| !dropped.contains(id) && signers::check_trusted(state, [id]).is_ok());
    helpers.truncate(usize::from(active.plan.threshold));
    let change = KeyChange { key, dropped, joining: None, helpers };
    Ok(match joining {
        Some(joining) => with_joiner(active, change, joining),
        None => change,
    })
}

/// Plans a change in which `joining` restores the share of `lost` from the security officers' backup
/// shards, without helpers. It also drops the signers in `dropped`.
///
/// `joining` may equal `lost`, if that signer has a new disk.
pub fn restoring_change(
    state: &State,
    key: KeyId,
    mut dropped: BTreeSet<SignerId>,
    lost: SignerId,
    joining: SignerId,
) -> Result<KeyChange, Refusal> {
    let Some(index) = state.key(key).existing()?.index_of(lost) else {
        return ErrorCode::CeremonyPlan.refuse(reasons::signer_holds_no_share(lost));
    };
    dropped.insert(lost);
    let joining = Some(Joining { signer: joining, index });
    Ok(KeyChange { key, dropped, joining, helpers: Vec::new() })
}

/// Adds `signer` at the first index that the rules allow: a dropped participant's, or else the lowest
/// free one. If they allow none, it takes the first, so that the request gets that refusal.
fn with_joiner(active: &ActiveKey, change: KeyChange, signer: SignerId) -> KeyChange {
    let vacated = active.participants.iter().filter(|(_, id)| change.dropped.contains(id));
    let lowest_free = (1..=u16::MAX).find(|index| !active.participants.contains_key(index));
    let indices = vacated.map(|(index, _)| *index).chain(lowest_free);
    let mut changes = indices
        .map(|index| KeyChange { joining: Some(Joining { signer, index }), ..change.clone() });
    let allowed = changes.clone().find(|change| change.participants_after(active).is_ok());
    allowed.or_else(|| changes.next()).unwrap_or(change)
}

/// Checks that all participants after the change are enrolled, suit the key's protocol and are not
/// quarantined.
fn check_new_participants(state: &State, change: &KeyChange) -> Result<(), Refusal> {
    let active = state.key(change.key).existing()?;
    let governance = state.governance.in_force()?;
    let after = change.participants_after(active)?;
    signers::check_enrolled(state, after.values())?;
    tiers::check_participants(governance, active.plan.protocol, after.values())?;
    signers::check_trusted(state, after.values())
}

/// Refuses to merely drop a quarantined participant if the policy requires key rotation after a
/// compromise, because a stolen share may help to reveal the key.
fn check_policy(state: &State, change: &KeyChange) -> Result<(), Refusal> {
    let active = state.key(change.key).existing()?;
    let policy = state.policy()?;
    if signers::check_trusted(state, &change.dropped).is_ok() {
        return Ok(());
    }
    for &wallet in &active.wallets {
        let active_wallet = state.active_wallet(wallet)?;
        let response = policy.on_compromise(wallet, active_wallet.tier, active_wallet.network);
        if let Some((rule, OnCompromise::Rotate)) = response {
            return ErrorCode::Policy.refuse(reasons::compromise_requires_rotation(rule, wallet));
        }
    }
    Ok(())
}

/// Refuses participants that would make the key's wallet warmer (more exposed) than its tier
/// allows.
fn check_tier(state: &State, change: &KeyChange) -> Result<(), Refusal> {
    let active = state.key(change.key).existing()?;
    // All wallets of a key have the same tier.
    let Some(&wallet) = active.wallets.first() else { return Ok(()) };
    let tier = state.active_wallet(wallet)?.tier;
    // The old participants count too, because they can sign until the change completes.
    let mut signers = active.all_signers();
    signers.extend(change.participants_after(active)?.into_values());
    tiers::check(state, active, tier, signers)
}

/// Validates a change. Runs again before each retry, because signers, admitted builds and the
/// policy can change after its approval.
fn check_change(state: &State, change: &KeyChange) -> Result<(), Refusal> {
    let active = state.key(change.key).existing()?;
    check_new_participants(state, change)?;
    signers::check_builds(state, change.participants_after(active)?.values())?;
    check_policy(state, change)?;
    check_tier(state, change)
}

/// Validates a change, and opens the proposal to approve it.
pub(in crate::rules) fn request(
    state: &State,
    new_proposal: NewProposal,
    change: KeyChange,
    now: Timestamp,
) -> DecisionResult {
    let NewProposal { id, initiator, .. } = new_proposal;
    let key_id = change.key;
    check_change(state, &change)?;
    let subject = Subject::from(change.clone());
    let requested = ChangeCommand::Request { change, proposal: id, initiator };
    let requested = state.decide_key(key_id, Command::Change(requested))?;
    let quorums = subject.quorums(state)?;
    Ok(requested.and(proposal::open(state, new_proposal, subject, quorums, now)?))
}

/// Restarts an approved change after a failure, with a new set of helpers.
pub(in crate::rules) fn retry(
    state: &State,
    id: KeyId,
    helpers: Vec<SignerId>,
    reason: Reason,
) -> DecisionResult {
    let active = state.key(id).existing()?;
    if let Some(change) = &active.change {
        check_change(state, &KeyChange { helpers: helpers.clone(), ..change.request.clone() })?;
    }
    state.decide_key(id, Command::Change(ChangeCommand::Retry { helpers, reason }))
}

/// Checks that a participant's confirmation is signed with its enrolled identity key.
fn check_confirmation(state: &State, id: KeyId, confirmed: &EpochConfirmed) -> Result<(), Refusal> {
    let governance = state.governance.in_force()?;
    let EpochConfirmed { signer, epoch, public_key, public_package, signature } = confirmed;
    let text = approval_message::epoch_confirmation(
        governance.log,
        id,
        *epoch,
        *signer,
        public_key,
        public_package,
    );
    if signers::has_signed(state, *signer, &text, signature)? {
        return Ok(());
    }
    ErrorCode::CeremonySignature.refuse(reasons::key_confirmation_invalid(*signer))
}

/// Records that a participant has stored its new share. The last confirmation switches the key to
/// the new shares and fulfills the proposal.
pub(in crate::rules) fn confirm(
    state: &State,
    id: KeyId,
    confirmed: EpochConfirmed,
) -> DecisionResult {
    let active = state.key(id).existing()?;
    check_confirmation(state, id, &confirmed)?;
    signers::check_trusted(state, [&confirmed.signer])?;
    let events = state.decide_key(id, Command::Change(ChangeCommand::Confirm(confirmed)))?;
    if let Some(change) = &active.change
        && events.any(|event| matches!(event, Event::Key(KeyEvent::EpochAdvanced(_))))
    {
        proposal::check_still_approved(state, change.proposal)?;
        return Ok(events.and(proposal::fulfilled(change.proposal)));
    }
    Ok(events)
}

/// Abandons an approved change, and voids its proposal.
pub(in crate::rules) fn fail(state: &State, id: KeyId, reason: &Reason) -> DecisionResult {
    let active = state.key(id).existing()?;
    let Some(change) = active.change.as_ref().filter(|change| change.approved) else {
        // Failing an unapproved change would leave a proposal that can be neither voted on nor
        // canceled.
        return ErrorCode::KeyState.refuse(reasons::no_approved_key_change());
    };
    let fail = Command::Change(ChangeCommand::Fail { reason: reason.clone() });
    Ok(state.decide_key(id, fail)?.and(proposal::void(state, change.proposal, reason)?))
}
