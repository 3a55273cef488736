//! Tests issuer freezes, in which a token's issuer blocks one of our addresses: which client funds
//! they lock, and that only a finalized sweep or a quorum ends the lock.
//!
//! A quorum either releases the frozen balance or writes it off. The *pool* is the balance at the
//! omnibus address, from which withdrawals are paid.

use crate::{
    commands::*,
    compliance::propose_as_compliance,
    gas_station::{
        KEY, WALLET, client_address, complete_transfer, confirmed, ledger_with_gas_station,
        native_deposit, omnibus_address, requested, sign_and_broadcast, usdc,
    },
    governance::{proposal_id, propose},
    ledger::*,
    names::*,
    stuck::propose_and_approve,
    tokens::{self, GAS},
};
use strongroom_domain::{
    AccountId, Address, Amount, ClientId, Command, Digest, ErrorCode, Intent, Liquidity, PoolKind,
    Spends,
    account::AccountKind,
    approval_message::Vote,
    attestation::AttestedFact,
    check_issuer_freeze, creditable_surplus,
    deposit::{DepositSeen, HeldOutcome},
    proposal::{HoldDeposit, ProveReserves, ReleaseFrozenBalance, Subject, WriteOffBalance},
    transfer::{AttemptAuthorized, Transfer},
};

fn account() -> AccountId {
    AccountId::derive(CLIENT, tokens::usdc())
}

/// Returns the total, frozen, available and overdrawn amounts of the client's token account.
fn figures(ledger: &TestLedger) -> [u128; 4] {
    let account = ledger.state.accounts[&account()].active().unwrap();
    [account.total, account.frozen, account.available(), account.overdraft].map(Amount::units)
}

/// Returns a ledger in which the client's address holds 100 tokens, and gas to sweep them.
fn deposited() -> TestLedger {
    let mut ledger = ledger_with_gas_station();
    native_deposit(&mut ledger, 2, 10_000);
    usdc(&mut ledger, 3, 100);
    ledger
}

fn freeze(address: Address) -> Command {
    Command::FreezeBalance { wallet: WALLET, address, asset: tokens::usdc() }
}

fn frozen() -> TestLedger {
    let mut ledger = deposited();
    ledger.run(freeze(client_address()));
    ledger
}

/// Otherwise one client's frozen deposit would keep refills away from everyone's withdrawals.
#[test]
fn a_frozen_deposit_is_no_liquidity() {
    for (mut ledger, expected) in [(deposited(), 1_100), (frozen(), 1_000)] {
        fund_pool(&mut ledger);
        let liquidity = Liquidity::new(&ledger.state, WALLET, tokens::usdc()).unwrap();
        assert_eq!(liquidity.available(), Amount::new(expected));
    }
}

/// Deposits 1 000 of the institution's own tokens at the omnibus address, and returns its account.
fn fund_pool(ledger: &mut TestLedger) -> AccountId {
    let asset = tokens::usdc();
    let account = AccountId::derive(ledger.state.accounts[&GAS].active().unwrap().client, asset);
    let (deposit, usual) = seen(ETH_WALLET, 4, 1_000);
    let seen = DepositSeen { wallet: WALLET, address: omnibus_address(), account, asset, ..usual };
    ledger.run(Command::SeeDeposit { deposit, seen });
    ledger.run(Command::CreditDeposit { deposit, confirmations: 3 });
    account
}

fn withdraw(ledger: &TestLedger, amount: u128) -> Command {
    let intent =
        Intent { account: Some(account()), asset: tokens::usdc(), ..intent(1, WALLET, amount) };
    let proposal = transfer_proposal(1);
    Command::RequestTransfer {
        intent,
        proposal,
        initiator: INITIATOR,
        expires_at: ledger.in_an_hour(),
    }
}

fn first_attempt() -> Command {
    let signers = vec![signer(1), signer(3)];
    let attempt = AttemptAuthorized { key: KEY, signers, ..attempt_of(WALLET, 1) };
    Command::AuthorizeAttempt { transfer: transfer(1), attempt, spends: Spends::AccountNonce(0) }
}

