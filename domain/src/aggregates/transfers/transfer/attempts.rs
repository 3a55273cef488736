//! The attempts of one transfer: which transaction may follow which, and which may end the
//! transfer.
//!
//! An *attempt* is one authorized transaction. It is either a *payment* to the destination,
//! including a fee bump by replacement (RBF), or a *return*, which sends everything back to the
//! wallet. A return is a cancellation, which conflicts with the payment, or a CPFP child, which
//! adds to its fee. A child spends the change of the payment, or of an earlier child.
//!
//! Any attempt that was ever signed may confirm, so all of them are kept. Signers ensure that at
//! most one payment among them can take effect. `Transfer::decide` delegates to this module once a
//! transfer has its first attempt.

use super::{
    AttemptAuthorized, AttemptBroadcast, AttemptRefused, AttemptSigned, CanceledOnChain, Command,
    Confirmed, Failed, FailedTransaction, MaxFeeRaised, PartiallySigned, ReturnAuthorized,
    ReturnPurpose, SupersededAttempt, Transfer, TransferEvent, TransferRequest, Unfunded,
};
use crate::aggregates::{
    approvals::proposal::Votes,
    ledger::deposit::BlockRef,
    transfers::intent::{Intent, Priority},
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use strongroom_primitives::{
    Amount, Bytes, ErrorCode, FundsModel, ProposalId, Refusal, Txid, reasons,
};

/// A transfer's request and the history of its attempts.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Attempts {
    /// The approved request.
    pub request: TransferRequest,
    /// The latest attempt.
    pub current: AttemptAuthorized,
    /// The purpose of the current attempt if it is a return. `None` for a payment.
    pub returns: Option<ReturnPurpose>,
    /// Every signer that any attempt named. No other signer can have signed.
    pub named: BTreeSet<strongroom_primitives::SignerId>,
    /// The signers that refused the current transaction, in any attempt.
    pub refused: BTreeSet<strongroom_primitives::SignerId>,
    /// For a multisig wallet, the cosigners' signatures for the current transaction, keyed by
    /// [`PartiallySigned::cosigner`].
    pub partials: BTreeMap<u16, Vec<Bytes>>,
    /// The current attempt's signed transaction, once it exists.
    pub signed: Option<AttemptSigned>,
    /// Every fully signed attempt, by number. Any of them may confirm.
    pub complete: BTreeMap<u32, SignedAttempt>,
    /// Earlier attempts with a different transaction, purpose or fee that the log never saw fully
    /// signed. A signer or cosigner that received one may have completed it without the server.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub superseded: BTreeMap<u32, SupersededAttempt>,
    /// The proposal that approved a cancellation.
    pub cancellation_approved_by: Option<ProposalId>,
    /// The block that contained the payment, if a reorg reverted it after it was confirmed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undone: Option<BlockRef>,
    /// The votes of the proposal that the first confirmation closed. Signers check a fee bump
    /// after a reorg against them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retained_votes: Option<Box<Votes>>,
    /// Whether a reorg reverted a payment that had confirmed while the transfer was being canceled.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub was_being_canceled: bool,
    /// The attempt whose fee a user last asked to bump.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sped_up: Option<u32>,
    /// Whether the transfer is being canceled because of an overdraft.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unfunded: bool,
}

/// A fully signed transaction, which may confirm.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SignedAttempt {
    /// The attempt's purpose if it is a return. `None` for a payment.
    pub returns: Option<ReturnPurpose>,
    /// The unsigned transaction, its fee and its signers.
    pub authorized: AttemptAuthorized,
    /// The signed transaction and its txid.
    pub signed: AttemptSigned,
    /// Whether it was recorded only after it had appeared on the network.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_late: bool,
}

impl Attempts {
    pub(super) fn first(request: TransferRequest, current: AttemptAuthorized) -> Self {
        Self {
            request,
            named: current.signers.iter().copied().collect(),
            current,
            returns: None,
            refused: BTreeSet::new(),
            partials: BTreeMap::new(),
            signed: None,
            complete: BTreeMap::new(),
            superseded: BTreeMap::new(),
            cancellation_approved_by: None,
            undone: None,
            retained_votes: None,
            was_being_canceled: false,
            sped_up: None,
            is_unfunded: false,
        }
    }

