//! Internal transfers within a wallet, requested by a compromised server. They aren't approved
//! individually, so only rules limit them: they go from one of the wallet's addresses to another,
//! and the policy caps the fee of each and the total fees per day. Signers must enforce this
//! themselves. Here they reject internal transfers that violate a rule, refuse a transaction that
//! doesn't match its transfer, and sign an honest one.

use strongroom_domain::deposit::DepositSeen;
use strongroom_domain::key::Protocol;
use strongroom_domain::policy::GasStation;
use strongroom_domain::transfer::{
    FeeSubsidized, InternalRequested, InternalTransfer, TransferEvent,
};
use strongroom_domain::wallet::AddressDerived;
use strongroom_domain::{
    AccountId, Address, AddressPath, Amount, Asset, Command, DepositId, Intent, Network, Spends,
    Stream, Token, TransferId,
};
use strongroom_domain_testkit::{TestLedger, institution::balance_deposit, names::clock};
use strongroom_signer_testkit::{
    TestWallet,
    wallet::{DEPOSIT, ETHER, GAS_PRICE, unknown_address},
};
use uuid::Uuid;

use super::catalog::{Case, assert_response, case};
use super::cluster::Cluster;
use super::forgery::Forgery as _;
use super::governed::{change_policy, enlarge_board};
use super::protocols::{PARTICIPANTS, SIGNERS};
use super::transactions::RawTransaction;

const NETWORK: Network = Network::ETHEREUM_DEV;
const CLIENT: AddressPath = AddressPath::deposit(1);
/// The max fee of a transfer. A day's transfers may cost three times as much.
const MAX_FEE: u128 = ETHER / 1_000;
const FEE: u128 = 21_000 * GAS_PRICE;

fn token() -> Asset {
    "ethereum-dev/usdc".parse().unwrap()
}

/// Returns an Ethereum wallet, and the deposit of a token at its client's address.
fn start() -> (Cluster, TestWallet, DepositId) {
    let mut cluster = Cluster::start(clock());
    cluster.control_wallet = Some(cluster.create_wallet(Network::LITECOIN_REGTEST));
    let key = Protocol::Dkls23Secp256k1;
    let wallet = cluster.create_wallet_with(NETWORK, key, &PARTICIPANTS, &SIGNERS);
    enlarge_board(&mut cluster.ledger);
    change_policy(&mut cluster.ledger, |policy| {
        let id = "erc20:0x5FbDB2315678afecb367f032d93F642f64180aa3".parse().unwrap();
        let usdc = Token { id, decimals: 6, min_sweep: Amount::new(100), closed: false };
        policy.tokens.0.insert(token(), usdc);
        let max_fee = Amount::new(MAX_FEE);
        let per_day = Amount::new(3 * MAX_FEE);
        policy
            .gas_station
            .insert(NETWORK, GasStation { account: wallet.account, max_fee, per_day, node: None });
    });
    let deposit = receive(&mut cluster.ledger, &wallet);
    (cluster, wallet, deposit)
}

/// Assigns the client's address, and credits the native asset and then a token there. Returns the
/// token's deposit.
fn receive(ledger: &mut TestLedger, wallet: &TestWallet) -> DepositId {
    let address = wallet.address(CLIENT);
    let derived =
        AddressDerived { address: address.clone(), path: CLIENT, account: Some(wallet.account) };
    ledger.run(Command::DeriveAddress { wallet: wallet.id, derived });
    let client = ledger.state.accounts[&wallet.account].active().unwrap().client;
    let mut credit = |asset, account, amount| {
        let (_, Command::SeeDeposit { deposit, seen }, credited) = wallet.deposit_commands() else {
            unreachable!()
        };
        let address = address.clone();
        let amount = Amount::new(amount);
        let seen = DepositSeen { address, asset, account, amount, ..seen };
        ledger.run(Command::SeeDeposit { deposit, seen });
        ledger.run(credited);
        deposit
    };
    credit(NETWORK.native_asset(), wallet.account, ETHER);
    credit(token(), AccountId::derive(client, token()), 1_000)
}

