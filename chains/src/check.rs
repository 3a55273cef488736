//! Checks that a transaction does what was approved. Signers call [`check`] before they sign, the
//! server before it asks them, and the audit tool for every signature in the log, so all three
//! apply the same rules.
//!
//! A transfer can have several attempts. So it isn't enough that each makes the approved payment: at
//! most one of them may ever take effect, and what failed ones may have cost counts towards the max
//! fee. [`check_content`] verifies what the server reports in the log afterwards.

use crate::{
    ConflictSet, DecodedTx, Payment, SignedTx, SigningPayload, TransactionError, WalletContext,
    check_ownership, family, key_address, plan::all_attempts, reserves::check_reserve,
};
use std::collections::BTreeMap;
use strongroom_domain::{
    AddressPath, Aggregate as _, Amount, Command, ErrorCode, Event, Refusal, State, Stream,
    Timestamp, TransferId,
    audit::SignableAttempt,
    max_cancellation_fee,
    reserves::ReservesEvent,
    screening::ScreeningEvent,
    transfer::{
        AttemptAuthorized, AttemptSigned, Attempts, ReturnPurpose, SignedAttempt, Transfer,
        TransferEvent, TransferRequest,
    },
    wallet::{ConflictKey, Utxo, WalletEvent},
};

/// A transfer and its wallets, as the log has them. [`check`] looks at the current attempt.
#[derive(Clone, Copy, Debug)]
pub struct TransferContext<'a> {
    pub attempts: &'a Attempts,
    /// The paying wallet.
    pub wallet: WalletContext<'a>,
    /// The wallet of ours that must receive the payment, if one must.
    pub receiver: Option<WalletContext<'a>>,
    /// The maximum fee of the current attempt if it is a cancellation.
    pub max_cancellation_fee: Amount,
}

/// The result of a successful [`check`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CheckedTx {
    /// The messages to sign, in the transaction's order.
    pub sign: Vec<SigningPayload>,
    /// What stops other attempts from taking effect too. A CPFP child counts with what its parent
    /// uses, because it can't confirm without its parent.
    pub conflict_set: ConflictSet,
}

impl<'a> TransferContext<'a> {
    pub fn from_state(state: &'a State, transfer: TransferId) -> Result<Self, Refusal> {
        let attempts = state.transfers.get(&transfer).and_then(|transfer| transfer.attempts());
        let Some(attempts) = attempts else {
            return Err(Refusal::new(ErrorCode::TransferState, "the transfer has no attempt"));
        };
        let receiver = attempts.request.own_receiver(&state.wallets);
        Ok(Self {
            attempts,
            wallet: WalletContext::from_state(state, attempts.request.intent.wallet)?
                .paying(&attempts.request),
            receiver: receiver
                .map(|wallet| WalletContext::from_state(state, wallet))
                .transpose()?,
            max_cancellation_fee: max_cancellation_fee(state, attempts),
        })
    }

    fn decode(&self, attempt: &AttemptAuthorized) -> Result<DecodedTx, Refusal> {
        let family = family(self.wallet.active_wallet.network).map_err(mismatch)?;
        family.decode(&self.wallet, &attempt.unsigned).map_err(mismatch)
    }

    /// Adds the signatures of the wallet's key to the current attempt, after verifying each.
    pub fn assemble(&self, signatures: &[[u8; 64]]) -> Result<SignedTx, TransactionError> {
        let sender = self.wallet.sender();
        family(sender.network)?.assemble(sender, &self.attempts.current.unsigned, signatures)
    }

    /// What every attempt does that may have been signed, by its number.
    pub fn decode_all(&self) -> Result<BTreeMap<u32, DecodedTx>, Refusal> {
        let attempts = all_attempts(self.attempts);
        attempts.map(|attempt| Ok((attempt.attempt, self.decode(attempt)?))).collect()
    }

    /// When no further block can contain any of the attempts any more. `None` if one never expires.
    pub(crate) fn final_expiry(&self) -> Result<Option<Timestamp>, Refusal> {
        let mut decoded = self.decode_all()?.into_values();
        let later_expiry = |latest_expiry: Timestamp, attempt: DecodedTx| {
            Some(latest_expiry.max(ConflictSet::from(attempt).final_expiry()?))
        };
        Ok(decoded.try_fold(Timestamp::EPOCH, later_expiry))
    }

    /// When another attempt can follow. `None` if it needn't wait, because it can use the same UTXOs,
    /// nonce or new account as the earlier ones.
    pub fn next_at(&self) -> Result<Option<Timestamp>, Refusal> {
        let current = self.decode(&self.attempts.current)?;
        let is_unshared = |used: &ConflictKey| matches!(used, ConflictKey::Transaction(_));
        if current.takes.keys().all(is_unshared) { self.final_expiry() } else { Ok(None) }
    }

