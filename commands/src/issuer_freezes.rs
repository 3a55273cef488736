//! Detects addresses that a token's issuer has frozen, locks their balances, and keeps an alert
//! open for each (decision 0072).
//!
//! The job doesn't wait for a sweep to fail, because sweeps can be delayed by fees, and some
//! wallets never sweep.

use crate::{
    Bus, ChainNodes,
    lookup::active_wallet,
    reasons,
    worker::{Job, Next, StateReason, StepError, Wakeup, after},
};
use std::{collections::BTreeMap, fmt, sync::Arc, time::Duration};
use strongroom_domain::{
    AddressPath, Amount, Asset, Command, Reason, State, Stream, Timestamp, WalletId,
    check_issuer_freeze,
    governance::Role,
    transfer::{InternalRequested, TransferRequest},
    wallet::Balance,
};
use strongroom_rpc::FreezeQuery;

/// How often an unchanged balance is probed again.
const PROBE_INTERVAL: Duration = Duration::from_hours(1);
/// How many of a wallet's largest balances of each token are probed. Listing them blocks the bus.
const MAX_BALANCES: usize = 1_000;
/// The maximum number of probes in one step.
const PROBES_PER_STEP: usize = 16;

/// The job that detects issuer freezes.
pub struct IssuerFreezes {
    /// The bus on which freezes are recorded.
    pub bus: Bus,
    /// The nodes that run the probes.
    pub nodes: Arc<ChainNodes>,
}

/// One token at one address of a wallet.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct TokenLocation {
    wallet: WalletId,
    path: AddressPath,
    asset: Asset,
}

/// An item of [`IssuerFreezes`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum IssuerFreezeItem {
    /// A wallet whose token balances are probed.
    Wallet(WalletId),
    /// A frozen balance, which has its own alert.
    Frozen(TokenLocation),
}

impl fmt::Display for IssuerFreezeItem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Wallet(wallet) => write!(f, "tokens of wallet {wallet}"),
            Self::Frozen(TokenLocation { wallet, path, asset }) => {
                write!(f, "{asset} at {path} of wallet {wallet}")
            }
        }
    }
}

/// The balance of each location at its last probe, and when the next one is due.
#[derive(Default)]
pub struct ProbeSchedule(BTreeMap<TokenLocation, (Amount, Timestamp)>);

impl Job for IssuerFreezes {
    const NAME: &'static str = "issuer_freezes";
    const STEP_TIMEOUT: Duration = Duration::from_mins(5);
    type Item = IssuerFreezeItem;
    type Scratch = ProbeSchedule;

    fn items(&self) -> Vec<IssuerFreezeItem> {
        self.bus.read(|state| state.wallets.keys().flat_map(|id| items_of(state, *id)).collect())
    }

    fn woken_by(&self, wakeup: Wakeup) -> Vec<IssuerFreezeItem> {
        let Wakeup::Entry(Stream::Wallet(id)) = wakeup else { return Vec::new() };
        self.bus.read(|state| items_of(state, id))
    }

    fn dependency(&self, item: &IssuerFreezeItem) -> String {
        let IssuerFreezeItem::Wallet(wallet) = item else { return "log".to_owned() };
        let network = self.bus.read(|state| state.network_of(*wallet));
        network.map_or_default(|network| network.to_string())
    }

    async fn step(
        &self,
        item: &IssuerFreezeItem,
        schedule: &mut ProbeSchedule,
    ) -> Result<Next, StepError> {
        match *item {
            IssuerFreezeItem::Wallet(wallet) => self.probe_wallet(wallet, schedule).await,
            IssuerFreezeItem::Frozen(location) => {
                Ok(self.bus.read(|state| alert(state, location)).map_or(Next::Done, Next::Wait))
            }
        }
    }
}

impl IssuerFreezes {
    /// Probes the balances that are new, have grown, or were last probed an hour ago.
    async fn probe_wallet(
        &self,
        wallet: WalletId,
        ProbeSchedule(probed): &mut ProbeSchedule,
    ) -> Result<Next, StepError> {
        let now = self.bus.now();
        let balances = self.bus.read(|state| unlocked_balances(state, wallet)).unwrap_or_default();
        if balances.is_empty() {
            return Ok(Next::Done);
        }
        probed.retain(|location, (before, due)| {
            now < *due && balances.get(location).is_some_and(|amount| *amount <= *before)
        });
        let due = balances.into_iter().filter(|(location, _)| !probed.contains_key(location));
        let due: Vec<_> = due.take(PROBES_PER_STEP).collect();
        if due.is_empty() {
            return Ok(Next::Wait(StateReason::new(reasons::awaiting_freeze_probe())));
        }
        for (location, amount) in due {
            lock_if_frozen(&self.bus, &self.nodes, location).await?;
            probed.insert(location, (amount, after(now, PROBE_INTERVAL)));
        }
        Ok(Next::Continue)
    }
}

fn balance_of(state: &State, wallet: WalletId) -> Option<&Balance> {
    active_wallet(state, wallet).ok()?.funds.balance().ok()
}

fn is_fungible_token(asset: Asset) -> bool {
    !asset.is_native() && asset.item().is_none()
}

