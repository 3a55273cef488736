//! Decides requests for withdrawals and refills, and evaluates the policy for them.
//!
//! If the policy allows a transfer, holds are placed on its funds, and its proposal is opened as
//! soon as compliance screening has cleared it. A request that the policy denies is recorded too. A
//! *refill* is a transfer to another of our wallets, which the server or a user requests.
//!
//! Before signing, signers re-evaluate the current policy at the request's original time and price.
//! A later price therefore changes nothing, but a stricter policy does.

use super::{calls, cancellation, freeze, liquidity, own_node, service_fees};
use crate::{
    aggregates::{
        approvals::proposal::{ProposedTransfer, check_expiry},
        ledger::wallet::destination_successor,
        policy::{Policy, PolicyContext, PolicyDecision, PolicyInput, Valuation},
        transfers::{
            intent::Intent,
            transfer::{self, Requested, TransferOrder, TransferRequest},
            usage::LateRequests,
        },
    },
    rules::{
        DecisionResult, Events,
        approvals::proposal::{self, NewProposal},
        compliance::{clients, screening},
        ledger::{accounts, holds, pools},
    },
    state::{Event, State, Stream},
};
use strongroom_primitives::{
    ClientId, ErrorCode, Label, Refusal, Role, Timestamp, TransferId, UserId, WalletId, reasons,
};
use uuid::Uuid;

/// The maximum number of transfers per client that are pending screening or approval. Signers keep
/// them all in memory.
const MAX_WAITING: usize = 10_000;

/// Decides a withdrawal request from a user or service account.
pub(in crate::rules) fn request(
    state: &State,
    intent: &Intent,
    new_proposal: NewProposal,
    now: Timestamp,
) -> DecisionResult {
    state.governance.in_force()?.may(new_proposal.initiator, &[Role::Initiator])?;
    screening::check_not_sanctioned(state, &intent.destination)?;
    let account = state.active_account(intent.require_account()?)?;
    // An account with `only_to` contains a held deposit, which can go only to its sender or to an
    // authority. The client's eligibility for withdrawals is irrelevant then.
    if account.only_to.is_none() {
        clients::check_request(state, account.client, now)?;
    }
    check_waiting(state, account.client)?;
    service_fees::check_request(state, intent)?;
    record_request(state, intent, None, new_proposal, now)
}

/// Marks a requested transfer as *deferred*: it isn't signed until [`request_signing`] is called.
/// The event directly follows `transfer.requested`, because the next one may be the policy's
/// refusal.
pub(in crate::rules) fn defer_signing(id: TransferId, mut events: Vec<(Stream, Event)>) -> Events {
    let later = events.split_off(events.len().min(1));
    let deferred = transfer::TransferEvent::from(transfer::SigningDeferred {});
    Events(events).and(Events::one(Stream::Transfer(id), deferred)).and(Events(later))
}

/// Ends a transfer's deferral. Changes nothing if it isn't deferred.
pub(in crate::rules) fn request_signing(
    state: &State,
    id: TransferId,
    user: UserId,
) -> DecisionResult {
    state.governance.in_force()?.may(user, &[Role::Initiator])?;
    let requested = transfer::SigningRequested { user };
    state.decide_transfer(id, transfer::Command::RequestSigning(requested))
}

/// Enforces [`MAX_WAITING`] for `client`.
pub(super) fn check_waiting(state: &State, client: ClientId) -> Result<(), Refusal> {
    let ids = (client, TransferId(Uuid::nil()))..=(client, TransferId(Uuid::max()));
    // Counting a range takes linear time, so skip it while the total of all clients is below the
    // limit.
    let waiting = &state.waiting_transfers;
    if waiting.len() < MAX_WAITING || waiting.range(ids).count() < MAX_WAITING {
        return Ok(());
    }
    ErrorCode::CountLimit.refuse(reasons::pending_transfer_limit_reached(client, MAX_WAITING))
}

