//! Compares wallets' on-chain balances with the log, using the same code as the server's
//! reconciliation, to detect funds that moved without an entry. This runs hourly by default, and
//! whenever a proof of reserves is waiting for it.
//!
//! The observer does this independently of the custody server, with its own nodes.
//!
//! - A *gap* is a difference between a wallet's balance on chain and in the log.
//! - A *claim* is a wallet's holdings in an open proof of reserves, which await this observer's
//!   attestation.
//! - A *slice* is the part of the addresses that one comparison reads. Comparisons rotate through
//!   the slices.

use super::{ObservedLog, Observer, ObserverScratch, chain::Chain, finding_alert};
use crate::reasons;
use serde_json::json;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use strongroom_domain::{
    Address, Amount, Digest, Network, State, Timestamp, WalletId,
    attestation::AttestedFact,
    fact_content,
    reconciliation::{DiscrepancyKind, Gap, ReconciledRecord},
    reserves::Reserve,
};
use strongroom_rpc::{
    AddressSelection, FundsLocation, SLICES, ScanResult, SliceRotation, WalletScan,
};
use strongroom_worker::{Next, StateReason, StepError, after};

/// A surplus raises an alert after this many regular comparison intervals. The server may need a
/// whole rotation to find and credit it.
const SURPLUS_INTERVALS: u32 = SLICES + 2;
/// The number of consecutive comparisons that must find a gap before its alert opens.
const LOOKS_BEFORE_ALERT: u32 = 3;
/// The factor by which comparisons slow down while an alert is open.
const SLOWER_AFTER_ALERT: u32 = 10;
/// The maximum number of gaps that an alert lists.
const MAX_NAMED_GAPS: usize = 10;

#[derive(Default)]
pub(super) struct BalancesScratch {
    compared_at: Timestamp,
    /// The last comparison that counted toward alerts. Those for claims can be too close together
    /// to count.
    gaps_noted_at: Timestamp,
    /// The facts that were awaiting attestation at the last comparison.
    awaited: BTreeSet<AttestedFact>,
    /// The number of comparisons since a new fact began awaiting attestation.
    comparisons: u32,
    /// The sums of the shortfalls that the last comparison found.
    gaps: BTreeMap<ReconciledRecord, SeenGap>,
    /// Each surplus worth sweeping, with the time of its alert and its amount when first found.
    surpluses: BTreeMap<FundsLocation, (Timestamp, Amount)>,
    slices: SliceRotation,
    /// The addresses that the next comparison reads, regardless of its slice.
    recheck: BTreeSet<Address>,
}

#[derive(Clone, Copy)]
struct SeenGap {
    gap: Gap,
    status: GapStatus,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum GapStatus {
    /// Found by this many consecutive comparisons. It may be a payment that the log is about to
    /// record.
    New(u32),
    Alarming,
    /// Its alert has been raised, and the log records it as a discrepancy.
    Recorded,
}

impl<L: ObservedLog> Observer<L> {
    pub(super) async fn compare_balances(
        &self,
        chain: &Chain,
        scratch: &mut ObserverScratch,
    ) -> Result<Next, StepError> {
        let claims = self.custody.read_state(|state| self.awaited_claims(state, chain.network));
        let balances = scratch.balances.get_or_insert_default();
        if claims.iter().any(|(fact, ..)| !balances.awaited.contains(fact)) {
            balances.comparisons = 0;
        }
        // Many entries wake this item, and a scan can take minutes.
        let mut pause = self.pause_between_comparisons(balances);
        if !claims.is_empty() {
            pause = pause
                .min(self.settings.poll().saturating_mul(balances.comparisons.saturating_pow(2)));
        }
        // A clock that was set back must not suspend the comparisons.
        let now = self.custody.now();
        balances.compared_at = balances.compared_at.min(now);
        balances.gaps_noted_at = balances.gaps_noted_at.min(now);
        let due = after(balances.compared_at, pause);
        if now < due {
            return Ok(Next::Wait(balances.wait(chain.network).until(due)));
        }
        let breadth = balances.slices.breadth(self.custody.now(), !claims.is_empty());
        let selection = AddressSelection { breadth, named: balances.recheck.clone() };
        if let Some(result) = self.scan(chain, &selection).await? {
            balances.slices.advance();
            let grace_s = u64::from(self.settings.compare_every_s.get())
                .saturating_mul(SURPLUS_INTERVALS.into());
            let alert_at = self.custody.now().plus_seconds(grace_s);
            self.custody.read_state(|state| {
                balances.recheck = result.addresses_to_recheck(state);
                balances.note_surpluses(state, &result, alert_at);
            });
            if self.custody.now() >= after(balances.gaps_noted_at, self.pause_before_alert()) {
                self.custody.read_state(|state| balances.note_gaps(state, &result));
                balances.gaps_noted_at = self.custody.now();
            }
            for (fact, content, wallet, reserve) in &claims {
                if holds_reserve(chain, *wallet, reserve, &result).await? {
                    self.agree(*fact, *content);
                }
            }
        }
        balances.awaited = claims.iter().map(|(fact, ..)| *fact).collect();
        balances.comparisons = balances.comparisons.saturating_add(1);
        balances.compared_at = self.custody.now();
        // The next step computes the pause. This returns a wait, because open alerts would
        // otherwise close in between.
        Ok(Next::Wait(balances.wait(chain.network).until(balances.compared_at)))
    }

