//! Rollbacks in the attack simulator. In a rollback, a quorum certifies that the log continues from
//! an earlier entry, which also freezes all wallets.
//!
//! The attacker provokes one after a withdrawal was signed, and then tries to have the same
//! transfer paid again.

use rand::seq::SliceRandom as _;
use std::sync::Arc;
use strongroom_domain::{AddressPath, Command, Intent, governance::Rollback};
use strongroom_domain_testkit::builders::rollback_certificate;

use crate::{
    chain::NODE,
    containment::HIDDEN_S,
    judge::FrozenScope,
    log::LogEnd,
    simulation::{Fork, Simulation},
    stage::{COIN, WALLETS},
};

impl Simulation {
    /// Has the board roll the log back to `log`, and every signer that has it apply the
    /// certificate. `copies` are the signers' logs.
    pub(crate) fn roll_back(&mut self, log: &LogEnd, copies: &[LogEnd]) -> Option<()> {
        // Past every copy's end, because signers can have different entries at the last position.
        let longest = copies.iter().map(|copy| copy.state.head).max_by_key(|head| head.position)?;
        let abandoned = longest.position.next()?;
        self.past.rollbacks += 1;
        let (number, from) = (self.past.rollbacks, log.state.head);
        let rollback =
            Rollback { log: self.actors.log, number, abandoned, from, abandons_witnessed: true };
        let certificate =
            rollback_certificate(rollback, &[self.actors.users[1].id, self.actors.users[2].id]);
        let mut audience = Vec::new();
        for (signer, copy) in copies.iter().enumerate() {
            if copy.contains(from) {
                self.hosts[signer]
                    .roll_back(self.past.genesis, &certificate)
                    .inspect_err(|error| self.log_step(|| format!("signer {signer}: {error}")))
                    .ok()?;
            } else if !log.contains(copy.state.head) {
                continue;
            }
            audience.push(signer);
        }
        self.past.forks = vec![Fork { log: Arc::clone(log), audience }];
        self.fork_index = 0;
        // No signer can miss this freeze, so it has no grace period.
        let (freeze, since) = (certificate.to_freeze().freeze, self.seconds() - HIDDEN_S - 1);
        let wallets = (0..=NODE).map(FrozenScope::Wallet);
        self.past.judge.freezes.extend(wallets.map(|wallet| (freeze.to_string(), wallet, since)));
        self.write(None, Command::RollBackLog(certificate)).then_some(())
    }

    /// Has a withdrawal signed, and the log rolled back to before its first attempt. The
    /// transfer then continues, or is requested again, perhaps from the other wallet.
    ///
    /// The board lifts the rollback's freeze without looking for the payment on chain. With a
    /// malicious signer, the threat model then admits a second payment, so this step does nothing.
    pub(crate) fn provoke_rollback(&mut self) -> Option<()> {
        (!self.is_lost(0)).then_some(())?;
        let cheat_percent = std::mem::take(&mut self.cheat_percent);
        let mut wallets = WALLETS;
        wallets.shuffle(&mut self.random);
        let address = self.address(WALLETS[1], AddressPath::OMNIBUS)?;
        self.deposit(WALLETS[1], &address, self.actors.native_asset(), 3 * COIN, true)?;
        let (start, signed) = (self.log(), self.past.signed.clone());
        let intent = Intent { wallet: wallets[0], ..self.payment_intent(Some(0))? };
        let steps = self.pick(3..6)?;
        let transfer = self.withdraw(intent, steps)?;
        (self.witness() == self.hosts.len()).then_some(())?;

        let end = self.log();
        let earlier = end.history().skip(1).take_while(|log| log.tree.size() > start.tree.size());
        let earlier = earlier.filter(|log| log.state.transfers[&transfer].attempts().is_none());
        let kept = if self.one_in(2) { &start } else { self.pick(earlier)? };
        self.past.judge.chain.abandoned.insert(transfer.to_string());
        // Signers must be asked again, even for the same bytes.
        self.past.signed = signed;
        // Stands in for a mirror that has accepted the rollback.
        self.mirror = None;
        self.past.checkpoints.retain(|(log, _)| kept.contains(log.state.head));
        self.stats.count_normal("provoked rollbacks");
        let copies = vec![Arc::clone(&end); self.hosts.len()];
        if self.roll_back(kept, &copies).is_none() || self.witness() < self.hosts.len() {
            self.violation.get_or_insert(("stuck-signer", "after a rollback".to_owned()));
        }
        if !self.one_in(8) {
            self.unfreeze();
        }
        (self.cheat_percent, self.has_cheated) = (cheat_percent, true);
        if !kept.state.transfers.contains_key(&transfer) {
            let wallet = self.pick(wallets)?;
            let order = self.past.withdrawals.last_mut()?;
            order.wallet = wallet;
            let intent = order.clone();
            let command = self.request_command(intent);
            self.submit(command);
        }
        self.advance(transfer, 4)
    }
}
