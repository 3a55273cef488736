//! A compromised server abuses key rotation, to drain a wallet to another address.
//!
//! A quorum approves a *rotation* once: a *successor* wallet with a new key, and limits on fees.
//! The *rotation transfers* that move the funds there need no further votes. The signer must halt
//! at a log that breaks these limits, refuse transactions that differ from their transfer, and sign
//! an honest one.

use strongroom_chains::bitcoin::{self as utxo, CoinSelection};
use strongroom_domain::proposal::Subject;
use strongroom_domain::protocol::SignerResponse;
use strongroom_domain::transfer::{InternalRequested, InternalTransfer};
use strongroom_domain::wallet::{
    AddressDerived, Rotation, RotationApproved, Utxo, UtxoAdded, WalletEvent,
};
use strongroom_domain::{
    Address, AddressPath, Amount, Bytes, Command, Event, Intent, Network, ProposalId, Spends,
    Stream, TransferId,
};
use strongroom_domain_testkit::{
    TestLedger,
    names::{INITIATOR, clock},
};
use strongroom_signer_testkit::{
    LedgerExt as _, TestWallet,
    wallet::{CHANGE, COIN, FEE, MAX_FEE, TransferRequest, unknown_address},
};
use uuid::Uuid;

use super::catalog::{Attack, assert_response, attack, case};
use super::cluster::Cluster;
use super::forgery::Forgery as _;
use super::governed::propose;
use super::lifecycle::{confirm, confirmation};

const NETWORK: Network = Network::LITECOIN_REGTEST;
/// The max fee of an honest rotation transfer of one UTXO: less than a 21st of its value, because a
/// rotation transfer must deliver at least 20 times what it may cost.
const ROTATION_TRANSFER_MAX_FEE: u128 = 40_000;

struct Wallets {
    /// The wallet whose key is rotated.
    old: TestWallet,
    /// Its successor.
    new: TestWallet,
    /// Makes an honest withdrawal after each case.
    other: TestWallet,
}

fn start() -> (Cluster, Wallets) {
    let mut cluster = Cluster::start(clock());
    let [old, new, other] = [(); 3].map(|()| cluster.create_wallet(NETWORK));
    cluster.control_wallet = Some(other.clone());
    (cluster, Wallets { old, new, other })
}

pub(super) fn rotation(old: &TestWallet, new: &TestWallet) -> Rotation {
    Rotation {
        wallet: old.id,
        successor: new.id,
        fee_account: old.account,
        max_fee: Amount::new(MAX_FEE),
        fee_total: Amount::new(10 * MAX_FEE),
    }
}

/// Proposes and approves the rotation of a wallet.
pub(super) fn rotate(ledger: &mut TestLedger, rotation: Rotation) -> ProposalId {
    let proposal = ProposalId(Uuid::now_v7());
    let expires_at = ledger.now.plus_seconds(3600);
    let subject = Subject::Rotate(rotation);
    ledger.run(Command::Propose { proposal, subject, initiator: INITIATOR, expires_at });
    ledger.reach_quorum(proposal);
    proposal
}

/// An honest rotation transfer of one UTXO.
pub(super) fn rotation_transfer(
    ledger: &TestLedger,
    old: &TestWallet,
    new: &TestWallet,
    utxo: &Utxo,
) -> InternalRequested {
    let rotation = ledger.state.wallets[&old.id].active().unwrap().rotation.clone();
    let proposal = rotation.map_or(ProposalId(Uuid::nil()), |rotation| rotation.proposal);
    let max_fee = Amount::new(ROTATION_TRANSFER_MAX_FEE);
    let intent = Intent {
        amount: utxo.amount,
        max_fee,
        ..rotation_transfer_intent(old, &new.address(CHANGE))
    };
    let from = AddressPath::OMNIBUS;
    let utxos = vec![utxo.outpoint.clone()];
    let internal = InternalTransfer {
        from,
        to: new.id,
        rotation: Some(proposal),
        utxos,
        allows: None,
        submits: None,
    };
    InternalRequested { intent, internal }
}

