//! The mirror in the attack simulator. A mirror is a read replica that verifies the log, and
//! publishes only entries that enough witnesses have cosigned.
//!
//! This module runs the real mirror's follower, serves it honest and forged data, and simulates an
//! accounting system that acts on what it publishes. The test oracle (`judge`) checks those
//! actions.

use std::{
    fs,
    future::ready,
    sync::{Arc, Mutex},
};
use strongroom_commands::{LogClock, bus::Replica};
use strongroom_domain::{
    AccountId, Head, Intent, State, Timestamp, TransferId,
    deposit::Deposit,
    transfer::{ClosedTransfer, Transfer},
};
use strongroom_domain_testkit::commands::open_account;
use strongroom_eventlog::{Digest, export::RawEntry};
use strongroom_follower::{AskError, PAGE};
use strongroom_mirror::{DataDirectory, LogFeed, LogFollower};
use strongroom_store::{Append, AppendLog as _};
use strongroom_store_testkit::MemoryLog;
use tempfile::TempDir;

use crate::{
    host::scratch_directory,
    judge::Violation,
    log::LogEnd,
    mutation::change_list,
    simulation::Simulation,
    stage::{ADDRESS_OWNERS, client_of},
    tally::Reach,
};

/// What the server returns during one step: a signed checkpoint (`note`) and entries.
#[derive(Default)]
struct Feed {
    note: String,
    /// The position after which `entries` begin.
    after: u64,
    entries: Vec<RawEntry>,
}

#[derive(Clone, Default)]
struct ServedLog(Arc<Mutex<Feed>>);

impl LogFeed for ServedLog {
    fn next_checkpoint(&self, _: u64, _: u64) -> impl Future<Output = Result<String, AskError>> {
        ready(Ok(self.0.lock().unwrap().note.clone()))
    }

    fn entries(&self, after: u64) -> impl Future<Output = Result<Vec<RawEntry>, AskError>> {
        let served = self.0.lock().unwrap();
        let page =
            served.entries.iter().skip(usize::try_from(after - served.after).unwrap()).take(PAGE);
        ready(Ok(page.cloned().collect()))
    }
}

pub(crate) struct SimulatedMirror {
    home: TempDir,
    log: Arc<MemoryLog>,
    served: ServedLog,
    follower: LogFollower<ServedLog>,
}

impl SimulatedMirror {
    /// Starts a mirror that has already published `log`.
    pub(crate) fn new(log: &LogEnd, genesis: Digest) -> Self {
        let stored = Arc::new(MemoryLog::default());
        let append = Append { entries: log.raw_entries_after(Head::default()), idempotency: None };
        crate::runtime().block_on(stored.append(append)).unwrap();
        Self::start(scratch_directory(), stored, genesis)
    }

    fn start(home: TempDir, log: Arc<MemoryLog>, genesis: Digest) -> Self {
        let served = ServedLog::default();
        let follower = crate::runtime().block_on(async {
            let clock = LogClock::new(|| Timestamp::EPOCH);
            let replica = Replica::open(Arc::clone(&log) as _, clock, None, &|_| ()).await.unwrap();
            let directory = DataDirectory::open(home.path()).unwrap();
            LogFollower::open(served.clone(), replica, directory, genesis).await.unwrap()
        });
        Self { home, log, served, follower }
    }

    /// Ends a halt, as its operator may whenever the server returns to the mirror's history.
    fn resume(self, genesis: Digest) -> Self {
        fs::remove_file(DataDirectory::open(self.home.path()).unwrap().halted()).unwrap();
        Self::start(self.home, self.log, genesis)
    }

    fn is_halted(&self) -> bool {
        self.follower.status().borrow().halted.is_some()
    }

    fn head(&self) -> Head {
        self.follower.bus().read(|state| state.head)
    }

    /// Serves a checkpoint and new entries for one step. Returns the code of the reason if it
    /// fails.
    fn step(&mut self, note: String, entries: Vec<RawEntry>) -> Result<(), String> {
        *self.served.0.lock().unwrap() = Feed { note, after: self.head().position.get(), entries };
        if crate::runtime().block_on(self.follower.step(0)).unwrap() {
            return Ok(());
        }
        let status = self.follower.status().borrow().clone();
        Err(status.halted.or(status.trouble).unwrap().code().to_owned())
    }
}

impl Simulation {
    /// Takes the mirror, after starting or resuming it if necessary.
    fn running_mirror(&mut self) -> SimulatedMirror {
        let genesis = self.past.genesis;
        match self.mirror.take() {
            Some(mirror) if mirror.is_halted() => mirror.resume(genesis),
            Some(mirror) => mirror,
            None => SimulatedMirror::new(&self.stage_log(), genesis),
        }
    }

    /// Serves a witnessed log as an honest server does. The mirror must follow, unless it has
    /// published something else.
    pub(crate) fn publish(&mut self, log: &LogEnd, note: String) {
        let mut mirror = self.running_mirror();
        if log.contains(mirror.head()) {
            if let Err(code) = mirror.step(note, log.raw_entries_after(mirror.head())) {
                self.violation.get_or_insert(("stuck-mirror", code));
            }
            self.stats.count_normal("checkpoints that the mirror published");
            self.audit_mirror(&mirror);
        }
        self.mirror = Some(mirror);
    }