    /// Makes `current` the latest attempt.
    pub(super) fn followed_by(
        mut self,
        current: AttemptAuthorized,
        returns: Option<ReturnPurpose>,
    ) -> Self {
        // If only the signers differ, the cosigners' partial signatures remain valid.
        let is_same_transaction = current.unsigned == self.current.unsigned;
        // Choosing other signers doesn't bump the fee, so a speed-up stays pending.
        if is_same_transaction && self.signed.is_none() && self.is_bump_requested() {
            self.sped_up = Some(current.attempt);
        }
        let partials = if is_same_transaction { self.partials } else { BTreeMap::new() };
        let mut superseded = self.superseded;
        // A recipient of the earlier transaction may still complete it, so keep tracking it. That
        // includes its purpose and fee, which the server must not erase by declaring others.
        let is_relabeled = returns != self.returns || current.fee != self.current.fee;
        if (!is_same_transaction || is_relabeled) && self.signed.is_none() {
            let before = SupersededAttempt { returns: self.returns, authorized: self.current };
            superseded.insert(before.authorized.attempt, before);
        }
        let refused = if is_same_transaction { self.refused } else { BTreeSet::new() };
        let mut named = self.named;
        named.extend(&current.signers);
        Self { current, returns, named, refused, partials, signed: None, superseded, ..self }
    }

    /// Records the current attempt's signed transaction.
    pub(super) fn signed_by(mut self, signed: AttemptSigned) -> Self {
        let returns = self.returns;
        let authorized = self.current.clone();
        let complete =
            SignedAttempt { returns, authorized, signed: signed.clone(), is_late: false };
        self.complete.insert(signed.attempt, complete);
        Self { signed: Some(signed), ..self }
    }

    /// Records a cosigner's partial signatures. Only the first set from each cosigner counts.
    fn record_partial(&self, partial: PartiallySigned) -> Result<Vec<TransferEvent>, Refusal> {
        self.check_current(partial.attempt)?;
        let are_whole = partial.signatures.iter().all(|signature| signature.as_slice().len() == 64);
        if partial.signatures.is_empty() || !are_whole {
            return ErrorCode::AttemptState.refuse(reasons::partial_signatures_malformed());
        }
        // Idempotent, because the server may record the same signatures again after a crash.
        if self.partials.contains_key(&partial.cosigner) {
            return Ok(Vec::new());
        }
        Ok(vec![partial.into()])
    }

    /// Records a signer's refusal of the current attempt, at most once per signer.
    fn record_refusal(&self, refused: AttemptRefused) -> Result<Vec<TransferEvent>, Refusal> {
        self.check_current(refused.attempt)?;
        let has_refused = self.refused.contains(&refused.signer);
        Ok(if has_refused { Vec::new() } else { vec![refused.into()] })
    }

    fn check_current(&self, attempt: u32) -> Result<(), Refusal> {
        if attempt == self.current.attempt {
            return Ok(());
        }
        ErrorCode::AttemptState.refuse(reasons::attempt_not_current(self.current.attempt, attempt))
    }

    /// Returns each attempt that signers may have signed, even if the log lacks its signature.
    pub fn maybe_signed(&self) -> impl Iterator<Item = &AttemptAuthorized> {
        let signed = self.complete.values().map(|attempt| &attempt.authorized);
        let superseded = self.superseded.values().map(|attempt| &attempt.authorized);
        signed.chain(superseded).chain(self.signed.is_none().then_some(&self.current))
    }

    /// Returns the txid of an attempt, if it is signed.
    pub(crate) fn txid(&self, attempt: u32) -> Option<&Txid> {
        self.complete.get(&attempt).map(|complete| &complete.signed.transaction)
    }

    /// Returns whether two attempts are the same signed transaction. The log can have one under
    /// several numbers.
    fn is_same(&self, attempt: u32, other: u32) -> bool {
        self.txid(attempt).is_some_and(|txid| self.txid(other) == Some(txid))
    }

    /// Returns the signed CPFP children of an attempt.
    pub fn cpfp_children(&self, attempt: u32) -> impl Iterator<Item = &SignedAttempt> {
        let is_parent = move |parent| self.is_same(parent, attempt);
        self.complete.values().filter(move |signed| signed.parent().is_some_and(is_parent))
    }

