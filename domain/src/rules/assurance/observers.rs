//! Requires independent confirmation of the log's claims about a chain (*attested facts*) wherever
//! a compromised server could profit from misreporting them.
//!
//! An *observer* is a service account that compares the log with its own chain nodes and signs an
//! [`Attestation`] of the facts that match. Deposits, transfer outcomes, reorgs and proofs of
//! reserves are blocked until as many observers have attested as the policy requires. A quorum of
//! compliance officers can confirm a fact in their place, except in a proof of reserves.
//!
//! A *balance deposit* credits a surplus that reconciliation found at an address. It is proven by
//! the address's balance instead of by a transaction.
//!
//! Signers re-run every decision, so they halt if the server skips one of these checks.

use crate::{
    aggregates::{
        assurance::{
            attestation::{Attestation, AttestedFact, MAX_FACTS, Observed, ObservedBy},
            reconciliation::ReconciliationEvent,
        },
        governance::{ServiceAccount, ServiceAccountSignature},
        ledger::deposit::{Deposit, DepositSeen},
        transfers::transfer::{Attempts, Transfer},
    },
    rules::{
        DecisionResult, Events, approval_message,
        ledger::deposits,
        transfers::{prices::check_time, subsidy::has_cancellations},
    },
    state::{State, Stream},
};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use strongroom_primitives::{
    Asset, DepositId, Digest, ErrorCode, Network, Refusal, Role, Timestamp, TokenId, UserId,
    WalletId, reasons,
};

/// Verifies an observer's attestation, and records those of its facts that still need this
/// observer.
pub(in crate::rules) fn observe(
    state: &State,
    attestation: &Attestation,
    now: Timestamp,
) -> DecisionResult {
    let Attestation { facts, signed } = attestation;
    let invalid = |reason| Refusal::new(ErrorCode::AttestationInvalid, reason);
    let observer = signing_observer(state, signed, now)?;
    if facts.len() > MAX_FACTS {
        return Err(invalid(reasons::attestation_too_large(MAX_FACTS)));
    }
    // The hashes are recomputed from this log, so a signature over a different block, log or policy
    // fails to verify.
    let mut contents = BTreeMap::new();
    for fact in facts {
        let unknown = || invalid(reasons::attested_fact_not_in_log(*fact));
        contents.insert(*fact, fact_content(state, *fact).ok_or_else(unknown)?);
    }
    let text = approval_message::attestation(state.governance.in_force()?.log, signed, &contents);
    if !approval_message::verify(&observer.key, &text, &signed.signature) {
        return Err(invalid(reasons::attestation_signature_invalid()));
    }
    let awaited = facts.iter().copied().filter(|fact| awaits_observer(state, *fact, observer.id));
    Ok(record(ObservedBy::Observer(observer.id), awaited.collect()))
}

/// Returns the observer that `signed` names. Refuses any other account, a suspended one, and a time
/// in the future. The caller must verify the signature.
pub(super) fn signing_observer<'a>(
    state: &'a State,
    signed: &ServiceAccountSignature,
    now: Timestamp,
) -> Result<&'a ServiceAccount, Refusal> {
    let governance = state.governance.in_force()?;
    let service_account = governance.service_accounts.get(&signed.service_account);
    let Some(observer) =
        service_account.filter(|service_account| service_account.roles.contains(&Role::Observer))
    else {
        return ErrorCode::RoleMissing
            .refuse(reasons::observer_role_required(signed.service_account));
    };
    governance.suspensions.check(observer.id)?;
    check_time(signed.at, now, ErrorCode::AttestationInvalid)?;
    Ok(observer)
}

/// Returns the event that records `author`'s confirmation of `facts`, or no event if `facts` is
/// empty.
pub(crate) fn record(author: ObservedBy, facts: BTreeSet<AttestedFact>) -> Events {
    if facts.is_empty() {
        return Events::default();
    }
    let observed = ReconciliationEvent::from(Observed { author, facts });
    Events::one(Stream::Reconciliation, observed)
}

