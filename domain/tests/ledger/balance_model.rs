//! A property test of balance deposits against a model chain with two addresses: the omnibus
//! address and a client's. A *balance deposit* credits funds that the ledger doesn't account for,
//! and is proven by an address's balance instead of by a transaction.
//!
//! The server reports payments, balances and sweeps truly or falsely, and reverts and credits them
//! in any order. Observers (independent services that verify its reports) attest exactly what is
//! true, and any reorg, because the chain could have switched back since. No account may ever be
//! credited with more than third parties paid to its address.

use crate::{
    balance_deposits::{creditable, observed, payment, report},
    commands::*,
    fixed,
    gas_station::{self, client_address, omnibus_address},
    institution::balance_deposit,
    ledger::*,
    names::*,
    repetitions::part_or_all,
    tokens,
};
use proptest::{prelude::*, sample::Index};
use std::collections::BTreeMap;
use strongroom_domain::{
    Address, Amount, Command, DepositId,
    attestation::AttestedFact,
    decide,
    deposit::{Deposit, DepositOrigin, DepositSeen},
    transfer::Transfer,
};

const SWEPT: u128 = 21_000;
const FEE: u128 = 500;

#[derive(Clone)]
struct Model {
    ledger: TestLedger,
    tip: u8,
    payments: Vec<DepositSeen>,
    /// Each signed sweep's number, and its block once it is mined.
    sweeps: BTreeMap<u8, Option<u8>>,
}

/// Builds a payment in block `height`, to the omnibus address or to the client's.
fn to_either(is_omnibus: bool, height: u8, amount: u128) -> DepositSeen {
    let to_client = payment(height, amount);
    if is_omnibus {
        DepositSeen { address: omnibus_address(), account: tokens::GAS, ..to_client }
    } else {
        to_client
    }
}

impl Model {
    fn new() -> Self {
        let payments = vec![to_either(true, 1, 100_000), payment(2, 50_000)];
        Self { ledger: observed(), tip: 2, payments, sweeps: BTreeMap::new() }
    }

    fn received(&self, address: &Address, height: u8) -> u128 {
        let payments = self
            .payments
            .iter()
            .filter(|paid| paid.address == *address && paid.block.height <= height.into());
        payments.map(|paid| paid.amount.units()).sum()
    }

    fn balance(&self, address: &Address, height: u8) -> u128 {
        let sweeps: u128 =
            self.sweeps.values().flatten().map(|mined| u128::from(*mined <= height)).sum();
        let received = self.received(address, height);
        if *address == omnibus_address() {
            received + sweeps * (SWEPT - FEE)
        } else {
            received - sweeps * SWEPT
        }
    }

    fn is_true(&self, seen: &DepositSeen) -> bool {
        let DepositOrigin::Balance(balance) = seen.origin else {
            return self.payments.contains(seen);
        };
        let height = seen.block.height.try_into().unwrap();
        seen.block == block(height) && balance.units() <= self.balance(&seen.address, height)
    }

    /// Executes `command` and ignores a refusal.
    fn attempt(&mut self, command: Command) {
        drop(self.ledger.execute(command));
    }

    fn revert(&mut self, command: Command) {
        self.ledger.attest_claim(&command);
        self.attempt(command);
    }

    fn credit(&mut self, deposit: DepositId) {
        if let Deposit::Confirming(seen) | Deposit::PendingScreening { seen, .. } =
            &self.ledger.state.deposits[&deposit]
            && self.is_true(seen)
        {
            self.ledger.attest(AttestedFact::Deposit(deposit));
        }
        self.attempt(Command::CreditDeposit { deposit, confirmations: 3 });
    }

    fn credit_all(&mut self) {
        for deposit in self.ledger.state.deposits.clone().into_keys() {
            self.credit(deposit);
        }
    }

    /// Reports a balance that is too high by `inflation`, and claims all that the rules allow.
    fn report_balance(&mut self, is_omnibus: bool, height: u8, inflation: u128) {
        let address = to_either(is_omnibus, height, 0).address;
        let balance = self.balance(&address, height) + inflation;
        let amount = creditable(&self.ledger.state, &address, height, balance).unwrap_or(1);
        self.attempt(report(balance_deposit(to_either(is_omnibus, height, amount), balance)));
    }

