//! Finds an *attempt* (one of a transfer's authorized transactions) that reached the network with
//! signatures that the log lacks.
//!
//! Cosigners or malicious signers can complete and broadcast an attempt without the server. Signers
//! may also have signed it twice, for example after the log was restored from a backup. Where the
//! txid depends on the signatures, the transaction is found by what it spends.

use super::{Transfers, destination::address_at, sign::signed_attempt};
use crate::{
    lookup, reasons,
    worker::{Next, StepError},
};
use std::collections::BTreeMap;
use strongroom_chains::{Sender, SignedTx, TransferContext, check, family, planner};
use strongroom_domain::{
    Command, Reason, State, Timestamp, TransferId,
    transfer::{Abstention, AttemptAuthorized, AttemptFound, Attempts, ReturnPurpose},
};
use strongroom_rpc::{AttemptQuery, FoundTransaction};

impl Transfers {
    /// Returns the command that records an attempt's unlogged signatures, if the node has any. If the
    /// log lacks the attempt itself, returns the command that authorizes it again.
    pub(super) async fn find_unlogged(
        &self,
        id: TransferId,
        attempts: &Attempts,
    ) -> Result<Option<Command>, StepError> {
        let Some(node) = self.nodes.node(attempts.request.intent.network()) else {
            return Ok(None);
        };
        let Some(queries) = self.bus.read(|state| queries(state, id, attempts)) else {
            return Ok(None);
        };
        for (query, candidates) in queries {
            let Some(found) = node.find_attempt(&query).await? else { continue };
            let Some((attempt, signed)) = self.identify(attempts, &query, &candidates, &found)?
            else {
                if let Some((attempt, returns)) =
                    self.bus.read(|state| lost_attempt(state, id, &found))
                {
                    tracing::warn!(transfer = %id, "found an attempt that the log has lost");
                    return self.authorization(id, attempts, returns, attempt).map(Some);
                }
                // Without a txid in the query, it is simply a foreign transaction.
                if let Some(candidate) = candidates.first().filter(|_| query.id.is_some()) {
                    let reason = reasons::external_broadcast_invalid(candidate.attempt);
                    return Err(StepError::Failed(reason));
                }
                continue;
            };
            if attempts.complete.values().any(|logged| logged.signed.transaction == signed.id) {
                return Err(StepError::Unavailable(reasons::transaction_not_indexed(&signed.id)));
            }
            tracing::warn!(transfer = %id, attempt, transaction = %signed.id, "found unlogged signatures");
            let is_awaited = attempt == attempts.current.attempt && attempts.signed.is_none();
            return Ok(Some(record_found(id, attempt, is_awaited, signed)));
        }
        Ok(None)
    }

    /// Fails a transfer whose signers have all promised never to sign it (*abstained*), unless they
    /// have broadcast it anyway. Failing releases the funds, so the lookup on chain must finish
    /// first.
    pub(super) async fn fail_unless_paid(
        &self,
        id: TransferId,
        attempts: &Attempts,
        reason: Reason,
        abstentions: Vec<Abstention>,
    ) -> Result<Next, StepError> {
        if let Some(command) = self.find_unlogged(id, attempts).await? {
            return self.execute(command).await;
        }
        self.fail(id, reason, abstentions).await
    }

    /// Returns the number of the candidate that `found` validly signs, and the signed transaction. A
    /// multisig wallet's transaction that was found by its ID counts with any signatures.
    fn identify(
        &self,
        attempts: &Attempts,
        query: &AttemptQuery,
        candidates: &[AttemptAuthorized],
        found: &FoundTransaction,
    ) -> Result<Option<(u32, SignedTx)>, StepError> {
        let network = attempts.request.intent.network();
        let family = family(network)?;
        let key =
            self.bus.read(|state| lookup::key(state, attempts.current.key)?.existing().cloned())?;
        let sender = Sender { network, key: &key, from: attempts.request.sender() };
        Ok(candidates.iter().find_map(|AttemptAuthorized { attempt, unsigned, .. }| {
            let signed = match found {
                FoundTransaction::Raw(raw) => family.check_signed(sender, unsigned, raw),
                FoundTransaction::Signature(signature) => {
                    family.assemble_published(sender, unsigned, &[*signature])
                }
            };
            let bare =
                || family.without_signatures(sender, unsigned).filter(|_| query.id.is_some());
            Some((*attempt, signed.ok().or_else(bare)?))
        }))
    }
}

