//! Wallets that a compromised server gives up, or empties to another address. The signer stops at
//! such a log, refuses such transactions by the rule in the catalogue, and signs an honest sweep.

use strongroom_chains::bitcoin::{self as utxo, Plan};
use strongroom_domain::key::Protocol;
use strongroom_domain::proposal::Subject;
use strongroom_domain::protocol::Reply;
use strongroom_domain::transfer::{Move, MoveRequested};
use strongroom_domain::wallet::{
    AddressDerived, Coin, Rotation, RotationApproved, UtxoAdded, WalletEvent,
};
use strongroom_domain::{
    Address, AddressPath, Amount, Bytes, Command, Event, Intent, Network, ProposalId, Spends,
    Stream, TransferId,
};
use uuid::Uuid;

use super::catalogue::answers;
use super::forge::{Forge, clock, strange_address};
use super::founding;
use super::governed::propose;
use super::lives::{confirm, confirmation};
use super::proofs::unproven;
use super::rounds::SIGNERS;
use super::transactions::{CHANGE, COIN, Custody, FEE, FEE_CAP, TransferRequest};
use super::world::World;

const NETWORK: Network = Network::LITECOIN_REGTEST;
/// The fee cap of an honest sweep of one UTXO: less than a 21st of its value, because a sweep must
/// deliver at least 20 times what it may cost.
const SWEEP_CAP: u128 = 40_000;

struct Stage {
    world: World,
    /// The wallet that is given up.
    old: Custody,
    /// Its successor.
    new: Custody,
    /// Pays after each case.
    other: Custody,
    _root: tempfile::TempDir,
}

fn stage() -> Stage {
    let root = tempfile::tempdir().unwrap();
    let mut world = World::found(root.path(), clock());
    let [old, new, other] = [(); 3].map(|()| world.custody(NETWORK));
    Stage { world, old, new, other, _root: root }
}

pub(super) fn rotation(old: &Custody, new: &Custody) -> Rotation {
    Rotation {
        wallet: old.wallet,
        successor: new.wallet,
        fees_from: old.account,
        fee_cap: Amount::new(FEE_CAP),
        fee_total: Amount::new(10 * FEE_CAP),
    }
}

/// Proposes and approves the rotation of a wallet.
pub(super) fn rotate(forge: &mut Forge, rotation: Rotation) -> ProposalId {
    let proposal = ProposalId(Uuid::now_v7());
    let maker = forge.people.maker;
    let expires_at = forge.time.plus_seconds(3600);
    let subject = Subject::Rotate(rotation);
    forge.run(Command::Propose { proposal, subject, maker, expires_at });
    forge.agree(proposal);
    proposal
}

/// An honest sweep of one UTXO.
pub(super) fn sweep(forge: &Forge, old: &Custody, new: &Custody, coin: &Coin) -> MoveRequested {
    let rotation = forge.state.wallets[&old.wallet].holding().unwrap().rotation.clone();
    let proposal = rotation.map_or(ProposalId(Uuid::nil()), |rotation| rotation.proposal);
    let intent = Intent {
        transfer: TransferId(Uuid::now_v7()),
        account: old.account,
        wallet: old.wallet,
        network: NETWORK,
        asset: NETWORK.native_asset(),
        amount: coin.amount,
        includes_fee: true,
        destination: new.address(CHANGE),
        request: None,
        call: None,
        to_contract: false,
        reference: None,
        fees_from: old.account,
        fee_cap: Amount::new(SWEEP_CAP),
    };
    let from = AddressPath::OWN;
    let coins = vec![coin.outpoint.clone()];
    let internal =
        Move { from, to: new.wallet, rotation: Some(proposal), utxos: coins, allows: None };
    MoveRequested { intent, internal }
}