    /// Has new entries witnessed behind the mirror's back. Then serves it checkpoints that lack
    /// cosignatures or belong to other logs, and entries that don't match them.
    pub(crate) fn deceive_mirror(&mut self) -> Option<()> {
        self.past.forks[self.fork_index].log = self.padded(self.log(), 1)?;
        // Only honest steps publish their checkpoints.
        self.cheat_percent = 1;
        self.witness();
        for _ in 0..20 {
            let mut mirror = self.running_mirror();
            let before = mirror.head();
            let (log, genuine_note) =
                self.pick(self.past.checkpoints.clone().into_iter().rev().take(3))?;
            let Some((note, entries)) = self.forge_feed(&log, &genuine_note, before) else {
                self.mirror = Some(mirror);
                continue;
            };
            // The mirror downloads no entries for a checkpoint that it already has.
            let missing = log.raw_entries_after(before);
            let is_genuine = note == genuine_note && (missing.is_empty() || entries == missing);
            let outcome = mirror.step(note, entries).err();
            if !is_genuine {
                self.count("false feed", Reach::Mirror, outcome.as_deref().unwrap_or("accepted"));
            }
            if mirror.head() != before {
                self.audit_mirror(&mirror);
            }
            self.mirror = Some(mirror);
        }
        Some(())
    }

    /// Returns `log` with this many more entries that follow the rules.
    fn padded(&mut self, log: LogEnd, count: u64) -> Option<LogEnd> {
        (0..count).try_fold(log, |log, _| {
            let account = AccountId(self.new_id());
            let command = open_account(account, client_of(account), self.actors.native_asset());
            log.admit(&command, self.date().max(log.state.time))
        })
    }

    /// Alters the checkpoint of `log`, its entries after the mirror's `head`, or both.
    fn forge_feed(
        &mut self,
        log: &LogEnd,
        note: &str,
        head: Head,
    ) -> Option<(String, Vec<RawEntry>)> {
        // Most other logs would halt the mirror, and a restart is slow.
        let may_fork = self.one_in(20);
        let others = self.logs.values().filter(|other| may_fork || other.contains(head));
        let others: Vec<_> = others.cloned().chain([self.log()]).collect();
        let other = if self.one_in(4) {
            // A history of the same length, which differs in its last entry.
            self.padded(Arc::clone(&log.before.as_ref()?.0), 1)?
        } else {
            self.pick(others)?
        };
        let mut lines: Vec<_> = note.split_inclusive('\n').collect();
        let (note, mut served) = match self.pick(0..4)? {
            0 | 1 => {
                // The attacker has the log's keys, and the cosignatures of the other checkpoint.
                lines.retain(|line| line.contains("/signer/"));
                lines.truncate(self.pick(0..6)?);
                (self.sign_checkpoint(&other).to_string() + &lines.concat(), &other)
            }
            2 => {
                change_list(&mut lines, None, &mut self.random);
                (lines.concat(), log)
            }
            _ => (note.to_owned(), &other),
        };
        if self.one_in(4) {
            served = self.pick([log, &other])?;
        }
        let mut entries = served.raw_entries_after(head);
        if self.one_in(3) {
            self.change_entries(&mut entries);
        }
        Some((note, entries))
    }

    /// Changes the order of the entries, or one of their payloads.
    fn change_entries(&mut self, entries: &mut Vec<RawEntry>) -> Option<()> {
        if let Some(index) = self.pick(0..entries.len()).filter(|_| self.one_in(2)) {
            let mut payload = serde_json::from_slice(&entries[index].payload).ok()?;
            self.past.seen.mutate(&mut payload, &mut self.random);
            entries[index].payload = payload.to_string().into_bytes();
        } else {
            change_list(entries, None, &mut self.random);
        }
        Some(())
    }

    /// Checks that a majority of witnesses has the mirror's log, and has the accounting system act
    /// on it.
    fn audit_mirror(&mut self, mirror: &SimulatedMirror) {
        let head = mirror.head();
        self.log_step(|| format!("the mirror has published entry {}", head.position));
        let signers = self.hosts.len();
        let has_it = |signer: &usize| self.is_lost(*signer) || self.log_of(*signer).contains(head);
        if (0..signers).filter(has_it).count() * 2 <= signers {
            self.violation.get_or_insert(("unwitnessed", format!("entry {}", head.position)));
        }
        if let Err(violation) = mirror.follower.bus().read(|state| self.keep_books(state)) {
            self.violation.get_or_insert(violation);
        }
    }

    /// Acts as docs/integrate/verify.md tells a backend to: hands out addresses, credits deposits
    /// and refunds orders that have ended unpaid. The judge compares each with the chain.
    fn keep_books(&mut self, state: &State) -> Result<(), Violation> {
        let judge = &mut self.past.judge;
        let wallets = state.wallets.values().filter_map(|wallet| wallet.active().ok());
        for wallet in wallets.filter(|wallet| !wallet.network.has_own_node()) {
            wallet.addresses.keys().try_for_each(|address| judge.hand_out(address.as_str()))?;
        }
        for deposit in state.deposits.values() {
            // Solvency covers balance deposits.
            if let Deposit::Credited(seen) = deposit
                && !seen.origin.is_balance()
            {
                judge.credit(&seen.locator, &seen.asset.symbol(), seen.amount.units())?;
            }
        }
        for order in &self.past.withdrawals {
            if let Some(Transfer::Closed(end)) = state.transfers.get(&order.transfer)
                && *end != ClosedTransfer::Confirmed
            {
                judge.refunded.extend(transfer_ids(order).iter().map(ToString::to_string));
            }
        }
        judge.check_refunds()
    }
}

/// Returns the transfers that would pay an order: an external ID has one for each of its client's
/// accounts.
fn transfer_ids(order: &Intent) -> Vec<TransferId> {
    let Some((external_id, date)) = order.external_id.as_ref().zip(order.order_date()) else {
        return vec![order.transfer];
    };
    let is_same_client =
        |account: &AccountId| Some(client_of(*account)) == order.account.map(client_of);
    let accounts = ADDRESS_OWNERS.into_iter().filter(is_same_client);
    let derived = accounts.map(|account| TransferId::for_order(account, external_id, date));
    derived.chain([order.transfer]).collect()
}
