//! Executes *orders* on the Lightning node lnd. An order is an instruction signed by the wallet's
//! key: to pay an invoice, open or close a channel, or pay a Bitcoin address.
//!
//! This service, the *gate*, queries lnd for an order's state and performs the next step, so
//! recovery after a restart is the normal code path. lnd's response to the step itself is only used
//! to explain a refusal, because lnd can report an error for an action that still takes effect.

use crate::{
    Gate, GateError,
    journal::{Admission, BalanceChange, ChangeKind, ManualResolution},
    lnd::{HtlcFailure, InvoiceState, LndError, Payment, PaymentStatus},
    lock, now,
};
use sha2::{Digest as _, Sha256};
use std::{sync::Arc, time::Duration};
use strongroom_chains::{
    lightning::{
        GateAction, GateInstruction, START_WITHIN_S, SignedGateInstruction,
        gate::{FailureRequest, InstructionFailure, InstructionProgress},
    },
    payable,
};
use strongroom_domain::{
    Address, Amount, Timestamp, deposit::BlockRef, gate::GateDeposit, reason::ReasonRenderer,
    wallet::OutPoint,
};

/// How long a submission waits for lnd before the server gets a response anyway.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// lnd gives up after ten minutes if the peer doesn't respond while a channel is being opened.
const MAX_OPENING_S: u64 = 600;
/// lnd searches for a route for a minute. After that it only waits for HTLCs in flight.
const MAX_ROUTING_S: u64 = 600;
/// A payment that its payee holds times out after 1,008 blocks: a week, plus two days for slow
/// blocks.
const MAX_PAYMENT_S: u64 = 9 * 86_400;
/// How many virtual bytes larger a channel's funding output is than the one for which lnd estimates
/// the fee.
const EXTRA_OUTPUT_VBYTES: u128 = 12;
/// The size of a cooperative closing transaction.
const CLOSING_VBYTES: u128 = 193;

/// An order's state in lnd.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum OrderState {
    /// lnd has no record of the order.
    Nothing,
    /// lnd is still working on the order.
    UnderWay {
        /// A description of what the order is waiting for.
        waits_for: String,
        /// What a security officer must do, if lnd won't finish the order by itself.
        action: Option<&'static str>,
    },
    /// The order has taken effect.
    Done {
        /// The preimage of a Lightning payment, or the txid of an on-chain transaction.
        proof: String,
        /// The routing or on-chain fee, in satoshis.
        cost: Amount,
    },
    /// lnd no longer knows whether the payee was paid.
    Lost,
    /// The order had no effect and may be retried. Holds the kind of failure and an explanation.
    Failed(InstructionFailure, String),
}

impl OrderState {
    fn had_no_effect(&self) -> bool {
        matches!(self, Self::Nothing | Self::Failed(..))
    }
}

/// An order whose signature was verified.
struct Task {
    id: String,
    order: GateInstruction,
    /// The payment hash, or for other orders the transfer's ID. At most one order with this value
    /// takes effect.
    unique_id: String,
    /// The node that the invoice pays.
    payee: Option<Address>,
    /// The satoshis that leave the node, excluding fees.
    paid: Amount,
}

impl Task {
    fn completed(&self, cost: Amount) -> ChangeKind<'_> {
        ChangeKind::Order { id: &self.id, transfer: self.order.transfer, cost, paid: self.paid }
    }
}

/// A guard that keeps other tasks from working on the same order.
struct OrderLock {
    gate: Arc<Gate>,
    id: String,
}

impl Drop for OrderLock {
    fn drop(&mut self) {
        lock(&self.gate.busy_orders).remove(&self.id);
    }
}

impl Gate {
    /// Verifies an order's signature.
    fn verify(&self, raw: &[u8]) -> Result<Task, GateError> {
        let refused = |error: &dyn ToString| GateError::Refused(error.to_string());
        let SignedGateInstruction { order, id } =
            SignedGateInstruction::read(&self.key, raw).map_err(|error| refused(&error))?;
        let transfer = order.transfer.to_string();
        let (unique_id, payee, paid) = match &order.act {
            GateAction::Pay { invoice, .. } => {
                let destination =
                    payable(self.network, invoice).map_err(|error| refused(&error))?;
                let requested_payment = destination
                    .requested_payment
                    .ok_or_else(|| refused(&"the order pays no invoice"))?;
                let (request, amount) = requested_payment;
                (request.id, Some(destination.to), amount)
            }
            GateAction::Open { .. } | GateAction::Close { .. } => (transfer, None, Amount::ZERO),
            GateAction::Return { amount, .. } => (transfer, None, *amount),
        };
        Ok(Task { id, order, unique_id, payee, paid })
    }

