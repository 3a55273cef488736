//! The `rotate` proposal: key rotation. All funds that are worth moving go to a *successor* wallet
//! with a new key, and the old key is retired.
//!
//! Approving the rotation also approves a fee budget for the rotation transfers that move the
//! funds.
//!
//! Moving real funds to a less protected wallet has the effect of a policy change, so it takes as
//! many approvals and waits for the veto period.

use super::{prelude::*, transfer::describe_fee_account};
use crate::{
    aggregates::{
        ledger::wallet::{self, ActiveWallet, Rotation, RotationApproved},
        policy::{EffectKind, Policy, RuleEffect, Scope},
    },
    rules::{approval_message::cost_bearer_mark, ledger::pools, transfers::safe},
};
use strongroom_primitives::{Asset, WalletId};

impl ProposalAction for Rotation {
    fn quorums(&self, state: &State, default_quorums: Quorums) -> Result<Quorums, Refusal> {
        let governance = state.governance.in_force()?;
        let policy = governance.quorums(&governance.quorums.policy);
        let is_too_small = default_quorums.approvals() < policy.approvals();
        Ok(if is_too_small && self.needs_veto_period(state) { policy } else { default_quorums })
    }

    fn needs_veto_period(&self, state: &State) -> bool {
        weakens_protection(state, self).unwrap_or(true)
    }

    /// Earlier rotation transfers count toward the total fee budget, so a repeated rotation must
    /// leave room for at least one more.
    fn check(&self, state: &State, if_approved: &ApprovedProposal) -> Result<(), Refusal> {
        self.execute(state, if_approved)?;
        let budget = state.rotation_fee_budgets.get(&self.wallet).cloned().unwrap_or_default();
        let Self { max_fee, fee_total, .. } = *self;
        if budget.left(fee_total) >= max_fee {
            return Ok(());
        }
        let native = state.active_wallet(self.wallet)?.network.native_asset();
        let reason = reasons::rotation_budget_too_low(
            native.amount(fee_total),
            native.amount(budget.authorized()),
            native.amount(max_fee),
        );
        ErrorCode::RotationInvalid.refuse(reason)
    }

    fn execute(&self, state: &State, approved: &ApprovedProposal) -> DecisionResult {
        check_wallets(state, self)?;
        let ApprovedProposal { id: proposal, initiator, .. } = *approved;
        let rotate =
            wallet::Command::Rotate(RotationApproved { rotation: *self, proposal, initiator });
        state.decide_wallet(self.wallet, rotate)
    }

    fn text(&self, state: &State, names: LabelResolver<'_>) -> Message {
        let Self { wallet, successor, fee_account, max_fee, fee_total } = *self;
        let mut message = Message::default()
            .line("ROTATE A WALLET'S KEY: its funds move to another wallet, and the key is retired")
            .and(describe_wallet(state, names, wallet, "From wallet:"))
            .and(describe_wallet(state, names, successor, "To wallet:"));
        if let Ok(active_wallet) = state.active_wallet(wallet) {
            let fee = |amount| quantity(state, amount, active_wallet.network.native_asset());
            let in_all = "for all of them together, earlier ones included";
            message = message
                .field("Max fee:", phrase!("{}, for each transaction", fee(max_fee)))
                .field("Fees in all:", phrase!("{} at most, {}", fee(fee_total), in_all));
        }
        let stays = "dust, because a transaction must move at least 20 times its fee, or a \
                     token's minimum sweep";
        let afterwards = "issues no new addresses; only what stays behind can be withdrawn, with \
                          approval; later deposits are forwarded";
        message
            .field(
                "Fee account:",
                describe_fee_account(state, names, fee_account, cost_bearer_mark),
            )
            .field("Stays behind:", stays)
            .field("From then on:", phrase!("wallet {} {}", wallet, afterwards))
    }
}

/// Whether the rotation moves real funds to a warmer tier, to a key that needs fewer signers, or out
/// of the scope of a policy rule.
fn weakens_protection(state: &State, rotation: &Rotation) -> Result<bool, Refusal> {
    let old = state.active_wallet(rotation.wallet)?;
    let new = state.active_wallet(rotation.successor)?;
    if !old.network.may_have_real_funds() {
        return Ok(false);
    }
    // External cosigners enforce nothing, and their keys may be the proposer's.
    let signers_needed = |wallet: &ActiveWallet| {
        let key = state.key(wallet.key).existing();
        key.map(|key| usize::from(key.plan.threshold).saturating_sub(key.cosigners.len()))
    };
    let before = rules_of(state.policy()?, rotation.wallet, old);
    let after = rules_of(state.policy()?, rotation.successor, new);
    let mut lost = before.iter().filter(|rule| !after.contains(rule));
    let mut gained = after.iter().filter(|rule| !before.contains(rule));
    // A wallet without enough approvers pays nothing, so a rule that names some can unlock it.
    let unlocking = [EffectKind::Permit, EffectKind::Approvals, EffectKind::Tiers];
    Ok(new.tier < old.tier
        || signers_needed(new)? < signers_needed(old)?
        || lost.any(|(effect, _)| effect.kind() != EffectKind::Permit)
        || gained.any(|(effect, _)| unlocking.contains(&effect.kind())))
}

