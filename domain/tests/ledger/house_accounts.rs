//! Tests of house accounts, which hold the institution's own funds: which accounts get that kind,
//! that proofs of reserves don't count them as liabilities, and how approval messages mark them.
//!
//! Any initiator can open one, so approvers see it as unconfirmed until a quorum has confirmed its
//! owner, here by naming one of its accounts in the policy. An *epoch* is one proof of reserves.

use crate::{
    book_transfers::{self, BUYER_LTC, between, post_book_transfer},
    commands::*,
    ledger::*,
    names::*,
    policy,
    reserves::{self, epoch},
    tokens,
};
use std::collections::BTreeSet;
use strongroom_domain::{
    AccountId, Amount, AssetAmounts, Branch, ClientId, Command, Digest, ErrorCode, Intent, Pool,
    PoolKind, ProposalId,
    account::AccountKind,
    approval_message::Vote,
    decide,
    labels::LabelTarget,
    reserves::{Claims, Total},
    wallet::Tier,
};
use strongroom_domain_testkit::subsidies::gas_station;
use uuid::Uuid;

/// The balance of each of [`CLIENT`]'s accounts in a funded ledger.
const FUNDS: u128 = 1_800_000;
const HOUSE_ETH: AccountId = AccountId(Uuid::from_u128(0x72));
const NEW_ACCOUNT: AccountId = AccountId(Uuid::from_u128(0x73));

/// A funded ledger that allows book transfers, and has empty house accounts in LTC and ETH.
fn with_house() -> TestLedger {
    let mut ledger = TestLedger::with_officers();
    book_transfers::allow(&mut ledger, "treasury");
    ledger.run(open_house_account(HOUSE_LTC, HOUSE_CLIENT, LTC));
    ledger.run(open_house_account(HOUSE_ETH, HOUSE_CLIENT, ETH));
    ledger
}

/// Like [`with_house`], after a quorum confirmed the house by naming it in the policy as the gas
/// station, the account that pays the fees of internal transfers.
fn with_confirmed_house() -> TestLedger {
    let mut ledger = with_house();
    let proposal = ProposalId(Uuid::from_u128(0x76));
    ledger.run(policy::propose(&ledger, proposal, |policy| {
        policy.gas_station.insert(ETH.network(), gas_station(HOUSE_ETH));
    }));
    ledger.approve(proposal, &[ANN, BEN]);
    ledger.run(Command::EnactProposal { proposal });
    ledger
}

/// Like [`with_house`], after the client has paid 300 of LTC and all its ETH to the house.
fn with_own_funds() -> TestLedger {
    let mut ledger = with_house();
    post_book_transfer(&mut ledger, &between("fee", LTC_ACCOUNT, HOUSE_LTC, 300));
    post_book_transfer(&mut ledger, &between("sale", ETH_ACCOUNT, HOUSE_ETH, FUNDS));
    ledger
}

fn kind(ledger: &TestLedger, account: AccountId) -> AccountKind {
    ledger.state.accounts[&account].active().unwrap().kind
}

#[test]
fn the_first_account_of_a_client_decides_the_kind_of_all() {
    let mut ledger = with_house();
    for mixed in
        [open_house_account(NEW_ACCOUNT, CLIENT, LTC), open_account(NEW_ACCOUNT, HOUSE_CLIENT, LTC)]
    {
        let refusal = ledger.execute(mixed).unwrap_err();
        assert_eq!(refusal.code, ErrorCode::AccountState);
        assert_eq!(refusal.reason.code(), "account_kind_mismatch");
    }
    ledger.run(open_house_account(NEW_ACCOUNT, HOUSE_CLIENT, LTC));
    assert_eq!(kind(&ledger, NEW_ACCOUNT), AccountKind::House);
}

#[test]
fn an_account_cannot_be_opened_again_as_the_other_kind() {
    let mut ledger = with_house();
    ledger.refused(open_house_account(LTC_ACCOUNT, HOUSE_CLIENT, LTC), ErrorCode::IdTaken);
    ledger.refused(open_account(HOUSE_LTC, CLIENT, LTC), ErrorCode::IdTaken);
}

