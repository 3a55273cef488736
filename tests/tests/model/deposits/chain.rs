//! A UTXO chain with two forks, which is the truth that the model compares the ledger with.
//!
//! Every transaction has exactly one output in our wallet, so a [`Tx`] also names that UTXO.

use std::collections::{BTreeMap, BTreeSet};
use strongroom_domain::{
    AccountId, Address, Amount, ClientId, DepositId, Network, Txid,
    deposit::{BlockRef, DepositOrigin, DepositSeen},
    wallet::OutPoint,
};
use strongroom_domain_testkit::{
    commands::{ltc_address, txid},
    names::{LTC, LTC_ACCOUNT, LTC_WALLET, address},
};
use uuid::Uuid;

pub(super) const NETWORK: Network = Network::LITECOIN_REGTEST;
/// What each withdrawal pays.
pub(super) const WITHDRAWN: u128 = 100_000;
pub(super) const WITHDRAWAL_FEE: u128 = 400;
pub(super) const CANCELLATION_FEE: u128 = 500;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Client {
    Alice,
    Bob,
}

impl Client {
    /// The ID under which Bob's account is opened. Alice is the fixture's client.
    pub(super) const BOB_ID: ClientId = ClientId(Uuid::from_u128(0x5b));

    pub(super) const fn account(self) -> AccountId {
        match self {
            Self::Alice => LTC_ACCOUNT,
            Self::Bob => AccountId(Uuid::from_u128(0x2b)),
        }
    }

    /// The account that receives the client's deposit if compliance officers hold it.
    pub(super) fn held_account(self) -> AccountId {
        AccountId::held(Tx::Deposit(self).deposit_id())
    }

    pub(super) fn address(self) -> Address {
        match self {
            Self::Alice => ltc_address(),
            Self::Bob => address("rltc1qbob"),
        }
    }
}

/// A transaction. Withdrawals are numbered from 1, and a cancellation has its withdrawal's number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Tx {
    Deposit(Client),
    Withdrawal(u8),
    Cancellation(u8),
}

impl Tx {
    /// Returns the number of the transfer that signs this transaction, or `None` for a deposit.
    pub(super) const fn transfer(self) -> Option<u8> {
        match self {
            Self::Deposit(_) => None,
            Self::Withdrawal(n) | Self::Cancellation(n) => Some(n),
        }
    }

    pub(super) fn txid(self) -> Txid {
        txid(match self {
            Self::Deposit(Client::Alice) => 1,
            Self::Deposit(Client::Bob) => 2,
            Self::Withdrawal(n) => 0x80 + n,
            Self::Cancellation(n) => 0xc0 + n,
        })
    }

    pub(super) fn outpoint(self) -> OutPoint {
        OutPoint { txid: self.txid(), vout: 1 }
    }

    /// Returns the ID that the output has if it is reported as a deposit.
    pub(super) fn deposit_id(self) -> DepositId {
        DepositId::derive(NETWORK, &self.outpoint().to_string())
    }

    /// Returns what the transaction adds to the wallet, and what it takes out.
    pub(super) const fn flows(self) -> (u128, u128) {
        match self {
            Self::Deposit(Client::Alice) => (600_000, 0),
            Self::Deposit(Client::Bob) => (400_000, 0),
            Self::Withdrawal(_) => (0, WITHDRAWN + WITHDRAWAL_FEE),
            Self::Cancellation(_) => (0, CANCELLATION_FEE),
        }
    }
}

/// A block, by its branch and height.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Block {
    Trunk(u64),
    A(u64),
    B(u64),
}

impl Block {
    pub(super) const fn height(self) -> u64 {
        let (Self::Trunk(height) | Self::A(height) | Self::B(height)) = self;
        height
    }

    pub(super) fn reference(self) -> BlockRef {
        BlockRef { height: self.height(), hash: format!("{self:?}").into() }
    }
}

/// Who pays a withdrawal, and which UTXO it spends.
#[derive(Clone, Copy)]
pub(super) struct Spend {
    pub(super) client: Client,
    /// Whether it returns the client's held deposit, instead of paying from their own account.
    pub(super) is_return: bool,
    pub(super) input: Tx,
}

/// Everything that can happen on the chain. Each branch lists the transactions of its blocks, and
/// must be valid: parents come first, and no withdrawal shares a fork with its cancellation.
pub(super) struct Layout {
    /// The blocks that both forks share, from height 1.
    pub(super) trunk: &'static [&'static [Tx]],
    /// The fork on which the chain starts.
    pub(super) a: &'static [&'static [Tx]],
    pub(super) b: &'static [&'static [Tx]],
    /// The maximum number of reorgs. Each switches to the other fork, at the same height.
    pub(super) reorgs: u8,
    /// The confirmations after which no reorg removes a block. A credit needs one.
    pub(super) finalized_after: u32,
    /// The withdrawals, in the order of their numbers.
    pub(super) spends: &'static [Spend],
}