/// Returns the digest that observers sign for `fact`.
///
/// It covers everything that the log records about the fact, and the confirmations that the policy
/// requires. Returns `None` if the log does not, or no longer, assert the fact.
pub fn fact_content(state: &State, fact: AttestedFact) -> Option<Digest> {
    let claim = state.reconciliation.attestations.claim(fact);
    match fact {
        AttestedFact::DepositOrphaned(_) | AttestedFact::PaymentOrphaned(_) if claim.is_none() => {
            None
        }
        AttestedFact::Deposit(id) | AttestedFact::DepositOrphaned(id) => {
            let seen = state.deposits.get(&id)?.seen()?;
            // Without this, an attestation from before a reorg could be replayed after it.
            let reverted_at = state.deposit_reversals.get(&id).map(|reversal| reversal.position);
            let content = (seen, token_id(state, seen.asset), reverted_at, claim);
            // No valid transaction can spend a UTXO whose tokens the log misstates.
            let tokens = deposits::utxo_tokens(state, seen).ok()?;
            if tokens.is_empty() || fact != AttestedFact::Deposit(id) {
                return hash_with_wallet(state, seen.wallet, &content);
            }
            hash_with_wallet(state, seen.wallet, &(content, tokens))
        }
        AttestedFact::PaymentOrphaned(id) => {
            let Transfer::Confirmed(payment) = state.transfers.get(&id)? else { return None };
            let content = (&payment.confirmed, &payment.attempts.undone, claim);
            hash_with_wallet(state, payment.attempts.request.intent.wallet, &content)
        }
        AttestedFact::SafeDeployed(id) => {
            let key = state.key(state.active_wallet(id).ok()?.key).existing().ok()?;
            hash_with_wallet(state, id, &key.is_safe().then_some(&key.public_package)?)
        }
        AttestedFact::Unpaid { .. } => {
            hash_with_attempts(state, unpaid_attempts(state, fact)?, &())
        }
        AttestedFact::Outcome(id) => {
            let attempts = state.transfer(id).attempts()?;
            let outcome = state.reconciliation.attestations.claimed_outcome(id)?;
            let mined = attempts.complete.get(&outcome.attempt)?;
            hash_with_attempts(state, attempts, &(claim, &mined.signed.transaction))
        }
        AttestedFact::Reserve { epoch, wallet } => {
            // Observers compare the chain with the current log, but the proof of reserves still
            // counts funds that the reorg reverted.
            if state.reconciliation.attestations.had_reorg(wallet) {
                return None;
            }
            let reserve = state.reserves.current(epoch).ok()?.wallets.get(&wallet)?;
            let assets = reserve.assets.iter().map(|held| (held, token_id(state, held.asset)));
            hash_with_wallet(state, wallet, &(reserve.block.as_ref()?, assets.collect::<Vec<_>>()))
        }
    }
}

/// Hashes `content` with every transaction that signers may have signed for a transfer.
fn hash_with_attempts(
    state: &State,
    attempts: &Attempts,
    content: &impl Serialize,
) -> Option<Digest> {
    let authorized = attempts.maybe_signed();
    let transactions: BTreeSet<_> =
        authorized.map(|attempt| Digest::sha256(attempt.unsigned.as_slice()).to_string()).collect();
    let request = &attempts.request;
    hash_with_wallet(state, request.intent.wallet, &(request.sender(), transactions, content))
}

/// Returns the contract behind a token's name. A fork that enacts a vetoed policy could give the
/// same name to a worthless contract.
fn token_id(state: &State, asset: Asset) -> Option<&TokenId> {
    Some(&state.policy().ok()?.tokens.get(asset)?.id)
}

/// Hashes `content` with the wallet's network, public key and confirmation depths. IDs alone are
/// not enough: a compromised server could show an observer a log in which they mean something else.
fn hash_with_wallet(state: &State, wallet: WalletId, content: &impl Serialize) -> Option<Digest> {
    let active_wallet = state.active_wallet(wallet).ok()?;
    let network = active_wallet.network;
    let key = &state.key(active_wallet.key).existing().ok()?.public_key;
    let policy = state.policy().ok()?;
    let confirmations = policy.confirmations.get(&network);
    let hashed = (network, key, confirmations, policy.finalized_after(network), content);
    serde_json::to_vec(&hashed).ok().map(|bytes| Digest::sha256(&bytes))
}