    /// Returns the signed child of `parent` that another one must outbid. That isn't the newest if
    /// an earlier child's signature was found late.
    pub fn highest_child(&self, parent: u32) -> Option<&AttemptAuthorized> {
        self.cpfp_children(parent).map(|child| &child.authorized).max_by_key(|child| child.fee)
    }

    /// Returns whether a CPFP child of the signed attempt `parent` was ever authorized. It may be
    /// signed even if the log has no signature, because the server can withhold one.
    pub fn has_child(&self, parent: u32) -> bool {
        let signed = self.complete.values().map(|signed| signed.returns);
        let superseded = self.superseded.values().map(|superseded| superseded.returns);
        signed.chain(superseded).chain([self.returns]).any(|returns| match returns {
            Some(ReturnPurpose::Cpfp { parent: other }) => self.is_same(other, parent),
            Some(ReturnPurpose::Cancellation) | None => false,
        })
    }

    /// Returns whether `parent` can't be confirmed until another child is signed.
    pub fn lacks_signed_child(&self, parent: u32) -> bool {
        self.has_child(parent) && self.cpfp_children(parent).next().is_none()
    }

    /// Returns whether a child of `parent` would only bump an earlier child, by replacing it or by
    /// spending its change.
    pub fn bumps_child(&self, parent: u32) -> bool {
        self.complete.get(&parent).is_some_and(SignedAttempt::is_cpfp) || self.has_child(parent)
    }

    /// Returns a signed attempt and the ancestors that it can't confirm without: the payment first,
    /// and then each CPFP child after its parent.
    ///
    /// # Errors
    ///
    /// Refused unless all of them are signed, and the first is a payment.
    pub fn package(&self, mut attempt: u32) -> Result<Vec<&SignedAttempt>, Refusal> {
        let mut package = Vec::new();
        loop {
            let signed = self.signed_attempt(attempt)?;
            let Some(parent) = signed.parent().filter(|parent| *parent < attempt) else { break };
            package.push(signed);
            attempt = parent;
        }
        package.push(self.payment(attempt)?);
        package.reverse();
        Ok(package)
    }

    /// Returns the total fee of [`Self::package`].
    pub fn package_fee(&self, attempt: u32) -> Result<Amount, Refusal> {
        let fees = self.package(attempt)?.into_iter().map(|signed| signed.authorized.fee);
        Ok(fees.fold(Amount::ZERO, Amount::saturating_add))
    }

    /// Returns whether `ancestor` is in the [package](Self::package) of `attempt`.
    pub fn is_in_package(&self, ancestor: u32, attempt: u32) -> bool {
        let mut package = self.package(attempt).into_iter().flatten();
        package.any(|signed| self.is_same(signed.authorized.attempt, ancestor))
    }

    /// Returns whether `payment` can be recorded as confirmed with the package that ends in `last`.
    /// A [child](Self::has_child) of `last` would stay valid, and could still spend the change.
    pub fn completes_package(&self, payment: u32, last: u32) -> bool {
        self.is_in_package(payment, last) && !self.has_child(last)
    }

    /// Returns the highest fee among the signed attempts that conflict with each other, which
    /// excludes CPFP children. A replacement must pay more.
    pub fn highest_fee(&self) -> Option<Amount> {
        let exclusive = self.complete.values().filter(|signed| !signed.is_cpfp());
        exclusive.map(|signed| signed.authorized.fee).max()
    }

    /// Returns the priority of further attempts: the requested one, or high after a speed-up.
    pub const fn priority(&self) -> Priority {
        if self.sped_up.is_some() { Priority::High } else { self.request.intent.priority }
    }

    /// Returns whether a user has requested a fee bump of the current attempt.
    pub fn is_bump_requested(&self) -> bool {
        self.sped_up == Some(self.current.attempt)
    }

    /// Returns whether a quorum approved a cancellation, after which no further payment may be
    /// attempted.
    pub const fn is_cancellation_approved(&self) -> bool {
        self.cancellation_approved_by.is_some()
    }

