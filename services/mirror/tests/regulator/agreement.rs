//! A property test: every event log that a signer accepts must also be accepted by every other
//! reader (the server, a mirror, the replay tool and a regulator's database).
//!
//! A history consists of plausible commands with extreme amounts, some of which have a field
//! replaced by a hostile value. Like a compromised server, it keeps whatever the rules admit.

use crate::{
    following::publishes,
    reading::{Mirror, VIEWS},
};
use proptest::{collection::vec, prelude::*, sample::Index};
use serde_json::{Value, json};
use std::{collections::BTreeMap, io::Cursor, sync::Arc};
use strongroom_chains::{HistoryVerifier, admit};
use strongroom_chains_testkit::{
    Outcome, Steps as _,
    ids::{ETH, LTC, SECURITY_OFFICER, transfer, transfer_proposal},
    scenario,
    signing::{ETH_SEED, HIGHEST_COST, signed_tx_with_nonce, unsigned_tx},
    witnesses::cosigned,
};
use strongroom_commands::{Bus, reconciliation::counters};
use strongroom_domain::{
    AccountId, Amount, Asset, Bytes, Command, Date, DepositId, ErrorCode, MAX_DEPOSIT, RETENTION_S,
    Spends, Token,
    approval_message::Vote,
    deposit::DepositSeen,
    proposal::{Blocked, BookTransfer},
    reasons,
    reconciliation::DiscrepancyKind,
    transfer::{Stopped, Transfer},
};
use strongroom_domain_testkit::{
    TestLedger,
    builders::spends,
    checkpoints::tree_head,
    institution::balance_discrepancy,
    names::{ANN, BEN, CLIENT, INITIATOR, any_failure, clock, label},
};
use strongroom_projections::Projections;
use strongroom_replay::{Expected, FindingKind, LogSource, verify_all};
use strongroom_store::{PAGE_LIMIT, Position};
use strongroom_store_testkit::export_bytes;
use strongroom_testkit::repetitions::part_or_all;

const LARGEST: u128 = MAX_DEPOSIT.units();
const AMOUNTS: [u128; 8] =
    [1, 500_000, 1 << 64, LARGEST / 4, LARGEST, LARGEST + 1, 1 << 127, u128::MAX];

/// One random step of a history. `action` selects what `act` does.
#[derive(Clone, Debug)]
struct Step {
    action: u8,
    /// The deposit or transfer.
    n: u8,
    amount: u128,
    /// Which field of the command to replace, and with what.
    mutation: Option<(Index, Index)>,
}

fn step() -> impl Strategy<Value = Step> {
    let mutation = prop::option::weighted(0.3, any::<(Index, Index)>());
    (0..24_u8, 10..16_u8, prop::sample::select(&AMOUNTS[..]), mutation)
        .prop_map(|(action, n, amount, mutation)| Step { action, n, amount, mutation })
}

fn token() -> Asset {
    "ethereum-dev/usdc".parse().unwrap()
}

fn funded(has_false_backup: bool) -> TestLedger {
    let mut ledger = if has_false_backup {
        scenario::unfunded_with_false_backup()
    } else {
        scenario::unfunded()
    };
    let mut policy = ledger.next_policy();
    let id = "erc20:0x3c499c542cEF5E3811e1192ce70d8cC03d5c3359".parse().unwrap();
    policy
        .tokens
        .0
        .insert(token(), Token { id, decimals: 0, min_sweep: Amount::new(1), closed: false });
    ledger.pass_policy(policy);
    ledger.receive(ETH, 1, LARGEST);
    ledger.receive(LTC, 2, LARGEST);
    ledger
}

