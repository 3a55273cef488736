//! Tests that an order can't be both blocked and accepted, whichever comes first, however long a
//! compromised server waits and whichever of the client's accounts it names.
//!
//! An *order* is the institution's instruction for a withdrawal or book transfer, identified by an
//! external ID and a date. *Blocking* it records its refusal in the log, which uses up the ID.

use crate::{
    book_transfers::{BUYER, BUYER_LTC, allow},
    commands::*,
    ledger::*,
    names::*,
    pruning::wait_until_pruned,
};
use strongroom_domain::{
    AccountId, Amount, ClientId, Command, Date, Digest, ErrorCode, Event, Intent, PaymentRequest,
    ProposalId, TransferId, WalletId,
    proposal::{self, BookTransfer},
    reasons,
    transfer::Blocked,
};
use uuid::Uuid;

fn today(ledger: &TestLedger) -> Date {
    Date::from_timestamp(ledger.now)
}

/// Builds the order `withdrawal-1` of `date`, from the client's account in the wallet's asset.
fn order(wallet: WalletId, date: Date) -> Intent {
    from_account(intent(1, wallet, 1_000), date)
}

/// Gives the intent the external ID `withdrawal-1`, and the ID that follows from its account.
fn from_account(intent: Intent, date: Date) -> Intent {
    let external_id = label("withdrawal-1");
    let transfer = TransferId::for_order(intent.account.unwrap(), &external_id, date);
    Intent { transfer, external_id: Some(external_id), ..intent }
}

fn refusal_of(intent: Intent) -> Blocked {
    Blocked {
        intent,
        is_call: false,
        fingerprint: Digest::ZERO,
        initiator: INITIATOR,
        client: CLIENT,
        code: ErrorCode::MaxFee,
        reason: reasons::max_fee_zero(),
    }
}

fn block(intent: Intent) -> Command {
    Command::BlockTransfer(refusal_of(intent))
}

fn request(ledger: &TestLedger, intent: Intent) -> Command {
    let (proposal, expires_at) = (transfer_proposal(1), ledger.in_an_hour());
    Command::RequestTransfer { intent, proposal, initiator: INITIATOR, expires_at }
}

/// Builds the order `trade-1`, a book transfer of 1 000 litoshi from the client to the buyer.
fn trade(order_date: Date) -> BookTransfer {
    let side = |account| [(account, Amount::new(1_000))].into();
    let from = side(intent(1, LTC_WALLET, 0).account.unwrap());
    BookTransfer { external_id: label("trade-1"), order_date, from, to: side(BUYER_LTC) }
}

fn block_trade(order: BookTransfer) -> Command {
    let (code, reason) = (ErrorCode::BookTransferInvalid, reasons::book_transfers_disabled());
    Command::BlockBookTransfer(proposal::Blocked { order, initiator: INITIATOR, code, reason })
}

fn propose_trade(ledger: &TestLedger, order: BookTransfer) -> Command {
    Command::Propose {
        proposal: ProposalId::for_order(&order.external_id, order.order_date),
        subject: order.into(),
        initiator: INITIATOR,
        expires_at: ledger.in_an_hour(),
    }
}

/// A funded ledger whose policy permits book transfers.
fn exchange() -> TestLedger {
    let mut ledger = TestLedger::with_officers();
    allow(&mut ledger, "treasury");
    ledger
}

/// Builds a ledger with a blocked withdrawal and a blocked book transfer.
pub(crate) fn both_blocked() -> TestLedger {
    let mut ledger = exchange();
    ledger.run(block(order(LTC_WALLET, today(&ledger))));
    ledger.run(block_trade(trade(today(&ledger))));
    ledger
}

#[test]
fn blocking_locks_nothing_and_counts_toward_no_limit() {
    let mut ledger = TestLedger::funded();
    let before = ledger.state.clone();
    let withdrawal = order(LTC_WALLET, today(&ledger));
    let events = ledger.execute(block(withdrawal.clone())).unwrap();
    assert_eq!(events.iter().map(Event::kind).collect::<Vec<_>>(), ["transfer.blocked"]);
    assert_eq!(ledger.state.transfers[&withdrawal.transfer].name(), "refused");
    assert_eq!((&ledger.state.accounts, &ledger.state.usage), (&before.accounts, &before.usage));
    assert!(ledger.state.open_transfers.is_empty());
}