    /// Returns whether the log says that the transfer is being canceled, by a quorum or because of
    /// an overdraft.
    pub const fn is_cancellation_decided(&self) -> bool {
        self.is_cancellation_approved() || self.is_unfunded
    }

    /// Returns whether an attempt of the kind `returns` serves to end a transfer that is being
    /// canceled. Besides the cancellation, that is true of a CPFP child: if its payment confirms
    /// anyway, the transfer can't end without one.
    pub const fn winds_down(&self, returns: Option<ReturnPurpose>) -> bool {
        returns.is_some() && self.is_cancellation_decided()
    }

    /// Returns whether the transfer can be canceled without a quorum. It can if its account is
    /// overdrawn, if it is a sweep (which no quorum approved either), or if the log has no signed
    /// payment. This is safe because a cancellation pays no third party, and stays within the fee
    /// limit.
    pub fn can_be_canceled(&self) -> bool {
        self.is_unfunded
            || self.request.is_sweep()
            || self.complete.values().all(|signed| signed.returns.is_some())
    }

    /// Returns whether abstentions (signers' promises never to sign a payment) can end the
    /// transfer. After a cancellation they can't, because signers that abstained still sign it.
    /// Only the chain can then settle the outcome.
    pub fn can_fail(&self) -> bool {
        let has_return = self.returns.is_some()
            || self.superseded.values().any(|before| before.returns.is_some());
        self.complete.is_empty() && !has_return
    }

    /// Decides a command for a transfer that has attempts. `state` gives the progress of the
    /// current attempt.
    pub(super) fn decide(
        &self,
        state: &Transfer,
        command: Command,
    ) -> Result<Vec<TransferEvent>, Refusal> {
        use Command as C;
        match (state, command) {
            (_, C::Authorize(attempt)) => self.add_payment(attempt),
            (_, C::Return(returned)) => self.add_return(returned),
            (_, C::SubsidizeFee(subsidized)) => {
                self.check_replaceable()?;
                Ok(vec![subsidized.into()])
            }
            (_, C::SpeedUp(sped_up)) => {
                self.check_replaceable()?;
                Ok(if self.is_bump_requested() { Vec::new() } else { vec![sped_up.into()] })
            }
            (_, C::RecordUnfunded) if !self.is_unfunded => Ok(vec![Unfunded {}.into()]),
            (_, C::ApproveCancellation(approved)) => Ok(vec![approved.into()]),
            (_, C::RaiseMaxFee(raised)) => {
                self.check_payable()?;
                raise(&self.request, raised)
            }
            (Transfer::Signing(_), C::RecordRefusal(refused)) => self.record_refusal(refused),
            (Transfer::Signing(_), C::RecordPartial(partial)) => self.record_partial(partial),
            // Accepted in any state, because a reorg may revert an earlier attempt while this one
            // is still unsigned.
            (_, C::RecordSigned(signed)) => {
                self.check_current(signed.attempt)?;
                Ok(if self.signed.is_some() { Vec::new() } else { vec![signed.into()] })
            }
            (Transfer::Signed(_), C::RecordBroadcast { attempt }) => {
                self.check_current(attempt)?;
                Ok(vec![AttemptBroadcast { attempt }.into()])
            }
            // After a crash, the server may broadcast again, and a cosigner's signature may arrive
            // late.
            (Transfer::Broadcast(_), C::RecordBroadcast { .. })
            | (_, C::RecordPartial(_) | C::RecordUnfunded) => Ok(Vec::new()),
            (_, C::RecordFound(attempt)) => self.accept_found(attempt),
            // Nothing can be on chain if no attempt was signed.
            (_, C::Confirm(_) | C::ConfirmCancellation(_) | C::FailOnChain { .. })
                if self.complete.is_empty() =>
            {
                state.wrong_state()
            }
            (_, C::Confirm(confirmed)) => self.confirm(confirmed),
            (_, C::ConfirmCancellation(canceled_on_chain)) => {
                self.confirm_cancellation(canceled_on_chain)
            }
            (_, C::FailOnChain { attempt, block, fee, reason }) => {
                let transaction = self.payment(attempt)?.signed.transaction.clone();
                check_cost(&self.request, fee)?;
                let on_chain = Some(FailedTransaction { attempt, transaction, block, fee });
                Ok(vec![Failed { reason, abstentions: Vec::new(), on_chain }.into()])
            }
            (_, C::Exclude { reason }) => {
                Ok(vec![Failed { reason, abstentions: Vec::new(), on_chain: None }.into()])
            }
            (_, C::ExpireAttempts(expired)) => Ok(vec![expired.into()]),
            // Once an attempt is signed, only the chain can end the transfer.
            (Transfer::Signing(_), C::Fail { reason, abstentions }) if self.can_fail() => {
                Ok(vec![Failed { reason, abstentions, on_chain: None }.into()])
            }
            (_, _) => state.wrong_state(),
        }
    }

