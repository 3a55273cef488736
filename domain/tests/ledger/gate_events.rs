//! Tests that the ledger follows only the events that the Lightning gate has signed, in sequence and
//! for good. The policy of these fixtures requires no observers.

use crate::{
    commands::*,
    golden::same_text,
    ledger::*,
    lightning::{
        HOUSE, HOUSE_IN_NODE, LIGHTNING, MAX_BALANCE, PAYER, PAYER_IN_NODE, PAYER_IN_VAULT, PEER,
        arrive, authorize, channel, complete_transfer, completed, invoiced, node_balance, paid,
        receive, received, refilled, report, request_transfer, surplus, total,
    },
    names::*,
    observers::{confirm_by_officers, see},
    policy::enact,
};
use strongroom_domain::{
    AddressPath, Amount, Command, DepositId, ErrorCode, Network, ProposalId, Spends,
    approval_message,
    attestation::AttestedFact,
    deposit::{Deposit, DepositOrigin, DepositSeen},
    gate::{GateDeposit, GateEvent, GateEventKind, SignedGateEvent, genesis_block},
    reasons,
    transfer::{AttemptAuthorized, AttemptsExpired, Confirmed},
    wallet::AddressDerived,
};
use strongroom_domain_testkit::gate::{GATE, gate_key, sign_event};
use uuid::Uuid;

const OTHER_GATE: Uuid = Uuid::from_u128(0xd9);

#[track_caller]
fn assert_refused(ledger: &mut TestLedger, signed: SignedGateEvent) {
    ledger.refused(Command::RecordGateEvent(signed), ErrorCode::AttestationInvalid);
}

/// Extends [`refilled`] with the client's signed payment of an invoice, as transfer 2.
fn paying() -> TestLedger {
    let mut ledger = refilled();
    ledger.run(request_transfer(&ledger, 2, invoiced(&ledger, 2, 3_600)));
    ledger.approve(transfer_proposal(2), &[ANN, BEN]);
    authorize(&mut ledger, 2);
    ledger.run(signed(2, 1));
    ledger
}

fn expire() -> Command {
    Command::ExpireAttempts { transfer: transfer(2), expired: AttemptsExpired { block: block(9) } }
}

/// Lets 30 days pass, and records an entry, which prunes what has ended before.
fn wait_a_month(ledger: &mut TestLedger) {
    ledger.wait(30 * 86_400);
    ledger.record_gate_event(LIGHTNING, GateEventKind::Heartbeat, "aa");
}

fn name_gate(ledger: &mut TestLedger, proposal: u128, gate: Uuid) {
    enact(ledger, ProposalId(Uuid::from_u128(proposal)), |policy| {
        let gas_station = policy.gas_station.get_mut(&LIGHTNING).unwrap();
        gas_station.node.as_mut().unwrap().gate_key = gate_key(gate);
    });
}

#[test]
fn the_signature_covers_every_field_of_an_event() {
    let mut ledger = refilled();
    let genuine = ledger.gate_event(LIGHTNING, received(4, PAYER_IN_NODE, 1_000), "aa");
    let changes: [fn(&mut GateEvent); 6] = [
        |event| event.at.hash = "bb".into(),
        |event| event.time = event.time.plus_seconds(1),
        |event| event.kind = received(5, PAYER_IN_NODE, 1_000),
        |event| event.kind = received(4, PAYER_IN_NODE, 1_001),
        |event| event.kind = GateEventKind::Heartbeat,
        |event| {
            let GateEventKind::Received(deposit) = &mut event.kind else { panic!() };
            deposit.to = address("own");
        },
    ];
    for change in changes {
        let mut forged = genuine.clone();
        change(&mut forged.event);
        assert_refused(&mut ledger, forged);
    }
    ledger.run(Command::RecordGateEvent(genuine));
}

