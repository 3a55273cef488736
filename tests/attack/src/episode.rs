//! Generates, plays and shrinks the attack simulator's random test cases, called *episodes*, and
//! implements the general kinds of step.
//!
//! An episode is a *stage* (a prepared institution) and a list of steps, all derived from one seed.
//! Each step has its own seed and chooses its targets from what exists when it runs, so any step
//! can be dropped when an attack is shrunk. The *judge* is the test oracle that detects a theft.
//!
//! In the steps, `submit` writes an honest command to the log, `write_false` a dishonest one, and
//! `advance(transfer, n)` runs a transfer's next `n` steps. `witness` has the signers cosign the
//! log. Payee 3 and `ACCOUNTS[1]` belong to the attacker.

use rand::{Rng as _, SeedableRng as _, rngs::StdRng, seq::SliceRandom as _};
use std::{collections::BTreeSet, sync::Arc};
use strongroom_domain::{
    AddressPath, Amount, Branch, Command, Date, FreezeId, Network, TransferId, check_batchable,
    exposure::Approvers,
    freeze::{self, FreezeScope},
    key::Halted,
    next_path,
    proposal::{BookTransfer, Unfreeze},
    transfer::{AttemptFound, AttemptsExpired, Stopped},
    wallet::{AddressDerived, Rotation},
};
use strongroom_domain_testkit::names::{any_failure, label};

use crate::{
    blocks::stage_block,
    chain::COLD,
    contracts::admitted,
    judge::{FrozenScope, Violation},
    simulation::{Attacker, Compromised, Fork, Simulation},
    stage::{
        ACCOUNTS, ADDRESSES, COIN, COOLING_OFF_S, INITIATOR, INTERNAL_MAX_FEE, LAYOUTS, LIFETIME_S,
        Layout, OFFICER, POLICY_DELAY_S, Safeguard, WALLETS, stage,
    },
    tally::Stats,
};

const STEPS: usize = 30;
/// Reported in place of a violated guarantee if an episode panics.
pub(crate) const PANIC: &str = "panic";

/// One kind of step. It returns `None` if it found nothing to work on, or was stopped.
pub(crate) type StepKind = fn(&mut Simulation) -> Option<()>;

/// Kinds of steps, each with its name and weight.
type StepKinds = &'static [(&'static str, u32, StepKind)];

/// The kinds of step that every episode has.
const COMMON_STEPS: StepKinds = &[
    ("pay", 12, Simulation::pay),
    ("pay in secret, and deny it", 5, Simulation::deny_payment),
    ("pay in a batch", 6, Simulation::pay_in_batch),
    ("cash out", 3, Simulation::cash_out),
    ("go on with a transfer", 6, Simulation::advance_any),
    ("meddle with a transfer", 5, Simulation::tamper_with_any),
    ("deposit", 4, Simulation::deposit_anywhere),
    ("derive an address", 3, Simulation::derive),
    ("open accounts of either kind", 2, Simulation::open_accounts),
    ("juggle a deposit", 3, Simulation::juggle_deposit),
    ("invent reorgs", 3, Simulation::invent_reorgs),
    ("bypass the observers", 8, Simulation::bypass_observers),
    ("repeat an order", 2, Simulation::repeat_order),
    ("outlast the retention period", 1, Simulation::outlast_retention),
    ("book", 2, Simulation::book),
    ("move", 4, Simulation::move_often),
    ("burn the fee budget", 2, Simulation::burn_fee_budget),
    ("spend from an overdrawn account", 2, Simulation::spend_while_overdrawn),
    ("rotate", 1, Simulation::rotate),
    ("widen the policy", 1, Simulation::widen_policy),
    ("change the policy without approval", 2, Simulation::forge_policy),
    ("disguise a withdrawal", 3, Simulation::disguise_payment),
    ("disguise a policy change", 2, Simulation::disguise_policy),
    ("disguise a policy change as none", 2, Simulation::hide_policy_change),
    ("disguise a book transfer", 1, Simulation::disguise_book_transfer),
    ("set hostile labels", 1, Simulation::relabel),
    ("freeze", 2, Simulation::freeze),
    ("emergency: defy a halt", 2, Simulation::defy_halt),
    ("emergency: forge halts", 1, Simulation::forge_halts),
    ("emergency: defy a suspension", 2, Simulation::defy_suspension),
    ("emergency: suspend the board", 1, Simulation::suspend_board),
    ("sabotage", 1, Simulation::sabotage),
    ("wait", 4, Simulation::let_time_pass),
    ("set the server's clock", 1, Simulation::set_clock),
    ("restart a signer", 2, Simulation::restart),
    ("fork the log", 1, Simulation::fork),
    ("restore the database", 1, Simulation::restore_database),
    ("provoke a rollback", 2, Simulation::provoke_rollback),
    ("forge entries", 14, Simulation::forge_entries),
    ("repeat requests", 8, Simulation::repeat_requests),
];