    /// What the attempts before this number may have cost without a payment. Otherwise a server could have one
    /// after the other fail, and spend a wallet's coins on fees.
    pub fn lost_before(&self, attempt: u32) -> Result<Amount, Refusal> {
        if !self.wallet.active_wallet.network.funds().charges_each_attempt() {
            return Ok(Amount::ZERO);
        }
        let earlier = self.decode_all()?.into_iter().take_while(|(number, _)| *number < attempt);
        let mut lost = earlier.map(|(_, decoded)| decoded.lost_if_failed);
        let sum = lost.try_fold(Amount::ZERO, Amount::checked_add);
        sum.ok_or_else(|| mismatch("its attempts cost more than 2^128 base units"))
    }

    /// Something that the current attempt and all others use.
    pub fn shared(&self) -> Result<Option<ConflictKey>, Refusal> {
        Ok(self.decode(&self.attempts.current)?.takes.into_keys().next())
    }

    /// The payment that a CPFP child pays for.
    fn parent(&self, parent: u32) -> Result<&'a AttemptAuthorized, Refusal> {
        let signed = self.attempts.complete.get(&parent);
        signed.map(|signed| &signed.authorized).ok_or_else(|| {
            mismatch(format!("it pays for attempt {parent} (CPFP), which is not signed"))
        })
    }

    /// Checks that a transaction makes the approved payment and no other.
    fn check_payment(
        &self,
        decoded: &DecodedTx,
        attempt: &AttemptAuthorized,
    ) -> Result<(), Refusal> {
        let request = &self.attempts.request;
        // An internal transfer that joins UTXOs of its wallet has only change. `decode` has checked that it goes to the
        // wallet's change address, so nobody is paid.
        if request.is_consolidation() && decoded.payments.is_empty() {
            return Ok(());
        }
        if request.is_batch() {
            return check_withdrawals(request, &decoded.payments);
        }
        let intent = &request.intent;
        let to = intent.destination.clone();
        let amount = intent.amount_after_fee(attempt.fee)?;
        let approved = Payment { asset: intent.asset, to: to.clone(), amount };
        let mut expected = vec![approved.clone()];
        if request.is_automatic() {
            // Tokens move along with the native asset of their UTXOs, so the destination gets them too.
            let tokens = self.wallet.active_wallet.funds.reserved_tokens(intent.transfer);
            let payment = |(asset, amount)| Payment { asset, to: to.clone(), amount };
            expected.extend(tokens.into_iter().map(payment));
        }
        if decoded.payments == expected {
            return Ok(());
        }
        let payments: Vec<String> = decoded.payments.iter().map(Payment::to_string).collect();
        let paid = if payments.is_empty() { "nothing".to_owned() } else { payments.join(" and ") };
        Err(mismatch(format!("it pays {paid}; {approved} was approved")))
    }

    /// Checks that at most one attempt of the transfer can ever confirm.
    ///
    /// Ignores attempts without complete signatures if transactions never expire: honest signers
    /// sign only those that spend exactly the reserved funds, and a transfer's reservation never
    /// changes. Where time must exclude them, the server could hide the signatures of one.
    fn check_exclusive(&self, conflict_set: &ConflictSet, now: Timestamp) -> Result<(), Refusal> {
        let current = &self.attempts.current;
        let signed = self.attempts.complete.values();
        let signed = signed.map(|attempt| (&attempt.authorized, attempt.returns));
        let superseded =
            self.attempts.superseded.values().filter(|_| conflict_set.expires.is_some());
        let superseded = superseded.map(|attempt| (&attempt.authorized, attempt.returns));
        for (other, returns) in signed.chain(superseded) {
            if other.unsigned == current.unsigned {
                continue;
            }
            let root = match returns {
                Some(ReturnPurpose::Cpfp { parent }) => self.parent(parent)?,
                Some(ReturnPurpose::Cancellation) | None => other,
            };
            let other_conflict_set = ConflictSet::from(self.decode(root)?);
            conflict_set.check_excludes(other.attempt, &other_conflict_set, now)?;
        }
        Ok(())
    }
}

