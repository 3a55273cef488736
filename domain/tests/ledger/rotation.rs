//! Tests key rotation, in which all of a wallet's funds move to a *successor* wallet with a new
//! key.
//!
//! A quorum approves the rotation as a whole: the successor, the fee account, the max fee per
//! transfer and the total fee budget. The *rotation transfers* that move the funds get no approvals
//! of their own, so the log accepts them only to that successor and within those fees. No account
//! other than the fee account is charged.

use crate::{commands::*, genesis::rule, ledger::*, names::*, rules::tightened, tokens};
use strongroom_domain::{
    AccountId, Address, AddressPath, Amount, Branch, ClientId, Command, ErrorCode, Intent, KeyId,
    Network, Pool, ProposalId, Spends, Tokens, WalletId,
    account::LedgerAccount,
    key::{CeremonyPlan, Key},
    policy::{LimitPer, Velocity, VelocityLimit},
    proposal::Subject,
    transfer::{AttemptAuthorized, Confirmed, InternalRequested, InternalTransfer, Transfer},
    wallet::{AddressDerived, Funds, OutPoint, Rotation, Tier, Utxo},
};
use strongroom_domain_testkit::builders::withdrawal_intent;
use uuid::Uuid;

const NEW_LTC: WalletId = WalletId(Uuid::from_u128(0xc01));
const NEW_ETH: WalletId = WalletId(Uuid::from_u128(0xc02));
const OTHER_LTC: WalletId = WalletId(Uuid::from_u128(0xc03));
const NEW_FROST: KeyId = KeyId(Uuid::from_u128(0xc11));
const NEW_TOKEN: KeyId = KeyId(Uuid::from_u128(0xc12));
const OTHER_FROST: KeyId = KeyId(Uuid::from_u128(0xc13));
/// A funded account of another client, which a rotation must never charge.
const BYSTANDER: AccountId = AccountId(Uuid::from_u128(0xc21));

fn rotation_proposal(n: u128) -> ProposalId {
    ProposalId(Uuid::from_u128(0xc80 + n))
}

/// Returns the address in [`NEW_LTC`] that receives rotation transfers.
fn to_ltc() -> Address {
    address("rltc1qsuccessor")
}

/// Returns the address in [`NEW_ETH`] that receives rotation transfers.
fn to_eth() -> Address {
    address("0xSuccessor")
}

/// Returns the default rotation of `wallet`. Its max fee is 1 000, and its total fee budget is
/// twice that.
fn rotation(wallet: WalletId) -> Rotation {
    let (successor, fee_account) =
        if wallet == LTC_WALLET { (NEW_LTC, LTC_ACCOUNT) } else { (NEW_ETH, ETH_ACCOUNT) };
    let max_fee = Amount::new(1_000);
    let fee_total = Amount::new(2_000);
    Rotation { wallet, successor, fee_account, max_fee, fee_total }
}

fn propose(ledger: &TestLedger, n: u128, rotation: Rotation) -> Command {
    let proposal = rotation_proposal(n);
    let subject = Subject::Rotate(rotation);
    Command::Propose { proposal, subject, initiator: INITIATOR, expires_at: ledger.in_an_hour() }
}

/// Proposes `rotation` as proposal `n`, and approves it.
fn rotate(ledger: &mut TestLedger, n: u128, rotation: Rotation) {
    ledger.execute(propose(ledger, n, rotation)).unwrap();
    ledger.approve(rotation_proposal(n), &[ANN, BEN]);
}