    /// Locks an order, or returns `None` if another task is working on it.
    fn lock_order(self: &Arc<Self>, id: &str) -> Option<OrderLock> {
        let is_free = lock(&self.busy_orders).insert(id.to_owned());
        is_free.then(|| OrderLock { gate: Arc::clone(self), id: id.to_owned() })
    }

    /// Verifies a signed order and starts it, unless it is in progress, done or expired. Waits up
    /// to five seconds for a result.
    pub async fn submit(self: &Arc<Self>, raw: &[u8]) -> Result<InstructionProgress, GateError> {
        let task = self.verify(raw)?;
        let id = task.id.clone();
        let stored_order = self.journal.order(&id)?;
        let is_new = stored_order.is_none();
        let may_begin = stored_order.is_none_or(|stored_order| {
            stored_order
                .ended
                .is_some_and(|ended| matches!(ended, InstructionProgress::Failed { .. }))
        });
        let is_stale = is_new && self.may_repeat_earlier_gate(&task.order);
        if is_stale || (may_begin && now() >= task.order.start_before) {
            let message = if is_stale {
                "the order wasn't planned since the gate's start".to_owned()
            } else {
                format!("the order expired at {}", task.order.start_before)
            };
            // If the journal was lost, lnd may still know the order.
            if is_new
                && (self.state_in_lnd(&task).await?.had_no_effect() || !self.revive(task, raw)?)
            {
                return Ok(InstructionProgress::Failed {
                    reason: InstructionFailure::Expired,
                    message,
                });
            }
            return self.progress(&id).await;
        }
        if may_begin && let Some(order_lock) = self.lock_order(&id) {
            match self.journal.begin(&id, raw, task.order.transfer, &task.unique_id)? {
                Admission::Begun => {}
                Admission::Duplicate(other) => return self.response_for_duplicate(&other),
                Admission::TransferFailed => {
                    let message = "the gate has already reported the transfer as failed".to_owned();
                    let reason = InstructionFailure::Invalid;
                    return Ok(InstructionProgress::Failed { reason, message });
                }
            }
            let work = tokio::spawn(Arc::clone(self).work(order_lock, task, true));
            // If the work takes longer, it continues in the background.
            let _ = tokio::time::timeout(RESPONSE_TIMEOUT, work).await;
        }
        self.progress(&id).await
    }

    /// Returns whether an on-chain order that the journal lacks must not start. An earlier gate may have
    /// executed it, and lnd forgets that if it is restored from its seed. So it starts only in the last
    /// minutes before its deadline, and only if they began after this gate did.
    fn may_repeat_earlier_gate(&self, order: &GateInstruction) -> bool {
        let deadlines =
            self.opened_at.plus_seconds(START_WITHIN_S)..=now().plus_seconds(START_WITHIN_S);
        matches!(order.act, GateAction::Return { .. } | GateAction::Open { .. })
            && !deadlines.contains(&order.start_before)
    }

    /// Returns the response for an order that duplicates the earlier order `other`.
    fn response_for_duplicate(&self, other: &str) -> Result<InstructionProgress, GateError> {
        let is_done = self.journal.order(other)?.is_some_and(|other| other.ended.is_some());
        Ok(if is_done {
            let message = format!("it duplicates order {other}, which is done");
            InstructionProgress::Failed { reason: InstructionFailure::Invalid, message }
        } else {
            InstructionProgress::Pending {
                waits_for: format!("it duplicates order {other}, which is in progress"),
                action: None,
            }
        })
    }