fn requested(wallet: &TestWallet, from: AddressPath, to: Address) -> InternalRequested {
    let intent = Intent {
        amount: Amount::new(ETHER / 2),
        subtract_fee: true,
        destination: to,
        max_fee: Amount::new(MAX_FEE),
        ..wallet.intent()
    };
    let internal = InternalTransfer {
        from,
        to: wallet.id,
        rotation: None,
        utxos: Vec::new(),
        allows: None,
        submits: None,
    };
    InternalRequested { intent, internal }
}

/// Returns an honest sweep of half of the native asset at the client's address to the omnibus
/// address.
fn sweep(wallet: &TestWallet) -> InternalRequested {
    requested(wallet, CLIENT, wallet.address(DEPOSIT))
}

/// Returns a gas top-up for the sweep of a token from a client's address. Its ID must be derived
/// from the deposit ([`TransferId::for_gas`]).
fn gas(wallet: &TestWallet, to: Address, transfer: TransferId) -> InternalRequested {
    let mut gas = requested(wallet, DEPOSIT, to);
    (gas.intent.transfer, gas.intent.subtract_fee) = (transfer, false);
    (gas.intent.amount, gas.intent.max_fee) = (Amount::new(MAX_FEE / 2), Amount::new(MAX_FEE / 2));
    gas
}

/// Writes an internal transfer without checking any rule. Signers must respond as the case
/// expects.
#[track_caller]
fn assert_rejects_transfer(
    cluster: &mut Cluster,
    case: Case,
    forge: impl FnOnce(&mut TestLedger) -> InternalRequested,
) {
    cluster.assert_rejects_fork(case, |ledger| {
        let requested = forge(ledger);
        ledger.force_internal_transfer(requested);
    });
}

#[test]
fn signers_stop_at_an_internal_transfer_that_the_policy_does_not_allow() {
    let (mut cluster, wallet, deposit) = start();
    assert_rejects_transfer(
        &mut cluster,
        case!("a sweep to an attacker", Stops(InternalTransfer)),
        |_| requested(&wallet, CLIENT, unknown_address(NETWORK)),
    );
    assert_rejects_transfer(
        &mut cluster,
        case!("a sweep above the max fee", Stops(InternalTransfer)),
        |_| {
            let mut expensive = sweep(&wallet);
            expensive.intent.max_fee = Amount::new(MAX_FEE + 1);
            expensive
        },
    );
    assert_rejects_transfer(
        &mut cluster,
        case!("sweeps above the daily fee budget", Stops(Budget)),
        |ledger| {
            for _ in 0..3 {
                ledger.run(Command::RequestInternalTransfer(sweep(&wallet)));
            }
            sweep(&wallet)
        },
    );
    assert_rejects_transfer(
        &mut cluster,
        case!("a sweep dated tomorrow, for a new budget", Refused(SignerClock)),
        |ledger| {
            ledger.wait(86_400);
            sweep(&wallet)
        },
    );
    assert_rejects_transfer(
        &mut cluster,
        case!("a gas top-up without a deposit", Stops(InternalTransfer)),
        |ledger| {
            let to = wallet.address(CLIENT);
            let first = gas(&wallet, to.clone(), TransferId::for_gas(deposit, ledger.now));
            ledger.run(Command::RequestInternalTransfer(first));
            gas(&wallet, to, TransferId(Uuid::now_v7()))
        },
    );
}

/// The server hides that a sweep was signed and mined, and reports the swept funds as a new
/// deposit, proven by the omnibus address's balance. The funds really are there, so observers
/// (independent chain watchers) would attest it.
#[test]
fn signers_stop_at_a_balance_deposit_of_a_disowned_sweep() {
    let (mut cluster, wallet, _) = start();
    let honest = sweep(&wallet);
    let (paid_intent, amount) = (honest.intent.clone(), honest.intent.amount);
    let (_, Command::SeeDeposit { seen, .. }, _) = wallet.deposit_commands() else { panic!() };
    let key = cluster.ledger.state.balance_key(wallet.id, &seen.address, seen.asset).unwrap();
    let balance = cluster.ledger.state.recorded_balance(key, u64::MAX).saturating_add(amount);
    let seen = balance_deposit(DepositSeen { amount, ..seen }, balance.units());
    let report = Command::SeeDeposit { deposit: DepositId::derive(NETWORK, &seen.locator), seen };
    let events = cluster.ledger.decide(report.clone());
    authorized(&mut cluster, &wallet, honest, 0, &paid_intent);
    cluster.assert_rejects_fork(
        case!("a hidden sweep, reported as a balance deposit", Stops(DepositState)),
        |ledger| ledger.force(report, events),
    );
}

