//! Tests of book transfers, which move balances between client accounts without an on-chain
//! transaction. A book transfer is a proposal, and is posted by its last approval.
//!
//! Funds that can't be moved this way are also tested in `cancellations.rs`, `lightning.rs` and
//! `travel_rule.rs`, and approval by auto-approvers in `auto_approvers.rs`.

use crate::{
    commands::{open_account, seen},
    genesis::*,
    golden::same_text,
    governance::{self, proposal_id},
    institution::governance_with_officers,
    ledger::*,
    names::*,
    orders, policy,
    pruning::{pay, wait_until_pruned},
    rules, tokens,
};
use std::collections::BTreeMap;
use strongroom_domain::{
    AccountId, Amount, Asset, ClientId, Command, Digest, ErrorCode, Event, FreezeId, ProposalId,
    RecordedEntry, Stream,
    account::LedgerAccount,
    approval_message::Vote,
    decide,
    freeze::{self, FreezeScope},
    policy::{BookVelocity, LimitPer, PolicyRule, Requirement, Scope, Velocity, VelocityLimit},
    proposal::{BookTransfer, ProveReserves, Subject},
    reason::ReasonParam,
    reserves::Claims,
};
use strongroom_eventlog::{EntryRef, PAYLOAD_LIMIT, reserves::TreeError};
use uuid::Uuid;

/// A second client, who starts without funds.
pub(crate) const BUYER: ClientId = ClientId(Uuid::from_u128(0x5c));
pub(crate) const BUYER_LTC: AccountId = AccountId(Uuid::from_u128(0x2c));
const BUYER_ETH: AccountId = AccountId(Uuid::from_u128(0x2d));
const POLICY_PROPOSAL: ProposalId = ProposalId(Uuid::from_u128(0x9c));
/// The initial balance of each of the first client's accounts.
const INITIAL_BALANCE: u128 = 1_800_000;

/// Opens the buyer's accounts, and enacts a policy that permits book transfers with two approvals
/// from `group`.
pub(crate) fn allow(ledger: &mut TestLedger, group: &str) {
    for (account, asset) in [(BUYER_LTC, LTC), (BUYER_ETH, ETH)] {
        ledger.execute(open_account(account, BUYER, asset)).unwrap();
    }
    policy::enact(ledger, POLICY_PROPOSAL, |policy| policy.book_transfers = quorum(2, group));
}

/// A funded ledger with officers, in which book transfers need two `treasury` approvals.
fn exchange() -> TestLedger {
    let mut ledger = TestLedger::with_officers();
    allow(&mut ledger, "treasury");
    ledger
}

/// One side of a book transfer, in which each account has the same amount.
fn side(accounts: &[AccountId], units: u128) -> BTreeMap<AccountId, Amount> {
    accounts.iter().map(|account| (*account, Amount::new(units))).collect()
}

/// A book transfer from one account to another.
pub(crate) fn between(
    external_id: &str,
    from: AccountId,
    to: AccountId,
    units: u128,
) -> BookTransfer {
    BookTransfer {
        external_id: label(external_id),
        order_date: "2026-11-22".parse().unwrap(),
        from: side(&[from], units),
        to: side(&[to], units),
    }
}

/// A book transfer of LTC from the first client to the buyer.
pub(crate) fn sale(external_id: &str, units: u128) -> BookTransfer {
    between(external_id, LTC_ACCOUNT, BUYER_LTC, units)
}

/// The proposal ID, which is derived from the external ID and the order date.
fn id_of(book_transfer: &BookTransfer) -> ProposalId {
    ProposalId::for_order(&book_transfer.external_id, book_transfer.order_date)
}

fn propose(ledger: &TestLedger, book_transfer: &BookTransfer) -> Command {
    let subject = Subject::BookTransfer(book_transfer.clone());
    let expires_at = ledger.in_an_hour();
    Command::Propose { proposal: id_of(book_transfer), subject, initiator: INITIATOR, expires_at }
}

/// Proposes a book transfer, and returns its proposal ID.
pub(crate) fn open(ledger: &mut TestLedger, book_transfer: &BookTransfer) -> ProposalId {
    ledger.execute(propose(ledger, book_transfer)).unwrap();
    id_of(book_transfer)
}

