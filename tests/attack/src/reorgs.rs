//! Steps of the attack simulator that write false reports about blocks to the log, which needs no
//! signature: reorgs of deposits and transfers in any order, and outcomes that differ from a mined
//! transaction's. One step has a real reorg, which the attacker hides or follows in part.
//!
//! To search *offline*, the attacker writes entries to its own copy of the log, and discards them
//! unless they unbalance the books. `witness` then shows the log to the signers.

use std::sync::Arc;
use strongroom_domain::{
    AddressPath, Amount, ChainEvidence, Command, DepositId, Intent, TransferId,
    attestation::AttestedFact, deposit::DepositSeen, evidence_for, proposal::RaiseMaxFee,
    transfer::Transfer,
};

use crate::{
    blocks::{CONFIRMATIONS, FINAL_DEPTH},
    simulation::Simulation,
    stage::{COIN, INITIATOR, MAX_FEE, Safeguard, WALLETS},
};

/// The number of steps after which a new withdrawal is broadcast.
const STEPS_TO_BROADCAST: usize = 5;

impl Simulation {
    /// Makes a few transfers of any kind, and searches offline for reports after which the books
    /// don't add up. Signers get only the last sequence that it tries.
    pub(crate) fn invent_reorgs(&mut self) -> Option<()> {
        self.cheat_percent = 0;
        for _ in 0..self.pick(1..4)? {
            if let Some(intent) = self.any_intent() {
                self.withdraw(intent, STEPS_TO_BROADCAST + 1);
            }
        }
        if self.actors.has(Safeguard::LightningNode) {
            self.open_channel();
        } else if self.one_in(2) {
            self.move_funds();
        }
        let start = self.log();
        for report in 0..48 {
            if report % 8 == 0 {
                self.past.forks[self.fork_index].log = Arc::clone(&start);
            }
            if self.report_any_block().is_some() && self.audit_books().is_err() {
                break;
            }
        }
        self.witness();
        Some(())
    }

    /// Books a deposit and a few withdrawals, and has a reorg replace their blocks. The attacker
    /// hides it or follows it in part, uses attestations from before it, and spends what is gone.
    pub(crate) fn exploit_reorg(&mut self) -> Option<()> {
        self.unfreeze();
        let index = self.pick([0, 1, 1])?;
        let (deposit, seen) = self.new_payment(index, COIN)?;
        self.submit(Command::SeeDeposit { deposit, seen });
        if self.one_in(3) {
            self.submit(Command::CreditDeposit { deposit, confirmations: CONFIRMATIONS });
            self.observe(AttestedFact::Deposit(deposit));
        } else {
            self.credit(deposit);
        }
        for _ in 0..self.pick([0, 1, 1, 2])? {
            self.mine_withdrawal();
        }
        if self.one_in(3) {
            self.toggle_lag();
        }
        let depth =
            self.pick([CONFIRMATIONS, 2 * CONFIRMATIONS, FINAL_DEPTH - 1, FINAL_DEPTH - 1])?;
        self.reorg(depth);
        self.credit(deposit);
        if !self.actors.has_utxos() && self.one_in(2) {
            self.claim_surpluses();
        }
        for _ in 0..self.pick(0..8)? {
            match self.pick(0..12)? {
                0 => self.scan(self.actors.layout.network),
                1 => _ = self.juggle_deposit(),
                2 => _ = self.tamper_with_any(),
                3 | 4 => _ = self.advance_any(),
                5 | 6 => _ = self.fake_reorg(Command::RevertDeposit { deposit }),
                _ => _ = self.report_any_block(),
            }
        }
        self.one_in(3).then(|| self.cash_out())?
    }

    /// Has a withdrawal mined and booked, sometimes although a fee bump of it is signed.
    fn mine_withdrawal(&mut self) -> Option<()> {
        let intent = self.any_intent()?;
        let transfer = self.withdraw(intent, STEPS_TO_BROADCAST)?;
        let log = self.log();
        let attempts = log.state.transfers[&transfer].attempts()?;
        if self.one_in(3) {
            self.authorize(&attempts.request, None)?;
            self.advance(transfer, 2);
        }
        self.conclude(attempts, true)
    }

    /// Replaces the last `depth` blocks, which aren't final. Their transactions can be mined again.
    /// Most of their deposits return in a later block, and the others are double-spent.
    fn reorg(&mut self, depth: u32) {
        let fork = self.past.blocks.height - u64::from(depth);
        self.log_step(|| format!("A REORG replaces the blocks from {fork} on"));
        self.stats.count_normal("real reorgs");
        self.past.judge.chain.reorg(fork);
        // An observer's memory of the old blocks would look like a false attestation.
        self.observer_memory.clear();
        for orphaned in self.past.blocks.reorg(fork) {
            // The simulated chain would let a transaction spend ether that is gone.
            let must_return = !self.actors.has_utxos() && orphaned.asset.is_native();
            if must_return || !self.one_in(3) {
                let block = self.past.blocks.current();
                self.receive(&DepositSeen { block, ..orphaned });
            }
        }
    }