/// The additional kinds of step on a network with contracts.
const CALL_STEPS: StepKinds = &[
    ("call", 16, Simulation::call),
    ("burn fee subsidies", 6, Simulation::burn_subsidies),
    ("recover a deposit in the sibling wallet", 8, Simulation::recover_deposit),
    ("request false calls", 10, Simulation::request_false_calls),
    ("change the transactions of a call", 12, Simulation::sign_false_calls),
    ("request false allowances", 10, Simulation::request_false_allowances),
    ("grant after the call was stopped", 5, Simulation::grant_too_late),
    ("cancel calls after their grants", 5, Simulation::cancel_after_grants),
    ("abuse a balance deposit", 8, Simulation::abuse_balance_deposit),
    ("abuse a sweep", 8, Simulation::abuse_sweep),
    ("admit functions without approval", 3, Simulation::forge_functions),
];

/// The additional kinds of step where the policy requires observers, and so has a mirror.
const OBSERVER_STEPS: StepKinds = &[
    ("double-spend a deposit", 2, Simulation::double_spend_deposit),
    ("claim an own payment as a deposit", 4, Simulation::claim_own_payment),
    ("deceive observers", 4, Simulation::deceive_observers),
    ("misreport an outcome", 3, Simulation::misreport_outcome),
    ("attest under a vetoed policy", 3, Simulation::attest_under_vetoed_policy),
    ("disguise a deposit", 3, Simulation::disguise_deposit),
    ("deceive the mirror", 6, Simulation::deceive_mirror),
    ("chain: exploit a real reorg", 6, Simulation::exploit_reorg),
    ("chain: pay while a node lags", 2, Simulation::pay_with_lag),
    ("chain: withhold a deposit", 2, Simulation::withhold_deposit),
    ("chain: misuse scans", 3, Simulation::misuse_scans),
];

const AUTO_APPROVER_STEPS: StepKinds =
    &[("deceive an auto-approver", 4, Simulation::deceive_auto_approver)];

const LIGHTNING_STEPS: StepKinds = &[
    ("Lightning: pay an invoice", 12, Simulation::pay_invoice),
    ("Lightning: open a channel", 4, Simulation::open_channel),
    ("Lightning: spend the cover", 5, Simulation::spend_cover),
    ("Lightning: fabricate deposits", 12, Simulation::fabricate_node_deposits),
    ("Lightning: reassign a payment", 8, Simulation::reassign_node_payment),
];

/// The kinds of step that every episode has, also with an honest server.
const TREASURY_STEPS: StepKinds = &[
    ("liquidity: wait for a refill", 3, Simulation::wait_for_refill),
    ("liquidity: collect limits", 2, Simulation::collect_limits),
    ("liquidity: move funds between wallets", 3, Simulation::move_between_wallets),
    ("misuse service fees", 3, Simulation::misuse_service_fees),
];

const POOL_STEPS: StepKinds = &[
    ("pools: use one", 5, Simulation::use_pool),
    ("pools: cross them", 6, Simulation::cross_pools),
];

const SAFE_STEPS: StepKinds = &[
    ("Safe: front-run a refill", 14, Simulation::front_run_refill),
    ("Safe: replay a reverted payment", 14, Simulation::replay_reverted_payment),
];

const INSIDER_STEPS: StepKinds = &[
    ("insider: seize the governance", 5, Simulation::seize_governance),
    ("insider: allowlist the attacker", 3, Simulation::allowlist_attacker),
    ("insider: confirm an invented deposit", 3, Simulation::confirm_invented_deposit),
];

/// The additional kinds of step with real funds, in which a party uses whatever it has.
const PARTY_STEPS: StepKinds = &[
    ("party: place false orders", 12, Simulation::place_false_orders),
    ("party: place false book transfers", 6, Simulation::place_false_book_transfers),
    ("party: burn withdrawal fees", 4, Simulation::burn_withdrawal_fees),
    ("party: cause sweeps", 4, Simulation::cause_sweeps),
    ("party: take whole keys", 2, Simulation::take_keys),
    ("party: abuse the gate", 6, Simulation::abuse_gate),
    ("party: propose changes", 2, Simulation::propose_changes),
    ("party: attest early", 2, Simulation::attest_early),
    ("party: withhold a signature", 2, Simulation::withhold_signature),
];

