//! Tests the internal transfers that the server makes without approval: sweeps, gas top-ups and
//! UTXO consolidations. They must stay within the wallet and within the policy's fee limits.
//!
//! A sweep moves a deposit from a client's address to the wallet's omnibus address. Sweeping a
//! token requires the native asset for the fee, so a gas top-up funds the client's address first.
//! The institution's gas account pays for both, within a daily fee budget.

use crate::{commands::*, ledger::*, names::*, policy::enact, pruning::wait_until_pruned, tokens};
use strongroom_domain::transfer::{ReturnAuthorized, ReturnPurpose};
use strongroom_domain::{
    AccountId, Address, AddressPath, Amount, Asset, Branch, Command, DepositId, Digest, ErrorCode,
    Intent, KeyId, Network, Pool, ProposalId, Spends, TransferId, WalletId,
    attestation::AttestedFact,
    deposit::{DepositSeen, HeldOutcome},
    key::{CeremonyPlan, Protocol},
    policy::GasStation,
    proposal::HoldDeposit,
    transfer::{AttemptAuthorized, Confirmed, InternalRequested, InternalTransfer},
    wallet::{AddressDerived, ChainAccount, Tier},
};
use strongroom_domain_testkit::builders::withdrawal_intent;
use uuid::Uuid;

/// An Ethereum wallet that clients share. Its key supports child derivation, so each has its own
/// deposit address.
pub(crate) const WALLET: WalletId = WalletId(Uuid::from_u128(0xe01));
pub(crate) const KEY: KeyId = KeyId(Uuid::from_u128(0xe11));
/// The derivation path of the client's deposit address.
pub(crate) const CLIENT_PATH: AddressPath = AddressPath::deposit(1);

pub(crate) fn omnibus_address() -> Address {
    address("0xOwn")
}

pub(crate) fn client_address() -> Address {
    address("0xClients")
}

/// Builds a ledger in which [`WALLET`] has an omnibus address, holding 100 000 of the gas account,
/// and one client address. The policy limits fees to 1 000 per internal transfer and 2 000 per day.
pub(crate) fn ledger_with_gas_station() -> TestLedger {
    let mut ledger = TestLedger::with_wallets();
    let protocol = Protocol::Dkls23Secp256k1;
    ledger.generate_key(CeremonyPlan { key: KEY, protocol, ..frost_plan() }, 0xe2);
    let network = Network::ETHEREUM_DEV;
    let tier = Tier::Hot;
    ledger
        .execute(Command::CreateWallet {
            wallet: WALLET,
            network,
            key: KEY,
            tier,
            user: INITIATOR,
            pool: Pool::Omnibus,
        })
        .unwrap();
    tokens::admit(&mut ledger, "board");
    for (address, path, account) in [
        (omnibus_address(), AddressPath::OMNIBUS, tokens::GAS),
        (client_address(), CLIENT_PATH, ETH_ACCOUNT),
    ] {
        let derived = AddressDerived { address, path, account: Some(account) };
        ledger.execute(Command::DeriveAddress { wallet: WALLET, derived }).unwrap();
    }
    receive(&mut ledger, 1, tokens::GAS, ETH, 100_000);
    ledger
}

/// Records and credits deposit `n`: at the omnibus address for the gas account, otherwise at the
/// client's address.
fn receive(
    ledger: &mut TestLedger,
    n: u8,
    account: AccountId,
    asset: Asset,
    amount: u128,
) -> DepositId {
    let address = if account == tokens::GAS { omnibus_address() } else { client_address() };
    let (deposit, usual) = seen(ETH_WALLET, n, amount);
    let seen = DepositSeen { wallet: WALLET, address, account, asset, ..usual };
    ledger.execute(Command::SeeDeposit { deposit, seen }).unwrap();
    ledger.execute(Command::CreditDeposit { deposit, confirmations: 3 }).unwrap();
    deposit
}

/// Credits a deposit of ETH at the client's address.
pub(crate) fn native_deposit(ledger: &mut TestLedger, n: u8, amount: u128) -> DepositId {
    receive(ledger, n, ETH_ACCOUNT, ETH, amount)
}

/// Credits a deposit of USDC at the client's address.
pub(crate) fn usdc(ledger: &mut TestLedger, n: u8, amount: u128) -> DepositId {
    let account = AccountId::derive(CLIENT, tokens::usdc());
    receive(ledger, n, account, tokens::usdc(), amount)
}