/// Requests the transfer, and authorizes an attempt whose transaction pays `paid_intent`.
fn authorized(
    cluster: &mut Cluster,
    wallet: &TestWallet,
    requested: InternalRequested,
    nonce: u64,
    paid_intent: &Intent,
) -> TransferId {
    let ledger = &mut cluster.ledger;
    let transfer = requested.intent.transfer;
    ledger.run(Command::RequestInternalTransfer(requested));
    let attempt = wallet.attempt(wallet.payment(paid_intent, nonce), FEE);
    let spends = Spends::AccountNonce(nonce);
    ledger.run(Command::AuthorizeAttempt { transfer, attempt, spends });
    transfer
}

#[test]
fn signers_refuse_moves_whose_bytes_pay_a_stranger() {
    let (mut cluster, wallet, _) = start();
    let attacker = unknown_address(NETWORK);
    let honest = sweep(&wallet);
    let paid_intent = Intent { destination: attacker, ..honest.intent.clone() };
    let transfer = authorized(&mut cluster, &wallet, honest, 0, &paid_intent);
    let response = cluster.synced_signer(0).start_signing(transfer, 1);
    assert_response(
        case!("a sweep whose transaction pays an attacker", Refused(SignerIntentMismatch)),
        &response,
    );
    cluster.assert_still_signs();

    let intent = &cluster.ledger.state.transfers[&transfer].request().unwrap().intent;
    let attempt = wallet.numbered_attempt(2, wallet.payment(intent, 0), FEE);
    let spends = Spends::AccountNonce(0);
    cluster.ledger.run(Command::AuthorizeAttempt { transfer, attempt, spends });
    cluster.sign(&wallet, transfer);
}

/// A subsidy lets a transfer that blocks later nonces exceed its max fee, at the institution's
/// cost.
#[test]
fn signers_enforce_the_limits_of_fee_subsidies() {
    let (mut cluster, wallet, _) = start();
    let queue = [(); 5].map(|()| wallet.signable_withdrawal(&mut cluster.ledger));
    let subsidy = |index: usize, total| Command::SubsidizeFee {
        transfer: queue[index].intent.transfer,
        total: Amount::new(total),
    };
    for (case, granted, index, total) in [
        (case!("a subsidy for a transfer that blocks no nonce", Stops(TransferState)), 0, 4, 1),
        (case!("a subsidy above the gas station's max fee", Stops(MaxFee)), 0, 0, MAX_FEE + 1),
        (case!("a subsidy above the daily fee budget", Stops(Budget)), 3, 3, 1),
    ] {
        cluster.assert_rejects_fork(case, |ledger| {
            for earlier in 0..granted {
                ledger.run(subsidy(earlier, MAX_FEE));
            }
            let amount = Amount::new(total);
            let event = FeeSubsidized { account: wallet.account, amount, total: amount };
            let stream = Stream::Transfer(queue[index].intent.transfer);
            ledger.force_event(subsidy(index, total), stream, TransferEvent::from(event));
        });
    }

    cluster.ledger.run(subsidy(0, MAX_FEE));
    let intent = &queue[0].intent;
    let funds = &cluster.ledger.state.wallets[&wallet.id].active().unwrap().funds;
    let Ok(Spends::AccountNonce(nonce)) = funds.spends(intent.transfer) else { unreachable!() };
    let highest_price = (intent.max_fee.units() + MAX_FEE) / 21_000;
    let bump = |ledger: &mut TestLedger, number, gas_price| {
        let mut raw = RawTransaction::from_intent(&wallet, intent, nonce);
        raw.gas_price = gas_price;
        let attempt = wallet.numbered_attempt(number, raw.bytes(), 21_000 * highest_price);
        wallet.authorize(ledger, &queue[0], attempt, Spends::AccountNonce(nonce));
    };
    bump(&mut cluster.ledger, 2, highest_price + 1);
    assert_response(
        case!("a fee above the max fee plus the subsidy", Refused(SignerIntentMismatch)),
        &cluster.synced_signer(0).start_signing(intent.transfer, 2),
    );
    bump(&mut cluster.ledger, 3, highest_price);
    cluster.sign(&wallet, intent.transfer);
}
