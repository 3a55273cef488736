//! Tron end to end, with withdrawals from an MPC key and from a key in an HSM. The test node is our
//! own simulator, modeled on java-tron's rules.

use serde_json::{Value, json};
use strongroom_api_types::TransferState;
use strongroom_domain::{Asset, Network, key::Protocol};
use strongroom_harness::{prelude::*, simulators::Tron};
use strongroom_sandbox::{
    deployment::{Deployment, Networks},
    journey::{Withdrawal, amounts},
    regtest::COIN,
};

const NETWORK: Network = Network::TRON_NILE;
const DEPOSITED: u128 = 5_000_000;
const PAID: u128 = 1_250_000;

/// Makes a withdrawal, and kills the server before the signers sign and before the node has the
/// transaction.
fn withdraw(strongroom: &mut Deployment, payment: &Withdrawal) {
    let (transfer, proposal) = strongroom.staff.request_withdrawal(payment);
    strongroom.signal_signers("STOP");
    strongroom.staff.approve(&proposal);
    strongroom.staff.await_state(&transfer, &[TransferState::Signing]);
    strongroom.server.kill();
    strongroom.networks.tron().signal("STOP");
    strongroom.signal_signers("CONT");
    strongroom.server.start();
    strongroom.staff.await_state(&transfer, &[TransferState::Signed]);
    strongroom.server.kill();
    strongroom.networks.tron().signal("CONT");
    strongroom.server.start();
    strongroom.settle(NETWORK, &transfer);
}

#[test]
fn trx_and_tokens_are_paid_once_despite_kills() {
    let mut strongroom = Deployment::temporary(Networks::with_tron());
    let (trx, amount, max_fee) = amounts(NETWORK);
    let token: Asset = "tron-nile/usdx".parse().unwrap();
    let contract = strongroom.networks.tron().create_token(COIN);
    let destination = strongroom.external_address(NETWORK);
    strongroom.staff.admit(token, &format!("trc20:{contract}"));
    strongroom.staff.allow(&[(NETWORK, destination.clone())]);
    let house = strongroom.staff.open_account(NETWORK);
    strongroom.deposit(&house, trx);
    let client = strongroom.staff.open_another_account(&house);
    let custody = strongroom.staff.open_token_account(&client, token);
    strongroom.credit_and_reverse(&client, &custody, &contract, DEPOSITED);

    // The policy lets the `house` account pay for internal transfers, which need no approval. The
    // deposit address gets TRX first, because it pays for the token sweep.
    strongroom.staff.set_gas_station(&house);
    strongroom.deposit_token(&custody, &contract, DEPOSITED);
    strongroom.await_sweep(&house, token);
    strongroom.deposit(&client, trx);
    strongroom.await_sweep(&house, NETWORK.native_asset());
    let balance = |strongroom: &Deployment, address: &str| {
        let node = strongroom.networks.tron();
        (node.balance(address), node.token_balance(&contract, address))
    };
    assert_eq!(balance(&strongroom, &client.address).1, 0);
    assert_eq!(balance(&strongroom, &house.address).1, DEPOSITED);

    let payment = Withdrawal { custody, destination: destination.clone(), amount: PAID, max_fee };
    let confirmed = strongroom.withdraw_token(&payment, token);
    assert_eq!(confirmed.transaction.fee_account_id.unwrap().to_string(), house.account);
    let payment = Withdrawal { custody: client.clone(), destination, amount, max_fee };
    withdraw(&mut strongroom, &payment);
    assert_eq!(balance(&strongroom, &payment.destination), (amount, PAID), "each is paid once");

    let booked =
        [&house.account, &client.account].map(|account| strongroom.staff.available(account));
    let there = [&house.address, &client.address].map(|address| balance(&strongroom, address).0);
    let [booked, there] = [booked, there].map(|amounts| amounts.iter().sum::<u128>());
    assert_eq!(booked, there, "the log has what the chain has");

    let key = strongroom.staff.key_of(Protocol::Pkcs11Secp256k1);
    let custody = strongroom.staff.open_account_with_key(key, NETWORK);
    strongroom.deposit(&custody, trx);
    let payment = Withdrawal { custody, ..payment };
    strongroom.withdraw(&payment);
    assert_eq!(balance(&strongroom, &payment.destination), (2 * amount, PAID));
    strongroom.assert_reconciles(NETWORK);
    strongroom.audit_and_stop();
}

/// The recording has every transaction of our two addresses, but the faucet's bandwidth was already
/// used up. Energy isn't compared, because the simulator runs an EVM in place of the TVM.
#[test]
fn the_simulator_charges_what_java_tron_did() {
    const FAUCET: &str = "411a642f0e3c3af545e7acbd38b07251b3990914f1";
    let simulator = Tron::start();
    let mut compared = 0;
    for line in include_str!("../../../chains/tests/vectors/java-tron-4.8.0.jsonl").lines() {
        let line: Value = line.parse().unwrap();
        let receipts = line["gettransactioninfobyblocknum"].as_array().unwrap();
        for (transaction, recorded) in
            line["getblockbynum"]["transactions"].as_array().unwrap().iter().zip(receipts)
        {
            let contract = &transaction["raw_data"]["contract"][0];
            let is_transfer = contract["type"] == "TransferContract";
            let is_ours = contract["parameter"]["value"]["owner_address"] != FAUCET;
            if !is_transfer && !is_ours {
                continue;
            }
            let replayed =
                simulator.must("replay", json!([transaction, recorded["blockTimeStamp"]]));
            let costs = |outcome: &Value| {
                let [fee, net_fee, net_usage, energy_fee] =
                    ["/fee", "/receipt/net_fee", "/receipt/net_usage", "/receipt/energy_fee"]
                        .map(|path| outcome.pointer(path).map_or(0, |sun| sun.as_u64().unwrap()));
                // What activation and a memo cost, and then the bandwidth.
                (fee - net_fee - energy_fee, is_ours.then_some((net_fee, net_usage)))
            };
            assert_eq!(costs(&replayed), costs(recorded), "{recorded}");
            compared += 1;
        }
    }
    assert_eq!(compared, 18);
}
