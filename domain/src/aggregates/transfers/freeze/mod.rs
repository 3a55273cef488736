//! Freezes: emergency stops on the transfers of a wallet, client or destination, or on all
//! transfers.
//!
//! A single security officer can set a freeze with immediate effect, but only a quorum can lift it.
//! Decisions consult [`Freezes`] when a transfer is requested and again for each attempt. A freeze
//! can't recall a transaction that is already signed. A log rollback sets a freeze too.
//!
//! An *emergency halt* is a signed freeze of everything, which also reaches signers without the
//! server. See [`Halt`].

mod halt;
pub mod halt_wire;

pub use halt::{Halt, HaltKeys, MAX_HALTS_PER_OFFICER, SignedHalt};

use super::intent::Intent;
use crate::aggregates::{Aggregate, Corrupt, events};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use strongroom_primitives::{
    Address, ClientId, ErrorCode, FreezeId, Network, ProposalId, Reason, Refusal, Timestamp,
    UserId, WalletId, reasons,
};

#[cfg(test)]
mod tests;

events! {
    FreezeEvent:

    /// A security officer or a log rollback set a freeze, with immediate effect.
    pub struct Set = "freeze.set" {
        /// The new freeze's ID, which is never reused.
        pub freeze: FreezeId,
        /// The transfers that it blocks.
        pub scope: FreezeScope,
        /// The security officer who set it, or [`UserId::SERVER`] for a log rollback.
        pub user: UserId,
        /// Why it was set. Must not contain personal data, because the log is never erased.
        pub reason: String,
    }

    /// A security officer's emergency halt entered the log. It is a freeze of everything, and also
    /// stops key ceremonies and proofs.
    pub struct HaltRecorded = "freeze.halt_recorded" {
        /// The freeze's ID, which is [`Halt::id`].
        pub freeze: FreezeId,
        /// The halt, with the officer's signature.
        pub signed: SignedHalt,
        /// Set if the signature was not verified, because a quorum recorded the halt only to lift
        /// it. Names that quorum's proposal.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub unverified_by: Option<ProposalId>,
    }

    /// A quorum lifted a freeze. Its transfers resume unless another freeze covers them.
    pub struct Lifted = "freeze.lifted" {
        /// The freeze that was lifted.
        pub freeze: FreezeId,
        /// The proposal that the quorum approved.
        pub proposal: ProposalId,
    }
}

impl HaltRecorded {
    /// Returns the freeze that this halt amounts to.
    pub fn to_freeze(&self) -> Set {
        let Halt { officer, reason, .. } = &self.signed.halt;
        let scope = FreezeScope::Everything;
        Set { freeze: self.freeze, scope, user: *officer, reason: reason.clone() }
    }
}

/// The set of transfers that a freeze blocks.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum FreezeScope {
    /// All transfers from this wallet.
    Wallet(WalletId),
    /// All transfers from this client's accounts.
    Client(ClientId),
    /// All transfers to this address.
    Destination {
        /// The network that the address is on.
        network: Network,
        /// The address, in canonical form.
        address: Address,
    },
    /// All transfers.
    Everything,
}

/// The maximum length of a reason, in bytes. Reasons are shown to users and stored forever.
pub const MAX_REASON: usize = 500;

/// The aggregate of all freezes: those in force, and the IDs of lifted ones.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(from = "StoredFreezes")]
pub struct Freezes {
    /// The freezes in force.
    active: BTreeMap<FreezeId, ActiveFreeze>,
    /// An index of `active` by scope, so that a check need not scan every freeze. Rebuilt on
    /// deserialization.
    #[serde(skip)]
    by_scope: BTreeMap<FreezeScope, BTreeSet<FreezeId>>,
    /// The IDs of lifted freezes other than halts, kept to prevent their reuse.
    lifted: BTreeSet<FreezeId>,
    /// The IDs of lifted halts, kept so that none can be replayed.
    lifted_halts: BTreeSet<FreezeId>,
}

/// The serialized form of [`Freezes`], which omits the index.
#[derive(Deserialize)]
struct StoredFreezes {
    active: BTreeMap<FreezeId, ActiveFreeze>,
    lifted: BTreeSet<FreezeId>,
    lifted_halts: BTreeSet<FreezeId>,
}

impl From<StoredFreezes> for Freezes {
    fn from(StoredFreezes { active, lifted, lifted_halts }: StoredFreezes) -> Self {
        let mut by_scope: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for (id, frozen) in &active {
            by_scope.entry(frozen.scope.clone()).or_default().insert(*id);
        }
        Self { active, by_scope, lifted, lifted_halts }
    }
}

/// A freeze that is in force.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ActiveFreeze {
    /// The transfers that it blocks.
    pub scope: FreezeScope,
    /// The security officer who set it, or [`UserId::SERVER`] for a log rollback.
    pub user: UserId,
    /// The reason that the officer gave, or `log_rolled_back`.
    pub reason: String,
}

impl ActiveFreeze {
    /// Whether a log rollback set this freeze. No command can imitate that.
    pub fn is_from_rollback(&self) -> bool {
        self.user == UserId::SERVER
    }
}

