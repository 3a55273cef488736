//! Proofs of reserves. Each epoch compares what clients are owed with what wallets hold at one
//! entry of the log, and the wallets' keys sign for it.
//!
//! After its opening, an epoch gets the trees that prove what clients are owed, and the balances that
//! wallets have on their chains. Then keys sign, and a user seals the epoch. Payments go on
//! meanwhile, so the epoch remembers what changed accounts had at its opening.

mod claims;
mod event;
mod history;

pub use claims::Claims;
pub use event::*;
pub use history::EpochClaims;

use crate::{
    AccountId, Aggregate, Amount, Asset, AssetAmounts, Corrupt, Digest, ErrorCode, Network,
    Position, ProposalId, Refusal, Timestamp, Tokens, UserId, WalletId,
    account::ActiveAccount,
    deposit::{BlockRef, check_name},
    freeze::check_reason,
    wallet::Wallet,
};
use claims::{Sum, describe};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use strongroom_eventlog::reserves::{AssetRoot, EpochFacts, epoch_root, liabilities_root};

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Reserves {
    /// The number of the last epoch.
    epochs: u32,
    /// When the last epoch was opened. `None` before the first one.
    opened_at: Option<Timestamp>,
    /// [`Sealed::root`] of the last epoch that was sealed. Zero before the first.
    last_root: Digest,
    /// The numbers of all sealed epochs.
    sealed: BTreeSet<u32>,
    /// What all clients together are owed now. Kept up to date, because an epoch must not hold up transfers by
    /// adding up a million accounts. Contains only assets that are owed to anybody.
    owed: BTreeMap<Asset, Sum>,
    open: Option<Epoch>,
}

/// An epoch that is neither sealed nor aborted.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Epoch {
    /// Counted from 1.
    pub number: u32,
    /// The position of the entry that opened the epoch.
    pub position: Position,
    /// What all clients together were owed when the epoch was opened. Contains only assets that are owed to
    /// anybody.
    pub owed: AssetAmounts,
    /// The tokens that the policy admitted when the epoch was opened.
    pub tokens: Tokens,
    /// What accounts had when the epoch was opened, if that has changed since. `None` for those that
    /// are new. Empty once the trees are committed.
    pub changed: BTreeMap<AccountId, Option<Amount>>,
    /// The trees of what clients are owed. Empty until they are committed.
    pub trees: BTreeMap<Asset, Tree>,
    /// All wallets that held something when the epoch was opened.
    pub wallets: BTreeMap<WalletId, Reserve>,
}

/// What a wallet holds, and its key's signature for that.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Reserve {
    pub network: Network,
    /// What the wallet held when the epoch was opened, sorted by asset. A list, because maps take much more
    /// memory.
    pub assets: Vec<HeldAsset>,
    /// The chain's state after this block. `None` until it was looked up.
    pub block: Option<BlockRef>,
    /// See [`Proven`]. `None` until the key has signed.
    pub signature: Option<String>,
}

/// What a wallet holds of one asset, in base units.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HeldAsset {
    pub asset: Asset,
    /// By the log, when the epoch was opened.
    pub ledger: Amount,
    /// See [`OnChain`].
    pub chain: Amount,
    /// See [`OnChain`].
    pub missing: Amount,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Command {
    /// The caller has checked that anything is owed.
    Open(Option<ProposalId>),
    Commit(Committed),
    Count(Counted),
    /// The caller has verified the signature.
    Prove(Proven),
    Seal {
        epoch: u32,
        /// How many wallets are left out, because their keys have not signed. Any other number than
        /// the present one is refused, so that a user knows what they seal.
        unproven: usize,
        /// [`Hidden::commitments`], if they are published instead of the totals.
        hidden: Option<Digest>,
        user: UserId,
    },
    Abort(Aborted),
    /// Only for a sealed epoch.
    Remark(Remarked),
}

/// Enough for the signatures of nine cosigners out of ten. Limited, because every reader of the log keeps
/// the signatures.
const MAX_SIGNATURE_BYTES: usize = 2_000;

fn refuse<T>(reason: impl Into<String>) -> Result<T, Refusal> {
    ErrorCode::ReservesState.refuse(reason)
}

impl Reserves {
    pub const fn open(&self) -> Option<&Epoch> {
        self.open.as_ref()
    }

    /// Returns the open epoch if it has this number.
    pub fn current(&self, number: u32) -> Result<&Epoch, Refusal> {
        match &self.open {
            Some(epoch) if epoch.number == number => Ok(epoch),
            Some(epoch) => refuse(format!("epoch {} is open, not {number}", epoch.number)),
            None => refuse(format!("epoch {number} is not open")),
        }
    }

