//! The part of the gate, our service in front of the Lightning node lnd, that watches for incoming
//! payments. It turns them into events: the numbered entries of its journal, from which the custody
//! server learns of deposits. Clients pay by invoice. A *refill* is the institution's own payment
//! to the node's Bitcoin address.
//!
//! The same loop resumes orders (signed instructions to pay, or to open or close a channel) and
//! checks lnd against the journal. If lnd lacks a payment that the journal has, it is running on
//! stale data. The gate then refuses all requests, because the node's peers could claim entire
//! channels.

use crate::{
    Gate, GateError,
    journal::{BalanceChange, ChangeKind},
    lnd::{Info, Invoice, InvoiceState, LndError, PaymentStatus, Transaction},
    lock, now,
};
use std::{
    convert::Infallible,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};
use strongroom_chains::{
    lightning::gate::{CreatedInvoice, InvoiceRequest},
    payable,
};
use strongroom_domain::{Amount, Network, gate::GateDeposit};

const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The number of polls (one minute) between comparisons of lnd with the journal.
const POLLS_PER_COMPARISON: u32 = 30;
/// The confirmations that a refill needs before it gets an event.
const MIN_CONFIRMATIONS: u32 = 3;
/// The depth beyond which no reorg is expected.
const SETTLED_BLOCKS: u32 = 100;
/// The oldest safe version of lnd. Attackers can steal from older ones: see
/// `docs/internals/decisions/0057-lightning.md`.
const MIN_LND_VERSION: [u32; 3] = [0, 19, 3];
/// A setting in `lnd.conf`. Without it, lnd reports a payment whose result it has lost as failed.
const KEEP_FAILED_SETTING: &str = "keep-failed-payment-attempts";

