//! Tests of signed orders: a service account's withdrawals, contract calls and book transfers, which
//! the server can't forge, alter, redate or replay.

use crate::{
    book_transfers, calls, commands::*, compliance, golden::same_text, institution::suspend,
    ledger::*, names::*, pruning::wait_until_pruned,
};
use strongroom_domain::{
    Amount, Command, Date, ErrorCode, Event, Intent, LogId, Network, Pool, Priority, ProposalId,
    Stream, TransferId, WalletId,
    approval_message::{self, UNSIGNED_ORDER_MARK, Vote},
    decide, decide_as_if_signed,
    proposal::{Blocked, BookTransfer},
    reasons,
    screening::{ScreeningSubject, ScreeningVerdict},
    signed_order::{MAX_ORDER_AGE_DAYS, Order, SignedOrder},
    wallet::{Created, Tier},
};
use strongroom_domain_testkit::{
    builders::log_id,
    signed_orders::{BACKEND, signed_for},
};
use uuid::Uuid;

const DAY_S: u64 = 86_400;

/// Adds an empty Bitcoin wallet to the server's state, without the rules for creating one.
pub(crate) fn add_mainnet_wallet(ledger: &mut TestLedger) {
    let created = Created {
        network: Network::BITCOIN,
        key: FROST_KEY,
        tier: Tier::Warm,
        pool: Pool::Omnibus,
    };
    let stream = Stream::Wallet(WalletId(Uuid::from_u128(0xb7c)));
    ledger.state.apply(stream, &Event::Wallet(created.into()), ledger.now).unwrap();
}

/// Returns a ledger, and an order that it would accept.
fn withdrawal_on(mut ledger: TestLedger, intent: Intent) -> (TestLedger, SignedOrder) {
    ledger.enroll_backend();
    let signed = ledger.sign_order(ledger.withdrawal_order(intent), transfer_proposal(1));
    (ledger, signed)
}

fn withdrawal() -> (TestLedger, SignedOrder) {
    withdrawal_on(TestLedger::with_officers(), intent(1, LTC_WALLET, 1_000))
}

fn deferred_withdrawal() -> (TestLedger, SignedOrder) {
    let (ledger, mut signed) = withdrawal();
    let Order::Withdrawal { is_deferred, .. } = &mut signed.order else { panic!() };
    *is_deferred = true;
    let signed = signed_for(log_id(&ledger.state), signed);
    (ledger, signed)
}

fn call() -> (TestLedger, SignedOrder) {
    withdrawal_on(calls::ledger_with_contracts(), calls::swap(1, 400))
}

fn book_transfer() -> (TestLedger, SignedOrder) {
    let mut ledger = TestLedger::with_officers();
    book_transfers::allow(&mut ledger, "treasury");
    ledger.enroll_backend();
    let order_date = Date::from_timestamp(ledger.now);
    let trade = BookTransfer { order_date, ..book_transfers::sale("trade-1", 1_000) };
    let proposal = ProposalId::for_order(&trade.external_id, order_date);
    let signed = ledger.sign_order(Order::BookTransfer(trade), proposal);
    (ledger, signed)
}

fn each_kind() -> Vec<(TestLedger, SignedOrder)> {
    vec![withdrawal(), deferred_withdrawal(), call(), book_transfer()]
}

fn place(signed: &SignedOrder) -> Command {
    Command::PlaceSignedOrder(signed.clone())
}

/// Returns the code with which `command` would be refused, if any.
fn refusal(ledger: &TestLedger, command: Command) -> Option<ErrorCode> {
    decide(&ledger.state, command, ledger.now).err().map(|refusal| refusal.code)
}

fn intent_of(signed: &mut SignedOrder) -> &mut Intent {
    let Order::Withdrawal { intent, .. } = &mut signed.order else { panic!() };
    intent
}

/// Returns a ledger in which a signed withdrawal awaits approval.
pub(crate) fn placed() -> TestLedger {
    let (mut ledger, signed) = withdrawal();
    ledger.run(place(&signed));
    ledger
}

#[test]
fn with_real_funds_a_service_account_must_sign() {
    for (mut ledger, signed) in each_kind() {
        let unsigned = place(&signed).without_order_signature();
        assert_eq!(refusal(&ledger, unsigned.clone()), None);
        add_mainnet_wallet(&mut ledger);
        assert_eq!(refusal(&ledger, unsigned.clone()), Some(ErrorCode::OrderSignature));
        assert_eq!(refusal(&ledger, place(&signed)), None);
        decide_as_if_signed(&ledger.state, unsigned, ledger.now).unwrap();
        let by_human = place(&SignedOrder { initiator: INITIATOR, ..signed });
        assert_eq!(refusal(&ledger, by_human.clone()), Some(ErrorCode::OrderSignature));
        assert_eq!(refusal(&ledger, by_human.without_order_signature()), None);
    }
}

#[test]
fn a_signature_counts_once_and_for_one_log() {
    for (mut ledger, signed) in each_kind() {
        let foreign = signed_for(LogId(Uuid::from_u128(0xf0)), signed.clone());
        ledger.refused(place(&foreign), ErrorCode::OrderSignature);
        ledger.run(place(&signed));
        ledger.refused(place(&signed), ErrorCode::ExternalIdConflict);
        ledger.run(Command::CancelProposal { proposal: signed.proposal, user: BACKEND });
        wait_until_pruned(&mut ledger);
        let again = SignedOrder { expires_at: ledger.in_an_hour(), ..signed };
        ledger.refused(place(&again), ErrorCode::IdDate);
    }
}