/// Returns a ledger with an approved withdrawal of 95 that the pool could pay, and no freeze yet.
fn withdrawing() -> TestLedger {
    let mut ledger = deposited();
    fund_pool(&mut ledger);
    ledger.run(withdraw(&ledger, 95));
    ledger.approve(transfer_proposal(1), &[ANN, BEN]);
    ledger
}

fn sweep(ledger: &mut TestLedger, n: u8) {
    complete_transfer(ledger, n, requested(transfer(n), tokens::usdc(), 100, 500));
}

fn finalize(n: u8) -> Command {
    Command::FinalizeTransfers([transfer(n)].into())
}

fn write_off(account: AccountId, units: u128) -> Subject {
    let (address, asset, amount) = (client_address(), tokens::usdc(), Amount::new(units));
    WriteOffBalance { wallet: WALLET, address, asset, amount, height: 20, account }.into()
}

fn release(address: Address) -> Subject {
    ReleaseFrozenBalance { wallet: WALLET, address, asset: tokens::usdc() }.into()
}

/// Returns a ledger in which the issuer seized 60 of 100 frozen tokens, and unfroze the rest.
pub(crate) fn written_off_and_released() -> TestLedger {
    let mut ledger = frozen();
    propose_and_approve(&mut ledger, 1, write_off(account(), 60));
    assert_eq!(figures(&ledger), [40, 40, 0, 0]);
    propose_and_approve(&mut ledger, 2, release(client_address()));
    ledger
}

/// Observers attest neither a freeze nor a seizure, even where the policy requires them.
#[test]
fn approvers_are_told_that_the_grounds_for_a_write_off_are_unverified() {
    for mut ledger in [frozen(), frozen().with_observers()] {
        ledger.run(propose(&ledger, 1, write_off(account(), 60)));
        let text = ledger.approval_message(proposal_id(1), ANN, Vote::Approve);
        assert!(text.contains("\nUNVERIFIED: "), "{text}");
    }
}

#[test]
fn a_client_with_100_frozen_tokens_cannot_withdraw_95() {
    let mut ledger = frozen();
    assert_eq!(ledger.execute(freeze(client_address())), Ok(Vec::new()));
    let refusal = ledger.execute(withdraw(&ledger, 95)).unwrap_err();
    assert_eq!(refusal.reason.code(), "balance_frozen_by_issuer");
    // Tokens at the client's other addresses stay available.
    tokens::receive(&mut ledger, 9, 95);
    ledger.refused(withdraw(&ledger, 96), ErrorCode::AccountOverdraw);
    ledger.run(withdraw(&ledger, 95));
}

#[test]
fn only_a_token_at_one_of_our_addresses_can_be_frozen() {
    ledger_with_gas_station().refused(freeze(client_address()), ErrorCode::WalletFunds);
    let mut ledger = deposited();
    ledger.refused(freeze(address("0xExchange")), ErrorCode::AddressState);
    let native = Command::FreezeBalance { wallet: WALLET, address: client_address(), asset: ETH };
    ledger.refused(native, ErrorCode::WalletFunds);
}

#[test]
fn later_deposits_are_locked_and_a_false_reorg_unlocks_nothing() {
    let mut ledger = frozen();
    let later = usdc(&mut ledger, 5, 50);
    assert_eq!(figures(&ledger), [150, 150, 0, 0]);
    for deposit in [later, seen(ETH_WALLET, 3, 100).0] {
        ledger.run(Command::RevertDeposit { deposit });
    }
    assert_eq!(figures(&ledger), [0; 4]);
    usdc(&mut ledger, 3, 100);
    assert_eq!(figures(&ledger), [100, 100, 0, 0]);
}

#[test]
fn a_pending_withdrawal_waits_until_unfrozen_funds_cover_it() {
    let mut ledger = withdrawing();
    ledger.run(freeze(client_address()));
    ledger.refused(first_attempt(), ErrorCode::Frozen);
    ledger.refused(propose(&ledger, 1, write_off(account(), 100)), ErrorCode::HoldState);
    tokens::receive(&mut ledger, 9, 95);
    ledger.run(first_attempt());
}