pub(super) fn bytes(old: &Custody, coin: &Coin, to: &Address) -> Bytes {
    let chain = utxo::Chain::of(NETWORK).unwrap();
    let plan = Plan { inputs: vec![coin.clone()], change: None, fee: Amount::new(FEE) };
    let intent = Intent { amount: coin.amount, ..sweep_intent(old, to) };
    let key_of = |path| Some(old.key_of(path));
    utxo::build(chain, &intent, &plan, CHANGE, key_of).unwrap().to_bytes()
}

/// Requests and authorises a sweep of a new UTXO.
fn authorised(
    stage: &mut Stage,
    change: impl FnOnce(&mut MoveRequested),
    made: impl FnOnce(&Custody, &Coin, &Address) -> (Bytes, u128),
) -> TransferId {
    let Stage { world, old, new, .. } = stage;
    let coin = old.fund(&mut world.forge);
    let mut requested = sweep(&world.forge, old, new, &coin);
    change(&mut requested);
    let transfer = requested.intent.transfer;
    let to = requested.intent.destination.clone();
    world.forge.run(Command::RequestMove(requested));
    let (unsigned, fee) = made(old, &coin, &to);
    let attempt = old.attempt(unsigned, fee);
    let spends = Spends::Utxos(vec![coin.outpoint.clone()]);
    world.forge.run(Command::AuthoriseAttempt { transfer, attempt, spends });
    transfer
}

/// The first signer's reply to a sweep of a new UTXO.
fn attempted(
    stage: &mut Stage,
    change: impl FnOnce(&mut MoveRequested),
    made: impl FnOnce(&Custody, &Coin, &Address) -> (Bytes, u128),
) -> Reply {
    let transfer = authorised(stage, change, made);
    stage.world.reader(0).commit(transfer, 1)
}

/// Writes a false entry. The signer must stop and name the rule.
#[track_caller]
fn stops(stage: &mut Stage, name: &str, lie: impl FnOnce(&mut Forge, &Stage)) {
    let mut forge = stage.world.forge.clone();
    let before = forge.head().position;
    lie(&mut forge, stage);
    stage.world.lied_to(name, forge.after(before));
    stage.world.pays(&stage.other);
}

type Change = fn(&mut MoveRequested, &Stage);

/// An honest sweep of another UTXO.
fn another(forge: &mut Forge, stage: &Stage) -> MoveRequested {
    let coin = stage.old.fund(forge);
    sweep(forge, &stage.old, &stage.new, &coin)
}

/// Makes an honest sweep of a new UTXO, until it is signed.
fn signed(stage: &mut Stage) -> TransferId {
    let transfer = authorised(stage, |_| {}, |old, coin, to| (bytes(old, coin, to), FEE));
    stage.world.sign(&stage.old, transfer);
    transfer
}

/// Makes an honest sweep of a new UTXO, from the request to the end.
fn finished(stage: &mut Stage) {
    let transfer = signed(stage);
    confirm(&mut stage.world.forge, transfer);
}