    /// Returns an order's progress, for the custody server.
    pub async fn progress(self: &Arc<Self>, id: &str) -> Result<InstructionProgress, GateError> {
        let Some(stored_order) = self.journal.order(id)? else {
            return Ok(InstructionProgress::Unknown);
        };
        if let Some(done @ InstructionProgress::Done { .. }) = stored_order.ended {
            return Ok(done);
        }
        let task = self.verify(&stored_order.raw)?;
        let is_late = now() >= task.order.start_before;
        let payment = task.unique_id.clone();
        let state = self.state_in_lnd(&task).await?;
        if let Some(InstructionProgress::Failed { reason, message }) = stored_order.ended
            && (state.had_no_effect() || !self.revive(task, &stored_order.raw)?)
        {
            let reason = if is_late { InstructionFailure::Expired } else { reason };
            return Ok(InstructionProgress::Failed { reason, message });
        }
        let (waits_for, action) = match state {
            OrderState::UnderWay { waits_for, action } => (waits_for, action.map(str::to_owned)),
            OrderState::Lost => {
                let lost = format!("lnd has lost the result of payment {payment}");
                let action = "ask the payee for the preimage, or check on chain who claimed the \
                              payment from the closed channel. Then run `strongroom-lightning-gate settle`";
                (lost, Some(action.to_owned()))
            }
            OrderState::Nothing | OrderState::Done { .. } | OrderState::Failed(..) => {
                ("lnd hasn't responded yet".to_owned(), None)
            }
        };
        Ok(InstructionProgress::Pending { waits_for, action })
    }

    /// Ends a transfer without a payment, and returns the latest event. The event that reports this
    /// unlocks the client's funds, so none of the transfer's orders may have had an effect, or still
    /// be able to.
    pub async fn fail_transfer(
        self: &Arc<Self>,
        FailureRequest { transfer, after }: FailureRequest,
    ) -> Result<BlockRef, GateError> {
        let refused = || GateError::Refused(format!("transfer {transfer} is or may still be paid"));
        let orders = self.journal.orders_of(transfer)?;
        for raw in &orders {
            let task = self.verify(raw)?;
            // lnd can report an error for an action that takes effect a little later.
            let is_over = now() >= task.order.start_before.plus_seconds(MAX_OPENING_S);
            let progress = self.progress(&task.id).await?;
            if !is_over || !matches!(progress, InstructionProgress::Failed { .. }) {
                return Err(refused());
            }
        }
        if !self.journal.fail_transfer(transfer, orders.len(), after)? {
            return Err(refused());
        }
        Ok(self.journal.last()?.0)
    }

    /// Resumes an order that lnd has started although the gate had marked it as failed or lost it.
    /// Returns `false` if lnd started it for another order.
    fn revive(self: &Arc<Self>, task: Task, raw: &[u8]) -> Result<bool, GateError> {
        let Some(order_lock) = self.lock_order(&task.id) else { return Ok(true) };
        let admission = self.journal.begin(&task.id, raw, task.order.transfer, &task.unique_id)?;
        if admission != Admission::Begun {
            return Ok(false);
        }
        tokio::spawn(Arc::clone(self).work(order_lock, task, false));
        Ok(true)
    }

    /// Spawns a task for each in-progress order that doesn't have one.
    pub fn resume(self: &Arc<Self>) -> Result<(), GateError> {
        for (id, raw) in self.journal.under_way()? {
            if let Some(order_lock) = self.lock_order(&id) {
                tokio::spawn(Arc::clone(self).work(order_lock, self.verify(&raw)?, false));
            }
        }
        Ok(())
    }

    async fn work(self: Arc<Self>, order_lock: OrderLock, task: Task, is_submitted: bool) {
        let result = if task.payee.as_ref() == Some(&self.node) {
            self.pay_ourselves(&task).await
        } else {
            self.execute(&task, is_submitted).await
        };
        if let Err(error) = result {
            tracing::warn!(order = %task.id, %error, "an order's step failed and will be retried");
        }
        drop(order_lock);
    }

