//! The steps of a transfer, from its first attempt to its end. Signers hear of an attempt only once
//! the log has it, and the wallet has reserved what it spends. From then on a signed transaction
//! may exist that the log doesn't know. So the money is free again only if no payment can follow,
//! for example because every signer that an attempt named has abstained. `chains` builds and reads
//! the transactions.

use super::{Events, custody, freeze, holds, moves, observers, proposal, signers, stuck};
use crate::{
    Aggregate as _, Amount, FundsModel, Intent, ProposalId, Refusal, Rule, State, Stream,
    Timestamp, TransferId, cancellation,
    command::Spends,
    key::{ActiveKey, Custody},
    proposal::{Fulfilled, ProposalEvent},
    statement,
    transfer::{
        self, Abstention, AttemptAuthorised, AttemptFound, AttemptRefused, AttemptSigned, Attempts,
        Confirmed, PartiallySigned, Transfer, TransferRequest,
    },
    wallet::{self, AccountNonceReserved, Coin, CoinsReserved, Holding},
};
use std::collections::BTreeSet;

pub(crate) fn find(state: &State, id: TransferId) -> Result<&Transfer, Refusal> {
    state.transfers.get(&id).ok_or_else(|| {
        Refusal::new(
            Rule::TransferState,
            "there is no such transfer, or it ended more than a week ago",
        )
    })
}

pub(crate) fn find_request(
    state: &State,
    id: TransferId,
) -> Result<(&Transfer, &TransferRequest), Refusal> {
    let transfer = find(state, id)?;
    match transfer.request() {
        Some(request) => Ok((transfer, request)),
        None => transfer.not_now(),
    }
}

/// Checks that an attempt names as many different holders of the key as must sign. With a multisig
/// key, outside cosigners can make the other signatures.
fn check_signers(attempt: &AttemptAuthorised, key: &ActiveKey) -> Result<(), Refusal> {
    let distinct: BTreeSet<_> = attempt.signers.iter().collect();
    let are_holders = attempt.signers.iter().all(|id| key.index_of(*id).is_some());
    let threshold = usize::from(key.plan.threshold);
    let are_enough = match key.plan.protocol.custody() {
        Custody::Shares | Custody::Whole => distinct.len() == threshold,
        Custody::Cosigners => distinct.len().saturating_add(key.cosigners.len()) >= threshold,
    };
    if !are_holders || !are_enough || distinct.len() != attempt.signers.len() {
        let reason = match key.plan.protocol.custody() {
            Custody::Shares | Custody::Whole => {
                format!("an attempt must name {threshold} different holders of its key")
            }
            Custody::Cosigners => format!(
                "an attempt must name different holders of its key, and enough for {threshold} \
                 signatures together with its {} outside cosigners",
                key.cosigners.len()
            ),
        };
        return Err(Refusal::new(Rule::AttemptState, reason));
    }
    Ok(())
}

/// Returns the paying wallet and its key. Refuses an attempt that uses another key, that too few
/// holders could sign, or that names a quarantined signer.
pub(crate) fn check_attempt<'a>(
    state: &'a State,
    intent: &Intent,
    attempt: &AttemptAuthorised,
) -> Result<(&'a Holding, &'a ActiveKey), Refusal> {
    let holding = custody::wallet(state, intent.wallet)?.holding()?;
    let key = custody::key(state, holding.key)?.active()?;
    if attempt.key != holding.key {
        let reason = format!("the wallet's key is {}, not {}", holding.key, attempt.key);
        return Err(Refusal::new(Rule::KeyState, reason));
    }
    check_signers(attempt, key)?;
    signers::check_trusted(state, &attempt.signers)?;
    Ok((holding, key))
}

/// Checks that the time lock is over: `delay_s` after the entry that approved the transfer.
pub(crate) fn check_released(
    request: &TransferRequest,
    delay_s: u64,
    now: Timestamp,
) -> Result<(), Refusal> {
    if delay_s == 0 {
        return Ok(());
    }
    let Some(approved_at) = request.approved_at else {
        return Err(Refusal::new(Rule::TimeLock, "the transfer is not approved"));
    };
    let released_at = approved_at.plus_seconds(delay_s);
    if now < released_at {
        let reason = format!("the transfer waits until {released_at}");
        return Err(Refusal::new(Rule::TimeLock, reason));
    }
    Ok(())
}