/// Returns a ledger with two funded wallets, three empty wallets that can succeed them, and 50 000
/// in [`BYSTANDER`].
fn ready() -> TestLedger {
    let mut ledger = TestLedger::with_officers();
    let plan = |key, plan: CeremonyPlan| CeremonyPlan { key, ..plan };
    ledger.generate_key(plan(NEW_FROST, frost_plan()), 0xd1);
    ledger.generate_key(plan(NEW_TOKEN, token_plan()), 0xd2);
    ledger.generate_key(plan(OTHER_FROST, frost_plan()), 0xd3);
    for (wallet, network, key) in [
        (NEW_LTC, Network::LITECOIN_REGTEST, NEW_FROST),
        (NEW_ETH, Network::ETHEREUM_DEV, NEW_TOKEN),
        (OTHER_LTC, Network::LITECOIN_REGTEST, OTHER_FROST),
    ] {
        let tier = Tier::Hot;
        ledger
            .execute(Command::CreateWallet {
                wallet,
                network,
                key,
                tier,
                user: INITIATOR,
                pool: Pool::Omnibus,
            })
            .unwrap();
    }
    ledger.execute(derive(NEW_LTC, to_ltc(), Branch::Change, 0)).unwrap();
    ledger.execute(derive(NEW_ETH, to_eth(), Branch::Deposit, 0)).unwrap();
    ledger.execute(derive(OTHER_LTC, address("rltc1qother"), Branch::Change, 0)).unwrap();
    let client = ClientId(Uuid::from_u128(0xc31));
    let open = open_account(BYSTANDER, client, LTC);
    ledger.execute(open).unwrap();
    let path = AddressPath { branch: Branch::Deposit, index: 1 };
    let at = address("rltc1qbystander");
    let derived = AddressDerived { address: at.clone(), path, account: Some(BYSTANDER) };
    ledger.execute(Command::DeriveAddress { wallet: LTC_WALLET, derived }).unwrap();
    let (_, usual) = seen(LTC_WALLET, 9, 50_000);
    let seen = strongroom_domain::deposit::DepositSeen { account: BYSTANDER, address: at, ..usual };
    let deposit = strongroom_domain::DepositId::derive(Network::LITECOIN_REGTEST, &seen.locator);
    ledger.execute(Command::SeeDeposit { deposit, seen }).unwrap();
    ledger.execute(Command::CreditDeposit { deposit, confirmations: 3 }).unwrap();
    ledger
}

/// Builds rotation transfer `n` of all the wallet's unreserved native funds. Uses the default
/// [`rotation`] if none is approved.
fn rotation_transfer(ledger: &TestLedger, n: u8, wallet: WalletId) -> InternalRequested {
    let active_wallet = ledger.state.wallets[&wallet].active().unwrap();
    let (utxos, amount) = match &active_wallet.funds {
        Funds::Utxos(utxos) => {
            let sum = utxos.free.values().map(|utxo| utxo.amount.units()).sum();
            (utxos.free.keys().cloned().collect(), Amount::new(sum))
        }
        Funds::Balance(balance) => (Vec::new(), balance.balance_in(ETH).free()),
    };
    let approved = active_wallet.rotation.clone();
    let rotation = approved.as_ref().map_or(rotation(wallet), |approved| approved.rotation);
    let plain = withdrawal_intent(
        transfer(n),
        rotation.fee_account,
        wallet,
        active_wallet.network.native_asset(),
        if wallet == LTC_WALLET { to_ltc() } else { to_eth() },
        amount.units(),
        rotation.max_fee.units(),
    );
    let intent = Intent { subtract_fee: true, ..plain };
    let internal = InternalTransfer {
        from: AddressPath::OMNIBUS,
        to: rotation.successor,
        rotation: Some(approved.map_or(rotation_proposal(1), |approved| approved.proposal)),
        utxos,
        allows: None,
        submits: None,
    };
    InternalRequested { intent, internal }
}

/// Returns the UTXOs or the account nonce that the approved transfer `n` spends.
fn spends(ledger: &TestLedger, n: u8) -> Spends {
    let Transfer::Approved(request) = &ledger.state.transfers[&transfer(n)] else { panic!("{n}") };
    let wallet = ledger.state.wallets[&request.intent.wallet].active().unwrap();
    match &wallet.funds {
        Funds::Utxos(_) => Spends::Utxos(request.kind.automatic().unwrap().utxos.clone()),
        Funds::Balance(balance) => Spends::AccountNonce(balance.lowest_nonce()),
    }
}

/// Builds the request for a [`rotation_transfer`] from the Ethereum wallet, with the given amount
/// and max fee.
fn rotation_transfer_of(ledger: &TestLedger, n: u8, amount: u128, max_fee: u128) -> Command {
    let mut requested = rotation_transfer(ledger, n, ETH_WALLET);
    (requested.intent.amount, requested.intent.max_fee) =
        (Amount::new(amount), Amount::new(max_fee));
    Command::RequestInternalTransfer(requested)
}

/// Builds the command that authorizes the first attempt of transfer `n`.
fn authorize(ledger: &TestLedger, n: u8, wallet: WalletId) -> Command {
    let attempt = attempt_of(wallet, 1);
    let spends = spends(ledger, n);
    Command::AuthorizeAttempt { transfer: transfer(n), attempt, spends }
}

/// Builds the confirmation of transfer `n`, with the attempt's fee of 500 subtracted from `amount`.
fn confirm_rotation_transfer(n: u8, amount: Amount) -> Command {
    let Command::ConfirmTransfer { transfer, confirmed, .. } =
        confirm(n, 1, amount.units() - 500, None)
    else {
        unreachable!()
    };
    let confirmed = Confirmed { fee: Amount::new(500), ..confirmed };
    Command::ConfirmTransfer { transfer, confirmed, change: Vec::new() }
}

