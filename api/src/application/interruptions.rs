//! What stops withdrawals now. Nothing here reads a projection, so it also works while the projections are created again.

use std::collections::BTreeSet;

use strongroom_commands::transfer::trusted_participants;
use strongroom_domain::{
    KeyId, SignerId, State, WalletId,
    freeze::{ActiveFreeze, FreezeScope},
    key::{Key, KeyScheme},
    labels::LabelTarget,
};

use super::{Application, Operation, operation::get, views};
use crate::authorization::{LoadShedding, OPERATORS};

/// The operations of this file.
pub(super) fn operations() -> Vec<Operation> {
    vec![
        get("read-interruptions", "/api/v1/interruptions", |application, _| async move {
            Ok(application.interruptions())
        })
        .says(
            "Returns what stops withdrawals now, such as a freeze.",
            "If there is nothing, withdrawals work.",
        )
        .roles(OPERATORS)
        .under_load(LoadShedding::BeforeOthers)
        .list_of::<views::Interruption>(),
    ]
}

impl Application {
    /// Returns first what stops all of them.
    pub fn interruptions(&self) -> Vec<views::Interruption> {
        let mut interruptions: Vec<_> = self.unsigned_log().into_iter().collect();
        let keys: Vec<KeyId> = self.bus().read(|state| {
            interruptions
                .extend(state.freezes.standing().map(|(_, frozen)| interruption(state, frozen)));
            state
                .keys
                .iter()
                .filter(|(_, key)| paying_wallet(key).is_some())
                .map(|(id, _)| *id)
                .collect()
        });
        for key in keys {
            // The signers are asked while the state isn't locked.
            let able = self.0.parts.signers.able_signers(key);
            interruptions.extend(self.bus().read(|state| stopped_wallet(state, key, &able)));
        }
        interruptions.sort_by_key(|interruption| !interruption.everything);
        interruptions
    }

    fn unsigned_log(&self) -> Option<views::Interruption> {
        let trouble = match self.checkpoint() {
            Ok(_) => self.checkpoints().health().trouble,
            Err(missing) => Some(missing.to_string()),
        };
        let reason =
            format!("too few witnesses sign the log, so signers sign nothing: {}", trouble?);
        let covers = FreezeScope::Everything.to_string();
        Some(views::Interruption { covers, label: None, everything: true, reason })
    }
}

/// The key's wallet. `None` if nothing is paid from it any more, or if users sign for it.
fn paying_wallet(key: &Key) -> Option<WalletId> {
    let existing = key.existing().ok()?;
    existing
        .wallet
        .filter(|_| !existing.retired && existing.plan.protocol.scheme() != KeyScheme::Multisig)
}

/// `able` are the signers that can use the key now.
fn stopped_wallet(
    state: &State,
    key: KeyId,
    able: &BTreeSet<SignerId>,
) -> Option<views::Interruption> {
    let key = state.keys.get(&key)?;
    let wallet = paying_wallet(key)?;
    let existing = key.existing().ok()?;
    let threshold = usize::from(existing.plan.threshold);
    let trusted = BTreeSet::from_iter(trusted_participants(state, existing));
    let reason = match able.intersection(&trusted).count() {
        _ if matches!(key, Key::Quarantined(_)) => "its key is quarantined".to_owned(),
        count if count < threshold => {
            format!("its key needs {threshold} signers, but only {count} can sign")
        }
        _ => return None,
    };
    let covers = FreezeScope::Wallet(wallet).to_string();
    let label = state.labels.get(LabelTarget::Wallet(wallet)).map(ToString::to_string);
    Some(views::Interruption { covers, label, everything: false, reason })
}

fn interruption(state: &State, frozen: &ActiveFreeze) -> views::Interruption {
    let label_of = |labeled: LabelTarget| state.labels.get(labeled).map(ToString::to_string);
    let label = match &frozen.scope {
        FreezeScope::Wallet(id) => label_of(LabelTarget::Wallet(*id)),
        FreezeScope::Client(id) => label_of(LabelTarget::Client(*id)),
        FreezeScope::Destination { network, address } => {
            let governance = state.governance.in_force().ok();
            governance.and_then(|governance| {
                Some(governance.policy.label(*network, address)?.to_string())
            })
        }
        FreezeScope::Everything => None,
    };
    views::Interruption {
        covers: frozen.scope.to_string(),
        label,
        everything: frozen.scope == FreezeScope::Everything,
        reason: format!("frozen by an officer: {}", frozen.reason),
    }
}