#[test]
fn tokens_that_were_already_withdrawn_lock_future_credits() {
    let mut ledger = withdrawing();
    ledger.run(first_attempt());
    ledger.run(freeze(client_address()));
    assert_eq!(ledger.authorized(1, 1), Ok(()), "its nonce must not block the wallet");
    ledger.run(signed(1, 1));
    ledger.run(confirm(1, 1, 95, None));
    ledger.run(finalize(1));
    tokens::receive(&mut ledger, 9, 60);
    assert_eq!(figures(&ledger), [65, 100, 0, 0]);
    propose_and_approve(&mut ledger, 1, write_off(account(), 100));
    assert_eq!(figures(&ledger), [0, 0, 0, 35]);
}

#[test]
fn a_sweep_unlocks_only_once_it_is_attested_and_finalized() {
    let mut ledger = frozen().with_observers();
    sign_and_broadcast(&mut ledger, 5, requested(transfer(5), tokens::usdc(), 100, 500));
    let confirmation = confirmed(transfer(5), 5, Amount::new(100));
    ledger.refused(confirmation.clone(), ErrorCode::ObserversMissing);
    ledger.run_attested(confirmation);
    ledger.refused(finalize(5), ErrorCode::ObserversMissing);
    assert_eq!(figures(&ledger), [100, 100, 0, 0]);
    ledger.run_attested(finalize(5));
    assert_eq!(figures(&ledger), [100, 0, 100, 0]);
}

/// A compromised server can confirm the second sweep without any transaction.
#[test]
fn a_sweep_from_before_the_freeze_unlocks_nothing() {
    let mut ledger = deposited();
    sweep(&mut ledger, 5);
    usdc(&mut ledger, 6, 100);
    ledger.run(freeze(client_address()));
    sweep(&mut ledger, 7);
    ledger.run(finalize(5));
    assert_eq!(figures(&ledger), [200, 100, 100, 0]);
}

/// Decided together, neither sweep would prove that the frozen tokens have left.
#[test]
fn sweeps_share_their_finalization_unless_the_address_is_frozen() {
    let mut ledger = deposited();
    sweep(&mut ledger, 5);
    usdc(&mut ledger, 6, 100);
    let both = Command::FinalizeTransfers([transfer(5), transfer(7)].into());
    let mut unfrozen = ledger.clone();
    sweep(&mut unfrozen, 7);
    unfrozen.run(both.clone());
    assert!(unfrozen.state.open_transfers.is_empty());

    ledger.run(freeze(client_address()));
    sweep(&mut ledger, 7);
    ledger.refused(both, ErrorCode::AddressState);
    ledger.run(finalize(5));
    ledger.run(finalize(7));
    assert_eq!(figures(&ledger), [200, 0, 200, 0]);
}

#[test]
fn every_transfer_of_a_shared_finalization_needs_its_own_scan() {
    let mut ledger = deposited();
    sweep(&mut ledger, 5);
    usdc(&mut ledger, 6, 100);
    sign_and_broadcast(&mut ledger, 7, requested(transfer(7), tokens::usdc(), 100, 500));
    let mut ledger = ledger.with_observers();
    ledger.scan_transfer(transfer(5));
    ledger.run_attested(confirmed(transfer(7), 7, Amount::new(100)));
    let both = Command::FinalizeTransfers([transfer(5), transfer(7)].into());
    ledger.refused(both.clone(), ErrorCode::ObserversMissing);
    ledger.run_attested(both);
    assert!(ledger.state.open_transfers.is_empty());
}

#[test]
fn a_quorum_writes_off_or_releases_only_what_is_frozen() {
    let mut ledger = frozen();
    for wrong in [0, 101] {
        ledger.refused(propose(&ledger, 1, write_off(account(), wrong)), ErrorCode::AmountInvalid);
    }
    let mut ledger = written_off_and_released();
    assert_eq!(figures(&ledger), [40, 0, 40, 0]);
    let funds = &ledger.state.wallets[&WALLET].active().unwrap().funds;
    assert_eq!(funds.total(tokens::usdc()), Amount::new(40));
    for subject in [write_off(account(), 1), release(client_address())] {
        ledger.refused(propose(&ledger, 3, subject), ErrorCode::FreezeState);
    }
}