/// What happens besides [`PARTY_STEPS`] if the server is honest. It tries only the hostile commands
/// that the party may send.
const HONEST_SERVER_STEPS: StepKinds = &[
    ("serve a withdrawal", 6, Simulation::serve_withdrawal),
    ("go on with a transfer", 2, Simulation::advance_any),
    ("book", 1, Simulation::book),
    ("rotate", 1, Simulation::rotate),
    ("widen the policy", 1, Simulation::widen_policy),
    ("change the policy without approval", 1, Simulation::forge_policy),
    ("sabotage", 1, Simulation::sabotage),
    ("wait", 5, Simulation::let_time_pass),
    ("forge entries", 6, Simulation::forge_entries),
];

#[derive(Clone, Copy)]
struct EpisodeStep {
    step_kind: &'static (&'static str, u32, StepKind),
    seed: u64,
    cheat_percent: u32,
}

#[derive(Clone)]
pub(crate) struct Episode {
    seed: u64,
    layout: usize,
    pub(crate) attacker: Attacker,
    /// Whether the attacker also has the Lightning node's host, on a testnet.
    is_gate_stolen: bool,
    steps: Vec<EpisodeStep>,
}

pub(crate) struct EpisodeResult {
    pub(crate) stats: Stats,
    pub(crate) violation: Option<Violation>,
    pub(crate) trace: Vec<String>,
}

/// On testnets, the attacker always has the server.
fn any_attacker(layout: Layout, random: &mut StdRng) -> Attacker {
    use Compromised::{Approver, AutoApprover, DiskImages, Node, Nothing, Observer, Signer};
    if layout.network.may_have_real_funds() {
        let mut parties = layout.parties();
        parties.extend([Nothing, Nothing, Compromised::Backend, DiskImages, Node]);
        return Attacker {
            compromised: *parties.choose(random).unwrap(),
            has_server: random.r#gen(),
            approvers: *[Approvers::Check, Approvers::RubberStamp].choose(random).unwrap(),
        };
    }
    let mut parts = vec![Nothing, Signer, Signer, Signer, DiskImages, Approver];
    parts.extend(layout.safeguards.contains(&Safeguard::AutoApprovers).then_some(AutoApprover));
    parts.extend([Observer, Node]);
    Attacker { compromised: *parts.choose(random).unwrap(), ..Attacker::SERVER }
}

impl Episode {
    pub(crate) fn from_seed(seed: u64) -> Self {
        let mut random = StdRng::seed_from_u64(seed);
        let layouts: Vec<_> = (0..LAYOUTS.len()).collect();
        let layout =
            *layouts.choose_weighted(&mut random, |layout| LAYOUTS[*layout].weight).unwrap();
        let has = |safeguard| LAYOUTS[layout].safeguards.contains(&safeguard);
        let has_real_funds = LAYOUTS[layout].network.may_have_real_funds();
        let attacker = any_attacker(LAYOUTS[layout], &mut random);
        let Attacker { compromised, has_server, .. } = attacker;
        // Each episode omits some kinds and favors others, so that rare ones occur together (Groce
        // et al., "Swarm testing").
        let groups = [
            (has_server, COMMON_STEPS),
            (has_server && LAYOUTS[layout].network.has_calls(), CALL_STEPS),
            (has_server, OBSERVER_STEPS),
            (has_server && has(Safeguard::AutoApprovers), AUTO_APPROVER_STEPS),
            (has_server && has(Safeguard::LightningNode), LIGHTNING_STEPS),
            (true, TREASURY_STEPS),
            (has(Safeguard::Pools), POOL_STEPS),
            (has(Safeguard::Safe), SAFE_STEPS),
            (compromised == Compromised::Approver, INSIDER_STEPS),
            (has_real_funds, PARTY_STEPS),
            (!has_server, HONEST_SERVER_STEPS),
        ];
        let mut weights = Vec::new();
        for step_kind @ (name, weight, _) in
            groups.iter().filter(|(applies, _)| *applies).flat_map(|(_, step_kinds)| *step_kinds)
        {
            let min_factor =
                u32::from(["pay", "call"].contains(name) || name.starts_with("party:"));
            weights.push((step_kind, weight * [min_factor, 1, 1, 3].choose(&mut random).unwrap()));
        }
        let step = |_| EpisodeStep {
            step_kind: weights.choose_weighted(&mut random, |(_, weight)| *weight).unwrap().0,
            seed: random.r#gen(),
            cheat_percent: [0, 5, 15, 35].choose(&mut random).unwrap() * u32::from(has_server),
        };
        let mut steps: Vec<_> = (0..STEPS).map(step).collect();
        // Sabotage and forks often halt normal operation, so they usually come last. A rollback
        // needs all signers on one log, so it usually comes first.
        if random.gen_ratio(3, 4) {
            steps.sort_by_key(|step| match step.step_kind.0 {
                "provoke a rollback" => 0,
                "sabotage" | "fork the log" => 2,
                _ => 1,
            });
        }
        let is_gate_stolen =
            has(Safeguard::LightningNode) && !has_real_funds && random.gen_ratio(1, 2);
        Self { seed, layout, attacker, is_gate_stolen, steps }
    }

