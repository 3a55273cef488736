//! Requests for transfers. If the policy allows one, its money is reserved, and a quorum is asked
//! once compliance has cleared it. Refused requests are recorded too. Signers have a request judged
//! again before they sign, at its own time and price. So a new price changes nothing, but a
//! stricter policy does.

use super::{
    DecisionResult, accounts, calls, clients, freeze, holds, own_node,
    proposal::{self, NewProposal},
    screening,
};
use crate::{
    ClientId, ErrorCode, Intent, Refusal, State, Timestamp, TransferId, UserId, WalletId,
    cancellation,
    governance::Role,
    policy::{Label, Policy, PolicyContext, PolicyDecision, PolicyInput, Valuation},
    proposal::{ProposedTransfer, check_expiry},
    transfer::{self, Requested, TransferRequest},
    usage::LateRequests,
    wallet::paid_successor,
};
use uuid::Uuid;

/// The most transfers of a client that wait for compliance or a quorum, because signers keep them all
/// in memory.
const MAX_WAITING: usize = 10_000;

pub(super) fn request(
    state: &State,
    intent: &Intent,
    new_proposal: NewProposal,
    now: Timestamp,
) -> DecisionResult {
    state.governance.in_force()?.may(new_proposal.initiator, &[Role::Initiator])?;
    screening::check_listed(state, &intent.destination)?;
    let account = state.active_account(intent.account)?;
    // Such an account has a held deposit, which goes back to its sender or to an authority. So it doesn't
    // matter whether the client can be paid out.
    if account.only_to.is_none() {
        clients::check_request(state, account.client, now)?;
    }
    check_waiting(state, account.client)?;
    record_request(state, intent, None, new_proposal, now)
}

fn check_waiting(state: &State, client: ClientId) -> Result<(), Refusal> {
    let ids = (client, TransferId(Uuid::nil()))..=(client, TransferId(Uuid::max()));
    // Counting takes a step for each transfer, so it is left out while all clients together have fewer.
    let waiting = &state.waiting_transfers;
    if waiting.len() < MAX_WAITING || waiting.range(ids).count() < MAX_WAITING {
        return Ok(());
    }
    let reason = format!(
        "{MAX_WAITING} transfers of client {client} wait for an approval: approve or cancel some first"
    );
    ErrorCode::CountLimit.refuse(reason)
}

/// Requests a transfer. `refills` is the wallet of ours that gets it, if the server asks.
pub(super) fn record_request(
    state: &State,
    intent: &Intent,
    refills: Option<WalletId>,
    new_proposal: NewProposal,
    now: Timestamp,
) -> DecisionResult {
    let NewProposal { id: proposal, initiator, expires_at } = new_proposal;
    let governance = state.governance.in_force()?;
    let client = state.active_account(intent.account)?.client;
    accounts::check_admitted(state, intent.asset)?;
    if refills.is_some() && intent.call.is_some() {
        return ErrorCode::InternalTransfer.refuse("a refill can't call a contract");
    }
    calls::check_request(state, intent)?;
    check_token(&governance.policy, intent)?;
    accounts::check_restricted(state, intent)?;
    freeze::check(state, intent)?;
    cancellation::check_wallet(state, intent)?;
    check_paying_wallet(state, &governance.policy, intent)?;
    check_payment_request(state, intent, now)?;
    own_node::check_payment(state, intent)?;
    if intent.max_fee.is_zero() {
        return ErrorCode::MaxFee.refuse("the max fee is 0, but every network takes a fee");
    }
    // Something must arrive even if the network takes the highest fee.
    intent.amount_after_fee(intent.max_fee)?;
    let judged = JudgedRequest { intent, refills, initiator, client, at: now, priced: None };
    let decided = evaluate(state, &governance.policy, &judged, None)?;
    let needs_screening = decided.allowed().is_ok() && !decided.checks.is_empty();
    if needs_screening {
        // Its proposal is opened only after compliance has cleared the transfer, so this is checked here too.
        check_expiry(expires_at, now, state.transfer_lifetime_s(intent.wallet)?)?;
    }
    let requested = Requested {
        intent: intent.clone(),
        initiator,
        proposal: None,
        client,
        refills,
        decision: decided.clone(),
        cleared_until: needs_screening.then_some(expires_at),
    };
    let request = TransferRequest::requested(&requested, now);
    let command = transfer::Command::Request { proposal, requested: requested.into() };
    let events = state.decide_transfer(intent.transfer, command)?;
    check_fee_account(state, &governance.policy, intent, client)?;
    // A request that the policy refuses is recorded too, but reserves nothing and asks nobody.
    let Ok(quorums) = decided.allowed() else { return Ok(events) };
    let events = events.and(holds::place(state, intent, &request.held()?)?);
    // The proposal is opened after compliance has cleared the transfer.
    if needs_screening {
        return Ok(events);
    }
    let subject = transfer_subject(state, &request, &decided, now)?;
    Ok(events.and(proposal::open(state, new_proposal, subject.into(), quorums.clone(), now)?))
}

