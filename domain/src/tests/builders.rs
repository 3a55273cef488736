//! The testkit's builders, for this crate's unit tests. The testkit links another build of this
//! crate, whose types are distinct, so its values are converted through JSON.

use strongroom_domain_testkit::builders;
use strongroom_primitives::{AccountId, Address, Asset, TransferId, WalletId};

use crate::aggregates::transfers::intent::Intent;

/// A plain withdrawal, whose source account also pays the fee.
pub(crate) fn withdrawal_intent(
    transfer: TransferId,
    account: AccountId,
    wallet: WalletId,
    asset: Asset,
    destination: Address,
    amount: u128,
    max_fee: u128,
) -> Intent {
    let intent =
        builders::withdrawal_intent(transfer, account, wallet, asset, destination, amount, max_fee);
    serde_json::from_slice(&serde_json::to_vec(&intent).unwrap()).unwrap()
}