#[test]
fn an_event_counts_only_from_the_policys_gate_on_its_network_and_wallet() {
    let mut ledger = refilled();
    let genuine = ledger.gate_event(LIGHTNING, GateEventKind::Heartbeat, "aa");
    for (gate, network, wallet) in [
        (OTHER_GATE, LIGHTNING, "own"),
        (GATE, LIGHTNING, "foreign"),
        (GATE, LIGHTNING, "payer"),
        (GATE, Network::LIGHTNING, "own"),
        (GATE, Network::BITCOIN_REGTEST, "bcrt1qhouse"),
    ] {
        let elsewhere = sign_event(gate, network, address(wallet), genuine.event.clone());
        let relabeled =
            SignedGateEvent { signature: elsewhere.signature.clone(), ..genuine.clone() };
        assert_refused(&mut ledger, elsewhere);
        assert_refused(&mut ledger, relabeled);
    }
    ledger.run(Command::RecordGateEvent(genuine));
}

#[test]
fn events_are_recorded_in_sequence_and_once() {
    let mut ledger = refilled();
    let mut gate = ledger.clone();
    let [first, second] = [4, 5].map(|n| {
        let signed = gate.gate_event(LIGHTNING, received(n, PAYER_IN_NODE, 1), txid(n).as_str());
        gate.run(Command::RecordGateEvent(signed.clone()));
        signed
    });
    assert_refused(&mut ledger, second.clone());
    ledger.run(Command::RecordGateEvent(first.clone()));
    assert!(ledger.execute(Command::RecordGateEvent(first.clone())).unwrap().is_empty());
    // A gate whose journal was restored from an old copy has another history.
    let forked = GateEvent { previous: "bb".into(), ..second.event.clone() };
    assert_refused(&mut ledger, sign_event(GATE, LIGHTNING, address("own"), forked));
    ledger.run(Command::RecordGateEvent(second));
    assert_refused(&mut ledger, first);
}

/// Otherwise a compromised server could credit genuine payments to an accomplice. Ordinary
/// withdrawals make room again, so the max balance wouldn't bound the loss.
#[test]
fn a_payment_is_credited_only_as_the_gate_signed_it() {
    let mut ledger = refilled();
    let (deposit, genuine) = report(&mut ledger, 4, PAYER_IN_NODE, 90_000);
    let changes: [fn(&mut DepositSeen); 5] = [
        |seen| (seen.address, seen.account) = (address("own"), HOUSE),
        |seen| seen.amount = Amount::new(90_001),
        |seen| seen.block.height += 1,
        |seen| seen.origin = DepositOrigin::Coinbase,
        |seen| seen.source_addresses = Some([address("bcrt1qclean")].into()),
    ];
    for change in changes {
        let mut seen = genuine.clone();
        change(&mut seen);
        ledger.refused(Command::SeeDeposit { deposit, seen }, ErrorCode::AttestationInvalid);
    }
    ledger.run(Command::SeeDeposit { deposit, seen: genuine });
    ledger.run(Command::CreditDeposit { deposit, confirmations: 1 });
    assert_eq!((total(&ledger, PAYER), total(&ledger, HOUSE)), (390_000, 999_600));
}

/// Otherwise a compromised server could fabricate a deposit, have an integrator pay out against it,
/// revert it to free the max balance, and repeat.
#[test]
fn a_deposit_can_neither_be_fabricated_nor_reverted() {
    let mut ledger = refilled();
    let (deposit, seen) = report(&mut ledger.clone(), 4, PAYER_IN_NODE, 100_000);
    ledger.refused(Command::SeeDeposit { deposit, seen }, ErrorCode::AttestationInvalid);
    let deposit = arrive(&mut ledger, 4, PAYER_IN_NODE, 100_000).unwrap();
    ledger.refused(Command::RevertDeposit { deposit }, ErrorCode::OwnNode);
    ledger.run(Command::CreditDeposit { deposit, confirmations: 1 });
    assert_eq!(ledger.state.deposits[&deposit], Deposit::Finalized);
    ledger.refused(Command::RevertDeposit { deposit }, ErrorCode::DepositState);
    assert_eq!((total(&ledger, PAYER), node_balance(&ledger)), (400_000, MAX_BALANCE));
}