#[test]
fn a_balance_from_before_a_write_off_is_no_surplus() {
    let state = &written_off_and_released().state;
    let key = state.balance_key(WALLET, &client_address(), tokens::usdc()).unwrap();
    let refusal = creditable_surplus(state, key, Amount::new(100), 19..=19).unwrap_err();
    assert_eq!(refusal.reason.code(), "balance_predates_outflow");
    assert_eq!(creditable_surplus(state, key, Amount::new(40), 20..=20), Ok(Amount::ZERO));
}

#[test]
fn a_held_deposit_is_not_paid_out_while_it_may_be_frozen() {
    let mut ledger = withdrawing().with_observers();
    let Transfer::Approved(mut request) = ledger.state.transfers[&transfer(1)].clone() else {
        panic!("the withdrawal is approved");
    };
    let deposit = usdc(&mut ledger, 5, 50);
    ledger.attest(AttestedFact::Deposit(deposit));
    let (ending, to) = (HeldOutcome::Returned, address("0xSender"));
    let hold = HoldDeposit { deposit, ending, to, record: Digest([6; 32]) };
    ledger.run(propose_as_compliance(&ledger, 0xe7, hold.into()));
    ledger.approve(proposal_id(0xe7), &[ANN, BEN]);
    request.intent.account = Some(AccountId::held(deposit));
    assert_eq!(check_issuer_freeze(&ledger.state, &request), Ok(()));
    ledger.run(freeze(client_address()));
    let refusal = check_issuer_freeze(&ledger.state, &request).unwrap_err();
    assert_eq!(refusal.reason.code(), "held_deposit_may_be_frozen");
}

#[test]
fn the_institution_can_bear_the_loss() {
    let mut ledger = frozen();
    ledger.refused(propose(&ledger, 1, write_off(GAS, 100)), ErrorCode::AccountOverdraw);
    let house = fund_pool(&mut ledger);
    propose_and_approve(&mut ledger, 1, write_off(house, 100));
    assert_eq!(figures(&ledger), [100, 0, 100, 0]);
    assert_eq!(ledger.state.accounts[&house].active().unwrap().total, Amount::new(900));
}

/// Otherwise the wallet's pool would be short, and the other would hold funds that no account owns.
#[test]
fn an_account_of_another_pool_cannot_bear_the_loss() {
    let mut ledger = frozen();
    let (external_id, kind, pool) = (label("treasury"), AccountKind::House, PoolKind::House);
    let client = ClientId::derive(&external_id);
    ledger.run(Command::CreateClient { external_id, kind, pool, label: None, user: INITIATOR });
    let losses = AccountId::derive(client, tokens::usdc());
    ledger.run(open_house_account(losses, client, tokens::usdc()));
    ledger.refused(propose(&ledger, 1, write_off(losses, 100)), ErrorCode::PoolMismatch);
}

#[test]
fn nothing_is_swept_into_a_frozen_omnibus_address() {
    let mut ledger = deposited();
    ledger.run(Command::RequestInternalTransfer(requested(transfer(1), tokens::usdc(), 100, 500)));
    ledger.run(freeze(omnibus_address()));
    assert_eq!(figures(&ledger), [100, 0, 100, 0]);
    ledger.refused(first_attempt(), ErrorCode::Frozen);
    propose_and_approve(&mut ledger, 1, release(omnibus_address()));
    ledger.run(first_attempt());
}

#[test]
fn a_proof_of_reserves_shows_frozen_tokens_separately() {
    let mut ledger = frozen();
    fund_pool(&mut ledger);
    propose_and_approve(&mut ledger, 1, ProveReserves {}.into());
    let total = ledger.state.reserves.open().unwrap().totals().unwrap()[&tokens::usdc()];
    assert_eq!([total.owed, total.unproven, total.frozen].map(Amount::units), [1_100, 1_100, 100]);
}
