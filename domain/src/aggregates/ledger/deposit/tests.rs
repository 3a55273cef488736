//! Tests of the `Deposit` aggregate: a deposit is seen in a block, credited after enough
//! confirmations, and may be reverted by a reorg and seen again. Decisions that span several
//! aggregates are tested in `tests/ledger`.

use super::*;
use crate::tests::scenario::given;
use strongroom_primitives::{AccountId, Amount, WalletId};
use uuid::Uuid;

fn block(height: u64) -> BlockRef {
    BlockRef { height, hash: format!("{height:064x}").into() }
}

/// A deposit of 5 base units, seen in the block at `height`.
fn seen(height: u64) -> DepositSeen {
    DepositSeen {
        wallet: WalletId(Uuid::from_u128(1)),
        address: "rltc1qclient".parse().expect("an address"),
        account: AccountId(Uuid::from_u128(2)),
        asset: strongroom_primitives::Network::LITECOIN_REGTEST.native_asset(),
        amount: Amount::new(5),
        origin: DepositOrigin::Payment,
        locator: "locator".to_owned(),
        block: block(height),
        source_addresses: None,
    }
}

/// Credits a deposit that has passed screening and requires 3 confirmations.
fn credit(confirmations: u32) -> Command {
    Command::Credit { confirmations, required: 3, is_cleared: true }
}

fn credited() -> DepositEvent {
    Credited { confirmations: 3 }.into()
}

fn reverted() -> DepositEvent {
    Reverted { block: block(1) }.into()
}

#[test]
fn a_deposit_is_seen_once_per_block() {
    given::<Deposit>([]).when(Command::See(seen(1))).then([seen(1).into()]);
    given::<Deposit>([seen(1).into()]).when(Command::See(seen(1))).then_nothing();
    given::<Deposit>([seen(1).into(), credited()]).when(Command::See(seen(1))).then_nothing();
}

#[test]
fn a_deposit_with_an_oversized_location_or_block_hash_is_refused() {
    let long = "7".repeat(MAX_NAME_BYTES + 1);
    let locator = DepositSeen { locator: long.clone(), ..seen(1) };
    let block = DepositSeen { block: BlockRef { height: 1, hash: long.into() }, ..seen(1) };
    for long in [locator, block] {
        given::<Deposit>([]).when(Command::See(long)).then_refused(ErrorCode::DepositState);
    }
}

#[test]
fn a_deposit_is_in_one_block_at_a_time() {
    for history in [vec![seen(1).into()], vec![seen(1).into(), credited()]] {
        given::<Deposit>(history).when(Command::See(seen(2))).then_refused(ErrorCode::DepositState);
    }
}

#[test]
fn a_deposit_is_credited_once_it_has_enough_confirmations() {
    given::<Deposit>([]).when(credit(3)).then_refused(ErrorCode::DepositState);
    given::<Deposit>([seen(1).into()]).when(credit(2)).then_refused(ErrorCode::DepositState);
    given::<Deposit>([seen(1).into()]).when(credit(3)).then([credited()]);
    given::<Deposit>([seen(1).into(), credited()])
        .when(credit(4))
        .then_refused(ErrorCode::DepositState);
}

#[test]
fn a_coinbase_or_peg_out_is_not_credited_before_it_matures() {
    for (origin, matures) in [(DepositOrigin::Coinbase, 100), (DepositOrigin::PegOut, 6)] {
        let arrived = || DepositEvent::from(DepositSeen { origin, ..seen(1) });
        given::<Deposit>([arrived()])
            .when(credit(matures - 1))
            .then_refused(ErrorCode::DepositState);
        let credited = Credited { confirmations: matures };
        given::<Deposit>([arrived()]).when(credit(matures)).then([credited.into()]);
    }
}

#[test]
fn a_reverted_deposit_is_not_credited_or_reverted_again() {
    let history = [seen(1).into(), reverted()];
    given::<Deposit>(history.clone()).when(credit(9)).then_refused(ErrorCode::DepositState);
    given::<Deposit>(history).when(Command::Revert).then_refused(ErrorCode::DepositState);
    given::<Deposit>([]).when(Command::Revert).then_refused(ErrorCode::DepositState);
}

#[test]
fn a_reverted_deposit_can_return_in_another_block() {
    let again = || DepositEvent::from(SeenAgain { seen: seen(2) });
    let history = [seen(1).into(), credited(), reverted()];
    given::<Deposit>(history.clone()).when(Command::See(seen(2))).then([again()]);
    let [first, second, third] = history;
    let seen_again = given::<Deposit>([first, second, third, again()]);
    assert_eq!(seen_again.is().seen().map(|seen| &seen.block), Some(&block(2)));
    seen_again.when(credit(3)).then([credited()]);
}

/// After a reorg, a contract call is executed again and may pay a different amount or recipient.
#[test]
fn a_deposit_seen_again_takes_its_details_from_the_new_block() {
    let less =
        DepositSeen { amount: Amount::new(1), account: AccountId(Uuid::from_u128(3)), ..seen(2) };
    let again = SeenAgain { seen: less.clone() };
    let history = [seen(1).into(), reverted()];
    let deposit = given::<Deposit>(history).when(Command::See(less.clone())).then([again.into()]);
    assert_eq!(deposit.seen(), Some(&less));
}

#[test]
fn a_log_with_events_out_of_order_is_corrupt() {
    given::<Deposit>([]).cannot_be_followed_by(credited());
    given::<Deposit>([seen(1).into()]).cannot_be_followed_by(seen(2));
    given::<Deposit>([seen(1).into(), reverted()]).cannot_be_followed_by(credited());
}
