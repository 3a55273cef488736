//! Checks the transactions of transfers against the observer's own nodes, and attests what they
//! confirm.
//!
//! A payment that the log reports as confirmed must be in its block. Observers must also see that
//! no *attempt* (one of the transactions built for a transfer) can still pay, before the transfer's
//! funds are released. The same holds before it gets a new attempt on a network where only expiry
//! keeps the old ones from paying too.
//!
//! An attempt's `returns` is set if it is a cancellation or a CPFP child instead of a payment. The
//! `losers` are the attempts other than the one that ended the transfer, which may have cost fees
//! too.

use super::{ObservedLog, Observer, ObserverScratch, chain::Chain};
use crate::reasons;
use std::collections::BTreeMap;
use strongroom_chains::{DecodedTx, TransferContext};
use strongroom_domain::{
    Amount, Digest, Network, Reason, State, Timestamp, TransferId, Txid,
    attestation::{AttestedFact, TransferOutcome},
    bookable_fee,
    deposit::BlockRef,
    fact_content,
    transfer::{Confirmed, ReturnPurpose, SignedAttempt, Transfer},
    wallet::ConflictKey,
};
use strongroom_rpc::{Inclusion, LosingAttempts, TransactionStatus};
use strongroom_worker::{Next, StateReason, StepError};

/// The number of poll intervals between checks of an open transfer.
const POLLS_PER_LOOK: u32 = 5;

#[derive(Default)]
pub(super) struct TransferScratch {
    /// The payment that the log has reported as confirmed. It is kept here because, if no rule
    /// requires observers, the server can finalize it at once, which prunes its transaction from
    /// the state.
    payment: Option<ClaimedPayment>,
    is_payment_on_chain: bool,
}

#[derive(PartialEq, Eq)]
struct ClaimedPayment {
    network: Network,
    confirmed: Confirmed,
    /// The fees of the payment and its CPFP children, which every reader of the log has compared
    /// with their signed bytes. On UTXO networks, this is exactly what they cost.
    signed_fee: Amount,
    /// The highest fee that the ledger can debit.
    bookable_fee: Amount,
    /// The last CPFP child, which can't be in a block without the others, or else the payment.
    transaction: Txid,
    losers: LosingAttempts,
    /// The confirmations that the policy requires.
    confirmations: u32,
    content: Digest,
}

/// A transfer that can only end unpaid, or get another attempt, once its transactions have expired.
struct ExpiringTransfer {
    fact: AttestedFact,
    content: Digest,
    /// All attempts, including those whose signatures the server may be hiding.
    attempts: Vec<DecodedTx>,
}

/// The outcome that the server claims for a transfer, with the transactions that it concerns.
pub(super) struct ClaimedOutcome {
    outcome: TransferOutcome,
    mined: SignedAttempt,
    losers: LosingAttempts,
    /// The confirmations that no reorg is expected to undo.
    finalized_after: u32,
    /// Whether nothing but its expiry excludes a transaction.
    must_expire: bool,
    /// Whether the transactions have an account nonce.
    has_nonce: bool,
    /// All attempts by number, including those whose signatures the server may be hiding.
    attempts: BTreeMap<u32, DecodedTx>,
}

impl<L: ObservedLog> Observer<L> {
    /// Checks a transfer against its chain. `chain` is `None` once the log has closed the transfer.
    pub(super) async fn look_at_transfer(
        &self,
        chain: Option<&Chain>,
        id: TransferId,
        scratch: &mut ObserverScratch,
    ) -> Result<Next, StepError> {
        let transfer_scratch = scratch.transfer.get_or_insert_default();
        let expiring = self.custody.read_state(|state| {
            transfer_scratch.note(state, id);
            self.expiring_transfer(state, id)
        });
        if let Some(objection) = self.objection_to_payment(transfer_scratch).await? {
            return Ok(self.disagree(objection, scratch));
        }
        if let Some(payment) =
            transfer_scratch.payment.as_ref().filter(|_| transfer_scratch.is_payment_on_chain)
        {
            self.agree(AttestedFact::Paid(id), payment.content);
        }
        let Some(chain) = chain else { return Ok(Next::Done) };
        let reverted = self.custody.read_state(|state| reverted_payments(state, id));
        if let Some(reverted) = &reverted
            && let Some(objection) = reverted.objection(chain).await?
        {
            return Ok(self.disagree(objection, scratch));
        }
        let pause = self.settings.poll().saturating_mul(POLLS_PER_LOOK);
        let polling = Next::Wait(self.wait(reasons::awaiting_transfer_outcome(), pause));
        let Some(expiring) = expiring else {
            let idle = Next::Wait(StateReason::new(reasons::awaiting_transfer_entry()));
            return Ok(if reverted.is_some() { polling } else { idle });
        };
        let is_unpaid = scratch.confirmed_content == Some(expiring.content)
            || have_expired(chain, &expiring.attempts).await?;
        if is_unpaid {
            scratch.confirmed_content = Some(expiring.content);
            self.agree(expiring.fact, expiring.content);
        }
        Ok(polling)
    }