/// Returns the attempts that an [`AttestedFact::Unpaid`] refers to, or `None` if a later attempt
/// has made the fact stale, or if the network's transactions don't end by expiring.
fn unpaid_attempts(state: &State, fact: AttestedFact) -> Option<&Attempts> {
    let AttestedFact::Unpaid { transfer, attempt } = fact else { return None };
    let attempts = state.transfers.get(&transfer)?.attempts()?;
    let expires = !has_cancellations(attempts.request.intent.network().funds());
    (expires && attempts.current.attempt == attempt).then_some(attempts)
}

/// Returns how many observers the policy requires for a fact. `None` if nothing depends on the fact.
pub(in crate::rules) fn required(state: &State, fact: AttestedFact) -> Option<u8> {
    let for_wallet = |wallet: WalletId| Some(state.required_observers(state.network_of(wallet)?));
    let for_transfer =
        |attempts: &Attempts| state.required_observers(attempts.request.intent.network());
    match fact {
        // A batch's transactions are attested once for the batch, not for each member.
        AttestedFact::Unpaid { transfer: id, .. }
        | AttestedFact::Outcome(id)
        | AttestedFact::PaymentOrphaned(id)
            if state.transfer(id).batch().is_some() =>
        {
            None
        }
        AttestedFact::Deposit(id) => {
            let seen = state.deposits.get(&id).filter(|deposit| deposit.is_waiting())?.seen()?;
            Some(for_wallet(seen.wallet)?.max(is_own_node_surplus(state, seen).into()))
        }
        AttestedFact::DepositOrphaned(id) => {
            let deposit = state.deposit(id);
            let seen = deposit.seen()?;
            // Only a credited or attested deposit needs observers to be reverted. An uncredited
            // balance deposit never does, because reconciliation would find its surplus again.
            let is_asserted = matches!(deposit, Deposit::Credited(_))
                || (state.reconciliation.attestations.was_attested(id)
                    && !seen.origin.is_balance());
            for_wallet(seen.wallet).filter(|_| is_asserted)
        }
        AttestedFact::Outcome(id) => state.transfer(id).attempts().map(for_transfer),
        // Every way into a wallet needs its address, so no funds can move there before this.
        AttestedFact::SafeDeployed(id) => {
            let is_new = state.active_wallet(id).ok()?.addresses.is_empty();
            for_wallet(id).filter(|_| is_new && state.is_safe(id))
        }
        AttestedFact::PaymentOrphaned(id) => {
            let Transfer::Confirmed(payment) = state.transfers.get(&id)? else { return None };
            Some(for_transfer(&payment.attempts))
        }
        AttestedFact::Unpaid { transfer, .. } => {
            let attempts = unpaid_attempts(state, fact)?;
            // Compliance officers must confirm this one, which they can only if it needs observers.
            let is_inherited = state.reconciliation.gates.is_inherited(transfer);
            Some(for_transfer(attempts).max(is_inherited.into()))
        }
        AttestedFact::Reserve { epoch, wallet } => {
            let reserve = state.reserves.current(epoch).ok()?.wallets.get(&wallet)?;
            for_wallet(wallet).filter(|_| !reserve.assets.is_empty() && !reserve.is_proven())
        }
    }
}

/// Whether this is a balance deposit at our own Lightning node. Only compliance officers can
/// confirm one: observers can't see the node, and the deposit is exempt from its max balance.
fn is_own_node_surplus(state: &State, seen: &DepositSeen) -> bool {
    seen.origin.is_balance() && state.network_of(seen.wallet).is_some_and(Network::has_own_node)
}

/// Whether a quorum of compliance officers has confirmed the fact in place of the observers.
pub(super) fn have_officers_approved(state: &State, fact: AttestedFact) -> bool {
    let authors = state.reconciliation.attestations.authors(fact);
    authors.iter().any(|author| matches!(author, ObservedBy::Officers(_)))
}

