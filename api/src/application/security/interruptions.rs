//! The conditions that currently block withdrawals. Nothing here reads a projection, so it also
//! works while the projections are being rebuilt.

use std::collections::BTreeSet;

use strongroom_commands::transfer::trusted_participants;
use strongroom_domain::{
    FreezeId, KeyId, Reason, SignerId, State, WalletId,
    freeze::{ActiveFreeze, FreezeScope},
    key::{Key, KeyScheme},
};

use crate::{
    application::{Application, OnMirror, Operation, ReasonPresenter, operation::get, views},
    authorization::{LoadShedding, OPERATORS},
    op::{Audience, Op},
    reasons,
};

/// Declares the operations of this module.
pub(in crate::application) fn operations() -> Vec<Operation> {
    vec![
        get(
            Op::ReadInterruptions,
            "/api/v1/interruptions",
            Audience::Admin,
            OnMirror::NotServed,
            |application, call| async move {
                Ok(application.interruptions(&application.presenter(&call.caller).await))
            },
        )
        .describe(
            "Lists the conditions that currently block withdrawals, such as a freeze.",
            "An empty list means that withdrawals are operating normally.",
        )
        .roles(OPERATORS)
        .under_load(LoadShedding::BeforeOthers)
        .list_of::<views::Interruption>(),
    ]
}

/// A [`views::Interruption`] whose reason isn't rendered yet.
pub(in crate::application) struct Interruption {
    scope: FreezeScope,
    pub(in crate::application) everything: bool,
    reason: Reason,
}

impl Application {
    /// Returns the current interruptions, starting with those that block all withdrawals.
    pub fn interruptions(&self, presenter: &ReasonPresenter) -> Vec<views::Interruption> {
        let view = |Interruption { scope, everything, reason }| views::Interruption {
            covers: scope.to_string(),
            label: presenter.scope_label(&scope),
            everything,
            reason: presenter.view(&reason),
        };
        self.current_interruptions().into_iter().map(view).collect()
    }

    pub(in crate::application) fn current_interruptions(&self) -> Vec<Interruption> {
        let mut interruptions: Vec<_> = self.unsigned_log().into_iter().collect();
        let wallets: Vec<(KeyId, WalletId)> = self.bus().read(|state| {
            interruptions
                .extend(state.freezes.active().map(|(id, frozen)| interruption(id, frozen)));
            state
                .keys
                .iter()
                .flat_map(|(id, key)| paying_wallets(key).map(move |wallet| (*id, wallet)))
                .collect()
        });
        for (key, wallet) in wallets {
            let Ok(custody) = self.custody() else { break };
            // Query the signers outside the state lock.
            let able = custody.signers.able_signers(key);
            interruptions
                .extend(self.bus().read(|state| stopped_wallet(state, key, wallet, &able)));
        }
        interruptions.sort_by_key(|interruption| !interruption.everything);
        interruptions
    }

    /// Returns an interruption of all withdrawals while the log's checkpoints aren't getting
    /// cosigned. Signers act only on entries that enough witnesses have cosigned.
    fn unsigned_log(&self) -> Option<Interruption> {
        let checkpoints = &self.custody().ok()?.checkpoints;
        let is_first = checkpoints.published().is_none();
        let trouble = checkpoints.health().trouble;
        let cause = trouble.or_else(|| is_first.then(reasons::first_checkpoint_pending))?;
        let reason = reasons::interrupted_by_missing_witnesses(cause);
        Some(Interruption { scope: FreezeScope::Everything, everything: true, reason })
    }
}

/// Returns the key's wallets, unless it is retired or a multisig key.
fn paying_wallets(key: &Key) -> impl Iterator<Item = WalletId> {
    key.existing()
        .into_iter()
        .filter(|key| !key.retired && key.plan.protocol.scheme() != KeyScheme::Multisig)
        .flat_map(|key| key.wallets.iter().copied())
}

/// Returns the interruption of a wallet whose key is quarantined or lacks signers. `able` are the
/// signers that can currently use the key.
fn stopped_wallet(
    state: &State,
    key: KeyId,
    wallet: WalletId,
    able: &BTreeSet<SignerId>,
) -> Option<Interruption> {
    let key = state.keys.get(&key)?;
    let existing = key.existing().ok()?;
    let threshold = usize::from(existing.plan.threshold);
    let trusted = BTreeSet::from_iter(trusted_participants(state, existing));
    let reason = match able.intersection(&trusted).count() {
        _ if matches!(key, Key::Quarantined(_)) => reasons::interrupted_by_key_quarantine(),
        count if count < threshold => reasons::interrupted_by_missing_signers(threshold, count),
        _ => return None,
    };
    Some(Interruption { scope: FreezeScope::Wallet(wallet), everything: false, reason })
}

fn interruption(id: FreezeId, frozen: &ActiveFreeze) -> Interruption {
    Interruption {
        scope: frozen.scope.clone(),
        everything: frozen.scope == FreezeScope::Everything,
        reason: if id.is_halt() {
            reasons::interrupted_by_halt(&frozen.reason)
        } else if frozen.is_from_rollback() {
            reasons::interrupted_by_rollback()
        } else {
            reasons::interrupted_by_freeze(&frozen.reason)
        },
    }
}