/// Validates a withdrawal or refill, evaluates the policy, and records the request with the result.
/// For a refill, `refills` is the receiving wallet.
pub(in crate::rules) fn record_request(
    state: &State,
    intent: &Intent,
    refills: Option<WalletId>,
    new_proposal: NewProposal,
    now: Timestamp,
) -> DecisionResult {
    let NewProposal { id: proposal, initiator, expires_at } = new_proposal;
    let governance = state.governance.in_force()?;
    let client = state.active_account(intent.require_account()?)?.client;
    accounts::check_admitted(state, intent.asset)?;
    if refills.is_some() && intent.call.is_some() {
        return ErrorCode::InternalTransfer.refuse(reasons::refill_calls_contract());
    }
    if refills.is_none() {
        check_pays_others(state, intent.wallet)?;
    }
    let is_safe = state.is_safe(intent.wallet);
    if is_safe {
        super::safe::check_intent(intent)?;
    }
    calls::check_request(state, intent)?;
    check_token(&governance.policy, intent)?;
    accounts::check_restricted(state, intent)?;
    freeze::check(state, intent)?;
    cancellation::check_wallet(state, intent)?;
    check_paying_wallet(state, &governance.policy, intent)?;
    pools::check_account(state, intent.require_account()?, intent.wallet)?;
    check_payment_request(state, intent, now)?;
    own_node::check_withdrawal(state, intent, refills.is_some())?;
    if intent.max_fee.is_zero() && !is_safe {
        return ErrorCode::MaxFee.refuse(reasons::max_fee_zero());
    }
    // The destination must receive something even at the max fee.
    intent.amount_after_fee(intent.max_fee)?;
    let input = RequestInput { intent, refills, initiator, client, at: now, priced: None };
    let decided = evaluate(state, &governance.policy, &input, None)?;
    let needs_screening = decided.allowed().is_ok() && !decided.checks.is_empty();
    if needs_screening {
        // Opening the proposal validates the expiry, but that happens only after screening. Check
        // it now as well.
        check_expiry(expires_at, now, state.transfer_lifetime_s(intent.wallet)?)?;
    }
    let requested = Requested {
        intent: intent.clone(),
        initiator,
        is_signed: false,
        proposal: None,
        client,
        refills,
        decision: decided.clone(),
        cleared_until: needs_screening.then_some(expires_at),
    };
    let request = TransferRequest::requested(&requested, now);
    let command = transfer::Command::Request { proposal, requested: requested.into() };
    let events = state.decide_transfer(intent.transfer, command)?;
    check_fee_account(state, intent, client)?;
    // A request that the policy denies is recorded, but gets no hold and no proposal.
    let Ok(quorums) = decided.allowed() else { return Ok(events) };
    let events = events.and(holds::place(state, &request)?);
    let events = events.and(service_fees::open_revenue_account(state, intent)?);
    pools::check_clients_covered(state, &request)?;
    liquidity::check_refill_reserve(state, &request)?;
    // `screening::clear` opens the proposal later.
    if needs_screening {
        return Ok(events);
    }
    let subject = transfer_subject(state, &request, &decided, now)?;
    Ok(events.and(proposal::open(state, new_proposal, subject.into(), quorums.clone(), now)?))
}

/// Builds the proposal subject that approvers review for a transfer requested at `at`.
pub(in crate::rules) fn transfer_subject(
    state: &State,
    request: &TransferRequest,
    decided: &PolicyDecision,
    at: Timestamp,
) -> Result<ProposedTransfer, Refusal> {
    let intent = &request.intent;
    let governance = state.governance.in_force()?;
    let listed = governance.policy.listed(intent.network(), &intent.destination);
    let label = listed.map(|destination| destination.label.clone());
    let successor_address =
        || destination_successor(&state.wallets, intent).map(|_| Label::successor_address());
    let own_wallet = request.kind.receiver().map(Label::own_wallet);
    // The allowlist's wildcard `any` matches every address, so our own label must take precedence.
    let is_wildcard = listed.is_some_and(|destination| destination.address.is_any());
    let label = if is_wildcard { successor_address().or(label) } else { label };
    let known_as = own_wallet.or(label).or_else(successor_address).ok_or_else(|| {
        Refusal::new(
            ErrorCode::DestinationAllowlist,
            reasons::destination_not_allowlisted(&intent.destination, intent.network),
        )
    })?;
    let listed_since = governance
        .destinations_since
        .get(&intent.network())
        .zip(listed)
        .and_then(|(addresses, destination)| addresses.get(&destination.address))
        .copied();
    Ok(ProposedTransfer {
        known_as,
        delay_s: decided.delay_s,
        waits_until: liquidity::waits_until(state, request, at),

        unusual: state.paid.unusual(intent, listed_since, at),
        intent: intent.clone(),
    })
}

