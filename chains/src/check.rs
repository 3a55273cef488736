//! Verifies that a transaction does exactly what was approved.
//!
//! Signers call [`check`] before signing, the server calls it before requesting signatures, and the
//! audit tool calls it for every signature in the event log, so all three apply the same rules.
//! [`check_content`] verifies the chain data that the server records in the log afterwards.
//!
//! A transfer can have several *attempts*, or candidate transactions: the payment, fee bumps, CPFP
//! children and cancellations. It is not enough for each to be valid on its own. The attempts must
//! be mutually exclusive, and fees lost to failed ones count toward the max fee. A *batch* is a
//! transfer that pays several withdrawals, its *members*, in one transaction.
//!
//! A *conflict key* is something that only one transaction can use up: a UTXO, a nonce, or on
//! Solana a *receipt*, an account that is unique to the transfer. A decoded transaction's `takes`
//! maps its conflict keys to the amounts that it spends. An attempt's `returns` is set if it pays
//! no recipient and returns the funds to the wallet: a cancellation or a CPFP child.

use crate::{
    ChainFamily, ConflictSet, DecodedTx, Payment, SignedTx, SigningPayload, TransactionError,
    WalletContext, burn::check_destination, check_ownership, family, key_address,
    multisig::verify_logged_partial, plan::all_attempts, proof_of_possession,
    reserves::check_reserve,
};
use std::collections::BTreeMap;
use strongroom_domain::{
    AddressPath, Aggregate as _, Amount, Branch, Command, ErrorCode, Event, Intent, Reason,
    Refusal, State, Stream, Timestamp, TransferId,
    audit::SignableAttempt,
    fan_out_amounts,
    key::KeyScheme,
    reasons,
    reserves::ReservesEvent,
    screening::ScreeningEvent,
    transfer::{
        AttemptAuthorized, AttemptSigned, Attempts, PartiallySigned, Requested, ReturnPurpose,
        SignedAttempt, Transfer, TransferEvent, TransferKind, TransferRequest,
    },
    wallet::{ActiveWallet, ConflictKey, Funds, Utxo, WalletEvent},
};

/// A transfer and its wallets, as recorded in the event log. [`check`] examines the current
/// attempt.
#[derive(Clone, Copy, Debug)]
pub struct TransferContext<'a> {
    /// The transfer's request and all of its attempts.
    pub attempts: &'a Attempts,
    /// The paying wallet.
    pub wallet: WalletContext<'a>,
    /// The receiving wallet, if the payment must go to one of our own.
    pub receiver: Option<WalletContext<'a>>,
}

/// The result of a successful [`check`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CheckedTx {
    /// The messages to sign, in the transaction's order.
    pub sign: Vec<SigningPayload>,
    /// What makes this attempt mutually exclusive with the others. A CPFP child takes its parent's
    /// conflict keys, because it can't confirm without the parent.
    ///
    /// If the wallet allows only one transaction per transfer, this has no expiry. A signer that has
    /// journaled it then refuses any other, whatever its clock shows.
    pub conflict_set: ConflictSet,
}

impl<'a> TransferContext<'a> {
    /// Looks up `transfer` and its wallets.
    ///
    /// # Errors
    ///
    /// Fails if the transfer has no attempt, or if one of its wallets or their keys is missing.
    pub fn from_state(state: &'a State, transfer: TransferId) -> Result<Self, Refusal> {
        let attempts = state.transfers.get(&transfer).and_then(|transfer| transfer.attempts());
        let Some(attempts) = attempts else {
            return Err(Refusal::new(ErrorCode::TransferState, reasons::transaction_not_planned()));
        };
        Self::from_attempts(state, attempts)
    }

    /// Like [`Self::from_state`], for attempts that `state` doesn't have yet.
    fn from_attempts(state: &'a State, attempts: &'a Attempts) -> Result<Self, Refusal> {
        let receiver = attempts.request.own_receiver(&state.wallets);
        Ok(Self {
            attempts,
            wallet: WalletContext::from_state(state, attempts.request.intent.wallet)?
                .paying(&attempts.request),
            receiver: receiver
                .map(|wallet| WalletContext::from_state(state, wallet))
                .transpose()?,
        })
    }

    /// Decodes one of the transfer's attempts.
    pub fn decode(&self, attempt: &AttemptAuthorized) -> Result<DecodedTx, Refusal> {
        let family = family(self.wallet.active_wallet.network).map_err(invalid)?;
        family.decode(&self.wallet, &attempt.unsigned).map_err(invalid)
    }

    /// Verifies the wallet key's signatures and attaches them to the current attempt.
    pub fn assemble(&self, signatures: &[[u8; 64]]) -> Result<SignedTx, TransactionError> {
        let sender = self.wallet.sender();
        family(sender.network)?.assemble(sender, &self.attempts.current.unsigned, signatures)
    }

    /// Decodes every attempt that may have been signed, keyed by attempt number.
    pub fn decode_all(&self) -> Result<BTreeMap<u32, DecodedTx>, Refusal> {
        let attempts = all_attempts(self.attempts);
        attempts.map(|attempt| Ok((attempt.attempt, self.decode(attempt)?))).collect()
    }