/// Takes a rotation transfer from request to confirmation, and returns its amount.
fn complete_transfer(ledger: &mut TestLedger, n: u8, wallet: WalletId) -> Amount {
    let requested = rotation_transfer(ledger, n, wallet);
    let amount = requested.intent.amount;
    ledger.execute(Command::RequestInternalTransfer(requested)).unwrap();
    ledger.execute(authorize(ledger, n, wallet)).unwrap();
    ledger.authorized(n, 1).unwrap();
    ledger.execute(signed(n, 1)).unwrap();
    ledger.execute(broadcast(n, 1)).unwrap();
    ledger.execute(confirm_rotation_transfer(n, amount)).unwrap();
    amount
}

/// Returns a ledger with every event of a rotation, for the golden tests.
pub(crate) fn everything() -> TestLedger {
    let mut ledger = ready();
    for (n, wallet) in [(1, LTC_WALLET), (2, ETH_WALLET)] {
        rotate(&mut ledger, n.into(), rotation(wallet));
        complete_transfer(&mut ledger, n, wallet);
        ledger.execute(Command::RetireKey { wallet }).unwrap();
    }
    ledger
}

fn account_total(ledger: &TestLedger, account: AccountId) -> u128 {
    ledger.state.accounts[&account].active().unwrap().total.units()
}

/// Returns the balance of the wallet's custody account in the double-entry ledger.
fn custody_balance(ledger: &TestLedger, wallet: WalletId) -> i128 {
    ledger.debit_balance(LedgerAccount::Custody(wallet))
}

/// Returns the wallet's native funds, both free and reserved.
fn funds(ledger: &TestLedger, wallet: WalletId) -> i128 {
    let amount = match &ledger.state.wallets[&wallet].active().unwrap().funds {
        Funds::Utxos(utxos) => {
            let reserved = utxos.reserved.values().flat_map(|mine| mine.values());
            utxos.free.values().chain(reserved).map(|utxo| utxo.amount.units()).sum()
        }
        Funds::Balance(balance) => balance.balance_in(ETH).amount.units(),
    };
    i128::try_from(amount).unwrap()
}

#[test]
fn everything_goes_to_the_successor_and_only_the_fee_is_charged() {
    let mut ledger = ready();
    for (n, wallet, to) in [(1, LTC_WALLET, NEW_LTC), (2, ETH_WALLET, NEW_ETH)] {
        let held = funds(&ledger, wallet);
        let payer = rotation(wallet).fee_account;
        let before = (account_total(&ledger, payer), account_total(&ledger, BYSTANDER));
        rotate(&mut ledger, n.into(), rotation(wallet));
        complete_transfer(&mut ledger, n, wallet);
        assert_eq!(
            (account_total(&ledger, payer), account_total(&ledger, BYSTANDER)),
            (before.0 - 500, before.1)
        );
        assert_eq!((funds(&ledger, wallet), funds(&ledger, to)), (0, held - 500));
        assert_eq!(
            (custody_balance(&ledger, wallet), custody_balance(&ledger, to)),
            (0, held - 500)
        );
    }
}

#[test]
fn a_rotation_transfers_output_cannot_be_recorded_as_change() {
    let mut ledger = ready();
    rotate(&mut ledger, 1, rotation(LTC_WALLET));
    let requested = rotation_transfer(&ledger, 1, LTC_WALLET);
    let amount = requested.intent.amount;
    ledger.execute(Command::RequestInternalTransfer(requested)).unwrap();
    ledger.execute(authorize(&ledger, 1, LTC_WALLET)).unwrap();
    ledger.execute(signed(1, 1)).unwrap();
    let Command::ConfirmTransfer { transfer, confirmed, .. } = confirm_rotation_transfer(1, amount)
    else {
        unreachable!()
    };
    let path = AddressPath { branch: Branch::Change, index: 0 };
    let change = vec![Utxo::new(confirmed.outpoint(), confirmed.paid, path)];
    ledger.refused(
        Command::ConfirmTransfer { transfer, confirmed, change },
        ErrorCode::InternalTransfer,
    );
    ledger.execute(confirm_rotation_transfer(1, amount)).unwrap();
}

