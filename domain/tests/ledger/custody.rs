//! Tests accounts, address derivation and the deposit lifecycle (seen, credited, reverted),
//! including how a reorg reverts a deposit at each stage.
//!
//! A deposit's ID is derived from its `locator`, its location on chain (a txid, plus the output
//! index on UTXO networks). `seen(wallet, n, amount)` builds deposit `n`, in block `n`.

use crate::{
    commands::*, institution::name_requested, ledger::*, names::*, policy::enact,
    signer_builds::reach,
};
use strongroom_domain::{
    AccountId, AddressPath, Amount, Branch, Command, DepositId, ErrorCode, Network, Pool,
    ProposalId, ScreeningStatus, State, Stream, Token,
    account::ActiveAccount,
    attestation::ObservedBy,
    decide,
    deposit::{Credited, Deposit, DepositEvent, DepositSeen},
    policy::{ListRules, Policy},
    reconciliation::{ReconciliationEvent, Scanned},
    screening::ScreeningSubject,
    screening_status,
    wallet::{AddressDerived, Created, Funds, Tier, WalletEvent},
};
use strongroom_domain_testkit::{
    compliance::screening_only_lists,
    names::any_failure,
    observers::{FIRST, scan_up_to},
};
use uuid::Uuid;

fn active_account(ledger: &TestLedger, account: AccountId) -> &ActiveAccount {
    ledger.state.accounts[&account].active().unwrap()
}

/// Returns the total, locked and overdraft amounts of the client's LTC account.
fn totals(ledger: &TestLedger) -> (u128, u128, u128) {
    let active_account = active_account(ledger, LTC_ACCOUNT);
    (
        active_account.total.units(),
        active_account.locked().units(),
        active_account.overdraft.units(),
    )
}

#[test]
fn account_and_wallet_ids_cannot_be_reused() {
    let mut ledger = TestLedger::with_wallets();
    let account = LTC_ACCOUNT;
    let client = CLIENT;
    ledger.refused(open_account(account, client, LTC), ErrorCode::IdTaken);
    let wallet = LTC_WALLET;
    let network = Network::LITECOIN_REGTEST;
    let key = FROST_KEY;
    let create = Command::CreateWallet {
        wallet,
        network,
        key,
        tier: Tier::Hot,
        user: INITIATOR,
        pool: Pool::Omnibus,
    };
    ledger.refused(create, ErrorCode::IdTaken);
}

#[test]
fn requesting_a_clients_name_requires_a_supervisory_role_and_a_reason() {
    let mut ledger = TestLedger::with_wallets();
    ledger.refused(name_requested(INITIATOR, LTC_ACCOUNT, "case 7"), ErrorCode::RoleMissing);
    ledger.refused(name_requested(AUDITOR, LTC_ACCOUNT, " "), ErrorCode::ReasonMissing);
    let unknown = AccountId(Uuid::from_u128(0x2f));
    ledger.refused(name_requested(AUDITOR, unknown, "case 7"), ErrorCode::AccountState);
    // Every request is logged, including a repeated one.
    for _ in 0..2 {
        let events = ledger.execute(name_requested(AUDITOR, LTC_ACCOUNT, "case 7")).unwrap();
        assert_eq!(events.len(), 1);
    }
}

#[test]
fn addresses_are_derived_in_order_and_belong_to_an_account() {
    let mut ledger = TestLedger::with_wallets();
    // Index 0 is already derived. Reusing an index, skipping one and reusing an address all fail.
    let code = ErrorCode::AddressState;
    ledger.refused(derive(LTC_WALLET, address("rltc1qnew"), Branch::Deposit, 0), code);
    ledger.refused(derive(LTC_WALLET, address("rltc1qnew"), Branch::Deposit, 2), code);
    ledger.refused(derive(LTC_WALLET, ltc_address(), Branch::Deposit, 1), code);
    // A signed withdrawal to that address would turn into change, and could never be booked.
    ledger.refused(derive(LTC_WALLET, address("rltc1qnew"), Branch::Change, 1), code);
    ledger.execute(derive(LTC_WALLET, address("rltc1qnew"), Branch::Deposit, 1)).unwrap();
    let Command::DeriveAddress { wallet, mut derived } =
        derive(LTC_WALLET, address("rltc1qnew2"), Branch::Deposit, 2)
    else {
        unreachable!()
    };
    // A deposit address must belong to an existing account on the wallet's network.
    derived.account = None;
    ledger.refused(Command::DeriveAddress { wallet, derived: derived.clone() }, code);
    derived.account = Some(ETH_ACCOUNT);
    ledger.refused(
        Command::DeriveAddress { wallet, derived: derived.clone() },
        ErrorCode::AccountState,
    );
    derived.account = Some(AccountId(Uuid::from_u128(0x2f)));
    ledger.refused(Command::DeriveAddress { wallet, derived }, ErrorCode::AccountState);
}