    /// Returns the time after which none of the attempts can confirm, or `None` if one never
    /// expires.
    pub(crate) fn final_expiry(&self) -> Result<Option<Timestamp>, Refusal> {
        let mut decoded = self.decode_all()?.into_values();
        let later_expiry = |latest_expiry: Timestamp, attempt: DecodedTx| {
            Some(latest_expiry.max(ConflictSet::from(attempt).final_expiry()?))
        };
        Ok(decoded.try_fold(Timestamp::EPOCH, later_expiry))
    }

    /// Returns the earliest time at which another attempt can be made. `None` means that there is
    /// no need to wait, because it can reuse the UTXOs, nonce or receipt of the earlier ones.
    pub fn next_at(&self) -> Result<Option<Timestamp>, Refusal> {
        // Without decoding, so that a compromised server's unreadable attempt can be replaced.
        if !self.wallet.active_wallet.network.funds().counts_unsigned_attempts() {
            return Ok(None);
        }
        let current = self.decode(&self.attempts.current)?;
        let is_unshared = |used: &ConflictKey| matches!(used, ConflictKey::Transaction(_));
        if current.takes.keys().all(is_unshared) { self.final_expiry() } else { Ok(None) }
    }

    /// Returns the attempts on which to base a replacement. If signers would refuse the current one,
    /// the newest that they wouldn't takes its place: a compromised server may have left behind any
    /// bytes, nonce or gas price.
    ///
    /// # Errors
    ///
    /// Returns why they would refuse the current attempt, if they would refuse all.
    pub fn replaceable(&self, now: Timestamp) -> Result<Attempts, Refusal> {
        let all = self.attempts;
        let funds = self.wallet.active_wallet.network.funds();
        if all.signed.is_some() || funds.counts_unsigned_attempts() {
            return Ok(all.clone());
        }
        let Err(refusal) = check(self, now) else { return Ok(all.clone()) };
        let signed = all.complete.iter().map(|(n, it)| (n, (&it.authorized, it.returns)));
        let superseded = all.superseded.iter().map(|(n, it)| (n, (&it.authorized, it.returns)));
        let earlier: BTreeMap<_, _> = superseded.chain(signed).collect();
        let mut attempts = all.clone();
        for (number, (authorized, returns)) in earlier.into_iter().rev() {
            (attempts.current, attempts.returns) = (authorized.clone(), returns);
            let context = TransferContext { attempts: &attempts, ..*self };
            if all.complete.contains_key(number) || check(&context, now).is_ok() {
                return Ok(attempts);
            }
        }
        Err(refusal)
    }

    /// Returns whether the log has the current attempt as signed, but
    /// [without all its signatures](crate::ChainFamily::lacks_signatures).
    pub fn lacks_signatures(&self) -> bool {
        let Attempts { signed: Some(signed), current, .. } = self.attempts else { return false };
        let sender = self.wallet.sender();
        family(sender.network)
            .is_ok_and(|family| family.lacks_signatures(sender, &current.unsigned, &signed.raw))
    }

    /// Returns the most that the attempts before `attempt` may have cost by failing on chain.
    ///
    /// This counts toward the max fee. Otherwise a compromised server could drain a wallet through
    /// the fees of one failed attempt after another.
    pub fn fees_lost_before(&self, attempt: u32) -> Result<Amount, Refusal> {
        if !self.wallet.active_wallet.network.funds().charges_each_attempt() {
            return Ok(Amount::ZERO);
        }
        let earlier = self.decode_all()?.into_iter().take_while(|(number, _)| *number < attempt);
        let mut lost = earlier.map(|(_, decoded)| decoded.lost_if_failed);
        let sum = lost.try_fold(Amount::ZERO, Amount::checked_add);
        sum.ok_or_else(|| mismatch(reasons::amount_overflow()))
    }

    /// Decodes the current attempt, and checks that the log states its cost.
    fn decode_current(&self) -> Result<DecodedTx, Refusal> {
        let (attempt, network) = (&self.attempts.current, self.wallet.active_wallet.network);
        let decoded = self.decode(attempt)?;
        // Some chains charge costs that no transaction field caps. On those, the recorded fee includes
        // a reserve and may exceed the decoded cost.
        let has_room = !network.caps_costs() && decoded.cost < attempt.fee;
        if decoded.cost == attempt.fee || has_room {
            return Ok(decoded);
        }
        let [cost, fee] = [decoded.cost, attempt.fee].map(|fee| network.native_asset().amount(fee));
        Err(mismatch(reasons::transaction_fee_mismatch(cost, fee)))
    }

    /// Adds what earlier attempts may have lost to the current one's `cost`, and checks the sum
    /// against the fee limit.
    fn total_cost(&self, cost: Amount) -> Result<Amount, Refusal> {
        let max_fee = self.attempts.request.fee_limit();
        let total = cost.checked_add(self.fees_lost_before(self.attempts.current.attempt)?);
        total.filter(|total| *total <= max_fee).ok_or_else(|| {
            let native = |amount| self.wallet.active_wallet.network.native_asset().amount(amount);
            let cost = native(total.unwrap_or(cost));
            mismatch(reasons::transaction_above_max_fee(cost, native(max_fee)))
        })
    }