/// Authorises an attempt, and reserves in the wallet what it spends.
pub(super) fn authorise(
    state: &State,
    id: TransferId,
    attempt: AttemptAuthorised,
    spends: Spends,
    now: Timestamp,
) -> Result<Events, Refusal> {
    let (transfer, request) = find_request(state, id)?;
    let intent = &request.intent;
    freeze::check(state, intent)?;
    check_released(request, request.delay_s, now)?;
    check_attempt(state, intent, &attempt)?;
    signers::check_programs(state, &attempt.signers)?;
    let reserve_balance = |account_nonce, own_pays_fee| {
        let transfer = id;
        let from = request.sender();
        let sums = intent.set_aside()?;
        let reserved = AccountNonceReserved { transfer, from, account_nonce, own_pays_fee, sums };
        Ok::<_, Refusal>(wallet::Command::ReserveNonce(reserved))
    };
    let reserve = match spends {
        Spends::Coins(outpoints) => {
            moves::check_coins(request, &outpoints)?;
            // A later attempt spends the same coins.
            if matches!(transfer, Transfer::Approved(_)) {
                cancellation::check_coins(state, request, &outpoints)?;
            }
            wallet::Command::ReserveCoins(CoinsReserved { transfer: id, outpoints })
        }
        Spends::AccountNonce(nonce) => reserve_balance(Some(nonce), false)?,
        Spends::Balance { own_pays_fee } => reserve_balance(None, own_pays_fee)?,
    };
    let wallet = custody::wallet(state, intent.wallet)?;
    let reserved = wallet.decide(reserve)?;
    let has_other_bytes =
        transfer.attempts().is_some_and(|attempts| attempts.current.unsigned != attempt.unsigned);
    let events = transfer.decide(transfer::Command::Authorise(attempt))?;
    // Only its expiry excludes an earlier transaction here, and signers can't see whether a block had it before.
    if has_other_bytes && intent.network().funds() == FundsModel::Expiring {
        observers::check_unpaid(state, transfer)?;
    }
    Ok(Events::default()
        .with(Stream::Wallet(intent.wallet), reserved)
        .with(Stream::Transfer(id), events))
}

fn on_transfer(
    state: &State,
    id: TransferId,
    command: transfer::Command,
) -> Result<Events, Refusal> {
    let events = find(state, id)?.decide(command)?;
    Ok(Events::default().with(Stream::Transfer(id), events))
}

pub(super) fn record_refusal(
    state: &State,
    id: TransferId,
    refused: AttemptRefused,
) -> Result<Events, Refusal> {
    on_transfer(state, id, transfer::Command::RecordRefusal(refused))
}

/// Records a cosigner's partial signature, which `chains` has verified. The place is that of the
/// cosigner's key in the wallet's descriptor, counted from 1.
pub(super) fn record_partial(
    state: &State,
    id: TransferId,
    partial: PartiallySigned,
) -> Result<Events, Refusal> {
    let refuse = |reason: String| Err(Refusal::new(Rule::AttemptState, reason));
    let transfer = find(state, id)?;
    let Some(attempts) = transfer.attempts() else { return transfer.not_now() };
    let key = custody::key(state, attempts.current.key)?.existing()?;
    let cosigner_count = match key.plan.protocol.custody() {
        Custody::Cosigners => key.holders.len().saturating_add(key.cosigners.len()),
        Custody::Shares | Custody::Whole => {
            return refuse("its wallet has a single key, so there are no cosigners".to_owned());
        }
    };
    if !(1..=cosigner_count).contains(&usize::from(partial.place)) {
        return refuse(format!(
            "the wallet has places 1 to {cosigner_count}, not {}",
            partial.place
        ));
    }
    on_transfer(state, id, transfer::Command::RecordPartial(partial))
}

pub(super) fn record_signed(
    state: &State,
    id: TransferId,
    signed: AttemptSigned,
) -> Result<Events, Refusal> {
    on_transfer(state, id, transfer::Command::RecordSigned(signed))
}

/// Records that the network has an earlier attempt, as `chains` has checked.
pub(super) fn record_found(
    state: &State,
    id: TransferId,
    attempt: AttemptFound,
) -> Result<Events, Refusal> {
    on_transfer(state, id, transfer::Command::RecordFound(attempt))
}

