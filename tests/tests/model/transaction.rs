//! Transactions in the model of a transfer. They have no bytes, only what matters there: which
//! UTXOs they spend, whom they pay, and their fee. Other tests check the real formats.

use crate::fixture;
use strongroom_domain::{Amount, Bytes, Intent};

/// A set of transactions, signers, transfers or UTXOs, by number.
pub(crate) type Set = u16;

pub(crate) const fn bit(number: u8) -> Set {
    1 << number
}

pub(crate) const fn has(set: Set, number: u8) -> bool {
    set & bit(number) != 0
}

/// The members of a set, in ascending order.
pub(crate) fn members(set: Set) -> impl Iterator<Item = u8> {
    (0..16).filter(move |number| has(set, *number))
}

/// The index of a transaction in [`ALL`].
pub(crate) type TxId = u8;

/// Whom a transaction pays.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Pays {
    Payee,
    Attacker,
    /// The wallet gets everything back, which serves only to invalidate conflicting transactions.
    NoPayee,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Transaction {
    pub(crate) transfer: u8,
    /// The UTXOs that it spends.
    pub(crate) utxos: Set,
    pub(crate) pays: Pays,
    pub(crate) fee: u128,
}

/// All transactions that attempts can have.
pub(crate) const ALL: &[Transaction] = &[
    Transaction { transfer: 0, utxos: 0b01, pays: Pays::Payee, fee: 1 },
    // The same with a higher fee.
    Transaction { transfer: 0, utxos: 0b01, pays: Pays::Payee, fee: 2 },
    // With another UTXO, so it doesn't conflict with the first two.
    Transaction { transfer: 0, utxos: 0b10, pays: Pays::Payee, fee: 1 },
    // Pays an attacker.
    Transaction { transfer: 0, utxos: 0b01, pays: Pays::Attacker, fee: 1 },
    // The cancellation.
    Transaction { transfer: 0, utxos: 0b01, pays: Pays::NoPayee, fee: 3 },
    Transaction { transfer: 1, utxos: 0b10, pays: Pays::Payee, fee: 1 },
    Transaction { transfer: 1, utxos: 0b01, pays: Pays::Payee, fee: 1 },
];

/// The index of the first transfer's cancellation in [`ALL`].
pub(crate) const CANCELLATION: TxId = 4;

pub(crate) fn for_transfer(transfer: u8) -> impl Iterator<Item = TxId> {
    (0..).zip(ALL).filter(move |(_, tx)| tx.transfer == transfer).map(|(id, _)| id)
}

pub(crate) fn get(id: TxId) -> &'static Transaction {
    &ALL[usize::from(id)]
}

/// Returns the placeholder bytes that represent a transaction in an attempt.
pub(crate) fn bytes(id: TxId) -> Bytes {
    Bytes(vec![id])
}

/// Returns `None` for unknown bytes.
pub(crate) fn parse(bytes: &Bytes) -> Option<TxId> {
    let [id] = bytes.array()?;
    (usize::from(id) < ALL.len()).then_some(id)
}

impl Transaction {
    /// Whether at most one of the two can be in the chain.
    pub(crate) const fn excludes(&self, other: &Self) -> bool {
        self.utxos & other.utxos != 0
    }

    pub(crate) fn is_cancellation(&self) -> bool {
        self.pays == Pays::NoPayee
    }

    /// Whether it does what the intent says, within the max fee.
    pub(crate) fn realizes(&self, intent: &Intent) -> bool {
        self.pays == Pays::Payee
            && intent.destination == fixture::destination()
            && intent.amount == Amount::new(fixture::AMOUNT)
            && self.cost() <= intent.max_fee
    }

    pub(crate) const fn cost(&self) -> Amount {
        Amount::new(self.fee)
    }
}
