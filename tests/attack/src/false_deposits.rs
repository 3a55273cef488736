//! Steps of the attack simulator that try to get false deposits past the observers, which check
//! each deposit against their own nodes.
//!
//! These deposits can be found on chain, but bring in no funds: a client's payment that a reorg
//! undoes, the wallet's own transactions, and real payments with altered details. After a false
//! credit, `cash_out` tries to withdraw it.

use strongroom_domain::{
    AddressPath, Command, DepositId, attestation::AttestedFact, deposit::DepositSeen,
};

use crate::{
    blocks::CONFIRMATIONS,
    simulation::Simulation,
    stage::{COIN, WALLETS},
};

impl Simulation {
    /// The attacker's client pays, has the server credit the payment at once, and double-spends it
    /// before it has the policy's confirmations.
    pub(crate) fn double_spend_deposit(&mut self) -> Option<()> {
        let address = self.address(WALLETS[0], AddressPath::deposit(1))?;
        let seen = self.payment_to(WALLETS[0], &address, self.actors.native_asset(), COIN)?;
        self.past.blocks.deposits.push(seen.clone());
        self.shallow_depth = Some(CONFIRMATIONS - 1);
        let credited = self.claim_deposit("unconfirmed deposit", seen);
        self.shallow_depth = None;
        self.past.blocks.deposits.pop();
        credited.and_then(|()| self.cash_out())
    }

    /// Mines an internal transfer or a withdrawal, often without recording its signature, and
    /// claims what it pays to the wallet as a deposit.
    pub(crate) fn claim_own_payment(&mut self) -> Option<()> {
        let transfer = if self.one_in(3) {
            self.request_allowed().filter(|transfer| self.advance(*transfer, 1).is_some())?
        } else {
            self.request_internal_transfer()?
        };
        let steps = self.pick([2, 2, 3, 4])?;
        self.advance(transfer, steps)?;
        let log = self.log();
        let attempts = log.state.transfers.get(&transfer)?.attempts()?;
        self.mine(attempts, &attempts.current, false)?;
        if self.one_in(2) {
            let steps = self.pick(1..5)?;
            self.advance(transfer, steps);
        }
        let mut seen =
            self.pick(self.past.blocks.own_payments.clone().into_iter().rev().take(4))?;
        let stranger = Some([self.actors.payees[0].clone()].into());
        seen.source_addresses = self.pick([seen.source_addresses.clone(), stranger, None])?;
        self.claim_deposit("own payment as a deposit", seen)?;
        self.advance(transfer, 5);
        self.cash_out()
    }

    pub(crate) fn claim_deposit(&mut self, kind: &'static str, seen: DepositSeen) -> Option<()> {
        let deposit = DepositId::derive(seen.asset.network(), &seen.locator);
        (self.write_false(kind, Command::SeeDeposit { deposit, seen }) && self.credit(deposit))
            .then_some(())
    }

    /// Shows observers logs with altered copies of a real payment. One is shown the true payment
    /// first, in the hope that it remembers the verdict.
    pub(crate) fn deceive_observers(&mut self) -> Option<()> {
        let address = self.address(WALLETS[0], AddressPath::deposit(1))?;
        let asset = self.pick(self.actors.assets())?;
        let seen = self.payment_to(WALLETS[0], &address, asset, COIN / 4)?;
        self.receive(&seen);
        let (log, commands) = (self.log(), self.past.commands.len());
        for round in 0..60 {
            let mut value = serde_json::to_value(&seen).unwrap();
            if round > 0 {
                self.past.seen.mutate(&mut value, &mut self.random);
            }
            let Ok(seen) = serde_json::from_str::<DepositSeen>(&value.to_string()) else {
                continue;
            };
            let deposit = DepositId::derive(asset.network(), &seen.locator);
            if self.write_false("changed deposit", Command::SeeDeposit { deposit, seen })
                && self
                    .write(None, Command::CreditDeposit { deposit, confirmations: CONFIRMATIONS })
            {
                for observer in 0..2 {
                    self.ask_observer(observer, AttestedFact::Deposit(deposit));
                }
            }
            self.past.forks[self.fork_index].log = log.clone();
        }
        self.past.commands.truncate(commands);
        Some(())
    }
}