/// Returns the balances and nonce that the log records for one address of the wallet.
pub(crate) fn at(ledger: &TestLedger, address: AddressPath) -> &ChainAccount {
    ledger.state.wallets[&WALLET].active().unwrap().funds.balance().unwrap().at(address)
}

pub(crate) fn total(ledger: &TestLedger, account: AccountId) -> u128 {
    ledger.state.accounts[&account].active().unwrap().total.units()
}

/// Builds a sweep from the client's address to the omnibus address. A sweep of ETH subtracts its
/// fee from the amount.
pub(crate) fn requested(
    transfer: TransferId,
    asset: Asset,
    amount: u128,
    max_fee: u128,
) -> InternalRequested {
    let plain =
        withdrawal_intent(transfer, tokens::GAS, WALLET, asset, omnibus_address(), amount, max_fee);
    let intent = Intent { subtract_fee: asset == ETH, ..plain };
    let internal = InternalTransfer {
        from: CLIENT_PATH,
        to: WALLET,
        rotation: None,
        utxos: Vec::new(),
        allows: None,
        submits: None,
    };
    InternalRequested { intent, internal }
}

/// Builds a gas top-up from the omnibus address to the client's address.
pub(crate) fn gas(transfer: TransferId, amount: u128, max_fee: u128) -> InternalRequested {
    let mut gas = requested(transfer, ETH, amount, max_fee);
    (gas.intent.subtract_fee, gas.intent.destination) = (false, client_address());
    gas.internal.from = AddressPath::OMNIBUS;
    gas
}

/// Takes an internal transfer from request to confirmation, with a network fee of 500. `n` selects
/// its txid and block.
pub(crate) fn complete_transfer(ledger: &mut TestLedger, n: u8, requested: InternalRequested) {
    let transfer = requested.intent.transfer;
    let paid = requested.intent.amount_after_fee(Amount::new(500)).unwrap();
    sign_and_broadcast(ledger, n, requested);
    ledger.execute(confirmed(transfer, n, paid)).unwrap();
}

/// Requests, authorizes, signs and broadcasts an internal transfer, and checks that a signer
/// accepts the attempt.
pub(crate) fn sign_and_broadcast(ledger: &mut TestLedger, n: u8, requested: InternalRequested) {
    let transfer = requested.intent.transfer;
    let from = requested.internal.from;
    ledger.execute(Command::RequestInternalTransfer(requested)).unwrap();
    let signers = vec![signer(1), signer(3)];
    let attempt = AttemptAuthorized { key: KEY, signers, ..attempt_of(WALLET, 1) };
    let spends = Spends::AccountNonce(at(ledger, from).lowest_nonce());
    ledger.execute(Command::AuthorizeAttempt { transfer, attempt, spends }).unwrap();
    ledger.verified.authorized(transfer, 1, ledger.now).unwrap();
    let Command::RecordSigned { signed, .. } = signed(n, 1) else { unreachable!() };
    ledger.execute(Command::RecordSigned { transfer, signed }).unwrap();
    ledger.execute(Command::RecordBroadcast { transfer, attempt: 1 }).unwrap();
}

/// Builds the confirmation of transaction `n`, with a network fee of 500.
pub(crate) fn confirmed(transfer: TransferId, n: u8, paid: Amount) -> Command {
    let Command::ConfirmTransfer { confirmed, change, .. } = confirm(n, 1, paid.units(), None)
    else {
        unreachable!()
    };
    let confirmed = Confirmed { fee: Amount::new(500), ..confirmed };
    Command::ConfirmTransfer { transfer, confirmed, change }
}

/// Otherwise the unused part of a subtracted fee would stay in the held account.
#[test]
fn the_gas_station_pays_the_fee_of_returning_a_held_deposit() {
    let mut ledger = ledger_with_gas_station().with_observers();
    let deposit = native_deposit(&mut ledger, 2, 50);
    ledger.attest(AttestedFact::Deposit(deposit));
    let usual = intent(1, WALLET, 50);
    let (ending, to) = (HeldOutcome::Returned, usual.destination.clone());
    let decision = HoldDeposit { deposit, ending, to, record: Digest([6; 32]) };
    ledger.run(crate::compliance::propose_as_compliance(&ledger, 0xe7, decision.into()));
    ledger.approve(crate::governance::proposal_id(0xe7), &[ANN, BEN]);
    let pay = |account| Command::RequestTransfer {
        intent: Intent { account: Some(account), fee_account: Some(tokens::GAS), ..usual.clone() },
        proposal: transfer_proposal(1),
        initiator: INITIATOR,
        expires_at: ledger.in_an_hour(),
    };
    let held = AccountId::held(deposit);
    let [own, of_held] = [ETH_ACCOUNT, held].map(pay);
    ledger.refused(own, ErrorCode::FeeAccount);
    ledger.run(of_held);
    assert!(ledger.state.accounts[&held].active().unwrap().available().is_zero());
}

