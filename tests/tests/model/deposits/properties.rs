//! What must hold in every state of the deposit model, and the states that scenarios must reach.

use super::{
    Deposits,
    chain::{Client, NETWORK, Tx},
    world::World,
};
use stateright::{Expectation, Property};
use std::collections::{BTreeMap, BTreeSet};
use strongroom_domain::{
    Command, account::ActiveAccount, attestation::ChainClaim, decide, deposit::Deposit,
    wallet::Utxo,
};

/// A property of the deposit model.
pub(super) type Check = Property<Deposits>;

const fn always(name: &'static str, condition: fn(&Deposits, &World) -> bool) -> Check {
    Property { expectation: Expectation::Always, name, condition }
}

const fn sometimes(name: &'static str, condition: fn(&Deposits, &World) -> bool) -> Check {
    Property { expectation: Expectation::Sometimes, name, condition }
}

/// What holds whatever the server reports.
pub(super) const STRUCTURE: &[Check] = &[
    always("every entry applies", |model, world| model.judge(!world.history.is_corrupt)),
    always("nothing is booked twice", |model, world| model.judge(!world.history.is_booked_twice)),
    always("no UTXO is listed twice", |model, world| {
        let outpoints: BTreeSet<_> = listed(world).map(|utxo| &utxo.outpoint).collect();
        model.judge(outpoints.len() == listed(world).count())
    }),
];

/// What holds unless the server passes off our own change as a deposit.
pub(super) const BOOKS: &[Check] =
    &[always("the accounts match the wallet", |model, world| model.judge(is_balanced(world)))];

/// What holds if the policy requires an observer.
pub(super) const TRUTH: &[Check] = &[
    always("withdrawable balances are on chain", |model, world| {
        model.judge(CLIENTS.into_iter().all(|client| is_backed(world, client)))
    }),
    always("what is final is in a final block", |model, world| {
        model.judge(world.finalized().into_iter().all(|tx| {
            let block = &world.history.booked[&tx].block;
            world.chain.includes(tx, block) && world.chain.is_final(block.height)
        }))
    }),
    always("every payment is credited or can be reported", |model, world| {
        model.judge(is_every_payment_reportable(world))
    }),
    always("a ledger that has caught up is exact", |model, world| {
        model.judge(!has_caught_up(world) || is_exact(world))
    }),
];

pub(super) const CAUGHT_UP_AFTER_REVERSAL: Check =
    sometimes("the ledger catches up after a reversal", |_, world| {
        !world.history.reverted.is_empty()
            && !world.history.booked.is_empty()
            && has_caught_up(world)
    });
pub(super) const FINALIZED_AFTER_REVERSAL: Check =
    sometimes("a reverted transaction is booked again and finalized", |_, world| {
        world.finalized().iter().any(|tx| world.history.reverted.contains_key(tx))
    });
pub(super) const ORPHANED_BELOW_CURSOR: Check =
    sometimes("an orphaned posting is in a block that the cursor covers", |_, world| {
        let cursor = world.state.reconciliation.scans.cursor(NETWORK);
        let mut open = world.history.booked.keys().filter_map(|tx| world.revertible_block(*tx));
        open.any(|block| {
            world.chain.has_replaced(block)
                && cursor.is_some_and(|cursor| cursor.covers(block.height))
        })
    });
pub(super) const ATTESTED_REORG_UNDONE: Check =
    sometimes("a block returns after its reorg was attested", |_, world| {
        let is_false = |claim: &ChainClaim| {
            let orphaned = claim.orphaned_block(&world.state);
            orphaned.is_some_and(|(_, block)| !world.chain.has_replaced(block))
        };
        let mut claims = world.state.reconciliation.attestations.claims();
        claims.any(|claim| claim.is_attested_reorg(&world.state) && is_false(claim))
    });
pub(super) const PRUNED: Check =
    sometimes("a deposit is pruned", |_, world| world.state.closed.deposits > 0);
pub(super) const PRUNED_AND_REPORTED: Check =
    sometimes("a pruned deposit is reported again and reverted", |_, world| {
        world.history.booked.keys().any(|tx| {
            matches!(world.state.deposits.get(&tx.deposit_id()), Some(Deposit::Reverted(_)))
        })
    });
pub(super) const GAP_BELOW_PRUNED: Check =
    sometimes("a later deposit is pruned while Alice's is withheld", |_, world| {
        let withheld = Tx::Deposit(Client::Alice);
        world.state.closed.deposits > 0
            && !world.history.booked.contains_key(&withheld)
            && !world.state.deposits.contains_key(&withheld.deposit_id())
    });
pub(super) const OVERDRAWN: Check =
    sometimes("an account is overdrawn", |_, world| !world.state.overdrawn_accounts.is_empty());
pub(super) const OVERDRAWN_FOR_GOOD: Check =
    sometimes("a withdrawal is finalized although its deposit is gone", |_, world| {
        !world.state.overdrawn_accounts.is_empty() && world.finalized().contains(&Tx::Withdrawal(1))
    });
pub(super) const RESERVED_UTXO_GONE: Check =
    sometimes("a reorg removes a reserved UTXO", |_, world| {
        listed(world).any(|utxo| world.utxos().gone.contains(&utxo.outpoint))
    });
