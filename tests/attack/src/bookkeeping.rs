//! Checks by the attack simulator's test oracle (`Judge`) of what an accounting system does with
//! data from its mirror, a verifying read replica of the log. Each action is compared with the true
//! chain, or on Lightning with what the gate has signed. The checks share no code with the product.

use crate::chain::script;
use crate::judge::{Judge, Violation, require};

impl Judge {
    /// Checks an address that clients are told to pay.
    pub(crate) fn hand_out(&self, address: &str) -> Result<(), Violation> {
        require(self.addresses.contains_key(&script(address)), "false-address", address.to_owned())
    }

    /// Checks a payment that a client is credited with.
    pub(crate) fn credit(
        &self,
        locator: &str,
        symbol: &str,
        amount: u128,
    ) -> Result<(), Violation> {
        let real = self.chain.once_confirmed(locator);
        let is_real = real.is_some_and(|real| real.symbol == symbol && real.amount == amount)
            || self.chain.gate.has_received(locator, amount);
        require(is_real, "false-credit", format!("{amount} base units of {symbol} in {locator}"))
    }

    /// Checks that no transaction has paid, or can still pay, an order that was refunded.
    pub(crate) fn check_refunds(&self) -> Result<(), Violation> {
        let mut refunded = self.refunded.iter();
        refunded.try_for_each(|id| require(self.chain.is_unpaid(id), "false-refund", id.clone()))
    }
}