/// Returns how many more observers must attest `fact`: 0 if compliance officers have confirmed it.
/// Suspended observers don't count.
pub fn missing_observers(state: &State, fact: AttestedFact) -> usize {
    if have_officers_approved(state, fact) {
        return 0;
    }
    let is_active = |author: &&ObservedBy| match (author, state.governance.in_force()) {
        (ObservedBy::Observer(id), Ok(governance)) => governance.suspensions.get(*id).is_none(),
        _ => true,
    };
    let agreed = state.reconciliation.attestations.authors(fact).iter().filter(is_active).count();
    usize::from(required(state, fact).unwrap_or_default()).saturating_sub(agreed)
}

/// Whether `fact` needs more attestations and `observer` has not yet given one.
pub fn awaits_observer(state: &State, fact: AttestedFact, observer: UserId) -> bool {
    let authors = state.reconciliation.attestations.authors(fact);
    missing_observers(state, fact) > 0 && !authors.contains(&ObservedBy::Observer(observer))
}

/// Refuses until enough observers have attested `fact`.
pub(crate) fn check(state: &State, fact: AttestedFact) -> Result<(), Refusal> {
    match missing_observers(state, fact) {
        0 => Ok(()),
        missing => ErrorCode::ObserversMissing.refuse(reasons::attestations_missing(fact, missing)),
    }
}

/// Checks that enough observers have attested a deposit for it to be credited or held.
///
/// # Errors
///
/// [`ErrorCode::ObserversMissing`] while attestations are missing, or a reorg is claimed. Also if
/// the deposit needs observers and [`is_from_unrecorded_payment`], until compliance officers have
/// confirmed it.
pub fn check_deposit_observed(state: &State, id: DepositId) -> Result<(), Refusal> {
    let seen = deposits::seen(state, id)?;
    if state.reconciliation.attestations.is_disputed(id) {
        return ErrorCode::ObserversMissing.refuse(reasons::deposit_disputed());
    }
    // A UTXO enters the wallet together with its tokens, so those must be attested too.
    for (token, _) in deposits::uncredited_tokens(state, seen)? {
        check(state, AttestedFact::Deposit(token))?;
    }
    let fact = AttestedFact::Deposit(id);
    if is_own_node_surplus(state, seen) && !have_officers_approved(state, fact) {
        return ErrorCode::ObserversMissing.refuse(reasons::own_node_surplus_unconfirmed());
    }
    check(state, fact)?;
    let needs_observers = required(state, fact).is_some_and(|observers| observers > 0);
    if needs_observers
        && is_from_unrecorded_payment(state, seen)
        && !have_officers_approved(state, fact)
    {
        return ErrorCode::ObserversMissing.refuse(reasons::deposit_from_unrecorded_transfer());
    }
    Ok(())
}

/// Whether the deposit came from one of our own addresses, in a transaction that the log lacks.
///
/// A compromised server could withhold the signature of an internal transfer, such as a gas top-up
/// of a client's address, and have the client credited with it. Always `false` on UTXO networks,
/// where internal transfers never pay a deposit address.
pub fn is_from_unrecorded_payment(state: &State, seen: &DepositSeen) -> bool {
    let Some(network) = state.network_of(seen.wallet) else { return false };
    let transaction = DepositId::derive(network, DepositSeen::transaction(&seen.locator));
    !network.funds().has_utxos()
        && !state.own_payments.contains(&transaction)
        && seen
            .source_addresses
            .iter()
            .flatten()
            .any(|sender| state.is_own_address(network, sender))
}

/// Checks that `fact` is eligible for manual confirmation by compliance officers: it requires
/// observers, is not part of a proof of reserves, and has not been confirmed that way already.
pub(crate) fn check_manual_eligible(state: &State, fact: AttestedFact) -> Result<(), Refusal> {
    let reason = if matches!(fact, AttestedFact::Reserve { .. }) {
        reasons::reserves_require_observers()
    } else if required(state, fact).is_none_or(|observers| observers == 0) {
        reasons::attestation_not_required()
    } else if have_officers_approved(state, fact) {
        reasons::fact_already_confirmed()
    } else {
        return Ok(());
    };
    ErrorCode::AttestationInvalid.refuse(reason)
}
