//! Holds: what accounts reserve for a transfer. A token and the fee for its payment are two holds, in
//! two accounts.

use super::{Events, custody};
use crate::{
    AccountId, Aggregate as _, Amount, Intent, Refusal, Rule, State, Stream, Sums, account,
    transfer::{ConfirmedPayment, TransferRequest},
};

/// Adds the events of an account's command to the decision.
fn add(
    state: &State,
    id: AccountId,
    command: account::Command,
    decision: &mut Events,
) -> Result<(), Refusal> {
    decision.add(Stream::Account(id), custody::account(state, id)?.decide(command)?);
    Ok(())
}

/// Reserves each sum in the account that pays it.
pub(super) fn place(
    state: &State,
    intent: &Intent,
    sums: &Sums,
    decision: &mut Events,
) -> Result<(), Refusal> {
    let transfer = intent.transfer;
    for (&asset, &amount) in sums {
        let hold = account::Command::PlaceHold { transfer, asset, amount };
        add(state, intent.payer(asset), hold, decision)?;
    }
    Ok(())
}

/// Releases all holds, because the transfer came to nothing.
pub(crate) fn void(state: &State, intent: &Intent, decision: &mut Events) -> Result<(), Refusal> {
    for id in intent.payers() {
        add(state, id, account::Command::VoidHold { transfer: intent.transfer }, decision)?;
    }
    Ok(())
}

/// Raises the hold for the network's fee. `sums` is everything that the transfer reserves from
/// now on.
pub(crate) fn raise(
    state: &State,
    intent: &Intent,
    sums: &Sums,
    decision: &mut Events,
) -> Result<(), Refusal> {
    let amount = sums.get(&intent.network().native_asset()).copied().unwrap_or_default();
    let raise = account::Command::RaiseHold { transfer: intent.transfer, amount };
    add(state, intent.fees_from, raise, decision)
}

/// How accounts and the institution share the cost of a transaction.
struct Split {
    /// From the account to the recipient.
    paid: Amount,
    /// From the account to the network.
    fee: Amount,
    /// Paid by the institution: what is above the approved fee cap, or above the hold.
    institution_share: Amount,
}

/// Splits `paid` and `fee` between one account, which has reserved `hold`, and the institution.
fn split(
    request: &TransferRequest,
    id: AccountId,
    hold: Amount,
    paid: Amount,
    fee: Amount,
) -> Split {
    let intent = &request.intent;
    // No account loses what an internal move moves.
    let paid = if id == intent.account && request.internal.is_none() { paid } else { Amount::ZERO };
    let fee = if id == intent.fees_from { fee } else { Amount::ZERO };
    let rest = |total: Amount, part| total.checked_sub(part).unwrap_or_default();
    // After a reorganisation, another attempt can pay more than was reserved again.
    let own_paid = paid.min(hold);
    let own_fee = fee.min(intent.fee_cap).min(rest(hold, own_paid));
    let institution_share =
        rest(paid, own_paid).checked_add(rest(fee, own_fee)).unwrap_or_default();
    Split { paid: own_paid, fee: own_fee, institution_share }
}

/// Posts what a final transaction took.
pub(super) fn post(
    state: &State,
    request: &TransferRequest,
    paid: Amount,
    fee: Amount,
    decision: &mut Events,
) -> Result<(), Refusal> {
    let Intent { transfer, wallet, .. } = request.intent;
    for id in request.intent.payers() {
        let holds = &custody::account(state, id)?.claim()?.holds;
        let hold = holds.get(&transfer).copied().unwrap_or_default();
        let Split { paid, fee, institution_share } = split(request, id, hold, paid, fee);
        let post = account::Command::PostHold {
            account: id,
            transfer,
            wallet,
            paid,
            fee,
            institution_share,
        };
        add(state, id, post, decision)?;
    }
    Ok(())
}

/// Reserves again what a payment took, because a reorganisation undid it.
pub(super) fn restore(
    state: &State,
    payment: &ConfirmedPayment,
    decision: &mut Events,
) -> Result<(), Refusal> {
    let confirmed = &payment.confirmed;
    let request = &payment.attempts.request;
    let Intent { transfer, wallet, .. } = request.intent;
    for id in request.intent.payers() {
        let hold = payment.holds.get(&id).copied().unwrap_or_default();
        let Split { paid, fee, institution_share } =
            split(request, id, hold, confirmed.paid, confirmed.fee);
        let amount = paid.checked_add(fee).ok_or_else(|| {
            let reason = "payment and fee together pass 2^128 base units";
            Refusal::new(Rule::AmountInvalid, reason)
        })?;
        let restore =
            account::Command::Restore { account: id, transfer, wallet, amount, institution_share };
        add(state, id, restore, decision)?;
    }
    Ok(())
}