/// Proposes and approves a book transfer, and checks that it was posted and left the clearing
/// account at zero.
pub(crate) fn post_book_transfer(ledger: &mut TestLedger, book_transfer: &BookTransfer) {
    let proposal = open(ledger, book_transfer);
    ledger.approve(proposal, &[ANN, BEN]);
    assert_eq!(ledger.state.proposals[&proposal].name(), "fulfilled");
    assert_eq!(ledger.debit_balance(LedgerAccount::Clearing), 0);
}

/// Asserts that proposing the book transfer is refused with `code`.
pub(crate) fn refused(ledger: &mut TestLedger, book_transfer: &BookTransfer, code: ErrorCode) {
    ledger.refused(propose(ledger, book_transfer), code);
}

fn total(ledger: &TestLedger, account: AccountId) -> u128 {
    ledger.state.accounts[&account].active().unwrap().total.units()
}

/// Opens one account in `asset` for each of `clients` clients.
fn open_accounts(ledger: &mut TestLedger, asset: Asset, clients: u128) -> Vec<AccountId> {
    let mut accounts = Vec::new();
    for n in 0..clients {
        let client = ClientId(Uuid::from_u128(0x10_0000 + n));
        let next = u128::try_from(ledger.state.accounts.len()).unwrap();
        let account = if asset.is_native() {
            AccountId(Uuid::from_u128(0x20_0000 + next))
        } else {
            AccountId::derive(client, asset)
        };
        ledger.write(open_account(account, client, asset)).unwrap();
        accounts.push(account);
    }
    accounts
}

/// A book transfer in which `payer` pays `units` to each of `accounts`.
fn to_each(
    external_id: &str,
    payer: AccountId,
    accounts: &[AccountId],
    units: u128,
) -> BookTransfer {
    let sum = units * u128::try_from(accounts.len()).unwrap();
    BookTransfer { to: side(accounts, units), ..between(external_id, payer, payer, sum) }
}

/// A ledger in which the buyer received 5 000 wei, and then traded 3 000 of them for 1 000 litoshi.
pub(crate) fn traded() -> TestLedger {
    let mut ledger = exchange();
    limit(&mut ledger, LimitPer::Client, INITIAL_BALANCE);
    post_book_transfer(&mut ledger, &between("gift", ETH_ACCOUNT, BUYER_ETH, 5_000));
    let mut trade = sale("trades", 1_000);
    trade.from.extend(side(&[BUYER_ETH], 3_000));
    trade.to.extend(side(&[ETH_ACCOUNT], 3_000));
    post_book_transfer(&mut ledger, &trade);
    ledger
}

#[test]
fn a_trade_changes_all_balances_in_one_entry() {
    let ledger = traded();
    let totals = [LTC_ACCOUNT, BUYER_LTC, ETH_ACCOUNT, BUYER_ETH].map(|id| total(&ledger, id));
    assert_eq!(totals, [INITIAL_BALANCE - 1_000, 1_000, INITIAL_BALANCE - 2_000, 2_000]);
    assert_eq!(ledger.state.wallets, exchange().state.wallets);
    let events = &ledger.history.last().unwrap().events;
    let kinds: Vec<_> = events.iter().map(|(_, event)| event.kind()).collect();
    assert_eq!(kinds[..2], ["proposal.approved", "proposal.quorum_reached"]);
    assert_eq!(kinds[2..6], ["account.posted"; 4]);
    assert_eq!(kinds[6..], ["proposal.fulfilled"]);
}

/// Supplements the golden files of `golden.rs`, which cover only one event of each type.
#[test]
fn golden_book_transfer_is_written_as_in_its_golden_files() {
    let mut ledger = exchange();
    let book_transfer = sale("trades", 1_000);
    post_book_transfer(&mut ledger, &book_transfer);
    let (_, posted) = &ledger.history.last().unwrap().events[2];
    let fields = String::from_utf8(posted.encode().unwrap()).unwrap();
    same_text("account.posted-by-book-transfer.v1.txt", &fields);
    let subject = serde_json::to_string(&Subject::BookTransfer(book_transfer)).unwrap();
    same_text("proposal.subject-book-transfer.v1.txt", &subject);
}

