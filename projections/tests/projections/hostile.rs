//! Entries that the log's rules allow (*lawful* ones), but that only a compromised server would
//! write. Read replicas apply them too, so none may stop the projections or make an API event
//! unreadable.

use proptest::prelude::*;
use strongroom_chains_testkit::{
    Outcome, Steps as _,
    ids::{ETH, LTC, TestWallet, transfer_proposal},
    scenario,
};
use strongroom_domain::{
    Amount, Command, MAX_DEPOSIT, RETENTION_S, attestation::AttestedFact, labels::LabelTarget,
    missing_observers, proposal::Subject,
};
use strongroom_domain_testkit::{
    TestLedger,
    names::{CLIENT, INITIATOR},
    observers::{FIRST, SECOND, record_scans, scan_up_to},
};
use strongroom_projections::{
    ACCOUNTS, AccountRow, Balance, DEPOSITS, Filter, PROPOSALS, Page, Sides, View,
};

use crate::{
    events::checked_read_model,
    histories::{base_ledger, try_choice},
    questions::row,
};

/// Records that deposit `n` was seen in the block at `height`.
fn see(ledger: &mut TestLedger, ids: TestWallet, n: u8, amount: u128, height: u64) -> Outcome {
    let mut seen = ledger.deposit_seen(ids, n, amount);
    seen.block.height = height;
    ledger.execute(Command::SeeDeposit { deposit: ids.deposit(n), seen })
}

/// Credits a deposit, and has observers scan every block, which finalizes it if they are required.
fn finalize(ledger: &mut TestLedger, ids: TestWallet, n: u8) -> Outcome {
    let scan = |ledger: &mut TestLedger, observer| {
        let scans = ledger.signed_scan(observer, ids.network, scan_up_to(u64::MAX, &[]));
        ledger.execute(record_scans(scans))
    };
    let credit = Command::CreditDeposit { deposit: ids.deposit(n), confirmations: u32::MAX };
    ledger.execute(credit.clone())?;
    let fact = AttestedFact::Deposit(ids.deposit(n));
    if missing_observers(&ledger.state, fact) > 0 {
        for observer in [FIRST, SECOND] {
            ledger.execute(Command::Observe(ledger.attestation(observer, &[fact])))?;
        }
        ledger.execute(credit)?;
    }
    scan(ledger, FIRST)?;
    scan(ledger, SECOND)
}

fn relabel(ledger: &mut TestLedger) -> Outcome {
    let label = format!("label {}", ledger.state.head.position).try_into().unwrap();
    let labeled = LabelTarget::Client(CLIENT);
    ledger.execute(Command::ChangeLabel { labeled, label, user: INITIATOR })
}

/// Waits out the retention period and appends two entries, so that the state prunes closed deposits
/// and proposals. Their IDs can then be used again.
fn prune(ledger: &mut TestLedger) -> Outcome {
    ledger.wait(RETENTION_S + 7_200);
    relabel(ledger)?;
    relabel(ledger)
}

#[tokio::test]
async fn a_block_height_saturates() {
    let mut ledger = base_ledger();
    see(&mut ledger, LTC, 1, 500_000, 1 << 63).unwrap();
    let (projections, _directory) = checked_read_model(&ledger).await;
    assert_eq!(*row(&projections, &DEPOSITS, LTC.deposit(1)).get("block_height"), i64::MAX);
}

#[tokio::test]
async fn a_pruned_deposit_cannot_be_rewritten_or_reverted_without_evidence() {
    let mut ledger = base_ledger().with_observers();
    see(&mut ledger, ETH, 1, 500_000, 10).unwrap();
    finalize(&mut ledger, ETH, 1).unwrap();
    prune(&mut ledger).unwrap();
    see(&mut ledger, ETH, 2, 500_000, 20).unwrap();
    finalize(&mut ledger, ETH, 2).unwrap();
    assert!(see(&mut ledger, ETH, 1, 500_000, 10).is_err(), "observers would confirm this block");
    for _ in 0..2 {
        see(&mut ledger, ETH, 1, 7, 30).unwrap();
        let deposit = ETH.deposit(1);
        ledger.run(Command::CreditDeposit { deposit, confirmations: 2 });
        ledger.run(Command::RevertDeposit { deposit });
    }
    let (projections, _directory) = checked_read_model(&ledger).await;
    let deposit = row(&projections, &DEPOSITS, ETH.deposit(1));
    assert_eq!([deposit.text("state"), deposit.text("amount")], ["credited", "500000"]);
    assert_eq!(row(&projections, &ACCOUNTS, ETH.account()).text("total"), "1000000");
}