/// Deriving the same address again is idempotent, but a second address is refused.
#[test]
fn a_key_without_child_derivation_has_one_address() {
    let mut ledger = TestLedger::with_wallets();
    let again = derive(ETH_WALLET, eth_address(), Branch::Deposit, 0);
    assert_eq!(ledger.execute(again), Ok(vec![]));
    let second = derive(ETH_WALLET, address("0xSecond"), Branch::Deposit, 1);
    ledger.refused(second, ErrorCode::WalletSingleAddress);
}

#[test]
fn a_deposit_is_credited_once_at_the_required_confirmations() {
    let mut ledger = TestLedger::with_wallets();
    let (deposit, seen) = seen(LTC_WALLET, 1, 5_000);
    let credit = |confirmations| Command::CreditDeposit { deposit, confirmations };
    ledger.refused(credit(3), ErrorCode::DepositState);
    ledger.execute(Command::SeeDeposit { deposit, seen: seen.clone() }).unwrap();
    assert_eq!(ledger.execute(Command::SeeDeposit { deposit, seen }), Ok(vec![]));
    ledger.refused(credit(2), ErrorCode::DepositState);
    assert_eq!(totals(&ledger), (0, 0, 0));
    ledger.execute(credit(3)).unwrap();
    assert_eq!(totals(&ledger), (5_000, 0, 0));
    ledger.refused(credit(4), ErrorCode::DepositState);
}

#[test]
fn a_deposit_needs_a_matching_id_and_address_and_a_nonzero_amount() {
    let mut ledger = TestLedger::with_wallets();
    let (deposit, seen) = seen(LTC_WALLET, 1, 5_000);
    let see = |deposit, seen| Command::SeeDeposit { deposit, seen };
    let other = DepositId(Uuid::from_u128(9));
    ledger.refused(see(other, seen.clone()), ErrorCode::DepositState);
    let mut wrong = seen.clone();
    wrong.account = ETH_ACCOUNT;
    ledger.refused(see(deposit, wrong), ErrorCode::AddressState);
    let mut wrong = seen.clone();
    wrong.address = address("rltc1qchange");
    ledger.refused(see(deposit, wrong), ErrorCode::AddressState);
    let mut wrong = seen;
    wrong.amount = Amount::ZERO;
    ledger.refused(see(deposit, wrong), ErrorCode::AmountInvalid);
}

#[test]
fn a_deposit_reverted_before_it_is_confirmed_changes_no_balance() {
    let mut ledger = TestLedger::with_wallets();
    let (deposit, mut seen) = seen(LTC_WALLET, 1, 5_000);
    ledger.execute(Command::SeeDeposit { deposit, seen: seen.clone() }).unwrap();
    ledger.execute(Command::RevertDeposit { deposit }).unwrap();
    ledger.refused(Command::CreditDeposit { deposit, confirmations: 9 }, ErrorCode::DepositState);
    seen.block = block(9);
    ledger.execute(Command::SeeDeposit { deposit, seen }).unwrap();
    ledger.execute(Command::CreditDeposit { deposit, confirmations: 3 }).unwrap();
    assert_eq!(totals(&ledger), (5_000, 0, 0));
}

/// The deposit is credited again if its transaction confirms again after the reorg.
#[test]
fn reverting_a_credited_deposit_debits_the_account() {
    let mut ledger = TestLedger::with_wallets();
    let deposit = ledger.deposit(LTC_WALLET, 1, 5_000);
    ledger.execute(Command::RevertDeposit { deposit }).unwrap();
    assert_eq!(totals(&ledger), (0, 0, 0));
    ledger.refused(Command::RevertDeposit { deposit }, ErrorCode::DepositState);
    ledger.deposit(LTC_WALLET, 1, 5_000);
    assert_eq!(totals(&ledger), (5_000, 0, 0));
}