/// Returns what users are asked about a transfer that was requested at `at`.
pub(super) fn transfer_subject(
    state: &State,
    request: &TransferRequest,
    decided: &PolicyDecision,
    at: Timestamp,
) -> Result<ProposedTransfer, Refusal> {
    let intent = &request.intent;
    let governance = state.governance.in_force()?;
    let listed = governance.policy.listed(intent.network(), &intent.destination);
    let label = listed.map(|destination| destination.label.clone());
    let own_at_successor =
        || paid_successor(&state.wallets, intent).map(|_| Label::own_at_successor());
    let own_wallet = refilled_wallet(request).map(Label::own_wallet);
    // With `any`, every address has a label, so ours must come first.
    let is_anybody = listed.is_some_and(|destination| destination.address.is_any());
    let label = if is_anybody { own_at_successor().or(label) } else { label };
    let known_as = own_wallet.or(label).or_else(own_at_successor).ok_or_else(|| {
        Refusal::new(ErrorCode::DestinationAllowlist, "the destination is not on the allowlist")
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
        rules: decided.rules(),
        unusual: state.paid.unusual(intent, listed_since, at),
        intent: intent.clone(),
    })
}

/// Checks that the wallet may pay this. A rotated wallet pays only what its sweeps leave behind,
/// because its successor pays everything else.
fn check_paying_wallet(state: &State, policy: &Policy, intent: &Intent) -> Result<(), Refusal> {
    let wallet = state.active_wallet(intent.wallet)?;
    let left = wallet.left_behind(intent.asset, &policy.tokens);
    if left.is_none_or(|left| intent.amount > left) {
        wallet.check_not_rotated()?;
    }
    if !intent.is_on(wallet.network) {
        let reason = format!("wallet {} is on {}", intent.wallet, wallet.network);
        return ErrorCode::WalletState.refuse(reason);
    }
    Ok(())
}

/// Refuses to pay a payment request twice, or one that expires too soon. Its payee's node takes one payment, and
/// would respond to the second transfer with the proof of the first.
fn check_payment_request(state: &State, intent: &Intent, now: Timestamp) -> Result<(), Refusal> {
    let Some(request) = &intent.request else {
        if !intent.network.has_own_node() {
            return Ok(());
        }
        if own_node::is_node(&intent.destination) {
            let reason = "a node is paid by an invoice: without one, this would open a channel";
            return ErrorCode::PaymentRequest.refuse(reason);
        }
        let policy = state.policy()?;
        let listed = policy.listed(intent.network, &intent.destination);
        if listed.is_none_or(|destination| !destination.address.is_any()) {
            return Ok(());
        }
        let reason = "everybody can be paid by an invoice: other destinations must be on the allowlist \
                       themselves";
        return ErrorCode::DestinationAllowlist.refuse(reason);
    };
    request.check(intent.network, now)?;
    if let Some(other) = state.payment_requests.get(&request.id) {
        let reason = format!(
            "transfer {other} pays this invoice already: ask the payee for a new one to pay again"
        );
        return ErrorCode::PaymentRequest.refuse(reason);
    }
    if intent.subtract_fee {
        let reason = "an invoice names what arrives, so the fee can't come out of the amount";
        return ErrorCode::PaymentRequest.refuse(reason);
    }
    Ok(())
}

/// Refuses to pay a token to its own contract. A call can do that, for example to burn it.
fn check_token(policy: &Policy, intent: &Intent) -> Result<(), Refusal> {
    let contract = policy.tokens.get(intent.asset).map(|token| token.id.contract().as_str());
    let to = intent.destination.as_str();
    if intent.call.is_none() && contract.is_some_and(|contract| contract.eq_ignore_ascii_case(to)) {
        let reason = "the destination is the token's own contract, where tokens are lost";
        return ErrorCode::DestinationRejects.refuse(reason);
    }
    Ok(())
}