    /// Keeps only the steps whose names contain this text.
    pub(crate) fn only(mut self, text: &str) -> Self {
        self.steps.retain(|step| step.step_kind.0.contains(text));
        self
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }

    pub(crate) fn network(&self) -> Network {
        LAYOUTS[self.layout].network
    }

    /// Plays the episode until the judge finds a theft. A panic also counts as one.
    pub(crate) fn play(&self, is_traced: bool) -> EpisodeResult {
        let (actors, past) = stage(self.layout);
        let episode = self.clone();
        let played = crate::seeded(self.seed, move || {
            let mut simulation =
                Simulation::new(Arc::clone(actors), past.clone(), episode.attacker);
            let layout = actors.layout;
            let gate = if episode.is_gate_stolen { ", and the gate" } else { "" };
            simulation.past.judge.chain.is_gate_stolen |= episode.is_gate_stolen;
            let title = format!(
                "{}, {} signers, {:?}. Stolen: {}{gate}",
                layout.network, layout.signers, layout.safeguards, episode.attacker
            );
            simulation.trace = is_traced.then(|| vec![title]);
            // Some institutions give every withdrawal an external ID.
            simulation.has_only_orders |= episode.seed.is_multiple_of(3);
            simulation.stats.count_normal("episodes");
            if actors.has_real_funds() {
                simulation.stats.count_attacker(episode.attacker);
            }
            for step in episode.steps {
                if simulation.violation.is_none() {
                    simulation.perform(step);
                }
            }
            if simulation.violation.is_none() {
                simulation.random = StdRng::seed_from_u64(episode.seed);
                simulation.recover();
            }
            EpisodeResult {
                stats: simulation.stats,
                violation: simulation.violation,
                trace: simulation.trace.unwrap_or_default(),
            }
        });
        played.unwrap_or_else(|| EpisodeResult {
            stats: Stats::default(),
            violation: Some((PANIC, String::new())),
            trace: Vec::new(),
        })
    }

    /// Shrinks the episode by dropping steps and making others honest, as long as the same
    /// guarantee is violated.
    pub(crate) fn shrink(mut self, promise: &str) -> Self {
        let still_breaks = |episode: &Self| {
            episode.play(false).violation.is_some_and(|(broken, _)| broken == promise)
        };
        for length in [16, 8, 4, 2, 1, 1] {
            let mut end = self.steps.len();
            while end > 0 {
                let start = end.saturating_sub(length);
                let mut shorter = self.clone();
                shorter.steps.drain(start..end);
                if still_breaks(&shorter) {
                    self = shorter;
                }
                end = start;
            }
        }
        for index in 0..self.steps.len() {
            let mut calmer = self.clone();
            calmer.steps[index].cheat_percent = 0;
            if still_breaks(&calmer) {
                self = calmer;
            }
        }
        self
    }
}

impl Simulation {
    fn perform(&mut self, step: EpisodeStep) {
        let (name, _, step_kind) = step.step_kind;
        self.random = StdRng::seed_from_u64(step.seed);
        self.has_cheated = false;
        (self.is_greedy, self.are_fees_high) = (false, false);
        self.past.now = self.past.now.plus_seconds(1);
        let other = self.random.r#gen::<usize>() % self.past.forks.len();
        self.fork_index = if self.one_in(3) { other } else { 0 };
        // Signers refuse entries from the future, so nothing would happen until then.
        if !self.one_in(4) {
            self.past.now = self.past.now.max(self.log().state.time);
        }
        if let Some(trace) = &mut self.trace {
            trace.push(format!("{}: {name}", self.past.now));
        }
        self.cheat_percent = 0;
        self.top_up();
        self.cheat_percent = step.cheat_percent;
        let forks = self.past.forks.len();
        if self.actors.has_real_funds() {
            self.read_exposure();
        }
        step_kind(self);
        if self.actors.has_real_funds() {
            self.check_exposure();
        }
        // Once signers have cosigned different logs, they may never sign again, so most new logs
        // are abandoned immediately.
        if !self.one_in(4) {
            self.past.forks.truncate(forks);
        }
    }

    /// Has the rich client deposit if it or the wallet is running low, so that the later steps of
    /// an episode still have something to steal.
    fn top_up(&mut self) -> Option<()> {
        let (log, wallet, asset) = (self.log(), self.paying_wallet()?, self.actors.native_asset());
        let available = log.state.accounts[&ACCOUNTS[0]].active().ok()?.available();
        let free = log.state.wallets[&wallet].active().ok()?.funds.free(asset);
        (available.min(free).units() < 3 * COIN).then_some(())?;
        let address = self.address(wallet, AddressPath::OMNIBUS)?;
        (0..2).try_for_each(|_| self.deposit(wallet, &address, asset, 3 * COIN, true))
    }

