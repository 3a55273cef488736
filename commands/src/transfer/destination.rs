//! Asks a node whether a payment would succeed. A payment may run a contract's code, either the payee's or the token's,
//! which can need more gas, or reject the payment after it has cost its fee. Signers trust none of these answers.

use super::plan::build_first_attempt;
use crate::{Bus, ChainNodes, CommandError, chain_nodes::no_node, worker::StepError};
use std::time::Duration;
use strongroom_chains::{Context, Estimate, Payer, Payment, PlanError, family, key_address};
use strongroom_domain::{
    Address, AddressPath, Command, Event, Intent, Network, Refusal, Rule, State, WalletId, decide,
    transfer::{TransferEvent, TransferRequest},
};
use strongroom_node_clients::NodeError;
use tokio::time::timeout;

/// Somebody who asks for a payment waits for the node's answer, at most this long.
const NODE_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns whether a payment goes to a contract, which its approvers read.
pub async fn pays_contract(nodes: &ChainNodes, intent: &Intent) -> Result<bool, CommandError> {
    let network = intent.network();
    if !has_contracts(network) {
        return Ok(false);
    }
    let unavailable = |reason: String| CommandError::Unavailable { reason };
    let missing = || unavailable(format!("no node of {network} is configured"));
    let node = nodes.node(network).ok_or_else(missing)?;
    let has_code = node.has_code(&intent.destination).await;
    has_code.map_err(|error| unavailable(error.to_string()))
}

/// Refuses a payment that its network would not take now. It is planned as after its approval. `request` is the
/// command that asks for it. If the ledger or the policy refuses that, their own refusal counts, because the log
/// records it.
///
/// A payment is accepted while the node can't be asked: people need longer to approve it than a node to restart, and
/// it is planned again before any signer hears of it.
pub async fn check_payment(
    bus: &Bus,
    nodes: &ChainNodes,
    request: &Command,
) -> Result<(), Refusal> {
    let now = bus.now();
    let Ok(events) = bus.read(|state| decide(state, request.clone(), now)) else { return Ok(()) };
    let transfer = events.iter().find_map(|(_, event)| {
        let Event::Transfer(TransferEvent::Requested(requested)) = event else { return None };
        requested.decision.allowed().is_ok().then(|| TransferRequest::requested(requested, now))
    });
    let Some(transfer) = transfer else { return Ok(()) };
    let planned = timeout(NODE_TIMEOUT, try_plan(bus, nodes, &transfer)).await;
    let timed_out = |_| Err(StepError::Unavailable("the node doesn't respond in time".to_owned()));
    let plan_error = match planned.unwrap_or_else(timed_out) {
        Ok(plan_error) => plan_error,
        Err(error) => {
            tracing::warn!(%error, "a payment is accepted, although nobody knows whether it would succeed");
            None
        }
    };
    plan_error.and_then(refusal).map_or(Ok(()), Err)
}

/// Returns why the payment can't be planned now.
async fn try_plan(
    bus: &Bus,
    nodes: &ChainNodes,
    transfer: &TransferRequest,
) -> Result<Option<PlanError>, StepError> {
    let quote = nodes.quote(transfer.intent.network()).await?;
    let estimate = estimate(bus, nodes, transfer).await?;
    let payer = bus.read(|state| Payer::of(state, transfer))?;
    Ok(build_first_attempt(nodes, &payer, transfer, &estimate, &quote).await.err())
}

/// Tells the caller what to change. `None` if the payment may succeed once people have approved it.
fn refusal(plan_error: PlanError) -> Option<Refusal> {
    let (rule, reason) = match plan_error {
        // Change, or funds that other transfers have reserved, can be there by then.
        PlanError::NotYet(_) | PlanError::Lapsed => return None,
        PlanError::WouldFail(reason) => {
            let reason = format!(
                "the node expects the payment to fail: {reason}. Ask the payee to accept it, or change \
                 the destination or the amount"
            );
            (Rule::DestinationRejects, reason)
        }
        PlanError::AboveFeeCap(reason) => (
            Rule::FeeCap,
            format!("the network takes more now, so name a higher fee cap: {reason}"),
        ),
        PlanError::TooLarge(reason) => {
            (Rule::AmountInvalid, format!("{reason}: pay in several smaller transfers"))
        }
        PlanError::Impossible(reason) => {
            (Rule::WalletFunds, format!("the wallet can't pay this now: {reason}"))
        }
    };
    Some(Refusal::new(rule, reason))
}

/// Has the node try a payment without submitting it, either of an approved transfer or of an internal move before it is
/// requested.
pub(crate) async fn estimate(
    bus: &Bus,
    nodes: &ChainNodes,
    request: &TransferRequest,
) -> Result<Estimate, StepError> {
    let intent = &request.intent;
    let network = request.intent.network();
    // An internal move goes to the address of a key, which has no code.
    let runs_code = request.internal.is_none() || !intent.asset.is_native();
    if !runs_code || !has_contracts(network) {
        return Ok(Estimate::Succeeds { gas: 0 });
    }
    let node = nodes.node(network).ok_or_else(|| no_node(network))?;
    let (from, tokens) =
        bus.read(|state| (address_at(state, intent.wallet, request.sender()), state.tokens()));
    match node.estimate(&from?, &smallest_payment(intent)?, &tokens).await {
        // This error says nothing about the payment: some providers have nodes that are behind, for example. So it
        // doesn't count as a payment that would fail.
        Err(error @ NodeError::Rejected { .. }) => Err(StepError::Unavailable(error.to_string())),
        estimate => Ok(estimate?),
    }
}

fn has_contracts(network: Network) -> bool {
    family(network).is_ok_and(strongroom_chains::Family::has_contracts)
}

pub(super) fn address_at(
    state: &State,
    wallet: WalletId,
    path: AddressPath,
) -> Result<Address, Refusal> {
    let Context { holding, key, .. } = Context::of(state, wallet)?;
    let address = key_address(key, holding.network, path);
    address.map_err(|error| Refusal::new(Rule::KeyState, error.to_string()))
}

/// The amount that arrives if the transfer costs its whole fee cap.
fn smallest_payment(intent: &Intent) -> Result<Payment, Refusal> {
    let amount = intent.amount_after_fee(intent.fee_cap)?;
    Ok(Payment { asset: intent.asset, to: intent.destination.clone(), amount })
}
