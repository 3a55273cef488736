//! The `credit_discrepancy` proposal: credits a client with a surplus, meaning funds that a wallet
//! holds on chain but that the log doesn't record.
//!
//! The address that holds the surplus identifies the client. The credit is recorded as a deposit
//! and closes the discrepancy.

use super::prelude::*;
use crate::{
    Amount, DiscrepancyId,
    attestation::AttestedFact,
    decision::{credited_account, deposits, observers},
    deposit::{DepositOrigin, DepositSeen},
    reconciliation::{self, DiscrepancyCredited, DiscrepancyKind, Gap},
};

/// A proposal to credit a reconciliation surplus to the client whose address holds it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CreditDiscrepancy {
    /// The open discrepancy that records the surplus.
    pub discrepancy: DiscrepancyId,
    /// The amount to credit, in base units: all or part of the surplus.
    pub amount: Amount,
}

impl ProposalAction for CreditDiscrepancy {
    fn execute(&self, state: &State, approved: &ApprovedProposal<'_>) -> DecisionResult {
        let Self { discrepancy, amount } = *self;
        let unknown_owner = || {
            let reason = reasons::surplus_owner_unknown();
            Refusal::new(ErrorCode::DiscrepancyState, reason)
        };
        let surplus = state.reconciliation.surplus(discrepancy, amount)?;
        let DiscrepancyKind::Balance { wallet, asset, block, address: Some(address), .. } = surplus
        else {
            return Err(unknown_owner());
        };
        let wallet = *wallet;
        let asset = *asset;
        let derived = state.active_wallet(wallet)?.addresses.get(address);
        let owner = derived.and_then(|derived| derived.account).ok_or_else(unknown_owner)?;
        let account = credited_account(state, owner, asset)?;
        if !state.accounts.contains_key(&account) {
            return ErrorCode::AccountState.refuse(reasons::credit_account_missing(asset));
        }
        observers::check(state, AttestedFact::Discrepancy(discrepancy))?;
        let seen = DepositSeen {
            wallet,
            address: address.clone(),
            account,
            asset,
            amount,
            origin: DepositOrigin::Discrepancy,
            locator: format!("discrepancy-{discrepancy}"),
            block: block.clone(),
            source_addresses: None,
        };
        let credited = DiscrepancyCredited { discrepancy, proposal: approved.id, amount };
        let credit = reconciliation::Command::Credit(credited);
        let closed = decide_on(Stream::Reconciliation, &state.reconciliation, credit)?;
        Ok(closed.and(deposits::record_and_credit(state, &seen)?))
    }

    fn text(&self, state: &State, names: LabelResolver<'_>) -> Message {
        discrepancy_facts(state, names, self.discrepancy, self.amount)
            .unwrap_or_else(|| Message::default().field("CREDIT", "nothing: it is closed"))
            .field("Discrepancy:", self.discrepancy)
    }
}

/// Describes a credit with the address, the block and both balances, so that approvers can verify
/// them on chain. Returns `None` if no such discrepancy is open, or if it can't be attributed to a
/// client.
fn discrepancy_facts(
    state: &State,
    names: LabelResolver<'_>,
    id: DiscrepancyId,
    amount: Amount,
) -> Option<Message> {
    let discrepancy = state.reconciliation.get(id)?;
    let DiscrepancyKind::Balance { wallet, asset, ledger, chain, address, block } =
        &discrepancy.kind
    else {
        return None;
    };
    let active_wallet = state.active_wallet(*wallet).ok()?;
    let asset = *asset;
    let address = address.as_ref()?;
    let owner = active_wallet.addresses.get(address)?.account?;
    let account = credited_account(state, owner, asset).ok()?;
    let client = state.active_account(owner).ok()?.client;
    let message = Message::default()
        .field("CREDIT", quantity(state, amount, asset))
        .field("To account:", names.id(LabelTarget::Account(account)))
        .field("Of client:", names.id(LabelTarget::Client(client)))
        .field("Because:", "it reached the client's address, and no transaction to it shows that")
        .field("Address:", address)
        .field("On:", active_wallet.network)
        .field("In wallet:", names.id(LabelTarget::Wallet(*wallet)))
        .field(
            "Chain has:",
            phrase!("{} after block {}", quantity(state, *chain, asset), block.height),
        )
        .field("Log has:", quantity(state, *ledger, asset))
        .field("Found at:", discrepancy.at);
    Some(message)
}

/// Describes the credit of a discrepancy's whole surplus, which a quorum could approve later.
pub(super) fn surplus_facts(
    state: &State,
    names: LabelResolver<'_>,
    id: DiscrepancyId,
) -> Option<Message> {
    let Gap::More(surplus) = state.reconciliation.get(id)?.kind.gap() else { return None };
    Some(
        Message::default()
            .line("Then a quorum can")
            .and(discrepancy_facts(state, names, id, surplus)?),
    )
}