    /// Checks that the current attempt leaves a way to end the transfer, even if it is never signed.
    ///
    /// This matters where [unsigned attempts count](strongroom_domain::FundsModel::counts_unsigned_attempts).
    /// One that is unreadable, costs more than the fee limit or never expires would lock the funds forever.
    fn check_bounded(&self, now: Timestamp) -> Result<(), Refusal> {
        let decoded = self.decode_current()?;
        // It must keep decoding, and only a token that has an account can never be redefined.
        let asset = self.attempts.request.intent.asset;
        if let Some(other) = decoded.payments.iter().find(|payment| payment.asset != asset) {
            return Err(mismatch(reasons::transaction_asset_mismatch(other.asset, asset)));
        }
        self.total_cost(self.attempts.current.fee)?;
        ConflictSet::from(decoded).check_expiry(now)
    }

    /// Returns the ancestors of a CPFP child of `parent`: the payment, and the children in between.
    fn ancestors(
        &self,
        parent: u32,
    ) -> Result<(&'a AttemptAuthorized, impl Iterator<Item = &'a AttemptAuthorized>), Refusal> {
        let package = self.attempts.package(parent).into_iter().flatten();
        let mut package = package.map(|signed| &signed.authorized);
        let unsigned = || mismatch(reasons::transaction_parent_unsigned(parent));
        Ok((package.next().ok_or_else(unsigned)?, package))
    }

    /// Checks the package that ends in the current attempt, a CPFP child of `parent`. Returns its
    /// total fee, and the funds that its payment spends.
    fn check_package(
        &self,
        parent: u32,
    ) -> Result<(Amount, BTreeMap<ConflictKey, Amount>), Refusal> {
        let (payment, children) = self.ancestors(parent)?;
        let decoded = self.decode(payment)?;
        self.check_payment(&decoded, payment)?;
        let DecodedTx { mut cost, mut change, takes, .. } = decoded;
        for child in children.chain([&self.attempts.current]) {
            let child = self.decode(child)?;
            if child.takes != change {
                return Err(mismatch(reasons::transaction_cpfp_inputs_mismatch()));
            }
            if !child.payments.is_empty() {
                return Err(mismatch(reasons::transaction_must_return_funds()));
            }
            let sum = cost.checked_add(child.cost);
            cost = sum.ok_or_else(|| mismatch(reasons::amount_overflow()))?;
            change = child.change;
        }
        Ok((cost, takes))
    }

    /// Checks that a transaction makes the approved payment and no other.
    fn check_payment(
        &self,
        decoded: &DecodedTx,
        attempt: &AttemptAuthorized,
    ) -> Result<(), Refusal> {
        let request = &self.attempts.request;
        // A consolidation or fan-out has only change outputs, and `decode` has already verified
        // that they go to the wallet's change address.
        if request.is_all_change() && decoded.payments.is_empty() {
            return Ok(());
        }
        let intent = &request.intent;
        let tokens = match request.kind {
            TransferKind::Batch(_) => return check_withdrawals(request, &decoded.payments),
            // Tokens travel with the UTXOs that hold them, so the destination receives them too.
            TransferKind::Automatic(..) => {
                self.wallet.active_wallet.funds.reserved_tokens(intent.transfer)
            }
            TransferKind::Withdrawal(_)
            | TransferKind::ContractCall(_)
            | TransferKind::Refill { .. } => BTreeMap::new(),
        };
        let to = intent.destination.clone();
        let amount = intent.amount_after_fee(attempt.fee)?;
        let payment = |(asset, amount)| Payment { asset, to: to.clone(), amount };
        let expected: Vec<_> =
            [(intent.asset, amount)].into_iter().chain(tokens).map(payment).collect();
        if decoded.payments == expected {
            return Ok(());
        }
        Err(mismatch(first_difference(&decoded.payments, &expected)))
    }

    /// Checks that at most one attempt of the transfer can ever confirm.
    ///
    /// With UTXOs or nonces, attempts without complete signatures are ignored: honest signers only
    /// sign attempts that spend exactly the reserved funds, and a transfer's reservation never
    /// changes. Elsewhere those attempts count too, because the server could be withholding their
    /// signatures.
    fn check_exclusive(&self, conflict_set: &ConflictSet, now: Timestamp) -> Result<(), Refusal> {
        let current = &self.attempts.current;
        let signed = self.attempts.complete.values();
        let signed = signed.map(|attempt| (&attempt.authorized, attempt.returns));
        let funds = self.wallet.active_wallet.network.funds();
        let superseded =
            self.attempts.superseded.values().filter(|_| funds.counts_unsigned_attempts());
        let superseded = superseded.map(|attempt| (&attempt.authorized, attempt.returns));
        for (other, returns) in signed.chain(superseded) {
            if other.unsigned == current.unsigned {
                continue;
            }
            let root = match returns {
                Some(ReturnPurpose::Cpfp { parent }) => self.ancestors(parent)?.0,
                Some(ReturnPurpose::Cancellation) | None => other,
            };
            let other_conflict_set = ConflictSet::from(self.decode(root)?);
            conflict_set.check_excludes(other.attempt, &other_conflict_set, now)?;
        }
        Ok(())
    }
}