    fn expiring_transfer(&self, state: &State, id: TransferId) -> Option<ExpiringTransfer> {
        let fact = AttestedFact::unpaid(state.transfers.get(&id)?)
            .filter(|fact| self.is_awaited(state, *fact))?;
        let attempts = TransferContext::from_state(state, id).ok()?.decode_all().ok()?;
        let attempts = attempts.into_values().collect();
        Some(ExpiringTransfer { fact, content: fact_content(state, fact)?, attempts })
    }

    /// Returns why the chain contradicts the payment in the log, or `None` if it doesn't or no
    /// payment is confirmed.
    async fn objection_to_payment(
        &self,
        scratch: &mut TransferScratch,
    ) -> Result<Option<Reason>, StepError> {
        let unchecked = scratch.payment.as_ref().filter(|_| !scratch.is_payment_on_chain);
        let Some(ClaimedPayment {
            network,
            confirmed,
            signed_fee,
            bookable_fee,
            transaction,
            losers,
            confirmations,
            ..
        }) = unchecked
        else {
            return Ok(None);
        };
        let Some(chain) = self.chains.get(network) else { return Ok(None) };
        let Confirmed { block, fee, .. } = confirmed;
        let mut status = status_with_total_fee(chain, transaction, block, losers).await?;
        if let TransactionStatus::InBlock(Inclusion { cost: Some(cost), .. }) = &mut status {
            *cost = (*cost).min(*bookable_fee);
        }
        let expected = ExpectedInclusion {
            block,
            fee: *fee,
            signed_fee: *signed_fee,
            confirmations: *confirmations,
        };
        let objection = match expected.compare(*network, status) {
            Err(objection) => objection,
            Ok(Inclusion { succeeded: false, .. }) => reasons::transaction_failed_in_block(),
            Ok(_) => {
                scratch.is_payment_on_chain = true;
                return Ok(None);
            }
        };
        Ok(Some(reasons::confirmation_contradicted(transaction, block.height, *network, objection)))
    }
}

impl TransferScratch {
    /// Tracks the payment that the log reports as confirmed, and drops it after a reorg.
    fn note(&mut self, state: &State, id: TransferId) {
        let payment = claimed_payment(state, id);
        if state.open_transfers.contains(&id) && payment != self.payment {
            self.payment = payment;
            self.is_payment_on_chain = false;
        }
    }
}

fn claimed_payment(state: &State, id: TransferId) -> Option<ClaimedPayment> {
    // A batch's transaction is looked up once for all members, each of which has only a share of
    // its fee.
    let transfer = state.transfers.get(&id).filter(|transfer| transfer.batch().is_none())?;
    let Transfer::Confirmed(payment) = transfer else { return None };
    let network = payment.attempts.request.intent.network();
    Some(ClaimedPayment {
        network,
        confirmed: payment.confirmed.clone(),
        signed_fee: payment.attempts.package_fee(payment.confirmed.last_attempt()).ok()?,
        bookable_fee: bookable_fee(state, id, Amount::new(u128::MAX)).max(payment.confirmed.fee),
        losers: LosingAttempts::new(&payment.attempts, &payment.confirmed.transaction),
        transaction: payment.last_transaction().clone(),
        confirmations: *state.governance.in_force().ok()?.policy.confirmations.get(&network)?,
        content: fact_content(state, AttestedFact::Paid(id))?,
    })
}