pub(super) fn record_broadcast(
    state: &State,
    id: TransferId,
    attempt: u32,
) -> Result<Events, Refusal> {
    on_transfer(state, id, transfer::Command::RecordBroadcast { attempt })
}

pub(super) fn confirm(
    state: &State,
    id: TransferId,
    confirmed: Confirmed,
    change: Vec<Coin>,
) -> Result<Events, Refusal> {
    // The worker may repeat this step, for example after a crash.
    if find(state, id)?.is_confirmed() {
        return Ok(Events::default());
    }
    let (transfer, request) = find_request(state, id)?;
    // Otherwise the same UTXO would count in the wallet that a sweep empties, and in its successor.
    if !change.is_empty() && !request.has_change() && !request.joins_coins() {
        let reason = "everything that this move spends goes to its destination: it has no change";
        return Err(Refusal::new(Rule::InternalMove, reason));
    }
    let paid = confirmed.paid;
    let fee = confirmed.fee;
    let outpoint = confirmed.outpoint();
    let change_txid = stuck::transaction_with_change(transfer, confirmed.attempt, confirmed.child)
        .unwrap_or_default();
    let events = transfer.decide(transfer::Command::Confirm(confirmed))?;
    let mut decision = Events::default().with(Stream::Transfer(id), events);
    charge(state, request, paid, fee, &mut decision)?;
    stuck::add_change(state, request.intent.wallet, change, change_txid, &mut decision)?;
    moves::arrive(state, request, paid, outpoint, &mut decision)?;
    fulfil(state, request.proposal, &mut decision);
    let reason = "the payment was final before it could be cancelled";
    burn(state, stuck::cancellation_proposal(transfer), reason, &mut decision)?;
    Ok(decision)
}

/// Whether the proposal is open or approved. A payment's proposal is closed after its first
/// confirmation, even if a reorganisation undoes that.
fn is_open_or_approved(state: &State, id: ProposalId) -> bool {
    state.proposals.get(&id).is_some_and(|proposal| proposal.answers().is_some())
}

/// Closes a proposal, because what it approved has happened.
pub(super) fn fulfil(state: &State, proposal: Option<ProposalId>, decision: &mut Events) {
    if let Some(id) = proposal.filter(|id| is_open_or_approved(state, *id)) {
        decision.add(Stream::Proposal(id), vec![ProposalEvent::from(Fulfilled {})]);
    }
}

/// Voids the approvals of proposals that can't be carried out any more.
pub(crate) fn burn(
    state: &State,
    proposals: impl IntoIterator<Item = ProposalId>,
    reason: &str,
    decision: &mut Events,
) -> Result<(), Refusal> {
    for id in proposals.into_iter().filter(|id| is_open_or_approved(state, *id)) {
        let burn = crate::proposal::Command::Burn { reason: reason.to_owned() };
        decision.add(Stream::Proposal(id), proposal::find(state, id)?.decide(burn)?);
    }
    Ok(())
}

/// Voids all approvals of a transfer that is over.
pub(crate) fn burn_all(
    state: &State,
    transfer: &Transfer,
    reason: &str,
    decision: &mut Events,
) -> Result<(), Refusal> {
    let payment = transfer.request().and_then(|request| request.proposal);
    burn(state, payment.into_iter().chain(stuck::cancellation_proposal(transfer)), reason, decision)
}

/// Posts the holds and marks the wallet's funds as spent.
pub(super) fn charge(
    state: &State,
    request: &TransferRequest,
    paid: Amount,
    fee: Amount,
    decision: &mut Events,
) -> Result<(), Refusal> {
    holds::post(state, request, paid, fee, decision)?;
    let wallet = request.intent.wallet;
    let spent = request.intent.leaves(paid, fee)?;
    let command = wallet::Command::Spend { transfer: request.intent.transfer, spent };
    let events = custody::wallet(state, wallet)?.decide(command)?;
    decision.add(Stream::Wallet(wallet), events);
    Ok(())
}