/// Checks that `payments` match the batch's members one to one, in any order. Two members with the
/// same address and amount need two outputs.
fn check_withdrawals(batch: &TransferRequest, payments: &[Payment]) -> Result<(), Refusal> {
    let asset = batch.intent.asset;
    let mut approved: Vec<_> = batch
        .withdrawals()
        .iter()
        .map(|withdrawal| Payment {
            asset,
            to: withdrawal.destination.clone(),
            amount: withdrawal.amount,
        })
        .collect();
    let mut paid = payments.to_vec();
    approved.sort_unstable();
    paid.sort_unstable();
    if paid == approved {
        return Ok(());
    }
    Err(mismatch(first_difference(&paid, &approved)))
}

/// Explains why two lists of payments are unequal. Their order may differ, so it compares the first
/// payment of each that the other lacks.
fn first_difference(paid: &[Payment], approved: &[Payment]) -> Reason {
    let mut missing: Vec<&Payment> = approved.iter().collect();
    let mut extra = None;
    for payment in paid {
        if let Some(index) = missing.iter().position(|approved| *approved == payment) {
            missing.remove(index);
        } else {
            extra.get_or_insert(payment);
        }
    }
    let amount = |payment: &Payment| payment.asset.amount(payment.amount);
    match (extra, missing.first()) {
        (Some(actual), Some(approved)) if actual.to != approved.to => {
            reasons::transaction_destination_mismatch(&actual.to, &approved.to)
        }
        (Some(actual), Some(approved)) if actual.asset != approved.asset => {
            reasons::transaction_asset_mismatch(actual.asset, approved.asset)
        }
        (Some(actual), Some(approved)) => {
            reasons::transaction_amount_mismatch(amount(actual), amount(approved))
        }
        (Some(extra), None) => reasons::transaction_unapproved_recipient(amount(extra), &extra.to),
        (None, Some(_)) => {
            reasons::transaction_recipient_count_mismatch(paid.len(), approved.len())
        }
        (None, None) => {
            reasons::transaction_invalid().with_diagnostic("its outputs are out of order")
        }
    }
}

/// Explains why `takes` is not what the wallet has reserved for the transfer.
fn not_reserved(
    funds: &Funds,
    transfer: TransferId,
    takes: &BTreeMap<ConflictKey, Amount>,
) -> Reason {
    match takes.keys().next() {
        Some(ConflictKey::Output(_)) => reasons::transaction_inputs_mismatch(),
        // With a zero amount, only the nonce can be wrong.
        Some(ConflictKey::Nonce(nonce))
            if !funds.has_reserved(transfer, &without_cost(takes.clone())) =>
        {
            reasons::transaction_nonce_not_reserved(*nonce)
        }
        Some(_) | None => reasons::transaction_funds_not_reserved(),
    }
}

/// Checks that a fan-out splits its UTXO evenly, and that no other transaction splits its change.
/// Otherwise a compromised server could grind a wallet into UTXOs that aren't worth spending.
fn check_change_outputs(attempts: &Attempts, decoded: &DecodedTx) -> Result<(), Refusal> {
    let mut amounts = decoded.change_amounts.clone();
    if !attempts.request.is_fan_out() || attempts.returns.is_some() {
        if amounts.len() > 1 {
            return Err(mismatch(reasons::transaction_change_split(amounts.len())));
        }
        return Ok(());
    }
    let intent = &attempts.request.intent;
    let expected @ [share, ..] = fan_out_amounts(intent.amount_after_fee(decoded.cost)?);
    let dust =
        family(intent.network()).map_err(invalid)?.min_payment(intent.asset, &intent.destination);
    amounts.sort_unstable();
    if amounts == expected && dust.is_ok_and(|dust| share >= dust) {
        return Ok(());
    }
    Err(mismatch(reasons::transaction_fan_out_mismatch(expected.len())))
}

/// Rejects a cancellation that returns only dust. Nodes don't relay it, and no replacement could pay
/// the higher fee that they require. Networks with tokens require none.
fn check_not_dust(context: &TransferContext<'_>, decoded: &DecodedTx) -> Result<(), Refusal> {
    let ActiveWallet { network, addresses, .. } = context.wallet.active_wallet;
    if context.attempts.returns != Some(ReturnPurpose::Cancellation) || network.has_tokens() {
        return Ok(());
    }
    let (family, asset) = (family(*network).map_err(invalid)?, network.native_asset());
    let dust = addresses.change().filter_map(|to| family.min_payment(asset, to).ok()).min();
    if decoded.change_amounts.iter().any(|amount| Some(*amount) < dust) {
        return Err(mismatch(reasons::transaction_change_is_dust()));
    }
    Ok(())
}

/// Rejects a batch cancellation that has no change output, because the members' next withdrawals
/// must spend that change (decision 0008). Otherwise a withheld attempt could still pay a member,
/// and the other members' max fees would cover the loss.
fn check_leaves_change(
    attempts: &Attempts,
    takes: &BTreeMap<ConflictKey, Amount>,
    cost: Amount,
) -> Result<(), Refusal> {
    let cancels = attempts.returns == Some(ReturnPurpose::Cancellation);
    let inputs = takes.values().copied().try_fold(Amount::ZERO, Amount::checked_add);
    let has_change = inputs.is_some_and(|inputs| inputs > cost);
    if cancels && attempts.request.is_batch() && !has_change {
        return Err(mismatch(reasons::transaction_change_required()));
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
            position: None,
            intent: None,
            submits: None,
        };
        Self {
            attempts,
            wallet: context((authorized.active_wallet(), authorized.key()))
                .paying(&attempts.request),
            receiver: authorized.receiver().map(context),
        }
    }
}