    /// Returns when the policy's schedule opens the next epoch. `None` while one is open.
    pub fn due_at(&self, every_s: u64) -> Option<Timestamp> {
        match (&self.open, self.epochs) {
            (Some(_), _) => None,
            (None, 0) => Some(Timestamp::EPOCH),
            (None, _) => self.opened_at.map(|at| at.plus_seconds(every_s)),
        }
    }

    pub const fn opened_at(&self) -> Option<Timestamp> {
        self.opened_at
    }

    /// Returns what every hash of the open epoch's trees contains. `size` and `time` are the
    /// position and time of the entry that opened the epoch.
    pub fn facts(&self, size: u64, log_root: Digest, time: Timestamp) -> Option<EpochFacts> {
        let number = self.open.as_ref()?.number;
        Some(EpochFacts { number, size, log_root, time, previous: self.last_root })
    }

    /// Returns what all clients together are owed now of each asset. On overflow this is the highest
    /// amount. Contains only assets that are owed to anybody.
    pub fn owed(&self) -> AssetAmounts {
        self.owed.iter().map(|(asset, sum)| (*asset, sum.amount())).collect()
    }

    /// Notes an account's new claim. `before` is what it had, or `None` if it is new.
    pub(crate) fn record_claim(
        &mut self,
        account: AccountId,
        before: Option<Amount>,
        active_account: &ActiveAccount,
    ) {
        if before == Some(active_account.total) {
            return;
        }
        let sum = self.owed.entry(active_account.asset).or_default();
        sum.replace(before.unwrap_or_default(), active_account.total);
        if *sum == Sum::default() {
            self.owed.remove(&active_account.asset);
        }
        if let Some(epoch) = self.open.as_mut().filter(|epoch| epoch.trees.is_empty()) {
            epoch.changed.entry(account).or_insert(before);
        }
    }

    /// Notes what clients are owed and what wallets hold, for an epoch that the entry at `position` opened.
    pub(crate) fn record_opening(
        &mut self,
        position: Position,
        wallets: &BTreeMap<WalletId, Wallet>,
        tokens: Tokens,
    ) {
        let owed = self.owed();
        let Some(epoch) = &mut self.open else { return };
        epoch.position = position;
        epoch.owed = owed;
        epoch.tokens = tokens;
        let reserves =
            wallets.iter().filter_map(|(id, wallet)| Some((*id, Reserve::from_wallet(wallet)?)));
        epoch.wallets = reserves.collect();
    }
}

impl Reserve {
    /// Returns `None` if the wallet holds nothing.
    fn from_wallet(wallet: &Wallet) -> Option<Self> {
        let active_wallet = wallet.active().ok()?;
        let network = active_wallet.network;
        let nothing = Amount::ZERO;
        let held = active_wallet.funds.assets(network.native_asset()).into_iter();
        let held = held.map(|asset| (asset, active_wallet.funds.total(asset)));
        let held = held.filter(|(_, ledger)| !ledger.is_zero());
        let assets: Vec<_> = held
            .map(|(asset, ledger)| HeldAsset { asset, ledger, chain: nothing, missing: nothing })
            .collect();
        (!assets.is_empty()).then_some(Self { network, assets, block: None, signature: None })
    }

    pub const fn is_proven(&self) -> bool {
        self.signature.is_some()
    }

    /// Notes what the wallet has on its chain. Returns `None` if an asset is missing, because then
    /// the log is corrupt.
    fn record_on_chain(
        &mut self,
        block: &BlockRef,
        on_chain: &BTreeMap<Asset, OnChain>,
    ) -> Option<()> {
        for held in &mut self.assets {
            let OnChain { chain, missing } = *on_chain.get(&held.asset)?;
            held.chain = chain;
            held.missing = missing;
        }
        self.block = Some(block.clone());
        Some(())
    }
}

impl HeldAsset {
    /// Returns what counts if the wallet's key has signed. What the chain has beyond the log
    /// belongs to nobody, so it doesn't count.
    pub fn held(&self) -> Amount {
        self.ledger.saturating_sub(self.missing)
    }
}

impl Epoch {
    /// Returns the roots of all trees, as clients' files have them.
    pub fn assets(&self) -> Vec<AssetRoot> {
        let root = |(key, tree): (&Asset, &Tree)| {
            let (asset, decimals) = describe(&self.tokens, *key);
            let owed = self.owed.get(key).copied().unwrap_or_default().units();
            AssetRoot { asset, decimals, depth: tree.depth, owed, root: tree.root }
        };
        let mut assets: Vec<_> = self.trees.iter().map(root).collect();
        assets.sort_by(|left, right| left.asset.cmp(&right.asset));
        assets
    }