#[test]
fn book_transfers_are_refused_unless_the_policy_names_their_approvers() {
    refused(&mut TestLedger::funded(), &sale("trades", 1_000), ErrorCode::BookTransferInvalid);
}

#[test]
fn a_policy_must_require_a_valid_quorum_for_book_transfers() {
    let mut ledger = TestLedger::with_officers();
    for (book_transfers, code) in [
        (quorum(1, "treasury"), ErrorCode::PolicyInvalid),
        ([quorum(1, "treasury"), quorum(1, "treasury")].concat(), ErrorCode::PolicyInvalid),
        (quorum(2, "unknown"), ErrorCode::QuorumUnmeetable),
        (quorum(3, "treasury"), ErrorCode::GovernanceTooWeak),
    ] {
        let proposal = policy::propose(&ledger, POLICY_PROPOSAL, |policy| {
            policy.book_transfers = book_transfers;
        });
        ledger.refused(proposal, code);
    }
}

#[test]
fn only_an_initiator_proposes_a_book_transfer() {
    let mut ledger = exchange();
    let mut command = propose(&ledger, &sale("trades", 1_000));
    let Command::Propose { initiator, .. } = &mut command else { unreachable!() };
    *initiator = OLA;
    ledger.refused(command, ErrorCode::RoleMissing);
}

#[test]
fn a_book_transfer_neither_creates_nor_destroys_money() {
    let mut ledger = exchange();
    let usual = || sale("trades", 1_000);
    for book_transfer in [
        BookTransfer { to: side(&[BUYER_LTC], 999), ..usual() },
        BookTransfer { to: side(&[BUYER_LTC], 1_001), ..usual() },
        BookTransfer { to: side(&[BUYER_ETH], 1_000), ..usual() },
        BookTransfer { to: side(&[BUYER_LTC, BUYER_ETH], 1_000), ..usual() },
        BookTransfer { from: side(&[LTC_ACCOUNT, ETH_ACCOUNT], 1_000), ..usual() },
        // The sum of these would wrap to zero.
        BookTransfer {
            from: side(&[], 0),
            to: side(&[LTC_ACCOUNT, BUYER_LTC], 1 << 127),
            ..usual()
        },
    ] {
        refused(&mut ledger, &book_transfer, ErrorCode::BookTransferInvalid);
    }
}

#[test]
fn a_book_transfer_names_existing_accounts_once_with_an_amount() {
    let mut ledger = exchange();
    let unknown = AccountId(Uuid::from_u128(0x2f));
    let empty = BookTransfer { from: side(&[], 0), to: side(&[], 0), ..sale("trades", 0) };
    for (book_transfer, code) in [
        (between("trades", unknown, BUYER_LTC, 1_000), ErrorCode::AccountState),
        (between("trades", LTC_ACCOUNT, unknown, 1_000), ErrorCode::AccountState),
        (between("trades", LTC_ACCOUNT, LTC_ACCOUNT, 1_000), ErrorCode::BookTransferInvalid),
        (empty, ErrorCode::BookTransferInvalid),
        (sale("trades", 0), ErrorCode::AmountInvalid),
    ] {
        refused(&mut ledger, &book_transfer, code);
    }
}

#[test]
fn a_book_transfer_cannot_move_locked_funds() {
    let mut ledger = exchange();
    // Locks 2 000: the amount plus the max fee.
    ledger.approve_transfer(1, LTC_WALLET, 1_000);
    refused(&mut ledger, &sale("trades", INITIAL_BALANCE - 1_999), ErrorCode::AccountOverdraw);
    post_book_transfer(&mut ledger, &sale("trades", INITIAL_BALANCE - 2_000));
}

/// An `exchange` ledger with a freeze on `scope`.
fn frozen(scope: FreezeScope) -> TestLedger {
    let mut ledger = exchange();
    let freeze = FreezeId(Uuid::from_u128(0xf1));
    let reason = "a report".to_owned();
    ledger.execute(Command::Freeze(freeze::Set { freeze, scope, user: OLA, reason })).unwrap();
    ledger
}