/// The two accounts give the order two IDs. Whichever is higher passes the check of pruned IDs.
#[test]
fn an_order_is_decided_once_whichever_account_pays() {
    let wallets = [LTC_WALLET, ETH_WALLET];
    for (first, second) in wallets.into_iter().flat_map(|a| wallets.map(|b| (a, b))) {
        for is_blocked in [true, false] {
            let mut ledger = TestLedger::funded();
            let date = today(&ledger);
            let (earlier, later) = (order(first, date), order(second, date));
            ledger.run(if is_blocked { block(earlier) } else { request(&ledger, earlier) });
            for again in [later.clone(), order(second, date.plus(1))] {
                ledger.refused(block(again.clone()), ErrorCode::ExternalIdConflict);
                ledger.refused(request(&ledger, again), ErrorCode::ExternalIdConflict);
            }
            wait_until_pruned(&mut ledger);
            // A request that is still open hasn't been pruned.
            let is_known = !is_blocked && first == second;
            let code = if is_known { ErrorCode::ExternalIdConflict } else { ErrorCode::IdDate };
            ledger.refused(block(later.clone()), code);
            ledger.refused(request(&ledger, later), code);
        }
    }
}

#[test]
fn a_blocked_book_transfer_is_never_proposed() {
    let mut ledger = both_blocked();
    let date = today(&ledger);
    for again in [trade(date), trade(date.plus(1))] {
        ledger.refused(propose_trade(&ledger, again.clone()), ErrorCode::ExternalIdConflict);
        ledger.refused(block_trade(again), ErrorCode::ExternalIdConflict);
    }
    wait_until_pruned(&mut ledger);
    ledger.refused(propose_trade(&ledger, trade(date)), ErrorCode::IdDate);
}

#[test]
fn a_proposed_book_transfer_is_never_blocked() {
    let mut ledger = exchange();
    let order = trade(today(&ledger));
    ledger.run(propose_trade(&ledger, order.clone()));
    ledger.refused(block_trade(order.clone()), ErrorCode::ExternalIdConflict);
    let proposal = ProposalId::for_order(&order.external_id, order.order_date);
    ledger.run(Command::CancelProposal { proposal, user: INITIATOR });
    wait_until_pruned(&mut ledger);
    ledger.refused(block_trade(order), ErrorCode::IdDate);
}

/// Otherwise opening the account later would let the order through.
#[test]
fn an_order_from_an_account_that_was_never_opened_can_be_blocked() {
    let mut ledger = TestLedger::funded();
    let account = AccountId::derive(CLIENT, LTC);
    let unopened = Intent {
        account: Some(account),
        fee_account: Some(account),
        ..intent(1, LTC_WALLET, 1_000)
    };
    let withdrawal = from_account(unopened, today(&ledger));
    ledger.run(block(withdrawal.clone()));
    ledger.run(open_account(account, CLIENT, LTC));
    ledger.refused(request(&ledger, withdrawal), ErrorCode::ExternalIdConflict);
}

#[test]
fn only_a_well_formed_order_of_an_initiator_is_blocked() {
    let mut ledger = exchange();
    let date = today(&ledger);
    let valid = || order(LTC_WALLET, date);
    let invoice = PaymentRequest { text: String::new(), id: String::new(), expires_at: ledger.now };
    let stranger = ClientId(Uuid::from_u128(0xdead));
    let strangers = Intent { account: Some(AccountId::derive(stranger, LTC)), ..valid() };
    for (blocked, code) in [
        (Blocked { initiator: AUDITOR, ..refusal_of(valid()) }, ErrorCode::RoleMissing),
        (Blocked { client: BUYER, ..refusal_of(valid()) }, ErrorCode::AccountState),
        (refusal_of(Intent { account: None, ..valid() }), ErrorCode::AccountState),
        (refusal_of(Intent { fee_account: None, ..valid() }), ErrorCode::AccountState),
        (
            Blocked { client: stranger, ..refusal_of(from_account(strangers, date)) },
            ErrorCode::AccountState,
        ),
        (refusal_of(intent(1, LTC_WALLET, 1_000)), ErrorCode::ExternalIdInvalid),
        (refusal_of(Intent { transfer: transfer(1), ..valid() }), ErrorCode::ExternalIdInvalid),
        (refusal_of(Intent { request: Some(invoice), ..valid() }), ErrorCode::ExternalIdInvalid),
        (refusal_of(Intent { wallet: ETH_WALLET, ..valid() }), ErrorCode::WalletState),
        (refusal_of(order(LTC_WALLET, date.plus(2))), ErrorCode::IdDate),
    ] {
        ledger.refused(Command::BlockTransfer(blocked), code);
    }
    for code in [ErrorCode::ExternalIdConflict, ErrorCode::RoleMissing] {
        ledger.refused(Command::BlockTransfer(Blocked { code, ..refusal_of(valid()) }), code);
    }
    let to = [(AccountId(Uuid::from_u128(0xdead)), Amount::new(1_000))].into();
    ledger.refused(block_trade(BookTransfer { to, ..trade(date) }), ErrorCode::AccountState);
}

/// Auto-approvers rely on this when an order names only its client.
#[test]
fn a_derived_account_cannot_be_opened_for_another_client_or_asset() {
    let mut ledger = exchange();
    let account = AccountId::derive(CLIENT, LTC);
    for (client, asset) in [(BUYER, LTC), (CLIENT, ETH)] {
        ledger.refused(open_account(account, client, asset), ErrorCode::AccountState);
    }
}
