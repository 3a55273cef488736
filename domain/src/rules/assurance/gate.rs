//! Rules for the events of a *gate*, the service in front of the institution's Lightning node.
//!
//! The gate is its network's only observer, so the policy sets no number. The policy names its key
//! for that network alone. Its recorded events are the evidence for every payment and outcome there,
//! and none of them is ever reverted.
//!
//! The sequence also does the work of a scan's cursor. It has no gaps and each event counts once,
//! so a deposit is final when it is credited, and can be pruned regardless of its height.

use super::{evidence::ChainEvidence, observers::have_officers_approved};
use crate::{
    aggregates::{
        assurance::{
            attestation::{AttestedFact, ChainClaim, TransferOutcome},
            gate::{GateEvent, GateEventKind, GateEventRecorded, SignedGateEvent},
            reconciliation::ReconciliationEvent,
        },
        governance::TlsPublicKey,
        ledger::deposit::{self, DepositOrigin, DepositSeen, check_name},
    },
    rules::{
        DecisionResult, Events, approval_message,
        ledger::{accounts::credited_account, unsolicited::address_owner},
    },
    state::{State, Stream},
};
use strongroom_primitives::{
    AddressPath, Bytes, DepositId, ErrorCode, Network, Refusal, Timestamp, TransferId, WalletId,
    reasons,
};

impl State {
    /// Returns the key of the gate on `network`. `None` until the policy names it and a wallet there
    /// has its omnibus address, because no event can be recorded before.
    pub fn gate_key(&self, network: Network) -> Option<TlsPublicKey> {
        let node = self.policy().ok()?.own_node(network)?;
        let mut wallets = self.active_wallets().filter(|(_, wallet)| wallet.network == network);
        wallets
            .any(|(_, wallet)| wallet.address_at(AddressPath::OMNIBUS).is_some())
            .then_some(node.gate_key)
    }

    /// Returns the payments that the gate on `network` has signed, but that aren't deposits yet,
    /// oldest first. Each comes with the time of its event.
    pub fn gate_deposits(&self, network: Network) -> Vec<(DepositId, DepositSeen, Timestamp)> {
        let received = self.reconciliation.gates.received().iter();
        let received = received.filter(|(_, recorded)| recorded.network == network);
        let mut deposits: Vec<_> = received
            .filter_map(|(id, recorded)| Some((*id, deposit_of(self, recorded)?, recorded.time)))
            .collect();
        deposits.sort_by_key(|(_, seen, _)| seen.block.height);
        deposits
    }
}

/// Verifies a gate's signature, and records its event if that is the next in the sequence.
pub(in crate::rules) fn record_event(state: &State, signed: SignedGateEvent) -> DecisionResult {
    let SignedGateEvent { network, wallet: omnibus, event, signature } = signed;
    let invalid = |reason| Refusal::new(ErrorCode::AttestationInvalid, reason);
    let node = state.policy()?.own_node(network);
    let gate = node.ok_or_else(|| invalid(reasons::own_node_not_configured(network)))?.gate_key;
    let text = approval_message::gate_event(network, &omnibus, &event);
    if !approval_message::verify(&Bytes(gate.0.to_vec()), &text, &signature) {
        return Err(invalid(reasons::gate_signature_invalid(network)));
    }
    let wallet = state.active_wallets().find(|(_, wallet)| {
        wallet.network == network && wallet.addresses.at(AddressPath::OMNIBUS) == Some(&omnibus)
    });
    let (wallet, _) = wallet.ok_or_else(|| invalid(reasons::gate_wallet_unknown(&omnibus)))?;
    let GateEvent { at, previous, time, kind } = event;
    let last = state.reconciliation.gates.last(gate);
    // Idempotent, because the server may repeat this step after a crash.
    if at == last {
        return Ok(Events::default());
    }
    if last.height.checked_add(1) != Some(at.height) || previous != last.hash {
        return Err(invalid(reasons::gate_event_out_of_sequence(at.height, last.height)));
    }
    check_name(at.hash.as_str())?;
    let awaited = is_awaited(state, gate, network, wallet, &kind).then_some(kind);
    // The heights of these balance deposits are those of an earlier gate's events.
    let outdated = (at.height == 1).then(|| state.uncredited_deposits()).into_iter().flatten();
    let reverted = outdated
        .filter(|(key, _, seen)| key.wallet == wallet && seen.origin.is_balance())
        .map(|(_, id, _)| state.decide_deposit(id, deposit::Command::Revert))
        .collect::<DecisionResult>()?;
    let recorded = GateEventRecorded { gate, network, wallet, at, time, awaited };
    Ok(Events::one(Stream::Reconciliation, ReconciliationEvent::from(recorded)).and(reverted))
}