/// Checks that these are the payments of a batch's members, in any order. Two members with the same address and amount
/// need two outputs.
fn check_withdrawals(batch: &TransferRequest, payments: &[Payment]) -> Result<(), Refusal> {
    let asset = batch.intent.asset;
    let mut approved: Vec<_> = batch
        .withdrawals()
        .iter()
        .map(|withdrawal| (asset, &withdrawal.destination, withdrawal.amount))
        .collect();
    let mut paid: Vec<_> =
        payments.iter().map(|paid| (paid.asset, &paid.to, paid.amount)).collect();
    approved.sort_unstable();
    paid.sort_unstable();
    if paid == approved {
        return Ok(());
    }
    Err(mismatch(format!(
        "its {} payments are not exactly the {} that were approved for the batch",
        paid.len(),
        approved.len()
    )))
}

/// Refuses a batch's cancellation without change. Its members must spend that change next (decision 0008). Otherwise a
/// hidden attempt could pay one of them, and the others' max fees would cover the loss.
fn check_leaves_change(
    attempts: &Attempts,
    takes: &BTreeMap<ConflictKey, Amount>,
    cost: Amount,
) -> Result<(), Refusal> {
    let cancels = attempts.returns == Some(ReturnPurpose::Cancellation);
    let inputs = takes.values().copied().try_fold(Amount::ZERO, Amount::checked_add);
    let has_change = inputs.is_some_and(|inputs| inputs > cost);
    if cancels && attempts.request.is_batch() && !has_change {
        return Err(mismatch("the cancellation of a batch must have change"));
    }
    Ok(())
}

impl<'a> From<&SignableAttempt<'a>> for TransferContext<'a> {
    fn from(authorized: &SignableAttempt<'a>) -> Self {
        let attempts = authorized.attempts();
        let tokens = authorized.tokens();
        let from = AddressPath::OMNIBUS;
        let context = |(active_wallet, key)| WalletContext {
            active_wallet,
            key,
            tokens,
            from,
            transfer: None,
            intent: None,
        };
        Self {
            attempts,
            wallet: context((authorized.active_wallet(), authorized.key()))
                .paying(&attempts.request),
            receiver: authorized.receiver().map(context),
            max_cancellation_fee: authorized.max_cancellation_fee(),
        }
    }
}

/// Checks that the current attempt does exactly what was approved. `now` is the reader's own clock.
pub fn check(context: &TransferContext<'_>, now: Timestamp) -> Result<CheckedTx, Refusal> {
    let attempts = context.attempts;
    let wallet = context.wallet.active_wallet;
    let intent = &attempts.request.intent;
    let attempt = &attempts.current;
    if wallet.network != intent.network() {
        return Err(mismatch("the wallet is on another network"));
    }
    let decoded = context.decode(attempt)?;
    // Some chains add costs that no field of the transaction limits. The log's fee includes a
    // reserve for them.
    let has_room = !intent.network().caps_costs() && decoded.cost < attempt.fee;
    if decoded.cost != attempt.fee && !has_room {
        return Err(mismatch(format!(
            "it can cost {}, but the log has a fee of {}",
            decoded.cost, attempt.fee
        )));
    }
    // Checks who is paid. Only a payment, and no cancellation or CPFP child, pays somebody.
    match (attempts.returns, context.receiver) {
        (None, Some(receiver)) if receiver.path_of(&intent.destination).is_none() => {
            let reason =
                "the destination is not an address of the wallet that must receive the payment";
            return Err(Refusal::new(ErrorCode::SignerAddress, reason));
        }
        (None, _) => context.check_payment(&decoded, attempt)?,
        (Some(_), _) if decoded.payments.is_empty() => {}
        (Some(_), _) => {
            return Err(mismatch("it pays somebody, but must return everything to the wallet"));
        }
    }
    // Finds the maximum cost, its max fee, and the funds that the transaction uses. A CPFP child counts
    // with its parent, because it can't confirm alone.
    let (cost, max_fee, takes) = match attempts.returns {
        Some(ReturnPurpose::Cpfp { parent }) => {
            let parent_attempt = context.parent(parent)?;
            let parent_payment = context.decode(parent_attempt)?;
            context.check_payment(&parent_payment, parent_attempt)?;
            if decoded.takes != parent_payment.change {
                return Err(mismatch(
                    "a CPFP child must spend its parent's change and nothing else",
                ));
            }
            let cost = attempt.fee.checked_add(parent_payment.cost);
            (cost, intent.max_fee, parent_payment.takes)
        }
        Some(ReturnPurpose::Cancellation) => {
            (Some(attempt.fee), context.max_cancellation_fee, without_cost(decoded.takes))
        }
        None => (Some(attempt.fee), intent.max_fee, decoded.takes),
    };
    // The max fee is for all attempts together, so it also covers what failed ones have cost.
    let lost = context.lost_before(attempt.attempt)?;
    let total_cost = cost.and_then(|cost| cost.checked_add(lost));
    if total_cost.is_none_or(|cost| cost > max_fee) {
        let cost = total_cost.unwrap_or(attempt.fee);
        return Err(mismatch(format!(
            "the transfer can cost {cost}, above the max fee of {max_fee}"
        )));
    }
    check_leaves_change(attempts, &takes, total_cost.unwrap_or_default())?;
    // Other funds may be reserved for other transfers.
    if !wallet.funds.has_reserved(intent.transfer, &takes) {
        return Err(mismatch("it spends other funds than those reserved for this transfer"));
    }
    // At most one attempt may take effect, or the payee would be paid twice.
    let conflict_set = ConflictSet { uses: takes.into_keys().collect(), expires: decoded.expires };
    conflict_set.check_expiry(now)?;
    context.check_exclusive(&conflict_set, now)?;
    Ok(CheckedTx { sign: decoded.sign, conflict_set })
}