    fn check_number(&self, next: &AttemptAuthorized) -> Result<(), Refusal> {
        if Some(next.attempt) == self.current.attempt.checked_add(1) {
            return Ok(());
        }
        ErrorCode::AttemptState
            .refuse(reasons::attempt_out_of_sequence(next.attempt, self.current.attempt))
    }

    /// Returns whether a reorg has ruled out further payment attempts.
    ///
    /// A compromised server can invent a confirmation and its reorg. That must not override a
    /// decision to cancel. Nor may it allow a second payment on a network where attempts don't
    /// conflict, so that both could confirm.
    pub const fn is_barred_by_reorg(&self) -> bool {
        let attempts_conflict = match self.request.intent.network.funds() {
            FundsModel::Utxo | FundsModel::AccountWithNonce | FundsModel::AccountWithMarker => true,
            FundsModel::AccountWithExpiry | FundsModel::NodeBalance => false,
        };
        self.undone.is_some() && (self.was_being_canceled || !attempts_conflict)
    }

    fn check_payable(&self) -> Result<(), Refusal> {
        if !self.is_barred_by_reorg() {
            return Ok(());
        }
        ErrorCode::TransferState.refuse(reasons::transfer_reverted_by_reorg())
    }

    /// Refuses to help the payment once the transfer is being canceled, or barred by a reorg.
    fn check_may_pay(&self) -> Result<(), Refusal> {
        if self.is_cancellation_decided() {
            return ErrorCode::TransferState.refuse(reasons::transfer_being_canceled());
        }
        self.check_payable()
    }

    /// Refuses unless a fee bump or a cancellation may still follow.
    fn check_replaceable(&self) -> Result<(), Refusal> {
        if self.is_cancellation_approved() || self.can_be_canceled() {
            Ok(())
        } else {
            self.check_payable()
        }
    }

    /// Checks a replacement's fee against the limit, and that it exceeds the fee of every signed
    /// transaction that it replaces, or nodes would not relay it (BIP 125, rule 3).
    ///
    /// The second check is skipped on account-based networks, where nodes compare gas prices
    /// instead, and a cancellation uses less gas than a payment to a contract. It is also skipped for
    /// the best-paying transaction itself, which a compromised server may have falsely recorded as signed.
    fn check_replacement(&self, next: &AttemptAuthorized) -> Result<(), Refusal> {
        let fee = next.fee;
        check_fee(&self.request, fee)?;
        let is_same = |signed: &SignedAttempt| signed.authorized.unsigned == next.unsigned;
        if self.highest_fee() == Some(fee) && self.complete.values().any(is_same) {
            return Ok(());
        }
        let network = self.request.intent.network();
        // On UTXO networks with tokens, nodes never replace a transaction, whatever the fee.
        let compares_fees = network.funds().has_utxos() && !network.has_tokens();
        match self.highest_fee().filter(|highest| compares_fees && fee <= *highest) {
            None => Ok(()),
            Some(highest) => {
                let fee_asset = network.native_asset();
                ErrorCode::AttemptState.refuse(reasons::replacement_fee_too_low(
                    fee_asset.amount(fee),
                    fee_asset.amount(highest),
                ))
            }
        }
    }

    /// Authorizes the next payment attempt. Repeating the current one is a no-op.
    fn add_payment(&self, next: AttemptAuthorized) -> Result<Vec<TransferEvent>, Refusal> {
        if next == self.current && self.returns.is_none() {
            return Ok(Vec::new());
        }
        self.check_number(&next)?;
        self.check_may_pay()?;
        self.check_replacement(&next)?;
        Ok(vec![next.into()])
    }