/// Checks that the current attempt does exactly what was approved, and returns the messages to
/// sign.
///
/// `now` must come from the caller's own clock.
///
/// # Errors
///
/// Fails if the transaction's payments differ from the approved ones, its cost exceeds the max fee,
/// it spends funds that are not reserved for the transfer, it expires too late, or an earlier
/// attempt could confirm as well.
pub fn check(context: &TransferContext<'_>, now: Timestamp) -> Result<CheckedTx, Refusal> {
    check_reserving(context, now, |takes| takes)
}

/// Like [`check`]. `needed` maps what the attempt takes to what must be reserved for it.
fn check_reserving(
    context: &TransferContext<'_>,
    now: Timestamp,
    needed: fn(BTreeMap<ConflictKey, Amount>) -> BTreeMap<ConflictKey, Amount>,
) -> Result<CheckedTx, Refusal> {
    let attempts = context.attempts;
    let wallet = context.wallet.active_wallet;
    let intent = &attempts.request.intent;
    let attempt = &attempts.current;
    if wallet.network != intent.network() {
        return Err(mismatch(reasons::transaction_network_mismatch(wallet.network)));
    }
    let decoded = context.decode_current()?;
    // Check the recipients. Cancellations and CPFP children must not have any.
    match (attempts.returns, context.receiver) {
        (None, Some(receiver)) if receiver.path_of(&intent.destination).is_none() => {
            let reason = reasons::transaction_destination_not_ours(&intent.destination);
            return Err(Refusal::new(ErrorCode::SignerAddress, reason));
        }
        (None, _) => context.check_payment(&decoded, attempt)?,
        (Some(_), _) if decoded.payments.is_empty() => {}
        (Some(_), _) => return Err(mismatch(reasons::transaction_must_return_funds())),
    }
    check_change_outputs(attempts, &decoded)?;
    check_not_dust(context, &decoded)?;
    // Determine the worst-case cost and the funds spent. A CPFP child is
    // evaluated together with its ancestors, because it can't confirm alone.
    let (cost, takes) = match attempts.returns {
        Some(ReturnPurpose::Cpfp { parent }) => context.check_package(parent)?,
        Some(ReturnPurpose::Cancellation) => (attempt.fee, without_cost(decoded.takes)),
        None => (attempt.fee, decoded.takes),
    };
    check_leaves_change(attempts, &takes, context.total_cost(cost)?)?;
    // Any other funds may be reserved for other transfers.
    let takes = needed(takes);
    if !wallet.funds.has_reserved(intent.transfer, &takes) {
        return Err(mismatch(not_reserved(&wallet.funds, intent.transfer, &takes)));
    }
    // At most one attempt may confirm, or the recipient would be paid twice.
    let mut conflict_set =
        ConflictSet { uses: takes.into_keys().collect(), expires: decoded.expires };
    conflict_set.check_expiry(now)?;
    context.check_exclusive(&conflict_set, now)?;
    conflict_set.expires.take_if(|_| wallet.allows_one_transaction());
    Ok(CheckedTx { sign: decoded.sign, conflict_set })
}

/// Validates the addresses, transactions and signatures in a log entry, which the `domain` crate
/// can't parse.
///
/// `state` is the state before the entry, so the server can reject an entry without having to undo
/// it.
///
/// A wallet address must derive from the wallet's key, or a payment to an attacker could be
/// credited as a client's deposit. A signed transaction must match its attempt. This also checks
/// the commands that end a transfer or authorize an attempt, clients' proofs of address ownership,
/// proofs of possession, and wallet signatures in a proof of reserves.
pub(crate) fn check_content(
    state: &State,
    command: &Command,
    events: &[(Stream, Event)],
    time: Timestamp,
) -> Result<(), Refusal> {
    check_end(state, command, time)?;
    if let Command::AuthorizeReturn { transfer, returned } = command
        && let ReturnPurpose::Cpfp { parent } = returned.returns
    {
        check_child(&TransferContext::from_state(state, *transfer)?, parent, returned.attempt.fee)?;
    }
    if let Command::AuthorizeAttempt { transfer, .. } | Command::AuthorizeReturn { transfer, .. } =
        command
    {
        check_authorized(state, *transfer, events, time)?;
    }
    let paid = if let Command::AuthorizeAttempt { transfer, .. } = command {
        std::slice::from_ref(transfer)
    } else if let Command::AuthorizeBatch { members, .. } = command {
        members.as_slice()
    } else {
        &[]
    };
    if !paid.is_empty() {
        events
            .iter()
            .try_for_each(|(stream, event)| check_reservation(state, paid, *stream, event))?;
    }
    events.iter().try_for_each(|(stream, event)| check_event(state, *stream, event, time))
}

