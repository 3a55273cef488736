//! Rules for key ceremonies, in which signers generate a new key (by DKG, for a threshold key).
//!
//! A quorum approves the plan. The participating signers then exchange messages in rounds, and each
//! signs a confirmation of the public key that it computed. The key is activated only if all of
//! them confirm the same one.

use super::{signers, tiers};
use crate::{
    aggregates::{
        approvals::proposal::{KeyCeremony, Subject},
        keys::key::{
            self, CeremonyPlan, Confirmed, Halted, Key, KeyEvent, KeyRequest, KeyScheme,
            RoundPublished,
        },
        ledger::wallet::PlannedWallet,
    },
    rules::{
        DecisionResult, approval_message,
        approvals::proposal::{self, NewProposal},
        check_builds, check_trusted,
    },
    state::{Event, State},
};
use strongroom_primitives::{ErrorCode, KeyId, Reason, Refusal, Timestamp, UserId, reasons};

/// Validates a ceremony's plan and participants, and opens the proposal to approve it. The caller
/// has checked `wallet`.
pub(in crate::rules) fn request(
    state: &State,
    request: KeyRequest,
    wallet: Option<PlannedWallet>,
    initiator: UserId,
    expires_at: Timestamp,
    now: Timestamp,
) -> DecisionResult {
    let governance = state.governance.in_force()?;
    let plan = request.plan.clone();
    let new_proposal = NewProposal { id: request.proposal, initiator, expires_at };
    let cosigners = request.cosigners.clone();
    signers::check_enrolled(state, &plan.participants)?;
    check_trusted(state, &plan.participants)?;
    check_builds(state, &plan.participants)?;
    tiers::check_participants(governance, plan.protocol, &plan.participants)?;
    tiers::check_witnesses(governance, &plan, cosigners.len())?;
    let requested = state.decide_key(plan.key, key::Command::Request { request, initiator })?;
    check_derived_keys(state, &plan)?;
    // The proposal includes the cosigners' keys, so that the approval can't be used for others.
    let subject = Subject::from(KeyCeremony { plan, cosigners, wallet });
    let quorums = subject.quorums(state)?;
    Ok(requested.and(proposal::open(state, new_proposal, subject, quorums, now)?))
}

/// Refuses a multisig key for which air-gapped signers would derive the same keys as for an
/// existing one.
///
/// Both wallets would have the same addresses, so a cold wallet's funds could be spent under a hot
/// wallet's rules.
fn check_derived_keys(state: &State, plan: &CeremonyPlan) -> Result<(), Refusal> {
    let is_multisig = |other: &CeremonyPlan| other.protocol.scheme() == KeyScheme::Multisig;
    let mut others = state.keys.values().filter_map(Key::plan);
    let conflicting =
        others.find(|other| is_multisig(other) && other.key.account() == plan.key.account());
    match conflicting.filter(|_| is_multisig(plan)) {
        None => Ok(()),
        Some(CeremonyPlan { key, .. }) => {
            ErrorCode::IdTaken.refuse(reasons::key_id_derivation_collision(*key))
        }
    }
}

/// Records a participant's broadcast for one round, unless the participant is quarantined.
///
/// The signature authenticates the participants' key exchange. Without it, the server could
/// substitute its own keys and read every private message.
pub(in crate::rules) fn publish_round(
    state: &State,
    id: KeyId,
    published: RoundPublished,
) -> DecisionResult {
    let text = approval_message::ceremony_round(state.governance.in_force()?.log, id, &published);
    if !signers::has_signed(state, published.signer, &text, &published.signature)? {
        return ErrorCode::CeremonySignature
            .refuse(reasons::ceremony_message_unsigned(published.signer));
    }
    check_trusted(state, [&published.signer])?;
    state.decide_key(id, key::Command::PublishRound(published))
}

/// Checks that a confirmation has a well-formed public key, and is signed with the signer's
/// enrolled identity key.
fn check_confirmation(state: &State, id: KeyId, confirmed: &Confirmed) -> Result<(), Refusal> {
    let governance = state.governance.in_force()?;
    let Confirmed { signer, public_key, public_package, signature } = confirmed;
    let key = state.key(id);
    let Key::Ceremony(key::Ceremony { plan, epoch, .. }) = key else { return key.wrong_state() };
    // The epoch numbers the runs of the ceremony. Signing it keeps the server from activating the
    // key of an abandoned run, whose shares the signers destroy.
    let text = approval_message::confirmation(
        governance.log,
        id,
        *epoch,
        *signer,
        public_key,
        public_package,
    );
    if !plan.protocol.is_public_key(public_key)
        || !signers::has_signed(state, *signer, &text, signature)?
    {
        return ErrorCode::CeremonySignature.refuse(reasons::key_confirmation_invalid(*signer));
    }
    Ok(())
}

/// Records a participant's confirmation. The last one activates the key and fulfills the proposal.
///
/// If the proposal also plans a wallet, it stays approved until the key has signed a proof of
/// possession. If the key never signs, the proposal expires and the wallet is never created.
pub(in crate::rules) fn confirm(state: &State, id: KeyId, confirmed: Confirmed) -> DecisionResult {
    check_confirmation(state, id, &confirmed)?;
    check_trusted(state, [&confirmed.signer])?;
    let events = state.decide_key(id, key::Command::Confirm(confirmed))?;
    if let Key::Ceremony(ceremony) = state.key(id)
        && events.any(|event| matches!(event, Event::Key(KeyEvent::Activated(_))))
    {
        proposal::check_still_approved(state, ceremony.proposal)?;
        if !state.planned_wallets.contains_key(&id) {
            return Ok(events.and(proposal::fulfilled(ceremony.proposal)));
        }
    }
    Ok(events)
}

/// Ends an approved ceremony without a key, and voids its proposal.
pub(in crate::rules) fn fail(state: &State, id: KeyId, reason: &Reason) -> DecisionResult {
    let key = state.key(id);
    // Failing it now would leave a proposal that can be neither voted on nor canceled.
    if let Key::Requested(_) = key {
        return ErrorCode::KeyState.refuse(reasons::ceremony_pending_approval());
    }
    let Key::Ceremony(ceremony) = key else { return key.wrong_state() };
    let failed = state.decide_key(id, key::Command::Fail { reason: reason.clone() })?;
    Ok(failed.and(proposal::void(state, ceremony.proposal, reason)?))
}

/// Lets a single security officer quarantine a key immediately.
pub(in crate::rules) fn halt(state: &State, id: KeyId, halted: Halted) -> DecisionResult {
    state
        .governance
        .in_force()?
        .require_role(halted.user, strongroom_primitives::Role::SecurityOfficer)?;
    state.decide_key(id, key::Command::Halt(halted))
}
