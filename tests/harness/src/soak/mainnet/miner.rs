//! Plays the rest of the world on one network: its fee market, its incidents, and third parties who
//! deposit tokens and empty their addresses. The seed determines what happens at each block.

use std::collections::BTreeMap;

use super::chain::{SoakChain, UTXO_FEE_RATE};
use super::provider::{Conditions, Provider};
use super::replica::MAX_LAG;
use crate::prelude::*;
use crate::soak::Report;
use crate::soak::random::Random;
use crate::soak::setup::SoakWallet;
use strongroom_sandbox::deployment::Networks;
use strongroom_sandbox::journey::CONFIRMED_DEPTH;

/// The highest fees, as a multiple of the lowest.
const PEAK: u64 = 10;
/// For how many blocks a replica lags.
const LAG_DURATION: usize = 3;

#[derive(Clone, Copy)]
enum Incident {
    Eviction,
    Reorg,
    Lag,
    Restart,
}

/// A network's world. Each [`Self::tick`] advances it by a block.
pub(super) struct Miner {
    pub(super) chain: SoakChain,
    /// The proxies through which the server and the observer reach this network's node.
    pub(super) providers: Vec<Provider>,
    /// The token that is deposited and withdrawn, and the address of each deposit.
    pub(super) deposits: Option<(SoakWallet, Vec<String>)>,
    random: Random,
    conditions: Conditions,
    ticks: usize,
    /// The current fees, and those toward which they move, as multiples of the lowest.
    fees: (u64, u64),
    /// Drawn without replacement, so that even a short run has every kind.
    incidents: Vec<Incident>,
    next_incident: usize,
    lag_ends: usize,
    counts: BTreeMap<&'static str, usize>,
}

impl Miner {
    pub(super) fn new(chain: SoakChain, providers: Vec<Provider>, seed: u64) -> Self {
        let miner = Self {
            chain,
            providers,
            deposits: None,
            random: Random::new(seed),
            conditions: Conditions { fee_rate: UTXO_FEE_RATE, ..Conditions::default() },
            ticks: 0,
            fees: (1, 1),
            incidents: Vec::new(),
            next_incident: 2,
            lag_ends: 0,
            counts: BTreeMap::new(),
        };
        miner.publish(miner.conditions);
        miner
    }

    pub(super) fn tick(&mut self, networks: &mut Networks, at_peak: bool) {
        self.conditions.is_unreliable = true;
        self.conditions.is_down = false;
        if self.ticks >= self.lag_ends {
            self.conditions.lag = 0;
        }
        let mut replaced = 0;
        if self.ticks == self.next_incident {
            // Far enough apart that a reorg never replaces a block with repeated deposits.
            self.next_incident += 3 + self.random.below(4);
            replaced = self.cause_incident(networks);
        }
        let (earlier_fees, _) = self.fees;
        self.move_fees(at_peak);
        // A reorg resets anvil's base fee.
        if self.fees.0 != earlier_fees || replaced > 0 {
            self.chain.set_fees(networks, self.fees.0);
        }
        self.act_as_third_parties(networks, replaced);
        self.ticks += 1;
        let height = self.chain.mine(networks, self.fees.0);
        self.conditions.height = height.unwrap_or(self.conditions.height + 1);
        self.conditions.fee_rate = self.fees.0 * UTXO_FEE_RATE;
        self.publish(self.conditions);
    }

    /// Moves the fees toward their target, which alternates between the extremes. They at most
    /// double from one block to the next.
    fn move_fees(&mut self, at_peak: bool) {
        let (current, mut target) = self.fees;
        if at_peak {
            target = PEAK;
        } else if current == target && self.random.below(5) == 0 {
            target = if target == PEAK { 1 } else { PEAK };
        }
        if target != self.fees.1 {
            *self.counts.entry("fee swing").or_default() += 1;
        }
        self.fees = (target.clamp(current / 2, current * 2), target);
    }

    /// Returns the number of blocks whose deposits a reorg has dropped.
    fn cause_incident(&mut self, networks: &mut Networks) -> usize {
        if self.incidents.is_empty() {
            self.incidents =
                vec![Incident::Eviction, Incident::Reorg, Incident::Lag, Incident::Restart];
        }
        let is_deep = self.random.below(2) == 0;
        let mut replaced = 0;
        let name = match self.incidents.swap_remove(self.random.below(self.incidents.len())) {
            Incident::Eviction => {
                self.chain.evict(networks, self.fees.0);
                "mempool eviction"
            }
            Incident::Reorg => {
                replaced =
                    self.chain.reorg(networks, if is_deep { CONFIRMED_DEPTH - 1 } else { 1 });
                "reorg"
            }
            Incident::Lag => {
                self.conditions.lag = if is_deep { MAX_LAG } else { 1 };
                self.lag_ends = self.ticks + LAG_DURATION;
                "lagging replica"
            }
            Incident::Restart => {
                self.conditions.is_down = true;
                self.chain.restart(networks);
                "node restart"
            }
        };
        *self.counts.entry(name).or_default() += 1;
        usize::try_from(replaced).expect("a depth")
    }

    /// Makes the next deposit, and again those of the last `replaced` blocks. Sometimes empties the
    /// destination of the withdrawals, as an exchange sweeps its deposit addresses.
    fn act_as_third_parties(&mut self, networks: &Networks, replaced: usize) {
        let Some((wallet, addresses)) = &self.deposits else { return };
        let token = wallet.token.as_ref().expect("a token");
        for number in self.ticks - replaced..addresses.len().min(self.ticks + 1) {
            let amount = SoakWallet::amount(addresses.len());
            networks.pay_token(self.chain.network, &token.contract, &addresses[number], amount);
        }
        if self.random.below(3) == 0 && self.chain.drain(networks, token, &wallet.destination) {
            *self.counts.entry("recipient emptied").or_default() += 1;
        }
    }

    fn publish(&self, conditions: Conditions) {
        for provider in &self.providers {
            provider.set(conditions);
        }
    }

    /// Makes the nodes reliable again, and reports what happened, and any unswept deposits.
    pub(super) fn finish(&self, networks: &Networks, report: &mut Report) {
        self.publish(Conditions { is_unreliable: false, is_down: false, ..self.conditions });
        let requests = self.providers.iter().flat_map(Provider::counts);
        for (name, count) in requests.chain(self.counts.clone()) {
            report.count(name, count);
        }
        let Some((wallet, addresses)) = &self.deposits else { return };
        report.count("token deposit", addresses.len());
        let network = self.chain.network;
        let contract = &wallet.token.as_ref().expect("a token").contract;
        for address in addresses.iter().filter(|_| !network.funds().has_utxos()) {
            if networks.balance(network, Some(contract), address) > 0 {
                report.failed_checks.push(format!("{}: {address} wasn't swept", wallet.name));
            }
        }
    }
}