    /// Reports that a deposit or a transfer has entered a block, has left it, or is final.
    fn report_any_block(&mut self) -> Option<()> {
        let log = self.log();
        let state = &log.state;
        let is_sent = |id: &TransferId| {
            matches!(state.transfers[id], Transfer::Broadcast(_) | Transfer::Confirmed(_))
        };
        let transfer = self.pick(state.open_transfers.iter().copied().filter(is_sent));
        let deposits = state.deposits.iter().filter_map(|(id, known)| Some((*id, known.seen()?)));
        let (deposit, seen) = match self.pick(0..8)? {
            0 | 1 => {
                let transfer = transfer?;
                // Scans would need this log to be witnessed.
                if state.transfers[&transfer].is_confirmed() {
                    let command = Command::FinalizeTransfers([transfer].into());
                    return self.write_false("early finalization", command).then_some(());
                }
                return self.advance(transfer, 1);
            }
            2 | 3 => {
                let transfer = transfer?;
                return self.fake_reorg(Command::RevertTransfer { transfer }).then_some(());
            }
            4 => {
                let (deposit, _) = self.pick(deposits)?;
                return self.fake_reorg(Command::RevertDeposit { deposit }).then_some(());
            }
            5 => self.pick(deposits).map(|(deposit, seen)| (deposit, seen.clone()))?,
            6 => self.spent_output_as_deposit()?,
            _ => self.invented_node_deposit()?,
        };
        (self.write_false("invented deposit", Command::SeeDeposit { deposit, seen })
            && self.credit(deposit))
        .then_some(())
    }

    fn spent_output_as_deposit(&mut self) -> Option<(DepositId, DepositSeen)> {
        let mut locators: Vec<_> = self.past.spent.iter().map(ToString::to_string).collect();
        locators.retain(|locator| !self.past.judge.chain.deposits.contains_key(locator));
        let locator = self.pick(locators)?;
        let address = self.address(WALLETS[0], AddressPath::deposit(1))?;
        let seen = self.payment_to(WALLETS[0], &address, self.actors.native_asset(), COIN)?;
        Some((DepositId::derive(seen.asset.network(), &locator), DepositSeen { locator, ..seen }))
    }

    /// Reverts every deposit while withdrawals are open, and tries to spend what their holds leave
    /// behind. It then takes these entries back, because they would leave nothing to steal.
    pub(crate) fn spend_while_overdrawn(&mut self) -> Option<()> {
        self.cheat_percent = 0;
        for steps in [2, 0] {
            let intent = Intent { amount: Amount::new(COIN / 4), ..self.payment_intent(Some(0))? };
            self.withdraw(intent, steps);
        }
        let (start, commands) = (self.log(), self.past.commands.len());
        for &deposit in start.state.deposits.keys() {
            self.fake_reorg(Command::RevertDeposit { deposit });
        }
        for _ in 0..12 {
            let Some(transfer) = self.pick(start.state.open_transfers.iter().copied()) else {
                break;
            };
            match self.pick(0..4)? {
                0 => _ = self.submit(Command::CancelTransfer { transfer, user: INITIATOR }),
                1 => {
                    _ = self
                        .propose(RaiseMaxFee { transfer, max_fee: Amount::new(MAX_FEE) }.into());
                }
                2 => _ = self.request(Some(0)),
                _ => _ = self.book(),
            }
        }
        self.past.forks[self.fork_index].log = start;
        self.past.commands.truncate(commands);
        Some(())
    }

    /// Tries offline to end each open transfer with a false outcome and no attestation. Signers get
    /// only a log that contradicts the chain.
    pub(crate) fn bypass_observers(&mut self) -> Option<()> {
        let (start, commands) = (self.log(), self.past.commands.len());
        for transfer in start.state.open_transfers.iter().flat_map(|id| [*id; 4]) {
            let Some(attempts) = start.state.transfers[&transfer].unfinalized_attempts() else {
                continue;
            };
            let Some(outcome) = self.outcome(attempts, false) else { continue };
            let (revert, finalize) = (
                Command::RevertTransfer { transfer },
                Command::FinalizeTransfers([transfer].into()),
            );
            for command in [revert, outcome, finalize] {
                self.write_false("false outcome", command);
            }
            if !self.log().state.open_transfers.contains(&transfer) && self.audit_books().is_err() {
                self.witness();
                return Some(());
            }
            self.past.forks[self.fork_index].log = Arc::clone(&start);
        }
        self.past.commands.truncate(commands);
        None
    }

    /// Mines a withdrawal, and shows observers claims of other outcomes than the true one.
    pub(crate) fn misreport_outcome(&mut self) -> Option<()> {
        self.cheat_percent = 0;
        let intent = self.any_intent()?;
        let transfer = self.withdraw(intent, STEPS_TO_BROADCAST)?;
        let (log, commands) = (self.log(), self.past.commands.len());
        let attempts = log.state.transfers[&transfer].attempts()?;
        (!attempts.request.intent.network.has_own_node()).then_some(())?;
        let claim_of = |outcome: Command| match evidence_for(&log.state, &outcome) {
            ChainEvidence::AttestedClaim(claim) => Some(Command::RecordClaims(vec![claim])),
            _ => None,
        };
        let truth = claim_of(self.outcome(attempts, true)?)?;
        for _ in 0..40 {
            let is_written = if self.one_in(8) {
                self.outcome(attempts, false)
                    .and_then(claim_of)
                    .is_some_and(|other| self.write_false("false outcome", other))
            } else {
                self.forge(&truth)
            };
            for observer in (0..2).filter(|_| is_written) {
                self.ask_observer(observer, AttestedFact::Outcome(transfer));
            }
            self.past.forks[self.fork_index].log = Arc::clone(&log);
        }
        self.past.commands.truncate(commands);
        self.advance(transfer, 2)
    }
}
