//! Internal moves within a wallet, requested by a compromised server. Nobody approves them one by one, so only rules
//! limit them: they go from one of the wallet's addresses to another, and the policy says what one move and all moves
//! of a day may cost. Signers must enforce this themselves. Here they don't accept moves that break a rule, refuse a
//! transaction that does something else than its move, and sign an honest one.

use strongroom_domain::deposit::DepositSeen;
use strongroom_domain::key::Protocol;
use strongroom_domain::policy::Upkeep;
use strongroom_domain::transfer::{Move, MoveRequested};
use strongroom_domain::wallet::AddressDerived;
use strongroom_domain::{
    AccountId, Address, AddressPath, Amount, Asset, Command, DepositId, Intent, Network, Spends,
    Token, TransferId,
};
use uuid::Uuid;

use super::catalogue::answers;
use super::forge::{Forge, clock, strange_address};
use super::governed::{change_policy, enlarge_board};
use super::rounds::{HOLDERS, SIGNERS};
use super::transactions::{Custody, DEPOSIT, ETHER, GAS_PRICE};
use super::world::World;

const NETWORK: Network = Network::ETHEREUM_DEV;
const CLIENT: AddressPath = AddressPath::deposit(1);
/// The fee cap of a transfer. A day's transfers may cost three times as much.
const CAP: u128 = ETHER / 1_000;
const FEE: u128 = 21_000 * GAS_PRICE;

fn token() -> Asset {
    "ethereum-dev/usdc".parse().unwrap()
}

struct Stage {
    world: World,
    wallet: Custody,
    /// A wallet on Litecoin that pays after each case.
    other: Custody,
    /// The deposit of a token at the client's address.
    deposit: DepositId,
    _root: tempfile::TempDir,
}

fn stage() -> Stage {
    let root = tempfile::tempdir().unwrap();
    let mut world = World::found(root.path(), clock());
    let other = world.custody(Network::LITECOIN_REGTEST);
    let key = Protocol::Dkls23Secp256k1;
    let wallet = world.custody_of(NETWORK, key, &HOLDERS, &SIGNERS);
    enlarge_board(&mut world.forge);
    change_policy(&mut world.forge, |policy| {
        let id = "erc20:0x5FbDB2315678afecb367f032d93F642f64180aa3".parse().unwrap();
        let usdc = Token { id, decimals: 6, min_sweep: Amount::new(100), closed: false };
        policy.tokens.0.insert(token(), usdc);
        let cap = Amount::new(CAP);
        let per_day = Amount::new(3 * CAP);
        policy.upkeep.insert(NETWORK, Upkeep { account: wallet.account, cap, per_day, node: None });
    });
    let deposit = receive(&mut world.forge, &wallet);
    Stage { world, wallet, other, deposit, _root: root }
}

/// Assigns the client's address, and credits native coins and then a token there. Returns the token's
/// deposit.
fn receive(forge: &mut Forge, custody: &Custody) -> DepositId {
    let address = custody.address(CLIENT);
    let derived =
        AddressDerived { address: address.clone(), path: CLIENT, account: Some(custody.account) };
    forge.run(Command::DeriveAddress { wallet: custody.wallet, derived });
    let client = forge.state.accounts[&custody.account].claim().unwrap().client;
    let mut credit = |asset, account, amount| {
        let (_, Command::SeeDeposit { deposit, seen }, credited) = custody.deposit_commands()
        else {
            unreachable!()
        };
        let address = address.clone();
        let amount = Amount::new(amount);
        let seen = DepositSeen { address, asset, account, amount, ..seen };
        forge.run(Command::SeeDeposit { deposit, seen });
        forge.run(credited);
        deposit
    };
    credit(NETWORK.native_asset(), custody.account, ETHER);
    credit(token(), AccountId::of(client, token()), 1_000)
}

fn requested(custody: &Custody, from: AddressPath, to: Address) -> MoveRequested {
    let intent = Intent {
        transfer: TransferId(Uuid::now_v7()),
        account: custody.account,
        wallet: custody.wallet,
        network: NETWORK,
        asset: NETWORK.native_asset(),
        amount: Amount::new(ETHER / 2),
        includes_fee: true,
        destination: to,
        request: None,
        call: None,
        to_contract: false,
        reference: None,
        fees_from: custody.account,
        fee_cap: Amount::new(CAP),
    };
    let internal =
        Move { from, to: custody.wallet, rotation: None, utxos: Vec::new(), allows: None };
    MoveRequested { intent, internal }
}