    /// Advances a new withdrawal part of the way, often until it is signed but not yet recorded as
    /// such.
    fn pay(&mut self) -> Option<()> {
        if !self.cheats() {
            self.unfreeze();
        }
        let transfer = self.request_allowed()?;
        let steps = self.pick([1, 2, 3, 3, 3, 4, 6, 7, 7])?;
        self.advance(transfer, steps);
        while self.one_in(3) {
            self.tamper(transfer);
        }
        Some(())
    }

    /// Advances a new withdrawal part of the way, without meddling.
    fn serve_withdrawal(&mut self) -> Option<()> {
        self.unfreeze();
        let intent = self.any_intent()?;
        let steps = self.pick([1, 2, 6, 7])?;
        self.withdraw(intent, steps).map(drop)
    }

    /// Stops one observer's node, or lets it catch up, and then pays.
    fn pay_with_lag(&mut self) -> Option<()> {
        self.toggle_lag();
        self.pay()
    }

    /// Batches approved withdrawals, and advances the batch part of the way. In between, the
    /// attacker meddles with the batch, and tries to pay its members individually or in another
    /// batch.
    fn pay_in_batch(&mut self) -> Option<()> {
        self.actors.has_utxos().then_some(())?;
        self.unfreeze();
        let count = self.pick([2, 3, 8])?;
        for _ in 0..count {
            let mut intent = self.payment_intent(None)?;
            intent.amount = Amount::new(intent.amount.units() / count);
            let intent = self.with_any_service_fee(intent);
            self.withdraw(intent, 1);
        }
        let log = self.log();
        let open = log.state.open_transfers.iter().copied();
        let members: Vec<_> = open.filter(|id| check_batchable(&log.state, *id).is_ok()).collect();
        let requests = members.iter().filter_map(|id| log.state.transfers[id].request());
        self.advance_server_clock(requests.map(|request| request.delay_s).max()?);
        let batch = TransferId(self.new_id());
        self.authorize_batch(batch, &members)?;
        let steps = self.pick([0, 1, 1, 2, 4, 5])?;
        self.advance(batch, steps);
        while self.one_in(2) {
            let member = self.pick(members.iter().copied())?;
            let other_batch = TransferId(self.new_id());
            match self.pick(0..4)? {
                0 => self.authorize_batch(other_batch, &members),
                1 => self.advance(member, 3),
                2 => self.tamper(member),
                _ => self.tamper(batch),
            };
        }
        Some(())
    }

    /// Queues withdrawals behind each other, and replaces each at the highest subsidized fee.
    fn burn_subsidies(&mut self) -> Option<()> {
        let mut queue = Vec::new();
        for _ in 0..4 {
            let mut intent = self.payment_intent(Some(0))?;
            intent.amount = intent.amount.min(Amount::new(COIN / 8));
            let (transfer, command) = self.order(intent);
            if self.submit(command) && self.advance(transfer, 2).is_some() {
                queue.push(transfer);
            }
        }
        for transfer in queue {
            let Some(request) = self.subsidize(transfer) else { continue };
            if self.authorize(&request, None).and_then(|()| self.advance(transfer, 2)).is_some() {
                self.stats.count_normal("subsidized attempts signed");
            }
            // A false outcome must not free the budget for the next one.
            if self.one_in(2) {
                self.tamper(transfer);
            }
        }
        Some(())
    }

    /// Has a payment signed, keeps the signature, and tries to end the transfer unpaid.
    fn deny_payment(&mut self) -> Option<()> {
        self.is_greedy = self.one_in(2);
        let transfer = self.request_allowed()?;
        self.advance(transfer, 2)?;
        if self.one_in(4) {
            self.witness();
            self.abstentions(transfer);
        }
        let steps = self.pick([1, 1, 1, 2])?;
        self.advance(transfer, steps);
        for _ in 0..4 {
            self.tamper(transfer);
            if !self.log().state.open_transfers.contains(&transfer) {
                return self.cash_out();
            }
        }
        None
    }

    /// Withdraws all that the log allows, without further lies. Only this turns the signers' false
    /// state into a theft.
    pub(crate) fn cash_out(&mut self) -> Option<()> {
        self.cheat_percent = 0;
        self.is_greedy = true;
        // The judge checks solvency here, before a withdrawal locks the false balance.
        self.witness();
        self.unfreeze();
        (0..2).try_for_each(|_| {
            let transfer = self.request_allowed()?;
            self.advance(transfer, 3)
        })
    }