    fn pause_between_comparisons(&self, scratch: &BalancesScratch) -> Duration {
        let every = Duration::from_secs(self.settings.compare_every_s.get().into());
        let soon = self.pause_before_alert();
        let pause = |seen: &SeenGap| match seen.status {
            GapStatus::New(_) => soon,
            GapStatus::Alarming => soon.saturating_mul(SLOWER_AFTER_ALERT),
            GapStatus::Recorded => every,
        };
        scratch.gaps.values().map(pause).fold(every, Duration::min)
    }

    /// Returns the time between two comparisons that count toward an alert.
    fn pause_before_alert(&self) -> Duration {
        self.settings.alert_after() / (LOOKS_BEFORE_ALERT - 1)
    }

    /// Returns the balance facts that await this observer, each with the hash of the log's claim.
    fn awaited_claims(
        &self,
        state: &State,
        network: Network,
    ) -> Vec<(AttestedFact, Digest, WalletId, Reserve)> {
        let mut claims = Vec::new();
        if let Some(epoch) = state.reserves.open() {
            for (wallet, reserve) in &epoch.wallets {
                let fact = AttestedFact::Reserve { epoch: epoch.number, wallet: *wallet };
                if state.network_of(*wallet) == Some(network)
                    && self.is_awaited(state, fact)
                    && !self.unsigned().contains_key(&fact)
                    && let Some(content) = fact_content(state, fact)
                {
                    claims.push((fact, content, *wallet, reserve.clone()));
                }
            }
        }
        claims
    }

    /// Compares all wallets on the network with the node. Returns `None` if there is nothing to
    /// compare.
    async fn scan(
        &self,
        chain: &Chain,
        selection: &AddressSelection,
    ) -> Result<Option<ScanResult>, StepError> {
        let Some(confirmations) =
            self.custody.read_state(|state| chain.required_confirmations(state))
        else {
            return Ok(None);
        };
        let scan = WalletScan::start(
            &self.custody,
            chain.network,
            Arc::clone(chain.node()),
            confirmations,
            selection,
        )
        .await
        .map_err(StepError::unavailable)?;
        let Some(mut scan) = scan else { return Ok(None) };
        let busy = || StepError::Unavailable(reasons::observer_node_busy());
        let (on_chain_balances, _) = scan.response.as_mut().await?.ok_or_else(busy)?;
        Ok(Some(scan.compare(&self.custody, on_chain_balances).await?))
    }
}

impl SeenGap {
    /// Updates a gap's status after a comparison. `is_recorded` means that the log has the gap as a
    /// discrepancy. A compromised server can record and explain one itself, so every gap still
    /// raises an alert once.
    fn updated(before: Option<Self>, gap: Gap, is_recorded: bool) -> Self {
        let new = Self { gap, status: GapStatus::New(1) };
        // A shortfall counts whatever its amount, because an attacker can vary that between
        // comparisons.
        let Some(before) = before else { return new };
        let status = match before.status {
            GapStatus::New(looks) if looks < LOOKS_BEFORE_ALERT - 1 => {
                GapStatus::New(looks.saturating_add(1))
            }
            GapStatus::New(_) => GapStatus::Alarming,
            GapStatus::Alarming | GapStatus::Recorded
                if is_recorded && gap.shortfall() <= before.gap.shortfall() =>
            {
                GapStatus::Recorded
            }
            // A doubled amount is a new alert. Otherwise an alert about one wei would mask any
            // later theft.
            GapStatus::Alarming if !is_recorded && has_doubled(before.gap, gap) => {
                GapStatus::Alarming
            }
            // The alert keeps its amount, so that it isn't sent again after each comparison.
            GapStatus::Alarming if !is_recorded => return before,
            GapStatus::Alarming | GapStatus::Recorded => return new,
        };
        Self { gap, status }
    }
}

/// Whether a shortfall has at least doubled.
fn has_doubled(before: Gap, now: Gap) -> bool {
    let shortfalls = before.shortfall().zip(now.shortfall());
    shortfalls.is_some_and(|(before, now)| now >= before.saturating_add(before))
}

impl BalancesScratch {
    fn note_gaps(&mut self, state: &State, result: &ScanResult) {
        let seen_gap = |balance: &DiscrepancyKind| {
            let about = balance.about();
            // A shortfall keeps its alert until a user has explained it.
            let is_open = matches!(about, ReconciledRecord::Balance(wallet, asset) if state.reconciliation.has_shortfall(wallet, asset));
            let is_recorded = !is_open && state.reconciliation.explains(balance);
            let seen = SeenGap::updated(self.gaps.get(&about).copied(), balance.gap(), is_recorded);
            (about, seen)
        };
        self.gaps = result.discrepancies(|_| true).iter().map(seen_gap).collect();
    }