/// Returns the rules that can apply to a wallet, without the conditions that select the wallet.
fn rules_of<'a>(
    policy: &'a Policy,
    id: WalletId,
    wallet: &ActiveWallet,
) -> Vec<(&'a RuleEffect, Scope)> {
    let rules = policy.rules.iter();
    let rules = rules.filter(|rule| rule.can_apply(policy, id, wallet.network, wallet.tier));
    let widened = |scope| Scope { wallets: [].into(), wallet_tiers: [].into(), ..scope };
    rules.map(|rule| (&rule.effect, widened(rule.scope.clone()))).collect()
}

/// Checks that the fee account is in the network's native asset, and that the max fee isn't zero.
fn check_fees(state: &State, rotation: &Rotation, wallet: &ActiveWallet) -> Result<(), Refusal> {
    let account = state.active_account(rotation.fee_account)?;
    if account.asset != wallet.network.native_asset() {
        return ErrorCode::RotationInvalid
            .refuse(reasons::fee_account_wrong_asset(wallet.network, account.asset));
    }
    if rotation.max_fee.is_zero() {
        return ErrorCode::RotationInvalid.refuse(reasons::max_fee_zero());
    }
    pools::check_account(state, rotation.fee_account, rotation.wallet)
}

/// Checks that the successor can receive the wallet's funds, and that the fees can be paid.
fn check_wallets(state: &State, rotation: &Rotation) -> Result<(), Refusal> {
    let refuse = |reason| ErrorCode::RotationInvalid.refuse(reason);
    let Rotation { wallet, successor, .. } = *rotation;
    if wallet == successor {
        return refuse(reasons::rotation_to_same_wallet());
    }
    let old = state.active_wallet(wallet)?;
    let new = state.active_wallet(successor)?;
    if old.network.has_own_node() {
        return refuse(reasons::rotation_of_own_node());
    }
    if old.network != new.network {
        return refuse(reasons::successor_on_other_network(successor, new.network, old.network));
    }
    if let Some(further) = &new.rotation {
        let next = further.rotation.successor;
        return refuse(reasons::successor_already_rotated(successor, next));
    }
    pools::check_wallets(state, wallet, successor)?;
    check_shared_key(state, old, new)?;
    state.key(new.key).active()?.check_proven()?;
    check_fees(state, rotation, old)?;
    check_successor_change(state, old, successor)
}

/// Checks a successor that shares its key with other wallets. A *sibling* wallet reuses another
/// wallet's key and addresses on a second EVM network.
fn check_shared_key(state: &State, old: &ActiveWallet, new: &ActiveWallet) -> Result<(), Refusal> {
    let refuse = |reason| ErrorCode::RotationInvalid.refuse(reason);
    for &wallet in &state.key(new.key).existing()?.wallets {
        if state.active_wallet(wallet)?.rotation.is_some() {
            return refuse(reasons::successor_key_being_rotated(wallet));
        }
    }
    if new.sibling.is_some() && old.sibling.is_none() {
        return refuse(reasons::successor_is_sibling());
    }
    if new.sibling.is_some() && new.addresses.is_empty() {
        return refuse(reasons::omnibus_address_not_mirrored());
    }
    Ok(())
}

/// Refuses to replace a successor that can still receive the funds, because users have already been
/// told about it. One whose key is rotated or quarantined must be replaceable, and so must a Safe if the
/// old wallet has an NFT. Otherwise those funds could never leave.
fn check_successor_change(
    state: &State,
    old: &ActiveWallet,
    successor: WalletId,
) -> Result<(), Refusal> {
    let earlier = old.rotation.as_ref().map(|approved| approved.rotation.successor);
    let Some(earlier) = earlier.filter(|earlier| *earlier != successor) else { return Ok(()) };
    let can_hold = |token: Asset| {
        old.funds.total(token).is_zero() || safe::check_can_hold(state, earlier, token).is_ok()
    };
    if !old.tokens().into_iter().all(can_hold) {
        return Ok(());
    }
    let earlier = state.active_wallet(earlier)?;
    let is_rotated = |id: &WalletId| state.active_wallet(*id).is_ok_and(|it| it.rotation.is_some());
    if state.key(earlier.key).existing()?.wallets.iter().any(is_rotated)
        || state.key(earlier.key).active().is_err()
    {
        return Ok(());
    }
    old.check_not_rotated()
}

/// Describes a wallet, its key, and the key's participants and other wallets.
pub(super) fn describe_wallet(
    state: &State,
    names: LabelResolver<'_>,
    wallet: WalletId,
    title: &'static str,
) -> Message {
    let message = Message::default().field(title, names.id(LabelTarget::Wallet(wallet)));
    let Ok(active_wallet) = state.active_wallet(wallet) else { return message };
    let message = message.field("  on:", active_wallet.network).field("  key:", active_wallet.key);
    let Ok(active) = state.key(active_wallet.key).existing() else { return message };
    let plan = &active.plan;
    let others = active.wallets.iter().filter(|other| **other != wallet).map(|other| {
        phrase!("wallet {}, which this doesn't change", names.id(LabelTarget::Wallet(*other)))
    });
    let participants =
        active.signers().into_iter().map(|signer| names.id(LabelTarget::Signer(signer)));
    message
        .field(
            "  protocol:",
            phrase!("{}, {} of its participants sign", plan.protocol.name(), plan.threshold),
        )
        .and(super::key_ceremony::waivers(plan))
        .fields("  held by:", participants.map(|participant| phrase!("signer {}", participant)))
        .fields("  same key:", others)
}