#[test]
fn a_payment_or_a_channel_cannot_be_reverted() {
    let mut ledger = paid();
    for transfer in [transfer(2), transfer(3)] {
        ledger.refused(Command::RevertTransfer { transfer }, ErrorCode::OwnNode);
        ledger.run(Command::FinalizeTransfers([transfer].into()));
    }
}

#[test]
fn a_withdrawal_is_confirmed_only_as_the_gate_signed_it() {
    let mut ledger = paying();
    let unsigned = completed(&mut ledger.clone(), 2, 50_000);
    ledger.refused(unsigned, ErrorCode::AttestationInvalid);
    let genuine = completed(&mut ledger, 2, 50_000);
    let changes: [fn(&mut Confirmed); 3] = [
        |confirmed| confirmed.fee = Amount::new(399),
        |confirmed| confirmed.fee = Amount::new(500),
        |confirmed| confirmed.block.height += 1,
    ];
    for change in changes {
        let mut command = genuine.clone();
        let Command::ConfirmTransfer { confirmed, .. } = &mut command else { panic!() };
        change(confirmed);
        ledger.refused(command, ErrorCode::AttestationInvalid);
    }
    ledger.run(genuine);
    assert_eq!(total(&ledger, PAYER), 249_600);
}

/// Otherwise a compromised server could unlock the funds of a withdrawal that was paid.
#[test]
fn a_withdrawal_fails_only_if_the_gate_signed_that() {
    let mut ledger = paying();
    ledger.refused(expire(), ErrorCode::AttestationInvalid);
    ledger.record_gate_event(LIGHTNING, GateEventKind::Failed(transfer(3)), "aa");
    ledger.refused(expire(), ErrorCode::AttestationInvalid);

    let mut after_payment = ledger.clone();
    completed(&mut after_payment, 2, 50_000);
    after_payment.record_gate_event(LIGHTNING, GateEventKind::Failed(transfer(2)), "bb");
    after_payment.refused(expire(), ErrorCode::AttestationInvalid);

    ledger.record_gate_event(LIGHTNING, GateEventKind::Failed(transfer(2)), "bb");
    let mut replaced = ledger.clone();
    name_gate(&mut replaced, 0x9b, OTHER_GATE);
    replaced.refused(expire(), ErrorCode::AttestationInvalid);
    ledger.run(expire());
    assert!(ledger.state.accounts[&PAYER].active().unwrap().locked().is_zero());
    assert!(
        !ledger.state.reconciliation.gates.has_failed(gate_key(GATE), transfer(2)),
        "it is pruned"
    );
}

/// Otherwise a compromised server could withhold the old gate's completion, and have the new gate
/// report a failure of the transfer, which it has never seen.
#[test]
fn a_withdrawal_that_outlasts_its_gate_fails_only_if_officers_confirm_that() {
    fail_after_new_gate(paying().with_observers());
}

/// Otherwise a stolen gate could lock the funds of every open withdrawal forever.
#[test]
fn officers_can_overrule_a_replaced_gates_completion_that_cannot_be_booked() {
    let mut ledger = paying().with_observers();
    let (transfer, instruction) = (transfer(2), txid(9));
    let unknown = GateEventKind::Completed { transfer, instruction, cost: Amount::ZERO };
    ledger.record_gate_event(LIGHTNING, unknown, "aa");
    fail_after_new_gate(ledger);
}

#[test]
fn a_new_gates_failure_does_not_erase_its_predecessors_completion() {
    let mut ledger = paying();
    let confirm = completed(&mut ledger, 2, 50_000);
    report_failure_by_new_gate(&mut ledger);
    ledger.run(confirm);
    assert_eq!(total(&ledger, PAYER), 249_600);
}