/// Runs a step's commands on the ledger. More than half of the actions advance a withdrawal.
fn act(ledger: &mut TestLedger, &Step { action, n, amount, .. }: &Step) -> Outcome {
    let mut seen = ledger.deposit_seen(if n % 3 == 0 { LTC } else { ETH }, n, amount);
    if n % 3 == 1 {
        seen = DepositSeen { account: AccountId::derive(CLIENT, token()), asset: token(), ..seen };
    }
    let deposit = DepositId::derive(seen.asset.network(), &seen.locator);
    match action {
        0..=3 => {
            ledger.execute(Command::SeeDeposit { deposit, seen })?;
            ledger.execute(Command::CreditDeposit { deposit, confirmations: 2 })
        }
        4..=6 => ledger.execute(Command::RevertDeposit { deposit }),
        7 => {
            let attempts = ledger.state.transfers.get(&transfer(n)).and_then(Transfer::attempts);
            let next = attempts.map_or(1, |attempts| attempts.current.attempt + 1);
            ledger.authorize_attempt(n, next, Bytes(vec![0]), 2 * HIGHEST_COST)
        }
        8 => ledger.refuse_attempt(n),
        9 if amount == 1 => ledger.fail_transfer(n, any_failure()),
        9 if amount == LARGEST => {
            let stopped = Stopped { user: SECURITY_OFFICER, reason: "fraud".to_owned() };
            ledger.execute(Command::StopTransfer { transfer: transfer(n), stopped })
        }
        9 => ledger.execute(Command::FinalizeTransfers([transfer(n)].into())),
        10 => {
            let mut found = balance_discrepancy(n.into(), amount);
            if let DiscrepancyKind::Balance { wallet, .. } = &mut found.kind {
                *wallet = LTC.wallet();
            }
            found.owner = SECURITY_OFFICER;
            ledger.execute(Command::FindDiscrepancy(found))
        }
        _ => advance(ledger, n, amount),
    }
}

/// Takes the next step of withdrawal `n`. All signatures use the same nonce.
fn advance(ledger: &mut TestLedger, n: u8, amount: u128) -> Outcome {
    let id = transfer(n);
    let Some(stored) = ledger.state.transfers.get(&id) else {
        return ledger.request_withdrawal(ledger.intent(ETH, n, amount, 3 * HIGHEST_COST), n);
    };
    let Some(request) = stored.request() else {
        return ledger.execute(Command::RevertTransfer { transfer: id });
    };
    let Spends::AccountNonce(nonce) = spends(&ledger.state, ETH.wallet(), id) else {
        unreachable!()
    };
    let paid = request.intent.amount.units();
    let unsigned = unsigned_tx(&ledger.intent(ETH, n, paid, 3 * HIGHEST_COST), nonce);
    match stored.name() {
        "awaiting_approval" => {
            ledger.cast_vote(transfer_proposal(n), ANN, Vote::Approve)?;
            ledger.cast_vote(transfer_proposal(n), BEN, Vote::Approve)
        }
        "approved" => ledger.authorize_attempt(n, 1, unsigned.to_bytes(), HIGHEST_COST),
        "signing" => {
            let signed = signed_tx_with_nonce(&unsigned, ETH_SEED, 1_234);
            ledger.record_signed(n, signed.raw, signed.id.to_string())
        }
        "signed" => ledger.execute(Command::RecordBroadcast { transfer: id, attempt: 1 }),
        _ => ledger.confirm_transfer(n, paid, amount.min(HIGHEST_COST), 0),
    }
}

fn leaves(value: &mut Value) -> Vec<&mut Value> {
    match value {
        Value::Array(items) => items.iter_mut().flat_map(leaves).collect(),
        Value::Object(fields) => fields.values_mut().flat_map(leaves).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => vec![value],
    }
}

/// Replaces one field with a hostile value of its type, if there is one.
fn mutated(command: &Command, (field, choice): (Index, Index)) -> Option<Command> {
    let numbers = [0, u32::MAX.into(), 1 << 63, u64::MAX].map(Value::from);
    let strings = ["", "00", "a\0'\"\\\n", "9999-12-31T23:59:59.999999Z", &"ab".repeat(5_000)]
        .map(Value::from);
    let amounts = [0, LARGEST, u128::MAX].map(|amount| json!(amount.to_string()));
    let replace = |hostile| {
        let mut json = json!(command);
        **field.get_mut(&mut leaves(&mut json)) = hostile;
        serde_json::from_value(json).ok()
    };
    let candidates: Vec<Command> =
        numbers.into_iter().chain(strings).chain(amounts).filter_map(replace).collect();
    (!candidates.is_empty()).then(|| choice.get(&candidates).clone())
}