    /// Returns one hash for everything that is owed. `None` until the trees are committed.
    pub fn liabilities(&self) -> Option<Digest> {
        (!self.trees.is_empty()).then(|| liabilities_root(&self.assets()))
    }

    /// Returns a line of JSON for each wallet. The SHA-256 of all lines is in the epoch's root.
    pub fn manifest(&self) -> Vec<u8> {
        #[derive(Serialize)]
        struct Line<'a> {
            wallet: WalletId,
            network: Network,
            assets: &'a [HeldAsset],
            block: Option<&'a BlockRef>,
            /// SHA-256 of the signature, which would show everybody the wallet's address.
            signature: Option<Digest>,
        }
        let mut lines = Vec::new();
        for (wallet, reserve) in &self.wallets {
            let Reserve { network, assets, block, signature } = reserve;
            let signature = signature.as_ref().map(|text| Digest::sha256(text.as_bytes()));
            let wallet = *wallet;
            let network = *network;
            let block = block.as_ref();
            let line = Line { wallet, network, assets, block, signature };
            // This doesn't fail, because the line has no maps.
            lines.extend(serde_json::to_vec(&line).unwrap_or_default());
            lines.push(b'\n');
        }
        lines
    }

    /// Returns `None` if a sum exceeds 2^128.
    pub fn totals(&self) -> Option<BTreeMap<Asset, Total>> {
        let owed = self
            .owed
            .iter()
            .map(|(asset, owed)| (*asset, Total { owed: *owed, ..Total::default() }));
        let mut totals: BTreeMap<Asset, Total> = owed.collect();
        for reserve in self.wallets.values() {
            for held in &reserve.assets {
                let total = totals.entry(held.asset).or_default();
                let sum = if reserve.is_proven() { &mut total.held } else { &mut total.unproven };
                *sum = sum.checked_add(held.held())?;
            }
        }
        Some(totals)
    }

    /// Returns how many wallets have keys that have not signed.
    pub fn unproven(&self) -> usize {
        self.wallets.values().filter(|reserve| !reserve.is_proven()).count()
    }

    fn commit(&self, committed: Committed) -> Result<Vec<ReservesEvent>, Refusal> {
        if committed.trees == self.trees {
            return Ok(Vec::new());
        }
        if !self.trees.is_empty() {
            return refuse("the epoch has other roots already");
        }
        if !committed.trees.keys().eq(self.owed.keys()) {
            return refuse("an epoch has one tree for each asset that is owed to anybody");
        }
        Ok(vec![committed.into()])
    }

    fn count(&self, mut counted: Counted) -> Result<Vec<ReservesEvent>, Refusal> {
        check_name(counted.block.hash.as_str())?;
        for (id, on_chain) in &counted.wallets {
            let Some(Reserve { network, assets, .. }) = self.wallets.get(id) else {
                return refuse(format!("wallet {id} held nothing"));
            };
            if *network != counted.network {
                return refuse(format!("wallet {id} is not on {}", counted.network));
            }
            if !assets.iter().map(|held| &held.asset).eq(on_chain.keys()) {
                return refuse(format!("name every asset that wallet {id} held, and no other"));
            }
            let lacks_more =
                |(held, on_chain): (&HeldAsset, &OnChain)| on_chain.missing > held.ledger;
            if assets.iter().zip(on_chain.values()).any(lacks_more) {
                return refuse(format!("wallet {id} can't lack more than it held"));
            }
        }
        // Only a wallet's first block counts, because keys may have signed for its block.
        let is_new =
            |id: &WalletId| self.wallets.get(id).is_some_and(|wallet| wallet.block.is_none());
        counted.wallets.retain(|id, _| is_new(id));
        Ok(if counted.wallets.is_empty() { Vec::new() } else { vec![counted.into()] })
    }

    fn prove(&self, proven: Proven) -> Result<Vec<ReservesEvent>, Refusal> {
        if !(1..=MAX_SIGNATURE_BYTES).contains(&proven.signature.len()) {
            return refuse(format!("a signature has 1 to {MAX_SIGNATURE_BYTES} bytes"));
        }
        match self.wallets.get(&proven.wallet) {
            Some(reserve) if reserve.is_proven() => Ok(Vec::new()),
            Some(Reserve { block: Some(_), .. }) if !self.trees.is_empty() => {
                Ok(vec![proven.into()])
            }
            Some(_) => refuse("the log must name the liabilities and the wallet's block first"),
            None => refuse(format!("wallet {} held nothing", proven.wallet)),
        }
    }

    fn seal(
        &self,
        unproven: usize,
        hidden: Option<Digest>,
        user: UserId,
    ) -> Result<Vec<ReservesEvent>, Refusal> {
        let Some(liabilities) = self.liabilities() else {
            return refuse("its liabilities are not committed yet");
        };
        if unproven != self.unproven() {
            let left = self.unproven();
            return refuse(format!(
                "the keys of {left} wallets have not signed, not of {unproven}: wait, or seal \
                 without these {left}"
            ));
        }
        let Some(totals) = self.totals() else {
            return refuse("its wallets come to more than 2^128 base units");
        };
        let reserves = Digest::sha256(&self.manifest());
        let epoch = self.number;
        let root = epoch_root(liabilities, reserves);
        let mut events = Vec::new();
        if let Some(commitments) = hidden {
            if let Some((asset, _)) = totals.iter().find(|(_, total)| total.held < total.owed) {
                return refuse(format!(
                    "wallets hold less {asset} than clients are owed: hidden totals would claim the \
                     opposite"
                ));
            }
            events.push(Hidden { epoch, user, commitments, root }.into());
        }
        events.push(Sealed { epoch, user, totals, reserves, root }.into());
        Ok(events)
    }
}

