//! Lets compliance officers stand in for observers that don't answer. They look at the chain themselves.

use super::{
    credit_difference::surplus_facts, prelude::*, transfer::payment_under_way,
    withhold::deposit_facts,
};
use crate::{
    DepositId, Digest, TransferId,
    clearance::About,
    decision::{clearance, fact_content, observers},
    observation::{ChainFact, ObservedBy},
    transfer::{Confirmed, ReturnPurpose, Transfer},
};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ConfirmOnChain {
    pub fact: ChainFact,
    /// The hash of what the log says about the fact ([`fact_content`]), so that the server can't change that between two
    /// approvals. The API fills it in.
    #[serde(default)]
    pub content: Digest,
}

impl Question for ConfirmOnChain {
    /// The maker of a payment has no say about whether it can be made again.
    fn quorums(&self, state: &State, governance: Quorums) -> Result<Quorums, Refusal> {
        let ChainFact::Unpaid { transfer, .. } = self.fact else { return Ok(governance) };
        clearance::quorums(state, &About::Transfer(transfer), governance)
    }

    fn carry_out(&self, state: &State, approved: &ApprovedProposal<'_>) -> Decided {
        observers::check_open_to_officers(state, self.fact)?;
        if fact_content(state, self.fact) != Some(self.content) {
            let reason = "the log says something else about it now: propose it again";
            return Rule::ObservationInvalid.refuse(reason);
        }
        Ok(observers::record(ObservedBy::Officers(approved.id), [self.fact].into()))
    }

    fn text(&self, state: &State, names: Names<'_>) -> String {
        let Self { fact, content } = *self;
        let details = match fact {
            _ if fact_content(state, fact) != Some(content) => {
                "DECLINE:      the log says something else about it now\n".to_owned()
            }
            ChainFact::Deposit(id) => {
                deposit_facts(state, names, id) + &block_and_senders(state, id)
            }
            ChainFact::Difference(id) => surplus_facts(state, names, id).unwrap_or_default(),
            ChainFact::Paid(id) => confirmed_payment(state, id),
            ChainFact::Unpaid { transfer, .. } => {
                payment_under_way(state, names, transfer) + &transactions(state, transfer)
            }
            ChainFact::Reserve { .. } => String::new(),
        };
        format!(
            "CONFIRM       instead of the observers, that {fact}\n\
             CHECK FIRST:  all of this, with a node or an explorer that the server doesn't control\n\
             {details}Content:      {content}\n"
        )
    }
}

fn block_and_senders(state: &State, id: DepositId) -> String {
    let Some(seen) = state.deposit(id).seen() else { return String::new() };
    let mut text = format!("Block:        {} {}\n", seen.block.height, escaped(&seen.block.hash));
    for sender in seen.senders.iter().flatten() {
        let ours =
            state.network_of(seen.wallet).filter(|network| state.is_own_address(*network, sender));
        let warning = if ours.is_some() { ", WHICH IS AN ADDRESS OF OURS" } else { "" };
        // Writing to a String doesn't fail.
        let _ = writeln!(text, "From:         {sender}{warning}");
    }
    text
}

fn confirmed_payment(state: &State, id: TransferId) -> String {
    let Some(Transfer::Confirmed(payment)) = state.transfers.get(&id) else { return String::new() };
    let network = payment.attempts.request.intent.network();
    let Confirmed { transaction, block, fee, .. } = &payment.confirmed;
    format!(
        "Succeeded:    transaction {}\nOn:           {network}\nBlock:        {} {}\nFee:          {}\n",
        escaped(transaction),
        block.height,
        escaped(&block.hash),
        quantity(state, *fee, network.native_asset()),
    )
}

/// Lists the signed transactions. The server may hide others, so approvers must look at the destination too.
fn transactions(state: &State, id: TransferId) -> String {
    let attempts = state.transfer(id).attempts();
    let mut text = String::new();
    for attempt in attempts.into_iter().flat_map(|attempts| attempts.complete.values()) {
        let is_cancellation = attempt.returns == Some(ReturnPurpose::Cancellation);
        let purpose = if is_cancellation { "Cancellation:" } else { "Transaction: " };
        // Writing to a String doesn't fail.
        let _ = writeln!(text, "{purpose} {}", escaped(&attempt.signed.transaction));
    }
    text + "Also check:   that no other transaction has made this payment, and that none still can\n"
}