/// Checks which account pays the network. Only the institution can pay for another client's
/// transfer, from the account that the policy names.
fn check_fee_account(
    state: &State,
    policy: &Policy,
    intent: &Intent,
    client: ClientId,
) -> Result<(), Refusal> {
    let network = intent.network();
    let fee_account = intent.fee_account;
    if intent.asset.is_native() {
        if fee_account == intent.account {
            return Ok(());
        }
        return ErrorCode::FeeAccount
            .refuse("a native asset and its fee must come from the same account");
    }
    let account = state.active_account(fee_account)?;
    if account.asset != network.native_asset() {
        return ErrorCode::FeeAccount
            .refuse(format!("fees on {network} are not paid in {}", account.asset));
    }
    let is_gas_station = policy
        .gas_station
        .get(&network)
        .is_some_and(|gas_station| gas_station.account == fee_account);
    if account.client == client || is_gas_station {
        return Ok(());
    }
    ErrorCode::FeeAccount.refuse(format!(
        "account {fee_account} belongs to another client: use one of the same client, or the one \
         that the policy names as the gas station of {network}"
    ))
}

/// Evaluates `policy` for a transfer requested at a given time, using the current state. For a dry
/// run it needn't be the policy in force. Pass the price of the first evaluation, if there was one.
/// For a transfer that counts towards limits already, only requests before it are added up.
pub fn judge(
    state: &State,
    policy: &Policy,
    intent: &Intent,
    requested: (UserId, ClientId, Timestamp, Option<&Valuation>),
) -> Result<PolicyDecision, Refusal> {
    let (initiator, client, at, priced) = requested;
    let judged = JudgedRequest { intent, refills: None, initiator, client, at, priced };
    evaluate(state, policy, &judged, None)
}

/// A request for a transfer, as the policy judges it.
struct JudgedRequest<'a> {
    intent: &'a Intent,
    /// The wallet of ours that gets it, if the server asks for a refill.
    refills: Option<WalletId>,
    initiator: UserId,
    client: ClientId,
    at: Timestamp,
    /// The price of an earlier evaluation. Without it, the newest price counts.
    priced: Option<&'a Valuation>,
}

fn evaluate(
    state: &State,
    policy: &Policy,
    judged: &JudgedRequest<'_>,
    late: Option<&LateRequests>,
) -> Result<PolicyDecision, Refusal> {
    let JudgedRequest { intent, refills, initiator, client, at, priced } = *judged;
    let governance = state.governance.in_force()?;
    let wallet_tier = state.active_wallet(intent.wallet)?.tier;
    let groups = governance.groups();
    let facts = PolicyContext {
        groups: &groups,
        destinations_since: &governance.destinations_since,
        usage: &state.usage,
        late,
        prices: &state.prices,
        wallets: &state.wallets,
    };
    let class = policy.class(&state.clients, client);
    let case =
        PolicyInput { intent, initiator, client, class, wallet_tier, at, priced, refills, facts };
    Ok(policy.evaluate(&case))
}

/// Returns what the policy judges about a transfer that was requested before.
fn judged_again<'a>(
    intent: &'a Intent,
    request: &'a TransferRequest,
) -> Result<JudgedRequest<'a>, Refusal> {
    let (Some(initiator), Some(client), Some(at)) = (request.initiator, request.client, request.at)
    else {
        return ErrorCode::InternalTransfer
            .refuse("the policy has no rules for internal transfers");
    };
    let refills = refilled_wallet(request);
    Ok(JudgedRequest { intent, refills, initiator, client, at, priced: request.priced.as_ref() })
}

/// Evaluates the policy in force for a transfer that was requested before, at the time and price of
/// that request.
pub(crate) fn judge_again(
    state: &State,
    intent: &Intent,
    request: &TransferRequest,
) -> Result<PolicyDecision, Refusal> {
    let policy = state.policy()?;
    evaluate(state, policy, &judged_again(intent, request)?, None)
}

fn refilled_wallet(request: &TransferRequest) -> Option<WalletId> {
    request.internal.as_ref().map(|internal| internal.to)
}

/// As [`judge_again`], by a reader's own clock. With `arrived_at`, the transfer is judged as if it
/// had been requested then, at today's price. The requests in `late` count in the time windows in
/// which they arrived.
pub(crate) fn judge_by_own_clock(
    state: &State,
    request: &TransferRequest,
    arrived_at: Option<Timestamp>,
    late: &LateRequests,
) -> Result<PolicyDecision, Refusal> {
    let policy = state.policy()?;
    let mut judged = judged_again(&request.intent, request)?;
    if let Some(arrived_at) = arrived_at {
        judged.at = arrived_at;
        judged.priced = None;
    }
    evaluate(state, policy, &judged, Some(late))
}