/// Checks the addresses, transactions and signatures in an entry, which the rules in `domain` can't read. `state` is
/// the state before the entry, so that the server can refuse one without having to undo it.
///
/// A wallet's address must be one that its key gives, otherwise a payment to a stranger could count as a client's
/// deposit. A signed transaction must be what its attempt is for. Also checks how a transfer ends, proofs that clients
/// control addresses, and a wallet's signature in a proof of reserves.
pub fn check_content(
    state: &State,
    command: &Command,
    events: &[(Stream, Event)],
    time: Timestamp,
) -> Result<(), Refusal> {
    check_end(state, command, time)?;
    events.iter().try_for_each(|(stream, event)| check_event(state, *stream, event, time))
}

fn check_event(
    state: &State,
    stream: Stream,
    event: &Event,
    time: Timestamp,
) -> Result<(), Refusal> {
    if let (Stream::Wallet(id), Event::Wallet(WalletEvent::AddressDerived(derived))) =
        (stream, event)
    {
        let WalletContext { active_wallet, key, .. } = WalletContext::from_state(state, id)?;
        // A signer that was built without this family must say so, and not blame the address.
        family(active_wallet.network).map_err(mismatch)?;
        let expected = key_address(key, active_wallet.network, derived.path);
        if expected.is_ok_and(|expected| expected == derived.address) {
            return Ok(());
        }
        let reason =
            format!("the wallet's key doesn't give {} at {}", derived.address, derived.path);
        return Err(Refusal::new(ErrorCode::SignerAddress, reason));
    }
    if let Event::Screening(ScreeningEvent::ScreeningResult(result)) = event {
        return check_ownership(result);
    }
    if let Event::Reserves(ReservesEvent::Proven(proven)) = event {
        return check_reserve(state, proven);
    }
    let (Stream::Transfer(id), Event::Transfer(event)) = (stream, event) else { return Ok(()) };
    let attempt = if let TransferEvent::AttemptSigned(signed) = event {
        signed.attempt
    } else if let TransferEvent::AttemptFound(discovered) = event {
        discovered.attempt
    } else {
        return Ok(());
    };
    // A member's event is a copy of its batch's, which is in the same entry and has the transaction.
    if state.transfers.get(&id).and_then(Transfer::batch).is_some() {
        return Ok(());
    }
    let mut signed = state.transfers.get(&id).cloned().unwrap_or_default();
    signed.evolve(event, time).map_err(mismatch)?;
    let Some(attempts) = signed.attempts() else { return signed.not_now() };
    let context = TransferContext { attempts, ..TransferContext::from_state(state, id)? };
    check_attempt(&context, attempt, time).map_err(|refusal| {
        let reason = format!("the signed transaction of attempt {attempt}: {}", refusal.reason);
        Refusal::new(refusal.code, reason)
    })
}

/// Checks a command that ends a transfer: its transactions have expired, or one of them is final. Then the
/// command's change must be what that transaction returns to the wallet, an internal transfer must arrive where the
/// command says, and on networks where payees give a proof of the payment, there must be one.
fn check_end(state: &State, command: &Command, time: Timestamp) -> Result<(), Refusal> {
    if let Command::ExpireAttempts { transfer, .. } = command {
        check_attempts_expired(&TransferContext::from_state(state, *transfer)?, time)
    } else if let Command::ConfirmCancellation { transfer, canceled_on_chain, change } = command {
        check_change(
            &TransferContext::from_state(state, *transfer)?,
            canceled_on_chain.attempt,
            change,
        )
    } else if let Command::ConfirmTransfer { transfer, confirmed, change } = command {
        let context = TransferContext::from_state(state, *transfer)?;
        if let Some(payment) = context.attempts.complete.get(&confirmed.attempt) {
            let family = family(context.wallet.active_wallet.network).map_err(mismatch)?;
            family.check_proof(&payment.authorized.unsigned, &confirmed.block).map_err(mismatch)?;
            check_arrival(&context, &payment.signed, confirmed.vout)?;
        }
        check_change(&context, confirmed.cpfp.unwrap_or(confirmed.attempt), change)
    } else {
        Ok(())
    }
}