/// Otherwise the second could reserve the funds that an underpriced first one needs for its fee bump.
#[test]
fn an_address_has_one_sweep_at_a_time() {
    let mut ledger = ledger_with_gas_station();
    native_deposit(&mut ledger, 2, 50_000);
    sign_and_broadcast(&mut ledger, 1, requested(transfer(1), ETH, 10_500, 500));
    ledger.run(Command::RequestInternalTransfer(requested(transfer(2), ETH, 39_500, 500)));
    let attempt = AttemptAuthorized {
        key: KEY,
        signers: vec![signer(1), signer(3)],
        ..attempt_of(WALLET, 1)
    };
    let second = Command::AuthorizeAttempt {
        transfer: transfer(2),
        attempt,
        spends: Spends::AccountNonce(1),
    };
    ledger.refused(second.clone(), ErrorCode::InternalTransfer);
    ledger.run(confirmed(transfer(1), 1, Amount::new(10_000)));
    ledger.run(second);
}

#[test]
fn a_deposit_is_credited_immediately_but_spendable_only_after_its_sweep() {
    let mut ledger = ledger_with_gas_station();
    native_deposit(&mut ledger, 2, 50_000);
    assert_eq!(total(&ledger, ETH_ACCOUNT), 50_000);
    let free = |ledger: &TestLedger| {
        ledger.state.wallets[&WALLET].active().unwrap().funds.free(ETH).units()
    };
    assert_eq!(free(&ledger), 100_000);
    let sweep = requested(transfer(1), ETH, 50_000, 1_000);
    complete_transfer(&mut ledger, 1, sweep);
    assert_eq!(free(&ledger), 149_500);
    assert!(at(&ledger, CLIENT_PATH).balance_in(ETH).amount.is_zero());
    // Only the gas account is charged. The ledger balances without a posting for the swept amount.
    assert_eq!((total(&ledger, ETH_ACCOUNT), total(&ledger, tokens::GAS)), (50_000, 99_500));
}

/// A top-up's ID is derived from its deposit's. The sweep then spends the gas.
#[test]
fn each_token_deposit_has_its_own_limit_for_gas_top_ups() {
    let mut ledger = ledger_with_gas_station();
    let deposit = usdc(&mut ledger, 2, 1_000);
    let first = gas(TransferId::for_gas(deposit, ledger.now), 500, 500);
    for wrong in [
        gas(transfer(1), 500, 500),
        gas(TransferId::for_gas(deposit, ledger.now), 501, 500),
        InternalRequested {
            intent: Intent { subtract_fee: true, ..first.intent.clone() },
            ..first.clone()
        },
    ] {
        ledger.refused(Command::RequestInternalTransfer(wrong), ErrorCode::InternalTransfer);
    }
    complete_transfer(&mut ledger, 1, first.clone());
    assert_eq!(at(&ledger, CLIENT_PATH).balance_in(ETH).free(), Amount::new(500));
    ledger.refused(Command::RequestInternalTransfer(first), ErrorCode::InternalTransfer);
    let usdc_there = requested(transfer(2), tokens::usdc(), 1_000, 500);
    complete_transfer(&mut ledger, 2, usdc_there);
    assert_eq!(
        at(&ledger, AddressPath::OMNIBUS).balance_in(tokens::usdc()).free(),
        Amount::new(1_000)
    );
    assert!(at(&ledger, CLIENT_PATH).balance_in(ETH).amount.is_zero());
    assert_eq!(total(&ledger, tokens::GAS), 99_000);
    // The next deposit gets its own top-up, a day later because today's budget is exhausted.
    ledger.wait(86_400);
    let next = usdc(&mut ledger, 3, 100);
    ledger
        .execute(Command::RequestInternalTransfer(gas(
            TransferId::for_gas(next, ledger.now),
            500,
            500,
        )))
        .unwrap();
}