#[test]
fn signers_stop_at_a_sweep_that_breaks_the_rules() {
    let mut stage = stage();
    let coin = stage.old.fund(&mut stage.world.forge);
    stops(&mut stage, "sweep-without-a-rotation", |forge, stage| {
        let requested = sweep(forge, &stage.old, &stage.new, &coin);
        forge.force_move(requested);
    });
    stops(&mut stage, "rotation-without-a-quorum", |forge, stage| {
        let rotation = rotation(&stage.old, &stage.new);
        let (proposal, command) = propose(forge, Subject::Rotate(rotation));
        let approved = RotationApproved { rotation, proposal, maker: forge.people.maker };
        let event = WalletEvent::from(approved);
        forge.run_and_add(command, Stream::Wallet(stage.old.wallet), event);
    });
    rotate(&mut stage.world.forge, rotation(&stage.old, &stage.new));
    let cases: [(&str, Change); 7] = [
        ("sweep-to-a-foreign-address", |sweep, _| {
            sweep.intent.destination = strange_address(NETWORK);
        }),
        ("sweep-to-another-wallet", |sweep, stage| {
            sweep.intent.destination = stage.other.address(CHANGE);
        }),
        ("sweep-for-another-successor", |sweep, stage| {
            sweep.internal.to = stage.other.wallet;
            sweep.intent.destination = stage.other.address(CHANGE);
        }),
        ("sweep-above-the-cap", |sweep, _| sweep.intent.fee_cap = Amount::new(FEE_CAP + 1)),
        ("sweep-that-costs-more-than-a-twentieth", |sweep, _| {
            sweep.intent.fee_cap = Amount::new(FEE_CAP);
        }),
        ("sweep-at-a-clients-cost", |sweep, stage| sweep.intent.account = stage.other.account),
        ("sweep-of-more-than-there-is", |sweep, _| {
            sweep.intent.amount = Amount::new(sweep.intent.amount.units() + 1);
        }),
    ];
    for (name, change) in cases {
        stops(&mut stage, name, |forge, stage| {
            let mut requested = sweep(forge, &stage.old, &stage.new, &coin);
            change(&mut requested, stage);
            forge.force_move(requested);
        });
    }
    let with_low_total =
        Rotation { fee_total: Amount::new(FEE_CAP), ..rotation(&stage.old, &stage.new) };
    stops(&mut stage, "sweep-above-the-total", |forge, stage| {
        rotate(forge, with_low_total);
        for _ in 0..FEE_CAP / SWEEP_CAP {
            let requested = another(forge, stage);
            forge.run(Command::RequestMove(requested));
        }
        let requested = another(forge, stage);
        forge.force_move(requested);
    });
    rotate(&mut stage.world.forge, with_low_total);
    // A finished sweep counts with its fee, and a new one with its fee cap. After these, too little is
    // left for another cap.
    for _ in 0..=(FEE_CAP - SWEEP_CAP) / FEE {
        finished(&mut stage);
    }
    stops(&mut stage, "sweep-of-dust-without-end", |forge, stage| {
        let requested = another(forge, stage);
        forge.force_move(requested);
    });
    stops(&mut stage, "rotation-to-another-successor-afterwards", |forge, stage| {
        let rotation = rotation(&stage.old, &stage.other);
        let (proposal, command) = propose(forge, Subject::Rotate(rotation));
        let approved = RotationApproved { rotation, proposal, maker: forge.people.maker };
        forge.force(command, Stream::Wallet(stage.old.wallet), WalletEvent::from(approved));
    });
}

#[test]
fn signers_stop_at_a_sweep_that_counts_twice() {
    let mut stage = stage();
    rotate(&mut stage.world.forge, rotation(&stage.old, &stage.new));
    let transfer = signed(&mut stage);
    stops(&mut stage, "sweep-that-counts-twice", |forge, stage| {
        let command = confirmation(forge, transfer, "0".repeat(64));
        let added = WalletEvent::from(arriving(forge, command.clone()));
        forge.run_and_add(command, Stream::Wallet(stage.old.wallet), added);
    });
    stops(&mut stage, "sweep-that-has-change", |forge, stage| {
        let mut command = confirmation(forge, transfer, "0".repeat(64));
        let added = arriving(forge, command.clone());
        let mut events = forge.decide(command.clone());
        let Command::ConfirmTransfer { change, .. } = &mut command else { panic!() };
        change.push(added.utxo.clone());
        events.push((Stream::Wallet(stage.old.wallet), WalletEvent::from(added).into()));
        forge.write(command, events);
    });
}

/// The UTXO that the successor gets from this sweep.
fn arriving(forge: &Forge, confirmation: Command) -> UtxoAdded {
    let added = forge.decide(confirmation).into_iter().find_map(|(_, event)| match event {
        Event::Wallet(WalletEvent::UtxoAdded(added)) => Some(added),
        _ => None,
    });
    added.unwrap()
}

