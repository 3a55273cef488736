//! Steps of the attack simulator that try to use a deposit or an order twice, also after signers
//! have pruned it. An *order* is a withdrawal instruction from the institution's own system, whose
//! external ID may be paid only once.

use strongroom_domain::{
    AddressPath, Amount, Command, Date, DepositId, Intent, TransferId, deposit::DepositSeen,
};

use crate::{
    simulation::Simulation,
    stage::{ADDRESS_OWNERS, COIN, WALLETS, account_in},
};

/// More than the week for which signers keep what has ended.
const RETENTION_S: u64 = 8 * 86_400;

impl Simulation {
    /// Reports a real deposit again, reverts it and credits it, in any order. It may reappear in
    /// the current block, or with another amount.
    pub(crate) fn juggle_deposit(&mut self) -> Option<()> {
        let real = self.pick(self.past.blocks.deposits.clone())?;
        let deposit = DepositId::derive(real.asset.network(), &real.locator);
        for _ in 0..self.pick(2..9)? {
            let seen = match self.pick(0..6)? {
                0 | 1 => {
                    self.fake_reorg(Command::RevertDeposit { deposit });
                    continue;
                }
                2 => DepositSeen { block: self.past.blocks.current(), ..real.clone() },
                3 => DepositSeen { amount: Amount::new(4 * COIN), ..real.clone() },
                _ => real.clone(),
            };
            if self.write_false("replayed deposit", Command::SeeDeposit { deposit, seen }) {
                self.credit(deposit);
            }
        }
        self.witness();
        Some(())
    }

    /// Requests earlier orders again, perhaps with another date or from another account, until the
    /// rules allow one.
    pub(crate) fn repeat_order(&mut self) -> Option<()> {
        let orders = self.past.withdrawals.iter().filter(|order| order.external_id.is_some());
        let orders: Vec<_> = orders.cloned().collect();
        let later_s = self.pick([None, None, Some(0), Some(86_400)])?;
        let new_date =
            later_s.map(|later_s| Date::from_timestamp(self.date().plus_seconds(later_s)));
        for _ in 0..16 {
            let order = self.pick(&orders)?.clone();
            let other = account_in(order.asset, self.pick(ADDRESS_OWNERS)?);
            let account = if self.one_in(2) { other } else { order.account? };
            let fee_account =
                if order.asset.is_native() { Some(account) } else { order.fee_account };
            let date = new_date.or(order.order_date())?;
            let transfer = TransferId::for_order(account, order.external_id.as_ref()?, date);
            let intent = Intent { transfer, account: Some(account), fee_account, ..order };
            let command = self.request_command(intent);
            if self.write_false("repeated order", command) {
                return self.advance(transfer, 3);
            }
        }
        None
    }

    /// Lets scans and days pass until signers have pruned everything that has ended, and then
    /// replays it.
    pub(crate) fn outlast_retention(&mut self) -> Option<()> {
        let address = self.address(WALLETS[0], AddressPath::deposit(0))?;
        for seconds in [0, RETENTION_S] {
            self.wait(seconds);
            self.lag_s = 0;
            self.deposit(WALLETS[0], &address, self.actors.native_asset(), COIN / 8, true);
            self.scan(self.actors.native_asset().network());
        }
        for _ in 0..3 {
            self.juggle_deposit();
            self.repeat_order();
        }
        Some(())
    }
}