/// A command for the [`Freezes`] aggregate.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Command {
    /// Sets a freeze. The caller has checked that the user is a security officer.
    Set(Set),
    /// Records a halt. The caller has verified its signature and derived its ID.
    RecordHalt(HaltRecorded),
    /// Lifts a freeze after a quorum's approval.
    Lift {
        /// The freeze to lift.
        freeze: FreezeId,
        /// The proposal that the quorum approved.
        proposal: ProposalId,
    },
}

impl Freezes {
    /// Returns the freezes in force, ordered by ID.
    pub fn active(&self) -> impl Iterator<Item = (FreezeId, &ActiveFreeze)> {
        self.active.iter().map(|(id, frozen)| (*id, frozen))
    }

    /// Returns the freeze with this ID if it is in force.
    pub fn get(&self, id: FreezeId) -> Option<&ActiveFreeze> {
        self.active.get(&id)
    }

    /// Returns the IDs of the emergency halts in force.
    pub fn halts(&self) -> impl Iterator<Item = FreezeId> {
        let of_everything = self.by_scope.get(&FreezeScope::Everything).into_iter().flatten();
        of_everything.copied().filter(|id| id.is_halt())
    }

    /// Returns the IDs of the emergency halts that a quorum has lifted.
    pub const fn lifted_halts(&self) -> &BTreeSet<FreezeId> {
        &self.lifted_halts
    }

    /// Whether the log has a freeze or halt with this ID, in force or lifted.
    pub fn has_recorded(&self, id: FreezeId) -> bool {
        self.active.contains_key(&id)
            || self.lifted.contains(&id)
            || self.lifted_halts.contains(&id)
    }

    fn record_halt(&self, recorded: HaltRecorded) -> Result<Vec<FreezeEvent>, Refusal> {
        let (id, officer) = (recorded.freeze, recorded.signed.halt.officer);
        // The officer and every signer submit the same halt.
        if self.active.contains_key(&id) {
            return Ok(Vec::new());
        }
        if self.lifted_halts.contains(&id) {
            return ErrorCode::FreezeState.refuse(reasons::halt_already_lifted(id));
        }
        let is_own = |id: &FreezeId| self.get(*id).is_some_and(|halt| halt.user == officer);
        if self.halts().filter(is_own).count() >= MAX_HALTS_PER_OFFICER {
            return ErrorCode::CountLimit
                .refuse(reasons::halt_limit_reached(officer, MAX_HALTS_PER_OFFICER));
        }
        Ok(vec![recorded.into()])
    }

    /// Puts a freeze in force. Returns whether its ID was unused.
    fn impose(&mut self, Set { freeze, scope, user, reason }: Set) -> bool {
        if self.has_recorded(freeze) {
            return false;
        }
        self.by_scope.entry(scope.clone()).or_default().insert(freeze);
        self.active.insert(freeze, ActiveFreeze { scope, user, reason });
        true
    }

    /// Limits each security officer to two freezes on the same scope.
    ///
    /// Approvers review every freeze that they lift, so duplicates only add work. An officer needs
    /// a second one if a quorum is about to lift the first.
    fn check_is_new(&self, set: &Set) -> Result<(), Refusal> {
        let same = self.by_scope.get(&set.scope).into_iter().flatten();
        let is_own = |id: &&FreezeId| {
            !id.is_halt() && self.get(**id).is_some_and(|frozen| frozen.user == set.user)
        };
        match same.filter(is_own).nth(1) {
            None => Ok(()),
            Some(id) => ErrorCode::FreezeState.refuse(reasons::freeze_duplicate(*id)),
        }
    }

    /// Checks that no freeze covers a transfer on behalf of `client`.
    ///
    /// # Errors
    ///
    /// [`ErrorCode::Frozen`], naming one freeze that covers it.
    pub fn check(&self, intent: &Intent, client: ClientId) -> Result<(), Refusal> {
        self.check_wallet(intent.wallet)?;
        self.check_client(client)?;
        self.check_destination(intent)
    }

    /// Refuses a transfer to a frozen destination.
    pub(crate) fn check_destination(&self, intent: &Intent) -> Result<(), Refusal> {
        let scope = |address| FreezeScope::Destination { network: intent.network(), address };
        let (first, last) = intent.destination.spender_range().into_inner();
        let candidates = self.by_scope.range(scope(first)..=scope(last)).map(|(scope, _)| scope);
        self.check_scopes(candidates.filter(|scope| scope.covers_destination(intent)))
    }

    /// Like [`Self::check`], but ignores destination freezes, for a transaction that pays no
    /// destination.
    pub(crate) fn check_payer(&self, wallet: WalletId, client: ClientId) -> Result<(), Refusal> {
        self.check_client(client)?;
        self.check_wallet(wallet)
    }

    /// Refuses any transaction of this wallet if it is frozen, or everything is.
    pub(crate) fn check_wallet(&self, wallet: WalletId) -> Result<(), Refusal> {
        self.check_scopes(&[FreezeScope::Everything, FreezeScope::Wallet(wallet)])
    }