    /// Performs an order's next step. `is_submitted` means that the server has just submitted it,
    /// which permits a retry after a failure.
    ///
    /// lnd is queried first, because the order may have started before a crash. It is queried again
    /// after the order is sent, because it can report an error for an action that still takes
    /// effect. A crash leaves the order in progress in the journal, and [`Self::resume`] returns
    /// here.
    async fn execute(&self, task: &Task, is_submitted: bool) -> Result<(), GateError> {
        let mut state = self.state_in_lnd(task).await?;
        let is_payment = task.payee.is_some();
        let begins = match state {
            // lnd deduplicates payments, so retrying one is always safe. But it may still be
            // opening a channel that it doesn't list yet, and would open a second one.
            OrderState::Nothing => is_submitted || is_payment,
            OrderState::Failed(..) => is_submitted,
            OrderState::UnderWay { .. } | OrderState::Done { .. } | OrderState::Lost => false,
        };
        let may_begin = lock(&self.stop_reason).is_none() && now() < task.order.start_before;
        if begins && may_begin {
            let start_result = self.start(task).await;
            state = self.state_in_lnd(task).await?;
            if state == OrderState::Nothing {
                state = match start_result {
                    Ok(state) => state,
                    Err(GateError::Lnd(LndError::Refused { message, .. })) => {
                        // Other orders can succeed later, for example when the channel's peer is
                        // online again.
                        let reason = if is_payment {
                            InstructionFailure::Invalid
                        } else {
                            InstructionFailure::NoRoute
                        };
                        OrderState::Failed(reason, format!("lnd refuses: {message}"))
                    }
                    Err(error) => return Err(error),
                };
            }
        }
        match state {
            OrderState::UnderWay { .. } | OrderState::Lost => Ok(()),
            OrderState::Done { proof, cost } => {
                // The log rejects a cost above the max fee. Reconciliation then reports the excess
                // as a shortfall.
                let cost = cost.min(task.order.act.max_fee());
                let kind = task.completed(cost);
                // lnd keeps a payment whose result it has lost as failed, which isn't a sign that it
                // was rolled back.
                let is_in_lnd = is_payment && self.journal.manual_resolution(&task.id)?.is_none();
                let payment = is_in_lnd.then_some(task.unique_id.as_str());
                Ok(self.journal.record(&[BalanceChange { hash: &proof, kind, payment }])?)
            }
            OrderState::Failed(reason, message) => self.fail(task, reason, message),
            OrderState::Nothing => {
                // lnd may still be opening a channel that it doesn't list yet.
                let max_delay_s = if is_payment { 0 } else { MAX_OPENING_S };
                if now() < task.order.start_before.plus_seconds(max_delay_s) {
                    return Ok(());
                }
                self.fail(task, InstructionFailure::Expired, "lnd never began the order".to_owned())
            }
        }
    }

    fn fail(
        &self,
        task: &Task,
        reason: InstructionFailure,
        message: String,
    ) -> Result<(), GateError> {
        Ok(self.journal.fail(&task.id, &InstructionProgress::Failed { reason, message })?)
    }

    /// Pays an invoice that the gate issued for a client. lnd rejects self-payments, so only the
    /// balances change.
    async fn pay_ourselves(&self, task: &Task) -> Result<(), GateError> {
        let hash = &task.unique_id;
        let Some(to) = self.journal.payee(hash)? else {
            let message = "the node made this invoice itself, and not for a client".to_owned();
            return self.fail(task, InstructionFailure::Invalid, message);
        };
        // Canceling keeps anyone else from paying the invoice. It is safe to repeat after a crash,
        // and the journal records both events atomically.
        match self.lnd.cancel_invoice(hash).await {
            Ok(()) => {}
            Err(LndError::Refused { message, .. }) => {
                return self.fail(
                    task,
                    InstructionFailure::Invalid,
                    format!("lnd refuses: {message}"),
                );
            }
            Err(error @ LndError::Unavailable(_)) => return Err(error.into()),
        }
        let invoice = self.lnd.invoice(hash).await?;
        let Some(invoice) = invoice.filter(|invoice| invoice.state == InvoiceState::Canceled)
        else {
            return Err(GateError::Stopped(format!("lnd hasn't canceled invoice {hash}")));
        };
        let arrival = GateDeposit { to, amount: task.paid, locator: hash.clone() };
        // The debit comes first, so that no log has the credit while the payer can still be refunded.
        let changes = [task.completed(Amount::ZERO), ChangeKind::Arrival(&arrival)];
        let changes =
            changes.map(|kind| BalanceChange { hash: &invoice.r_preimage, kind, payment: None });
        Ok(self.journal.record(&changes)?)
    }