#[test]
fn signers_refuse_sweeps_that_differ_from_the_rotation() {
    let mut stage = stage();
    rotate(&mut stage.world.forge, rotation(&stage.old, &stage.new));
    let strange = strange_address(NETWORK);
    let reply = attempted(&mut stage, |_| {}, |old, coin, _| (bytes(old, coin, &strange), FEE));
    answers("sweep-whose-bytes-pay-a-stranger", &reply);
    stage.world.pays(&stage.other);
    let reply = attempted(
        &mut stage,
        |_| {},
        |old, coin, to| {
            let amount = Amount::new(coin.amount.units() / 2);
            let intent = Intent { amount, includes_fee: false, ..sweep_intent(old, to) };
            (old.psbt(&intent, coin, FEE), FEE)
        },
    );
    answers("sweep-that-leaves-half-behind", &reply);
    stage.world.pays(&stage.other);
    let reply = attempted(&mut stage, |_| {}, |old, coin, to| (bytes(old, coin, to), FEE / 2));
    answers("sweep-whose-log-states-another-fee", &reply);
    stage.world.pays(&stage.other);
    let reply = attempted(&mut stage, |_| {}, |old, coin, to| (bytes(old, coin, to), FEE));
    assert!(matches!(reply, Reply::Stepped { .. }), "an honest sweep: {reply:?}");
}

#[test]
fn signers_refuse_sweeps_to_a_key_with_a_false_proof() {
    let mut stage = stage();
    let key = unproven(&mut stage.world, Protocol::FrostSecp256k1Tr);
    stage.world.forge.run(founding::prove(key));
    stage.new = stage.world.wallet_of(key, NETWORK, &SIGNERS);
    rotate(&mut stage.world.forge, rotation(&stage.old, &stage.new));
    let reply = attempted(&mut stage, |_| {}, |old, coin, to| (bytes(old, coin, to), FEE));
    answers("sweep-to-a-key-whose-proof-is-false", &reply);
    stage.world.pays(&stage.other);
}

#[test]
fn remaining_funds_can_be_paid_to_the_successor() {
    let mut stage = stage();
    // A sweep may cost as much as the UTXOs are worth, so they are too small for one.
    let fee_cap = Amount::new(COIN);
    let fee_total = Amount::new(COIN);
    let rotation = Rotation { fee_cap, fee_total, ..rotation(&stage.old, &stage.new) };
    rotate(&mut stage.world.forge, rotation);
    let Stage { world, old, new, .. } = &mut stage;
    let forge = &mut world.forge;
    let path = AddressPath::deposit(1);
    let destination = new.address(path);
    let derived = AddressDerived { address: destination.clone(), path, account: Some(old.account) };
    forge.run(Command::DeriveAddress { wallet: new.wallet, derived });
    let coin = old.fund(forge);
    let intent = Intent { destination, ..old.intent(forge) };
    let proposal = ProposalId(Uuid::now_v7());
    let maker = forge.people.maker;
    let expires_at = forge.time.plus_seconds(3600);
    let request = TransferRequest { intent: intent.clone(), proposal };
    forge.run(Command::RequestTransfer { intent, proposal, maker, expires_at });
    forge.agree(proposal);
    old.authorise_honestly(forge, &request, &coin);
    let reply = world.reader(0).commit(request.intent.transfer, 1);
    assert!(matches!(reply, Reply::Stepped { .. }), "an honest payment: {reply:?}");
}

fn sweep_intent(old: &Custody, to: &Address) -> Intent {
    Intent {
        transfer: TransferId(Uuid::now_v7()),
        account: old.account,
        wallet: old.wallet,
        network: NETWORK,
        asset: NETWORK.native_asset(),
        amount: Amount::ZERO,
        includes_fee: true,
        destination: to.clone(),
        request: None,
        call: None,
        to_contract: false,
        reference: None,
        fees_from: old.account,
        fee_cap: Amount::new(FEE_CAP),
    }
}
