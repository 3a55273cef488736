//! Checks the transactions of transfers against the observer's own nodes, and attests what they
//! confirm.
//!
//! The ledger books a payment only once observers have found it in its block. They must also see that
//! no *attempt* (one of the transactions built for a transfer) can still pay, before the transfer's
//! funds are released. The same holds before it gets a new attempt on a network where only expiry
//! keeps the old ones from paying too.
//!
//! An attempt's `returns` is set if it is a cancellation or a CPFP child instead of a payment. The
//! `losers` are the attempts other than the one that ended the transfer, which may have cost fees
//! too.

use super::{ObservedLog, Observer, ObserverScratch, chain::Chain};
use crate::reasons;
use std::{
    collections::BTreeMap,
    sync::{MutexGuard, PoisonError},
};
use strongroom_chains::{DecodedTx, TransferContext};
use strongroom_domain::{
    Amount, Digest, Network, Reason, State, Timestamp, TransferId,
    attestation::{AttestedFact, TransferOutcome},
    bookable_fee, fact_content,
    transfer::{ReturnPurpose, SignedAttempt, Transfer},
    wallet::ConflictKey,
};
use strongroom_rpc::{LosingAttempts, TransactionStatus};
use strongroom_worker::{Next, StateReason, StepError};

/// The number of poll intervals between checks of an open transfer.
const POLLS_PER_LOOK: u32 = 5;

#[derive(Default)]
pub(super) struct TransferScratch {
    /// The payment that the log has booked. It is kept here because, if no observer is required,
    /// the server can finalize it at once, which prunes its transaction from the state.
    payment: Option<MinedTransaction>,
    is_payment_on_chain: bool,
}

/// The transaction that has ended a transfer, according to a claim or a confirmation in the log.
#[derive(PartialEq, Eq)]
pub(super) struct MinedTransaction {
    network: Network,
    outcome: TransferOutcome,
    attempt: SignedAttempt,
    /// The fee according to the signed bytes, for nodes that report none. That of a CPFP child
    /// includes its ancestors'.
    signed_fee: Amount,
    /// The highest fee that the ledger can debit.
    bookable_fee: Amount,
    losers: LosingAttempts,
    /// The confirmations that it needs.
    confirmations: u32,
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
    mined: MinedTransaction,
    /// `None` for a payment. It releases no funds, so an unreadable attempt must not hold it up.
    rivals: Option<RivalAttempts>,
}