#[test]
fn wallets_hold_what_is_owed_at_every_step() {
    let mut ledger = ready();
    let balanced = |ledger: &TestLedger| {
        for (wallets, asset) in [
            ([LTC_WALLET, NEW_LTC, OTHER_LTC].as_slice(), LTC),
            ([ETH_WALLET, NEW_ETH].as_slice(), ETH),
        ] {
            let held: i128 = wallets.iter().map(|wallet| funds(ledger, *wallet)).sum();
            let booked: i128 = wallets.iter().map(|wallet| custody_balance(ledger, *wallet)).sum();
            let active_accounts =
                ledger.state.accounts.values().map(|account| account.active().unwrap());
            let owed: u128 = active_accounts
                .filter(|active_account| active_account.asset == asset)
                .map(|active_account| active_account.total.units())
                .sum();
            assert_eq!((held, booked), (i128::try_from(owed).unwrap(), held));
        }
    };
    for (n, wallet) in [(1, LTC_WALLET), (2, ETH_WALLET)] {
        rotate(&mut ledger, n.into(), rotation(wallet));
        let requested = rotation_transfer(&ledger, n, wallet);
        let amount = requested.intent.amount;
        ledger.execute(Command::RequestInternalTransfer(requested)).unwrap();
        balanced(&ledger);
        let steps = [authorize(&ledger, n, wallet), signed(n, 1), broadcast(n, 1)];
        // The transfer confirms, is reverted by a reorg, and confirms again.
        let undone = Command::RevertTransfer { transfer: transfer(n) };
        let ends =
            [confirm_rotation_transfer(n, amount), undone, confirm_rotation_transfer(n, amount)];
        for step in steps.into_iter().chain(ends) {
            ledger.execute(step).unwrap();
            balanced(&ledger);
        }
    }
}

#[test]
fn only_a_rotation_allows_rotation_transfers_and_only_as_approved() {
    let mut ledger = ready();
    let request = rotation_transfer(&ledger, 1, LTC_WALLET);
    ledger.refused(Command::RequestInternalTransfer(request), ErrorCode::InternalTransfer);
    ledger.execute(propose(&ledger, 1, rotation(LTC_WALLET))).unwrap();
    ledger.refused(
        Command::RequestInternalTransfer(rotation_transfer(&ledger, 1, LTC_WALLET)),
        ErrorCode::InternalTransfer,
    );
    ledger.approve(rotation_proposal(1), &[ANN, BEN]);
    let right = rotation_transfer(&ledger, 1, LTC_WALLET);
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
    let free: OutPoint = right.internal.utxos[0].clone();
    let wrong = [
        intent(&|intent| intent.destination = address("rltc1qexchange")),
        intent(&|intent| intent.destination = address("rltc1qother")),
        intent(&|intent| intent.destination = ltc_address()),
        intent(&|intent| intent.account = Some(BYSTANDER)),
        intent(&|intent| intent.max_fee = Amount::new(1_001)),
        intent(&|intent| intent.max_fee = Amount::ZERO),
        intent(&|intent| intent.subtract_fee = false),
        intent(&|intent| intent.amount = Amount::new(intent.amount.units() + 1)),
        intent(&|intent| intent.amount = Amount::new(900)),
        intent(&|intent| intent.asset = ETH),
        internal(&|internal| internal.to = OTHER_LTC),
        internal(&|internal| internal.to = LTC_WALLET),
        internal(&|internal| internal.rotation = Some(rotation_proposal(2))),
        internal(&|internal| internal.rotation = None),
        internal(&|internal| internal.from = AddressPath::deposit(1)),
        internal(&|internal| internal.utxos = vec![free.clone()]),
        internal(&|internal| internal.utxos = Vec::new()),
    ];
    for requested in wrong {
        ledger.refused(Command::RequestInternalTransfer(requested), ErrorCode::InternalTransfer);
    }
    ledger.execute(Command::RequestInternalTransfer(right)).unwrap();
}

#[test]
fn a_rotation_transfer_delivers_at_least_20_times_its_max_fee() {
    let mut ledger = ready();
    rotate(&mut ledger, 1, rotation(ETH_WALLET));
    for (amount, max_fee) in [(20_999, 1_000), (20, 1), (1_000_000, 0)] {
        ledger.refused(
            rotation_transfer_of(&ledger, 1, amount, max_fee),
            ErrorCode::InternalTransfer,
        );
    }
    ledger.execute(rotation_transfer_of(&ledger, 1, 21_000, 1_000)).unwrap();
    // The max fee also caps later attempts: fee bumps, cancellations and CPFP children.
    ledger.execute(authorize(&ledger, 1, ETH_WALLET)).unwrap();
    let Command::AuthorizeAttempt { attempt, spends, .. } = ledger.attempt(1, 2) else {
        unreachable!()
    };
    let attempt = AttemptAuthorized { fee: Amount::new(1_001), ..attempt };
    let bumped = Command::AuthorizeAttempt { transfer: transfer(1), attempt, spends };
    ledger.refused(bumped, ErrorCode::MaxFee);
}