/// Returns `found` as the transfer's next attempt, with its purpose, if the wallet's key has signed it
/// for this transfer. That happened in entries that a rollback has since abandoned.
fn lost_attempt(
    state: &State,
    id: TransferId,
    found: &FoundTransaction,
) -> Option<(AttemptAuthorized, Option<ReturnPurpose>)> {
    let FoundTransaction::Raw(raw) = found else { return None };
    let context = TransferContext::from_state(state, id).ok()?;
    let (sender, current) = (context.wallet.sender(), &context.attempts.current);
    let unsigned = planner(sender.network).ok()?.named_attempt(raw)?;
    family(sender.network).ok()?.check_signed(sender, &unsigned, raw).ok()?;
    let attempt = current.attempt.checked_add(1)?;
    let lost = AttemptAuthorized { attempt, unsigned, ..current.clone() };
    let decoded = context.decode(&lost).ok()?;
    let returns = decoded.payments.is_empty().then_some(ReturnPurpose::Cancellation);
    Some((AttemptAuthorized { fee: decoded.cost, ..lost }, returns))
}

/// Groups the attempts whose txid the log may lack by the query that finds them. Skips those that
/// can no longer be decoded, because the log wouldn't accept their signatures.
fn queries(
    state: &State,
    id: TransferId,
    attempts: &Attempts,
) -> Option<BTreeMap<AttemptQuery, Vec<AttemptAuthorized>>> {
    let request = &attempts.request;
    let context = TransferContext::from_state(state, id).ok()?;
    let from = address_at(state, request.intent.wallet, request.sender()).ok();
    let not_before = request.approved_at.unwrap_or(Timestamp::EPOCH);
    let awaited = attempts.signed.is_none().then_some(&attempts.current);
    let superseded = attempts.superseded.values().map(|attempt| &attempt.authorized);
    let complete = attempts.complete.values().map(|attempt| &attempt.authorized);
    let mut queries: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for authorized in awaited.into_iter().chain(superseded).chain(complete) {
        let Ok(decoded) = context.decode(authorized) else { continue };
        let mut logged = attempts.complete.values().map(|attempt| &attempt.signed.transaction);
        if !logged.any(|txid| decoded.id.as_ref() == Some(txid))
            && let Some(conflict_key) = decoded.takes.into_keys().next()
        {
            let query =
                AttemptQuery { id: decoded.id, from: from.clone(), conflict_key, not_before };
            queries.entry(query).or_default().push(authorized.clone());
        }
    }
    // A compromised server may have authorized the same bytes again with a false purpose or fee,
    // under which the log wouldn't accept them.
    for candidates in queries.values_mut() {
        candidates.sort_by_cached_key(|candidate| !is_signable(&context, candidate, state.time));
    }
    Some(queries)
}

/// Returns whether signers would accept the transaction of `attempt`, as it was authorized.
fn is_signable(context: &TransferContext<'_>, attempt: &AttemptAuthorized, now: Timestamp) -> bool {
    let all = context.attempts;
    let superseded = all.superseded.get(&attempt.attempt).map(|superseded| superseded.returns);
    let signed = all.complete.get(&attempt.attempt).map(|signed| signed.returns);
    let returns = superseded.or(signed).unwrap_or(all.returns);
    let attempts = Attempts { current: attempt.clone(), returns, ..all.clone() };
    check(&TransferContext { attempts: &attempts, ..*context }, now).is_ok()
}

/// Returns the command for an attempt that was found on the chain. `is_awaited` means that it is
/// the current one, and that the log has no signatures of it.
fn record_found(transfer: TransferId, attempt: u32, is_awaited: bool, signed: SignedTx) -> Command {
    if is_awaited {
        return Command::RecordSigned { transfer, signed: signed_attempt(attempt, signed) };
    }
    let SignedTx { raw, id: transaction } = signed;
    Command::RecordFound { transfer, attempt: AttemptFound { attempt, raw, transaction } }
}
