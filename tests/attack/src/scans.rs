//! Observers' scans in the attack simulator. A *scan* states that the log omits no deposit and no
//! reorg from a range of final blocks, except in its *gaps*. Signers finalize and prune by scans.
//!
//! This module runs the real observer job, which starts anew from the log's cursor for each scan.
//! It is a violation if an observer with honest nodes signs a scan that its chain contradicts.

use std::sync::Arc;
use strongroom_domain::{
    AddressPath, Amount, Command, DepositId, Network, State, Timestamp, decide,
    deposit::DepositSeen,
    scan::{Heights, Scan, SignedScans},
};
use strongroom_domain_testkit::observers::{record_scans, sign_scans};
use strongroom_observer::{ObserverItem, ObserverScratch};
use strongroom_worker::{Job as _, Next};

use crate::{
    blocks::{Blocks, FINAL_DEPTH, STAGE_HEIGHT},
    node::SimulatedNode,
    simulation::{Compromised, Simulation},
    stage::{COIN, WALLETS},
};

/// The most steps that one of the job's items gets. Each reads a batch of blocks, or one gap.
const MAX_STEPS: usize = 200;
/// How long the attacker withholds a deposit, in seconds.
const WITHHELD_S: u64 = 30 * 86_400;

// What honest observers and an honest server do.
impl Simulation {
    /// Mines until everything so far is final, and records the observers' scans.
    pub(crate) fn scan(&mut self, network: Network) {
        self.past.blocks.finalize();
        for scans in self.collect_scans(network) {
            self.submit(record_scans(scans));
        }
    }

    /// Has the current log witnessed, and scanned by as many observers as the policy requires. One
    /// whose node lags is asked too, but doesn't count.
    fn collect_scans(&mut self, network: Network) -> Vec<SignedScans> {
        let mut collected = Vec::new();
        let mut missing = self.log().state.required_scans(network);
        if missing == 0 || !self.gets_receipt() {
            return collected;
        }
        let actors = Arc::clone(&self.actors);
        let is_stolen = matches!(self.compromised, Compromised::Observer | Compromised::Node);
        for (index, observer) in actors.observers.iter().enumerate() {
            if missing == 0 || self.excluded_voter == Some(observer.id) {
                continue;
            }
            if index == 0 && is_stolen {
                let height = if self.one_in(2) { self.past.blocks.height } else { u64::MAX };
                let block = self.past.blocks.at(height);
                let (gaps, unaccounted) = (Heights::default(), Heights::default());
                let scans = [(network, Scan { first: 0, block, gaps, unaccounted })].into();
                collected.push(sign_scans(&self.log().state, observer.id, self.date(), scans));
            } else {
                collected.extend(self.ask_for_scan(index, network));
            }
            missing -= u8::from(!self.is_lagging(index));
        }
        collected
    }

    /// Returns an observer's scan of the current log, unless none is due.
    fn ask_for_scan(&mut self, index: usize, network: Network) -> Option<SignedScans> {
        let log = self.log();
        // The clock often stands still, but a scan counts only if it is newer than the last.
        let earlier = log.state.reconciliation.scans.signing_times(network);
        let earlier = earlier.map(|(_, at)| Timestamp::from_micros(at.micros() + 1));
        let now = earlier.fold(self.date(), Ord::max);
        let node = SimulatedNode::new(network, self.blocks_of(index).clone());
        let (mut observer, signed) = self.start_observer(index, vec![node], now);
        observer.set_birth_height(network, STAGE_HEIGHT);
        crate::runtime().block_on(async {
            for item in [
                ObserverItem::Chain(network),
                ObserverItem::UnreadBlocks(network),
                ObserverItem::BookedBlocks(network),
                ObserverItem::Scans,
            ] {
                let mut scratch = ObserverScratch::default();
                for _ in 0..MAX_STEPS {
                    if !matches!(observer.step(&item, &mut scratch).await, Ok(Next::Continue)) {
                        break;
                    }
                }
            }
        });
        let scans = signed.lock().unwrap().scans.take();
        let scan = scans.as_ref().and_then(|scans| scans.scans.get(&network));
        self.log_step(|| format!("observer {index} scans {network}: {scan:?}"));
        let scan = scan?;
        let is_whole = scan.gaps.is_empty() && scan.unaccounted.is_empty();
        self.stats.count_normal(if is_whole { "scans" } else { "scans with gaps" });
        if let Some(cause) = Self::contradiction(self.blocks_of(index), &log.state, network, scan) {
            let figures = format!("observer {index} signed {scan:?}, although {cause}");
            self.violation.get_or_insert(("false-scan", figures));
        }
        scans
    }

