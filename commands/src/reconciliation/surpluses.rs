//! Credits *surpluses*, funds at our addresses that the ledger lacks, and lists those that can't be
//! credited. Each is recorded as a *balance deposit*, which names an address's balance in a block
//! instead of a transaction. Observers (independent services with their own nodes) attest to that
//! balance.
//!
//! The domain decides how much of a balance may be credited (decision 0071). This module only adds
//! precautions that need a node.

use super::{RETRY_DELAY, Reconciliation};
use crate::{CommandError, Request, lookup::confirmations, reasons, worker::StepError};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use strongroom_domain::{
    Actor, Address, AddressPath, Amount, Command, DepositId, Network, Reason, State, Timestamp,
    attestation::AttestedFact,
    creditable_surplus, credited_account,
    deposit::{DepositOrigin, DepositSeen},
    missing_observers, needs_sender_review,
    proposal::Subject,
};
use strongroom_rpc::{
    AddressSelection, ChainNode, FundsLocation, MAX_ITEM_UNITS, ScanBreadth, ScanResult, Surplus,
    WalletScan, is_worth_sweeping,
};
use tokio::time::{sleep, timeout};

/// The maximum number of surpluses that one run credits, and that it lists.
const MAX_SURPLUSES: usize = 1_000;
/// How long to wait for the deposit scan to reach the block of a balance.
const SCAN_TIMEOUT: Duration = Duration::from_mins(1);
/// A balance deposit that lacks attestations for this long is replaced, because observers' nodes
/// have probably pruned its block's state. In seconds.
const RENEW_AFTER_S: u64 = 6 * 3_600;
/// How many blocks older a balance may be than the node's tip, where responses don't name their
/// block. Behind a load balancer, a balance from before a sweep would look like a surplus.
const MAX_BACKEND_LAG: u64 = 20;

/// Funds at one of our addresses that the ledger lacks, and that couldn't be credited.
#[derive(Clone, Debug)]
pub struct UncreditedSurplus {
    /// The address or UTXO.
    pub location: FundsLocation,
    /// The amount in base units.
    pub amount: Amount,
    /// Why it wasn't credited.
    pub reason: Reason,
    /// Whether it is more than dust, and so warrants an alert if it persists.
    pub is_worth_sweeping: bool,
}

impl Reconciliation {
    /// Credits the surpluses of `found` where possible, and returns the others, dust last.
    pub(super) async fn credit_surpluses(
        &self,
        network: Network,
        found: &ScanResult,
    ) -> Vec<UncreditedSurplus> {
        let reason = reasons::surplus_utxo_unrecorded();
        let mut listed = self.list(found, &reason);
        if listed.is_empty() || network.funds().has_utxos() {
            return listed;
        }
        let named = listed.iter().map(|surplus| surplus.location.address.clone()).collect();
        let selection = AddressSelection { breadth: ScanBreadth::Named, named };
        let fresh = match self.read_again(network, &selection).await {
            Ok(fresh) => fresh,
            Err(error) => {
                return self.list(found, &reasons::surplus_check_failed().with_diagnostic(error));
            }
        };
        for surplus in std::mem::take(&mut listed) {
            let Some(current) = fresh.surpluses.get(&surplus.location) else { continue };
            let seen = self
                .bus
                .read(|state| balance_deposit(state, &surplus.location, *current, &fresh, found));
            let recorded = match seen {
                Ok(seen) => self.record_deposit(network, seen).await,
                Err(reason) => Err(reason),
            };
            if let Err(reason) = recorded {
                listed.push(UncreditedSurplus { amount: current.amount, reason, ..surplus });
            }
        }
        listed
    }

    /// Returns the most important surpluses, so that dust can't crowd them out.
    fn list(&self, found: &ScanResult, reason: &Reason) -> Vec<UncreditedSurplus> {
        let surpluses = found.surpluses.iter().map(|(location, surplus)| UncreditedSurplus {
            location: location.clone(),
            amount: surplus.amount,
            reason: reason.clone(),
            is_worth_sweeping: self
                .bus
                .read(|state| is_worth_sweeping(state, location.asset, surplus.amount)),
        });
        let mut listed: Vec<_> = surpluses.collect();
        listed.sort_by_key(|surplus| Reverse((surplus.is_worth_sweeping, surplus.amount)));
        listed.truncate(MAX_SURPLUSES);
        listed
    }

