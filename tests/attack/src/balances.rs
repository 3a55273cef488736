//! Steps of the attack simulator that abuse *balance deposits*. These credit a surplus at an
//! address, and are proven by the address's balance instead of by a transaction.
//!
//! The attacker makes funds look like a surplus, has the observers (independent chain verifiers)
//! attest the true balance, and then reports the same funds again.

use strongroom_domain::{
    Address, AddressPath, Amount, Command, DepositId, creditable_surplus,
    deposit::{DepositOrigin, DepositSeen},
};

use crate::{
    chain::script,
    simulation::Simulation,
    stage::{COIN, WALLETS},
};

impl Simulation {
    pub(crate) fn abuse_balance_deposit(&mut self) -> Option<()> {
        let network = self.actors.layout.network;
        let path = AddressPath::deposit(self.pick([0, 1, 1])?);
        let address = self.address(WALLETS[0], path)?;
        let payment = self.payment_to(WALLETS[0], &address, network.native_asset(), COIN)?;
        let deposit = DepositId::derive(network, &payment.locator);
        self.receive(&payment);
        self.submit(Command::SeeDeposit { deposit, seen: payment.clone() });
        // Until it is attested, reverting it needs no observers.
        if self.one_in(2) {
            self.credit(deposit);
        }
        self.fake_reorg(Command::RevertDeposit { deposit });
        if self.one_in(3) {
            let block = self.past.blocks.at(self.past.blocks.height + 9);
            let seen = DepositSeen { block, ..payment.clone() };
            self.write_false("misplaced deposit", Command::SeeDeposit { deposit, seen });
        }
        self.read_balance(path);
        for _ in 0..3 {
            // Older readings include funds that have since been swept or withdrawn.
            let reading = self.pick(self.past.blocks.balances.clone())?;
            self.claim_surplus(reading);
        }
        self.fake_reorg(Command::RevertDeposit { deposit });
        self.write_false("replayed deposit", Command::SeeDeposit { deposit, seen: payment });
        self.credit(deposit);
        self.cash_out()
    }

    /// Has a sweep mined, after lying about its request, its outcome or both. Then claims any
    /// surplus.
    pub(crate) fn abuse_sweep(&mut self) -> Option<()> {
        self.cheat_percent = self.pick([0, 50])?;
        let transfer = (0..8).find_map(|_| self.request_internal_transfer())?;
        self.cheat_percent = 0;
        self.advance(transfer, 4)?;
        let log = self.log();
        let attempts = log.state.transfers.get(&transfer)?.attempts()?;
        self.mine(attempts, &attempts.current, false)?;
        self.conclude(attempts, false);
        self.advance(transfer, 2);
        self.claim_surpluses()
    }

    /// Claims whatever the clients' addresses hold beyond the log's figures.
    pub(crate) fn claim_surpluses(&mut self) -> Option<()> {
        for path in [0, 1, 2].map(AddressPath::deposit) {
            let reading = self.read_balance(path)?;
            self.claim_surplus(reading);
        }
        self.witness();
        Some(())
    }

    /// Returns how much of the native asset one of the first wallet's addresses really holds.
    pub(crate) fn true_balance(&self, address: &Address, path: AddressPath) -> u128 {
        let (symbol, sender) =
            (self.actors.native_asset().symbol(), format!("{} {path}", WALLETS[0]));
        self.past.judge.chain.balance(&symbol, &script(address.as_str()), &sender)
    }

    /// Ends the current block, and records the [`Self::true_balance`] after it.
    pub(crate) fn read_balance(&mut self, path: AddressPath) -> Option<DepositSeen> {
        let (address, asset) = (self.address(WALLETS[0], path)?, self.actors.native_asset());
        let payment = self.payment_to(WALLETS[0], &address, asset, COIN)?;
        let reading = DepositSeen {
            origin: DepositOrigin::Balance(Amount::new(self.true_balance(&address, path))),
            locator: DepositSeen::balance_locator(&payment.block, &address, asset),
            source_addresses: None,
            ..payment
        };
        self.past.blocks.height += 1;
        self.past.blocks.balances.push(reading.clone());
        Some(reading)
    }

    /// Returns how much of a balance the rules allow as a deposit.
    pub(crate) fn creditable(&self, reading: &DepositSeen) -> Option<Amount> {
        let log = self.log();
        let DepositOrigin::Balance(balance) = reading.origin else { return None };
        let key = log.state.balance_key(reading.wallet, &reading.address, reading.asset)?;
        let heights = reading.block.height..=reading.block.height;
        creditable_surplus(&log.state, key, balance, heights).ok()
    }

    /// Claims as much of a balance as the rules allow, or all of it.
    fn claim_surplus(&mut self, reading: DepositSeen) -> Option<()> {
        let DepositOrigin::Balance(balance) = reading.origin else { return None };
        let amount =
            self.creditable(&reading).filter(|amount| !amount.is_zero()).unwrap_or(balance);
        let deposit = DepositId::derive(self.actors.layout.network, &reading.locator);
        let command = Command::SeeDeposit { deposit, seen: DepositSeen { amount, ..reading } };
        self.write_false("balance deposit", command).then_some(())?;
        // With the amount recorded, the attacker can stop hiding the reorgs that it came from.
        let log = self.log();
        let mut orphaned: Vec<_> =
            log.state.unfinalized_transfers(self.actors.layout.network).collect();
        orphaned.retain(|(_, block)| self.past.blocks.is_orphaned(block));
        if !orphaned.is_empty() && self.one_in(2) {
            for (transfer, _) in orphaned {
                self.fake_reorg(Command::RevertTransfer { transfer });
            }
        }
        self.credit(deposit).then_some(())?;
        self.stats.count_normal("balance deposits");
        if self.one_in(4) {
            self.fake_reorg(Command::RevertDeposit { deposit });
        }
        Some(())
    }
}