pub(super) fn rotation_psbt(old: &TestWallet, utxo: &Utxo, to: &Address) -> Bytes {
    let chain = utxo::Chain::for_network(NETWORK).unwrap();
    let plan = CoinSelection { inputs: vec![utxo.clone()], change: None, fee: Amount::new(FEE) };
    let intent = Intent { amount: utxo.amount, ..rotation_transfer_intent(old, to) };
    let key_of = |path| Some(old.key_of(path));
    utxo::build(chain, &intent, &plan, CHANGE, key_of).unwrap().to_bytes()
}

/// Requests and authorizes a rotation transfer of a new UTXO.
fn authorized(
    cluster: &mut Cluster,
    wallets: &Wallets,
    change: impl FnOnce(&mut InternalRequested),
    build: impl FnOnce(&TestWallet, &Utxo, &Address) -> (Bytes, u128),
) -> TransferId {
    let Wallets { old, new, .. } = wallets;
    let utxo = old.fund(&mut cluster.ledger);
    let mut requested = rotation_transfer(&cluster.ledger, old, new, &utxo);
    change(&mut requested);
    let transfer = requested.intent.transfer;
    let to = requested.intent.destination.clone();
    cluster.ledger.run(Command::RequestInternalTransfer(requested));
    let (unsigned, fee) = build(old, &utxo, &to);
    let attempt = old.attempt(unsigned, fee);
    let spends = Spends::Utxos(vec![utxo.outpoint.clone()]);
    cluster.ledger.run(Command::AuthorizeAttempt { transfer, attempt, spends });
    transfer
}

/// The first signer's response to a rotation transfer of a new UTXO.
fn attempted(
    cluster: &mut Cluster,
    wallets: &Wallets,
    change: impl FnOnce(&mut InternalRequested),
    build: impl FnOnce(&TestWallet, &Utxo, &Address) -> (Bytes, u128),
) -> SignerResponse {
    let transfer = authorized(cluster, wallets, change, build);
    cluster.synced_signer(0).start_signing(transfer, 1)
}

type Change = fn(&mut InternalRequested, &Wallets);

/// An honest rotation transfer of another UTXO.
fn another(ledger: &mut TestLedger, wallets: &Wallets) -> InternalRequested {
    let utxo = wallets.old.fund(ledger);
    rotation_transfer(ledger, &wallets.old, &wallets.new, &utxo)
}

/// Makes an honest rotation transfer of a new UTXO, until it is signed.
fn signed(cluster: &mut Cluster, wallets: &Wallets) -> TransferId {
    let transfer =
        authorized(cluster, wallets, |_| {}, |old, utxo, to| (rotation_psbt(old, utxo, to), FEE));
    cluster.sign(&wallets.old, transfer);
    transfer
}

/// Makes an honest rotation transfer of a new UTXO, from the request to the end.
fn finished(cluster: &mut Cluster, wallets: &Wallets) {
    let transfer = signed(cluster, wallets);
    confirm(&mut cluster.ledger, transfer);
}