    /// Sends an order to lnd. Returns `Failed` if the gate itself refuses it, and otherwise
    /// `Nothing`, which means that lnd must be queried.
    async fn start(&self, task: &Task) -> Result<OrderState, GateError> {
        let too_expensive = |cost: u128, max_fee: Amount| {
            let asset = self.network.native_asset();
            let [fee, max_fee] = [Amount::new(cost), max_fee]
                .map(|amount| ReasonRenderer::default().amount(asset.amount(amount)));
            let message = format!("the network fee would be {fee}, but the max fee is {max_fee}");
            Ok(OrderState::Failed(InstructionFailure::NoRoute, message))
        };
        match &task.order.act {
            GateAction::Pay { invoice, max_fee } => self.lnd.pay(invoice, *max_fee).await?,
            GateAction::Open { peer, amount, max_fee } => {
                let fee = self.lnd.estimate(&self.funding, *amount).await?;
                let more = fee.rate.units().saturating_mul(EXTRA_OUTPUT_VBYTES);
                let cost = fee.fee_sat.units().saturating_add(more);
                if cost > max_fee.units() {
                    return too_expensive(cost, *max_fee);
                }
                self.lnd.open_channel(peer, *amount, fee.rate, &task.unique_id).await?;
            }
            GateAction::Return { to, amount, max_fee } => {
                let fee = self.lnd.estimate(to, *amount).await?;
                if fee.fee_sat > *max_fee {
                    return too_expensive(fee.fee_sat.units(), *max_fee);
                }
                self.lnd.send_coins(to, *amount, fee.rate, &task.unique_id).await?;
            }
            GateAction::Close { channel, max_fee } => {
                let rate = self.lnd.fee_rate().await?;
                let cost = rate.units().saturating_mul(CLOSING_VBYTES);
                if cost > max_fee.units() {
                    return too_expensive(cost, *max_fee);
                }
                let point = channel.to_string();
                let open = self.lnd.channels().await?;
                let Some(open) = open.iter().find(|open| open.channel_point == point) else {
                    let message = format!("the node has no open channel {point}");
                    return Ok(OrderState::Failed(InstructionFailure::Invalid, message));
                };
                // The cost is later computed as this balance minus what comes back from the
                // channel.
                self.journal.before_closing(&task.id, Amount::new(open.own_balance()))?;
                self.lnd.close_channel(channel, rate).await?;
            }
        }
        Ok(OrderState::Nothing)
    }

    /// Queries lnd for the state of an order.
    async fn state_in_lnd(&self, task: &Task) -> Result<OrderState, GateError> {
        match &task.order.act {
            GateAction::Pay { .. } => {
                let Some(payment) = self.lnd.payment(&task.unique_id).await? else {
                    return Ok(OrderState::Nothing);
                };
                self.journal.found_in_lnd(&task.id)?;
                let state =
                    payment_state(&payment, &task.unique_id, task.paid, task.order.start_before);
                if state != OrderState::Lost {
                    return Ok(state);
                }
                Ok(match self.journal.manual_resolution(&task.id)? {
                    None => OrderState::Lost,
                    Some(ManualResolution::NotPaid) => {
                        let message = "lnd lost the result, and an operator recorded it as unpaid";
                        OrderState::Failed(InstructionFailure::Invalid, message.to_owned())
                    }
                    // The fee is no longer known, so the institution bears it.
                    Some(ManualResolution::Paid { preimage }) => {
                        OrderState::Done { proof: preimage, cost: Amount::ZERO }
                    }
                })
            }
            GateAction::Open { .. } => self.opening_state(&task.unique_id).await,
            GateAction::Close { channel, .. } => self.closing_state(&task.id, channel).await,
            GateAction::Return { .. } => {
                let transactions = self.lnd.transactions(0).await?;
                let sent = transactions.into_iter().find(|sent| sent.label == task.unique_id);
                Ok(sent.map_or(OrderState::Nothing, |sent| OrderState::Done {
                    proof: sent.tx_hash,
                    cost: sent.total_fees,
                }))
            }
        }
    }

    async fn opening_state(&self, transfer: &str) -> Result<OrderState, GateError> {
        let open = self.lnd.channels().await?;
        let pending = self.lnd.pending_channels().await?;
        let opening = pending.opening.into_iter().map(|opening| opening.channel);
        let mut channels = open.into_iter().chain(opening);
        let Some(channel) = channels.find(|channel| channel.memo == transfer) else {
            return Ok(OrderState::Nothing);
        };
        let txid = channel.channel_point.split(':').next().unwrap_or_default();
        let transactions = self.lnd.transactions(0).await?;
        let funding = transactions.into_iter().find(|funding| funding.tx_hash == txid);
        Ok(match funding {
            Some(funding) => OrderState::Done { proof: funding.tx_hash, cost: funding.total_fees },
            None => OrderState::UnderWay {
                waits_for: "lnd hasn't published the transaction yet".to_owned(),
                action: None,
            },
        })
    }