/// The overdraft blocks further withdrawals until the next deposit repays it.
#[test]
fn a_spent_deposit_that_is_reverted_leaves_an_overdraft() {
    let mut ledger = TestLedger::with_wallets();
    let deposit = ledger.deposit(LTC_WALLET, 1, 5_000);
    ledger.start_signing(1, LTC_WALLET, 3_000);
    ledger.execute(Command::RevertDeposit { deposit }).unwrap();
    // The withdrawal holds 4 000 (amount plus max fee), so only 1 000 can be debited.
    assert_eq!(totals(&ledger), (4_000, 4_000, 4_000));
    ledger.refused(ledger.request(2, LTC_WALLET, 1), ErrorCode::AccountOverdraft);
    ledger.deposit(LTC_WALLET, 2, 4_500);
    assert_eq!(totals(&ledger), (4_500, 4_000, 0));
    ledger.execute(ledger.fail(1)).unwrap();
    assert_eq!(totals(&ledger), (4_500, 0, 0));
}

#[test]
fn a_reverted_utxo_is_not_released_when_its_transfer_fails() {
    let mut ledger = TestLedger::with_wallets();
    let deposit = ledger.deposit(LTC_WALLET, 1, 5_000);
    ledger.start_signing(1, LTC_WALLET, 3_000);
    ledger.execute(Command::RevertDeposit { deposit }).unwrap();
    ledger.execute(ledger.fail(1)).unwrap();
    let Funds::Utxos(utxos) = &ledger.state.wallets[&LTC_WALLET].active().unwrap().funds else {
        unreachable!()
    };
    assert!(utxos.free.is_empty() && utxos.reserved.is_empty());
}

/// On an account-based network, a reverted deposit that was already spent (3 000 plus a fee of 400)
/// is tracked as `missing` until the deposit confirms again.
#[test]
fn a_spent_and_reverted_balance_is_missing_until_it_confirms_again() {
    let mut ledger = TestLedger::with_wallets();
    let deposit = ledger.deposit(ETH_WALLET, 1, 5_000);
    ledger.start_signing(1, ETH_WALLET, 3_000);
    ledger.execute(signed(1, 1)).unwrap();
    ledger.execute(confirm(1, 1, 3_000, None)).unwrap();
    ledger.execute(Command::RevertDeposit { deposit }).unwrap();
    let balance = |ledger: &TestLedger| {
        let Funds::Balance(balance) = &ledger.state.wallets[&ETH_WALLET].active().unwrap().funds
        else {
            unreachable!()
        };
        let ether = balance.balance_in(ETH);
        (ether.amount.units(), ether.missing.units(), balance.lowest_nonce())
    };
    assert_eq!(balance(&ledger), (0, 3_400, 1));
    ledger.deposit(ETH_WALLET, 1, 5_000);
    assert_eq!(balance(&ledger), (1_600, 0, 1));
}

/// Builds a ledger with one Cardano UTXO that holds 7 of the native asset and 250 of a token, both
/// seen but not credited. `change` adjusts the policy.
///
/// Returns the token's deposit ID, then the native asset's. Only the native deposit has known
/// source addresses.
fn utxo_with_token(change: impl FnOnce(&mut Policy)) -> (TestLedger, [DepositId; 2]) {
    let network = Network::CARDANO_PREPROD;
    let usdx = "cardano-preprod/usdx".parse().unwrap();
    let wallet = LTC_WALLET;
    let account = LTC_ACCOUNT;
    let asset = network.native_asset();
    let mut ledger = TestLedger::initialized();
    enact(&mut ledger, ProposalId(Uuid::from_u128(0x9a)), |policy| {
        let id = "native:ab".parse().unwrap();
        let token = Token { id, decimals: 0, min_sweep: Amount::new(1), closed: false };
        policy.tokens.0.insert(usdx, token);
        policy.confirmations.insert(network, 1);
        change(policy);
    });
    ledger.execute(open_account(account, CLIENT, asset)).unwrap();
    let utxos = DepositSeen { asset, ..seen(wallet, 1, 7).1 };
    let locator = DepositSeen::token_locator(&utxos.locator, usdx);
    let token = DepositSeen { asset: usdx, amount: Amount::new(250), locator, ..utxos.clone() };
    let utxos = DepositSeen { source_addresses: Some([address("addr1sender")].into()), ..utxos };
    let deposits = [&token, &utxos].map(|seen| DepositId::derive(network, &seen.locator));
    let path = AddressPath::deposit(0);
    let account = Some(account);
    let derived = AddressDerived { address: ltc_address(), path, account };
    let created = Created { network, key: TOKEN_KEY, tier: Tier::Hot, pool: Pool::Omnibus };
    // No key in this fixture signs for Cardano, so apply the events directly instead of using
    // commands.
    for (stream, event) in [
        (Stream::Wallet(wallet), WalletEvent::from(created).into()),
        (Stream::Wallet(wallet), WalletEvent::from(derived).into()),
        (Stream::Deposit(deposits[0]), DepositEvent::from(token).into()),
        (Stream::Deposit(deposits[1]), DepositEvent::from(utxos).into()),
    ] {
        ledger.state.apply(stream, &event, ledger.now).unwrap();
    }
    (ledger, deposits)
}