#[test]
fn all_rotation_transfers_of_a_rotation_cost_no_more_than_users_approved() {
    let mut ledger = ready();
    let total = |fee_total| Rotation { fee_total: Amount::new(fee_total), ..rotation(ETH_WALLET) };
    rotate(&mut ledger, 1, total(1_900));
    // An in-flight rotation transfer counts with its max fee. A completed one counts with the
    // highest fee that any attempt was authorized for (500), not with the fee that the server
    // reports afterwards (1).
    for n in 1..=2 {
        ledger.execute(rotation_transfer_of(&ledger, n, 30_000, 1_000)).unwrap();
        ledger.refused(rotation_transfer_of(&ledger, 10, 30_000, 1_000), ErrorCode::Budget);
        ledger.execute(authorize(&ledger, n, ETH_WALLET)).unwrap();
        let Command::AuthorizeAttempt { transfer, spends, .. } = ledger.attempt(n, 2) else {
            unreachable!()
        };
        let same = attempt_of(ETH_WALLET, 1);
        let attempt = AttemptAuthorized { attempt: 2, fee: Amount::new(1), ..same };
        ledger.execute(Command::AuthorizeAttempt { transfer, attempt, spends }).unwrap();
        ledger.execute(signed(n, 2)).unwrap();
        let Command::ConfirmTransfer { confirmed, change, .. } = confirm(n, 2, 29_999, None) else {
            unreachable!()
        };
        let confirmed = Confirmed { fee: Amount::new(1), ..confirmed };
        ledger.execute(Command::ConfirmTransfer { transfer, confirmed, change }).unwrap();
    }
    assert_eq!(ledger.state.rotation_fee_budgets[&ETH_WALLET].authorized(), Amount::new(1_000));
    ledger.refused(rotation_transfer_of(&ledger, 4, 30_000, 901), ErrorCode::Budget);
    // Earlier rotation transfers count toward the total, so a second rotation needs a larger
    // budget.
    ledger.refused(propose(&ledger, 2, total(1_999)), ErrorCode::RotationInvalid);
    rotate(&mut ledger, 2, total(2_000));
    ledger.execute(rotation_transfer_of(&ledger, 4, 30_000, 1_000)).unwrap();
}

/// Derives the account's own deposit address in the successor, which is on no allowlist.
fn own_address(ledger: &mut TestLedger) -> Address {
    let own = address("rltc1qown");
    let path = AddressPath { branch: Branch::Deposit, index: 0 };
    let derived = AddressDerived { address: own.clone(), path, account: Some(LTC_ACCOUNT) };
    ledger.execute(Command::DeriveAddress { wallet: NEW_LTC, derived }).unwrap();
    own
}

/// A late deposit of 20 999 is one unit too small for a rotation transfer at the approved max fee.
#[test]
fn a_rotated_wallets_remainder_needs_an_ordinary_withdrawal() {
    let mut ledger = ready();
    rotate(&mut ledger, 1, rotation(LTC_WALLET));
    complete_transfer(&mut ledger, 1, LTC_WALLET);
    ledger.deposit(LTC_WALLET, 7, 20_999);
    let left = |ledger: &TestLedger| {
        let active_wallet = ledger.state.wallets[&LTC_WALLET].active().unwrap();
        active_wallet.rotation_dust(LTC, &Tokens::default())
    };
    assert_eq!(left(&ledger), Some(Amount::new(20_999)));
    ledger.execute(Command::RetireKey { wallet: LTC_WALLET }).unwrap();
    // Refused: more than the remainder, and a destination that is neither allowlisted nor the
    // account's own address.
    ledger.refused(ledger.request(2, LTC_WALLET, 21_000), ErrorCode::WalletRotated);
    // Nor can a user move funds back into the retired wallet.
    let back = Intent {
        wallet: NEW_LTC,
        destination: address("rltc1qchange"),
        ..intent(2, LTC_WALLET, 1_000)
    };
    let (proposal, expires_at) = (transfer_proposal(2), ledger.in_an_hour());
    let refill = Command::RequestRefill {
        intent: back,
        to: LTC_WALLET,
        proposal,
        initiator: INITIATOR,
        expires_at,
    };
    ledger.refused(refill, ErrorCode::WalletRotated);
    let to = |ledger: &TestLedger, n, destination: Address| {
        let Command::RequestTransfer { intent, proposal, initiator, expires_at } =
            ledger.request(n, LTC_WALLET, 10_000)
        else {
            unreachable!()
        };
        let intent = Intent { destination, ..intent };
        Command::RequestTransfer { intent, proposal, initiator, expires_at }
    };
    let own = own_address(&mut ledger);
    ledger.execute(to(&ledger, 2, to_ltc())).unwrap();
    assert_eq!(ledger.state.transfers[&transfer(2)].name(), "refused");
    for (n, destination) in [(3, address("rltc1qexchange")), (4, own)] {
        ledger.execute(to(&ledger, n, destination)).unwrap();
        ledger.approve(transfer_proposal(n), &[ANN, BEN]);
        ledger.execute(ledger.attempt(n, 1)).unwrap();
        ledger.authorized(n, 1).unwrap();
        ledger.execute(ledger.fail(n)).unwrap();
    }
}