    /// Returns the state of a close order. It is only done once its transaction confirms, because
    /// until then the peers may still negotiate the fee, even after lnd has reported an error.
    async fn closing_state(&self, id: &str, channel: &OutPoint) -> Result<OrderState, GateError> {
        let point = channel.to_string();
        let closed = self.lnd.closed_channels().await?;
        if let Some(closed) = closed.into_iter().find(|closed| closed.channel_point == point) {
            let channel_balance =
                self.journal.order(id)?.and_then(|order| order.channel_balance).unwrap_or_default();
            let returned = [closed.settled_balance, closed.time_locked_balance];
            let cost = returned.iter().fold(channel_balance.units(), |cost, returned| {
                cost.saturating_sub(returned.units())
            });
            return Ok(OrderState::Done { proof: closed.closing_tx_hash, cost: Amount::new(cost) });
        }
        let pending = self.lnd.pending_channels().await?;
        let mut closing = pending.closing.iter().chain(&pending.forced);
        if closing.any(|closing| closing.channel.channel_point == point) {
            let waits_for = "the Bitcoin network must confirm the closing transaction".to_owned();
            return Ok(OrderState::UnderWay { waits_for, action: None });
        }
        Ok(OrderState::Nothing)
    }
}

/// Interprets lnd's record of a payment. `amount` is the invoice's amount, rounded up to satoshis.
/// `start_before` is the latest time at which lnd can have started the payment.
pub fn payment_state(
    payment: &Payment,
    hash: &str,
    amount: Amount,
    start_before: Timestamp,
) -> OrderState {
    let preimage = &payment.payment_preimage;
    // From our own node, this code means that lnd has lost the result. From any other node, it
    // means that the attempt was rejected.
    let is_lost = |failure: &HtlcFailure| {
        failure.code == "UNKNOWN_FAILURE" && failure.failure_source_index == 0
    };
    let attempts_failed = payment.htlcs.iter().all(|htlc| {
        htlc.status == PaymentStatus::Failed
            && htlc.failure.as_ref().is_some_and(|failure| !is_lost(failure))
    });
    match payment.status {
        PaymentStatus::Succeeded if is_preimage(preimage, hash) => {
            let left = payment.value_msat.units().saturating_add(payment.fee_msat.units());
            let cost = left.div_ceil(1_000).saturating_sub(amount.units());
            OrderState::Done { proof: preimage.clone(), cost: Amount::new(cost) }
        }
        PaymentStatus::Failed if attempts_failed => {
            let (reason, message) = explain_failure(&payment.failure_reason);
            OrderState::Failed(reason, message)
        }
        PaymentStatus::Open => {
            let routes = payment.htlcs.iter().filter(|htlc| htlc.status == PaymentStatus::Open);
            let last = routes.filter_map(|htlc| Some(htlc.route.as_ref()?.total_time_lock)).max();
            let (waits_for, within_s) = match last {
                Some(block) => {
                    let waits_for = format!(
                        "the payee has neither accepted nor rejected it; it ends at Bitcoin block \
                         {block} at the latest"
                    );
                    (waits_for, MAX_PAYMENT_S)
                }
                None => ("lnd looks for a route to the payee".to_owned(), MAX_ROUTING_S),
            };
            let is_late = now() >= start_before.plus_seconds(within_s);
            let action = is_late.then_some("restart lnd: it should have ended this payment");
            OrderState::UnderWay { waits_for, action }
        }
        PaymentStatus::Succeeded | PaymentStatus::Failed => OrderState::Lost,
    }
}

/// Returns whether `preimage` hashes to the payment hash `hash`. Both are in hex.
pub fn is_preimage(preimage: &str, hash: &str) -> bool {
    hex::decode(preimage).is_ok_and(|preimage| hex::encode(Sha256::digest(preimage)) == hash)
}

/// Translates lnd's failure reason into a message that tells an operator what to do.
fn explain_failure(reason: &str) -> (InstructionFailure, String) {
    let (reason, message) = match reason {
        "FAILURE_REASON_INSUFFICIENT_BALANCE" => (
            InstructionFailure::Capacity,
            "too little capacity: the node's channels can't send this amount now. Wait for \
             payments to arrive, or open a channel",
        ),
        "FAILURE_REASON_NO_ROUTE" => (
            InstructionFailure::NoRoute,
            "lnd found no route to the payee that can carry this amount within the max fee",
        ),
        "FAILURE_REASON_INCORRECT_PAYMENT_DETAILS" => (
            InstructionFailure::Invalid,
            "the payee refuses the payment, because the invoice was canceled, or paid by others",
        ),
        // After a minute, a restart, or errors such as too many small payments at once.
        other => {
            return (
                InstructionFailure::NoRoute,
                format!("lnd gave up, and can try again ({other})"),
            );
        }
    };
    (reason, message.to_owned())
}