/// Refuses a withdrawal or a contract call from a wallet that may pay only our other wallets.
fn check_pays_others(state: &State, id: WalletId) -> Result<(), Refusal> {
    let wallet = state.active_wallet(id)?;
    if !wallet.tier.pays_only_own_wallets(wallet.network) {
        return Ok(());
    }
    ErrorCode::WalletTier.refuse(reasons::cold_wallet_only_refills(id, wallet.network))
}

/// Checks that the wallet is on the intent's network and may pay it. A rotated wallet pays only the
/// remainder that rotation transfers leave behind; its successor pays everything else.
fn check_paying_wallet(state: &State, policy: &Policy, intent: &Intent) -> Result<(), Refusal> {
    let wallet = state.active_wallet(intent.wallet)?;
    let left = wallet.rotation_dust(intent.asset, &policy.tokens);
    if left.is_none_or(|left| intent.amount > left) {
        wallet.check_not_rotated()?;
    }
    if !intent.is_on(wallet.network) {
        return ErrorCode::WalletState
            .refuse(reasons::wallet_on_other_network(intent.wallet, wallet.network));
    }
    Ok(())
}

/// Validates the Lightning invoice of a transfer, or that its destination may be paid without one.
///
/// Refuses an invoice that expires too soon or that another transfer already pays. The payee's node
/// accepts only one payment, and would return the first payment's proof for the second transfer.
fn check_payment_request(state: &State, intent: &Intent, now: Timestamp) -> Result<(), Refusal> {
    let Some(request) = &intent.request else {
        if !intent.network.has_own_node() {
            return Ok(());
        }
        if own_node::is_node(&intent.destination) {
            return ErrorCode::PaymentRequest.refuse(reasons::invoice_required());
        }
        let policy = state.policy()?;
        let listed = policy.listed(intent.network, &intent.destination);
        if listed.is_none_or(|destination| !destination.address.is_any()) {
            return Ok(());
        }
        return ErrorCode::DestinationAllowlist
            .refuse(reasons::allowlist_wildcard_requires_invoice());
    };
    request.check(intent.network, now)?;
    if let Some(other) = state.payment_requests.get(&request.id) {
        return ErrorCode::PaymentRequest.refuse(reasons::invoice_already_used(*other));
    }
    if intent.subtract_fee {
        return ErrorCode::PaymentRequest.refuse(reasons::invoice_fee_subtracted());
    }
    Ok(())
}

/// Refuses a plain transfer of a token to its own contract or that of an admitted fungible token.
/// A contract call may do that, for example to burn the token.
fn check_token(policy: &Policy, intent: &Intent) -> Result<(), Refusal> {
    let contract = policy.tokens.get(intent.asset).map(|token| token.id.contract().as_str());
    let to = intent.destination.as_str();
    let is_lost = contract.is_some_and(|contract| {
        contract.eq_ignore_ascii_case(to)
            || policy.tokens.credits_all(intent.network, &intent.destination)
    });
    if intent.call.is_none() && is_lost {
        return ErrorCode::DestinationRejects.refuse(reasons::destination_is_token_contract());
    }
    Ok(())
}

/// Checks the account that pays the network fee. A native-asset transfer without a service fee pays its
/// own, unless it pays out a held deposit. Otherwise it comes from an account of the same client, or from its pool's gas station.
fn check_fee_account(state: &State, intent: &Intent, client: ClientId) -> Result<(), Refusal> {
    let network = intent.network();
    let fee_account = intent.require_fee_account()?;
    let is_gas_station = pools::gas_station_account(state, intent.wallet) == Ok(fee_account);
    if intent.asset.is_native() && intent.service_fee.is_none() {
        let account = intent.require_account()?;
        // Otherwise a held deposit could never be paid out in full.
        let is_held = state.active_account(account)?.only_to.is_some();
        if fee_account == account || (is_held && is_gas_station && !intent.subtract_fee) {
            return Ok(());
        }
        return ErrorCode::FeeAccount.refuse(reasons::fee_account_must_be_payer());
    }
    let account = state.active_account(fee_account)?;
    if account.asset != network.native_asset() {
        return ErrorCode::FeeAccount
            .refuse(reasons::fee_account_wrong_asset(network, account.asset));
    }
    if account.client == client || is_gas_station {
        return Ok(());
    }
    ErrorCode::FeeAccount.refuse(reasons::fee_account_of_other_client(fee_account, network))
}