#[test]
fn a_rotated_or_quarantined_successor_can_be_replaced() {
    let mut rotated = ready();
    rotate(&mut rotated, 1, rotation(LTC_WALLET));
    let mut quarantined = rotated.clone();
    let other = Rotation { successor: OTHER_LTC, ..rotation(LTC_WALLET) };
    rotate(&mut rotated, 2, Rotation { wallet: NEW_LTC, ..other });
    let halted = strongroom_domain::key::Halted { user: OLA, reason: "stolen".to_owned() };
    quarantined.run(Command::HaltKey { key: NEW_FROST, halted });
    for mut ledger in [rotated, quarantined] {
        rotate(&mut ledger, 3, other);
        let mut requested = rotation_transfer(&ledger, 1, LTC_WALLET);
        requested.intent.destination = address("rltc1qother");
        ledger.run(Command::RequestInternalTransfer(requested));
    }
}

/// The successor's key may be stolen.
#[test]
fn nothing_moves_to_a_successor_that_was_rotated_itself() {
    let mut ledger = ready();
    rotate(&mut ledger, 1, rotation(LTC_WALLET));
    let requested = Command::RequestInternalTransfer(rotation_transfer(&ledger, 1, LTC_WALLET));
    let mut under_way = ledger.clone();
    under_way.run(requested.clone());
    let onward = Rotation { wallet: NEW_LTC, successor: OTHER_LTC, ..rotation(LTC_WALLET) };
    rotate(&mut ledger, 2, onward);
    ledger.refused(requested, ErrorCode::WalletRotated);
    rotate(&mut under_way, 2, onward);
    under_way.refused(under_way.attempt(1, 1), ErrorCode::WalletRotated);
}

#[test]
fn a_usable_successor_cannot_be_replaced() {
    let mut ledger = ready();
    rotate(&mut ledger, 1, rotation(LTC_WALLET));
    let other = Rotation { successor: OTHER_LTC, ..rotation(LTC_WALLET) };
    ledger.refused(propose(&ledger, 2, other), ErrorCode::WalletRotated);
    ledger.refused(propose(&ledger, 2, rotation(LTC_WALLET)), ErrorCode::WalletRotated);
    let higher_max_fee = Rotation { max_fee: Amount::new(2_000), ..rotation(LTC_WALLET) };
    rotate(&mut ledger, 2, higher_max_fee);
    assert_eq!(rotation_transfer(&ledger, 1, LTC_WALLET).intent.max_fee, Amount::new(2_000));
}

#[test]
fn a_successor_is_another_wallet_in_use_on_the_same_network() {
    let mut ledger = ready();
    let rotation_to = |successor| Rotation { successor, ..rotation(LTC_WALLET) };
    ledger.refused(propose(&ledger, 1, rotation_to(LTC_WALLET)), ErrorCode::RotationInvalid);
    ledger.refused(propose(&ledger, 1, rotation_to(NEW_ETH)), ErrorCode::RotationInvalid);
    let fees = Rotation { fee_account: ETH_ACCOUNT, ..rotation(LTC_WALLET) };
    ledger.refused(propose(&ledger, 1, fees), ErrorCode::RotationInvalid);
    let free = Rotation { max_fee: Amount::ZERO, ..rotation(LTC_WALLET) };
    ledger.refused(propose(&ledger, 1, free), ErrorCode::RotationInvalid);
    let short = Rotation { fee_total: Amount::new(999), ..rotation(LTC_WALLET) };
    ledger.refused(propose(&ledger, 1, short), ErrorCode::RotationInvalid);
    let further = Rotation { wallet: NEW_LTC, successor: OTHER_LTC, ..rotation(LTC_WALLET) };
    rotate(&mut ledger, 1, further);
    ledger.refused(propose(&ledger, 2, rotation(LTC_WALLET)), ErrorCode::RotationInvalid);
}