#[cfg(test)]
mod payment_tests;

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    const HASH: &str = "abb3ef14c4ad705de47db9fa9e9b8812c155052088a38cebcf3dba7c05bdf40b";
    const PREIMAGE: &str = "98b46b1acf0ec5e211367c42f6183fac0f6f8865806039a819977c2093783427";

    /// A response from lnd 0.18.3-beta.rc3 for an invoice of 50,000 satoshis, without the fields
    /// that the gate ignores.
    fn payment(status: &str, reason: &str, preimage: &str, htlcs: &Value) -> Payment {
        let payment = json!({
            "payment_hash": HASH, "payment_preimage": preimage, "value_msat": "50000000",
            "status": status, "fee_msat": "1050", "htlcs": htlcs, "failure_reason": reason,
        });
        serde_json::from_value(payment).unwrap()
    }

    fn state_of(payment: &Payment) -> OrderState {
        payment_state(payment, HASH, Amount::new(50_000), now())
    }

    fn htlc(status: &str, failure: &Value) -> Value {
        json!([{ "status": status, "route": { "total_time_lock": 288 }, "failure": failure }])
    }

    #[test]
    fn a_payment_is_done_if_the_preimage_proves_it() {
        let htlcs = htlc("SUCCEEDED", &Value::Null);
        let paid =
            |preimage| state_of(&payment("SUCCEEDED", "FAILURE_REASON_NONE", preimage, &htlcs));
        let done = OrderState::Done { proof: PREIMAGE.to_owned(), cost: Amount::new(2) };
        assert_eq!(paid(PREIMAGE), done, "1.05 satoshis are rounded up");
        assert_eq!(paid(HASH), OrderState::Lost);
    }

    /// The state of a payment in flight includes when it times out.
    #[test]
    fn an_officer_hears_of_an_overdue_payment_in_flight() {
        for (htlcs, expected) in
            [(htlc("IN_FLIGHT", &Value::Null), "Bitcoin block 288"), (json!([]), "a route")]
        {
            let payment = payment("IN_FLIGHT", "FAILURE_REASON_NONE", &"0".repeat(64), &htlcs);
            let state = state_of(&payment);
            let OrderState::UnderWay { waits_for, action: None } = state else {
                panic!("{state:?}")
            };
            assert!(waits_for.contains(expected), "{waits_for}");
            let late = payment_state(&payment, HASH, Amount::new(50_000), Timestamp::default());
            assert!(matches!(late, OrderState::UnderWay { action: Some(_), .. }), "{late:?}");
        }
    }

    #[test]
    fn a_payment_fails_only_if_lnd_knows_how_each_attempt_ended() {
        let failure = |code: &str, source: u32| {
            htlc("FAILED", &json!({ "code": code, "failure_source_index": source }))
        };
        for (reason, expected) in [
            ("FAILURE_REASON_INSUFFICIENT_BALANCE", InstructionFailure::Capacity),
            ("FAILURE_REASON_NO_ROUTE", InstructionFailure::NoRoute),
            ("FAILURE_REASON_TIMEOUT", InstructionFailure::NoRoute),
            ("FAILURE_REASON_ERROR", InstructionFailure::NoRoute),
            ("FAILURE_REASON_CANCELED", InstructionFailure::NoRoute),
            ("FAILURE_REASON_INCORRECT_PAYMENT_DETAILS", InstructionFailure::Invalid),
        ] {
            let failed = |htlcs: &Value| state_of(&payment("FAILED", reason, "", htlcs));
            let rejected = failure("TEMPORARY_CHANNEL_FAILURE", 0);
            let with_unknown_words = failure("UNKNOWN_FAILURE", 2);
            for htlcs in [rejected, with_unknown_words, json!([])] {
                let state = failed(&htlcs);
                assert!(
                    matches!(state, OrderState::Failed(cause, _) if cause == expected),
                    "{reason}"
                );
            }
            assert_eq!(failed(&failure("UNKNOWN_FAILURE", 0)), OrderState::Lost, "{reason}");
        }
    }
}