    /// Authorizes a cancellation or CPFP child. Repeating the current one is a no-op.
    fn add_return(&self, returned: ReturnAuthorized) -> Result<Vec<TransferEvent>, Refusal> {
        if returned.attempt == self.current && Some(returned.returns) == self.returns {
            return Ok(Vec::new());
        }
        self.check_number(&returned.attempt)?;
        let fee = returned.attempt.fee;
        match returned.returns {
            ReturnPurpose::Cancellation
                if self.is_cancellation_approved() || self.can_be_canceled() =>
            {
                self.check_replacement(&returned.attempt)?;
            }
            ReturnPurpose::Cancellation => {
                return ErrorCode::TransferState.refuse(reasons::cancellation_requires_quorum());
            }
            ReturnPurpose::Cpfp { .. } if self.request.intent.subtract_fee => {
                return ErrorCode::AttemptState.refuse(reasons::cpfp_with_subtract_fee());
            }
            ReturnPurpose::Cpfp { parent } => {
                // Nothing may bar the bump of a child, because the transfer can't end without one.
                if !self.bumps_child(parent) {
                    self.check_may_pay()?;
                }
                // A subsidy on a UTXO network is for the cancellation, and must not help the payment
                // to confirm.
                let package_fee = fee.saturating_add(self.package_fee(parent)?);
                check_max_fee(&self.request, package_fee, self.request.intent.max_fee)?;
                if fee <= self.highest_child(parent).map_or(Amount::ZERO, |child| child.fee) {
                    return ErrorCode::AttemptState.refuse(reasons::cpfp_fee_too_low());
                }
            }
        }
        Ok(vec![returned.into()])
    }

    /// Returns an attempt by its number, refusing one that isn't fully signed.
    pub fn signed_attempt(&self, attempt: u32) -> Result<&SignedAttempt, Refusal> {
        let not_signed =
            || Refusal::new(ErrorCode::AttemptState, reasons::attempt_not_signed(attempt));
        self.complete.get(&attempt).ok_or_else(not_signed)
    }

    /// Returns a signed attempt, refusing one that is a return.
    fn payment(&self, attempt: u32) -> Result<&SignedAttempt, Refusal> {
        match self.signed_attempt(attempt)? {
            payment @ SignedAttempt { returns: None, .. } => Ok(payment),
            SignedAttempt { returns: Some(_), .. } => {
                ErrorCode::AttemptState.refuse(reasons::attempt_does_not_pay_destination(attempt))
            }
        }
    }

    /// Records the payment's confirmation. The txid, amount and fee must agree with what was
    /// approved, because signers sign nothing else.
    fn confirm(&self, confirmed: Confirmed) -> Result<Vec<TransferEvent>, Refusal> {
        let payment = self.payment(confirmed.attempt)?;
        check_transaction(payment, &confirmed.transaction)?;
        let paid = confirmed.paid;
        let amount = self.request.intent.amount_after_fee(payment.authorized.fee)?;
        if paid != amount {
            let asset = self.request.intent.asset;
            return ErrorCode::AmountInvalid.refuse(reasons::confirmed_amount_mismatch(
                asset.amount(amount),
                asset.amount(paid),
            ));
        }
        check_cost(&self.request, confirmed.fee)?;
        let last = confirmed.last_attempt();
        if confirmed.cpfp == Some(confirmed.attempt)
            || !self.completes_package(confirmed.attempt, last)
        {
            return ErrorCode::AttemptState.refuse(reasons::confirmed_cpfp_mismatch());
        }
        let cpfp_fee = self.package_fee(last)?.saturating_sub(payment.authorized.fee);
        let max_cost = self.max_cost(payment).saturating_add(cpfp_fee);
        if confirmed.fee > max_cost {
            let fee_asset = self.request.intent.network().native_asset();
            return ErrorCode::MaxFee.refuse(reasons::confirmed_fee_too_high(
                fee_asset.amount(confirmed.fee),
                fee_asset.amount(max_cost),
            ));
        }
        Ok(vec![confirmed.into()])
    }