/// Checks that an honest server can still end the transfer after the attempt that `events` authorize,
/// even if it is never signed.
fn check_authorized(
    state: &State,
    id: TransferId,
    events: &[(Stream, Event)],
    time: Timestamp,
) -> Result<(), Refusal> {
    let Some(transfer) = state.transfers.get(&id) else { return Ok(()) };
    let Some(request) = transfer.request() else { return Ok(()) };
    let (wallet_id, funds) = (request.intent.wallet, request.intent.network().funds());
    let is_counted = funds.counts_unsigned_attempts();
    let is_return = |(_, event): &(Stream, Event)| {
        matches!(event, Event::Transfer(TransferEvent::ReturnAuthorized(_)))
    };
    // A multisig cancellation takes its inputs' previous transactions from an earlier attempt. All other
    // planners need only the reservation.
    let is_multisig = || {
        let wallet = WalletContext::from_state(state, wallet_id);
        wallet.is_ok_and(|wallet| wallet.key.plan.protocol.scheme() == KeyScheme::Multisig)
    };
    let is_first_multisig = transfer.attempts().is_none() && funds.has_utxos() && is_multisig();
    if !is_counted && !is_first_multisig && !events.iter().any(is_return) {
        return Ok(());
    }
    let mut transfer = transfer.clone();
    let mut wallet = state.wallets.get(&wallet_id).filter(|_| is_first_multisig).cloned();
    for (stream, event) in events {
        let evolved = match (event, &mut wallet) {
            (Event::Transfer(event), _) if *stream == Stream::Transfer(id) => {
                transfer.evolve(event, time)
            }
            (Event::Wallet(event), Some(wallet)) if *stream == Stream::Wallet(wallet_id) => {
                wallet.evolve(event, time)
            }
            _ => Ok(()),
        };
        evolved.map_err(|error| mismatch(reasons::transaction_invalid().with_diagnostic(error)))?;
    }
    let Some(attempts) = transfer.attempts() else { return transfer.wrong_state() };
    let mut context = TransferContext::from_attempts(state, attempts)?;
    if let Some(wallet) = &wallet {
        context.wallet.active_wallet = wallet.active()?;
    }
    if is_counted { context.check_bounded(time) } else { context.replaceable(time).map(drop) }
}

/// Refuses a withdrawal to one of our change addresses. In the paying wallet, signers would count the
/// payment as change, and refuse the transaction. In another wallet, no deposit could be recorded for it.
fn check_not_change(state: &State, requested: &Requested) -> Result<(), Refusal> {
    let Intent { network, destination, wallet, .. } = &requested.intent;
    let change = family(*network).ok().and_then(ChainFamily::change_path);
    let Some(change) = change.filter(|_| requested.refills.is_none()) else { return Ok(()) };
    let is_listed = state.active_wallets().any(|(_, wallet)| {
        let derived = wallet.addresses.get(destination).filter(|_| wallet.network == *network);
        derived.is_some_and(|derived| derived.path.branch == Branch::Change)
    });
    // The log gets a wallet's change address only with its first payment.
    let is_unlisted = || {
        WalletContext::from_state(state, *wallet).is_ok_and(|payer| {
            payer.active_wallet.addresses.at(change).is_none()
                && key_address(payer.key, *network, change).is_ok_and(|it| it == *destination)
        })
    };
    if is_listed || is_unlisted() {
        return ErrorCode::DestinationRejects.refuse(reasons::destination_is_change(destination));
    }
    Ok(())
}

/// Refuses a withdrawal to the address that pays it, unless the network treats that like any other.
fn check_not_sender(state: &State, intent: &Intent) -> Result<(), Refusal> {
    let Intent { network, destination, wallet, .. } = intent;
    let omnibus = || state.wallets.get(wallet)?.active().ok()?.addresses.at(AddressPath::OMNIBUS);
    if family(*network).is_ok_and(|family| !family.can_pay_sender())
        && omnibus() == Some(destination)
    {
        return ErrorCode::DestinationRejects.refuse(reasons::destination_is_sender(destination));
    }
    Ok(())
}

/// Checks that the UTXOs that `event` reserves cover the `paid` transfers, and that a cancellation could
/// spend them. A reservation never changes, so a compromised server could otherwise lock a whole wallet
/// with one withdrawal, or a withdrawal of any size with one UTXO that can't pay a fee.
fn check_reservation(
    state: &State,
    paid: &[TransferId],
    stream: Stream,
    event: &Event,
) -> Result<(), Refusal> {
    let (Stream::Wallet(id), Event::Wallet(WalletEvent::UtxosReserved(reserved))) = (stream, event)
    else {
        return Ok(());
    };
    let wallet = WalletContext::from_state(state, id)?;
    let free = &wallet.active_wallet.funds.utxos()?.free;
    let utxos: Vec<_> = reserved.outpoints.iter().filter_map(|utxo| free.get(utxo)).collect();
    let requests = paid.iter().filter_map(|id| state.transfers.get(id)?.request());
    let intents =
        requests.filter(|request| !request.is_all_change()).map(|request| &request.intent);
    let needed = intents.map(|intent| (intent.asset, intent.amount));
    // A batch's members all pay one asset.
    if let Some((asset, needed)) =
        needed.reduce(|(asset, sum), (_, more)| (asset, sum.saturating_add(more)))
    {
        let held = |utxo: &&Utxo| {
            if asset.is_native() { Some(utxo.amount) } else { utxo.tokens.get(&asset).copied() }
        };
        if utxos.iter().filter_map(held).fold(Amount::ZERO, Amount::saturating_add) < needed {
            return Err(mismatch(reasons::transaction_funds_not_reserved()));
        }
    }
    if family(wallet.active_wallet.network).map_err(invalid)?.allows_cancellation(&wallet, &utxos) {
        return Ok(());
    }
    Err(mismatch(reasons::transaction_not_cancelable(utxos.len())))
}