/// Whether a later command needs this event. Any other is recorded too, or it would block the
/// sequence.
fn is_awaited(
    state: &State,
    gate: TlsPublicKey,
    network: Network,
    wallet: WalletId,
    kind: &GateEventKind,
) -> bool {
    let is_open = |id| state.request(id).is_ok_and(|request| request.intent.wallet == wallet);
    match kind {
        GateEventKind::Received(deposit) => {
            // A payment to an unknown address is a surplus, even if the address is derived later.
            !deposit.amount.is_zero()
                && address_owner(state, wallet, &deposit.to).is_some()
                && check_name(&deposit.locator).is_ok()
                && !state.deposits.contains_key(&DepositId::derive(network, &deposit.locator))
        }
        GateEventKind::Completed { transfer, instruction, .. } => {
            is_open(*transfer) && check_name(instruction.as_str()).is_ok()
        }
        // A predecessor's completion may be one that can never be booked. Overruling it takes
        // compliance officers, because the transfer then counts as inherited.
        GateEventKind::Failed(transfer) => {
            is_open(*transfer) && !state.reconciliation.gates.has_completed(gate, *transfer)
        }
        GateEventKind::Heartbeat => false,
    }
}

/// Returns the deposit that a recorded event reports.
///
/// `None` once the policy names another gate, because this one's key may be stolen.
fn deposit_of(state: &State, recorded: &GateEventRecorded) -> Option<DepositSeen> {
    let GateEventRecorded { gate, network, wallet, .. } = *recorded;
    let Some(GateEventKind::Received(deposit)) = &recorded.awaited else { return None };
    let asset = network.native_asset();
    if state.policy().ok()?.own_node(network)?.gate_key != gate {
        return None;
    }
    let owner = address_owner(state, wallet, &deposit.to)?;
    Some(DepositSeen {
        wallet,
        address: deposit.to.clone(),
        account: credited_account(state, owner, asset).ok()?,
        asset,
        amount: deposit.amount,
        origin: DepositOrigin::Payment,
        locator: deposit.locator.clone(),
        block: recorded.at.clone(),
        source_addresses: None,
    })
}

/// Refuses a deposit at our own node unless it is exactly what the gate has signed.
pub(in crate::rules) fn check_deposit(
    state: &State,
    id: DepositId,
    seen: &DepositSeen,
) -> Result<(), Refusal> {
    let recorded = state.reconciliation.gates.received().get(&id);
    if !has_gate(state, seen.wallet)
        || recorded.and_then(|recorded| deposit_of(state, recorded)).as_ref() == Some(seen)
    {
        return Ok(());
    }
    ErrorCode::AttestationInvalid.refuse(reasons::gate_event_missing())
}

/// Checks `evidence` about our own node against the gate's events, which take the place of
/// attestations there. Evidence about other networks passes.
pub(super) fn check_evidence(state: &State, evidence: &ChainEvidence) -> Result<(), Refusal> {
    let is_gated = |id: TransferId| {
        let attempts = state.transfer(id).unfinalized_attempts();
        attempts.is_some_and(|attempts| has_gate(state, attempts.request.intent.wallet))
    };
    let irreversible = || ErrorCode::OwnNode.refuse(reasons::gate_event_irreversible());
    let is_backed = if let ChainEvidence::AttestedClaim(claim) = evidence {
        match claim {
            ChainClaim::Outcome(outcome) => {
                !is_gated(outcome.transfer) || is_completed(state, outcome)
            }
            ChainClaim::PaymentOrphaned(id) if is_gated(*id) => return irreversible(),
            ChainClaim::DepositOrphaned(id) if is_signed(state, *id) => return irreversible(),
            ChainClaim::PaymentOrphaned(_) | ChainClaim::DepositOrphaned(_) => true,
        }
    } else if let ChainEvidence::Attested(fact @ AttestedFact::Unpaid { transfer, .. }) = *evidence
    {
        // The server may have withheld the old gate's completion, of which the new one knows nothing.
        if has_failed(state, transfer)
            && state.reconciliation.gates.is_inherited(transfer)
            && !have_officers_approved(state, fact)
        {
            return ErrorCode::ObserversMissing.refuse(reasons::gate_replaced_during_transfer());
        }
        !is_gated(transfer) || has_failed(state, transfer)
    } else {
        true
    };
    if is_backed {
        return Ok(());
    }
    ErrorCode::AttestationInvalid.refuse(reasons::gate_event_missing())
}

fn has_gate(state: &State, wallet: WalletId) -> bool {
    state.network_of(wallet).is_some_and(Network::has_own_node)
}

/// Whether a gate has signed the deposit. It signs no balance deposits.
fn is_signed(state: &State, id: DepositId) -> bool {
    let seen = state.deposit(id).seen();
    seen.is_some_and(|seen| has_gate(state, seen.wallet) && !seen.origin.is_balance())
}

/// Whether the gate has completed this attempt, in this event and at this cost. The ledger debits
/// at most the authorized fee, although a channel's peer can insist on more.
fn is_completed(state: &State, outcome: &TransferOutcome) -> bool {
    let attempts = state.transfer(outcome.transfer).attempts();
    let attempt = attempts.and_then(|attempts| attempts.complete.get(&outcome.attempt));
    let completion = state.reconciliation.gates.completion(outcome.transfer);
    attempt.zip(completion).is_some_and(|(attempt, (instruction, at, cost))| {
        outcome.is_paid
            && attempt.signed.transaction == *instruction
            && outcome.block == *at
            && outcome.fee == cost.min(attempt.authorized.fee)
    })
}

/// Whether the gate that the policy names has reported the transfer's failure.
fn has_failed(state: &State, id: TransferId) -> bool {
    let gate = state.request(id).ok().and_then(|request| state.gate_key(request.intent.network()));
    gate.is_some_and(|gate| state.reconciliation.gates.has_failed(gate, id))
}