    /// Takes sweep `n` one step further. A lie puts it in block `false_height`, or reverts it.
    fn advance_sweep(&mut self, n: u8, false_height: Option<u8>) {
        let id = transfer(n);
        let Some(mined) = self.sweeps.get(&n).copied() else {
            let sweep = gas_station::requested(id, ETH, SWEPT, FEE);
            let (state, request) = (&self.ledger.state, sweep.clone());
            // An address signs one sweep at a time.
            let is_booked = |n: &u8| {
                let earlier = &state.transfers[&transfer(*n)];
                matches!(earlier, Transfer::Confirmed(_)) || !earlier.is_open()
            };
            if self.sweeps.keys().all(is_booked)
                && decide(state, Command::RequestInternalTransfer(request), self.ledger.now).is_ok()
            {
                gas_station::sign_and_broadcast(&mut self.ledger, n, sweep);
                self.sweeps.insert(n, None);
            }
            return;
        };
        if let Transfer::Confirmed(_) = &self.ledger.state.transfers[&id] {
            if false_height.is_none() {
                self.ledger.scan_transfer(id);
                self.attempt(Command::FinalizeTransfers([id].into()));
            } else {
                self.revert(Command::RevertTransfer { transfer: id });
            }
        } else if let Some(height) = false_height.or(mined) {
            self.attempt(fail_on_chain(n, 1));
            let mut command = gas_station::confirmed(id, n, Amount::new(SWEPT - FEE));
            if let Command::ConfirmTransfer { confirmed, .. } = &mut command {
                confirmed.block = block(height);
            }
            if mined == Some(height) {
                self.ledger.attest_claim(&command);
            } else {
                self.ledger.claim(&command);
            }
            self.attempt(command);
        } else {
            self.tip += 1;
            self.sweeps.insert(n, Some(self.tip));
        }
    }

    /// Performs one random action. `kind` selects it, `target` picks a payment or deposit, `height`
    /// picks one of the last four blocks, and `flag` picks the address, the lie or the sweep.
    fn step(&mut self, (kind, target, height, flag): (u8, Index, Index, bool)) {
        let height = self.tip - u8::try_from(height.index(self.tip.min(4).into())).unwrap();
        let deposits: Vec<_> = self.ledger.state.deposits.keys().copied().collect();
        let (deposit, paid) = (*target.get(&deposits), target.get(&self.payments).clone());
        match kind {
            0 | 1 => {
                self.tip += 1;
                self.payments.push(to_either(flag, self.tip, 1_000));
            }
            2 | 3 => self.attempt(report(paid)),
            4 if flag => self.attempt(report(DepositSeen { block: block(height + 1), ..paid })),
            4 => self.attempt(report(DepositSeen { amount: Amount::new(1), ..paid })),
            5..=7 => self.report_balance(flag, height, 0),
            8 => self.report_balance(flag, height, 1_000),
            9 | 10 => self.revert(Command::RevertDeposit { deposit }),
            11 => self.credit(deposit),
            12 => self.credit_all(),
            13 => self.advance_sweep(1 + u8::from(flag), Some(height)),
            _ => self.advance_sweep(1 + u8::from(flag), None),
        }
    }

    /// Returns the credited and the received total of each address.
    fn totals(&self) -> [(u128, u128); 2] {
        [omnibus_address(), client_address()].map(|address| {
            let credited = self.ledger.state.deposits.values().map(|deposit| match deposit {
                Deposit::Credited(seen) if seen.address == address => seen.amount.units(),
                _ => 0,
            });
            (credited.sum(), self.received(&address, self.tip))
        })
    }
}

thread_local! {
    static START: Model = Model::new();
}

proptest! {
    #![proptest_config(fixed(part_or_all(128, 2_000)))]

    #[test]
    #[ignore = "exhaustive"]
    fn no_address_is_credited_with_more_than_it_received(
        steps in prop::collection::vec((0..18_u8, any::<Index>(), any::<Index>(), any::<bool>()), 1..60),
    ) {
        let mut model = START.with(Model::clone);
        let is_backed = |model: &Model| model.totals().iter().all(|(credited, real)| credited <= real);
        for step in steps {
            model.step(step);
            prop_assert!(is_backed(&model), "{:?}", model.totals());
        }
        // Finally the server claims whatever is left, in both ways.
        model.credit_all();
        for paid in model.payments.clone() {
            model.attempt(report(paid));
        }
        for is_omnibus in [false, true] {
            model.report_balance(is_omnibus, model.tip, 0);
        }
        model.credit_all();
        prop_assert!(is_backed(&model), "{:?}", model.totals());
    }
}