#[test]
fn signers_reject_a_house_account_that_the_command_did_not_request() {
    let ledger = with_house();
    let client = ClientId(Uuid::from_u128(0x74));
    let house = open_house_account(NEW_ACCOUNT, client, LTC);
    let events = decide(&ledger.state, house.clone(), ledger.now).unwrap();
    assert!(ledger.verify_forged(&house, &events).is_ok());
    assert!(ledger.verify_forged(&open_account(NEW_ACCOUNT, client, LTC), &events).is_err());
}

#[test]
fn a_token_deposit_opens_an_account_of_its_owners_kind() {
    let mut ledger = TestLedger::initialized();
    ledger.generate_key(token_plan(), 0x91);
    ledger.run(open_house_account(ETH_ACCOUNT, CLIENT, ETH));
    ledger.run(Command::CreateWallet {
        wallet: ETH_WALLET,
        network: ETH.network(),
        key: TOKEN_KEY,
        tier: Tier::Hot,
        user: INITIATOR,
        pool: Pool::Omnibus,
    });
    ledger.run(derive(ETH_WALLET, eth_address(), Branch::Deposit, 0));
    tokens::admit(&mut ledger, "board");
    tokens::receive(&mut ledger, 9, 1_000);
    let usdc = tokens::usdc();
    assert_eq!(kind(&ledger, AccountId::derive(CLIENT, usdc)), AccountKind::House);
    assert_eq!(ledger.state.reserves.house(), AssetAmounts::from([(usdc, Amount::new(1_000))]));
    assert_eq!(ledger.state.reserves.owed(), AssetAmounts::new());
}

#[test]
fn an_epoch_reports_own_funds_apart_from_liabilities() {
    let mut ledger = with_own_funds();
    reserves::open(&mut ledger, 1);
    // Neither a later book transfer nor a later house account changes the epoch.
    post_book_transfer(&mut ledger, &between("rebate", HOUSE_LTC, BUYER_LTC, 100));
    ledger.run(open_house_account(NEW_ACCOUNT, ClientId(Uuid::from_u128(0x74)), LTC));
    assert_eq!(*Claims::from_state(&ledger.state).house_clients(), BTreeSet::from([HOUSE_CLIENT]));
    let committed = reserves::trees(&ledger);
    assert_eq!(committed.trees.keys().collect::<Vec<_>>(), [&LTC], "no client is owed ETH");
    ledger.run(Command::CommitReserves(committed));
    for wallet in [LTC_WALLET, ETH_WALLET] {
        ledger.run(Command::CountReserves(reserves::counted(&ledger, wallet, FUNDS, 0)));
        ledger.run(Command::ProveReserves(reserves::proven(&ledger, wallet)));
    }
    let totals = epoch(&ledger).totals().unwrap();
    let [owed, house, held] = [FUNDS - 300, 300, FUNDS].map(Amount::new);
    assert_eq!(totals[&LTC], Total { owed, house, held, ..Total::default() });
    assert_eq!(totals[&ETH], Total { house: held, held, ..Total::default() });
    let hidden = Some(Digest([5; 32]));
    ledger.run(Command::SealReserves { epoch: 1, unproven: 0, hidden, user: OLA });
}

#[test]
fn a_book_transfer_marks_its_house_accounts_whatever_their_labels_are() {
    let mut ledger = with_confirmed_house();
    for (account, text) in [(LTC_ACCOUNT, "x (HOUSE ACCOUNT)"), (HOUSE_LTC, "client")] {
        let labeled = LabelTarget::Account(account);
        ledger.run(Command::ChangeLabel { labeled, label: label(text), user: INITIATOR });
    }
    let proposal = book_transfers::open(&mut ledger, &between("fee", LTC_ACCOUNT, HOUSE_LTC, 300));
    let text = ledger.approval_message(proposal, ANN, Vote::Approve);
    let accounts: Vec<_> =
        text.lines().filter_map(|line| line.strip_prefix("  Account:    ")).collect();
    let client = format!("{LTC_ACCOUNT}, known as \"x (HOUSE ACCOUNT)\"");
    assert_eq!(accounts, [client, format!("{HOUSE_LTC} (HOUSE ACCOUNT), known as client")]);
    assert!(text.contains("\nFrom:         0.000003 LTC, client "), "{text}");
    assert!(text.contains("\nTo:           0.000003 LTC (HOUSE ACCOUNT), client "), "{text}");
}