#[test]
fn the_server_cannot_alter_a_withdrawal_or_a_call() {
    let changes: [fn(&mut Intent); 12] = [
        |intent| intent.amount = Amount::new(399),
        |intent| intent.destination = address("0xAttacker"),
        |intent| intent.account = Some(book_transfers::BUYER_LTC),
        |intent| intent.fee_account = Some(book_transfers::BUYER_LTC),
        |intent| intent.wallet = WalletId(Uuid::nil()),
        |intent| intent.asset = Network::LITECOIN.native_asset(),
        |intent| intent.max_fee = Amount::new(7),
        |intent| intent.subtract_fee = true,
        |intent| intent.priority = Priority::High,
        |intent| intent.external_id = Some(label("withdrawal-2")),
        |intent| intent.call = calls::swap(1, 1).call.filter(|_| intent.call.is_none()),
        |intent| {
            let (account, day) = (intent.account.unwrap(), intent.order_date().unwrap().minus(1));
            intent.transfer = TransferId::for_order(account, &label("withdrawal-1"), day);
        },
    ];
    for (mut ledger, signed) in [withdrawal(), call()] {
        for change in changes {
            let mut altered = signed.clone();
            change(intent_of(&mut altered));
            ledger.refused(place(&altered), ErrorCode::OrderSignature);
        }
    }
}

#[test]
fn the_server_cannot_alter_a_book_transfer() {
    let changes: [fn(&mut BookTransfer); 4] = [
        |trade| trade.to = [(ETH_ACCOUNT, Amount::new(1_000))].into(),
        |trade| trade.from = [(LTC_ACCOUNT, Amount::new(999))].into(),
        |trade| trade.order_date = trade.order_date.minus(1),
        |trade| trade.external_id = label("trade-2"),
    ];
    let (mut ledger, signed) = book_transfer();
    for change in changes {
        let mut altered = signed.clone();
        let Order::BookTransfer(trade) = &mut altered.order else { panic!() };
        change(trade);
        altered.proposal = ProposalId::for_order(&trade.external_id, trade.order_date);
        ledger.refused(place(&altered), ErrorCode::OrderSignature);
    }
}

#[test]
fn the_server_chooses_the_max_fee_only_if_the_order_does_not() {
    let (mut ledger, mut signed) = withdrawal();
    let Order::Withdrawal { sets_max_fee, .. } = &mut signed.order else { panic!() };
    *sets_max_fee = false;
    ledger.refused(place(&signed), ErrorCode::OrderSignature);
    let mut signed = signed_for(log_id(&ledger.state), signed);
    let intent = intent_of(&mut signed);
    (intent.max_fee, intent.to_contract) = (Amount::new(7), true);
    ledger.run(place(&signed));
}

#[test]
fn the_server_cannot_keep_an_order_for_later() {
    let (mut ledger, signed) = withdrawal();
    let outcomes = [(MAX_ORDER_AGE_DAYS, None), (1, Some(ErrorCode::IdDate))];
    for (days, expected) in outcomes {
        ledger.wait(days * DAY_S);
        let late = SignedOrder { expires_at: ledger.in_an_hour(), ..signed.clone() };
        assert_eq!(refusal(&ledger, place(&late)), expected);
    }
}

#[test]
fn a_suspended_or_expired_service_account_places_no_order() {
    let (mut ledger, signed) = withdrawal();
    let mut later = ledger.clone();
    ledger.run(suspend(OLA, BACKEND));
    ledger.refused(place(&signed), ErrorCode::UserSuspended);
    later.wait(400 * DAY_S);
    let order = later.withdrawal_order(intent(1, LTC_WALLET, 1_000));
    let expired = later.sign_order(order, transfer_proposal(1));
    later.refused(place(&expired), ErrorCode::OrderSignature);
}

/// The caller can then send the same order through its mirror.
#[test]
fn a_missing_signature_uses_up_no_external_id() {
    let (mut ledger, signed) = book_transfer();
    let Order::BookTransfer(order) = signed.order else { panic!() };
    let (code, reason) = (ErrorCode::OrderSignature, reasons::order_unsigned(BACKEND));
    let blocked = Blocked { order, initiator: BACKEND, code, reason };
    ledger.refused(Command::BlockBookTransfer(blocked), code);
}

#[test]
fn approvers_see_whether_an_order_is_signed() {
    for (ledger, signed) in each_kind() {
        let unsigned = place(&signed).without_order_signature();
        for (command, is_signed) in [(place(&signed), true), (unsigned, false)] {
            let mut ledger = ledger.clone();
            ledger.run(command);
            let text = ledger.approval_message(signed.proposal, BEN, Vote::Approve);
            assert_eq!(text.contains(UNSIGNED_ORDER_MARK), !is_signed, "{text}");
        }
    }
}

#[test]
fn an_order_is_still_signed_after_screening() {
    let ledger = compliance::ledger_with_travel_rule();
    let (mut ledger, mut signed) = withdrawal_on(ledger, intent(1, LTC_WALLET, 1_000));
    ledger.run(place(&signed));
    let transfer = intent_of(&mut signed).transfer;
    let about = ScreeningSubject::Transfer(transfer);
    compliance::record_result(&mut ledger, about, ScreeningVerdict::Clear);
    ledger.run(Command::ClearTransfer { transfer });
    let text = ledger.approval_message(signed.proposal, BEN, Vote::Approve);
    assert!(!text.contains(UNSIGNED_ORDER_MARK), "{text}");
}

#[test]
fn golden_order_message() {
    let (ledger, signed) = withdrawal();
    let text = approval_message::order(log_id(&ledger.state), BACKEND, &signed.order);
    same_text("order.v1.txt", &text);
}