/// On chain, a top-up looks like a deposit to the client's address. Accepting it as one would
/// credit the client with the institution's funds.
#[test]
fn a_gas_top_up_is_never_a_deposit_even_after_pruning() {
    let mut ledger = ledger_with_gas_station();
    let token = usdc(&mut ledger, 2, 1_000);
    let requested = gas(TransferId::for_gas(token, ledger.now), 500, 500);
    let transfer = requested.intent.transfer;
    complete_transfer(&mut ledger, 1, requested);
    ledger.execute(Command::FinalizeTransfers([transfer].into())).unwrap();
    // The txid of the top-up.
    let locator = txid(0x81);
    let usual = seen(ETH_WALLET, 1, 500).1;
    let deposit = DepositId::derive(ETH.network(), locator.as_str());
    let seen = DepositSeen {
        wallet: WALLET,
        address: client_address(),
        account: ETH_ACCOUNT,
        locator: locator.to_string(),
        ..usual
    };
    let see = Command::SeeDeposit { deposit, seen };
    ledger.refused(see.clone(), ErrorCode::InternalTransfer);
    let mut ledger = ledger.with_observers();
    wait_until_pruned(&mut ledger);
    ledger.refused(see.clone(), ErrorCode::InternalTransfer);
    // Scans of its block let the state drop the top-up's txid. From then on, the report is refused
    // because its block is too old.
    ledger.scan(ETH.network(), 1_000);
    assert!(ledger.state.internal_deposit_ids.is_empty());
    ledger.refused(see, ErrorCode::DepositState);
}

/// Otherwise a compromised server could fabricate deposits and scatter the wallet's funds across
/// client addresses. Each top-up here counts 1 000: its amount plus its max fee.
#[test]
fn gas_top_up_amounts_count_toward_the_daily_budget() {
    let mut ledger = ledger_with_gas_station();
    for n in 2..=3 {
        let deposit = usdc(&mut ledger, n, 1_000);
        ledger
            .execute(Command::RequestInternalTransfer(gas(
                TransferId::for_gas(deposit, ledger.now),
                500,
                500,
            )))
            .unwrap();
    }
    let deposit = usdc(&mut ledger, 4, 1_000);
    let third = gas(TransferId::for_gas(deposit, ledger.now), 500, 500);
    ledger.refused(Command::RequestInternalTransfer(third), ErrorCode::Budget);
}

#[test]
fn deposits_too_small_to_justify_a_fee_are_not_swept() {
    let mut ledger = ledger_with_gas_station();
    let deposit = usdc(&mut ledger, 2, 99);
    native_deposit(&mut ledger, 3, 20_999);
    for worthless in [
        gas(TransferId::for_gas(deposit, ledger.now), 500, 500),
        requested(transfer(1), tokens::usdc(), 99, 500),
        requested(transfer(1), ETH, 20_999, 1_000),
    ] {
        ledger.refused(Command::RequestInternalTransfer(worthless), ErrorCode::InternalTransfer);
    }
}

#[test]
fn the_policy_limits_fees_per_internal_transfer_and_per_day() {
    let mut ledger = ledger_with_gas_station();
    native_deposit(&mut ledger, 2, 90_000);
    let collect =
        |n, max_fee| Command::RequestInternalTransfer(requested(transfer(n), ETH, 30_000, max_fee));
    ledger.refused(collect(1, 1_001), ErrorCode::InternalTransfer);
    for n in 1..=2 {
        ledger.execute(collect(n, 1_000)).unwrap();
    }
    ledger.refused(collect(3, 1), ErrorCode::Budget);
    // Pending sweeps still reserve their max fee on the next day, until one of them ends.
    ledger.wait(86_400);
    ledger.refused(collect(3, 1), ErrorCode::Budget);
    ledger.execute(fail(1)).unwrap();
    ledger.execute(collect(3, 1_000)).unwrap();
}