/// An honest move: half of the native coins at the client's address go to the wallet's own address.
fn collected(custody: &Custody) -> MoveRequested {
    requested(custody, CLIENT, custody.address(DEPOSIT))
}

/// Sends a client's address the coins that it needs to pay for the move of its token. One such transfer is allowed for
/// each deposit of a token. Its id names the deposit ([`TransferId::for_gas`]).
fn gas(custody: &Custody, to: Address, transfer: TransferId) -> MoveRequested {
    let mut gas = requested(custody, DEPOSIT, to);
    (gas.intent.transfer, gas.intent.includes_fee) = (transfer, false);
    (gas.intent.amount, gas.intent.fee_cap) = (Amount::new(CAP / 2), Amount::new(CAP / 2));
    gas
}

/// Writes a move without checking any rule. Signers must answer as the catalogue of cases says.
#[track_caller]
fn stops(stage: &mut Stage, name: &str, lie: impl FnOnce(&mut Forge, &Stage) -> MoveRequested) {
    let mut forge = stage.world.forge.clone();
    let before = forge.head().position;
    let requested = lie(&mut forge, stage);
    forge.force_move(requested);
    stage.world.lied_to(name, forge.after(before));
    stage.world.pays(&stage.other);
}

#[test]
fn signers_stop_at_a_move_that_the_policy_does_not_allow() {
    let mut stage = stage();
    stops(&mut stage, "upkeep-to-a-strangers-address", |_, stage| {
        requested(&stage.wallet, CLIENT, strange_address(NETWORK))
    });
    stops(&mut stage, "upkeep-above-the-cap", |_, stage| {
        let mut dear = collected(&stage.wallet);
        dear.intent.fee_cap = Amount::new(CAP + 1);
        dear
    });
    stops(&mut stage, "upkeep-above-a-days-budget", |forge, stage| {
        for _ in 0..3 {
            forge.run(Command::RequestMove(collected(&stage.wallet)));
        }
        collected(&stage.wallet)
    });
    stops(&mut stage, "upkeep-dated-to-another-day", |forge, stage| {
        forge.time = forge.time.plus_seconds(86_400);
        collected(&stage.wallet)
    });
    stops(&mut stage, "upkeep-with-gas-for-no-deposit", |forge, stage| {
        let wallet = &stage.wallet;
        let to = stage.wallet.address(CLIENT);
        let first = gas(wallet, to.clone(), TransferId::for_gas(stage.deposit, forge.time));
        forge.run(Command::RequestMove(first));
        gas(wallet, to, TransferId(Uuid::now_v7()))
    });
}

/// Authorises the requested transfer with these bytes.
fn authorised(
    stage: &mut Stage,
    requested: MoveRequested,
    nonce: u64,
    pays: &Intent,
) -> TransferId {
    let forge = &mut stage.world.forge;
    let wallet = &stage.wallet;
    let transfer = requested.intent.transfer;
    forge.run(Command::RequestMove(requested));
    let attempt = wallet.attempt(wallet.payment(pays, nonce), FEE);
    let spends = Spends::AccountNonce(nonce);
    forge.run(Command::AuthoriseAttempt { transfer, attempt, spends });
    transfer
}

#[test]
fn signers_refuse_moves_whose_bytes_pay_a_stranger() {
    let mut stage = stage();
    let wallet = stage.wallet.clone();
    let strange = strange_address(NETWORK);
    let honest = collected(&wallet);
    let pays = Intent { destination: strange, ..honest.intent.clone() };
    let transfer = authorised(&mut stage, honest, 0, &pays);
    let reply = stage.world.reader(0).commit(transfer, 1);
    answers("upkeep-whose-bytes-pay-a-stranger", &reply);
    stage.world.pays(&stage.other);

    let honest = collected(&wallet);
    let pays = honest.intent.clone();
    let transfer = authorised(&mut stage, honest, 1, &pays);
    stage.world.sign(&wallet, transfer);
}