#[test]
fn an_on_chain_transfer_gets_no_further_attempt_under_a_new_gate() {
    let mut ledger = refilled();
    ledger.run(Command::RequestInternalTransfer(channel(2, PEER, 100_000)));
    authorize(&mut ledger, 2);
    ledger.run(signed(2, 1));
    let first = ledger.state.transfers[&transfer(2)].attempts().unwrap().current.clone();
    let attempt = AttemptAuthorized { attempt: 2, ..first };
    let again =
        Command::AuthorizeAttempt { transfer: transfer(2), attempt, spends: Spends::Balance };
    ledger.clone().run(again.clone());
    name_gate(&mut ledger, 0x9b, OTHER_GATE);
    assert_eq!(ledger.execute(again).unwrap_err().reason, reasons::gate_replaced_during_transfer());
}

fn report_failure_by_new_gate(ledger: &mut TestLedger) {
    name_gate(ledger, 0x9b, OTHER_GATE);
    let kind = GateEventKind::Failed(transfer(2));
    let failed = GateEvent { at: block(1), previous: genesis_block().hash, time: ledger.now, kind };
    ledger.run(Command::RecordGateEvent(sign_event(OTHER_GATE, LIGHTNING, address("own"), failed)));
}

/// Replaces the gate, and ends transfer 2 unpaid. That must take the officers' confirmation.
fn fail_after_new_gate(mut ledger: TestLedger) {
    report_failure_by_new_gate(&mut ledger);
    let fact = AttestedFact::Unpaid { transfer: transfer(2), attempt: 1 };
    // Observers can't see the node.
    ledger.attest(fact);
    let refusal = ledger.execute(expire()).unwrap_err();
    assert_eq!(refusal.reason, reasons::gate_replaced_during_transfer());
    confirm_by_officers(&mut ledger, fact);
    ledger.run(expire());
    assert!(ledger.state.accounts[&PAYER].active().unwrap().locked().is_zero());
}

#[test]
fn a_payment_above_the_max_balance_delays_no_later_event_and_is_credited_once() {
    let mut ledger = refilled();
    let (deposit, seen) = report(&mut ledger, 4, PAYER_IN_NODE, 100_001);
    let see = Command::SeeDeposit { deposit, seen };
    ledger.refused(see.clone(), ErrorCode::OwnNode);
    // Neither does a deposit that stays uncredited.
    arrive(&mut ledger, 5, PAYER_IN_NODE, 1_000).unwrap();
    receive(&mut ledger, 6, PAYER_IN_NODE, 1_000).unwrap();
    ledger.run(request_transfer(&ledger, 2, invoiced(&ledger, 2, 3_600)));
    ledger.approve(transfer_proposal(2), &[ANN, BEN]);
    complete_transfer(&mut ledger, 2, 50_000, None);

    // The withdrawal has made room, but the server withholds the payment until a later one is pruned.
    wait_a_month(&mut ledger);
    assert!(!ledger.state.deposits.contains_key(&DepositId::derive(LIGHTNING, txid(6).as_str())));
    assert_eq!(ledger.state.gate_deposits(LIGHTNING).len(), 1);
    ledger.run(see.clone());
    ledger.run(Command::CreditDeposit { deposit, confirmations: 1 });
    assert_eq!(total(&ledger, PAYER), 300_000 + 1_000 - 50_400 + 100_001);

    wait_a_month(&mut ledger);
    assert!(!ledger.state.deposits.contains_key(&deposit));
    ledger.refused(see, ErrorCode::AttestationInvalid);
}

#[test]
fn an_event_that_the_ledger_cannot_follow_delays_no_later_one() {
    let mut ledger = refilled();
    let (transfer, instruction) = (transfer(9), txid(9));
    for kind in [
        // An address that isn't the node's, no amount, and the refill that is credited already.
        received(4, PAYER_IN_VAULT, 1_000),
        received(5, PAYER_IN_NODE, 0),
        received(3, HOUSE_IN_NODE, 400_000),
        GateEventKind::Completed { transfer, instruction, cost: Amount::ZERO },
    ] {
        ledger.record_gate_event(LIGHTNING, kind, "aa");
    }
    assert_eq!(ledger.state.gate_deposits(LIGHTNING), []);
    receive(&mut ledger, 6, PAYER_IN_NODE, 1_000).unwrap();
}