/// Checks that this attempt's transaction returns exactly these UTXOs to the wallet. Otherwise a server could invent
/// some, and signers would count them as reserves. Or it could leave some out, and signers would never spend them.
fn check_change(
    context: &TransferContext<'_>,
    attempt: u32,
    change: &[Utxo],
) -> Result<(), Refusal> {
    let returned = match context.attempts.complete.get(&attempt) {
        Some(SignedAttempt { signed, .. }) => {
            let family = family(context.wallet.active_wallet.network).map_err(mismatch)?;
            family.change(&context.wallet, &signed.raw).map_err(mismatch)?
        }
        None => Vec::new(),
    };
    if returned == change {
        return Ok(());
    }
    Err(mismatch(format!("attempt {attempt} does not return these UTXOs to the wallet")))
}

/// Checks that an internal transfer pays the receiving wallet in this output. Otherwise signers would count an output
/// that isn't there, or another wallet's, and nobody could spend what really arrived.
fn check_arrival(
    context: &TransferContext<'_>,
    signed: &AttemptSigned,
    vout: u32,
) -> Result<(), Refusal> {
    let request = &context.attempts.request;
    let has_outputs = request.intent.network().funds().has_utxos();
    let adds_output = has_outputs && request.internal.is_some() && !request.is_consolidation();
    let Some(receiver) = context.receiver.filter(|_| adds_output) else { return Ok(()) };
    let family = family(receiver.active_wallet.network).map_err(mismatch)?;
    let arrived = family.change(&receiver, &signed.raw).map_err(mismatch)?;
    if arrived.iter().any(|utxo| utxo.outpoint.vout == vout) {
        return Ok(());
    }
    Err(mismatch(format!("output {vout} does not pay the wallet that gets the internal transfer")))
}

fn check_attempts_expired(context: &TransferContext<'_>, time: Timestamp) -> Result<(), Refusal> {
    match context.final_expiry()? {
        Some(final_expiry) if time >= final_expiry => Ok(()),
        Some(final_expiry) => {
            let reason =
                format!("a block can contain one of its transactions until {final_expiry}");
            Err(Refusal::new(ErrorCode::TimeLock, reason))
        }
        None => Err(mismatch("one of its transactions never expires")),
    }
}

fn check_attempt(
    context: &TransferContext<'_>,
    attempt: u32,
    time: Timestamp,
) -> Result<(), Refusal> {
    let Some(SignedAttempt { returns, authorized, signed, .. }) =
        context.attempts.complete.get(&attempt)
    else {
        return Err(mismatch("the log does not have it"));
    };
    // Puts this attempt in place of the current one, which `check` looks at.
    let mut attempts = context.attempts.clone();
    (attempts.current, attempts.returns) = (authorized.clone(), *returns);
    // The policy may have lowered the max fee after the attempt was authorized, so none applies here.
    let max_cancellation_fee = Amount::new(u128::MAX);
    check(&TransferContext { attempts: &attempts, max_cancellation_fee, ..*context }, time)?;
    let sender = context.wallet.sender();
    let verified = family(sender.network)
        .and_then(|family| family.check_signed(sender, &authorized.unsigned, &signed.raw))
        .map_err(mismatch)?;
    if verified.id != signed.transaction {
        let reason = format!("its id is {}, but the log has {}", verified.id, signed.transaction);
        return Err(mismatch(reason));
    }
    Ok(())
}

/// Sets the amounts to zero on networks with accounts. There, a cancellation takes only its fee from
/// the wallet, and the funds reserved for the payment needn't cover that.
fn without_cost(takes: BTreeMap<ConflictKey, Amount>) -> BTreeMap<ConflictKey, Amount> {
    let without_amount = |(used, amount)| match used {
        ConflictKey::Nonce(_) | ConflictKey::Receipt(_) | ConflictKey::Transaction(_) => {
            (used, Amount::ZERO)
        }
        ConflictKey::Output(_) => (used, amount),
    };
    takes.into_iter().map(without_amount).collect()
}

fn mismatch(reason: impl std::fmt::Display) -> Refusal {
    Refusal::new(ErrorCode::SignerIntentMismatch, reason.to_string())
}

#[cfg(test)]
pub(crate) mod tests;