/// The attempts that must be unable to pay before a transfer ends unpaid.
struct RivalAttempts {
    /// Whether nothing but its expiry excludes a transaction.
    must_expire: bool,
    /// The signable attempts by number, including those whose signatures the server may be hiding.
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
        if let Some(objection) = self.objection_to_payment(id, transfer_scratch).await? {
            return Ok(self.disagree(objection, scratch));
        }
        let Some(chain) = chain else {
            self.verified().remove(&id);
            return Ok(Next::Done);
        };
        let Some(expiring) = expiring else {
            return Ok(Next::Wait(StateReason::new(reasons::awaiting_transfer_entry())));
        };
        let is_unpaid = scratch.confirmed_content == Some(expiring.content)
            || have_expired(chain, &expiring.attempts).await?;
        if is_unpaid {
            scratch.confirmed_content = Some(expiring.content);
            self.agree(expiring.fact, expiring.content);
        }
        let pause = self.settings.poll().saturating_mul(POLLS_PER_LOOK);
        Ok(Next::Wait(self.wait(reasons::awaiting_transfer_outcome(), pause)))
    }

    fn expiring_transfer(&self, state: &State, id: TransferId) -> Option<ExpiringTransfer> {
        let fact = AttestedFact::unpaid(state.transfers.get(&id)?)
            .filter(|fact| self.is_awaited(state, *fact))?;
        let attempts = TransferContext::from_state(state, id).ok()?.decode_all().ok()?;
        let attempts = attempts.into_values().collect();
        Some(ExpiringTransfer { fact, content: fact_content(state, fact)?, attempts })
    }

    /// Returns why the chain contradicts the booked payment, or `None` if it doesn't or there is none.
    ///
    /// This only raises an alert. It matters if no observer was required, or if others attested the
    /// payment.
    async fn objection_to_payment(
        &self,
        id: TransferId,
        scratch: &mut TransferScratch,
    ) -> Result<Option<Reason>, StepError> {
        let unchecked = scratch.payment.as_ref().filter(|_| !scratch.is_payment_on_chain);
        let Some(payment) = unchecked else { return Ok(None) };
        let Some(chain) = self.chains.get(&payment.network) else { return Ok(None) };
        let verified = self.verified().remove(&id);
        if verified.as_ref() != Some(payment)
            && let Err(objection) = payment.compare(chain, self.custody.now()).await?
        {
            let (txid, height) =
                (&payment.attempt.signed.transaction, payment.outcome.block.height);
            return Ok(Some(reasons::confirmation_contradicted(
                txid,
                height,
                chain.network,
                objection,
            )));
        }
        scratch.is_payment_on_chain = true;
        Ok(None)
    }

    /// Notes that the chain bears out a claim.
    pub(super) fn remember_verified(&self, claimed: ClaimedOutcome) {
        let id = claimed.mined.outcome.transfer;
        self.custody.read_state(|state| {
            // Once the transfer has ended, no further step may come to remove the entry.
            if state.reconciliation.attestations.claimed_outcome(id).is_some() {
                self.verified().insert(id, claimed.mined);
            }
        });
    }

    fn verified(&self) -> MutexGuard<'_, BTreeMap<TransferId, MinedTransaction>> {
        self.verified.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl TransferScratch {
    /// Tracks the payment that the log has booked, and drops it after a reorg.
    fn note(&mut self, state: &State, id: TransferId) {
        let payment = booked_payment(state, id);
        if state.open_transfers.contains(&id) && payment != self.payment {
            self.payment = payment;
            self.is_payment_on_chain = false;
        }
    }
}

fn booked_payment(state: &State, id: TransferId) -> Option<MinedTransaction> {
    // A batch's transaction is looked up once for all members, each of which has only a share of
    // its fee.
    let transfer = state.transfers.get(&id).filter(|transfer| transfer.batch().is_none())?;
    let Transfer::Confirmed(payment) = transfer else { return None };
    MinedTransaction::from_state(state, TransferOutcome::paid(id, &payment.confirmed))
}

impl MinedTransaction {
    fn from_state(state: &State, outcome: TransferOutcome) -> Option<Self> {
        let id = outcome.transfer;
        let attempts = state.transfers.get(&id)?.unfinalized_attempts()?;
        let network = attempts.request.intent.network();
        let mined = attempts.complete.get(&outcome.attempt)?;
        let policy = &state.governance.in_force().ok()?.policy;
        // Any outcome but a payment releases funds, so it must be final.
        let confirmations = if outcome.is_paid {
            *policy.confirmations.get(&network)?
        } else {
            policy.finalized_after(network)
        };
        let signed_fee = if mined.is_cpfp() {
            attempts.package_fee(outcome.attempt).ok()?
        } else {
            mined.authorized.fee
        };
        Some(Self {
            network,
            attempt: mined.clone(),
            signed_fee,
            bookable_fee: bookable_fee(state, id, Amount::new(u128::MAX)).max(outcome.fee),
            losers: LosingAttempts::new(state, attempts, mined).ok()?,
            confirmations,
            outcome,
        })
    }