    /// Reads a few addresses again, because observers need a recent block. Compares them once the
    /// deposit scan has reached that block, so that identifiable payments stay ordinary deposits.
    async fn read_again(
        &self,
        network: Network,
        selection: &AddressSelection,
    ) -> Result<ScanResult, StepError> {
        let not_ready = || StepError::Unavailable(reasons::awaiting_deposit_scan());
        let node = Arc::clone(self.nodes.node(network).ok_or_else(not_ready)?);
        let required =
            self.bus.read(|state| confirmations(state, network)).ok_or_else(not_ready)?;
        let scan = WalletScan::start(&self.bus, network, Arc::clone(&node), required, selection);
        let mut scan = scan.await?.ok_or_else(not_ready)?;
        let (balances, _) = scan.response.as_mut().await?.ok_or_else(not_ready)?;
        let scanned = async {
            while self.nodes.recorded_tip(network).is_none_or(|tip| tip.height < balances.at.height)
            {
                sleep(RETRY_DELAY).await;
            }
        };
        timeout(SCAN_TIMEOUT, scanned).await.map_err(|_| not_ready())?;
        let mut result = scan.compare(&self.bus, balances).await?;
        let tokens = self.bus.read(State::tokens);
        let assets: BTreeSet<_> = result.surpluses.keys().map(|location| location.asset).collect();
        for asset in assets {
            if let Some(token) = tokens.get(asset)
                && !matches!(node.unsupported_reason(token).await, Ok(None))
            {
                result.unreadable.insert(asset);
            }
        }
        Ok(result)
    }

    async fn record_deposit(&self, network: Network, seen: DepositSeen) -> Result<(), Reason> {
        let deposit = DepositId::derive(network, &seen.locator);
        let height = seen.block.height;
        if self.bus.read(|state| state.has_deposit_in_block(deposit)) {
            return Err(reasons::awaiting_block(height.saturating_add(1)));
        }
        let request = Request::new(Command::SeeDeposit { deposit, seen }, Actor::Watcher);
        let recorded = self.bus.execute(request).await;
        // Even a failed append may have reached the log.
        self.nodes.watch_deposit(network, deposit);
        match recorded {
            Ok(_) => Ok(()),
            Err(CommandError::Refused(refusal)) => Err(refusal.reason),
            Err(error) => Err(reasons::surplus_check_failed().with_diagnostic(error)),
        }
    }

    /// Reverts the balance deposits that observers can no longer attest, and returns where they
    /// were. `waiting_since` tracks their age.
    ///
    /// The same goes for deposits that reading a block may not disprove, once observers have scanned
    /// past them. Otherwise one that a compromised server invented would wait for the day on which an
    /// observer is compromised. A real one stays if the node can trace it, and otherwise comes back as a surplus.
    pub(super) async fn revert_stale(
        &self,
        network: Network,
        node: &dyn ChainNode,
        waiting_since: &mut BTreeMap<DepositId, Timestamp>,
    ) -> Result<Vec<Address>, StepError> {
        let now = self.bus.now();
        let unattested: BTreeMap<_, _> = self.bus.read(|state| {
            let cursor = state.reconciliation.scans.cursor(network);
            let deposits = state.uncredited_deposits().filter(|(key, id, seen)| {
                let is_passed_over = (seen.is_unlogged_token() || seen.is_contract_payment())
                    && cursor.is_some_and(|cursor| cursor.height >= seen.block.height)
                    && !state.reconciliation.attestations.was_attested(*id);
                (seen.origin.is_balance() || is_passed_over)
                    && state.network_of(key.wallet) == Some(network)
                    && awaits_only_observers(state, AttestedFact::Deposit(*id))
            });
            deposits.map(|(_, id, seen)| (id, seen.clone())).collect()
        });
        waiting_since.retain(|id, _| unattested.contains_key(id));
        let mut addresses = Vec::new();
        for (deposit, seen) in unattested {
            if waiting_since.entry(deposit).or_insert(now).plus_seconds(RENEW_AFTER_S) <= now {
                if !seen.is_contract_payment() || self.is_untraceable(node, &seen).await {
                    self.bus.record(Command::RevertDeposit { deposit }).await?;
                    addresses.push(seen.address);
                }
                waiting_since.remove(&deposit);
            }
        }
        Ok(addresses)
    }