#[test]
fn a_frozen_client_can_receive_but_not_send() {
    let book_transfer = sale("trades", 1_000);
    for scope in [FreezeScope::Client(CLIENT), FreezeScope::Everything] {
        refused(&mut frozen(scope), &book_transfer, ErrorCode::Frozen);
    }
    post_book_transfer(&mut frozen(FreezeScope::Client(BUYER)), &book_transfer);
}

#[test]
fn a_last_approval_that_was_refused_can_be_given_again() {
    let mut ledger = exchange();
    let proposal = open(&mut ledger, &sale("trades", INITIAL_BALANCE));
    ledger.approve(proposal, &[ANN]);
    // A withdrawal locks part of the balance before the last approval arrives.
    ledger.execute(ledger.request(1, LTC_WALLET, 1_000)).unwrap();
    let last_approval = ledger.vote(proposal, BEN, Vote::Approve);
    ledger.refused(last_approval.clone(), ErrorCode::AccountOverdraw);
    ledger
        .execute(Command::CancelProposal { proposal: transfer_proposal(1), user: INITIATOR })
        .unwrap();
    ledger.execute(last_approval).unwrap();
    assert_eq!(total(&ledger, BUYER_LTC), INITIAL_BALANCE);
}

#[test]
fn incoming_funds_repay_an_overdraft_first() {
    let mut ledger = exchange();
    post_book_transfer(&mut ledger, &sale("everything", INITIAL_BALANCE));
    // Reverting a deposit that the client has already spent leaves an overdraft of 600 000.
    let (deposit, _) = seen(LTC_WALLET, 2, 600_000);
    ledger.execute(Command::RevertDeposit { deposit }).unwrap();
    refused(&mut ledger, &sale("more", 1), ErrorCode::AccountOverdraft);
    post_book_transfer(&mut ledger, &between("back", BUYER_LTC, LTC_ACCOUNT, 700_000));
    assert_eq!(total(&ledger, LTC_ACCOUNT), 100_000);
    assert!(ledger.state.overdrawn_accounts.is_empty());
}

/// Opens a book transfer that needs two approvals. After the first, a security officer tightens the
/// requirement to `book_transfers`.
fn tightened_to(book_transfers: Vec<Requirement>) -> TestLedger {
    let mut governance = governance_with_officers();
    governance.quorums.policy = quorum(3, "treasury");
    governance.policy.book_transfers = quorum(2, "treasury");
    let ledger = TestLedger::new(governance);
    let mut ledger = ledger.create_wallets().fund();
    let account = BUYER_LTC;
    ledger.execute(open_account(account, BUYER, LTC)).unwrap();
    let proposal = open(&mut ledger, &sale("trades", 1_000));
    ledger.approve(proposal, &[ANN]);
    let mut policy = active_policy(&ledger);
    policy.version += 1;
    policy.book_transfers = book_transfers;
    ledger.execute(Command::TightenPolicy { policy, user: OLA }).unwrap();
    ledger
}

#[test]
fn a_stricter_policy_applies_to_open_book_transfers() {
    let proposal = id_of(&sale("trades", 1_000));
    let mut ledger = tightened_to(quorum(3, "treasury"));
    for (user, booked) in [(BEN, 0), (CAT, 1_000)] {
        ledger.approve(proposal, &[user]);
        assert_eq!(total(&ledger, BUYER_LTC), booked);
    }
    let mut ended = tightened_to(Vec::new());
    ended.refused(ended.vote(proposal, BEN, Vote::Approve), ErrorCode::BookTransferInvalid);
}

#[test]
fn the_external_id_of_a_book_transfer_is_used_once() {
    let mut ledger = exchange();
    post_book_transfer(&mut ledger, &sale("trades", 1_000));
    refused(&mut ledger, &sale("trades", 2_000), ErrorCode::ExternalIdConflict);
    let next_day =
        BookTransfer { order_date: "2026-11-23".parse().unwrap(), ..sale("trades", 1_000) };
    refused(&mut ledger, &next_day, ErrorCode::ExternalIdConflict);
    // Once the ID has been pruned from the state, its old order date prevents a replay.
    wait_until_pruned(&mut ledger);
    refused(&mut ledger, &sale("trades", 1_000), ErrorCode::IdDate);
}

