//! Freezes: one officer stops payments at once, and only a quorum lets them continue. A freeze
//! can't undo what signers have already signed.

use crate::{
    Address, Aggregate, ClientId, Corrupt, ErrorCode, FreezeId, Intent, Network, ProposalId,
    Refusal, Timestamp, UserId, WalletId, event::events,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

#[cfg(test)]
mod tests;

events! {
    FreezeEvent:

    /// An officer stopped payments at once.
    pub struct Set = "freeze.set" {
        pub freeze: FreezeId,
        pub scope: FreezeScope,
        pub user: UserId,
        /// No personal data, because the log is never erased.
        pub reason: String,
    }

    /// A quorum let them continue, unless another freeze covers them.
    pub struct Lifted = "freeze.lifted" {
        pub freeze: FreezeId,
        pub proposal: ProposalId,
    }
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum FreezeScope {
    /// Everything that leaves this wallet.
    Wallet(WalletId),
    /// Everything that this client's accounts pay.
    Client(ClientId),
    /// Everything that this address receives.
    Destination {
        network: Network,
        /// In its canonical spelling.
        address: Address,
    },
    Everything,
}

/// The longest reason, in bytes. Reasons are shown to users, and kept for ever.
pub const MAX_REASON: usize = 500;

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(from = "StoredFreezes")]
pub struct Freezes {
    /// The freezes in force.
    standing: BTreeMap<FreezeId, ActiveFreeze>,
    /// The ids by scope, so that a check needn't search all freezes.
    #[serde(skip)]
    by_scope: BTreeMap<FreezeScope, BTreeSet<FreezeId>>,
    /// Kept, because an id is never used again.
    lifted: BTreeSet<FreezeId>,
}

/// [`Freezes`] without its index.
#[derive(Deserialize)]
struct StoredFreezes {
    standing: BTreeMap<FreezeId, ActiveFreeze>,
    lifted: BTreeSet<FreezeId>,
}

impl From<StoredFreezes> for Freezes {
    fn from(StoredFreezes { standing, lifted }: StoredFreezes) -> Self {
        let mut by_scope: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for (id, frozen) in &standing {
            by_scope.entry(frozen.scope.clone()).or_default().insert(*id);
        }
        Self { standing, by_scope, lifted }
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ActiveFreeze {
    pub scope: FreezeScope,
    pub user: UserId,
    pub reason: String,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Command {
    /// Stops payments. The caller has checked that the user is an officer.
    Set(Set),
    /// Lets payments continue, because a quorum approved.
    Lift { freeze: FreezeId, proposal: ProposalId },
}

impl Freezes {
    /// The freezes in force.
    pub fn standing(&self) -> impl Iterator<Item = (FreezeId, &ActiveFreeze)> {
        self.standing.iter().map(|(id, frozen)| (*id, frozen))
    }

    pub fn get(&self, id: FreezeId) -> Option<&ActiveFreeze> {
        self.standing.get(&id)
    }

    /// Refuses a third freeze of an officer for the same thing. Approvers read every freeze that they lift, so
    /// duplicates only add work. An officer needs a second one if a quorum is about to lift the first.
    fn check_is_new(&self, set: &Set) -> Result<(), Refusal> {
        let same = self.by_scope.get(&set.scope).into_iter().flatten();
        let is_own = |id: &&FreezeId| self.get(**id).is_some_and(|frozen| frozen.user == set.user);
        match same.filter(is_own).nth(1) {
            None => Ok(()),
            Some(id) => ErrorCode::FreezeState
                .refuse(format!("your freeze {id} stops {} already", set.scope)),
        }
    }

    /// Refuses a payment for this client if a freeze covers it.
    pub fn check(&self, intent: &Intent, client: ClientId) -> Result<(), Refusal> {
        self.check_scopes(&covering_scopes(intent, client))
    }

    /// Like [`Self::check`], for a transaction that pays no destination.
    pub(crate) fn check_payer(&self, wallet: WalletId, client: ClientId) -> Result<(), Refusal> {
        self.check_client(client)?;
        self.check_scopes(&[FreezeScope::Wallet(wallet)])
    }

    /// Refuses a book transfer out of this client's accounts if a freeze covers it.
    pub(crate) fn check_client(&self, client: ClientId) -> Result<(), Refusal> {
        self.check_scopes(&[FreezeScope::Everything, FreezeScope::Client(client)])
    }

    fn check_scopes(&self, scopes: &[FreezeScope]) -> Result<(), Refusal> {
        let freeze =
            scopes.iter().find_map(|scope| Some((scope, self.by_scope.get(scope)?.first()?)));
        match freeze {
            None => Ok(()),
            Some((scope, id)) => {
                let reason = format!("freeze {id} covers {scope}: a quorum must lift it first");
                ErrorCode::Frozen.refuse(reason)
            }
        }
    }
}

impl FreezeScope {
    /// Whether it covers a payment for this client.
    pub fn covers(&self, intent: &Intent, client: ClientId) -> bool {
        covering_scopes(intent, client).contains(self)
    }
}

/// The scopes that cover a payment for this client.
fn covering_scopes(intent: &Intent, client: ClientId) -> [FreezeScope; 4] {
    let network = intent.network();
    let address = intent.destination.clone();
    [
        FreezeScope::Everything,
        FreezeScope::Wallet(intent.wallet),
        FreezeScope::Client(client),
        FreezeScope::Destination { network, address },
    ]
}

impl std::fmt::Display for FreezeScope {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Wallet(id) => write!(f, "wallet {id}"),
            Self::Client(id) => write!(f, "client {id}"),
            Self::Destination { network, address } => write!(f, "{address} on {network}"),
            Self::Everything => f.write_str("every payment"),
        }
    }
}

/// Refuses a reason that is empty or too long.
pub(crate) fn check_reason(reason: &str) -> Result<(), Refusal> {
    if reason.trim().is_empty() || reason.len() > MAX_REASON {
        let expected = format!("give a reason of 1 to {MAX_REASON} bytes");
        return ErrorCode::ReasonMissing.refuse(expected);
    }
    Ok(())
}

impl Aggregate for Freezes {
    const KIND: &'static str = "freezes";
    type Command = Command;
    type Event = FreezeEvent;

    fn decide(&self, command: Command) -> Result<Vec<FreezeEvent>, Refusal> {
        match command {
            Command::Set(set) => {
                check_reason(&set.reason)?;
                let same = ActiveFreeze {
                    scope: set.scope.clone(),
                    user: set.user,
                    reason: set.reason.clone(),
                };
                match self.standing.get(&set.freeze) {
                    // An officer may send it twice.
                    Some(frozen) if *frozen == same => Ok(Vec::new()),
                    None if !self.lifted.contains(&set.freeze) => {
                        self.check_is_new(&set)?;
                        Ok(vec![set.into()])
                    }
                    Some(_) | None => {
                        ErrorCode::IdTaken.refuse("there is or was a freeze with this id already")
                    }
                }
            }
            Command::Lift { freeze, proposal } => {
                if self.standing.contains_key(&freeze) {
                    return Ok(vec![Lifted { freeze, proposal }.into()]);
                }
                ErrorCode::FreezeState.refuse(format!("freeze {freeze} is not in force"))
            }
        }
    }

    fn evolve(&mut self, event: &FreezeEvent, _: Timestamp) -> Result<(), Corrupt> {
        let corrupt = |state| Err(Corrupt { aggregate: Self::KIND, state, event: event.kind() });
        match event {
            FreezeEvent::Set(Set { freeze, scope, user, reason }) => {
                if self.standing.contains_key(freeze) || self.lifted.contains(freeze) {
                    return corrupt("set already");
                }
                let frozen =
                    ActiveFreeze { scope: scope.clone(), user: *user, reason: reason.clone() };
                self.standing.insert(*freeze, frozen);
                self.by_scope.entry(scope.clone()).or_default().insert(*freeze);
            }
            FreezeEvent::Lifted(Lifted { freeze, proposal: _ }) => {
                let Some(frozen) = self.standing.remove(freeze) else {
                    return corrupt("not set");
                };
                if let Some(ids) = self.by_scope.get_mut(&frozen.scope) {
                    ids.remove(freeze);
                    if ids.is_empty() {
                        self.by_scope.remove(&frozen.scope);
                    }
                }
                self.lifted.insert(*freeze);
            }
        }
        Ok(())
    }
}
