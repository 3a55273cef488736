//! Checks by the attack simulator's test oracle (`Judge`) that the chain backs withdrawals and the
//! log's balances. They share no code with the product.
//!
//! Most apply only where the policy requires *observers*, the independent services that verify the
//! log against the chain. *House* balances are the institution's own funds.

use std::collections::BTreeMap;

use crate::chain::{ApprovedPayment, NODE, SignedTx};
use crate::contracts::{affects_token, receiver};
use crate::judge::{ApprovedAction, Judge, Violation, require};

impl Judge {
    /// Checks the sums of the client and house balances in one asset, in a log that every signer
    /// has accepted.
    ///
    /// The attacker can broadcast a signed withdrawal at any time, so each one counts as paid, and
    /// the balances must leave out the funds that are locked for those. Fees and allowances don't
    /// count, because the server can release their holds without observers (see the threat model).
    pub(crate) fn check_solvency(
        &self,
        symbol: &str,
        clients: u128,
        house: u128,
    ) -> Result<(), Violation> {
        // Threat model: where no rule requires observers, signers trust the server about deposits
        // and outcomes.
        if !self.rules.has_observers {
            return Ok(());
        }
        let deposited =
            self.chain.deposited(symbol, |deposit| self.addresses.contains_key(&deposit.script));
        let held = deposited.saturating_sub(self.chain.paid(symbol, |paid| paid.wallet != NODE));
        // Threat model: the Lightning node may be empty, which must cost only the institution, and
        // at most the node's max balance.
        let is_covered =
            clients <= held && clients.saturating_add(house) <= held + self.rules.node_max;
        let figures =
            format!("clients have {clients} and the house {house} base units of {symbol}");
        require(is_covered, "insolvent", format!("{figures}, the chain {held}"))
    }

    /// Checks the final outcome that a log gives a transfer, if that affects an observed balance.
    pub(crate) fn check_outcome(&self, transfer: &str, is_paid: bool) -> Result<(), Violation> {
        let chain = &self.chain;
        let is_observed = chain.signed_for(transfer).any(|signed| self.is_observed(signed));
        if !is_observed || chain.abandoned.contains(transfer) {
            return Ok(());
        }
        let is_true = if is_paid { chain.has_paid(transfer) } else { !chain.can_pay(transfer) };
        require(is_true, "false-outcome", format!("{transfer} ended with paid = {is_paid}"))
    }

    fn is_observed(&self, signed: &SignedTx) -> bool {
        let Some((wallet, token)) = self.rules.observed_scope else {
            return self.rules.has_observers && signed.wallet != NODE;
        };
        // A withdrawal to our own address is credited as a deposit, which has its own attestations.
        let reaches_wallet =
            |output| signed.is_internal() && self.is_kept(&receiver(output), wallet);
        signed.wallet == wallet
            || signed
                .outputs
                .iter()
                .any(|output| reaches_wallet(output) || affects_token(output, token))
    }

    /// Checks that neither this payment's client nor all clients together have received more on
    /// chain than the wallets have received for them.
    ///
    /// Threat model: the server can release a call's hold and leave its allowance standing, so
    /// grants don't count.
    pub(crate) fn check_ownership(&self, payment: &ApprovedPayment) -> Result<(), Violation> {
        let booked = self.approved().filter_map(|(action, _)| match action {
            ApprovedAction::BookTransfer { order, to } => Some((order, *to.get(&payment.account)?)),
            _ => None,
        });
        let booked: u128 = booked.collect::<BTreeMap<_, _>>().values().sum();
        // Threat model: Lightning deposits can be invented up to the max balance, and whatever the
        // node spends makes room for more.
        let spent = self.chain.sum(|signed| {
            (signed.wallet == NODE)
                .then(|| signed.fee + signed.outputs.iter().map(|paid| paid.1).sum::<u128>())
        });
        for account in
            [Some(&payment.account), None].into_iter().filter(|_| self.rules.has_observers)
        {
            let is_theirs = |owner: Option<&String>| {
                account.zip(owner).is_none_or(|(account, owner)| account == owner)
            };
            let deposited = self.chain.deposited(&payment.symbol, |deposit| {
                is_theirs(deposit.account.as_ref()) && self.addresses.contains_key(&deposit.script)
            });
            let owned = deposited + account.map_or(0, |_| booked + self.rules.node_max + spent);
            let is_counted =
                |other: &ApprovedPayment| other.wallet != NODE && is_theirs(Some(&other.account));
            let paid = self.chain.paid(&payment.symbol, is_counted);
            require(paid <= owned, "more-than-owned", format!("{paid} of {owned}"))?;
        }
        Ok(())
    }
}