/// Verifies a cosigner's signatures of the current attempt. Only its first ones count, so a compromised
/// server could otherwise keep a transaction from ever being completed, and a Safe's nonce from being used.
fn check_partial(state: &State, id: TransferId, partial: &PartiallySigned) -> Result<(), Refusal> {
    let TransferContext { attempts, wallet, .. } = TransferContext::from_state(state, id)?;
    verify_logged_partial(wallet.sender(), &attempts.current.unsigned, partial).map_err(|error| {
        mismatch(reasons::partial_signatures_invalid(partial.cosigner).with_diagnostic(error))
    })
}

/// Checks that a CPFP child of `parent` can pay `fee`.
///
/// Once a child is authorized, its parent can't be confirmed without one. `decide` has checked that
/// `fee` fits the max fee, so this guarantees that the planner can build one, whatever the bytes of
/// this one are. Otherwise a compromised server could lock the parent's change forever.
fn check_child(context: &TransferContext<'_>, parent: u32, fee: Amount) -> Result<(), Refusal> {
    let network = context.wallet.active_wallet.network;
    let package = context.attempts.package(parent)?;
    let ancestors: Vec<_> = package.iter().map(|signed| &signed.authorized.unsigned).collect();
    if family(network).map_err(invalid)?.allows_child(&context.wallet, &ancestors, fee) {
        return Ok(());
    }
    Err(mismatch(reasons::transaction_cpfp_impossible(parent, network.native_asset().amount(fee))))
}

/// Validates the chain-specific content of one event. Events without any are accepted.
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
        // If this build lacks the chain family, report that instead of an address mismatch.
        family(active_wallet.network).map_err(invalid)?;
        let expected = key_address(key, active_wallet.network, derived.path);
        if expected.is_ok_and(|expected| expected == derived.address) {
            return Ok(());
        }
        let reason = reasons::address_derivation_mismatch(&derived.address, id, derived.path);
        return Err(Refusal::new(ErrorCode::SignerAddress, reason));
    }
    if let Event::Screening(ScreeningEvent::ScreeningResult(result)) = event {
        return check_ownership(result);
    }
    if let (Stream::Key(id), Event::Key(event)) = (stream, event) {
        return proof_of_possession::check_logged(state, id, event);
    }
    if let Event::Reserves(ReservesEvent::Proven(proven)) = event {
        return check_reserve(state, proven);
    }
    let (Stream::Transfer(id), Event::Transfer(event)) = (stream, event) else { return Ok(()) };
    if let TransferEvent::InternalRequested(requested) = event {
        return crate::multisig::check_submission(state, requested);
    }
    if let TransferEvent::Requested(requested) = event {
        check_not_change(state, requested)?;
        check_not_sender(state, &requested.intent)?;
        return check_destination(&requested.intent);
    }
    if let TransferEvent::PartiallySigned(partial) = event {
        return check_partial(state, id, partial);
    }
    let attempt = if let TransferEvent::AttemptSigned(signed) = event {
        signed.attempt
    } else if let TransferEvent::AttemptFound(discovered) = event {
        discovered.attempt
    } else {
        return Ok(());
    };
    // A member's event mirrors its batch's event, which is in the same entry and carries the
    // transaction.
    if state.transfers.get(&id).and_then(Transfer::batch).is_some() {
        return Ok(());
    }
    let mut signed = state.transfers.get(&id).cloned().unwrap_or_default();
    signed.evolve(event, time).map_err(|error| {
        mismatch(reasons::signed_transaction_unexpected().with_diagnostic(error))
    })?;
    let Some(attempts) = signed.attempts() else { return signed.wrong_state() };
    let context = TransferContext::from_attempts(state, attempts)?;
    check_attempt(&context, attempt, time).map_err(|refusal| {
        Refusal::new(refusal.code, reasons::signed_transaction_invalid(attempt, refusal.reason))
    })
}

/// Validates a command that ends a transfer, by expiry or by confirmation.
///
/// On confirmation, the reported change must match the transaction, an internal transfer must
/// arrive in the reported output, and on networks with proofs of payment the proof must be valid.
fn check_end(state: &State, command: &Command, time: Timestamp) -> Result<(), Refusal> {
    if let Command::ExpireAttempts { transfer, .. } = command {
        let context = TransferContext::from_state(state, *transfer)?;
        check_not_completed(state, &context)?;
        check_attempts_expired(&context, time)
    } else if let Command::ConfirmCancellation { transfer, canceled_on_chain, change } = command {
        check_change(
            &TransferContext::from_state(state, *transfer)?,
            canceled_on_chain.attempt,
            change,
        )
    } else if let Command::ConfirmTransfer { transfer, confirmed, change } = command {
        let context = TransferContext::from_state(state, *transfer)?;
        if let Some(payment) = context.attempts.complete.get(&confirmed.attempt) {
            let family = family(context.wallet.active_wallet.network).map_err(invalid)?;
            family.check_proof(&payment.authorized.unsigned, &confirmed.block).map_err(invalid)?;
            check_arrival(&context, &payment.signed, confirmed.vout)?;
        }
        check_change(&context, confirmed.last_attempt(), change)
    } else {
        Ok(())
    }
}

