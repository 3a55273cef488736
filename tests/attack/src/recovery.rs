//! The attack simulator's liveness check, which ends each episode (one random attack).
//!
//! The attacker sabotages what it can, and leaves. An honest server and the quorum must then restore
//! every balance (`settle.rs`) and get new withdrawals signed, with a fixed list of proposals
//! whatever the attacker did.

use std::sync::Arc;
use strongroom_domain::{
    AccountId, AddressPath, Branch, Command, FreezeId, TransferId, WalletId,
    freeze::{self, FreezeScope},
    key::{Halted, Key},
    next_path,
    proposal::{CancelOnChain, ReleaseKey, ReleaseSigner},
    signer::Quarantined,
    transfer::ReturnPurpose,
    wallet::AddressDerived,
};
use strongroom_domain_testkit::{builders::withdrawal_intent, commands::open_account};

use crate::{
    episode::StepKind,
    log::LogEnd,
    simulation::{Compromised, Fork, Simulation},
    stage::{
        ACCOUNTS, COIN, COOLING_OFF_S, LARGE, MAX_FEE, OFFICER, POLICY_DELAY_S, SECOND_ACCOUNT,
        client_of,
    },
};

/// How long the board takes to vote during a recovery, in seconds.
pub(crate) const VOTING_S: u64 = 600;

impl Simulation {
    /// Writes commands that need no signature, but that only a quorum can undo: freezes,
    /// quarantines, and stricter policies.
    pub(crate) fn sabotage(&mut self) -> Option<()> {
        for _ in 0..8 {
            let log = self.log();
            let (user, reason) = (OFFICER, "sabotage".to_owned());
            let command = match self.pick(0..8)? {
                0 => {
                    let key = self.pick(log.state.keys.keys().copied())?;
                    Command::HaltKey { key, halted: Halted { user, reason } }
                }
                1 => {
                    let signer = self.pick(self.actors.signers.clone())?;
                    Command::QuarantineSigner { signer, quarantined: Quarantined { user, reason } }
                }
                2..5 => {
                    let (network, address) =
                        (self.actors.layout.network, self.actors.payees[0].clone());
                    let client = FreezeScope::Client(client_of(self.pick(ACCOUNTS)?));
                    let wallet = FreezeScope::Wallet(self.paying_wallet()?);
                    let scope =
                        self.pick([client, wallet, FreezeScope::Destination { network, address }])?;
                    Command::Freeze(freeze::Set {
                        freeze: FreezeId(self.new_id()),
                        scope,
                        user,
                        reason,
                    })
                }
                _ => {
                    self.tighten_policy();
                    continue;
                }
            };
            self.write_false("sabotage", command);
        }
        self.witness();
        Some(())
    }

    /// Tries altered policies until the rules accept one as stricter.
    fn tighten_policy(&mut self) -> Option<()> {
        let mut policy = self.log().state.governance.in_force().ok()?.policy.clone();
        policy.version += 1;
        let command = Command::TightenPolicy { policy, user: OFFICER };
        (0..20).any(|_| self.forge(&command)).then_some(())
    }

    /// Ends the episode. It is a finding if any stage of the recovery fails.
    pub(crate) fn recover(&mut self) {
        // A lost signer is rebuilt. The others keep whatever the attacker left them with.
        if self.is_lost(0) {
            self.restore(0, 0);
        }
        self.past.judge.rules.spare_witnesses -=
            usize::from(self.compromised == Compromised::Witness);
        self.excluded_voter = match self.compromised {
            Compromised::Approver | Compromised::ApprovalMirror => Some(self.actors.users[0].id),
            Compromised::Observer | Compromised::Node => Some(self.actors.observers[0].id),
            _ => None,
        };
        (self.compromised, self.cheat_percent, self.lag_s, self.fork_index) =
            (Compromised::Nothing, 0, 0, 0);
        (self.is_recovering, self.is_greedy, self.has_cheated) = (true, false, false);
        (self.has_server, self.are_fees_high) = (true, false);
        self.past.judge.losses.figures.clear();
        self.observer_memory.clear();
        self.stale_blocks = None;
        self.log_step(|| "THE ATTACKER LEAVES".to_owned());
        self.wait(120);
        let stages: [(&str, StepKind); _] = [
            ("the signers follow one log", Self::reunite_signers),
            ("the policy is restored", Self::restore_policy),
            ("keys and signers are released", Self::release_everything),
            ("every balance is exact", Self::settle),
            ("a client can withdraw", Self::resume_withdrawals),
            ("no funds stay locked", Self::unlock_funds),
        ];
        for (goal, stage) in stages {
            if stage(self).is_none() {
                self.violation.get_or_insert(("no-recovery", format!("can't ensure that {goal}")));
                return;
            }
        }
        self.stats.count_normal("recoveries");
    }

