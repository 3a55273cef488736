//! The `cancel_on_chain` proposal: abandons an in-flight transfer and returns its funds to the
//! wallet.
//!
//! Normally, signers then sign a *cancellation*: a transaction that conflicts with the payment. If
//! a *foreign* transaction, one that this log didn't authorize, has already spent the payment's
//! UTXOs or nonce, nothing is signed and the transfer closes immediately.

use super::{
    prelude::*,
    transfer::{describe_transfer, inherited_quorums},
    unverified_grounds,
};
use crate::{
    aggregates::{
        approvals::proposal::{CancelOnChain, ForeignTransaction},
        ledger::wallet::{self, AccountNoncesSkipped},
        transfers::transfer::{self, CancellationApproved, Transfer},
    },
    rules::{
        ledger::holds,
        transfers::{batch, execution, stuck, subsidy},
    },
};
use strongroom_primitives::{AddressPath, FundsModel, TransferId, reasons};

impl ProposalAction for CancelOnChain {
    fn quorums(&self, state: &State, default_quorums: Quorums) -> Result<Quorums, Refusal> {
        inherited_quorums(state, self.transfer, default_quorums)
    }

    fn execute(&self, state: &State, approved: &ApprovedProposal) -> DecisionResult {
        let id = self.transfer;
        if let Some(batch) = state.transfer(id).batch() {
            return batch::refuse_member(batch);
        }
        if let Some(foreign) = &self.excluded_by {
            return exclude(state, id, foreign);
        }
        // From now on, signers sign only the cancellation. It can be approved again, because
        // signers refuse expired approvals. A transfer that hasn't reached signers yet is stopped
        // instead, which costs no fee.
        let approve = CancellationApproved { proposal: approved.id };
        let events = state.decide_transfer(id, transfer::Command::ApproveCancellation(approve))?;
        let earlier = stuck::cancellation_proposal(state.transfer(id));
        Ok(events.and(execution::void(
            state,
            earlier,
            &reasons::superseded_by_newer_cancellation(),
        )?))
    }

    /// Signers require this approval in order to sign the cancellation.
    fn stays_approved(&self) -> bool {
        self.excluded_by.is_none()
    }

    fn text(&self, state: &State, names: LabelResolver<'_>) -> Message {
        let message = match &self.excluded_by {
            None => cancellation_message(state, self.transfer),
            Some(foreign) => exclusion_message(state, self.transfer, foreign),
        };
        message.and(describe_transfer(state, names, self.transfer))
    }
}

/// Closes a transfer after a quorum has verified that a foreign transaction spent its UTXOs or
/// nonce. None of its transactions can confirm any more, so its funds are released.
fn exclude(state: &State, id: TransferId, foreign: &ForeignTransaction) -> DecisionResult {
    let request = state.request(id)?;
    let transfer = state.transfer(id);
    foreign.check(transfer)?;
    let reason = reasons::spent_by_foreign_transaction(&foreign.transaction);
    let exclude = transfer::Command::Exclude { reason: reason.clone() };
    let ended = state.decide_transfer(id, exclude)?.and(holds::void(state, &request.intent)?);
    let wallet = request.intent.wallet;
    let lose = wallet::Command::Lose { transfer: id, utxos: foreign.utxos.clone() };
    let mut events = ended.and(state.decide_wallet(wallet, lose)?);
    if let Some(next) = foreign.next_nonce {
        let skipped = AccountNoncesSkipped { from: request.sender(), next };
        events = events.and(state.decide_wallet(wallet, wallet::Command::SkipNonces(skipped))?);
    }
    Ok(events.and(execution::void_all_proposals(state, transfer, &reason)?))
}

impl ForeignTransaction {
    /// Refuses a transaction that can't have invalidated the transfer.
    fn check(&self, transfer: &Transfer) -> Result<(), Refusal> {
        match transfer.request().map(|request| request.intent.network().funds()) {
            Some(
                FundsModel::AccountWithMarker
                | FundsModel::AccountWithExpiry
                | FundsModel::NodeBalance,
            ) => {
                return ErrorCode::TransferState
                    .refuse(reasons::foreign_transaction_cannot_conflict());
            }
            Some(FundsModel::Utxo | FundsModel::AccountWithNonce) | None => {}
        }
        let is_hex_digit = |byte: u8| byte.is_ascii_digit() || (b'a'..=b'f').contains(&byte);
        let txid = self.transaction.as_str();
        if txid.len() != 64 || !txid.bytes().all(is_hex_digit) {
            return ErrorCode::TransferState.refuse(reasons::foreign_txid_malformed());
        }
        let mut signed =
            transfer.attempts().into_iter().flat_map(|attempts| attempts.complete.values());
        if signed.any(|attempt| attempt.signed.transaction == self.transaction) {
            return ErrorCode::TransferState.refuse(reasons::foreign_transaction_is_own());
        }
        Ok(())
    }
}