impl Layout {
    fn fork(&self, is_b: bool) -> impl Iterator<Item = (Block, &'static [Tx])> {
        let trunk = (1..).map(Block::Trunk).zip(self.trunk.iter().copied());
        let first = u64::try_from(self.trunk.len()).unwrap() + 1;
        let blocks = (first..).map(if is_b { Block::B } else { Block::A });
        trunk.chain(blocks.zip(if is_b { self.b } else { self.a }.iter().copied()))
    }

    pub(super) fn transactions(&self) -> BTreeSet<Tx> {
        let blocks = self.trunk.iter().chain(self.a).chain(self.b);
        blocks.flat_map(|transactions| transactions.iter().copied()).collect()
    }

    /// Returns the blocks of either fork that include `tx`.
    pub(super) fn blocks_with(&self, tx: Tx) -> Vec<Block> {
        let blocks = self.fork(false).chain(self.fork(true).skip(self.trunk.len()));
        blocks.filter(|(_, included)| included.contains(&tx)).map(|(block, _)| block).collect()
    }

    pub(super) fn spend(&self, n: u8) -> Spend {
        self.spends[usize::from(n) - 1]
    }

    /// Returns the client who receives or pays `tx`.
    pub(super) fn client(&self, tx: Tx) -> Client {
        match tx {
            Tx::Deposit(client) => client,
            Tx::Withdrawal(n) | Tx::Cancellation(n) => self.spend(n).client,
        }
    }

    /// Returns the amount of the transaction's output in our wallet.
    pub(super) fn amount(&self, tx: Tx) -> Amount {
        let input = tx.transfer().map_or(0, |n| self.amount(self.spend(n).input).units());
        let (received, spent) = tx.flows();
        Amount::new(input + received - spent)
    }

    /// Describes the transaction's output as a payment to its client in `block`.
    pub(super) fn seen(&self, tx: Tx, block: Block) -> DepositSeen {
        let client = self.client(tx);
        DepositSeen {
            wallet: LTC_WALLET,
            address: client.address(),
            account: client.account(),
            asset: LTC,
            amount: self.amount(tx),
            origin: DepositOrigin::Payment,
            locator: tx.outpoint().to_string(),
            block: block.reference(),
            source_addresses: None,
        }
    }
}

/// The best chain at one moment.
#[derive(Clone, Copy)]
pub(super) struct Chain {
    pub(super) layout: &'static Layout,
    /// The height of the tip.
    pub(super) height: usize,
    /// The number of reorgs so far.
    pub(super) reorgs: u8,
}

impl Chain {
    pub(super) fn blocks(self) -> impl Iterator<Item = (Block, &'static [Tx])> {
        self.layout.fork(self.reorgs % 2 == 1).take(self.height)
    }

    /// Returns the blocks that no reorg can remove any more.
    pub(super) fn final_blocks(self) -> impl Iterator<Item = (Block, &'static [Tx])> {
        let depth = usize::try_from(self.layout.finalized_after).unwrap();
        self.blocks().take((self.height + 1).saturating_sub(depth))
    }

    /// Returns each mined transaction with its block.
    pub(super) fn mined(self) -> BTreeMap<Tx, Block> {
        let blocks = self.blocks();
        blocks.flat_map(|(block, included)| included.iter().map(move |tx| (*tx, block))).collect()
    }

    pub(super) fn includes(self, tx: Tx, block: &BlockRef) -> bool {
        self.blocks().any(|(own, included)| included.contains(&tx) && own.reference() == *block)
    }

    pub(super) fn is_final(self, height: u64) -> bool {
        self.final_blocks().any(|(block, _)| block.height() == height)
    }

    /// Returns whether the chain has another block at the height of `block`.
    pub(super) fn has_replaced(self, block: &BlockRef) -> bool {
        self.blocks().any(|(own, _)| own.height() == block.height && own.reference() != *block)
    }

    /// Returns the wallet's unspent outputs.
    pub(super) fn unspent(self) -> BTreeSet<Tx> {
        let mined: BTreeSet<Tx> = self.mined().into_keys().collect();
        let inputs = mined.iter().filter_map(|tx| Some(self.layout.spend(tx.transfer()?).input));
        let spent: BTreeSet<Tx> = inputs.collect();
        &mined - &spent
    }

    /// Adds the fork's next block, if there is one and our transactions in it are `signed`.
    pub(super) fn after_block(self, signed: &BTreeSet<Tx>) -> Option<Self> {
        let next = Self { height: self.height + 1, ..self };
        next.is_possible(signed).then_some(next)
    }

    /// Switches to the other fork, if that replaces a block, but no final one.
    pub(super) fn after_reorg(self, signed: &BTreeSet<Tx>) -> Option<Self> {
        let next = Self { reorgs: self.reorgs + 1, ..self };
        let is_allowed = self.reorgs < self.layout.reorgs
            && self.height > self.layout.trunk.len()
            && self.final_blocks().eq(next.final_blocks());
        (is_allowed && next.is_possible(signed)).then_some(next)
    }

    fn is_possible(self, signed: &BTreeSet<Tx>) -> bool {
        self.blocks().count() == self.height
            && self.mined().keys().all(|tx| tx.transfer().is_none() || signed.contains(tx))
    }
}