/// The signed payments of a transfer that the log has reverted. A compromised server gets a truthful
/// attestation of a reorg by confirming a payment in an invented block.
struct RevertedPayments {
    /// The last transaction of each package. A payment rightly stays reverted while only its CPFP
    /// child is missing from the chain.
    transactions: Vec<Txid>,
    /// Where a node without a transaction index starts to search.
    height: u64,
    confirmations: u32,
}

fn reverted_payments(state: &State, id: TransferId) -> Option<RevertedPayments> {
    let attempts = state.transfers.get(&id)?.attempts()?;
    let policy = &state.governance.in_force().ok()?.policy;
    let payments = attempts.complete.values().filter(|attempt| {
        attempt.returns != Some(ReturnPurpose::Cancellation)
            && !attempts.has_child(attempt.authorized.attempt)
    });
    Some(RevertedPayments {
        height: attempts.undone.as_ref()?.height,
        transactions: payments.map(|attempt| attempt.signed.transaction.clone()).collect(),
        confirmations: *policy.confirmations.get(&attempts.request.intent.network())?,
    })
}

impl RevertedPayments {
    /// Returns an objection if one of the payments is confirmed on chain.
    async fn objection(&self, chain: &Chain) -> Result<Option<Reason>, StepError> {
        for transaction in &self.transactions {
            if let TransactionStatus::InBlock(Inclusion {
                succeeded: true, confirmations, at, ..
            }) = chain.node().status(transaction, self.height).await?
                && confirmations >= u64::from(self.confirmations)
            {
                return Ok(Some(reasons::reverted_payment_confirmed(transaction, at.height)));
            }
        }
        Ok(None)
    }
}

/// Looks up the transaction that ended a transfer, and adds the fees of the `losers` to its cost.
async fn status_with_total_fee(
    chain: &Chain,
    transaction: &Txid,
    block: &BlockRef,
    losers: &LosingAttempts,
) -> Result<TransactionStatus, StepError> {
    let node = chain.node();
    let mut status = node.status(transaction, block.height).await?;
    if let TransactionStatus::InBlock(Inclusion { cost: Some(cost), .. }) = &mut status {
        let pending = || StepError::Unavailable(reasons::awaiting_transfer_outcome());
        *cost = losers.total_fee(node.as_ref(), *cost).await?.ok_or_else(pending)?;
    }
    Ok(status)
}

/// Where the log places a transaction, and at what cost.
struct ExpectedInclusion<'a> {
    block: &'a BlockRef,
    fee: Amount,
    /// The fee according to the signed bytes, for nodes that report none.
    signed_fee: Amount,
    confirmations: u32,
}

impl ExpectedInclusion<'_> {
    /// Returns the transaction's inclusion, or how the node's `status` contradicts the log.
    fn compare(&self, network: Network, status: TransactionStatus) -> Result<Inclusion, Reason> {
        let TransactionStatus::InBlock(inclusion) = status else {
            return Err(reasons::transaction_not_in_block());
        };
        let (asset, cost) = (network.native_asset(), inclusion.cost.unwrap_or(self.signed_fee));
        if inclusion.at != *self.block {
            Err(reasons::transaction_in_other_block(inclusion.at.height, inclusion.at.hash))
        } else if cost != self.fee {
            Err(reasons::transaction_fee_differs(asset.amount(cost), asset.amount(self.fee)))
        } else if inclusion.confirmations < u64::from(self.confirmations) {
            Err(reasons::block_unconfirmed(self.confirmations))
        } else {
            Ok(inclusion)
        }
    }
}

impl ClaimedOutcome {
    pub(super) fn from_state(state: &State, outcome: &TransferOutcome) -> Option<Self> {
        let context = TransferContext::from_state(state, outcome.transfer).ok()?;
        let policy = &state.governance.in_force().ok()?.policy;
        let mined = context.attempts.complete.get(&outcome.attempt)?.clone();
        Some(Self {
            outcome: outcome.clone(),
            losers: LosingAttempts::new(context.attempts, &mined.signed.transaction),
            mined,
            finalized_after: policy.finalized_after(context.wallet.active_wallet.network),
            must_expire: context.next_at().ok()?.is_some(),
            has_nonce: matches!(context.shared().ok()?, Some(ConflictKey::Nonce(_))),
            attempts: context.decode_all().ok()?,
        })
    }