/// Checks that every signer named by an attempt has abstained, so it promises that it never signs the
/// payment. Dishonest signers may lie, but each attempt also needs the signature of an honest one.
fn check_abstentions(
    state: &State,
    attempts: &Attempts,
    abstentions: &[Abstention],
) -> Result<(), Refusal> {
    let refuse = |reason: String| Err(Refusal::new(Rule::TransferAbstentions, reason));
    let charter = state.charter.in_force()?;
    let key = custody::key(state, attempts.current.key)?.existing()?;
    if !key.cosigners.is_empty() {
        let reason = "outside cosigners can't abstain: cancel the transfer instead";
        return refuse(reason.to_owned());
    }
    let transfer = attempts.request.intent.transfer;
    let mut missing = attempts.named.clone();
    for Abstention { signer, signature } in abstentions {
        let text = statement::abstention(charter.log, transfer, *signer);
        let enrolled = charter.signers.get(signer);
        let is_valid = enrolled
            .is_some_and(|enrolment| statement::verify(&enrolment.identity_key, &text, signature));
        if !is_valid || !missing.remove(signer) {
            return refuse(format!(
                "the abstention of {signer} is invalid or repeated, or no attempt named this signer"
            ));
        }
    }
    match missing.first() {
        None => Ok(()),
        Some(signer) => refuse(format!("signer {signer} has not abstained, so it may have signed")),
    }
}

/// Ends a transfer without a payment, and frees its funds.
#[expect(clippy::needless_pass_by_value, reason = "the command has it")]
pub(super) fn fail(
    state: &State,
    id: TransferId,
    reason: String,
    abstentions: Vec<Abstention>,
) -> Result<Events, Refusal> {
    let (transfer, request) = find_request(state, id)?;
    let intent = &request.intent;
    if let Transfer::Signing(attempts) = transfer {
        check_abstentions(state, attempts, &abstentions)?;
    }
    let events =
        transfer.decide(transfer::Command::Fail { reason: reason.clone(), abstentions })?;
    let mut decision = Events::default().with(Stream::Transfer(id), events);
    release(state, intent, &mut decision)?;
    burn_all(state, transfer, &reason, &mut decision)?;
    Ok(decision)
}

/// Frees what accounts and the wallet had reserved for a transfer that ends without a payment.
pub(super) fn release(
    state: &State,
    intent: &Intent,
    decision: &mut Events,
) -> Result<(), Refusal> {
    holds::void(state, intent, decision)?;
    let wallet = custody::wallet(state, intent.wallet)?;
    if wallet.holding()?.funds.is_reserved(intent.transfer) {
        let released = wallet.decide(wallet::Command::Release { transfer: intent.transfer })?;
        decision.add(Stream::Wallet(intent.wallet), released);
    }
    Ok(())
}

/// Lets one officer stop a transfer. Once signers may have heard of it, only [`fail`] can end it.
pub(super) fn stop(
    state: &State,
    id: TransferId,
    stopped: transfer::Stopped,
) -> Result<Events, Refusal> {
    state.charter.in_force()?.require_role(stopped.person, crate::charter::Role::Officer)?;
    let (transfer, request) = find_request(state, id)?;
    let reason = format!("an officer stopped it: {}", stopped.reason);
    let events = transfer.decide(transfer::Command::Stop(stopped))?;
    let mut decision = Events::default().with(Stream::Transfer(id), events);
    holds::void(state, &request.intent, &mut decision)?;
    burn_all(state, transfer, &reason, &mut decision)?;
    Ok(decision)
}

/// Records that a transaction is on the chain but failed there, so that it cost only its fee.
#[expect(clippy::needless_pass_by_value, reason = "the command has it")]
pub(super) fn fail_on_chain(
    state: &State,
    id: TransferId,
    attempt: u32,
    fee: Amount,
    reason: String,
) -> Result<Events, Refusal> {
    let (transfer, request) = find_request(state, id)?;
    // Otherwise a server could hide a signed transaction, claim that it failed, and free its hold.
    let impossible = match request.intent.network().funds() {
        FundsModel::Outputs => {
            Some("on this network a transaction can't fail: it is in a block or it isn't")
        }
        FundsModel::Plain | FundsModel::Pooled => Some(
            "a failed transaction has used nothing on this network, so another one can still pay",
        ),
        FundsModel::Nonces | FundsModel::Expiring => None,
    };
    if let Some(reason) = impossible {
        return Err(Refusal::new(Rule::TransferState, reason));
    }
    let command = transfer::Command::FailOnChain { attempt, fee, reason: reason.clone() };
    let mut decision = Events::default().with(Stream::Transfer(id), transfer.decide(command)?);
    observers::check_unpaid(state, transfer)?;
    charge(state, request, Amount::ZERO, fee, &mut decision)?;
    burn_all(state, transfer, &reason, &mut decision)?;
    Ok(decision)
}