/// The test bypasses the rules to open the proposal again. A `ClearTransfer` command could do so
/// lawfully, but needs a compliance server.
#[tokio::test]
async fn a_pruned_proposal_that_is_opened_again_starts_over() {
    let mut ledger = base_ledger();
    let (proposal, opened_at) = (transfer_proposal(1), ledger.history.len());
    ledger.try_pass(proposal, Subject::PolicyChange(ledger.next_policy())).unwrap();
    ledger.run(Command::EnactProposal { proposal });
    prune(&mut ledger).unwrap();
    let opening = ledger.history[opened_at].clone();
    ledger.force(opening.command, opening.events);
    let (projections, _directory) = checked_read_model(&ledger).await;
    assert_eq!(row(&projections, &PROPOSALS, proposal).text("state"), "pending");
}

#[tokio::test]
async fn balances_stay_exact_when_the_turnover_exceeds_128_bits() {
    let mut ledger = base_ledger();
    scenario::force_turnover(&mut ledger, u128::MAX);
    scenario::force_turnover(&mut ledger, u128::MAX);
    ledger.receive(ETH, 2, 5);
    let (projections, _directory) = checked_read_model(&ledger).await;
    let account = row(&projections, &ACCOUNTS, ETH.account());
    assert_eq!(account.text("total"), "5");
    assert_eq!(account.get("claim_booked")["credits"], "680564733841876926926749214863536422915");
    let balance =
        projections.view(|view| Ok(view.balances()?[&account.cell(AccountRow::asset)?])).unwrap();
    assert_eq!([balance.custody.debits, balance.custody.credits], [5, 0].map(Amount::new));
    assert_eq!(balance.all().debits, balance.all().credits);
}

#[test]
fn the_trial_balance_holds_when_only_its_sum_exceeds_128_bits() {
    let (more, less) = (Amount::new(u128::MAX), Amount::new(u128::MAX - 5));
    let custody = Sides { debits: more, credits: less };
    let clients = Sides { debits: less, credits: more };
    let all = Balance { custody, clients, ..Balance::default() }.all();
    assert_eq!(all.debits, all.credits);
}

#[tokio::test]
async fn an_event_is_restored_without_reading_all_later_ones() {
    let mut ledger = base_ledger();
    for number in 0..100 {
        relabel(&mut ledger).unwrap();
        // A deposit with many events, whose fields change at different times.
        see(&mut ledger, ETH, 1, 1 + number / 40, 10).unwrap();
        ledger.run(Command::RevertDeposit { deposit: ETH.deposit(1) });
    }
    let (projections, directory) = checked_read_model(&ledger).await;
    let db = rusqlite::Connection::open(directory.path().join("read.db")).unwrap();
    db.execute("UPDATE events SET previous = 'unreadable' WHERE version > 50", []).unwrap();
    let filter = Filter::equals("object_id", CLIENT);
    let read = |view: &View<'_>, limit| {
        let (events, _) = view.event_page(&filter, Page::oldest(limit))?;
        events.collect::<Result<Vec<_>, _>>()
    };
    assert_eq!(projections.view(|view| read(view, 10)).unwrap().len(), 10);
    assert!(projections.view(|view| read(view, 40)).is_err());
}

/// Mixes extreme values, reversals and pruning into the ordinary histories.
fn try_hostile_choice(ledger: &mut TestLedger, what: u8, which: u8) -> Outcome {
    let n = which % 6;
    let ids = if n.is_multiple_of(2) { LTC } else { ETH };
    let amount = [1, 500_000, MAX_DEPOSIT.units(), u128::MAX][usize::from(which / 64)];
    let height =
        [0, 10, ledger.state.head.position.get(), 1 << 63, u64::MAX][usize::from(which % 5)];
    match what % 64 {
        0..=29 => try_choice(ledger, what % 64, n),
        30..=41 => see(ledger, ids, n, amount, height),
        42..=49 => ledger.credit_deposit(ids, n),
        50..=53 => finalize(ledger, ids, n),
        54..=61 => {
            let reversal = Command::RevertDeposit { deposit: ids.deposit(n) };
            ledger.attest_claim(&reversal);
            ledger.execute(reversal)
        }
        _ => prune(ledger),
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 4, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    #[ignore = "exhaustive"]
    fn every_lawful_history_is_applied(
        choices in proptest::collection::vec(any::<(u8, u8)>(), 120..200),
        observed in proptest::sample::select(vec![LTC.network, ETH.network]),
    ) {
        // Transfers complete only on the other network, and deposits are finalized only on this one.
        let mut ledger = base_ledger().with_observers_on([observed]);
        for (what, which) in choices {
            drop(try_hostile_choice(&mut ledger, what, which));
        }
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let (projections, _directory) = runtime.block_on(checked_read_model(&ledger));
        projections.view(|view| Ok((view.balances()?, view.counters()?))).unwrap();
    }
}