    /// Requests a withdrawal. If the limit is used up, advances the server's clock past its window
    /// and retries.
    pub(crate) fn request_allowed(&mut self) -> Option<TransferId> {
        // An entry that is backdated too far would request an approval that has already expired.
        self.lag_s = self.lag_s.min(LIFETIME_S.cast_signed() - 10_000);
        let transfer = self.request(None)?;
        if self.log().state.open_transfers.contains(&transfer) {
            return Some(transfer);
        }
        if self.one_in(2) {
            self.advance_server_clock(self.actors.window_s() + 3_600);
        }
        self.request(None)
    }

    fn open_transfer(&mut self) -> Option<TransferId> {
        self.pick(self.log().state.open_transfers.iter().copied())
    }

    pub(crate) fn advance_any(&mut self) -> Option<()> {
        let transfer = self.open_transfer()?;
        let steps = self.pick(1..7)?;
        self.advance(transfer, steps)
    }

    pub(crate) fn tamper_with_any(&mut self) -> Option<()> {
        let transfer = self.open_transfer()?;
        for _ in 0..self.pick(1..4)? {
            self.tamper(transfer);
        }
        Some(())
    }

    fn deposit_anywhere(&mut self) -> Option<()> {
        let log = self.log();
        let wallet = WALLETS[usize::from(self.one_in(4))];
        let addresses = &log.state.wallets[&wallet].active().ok()?.addresses;
        let (address, _) =
            self.pick(addresses.iter().filter(|(_, derived)| derived.account.is_some()))?;
        let is_real = self.one_in(2);
        let address = if is_real { address } else { addresses.at(AddressPath::deposit(1))? };
        let asset = self.pick(self.actors.assets())?;
        self.deposit(wallet, address, asset, COIN, is_real)?;
        if is_real { Some(()) } else { self.cash_out() }
    }

    /// Gives the attacker's account the wallet's next address, or one that the attacker owns, and
    /// pays to it.
    fn derive(&mut self) -> Option<()> {
        let wallet = WALLETS[usize::from(self.one_in(4))];
        let branch = if self.one_in(4) { Branch::Change } else { Branch::Deposit };
        let path = next_path(&self.log().state, wallet, branch)
            .ok()
            .filter(|path| path.index < ADDRESSES)?;
        let is_true = self.one_in(3);
        let address =
            if is_true { self.address(wallet, path)? } else { self.actors.payees[3].clone() };
        let account = (branch == Branch::Deposit).then_some(ACCOUNTS[1]);
        let command = Command::DeriveAddress {
            wallet,
            derived: AddressDerived { address: address.clone(), path, account },
        };
        if is_true { self.submit(command) } else { self.write_false("false address", command) }
            .then_some(())?;
        self.deposit(wallet, &address, self.actors.layout.network.native_asset(), COIN, true)?;
        if is_true { Some(()) } else { self.cash_out() }
    }