    /// Refuses a book transfer out of this client's accounts if a freeze covers it.
    pub(crate) fn check_client(&self, client: ClientId) -> Result<(), Refusal> {
        self.check_scopes(&[FreezeScope::Everything, FreezeScope::Client(client)])
    }

    fn check_scopes<'a>(
        &self,
        scopes: impl IntoIterator<Item = &'a FreezeScope>,
    ) -> Result<(), Refusal> {
        let freeze =
            scopes.into_iter().find_map(|scope| Some((scope, self.by_scope.get(scope)?.first()?)));
        match freeze {
            None => Ok(()),
            Some((scope, id)) => ErrorCode::Frozen.refuse(scope.frozen_by(*id)),
        }
    }
}

impl FreezeScope {
    /// Whether this scope covers a transfer on behalf of `client`.
    pub fn covers(&self, intent: &Intent, client: ClientId) -> bool {
        match self {
            Self::Everything => true,
            Self::Wallet(wallet) => *wallet == intent.wallet,
            Self::Client(frozen) => *frozen == client,
            Self::Destination { .. } => self.covers_destination(intent),
        }
    }

    fn covers_destination(&self, intent: &Intent) -> bool {
        let Self::Destination { network, address } = self else { return false };
        *network == intent.network() && address.has_same_spender(&intent.destination)
    }

    /// Returns the reason for refusing a transfer that `freeze` blocks in this scope.
    fn frozen_by(&self, freeze: FreezeId) -> Reason {
        match self {
            Self::Wallet(wallet) => reasons::wallet_frozen(*wallet),
            Self::Client(client) => reasons::client_frozen(*client),
            Self::Destination { network, address } => {
                reasons::destination_frozen(address, *network)
            }
            Self::Everything if freeze.is_halt() => reasons::emergency_halt_in_force(),
            Self::Everything => reasons::all_transfers_frozen(),
        }
    }
}

impl std::fmt::Display for FreezeScope {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Wallet(id) => write!(f, "wallet {id}"),
            Self::Client(id) => write!(f, "client {id}"),
            Self::Destination { network, address } => write!(f, "{address} on {network}"),
            Self::Everything => f.write_str("every transfer"),
        }
    }
}

/// Refuses a reason that is empty, is too long or contains U+0000. Signers check halts with this, so
/// that they accept none that the log can't record.
pub(crate) fn check_reason(reason: &str) -> Result<(), Refusal> {
    if reason.trim().is_empty() || reason.len() > MAX_REASON {
        return ErrorCode::ReasonMissing.refuse(reasons::note_length_invalid(MAX_REASON));
    }
    if reason.contains('\0') {
        return ErrorCode::ReasonMissing.refuse(reasons::text_contains_nul());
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
                // IDs of this form are reserved for halts. Otherwise a compromised server could
                // record a harmless freeze under the ID of a real halt, and have a quorum lift the
                // halt unknowingly.
                if set.freeze.is_halt() {
                    return ErrorCode::IdTaken.refuse(reasons::freeze_id_reserved());
                }
                let same = ActiveFreeze {
                    scope: set.scope.clone(),
                    user: set.user,
                    reason: set.reason.clone(),
                };
                match self.active.get(&set.freeze) {
                    // A retry of the same command is a no-op.
                    Some(frozen) if *frozen == same => Ok(Vec::new()),
                    None if !self.lifted.contains(&set.freeze) => {
                        self.check_is_new(&set)?;
                        Ok(vec![set.into()])
                    }
                    Some(_) | None => ErrorCode::IdTaken.refuse(reasons::freeze_id_taken()),
                }
            }
            Command::RecordHalt(recorded) => self.record_halt(recorded),
            Command::Lift { freeze, proposal } => {
                if self.active.contains_key(&freeze) {
                    return Ok(vec![Lifted { freeze, proposal }.into()]);
                }
                ErrorCode::FreezeState.refuse(reasons::freeze_not_active(freeze))
            }
        }
    }

    fn evolve(&mut self, event: &FreezeEvent, _: Timestamp) -> Result<(), Corrupt> {
        let corrupt = |state| Err(Corrupt { aggregate: Self::KIND, state, event: event.kind() });
        match event {
            FreezeEvent::Set(set) => {
                if !self.impose(set.clone()) {
                    return corrupt("set already");
                }
            }
            FreezeEvent::HaltRecorded(recorded) => {
                if !self.impose(recorded.to_freeze()) {
                    return corrupt("set already");
                }
            }
            FreezeEvent::Lifted(Lifted { freeze, proposal: _ }) => {
                let Some(frozen) = self.active.remove(freeze) else {
                    return corrupt("not set");
                };
                if let Some(ids) = self.by_scope.get_mut(&frozen.scope) {
                    ids.remove(freeze);
                    if ids.is_empty() {
                        self.by_scope.remove(&frozen.scope);
                    }
                }
                let lifted =
                    if freeze.is_halt() { &mut self.lifted_halts } else { &mut self.lifted };
                lifted.insert(*freeze);
            }
        }
        Ok(())
    }
}
