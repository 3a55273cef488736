//! A hot wallet with a single UTXO fans it out, so that withdrawals don't queue for its change.

use serde_json::Value;
use strongroom_api_types::TransferState;
use strongroom_domain::Network;
use strongroom_harness::prelude::*;
use strongroom_harness::steps::fee_paid;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{CONFIRMED_DEPTH, CustodyAccount, TIMEOUT, amounts, text};

/// Waits for the wallet's only internal transfer, and returns its ID.
fn only_fan_out(strongroom: &Deployment, custody: &CustodyAccount) -> String {
    let internal = |page: &Value| -> Vec<String> {
        let rows = page["data"].as_array().unwrap().iter();
        rows.filter(|row| row["initiator_id"].is_null()).map(|row| text(row, "id")).collect()
    };
    let path = format!("/transactions?wallet_id={}", custody.wallet);
    let page = strongroom.staff.initiator().wait(&path, TIMEOUT, |page| !internal(page).is_empty());
    let [fan_out] = internal(&page).try_into().expect("one internal transfer");
    fan_out
}

/// This is the worst case: a withdrawal already has the UTXO, and the others queue behind it.
#[test]
#[ignore = "slow"]
fn one_utxo_pays_twenty_withdrawals_in_three_confirmation_rounds() {
    let network = Network::LITECOIN_REGTEST;
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let payment = strongroom.prepare_withdrawal(network, 1).divided_by(20);
    let staff = &strongroom.staff;
    let first = staff.start_withdrawal(&payment);
    staff.await_state(&first, &[TransferState::Broadcast]);
    staff.set_gas_station(&payment.custody);
    let queue: Vec<_> = (1..20).map(|_| staff.start_withdrawal(&payment)).collect();

    let mut fees = fee_paid(&strongroom.settle(network, &first));
    let fan_out = only_fan_out(&strongroom, &payment.custody);
    fees += fee_paid(&strongroom.settle(network, &fan_out));
    for transfer in &queue {
        staff.await_state(transfer, &[TransferState::Broadcast]);
    }
    strongroom.networks.mine(network, CONFIRMED_DEPTH);
    for transfer in &queue {
        fees += fee_paid(&staff.await_state(transfer, &[TransferState::Confirmed]));
    }

    assert_eq!(only_fan_out(&strongroom, &payment.custody), fan_out);
    let left = amounts(network).0 - 20 * payment.amount - fees;
    assert_eq!(staff.available(&payment.custody.account), left);
    strongroom.assert_reconciles(network);
    strongroom.audit();
}

#[test]
#[ignore = "slow"]
fn an_idle_cardano_wallet_fans_out() {
    let network = Network::CARDANO_PREPROD;
    let mut strongroom = Deployment::temporary(Networks::with_cardano());
    let custody = strongroom.staff.open_account(network);
    strongroom.deposit(&custody, 10 * amounts(network).0);
    strongroom.staff.set_gas_station(&custody);
    strongroom.settle(network, &only_fan_out(&strongroom, &custody));
    strongroom.assert_reconciles(network);
}