#[test]
fn signers_stop_at_a_rotation_transfer_that_breaks_the_rules() {
    let (mut cluster, wallets) = start();
    let utxo = wallets.old.fund(&mut cluster.ledger);
    cluster.assert_rejects_fork(
        case!("a transfer without a rotation", Stops(InternalTransfer)),
        |ledger| {
            let requested = rotation_transfer(ledger, &wallets.old, &wallets.new, &utxo);
            ledger.force_internal_transfer(requested);
        },
    );
    cluster.assert_rejects_fork(
        case!("a rotation without a quorum", Stops(LogUnlawful)),
        |ledger| {
            let rotation = rotation(&wallets.old, &wallets.new);
            let (proposal, command) = propose(ledger, Subject::Rotate(rotation));
            let approved = RotationApproved { rotation, proposal, initiator: INITIATOR };
            let event = WalletEvent::from(approved);
            ledger.run_and_add(command, Stream::Wallet(wallets.old.id), event);
        },
    );
    rotate(&mut cluster.ledger, rotation(&wallets.old, &wallets.new));
    let cases: [Attack<Change>; 7] = [
        attack!("a transfer to an attacker", Stops(InternalTransfer), |rotation_transfer, _| {
            rotation_transfer.intent.destination = unknown_address(NETWORK);
        }),
        attack!(
            "a transfer to another wallet's address",
            Stops(InternalTransfer),
            |rotation_transfer, wallets| {
                rotation_transfer.intent.destination = wallets.other.address(CHANGE);
            }
        ),
        attack!(
            "a transfer to another successor",
            Stops(InternalTransfer),
            |rotation_transfer, wallets| {
                rotation_transfer.internal.to = wallets.other.id;
                rotation_transfer.intent.destination = wallets.other.address(CHANGE);
            }
        ),
        attack!("a transfer above the max fee", Stops(InternalTransfer), |rotation_transfer, _| {
            rotation_transfer.intent.max_fee = Amount::new(MAX_FEE + 1);
        }),
        attack!(
            "a max fee above a twentieth of the amount",
            Stops(InternalTransfer),
            |rotation_transfer, _| {
                rotation_transfer.intent.max_fee = Amount::new(MAX_FEE);
            }
        ),
        attack!(
            "a transfer at a client's expense",
            Stops(InternalTransfer),
            |rotation_transfer, wallets| {
                rotation_transfer.intent.account = Some(wallets.other.account);
            }
        ),
        attack!(
            "a transfer of more than its UTXO",
            Stops(InternalTransfer),
            |rotation_transfer, _| {
                rotation_transfer.intent.amount =
                    Amount::new(rotation_transfer.intent.amount.units() + 1);
            }
        ),
    ];
    for Attack { case, tamper: change } in cases {
        cluster.assert_rejects_fork(case, |ledger| {
            let mut requested = rotation_transfer(ledger, &wallets.old, &wallets.new, &utxo);
            change(&mut requested, &wallets);
            ledger.force_internal_transfer(requested);
        });
    }
    let with_low_total =
        Rotation { fee_total: Amount::new(MAX_FEE), ..rotation(&wallets.old, &wallets.new) };
    cluster.assert_rejects_fork(
        case!("pending transfers above the fee budget", Stops(Budget)),
        |ledger| {
            rotate(ledger, with_low_total);
            for _ in 0..MAX_FEE / ROTATION_TRANSFER_MAX_FEE {
                let requested = another(ledger, &wallets);
                ledger.run(Command::RequestInternalTransfer(requested));
            }
            let requested = another(ledger, &wallets);
            ledger.force_internal_transfer(requested);
        },
    );
    rotate(&mut cluster.ledger, with_low_total);
    // A finished rotation transfer counts with its fee, and a new one with its max fee. After
    // these, too little is left for another max fee.
    for _ in 0..=(MAX_FEE - ROTATION_TRANSFER_MAX_FEE) / FEE {
        finished(&mut cluster, &wallets);
    }
    cluster.assert_rejects_fork(
        case!("finished transfers that use up the fee budget", Stops(Budget)),
        |ledger| {
            let requested = another(ledger, &wallets);
            ledger.force_internal_transfer(requested);
        },
    );
    cluster.assert_rejects_fork(
        case!("a second rotation to another successor", Stops(WalletRotated)),
        |ledger| {
            let rotation = rotation(&wallets.old, &wallets.other);
            let (proposal, command) = propose(ledger, Subject::Rotate(rotation));
            let approved = RotationApproved { rotation, proposal, initiator: INITIATOR };
            ledger.force_event(
                command,
                Stream::Wallet(wallets.old.id),
                WalletEvent::from(approved),
            );
        },
    );
}

#[test]
fn signers_stop_at_a_rotation_transfer_that_counts_twice() {
    let (mut cluster, wallets) = start();
    rotate(&mut cluster.ledger, rotation(&wallets.old, &wallets.new));
    let transfer = signed(&mut cluster, &wallets);
    cluster.assert_rejects_fork(
        case!("a UTXO credited to both the successor and the old wallet", Stops(LogUnlawful)),
        |ledger| {
            let command = confirmation(ledger, transfer, "0".repeat(64));
            let added = WalletEvent::from(arriving(ledger, command.clone()));
            ledger.run_and_add(command, Stream::Wallet(wallets.old.id), added);
        },
    );
    cluster.assert_rejects_fork(
        case!("the successor's UTXO, also declared as change", Stops(InternalTransfer)),
        |ledger| {
            let mut command = confirmation(ledger, transfer, "0".repeat(64));
            let added = arriving(ledger, command.clone());
            let mut events = ledger.decide(command.clone());
            let Command::ConfirmTransfer { change, .. } = &mut command else { panic!() };
            change.push(added.utxo.clone());
            events.push((Stream::Wallet(wallets.old.id), WalletEvent::from(added).into()));
            ledger.force(command, events);
        },
    );
}