/// Evaluates `policy` for a transfer against the current state.
///
/// `requested` is the initiator, the client, the request time, and the valuation from the first
/// evaluation, if there was one. For a dry run, `policy` need not be the one in force. If the
/// transfer already counts toward velocity limits, only the requests before it are summed.
///
/// # Errors
///
/// Refuses if the log is not initialized or the wallet is not active. A denial by the policy is not
/// an error: see [`PolicyDecision::allowed`].
pub fn evaluate_policy(
    state: &State,
    policy: &Policy,
    intent: &Intent,
    requested: (UserId, ClientId, Timestamp, Option<&Valuation>),
) -> Result<PolicyDecision, Refusal> {
    let (initiator, client, at, priced) = requested;
    let input = RequestInput { intent, refills: None, initiator, client, at, priced };
    evaluate(state, policy, &input, None)
}

/// The part of a [`PolicyInput`] that comes from the request rather than from the state.
struct RequestInput<'a> {
    intent: &'a Intent,
    /// The receiving wallet, if the transfer is a refill.
    refills: Option<WalletId>,
    initiator: UserId,
    client: ClientId,
    at: Timestamp,
    /// The valuation from an earlier evaluation. If `None`, the latest price is used.
    priced: Option<&'a Valuation>,
}

fn evaluate(
    state: &State,
    policy: &Policy,
    input: &RequestInput<'_>,
    late: Option<&LateRequests>,
) -> Result<PolicyDecision, Refusal> {
    let RequestInput { intent, refills, initiator, client, at, priced } = *input;
    let governance = state.governance.in_force()?;
    let wallet_tier = state.active_wallet(intent.wallet)?.tier;
    let groups = governance.groups();
    let context = PolicyContext {
        groups: &groups,
        destinations_since: &governance.destinations_since,
        usage: &state.usage,
        late,
        prices: &state.prices,
        wallets: &state.wallets,
    };
    let class = policy.class(&state.clients, client);
    let input =
        PolicyInput { intent, initiator, client, class, wallet_tier, at, priced, refills, context };
    Ok(policy.evaluate(&input))
}

/// Rebuilds the evaluation input of a recorded request. Refuses internal transfers that have no
/// initiator, to which policy rules don't apply.
fn recorded_input<'a>(
    intent: &'a Intent,
    request: &'a TransferRequest,
) -> Result<RequestInput<'a>, Refusal> {
    let Some(&TransferOrder { initiator, client, at, .. }) = request.kind.order() else {
        return ErrorCode::InternalTransfer.refuse(reasons::internal_transfer_outside_policy());
    };
    let refills = request.kind.receiver();
    Ok(RequestInput { intent, refills, initiator, client, at, priced: request.priced.as_ref() })
}

/// Evaluates the current policy for a recorded request, at that request's time and price.
pub(crate) fn reevaluate(
    state: &State,
    intent: &Intent,
    request: &TransferRequest,
) -> Result<PolicyDecision, Refusal> {
    let policy = state.policy()?;
    evaluate(state, policy, &recorded_input(intent, request)?, None)
}

/// Like [`reevaluate`], but trusts a signer's own clock rather than the log's timestamps.
///
/// With `arrived_at`, the transfer is evaluated as if it had been requested then, at the latest
/// price. The requests in `late` count toward the velocity windows in which they reached the
/// signer.
pub(crate) fn reevaluate_by_own_clock(
    state: &State,
    request: &TransferRequest,
    arrived_at: Option<Timestamp>,
    late: &LateRequests,
) -> Result<PolicyDecision, Refusal> {
    let policy = state.policy()?;
    let mut input = recorded_input(&request.intent, request)?;
    if let Some(arrived_at) = arrived_at {
        input.at = arrived_at;
        input.priced = None;
    }
    evaluate(state, policy, &input, Some(late))
}