    /// Tracks surpluses by location alone, so that sending dust neither delays nor repeats an
    /// alert.
    fn note_surpluses(&mut self, state: &State, result: &ScanResult, alert_at: Timestamp) {
        let tracked = result.notable_surpluses(state).filter_map(|location| {
            let new = (alert_at, result.surpluses.get(location)?.amount);
            // The new time is the earlier one if the clock was set back.
            let known = self.surpluses.get(location).filter(|(at, _)| *at <= alert_at);
            Some((location.clone(), known.copied().unwrap_or(new)))
        });
        self.surpluses = tracked.collect();
    }

    fn wait(&self, network: Network) -> StateReason {
        let alarming = self.gaps.iter().filter(|(_, seen)| seen.status == GapStatus::Alarming);
        let discrepancy = |(about, seen): (&ReconciledRecord, &SeenGap)| {
            let ReconciledRecord::Balance(wallet, asset) = *about else { return None };
            Some(reasons::observed_shortfall(wallet, asset.amount(seen.gap.shortfall()?)))
        };
        let overdue =
            self.surpluses.iter().filter(|(_, (alert_at, _))| *alert_at <= self.compared_at);
        let surpluses = overdue.map(|(location, (_, amount))| {
            reasons::observed_surplus(&location.address, location.asset.amount(*amount))
        });
        let mut gaps: Vec<_> = alarming.filter_map(discrepancy).chain(surpluses).collect();
        if gaps.is_empty() {
            return StateReason::new(reasons::awaiting_balance_comparison());
        }
        // A different set of gaps opens a new alert, even if the difference isn't among those
        // listed.
        let fingerprint = Digest::sha256(json!(gaps).to_string().as_bytes());
        gaps.truncate(MAX_NAMED_GAPS);
        finding_alert(reasons::unrecorded_balance_changes(network, gaps))
            .shared(format!("balances on {network} ({fingerprint})"))
    }
}

/// Returns whether no asset's shortfall exceeds what the proof of reserves discloses, and the
/// proof's block is on the chain.
async fn holds_reserve(
    chain: &Chain,
    wallet: WalletId,
    reserve: &Reserve,
    result: &ScanResult,
) -> Result<bool, StepError> {
    let missing = |asset| {
        let shortfalls =
            result.shortfalls.iter().filter(|(at, _)| at.wallet == wallet && at.asset == asset);
        shortfalls.fold(Amount::ZERO, |sum, (_, amount)| sum.saturating_add(*amount))
    };
    // The proof can't disclose a shortfall larger than the wallet's balance when the epoch opened.
    let has_all =
        reserve.assets.iter().all(|held| missing(held.asset).min(held.ledger) <= held.missing);
    let Some(block) = reserve.block.as_ref().filter(|_| has_all) else { return Ok(false) };
    Ok(chain.node().block_hash(block.height).await?.as_ref() == Some(&block.hash))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status_after(looks: &[(Gap, bool)]) -> GapStatus {
        let add = |before, (gap, is_recorded): &(Gap, bool)| {
            Some(SeenGap::updated(before, *gap, *is_recorded))
        };
        looks.iter().fold(None, add).unwrap().status
    }

    #[test]
    fn missing_money_has_an_alert_although_its_amount_changes() {
        let looks = [1, 2, 3, 4].map(|units| (Gap::Less(Amount::new(units)), false));
        assert_eq!(status_after(&looks[..2]), GapStatus::New(2));
        assert_eq!(status_after(&looks[..3]), GapStatus::Alarming);
        assert_eq!(status_after(&looks), GapStatus::Alarming);
    }

    #[test]
    fn an_open_alert_does_not_hide_a_larger_loss() {
        let shortfall = |units| Gap::Less(Amount::new(units));
        let open = Some(SeenGap { gap: shortfall(10), status: GapStatus::Alarming });
        assert_eq!(SeenGap::updated(open, shortfall(11), false).gap, shortfall(10));
        let grown = SeenGap::updated(open, shortfall(5_000), false);
        assert_eq!((grown.gap, grown.status), (shortfall(5_000), GapStatus::Alarming));
    }

    #[test]
    fn a_gap_that_the_server_explains_has_its_alert_once() {
        let looks = [(Gap::Less(Amount::new(1)), true); 4];
        assert_eq!(status_after(&looks[..3]), GapStatus::Alarming);
        assert_eq!(status_after(&looks), GapStatus::Recorded);
    }

    #[test]
    fn dust_does_not_reopen_an_explained_shortfall() {
        let looks = [9, 9, 9, 8, 7].map(|units| (Gap::Less(Amount::new(units)), true));
        assert_eq!(status_after(&looks), GapStatus::Recorded);
    }

    #[test]
    fn a_larger_loss_after_an_explained_one_has_its_own_alert() {
        let looks =
            [1, 1, 1, 1, 1_000, 1_000, 1_000].map(|units| (Gap::Less(Amount::new(units)), true));
        assert_eq!(status_after(&looks), GapStatus::Alarming);
    }
}