pub(super) const SPENT_UTXO_GONE: Check = sometimes("a reorg removes a spent UTXO", |_, world| {
    world.utxos().gone.iter().any(|gone| listed(world).all(|utxo| utxo.outpoint != *gone))
});
pub(super) const REFUNDED_AFTER_REVERSAL: Check =
    sometimes("a reverted withdrawal is canceled and refunded", |_, world| {
        let mut reverted = world.history.reverted.keys().filter_map(|tx| tx.transfer());
        reverted.any(|n| world.history.booked.contains_key(&Tx::Cancellation(n)))
    });
pub(super) const FINALIZED_BEFORE_PARENT: Check = sometimes(
    "a withdrawal is final while the one whose change it spent is reverted",
    |_, world| {
        world.finalized().contains(&Tx::Withdrawal(2))
            && !world.history.booked.contains_key(&Tx::Withdrawal(1))
    },
);
pub(super) const CHANGE_CREDITED: Check = sometimes("change is credited", |_, world| {
    matches!(world.state.deposits.get(&Tx::Withdrawal(1).deposit_id()), Some(Deposit::Credited(_)))
});

const CLIENTS: [Client; 2] = [Client::Alice, Client::Bob];

/// Returns the wallet's free and reserved UTXOs, including reserved ones that a reorg has removed.
fn listed(world: &World) -> impl Iterator<Item = &Utxo> {
    let utxos = world.utxos();
    utxos.free.values().chain(utxos.reserved.values().flat_map(BTreeMap::values))
}

fn accounts(world: &World, client: Client) -> impl Iterator<Item = &ActiveAccount> {
    let ids = [client.account(), client.held_account()].into_iter();
    ids.filter_map(|id| world.state.accounts.get(&id)?.active().ok())
}

fn signed(units: u128) -> i128 {
    i128::try_from(units).unwrap()
}

/// Returns the client's balance in the ledger, which is negative for an overdraft.
fn balance(world: &World, client: Client) -> i128 {
    let net = |own: &ActiveAccount| signed(own.total.units()) - signed(own.overdraft.units());
    accounts(world, client).map(net).sum()
}

/// Returns the balance that `transactions` leave the client.
fn true_balance(world: &World, client: Client, transactions: impl Iterator<Item = Tx>) -> i128 {
    let own = transactions.filter(|tx| world.chain.layout.client(*tx) == client);
    own.map(Tx::flows).map(|(received, spent)| signed(received) - signed(spent)).sum()
}

/// Returns whether the wallet's UTXOs add up to the accounts' balances. One that a reorg removed
/// after it was spent counts as negative.
fn is_balanced(world: &World) -> bool {
    let in_wallet: u128 = listed(world).map(|utxo| utxo.amount.units()).sum();
    let gone: u128 =
        world.utxos().gone.iter().map(|gone| world.history.amounts[gone].units()).sum();
    let owed: i128 = CLIENTS.into_iter().map(|client| balance(world, client)).sum();
    signed(in_wallet) - signed(gone) == owed
}

/// Returns whether the client can withdraw no more than they have on chain.
///
/// A real deposit still counts between a reorg and its reversal, because no rule can make the
/// server report the reorg. It then can't be finalized, which another property checks.
fn is_backed(world: &World, client: Client) -> bool {
    let layout = world.chain.layout;
    let deposit = Tx::Deposit(client);
    let is_real = world.revertible_block(deposit).is_some_and(|booked| {
        layout.blocks_with(deposit).into_iter().any(|block| block.reference() == *booked)
    });
    let mut counted: BTreeSet<Tx> = world.chain.mined().into_keys().collect();
    counted.extend(is_real.then_some(deposit));
    let available: u128 = accounts(world, client).map(|own| own.available().units()).sum();
    signed(available) <= true_balance(world, client, counted.into_iter()).max(0)
}

/// Returns whether the rules accept the true report of each mined deposit that the log lacks. One
/// that the log has in a wrong block is checked in the state after its reversal.
fn is_every_payment_reportable(world: &World) -> bool {
    world.chain.mined().into_iter().all(|(tx, block)| {
        if tx.transfer().is_some() || world.history.booked.contains_key(&tx) {
            return true;
        }
        let deposit = tx.deposit_id();
        let report = Command::SeeDeposit { deposit, seen: world.chain.layout.seen(tx, block) };
        world.state.has_deposit_in_block(deposit) || decide(&world.state, report, world.now).is_ok()
    })
}

/// Returns whether the ledger has booked exactly the mined transactions, each in its block.
fn has_caught_up(world: &World) -> bool {
    let mined = world.chain.mined().into_iter().map(|(tx, block)| (tx, block.reference()));
    mined.eq(world.history.booked.iter().map(|(tx, posting)| (*tx, posting.block.clone())))
}

/// Returns whether each client's balance and the wallet's UTXOs equal the chain's.
fn is_exact(world: &World) -> bool {
    let chain = world.chain;
    let unspent = chain.unspent().into_iter().map(|tx| (tx.outpoint(), chain.layout.amount(tx)));
    let present = listed(world).filter(|utxo| !world.utxos().gone.contains(&utxo.outpoint));
    let in_wallet: BTreeMap<_, _> =
        present.map(|utxo| (utxo.outpoint.clone(), utxo.amount)).collect();
    let is_right =
        |client| balance(world, client) == true_balance(world, client, chain.mined().into_keys());
    in_wallet == unspent.collect::<BTreeMap<_, _>>() && CLIENTS.into_iter().all(is_right)
}
