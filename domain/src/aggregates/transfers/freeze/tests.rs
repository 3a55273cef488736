//! Tests of the `Freezes` aggregate: which transfers a freeze blocks, when it ends, and how many
//! one user can set.
//!
//! A *freeze* is an emergency stop. One security officer can set it, but lifting it requires a
//! quorum.

use super::*;
use crate::tests::{builders::withdrawal_intent, scenario::given};
use strongroom_primitives::{AccountId, Address, Network, TransferId, WalletId};
use uuid::Uuid;

const WALLET: WalletId = WalletId(Uuid::from_u128(0x51));
const CLIENT: ClientId = ClientId(Uuid::from_u128(0xc1));
const PROPOSAL: ProposalId = ProposalId(Uuid::from_u128(0x9f));

fn freeze(n: u128) -> FreezeId {
    FreezeId(Uuid::from_u128(n))
}

fn payee() -> Address {
    "rltc1qpayee".parse().unwrap()
}

/// A withdrawal from [`WALLET`] to [`payee`].
fn intent() -> Intent {
    withdrawal_intent(
        TransferId(Uuid::from_u128(1)),
        AccountId(Uuid::from_u128(2)),
        WALLET,
        Network::LITECOIN_REGTEST.native_asset(),
        payee(),
        5,
        1,
    )
}

/// The event that sets freeze `n`, always by the same security officer.
fn set(n: u128, scope: FreezeScope) -> Set {
    let officer = UserId(Uuid::from_u128(0x0f));
    Set { freeze: freeze(n), scope, user: officer, reason: "a report of theft".to_owned() }
}

#[test]
fn a_freeze_covers_its_wallet_client_destination_or_everything() {
    let network = Network::LITECOIN_REGTEST;
    for scope in [
        FreezeScope::Wallet(WALLET),
        FreezeScope::Client(CLIENT),
        FreezeScope::Destination { network, address: payee() },
        FreezeScope::Everything,
    ] {
        let frozen = given::<Freezes>([]).when(Command::Set(set(1, scope.clone())));
        let frozen = frozen.then([set(1, scope).into()]);
        assert_eq!(frozen.check(&intent(), CLIENT).unwrap_err().code, ErrorCode::Frozen);
        let lifted = Lifted { freeze: freeze(1), proposal: PROPOSAL };
        let mut free = frozen;
        free.evolve(&lifted.into(), Timestamp::EPOCH).unwrap();
        free.check(&intent(), CLIENT).unwrap();
    }
}

#[test]
fn a_freeze_with_an_unrelated_scope_does_not_block_a_transfer() {
    let network = Network::BITCOIN_REGTEST;
    let others = [
        set(1, FreezeScope::Wallet(WalletId(Uuid::from_u128(0x52)))),
        set(2, FreezeScope::Client(ClientId(Uuid::from_u128(0xc2)))),
        set(3, FreezeScope::Destination { network, address: payee() }),
    ];
    let given = given::<Freezes>(others.map(FreezeEvent::from));
    given.is().check(&intent(), CLIENT).unwrap();
}

#[test]
fn payments_stay_frozen_until_the_last_freeze_is_lifted() {
    let both = [set(1, FreezeScope::Everything), set(2, FreezeScope::Everything)];
    let one_left = given::<Freezes>(both.map(FreezeEvent::from))
        .when(Command::Lift { freeze: freeze(1), proposal: PROPOSAL })
        .then([Lifted { freeze: freeze(1), proposal: PROPOSAL }.into()]);
    assert!(one_left.check(&intent(), CLIENT).is_err());
}

#[test]
fn an_id_is_used_once_and_a_repeated_freeze_changes_nothing() {
    let first = || set(1, FreezeScope::Everything);
    given::<Freezes>([first().into()]).when(Command::Set(first())).then_nothing();
    let other = set(1, FreezeScope::Wallet(WALLET));
    given::<Freezes>([first().into()]).when(Command::Set(other)).then_refused(ErrorCode::IdTaken);
    let lifted = Lifted { freeze: freeze(1), proposal: PROPOSAL };
    given::<Freezes>([first().into(), lifted.clone().into()])
        .when(Command::Set(first()))
        .then_refused(ErrorCode::IdTaken);
    given::<Freezes>([]).cannot_be_followed_by(lifted);
}

/// Lifting each freeze takes a quorum, so without this cap a stolen API token could block transfers
/// indefinitely.
#[test]
fn an_officer_can_set_at_most_two_freezes_per_scope() {
    let everything = |n| set(n, FreezeScope::Everything);
    let frozen = given::<Freezes>([everything(1).into()]);
    frozen.when(Command::Set(everything(2))).then([everything(2).into()]);
    let frozen = given::<Freezes>([everything(1).into(), everything(2).into()]);
    frozen.when(Command::Set(everything(3))).then_refused(ErrorCode::FreezeState);
    let officer = UserId(Uuid::from_u128(0x10));
    let of_another = Set { user: officer, ..everything(3) };
    let frozen = given::<Freezes>([everything(1).into(), everything(2).into()]);
    frozen.when(Command::Set(of_another.clone())).then([of_another.into()]);
}

/// Also checks that setting a freeze requires a reason.
#[test]
fn a_freeze_is_lifted_only_while_it_is_in_force() {
    given::<Freezes>([])
        .when(Command::Lift { freeze: freeze(1), proposal: PROPOSAL })
        .then_refused(ErrorCode::FreezeState);
    let without_reason = Set { reason: " ".to_owned(), ..set(1, FreezeScope::Everything) };
    given::<Freezes>([]).when(Command::Set(without_reason)).then_refused(ErrorCode::ReasonMissing);
}