#[test]
fn a_rotated_wallet_refuses_new_withdrawals_and_addresses() {
    let mut ledger = ready();
    ledger.approve_transfer(5, LTC_WALLET, 1_000);
    rotate(&mut ledger, 1, rotation(LTC_WALLET));
    ledger.refused(ledger.request(6, LTC_WALLET, 1_000), ErrorCode::WalletRotated);
    let next = derive(LTC_WALLET, address("rltc1qnext"), Branch::Deposit, 2);
    ledger.refused(next, ErrorCode::WalletRotated);
    // A transfer approved before the rotation can still complete.
    ledger.execute(ledger.attempt(5, 1)).unwrap();
    ledger.authorized(5, 1).unwrap();
}

/// A retired key still signs rotation transfers for late deposits.
#[test]
fn a_key_is_retired_once_its_wallet_is_swept() {
    let mut ledger = ready();
    rotate(&mut ledger, 1, rotation(LTC_WALLET));
    let retire = Command::RetireKey { wallet: LTC_WALLET };
    ledger.refused(retire.clone(), ErrorCode::InternalTransfer);
    ledger
        .execute(Command::RequestInternalTransfer(rotation_transfer(&ledger, 1, LTC_WALLET)))
        .unwrap();
    ledger.execute(authorize(&ledger, 1, LTC_WALLET)).unwrap();
    ledger.refused(retire.clone(), ErrorCode::InternalTransfer);
    let Transfer::Signing(attempts) = &ledger.state.transfers[&transfer(1)] else { panic!() };
    let amount = attempts.request.intent.amount;
    ledger.execute(signed(1, 1)).unwrap();
    ledger.execute(confirm_rotation_transfer(1, amount)).unwrap();
    ledger.execute(retire.clone()).unwrap();
    assert!(ledger.execute(retire).unwrap().is_empty());
    let Key::Active(active) = &ledger.state.keys[&FROST_KEY] else { panic!() };
    assert!(active.retired);
    ledger.deposit(LTC_WALLET, 7, 70_000);
    let late = complete_transfer(&mut ledger, 8, LTC_WALLET);
    assert_eq!(late, Amount::new(70_000));
}

#[test]
fn a_token_balance_above_the_minimum_is_swept_in_full() {
    let mut ledger = ready();
    tokens::admit(&mut ledger, "treasury");
    tokens::receive(&mut ledger, 9, 1_000);
    rotate(&mut ledger, 2, rotation(ETH_WALLET));
    let token = |ledger: &TestLedger, amount| {
        let mut request = rotation_transfer(ledger, 2, ETH_WALLET);
        (request.intent.asset, request.intent.amount) = (tokens::usdc(), Amount::new(amount));
        request.intent.subtract_fee = false;
        Command::RequestInternalTransfer(request)
    };
    // Below the token's `min_sweep` of 100, and above the wallet's balance.
    for wrong in [99, 1_001] {
        ledger.refused(token(&ledger, wrong), ErrorCode::InternalTransfer);
    }
    ledger.execute(token(&ledger, 1_000)).unwrap();
    ledger.execute(authorize(&ledger, 2, ETH_WALLET)).unwrap();
    ledger.authorized(2, 1).unwrap();
    ledger.execute(signed(2, 1)).unwrap();
    ledger.execute(confirm(2, 1, 1_000, None)).unwrap();
    let free = |wallet: WalletId| {
        let active_wallet = ledger.state.wallets[&wallet].active().unwrap();
        active_wallet.funds.free(tokens::usdc()).units()
    };
    assert_eq!((free(ETH_WALLET), free(NEW_ETH)), (0, 1_000));
    assert_eq!(account_total(&ledger, ETH_ACCOUNT), 1_800_000 - 400, "only the fee is charged");
    // The transaction pays the successor's address, but must not be credited as a deposit.
    let Command::RecordSigned { signed, .. } = signed(2, 1) else { unreachable!() };
    let (_, usual) = seen(ETH_WALLET, 0x44, 1_000);
    let locator = format!("{}#3", signed.transaction);
    let deposit = strongroom_domain::DepositId::derive(Network::ETHEREUM_DEV, &locator);
    let account = AccountId::derive(CLIENT, tokens::usdc());
    let wallet = NEW_ETH;
    let address = to_eth();
    let asset = tokens::usdc();
    let seen = strongroom_domain::deposit::DepositSeen {
        wallet,
        address,
        account,
        asset,
        locator,
        ..usual
    };
    ledger.refused(Command::SeeDeposit { deposit, seen }, ErrorCode::InternalTransfer);
}

