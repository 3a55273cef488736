//! Reports the Lightning node's funds and liquidity to the custody server.
//!
//! The gate, our service in front of lnd, keeps a journal with one *event* for each change in the
//! node's funds. lnd's total can be slightly higher than the journal's, because events are in whole
//! satoshis. The gate reports the journal's total as long as rounding explains the difference.
//! Otherwise it reports lnd's, and the server's reconciliation shows the shortfall or surplus.

use crate::{
    Gate, GateError,
    lnd::{Channel, Transaction},
    now,
};
use std::{sync::atomic::Ordering, time::Duration};
use strongroom_chains::lightning::gate::{GateFunds, GateStatus};
use strongroom_domain::{Amount, deposit::BlockRef};

/// The most that rounding can add to lnd's total per change, in satoshis.
const MAX_ROUNDING_SAT: u128 = 3;
/// How many times the gate counts before it reports a discrepancy. An event can lag its payment by
/// a second.
const MAX_ATTEMPTS: u32 = 4;

fn sum(amounts: impl Iterator<Item = u128>) -> u128 {
    amounts.fold(0, u128::saturating_add)
}

impl Gate {
    /// Returns the node's identity, its latest event, and the liquidity of its active channels.
    pub async fn status(&self) -> Result<GateStatus, GateError> {
        let channels = self.lnd.channels().await?;
        let active = || channels.iter().filter(|channel| channel.active);
        let (last, _) = self.journal.last()?;
        Ok(GateStatus {
            chain: self.network.reference().to_owned(),
            wallet: self.wallet.clone(),
            node: self.node.clone(),
            funding: self.funding.clone(),
            now: now(),
            last,
            can_send: Amount::new(sum(active().map(Channel::can_send))),
            can_receive: Amount::new(sum(active().map(Channel::can_receive))),
        })
    }

    /// Returns the node's total funds: the journal's total, unless lnd's differs by more than
    /// rounding explains.
    pub async fn funds(&self) -> Result<GateFunds, GateError> {
        let mut attempt = 1;
        loop {
            let (at, expected) = self.journal.last()?;
            let counted = self.count(at).await?;
            let max_rounding = MAX_ROUNDING_SAT.saturating_mul(self.journal.changes()?.into());
            let more = counted.total.units().checked_sub(expected.units());
            let agrees = more.is_some_and(|more| more <= max_rounding);
            if agrees || attempt == MAX_ATTEMPTS {
                return Ok(if agrees { GateFunds { total: expected, ..counted } } else { counted });
            }
            attempt = attempt.saturating_add(1);
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

    /// Sums lnd's balances, excluding refills (on-chain payments to the node) that have no event
    /// yet.
    async fn count(&self, at: BlockRef) -> Result<GateFunds, GateError> {
        let pending = self.lnd.pending_channels().await?;
        let channels = self.lnd.channels().await?;
        let recent = self.lnd.transactions(self.scanned.load(Ordering::Relaxed)).await?;
        let mut on_chain = self.lnd.on_chain().await?.units();
        for (_, fill) in self.refills_in(&recent) {
            if !self.journal.has(&fill.locator)? {
                on_chain = on_chain.saturating_sub(fill.amount.units());
            }
        }
        // lnd also includes our output of an unconfirmed closing transaction in the on-chain
        // balance.
        let received = |txid: &str| {
            let closing = recent.iter().filter(|transaction| transaction.tx_hash == txid);
            sum(closing.map(Transaction::received))
        };
        // The same goes for a sweep from a closed channel, whose funds stay in limbo until it
        // confirms.
        let is_sweep = |transaction: &&Transaction| {
            transaction.num_confirmations == 0
                && pending.forced.iter().any(|forced| transaction.sweeps(&forced.closing_txid))
        };
        let swept = sum(recent.iter().filter(is_sweep).map(Transaction::received));
        let opening = pending.opening.iter().map(|opening| &opening.channel);
        let closing = pending.closing.iter().map(|closing| {
            closing.channel.own_balance().saturating_sub(received(&closing.closing_txid))
        });
        let forced = sum(pending.forced.iter().map(|forced| forced.limbo_balance.units()));
        let in_channels = sum(channels.iter().chain(opening).map(Channel::own_balance));
        let in_limbo = sum(closing.chain([forced.saturating_sub(swept)]));
        let total = Amount::new(sum([on_chain, in_channels, in_limbo].into_iter()));
        let [in_channels, in_limbo] = [in_channels, in_limbo].map(Amount::new);
        Ok(GateFunds { at, total, in_channels, in_limbo })
    }
}