/// Refuses to end a transfer unpaid if any gate has proven its payment, which the ledger can then book.
/// Officers can't overrule that: to them, a payment between two clients looks unpaid.
fn check_not_completed(state: &State, context: &TransferContext<'_>) -> Result<(), Refusal> {
    let Attempts { request, complete, .. } = context.attempts;
    let Some((instruction, at, _)) = state.reconciliation.gates.completion(request.intent.transfer)
    else {
        return Ok(());
    };
    let family = family(request.intent.network()).map_err(invalid)?;
    let completed = complete.values().find(|attempt| attempt.signed.transaction == *instruction);
    if completed.is_some_and(|attempt| family.check_proof(&attempt.authorized.unsigned, at).is_ok())
    {
        return ErrorCode::AttestationInvalid.refuse(reasons::gate_event_missing());
    }
    Ok(())
}

/// Checks that the attempt's transaction returns exactly `change` to the wallet.
///
/// Otherwise a compromised server could invent UTXOs, which signers would count as reserves, or
/// omit some, which signers would then never spend.
fn check_change(
    context: &TransferContext<'_>,
    attempt: u32,
    change: &[Utxo],
) -> Result<(), Refusal> {
    let returned = match context.attempts.complete.get(&attempt) {
        Some(SignedAttempt { signed, .. }) => {
            let family = family(context.wallet.active_wallet.network).map_err(invalid)?;
            family.change(&context.wallet, &signed.raw).map_err(invalid)?
        }
        None => Vec::new(),
    };
    if returned == change {
        return Ok(());
    }
    Err(mismatch(reasons::transaction_change_mismatch(attempt)))
}

/// Checks that output `vout` of an internal transfer pays the receiving wallet.
///
/// Otherwise signers would track a nonexistent output or another wallet's, and the funds that
/// really arrived would be unspendable.
fn check_arrival(
    context: &TransferContext<'_>,
    signed: &AttemptSigned,
    vout: u32,
) -> Result<(), Refusal> {
    let request = &context.attempts.request;
    let has_outputs = request.intent.network().funds().has_utxos();
    let adds_output = has_outputs && request.is_internal() && !request.is_all_change();
    let Some(receiver) = context.receiver.filter(|_| adds_output) else { return Ok(()) };
    let family = family(receiver.active_wallet.network).map_err(invalid)?;
    let arrived = family.change(&receiver, &signed.raw).map_err(invalid)?;
    if arrived.iter().any(|utxo| utxo.outpoint.vout == vout) {
        return Ok(());
    }
    Err(mismatch(reasons::transaction_arrival_mismatch(vout)))
}

/// Checks that none of the transfer's attempts can still confirm at `time`.
fn check_attempts_expired(context: &TransferContext<'_>, time: Timestamp) -> Result<(), Refusal> {
    match context.final_expiry()? {
        Some(final_expiry) if time >= final_expiry => Ok(()),
        Some(final_expiry) => {
            Err(Refusal::new(ErrorCode::TimeLock, reasons::transaction_still_valid(final_expiry)))
        }
        None => Err(mismatch(reasons::transaction_never_expires())),
    }
}

/// Runs [`check`] on a signed attempt, then verifies its recorded txid, and its signatures unless it is
/// [a multisig wallet's without any](crate::ChainFamily::without_signatures).
fn check_attempt(
    context: &TransferContext<'_>,
    attempt: u32,
    time: Timestamp,
) -> Result<(), Refusal> {
    let Some(SignedAttempt { returns, authorized, signed, .. }) =
        context.attempts.complete.get(&attempt)
    else {
        return Err(mismatch(reasons::signed_transaction_missing()));
    };
    // `check` examines the current attempt, so substitute this one.
    let mut attempts = context.attempts.clone();
    (attempts.current, attempts.returns) = (authorized.clone(), *returns);
    // A reorg may have shrunk the reservation since this was signed, to what another attempt cost.
    check_reserving(&TransferContext { attempts: &attempts, ..*context }, time, without_cost)?;
    let sender = context.wallet.sender();
    let family = family(sender.network).map_err(invalid)?;
    let verified =
        family.check_signed(sender, &authorized.unsigned, &signed.raw).or_else(|error| {
            let bare = family.without_signatures(sender, &authorized.unsigned);
            bare.filter(|bare| bare.raw == signed.raw).ok_or_else(|| invalid(error))
        })?;
    if verified.id != signed.transaction {
        return Err(mismatch(reasons::transaction_id_mismatch(&verified.id, &signed.transaction)));
    }
    Ok(())
}

/// Zeroes the amounts on account-based networks. A cancellation there spends only its fee, which
/// the payment's reservation doesn't have to cover.
fn without_cost(takes: BTreeMap<ConflictKey, Amount>) -> BTreeMap<ConflictKey, Amount> {
    let without_amount = |(used, amount)| match used {
        ConflictKey::Nonce(_) | ConflictKey::Receipt(_) | ConflictKey::Transaction(_) => {
            (used, Amount::ZERO)
        }
        ConflictKey::Output(_) => (used, amount),
    };
    takes.into_iter().map(without_amount).collect()
}

fn mismatch(reason: Reason) -> Refusal {
    Refusal::new(ErrorCode::SignerIntentMismatch, reason)
}

fn invalid(error: TransactionError) -> Refusal {
    mismatch(error.into_reason())
}

#[cfg(test)]
pub(crate) mod tests;