    /// Returns whether the transaction succeeded, or how the chain contradicts the log.
    async fn compare(
        &self,
        chain: &Chain,
        now: Timestamp,
    ) -> Result<Result<bool, Reason>, StepError> {
        let TransferOutcome { ref block, is_paid, fee, .. } = self.outcome;
        let node = chain.node();
        let status = node.attempt_status(&self.attempt, block.height).await?;
        let TransactionStatus::InBlock(inclusion) = status else {
            return Ok(Err(reasons::transaction_not_in_block()));
        };
        let cost = inclusion.cost.unwrap_or(self.signed_fee);
        let pending = || StepError::Unavailable(reasons::awaiting_transfer_outcome());
        // Until then, the node could mistake a losing attempt for an expired one.
        if let Some(known_after) = chain.sightings.record(self.losers.transactions(), now)
            && node.finalized_time().await?.is_none_or(|time| time <= known_after)
        {
            return Err(pending());
        }
        let cost = self.losers.total_fee(node.as_ref(), cost).await?.ok_or_else(pending)?;
        let (asset, cost) = (self.network.native_asset(), cost.min(self.bookable_fee));
        let has_paid =
            inclusion.succeeded && self.attempt.returns != Some(ReturnPurpose::Cancellation);
        Ok(if inclusion.at != *block {
            Err(reasons::transaction_in_other_block(inclusion.at.height, inclusion.at.hash))
        } else if cost != fee {
            Err(reasons::transaction_fee_differs(asset.amount(cost), asset.amount(fee)))
        } else if inclusion.confirmations < u64::from(self.confirmations) {
            Err(reasons::block_unconfirmed(self.confirmations))
        } else if has_paid != is_paid
            || inclusion.executed_in.filter(|_| is_paid) != self.outcome.executed_in
        {
            Err(reasons::transaction_result_differs())
        } else {
            Ok(inclusion.succeeded)
        })
    }
}

impl ClaimedOutcome {
    pub(super) fn from_state(state: &State, outcome: &TransferOutcome) -> Option<Self> {
        let mined = MinedTransaction::from_state(state, outcome.clone())?;
        if outcome.is_paid {
            return Some(Self { mined, rivals: None });
        }
        let context = TransferContext::from_state(state, outcome.transfer).ok()?;
        let rivals = RivalAttempts {
            must_expire: context.next_at().ok()?.is_some(),
            attempts: signable_attempts(&context)?,
        };
        Some(Self { mined, rivals: Some(rivals) })
    }

    /// Returns why the chain contradicts the outcome, or `None` if it doesn't.
    pub(super) async fn objection(
        &self,
        chain: &Chain,
        now: Timestamp,
    ) -> Result<Option<Reason>, StepError> {
        let MinedTransaction { outcome, attempt: SignedAttempt { signed, returns, .. }, .. } =
            &self.mined;
        let transaction = &signed.transaction;
        let has_succeeded = match self.mined.compare(chain, now).await? {
            Ok(has_succeeded) => has_succeeded,
            Err(objection) => return Ok(Some(objection)),
        };
        let Some(RivalAttempts { must_expire, attempts }) = &self.rivals else {
            return Ok(None);
        };
        let has_ended = if *must_expire {
            let is_other = |other: &&DecodedTx| other.id.as_ref() != Some(transaction);
            let others: Vec<_> = attempts.values().filter(is_other).cloned().collect();
            have_expired(chain, &others).await?
        } else {
            attempts.get(&outcome.attempt).is_some_and(|mined| {
                let has_nonce = mined.takes.keys().any(|key| matches!(key, ConflictKey::Nonce(_)));
                excludes(has_nonce, *returns, has_succeeded) && conflicts_with_all(mined, attempts)
            })
        };
        Ok((!has_ended).then(reasons::other_attempt_can_pay))
    }
}

/// Decodes the attempts that signers may have signed, keyed by attempt number.
///
/// With UTXOs or nonces, the log accepts any bytes as an attempt, but signers sign only those that spend
/// the transfer's reservation. The others mustn't count, or a compromised server could lock the funds
/// with one. It can't hide a real attempt behind a fork with another reservation either: the attestation
/// covers the mined transaction, and no log has that as signed unless it spends the reservation.
fn signable_attempts(context: &TransferContext<'_>) -> Option<BTreeMap<u32, DecodedTx>> {
    let (attempts, wallet) = (context.attempts, context.wallet.active_wallet);
    if wallet.network.funds().counts_unsigned_attempts() {
        return context.decode_all().ok();
    }
    let signable = attempts.maybe_signed().filter_map(|attempt| {
        let decoded = context.decode(attempt).ok()?;
        let is_signable = attempts.complete.contains_key(&attempt.attempt)
            || wallet.funds.has_reserved(attempts.request.intent.transfer, &decoded.takes);
        is_signable.then_some((attempt.attempt, decoded))
    });
    Some(signable.collect())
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
    // A failed transaction uses up its nonce. On other networks it uses up nothing. A Safe's counts
    // as mined only if it has used its nonce, so a submission that reverts excludes nothing.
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