#[test]
fn a_book_transfers_id_must_be_derived_from_its_external_id() {
    let mut ledger = exchange();
    let book_transfer = sale("trades", 1_000);
    let proposal = id_of(&book_transfer);
    ledger.refused(
        governance::propose(&ledger, 1, Subject::BookTransfer(book_transfer)),
        ErrorCode::ExternalIdInvalid,
    );
    let expires_at = ledger.in_an_hour();
    for subject in [Subject::BookTransfer(sale("fees", 1_000)), ProveReserves {}.into()] {
        let command = Command::Propose { proposal, subject, initiator: INITIATOR, expires_at };
        ledger.refused(command, ErrorCode::ExternalIdInvalid);
    }
}

/// Every event repeats the external ID, so the test uses the longest possible one.
#[test]
fn a_book_transfer_of_1_000_accounts_fits_into_an_entry() {
    let mut ledger = exchange();
    let accounts = open_accounts(&mut ledger, LTC, 1_000);
    let external_id = "\u{1f4b6}".repeat(200);
    let too_many = to_each(&external_id, LTC_ACCOUNT, &accounts, 1_000);
    refused(&mut ledger, &too_many, ErrorCode::BookTransferInvalid);
    post_book_transfer(&mut ledger, &to_each(&external_id, LTC_ACCOUNT, &accounts[1..], 1_000));
    let RecordedEntry { command, events, .. } = ledger.history.last().unwrap();
    let bytes = RecordedEntry::payload(command, events).unwrap().len();
    // An overdraft, an NFT's name and the longest amounts add less than 400 bytes to an event.
    assert!(bytes + 400 * BookTransfer::MAX_ACCOUNTS < PAYLOAD_LIMIT, "{bytes} bytes");
}

/// Forges entries that omit the debit or post too early. `forgery.rs` additionally mutates every
/// value in a book transfer's entries.
#[test]
fn verifiers_accept_postings_only_with_the_last_approval() {
    let mut ledger = exchange();
    let proposal = open(&mut ledger, &sale("trades", 1_000));
    let first_approval = ledger.vote(proposal, ANN, Vote::Approve);
    let before = ledger.clone();
    ledger.execute(first_approval.clone()).unwrap();
    let last_approval = ledger.vote(proposal, BEN, Vote::Approve);
    let honest = decide(&ledger.state, last_approval.clone(), ledger.now).unwrap();
    assert_eq!(ledger.verify_forged(&last_approval, &honest), Ok(()));

    let mut unpaid = honest.clone();
    unpaid.retain(|(stream, _)| *stream != Stream::Account(LTC_ACCOUNT));
    assert!(ledger.verify_forged(&last_approval, &unpaid).is_err());

    let mut early = ledger.history.last().unwrap().events.clone();
    early.extend(honest.into_iter().filter(|(_, event)| matches!(event, Event::Account(_))));
    assert!(before.verify_forged(&first_approval, &early).is_err());
}

#[test]
fn the_approval_message_lists_each_account() {
    let mut ledger = exchange();
    let proposal = open(&mut ledger, &sale("trades", 1_000));
    let text = ledger.approval_message(proposal, ANN, Vote::Approve);
    let expected = r#"
BOOK          0.00001 LTC, without a transaction on any chain
Value:        UNKNOWN, because there was no current price
From:         0.00001 LTC, client 00000000-0000-0000-0000-000000000050
To:           0.00001 LTC, client 00000000-0000-0000-0000-00000000005c
Network:      litecoin-regtest
External ID:  "trades"

Requested by:"#;
    assert!(text.contains(expected), "{text}");
    let identifiers = "
Debit:        0.00001 LTC of litecoin-regtest/ltc
  Account:    00000000-0000-0000-0000-000000000020
  Client:     00000000-0000-0000-0000-000000000050
Credit:       0.00001 LTC of litecoin-regtest/ltc
  Account:    00000000-0000-0000-0000-00000000002c
  Client:     00000000-0000-0000-0000-00000000005c
Order date:";
    assert!(text.contains(identifiers), "{text}");
}

