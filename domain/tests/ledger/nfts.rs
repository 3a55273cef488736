//! Tests deposits, withdrawals, approval messages and proofs of reserves for NFTs (ERC-721,
//! ERC-1155).
//!
//! An item is one token ID of a collection. Each item is a separate asset, and the client who holds
//! it has an account for it. A policy rule for a collection applies to all of its items.

use crate::{
    commands::*,
    genesis::*,
    governance::{proposal_id, propose},
    ledger::*,
    names::*,
    policy::enact,
};
use strongroom_domain::{
    AccountId, Amount, Asset, Command, DepositId, ErrorCode, Intent, ProposalId, Token,
    approval_message::Vote,
    deposit::DepositSeen,
    policy::{Approvals, LimitPer, PolicyRule, Scope, Velocity, VelocityLimit},
    proposal::ProveReserves,
    snapshot,
};
use uuid::Uuid;

const CONTRACT: &str = "0xBC4CA0EdA7647A8aB7C2061c2E118A18a936f13D";

fn collection() -> Asset {
    "ethereum-dev/bayc".parse().unwrap()
}

/// Returns item `number` of the test collection.
fn ape(number: u32) -> Asset {
    format!("ethereum-dev/bayc#{number}").parse().unwrap()
}

/// Builds a funded ledger whose policy admits the collection.
fn ledger_with_collection() -> TestLedger {
    let mut ledger = TestLedger::funded();
    admit(&mut ledger, "board");
    ledger
}

/// Enacts a policy that admits the collection, requires two approvals from `group` for each
/// withdrawal, and limits withdrawals to two items a day.
fn admit(ledger: &mut TestLedger, group: &str) {
    enact(ledger, ProposalId(Uuid::from_u128(0x9a)), |policy| {
        let id = format!("erc721:{CONTRACT}").parse().unwrap();
        let token = Token { id, decimals: 0, min_sweep: Amount::new(1), closed: false };
        policy.tokens.0.insert(collection(), token);
        let mut add = |id, effect| {
            let scope = Scope { assets: [collection()].into(), ..Scope::default() };
            policy.rules.push(PolicyRule { id: label(id), scope, effect });
        };
        add("two-agree-bayc", Approvals { require: quorum(2, group) }.into());
        let max = VelocityLimit::Amount { asset: collection(), units: Amount::new(2) };
        add("bayc-a-day", Velocity { window_s: 86_400, per: LimitPer::All, max }.into());
    });
}

/// Opens the client's account for `asset`.
fn open(ledger: &mut TestLedger, asset: Asset) {
    let account = AccountId::derive(CLIENT, asset);
    ledger.execute(open_account(account, CLIENT, asset)).unwrap();
}

/// Builds the command that reports deposit `n`, of one unit of `asset`.
fn see(n: u8, asset: Asset) -> Command {
    let (_, usual) = seen(ETH_WALLET, n, 1);
    let account = AccountId::derive(CLIENT, asset);
    let seen = DepositSeen { account, asset, locator: format!("{}#7", txid(n)), ..usual };
    Command::SeeDeposit { deposit: DepositId::derive(asset.network(), &seen.locator), seen }
}

/// Opens the client's account for the item, then records and credits deposit `n` of it.
fn receive(ledger: &mut TestLedger, n: u8, asset: Asset) {
    open(ledger, asset);
    let command = see(n, asset);
    let Command::SeeDeposit { deposit, .. } = &command else { unreachable!() };
    let deposit = *deposit;
    ledger.execute(command).unwrap();
    ledger.execute(Command::CreditDeposit { deposit, confirmations: 3 }).unwrap();
}

/// Builds the request for transfer `n`, which withdraws the item.
fn pay(ledger: &TestLedger, n: u8, asset: Asset) -> Command {
    let account = AccountId::derive(CLIENT, asset);
    let intent = Intent { account: Some(account), asset, ..intent(n, ETH_WALLET, 1) };
    let expires_at = ledger.in_an_hour();
    Command::RequestTransfer {
        intent,
        proposal: transfer_proposal(n),
        initiator: INITIATOR,
        expires_at,
    }
}