    /// Returns the most that the transfer can have cost if `winner` ended it, without a CPFP child.
    fn max_cost(&self, winner: &SignedAttempt) -> Amount {
        let network = self.request.intent.network();
        // Otherwise another attempt may have failed before it, or deployed the account.
        if !network.funds().retries_after_failure() && !network.deploys_accounts() {
            return network.highest_cost(winner.authorized.fee);
        }
        let fees = self.maybe_signed().map(|attempt| attempt.fee);
        fees.fold(Amount::ZERO, Amount::saturating_add).min(self.request.fee_limit())
    }

    /// Records that a cancellation is final on chain.
    fn confirm_cancellation(
        &self,
        canceled_on_chain: CanceledOnChain,
    ) -> Result<Vec<TransferEvent>, Refusal> {
        let signed = self.signed_attempt(canceled_on_chain.attempt)?;
        if signed.returns != Some(ReturnPurpose::Cancellation) {
            return ErrorCode::AttemptState
                .refuse(reasons::attempt_not_cancellation(canceled_on_chain.attempt));
        }
        check_transaction(signed, &canceled_on_chain.transaction)?;
        let max_cost = self.max_cost(signed);
        if canceled_on_chain.fee > max_cost {
            let fee_asset = self.request.intent.network().native_asset();
            return ErrorCode::MaxFee.refuse(reasons::confirmed_fee_too_high(
                fee_asset.amount(canceled_on_chain.fee),
                fee_asset.amount(max_cost),
            ));
        }
        Ok(vec![canceled_on_chain.into()])
    }
}

impl SignedAttempt {
    /// Returns whether this is a CPFP child, which spends another attempt's change and so doesn't
    /// conflict with it.
    pub const fn is_cpfp(&self) -> bool {
        self.parent().is_some()
    }

    /// Returns the number of the attempt whose change it spends, if it is a CPFP child.
    pub const fn parent(&self) -> Option<u32> {
        match self.returns {
            Some(ReturnPurpose::Cpfp { parent }) => Some(parent),
            Some(ReturnPurpose::Cancellation) | None => None,
        }
    }
}

fn check_transaction(attempt: &SignedAttempt, transaction: &Txid) -> Result<(), Refusal> {
    if attempt.signed.transaction == *transaction {
        return Ok(());
    }
    ErrorCode::AttemptState.refuse(reasons::attempt_txid_mismatch(attempt.authorized.attempt))
}

pub(super) fn check_fee(request: &TransferRequest, fee: Amount) -> Result<(), Refusal> {
    check_max_fee(request, fee, request.fee_limit())
}

/// Checks the fee actually charged. It may exceed the limit only on networks where a transaction
/// can't cap its cost. Observers must then attest it, and the institution bears the excess.
fn check_cost(request: &TransferRequest, cost: Amount) -> Result<(), Refusal> {
    check_max_fee(request, cost, request.intent.network().highest_cost(request.fee_limit()))
}

fn check_max_fee(request: &TransferRequest, fee: Amount, max_fee: Amount) -> Result<(), Refusal> {
    if fee > max_fee {
        let fee_asset = request.intent.network().native_asset();
        return ErrorCode::MaxFee
            .refuse(reasons::max_fee_exceeded(fee_asset.amount(fee), fee_asset.amount(max_fee)));
    }
    Ok(())
}

/// Raises the transfer's max fee. It must increase, and must leave something to pay if the fee is
/// subtracted from the amount.
pub(super) fn raise(
    request: &TransferRequest,
    raised: MaxFeeRaised,
) -> Result<Vec<TransferEvent>, Refusal> {
    if raised.max_fee <= request.intent.max_fee {
        let current = request.intent.network().native_asset().amount(request.intent.max_fee);
        return ErrorCode::MaxFee.refuse(reasons::max_fee_not_increased(current));
    }
    // A subsidized attempt pays the amount less the max fee. With another max fee, it would no
    // longer match the intent, although it could still confirm.
    if request.intent.subtract_fee && !request.subsidies.is_empty() {
        return ErrorCode::MaxFee.refuse(reasons::subtracted_fee_subsidized());
    }
    Intent { max_fee: raised.max_fee, ..request.intent.clone() }
        .amount_after_fee(raised.max_fee)?;
    Ok(vec![raised.into()])
}

#[cfg(test)]
mod tests;