/// Builds the approval message for an ordinary cancellation, including its highest fee.
fn cancellation_message(state: &State, id: TransferId) -> Message {
    let message = Message::default()
        .field("CANCEL", "a pending transfer, by a transaction that makes it impossible")
        .field(
            "Goes back:",
            "what it would have spent, less that transaction's fee, to its wallet",
        );
    let Some(request) = state.transfer(id).request() else {
        return message;
    };
    let approved = request.intent.max_fee;
    let native = request.intent.network().native_asset();
    let max = subsidy::max_cancellation_cost(state, request);
    let excess =
        phrase!("the gas station pays what is above {}", quantity(state, approved, native));
    let was_rolled_back = state.governance.in_force().is_ok_and(|it| it.rollbacks > 0);
    let lost = "that nothing signed in entries that a rollback abandoned has paid it, or still can";
    message
        .field("Max fee:", quantity(state, max, native))
        .fields("", (max > approved).then_some(excess))
        .fields("CHECK FIRST:", was_rolled_back.then_some(lost))
}

/// Builds the approval message for closing a transfer because of a foreign transaction.
///
/// It tells approvers to verify everything with their own node. A compromised server could lie, and
/// if the payment still confirms, it can be made twice.
fn exclusion_message(state: &State, id: TransferId, foreign: &ForeignTransaction) -> Message {
    let request = state.transfer(id).request();
    let wallet = request.and_then(|request| state.active_wallet(request.intent.wallet).ok());
    let balance = wallet.and_then(|wallet| wallet.funds.balance().ok());
    let reserved = balance.and_then(|balance| balance.reserved.get(&id));
    let nonce = reserved.and_then(|reserved| reserved.account_nonce);
    let is_safe = request.is_some_and(|request| state.is_safe(request.intent.wallet));
    let safe =
        wallet.filter(|_| is_safe).and_then(|wallet| wallet.addresses.at(AddressPath::OMNIBUS));
    let nonce = nonce.map(|nonce| match safe {
        Some(safe) => phrase!("nonce {} of the Safe {}", nonce, safe),
        None => phrase!("account nonce {}", nonce),
    });
    let after_revert = "that the Safe's `nonce()` is above that nonce. A call that reverted uses none, and anyone can then still execute this payment";
    let utxos = foreign.utxos.iter().map(|utxo| phrase!("{}", utxo));
    let next_nonce = |next| phrase!("{}, because others have used all below it", next);
    // A transaction that was lost when the log was restored may pay only some members of a batch.
    let is_batch = request.is_some_and(transfer::TransferRequest::is_batch);
    let must_not = if is_batch { "make any of the payments below" } else { "be this payment" };
    // Nothing can book the payment if a reorg revives it.
    let network = request.map(|request| request.intent.network());
    let depth = network.zip(state.policy().ok()).map(|(at, policy)| policy.finalized_after(at));
    let depth = depth.map(|blocks| phrase!("have {} confirmations, and must not ", blocks));
    let check = "all of this, with a node of your own; the transaction must ";
    let ancestor =
        "it may instead have replaced the transaction that created such a UTXO, or an earlier one";
    Message::default()
        .field("CANCEL", "a pending transfer that others have made impossible")
        .field("By:", phrase!("transaction {}, which this log didn't make", foreign.transaction))
        .field("Which spent:", Phrase::join(", ", nonce.into_iter().chain(utxos)))
        .fields("", (!foreign.utxos.is_empty()).then_some(ancestor))
        .field("Goes back:", "all that is locked for the transfer, so it can be requested again")
        .fields("Next nonce:", foreign.next_nonce.map(next_nonce))
        .and(unverified_grounds())
        .field("CHECK FIRST:", phrase!("{}{}{}", check, depth, must_not))
        .fields("Also check:", safe.map(|_| after_revert))
}
