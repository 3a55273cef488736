//! Verifies the transactions of transfers. A payment that the log reports as confirmed must be in
//! its block. A transfer's funds are only released, or paid by a new transaction that nothing but
//! expiry keeps from conflicting with the old ones, once observers see that no attempt can still
//! pay.

use super::{ObservedLog, Observer, ObserverScratch, chain::Chain};
use crate::reasons;
use std::{collections::BTreeMap, ops::Range};
use strongroom_chains::{DecodedTx, TransferContext};
use strongroom_domain::{
    Amount, Digest, Network, Reason, State, Timestamp, TransferId, Txid,
    attestation::AttestedFact,
    fact_content,
    transfer::{Confirmed, ReturnPurpose, Transfer},
    wallet::ConflictKey,
};
use strongroom_rpc::{Inclusion, TransactionStatus};
use strongroom_worker::{Next, StateReason, StepError};

/// The number of poll intervals between checks of an open transfer.
const POLLS_PER_LOOK: u32 = 5;
/// How far below the tip a node without an index initially searches for a transaction: two weeks of
/// Bitcoin blocks.
const SEARCH_DEPTH: u64 = 2_016;

#[derive(Default)]
pub(super) struct TransferScratch {
    /// The payment that the log has reported as confirmed. It is kept here because, if no rule
    /// requires observers, the server can finalize it at once, which prunes its transaction from
    /// the state.
    payment: Option<ClaimedPayment>,
    is_payment_on_chain: bool,
    /// The height up to which the chain has no transaction that would end the transfer.
    absent_until: Option<u64>,
    /// The content and the number of transactions at the last search, and the tips at which another
    /// is pointless.
    last_look: Option<(Digest, usize, Range<u64>)>,
}

#[derive(PartialEq, Eq)]
struct ClaimedPayment {
    network: Network,
    confirmed: Confirmed,
    /// The fees of the payment and its CPFP child, which every reader of the log has compared with
    /// their signed bytes. On UTXO networks, this is exactly what they cost.
    signed_fee: Amount,
    /// The CPFP child whose fee is a part of the reported one.
    child: Option<Txid>,
    /// The confirmations that the policy requires.
    confirmations: u32,
    content: Digest,
}