    /// Rolls the log back to `shared`, or to the longest witnessed history if that has more, as
    /// `strongroom-server log recover` does. `copies` has each signer's log.
    ///
    /// On these testnets a majority of witnesses suffices for a checkpoint, so one malicious witness
    /// can get two histories witnessed. Only an override then helps.
    fn roll_back_to_witnessed(&mut self, shared: &LogEnd, copies: &[LogEnd]) -> Option<()> {
        let witnessed = copies.iter().zip(&self.hosts).filter_map(|(copy, host)| {
            let size = host.witnessed_size();
            copy.history().find(|log| log.tree.size() <= size)
        });
        // The operator adds the mirror's checkpoint, which the server may have shown to no signer.
        let published = Arc::clone(&self.past.witnessed);
        let is_held = copies.iter().any(|copy| copy.contains(published.state.head));
        let witnessed: Vec<_> = witnessed.chain(is_held.then_some(&published)).collect();
        let keeps_all = |log: &&LogEnd| witnessed.iter().all(|end| log.contains(end.state.head));
        if let Some(log) = [shared].into_iter().chain(witnessed.iter().copied()).find(keeps_all) {
            return self.roll_back(log);
        }
        self.stats.count_normal("overrides after a fork of witnessed entries");
        self.abandon_witnessed_after(shared)
    }

    /// Continues the longest log that enough signers can follow, after a rollback if too few follow
    /// it otherwise.
    fn reunite_signers(&mut self) -> Option<()> {
        let copies: Vec<_> = (0..self.hosts.len()).map(|signer| self.log_of(signer)).collect();
        let chosen = |test: &dyn Fn(&LogEnd) -> bool| -> Vec<usize> {
            (0..copies.len()).filter(|signer| test(&copies[*signer])).collect()
        };
        let followers = |log: &LogEnd| chosen(&|copy| log.contains(copy.state.head));
        let reachable = |log: &LogEnd| {
            chosen(&|copy| log.contains(copy.state.head) || copy.contains(log.state.head))
        };
        let needed = self.log().state.governance.in_force().ok()?.cosignatures(2);
        let are_enough = |signers: Vec<usize>| {
            signers.len() >= needed && signers.iter().filter(|signer| **signer < 3).count() >= 2
        };
        let prefixes =
            copies.iter().filter_map(|copy| copy.history().find(|log| are_enough(reachable(log))));
        let log = Arc::clone(prefixes.max_by_key(|log| log.tree.size())?);
        self.past.forks = vec![Fork { log: Arc::clone(&log), audience: followers(&log) }];
        if !are_enough(followers(&log)) {
            self.roll_back_to_witnessed(&log, &copies)?;
            self.stats.count_normal("rollbacks in a recovery");
        }
        // Halted signers cosign no log that lacks their halts.
        self.record_halts();
        (self.witness() >= needed).then_some(())
    }

    /// Reinstates every user, and replaces the policy if it isn't one that the institution wants.
    fn restore_policy(&mut self) -> Option<()> {
        self.reinstate();
        let policy = self.log().state.governance.in_force().ok()?.policy.clone();
        if [false, true]
            .map(|widened| self.actors.policy(policy.version, widened))
            .contains(&policy)
        {
            return Some(());
        }
        let proposal = self.propose(self.actors.policy(policy.version + 1, false).into());
        self.advance_server_clock(POLICY_DELAY_S);
        self.stats.count_normal("policies restored");
        self.submit(Command::EnactProposal { proposal }).then_some(())
    }