#[test]
fn a_new_gate_starts_its_own_sequence_and_the_old_one_stops_counting() {
    let mut ledger = refilled();
    let (deposit, seen) = report(&mut ledger, 4, PAYER_IN_NODE, 1_000);
    let old = ledger.gate_event(LIGHTNING, GateEventKind::Heartbeat, "aa");
    let pending = surplus(&ledger, 7, node_balance(&ledger) + 1_007);
    let pending = see(&mut ledger, pending);
    name_gate(&mut ledger, 0x9b, OTHER_GATE);
    assert_refused(&mut ledger, old.clone());
    ledger.refused(Command::SeeDeposit { deposit, seen }, ErrorCode::AttestationInvalid);

    let kind = received(5, PAYER_IN_NODE, 2_000);
    let first = GateEvent { at: block(1), previous: genesis_block().hash, time: ledger.now, kind };
    let signed = |gate| sign_event(gate, LIGHTNING, address("own"), first.clone());
    ledger.run(Command::RecordGateEvent(signed(OTHER_GATE)));
    assert!(!ledger.state.has_deposit_in_block(pending), "its height is the old gate's");
    let (deposit, seen, _) = ledger.state.gate_deposits(LIGHTNING).remove(0);
    ledger.run(Command::SeeDeposit { deposit, seen });
    ledger.run(Command::CreditDeposit { deposit, confirmations: 1 });
    assert_eq!(total(&ledger, PAYER), 302_000);

    // Naming the old gate again doesn't let the server replay its events.
    name_gate(&mut ledger, 0x9c, GATE);
    assert_refused(&mut ledger, signed(GATE));
    assert_eq!(ledger.state.gate_deposits(LIGHTNING), []);
    ledger.run(Command::RecordGateEvent(old));
}

#[test]
fn an_old_gates_uncredited_deposit_is_no_surplus() {
    let mut ledger = refilled();
    arrive(&mut ledger, 4, PAYER_IN_NODE, 1_000).unwrap();
    name_gate(&mut ledger, 0x9b, OTHER_GATE);
    let kind = GateEventKind::Heartbeat;
    let first = GateEvent { at: block(1), previous: genesis_block().hash, time: ledger.now, kind };
    ledger.run(Command::RecordGateEvent(sign_event(OTHER_GATE, LIGHTNING, address("own"), first)));
    let seen = surplus(&ledger, 1_000, node_balance(&ledger) + 1_000);
    let deposit = DepositId::derive(LIGHTNING, &seen.locator);
    ledger.refused(Command::SeeDeposit { deposit, seen }, ErrorCode::DepositState);
}

#[test]
fn a_payment_to_an_address_that_is_derived_later_is_credited_once() {
    let mut ledger = refilled();
    let (to, amount) = (address("next"), Amount::new(1_000));
    let payment = GateDeposit { to: to.clone(), amount, locator: txid(4).to_string() };
    ledger.record_gate_event(LIGHTNING, GateEventKind::Received(payment), "aa");
    let seen = surplus(&ledger, 1_000, node_balance(&ledger) + 1_000);
    let wallet = seen.wallet;
    see(&mut ledger, seen);
    let derived =
        AddressDerived { address: to, path: AddressPath::deposit(2), account: Some(PAYER) };
    ledger.run(Command::DeriveAddress { wallet, derived });
    assert_eq!(ledger.state.gate_deposits(LIGHTNING), []);
}

#[test]
fn golden_gate_event_messages() {
    let ledger = refilled();
    let (transfer, instruction) = (transfer(2), txid(0x82));
    let texts = [
        received(4, PAYER_IN_NODE, 1_000),
        GateEventKind::Completed { transfer, instruction, cost: Amount::new(400) },
        GateEventKind::Failed(transfer),
        GateEventKind::Heartbeat,
    ]
    .map(|kind| {
        let signed = ledger.gate_event(LIGHTNING, kind, txid(4).as_str());
        approval_message::gate_event(signed.network, &signed.wallet, &signed.event)
    });
    same_text("gate-event.v1.txt", &texts.join("\n"));
}