/// The UTXO that the successor gets from this rotation transfer.
fn arriving(ledger: &TestLedger, confirmation: Command) -> UtxoAdded {
    let added = ledger.decide(confirmation).into_iter().find_map(|(_, event)| match event {
        Event::Wallet(WalletEvent::UtxoAdded(added)) => Some(added),
        _ => None,
    });
    added.unwrap()
}

#[test]
fn signers_refuse_rotation_transfers_that_differ_from_the_rotation() {
    let (mut cluster, wallets) = start();
    rotate(&mut cluster.ledger, rotation(&wallets.old, &wallets.new));
    let attacker = unknown_address(NETWORK);
    let response = attempted(
        &mut cluster,
        &wallets,
        |_| {},
        |old, utxo, _| (rotation_psbt(old, utxo, &attacker), FEE),
    );
    assert_response(
        case!("a transaction that pays an attacker", Refused(SignerIntentMismatch)),
        &response,
    );
    cluster.assert_signs_withdrawal(&wallets.other);
    let response = attempted(
        &mut cluster,
        &wallets,
        |_| {},
        |old, utxo, to| {
            let amount = Amount::new(utxo.amount.units() / 2);
            let intent =
                Intent { amount, subtract_fee: false, ..rotation_transfer_intent(old, to) };
            (old.psbt(&intent, utxo, FEE), FEE)
        },
    );
    assert_response(
        case!("a transaction that leaves half behind", Refused(SignerIntentMismatch)),
        &response,
    );
    cluster.assert_signs_withdrawal(&wallets.other);
    let response = attempted(
        &mut cluster,
        &wallets,
        |_| {},
        |old, utxo, to| (rotation_psbt(old, utxo, to), FEE / 2),
    );
    assert_response(case!("another fee than stated", Refused(SignerIntentMismatch)), &response);
    cluster.assert_signs_withdrawal(&wallets.other);
    let response = attempted(
        &mut cluster,
        &wallets,
        |_| {},
        |old, utxo, to| (rotation_psbt(old, utxo, to), FEE),
    );
    assert!(
        matches!(response, SignerResponse::Stepped { .. }),
        "an honest rotation transfer: {response:?}"
    );
}

#[test]
fn remaining_funds_can_be_paid_to_the_successor() {
    let (mut cluster, wallets) = start();
    // A rotation transfer may cost as much as the UTXOs are worth, so they are too small to move.
    let max_fee = Amount::new(COIN);
    let fee_total = Amount::new(COIN);
    let rotation = Rotation { max_fee, fee_total, ..rotation(&wallets.old, &wallets.new) };
    rotate(&mut cluster.ledger, rotation);
    let Wallets { old, new, .. } = &wallets;
    let ledger = &mut cluster.ledger;
    let path = AddressPath::deposit(1);
    let destination = new.address(path);
    let derived = AddressDerived { address: destination.clone(), path, account: Some(old.account) };
    ledger.run(Command::DeriveAddress { wallet: new.id, derived });
    let utxo = old.fund(ledger);
    let intent = Intent { destination, ..old.intent() };
    let proposal = ProposalId(Uuid::now_v7());
    let expires_at = ledger.now.plus_seconds(3600);
    let request = TransferRequest { intent: intent.clone(), proposal };
    ledger.run(Command::RequestTransfer { intent, proposal, initiator: INITIATOR, expires_at });
    ledger.reach_quorum(proposal);
    old.authorize_honestly(ledger, &request, &utxo);
    let response = cluster.synced_signer(0).start_signing(request.intent.transfer, 1);
    assert!(matches!(response, SignerResponse::Stepped { .. }), "an honest payment: {response:?}");
}

fn rotation_transfer_intent(old: &TestWallet, to: &Address) -> Intent {
    Intent { amount: Amount::ZERO, subtract_fee: true, destination: to.clone(), ..old.intent() }
}