/// Regression test: the approval message used to omit all accounts when there were more than ten.
#[test]
fn the_approval_message_lists_each_account_of_a_large_book_transfer() {
    let mut ledger = exchange();
    let accounts = open_accounts(&mut ledger, LTC, 50);
    let large = open(&mut ledger, &to_each("interest", LTC_ACCOUNT, &accounts, 100));
    let text = ledger.approval_message(large, ANN, Vote::Approve);
    for account in accounts.iter().chain([&LTC_ACCOUNT]) {
        assert!(text.contains(&format!("\n  Account:    {account}\n")), "{text}");
    }
}

/// A security officer adds a daily limit on book transfers.
fn limit_by(ledger: &mut TestLedger, per: LimitPer, max: VelocityLimit, scope: Scope) {
    let limit = rule("books-a-day", BookVelocity(Velocity { window_s: 86_400, per, max }));
    let limit = PolicyRule { scope, ..limit };
    ledger.execute(rules::tightened(ledger, |policy| policy.rules.push(limit))).unwrap();
}

/// Adds a daily limit of `units` litoshi on book transfers.
pub(crate) fn limit(ledger: &mut TestLedger, per: LimitPer, units: u128) {
    let max = VelocityLimit::Amount { asset: LTC, units: Amount::new(units) };
    limit_by(ledger, per, max, Scope::default());
}

#[test]
fn a_velocity_limit_covers_book_transfers_within_its_window() {
    let mut ledger = exchange();
    limit(&mut ledger, LimitPer::Client, 1_000);
    post_book_transfer(&mut ledger, &sale("a", 600));
    let refusal = ledger.execute(propose(&ledger, &sale("b", 401))).unwrap_err();
    assert_eq!(refusal.code, ErrorCode::Policy);
    let total = ReasonParam::Amount(LTC.amount(Amount::new(1_001)));
    assert_eq!(refusal.reason.root_cause().param("total"), Some(&total));
    post_book_transfer(&mut ledger, &sale("b", 400));
    // Other clients, other assets and withdrawals have limits of their own.
    post_book_transfer(&mut ledger, &between("c", BUYER_LTC, LTC_ACCOUNT, 1_000));
    post_book_transfer(&mut ledger, &between("d", ETH_ACCOUNT, BUYER_ETH, 5_000));
    ledger.approve_transfer(1, LTC_WALLET, 5_000);
    // Usage is summed by the hour, so it takes up to an extra hour to leave the window.
    ledger.wait(86_400);
    refused(&mut ledger, &sale("e", 1), ErrorCode::Policy);
    ledger.wait(3_600);
    post_book_transfer(&mut ledger, &sale("e", 1_000));
}

#[test]
fn book_transfers_that_are_open_together_cannot_exceed_a_limit() {
    for per in [LimitPer::Client, LimitPer::Initiator, LimitPer::All] {
        let mut ledger = exchange();
        limit(&mut ledger, per, 1_000);
        let [first, second] =
            ["a", "b"].map(|external_id| open(&mut ledger, &sale(external_id, 600)));
        ledger.approve(first, &[ANN, BEN]);
        ledger.approve(second, &[ANN]);
        ledger.refused(ledger.vote(second, BEN, Vote::Approve), ErrorCode::Policy);
    }
}

#[test]
fn a_book_transfer_limit_applies_to_the_clients_in_its_scope() {
    let mut ledger = exchange();
    let max = VelocityLimit::Amount { asset: LTC, units: Amount::new(10) };
    limit_by(
        &mut ledger,
        LimitPer::Client,
        max,
        Scope { clients: [BUYER].into(), ..Scope::default() },
    );
    post_book_transfer(&mut ledger, &sale("a", 1_000));
    refused(&mut ledger, &between("b", BUYER_LTC, LTC_ACCOUNT, 11), ErrorCode::Policy);
}

#[test]
fn a_limit_on_the_value_of_book_transfers_needs_a_price() {
    let mut ledger = exchange();
    let max = VelocityLimit::Value { minor_units: Amount::new(1_000) };
    limit_by(&mut ledger, LimitPer::All, max, Scope::default());
    refused(&mut ledger, &sale("a", 1), ErrorCode::Policy);
    // At this price, one base unit is worth one cent.
    ledger.execute(rules::quote(&ledger, 100_000_000)).unwrap();
    post_book_transfer(&mut ledger, &sale("a", 999));
    refused(&mut ledger, &sale("b", 2), ErrorCode::Policy);
}

