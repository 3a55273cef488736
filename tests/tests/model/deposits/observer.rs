//! An honest observer, which signs only what is true on the chain at that moment.
//!
//! It stands in for the job in `services/observer`, so its conditions must match that job's.

use super::{
    chain::{Block, NETWORK, Tx},
    world::World,
};
use strongroom_domain::{
    Command,
    attestation::AttestedFact,
    awaits_observer,
    deposit::Deposit,
    scan::{Heights, Scan},
};
use strongroom_domain_testkit::{
    names::{LOG, transfer},
    observers::{FIRST, record_scans, sign_facts, sign_scans, unsigned},
};

/// Something that the observer can sign.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Statement {
    /// The deposit is on chain as reported, or the withdrawal has the claimed outcome, which can be
    /// its cancellation.
    Mined(Tx),
    /// A reorg has replaced the block in which the ledger has the transaction.
    Orphaned(Tx),
    /// The final blocks agree with the log, except for the gaps.
    Scan,
}

impl Statement {
    /// Returns the fact that attests this statement, or `None` for a scan.
    pub(super) fn fact(self) -> Option<AttestedFact> {
        Some(match self {
            Self::Mined(tx @ Tx::Deposit(_)) => AttestedFact::Deposit(tx.deposit_id()),
            Self::Mined(tx) => AttestedFact::Outcome(transfer(tx.transfer()?)),
            Self::Orphaned(tx @ Tx::Deposit(_)) => AttestedFact::DepositOrphaned(tx.deposit_id()),
            Self::Orphaned(tx) => AttestedFact::PaymentOrphaned(transfer(tx.transfer()?)),
            Self::Scan => return None,
        })
    }

    /// Returns the command with the observer's signature, if the statement is true and needed.
    pub(super) fn sign(self, world: &World) -> Option<Command> {
        let state = &world.state;
        let Some(fact) = self.fact() else {
            let scans = [(NETWORK, scan(world)?)].into();
            return Some(record_scans(sign_scans(state, FIRST, world.now, scans)));
        };
        (awaits_observer(state, fact, FIRST) && self.is_true(world))
            .then(|| Command::Observe(sign_facts(state, LOG, unsigned(FIRST, world.now), &[fact])))
    }

    fn is_true(self, world: &World) -> bool {
        let attestations = &world.state.reconciliation.attestations;
        match self {
            Self::Mined(tx @ Tx::Deposit(_)) => {
                let block = world.chain.mined().get(&tx).copied();
                block.is_some_and(|block| is_pending_in(world, tx, block))
            }
            Self::Mined(Tx::Withdrawal(n) | Tx::Cancellation(n)) => {
                attestations.claimed_outcome(transfer(n)).is_some_and(|outcome| {
                    let tx = if outcome.is_paid { Tx::Withdrawal(n) } else { Tx::Cancellation(n) };
                    // A cancellation can't be reverted, so it must be final.
                    world.chain.includes(tx, &outcome.block)
                        && (outcome.is_paid || world.chain.is_final(outcome.block.height))
                })
            }
            Self::Orphaned(_) => {
                let claim = self.fact().and_then(|fact| attestations.claim(fact));
                let orphaned = claim.and_then(|open| open.claim.orphaned_block(&world.state));
                orphaned.is_some_and(|(_, block)| world.chain.has_replaced(block))
            }
            Self::Scan => true,
        }
    }
}

/// Returns whether the log has the deposit as it is in `block`, and hasn't credited it yet.
fn is_pending_in(world: &World, tx: Tx, block: Block) -> bool {
    matches!(
        world.state.deposits.get(&tx.deposit_id()),
        Some(Deposit::PendingScreening { seen, .. }) if **seen == world.chain.layout.seen(tx, block)
    )
}

/// Compares the final blocks with the log. `None` if there are none yet.
fn scan(world: &World) -> Option<Scan> {
    let (last, _) = world.chain.final_blocks().last()?;
    let gaps = world.chain.final_blocks().filter(|(block, _)| {
        let mut unfinalized =
            world.history.booked.keys().filter_map(|tx| world.revertible_block(*tx));
        unfinalized.any(|own| own.height == block.height() && *own != block.reference())
    });
    let gaps: Heights = gaps.map(|(block, _)| block.height()..=block.height()).collect();
    let unaccounted = world.chain.final_blocks().filter(|(block, included)| {
        let mut deposits = included.iter().filter(|tx| tx.transfer().is_none());
        deposits.any(|tx| !is_secured(world, *tx, *block))
    });
    let unaccounted = unaccounted.map(|(block, _)| block.height()..=block.height()).collect();
    Some(Scan { first: 0, block: last.reference(), gaps, unaccounted })
}

/// Returns whether the log has a deposit in `block`, and the server can't remove it again.
///
/// It can while it claims a reorg: the observer may have attested that before the block returned.
fn is_secured(world: &World, tx: Tx, block: Block) -> bool {
    let attestations = &world.state.reconciliation.attestations;
    let id = tx.deposit_id();
    let posting = world.history.booked.get(&tx);
    let is_credited = posting.is_some_and(|posting| posting.block == block.reference());
    let is_attested = is_pending_in(world, tx, block)
        && !attestations.authors(AttestedFact::Deposit(id)).is_empty();
    (is_credited || is_attested) && attestations.claim(AttestedFact::DepositOrphaned(id)).is_none()
}