/// Appends the steps' commands to the log. Each is tried in its mutated form first, and is dropped
/// if the rules admit neither form.
fn extend(ledger: &mut TestLedger, steps: &[Step]) {
    for step in steps {
        let mut draft = ledger.clone();
        // Many steps come at the wrong time.
        drop(act(&mut draft, step));
        for recorded in draft.history.split_off(ledger.history.len()) {
            let hostile = step.mutation.and_then(|mutation| mutated(&recorded.command, mutation));
            let mut commands = hostile.into_iter().chain([recorded.command]);
            if let Some(command) =
                commands.find(|command| admit(&ledger.state, command, recorded.time).is_ok())
            {
                ledger.run(command);
            }
        }
    }
}

/// Returns the projections' counters.
async fn assert_mirror_and_server_accept(ledger: &TestLedger) -> BTreeMap<String, Amount> {
    let copy = Arc::default();
    assert!(publishes(&copy, &ledger.entries, cosigned(tree_head(&ledger.entries), 1..=3)).await);
    let server = Bus::open(copy, clock).await.unwrap();
    assert!(server.read(|state| *state == ledger.state));
    let directory = tempfile::tempdir().unwrap();
    let projections = Projections::open(directory.path().join("read.db")).unwrap();
    let records = server.log().read_from(Position::FIRST, PAGE_LIMIT).await.unwrap();
    assert_eq!(
        projections.extend(records, ledger.state.head.position).await.unwrap(),
        ledger.state.head
    );
    let (balances, counted) =
        projections.view(|view| Ok((view.balances()?, view.counters()?))).unwrap();
    assert!(balances.values().all(|balance| balance.all().debits == balance.all().credits));
    counted
}

async fn assert_counters_agree(ledger: &TestLedger) {
    let mut counted = assert_mirror_and_server_accept(ledger).await;
    // Reconciliation reports any difference as a discrepancy. A missing counter is zero.
    let mut expected = counters(&ledger.state);
    for counters in [&mut counted, &mut expected] {
        counters.retain(|_, count| *count != Amount::ZERO);
    }
    assert_eq!(counted, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_blocked_book_transfer_is_no_discrepancy() {
    let mut ledger = funded(false);
    let side = |account| [(account, Amount::new(1_000))].into();
    let order = BookTransfer {
        external_id: label("trade-1"),
        order_date: Date::from_timestamp(ledger.now),
        from: side(LTC.account()),
        to: side(ETH.account()),
    };
    let (code, reason) = (ErrorCode::BookTransferInvalid, reasons::book_transfers_disabled());
    ledger.run(Command::BlockBookTransfer(Blocked { order, initiator: INITIATOR, code, reason }));
    assert_counters_agree(&ledger).await;
}

proptest! {
    #![proptest_config(ProptestConfig { cases: part_or_all(6, 60), max_shrink_iters: 20, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    #[ignore = "exhaustive; needs postgres"]
    fn every_log_that_a_signer_accepts_is_accepted_by_every_reader(
        has_false_backup: bool,
        steps in vec(step(), 100),
        after_pruning in vec(step(), 30),
    ) {
        let mut ledger = funded(has_false_backup);
        extend(&mut ledger, &steps);
        // Afterward, a hostile server can reuse a pruned ID, which is a real discrepancy.
        tokio::runtime::Runtime::new().unwrap().block_on(assert_counters_agree(&ledger));
        ledger.wait(2 * RETENTION_S);
        extend(&mut ledger, &after_pruning);

        let mut signer = HistoryVerifier::default();
        for raw in &ledger.entries {
            signer.extend(&raw.entry, &raw.payload).unwrap();
        }

        let export = LogSource::reader(Box::new(Cursor::new(export_bytes(&ledger.entries))));
        let verdict = verify_all(export, Expected::default()).unwrap();
        prop_assert_eq!(verdict.state_digest, signer.finish().state().digest().unwrap());
        prop_assert_eq!(verdict.findings.latest(FindingKind::Unbalanced), None);

        tokio::runtime::Runtime::new().unwrap().block_on(assert_mirror_and_server_accept(&ledger));

        // The regulator's database is filled by the same follower as an observer's copy.
        let regulator = Mirror::supervising(ledger.entries.clone());
        let (exit_code, output) = regulator.reads(&ledger.entries, &[]);
        prop_assert_eq!(exit_code, 0, "{}", output);
        let views = VIEWS.map(|view| format!("SELECT to_json(v) FROM {view} v"));
        regulator.asks(&views.join(" UNION ALL "), &[]);
    }
}