/// A compromised server reports a false reorg and then cancels the transfer, to spend fees beyond
/// the daily budget. Automated attack generation found this; see `tests/attack/README.md`.
#[test]
fn a_false_reorg_does_not_renew_the_budget() {
    let mut ledger = ledger_with_gas_station();
    native_deposit(&mut ledger, 2, 90_000);
    let collect = |n| requested(transfer(n), ETH, 30_000, 1_000);
    // Each sweep reserves 1 000 but is charged only its authorized fee of 500, so three fit into
    // the daily 2 000.
    for n in 1..=3 {
        complete_transfer(&mut ledger, n, collect(n));
    }
    ledger.execute(Command::RevertTransfer { transfer: transfer(3) }).unwrap();
    let signers = vec![signer(1), signer(3)];
    let attempt =
        AttemptAuthorized { key: KEY, signers, fee: Amount::new(1_000), ..attempt_of(WALLET, 2) };
    let spends = ledger.state.wallets[&WALLET].active().unwrap().funds.spends(transfer(3)).unwrap();
    let bump =
        Command::AuthorizeAttempt { transfer: transfer(3), attempt: attempt.clone(), spends };
    ledger.refused(bump, ErrorCode::Budget);
    crate::stuck::propose_and_approve(&mut ledger, 9, crate::stuck::cancel_on_chain(3));
    let returned = ReturnAuthorized { returns: ReturnPurpose::Cancellation, attempt };
    let cancel = Command::AuthorizeReturn { transfer: transfer(3), returned };
    ledger.refused(cancel.clone(), ErrorCode::Budget);
    ledger.wait(86_400);
    ledger.execute(cancel).unwrap();
    // The cancellation is charged to the day on which it is authorized.
    assert_eq!(ledger.state.fee_budgets[&Network::ETHEREUM_DEV].authorized(), Amount::new(1_000));
}

#[test]
fn an_internal_transfer_stays_in_the_wallet_and_the_gas_account_pays_for_it() {
    let mut ledger = ledger_with_gas_station();
    native_deposit(&mut ledger, 2, 50_000);
    let right = requested(transfer(1), ETH, 50_000, 1_000);
    let intent = |change: &dyn Fn(&mut Intent)| {
        let mut other = right.clone();
        change(&mut other.intent);
        other
    };
    let internal = |change: &dyn Fn(&mut InternalTransfer)| {
        let mut other = right.clone();
        change(&mut other.internal);
        other
    };
    for wrong in [
        intent(&|intent| intent.destination = address("0xExchange")),
        intent(&|intent| intent.destination = eth_address()),
        intent(&|intent| intent.destination = client_address()),
        intent(&|intent| intent.account = Some(ETH_ACCOUNT)),
        intent(&|intent| intent.fee_account = Some(ETH_ACCOUNT)),
        intent(&|intent| intent.amount = Amount::new(50_001)),
        intent(&|intent| intent.subtract_fee = false),
        internal(&|internal| internal.from = AddressPath::OMNIBUS),
        internal(&|internal| internal.to = ETH_WALLET),
        internal(&|internal| internal.rotation = Some(transfer_proposal(1))),
    ] {
        ledger.refused(Command::RequestInternalTransfer(wrong), ErrorCode::InternalTransfer);
    }
    ledger.execute(Command::RequestInternalTransfer(right)).unwrap();
}

#[test]
fn a_stricter_policy_applies_to_unsigned_internal_transfers() {
    let mut ledger = ledger_with_gas_station();
    native_deposit(&mut ledger, 2, 50_000);
    let sweep = requested(transfer(1), ETH, 50_000, 1_000);
    ledger.execute(Command::RequestInternalTransfer(sweep)).unwrap();
    let signers = vec![signer(1), signer(3)];
    let attempt = AttemptAuthorized { key: KEY, signers, ..attempt_of(WALLET, 1) };
    let spends = Spends::AccountNonce(0);
    ledger.execute(Command::AuthorizeAttempt { transfer: transfer(1), attempt, spends }).unwrap();
    ledger.authorized(1, 1).unwrap();
    enact(&mut ledger, ProposalId(Uuid::from_u128(0xe9)), |policy| {
        policy.gas_station.get_mut(&ETH.network()).unwrap().max_fee = Amount::new(999);
    });
    assert_eq!(ledger.authorized(1, 1).unwrap_err().code, ErrorCode::InternalTransfer);
}

