//! An asset's daily balances, flows and prices, and the roll-forward that a report makes of them.

use super::SignedAmount;
use crate::Flow;
use std::collections::BTreeMap;
use strongroom_domain::{Amount, Date, account::AccountKind};

/// The balances, flows and closing prices of one asset over a period.
#[derive(Clone, Debug)]
pub struct AssetHistory {
    pub(super) clients: AccountsHistory,
    pub(super) house: AccountsHistory,
    /// The day before the period, whose closing balance and price are the period's opening ones.
    pub(super) eve: Date,
    pub(super) last: Date,
    /// The closing price of each day from `eve` on that has one, in minor units.
    pub(super) prices: BTreeMap<Date, Amount>,
    /// `None` for a token that the policy no longer lists.
    pub(super) decimals: Option<u8>,
    /// The balance of all wallets at the end of the period, according to the ledger.
    pub held: SignedAmount,
}

/// The days with postings to one kind of account: those in the period, and the last one before it.
pub(super) type AccountsHistory = BTreeMap<Date, AccountsDay>;

#[derive(Clone, Debug)]
pub(super) struct AccountsDay {
    pub(super) closing: SignedAmount,
    /// The net of each flow that the day had. Inflows are positive.
    pub(super) flows: Vec<(Flow, SignedAmount)>,
}

/// An amount, and its value in the reference currency.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ValuedAmount {
    /// The amount in base units.
    pub amount: SignedAmount,
    /// The value in minor units, or `None` if a price that it needs is missing.
    pub value: Option<SignedAmount>,
}

impl ValuedAmount {
    /// No units, which have a known value even without a price.
    pub const ZERO: Self = Self { amount: SignedAmount::ZERO, value: Some(SignedAmount::ZERO) };

    fn plus(self, other: Self) -> Self {
        let value = self.value.zip(other.value).map(|(left, right)| left + right);
        Self { amount: self.amount + other.amount, value }
    }
}

/// How the balances of all client or all house accounts in one asset changed over a period.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RollForward {
    /// The balance before the first day, at the previous day's closing price.
    pub opening: ValuedAmount,
    flows: BTreeMap<Flow, ValuedAmount>,
    /// The balance after the last day, at that day's closing price. It comes from the accounts'
    /// balances, and isn't calculated from the flows.
    pub closing: ValuedAmount,
}

impl RollForward {
    /// Returns the net of a flow, with each day's part valued at that day's closing price. Inflows
    /// are positive.
    pub fn flow(&self, flow: Flow) -> ValuedAmount {
        self.flows.get(&flow).copied().unwrap_or(ValuedAmount::ZERO)
    }

    /// Returns the part of the change in value that no flow explains, including rounding. `None` if
    /// a price is missing.
    pub fn price_change(&self) -> Option<SignedAmount> {
        Some(self.closing.value? - self.expected_closing().value?)
    }

    /// Returns the closing balance less the opening balance and the flows. Anything but zero means
    /// that the read model is corrupt.
    pub fn unexplained(&self) -> SignedAmount {
        self.closing.amount - self.expected_closing().amount
    }

    /// Returns `true` if the accounts had neither a balance nor a posting.
    pub fn is_empty(&self) -> bool {
        self.flows.is_empty() && self.opening.amount.is_zero() && self.closing.amount.is_zero()
    }

    fn expected_closing(&self) -> ValuedAmount {
        let flows = self.flows.iter().filter(|(flow, _)| **flow != Flow::AbsorbedFees);
        flows.fold(self.opening, |sum, (_, flow)| sum.plus(*flow))
    }
}

impl AssetHistory {
    /// Returns a day's closing price in minor units per whole unit, if it has one.
    pub fn price(&self, day: Date) -> Option<Amount> {
        self.prices.get(&day).copied()
    }

    /// Returns `true` if any day of the period has a closing price.
    pub fn is_priced(&self) -> bool {
        self.decimals.is_some() && !self.prices.is_empty()
    }

    /// Returns the days that have a posting but no closing price, although other days have one.
    pub fn unpriced_days(&self, kind: AccountKind) -> impl Iterator<Item = Date> {
        let posted = self.accounts(kind).keys().copied().filter(|day| *day > self.eve);
        posted.filter(|day| self.is_priced() && self.price(*day).is_none())
    }

    /// Values an amount at a day's closing price.
    pub fn valued(&self, amount: SignedAmount, day: Date) -> ValuedAmount {
        if amount.is_zero() {
            return ValuedAmount::ZERO;
        }
        let price = self.price(day).zip(self.decimals);
        ValuedAmount {
            amount,
            value: price.and_then(|(price, places)| amount.value_at(price, places)),
        }
    }

    /// Returns the accounts' balance at the end of a day of the period, or of the day before it.
    pub fn balance(&self, kind: AccountKind, day: Date) -> ValuedAmount {
        let last_posted = self.accounts(kind).range(..=day).next_back();
        self.valued(last_posted.map_or(SignedAmount::ZERO, |(_, posted)| posted.closing), day)
    }

    /// Returns the net of a flow on one day of the period.
    pub fn flow(&self, kind: AccountKind, flow: Flow, day: Date) -> ValuedAmount {
        let flows = self.accounts(kind).get(&day).into_iter().flat_map(|posted| &posted.flows);
        self.valued(flows.filter(|(each, _)| *each == flow).map(|(_, net)| *net).sum(), day)
    }

    /// Sums the period's flows.
    pub fn roll_forward(&self, kind: AccountKind) -> RollForward {
        let mut flows = BTreeMap::new();
        for (day, posted) in self.accounts(kind).range(self.eve.plus(1)..) {
            for (flow, net) in &posted.flows {
                let sum = flows.entry(*flow).or_insert(ValuedAmount::ZERO);
                *sum = sum.plus(self.valued(*net, *day));
            }
        }
        let [opening, closing] = [self.eve, self.last].map(|day| self.balance(kind, day));
        RollForward { opening, flows, closing }
    }

    const fn accounts(&self, kind: AccountKind) -> &AccountsHistory {
        match kind {
            AccountKind::Client => &self.clients,
            AccountKind::House => &self.house,
        }
    }
}