/// A transfer that observers must verify before it can end unpaid.
struct OpenTransfer {
    fact: AttestedFact,
    content: Digest,
    /// The confirmations that no reorg is expected to undo.
    finalized_after: u64,
    /// Whether nothing but its expiry excludes a transaction.
    must_expire: bool,
    /// Whether its transactions have an account nonce.
    has_nonce: bool,
    /// The signed transactions that may exclude all payments without making one, and what each is
    /// for.
    unpaying_transactions: Vec<(Txid, Option<ReturnPurpose>)>,
    /// All attempts, including those whose signatures the server may be hiding.
    attempts: Vec<DecodedTx>,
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
        let open_transfer = self.custody.read_state(|state| {
            transfer_scratch.note(state, id);
            self.open_transfer(state, id)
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
        let Some(open_transfer) = open_transfer else {
            return Ok(Next::Wait(StateReason::new(reasons::awaiting_transfer_entry())));
        };
        let is_unpaid = scratch.confirmed_content == Some(open_transfer.content)
            || if open_transfer.must_expire {
                have_all_ended(chain, &open_transfer).await?
            } else {
                is_excluded(chain, &open_transfer, transfer_scratch).await?
            };
        if is_unpaid {
            scratch.confirmed_content = Some(open_transfer.content);
            self.agree(open_transfer.fact, open_transfer.content);
        }
        let pause = self.settings.poll().saturating_mul(POLLS_PER_LOOK);
        Ok(Next::Wait(self.wait(reasons::awaiting_transfer_outcome(), pause)))
    }

    fn open_transfer(&self, state: &State, id: TransferId) -> Option<OpenTransfer> {
        let fact = AttestedFact::unpaid(state.transfers.get(&id)?)
            .filter(|fact| self.is_awaited(state, *fact))?;
        let context = TransferContext::from_state(state, id).ok()?;
        let policy = &state.governance.in_force().ok()?.policy;
        let attempts = context.decode_all().ok()?;
        let has_nonce = matches!(context.shared().ok()?, Some(ConflictKey::Nonce(_)));
        let unpaying_transactions = context.attempts.complete.iter().filter(|(number, attempt)| {
            (excludes(has_nonce, attempt.returns, true)
                || excludes(has_nonce, attempt.returns, false))
                && attempts
                    .get(number)
                    .is_some_and(|decoded| conflicts_with_all(decoded, &attempts))
        });
        let unpaying_transactions = unpaying_transactions
            .map(|(_, attempt)| (attempt.signed.transaction.clone(), attempt.returns))
            .collect();
        Some(OpenTransfer {
            fact,
            content: fact_content(state, fact)?,
            finalized_after: policy.finalized_after(context.wallet.active_wallet.network).into(),
            must_expire: context.next_at().ok()?.is_some(),
            has_nonce,
            unpaying_transactions,
            attempts: attempts.into_values().collect(),
        })
    }

    /// Returns why the chain contradicts the payment in the log, or `None` if it doesn't or no
    /// payment is confirmed.
    async fn objection_to_payment(
        &self,
        scratch: &mut TransferScratch,
    ) -> Result<Option<Reason>, StepError> {
        let unchecked = scratch.payment.as_ref().filter(|_| !scratch.is_payment_on_chain);
        let Some(ClaimedPayment { network, confirmed, signed_fee, child, confirmations, .. }) =
            unchecked
        else {
            return Ok(None);
        };
        let Some(chain) = self.chains.get(network) else { return Ok(None) };
        let Confirmed { transaction, block, fee, .. } = confirmed;
        let objection = match chain.node().status(transaction, block.height).await? {
            TransactionStatus::Unknown | TransactionStatus::InMempool => {
                reasons::transaction_not_in_block()
            }
            TransactionStatus::InBlock(Inclusion { at, .. }) if at != *block => {
                reasons::transaction_in_other_block(at.height, at.hash)
            }
            TransactionStatus::InBlock(Inclusion { succeeded: false, .. }) => {
                reasons::transaction_failed_in_block()
            }
            TransactionStatus::InBlock(Inclusion { cost, .. })
                if cost.unwrap_or(*signed_fee) != *fee =>
            {
                let (asset, cost) = (network.native_asset(), cost.unwrap_or(*signed_fee));
                reasons::transaction_fee_differs(asset.amount(cost), asset.amount(*fee))
            }
            TransactionStatus::InBlock(inclusion)
                if inclusion.confirmations < u64::from(*confirmations) =>
            {
                reasons::block_unconfirmed(*confirmations)
            }
            TransactionStatus::InBlock(_) => match child {
                // The server could name a cheaper child, which a later one has replaced.
                Some(child)
                    if !matches!(
                        chain.node().status(child, block.height).await?,
                        TransactionStatus::InBlock(_)
                    ) =>
                {
                    reasons::cpfp_child_not_in_block(child)
                }
                Some(_) | None => {
                    scratch.is_payment_on_chain = true;
                    return Ok(None);
                }
            },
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
    let complete = &payment.attempts.complete;
    let child = payment.confirmed.cpfp.and_then(|child| complete.get(&child));
    let child_fee = child.map_or(Amount::ZERO, |child| child.authorized.fee);
    Some(ClaimedPayment {
        network,
        confirmed: payment.confirmed.clone(),
        signed_fee: complete
            .get(&payment.confirmed.attempt)?
            .authorized
            .fee
            .saturating_add(child_fee),
        child: child.map(|child| child.signed.transaction.clone()),
        confirmations: *state.governance.in_force().ok()?.policy.confirmations.get(&network)?,
        content: fact_content(state, AttestedFact::Paid(id))?,
    })
}

/// Returns whether a finalized transaction that made no payment has consumed the UTXOs, nonce or
/// receipt that all attempts need.
async fn is_excluded(
    chain: &Chain,
    transfer: &OpenTransfer,
    scratch: &mut TransferScratch,
) -> Result<bool, StepError> {
    if transfer.unpaying_transactions.is_empty() {
        return Ok(false);
    }
    // A search without an index is expensive, and finds nothing new without a new block.
    let tip = chain.tip_height().await?;
    let count = transfer.unpaying_transactions.len();
    if let Some((content, searched, tips)) = &scratch.last_look
        && (*content, *searched) == (transfer.content, count)
        && tips.contains(&tip)
    {
        return Ok(false);
    }
    let since = scratch.absent_until.unwrap_or(tip.saturating_sub(SEARCH_DEPTH));
    let mut confirmations = None;
    let mut next_look = tip.saturating_add(1);
    for (transaction, purpose) in &transfer.unpaying_transactions {
        let TransactionStatus::InBlock(block) = chain.node().status(transaction, since).await?
        else {
            continue;
        };
        // Nothing can be attested before this block is finalized, which can take thousands more.
        let finalized_at =
            block.at.height.saturating_add(transfer.finalized_after).saturating_sub(1);
        next_look = next_look.max(finalized_at);
        if excludes(transfer.has_nonce, *purpose, block.succeeded) {
            confirmations = Some(block.confirmations);
        }
    }
    scratch.last_look = Some((transfer.content, count, tip..next_look));
    if confirmations.is_none() {
        scratch.absent_until = Some(tip);
    }
    Ok(confirmations >= Some(transfer.finalized_after))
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

/// Returns whether each attempt has either failed on chain or expired unmined. Only the time of a
/// finalized block counts, because a halted chain can still include an old transaction when it
/// resumes.
async fn have_all_ended(chain: &Chain, transfer: &OpenTransfer) -> Result<bool, StepError> {
    // The time is read first, so a transaction that is unknown afterwards is in no block up to that
    // time. That holds only if the same node responds.
    let node = chain.node();
    let finalized_time = node.finalized_time().await?.unwrap_or(Timestamp::EPOCH);
    for DecodedTx { id, expires, .. } in &transfer.attempts {
        let Some(transaction) = id else { return Ok(false) };
        let has_ended = match node.status(transaction, 0).await? {
            TransactionStatus::InBlock(block) => {
                !block.succeeded && block.confirmations >= transfer.finalized_after
            }
            TransactionStatus::InMempool => false,
            TransactionStatus::Unknown => expires.is_some_and(|expires| expires < finalized_time),
        };
        if !has_ended {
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