impl Aggregate for Reserves {
    const KIND: &'static str = "reserves";
    type Command = Command;
    type Event = ReservesEvent;

    fn decide(&self, command: Command) -> Result<Vec<ReservesEvent>, Refusal> {
        match command {
            Command::Open(proposal) => {
                if let Some(open) = &self.open {
                    return refuse(format!(
                        "epoch {} is open: seal or abort it first",
                        open.number
                    ));
                }
                let Some(epoch) = self.epochs.checked_add(1) else {
                    return refuse("there are no more numbers for epochs");
                };
                Ok(vec![Opened { epoch, proposal }.into()])
            }
            Command::Commit(committed) => self.current(committed.epoch)?.commit(committed),
            Command::Count(counted) => self.current(counted.epoch)?.count(counted),
            Command::Prove(proven) => self.current(proven.epoch)?.prove(proven),
            Command::Seal { epoch, unproven, hidden, user } => {
                self.current(epoch)?.seal(unproven, hidden, user)
            }
            Command::Abort(aborted) => {
                self.current(aborted.epoch)?;
                check_reason(&aborted.reason)?;
                Ok(vec![aborted.into()])
            }
            Command::Remark(remarked) => {
                if !self.sealed.contains(&remarked.epoch) {
                    return refuse(format!("epoch {} is not sealed", remarked.epoch));
                }
                check_reason(&remarked.reason)?;
                Ok(vec![remarked.into()])
            }
        }
    }

    fn evolve(&mut self, event: &ReservesEvent, time: Timestamp) -> Result<(), Corrupt> {
        use ReservesEvent as E;
        let state = if self.open.is_some() { "open" } else { "closed" };
        let corrupt = || Corrupt { aggregate: Self::KIND, state, event: event.kind() };
        match (&mut self.open, event) {
            (open @ None, E::Opened(Opened { epoch, proposal: _ })) => {
                self.epochs = *epoch;
                self.opened_at = Some(time);
                *open = Some(Epoch { number: *epoch, ..Epoch::default() });
            }
            (Some(epoch), E::Committed(committed)) => {
                epoch.trees.clone_from(&committed.trees);
                epoch.changed.clear();
            }
            (Some(epoch), E::Counted(counted)) => {
                for (id, on_chain) in &counted.wallets {
                    let reserve = epoch.wallets.get_mut(id).ok_or_else(corrupt)?;
                    reserve.record_on_chain(&counted.block, on_chain).ok_or_else(corrupt)?;
                }
            }
            (Some(epoch), E::Proven(proven)) => {
                let reserve = epoch.wallets.get_mut(&proven.wallet).ok_or_else(corrupt)?;
                reserve.signature = Some(proven.signature.clone());
            }
            (open @ Some(_), E::Sealed(sealed)) => {
                self.last_root = sealed.root;
                self.sealed.insert(sealed.epoch);
                *open = None;
            }
            (open @ Some(_), E::Aborted(_)) => *open = None,
            (Some(_), E::Hidden(_)) | (_, E::Remarked(_)) => {}
            _ => return Err(corrupt()),
        }
        Ok(())
    }
}
