//! Changes of a key's shares, for example because a signer is replaced. All participants get new shares
//! of the same key, so its addresses stay, and the share of a dropped participant no longer combines with theirs. The
//! old shares stay in use until every new participant has confirmed its own.

use super::{
    DecisionResult,
    proposal::{self, NewProposal},
    signers, tiers,
};
use crate::{
    ErrorCode, Event, KeyId, Refusal, SignerId, State, Timestamp, approval_message,
    key::{ChangeCommand, Command, EpochConfirmed, Joining, KeyChange, KeyEvent},
    policy::OnCompromise,
    proposal::Subject,
};
use std::collections::BTreeSet;

/// Returns the change that drops and adds these signers. The one that joins gets the number of a
/// dropped share, or the lowest free one. As many of the other participants as must sign help to make
/// the shares.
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
    let dropped_participant =
        active.participants.iter().find(|(_, participant)| dropped.contains(participant));
    let lowest_free = || (1..=u16::MAX).find(|index| !active.participants.contains_key(index));
    let index = dropped_participant.map(|(index, _)| *index).or_else(lowest_free);
    let joining = joining.zip(index).map(|(signer, index)| Joining { signer, index });
    Ok(KeyChange { key, dropped, joining, helpers })
}

/// Returns the change that restores a lost share from officers' shards of its backup, without help
/// from other participants. The signer that joins can be the one that lost it, with a new disk.
pub fn restoring_change(
    state: &State,
    key: KeyId,
    lost: SignerId,
    joining: SignerId,
) -> Result<KeyChange, Refusal> {
    let active = state.key(key).existing()?;
    let Some(index) = active.index_of(lost) else {
        return ErrorCode::CeremonyPlan.refuse(format!("signer {lost} does not hold the key"));
    };
    let joining = Some(Joining { signer: joining, index });
    Ok(KeyChange { key, dropped: [lost].into(), joining, helpers: Vec::new() })
}

/// Checks that all new participants are in the governance configuration, and that nobody has quarantined them.
fn check_new_participants(state: &State, change: &KeyChange) -> Result<(), Refusal> {
    let active = state.key(change.key).existing()?;
    let governance = state.governance.in_force()?;
    let after = change.participants_after(active)?;
    signers::check_enrolled(state, after.values())?;
    tiers::check_participants(governance, active.plan.protocol, after.values())?;
    signers::check_trusted(state, after.values())
}

/// Refuses to just drop a quarantined participant if the policy requires another key after a compromise,
/// because a stolen share may reveal the key.
fn check_policy(state: &State, change: &KeyChange) -> Result<(), Refusal> {
    let active = state.key(change.key).existing()?;
    let policy = state.policy()?;
    let Some(wallet) = active.wallet else { return Ok(()) };
    if signers::check_trusted(state, &change.dropped).is_ok() {
        return Ok(());
    }
    let active_wallet = state.active_wallet(wallet)?;
    match policy.on_compromise(wallet, active_wallet.tier, active_wallet.network) {
        Some((rule, OnCompromise::Rotate)) => {
            let reason = format!(
                "{rule}: a quarantined signer holds the key of wallet {wallet}: rotate the wallet \
                 to another key instead"
            );
            ErrorCode::Policy.refuse(reason)
        }
        Some((_, OnCompromise::Refresh)) | None => Ok(()),
    }
}

/// Refuses new participants if a wallet would then be warmer than its tier says.
fn check_tier(state: &State, change: &KeyChange) -> Result<(), Refusal> {
    let active = state.key(change.key).existing()?;
    let Some(wallet) = active.wallet else { return Ok(()) };
    let tier = state.active_wallet(wallet)?.tier;
    // Until the change is complete, the old participants can sign.
    let mut signers = active.all_signers();
    signers.extend(change.participants_after(active)?.into_values());
    tiers::check(state, active, tier, signers)
}

/// Checks a change before each try, because signers, admitted builds and the policy can change after its approval.
fn check_change(state: &State, change: &KeyChange) -> Result<(), Refusal> {
    let active = state.key(change.key).existing()?;
    check_new_participants(state, change)?;
    signers::check_builds(state, change.participants_after(active)?.values())?;
    check_policy(state, change)?;
    check_tier(state, change)
}

pub(super) fn request(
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

pub(super) fn retry(
    state: &State,
    id: KeyId,
    helpers: Vec<SignerId>,
    reason: String,
) -> DecisionResult {
    let active = state.key(id).existing()?;
    if let Some(change) = &active.change {
        check_change(state, &KeyChange { helpers: helpers.clone(), ..change.request.clone() })?;
    }
    state.decide_key(id, Command::Change(ChangeCommand::Retry { helpers, reason }))
}

/// Checks that a participant confirmed its share with the identity key that the governance configuration lists.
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
    ErrorCode::CeremonySignature.refuse(format!("signer {signer} did not sign this confirmation"))
}

pub(super) fn confirm(state: &State, id: KeyId, confirmed: EpochConfirmed) -> DecisionResult {
    let active = state.key(id).existing()?;
    check_confirmation(state, id, &confirmed)?;
    signers::check_trusted(state, [&confirmed.signer])?;
    let events = state.decide_key(id, Command::Change(ChangeCommand::Confirm(confirmed)))?;
    if let Some(change) = &active.change
        && events.any(|event| matches!(event, Event::Key(KeyEvent::EpochAdvanced(_))))
    {
        return Ok(events.and(proposal::fulfilled(change.proposal)));
    }
    Ok(events)
}

pub(super) fn fail(state: &State, id: KeyId, reason: &str) -> DecisionResult {
    let active = state.key(id).existing()?;
    let Some(change) = active.change.as_ref().filter(|change| change.approved) else {
        // Otherwise its proposal could not be voted on or canceled any more.
        let reason = "no approved change is under way: cancel the proposal if one awaits approval";
        return ErrorCode::KeyState.refuse(reason);
    };
    let fail = Command::Change(ChangeCommand::Fail { reason: reason.to_owned() });
    Ok(state.decide_key(id, fail)?.and(proposal::void(state, change.proposal, reason)?))
}