#[test]
fn a_rotation_transfer_cannot_be_recorded_as_a_deposit() {
    let mut ledger = ready();
    rotate(&mut ledger, 2, rotation(ETH_WALLET));
    ledger
        .execute(Command::RequestInternalTransfer(rotation_transfer(&ledger, 2, ETH_WALLET)))
        .unwrap();
    ledger.execute(authorize(&ledger, 2, ETH_WALLET)).unwrap();
    ledger.execute(signed(2, 1)).unwrap();
    let Command::RecordSigned { signed, .. } = signed(2, 1) else { unreachable!() };
    let (_, usual) = seen(ETH_WALLET, 0x44, 1_000);
    let seen = strongroom_domain::deposit::DepositSeen {
        wallet: NEW_ETH,
        address: to_eth(),
        locator: signed.transaction.to_string(),
        ..usual
    };
    let deposit = strongroom_domain::DepositId::derive(Network::ETHEREUM_DEV, &seen.locator);
    ledger.refused(Command::SeeDeposit { deposit, seen }, ErrorCode::InternalTransfer);
}

#[test]
fn a_rotation_transfer_waits_for_freezes_and_does_not_count_in_limits() {
    let mut ledger = ready();
    rotate(&mut ledger, 1, rotation(LTC_WALLET));
    let freeze = strongroom_domain::FreezeId(Uuid::from_u128(0xf7));
    let scope = strongroom_domain::freeze::FreezeScope::Wallet(LTC_WALLET);
    let reason = "a report of theft".to_owned();
    let set = strongroom_domain::freeze::Set { freeze, scope, user: OLA, reason };
    let mut frozen = ledger.clone();
    frozen.execute(Command::Freeze(set)).unwrap();
    frozen.refused(
        Command::RequestInternalTransfer(rotation_transfer(&ledger, 1, LTC_WALLET)),
        ErrorCode::Frozen,
    );
    let before = ledger.state.usage.clone();
    complete_transfer(&mut ledger, 1, LTC_WALLET);
    assert_eq!(ledger.state.usage, before);
}

#[test]
fn golden_approval_message_names_the_successor_and_the_fee_account() {
    let mut ledger = ready();
    ledger.execute(propose(&ledger, 1, rotation(LTC_WALLET))).unwrap();
    let text = ledger.approval_message(
        rotation_proposal(1),
        ANN,
        strongroom_domain::approval_message::Vote::Approve,
    );
    crate::golden::same_text("approve-rotate.v1.txt", &text);
    let from = LTC_WALLET.to_string();
    let to = NEW_LTC.to_string();
    let payer = LTC_ACCOUNT.to_string();
    let fees = ["Max fee:      0.00001 LTC", "Fees in all:  0.00002 LTC"];
    for part in [from.as_str(), &to, &payer].into_iter().chain(fees) {
        assert!(text.contains(part), "{text}");
    }
}

#[test]
fn no_chain_of_rotations_resets_a_velocity_limit() {
    let mut ledger = ready();
    let max = VelocityLimit::Amount { asset: LTC, units: Amount::new(50_000) };
    let daily = rule("a-day", Velocity { window_s: 86_400, per: LimitPer::Wallet, max });
    ledger.run(tightened(&ledger, |policy| policy.rules.push(daily)));
    ledger.approve_transfer(1, LTC_WALLET, 40_000);
    rotate(&mut ledger, 1, rotation(LTC_WALLET));
    rotate(
        &mut ledger,
        2,
        Rotation { wallet: NEW_LTC, successor: OTHER_LTC, ..rotation(LTC_WALLET) },
    );
    // The first wallet's latest successor isn't the one that got its funds.
    let (wallet, key) = (WalletId(Uuid::from_u128(0xc04)), KeyId(Uuid::from_u128(0xc14)));
    ledger.generate_key(CeremonyPlan { key, ..frost_plan() }, 0xd4);
    let network = Network::LITECOIN_REGTEST;
    ledger.run(Command::CreateWallet {
        wallet,
        network,
        key,
        tier: Tier::Hot,
        user: INITIATOR,
        pool: Pool::Omnibus,
    });
    rotate(&mut ledger, 3, Rotation { successor: wallet, ..rotation(LTC_WALLET) });
    for (n, amount, state) in [(2, 10_001, "refused"), (3, 10_000, "awaiting_approval")] {
        ledger.run(Command::RequestTransfer {
            intent: Intent { wallet: OTHER_LTC, ..intent(n, LTC_WALLET, amount) },
            proposal: transfer_proposal(n),
            initiator: INITIATOR,
            expires_at: ledger.in_an_hour(),
        });
        assert_eq!(ledger.state.transfers[&transfer(n)].name(), state);
    }
}