/// A reorg reverts the deposit and then its sweep. Once both confirm again, the balances are as
/// before.
#[test]
fn a_deposit_and_its_sweep_can_both_be_reverted() {
    let mut ledger = ledger_with_gas_station();
    let deposit = native_deposit(&mut ledger, 2, 50_000);
    let sweep = requested(transfer(1), ETH, 50_000, 1_000);
    complete_transfer(&mut ledger, 1, sweep);
    let balances = |ledger: &TestLedger| {
        let [omnibus_address, client_address] =
            [AddressPath::OMNIBUS, CLIENT_PATH].map(|path| at(ledger, path).balance_in(ETH));
        (
            omnibus_address.amount.units(),
            client_address.amount.units(),
            client_address.missing.units(),
        )
    };
    let before = (balances(&ledger), total(&ledger, ETH_ACCOUNT));
    ledger.execute(Command::RevertDeposit { deposit }).unwrap();
    assert_eq!((balances(&ledger), total(&ledger, ETH_ACCOUNT)), ((149_500, 0, 50_000), 0));
    ledger.execute(Command::RevertTransfer { transfer: transfer(1) }).unwrap();
    assert_eq!(balances(&ledger), (100_000, 0, 0));
    native_deposit(&mut ledger, 2, 50_000);
    ledger.execute(confirmed(transfer(1), 1, Amount::new(49_500))).unwrap();
    assert_eq!((balances(&ledger), total(&ledger, ETH_ACCOUNT)), before);
}

#[test]
fn utxos_are_consolidated_into_one_change_output() {
    let mut ledger = TestLedger::funded();
    let change = address("rltc1qchange");
    let amount = Amount::new(1_800_000);
    let account = LTC_ACCOUNT;
    let network = Network::LITECOIN_REGTEST;
    let free = |ledger: &TestLedger| {
        let wallet = ledger.state.wallets[&LTC_WALLET].active().unwrap();
        (*wallet.funds.utxos().unwrap().free).clone()
    };
    let utxos: Vec<_> = free(&ledger).into_keys().collect();
    let intent = intent(1, LTC_WALLET, amount.units());
    let intent = Intent { subtract_fee: true, destination: change, ..intent };
    let internal = InternalTransfer {
        from: AddressPath::OMNIBUS,
        to: LTC_WALLET,
        rotation: None,
        utxos,
        allows: None,
        submits: None,
    };
    let consolidation = InternalRequested { intent, internal };
    // Consolidation is refused until the policy has a gas station for the network.
    ledger.refused(
        Command::RequestInternalTransfer(consolidation.clone()),
        ErrorCode::InternalTransfer,
    );
    enact(&mut ledger, ProposalId(Uuid::from_u128(0xe9)), |policy| {
        let max_fee = Amount::new(1_000);
        let per_day = Amount::new(2_000);
        policy.gas_station.insert(network, GasStation { account, max_fee, per_day, node: None });
    });
    let mut to_client = consolidation.clone();
    to_client.intent.destination = ltc_address();
    ledger.refused(Command::RequestInternalTransfer(to_client), ErrorCode::InternalTransfer);
    ledger.execute(Command::RequestInternalTransfer(consolidation)).unwrap();
    let spends = Spends::Utxos(free(&ledger).into_keys().collect());
    let transfer = transfer(1);
    let attempt = attempt_of(LTC_WALLET, 1);
    ledger.execute(Command::AuthorizeAttempt { transfer, attempt, spends }).unwrap();
    ledger.authorized(1, 1).unwrap();
    ledger.execute(signed(1, 1)).unwrap();
    let Command::ConfirmTransfer { confirmed, change, .. } =
        confirm(1, 1, 1_799_500, Some(1_799_500))
    else {
        unreachable!()
    };
    let confirmed = Confirmed { fee: Amount::new(500), ..confirmed };
    let confirm = Command::ConfirmTransfer { transfer, confirmed, change };
    // It confirms, is reverted by a reorg, and confirms again.
    for step in [confirm.clone(), Command::RevertTransfer { transfer }, confirm] {
        ledger.execute(step).unwrap();
    }
    let left: Vec<_> = free(&ledger).into_values().collect();
    assert_eq!((left.len(), left[0].amount.units()), (1, 1_799_500));
    assert_eq!(left[0].path.branch, Branch::Change);
    assert_eq!(total(&ledger, LTC_ACCOUNT), 1_799_500);
}

/// Observers are independent services that verify the server's reports against the chain. Without
/// them, the server could report a successful sweep as failed. The swept funds would then look like
/// a surplus at the destination, and could be credited a second time.
#[test]
fn an_internal_transfer_fails_only_with_observers() {
    let mut ledger = ledger_with_gas_station();
    native_deposit(&mut ledger, 2, 50_000);
    let mut ledger = ledger.with_observers();
    sign_and_broadcast(&mut ledger, 1, requested(transfer(1), ETH, 50_000, 1_000));
    ledger.refused(fail_on_chain(1, 1), ErrorCode::ObserversMissing);
    ledger.run_attested(fail_on_chain(1, 1));
}