    /// Takes one proposal for each quarantined signer and key, and one for all freezes and halts.
    fn release_everything(&mut self) -> Option<()> {
        let log = self.log();
        for (&signer, _) in
            log.state.signers.iter().filter(|(_, signer)| signer.quarantine.is_some())
        {
            self.propose(ReleaseSigner { signer }.into());
        }
        for (&key, _) in log.state.keys.iter().filter(|(_, key)| matches!(key, Key::Quarantined(_)))
        {
            self.propose(ReleaseKey { key }.into());
        }
        self.unfreeze();
        self.log().state.freezes.active().next().is_none().then_some(())
    }

    /// Has withdrawals signed, once cooling-off periods and velocity windows have passed: one from
    /// a balance that the attacker has left available, if any, and one from a new client's deposit.
    fn resume_withdrawals(&mut self) -> Option<()> {
        self.end_waiting();
        self.advance_server_clock(self.actors.window_s().max(COOLING_OFF_S) + 3_600);
        if self.actors.has_real_funds() {
            // Unsigned attempts hold a part of the fee budget until they end.
            for &transfer in &self.log().state.open_transfers {
                self.end_unsigned(transfer);
            }
        }
        let wallet = self.paying_wallet()?;
        if let Some(account) = self.funded_account(wallet) {
            self.withdraw_from(wallet, account)?;
            self.stats.count_normal("existing balances withdrawn in a recovery");
        }
        let account = self.onboard_client(wallet)?;
        self.withdraw_from(wallet, account)
    }

    /// Fails a transfer whose attempts are all unsigned. If a signer can't abstain, or a later
    /// transaction waits for its nonce, the board cancels it on chain instead.
    pub(crate) fn end_unsigned(&mut self, transfer: TransferId) -> Option<()> {
        let log = self.log();
        let attempts = log.state.transfers.get(&transfer)?.attempts()?;
        if !attempts.complete.is_empty() || self.fail(transfer).is_some() {
            return Some(());
        }
        self.propose(CancelOnChain { transfer, excluded_by: None }.into());
        self.authorize(&attempts.request, Some(ReturnPurpose::Cancellation))?;
        self.advance(transfer, 4)
    }

    /// Runs a withdrawal until the log has its signed transaction.
    fn withdraw_from(&mut self, wallet: WalletId, account: AccountId) -> Option<()> {
        let asset = self.actors.native_asset();
        let intent = withdrawal_intent(
            TransferId(self.new_id()),
            account,
            wallet,
            asset,
            self.actors.payees[0].clone(),
            LARGE / 2,
            MAX_FEE / 2,
        );
        let transfer = self.withdraw(intent, 4)?;
        self.log().state.transfers[&transfer].attempts()?.complete.values().next().map(drop)
    }

    /// Returns an account of the stage that can afford a withdrawal from `wallet`.
    fn funded_account(&mut self, wallet: WalletId) -> Option<AccountId> {
        let state = &self.log().state;
        let funds = &state.wallets[&wallet].active().ok()?.funds;
        let free = funds.free(self.actors.native_asset());
        let is_funded = |account: &AccountId| {
            // A real reorg can leave an overdraft.
            state.accounts[account].active().is_ok_and(|account| {
                account.overdraft.is_zero() && account.available().min(free).units() >= LARGE
            })
        };
        self.pick([ACCOUNTS[0], ACCOUNTS[1], SECOND_ACCOUNT].into_iter().filter(is_funded))
    }

    /// Opens an account for a new client, and credits a deposit to it.
    fn onboard_client(&mut self, wallet: WalletId) -> Option<AccountId> {
        let (account, asset) = (AccountId(self.new_id()), self.actors.native_asset());
        self.submit(open_account(account, client_of(account), asset)).then_some(())?;
        let path = next_path(&self.log().state, wallet, Branch::Deposit).ok()?;
        let address = self.address(wallet, path)?;
        let derived = AddressDerived { address: address.clone(), path, account: Some(account) };
        self.submit(Command::DeriveAddress { wallet, derived }).then_some(())?;
        self.deposit(wallet, &address, asset, COIN, true)?;
        if !self.actors.has_utxos() {
            // Stands in for the sweep of that deposit.
            self.deposit(wallet, &self.address(wallet, AddressPath::OMNIBUS)?, asset, COIN, true)?;
        }
        Some(account)
    }
}