impl Gate {
    /// Watches lnd forever, reconnecting after errors. While lnd is down or has stale data, the
    /// gate refuses all requests.
    pub async fn watch(self: Arc<Self>) {
        loop {
            let Err(error) = self.watch_connection().await;
            let reason = error.to_string();
            let previous = lock(&self.stop_reason).replace(reason.clone());
            if previous.as_ref() != Some(&reason) {
                tracing::error!("the gate is refusing all requests: {reason}");
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

    async fn watch_connection(self: &Arc<Self>) -> Result<Infallible, GateError> {
        self.check_node().await?;
        self.compare_with_journal().await?;
        if lock(&self.stop_reason).take().is_some() {
            tracing::info!(node = %self.node, "lnd is up, and its data agrees with the journal");
        }
        tokio::select! {
            ended = self.follow_invoices() => ended,
            ended = self.poll() => ended,
        }
    }

    async fn follow_invoices(&self) -> Result<Infallible, GateError> {
        let mut invoices = self.lnd.invoices().await?;
        while let Some(invoice) = invoices.read().await? {
            self.record_if_paid(&invoice)?;
        }
        Err(GateError::Stopped("lnd closed the connection".to_owned()))
    }

    /// Polls for everything that lnd sends no notifications about.
    async fn poll(self: &Arc<Self>) -> Result<Infallible, GateError> {
        let mut polls = tokio::time::interval(POLL_INTERVAL);
        loop {
            for poll in 0..POLLS_PER_COMPARISON {
                polls.tick().await;
                self.resume()?;
                self.record_refills().await?;
                // lnd doesn't signal when the invoice subscription becomes active. It is after the
                // first interval, so this catches anything paid before then.
                if poll == 1 {
                    self.compare_with_journal().await?;
                    self.look_up_invoices().await?;
                    self.journal.heartbeat(now())?;
                }
            }
        }
    }

    async fn check_node(&self) -> Result<(), GateError> {
        let Info { version, identity_pubkey, chains } = self.lnd.info().await?;
        let stop = |reason: String| Err(GateError::Stopped(reason));
        if identity_pubkey != self.node {
            return stop(format!("lnd is node {identity_pubkey} instead of {}", self.node));
        }
        let is_main = self.network == Network::LIGHTNING;
        let chain = if is_main { "mainnet" } else { "regtest" };
        if chains.iter().all(|node_chain| node_chain.network != chain) {
            return stop(format!("lnd isn't on Bitcoin's {chain}"));
        }
        let keeps_failed =
            self.lnd.settings().await?.get(KEEP_FAILED_SETTING).is_some_and(|set| set == "true");
        match (is_main, keeps_failed) {
            (true, _) if version_numbers(&version) < MIN_LND_VERSION => {
                stop(format!("lnd {version} isn't safe on mainnet: install 0.19.3 or later"))
            }
            (true, false) => {
                stop(format!("write {KEEP_FAILED_SETTING}=true into lnd.conf, and restart lnd"))
            }
            (false, false) => {
                tracing::warn!("on mainnet, lnd.conf would need {KEEP_FAILED_SETTING}=true");
                Ok(())
            }
            (_, true) => Ok(()),
        }
    }

    /// Checks that lnd knows the journal's latest payments and those in flight. If it lacks one, it
    /// was restored from an old copy and could broadcast a revoked channel state, which lets the
    /// peer claim the whole channel.
    pub(crate) async fn compare_with_journal(&self) -> Result<(), GateError> {
        let mut agrees = true;
        if let Some(sent) = self.journal.last_payment(true)? {
            let payment = self.lnd.payment(&sent).await?;
            agrees &= payment.is_some_and(|payment| payment.status == PaymentStatus::Succeeded);
        }
        for payment in self.journal.payments_in_lnd()? {
            agrees &= self.lnd.payment(&payment).await?.is_some();
        }
        if let Some(received) = self.journal.last_payment(false)? {
            let invoice = self.lnd.invoice(&received).await?;
            agrees &= invoice.is_some_and(|invoice| invoice.state == InvoiceState::Settled);
        }
        if agrees {
            return Ok(());
        }
        let reason = "lnd's data is older than the gate's journal: its peers may take whole \
                       channels. Stop lnd, and restore the channels from channel.backup: \
                       docs/wallets/lightning.md";
        Err(GateError::Stopped(reason.to_owned()))
    }

    /// Records an event if the invoice is paid. The journal ignores duplicates.
    fn record_if_paid(&self, invoice: &Invoice) -> Result<(), GateError> {
        if invoice.state != InvoiceState::Settled {
            return Ok(());
        }
        let hash = &invoice.r_hash;
        let Some(to) = self.journal.payee(hash)? else {
            tracing::warn!(%hash, "an invoice that the gate didn't issue was paid: no client is credited");
            return Ok(());
        };
        // Rounded down to satoshis.
        let amount = Amount::new(invoice.amt_paid_msat.units() / 1_000);
        let arrival = GateDeposit { to, amount, locator: hash.clone() };
        let kind = ChangeKind::Arrival(&arrival);
        let payment = Some(hash.as_str());
        Ok(self.journal.record(&[BalanceChange { hash: &invoice.r_preimage, kind, payment }])?)
    }

    /// Finds invoices that were paid while the gate wasn't subscribed.
    async fn look_up_invoices(&self) -> Result<(), GateError> {
        for hash in self.journal.open_invoices()? {
            match self.lnd.invoice(&hash).await? {
                Some(invoice) if invoice.state != InvoiceState::Canceled => {
                    self.record_if_paid(&invoice)?;
                }
                Some(_) | None => self.journal.close_invoice(&hash)?,
            }
        }
        Ok(())
    }

    /// Records an event for each confirmed payment to the node's refill address.
    async fn record_refills(&self) -> Result<(), GateError> {
        let transactions = self.lnd.transactions(self.scanned.load(Ordering::Relaxed)).await?;
        for (transaction, arrival) in self.refills_in(&transactions) {
            if transaction.num_confirmations >= MIN_CONFIRMATIONS {
                let hash = &transaction.tx_hash;
                let kind = ChangeKind::Arrival(&arrival);
                self.journal.record(&[BalanceChange { hash, kind, payment: None }])?;
            }
        }
        let tips = transactions.iter().filter(|transaction| transaction.num_confirmations > 0);
        let tips = tips.map(|transaction| {
            transaction.block_height.saturating_add(transaction.num_confirmations)
        });
        // The next scan starts far enough below the tip to see transactions that a reorg has moved.
        if let Some(tip) = tips.max() {
            self.scanned.store(tip.saturating_sub(SETTLED_BLOCKS), Ordering::Relaxed);
        }
        Ok(())
    }

    /// Returns the outputs that pay the node's refill address.
    pub(crate) fn refills_in<'a>(
        &'a self,
        transactions: &'a [Transaction],
    ) -> impl Iterator<Item = (&'a Transaction, GateDeposit)> {
        transactions.iter().flat_map(move |transaction| {
            let outputs = transaction.output_details.iter();
            let refills = outputs.filter(move |output| output.address == self.funding.as_str());
            refills.map(move |output| {
                let locator = format!("{}:{}", transaction.tx_hash, output.output_index);
                (
                    transaction,
                    GateDeposit { to: self.wallet.clone(), amount: output.amount, locator },
                )
            })
        })
    }

    /// Creates an invoice whose payment is credited to a client's address. Its description is that
    /// address, so that anyone who knows the node's ID can verify whom it pays.
    pub async fn invoice(&self, wanted: &InvoiceRequest) -> Result<CreatedInvoice, GateError> {
        let refused = |error: &dyn ToString| GateError::Refused(error.to_string());
        let invoice = match self.lnd.make_invoice(&wanted.to, wanted.amount).await {
            Err(LndError::Refused { message, .. }) => return Err(GateError::Refused(message)),
            made => made?,
        };
        let requested_payment =
            payable(self.network, &invoice).map_err(|error| refused(&error))?.requested_payment;
        let (request, _) = requested_payment.ok_or_else(|| refused(&"lnd returned no invoice"))?;
        // Stored before the invoice is handed out, so that every payment can be attributed to a
        // client.
        self.journal.add_invoice(&request.id, &wanted.to)?;
        Ok(CreatedInvoice { invoice, expires_at: request.expires_at })
    }
}

/// Parses the numbers of a version such as `0.18.3-beta.rc3 commit=`. Unparsable ones count as 0.
fn version_numbers(version: &str) -> [u32; 3] {
    let version = version.split(['-', ' ']).next().unwrap_or_default();
    let mut parts = version.split('.').map(|part| part.parse().unwrap_or_default());
    [(); 3].map(|()| parts.next().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_compared_by_number() {
        assert_eq!(version_numbers("0.18.3-beta.rc3 commit="), [0, 18, 3]);
        assert!(version_numbers("0.19.2-beta commit=v0.19.2-beta") < MIN_LND_VERSION);
        for safe in ["0.19.3-beta commit=v0.19.3-beta", "0.21.6-beta", "1.0"] {
            assert!(version_numbers(safe) >= MIN_LND_VERSION, "{safe}");
        }
        assert!(version_numbers("unknown") < MIN_LND_VERSION);
    }
}