#[test]
fn a_withdrawal_says_if_it_pays_the_institutions_own_funds() {
    let mut ledger = with_confirmed_house();
    post_book_transfer(&mut ledger, &between("fee", LTC_ACCOUNT, HOUSE_LTC, 5_000));
    for (n, account, is_house) in [(1, HOUSE_LTC, true), (2, LTC_ACCOUNT, false)] {
        let intent = Intent {
            account: Some(account),
            fee_account: Some(account),
            ..intent(n, LTC_WALLET, 1_000)
        };
        let proposal = transfer_proposal(n);
        let expires_at = ledger.in_an_hour();
        ledger.run(Command::RequestTransfer { intent, proposal, initiator: INITIATOR, expires_at });
        let text = ledger.approval_message(proposal, ANN, Vote::Approve);
        assert_eq!(text.contains(&format!("{account} (HOUSE ACCOUNT)\n")), is_house, "{text}");
        assert_eq!(text.contains("\nFunds: "), is_house, "{text}");
    }
}

#[test]
fn a_policy_change_marks_a_gas_station_that_is_a_house_account() {
    let mut ledger = with_house();
    let proposal = ProposalId(Uuid::from_u128(0x75));
    let change = policy::propose(&ledger, proposal, |policy| {
        policy.gas_station.insert(ETH.network(), gas_station(HOUSE_ETH));
    });
    ledger.run(change);
    let text = ledger.approval_message(proposal, ANN, Vote::Approve);
    assert!(text.contains(&format!("account {HOUSE_ETH} (YOU CONFIRM ")), "{text}");
}

#[test]
fn an_initiators_own_house_client_does_not_pass_for_the_institution() {
    let mut ledger = with_confirmed_house();
    let account = NEW_ACCOUNT;
    ledger.run(open_house_account(account, ClientId(account.0), LTC));
    let fee = book_transfers::open(&mut ledger, &between("fee", LTC_ACCOUNT, account, 5_000));
    let booked = ledger.approval_message(fee, ANN, Vote::Approve);
    ledger.approve(fee, &[ANN, BEN]);
    let intent = Intent {
        account: Some(account),
        fee_account: Some(account),
        ..intent(1, LTC_WALLET, 1_000)
    };
    let (proposal, expires_at) = (transfer_proposal(1), ledger.in_an_hour());
    ledger.run(Command::RequestTransfer { intent, proposal, initiator: INITIATOR, expires_at });
    for text in [booked, ledger.approval_message(proposal, ANN, Vote::Approve)] {
        assert!(text.contains(&format!("{account} (UNCONFIRMED")), "{text}");
        assert!(!text.contains("HOUSE ACCOUNT") && !text.contains("institution's own"), "{text}");
    }
}

#[test]
fn the_default_gas_station_can_be_opened_only_as_the_default_house_account() {
    let mut ledger = TestLedger::initialized();
    let (account, house) =
        (AccountId::default_gas_station(ETH.network()), ClientId::default_house());
    let as_client = Command::CreateClient {
        external_id: label("strongroom-house"),
        kind: AccountKind::Client,
        label: None,
        user: INITIATOR,
        pool: PoolKind::Omnibus,
    };
    for theft in [
        as_client,
        open_account(account, house, ETH),
        open_account(NEW_ACCOUNT, house, LTC),
        open_house_account(account, HOUSE_CLIENT, ETH),
        open_house_account(account, house, LTC),
    ] {
        ledger.refused(theft, ErrorCode::AccountState);
    }
    ledger.run(open_house_account(account, house, ETH));
    assert_eq!(kind(&ledger, account), AccountKind::House);
}

#[test]
fn approvers_see_the_default_gas_station_alike_before_and_after_it_is_opened() {
    let mut ledger = with_house();
    let account = AccountId::default_gas_station(ETH.network());
    let proposal = ProposalId(Uuid::from_u128(0x75));
    ledger.run(policy::propose(&ledger, proposal, |policy| {
        policy.gas_station.insert(ETH.network(), gas_station(account));
    }));
    let expected = format!("account {account} (the default house account) can pay");
    let before = ledger.approval_message(proposal, ANN, Vote::Approve);
    ledger.run(open_house_account(account, ClientId::default_house(), ETH));
    for text in [before, ledger.approval_message(proposal, ANN, Vote::Approve)] {
        assert!(text.contains(&expected), "{text}");
    }
}