fn items_of(state: &State, wallet: WalletId) -> Vec<IssuerFreezeItem> {
    let Some(balance) = balance_of(state, wallet) else { return Vec::new() };
    let probed =
        balance.assets().any(is_fungible_token).then_some(IssuerFreezeItem::Wallet(wallet));
    let frozen = balance.frozen().map(|(path, asset, _)| TokenLocation { wallet, path, asset });
    frozen.map(IssuerFreezeItem::Frozen).chain(probed).collect()
}

/// Returns the token balances that are worth sweeping and not fully locked.
fn unlocked_balances(state: &State, wallet: WalletId) -> Option<BTreeMap<TokenLocation, Amount>> {
    let balance = balance_of(state, wallet)?;
    let tokens = state.governance.in_force().ok()?.policy.tokens.on(state.network_of(wallet)?);
    let mut balances = BTreeMap::new();
    for (asset, token) in tokens.filter(|(_, token)| !token.id.is_collection()) {
        // If an address was frozen after its sweep was requested, the sweep has reserved the
        // balance. So look at reserved balances as well as free ones.
        let sweeping = balance.reserved.values().map(|reservation| reservation.from);
        let sweeping = sweeping.filter(|path| *path != AddressPath::OMNIBUS);
        let largest = balance.free_at(asset).take_while(|(_, free)| *free >= token.min_sweep);
        let paths = sweeping.chain(largest.map(|(path, _)| path));
        let unlocked = paths.filter_map(|path| {
            let amount = balance.at(path).balance_in(asset).amount;
            let locked = balance.frozen_at(path, asset).unwrap_or_default();
            (amount > locked).then_some((TokenLocation { wallet, path, asset }, amount))
        });
        balances.extend(unlocked.take(MAX_BALANCES));
    }
    Some(balances)
}

/// Returns the alert about a frozen balance. `None` once there is nothing left to act on.
fn alert(state: &State, location: TokenLocation) -> Option<StateReason> {
    let TokenLocation { wallet, path, asset } = location;
    let frozen = balance_of(state, wallet)?.frozen_at(path, asset)?;
    let holder = active_wallet(state, wallet).ok()?;
    let (address, owner) = holder.address_at(path)?;
    if path == AddressPath::OMNIBUS {
        let reason = reasons::omnibus_address_frozen(address, wallet, asset.amount(frozen));
        let is_in_use = !frozen.is_zero() || holder.rotation.is_none();
        return is_in_use.then(|| StateReason::new(reason).alert(Role::SecurityOfficer));
    }
    let client = state.accounts.get(&owner?)?.active().ok()?.client;
    let reason = reasons::deposit_address_frozen(address, client, asset.amount(frozen));
    (!frozen.is_zero()).then(|| StateReason::new(reason).alert(Role::Compliance))
}

/// Probes one location, and records a freeze. Does nothing for the native asset and NFTs.
async fn lock_if_frozen(
    bus: &Bus,
    nodes: &ChainNodes,
    TokenLocation { wallet, path, asset }: TokenLocation,
) -> Result<(), StepError> {
    let inputs = bus.read(|state| {
        let addresses =
            &active_wallet(state, wallet).ok().filter(|_| is_fungible_token(asset))?.addresses;
        let omnibus = addresses.at(AddressPath::OMNIBUS)?.clone();
        Some((addresses.at(path)?.clone(), omnibus, state.tokens()))
    });
    let (Some((address, omnibus, tokens)), Some(node)) = (inputs, nodes.node(asset.network()))
    else {
        return Ok(());
    };
    let query = FreezeQuery { holder: &address, omnibus: &omnibus, asset, tokens: &tokens };
    match node.is_frozen(query).await {
        Ok(true) => drop(bus.record(Command::FreezeBalance { wallet, address, asset }).await?),
        Ok(false) => {}
        Err(error) if error.is_unavailable() => return Err(StepError::unavailable(error)),
        // One address that can't be probed must not hold up the others, or any sweep.
        Err(error) => tracing::warn!(%address, %asset, %error, "can't probe for an issuer freeze"),
    }
    Ok(())
}

/// Probes the source of an internal transfer that failed in simulation.
pub(crate) async fn probe_source(
    bus: &Bus,
    nodes: &ChainNodes,
    InternalRequested { intent, internal }: &InternalRequested,
) -> Result<(), StepError> {
    let source = TokenLocation { wallet: intent.wallet, path: internal.from, asset: intent.asset };
    lock_if_frozen(bus, nodes, source).await
}

/// Probes the destination of an internal transfer, and returns why it must not be paid. A frozen
/// address can still receive some tokens, so the transfer's own simulation would succeed.
pub(crate) async fn probe_destination(
    bus: &Bus,
    nodes: &ChainNodes,
    requested: &InternalRequested,
) -> Result<Option<Reason>, StepError> {
    let wallet = requested.internal.to;
    let asset = requested.intent.asset;
    lock_if_frozen(bus, nodes, TokenLocation { wallet, path: AddressPath::OMNIBUS, asset }).await?;
    let verdict = bus.read(|state| check_issuer_freeze(state, &TransferRequest::from(requested)));
    Ok(verdict.err().map(|refusal| refusal.reason))
}
