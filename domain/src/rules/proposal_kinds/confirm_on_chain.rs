//! The `confirm_on_chain` proposal: compliance officers attest a fact in place of unresponsive
//! observers.
//!
//! Observers are independent services that verify the server's claims about a chain with their own
//! nodes. The officers must check the chain themselves, so the approval message lists everything
//! that they need to compare.

use super::{hold_deposit::deposit_facts, prelude::*, transfer::describe_transfer};
use crate::{
    aggregates::{
        approvals::proposal::ConfirmOnChain,
        assurance::attestation::{AttestedFact, ObservedBy, TransferOutcome},
        compliance::screening::ScreeningSubject,
        transfers::transfer::ReturnPurpose,
    },
    rules::{assurance::observers, compliance::screening, fact_content},
};
use strongroom_primitives::{TransferId, WalletId};

impl ProposalAction for ConfirmOnChain {
    /// Excludes a withdrawal's initiator from attesting that it is unpaid, which would allow it to
    /// be made again.
    fn quorums(&self, state: &State, default_quorums: Quorums) -> Result<Quorums, Refusal> {
        let (AttestedFact::Unpaid { transfer, .. }
        | AttestedFact::Outcome(transfer)
        | AttestedFact::PaymentOrphaned(transfer)) = self.fact
        else {
            return Ok(default_quorums);
        };
        screening::quorums(state, &ScreeningSubject::Transfer(transfer), default_quorums)
    }

    fn execute(&self, state: &State, approved: &ApprovedProposal) -> DecisionResult {
        observers::check_manual_eligible(state, self.fact)?;
        if fact_content(state, self.fact) != Some(self.content) {
            return ErrorCode::AttestationInvalid.refuse(reasons::attested_fact_changed());
        }
        Ok(observers::record(ObservedBy::Officers(approved.id), [self.fact].into()))
    }

    fn text(&self, state: &State, names: LabelResolver<'_>) -> Message {
        let Self { fact, content } = *self;
        let details = match fact {
            _ if fact_content(state, fact) != Some(content) => {
                Message::default().field("REJECT:", "the log's record of this has changed")
            }
            AttestedFact::Deposit(id) => deposit_facts(state, names, id),
            AttestedFact::Unpaid { transfer, .. } => {
                describe_transfer(state, names, transfer).and(transactions(state, transfer))
            }
            AttestedFact::Outcome(id) => {
                describe_transfer(state, names, id).and(describe_outcome(state, id))
            }
            AttestedFact::DepositOrphaned(id) => {
                describe_reorg(state, fact).and(deposit_facts(state, names, id))
            }
            AttestedFact::PaymentOrphaned(_) => describe_reorg(state, fact),
            AttestedFact::Reserve { .. } => Message::default(),
            AttestedFact::SafeDeployed(id) => describe_safe(state, names, id),
        };
        Message::default()
            .field("CONFIRM", phrase!("instead of the observers, that {}", fact))
            .field(
                "CHECK FIRST:",
                "all of this, with a node or an explorer that the server doesn't control",
            )
            .and(details)
            .field("Content:", content)
    }
}

/// Shows the transaction, result, block and fee that the server claims for a transfer.
fn describe_outcome(state: &State, id: TransferId) -> Message {
    let outcome = state.reconciliation.attestations.claimed_outcome(id);
    let Some((outcome, attempts)) = outcome.zip(state.transfer(id).attempts()) else {
        return Message::default();
    };
    let TransferOutcome { attempt, block, is_paid, fee, executed_in, .. } = outcome;
    let mined = attempts.txid(*attempt);
    // A CPFP child pays the destination nothing, so approvers must also look up its payment.
    let payment = attempts.package(*attempt).ok().and_then(|package| package.first().copied());
    let payment =
        payment.map(|payment| &payment.signed.transaction).filter(|id| Some(*id) != mined);
    let message = Message::default()
        .fields("Mined:", mined)
        .fields("CPFP child of:", payment)
        .fields("Executed in:", executed_in.as_ref())
        .field("Result:", if *is_paid { "the destination was paid" } else { "NOTHING was paid" })
        .field("Block:", phrase!("{} {}", block.height, block.hash))
        .field("Fee:", quantity(state, *fee, attempts.request.intent.network().native_asset()));
    if *is_paid { message } else { message.and(transactions(state, id)) }
}

/// Shows the address, threshold and owners that a Safe must have.
fn describe_safe(state: &State, names: LabelResolver<'_>, id: WalletId) -> Message {
    let key = state.active_wallet(id).and_then(|wallet| state.key(wallet.key).existing());
    let setup = key.ok().and_then(|key| str::from_utf8(key.public_package.as_slice()).ok());
    super::rotate::describe_wallet(state, names, id, "Wallet:")
        .fields("Safe:", setup.map(Phrase::untrusted))
        .field("Also check:", "that it is a proxy of the canonical SafeL2 1.5.0")
}

/// Shows the block that the server claims is no longer on its chain.
fn describe_reorg(state: &State, fact: AttestedFact) -> Message {
    let open = state.reconciliation.attestations.claim(fact);
    let orphaned =
        open.and_then(|open| open.claim.orphaned_block(state)).map(|(network, block)| {
            phrase!("block {} of {} must NOT have the hash {}", block.height, network, block.hash)
        });
    Message::default().fields("Replaced:", orphaned)
}

/// Lists the signed transactions. A compromised server could hide others, so approvers must also
/// check the destination.
fn transactions(state: &State, id: TransferId) -> Message {
    let attempts = state.transfer(id).attempts();
    let mut message = Message::default();
    for attempt in attempts.into_iter().flat_map(|attempts| attempts.complete.values()) {
        let is_cancellation = attempt.returns == Some(ReturnPurpose::Cancellation);
        let purpose = if is_cancellation { "Cancellation:" } else { "Transaction:" };
        message = message.field(purpose, &attempt.signed.transaction);
    }
    let completion = state.reconciliation.gates.completion(id).map(|(_, at, _)| {
        phrase!(
            "an earlier gate reported this as paid: reject if {} is the payment's preimage",
            at.hash
        )
    });
    message.fields("WARNING:", completion).field(
        "Also check:",
        "that no other transaction has made this payment, and that none still can",
    )
}
