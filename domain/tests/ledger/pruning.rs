//! Tests that closed transfers, proposals and deposits are pruned from the state, and can't be
//! replayed afterwards.
//!
//! Closed items are pruned after a week; otherwise every verifier's memory would grow with each
//! withdrawal. The state then can't tell whether an old ID was used, so IDs embed a timestamp, and
//! an ID that isn't newer than every pruned one is refused. For deposits, the block height takes
//! the place of the timestamp, which `scans.rs` tests.

use crate::{commands::*, ledger::*, names::*, signer_builds::reach};
use strongroom_domain::{
    Command, DepositId, ErrorCode, Intent, Network, ProposalId, RETENTION_S, Spends, Timestamp,
    TransferId,
    approval_message::Vote,
    deposit::{BlockRef, DepositSeen},
    snapshot,
};
use uuid::Uuid;

/// Returns an ID with `time` in its top 48 bits, in milliseconds, like the IDs that the server
/// generates.
fn dated(time: Timestamp) -> Uuid {
    Uuid::from_u128(u128::from(time.micros() / 1_000) << 80)
}

/// Advances the clock past the retention period, then appends an unrelated entry to trigger
/// pruning.
pub(crate) fn wait_until_pruned(ledger: &mut TestLedger) {
    ledger.wait(RETENTION_S + 3_600);
    ledger.execute(reach(ledger, 1)).unwrap();
}

/// Builds a request to withdraw 1 000 of the client's ether, with the given IDs.
fn request(ledger: &TestLedger, transfer: Uuid, proposal: Uuid) -> Command {
    let intent = Intent { transfer: TransferId(transfer), ..intent(1, ETH_WALLET, 1_000) };
    let proposal = ProposalId(proposal);
    let expires_at = ledger.in_an_hour();
    Command::RequestTransfer { intent, proposal, initiator: INITIATOR, expires_at }
}

/// Records, credits and finalizes a deposit of 1 400 at `height`, which covers one call to [`pay`].
fn deposit(ledger: &mut TestLedger, height: u64) {
    let locator = format!("{height:064x}");
    let hash = block(1).hash;
    let deposit = DepositId::derive(Network::ETHEREUM_DEV, &locator);
    let block = BlockRef { height, hash };
    let seen = DepositSeen { locator, block, ..seen(ETH_WALLET, 1, 1_400).1 };
    ledger.write(Command::SeeDeposit { deposit, seen }).unwrap();
    ledger.run_attested(Command::CreditDeposit { deposit, confirmations: 3 });
    ledger.scan(Network::ETHEREUM_DEV, height);
}

/// Takes `intent`, a withdrawal of 1 000 of the client's ether, from request to finalization. The
/// network fee is 400.
pub(crate) fn pay(ledger: &mut TestLedger, intent: Intent) {
    let transfer = intent.transfer;
    let proposal = ProposalId(dated(ledger.now));
    let expires_at = ledger.in_an_hour();
    ledger
        .write(Command::RequestTransfer { intent, proposal, initiator: INITIATOR, expires_at })
        .unwrap();
    for user in [ANN, BEN] {
        ledger.write(ledger.vote(proposal, user, Vote::Approve)).unwrap();
    }
    let wallet = ledger.state.wallets[&ETH_WALLET].active().unwrap();
    let spends = Spends::AccountNonce(wallet.funds.balance().unwrap().lowest_nonce());
    let Command::RecordSigned { signed, .. } = signed(1, 1) else { unreachable!() };
    let Command::ConfirmTransfer { confirmed, change, .. } = confirm(1, 1, 1_000, None) else {
        unreachable!()
    };
    for command in [
        Command::AuthorizeAttempt { transfer, attempt: attempt_of(ETH_WALLET, 1), spends },
        Command::RecordSigned { transfer, signed },
        Command::RecordBroadcast { transfer, attempt: 1 },
    ] {
        ledger.write(command).unwrap();
    }
    ledger.run_attested(Command::ConfirmTransfer { transfer, confirmed, change });
    ledger.run_attested(Command::FinalizeTransfers([transfer].into()));
}

#[test]
#[ignore = "exhaustive"]
fn memory_does_not_grow_with_the_number_of_withdrawals() {
    let mut ledger = TestLedger::funded().with_observers();
    // One deposit and one withdrawal every 12 hours. The first sample is taken after 100 days, once
    // the totals for velocity limits have reached their full size.
    let mut sizes = Vec::new();
    for n in 1..=2_000 {
        ledger.wait(43_200);
        deposit(&mut ledger, 10_000_000 + 1_000 * n);
        let transfer = TransferId(dated(ledger.now));
        pay(&mut ledger, Intent { transfer, ..intent(1, ETH_WALLET, 1_000) });
        if n == 200 || n == 2_000 {
            sizes.push(snapshot::to_vec(&ledger.state).unwrap().len());
        }
    }
    // Allow for counters that have gained digits.
    assert!(sizes[0].abs_diff(sizes[1]) < 100, "{sizes:?} bytes after 200 and 2 000 payments");
    let state = &ledger.state;
    assert_eq!(state.transfers.len() + state.closed.transfers, 2_000);
    assert_eq!(state.deposits.len() + state.closed.deposits, 2_006);
}

#[test]
fn ids_of_pruned_transfers_and_proposals_are_refused() {
    let mut ledger = TestLedger::funded();
    let old = dated(ledger.now);
    let older = dated(Timestamp::from_micros(ledger.now.micros() - 1_000));
    ledger.execute(request(&ledger, old, old)).unwrap();
    ledger.execute(Command::CancelProposal { proposal: ProposalId(old), user: INITIATOR }).unwrap();
    ledger.wait(3_600);
    ledger.refused(request(&ledger, old, old), ErrorCode::IdTaken);
    wait_until_pruned(&mut ledger);
    assert!(ledger.state.transfers.is_empty() && ledger.state.proposals.is_empty());
    assert!(ledger.state.has_ended(TransferId(old)));
    let new = dated(ledger.now);
    for (transfer, proposal) in [(old, new), (new, old), (older, new), (new, older)] {
        ledger.refused(request(&ledger, transfer, proposal), ErrorCode::IdDate);
    }
    // The smallest ID above the pruned one is accepted.
    let next = Uuid::from_u128(old.as_u128() + 1);
    ledger.execute(request(&ledger, next, next)).unwrap();
}

/// Once a far-future ID was pruned, every ordinary ID would be refused as too old. An ID may be at
/// most a day ahead.
#[test]
fn ids_from_the_future_are_refused() {
    let mut ledger = TestLedger::funded();
    let now = dated(ledger.now);
    let latest = dated(ledger.now.plus_seconds(86_400));
    let future = dated(Timestamp::from_micros(ledger.now.plus_seconds(86_400).micros() + 1_000));
    for (transfer, proposal) in [(future, now), (now, future), (Uuid::max(), now)] {
        ledger.refused(request(&ledger, transfer, proposal), ErrorCode::IdDate);
    }
    ledger.execute(request(&ledger, latest, latest)).unwrap();
}