    /// Returns whether the node reads the deposit's block, but doesn't list it.
    async fn is_untraceable(&self, node: &dyn ChainNode, seen: &DepositSeen) -> bool {
        let tokens = self.bus.read(State::tokens);
        let is_ours = &mut |address: &Address| *address == seen.address;
        let Ok(Some(block)) = node.block(seen.block.height, &tokens, is_ours).await else {
            return false;
        };
        block.arrivals.iter().all(|payment| payment.locator != seen.locator)
    }
}

/// Returns whether a fact lacks attestations, and compliance officers aren't voting to confirm it
/// instead.
fn awaits_only_observers(state: &State, fact: AttestedFact) -> bool {
    let mut open =
        state.open_proposals.iter().filter_map(|(_, id)| state.proposals.get(id)?.votes());
    missing_observers(state, fact) > 0
        && !open.any(|votes| matches!(&votes.opened.subject, Subject::ConfirmOnChain(manual) if manual.fact == fact))
}

/// Builds the balance deposit for a surplus in `fresh`, or returns why there can be none. `found`
/// is the wider scan that preceded it.
pub(super) fn balance_deposit(
    state: &State,
    location: &FundsLocation,
    surplus: Surplus,
    fresh: &ScanResult,
    found: &ScanResult,
) -> Result<DepositSeen, Reason> {
    let FundsLocation { wallet, asset, address, .. } = location.clone();
    if fresh.unreadable.contains(&asset)
        || (asset.item().is_some() && surplus.amount > MAX_ITEM_UNITS)
    {
        return Err(reasons::surplus_token_unsupported());
    }
    let key =
        state.balance_key(wallet, &address, asset).ok_or_else(reasons::surplus_check_failed)?;
    let is_undated = asset.network().funds().has_undated_balances();
    let heights = fresh.first_height.saturating_sub(if is_undated { MAX_BACKEND_LAG } else { 0 })
        ..=fresh.block.height;
    let creditable = creditable_surplus(state, key, surplus.balance, heights);
    let mut amount = creditable.map_err(|refusal| refusal.reason)?.min(surplus.amount);
    if amount.is_zero() {
        return Err(reasons::surplus_may_be_counted());
    }
    // A sweep or rebalance that a rollback erased from the log leaves its funds at an omnibus
    // address, while the ledger still counts them at their source.
    if key.path == AddressPath::OMNIBUS {
        let shortfalls = found.shortfalls.iter().filter(|(other, _)| other.asset == asset);
        amount = shortfalls.fold(amount, |rest, (_, missing)| rest.saturating_sub(*missing));
    }
    if amount.is_zero() {
        return Err(reasons::surplus_offsets_shortfall());
    }
    let owner =
        state.wallets.get(&wallet).and_then(|wallet| wallet.active().ok()?.address_at(key.path)?.1);
    let account = credited_account(state, owner.ok_or_else(reasons::surplus_check_failed)?, asset);
    let seen = DepositSeen {
        wallet,
        account: account.map_err(|refusal| refusal.reason)?,
        asset,
        amount,
        origin: DepositOrigin::Balance(surplus.balance),
        locator: DepositSeen::balance_locator(&fresh.block, &address, asset),
        address,
        block: fresh.block.clone(),
        source_addresses: None,
    };
    // Otherwise anyone could fill the compliance officers' queue for a few wei per entry.
    if !is_worth_sweeping(state, asset, amount)
        && needs_sender_review(state, &seen).map_err(|refusal| refusal.reason)?
    {
        return Err(reasons::surplus_too_small_to_review());
    }
    Ok(seen)
}