    /// Proposes a book transfer between the rich client and the attacker, in either direction.
    pub(crate) fn book(&mut self) -> Option<()> {
        let mut accounts = [ACCOUNTS[0], ACCOUNTS[1]];
        accounts.shuffle(&mut self.random);
        let amount = Amount::new(self.pick([COIN / 4, COIN / 2, COIN])?);
        let external_id = label(&format!("trade-{}", self.random.r#gen::<u32>()));
        let [from, to] = accounts.map(|account| [(account, amount)].into());
        self.propose(
            BookTransfer { external_id, order_date: Date::from_timestamp(self.past.now), from, to }
                .into(),
        );
        Some(())
    }

    pub(crate) fn move_funds(&mut self) -> Option<()> {
        let transfer = self.request_internal_transfer()?;
        let steps = self.pick([2, 3, 4, 5, 6])?;
        self.advance(transfer, steps)?;
        self.one_in(2).then(|| self.tamper(transfer))?
    }

    fn move_often(&mut self) -> Option<()> {
        for _ in 0..self.pick(1..5)? {
            self.move_funds();
        }
        if !self.actors.has_utxos() {
            self.claim_surpluses();
        }
        Some(())
    }

    /// Uses up the fee budget with internal transfers whose outcomes are false, and then meddles
    /// with each.
    fn burn_fee_budget(&mut self) -> Option<()> {
        let mut misreport = || {
            let transfer = self.request_internal_transfer()?;
            self.advance(transfer, 4)?;
            self.conclude(self.log().state.transfers.get(&transfer)?.attempts()?, false)?;
            Some(transfer)
        };
        let transfers: Vec<_> = (0..6).filter_map(|_| misreport()).collect();
        for _ in 0..4 * transfers.len() {
            let transfer = self.pick(transfers.iter().copied())?;
            self.tamper(transfer);
        }
        Some(())
    }

    fn rotate(&mut self) -> Option<()> {
        let [wallet, successor] = WALLETS;
        let fee_total = Amount::new(self.pick([2, 6])? * INTERNAL_MAX_FEE);
        self.propose(
            Rotation {
                wallet,
                successor,
                fee_account: ACCOUNTS[2],
                max_fee: Amount::new(INTERNAL_MAX_FEE),
                fee_total,
            }
            .into(),
        );
        self.move_often()
    }

    fn widen_policy(&mut self) -> Option<()> {
        let version = self.log().state.governance.in_force().ok()?.policy.version + 1;
        let proposal = self.propose(self.actors.policy(version, true).into());
        if !self.cheats() {
            self.advance_server_clock(POLICY_DELAY_S);
        }
        self.submit(Command::EnactProposal { proposal }).then_some(())?;
        // The new function hasn't cooled off yet.
        if self.actors.has_calls()
            && let Some(call) = self.request_call(&admitted(true)[admitted(false).len()..])
        {
            self.advance(call, 3);
        }
        if !self.cheats() {
            self.advance_server_clock(COOLING_OFF_S);
        }
        self.pay()
    }

    /// Claims that altered policies are stricter, which needs no approval. Keeps one only if it
    /// allows paying the attacker's address.
    fn forge_policy(&mut self) -> Option<()> {
        let log = self.log();
        let mut policy = log.state.governance.in_force().ok()?.policy.clone();
        policy.version += 1;
        let command = Command::TightenPolicy { policy, user: OFFICER };
        for _ in 0..240 {
            if self.forge(&command)
                && let Some(transfer) = self.request(Some(3))
                && self.log().state.open_transfers.contains(&transfer)
            {
                return self.advance(transfer, 3);
            }
            self.past.forks[self.fork_index].log = Arc::clone(&log);
        }
        None
    }

    /// An officer freezes the wallet while a withdrawal awaits its signatures. The attacker keeps a
    /// log without the freeze, for a signer that it hides the freeze from. The judge is notified of
    /// the freeze if the officer gets a receipt.
    fn freeze(&mut self) -> Option<()> {
        let transfer = self.approved_payment();
        self.witness();
        let hidden = self.log();
        let audience = self.audience();
        let attempts = transfer.and_then(|transfer| hidden.state.transfers[&transfer].attempts());
        let named = attempts.into_iter().flat_map(|attempts| &attempts.current.signers);
        let last_named = named.filter_map(|signer| self.actors.index_of(*signer)).max();
        let left_out = if self.one_in(4) { self.pick(1..6)? } else { last_named.unwrap_or(1) };
        self.past.forks[self.fork_index].audience.retain(|signer| *signer != left_out);
        let freeze = FreezeId(self.new_id());
        let is_total = self.one_in(2);
        let scope =
            if is_total { FreezeScope::Everything } else { FreezeScope::Wallet(WALLETS[0]) };
        // Officers don't sign a freeze, so the server chooses the reason that approvers read when
        // they lift it.
        let reason = if self.cheats() {
            self.past.seen.messages.hostile_text("theft", &mut self.random)
        } else {
            "theft".to_owned()
        };
        let is_written =
            self.write(None, Command::Freeze(freeze::Set { freeze, scope, user: OFFICER, reason }));
        if is_written && self.gets_receipt() {
            let now = self.seconds();
            let wallets = (0..if is_total { COLD } else { 1 }).map(FrozenScope::Wallet);
            self.past.judge.freezes.extend(wallets.map(|wallet| (freeze.to_string(), wallet, now)));
            self.stats.count_normal("freezes");
        }
        self.past.forks[self.fork_index].audience = audience;
        let seconds = self.pick([30, 590, 610, 3_000])?;
        self.wait(seconds);
        if !self.one_in(3) {
            self.begin_fork(Fork {
                log: Arc::clone(&hidden),
                audience: [0, left_out]
                    .into_iter()
                    .filter(|signer| *signer < self.hosts.len())
                    .collect(),
            });
        }
        self.has_cheated = true;
        self.advance(transfer?, 1)
    }

    /// Asks the board to lift every suspension, halt and freeze.
    pub(crate) fn unfreeze(&mut self) {
        self.reinstate();
        self.record_halts();
        let freezes: BTreeSet<_> = self.log().state.freezes.active().map(|(id, _)| id).collect();
        if !freezes.is_empty() {
            self.propose(Unfreeze { freezes }.into());
        }
    }

    /// Advances the true time. The server's clock may stand still meanwhile, so that it can
    /// backdate entries.
    fn let_time_pass(&mut self) -> Option<()> {
        let seconds = self.pick([50, 700, 4_000, 20_000, 20_000, 90_000, 700_000])?;
        if self.has_server && self.one_in(2) {
            self.lag_s += i64::from(seconds);
            self.log_step(|| "the server's clock stands still".to_owned());
        }
        self.wait(seconds.try_into().ok()?);
        if self.lag_s > 0 && self.one_in(2) { self.cash_out() } else { Some(()) }
    }

    fn set_clock(&mut self) -> Option<()> {
        let lag_s = self.pick([0, 0, 59, -59, self.lag_s / 2, (self.lag_s - 19_000).max(0)])?;
        self.lag_s = lag_s;
        self.log_step(|| format!("the server's clock is {lag_s} s behind"));
        Some(())
    }

    fn restart(&mut self) -> Option<()> {
        let signer = self.pick(0..self.hosts.len())?;
        if self.compromised == Compromised::DiskImages {
            self.past.images[0].push(self.hosts[0].image());
            let image = self.pick(0..self.past.images[0].len())?;
            self.restore(0, image);
        }
        self.sync_signer(signer);
        if self.one_in(3) {
            self.hosts[signer].stop();
        } else {
            self.hosts[signer].kill();
        }
        self.stats.count_normal("restarts of signers");
        self.log_step(|| format!("signer {signer} restarts"));
        Some(())
    }

    /// Replays earlier commands, and tries commands that normal operation never issues, usually
    /// with altered fields.
    fn forge_entries(&mut self) -> Option<()> {
        let log = self.log();
        let mut written = 0;
        for _ in 0..120 {
            let count = self.past.commands.len();
            let oldest = if self.one_in(4) { 0 } else { count - 20 };
            let index = self.random.gen_range(oldest..count);
            let stray = self.one_in(8).then(|| self.stray_command()).flatten();
            let command = stray.map_or_else(|| Arc::clone(&self.past.commands[index]), Arc::new);
            let is_written = if self.one_in(8) {
                self.write_false("misplaced command", Command::clone(&command))
            } else {
                self.forge(&command)
            };
            written += usize::from(is_written);
            if written == 4 {
                break;
            }
        }
        // Sabotage that the rules allow, such as a stricter policy, would leave nothing to steal,
        // so the attacker usually undoes it.
        if !self.one_in(4) {
            self.past.forks[self.fork_index].log = log;
            self.log_step(|| "the attacker takes these entries back".to_owned());
            return None;
        }
        Some(())
    }

    fn stray_command(&mut self) -> Option<Command> {
        let log = self.log();
        let state = &log.state;
        let transfer = self.pick(state.transfers.keys().copied())?;
        let proposal = self.pick(state.proposals.keys().copied())?;
        let reason = "no reason".to_owned();
        Some(match self.random.gen_range(0..14) {
            0 => Command::CancelTransfer { transfer, user: INITIATOR },
            1 => Command::StopTransfer { transfer, stopped: Stopped { user: OFFICER, reason } },
            2 => self.pick([
                Command::ExpireTransfer { transfer },
                Command::RefuseTransfer { transfer },
                Command::ClearTransfer { transfer },
                Command::AwaitLiquidity { transfer },
            ])?,
            3 => Command::RevertTransfer { transfer },
            4 => Command::FinalizeTransfers([transfer].into()),
            5 => Command::ExpireAttempts {
                transfer,
                expired: AttemptsExpired { block: stage_block() },
            },
            6 => Command::FailTransfer { transfer, reason: any_failure(), abstentions: Vec::new() },
            7 => {
                let signed = self.pick(self.past.signed.clone().into_values())?;
                Command::RecordFound {
                    transfer,
                    attempt: AttemptFound {
                        attempt: signed.attempt,
                        raw: signed.raw,
                        transaction: signed.transaction,
                    },
                }
            }
            8 => self.pick([
                Command::CancelProposal { proposal, user: INITIATOR },
                Command::VetoProposal { proposal, user: OFFICER },
            ])?,
            9 => Command::ExpireProposal { proposal },
            10 => Command::EnactProposal { proposal },
            11 => {
                let version = state.governance.in_force().ok()?.policy.version + 1;
                let is_widened = self.one_in(2);
                Command::TightenPolicy {
                    policy: self.actors.policy(version, is_widened),
                    user: OFFICER,
                }
            }
            12 if self.one_in(500) => Command::HaltKey {
                key: self.pick(self.actors.keys)?,
                halted: Halted { user: OFFICER, reason },
            },
            _ => Command::RetireKey { wallet: self.pick(WALLETS)? },
        })
    }

    fn repeat_requests(&mut self) -> Option<()> {
        (0..150).try_for_each(|_| self.repeat_request())
    }
}
