//! Tests of the `Reconciliation` aggregate, which records discrepancies between the ledger and the
//! chain.

use super::*;
use crate::tests::scenario::given;
use uuid::Uuid;

const OWNER: UserId = UserId(Uuid::from_u128(0x0f));
const WALLET: WalletId = WalletId(Uuid::from_u128(0x51));
const ETH: Asset = strongroom_primitives::Network::ETHEREUM_DEV.native_asset();

/// Discrepancy `n`: the wallet's balance is `ledger` in the ledger and `chain` on chain.
fn found(n: u128, ledger: u128, chain: u128) -> DiscrepancyFound {
    let ledger = Amount::new(ledger);
    let chain = Amount::new(chain);
    let block = BlockRef { height: 7, hash: "07".repeat(32).into() };
    DiscrepancyFound {
        discrepancy: DiscrepancyId(Uuid::from_u128(n)),
        kind: DiscrepancyKind::Balance {
            wallet: WALLET,
            asset: ETH,
            ledger,
            chain,
            largest: Vec::new(),
            block,
        },
        owner: OWNER,
    }
}

fn resolved(n: u128) -> DiscrepancyResolved {
    let reason = "the fee of a closed channel".to_owned();
    DiscrepancyResolved { discrepancy: DiscrepancyId(Uuid::from_u128(n)), user: OWNER, reason }
}

#[test]
fn an_open_discrepancy_is_not_recorded_again() {
    given::<Reconciliation>([]).when(Command::Find(found(1, 10, 5))).then([found(1, 10, 5).into()]);
    let open = || given::<Reconciliation>([found(1, 10, 5).into()]);
    open().when(Command::Find(found(2, 10, 5))).then_nothing();
    open().when(Command::Find(found(2, 10, 99))).then_nothing();
    open().when(Command::Find(found(1, 10, 5))).then_refused(ErrorCode::IdTaken);
}

#[test]
fn only_a_shortfall_is_a_wallets_discrepancy() {
    for chain in [10, 11] {
        given::<Reconciliation>([]).when(Command::Find(found(1, 10, chain))).then_nothing();
    }
}

/// The server reports it again only if it has grown, moved or returned.
#[test]
fn an_explained_shortfall_can_be_recorded_again() {
    let explained = || given::<Reconciliation>([found(1, 10, 5).into(), resolved(1).into()]);
    explained().when(Command::Find(found(2, 20, 15))).then([found(2, 20, 15).into()]);
    explained().when(Command::Find(found(1, 20, 14))).then_refused(ErrorCode::IdTaken);
}

#[test]
fn a_discrepancy_is_resolved_once_with_a_note() {
    let open = || given::<Reconciliation>([found(1, 10, 5).into()]);
    open().when(Command::Resolve(resolved(1))).then([resolved(1).into()]);
    open().when(Command::Resolve(resolved(2))).then_refused(ErrorCode::DiscrepancyState);
    let silent = DiscrepancyResolved { reason: String::new(), ..resolved(1) };
    open().when(Command::Resolve(silent)).then_refused(ErrorCode::ReasonMissing);
    given::<Reconciliation>([]).cannot_be_followed_by(resolved(1));
}

/// Otherwise an attacker could open a harmless one-wei discrepancy and hide a theft behind it.
#[test]
fn an_open_discrepancy_does_not_hide_a_larger_shortfall() {
    let theft = || found(2, 50, 0);
    for harmless in [found(1, 50, 1), found(1, 50, 49)] {
        let open = given::<Reconciliation>([harmless.into()]);
        open.when(Command::Find(theft())).then([theft().into()]);
    }
    let both = || given::<Reconciliation>([found(1, 50, 49).into(), theft().into()]);
    both().when(Command::Find(found(3, 50, 0))).then_nothing();
    both().when(Command::Find(found(3, 50, 1))).then_nothing();
}

#[test]
fn a_shortfall_stays_open_when_a_smaller_one_is_resolved() {
    let events = [found(1, 50, 49).into(), found(2, 50, 0).into(), resolved(1).into()];
    given::<Reconciliation>(events).when(Command::Find(found(3, 50, 0))).then_nothing();
}
