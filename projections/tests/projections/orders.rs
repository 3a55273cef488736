//! Tests two parts of the read model:
//!
//! - The detection of a withdrawal that repeats an earlier one's external ID, which names the order
//!   in the institution's own system.
//! - The count of attestations by observers: independent services that verify the log's payments
//!   against their own nodes.

use crate::{
    histories::base_ledger,
    questions::{read_model, row, rows},
};
use serde_json::json;
use strongroom_chains_testkit::{
    Steps as _,
    ids::{LTC, ORDER, transfer, transfer_proposal},
};
use strongroom_domain::{
    Bytes, Command, Date, Digest, ErrorCode, Event, Intent, RETENTION_S, Stream, TransferId,
    attestation::{AttestedFact, Observed, ObservedBy},
    reconciliation::ClaimWithdrawn,
    transfer::Blocked,
};
use strongroom_domain_testkit::{
    TestLedger,
    names::{ANN, BEN, CLIENT, INITIATOR, any_failure},
};
use strongroom_projections::{
    DEPOSITS, DepositRow, Filter, REPEATED_ORDERS, TRANSFERS, TransferRow,
};

/// Records that a withdrawal with the scenario's fixed external ID and today's date was blocked.
fn block(ledger: &mut TestLedger) -> TransferId {
    let intent = ledger.intent(LTC, ORDER, 100_000, 1_000);
    let external_id = intent.external_id.as_ref().unwrap();
    let id = TransferId::for_order(
        intent.account.unwrap(),
        external_id,
        Date::from_timestamp(ledger.now),
    );
    ledger.run(Command::BlockTransfer(Blocked {
        intent: Intent { transfer: id, ..intent },
        is_call: false,
        fingerprint: Digest::ZERO,
        initiator: INITIATOR,
        client: CLIENT,
        code: ErrorCode::AccountOverdraw,
        reason: any_failure(),
    }));
    id
}

#[tokio::test]
async fn an_external_id_that_returns_after_a_week_is_a_repetition() {
    let mut ledger = base_ledger();
    let first = block(&mut ledger);
    ledger.wait(RETENTION_S + 3_600);
    ledger.receive(LTC, 1, 500_000);
    let second = block(&mut ledger);
    let (projections, _directory) = read_model(&ledger).await;
    let blocked = row(&projections, &TRANSFERS, first);
    assert_eq!([blocked.text("state"), blocked.text("code")], ["blocked", "account_overdraw"]);
    let repeated = rows(&projections, &REPEATED_ORDERS, Filter::default());
    let ids: Vec<_> =
        repeated.iter().map(|row| [row.get("original"), row.get("repetition")]).collect();
    assert_eq!(ids, [[&json!(first), &json!(second)]]);
}

/// Appends attestations without their signatures, which projections don't check: two of one
/// observer, one of another, and a confirmation by compliance officers.
fn attest(ledger: &mut TestLedger, fact: AttestedFact) {
    let observers = [ANN, ANN, BEN].map(ObservedBy::Observer);
    for author in observers.into_iter().chain([ObservedBy::Officers(transfer_proposal(9))]) {
        let observed = Event::Reconciliation(Observed { author, facts: [fact].into() }.into());
        ledger.force(Command::OpenReserves, vec![(Stream::Reconciliation, observed)]);
    }
}

/// Returns the attestation counts of transfer 1 and of deposit 2.
async fn attestations(ledger: &TestLedger) -> [usize; 2] {
    let (projections, _directory) = read_model(ledger).await;
    [
        row(&projections, &TRANSFERS, transfer(1)).cell(TransferRow::attestations).unwrap(),
        row(&projections, &DEPOSITS, LTC.deposit(2)).cell(DepositRow::attestations).unwrap(),
    ]
}

#[tokio::test]
async fn each_observer_counts_once_until_a_reorg() {
    let mut ledger = base_ledger();
    ledger.receive(LTC, 1, 500_000);
    let intent = ledger.intent(LTC, 1, 100_000, 1_000);
    ledger.request_withdrawal(intent, 1).unwrap();
    ledger.approve(transfer_proposal(1), &[ANN, BEN]);
    ledger.authorize_attempt(1, 1, Bytes(vec![1]), 900).unwrap();
    ledger.record_signed(1, Bytes(vec![7]), "ab".repeat(32)).unwrap();
    attest(&mut ledger, AttestedFact::Unpaid { transfer: transfer(1), attempt: 1 });
    ledger.see_deposit(LTC, 2, 500_000).unwrap();
    let fact = AttestedFact::Outcome(transfer(1));
    attest(&mut ledger, fact);
    let withdrawn = Event::Reconciliation(ClaimWithdrawn { fact }.into());
    ledger.force(Command::OpenReserves, vec![(Stream::Reconciliation, withdrawn)]);
    assert_eq!(attestations(&ledger).await, [0, 0]);
    attest(&mut ledger, fact);
    ledger.confirm_transfer(1, 100_000, 700, 399_300).unwrap();
    attest(&mut ledger, AttestedFact::Deposit(LTC.deposit(2)));
    assert_eq!(attestations(&ledger).await, [2, 2]);
    ledger.run(Command::RevertTransfer { transfer: transfer(1) });
    ledger.run(Command::RevertDeposit { deposit: LTC.deposit(2) });
    assert_eq!(attestations(&ledger).await, [0, 0]);
}