    /// Returns why the chain contradicts the outcome, or `None` if it doesn't. A payment needs the
    /// policy's `confirmations`. Any other outcome releases funds, so it must be final.
    pub(super) async fn objection(
        &self,
        chain: &Chain,
        confirmations: u32,
    ) -> Result<Option<Reason>, StepError> {
        let TransferOutcome { attempt, ref block, is_paid, fee, .. } = self.outcome;
        let SignedAttempt { returns, authorized, signed, .. } = &self.mined;
        let confirmations = if is_paid { confirmations } else { self.finalized_after };
        let expected = ExpectedInclusion { block, fee, signed_fee: authorized.fee, confirmations };
        let status = status_with_total_fee(chain, &signed.transaction, block, &self.losers).await?;
        let has_succeeded = match expected.compare(chain.network, status) {
            Ok(inclusion) => inclusion.succeeded,
            Err(objection) => return Ok(Some(objection)),
        };
        if is_paid != (has_succeeded && returns.is_none()) {
            return Ok(Some(reasons::transaction_result_differs()));
        }
        let has_ended = if is_paid {
            true
        } else if self.must_expire {
            let is_other = |other: &&DecodedTx| other.id.as_ref() != Some(&signed.transaction);
            let others: Vec<_> = self.attempts.values().filter(is_other).cloned().collect();
            have_expired(chain, &others).await?
        } else {
            let mined = self.attempts.get(&attempt);
            excludes(self.has_nonce, *returns, has_succeeded)
                && mined.is_some_and(|mined| conflicts_with_all(mined, &self.attempts))
        };
        Ok((!has_ended).then(reasons::other_attempt_can_pay))
    }
}

/// Returns whether a transaction consumes something that every paying attempt needs. Signers have
/// only checked this for the log that they see. A compromised server could show the observer a
/// different one, with the cancellation of an older transfer.
fn conflicts_with_all(transaction: &DecodedTx, attempts: &BTreeMap<u32, DecodedTx>) -> bool {
    let mut payments = attempts.values().filter(|attempt| !attempt.payments.is_empty());
    payments.all(|payment| payment.takes.keys().any(|used| transaction.takes.contains_key(used)))
}

/// Returns whether a mined transaction has made every payment of its transfer impossible, without
/// paying any payee.
const fn excludes(has_nonce: bool, purpose: Option<ReturnPurpose>, has_succeeded: bool) -> bool {
    // A failed transaction uses up its nonce. On other networks it uses up nothing.
    match purpose {
        Some(ReturnPurpose::Cancellation) => has_succeeded || has_nonce,
        Some(ReturnPurpose::Cpfp { .. }) => false,
        None => !has_succeeded && has_nonce,
    }
}

/// Returns whether each attempt has expired unmined. Only the time of a finalized block counts,
/// because a halted chain can still include an old transaction when it resumes.
async fn have_expired(chain: &Chain, attempts: &[DecodedTx]) -> Result<bool, StepError> {
    // The time is read first, so a transaction that is unknown afterwards is in no block up to that
    // time. That holds only if the same node responds.
    let node = chain.node();
    let finalized_time = node.finalized_time().await?.unwrap_or(Timestamp::EPOCH);
    for DecodedTx { id, expires, .. } in attempts {
        let Some(transaction) = id else { return Ok(false) };
        if expires.is_none_or(|expires| expires >= finalized_time)
            || node.status(transaction, 0).await? != TransactionStatus::Unknown
        {
            return Ok(false);
        }
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_transaction_excludes_others_only_by_its_nonce() {
        let cancellation = Some(ReturnPurpose::Cancellation);
        for purpose in [None, cancellation] {
            assert!(excludes(true, purpose, false));
            assert!(!excludes(false, purpose, false));
        }
        for has_nonce in [false, true] {
            assert!(excludes(has_nonce, cancellation, true));
            assert!(!excludes(has_nonce, None, true));
            assert!(!excludes(has_nonce, Some(ReturnPurpose::Cpfp { parent: 1 }), true));
        }
    }
}