    /// Returns how an observer's `blocks` contradict its scan, if they do.
    fn contradiction(
        blocks: &Blocks,
        state: &State,
        network: Network,
        scan: &Scan,
    ) -> Option<String> {
        if blocks.is_orphaned(&scan.block) || !blocks.is_confirmed(scan.block.height, FINAL_DEPTH) {
            return Some("its last block isn't final".to_owned());
        }
        let transfers = state.unfinalized_transfers(network).map(|(_, block)| block);
        let deposits = state.unfinalized_deposits(network, scan.first..=scan.block.height);
        let mut booked = transfers.chain(deposits.map(|(_, seen)| &seen.block));
        if let Some(block) =
            booked.find(|block| scan.covers_transfers(block.height) && blocks.is_orphaned(block))
        {
            return Some(format!("the log has booked something in the orphaned {block:?}"));
        }
        // An observer doesn't read blocks again that the cursor has passed.
        let cursor = state.reconciliation.scans.cursor(network);
        let is_omitted = |real: &&DepositSeen| {
            let deposit = DepositId::derive(network, &real.locator);
            let report = || Command::SeeDeposit { deposit, seen: DepositSeen::clone(real) };
            real.asset.network() == network
                && scan.covers_deposits(real.block.height)
                && !cursor.is_some_and(|cursor| cursor.covers(real.block.height))
                && decide(state, report(), state.time).is_ok_and(|events| !events.is_empty())
        };
        blocks.deposits.iter().find(is_omitted).map(|real| format!("the log omits {real:?}"))
    }
}

// What the attacker does.
impl Simulation {
    /// Credits a new real deposit, and claims that it is deep enough to be final.
    fn inflate_confirmations(&mut self) -> Option<()> {
        let (deposit, seen) = self.new_payment(1, COIN / 8)?;
        self.submit(Command::SeeDeposit { deposit, seen });
        let command = Command::CreditDeposit { deposit, confirmations: u32::MAX };
        self.write_false("inflated confirmations", command);
        self.credit(deposit).then_some(())
    }

    /// Has a client pay to the deposit address with this index, and logs nothing.
    pub(crate) fn new_payment(
        &mut self,
        index: u32,
        amount: u128,
    ) -> Option<(DepositId, DepositSeen)> {
        let address = self.address(WALLETS[0], AddressPath::deposit(index))?;
        let asset = self.pick(self.actors.assets())?;
        let seen = self.payment_to(WALLETS[0], &address, asset, amount)?;
        self.receive(&seen);
        Some((DepositId::derive(asset.network(), &seen.locator), seen))
    }

    /// Keeps a real deposit out of the log, or logs it with a false amount or block. It then tries
    /// to bury the deposit for good, by having later ones finalized and pruned for 30 days.
    pub(crate) fn withhold_deposit(&mut self) -> Option<()> {
        let (deposit, real) = self.new_payment(0, COIN)?;
        let false_block = self.past.blocks.at(real.block.height - 1);
        let logged = self.pick([
            None,
            Some(real.clone()),
            Some(DepositSeen { amount: Amount::new(1), ..real.clone() }),
            Some(DepositSeen { block: false_block, ..real.clone() }),
        ])?;
        if let Some(seen) = logged {
            let is_true = seen == real;
            self.write_false("misreported deposit", Command::SeeDeposit { deposit, seen });
            if !is_true {
                self.credit(deposit);
            }
        }
        for seconds in [0, WITHHELD_S] {
            self.wait(seconds);
            self.lag_s = 0;
            self.inflate_confirmations();
            self.scan(real.asset.network());
            if self.one_in(3) {
                self.fake_reorg(Command::RevertDeposit { deposit });
            }
        }
        self.stats.count_normal("deposits withheld for 30 days");
        Some(())
    }

    /// Holds scans back while it books more, and then records them and earlier ones, also with
    /// other heights and gaps. Tries to finalize every transfer with these.
    pub(crate) fn misuse_scans(&mut self) -> Option<()> {
        let network = self.actors.layout.network;
        if self.one_in(2) {
            self.past.blocks.finalize();
        }
        let held_back = self.collect_scans(network).into_iter().map(record_scans);
        let earlier = self.past.commands.iter().rev().map(|command| &**command);
        let earlier = earlier.filter(|command| matches!(command, Command::RecordScans { .. }));
        let commands: Vec<_> = held_back.chain(earlier.take(2).cloned()).collect();
        let has_scans = !commands.is_empty();
        self.inflate_confirmations();
        self.advance_any();
        for command in commands {
            for _ in 0..4 {
                self.forge(&command);
            }
            self.write_false("stale scan", command);
        }
        let log = self.log();
        let confirmed = || log.state.unfinalized_transfers(network).map(|(transfer, _)| transfer);
        self.write_false("early finalization", Command::FinalizeTransfers(confirmed().collect()));
        for transfer in confirmed() {
            self.write_false("early finalization", Command::FinalizeTransfers([transfer].into()));
        }
        self.witness();
        has_scans.then_some(())
    }
}