fn total(ledger: &TestLedger, asset: Asset) -> u128 {
    ledger.state.accounts[&AccountId::derive(CLIENT, asset)].active().unwrap().total.units()
}

/// A spammer can mint thousands of items and send them in one transaction. They must not grow the
/// log or the state.
#[test]
fn an_item_is_not_recorded_unless_the_client_has_an_account_for_it() {
    let mut ledger = ledger_with_collection();
    let before = (ledger.history.len(), snapshot::to_vec(&ledger.state).unwrap().len());
    for number in 0..1_000 {
        ledger.refused(see(9, ape(number)), ErrorCode::AccountState);
    }
    let after = (ledger.history.len(), snapshot::to_vec(&ledger.state).unwrap().len());
    assert_eq!(after, before, "neither the log nor the state may grow");
    receive(&mut ledger, 9, ape(7));
    assert_eq!(total(&ledger, ape(7)), 1);
}

#[test]
fn an_account_cannot_be_opened_for_a_whole_collection() {
    let mut ledger = ledger_with_collection();
    let account = AccountId::derive(CLIENT, collection());
    let asset = collection();
    let open = open_account(account, CLIENT, asset);
    ledger.refused(open, ErrorCode::TokenUnknown);
}

#[test]
fn an_item_is_paid_by_the_rules_of_its_collection_and_only_once() {
    let mut ledger = ledger_with_collection();
    for (n, number) in [(9, 7), (10, 8), (11, 9)] {
        receive(&mut ledger, n, ape(number));
    }
    ledger.execute(pay(&ledger, 1, ape(7))).unwrap();
    ledger.approve(transfer_proposal(1), &[ANN, BEN]);
    ledger.execute(ledger.attempt(1, 1)).unwrap();
    assert_eq!(ledger.authorized(1, 1), Ok(()));
    ledger.execute(signed(1, 1)).unwrap();
    ledger.execute(confirm(1, 1, 1, None)).unwrap();
    assert_eq!((total(&ledger, ape(7)), total(&ledger, ape(8))), (0, 1));
    ledger.refused(pay(&ledger, 2, ape(7)), ErrorCode::AccountOverdraw);
    ledger.execute(pay(&ledger, 3, ape(8))).unwrap();
    // A third item on the same day exceeds the collection's velocity limit.
    ledger.execute(pay(&ledger, 4, ape(9))).unwrap();
    assert_eq!(ledger.state.transfers[&transfer(4)].name(), "refused");
}

#[test]
fn the_approval_message_shows_the_item_and_its_contract() {
    let mut ledger = ledger_with_collection();
    receive(&mut ledger, 9, ape(7804));
    ledger.execute(pay(&ledger, 1, ape(7804))).unwrap();
    let text = ledger.approval_message(transfer_proposal(1), ANN, Vote::Approve);
    for part in [
        "PAY           1 of item 7804 of BAYC\n".to_owned(),
        format!("Token:        ethereum-dev/bayc#7804 is in erc721:{CONTRACT}\n"),
    ] {
        assert!(text.contains(&part), "{part} is missing in:\n{text}");
    }
}

#[test]
fn proofs_of_reserves_count_each_item() {
    let mut ledger = TestLedger::with_officers();
    admit(&mut ledger, "treasury");
    receive(&mut ledger, 9, ape(7));
    ledger.execute(propose(&ledger, 1, ProveReserves {}.into())).unwrap();
    ledger.approve(proposal_id(1), &[ANN, BEN]);
    let epoch = ledger.state.reserves.open().unwrap();
    assert_eq!(epoch.owed[&ape(7)], Amount::new(1));
    let held = &epoch.wallets[&ETH_WALLET].assets;
    assert!(held.iter().any(|held| (held.asset, held.ledger) == (ape(7), Amount::new(1))));
}