#[test]
fn a_proof_of_reserves_includes_only_earlier_book_transfers() {
    let mut ledger = traded();
    ledger.execute(governance::propose(&ledger, 1, ProveReserves {}.into())).unwrap();
    ledger.approve(proposal_id(1), &[ANN, BEN]);
    post_book_transfer(&mut ledger, &sale("later", 7_000));
    let facts = ledger.state.reserves.facts(100, Digest::ZERO, ledger.now).unwrap();
    let mut owed_to_buyer = BTreeMap::new();
    let built = Claims::from_state(&ledger.state).build(&facts, &[7; 32], |asset, tree| {
        assert_eq!(tree.root().owed, INITIAL_BALANCE);
        let (_, claim) = tree.proofs().find(|(client, _)| *client == BUYER.0).unwrap();
        owed_to_buyer.insert(asset, claim.amount);
        Ok::<(), TreeError>(())
    });
    built.unwrap();
    assert_eq!(owed_to_buyer, BTreeMap::from([(LTC, 1_000), (ETH, 2_000)]));
}

/// Returns the bytes that these entries take in a signer's `log.jsonl`: a line for each entry, and one for its payload.
fn stored_bytes(entries: &[RecordedEntry]) -> usize {
    let actor = format!("user:{INITIATOR}");
    let bytes = |recorded: &RecordedEntry| {
        let entry = EntryRef {
            position: recorded.head.position,
            time: recorded.time,
            actor: &actor,
            payload_root: Digest::ZERO,
            prev: Digest::ZERO,
        };
        let payload = RecordedEntry::payload(&recorded.command, &recorded.events).unwrap();
        entry.encode().unwrap().len() + payload.len() + 2
    };
    entries.iter().map(bytes).sum()
}

/// Measures log growth. To see the numbers, run `cargo test --test ledger
/// log_bytes -- --nocapture`.
#[test]
fn log_bytes_of_a_day_of_1_000_clients_with_three_assets() {
    let mut ledger = exchange();
    tokens::admit(&mut ledger, "treasury");
    ledger.deposit(LTC_WALLET, 4, 10_u128.pow(12));
    ledger.deposit(ETH_WALLET, 4, 10_u128.pow(22));
    tokens::receive(&mut ledger, 9, 10_u128.pow(14));
    let usdc = tokens::usdc();
    let mut book_transfers = Vec::new();
    // In each asset, half of the clients sell a typical amount to the other half.
    for (asset, payer, units) in [
        (LTC, LTC_ACCOUNT, 123_456_789),
        (ETH, ETH_ACCOUNT, 123_456_789_000_000_000),
        (usdc, AccountId::derive(CLIENT, usdc), 1_234_567_890),
    ] {
        let accounts = open_accounts(&mut ledger, asset, 1_000);
        let (sellers, buyers) = accounts.split_at(500);
        post_book_transfer(&mut ledger, &to_each(&format!("funds-{asset}"), payer, sellers, units));
        let usual = sale(&format!("trades-{}", book_transfers.len()), 0);
        book_transfers.push(BookTransfer {
            from: side(sellers, units),
            to: side(buyers, units),
            ..usual
        });
    }
    let start = ledger.history.len();
    for book_transfer in &book_transfers {
        post_book_transfer(&mut ledger, book_transfer);
    }
    let day = &ledger.history[start..];
    let bytes = stored_bytes(day);
    println!("a day of 1,000 clients with three assets: {bytes} bytes in {} entries", day.len());
    assert!(bytes < 3_000 * 500, "{bytes} bytes for 3,000 changed balances");
}

/// A baseline for comparison. It understates real sizes: the transaction has only 8 bytes, and the
/// policy requires neither screening nor observers.
#[test]
fn log_bytes_of_a_withdrawal_to_a_new_address() {
    let mut ledger = orders::with_wildcard_allowlist();
    let start = ledger.history.len();
    let withdrawal = orders::to_new_address(&ledger, 4_711);
    pay(&mut ledger, withdrawal);
    let entries = &ledger.history[start..];
    let bytes = stored_bytes(entries);
    println!("a withdrawal to a new address: {bytes} bytes in {} entries", entries.len());
    assert!(bytes < 20_000, "{bytes} bytes");
}