/// The token may have been credited earlier, from a block that is already scanned. The wallet still
/// receives it together with the UTXO, and both are finalized together.
#[test]
fn a_utxo_has_its_token_once_its_native_asset_is_credited() {
    let (TestLedger { mut state, now, .. }, [token, deposit]) = utxo_with_token(|_| ());
    let confirmations = 500;
    let earlier = DepositEvent::from(Credited { confirmations }).into();
    state.apply(Stream::Deposit(token), &earlier, now).unwrap();
    let scanned = Scanned {
        author: ObservedBy::Observer(FIRST),
        scans: [(Network::CARDANO_PREPROD, scan_up_to(1, &[]))].into(),
        log: state.head.position,
        signed_at: now,
    };
    let scanned = ReconciliationEvent::from(scanned).into();
    state.apply(Stream::Reconciliation, &scanned, now).unwrap();
    let credited = decide(&state, Command::CreditDeposit { deposit, confirmations }, now);
    for (stream, event) in credited.unwrap() {
        state.apply(stream, &event, now).unwrap();
    }
    let funds = &state.wallets[&LTC_WALLET].active().unwrap().funds;
    let assets = [Network::CARDANO_PREPROD.native_asset(), "cardano-preprod/usdx".parse().unwrap()];
    assert_eq!(assets.map(|asset| funds.free(asset)), [Amount::new(7), Amount::new(250)]);
    state.apply(Stream::Reconciliation, &scanned, now).unwrap();
    assert!([token, deposit].iter().all(|id| state.deposits[id] == Deposit::Finalized));
}

/// Both are in one UTXO, so making the native asset spendable would also make the unscreened token
/// spendable.
#[test]
fn the_native_asset_waits_until_the_token_in_its_utxo_is_cleared() {
    let (TestLedger { mut state, now, .. }, [token, utxos]) = utxo_with_token(|policy| {
        let lists = ListRules { need: [].into(), max_age_s: 3_600, names_at: 92 };
        policy.compliance = Some(screening_only_lists(lists));
    });
    let clearing =
        |state: &State| screening_status(state, &ScreeningSubject::Deposit(utxos), now).unwrap();
    assert!(
        matches!(clearing(&state), ScreeningStatus::Waits(_)),
        "the token's source addresses are unknown"
    );
    let credited = DepositEvent::from(Credited { confirmations: 1 }).into();
    state.apply(Stream::Deposit(token), &credited, now).unwrap();
    assert_eq!(clearing(&state), ScreeningStatus::Clear);
}

/// Reporting the same connection status twice records nothing.
#[test]
fn connection_status_is_recorded_only_for_enrolled_signers() {
    let mut ledger = TestLedger::initialized();
    let signer = signer(1);
    let lose = || Command::LoseSigner { signer, reason: any_failure() };
    assert_eq!(ledger.execute(reach(&ledger, 1)).unwrap().len(), 1);
    assert_eq!(ledger.execute(reach(&ledger, 1)), Ok(vec![]));
    assert_eq!(ledger.execute(lose()).unwrap().len(), 1);
    assert_eq!(ledger.execute(lose()), Ok(vec![]));
    ledger.refused(reach(&ledger, 99), ErrorCode::SignerState);
}
